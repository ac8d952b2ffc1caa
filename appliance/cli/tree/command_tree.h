// The tree of commands, and the helpers with which each group of commands adds itself to it.
#pragma once

#include <CLI/CLI.hpp>
#include <filesystem>
#include <functional>
#include <optional>
#include <span>
#include <string>
#include <vector>

#include "appliance/cli/client/verbs.h"
#include "appliance/cli/tree/command_registry.h"

namespace holdfast {

// `path` itself, unless it is a directory. Then it is `preferred` in there, or `other` if only that exists.
std::string config_file_at(const std::string& path, const char* preferred, const char* other);

// In a shared directory such as /tmp, another user could otherwise choose what the command reads and writes.
bool belongs_to_caller(const std::filesystem::path& path);

class CommandTree {
 public:
  CommandTree();

  CLI::App& root() { return app_; }
  // Filled in when the arguments are parsed.
  CommonOptions& common() { return common_; }
  // The file or directory that an argument or HOLDFAST_CONFIG names. `common().config` is a device's file for it.
  const std::optional<std::string>& named_config() const { return named_config_; }

  CLI::App* add(CLI::App& parent, const std::string& name, const std::string& what, const std::string& examples);
  // A command that reads the configuration.
  CLI::App* add_configured(CLI::App& parent, const std::string& name, const std::string& what,
                           const std::string& examples);
  CLI::App& add_group(const std::string& name, const std::string& what);
  void add_json(CLI::App* command);
  // For a command that opens the spool if the service is not running.
  void add_key_file(CLI::App* command);
  // `action` runs if `command` is chosen, and returns the exit code. It owns the variables that options are bound to.
  void on_run(CLI::App* command, std::function<int()> action);

  int run(int argc, char** argv);

 private:
  void add_config(CLI::App& command);
  void choose_config(const CLI::App& command);

  CLI::App app_;
  std::function<int()> chosen_;
  CommonOptions common_;
  std::optional<std::string> named_config_;
};

// The commands of `parent` that its help lists.
std::vector<const CLI::App*> subcommands_of(const CLI::App& parent);
// Null if there is none of that name.
const CLI::App* find_subcommand(const CLI::App& parent, const std::string& name);
// "holdfast spool list".
std::string command_path(const CLI::App& command);

// `parent` has no command called `word`.
std::string unknown_command_text(const CLI::App& parent, const std::string& word);

}  // namespace holdfast
