#include "forwarder/retention.h"

#include <algorithm>
#include <tuple>

namespace holdfast {

const char* risk_text(Risk risk) {
  switch (risk) {
    case Risk::discards:
      return "discards";
    case Risk::weak:
      return "weak";
    case Risk::unverified:
      return "not_verified";
    case Risk::note:
      return "note";
  }
  return "unknown";
}

Result<std::optional<Outcome>> RetentionCheck::verify(std::string_view destination, const Clock& clock,
                                                      const Ask& ask) {
  const auto known = answers_.find(destination);
  if (known != answers_.end() && clock.monotonic() < known->second.valid_until) return known->second.hold;

  auto findings = ask();
  if (!findings.ok()) return findings.error();
  Answer answer;
  answer.findings = std::move(*findings);
  for (RetentionFinding& finding : answer.findings) {
    if (finding.risk != Risk::discards) continue;
    if (allow_discard_) {
      finding.risk = Risk::weak;
      finding.text += " (delivering because allow_discard is set)";
    } else if (!answer.hold) {
      answer.hold = with_detail(hold_lane(finding.code), finding.text);
    }
  }
  answer.valid_until = clock.monotonic() + (answer.hold ? std::min(kHeldInterval, interval_) : interval_);

  const std::lock_guard lock(mutex_);
  if (answers_.size() >= kMaxDestinations && !answers_.contains(destination))
    answers_.erase(std::ranges::min_element(answers_, {}, [](const auto& one) { return one.second.valid_until; }));
  return answers_.insert_or_assign(std::string(destination), std::move(answer)).first->second.hold;
}

void RetentionCheck::expire() {
  const std::lock_guard lock(mutex_);
  for (auto& [destination, answer] : answers_) answer.valid_until = Nanoseconds::min();
}

void RetentionCheck::forget(std::string_view destination) {
  const std::lock_guard lock(mutex_);
  if (const auto known = answers_.find(destination); known != answers_.end()) answers_.erase(known);
}

std::vector<RetentionFinding> RetentionCheck::findings() const {
  std::vector<RetentionFinding> all;
  {
    const std::lock_guard lock(mutex_);
    for (const auto& [destination, answer] : answers_)
      all.insert(all.end(), answer.findings.begin(), answer.findings.end());
  }
  const auto key = [](const RetentionFinding& one) { return std::tie(one.risk, one.text); };
  std::sort(all.begin(), all.end(), [&](const auto& a, const auto& b) { return key(a) < key(b); });
  all.erase(std::unique(all.begin(), all.end(), [&](const auto& a, const auto& b) { return key(a) == key(b); }),
            all.end());
  return all;
}

}  // namespace holdfast
