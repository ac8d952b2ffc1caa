// The configuration that the service runs with, and the check that a new one can take its place.
#pragma once

#include <map>
#include <optional>
#include <string>
#include <vector>

#include "appliance/base/log.h"
#include "appliance/service/config/config_file.h"
#include "appliance/service/service_extension.h"
#include "crypto/secret.h"

namespace holdfast {

struct ServiceConfig {
  std::string file;      // absolute
  std::string key_file;  // from --key-file; if set, loaded.config.key names it
  std::string text;      // of the file, when it was loaded
  LoadedConfig loaded;
  std::map<std::string, std::string> source_settings{};  // by id
  ServiceExtension* extension = nullptr;                 // of a gateway

  const Config& config() const { return loaded.config; }
  bool file_has_changed() const;
  // All that a running source depends on, only for comparisons. Nothing if it is absent, or its files did not respond.
  std::optional<std::string> settings_of(const std::string& source_id) const;
};

ServiceConfig load_service_config(const std::string& file, const std::string& key_file,
                                  ServiceExtension* extension = nullptr);

struct ReloadCandidate {
  ServiceConfig next;
  std::vector<std::string> errors, warnings;  // one line each, for the operator
};

// Loads the file of `running` again, and checks the key, the spool directory, the files that it names and the listen
// addresses that are new. Changes nothing. `key` is the one that opened the spool.
ReloadCandidate prepare_reload(const ServiceConfig& running, const SecretKey& key);

// The text that the file has now; empty if it cannot be read or is too large.
std::string current_config_text(const std::string& path);

// Also true for two names of one existing file.
bool is_same_path(const std::string& first, const std::string& second);

// For the start of a device or a gateway: logs the file's errors or, if it has none, its warnings.
void log_config_findings(Log& log, const std::string& file, const LoadedConfig& loaded);

}  // namespace holdfast
