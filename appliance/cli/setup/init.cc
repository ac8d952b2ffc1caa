#include "appliance/cli/setup/init.h"

#include <fmt/format.h>
#include <pwd.h>
#include <sys/stat.h>
#include <unistd.h>

#include <algorithm>

#include "appliance/base/state_marker.h"
#include "appliance/cli/setup/init_config.h"
#include "appliance/cli/setup/init_files.h"
#include "appliance/cli/setup/init_notify.h"
#include "appliance/cli/setup/next_steps.h"
#include "appliance/cli/setup/option_error.h"
#include "appliance/cli/setup/target_options.h"
#include "appliance/gateway/service/gateway_check.h"
#include "appliance/service/config/config_file.h"
#include "appliance/service/config/gateway_config.h"
#include "appliance/service/config/surroundings.h"
#include "appliance/service/config/writer_name.h"

namespace holdfast {
namespace {

constexpr WrittenParts kWholePlan{.sources = true, .target = true};

mode_t config_mode_of(const InitPlan& plan) {
  return plan.may_show_secret() ? 0640 : 0644;
}

// Other file systems that are not known to be safe, such as a container's, usually outlast a reboot.
Result<void> confirm_spool_in_memory(const InitOptions& options, const InitPlan& plan, const Ask& ask) {
  if (options.allow_unsafe_fs || plan.unsafe_file_system.empty() || !is_in_memory(plan.directory)) return {};
  const std::string problem = fmt::format("{} is on {}, so a reboot would lose all queued records",
                                          plan.directory.string(), plan.unsafe_file_system);
  if (ask_yes_or_no(ask, problem + ". Use it anyway, for a trial?", false)) return {};
  return Error{ErrorKind::invalid, problem + "; choose a directory on a disk, or add --allow-unsafe-fs for a trial"};
}

// Returns the key's id. The configuration comes last, so that it never refers to a missing file.
Result<std::string> write_files(const InitPlan& plan, NewFiles& files) {
  HOLDFAST_TRY(add_directories(plan, kWholePlan, files));
  auto key_id = files.add_key(plan.directory / kInitKeyFile);
  if (!key_id) return key_id;
  HOLDFAST_TRY(add_access_files(plan, kWholePlan, files));
  HOLDFAST_TRY(files.add_file(plan.directory / kInitConfigFile, initial_config(plan), config_mode_of(plan)));
  return key_id;
}

// As `holdfast check` does. Returns the warnings.
Result<std::vector<Finding>> check_files(const InitPlan& plan) {
  LoadedConfig loaded = load_config(plan.directory / kInitConfigFile);
  if (!loaded.ok()) return option_error(plan, loaded.errors.front());
  Findings findings;
  check_surroundings(loaded.config, findings);
  if (const auto errors = findings.errors(); !errors.empty()) return option_error(plan, errors.front());
  std::ranges::move(findings.warnings(), std::back_inserter(loaded.warnings));
  return std::move(loaded.warnings);
}

// The service reads its files as a member of its group. It owns the target's directory if that is new.
Result<void> give_to_service(const InitPlan& plan, const NewFiles& files) {
  const passwd* account = plan.is_service && ::geteuid() == 0 ? ::getpwnam("holdfast") : nullptr;
  if (account == nullptr) return {};
  for (const std::filesystem::path& path : files.created()) {
    std::error_code ignored;
    const bool is_output = path == plan.out_directory;
    if (!is_output && std::filesystem::is_directory(path, ignored)) continue;
    if (path.filename() == kGatewaySpoolKeyFile) continue;  // the unit passes it as a credential
    const mode_t mode = is_output ? 0755 : path.extension() == ".pub" ? 0644 : 0640;
    if (::chown(path.c_str(), is_output ? account->pw_uid : 0, account->pw_gid) != 0 ||
        ::chmod(path.c_str(), mode) != 0)
      return file_error("set the owner of", path);
  }
  return {};
}

// A gateway's report names no key id, so the result is empty.
Result<std::string> write_gateway_files(const InitPlan& plan, NewFiles& files) {
  HOLDFAST_TRY(add_directories(plan, kWholePlan, files));
  HOLDFAST_TRY(add_key_pair(plan, kInitGatewayKeyFile, files));
  if (plan.takes_custody) HOLDFAST_TRY(files.add_key(plan.directory / kGatewaySpoolKeyFile));
  HOLDFAST_TRY(add_access_files(plan, kWholePlan, files));
  HOLDFAST_TRY(
      files.add_file(plan.directory / kInitDevicesFile, "# One device a line: PUBLIC_KEY SITE SUBJECT...\n", 0644));
  HOLDFAST_TRY(files.add_file(plan.directory / kGatewayConfigFile, initial_gateway_config(plan), config_mode_of(plan)));
  HOLDFAST_TRY(give_to_service(plan, files));
  return std::string();
}

Result<std::vector<Finding>> check_gateway_files(const InitPlan& plan) {
  LoadedGatewayConfig loaded = load_gateway_config(plan.directory / kGatewayConfigFile);
  if (!loaded.ok()) return option_error(plan, loaded.errors.front());
  Findings findings;
  (void)check_gateway_environment(loaded.config, findings);
  if (const auto errors = findings.errors(); !errors.empty()) return option_error(plan, errors.front());
  std::ranges::move(findings.warnings(), std::back_inserter(loaded.warnings));
  // No device can be enrolled yet.
  std::erase_if(loaded.warnings, [](const Finding& one) { return one.key == "gateway.devices"; });
  return std::move(loaded.warnings);
}

// What differs between a device and a gateway.
struct InitSteps {
  Result<InitPlan> (*plan)(const InitOptions&);
  Result<std::string> (*write)(const InitPlan&, NewFiles&);
  Result<std::vector<Finding>> (*check)(const InitPlan&);
  std::string (*describe)(const Installation&);
};

Result<std::string> install(const InitSteps& steps, const InitOptions& options, const std::string& program,
                            const Ask& ask) {
  auto plan = steps.plan(options);
  if (!plan) return plan.error();
  HOLDFAST_TRY(plan_target_options(options, *plan));
  // The questions come first, so that an interrupt at one of them leaves nothing behind.
  HOLDFAST_TRY(confirm_spool_in_memory(options, *plan, ask));
  HOLDFAST_TRY(survey_input(*plan, ask));
  auto streams = survey_streams(options, *plan, ask);
  if (!streams) return streams.error();
  plan->subject_prefix = streams->subject_prefix;
  plan->low_wear = streams->source_is_work_queue;

  NewFiles files;
  const auto key_id = steps.write(*plan, files);
  if (!key_id) return key_id.error();
  const auto warnings = steps.check(*plan);
  if (!warnings) return warnings.error();
  const auto rows = show_first_rows(*plan, plan->is_gateway ? initial_gateway_config(*plan) : initial_config(*plan));
  if (!rows) return rows.error();
  HOLDFAST_TRY(create_streams(*streams));
  files.keep();
  return created_for_notify_text(options, *plan) +
         steps.describe({options, *plan, *streams, *key_id, *warnings, program,
                         plan->is_gateway ? kGatewayConfigFile : kInitConfigFile,
                         set_up_first_tables(options, *plan, ask)}) +
         *rows;
}

std::string describe_gateway(const Installation& installation) {
  return next_gateway_steps(installation, current_host_name());
}

}  // namespace

Result<std::string> initialize(const InitOptions& options, const std::string& program, const Ask& ask) {
  return install({plan_installation, write_files, check_files, next_steps}, options, program, ask);
}

Result<std::string> initialize_gateway(const InitOptions& options, const std::string& program, const Ask& ask) {
  return install({plan_gateway, write_gateway_files, check_gateway_files, describe_gateway}, options, program, ask);
}

}  // namespace holdfast
