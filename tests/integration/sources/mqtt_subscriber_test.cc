// The program as a subscriber of a real Mosquitto.
#include <fmt/format.h>
#include <gtest/gtest.h>

#include <cstdlib>
#include <filesystem>
#include <fstream>
#include <functional>
#include <future>
#include <iostream>
#include <random>

#include "tests/integration/scene.h"
#include "tests/integration/sync_device.h"
#include "tests/support/mosquitto.h"
#include "tests/support/net/tcp_relay.h"
#include "tests/support/seed.h"

namespace holdfast {
namespace {

using namespace std::chrono_literals;

bool is_long_run() {
  const char* set = std::getenv("HOLDFAST_LONG_TESTS");
  return set != nullptr && set == std::string("1");
}

class MqttSubscription : public testing::Test {
 protected:
  MqttSubscription() { JetStreamClient(hub_.url()).make_stream(kHubStream, {"telemetry.>"}); }

  ApplianceSetup setup(const std::string& keys = "", const std::string& target = "") const {
    return {.tables = fmt::format("[[source]]\nname = \"site\"\ntype = \"mqtt\"\nurl = \"{}\"\n"
                                  "topics = [\"telemetry/#\"]\n{}\n{}",
                                  broker_.url(), keys, target.empty() ? nats_target("hub", hub_.url()) : target),
            .spool = "journal_bytes = \"4MiB\"\nmax_record_bytes = \"64KiB\""};
  }

  Json source() { return box_.status()["sources"].list().at(0); }
  void start() {
    box_.start();
    ASSERT_TRUE(eventually([&] { return source()["state"].text() == "flowing"; }, kPatience)) << box_.log();
  }

  // mosquitto_pub can end early once its packet ids wrap, so `count` must be below 65,536.
  void publish(std::uint64_t first, std::uint64_t count) const {
    std::string lines;
    for (std::uint64_t number = first; number < first + count; ++number) lines += fmt::format("{:<70}\n", number);
    ASSERT_EQ(mosquitto_pub(broker_.port(), {"-q", "1", "-t", "telemetry/a", "-l"}, lines), 0);
  }

  // Publishes `count` numbers in each round, and calls `interrupt` while they arrive.
  Arrivals interrupted_rounds(std::uint64_t rounds, std::uint64_t count,
                              const std::function<void(std::uint64_t round)>& interrupt) {
    std::mt19937 random(test_seed());
    start();
    for (std::uint64_t round = 0; round < rounds; ++round) {
      const std::uint64_t due = source()["pulled"].count() + 1 + random() % (count / 2);
      const auto publishing = std::async(std::launch::async, [&] { publish(round * count + 1, count); });
      EXPECT_TRUE(eventually([&] { return source()["pulled"].count() >= due; }, kPatience, 1ms));
      interrupt(round);
    }
    const auto has_all = [&] { return arrivals(hub_, kHubStream, rounds * count).missing == 0; };
    const auto is_drained = [&] { return box_.status()["backlog"]["records"].count() == 0; };
    EXPECT_TRUE(eventually([&] { return is_drained() && has_all(); }, kPatience, 100ms));
    EXPECT_TRUE(box_.audit()["balanced"].flag());
    EXPECT_FALSE(needs_attention(box_, "mqtt_session_lost"));
    return arrivals(hub_, kHubStream, rounds * count);
  }

  ProgramAnswer send(std::vector<std::string> arguments, const std::string& input) const {
    const std::string file = box_.directory() + "/input";
    std::ofstream(file) << input;
    arguments.insert(arguments.begin(), "send");
    arguments.push_back(file);
    return box_.command(arguments);
  }

