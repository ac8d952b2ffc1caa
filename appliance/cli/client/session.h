// What every command on the spool or the service starts with: the configuration, and whoever answers.
//
// A configuration file with errors does not prevent a command while the service runs, because only the path of the
// control socket is needed then.
#pragma once

#include <cstdint>
#include <functional>
#include <optional>
#include <string>
#include <string_view>

#include "appliance/cli/client/respondent.h"
#include "appliance/cli/client/verbs.h"

namespace holdfast {

// The control socket that a configuration names, even if the text is not valid TOML. Nothing if that is uncertain.
// Pure, apart from the environment.
std::optional<std::string> find_control_socket(std::string_view text, const std::string& file);

struct CommandConfig {
  Config config;
  bool has_errors = false;  // then only `config.control` is set
  std::vector<Finding> warnings{};
  std::string file{};
};
// Prints the file's errors. Nothing if there are any and the service is not running.
std::optional<CommandConfig> config_for_command(const std::string& file);

// The file from which the packaged unit loads the credential: beside the configuration.
std::string credential_file(const Config& config, const std::string& config_file);
// --key-file, or else that file if the key is a credential, it is not sealed, and the caller may read it. Empty for the
// configured key.
std::string offline_key_file(const Config& config, const CommonOptions& options);

// Calls `command` and returns its exit code, or prints why it cannot be called.
int with_respondent(const CommonOptions& options, const std::function<int(Respondent&, const Config&)>& command);

// The same, and then surveys the sources (source_survey.h) if `command` has returned true. That happens once the spool
// is released, and as the calling user. `report` gets the survey or null, and returns the exit code.
int with_respondent_and_survey(const CommonOptions& options,
                               const std::function<bool(Respondent&, const Config&)>& command,
                               const std::function<int(const Json& survey)>& report);

// The total for a progress bar: how many records the command's group has. 0 if no bar would be drawn.
std::uint64_t records_to_examine(Respondent& respondent, std::string_view command);

// Asks, with the command's progress bar, if it has one, while the answer is outstanding.
Result<Json> ask_with_progress(Respondent& respondent, const std::string& command, Json arguments);

}  // namespace holdfast
