// How well one of a gateway's targets keeps up, for the gateway's views. Nothing here influences delivery.
//
// Times are monotonic.
#pragma once

#include <cstdint>
#include <map>
#include <optional>
#include <set>

#include "appliance/gateway/transport/sink_status.h"
#include "forwarder/outcome.h"

namespace holdfast {

// Threads: one at a time.
class TargetProgress {
 public:
  // A bundle's receipt begins and ceases to wait for the target.
  void begin_wait(Nanoseconds now);
  void end_wait(Nanoseconds began, Nanoseconds now);
  // A rejection must be proven; pass any other as a retry.
  void note(const KeyId& device, std::uint64_t sequence, const Outcome& outcome, Nanoseconds now);

  ProgressReport report(Nanoseconds now) const;

 private:
  struct Lacking {
    std::set<std::uint64_t> sequences;
    Nanoseconds failed_at{0};
  };

  Nanoseconds longest_wait(Nanoseconds now) const { return waits_.empty() ? Nanoseconds(0) : now - *waits_.begin(); }
  void add_lacking(const KeyId& device, std::uint64_t sequence, Nanoseconds now);
  void remove_lacking(const KeyId& device, std::uint64_t sequence);

  std::multiset<Nanoseconds> waits_;
  std::optional<Nanoseconds> accepted_at_, failing_since_, slow_since_;
  Nanoseconds slow_at_{0}, delay_{0};  // of the last slow receipt
  // Failures of single records since the last acceptance.
  std::uint64_t refusals_ = 0;
  Nanoseconds first_refusal_at_{0}, last_refusal_at_{0};
  HoldCause refusal_;
  std::map<KeyId, Lacking> lacking_;
  std::size_t lacking_records_ = 0;
  Nanoseconds sweep_at_{0};
};

}  // namespace holdfast
