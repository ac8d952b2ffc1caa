// Gives a benchmark's gateway a spool with the default settings.
#pragma once

#include <fmt/format.h>

#include <string>

#include "spool/base/check.h"
#include "tests/support/paths.h"
#include "tests/support/program.h"

namespace holdfast {

// Returns the tables [appliance] and [spool]. The key is made beside `state_dir`.
inline std::string hub_spool_tables(const std::string& state_dir) {
  CHECK(run_program({holdfast_binary(), "keygen", state_dir + ".key"}).code == 0);
  return fmt::format("[appliance]\nstate_dir = '{0}'\n[spool]\nkey_file = '{0}.key'\n", state_dir);
}

}  // namespace holdfast
