// Counts retained messages that were replaced at the broker while their topic had no subscriber. Pure; times are
// monotonic.
#pragma once

#include <cstddef>
#include <cstdint>
#include <string>
#include <unordered_set>
#include <vector>

#include "forwarder/retention.h"

namespace holdfast {

class UnreadRetained {
 public:
  static constexpr std::size_t kMaxTopics = 65'536;                     // about 3 MiB
  static constexpr Nanoseconds kWarningLasts = std::chrono::hours(24);  // so that a daily check sees it

  // The broker has accepted a retained message. `topic` is a hash.
  void note(std::size_t topic, bool has_subscriber, Nanoseconds now) {
    if (has_subscriber) {
      topics_.erase(topic);
    } else if (topics_.size() == kMaxTopics || !topics_.insert(topic).second) {
      replaced_ = now < warn_until_ ? replaced_ + 1 : 1;
      warn_until_ = now + kWarningLasts;
    }
  }

  std::vector<RetentionFinding> findings(Nanoseconds now) const {
    if (now < warn_until_)
      return {
          {Risk::weak, "retained_replaced",
           "retained messages were replaced while their topic had no subscriber (" + std::to_string(replaced_) +
               " so far). If every value matters, give the subscriber a persistent session, or remove keep_retain"}};
    if (topics_.empty()) return {};
    return {{Risk::note, "retained_unread", "a retained topic has no subscriber, so only its last value is kept"}};
  }

 private:
  std::unordered_set<std::size_t> topics_;  // whose last retained message had no subscriber
  std::uint64_t replaced_ = 0;
  Nanoseconds warn_until_ = Nanoseconds::min();
};

}  // namespace holdfast
