#include "appliance/cli/tree/command_tree.h"

#include <algorithm>
#include <cstdio>
#include <cstdlib>
#include <memory>
#include <utility>

#include "appliance/base/build_commit.h"
#include "appliance/cli/tree/completion.h"
#include "appliance/cli/tree/config_path.h"
#include "appliance/cli/tree/grouped_help.h"
#include "appliance/cli/tree/secret_arguments.h"
#include "appliance/cli/tree/usage_error.h"
#include "appliance/service/config/any_config.h"
#include "appliance/service/terminal/console.h"

namespace holdfast {
namespace {

// No argument can have this value. An empty one can, and must not select the default.
constexpr std::string_view kConfigNotNamed("\0", 1);

}  // namespace

CommandTree::CommandTree()
    : app_("holdfast: stores messages on disk and forwards them when the uplink is available", "holdfast") {
  if (const char* file = std::getenv("HOLDFAST_CONFIG"); file != nullptr && *file != '\0') named_config_ = file;
  if (named_config_) common_.config = *named_config_;
  add_config(app_);
  app_.formatter(std::make_shared<GroupedHelp>());
  app_.get_formatter()->column_width(26);
  app_.require_subcommand(0, 1);
  app_.set_version_flag("--version", std::string("holdfast " HOLDFAST_VERSION " (commit ") + build_commit() + ")");
  app_.footer(
      "Exit codes: 0 success, 1 failure (status: something is on hold or lost), 2 usage\n"
      "or configuration error, 75 temporary failure (status: not running).\n"
      "HOLDFAST_CONFIG sets the default configuration file.\n"
      "Run `holdfast help COMMAND` for options and examples.");
}

void CommandTree::add_config(CLI::App& command) {
  command.add_option("-c,--config", common_.config, "Configuration file, or its directory")
      ->type_name("FILE")
      ->capture_default_str();
}

void CommandTree::choose_config(const CLI::App& command) {
  if (common_.config != kConfigNotNamed) named_config_ = common_.config;
  if (named_config_) {
    common_.config = config_file_at(*named_config_, kInitConfigFile, kGatewayConfigFile);
    return;
  }
  common_.config = CommonOptions().config;
  // A gateway's command has another default.
  const CLI::Option* option = command.get_option_no_throw("--config");
  if (option != nullptr && option->get_default_str() == common_.config) common_.config = default_config(common_.config);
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
  add_config(*command);
  return command;
}

CLI::App& CommandTree::add_group(const std::string& name, const std::string& what) {
  CLI::App* group = app_.add_subcommand(name, what);
  group->require_subcommand(0, 1);
  add_config(*group);
  return *group;
}

void CommandTree::add_json(CLI::App* command) {
  command->add_flag("--json", common_.json, "Print JSON");
}

void CommandTree::add_key_file(CLI::App* command) {
  command->add_option("--key-file", common_.key_file, "Key file to use if the service is not running")
      ->type_name("FILE");
}

void CommandTree::on_run(CLI::App* command, std::function<int()> action) {
  command->callback([this, command, action = std::move(action)] {
    if (command->get_subcommands().empty()) chosen_ = action;
  });
}

int CommandTree::run(int argc, char** argv) {
  if (argc > 1 && argv[1] == kCompleteCommand) {
    put(complete_words(*this, std::vector<std::string>(argv + 2, argv + argc)));
    return kExitGood;
  }
  const std::vector<std::string> words(argv + std::min(argc, 1), argv + argc);
  if (const auto missing = missing_value_text(app_, words)) return fail({ErrorKind::invalid, *missing}, kExitUsage);
  common_.config = kConfigNotNamed;
  try {
    app_.parse(argc, argv);
  } catch (const CLI::ParseError& error) {
    const auto unexpected = error.get_exit_code() == 0 ? std::nullopt : unexpected_word_text(app_);
    if (unexpected) return fail({ErrorKind::invalid, *unexpected}, kExitUsage);
    return app_.exit(error) == 0 ? kExitGood : kExitUsage;
  }
  overwrite_secret_arguments({argv + std::min(argc, 1), argv + argc});
  const CLI::App* named = &app_;
  while (!named->get_subcommands().empty()) named = named->get_subcommands().front();
  if (chosen_) {
    choose_config(*named);
    return chosen_();
  }
  // No command was named: list those of the group that was.
  if (named != &app_) say("holdfast: `" + command_path(*named) + "` needs one of the subcommands below");
  std::fputs(named->help().c_str(), stderr);
  return kExitUsage;
}

std::vector<const CLI::App*> subcommands_of(const CLI::App& parent) {
  return parent.get_subcommands([](const CLI::App* command) { return !command->get_group().empty(); });
}

const CLI::App* find_subcommand(const CLI::App& parent, const std::string& name) {
  const auto found = parent.get_subcommands([&](const CLI::App* command) { return command->check_name(name); });
  return found.empty() ? nullptr : found.front();
}

std::string command_path(const CLI::App& command) {
  const CLI::App* parent = command.get_parent();
  return parent == nullptr ? command.get_name() : command_path(*parent) + ' ' + command.get_name();
}

}  // namespace holdfast
