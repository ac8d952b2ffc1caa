// The records of one Target::deliver call that have not started yet, by their place in the window. Urgent records come
// first, and records of equal urgency keep the order in which they were given.
#pragma once

#include <chrono>
#include <cstddef>
#include <deque>
#include <optional>
#include <span>

#include "forwarder/target.h"

namespace holdfast {

// Takes a second or more on a slow link, so smaller records should neither wait for it nor share its fate.
inline constexpr std::size_t kLargeRecordBytes = 16U << 10;
// How often a target that still has records to send asks for more, because an urgent one may have arrived.
inline constexpr std::chrono::milliseconds kGrowInterval{100};

inline bool has_large_payload(const DueRecord& record) {
  return record.envelope.payload.size() >= kLargeRecordBytes;
}

class SendQueue {
 public:
  // Without `urgent_first`, no record counts as urgent.
  explicit SendQueue(bool urgent_first) : urgent_first_(urgent_first) {}

  bool is_urgent(const DueRecord& record) const { return urgent_first_ && holdfast::is_urgent(record); }

  // Adds the records that have joined the window since the last call.
  void extend(std::span<const Delivery> window) {
    for (; known_ < window.size(); ++known_) places(is_urgent(*window[known_].record)).push_back(known_);
  }

  bool empty() const { return urgent_.empty() && ordinary_.empty(); }
  std::deque<std::size_t>& places(bool urgent) { return urgent ? urgent_ : ordinary_; }
  std::optional<std::size_t> pop() {
    if (empty()) return std::nullopt;
    std::deque<std::size_t>& queue = places(!urgent_.empty());
    const std::size_t place = queue.front();
    queue.pop_front();
    return place;
  }

 private:
  const bool urgent_first_;
  std::size_t known_ = 0;
  std::deque<std::size_t> urgent_, ordinary_;
};

}  // namespace holdfast
