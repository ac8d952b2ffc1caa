#include "appliance/cli/tree/grouped_help.h"

#include <algorithm>
#include <string_view>
#include <utility>
#include <vector>

#include "appliance/cli/tree/command_tree.h"

namespace holdfast {

// What an owner needs in the first month. `--help` lists only these.
constexpr std::string_view kFirstCommands[]{"status",  "tail", "subjects", "sync",   "send",
                                            "reload",  "init", "add",      "remove", "check",
                                            "preview", "run",  "install",  "spool",  "quarantine"};

// A command that no group names is listed last.
std::string GroupedHelp::make_subcommands(const CLI::App* app, CLI::AppFormatMode mode) const {
  if (app->get_parent() != nullptr) return Formatter::make_subcommands(app, mode);
  const std::vector<std::pair<const char*, std::vector<const char*>>> groups = {
      {"Daily commands", {"status", "tail", "subjects", "sync", "send", "alert", "reload"}},
      {"Setup commands", {"demo", "init", "add", "remove", "check", "preview", "certify", "notify", "run", "install"}},
      {"Record commands", {"spool", "quarantine", "audit", "refill", "replay"}},
      {"Delivery commands", {"target", "uplink", "carry"}},
      {"Fleet commands", {"fleet", "outbox", "gateway", "image"}},
      {"Key commands", {"keygen", "key"}}};
  const bool lists_all = mode == CLI::AppFormatMode::All;
  std::vector<const CLI::App*> others = subcommands_of(*app);
  std::string text;
  for (const auto& [title, names] : groups) {
    std::string lines;
    for (const char* name : names) {
      if (!lists_all && std::ranges::find(kFirstCommands, name) == std::end(kFirstCommands)) continue;
      const CLI::App* command = find_subcommand(*app, name);
      if (std::erase(others, command) > 0) lines += make_subcommand(command);
    }
    if (!lines.empty()) text += "\n" + std::string(title) + ":\n" + lines;
  }
  if (!lists_all) return text + "\nRun `holdfast help` for all commands, such as those for fleets, uplinks and keys.\n";
  text += "\nOther commands:\n";
  for (const CLI::App* command : others) text += make_subcommand(command);
  return text;
}

}  // namespace holdfast
