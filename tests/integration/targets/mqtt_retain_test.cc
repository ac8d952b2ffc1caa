// The retain flag on its way from real publishers to a real hub.
#include <fmt/format.h>
#include <gtest/gtest.h>

#include <set>

#include "forwarder/clients/mqtt/mqtt_headers.h"
#include "forwarder/targets/mqtt/mqtt_target.h"
#include "forwarder/targets/mqtt/mqtt_wire.h"
#include "tests/integration/gateway/gateway_scene.h"
#include "tests/support/mosquitto.h"

namespace holdfast {
namespace {

class MqttRetain : public testing::Test {
 protected:
  using Retained = std::set<std::string>;

  std::string listener() const {
    return fmt::format("[[source]]\nname = 'in'\ntype = 'mqtt'\nlisten = '127.0.0.1:{}'\n", port);
  }
  static std::string subscription(const Mosquitto& site) {
    return fmt::format("[[source]]\nname = 'in'\ntype = 'mqtt'\nurl = '{}'\ntopics = ['#']\n", site.url());
  }
  std::string target(const std::string& keys = "keep_retain = true") const {
    return fmt::format("[[target]]\nname = 'hub'\ntype = 'mqtt'\nurl = '{}'\n{}\n", hub.url(), keys);
  }
  static void start(Appliance& device) {
    device.start();
    ASSERT_TRUE(eventually([&] { return device.status()["sources"].list().at(0)["state"].text() == "flowing"; }));
  }
  void start(const std::string& tables) {
    box.configure({tables});
    start(box);
  }
  static void publish(int to, const std::string& topic, std::vector<std::string> arguments) {
    arguments.insert(arguments.end(), {"-V", "5", "-q", "1", "-t", topic});
    ASSERT_EQ(mosquitto_pub(to, arguments), 0);
  }
  // What a new subscriber gets before a live message.
  Retained retained() const {
    const MosquittoSub subscriber(hub.port(), {"-q", "1", "-t", "#"});
    publish(hub.port(), "end", {"-m", "mark"});
    Retained found;
    EXPECT_TRUE(eventually([&] {
      for (const std::string& line : subscriber.messages()) found.insert(line);
      return found.erase("end mark") > 0;
    }));
    return found;
  }

