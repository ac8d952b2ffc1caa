// `holdfast replay`: delivers archives and exports to one target, without a spool.
#include <fcntl.h>
#include <fmt/format.h>
#include <sys/resource.h>
#include <sys/stat.h>
#include <unistd.h>

#include <algorithm>
#include <cerrno>
#include <csignal>
#include <cstdint>
#include <filesystem>
#include <fstream>
#include <functional>
#include <limits>
#include <memory>
#include <optional>
#include <set>
#include <string>
#include <system_error>
#include <thread>
#include <utility>
#include <variant>
#include <vector>

#include "appliance/cli/client/directory_writer.h"
#include "appliance/cli/client/report.h"
#include "appliance/cli/replay/saved_record.h"
#include "appliance/cli/tree/command_tree.h"
#include "appliance/service/config/any_config.h"
#include "appliance/service/config/writer_name.h"
#include "appliance/service/control/commands.h"
#include "appliance/service/refill/refill_rules.h"
#include "appliance/service/terminal/console.h"
#include "appliance/service/terminal/terminal_text.h"
#include "crypto/text.h"
#include "forwarder/clients/mqtt/mqtt_headers.h"
#include "forwarder/credentials/target_credentials.h"
#include "forwarder/delivery/unexpected_duplicate.h"
#include "forwarder/drain_pace.h"
#include "forwarder/producer_request.h"
#include "forwarder/reading/present_times.h"
#include "forwarder/target_type.h"
#include "forwarder/targets/file/archive_segment.h"
#include "spool/base/ascii.h"
#include "spool/base/result.h"
#include "spool/base/text_encoding.h"
#include "spool/fs/posix_file.h"
#include "spool/record/identity.h"

namespace holdfast {
namespace {

constexpr int kReplayAttempts = 3;  // in a row without progress
constexpr Nanoseconds kReplayPause = std::chrono::milliseconds(500);
constexpr Nanoseconds kLongestReplayPause = std::chrono::minutes(1);  // a longer Retry-After counts as an outage

constexpr std::size_t kMostArchiveFiles = 1'000'000;  // their names are sorted in memory
constexpr std::streamoff kJsonTailBytes = 1024;       // has the timestamp, and the short fields after it

using DatedPath = std::pair<std::int64_t, std::string>;

// The timestamp in a json file. Its name and its modification time do not give the order. Otherwise 0.
std::int64_t timestamp_of_archive_file(const std::filesystem::path& path) {
  if (path.extension() != ".json") return 0;
  std::ifstream file(path, std::ios::binary | std::ios::ate);
  file.seekg(std::max<std::streamoff>(file.tellg() - kJsonTailBytes, 0));
  std::string tail;
  std::getline(file, tail);
  constexpr std::string_view kField = "\"timestamp_ns\":";
  const std::size_t field = tail.rfind(kField);
  if (field == std::string::npos) return 0;
  const std::string_view value = std::string_view(tail).substr(field + kField.size());
  return parse_decimal<std::int64_t>(value.substr(0, value.find_first_of(",}"))).value_or(0);
}

// Adds the directory's files to `files`, and its subdirectories to `unread`.
Result<void> read_archive_directory(const std::string& directory, std::vector<DatedPath>& files,
                                    std::vector<std::string>& unread) {
  std::error_code error;
  for (std::filesystem::directory_iterator entry(directory, error), end; entry != end; entry.increment(error)) {
    const std::string name = entry->path().filename();
    if (name.starts_with('.') || name.ends_with(kKeysSuffix) || name == "lost+found") continue;
    std::error_code reported_when_opened;
    if (entry->is_directory(reported_when_opened)) {
      if (!entry->is_symlink(reported_when_opened)) unread.push_back(entry->path());
    } else if (!entry->is_other(reported_when_opened)) {
      files.emplace_back(timestamp_of_archive_file(entry->path()), entry->path());
    }
    if (files.size() > kMostArchiveFiles) break;
  }
  if (error) return Error{ErrorKind::invalid, "cannot read " + directory + ": " + error.message()};
  return {};
}

// The regular files below `directory`: json files by their timestamps, and others by name. Leaves out what holds no
// record: names that begin with a dot, and the key indexes of ndjson segments. Does not follow links to directories.
// `invalid`: a directory cannot be read, or there are no files or too many.
Result<std::vector<std::string>> list_archive_files(const std::string& directory) {
  std::vector<DatedPath> files;
  for (std::vector<std::string> unread{directory}; !unread.empty();) {
    const std::string next = std::move(unread.back());
    unread.pop_back();
    HOLDFAST_TRY(read_archive_directory(next, files, unread));
    if (files.size() > kMostArchiveFiles)
      return Error{
          ErrorKind::invalid,
          fmt::format("{} has more than {} files; replay its subdirectories one at a time, or pipe the files in",
                      directory, kMostArchiveFiles)};
  }
  if (files.empty()) return Error{ErrorKind::invalid, directory + " has no files; check that the archive is mounted"};
  std::ranges::sort(files);
  std::vector<std::string> paths;
  paths.reserve(files.size());
  for (DatedPath& file : files) paths.push_back(std::move(file.second));
  return paths;
}

Error unreadable_replay_input(const std::string& path, int number) {
  return {ErrorKind::invalid, "cannot read " + path + ": " + std::generic_category().message(number)};
}

// The lines of one file or pipe, with bounded memory. Of a file, only what it held when it was opened is read, because
// the target may be appending to it. Threads: one.
class ReplayInput {
 public:
  static constexpr std::size_t kMostLineBytes = std::size_t{260} << 20;  // the largest record, with each byte escaped

