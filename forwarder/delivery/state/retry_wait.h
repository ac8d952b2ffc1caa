// How long a record, a lane or a target waits after failures (D2, D4). Pure; times are monotonic.
#pragma once

#include <algorithm>
#include <cstdint>
#include <memory>
#include <optional>

#include "forwarder/delivery/state/wait_cause.h"
#include "forwarder/net/backoff.h"

namespace holdfast {

inline constexpr std::uint32_t kQuickAttempts = 2;
inline constexpr Nanoseconds kNever = Nanoseconds::max();

enum class Urgency : std::uint8_t { ordinary, urgent, new_urgent };

// The wait that pays for so many wasted bytes.
Nanoseconds wait_for_waste(std::int64_t bytes, bool metered);

// The backoff of a free link after `failures` in a row. The code's own cap applies for about half an hour.
inline BackoffOptions backoff_for(std::string_view code, std::uint32_t failures, BackoffOptions usual) {
  constexpr std::uint32_t kQuickTests = 360;
  const Nanoseconds cap = code_named(code).backoff_cap;
  if (cap > Nanoseconds(0) && cap < usual.cap && failures < kQuickTests) usual.cap = cap;
  return usual;
}

// The backoff of a target or a lane.
class Pause {
 public:
  void extend(const BackoffOptions& options, std::uint64_t random, std::optional<Nanoseconds> asked, Nanoseconds now);
  // Replaces the wait that extend() has chosen. It follows any wait that the target has asked for.
  void set_wait(Nanoseconds wait) { until_ = asked_until_ + wait; }
  void end_by(Nanoseconds time) { until_ = std::min(until_, time); }
  std::uint32_t failures() const { return backoff_.failures(); }
  bool is_active() const { return failures() > 0; }
  // When a record of this urgency may be tried.
  Nanoseconds end(Urgency urgency) const;
  Nanoseconds asked_until() const { return asked_until_; }
  void note_new_urgent(Nanoseconds now) { hurried_at_ = now; }
  // Ends the current wait. One that the target has asked for ends only by the operator's command.
  void skip(bool by_operator);

 private:
  Backoff backoff_;
  Nanoseconds began_{0}, until_{0}, asked_until_{0};
  std::optional<Nanoseconds> hurried_at_;  // the last attempt for a new urgent record
};

// The failed attempts of one record. `accepted` is always the number of records that the target has accepted so far.
struct Failures {
  std::uint32_t attempts = 0;
  std::uint32_t strikes = 0;  // attempts that failed although other records were accepted since the one before
  std::uint32_t rejections = 0;
  std::int64_t wasted = 0;  // bytes on the link
  const char* code = "";
  SharedCauses causes{};  // of its last refusal; null if it has only failed with the whole target
  Nanoseconds first_at{0}, last_at{0}, backoff_until{0}, asked_until{0};
  std::uint64_t accepted_at_first = 0, accepted_at_last = 0, accepted_at_rejection = 0;
  std::optional<std::int64_t> retried_in{};  // the budget period of its last attempt outside the retry share
  bool awaits_cost = false;                  // on a budget: until its batch ends, `wasted` is an estimate
  bool kicked = false;                       // the next attempt needs no wait and no retry share
  bool of_one_route = false;                 // it last failed at a gateway's target that only some routes use
  bool may_be_chance = false;                // the target refuses requests at random, so it is not taken for bad (D14)

  // Only for the requests of an ordered relay (D12).
  std::optional<Nanoseconds> patience_ends{};  // while its answers may be final: from then on they are rejections
  std::shared_ptr<const Outcome> rejection{};  // of its last attempt
  bool needs_successor = false;                // only a later request of the relay is proof against it

  void skip_wait(bool by_operator) {
    if (strikes == 0) backoff_until = Nanoseconds(0);
    kicked = kicked || by_operator;
  }
  bool others_accepted(std::uint64_t accepted) const { return attempts > 0 && accepted > accepted_at_last; }
  // Whether another rejection would be final.
  bool has_proof(std::uint64_t accepted) const {
    return rejections > 0 && accepted > accepted_at_rejection && !needs_successor;
  }
  // Sets backoff_until, after the other fields have been updated.
  void back_off(const BackoffOptions& options, bool metered, std::uint64_t random);
  // The end of the wait that no news about the target shortens.
  Nanoseconds paid_at(bool metered) const;
  Nanoseconds next_attempt(std::uint64_t accepted, bool metered) const;
};

}  // namespace holdfast
