// `holdfast notify test`.

#include "appliance/base/exit_code.h"
#include "appliance/cli/tree/command_tree.h"
#include "appliance/service/config/any_config.h"
#include "appliance/service/config/service_check.h"
#include "appliance/service/notify/notify_settings.h"
#include "appliance/service/notify/notify_trial.h"
#include "appliance/service/terminal/console.h"

namespace holdfast {
namespace {

int run_notify_test(const std::string& file) {
  if (!guard_secrets()) return kExitTemporary;
  TemporaryEnvironment environment;
  if (const auto unit = unit_that_runs(file)) adopt_unit_environment(*unit, file, environment);
  const AnyConfig loaded = ConfigFile(file).load();
  if (!tell_findings(file, loaded)) return kExitUsage;
  if (notify_settings(loaded.config) == nullptr)
    return fail({ErrorKind::invalid, file + " has no [notify]; add it with `holdfast add --notify URL`"}, kExitUsage);
  return try_notifications(loaded.config, put);
}

}  // namespace

void add_notify_commands(CommandTree& tree) {
  CLI::App& group = tree.add_group("notify", "Test notifications");
  CLI::App* test =
      tree.add_configured(group, "test", "Send a message and a heartbeat, and show the responses",
                          "  holdfast notify test\n  holdfast notify test -c hub/gateway.toml\n\n"
                          "Sends at once, whatever the hours and budgets of uplinks.\n"
                          "Exit codes: 0 sent, 1 refused, 2 usage or configuration error, 75 no response.");
  tree.on_run(test, [&tree] { return run_notify_test(tree.common().config); });
}

}  // namespace holdfast
