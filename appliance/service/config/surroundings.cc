#include "appliance/service/config/surroundings.h"

#include <sys/stat.h>
#include <unistd.h>

#include <cerrno>
#include <cstdlib>
#include <optional>

#include "appliance/service/config/disk_limits.h"
#include "appliance/service/config/drop_rules.h"
#include "appliance/service/config/feature_registry.h"
#include "appliance/service/config/key_file.h"
#include "appliance/service/config/source_files.h"
#include "appliance/service/config/uplink_rules.h"
#include "spool/fs/file_system.h"
#include "spool/fs/path.h"
#include "spool/stored_facts.h"

namespace holdfast {
namespace {

// holdfast creates a directory, but not its parents: a missing parent is often a disk that is not mounted.
std::optional<std::string> why_not_creatable(std::string directory) {
  while (directory.ends_with('/')) directory.pop_back();
  const std::string parent = parent_path(directory);
  struct stat facts {};
  if (::stat(directory.c_str(), &facts) == 0) {
    if (S_ISDIR(facts.st_mode)) return std::nullopt;
    return directory + " is not a directory; choose another path";
  }
  if (errno == EACCES || parent.empty() || (::stat(parent.c_str(), &facts) == 0 && S_ISDIR(facts.st_mode)))
    return std::nullopt;
  return "cannot create " + directory + ", because the directory " + parent +
         " does not exist; create it, or mount its disk";
}

void check_directories(const Config& config, Findings& findings) {
  const std::string& state_dir = config.appliance.state_dir;
  if (const auto why = why_not_creatable(config.takes_custody ? parent_path(state_dir) : state_dir))
    findings.error(config.appliance.lines, "state_dir", *why);
  const std::string directory = parent_path(config.control.socket);
  if (parent_path(directory) == config.appliance.state_dir) return;
  // Only a warning: systemd creates directories under /run when it starts the service.
  if (const auto why = why_not_creatable(directory)) findings.warning(config.control.lines, "socket", *why);
}

}  // namespace

void check_key(const Config& config, Findings& findings) {
  const bool elsewhere = !config.key.credential.empty() && std::getenv("CREDENTIALS_DIRECTORY") == nullptr;
  if (elsewhere) return;  // only the service is given it
  const std::string spool = spool_directory(config);
  struct stat facts {};
  const uid_t owner = ::stat(spool.c_str(), &facts) == 0 ? facts.st_uid : ::geteuid();
  const auto key = read_key(config.key, owner);
  const char* name = config.key.file.empty() ? "credential" : "key_file";
  if (key.ok()) {
    const auto files = open_posix_file_system(spool);
    // Other failures mean that there is no spool yet, or that this user cannot read it.
    if (!files || !stored_site(**files)) return;
    if (const auto opens = check_spool_key(**files, *key); !opens)
      findings.error(config.spool_lines, name, spool + ": " + opens.error().text);
    return;
  }
  // Another user's to read, perhaps: this one cannot tell.
  const bool hidden = !config.key.file.empty() && ::access(config.key.file.c_str(), R_OK) != 0 && errno == EACCES;
  if (hidden) return findings.warning(config.spool_lines, name, key.error().text);
  findings.error(config.spool_lines, name, key.error().text);
}

void check_surroundings(const Config& config, Findings& findings) {
  check_key(config, findings);
  check_directories(config, findings);
  check_disk_limits(config, findings);
  check_uplink_environment(config, findings);
  std::vector<SourceConfig> sources = config.sources;
  check_drop_links(sources, findings);
  for (const SourceConfig& source : sources) {
    if (!check_source_files(source, findings))
      findings.warning(source.lines.line, "source",
                       "the files of source \"" + source.name +
                           "\" do not respond, so some checks were skipped; check their disk or network share");
  }
  for (const TargetConfig& target : config.targets) target.factory->check_environment(target.lines, findings);
  check_feature_files(config, findings);
}

}  // namespace holdfast
