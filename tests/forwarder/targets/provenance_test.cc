// A record that has passed a hub's spool, or a stream and then a spool, is sent exactly as its device would send it.
#include <fmt/format.h>
#include <gtest/gtest.h>

#include "forwarder/bundle/bundle.h"
#include "forwarder/clients/nats/nats_headers.h"
#include "forwarder/targets/coherence/coherence_entry.h"
#include "forwarder/targets/file/archive_line.h"
#include "forwarder/targets/http/http_request.h"
#include "forwarder/targets/mqtt/mqtt_wire.h"
#include "forwarder/targets/nats/nats_wire.h"
#include "forwarder/targets/nats/provenance_header.h"
#include "forwarder/targets/oracle_nosql/nosql_table.h"
#include "forwarder/targets/registry.h"
#include "forwarder/targets/s3/s3_object.h"
#include "forwarder/targets/sql/model/sql_dialect.h"
#include "forwarder/targets/sql/model/sql_row.h"
#include "tests/forwarder/delivered.h"
#include "tests/support/document.h"
#include "tests/support/sim/spool_world.h"

namespace holdfast {
namespace {

constexpr const char* kDeviceSite = "truck-07";

// The example of spool/FORMAT.md.
DueRecord device_record() {
  DueRecord record = made_record(7, R"({"t":21})", "telemetry.temp");
  record.key = "seq:truck-07:TELEMETRY:42:1700000000123456789";
  record.priority = 2;
  record.accepted_wall_ns = 1700000001000000000;
  record.clock_trusted = true;
  record.envelope.source = "local";
  record.envelope.headers = {{"Nats-Msg-Id", "a1"}, {"Unit", ""}};
  record.envelope.origin = {"TELEMETRY", 42, 1700000000123456789};
  return record;
}

// What a source reads from the stream after a NATS target has published the record.
Envelope stream_message(const DueRecord& record, const std::string& site, bool provenance = true) {
  NatsDestination to;
  to.subject = SubjectTemplate::parse("fleet.{site}.{subject}");
  to.provenance = provenance;
  const Delivery delivery{&record, wire_key(record.key)};
  const Wire wire = wire_for(delivery, to, site).value_or(Wire());
  HeaderBlock headers;
  wire_headers(delivery, site, wire, headers);
  EXPECT_TRUE(headers.valid());
  return {"fleet",
          wire.subject,
          parse_nats_head(headers.text()).value_or(NatsHead()).headers,
          record.envelope.payload,
          {"FLEET", 9, 10}};
}

std::string header_lines(const std::vector<Header>& headers) {
  std::string text;
  for (const Header& header : headers) text += fmt::format("{}: {}\n", header.name, header.value);
  return text;
}

std::string row_of_all_sources(const SqlDialect& dialect, const Delivery& delivery, const std::string& site) {
  using S = ColumnSource;
  SqlTable table;
  for (const ColumnSource one :
       {S::payload, S::key, S::subject, S::site, S::source, S::stream, S::stream_sequence, S::timestamp,
        S::timestamp_ns, S::spool_sequence, S::accepted_at, S::clock, S::priority})
    table.columns.emplace_back().source = one;
  const SqlRow row = std::get<SqlRow>(sql_row(dialect, table, site, delivery, 0));
  std::string text = row.key + to_hex(row.digest);
  for (const SqlValue& value : row.values) text.append("|").append(as_text(value.view()));
  return text;
}

// By target type. `site` is the configured one.
std::map<std::string, std::string> encodings_of(const DueRecord& record, const std::string& site) {
  const Delivery delivery{&record, wire_key(record.key)};
  std::map<std::string, std::string> sent;
  const Envelope published = stream_message(record, site);
  sent["nats"] = published.subject + header_lines(published.headers);
  sent["http"] = header_lines(http_record_headers(delivery, site, HttpBody::raw));
  sent["http"] += as_text(http_envelopes({&delivery, 1}, site, JsonForm::current));
  sent["file"] = as_text(make_archive_line(record, delivery.wire_key, 0, record.site(site)).bytes);
  const S3Object object = s3_object(delivery, {"", "", FileFormat::json, site});
  sent["s3"] = object.key + object.sha256 + header_lines(object.metadata);
  sent["postgres"] = row_of_all_sources(postgres_dialect(), delivery, site);
  sent["mysql"] = row_of_all_sources(mysql_dialect(), delivery, site);
  sent["coherence"] = coherence_value(delivery);
  sent["gateway"] = to_hex(encode_bundle({"sender", accepting_site(delivery, site)}, {&delivery, 1}, false));

  NsonWriter row;
  write_nosql_row(row, NosqlTable(), delivery);
  sent["oracle_nosql"] = row.take();

  MqttTargetOptions options;
  options.site = site;
  options.client.protocol = MqttVersion::v5;
  options.topic = TopicTemplate::parse("{site}/{topic}").value_or(TopicTemplate());
  MqttMessage message;
  EXPECT_TRUE(message.assign(delivery, options));
  sent["mqtt"] = message.head().topic + header_lines(message.head().properties.user);
  return sent;
}

void expect_sent_like(const DueRecord& direct, SpoolWorld& hub) {
  DueCursor cursor;
  const auto due = hub.spool->due(hub.hub, Drain::fifo, cursor, 10, 1U << 20U);
  ASSERT_EQ(due->size(), 1U);
  EXPECT_NE(due->front().accepted_wall_ns, direct.accepted_wall_ns);
  EXPECT_EQ(encodings_of(due->front(), "office"), encodings_of(direct, kDeviceSite));
}

void expect_unchanged_by_a_spool(const DueRecord& direct, Envelope envelope, const RestoredIdentity& identity) {
  SpoolWorld hub;
  hub.options.site = "office";
  hub.clock.set_wall(std::chrono::seconds(1'800'000'000), !direct.clock_trusted);
  ASSERT_TRUE(hub.open());
  const Arrival arrival{std::move(envelope), {identity.key}, Reason::none, hub.route, identity.priority};
  ASSERT_TRUE(hub.spool->put_batch({&arrival, 1}).ok());
  expect_sent_like(direct, hub);

  ASSERT_EQ(hub.deliver(hub.hub, 1, Fate::rejected), 1);
  ASSERT_TRUE(hub.maintain(3) && hub.settle_down());
  RecordFilter filter;
  filter.site = kDeviceSite;
  ASSERT_EQ(hub.spool->requeue(filter, [&](const Envelope&) { return NewWay(hub.route); })->changed, 1U);
  DueRecord requeued = direct;  // as after a requeue on the device
  requeued.envelope.reading.first_sequence = direct.sequence;
  expect_sent_like(requeued, hub);

  ASSERT_TRUE(hub.close());
  for (const std::string& path : hub.fs.files("index.sqlite3")) hub.fs.erase(path);
  hub.fs.erase("journal");
  ASSERT_TRUE(hub.open() && hub.settle_down());
  expect_sent_like(requeued, hub);
}

TEST(ProvenanceAtTargets, EachTypeGetsWhatDirectDeliverySends_AlsoAfterARequeueAndARebuiltIndex) {
  DueRecord pushed = device_record(), omitted = device_record();
  pushed.key = "msg:" + std::string(300, 'k');
  pushed.envelope.origin = {"", 99, 5};
  pushed.envelope.headers.push_back({"no NATS name", "value"});
  pushed.clock_trusted = false;
  omitted.envelope.payload.clear();
  omitted.envelope.headers.push_back({"Nats-Msg-Size", "12"});
  note_omitted_payload(omitted.envelope);
  for (const DueRecord& direct : {device_record(), pushed, omitted}) {
    const DueRecord at_gateway = relayed_from(kDeviceSite, direct);
    expect_unchanged_by_a_spool(direct, at_gateway.envelope, {direct.key, direct.priority});
    Envelope message = stream_message(at_gateway, "gateway");
    const auto restored = restore_from_provenance(message);
    ASSERT_TRUE(restored);
    EXPECT_EQ(local_origin(message), (Origin{"FLEET", 9, 10}));
    expect_unchanged_by_a_spool(direct, message, *restored);
  }
}

TEST(ProvenanceAtTargets, EveryTypeIsCompared) {
  const auto compared = encodings_of(device_record(), kDeviceSite);
  for (const TargetType& type : target_types()) {
    const std::string name(type.name);
    EXPECT_TRUE(compared.contains(name) || name == "odbc" || name == "oracle") << name;  // these use sql_row() too
  }
}

TEST(ProvenanceHeader, IsThatOfTheDocument) {
  EXPECT_EQ(provenance_header(device_record(), kDeviceSite), document_block("spool/FORMAT.md", "provenance-header"));
}

TEST(ProvenanceHeader, OfAProducer_IsOnlyAHeader) {
  DueRecord record = device_record();
  record.envelope.headers = {{std::string(kProvenanceHeader), provenance_header(record, "boat-1")}};
  Envelope without = stream_message(record, kDeviceSite, /*provenance=*/false);
  EXPECT_FALSE(restore_from_provenance(without));
  Envelope with = stream_message(record, kDeviceSite);
  ASSERT_TRUE(restore_from_provenance(with));
  EXPECT_EQ(with.provenance.value_or(Provenance()).site, kDeviceSite);
  EXPECT_EQ(with.headers, record.envelope.headers);
}

TEST(ProvenanceHeader, InvalidOne_LeavesTheMessageUnchanged) {
  const Envelope good = stream_message(device_record(), kDeviceSite);
  std::vector<DueRecord> records(5, device_record());
  records[0].priority = kPriorities;
  records[1].key = "two words";
  records[2].envelope.subject = "a..b";
  records[3].envelope.payload_omitted = true;
  records[4] = relayed_from("a/b", device_record());
  std::vector<Envelope> messages;
  for (const DueRecord& record : records)
    messages.emplace_back(good).headers[0].value = provenance_header(record, kDeviceSite);
  for (const char* value : {"", "not base64", "Ag=="}) messages.emplace_back(good).headers[0].value = value;
  messages.emplace_back(good).headers.clear();
  messages.emplace_back(good).payload.clear();
  messages.back().headers.push_back({"Nats-Msg-Size", "8"});
  for (const Envelope& message : messages) {
    Envelope copy = message;
    EXPECT_FALSE(restore_from_provenance(copy)) << header_lines(message.headers);
    EXPECT_EQ(copy, message);
  }
}

}  // namespace
}  // namespace holdfast
