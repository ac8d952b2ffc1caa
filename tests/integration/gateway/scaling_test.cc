// The set-up of docs/guides/fleet/scaling.md: stateless gateways write to a replicated stream, and readers deliver from
// it.
#include <fmt/format.h>
#include <gtest/gtest.h>

#include "forwarder/targets/nats/provenance_header.h"
#include "tests/integration/gateway/gateway_scene.h"
#include "tests/support/paths.h"
#include "tests/support/servers/database_server.h"
#include "tests/support/servers/nats_cluster.h"

namespace holdfast {
namespace {

std::string readings_target(const DatabaseServer& database, const std::string& table) {
  return fmt::format(R"([[target]]
name = "db"
type = "postgres"
host = "127.0.0.1"
port = {0}
database = "{1}"
user = "{2}"
password_file = "{3}"
[[target.table]]
table = "{4}"
inbox = "{4}_inbox"
[target.table.columns]
record_key = "key"
site = "site"
subject = "subject"
stream = "stream"
number = "stream_sequence"
made = "timestamp_ns"
spooled = "spool_sequence"
accepted = "accepted_at"
priority = "priority"
body = "payload"
)",
                     database.port(), DatabaseServer::kDatabase, DatabaseServer::kUser, database.password_file(),
                     table);
}

void create_tables_of(const Appliance& writer, const DatabaseServer& database) {
  const ProgramAnswer schema = writer.command({"target", "schema", "db"});
  ASSERT_EQ(schema.code, 0) << schema.err;
  database.query(schema.out);
}

TEST(Scaling, AServerAGatewayAndAReadersDiskAreLost_EveryRecordIsStoredOnceAsItsDeviceWouldStoreIt) {
  if (const std::string why = DatabaseServer::why_none(DatabaseKind::postgres); !why.empty()) GTEST_SKIP() << why;
  constexpr std::uint64_t kEach = 50, kPerReader = 2 * kEach;  // in each round
  const DatabaseServer database(DatabaseServerOptions{.syncs = true});
  NatsCluster cluster;
  cluster.make_stream({.name = "FLEET", .subjects = {"fleet.>"}, .max_bytes = 16 << 20, .discard_new = true});

  // The trucks also write directly into a second table, which is the reference.
  const Office office;
  const std::string direct = readings_target(database, "direct") + route({">"}, {"office", "db"}) + "priority = 'low'";
  Truck first_truck(office, cluster.url(), "truck-07", direct), second_truck(office, cluster.url(), "truck-08", direct);
  office.enroll(first_truck.identity.line() + second_truck.identity.line());
  const std::string to_stream =
      nats_target("stream", cluster.url(), "stream = 'FLEET'\nsubject = 'fleet.{subject}'\nprovenance = true");
  GatewayProgram lost_gateway(office, cluster.url(), to_stream), gateway(office, cluster.url(), to_stream);
  const auto new_reader = [&](const char* consumer, const char* subject) {
    const std::string keys =
        fmt::format("consumer = '{}'\nsubjects = ['fleet.{}']\nprovenance = true", consumer, subject);
    ApplianceSetup setup{nats_source(cluster.url(), "FLEET", keys) + readings_target(database, "readings")};
    setup.site = consumer;
    return std::make_unique<Appliance>(holdfast_binary(), setup);
  };
  auto reader = new_reader("a-1", "telemetry.a"), lost_reader = new_reader("b-1", "telemetry.b");
  create_tables_of(first_truck.box, database);
  create_tables_of(*reader, database);
  const auto publish = [&](std::uint64_t round) {
    for (const char* subject : {"telemetry.a", "telemetry.b"}) {
      for (const Truck* truck : {&first_truck, &second_truck}) truck->publish(round * kEach, kEach, subject);
    }
  };

  lost_gateway.start();  // alone at first, so that the trucks choose it
  for (Appliance* box : {&first_truck.box, &second_truck.box, reader.get(), lost_reader.get()}) box->start();
  publish(1);
  ASSERT_TRUE(delivered(*reader, kPerReader) && delivered(*lost_reader, kPerReader)) << lost_gateway.log();
  gateway.start();

  // The reader's disk is lost with records that it has accepted and not delivered.
  ASSERT_EQ(lost_reader->command({"target", "hold", "db"}).code, 0);
  publish(2);
  ASSERT_TRUE(taken(*lost_reader, 2 * kPerReader));
  std::optional<std::size_t> leader;
  ASSERT_TRUE(eventually([&] { return (leader = cluster.leader("FLEET")).has_value(); }, kPatience));
  publish(3);
  cluster.member(*leader).kill();
  lost_gateway.program.kill();
  lost_reader.reset();
  publish(4);

  const auto successor = new_reader("b-2", "telemetry.b");
  successor->start();
  for (Truck* truck : {&first_truck, &second_truck})
    ASSERT_TRUE(taken(truck->box, 4 * kPerReader) && truck->drains()) << gateway.log();
  for (Appliance* box : {reader.get(), successor.get()}) {
    ASSERT_TRUE(delivered(*box, 4 * kPerReader)) << pretty_json_text(box->status());
    EXPECT_EQ(box->status()["quarantine"]["records"].count(), 0U);
  }
  EXPECT_FALSE(needs_attention(*reader, "duplicate_unexpected"));
  EXPECT_EQ(database.query("SELECT count(*), count(DISTINCT record_key), count(DISTINCT site) FROM readings"),
            fmt::format("{0}|{0}|2\n", 8 * kPerReader));
  EXPECT_EQ(
      database.query(fmt::format("SELECT {0} FROM direct EXCEPT SELECT {0} FROM readings",
                                 "record_key, site, subject, stream, number, made, spooled, accepted, priority, body")),
      "");
}

TEST(Scaling, MessagesExpireWhileTheReadersAreStopped_EachRaisesAStoredAlert) {
  NatsServer server;
  JetStreamClient client(server.url());
  client.make_stream("FLEET", {"fleet.>"});
  const DueRecord record = TestDevice{"truck-07"}.records({"telemetry.a"}).at(0);
  const auto publish = [&](int count) {
    for (; count > 0; --count)
      client.publish("fleet.telemetry.a", "1",
                     {{std::string(kProvenanceHeader), provenance_header(record, "truck-07")}});
  };
  const auto setup = [&](const std::string& keys) {
    return ApplianceSetup{nats_source(server.url(), "FLEET", keys + "\nprovenance = true") +
                          nats_target("hub", server.url())};
  };
  client.make_stream(kHubStream, {"telemetry.>"});
  Appliance of_all(holdfast_binary(), setup("consumer = 'all-1'"));
  Appliance of_some(holdfast_binary(), setup("consumer = 'telemetry-1'\nsubjects = ['fleet.telemetry.>']"));
  publish(1);
  for (Appliance* reader : {&of_all, &of_some}) {
    reader->start();
    ASSERT_TRUE(delivered(*reader, 1));
    reader->kill9();
  }
  publish(40);
  const char* expiring = R"({"name":"FLEET","subjects":["fleet.>"],"max_age":100000000})";
  ASSERT_TRUE(client.connection().request(update_stream_subject("FLEET"), expiring, kPatience).ok());
  ASSERT_TRUE(eventually([&] { return client.stream("FLEET").messages == 0; }));

  for (Appliance* reader : {&of_all, &of_some}) {
    reader->start();
    ASSERT_TRUE(eventually([&] { return needs_attention(*reader, "source_messages_removed"); }));
    const ProgramAnswer status = reader->command({"status"});
    EXPECT_EQ(status.code, 1) << status.out;
    reader->kill9();
    const std::string stored = reader->command({"status", "--json"}).out;
    EXPECT_TRUE(has(stored, "stream FLEET removed 40 messages")) << stored;
    EXPECT_EQ(has(stored, "They are lost"), reader == &of_all);
    EXPECT_EQ(reader->command({"alert", "clear"}).code, 0);
    EXPECT_EQ(reader->command({"sync"}).code, 0);
    EXPECT_FALSE(has(reader->command({"status", "--json"}).out, "source_messages_removed"));
  }
}

TEST(Scaling, OnlyASourceWithProvenanceRestoresARecord_AndItQuarantinesOtherMessages) {
  NatsServer server;
  JetStreamClient client(server.url());
  client.make_stream("FLEET", {"fleet.>"});
  const DueRecord record = TestDevice{"truck-07"}.records({"telemetry.a"}).at(0);
  client.publish("fleet.a", "1", {{std::string(kProvenanceHeader), provenance_header(record, "truck-07")}});
  client.publish("fleet.a", "2");
  for (const bool provenance : {false, true}) {
    const std::string keys = fmt::format("consumer = 'with-{0}'\nprovenance = {0}", provenance);
    const std::string down = fmt::format("nats://127.0.0.1:{}", free_port());
    Appliance reader(holdfast_binary(), {nats_source(server.url(), "FLEET", keys) + nats_target("down", down)});
    reader.start();
    ASSERT_TRUE(taken(reader, 2));
    const Json first = reader.ask("spool export")["records"].list().at(0);
    EXPECT_EQ(first["site"].text(), provenance ? "truck-07" : "test");
    EXPECT_EQ(first["subject"].text(), provenance ? "telemetry.a" : "fleet.a");
    EXPECT_EQ(first["key"].text() == record.key, provenance);
    EXPECT_EQ(has(reader.command({"spool", "list", "site=truck-07"}).out, "site: truck-07"), provenance);
    EXPECT_EQ(has(reader.command({"quarantine", "list"}).out, "no_provenance"), provenance);
  }
}

// A reader of this release refuses a message that lost its payload, as an older one refuses a newer header.
TEST(Scaling, QuarantinedMessageWithAHeader_IsNotRequeuedUnderTheReadersSite_ButAReplayRestoresIt) {
  NatsServer server;
  JetStreamClient client(server.url());
  client.make_stream("FLEET", {"fleet.>"});
  const DueRecord record = TestDevice{"truck-07"}.records({"telemetry.a"}).at(0);
  client.publish("fleet.a", "",
                 {{std::string(kProvenanceHeader), provenance_header(record, "truck-07")}, {"Nats-Msg-Size", "1"}});
  const TemporaryDirectory out, scratch;
  Appliance reader(
      holdfast_binary(),
      {nats_source(server.url(), "FLEET", "provenance = true") +
       fmt::format("[[target]]\nname = 'out'\ntype = 'file'\nformat = 'json'\ndirectory = '{}'\n", out.path())});
  reader.start();
  ASSERT_TRUE(eventually([&] { return has(reader.command({"quarantine", "list"}).out, "no_provenance"); }));
  const ProgramAnswer requeue = reader.command({"quarantine", "requeue", "all"});
  EXPECT_NE(requeue.code, 0);
  EXPECT_TRUE(has(requeue.err, "holdfast replay")) << requeue.err;

  std::string line = reader.command({"quarantine", "export"}).out;
  const std::size_t at = line.find("Nats-Msg-Size");
  ASSERT_NE(at, std::string::npos) << line;
  std::ofstream(scratch / "saved") << line.replace(at, 1, "X");
  const ProgramAnswer replay = reader.command({"replay", "--target", "out", scratch / "saved"});
  ASSERT_EQ(replay.code, 0) << replay.err;
  const Json stored = parse_json(file_text(std::filesystem::directory_iterator(out.path())->path())).value_or(Json());
  EXPECT_EQ(stored["site"].text(), "truck-07");
  EXPECT_EQ(stored["subject"].text(), "telemetry.a");
  EXPECT_EQ(stored["timestamp_ns"].count(), static_cast<std::uint64_t>(record.envelope.origin.timestamp_ns));
}

}  // namespace
}  // namespace holdfast
