// Decides which records travel in parts, and which in bundles. Pure; times are monotonic.
#pragma once

#include <algorithm>
#include <set>
#include <utility>

#include "forwarder/send_queue.h"
#include "forwarder/targets/gateway/part_pacing.h"

namespace holdfast {

// The stored size is known even when the payload has not been read.
inline std::size_t stored_size(const DueRecord& record) {
  return std::max(record.bytes, record.envelope.payload.size());
}

class PartChoice {
 public:
  // `wire_bytes` is the record's size after compression, known or estimated.
  bool goes_in_parts(std::size_t stored, std::size_t wire_bytes, const PartPacing& pacing, Nanoseconds now) const {
    const auto known = too_large_.lower_bound({stored, 0});
    if (known != too_large_.end() && known->first == stored) return true;
    if (now < without_parts_until_) return false;
    if (stored > kAlwaysInParts || (asks_first_ && wire_bytes >= kLargeRecordBytes)) return true;
    // On a link that is merely slow, the further messages would cost a small record more than they could save.
    return wire_bytes > std::max(pacing.part_bytes(), pacing.is_limited_by_cuts() ? 0 : kLargeRecordBytes);
  }

  // The gateway cannot take parts. It is asked again after a while, and for each record that no bundle can carry.
  void note_without_parts(Nanoseconds now) { without_parts_until_ = now + kAskAgainAfter; }
  void note_with_parts() { without_parts_until_ = Nanoseconds::min(); }
  void note_too_large_for_bundle(const DueRecord& record) {
    if (too_large_.size() >= kMostTooLarge) too_large_.clear();
    too_large_.emplace(stored_size(record), record.sequence);
  }
  bool is_too_large_for_bundle(const DueRecord& record) const {
    return too_large_.contains({stored_size(record), record.sequence});
  }
  // After a large record was uploaded in vain, others ask first, until one is accepted.
  void note_large_outcome(bool accepted) { asks_first_ = !accepted; }

 private:
  // However fast the link is: a gateway that cannot take such a record should say so before the upload.
  static constexpr std::size_t kAlwaysInParts = 256U << 10;
  static constexpr std::size_t kMostTooLarge = 4096;  // forgetting one costs its compression
  static constexpr Nanoseconds kAskAgainAfter = std::chrono::minutes(10);

  Nanoseconds without_parts_until_ = Nanoseconds::min();
  std::set<std::pair<std::size_t, Sequence>> too_large_;
  bool asks_first_ = false;
};

}  // namespace holdfast
