// `holdfast gateway`, which runs the gateway unless one of its commands is named.

#include "appliance/base/exit_code.h"
#include "appliance/cli/commands/enrolment_commands.h"
#include "appliance/cli/commands/setup_commands.h"
#include "appliance/cli/tree/command_tree.h"
#include "appliance/cli/tree/gateway_config_option.h"
#include "appliance/gateway/service/custody_gateway.h"
#include "appliance/gateway/service/gateway_service.h"
#include "appliance/service/config/any_config.h"
#include "appliance/service/terminal/console.h"

namespace holdfast {

void add_gateway_command(CommandTree& tree) {
  CLI::App* command =
      tree.add_configured(tree.root(), "gateway", "Receive devices' bundles at the hub, and enrol devices",
                          "  holdfast gateway init hub --to ./out --listen 0.0.0.0:8443\n"
                          "  holdfast gateway --config hub/gateway.toml\n\n"
                          "Without a subcommand, runs the gateway in the foreground.\n"
                          "Key files and the devices file are read again when they change, or on SIGHUP.");
  default_to_gateway_config(*command);
  command->require_subcommand(0, 1);
  tree.on_run(command, [&tree] {
    if (!guard_secrets()) return kExitTemporary;
    const CommonOptions options = gateway_options(tree);
    if (ConfigFile(options.config).role() != ConfigRole::hub) return run_gateway(options.config);
    return run_foreground(options, make_custody_gateway().get());
  });
  add_gateway_init_command(tree, *command);
  add_enrolment_commands(tree, *command);
}

}  // namespace holdfast
