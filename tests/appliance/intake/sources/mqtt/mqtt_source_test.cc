// The MQTT subscriber against a real Mosquitto and nats-server. The test pulls and acknowledges itself.
#include <fmt/format.h>
#include <gtest/gtest.h>

#include <filesystem>
#include <fstream>
#include <set>

#include "appliance/intake/intake.h"
#include "appliance/intake/reading_marker.h"
#include "appliance/intake/sources/mqtt/common/waited_times.h"
#include "appliance/intake/sources/mqtt/mqtt_own_output.h"
#include "appliance/intake/sources/mqtt/subscriber/subscriber_health.h"
#include "appliance/intake/sources/mqtt/subscriber/subscriber_inbox.h"
#include "appliance/intake/state/loss_notice.h"
#include "appliance/intake/state/source_state.h"
#include "appliance/service/config/config_file.h"
#include "appliance/service/status/source_notes.h"
#include "forwarder/encoding/file_content.h"
#include "forwarder/producer_request.h"
#include "forwarder/reading/distinct_times.h"
#include "forwarder/reading/source_time.h"
#include "forwarder/settings/config_table.h"
#include "tests/support/document.h"
#include "tests/support/mosquitto.h"
#include "tests/support/net/certificates.h"
#include "tests/support/net/free_port.h"
#include "tests/support/net/tcp_relay.h"
#include "tests/support/patience.h"
#include "tests/support/pattern.h"
#include "tests/support/servers/nats_server.h"
#include "tests/support/sim/spool_world.h"

namespace holdfast {
namespace {

using namespace std::chrono_literals;
using Texts = std::vector<std::string>;

constexpr const char* kSensors = "topics = [\"sensors/#\"]\n";
constexpr const char* kOldProtocol = "protocol = \"3.1.1\"\n";
constexpr const char* kLogPackets = "log_type all";
constexpr std::size_t kMebibyte = std::size_t{1} << 20;

std::string numbered_lines(int count) {
  std::string lines;
  for (int number = 1; number <= count; ++number) lines += fmt::format("{}\n", number);
  return lines;
}

Texts payloads_of(const std::vector<Incoming>& messages) {
  Texts payloads;
  payloads.reserve(messages.size());
  for (const Incoming& message : messages) payloads.emplace_back(as_text(message.envelope.payload));
  return payloads;
}

std::string key_of(const Incoming& message) {
  return std::get<Identity>(identify({Strategy::request}, "s", message.envelope)).key;
}

class Subscriber : public testing::Test {
 protected:
  void SetUp() override { ASSERT_TRUE(world_.open()) << world_.last_error; }

  Mosquitto& start_broker(MosquittoOptions options = {}) {
    broker_ = std::make_unique<Mosquitto>(std::move(options));
    port_ = broker_->port();
    url_ = broker_->url();
    return *broker_;
  }

  void start_nats(const std::string& keys = "") {
    port_ = free_port();
    url_ = fmt::format("mqtt://127.0.0.1:{}", port_);
    const std::string extra =
        fmt::format("server_name: edge\nmqtt {{\nlisten: \"127.0.0.1:{}\"\n{}\n}}\n", port_, keys);
    nats_ = std::make_unique<NatsServer>(NatsServerOptions{.extra = extra});
  }

  LoadedConfig load(const std::string& keys) const {
    return parse_config(
        fmt::format("[appliance]\nsite = \"{}\"\nstate_dir = \"{}\"\n[spool]\nkey_file = \"/k\"\n"
                    "max_record_bytes = \"2MiB\"\n[[target]]\nname = \"out\"\ntype = \"file\"\ndirectory = \"/out\"\n"
                    "[[source]]\nname = \"site\"\ntype = \"mqtt\"\nurl = \"{}\"\n{}",
                    site_, state_.path(), url_, keys));
  }
  std::string error_of(const std::string& keys) const {
    const LoadedConfig loaded = load(keys);
    return loaded.ok() ? "" : loaded.errors.front().key + ": " + loaded.errors.front().text;
  }

  // Stops the previous source first.
  void launch(const std::string& keys = kSensors) {
    source_.reset();
    const LoadedConfig loaded = load(keys);
    ASSERT_TRUE(loaded.ok()) << loaded.errors.front().text;
    const SourceConfig& config = loaded.config.sources.front();
    ASSERT_TRUE(gate_.suspend(Nanoseconds(0)));
    gate_.open({world_.spool.get()});
    source_ = config.factory->create(config, gate_);
  }
  void start(const std::string& keys = kSensors) {
    launch(keys);
    ASSERT_TRUE(flows(1)) << source_->status().why;
  }

  bool flows(std::uint64_t connections) const {
    return eventually(
        [&] { return counter("connections") >= connections && source_->status().state == SourceState::flowing; });
  }
  std::uint64_t counter(std::string_view name) const { return source_->status().counters.at(name); }
  bool reaches(std::string_view name, std::uint64_t count) const {
    return eventually([&] { return counter(name) >= count; });
  }
  std::string alert(std::string_view code) const {
    for (const Alert& one : source_->status().alerts) {
      if (one.code == code) return one.text();
    }
    return "";
  }
  bool fails_status(std::string_view code) const {
    return std::ranges::any_of(source_->status().alerts,
                               [&](const Alert& one) { return one.code == code && one.on_hold; });
  }
  bool logs(const std::string& text) const {
    return eventually([&] { return broker_->log().find(text) != std::string::npos; });
  }
  // The packet ids of the PUBACKs that the broker has read.
  Texts pubacks() const {
    const std::string log = broker_->log();
    const std::string line(R"(Received PUBACK from holdfast\S+ \(Mid: (\d+))");
    Texts ids;
    for (const PatternMatch& match : all_matches(log, line)) ids.push_back(match[1]);
    return ids;
  }

  void publish(const std::string& topic, const std::string& payload, Texts more = {}) const {
    more.insert(more.begin(), {"-q", "1", "-t", topic, "-s"});
    ASSERT_EQ(mosquitto_pub(port_, more, payload), 0);
  }
  void publish_numbers(int count) const {
    ASSERT_EQ(mosquitto_pub(port_, {"-q", "1", "-t", "sensors/n", "-l"}, numbered_lines(count)), 0);
  }

  std::vector<Incoming> pull(std::size_t count) {
    std::vector<Incoming> all;
    EXPECT_TRUE(eventually(
        [&] {
          auto batch = source_->pull(count - all.size(), 100ms);
          for (Incoming& message : *batch) all.push_back(std::move(message));
          return all.size() == count;
        },
        kPatience, 0s));
    return all;
  }
  void acknowledge(const Incoming& message) { EXPECT_TRUE(source_->acknowledge({&message, 1}).ok()); }
  // Publishes a last message, then takes and acknowledges all that come before it.
  Texts drain(const std::string& topic = "sensors/end") {
    publish(topic, "end");
    Texts payloads;
    EXPECT_TRUE(eventually(
        [&] {
          const auto batch = source_->pull(256, 100ms);
          EXPECT_TRUE(source_->acknowledge(*batch).ok());
          std::ranges::move(payloads_of(*batch), std::back_inserter(payloads));
          return std::ranges::count(payloads, "end") > 0;
        },
        kPatience, 0s));
    std::erase(payloads, "end");
    return payloads;
  }

