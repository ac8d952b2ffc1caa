// Reads the value of an option that names a moment.
#pragma once

#include <cstdint>
#include <optional>
#include <string>

#include "spool/base/clock.h"

namespace holdfast {

// A change of the zone's offset repeats or skips some local times. They are read so that the period becomes longer.
enum class PeriodEdge : std::uint8_t { start, end };

// An age, a time with its offset, or a local date with an optional time. An age yields whole seconds.
std::optional<Nanoseconds> parse_time_option(const std::string& text, Nanoseconds now, PeriodEdge edge);

}  // namespace holdfast
