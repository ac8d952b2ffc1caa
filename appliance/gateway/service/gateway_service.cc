#include "appliance/gateway/service/gateway_service.h"

#include <fmt/format.h>
#include <pthread.h>
#include <sched.h>
#include <signal.h>
#include <sys/stat.h>
#include <unistd.h>

#include <cstdint>
#include <cstdlib>
#include <filesystem>
#include <memory>
#include <mutex>
#include <optional>
#include <thread>
#include <utility>
#include <vector>

#include "appliance/base/alert_texts.h"
#include "appliance/base/allocator.h"
#include "appliance/base/exit_code.h"
#include "appliance/base/locked_file.h"
#include "appliance/base/log.h"
#include "appliance/base/progress.h"
#include "appliance/base/quoting.h"
#include "appliance/base/state_marker.h"
#include "appliance/base/systemd.h"
#include "appliance/gateway/fleet_notes.h"
#include "appliance/gateway/gateway.h"
#include "appliance/gateway/relay/relay.h"
#include "appliance/gateway/service/gateway_check.h"
#include "appliance/gateway/service/gateway_files.h"
#include "appliance/gateway/service/gateway_reload.h"
#include "appliance/gateway/status/gateway_answer.h"
#include "appliance/gateway/status/gateway_assessment.h"
#include "appliance/gateway/status/gateway_losses.h"
#include "appliance/gateway/status/gateway_web.h"
#include "appliance/service/control/commands.h"
#include "appliance/service/control/control_server.h"
#include "appliance/service/notify/notifier.h"
#include "appliance/service/reload.h"
#include "appliance/service/status/status_text.h"
#include "appliance/service/status/watch.h"
#include "appliance/service/web/read_only_server.h"

namespace holdfast {
namespace {

// A changed file is read within two ticks.
constexpr timespec kGatewayTick{.tv_sec = 0, .tv_nsec = 100'000'000};
constexpr Nanoseconds kNotifyInterval = std::chrono::milliseconds(500);
constexpr Nanoseconds kAssessPause = std::chrono::seconds(2);
constexpr Nanoseconds kAssessPausePerDevice = std::chrono::milliseconds(1);  // an assessment ranks all devices
constexpr Nanoseconds kFinishCommandsLimit = std::chrono::seconds(8);        // a reload takes up to seven
constexpr Nanoseconds kRetireTargetsLimit = std::chrono::seconds(5);
// With Gateway::stop(), they stay below the unit's TimeoutStopSec.
constexpr Nanoseconds kFinishOptionalLimit = std::chrono::seconds(2), kInterruptTargetsLimit = std::chrono::seconds(10);

// The notifier of a gateway without a spool, through its reloads. Gateways can share a state directory, so each
// configuration file has a state file of its own there.
//
// Threads: any, but configure() from one at a time.
class GatewayNotifier {
 public:
  // `log` outlives it.
  GatewayNotifier(std::string state_dir, const std::string& config_file, Log& log);

  void configure(const Config& config);
  void add_alerts(std::vector<Alert>& alerts);
  void note(const std::vector<Alert>& alerts);
  // If it returns false, the disk hangs, and this must not be destroyed.
  bool stop();

 private:
  const std::string state_dir_, file_;
  Log& log_;
  std::unique_ptr<FileSystem> directory_;
  std::mutex mutex_;  // guards the next member
  std::shared_ptr<Notifier> notifier_;
};

GatewayNotifier::GatewayNotifier(std::string state_dir, const std::string& config_file, Log& log)
    : state_dir_(std::move(state_dir)),
      file_("notify-" + std::filesystem::path(config_file).stem().string() + ".state"),
      log_(log) {}

void GatewayNotifier::configure(const Config& config) {
  if (!stop()) return log_.error("cannot apply [notify], because the disk hangs; reload again later");
  if (std::error_code ignored; notify_settings(config) != nullptr && !directory_) {
    std::filesystem::create_directories(state_dir_, ignored);
    if (auto opened = open_state_directory(state_dir_)) directory_ = std::move(*opened);
  }
  auto next = make_notifier(config, {directory_.get(), nullptr, &log_, file_});
  const std::lock_guard lock(mutex_);
  notifier_ = std::move(next);
}

void GatewayNotifier::add_alerts(std::vector<Alert>& alerts) {
  const std::lock_guard lock(mutex_);
  if (!notifier_) return;
  for (Alert& alert : notifier_->alerts()) alerts.push_back(std::move(alert));
}

void GatewayNotifier::note(const std::vector<Alert>& alerts) {
  const std::lock_guard lock(mutex_);
  if (!notifier_) return;
  ApplianceStatus status;
  status.running = status.is_gateway = true;
  notifier_->note_alerts(alerts, status);
}

bool GatewayNotifier::stop() {
  constexpr Nanoseconds kStopLimit = std::chrono::seconds(5);
  std::unique_lock lock(mutex_);
  const std::shared_ptr<Notifier> notifier = notifier_;
  lock.unlock();
  return !notifier || notifier->stop(Progress::now() + kStopLimit);
}

std::optional<std::uint64_t> socket_inode(const std::string& path) {
  struct stat facts{};
  return ::lstat(path.c_str(), &facts) == 0 ? std::optional<std::uint64_t>(facts.st_ino) : std::nullopt;
}

// A gateway's control socket: the device's control server, on a thread of its own.
//
// A gateway runs without the socket if it cannot have it, for example because another one uses the same configuration
// file. It tries again every second.
//
// Threads: one constructs and stops it. The handler runs on the server's threads.
class GatewayControl {
 public:
  // `log` outlives it.
  GatewayControl(std::string socket, CallHandler handler, Log& log);
  // Waits for the commands in progress.
  ~GatewayControl();
  GatewayControl(const GatewayControl&) = delete;
  GatewayControl& operator=(const GatewayControl&) = delete;

