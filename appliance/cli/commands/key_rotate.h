// `holdfast key rotate`: finds the key file that the service reads, and runs spool/key_rotation.h on it.
#pragma once

#include <string>

#include "appliance/cli/client/verbs.h"

namespace holdfast {

struct KeyRotateOptions {
  std::string new_key_file;  // empty: a key is generated
  bool prepare = false;      // stop before the new key would be installed
  bool finish = false;       // start after the operator has installed it
};

// Returns the exit code.
int run_key_rotate(const CommonOptions& common, const KeyRotateOptions& options);

}  // namespace holdfast
