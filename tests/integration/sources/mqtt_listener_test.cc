// The program with an MQTT listener, real clients and a real hub.
#include <fmt/format.h>
#include <gtest/gtest.h>

#include <deque>
#include <filesystem>
#include <fstream>
#include <random>

#include "tests/integration/scene.h"
#include "tests/support/mosquitto.h"
#include "tests/support/net/certificates.h"
#include "tests/support/net/mqtt_socket.h"
#include "tests/support/pattern.h"
#include "tests/support/seed.h"

namespace holdfast {
namespace {

using namespace std::chrono_literals;

std::string mqtt_listener(int port, const std::string& more = "") {
  return fmt::format("[[source]]\nname = \"devices\"\ntype = \"mqtt\"\nlisten = \"127.0.0.1:{}\"\n{}\n", port, more);
}

// A number from a file like /proc/PID/status.
std::uint64_t process_figure(const std::string& path, const std::string& name) {
  const std::string text = file_text(path);
  return std::stoull(text.substr(text.find('\n' + name + ':') + name.size() + 2));
}

// Two paho clients, with MQTT 3.1.1 and 5, that publish the numbers 1 to `total` to a hub through holdfast.
struct PahoScene {
  explicit PahoScene(std::uint64_t total_in) : total(total_in) {
    JetStreamClient(hub.url()).make_stream(kHubStream, {"telemetry.>"});
    box.start();
    std::ofstream(files / "allowance").close();
    for (std::size_t i = 0; i < clients.size(); ++i) {
      clients.at(i).start({"/usr/bin/python3", source_dir() + "/tests/support/paho_publisher.py", std::to_string(port),
                           "--protocol", i == 0 ? "311" : "5", "--first", std::to_string(1 + i * total / 2), "--count",
                           std::to_string(total / 2), "--allowance", files / "allowance"},
                          {files / "log", files / "log"});
    }
  }

  // Calls `disturb` so many times, each while the clients are sending.
  Arrivals run(std::uint64_t times, const std::function<void()>& disturb) {
    std::mt19937 random(test_seed());
    const std::uint64_t share = total / times;
    for (std::uint64_t round = 0; round < times; ++round) {
      std::filesystem::resize_file(files / "allowance", (round + 1) * share / 2);
      EXPECT_TRUE(taken(box, round * share + 1 + random() % (share / 2))) << file_text(files / "log");
      disturb();
    }
    for (Program& client : clients) EXPECT_EQ(client.wait(kPatience), 0) << file_text(files / "log");
    EXPECT_TRUE(eventually([&] { return box.status()["backlog"]["records"].count() == 0; }, kPatience));
    EXPECT_TRUE(box.audit()["balanced"].flag());
    return arrivals(hub, kHubStream, total);
  }

