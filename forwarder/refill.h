// What the core knows of refills, which send kept records again (appliance/service/refill/RULES.md): their states and
// progress, and the interfaces through which a forwarder and a gateway target reach the feature.
#pragma once

#include <array>
#include <cstdint>
#include <functional>
#include <limits>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "forwarder/outcome.h"
#include "forwarder/refill_link.h"
#include "spool/due.h"
#include "spool/record/copy_key.h"

namespace holdfast {

inline constexpr std::size_t kMostOpenRefills = 16;  // of one site
inline constexpr Nanoseconds kRefillsListedFor = std::chrono::days(30);

inline bool has_ended(RefillState state) {
  return state >= RefillState::done;
}

inline std::string_view refill_state_name(RefillState state) {
  constexpr std::array<std::string_view, 5> kNames{"waiting", "sending", "done", "incomplete", "cancelled"};
  return kNames.at(static_cast<std::size_t>(state));
}

// The id of a refill with --replace begins with these 24 bits, so the option reaches the target with each copy (K12).
inline constexpr RefillId kReplacingIdMask = 0xffffff0000000000, kReplacingIdPrefix = 0x5e91ac0000000000;

inline bool is_replacing(RefillId id) {
  return (id & kReplacingIdMask) == kReplacingIdPrefix;
}

// Times since 1970. Both ends belong to it.
struct RefillPeriod {
  Nanoseconds since{0}, until{0};
  bool by_delivery = false;  // when the target confirmed the records, instead of when they were accepted
  bool operator==(const RefillPeriod&) const = default;
};

// Why an open refill commits no copies, other than for its target.
enum class RefillWait : std::uint8_t { none, queue, budget, space };

// One site's refill.
struct RefillStatus {
  RefillId id = 0;
  std::string site{};
  std::vector<std::string> targets{};
  RefillPeriod period{};
  RefillState state = RefillState::waiting;
  std::uint64_t sent = 0;                        // copies that the target has confirmed
  std::optional<std::uint64_t> total{};          // empty until the records are counted
  std::optional<std::uint64_t> already_there{};  // of `sent`; empty unless the target has reported any
  bool is_from_hub = false;                      // on a device: its only target is the gateway that asked
  std::string detail{};                          // why it is incomplete, or what it waits for; a clause
  RefillWait wait = RefillWait::none;
  bool is_unchecked = false;       // the target has recognised some of `already_there` by their keys alone
  bool is_only_too_early = false;  // it is incomplete only because its period begins before the kept records
  bool operator==(const RefillStatus&) const = default;
};

// The bounds of the next window of copies. Without `records`, none may be committed.
struct CopyAllowance {
  static constexpr std::int64_t kUnlimited = std::numeric_limits<std::int64_t>::max();

  std::size_t records = 0, bytes = 0;
  // The rest is in bytes on the link.
  std::function<std::int64_t(std::size_t stored_bytes)> cost{};  // empty without uplinks
  std::int64_t window_cost = kUnlimited;                         // a single copy may exceed it
  std::int64_t share = kUnlimited, left = kUnlimited;            // of the budget, for copies
  bool has_only_refused = false;                                 // the target has refused each record that waits for it
};

enum class RefillStep : std::uint8_t {
  waits,      // for the target, the budget or space
  continues,  // another step should follow at once
  committed,  // likewise, and there are new copies
  ended,      // likewise, for the next refill
};

// The refills of one target, for its forwarder's thread.
class TargetRefills : public RefillLink {
 public:
  // Whether step() has anything to do. It is cheap.
  virtual bool has_work() const = 0;
  // One bounded round, between batches. Errors are the spool's.
  virtual Result<RefillStep> step(const CopyAllowance& allowance) = 0;
  // The target has confirmed a copy, or has finally rejected it.
  virtual void note_settled(RefillId id, const Outcome& outcome) = 0;
};

}  // namespace holdfast
