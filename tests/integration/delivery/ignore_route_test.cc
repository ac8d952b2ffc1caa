// Routes with ignore = true, behind every type of source.
#include <fmt/format.h>
#include <gtest/gtest.h>

#include <filesystem>
#include <fstream>

#include "appliance/service/config/config_file.h"
#include "appliance/service/config/gateway_config.h"
#include "tests/integration/gateway/gateway_scene.h"
#include "tests/support/mosquitto.h"
#include "tests/support/net/free_port.h"
#include "tests/support/net/http_connection.h"
#include "tests/support/net/mqtt_socket.h"
#include "tests/support/web_client.h"

namespace holdfast {
namespace {

constexpr const char* kIgnoreTheRest = "[[route]]\nsubjects = ['>']\nignore = true\n";

class IgnoreRoute : public testing::Test {
 protected:
  static std::string source_of(const char* type, const std::string& keys) {
    return fmt::format("[[source]]\nname = 'in'\ntype = '{}'\n{}\n", type, keys);
  }
  std::string listener(const char* type) const { return source_of(type, fmt::format("listen = '127.0.0.1:{}'", port)); }
  void start(const std::string& tables, const std::string& rest = kIgnoreTheRest) {
    box.configure({tables + file_target("out", out.path()) + route({"t.wanted"}, {"out"}) + rest});
    box.start();
    ASSERT_TRUE(eventually([&] { return source()["state"].text() == "flowing"; })) << box.log();
  }
  Json source() { return box.status()["sources"].list().at(0); }
  void expect_counts(std::uint64_t ignored, std::uint64_t stored) {
    ASSERT_TRUE(eventually([&] { return source()["ignored"].count() >= ignored; })) << box.log();
    ASSERT_TRUE(delivered(box, stored));
    EXPECT_EQ(source()["ignored"].count(), ignored);
    EXPECT_EQ(box.status()["accounting"]["taken"].count(), stored);
    EXPECT_TRUE(quarantine_reasons(box).empty());
    EXPECT_TRUE(box.audit()["balanced"].flag());
  }
  void expect_send_to_be_ignored() const {
    const ProgramAnswer sent = box.command({"send", "t.other", "/dev/null"});
    EXPECT_EQ(sent.code, 0) << sent.err;
    EXPECT_EQ(sent.out, "not stored: ignored by a route\n");
  }

