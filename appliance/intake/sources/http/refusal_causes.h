// Why an HTTP source refuses requests, and what the operator can do about each cause.
#pragma once

#include <span>

#include "appliance/intake/listener/refusal_tally.h"

namespace holdfast {

std::span<const RefusalCause> http_refusal_causes();

}  // namespace holdfast
