// The program with an MQTT target and a real Mosquitto: delivery rules, uplinks, status, certification and a gateway.
#include <fmt/format.h>
#include <fmt/ranges.h>
#include <gtest/gtest.h>

#include <algorithm>
#include <set>

#include "appliance/service/config/config_file.h"
#include "tests/integration/certify/certify_scene.h"
#include "tests/integration/gateway/gateway_scene.h"
#include "tests/support/mosquitto.h"
#include "tests/support/net/certificates.h"
#include "tests/support/net/http_connection.h"
#include "tests/support/uplink/uplink_rig.h"

namespace holdfast {
namespace {

using Names = std::vector<std::string>;

std::string cloud(const Mosquitto& broker, const std::string& keys = "", const std::string& name = "cloud") {
  return fmt::format("[[target]]\nname = '{}'\ntype = 'mqtt'\nurl = '{}'\n{}\n", name, broker.url(), keys);
}

std::string lines_source(int port) {
  return fmt::format("[[source]]\nname = 'in'\ntype = 'http'\nlisten = '127.0.0.1:{}'\nsplit = 'lines'\n", port);
}

Names numbers(std::size_t count) {
  Names made;
  made.reserve(count);
  while (made.size() < count) made.push_back(std::to_string(made.size() + 1));
  return made;
}

Names persistent_session() {
  return {"-V", "5", "-q", "1", "-c", "-i", "reader", "-t", "#"};
}

class MqttDevice : public testing::Test {
 protected:
  void start(const std::string& tables) {
    box.configure({lines_source(port) + tables});
    box.start();
  }
  void post(const std::string& path, const Names& payloads) const {
    const std::string body = fmt::format("{}\n", fmt::join(payloads, "\n"));
    ASSERT_EQ(HttpConnection(port).exchange(post_request(path, body)).status / 100, 2);
  }
  bool shows(const std::string& text) {
    return eventually([&] { return has(pretty_json_text(box.status()), text); }, kPatience);
  }
  // Skips the backoff.
  bool delivers(std::uint64_t count) {
    const auto is_done = [&] {
      box.ask("target kick", Json::Fields{{"target", "cloud"}});
      return box.target("cloud")["delivered"].count() == count;
    };
    return eventually(is_done, kPatience, std::chrono::milliseconds(100));
  }

