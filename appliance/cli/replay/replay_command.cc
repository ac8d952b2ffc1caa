// `holdfast replay`: delivers archives and exports to one target, without a spool.

#include <fmt/format.h>
#include <sys/resource.h>

#include <csignal>
#include <filesystem>
#include <limits>
#include <memory>
#include <variant>

#include "appliance/cli/client/directory_writer.h"
#include "appliance/cli/client/report.h"
#include "appliance/cli/replay/replay_files.h"
#include "appliance/cli/replay/replay_input.h"
#include "appliance/cli/replay/replayer.h"
#include "appliance/cli/replay/saved_record.h"
#include "appliance/cli/tree/command_tree.h"
#include "appliance/service/config/any_config.h"
#include "appliance/service/config/writer_name.h"
#include "appliance/service/control/commands.h"
#include "appliance/service/terminal/console.h"
#include "appliance/service/terminal/terminal_text.h"
#include "forwarder/reading/present_times.h"
#include "spool/base/ascii.h"
#include "spool/base/text_encoding.h"

namespace holdfast {
namespace {

struct ReplayOptions {
  std::vector<std::string> files;
  std::string target;
  int max_records = 0;  // 0: all
};

struct ReplayProgress {
  std::int64_t records = 0;
  std::uint64_t damaged = 0;
  bool at_limit = false;
};

Result<const TargetConfig*> find_replay_target(const Config& config, const std::string& name) {
  const auto refuse = [&](const std::string& why) {
    return Error{ErrorKind::invalid, fmt::format("cannot replay to target \"{}\": {}", escape_line(name), why)};
  };
  const TargetConfig* target = find_target(config, name);
  if (target == nullptr)
    return refuse("not found; configured targets: " + join_each(config.targets, ", ", &TargetConfig::name));
  if (target->traits().records_per_object > 0)
    return refuse("format = \"batches\" needs a spool to avoid duplicates; use a target with another format");
  if (target->traits().gateway && !target->traits().uses_network)
    return refuse("its records travel by stick; take the files to the hub, and replay them there");
  return target;
}

// A file that was named, or the files of a directory, which are too many to keep open.
using ReplayArgument = std::variant<ReplayInput, std::vector<std::string>>;

// All at once, so that a wrong name sends nothing, and root's files stay readable after the switch to another user.
Result<std::vector<ReplayArgument>> open_replay_inputs(const std::vector<std::string>& paths) {
  if (rlimit files{}; ::getrlimit(RLIMIT_NOFILE, &files) == 0) {
    files.rlim_cur = files.rlim_max;
    (void)::setrlimit(RLIMIT_NOFILE, &files);
  }
  std::vector<ReplayArgument> inputs;
  for (const std::string& path : paths) {
    if (std::error_code error; path != "-" && std::filesystem::is_directory(path, error)) {
      auto files = list_archive_files(path);
      if (!files) return files.error();
      inputs.emplace_back(std::move(*files));
      continue;
    }
    auto input = ReplayInput::open(path);
    if (!input) return input.error();
    inputs.emplace_back(std::move(*input));
  }
  return inputs;
}

struct ReplayDevice {
  std::string site;  // empty at a hub
  PresentTimes times;

