// The MQTT listener with a real intake on a simulated disk: first with real clients, then packet by packet.
#include <fmt/format.h>
#include <gtest/gtest.h>

#include <deque>
#include <filesystem>
#include <fstream>
#include <future>
#include <random>
#include <set>
#include <thread>

#include "appliance/intake/intake.h"
#include "appliance/intake/sources/mqtt/common/qos0_scanner.h"
#include "appliance/intake/sources/mqtt/listener/listener_options.h"
#include "appliance/intake/sources/mqtt/listener/listener_sessions.h"
#include "appliance/intake/sources/mqtt/mqtt_own_output.h"
#include "appliance/service/config/config_file.h"
#include "forwarder/clients/mqtt/mqtt_topic.h"
#include "forwarder/targets/mqtt/mqtt_target.h"
#include "forwarder/targets/mqtt/mqtt_wire.h"
#include "tests/support/mosquitto.h"
#include "tests/support/net/certificates.h"
#include "tests/support/net/free_port.h"
#include "tests/support/net/mqtt_socket.h"
#include "tests/support/net/odd_peer.h"
#include "tests/support/net/tcp_relay.h"
#include "tests/support/paths.h"
#include "tests/support/patience.h"
#include "tests/support/pattern.h"
#include "tests/support/program.h"
#include "tests/support/seed.h"
#include "tests/support/sim/spool_world.h"

namespace holdfast {
namespace {

using namespace std::chrono_literals;
using Texts = std::vector<std::string>;

constexpr std::size_t kOneMebibyte = std::size_t{1} << 20;

LoadedConfig with_listener(const std::string& keys, const std::string& state_dir = "/state") {
  return parse_config(
      fmt::format("[appliance]\nsite = \"s\"\nstate_dir = \"{}\"\n[spool]\nkey_file = \"/k\"\n"
                  "[[target]]\nname = \"out\"\ntype = \"file\"\ndirectory = \"/out\"\n"
                  "[[source]]\nname = \"devices\"\ntype = \"mqtt\"\n{}",
                  state_dir, keys));
}

MqttPublish reading(int packet_id, std::uint8_t qos = 1) {
  return {.topic = "pump/7", .qos = qos, .packet_id = static_cast<std::uint16_t>(packet_id)};
}

MqttConnect lasting(const std::string& id, std::uint32_t expiry = kMqttSessionNeverExpires) {
  return {.clean_start = false, .client_id = id, .session_expiry_seconds = expiry};
}

class MqttListenerTest : public ::testing::Test {
 protected:
  void start(const std::string& keys = "", const std::string& routed = ">") {
    stop_intake();
    intake_.reset();
    source_.reset();
    ASSERT_TRUE(world_.spool || world_.open()) << world_.last_error;
    const LoadedConfig loaded =
        with_listener(fmt::format("listen = \"127.0.0.1:{}\"\n{}", port_, keys), directory_.path());
    ASSERT_TRUE(loaded.ok()) << loaded.errors.front().text;
    const SourceConfig& config = loaded.config.sources.front();
    SpoolGate gate;
    gate.open({world_.spool.get()});
    source_ = config.factory->create(config, gate);
    router_ = Router({{{routed}, world_.route, kNormalPriority}});
    IntakeRules rules{"s", config.identity, config.batch, config.on_conflict};
    rules.own_output = &own_output_;
    intake_ = std::make_unique<Intake>(*source_, *world_.spool, router_, dead_letters_, rules, progress_);
  }
  // Without this, nothing is committed unless the test steps the intake.
  void run_intake() {
    stepper_ = std::jthread([this](const std::stop_token& stop) {
      // Limit: runs until the test ends.
      eventually([&] { return stop.stop_requested() || !intake_->step(1h, 10ms).ok(); }, 1h, 1ms);
    });
  }
  void stop_intake() { stepper_ = {}; }
  void run(const std::string& keys = "", const std::string& routed = ">") {
    start(keys, routed);
    run_intake();
  }

  MqttSocket logged_in(const MqttConnect& request = {}, MqttVersion version = MqttVersion::v5) const {
    MqttSocket client(port_, version);
    EXPECT_EQ(client.log_in(request).reason, MqttReason::success);
    return client;
  }
  void start_paho(Program& paho, const Texts& arguments) const {
    Texts command{"/usr/bin/python3", source_dir() + "/tests/support/paho_publisher.py", std::to_string(port_)};
    command.insert(command.end(), arguments.begin(), arguments.end());
    paho.start(command, {directory_ / "paho.log", directory_ / "paho.log"});
  }
  std::string paho_log() const { return file_text(directory_ / "paho.log"); }
  MosquittoOptions bridge(const std::string& version, const std::string& topics = "topic # out 1") const {
    return {.extra = fmt::format("connection holdfast\naddress 127.0.0.1:{}\nbridge_protocol_version {}\n"
                                 "remote_clientid {}\nrestart_timeout 1\n{}\n",
                                 port_, version, version, topics)};
  }

