#include "appliance/cli/install/service_plan.h"

#include <fmt/format.h>
#include <sys/stat.h>

#include <algorithm>
#include <array>
#include <optional>
#include <sstream>
#include <utility>

#include "appliance/base/quoting.h"
#include "appliance/cli/setup/init_plan.h"
#include "appliance/cli/setup/new_files.h"
#include "appliance/gateway/service/gateway_check.h"
#include "appliance/intake/drop_directory.h"
#include "appliance/service/config/config_sections.h"
#include "appliance/service/config/gateway_config.h"
#include "appliance/service/config/key_file.h"
#include "appliance/service/config/packaged_unit.h"
#include "forwarder/bundle/claim_files.h"
#include "forwarder/settings/rules.h"
#include "spool/fs/transient_path.h"
#include "spool/stored_facts.h"

namespace holdfast {
namespace {

namespace fs = std::filesystem;

// By ProtectHome=, PrivateTmp= and RemoveIPC=.
constexpr std::array<const char*, 6> kHiddenFromService = {"/home", "/root",    "/run/user",
                                                           "/tmp",  "/var/tmp", "/dev/shm"};
constexpr const char* kServedDirectory = "/srv/holdfast";  // the units may write below it

// Edits the text of a configuration, and keeps its comments and line numbers. It does not parse TOML, so an edit can
// miss an unusual spelling: read the result again to verify it. Pure.
//
// Lines are numbered from 1. An edit of a line that does not exist does nothing.
class ConfigLines {
 public:
  // Relative paths in `text` start at `directory`.
  ConfigLines(const std::string& text, std::string directory);

  void comment_out(int line);
  void replace_line(int line, std::string text);
  void replace_path(const ConfiguredPath& named, const std::string& value);
  std::string text() const;

 private:
  std::string* find(int line);
  bool replace_in(std::string& line, const std::string& path, const std::string& value) const;