  // Removes the socket. Returns false if a command is still running after `limit`; the process must then exit.
  bool stop(Nanoseconds limit);

 private:
  void listen();
  bool owns_socket() const;

  const std::string socket_;
  const CallHandler handler_;
  Log& log_;
  std::optional<std::uint64_t> inode_;  // of the socket that this process made
  bool has_warned_ = false;
  ControlLoop loop_;
  std::unique_ptr<ControlServer> server_;
  std::thread thread_;
};

GatewayControl::GatewayControl(std::string socket, CallHandler handler, Log& log)
    : socket_(std::move(socket)), handler_(std::move(handler)), log_(log) {
  listen();
  loop_.every(std::chrono::seconds(1), [this] { listen(); });
  thread_ = std::thread([this] { loop_.run(); });
  (void)::pthread_setname_np(thread_.native_handle(), "control");
}

GatewayControl::~GatewayControl() {
  (void)stop(kSyncBound);
}

bool GatewayControl::owns_socket() const {
  return inode_ && socket_inode(socket_) == inode_;
}

void GatewayControl::listen() {
  if (owns_socket()) return;
  const auto listening = listen_at(socket_);
  if (!listening) {
    if (!std::exchange(has_warned_, true))
      log_.warning("no control socket; `status` and `reload` cannot reach this gateway, but SIGHUP does",
                   {{"error", listening.error()}, {"setting", OwnWords{"control.socket"}}});
    return;
  }
  inode_ = socket_inode(socket_);
  has_warned_ = false;
  if (server_) return server_->move_to(*listening);
  server_ = std::make_unique<ControlServer>(loop_, *listening, handler_);
}

bool GatewayControl::stop(Nanoseconds limit) {
  if (!thread_.joinable()) return true;
  loop_.stop();
  thread_.join();
  if (owns_socket()) (void)::unlink(socket_.c_str());
  return !server_ || server_->stop(Progress::now() + limit);
}

sigset_t block_gateway_signals() {
  sigset_t signals;
  ::sigemptyset(&signals);
  for (const int number : {SIGTERM, SIGINT, SIGHUP}) ::sigaddset(&signals, number);
  ::pthread_sigmask(SIG_BLOCK, &signals, nullptr);
  (void)::signal(SIGPIPE, SIG_IGN);
  return signals;
}

// As for `holdfast run`: its files are private, and threads that wake each other do not preempt each other.
void prepare_gateway_process() {
  ::umask(077);
  const sched_param none{};
  (void)::sched_setscheduler(0, SCHED_BATCH, &none);
  configure_allocator();
}

class GatewayProcess {
 public:
  GatewayProcess(std::string file, GatewayConfigs& configs, Authenticator& authenticator, Gateway& gateway,
                 Relay& relay, Log& log)
      : file_(std::move(file)),
        configs_(configs),
        authenticator_(authenticator),
        gateway_(gateway),
        relay_(relay),
        log_(log),
        files_(configs.at_start().loaded.config, authenticator, log),
        values_(configs.at_start().values),
        losses_(configs.at_start().loaded.config.state_dir, file_),
        notifier_(configs.at_start().loaded.config.state_dir, file_, log) {
    notifier_.configure(configs.at_start().loaded.config);
  }

  bool is_hung() const { return gateway_.is_hung() || relay_.longest_silence() > kSyncBound; }

