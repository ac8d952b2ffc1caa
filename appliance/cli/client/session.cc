#include "appliance/cli/client/session.h"

#include <unistd.h>

#include <algorithm>
#include <cstdlib>
#include <filesystem>
#include <future>
#include <sstream>

#include "appliance/cli/client/gateway_hooks.h"
#include "appliance/cli/client/source_survey.h"
#include "appliance/service/config/any_config.h"
#include "appliance/service/control/commands.h"
#include "appliance/service/reload.h"
#include "appliance/service/terminal/console.h"
#include "appliance/service/terminal/progress_bar.h"
#include "spool/base/ascii.h"

namespace holdfast {
namespace {

// The text of a value that may lack one or both of its quotes.
std::string lenient_value(std::string_view text) {
  text.remove_prefix(std::min(text.find_first_not_of(" \t"), text.size()));
  const bool quoted = text.starts_with('"') || text.starts_with('\'');
  if (quoted) text.remove_prefix(1);
  return std::string(text.substr(0, text.find_first_of(quoted ? "\"'\r" : "\"'\r \t#}")));
}

std::optional<std::string> control_socket_of(const std::string& file) {
  if (ConfigFile(file).role() == ConfigRole::stateless_gateway) return std::nullopt;
  if (auto socket = find_gateway_socket(file)) return socket;
  return find_control_socket(current_config_text(file), file);
}

}  // namespace

std::optional<std::string> find_control_socket(std::string_view text, const std::string& file) {
  // The default socket may belong to another instance, so the text must at least look like a configuration.
  if (text.find("site") == std::string_view::npos) return std::nullopt;
  std::vector<std::string> values, named;  // under [control] or with "sock" in the key; only the latter
  bool in_control = false;
  std::istringstream lines{std::string(text)};
  for (std::string line; std::getline(lines, line);) {
    line.erase(0, line.find_first_not_of(" \t\r"));
    if (line.empty() || line.starts_with('#')) continue;
    const std::string lower = in_lower_case(line.substr(0, line.find_first_of("\"'#", 1)));
    if (line.starts_with('[')) {
      in_control = lower.find("cont") != std::string::npos;
    } else if (in_control || lower.find("sock") != std::string::npos) {
      const std::size_t sign = lower.rfind('=');
      values.push_back(sign == std::string::npos ? "" : lenient_value(std::string_view(line).substr(sign + 1)));
      if (lower.find("sock") != std::string::npos) named.push_back(values.back());
    }
  }
  if (!named.empty()) values = named;
  if (values.empty()) return ControlConfig().socket;
  if (values.size() > 1 || values.front().empty()) return std::nullopt;
  std::error_code failed;
  const std::string directory = std::filesystem::absolute(file, failed).parent_path().string();
  const LoadedConfig loaded = parse_config("[control]\nsocket = '" + values.front() + "'\n", directory);
  const bool was_read =
      loaded.config.control.socket != ControlConfig().socket || values.front() == ControlConfig().socket;
  if (!was_read || std::ranges::count(loaded.errors, "control.socket", &Finding::key) > 0) return std::nullopt;
  return loaded.config.control.socket;
}

std::optional<CommandConfig> config_for_command(const std::string& file) {
  LoadedConfig loaded = ConfigFile(file).load_with_spool();
  if (loaded.ok()) return CommandConfig{std::move(loaded.config), false, std::move(loaded.warnings), file};
  tell_errors(file, loaded);
  const auto socket = control_socket_of(file);
  if (!socket || !ControlClient::connect(*socket).ok()) return std::nullopt;
  say("holdfast: warning: " + file + " has errors; asking the running service at " + *socket);
  Config config;
  config.control.socket = *socket;
  return CommandConfig{std::move(config), true};
}

std::string credential_file(const Config& config, const std::string& config_file) {
  return std::filesystem::path(config_file).replace_filename(config.key.credential).string();
}

std::string offline_key_file(const Config& config, const CommonOptions& options) {
  if (!options.key_file.empty() || config.key.credential.empty() || std::getenv("CREDENTIALS_DIRECTORY") != nullptr)
    return options.key_file;
  std::string plain = credential_file(config, options.config);
  if (::access(plain.c_str(), R_OK) != 0 || ::access((plain + ".cred").c_str(), F_OK) == 0) return "";
  return plain;
}

int with_respondent(const CommonOptions& options, const std::function<int(Respondent&, const Config&)>& command) {
  const auto loaded = config_for_command(options.config);
  if (!loaded) return kExitUsage;
  if (!guard_secrets()) return kExitTemporary;
  const auto respondent = Respondent::find(loaded->config, offline_key_file(loaded->config, options));
  if (!respondent) return fail(respondent.error(), exit_code(respondent.error()));
  // The service has just stopped, and a configuration with errors must not open the spool.
  if (loaded->has_errors && !(*respondent)->is_running()) return kExitUsage;
  // A running service uses its own environment.
  if (!(*respondent)->is_running()) tell_unset_variables(options.config, loaded->warnings);
  return command(**respondent, loaded->config);
}

int with_respondent_and_survey(const CommonOptions& options,
                               const std::function<bool(Respondent&, const Config&)>& command,
                               const std::function<int(const Json& survey)>& report) {
  const uid_t caller = ::geteuid();
  std::optional<Config> to_survey;
  const int code = with_respondent(options, [&](Respondent& respondent, const Config& config) {
    if (command(respondent, config)) to_survey = config;
    return kExitGood;
  });
  if (code != kExitGood) return code;
  if (::geteuid() != caller) CHECK(::seteuid(caller) == 0);
  return report(to_survey ? survey_sources(*to_survey, kBriefSurvey) : Json());
}

std::uint64_t records_to_examine(Respondent& respondent, std::string_view command) {
  if (!can_draw_progress()) return 0;
  const auto status = respondent.ask("status", Json());
  if (!status) return 0;
  return (*status)[find_command(command).area == SpoolArea::quarantine ? "quarantine" : "backlog"]["records"].count();
}

Result<Json> ask_with_progress(Respondent& respondent, const std::string& command, Json arguments) {
  const char* label = arguments["dry_run"].flag() ? "Counting" : find_command(command).progress;
  if (label == nullptr) return respondent.ask(command, arguments);
  ProgressBar bar(label, records_to_examine(respondent, command));
  if (!bar.visible()) return respondent.ask(command, arguments);
  const auto token = static_cast<std::uint64_t>(::getpid());
  arguments.set("progress", token);
  auto answer = std::async(std::launch::async, [&] { return respondent.ask(command, arguments); });
  for (std::uint64_t examined = 0; answer.wait_for(kRedrawInterval) != std::future_status::ready;) {
    examined = std::max(examined, respondent.examined(token));
    bar.update(examined);
  }
  return answer.get();
}

}  // namespace holdfast
