#include "appliance/service/service.h"

#include <malloc.h>
#include <sys/stat.h>
#include <unistd.h>

#include <atomic>
#include <csignal>
#include <map>
#include <thread>

#include "appliance/base/exit_code.h"
#include "appliance/base/systemd.h"
#include "appliance/control/commands.h"
#include "appliance/control/control_server.h"
#include "appliance/service/source_loop.h"
#include "appliance/service/target_loop.h"
#include "appliance/service/watchdog.h"
#include "appliance/status/watch.h"
#include "appliance/web/web_service.h"
#include "forwarder/settings/quantity.h"

namespace holdfast {
namespace {

using namespace std::chrono_literals;

constexpr Fixed kVersion{HOLDFAST_VERSION};
constexpr Nanoseconds kTick = 1s;
constexpr Nanoseconds kUpkeepRest = 1min;  // at most
constexpr Nanoseconds kIntakeIdle = 10s;   // when leaving for a hung target disturbs nobody

// The stop, in seconds from its beginning; TimeoutStopSec of the unit is 30 s.
constexpr Nanoseconds kFinishFlights = 6s;  // what is in flight may be settled until then
constexpr Nanoseconds kEndLoops = 9s;
constexpr Nanoseconds kEndUpkeep = 12s;
constexpr Nanoseconds kEndFlush = 18s;
constexpr Nanoseconds kEndStop = 20s;

// One entry for each source type in use; it may be null.
using OwnOutputs = std::map<const SourceType*, std::unique_ptr<OwnOutput>>;

OwnOutputs make_own_outputs(const Config& config) {
  OwnOutputs outputs;
  for (const SourceConfig& source : config.sources) {
    auto& output = outputs[source.type];
    if (!output && source.type->make_own_output)
      output = source.type->make_own_output(config.appliance.site, config.targets);
  }
  return outputs;
}

class Service {
 public:
  Service(const Config& config, Custody& custody, Log& log)
      : config_(config), spool_(*custody.spool), router_(custody.router), numbers_(custody.targets), log_(log) {}

  int run() {
    open_control();
    start_loops();
    web_ = start_web_service(config_, {[this] { return view(); }, [this] { return !stopping_; }}, log_);
    loop_.on_signal([this](int signal) { heard(signal); });
    loop_.every(kTick, [this] { tick(); });
    notify_ready();
    log_.info("ready", {{"site", ConfigName{config_.appliance.site}},
                        {"version", kVersion},
                        {"life", spool_.status().boot},
                        {"in_custody", spool_.status().in_custody},
                        {"start", Progress::now() - began_}});
    loop_.run();
    return stop();
  }

 private:
  // Starting.
  void open_control();
  void start_loops();
  void start_upkeep();
  void start_watching();

  // While it runs.
  void heard(int signal);
  void tick();
  std::vector<LoopSeen> loops_seen(Nanoseconds now) const;
  void watch();
  void tell_notices(const SpoolStatus& spool);
  void tell_changes(const SourceView& told, const SourceView& now);
  void tell_verdicts(ConfigName source, Strategy strategy, const VerdictTally& told, const VerdictTally& now);
  ApplianceStatus view() const;
  CallAnswer answer(const CommandCall& call, const Peer& peer);
  void note_command(const CommandCall& call, const Peer& peer, const Result<Json>& result);
  Result<void> order(const std::string& target, TargetOrder order);

  // Leaving.
  int stop();
  bool end_loops(Nanoseconds began);
  void end_of_life(const Error& error);
  [[noreturn]] void leave(Fixed why, LogFields fields);

  const Config& config_;
  Spool& spool_;
  const Router& router_;
  const std::vector<TargetNumber>& numbers_;
  Log& log_;
  const Nanoseconds began_ = Progress::now();
  std::atomic<bool> stopping_ = false;

