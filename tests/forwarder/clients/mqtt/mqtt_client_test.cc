// The MQTT codec, the topic mapping, the shared keys, and the client connection against a real Mosquitto.
#include <fmt/format.h>
#include <gtest/gtest.h>

#include <fstream>
#include <thread>

#include "forwarder/clients/mqtt/mqtt_connection.h"
#include "forwarder/clients/mqtt/mqtt_headers.h"
#include "forwarder/clients/mqtt/mqtt_topic.h"
#include "forwarder/clients/mqtt/mqtt_writer.h"
#include "forwarder/net/connect_hook.h"
#include "spool/record/subject.h"
#include "tests/support/mosquitto.h"
#include "tests/support/net/certificates.h"
#include "tests/support/net/flaky_link.h"
#include "tests/support/net/odd_peer.h"
#include "tests/support/patience.h"
#include "tests/support/servers/nats_server.h"
#include "tests/support/servers/web_proxies.h"

namespace holdfast {
namespace {

using namespace std::chrono_literals;
using Texts = std::vector<std::string>;
constexpr MqttVersion k5 = MqttVersion::v5, k311 = MqttVersion::v3_1_1, k31 = MqttVersion::v3_1;

// Hexadecimal bytes and 'quoted text', like "00 04 'MQTT'".
std::string wire(std::string_view text) {
  std::string bytes;
  for (std::size_t at = 0; at < text.size(); ++at) {
    if (text[at] == '\'') {
      const std::size_t end = text.find('\'', at + 1);
      bytes.append(text.substr(at + 1, end - at - 1));
      at = end;
    } else if (text[at] != ' ') {
      bytes += static_cast<char>(std::stoi(std::string(text.substr(at++, 2)), nullptr, 16));
    }
  }
  return bytes;
}

std::vector<MqttPacket> read_all(MqttReader& reader, std::string_view bytes, std::size_t piece_size = 1U << 30U) {
  std::vector<MqttPacket> packets;
  for (std::size_t at = 0; at < bytes.size(); at += piece_size) {
    for (std::string_view piece = bytes.substr(at, piece_size); !piece.empty();) {
      const auto read = reader.read(piece);
      if (!read) return packets;
      if (const std::optional<MqttPacket>& packet = *read) packets.push_back(*packet);
    }
  }
  return packets;
}

template <typename Packet>
void expect_wire(MqttVersion version, const Packet& packet, std::string_view text) {
  SCOPED_TRACE(text);
  std::string written;
  MqttReader reader({}, version);
  if constexpr (std::is_same_v<Packet, MqttConnect>) {
    append_mqtt(written, packet);
    reader = MqttReader({});
  } else if constexpr (std::is_same_v<Packet, MqttPublish>) {
    append_mqtt(written, version, packet, packet.payload);
    EXPECT_EQ(mqtt_publish_size(version, packet, packet.payload_size), written.size());
  } else {
    append_mqtt(written, version, packet);
  }
  EXPECT_EQ(to_hex(as_bytes(written)), to_hex(as_bytes(wire(text))));
  for (std::size_t piece_size = 1; piece_size <= written.size(); ++piece_size) {
    MqttReader fresh = reader;
    EXPECT_TRUE(read_all(fresh, wire(text), piece_size) == std::vector<MqttPacket>{packet}) << piece_size;
    EXPECT_EQ(fresh.version(), version);
  }
}

MqttPublish with_payload(MqttPublish packet, std::string_view payload) {
  packet.payload.assign(payload.begin(), payload.end());
  packet.payload_size = payload.size();
  return packet;
}

TEST(MqttCodec, Connect_HasTheSpecifiedBytesInEachVersion) {
  MqttConnect packet{.keep_alive_seconds = 10, .client_id = "c", .user = "u", .password = "p"};
  packet.will = MqttWill{"w", "x", 1};
  packet.session_expiry_seconds = 10;
  // The variable header is figure 3-6 of MQTT 5.
  expect_wire(k5, packet,
              "10 20 00 04 'MQTT' 05 ce 00 0a 05 11 00 00 00 0a  00 01 'c' 00 00 01 'w' 00 01 'x' 00 01 'u' 00 01 'p'");
  expect_wire(k311, MqttConnect{.version = k311, .keep_alive_seconds = 60}, "10 0c 00 04 'MQTT' 04 02 00 3c 00 00");
  expect_wire(k311, MqttConnect{.version = k311, .bridge = true, .clean_start = false, .client_id = "b"},
              "10 0d 00 04 'MQTT' 84 00 00 00 00 01 'b'");
  expect_wire(k31, MqttConnect{.version = k31, .bridge = true, .client_id = "b"},
              "10 0f 00 06 'MQIsdp' 83 02 00 00 00 01 'b'");
  expect_wire(k5, MqttConnect{.receive_maximum = 20, .maximum_packet_size = 4096},
              "10 15 00 04 'MQTT' 05 02 00 00 08 21 00 14 27 00 00 10 00 00 00");
}

TEST(MqttCodec, OtherPackets_HaveTheSpecifiedBytes) {
  expect_wire(k311, MqttConnack{.session_present = true}, "20 02 01 00");
  expect_wire(k311, MqttConnack{MqttReason::bad_user_or_password}, "20 02 00 04");
  expect_wire(k5, MqttConnack{MqttReason::success, true, 10, 1, 131072, 30},
              "20 10 01 00 0d 21 00 0a 24 01 27 00 02 00 00 13 00 1e");
  expect_wire(k311, with_payload({"a/b", 1, 10}, "hi"), "32 09 00 03 'a/b' 00 0a 'hi'");
  expect_wire(k31, with_payload({"a", 0, 0, true}, ""), "31 03 00 01 'a'");
  expect_wire(k5, with_payload({"a/b", 2, 10, false, true, {{{"k", "1"}, {"k", "2"}}, "t"}}, "hi"),
              "3c 1c 00 03 'a/b' 00 0a 12 03 00 01 't' 26 00 01 'k' 00 01 '1' 26 00 01 'k' 00 01 '2' 'hi'");
  expect_wire(k5, MqttAck{MqttAckType::puback, 258}, "40 02 01 02");
  expect_wire(k5, MqttAck{MqttAckType::puback, 1, MqttReason::no_matching_subscribers}, "40 03 00 01 10");
  expect_wire(k5, MqttAck{MqttAckType::pubrec, 1, MqttReason::quota_exceeded, "q"}, "50 08 00 01 97 04 1f 00 01 'q'");
  expect_wire(k311, MqttAck{MqttAckType::pubrel, 1}, "62 02 00 01");
  expect_wire(k311, MqttAck{MqttAckType::pubcomp, 1}, "70 02 00 01");
  expect_wire(k311, MqttSubscribe{10, {{"a/b", 1}, {"c/d", 2}}}, "82 0e 00 0a 00 03 'a/b' 01 00 03 'c/d' 02");
  expect_wire(k5, MqttSubscribe{1, {{"#", 1, MqttRetainHandling::send_if_new, true}}}, "82 07 00 01 00 00 01 '#' 15");
  expect_wire(k311, MqttSuback{1, {MqttReason::granted_qos_2, MqttReason::unspecified_error}}, "90 04 00 01 02 80");
  expect_wire(k5, MqttSuback{1, {MqttReason::not_authorized}}, "90 04 00 01 00 87");
  expect_wire(k5, MqttUnsubscribe{1, {"a"}}, "a2 06 00 01 00 00 01 'a'");
  expect_wire(k311, MqttUnsuback{1}, "b0 02 00 01");
  expect_wire(k5, MqttUnsuback{1, {MqttReason::no_subscription_existed}}, "b0 04 00 01 00 11");
  expect_wire(k5, MqttPingreq{}, "c0 00");
  expect_wire(k5, MqttPingresp{}, "d0 00");
  expect_wire(k5, MqttDisconnect{}, "e0 00");
  expect_wire(k5, MqttDisconnect{MqttReason::success, 0}, "e0 07 00 05 11 00 00 00 00");
}

TEST(MqttCodec, OlderVersions_GetTheNearestReturnCode) {
  std::string bytes;
  append_mqtt(bytes, k311, MqttConnack{MqttReason::server_busy});
  append_mqtt(bytes, k31, MqttConnack{MqttReason::banned, true});
  append_mqtt(bytes, k311, MqttSuback{1, {MqttReason::not_authorized}});
  EXPECT_EQ(bytes, wire("20 02 00 03  20 02 00 05  90 03 00 01 80"));
  EXPECT_EQ(mqtt_reason_text(MqttReason::not_authorized), "not authorised (0x87)");
  EXPECT_EQ(mqtt_reason_text(static_cast<MqttReason>(0xfe)), "unknown reason (0xFE)");
}

TEST(MqttCodec, RemainingLength_ChangesItsSizeAtTheSpecifiedBounds) {
  const std::pair<std::size_t, const char*> lengths[] = {
      {127, "7f"},           {128, "80 01"},           {16383, "ff 7f"},          {16384, "80 80 01"},
      {2097151, "ff ff 7f"}, {2097152, "80 80 80 01"}, {268435455, "ff ff ff 7f"}};
  for (const auto& [length, text] : lengths) {
    std::string head;
    append_mqtt_publish_head(head, k311, {"a"}, length - 3);
    EXPECT_EQ(head, wire(fmt::format("30 {} 00 01 'a'", text)));
    MqttReader reader({.payload_bytes = kMqttMaxRemaining}, k311);
    EXPECT_TRUE(read_all(reader, head).empty());
    EXPECT_EQ(reader.held_bytes(), 1U);
    EXPECT_EQ(reader.expected_bytes(), length - 2);
  }
  EXPECT_GT(mqtt_publish_size(k5, {std::string(70000, 'a')}, kMqttMaxRemaining), kMqttMaxRemaining);
}

TEST(MqttReader, OversizePayload_IsReadPastWithoutHoldingIt) {
  MqttPublish large{"big", 1, 7, false, false, {{{"k", "v"}}}};
  std::string bytes;
  append_mqtt(bytes, k5, large, Bytes(100'001));
  append_mqtt(bytes, k5, {"next"}, Bytes(100'000));
  MqttReader reader({.payload_bytes = 100'000}, k5);
  EXPECT_TRUE(read_all(reader, std::string_view(bytes).substr(0, 90'000), 1000).empty());
  EXPECT_LT(reader.expected_bytes(), 100U);
  const auto packets = read_all(reader, std::string_view(bytes).substr(90'000), 1000);
  ASSERT_EQ(packets.size(), 2U);
  large.oversize = true;
  large.payload_size = 100'001;
  EXPECT_TRUE(std::get<MqttPublish>(packets[0]) == large);
  EXPECT_EQ(std::get<MqttPublish>(packets[1]).payload.size(), 100'000U);
  EXPECT_EQ(reader.held_bytes(), 0U);
}

TEST(MqttReader, OversizeProperties_AreReadPastToo) {
  std::string bytes;
  append_mqtt(bytes, k5, {"wide", 1, 7, false, false, {{{"k", std::string(200, 'v')}}}}, as_bytes("21.5"));
  MqttReader reader({.property_bytes = 100}, k5);
  const std::vector<MqttPacket> expected{MqttPublish{"wide", 1, 7, false, false, {}, {}, 4, true}, MqttPingresp{}};
  EXPECT_TRUE(read_all(reader, bytes + wire("d0 00"), 7) == expected);
}

TEST(MqttReader, InvalidPackets_FailWithTheirReason) {
  const auto expect_failure = [](MqttReader reader, const char* text, MqttReason reason) {
    EXPECT_TRUE(read_all(reader, wire(text)).empty()) << text;
    EXPECT_EQ(reader.failure(), reason) << text;
  };
  const MqttReader client({.control_bytes = 100}, k5), server({});
  for (const char* text : {"36 05", "41 02 00 01", "60 02 00 01", "30 ff ff ff ff 01", "30 01 00", "30 03 00 05 'a'",
                           "30 03 00 01 'a'", "30 04 00 01 'a' 05", "30 05 00 01 'a' 01 7f", "40 01 00", "d0 01 00",
                           "82 07 00 01 00 00 01 'a' 03", "82 07 00 01 00 00 01 'a' 31", "20 03 00 00 05"})
    expect_failure(client, text, MqttReason::malformed_packet);
  for (const char* text : {"00 00", "f0 00", "10 00", "40 02 00 00", "32 06 00 01 'a' 00 00 00", "82 03 00 01 00",
                           "30 08 00 01 'a' 04 01 00 01 00", "20 06 00 00 03 21 00 00"})
    expect_failure(client, text, MqttReason::protocol_error);
  expect_failure(client, "90 65", MqttReason::packet_too_large);
  expect_failure(server, "'GET / HTTP/1.1'", MqttReason::protocol_error);
  expect_failure(server, "10 07 00 04 'AMQP' 04", MqttReason::protocol_error);
  expect_failure(server, "10 07 00 04 'MQTT' 06", MqttReason::unsupported_protocol_version);
  expect_failure(server, "10 0c 00 04 'MQTT' 04 03 00 3c 00 00", MqttReason::malformed_packet);
}

TEST(MqttReader, Version31_MayRepeatPubrelWithDup) {
  MqttReader reader({}, k31);
  EXPECT_EQ(read_all(reader, wire("6a 02 00 01")).size(), 1U);
}

TEST(MqttTopic, MapsToASubjectAndBack) {
  const std::pair<std::string, std::string> pairs[] = {
      {"sensors/pump/7", "sensors.pump.7"},
      {"/sensors/pump", "/.sensors.pump"},
      {"sensors/pump/", "sensors.pump./"},
      {"sensors//pump", "sensors./.pump"},
      {"sensors/v1.2", "sensors.v1//2"},
      {"/", "/./"},
      {"./..", "//.////"},
      {"living room/50%/%20", "living%20room.50%25.%2520"},
      {"*/>/a*b\t\x7f", "%2A.%3E.a%2Ab%09%7F"},
      {"$SYS/$a", "%24SYS.$a"},
      {"_INBOX/_INBOX", "%5FINBOX._INBOX"},
      {"_IN/caf\xc3\xa9", "_IN.caf\xc3\xa9"},
  };
  for (const auto& [topic, subject] : pairs) {
    EXPECT_EQ(subject_of_topic(topic), subject);
    EXPECT_EQ(topic_of_subject(subject), topic);
  }
  EXPECT_EQ(subject_of_topic("a\xff"), "a%FF");
  EXPECT_EQ(topic_of_subject("a/b.100%.%2F%2B%24%2a"), "a/b/100%/%2F%2B%24%2a");
}

TEST(MqttTopic, EveryShortTopic_HasItsOwnValidSubject) {
  Texts topics{""};
  for (std::size_t at = 0; topics[at].size() < 4; ++at) {
    const std::string start = topics[at];
    for (const char c : std::string_view("/.%24$ *")) topics.push_back(start + c);
  }
  for (const std::string& topic : topics) {
    ASSERT_TRUE(valid_subject(subject_of_topic(topic))) << topic;
    ASSERT_EQ(topic_of_subject(subject_of_topic(topic)), topic);
  }
}

TEST(MqttTopic, InvalidTopicsAndFilters_AreRefused) {
  for (const char* topic : {"a", "/", "a b/$", "\xc3\xa9"}) EXPECT_EQ(mqtt_topic_fault(topic), nullptr) << topic;
  for (const char* topic : {"", "a/+", "a#", "a\n", "\xff", "\xc2\x85", "\xef\xbf\xbf", "\xed\xa0\x80"})
    EXPECT_NE(mqtt_topic_fault(topic), nullptr) << topic;
  EXPECT_NE(mqtt_topic_fault(std::string(65536, 'a')), nullptr);
  for (const char* filter : {"#", "+", "+/tennis/#", "/+", "$share/g/#"}) EXPECT_EQ(mqtt_filter_rule(filter), nullptr);
  for (const char* filter :
       {"", "sport+", "sport/tennis#", "a/#/b", "$share/g", "$share/g/", "$share//a", "$share/+/a"})
    EXPECT_NE(mqtt_filter_rule(filter), nullptr) << filter;
}

TEST(MqttTopic, FiltersMatchAsSpecified) {
  const std::tuple<const char*, const char*, bool> cases[] = {
      {"sport/#", "sport", true},  {"sport/#", "sport/a/b", true},
      {"sport/+", "sport", false}, {"sport/+", "sport/", true},
      {"+/+", "/finance", true},   {"+", "/finance", false},
      {"#", "$SYS/a", false},      {"+/a", "$SYS/a", false},
      {"$SYS/#", "$SYS/a", true},  {"$share/g/a/+", "a/b", true},
      {"a", "a/b", false},         {"a", "A", false}};
  for (const auto& [filter, topic, matches] : cases) {
    EXPECT_EQ(mqtt_filter_matches(filter, topic), matches) << filter << " " << topic;
    EXPECT_EQ(mqtt_filters_overlap(topic, filter), matches) << filter << " " << topic;
  }
  EXPECT_TRUE(mqtt_filters_overlap("a/+/c", "+/b/#"));
  EXPECT_TRUE(mqtt_filters_overlap("+", "a/#"));
  EXPECT_FALSE(mqtt_filters_overlap("a/+", "a/+/+/#"));
  EXPECT_FALSE(mqtt_filters_overlap("#", "$SYS/#"));
  EXPECT_EQ(patterns_of_filter("#"), Texts{">"});
  EXPECT_EQ(patterns_of_filter("/a b/+"), Texts{"/.a%20b.*"});
  EXPECT_EQ(patterns_of_filter("$share/g/$SYS/#"), (Texts{"%24SYS.>", "%24SYS"}));
}

TEST(MqttHeaders, MapToPropertiesAndBack) {
  const MqttProperties properties =
      properties_of_headers({{"a", "1"}, {"content-type", "text/csv"}, {"tab", "x\ty"}, {"a", "2"}, {"b", "\xff"}});
  EXPECT_TRUE((properties == MqttProperties{{{"a", "1"}, {"a", "2"}}, "text/csv"}));
  const std::vector<Header> expected{{"Content-Type", "text/csv"}, {"a", "1"}, {"a", "2"}};
  EXPECT_TRUE(headers_of_properties(properties) == expected);
}

// Returns the errors and warnings, one per line.
std::string parse_keys(const std::string& text, MqttClientOptions& options) {
  Findings findings;
  (void)ConfigTable::parse(text, findings, [&](ConfigTable& in) {
    read_mqtt_client(in, "truck-07", "cloud", options);
    check_mqtt_client(options, in.lines(), findings);
  });
  std::string said;
  for (const auto& list : {findings.errors(), findings.warnings()})
    for (const Finding& finding : list) said += finding_text("f", finding) + '\n';
  return said;
}

TEST(MqttConfig, KeysHaveTheirDefaultsAndSpellings) {
  MqttClientOptions options;
  EXPECT_EQ(parse_keys("url = 'MQTTS://broker.example/'", options), "");
  EXPECT_EQ(options.url.text(), "mqtts://broker.example:8883");
  EXPECT_EQ(options.client_id, "holdfast-truck-07-cloud");
  EXPECT_EQ(options.protocol, k5);
  EXPECT_EQ(parse_keys("url = 'tcp://[::1]'\nprotocol = '3.1.1'\nkeep_alive = '5m'", options), "");
  EXPECT_EQ(options.url.text(), "mqtt://[::1]:1883");
  EXPECT_EQ(options.protocol, k311);
  EXPECT_EQ(options.keep_alive, 5min);
  EXPECT_TRUE(is_same_broker(options.url, *parse_mqtt_url("localhost")));
  EXPECT_EQ(parse_keys("url = 'hub:8883'\nprotocol = 5", options), "");
  EXPECT_TRUE(options.url.tls && options.protocol == k5);
}

TEST(MqttConfig, MistakesAreExplained) {
  const std::pair<const char*, const char*> cases[] = {
      {"", "url: is missing"},
      {"url = 'wss://hub'", "WebSockets"},
      {"url = 'http://hub'", "unknown scheme"},
      {"url = 'mqtt://me:hunter2@hub'", "use user and password_file"},
      {"url = 'mqtt://hub/sensors'", "has a path"},
      {"url = 'mqtt://hub:0'", "invalid port"},
      {"url = 'hub'\nprotocol = '3.1'", "must be \"5\" or \"3.1.1\""},
      {"url = 'hub'\nclient_id = ''", "client_id"},
      {"url = 'hub'\nkeep_alive = '19h'", "keep_alive"},
      {"url = 'hub'\ntls_ca = '/ca'", "requires an mqtts:// url"},
      {"url = 'mqtts://hub'\ntls_cert = '/cert'", "tls_key"},
      {"url = 'hub'\nproxy_login_file = '/login'", "requires proxy"},
      {"url = 'hub'\nuser = 'me'\npassword_file = '/word'", "sent unencrypted"},
      {"url = 'mqtts://hub'\nprotocol = '3.1.1'\npassword_file = '/word'", "requires user"},
  };
  for (const auto& [text, expected] : cases) {
    MqttClientOptions options;
    const std::string said = parse_keys(text, options);
    EXPECT_NE(said.find(expected), std::string::npos) << text << "\n" << said;
    EXPECT_EQ(said.find("hunter2"), std::string::npos);
  }
}

MqttClientOptions client_of(const std::string& url, MqttVersion version = k5) {
  MqttClientOptions options;
  options.url = *parse_mqtt_url(url);
  options.protocol = version;
  options.client_id = "test";
  options.connect_timeout = 1min;
  return options;
}

// Polls until a packet arrives, and returns the first.
template <typename Packet>
Packet next_packet(MqttConnection& connection) {
  std::vector<MqttPacket> packets;
  EXPECT_TRUE(eventually([&] { return !connection.poll(packets, 1s).ok() || !packets.empty(); }, kPatience, 0ms));
  const Packet* packet = packets.empty() ? nullptr : std::get_if<Packet>(&packets.front());
  EXPECT_NE(packet, nullptr);
  return packet == nullptr ? Packet{} : *packet;
}

Error next_error(MqttConnection& connection) {
  std::vector<MqttPacket> packets;
  Result<void> polled;
  // Limit: the default keep-alive must not be enough.
  EXPECT_TRUE(eventually([&] { return !(polled = connection.poll(packets, 1s)).ok(); }, 1min));
  return polled.ok() ? Error{ErrorKind::invalid, "no error"} : polled.error();
}

MqttReason publish(MqttConnection& connection, const Bytes& payload) {
  append_mqtt(connection.output(), connection.version(), {"a/b", 1, 1}, payload);
  const auto ack = next_packet<MqttAck>(connection);
  EXPECT_EQ(ack.packet_id, 1);
  return ack.reason;
}

void expect_refusal(const MqttClientOptions& options, std::string_view code, std::string_view text) {
  MqttConnection connection(options);
  const auto connected = connection.connect();
  ASSERT_FALSE(connected.ok()) << code;
  EXPECT_EQ(code_of(connected.error()), code) << connected.error().text;
  EXPECT_NE(connected.error().text.find(text), std::string::npos) << connected.error().text;
  EXPECT_FALSE(connection.is_open());
}

void expect_publishes(const MqttClientOptions& options) {
  MqttConnection connection(options);
  const auto connected = connection.connect();
  ASSERT_TRUE(connected.ok()) << connected.error().text;
  EXPECT_FALSE(is_failure(publish(connection, Bytes(3'000'000))));
}

TEST(MqttConnection, PublishesToMosquitto_InBothVersions) {
  const Mosquitto broker({.extra = "max_inflight_messages 7\nmax_packet_size 5000\nmax_qos 1"});
  const MosquittoSub reader(broker.port(), {"-V", "5", "-q", "1", "-t", "a/#"}, "%t|%C|%P|%p");
  for (const MqttVersion version : {k5, k311}) {
    MqttConnection connection(client_of(broker.url(), version));
    const auto connack = connection.connect();
    ASSERT_TRUE(connack.ok()) << connack.error().text;
    if (version == k5) {
      EXPECT_TRUE(
          (*connack == MqttConnack{MqttReason::success, false, 7, 1, 5000, connack->server_keep_alive_seconds}));
    }
    append_mqtt(connection.output(), version, {"a/b", 1, 9, false, false, {{{"k", "v"}}, "t"}}, as_bytes("21.5"));
    EXPECT_TRUE((next_packet<MqttAck>(connection) == MqttAck{MqttAckType::puback, 9}));
  }
  EXPECT_EQ(reader.wait_for(2), (Texts{"a/b|t|k:v|21.5", "a/b|||21.5"}));
}

TEST(MqttConnection, LastingSession_SurvivesADisconnectAndARestartOfTheBroker) {
  Mosquitto broker({.persistence = true});
  for (const MqttVersion version : {k5, k311}) {
    MqttClientOptions options = client_of(broker.url(), version);
    options.client_id = mqtt_version_text(version);
    MqttConnection connection(options);
    ASSERT_FALSE(connection.connect({.lasting = true})->session_present);
    append_mqtt(connection.output(), version, MqttSubscribe{1, {{"a/#"}}});
    EXPECT_EQ(next_packet<MqttSuback>(connection).reasons, std::vector{MqttReason::granted_qos_1});
    connection.disconnect(1min);
    ASSERT_EQ(mosquitto_pub(broker.port(),
                            {"-V", "5", "-q", "1", "-t", "a/b", "-s", "-D", "publish", "user-property", "k", "v"},
                            std::string(3'000'000, 'x')),
              0);
    broker.stop();
    broker.start();
    ASSERT_TRUE(connection.connect({.lasting = true})->session_present);
    const auto message = next_packet<MqttPublish>(connection);
    EXPECT_TRUE(message.oversize && message.payload_size == 3'000'000 && message.topic == "a/b" && message.qos == 1);
    EXPECT_EQ(message.properties.user.size(), version == k5 ? 1U : 0U);
  }
}

TEST(MqttConnection, RefusedLoginOrClientId_NamesTheKey) {
  const Mosquitto broker({.users = {{"truck", "pass word"}}});
  const TemporaryDirectory directory;
  for (const MqttVersion version : {k5, k311}) {
    MqttClientOptions options = client_of(broker.url(), version);
    expect_refusal(options, "credentials_refused", "password_file");
    options.user = "truck";
    options.password_file = directory / mqtt_version_text(version);
    expect_refusal(options, "file_unusable", options.password_file);
    std::ofstream(options.password_file) << "pass word\r\n";
    expect_publishes(options);
  }
  const OddPeer strict(wire("20 03 00 85 00"));
  expect_refusal(client_of(strict.url("mqtt")), "client_id_refused", "set client_id");
}

TEST(MqttConnection, BrokerWithoutVersion5_IsNotUsedUntilProtocolIsSet) {
  const int port = free_port();
  const NatsServer server({.extra = fmt::format("server_name: a\nmqtt {{ listen: \"127.0.0.1:{}\" }}", port)});
  ASSERT_TRUE(eventually([&] { return file_text(server.log_file()).find("Server is ready") != std::string::npos; }));
  const std::string url = fmt::format("mqtt://127.0.0.1:{}", port);
  expect_refusal(client_of(url), "protocol_refused", "set protocol = \"3.1.1\"");
  EXPECT_TRUE(MqttConnection(client_of(url, k311)).connect().ok());
  expect_refusal(client_of(fmt::format("127.0.0.1:{}", server.port())), "protocol_refused", "not MQTT");
}

TEST(MqttConnection, PeersThatAreNoUsableBroker_AreExplained) {
  expect_refusal(client_of(fmt::format("127.0.0.1:{}", free_port())), "unreachable", "connection refused");
  const OddPeer closes("", OddPeer::Manner::hangs_up), ignores_version(wire("20 02 00 00")), silent("");
  expect_refusal(client_of(closes.url("mqtt")), "unreachable", "protocol = \"3.1.1\"");
  expect_refusal(client_of(ignores_version.url("mqtt")), "protocol_refused", "set protocol");
  MqttClientOptions options = client_of(silent.url("mqtt"));
  options.connect_timeout = 1s;
  const auto connected = MqttConnection(options).connect();
  ASSERT_FALSE(connected.ok());
  EXPECT_TRUE(is_outage(code_of(connected.error()))) << connected.error().text;
}

TEST(MqttConnection, PacketsBehindConnack_AreDeliveredBeforeTheDisconnect) {
  const OddPeer peer(wire("20 03 01 00 00  30 05 00 01 'a' 00 'x'  e0 0a 8e 08 1f 00 05 'words'"));
  MqttConnection connection(client_of(peer.url("mqtt")));
  ASSERT_TRUE(connection.connect()->session_present);
  std::vector<MqttPacket> packets;
  const auto polled = connection.poll(packets, 1min);
  EXPECT_TRUE(packets == std::vector<MqttPacket>{with_payload({"a"}, "x")});
  ASSERT_FALSE(polled.ok());
  EXPECT_NE(polled.error().text.find("its own client_id"), std::string::npos);
  EXPECT_EQ(polled.error().text.find("words"), std::string::npos);
  EXPECT_EQ(connection.disconnect_reason(), MqttReason::session_taken_over);
  EXPECT_FALSE(connection.is_open());
}

TEST(MqttConnection, FloodOfSmallMessages_ArrivesInBoundedPieces) {
  constexpr std::size_t kMessages = 40'000;
  std::string bytes = wire("20 03 00 00 00");
  const std::string message = wire("30 05 00 01 'a' 00 'x'");
  for (std::size_t count = 0; count < kMessages; ++count) bytes += message;
  const OddPeer peer(bytes);
  MqttConnection connection(client_of(peer.url("mqtt")));
  ASSERT_TRUE(connection.connect().ok());
  for (std::size_t received = 0; received < kMessages;) {
    std::vector<MqttPacket> packets;
    ASSERT_TRUE(connection.poll(packets, 1min).ok() && !packets.empty());
    EXPECT_LT(packets.size(), 12'000U);
    received += packets.size();
  }
}

TEST(MqttConnection, MutualTls_WorksDirectlyAndThroughAProxy) {
  if (!why_no_tinyproxy().empty()) GTEST_SKIP() << why_no_tinyproxy();
  CertificateAuthority authority;
  const auto server = authority.issue("server", "DNS:localhost"), client = authority.issue("client", "DNS:truck");
  const Mosquitto broker(
      {.tls_cert = server.certificate, .tls_key = server.key, .tls_ca = authority.ca(), .require_certificate = true});
  expect_refusal(client_of(fmt::format("127.0.0.1:{}", broker.port())), "unreachable", "mqtts://");
  MqttClientOptions options = client_of(broker.url());
  expect_refusal(options, "certificate_refused", "tls_ca");
  options.tls_ca = authority.ca();
  expect_refusal(options, "credentials_refused", "tls_cert");
  options.tls_cert = client.certificate;
  options.tls_key = client.key;
  expect_publishes(options);

  const ForwardProxy proxy;
  options.proxy = proxy.url();
  expect_refusal(options, "proxy_refused", "proxy_login_file");
  options.proxy_login_file = proxy.login_file();
  expect_publishes(options);
}

TEST(MqttConnection, ProxyThatCannotReachTheBroker_IsAnOutage) {
  for (const int status : {403, 407, 500, 501, 502, 503, 504, 511}) {
    const OddPeer proxy(fmt::format("HTTP/1.1 {} No\r\nContent-Length: 0\r\n\r\n", status));
    MqttClientOptions options = client_of("mqtt://127.0.0.1:1");
    options.proxy = proxy.url("http");
    const bool is_refusal = status < 500 || status == 501 || status == 511;
    expect_refusal(options, is_refusal ? "proxy_refused" : "unreachable", fmt::format("HTTP {}", status));
  }
}

std::size_t pings_in(const Mosquitto& broker) {
  const std::string log = broker.log();
  std::size_t count = 0;
  for (std::size_t at = log.find("Received PINGREQ"); at != std::string::npos;
       at = log.find("Received PINGREQ", at + 1))
    ++count;
  return count;
}

TEST(MqttConnection, IdleConnection_PingsWithoutReading) {
  const Mosquitto broker({.extra = "log_type all"});
  MqttClientOptions options = client_of(broker.url());
  options.keep_alive = 1s;
  options.timeout = 1s;
  MqttConnection connection(options);
  // On a busy machine the broker may drop the connection first.
  // Limit: the default keep-alive must not be enough.
  EXPECT_TRUE(eventually(
      [&] {
        if (!connection.flush().ok()) (void)connection.connect();
        return pings_in(broker) > 0 && connection.is_stalled(0);
      },
      1min));
  EXPECT_FALSE(connection.is_stalled(1'000'000));
}

TEST(MqttConnection, SilentBroker_IsNoticedAtItsOwnKeepAlive) {
  const OddPeer peer(wire("20 06 00 00 03 13 00 01"));
  MqttClientOptions options = client_of(peer.url("mqtt"));
  options.keep_alive = 1h;
  options.timeout = 300ms;
  MqttConnection connection(options);
  ASSERT_TRUE(connection.connect().ok());
  // Limit: the default keep-alive must not be enough.
  EXPECT_TRUE(eventually([&] { return connection.is_stale(); }, 20s));
  EXPECT_STREQ(code_of(next_error(connection)), "no_answer");
}

TEST(MqttConnection, SlowLink_CarriesAMessageThatTakesLongerThanTheTimeout) {
  const Mosquitto broker;
  const FlakyLink link(broker.port(), 30'000, 0);
  MqttClientOptions options = client_of(broker.url());
  options.connect_to = fmt::format("127.0.0.1:{}", link.port());
  options.timeout = 1s;
  MqttConnection connection(options);
  ASSERT_TRUE(connection.connect().ok());
  EXPECT_EQ(publish(connection, Bytes(45'000)), MqttReason::no_matching_subscribers);
  EXPECT_GT(link.bytes(), 45'000U);
}

TEST(MqttConnection, AnotherThread_CanWakeOrInterruptIt) {
  Mosquitto broker;
  MqttConnection connection(client_of(broker.url()));
  ASSERT_TRUE(connection.connect().ok());
  std::vector<MqttPacket> packets;
  {
    const std::jthread other([&] { connection.wake(); });
    EXPECT_TRUE(connection.poll(packets, 1h).ok());
  }
  broker.freeze();
  append_mqtt(connection.output(), k5, {"a"}, Bytes(16'000'000));
  EXPECT_TRUE(connection.poll(packets, 10ms).ok());
  EXPECT_GT(connection.unsent_bytes(), 0U);
  {
    const std::jthread other([&] { connection.interrupt(); });
    const auto flushed = connection.flush();
    ASSERT_FALSE(flushed.ok());
    EXPECT_EQ(flushed.error().text, "interrupted");
  }
  broker.thaw();
  ASSERT_TRUE(connection.connect().ok());
  EXPECT_FALSE(is_failure(publish(connection, {})));
}

TEST(MqttConnection, Uplink_SeesAndCanRefuseTheConnection) {
  struct Observer : ConnectObserver {
    bool admit_connection(int /*fd*/, const PeerAddress& /*peer*/) override { return ++seen > 1; }
    bool is_metered() const override { return true; }
    int seen = 0;
  };
  const Mosquitto broker;
  const auto observer = std::make_shared<Observer>();
  const ConnectScope scope(observer);
  MqttConnection connection(client_of(broker.url()));
  EXPECT_FALSE(connection.connect().ok());
  EXPECT_TRUE(connection.connect().ok());
  EXPECT_EQ(observer->seen, 2);
}

}  // namespace
}  // namespace holdfast
