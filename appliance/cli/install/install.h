// `holdfast install`: gives the packaged service a trial's configuration, keys and state. It does not start the unit.
//
// Everything is first copied under temporary names and checked; an error up to there leaves no change. Then the trial's
// configuration is renamed, the copies get their names, and the service's configuration comes last. Each step is
// synced, so after a power loss at most one of the two can run, and the same command finishes the work. Only then are
// the trial's keys and state deleted. No key or state of the service is replaced.
#pragma once

#include <functional>
#include <string>

#include "spool/base/result.h"

namespace holdfast {

struct InstalledService {
  std::string unit;
  std::string config_file;
  std::string report;  // for the operator; contains no secret
};

// Checks a configuration as the service would see it, and tells the operator what is wrong.
using CheckConfig = std::function<bool(const std::string& file)>;

// Errors: `invalid` if the trial cannot become a service, `exists` if something of the service is in the way,
// `unavailable` if the trial is running. Needs a process without other threads, and init_crypto(). Sets the umask.
Result<InstalledService> install_service(const std::string& trial, const CheckConfig& is_valid);

}  // namespace holdfast
