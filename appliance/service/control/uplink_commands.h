// The commands `uplink list`, `open`, `close` and `set-spent`. Each change is saved before it returns, and the response
// is the uplink's new status. Errors are as in commands.h.
#pragma once

#include "appliance/service/control/commands.h"

namespace holdfast {

Result<Json> list_uplinks(const Premises& premises, const Json& arguments);
Result<Json> open_uplink(const Premises& premises, const Json& arguments);
Result<Json> close_uplink(const Premises& premises, const Json& arguments);
Result<Json> set_uplink_spent(const Premises& premises, const Json& arguments);

// A quantity may be given as text ("50MB") or as a number.
std::string quantity_argument(const Json& value);

}  // namespace holdfast
