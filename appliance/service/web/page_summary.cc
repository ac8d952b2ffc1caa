#include "appliance/service/web/page_summary.h"

#include <algorithm>
#include <functional>
#include <set>

#include "appliance/service/status/status_text.h"
#include "forwarder/settings/quantity.h"

namespace holdfast {
namespace {

// The three states differ in shape as well as in colour.
Html health_icon(Health health) {
  if (health == Health::ok) return Html::markup(R"(<circle cx="12" cy="12" r="12"/><path d="M7 12.5l3.5 3.5 6.5-7"/>)");
  if (health == Health::waiting) return Html::markup(R"(<circle cx="12" cy="12" r="12"/><path d="M12 6v6.5l4 2.5"/>)");
  return Html::markup(R"(<rect width="24" height="24" rx="5"/><path d="M12 6v7M12 17.5v.1"/>)");
}

}  // namespace

Html bounded_list(const std::vector<Html>& items, std::size_t most_bytes) {
  Html list;
  std::size_t omitted = 0;
  for (const Html& item : items) {
    const Html entry = Html::markup("<li>{}</li>", {item});
    if (list.source().size() + entry.source().size() <= most_bytes) {
      list += entry;
    } else {
      ++omitted;
    }
  }
  if (omitted > 0)
    list += Html::markup("<li>{} more not shown. Run <code>holdfast status</code>.</li>", {count_text(omitted)});
  return Html::markup("<ul>{}</ul>", {list});
}

Html rows_section(const char* id, const char* title, std::vector<PageRow> rows, std::size_t most_bytes,
                  const Html& attributes) {
  if (rows.empty()) return {};
  std::ranges::stable_sort(rows, std::greater(), &PageRow::health);
  std::vector<Html> items;
  for (const PageRow& row : rows) {
    Html item = Html::markup("<div class=\"head\"><b>{}</b><span class=\"badge {}\">{}</span></div>",
                             {row.name, health_name(row.health), row.badge});
    for (const Html& line : {Html(row.endpoint), Html(row.details), row.note}) {
      if (!line.source().empty()) item += Html::markup("<small>{}</small>", {line});
    }
    items.push_back(std::move(item));
  }
  return Html::markup("<section id=\"{}\" class=\"rows\"{}><h2>{}</h2>{}</section>",
                      {id, attributes, title, bounded_list(items, most_bytes)});
}

Html key_figure(const char* label, const std::string& value, const std::string& note, const Html& bar) {
  return Html::markup("<div><dt>{}</dt><dd><b>{}</b>{}<small>{}</small></dd></div>", {label, value, bar, note});
}

Html summary_card(Health health, std::string_view headline, const Html& body) {
  return Html::markup(
      R"(<section id="summary" class="{}"><h1><svg viewBox="0 0 24 24" aria-hidden="true">{}</svg>{}</h1>{}</section>)",
      {health_name(health), health_icon(health), headline, body});
}

Html summary_entry(const Alert& alert, Nanoseconds now) {
  const std::string age = alert.cause.empty() ? alert_age_text(alert.age(now)) : "";  // else the problem has it
  Html entry = Html::markup("<p>{}</p>", {html_sentence(as_sentence(alert.problem) + age)});
  if (!alert.safety.empty()) entry += Html::markup("<p>{}</p>", {html_sentence(alert.safety)});
  if (!alert.action.empty())
    entry += Html::markup("<p class=\"action\"><b>What to do:</b> {}</p>", {html_sentence(alert.action)});
  return entry;
}

std::vector<Html> summary_entries(std::vector<Alert> alerts, Nanoseconds now) {
  std::set<std::string> said;
  std::vector<Html> entries;
  entries.reserve(alerts.size());
  for (Alert& alert : alerts) {
    if (!alert.is_loss() && !said.insert(alert.safety).second) alert.safety.clear();
    entries.push_back(summary_entry(alert, now));
  }
  return entries;
}

}  // namespace holdfast
