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

bool kernel_trusts_wall_clock() {
  timex question{};
  const int state = ::adjtimex(&question);
  return state != -1 && shows_synchronised_clock(state != TIME_ERROR && (question.status & STA_UNSYNC) == 0,
                                                 question.maxerror, question.esterror);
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

// chrony without `rtcsync` leaves STA_UNSYNC set, but keeps the error estimate below the kernel's limit. ntpsec 1.2.2
// starts without a server by setting both errors to 16, to which the kernel adds 500 each second.
bool shows_synchronised_clock(bool has_status, std::int64_t max_error_us, std::int64_t estimated_error_us) {
  constexpr std::int64_t kUnsynchronisedErrorUs = 16'000'000, kInitialErrorUs = 16, kErrorPerSecondUs = 500;
  if (estimated_error_us == kInitialErrorUs &&
      (max_error_us % kErrorPerSecondUs == kInitialErrorUs || max_error_us >= kUnsynchronisedErrorUs))
    return false;
  return has_status || (max_error_us > 0 && max_error_us < kUnsynchronisedErrorUs);
}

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
