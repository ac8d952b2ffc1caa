// Waiting in a test: for a condition, never for time.
#pragma once

#include <functional>

#include "spool/base/clock.h"

namespace holdfast {

// The limit of every wait that only guards against a hang. It is generous because the machine may be loaded. A wait
// with another limit gives the reason in a comment that starts with "Limit:".
inline constexpr Nanoseconds kPatience = std::chrono::minutes(5);

// Looks at a condition again and again; false when it is not met within the limit.
bool eventually(const std::function<bool()>& condition, Nanoseconds limit = kPatience,
                Nanoseconds pause = std::chrono::milliseconds(5));

// The other way round: false as soon as it is not met; true when it was met all that time.
bool stays(const std::function<bool()>& condition, Nanoseconds time);

}  // namespace holdfast
