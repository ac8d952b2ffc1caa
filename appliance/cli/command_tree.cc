#include "appliance/cli/command_tree.h"

#include <cstdio>
#include <utility>

namespace holdfast {

CommandTree::CommandTree()
    : app_("holdfast: stores messages on disk and forwards them when the uplink is available", "holdfast") {
  app_.get_formatter()->column_width(26);
  app_.require_subcommand(0, 1);
  app_.set_version_flag("--version", std::string("holdfast ") + HOLDFAST_VERSION);
  app_.footer(
      "Exit codes: 0 success, 1 failure (status: something is on hold or lost), 2 usage\n"
      "or configuration error, 75 temporary failure (status: not running).\n"
      "Run `holdfast COMMAND --help` for options and examples.");
}

CLI::App* CommandTree::add(CLI::App& parent, const std::string& name, const std::string& what,
                           const std::string& examples) {
  CLI::App* command = parent.add_subcommand(name, what);
  command->footer("Examples:\n" + examples);
  return command;
}

CLI::App* CommandTree::add_configured(CLI::App& parent, const std::string& name, const std::string& what,
                                      const std::string& examples) {
  CLI::App* command = add(parent, name, what, examples);
  command->add_option("-c,--config", common_.config, "Configuration file")->capture_default_str();
  return command;
}

CLI::App& CommandTree::add_group(const std::string& name, const std::string& what) {
  CLI::App* group = app_.add_subcommand(name, what);
  group->require_subcommand(0, 1);
  return *group;
}

void CommandTree::add_json(CLI::App* command) {
  command->add_flag("--json", common_.json, "Print JSON");
}

void CommandTree::on_run(CLI::App* command, std::function<int()> action) {
  command->callback([this, action = std::move(action)] { chosen_ = action; });
}

int CommandTree::run(int argc, char** argv) {
  try {
    app_.parse(argc, argv);
  } catch (const CLI::ParseError& error) {
    return app_.exit(error) == 0 ? kExitGood : kExitUsage;
  }
  if (chosen_) return chosen_();
  // No command was named: list those of the group that was.
  const auto named = app_.get_subcommands();
  std::fputs((named.empty() ? app_ : *named.front()).help().c_str(), stderr);
  return kExitUsage;
}

}  // namespace holdfast
