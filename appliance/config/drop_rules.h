// A directory source sends and deletes what it finds, so nothing else of the configuration may be in its directory.
#pragma once

#include <span>
#include <string>

#include "appliance/config/config.h"
#include "forwarder/settings/config_paths.h"

namespace holdfast {

struct ConfigPlaces {
  std::string directory;  // of the configuration file; may be empty
  std::string file;       // likewise
  std::span<const ConfiguredPath> named;
};

// Resolves symbolic links, and changes nothing.
void check_drop_directories(const Config& config, const ConfigPlaces& places, Findings& findings);

}  // namespace holdfast