  Mosquitto hub;
  const int port = free_port();
  Appliance box{holdfast_binary(), {listener() + target()}};
};

TEST_F(MqttRetain, WithoutASubscriber_TheHubKeepsTheLastValue_AlsoAfterAKill) {
  hub.stop();
  start(box);
  publish(port, "door", {"-r", "-m", "closed"});
  publish(port, "door", {"-r", "-m", "open"});
  publish(port, "gate", {"-r", "-m", "open"});
  publish(port, "gate", {"-r", "-n"});
  box.kill9();
  hub.start();
  start(box);
  ASSERT_TRUE(delivered(box, 4)) << box.log();
  EXPECT_EQ(retained(), Retained{"door open"});
  EXPECT_TRUE(eventually([&] { return needs_attention(box, "target_at_risk"); })) << "two values reached nobody";
}

TEST(MqttUnreadRetained, OnlyAValueThatIsReplacedUnread_Warns_ForADay) {
  const Nanoseconds now(0);
  UnreadRetained unread;
  unread.note(1, false, now);
  unread.note(1, true, now);
  EXPECT_TRUE(unread.findings(now).empty());
  unread.note(1, false, now);
  unread.note(2, false, now);
  EXPECT_EQ(unread.findings(now).at(0).risk, Risk::note);
  for (const bool has_subscriber : {false, false, true}) unread.note(1, has_subscriber, now);
  EXPECT_EQ(unread.findings(now).at(0).risk, Risk::weak);
  EXPECT_NE(unread.findings(now).at(0).text.find("(2 so far)"), std::string::npos);
  EXPECT_EQ(unread.findings(now + UnreadRetained::kWarningLasts).at(0).risk, Risk::note);
}

TEST_F(MqttRetain, EmptyMessage_ClearsARetainedEnvelope) {
  start(listener() + target("keep_retain = true\nbody = 'envelope'"));
  publish(port, "door", {"-r", "-m", "open"});
  ASSERT_TRUE(delivered(box, 1));
  EXPECT_EQ(retained().size(), 1U);
  EXPECT_FALSE(needs_attention(box, "target_at_risk"));
  publish(port, "door", {"-r", "-n"});
  ASSERT_TRUE(delivered(box, 2));
  EXPECT_EQ(retained(), Retained{});
}

TEST_F(MqttRetain, Refill_ReplacesNoRetainedValue) {
  box.configure({listener() + target("keep_retain = true\nallow_discard = true"), "keep_delivered = '1d'"});
  start(box);
  publish(port, "door", {"-r", "-m", "closed"});
  ASSERT_TRUE(delivered(box, 1));
  publish(hub.port(), "door", {"-r", "-m", "open"});
  ASSERT_EQ(box.command({"refill", "start", "--target", "hub", "--since", "1h", "--allow-repeats"}).code, 0);
  ASSERT_TRUE(eventually([&] { return box.target("hub")["delivered"].count() == 2; }));
  EXPECT_EQ(retained(), Retained{"door open"});
}

TEST_F(MqttRetain, WithoutTheKey_NothingIsRetained) {
  start(listener() + target("allow_discard = true"));
  publish(port, "door", {"-r", "-m", "open"});
  ASSERT_TRUE(delivered(box, 1));
  EXPECT_EQ(retained(), Retained{});
}

TEST_F(MqttRetain, Flag_IsNotPartOfTheKeyOrTheContent_AndNoPropertySetsIt) {
  const MosquittoSub keys(hub.port(), {"-V", "5", "-q", "1", "-t", "#"}, "%P");
  start(listener() + target("keep_retain = true\nproperties = 'key'"));
  publish(port, "door", {"-r", "-m", "open", "-D", "publish", "user-property", "Idempotency-Key", "7"});
  publish(port, "door", {"-m", "open", "-D", "publish", "user-property", "Idempotency-Key", "7"});
  publish(port, "gate", {"-m", "open", "-D", "publish", "user-property", "holdfast-retain", "1"});
  ASSERT_TRUE(delivered(box, 2));
  EXPECT_TRUE(quarantine_reasons(box).empty());
  EXPECT_EQ(keys.wait_for(2).at(0), "Idempotency-Key:req:test:in::/door:7");
  EXPECT_EQ(retained(), Retained{"door open"});
}

TEST_F(MqttRetain, Expiry_ReachesTheHub_LessTheTimeInTheSpool) {
  const MosquittoSub lifetimes(hub.port(), {"-V", "5", "-q", "1", "-t", "#"}, "%E");
  start(box);
  publish(port, "door", {"-r", "-m", "open", "-D", "publish", "message-expiry-interval", "5000"});
  const int seconds = std::stoi(lifetimes.wait_for(1).at(0));
  EXPECT_TRUE(seconds > 4000 && seconds <= 5000) << seconds;

  using std::chrono::hours;
  Envelope message;
  EXPECT_EQ(remaining_lifetime(message, hours(1)), std::nullopt);
  message.headers.push_back({std::string(kMqttExpiryHeader), "5000"});
  EXPECT_EQ(remaining_lifetime(message, hours(1)), 1400U);
  EXPECT_EQ(remaining_lifetime(message, hours(2)), 1U);
  EXPECT_EQ(remaining_lifetime(message, hours(-1)), 5000U);
  message.headers.back().value = "0";
  EXPECT_EQ(remaining_lifetime(message, hours(1)), 0U);
}

TEST(MqttRetainHeader, OnAMessageFromAStream_IsNotTheFlag) {
  Envelope message;
  message.headers.push_back({std::string(kMqttRetainHeader), "1"});
  EXPECT_TRUE(was_retained(message));
  message.origin.stream = "EDGE";
  EXPECT_FALSE(was_retained(message));
}

TEST_F(MqttRetain, BrokerWithoutRetainedMessages_GetsThemWithoutTheFlag) {
  hub.stop();
  hub.options().extra = "retain_available false";
  hub.start();
  const MosquittoSub subscriber(hub.port(), {"-q", "1", "-t", "#"});
  start(box);
  publish(port, "door", {"-r", "-m", "open"});
  EXPECT_EQ(subscriber.wait_for(1), std::vector<std::string>{"door open"});
  EXPECT_TRUE(eventually([&] { return needs_attention(box, "target_at_risk"); }));
}

TEST_F(MqttRetain, ThroughASiteBroker_StoredAndLiveMessagesKeepTheFlag) {
  const Mosquitto site;
  publish(site.port(), "gate", {"-r", "-m", "closed"});
  start(subscription(site) + target("keep_retain = true\nallow_discard = true"));
  ASSERT_TRUE(delivered(box, 1));
  publish(site.port(), "door", {"-r", "-m", "open"});
  publish(site.port(), "bell", {"-m", "rings"});
  ASSERT_TRUE(delivered(box, 3));
  EXPECT_EQ(retained(), (Retained{"door open", "gate closed"}));
}

TEST_F(MqttRetain, ThroughASiteBrokerUnder311_NoOldValueStays_AndCheckWarns) {
  const Mosquitto site;
  publish(site.port(), "door", {"-r", "-m", "closed"});
  start(subscription(site) + "protocol = '3.1.1'\n" + target("keep_retain = true\nallow_discard = true"));
  ASSERT_TRUE(delivered(box, 1));
  publish(site.port(), "door", {"-r", "-m", "open"});
  ASSERT_TRUE(delivered(box, 2));
  EXPECT_EQ(retained(), Retained{});
  const ProgramAnswer checked = box.command({"check"});
  EXPECT_NE((checked.out + checked.err).find("keep_retain"), std::string::npos);
}

TEST_F(MqttRetain, ThroughAGateway_TheFlagArrives) {
  const Office office;
  const std::string url = new_gateway_url();
  Truck truck(office, url, "truck-01");
  ApplianceSetup setup = truck.setup(url, "truck-01");
  setup.tables.insert(0, listener());
  truck.box.configure(setup);
  office.enroll(truck.identity.line());
  GatewayProgram gateway(office, url, target());
  gateway.start();
  start(truck.box);
  publish(port, "door", {"-r", "-m", "open"});
  ASSERT_TRUE(delivered(truck.box, 1)) << gateway.log();
  EXPECT_EQ(retained(), Retained{"door open"});
}

TEST_F(MqttRetain, Init_KeepsWillsAndTheFlag) {
  const std::string made = box.directory() + "/made";
  const ProgramAnswer answer = run_program(
      {holdfast_binary(), "init", made, "--listen", fmt::format("mqtt://127.0.0.1:{}", port), "--to", hub.url()});
  ASSERT_EQ(answer.code, 0) << answer.err;
  for (const char* line : {"\nkeep_wills = true", "\nkeep_retain = true", "\nkeep_order = true"})
    EXPECT_NE(file_text(made + "/holdfast.toml").find(line), std::string::npos) << line;
}

TEST_F(MqttRetain, InitOfAGatewayWithASpool_KeepsTheOrder) {
  const std::string made = box.directory() + "/made";
  const ProgramAnswer answer = run_program({holdfast_binary(), "gateway", "init", made, "--spool", "--listen",
                                            fmt::format("127.0.0.1:{}", port), "--to", hub.url()});
  ASSERT_EQ(answer.code, 0) << answer.err;
  EXPECT_NE(file_text(made + "/gateway.toml").find("\nkeep_order = true"), std::string::npos);
}

DueRecord door_state(const Acceptance& accepted, const std::string& payload = "open") {
  DueRecord record;
  record.envelope.subject = "door";
  record.envelope.payload.assign(payload.begin(), payload.end());
  record.envelope.headers.push_back({std::string(kMqttRetainHeader), "1"});
  record.envelope.provenance = Provenance{"barn", accepted};
  return record;
}

TEST_F(MqttRetain, OvertakenRecord_IsDeliveredAndLeavesTheNewerValueRetained) {
  MqttTargetOptions options;
  options.client.url = {false, "127.0.0.1", static_cast<std::uint16_t>(hub.port())};
  options.client.client_id = "holdfast-test";
  options.client.connect_timeout = options.client.timeout = kPatience;
  options.keeps_retain = true;
  MqttTarget publisher(options);
  int accepted_records = 0;
  const Report count = [&](std::size_t /*place*/, const Outcome& outcome) {
    if (is_accepted(outcome)) ++accepted_records;
  };
  for (const DueRecord& record :
       {door_state({3, 30, true}), door_state({1, 10, true}, "closed"), door_state({2, 20, true}, "")}) {
    const Delivery delivery{&record, std::to_string(record.first_accepted().sequence)};
    ASSERT_TRUE(publisher.deliver({&delivery, 1}, count).ok());
  }
  EXPECT_EQ(accepted_records, 3);
  EXPECT_EQ(retained(), Retained{"door open"});
}

TEST(MqttRetainedOrder, RequeuedRecord_IsNotRetained) {
  MqttTargetOptions options;
  options.keeps_retain = true;
  DueRecord record = door_state({3, 30, true});
  MqttMessage message;
  for (const bool is_requeued : {false, true}) {
    record.envelope.reading.first_sequence = is_requeued ? 1 : 0;
    ASSERT_TRUE(message.assign({&record, "key"}, options));
    EXPECT_EQ(message.head().retain, !is_requeued);
  }
}

TEST(MqttRetainedOrder, OnlyACertainlyOlderRecordLosesTheFlag) {
  RetainedOrder order;
  EXPECT_TRUE(order.advance("door", "barn", door_state({9, 90, true})));
  EXPECT_TRUE(order.advance("door", "barn", door_state({9, 90, true}))) << "a retry of the newest";
  EXPECT_FALSE(order.advance("door", "barn", door_state({8, 90, true})));
  EXPECT_TRUE(order.advance("gate", "barn", door_state({8, 80, true})));
  EXPECT_TRUE(order.advance("door", "shed", door_state({8, 80, true})));
  EXPECT_TRUE(order.advance("door", "barn", door_state({10, 50, true}))) << "the clock was set back";
  EXPECT_TRUE(order.advance("door", "barn", door_state({2, 99, true}))) << "a new spool";
  EXPECT_TRUE(order.advance("door", "barn", door_state({1, 0, false}))) << "a new spool, and no clock";
  DueRecord own;
  own.sequence = 2;
  EXPECT_TRUE(order.advance("door", "here", own));
  own.sequence = 1;
  EXPECT_FALSE(order.advance("door", "here", own));
}

}  // namespace
}  // namespace holdfast
