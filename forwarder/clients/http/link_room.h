// How many bytes go side by side over a link that nobody knows: as many as it was seen to carry well within the
// deadline that each of them has, which is longer for a large one. More would all be late together, and start over.
// Pure.
#pragma once

#include <algorithm>
#include <cstddef>

#include "forwarder/net/slowest_link.h"
#include "spool/base/clock.h"

namespace holdfast {

class LinkRoom {
 public:
  static constexpr std::size_t kLeast = 64u << 10;  // 3 s at 20 KB/s; what is small never waits

  explicit LinkRoom(Nanoseconds deadline, std::size_t slowest_link = kSlowestLink)
      : deadline_(deadline), slowest_link_(slowest_link) {}

  bool is_full() const { return under_way_ >= room_; }

  void begin(std::size_t bytes) { under_way_ += share(bytes); }
  // Whether they arrived or not.
  void end(std::size_t bytes, Nanoseconds took) {
    const Nanoseconds limit = deadline_ + time_on_slowest_link(bytes, slowest_link_);
    if (took < limit / 8 && is_full()) room_ += share(bytes);
    if (took > limit / 4) room_ = std::max(kLeast, room_ / 2);
    under_way_ -= share(bytes);
  }
  void end_all() { under_way_ = 0; }

 private:
  // No more than the slowest link carries within the bare deadline: for the rest a body has time of its own.
  std::size_t share(std::size_t bytes) const {
    const auto seconds = static_cast<std::size_t>(deadline_ / std::chrono::seconds(1));
    return std::min(bytes, std::max(kLeast, seconds * slowest_link_));
  }

  const Nanoseconds deadline_;
  const std::size_t slowest_link_;  // bytes a second
  std::size_t under_way_ = 0;
  std::size_t room_ = kLeast;
};

}  // namespace holdfast
