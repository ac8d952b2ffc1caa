// Why one activity on the fleet bucket fails, if it does. Logs each change. Threads: any.
#pragma once

#include <mutex>
#include <string>
#include <utility>

#include "appliance/base/log.h"

namespace holdfast {

inline constexpr const char* kFleetBucketAction =
    "check that JetStream is enabled and that the gateway's user has the permissions in docs/fleet.md";

class BucketProblem {
 public:
  explicit BucketProblem(Log& log) : log_(log) {}

  // An empty text ends the problem.
  void set(const std::string& text) {
    if (const std::lock_guard lock(mutex_); std::exchange(text_, text) == text) return;
    if (text.empty()) return log_.info("resolved", {{"code", OwnWords{"fleet_bucket"}}});
    log_.warning("needs attention",
                 {{"code", OwnWords{"fleet_bucket"}}, {"what", OwnWords{text + "; " + kFleetBucketAction}}});
  }
  std::string text() const {
    const std::lock_guard lock(mutex_);
    return text_;
  }

 private:
  Log& log_;
  mutable std::mutex mutex_;
  std::string text_;
};

}  // namespace holdfast
