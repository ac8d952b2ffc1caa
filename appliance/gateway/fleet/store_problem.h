// Why one activity on the fleet's bucket or file fails, if it does. Threads: any.
#pragma once

#include <mutex>
#include <optional>
#include <string>
#include <utility>

#include "appliance/base/alert_texts.h"
#include "appliance/base/log.h"

namespace holdfast {

inline constexpr AlertCode kFleetBucketAlert = "fleet_bucket";

class StoreProblem {
 public:
  // Logs each change, unless `log` is null.
  StoreProblem(AlertCode code, Log* log) : code_(code), log_(log) {}

  // An empty text ends the problem.
  void set(const std::string& text) {
    if (const std::lock_guard lock(mutex_); std::exchange(text_, text) == text || log_ == nullptr) return;
    if (text.empty()) return log_->info("resolved", {{"code", OwnWords{code_}}});
    log_->warning("needs attention",
                  {{"code", OwnWords{code_}}, {"what", OwnWords{fleet_outdated_alert(code_, text).text()}}});
  }
  std::optional<Alert> alert() const {
    const std::lock_guard lock(mutex_);
    return text_.empty() ? std::nullopt : std::optional(fleet_outdated_alert(code_, text_));
  }

 private:
  const AlertCode code_;
  Log* const log_;
  mutable std::mutex mutex_;
  std::string text_;
};

}  // namespace holdfast
