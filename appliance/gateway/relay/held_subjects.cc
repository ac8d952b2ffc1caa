#include "appliance/gateway/relay/held_subjects.h"

#include <functional>
#include <iterator>

namespace holdfast {
namespace {

// The device may have gone offline, or its next attempt may have reached another gateway.
constexpr Nanoseconds kHoldForgottenAfter = std::chrono::minutes(10);
constexpr std::size_t kMostSubjectsPerCause = 4096;

}  // namespace

void HeldSubjects::note(const KeyId& device, std::string_view subject, const Outcome& outcome, Nanoseconds now) {
  if (outcome.kind == OutcomeKind::hold_target) return;
  const bool is_held = outcome.kind == OutcomeKind::hold_lane || outcome.kind == OutcomeKind::retry;
  if (!is_held && holds_.empty()) return;  // no lock, because only this thread writes
  const std::pair key{device, std::hash<std::string_view>()(subject)};
  const std::lock_guard lock(mutex_);
  if (is_accepted(outcome)) ++accepted_;
  for (auto entry = holds_.begin(); entry != holds_.end();) {
    Hold& hold = entry->second;
    if (entry->first != outcome.state) {
      hold.subjects.erase(key);
      hold.singled_out.erase(key);
    }
    entry = hold.subjects.empty() || now >= hold.ends ? holds_.erase(entry) : std::next(entry);
  }
  if (!is_held) return;
  Hold& hold = holds_[outcome.state];
  hold.cause = {outcome.state, outcome.detail, outcome.response};
  hold.ends = now + kHoldForgottenAfter;
  hold.accepted_before = accepted_;
  if (hold.subjects.size() >= kMostSubjectsPerCause && !hold.subjects.contains(key)) return;
  const bool has_recurred = hold.subjects.try_emplace(key, accepted_).first->second != accepted_;
  if (has_recurred || scope_of(outcome) == FailureScope::subject) hold.singled_out.insert(key);
}

std::vector<HoldCause> HeldSubjects::causes(Nanoseconds now) const {
  std::vector<HoldCause> active;
  const std::lock_guard lock(mutex_);
  for (const auto& [code, hold] : holds_) {
    if (now < hold.ends && (hold.accepted_before == accepted_ || !hold.singled_out.empty()))
      active.push_back(hold.cause);
  }
  return active;
}

}  // namespace holdfast
