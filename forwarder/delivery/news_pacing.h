// How often a ReportingTarget is asked for news, and contacted because of it (docs/guides/fleet/fleet.md, "Reports").
// Pure; times are monotonic.
#pragma once

#include <algorithm>

#include "forwarder/delivery/state/retry_wait.h"

namespace holdfast {

class NewsPacing {
 public:
  static constexpr Nanoseconds kLookEvery = std::chrono::seconds(5);

  // Call with each step. `in_reserve`: the budget has nothing left for ordinary records.
  Nanoseconds next_look(bool in_reserve) {
    if (!in_reserve) from_reserve_ = 0;
    return from_reserve_ < kMostFromReserve ? look_at_ : kNever;
  }
  void found_none(Nanoseconds now) { look_at_ = now + kLookEvery; }
  // The pause after news still applies.
  void look_early() { look_at_ = pause_ends_; }
  // The pause doubles, so a state that keeps changing costs little. It starts anew after a long time without news.
  void found(bool metered, bool in_reserve, Nanoseconds now) {
    const BackoffOptions pauses = metered ? kMeteredPauses : kPauses;
    if (now - pause_ends_ >= pauses.cap) pause_ = Nanoseconds(0);
    pause_ = std::clamp(2 * pause_, pauses.first, pauses.cap);
    look_at_ = pause_ends_ = now + pause_;
    if (in_reserve) ++from_reserve_;
  }

 private:
  static constexpr BackoffOptions kPauses{.first = kLookEvery, .cap = std::chrono::minutes(5)};
  static constexpr BackoffOptions kMeteredPauses{.first = std::chrono::minutes(1), .cap = std::chrono::hours(6)};
  static constexpr int kMostFromReserve = 3;

  Nanoseconds look_at_{0}, pause_{0}, pause_ends_{0};
  int from_reserve_ = 0;
};

}  // namespace holdfast
