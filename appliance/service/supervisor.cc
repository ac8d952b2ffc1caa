#include "appliance/service/supervisor.h"

#include <fmt/format.h>
#include <pthread.h>
#include <sys/resource.h>
#include <sys/stat.h>
#include <unistd.h>

#include <condition_variable>
#include <csignal>
#include <future>
#include <mutex>
#include <thread>
#include <utility>

#include "appliance/base/allocator.h"
#include "appliance/base/exit_code.h"
#include "appliance/base/systemd.h"
#include "appliance/service/config/feature_registry.h"
#include "appliance/service/control/control_server.h"
#include "appliance/service/service.h"
#include "appliance/service/socket_note.h"
#include "spool/fs/posix_file.h"

namespace holdfast {
namespace {

using namespace std::chrono_literals;

// TimeoutStopSec of the unit is 30 s.
constexpr StopLimits kStopLimits{.flights = 6s, .loops = 9s, .upkeep = 12s, .flush = 18s};
constexpr Nanoseconds kExitLimit = 20s;
// A reload cannot abandon a target, so it waits longer. It flushes little, because nothing is accepted meanwhile.
constexpr StopLimits kReloadLimits{.flights = 6s, .loops = 1min, .upkeep = kSyncBound, .flush = 0s};
constexpr Nanoseconds kReloadBound = 15min;  // like TimeoutStartSec of the unit
constexpr Nanoseconds kCommandWait = 10s;    // for commands that are running when a reload begins
constexpr Nanoseconds kLockWait = 30s;       // for a command that took the spool while it was closed

void mask_reload_signal(int how) {
  sigset_t signals;
  ::sigemptyset(&signals);
  ::sigaddset(&signals, SIGHUP);
  ::pthread_sigmask(how, &signals, nullptr);
}

Error stopping_error() {
  return {ErrorKind::unavailable, "the service is stopping"};
}

Features make_lasting_features() {
  Features features;
  for (const FeatureType& type : feature_types()) {
    if (type.make_lasting != nullptr) features.push_back(type.make_lasting());
  }
  return features;
}

class Supervisor {
 public:
  Supervisor(ServiceConfig config, const SecretKey& key, Log& log)
      : config_(std::make_shared<const ServiceConfig>(std::move(config))), key_(key), log_(log) {}

  int run(Custody custody);

 private:
  // In the control loop.
  void on_signal(int signal);
  void tick();
  int stop();

  // In the control server's threads.
  CallAnswer answer(const CommandCall& call, const Peer& peer);
  CallAnswer answer_beside_reloads(const CommandCall& call, const Peer& peer);
  CallAnswer run_in_service(const CommandCall& call, const Peer& peer);
  std::future<Result<Json>> request_reload();

  // In the reload thread.
  std::optional<Nanoseconds> serve_reloads();
  Result<Json> reload();
  Error refuse_reload(ErrorKind kind, const std::vector<std::string>& reasons);
  bool suspend_commands();
  void resume_commands();
  Result<void> replace_service(const std::shared_ptr<const ServiceConfig>& next);
  Result<void> start_service(const std::shared_ptr<const ServiceConfig>& config, const std::set<std::string>& paused);
  void attach_lasting_features(Custody& custody);
  void serve_control(int listening, const std::string& path);

  std::shared_ptr<const ServiceConfig> config_;
  ServiceExtension* const extension_ = config_->extension;  // may be null
  const SecretKey& key_;
  Log& log_;
  Watch watch_;
  const Features lasting_features_ = make_lasting_features();
  std::atomic<bool> stopping_ = false;

  ControlLoop loop_;
  std::unique_ptr<ControlServer> control_;  // used by the control loop only
  std::string socket_;                      // empty if the control socket could not be opened

  std::mutex mutex_;  // guards the next three members
  bool suspended_ = false;
  std::size_t running_commands_ = 0;
  std::vector<std::promise<Result<Json>>> reload_requests_;
  std::condition_variable changed_;

