#include "appliance/gateway/relay_job.h"

#include <utility>

namespace holdfast {
namespace {

// A rejection ends the record's delivery, so it must wait until no other target still needs the record. One target's
// duplicate may be a loss there, so another's success must not hide it.
int precedence_of(const Outcome& outcome) {
  switch (outcome.kind) {
    case OutcomeKind::duplicate:
      return outcome.harmless ? 0 : 2;
    case OutcomeKind::delivered:
      return 1;
    case OutcomeKind::rejected:
      return 3;
    case OutcomeKind::retry:
      return 4;
    case OutcomeKind::hold_lane:
      return 5;
    case OutcomeKind::hold_target:
      break;
  }
  return 6;
}

}  // namespace

RelayJob::RelayJob(std::vector<Outcome> outcomes, std::size_t reports, Relay::Done done)
    : outcomes_(std::move(outcomes)), awaited_(reports), done_(std::move(done)) {}

void RelayJob::report(std::size_t index, Outcome outcome) {
  {
    const std::lock_guard lock(mutex_);
    CHECK(awaited_ > 0);
    Outcome& combined = outcomes_.at(index);
    if (precedence_of(outcome) > precedence_of(combined)) combined = std::move(outcome);
    if (--awaited_ > 0) return;
  }
  done_(std::move(outcomes_));
}

}  // namespace holdfast
