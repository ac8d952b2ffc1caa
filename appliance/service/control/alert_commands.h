// `holdfast alert clear`. Errors are those of commands.h.
#pragma once

#include "appliance/service/control/commands.h"

namespace holdfast {

Result<Json> clear_loss_alerts(const Premises& premises, const Json& arguments);

}  // namespace holdfast
