// Predicts which of a configuration's paths a unit's sandbox would hide, empty or make read-only. A shell sees the
// host's files, not the unit's, so this follows from the unit's settings. Changes nothing.
#pragma once

#include <cstdint>
#include <optional>
#include <string>
#include <vector>

#include "appliance/service/config/service_unit.h"
#include "forwarder/settings/config_finding.h"
#include "forwarder/settings/config_paths.h"

namespace holdfast {

enum class PathUse : std::uint8_t {
  read,
  take_files,  // a drop directory
  deliver,     // a target's directory
  keep_state,  // a directory that the service creates if it is missing
  state_file,  // a file that it creates
  socket,
};
PathUse use_of_path(const ConfiguredPath& path);

// Of a device's or a gateway's configuration. Defaults are not among them.
std::vector<ConfiguredPath> configured_paths(const std::string& config_file);

// Whether the unit mounts something there that the host does not have at that path.
bool is_provided_by_unit(const ServiceUnit& unit, const std::string& path);
// What the sandbox does to the path, and what to do about it. Nothing if it is usable there.
std::optional<std::string> why_sandbox_refuses(const ServiceUnit& unit, const ConfiguredPath& path);

// For a file that no installed unit runs (see service_check.h). Warns only if it seems meant for one: it is in
// /etc/holdfast, or takes its key from a systemd credential.
void check_against_packaged_unit(const std::string& config_file, Findings& findings);

}  // namespace holdfast
