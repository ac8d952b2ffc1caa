// Why one activity on the fleet's bucket or file fails, if it does. Threads: any.
#pragma once

#include <mutex>
#include <optional>
#include <string>
#include <utility>

#include "appliance/base/alert.h"
#include "appliance/base/log.h"

namespace holdfast {

inline constexpr AlertCode kFleetBucketAlert = "fleet_bucket";
inline constexpr const char* kFleetBucketAction =
    "check that JetStream is enabled and that the gateway's user has the permissions in docs/fleet-reference.md";

class StoreProblem {
 public:
  // Logs each change, unless `log` is null.
  StoreProblem(AlertCode code, const char* action, Log* log) : code_(code), action_(action), log_(log) {}

  // An empty text ends the problem.
  void set(const std::string& text) {
    if (const std::lock_guard lock(mutex_); std::exchange(text_, text) == text || log_ == nullptr) return;
    if (text.empty()) return log_->info("resolved", {{"code", OwnWords{code_}}});
    log_->warning("needs attention",
                  {{"code", OwnWords{code_}}, {"what", OwnWords{Alert{code_, "", text, action_}.text()}}});
  }
  std::optional<Alert> alert() const {
    const std::lock_guard lock(mutex_);
    return text_.empty() ? std::nullopt : std::optional(Alert{code_, "", text_, action_});
  }

 private:
  const AlertCode code_;
  const char* const action_;
  Log* const log_;
  mutable std::mutex mutex_;
  std::string text_;
};

}  // namespace holdfast
