// Real MQTT clients resend after kills and cut connections, and each message must reach the hub under one key.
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
#include "tests/support/mosquitto.h"
#include "tests/support/net/tcp_relay.h"
#include "tests/support/seed.h"

namespace holdfast {
namespace {

class MqttResend : public testing::TestWithParam<std::string> {
 protected:
  static bool is_long() {
    const char* set = std::getenv("HOLDFAST_LONG_TESTS");
    return set != nullptr && std::string_view(set) == "1";
  }
  static bool is_v5() { return GetParam() == "5"; }

  ApplianceSetup setup(const std::string& keys) const {
    return {"[[source]]\nname = \"in\"\ntype = \"mqtt\"\n" + keys + '\n' + nats_target("hub", hub_.url()),
            "journal_bytes = \"4MiB\""};
  }
  ApplianceSetup listener() const { return setup(fmt::format("listen = \"127.0.0.1:{}\"", port_)); }

  void publish_round(const Mosquitto& broker, std::uint64_t round) const {
    std::string lines;
    for (std::uint64_t number = 1; number <= kShare; ++number)
      lines += fmt::format("{:<70}\n", round * kShare + number);
    ASSERT_EQ(mosquitto_pub(broker.port(), {"-q", "1", "-t", "telemetry/a", "-l"}, lines), 0);
  }

  // Each fault follows at least 50 messages of a round.
  void expect_one_key_each(Appliance& box, TcpRelay& relay, const std::function<void(std::uint64_t)>& send_round) {
    JetStreamClient(hub_.url()).make_stream(kHubStream, {"telemetry.>"});
    std::mt19937 random(test_seed());
    for (std::uint64_t round = 0; round < rounds_; ++round) {
      const auto sending = std::async(std::launch::async, send_round, round);
      ASSERT_TRUE(taken(box, round * kShare + 50 + random() % (kShare / 2))) << box.log();
      if (round % 2 == 0) box.kill9();
      relay.cut();
      if (round % 2 == 0) box.start();
    }
    const auto is_done = [&] {
      return box.status()["backlog"]["records"].count() == 0 && arrivals(hub_, kHubStream, total_).missing == 0;
    };
    EXPECT_TRUE(taken(box, total_));
    EXPECT_TRUE(eventually(is_done, kPatience, std::chrono::milliseconds(100)));
    const Arrivals arrived = arrivals(hub_, kHubStream, total_);
    std::cout << arrived << '\n';
    EXPECT_EQ(arrived.missing + arrived.foreign + arrived.twice, 0U) << arrived;
  }

  static constexpr std::uint64_t kShare = 750;
  const std::uint64_t rounds_ = is_long() ? 40 : 4, total_ = rounds_ * kShare;
  const NatsServer hub_;
  const int port_ = free_port();
};

// At QoS 2, paho 1.6 sends received messages again without DUP after a failed reconnect, which makes them new ones.
TEST_P(MqttResend, FromPaho_HasOneKey) {
  const TemporaryDirectory files;
  TcpRelay relay(port_);
  Appliance box(holdfast_binary(), listener());
  box.start();
  std::ofstream(files / "allowance").close();
  Program paho;
  paho.start({"/usr/bin/python3", source_dir() + "/tests/support/paho_publisher.py", std::to_string(relay.port()),
              "--protocol", GetParam(), "--count", std::to_string(total_), "--allowance", files / "allowance"},
             {files / "log", files / "log"});
  expect_one_key_each(box, relay, [&](std::uint64_t round) {
    std::filesystem::resize_file(files / "allowance", (round + 1) * kShare);
  });
}

TEST_P(MqttResend, FromABridge_HasOneKey) {
  TcpRelay relay(port_);
  Appliance box(holdfast_binary(), listener());
  box.start();
  const Mosquitto broker({.extra = fmt::format("max_queued_messages 0\nconnection holdfast\naddress 127.0.0.1:{}\n"
                                               "bridge_protocol_version mqttv{}\nrestart_timeout 1\ntopic # out 1\n",
                                               relay.port(), is_v5() ? "50" : "311")});
  ASSERT_TRUE(eventually([&] { return box.status()["sources"].list().at(0)["bridge_notices"].count() > 0; }));
  expect_one_key_each(box, relay, [&](std::uint64_t round) { publish_round(broker, round); });
}

TEST_P(MqttResend, FromABroker_HasOneKey) {
  const Mosquitto broker({.extra = "max_queued_messages 0"});
  TcpRelay relay(broker.port());
  Appliance box(holdfast_binary(),
                setup(fmt::format("url = \"mqtt://127.0.0.1:{}\"\ntopics = [\"telemetry/#\"]\nprotocol = \"{}\"",
                                  relay.port(), is_v5() ? "5" : "3.1.1")));
  box.start();
  ASSERT_TRUE(eventually([&] { return box.status()["sources"].list().at(0)["state"].text() == "flowing"; }));
  expect_one_key_each(box, relay, [&](std::uint64_t round) { publish_round(broker, round); });
}

INSTANTIATE_TEST_SUITE_P(Version, MqttResend, testing::Values("311", "5"), [](const auto& one) { return one.param; });

}  // namespace
}  // namespace holdfast
