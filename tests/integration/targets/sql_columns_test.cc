// Mapped columns in the built program: their values, and the warning for one that stays NULL.
#include <fmt/format.h>
#include <gtest/gtest.h>

#include "tests/integration/gateway/gateway_scene.h"
#include "tests/integration/sync_device.h"
#include "tests/support/net/free_port.h"
#include "tests/support/net/http_connection.h"
#include "tests/support/servers/database_server.h"

namespace holdfast {
namespace {

class MappedColumns : public testing::TestWithParam<DatabaseKind> {
 protected:
  void SetUp() override {
    if (const std::string why = DatabaseServer::why_none(GetParam()); !why.empty()) GTEST_SKIP() << why;
    query("DROP TABLE IF EXISTS mapped; DROP TABLE IF EXISTS mapped_inbox; DROP TABLE IF EXISTS added");
  }

  static std::string query(const std::string& text) { return shared_server(GetParam()).query(text); }

  static std::string target(const std::string& rarely_filled = "'alarm'") {
    const DatabaseServer& server = shared_server(GetParam());
    return fmt::format(
        "[[target]]\nname = 'db'\ntype = '{}'\nhost = '127.0.0.1'\nport = {}\ndatabase = '{}'\nuser = '{}'\n"
        "password_file = '{}'\n[[target.table]]\ntable = 'mapped'\ninbox = 'mapped_inbox'\nrarely_filled = [{}]\n"
        "columns = {{ a = 'field:s.0.t', b = 'field:s[1].t', hum = 'field:hum', alarm = 'field:alarm' }}\n",
        GetParam() == DatabaseKind::postgres ? "postgres" : "mysql", server.port(), DatabaseServer::kDatabase,
        DatabaseServer::kUser, server.password_file(), rarely_filled);
  }

  static void create_tables(const std::string& config) {
    query(run_program({holdfast_binary(), "target", "schema", "db", "--config", config}).out);
  }

  static void publish(const NatsServer& edge, int count, const std::string& key = "Hum") {
    JetStreamClient client(edge.url());
    for (; count > 0; --count) client.publish(kSubject, R"({"s":[{"t":21.5},{"t":7}],")" + key + "\":40}");
  }
};
INSTANTIATE_TEST_SUITE_P(Databases, MappedColumns, testing::Values(DatabaseKind::postgres, DatabaseKind::mysql),
                         [](const auto& chosen) {
                           return chosen.param == DatabaseKind::postgres ? "Postgres" : "Mariadb";
                         });

class PostedColumns : public MappedColumns {
 protected:
  // `table_keys` continues the table `mapped`.
  void configure(const std::string& source_keys, const std::string& table_keys) {
    const std::string server = target();
    box_.configure({fmt::format("[[source]]\nname = 'in'\ntype = 'http'\nlisten = '127.0.0.1:{}'\n{}{}{}", port_,
                                source_keys, server.substr(0, server.find("rarely_filled")), table_keys)});
  }
  void post(const std::string& target, const std::string& body) const {
    EXPECT_EQ(HttpConnection(port_).exchange(post_request(target, body)).status, 201);
  }
  bool delivers_one() {
    return eventually([&] { return box_.status()["accounting"]["delivered"].count() == 1; }, kPatience);
  }
  bool alerts_with(const char* text) {
    return eventually([&] { return has(pretty_json_text(box_.status()["attention"]), text); }, kPatience);
  }

