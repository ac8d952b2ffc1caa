#include "appliance/service/config/service_check.h"

#include <fmt/format.h>
#include <sys/stat.h>
#include <unistd.h>

#include <algorithm>
#include <cerrno>
#include <cstdlib>
#include <cstring>
#include <filesystem>
#include <fstream>

#include "appliance/intake/drop_directory.h"
#include "appliance/service/config/config_sections.h"
#include "appliance/service/config/packaged_unit.h"
#include "appliance/service/config/source_files.h"
#include "appliance/service/config/surroundings.h"
#include "spool/fs/transient_path.h"

namespace holdfast {
namespace {

constexpr const char* kCredentialsVariable = "CREDENTIALS_DIRECTORY";

// As in ExecStartPre=, or in the copy of the unit that an upgrade starts. The environment is then the real one.
bool is_started_by_unit(const ServiceUnit& unit) {
  if (std::getenv("INVOCATION_ID") == nullptr || ::geteuid() == 0) return false;
  const auto user = user_of_unit(unit);
  return user && user->id == ::geteuid();
}

// systemd reads the file as root, and follows links.
void check_unit_credential(const ServiceUnit& unit, const std::filesystem::path& config_directory, const Config& config,
                           Findings& findings) {
  std::filesystem::path file = config.key.credential.empty() ? "" : unit.credential_file(config.key.credential);
  if (file.empty() || ::geteuid() != 0) return;
  std::error_code error;
  const std::filesystem::path staged = config_directory / file.filename();
  const bool is_beside_config = file.parent_path() == std::filesystem::path(unit.config_file()).parent_path();
  if (is_beside_config && std::filesystem::exists(staged, error)) file = staged;
  const std::filesystem::path real = std::filesystem::weakly_canonical(file, error);
  if (error) return;
  TemporaryEnvironment environment;
  environment.set(kCredentialsVariable, real.parent_path().c_str());
  Config with_file = config;
  with_file.key.credential = real.filename().string();
  check_key(with_file, findings);
}

void check_unit_ports(const ServiceUnit& unit, const AnyConfig& loaded, Findings& findings) {
  const Config& config = loaded.config;
  const std::vector<std::string> capabilities = unit.words("AmbientCapabilities");
  const std::string user = unit.value("User");
  const bool capable =
      user.empty() || user == "root" || std::ranges::count(capabilities, std::string("CAP_NET_BIND_SERVICE")) > 0;
  if (capable && !unit.is_on("PrivateUsers")) return;
  int first_open = 0;  // stays so if ProcSubset= hides the setting
  std::ifstream("/proc/sys/net/ipv4/ip_unprivileged_port_start") >> first_open;
  const auto check = [&](const std::optional<ListenAddress>& address, const KeyLines& lines) {
    if (!address || address->port == 0 || address->port >= first_open) return;
    findings.error(lines, "listen",
                   fmt::format("the packaged unit cannot listen on a port below {}; choose a higher one, or use "
                               "`systemctl edit {}` to set PrivateUsers=no and to add CAP_NET_BIND_SERVICE to "
                               "CapabilityBoundingSet and AmbientCapabilities",
                               first_open, unit.name()));
  };
  for (const SourceConfig& source : config.sources) check(source.listen, source.lines);
  check(config.web.listen, config.web.lines);
  check(loaded.gateway_listen, loaded.gateway_lines);
}

// At each start, systemd creates these directories, or gives them to the user with all that they hold.
bool is_prepared_at_start(const ServiceUnit& unit, const ServiceUser& user, const std::string& path) {
  const auto prepares = [&](const std::string& directory) {
    struct stat facts{};
    return resolves_into(path, directory) && (::stat(directory.c_str(), &facts) != 0 || facts.st_uid != user.id);
  };
  return std::ranges::any_of(unit.state_directories(), prepares) ||
         std::ranges::any_of(unit.runtime_directories(), prepares);
}

// While its disk is absent, only its permissions keep the service from writing to the disk below.
std::string mount_first_advice(const std::filesystem::path& directory) {
  return fmt::format("if {} is a mount point, mount its disk first", directory.string());
}

// The functions from here on act as the user.
std::optional<std::string> why_not_entered(const ServiceUser& user, const std::filesystem::path& path) {
  std::filesystem::path above;
  for (const std::filesystem::path& name : path.parent_path()) {
    above /= name;
    if (::access(above.c_str(), X_OK) == 0 || errno != EACCES) continue;
    return fmt::format(
        "the user {0} cannot enter {1}; {4}; if the error remains, run `chgrp {2} {1} && chmod g+rx {1}`, or move {3}",
        user.name, above.string(), user.group_name, path.string(), mount_first_advice(above));
  }
  return std::nullopt;
}

std::optional<std::string> why_not_readable(const ServiceUser& user, const ConfiguredPath& file) {
  const std::string& path = file.path;
  if (::access(path.c_str(), R_OK) == 0) return std::nullopt;
  const int cause = errno;
  if (cause == ENOENT && resolves_into(path, "/run")) return std::nullopt;  // another service may still write it
  if (cause != EACCES)
    return fmt::format("{} cannot be read: {}; create it, or correct the path", path, std::strerror(cause));
  if (file.key == "spool.key_file")  // it must stay closed to its group
    return fmt::format("the user {0} cannot read {1}; run `chown {0} {1}`", user.name, path);
  return fmt::format("the user {0} cannot read {1}; run `chgrp {2} {1} && chmod g+r {1}`", user.name, path,
                     user.group_name);
}

// With `creates`, a missing directory is judged by the nearest one above it. Otherwise its disk may be mounted later.
std::optional<std::string> why_not_writable(const ServiceUser& user, const std::filesystem::path& directory,
                                            bool creates) {
  for (std::filesystem::path nearest = directory;; nearest = nearest.parent_path()) {
    if (::access(nearest.c_str(), W_OK | X_OK) == 0) return std::nullopt;
    const int cause = errno;
    if (cause == ENOENT && creates && nearest.has_relative_path()) continue;
    if (cause == EROFS) return directory.string() + " is read-only; check its mount and the unit's ReadWritePaths";
    if (cause != EACCES) return std::nullopt;
    if (nearest == directory)
      return fmt::format("the user {0} cannot write to {1}; {2}; if the error remains, run `chown {0} {1}`", user.name,
                         directory.string(), mount_first_advice(directory));
    return fmt::format("the user {0} cannot create {1}; {3}; if the error remains, run `install -d -o {0} -g {2} {1}`",
                       user.name, directory.string(), user.group_name, mount_first_advice(nearest));
  }
}

std::optional<std::string> why_user_is_refused(const ServiceUser& user, const ConfiguredPath& configured) {
  const std::filesystem::path path = configured.path;
  if (auto why = why_not_entered(user, path)) return why;
  switch (use_of_path(configured)) {
    case PathUse::read:
      return why_not_readable(user, configured);
    case PathUse::take_files:
      if (const auto why = why_files_cannot_be_taken(configured.path, configured.exclude, configured.only_reads))
        return fmt::format("the user {} {}; but {}", user.name, *why, mount_first_advice(path));
      return std::nullopt;
    case PathUse::deliver:
      return why_not_writable(user, path, false);
    case PathUse::keep_state:
      if (auto why = why_not_writable(user, path, true)) return why;
      if (::access((path / "spool").c_str(), W_OK) == 0 || errno != EACCES) return std::nullopt;
      return fmt::format("the user {0} cannot write to the spool; run `chown -R {0} {1}`", user.name, configured.path);
    case PathUse::state_file:
    case PathUse::socket:
      return why_not_writable(user, path.parent_path(), true);
  }
  return std::nullopt;
}

// `user` is null if this process does not act as it.
void check_unit_paths(const ServiceUnit& unit, const ServiceUser* user, bool in_unit,
                      const std::vector<ConfiguredPath>& paths, Findings& findings) {
  for (const ConfiguredPath& path : paths) {
    const auto is_about_it = [&](const Finding& one) { return one.key == path.key && one.line == path.line; };
    if (is_provided_by_unit(unit, path.path) || std::ranges::any_of(findings.errors(), is_about_it)) continue;
    if (const auto why = why_sandbox_refuses(unit, path)) {
      findings.error(path.line, path.key, *why);
      continue;
    }
    if (user == nullptr || is_prepared_at_start(unit, *user, path.path)) continue;
    const auto why = why_user_is_refused(*user, path);
    if (!why) continue;
    // The service runs without these directories and waits for their disks, so they must not prevent its start.
    const PathUse use = use_of_path(path);
    if ((use == PathUse::deliver || use == PathUse::take_files) && in_unit) {
      findings.warning(path.line, path.key, *why);
    } else {
      findings.error(path.line, path.key, *why);
    }
  }
}

}  // namespace

TemporaryEnvironment::~TemporaryEnvironment() {
  for (const auto& entry : before_) {
    const std::optional<std::string>& value = entry.second;
    (void)(value ? ::setenv(entry.first.c_str(), value->c_str(), 1) : ::unsetenv(entry.first.c_str()));
  }
}

void TemporaryEnvironment::set(const std::string& name, const char* value) {
  const char* before = std::getenv(name.c_str());
  before_.try_emplace(name, before == nullptr ? std::nullopt : std::optional<std::string>(before));
  (void)(value != nullptr ? ::setenv(name.c_str(), value, 1) : ::unsetenv(name.c_str()));
}

void adopt_unit_environment(const ServiceUnit& unit, const std::string& config_file,
                            TemporaryEnvironment& environment) {
  if (is_started_by_unit(unit)) return;
  const auto file = read_config_text(config_file);
  if (file && ::geteuid() == 0) {
    const std::string& text = file->text;
    for (std::size_t at = text.find("${"); at != std::string::npos; at = text.find("${", at)) {
      at += 2;
      environment.set(text.substr(at, text.find_first_of(":}\n", at) - at), nullptr);
    }
  }
  for (const auto& [name, value] : unit.environment()) environment.set(name, value.c_str());
}

KeyPlace key_of_service(const ServiceUnit& unit, const KeyPlace& configured) {
  const std::filesystem::path file = unit.key_file();
  if (file.empty()) return configured;
  // That directory exists only for the service.
  if (file.parent_path() == unit.credentials_directory()) return {"", file.filename().string()};
  return {file.string(), ""};
}

std::string check_as_service(const ServiceUnit& unit, const std::string& config_file, const AnyConfig& loaded,
                             const std::function<void()>& check_files, Findings& findings) {
  const Config& config = loaded.config;
  std::vector<ConfiguredPath> paths = configured_paths(config_file);
  std::error_code ignored;
  const std::filesystem::path absolute = std::filesystem::absolute(config_file, ignored).lexically_normal();
  paths.push_back({"", 1, absolute.string(), true});
  // --key-file may have replaced the configured key.
  std::erase_if(paths, [](const ConfiguredPath& path) { return path.key == "spool.key_file"; });
  if (!config.key.file.empty())
    paths.push_back({"spool.key_file", std::max(config.spool_lines.of("key_file"), 1),
                     std::filesystem::absolute(config.key.file, ignored).string(), true});
  check_unit_credential(unit, absolute.parent_path(), config, findings);
  check_unit_ports(unit, loaded, findings);

  TemporaryEnvironment environment;
  const bool in_unit = is_started_by_unit(unit);                 // asked before root acts as the user
  if (!in_unit) environment.set(kCredentialsVariable, nullptr);  // it exists only for the service
  const std::optional<ServiceUser> found = user_of_unit(unit);
  const ServiceUser* user = found ? &*found : nullptr;
  std::optional<ActingAsUser> acting;
  if (user == nullptr) {
    findings.warning(1, "",
                     "the user or group of " + unit.name() +
                         " does not exist, so its permissions were not checked; run `systemd-sysusers`");
  } else if (!acting.emplace(*user).succeeded()) {
    findings.warning(1, "", "the permissions of the user " + user->name + " were not checked; run this with sudo");
    user = nullptr;
  }
  check_files();
  if (!has_late_file_call()) check_unit_paths(unit, user, in_unit, paths, findings);
  return user == nullptr ? "" : user->name;
}

}  // namespace holdfast
