// Which records travel in parts, how large parts are, and how many may be in flight, learned from the link. A cut
// wastes what is under way, and an urgent record waits behind it, so both stay small on a link that is slow or keeps
// dropping. Pure; sizes are bytes on the link, and times are monotonic.
#pragma once

#include <algorithm>
#include <cstddef>
#include <cstdint>
#include <set>
#include <utility>

#include "forwarder/send_queue.h"
#include "spool/base/clock.h"

namespace holdfast {

class PartPacing {
 public:
  static constexpr std::size_t kLeastBytes = 4U << 10, kFirstBytes = 64U << 10, kMostBytes = 1U << 20;

  // The state of the link when a part was sent.
  struct Mark {
    std::uint64_t arrived = 0;
    Nanoseconds at{0};
  };

  std::size_t part_bytes() const { return bytes_; }
  // Whether cuts, and not the speed, keep the parts at their size.
  bool is_limited_by_cuts() const { return is_limited_by_cuts_; }
  // Whether another part may follow these.
  bool has_space(std::size_t parts, std::size_t bytes) const {
    const std::uint64_t most_parts = std::min(kMostInFlight, 2 + since_cut_ / (kPartsBeforeGrowth * bytes_));
    const double most_bytes = std::min<double>(rate_ * (kSecondsQueued + round_trip_), kMostBytesInFlight);
    return parts == 0 || (parts < most_parts && static_cast<double>(bytes + bytes_) <= most_bytes);
  }

  Mark mark(Nanoseconds now) const { return {arrived_, now}; }
  // Of a small message that was alone on the link.
  void note_round_trip(Nanoseconds took) { round_trip_ = std::min(seconds(took), kLongestRoundTrip); }
  void note_arrived(const Mark& sent, std::size_t bytes, Nanoseconds now) {
    arrived_ += bytes;
    since_cut_ += bytes;
    since_growth_ += bytes;
    const double sample = static_cast<double>(arrived_ - sent.arrived) / std::max(seconds(now - sent.at), 1e-6);
    // A short part mostly measures the latency.
    if (2 * bytes < bytes_ && (sample < rate_ || rate_ == 0)) return;
    rate_ = rate_ == 0 ? sample : (rate_ + sample) / 2;
    if (since_growth_ >= kPartsBeforeGrowth * bytes_) {
      since_growth_ = 0;
      bytes_ *= 2;
      is_limited_by_cuts_ = false;
    }
    const double ceiling = std::clamp<double>(rate_ * std::max(1.0, round_trip_), kLeastBytes, kMostBytes);
    bytes_ = std::min(bytes_, static_cast<std::size_t>(ceiling));
  }
  void note_cut() {
    bytes_ = std::max(bytes_ / 2, kLeastBytes);
    since_cut_ = since_growth_ = 0;
    is_limited_by_cuts_ = true;
  }

 private:
  static constexpr std::uint64_t kPartsBeforeGrowth = 8;  // so a cut wastes a small share of what came before it
  static constexpr std::uint64_t kMostInFlight = 8, kMostBytesInFlight = 4U << 20;
  static constexpr double kSecondsQueued = 2, kLongestRoundTrip = 3;

  static double seconds(Nanoseconds time) { return std::chrono::duration<double>(time).count(); }

  std::size_t bytes_ = kFirstBytes;
  std::uint64_t arrived_ = 0, since_cut_ = 0, since_growth_ = 0;
  double rate_ = 0;        // bytes a second; zero until it has been measured
  double round_trip_ = 0;  // seconds
  bool is_limited_by_cuts_ = false;
};

// The stored size is known even when the payload has not been read.
inline std::size_t stored_size(const DueRecord& record) {
  return std::max(record.bytes, record.envelope.payload.size());
}

// Decides which records travel in parts, and which in bundles. Pure; times are monotonic.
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
