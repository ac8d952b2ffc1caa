// The configuration as values, all defaults included (holdfast.toml(5)). Who holds a Config from load_config()
// without errors holds one that was checked: names are unique, routes name targets that exist, sizes are possible.
#pragma once

#include <algorithm>
#include <any>
#include <memory>
#include <optional>
#include <string>
#include <vector>

#include "appliance/base/log_line.h"
#include "appliance/service/config/web_config.h"
#include "appliance/intake/source_type.h"
#include "forwarder/settings/config_finding.h"
#include "forwarder/target_type.h"
#include "forwarder/uplink/uplink_config.h"
#include "spool/record/identity.h"
#include "spool/record/priority.h"
#include "spool/spool.h"

namespace holdfast {

struct ApplianceConfig {
  std::string site;  // scopes identities
  std::string state_dir = "/var/lib/holdfast";
  LogLevel log_level = LogLevel::info;
  LogFormat log_format = LogFormat::automatic;
  bool trust_clock = false;
  Nanoseconds clock_wait = std::chrono::minutes(1);
  KeyLines lines;
};

// Just one of the two is set: a file, or the name of a systemd credential.
struct KeyPlace {
  std::string file;
  std::string credential;
};

struct RouteConfig {
  std::vector<std::string> subjects;
  std::vector<std::string> targets;
  Priority priority = kNormalPriority;
  std::optional<IdentityRule> identity;  // none: that of the source
  Nanoseconds expire_after{0};           // 0: never
  KeyLines lines;
  bool ignore = false;  // its messages are acknowledged and not stored; it has no targets
  std::vector<std::string> sources{};  // empty: all, except a gateway source
};

struct ControlConfig {
  std::string socket = "/run/holdfast/control.sock";
  KeyLines lines;
};

// The key `uplinks` of a feature's section.
struct FeatureUplinks {
  std::vector<std::string> names;
  KeyLines lines;
};

struct Config {
  ApplianceConfig appliance;
  KeyPlace key;
  SpoolOptions spool;  // `site` is appliance.site
  KeyLines spool_lines;
  std::vector<SourceConfig> sources;
  std::vector<UplinkConfig> uplinks;
  std::vector<TargetConfig> targets;
  std::vector<RouteConfig> routes;  // none were written: one that sends everything everywhere
  ControlConfig control;
  WebConfig web;
  // It is a gateway's, with [spool]. appliance.state_dir is then "custody" in the configured directory.
  bool takes_custody = false;
  bool ignores_query = false;    // of [gateway]: no record is held for its query
  bool holds_posts = false;      // of [gateway]: a relay's POST waits for an HTTP target that relays
  Nanoseconds requeue_every{0};  // of [spool]; zero: never
  std::vector<ConfiguredPath> paths{};           // all that the file names

  // The features fill these (feature_registry.h).
  std::vector<std::any> feature_settings{};  // each has a type of its own
  std::vector<FeatureUplinks> feature_uplinks{};
  bool acts_after_sync = false;  // see Feature::end_sync()
};

// Null if no feature has stored settings of that type.
template <typename Settings>
const Settings* find_settings(const Config& config) {
  for (const std::any& one : config.feature_settings) {
    if (const auto* found = std::any_cast<Settings>(&one)) return found;
  }
  return nullptr;
}

inline std::string spool_directory(const Config& config) {
  return config.appliance.state_dir + "/spool";
}

inline const TargetConfig* find_target(const Config& config, std::string_view name) {
  const auto found = std::ranges::find(config.targets, name, &TargetConfig::name);
  return found == config.targets.end() ? nullptr : &*found;
}

}  // namespace holdfast
