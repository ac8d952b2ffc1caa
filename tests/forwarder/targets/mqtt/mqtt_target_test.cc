// The MQTT target alone, against Mosquitto, nats-server as a broker for MQTT 3.1.1, and a script for other responses.
#include "forwarder/targets/mqtt/mqtt_target.h"

#include <fmt/format.h>
#include <gtest/gtest.h>

#include <fstream>

#include "forwarder/certify/certification.h"
#include "forwarder/clients/mqtt/mqtt_source_origin.h"
#include "forwarder/targets/mqtt/mqtt_certification.h"
#include "forwarder/targets/registry.h"
#include "tests/forwarder/targets/documented_answers.h"
#include "tests/forwarder/targets/growing_call.h"
#include "tests/forwarder/targets/mqtt/mqtt_world.h"
#include "tests/forwarder/targets/mqtt/scripted_broker.h"
#include "tests/support/net/tcp_relay.h"
#include "tests/support/servers/nats_server.h"
#include "tests/support/servers/web_proxies.h"

namespace holdfast {
namespace {

using namespace std::chrono_literals;
using Lines = std::vector<std::string>;

constexpr MqttVersion kV5 = MqttVersion::v5, kV311 = MqttVersion::v3_1_1;

bool contains(std::string_view text, std::string_view part) {
  return text.find(part) != std::string_view::npos;
}

std::size_t occurrences(std::string_view text, std::string_view part) {
  std::size_t count = 0;
  for (std::size_t at = 0; (at = text.find(part, at)) != std::string_view::npos; ++at) ++count;
  return count;
}

Lines everything() {
  return {"-V", "5", "-q", "1", "-t", "#"};
}

std::vector<DueRecord> readings(std::size_t count, const std::string& payload = "reading") {
  std::vector<DueRecord> made;
  made.reserve(count);
  while (made.size() < count) made.push_back(ordinary_record(made.size() + 1, payload));
  return made;
}

// One entry for each record, as the manual's table words it; "unknown" if it was not reported.
Lines results(const Delivered& delivered) {
  Lines words;
  words.reserve(delivered.outcomes.size());
  for (const auto& outcome : delivered.outcomes) words.push_back(outcome ? outcome_words(*outcome) : "unknown");
  return words;
}

std::string error_code(const Result<void>& result) {
  return result.ok() ? "" : code_of(result.error());
}

Lines findings(Target& target) {
  Lines words;
  for (const RetentionFinding& one : target.retention().findings())
    words.push_back(fmt::format("{} {}", risk_text(one.risk), one.code));
  return words;
}

// Mosquitto closes the connection for a topic with more than 200 levels.
std::string too_many_levels() {
  std::string subject = "deep";
  for (int level = 0; level < 250; ++level) subject += ".a";
  return subject;
}

struct BrokerWithSubscriber {
  explicit BrokerWithSubscriber(MosquittoOptions options = {}, const std::string& format = "%t %p")
      : broker(std::move(options)), subscriber(broker.port(), everything(), format) {}
  std::size_t connections() const { return occurrences(broker.log(), " as holdfast-test "); }

