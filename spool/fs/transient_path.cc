#include "spool/fs/transient_path.h"

#include <algorithm>
#include <cstdlib>
#include <filesystem>
#include <fstream>
#include <sstream>

#include "spool/base/ascii.h"

namespace holdfast {
namespace {

struct MountEntry {
  std::string_view root;  // the directory of its file system that is mounted
  std::string point;
  std::string_view type;
  bool inherited = false;  // it follows a mount in the host's namespace
};

// The kernel writes a blank, a line end or a backslash as a backslash and three octal digits.
std::string unescape_mount_point(std::string_view text) {
  std::string plain;
  while (!text.empty()) {
    const bool escape = text.size() >= 4 && text[0] == '\\' && text.find_first_not_of("01234567", 1) >= 4;
    plain += escape ? static_cast<char>((text[1] - '0') * 64 + (text[2] - '0') * 8 + (text[3] - '0')) : text[0];
    text.remove_prefix(escape ? 4 : 1);
  }
  return plain;
}

MountEntry parse_mount_entry(std::string_view line) {
  MountEntry mount;
  for (int skipped = 0; skipped < 3; ++skipped) take_until(line, " ");  // id, parent, device
  mount.root = take_until(line, " ");
  mount.point = unescape_mount_point(take_until(line, " "));
  for (std::string_view tag; !line.empty() && tag != "-";) {
    tag = take_until(line, " ");
    if (tag.starts_with("master:")) mount.inherited = true;
  }
  mount.type = take_until(line, " ");
  return mount;
}

bool is_at_or_below(std::string_view path, std::string_view directory) {
  if (directory.empty() || !path.starts_with(directory)) return false;
  return directory.ends_with('/') || path.size() == directory.size() || path[directory.size()] == '/';
}

// Of several mounts on one point, the last hides the others.
MountEntry mount_holding(std::string_view mountinfo, std::string_view path) {
  MountEntry best;
  while (!mountinfo.empty()) {
    MountEntry mount = parse_mount_entry(take_until(mountinfo, "\n"));
    if (is_at_or_below(path, mount.point) && mount.point.size() >= best.point.size()) best = std::move(mount);
  }
  return best;
}

std::string resolve_existing_part(std::filesystem::path path) {
  for (;; path = path.parent_path()) {
    std::error_code error;
    const std::filesystem::path real = std::filesystem::canonical(path, error);
    if (!error) return real;
    if (!path.has_relative_path()) return path;
  }
}

std::string resolve_links(const std::string& path) {
  std::error_code error;
  const std::filesystem::path real = std::filesystem::weakly_canonical(path, error);
  return error ? path : real.string();
}

}  // namespace

std::optional<std::string> why_transient_in(const Sandbox& sandbox, std::string_view path) {
  const auto emptied = [](std::string_view directory, const char* setting) {
    return "is in " + std::string(directory) + ", which systemd empties when the service stops (" + setting + ')';
  };
  const MountEntry mount = mount_holding(sandbox.mountinfo, path);
  if (mount.root.find("/systemd-private-") != std::string_view::npos) return emptied(mount.point, "PrivateTmp");
  // A disk that is mounted below one of the remaining directories keeps its files.
  if (!sandbox.is_service || mount.type != "tmpfs") return std::nullopt;
  for (std::string_view rest = sandbox.runtime_directories; !rest.empty();) {
    const std::string_view directory = take_until(rest, ":");
    if (is_at_or_below(path, directory)) return emptied(directory, "RuntimeDirectory");
  }
  const bool has_own_mounts = mount_holding(sandbox.mountinfo, "/").inherited;
  if (!has_own_mounts) return std::nullopt;
  if (mount.point == "/dev/shm") return emptied(mount.point, "RemoveIPC");
  if (!mount.inherited) return emptied(mount.point, "a tmpfs of this unit");
  return std::nullopt;
}

std::optional<std::string> why_transient(const std::string& path) {
  std::ostringstream mountinfo;
  mountinfo << std::ifstream("/proc/self/mountinfo").rdbuf();
  const char* runtime = std::getenv("RUNTIME_DIRECTORY");
  return why_transient_in(
      {mountinfo.view(), std::getenv("INVOCATION_ID") != nullptr, runtime == nullptr ? "" : runtime},
      resolve_existing_part(path));
}

bool resolves_into(const std::string& path, const std::string& directory) {
  return is_at_or_below(resolve_links(path), resolve_links(directory));
}

}  // namespace holdfast
