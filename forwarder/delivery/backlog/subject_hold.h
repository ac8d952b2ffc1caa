// The rules for a subject that the target refuses as a whole (D3), apart from where its records are kept. Pure; times
// are monotonic.
#pragma once

#include <algorithm>
#include <array>
#include <bitset>
#include <string_view>

#include "forwarder/delivery/backlog/lane.h"
#include "forwarder/outcome.h"

namespace holdfast {

// Whether every record of the subject would get this outcome. Some faults of a table, such as a missing privilege, can
// also be those of one row. They count only if the target found them without sending the record.
inline bool refuses_subject(const Outcome& outcome, bool is_unsent) {
  constexpr auto kCodes = std::to_array<std::string_view>({"no_subscriber", "no_stream", "no_interest", "wrong_stream",
                                                           "not_a_stream", "not_permitted", "stream_sealed", "no_table",
                                                           "no_column", "subject_forbidden", "gateway_no_route"});
  if (outcome.kind != OutcomeKind::hold_lane) return false;
  return outcome.scope == FailureScope::subject || std::ranges::count(kCodes, outcome.state) > 0 ||
         (is_unsent && scope_of(outcome) == FailureScope::subject);
}

// The time until a held subject's next test. All subjects share the same moments, so that their tests need one wakeup
// and one connection. A sixth of the longest wait is left for those tests. `phase` differs between devices.
inline Nanoseconds until_subject_test(const BackoffOptions& options, std::uint32_t failures, Nanoseconds phase) {
  Nanoseconds period = options.cap / 6 * 5;
  while (period > Backoff::ceiling(options, failures)) period /= 2;
  return period <= Nanoseconds(0) ? period : period - phase % period;
}

// The subjects of which the target has accepted a record. It may name others too, which only changes the order of
// tests.
class DeliveredSubjects {
 public:
  void insert(const DueRecord& record) { bits_.set(bit_for(record)); }
  bool contains(const DueRecord& record) const { return bits_.test(bit_for(record)); }

 private:
  static constexpr std::size_t kBits = 1U << 16;

  static std::size_t bit_for(const DueRecord& record) {
    const std::hash<std::string_view> hash;
    return (hash(record.order_subject()) + 3 * hash(relayed_site(record))) % kBits;
  }

  std::bitset<kBits> bits_;
};

}  // namespace holdfast
