#include "appliance/cli/verbs.h"

#include <fmt/format.h>
#include <unistd.h>

#include <cstdio>
#include <optional>

#include "appliance/base/systemd.h"
#include "appliance/cli/console.h"
#include "appliance/cli/report.h"
#include "appliance/cli/respondent.h"
#include "appliance/config/config_file.h"
#include "appliance/config/surroundings.h"
#include "appliance/control/commands.h"

namespace holdfast {
namespace {

// The bad records that one answer of `spool verify --json` lists; the rest are counted.
constexpr std::size_t kMostBad = 10'000;

Json finding_fields(const Finding& finding) {
  return Json::Fields{{"line", finding.line}, {"key", finding.key}, {"text", finding.text}};
}

int print_answer(const CommonOptions& options, const std::string& command, const Json& answer) {
  put(options.json ? pretty_json_text(answer) + '\n' : report_text(command, answer));
  if (command == "status" && !answer["running"].flag()) return kExitTemporary;
  if (command == "status") return answer["on_hold"].flag() ? kExitFailed : kExitGood;
  if (command == "audit") return answer["balanced"].flag() && answer["lost"].count() == 0 ? kExitGood : kExitFailed;
  return answer["stayed"].count() > 0 ? kExitFailed : kExitGood;
}

// What was moved or given up without the appliance goes to the system's journal, where the appliance's log is.
void note_offline(const std::string& command, const Json& arguments, const Json& answer) {
  if (right_of(command) != Right::change || answer["changed"].is_null()) return;
  const std::string what = about(arguments), why = arguments["reason"].text();
  const std::string line =
      fmt::format("offline operator command command=\"{}\"{} uid={} dry_run={} records={}{}", command,
                  what.empty() ? "" : " about=\"" + what + '"', ::getuid(), answer["dry_run"].flag() ? "yes" : "no",
                  answer["changed"].count(), why.empty() ? "" : " reason=\"" + why + '"');
  if (!tell_journal(line)) say("holdfast: " + line);
}

// Piece by piece, so that neither side has all of a large spool in hand, and the operator sees what is bad as it is
// found.
int verify(Respondent& respondent, const CommonOptions& options) {
  Json all{Json::List()};
  std::uint64_t bad = 0;
  Json arguments;
  arguments.set("limit", 1000);
  do {
    const auto answer = respondent.ask("spool verify", arguments);
    if (!answer) return fail(answer.error(), exit_code(answer.error()));
    if (!options.json) put(report_text("spool verify", *answer));
    for (const Json& one : (*answer)["bad"].list()) {
      if (++bad <= kMostBad) all.add(one);
    }
    arguments.set("after", (*answer)["next"].count());
  } while (arguments["after"].count() != 0);
  const Json result = Json::Fields{{"good", bad == 0}, {"bad_records", bad}, {"bad", std::move(all)}};
  if (options.json) put(pretty_json_text(result) + '\n');
  say(bad == 0   ? "all records are readable"
      : bad == 1 ? "1 record is unreadable; check the disk and run `holdfast audit`"
                 : fmt::format("{} records are unreadable; check the disk and run `holdfast audit`", bad));
  return bad == 0 ? kExitGood : kExitFailed;
}

}  // namespace

int check(const CommonOptions& options) {
  LoadedConfig loaded = load_config(options.config);
  if (loaded.ok()) {
    Findings around;
    if (!guard_secrets()) return kExitTemporary;
    check_surroundings(loaded.config, around);
    loaded.errors = around.errors();
    for (Finding& finding : around.warnings()) loaded.warnings.push_back(std::move(finding));
  }
  if (options.json) {
    Json answer;
    answer.set("good", loaded.ok());
    answer.set("errors", json_list(loaded.errors, finding_fields));
    answer.set("warnings", json_list(loaded.warnings, finding_fields));
    put(pretty_json_text(answer) + '\n');
    return loaded.ok() ? kExitGood : kExitUsage;
  }
  tell_errors(options.config, loaded);
  for (const Finding& finding : loaded.warnings) say(finding_text(options.config, finding) + " (warning)");
  if (!loaded.ok()) return kExitUsage;
  put(fmt::format("{}: valid; sources {}, targets {}, routes {}\n", options.config, loaded.config.sources.size(),
                  loaded.config.targets.size(), loaded.config.routes.size()));
  return kExitGood;
}

int target_schema(const CommonOptions& options, const std::string& name) {
  const auto config = good_config(options.config);
  if (!config) return kExitUsage;
  const TargetConfig* target = find_target(*config, name);
  if (target == nullptr) {
    say(fmt::format("holdfast: target \"{}\" not found in {}", name, options.config));
  } else if (const auto schema = target->factory->schema()) {
    put(*schema);
    return kExitGood;
  } else {
    say(fmt::format("holdfast: target \"{}\" has no schema; only database targets have one", name));
  }
  return kExitUsage;
}

int operate(const CommonOptions& options, const std::string& command, const Json& arguments) {
  const auto config = good_config(options.config);
  if (!config) return kExitUsage;
  if (!guard_secrets()) return kExitTemporary;
  const auto respondent = Respondent::find(*config, options.key_file);
  if (!respondent) return fail(respondent.error(), exit_code(respondent.error()));
  const bool running = (*respondent)->is_running();
  const bool orders = command.starts_with("target ");
  if (!running && !orders) say("holdfast: the service is not running; using the spool on disk");
  if (command == "spool verify") return verify(**respondent, options);
  const auto answer = (*respondent)->ask(command, arguments);
  if (answer.ok() && !running) note_offline(command, arguments, *answer);
  if (answer.ok()) return print_answer(options, command, *answer);
  return fail(answer.error(), command == "status" && !running ? kExitTemporary : exit_code(answer.error()));
}

}  // namespace holdfast