  const NatsServer hub_;
  Mosquitto broker_{{.extra = "max_queued_messages 0"}};
  Appliance box_{holdfast_binary(), setup()};
};

TEST_F(MqttSubscription, LostSession_IsShownWithoutTheService_UntilItIsCleared) {
  start();
  ASSERT_EQ(box_.terminate(), 0);
  box_.configure(setup("client_id = \"another\""));
  start();
  ASSERT_TRUE(eventually([&] { return needs_attention(box_, "mqtt_session_lost"); }, kPatience));
  box_.kill9();
  std::filesystem::remove(box_.state() + "/losses.state");  // as after 0.3.0
  EXPECT_NE(box_.command({"status", "--json"}).out.find("mqtt_session_lost"), std::string::npos);
  start();
  EXPECT_EQ(box_.command({"alert", "clear", "--code", "mqtt_session_lost"}).code, 0);
  EXPECT_FALSE(needs_attention(box_, "mqtt_session_lost"));
}

TEST_F(MqttSubscription, LostSession_FailsOneSync) {
  start();
  ASSERT_EQ(box_.terminate(), 0);
  box_.configure(setup("client_id = \"another\""));
  EXPECT_TRUE(exits_saying(box_.command({"sync"}), 1, "mqtt_session_lost"));
  EXPECT_TRUE(exits_saying(box_.command({"sync"}), 0, "mqtt_session_lost"));
}

TEST_F(MqttSubscription, Qos0Messages_RaiseAWarningThatLeavesTheDeviceOk_UntilTheBrokerUpgradesThem) {
  const auto publish_at_qos0 = [&](const char* number) {
    ASSERT_EQ(mosquitto_pub(broker_.port(), {"-q", "0", "-t", "telemetry/b", "-m", number}), 0);
  };
  broker_.stop();
  broker_.options().persistence = true;
  broker_.start();
  start();
  publish(1, 1);
  ASSERT_TRUE(delivered(box_, 1));
  EXPECT_FALSE(needs_attention(box_, "source_differs"));

  publish_at_qos0("2");
  ASSERT_TRUE(delivered(box_, 2));
  EXPECT_TRUE(needs_attention(box_, "source_differs"));
  const Json warned = box_.status();
  if (!needs_attention(box_, "slow_disk")) {
    EXPECT_EQ(warned["health"].text(), "ok");
    EXPECT_TRUE(warned["good"].flag());
  }
  const ProgramAnswer status = box_.command({"status"});
  EXPECT_EQ(status.code, 0);
  EXPECT_NE(status.out.find("upgrade_outgoing_qos true"), std::string::npos) << status.out;
  EXPECT_EQ(box_.command({"sync"}).code, 0);

  broker_.stop();
  broker_.options().extra = "max_queued_messages 1000000\nupgrade_outgoing_qos true";
  broker_.start();
  publish_at_qos0("3");
  ASSERT_TRUE(delivered(box_, 3));
  EXPECT_FALSE(needs_attention(box_, "source_differs"));
  ASSERT_EQ(box_.terminate(), 0);
  publish_at_qos0("4");
  start();
  EXPECT_TRUE(delivered(box_, 4));
  EXPECT_EQ(arrivals(hub_, kHubStream, 4), kEachOnce);
}

TEST_F(MqttSubscription, RepeatedKills_LoseNothing) {
  const std::uint64_t kills = is_long_run() ? 20 : 5;
  const Arrivals arrived = interrupted_rounds(kills, is_long_run() ? 5000 : 1000, [&](std::uint64_t) {
    box_.kill9();
    box_.start();
  });
  std::cout << arrived << '\n';
  EXPECT_EQ(arrived.missing, 0U);
  EXPECT_EQ(arrived.foreign, 0U);
  EXPECT_LE(arrived.twice, kills * 512);  // what the broker may send without a PUBACK
}

TEST_F(MqttSubscription, CleanStopsAndReloads_RepeatNothing) {
  const auto stop_or_reload = [&](std::uint64_t round) {
    if (round % 2 == 0) {
      EXPECT_EQ(box_.command({"reload"}).code, 0);
    } else {
      EXPECT_EQ(box_.terminate(), 0);
      box_.start();
    }
  };
  EXPECT_EQ(interrupted_rounds(is_long_run() ? 20 : 4, is_long_run() ? 5000 : 1000, stop_or_reload), kEachOnce);
}

TEST_F(MqttSubscription, Backlog_TakesOneSyncForAHundredMessagesOrMore) {
  if (!is_long_run()) GTEST_SKIP() << "a starved broker sends small batches; set HOLDFAST_LONG_TESTS=1";
  constexpr std::uint64_t kBacklog = 20'000;
  start();
  ASSERT_EQ(box_.terminate(), 0);
  publish(1, kBacklog);
  start();
  ASSERT_TRUE(eventually([&] { return source()["acknowledged"].count() == kBacklog; }, kPatience, 100ms));
  const std::uint64_t batches = source()["batches"].count();
  std::cout << batches << " batches\n";
  EXPECT_LE(batches, kBacklog / 100);
}

TEST_F(MqttSubscription, OversizeMessage_IsQuarantinedWithoutItsPayload) {
  start();
  ASSERT_EQ(mosquitto_pub(broker_.port(), {"-q", "1", "-t", "telemetry/photo", "-s"}, std::string(100'000, 'x')), 0);
  publish(1, 1);
  ASSERT_TRUE(taken(box_, 2));
  EXPECT_EQ(quarantine_reasons(box_), std::vector<std::string>{"too_large"});
  EXPECT_LT(box_.status()["quarantine"]["bytes"].count(), 50'000U);
}

TEST_F(MqttSubscription, Send_PublishesToTheBroker_AndItsIdRemovesRepeats) {
  EXPECT_EQ(box_.command({"check"}).code, 0);
  const ProgramAnswer early = send({"telemetry.a"}, "0");
  EXPECT_EQ(early.code, 75);
  EXPECT_NE(early.err.find("has not subscribed yet"), std::string::npos) << early.err;
  start();
  for (int time = 0; time < 2; ++time) {
    const ProgramAnswer sent = send({"--id", "7", "--header", "Unit: bar", "telemetry.a"}, "1");
    EXPECT_EQ(sent.out, "stored as topic telemetry/a on the broker\n") << sent.err;
  }
  EXPECT_EQ(send({"--lines", "telemetry.a"}, "2\n3\n").code, 0);
  const ProgramAnswer elsewhere = send({"other.a"}, "4");
  EXPECT_NE(elsewhere.code, 0);
  EXPECT_NE(elsewhere.err.find("does not subscribe to the topic other/a"), std::string::npos) << elsewhere.err;
  ASSERT_TRUE(eventually([&] { return source()["acknowledged"].count() == 4; }, kPatience));
  ASSERT_TRUE(delivered(box_, 3));
  EXPECT_EQ(arrivals(hub_, kHubStream, 3), kEachOnce);
  EXPECT_EQ(JetStreamClient(hub_.url()).read_all(kHubStream).at(0).header("Unit"), "bar");
  EXPECT_EQ(source()["connections"].count(), 1U);
  const std::string status = box_.command({"status"}).out;
  EXPECT_NE(status.find("identified by Idempotency-Key: duplicates 1"), std::string::npos) << status;
  EXPECT_NE(status.find("telemetry/#: last message"), std::string::npos) << status;
}

TEST_F(MqttSubscription, SendUnder311_RefusesWhatTheProtocolWouldLose) {
  box_.configure(setup("protocol = \"3.1.1\""));
  EXPECT_NE(send({"telemetry.a"}, "0").err.find("has not subscribed yet"), std::string::npos);
  start();
  EXPECT_NE(send({"--id", "7", "telemetry.a"}, "0").err.find("cannot carry --id"), std::string::npos);
  EXPECT_EQ(send({"telemetry.a"}, "1").code, 0);
  ASSERT_TRUE(delivered(box_, 1));
  broker_.stop();
  EXPECT_EQ(send({"telemetry.a"}, "2").code, 75);
}

// The relay hides from `check` that both use one broker.
TEST_F(MqttSubscription, TargetOnTheSameBroker_DoesNotLoop) {
  const TcpRelay relay(broker_.port());
  for (const char* keys : {"", "body = \"envelope\""}) {
    box_.configure(setup("", fmt::format("[[target]]\nname = \"back\"\ntype = \"mqtt\"\n"
                                         "url = \"mqtt://127.0.0.1:{}\"\n{}\n",
                                         relay.port(), keys)));
    start();
    const std::uint64_t before = box_.status()["accounting"]["taken"].count();
    publish(1, 100);
    ASSERT_TRUE(eventually([&] { return source()["own_output"].count() == 100; }, kPatience)) << keys;
    EXPECT_TRUE(delivered(box_, before + 100));
    EXPECT_TRUE(needs_attention(box_, "source_loop"));
    ASSERT_EQ(box_.terminate(), 0);
  }
}

}  // namespace
}  // namespace holdfast