  Result<DueRecord> record_of(std::string_view line) const {
    auto record = parse_saved_record(line, site);
    if (const auto refusal = record.ok() ? times.apply(*record) : std::nullopt)
      return Error{ErrorKind::invalid, refusal->kind == OutcomeKind::rejected ? refusal->words : refusal->detail};
    return record;
  }
};

Result<void> replay_lines(ReplayInput& input, const ReplayDevice& device, int max_records, Replayer& replayer,
                          ReplayProgress& progress) {
  while (!progress.at_limit) {
    const auto read = input.next_line();
    if (!read) return read.error();
    const std::optional<std::string>& line = *read;
    if (!line) break;
    const std::string_view text = trim_blanks(*line);  // also removes a byte order mark
    if (text.empty()) continue;
    progress.at_limit = max_records > 0 && progress.records == max_records;
    if (progress.at_limit) break;
    if (auto record = device.record_of(text)) {
      ++progress.records;
      HOLDFAST_TRY(replayer.add(std::move(*record), input.location()));
    } else {
      ++progress.damaged;
      say(escape_line(fmt::format("holdfast: {}: skipped a damaged line: {}", input.location(), record.error().text)));
    }
  }
  return {};
}

Result<void> replay_argument(ReplayArgument& argument, const ReplayDevice& device, int max_records, Replayer& replayer,
                             ReplayProgress& progress) {
  if (auto* input = std::get_if<ReplayInput>(&argument))
    return replay_lines(*input, device, max_records, replayer, progress);
  for (const std::string& path : std::get<std::vector<std::string>>(argument)) {
    if (progress.at_limit) break;
    auto input = ReplayInput::open(path);
    // A json file always has a record, but a segment can be empty.
    if (std::error_code error; path.ends_with(".json") && std::filesystem::file_size(path, error) == 0)
      input = Error{ErrorKind::corrupt, path + " is empty, so its record is missing"};
    if (input) {
      HOLDFAST_TRY(replay_lines(*input, device, max_records, replayer, progress));
    } else {
      ++progress.damaged;
      say(escape_line("holdfast: skipped a file: " + input.error().text));
    }
  }
  return {};
}

void report_replay_rejection(const std::string& location, const Outcome& outcome) {
  const std::string& why = outcome.words.empty() ? outcome.detail : outcome.words;
  say(escape_line(fmt::format("holdfast: {}: skipped a rejected record: {}", location,
                              why.empty() ? reason_text(outcome.reason) : std::string_view(why))));
}

std::string replay_summary(const std::string& target, const ReplayCounts& counts, const ReplayProgress& progress,
                           const Result<void>& result, bool as_json) {
  if (!as_json)
    return fmt::format("sent {} to {}; {} already there, {} rejected, {} damaged{}\n", records_text(counts.delivered),
                       target, counts.duplicates, counts.rejected, progress.damaged,
                       progress.at_limit && result ? "; --max-records was reached" : "");
  const char* ending = progress.at_limit ? "limit" : "finished";
  const Json summary = Json::Fields{{"target", target},
                                    {"outcome", result ? ending : "failed"},
                                    {"delivered_records", counts.delivered},
                                    {"duplicate_records", counts.duplicates},
                                    {"known_to_hub_records", counts.known_to_hub},
                                    {"unchecked_records", counts.unchecked},
                                    {"rejected_records", counts.rejected},
                                    {"damaged_lines", progress.damaged},
                                    {"error", result ? "" : result.error().text}};
  return escape_json(pretty_json_text(summary)) + '\n';
}

int run_replay(const CommonOptions& common, const ReplayOptions& options) {
  if (!guard_secrets()) return kExitTemporary;
  const AnyConfig loaded = ConfigFile(common.config).load();
  if (!tell_findings(common.config, loaded)) return kExitUsage;
  const auto found = find_replay_target(loaded.config, options.target);
  if (!found) return fail(found.error(), kExitUsage);
  TargetConfig target = **found;
  const WriterName writer("replay", target.traits().local_directory);
  if (auto own = target.factory->for_writer(writer.text())) target.factory = std::move(own);
  auto inputs = open_replay_inputs(options.files);
  if (!inputs) return fail(inputs.error(), kExitUsage);
  if (const auto became = become_writer_of(target.traits().local_directory, loaded.config); !became)
    return fail(became.error(), kExitUsage);
  if (!target.uplinks.empty()) say("holdfast: warning: a replay ignores the hours, rates and budgets of uplinks");
  (void)std::signal(SIGPIPE, SIG_IGN);

  Replayer replayer(target, report_replay_rejection);
  const std::string own_site = loaded.gateway ? "" : loaded.config.appliance.site;
  const ReplayDevice device{own_site, {loaded.config.sources, own_site}};
  ReplayProgress progress;
  Result<void> result;
  for (ReplayArgument& input : *inputs) {
    if (result) result = replay_argument(input, device, options.max_records, replayer, progress);
  }
  if (result) result = replayer.flush();
  put(replay_summary(target.name, replayer.counts(), progress, result, common.json));
  if (!result) return fail(result.error(), kExitTemporary);
  const std::uint64_t unchecked = replayer.counts().unchecked;
  if (unchecked > 0)
    say(fmt::format("holdfast: the target took {} as already there, which holdfast could not check: {}",
                    records_text(unchecked),
                    !target.traits().gateway ? target.traits().unchecked_advice
                                             : "run `holdfast replay` at the hub, with its configuration"));
  const std::uint64_t known = replayer.counts().known_to_hub;
  if (known > 0)
    say(
        fmt::format("holdfast: the hub has had {} before, and does not pass them on again. If its targets lack them, "
                    "run `holdfast replay` at the hub, with its configuration",
                    records_text(known)));
  return progress.damaged + replayer.counts().rejected + known + unchecked == 0 ? kExitGood : kExitFailed;
}

}  // namespace

void add_replay_command(CommandTree& tree) {
  const auto options = std::make_shared<ReplayOptions>();
  CLI::App* command = tree.add_configured(tree.root(), "replay", "Deliver archived or exported records to a target",
                                          "  holdfast replay /srv/archive --target warehouse\n"
                                          "  holdfast replay export.ndjson --target hub --max-records 10\n\n"
                                          "Exit codes: 0 delivered, 1 damaged, rejected or unchecked records,\n"
                                          "2 usage or configuration error, 75 the target is failing.");
  command->add_option("file", options->files, "Files or archive directories; - is standard input")->required();
  command->add_option("--target", options->target, "Deliver to this target")->type_name(kTargetType)->required();
  command->add_option("--max-records", options->max_records, "Send only the first N records")
      ->type_name("N")
      ->check(CLI::Range(1, std::numeric_limits<int>::max()).description(""));
  tree.add_json(command);
  tree.on_run(command, [&tree, options] { return run_replay(tree.common(), *options); });
}

}  // namespace holdfast
