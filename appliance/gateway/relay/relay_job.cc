#include "appliance/gateway/relay/relay_job.h"

#include <algorithm>
#include <numeric>
#include <tuple>

#include "appliance/gateway/relay/late_outcomes.h"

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

SharedRecords::SharedRecords(std::shared_ptr<const AuthenticBundle> bundle, std::span<const std::size_t> places,
                             Targets targets)
    : bundle_(std::move(bundle)),
      places_(places.begin(), places.end()),
      targets_(std::move(targets)),
      serves_some_routes_(targets_.size()),
      states_(places_.size() * targets_.size(), State::unrouted),
      digests_(places_.size()) {}

const ShortDigest& SharedRecords::digest_of(std::size_t index) {
  std::optional<ShortDigest>& digest = digests_[index];
  return digest ? *digest : digest.emplace(identity_of(*bundle_, bundle_->content.records[places_[index]]));
}

bool SharedRecords::is_unfinished(std::size_t index, std::size_t target) {
  const TargetMemory& memory = *targets_[target];
  return memory.has_unfinished() && memory.is_unfinished(digest_of(index));
}

bool SharedRecords::await(std::size_t index, std::size_t target, bool serves_some_routes) {
  serves_some_routes_[target] = serves_some_routes;
  const TargetMemory& memory = *targets_[target];
  const bool is_known = !memory.is_empty() && memory.has(digest_of(index));
  states_of(index)[target] = is_known ? State::remembered : State::awaited;
  return !is_known;
}

void SharedRecords::note(std::size_t index, std::size_t target, const Outcome& outcome) {
  states_of(index)[target] = is_accepted(outcome) ? State::accepted : State::failed;
  if (!is_concluded_) return;
  // The device was told to retry, and its next attempt need not wait for this target again.
  if (is_accepted(outcome)) targets_[target]->remember(digest_of(index));
  targets_[target]->set_unfinished(digest_of(index), false);
}

bool SharedRecords::awaits_only_silent(Nanoseconds now) const {
  for (std::size_t first = 0; first < states_.size(); first += targets_.size()) {
    const auto states = std::span(states_).subspan(first, targets_.size());
    for (std::size_t target = 0; target < states.size(); ++target) {
      if (states[target] != State::awaited) continue;
      const TargetMemory& memory = *targets_[target];
      if (serves_some_routes_[target] && memory.is_unresponsive(bundle_->is_joined, now)) continue;
      const bool is_silent = bundle_->is_joined ? memory.is_overdue(now) : memory.is_silent(now);
      if (!is_silent || std::ranges::none_of(states, has_record)) return false;
    }
  }
  return true;
}

void SharedRecords::conclude(std::vector<Outcome>& outcomes) {
  is_concluded_ = true;
  for (std::size_t index = 0; index < outcomes.size(); ++index) conclude(index, outcomes[index]);
}

void SharedRecords::conclude(std::size_t index, Outcome& outcome) {
  const std::span<const State> states = states_of(index);
  const bool any_has_it = std::ranges::any_of(states, has_record);
  if (*outcome.state == '\0' && std::ranges::count(states, State::awaited) > 0) {
    outcome = any_has_it ? retry("no_answer") : hold_lane("no_answer");
    outcome.scope = FailureScope::hub_target;
  }
  for (std::size_t target = 0; target < states.size(); ++target) {
    TargetMemory& memory = *targets_[target];
    if (states[target] == State::awaited) memory.set_unfinished(digest_of(index), true);
    if (is_accepted(outcome)) {
      if (states[target] == State::remembered) memory.forget(digest_of(index));
    } else if (has_record(states[target])) {
      memory.remember(digest_of(index));
    } else if (states[target] == State::awaited) {
      add_hub_faults(outcome, at_hub_target(retry("no_answer"), memory.name()));
    }
  }
  if (*outcome.state != '\0' && any_has_it) outcome.partly_delivered = true;
}

