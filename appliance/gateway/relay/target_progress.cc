#include "appliance/gateway/relay/target_progress.h"

#include <algorithm>

namespace holdfast {
namespace {

constexpr Nanoseconds kSlowReceipt = std::chrono::seconds(2);
constexpr Nanoseconds kSlowReceiptCountsFor = std::chrono::minutes(1);  // unless a quick one follows
// A single failure, or a few bad records in a row, say little about the target until this time has passed.
constexpr Nanoseconds kRefusalGrace = std::chrono::seconds(10);
// A device without a budget tries again sooner, unless it has used another gateway.
constexpr Nanoseconds kFailureCountsFor = std::chrono::minutes(65);
constexpr Nanoseconds kLackingSweepEvery = std::chrono::minutes(1);
constexpr std::size_t kMostLackingRecords = 32768;  // 1.5 MiB; beyond it, each device still gets one

}  // namespace

void TargetProgress::begin_wait(Nanoseconds now) {
  if (waits_.empty() && now - slow_at_ >= kSlowReceiptCountsFor) slow_since_.reset();
  waits_.insert(now);
}

void TargetProgress::end_wait(Nanoseconds began, Nanoseconds now) {
  if (now - began >= kSlowReceipt) {
    slow_since_ = std::min(slow_since_.value_or(began), began);
    slow_at_ = now;
    delay_ = now - began;
  } else if (longest_wait(now) < kSlowReceipt) {
    slow_since_.reset();
  }
  waits_.extract(began);
}

void TargetProgress::note(const KeyId& device, std::uint64_t sequence, const Outcome& outcome, Nanoseconds now) {
  if (is_accepted(outcome)) {
    accepted_at_ = now;
    failing_since_.reset();
    refusals_ = 0;
  }
  if (is_accepted(outcome) || outcome.kind == OutcomeKind::rejected) return remove_lacking(device, sequence);
  add_lacking(device, sequence, now);
  if (!failing_since_) failing_since_ = std::max(now - longest_wait(now), accepted_at_.value_or(Nanoseconds(0)));
  if (outcome.kind == OutcomeKind::hold_target) {
    refusals_ = 0;  // the target's own failure is the newer cause, and a contact can end it
    return;
  }
  if (refusals_++ == 0) first_refusal_at_ = now;
  last_refusal_at_ = now;
  refusal_ = {outcome.state, outcome.detail, outcome.response};
}

void TargetProgress::add_lacking(const KeyId& device, std::uint64_t sequence, Nanoseconds now) {
  if (now >= sweep_at_) {
    sweep_at_ = now + kLackingSweepEvery;
    std::erase_if(lacking_, [now](const auto& entry) { return now - entry.second.failed_at >= kFailureCountsFor; });
    lacking_records_ = 0;
    for (const auto& entry : lacking_) lacking_records_ += entry.second.sequences.size();
  }
  Lacking& lacking = lacking_[device];
  lacking.failed_at = now;
  const bool fits = lacking_records_ < kMostLackingRecords || lacking.sequences.empty();
  if (fits && lacking.sequences.insert(sequence).second) ++lacking_records_;
}

void TargetProgress::remove_lacking(const KeyId& device, std::uint64_t sequence) {
  const auto found = lacking_.find(device);
  if (found == lacking_.end()) return;
  lacking_records_ -= found->second.sequences.erase(sequence);
  if (found->second.sequences.empty()) lacking_.erase(found);
}

ProgressReport TargetProgress::report(Nanoseconds now) const {
  ProgressReport report;
  if (accepted_at_) report.since_success = now - *accepted_at_;
  report.failing_for = now - failing_since_.value_or(now);
  const bool is_evident = (refusals_ > 1 && is_outage(refusal_.code)) || now - first_refusal_at_ >= kRefusalGrace;
  if (refusals_ > 0 && is_evident && now - last_refusal_at_ < kFailureCountsFor) report.refuses_all = refusal_;
  if (slow_since_ && now - slow_at_ < kSlowReceiptCountsFor) {
    report.delay = delay_;
    report.slow_for = slow_at_ - *slow_since_;
  }
  if (const Nanoseconds wait = longest_wait(now); wait >= kSlowReceipt) {
    report.delay = std::max(report.delay, wait);
    report.slow_for = std::max(wait, now - slow_since_.value_or(now));
  }
  for (const auto& [device, lacking] : lacking_) {
    if (now - lacking.failed_at < kFailureCountsFor) report.lacking.emplace(device, lacking.sequences.size());
  }
  return report;
}

}  // namespace holdfast