  // If it returns false, a target hangs, and so would the gateway's destructor.
  bool stop() {
    if (gateway_.stop()) relay_.drain(kFinishOptionalLimit);
    relay_.stop();
    const bool has_stopped = relay_.stopped_within(kInterruptTargetsLimit);
    const std::lock_guard lock(values_mutex_);
    (void)losses_.update(relay_.missed(), Nanoseconds(0));  // the optional targets have dropped their backlogs
    return notifier_.stop() && has_stopped;
  }

  // Returns false if the gateway hangs.
  bool supervise(const sigset_t& signals) {
    for (;;) {
      const int number = ::sigtimedwait(&signals, nullptr, &kGatewayTick);
      if (number == SIGTERM || number == SIGINT) return true;
      if (number == SIGHUP) {
        (void)reload();
      } else {
        files_.refresh(false);
      }
      if (is_hung()) return false;
      notify();
    }
  }

  // On a thread of the control server.
  CallAnswer answer(const CommandCall& call, const Peer& peer) {
    const AnswerForm form = find_command(call.command).form;
    if (form == AnswerForm::status) return {status()};
    if (!right_of(call.command)) return {unknown_command()};
    if (form != AnswerForm::reloaded)
      return {Error{ErrorKind::invalid, "the running gateway has no [spool]; add one, and restart the gateway",
                    kUnknownCommand}};
    if (may(Right::change, peer.uid, ::geteuid())) return {reload()};
    log_.warning("command denied", {{"command", OwnWords{call.command}}, {"uid", peer.uid}});
    return {Error{ErrorKind::invalid, "permission denied; run as root or as the gateway's user"}, 403};
  }

  // The status with all alerts. It logs what has changed, so the log has every alert that a view has shown. Any thread.
  GatewayStatus assess(const FleetView& fleet) {
    const std::string text = current_config_text(file_);
    const std::lock_guard lock(values_mutex_);
    if (std::exchange(file_text_, text) != text) file_values_ = config_values(text);
    GatewayStatus current = gateway_.status();
    current.targets = relay_.status();
    for (Alert& loss : losses_.update(relay_.missed(), current.uptime)) current.alerts.push_back(std::move(loss));
    if (file_values_ != values_)
      current.alerts.push_back(config_changed_alert("holdfast reload --config " + shell_word(file_)));
    if (!needs_restart_.empty()) current.alerts.push_back(restart_needed_alert(needs_restart_));
    notifier_.add_alerts(current.alerts);
    current = assess_gateway(std::move(current), fleet);
    notifier_.note(current.alerts);
    add_starts(current.alerts, watch_.present(), current.uptime);
    log_alerts(watch_.look(current.uptime, current.alerts));
    return current;
  }

 private:
  Json status() {
    const GatewayConfig& config = configs_.at_start().loaded.config;
    const auto claims = PendingClaims(config.state_dir).read(*authenticator_.devices());
    const FleetView fleet = gateway_.fleet_view();
    return gateway_status_answer(assess(fleet), config.appliance.site, claims ? claims->size() : 0, fleet);
  }

  Result<Json> reload() {
    const std::lock_guard reloading(reload_mutex_);
    GatewayConfigs::Candidate candidate = configs_.prepare();
    const GatewayConfig& config = candidate.file.loaded.config;
    if (candidate.errors.empty()) {
      const Result<void> used = files_.use(config);
      if (!used) candidate.errors.push_back(used.error().text);
    }
    if (!candidate.errors.empty()) return refuse_reload(candidate.errors);

    log_.configure(config.appliance.log_level, config.appliance.log_format);
    gateway_.refills().reconfigure(config);
    relay_.reconfigure(config, candidate.unchanged_targets, kRetireTargetsLimit);
    notifier_.configure(config);
    configs_.adopt(candidate);
    release_free_memory();
    const std::string keys = fmt::format("{}", fmt::join(candidate.needs_restart, ", "));
    {
      const std::lock_guard lock(values_mutex_);
      values_ = candidate.file.values;
      needs_restart_ = keys;
    }
    for (const std::string& warning : candidate.warnings) log_.warning("configuration", {{"what", OwnWords{warning}}});
    if (!keys.empty()) log_.warning("some settings need a restart", {{"keys", OwnWords{keys}}});
    log_.info("reloaded", {{"file", ConfigName{file_}}});
    return Json(Json::Fields{{"reloaded", true},
                             {"config", file_},
                             {"warnings", json_list(candidate.warnings)},
                             {"needs_restart", json_list(candidate.needs_restart)}});
  }

