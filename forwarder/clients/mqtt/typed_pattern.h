// A pattern as a user types it on the command line: a subject pattern or an MQTT filter. Pure.
#pragma once

#include <string>
#include <vector>

namespace holdfast {

inline constexpr const char* kTypedPatternRule =
    "must be subjects like 'tele.*.STATE', or MQTT filters like 'tele/+/STATE'";

// The subject patterns that it stands for. Empty if it is neither.
std::vector<std::string> patterns_of_typed(const std::string& text);

}  // namespace holdfast
