// `holdfast help`, `holdfast version` and `holdfast completion`.

#include <memory>
#include <vector>

#include "appliance/base/build_commit.h"
#include "appliance/cli/tree/command_tree.h"
#include "appliance/cli/tree/completion.h"
#include "appliance/service/terminal/console.h"

namespace holdfast {
namespace {

int print_help(const CLI::App& root, const std::vector<std::string>& words) {
  const CLI::App* command = &root;
  for (const std::string& word : words) {
    const CLI::App* next = find_subcommand(*command, word);
    if (next == nullptr) return fail({ErrorKind::invalid, unknown_command_text(*command, word)}, kExitUsage);
    command = next;
  }
  // App::help() would describe the command that was parsed, which is `help` itself.
  const auto mode = words.empty() ? CLI::AppFormatMode::All : CLI::AppFormatMode::Normal;
  put(command->get_formatter()->make_help(command, command_path(*command), mode));
  return kExitGood;
}

int print_version(const CLI::App& root, bool json) {
  const Json fields = Json::Fields{{"version", HOLDFAST_VERSION}, {"commit", build_commit()}};
  put((json ? pretty_json_text(fields) : root.version()) + '\n');
  return kExitGood;
}

}  // namespace

void add_help_commands(CommandTree& tree) {
  const auto shell = std::make_shared<std::string>();
  CLI::App* completion = tree.add(tree.root(), "completion", "Print the completion script for bash or zsh",
                                  "  eval \"$(holdfast completion bash)\"\n  eval \"$(holdfast completion zsh)\"");
  completion->add_option("shell", *shell, "Shell")->required()->check(CLI::IsMember({"bash", "zsh"}));
  tree.on_run(completion, [shell] {
    put(std::string(completion_script(*shell)));
    return kExitGood;
  });

  CLI::App* version = tree.add(tree.root(), "version", "Print the version and the commit", "  holdfast version");
  tree.add_json(version);
  tree.on_run(version, [&tree] { return print_version(tree.root(), tree.common().json); });

  const auto words = std::make_shared<std::vector<std::string>>();
  CLI::App* help = tree.add(tree.root(), "help", "List all commands, or describe one",
                            "  holdfast help\n  holdfast help spool export");
  help->add_option("command", *words, "Command to describe")->type_name(kCommandType);
  tree.on_run(help, [&tree, words] { return print_help(tree.root(), *words); });
}

}  // namespace holdfast