  std::vector<std::string> lines_;
  std::string directory_;
};

ConfigLines::ConfigLines(const std::string& text, std::string directory) : directory_(std::move(directory)) {
  std::istringstream in(text);
  for (std::string line; std::getline(in, line);) lines_.push_back(line);
}

std::string* ConfigLines::find(int line) {
  if (line < 1 || static_cast<std::size_t>(line) > lines_.size()) return nullptr;
  return &lines_[static_cast<std::size_t>(line) - 1];
}

void ConfigLines::comment_out(int line) {
  if (std::string* found = find(line)) found->insert(found->begin(), '#');
}

void ConfigLines::replace_line(int line, std::string text) {
  if (std::string* found = find(line)) *found = std::move(text);
}

bool ConfigLines::replace_in(std::string& line, const std::string& path, const std::string& value) const {
  constexpr const char* kMarks = "\"'#";
  for (std::size_t start = line.find_first_of(kMarks); start != std::string::npos && line[start] != '#';) {
    const char quote = line[start];
    std::size_t end = start + 1;
    while (end < line.size() && line[end] != quote) end += quote == '"' && line[end] == '\\' ? 2U : 1U;
    if (end >= line.size()) return false;
    const std::string literal = line.substr(start, end + 1 - start);
    if (literal == config_string(path) || resolve_path(literal.substr(1, literal.size() - 2), directory_) == path) {
      line.replace(start, literal.size(), config_string(value));
      return true;
    }
    start = line.find_first_of(kMarks, end + 1);
  }
  return false;
}

void ConfigLines::replace_path(const ConfiguredPath& named, const std::string& value) {
  bool in_array = false;
  for (int number = named.line; std::string* line = find(number); ++number) {
    if (replace_in(*line, named.path, value)) return;
    in_array = (in_array || line->find('[') != std::string::npos) && line->find(']') == std::string::npos;
    if (!in_array) return;
  }
}

std::string ConfigLines::text() const {
  std::string joined;
  for (const std::string& line : lines_) joined.append(line).push_back('\n');
  return joined;
}

bool is_strictly_below(const std::string& path, const std::string& directory) {
  return resolves_into(path, directory) && !resolves_into(directory, path);
}

bool is_hidden_from_service(const std::string& path) {
  return std::ranges::any_of(kHiddenFromService, [&](const char* place) { return resolves_into(path, place); });
}

bool is_or_was_present(const std::string& file) {
  return name_exists(file) || name_exists(file + kInstallingSuffix) || name_exists(file + kInstalledSuffix);
}

Result<fs::path> find_trial_file(const std::string& typed) {
  std::error_code error;
  fs::path path = fs::absolute(typed, error).lexically_normal();
  if (error || typed.empty()) return Error{ErrorKind::invalid, "name the directory that `holdfast init` created"};
  if (!fs::is_directory(path, error)) return path;
  const fs::path device = path / kInitConfigFile, gateway = path / kGatewayConfigFile;
  const bool has_device = is_or_was_present(device.string()), has_gateway = is_or_was_present(gateway.string());
  if (has_device != has_gateway) return has_device ? device : gateway;
  return Error{ErrorKind::invalid,
               typed + (has_device ? " has both holdfast.toml and gateway.toml; name one of the two files"
                                   : " has no holdfast.toml or gateway.toml; create one with `holdfast init`")};
}

struct LoadedTrial {
  ConfigText file;
  Config config;  // of a gateway, with its state directory in `appliance`
  bool is_gateway = false;
};

Result<LoadedTrial> read_trial(const std::string& path) {
  auto file = read_config_text(path);
  if (!file) return Error{ErrorKind::invalid, path + ": " + file.error().text};
  LoadedTrial trial;
  trial.file = *std::move(file);
  trial.is_gateway = ConfigFile(path).is_gateway();
  std::vector<Finding> errors;
  if (trial.is_gateway) {
    LoadedGatewayConfig loaded = parse_gateway_config(trial.file.text, trial.file.directory, {});
    if (const auto finding = abandoned_custody(loaded.config)) loaded.errors.push_back(*finding);
    loaded.config.appliance.state_dir = loaded.config.state_dir;
    trial.config = static_cast<const Config&>(loaded.config);
    errors = std::move(loaded.errors);
  } else {
    LoadedConfig loaded = parse_config(trial.file.text, trial.file.directory);
    trial.config = std::move(loaded.config);
    errors = std::move(loaded.errors);
  }
  if (errors.empty()) return trial;
  return Error{ErrorKind::invalid, finding_text(path, errors.front())};
}

Result<void> check_trial_key(const std::string& path, const std::string& directory) {
  struct stat facts{};
  const auto key = read_key({path, ""}, ::stat(path.c_str(), &facts) == 0 ? facts.st_uid : 0);
  if (!key) return Error{ErrorKind::invalid, key.error().text};
  const auto spool = open_posix_file_system(directory);
  if (!spool || !stored_site(**spool)) return {};
  const Result<void> opens = check_spool_key(**spool, *key);
  if (!opens) return Error{ErrorKind::invalid, directory + ": " + opens.error().text};
  return {};
}

// Decides where each path of the trial goes, and edits the configuration accordingly.
class TrialConverter {
 public:
  TrialConverter(const LoadedTrial& trial, ServicePlan& plan)
      : trial_(trial), plan_(plan), lines_(trial.file.text, trial.file.directory) {}

  Result<void> run(const std::vector<ConfiguredPath>& paths) {
    HOLDFAST_TRY(plan_state());
    if (const std::string& credential = trial_.config.key.credential; !credential.empty())
      HOLDFAST_TRY(take_spool_key(resolve_path(credential, trial_.file.directory), "credential"));
    for (const ConfiguredPath& named : paths) HOLDFAST_TRY(convert(named));
    plan_.config_text = lines_.text();
    return {};
  }

 private:
  bool must_move(const std::string& path) const {
    return resolves_into(path, trial_.file.directory) || is_hidden_from_service(path);
  }

  // Other configurations may share a key that is elsewhere.
  bool is_in_trial(const fs::path& file) const {
    std::error_code ignored;
    return fs::equivalent(file.parent_path(), trial_.file.directory, ignored) && !fs::is_symlink(file, ignored);
  }

  Error refusal(const ConfiguredPath& named, const std::string& why) const {
    return {ErrorKind::invalid, finding_text(plan_.trial_file.string(), {named.line, named.key, why})};
  }

