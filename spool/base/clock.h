// The clock seam. Two clocks that are never mixed: order, age and retries go by the monotonic one; the wall clock is
// only written down, together with whether it could be believed.
#pragma once

#include <chrono>
#include <cstdint>
#include <string>

namespace holdfast {

using Nanoseconds = std::chrono::nanoseconds;

// 2020-01-01. An earlier time comes from a clock that has not been set.
inline constexpr Nanoseconds kEarliestTrueTime = std::chrono::seconds(1'577'836'800);

struct WallTime {
  Nanoseconds since_1970{0};
  bool trusted = false;  // the kernel says that the clock is synchronised (adjtimex(2)), and the date is plausible
};

// Threads: any.
class Clock {
 public:
  virtual ~Clock() = default;
  virtual WallTime wall() const = 0;
  // Since boot, suspend included (CLOCK_BOOTTIME). Never goes back within a boot.
  virtual Nanoseconds monotonic() const = 0;
};

// The machine's clocks. Whether the wall clock is trusted is asked once a second, and after a step.
const Clock& system_clock();
// With `trust_clock`, any date since 2020 is trusted.
const Clock& system_clock(bool trust_clock);

// Judges the answer of adjtimex(2). `has_status`: its state and flags say so.
bool shows_synchronised_clock(bool has_status, std::int64_t max_error_us, std::int64_t estimated_error_us);

// Differs after each boot. Empty if it cannot be read.
std::string system_boot_id();

}  // namespace holdfast
