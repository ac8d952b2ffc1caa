// `holdfast sync`: delivers the backlog now, and waits for the result.
#include "appliance/cli/sync/sync_command.h"

#include <fmt/format.h>
#include <sys/stat.h>

#include <algorithm>
#include <cerrno>
#include <condition_variable>
#include <csignal>
#include <cstdio>
#include <cstdlib>
#include <memory>
#include <mutex>
#include <optional>
#include <string>
#include <utility>

#include "appliance/base/state_marker.h"
#include "appliance/cli/client/saved_alerts.h"
#include "appliance/cli/client/source_survey.h"
#include "appliance/cli/client/sync_locks.h"
#include "appliance/cli/sync/local_delivery.h"
#include "appliance/cli/sync/sync_tracker.h"
#include "appliance/cli/sync/sync_user.h"
#include "appliance/cli/tree/command_tree.h"
#include "appliance/cli/tree/completion.h"
#include "appliance/service/control/control_wire.h"
#include "appliance/service/control/interruptible.h"
#include "appliance/service/terminal/console.h"
#include "appliance/service/terminal/progress_bar.h"
#include "appliance/service/terminal/terminal_text.h"
#include "forwarder/settings/quantity.h"
#include "forwarder/settings/suggest.h"
#include "forwarder/target_state.h"
#include "spool/stored_facts.h"

namespace holdfast {
namespace {

constexpr Nanoseconds kLongestSync = std::chrono::days(366);
constexpr int kMostSyncRecords = 1'000'000;  // their sequences are kept in memory
// For one response of the service, which sends none while it reloads.
constexpr Nanoseconds kSyncResponseLimit = std::chrono::seconds(5);
constexpr Nanoseconds kShortestSyncPause = std::chrono::milliseconds(5);
constexpr int kPausesInASync = 32;  // so that the last ones add about a twentieth to its time

// A service that has been gone for longer is stopped rather than restarting.
constexpr Nanoseconds kRestartWait = std::chrono::seconds(10);

// Executes the commands of `holdfast sync`: in the service if it runs, and otherwise in a LocalDelivery. A service that
// starts meanwhile gets the spool, because messages cannot be accepted without it. Threads: one.
class SyncBackend {
 public:
  // `config` outlives it. `only_target` is empty for all targets. Unless `max_records` is 0, a service is an error.
  SyncBackend(const CommandConfig& config, std::string key_file, std::string only_target, std::size_t max_records)
      : loaded_(config),
        key_file_(std::move(key_file)),
        only_target_(std::move(only_target)),
        max_records_(max_records) {}

  // `unavailable` is worth a retry: the service may be restarting, or another command may have the spool.
  Result<Json> ask(const std::string& command, const Json& arguments, Nanoseconds limit);

  // If this process has been delivering: stops, closes the spool and returns a last response to `backlog`. Otherwise
  // returns null.
  Result<Json> finish();

 private:
  Result<void> start_local();

