// The features listed in features.def. The core reaches them only through this table and Feature
// (appliance/service/control/feature.h). docs/development/extending.md shows how to add one.
#pragma once

#include <memory>
#include <span>

#include "appliance/service/config/config.h"

namespace holdfast {

class Feature;
struct Command;
struct FeatureContext;

// Any member may be null.
struct FeatureType {
  // Reads its section of a device's or a gateway's file into Config::feature_settings.
  void (*read)(ConfigTable& top, Config& config) = nullptr;
  // Checks its keys against the rest of the configuration. No I/O.
  void (*validate)(const Config& config, Findings& findings) = nullptr;
  // Checks the local files that its keys name. Changes nothing and does not connect.
  void (*check_environment)(const Config& config, Findings& findings) = nullptr;

  // Called whenever the spool is opened: at a start, at a reload, or for a command. Null if it has nothing to do.
  Result<std::shared_ptr<Feature>> (*open)(const FeatureContext& context) = nullptr;
  // It is opened before the loss store, which starts from its counters.
  bool counts_losses = false;
  // In place of `open`, for a feature that exists only in the service, and outlasts its reloads.
  std::shared_ptr<Feature> (*make_lasting)() = nullptr;

  // Its rows of the command table.
  std::span<const Command> (*commands)() = nullptr;
};

#define HOLDFAST_FEATURE(function, feature, section) FeatureType function();
#include "appliance/service/config/features.def"
#undef HOLDFAST_FEATURE

// Those that this program has.
std::span<const FeatureType> feature_types();

// These call each feature. The section of a feature that this program lacks is an error.
void read_feature_sections(ConfigTable& top, Config& config);
void validate_features(const Config& config, Findings& findings);
void check_feature_files(const Config& config, Findings& findings);

}  // namespace holdfast
