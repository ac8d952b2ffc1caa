// What waits at the sources, for commands that do not run them (rule S2 in appliance/intake/sources/RULES.md).
#pragma once

#include <string>

#include "appliance/base/json.h"
#include "appliance/service/config/config.h"

namespace holdfast {

// For a command whose main job is another.
inline constexpr Nanoseconds kBriefSurvey = std::chrono::seconds(2);

// One object for each source that is no listener: `name`, `reachable`, `text`, `waiting` if that is known, and `absent`
// if its input does not exist. A source that takes longer than `limit` is unreachable. Its thread is left behind, and
// would block a later change of user.
Json survey_sources(const Config& config, Nanoseconds limit);

// Whether an entry of a survey has, or may have, something waiting.
bool may_have_waiting(const Json& source);

// A line for each such entry.
std::string left_at_sources_text(const Json& survey);

}  // namespace holdfast