  const CommandConfig& loaded_;
  const std::string key_file_, only_target_;
  const std::size_t max_records_;
  std::optional<SecretKey> key_;  // kept, because it may be unreadable after the switch to the spool's owner
  std::unique_ptr<LocalDelivery> local_;
  std::optional<Nanoseconds> service_seen_;
};

Result<Json> SyncBackend::ask(const std::string& command, const Json& arguments, Nanoseconds limit) {
  const Config& config = loaded_.config;
  if (local_ && spool_is_requested(config)) {
    service_seen_ = Progress::now();
    auto last = finish();
    if (!last || find_command(command).form == AnswerForm::backlog) return last;
  }
  if (local_) return local_->ask(command, arguments);
  const auto client = ControlClient::connect(config.control.socket);
  if (max_records_ > 0 && (client || service_seen_ || spool_is_requested(config)))
    return Error{ErrorKind::io, "--max-records cannot limit a running service; stop the service first"};
  if (client) {
    service_seen_ = Progress::now();
    return (*client)->ask(command, arguments, limit);
  }
  if (client.error().kind != ErrorKind::not_found) return client.error();
  const bool may_return = service_seen_ && Progress::now() - *service_seen_ < kRestartWait;
  if (may_return || loaded_.has_errors) return Error{ErrorKind::unavailable, "the service has stopped"};
  if (spool_is_requested(config)) return Error{ErrorKind::unavailable, "the service is still starting"};
  const Result<void> started = start_local();
  // The key may be a credential that only the service can read, and the service may yet return.
  if (!key_ && service_seen_)
    return Error{ErrorKind::unavailable, "the service has stopped, and " + started.error().text, started.error().code};
  if (!started) return started.error();
  return local_->ask(command, arguments);
}

Result<void> SyncBackend::start_local() {
  if (!key_) {
    auto key = take_key_and_become_service_user(loaded_, key_file_);
    if (!key) return key.error();
    key_ = std::move(*key);
    tell_unset_variables(loaded_.file, loaded_.warnings);
  }
  auto custody = open_custody(loaded_.config, *key_);
  if (!custody) return custody.error();
  local_ =
      std::make_unique<LocalDelivery>(loaded_.config, loaded_.file, std::move(*custody), only_target_, max_records_);
  return {};
}

Result<Json> SyncBackend::finish() {
  return local_ ? LocalDelivery::finish(std::move(local_)) : Json();
}

struct SyncOptions {
  std::optional<std::string> target;
  std::string timeout = "10m";
  bool spool_only = false;
  bool retry_rejected = false;
  bool report = false;
  bool waits_for_features = false;
  SyncGivesUp gives_up;
  int max_records = 0;  // 0: all
};

// Waits until the features have used the link for the last time, or a stop is requested. It cannot fail.
void let_features_end_sync(SyncBackend& backend, bool has_succeeded, const std::stop_token& stop) {
  constexpr Nanoseconds kEndResponseLimit = std::chrono::seconds(5), kEndPoll = std::chrono::milliseconds(50);
  constexpr Nanoseconds kLongestWait = std::chrono::minutes(5);  // two requests with the highest `timeout`, and a save
  const Nanoseconds deadline = Progress::now() + kLongestWait;
  Json arguments = Json::Fields{{"sync_succeeded", has_succeeded}};
  while (!stop.stop_requested() && Progress::now() < deadline) {
    const auto response = backend.ask("backlog", arguments, kEndResponseLimit);
    if (!response || !(*response)["notifying"].flag()) return;
    arguments = Json();
    std::this_thread::sleep_for(kEndPoll);
  }
}

// The same after a sync that has needed no spool. It creates one if it can, for the state of the features and uplinks.
void end_sync_without_spool(const CommandConfig& loaded, const std::string& key_file, bool has_succeeded) {
  if (!prepare_state_directory(loaded)) return;
  const Result<Descriptor> lock = lock_for_sync(loaded.config);
  if (!lock) return;
  SyncBackend backend(loaded, key_file, "", 0);
  let_features_end_sync(backend, has_succeeded, {});
  (void)backend.finish();
}

Result<Nanoseconds> parse_sync_timeout(const std::string& text) {
  const auto timeout = parse_duration(text);
  if (!timeout) return Error{ErrorKind::invalid, "--timeout " + duration_problem(text)};
  if (*timeout <= Nanoseconds(0) || *timeout > kLongestSync)
    return Error{ErrorKind::invalid, "--timeout must be more than 0 and at most 366d"};
  return *timeout;
}

Result<void> check_sync_target(const SyncOptions& options, const std::vector<std::string_view>& known) {
  if (!options.target || std::ranges::count(known, *options.target) > 0) return {};
  const auto closest = closest_word(*options.target, known);
  return Error{ErrorKind::invalid, fmt::format("target \"{}\" not found. {}", escape_line(*options.target),
                                               closest ? fmt::format("Did you mean {}?", *closest)
                                                       : "`holdfast target list` shows the names.")};
}

std::vector<std::string_view> targets_in(const SyncBacklog& backlog) {
  std::vector<std::string_view> names;
  for (const SyncTarget& target : backlog.targets) {
    if (target.is_configured || target.waiting > 0) names.emplace_back(target.name);
  }
  return names;
}

void pause_unless_stopped(const std::stop_token& stop, Nanoseconds pause) {
  std::mutex mutex;
  std::unique_lock lock(mutex);
  std::condition_variable_any().wait_for(lock, stop, pause, [] { return false; });
}

int sync_exit_code(const Json& result) {
  if (!result["delivered"].flag() && result["outcome"].text() != "limit") return kExitTemporary;
  const auto found_loss = [](const Json& source) { return source["found_loss"].flag(); };
  // A target may reject a record before the first response, from which the quarantine is counted.
  const auto has_rejected = [](const Json& target) {
    return target["required"].flag() && target["rejected_records"].count() > 0;
  };
  const bool is_missing_data = result["quarantined_records"].count() > 0 || result["refill_incomplete"].flag() ||
                               std::ranges::any_of(result["targets"].list(), has_rejected) ||
                               std::ranges::any_of(result["sources"].list(), found_loss);
  return is_missing_data ? kExitFailed : kExitGood;
}

// Returns the result of sync_tracker.h.
Result<Json> follow_sync(SyncBackend& backend, const SyncOptions& options, Nanoseconds timeout,
                         const std::stop_token& stop) {
  const Nanoseconds began = system_clock().monotonic();
  const auto elapsed = [began] { return system_clock().monotonic() - began; };
  SyncTracker tracker(options.target.value_or(""), timeout, options.spool_only);
  const auto parsed = [&](const Json& response) { return parse_sync_backlog(response, options.target.value_or("")); };
  std::optional<ProgressBar> bar;
  std::uint64_t bar_total = 0;
  const auto poll = [&]() -> Result<void> {
    const auto backlog = backend.ask("backlog", Json(), kSyncResponseLimit);
    if (!backlog) return backlog.error();
    const SyncBacklog current = parsed(*backlog);
    if (!bar) HOLDFAST_TRY(check_sync_target(options, targets_in(current)));
    const std::vector<std::string> kicks = tracker.note(current, elapsed());
    // First, so that the reply to a delivery counts for a gateway source (M6).
    if (tracker.sources().must_ask()) {
      HOLDFAST_TRY(backend.ask("source catch-up", Json::Fields(), kSyncResponseLimit));
      tracker.sources().note_asked();
    }
    for (const std::string& target : kicks) {
      // The next response shows if the target has just been paused or removed, or the service has restarted.
      const Json kick = Json::Fields{{"target", target},
                                     {"keep_record_waits", tracker.is_repeated_kick(target)},
                                     {"keep_retry_share", !options.retry_rejected},
                                     {"finish_within_ms", (timeout - elapsed()) / std::chrono::milliseconds(1)},
                                     {"report", options.report}};
      const auto kicked = backend.ask("target kick", kick, kSyncResponseLimit);
      if (!kicked && kicked.error().kind == ErrorKind::invalid) return kicked.error();
    }
    if (const std::string line = tracker.byte_progress_text(); !line.empty()) {
      if (!bar) bar.emplace("", 0);
      bar->draw(line);
      return {};
    }
    if (std::exchange(bar_total, tracker.total()) != tracker.total() || !bar) bar.emplace("Delivering", bar_total);
    bar->update(tracker.done());
    return {};
  };
  Result<void> polled;
  for (;;) {
    polled = poll();
    if (!polled && polled.error().kind != ErrorKind::unavailable) break;
    if (tracker.finished() && !tracker.awaits_report(elapsed())) break;
    if (stop.stop_requested() || elapsed() >= timeout) break;
    if (options.gives_up && options.gives_up(tracker.result(elapsed(), false, ""))) break;
    // A sync takes at least three polls, so a fixed pause would be most of a short one.
    const Nanoseconds pause = std::clamp(elapsed() / kPausesInASync, kShortestSyncPause, kRedrawInterval);
    pause_unless_stopped(stop, std::min(pause, timeout - elapsed()));
  }
  const Nanoseconds ended = elapsed();
  // The power may be cut next. A rejection that is not yet in the quarantine would return at each wake-up.
  bool is_unsaved = false;
  if (tracker.finished()) {
    const auto written = backend.ask("backlog", Json::Fields{{"write_settled", true}}, kSyncResponseLimit);
    if (written) tracker.note_counts(parsed(*written), ended);
    is_unsaved = written && (*written)["settlements_unsaved"].flag();
  }
  if (options.waits_for_features && polled)
    let_features_end_sync(backend, sync_exit_code(tracker.result(ended, false, "")) == kExitGood, stop);
  const Result<Json> last = backend.finish();
  if (!polled && polled.error().kind != ErrorKind::unavailable) return polled.error();
  if (!last) return last.error();
  if (!last->is_null()) tracker.note_counts(parsed(*last), ended);
  Json result = tracker.result(ended, stop.stop_requested(), polled ? "" : polled.error().text);
  Json::List warnings = tracker.warnings();
  if (is_unsaved)
    warnings.emplace_back(Json::Fields{{"code", "intake_paused"},
                                       {"about", ""},
                                       {"text",
                                        "the disk is too full to record the deliveries, so the next start will send "
                                        "these records again; free disk space"}});
  result.set("warnings", warnings);
  return result;
}

// The result if no source has anything waiting, so that no spool is needed. Otherwise null.
Result<Json> sync_without_spool(const Config& config, const SyncOptions& options) {
  std::vector<std::string_view> names(config.targets.size());
  std::ranges::transform(config.targets, names.begin(), &TargetConfig::name);
  HOLDFAST_TRY(check_sync_target(options, names));
  const Json survey = options.spool_only ? Json() : survey_before_user_switch(config, kSourceResponseLimit);
  const auto needs_spool = [](const Json& source) { return source["reachable"].flag() && may_have_waiting(source); };
  if (std::ranges::any_of(survey.list(), needs_spool)) return Json();
  SyncTracker tracker("", Nanoseconds(0), /*spool_only=*/true);  // so that note() keeps the surveyed sources
  for (const Json& fields : survey.list()) {
    const auto source = std::ranges::find(config.sources, fields["name"].text(), &SourceConfig::name);
    tracker.sources().note_survey(fields, source->files != nullptr && fields["absent"].flag());
  }
  tracker.note({}, Nanoseconds(0));
  return tracker.result(Nanoseconds(0), false, "");
}

Result<Json> sync_backlog(const CommandConfig& loaded, const CommonOptions& common, const SyncOptions& options,
                          Nanoseconds timeout) {
  const Config& config = loaded.config;
  if (struct stat facts{}; !loaded.has_errors && ::lstat(spool_directory(config).c_str(), &facts) != 0 &&
                           errno == ENOENT && !ControlClient::connect(config.control.socket).ok()) {
    HOLDFAST_TRY(check_state_is_present(loaded.file, config.appliance.state_dir, config.takes_custody));
    // Only opening a spool reports that the former one was lost.
    if (::lstat((config.appliance.state_dir + '/' + kSpareManifestFile).c_str(), &facts) != 0) {
      auto result = sync_without_spool(config, options);
      if (options.waits_for_features && result && !result->is_null())
        end_sync_without_spool(loaded, offline_key_file(config, common), sync_exit_code(*result) == kExitGood);
      if (!result || !result->is_null()) return result;
    }
    HOLDFAST_TRY(prepare_state_directory(loaded));
  }
  // With errors in the file, the state directory is unknown, and the service is running.
  const Result<Descriptor> lock = loaded.has_errors ? Descriptor(-1) : lock_for_sync(config);
  if (!lock) return lock.error();
  SyncBackend backend(loaded, offline_key_file(loaded.config, common), options.target.value_or(""),
                      static_cast<std::size_t>(options.max_records));
  const std::stop_source stop;
  Result<Json> result = Json();
  run_interruptible(stop, std::string(can_draw_progress() ? "\r\x1b[K" : "") + "holdfast: stopping",
                    [&] { result = follow_sync(backend, options, timeout, stop.get_token()); });
  return result;
}

// What a target has saved about its columns is current, even if it had nothing to send or has just stopped.
Json::List with_saved_warnings(Json::List warnings, const Config& config) {
  std::erase_if(warnings, [](const Json& one) { return one["code"].text() == kColumnNeverFilled; });
  for (const Alert& alert : saved_target_alerts(config))
    warnings.emplace_back(Json::Fields{{"code", kColumnNeverFilled}, {"about", alert.about}, {"text", alert.text()}});
  return warnings;
}

int run_sync(const CommonOptions& common, SyncOptions options) {
  const auto timeout = parse_sync_timeout(options.timeout);
  if (!timeout) return fail(timeout.error(), kExitUsage);
  auto loaded = config_for_command(common.config);
  if (!loaded) return kExitUsage;
  // Without the service, a full spool pauses the sources. Eviction would drop the backlog that is to be delivered.
  loaded->config.spool.evict.clear();
  options.waits_for_features = loaded->config.acts_after_sync || loaded->has_errors;
  if (!guard_secrets()) return kExitTemporary;
  ::umask(077);
  (void)std::signal(SIGPIPE, SIG_IGN);
  auto result = sync_backlog(*loaded, common, options, *timeout);
  if (!result) return fail(result.error(), exit_code(result.error()));
  if (!loaded->has_errors) result->set("warnings", with_saved_warnings((*result)["warnings"].list(), loaded->config));
  // The exit code holds even if nobody reads the output.
  const std::string text =
      common.json ? escape_json(pretty_json_text(*result)) + '\n' : escape_text(sync_report_text(*result));
  std::fputs(text.c_str(), stdout);
  std::fflush(stdout);
  return sync_exit_code(*result);
}

}  // namespace

Result<Json> sync_spool(const CommandConfig& loaded, const CommonOptions& common, SyncGivesUp gives_up) {
  SyncOptions options;
  options.spool_only = true;
  options.gives_up = std::move(gives_up);
  return sync_backlog(loaded, common, options, *parse_sync_timeout(options.timeout));
}

void add_sync_command(CommandTree& tree) {
  const auto options = std::make_shared<SyncOptions>();
  CLI::App* command =
      tree.add_configured(tree.root(), "sync", "Deliver the backlog now and wait for the result",
                          "  holdfast sync\n  holdfast sync --target hub --timeout 2m; poff satellite\n\n"
                          "Delivers what waits in the spool and at the sources, with or without the\n"
                          "service. Respects the hours, rate and budget of uplinks;\n"
                          "`holdfast uplink open` overrides hours and budget.\n"
                          "Exit codes: 0 delivered, 1 records were quarantined or lost, or a refill\n"
                          "is incomplete, 2 usage or configuration error, 75 not delivered.");
  command
      ->add_option_function<std::string>(
          "--target", [&target = options->target](const std::string& name) { target = name; },
          "Only this target (default: all)")
      ->type_name(kTargetType);
  command->add_option("--timeout", options->timeout, "Time limit")->type_name("TIME")->capture_default_str();
  command->add_option("--max-records", options->max_records, "Send each target at most N records")
      ->type_name("N")
      ->check(CLI::Range(1, kMostSyncRecords).description(""));
  command->add_flag("--spool-only", options->spool_only, "Start no source, and wait for none");
  command->add_flag("--retry-rejected", options->retry_rejected, "Retry even beyond a tenth of the budget");
  command->add_flag("--report", options->report, "Report to a gateway now, even on a budget");
  tree.add_json(command);
  tree.add_key_file(command);
  tree.on_run(command, [&tree, options]() -> int {
    // LocalDelivery may have left a hung thread behind, which static destructors would disturb.
    std::_Exit(run_sync(tree.common(), *options));
  });
}

}  // namespace holdfast
