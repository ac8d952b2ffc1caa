#include "forwarder/delivery/search_delay.h"

#include <algorithm>
#include <string_view>

#include "forwarder/delivery/backlog/lane_key.h"
#include "forwarder/delivery/final_answers.h"

namespace holdfast {
namespace {

constexpr int kDelayInRoundTrips = 200;  // the order is at risk for 0.5% of the time
// The oldest record is retried at most once a second, so on a fast link several successors share one wait.
constexpr Nanoseconds kMostDelayCredit = std::chrono::seconds(2);
// How long bad records may block their subject: a single one, and several that have already waited in a backlog.
constexpr Nanoseconds kLongestFirstDelay = std::chrono::seconds(10), kLongestBacklogDelay = std::chrono::minutes(1);
// A producer that often sends bad records is delayed only so often.
constexpr Nanoseconds kBadRunMemory = std::chrono::hours(1);

// A short run, such as the changes to a missing order, is passed within two minutes on an ordinary link. The order is
// then at risk for at most 2% of the time, however slowly the server answers.
Nanoseconds longest_delay_in_outage(const RejectedRun& run, Nanoseconds round_trip) {
  constexpr std::uint32_t kShortRun = 12;
  if (run.unexplained > kShortRun) return kDelayInRoundTrips * round_trip;
  return std::max<Nanoseconds>(kDelayInRoundTrips / 4 * round_trip, std::chrono::seconds(4));
}

}  // namespace

void SearchDelay::note_failure(Sequence sequence, const Outcome& outcome) {
  if (outcome.not_stored || std::string_view(outcome.state) == "throttled") return;
  if (outcome.kind == OutcomeKind::retry || outcome.kind == OutcomeKind::hold_target) maybe_stored_.insert(sequence);
}

void SearchDelay::note_bad_records(RejectedRun& run) {
  run.delayed_until = Nanoseconds(0);
  if (run.unexplained < known_length(run.rejected_at)) return;
  known_length_ = run.unexplained;
  known_until_ = run.rejected_at + kBadRunMemory;
}

void SearchDelay::extend(RejectedRun& run, const TrackedRecord& rejected, Nanoseconds round_trip,
                         bool has_delivered) const {
  const Sequence sequence = rejected.record.sequence;
  const Nanoseconds now = run.rejected_at;
  const bool is_first = run.oldest == rejected.mark();
  // Such an answer is usual in an outage too, so the delays never end (D12).
  const bool may_be_outage = rejected.failures.needs_successor;
  if (is_urgent(rejected.record) || (!may_be_outage && !has_delivered && sequence < first_new_.value_or(0))) return;
  // A receiver that restarts also fails first and rejects later, so the first delay applies to such a record too.
  if (!is_first && !may_be_outage && maybe_stored_.contains(sequence)) return;
  if (is_first || may_be_outage || rejected.failures.rejections == 1) ++run.unexplained;
  // A delay costs another attempt of the oldest record.
  if (run.unexplained < 2 * known_length(now) || (is_first && rejected.is_large() && !may_be_outage)) return;
  const Nanoseconds lag = is_relayed_request(rejected.record) ? kLongestRelayLag : RejectedRun::kBacklogAge;
  Nanoseconds latest = std::max(run.began + kLongestBacklogDelay, rejected.accepted_at + lag);
  if (is_first) latest = now + kLongestFirstDelay;
  if (may_be_outage) latest = now + longest_delay_in_outage(run, round_trip);
  const Nanoseconds from = std::max({run.delayed_until, run.began, now - kMostDelayCredit});
  run.delayed_until = std::min({from + kDelayInRoundTrips * round_trip, latest, rejected.send_by});
}

}  // namespace holdfast