  const OwnOutputs own_outputs_ = make_own_outputs(config_);
  ControlLoop loop_;
  std::unique_ptr<ControlServer> control_;
  std::vector<std::unique_ptr<SourceLoop>> sources_;
  std::vector<std::unique_ptr<TargetLoop>> targets_;
  Progress upkeep_progress_, watch_progress_;
  std::unique_ptr<Worker> upkeep_;
  std::unique_ptr<Worker> watcher_;
  std::unique_ptr<WebService> web_;
  Watch watch_;
  std::size_t notices_told_ = 0;
  std::vector<SourceView> sources_told_;  // as of the previous watch()
};

// Without it the appliance does its work, so it is no reason not to start.
void Service::open_control() {
  const auto listening = listen_at(config_.control.socket);
  if (!listening) return log_.error("cannot open the control socket", {{"error", listening.error()}});
  control_ = std::make_unique<ControlServer>(
      loop_, *listening, [this](const CommandCall& call, const Peer& peer) { return answer(call, peer); });
}

void Service::start_loops() {
  const EndOfLife end = [this](const Error& error) { end_of_life(error); };
  for (std::size_t place = 0; place < config_.targets.size(); ++place) {
    const TargetConfig& target = config_.targets[place];
    ForwarderOptions options{numbers_[place], target.name, {}};
    options.contact_at_start = true;
    if (target.factory->may_loop_back())
      options.on_read = [this](const DueRecord& record) {
        for (const auto& [type, output] : own_outputs_) {
          if (output) output->note(record);
        }
      };
    options.window.records = target.window;
    options.window.bytes = target.window_bytes;
    options.window.drain = target.order;
    targets_.push_back(std::make_unique<TargetLoop>(make_target(target), spool_, std::move(options), end));
  }
  spool_.on_due([this] {
    for (const auto& target : targets_) target->wake();
  });
  for (const SourceConfig& source : config_.sources)
    sources_.push_back(std::make_unique<SourceLoop>(
        source.factory->create(source, spool_), source.factory->create_dead_letters(config_.appliance.site), spool_,
        router_,
        IntakeRules{spool_.site(), source.identity, source.batch, source.on_conflict, source.on_duplicate,
                    config_.spool.limits.max_record_bytes, own_outputs_.at(source.type).get()},
        end));
  start_upkeep();
  start_watching();
}

void Service::start_upkeep() {
  upkeep_ = std::make_unique<Worker>("upkeep", [this]() -> std::optional<Nanoseconds> {
    upkeep_progress_.begin(kSyncBound);
    const auto rest = spool_.maintain();
    upkeep_progress_.end();
    if (rest) return std::min(*rest, kUpkeepRest);
    if (rest.error().kind != ErrorKind::io) return kTick;
    end_of_life(rest.error());
    return std::nullopt;
  });
}

void Service::start_watching() {
  watcher_ = std::make_unique<Worker>("watch", [this]() -> std::optional<Nanoseconds> {
    watch_progress_.begin(kSyncBound);
    watch();
    watch_progress_.end();
    return kTick;
  });
}

void Service::heard(int signal) {
  if (signal == SIGHUP) return log_.info("SIGHUP ignored; restart to apply configuration changes");
  log_.info("shutting down", {{"signal", signal}});
  loop_.stop();
}

Fixed hang_text(LoopKind kind) {
  switch (kind) {
    case LoopKind::upkeep:
      return "spool maintenance is hung";
    case LoopKind::watch:
      return "the status monitor is hung";
    case LoopKind::source:
      return "a source is hung";
    case LoopKind::target:
      return "a target is hung and intake is idle";
  }
  return "a worker is hung";
}

// Leaves for a loop that hangs, if it is one to leave for (watchdog.h). For this very one the service manager does.
void Service::tick() {
  const Nanoseconds now = Progress::now();
  const std::vector<LoopSeen> loops = loops_seen(now);
  if (const LoopSeen* hung = leave_for(loops, now - began_))
    leave(hang_text(hung->kind), {{"about", ConfigName{hung->name}}});
  notify_watchdog();
}

std::vector<LoopSeen> Service::loops_seen(Nanoseconds now) const {
  std::vector<LoopSeen> loops = {{LoopKind::upkeep, "", upkeep_progress_.overdue(now)},
                                 {LoopKind::watch, "", watch_progress_.overdue(now)}};
  for (std::size_t place = 0; place < sources_.size(); ++place) {
    const SourceLoop& source = *sources_[place];
    loops.push_back(
        {LoopKind::source, config_.sources[place].name, source.overdue(now), !source.idle_for(kIntakeIdle, now)});
  }
  for (const auto& target : targets_) loops.push_back({LoopKind::target, target->name(), target->hung(now)});
  return loops;
}

void Service::watch() {
  const Nanoseconds now = Progress::now();
  for (const auto& source : sources_) source->look(now);
  for (const auto& target : targets_) target->look(now);
  const ApplianceStatus status = view();
  tell_notices(status.spool);
  sources_told_.resize(status.sources.size());
  for (std::size_t place = 0; place < status.sources.size(); ++place)
    tell_changes(sources_told_[place], status.sources[place]);
  sources_told_ = status.sources;
  const std::vector<Attention> looks = attentions(status);
  const Watch::Changes changes = watch_.look(now, looks);
  for (const Attention& one : changes.began)
    log_.warning("needs attention", {{"code", OwnWords{one.code}}, {"what", OwnWords{one.text}}});
  for (const Attention& one : changes.ended)
    log_.info("resolved", {{"code", OwnWords{one.code}}, {"about", ConfigName{one.about}}});
  const std::string waiting = count_text(status.spool.in_custody) + " records queued";
  notify_status(looks.empty() ? waiting : waiting + "; " + looks.front().text);
}

void Service::tell_notices(const SpoolStatus& spool) {
  for (; notices_told_ < spool.notices.size(); ++notices_told_)
    log_.warning("spool warning", {{"what", OwnWords{spool.notices[notices_told_]}}});
}

void Service::tell_changes(const SourceView& told, const SourceView& now) {
  const ConfigName source{now.status.name};
  if (told.status.finds < now.status.finds)
    log_.warning("stream or consumer changed", {{"source", source}, {"found", OwnWords{now.status.last_find}}});
  for (std::size_t strategy = 0; strategy < kStrategies; ++strategy)
    tell_verdicts(source, static_cast<Strategy>(strategy), told.verdicts[strategy], now.verdicts[strategy]);
  if (const std::uint64_t failed = now.dead_letters.failed - told.dead_letters.failed; failed > 0)
    log_.warning("dead letters were not stored; quarantined instead",
                 {{"source", source}, {"messages", failed}, {"reason", OwnWords{now.dead_letters.last_reason}}});
}

// Of what was not simply taken: how many since the last look, and which was the last (never its key: I7).
void Service::tell_verdicts(ConfigName source, Strategy strategy, const VerdictTally& told, const VerdictTally& now) {
  const auto tell = [&](Fixed what, std::uint64_t before, std::uint64_t after, const RecordId& last,
                        std::string_view reason = {}) {
    const std::string id = last == RecordId() ? "" : last.short_hex();
    if (after > before)
      log_.info(what, {{"source", source},
                       {"identity", OwnWords{strategy_text(strategy)}},
                       {"messages", after - before},
                       {"last", OwnWords{id}},
                       {"reason", OwnWords{reason}}});
  };
  tell("duplicates detected", told.counts.duplicates(), now.counts.duplicates(), now.last_duplicate);
  tell("conflicting messages stored", told.counts.conflicts, now.counts.conflicts, now.last_conflict);
  tell("messages rejected", told.counts.refused, now.counts.refused, now.last_refused, reason_text(now.last_reason));
}

ApplianceStatus Service::view() const {
  ApplianceStatus status = idle_status(config_, spool_);
  status.running = true;
  status.uptime = Progress::now() - began_;
  for (const auto& source : sources_) status.sources.push_back(source->view());
  for (const auto& target : targets_) status.targets.push_back(target->view());
  return status;
}

CallAnswer Service::answer(const CommandCall& call, const Peer& peer) {
  const auto right = right_of(call.command);
  if (!right) return {Error{ErrorKind::not_found, "unknown command"}};
  if (!may(*right, peer.uid, ::geteuid())) {
    log_.warning("command denied", {{"command", OwnWords{call.command}}, {"uid", peer.uid}});
    return {Error{ErrorKind::invalid, "permission denied; run as root or as the service's user"}, 403};
  }
  const Premises premises{spool_, router_, config_.sources, [this] { return view(); },
                          [this](const std::string& name, TargetOrder what) { return order(name, what); }};
  CallAnswer answer{run_command(premises, call.command, call.arguments)};
  if (*right == Right::change) note_command(call, peer, answer.result);
  if (!answer.result.ok() && answer.result.error().kind == ErrorKind::io) end_of_life(answer.result.error());
  return answer;
}

void Service::note_command(const CommandCall& call, const Peer& peer, const Result<Json>& result) {
  const std::uint64_t records = result.ok() ? (*result)["changed"].count() : 0;
  log_.info("operator command", {{"command", OwnWords{call.command}},
                                 {"about", OwnWords{result.ok() ? about(call.arguments) : ""}},
                                 {"uid", peer.uid},
                                 {"done", result.ok()},
                                 {"dry_run", call.arguments["dry_run"].flag()},
                                 {"records", records},
                                 {"reason", OwnWords{call.arguments["reason"].text()}}});
}

Result<void> Service::order(const std::string& name, TargetOrder what) {
  for (const auto& target : targets_) {
    if (target->name() != name) continue;
    const bool held = target->view().status.state == ForwarderState::held_by_operator;
    if (what == TargetOrder::kick && held)
      return Error{ErrorKind::unavailable, "target " + name + " is paused; run `holdfast target resume` first"};
    target->order(what);
    return {};
  }
  return Error{ErrorKind::not_found, "target not found in the running configuration; see `holdfast status`"};
}

// Nothing that is in flight is cut short before its time, and nothing that hangs keeps the process.
int Service::stop() {
  const Nanoseconds began = Progress::now();
  stopping_ = true;
  notify_stopping();
  notify_extend_timeout(kEndStop);
  std::thread([] {
    std::this_thread::sleep_for(kEndStop);
    ::_exit(0);
  }).detach();

  bool ended = end_loops(began);
  if (control_) {
    ended = control_->stop(began + kEndLoops) && ended;
    ::unlink(config_.control.socket.c_str());
  }
  web_.reset();
  watcher_->stop();
  upkeep_->stop();
  ended = watcher_->ended_by(began + kEndUpkeep) && ended;
  const bool quiet = upkeep_->ended_by(began + kEndUpkeep);
  int code = 0;
  if (quiet) {
    const Nanoseconds left = began + kEndFlush - Progress::now();
    const auto closed = spool_.close(system_clock().monotonic() + std::max(left, Nanoseconds(1s)));
    if (!closed) log_.error("cannot close the spool", {{"error", closed.error()}});
    code = closed.ok() ? 0 : kExitTemporary;
  }
  log_.info("stopped", {{"took", Progress::now() - began}, {"everything_ended", ended && quiet}});
  if (!ended || !quiet) ::_exit(code);
  spool_.on_due({});
  return code;
}

bool Service::end_loops(Nanoseconds began) {
  for (const auto& source : sources_) source->stop();
  for (const auto& target : targets_) target->stop();
  bool ended = true;
  for (const auto& source : sources_) ended = source->ended_by(began + kEndLoops) && ended;
  for (const auto& target : targets_) {
    if (!target->ended_by(began + kFinishFlights)) target->interrupt();
  }
  for (const auto& target : targets_) ended = target->ended_by(began + kEndLoops) && ended;
  return ended;
}

void Service::end_of_life(const Error& error) {
  if (!stopping_) leave("fatal spool error", {{"error", error}});
}

// From any thread, past everything that may hang: what was acknowledged is on the disk.
void Service::leave(Fixed why, LogFields fields) {
  static std::atomic<bool> left = false;
  if (!left.exchange(true)) {
    log_.error(why, fields);
    notify_status(std::string("exiting: ") + why.text);
    ::_exit(kExitTemporary);
  }
  for (;;) ::pause();
}

}  // namespace

int run_service(const Config& config, Custody custody, Log& log) {
  ::umask(077);
  ::signal(SIGPIPE, SIG_IGN);
  // glibc sweeps its fast bins at every allocation of 1 KiB and more, and those are what a payload is (mallopt(3)).
  ::mallopt(M_MXFAST, 0);
  Service service(config, custody, log);
  return service.run();
}

}  // namespace holdfast