  std::vector<DueRecord> stored() {
    DueCursor cursor;
    return *world_.spool->due(world_.hub, Drain::fifo, cursor, 100'000, std::size_t{1} << 30);
  }
  Texts payloads() {
    Texts texts;
    for (const DueRecord& record : stored()) texts.emplace_back(as_text(record.envelope.payload));
    return texts;
  }
  bool has_taken(std::uint64_t count) {
    return eventually([&] { return world_.spool->status().totals.taken >= count; });
  }
  std::uint64_t counter(std::string_view name) const { return source_->status().counters.at(name); }
  std::uint64_t refused(std::string_view code) const {
    const SourceStatus status = source_->status();
    const auto found = std::ranges::find(status.refused_requests, code, &RefusedRequests::code);
    return found == status.refused_requests.end() ? 0 : found->count;
  }
  bool has_alert(std::string_view code) const {
    return std::ranges::count(source_->status().alerts, code, &Alert::code) > 0;
  }
  // Whether `status` would exit with 1 for so many dropped messages.
  bool reports_dropped(std::uint64_t count) const {
    if (!eventually([&] { return counter("qos0_dropped") >= count; })) return false;
    return counter("qos0_dropped") == count && std::ranges::any_of(source_->status().alerts, [](const Alert& alert) {
             return alert.code == "mqtt_messages_dropped" && alert.on_hold;
           });
  }
  DueRecord note_own_record(const std::string& key) {
    DueRecord record;
    record.key = key;
    record.envelope.subject = "pump.7";
    record.envelope.payload = {'1'};
    own_output_.note(record);
    return record;
  }
  // Publishes a record with a real MQTT target, as the forwarder would.
  OutcomeKind publish_own_record(int port, const std::string& key) {
    const DueRecord record = note_own_record(key);
    MqttTargetOptions options;
    options.site = "s";
    options.client.url = {false, "127.0.0.1", static_cast<std::uint16_t>(port)};
    options.client.client_id = "any";
    const Delivery delivery{&record, wire_key(key)};
    OutcomeKind kind = OutcomeKind::retry;
    MqttTarget target(options);
    EXPECT_TRUE(target.deliver({&delivery, 1}, [&](std::size_t, const Outcome& outcome) { kind = outcome.kind; }).ok());
    return kind;
  }

  SpoolWorld world_;
  TemporaryDirectory directory_;
  const int port_ = free_port();
  Router router_{{}};
  DeadLetters dead_letters_{nullptr, ""};
  Progress progress_;
  MqttOwnOutput own_output_;
  std::unique_ptr<Source> source_;
  std::unique_ptr<Intake> intake_;
  std::jthread stepper_;
};

TEST_F(MqttListenerTest, MosquittoPub_InThreeVersionsAtThreeQosLevels_IsStoredOnce_AndItsWillIsNot) {
  run();
  Texts sent;
  for (const char* version : {"mqttv31", "mqttv311", "mqttv5"}) {
    for (const char* qos : {"0", "1", "2"}) {
      sent.push_back(fmt::format("{} {}", version, qos));
      ASSERT_EQ(mosquitto_pub(port_, {"-V", version, "-q", qos, "-t", "pump/7", "-r", "-m", sent.back(), "--will-topic",
                                      "pump/gone", "--will-payload", "will"}),
                0);
      ASSERT_TRUE(has_taken(sent.size()));
    }
  }
  logged_in({.will = MqttWill{"pump/gone", "will", 1}});  // leaves without DISCONNECT
  ASSERT_TRUE(eventually([&] { return counter("connections") == 0; }));
  EXPECT_EQ(counter("wills_ignored"), 1U);
  EXPECT_EQ(payloads(), sent);
  for (const DueRecord& record : stored()) EXPECT_EQ(record.envelope.subject, "pump.7");
  EXPECT_TRUE(source_->status().refused_requests.empty());
}

TEST_F(MqttListenerTest, MosquittoPub_WithOddTopicsAndClientIds_IsAccepted) {
  run();
  const Texts topics{
      "/a", "a/", "a//b", "a b/v1.2", "$own/a", "_INBOX/a", "a/*/>", "k\xC3\xBChl/%41", std::string(4096, 't')};
  const Texts ids{"a.b c/+#", "k\xC3\xBChl", std::string(60'000, 'i')};
  for (std::size_t i = 0; i < topics.size(); ++i)
    ASSERT_EQ(mosquitto_pub(port_, {"-q", "1", "-c", "-i", ids[i % ids.size()], "-t", topics[i], "-n"}), 0) << i;
  Texts seen;
  for (const DueRecord& record : stored()) seen.push_back(topic_of_subject(record.envelope.subject));
  EXPECT_EQ(seen, topics);
}

TEST_F(MqttListenerTest, MosquittoPub_WithAnIdempotencyKey_IsStoredOnceForEachToken) {
  std::ofstream(directory_ / "tokens") << "pump-a secret-a\npump-b secret-b\n";
  run(fmt::format("token_file = \"{}\"", directory_ / "tokens"));
  const auto publish = [&](Texts arguments) {
    arguments.insert(arguments.end(),
                     {"-V", "5", "-q", "1", "-t", "pump/7", "-m", "21.5", "-D", "publish", "user-property",
                      "Idempotency-Key", "1", "-D", "publish", "user-property", "Holdfast-Client", "other"});
    return mosquitto_pub(port_, arguments);
  };
  EXPECT_EQ(publish({"-u", "pump-a", "-P", "secret-a"}), 0);
  EXPECT_EQ(publish({"-u", "secret-a"}), 0);
  EXPECT_EQ(publish({"-u", "pump-b", "-P", "secret-b"}), 0);
  EXPECT_FALSE(has_alert("source_requests_refused"));
  EXPECT_NE(publish({}), 0);
  EXPECT_NE(publish({"-u", "pump-a", "-P", "secret-b"}), 0);
  for (const char* version : {"31", "311"})
    EXPECT_NE(mosquitto_pub(port_, {"-V", version, "-t", "a", "-n", "-u", "pump-a", "-P", "wrong"}), 0);
  EXPECT_EQ(refused("unauthorized"), 4U);
  EXPECT_TRUE(has_alert("source_requests_refused"));
  const auto records = stored();
  ASSERT_EQ(records.size(), 2U);
  EXPECT_EQ(records[0].key, "req:s:devices:pump-a:/pump/7:1");
  EXPECT_EQ(records[1].key, "req:s:devices:pump-b:/pump/7:1");
}

TEST_F(MqttListenerTest, MosquittoSub_IsGrantedQos0) {
  run();
  for (const char* version : {"31", "311", "5"}) {
    const ProgramAnswer answer = run_program({"mosquitto_sub", "-h", "127.0.0.1", "-p", std::to_string(port_), "-V",
                                              version, "-q", "2", "-t", "#", "-E", "-d"});
    EXPECT_NE(answer.out.find("Subscribed (mid: 1): 0"), std::string::npos) << answer.out << answer.err;
  }
  EXPECT_EQ(counter("subscriptions_refused"), 3U);
}

TEST_F(MqttListenerTest, Subscriber_IsRefusedOnlyAnInvalidFilter_AndReceivesNothing) {
  run();
  MqttSocket client = logged_in();
  client.send_packet(MqttSubscribe{1, {{"pump/+"}, {"a/#/b"}}});
  EXPECT_EQ(client.read_as<MqttSuback>(), (MqttSuback{1, {MqttReason::success, MqttReason::topic_filter_invalid}}));
  client.publish(reading(2), "1");
  EXPECT_EQ(client.read_ack(), 2);
  client.send_packet(MqttUnsubscribe{3, {"pump/+"}});
  EXPECT_EQ(client.read_as<MqttUnsuback>(), (MqttUnsuback{3, {MqttReason::success}}));
}

class MqttWillTest : public MqttListenerTest {
 protected:
  static constexpr const char* kKeepWills = "keep_wills = true\n";

  // The will's payload is the client id.
  static MqttConnect with_will(const std::string& id, std::uint32_t delay_seconds = 0) {
    MqttConnect request = lasting(id);
    request.will = MqttWill{"pump/LWT", id, 1, true, delay_seconds};
    return request;
  }
  bool has_connections(std::uint64_t count) const {
    return eventually([&] { return counter("connections") == count; });
  }
  // Any will that is due is stored before the last one, which is left out.
  Texts payloads_before_another_will() {
    logged_in(with_will("last"));
    EXPECT_TRUE(eventually([&] { return std::ranges::count(payloads(), "last") == 1; }));
    Texts texts = payloads();
    std::erase(texts, "last");
    return texts;
  }
};

TEST_F(MqttWillTest, KilledClient_LeavesItsWillWithFlagAndProperties) {
  run(kKeepWills);
  const Texts versions{"31", "311", "5"};
  for (std::size_t i = 0; i < versions.size(); ++i) {
    Texts arguments{"-V",    versions[i],      "-t",        "cmnd/#",       "--will-topic",
                    "p/LWT", "--will-payload", versions[i], "--will-retain"};
    if (versions[i] == "5") arguments.insert(arguments.end(), {"-D", "will", "user-property", "Unit", "bar"});
    std::make_unique<MosquittoSub>(port_, arguments).reset();
    ASSERT_TRUE(eventually([&] { return stored().size() == i + 1; }));
  }
  EXPECT_EQ(payloads(), versions);
  const Envelope last = stored().back().envelope;
  EXPECT_EQ(last.subject, "p.LWT");
  EXPECT_EQ(last.headers, (std::vector<Header>{{"Unit", "bar"}, {"Holdfast-Retain", "1"}}));
}

TEST_F(MqttWillTest, SilenceBadInputAndDisconnectWithWill_StoreIt_AfterTheClientsMessages) {
  run(kKeepWills);
  const MqttSocket leaving = logged_in(with_will("leaves"));
  leaving.publish(reading(0, 0), "Online");
  leaving.send_packet(MqttDisconnect{MqttReason::disconnect_with_will});
  ASSERT_TRUE(has_taken(2));
  const MqttSocket broken = logged_in(with_will("broken"));
  broken.send_packet(MqttPingresp{});
  ASSERT_TRUE(has_taken(3));
  MqttConnect request = with_will("silent");
  request.keep_alive_seconds = 1;
  EXPECT_TRUE(logged_in(request).is_closed_next());
  EXPECT_EQ(payloads_before_another_will(), (Texts{"Online", "leaves", "broken", "silent"}));
}

TEST_F(MqttWillTest, NormalDisconnectDeclinedMessageAndBridgeNotice_StoreNone) {
  start(kKeepWills);
  ASSERT_EQ(mosquitto_pub(port_, {"-t", "$SYS/broker/connection/a/state", "-m", "1", "--will-topic", "polite"}), 0);
  logged_in({.will = MqttWill{"$SYS/broker/connection/a/state", "0"}});
  source_->pause(true);
  {
    MqttSocket declined = logged_in(with_will("declined"));
    declined.publish(reading(1), "1");
    ASSERT_TRUE(declined.is_closed_next());
  }
  ASSERT_TRUE(has_connections(0));
  run_intake();
  EXPECT_EQ(payloads_before_another_will(), Texts{});
}

TEST_F(MqttWillTest, Stop_StoresNone) {
  run(kKeepWills);
  MqttSocket client = logged_in(with_will("alive"));
  source_->interrupt();
  ASSERT_TRUE(client.is_closed_next());
  run(kKeepWills);
  EXPECT_EQ(payloads_before_another_will(), Texts{});
}

TEST_F(MqttWillTest, ReplacedConnection_StoresNoneAfterTheNewOnline) {
  run(kKeepWills);
  auto old = std::make_unique<MqttSocket>(logged_in(with_will("pump")));
  MqttSocket client = logged_in(with_will("pump"));
  old.reset();
  client.publish(reading(1), "Online");
  ASSERT_EQ(client.read_ack(), 1);
  EXPECT_EQ(payloads_before_another_will(), Texts{"Online"});
}

TEST_F(MqttWillTest, WhileTheSpoolIsFull_ItWaits_UnlessTheClientReturns) {
  start(kKeepWills);
  source_->pause(true);
  logged_in(with_will("returns"));
  logged_in(with_will("dead"));
  ASSERT_TRUE(has_connections(0));
  const MqttSocket back = logged_in(with_will("returns"));
  run_intake();
  ASSERT_TRUE(has_taken(1));
  EXPECT_EQ(payloads_before_another_will(), Texts{"dead"});
  EXPECT_EQ(counter("qos0_dropped"), 0U);
}

TEST_F(MqttWillTest, Delay_LastsNoLongerThanTheSession) {
  run(kKeepWills);
  logged_in(with_will("later", 3600));
  MqttConnect request = with_will("soon", 3600);
  request.session_expiry_seconds = 1;
  logged_in(request);
  ASSERT_TRUE(has_taken(1));
  EXPECT_EQ(payloads_before_another_will(), Texts{"soon"});
}

TEST_F(MqttWillTest, OversizeWill_IsCounted) {
  run(std::string(kKeepWills) + "max_body_bytes = 1024");
  logged_in(with_will(std::string(1025, 'x')));
  EXPECT_TRUE(eventually([&] { return counter("wills_dropped") == 1; }));
  EXPECT_EQ(payloads_before_another_will(), Texts{});
}

TEST_F(MqttListenerTest, MosquittoPub_FailsWhileTheSpoolIsFull_AndForAnOversizeMessage) {
  start("max_body_bytes = 1024");
  for (const char* version : {"311", "5"})
    EXPECT_NE(mosquitto_pub(port_, {"-V", version, "-q", "1", "-t", "a", "-m", std::string(1025, 'x')}), 0) << version;
  EXPECT_EQ(refused("too_large"), 2U);
  source_->pause(true);
  for (const char* version : {"31", "311", "5"}) {
    for (const char* qos : {"1", "2"})
      EXPECT_NE(mosquitto_pub(port_, {"-V", version, "-q", qos, "-t", "a", "-m", "lost"}), 0) << version << " " << qos;
  }
  EXPECT_GE(refused("not_accepting"), 6U);
  run_intake();
  ASSERT_TRUE(
      eventually([&] { return mosquitto_pub(port_, {"-q", "1", "-t", "a", "-m", std::string(1024, 'x')}) == 0; }));
  EXPECT_EQ(payloads(), Texts{std::string(1024, 'x')});
}

TEST_F(MqttListenerTest, OversizeMessage_IsMissedInput_UnlessProducersRetry) {
  for (const bool retries : {false, true}) {
    run(fmt::format("max_body_bytes = 1024\nproducers_retry = {}", retries));
    MqttSocket client = logged_in();
    client.publish(reading(0, 0), std::string(1025, 'x'));
    EXPECT_TRUE(reports_dropped(1)) << "nobody resends at QoS 0";
    client.publish(reading(1), std::string(1025, 'x'));
    ASSERT_TRUE(eventually([&] { return refused("too_large") == 2; }));
    EXPECT_EQ(source_->status().missed.requests, retries ? 0U : 2U);
  }
}

TEST_F(MqttListenerTest, Paho_InThreeVersions_ResendsWhatAFullSpoolDidNotTake) {
  start();
  source_->pause(true);
  std::array<Program, 3> clients;
  start_paho(clients[0], {"--protocol", "31", "--first", "1", "--count", "30"});
  start_paho(clients[1], {"--protocol", "311", "--first", "31", "--count", "30", "--qos", "2"});
  start_paho(clients[2], {"--protocol", "5", "--first", "61", "--count", "30"});
  ASSERT_TRUE(eventually([&] { return counter("lasting_sessions") == 3 && refused("not_accepting") >= 9; }))
      << paho_log();
  run_intake();
  for (Program& client : clients) ASSERT_EQ(client.wait(kPatience), 0) << paho_log();
  const Texts all = payloads();
  EXPECT_EQ(std::set(all.begin(), all.end()).size(), 90U);
}

TEST_F(MqttListenerTest, Paho_BeyondReceiveMaximum_IsSlowedAndNotDisconnected) {
  constexpr std::size_t kCount = 3 * std::size_t{kListenerReceiveMaximum};
  start();
  Program paho;
  start_paho(paho, {"--count", std::to_string(kCount), "--in-flight", std::to_string(kCount)});
  std::vector<Incoming> held;
  const auto pull = [&] {
    for (Incoming& one : *source_->pull(kCount, 1ms)) held.push_back(std::move(one));
    return held.size();
  };
  ASSERT_TRUE(eventually([&] { return pull() >= kListenerReceiveMaximum; })) << paho_log();
  EXPECT_TRUE(stays([&] { return pull() == kListenerReceiveMaximum; }, 300ms)) << held.size();
  ASSERT_TRUE(source_->acknowledge(held).ok());
  run_intake();
  ASSERT_EQ(paho.wait(kPatience), 0) << paho_log();
  EXPECT_EQ(stored().size(), kCount - kListenerReceiveMaximum) << "a disconnect would have caused repeats";
  EXPECT_TRUE(source_->status().refused_requests.empty());
}

TEST_F(MqttListenerTest, Paho_KeepsAnOversizeMessage_WhichBlocksNoOther_AndArrivesOnceTheLimitIsRaised) {
  run("max_body_bytes = 1024");
  Program paho;
  start_paho(paho, {"--protocol", "311", "--count", "50", "--large-first", "2000"});
  ASSERT_TRUE(has_taken(50)) << paho_log();
  EXPECT_TRUE(has_alert("source_requests_refused"));
  EXPECT_TRUE(paho.running());
  run("max_body_bytes = 2048");
  ASSERT_EQ(paho.wait(kPatience), 0) << paho_log();
  EXPECT_EQ(std::ranges::count(payloads(), std::string(2000, 'x')), 1);
}

TEST_F(MqttListenerTest, Bridges_ResendAfterAFullSpool_AndTheirNoticesAreSkipped) {
  start();
  std::deque<Mosquitto> brokers;
  const Texts versions{"mqttv31", "mqttv311", "mqttv50"};
  for (const std::string& version : versions) brokers.emplace_back(bridge(version, "topic # out 1\ntopic in/# in 1"));
  ASSERT_TRUE(eventually([&] { return counter("bridge_notices") >= 3 && counter("subscriptions_refused") >= 3; }))
      << brokers.back().log();
  source_->pause(true);
  std::set<std::string> sent;
  for (const Mosquitto& broker : brokers) {
    std::string lines;
    for (int i = 0; i < 100; ++i) lines += *sent.insert(fmt::format("{} {}", broker.port(), i)).first + '\n';
    ASSERT_EQ(mosquitto_pub(broker.port(), {"-q", "1", "-t", "pump/7", "-l"}, lines), 0);
  }
  ASSERT_TRUE(eventually([&] { return refused("not_accepting") >= 3; }));
  run_intake();
  ASSERT_TRUE(has_taken(sent.size())) << brokers.back().log();
  const Texts all = payloads();
  EXPECT_EQ(std::set(all.begin(), all.end()), sent);
  EXPECT_EQ(source_->status().refused_requests.size(), 1U);
}

TEST_F(MqttListenerTest, Bridge_RepeatsARetainedMessageAtEachConnection_WhichIsSkipped) {
  for (const char* version : {"mqttv311", "mqttv50"}) {
    run();
    const std::size_t before = stored().size();
    MosquittoOptions options = bridge(version);
    options.persistence = true;
    options.extra.insert(0, "log_type all\n");
    Mosquitto broker(options);
    const auto publish = [&] { return mosquitto_pub(broker.port(), {"-q", "1", "-r", "-t", "pump/7", "-m", "on"}); };
    ASSERT_TRUE(eventually([&] { return counter("bridge_notices") > 0; }));
    ASSERT_EQ(publish(), 0);
    ASSERT_TRUE(has_taken(before + 1));
    for (std::size_t restart = 0; restart < 2; ++restart) {
      // For each notice, message and replay. Otherwise the broker would resend them.
      ASSERT_TRUE(eventually([&] { return all_matches(broker.log(), "Received PUBACK").size() >= 2 + (3 * restart); }));
      broker.stop();
      run();
      broker.start();
      ASSERT_TRUE(eventually([&] { return counter("retained_skipped") == 2; })) << version;
      EXPECT_EQ(stored().size(), before + 1);
    }
    ASSERT_EQ(publish(), 0);
    EXPECT_TRUE(has_taken(before + 2)) << "an equal live message is a new reading";
  }
}

// The ids are those of Mosquitto 2.0 after an outage.
TEST_F(MqttListenerTest, BridgesBacklog_IsStored_EvenIfItEqualsTheLastRetainedMessage) {
  run();
  const auto connect_and_publish = [&](std::uint16_t notice, const std::vector<std::pair<int, const char*>>& messages) {
    MqttSocket client = logged_in({.client_id = "bridge"});
    client.publish({.topic = "$SYS/broker/connection/bridge/state", .qos = 1, .packet_id = notice}, "1");
    ASSERT_EQ(client.read_ack(), notice);
    for (const auto& [id, payload] : messages) {
      MqttPublish retained = reading(id);
      retained.retain = true;
      client.publish(retained, payload);
      ASSERT_EQ(client.read_ack(), id);
    }
  };
  connect_and_publish(1, {{3, "20"}});
  connect_and_publish(8, {{4, "20"}, {5, "20"}, {6, "21"}, {10, "21"}, {7, "21"}});
  std::string payloads;
  for (const DueRecord& record : stored()) payloads += std::string(as_text(record.envelope.payload)) + ' ';
  EXPECT_EQ(payloads, "20 20 20 21 ");
}

TEST_F(MqttListenerTest, EqualRetainedMessage_IsStored_FromADevice_AndAfterABridgesReplays) {
  run();
  MqttPublish retained = reading(5);
  retained.retain = true;
  for (const char* id : {"device", "device", "bridge", "bridge"}) {
    MqttSocket client = logged_in({.client_id = id});
    const std::size_t before = stored().size();
    if (id == std::string_view("bridge")) {
      client.publish({.topic = "$SYS/broker/connection/bridge/state", .qos = 1, .packet_id = 3}, "1");
      ASSERT_EQ(client.read_ack(), 3);
    }
    client.publish(reading(4), "live");
    client.publish(retained, "on");
    ASSERT_EQ(client.read_ack(), 4);
    ASSERT_EQ(client.read_ack(), 5);
    EXPECT_EQ(stored().size(), before + 2) << id;
  }
}

TEST_F(MqttListenerTest, Resend_IsAcknowledgedOnlyAfterItsFirstCopyIsSynced_AndIsNoSecondRecord) {
  start();
  MqttSocket first = logged_in({.client_id = "pump"});
  for (int id = 1; id <= 20; ++id) first.publish(reading(id), "1");
  first.send_packet(MqttPingreq{});
  ASSERT_TRUE(first.read_as<MqttPingresp>().has_value());
  MqttPublish again = reading(20);
  again.dup = true;
  MqttSocket second = logged_in({.client_id = "pump"});
  second.publish(again, "1");
  EXPECT_TRUE(stays([&] { return !second.has_input(); }, 100ms));
  run_intake();
  EXPECT_EQ(second.read_ack(), 20);
  ASSERT_EQ(stored().size(), 20U);
  EXPECT_EQ(find_header(stored().back().envelope, "Holdfast-Client-Id"), "pump");

  MqttSocket other = logged_in({.client_id = "other"});
  other.publish(again, "1");
  EXPECT_EQ(other.read_ack(), 20);
  EXPECT_EQ(stored().size(), 21U);
}

TEST_F(MqttListenerTest, MessagesAtTheLimits_AreStored_AndLargerOnesAreQuarantinedOrRefused) {
  run();
  MqttSocket client = logged_in(lasting("camera"));
  client.publish({.topic = std::string(4096, 't')}, std::string(3 * kOneMebibyte / 2, 'x'));
  client.publish({.topic = std::string(4097, 't'), .qos = 1, .packet_id = 1}, "long");
  MqttPublish heavy = reading(2);
  heavy.properties.user.assign(2, {"name", std::string(33'000, 'v')});
  client.publish(heavy, "heavy");
  client.publish(reading(3), "next");
  EXPECT_EQ(client.read_ack(), 1);
  const auto refusal = client.read_as<MqttAck>();
  ASSERT_TRUE(refusal && is_failure(refusal->reason));
  EXPECT_EQ(refusal->reason_string, "the properties exceed 64 KiB");
  EXPECT_EQ(client.read_ack(), 3);
  EXPECT_EQ(refused("too_large"), 1U);
  EXPECT_EQ(stored().size(), 2U);
  const auto quarantined = world_.spool->list_quarantine(0, 10);
  ASSERT_EQ(quarantined->size(), 1U);
  EXPECT_EQ(quarantined->front().reason, Reason::too_large);
}

TEST_F(MqttListenerTest, OwnTarget_IsRefusedInEachVersion_UnderAnAliasAndThroughARelay) {
  run();
  const TcpRelay relay(port_);
  const DueRecord record = note_own_record("gen:s:1");
  const Delivery delivery{&record, wire_key(record.key)};
  for (const MqttVersion version : {MqttVersion::v3_1_1, MqttVersion::v5}) {
    for (const MqttUrl& url : {MqttUrl{false, "127.1", static_cast<std::uint16_t>(port_)},
                               MqttUrl{false, "127.0.0.1", static_cast<std::uint16_t>(relay.port())}}) {
      SCOPED_TRACE(fmt::format("{} under {}", url.text(), mqtt_version_text(version)));
      MqttTargetOptions options;
      options.site = "s";
      options.client.url = url;
      options.client.protocol = version;
      options.client.client_id = "own";
      MqttTarget target(options);
      int outcomes = 0;
      const Result<void> result = target.deliver({&delivery, 1}, [&](std::size_t, const Outcome&) { ++outcomes; });
      ASSERT_FALSE(result.ok());
      EXPECT_TRUE(has_code(result.error(), "loops_back")) << result.error().text;
      EXPECT_EQ(outcomes, 0);
    }
  }
  EXPECT_EQ(payloads(), Texts{});
  EXPECT_EQ(refused("own_target"), 4U);
}

TEST_F(MqttListenerTest, ClientWithTheIdOfATargetThatGoesElsewhere_IsAccepted) {
  run();
  const Mosquitto broker;
  MqttTargetOptions options;
  options.client.url = {false, "127.0.0.1", static_cast<std::uint16_t>(broker.port())};
  options.client.client_id = "shared";
  MqttTarget target(options);
  ASSERT_TRUE(target.probe().ok());
  EXPECT_EQ(MqttSocket(port_).log_in({.client_id = "shared"}).reason, MqttReason::success);
}

TEST_F(MqttListenerTest, ClientWithTheIdOfATargetThatCannotOpenItsLink_IsAccepted) {
  run();
  const OddPeer silent("");  // never answers the TLS handshake
  const std::string url = silent.url();
  MqttTargetOptions options;
  options.client.url = {true, "127.0.0.1", static_cast<std::uint16_t>(std::stoi(url.substr(url.rfind(':') + 1)))};
  options.client.client_id = "shared";
  options.client.connect_timeout = kPatience;
  MqttTarget target(options);
  auto probed = std::async(std::launch::async, [&] { return target.probe().ok(); });
  EXPECT_TRUE(eventually([&] { return silent.accepted() > 0; }));
  EXPECT_EQ(MqttSocket(port_).log_in({.client_id = "shared"}).reason, MqttReason::success);
  EXPECT_EQ(probed.wait_for(0s), std::future_status::timeout);
  target.interrupt();
  EXPECT_FALSE(probed.get());
}

TEST_F(MqttListenerTest, OwnOutputFromAGateway_IsNotAcknowledged_SoItsTargetKeepsItAndNamesTheLoop) {
  run();
  const DueRecord record = note_own_record("gen:s:1");
  MqttSocket gateway = logged_in();
  for (int attempt = 1; attempt <= 2; ++attempt) {
    MqttPublish echo = reading(attempt);
    echo.properties.user.push_back({"Idempotency-Key", wire_key(record.key)});
    ASSERT_TRUE(gateway.publish(echo, "1"));
    const Outcome outcome = outcome_of_puback(gateway.read_as<MqttAck>().value_or(MqttAck{}), false);
    EXPECT_EQ(outcome.kind, OutcomeKind::hold_lane);
    EXPECT_STREQ(outcome.state, "loops_back");
  }
  EXPECT_EQ(payloads(), Texts{});
  EXPECT_EQ(refused("own_output"), 2U);
  SourceStatus status;
  intake_->report_loop(status, 1h);
  EXPECT_NE(status.alerts.at(0).action.find("`url`"), std::string::npos);
}

TEST_F(MqttListenerTest, OwnOutputThroughABridge_IsDeliveredAndSkipped_AndBlocksNoOtherMessage) {
  constexpr std::uint64_t kRecords = 30;  // more than the bridge keeps in flight
  run();
  const Mosquitto broker(bridge("mqttv50"));
  ASSERT_TRUE(eventually([&] { return counter("bridge_notices") > 0; }));
  ASSERT_EQ(mosquitto_pub(broker.port(), {"-q", "1", "-t", "pump/7", "-m", "first"}), 0);
  ASSERT_TRUE(has_taken(1));
  for (std::uint64_t number = 0; number < kRecords; ++number)
    EXPECT_EQ(publish_own_record(broker.port(), fmt::format("gen:s:{}", number)), OutcomeKind::delivered);
  ASSERT_EQ(mosquitto_pub(broker.port(), {"-q", "1", "-t", "pump/7", "-m", "last"}), 0);
  ASSERT_TRUE(has_taken(2)) << broker.log();
  EXPECT_EQ(payloads(), (Texts{"first", "last"}));
  EXPECT_TRUE(eventually([&] { return refused("own_output") == kRecords; }));
}

TEST_F(MqttListenerTest, Qos0Message_ThatIsOversizeUnroutableOrIncomplete_IsReportedAsDropped) {
  world_.options.limits.quarantine_max_bytes = 1;
  run("max_body_bytes = 1024", "pump.>");
  MqttSocket client = logged_in();
  client.publish(reading(0, 0), std::string(1025, 'x'));
  EXPECT_TRUE(reports_dropped(1));
  client.publish({.topic = "valve/1"}, "a");
  EXPECT_TRUE(reports_dropped(2));
  logged_in().send(client.encode(reading(0, 0), "half").substr(0, 8));
  EXPECT_TRUE(reports_dropped(3));
}

TEST_F(MqttListenerTest, Qos0Messages_OnAConnectionThatIsClosing_AreReportedAsDropped) {
  start();
  source_->pause(true);
  MqttSocket client = logged_in();
  const std::string lost = client.encode(reading(0, 0), "lost");
  client.send(client.encode(reading(1), "resent") + lost + client.encode(reading(2), "resent") + lost);
  ASSERT_TRUE(client.is_closed_next());
  EXPECT_TRUE(reports_dropped(2));
}

TEST_F(MqttListenerTest, Qos0Message_ThatFollowsTheEndOfATlsConnection_IsReportedAsDropped) {
  CertificateAuthority authority;
  const auto pair = authority.issue("device", "IP:127.0.0.1");
  start(fmt::format("tls_cert = \"{}\"\ntls_key = \"{}\"", pair.certificate, pair.key));
  source_->pause(true);
  MqttClientOptions options;
  options.url = {true, "127.0.0.1", static_cast<std::uint16_t>(port_)};
  options.tls_ca = authority.ca();
  MqttConnection client(options);
  ASSERT_TRUE(client.connect().ok());
  // The second is too large for the read that brings the first, so the third is read after the output has ended.
  append_mqtt(client.output(), client.version(), reading(1), as_bytes("resent"));
  append_mqtt(client.output(), client.version(), reading(2), as_bytes(std::string(40'000, 'x')));
  append_mqtt(client.output(), client.version(), reading(0, 0), as_bytes("lost"));
  ASSERT_TRUE(client.flush().ok());
  EXPECT_TRUE(reports_dropped(1));
}

TEST_F(MqttListenerTest, Qos0Messages_ThatAStopDiscards_AreReportedOnceAtTheNextStart) {
  constexpr std::uint64_t kCount = 3 * std::uint64_t{kListenerReceiveMaximum};  // some are queued, and some unread
  start();
  MqttSocket client = logged_in();
  std::string flood;
  for (std::uint64_t i = 0; i < kCount; ++i) flood += client.encode(reading(0, 0), "a");
  client.send(flood);
  const std::vector<Incoming> committed = *source_->pull(10, kPatience);
  ASSERT_EQ(source_->pull(1, kPatience)->size(), 1U);
  source_->interrupt();
  ASSERT_TRUE(source_->acknowledge(committed).ok());
  start();
  EXPECT_TRUE(reports_dropped(kCount - committed.size()));
  EXPECT_EQ(source_->status().finds, 1U);
  start();
  EXPECT_EQ(counter("qos0_dropped"), 0U);
}

TEST(Qos0Scanner, PacketsInPiecesOfAnySize_AreCountedOnce) {
  std::string bytes;
  append_mqtt(bytes, MqttConnect{});
  for (const int qos : {0, 1, 0, 2, 0}) {
    MqttPublish packet = reading(1, static_cast<std::uint8_t>(qos));
    packet.retain = bytes.size() > 400;
    append_mqtt(bytes, MqttVersion::v5, packet, as_bytes(std::string(200, '0')));  // '0' is also a PUBLISH's first byte
    append_mqtt(bytes, MqttVersion::v5, MqttPingreq{});
  }
  for (std::size_t piece = 1; piece <= bytes.size(); ++piece) {
    Qos0Scanner scanner;
    std::uint64_t count = 0;
    for (std::size_t at = 0; at < bytes.size(); at += piece) count += scanner.scan(bytes.substr(at, piece));
    ASSERT_EQ(count, 3U) << piece;
  }
  EXPECT_EQ(Qos0Scanner().scan("\xc0\x80\x80\x80\x80" + bytes), 0U);
}

TEST_F(MqttListenerTest, Acknowledgements_ComeOnlyAfterTheCommit_InOrder_AndShareOneSync) {
  start();
  MqttSocket first = logged_in(), second = logged_in({}, MqttVersion::v3_1_1);
  first.publish(reading(9), "a");
  first.publish({.topic = "$SYS/broker/connection/b/state", .qos = 1, .packet_id = 3}, "1");
  // A response to a ping shows that the message before it has been read.
  second.publish(reading(5, 2), "b");
  second.send_packet(MqttPingreq{});
  ASSERT_TRUE(second.read_as<MqttPingresp>().has_value());
  second.send_packet(MqttAck{MqttAckType::pubrel, 5});
  logged_in();
  EXPECT_TRUE(stays([&] { return !first.has_input() && !second.has_input(); }, 200ms));
  ASSERT_EQ(*intake_->step(1h, kPatience), IntakeRound::took);
  EXPECT_EQ(stored().size(), 2U);
  EXPECT_EQ(first.read_ack(), 9);
  EXPECT_EQ(first.read_ack(), 3);
  EXPECT_EQ(second.read_ack(MqttAckType::pubrec), 5);
  EXPECT_EQ(second.read_ack(MqttAckType::pubcomp), 5);
}

TEST_F(MqttListenerTest, PowerCutAtEveryStep_LosesNoAcknowledgedMessage) {
  Texts acknowledged;
  for (std::uint64_t step = 1; step <= 3; ++step) {
    start();
    MqttSocket client = logged_in();
    for (int id = 1;; ++id) {
      const std::string payload = fmt::format("{} {}", step, id);
      // The first commit of a run has further steps, which the spool's own tests cover.
      if (id == 2) world_.fs.fail_at(world_.fs.steps() + step, {FaultKind::power_cut, true, false});
      client.publish(reading(id, id % 2 == 0 ? 2 : 1), payload);
      const bool has_power = intake_->step(1h, kPatience).ok();
      if (!has_power) source_.reset();
      if (client.read_as<MqttAck>()) acknowledged.push_back(payload);
      if (!has_power) break;
    }
    world_.forget();
    world_.fs.lose_power(Loss::drop_all);
    world_.fs.clear_faults();
    ASSERT_TRUE(world_.open()) << world_.last_error;
    const Texts kept = payloads();
    for (const std::string& payload : acknowledged) ASSERT_EQ(std::ranges::count(kept, payload), 1) << payload;
  }
  EXPECT_GE(acknowledged.size(), 3U);
}

TEST_F(MqttListenerTest, Qos2Repeat_IsStoredOnceUntilItsRelease_AlsoAfterARestart) {
  start();
  MqttPublish repeat = reading(1, 2);
  repeat.dup = true;
  MqttSocket first = logged_in(lasting("pump"));
  first.publish(reading(1, 2), "a");
  first.send_packet(MqttPingreq{});
  ASSERT_TRUE(first.read_as<MqttPingresp>().has_value());
  MqttSocket second = logged_in(lasting("pump"));
  second.publish(repeat, "a");
  EXPECT_TRUE(stays([&] { return !second.has_input(); }, 100ms)) << "the original is not synced yet";
  run_intake();
  EXPECT_EQ(second.read_ack(MqttAckType::pubrec), 1);
  EXPECT_EQ(payloads(), Texts{"a"});

  // A client that has lost its state uses the id again.
  second.publish(reading(1, 2), "a");
  EXPECT_EQ(second.read_ack(MqttAckType::pubrec), 1);
  second.publish(repeat, "other content");
  EXPECT_EQ(second.read_ack(MqttAckType::pubrec), 1);
  second.send_packet(MqttAck{MqttAckType::pubrel, 1});
  EXPECT_EQ(second.read_ack(MqttAckType::pubcomp), 1);
  second.publish(repeat, "other content");
  EXPECT_EQ(second.read_ack(MqttAckType::pubrec), 1);
  EXPECT_EQ(stored().size(), 4U);

  run();
  MqttSocket third = logged_in(lasting("pump"));
  third.send_packet(MqttAck{MqttAckType::pubrel, 2});
  EXPECT_EQ(third.read_ack(MqttAckType::pubcomp), 2);
  third.publish(repeat, "other content");
  EXPECT_EQ(third.read_ack(MqttAckType::pubrec), 1);
  EXPECT_EQ(stored().size(), 4U);
}

TEST_F(MqttListenerTest, DeclinedQos2Message_IsStoredWhenItIsResent) {
  start();
  MqttSocket first = logged_in(lasting("pump"));
  first.publish(reading(1, 2), "a");
  ASSERT_TRUE(source_->decline(*source_->pull(1, kPatience), "full"));
  EXPECT_TRUE(first.is_closed_next());
  run_intake();
  MqttSocket second = logged_in(lasting("pump"));
  second.publish(reading(1, 2), "a");
  EXPECT_EQ(second.read_ack(MqttAckType::pubrec), 1);
  EXPECT_EQ(payloads(), Texts{"a"});
}

TEST_F(MqttListenerTest, SessionPresent_IsTrueExactlyForALastingSession_AlsoAfterARestart) {
  start();
  const auto is_present = [&](const MqttConnect& request, MqttVersion version = MqttVersion::v5) {
    MqttSocket client(port_, version);
    const MqttConnack reply = client.log_in(request);
    EXPECT_EQ(reply.reason, MqttReason::success);
    return reply.session_present;
  };
  for (const char* id : {"kept", "cleaned", "ended"}) EXPECT_FALSE(is_present(lasting(id)));
  EXPECT_TRUE(std::filesystem::exists(directory_ / source_state_name("devices")));
  EXPECT_FALSE(is_present(lasting("old"), MqttVersion::v3_1_1));
  EXPECT_FALSE(is_present(lasting("brief", 0)));
  EXPECT_FALSE(is_present({.client_id = "cleaned"}));
  MqttSocket leaving = logged_in(lasting("ended"));
  leaving.send_packet(MqttDisconnect{.session_expiry_seconds = 0});
  ASSERT_TRUE(leaving.is_closed_next());
  start();
  EXPECT_EQ(counter("lasting_sessions"), 2U);
  EXPECT_TRUE(is_present(lasting("kept")));
  EXPECT_TRUE(is_present(lasting("old"), MqttVersion::v3_1_1));
  for (const char* id : {"cleaned", "ended", "brief", "new"}) EXPECT_FALSE(is_present(lasting(id))) << id;
  EXPECT_FALSE(is_present({.client_id = "kept", .session_expiry_seconds = 60}));
}

TEST_F(MqttListenerTest, SecondConnectionWithOneId_EndsTheFirst_AndRaisesAnAlertWhenRepeated) {
  run("max_connections = 1");
  MqttSocket current = logged_in({.client_id = "pump"});
  for (int i = 0; i < 10; ++i) {
    current.publish(reading(0, 0), "a");
    MqttSocket next = logged_in({.client_id = "pump"});
    EXPECT_EQ(current.read_as<MqttDisconnect>(), MqttDisconnect{MqttReason::session_taken_over});
    current = std::move(next);
  }
  EXPECT_TRUE(has_taken(10));
  EXPECT_EQ(refused("client_id_in_use"), 10U);
  EXPECT_TRUE(has_alert("source_requests_refused"));
}

TEST_F(MqttListenerTest, EmptyClientId_GetsOneAssigned_UnlessAnOldClientWantsALastingSession) {
  start();
  const std::string id = MqttSocket(port_).log_in(lasting("")).assigned_client_id;
  ASSERT_FALSE(id.empty());
  EXPECT_TRUE(MqttSocket(port_).log_in(lasting(id)).session_present);
  EXPECT_EQ(MqttSocket(port_, MqttVersion::v3_1_1).log_in(lasting("")).reason, MqttReason::client_id_not_valid);
  EXPECT_EQ(MqttSocket(port_).log_in({.authentication_method = "SCRAM"}).reason, MqttReason::bad_authentication_method);
  EXPECT_EQ(refused("unsupported"), 2U);
}

TEST_F(MqttListenerTest, FullSpool_AcknowledgesWhatIsStored_ThenClosesWithoutACode_AndCountsLostQos0) {
  world_.options.limits.max_records = 10;
  start();
  MqttSocket client = logged_in();
  int accepted = 0;
  for (; accepted < 100; ++accepted) {
    client.publish(reading(accepted + 1), "a");
    ASSERT_TRUE(eventually([&] { return !intake_->step(1h, 1ms).ok() || client.has_input(); }, kPatience, 0s));
    const std::optional<MqttPacket> reply = client.read();
    if (!reply) break;
    ASSERT_EQ(*reply, MqttPacket(MqttAck{MqttAckType::puback, static_cast<std::uint16_t>(accepted + 1)}));
    ASSERT_TRUE(world_.maintain());
  }
  EXPECT_EQ(refused("not_accepting"), 1U);
  EXPECT_FALSE(has_alert("source_requests_refused")) << "the spool has an alert of its own";
  run_intake();
  client = logged_in();
  for (int i = 0; i < 3; ++i) client.publish(reading(0, 0), "lost");
  EXPECT_TRUE(eventually([&] { return refused("dropped") == 3; }));
  EXPECT_TRUE(reports_dropped(3));
  stop_intake();
  EXPECT_EQ(world_.deliver(world_.hub), accepted);
  ASSERT_TRUE(world_.settle_down());
  ASSERT_TRUE(intake_->step(1h, 0s).ok());
  run_intake();
  client.publish(reading(1), "b");
  EXPECT_EQ(client.read_ack(), 1);
  EXPECT_EQ(payloads(), Texts{"b"});
}

TEST_F(MqttListenerTest, UnroutedMessage_IsAcknowledgedOnlyIfTheQuarantineTakesIt) {
  world_.options.limits.quarantine_max_bytes = 1;
  start("", "pump.>");
  MqttSocket client = logged_in();
  client.send(client.encode({.topic = "valve/1", .qos = 1, .packet_id = 1}, "a") + client.encode(reading(2), "b"));
  run_intake();
  EXPECT_EQ(client.read_ack(), 2);
  EXPECT_TRUE(client.is_closed_next());
  stop_intake();
  ASSERT_TRUE(world_.close());
  world_.forget();
  world_.options.limits.quarantine_max_bytes = kOneMebibyte;
  run("", "pump.>");
  client = logged_in();
  client.publish({.topic = "valve/1", .qos = 1, .packet_id = 1}, "a");
  EXPECT_EQ(client.read_ack(), 1);
  EXPECT_EQ(world_.spool->status().quarantined, 1U);
}

TEST_F(MqttListenerTest, Stop_SendsTheLastAcknowledgements_EvenWithUnreadInput) {
  start();
  MqttSocket client = logged_in();
  std::string flood;
  for (int id = 1; id <= 3000; ++id) flood += client.encode(reading(id), "a");
  client.send(flood);
  const std::vector<Incoming> committed = *source_->pull(100, kPatience);
  source_->interrupt();
  ASSERT_TRUE(source_->acknowledge(committed).ok());
  std::size_t acknowledged = 0;
  while (client.read_ack() != 0) ++acknowledged;
  EXPECT_EQ(acknowledged, committed.size());
  EXPECT_TRUE(source_->status().refused_requests.empty());
}

TEST_F(MqttListenerTest, ClientThatHasClosedItsOutput_StillGetsItsAcknowledgement) {
  start();
  MqttSocket client = logged_in();
  client.publish(reading(1), "a");
  ::shutdown(client.descriptor(), SHUT_WR);
  ASSERT_TRUE(eventually([&] { return counter("connections") == 0; }));
  run_intake();
  EXPECT_EQ(client.read_ack(), 1);
  EXPECT_TRUE(client.is_closed_next());
}

TEST_F(MqttListenerTest, RevokedToken_EndsAnOpenConnection_AndAnUnreadableFileHoldsTheSource) {
  const std::string file = directory_ / "tokens";
  std::ofstream(file) << "a secret-a\nb secret-b\n";
  run(fmt::format("token_file = \"{}\"", file));
  const MqttConnect as_a{.client_id = "one", .user = "a", .password = "secret-a"};
  MqttSocket a = logged_in(as_a), b = logged_in({.client_id = "one", .user = "b", .password = "secret-b"});
  std::ofstream(file) << "a secret-a\n";
  a.publish(reading(1), "a");
  EXPECT_EQ(a.read_ack(), 1) << "another token's client id does not replace this connection";
  b.publish(reading(1), "b");
  EXPECT_EQ(b.read_as<MqttDisconnect>(), MqttDisconnect{MqttReason::not_authorized});
  EXPECT_EQ(refused("unauthorized"), 1U);

  std::filesystem::remove(file);
  a.publish(reading(2), "c");
  EXPECT_TRUE(a.is_closed_next());
  EXPECT_EQ(MqttSocket(port_).log_in(as_a).reason, MqttReason::unspecified_error) << "no CONNACK";
  EXPECT_EQ(source_->status().state, SourceState::held);
  std::ofstream(file) << "a secret-a\n";
  logged_in(as_a);
  EXPECT_EQ(source_->status().state, SourceState::flowing);
  EXPECT_EQ(payloads(), Texts{"a"});
}

TEST_F(MqttListenerTest, InvalidInput_IsCountedByCause_AndEndsOnlyItsConnection) {
  using namespace std::string_literals;
  run();
  MqttSocket good = logged_in();
  for (const std::string& bytes : {"POST / HTTP/1.1\r\n\r\n"s, "\x16\x03\x01"s, "\x10\xff\xff\xff\x7f"s, "\xc0\x00"s}) {
    MqttSocket client(port_);
    client.send(bytes);
    EXPECT_TRUE(client.is_closed_next());
  }
  MqttSocket future(port_, MqttVersion::v3_1_1);
  future.send("\x10\x0c\x00\x04MQTT\x06\x02\x00\x00\x00\x00"s);
  EXPECT_EQ(future.read_as<MqttConnack>(), MqttConnack{MqttReason::unsupported_protocol_version});
  MqttSocket alias = logged_in(), wrong_role = logged_in();
  alias.publish({.topic = "a", .properties = {.topic_alias = 1}}, "a");
  EXPECT_EQ(alias.read_as<MqttDisconnect>(), MqttDisconnect{MqttReason::topic_alias_invalid});
  wrong_role.send_packet(MqttPingresp{});
  EXPECT_EQ(wrong_role.read_as<MqttDisconnect>(), MqttDisconnect{MqttReason::protocol_error});
  logged_in().send(good.encode(reading(1), "half").substr(0, 8));
  MqttSocket(port_).send("");  // a port check is no refusal
  EXPECT_TRUE(eventually([&] { return refused("incomplete") == 1; }));
  EXPECT_EQ(refused("malformed"), 5U);
  EXPECT_EQ(refused("tls_not_configured"), 1U);
  good.publish(reading(1), "a");
  EXPECT_EQ(good.read_ack(), 1);
  EXPECT_EQ(payloads(), Texts{"a"});
}

TEST_F(MqttListenerTest, DamagedSessions_NeverStopTheListener) {
  std::mt19937 random(test_seed());
  run();
  for (int round = 0; round < 100; ++round) {
    MqttSocket client(port_);
    std::string bytes;
    append_mqtt(bytes, MqttConnect{.client_id = "pump"});
    for (const int qos : {1, 2, 2}) bytes += client.encode(reading(1, static_cast<std::uint8_t>(qos)), "a");
    append_mqtt(bytes, MqttVersion::v5, MqttAck{MqttAckType::pubrel, 1});
    append_mqtt(bytes, MqttVersion::v5, MqttSubscribe{2, {{"#"}}});
    bytes[random() % bytes.size()] = static_cast<char>(random());
    client.send(bytes);
  }
  MqttSocket client = logged_in();
  client.publish(reading(1), "a");
  EXPECT_EQ(client.read_ack(), 1);
  EXPECT_TRUE(eventually([&] { return counter("connections") == 1; }));
}

TEST_F(MqttListenerTest, ConnectionLimit_RefusesWithoutACode_AndSilentStrangersLockNobodyOut) {
  run("max_connections = 2\ntimeout = \"10m\"");
  MqttSocket first = logged_in();
  std::deque<MqttSocket> strangers;
  while (strangers.size() < 80) strangers.emplace_back(port_);
  const MqttSocket second = logged_in();
  EXPECT_EQ(MqttSocket(port_).log_in().reason, MqttReason::unspecified_error) << "no CONNACK";
  EXPECT_EQ(refused("too_many_connections"), 1U);
  first.send_packet(MqttDisconnect{});
  ASSERT_TRUE(first.is_closed_next());
  logged_in();
}

TEST_F(MqttListenerTest, SilentSlowAndDeafClients_AreDisconnected_ButNotOneThatWaitsForASync) {
  start("timeout = \"1s\"");
  // On a busy machine, even a good client can miss so short a limit.
  const auto connect = [&](const MqttConnect& request) {
    MqttSocket client(port_);
    while (client.log_in(request).reason != MqttReason::success) client = MqttSocket(port_);
    return client;
  };
  MqttSocket waiting = connect({}), idle = connect({});
  std::string flood;
  for (int id = 1; id <= kListenerReceiveMaximum + 1; ++id) flood += waiting.encode(reading(id), "a");
  waiting.send(flood);
  MqttSocket silent(port_), slow = connect({}), expired = connect({.keep_alive_seconds = 1}), deaf = connect({});
  slow.send(slow.encode(reading(1), std::string(1000, 'x')).substr(0, 500));
  std::string requests;
  append_mqtt(requests, MqttVersion::v5, MqttUnsubscribe{1, Texts(4000, "a")});
  const int small = 1024;
  ::setsockopt(deaf.descriptor(), SOL_SOCKET, SO_RCVBUF, &small, sizeof small);
  EXPECT_TRUE(eventually([&] { return !deaf.send(requests); }, kPatience, 0s));
  EXPECT_TRUE(silent.is_closed_next());
  EXPECT_TRUE(slow.is_closed_next());
  EXPECT_TRUE(expired.is_closed_next());
  EXPECT_GE(refused("timeout"), 2U);
  EXPECT_FALSE(idle.has_input());
  run_intake();
  for (int id = 1; id <= kListenerReceiveMaximum + 1; ++id) ASSERT_EQ(waiting.read_ack(), id);
}

TEST_F(MqttListenerTest, LargeMessages_ShareAMemoryLimit_AndDelayNoSmallOne) {
  constexpr std::size_t kClients = 24;
  start("timeout = \"10m\"");
  const std::string packet = logged_in().encode(reading(1), std::string(kOneMebibyte, 'x'));
  std::deque<MqttSocket> clients;
  std::vector<std::future<bool>> sends;
  sends.reserve(kClients);
  while (clients.size() < kClients) {
    const MqttSocket& client = clients.emplace_back(logged_in());
    sends.push_back(std::async(std::launch::async, [&client, &packet] { return client.send(packet); }));
  }
  std::vector<Incoming> held;
  const auto pull = [&] {
    for (Incoming& one : *source_->pull(kClients, 1ms)) held.push_back(std::move(one));
    return held.size();
  };
  ASSERT_TRUE(eventually([&] { return pull() > 0; }));
  EXPECT_TRUE(stays([&] { return pull() <= 16; }, 300ms));
  MqttSocket small = logged_in();
  small.publish(reading(1), "a");
  const auto is_small = [](const Incoming& one) { return one.envelope.payload.size() == 1; };
  EXPECT_TRUE(eventually([&] { return pull() > 0 && std::ranges::any_of(held, is_small); }));
  EXPECT_TRUE(eventually([&] {
    EXPECT_TRUE(source_->acknowledge(std::exchange(held, {})).ok());
    return pull() == 0 && source_->status().acknowledged == kClients + 1;
  }));
  for (MqttSocket& client : clients) EXPECT_EQ(client.read_ack(), 1);
}

TEST_F(MqttListenerTest, PortInUse_HoldsTheSource_UntilItIsFree) {
  Descriptor other(*open_listener({"127.0.0.1", static_cast<std::uint16_t>(port_)}));
  start();
  EXPECT_EQ(source_->status().state, SourceState::held);
  EXPECT_NE(source_->status().why.find("cannot listen on 127.0.0.1:"), std::string::npos);
  other = Descriptor();
  source_->keep_alive();
  EXPECT_EQ(source_->status().state, SourceState::flowing);
  logged_in();
}

ListenerSessions sessions_on(FileSystem& files, Nanoseconds now = 1h) {
  return {SourceStateFile(files, "devices", "mqtt listener"), now};
}

std::string session_key(std::size_t number) {
  return ListenerSessions::key_of("", std::to_string(number));
}

TEST(ListenerSessions, Session_ExpiresAfterItsDisconnect_AndTheOldestGivesWay) {
  ASSERT_TRUE(init_crypto());
  SimulatedFileSystem files;
  ListenerSessions sessions = sessions_on(files);
  const auto visit = [&](std::size_t number, Nanoseconds now, std::uint32_t expiry = kMqttSessionNeverExpires) {
    const bool present = sessions.open(session_key(number), lasting("", expiry), 1, now).present;
    sessions.close(session_key(number), 1, now);
    return present;
  };
  EXPECT_FALSE(visit(0, 1h, 60));
  EXPECT_TRUE(visit(0, 1h + 59s, 60));
  EXPECT_FALSE(visit(0, 1h + 119s));
  for (std::size_t number = 1; number <= ListenerSessions::kMaxLasting; ++number) visit(number, 2h);
  EXPECT_TRUE(visit(1, 100'000h));
  EXPECT_FALSE(visit(0, 100'000h));
  SourceStatus status;
  sessions.report(status);
  EXPECT_EQ(status.counters.at("sessions_forgotten"), 2U);
}

TEST(ListenerSessions, FaultAtAnyStep_RaisesAnAlert_AndKeepsEverySavedSession) {
  ASSERT_TRUE(init_crypto());
  for (std::uint64_t step = 1;; ++step) {
    SimulatedFileSystem files;
    ListenerSessions sessions = sessions_on(files);
    sessions.open(session_key(1), lasting(""), 1, 1h);
    sessions.save(1h);
    files.fail_at(files.steps() + step, {FaultKind::power_cut, true, false});
    sessions.open(session_key(2), lasting(""), 2, 1h);
    sessions.save(1h);
    const bool failed = files.power_is_off();
    SourceStatus status;
    sessions.report(status);
    EXPECT_EQ(status.alerts.size(), failed ? 1U : 0U);
    EXPECT_EQ(sessions.next_save() != Nanoseconds::max(), failed);
    files.lose_power(step);
    files.clear_faults();
    ListenerSessions restarted = sessions_on(files);
    EXPECT_TRUE(restarted.open(session_key(1), lasting(""), 1, 1h).present) << step;
    if (failed) continue;
    EXPECT_TRUE(restarted.open(session_key(2), lasting(""), 2, 1h).present);
    break;
  }
}

TEST(MqttListenerConfig, UnsafeOrContradictoryKeys_AreNamed) {
  EXPECT_TRUE(with_listener("listen = \"0.0.0.0:1883\"\nanonymous = true").ok());
  for (const auto& [keys, key] : std::vector<std::pair<std::string, std::string>>{
           {"listen = \"0.0.0.0:1883\"", "token_file"},
           {"listen = \"1883\"\nanonymous = true\ntoken_file = \"/t\"", "anonymous"},
           {"listen = \"broker.example\"", "listen"},
           {"listen = \"1883\"\ntls_cert = \"/c\"", "tls_"},
           {"listen = \"1883\"\ntopics = [\"#\"]", "topics"},
           {"listen = \"1883\"\nurl = \"mqtt://127.0.0.1\"", "url"},
           {"listen = \"1883\"\nidentity = \"stream_sequence\"", "identity"},
           {"listen = \"1883\"\n[[source]]\nname = \"b\"\ntype = \"http\"\nlisten = \"1883\"", "listen"}}) {
    const LoadedConfig loaded = with_listener(keys);
    ASSERT_FALSE(loaded.ok()) << keys;
    EXPECT_NE((loaded.errors[0].key + loaded.errors[0].text).find(key), std::string::npos) << loaded.errors[0].text;
  }
}

}  // namespace
}  // namespace holdfast
