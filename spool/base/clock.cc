#include "spool/base/clock.h"

#include <sys/timex.h>

#include <ctime>
#include <fstream>

#include "spool/base/check.h"

namespace holdfast {

namespace {

Nanoseconds read_clock(clockid_t id) {
  timespec now{};
  CHECK(::clock_gettime(id, &now) == 0);
  return std::chrono::seconds(now.tv_sec) + Nanoseconds(now.tv_nsec);
}

// chrony without `rtcsync` leaves STA_UNSYNC set, but keeps the error estimate below the kernel's limit.
bool kernel_trusts_wall_clock() {
  constexpr long kUnsynchronisedErrorUs = 16'000'000;
  timex question{};
  const int state = ::adjtimex(&question);
  if (state == -1) return false;
  const bool has_estimate = question.maxerror > 0 && question.maxerror < kUnsynchronisedErrorUs;
  return has_estimate || (state != TIME_ERROR && (question.status & STA_UNSYNC) == 0);
}

// A step of the clock ends the validity of the kernel's answer, as the passing of time does.
WallTime read_wall_clock() {
  constexpr Nanoseconds kAskAgain = std::chrono::seconds(1);
  thread_local WallTime asked{-kAskAgain};
  const Nanoseconds now = read_clock(CLOCK_REALTIME);
  if (now >= asked.since_1970 && now - asked.since_1970 < kAskAgain) return {now, asked.trusted};
  // In this order, because the clock is set before it is reported as synchronised.
  asked.trusted = kernel_trusts_wall_clock();
  asked.since_1970 = read_clock(CLOCK_REALTIME);
  return asked;
}

class SystemClock : public Clock {
 public:
  explicit SystemClock(bool trust_clock) : trust_clock_(trust_clock) {}

  WallTime wall() const override {
    const WallTime now = read_wall_clock();
    return {now.since_1970, (now.trusted || trust_clock_) && now.since_1970 >= kEarliestTrueTime};
  }
  Nanoseconds monotonic() const override { return read_clock(CLOCK_BOOTTIME); }

 private:
  const bool trust_clock_;
};

}  // namespace

const Clock& system_clock() {
  return system_clock(false);
}

const Clock& system_clock(bool trust_clock) {
  static const SystemClock by_kernel(false), trusting(true);
  return trust_clock ? trusting : by_kernel;
}

std::string system_boot_id() {
  std::string id;
  std::ifstream("/proc/sys/kernel/random/boot_id") >> id;
  return id;
}

}  // namespace holdfast
