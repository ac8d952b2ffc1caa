#include "tests/support/patience.h"

#include <sys/resource.h>

#include <algorithm>
#include <thread>

namespace holdfast {
namespace {

constexpr Nanoseconds kUsualPause = std::chrono::milliseconds(5);
constexpr Nanoseconds kLongestPause = std::chrono::milliseconds(50);

// The processor time of the programs that this process has run to their end.
Nanoseconds time_of_children() {
  rusage usage{};
  ::getrusage(RUSAGE_CHILDREN, &usage);
  return std::chrono::seconds(usage.ru_utime.tv_sec + usage.ru_stime.tv_sec) +
         std::chrono::microseconds(usage.ru_utime.tv_usec + usage.ru_stime.tv_usec);
}

// The pause grows towards `longest` if the condition is slow, and further if it runs a program, until polling takes a
// tenth of a processor. It never grows beyond a tenth of the time already waited.
bool poll_until(const std::function<bool()>& condition, Nanoseconds limit, Nanoseconds shortest, Nanoseconds longest) {
  const auto began = std::chrono::steady_clock::now();
  while (true) {
    const auto asked = std::chrono::steady_clock::now();
    const Nanoseconds spent = time_of_children();
    if (condition()) return true;
    const auto now = std::chrono::steady_clock::now();
    if (now - began > limit) return false;
    const Nanoseconds pause = std::min<Nanoseconds>((now - asked) * 10, (now - began) / 10);
    const Nanoseconds for_programs = longest > shortest ? (time_of_children() - spent) * 10 : longest;
    std::this_thread::sleep_for(std::clamp(pause, shortest, std::max(longest, for_programs)));
  }
}

}  // namespace

bool eventually(const std::function<bool()>& condition, Nanoseconds limit, Nanoseconds pause) {
  // A caller that asks for less than the usual pause must not miss the moment.
  return poll_until(condition, limit, pause, pause < kUsualPause ? pause : std::max(pause, kLongestPause));
}

bool stays(const std::function<bool()>& condition, Nanoseconds time) {
  return !poll_until([&] { return !condition(); }, time, kUsualPause, kUsualPause);
}

}  // namespace holdfast