  const int port = free_port();
  const TemporaryDirectory out;
  Appliance box{holdfast_binary(), {}};
};

TEST_F(IgnoreRoute, Http_RespondsWith200_AndStatusAndMetricsCount) {
  const int web = free_port();
  start(listener("http") + fmt::format("[web]\nlisten = '127.0.0.1:{}'\n", web));
  const HttpReply reply = HttpConnection(port).exchange(post_request("/t/other", "1"));
  EXPECT_EQ(reply.status, 200);
  EXPECT_EQ(reply.body, "{\"ignored\":true}\n");
  EXPECT_EQ(HttpConnection(port).exchange(post_request("/t/wanted", "2")).status, 201);
  expect_send_to_be_ignored();
  expect_counts(2, 1);
  EXPECT_NE(box.command({"status"}).out.find("ignored by a route: 2"), std::string::npos);
  EXPECT_TRUE(eventually([&] {
    return metric_value(web_request(web, "/metrics").body, "holdfast_source_ignored_total{source=\"in\"}") == 2.0;
  }));
}

TEST_F(IgnoreRoute, MqttListener_AcknowledgesInOrder) {
  constexpr std::uint16_t kCount = 100;
  start(listener("mqtt"));
  MqttSocket client(port);
  ASSERT_EQ(client.log_in().reason, MqttReason::success);
  std::string packets;
  for (std::uint16_t id = 1; id <= kCount; ++id)
    packets += client.encode({.topic = id % 2 == 0 ? "t/other" : "t/wanted", .qos = 1, .packet_id = id}, "1");
  client.send(packets);
  for (int id = 1; id <= kCount; ++id) ASSERT_EQ(client.read_ack(), id);
  EXPECT_EQ(mosquitto_pub(port, {"-q", "2", "-t", "t/other", "-m", "1"}), 0);
  expect_send_to_be_ignored();
  expect_counts(kCount / 2 + 2, kCount / 2);
}

TEST_F(IgnoreRoute, MqttSubscriber_IsNotStoppedByTheBrokersWindow) {
  const Mosquitto broker({.extra = "max_inflight_messages 2"});
  start(source_of("mqtt", fmt::format("url = '{}'\ntopics = ['t/#']\nprotocol = '3.1.1'", broker.url())));
  ASSERT_TRUE(eventually([&] { return broker.log().find(" 1 t/#") != std::string::npos; }));
  ASSERT_EQ(mosquitto_pub(broker.port(), {"-q", "1", "-t", "t/other", "-m", "1", "--repeat", "5"}), 0);
  ASSERT_EQ(mosquitto_pub(broker.port(), {"-q", "1", "-t", "t/wanted", "-m", "2"}), 0);
  expect_counts(5, 1);
}

TEST_F(IgnoreRoute, Nats_DoesNotTakeIgnoredMessagesForMissedOnesAfterARestart) {
  const NatsServer edge;
  JetStreamClient client(edge.url());
  client.make_stream(kEdgeStream, {"t.>"});
  for (const char* subject : {"t.other", "t.wanted", "t.other"}) client.publish(subject, "1");
  start(nats_source(edge.url(), kEdgeStream));
  expect_counts(2, 1);
  ASSERT_TRUE(eventually([&] { return source()["acknowledged"].count() == 3; }));
  ASSERT_EQ(box.terminate(), 0);
  client.publish("t.wanted", "2");
  box.start();
  expect_counts(0, 2);
  EXPECT_EQ(source()["last_find"].text(), "");
}

TEST_F(IgnoreRoute, Directory_TakesTheFile) {
  const TemporaryDirectory drop;
  std::ofstream(drop / "log") << "1\n2\n";
  start(source_of("directory", fmt::format("directory = '{}'\nready = 'renamed'\nsplit = 'lines'", drop.path())));
  expect_counts(2, 0);
  EXPECT_FALSE(std::filesystem::exists(drop / "log"));
}

TEST_F(IgnoreRoute, StoredRecords_AreStillDelivered_AndARequeueDeletesNone) {
  start(listener("http"),
        nats_target("late", fmt::format("nats://127.0.0.1:{}", free_port())) + route({"t.queued"}, {"late"}));
  EXPECT_EQ(HttpConnection(port).exchange(post_request("/t/other", "1")).status, 422);
  EXPECT_EQ(HttpConnection(port).exchange(post_request("/t/queued", "2")).status, 201);
  ASSERT_EQ(box.terminate(), 0);
  start(listener("http"));
  const ProgramAnswer requeued = box.command({"quarantine", "requeue", "reason=no_route"});
  EXPECT_NE((requeued.out + requeued.err).find("ignore"), std::string::npos) << requeued.out << requeued.err;
  EXPECT_EQ(quarantine_reasons(box), std::vector<std::string>{"no_route"});
  const ProgramAnswer moved = box.command({"spool", "retarget", "late", "out"});
  ASSERT_EQ(moved.code, 0) << moved.err;
  EXPECT_TRUE(eventually([&] { return box.status()["accounting"]["delivered"].count() == 1; }));
}

TEST_F(IgnoreRoute, GatewayWithASpool_ConfirmsTheRecordAndDeliversOnlyTheOthers) {
  const NatsServer hub;
  JetStreamClient(hub.url()).make_stream(kHubStream, {"t.>"});
  const Office office;
  TestDevice device{"truck-01"};
  office.enroll(device.line());
  const std::string url = new_gateway_url();
  const std::string spool = fmt::format(
      "[spool]\nkey_file = '{}'\nallow_unsafe_fs = true\njournal_bytes = '4MiB'\n{}\n[control]\nsocket = '{}'\n",
      box.key_file(), ApplianceSetup().room, out / "control.sock");
  GatewayProgram gateway(office, url,
                         spool + nats_target("hub", hub.url()) + route({"t.wanted"}, {"hub"}) + kIgnoreTheRest);
  gateway.start();
  for (const char* subject : {"t.other", "t.wanted"}) {
    const Bytes bundle = device.seal(office.key, device.records({subject}));
    EXPECT_EQ(device.verdict(office.key, bundle, ask_gateway(url, device.key.public_key().id(), bundle), 1),
              "delivered");
  }
  EXPECT_TRUE(eventually([&] {
    return metric_value(gateway.get("/metrics").body, "holdfast_source_ignored_total{source=\"devices\"}") == 1.0;
  }));
  JetStreamClient reader(hub.url());
  ASSERT_TRUE(eventually([&] { return reader.stream(kHubStream).messages > 0; })) << gateway.log();
  EXPECT_EQ(reader.read_all(kHubStream).at(0).subject, "t.wanted");
}

TEST(IgnoreRouteConfig, ContradictionsAreRefusedByName) {
  const std::string device =
      "[appliance]\nsite = 'a'\n[spool]\nkey_file = '/k'\n[[source]]\nname = 'in'\ntype = 'http'\n" +
      file_target("out", "/out");
  const LoadedConfig good = parse_config(device + route({"a"}, {"out"}) + kIgnoreTheRest);
  EXPECT_TRUE(good.ok() && good.warnings.empty());
  for (const std::string line :
       {"targets = ['out']", "priority = 'low'", "expire_after = '1d'", "identity = 'payload_hash'"}) {
    const auto errors = parse_config(fmt::format("{}{}{}", device, kIgnoreTheRest, line)).errors;
    ASSERT_EQ(errors.size(), 1U) << line;
    EXPECT_EQ(errors.front().key, "route." + line.substr(0, line.find(' ')));
  }
  EXPECT_EQ(parse_config(device + "[[route]]\nsubjects = ['>']\nignore = false").errors.at(0).key, "route.targets");
  EXPECT_EQ(parse_config(device + kIgnoreTheRest).warnings.at(0).key, "route.ignore");
}

TEST(IgnoreRouteConfig, GatewayWithoutASpool_RefusesIt) {
  const auto errors =
      parse_gateway_config("[gateway]\nlisten = '127.0.0.1:8443'\nkey_files = ['/k']\ndevices = '/d'\n" +
                           file_target("out", "/out") + route({"a"}, {"out"}) + kIgnoreTheRest)
          .errors;
  ASSERT_EQ(errors.size(), 1U);
  EXPECT_EQ(errors.front().key, "route.ignore");
}

}  // namespace
}  // namespace holdfast
