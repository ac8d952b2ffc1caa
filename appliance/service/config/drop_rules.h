// A directory source sends and deletes what it finds, so nothing else of the configuration may be in its directory.
#pragma once

#include <span>
#include <string>

#include "appliance/service/config/config_file.h"
#include "forwarder/settings/config_paths.h"

namespace holdfast {

struct ConfigPlaces {
  std::string directory;  // of the configuration file; may be empty
  std::string file;       // likewise
  std::span<const ConfiguredPath> named;
};

// Compares the paths as they are written, and touches no directory, because a network share can hang. Sets
// SourceConfig::find_overlap to the full check.
void check_drop_directories(Config& config, const ConfigPlaces& places, Findings& findings);

// Runs the full checks, as source_files.h describes, and clears those that pass. A source whose directory does not
// respond runs its check itself.
void check_drop_links(std::span<SourceConfig> sources, Findings& findings);
void check_drop_links(LoadedConfig& loaded);

}  // namespace holdfast
