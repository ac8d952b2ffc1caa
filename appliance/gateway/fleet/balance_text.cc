#include "appliance/gateway/fleet/balance_text.h"

#include <fmt/format.h>
#include <fmt/ranges.h>

#include <algorithm>
#include <functional>
#include <utility>

#include "appliance/gateway/fleet/fleet_text.h"
#include "appliance/service/status/refill_answer.h"
#include "appliance/service/status/status_text.h"
#include "forwarder/partial_report.h"
#include "forwarder/settings/quantity.h"

namespace holdfast {
namespace {

constexpr std::size_t kMostSitesInAlert = 3;
constexpr std::array kLossGroups{LossGroup::unaccounted, LossGroup::gone, LossGroup::uncounted,
                                 LossGroup::untrusted_times};

Json known_or_null(std::optional<std::uint64_t> count) {
  return count ? Json(*count) : Json();
}

bool has_group(const SiteBalance& balance, LossGroup group) {
  return std::ranges::count(balance.losses, group, &SiteLoss::group) > 0;
}

std::string period_text(const SiteBalance& balance, LossGroup group) {
  Nanoseconds from = Nanoseconds::max(), until{0};
  for (const SiteLoss& loss : balance.losses) {
    if (loss.group() != group) continue;
    from = std::min(from, loss.from);
    until = std::max(until, loss.until);
  }
  const char* verb = group == LossGroup::untrusted_times ? "delivered"
                     : group == LossGroup::uncounted     ? "noticed"
                                                         : "accepted";
  if (from == Nanoseconds(0)) return fmt::format("{} before {}", verb, wall_text(until.count()));
  return fmt::format("{} between {} and {}", verb, wall_text(from.count()), wall_text(until.count()));
}

std::string uncounted_causes(const SiteBalance& balance) {
  std::vector<std::string> phrases;
  for (const SiteLoss& loss : balance.losses) {
    if (loss.group() != LossGroup::uncounted) continue;
    std::string phrase =
        loss.kind == LossKind::former_spool ? "its spool was replaced" : device_alert_phrase(loss.code);
    if (std::ranges::count(phrases, phrase) == 0) phrases.push_back(std::move(phrase));
  }
  return fmt::format("{}", fmt::join(phrases, ", and "));
}

// "50 records, accepted between ... and ...".
std::string amount_text(const SiteBalance& balance, LossGroup group) {
  if (group == LossGroup::uncounted)
    return fmt::format("{}. That was {}, and the gap may begin earlier", uncounted_causes(balance),
                       period_text(balance, group));
  std::uint64_t on_former = 0;
  for (const SiteLoss& loss : balance.losses) on_former += loss.kind == LossKind::former_spool ? loss.records : 0;
  const std::uint64_t records = balance.records(group);
  std::string text = counted(records, "record");
  if (group == LossGroup::gone && on_former > 0)
    text += on_former == records ? " on a former spool"
                                 : fmt::format(", {} of them on a former spool", count_text(on_former));
  text += ", " + period_text(balance, group);
  const bool has_remainder = group == LossGroup::unaccounted && !balance.refill_remainder.empty();
  if (has_remainder) text.append(". ").append(as_sentence(balance.refill_remainder)).pop_back();
  return text;
}

Alert loss_alert_of(LossGroup group) {
  const AlertCode code = kLossGroupAlerts.at(static_cast<std::size_t>(group));
  switch (group) {
    case LossGroup::unaccounted:
      return {code,
              "",
              "records were confirmed to devices, but this hub has no account of them",
              "the hub asks devices with `keep_delivered` for that period. See `holdfast refill list`. Refill what "
              "remains with `holdfast refill start`, or replay it from an archive",
              Health::attention,
              true,
              "they may be missing at the targets"};
    case LossGroup::gone:
      return {code,
              "",
              "records are gone",
              "`holdfast status` on the device or here gives the cause",
              Health::attention,
              false,
              "they will not be delivered"};
    case LossGroup::untrusted_times:
      return {code,
              "",
              "records were delivered with a time that is not trusted",
              "give the devices the time by NTP or from this gateway, or set `trust_clock` where the clock is right",
              Health::attention,
              false,
              "their values are delivered, but their times may be wrong"};
    case LossGroup::uncounted:
      break;
  }
  return {code,
          "",
          "devices have lost data",
          "check the targets for a gap",
          Health::attention,
          false,
          "the number of missing records is not known"};
}

void add_count(std::vector<std::string>& clauses, std::uint64_t records, const char* where) {
  if (records > 0) clauses.push_back(fmt::format("{}: {}", where, counted(records, "record")));
}

}  // namespace

void append_balance_fields(Json::Fields& fields, const FleetRow& row) {
  const SiteBalance& balance = row.balance;
  fields.emplace_back("complete_until", stored_time_json(balance.complete_until.value_or(Nanoseconds(0))));
  fields.emplace_back("hub_waiting", balance.hub_waiting);
  fields.emplace_back("hub_quarantined", balance.hub_quarantined);
  fields.emplace_back("gone", known_or_null(balance.gone));
  fields.emplace_back("unaccounted", known_or_null(balance.unaccounted));
  fields.emplace_back("untrusted_times", balance.untrusted_times);
  fields.emplace_back("losses", json_list(balance.loss_codes()));
  Nanoseconds from = Nanoseconds::max();
  for (const SiteLoss& loss : balance.losses) {
    if (loss.group() != LossGroup::untrusted_times) from = std::min(from, loss.from);
  }
  fields.emplace_back("missing_since", from == Nanoseconds::max() ? Json() : stored_time_json(from));
}

void append_balance_fields(Json::Fields& fields, const FleetTotals& totals) {
  fields.emplace_back("complete_until", stored_time_json(totals.complete_until.value_or(Nanoseconds(0))));
  fields.emplace_back("hub_waiting", totals.hub_waiting);
  fields.emplace_back("hub_quarantined", totals.hub_quarantined);
  fields.emplace_back("gone", totals.gone);
  fields.emplace_back("unaccounted", totals.unaccounted);
  fields.emplace_back("untrusted_times", totals.untrusted_times);
}

std::vector<std::string> loss_clauses(const SiteBalance& balance) {
  constexpr std::array kLabels{"gone", "unaccounted for", "untrusted times", "lost data"};  // by LossGroup
  std::vector<std::string> clauses;
  for (const LossGroup group : kLossGroups) {
    if (has_group(balance, group))
      clauses.push_back(
          fmt::format("{}: {}", kLabels.at(static_cast<std::size_t>(group)), amount_text(balance, group)));
  }
  return clauses;
}

std::string refill_clause(const RefillStatus& refill) {
  return fmt::format("refill{}: {}, {}{}", refill.targets.empty() ? "" : " for " + targets_text(refill.targets),
                     refill_state_name(refill.state), refill_progress_text(refill_json(refill)),
                     refill.detail.empty() ? "" : " (" + refill.detail + ')');
}

std::vector<std::string> missing_clauses(const FleetRow& row) {
  SiteBalance balance = row.balance;
  std::erase_if(balance.losses, [](const SiteLoss& loss) { return loss.group() == LossGroup::untrusted_times; });
  std::vector<std::string> clauses = loss_clauses(balance);
  add_count(clauses, row.health ? row.health->quarantined : 0, "quarantined on the device");
  add_count(clauses, balance.hub_quarantined, "quarantined at the hub");
  for (const RefillStatus& refill : row.refills) clauses.push_back(refill_clause(refill));
  return clauses;
}

std::vector<std::string> incomplete_clauses(const FleetRow& row, Nanoseconds until) {
  if (row.is_complete(until)) return {};
  const SiteBalance& balance = row.balance;
  std::vector<std::string> clauses = missing_clauses(row);
  if (row.is_removed) add_count(clauses, balance.hub_waiting, "waiting at the hub");
  if (row.is_removed || balance.complete_until >= until) return clauses;
  if (balance.complete_until) {
    clauses.push_back("complete only until " + wall_text(balance.complete_until->count()));
  } else if (!row.health) {
    clauses.emplace_back("unknown: no report has arrived");
  } else if (!row.health->totals) {
    clauses.push_back(fmt::format("unknown: version {} does not report its totals; upgrade the device and the gateways",
                                  row.health->version));
  } else {
    clauses.emplace_back("unknown: its oldest records have no trusted time, or no report has shown that they arrived");
  }
  if (row.health && row.health->totals && omits_undated_input(*row.health->totals) && !row.health->holds.empty())
    clauses.push_back(
        fmt::format("data may wait outside its backlog; its alerts: {}", fmt::join(row.health->holds, ", ")));
  if (row.health && std::ranges::count(row.health->holds, "source_silent") > 0)
    clauses.push_back(device_alert_phrase("source_silent"));
  add_count(clauses, row.health ? row.health->backlog_records - row.unloaded : 0, "waiting on the device");
  add_count(clauses, balance.hub_waiting, "waiting at the hub");
  return clauses;
}

std::vector<std::string> unexcused_clauses(const FleetRow& row, Nanoseconds until) {
  std::vector<std::string> clauses;
  if (row.balance.hub_oldest.value_or(until) < until)
    clauses.emplace_back(
        "--allow-late does not excuse records at a hub that is stopped or cannot deliver; run `holdfast status` there");
  if (const std::vector<std::string> faults = row.holding_faults(until); !faults.empty())
    clauses.push_back(fmt::format(
        "--allow-late does not excuse data that a fault holds back ({}); repair it, and let the device call",
        fmt::join(faults, ", ")));
  return clauses;
}

std::vector<Alert> balance_alerts(const FleetView& view) {
  std::vector<Alert> alerts;
  for (const LossGroup group : kLossGroups) {
    std::vector<const FleetRow*> rows;
    for (const FleetRow& row : view.rows) {
      if (has_group(row.balance, group)) rows.push_back(&row);
    }
    if (rows.empty()) continue;
    std::ranges::stable_sort(rows, std::greater(),
                             [group](const FleetRow* row) { return row->balance.records(group); });
    std::vector<std::string> sites;
    std::uint64_t rest = 0;
    for (const FleetRow* row : rows) {
      if (sites.size() < kMostSitesInAlert) {
        // Nothing is missing, so the periods of several sites are left to their rows.
        const bool is_short = group == LossGroup::untrusted_times && rows.size() > 1;
        sites.push_back(
            fmt::format("Site {}: {}", row->label(),
                        is_short ? counted(row->balance.untrusted_times, "record") : amount_text(row->balance, group)));
      } else {
        rest += row->balance.records(group);
      }
    }
    if (rows.size() > sites.size())
      sites.push_back(counted(rows.size() - sites.size(), "more site") +
                      (rest == 0 ? "" : ": " + counted(rest, "record")));
    Alert& alert = alerts.emplace_back(loss_alert_of(group));
    alert.problem += fmt::format(". {}", fmt::join(sites, ". "));
    alert.action += ". `holdfast alert clear` at the gateway ends this alert";
  }
  return alerts;
}

}  // namespace holdfast
