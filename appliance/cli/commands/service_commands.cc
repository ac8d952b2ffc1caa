// Commands that start and control the service process.

#include <fmt/format.h>
#include <sched.h>
#include <unistd.h>

#include <filesystem>
#include <thread>

#include "appliance/base/log.h"
#include "appliance/base/state_marker.h"
#include "appliance/base/systemd.h"
#include "appliance/cli/client/gateway_hooks.h"
#include "appliance/cli/client/session.h"
#include "appliance/cli/client/sync_locks.h"
#include "appliance/cli/tree/command_tree.h"
#include "appliance/service/config/any_config.h"
#include "appliance/service/config/key_file.h"
#include "appliance/service/control/control_client.h"
#include "appliance/service/socket_note.h"
#include "appliance/service/supervisor.h"
#include "appliance/service/terminal/console.h"
#include "crypto/text.h"

namespace holdfast {
namespace {

// To the log, where the service manager knows an error by its priority.
int refuse_to_run(const std::string& file, const LoadedConfig& loaded) {
  Log log(LogLevel::info, LogFormat::automatic);
  log_config_findings(log, file, loaded);
  return kExitUsage;
}

// Why the service cannot begin; 2 is a configuration that no restart mends.
int start_code(const Error& error) {
  switch (error.kind) {
    case ErrorKind::invalid:
    case ErrorKind::not_found:
      return kExitUsage;
    case ErrorKind::corrupt:
      return kExitFailed;
    default:
      return kExitTemporary;
  }
}

// Many threads that each do a little for a record: woken, they would take the processor from each other, and from the
// servers beside us, at every turn. Inherited by every thread (sched(7), "SCHED_BATCH"); a drain is a third faster.
void be_patient() {
  const sched_param none{};
  (void)::sched_setscheduler(0, SCHED_BATCH, &none);
  // The spool's thread pools are running already.
  std::error_code error;
  for (std::filesystem::directory_iterator task("/proc/self/task", error), end; task != end; task.increment(error)) {
    if (const auto id = parse_decimal<pid_t>(task->path().filename().string()))
      (void)::sched_setscheduler(*id, SCHED_BATCH, &none);
  }
}

// A command such as `status` locks the spool briefly while the service is not running. That must not fail a start.
// A sync hands the spool over on request, but must first finish its deliveries and close it.
Result<Custody> open_custody_patiently(const Config& config, const SecretKey& key) {
  constexpr int kAttempts = 30, kAttemptsDuringSync = 300;
  Descriptor request;
  for (int attempt = 1;; ++attempt) {
    auto custody = open_custody(config, key);
    if (custody || custody.error().kind != ErrorKind::unavailable) return custody;
    if (attempt >= kAttempts && (attempt >= kAttemptsDuringSync || !sync_is_running(config))) return custody;
    if (!request) request = request_spool(config);
    std::this_thread::sleep_for(std::chrono::milliseconds(100));
  }
}

// If the file names a new socket, the state directory leads to the current one. In a file with errors, the default
// directory is not trusted, because it may belong to another instance.
Result<std::unique_ptr<ControlClient>> connect_for_reload(const ServiceConfig& service) {
  const Config& config = service.config();
  const bool valid = service.loaded.ok();
  auto socket = valid ? std::optional(config.control.socket) : find_control_socket(service.text, service.file);
  // The default socket goes with the default file, however broken that is.
  if (!socket && service.file == CommonOptions().config) socket = config.control.socket;
  if (!socket) return Error{ErrorKind::not_found, "the control socket is unknown"};
  auto client = ControlClient::connect(*socket);
  if (client || (!valid && config.appliance.state_dir == ApplianceConfig().state_dir)) return client;
  const std::string previous = read_socket_note(config.appliance.state_dir);
  return previous.empty() ? std::move(client) : ControlClient::connect(previous);
}

// The service validates the file, with its own environment, key and permissions. Here it only leads to the socket.
int reload(const CommonOptions& options) {
  if (const ConfigFile file(options.config); file.role() == ConfigRole::hub) {
    const LoadedConfig gateway = file.load_with_spool();
    const std::string current = gateway.ok() ? read_socket_note(gateway.config.appliance.state_dir) : "";
    if (!current.empty()) return reload_gateway(options, current);
  }
  if (const auto socket = find_gateway_socket(options.config)) return reload_gateway(options, *socket);
  const ServiceConfig service = load_service_config(options.config, "");
  const LoadedConfig& loaded = service.loaded;
  const auto client = connect_for_reload(service);
  if (!client) {
    tell_errors(options.config, loaded);
    if (!loaded.ok()) return fail({ErrorKind::invalid, "nothing was reloaded"}, kExitUsage);
    if (client.error().kind != ErrorKind::not_found) return fail(client.error(), exit_code(client.error()));
    say(fmt::format("holdfast: the service is not running (no answer at {}); start it to apply the configuration",
                    loaded.config.control.socket));
    return kExitTemporary;
  }
  return print_reload_answer(options, (*client)->ask("reload", Json()));
}

}  // namespace

int run_foreground(const CommonOptions& options, ServiceExtension* extension) {
  defer_reload_signal();
  ServiceConfig service = load_service_config(options.config, options.key_file, extension);
  const LoadedConfig& loaded = service.loaded;
  if (!loaded.ok()) return refuse_to_run(options.config, loaded);
  const Config& config = loaded.config;
  Log log(config.appliance.log_level, config.appliance.log_format);
  log_config_findings(log, options.config, loaded);
  warn_of_swap(log);

  if (!guard_secrets()) return kExitTemporary;
  const auto refuse = [&](const Error& error) {
    log.error("cannot start", {{"error", error}});
    return start_code(error);
  };
  const auto present = check_state_is_present(options.config, config.appliance.state_dir, config.takes_custody);
  if (!present) return refuse(present.error());
  const auto key = read_key(config.key, ::geteuid());
  if (!key) return refuse(key.error());
  notify_status("opening the spool");
  auto custody = open_custody_patiently(config, *key);
  if (!custody) return refuse(custody.error());
  // Not earlier: on a busy machine, every sync during recovery would also wait for a time slice.
  be_patient();
  return run_service(std::move(service), *key, std::move(*custody), log);
}

void add_service_commands(CommandTree& tree) {
  CLI::App* service = tree.add_configured(tree.root(), "run", "Run the service in the foreground",
                                          "  holdfast run\n  holdfast run --config ./holdfast.toml");
  service->add_option("--key-file", tree.common().key_file, "Key file to use instead of the configured key");
  tree.on_run(service, [&tree] { return run_foreground(tree.common()); });

  CLI::App* reloading =
      tree.add_configured(tree.root(), "reload", "Apply the configuration file to the running service",
                          "  holdfast reload\n  holdfast reload --config ./holdfast.toml\n\n"
                          "Returns when the new configuration is running. An invalid file changes nothing.\n"
                          "Exit codes: 0 reloaded, 2 invalid configuration, 75 not running or busy.");
  tree.add_json(reloading);
  tree.on_run(reloading, [&tree] { return reload(tree.common()); });
}

}  // namespace holdfast
