// The configuration of a running gateway, and what a reload would change. Targets, routes, keys, the devices file and
// logging can change; everything else needs a restart.
//
// Threads: one at a time.
#pragma once

#include <map>
#include <memory>
#include <set>
#include <string>
#include <vector>

#include "appliance/service/config/gateway_config.h"
#include "forwarder/settings/config_values.h"

namespace holdfast {

struct GatewayFile {
  LoadedGatewayConfig loaded;
  ConfigValues values{};
};

class GatewayConfigs {
 public:
  struct Candidate {
    GatewayFile file;
    std::vector<std::string> errors{}, warnings{};
    std::set<std::string> unchanged_targets{};
    std::vector<std::string> needs_restart{};  // keys that differ from those at the start
  };

  explicit GatewayConfigs(std::string path);

  // It may have errors.
  const GatewayFile& at_start() const { return first_; }
  // Reads the file again, and checks the local files of new and changed targets.
  Candidate prepare();
  void adopt(const Candidate& candidate);

 private:
  GatewayFile read();

  const std::string path_;
  // By target. A target keeps its name through all reloads, so that it goes on with its own files.
  std::map<std::string, std::shared_ptr<const WriterName>> writers_;
  const GatewayFile first_;
  std::map<std::string, std::string> targets_;  // the running ones: their values, by name
};

// The changed keys that a stateless gateway cannot apply.
std::vector<std::string> keys_for_restart(const ConfigValues& before, const ConfigValues& after);
Finding switch_needs_restart();  // C11

}  // namespace holdfast
