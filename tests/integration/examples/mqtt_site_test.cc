// Runs packaging/examples/mqtt-site, and compares what the hub's subscribers get with what the devices published.
#include <fmt/format.h>
#include <gtest/gtest.h>

#include <algorithm>
#include <map>
#include <memory>
#include <set>

#include "tests/support/example_deployment.h"
#include "tests/support/mosquitto.h"
#include "tests/support/net/certificates.h"
#include "tests/support/net/free_port.h"
#include "tests/support/net/mqtt_socket.h"
#include "tests/support/net/tcp_relay.h"

namespace holdfast {
namespace {

using PayloadsByTopic = std::map<std::string, std::vector<std::string>>;

constexpr std::uint16_t kUnreadTopics = 500;

class MqttSite : public testing::Test {
 protected:
  MosquittoOptions hub_options() {
    const auto pair = authority.issue("hub", "DNS:localhost,IP:127.0.0.1");
    return {.users = {{"barn-2", "hay"}, {"reader", "straw"}},
            .tls_cert = pair.certificate,
            .tls_key = pair.key,
            .persistence = true,
            .extra = file_text(source_dir() + "/packaging/examples/mqtt-site/mosquitto.conf")};
  }

  // With a clean session, so that only holdfast keeps readings while it is away.
  std::unique_ptr<MosquittoSub> subscribe(const std::string& id, std::vector<std::string> arguments) {
    arguments.insert(arguments.end(),
                     {"--cafile", authority.ca(), "-u", "reader", "-P", "straw", "-V", "5", "-q", "1", "-i", id});
    return std::make_unique<MosquittoSub>(hub.port(), arguments);
  }

  void power_on(const std::string& name) {
    MqttSocket& device = devices.try_emplace(name, port, MqttVersion::v3_1_1).first->second;
    const MqttWill will{"tele/" + name + "/LWT", "Offline", 1, true};
    ASSERT_EQ(device.log_in({.client_id = name, .user = name, .password = "token-of-" + name, .will = will}).reason,
              MqttReason::success);
    device.send_packet(MqttSubscribe{1, {{"cmnd/" + name + "/#"}}});
    ASSERT_EQ(device.read_as<MqttSuback>(), (MqttSuback{1, {MqttReason::success}}));
    publish(device, will.topic, "Online", true);
  }

  static void publish(MqttSocket& device, const std::string& topic, const std::string& payload, bool retain = false) {
    device.publish({.topic = topic, .qos = 1, .packet_id = 1, .retain = retain}, payload);
    ASSERT_EQ(device.read_ack(), 1) << topic;
  }

  void report(const std::string& state) {
    for (auto& [name, device] : devices) {
      const std::string topic = "tele/" + name + "/SENSOR";
      for (int i = 0; i < 3; ++i)
        publish(device, topic, sent["barn-2/" + topic].emplace_back(std::to_string(++readings)));
      publish(device, "tele/" + name + "/STATE", "unwanted");
      publish(device, "stat/" + name + "/MODE", state, true);
    }
  }

  bool has_queued(std::uint64_t records) {
    return eventually([&] { return box.status()["accounting"]["in_custody"].count() == records; }, kPatience,
                      std::chrono::milliseconds(50));
  }

  void collect(const MosquittoSub& subscriber) {
    for (const std::string& line : subscriber.wait_for(readings - collected))
      received[line.substr(0, line.find(' '))].push_back(line.substr(line.find(' ') + 1));
    collected = readings;
  }

  CertificateAuthority authority;
  Mosquitto hub{hub_options()};
  TcpRelay uplink{hub.port()};
  const int port = free_port();
  ExampleDeployment example{"mqtt-site",
                            {{"0.0.0.0:1883", fmt::format("127.0.0.1:{}", port)},
                             {"hub.example:8883", fmt::format("127.0.0.1:{}", uplink.port())}}};
  Appliance& box = example.box();
  std::map<std::string, MqttSocket> devices;
  PayloadsByTopic sent, received;
  std::size_t readings = 0, collected = 0;
};

TEST_F(MqttSite, AfterAnOutageAReloadARestartAndADeath_TheHubHasEveryReadingAndTheTrueStates) {
  example.write("/etc/holdfast/devices.token", "fan token-of-fan\nlamp token-of-lamp\npump token-of-pump\n");
  example.write("/etc/holdfast/hub.password", "hay\n");
  example.write("/etc/holdfast/hub-ca.pem", file_text(authority.ca()));
  auto subscriber = subscribe("first", {"-t", "+/tele/+/SENSOR"});
  box.start();
  ASSERT_TRUE(eventually([&] { return box.status()["sources"].list().at(0)["state"].text() == "flowing"; }));
  for (const char* name : {"fan", "lamp", "pump"}) ASSERT_NO_FATAL_FAILURE(power_on(name));
  MqttSocket& fan = devices.at("fan");
  for (std::uint16_t id = 1; id <= kUnreadTopics; ++id)
    fan.publish({.topic = fmt::format("debug/fan/{}", id), .qos = 1, .packet_id = id}, "unread");
  for (int id = 1; id <= kUnreadTopics; ++id) ASSERT_EQ(fan.read_ack(), id);
  report("morning");
  ASSERT_TRUE(has_queued(kUnreadTopics)) << box.log();

  uplink.refuse(true);
  report("noon");
  ASSERT_EQ(box.command({"reload"}).code, 0);
  report("afternoon");
  const std::uint64_t before_death = box.status()["accounting"]["taken"].count();
  devices.erase("pump");
  ASSERT_TRUE(eventually([&] { return box.status()["accounting"]["taken"].count() == before_death + 1; }));
  uplink.refuse(false);
  ASSERT_TRUE(has_queued(kUnreadTopics)) << box.log();
  collect(*subscriber);

  const std::size_t logged = hub.log().size();
  subscriber.reset();
  ASSERT_TRUE(eventually([&] { return hub.log().find("lient first", logged) != std::string::npos; })) << hub.log();
  report("evening");
  ASSERT_TRUE(has_queued(kUnreadTopics + readings - collected)) << box.log();
  subscriber = subscribe("second", {"-t", "+/tele/+/SENSOR"});
  report("night");
  ASSERT_TRUE(has_queued(kUnreadTopics)) << box.log();
  collect(*subscriber);
  EXPECT_EQ(received, sent);

  const std::set<std::string> states{"barn-2/tele/fan/LWT Online",   "barn-2/stat/fan/MODE night",
                                     "barn-2/tele/lamp/LWT Online",  "barn-2/stat/lamp/MODE night",
                                     "barn-2/tele/pump/LWT Offline", "barn-2/stat/pump/MODE afternoon"};
  const auto retained = subscribe("new", {"-t", "+/tele/#", "-t", "+/stat/#"})->wait_for(states.size());
  EXPECT_EQ(std::set(retained.begin(), retained.end()), states);
  EXPECT_EQ(box.status()["quarantine"]["records"].count(), 0U);
  EXPECT_TRUE(box.audit()["balanced"].flag());
}

}  // namespace
}  // namespace holdfast
