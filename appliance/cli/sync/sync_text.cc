#include "appliance/cli/sync/sync_text.h"

#include <fmt/format.h>

#include <algorithm>
#include <array>
#include <cmath>
#include <utility>

#include "appliance/cli/client/report.h"
#include "appliance/service/status/uplink_text.h"
#include "forwarder/code.h"
#include "forwarder/settings/login_files.h"
#include "forwarder/settings/quantity.h"

namespace holdfast {
namespace {

// Each of a gateway's targets has its own cause and its own records.
std::string hub_failures_text(const Json& causes) {
  std::string text = "delivery is failing";
  for (const Json& cause : causes.list()) {
    const std::string &code = cause["code"].text(), &hub_target = cause["hub_target"].text();
    const std::string_view detail = cause["detail"].text();
    const std::uint64_t records = cause["records"].count();
    const char* itself = &cause == &causes.list().front() ? "The gateway" : "It also";
    text += fmt::format(". {} fails{} ({}): {}", hub_target.empty() ? itself : "The gateway's target " + hub_target,
                        records == 0 ? "" : " for " + records_text(records), code,
                        detail.empty() ? code_text(code) : detail);
  }
  return text;
}

std::string target_failure_text(const Json& target, const std::string& code) {
  const auto names_hub_target = [](const Json& one) { return !one["hub_target"].text().empty(); };
  if (std::ranges::any_of(target["causes"].list(), names_hub_target)) return hub_failures_text(target["causes"]);
  std::string_view cause = code_text(code);
  if (code == target["code"].text() && !target["detail"].text().empty()) cause = target["detail"].text();
  if (code == kRejectedUnproven && !target["rejected_record"].is_null())
    cause = target["rejected_record"]["text"].text();
  if (code.empty() || cause.empty()) return "delivery is failing; see `holdfast status`";
  std::vector<std::string> files;
  for (const Json& file : target["login_files"].list()) files.push_back(file.text());
  return fmt::format("delivery is failing ({}): {}{}", code, cause, login_files_note(code, files));
}

std::string target_wait_text(const SyncTarget& target) {
  return "it " + link_wait_text(target.fields["link"]);
}

std::string sync_sources_text(const Json& sources) {
  std::string text;
  for (const Json& source : sources.list()) {
    if (source["text"].text().empty()) continue;
    const char* state = source["reason"].text() == "unreachable" ? " cannot be reached" : " has data left";
    text += fmt::format("  source {}{}: {}\n", source["name"].text(), source["complete"].flag() ? "" : state,
                        source["text"].text());
  }
  return text;
}

}  // namespace

const char* sync_obstacle_name(SyncObstacle obstacle) {
  constexpr std::array kNames{"in_progress",   "not_configured", "unreadable", "paused", "stick",   "uplink_budget",
                              "uplink_closed", "clock",          "no_route",   "hung",   "failing", "refill"};
  return kNames.at(static_cast<std::size_t>(obstacle));
}

std::string sync_obstacle_text(SyncObstacle obstacle, const SyncTarget& target) {
  switch (obstacle) {
    case SyncObstacle::not_configured:
      return fmt::format("it is no longer configured; restore it, or run `holdfast spool retarget {} NEW`",
                         target.name);
    case SyncObstacle::unreadable:
      return "the spool cannot read them; check the disk, and see the notices of `holdfast status`";
    case SyncObstacle::paused:
      return fmt::format("it is paused; run `holdfast target resume {}`", target.name);
    case SyncObstacle::stick:
      return (target.wait == LinkWait::stick ? target_wait_text(target) : "it waits for the receipts from a stick") +
             "; see `holdfast carry list`";
    case SyncObstacle::clock:
      return target_wait_text(target) + "; raise --timeout, or lower clock_wait";
    case SyncObstacle::no_route:
      return target_wait_text(target) + "; check the modem or the network";
    case SyncObstacle::hung:
      return "it hangs in its client library; restart holdfast if this persists";
    case SyncObstacle::failing:
      return target_failure_text(target.fields, target.fields["code"].text());
    default:
      return "delivery had not finished; run `holdfast sync` again";
  }
}

std::string shut_uplinks_text(const SyncTarget& target) {
  std::string text;
  for (const SyncUplink& uplink : target.uplinks) {
    const bool open = uplink.state == UplinkState::open;
    if (open && target.wait != LinkWait::budget) continue;
    text += fmt::format(
        "{}uplink {} {}; {}", text.empty() ? "" : ". Also, ", uplink.fields["name"].text(),
        open ? "has too little budget left for the next record" : "is " + uplink_condition_text(uplink.fields),
        uplink_remedy_text(uplink.fields));
  }
  return text.empty() ? target_wait_text(target) : text;
}

std::string hub_clock_wait_text(const SyncTarget& target, bool has_gateway_source) {
  return target_wait_text(target) + (has_gateway_source
                                         ? "; check the link to the gateway"
                                         : "; add the gateway source again, or run `holdfast spool discard`");
}

std::string refill_wait_text(const SyncRefill& refill) {
  return fmt::format("refill {} {}", refill.id, refill.detail);
}

std::string sync_fault_text(const SyncTarget& target, const SyncFault& fault) {
  std::string text = target_failure_text(target.fields, fault.code);
  if (target.wait == LinkWait::budget && target.needed_bytes == 0)
    text += ". Retries have used their share of the budget; after a repair, add --retry-rejected";
  return text;
}

const char* usual_source_text(SyncSourceState state) {
  if (state == SyncSourceState::done) return "";
  if (state == SyncSourceState::unreachable) return "it does not respond";
  if (state == SyncSourceState::spool_full)
    return "the spool is full; restore delivery, free disk space or raise the spool's limits";
  return "reading had not finished; run `holdfast sync` again";
}

std::string sync_report_text(const Json& result) {
  const std::string& outcome = result["outcome"].text();
  const std::string elapsed = duration_text(std::chrono::seconds(std::llround(result["elapsed_s"].number())));
  std::string text = outcome == "delivered"     ? "backlog delivered in " + elapsed
                     : outcome == "limit"       ? "record limit reached in " + elapsed
                     : outcome == "timeout"     ? "backlog not delivered within " + elapsed
                     : outcome == "interrupted" ? "backlog not delivered: interrupted after " + elapsed
                                                : "backlog not delivered";
  if (outcome == "delivered" && result["targets"].list().empty()) text = "nothing to deliver";
  if (const std::uint64_t records = result["quarantined_records"].count(); outcome == "delivered" && records > 0)
    text = fmt::format("backlog delivered in {}, except for {} in quarantine", elapsed, records_text(records));
  std::string left = sync_sources_text(result["sources"]);
  const char* separator = "; sent ";
  for (const Json& target : result["targets"].list()) {
    const std::string& name = target["name"].text();
    if (const std::uint64_t records = target["delivered_records"].count(); records > 0)
      text += fmt::format("{}{} to {}", std::exchange(separator, ", "), records_text(records), name);
    if (const std::uint64_t records = target["rejected_records"].count(); records > 0)
      left += fmt::format("  target {} rejected {}\n", name, records_text(records));
    if (const std::uint64_t records = target["skipped_records"].count(); records > 0)
      left += fmt::format("  {} skipped optional target {}\n", records_text(records), name);
    if (!target["complete"].flag())
      left += fmt::format("  {}target {} has {} left: {}\n", target["required"].flag() ? "" : "optional ", name,
                          records_text(target["waiting_records"].count()), target["text"].text());
  }
  if (const std::uint64_t records = result["quarantined_records"].count(); records > 0)
    left += fmt::format("  {} quarantined meanwhile; see `holdfast quarantine list`\n", records_text(records));
  if (const std::uint64_t records = result["dropped_records"].count(); records > 0)
    left += fmt::format("  {} expired, discarded or lost meanwhile; see `holdfast audit`\n", records_text(records));
  for (const Json& warning : result["warnings"].list())
    left += fmt::format("  warning ({}): {}\n", warning["code"].text(), warning["text"].text());
  if (!result["error"].text().empty()) left += "  " + result["error"].text() + '\n';
  return text + '\n' + left;
}

}  // namespace holdfast
