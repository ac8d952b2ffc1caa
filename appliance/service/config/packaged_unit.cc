#include "appliance/service/config/packaged_unit.h"

#include <fmt/format.h>

#include <algorithm>
#include <iterator>
#include <map>

#include "appliance/intake/drop_directory.h"
#include "appliance/service/config/any_config.h"
#include "appliance/service/config/config_sections.h"
#include "appliance/service/config/installation.h"
#include "appliance/service/config/source_files.h"
#include "forwarder/settings/config_table.h"
#include "spool/base/ascii.h"
#include "spool/fs/transient_path.h"

namespace holdfast {
namespace {

// For a host without the package. tests/packaging/check_service_view.sh compares them with the units in systemd/.
constexpr const char* kPackagedSandbox =
    "[Service]\nProtectSystem=strict\nReadWritePaths=/media /mnt /srv\nProtectHome=yes\nPrivateTmp=yes\nRemoveIPC=yes";
constexpr const char* kPackagedDeviceSandbox = "[Service]\nStateDirectory=holdfast\nRuntimeDirectory=holdfast";
constexpr const char* kPackagedGatewaySandbox =
    "[Service]\nStateDirectory=holdfast-gateway\nRuntimeDirectory=holdfast-gateway\n"
    "InaccessiblePaths=/var/lib/holdfast /run/holdfast";

using UnitPaths = std::vector<std::string>;

ServiceUnit packaged_unit_for(const std::string& config_file) {
  const bool is_gateway = ConfigFile(config_file).is_gateway();
  const std::string name = is_gateway ? kGatewayUnit : kDeviceUnit;
  if (auto installed = ServiceUnit::find(name)) return std::move(*installed);
  return ServiceUnit(name, UnitPaths{kPackagedSandbox, is_gateway ? kPackagedGatewaySandbox : kPackagedDeviceSandbox});
}

// Without the prefixes "-" and "+".
UnitPaths paths_in_setting(const ServiceUnit& unit, const char* key) {
  UnitPaths paths = unit.words(key);
  for (std::string& path : paths) path.erase(0, path.find_first_not_of("-+"));
  return paths;
}

void append_unit_paths(UnitPaths& into, const UnitPaths& more) {
  into.insert(into.end(), more.begin(), more.end());
}

// Empty if none of the directories holds the path.
std::string innermost_holding(const UnitPaths& directories, const std::string& path) {
  std::string innermost;
  for (const std::string& directory : directories) {
    if (directory.size() > innermost.size() && resolves_into(path, directory)) innermost = directory;
  }
  return innermost;
}

UnitPaths home_directories() {
  return {"/home", "/root", "/run/user"};
}

UnitPaths private_directories(const ServiceUnit& unit) {
  return unit.is_on("PrivateTmp") ? UnitPaths{"/tmp", "/var/tmp"} : UnitPaths();
}

UnitPaths emptied_directories(const ServiceUnit& unit) {
  UnitPaths emptied = private_directories(unit);
  if (unit.is_on("RemoveIPC")) emptied.emplace_back("/dev/shm");
  if (unit.value("RuntimeDirectoryPreserve") != "yes") append_unit_paths(emptied, unit.runtime_directories());
  return emptied;
}

UnitPaths hidden_directories(const ServiceUnit& unit) {
  UnitPaths hidden = private_directories(unit);
  append_unit_paths(hidden, paths_in_setting(unit, "InaccessiblePaths"));
  if (unit.is_on("ProtectHome") && unit.value("ProtectHome") != "read-only")
    append_unit_paths(hidden, home_directories());
  return hidden;
}

bool is_read_only_in(const ServiceUnit& unit, const std::string& path) {
  UnitPaths read_only = paths_in_setting(unit, "ReadOnlyPaths"), writable = paths_in_setting(unit, "ReadWritePaths");
  const std::string protection = unit.value("ProtectSystem");
  if (unit.is_on("ProtectSystem")) append_unit_paths(read_only, {"/usr", "/boot", "/efi"});
  if (protection == "full") read_only.emplace_back("/etc");
  if (protection == "strict") read_only.emplace_back("/");
  append_unit_paths(unit.is_on("ProtectHome") ? read_only : writable, home_directories());
  append_unit_paths(writable, unit.state_directories());
  append_unit_paths(writable, unit.runtime_directories());
  for (const std::string& name : unit.words("LogsDirectory")) writable.push_back("/var/log/" + name);
  for (const std::string& name : unit.words("CacheDirectory")) writable.push_back("/var/cache/" + name);
  writable.emplace_back("/dev");
  return innermost_holding(read_only, path).size() > innermost_holding(writable, path).size();
}

const char* better_place_for(PathUse use) {
  if (use == PathUse::read) return "move it to /etc/holdfast";
  if (use == PathUse::take_files || use == PathUse::deliver) return "use a directory below /srv, /mnt or /media";
  return "remove the key to use the default";
}

bool seems_meant_for_a_unit(const std::string& config_file) {
  const auto file = read_config_text(config_file);
  if (!file || file->text.size() > kMaxConfigBytes) return false;
  bool has_credential = false;
  const auto read = [&](ConfigTable& top) {
    top.section("spool", false, [&](ConfigTable& in) { has_credential = in.has("credential"); });
  };
  Findings ignored;
  (void)ConfigTable::parse(file->text, ignored, read, file->directory);
  return has_credential || resolves_into(file->directory, "/etc/holdfast");
}

}  // namespace

PathUse use_of_path(const ConfiguredPath& path) {
  if (path.key == "source.directory") return PathUse::take_files;
  if (path.key == "target.directory") return PathUse::deliver;
  if (path.key == "appliance.state_dir" || path.key == "gateway.parts_dir") return PathUse::keep_state;
  if (path.key == "gateway.fleet_file") return PathUse::state_file;
  return path.key == "control.socket" ? PathUse::socket : PathUse::read;
}

std::vector<ConfiguredPath> configured_paths(const std::string& config_file) {
  const auto file = read_config_text(config_file);
  if (!file || file->text.size() > kMaxConfigBytes) return {};
  const bool is_gateway = ConfigFile(config_file).is_gateway();
  const Config device = is_gateway ? Config() : read_device_keys(*file);
  std::vector<ConfiguredPath> paths = is_gateway ? read_gateway_paths(*file) : device.paths;
  std::erase_if(paths, [](const ConfiguredPath& path) { return !path.certain; });
  for (const SourceConfig& source : device.sources) {
    const auto* drop = std::any_cast<DropDirectory>(&source.origin);
    if (drop == nullptr) continue;
    const auto path = std::ranges::find_if(paths, [&](const ConfiguredPath& one) {
      return one.line == source.lines.of("directory") && trim_ends(one.path, "/") == trim_ends(drop->path, "/");
    });
    if (path == paths.end()) continue;
    path->exclude = drop->exclude;
    path->only_reads = drop->only_reads;
  }
  return paths;
}

bool is_provided_by_unit(const ServiceUnit& unit, const std::string& path) {
  if (!unit.value("RootDirectory").empty() || !unit.value("RootImage").empty()) return true;
  UnitPaths provided{unit.credentials_directory()};
  for (const char* key : {"BindPaths", "BindReadOnlyPaths"}) {
    for (const std::string& mount : paths_in_setting(unit, key)) {  // SOURCE[:DESTINATION[:OPTIONS]]
      const std::size_t colon = mount.find(':');
      const std::string rest = colon == std::string::npos ? mount : mount.substr(colon + 1);
      provided.push_back(rest.substr(0, rest.find(':')));
    }
  }
  return !innermost_holding(provided, path).empty();
}

std::optional<std::string> why_sandbox_refuses(const ServiceUnit& unit, const ConfiguredPath& path) {
  if (is_provided_by_unit(unit, path.path)) return std::nullopt;
  const PathUse use = use_of_path(path);
  const char* remedy = better_place_for(use);
  const std::string emptied = innermost_holding(emptied_directories(unit), path.path);
  if (!emptied.empty() && (use == PathUse::deliver || use == PathUse::keep_state))
    return fmt::format("{} is in {}, which the packaged unit empties at each stop; {}", path.path, emptied, remedy);
  if (const std::string hidden = innermost_holding(hidden_directories(unit), path.path); !hidden.empty())
    return fmt::format("{} is in {}, which the packaged unit hides from the service; {}", path.path, hidden, remedy);
  if (use == PathUse::read || path.only_reads || !is_read_only_in(unit, path.path)) return std::nullopt;
  return fmt::format("the packaged unit cannot {} {}; {}, or add it to ReadWritePaths with `systemctl edit {}`",
                     use == PathUse::take_files ? "rename files in" : "write to", path.path, remedy, unit.name());
}

void check_against_packaged_unit(const std::string& config_file, Findings& findings) {
  if (has_late_file_call() || !seems_meant_for_a_unit(config_file)) return;
  const ServiceUnit unit = packaged_unit_for(config_file);
  for (const ConfiguredPath& path : configured_paths(config_file)) {
    if (why_transient(path.path)) continue;  // inside the unit it is already an error
    if (const auto why = why_sandbox_refuses(unit, path)) findings.warning(path.line, path.key, *why);
    if (use_of_path(path) != PathUse::take_files) continue;
    if (const auto why = why_user_cannot_take_files(path.path, "holdfast", path.exclude, path.only_reads))
      findings.warning(path.line, path.key, "the user holdfast " + *why);
  }
}

}  // namespace holdfast
