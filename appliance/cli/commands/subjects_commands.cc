// `holdfast subjects` and `holdfast subjects forget`.

#include <fmt/format.h>

#include <algorithm>

#include "appliance/cli/client/session.h"
#include "appliance/cli/tree/command_tree.h"
#include "appliance/service/status/status_text.h"
#include "appliance/service/subjects/subject_watch.h"
#include "appliance/service/terminal/console.h"
#include "appliance/service/terminal/terminal_text.h"
#include "forwarder/settings/quantity.h"
#include "spool/record/subject.h"

namespace holdfast {
namespace {

std::string subjects_table(const Json::List& subjects) {
  const bool has_sites = std::ranges::any_of(subjects, [](const Json& one) { return !one["site"].is_null(); });
  const auto time = [](const Json& seconds) { return Nanoseconds(std::chrono::seconds(seconds.count())); };
  std::vector<TableLine> lines{{"SITE", "SUBJECT", "LAST MESSAGE", "COUNT", "EXPECTED"}};
  for (const Json& one : subjects) {
    const std::string every = one["every_s"].is_null() ? "-" : "every " + exact_duration_text(time(one["every_s"]));
    const char* never = one["only_retained"].flag() ? "only retained" : "never";
    lines.push_back({one["site"].is_null() ? "-" : one["site"].text(), one["subject"].text(),
                     one["age_s"].is_null() ? never : duration_text(time(one["age_s"])) + " ago",
                     count_text(one["count"].count()), every + (one["overdue"].flag() ? ", overdue" : "")});
  }
  if (!has_sites) std::ranges::for_each(lines, [](TableLine& line) { line.erase(line.begin()); });
  return aligned_table(lines);
}

// A pattern with a typing error raises no alert.
void say_unmatched_patterns(const Config& config, const Json::List& subjects) {
  for (const Expectation& rule : expectations_of(config)) {
    for (const std::string& pattern : rule.subjects) {
      const auto matches = [&](const Json& one) { return subject_matches(pattern, one["subject"].text()); };
      if (std::ranges::none_of(subjects, matches))
        say(fmt::format("No subject matches {} of [[expect]] yet, so it watches nothing.", escape_line(pattern)));
    }
  }
}

int list_subjects(const CommonOptions& options, Respondent& respondent, const Config& config) {
  Json::List subjects;
  Json after;
  do {
    const auto page = respondent.ask("subjects list", Json::Fields{{"after", after}});
    if (!page) return fail(page.error(), exit_code(page.error()));
    std::ranges::copy((*page)["subjects"].list(), std::back_inserter(subjects));
    after = (*page)["next"];
  } while (!after.is_null());
  std::ranges::stable_partition(subjects, [](const Json& one) { return one["overdue"].flag(); });
  if (options.json) {
    put(escape_json(pretty_json_text(Json::Fields{{"running", respondent.is_running()}, {"subjects", subjects}})) +
        '\n');
  } else if (subjects.empty()) {
    say("No message has been accepted yet.");
  } else {
    put(subjects_table(subjects));
  }
  if (!options.json) say_unmatched_patterns(config, subjects);
  return kExitGood;
}

int forget_subjects(const CommonOptions& options, Respondent& respondent, const Json& arguments) {
  const auto answer = respondent.ask("subjects forget", arguments);
  if (!answer) return fail(answer.error(), exit_code(answer.error()));
  if (!respondent.is_running()) note_offline("subjects forget", arguments, *answer);
  put(options.json ? pretty_json_text(*answer) + '\n'
                   : counted((*answer)["changed"].count(), "subject") + " forgotten\n");
  if ((*answer)["still_expected"].flag())
    say("An [[expect]] names it without a wildcard, so it is expected again. Remove it there, and reload.");
  return kExitGood;
}

}  // namespace

void add_subjects_commands(CommandTree& tree) {
  CLI::App* list = tree.add_configured(tree.root(), "subjects", "List the subjects, and when each was last heard",
                                       "  holdfast subjects\n  holdfast subjects forget tele/well-3/SENSOR\n\n"
                                       "Overdue subjects come first; see `holdfast add --expect-every`.");
  list->require_subcommand(0, 1);
  CLI::App* forget = tree.add_configured(*list, "forget", "Stop watching a subject until it is heard again",
                                         "  holdfast subjects forget tele.well-3.SENSOR\n"
                                         "  holdfast subjects forget '>' --site truck-07 -c hub/gateway.toml");
  const auto typed = std::make_shared<std::pair<std::string, std::string>>();
  forget->add_option("subject", typed->first, "A subject, a pattern or an MQTT filter")
      ->required()
      ->type_name("SUBJECT");
  forget->add_option("--site", typed->second, "At a gateway, only for this site")->type_name("SITE");
  for (CLI::App* command : {list, forget}) {
    tree.add_json(command);
    tree.add_key_file(command);
  }
  tree.on_run(list, [&tree] {
    return with_respondent(
        tree.common(), [&](Respondent& to, const Config& config) { return list_subjects(tree.common(), to, config); });
  });
  tree.on_run(forget, [&tree, typed] {
    const Json arguments =
        Json::Fields{{"subject", typed->first}, {"site", typed->second.empty() ? Json() : typed->second}};
    return with_respondent(
        tree.common(), [&](Respondent& to, const Config&) { return forget_subjects(tree.common(), to, arguments); });
  });
}

}  // namespace holdfast
