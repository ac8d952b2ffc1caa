// Continues what a release's sources knew about missing messages (tests/fixtures/README.md).
#include <fmt/format.h>
#include <gtest/gtest.h>

#include <filesystem>

#include "tests/integration/released/staged_fixture.h"
#include "tests/support/net/free_port.h"

namespace holdfast {
namespace {

class ReleasedSources : public StagedFixture {
 protected:
  void SetUp() override {
    ASSERT_NO_FATAL_FAILURE(unpack("sources"));
    set_clock(std::chrono::hours(24));
  }
  void use_http_source(const std::string& tables) {
    box.configure({fmt::format("[[source]]\nname = 'in'\ntype = 'http'\nlisten = '127.0.0.1:{}'\n"
                               "expect_every = '1h'\n{}",
                               free_port(), tables),
                   kFixtureJournal});
  }
};

TEST_P(ReleasedSources, Silence_ContinuesWithoutTheTimeOfTheStop) {
  use_http_source(api.target("api"));
  ASSERT_NO_FATAL_FAILURE(start_staged());
  const std::string alert = alert_text(run_staged({"status"}), "source_silent");
  EXPECT_NE(alert.find("no message in 2 h "), std::string::npos) << alert;
}

TEST_P(ReleasedSources, MqttMessage_KeepsItsExpiryInterval) {
  use_http_source(api.target("api"));
  EXPECT_TRUE(staged({"sync", "--spool-only"})["delivered"].flag());
  const PayloadsByKey received = api.take();
  ASSERT_EQ(received.size(), 1U);
  EXPECT_EQ(api.header_of(received.begin()->first, "holdfast-header-holdfast-expiry"), "86400");
}

// The consumer cannot show the three new removals. Neither stored file has a time, so the machine's clock will do.
TEST_P(ReleasedSources, NatsSource_AddsNewRemovalsToTheStoredOnes) {
  NatsServer edge;
  edge.stop();
  std::filesystem::remove_all(edge.store());
  std::filesystem::copy(path("edge"), edge.store(), std::filesystem::copy_options::recursive);
  edge.start();
  box.configure({nats_source(edge.url(), kEdgeStream) + api.target("api"), kFixtureJournal, path("state-nats")});
  const auto alert = [&] { return alert_text(box.command({"status", "--json"}), "source_messages_removed"); };
  EXPECT_NE(alert().find("EDGE removed 2 messages"), std::string::npos) << alert();

  JetStreamClient(edge.url()).publish_many("telemetry", 8, 6);
  box.start();
  ASSERT_TRUE(delivered(box, 8)) << json_text(box.status());
  ASSERT_EQ(box.terminate(), 0);
  EXPECT_NE(alert().find("EDGE removed 5 messages"), std::string::npos) << alert();
}

INSTANTIATE_TEST_SUITE_P(Releases, ReleasedSources, testing::Values(kRelease050));

}  // namespace
}  // namespace holdfast
