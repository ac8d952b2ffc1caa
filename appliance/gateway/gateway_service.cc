#include "appliance/gateway/gateway_service.h"

#include <fmt/format.h>
#include <malloc.h>
#include <sched.h>
#include <signal.h>
#include <sys/stat.h>

#include <cstdlib>
#include <utility>

#include "appliance/base/exit_code.h"
#include "appliance/base/systemd.h"
#include "appliance/gateway/gateway.h"
#include "appliance/gateway/gateway_web.h"
#include "appliance/status/watch.h"
#include "appliance/web/read_only_server.h"

namespace holdfast {
namespace {

// A changed file is read within two ticks.
constexpr timespec kGatewayTick{.tv_sec = 0, .tv_nsec = 100'000'000};
constexpr Nanoseconds kNotifyInterval = std::chrono::milliseconds(500);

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
  ::mallopt(M_MXFAST, 0);
  // glibc would otherwise raise this after one large bundle, and keep such buffers in every thread's arena.
  ::mallopt(M_MMAP_THRESHOLD, 2 << 20);
  ::mallopt(M_TRIM_THRESHOLD, 4 << 20);
}

void log_config_errors(Log& log, const std::string& file, const LoadedGatewayConfig& loaded) {
  for (const Finding& finding : loaded.errors)
    log.error("configuration", {{"what", OwnWords{finding_text(file, finding)}}});
  if (loaded.errors_left_out > 0) log.error("configuration", {{"more_errors", std::uint64_t{loaded.errors_left_out}}});
}

class GatewayProcess {
 public:
  GatewayProcess(std::string file, const GatewayConfig& config, Authenticator& authenticator, Log& log)
      : file_(std::move(file)), devices_file_(config.devices), authenticator_(authenticator), log_(log) {
    log_devices();
  }

  // Returns false if the gateway hangs.
  bool supervise(const Gateway& gateway, const sigset_t& signals) {
    for (;;) {
      const int number = ::sigtimedwait(&signals, nullptr, &kGatewayTick);
      if (number == SIGTERM || number == SIGINT) return true;
      if (number == SIGHUP) {
        reload();
      } else {
        log_changes(authenticator_.refresh(false));
      }
      if (gateway.is_hung()) return false;
      const GatewayStatus status = gateway.status();
      log_alerts(status.alerts);
      notify(status);
    }
  }

 private:
  void reload() {
    const LoadedGatewayConfig loaded = load_gateway_config(file_);
    log_config_errors(log_, file_, loaded);
    const Result<void> used = loaded.ok() ? authenticator_.use_files(loaded.config.key_files, loaded.config.devices)
                                          : Error{ErrorKind::invalid, "the configuration has errors"};
    if (!used) {
      log_.error("keeping the previous key_files and devices settings", {{"error", used.error()}});
      return log_changes(authenticator_.refresh(true));
    }
    devices_file_ = loaded.config.devices;
    log_devices();
    log_.info("reloaded the keys and the devices; other settings need a restart");
  }

  void log_changes(Authenticator::Changes changes) {
    if (changes.keys) log_.info("read the gateway's keys");
    if (changes.devices) log_devices();
  }

  void log_devices() {
    const auto table = authenticator_.devices();
    for (const Finding& problem : table->problems())
      log_.warning("devices file", {{"what", OwnWords{finding_text(devices_file_, problem)}}});
    log_.info("read the devices file",
              {{"keys", std::uint64_t{table->devices().size()}}, {"bad_lines", std::uint64_t{table->bad_lines()}}});
  }

  void log_alerts(std::vector<Alert> alerts) {
    // These are logged where they arise.
    std::erase_if(alerts, [](const Alert& alert) {
      return alert.about.empty() && alert.code != "file_unusable" && alert.code != kSharedKeySite;
    });
    const Watch::Changes changes = watch_.look(Progress::now(), alerts);
    for (const Alert& alert : changes.began)
      log_.warning(
          "alert raised",
          {{"code", OwnWords{alert.code}}, {"target", ConfigName{alert.about}}, {"why", OwnWords{alert.text()}}});
    for (const Alert& alert : changes.ended)
      log_.info("alert cleared", {{"code", OwnWords{alert.code}}, {"target", ConfigName{alert.about}}});
  }

  // Ready even if the first connection failed: a restart would not bring the server back.
  void notify(const GatewayStatus& status) {
    if (status.requests.attempted && !std::exchange(ready_, true)) notify_ready();
    if (Progress::now() < notify_at_) return;
    notify_at_ = Progress::now() + kNotifyInterval;
    notify_watchdog();
    notify_status(status.alerts.empty()
                      ? fmt::format("{} keys enrolled, {} bundles relayed", status.devices, status.bundles)
                      : status.alerts.front().text());
  }

  const std::string file_;
  std::string devices_file_;
  Authenticator& authenticator_;
  Log& log_;
  Watch watch_{Nanoseconds(0)};
  bool ready_ = false;
  Nanoseconds notify_at_{0};
};

}  // namespace

int run_gateway(const std::string& config_file) {
  const sigset_t signals = block_gateway_signals();
  prepare_gateway_process();
  LoadedGatewayConfig loaded = load_gateway_config(config_file);
  const GatewayConfig& config = loaded.config;
  Log log(config.appliance.log_level, config.appliance.log_format);
  if (loaded.ok() && !config.nats && !config.listener)
    loaded.errors.push_back({config.lines.line, "gateway.url",
                             "is missing; without url or listen, this file serves only `holdfast carry unload`"});
  log_config_errors(log, config_file, loaded);
  if (!loaded.ok()) return kExitUsage;
  for (const Finding& finding : loaded.warnings)
    log.warning("configuration", {{"what", OwnWords{finding_text(config_file, finding)}}});
  const auto authenticator = Authenticator::create(config.key_files, config.devices);
  if (!authenticator) {
    log.error("cannot start", {{"error", authenticator.error()}});
    return kExitUsage;
  }

  log.info("gateway starting", {{"version", OwnWords{HOLDFAST_VERSION}}, {"name", ConfigName{config.appliance.site}}});
  GatewayProcess process(config_file, config, **authenticator, log);
  Gateway gateway(config, **authenticator, log);
  const auto web = start_read_only_server(config.web, gateway_web_content(gateway, config.appliance.site), log);
  // A thread that hangs cannot be joined. Nothing is lost: the devices resend what has no receipt.
  if (!process.supervise(gateway, signals)) {
    log.error("a thread hangs; exiting, to be restarted");
    std::_Exit(kExitTemporary);
  }
  notify_stopping();
  log.info("gateway stopping");
  if (!gateway.stop()) {
    log.warning("a target does not stop; exiting without it");
    std::_Exit(kExitGood);
  }
  return kExitGood;
}

}  // namespace holdfast
