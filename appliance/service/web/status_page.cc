#include "appliance/service/web/status_page.h"

#include <fmt/format.h>
#include <fmt/ranges.h>

#include <algorithm>
#include <array>
#include <cmath>
#include <utility>
#include <vector>

#include "appliance/service/status/refill_answer.h"
#include "appliance/service/status/source_notes.h"
#include "appliance/service/status/status_text.h"
#include "appliance/service/status/uplink_answer.h"
#include "appliance/service/status/uplink_text.h"
#include "appliance/service/web/html.h"
#include "appliance/service/web/page_summary.h"
#include "appliance/service/web/read_only_server.h"
#include "forwarder/settings/quantity.h"
#include "spool/base/ascii.h"

namespace holdfast {
namespace {

constexpr std::chrono::seconds kPageRefresh{5};
constexpr double kFillWarning = 0.9;
constexpr std::size_t kHeadlineName = 28;
constexpr std::size_t kMostSectionsBytes = std::size_t{41} << 10;  // the style and the frame take the rest of 50 KiB

constexpr std::size_t kDayRange = 3;
static_assert(kHistoryRanges[kDayRange].id == "24h");

// The SVG's coordinates. The browser stretches them to the available width.
constexpr std::uint64_t kChartWidth = 1200, kChartHeight = 300;

// A round number that is at least `peak` and has a round half.
std::uint64_t axis_maximum(std::uint64_t peak) {
  for (std::uint64_t scale = 1;; scale *= 10) {
    for (const std::uint64_t step : {10U, 16U, 20U, 30U, 40U, 60U, 80U}) {
      if (step * scale >= peak) return step * scale;
    }
  }
}

// Short, to leave the width of a phone to the chart.
std::string axis_label(std::uint64_t value) {
  if (value >= 1'000'000) return fmt::format("{:g}M", static_cast<double>(value) / 1e6);
  return value >= 10'000 ? fmt::format("{}k", value / 1000) : count_text(value);
}

// "20 min", not "20 min 0 s".
std::string span_text(Nanoseconds span) {
  const std::int64_t seconds = span / std::chrono::seconds(1), minutes = seconds / 60, hours = minutes / 60;
  if (hours >= 24 && hours % 24 == 0) return fmt::format("{} d", hours / 24);
  if (hours > 0 && hours < 24 && minutes % 60 == 0) return fmt::format("{} h", hours);
  return hours == 0 && minutes > 0 && seconds % 60 == 0 ? fmt::format("{} min", minutes) : duration_text(span);
}

// How many of kHistoryRanges are worth offering: up to the first that holds the whole history.
std::size_t useful_ranges(const BacklogHistory& history) {
  std::size_t count = 1;
  while (count < kHistoryRanges.size() && history.points(count - 1).size() == kHistoryPoints) ++count;
  return count;
}

struct PageInput {
  const ApplianceStatus& status;
  const HealthReport& report;
  const BacklogHistory& history;
  std::string_view range;  // as requested; may be empty
  bool refresh;
};

std::string_view query_value(std::string_view query, std::string_view name_and_equals) {
  while (!query.empty()) {
    const std::string_view field = take_until(query, "&");
    if (field.starts_with(name_and_equals)) return field.substr(name_and_equals.size());
  }
  return {};
}

// Relative, so that the page also works under a reverse proxy's prefix.
std::string page_link(std::string_view range, bool refresh) {
  return fmt::format("?range={}{}", range, refresh ? "" : "&refresh=off");
}

// Appends "12 queued" to a line of details, unless the count is zero.
void append_count(std::string& details, std::uint64_t count, std::string_view what) {
  if (count > 0) details += fmt::format(" · {} {}", count_text(count), what);
}

std::string page_headline(const HealthReport& report) {
  if (report.health == Health::ok) return "All is well";
  if (report.health == Health::attention) return "Needs attention";
  const std::string& first = report.issues.front().about;
  const bool several = std::ranges::any_of(
      report.issues, [&](const Alert& one) { return one.severity == Health::waiting && one.about != first; });
  const std::string name = first.size() <= kHeadlineName ? first : first.substr(0, kHeadlineName) + "…";
  return fmt::format("Waiting for {}{}", name.empty() ? "the disk" : name, several ? " and others" : "");
}

const char* page_role(const PageInput& page) {
  return page.status.is_gateway ? "gateway" : "device";
}

std::string safety_text(const PageInput& page) {
  DataEffect worst = DataEffect::none;
  for (const Alert& issue : page.report.issues) {
    if (issue.code != "times_untrusted") worst = std::max(worst, issue.code.type().effect);  // it loses no record
  }
  const ApplianceStatus& status = page.status;
  std::string text = page.report.not_ready.empty() ? "" : "New messages may not be accepted. ";
  const std::uint64_t queued = status.spool.in_custody;
  if (worst != DataEffect::none) {
    text += worst == DataEffect::loss ? "Some records were dropped or may be lost" : "Records are at risk";
    return queued == 0 ? text : fmt::format("{}. The backlog is {}", text, counted(queued, "record"));
  }
  if (queued == 0) return text + (status.spool.quarantined == 0 ? "No records are waiting" : "The records are safe");
  text += fmt::format("{} {} safe on this {}", counted(queued, "queued record"), queued == 1 ? "is" : "are",
                      page_role(page));
  std::vector<std::string_view> exceptions;
  if (status.expires) exceptions.emplace_back("expire_after passes");
  if (status.evicts) exceptions.emplace_back("the spool fills");
  if (std::ranges::any_of(status.spool.targets,
                          [](const auto& one) { return one.optional && one.waiting_records > 0; }))
    exceptions.emplace_back("an optional target reaches its backlog limit");
  return exceptions.empty() ? text : fmt::format("{}, unless {}", text, fmt::join(exceptions, " or "));
}

// Whether safety_text() covers what the alert says about the records.
bool has_usual_safety(const Alert& alert) {
  const AlertType type = alert.code.type();
  return type.effect == DataEffect::none &&
         (alert.code.empty() || type.group == AlertGroup::target || alert.safety == kStoredAreSafe);
}

Html summary_section(const PageInput& page) {
  std::vector<Alert> issues = page.report.issues;
  for (Alert& issue : issues) {
    if (has_usual_safety(issue)) issue.safety.clear();
  }
  std::vector<Html> entries = summary_entries(std::move(issues), page.status.monotonic);
  if (entries.empty()) {
    const bool is_empty = page.status.spool.in_custody == 0 && page.status.source_bytes == 0;
    const char* text = is_empty ? "holdfast accepts messages and has nothing left to deliver"
                                : "holdfast accepts messages and is delivering them";
    entries.push_back(summary_entry({"", "", text, "nothing"}));
  } else if (page.status.is_gateway) {
    entries.push_back(html_sentence("commands for this gateway may need `--config` with its file"));
  }
  const Html safety = page.report.issues.empty()
                          ? Html()
                          : Html::markup("<p class=\"safety\">{}</p>", {html_sentence(safety_text(page))});
  return summary_card(page.report.health, page_headline(page.report),
                      Html::markup("{}{}", {safety, bounded_list(entries)}));
}

// `unseen`: it has happened, but holdfast does not know when, as with a delivery by stick.
Html last_event_figure(const char* label, std::optional<Nanoseconds> at, Nanoseconds now, const std::string& note,
                       bool unseen = false) {
  if (at) return key_figure(label, rounded_duration_text(now - *at) + " ago", note);
  return unseen ? key_figure(label, "Unknown", "by stick") : key_figure(label, "Not yet", "since this start");
}

Html received_figure(const ApplianceStatus& status) {
  const auto last = std::ranges::max_element(status.sources, {}, &SourceView::last_received);
  if (last == status.sources.end()) return {};
  return last_event_figure("Last received", last->last_received, status.monotonic, "from " + last->status.name);
}

Html delivered_figure(const ApplianceStatus& status) {
  const auto last =
      std::ranges::max_element(status.targets, {}, [](const TargetView& one) { return one.status.last_delivered; });
  if (last == status.targets.end()) return {};
  const bool delivered = std::ranges::any_of(status.spool.targets, [](const auto& one) { return one.delivered > 0; });
  return last_event_figure("Last delivered", last->status.last_delivered, status.monotonic, "to " + last->status.target,
                           delivered);
}

Html oldest_figure(const PageInput& page) {
  const char* label = "Oldest record";
  const std::optional<Nanoseconds>& age = page.report.oldest_age;
  if (page.status.spool.in_custody == 0) return {};
  if (!age) return key_figure(label, "Unknown", "the clock was changed");
  return key_figure(label, duration_text(*age),
                    page.status.wall.trusted ? "since it arrived" : fmt::format("by the {}'s clock", page_role(page)));
}

Html forecast_figure(const ApplianceStatus& status) {
  std::string note = "at the current rate";
  if (status.bytes_per_second)
    note = fmt::format("at {}/s", bytes_text(static_cast<std::uint64_t>(*status.bytes_per_second)));
  if (status.spool.pressure.paused()) return key_figure("Intake", "Paused", "the spool is full");
  if (status.drained_in) return key_figure("Drained in", duration_text(*status.drained_in), note);
  return status.full_in ? key_figure("Full in", rounded_duration_text(*status.full_in), note) : Html();
}

Html figures_section(const PageInput& page) {
  const SpoolStatus& spool = page.status.spool;
  const std::string percent = fmt::format("{:.0f}%", std::floor(page.report.fill * 100));
  const Html bar = Html::markup("<div class=\"bar {}\"><i style=\"width:{}\"></i></div>",
                                {page.report.fill >= kFillWarning ? "attention" : "ok", percent});
  const char* unit = spool.in_custody == 1 ? "record" : "records";
  std::string size = fmt::format("{}, {}", unit, bytes_text(page.report.backlog_bytes));
  if (page.status.source_bytes > 0) size += fmt::format(", and {} in files", bytes_text(page.status.source_bytes));
  return Html::markup("<section id=\"figures\"><dl>{}{}{}{}{}{}</dl></section>",
                      {received_figure(page.status), delivered_figure(page.status),
                       key_figure("Backlog", count_text(spool.in_custody), size), oldest_figure(page),
                       key_figure("Spool used", percent, bytes_text(spool.disk_bytes) + " on disk", bar),
                       forecast_figure(page.status)});
}

Html history_section(const PageInput& page) {
  const std::size_t shown = choose_range(page.history, page.range);
  const std::size_t offered = useful_ranges(page.history);
  Html links;
  for (std::size_t range = 0; range < offered && offered > 1; ++range)
    links += Html::markup("<a href=\"{}\"{}>{}</a>", {page_link(kHistoryRanges[range].id, page.refresh),
                                                      range == shown ? Html::markup(" aria-current=\"true\"") : Html(),
                                                      kHistoryRanges[range].label});
  return Html::markup(
      "<section id=\"history\"><div class=\"head\"><h2>Backlog over time</h2>"
      "<nav aria-label=\"Time range\">{}</nav></div>{}</section>",
      {links, render_chart(page.history, shown, page.status.spool.in_custody)});
}

std::string endpoint_text(const std::string& type, const std::string& address) {
  return address.empty() ? type : type + " · " + address;
}

// Empty or zero if the source does not report it.
template <typename Map>
typename Map::mapped_type source_field(const Map& fields, std::string_view name) {
  const auto found = fields.find(name);
  return found == fields.end() ? typename Map::mapped_type() : found->second;
}

void append_source_notes(const SourceStatus& status, Html& note) {
  constexpr std::size_t kShownNoteBytes = 600;  // more could push the row off the page
  std::size_t bytes = 0;
  for (const std::string& line :
       source_notes(source_field(status.labels, "topics"), source_field(status.labels, "waiting"),
                    source_field(status.labels, "session_expiry"))) {
    if (!note.source().empty()) note += Html::markup("<br>");
    bytes += line.size();
    if (bytes > kShownNoteBytes) {
      note += Html::markup("Run <code>holdfast status</code> for the other filters.");
      return;
    }
    note += Html(line);
  }
}

Html source_note(const SourceView& source, Nanoseconds now) {
  // `status` lists every cause. More than these could push the row off the page.
  constexpr std::size_t kShownCauses = 4;
  Html note;
  if (source.last_received)
    note = html_sentence("last received " + rounded_duration_text(now - *source.last_received) + " ago");
  append_source_notes(source.status, note);
  std::size_t shown = 0;
  for (const RefusedRequests& refused : source.status.refused_requests) {
    if (refused.producers.empty() || ++shown > kShownCauses) continue;
    note += Html::markup("{}{} refused, last {} ago, from {}: {}; {}.",
                         {note.source().empty() ? Html() : Html::markup("<br>"), counted(refused.count, "request"),
                          rounded_duration_text(std::max(Nanoseconds(0), now - refused.last)),
                          producers_text(refused.producers), refused.cause_text(), refused.action});
  }
  if (shown > kShownCauses) note += Html::markup("<br>Run <code>holdfast status</code> for the other causes.");
  return note;
}

Html sources_section(const PageInput& page) {
  std::vector<PageRow> rows;
  for (const SourceHealthEntry& source : page.report.sources) {
    std::string details = rate_text(source.view.per_second);
    append_count(details, source.verdicts.accepted, "accepted");
    append_count(details, source.verdicts.duplicates(), "repeated");
    append_count(details, source.verdicts.refused + source.verdicts.conflicts, "rejected");
    const SourceStatus& status = source.view.status;
    append_count(details, status.ignored, "ignored");
    append_count(details, status.pending,
                 status.labels.contains("directory") ? "waiting in the directory" : "waiting at the source");
    if (status.labels.contains("listen"))
      append_count(details, source_field(status.counters, "connections"), "connected");
    for (const auto& [counter, what] : kSourceCounts) {
      if (const std::uint64_t count = source_field(status.counters, counter); count > 0)
        details += fmt::format(" · {}: {}", what, count_text(count));
    }
    rows.push_back({status.name, source.condition.health, std::string(source.condition.word), std::move(details),
                    source_note(source.view, page.status.monotonic),
                    endpoint_text(source.view.type, source.view.address)});
  }
  return rows_section("sources", "Sources", std::move(rows));
}

Html target_note(const TargetHealthEntry& entry, Nanoseconds now) {
  if (!entry.view) return {};
  const ForwarderStatus& target = entry.view->status;
  Html note;
  const auto add = [&](std::string_view sentence) { note += Html::markup("{} ", {html_sentence(sentence)}); };
  if (const std::string wait = link_wait_text(link_answer(target.link)); !wait.empty()) add(wait);
  if (!entry.waits_for_uplink && target.next_attempt && *target.next_attempt - now >= std::chrono::seconds(1))
    add("next attempt in " + duration_text(*target.next_attempt - now));
  if (target.last_delivered) add("last delivered " + rounded_duration_text(now - *target.last_delivered) + " ago");
  return note;
}

Html targets_section(const PageInput& page) {
  std::vector<PageRow> rows;
  for (const TargetHealthEntry& target : page.report.targets) {
    std::string details = rate_text(target.view ? target.view->per_second : 0);
    append_count(details, target.queue.waiting_records, "queued");
    append_count(details, target.queue.delivered, "delivered");
    append_count(details, target.queue.rejected, "rejected");
    append_count(details, target.queue.left_without_now, "skipped");
    if (target.view && !target.view->status.link.uplink.empty())
      details += " · over " + target.view->status.link.uplink;
    for (const TransfersView& parts : page.status.transfers) {
      if (parts.target == target.queue.name)
        details += " · " + transfers_text(parts.records, parts.bytes, parts.arrived_bytes);
    }
    if (target.queue.optional) details += " · optional";
    rows.push_back({target.queue.name, target.condition.health, std::string(target.condition.word), std::move(details),
                    target_note(target, page.status.monotonic),
                    target.view ? endpoint_text(target.view->type, target.view->address) : ""});
  }
  return rows_section("targets", "Targets", std::move(rows));
}

PageRow uplink_row(const UplinkStatus& uplink, const WallTime& now) {
  const Json fields = uplink_answer(uplink, now);
  const Health closed = uplink.reason == UplinkReason::link_down ? Health::waiting : Health::ok;
  PageRow row{uplink.name, closed, uplink.state == UplinkState::closed ? "closed" : "urgent only"};
  if (uplink.state == UplinkState::open) row = {uplink.name, Health::ok, "open"};
  if (uplink.needs_clock || !uplink.state_error.empty()) row.health = Health::attention;
  row.note = html_sentence(uplink_condition_text(fields));
  for (const std::string& detail : uplink_detail_texts(fields))
    row.note += Html::markup("<br>{}", {html_sentence(detail)});
  return row;
}

Html uplinks_section(const PageInput& page) {
  std::vector<PageRow> rows;
  rows.reserve(page.status.uplinks.size());
  for (const UplinkStatus& uplink : page.status.uplinks) rows.push_back(uplink_row(uplink, page.status.wall));
  return rows_section("uplinks", "Uplinks", std::move(rows));
}

const char* quarantine_meaning(Reason reason) {
  switch (reason) {
    case Reason::no_route:
      return "No route matches the subject.";
    case Reason::too_large:
    case Reason::oversize:
      return "Too large for the spool or a target.";
    case Reason::not_json:
      return "The payload is not JSON, so its id cannot be read.";
    case Reason::field_missing:
      return "The payload lacks its id, or the fields that a target stores.";
    case Reason::no_identity:
    case Reason::field_null:
    case Reason::field_empty:
      return "The message has no id.";
    case Reason::conflict:
    case Reason::exists_otherwise:
      return "Another message has the same id and different content.";
    case Reason::damaged:
      return "Corrupted on the disk.";
    case Reason::rejected:
      return "A target rejected the content.";
    case Reason::bad_time:
      return "Its own time cannot be read. Correct the time settings of its source, and requeue it.";
    case Reason::partly_stored:
      return "A target refused some items, and may have stored the others.";
    default:
      return "";  // rare; the manual page explains every code
  }
}

Html quarantine_section(const PageInput& page) {
  std::vector<PageRow> rows;
  rows.reserve(page.status.spool.quarantined_by_reason.size());
  for (const auto& [reason, records] : page.status.spool.quarantined_by_reason)
    rows.push_back(
        {std::string(reason_text(reason)), Health::attention, counted(records, "record"), quarantine_meaning(reason)});
  return rows_section("quarantine", "Quarantine", std::move(rows));
}

Html dropped_section(const PageInput& page) {
  const Totals totals = without_copies(page.status.spool.totals);
  std::vector<PageRow> rows;
  if (totals.expired > 0)
    rows.push_back(
        {"expired", Health::waiting, counted(totals.expired, "record"), "Not delivered within expire_after."});
  if (totals.evicted > 0)
    rows.push_back(
        {"evicted", Health::waiting, counted(totals.evicted, "record"), "Dropped because the spool was full."});
  return rows_section("dropped", "Dropped", std::move(rows));
}

Html kept_section(const PageInput& page) {
  std::vector<PageRow> rows;
  if (const KeptStatus& kept = page.status.spool.kept; kept.enabled)
    rows.push_back({"kept", Health::ok, bytes_text(kept.bytes), as_sentence(kept_reach_text(kept))});
  for (const RefillStatus& refill : page.status.refills) {
    if (has_ended(refill.state) && &refill != &page.status.refills.back()) continue;
    rows.push_back(
        {refill_id_text(refill.id), refill.state == RefillState::incomplete ? Health::waiting : Health::ok,
         std::string(refill_state_name(refill.state)),
         fmt::format("To {} · {}", fmt::join(refill.targets, ", "), refill_progress_text(refill_json(refill))),
         refill.detail.empty() ? Html() : html_sentence(refill.detail)});
  }
  return rows_section("kept", "Kept records and refills", std::move(rows));
}

// In the order in which they appear.
constexpr std::array kPageSections{summary_section, figures_section,    sources_section, targets_section,
                                   uplinks_section, quarantine_section, dropped_section, kept_section};

Html page_footer(const PageInput& page) {
  const ApplianceStatus& status = page.status;
  const std::string_view range = page.range.empty() ? "" : kHistoryRanges[choose_range(page.history, page.range)].id;
  return Html::markup(
      "<footer><p>Running for {}. Source and target counts are since this start.</p><p>{} clock: {}{}.</p>"
      "<p><a href=\"{}\">{}</a> · <a href=\"metrics\">Metrics</a></p></footer>",
      {duration_text(status.uptime), status.is_gateway ? "Gateway" : "Device",
       wall_text(status.wall.since_1970.count()), status.wall.trusted ? "" : ", not synchronised",
       page_link(range, !page.refresh), page.refresh ? "Stop refreshing" : "Refresh automatically"});
}

}  // namespace

std::size_t choose_range(const BacklogHistory& history, std::string_view id) {
  const std::size_t useful = useful_ranges(history);
  for (std::size_t range = 0; range < useful; ++range) {
    if (kHistoryRanges[range].id == id) return range;
  }
  return std::min(useful - 1, kDayRange);
}

Html render_chart(const BacklogHistory& history, std::size_t range, std::uint64_t records) {
  const std::vector<HistoryPoint>& points = history.points(range);
  const std::uint64_t steps = std::max<std::size_t>(points.size(), 1);
  std::uint64_t peak = records;
  for (const HistoryPoint& point : points) peak = std::max<std::uint64_t>(peak, point.records);
  const std::uint64_t top = axis_maximum(peak);
  const auto height = [&](std::uint64_t value) { return kChartHeight - value * kChartHeight / top; };

  std::string line, restarts;
  for (std::size_t index = 0; index < points.size(); ++index) {
    const std::uint64_t x = index * kChartWidth / steps;
    line += fmt::format("{},{} ", x, height(points[index].records));
    if (points[index].restarted) restarts += fmt::format("M{},0V{}", x, kChartHeight);
  }
  line += fmt::format("{},{}", kChartWidth, height(records));

  const std::string span = span_text(kHistoryRanges[range].step * static_cast<std::int64_t>(steps));
  return Html::markup(
      "<div class=\"chart\"><div class=\"y\"><span>{}</span><span>{}</span><span>0</span></div>"
      "<svg viewBox=\"0 0 1200 300\" preserveAspectRatio=\"none\" role=\"img\" aria-label=\"{}\">"
      "<path class=\"grid\" d=\"M0,0H1200M0,150H1200M0,300H1200\"/><polygon points=\"0,300 {} 1200,300\"/>"
      "<path class=\"restart\" d=\"{}\"/><polyline points=\"{}\"/></svg>"
      "<div class=\"x\"><span>{} ago</span><span>now</span></div>{}</div>",
      {axis_label(top), axis_label(top / 2),
       fmt::format("Backlog over {} of running time: peak {}, now {}", span, count_text(peak), count_text(records)),
       line, restarts, line, span,
       restarts.empty() ? Html() : Html::markup("<p class=\"key\">Restart; downtime is left out</p>")});
}

std::string render_status_page(const ApplianceStatus& status, const HealthReport& report, const BacklogHistory& history,
                               std::string_view query, const Html& gateway_sections,
                               const BoundedHtml& feature_sections) {
  const PageInput page{status, report, history, query_value(query, "range="), query_value(query, "refresh=") != "off"};
  const std::string& site = status.configured_site.empty() ? status.site : status.configured_site;
  Html sections;
  for (const auto& section : kPageSections) sections += section(page);
  const Html chart = history_section(page);
  sections += gateway_sections;
  const std::size_t used = sections.source().size() + chart.source().size();
  if (feature_sections) sections += feature_sections(kMostSectionsBytes - std::min(used, kMostSectionsBytes));
  sections += chart;
  return page_document({fmt::format("{} · {} · holdfast", page_headline(report), site), site, status.version,
                        page.refresh ? kPageRefresh : std::chrono::seconds(0), sections, page_footer(page)});
}

}  // namespace holdfast
