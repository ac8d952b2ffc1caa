// The part of Scheduler that lets each subject end with its newest record (D14).
#include <algorithm>
#include <ranges>
#include <string_view>

#include "forwarder/delivery/scheduler.h"

namespace holdfast {
namespace {

// How long the newest record waits for the retry of an earlier one that must first pay for its failures (D4).
constexpr Nanoseconds kLongestWaitForRetry = std::chrono::seconds(10);
constexpr Nanoseconds kLongestUrgentWaitForRetry = std::chrono::seconds(1);
// A server that fails one request in six fails so many in a row about once in 8,000 records.
constexpr std::uint32_t kAttemptsBeforePassing = 5;

bool is_new_alarm(const TrackedRecord& pending) {
  return is_urgent(pending.record) && pending.is_untried();
}

bool has_hung(const TrackedRecord& pending) {
  return pending.failures.code == std::string_view("no_answer");
}

// An alarm does not wait for that many attempts (D2).
bool is_waited_for(const TrackedRecord& pending) {
  return !is_urgent(pending.record) && !has_hung(pending) &&
         (pending.failures.attempts < kAttemptsBeforePassing || pending.failures.may_be_chance);
}

bool seems_bad(const TrackedRecord& pending) {
  return pending.failures.rejections > 0 || (pending.failures.strikes > 0 && !is_waited_for(pending));
}

// The end of the wait that the newest record cannot shorten (D4).
Nanoseconds retry_paid_at(const Failures& failures, bool is_metered) {
  if (failures.kicked) return Nanoseconds(0);
  return std::max(failures.paid_at(is_metered), failures.strikes > 0 ? failures.backoff_until : Nanoseconds(0));
}

// The last of `records` that follows `earlier` in its subject. With `any`, the first that is found.
template <typename Records>
auto* later_in(Records& records, Backlog::Place place, const TrackedRecord& earlier, bool any) {
  decltype(&records.begin()->second) found = nullptr;
  for (auto at = records.upper_bound(place); at != records.end() && (found == nullptr || !any); ++at) {
    if (share_last_state(at->second, earlier)) found = &at->second;
  }
  return found;
}

}  // namespace

bool Scheduler::has_successor(const TrackedRecord& pending) const {
  const Backlog::Place place = backlog_.place_of(pending.mark());
  return pending.has_successor || later_in(backlog_.ready(), place, pending, true) != nullptr ||
         later_in(backlog_.parked(), place, pending, true) != nullptr ||
         later_in(backlog_.in_flight(), place, pending, true) != nullptr;
}

// Then either that record is bad or the target still fails, so a later one that goes at once passes nothing good. On a
// working target, a first failure may be chance, and so may the next few while their backoffs are short.
const TrackedRecord* Scheduler::just_failed() const {
  const TrackedRecord* failed = backlog_.find_parked(blame_.just_failed());
  if (failed == nullptr || failed->failures.others_accepted(blame_.accepted())) return nullptr;
  const Lane* lane = backlog_.lane_of(failed->record);
  const Nanoseconds retry_at = std::max(blame_.pause().end(Urgency::ordinary),
                                        lane != nullptr ? lane->pause().end(Urgency::ordinary) : Nanoseconds(0));
  const bool is_soon = retry_at <= failed->failures.last_at + kLongestWaitForRetry;
  if (is_waited_for(*failed) && (is_soon || failed->failures.may_be_chance)) return nullptr;
  const bool is_conclusive = failed->failures.attempts >= kQuickAttempts || has_hung(*failed);
  return is_conclusive || blame_.pause().is_active() ? failed : nullptr;
}

// The newest record that the last failure lets pass. It must not wait for a backoff, in which the target may recover.
const TrackedRecord* Scheduler::follower_of_failure() const {
  const TrackedRecord* failed = just_failed();
  if (failed == nullptr || seems_bad(*failed)) return nullptr;
  const Backlog::Place place = backlog_.place_of(failed->mark());
  const TrackedRecord* ready = later_in(backlog_.ready(), place, *failed, false);
  const TrackedRecord* parked = later_in(backlog_.parked(), place, *failed, false);
  const bool is_ready = parked == nullptr || (ready != nullptr && ready->record.sequence > parked->record.sequence);
  const TrackedRecord* newest = is_ready ? ready : parked;
  if (newest == nullptr || newest->has_successor || (link_.is_metered() && newest->is_large())) return nullptr;
  const Lane* lane = backlog_.lane_of(newest->record);
  if (lane != backlog_.lane_of(failed->record) || (lane != nullptr && (lane->oldest() || lane->partial())))
    return nullptr;
  const auto is_untried_before = [&](const auto& entry) {
    return entry.second.is_untried() && &entry.second != newest && share_last_state(entry.second, *newest);
  };
  const bool waits = std::ranges::any_of(backlog_.ready(), is_untried_before) ||
                     std::ranges::any_of(backlog_.parked(), is_untried_before);
  return waits ? nullptr : newest;
}

// Empty if nothing keeps it back.
std::optional<Scheduler::Choice> Scheduler::earlier_than(const TrackedRecord& newest, Nanoseconds now) {
  const Backlog::Place place = backlog_.place_of(newest.mark());
  const Lane* lane = backlog_.lane_of(newest.record);
  if (lane != nullptr && lane->oldest()) return std::nullopt;  // a held subject has its own order
  const auto precedes = [&](const TrackedRecord& other) {
    return !seems_bad(other) && share_last_state(other, newest) && backlog_.lane_of(other.record) == lane;
  };
  for (const Backlog::Place& retry : backlog_.retries_in_flight()) {
    if (retry < place && !is_new_alarm(newest) && precedes(backlog_.in_flight().at(retry))) return Choice();
  }
  const std::optional<RetryShare> share = link_.retry_share();
  TrackedRecord* failed = nullptr;
  Nanoseconds paid_at{0};
  bool may_pass = false;
  for (Backlog::Records* records : {&backlog_.ready(), &backlog_.parked()}) {
    // On a working target, the ready records take their turns in order.
    const bool go_in_turn = records == &backlog_.ready() && !blame_.holds_new_records();
    if (go_in_turn && !newest.parked) continue;
    for (TrackedRecord& other :
         std::ranges::subrange(records->begin(), records->lower_bound(place)) | std::views::values) {
      if (!precedes(other)) continue;
      if (go_in_turn) return Choice();
      if (other.is_untried()) {
        const Nanoseconds at = allowed_at(other, lane, share);
        if (at != kNever) return at <= now ? Choice{&other} : Choice{.until = at};
        continue;
      }
      const Nanoseconds paid = retry_paid_at(other.failures, link_.is_metered());
      const bool is_far = paid - now > (is_new_alarm(newest) ? kLongestUrgentWaitForRetry : kLongestWaitForRetry);
      const bool is_costly = (is_new_alarm(newest) && has_hung(other)) || (link_.is_metered() && other.is_large());
      may_pass = may_pass || &other == just_failed();
      if (failed != nullptr || is_far || is_costly || !is_free_to_go(other, lane, share)) continue;
      failed = &other;
      paid_at = paid;
    }
  }
  if (failed == nullptr || may_pass) return std::nullopt;
  return paid_at <= now ? Choice{failed, true} : Choice{.until = paid_at};
}

// For a record that is due: itself, an earlier one that goes in its place, or how long it must wait.
Scheduler::Choice Scheduler::in_place_of(TrackedRecord& pending, Nanoseconds now) {
  const bool is_in_order = backlog_.parked().empty() && backlog_.retries_in_flight().empty();
  if (!pending.is_state || (is_in_order && !blame_.holds_new_records())) return {&pending};
  const std::optional<Choice> earlier = earlier_than(pending, now);
  return earlier && !has_successor(pending) ? *earlier : Choice{&pending};
}

}  // namespace holdfast
