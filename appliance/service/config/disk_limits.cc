#include "appliance/service/config/disk_limits.h"

#include <fmt/format.h>
#include <sys/stat.h>

#include <algorithm>
#include <optional>
#include <string>

#include "forwarder/settings/quantity.h"
#include "spool/fs/mount_table.h"
#include "spool/fs/path.h"

namespace holdfast {
namespace {

struct SpoolDisk {
  SpaceInfo space;
  std::uint64_t journal_bytes = 0;  // of an existing spool
};

// The file system of the spool, or of the nearest directory above it that exists.
std::optional<SpoolDisk> find_spool_disk(const Config& config) {
  const std::string spool = spool_directory(config);
  std::string path = spool;
  struct stat facts{};
  while (path.size() > 1 && ::stat(path.c_str(), &facts) != 0) path = parent_path(path);
  const auto files = open_posix_file_system(path + "/.");  // it may be a symbolic link
  if (!files) return std::nullopt;
  const auto space = (*files)->space();
  if (!space) return std::nullopt;
  return SpoolDisk{*space, path == spool ? stored_journal_bytes(**files) : 0};
}

bool spool_sets(const Config& config, const char* key) {
  return config.spool_lines.keys.contains(key);
}

// False if the file system is too small for any spool with these limits.
bool check_disk_size(const Config& config, const SpaceInfo& space, Findings& findings) {
  const SpoolOptions& spool = config.spool;
  const std::uint64_t needed = spool.limits.min_free_bytes + spool.journal_bytes + kSpaceBesideJournal;
  if (space.total_bytes >= needed) return true;
  const std::string problem = fmt::format(
      "the file system has {}, but min_free_bytes, journal_bytes and the smallest spool need {}, so intake may stay "
      "paused; ",
      bytes_text(space.total_bytes), bytes_text(needed));
  const bool journal_is_larger = spool.journal_bytes > std::max(spool.limits.min_free_bytes, kSmallestJournal);
  const char* key = journal_is_larger ? "journal_bytes" : "min_free_bytes";
  if (spool_sets(config, key)) {
    findings.warning(config.spool_lines, key, problem + "lower it, or remove it for a default that fits");
  } else {
    findings.warning(config.appliance.lines, "state_dir", problem + "choose a larger disk");
  }
  return false;
}

void check_disk_shares(const Config& config, const SpaceInfo& space, Findings& findings) {
  const SpoolOptions& spool = config.spool;
  const SpoolLimits& limits = spool.limits;
  const KeyLines& lines = config.spool_lines;
  if (space.free_bytes < limits.min_free_bytes)
    findings.warning(lines, "min_free_bytes",
                     fmt::format("is {}, but only {} is free, so {}; free disk space or lower it",
                                 bytes_text(limits.min_free_bytes), bytes_text(space.free_bytes),
                                 limits.min_free_is_default ? "the spool cannot hold a backlog" : "intake is paused"));
  if (spool_sets(config, "max_bytes") && limits.max_bytes + limits.min_free_bytes > space.total_bytes)
    findings.warning(lines, "max_bytes",
                     "plus min_free_bytes exceeds the file system's size, " + bytes_text(space.total_bytes) +
                         "; the disk will be full first");
  // A value above max_bytes has its warning already.
  const std::uint64_t ceiling = quarantine_ceiling(spool, space);
  if (limits.quarantine_max_bytes > ceiling && limits.quarantine_max_bytes <= limits.max_bytes)
    findings.warning(lines, "quarantine_max_bytes",
                     "is more than half of the space for records, so refused messages get only " + bytes_text(ceiling));
  const std::uint64_t ids = ledger_budget(spool, space) / kBytesPerLedgerId;
  for (const char* key : {"ledger_max", "ledger_window"}) {
    if (!spool_sets(config, key) || spool.ledger_max <= ids) continue;
    findings.warning(lines, key,
                     "may not be reached, because the spool has space for about " + count_text(ids) + " identities");
  }
}

void check_disk_inodes(const Config& config, const SpaceInfo& space, Findings& findings) {
  const SpoolOptions& spool = config.spool;
  if (space.total_inodes == 0) return;
  if (space.free_inodes < min_free_inodes(spool.limits, space))
    findings.warning(config.spool_lines, "min_free_inodes",
                     "is more than the " + count_text(space.free_inodes) +
                         " free inodes, so intake is paused; remove files or lower it");
  const std::uint64_t records_per_inode = spool.pack ? 1024 : 1;  // of small records, in full packs
  const bool chosen = spool_sets(config, "max_records") || !spool.pack;
  if (chosen && spool.limits.max_records / records_per_inode > space.total_inodes)
    findings.warning(config.spool_lines, "max_records",
                     "is more than the file system's inode count, " + count_text(space.total_inodes) + ", allows; " +
                         (spool.pack ? "they will run out first" : "with pack = false each record needs one"));
}

}  // namespace

ExplicitLimits explicit_limits(const Config& config) {
  return {.min_free_bytes = spool_sets(config, "min_free_bytes"),
          .journal_bytes = spool_sets(config, "journal_bytes"),
          .quarantine_max_bytes = spool_sets(config, "quarantine_max_bytes")};
}

void fit_limits_to_disk(Config& config) {
  const auto disk = find_spool_disk(config);
  if (!disk) return;
  scale_defaults(config.spool, explicit_limits(config), disk->space, disk->journal_bytes);
  // Records that wait only for optional targets must not fill a small disk either.
  const auto optional = static_cast<std::uint64_t>(std::ranges::count(config.targets, false, &TargetConfig::required));
  if (optional == 0 || spool_capacity(config.spool.limits, disk->space) == config.spool.limits.max_bytes) return;
  const std::uint64_t share = record_space(config.spool, disk->space) / 2 / optional;
  for (TargetConfig& target : config.targets) {
    if (!target.lines.keys.contains("backlog_bytes")) target.backlog.bytes = std::min(target.backlog.bytes, share);
  }
}

void check_disk_limits(const Config& config, Findings& findings) {
  const auto disk = find_spool_disk(config);
  if (!disk) return;
  const SpaceInfo& space = disk->space;
  if (!space.safe && !config.spool.allow_unsafe_fs)
    findings.warning(
        config.appliance.lines, "state_dir",
        "is on " + space.type +
            ", which can lose synced data; move it, or set allow_unsafe_fs = true to let holdfast start anyway" +
            config.spool_lines.beside("allow_unsafe_fs"));
  if (space.total_bytes != 0 && check_disk_size(config, space, findings)) check_disk_shares(config, space, findings);
  check_disk_inodes(config, space, findings);
}

// Without the option, ext4 commits the journal segment's modification time every five seconds.
std::optional<std::string> mount_note(const Config& config) {
  const std::string mountinfo = read_mountinfo();
  const MountEntry mount = mount_holding(mountinfo, resolve_existing_part(spool_directory(config)));
  if (mount.type != "ext4" || mount.has_lazytime) return std::nullopt;
  return "the spool is on ext4 without the mount option lazytime; on flash storage, add it in /etc/fstab to reduce "
         "wear by up to 30%";
}

}  // namespace holdfast
