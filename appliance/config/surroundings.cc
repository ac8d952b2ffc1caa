#include "appliance/config/surroundings.h"

#include <sys/stat.h>
#include <unistd.h>

#include <cerrno>
#include <cstdlib>

#include "appliance/config/key_file.h"
#include "forwarder/settings/quantity.h"
#include "spool/fs/file_system.h"
#include "spool/fs/path.h"

namespace holdfast {
namespace {

void check_key(const Config& config, Findings& findings) {
  const bool elsewhere = !config.key.credential.empty() && std::getenv("CREDENTIALS_DIRECTORY") == nullptr;
  if (elsewhere) return;  // only the service is given it
  const std::string spool = spool_directory(config);
  struct stat facts {};
  const uid_t owner = ::stat(spool.c_str(), &facts) == 0 ? facts.st_uid : ::geteuid();
  const auto key = read_key(config.key, owner);
  if (key.ok()) return;
  const char* name = config.key.file.empty() ? "credential" : "key_file";
  // Another user's to read, perhaps: this one cannot tell.
  const bool hidden = !config.key.file.empty() && ::access(config.key.file.c_str(), R_OK) != 0 && errno == EACCES;
  if (hidden) return findings.warning(config.spool_lines, name, key.error().text);
  findings.error(config.spool_lines, name, key.error().text);
}

// The directory, or the nearest above it that is there.
std::string nearest(std::string path) {
  struct stat facts {};
  while (path.size() > 1 && ::stat(path.c_str(), &facts) != 0) path = parent_path(path);
  return path.empty() ? "/" : path;
}

void check_room(const Config& config, Findings& findings) {
  const auto files = open_posix_file_system(nearest(spool_directory(config)));
  if (!files) return;
  const auto space = (*files)->space();
  if (!space) return;
  const SpoolLimits& limits = config.spool.limits;
  const KeyLines& lines = config.spool_lines;
  if (!space->safe && !config.spool.allow_unsafe_fs)
    findings.warning(
        config.appliance.lines, "state_dir",
        "is on " + space->type +
            ", which can lose synced data; move it, or set allow_unsafe_fs = true to let holdfast start anyway" +
            lines.beside("allow_unsafe_fs"));
  if (limits.max_bytes + limits.min_free_bytes > space->total_bytes)
    findings.warning(lines, "max_bytes",
                     "plus min_free_bytes exceeds the file system's size, " + bytes_text(space->total_bytes) +
                         "; the disk will be full first");
  if (space->total_inodes != 0 && limits.max_records > space->total_inodes)
    findings.warning(
        lines, "max_records",
        "exceeds the file system's inode count, " + count_text(space->total_inodes) + "; each queued record needs one");
}

}  // namespace

void check_surroundings(const Config& config, Findings& findings) {
  check_key(config, findings);
  check_room(config, findings);
  for (const SourceConfig& source : config.sources) source.factory->check_environment(source.lines, findings);
  for (const TargetConfig& target : config.targets) target.factory->check_environment(target.lines, findings);
}

}  // namespace holdfast
