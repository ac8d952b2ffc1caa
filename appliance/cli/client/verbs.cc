#include "appliance/cli/client/verbs.h"

#include <fmt/format.h>
#include <sys/stat.h>
#include <unistd.h>

#include <algorithm>
#include <cstdio>
#include <optional>

#include "appliance/base/systemd.h"
#include "appliance/cli/client/gateway_hooks.h"
#include "appliance/cli/client/record_output.h"
#include "appliance/cli/client/report.h"
#include "appliance/cli/client/session.h"
#include "appliance/cli/client/source_survey.h"
#include "appliance/service/config/any_config.h"
#include "appliance/service/config/config_file.h"
#include "appliance/service/control/schema_request.h"
#include "appliance/service/control/commands.h"
#include "appliance/service/status/status_text.h"
#include "appliance/service/terminal/console.h"
#include "appliance/service/terminal/progress_bar.h"
#include "appliance/service/terminal/terminal.h"
#include "appliance/service/terminal/terminal_text.h"
#include "forwarder/settings/quantity.h"
#include "forwarder/target_tables.h"

namespace holdfast {
namespace {

// The bad records that one answer of `spool verify --json` lists; the rest are counted.
constexpr std::size_t kMostBad = 10'000;

// Piece by piece, so that neither side has all of a large spool in hand, and the operator sees what is bad as it is
// found.
int verify(Respondent& respondent, const CommonOptions& options) {
  Json all{Json::List()};
  std::uint64_t bad = 0, examined = 0, repaired = 0;
  ProgressBar bar(find_command("spool verify").progress, records_to_examine(respondent, "spool verify"));
  Json arguments;
  arguments.set("limit", 1000);
  do {
    const auto answer = respondent.ask("spool verify", arguments);
    if (!answer || !(*answer)["bad"].list().empty()) bar.erase();
    if (!answer) return fail(answer.error(), exit_code(answer.error()));
    if (!options.json) put(report_text("spool verify", *answer));
    for (const Json& one : (*answer)["bad"].list()) {
      if (++bad <= kMostBad) all.add(one);
    }
    examined += (*answer)["examined"].count();
    repaired = std::max(repaired, (*answer)["repaired_packs"].count());
    bar.update(examined);
    arguments.set("after", (*answer)["next"].count());
  } while (arguments["after"].count() != 0);
  bar.erase();
  Json result = Json::Fields{{"good", bad == 0}, {"records", examined}, {"bad_records", bad}, {"bad", std::move(all)}};
  result.set("repaired_packs", repaired);
  if (options.json) put(pretty_json_text(result) + '\n');
  if (repaired > 0)
    say(counted(repaired, "pack") + " had damage that parity corrects. The disk may be failing; replace it soon.");
  if (bad == 0) {
    say(records_text(examined) + " verified; all are readable");
    return kExitGood;
  }
  say(
      fmt::format("{} of {} cannot be read. Check the disk, then run `holdfast audit`.\n"
                  "When their turn for delivery comes, missing or truncated records are counted as\n"
                  "lost, as are those of a damaged pack. Other damaged records are quarantined.\n"
                  "Records whose file cannot be opened stay queued.",
                  count_text(bad), records_text(examined)));
  return kExitFailed;
}

// Counts the records and asks. If the operator agrees, limits the deletion to the records that were counted.
Result<bool> confirm_deletion(Respondent& respondent, const std::string& command, Json& arguments) {
  Json trial = arguments;
  trial.set("dry_run", true);
  const auto counted = ask_with_progress(respondent, command, std::move(trial));
  if (!counted) return counted.error();
  arguments.set("through", (*counted)["through"]);
  const std::uint64_t records = (*counted)["changed"].count();
  arguments.set("at_most", records);
  if (const std::uint64_t kept = (*counted)["kept"].count(); kept > 0)
    return confirm(fmt::format("Never send {} to this target? {} of them stay queued for other targets.",
                               records_text(records), count_text(kept)));
  const char* area = find_command(command).area == SpoolArea::custody ? "queue" : "quarantine";
  return records == 0 || confirm(fmt::format("Permanently delete {} from the {}?", records_text(records), area));
}

// Asking the service instead would log a denied command for each list by a member of its group.
bool may_decrypt(const Respondent& respondent, const Config& config) {
  struct stat facts {};
  if (!respondent.is_running()) return true;
  return ::stat(config.control.socket.c_str(), &facts) == 0 && may(Right::change, ::geteuid(), facts.st_uid);
}

// `search` is `list` with subjects. It decrypts and is logged, so a script that polls with --json does not get it.
Result<Json> ask_for_list(Respondent& respondent, const Config& config, const std::string& command,
                          const Json& arguments, bool json) {
  const std::string search = find_command(command).area == SpoolArea::custody ? "spool search" : "quarantine search";
  const auto needs_body = [](const Json& word) {
    return word.text().starts_with("subject=") || word.text().starts_with("site=");
  };
  if (std::ranges::any_of(arguments["filter"].list(), needs_body))
    return ask_with_progress(respondent, search, arguments);
  return respondent.ask(json || !may_decrypt(respondent, config) ? command : search, arguments);
}

Json with_types(Json::List targets, const Config& config) {
  for (Json& one : targets) {
    if (const TargetConfig* target = find_target(config, one["name"].text())) one.set("type", target->type);
  }
  return targets;
}

Result<Json> list_targets(Respondent& respondent, const Config& config) {
  Json::List targets;
  if (respondent.is_running()) {
    const auto status = respondent.ask("status", Json());
    if (!status) return status.error();
    targets = (*status)["targets"].list();
    std::erase_if(targets,
                  [](const Json& one) { return !one["configured"].flag() && one["waiting_records"].count() == 0; });
  } else {
    for (const TargetConfig& target : config.targets)
      targets.emplace_back(Json::Fields{
          {"name", target.name}, {"configured", true}, {"required", target.required}, {"state", "stopped"}});
  }
  return Json(Json::Fields{{"running", respondent.is_running()}, {"targets", with_types(std::move(targets), config)}});
}

int print_status(const CommonOptions& options, const Json& arguments) {
  Result<Json> answer = Json();
  const auto ask = [&](Respondent& respondent, const Config& config) {
    answer = respondent.ask("status", arguments);
    if (answer && config.takes_custody && !respondent.is_running())
      answer->set("targets", with_types((*answer)["targets"].list(), config));
    return !respondent.is_running();
  };
  return with_respondent_and_survey(options, ask, [&](const Json& survey) {
    if (answer && !survey.is_null()) answer->set("left_at_sources", survey);
    if (answer) return print_answer(options, "status", *answer);
    if (!options.json && answer.error().kind == ErrorKind::not_found)
      std::fputs(left_at_sources_text(survey).c_str(), stderr);
    return fail(answer.error(), survey.is_null() ? exit_code(answer.error()) : kExitTemporary);
  });
}

}  // namespace

int print_answer(const CommonOptions& options, const std::string& command, const Json& answer) {
  put(options.json ? escape_json(pretty_json_text(answer)) + '\n' : report_text(command, answer));
  const AnswerForm form = find_command(command).form;
  if (form == AnswerForm::status && !answer["running"].flag()) return kExitTemporary;
  if (form == AnswerForm::status) return answer["on_hold"].flag() ? kExitFailed : kExitGood;
  if (form == AnswerForm::audit)
    return answer["balanced"].flag() && answer["lost"].count() == 0 ? kExitGood : kExitFailed;
  return answer["stayed"].count() > 0 ? kExitFailed : kExitGood;
}

// What was moved or given up without the appliance goes to the system's journal, where the appliance's log is.
void note_offline(const std::string& command, const Json& arguments, const Json& answer) {
  const std::string what = about(arguments), why = arguments["reason"].text();
  const std::string line =
      fmt::format("offline operator command command=\"{}\"{} uid={} dry_run={} records={}{}", command,
                  what.empty() ? "" : " about=\"" + what + '"', ::getuid(), answer["dry_run"].flag() ? "yes" : "no",
                  answer["changed"].count(), why.empty() ? "" : " reason=\"" + why + '"');
  if (!tell_journal(line)) say("holdfast: " + line);
}

int print_reload_answer(const CommonOptions& options, const Result<Json>& answer) {
  if (!answer) return fail(answer.error(), exit_code(answer.error()));
  if (options.json) {
    put(pretty_json_text(*answer) + '\n');
    return kExitGood;
  }
  for (const Json& warning : (*answer)["warnings"].list()) say(warning.text() + " (warning)");
  const std::string keys = joined_texts((*answer)["needs_restart"]);
  put(fmt::format("{}: reloaded{}{}\n", (*answer)["config"].text(),
                  keys.empty() ? "" : "; restart the gateway to apply ", keys));
  return kExitGood;
}

int target_schema(const CommonOptions& options, const std::string& name, const std::string& table) {
  const AnyConfig loaded = ConfigFile(options.config).load();
  if (!tell_findings(options.config, loaded)) return kExitUsage;
  const TargetConfig* target = find_target(loaded.config, name);
  if (target == nullptr) {
    say(fmt::format("holdfast: target \"{}\" not found in {}", name, options.config));
  } else if (const auto* tables = target->traits().tables) {
    const auto schema = tables->schema_for(schema_request(loaded.config, table));
    if (!schema) return fail(schema.error(), kExitUsage);
    put(*schema);
    return kExitGood;
  } else if (!table.empty()) {
    say(fmt::format("holdfast: --table needs a SQL target, and \"{}\" is not one", name));
  } else if (const auto schema = target->factory->schema()) {
    put(*schema);
    return kExitGood;
  } else {
    say(fmt::format("holdfast: target \"{}\" has no schema; only database targets have one", name));
  }
  return kExitUsage;
}

int operate(const CommonOptions& options, const std::string& command, const Json& arguments) {
  const Command& row = find_command(command);
  if (row.form == AnswerForm::cleared && find_gateway_socket(options.config))
    return clear_at_gateway(options, command, arguments);
  const bool uses_spool = row.needs_spool || ConfigFile(options.config).role() == ConfigRole::hub;
  if (const auto socket = uses_spool ? std::nullopt : find_gateway_socket(options.config)) {
    const auto answer = ask_gateway(options.config, *socket, command);
    return answer ? print_answer(options, command, *answer) : fail(answer.error(), exit_code(answer.error()));
  }
  if (row.form == AnswerForm::status) return print_status(options, arguments);
  return with_respondent(options, [&](Respondent& respondent, const Config& config) {
    if (row.form == AnswerForm::verified) return verify(respondent, options);
    Json confirmed = arguments;
    const bool deletes = row.effect == CommandEffect::deletes && !arguments["dry_run"].flag();
    if (deletes && !options.yes && can_confirm()) {
      const auto agreed = confirm_deletion(respondent, command, confirmed);
      if (!agreed) return fail(agreed.error(), exit_code(agreed.error()));
      if (!*agreed) return fail({ErrorKind::invalid, "cancelled; nothing was deleted"}, kExitFailed);
    }
    const auto answer =
        row.form == AnswerForm::targets   ? list_targets(respondent, config)
        : row.form == AnswerForm::records ? ask_for_list(respondent, config, command, confirmed, options.json)
                                          : ask_with_progress(respondent, command, confirmed);
    if (!answer) return fail(answer.error(), exit_code(answer.error()));
    if (!respondent.is_running() && row.effect >= CommandEffect::changes) note_offline(command, arguments, *answer);
    if (row.form == AnswerForm::record) {
      const auto fits = check_standard_output(respondent, json_text(*answer).size());
      if (!fits) return fail(fits.error(), kExitFailed);
    }
    return print_answer(options, command, *answer);
  });
}

}  // namespace holdfast
