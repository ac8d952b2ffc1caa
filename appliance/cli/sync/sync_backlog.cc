#include "appliance/cli/sync/sync_backlog.h"

#include <algorithm>
#include <array>

#include "appliance/base/alert_code.h"
#include "appliance/service/status/refill_answer.h"
#include "appliance/service/status/uplink_text.h"

namespace holdfast {
namespace {

// In the order of their enums. An unknown name counts as the first.
constexpr std::array kSyncUplinkStates{"open", "urgent_only", "closed"};
constexpr std::array kSyncLinkWaits{"", "closed", "no_route", "gathering", "budget", "stick", "clock", "hub_clock"};
constexpr std::array kSyncSourceStates{"not_asked",  "connecting", "handshake",   "reading", "not_ready",
                                       "spool_full", "blocked",    "unreachable", "done"};

template <typename Enum>
Enum enum_named(const auto& names, const Json& name) {
  const auto found = std::find(names.begin(), names.end(), name.text());
  return static_cast<Enum>(found == names.end() ? 0 : found - names.begin());
}

std::optional<double> number_if_present(const Json& value) {
  return value.is_null() ? std::nullopt : std::optional(value.number());
}

std::vector<SyncUplink> parse_sync_uplinks(const Json& link, const Json& uplinks) {
  std::vector<SyncUplink> found;
  for (const Json& name : link["uplinks"].list()) {
    for (const Json& uplink : uplinks.list()) {
      if (uplink["name"].text() != name.text()) continue;
      found.push_back({.state = enum_named<UplinkState>(kSyncUplinkStates, uplink["state"]),
                       .is_down = uplink["reason"].text() == "link_down",
                       .lacks_clock = uplink["reason"].text() == "clock_untrusted",
                       .is_chosen = link["uplink"].text().empty() || link["uplink"].text() == name.text(),
                       .changes_in_s = number_if_present(uplink["changes_in_s"]),
                       .renews_in_s = number_if_present(uplink["budget"]["renews_in_s"]),
                       .fields = uplink});
    }
  }
  return found;
}

std::optional<SyncRefill> parse_open_refill(const std::string& target, const Json& refills) {
  for (const Json& refill : refills.list()) {
    if (!is_open_refill(refill) || std::ranges::count(refill["targets"].list(), target, &Json::text) == 0) continue;
    const std::string& wait = refill["wait"].text();
    const auto other_wait = wait.empty() ? SyncRefill::Wait::none : SyncRefill::Wait::other;
    const std::uint64_t sent = refill["sent"].count();
    return SyncRefill{wait == "budget" ? SyncRefill::Wait::budget : other_wait,
                      std::max(refill["total"].count(), sent) - sent, refill["id"].text(), refill["detail"].text()};
  }
  return std::nullopt;
}

SyncTarget parse_sync_target(const Json& fields, const Json& response) {
  const std::string &name = fields["name"].text(), &state = fields["state"].text();
  const Json &link = fields["link"], &oldest = response["oldest_sequences"][name];
  SyncTarget target{.name = name,
                    .is_configured = fields["configured"].flag(),
                    .is_required = fields["required"].flag(),
                    .is_gateway = fields["type"].text() == "gateway",
                    .is_paused = state == "held_by_operator",
                    .is_hung = fields["hung"].flag(),
                    .is_failing = state == "retrying" || state == "holding" ||
                                  fields["lanes_on_hold"].count() + fields["set_apart"].count() > 0,
                    .has_error = !fields["code"].text().empty(),
                    .may_be_sending = fields["may_be_sending"].flag(),
                    .gathers_beside_stick = gathers_beside_stick(fields, response),
                    .wait = enum_named<LinkWait>(kSyncLinkWaits, link["wait"]),
                    .needed_bytes = link["needed_bytes"].count(),
                    .uplinks = parse_sync_uplinks(link, response["status"]["uplinks"]),
                    .oldest_sequence = oldest.is_null() ? std::nullopt : std::optional(oldest.count()),
                    .has_only_unreadable = response["unreadable"][name].flag(),
                    .has_reached_limit = response["limits_reached"][name].flag(),
                    .waiting = fields["waiting_records"].count(),
                    .skipped = fields["left_without"].count(),
                    .delivered = fields["delivered"].count(),
                    .rejected = fields["rejected"].count(),
                    .dropped = response["dropped_in_this_run"][name].count(),
                    .refill = parse_open_refill(name, response["status"]["refills"]),
                    .sends_reports = !response["reporting"][name].is_null(),
                    .may_report_soon = response["reporting"][name].flag(),
                    .has_unreported_loss = response["unreported_losses"][name].flag(),
                    .fields = fields};
  if (const Json& fault = response["faults"][name]; !fault.is_null())
    target.fault = SyncFault{fault["code"].text(), fault["before_sequence"].count(), fault["failed_tests"].count(),
                             fault["needs_tests"].flag()};
  return target;
}

std::vector<SyncSource> parse_sync_sources(const Json& response) {
  std::vector<SyncSource> sources;
  for (const Json& source : response["sources"].list()) {
    sources.push_back({source["name"].text(), enum_named<SyncSourceState>(kSyncSourceStates, source["state"]),
                       source["text"].text(),
                       source["target"].is_null() ? std::nullopt : std::optional(source["target"].text()),
                       source["ready_in_s"].number(), source["found_loss"].flag(), source["awaited_join"].count(),
                       source["is_server"].flag()});
  }
  return sources;
}

Json::List parse_sync_warnings(const Json& alerts) {
  Json::List warnings;
  for (const Json& alert : alerts.list()) {
    const AlertType type = AlertCode::find(alert["code"].text()).type();
    // A repair or a repeat is forgotten with the run, so without the service nothing else would show it.
    const bool is_risk = (type.effect == DataEffect::risk && type.group != AlertGroup::spool) ||
                         type.code == "spool_repaired" || type.code == "source_position_damaged";
    if (is_risk || type.effect == DataEffect::loss || type.code == "clock_unset" || type.code.ends_with("_silent"))
      warnings.emplace_back(Json::Fields{{"code", alert["code"]}, {"about", alert["about"]}, {"text", alert["text"]}});
  }
  return warnings;
}

}  // namespace

const char* sync_source_state_name(SyncSourceState state) {
  return kSyncSourceStates.at(static_cast<std::size_t>(state));
}

const SyncSource* SyncBacklog::gateway_source() const {
  const auto found =
      std::ranges::find_if(sources, [](const SyncSource& one) { return one.gateway_target.has_value(); });
  return found == sources.end() ? nullptr : &*found;
}

SyncBacklog parse_sync_backlog(const Json& response, const std::string& only_target) {
  const Json &status = response["status"], &totals = status["accounting"], &clock = status["clock"];
  SyncBacklog backlog{.run = status["life"].count(),
                      .next_sequence = response["next_sequence"].count(),
                      .records = status["backlog"]["records"].count(),
                      .has_service = status["running"].flag(),
                      .is_local = response["is_local"].flag(),
                      .is_rebuilding = response["rebuilding"].flag(),
                      .is_reconciling = status["reconciling"].flag(),
                      .quarantined = totals["quarantined"].count(),
                      .dropped = totals["expired"].count() + totals["discarded"].count() + totals["lost"].count(),
                      .lost = totals["lost"].count(),
                      .has_incomplete_refill = response["refill_incomplete"].flag(),
                      .clock_is_unset = clock["now"].text() < "2020",
                      .clock_is_trusted = clock["trusted"].flag(),
                      .knows_time = clock["trusted"].flag() || !clock["true_time"].is_null(),
                      .bytes = bytes_left(status, only_target),
                      .sources = parse_sync_sources(response),
                      .warnings = parse_sync_warnings(status["attention"])};
  for (const Json& target : status["targets"].list()) backlog.targets.push_back(parse_sync_target(target, response));
  return backlog;
}

}  // namespace holdfast