  RunningSources sources_{[this](const Error& error) {
    if (!stopping_) exit_for_restart(log_, "fatal spool error", {{"error", error}});
  }};
  std::unique_ptr<Service> service_;  // belongs to the reload thread while commands are suspended
  StatusBySettings before_reload_;    // for the reload thread only
  Progress reload_progress_;
  std::unique_ptr<Worker> reloader_;
};

int Supervisor::run(Custody custody) {
  const Nanoseconds began = Progress::now();
  const Config& config = config_->config();
  // Before anything responds, so that whoever has seen the service running can stop it cleanly.
  loop_.on_signal([this](int signal) { on_signal(signal); });
  // The service works without the socket, so a failure is no reason not to start.
  if (const auto listening = listen_at(config.control.socket)) {
    serve_control(*listening, config.control.socket);
  } else {
    log_.error("cannot open the control socket", {{"error", listening.error()}});
  }
  if (extension_ != nullptr) {
    extension_->attach(*custody.spool);
    extension_->start(log_);
  }
  attach_lasting_features(custody);
  const Spool& spool = *custody.spool;
  service_ = std::make_unique<Service>(config_, std::move(custody), std::set<std::string>(), sources_, log_, watch_);
  reloader_ = std::make_unique<Worker>("reload", [this] { return serve_reloads(); });
  mask_reload_signal(SIG_UNBLOCK);
  loop_.every(watchdog_interval(), [this] { tick(); });
  notify_ready();
  const SpoolStatus status = spool.status();
  log_.info("ready", {{"site", ConfigName{config.appliance.site}},
                      {"version", Fixed{HOLDFAST_VERSION}},
                      {"life", status.boot},
                      {"in_custody", status.in_custody},
                      {"start", Progress::now() - began},
                      {"key_id", OwnWords{key_.id()}}});
  loop_.run();
  return stop();
}

void Supervisor::on_signal(int signal) {
  if (signal == SIGHUP) {
    log_.info("reload requested", {{"signal", signal}});
    request_reload();
    return;
  }
  log_.info("shutting down", {{"signal", signal}});
  loop_.stop();
}

void Supervisor::tick() {
  if (reload_progress_.overdue(Progress::now())) exit_for_restart(log_, "the reload is hung");
  if (extension_ != nullptr && extension_->is_hung()) exit_for_restart(log_, "a thread of the gateway is hung");
  if (const std::lock_guard lock(mutex_); !suspended_ && service_) service_->exit_if_hung();
  notify_watchdog();
}

// Deliveries in flight get time to finish, but nothing that hangs keeps the process alive.
int Supervisor::stop() {
  const Nanoseconds signalled = Progress::now();
  mask_reload_signal(SIG_BLOCK);
  stopping_ = true;
  notify_stopping();
  notify_extend_timeout(kExitLimit);
  std::thread([] {
    std::this_thread::sleep_for(kExitLimit);
    ::_exit(kExitGood);
  }).detach();

  reloader_->stop();
  if (!reloader_->ended_by(signalled + kExitLimit)) ::_exit(kExitGood);
  {
    const std::lock_guard lock(mutex_);
    for (auto& request : std::exchange(reload_requests_, {})) request.set_value(stopping_error());
  }
  const Nanoseconds began = Progress::now();
  if (extension_ != nullptr) extension_->stop();
  sources_.stop();
  bool ended = !service_ || service_->stop_loops(began, kStopLimits);
  ended = sources_.ended_by(began + kStopLimits.loops) && ended;
  if (control_) ended = control_->stop(began + kStopLimits.loops) && ended;
  if (!socket_.empty()) ::unlink(socket_.c_str());
  remove_socket_note(config_->config().appliance.state_dir);
  const Service::Closed closed = service_ ? service_->close(began, kStopLimits) : Service::Closed{};
  ended = ended && closed.upkeep_ended;
  log_.info("stopped", {{"took", Progress::now() - signalled}, {"everything_ended", ended}});
  const int code = closed.spool_failed ? kExitTemporary : kExitGood;
  if (!ended) ::_exit(code);
  if (extension_ != nullptr) extension_->finish();
  return code;
}

CallAnswer Supervisor::answer(const CommandCall& call, const Peer& peer) {
  const auto right = right_of(call.command);
  if (!right) return {unknown_command()};
  if (!may(*right, peer.uid, ::geteuid())) {
    log_.warning("command denied", {{"command", OwnWords{call.command}}, {"uid", peer.uid}});
    return {Error{ErrorKind::invalid, "permission denied; run as root or as the service's user"}, 403};
  }
  if (extension_ != nullptr && find_command(call.command).needs_gateway)
    return {extension_->store_carried(call.arguments)};
  if (find_command(call.command).run_beside_reloads != nullptr) return answer_beside_reloads(call, peer);
  if (find_command(call.command).form != AnswerForm::reloaded) return run_in_service(call, peer);
  log_.info("reload requested", {{"uid", peer.uid}});
  return {request_reload().get()};
}

// It neither waits for a reload nor delays one. Only a reader's first request is logged.
CallAnswer Supervisor::answer_beside_reloads(const CommandCall& call, const Peer& peer) {
  if (call.arguments["reader"].is_null())
    log_.info("operator command", {{"command", OwnWords{call.command}}, {"uid", peer.uid}});
  return {find_command(call.command).run_beside_reloads(lasting_features_, call.arguments)};
}

CallAnswer Supervisor::run_in_service(const CommandCall& call, const Peer& peer) {
  std::unique_lock lock(mutex_);
  changed_.wait(lock, [this] { return !suspended_; });
  if (!service_) return {stopping_error()};
  ++running_commands_;
  lock.unlock();
  CallAnswer answer{service_->answer(call, peer)};
  if (extension_ != nullptr && find_command(call.command).effect == CommandEffect::deletes)
    extension_->publish_deletions();
  lock.lock();
  --running_commands_;
  changed_.notify_all();
  return answer;
}

// A request that arrives during a reload causes another one, because the file may have changed again.
std::future<Result<Json>> Supervisor::request_reload() {
  std::promise<Result<Json>> request;
  auto result = request.get_future();
  const std::lock_guard lock(mutex_);
  if (stopping_) {
    request.set_value(stopping_error());
  } else {
    reload_requests_.push_back(std::move(request));
    reloader_->wake();
  }
  return result;
}

std::optional<Nanoseconds> Supervisor::serve_reloads() {
  std::unique_lock lock(mutex_);
  auto requests = std::exchange(reload_requests_, {});
  lock.unlock();
  if (!requests.empty()) {
    const Result<Json> result = reload();
    for (auto& request : requests) request.set_value(result);
  }
  return 1h;  // a request wakes it
}

Result<Json> Supervisor::reload() {
  const Nanoseconds began = Progress::now();
  ReloadCandidate candidate = prepare_reload(*config_, key_);
  if (!candidate.errors.empty()) return refuse_reload(ErrorKind::invalid, candidate.errors);
  const auto next = std::make_shared<const ServiceConfig>(std::move(candidate.next));

  // A new socket is opened first, so that commands that use the new file find the service instead of the spool.
  const std::string& socket = next->config().control.socket;
  std::optional<int> listening;
  if (!is_same_path(socket, socket_)) {
    const auto opened = listen_at(socket);
    if (opened) {
      listening = *opened;
    } else if (socket != config_->config().control.socket) {
      return refuse_reload(ErrorKind::invalid, {opened.error().text});
    }
  }
  const Result<void> replaced = replace_service(next);
  if (listening && replaced) {
    serve_control(*listening, socket);
  } else if (listening) {
    const Descriptor unused(*listening);
    ::unlink(socket.c_str());
  }
  if (!replaced) return stopping_ ? stopping_error() : refuse_reload(replaced.error().kind, {replaced.error().text});

  for (const std::string& warning : candidate.warnings) log_.warning("configuration", {{"what", OwnWords{warning}}});
  Json answer = Json::Fields{{"reloaded", true}, {"config", next->file}, {"warnings", json_list(candidate.warnings)}};
  if (extension_ != nullptr) extension_->reloaded(answer);
  log_.info("reloaded", {{"file", ConfigName{next->file}}, {"took", Progress::now() - began}});
  return answer;
}

Error Supervisor::refuse_reload(ErrorKind kind, const std::vector<std::string>& reasons) {
  Error error{kind, "reload failed; the service keeps its previous configuration"};
  for (const std::string& reason : reasons) {
    log_.error("reload failed; keeping the previous configuration", {{"what", OwnWords{reason}}});
    error.text += '\n' + reason;
  }
  if (extension_ != nullptr) extension_->reload_refused();
  return error;
}

bool Supervisor::suspend_commands() {
  std::unique_lock lock(mutex_);
  suspended_ = true;
  return changed_.wait_for(lock, kCommandWait, [this] { return running_commands_ == 0; });
}

void Supervisor::resume_commands() {
  const std::lock_guard lock(mutex_);
  suspended_ = false;
  changed_.notify_all();
}

// After an error, the previous configuration is running, unless the process is stopping.
Result<void> Supervisor::replace_service(const std::shared_ptr<const ServiceConfig>& next) {
  if (!suspend_commands()) {
    resume_commands();
    return Error{ErrorKind::unavailable, "another command, such as an audit, is still running; reload when it is done"};
  }
  if (!stopping_) notify_reloading();
  notify_extend_timeout(kReloadBound);
  reload_progress_.begin(kReloadBound);

  const std::set<std::string> paused = service_->paused_targets();
  before_reload_ = service_->target_status();
  sources_.begin_reload(*next);
  if (!service_->stop_deliveries(Progress::now(), kReloadLimits) ||
      !sources_.detach(*next, Progress::now() + kReloadLimits.loops))
    exit_for_restart(log_, "a commit or a target did not stop for the reload");
  const Nanoseconds began = Progress::now();
  const Service::Closed closed = service_->close(began, kReloadLimits);
  if (!closed.upkeep_ended || closed.spool_failed) exit_for_restart(log_, "cannot close the spool for the reload");
  service_.reset();

  Result<void> started = start_service(next, paused);
  if (!started) {
    const Result<void> restored = start_service(config_, paused);
    if (!restored && !stopping_)
      exit_for_restart(log_, "cannot reopen the spool after the reload", {{"error", restored.error()}});
  }
  release_free_memory();  // of the previous service, and of recovery
  reload_progress_.end();
  resume_commands();
  if (!stopping_) notify_ready();
  return started;
}

Result<void> Supervisor::start_service(const std::shared_ptr<const ServiceConfig>& config,
                                       const std::set<std::string>& paused) {
  for (const Nanoseconds deadline = Progress::now() + kLockWait; !stopping_; std::this_thread::sleep_for(50ms)) {
    auto custody = open_custody(config->config(), key_);
    if (custody) {
      config_ = config;
      if (extension_ != nullptr) extension_->attach(*custody->spool);
      log_.configure(config->config().appliance.log_level, config->config().appliance.log_format);
      attach_lasting_features(*custody);
      service_ = std::make_unique<Service>(config, std::move(*custody), paused, sources_, log_, watch_, before_reload_);
      return {};
    }
    const Error& error = custody.error();
    // A process that has seen a sync fail must not try again (I4).
    if (error.kind == ErrorKind::io) exit_for_restart(log_, "fatal spool error", {{"error", error}});
    if (error.kind != ErrorKind::unavailable || Progress::now() >= deadline) return error;
  }
  return stopping_error();
}

void Supervisor::attach_lasting_features(Custody& custody) {
  for (const auto& feature : lasting_features_) feature->attach({config_->config(), key_, *custody.files, custody});
}

// Connections to the previous socket stay open, so the caller of a reload still gets its response.
void Supervisor::serve_control(int listening, const std::string& path) {
  if (!socket_.empty()) ::unlink(socket_.c_str());
  socket_ = path;
  write_socket_note(config_->config().appliance.state_dir, path);
  loop_.post([this, listening] {
    if (control_) return control_->move_to(listening);
    control_ = std::make_unique<ControlServer>(
        loop_, listening, [this](const CommandCall& call, const Peer& peer) { return answer(call, peer); });
  });
}

}  // namespace

void defer_reload_signal() {
  mask_reload_signal(SIG_BLOCK);
}

int run_service(ServiceConfig config, const SecretKey& key, Custody custody, Log& log) {
  ::umask(077);
  ::signal(SIGPIPE, SIG_IGN);
  // HTTP clients must not take the descriptors that the spool needs, and the usual soft limit is only 1,024.
  if (rlimit files{}; ::getrlimit(RLIMIT_NOFILE, &files) == 0) {
    files.rlim_cur = files.rlim_max;
    (void)::setrlimit(RLIMIT_NOFILE, &files);
  }
  configure_allocator();
  release_free_memory();  // of recovery
  return Supervisor(std::move(config), key, log).run(std::move(custody));
}

}  // namespace holdfast