  const int port_ = free_port();
  Appliance box_{holdfast_binary(), {}};
};
INSTANTIATE_TEST_SUITE_P(Databases, PostedColumns, testing::Values(DatabaseKind::postgres, DatabaseKind::mysql));

TEST_P(PostedColumns, LocalTime_WaitsForAZone_OnlyIfItsColumnHoldsAnInstant) {
  const bool is_postgres = GetParam() == DatabaseKind::postgres;
  const std::string columns = fmt::format(
      "columns = {{ n = 'field:n', moment = 'field:at', wall = 'field:wall' }}\ntypes = {{ {} }}\n",
      is_postgres ? "moment = 'timestamptz', wall = 'timestamp'" : "moment = 'TIMESTAMP NULL', wall = 'DATETIME'");
  configure("", columns);
  create_tables(box_.config_file());
  box_.start();
  post("/a", R"({"n":1,"at":"2025-10-26 03:30:00"})");
  post("/b", R"({"n":2,"at":"2025-07-01T12:00:00+02:00","wall":"2025-07-01 12:00:00"})");
  ASSERT_TRUE(delivers_one());
  EXPECT_TRUE(alerts_with("set `time_zone` to their zone in the [[target.table]] of mapped"));
  // The source's key is enough.
  configure("time = 'field:at'\ntime_zone = 'Europe/Berlin'\n", columns);
  ASSERT_EQ(box_.command({"reload"}).code, 0);
  ASSERT_TRUE(delivered(box_, 2));
  EXPECT_EQ(query(fmt::format("SELECT {}, wall FROM mapped ORDER BY n",
                              is_postgres ? "extract(epoch from moment)::bigint" : "unix_timestamp(moment)")),
            "1761445800|NULL\n1751364000|2025-07-01 12:00:00\n");
}

TEST_P(PostedColumns, Query_WaitsForItsColumn_WhichGetsNoCredential) {
  configure("", "columns = { n = 'field:n' }\noptional_columns = { query = 'query' }\n");
  create_tables(box_.config_file());
  query("ALTER TABLE mapped DROP COLUMN query");
  box_.start();
  post("/a?sensor=7&token=t&room=cold+store", R"({"n":1})");
  post("/b?token=t", R"({"n":2})");
  ASSERT_TRUE(delivers_one());
  EXPECT_TRUE(alerts_with("add its column to table mapped"));
  query("ALTER TABLE mapped ADD COLUMN query text");
  box_.ask("target kick", Json::Fields{{"target", "db"}});
  ASSERT_TRUE(delivered(box_, 2));
  EXPECT_EQ(query("SELECT n, query FROM mapped ORDER BY n"), "1|sensor=7&room=cold+store\n2|NULL\n");
}

TEST_P(MappedColumns, Device_CountsAcrossAKill_AndWarnsUntilTheColumnIsDeclaredRare) {
  const NatsServer edge;
  JetStreamClient(edge.url()).make_stream(kEdgeStream, {"telemetry.>"});
  Appliance box(holdfast_binary(), {nats_source(edge.url(), kEdgeStream) + target()});
  create_tables(box.config_file());
  publish(edge, 10);
  box.start();
  ASSERT_TRUE(delivered(box, 10));
  EXPECT_FALSE(needs_attention(box, "column_never_filled"));
  box.kill9();
  box.start();
  publish(edge, 90);
  ASSERT_TRUE(eventually([&] { return needs_attention(box, "column_never_filled"); }));
  EXPECT_EQ(query("SELECT a, b, hum, count(*) FROM mapped GROUP BY a, b, hum"), "21.5|7|NULL|100\n");
  const std::string alerts = pretty_json_text(box.status()["attention"]);
  for (const char* part : {"column hum of table mapped", "`field:hum`", "found `Hum`"})
    EXPECT_TRUE(has(alerts, part)) << alerts;
  EXPECT_FALSE(has(alerts, "alarm")) << alerts;

  box.kill9();
  box.start();
  EXPECT_TRUE(eventually([&] { return needs_attention(box, "column_never_filled"); }));
  box.configure({nats_source(edge.url(), kEdgeStream) + target("'alarm', 'hum'")});
  ASSERT_EQ(box.command({"reload"}).code, 0);
  EXPECT_FALSE(needs_attention(box, "column_never_filled"));
}

TEST_P(MappedColumns, DeviceThatOnlySyncs_IsWarnedBySyncAndStatus) {
  const NatsServer edge;
  JetStreamClient(edge.url()).make_stream(kEdgeStream, {"telemetry.>"});
  const Appliance box(holdfast_binary(), {nats_source(edge.url(), kEdgeStream) + target()});
  create_tables(box.config_file());
  publish(edge, 100);
  EXPECT_TRUE(exits_saying(box.command({"sync"}), 0, "column hum of table mapped"));
  EXPECT_TRUE(exits_saying(box.command({"sync", "--json"}), 0, "column_never_filled"));
  EXPECT_TRUE(exits_saying(box.command({"status"}), 75, "column hum of table mapped"));
  publish(edge, 1, "hum");
  for (const char* command : {"sync", "status"}) EXPECT_FALSE(has(box.command({command}).out, "column hum"));
}

TEST_P(MappedColumns, MissingTableOrValueThatDoesNotFit_EndsASyncEarlyWithTheCause) {
  const NatsServer edge;
  JetStreamClient(edge.url()).make_stream(kEdgeStream, {"telemetry.>"});
  const std::string tables = nats_source(edge.url(), kEdgeStream) + target() + "types = { a = 'integer' }\n";
  Appliance box(holdfast_binary(), {tables + "subjects = ['telemetry.other']\n"});
  create_tables(box.config_file());
  publish(edge, 1);
  for (const char* cause : {"no_table_for_subject", "holdfast spool show"}) {
    const ProgramAnswer answer = box.command({"sync", "--json", "--timeout", "100s"});
    EXPECT_TRUE(exits_saying(answer, 75, cause));
    EXPECT_EQ(parse_json(answer.out).value_or(Json())["outcome"].text(), "blocked");
    box.configure({tables});
  }
  EXPECT_TRUE(exits_saying(box.command({"spool", "list"}), 0, "allow_rounding"));
  box.configure({tables + "allow_rounding = ['a']\n"});
  EXPECT_TRUE(exits_saying(box.command({"sync"}), 0, "sent 1 record to db"));
  EXPECT_EQ(query("SELECT a FROM mapped"), "22\n");
}

TEST_P(MappedColumns, Schema_ReusesAnInbox_OnlyIfNoOtherConfigurationCanHaveTheSameKeys) {
  const auto reuses = [](const std::string& sources) {
    const Appliance box(holdfast_binary(), {sources + target()});
    const ProgramAnswer answer = box.command({"target", "schema", "db"});
    EXPECT_TRUE(exits_saying(answer, 0, "mapped_inbox")) << sources;
    return has(answer.out, "CREATE TABLE IF NOT EXISTS");
  };
  const std::string http =
      fmt::format("[[source]]\nname = 'in'\ntype = 'http'\nlisten = '127.0.0.1:{}'\n", free_port());
  EXPECT_TRUE(reuses(http));
  EXPECT_FALSE(reuses(http + "identity = { payload_field = 'id' }\n"));
  EXPECT_FALSE(reuses(http + "[[route]]\nsubjects = ['>']\ntargets = ['db']\nidentity = 'payload_hash'\n"));
  const std::string nats = "[[source]]\nname = 'in'\ntype = 'nats'\nurl = 'nats://127.0.0.1:1'\nstream = 'S'\n";
  EXPECT_TRUE(reuses(nats));
  EXPECT_FALSE(reuses(nats + "identity = 'message_id'\n"));
  EXPECT_TRUE(reuses(nats + "identity = 'message_id'\nmessage_id_scope = 'site'\n"));
}

TEST_P(MappedColumns, SchemaOfOneTable_AddsItToTheOthers) {
  const NatsServer edge;
  JetStreamClient(edge.url()).make_stream(kEdgeStream, {"telemetry.>"});
  const std::string first = nats_source(edge.url(), kEdgeStream) + "identity = 'payload_hash'\n" + target() +
                            "subjects = ['telemetry.other']\n";
  Appliance box(holdfast_binary(), {first});
  create_tables(box.config_file());
  box.configure({first + "[[target.table]]\ntable = 'added'\ninbox = 'mapped_inbox'\ncolumns = { h = 'field:Hum' }\n"});
  const std::string schema = box.command({"target", "schema", "db", "--table", "added"}).out;
  const std::string added = GetParam() == DatabaseKind::postgres ? "\"added\"" : "`added`";
  EXPECT_TRUE(has(schema, "CREATE TABLE " + added)) << "an unrelated table of that name must cause an error";
  query(schema);
  publish(edge, 1);
  EXPECT_TRUE(exits_saying(box.command({"sync"}), 0, "sent 1 record to db"));
  EXPECT_EQ(query("SELECT h FROM added"), "40\n");
  EXPECT_TRUE(exits_saying(box.command({"target", "schema", "db", "--table", "adde"}), 2, "mapped, added"));
}

TEST_P(MappedColumns, Gateway_CountsAcrossAKill_AndWarnsUntilTheFirstValue) {
  const Office office;
  const std::string url = new_gateway_url(), alert = R"(alert{about="db",code="column_never_filled"})";
  Truck truck(office, url, "truck-07");
  office.enroll(truck.identity.line());
  GatewayProgram gateway(office, url, target());
  create_tables(gateway.config_file());
  gateway.start();
  truck.box.start();
  publish(truck.edge, 10);
  ASSERT_TRUE(delivered(truck.box, 10));
  gateway.program.kill();
  gateway.start();
  publish(truck.edge, 90);
  ASSERT_TRUE(gateway.reaches(alert, 1)) << gateway.log();
  publish(truck.edge, 1, "hum");
  EXPECT_TRUE(eventually([&] { return gateway.metric(alert) < 1; }));
  EXPECT_EQ(query("SELECT count(*), max(hum) FROM mapped"), "101|40\n");
}

}  // namespace
}  // namespace holdfast
