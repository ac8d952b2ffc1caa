#include "appliance/service/service.h"

#include <unistd.h>

#include <algorithm>
#include <utility>

#include "appliance/base/allocator.h"
#include "appliance/base/exit_code.h"
#include "appliance/base/systemd.h"
#include "appliance/service/control/commands.h"
#include "appliance/service/status/spool_use.h"
#include "forwarder/settings/quantity.h"

namespace holdfast {
namespace {

using namespace std::chrono_literals;

constexpr Nanoseconds kTick = 1s;
constexpr Nanoseconds kUpkeepRest = 1min;  // at most
constexpr Nanoseconds kIntakeIdle = 10s;   // when leaving for a hung target disturbs nobody

std::uint64_t total_inodes(FileSystem& files) {
  const auto space = files.space();
  return space ? space->total_inodes : 0;
}

// The views are in the order of the configuration.
void add_endpoints(ApplianceStatus& status, const Config& config) {
  for (std::size_t index = 0; index < status.sources.size(); ++index) {
    status.sources[index].type = config.sources[index].type->name;
    status.sources[index].address = config.sources[index].factory->address();
  }
  for (std::size_t index = 0; index < status.targets.size(); ++index) {
    const TargetConfig& target = config.targets[index];
    status.targets[index].type = target.type;
    status.targets[index].address = target.factory->address();
    status.targets[index].rejectable_codes = target.traits().rejectable_codes;
    status.targets[index].login_files = target.login_files;
  }
}

Fixed hang_text(LoopKind kind) {
  switch (kind) {
    case LoopKind::upkeep:
      return "spool maintenance is hung";
    case LoopKind::watch:
      return "the status monitor is hung";
    case LoopKind::commit:
      return "a commit is hung";
    case LoopKind::source:
      return "a source is hung";
    case LoopKind::target:
      return "a target is hung and intake is idle";
  }
  return "a worker is hung";
}

// A report proves no time until the sources have read what waited at the start (B4). Most are so quick that the first
// report can wait for them. A source that takes longer than the last of these times is judged by its alerts.
constexpr Nanoseconds kFirstReadPoll = 10ms, kFirstReadWait = 500ms, kLongestFirstRead = 10min;

}  // namespace

// From any thread, past everything that may hang: what was acknowledged is on the disk.
void exit_for_restart(Log& log, Fixed why, LogFields fields) {
  static std::atomic<bool> left = false;
  if (!left.exchange(true)) {
    log.error(why, fields);
    notify_status(std::string("exiting: ") + why.text);
    ::_exit(kExitTemporary);
  }
  for (;;) ::pause();
}

Service::Service(std::shared_ptr<const ServiceConfig> config, Custody custody, const std::set<std::string>& paused,
                 RunningSources& sources, Log& log, Watch& watch, const StatusBySettings& before_reload)
    : service_config_(std::move(config)),
      config_(service_config_->config()),
      spool_(config_, std::move(custody), log, [this](std::size_t target) { return deliveries_->uplink_of(target); }),
      log_(log),
      watch_(watch),
      activity_(sources.activity()),
      forecaster_(config_.spool.limits, total_inodes(*custody_.files)) {
  start_loops(paused, sources, before_reload);
  if (ServiceExtension* gateway = service_config_->extension)
    gateway->follow_targets([this] { return deliveries_->views(); });
  const auto live = [this] { return !stopping_ && loops_run(loops_seen(Progress::now())); };
  const std::lock_guard lock(web_mutex_);
  ServiceProbe probe{[this] { return view(); }, live, &activity_, service_config_->extension};
  probe.feature_sections = [this](std::size_t most_bytes) {
    Html sections;
    for (const auto& feature : custody_.features)
      feature->add_page_section(sections, most_bytes - std::min(sections.source().size(), most_bytes));
    return sections;
  };
  web_ = start_web_service(config_, probe, log_);
}

void Service::start_loops(const std::set<std::string>& paused, RunningSources& sources,
                          const StatusBySettings& before_reload) {
  const EndOfLife end = [this](const Error& error) { end_of_life(error); };
  DeliveriesOptions options;
  for (const TargetConfig& target : config_.targets) {
    if (paused.contains(target.name)) paused_.insert(target.name);
  }
  options.paused = paused_;
  options.config_text = service_config_->text;
  options.before_reload = before_reload;
  options.activity = &activity_;
  options.on_read_for_loop = [this](const DueRecord& record) { source_starter_.note_output(record); };
  const bool reports = std::ranges::any_of(config_.targets, [](const TargetConfig& target) {
    return target.traits().gateway && target.traits().uses_network;
  });
  for (std::size_t place = 0; reports && place < config_.sources.size(); ++place) {
    if (has_input_to_read(config_.sources[place])) first_reads_.push_back(place);
  }
  options.unread.may_exist = !first_reads_.empty();
  options.unread_wait = kFirstReadWait;
  deliveries_ = std::make_unique<Deliveries>(config_, custody_, options, end);
  if (const Result<void>& saved = source_starter_.save_ids(); !saved)
    log_.warning("cannot save the list of sources, so a renamed one may lose its state", {{"error", saved.error()}});
  for (RunningSources::Attached& source : sources.attach(*service_config_, source_starter_)) {
    sources_.push_back(source.loop);
    sources_told_.push_back(std::move(source.before));
  }
  for (const std::size_t place : first_reads_) sources_.at(place)->begin_catch_up();
  for (const SourceConfig& source : config_.sources) {
    if (source.id != source.name)
      log_.info("source keeps its state and keys under its id",
                {{"source", ConfigName{source.name}}, {"id", ConfigName{source.id}}});
  }
  // Alerts are logged only after some seconds, but an operator who sees "ready" would start sending at once.
  for (const auto& source : sources_) {
    const SourceStatus status = source->view().status;
    if (status.state == SourceState::held)
      log_.error("source cannot accept messages", {{"source", ConfigName{status.name}}, {"why", OwnWords{status.why}}});
  }
  for (const auto& [name, former] : custody_.uplinks->renamed())
    log_.info("renamed uplink keeps its state", {{"uplink", ConfigName{name}}, {"was", ConfigName{former}}});
  start_upkeep();
  start_watching();
}

void Service::start_upkeep() {
  const auto maintain = [this]() -> std::optional<StepPause> {
    upkeep_progress_.begin(kSyncBound);
    const auto rest = spool_.maintain();
    upkeep_progress_.end();
    if (rest && *rest == 0s) activity_.note();
    if (rest) return StepPause(std::min(*rest, kUpkeepRest), kIdlePause);
    if (rest.error().kind != ErrorKind::io) return kTick;
    end_of_life(rest.error());
    return std::nullopt;
  };
  upkeep_ = std::make_unique<Worker>("upkeep", maintain, &activity_);
}

void Service::start_watching() {
  const auto look = [this] {
    watch_progress_.begin(kSyncBound);
    const bool is_reading = check_first_reads();
    const bool report_waits = is_reading && Progress::now() - began_ < kFirstReadWait;
    if (!report_waits) watch();
    watch_progress_.end();
    if (report_waits) return StepPause(kFirstReadPoll, kFirstReadPoll);
    return StepPause(kTick, is_reading ? kTick : kIdlePause);
  };
  watcher_ = std::make_unique<Worker>("watch", look, &activity_);
}

void Service::exit_if_hung() {
  const Nanoseconds now = Progress::now();
  const std::vector<LoopSeen> loops = loops_seen(now);
  if (const LoopSeen* hung = leave_for(loops, now - began_))
    exit_for_restart(log_, hang_text(hung->kind), {{"about", ConfigName{hung->name}}});
}

std::vector<LoopSeen> Service::loops_seen(Nanoseconds now) const {
  std::vector<LoopSeen> loops = {{LoopKind::upkeep, "", upkeep_progress_.overdue(now)},
                                 {LoopKind::watch, "", watch_progress_.overdue(now)}};
  for (std::size_t place = 0; place < sources_.size(); ++place) {
    const SourceLoop& source = *sources_[place];
    const LoopKind kind = source.hangs_in_spool(now) ? LoopKind::commit : LoopKind::source;
    const bool hangs = source.overdue(now);
    loops.push_back({kind, config_.sources[place].name, hangs, !hangs && !source.idle_for(kIntakeIdle, now)});
  }
  for (const auto& target : deliveries_->targets())
    loops.push_back({LoopKind::target, target->name(), target->hung(now)});
  return loops;
}

// Returns whether a source is still reading.
bool Service::check_first_reads() {
  const std::lock_guard lock(first_reads_mutex_);
  if (first_reads_.empty()) return false;
  std::erase_if(first_reads_, [this](std::size_t place) {
    const CatchUp read = sources_[place]->catch_up().value_or(CatchUp());
    return read.state == CatchUp::State::done || read.state == CatchUp::State::blocked || read.is_dated ||
           Progress::now() - began_ >= kLongestFirstRead;
  });
  if (!first_reads_.empty()) return true;
  deliveries_->note_status(view());  // with the alerts of blocked sources
  deliveries_->note_unread({});
  return false;
}

void Service::begin_catch_up(std::size_t source) {
  check_first_reads();
  sources_.at(source)->begin_catch_up();
}

std::optional<CatchUp> Service::catch_up(std::size_t source) {
  std::optional<CatchUp> answer = sources_.at(source)->catch_up();
  check_first_reads();  // so that the report at the end of a `sync` counts
  if (answer && answer->state == CatchUp::State::done) source_starter_.note_losses(*sources_[source]);
  return answer;
}

void Service::watch() {
  const Nanoseconds now = Progress::now();
  for (const auto& source : sources_) source->look(now);
  for (const auto& target : deliveries_->targets()) target->look(now);
  if (ServiceExtension* gateway = service_config_->extension) gateway->note_sites(custody_.features);
  ApplianceStatus status = view();
  {
    const std::lock_guard lock(mutex_);
    forecast_ = forecaster_.note(now, status.spool);
    byte_progress_.note(now, bytes_left(status));
  }
  deliveries_->note_status(status);
  tell_notices(status.spool);
  spool_.tick(now);
  if (bursts_.has_ended(status.spool.totals.taken, status.spool.in_journal)) release_free_memory();
  uplink_log_.note(status);
  refused_request_log_.note(status);
  for (std::size_t place = 0; place < status.sources.size(); ++place)
    tell_changes(sources_told_[place], status.sources[place]);
  sources_told_ = status.sources;
  const std::vector<Alert> looks = attentions(status);
  for (const auto& feature : custody_.features) feature->note_alerts(looks, status);
  const Watch::Changes changes = watch_.look(now, looks);
  for (const Alert& one : changes.began)
    log_.warning(one.severity == Health::waiting ? Fixed("waiting") : Fixed("needs attention"),
                 {{"code", OwnWords{one.code}}, {"what", OwnWords{one.logged_text()}}});
  for (const Alert& one : changes.ended)
    log_.info("resolved", {{"code", OwnWords{one.code}}, {"about", ConfigName{one.about}}});
  const std::string waiting = count_text(status.spool.in_custody) + " records queued";
  const std::string line = looks.empty() ? waiting : waiting + "; " + looks.front().logged_text();
  if (std::exchange(status_line_, line) != line) notify_status(line);
  if (const std::lock_guard lock(web_mutex_); web_) web_->offer(std::move(status), now);
}

void Service::tell_notices(const SpoolStatus& spool) {
  for (; notices_told_ < spool.notices.size(); ++notices_told_)
    log_.warning("spool warning", {{"what", OwnWords{spool.notices[notices_told_]}}});
}

void Service::tell_changes(const SourceView& told, const SourceView& now) {
  const ConfigName source{now.status.name};
  if (told.status.finds < now.status.finds)
    log_.warning("source found a problem", {{"source", source}, {"found", OwnWords{now.status.last_find}}});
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
  for (const auto& [reason, count] : now.refused_by_reason) {
    const auto before = told.refused_by_reason.find(reason);
    tell("messages rejected", before == told.refused_by_reason.end() ? 0 : before->second, count,
         reason == now.last_reason ? now.last_refused : RecordId(), reason_text(reason));
  }
}

std::vector<SourceView> Service::source_views() const {
  std::vector<SourceView> views;
  for (const auto& source : sources_) views.push_back(source->view());
  return views;
}

ApplianceStatus Service::view() const {
  ApplianceStatus status = spool_.status(source_views(), deliveries_->views());
  status.running = true;
  status.uptime = Progress::now() - began_;
  add_endpoints(status, config_);
  if (ServiceExtension* gateway = service_config_->extension) status.gateway_alerts = gateway->alerts(status);
  status.earlier_alerts = watch_.present();
  status.config_changed = service_config_->file_has_changed();
  const auto on_sticks = custody_.carry ? custody_.carry->targets_on_sticks() : std::set<std::string>();
  const std::lock_guard lock(mutex_);
  if (status.spool.in_custody > 0) status.drained_in = forecast_.drained_in;
  // The rate of delivery says nothing about a spool that grows, unless a file's pieces are what fills it.
  if (bytes_left(status).is_large && (status.source_bytes > 0 || !forecast_.full_in)) {
    status.bytes_per_second = byte_progress_.per_second();
    const auto waits_for_link = [](const TargetView& view) {
      return view.status.link.wait == LinkWait::budget || view.status.link.wait == LinkWait::closed;
    };
    status.drained_in = byte_progress_.time_left();
    if (std::ranges::any_of(status.targets, waits_for_link)) status.drained_in.reset();
  }
  withhold_drain_forecasts(status, on_sticks);
  if (!status.drained_in) status.bytes_per_second.reset();
  const bool grows_by_pieces = status.source_bytes > 0 && spool_fill(status) < 0.5;  // and they stop there (P4)
  if (status.spool.in_custody > 0 && !status.spool.pressure.paused() && !grows_by_pieces)
    status.full_in = forecast_.full_in;
  return status;
}

Result<Json> Service::answer(const CommandCall& call, const Peer& peer) {
  Premises premises = spool_.premises([this] { return view(); }, std::bind_front(&Service::order, this));
  if (const ServiceExtension* gateway = service_config_->extension)
    premises.add_status_fields = std::bind_front(&ServiceExtension::add_status_fields, gateway);
  premises.begin_catch_up = std::bind_front(&Service::begin_catch_up, this);
  premises.catch_up = std::bind_front(&Service::catch_up, this);
  if (deliveries_) premises.finish_within = std::bind_front(&Deliveries::finish_within, deliveries_.get());
  Result<Json> result = run_command(premises, call.command, call.arguments);
  if (right_of(call.command) == Right::change) {
    note_command(call, peer, result);
    activity_.note();
  }
  if (!result.ok() && result.error().kind == ErrorKind::io) end_of_life(result.error());
  return result;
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
  for (const auto& target : deliveries_->targets()) {
    if (target->name() != name) continue;
    const std::lock_guard lock(mutex_);
    if (what == TargetOrder::kick && paused_.contains(name))
      return Error{ErrorKind::unavailable, "target " + name + " is paused; run `holdfast target resume` first"};
    if (what == TargetOrder::hold) paused_.insert(name);
    if (what == TargetOrder::resume) paused_.erase(name);
    target->order(what);
    return {};
  }
  return Error{ErrorKind::not_found, "target not found in the running configuration; see `holdfast status`"};
}

std::set<std::string> Service::paused_targets() const {
  const std::lock_guard lock(mutex_);
  return paused_;
}

bool Service::stop_deliveries(Nanoseconds began, const StopLimits& limits) {
  deliveries_->stop();
  return deliveries_->ended_by(began + limits.flights, began + limits.loops);
}

bool Service::stop_loops(Nanoseconds began, const StopLimits& limits) {
  stopping_ = true;
  return stop_deliveries(began, limits);
}

Service::Closed Service::close(Nanoseconds began, const StopLimits& limits) {
  if (const std::lock_guard lock(web_mutex_); web_) web_.reset();
  if (ServiceExtension* gateway = service_config_->extension) gateway->detach();
  watcher_->stop();
  upkeep_->stop();
  const bool watcher_ended = watcher_->ended_by(began + limits.upkeep);
  if (!upkeep_->ended_by(began + limits.upkeep)) return {.upkeep_ended = false};
  if (!spool_.stop_features(began + limits.upkeep)) return {.upkeep_ended = false};
  for (const auto& source : sources_) source_starter_.note_losses(*source);
  const Nanoseconds flush_time = std::max(began + limits.flush - Progress::now(), Nanoseconds(1s));
  const auto closed = spool_.close({flush_time, source_views(), watcher_ended});
  if (!closed) log_.error("cannot close the spool", {{"error", closed.error()}});
  if (watcher_ended) spool_.spool().on_due({});
  return {.upkeep_ended = watcher_ended, .spool_failed = !closed.ok()};
}

void Service::end_of_life(const Error& error) {
  if (!stopping_) exit_for_restart(log_, "fatal spool error", {{"error", error}});
}

}  // namespace holdfast