  const int port = free_port();
  Mosquitto broker{{.persistence = true, .extra = "max_queued_messages 0"}};
  Appliance box{holdfast_binary(), {lines_source(port) + cloud(broker)}};
};

TEST_F(MqttDevice, KillsAndABrokerRestart_LoseNothing_AndARepeatKeepsItsKey) {
  constexpr std::size_t kRecords = 600;
  const MosquittoSub subscriber(broker.port(), persistent_session(), "%p %P");
  start(cloud(broker, "properties = 'key'\nrecords_per_second = 500"));
  post("/telemetry/a", numbers(kRecords));
  (void)subscriber.wait_for(100);
  box.kill9();
  box.start();
  (void)subscriber.wait_for(300);
  broker.stop();
  broker.start();
  std::set<std::string> payloads, with_keys;
  const auto has_all = [&] {
    for (const std::string& line : subscriber.messages()) {
      payloads.insert(line.substr(0, line.find(' ')));
      with_keys.insert(line);
    }
    return payloads.size() == kRecords;
  };
  ASSERT_TRUE(eventually(has_all, kPatience, std::chrono::milliseconds(100))) << payloads.size() << box.log();
  EXPECT_EQ(with_keys.size(), kRecords);
  EXPECT_EQ(quarantine_reasons(box), Names{});
}

TEST_F(MqttDevice, WithoutASubscriber_RecordsWait_AndThenArriveInOrder) {
  start(cloud(broker, "keep_order = true"));
  post("/telemetry/a", numbers(50));
  ASSERT_TRUE(shows("no_subscriber")) << box.log();
  EXPECT_EQ(box.target("cloud")["delivered"].count(), 0U);
  const MosquittoSub subscriber(broker.port(), persistent_session(), "%p");
  ASSERT_TRUE(delivers(50)) << box.log();
  EXPECT_EQ(subscriber.wait_for(50), numbers(50));
  EXPECT_FALSE(needs_attention(box, "target_at_risk"));
}

TEST_F(MqttDevice, BadRecords_DoNotBlockOthers) {
  const MosquittoSub subscriber(broker.port(), persistent_session(), "%p");
  std::string too_deep;
  for (int level = 0; level < 220; ++level) too_deep += "/a";
  start(cloud(broker, "max_message_bytes = '4KiB'"));
  post(too_deep, {"closes the connection"});
  post("/telemetry/a", {std::string(5000, 'x')});
  post("/telemetry/a", numbers(100));
  ASSERT_TRUE(delivers(100)) << box.log();
  EXPECT_TRUE(shows("broker_disconnects")) << box.log();
  post("/telemetry/a", {"proof"});
  ASSERT_TRUE(delivers(101)) << box.log();
  EXPECT_TRUE(eventually([&] { return quarantine_reasons(box) == Names{"oversize"}; }, kPatience));
}

TEST_F(MqttDevice, Version311_RaisesTargetAtRisk) {
  start(cloud(broker, "protocol = '3.1.1'"));
  EXPECT_TRUE(eventually([&] { return needs_attention(box, "target_at_risk"); }, kPatience));
}

TEST_F(MqttDevice, MeteredUplink_ConnectsOnlyToDeliver_CountsTheBytes_AndDisconnects) {
  const MosquittoSub subscriber(broker.port(), persistent_session(), "%p");
  start(uplink_table("sat", "budget = '10MB/day'\ngather = '0s'\n" + closed_hours()) +
        cloud(broker, "uplinks = ['sat']"));
  post("/telemetry/a", numbers(20));
  ASSERT_TRUE(eventually([&] { return box.target("cloud")["state"].text() == "waiting"; }, kPatience));
  EXPECT_FALSE(has(broker.log(), "holdfast-test-cloud")) << "the uplink is closed";
  ASSERT_EQ(box.command({"uplink", "open", "sat"}).code, 0);
  ASSERT_TRUE(delivered(box, 20)) << box.log();
  EXPECT_TRUE(eventually([&] { return has(broker.log(), "Client holdfast-test-cloud disconnected."); }, kPatience))
      << broker.log();
  const auto spent = [&] { return box.status()["uplinks"].list().at(0)["budget"]["spent_bytes"].count(); };
  EXPECT_TRUE(eventually([&] { return spent() > 5000; })) << pretty_json_text(box.status()["uplinks"]);
}

constexpr const char* kShortLimits = "connect_timeout = '2s'\ntimeout = '2s'\n";

// On a busy machine a timeout can cause a repeat, which turns a pass into a condition.
void expect_safe(const Certified& certified) {
  EXPECT_EQ(certified.code, 0) << certified;
  EXPECT_EQ(certified.answer["safety"].text(), "safe_with_conditions") << certified;
  for (const char* name : {"repeat", "concurrent", "batch", "lost_answer", "slow_answer", "in_the_end"})
    EXPECT_TRUE(has(certified.property(name)["reason"].text(), "but so do repeats")) << name << '\n' << certified;
  for (const char* name : {"oversize", "unencodable"}) EXPECT_EQ(certified.verdict(name), "passed") << certified;
  EXPECT_EQ(certified.verdict("subscribers"), "conditional") << certified;
  EXPECT_EQ(certified.verdict("other_content"), "conditional") << certified;
  EXPECT_EQ(certified.verdict("removal"), "not_applicable") << certified;
  EXPECT_FALSE(has(pretty_json_text(certified.answer), "cannot be read back")) << certified;
}

TEST_F(MqttDevice, Certify_ReadsItsRecordsBack_AndLeavesTheServiceConnected) {
  const std::string keys = std::string(kShortLimits) + "client_id = 'box'\nmax_message_bytes = '128KiB'";
  start(cloud(broker, keys) + route({"telemetry.>"}, {"cloud"}));
  ASSERT_TRUE(eventually([&] { return has(broker.log(), " as box "); }, kPatience));
  const Configuration configuration(cloud(broker, keys) + route({"telemetry.>"}, {"cloud"}));
  const Certified certified = configuration.certify({"--target", "cloud"});
  expect_safe(certified);
  EXPECT_FALSE(has(broker.log(), "already connected")) << broker.log();
  const Certified removal = configuration.certify({"--target", "cloud", "--remove", certified.answer["run"].text()});
  EXPECT_TRUE(removal.code != 0 && has(removal.talk, "cannot take records back")) << removal;
}

TEST(MqttCertify, Under311WithTls_NamesTheProtocolAndTheMissingKey) {
  CertificateAuthority authority;
  const auto pair = authority.issue("server", "DNS:localhost,IP:127.0.0.1");
  const Mosquitto broker({.tls_cert = pair.certificate, .tls_key = pair.key});
  const std::string keys = fmt::format("{}protocol = '3.1.1'\ntls_ca = '{}'", kShortLimits, authority.ca());
  const Certified certified =
      Configuration(cloud(broker, keys) + route({"telemetry.>"}, {"cloud"})).certify({"--target", "cloud"});
  expect_safe(certified);
  for (const char* name : {"protocol", "no_key"}) EXPECT_EQ(certified.verdict(name), "conditional") << certified;
}

TEST(MqttBehindAGateway, EachRecordHasItsDevicesSite_AndADeniedDeviceIsHeldAlone) {
  const Mosquitto broker({.acl = "topic readwrite truck-01/#\ntopic readwrite truck-02/#"});
  const MosquittoSub subscriber(broker.port(), {"-V", "5", "-q", "1", "-t", "#"}, "%t %P");
  const Office office;
  std::array<TestDevice, 3> devices{{{"truck-01"}, {"truck-03"}, {"truck-02"}}};
  office.enroll(devices[0].line() + devices[1].line() + devices[2].line());
  const std::string url = new_gateway_url();
  GatewayProgram gateway(office, url, cloud(broker, "topic = '{site}/{topic}'"));
  gateway.start();
  Names verdicts;
  verdicts.reserve(devices.size());
  for (TestDevice& device : devices) {
    const Bytes bundle = device.seal(office.key, device.records({kSubject}));
    verdicts.push_back(device.verdict(office.key, bundle, ask_gateway(url, device.key.public_key().id(), bundle), 1));
  }
  EXPECT_EQ(verdicts, (Names{"delivered", "hold_lane:forbidden", "delivered"})) << gateway.log();
  const Names lines = subscriber.wait_for(2);
  ASSERT_EQ(lines.size(), 2U);
  EXPECT_TRUE(
      lines[1].starts_with("truck-02/telemetry/a Idempotency-Key:seq:truck-02:EDGE:1:7 Holdfast-Site:truck-02 "))
      << lines[1];
}

TEST(MqttTargetConfig, TwoTargetsWithOneClientId_AreRefused) {
  const auto errors = [](const char* second_url) {
    const auto target = [](const char* name, const char* url) {
      return fmt::format("[[target]]\nname = '{}'\ntype = 'mqtt'\nurl = '{}'\nclient_id = 'box'\n", name, url);
    };
    return parse_config("[appliance]\nsite = 'a'\n[spool]\nkey_file = '/k'\n" + lines_source(8080) +
                        target("one", "mqtt://hub.example") + target("two", second_url))
        .errors;
  };
  EXPECT_TRUE(errors("mqtt://other.example").empty());
  ASSERT_EQ(errors("mqtt://hub.example:1883").size(), 1U);
  EXPECT_EQ(errors("mqtt://hub.example:1883").front().key, "target.client_id");
}

TEST(MqttTargetConfig, CloudExamples_AreValid_AndLabelledAsNeverRun) {
  for (const char* name : {"aws-iot-core", "azure-iot-hub", "azure-event-grid", "thingsboard"}) {
    const std::string text = file_text(fmt::format("{}/packaging/examples/{}.toml", source_dir(), name));
    EXPECT_TRUE(has(text, "never run")) << name;
    const LoadedConfig loaded = parse_config(text);
    for (const Finding& finding : loaded.errors) ADD_FAILURE() << finding_text(name, finding);
    for (const Finding& finding : loaded.warnings) ADD_FAILURE() << finding_text(name, finding);
  }
}

}  // namespace
}  // namespace holdfast
