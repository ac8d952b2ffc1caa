// Checks a configuration as the unit that runs it will see it: with the unit's environment, as its user, and against
// its sandbox. Changes no file. Threads: the process must have only one.
#pragma once

#include <functional>
#include <map>
#include <optional>
#include <string>

#include "appliance/service/config/any_config.h"
#include "appliance/service/config/service_unit.h"

namespace holdfast {

// Changes this process's environment, and restores it when it is destroyed.
class TemporaryEnvironment {
 public:
  TemporaryEnvironment() = default;
  ~TemporaryEnvironment();
  TemporaryEnvironment(const TemporaryEnvironment&) = delete;
  TemporaryEnvironment& operator=(const TemporaryEnvironment&) = delete;

  // Null removes the variable.
  void set(const std::string& name, const char* value);

 private:
  std::map<std::string, std::optional<std::string>> before_;
};

// Call it before loading the unit's configuration. Sets the unit's variables. For root, who can read all of them, it
// also removes the others that the file mentions.
void adopt_unit_environment(const ServiceUnit& unit, const std::string& config_file, TemporaryEnvironment& environment);

// The key that the service uses: --key-file in the unit's ExecStart overrides the configured one.
KeyPlace key_of_service(const ServiceUnit& unit, const KeyPlace& configured);

// `loaded` is from that file and has no errors. `check_files` makes the checks that need no unit, and is called as the
// unit's user if possible. Returns that user's name, or else warns and returns an empty one.
std::string check_as_service(const ServiceUnit& unit, const std::string& config_file, const AnyConfig& loaded,
                             const std::function<void()>& check_files, Findings& findings);

}  // namespace holdfast
