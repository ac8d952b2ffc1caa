#include "tests/support/patience.h"

#include <algorithm>
#include <thread>

namespace holdfast {
namespace {

constexpr Nanoseconds kUsualPause = std::chrono::milliseconds(5);
constexpr Nanoseconds kLongestPause = std::chrono::milliseconds(50);

// The pause grows towards `longest` if the condition is costly, such as one that starts a program, but never beyond a
// tenth of the time already waited.
bool poll_until(const std::function<bool()>& condition, Nanoseconds limit, Nanoseconds shortest, Nanoseconds longest) {
  const auto began = std::chrono::steady_clock::now();
  while (true) {
    const auto asked = std::chrono::steady_clock::now();
    if (condition()) return true;
    const auto now = std::chrono::steady_clock::now();
    if (now - began > limit) return false;
    const Nanoseconds pause = std::min<Nanoseconds>((now - asked) * 10, (now - began) / 10);
    std::this_thread::sleep_for(std::clamp(pause, shortest, longest));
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
