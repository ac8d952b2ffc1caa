#include "forwarder/net/call_watch.h"

#include <algorithm>
#include <limits>

namespace holdfast {
namespace {

constexpr auto kLook = std::chrono::milliseconds(500);

std::int64_t now_ns() {
  return std::chrono::steady_clock::now().time_since_epoch().count();
}

}  // namespace

CallWatch::CallWatch(Nanoseconds limit, std::function<std::uint64_t()> progress, std::function<void()> late)
    : limit_(limit), progress_(std::move(progress)), late_(std::move(late)) {
  thread_ = std::jthread([this](const std::stop_token& stop) { watch(stop); });
}

std::atomic<std::int64_t>& CallWatch::place() {
  const std::int64_t now = now_ns();
  for (;;) {
    for (auto& begun : begun_) {
      std::int64_t free = kFree;
      if (!begun.compare_exchange_strong(free, now)) continue;
      if (asleep_) wake();
      return begun;
    }
    std::this_thread::yield();
  }
}

void CallWatch::wake() {
  {
    const std::lock_guard lock(mutex_);
    asleep_ = false;
  }
  wake_.notify_one();
}

bool CallWatch::one_is_older_than(std::int64_t moment) const {
  return std::any_of(begun_.begin(), begun_.end(), [&](const auto& begun) {
    const std::int64_t since = begun.load();
    return since != kFree && since < moment;
  });
}

void CallWatch::watch(const std::stop_token& stop) {
  std::uint64_t reached = progress_();
  std::int64_t reached_at = now_ns();
  const auto await_next_look = [&] {
    std::unique_lock lock(mutex_);
    wake_.wait(lock, stop, [&] { return !asleep_; });
    return !wake_.wait_for(lock, stop, kLook, [&] { return stop.stop_requested(); });
  };
  while (await_next_look()) {
    // The flag is set before the search, so a call that the search misses sees the flag.
    asleep_ = true;
    if (!one_is_older_than(std::numeric_limits<std::int64_t>::max())) continue;
    asleep_ = false;
    const std::int64_t now = now_ns();
    if (const std::uint64_t progress = progress_(); progress != reached) {
      reached = progress;
      reached_at = now;
    }
    if (now - reached_at > limit_.count() && one_is_older_than(now - limit_.count())) late_();
  }
}

}  // namespace holdfast