  // "-" is standard input. Errors are `invalid`.
  static Result<ReplayInput> open(const std::string& path);

  // Without its ending, and cut off at kMostLineBytes. Nothing at the end.
  Result<std::optional<std::string>> next_line();
  // Of that line, as FILE:NUMBER.
  std::string location() const { return path_ + ':' + std::to_string(lines_); }

 private:
  ReplayInput(std::string path, Descriptor file, std::uint64_t bytes)
      : path_(std::move(path)), file_(std::move(file)), unread_(bytes) {}
  Result<void> refill();

  std::string path_;
  Descriptor file_;
  std::uint64_t unread_, lines_ = 0;
  std::string buffer_;
  std::size_t used_ = 0;
};

Result<ReplayInput> ReplayInput::open(const std::string& path) {
  Descriptor file(path == "-" ? ::fcntl(STDIN_FILENO, F_DUPFD_CLOEXEC, 0) : ::open(path.c_str(), O_RDONLY | O_CLOEXEC));
  struct stat facts{};
  if (!file || ::fstat(file.get(), &facts) != 0) return unreadable_replay_input(path, errno);
  std::string magic(4, '\0');
  if (::pread(file.get(), magic.data(), magic.size(), 0) > 0 &&
      (magic.starts_with("\x1f\x8b") || magic == "\x28\xb5\x2f\xfd"))
    return Error{ErrorKind::invalid, path + " is compressed; decompress it into a pipe, and give - as the file"};
  if (detect_encoding(magic) != TextEncoding::utf8)
    return Error{ErrorKind::invalid, path + " is " + encoding_name(detect_encoding(magic)) + "; save it as UTF-8"};
  return ReplayInput(path, std::move(file),
                     S_ISREG(facts.st_mode) ? static_cast<std::uint64_t>(facts.st_size) : UINT64_MAX);
}

Result<void> ReplayInput::refill() {
  constexpr std::uint64_t kReadBytes = std::uint64_t{64} << 10;
  buffer_.resize(static_cast<std::size_t>(std::min(unread_, kReadBytes)));
  const auto count = ::read(file_.get(), buffer_.data(), buffer_.size());
  if (count < 0) return unreadable_replay_input(path_, errno);
  buffer_.resize(static_cast<std::size_t>(count));
  if (count == 0) buffer_.shrink_to_fit();
  unread_ -= buffer_.size();
  used_ = 0;
  return {};
}

Result<std::optional<std::string>> ReplayInput::next_line() {
  std::string line;
  for (bool has_ended = false; !has_ended;) {
    if (used_ >= buffer_.size()) HOLDFAST_TRY(refill());
    if (buffer_.empty() && line.empty()) return std::optional<std::string>();
    const std::size_t end = std::min(buffer_.find('\n', used_), buffer_.size());
    line.append(buffer_, used_, std::min(end - used_, kMostLineBytes - line.size()));
    has_ended = end < buffer_.size() || buffer_.empty();
    used_ = end + 1;
  }
  if (line.ends_with('\r')) line.pop_back();
  ++lines_;
  return std::optional(std::move(line));
}

struct ReplayCounts {
  std::uint64_t delivered = 0, duplicates = 0, rejected = 0;
  std::uint64_t known_to_hub = 0;  // of the duplicates: a hub's spool has had them, and does not pass them on again
  std::uint64_t unchecked = 0;     // of the other duplicates: the target knows their keys, but may lack their data
};

// Delivers records to one target without a spool, a window at a time. Threads: one.
class Replayer {
 public:
  using OnRejected = std::function<void(const std::string& location, const Outcome&)>;

  // `config` outlives it.
  Replayer(const TargetConfig& config, OnRejected on_rejected);

  // Both fail with `unavailable` if the target keeps failing. The error names the first record that is unconfirmed.
  Result<void> add(DueRecord record, std::string location);
  Result<void> flush();

  const ReplayCounts& counts() const { return counts_; }

 private:
  struct Entry {
    DueRecord record;
    std::string location;
    bool is_finished = false, needs_lookup = false;
  };
  struct Failure {
    std::string text = "it did not confirm the record";
    Nanoseconds retry_after{0};
  };

  Result<void> wait_for_pace(const DueRecord& record);
  Failure attempt();
  void note_accepted(Entry& entry, const Outcome& outcome);

