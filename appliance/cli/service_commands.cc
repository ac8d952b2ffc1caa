// Commands that start and control the service process.

#include <sched.h>
#include <unistd.h>

#include <filesystem>

#include "appliance/base/log.h"
#include "appliance/base/systemd.h"
#include "appliance/cli/command_tree.h"
#include "appliance/cli/console.h"
#include "appliance/config/key_file.h"
#include "appliance/service/service.h"
#include "crypto/text.h"

namespace holdfast {
namespace {

// To the log, where the service manager knows an error by its priority.
int refuse_to_run(const std::string& file, const LoadedConfig& loaded) {
  Log log(LogLevel::info, LogFormat::automatic);
  for (const Finding& finding : loaded.errors)
    log.error("configuration", {{"what", OwnWords{finding_text(file, finding)}}});
  if (loaded.errors_left_out > 0) log.error("configuration", {{"more_errors", std::uint64_t{loaded.errors_left_out}}});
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

int run(const CommonOptions& options) {
  LoadedConfig loaded = load_config(options.config);
  if (!loaded.ok()) return refuse_to_run(options.config, loaded);
  const Config& config = loaded.config;
  Log log(config.appliance.log_level, config.appliance.log_format);
  for (const Finding& finding : loaded.warnings)
    log.warning("configuration", {{"what", OwnWords{finding_text(options.config, finding)}}});

  if (!guard_secrets()) return kExitTemporary;
  const auto refuse = [&](const Error& error) {
    log.error("cannot start", {{"error", error}});
    return start_code(error);
  };
  const auto key = read_key(options.key_file.empty() ? config.key : KeyPlace{options.key_file, ""}, ::geteuid());
  if (!key) return refuse(key.error());
  notify_status("opening the spool");
  auto custody = open_custody(config, *key);
  if (!custody) return refuse(custody.error());
  // Not earlier: on a busy machine, every sync during recovery would also wait for a time slice.
  be_patient();
  return run_service(config, std::move(*custody), log);
}

}  // namespace

void add_service_commands(CommandTree& tree) {
  CLI::App* service = tree.add_configured(tree.root(), "run", "Run the service in the foreground",
                                          "  holdfast run\n  holdfast run --config ./holdfast.toml");
  service->add_option("--key-file", tree.common().key_file, "Key file to use instead of the configured key");
  tree.on_run(service, [&tree] { return run(tree.common()); });
}

}  // namespace holdfast
