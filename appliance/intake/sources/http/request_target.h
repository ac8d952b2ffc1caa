// The parts of a request's target, which is its path and query as they were sent. Pure.
#pragma once

#include <string>
#include <string_view>
#include <vector>

#include "forwarder/encoding/percent_decoding.h"

namespace holdfast {

// Without its "?"; empty if there is none.
std::string_view query_of(std::string_view target);

// Removes each query parameter called `name`, and the "?" if nothing else is left. Returns their values, decoded if
// possible. The other parameters keep their spelling and order. An empty `name` matches nothing.
std::vector<std::string> take_parameter(std::string& target, std::string_view name);

}  // namespace holdfast
