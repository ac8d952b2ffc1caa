#include "appliance/cli/tree/grouped_help.h"

#include <utility>
#include <vector>

#include "appliance/cli/tree/command_tree.h"

namespace holdfast {

// A command that no group names is listed last.
std::string GroupedHelp::make_subcommands(const CLI::App* app, CLI::AppFormatMode mode) const {
  if (app->get_parent() != nullptr) return Formatter::make_subcommands(app, mode);
  const std::vector<std::pair<const char*, std::vector<const char*>>> groups = {
      {"Daily commands", {"status", "sync", "send", "alert", "reload"}},
      {"Setup commands", {"demo", "init", "add", "check", "preview", "certify", "notify", "run", "install"}},
      {"Record commands", {"spool", "quarantine", "audit", "refill", "replay"}},
      {"Delivery commands", {"target", "uplink", "carry"}},
      {"Fleet commands", {"fleet", "outbox", "gateway", "image"}},
      {"Key commands", {"keygen", "key"}}};
  std::vector<const CLI::App*> others = subcommands_of(*app);
  std::string text;
  for (const auto& [title, names] : groups) {
    std::string lines;
    for (const char* name : names) {
      const CLI::App* command = find_subcommand(*app, name);
      if (std::erase(others, command) > 0) lines += make_subcommand(command);
    }
    if (!lines.empty()) text += "\n" + std::string(title) + ":\n" + lines;
  }
  text += "\nOther commands:\n";
  for (const CLI::App* command : others) text += make_subcommand(command);
  return text;
}

}  // namespace holdfast
