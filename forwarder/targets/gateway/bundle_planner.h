// Decides which records go into the next bundle, and when. Several bundles in flight keep the link and the gateway
// busy, but each costs a few hundred bytes and compresses worse the smaller it is. Pure; times are monotonic.
#pragma once

#include <cstddef>
#include <cstdint>
#include <deque>
#include <vector>

#include "spool/base/clock.h"
#include "spool/due.h"

namespace holdfast {

class BundlePlanner {
 public:
  static constexpr std::size_t kBundlesInFlight = 4;
  static constexpr std::size_t kPreferredBytes = 4U << 10;  // the least, if there is that much to send
  static constexpr Nanoseconds kLongestGathering = std::chrono::seconds(1);
  // Of bundled_size(). A gateway refuses to decode much more than this for one device at a time.
  static constexpr std::size_t kMostInFlight = 16U << 20;

  struct Load {
    std::size_t sealed = 0;   // bytes on the wire
    std::size_t bundled = 0;  // bundled_size()
  };
  struct Entry {
    std::size_t place = 0;    // in the window
    std::size_t content = 0;  // the bytes from which the compressed size is estimated
    std::size_t bundled = 0;  // bundled_size()
    bool urgent = false;
    Nanoseconds added_at{0};
    std::size_t group = 0;
  };
  using Plan = std::vector<Entry>;

  explicit BundlePlanner(bool compress);

  // The record must be within kMaxBundledRecordBytes. Records of different groups never share a bundle.
  void add(std::size_t place, const DueRecord& record, Nanoseconds now, std::size_t group = 0);
  bool empty() const { return urgent_.empty() && others_.empty(); }
  // Forgets the records, and keeps what it has learned.
  void clear();

  // Takes the records of the next bundle, in window order and within the format's limits. Empty if there are none, or
  // if they should wait for bundles in flight. The bundle is likely, but not certain, to be smaller than `max_bytes`.
  Plan next(Load in_flight, std::size_t max_bytes, Nanoseconds now);
  void learn(const Plan& plan, std::size_t sealed_bytes);
  // Takes back the second half of a plan with at least two records.
  void halve(Plan& plan);

 private:
  double ratio() const { return sealed_ / content_; }
  bool should_wait(double estimate, Load in_flight, Nanoseconds now) const;

  std::deque<Entry> urgent_, others_;
  std::uint64_t queued_content_ = 0;
  double sealed_, content_;  // sums over recent bundles, in which older ones count less
};

}  // namespace holdfast