  SpoolWorld world_;
  TemporaryDirectory state_;
  std::unique_ptr<Mosquitto> broker_;
  std::unique_ptr<NatsServer> nats_;
  int port_ = 0;
  std::string site_ = "s", url_ = "mqtt://127.0.0.1:1883";
  SpoolGate gate_;
  std::unique_ptr<Source> source_;
};

TEST_F(Subscriber, Message_KeepsItsTopicPayloadAndProperties) {
  start_broker();
  start();
  publish("sensors/pump 7/v1.2", std::string("a\0b", 3),
          {"-V", "5", "-D", "publish", "user-property", "Unit", "bar", "-D", "publish", "content-type", "text/plain",
           "-D", "publish", "user-property", "holdfast-client", "forged"});
  const Envelope message = pull(1).at(0).envelope;
  EXPECT_EQ(message.source, "site");
  EXPECT_EQ(message.subject, "sensors.pump%207.v1//2");
  EXPECT_EQ(as_text(message.payload), std::string_view("a\0b", 3));
  EXPECT_EQ(message.headers,
            (std::vector<Header>{{"Content-Type", "text/plain"}, {"Unit", "bar"}, {"Holdfast-From-Topic", "1"}}));
}

class WaitedTime : public Subscriber {
 protected:
  static std::int64_t now_ms() { return system_clock().wall().since_1970 / 1ms; }
  static std::string stated(std::int64_t ms) { return fmt::format(R"({{"time":"soon","ts":{}}})", ms); }
  static std::int64_t own_ms(const Incoming& message) { return message.envelope.reading.own_time_ns / 1'000'000; }

  // Each message is acknowledged. 0 stands for the time of receipt.
  std::vector<std::int64_t> own_times(std::size_t count) {
    std::vector<std::int64_t> times;
    while (times.size() < count && !HasFailure()) {
      for (const Incoming& message : pull(1)) {
        acknowledge(message);
        times.push_back(own_ms(message));
      }
    }
    return times;
  }
  // Its own pings begin later than those that end the absence.
  void catch_up() {
    source_->begin_catch_up();
    ASSERT_TRUE(eventually([&] { return source_->catch_up().state == CatchUp::State::done; }));
  }
  // Until a live message no longer gets its own time.
  bool ends_absence(std::int64_t ms, const Texts& options = {}) {
    return eventually([&] {
      catch_up();
      publish("sensors/live", stated(ms), options);
      return own_times(1) == std::vector<std::int64_t>{0};
    });
  }

