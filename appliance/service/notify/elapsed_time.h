// How much time passes within a run and between runs, whatever the wall clock does (RULES.md, "Time"). Pure.
#pragma once

#include <optional>
#include <string>
#include <utility>

#include "spool/base/clock.h"

namespace holdfast {

// The machine's clocks at one moment.
struct ClockReading {
  std::string boot_id;
  Nanoseconds monotonic{0};
  WallTime wall;
};

class ElapsedTime {
 public:
  explicit ElapsedTime(ClockReading start) : reading_(std::move(start)) {}

  // Call it first. Returns the time since a reading of an earlier run. If the clocks cannot tell, that is `assumed`.
  Nanoseconds resume(const ClockReading& saved, Nanoseconds assumed);
  // Returns the time since the last reading. Once the clock is synchronised, it adds what resume() has missed.
  Nanoseconds advance(ClockReading now);
  const ClockReading& reading() const { return reading_; }

 private:
  ClockReading reading_;
  std::optional<Nanoseconds> counted_until_;  // the true time that the results add up to, while the stop is unproven
};

}  // namespace holdfast
