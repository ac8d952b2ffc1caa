// One change of an existing configuration by `holdfast add` or `remove`: lock, check, replace and reload.
//
// The file is replaced atomically, so a crash leaves the old or the new text. While the object exists, the directory is
// locked and the process has the environment of the file's unit. Threads: the process must have only one.
#pragma once

#include <memory>
#include <optional>
#include <string>

#include "appliance/service/config/config_file.h"
#include "appliance/service/config/service_check.h"
#include "spool/fs/posix_file.h"

namespace holdfast {

class ConfigChange {
 public:
  // `invalid` if the file cannot be read or has errors.
  static Result<std::unique_ptr<ConfigChange>> begin(const std::string& file);

  // As they were at the beginning.
  const ConfigText& original() const { return original_; }
  const Config& config() const { return config_; }
  bool is_gateway() const { return is_gateway_; }
  bool has_spool() const { return !is_gateway_ || config_.takes_custody; }
  const std::optional<ServiceUnit>& unit() const { return unit_; }

  // Looks at no other file.
  LoadedConfig parse(const std::string& edited) const;
  // Fails if a service of another release is running.
  Result<void> check_release() const;
  // For a step of an upgrade, without which the service cannot restart. If it is of another release, it then counts as
  // not running. Returns whether that is so.
  bool leave_other_release_alone();
  // For a change that needs a restart. The service then counts as not running.
  void leave_service_alone() { leaves_service_alone_ = true; }
  // As `holdfast check` does, but it returns only the findings that are new. An old error is an `invalid` result.
  Result<LoadedConfig> check(const std::string& edited) const;
  // Replaces the file and reloads. Returns whether the service is running. After an error, it restores the file if it
  // can.
  Result<bool> commit(const std::string& edited);
  Result<bool> reload() const;

 private:
  explicit ConfigChange(std::string file) : file_(std::move(file)) {}

  const std::string file_;
  Descriptor lock_;
  TemporaryEnvironment environment_;
  std::optional<ServiceUnit> unit_;
  ConfigText original_;
  std::string committed_;  // the file's present text
  Config config_;
  bool is_gateway_ = false, leaves_service_alone_ = false;
  std::string socket_;
};

// For the operator, after commit().
inline const char* reload_sentence(bool is_running) {
  return is_running ? "Reloaded the service.\n" : "The service is not running; the change applies when it starts.\n";
}

}  // namespace holdfast
