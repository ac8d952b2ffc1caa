// One reason why records of a target wait (D7). A target can have several at once. Values; times are monotonic.
#pragma once

#include <cstdint>
#include <limits>
#include <memory>
#include <string>
#include <vector>

#include "forwarder/outcome.h"

namespace holdfast {

struct WaitCause {
  const char* code = "";
  std::string detail{};  // as in Outcome, like the next
  TargetResponse response{};
  bool relayed = false, partly_delivered = false;
  std::string hub_target{};  // empty if the gateway names none
  Nanoseconds seen_at{0}, since{0};
  bool is_last_known = false;  // of a gateway that is now out of reach

  // What waits for it. A record can wait for several targets of a gateway.
  bool holds_all = false;
  std::uint64_t records = 0;
  std::size_t lanes = 0, subjects_blocked = 0, stuck = 0;
  std::uint64_t first_failed = std::numeric_limits<std::uint64_t>::max();  // the lowest sequence

  bool is_same(const WaitCause& other) const {
    return std::string_view(code) == other.code && relayed == other.relayed && hub_target == other.hub_target;
  }
  // The detail, after the place of a failure behind a gateway.
  std::string located_detail() const;
};

using WaitCauses = std::vector<WaitCause>;
using SharedCauses = std::shared_ptr<const WaitCauses>;

// Of a retry or a hold: one for each of a gateway's targets that it names, and at least one.
WaitCauses causes_of(const Outcome& outcome, Nanoseconds now);

}  // namespace holdfast
