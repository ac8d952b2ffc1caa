#include "appliance/config/packaged_unit.h"

#include <fmt/format.h>

#include <algorithm>

#include "appliance/config/config_file.h"
#include "appliance/config/config_sections.h"
#include "appliance/intake/drop_directory.h"
#include "forwarder/settings/config_table.h"
#include "spool/fs/transient_path.h"

namespace holdfast {
namespace {

// By PrivateTmp=, RemoveIPC= and RuntimeDirectory=.
constexpr const char* kEmptiedByUnit[] = {"/tmp", "/var/tmp", "/dev/shm", "/run/holdfast", "/run/holdfast-gateway"};

void warn_if_emptied(ConfigTable& in, const char* key, const char* consequence, Findings& findings) {
  std::string path;
  if (!in.text(key, path, path_rule) || why_transient(path)) return;  // inside the unit it is already an error
  for (const char* directory : kEmptiedByUnit) {
    if (!resolves_into(path, directory)) continue;
    return findings.warning(
        in.lines(), key,
        fmt::format("{} is in {}, which the packaged unit empties at each stop, so {}", path, directory, consequence));
  }
}

// By ReadWritePaths= and StateDirectory=.
constexpr const char* kWritableInUnit[] = {"/srv", "/mnt", "/media", "/var/lib/holdfast"};

void warn_if_files_cannot_be_taken(ConfigTable& in, Findings& findings) {
  std::string path;
  if (!in.text("directory", path, path_rule)) return;
  if (std::ranges::none_of(kWritableInUnit, [&](const char* directory) { return resolves_into(path, directory); }))
    findings.warning(in.lines(), "directory",
                     fmt::format("the packaged unit cannot rename files in {}; use a directory below /srv, /mnt or "
                                 "/media, or add it to ReadWritePaths",
                                 path));
  if (const auto why = why_user_cannot_take_files(path, "holdfast"))
    findings.warning(in.lines(), "directory", "the user holdfast " + *why);
}

}  // namespace

void check_against_packaged_unit(const std::string& config_file, Findings& findings) {
  const auto file = read_config_text(config_file);
  if (!file || file->text.size() > kMaxConfigBytes) return;
  const auto read = [&](ConfigTable& top) {
    bool for_unit = resolves_into(file->directory, "/etc/holdfast");
    top.section("spool", false, [&](ConfigTable& in) { for_unit = for_unit || in.has("credential"); });
    if (!for_unit) return;
    top.section("appliance", false, [&](ConfigTable& in) {
      warn_if_emptied(in, "state_dir", "the service will not start; remove the key to use /var/lib/holdfast", findings);
    });
    top.each("source", [&](ConfigTable& in) { warn_if_files_cannot_be_taken(in, findings); });
    top.each("target", [&](ConfigTable& in) {
      warn_if_emptied(in, "directory", "the service will not deliver there; use a directory below /srv, /mnt or /media",
                      findings);
    });
  };
  Findings ignored;
  (void)ConfigTable::parse(file->text, ignored, read, file->directory);
}

}  // namespace holdfast