  // The files that are in use are read again all the same, so that an error cannot delay a revocation.
  Error refuse_reload(const std::vector<std::string>& reasons) {
    Error error{ErrorKind::invalid, "reload failed; the gateway keeps its previous configuration"};
    for (const std::string& reason : reasons) {
      log_.error("reload failed; keeping the previous configuration", {{"what", OwnWords{reason}}});
      error.text.append("\n").append(reason);
    }
    files_.refresh(true);
    return error;
  }

  void log_alerts(const Watch::Changes& changes) {
    for (const Alert& alert : changes.began)
      log_.warning(
          "alert raised",
          {{"code", OwnWords{alert.code}}, {"target", ConfigName{alert.about}}, {"why", OwnWords{alert.text()}}});
    for (const Alert& alert : changes.ended)
      log_.info("alert cleared", {{"code", OwnWords{alert.code}}, {"target", ConfigName{alert.about}}});
  }

  // Ready even if the first connection failed: a restart would not bring the server back.
  void notify() {
    if (!ready_ && gateway_.status().requests.attempted && !std::exchange(ready_, true)) notify_ready();
    const Nanoseconds now = Progress::now();
    if (now >= assess_at_) {
      const GatewayStatus status = assess(gateway_.fleet_view());
      assess_at_ = now + kAssessPause + kAssessPausePerDevice * static_cast<std::int64_t>(status.devices);
      notify_status(status.alerts.empty()
                        ? fmt::format("{} keys enrolled, {} bundles relayed", status.devices, status.bundles)
                        : status.alerts.front().text());
    }
    if (now < notify_at_) return;
    notify_at_ = now + kNotifyInterval;
    notify_watchdog();
  }

  const std::string file_;
  GatewayConfigs& configs_;
  Authenticator& authenticator_;
  Gateway& gateway_;
  Relay& relay_;
  Log& log_;
  std::mutex reload_mutex_;  // guards changes to configs_
  GatewayFiles files_;
  std::mutex values_mutex_;  // guards the next five, and orders the looks of watch_
  std::string file_text_;
  ConfigValues file_values_;
  ConfigValues values_;
  std::string needs_restart_;
  GatewayLosses losses_;
  GatewayNotifier notifier_;
  Watch watch_{Nanoseconds(0)};
  bool ready_ = false;
  Nanoseconds notify_at_{0}, assess_at_{0};
};

}  // namespace

int run_gateway(const std::string& config_file) {
  const sigset_t signals = block_gateway_signals();
  prepare_gateway_process();
  std::error_code ignored;
  const std::string absolute = std::filesystem::absolute(config_file, ignored);
  GatewayConfigs configs(config_file);
  LoadedGatewayConfig loaded = configs.at_start().loaded;
  const GatewayConfig& config = loaded.config;
  Log log(config.appliance.log_level, config.appliance.log_format);
  check_gateway_can_start(loaded);
  log_config_findings(log, config_file, common_part(loaded));
  if (!loaded.ok()) return kExitUsage;
  warn_of_swap(log);
  if (const auto present = check_state_is_present(config_file, config.state_dir, /*is_custody=*/false); !present) {
    log.error("cannot start", {{"error", present.error()}});
    return kExitTemporary;
  }
  const auto authenticator = Authenticator::create(config.key_files, config.devices);
  if (!authenticator) {
    log.error("cannot start", {{"error", authenticator.error()}});
    return kExitUsage;
  }

  log.info("gateway starting", {{"version", OwnWords{HOLDFAST_VERSION}}, {"name", ConfigName{config.appliance.site}}});
  auto sink = std::make_shared<Relay>(config, RelayMode::live);
  Relay& relay = *sink;
  FleetService fleet_service(fleet_options(config), log);
  Gateway gateway(config, **authenticator, std::move(sink), fleet_service, log);
  GatewayProcess process(absolute, configs, **authenticator, gateway, relay, log);
  GatewayControl control(
      config.control.socket.empty() ? default_gateway_socket(config_file) : config.control.socket,
      [&process](const CommandCall& call, const Peer& peer) { return process.answer(call, peer); }, log);
  const auto assessed = [&process](const FleetView& fleet) { return process.assess(fleet); };
  const auto web =
      start_read_only_server(config.web, gateway_web_content(gateway, config, **authenticator, assessed), log);
  // A thread that hangs cannot be joined. Nothing is lost: the devices resend what has no receipt.
  if (!process.supervise(signals)) {
    log.error("a thread hangs; exiting, to be restarted");
    std::_Exit(kExitTemporary);
  }
  notify_stopping();
  log.info("gateway stopping");
  if (!control.stop(kFinishCommandsLimit) || !process.stop()) {
    log.warning("a target does not stop; exiting without it");
    std::_Exit(kExitGood);
  }
  return kExitGood;
}

}  // namespace holdfast
