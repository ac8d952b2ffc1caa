// Limits the data in flight to what the link has carried in the last nine seconds, and one record beyond that. An
// urgent record never waits behind more (D2). On a fast link the limit doubles with every round trip.
//
// Pure. Sizes are bytes on the link; times are monotonic.
#pragma once

#include <algorithm>
#include <array>
#include <cstdint>
#include <optional>
#include <utility>

#include "spool/base/clock.h"

namespace holdfast {

class FlightLimit {
 public:
  // It always admits `least_records`.
  explicit FlightLimit(std::size_t least_records = 0) : least_records_(least_records) {}

  // Where a record counts while it is in flight.
  struct Slot {
    std::size_t bytes = 0;
    bool urgent = false;
    bool is_beyond = false;  // it is the one record beyond the limit
  };

  // Empty if the record must wait. Urgent records have a limit of their own.
  std::optional<Slot> find_slot(std::size_t bytes, bool urgent, Nanoseconds now) {
    forget_before(now);
    // A SQL batch or a TLS record counts only when all of it has arrived, so an urgent record ends one.
    if (!urgent && std::exchange(after_urgent_, false) && latency_ > kSlow) return std::nullopt;
    const Load& load = load_of(urgent);
    const bool is_beyond = load.records >= least_records_ && load.bytes + bytes > std::max(kLeastBytes, carried_);
    if (is_beyond && load.has_one_beyond) return std::nullopt;
    return Slot{bytes, urgent, is_beyond};
  }
  void sent(const Slot& slot) {
    Load& load = load_of(slot.urgent);
    ++load.records;
    load.bytes += slot.is_beyond ? 0 : slot.bytes;
    load.has_one_beyond = load.has_one_beyond || slot.is_beyond;
    after_urgent_ = slot.urgent;
  }
  // `carried` is zero unless the record has crossed the link. `latency` counts from when it was sent.
  void reported(const Slot& slot, std::size_t carried, Nanoseconds latency, Nanoseconds now) {
    Load& load = load_of(slot.urgent);
    --load.records;
    load.bytes -= slot.is_beyond ? 0 : slot.bytes;
    load.has_one_beyond = load.has_one_beyond && !slot.is_beyond;
    if (carried == 0) return;
    forget_before(now);
    latency_ = latency;
    // A batch is confirmed at once, although the link may have needed much longer for it.
    const double share = latency > kFullCredit ? std::chrono::duration<double>(kFullCredit) / latency : 1;
    const auto credit = static_cast<std::uint64_t>(static_cast<double>(carried) * share);
    of_second(second_) += credit;
    carried_ += credit;
  }
  // After a lost connection it starts small again, so that little is sent twice.
  void end_batch(bool connection_failed) {
    loads_ = {};
    after_urgent_ = false;
    if (connection_failed) *this = FlightLimit(least_records_);
  }

 private:
  struct Load {
    std::uint64_t bytes = 0, records = 0;
    bool has_one_beyond = false;
  };

  static constexpr std::int64_t kSeconds = 9;
  static constexpr Nanoseconds kFullCredit = std::chrono::seconds(6), kSlow = std::chrono::seconds(3);
  static constexpr std::uint64_t kLeastBytes = 4U << 10;  // under ten seconds at 1 KiB/s, with protocol overhead

  Load& load_of(bool urgent) { return loads_.at(urgent ? 1 : 0); }
  std::uint64_t& of_second(std::int64_t second) { return by_second_.at(static_cast<std::size_t>(second % kSeconds)); }
  void forget_before(Nanoseconds now) {
    const std::int64_t second = now / std::chrono::seconds(1);
    for (second_ = std::max(second_, second - kSeconds); second_ < second;) {
      carried_ -= of_second(++second_);
      of_second(second_) = 0;
    }
  }

  std::size_t least_records_;
  std::array<std::uint64_t, kSeconds> by_second_{};
  std::int64_t second_ = 0;
  std::uint64_t carried_ = 0;
  std::array<Load, 2> loads_{};
  Nanoseconds latency_{0};
  bool after_urgent_ = false;
};

}  // namespace holdfast
