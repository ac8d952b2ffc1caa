#include "appliance/gateway/fleet/fleet_web.h"

#include <fmt/format.h>
#include <fmt/ranges.h>

#include <algorithm>
#include <array>
#include <utility>

#include "appliance/gateway/fleet/balance_text.h"
#include "appliance/gateway/fleet/fleet_text.h"
#include "appliance/gateway/fleet/fleet_view.h"
#include "appliance/service/status/status_text.h"
#include "appliance/service/status/uplink_text.h"
#include "appliance/service/web/metric_set.h"
#include "forwarder/settings/quantity.h"

namespace holdfast {
namespace {

constexpr std::size_t kMostRowsBytes = std::size_t{26} << 10;
constexpr std::size_t kShownKeyDigits = 8;
constexpr std::size_t kMostNamedInGroup = 12;

using namespace std::chrono_literals;

constexpr std::array<Nanoseconds, 5> kTimeLineSpans{1h, 6h, 48h, 7 * 24h, 30 * 24h};

// From 0 to 100.
std::int64_t percent_of_span(Nanoseconds time, Nanoseconds now, Nanoseconds span) {
  return 100 - std::clamp(now - time, Nanoseconds(0), span) / (span / 100);
}

// It is never too narrow to see.
Html time_line_part(const char* tone, std::int64_t from, std::int64_t until) {
  const std::int64_t left = std::min<std::int64_t>(from, 98);
  return Html::markup(R"(<i class="{}" style="left:{}%;width:{}%"></i>)",
                      {tone, std::to_string(left), std::to_string(std::max<std::int64_t>(until - left, 2))});
}

std::optional<Nanoseconds> age_of_time(std::optional<Nanoseconds> time, Nanoseconds now) {
  return time ? std::optional(std::max(now - *time, Nanoseconds(0))) : std::nullopt;
}

// How far back the time lines reach. All have the same scale, and end now.
Nanoseconds time_line_span(const FleetView& view) {
  Nanoseconds longest{0};
  for (const FleetRow& row : view.rows) {
    longest = std::max(longest, view.now - row.balance.complete_until.value_or(view.now));
    for (const SiteLoss& loss : row.balance.losses) longest = std::max(longest, view.now - loss.until);
  }
  const auto* const fits = std::ranges::upper_bound(kTimeLineSpans, longest + longest / 10);
  return fits == kTimeLineSpans.end() ? kTimeLineSpans.back() : *fits;
}

// Until when the whole fleet is complete, and the key to the time lines.
Html balance_summary(const FleetView& view, Nanoseconds span) {
  const FleetTotals& totals = view.totals;
  const auto lacks_time = [](const FleetRow& row) { return !row.is_removed && !row.balance.complete_until; };
  const auto unknown = static_cast<std::uint64_t>(std::ranges::count_if(view.rows, lacks_time));
  std::string text = fmt::format("For {}, it is not known what has arrived.", counted(unknown, "device"));
  if (const auto age = age_of_time(totals.complete_until, view.now)) {
    const bool has_gaps = std::ranges::any_of(
        view.rows, [&](const FleetRow& row) { return row.verdict(*totals.complete_until) == SiteVerdict::missing; });
    text = fmt::format("All records older than {} have been delivered{}.", duration_text(*age),
                       has_gaps ? ", except where a site shows gaps" : "");
  }
  for (const auto& [records, state] :
       {std::pair{totals.unaccounted, "Unaccounted for"}, std::pair{totals.gone, "Gone"},
        std::pair{totals.hub_quarantined, "Quarantined here"}, std::pair{totals.hub_waiting, "Waiting here"},
        std::pair{totals.untrusted_times, "With untrusted times"}}) {
    if (records > 0) text += fmt::format(" {}: {}.", state, counted(records, "record"));
  }
  return Html::markup(
      R"(<p>{}</p><small class="legend">The time lines show the last {}: <i class="ok"></i>complete )"
      R"(<i class="waiting"></i>waiting <i class="attention"></i>missing <i class="unknown"></i>not reported. )"
      "Select a site for details.</small>",
      {text, duration_text(span)});
}

// A sentence for each loss.
Html balance_problems(const FleetRow& row) {
  Html lines;
  for (const std::string& clause : loss_clauses(row.balance)) lines += Html::markup("{} ", {html_sentence(clause)});
  if (row.balance.hub_quarantined > 0)
    lines += Html::markup("Quarantined at the hub: {}. ", {counted(row.balance.hub_quarantined, "record")});
  constexpr std::size_t kMostShownRefills = 2;
  for (const RefillStatus& refill : std::span(row.refills).first(std::min(row.refills.size(), kMostShownRefills)))
    lines += Html::markup("{} ", {html_sentence(refill_clause(refill))});
  return lines;
}

// The same in words.
std::string time_line_text(const FleetRow& row, Nanoseconds now) {
  const SiteBalance& balance = row.balance;
  std::string text = "Not known to be complete";
  if (row.health && !row.health->totals) text += ", because its version reports no totals";
  if (const auto& until = balance.complete_until) {
    const std::string age = duration_text(std::max(now - *until, Nanoseconds(0)));
    text = row.is_complete(*until) ? fmt::format("Complete until {} ago", age)
                                   : fmt::format("Delivered until {} ago, with gaps", age);
  }
  if (balance.hub_waiting > 0) text += fmt::format(" · {} waiting at the hub", count_text(balance.hub_waiting));
  return text;
}

Html balance_time_line(const FleetRow& row, Nanoseconds now, Nanoseconds span) {
  const SiteBalance& balance = row.balance;
  Html parts;
  if (balance.complete_until) {
    const std::int64_t complete = percent_of_span(*balance.complete_until, now, span);
    if (complete > 0) parts += time_line_part("ok", 0, complete);
    const bool has_queue = row.health && row.health->backlog_records > row.unloaded;
    if (has_queue || balance.hub_waiting > 0) parts += time_line_part("waiting", complete, 100);
  }
  for (const SiteLoss& loss : balance.losses) {
    if (loss.group() != LossGroup::untrusted_times)
      parts +=
          time_line_part("attention", percent_of_span(loss.from, now, span), percent_of_span(loss.until, now, span));
  }
  for (const RefillStatus& refill : row.refills)
    parts += time_line_part(has_ended(refill.state) ? "attention" : "waiting",
                            percent_of_span(refill.period.since, now, span),
                            percent_of_span(refill.period.until, now, span));
  return Html::markup(R"(<span class="line">{}</span>)", {parts});
}

void add_balance_metrics(MetricSet& out, const FleetView& view) {
  const FleetTotals& totals = view.totals;
  out.add("fleet_hub_waiting_records", "Records of all devices that wait in a hub's spool.", totals.hub_waiting);
  out.add("fleet_hub_quarantine_records", "Records of all devices in a hub's quarantine.", totals.hub_quarantined);
  out.add("fleet_gone_records", "Records that are gone, since the last clear.", totals.gone);
  out.add("fleet_unaccounted_records", "Confirmed records without an account, since the last clear.",
          totals.unaccounted);
  out.add("fleet_untrusted_time_records", "Records delivered with an untrusted time, since the last clear.",
          totals.untrusted_times);
  std::optional<Nanoseconds> oldest;
  std::uint64_t unknown = 0, with_losses = 0;
  for (const FleetRow& row : view.rows) {
    oldest = std::max(oldest, age_of_time(row.balance.complete_until, view.now));
    unknown += row.balance.complete_until ? 0U : 1U;
    with_losses += row.balance.loss_codes().empty() ? 0U : 1U;
  }
  out.add("fleet_complete_age_seconds", "Age of the earliest known complete_until.", oldest);
  out.add("fleet_complete_unknown_devices", "Devices whose complete_until is unknown.", unknown);
  out.add("fleet_uncounted_loss_devices", "Devices with a loss of unknown size, since the last clear.", with_losses);
}

// A count that is zero or unknown has no sample.
void add_balance_metrics(MetricSet& out, const FleetRow& row, const MetricLabels& labels, Nanoseconds now) {
  const SiteBalance& balance = row.balance;
  out.add("fleet_device_complete_age_seconds", "Age of the device's complete_until.",
          age_of_time(balance.complete_until, now), labels);
  const auto add = [&](const char* name, const char* help, std::uint64_t records) {
    if (records > 0) out.add(name, help, records, labels);
  };
  add("fleet_device_hub_waiting_records", "The device's records that wait in a hub's spool.", balance.hub_waiting);
  add("fleet_device_hub_quarantine_records", "The device's records in a hub's quarantine.", balance.hub_quarantined);
  add("fleet_device_gone_records", "The device's records that are gone.", balance.gone.value_or(0));
  add("fleet_device_unaccounted_records", "The device's confirmed records without an account.",
      balance.unaccounted.value_or(0));
  add("fleet_device_untrusted_time_records", "The device's records with an untrusted time.", balance.untrusted_times);
}

// The site is complete, and the gateway's alert has the remedy.
bool has_only_untrusted_times(const FleetRow& row) {
  return row.state == FleetState::ok && row.balance.untrusted_times > 0;
}

const char* fleet_tone(const FleetRow& row) {
  if (has_only_untrusted_times(row)) return health_name(Health::waiting);
  if (row.state == FleetState::late) return health_name(Health::attention);
  return health_name(row.state == FleetState::never_seen || row.is_unknown() ? Health::waiting : row.reported());
}

// A line does not break inside it.
std::string unbroken_duration(Nanoseconds time) {
  std::string text;
  for (const char c : duration_text(time)) text += c == ' ' ? "\u00a0" : std::string(1, c);
  return text;
}

std::string reported_details(const FleetRow& row, const DeviceHealth& health, Nanoseconds now) {
  const std::uint64_t queued = health.backlog_records - row.unloaded;
  std::string text = queued == 0 ? "Nothing queued" : count_text(queued) + " queued";
  if (!row.knows_backlog()) text = "Backlog unknown";
  if (const auto oldest = row.oldest_age(now)) text += ", oldest " + unbroken_duration(*oldest);
  if (row.unloaded > 0) text += fmt::format(" · {} unloaded from a stick", count_text(row.unloaded));
  text += fmt::format(" · {} of disk free", bytes_text(health.disk_free_bytes));
  if (health.budget_left) text += fmt::format(" · {} of budget left", billed_bytes_text(*health.budget_left));
  if (const auto since = row.kept_since())
    text += " · can refill the last " + unbroken_duration(std::max(now - *since, Nanoseconds(0)));
  return text + " · version " + health.version;
}

// What is wrong now. A wide page cuts the line, so this comes before the losses.
Html present_faults(const FleetRow& row, const AwaitedTargets& awaited) {
  const auto names = awaited.find(&row);
  const std::string held = names == awaited.end() ? "a target did not take its records: "
                                                  : "it waits for " + targets_text(names->second) + ": ";
  Html lines;
  const auto add = [&](const std::string& text) { lines += Html::markup("{} ", {html_sentence(text)}); };
  for (const std::string& code : row.refused)
    add((is_gateway_code(code) ? "refused: " : held) + explain_refusal(code).problem);
  if (!row.on_stick.empty()) add("those records are still on a stick; unload it again");
  if (!row.unconfirmed.empty())
    add(
        fmt::format("at its last contact a target did not take its records ({}). It has not tried again here, and may "
                    "have used another gateway",
                    explain_refusal(row.unconfirmed.front()).problem));
  if (row.balance.silent_subjects > 0) add("silent: " + counted(row.balance.silent_subjects, "expected subject"));
  if (!row.health) return lines;
  std::vector<std::string> phrases, codes = row.health->holds;
  std::ranges::stable_partition(
      codes, [](const std::string& code) { return AlertCode::find(code).type().effect != DataEffect::loss; });
  for (const std::string& code : codes) {
    if (code != "quarantine" || row.health->quarantined == 0) phrases.push_back(device_alert_phrase(code));
  }
  if (!phrases.empty()) add(fmt::format("the device reports: {}", fmt::join(phrases, "; ")));
  if (row.health->quarantined > 0) add("in quarantine: " + quarantine_in_words(*row.health));
  return lines;
}

Html fleet_item(const FleetRow& row, const AwaitedTargets& awaited, Nanoseconds now, Nanoseconds span, bool shows_key) {
  Html lines;
  const auto add = [&](const std::string& line) { lines += Html::markup("<small>{}</small>", {line}); };
  if (row.last_contact) {
    std::string text = fmt::format("Last contact {} ago", unbroken_duration(now - *row.last_contact));
    if (row.expected_by && row.state != FleetState::late)
      text += " · next within " + unbroken_duration(*row.expected_by - now);
    if (shows_key && !row.gateway_key.empty()) text += " · key " + row.gateway_key.substr(0, kShownKeyDigits);
    add(text);
  }
  if (!row.last_contact) add("No gateway that shares this view has accepted a bundle from it");
  if (row.last_contact && !row.health && !row.is_removed) add("No report has arrived yet");
  if (has_only_untrusted_times(row)) add(as_sentence(loss_clauses(row.balance).front()));
  if (row.health) add(reported_details(row, *row.health, now));
  if (row.messages_on_device > 0) add(counted(row.messages_on_device, "message") + " waiting on the device");
  if (const std::uint32_t waiting = row.outbox_waiting.value_or(0); waiting > 0)
    add(fmt::format("{} waiting in the outbox{}", counted(waiting, "message"),
                    row.health && !row.health->takes_messages ? ", but the device has no gateway source" : ""));
  Html problems;
  if (!has_only_untrusted_times(row))
    problems = Html::markup("{}{}", {present_faults(row, awaited), balance_problems(row)});
  if (!problems.source().empty()) problems = Html::markup("<span>{}</span>", {problems});
  return Html::markup(
      R"(<li><details><summary><b>{}</b><span class="badge {}">{}</span>{}<span>{}</span>{}</summary>)"
      "{}</details></li>",
      {row.label(), fleet_tone(row), has_only_untrusted_times(row) ? "untrusted times" : fleet_state_text(row, now),
       balance_time_line(row, now, span), time_line_text(row, now), problems, lines});
}

// Only during a rotation.
bool uses_several_keys(const FleetTotals& totals) {
  return totals.gateway_keys.size() - totals.gateway_keys.count("") > 1;
}

Html gateway_keys_line(const FleetTotals& totals) {
  constexpr std::size_t kMostShownKeys = 8;
  if (!uses_several_keys(totals)) return {};
  std::vector<std::string> parts;
  for (const auto& [key, devices] : totals.gateway_keys) {
    if (parts.size() < kMostShownKeys)
      parts.push_back(fmt::format("{} {}", count_text(devices),
                                  key.empty() ? "unknown" : "with " + key.substr(0, kShownKeyDigits)));
  }
  return Html::markup("<small>Devices by gateway key: {}. Keep each key until no device uses it.</small>",
                      {fmt::format("{}", fmt::join(parts, ", "))});
}

bool only_waits(const FleetRow& row, const AwaitedTargets& awaited) {
  return awaited.contains(&row) && row.state != FleetState::late && depends_only_on_hub(row, awaited) &&
         row.balance.losses.empty() && row.refills.empty();
}

Html waiting_group(const std::vector<std::string>& targets, const std::vector<const FleetRow*>& rows) {
  std::string devices;
  for (const FleetRow* row : std::span(rows).first(std::min(rows.size(), kMostNamedInGroup))) {
    devices.append(devices.empty() ? "" : " · ").append(row->label());
    if (row->health && row->knows_backlog())
      devices += fmt::format(", {} queued", count_text(row->health->backlog_records - row->unloaded));
  }
  if (rows.size() > kMostNamedInGroup)
    devices += fmt::format(" · and {} more", count_text(rows.size() - kMostNamedInGroup));
  return Html::markup(
      R"(<li><div class="head"><b>{} {} for {}</b><span class="badge waiting">waiting</span></div>)"
      "<p>The fault is at the hub. Nothing needs doing on a device.</p><small>{}</small></li>",
      {count_text(rows.size()), rows.size() == 1 ? "device waits" : "devices wait", targets_text(targets), devices});
}

// The totals, with the devices of the groups counted as waiting.
FleetTotals grouped_totals(const FleetView& view, const AwaitedTargets& awaited) {
  FleetTotals totals = view.totals;
  for (const FleetRow& row : view.rows) {
    if (!only_waits(row, awaited) || row.reported() == Health::waiting) continue;
    if (row.reported() == Health::attention) --totals.attention;
    if (row.is_unknown()) --totals.unknown;
    ++totals.waiting;
  }
  return totals;
}

Html fleet_list(const FleetView& view, const AwaitedTargets& awaited, Nanoseconds span) {
  Html items;
  std::uint64_t shown = 0, listed = 0;  // devices, and items
  const auto add = [&](const Html& item, std::size_t devices) {
    if (listed == kWorstDevices || items.source().size() + item.source().size() > kMostRowsBytes) return false;
    items += item;
    shown += devices;
    ++listed;
    return true;
  };
  std::map<std::vector<std::string>, std::vector<const FleetRow*>> groups;
  for (const FleetRow& row : view.rows) {
    if (only_waits(row, awaited)) groups[awaited.at(&row)].push_back(&row);
  }
  const auto add_rows = [&](bool with_loss) {
    for (const FleetRow& row : view.rows) {
      if (row.has_loss() != with_loss || only_waits(row, awaited)) continue;
      if (!add(fleet_item(row, awaited, view.now, span, uses_several_keys(view.totals)), row.is_removed ? 0 : 1)) break;
    }
  };
  add_rows(true);
  for (const auto& [targets, rows] : groups) add(waiting_group(targets, rows), rows.size());
  add_rows(false);
  if (shown < view.totals.devices)
    items += Html::markup("<li><small>And {} more. <code>holdfast fleet</code> lists all.</small></li>",
                          {count_text(view.totals.devices - shown)});
  return Html::markup("<ul>{}</ul>", {items});
}

std::string queued_text(const FleetTotals& totals) {
  const std::uint64_t records = totals.backlog_records;
  if (records == 0) return "No report shows a backlog.";
  const std::string size =
      fmt::format(" ({}{})", totals.bytes_are_exact ? "" : "at most ", bytes_text(totals.backlog_bytes));
  return fmt::format("{}{} {} queued at the last contacts.", counted(records, "record"),
                     totals.backlog_bytes == 0 ? "" : size, records == 1 ? "was" : "were");
}

void add_problem_metric(MetricSet& out, const FleetRow& row) {
  if (row.state == FleetState::ok && row.reported() == Health::ok) return;
  const bool has_state = row.state == FleetState::late || row.state == FleetState::never_seen;
  const std::vector<std::string> codes = row.codes();
  const char* health = row.is_unknown() ? "unknown" : health_name(row.reported());
  const char* refused = row.refused.empty() ? "false" : "true";
  out.add("fleet_device_problem", "A device that is not ok, with its first code; always 1.", true,
          {{"code", codes.empty() ? "" : codes.front()},
           {"fingerprint", row.fingerprint},
           {"refused", refused},
           {"site", row.site},
           {"state", has_state ? fleet_state_name(row.state) : health}});
}

// They let an alert cover the devices that have no series of their own.
void add_fleet_extremes(MetricSet& out, const FleetView& view) {
  std::optional<Nanoseconds> oldest;
  std::optional<std::uint64_t> least_free;
  for (const FleetRow& row : view.rows) {
    if (!row.health) continue;
    oldest = std::max(oldest, std::optional<Nanoseconds>(row.health->oldest_age));
    least_free = std::min(least_free.value_or(UINT64_MAX), row.health->disk_free_bytes);
  }
  out.add("fleet_oldest_age_seconds", "Age of the oldest record in any device's report.", oldest);
  if (least_free) out.add("fleet_least_disk_free_bytes", "The least free space of any device.", *least_free);
}

void add_fleet_row_metrics(MetricSet& out, const FleetRow& row, Nanoseconds now) {
  const MetricLabels labels{{"fingerprint", row.fingerprint}, {"site", row.site}};
  out.add("fleet_device_late", "Whether the device has been silent for too long.", row.state == FleetState::late,
          labels);
  if (row.last_contact)
    out.add("fleet_device_contact_age_seconds", "Time since the device's last contact.",
            std::optional(std::max(now - *row.last_contact, Nanoseconds(0))), labels);
  add_balance_metrics(out, row, labels, now);
  if (!row.health) return;
  const DeviceHealth& health = *row.health;
  out.add("fleet_device_alerts", "Alerts in the device's last report.", std::uint64_t{health.holds.size()}, labels);
  out.add("fleet_device_backlog_records", "Records waiting at the device.", health.backlog_records, labels);
  out.add("fleet_device_oldest_age_seconds", "Age of the device's oldest record when it reported.",
          std::optional<Nanoseconds>(health.oldest_age), labels);
  if (health.quarantined > 0)
    out.add("fleet_device_quarantine_records", "Records in the device's quarantine.", health.quarantined, labels);
  out.add("fleet_device_disk_free_bytes", "Free space on the device.", health.disk_free_bytes, labels);
  if (health.budget_left)
    out.add("fleet_device_budget_left_bytes", "What is left of the device's budgets.", *health.budget_left, labels);
}

}  // namespace

Html fleet_section(const FleetView& view, const AwaitedTargets& awaited) {
  Html body = Html::markup("<p>{}</p>", {fleet_summary(grouped_totals(view, awaited))});
  if (!view.known) {
    body += Html::markup("<small>The state of the devices has not been read yet.</small>");
  } else if (view.totals.devices > 0 || !view.rows.empty()) {
    const Nanoseconds span = time_line_span(view);
    body +=
        Html::markup("<small>{}{}</small>{}{}{}",
                     {queued_text(view.totals), view.current ? "" : " This may be out of date.",
                      gateway_keys_line(view.totals), balance_summary(view, span), fleet_list(view, awaited, span)});
  }
  return Html::markup(R"(<section id="fleet" class="rows" style="grid-column:1/-1"><h2>Fleet</h2>{}</section>)",
                      {body});
}

std::string fleet_metrics(const FleetView& view) {
  MetricSet out;
  const FleetTotals& totals = view.totals;
  out.add("fleet_up", "Whether this gateway follows the fleet's bucket or file.", view.current);
  out.add("fleet_enrolled_devices", "Devices in the devices file.", totals.devices);
  if (!view.known) return out.text();
  for (const auto& [state, count] :
       {std::pair{FleetState::late, totals.late}, std::pair{FleetState::alert, totals.alert},
        std::pair{FleetState::never_seen, totals.never_seen}, std::pair{FleetState::ok, totals.ok}})
    out.add("fleet_devices", "Enrolled devices, by state.", count, {{"state", fleet_state_name(state)}});
  for (const auto& [health, count] :
       {std::pair{Health::attention, totals.attention}, std::pair{Health::waiting, totals.waiting}})
    out.add("fleet_unhealthy_devices", "Devices that are not late, by their state.", count,
            {{"state", health_name(health)}});
  out.add("fleet_backlog_records", "Records waiting at all devices.", totals.backlog_records);
  out.add("fleet_backlog_bytes", "Size of the records waiting at all devices.", totals.backlog_bytes);
  out.add("fleet_quarantine_records", "Records in quarantine at all devices.", totals.quarantined);
  out.add("fleet_refused_devices", "Devices whose records a gateway refuses or holds.", totals.refused);
  for (const auto& [key, devices] : totals.gateway_keys)
    out.add("fleet_gateway_key_devices", "Devices by the gateway key that they use.", devices,
            {{"key", key.empty() ? "unknown" : key}});
  add_fleet_extremes(out, view);
  add_balance_metrics(out, view);
  for (std::size_t index = 0; index < view.rows.size(); ++index) {
    add_problem_metric(out, view.rows[index]);
    if (index < kMostDevicesWithMetrics) add_fleet_row_metrics(out, view.rows[index], view.now);
  }
  return out.text();
}

}  // namespace holdfast
