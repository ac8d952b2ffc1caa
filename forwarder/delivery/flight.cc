#include "forwarder/delivery/flight.h"

#include "forwarder/delivery/forwarder_status.h"

namespace holdfast {

const char* code_of(const Outcome& outcome) {
  if (outcome.kind == OutcomeKind::rejected) return kRejectedUnproven;
  return outcome.state != nullptr && *outcome.state != '\0' ? outcome.state : "refused";
}

Answers hear(const std::vector<Flown>& flight) {
  Answers answers;
  for (const Flown& flown : flight) {
    answers.scouted |= flown.entry->refused;
    answers.unreported |= !flown.outcome;
    if (!flown.outcome) continue;
    const OutcomeKind kind = flown.outcome->kind;
    answers.accepted |= is_accepted(flown.outcome);
    answers.answered |= kind != OutcomeKind::hold_target;
    answers.lane_refused |= kind == OutcomeKind::hold_lane;
    if (kind != OutcomeKind::hold_target) continue;
    if (answers.hold == nullptr || flown.outcome->retry_after > answers.hold->retry_after)
      answers.hold = &*flown.outcome;
  }
  return answers;
}

}  // namespace holdfast
