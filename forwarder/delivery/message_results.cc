#include "forwarder/delivery/message_results.h"

#include <utility>

namespace holdfast {

bool MessageResults::note_outcome(const DueRecord& record, const Outcome& outcome, Nanoseconds now) {
  if (!record.key.starts_with(kHubKeyPrefix) || record.from_other_device()) return false;
  const bool is_rejected = outcome.kind == OutcomeKind::rejected;
  if (observer_ != nullptr && !is_accepted(outcome)) {
    const Reason reason = outcome.reason == Reason::none ? Reason::rejected : outcome.reason;
    observer_->note_failure({record.key, record.id(), record.sequence, target_,
                             is_rejected ? reason_text(reason) : outcome.state, outcome.response.http_status,
                             is_rejected});
  }
  if (is_accepted(outcome) || is_rejected) {
    unsynced_.push_back(record.id());
    backlog_.messages().remove(record.sequence);
    return true;
  }
  // A device that runs for only seconds at a time would never reach a time limit.
  const bool is_old = observer_ != nullptr && observer_->failed_in_earlier_run(record.id(), outcome.state);
  const Nanoseconds age = is_old ? backlog_.times().age_of(record).value_or(std::chrono::days(1)) : Nanoseconds(0);
  backlog_.messages().note_failure(outcome, now - age);
  return false;
}

void MessageResults::note_outage(const char* code) {
  const auto& current = backlog_.messages().current();
  if (current && observer_ != nullptr)
    observer_->note_failure({current->key, current->id, current->mark.sequence, target_, code});
}

// A full disk must not keep the next command back.
Result<void> MessageResults::sync() {
  if (unsynced_.empty()) return {};
  HOLDFAST_TRY(unless_full(spool_.sync_settlements()));
  for (const RecordId& id : std::exchange(unsynced_, {})) {
    if (observer_ != nullptr) observer_->note_settled(id);
  }
  return {};
}

Result<bool> MessageResults::give_up_if_due(Nanoseconds now) {
  const auto current = backlog_.messages().current();
  if (!current || backlog_.in_flight().contains(backlog_.place_of(current->mark))) return false;
  Settlement settlement{current->mark.sequence, Fate::rejected, Reason::rejected, ""};
  if (const Outcome* failure = backlog_.messages().final_failure(now)) {
    settlement.words = failure->words.empty() ? explanation(*failure) : failure->words;
    if (observer_ != nullptr)
      observer_->note_failure({current->key, current->id, settlement.sequence, target_, failure->state,
                               failure->response.http_status, true});
  } else if (observer_ == nullptr || !observer_->has_failed(current->id, settlement.sequence, target_)) {
    return false;
  }
  HOLDFAST_TRY(spool_.settle(target_, {&settlement, 1}));
  ++given_up_;
  unsynced_.push_back(current->id);
  backlog_.messages().remove(settlement.sequence);
  // The next message does not inherit this one's backoff.
  if (blame_.pause().asked_until() <= now) blame_.forget_failures();
  HOLDFAST_TRY(backlog_.forget_removed());
  HOLDFAST_TRY(sync());
  return true;
}

}  // namespace holdfast
