// Continues what a release's MQTT and NATS sources remembered about their peers (tests/fixtures/README.md).
#include <fmt/format.h>
#include <gtest/gtest.h>

#include <filesystem>
#include <map>

#include "tests/integration/released/staged_fixture.h"
#include "tests/support/mosquitto.h"
#include "tests/support/net/free_port.h"
#include "tests/support/net/mqtt_socket.h"

namespace holdfast {
namespace {

class ReleasedBrokers : public StagedFixture {
 protected:
  void SetUp() override {
    ASSERT_NO_FATAL_FAILURE(unpack("brokers"));
    set_clock(std::chrono::hours(1));
  }
  void use_state(const std::string& name, const std::string& source) {
    box.configure({source + api.target("api"), kFixtureJournal, path("state-" + name)});
  }

  // The client sends message 20 again, and then a new one.
  void expect_resend_to_be_skipped(const std::string& state) {
    const int port = free_port();
    use_state(state, fmt::format("[[source]]\nname = 'devices'\ntype = 'mqtt'\nlisten = '127.0.0.1:{}'\n", port));
    ASSERT_NO_FATAL_FAILURE(start_staged());
    MqttSocket pump(port, MqttVersion::v3_1_1);
    ASSERT_EQ(pump.log_in({.clean_start = false, .client_id = "pump-7"}).reason, MqttReason::success);
    pump.publish({.topic = "pump", .qos = 1, .packet_id = 20, .dup = true}, "20");
    ASSERT_EQ(pump.read_ack(), 20);
    pump.publish({.topic = "pump", .qos = 1, .packet_id = 21, .dup = true}, "21");
    ASSERT_EQ(pump.read_ack(), 21);
    ASSERT_TRUE(eventually([&] { return box.status()["accounting"]["in_custody"].count() == 0; }));
    ASSERT_EQ(box.terminate(), 0);

    const PayloadsByKey received = api.take();
    EXPECT_EQ(received.size(), 21U);
    for (const auto& [key, payload] : received)
      EXPECT_EQ(api.header_of(key, "holdfast-header-holdfast-client-id"), "pump-7") << payload;
  }
};

TEST_P(ReleasedBrokers, ResendAfterAStop_IsSkipped) {
  expect_resend_to_be_skipped("stopped");
}

TEST_P(ReleasedBrokers, ResendAfterACrash_IsSkipped) {
  expect_resend_to_be_skipped("killed");
}

// The absence began at noon. Without the file, it would have begun in 2020.
TEST_P(ReleasedBrokers, WaitedTime_AppliesOnlyWithinTheAbsence) {
  const Mosquitto broker;
  {
    const MosquittoSub session(broker.port(), {"-V", "5", "-i", "box", "-c", "-x", "3600", "-q", "1", "-t", "tank"});
  }
  const std::string before = R"({"at":"2026-03-01T11:00:00Z"})", within = R"({"at":"2026-03-01T12:30:00Z"})";
  ASSERT_EQ(mosquitto_pub(broker.port(), {"-q", "1", "-t", "tank", "-l"}, before + '\n' + within + '\n'), 0);
  use_state("subscriber", fmt::format("[[source]]\nname = 'broker'\ntype = 'mqtt'\nurl = '{}'\ntopics = ['tank']\n"
                                      "client_id = 'box'\nwaited_time = ['at']\n",
                                      broker.url()));
  ASSERT_NO_FATAL_FAILURE(start_staged());
  ASSERT_TRUE(delivered(box, 2)) << box.log();

  std::map<std::string, std::string> times;
  for (const auto& [key, payload] : api.take()) times[payload] = api.minute_of(key);
  EXPECT_EQ(times[within], "2026-03-01 12:30");
  EXPECT_TRUE(times[before].starts_with("2026-03-01 13:")) << times[before];
}

// Without the mark, a spool that has read the stream takes the consumer `holdfast` for its own.
TEST_P(ReleasedBrokers, NatsSourceWithAUniqueName_LeavesTheDefaultConsumerAlone) {
  NatsServer edge;
  edge.stop();
  std::filesystem::remove_all(edge.store());
  std::filesystem::copy(path("edge"), edge.store(), std::filesystem::copy_options::recursive);
  edge.start();
  JetStreamClient client(edge.url());
  ConsumerConfig other;
  other.name = "holdfast";
  client.make_consumer(kEdgeStream, other);
  client.publish("telemetry", "2");

  use_state("nats", nats_source(edge.url(), kEdgeStream));
  box.start();
  ASSERT_TRUE(delivered(box, 2)) << box.log();
  const Json status = box.status();
  EXPECT_PRED_FORMAT2(testing::IsSubstring, "holdfast-test-", status["sources"].list().at(0)["consumer"].text());
}

INSTANTIATE_TEST_SUITE_P(Releases, ReleasedBrokers, testing::Values("0.8.0"));

}  // namespace
}  // namespace holdfast