// Among equals a fault beats an outage, so that the result does not depend on which target responds first.
// A refusal of every item beats a partial one, whose record the device may drop for space.
void combine_outcomes(Outcome& combined, Outcome outcome) {
  const auto rank = [](const Outcome& one) {
    return std::tuple(precedence_of(one), is_final_at_once(one) || (*one.state != '\0' && !is_outage(one.state)),
                      one.forbids_repeat);
  };
  if (rank(outcome) > rank(combined)) std::swap(combined, outcome);
  add_hub_faults(combined, outcome);
  combined.is_unchecked = combined.is_unchecked || outcome.is_unchecked;
}

RelayJob::RelayJob(std::vector<Outcome> outcomes, std::vector<std::size_t> reports, Relay::Done done,
                   std::unique_ptr<SharedRecords> shared)
    : outcomes_(std::move(outcomes)),
      awaited_by_record_(std::move(reports)),
      awaited_(std::accumulate(awaited_by_record_.begin(), awaited_by_record_.end(), std::size_t{0})),
      done_(std::move(done)),
      shared_(std::move(shared)) {}

void RelayJob::report(std::size_t index, Outcome outcome, std::size_t target) {
  std::unique_lock lock(mutex_);
  if (shared_) shared_->note(index, target, outcome);
  combine(std::move(lock), index, std::move(outcome));
}

void RelayJob::follow(std::size_t index, LateOutcome& late) {
  {
    const std::lock_guard lock(mutex_);
    following_.insert(index);
  }
  late.listen([job = shared_from_this(), index](const Outcome& outcome) {
    std::unique_lock lock(job->mutex_);
    job->following_.erase(index);
    job->combine(std::move(lock), index, outcome);
  });
}

void RelayJob::combine(std::unique_lock<std::mutex> lock, std::size_t index, Outcome outcome) {
  CHECK(awaited_by_record_.at(index) > 0);
  --awaited_by_record_[index];
  --awaited_;
  if (is_answered_) return;
  combine_outcomes(outcomes_.at(index), std::move(outcome));
  if (awaited_ == 0) answer(std::move(lock));
}

bool RelayJob::answer_if_only_silent_remain(Nanoseconds now) {
  std::unique_lock lock(mutex_);
  if (is_answered_) return true;
  if (!shared_ || !following_.empty() || !shared_->awaits_only_silent(now)) return false;
  answer(std::move(lock));
  return true;
}

void RelayJob::answer(std::unique_lock<std::mutex> lock) {
  is_answered_ = true;
  if (shared_) shared_->conclude(outcomes_);
  std::vector<Outcome> outcomes = std::move(outcomes_);
  const MakeLate released = std::exchange(make_late_, {});  // it holds the bundle
  const auto late = std::exchange(late_, {});
  lock.unlock();
  for (const auto& [index, outcome] : late) outcome->set(outcomes[index]);
  done_(std::move(outcomes));
}

void RelayJob::keep_unfinished() {
  for (std::size_t index = 0; index < outcomes_.size(); ++index) {
    if (awaited_by_record_[index] > 0 && !following_.contains(index) && !late_.contains(index))
      late_.emplace(index, make_late_(index));
  }
}

void RelayJob::expect_repeat() {
  std::vector<std::pair<std::shared_ptr<LateOutcome>, Outcome>> finished;
  {
    const std::lock_guard lock(mutex_);
    if (is_answered_ || std::exchange(expects_repeat_, true)) return;
    keep_unfinished();
    for (std::size_t index = 0; index < outcomes_.size(); ++index) {
      if (awaited_by_record_[index] == 0 && is_accepted(outcomes_[index]) && !late_.contains(index))
        finished.emplace_back(make_late_(index), outcomes_[index]);
    }
  }
  for (const auto& [late, outcome] : finished) late->set(outcome);  // a listener locks its own job
}

std::optional<std::vector<Outcome>> RelayJob::interim() {
  const std::lock_guard lock(mutex_);
  if (is_answered_) return std::nullopt;
  keep_unfinished();
  std::vector<Outcome> outcomes = outcomes_;
  const Outcome unfinished = retry("in_progress");
  for (std::size_t index = 0; index < outcomes.size(); ++index) {
    if (awaited_by_record_[index] == 0) continue;
    if (precedence_of(outcomes[index]) < precedence_of(unfinished)) outcomes[index] = unfinished;
    if (const auto late = late_.find(index); late != late_.end()) late->second->note_retry();
  }
  return outcomes;
}

}  // namespace holdfast