  const std::uint64_t total;
  const TemporaryDirectory files;
  const NatsServer hub;
  const int port = free_port();
  Appliance box{holdfast_binary(), {mqtt_listener(port) + nats_target("hub", hub.url()), "journal_bytes = \"4MiB\""}};
  std::array<Program, 2> clients;
};

TEST(MqttListener, UnderRepeatedKills_EveryAcknowledgedMessageArrives) {
  const char* set = std::getenv("HOLDFAST_LONG_TESTS");
  const bool is_long = set != nullptr && std::string_view(set) == "1";
  PahoScene scene(is_long ? 100'000 : 2400);
  const Arrivals result = scene.run(is_long ? 20 : 6, [&] {
    scene.box.kill9();
    scene.box.start();
  });
  EXPECT_EQ(result.missing + result.foreign, 0U) << result;
  RecordProperty("twice", static_cast<int>(result.twice));
}

TEST(MqttListener, ThroughReloadsAndCleanStops_EveryMessageArrives) {
  PahoScene scene(1600);
  int round = 0;
  const Arrivals result = scene.run(4, [&] {
    if (++round % 2 == 0) {
      EXPECT_EQ(scene.box.terminate(), 0);
      scene.box.start();
    } else {
      const std::string limit = fmt::format("max_connections = {}", 100 + round);
      scene.box.configure(
          {mqtt_listener(scene.port, limit) + nats_target("hub", scene.hub.url()), "journal_bytes = \"4MiB\""});
      EXPECT_EQ(scene.box.command({"reload"}).code, 0);
    }
  });
  EXPECT_EQ(result.missing + result.foreign, 0U) << result;
  RecordProperty("twice", static_cast<int>(result.twice));
}

TEST(MqttListener, OverTls_ServesMosquittoPubAndSend_ShowsRefusals_AndPicksUpARenewedCertificate) {
  CertificateAuthority authority, next_authority;
  const auto pair = authority.issue("device", "DNS:device.example,IP:127.0.0.1");
  const TemporaryDirectory files;
  std::ofstream(files / "tokens") << "pump secret-new\n";
  std::ofstream(files / "photo") << std::string(300'000, 'x');
  const int port = free_port();
  const std::string keys = fmt::format("tls_cert = \"{}\"\ntls_key = \"{}\"\ntoken_file = \"{}\"", pair.certificate,
                                       pair.key, files / "tokens");
  Appliance box(holdfast_binary(), {mqtt_listener(port, keys) + file_target("out", files.path())});
  box.start();
  const auto publish = [&](const std::string& ca, const std::string& token = "secret-new") {
    return mosquitto_pub(port,
                         {"--cafile", ca, "-u", "pump", "-P", token, "-q", "2", "-t", "a", "-f", files / "photo"});
  };
  EXPECT_EQ(publish(authority.ca()), 0);
  const ProgramAnswer sent = box.command({"send", "pump.7", files / "photo"});
  EXPECT_EQ(sent.code, 0) << sent.err;
  EXPECT_NE(publish(authority.ca(), "secret-old"), 0);
  EXPECT_NE(publish(next_authority.ca()), 0);
  EXPECT_EQ(MqttSocket(port).log_in().reason, MqttReason::unspecified_error);
  std::string text;
  const auto shows = [&](const char* part) { return text.find(part) != std::string::npos; };
  EXPECT_TRUE(eventually([&] {
    text = replace_matches(box.command({"status"}).out, "\\s+", " ");
    return shows("from 127.0.0.1: the token is missing or unknown") && shows("the TLS handshake failed") &&
           shows("plain MQTT was sent to a TLS port");
  })) << text;
  EXPECT_TRUE(shows(fmt::format("at 127.0.0.1:{}", port).c_str())) << text;
  EXPECT_TRUE(needs_attention(box, "source_requests_refused"));
  EXPECT_TRUE(eventually([&] { return box.log_has("code=unauthorized"); }, kPatience));
  EXPECT_EQ((text + box.log() + json_text(box.status())).find("secret-"), std::string::npos);

  const auto renewed = next_authority.issue("device", "IP:127.0.0.1");
  std::ofstream(pair.certificate) << file_text(renewed.certificate);
  EXPECT_EQ(publish(authority.ca()), 0) << "the key does not match yet";
  std::ofstream(pair.key) << file_text(renewed.key);
  EXPECT_EQ(publish(next_authority.ca()), 0);
  EXPECT_TRUE(delivered(box, 4));
}

TEST(MqttListener, Send_ReportsTheKey_ARepeat_AndEachRefusal) {
  const TemporaryDirectory files;
  std::ofstream(files / "small") << "1\n2\n";
  std::ofstream(files / "large") << std::string(2000, 'x');
  Appliance box(holdfast_binary(), {mqtt_listener(free_port(), "max_body_bytes = 1024") +
                                    file_target("out", files.path()) + route({"pump.>"}, {"out"})});
  const auto send = [&](const std::string& subject, const std::string& file, const std::string& option) {
    const ProgramAnswer answer = box.command({"send", subject, files / file, option});
    return fmt::format("{} {}{}", answer.code == 0 ? "ok" : "failed", answer.out, answer.err);
  };
  const auto expect = [](const std::string& text, const char* pattern) {
    EXPECT_TRUE(has_match(text, pattern)) << text;
  };
  expect(send("pump.7", "small", "--id=1"), "^failed .*not running");
  box.start();
  expect(send("pump.7", "small", "--id=1"), "^ok .*req:test:devices::/pump/7:1");
  expect(send("pump.7", "small", "--id=1"), "^ok .*([Dd]uplicate|[Aa]lready)");
  expect(send("pump.7", "small", "--lines"), "^ok .*2 ");
  expect(send("valve.1", "small", "--id=2"), "^failed .*no_route");
  expect(send("pump.7", "large", "--id=3"), "^failed .*max_body_bytes");
  EXPECT_TRUE(delivered(box, 3));
}

TEST(MqttListener, FiveHundredConnections_FitIn64MiB_AndWakeNoThreadWhileIdle) {
  const int port = free_port();
  Appliance box(holdfast_binary(), {mqtt_listener(port) + nats_target("hub", "nats://127.0.0.1:1")});
  box.start();
  const std::string process = fmt::format("/proc/{}", box.pid());
  const std::uint64_t before = process_figure(process + "/status", "RssAnon");
  std::deque<MqttSocket> clients;
  while (clients.size() < 500) {
    MqttSocket& client = clients.emplace_back(port);
    ASSERT_EQ(client.log_in({.keep_alive_seconds = 600}).reason, MqttReason::success);
    client.publish({.topic = "pump/7", .qos = 1, .packet_id = 1}, std::string(1024, 'x'));
  }
  for (MqttSocket& client : clients) ASSERT_EQ(client.read_ack(), 1);
  EXPECT_EQ(box.status()["sources"].list().at(0)["connections"].count(), 500U);
  EXPECT_LT(process_figure(process + "/status", "RssAnon") - before, 16U << 10U);
  EXPECT_LT(process_figure(process + "/status", "VmRSS"), 64U << 10U);

  std::vector<std::string> servers;
  for (const auto& task : std::filesystem::directory_iterator(process + "/task")) {
    if (file_text(task.path() / "comm") == "mqtt\n") servers.push_back(task.path() / "status");
  }
  ASSERT_EQ(servers.size(), 1U);
  const auto wakeups = [&] { return process_figure(servers[0], "voluntary_ctxt_switches"); };
  const std::uint64_t first = wakeups();
  // The last turn may still be running, and the deadline for the first login passes once.
  EXPECT_TRUE(stays([&] { return wakeups() <= first + 3; }, 1500ms));
}

std::string mqtt_target(int port, const std::string& more = "") {
  return fmt::format("[[target]]\nname = 'out'\ntype = 'mqtt'\nurl = 'mqtt://127.0.0.1:{}'\n{}\n", port, more);
}

std::uint64_t source_count(Appliance& box, const char* field) {
  return box.status()["sources"].list().at(0)[field].count();
}

TEST(MqttSites, RingOfABrokerAndListeners_StoresEachMessageOnceAtEachSite) {
  const Mosquitto broker;
  const int south_port = free_port(), west_port = free_port();
  const std::string subscriber =
      fmt::format("[[source]]\nname = 'own'\ntype = 'mqtt'\nurl = '{}'\ntopics = ['door/#']\n", broker.url());
  Appliance north(holdfast_binary(), {.tables = subscriber + mqtt_target(south_port), .site = "north"});
  Appliance south(holdfast_binary(), {.tables = mqtt_listener(south_port) + mqtt_target(west_port), .site = "south"});
  Appliance west(holdfast_binary(), {.tables = mqtt_listener(west_port) + mqtt_target(broker.port()), .site = "west"});
  for (Appliance* site : {&west, &south, &north}) site->start();
  ASSERT_TRUE(eventually([&] { return north.status()["sources"].list().at(0)["state"].text() == "flowing"; }));
  for (const int port : {broker.port(), south_port}) {
    ASSERT_EQ(mosquitto_pub(port, {"-q", "1", "-t", "door/hall 1", "-l"}, "ON\nON\n"), 0);
    ASSERT_EQ(mosquitto_pub(port, {"-V", "5", "-q", "1", "-t", "door/hall 1", "-m", "ON", "-D", "publish",
                                   "user-property", "Idempotency-Key", fmt::format("{}% ", port)}),
              0);
  }
  ASSERT_TRUE(eventually([&] { return source_count(north, "own_output") + source_count(south, "own_output") == 6; }));
  for (Appliance* site : {&north, &south, &west}) {
    EXPECT_TRUE(delivered(*site, 6));
    EXPECT_EQ(site->status()["accounting"]["taken"].count(), 6U);
  }
  EXPECT_TRUE(needs_attention(north, "source_loop") && needs_attention(south, "source_loop"));
}

TEST(MqttListener, BridgesBacklog_KeepsTheTimesOfTheAbsence_AndOtherMessagesGetTheirReceipt) {
  const Mosquitto hub;
  const MosquittoSub received(hub.port(), {"-q", "1", "-t", "#"}, "%p");
  const int port = free_port();
  Appliance box(holdfast_binary(), {mqtt_listener(port, "waited_time = ['ts']") +
                                    mqtt_target(hub.port(), "add_time = { field = 'at', format = 'unix_ms' }")});
  box.start();
  const Mosquitto bridge({.extra = fmt::format("log_type all\nconnection holdfast\naddress 127.0.0.1:{}\n"
                                               "restart_timeout 1\ntopic # out 1\n",
                                               port)});
  ASSERT_TRUE(eventually([&] { return source_count(box, "bridge_notices") > 0; }));
  const auto publish = [&](const std::string& topic, std::chrono::milliseconds clock_error, bool retains = false) {
    const auto time = (std::chrono::system_clock::now().time_since_epoch() + clock_error) / 1ms;
    std::vector<std::string> arguments{"-q", "1", "-t", topic, "-m", fmt::format(R"({{"ts":{}}})", time)};
    if (retains) arguments.emplace_back("-r");
    EXPECT_EQ(mosquitto_pub(bridge.port(), arguments), 0);
    return fmt::format(R"({{"at":{0},"ts":{0}}})", time);
  };
  const auto copies = [&](const std::string& message) { return std::ranges::count(received.messages(), message); };
  const std::string retained = publish("state", -1h, true);
  received.wait_for(1);
  EXPECT_EQ(copies(retained), 0);
  ASSERT_TRUE(delivered(box, 1));
  ASSERT_EQ(box.terminate(), 0);
  const std::string slow_clock = publish("slow", -1h), queued = publish("door", 0ms);
  ASSERT_TRUE(eventually([&] { return all_matches(bridge.log(), "Connecting bridge .step 1").size() > 1; }));
  box.start();
  EXPECT_TRUE(eventually([&] { return copies(queued) == 1 && copies(retained) > 0; })) << box.log();
  const std::string live = publish("door", -500ms);
  const auto has_time = [&](const std::string& message) { return message.ends_with(live.substr(live.find(','))); };
  ASSERT_TRUE(eventually([&] { return std::ranges::any_of(received.messages(), has_time); }));
  EXPECT_EQ(copies(slow_clock) + copies(live), 0);
}

}  // namespace
}  // namespace holdfast
