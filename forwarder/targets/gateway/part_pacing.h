// How large parts are and how many may be in flight, learned from the link. A cut wastes what is under way, and an
// urgent record waits behind it, so both stay small on a link that is slow or keeps dropping. Pure; sizes are bytes on
// the link, and times are monotonic.
#pragma once

#include <algorithm>
#include <cstddef>
#include <cstdint>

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

}  // namespace holdfast
