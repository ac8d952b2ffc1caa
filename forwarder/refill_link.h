// What a device and its hub tell each other about refills (appliance/service/refill/RULES.md). Times are since 1970.
#pragma once

#include <chrono>
#include <cstdint>
#include <optional>

#include "spool/base/clock.h"
#include "spool/base/result.h"

namespace holdfast {

// The numbers are on the wire.
enum class RefillState : std::uint8_t { waiting, sending, done, incomplete, cancelled };

// A hub's request to one device. A hub that wants it to begin again gives it another id.
struct RefillOrder {
  std::uint64_t id = 0;  // random, and never 0
  Nanoseconds since{0}, until{0};
  bool by_delivery = false;  // as in RefillPeriod

  bool operator==(const RefillOrder&) const = default;
};

// The part of a health report that only a device with `keep_delivered` sends.
struct RefillReport {
  std::optional<std::chrono::seconds> kept_since{};
  std::uint64_t id = 0;  // of the order that it follows; 0 without one, and the rest is then unused
  RefillState state = RefillState::waiting;
  std::uint64_t sent = 0;  // copies that the gateway has confirmed
  std::optional<std::uint64_t> total{};
  bool knows_delivery_times = true;  // false up to release 0.6.0
  bool is_only_too_early = false;    // as in RefillStatus

  bool operator==(const RefillReport&) const = default;
};

// The device's refills, as one gateway target sees them. Threads: any.
class RefillLink {
 public:
  virtual ~RefillLink() = default;
  // Does not wait for the disk.
  virtual RefillReport report() const = 0;
  // The hub wants this refill now, and no other. A known id keeps its progress or its outcome. Any other unfinished
  // refill from this hub is cancelled. Durable on success; writes nothing if nothing changes.
  virtual Result<void> follow(const std::optional<RefillOrder>& order) = 0;
};

}  // namespace holdfast