  Mosquitto broker;
  MosquittoSub subscriber;
};

// --- Topics

std::string rendered(std::string_view text, const std::string& subject) {
  const DueRecord record = made_record(1, "", subject);
  const auto parsed = TopicTemplate::parse(text);
  return parsed ? parsed->render({&record, "msg:a/b+c#%"}, "truck-07").value_or("no topic") : "no template";
}

TEST(TopicTemplate, Variables_AreFilledIn) {
  EXPECT_EQ(rendered("{site}/{topic}", "sensors.v1//2./.a%20b"), "truck-07/sensors/v1.2//a b");
  EXPECT_EQ(rendered("{2}/{stream}/{subject}", "a.v1//2"), "v1.2/TELEMETRY/a.v1//2");
  EXPECT_EQ(rendered("devices/d/messages/events/$.mid={key}", "a"),
            "devices/d/messages/events/$.mid=msg%3Aa%2Fb%2Bc%23%25");
  EXPECT_EQ(rendered("e/subject={encoded_subject}", "barn.t&h=1//2+"), "e/subject=barn.t%26h%3D1%2F%2F2%2B");
}

TEST(TopicTemplate, InvalidTemplatesAndTopics_AreRefused) {
  for (const char* text : {"", "a/+", "a/#", "{topics}", "{topic", "topic}", "}{", "{}", "{0}", "{a{key}}", "a\tb"})
    EXPECT_EQ(rendered(text, "a"), "no template") << text;
  for (const char* subject : {"a.b+c", "a.#", "a.\xff"}) EXPECT_EQ(rendered("{topic}", subject), "no topic") << subject;
  EXPECT_EQ(rendered("{3}", "a.b"), "no topic");
}

TEST(TopicTemplate, Filters_CoverItsTopics) {
  const auto parse = [](std::string_view text) { return TopicTemplate::parse(text).value_or(TopicTemplate()); };
  EXPECT_EQ(parse("{topic}").filter_for_any_record("s"), "#");
  EXPECT_EQ(parse("out/{site}/x{1}/y").filter_for_any_record("s"), "out/s/#");
  EXPECT_EQ(parse("a/id={key}/b").filter_for_any_record("s"), "a/+/b");
  EXPECT_EQ(parse("{key}/{topic}").filter_for_any_record("s"), "+/#");
  const DueRecord record = made_record(1, "", "a.b");
  EXPECT_EQ(parse("{topic}/id={key}").filter_for_any_key({&record, "k"}, "s"), "a/b/+");
}

// --- The wire format

TEST(MqttWire, AllProperties_AreTheKeyAndTheHttpHeaders) {
  const BrokerWithSubscriber at({}, "%t|%q|%r|%C|%P|%p");
  MqttTarget target(mqtt_options(at.broker.port(), kV5, "{site}/{topic}"));
  DueRecord record = made_record(7, "21.5");
  record.envelope.headers = {{"content-type", "text/plain"}, {"Unit\n", "\xff C"}};
  EXPECT_EQ(results(deliver(target, {record})), Lines{"delivered"});
  EXPECT_EQ(at.subscriber.wait_for(1),
            Lines{"truck-07/telemetry/a|1|0|text/plain|Idempotency-Key:msg:7 Holdfast-Site:truck-07 "
                  "Holdfast-Spool-Sequence:7 Holdfast-Accepted-At:1970-01-01T00:00:00.000000000Z "
                  "Holdfast-Clock:untrusted Holdfast-Subject:telemetry.a Holdfast-Stream:TELEMETRY Holdfast-Sequence:7 "
                  "Holdfast-Timestamp:7 Holdfast-Header-Unit%0A:%FF%20C|21.5"});
  EXPECT_TRUE(contains(at.broker.log(), " as holdfast-test (p5, c1,")) << "a clean session";
}

TEST(MqttWire, HeadersThatAreNotMqttText_ArriveEncoded) {
  const BrokerWithSubscriber at({}, "%C|%P|");
  MqttTarget target(mqtt_options(at.broker.port()));
  DueRecord record = made_record(7, "21.5");
  record.envelope.headers = {
      {"Content-Type", "text/csv;\tx"}, {"Null", std::string(1, '\0')}, {"Noncharacter", "\xef\xbf\xbf"}};
  EXPECT_EQ(results(deliver(target, {record})), Lines{"delivered"});
  const std::string line = at.subscriber.wait_for(1).at(0);
  EXPECT_TRUE(line.starts_with('|')) << line;
  EXPECT_TRUE(
      line.ends_with(" Holdfast-Header-Content-Type:text/csv;%09x Holdfast-Header-Null:%00 "
                     "Holdfast-Header-Noncharacter:%EF%BF%BF|"))
      << line;
}

TEST(MqttWire, KeyOnly_SendsOneProperty) {
  const BrokerWithSubscriber at({}, "%C|%P|%p");
  MqttTargetOptions options = mqtt_options(at.broker.port());
  options.sends_all_properties = false;
  MqttTarget target(options);
  DueRecord record = made_record(7, "21.5");
  record.envelope.headers = {{"Content-Type", "text/plain"}, {std::string(kPathHeader), "/write?db=a"}};
  EXPECT_EQ(results(deliver(target, {record})), Lines{"delivered"});
  EXPECT_EQ(at.subscriber.wait_for(1), Lines{"|Idempotency-Key:msg:7|21.5"});
}

TEST(MqttWire, Under311_TheEnvelopeCarriesTheKey) {
  const BrokerWithSubscriber at;
  MqttTargetOptions options = mqtt_options(at.broker.port(), kV311);
  options.sends_envelope = true;
  MqttTarget target(options);
  EXPECT_EQ(results(deliver(target, {made_record(7, "hi")})), Lines{"delivered"});
  EXPECT_EQ(at.subscriber.wait_for(1),
            Lines{R"(telemetry/a {"key":"msg:7","subject":"telemetry.a","payload":"aGk=","headers":[],)"
                  R"("stream":"TELEMETRY","sequence":7,"timestamp_ns":7,"clock":"untrusted","site":"truck-07"})"});
}

// --- Responses

TEST(MqttResponses, EachReasonCode_HasItsDocumentedOutcome) {
  const ScriptedBroker broker([](const MqttPublish& publish, std::string& out) {
    const int reason = std::stoi(std::string(as_text(publish.payload)), nullptr, 16);
    ScriptedBroker::acknowledge(out, publish.packet_id, static_cast<MqttReason>(reason));
  });
  MqttTarget target(mqtt_options(broker.port()));
  const auto outcome_of = [&](const std::string& code) {
    Outcome outcome = deliver(target, {made_record(1, code)}).outcomes.at(0).value_or(retry(""));
    EXPECT_FALSE(contains(outcome.detail, "own words")) << "the broker's text may quote the record";
    EXPECT_EQ(contains(outcome.words, "own words"), outcome.kind == OutcomeKind::rejected) << code;
    return outcome;
  };
  EXPECT_EQ(expect_as_documented("mqtt", "0x[0-9A-F]{2}", outcome_of), 8U);
  for (const char* code : {"0x01", "0x80", "0x83", "0x91", "0xFF"})
    EXPECT_EQ(outcome_words(outcome_of(code)), "hold the lane `unknown_error`") << code;
}

TEST(MqttResponses, NoSubscriber_HoldsTheLane_UnlessDiscardIsAllowed) {
  const Mosquitto broker;
  const MosquittoSub subscriber(broker.port(), {"-t", "read"});
  MqttTarget target(mqtt_options(broker.port()));
  const std::vector records{made_record(1, "a", "unread"), made_record(2, "b", "read")};
  EXPECT_EQ(results(deliver(target, records)), (Lines{"hold the lane `no_subscriber`", "delivered"}));
  EXPECT_EQ(scope_of(hold_lane("no_subscriber")), FailureScope::subject);
  EXPECT_EQ(findings(target), Lines{"not_verified retention"});

  target.retention().allow_discard(true);
  EXPECT_EQ(results(deliver(target, records)), (Lines{"delivered", "delivered"}));
  EXPECT_EQ(findings(target), (Lines{"weak no_subscriber", "not_verified retention"}));
  target.retention().set_interval(0s);
  EXPECT_EQ(results(deliver(target, {records[1]})), Lines{"delivered"});
  EXPECT_EQ(findings(target), Lines{"not_verified retention"});
}

TEST(MqttResponses, DeniedTopic_HoldsTheLane) {
  const BrokerWithSubscriber at({.acl = "topic readwrite allowed"});
  MqttTarget target(mqtt_options(at.broker.port()));
  EXPECT_EQ(results(deliver(target, {made_record(1, "a", "denied"), made_record(2, "b", "allowed")})),
            (Lines{"hold the lane `forbidden`", "delivered"}));
}

TEST(MqttResponses, Under311_DeniedAndOversizeRecordsAreDroppedSilently_SoTheTargetIsAtRisk) {
  const BrokerWithSubscriber at({.acl = "topic readwrite allowed", .extra = "message_size_limit 100"});
  MqttTarget target(mqtt_options(at.broker.port(), kV311));
  EXPECT_EQ(findings(target), (Lines{"weak protocol", "not_verified retention"}));
  EXPECT_EQ(results(deliver(target, {made_record(1, "a", "denied"), made_record(2, std::string(200, 'x'), "allowed"),
                                     made_record(3, "c", "allowed")})),
            Lines(3, "delivered"));
  EXPECT_EQ(at.subscriber.wait_for(1), Lines{"allowed c"});
}

TEST(MqttResponses, FullQueueOfASubscriber_IsAcknowledged_SoRetentionIsNeverVerified) {
  const Mosquitto broker({.extra = "max_queued_messages 5\nmax_inflight_messages 5"});
  const Lines session{"-c", "-i", "away", "-q", "1", "-t", "#"};
  {
    const MosquittoSub leaves(broker.port(), session);
  }
  MqttTarget target(mqtt_options(broker.port()));
  EXPECT_EQ(deliver(target, readings(50)).count(OutcomeKind::delivered), 50U);
  EXPECT_TRUE(eventually([&] { return contains(broker.log(), "being dropped for client away"); })) << broker.log();
  EXPECT_EQ(findings(target), Lines{"not_verified retention"});
}

TEST(MqttResponses, PayloadAboveAnUnannouncedLimit_IsRejectedByTheBroker) {
  const BrokerWithSubscriber at({.extra = "message_size_limit 100"});
  MqttTarget target(mqtt_options(at.broker.port()));
  EXPECT_EQ(results(deliver(target, {made_record(1, std::string(200, 'x')), made_record(2, "b")})),
            (Lines{"rejected `oversize`", "delivered"}));
}

TEST(MqttResponses, PacketAboveTheLimit_IsRejectedUnsent) {
  constexpr std::size_t kOverhead = 45;  // of these records, from 16 KiB on
  struct Case {
    std::size_t announced, configured, limit;
  };
  for (const Case& one : {Case{20'000, 0, 20'000}, Case{20'000, 30'000, 20'000}, Case{30'000, 20'000, 20'000},
                          Case{400'000, 0, 400'000}, Case{0, 400'000, 400'000}}) {
    // Mosquitto announces this limit, and closes the connection for a larger packet.
    const Mosquitto broker({.extra = one.announced == 0 ? "" : fmt::format("max_packet_size {}", one.announced)});
    MqttTargetOptions options = mqtt_options(broker.port());
    options.max_message_bytes = one.configured;
    options.sends_all_properties = false;
    MqttTarget target(options);
    target.retention().allow_discard(true);
    GrowingCall call;
    call.add(ordinary_record(1, std::string(one.limit - kOverhead + 1, 'x')));
    call.add(ordinary_record(2, std::string(one.limit - kOverhead, 'x')));
    ASSERT_TRUE(call.run(target).ok()) << one.limit;
    EXPECT_EQ(outcome_words(call.outcomes.at(0)), "rejected `oversize`") << one.limit;
    EXPECT_TRUE(contains(call.outcomes.at(0).words, one.limit == one.announced ? "broker's" : "max_message_bytes"));
    EXPECT_TRUE(call.accepted(1)) << one.limit;
    EXPECT_EQ(call.unsent, std::set<std::size_t>{0});
  }
}

TEST(MqttResponses, DefaultSizeLimit_AppliesOnlyUnder311_AndIsNamedAsHoldfasts) {
  const BrokerWithSubscriber at;
  const std::vector records{made_record(1, std::string(300'000, 'x')), made_record(2, std::string(262'000, 'x'))};
  MqttTargetOptions options = mqtt_options(at.broker.port());
  MqttTarget current(options);
  EXPECT_EQ(results(deliver(current, records)), (Lines{"delivered", "delivered"}));
  options.client.protocol = MqttVersion::v3_1_1;
  MqttTarget old(options);
  const Delivered sent = deliver(old, records);
  ASSERT_EQ(results(sent), (Lines{"rejected `oversize`", "delivered"}));
  EXPECT_TRUE(contains(sent.outcomes[0].value_or(Outcome()).words, "262144 of holdfast's default"));
}

TEST(MqttResponses, RecordThatMqttCannotCarry_IsRejectedUnsent) {
  const BrokerWithSubscriber at;
  MqttTarget target(mqtt_options(at.broker.port()));
  GrowingCall call;
  for (const char* subject : {"a.+", "a.b#", "a.\xff", "a.%01"}) call.add(ordinary_record(call.size(), "x", subject));
  DueRecord long_header = ordinary_record(9, "x");
  long_header.envelope.headers = {{"Long", std::string(70'000, 'x')}};
  call.add(std::move(long_header));
  const std::size_t good = call.add(ordinary_record(10, "x"));
  ASSERT_TRUE(call.run(target).ok());
  for (std::size_t place = 0; place < good; ++place)
    EXPECT_EQ(outcome_words(call.outcomes.at(place)), "rejected `unencodable`") << place;
  EXPECT_TRUE(call.accepted(good));
  EXPECT_EQ(call.unsent.size(), good);
}

TEST(MqttResponses, Throttling_StopsSending_AndKeepsEarlierResults) {
  const ScriptedBroker broker(
      [](const MqttPublish& publish, std::string& out) {
        ScriptedBroker::acknowledge(out, publish.packet_id,
                                    publish.packet_id == 3 ? MqttReason::quota_exceeded : MqttReason::success);
      },
      {.receive_maximum = 1});
  MqttTarget target(mqtt_options(broker.port()));
  GrowingCall call;
  call.add_readings(10);
  ASSERT_TRUE(call.run(target).ok());
  EXPECT_EQ(call.count(OutcomeKind::delivered), 2U);
  EXPECT_EQ(call.count(OutcomeKind::hold_target), 8U);
  EXPECT_EQ(call.unsent.size(), 7U);
}

TEST(MqttResponses, Disconnect_LeavesTheOutcomeUnknown_AndNeverRejects) {
  struct Case {
    MqttReason reason;
    std::string code, second_outcome;
  };
  for (const Case& one : {Case{MqttReason::packet_too_large, "unreachable", "hold the lane `broker_disconnects`"},
                          Case{MqttReason::not_authorized, "unreachable", "hold the lane `broker_disconnects`"},
                          Case{MqttReason::server_shutting_down, "unreachable", "unknown"},
                          Case{MqttReason::message_rate_too_high, "throttled", "unknown"},
                          Case{MqttReason::session_taken_over, "client_id_refused", "unknown"}}) {
    const ScriptedBroker broker(
        [&](const MqttPublish&, std::string& out) { append_mqtt(out, kV5, MqttDisconnect{one.reason}); });
    MqttTarget target(mqtt_options(broker.port()));
    const Delivered first = deliver(target, readings(1));
    EXPECT_EQ(error_code(first.result), one.code);
    EXPECT_EQ(results(first), Lines{"unknown"});
    EXPECT_EQ(results(deliver(target, readings(1))), Lines{one.second_outcome});
  }
}

TEST(MqttResponses, AcknowledgementsOutOfOrder_ConfirmOnlyTheirOwnRecords) {
  const ScriptedBroker broker([](const MqttPublish& publish, std::string& out) {
    if (publish.packet_id != 3) return;
    ScriptedBroker::acknowledge(out, 4);  // never sent
    ScriptedBroker::acknowledge(out, 3);
    ScriptedBroker::acknowledge(out, 3, MqttReason::not_authorized);
    ScriptedBroker::acknowledge(out, 1, MqttReason::not_authorized);
    ScriptedBroker::acknowledge(out, 1);
    ScriptedBroker::acknowledge(out, 2);
  });
  MqttTarget target(mqtt_options(broker.port()));
  EXPECT_EQ(results(deliver(target, readings(3))), (Lines{"hold the lane `forbidden`", "delivered", "delivered"}));
}

TEST(MqttResponses, SkippedRecord_TimesOut_AlthoughOthersAreAcknowledged) {
  const ScriptedBroker broker([](const MqttPublish& publish, std::string& out) {
    if (publish.topic != "skipped") ScriptedBroker::acknowledge(out, publish.packet_id);
  });
  MqttTargetOptions options = mqtt_options(broker.port());
  options.client.timeout = 300ms;
  options.sends_all_properties = false;
  MqttTarget target(options);
  GrowingCall call;
  call.limit = 1min;
  call.add(ordinary_record(1, "x", "skipped"));
  const Result<void> result = call.run(target, [&] {
    if (call.elapsed() > 100ms * static_cast<std::int64_t>(call.size())) call.add_readings(1);
  });
  EXPECT_EQ(error_code(result), "no_answer");
  EXPECT_FALSE(call.outcomes.contains(0));
  EXPECT_EQ(results(deliver(target, {made_record(1, "x", "skipped")})), Lines{"hold the lane `no_answer`"});
}

TEST(MqttResponses, BrokerWithoutQos1_GetsNothing) {
  const Mosquitto broker({.extra = "max_qos 0"});
  MqttTarget target(mqtt_options(broker.port()));
  GrowingCall call;
  call.add_readings(2);
  EXPECT_EQ(error_code(call.run(target)), "qos_unsupported");
  EXPECT_EQ(call.unsent.size(), 2U);
}

// --- A broker that refuses a record by closing the connection

// Sends the records that have no outcome yet, as the forwarder would, until all have one.
Lines results_in_the_end(Target& target, const std::vector<DueRecord>& records) {
  Lines words(records.size(), "unknown");
  for (int attempt = 0; attempt < 10; ++attempt) {
    std::vector<DueRecord> left;
    for (std::size_t place = 0; place < records.size(); ++place) {
      if (words[place] == "unknown") left.push_back(records[place]);
    }
    const Lines now = results(deliver(target, left));
    auto next = now.begin();
    for (std::string& word : words) {
      if (word == "unknown") word = *next++;
    }
  }
  return words;
}

TEST(MqttBadRecord, AtMosquitto_IsFound_AndBlocksNoOther) {
  for (const MqttVersion version : {kV5, kV311}) {
    const BrokerWithSubscriber at;
    MqttTarget target(mqtt_options(at.broker.port(), version));
    std::vector<DueRecord> records = readings(100);
    records[40].envelope.subject = too_many_levels();
    Lines expected(100, "delivered");
    expected[40] = "hold the lane `broker_disconnects`";
    EXPECT_EQ(results_in_the_end(target, records), expected);
    EXPECT_LE(at.connections(), 5U);
    // From now on it takes no other record with it.
    EXPECT_EQ(results(deliver(target, records)), expected);
  }
}

TEST(MqttBadRecord, WholeBadSubject_DoesNotCostAConnectionForEachRecord) {
  const BrokerWithSubscriber at;
  MqttTarget target(mqtt_options(at.broker.port()));
  std::vector<DueRecord> records = readings(100);
  Lines expected(100, "delivered");
  for (std::size_t place = 0; place < records.size(); place += 2) {
    records[place].envelope.subject = too_many_levels();
    expected[place] = "hold the lane `broker_disconnects`";
  }
  EXPECT_EQ(results_in_the_end(target, records), expected);
  EXPECT_EQ(at.connections(), 4U);
}

TEST(MqttBadRecord, BrokerThatRefusesEverything_FailsTheCallAfterAFewConnections) {
  const BrokerWithSubscriber at;
  MqttTarget target(mqtt_options(at.broker.port()));
  std::vector<DueRecord> records = readings(10);
  for (DueRecord& record : records) record.envelope.subject = too_many_levels() + std::to_string(record.sequence);
  EXPECT_FALSE(deliver(target, records).result.ok());
  EXPECT_FALSE(deliver(target, records).result.ok());
  EXPECT_EQ(at.connections(), 4U);
}

TEST(MqttBadRecord, LostLink_BlamesNoRecord_AndTheFirstOnesThenGoSingly) {
  const BrokerWithSubscriber at;
  TcpRelay link(at.broker.port());
  MqttTarget target(mqtt_options(link.port(), kV311));
  for (const std::size_t in_flight : {std::size_t{5}, std::size_t{1}}) {
    link.refuse(false);
    link.swallow(false);
    ASSERT_TRUE(target.probe().ok());
    link.swallow(true);
    GrowingCall call;
    call.add_readings(5);
    EXPECT_EQ(error_code(call.run(target, [&] { link.refuse(true); })), "unreachable");
    EXPECT_TRUE(call.outcomes.empty());
    EXPECT_EQ(call.unsent.size(), 5 - in_flight);
  }
}

TEST(SuspectRecords, BeyondTheFirst_NeedASecondLoss_AndEndWithAResponse) {
  const std::vector<DueRecord> records = readings(SuspectRecords::kFirstSuspects + 1);
  std::deque<Delivery> window;
  std::vector<const Delivery*> unanswered;
  unanswered.reserve(records.size());
  for (const DueRecord& record : records) unanswered.push_back(&window.emplace_back(Delivery{&record, record.key}));
  SuspectRecords suspects;
  suspects.connection_lost(unanswered);
  EXPECT_TRUE(suspects.contains(window.front()));
  EXPECT_FALSE(suspects.contains(window.back()));
  suspects.connection_lost(unanswered);
  EXPECT_TRUE(suspects.contains(window.back()));
  suspects.answered(window.back());
  EXPECT_FALSE(suspects.contains(window.back()));

  EXPECT_FALSE(suspects.blame(window.front()));
  EXPECT_FALSE(suspects.blame(window.front()));
  EXPECT_TRUE(suspects.contains(window.back())) << "the same subject";
  const DueRecord of_other_site = relayed_from("truck-08", records.back());
  EXPECT_FALSE(suspects.contains({&of_other_site, "other"}));
}

// --- Flow control

TEST(MqttFlow, RecordsInFlight_StayWithinReceiveMaximum_Or16Under311) {
  for (const auto& [version, limit] : {std::pair{kV5, 10U}, std::pair{kV311, 16U}}) {
    Mosquitto broker({.extra = "max_inflight_messages 10"});
    MqttTarget target(mqtt_options(broker.port(), version));
    ASSERT_TRUE(target.probe().ok());
    broker.freeze();
    GrowingCall call;
    call.add_readings(100);
    EXPECT_FALSE(call.run(target, [&] { target.interrupt(); }).ok());
    EXPECT_EQ(call.size() - call.unsent.size(), limit);
  }
}

TEST(MqttFlow, PacketIds_WrapAround) {
  const ScriptedBroker broker([](const MqttPublish& publish, std::string& out) {
    append_mqtt(out, kV5, MqttAck{MqttAckType::puback, publish.packet_id});
  });
  MqttTargetOptions options = mqtt_options(broker.port());
  options.sends_all_properties = false;
  MqttTarget target(options);
  const std::vector<DueRecord> records = readings(17'000, "");
  for (int call = 0; call < 4; ++call)
    ASSERT_EQ(deliver(target, records).count(OutcomeKind::delivered), records.size());
}

TEST(MqttFlow, RecordsPerSecond_HoldsAcrossCalls_AndAnUrgentRecordGoesNext) {
  const BrokerWithSubscriber at;
  MqttTargetOptions options = mqtt_options(at.broker.port());
  options.records_per_second = 50;
  MqttTarget target(options);
  const Nanoseconds began = system_clock().monotonic();
  for (int call = 0; call < 11; ++call) ASSERT_EQ(results(deliver(target, readings(1))), Lines{"delivered"});
  EXPECT_GE(system_clock().monotonic() - began, 190ms);

  GrowingCall call;
  call.add_readings(1000);
  (void)call.run(target, [&] {
    if (call.size() == 1000) call.add(urgent_record(1));
    if (call.accepted(1000)) target.interrupt();
  });
  EXPECT_TRUE(call.accepted(1000));
  EXPECT_GT(call.unsent.size(), 900U);
}

TEST(MqttFlow, SlowLink_TakesLongerThanTheTimeout_WithoutFailing) {
  const BrokerWithSubscriber at({}, "%l");
  for (const bool buffers_deeply : {false, true}) {
    TcpRelay link(at.broker.port());
    if (buffers_deeply) link.buffer_deeply(100'000);
    if (!buffers_deeply) link.slow_down(100'000);
    MqttTargetOptions options = mqtt_options(link.port());
    options.client.timeout = 1s;
    MqttTarget target(options);
    EXPECT_EQ(results(deliver(target, readings(1, std::string(150'000, 'x')))), Lines{"delivered"}) << buffers_deeply;
  }
}

// --- Connections

TEST(MqttConnect, ConnectionThatEndedWhileIdle_IsReplacedWithoutAFailure) {
  Mosquitto broker;
  MqttTarget target(mqtt_options(broker.port(), kV311));
  ASSERT_TRUE(target.contact().ok());
  broker.kill();
  EXPECT_EQ(error_code(MqttTarget(mqtt_options(broker.port())).contact()), "unreachable");
  broker.start();
  EXPECT_EQ(results(deliver(target, readings(1))), Lines{"delivered"});
}

TEST(MqttConnect, OneConnectionServesManyCalls_UntilDisconnect) {
  const BrokerWithSubscriber at;
  MqttTarget target(mqtt_options(at.broker.port()));
  for (int call = 0; call < 3; ++call) EXPECT_EQ(results(deliver(target, readings(1))), Lines{"delivered"});
  EXPECT_EQ(at.connections(), 1U);
  target.disconnect();
  EXPECT_TRUE(eventually([&] { return contains(at.broker.log(), "Client holdfast-test disconnected."); }));
  EXPECT_EQ(results(deliver(target, readings(1))), Lines{"delivered"});
  EXPECT_EQ(at.connections(), 2U);
}

TEST(MqttConnect, TlsWithAClientCertificateAndAPassword_WorksDirectlyAndThroughAProxy) {
  CertificateAuthority authority;
  const auto server = authority.issue("server", "DNS:localhost,IP:127.0.0.1");
  const auto device = authority.issue("device", "DNS:device");
  const Mosquitto broker({.users = {{"truck", "secret"}},
                          .tls_cert = server.certificate,
                          .tls_key = server.key,
                          .tls_ca = authority.ca(),
                          .require_certificate = true});
  const TemporaryDirectory directory;
  std::ofstream(directory / "password") << "secret\n";
  MqttTargetOptions good = mqtt_options(broker.port());
  good.client.url.tls = true;
  good.client.user = "truck";
  good.client.password_file = directory / "password";
  good.client.tls_ca = authority.ca();
  good.client.tls_cert = device.certificate;
  good.client.tls_key = device.key;
  const auto attempt = [&](const std::function<void(MqttClientOptions&)>& change) {
    MqttTargetOptions options = good;
    change(options.client);
    MqttTarget target(options);
    target.retention().allow_discard(true);
    const Delivered delivered = deliver(target, readings(3, std::string(100'000, 'x')));
    return delivered.count(OutcomeKind::delivered) == 3 ? "delivered" : error_code(delivered.result);
  };
  EXPECT_EQ(attempt([](MqttClientOptions&) {}), "delivered");
  EXPECT_EQ(attempt([](MqttClientOptions& client) { client.protocol = kV311; }), "delivered");
  EXPECT_EQ(attempt([](MqttClientOptions& client) { client.user = "other"; }), "credentials_refused");
  EXPECT_EQ(attempt([](MqttClientOptions& client) { client.tls_ca.clear(); }), "certificate_refused");

  if (const std::string why = why_no_tinyproxy(); !why.empty()) GTEST_SKIP() << why;
  const ForwardProxy proxy;
  good.client.proxy = proxy.url();
  EXPECT_EQ(attempt([](MqttClientOptions&) {}), "proxy_refused");
  EXPECT_EQ(attempt([&](MqttClientOptions& client) { client.proxy_login_file = proxy.login_file(); }), "delivered");
}

TEST(MqttConnect, NatsServer_RefusesVersion5_AndClosesForABadTopicUnder311) {
  const int port = free_port();
  const NatsServer server({.extra = fmt::format("server_name: hub\nmqtt {{ listen: \"127.0.0.1:{}\" }}", port)});
  MqttTarget target(mqtt_options(port, kV311));
  ASSERT_TRUE(eventually([&] { return target.contact().ok(); }));
  const Result<void> refused = MqttTarget(mqtt_options(port)).contact();
  ASSERT_EQ(error_code(refused), "protocol_refused");
  EXPECT_TRUE(contains(refused.error().text, "protocol = \"3.1.1\"")) << refused.error().text;

  const MosquittoSub subscriber(port, {"-V", "311", "-t", "telemetry/#"});
  std::vector<DueRecord> records = readings(3);
  records[1].envelope.subject = "with%20space";
  EXPECT_EQ(results_in_the_end(target, records),
            (Lines{"delivered", "hold the lane `broker_disconnects`", "delivered"}));
  EXPECT_GE(subscriber.wait_for(2).size(), 2U);
}

// --- Certification. tests/integration/targets/mqtt_target_test.cc has complete runs.

// Stops after the property `delivery`.
Property certified_delivery(const MqttTargetOptions& target, const std::string& subject = "telemetry.certify",
                            Nanoseconds patience = 20s) {
  std::stop_source stop;
  CertificationOptions options;
  options.site = "truck-07";
  options.run = "run-1";
  options.subject = subject;
  options.patience = patience;
  options.stop = stop.get_token();
  options.on_begin = [&](std::string_view property) {
    if (property != "delivery") stop.request_stop();
  };
  return certify(certified_mqtt_target(target, subject), options).properties.front();
}

TEST(MqttCertify, Under311_FindsThatADeniedRecordIsDropped) {
  const Mosquitto broker({.acl = "topic read #"});
  const Property delivery = certified_delivery(mqtt_options(broker.port(), kV311), "telemetry.certify", 200ms);
  EXPECT_EQ(delivery.verdict, Proof::failed);
  EXPECT_TRUE(contains(delivery.reason, "did not pass on")) << delivery.reason;
}

TEST(MqttCertify, UserThatMayOnlyPublish_IsUnproven) {
  const Mosquitto broker({.acl = "topic write #"});
  const Property delivery = certified_delivery(mqtt_options(broker.port()), "telemetry.certify", 200ms);
  EXPECT_EQ(delivery.verdict, Proof::unproven);
  EXPECT_TRUE(contains(delivery.reason, "allow the user to subscribe")) << delivery.reason;
}

TEST(MqttCertify, NeverBecomesTheOnlySubscriberOfRealRecords) {
  const Mosquitto broker;
  const MqttTargetOptions shared_topic = mqtt_options(broker.port(), kV5, "all/{key}");
  for (const Property& delivery :
       {certified_delivery(shared_topic), certified_delivery(mqtt_options(broker.port()), "telemetry.a")}) {
    EXPECT_EQ(delivery.verdict, Proof::failed);
    EXPECT_TRUE(contains(delivery.reason, "no_subscriber")) << delivery.reason;
  }
  EXPECT_FALSE(contains(broker.log(), "all/+") || contains(broker.log(), "telemetry/a")) << broker.log();

  const MosquittoSub subscriber(broker.port(), everything());
  EXPECT_EQ(certified_delivery(shared_topic).verdict, Proof::passed);
  EXPECT_TRUE(contains(broker.log(), "all/+")) << broker.log();
}

TEST(MqttCertify, RefusedProbe_IsNoEvidenceOfASubscriber) {
  for (const MqttReason reason : {MqttReason::quota_exceeded, MqttReason::unspecified_error}) {
    const ScriptedBroker broker([reason](const MqttPublish& publish, std::string& out) {
      ScriptedBroker::acknowledge(out, publish.packet_id, reason);
    });
    const CertifiedTarget target = certified_mqtt_target(mqtt_options(broker.port()), "telemetry.a");
    const DueRecord record = ordinary_record(1, "x");
    const std::vector<Delivery> records{{&record, "key"}};
    const auto held = target.readback->look(records);
    ASSERT_FALSE(held.ok());
    EXPECT_TRUE(contains(held.error().text, "no known subscriber")) << held.error().text;
  }
}

// --- Configuration

// The errors and warnings for a target named "cloud", one in each line.
std::string complaints(const std::string& keys, const std::optional<MqttSourceOrigin>& origin = {},
                       const std::string& source_name = "site") {
  SourceTraits source;
  source.name = source.id = source_name;
  if (origin) source.origin = *origin;
  const std::array<const SourceTraits*, 1> sources{&source};
  const auto type = std::ranges::find(target_types(), "mqtt", &TargetType::name);
  Findings found;
  EXPECT_FALSE(ConfigTable::parse("url = 'mqtt://localhost'\n" + keys, found, [&](ConfigTable& in) {
    TargetConfig target;
    target.factory = type->parse(in, {"truck-07", "cloud", sources});
    target.lines = in.lines();
    target.factory->validate(target, sources, found);
    EXPECT_TRUE(target.traits().may_loop_back);
  }));
  std::string text;
  for (const Finding& one : found.errors()) text += fmt::format("error {}: {}\n", one.key, one.text);
  for (const Finding& one : found.warnings()) text += fmt::format("warning {}: {}\n", one.key, one.text);
  return text;
}

TEST(MqttTargetConfig, Mistakes_NameTheirKey) {
  EXPECT_EQ(complaints("topic = '{site}/{topic}'\nmax_message_bytes = '128KiB'\nrecords_per_second = 80\n"
                       "properties = 'key'\nbody = 'envelope'"),
            "");
  for (const std::string keys : {"topic = 'a/#'", "topic = '{nothing}'", "topic = ''", "records_per_second = 0",
                                 "max_message_bytes = '1GiB'", "properties = 'none'", "body = 'lines'"}) {
    const std::string said = complaints(keys);
    EXPECT_TRUE(said.starts_with("error ") && contains(said, keys.substr(0, keys.find(' ')) + ':')) << keys << said;
  }
  EXPECT_TRUE(contains(complaints("protocol = '3.1.1'\nproperties = 'all'"), "has no effect"));
}

TEST(MqttTargetConfig, TopicThatASourceSubscribesTo_IsAWarningUnder5_AndAnErrorUnder311) {
  const MqttSourceOrigin source{{false, "127.0.0.1", 1883}, kV5, "", {"other", "sensors/#"}};
  MqttSourceOrigin old = source, elsewhere = source;
  old.protocol = kV311;
  elsewhere.url.port = 1884;
  EXPECT_TRUE(complaints("", source).starts_with("warning "));
  EXPECT_TRUE(complaints("protocol = '3.1.1'", source).starts_with("error "));
  EXPECT_TRUE(complaints("topic = 'sensors/{site}'", old).starts_with("error "));
  EXPECT_TRUE(contains(complaints("", old), "records would come back"));
  EXPECT_EQ(complaints("topic = '{site}/{topic}'", old), "");
  EXPECT_EQ(complaints("", elsewhere), "");
}

TEST(MqttTargetConfig, ClientIdOfASourceOnTheSameBroker_IsRefused) {
  const MqttSourceOrigin unnamed{{false, "127.0.0.1", 1883}, kV5, "", {"in"}}, named{unnamed.url, kV5, "box", {"in"}};
  EXPECT_TRUE(contains(complaints("topic = 'out'", unnamed, "cloud"), "is also that of source"));
  EXPECT_TRUE(contains(complaints("topic = 'out'\nclient_id = 'box'", named), "is also that of source"));
  EXPECT_EQ(complaints("topic = 'out'", named, "cloud"), "");
}

}  // namespace
}  // namespace holdfast
