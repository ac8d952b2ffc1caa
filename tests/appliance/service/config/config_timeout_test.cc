// A client's timeout must end before the watchdog takes it for hung.
#include <gtest/gtest.h>

#include "appliance/base/progress.h"
#include "appliance/service/config/config_file.h"

namespace holdfast {
namespace {

TEST(ConfigTimeout, BeyondTheHangBound_IsReducedWithAWarning) {
  for (const char* target : {"type = 'http'\nurl = 'http://127.0.0.1/'", "type = 'mqtt'\nurl = 'mqtt://127.0.0.1'"}) {
    const auto with = [&](const std::string& timeout) {
      return parse_config(
          "[appliance]\nsite = 'a'\n[spool]\ncredential = 'key'\n[[source]]\nname = 'in'\ntype = 'http'\n"
          "[[target]]\nname = 'out'\ntimeout = '" +
          timeout + "'\n" + target);
    };
    const LoadedConfig longest = with("9m"), reduced = with("1h");
    ASSERT_TRUE(reduced.errors.empty()) << target;
    EXPECT_EQ(reduced.warnings.size(), longest.warnings.size() + 1);
    const auto deadline = [](const LoadedConfig& one) {
      return make_certified_target(one.config.targets.at(0), "a").deadline;
    };
    EXPECT_EQ(deadline(reduced), deadline(longest));
    EXPECT_LT(deadline(reduced), kSyncBound);
  }
}

}  // namespace
}  // namespace holdfast
