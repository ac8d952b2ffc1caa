// Gives a record the times that follow from what its boot has learned (D10). Pure.
#pragma once

#include "forwarder/delivery/clock/clock_state.h"
#include "spool/record_time.h"

namespace holdfast {

// A date that differs by less does not overrule a clock that is set: it has whole seconds, arrives late, and comes from
// a server that may lack NTP itself.
inline constexpr Nanoseconds kToleratedClockError = std::chrono::minutes(1);

// Whether the estimate is about a clock that shows `wall`. It says nothing against one that has been set since.
bool overrules_clock(const ClockEstimate& estimate, Nanoseconds wall, Nanoseconds boot_clock);

// The best that a record may get. A target that may have stored it keeps what it got then.
enum class TimeBasis : std::uint8_t { clock, estimate, fix };
// `boot_clock` is that of its acceptance. Only a fix makes the record trusted.
void correct_record(const BootTimes& boot, TimeBasis basis, Nanoseconds boot_clock, WallTime& accepted,
                    Envelope& envelope);

}  // namespace holdfast
