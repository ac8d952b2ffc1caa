#include "forwarder/delivery/fault_report.h"

#include <algorithm>
#include <limits>

#include "forwarder/code.h"
#include "forwarder/delivery/final_answers.h"

namespace holdfast {
namespace {

// On a budget, a small record can follow a large failure within this time. A large one may wait for minutes (D4).
constexpr Nanoseconds kTestedSoon = std::chrono::seconds(15);
// A rejection that is confirmed so soon ends in the quarantine, without an operator.
constexpr Nanoseconds kConfirmedSoon = std::chrono::seconds(10);
// A record that fails among accepted ones is at fault, whatever its code, once it must wait so long.
constexpr Nanoseconds kWaitOfAFault = std::chrono::minutes(1);

// A device that only runs `sync` must get past such a request too (D12). A new one shows its fault at once.
bool will_be_passed(const TrackedRecord& pending, const Lane* lane, Nanoseconds now) {
  const std::optional<Nanoseconds>& ends = pending.failures.patience_ends;
  return ends && now < *ends + kTestedSoon && now - pending.accepted_at >= kLongestRelayLag && lane != nullptr &&
         lane->last() > pending.record.sequence && (!lane->run() || lane->run()->oldest == pending.mark());
}

bool can_test_untried(Backlog& backlog, const Blame& blame, const LinkGate& link, Nanoseconds now) {
  const auto can_go_soon = [&](const auto& entry) {
    const DueRecord& record = entry.second.record;
    return link.fit(record.bytes, is_urgent(record)) == BudgetFit::fits && !backlog.waits_for_pieces(record) &&
           (is_urgent(record) || blame.paid_at(record.bytes) - now <= kTestedSoon);
  };
  const auto is_or_hides_untried = [&](const auto& entry) {
    const TrackedRecord& pending = entry.second;
    if (pending.is_untried()) return can_go_soon(entry);
    const Lane* lane = backlog.lane_of(pending.record);
    return lane != nullptr && (lane->can_supply_next() ||
                               (pending.blocks && lane->last() > pending.record.sequence && can_go_soon(entry)));
  };
  return (blame.holds_new_records() && std::ranges::any_of(backlog.ready(), can_go_soon)) ||
         std::ranges::any_of(backlog.parked(), is_or_hides_untried);
}

}  // namespace

FaultStatus describe_fault(Backlog& backlog, const Blame& blame, const Scheduler& scheduler, const LinkGate& link,
                           const Plan& plan, Nanoseconds now) {
  const bool holds_all = blame.holds_new_records();
  if (!link.is_open() || (!holds_all && backlog.parked().empty())) return {};
  FaultStatus fault{.before_sequence = std::numeric_limits<Sequence>::max(), .failed_tests = blame.failed_tests()};
  if (holds_all) {
    if (plan.first != nullptr || is_outage(blame.code())) return {};
    fault.code = blame.code();
    if (blame.is_down()) return fault;
  }
  const auto can_move = [&](Sequence sequence) { fault.before_sequence = std::min(fault.before_sequence, sequence); };
  if (!holds_all) {
    if (backlog.has_unread() || backlog.is_full() || (plan.first != nullptr && plan.first->parked)) return {};
    for (const auto& [place, pending] : backlog.ready()) {
      if (!backlog.waits_for_pieces(pending.record)) can_move(pending.record.sequence);
    }
  }
  const std::optional<RetryShare> share = link.retry_share();
  // Most records share a code, and looking one up is slow.
  std::pair<const char*, bool> outage(fault.code, is_outage(fault.code));
  bool has_rejection = false;
  for (const auto& [place, pending] : backlog.parked()) {
    if (pending.is_untried() || pending.is_returning) continue;
    const RejectedRun* run = backlog.run_of(pending.record);
    if (run != nullptr && run->waits_for_oldest(pending)) continue;
    const Failures& failures = pending.failures;
    if (outage.first != failures.code) outage = {failures.code, is_outage(failures.code)};
    const Nanoseconds next = scheduler.own_wait(pending);
    const bool ends_by_itself = outage.second ? failures.strikes == 0 || next - failures.last_at <= kWaitOfAFault
                                              : failures.has_proof(blame.accepted()) && next - now <= kConfirmedSoon;
    if ((ends_by_itself || will_be_passed(pending, backlog.lane_of(pending.record), now)) &&
        scheduler.fits_retry_share(pending, share)) {
      can_move(pending.record.sequence);
    } else if (*fault.code == '\0') {
      fault.code = failures.code;
    }
    has_rejection = has_rejection || (failures.rejections > 0 && !failures.needs_successor);
  }
  // Unlike a held lane, a rejection says nothing about other records.
  fault.needs_tests =
      (has_rejection || is_outage(fault.code)) && plan.until != kNever && can_test_untried(backlog, blame, link, now);
  return fault;
}

std::string rejection_error(const Outcome& outcome) {
  if (!outcome.detail.empty()) return outcome.detail;
  return "reason " + std::string(reason_text(outcome.reason == Reason::none ? Reason::rejected : outcome.reason));
}

std::string rejection_text(const std::string& record_id, const std::string& error) {
  const std::string cause = error == rejection_error(Outcome{}) ? "" : " with " + error;  // the default says nothing
  return "record " + record_id + " was rejected" + cause + "; see `holdfast spool show " + record_id + '`';
}

}  // namespace holdfast