  const TargetConfig& config_;
  const OnRejected on_rejected_;
  const std::unique_ptr<Target> target_;
  const RefillId lookup_id_;
  std::vector<Entry> window_;
  std::set<std::string> keys_, subjects_;  // in the window
  std::size_t bytes_ = 0;
  DrainPace pace_;
  ReplayCounts counts_;
};

Replayer::Replayer(const TargetConfig& config, OnRejected on_rejected)
    : config_(config), on_rejected_(std::move(on_rejected)), target_(make_target(config)), lookup_id_(new_refill_id()) {
  target_->ignore_priorities();
  // An offer of parts cannot ask for the hub's count of repeats, but a bundle before it can. flush() reports a failure.
  if (config.traits().gateway) (void)target_->probe();
}

// D15.
Result<void> Replayer::wait_for_pace(const DueRecord& record) {
  const auto wait = [&] { return pace_.wait(record, pace_.rate(), system_clock().monotonic()); };
  if (wait() > Nanoseconds(0)) HOLDFAST_TRY(flush());
  std::this_thread::sleep_for(wait());
  pace_.pay(pace_.rate(), system_clock().monotonic());
  pace_.count(record, system_clock().monotonic());
  return {};
}

Result<void> Replayer::add(DueRecord record, std::string location) {
  if (!config_.traits().gets_query_credentials) remove_query_credentials(record.envelope);
  if (config_.traits().paces_backlog) HOLDFAST_TRY(wait_for_pace(record));
  // The broker may retain a newer value by now.
  if (config_.type == "mqtt")
    std::erase_if(record.envelope.headers, [](const Header& header) { return header.name == kMqttRetainHeader; });
  std::string key = wire_key(record.key);
  const bool is_full = window_.size() >= config_.window || bytes_ + record.bytes > config_.window_bytes;
  if (is_full || keys_.contains(key) || subjects_.contains(record.envelope.subject)) HOLDFAST_TRY(flush());
  keys_.insert(std::move(key));
  if (config_.keep_order) subjects_.insert(record.envelope.subject);
  bytes_ += record.bytes;
  record.copied_priority = record.priority;  // it is a copy, so a target checks what it remembers of the key
  window_.push_back({std::move(record), std::move(location)});
  return {};
}

Result<void> Replayer::flush() {
  for (int failures = 0; !window_.empty();) {
    const Failure failure = attempt();
    const bool has_progressed = std::erase_if(window_, [](const Entry& entry) { return entry.is_finished; }) > 0;
    if (window_.empty()) break;
    bool has_lookups = false;
    for (Entry& entry : window_) {
      if (!std::exchange(entry.needs_lookup, false)) continue;
      entry.record.refill = lookup_id_;
      has_lookups = true;
    }
    if (has_lookups) continue;
    failures = has_progressed ? 0 : failures + 1;
    if (failures == kReplayAttempts || failure.retry_after > kLongestReplayPause)
      return Error{ErrorKind::unavailable, fmt::format("stopped at {}, because target {} is failing: {}",
                                                       window_.front().location, config_.name, failure.text)};
    std::this_thread::sleep_for(std::max(kReplayPause * (failures + 1), failure.retry_after));
  }
  keys_.clear();
  subjects_.clear();
  bytes_ = 0;
  return {};
}

// A table looks for its rows only for a refill's copies (K13). That can be slow, so only known records become copies.
void Replayer::note_accepted(Entry& entry, const Outcome& outcome) {
  const bool is_duplicate = outcome.kind == OutcomeKind::duplicate;
  entry.needs_lookup =
      is_duplicate && outcome.is_unchecked && entry.record.refill == 0 && config_.traits().tables != nullptr;
  entry.is_finished = !entry.needs_lookup;
  if (entry.needs_lookup) return;
  ++(is_duplicate || outcome.is_repeat_at_hub ? counts_.duplicates : counts_.delivered);
  // A receipt does not say how the gateway's targets have recognised a duplicate.
  const bool is_unchecked =
      outcome.is_unchecked || may_be_other_message(entry.record, outcome) || config_.traits().gateway.has_value();
  if (outcome.is_repeat_at_hub) {
    ++counts_.known_to_hub;
  } else if (is_duplicate && is_unchecked) {
    ++counts_.unchecked;
  }
}

Replayer::Failure Replayer::attempt() {
  std::vector<Delivery> deliveries;
  deliveries.reserve(window_.size());
  for (const Entry& entry : window_) deliveries.push_back({&entry.record, wire_key(entry.record.key)});
  Failure failure;
  const Result<void> result = target_->deliver(deliveries, [&](std::size_t place, const Outcome& outcome) {
    Entry& entry = window_.at(place);
    entry.is_finished = is_accepted(outcome) || outcome.kind == OutcomeKind::rejected;
    if (is_accepted(outcome)) {
      note_accepted(entry, outcome);
    } else if (entry.is_finished) {
      ++counts_.rejected;
      Outcome masked = outcome;
      mask_response(masked.words, config_, entry.record.envelope);
      on_rejected_(entry.location, masked);
    } else {
      failure.text = fmt::format("{} ({})", explanation(outcome), outcome.state);
      failure.retry_after = std::max(failure.retry_after, outcome.retry_after.value_or(Nanoseconds(0)));
    }
  });
  if (!result) failure.text = result.error().text;
  return failure;
}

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
