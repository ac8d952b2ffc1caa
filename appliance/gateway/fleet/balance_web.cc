#include "appliance/gateway/fleet/balance_web.h"

#include <fmt/format.h>

#include <algorithm>
#include <array>

#include "appliance/gateway/fleet/balance_text.h"
#include "appliance/service/status/status_text.h"
#include "forwarder/settings/quantity.h"

namespace holdfast {
namespace {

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

}  // namespace

Nanoseconds time_line_span(const FleetView& view) {
  Nanoseconds longest{0};
  for (const FleetRow& row : view.rows) {
    longest = std::max(longest, view.now - row.balance.complete_until.value_or(view.now));
    for (const SiteLoss& loss : row.balance.losses) longest = std::max(longest, view.now - loss.until);
  }
  const auto* const fits = std::ranges::upper_bound(kTimeLineSpans, longest + longest / 10);
  return fits == kTimeLineSpans.end() ? kTimeLineSpans.back() : *fits;
}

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

}  // namespace holdfast