  Result<void> plan_state() {
    const std::string state = plan_.trial_state.string();
    plan_.moves_state = must_move(state);
    if (!plan_.moves_state) return {};
    if (resolves_into(trial_.file.directory, state))
      return Error{ErrorKind::invalid,
                   "state_dir contains the configuration; move the state into a directory of its own, and name that"};
    // The reason for it stays behind.
    if (const KeyLines& spool = trial_.config.spool_lines; spool.keys.contains("allow_unsafe_fs"))
      lines_.comment_out(spool.of("allow_unsafe_fs"));
    return {};
  }

  Result<void> convert(const ConfiguredPath& named) {
    const bool is_state = named.key == "appliance.state_dir";
    if (named.key == "control.socket" || (is_state && plan_.moves_state)) {
      lines_.comment_out(named.line);
      return {};
    }
    if (is_state && resolves_into(named.path, plan_.unit_state.string())) return point_to(named, named.path);
    if (named.key == "target.directory") return convert_output(named);
    if (is_state || named.key == "source.directory") return keep_directory(named, named.path);
    if (!must_move(named.path)) return point_to(named, named.path);
    if (named.key == "spool.key_file") return take_spool_key(named.path, "key_file");
    return take_named_file(named);
  }

  Result<void> point_to(const ConfiguredPath& named, const std::string& value) {
    lines_.replace_path(named, value);
    plan_.paths.push_back({named.key, named.line, value, true});
    return {};
  }

  Result<void> keep_directory(const ConfiguredPath& named, const std::string& directory) {
    if (is_hidden_from_service(directory))
      return refusal(named, "the service cannot see " + directory + "; use a directory below /srv, /mnt or /media");
    const bool is_output = named.key == "target.directory";
    if (is_output && may_hand_over(directory)) {
      plan_.own_directories.emplace_back(directory);
      plan_.notes.push_back(
          fmt::format("Gave the directory {} to the user {}.", shell_word(directory), kInstalledUser));
      return point_to(named, directory);
    }
    std::optional<std::string> why =
        why_user_cannot_take_files(directory, kInstalledUser, named.exclude, named.only_reads);
    if (is_output && !name_exists(directory)) why = "cannot write to " + directory + ", which does not exist";
    if (!why) return point_to(named, directory);
    std::string text =
        fmt::format("the user {} {}. If it belongs on another disk, mount that disk first", kInstalledUser, *why);
    if (is_output)
      text += fmt::format("; then run `install -d -o {0} -g {0} {1}`", kInstalledUser, shell_word(directory));
    return refusal(named, text);
  }

  // An empty directory elsewhere may be another user's, or a mount point, which only its permissions protect.
  bool may_hand_over(const std::string& directory) const {
    std::error_code ignored;
    if (name_exists(directory) && !fs::is_empty(directory, ignored)) return false;
    // A configuration directly in /srv or /mnt does not make all that is there the trial's.
    const std::string& trial = trial_.file.directory;
    const bool has_own_directory = fs::path(trial).parent_path().has_relative_path();
    return is_strictly_below(directory, kServedDirectory) || (has_own_directory && is_strictly_below(directory, trial));
  }

  Result<void> convert_output(const ConfiguredPath& named) {
    const auto is_its_target = [&](const TargetConfig& one) { return one.lines.of("directory") == named.line; };
    const auto target = std::ranges::find_if(trial_.config.targets, is_its_target);
    if (!is_hidden_from_service(named.path) || target == trial_.config.targets.end() || target->name.starts_with('.'))
      return keep_directory(named, named.path);
    const std::string directory = fmt::format("{}/{}", kServedDirectory, target->name);
    plan_.notes.push_back(fmt::format("Target {} now writes to {}, because the service cannot see {}. Its files stay.",
                                      target->name, directory, shell_word(named.path)));
    return keep_directory(named, directory);
  }

  Result<void> take_spool_key(const std::string& path, const char* key) {
    HOLDFAST_TRY(check_trial_key(path, plan_.trial_state / plan_.spool()));
    const char* name = plan_.is_gateway ? kGatewaySpoolKeyFile : kInitKeyFile;
    lines_.replace_line(
        trial_.config.spool_lines.of(key),
        fmt::format("credential = \"{0}\"  # the unit passes {1}/{0} under this name", name, kServiceConfigDirectory));
    return take_file({path, name, 0600, is_in_trial(path)});
  }

