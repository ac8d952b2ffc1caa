#include "appliance/gateway/relay/shared_records.h"

#include <algorithm>
#include <utility>

#include "appliance/gateway/relay/late_outcomes.h"

namespace holdfast {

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

}  // namespace holdfast
