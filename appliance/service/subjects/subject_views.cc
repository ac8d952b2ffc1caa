#include "appliance/service/subjects/subject_views.h"

#include <fmt/format.h>

#include <algorithm>
#include <tuple>

#include "appliance/service/control/commands.h"
#include "appliance/service/status/status_text.h"
#include "appliance/service/terminal/terminal_text.h"
#include "forwarder/settings/quantity.h"

namespace holdfast {
namespace {

constexpr std::size_t kMostNamedBytes = 400;      // a notification cuts a problem at 600
constexpr std::size_t kMostSubjectIds = 200;      // each takes about 70 bytes of the notifier's file
constexpr std::size_t kMostShownSubjects = 48;    // more would bury the rest of a narrow page
constexpr std::size_t kSubjectsFrameBytes = 400;  // of the section without its rows

std::string subject_label(const ListedSubject& entry) {
  const std::string_view subject = entry.is_secret ? "(a relayed path)" : entry.subject();  // U7
  return escape_line(fmt::format("{}{}{}", subject, entry.site().empty() ? "" : " at ", entry.site()));
}

Nanoseconds subject_age(const ListedSubject& entry, Nanoseconds now) {
  return std::max(now - entry.last, Nanoseconds(0));
}

// The first `count` are in order.
std::vector<const ListedSubject*> first_subjects(std::vector<const ListedSubject*> entries, std::size_t count,
                                                 const auto& rank) {
  const auto end = entries.begin() + static_cast<std::ptrdiff_t>(std::min(count, entries.size()));
  std::ranges::partial_sort(entries, end, {}, rank);
  entries.erase(end, entries.end());
  return entries;
}

// Those that fell silent last come first, so that a further notification names the new one.
Alert silence_alert(const std::vector<const ListedSubject*>& overdue) {
  Alert alert{"subjects_silent", "", "", "", Health::attention, true, kStoredAreSafe};
  const auto newest = first_subjects(overdue, kMostSubjectIds, [](const ListedSubject* one) {
    return std::tuple(one->silence - one->rule->every, -one->last, one->id);
  });
  std::string names;
  std::size_t named = 0;
  for (const ListedSubject* entry : newest) {
    alert.subject_ids.push_back(entry->id);
    if (names.size() >= kMostNamedBytes || named == 10) continue;
    names.append(named++ == 0 ? "" : ", ").append(subject_label(*entry));
  }
  const ListedSubject& first = *newest.front();
  const bool is_one = overdue.size() == 1;
  alert.logged_problem = counted(overdue.size(), "expected subject") + (is_one ? " is silent" : " are silent");
  alert.problem = is_one ? fmt::format("subject {} {}, and is expected every {}", names,
                                       first.count == 0 ? "has never been heard" : "is silent",
                                       exact_duration_text(first.rule->every))
                         : fmt::format("{}: {}", alert.logged_problem, names);
  if (named < overdue.size()) alert.problem += fmt::format(" and {} more", count_text(overdue.size() - named));
  alert.action =
      "see `holdfast subjects`, and check the sensor. If it was taken away, run `holdfast subjects forget SUBJECT`";
  return alert;
}

// A line through each run of slots with a message, the present one at the right.
std::string strip_path(std::uint64_t strip) {
  const auto has = [strip](int slot) { return slot < kStripSlots && (strip >> (kStripSlots - 1 - slot) & 1U) != 0; };
  std::string path;
  for (int slot = 0; slot < kStripSlots; ++slot) {
    const int from = slot;
    while (has(slot)) ++slot;
    if (slot > from) path += fmt::format("M{} .5h{}", from, slot - from);
  }
  return path;
}

Html subject_row(const ListedSubject& entry, Nanoseconds now) {
  std::string details = entry.count == 0 ? "never heard"
                                         : fmt::format("{} ago · {}", rounded_duration_text(subject_age(entry, now)),
                                                       counted(entry.count, "message"));
  if (entry.is_overdue) details += " · overdue";
  return Html::markup(R"(<li{}><p>{}</p><small>{}</small><svg viewBox="0 0 48 1" preserveAspectRatio="none">)"
                      R"(<path d="{}"/></svg></li>)",
                      {entry.is_overdue ? Html::markup(R"( class="attention")") : Html(), subject_label(entry), details,
                       strip_path(entry.strip_at(now))});
}

}  // namespace

std::vector<Alert> subject_alerts(const SubjectList& list) {
  std::vector<const ListedSubject*> overdue;
  for (const ListedSubject& entry : list.watched()) {
    if (entry.is_overdue) overdue.push_back(&entry);
  }
  std::vector<Alert> alerts;
  if (!overdue.empty()) alerts.push_back(silence_alert(overdue));
  if (list.has_refused_watched())
    alerts.push_back({"subjects_silent", "limit",
                      "the list of subjects is full, so further ones that match [[expect]] are not watched",
                      "use narrower patterns, or watch the subjects on each device", Health::attention, false,
                      kStoredAreSafe});
  return alerts;
}

Json subjects_answer(const SubjectList& list, std::string_view after, Nanoseconds now) {
  std::vector<const ListedSubject*> rest = list.all();
  std::erase_if(rest, [after](const ListedSubject* one) { return to_hex(as_bytes(one->name)) <= after; });
  const auto page =
      first_subjects(rest, kMaxPage, [](const ListedSubject* one) { return std::string_view(one->name); });
  const auto seconds = [](Nanoseconds time) { return Json(std::int64_t{time / std::chrono::seconds(1)}); };
  const auto fields = [&](const ListedSubject* one) {
    return Json::Fields{{"subject", one->subject()},
                        {"site", one->site().empty() ? Json() : one->site()},
                        {"age_s", one->count == 0 ? Json() : seconds(subject_age(*one, now))},
                        {"count", one->count},
                        {"only_retained", one->count == 0 && one->was_retained},
                        {"every_s", one->rule == nullptr ? Json() : seconds(one->rule->every)},
                        {"overdue", one->is_overdue}};
  };
  // In hexadecimal, because JSON would alter a name that is not UTF-8.
  return Json::Fields{{"subjects", json_list(page, fields)},
                      {"next", page.size() < rest.size() ? to_hex(as_bytes(page.back()->name)) : Json()}};
}

Html subjects_section(const SubjectList& list, Nanoseconds now, std::size_t most_bytes) {
  std::vector<const ListedSubject*> watched = list.all();
  const std::size_t total = watched.size();
  std::erase_if(watched, [](const ListedSubject* one) { return one->rule == nullptr; });  // U7
  if (watched.empty() || most_bytes < kSubjectsFrameBytes) return {};
  const auto rank = [](const ListedSubject* one) {
    return std::tuple(!one->is_overdue, one->is_secret, std::string_view(one->name));
  };
  Html rows;
  std::size_t shown = 0;
  for (const ListedSubject* entry : first_subjects(watched, kMostShownSubjects, rank)) {
    const Html row = subject_row(*entry, now);
    if (rows.source().size() + row.source().size() + kSubjectsFrameBytes > most_bytes) break;
    rows += row;
    ++shown;
  }
  const Html more = shown == total
                        ? Html()
                        : Html::markup("<small>And {} more. <code>holdfast subjects</code> lists all.</small>",
                                       {count_text(total - shown)});
  return Html::markup(
      R"(<section id="subjects"><h2>Subjects</h2><small>Each strip shows the half hours of the last day )"
      "in which a message came.</small><ul>{}</ul>{}</section>",
      {rows, more});
}

}  // namespace holdfast
