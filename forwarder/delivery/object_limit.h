// How many records the next object may have, and when a failed one has been paid for (D6). Pure; times are monotonic.
#pragma once

#include <algorithm>
#include <utility>

#include "forwarder/delivery/state/retry_wait.h"

namespace holdfast {

class ObjectLimit {
 public:
  explicit ObjectLimit(std::size_t most) : most_(most), records_(most) {}

  std::size_t records() const { return records_; }
  bool has_failed() const { return failures_ > 0; }
  Nanoseconds paid_at() const { return paid_at_; }
  void skip_wait() { paid_at_ = Nanoseconds(0); }

  void note_accepted() {
    if (records_ < most_ && ++accepted_ >= accepted_to_grow_) {
      records_ = std::min(2 * records_, most_);
      accepted_ = 0;
      has_grown_ = true;
    } else if (std::exchange(has_grown_, false)) {
      accepted_to_grow_ = 1;
    }
    failures_ = cuts_ = 0;
    skip_wait();
  }
  // For an object that has left the device.
  void note_failed(std::size_t records, std::int64_t cost, bool is_cut, bool metered, Nanoseconds now) {
    if (++failures_ >= kQuickAttempts) paid_at_ = now + wait_for_waste(kQuickAttempts * cost, metered);
    if (!is_cut || ++cuts_ < kQuickAttempts) return;
    records_ = (records + 1) / 2;
    cuts_ = accepted_ = 0;
    if (std::exchange(has_grown_, false)) accepted_to_grow_ = std::min(4 * accepted_to_grow_, kMostAcceptedToGrow);
  }

 private:
  // A link that always cuts at the same size is tried with a larger object less and less often.
  static constexpr std::uint32_t kMostAcceptedToGrow = 64;

  std::size_t most_, records_;
  std::uint32_t failures_ = 0, cuts_ = 0, accepted_ = 0, accepted_to_grow_ = 1;
  bool has_grown_ = false;
  Nanoseconds paid_at_{0};
};

}  // namespace holdfast
