// Works out how a trial, a directory that `holdfast init` or `holdfast gateway init` made, becomes the packaged
// service. Looks at the disk but changes nothing.
//
// A file or state directory moves if it is in the trial's directory, or where the unit cannot see it (home and
// temporary directories). Any other stays where the operator put it, because something else may renew or mount it.
#pragma once

#include <sys/types.h>

#include <filesystem>
#include <string>
#include <vector>

#include "forwarder/settings/config_paths.h"
#include "spool/base/result.h"

namespace holdfast {

inline constexpr const char* kInstalledUser = "holdfast";
// The trial's configuration is renamed, so that the trial cannot run beside its own copy.
inline constexpr const char* kInstallingSuffix = ".installing";
inline constexpr const char* kInstalledSuffix = ".installed";

struct ServiceFile {
  std::filesystem::path from;
  std::string name;  // in kServiceConfigDirectory
  mode_t mode = 0640;
  bool is_trials_key = false;  // a spool key or a private key of holdfast's, in the trial's own directory
};

struct ServicePlan {
  bool is_gateway = false;
  bool resumes = false;              // an earlier run was interrupted after it had renamed `trial_file`
  std::filesystem::path trial_file;  // without a suffix
  std::string trial_socket;          // of a gateway
  std::filesystem::path trial_state;
  std::filesystem::path unit_state;  // the state directory that the unit provides
  bool moves_state = false;

  std::string config_text;            // line for line the trial's
  std::vector<ConfiguredPath> paths;  // that the text must name; they may be relative
  mode_t config_mode = 0644;
  std::vector<ServiceFile> files;
  std::vector<std::filesystem::path> own_directories;  // missing or empty; the service's user will own them
  std::vector<std::string> notes;                      // changes that the operator must know of

  std::string unit() const { return is_gateway ? "holdfast-gateway" : "holdfast"; }
  std::string config_name() const;
  // The spool's path in a state directory, and the first name of that path.
  std::string spool() const { return is_gateway ? "custody/spool" : "spool"; }
  std::string spool_entry() const { return *std::filesystem::path(spool()).begin(); }
};

// `trial` is the directory or its configuration file. Errors: `invalid` if the trial cannot become a service, `exists`
// if it has become one already. Needs root, a process without other threads, and init_crypto().
Result<ServicePlan> plan_service(const std::string& trial);

// `file` holds `config_text`. `invalid` if an edit has missed a path, so that the service would use the trial's.
Result<void> verify_service_paths(const ServicePlan& plan, const std::filesystem::path& file);

}  // namespace holdfast