  Result<void> take_named_file(const ConfiguredPath& named) {
    if (std::error_code ignored; !fs::is_regular_file(named.path, ignored))
      return refusal(named, named.path + " is not a file; create it, or name a place that the service can use");
    const std::string name = fs::path(named.path).filename().string();
    // No key names the files that belong to a key pair.
    std::vector<fs::path> files{fs::path(named.path), fs::path(named.path + ".pub")};
    if (named.key == "target.gateway_key") files.emplace_back(enrolment_token_path(named.path));
    for (const fs::path& file : files) {
      if (!name_exists(file)) continue;
      const mode_t mode = file.extension() == ".pub" ? 0644 : 0640;
      const bool is_key = file == named.path && (named.key == "target.key_file" || named.key == "gateway.key_files");
      HOLDFAST_TRY(take_file({file, file.filename().string(), mode, is_key && is_in_trial(file)}));
    }
    return point_to(named, name);
  }

  Result<void> take_file(ServiceFile file) {
    const auto same_name = std::ranges::find(plan_.files, file.name, &ServiceFile::name);
    if (same_name != plan_.files.end() && same_name->from == file.from) return {};
    if (same_name != plan_.files.end() || file.name == kInitConfigFile || file.name == kGatewayConfigFile)
      return Error{ErrorKind::invalid, fmt::format("{} would take the name of another file in {}; rename it",
                                                   file.from.string(), kServiceConfigDirectory)};
    plan_.files.push_back(std::move(file));
    return {};
  }

  const LoadedTrial& trial_;
  ServicePlan& plan_;
  ConfigLines lines_;
};

}  // namespace

std::string ServicePlan::config_name() const {
  return is_gateway ? kGatewayConfigFile : kInitConfigFile;
}

Result<ServicePlan> plan_service(const std::string& trial) {
  const auto found = find_trial_file(trial);
  if (!found) return found.error();
  const std::string file = found->string();
  if (!name_exists(file) && name_exists(file + kInstalledSuffix))
    return Error{ErrorKind::exists,
                 fmt::format("{} is installed already; edit its configuration in {}", trial, kServiceConfigDirectory)};
  ServicePlan plan;
  plan.trial_file = *found;
  plan.resumes = !name_exists(file) && name_exists(file + kInstallingSuffix);
  const std::string readable = plan.resumes ? file + kInstallingSuffix : file;
  const auto loaded = read_trial(readable);
  if (!loaded) return loaded.error();
  plan.is_gateway = loaded->is_gateway;
  if (resolves_into(loaded->file.directory, kServiceConfigDirectory))
    return Error{
        ErrorKind::exists,
        fmt::format("{} is in the service's directory already; run `systemctl enable --now {}`", file, plan.unit())};
  const std::string& socket = loaded->config.control.socket;
  if (plan.is_gateway) plan.trial_socket = socket.empty() ? default_gateway_socket(file) : socket;
  plan.trial_state = loaded->config.appliance.state_dir;
  plan.unit_state = "/var/lib/" + plan.unit();
  if (struct stat facts{}; ::stat(readable.c_str(), &facts) == 0 && (facts.st_mode & S_IROTH) == 0)
    plan.config_mode = 0640;
  HOLDFAST_TRY(TrialConverter(*loaded, plan).run(configured_paths(readable)));
  return plan;
}

Result<void> verify_service_paths(const ServicePlan& plan, const std::filesystem::path& file) {
  std::error_code ignored;
  const std::string directory = fs::canonical(file.parent_path(), ignored).string();
  const std::vector<ConfiguredPath> found = configured_paths(file.string());
  const auto agree = [&](const ConfiguredPath& planned, const ConfiguredPath& read) {
    return planned.key == read.key && resolve_path(planned.path, directory) == read.path;
  };
  const auto first = std::ranges::mismatch(plan.paths, found, agree);
  if (first.in1 == plan.paths.end() && first.in2 == found.end()) return {};
  const ConfiguredPath& wrong = first.in1 != plan.paths.end() ? *first.in1 : *first.in2;
  const Finding finding{wrong.line, wrong.key,
                        "cannot be rewritten; write it on one line, without variables or escapes"};
  return Error{ErrorKind::invalid, finding_text(plan.trial_file.string(), finding)};
}

}  // namespace holdfast