  const std::string keys_ = std::string(kSensors) + "waited_time = [\"time\", \"ts\"]\n";
  static constexpr std::int64_t kHourMs = 3'600'000;
};

// The pause is shorter than that between the pings which look for the end of the broker's queue.
TEST_F(Subscriber, SteadyRetainedMessages_AreLive_OnceTheQueueIsEmpty) {
  start_broker();
  start(std::string(kSensors) + "waited_time = [\"time\"]\n");
  int count = 0;
  const auto is_live = [&] {
    publish("sensors/a", std::to_string(++count), {"-r"});
    const std::vector<Incoming> messages = pull(1);
    acknowledge(messages.at(0));
    return !messages.at(0).is_replay;
  };
  EXPECT_TRUE(eventually(is_live, kPatience, 80ms)) << count;
}

TEST_F(WaitedTime, QueuedMessage_KeepsAnInstantFromTheAbsence_AlsoIfTheBacklogIsCutShort) {
  start_broker();
  const std::string keys = keys_ + "batch = 1\n";
  start(keys);
  ASSERT_TRUE(ends_absence(now_ms()));
  source_.reset();
  const std::int64_t absent = now_ms();
  for (std::int64_t count = 0; count < 8; ++count) publish("sensors/a", stated(absent + count));
  publish("sensors/slow", stated(absent - kHourMs), {"-r"});
  publish("sensors/local", R"({"time":"2262-01-01T00:00:00","ts":"2199-01-01T00:00:00"})");
  start(keys);
  EXPECT_EQ(own_times(2), (std::vector{absent, absent + 1}));
  start(keys);
  EXPECT_EQ(own_times(8),
            (std::vector<std::int64_t>{absent + 2, absent + 3, absent + 4, absent + 5, absent + 6, absent + 7, 0, 0}));
  EXPECT_TRUE(ends_absence(absent));
}

TEST_F(WaitedTime, SensorThatRepeatsAnInstantFromTheAbsence_DoesNotProlongIt) {
  start_broker();
  start(keys_);
  ASSERT_TRUE(ends_absence(now_ms()));
  source_.reset();
  const std::int64_t absent = now_ms();
  publish("sensors/a", stated(absent));
  start(keys_);
  EXPECT_EQ(own_times(1), std::vector{absent});
  const auto is_live = [&] {
    publish("sensors/a", stated(absent));
    return own_times(1) == std::vector<std::int64_t>{0};
  };
  EXPECT_TRUE(eventually(is_live, kPatience, 200ms));
}

TEST_F(WaitedTime, RetainedMessage_KeepsAnyInstantSince2020_ButALiveOneWithTheFlagDoesNot) {
  for (const char* protocol : {"", kOldProtocol}) {
    source_.reset();
    start_broker();
    const std::int64_t old = now_ms() - 1000 * kHourMs;
    publish("sensors/a", stated(old), {"-r"});
    publish("sensors/b", stated(1'500'000'000'000), {"-r"});
    start(keys_ + protocol);
    std::vector<std::int64_t> times = own_times(2);
    std::ranges::sort(times);
    EXPECT_EQ(times, (std::vector<std::int64_t>{0, old})) << protocol;
    EXPECT_TRUE(ends_absence(old, {"-r"})) << protocol;
  }
}

TEST_F(WaitedTime, PausedIntake_CountsAsAnAbsence) {
  start_broker();
  start(keys_);
  ASSERT_TRUE(ends_absence(now_ms()));
  source_->pause(true);
  catch_up();
  const std::int64_t paused = now_ms();
  publish("sensors/a", stated(paused));
  EXPECT_EQ(own_times(1), std::vector{paused});
}

TEST(WaitedTimes, EqualEvents_StayDifferentPoints_UnlikeReplays) {
  for (const bool is_replay : {false, true}) {
    WaitedTimes times(nullptr, {{"ts", {"ts"}}});
    ReadingMarker marker;
    std::set<std::int64_t> digits;
    for (std::uint64_t number = 1; number <= 4; ++number) {
      const ByteView payload = as_bytes(std::string_view(R"({"ts":1790000000,"coins":1})"));
      Incoming message;
      message.envelope = {
          "site", "till", {}, Bytes(payload.begin(), payload.end()), {"", number, 1'790'000'060'000'000'000}};
      message.is_replay = is_replay;
      ASSERT_TRUE(times.mark(message.envelope, 1'789'999'000s, true));
      marker.mark({}, "s", message);
      digits.insert(own_time_digits(message.envelope.reading, payload));
    }
    EXPECT_EQ(digits.size(), is_replay ? 1U : 4U);
  }
}

TEST(WaitedTimes, InTheRepeatedHour_EachSubjectKeepsItsOrder) {
  Findings findings;
  std::shared_ptr<const SourceTime> time;
  ASSERT_FALSE(ConfigTable::parse("time = 'field:t'\ntime_zone = 'Europe/Berlin'", findings,
                                  [&](ConfigTable& in) { time = SourceTime::read(in); }));
  WaitedTimes times(time, {});
  const Nanoseconds change = 1'761'440'400s;  // 2025-10-26 01:00 UTC
  const auto minutes_after_change = [&](const char* subject, const char* local, Nanoseconds since) {
    Envelope message;
    message.subject = subject;
    const std::string payload = fmt::format(R"({{"t":"2025-10-26T{}:00"}})", local);
    message.payload.assign(payload.begin(), payload.end());
    message.origin.timestamp_ns = (change + 5h).count();
    (void)times.mark(message, since, true);
    EXPECT_TRUE(time->apply(message, "").ok());
    return (Nanoseconds(message.reading.own_time_ns) - change) / 1min;
  };
  EXPECT_EQ(minutes_after_change("a", "02:40", change - 2h), -20);
  EXPECT_EQ(minutes_after_change("b", "02:10", change - 2h), -50);
  EXPECT_EQ(minutes_after_change("a", "02:10", change - 2h), 10);
  EXPECT_EQ(minutes_after_change("a", "02:50", change - 2h), 50);
  EXPECT_EQ(minutes_after_change("c", "02:10", change - 30min), 10);
}

TEST(WaitedTimes, UnreadableTime_DoesNotShowThatTheMessageHasWaited) {
  Findings findings;
  std::shared_ptr<const SourceTime> time;
  ASSERT_FALSE(ConfigTable::parse("time = 'field:t'", findings, [&](ConfigTable& in) { time = SourceTime::read(in); }));
  WaitedTimes times(time, {});
  for (int count = 0; count < 50; ++count) {
    Envelope message;
    const std::string payload = fmt::format(R"({{"t":"noon {}"}})", count);
    message.payload.assign(payload.begin(), payload.end());
    EXPECT_FALSE(times.mark(message, 1'761'440'400s, true).has_value()) << payload;
    EXPECT_FALSE(message.reading.has_waited) << payload;
  }
}

TEST_F(Subscriber, Key_IsTheIdempotencyKeyWithItsTopic_OrElseGenerated) {
  start_broker();
  start();
  const Texts keyed{"-V", "5", "-D", "publish", "user-property", "Idempotency-Key", "7"};
  publish("sensors/a", "1", keyed);
  publish("sensors/b?c", "1", keyed);
  publish("sensors/a", "1", {"--repeat", "2"});
  const auto messages = pull(4);
  EXPECT_EQ(key_of(messages.at(0)), "req:s:site::/sensors/a:7");
  EXPECT_EQ(key_of(messages.at(1)), "req:s:site::/sensors/b%253Fc:7");
  EXPECT_EQ(producer_query(messages.at(1).envelope), "");
  EXPECT_TRUE(key_of(messages.at(2)).starts_with("gen:s:"));
  EXPECT_NE(key_of(messages.at(2)), key_of(messages.at(3)));
  EXPECT_EQ(messages.at(3).envelope.origin.sequence, messages.at(2).envelope.origin.sequence + (1U << 16U));
}

TEST_F(Subscriber, UnacknowledgedMessage_ComesAgain_AndIsKeptDespiteDup) {
  start_broker({.extra = kLogPackets});
  for (const char* protocol : {"", kOldProtocol}) {
    const std::string keys = std::string(kSensors) + protocol;
    start(keys);
    publish_numbers(3);
    acknowledge(pull(3).at(0));
    start(keys);
    EXPECT_EQ(drain(), (Texts{"2", "3"})) << protocol;
  }
  EXPECT_TRUE(logs("Sending PUBLISH to holdfast-s-site (d1"));
}

TEST_F(Subscriber, Pubacks_KeepTheOrderOfArrival) {
  start_broker({.extra = kLogPackets});
  start();
  publish_numbers(3);
  const auto messages = pull(3);
  for (const std::size_t index : {2U, 1U, 0U}) acknowledge(messages.at(index));
  ASSERT_TRUE(eventually([&] { return pubacks().size() == 3; }));
  EXPECT_EQ(pubacks(), (Texts{"1", "2", "3"}));
}

TEST_F(Subscriber, Stop_AcknowledgesStoredMessagesBehindOneThatWasNotStored) {
  start_broker();
  start();
  publish_numbers(2);
  acknowledge(pull(2).at(1));
  start();
  EXPECT_EQ(drain(), Texts{"1"});
}

TEST_F(Subscriber, PacketIdOfAnEarlierConnection_IsNeverAcknowledged) {
  Mosquitto& broker = start_broker({.extra = kLogPackets});
  start();
  publish("sensors/a", "old");
  const Incoming old = pull(1).at(0);
  broker.kill();
  broker.start();
  ASSERT_TRUE(flows(2));
  publish("sensors/a", "new");  // with the same packet id
  ASSERT_EQ(payloads_of(pull(1)), Texts{"new"});
  acknowledge(old);
  source_.reset();
  EXPECT_EQ(pubacks(), Texts{});
  start();
  EXPECT_EQ(drain(), Texts{"new"});
}

TEST_F(Subscriber, Reconnect_DoesNotRepeatMessagesThatWereStillBuffered) {
  TcpRelay relay(start_broker().port());
  url_ = fmt::format("mqtt://127.0.0.1:{}", relay.port());
  start();
  publish_numbers(2);
  ASSERT_TRUE(reaches("buffered", 2));
  relay.cut();
  ASSERT_TRUE(flows(2));
  publish("sensors/n", "3");  // it follows the two that are sent again
  ASSERT_TRUE(reaches("buffered", 3));
  EXPECT_EQ(drain(), (Texts{"1", "2", "3"}));
  start();
  EXPECT_EQ(drain(), Texts{});
  source_.reset();
}

TEST_F(Subscriber, BrokerThatRestoresAnOlderSession_DoesNotCostBufferedMessages) {
  Mosquitto& broker = start_broker({.persistence = true});
  start();
  broker.stop();
  broker.start();
  ASSERT_TRUE(flows(2));
  publish("sensors/a", "only copy");
  ASSERT_TRUE(reaches("buffered", 1));
  broker.kill();
  broker.start();
  ASSERT_TRUE(flows(3));
  EXPECT_EQ(counter("sessions_lost"), 0U);
  EXPECT_EQ(drain(), Texts{"only copy"});
}

TEST_F(Subscriber, MessageThatCannotBeStored_PutsTheSourceOnHold_UntilItIs) {
  start_broker();
  start();
  publish_numbers(2);
  const auto messages = pull(2);
  acknowledge(messages.at(1));
  EXPECT_TRUE(eventually([&] { return source_->status().state == SourceState::held; }, kPatience, 50ms));
  acknowledge(messages.at(0));
  EXPECT_EQ(source_->status().state, SourceState::flowing);
}

TEST_F(Subscriber, Qos0MessagesThatAStopDiscards_AreReportedOnceAtTheNextStart) {
  start_broker();
  start();
  publish("sensors/a", "1", {"-q", "0", "--repeat", "3"});
  publish("sensors/a", "2", {"-q", "0"});
  ASSERT_TRUE(reaches("buffered", 4));
  acknowledge(pull(2).at(0));  // the intake keeps the second, as it does when the spool is full
  start();
  EXPECT_EQ(counter("qos0_dropped"), 3U);
  EXPECT_TRUE(fails_status("mqtt_messages_dropped"));
  EXPECT_EQ(source_->status().finds, 1U);
  start();
  EXPECT_EQ(counter("qos0_dropped"), 0U);
}

TEST_F(Subscriber, Qos0MessagesThatAreUnreadAtAStop_AreCounted) {
  start_broker({.extra = kLogPackets});
  start();
  source_->pause(true);
  publish("sensors/a", std::string(kMebibyte, 'x'), {"--repeat", "15"});
  publish("sensors/a", std::string(2 * kMebibyte, 'x'));
  ASSERT_TRUE(reaches("buffered", 16));  // nothing more is read
  publish("sensors/a", "unread", {"-q", "0"});
  ASSERT_TRUE(logs("Sending PUBLISH to holdfast-s-site (d0, q0"));
  start();
  EXPECT_EQ(counter("qos0_dropped"), 1U);
}

TEST_F(Subscriber, OversizeQos0Message_IsReportedAsDropped) {
  start_broker();
  start();
  publish("sensors/photo", std::string(3 * kMebibyte, 'x'), {"-q", "0"});
  EXPECT_EQ(pull(1).at(0).unreadable, Reason::too_large);
  EXPECT_EQ(counter("qos0_dropped"), 1U);
  EXPECT_TRUE(fails_status("mqtt_messages_dropped"));
}

TEST_F(Subscriber, MessageThatAFullQuarantineBlocks_StaysAtTheBroker_AndStallsNoOther) {
  constexpr std::uint64_t kCount = 600;  // more than the broker sends without an acknowledgement
  ASSERT_TRUE(world_.close());
  world_.forget();
  world_.options.limits.quarantine_max_bytes = 1;
  ASSERT_TRUE(world_.open()) << world_.last_error;
  const Router router({{{"sensors.n"}, world_.route, kNormalPriority}});
  DeadLetters dead_letters(nullptr, "");
  Progress progress;
  for (const std::string protocol : {"", kOldProtocol}) {
    source_.reset();
    start_broker();
    start(kSensors + protocol);
    publish("sensors/unrouted", "blocked");
    publish_numbers(kCount);
    Intake intake(*source_, *world_.spool, router, dead_letters, {"s", {Strategy::request}}, progress);
    ASSERT_TRUE(eventually([&] { return intake.step(1h, 100ms).ok() && source_->status().acknowledged == kCount; },
                           kPatience, 0s));
    EXPECT_EQ(intake.shut_out(), 1U);
    start(kSensors + protocol);
    EXPECT_EQ(drain(), Texts{"blocked"}) << protocol;
  }
}

std::vector<Incoming> receive_with_ids(SubscriberInbox& inbox, const std::vector<std::uint16_t>& ids) {
  for (const std::uint16_t id : ids) inbox.add({1, id, 0}, {});
  return inbox.take(ids.size());
}

std::vector<int> acknowledged_ids(SubscriberInbox& inbox, bool closing = false) {
  std::vector<int> ids;
  for (const MqttAck& ack : inbox.take_acks(closing)) ids.push_back(ack.packet_id);
  return ids;
}

TEST(SubscriberInbox, PacketIdOfABlockedMessage_IsNotAcknowledgedForAnother) {
  SubscriberInbox inbox;
  const auto messages = receive_with_ids(inbox, {1, 2, 1, 3});
  inbox.mark_blocked(messages.at(0));
  for (const std::size_t index : {1U, 2U, 3U}) inbox.mark_stored(messages.at(index));
  EXPECT_EQ(acknowledged_ids(inbox), (std::vector{2, 3}));
  EXPECT_FALSE(inbox.has_acks());
  EXPECT_TRUE(acknowledged_ids(inbox, true).empty());
  inbox.mark_stored(messages.at(0));
  EXPECT_TRUE(inbox.has_acks());
  EXPECT_EQ(acknowledged_ids(inbox), (std::vector{1, 1}));
}

TEST(SubscriberInbox, BrokerThatRefusesAcknowledgementsOutOfOrder_GetsThemInOrder) {
  SubscriberInbox inbox;
  for (const bool passes : {true, false}) {
    inbox.begin_connection();
    const auto messages = receive_with_ids(inbox, {1, 2});
    inbox.mark_blocked(messages.at(0));
    inbox.mark_stored(messages.at(1));
    EXPECT_EQ(acknowledged_ids(inbox).size(), passes ? 1U : 0U);
    EXPECT_EQ(inbox.is_blocked(), !passes);
    inbox.note_protocol_error();
  }
}

TEST_F(Subscriber, LargeProperties_DoNotCostThePayload) {
  start_broker();
  start();
  const std::string value(40'000, 'x');
  publish("sensors/a", "1",
          {"-V", "5", "-D", "publish", "user-property", "a", value, "-D", "publish", "user-property", "b", value});
  EXPECT_EQ(drain(), Texts{"1"});
}

TEST_F(Subscriber, RetainedMessageOfANewFilterBehindABacklog_IsNotSkippedUnder311) {
  start_broker();
  publish("meters/a", "retained", {"-r"});
  start(std::string(kSensors) + kOldProtocol);
  source_.reset();
  publish_numbers(50);
  const std::string both = std::string("topics = [\"sensors/#\", \"meters/#\"]\n") + kOldProtocol;
  start(both);
  start(both);
  EXPECT_GE(std::ranges::count(drain(), "retained"), 1);
}

TEST_F(Subscriber, PowerLossAtAnyStepOfTheCommit_LosesNothing) {
  start_broker();
  const Router router({{{">"}, world_.route, kNormalPriority}});
  DeadLetters dead_letters(nullptr, "");
  Progress progress;
  Texts sent;
  for (std::uint64_t step = 1;; ++step) {
    start();
    sent.push_back(std::to_string(step));
    publish("sensors/a", sent.back());
    ASSERT_TRUE(reaches("buffered", sent.size()));
    world_.fs.fail_at(world_.fs.steps() + step, {});
    const bool committed =
        Intake(*source_, *world_.spool, router, dead_letters, {"s", {Strategy::request}}, progress).step(1h, 1s).ok();
    source_.reset();
    world_.fs.clear_faults();
    world_.forget();
    world_.fs.lose_power(step);
    ASSERT_TRUE(world_.open()) << world_.last_error;
    if (committed) break;
  }
  EXPECT_GT(sent.size(), 2U);
  DueCursor cursor;
  const auto records = world_.spool->due(world_.hub, Drain::fifo, cursor, 1000, kMebibyte);
  std::set<std::string> stored;
  for (const DueRecord& record : *records) stored.emplace(as_text(record.envelope.payload));
  EXPECT_EQ(stored, std::set<std::string>(sent.begin(), sent.end()));
  start();
  EXPECT_EQ(drain(), Texts{});
}

TEST_F(Subscriber, Backlog_ArrivesTwoBatchesAtATime) {
  start_broker();
  start();
  source_.reset();
  publish_numbers(900);
  start();
  ASSERT_TRUE(reaches("buffered", 512));
  const auto batch = source_->pull(256, 1s);
  EXPECT_EQ(batch->size(), 256U);
  EXPECT_EQ(counter("buffered"), 256U);
  EXPECT_TRUE(source_->acknowledge(*batch).ok());
  EXPECT_TRUE(reaches("buffered", 512));
}

TEST_F(Subscriber, DefaultMosquitto_QueuesAThousandMessagesAndNoneAtQos0) {
  start_broker();
  start();
  source_.reset();
  publish("sensors/a", "at QoS 0", {"-q", "0"});
  publish_numbers(1600);
  start();
  const auto first = pull(512);
  EXPECT_TRUE(source_->acknowledge(first).ok());
  const auto second = pull(488);
  EXPECT_TRUE(source_->acknowledge(second).ok());
  EXPECT_EQ(payloads_of(first).at(0), "1");
  EXPECT_LT(drain().size(), 600U);
}

TEST_F(Subscriber, MosquittoSettingsOfThePage_KeepEveryMessageForAnAbsentSubscriber) {
  std::string extra;
  for (const std::string& line : document_lines("docs/reference/sources/mqtt.md", "ini")) {
    if (!line.starts_with("persistence")) extra += line + '\n';
  }
  Mosquitto& broker = start_broker({.persistence = true, .extra = extra});
  start();
  source_.reset();
  publish("sensors/a", "at QoS 0", {"-q", "0"});
  publish_numbers(1600);
  broker.stop();
  broker.start();
  start();
  const Texts received = drain();
  EXPECT_EQ(received.size(), 1601U);
  EXPECT_EQ(std::ranges::count(received, "at QoS 0"), 1);
  EXPECT_EQ(alert("mqtt_session_lost"), "");
}

TEST_F(Subscriber, ForgottenSession_RaisesAnAlert_ThatOutlastsRestartsUntilItIsCleared) {
  Mosquitto& broker = start_broker();
  start();
  EXPECT_EQ(alert("mqtt_session_lost"), "");
  broker.kill();
  broker.start();
  ASSERT_TRUE(flows(2));
  EXPECT_NE(alert("mqtt_session_lost").find("forgotten"), std::string::npos);
  EXPECT_TRUE(fails_status("mqtt_session_lost"));
  start();
  source_->keep_alive();
  const std::string notice = state_ / "source-site+loss.state";
  EXPECT_NE(alert("mqtt_session_lost").find("forgotten"), std::string::npos);
  EXPECT_TRUE(alert("mqtt_session_lost").ends_with("delete " + notice + '.')) << alert("mqtt_session_lost");
  EXPECT_EQ(counter("sessions_lost"), 1U);
  source_.reset();
  broker.kill();
  broker.start();
  start();
  EXPECT_EQ(counter("sessions_lost"), 2U);
  EXPECT_EQ(drain(), Texts{});

  ASSERT_TRUE(std::filesystem::remove(notice));
  source_->keep_alive();
  EXPECT_EQ(alert("mqtt_session_lost"), "");
  start();
  EXPECT_EQ(alert("mqtt_session_lost"), "");
  EXPECT_EQ(counter("sessions_lost"), 0U);
}

TEST_F(Subscriber, RenamedSite_KeepsItsSession_AndAnotherClientIdRaisesAnAlert) {
  start_broker();
  start();
  source_.reset();
  publish("sensors/a", "queued");
  site_ = "renamed";
  start();
  EXPECT_EQ(drain(), Texts{"queued"});
  EXPECT_EQ(source_->status().labels.at("client_id"), "holdfast-s-site");
  start(std::string(kSensors) + "client_id = \"other\"");
  EXPECT_NE(alert("mqtt_session_lost").find("client_id has changed"), std::string::npos);
}

TEST_F(Subscriber, RetainedMessage_IsTakenOnceForEachNewFilter) {
  for (const std::string protocol : {"", kOldProtocol}) {
    source_.reset();
    start_broker({.extra = kLogPackets});
    publish("sensors/a", "first", {"-r"});
    publish("meters/a", "second", {"-r"});
    start(kSensors + protocol);
    EXPECT_EQ(drain(), Texts{"first"});
    start("topics = [\"sensors/#\", \"meters/#\"]\n" + protocol);
    EXPECT_EQ(drain(), Texts{"second"});
    EXPECT_EQ(counter("retained_skipped"), protocol.empty() ? 0U : 1U);
    publish("sensors/a", "update", {"-r"});
    EXPECT_EQ(drain(), Texts{"update"});
  }
}

TEST_F(Subscriber, RetainedMessageThatWasNotStored_IsNotSkippedUnder311) {
  start_broker();
  publish("sensors/a", "retained", {"-r"});
  start(std::string(kSensors) + kOldProtocol);
  pull(1);
  start(std::string(kSensors) + kOldProtocol);
  EXPECT_GE(std::ranges::count(drain(), "retained"), 1);
}

TEST_F(Subscriber, FilterThatBeganWithoutRetainAsPublished_IsCounted_UntilTheSessionIsNew) {
  start_broker();
  start(std::string(kSensors) + kOldProtocol);
  EXPECT_EQ(counter("filters_without_retain"), 0U);
  const std::string topics = "topics = ['sensors/#', 'doors/#']\n";
  for (int run = 0; run < 2; ++run) {
    start(topics);
    ASSERT_TRUE(reaches("filters_without_retain", 1));
    EXPECT_EQ(counter("filters_without_retain"), 1U);
  }
  start(topics + "client_id = 'new'\n");
  EXPECT_EQ(counter("filters_without_retain"), 0U);
}

TEST(SubscriberSession, FilterFrom030_IsCounted_UntilTheRetainFlagArrivesThroughIt) {
  const TemporaryDirectory state;
  const SourceStateFile file(state.path(), "in", kSubscriberStateKind);
  ASSERT_TRUE(file.save({"broker", "id", "configured", "+a/#"}).ok());
  SubscriberSession session(file, {"broker", "id", false, {"a/#", "+/new"}, true});
  EXPECT_EQ(session.begin_connection(true), SubscriberSession::Loss::none);
  EXPECT_FALSE(session.note_retained("a/new"));
  EXPECT_EQ(session.filters_without_retain(), 1U);
  EXPECT_TRUE(session.note_retained("a/old"));
  EXPECT_EQ(session.filters_without_retain(), 0U);
}

TEST_F(Subscriber, RemovedFilter_IsUnsubscribed) {
  for (const std::string protocol : {"", kOldProtocol}) {
    source_.reset();
    start_broker({.extra = kLogPackets});
    start("topics = [\"sensors/a\", \"meters/#\"]\n" + protocol);
    start(kSensors + protocol);
    ASSERT_TRUE(logs("Sending UNSUBACK to holdfast-s-site"));
    publish("meters/a", "unwanted");
    publish("sensors/a", "once");
    EXPECT_EQ(drain(), Texts{"once"});
  }
}

TEST_F(Subscriber, ManyFilters_GoInPacketsOfEight) {
  const auto packets = [&](const std::string& type) {
    const std::string log = broker_->log();
    const std::string line("Sending " + type + " to holdfast");
    return std::ssize(all_matches(log, line));
  };
  std::string topics = "topics = ['sensors/#'";
  for (int number = 1; number <= 16; ++number) topics += fmt::format(", 'meters/{}'", number);
  topics += "]\n";
  for (const std::string protocol : {"", kOldProtocol}) {
    source_.reset();
    start_broker({.extra = kLogPackets});
    publish("meters/16", "retained", {"-r"});
    start(topics + protocol);
    EXPECT_TRUE(eventually([&] { return packets("SUBACK") == 3; }));
    publish("meters/8", "new");
    EXPECT_EQ(drain(), (Texts{"retained", "new"}));
    start(kSensors + protocol);
    ASSERT_TRUE(eventually([&] { return packets("UNSUBACK") == 2; }));
    for (const char* topic : {"meters/1", "meters/9"}) publish(topic, "unwanted");
    EXPECT_EQ(drain(), Texts{});
  }
}

TEST_F(Subscriber, Qos2MessageInAnAdoptedSession_IsCompleted) {
  start_broker({.extra = kLogPackets});
  {
    const MosquittoSub earlier(port_, {"-c", "-i", "holdfast-s-site", "-q", "2", "-t", "sensors/#"});
  }
  publish("sensors/a", "exactly once", {"-q", "2"});
  start();
  EXPECT_EQ(drain(), Texts{"exactly once"});
  EXPECT_TRUE(logs("Received PUBCOMP from holdfast-s-site"));
}

TEST_F(Subscriber, FilterThatTheAclDenies_ShowsNoLastMessage) {
  start_broker({.acl = "topic readwrite sensors/#\ntopic write meters/#\n"});
  start("topics = [\"sensors/#\", \"meters/#\"]");
  publish("meters/a", "denied");
  EXPECT_EQ(drain(), Texts{});
  const std::string topics = source_->status().labels.at("topics");
  EXPECT_FALSE(whole_match(topics, "sensors/#: last message .+ ago\nmeters/#: no message .*").empty()) << topics;
}

TEST_F(Subscriber, OversizeMessage_IsMarkedForTheQuarantine_AndBlocksNothing) {
  start_broker();
  start();
  publish("sensors/photo", std::string(3 * kMebibyte, 'x'));
  const Incoming large = pull(1).at(0);
  EXPECT_EQ(large.unreadable, Reason::too_large);
  EXPECT_EQ(large.envelope.subject, "sensors.photo");
  EXPECT_TRUE(large.envelope.payload_omitted && large.envelope.payload.empty());
  EXPECT_EQ(large.envelope.original_size, 3 * kMebibyte);
  acknowledge(large);
  start();
  EXPECT_EQ(drain(), Texts{});
}

TEST_F(Subscriber, FullSpool_WithholdsPubacks_BoundsMemory_AndKeepsPinging) {
  start_broker({.extra = kLogPackets});
  start(std::string(kSensors) + "keep_alive = \"2s\"");
  source_->pause(true);
  publish("sensors/a", std::string(kMebibyte, 'x'), {"--repeat", "24"});
  ASSERT_TRUE(reaches("buffered", 16));
  const std::size_t seen = broker_->log().size();
  // On a starved machine the broker may give up first.
  const std::string ping("Received PINGREQ from holdfast|exceeded timeout");
  ASSERT_TRUE(eventually([&] { return has_match(broker_->log().substr(seen), ping); }, kPatience, 50ms));
  EXPECT_LE(counter("buffered"), 18U);
  EXPECT_EQ(pubacks(), Texts{});
  start();
  EXPECT_EQ(drain().size(), 24U);
}

TEST_F(Subscriber, FullSpool_Buffers16MiBOfQos0_ThenDropsCountsAndAlerts) {
  start_broker();
  start();
  source_->pause(true);
  publish("sensors/a", std::string(kMebibyte, 'x'), {"-q", "0", "--repeat", "20"});
  ASSERT_TRUE(reaches("qos0_dropped", 4));
  EXPECT_NE(alert("mqtt_messages_dropped").find("4 so far"), std::string::npos);
  source_->pause(false);
  EXPECT_EQ(drain().size(), 16U);
}

TEST_F(Subscriber, IdleConnection_DoesNotWakeItsThread) {
  start_broker();
  start();
  std::string status_file;
  for (const auto& task : std::filesystem::directory_iterator("/proc/self/task")) {
    std::string name;
    std::ifstream(task.path() / "comm") >> name;
    if (name == "mqtt-source") status_file = task.path() / "status";
  }
  ASSERT_NE(status_file, "");
  const auto sleeps = [&] {
    std::ifstream status(status_file);
    std::string word;
    while (status >> word && word != "voluntary_ctxt_switches:") continue;
    std::uint64_t count = 0;
    EXPECT_TRUE(status >> count);
    return count;
  };
  const std::uint64_t before = sleeps();
  EXPECT_TRUE(stays([&] { return sleeps() <= before + 3; }, 1500ms));
}

TEST_F(Subscriber, SecondClientWithTheSameId_IsNamedAsTheCause) {
  start_broker();
  start();
  for (std::uint64_t connections = 2; connections <= 4; ++connections) {
    (void)mosquitto_pub(port_, {"-c", "-i", "holdfast-s-site", "-t", "other", "-n"});
    ASSERT_TRUE(flows(connections));
  }
  EXPECT_NE(alert("mqtt_client_id_conflict").find("\"holdfast-s-site\""), std::string::npos);
}

TEST(SubscriberHealth, ClientIdConflict_IsNotClaimedForAnOutage_AndEndsWithASteadyConnection) {
  const auto conflict_after = [](bool reconnects_fail, Nanoseconds steady_for) {
    SubscriberHealth health({"a"}, "id");
    for (int round = 0; round < 5; ++round) {
      health.note_connected({}, SubscriberSession::Loss::none, 0s);
      health.note_disconnected({ErrorKind::unavailable, "closed"}, std::nullopt, 0s);
      if (reconnects_fail) health.note_connect_failure("refused");
    }
    health.note_connected({}, SubscriberSession::Loss::none, 0s);
    SourceStatus status;
    health.report(status, steady_for);
    return !status.alerts.empty();
  };
  EXPECT_TRUE(conflict_after(false, 1s));
  EXPECT_FALSE(conflict_after(true, 1s));
  EXPECT_FALSE(conflict_after(false, 1min));
}

TEST(SubscriberHealth, SessionLimitOfTheBroker_IsShown) {
  const auto notes = [](std::optional<std::uint32_t> seconds) {
    SubscriberHealth health({"a"}, "id");
    health.note_connected({.session_expiry_seconds = seconds}, SubscriberSession::Loss::none, 0s);
    SourceStatus status;
    health.report(status, 0s);
    return source_notes("", "", status.labels["session_expiry"]);
  };
  EXPECT_EQ(notes(3600), Texts{"the broker keeps the session for 1 h 0 min after a disconnect"});
  EXPECT_EQ(notes(kMqttSessionNeverExpires), Texts{});
  EXPECT_EQ(notes(std::nullopt), Texts{});
}

TEST(SubscriberHealth, Qos0Warning_EndsWithQos1OnItsTopic_ANewConnection_OrADay) {
  SubscriberHealth health({"#"}, "id");
  const auto warns = [&](Nanoseconds now) {
    SourceStatus status;
    health.report(status, now);
    return !status.alerts.empty();
  };
  health.note_message("a", 1, 0s);
  EXPECT_FALSE(warns(0s));
  health.note_message("a", 0, 0s);
  health.note_message("b", 1, 0s);
  EXPECT_TRUE(warns(23h));
  EXPECT_FALSE(warns(24h));
  health.note_message("a", 1, 0s);
  EXPECT_FALSE(warns(0s));
  health.note_message("a", 0, 0s);
  health.note_connected({}, SubscriberSession::Loss::none, 0s);
  EXPECT_FALSE(warns(0s));
  health.note_suback(0, MqttReason::success);
  health.note_message("a", 0, 0s);
  EXPECT_FALSE(warns(0s)) << "the broker grants only QoS 0, which needs another remedy";
}

TEST_F(Subscriber, BrokerThatGrantsOnlyQos0_IsReported) {
  start_broker({.extra = "max_qos 0"});
  start();
  EXPECT_NE(source_->status().why.find("only QoS 0"), std::string::npos);
}

TEST_F(Subscriber, TlsAndLogin_Work_AndAWrongPasswordIsNamed) {
  CertificateAuthority authority;
  const auto pair = authority.issue("broker", "DNS:localhost,IP:127.0.0.1");
  start_broker({.users = {{"edge", "secret"}}, .tls_cert = pair.certificate, .tls_key = pair.key});
  const std::string password = state_ / "password";
  std::ofstream(password) << "wrong\n";
  launch(fmt::format("{}user = \"edge\"\npassword_file = \"{}\"\ntls_ca = \"{}\"", kSensors, password, authority.ca()));
  EXPECT_TRUE(eventually([&] { return source_->status().why.find("password_file") != std::string::npos; }));
  std::ofstream(password) << "secret\n";
  ASSERT_TRUE(flows(1));
  publish("sensors/a", "1", {"--cafile", authority.ca(), "-u", "edge", "-P", "secret"});
  EXPECT_EQ(payloads_of(pull(1)), Texts{"1"});
}

TEST_F(Subscriber, BrokerWithOnly311_NamesTheKey_AndThenWorks) {
  start_nats();
  launch();
  EXPECT_TRUE(eventually([&] { return source_->status().why.find("protocol = \"3.1.1\"") != std::string::npos; }))
      << source_->status().why;
  start(std::string(kSensors) + kOldProtocol);
  source_.reset();
  publish_numbers(3);
  start(std::string(kSensors) + kOldProtocol);
  EXPECT_EQ(drain(), (Texts{"1", "2", "3"}));
  EXPECT_EQ(counter("sessions_lost"), 0U);
}

TEST_F(Subscriber, RefusedFilter_RaisesAnAlert_AndTheOthersWork) {
  start_nats();
  start(std::string("topics = [\"a b\", \"sensors/#\"]\n") + kOldProtocol);
  EXPECT_NE(alert("source_not_permitted").find("\"a b\""), std::string::npos);
  EXPECT_EQ(drain(), Texts{});
  source_->begin_catch_up();
  EXPECT_TRUE(eventually([&] { return source_->catch_up().state == CatchUp::State::blocked; }));
  EXPECT_NE(source_->catch_up().text.find("\"a b\""), std::string::npos);
}

TEST_F(Subscriber, ResendOnTheSameConnection_IsStoredOnce) {
  start_nats("ack_wait: \"300ms\"");
  TcpRelay relay(port_);
  url_ = fmt::format("mqtt://127.0.0.1:{}", relay.port());
  start(std::string(kSensors) + kOldProtocol);
  constexpr std::size_t kSize = 10'000;
  publish("sensors/a", std::string(kSize, 'x'));
  ASSERT_TRUE(eventually([&] { return relay.bytes() > 2 * kSize; }));
  publish("sensors/a", "next");
  EXPECT_EQ(payloads_of(pull(2)).at(1), "next");
  source_.reset();
}

TEST_F(Subscriber, UnwritableOrDamagedState_IsReported_AndMessagesStillFlow) {
  start_broker();
  std::ofstream(state_ / "source-site.state") << "damaged";
  std::filesystem::create_directory(state_ / "source-site.state.new");
  start();
  EXPECT_NE(source_->status().last_find.find("damaged"), std::string::npos);
  EXPECT_NE(alert("source_state_unsaved"), "");
  EXPECT_EQ(drain(), Texts{});
}

TEST_F(Subscriber, FiltersThatOverlapInPart_GiveEachMessageOnce_AndDrawAWarningUnder311) {
  start_broker();
  const std::string keys = "topics = ['+/status', 'sensors/#']";
  for (const char* partial : {keys.c_str(), "topics = ['+/+', 'a/#']", "topics = ['a/+/c', 'x', 'a/b/#']"}) {
    EXPECT_EQ(std::ranges::count(load(partial).warnings, "source.topics", &Finding::key), 0) << partial;
    const LoadedConfig loaded = load(std::string(kOldProtocol) + partial);
    ASSERT_TRUE(loaded.ok()) << partial;
    EXPECT_EQ(std::ranges::count(loaded.warnings, "source.topics", &Finding::key), 1) << partial;
  }
  publish("sensors/status", "retained", {"-r"});
  start(keys);
  publish("door/status", "online");
  publish("sensors/status", "both");
  publish("sensors/status", "both");
  EXPECT_EQ(drain(), (Texts{"retained", "online", "both", "both"}));
}

TEST_F(Subscriber, LiveMessage_IsNotTakenAgainAsRetained_InANewSession) {
  for (const std::string protocol : {"", kOldProtocol}) {
    source_.reset();
    start_broker();
    const std::string keys = kSensors + protocol + "waited_time = ['time']\n";
    start(keys + "client_id = 'first'");
    publish("sensors/a", "live " + protocol, {"-r"});
    EXPECT_EQ(drain(), Texts{"live " + protocol});
    source_.reset();
    publish("sensors/b", "missed " + protocol, {"-r"});
    start(keys + "client_id = 'second'");
    EXPECT_EQ(drain(), Texts{"missed " + protocol});
    publish("sensors/a", "live " + protocol, {"-r"});
    EXPECT_EQ(drain(), Texts{"live " + protocol});
  }
}

TEST_F(Subscriber, ResendOfAMessageThatIsBeingCommitted_IsAcknowledgedAfterThatCommit) {
  start_broker({.extra = kLogPackets});
  TcpRelay relay(port_);
  url_ = fmt::format("mqtt://127.0.0.1:{}", relay.port());
  start();
  publish_numbers(17);
  const std::vector<Incoming> messages = pull(17);
  for (const Incoming& message : std::span(messages).first(16)) acknowledge(message);
  ASSERT_TRUE(eventually([&] { return pubacks().size() == 16; }));
  relay.cut();
  ASSERT_TRUE(flows(2));
  publish("sensors/a", "next");
  EXPECT_EQ(payloads_of(pull(1)), Texts{"next"});
  EXPECT_EQ(pubacks().size(), 16U);
  acknowledge(messages.back());
  EXPECT_TRUE(eventually([&] { return pubacks().size() == 17; }));
}

TEST_F(Subscriber, BadConfiguration_IsRefusedWithItsKey) {
  const auto refuses = [&](const std::string& keys, const std::string& start) {
    EXPECT_TRUE(error_of(keys).starts_with(start)) << error_of(keys);
  };
  refuses("", "source.topics: is missing");
  refuses("topics = []", "source.topics: is empty");
  refuses("topics = [\"a/#/b\"]", "source.topics: ");
  refuses(R"(topics = ["a/+/c", "x", "a/#"])", R"(source.topics: "a/#" overlaps "a/+/c")");
  refuses(R"(topics = ["+/b", "a/#", "a/b/#"])", R"(source.topics: "a/b/#" overlaps "a/#")");
  refuses(R"(topics = ["a", "a"])", R"(source.topics: "a" overlaps "a")");
  refuses(std::string(kSensors) + "identity = \"stream_sequence\"", "source.identity: cannot");
  refuses(std::string(kSensors) +
              "[[source]]\nname = \"b\"\ntype = \"mqtt\"\nurl = \"mqtt://localhost\"\ntopics = [\"b\"]\n"
              "client_id = \"holdfast-s-site\"",
          "source.client_id: is also used");
  const LoadedConfig routed =
      load(std::string(kSensors) + "[[route]]\nsubjects = [\"sensors.>\"]\ntargets = [\"out\"]");
  EXPECT_TRUE(routed.ok());
  for (const Finding& warning : routed.warnings) EXPECT_FALSE(warning.key.starts_with("source")) << warning.text;
}

TEST(MqttSource, NeitherUrlNorListen_IsRefusedWithBothChoices) {
  const LoadedConfig loaded = parse_config(
      "[appliance]\nsite = \"s\"\n[spool]\nkey_file = \"/k\"\n[[source]]\nname = \"a\"\ntype = \"mqtt\"\n");
  EXPECT_TRUE(std::ranges::any_of(loaded.errors, [](const Finding& error) {
    return error.text.find("set url to subscribe to a broker, or listen") != std::string::npos;
  }));
}

TEST(SourceState, PowerLossAtAnyStep_LeavesTheOldOrTheNewList) {
  const Texts before{"a", ""}, after{"b", "c", "d"};
  bool saved = false;
  for (std::uint64_t step = 1; !saved; ++step) {
    for (std::uint64_t seed = 1; seed <= 8; ++seed) {
      SimulatedFileSystem files(seed);
      const SourceStateFile file(files, "site", "test");
      ASSERT_TRUE(file.save(before).ok());
      files.fail_at(files.steps() + step, {});
      saved = file.save(after).ok();
      files.clear_faults();
      files.lose_power(seed);
      const auto loaded = file.load();
      ASSERT_TRUE(loaded.ok());
      EXPECT_TRUE(*loaded == after || (!saved && *loaded == before)) << step;
      EXPECT_TRUE(file.save(after).ok());
    }
  }
}

TEST(SourceState, DamagedFile_IsAnError_AndAnotherKindIsEmpty) {
  SimulatedFileSystem files;
  const SourceStateFile file(files, "site", "test");
  ASSERT_TRUE(file.save({"one", "two"}).ok());
  EXPECT_TRUE(SourceStateFile(files, "site", "other").load()->empty());
  const std::string name = source_state_name("site");
  const Bytes good = files.bytes(name);
  for (std::size_t bit = 0; bit < good.size() * 8; ++bit) {
    Bytes bad = good;
    bad[bit / 8] ^= static_cast<std::uint8_t>(1U << (bit % 8));
    files.plant(name, bad);
    EXPECT_FALSE(file.load().ok()) << bit;
    // With a matching checksum, the parser sees the damage.
    store_le(bad.data(), crc32c(ByteView(bad).subspan(4)));
    files.plant(name, bad);
    const auto loaded = file.load();
    EXPECT_TRUE(loaded.ok() || loaded.error().kind == ErrorKind::corrupt) << bit;
  }
}

TEST(LossNotice, FailedSave_IsNotTakenForAClearedNotice_AndIsRepeated) {
  SimulatedFileSystem files;
  LossNotice notice(files, "site");
  files.set_read_only(true);
  notice.add("a");
  for (int attempt = 0; attempt < 2; ++attempt) EXPECT_FALSE(notice.sync().ok());
  EXPECT_EQ(notice.count(), 1U);
  EXPECT_NE(notice.how_to_clear().find("state directory writable"), std::string::npos);
  EXPECT_EQ(notice.tally().count, 1U);
  files.set_read_only(false);
  ASSERT_TRUE(notice.sync().ok());
  files.lose_power(Loss::drop_all);
  EXPECT_EQ(LossNotice(files, "site").details(), Texts{"a"});
}

TEST(LossNotice, ManyLosses_AreAllCounted_AndADamagedFileIsStillALoss) {
  SimulatedFileSystem files;
  LossNotice notice(files, "site");
  for (std::size_t number = 0; number <= LossNotice::kMaxDetails; ++number) notice.add(std::to_string(number));
  ASSERT_TRUE(notice.sync().ok());
  const LossNotice next(files, "site");
  EXPECT_EQ(next.count(), LossNotice::kMaxDetails + 1);
  EXPECT_EQ(next.details().at(0), "1");
  files.plant(loss_notice_name("site"), as_bytes("damaged"));
  EXPECT_EQ(LossNotice(files, "site").count(), 1U);
}

class OwnMqttOutput : public testing::Test {
 protected:
  // Notes a record, and returns the message that it becomes when it comes back with `subject`.
  Envelope send(Envelope message, const std::string& subject) {
    record_.key = fmt::format("gen:s:\"{}", ++record_.sequence);
    record_.envelope = message;
    output_.note(record_);
    message.subject = subject;
    message.headers = {{"Idempotency-Key", record_.key}};
    return message;
  }
  bool is_skipped(const Envelope& message) const {
    const auto claim = output_.claim(message);
    return claim && output_.would_loop(*claim, message, router_) && output_.remembers(*claim, message);
  }
  static Envelope reading() {
    Envelope message;
    message.subject = "raw.a";
    message.payload = {'1'};
    return message;
  }

  MqttOwnOutput output_;
  DueRecord record_;
  const Router router_{{{{"raw.>"}, RouteNumber{1}}, {{"cooked.>"}, RouteNumber{2}}}};
};

TEST_F(OwnMqttOutput, Echo_IsSkipped_ButNotARepeatOrAReply) {
  Envelope echo = send(reading(), "raw.b");
  EXPECT_TRUE(is_skipped(echo));
  EXPECT_FALSE(is_skipped(reading()));
  echo.payload = FileContent(record_, record_.key, FileFormat::json).bytes();
  EXPECT_TRUE(is_skipped(echo));
  echo.payload = {'2'};
  EXPECT_FALSE(is_skipped(echo));
}

TEST_F(OwnMqttOutput, EchoOnAnotherRoute_IsKept_UntilItCycles) {
  Envelope echo = reading();
  for (const char* subject : {"cooked.a", "raw.a", "cooked.a"}) {
    echo = send(echo, subject);
    EXPECT_FALSE(is_skipped(echo));
  }
  EXPECT_TRUE(is_skipped(send(echo, "raw.a")));
}

TEST_F(OwnMqttOutput, EchoOnAnotherRoute_IsKeptAfterVeryManySubjects) {
  Envelope message = reading();
  for (int number = 0; number < 5000; ++number) {
    message.subject = fmt::format("raw.{}", number);
    ASSERT_FALSE(is_skipped(send(message, "cooked.a"))) << number;
  }
}

TEST_F(OwnMqttOutput, WholeWindow_IsRemembered) {
  std::vector<Envelope> echoes(1024);
  for (Envelope& echo : echoes) echo = send(reading(), "raw.a");
  EXPECT_TRUE(std::ranges::all_of(echoes, [&](const Envelope& echo) { return is_skipped(echo); }));
}

}  // namespace
}  // namespace holdfast
