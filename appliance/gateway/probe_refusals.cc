#include "appliance/gateway/probe_refusals.h"

#include <algorithm>

namespace holdfast {
namespace {

// A smaller attempt costs about as much as a probe, and its receipt names the cause to devices of any version.
constexpr std::size_t kCostlyAttemptBytes = 1024;

}  // namespace

void ProbeRefusals::note(const AuthenticBundle& bundle, std::span<const Outcome> outcomes) {
  if (std::ranges::count(outcomes, OutcomeKind::hold_target, &Outcome::kind) == 0) return;
  std::size_t bytes = 0;
  for (const DueRecord& record : bundle.content.records) bytes += record.envelope.payload.size();
  const std::lock_guard lock(mutex_);
  if (bytes >= kCostlyAttemptBytes) held_[bundle.channel.device()] = {};
}

bool ProbeRefusals::refuses(const KeyId& device, const std::optional<Outcome>& outage) {
  const std::lock_guard lock(mutex_);
  const auto found = held_.find(device);
  if (found == held_.end()) return false;
  if (outage && found->second.empty()) found->second = outage->state;
  if (outage && found->second == outage->state) return true;
  held_.erase(found);
  return false;
}

}  // namespace holdfast
