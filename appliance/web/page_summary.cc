#include "appliance/web/page_summary.h"

#include "appliance/status/status_text.h"

namespace holdfast {
namespace {

// The three states differ in shape as well as in colour.
Html health_icon(Health health) {
  if (health == Health::ok) return Html::markup(R"(<circle cx="12" cy="12" r="12"/><path d="M7 12.5l3.5 3.5 6.5-7"/>)");
  if (health == Health::waiting) return Html::markup(R"(<circle cx="12" cy="12" r="12"/><path d="M12 6v6.5l4 2.5"/>)");
  return Html::markup(R"(<rect width="24" height="24" rx="5"/><path d="M12 6v7M12 17.5v.1"/>)");
}

}  // namespace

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

}  // namespace holdfast
