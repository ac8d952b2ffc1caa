#include "appliance/service/target_loop.h"

#include <gtest/gtest.h>

#include "appliance/service/config/config_file.h"
#include "appliance/service/deliveries.h"
#include "tests/support/temporary_directory.h"

namespace holdfast {
namespace {

using namespace std::chrono_literals;

ForwarderStatus in_flight(std::size_t bytes) {
  ForwarderStatus status;
  status.step_entered = 1h;
  status.window.bytes = bytes;
  return status;
}

TEST(TargetLoop, NothingSettledForTenMinutes_Hangs_UntilSomethingIs) {
  ForwarderStatus status = in_flight(1000);
  EXPECT_FALSE(hangs(status, 1h + 10min));
  EXPECT_TRUE(hangs(status, 1h + 11min));
  status.last_settled = 30min;
  EXPECT_TRUE(hangs(status, 1h + 11min)) << "that was before";
  status.last_settled = 1h + 2min;
  EXPECT_FALSE(hangs(status, 1h + 11min));
  status.step_entered.reset();
  EXPECT_FALSE(hangs(status, 9h)) << "it rests";
}

// Leaving for it would send it again from the start, in every life.
TEST(TargetLoop, ALargeObjectOnASlowLink_IsNoHang) {
  const std::size_t bytes = 64u << 20;
  const Nanoseconds at_20_kilobytes = std::chrono::seconds(bytes / 20'000);
  EXPECT_FALSE(hangs(in_flight(bytes), 1h + at_20_kilobytes));
  EXPECT_TRUE(hangs(in_flight(bytes), 24h));
}

class ConfiguredForwarder : public testing::Test {
 protected:
  // `more` continues the target's table.
  ForwarderOptions options_with(const std::string& more) {
    CHECK(init_crypto());
    const LoadedConfig loaded =
        parse_config("[appliance]\nsite = 's'\nstate_dir = '" + directory.path() + "'\n" +
                     "[spool]\ncredential = 'k'\njournal_bytes = '4MiB'\nallow_unsafe_fs = true\n" +
                     "[[target]]\nname = 'out'\ntype = 'file'\ndirectory = '/out'\n" + more);
    CHECK(loaded.ok());
    config = loaded.config;
    custody = std::make_unique<Custody>(*open_custody(config, SecretKey::random()));
    return forwarder_options(config, *custody, 0);
  }
  static Nanoseconds expiry(const ForwarderOptions& options, const char* subject) {
    DueRecord record;
    record.envelope.subject = subject;
    return options.expire_after(record);
  }

  TemporaryDirectory directory;
  Config config;
  std::unique_ptr<Custody> custody;
};

TEST_F(ConfiguredForwarder, KeepOrder_IsPassedOn_AndNothingExpiresWithoutRoutes) {
  const ForwarderOptions options = options_with("keep_order = true");
  EXPECT_TRUE(options.window.keep_order);
  EXPECT_EQ(expiry(options, "a"), 0s);
}

TEST_F(ConfiguredForwarder, Expiry_IsThatOfTheFirstMatchingRoute) {
  const auto route = [](const std::string& subject, const std::string& expiry) {
    return "[[route]]\ntargets = 'out'\nsubjects = '" + subject + "'\nexpire_after = '" + expiry + "'\n";
  };
  const ForwarderOptions options = options_with(route("a.kept", "never") + route("a.>", "12s") + route("b", "30m"));
  EXPECT_FALSE(options.window.keep_order);
  EXPECT_EQ(expiry(options, "a.kept"), 0s);
  EXPECT_EQ(expiry(options, "a.1"), 12s);
  EXPECT_EQ(expiry(options, "b"), 30min);
  EXPECT_EQ(expiry(options, "unrouted"), 0s);
}

}  // namespace
}  // namespace holdfast
