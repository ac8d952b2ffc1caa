#include "appliance/gateway/status/target_waits.h"

#include <algorithm>

#include "appliance/gateway/fleet/alert_phrases.h"
#include "appliance/gateway/relay/target_memory.h"
#include "crypto/text.h"

namespace holdfast {
namespace {

constexpr Nanoseconds kLastingTrouble = std::chrono::minutes(1);

bool fails_now(const RelayTargetStatus& target) {
  return *target.code != '\0' || !target.holds.empty();
}

bool is_held_on_link(const FleetRow& row) {
  return std::ranges::any_of(row.refused, [&](const std::string& code) {
    return !is_gateway_code(code) && std::ranges::count(row.on_stick, code) == 0;
  });
}

// The fleet view knows of no hold after a rejection. Otherwise a device without one has delivered elsewhere.
std::map<const FleetRow*, std::uint64_t> lacking_by_row(const RelayTargetStatus& target, const FleetView& fleet) {
  if (!target.required || target.progress.lacking.empty()) return {};
  std::map<std::string, std::uint64_t> by_key;
  for (const auto& [device, records] : target.progress.lacking) by_key.emplace(to_hex(device), records);
  std::map<const FleetRow*, std::uint64_t> by_row;
  for (const FleetRow& row : fleet.rows) {
    if (!row.last_contact || !(target.accepts_nothing || is_held_on_link(row))) continue;
    const auto found = by_key.find(row.fingerprint.substr(0, 2 * sizeof(KeyId)));
    if (found != by_key.end()) by_row.emplace(&row, found->second);
  }
  return by_row;
}

}  // namespace

bool delays_receipts(const RelayTargetStatus& target) {
  return target.progress.slow_for >= kLastingTrouble || target.progress.delay >= TargetMemory::kSilentAfter;
}

bool keeps_failing(const RelayTargetStatus& target) {
  return fails_now(target) && std::max(target.progress.failing_for, target.progress.slow_for) >= kLastingTrouble;
}

AwaitedTargets awaited_targets(std::span<const RelayTargetStatus> targets, const FleetView& fleet) {
  AwaitedTargets awaited;
  std::vector<std::string> troubled;
  for (const RelayTargetStatus& target : targets) {
    if (!target.required || !(fails_now(target) || delays_receipts(target))) continue;
    troubled.push_back(target.name);
    for (const auto& entry : lacking_by_row(target, fleet)) awaited[entry.first].push_back(target.name);
  }
  // A silent target has reported no failure yet, and a restarted gateway has forgotten them.
  for (const FleetRow& row : fleet.rows) {
    if (!troubled.empty() && is_held_on_link(row)) awaited.try_emplace(&row, troubled);
  }
  return awaited;
}

std::uint64_t lacking_records(const RelayTargetStatus& target, const FleetView& fleet) {
  std::uint64_t failed = 0;
  for (const auto& entry : lacking_by_row(target, fleet)) failed += entry.second;
  return std::max(failed, target.queued);  // a queued record may have failed before
}

}  // namespace holdfast
