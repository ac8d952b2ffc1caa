// What a delivery costs in round trips and bytes, and that the cheap paths store the same rows as the plain ones.
#include <fmt/format.h>
#include <gtest/gtest.h>

#include <thread>

#include "forwarder/certify/fault_proxy.h"
#include "forwarder/targets/sql/model/sql_time.h"
#include "tests/forwarder/targets/sql/sql_scene.h"
#include "tests/support/patience.h"

namespace holdfast {
namespace {

// Counts the calls, each of which is one round trip to PostgreSQL: see Upserts_ReachTheServerBeforeAnyResponse.
class CallCountingConnection : public SqlConnection {
 public:
  CallCountingConnection(std::unique_ptr<SqlConnection> inner, int& calls) : inner_(std::move(inner)), calls_(calls) {}

  Result<SqlAnswer> run(const std::string& statement, std::span<const SqlValue> values) override {
    ++calls_;
    return inner_->run(statement, values);
  }
  Result<SqlAnswer> run_all(const std::string& begin, std::span<const SqlCall> calls) override {
    ++calls_;
    return inner_->run_all(begin, calls);
  }
  std::string pack_rows(std::span<const SqlType* const> types, std::span<const SqlValue> rows,
                        std::vector<SqlValue>& parameters) const override {
    return inner_->pack_rows(types, rows, parameters);
  }
  bool alive() override { return inner_->alive(); }
  void abort() override { inner_->abort(); }
  std::size_t max_statement() const override { return inner_->max_statement(); }
  bool combines() const override { return inner_->combines(); }
  bool read_only() const override { return inner_->read_only(); }
  bool in_transaction() const override { return inner_->in_transaction(); }

 private:
  std::unique_ptr<SqlConnection> inner_;
  int& calls_;
};

SqlColumn typed_field(const std::string& name, const std::string& type) {
  SqlColumn column = field_column(name);
  column.type = type;
  return column;
}

std::vector<DueRecord> numbered_records(int count, const std::function<std::string(int)>& payload) {
  std::vector<DueRecord> records;
  records.reserve(static_cast<std::size_t>(count));
  for (int n = 1; n <= count; ++n) records.push_back(made_record(static_cast<std::uint64_t>(n), payload(n)));
  return records;
}

class SqlCosts : public testing::TestWithParam<std::string> {
 protected:
  static bool is_mariadb() { return GetParam() == "Mariadb"; }

  void SetUp() override {
    const DatabaseKind kind = is_mariadb() ? DatabaseKind::mysql : DatabaseKind::postgres;
    if (const std::string why = DatabaseServer::why_none(kind); !why.empty()) GTEST_SKIP() << why;
    if (GetParam() == "PgBouncer" && !PgBouncer::installed()) GTEST_SKIP() << "pgbouncer is not installed";
    scene_ = std::make_unique<SqlScene>(kind);
    if (GetParam() == "PgBouncer") pooler_ = std::make_unique<PgBouncer>(scene_->server(), 1);
    relay_ = std::make_unique<TcpRelay>(pooler_ ? pooler_->port() : scene_->server().port());
    scene_->options.server.port = static_cast<std::uint16_t>(relay_->port());
  }

  // Creates the table, and returns a target for it whose calls are counted from 0.
  std::unique_ptr<SqlTarget> target_for(SqlTable table) {
    table.inbox = table.name + "_inbox";
    scene_->options.tables = {std::move(table)};
    scene_->create();
    calls_ = 0;
    const SqlDialect& dialect = dialect_of(scene_->dialect());
    const auto open = [this, &dialect](const std::stop_token& stop) -> Result<std::unique_ptr<SqlConnection>> {
      auto inner = dialect.open(scene_->options.server)(stop);
      if (!inner.ok()) return inner.error();
      return std::unique_ptr<SqlConnection>(std::make_unique<CallCountingConnection>(*std::move(inner), calls_));
    };
    return std::make_unique<SqlTarget>(dialect, scene_->options, open);
  }

  std::unique_ptr<SqlTarget> target_for_states() {
    SqlTable table = scene_->table("states", SqlMode::upsert, {typed_field("n", "integer")});
    table.effect_key = field_key("id");
    return target_for(std::move(table));
  }
  static std::vector<DueRecord> states(int count) {
    return numbered_records(count, [](int n) { return fmt::format(R"({{"id":{},"n":{}}})", n % 5, n); });
  }

  // Delivers rows of a followed CSV file to a table like that of `init`, and returns the bytes for each.
  std::size_t bytes_of_csv_row(int fields, int rows) {
    SqlTable table =
        scene_->table(fmt::format("csv{}", fields), SqlMode::inbox,
                      {column_of("site", ColumnSource::site), column_of("subject", ColumnSource::subject),
                       column_of("at", ColumnSource::timestamp), column_of("record_key", ColumnSource::key),
                       column_of("rest", ColumnSource::payload_text)});
    table.columns.back().is_other_fields = true;
    std::string payload;
    for (int i = 0; i < fields; ++i) {
      table.columns.push_back(typed_field(fmt::format("f{}", i), "double precision"));
      payload += fmt::format(R"({}"f{}":123.25)", i == 0 ? '{' : ',', i);
    }
    auto records = numbered_records(rows, [&](int) { return payload + '}'; });
    for (DueRecord& record : records)
      record.key = fmt::format("req:logger-07:drop::/logger.csv:{:036}", record.sequence);
    const auto target = target_for(table);
    const std::size_t before = relay_->bytes();
    EXPECT_EQ(deliver(*target, records).count(OutcomeKind::delivered), records.size());
    EXPECT_EQ(scene_->query(fmt::format("SELECT count(*), count(rest) FROM {} JOIN {}_inbox ON message_id = record_key "
                                        "WHERE f{} = 123.25 AND site = 'truck-07'",
                                        table.name, table.name, fields - 1)),
              fmt::format("{}|0\n", rows));
    return (relay_->bytes() - before) / records.size();
  }

  std::unique_ptr<SqlScene> scene_;
  std::unique_ptr<PgBouncer> pooler_;
  std::unique_ptr<TcpRelay> relay_;
  int calls_ = 0;
};
class PostgresCosts : public SqlCosts {};
class MariadbCosts : public SqlCosts {};
INSTANTIATE_TEST_SUITE_P(Servers, SqlCosts, testing::Values("Postgres", "PgBouncer", "Mariadb"),
                         [](const auto& chosen) { return chosen.param; });
INSTANTIATE_TEST_SUITE_P(Servers, PostgresCosts, testing::Values("Postgres", "PgBouncer"),
                         [](const auto& chosen) { return chosen.param; });
INSTANTIATE_TEST_SUITE_P(Servers, MariadbCosts, testing::Values("Mariadb"),
                         [](const auto& chosen) { return chosen.param; });

TEST_P(SqlCosts, ValueThatTheServerWouldRefuse_IsNotSearchedFor) {
  struct Case {
    const char *type, *good, *bad;
  };
  std::vector<Case> cases{{"real", "1.5", R"("ERR")"},
                          {"numeric(6,2)", "1.5", R"("inf")"},
                          {"integer", "2147483647", R"("NaN")"},
                          {"smallint", "-32768", "32768"},
                          {"bigint", "-9223372036854775808", "-9223372036854775809"}};
  if (is_mariadb()) {
    cases.push_back({"bigint unsigned", "18446744073709551615", "-1"});
  } else {
    cases.insert(cases.end(), {{"real", R"("-Infinity")", "1e39"},
                               {"double precision", R"(" nan")", "1e-400"},
                               {"boolean", R"("Of")", R"("open")"},
                               {"uuid", R"("{A0EEBC99-9c0b4ef8-bb6d6bb9-bd380a11}")", R"("none")"}});
  }
  for (const Case& one : cases) {
    const auto target = target_for(
        scene_->table(fmt::format("v{}", &one - cases.data()), SqlMode::inbox, {typed_field("v", one.type)}));
    const Delivered sent = deliver(*target, numbered_records(1000, [&](int n) {
      return fmt::format(R"({{"v":{}}})", n % 100 == 50 ? one.bad : one.good);
    }));
    EXPECT_EQ(sent.count(OutcomeKind::delivered), 990U) << one.type;
    EXPECT_EQ(sent.count(OutcomeKind::rejected), 10U) << one.type;
    EXPECT_LE(calls_, is_mariadb() ? 30 : 18) << one.type;
  }
}

// Only a later acceptance makes a rejection final (D1).
TEST_P(SqlCosts, RejectedValue_IsReportedBeforeTheLaterRowsOfItsBatch) {
  const auto target = target_for(scene_->table("words", SqlMode::inbox, {typed_field("v", "real")}));
  const auto records = numbered_records(3, [](int n) { return n == 2 ? R"({"v":"ERR"})" : R"({"v":1.5})"; });
  std::vector<Delivery> window;
  window.reserve(records.size());
  for (const DueRecord& record : records) window.push_back({&record, wire_key(record.key)});
  std::vector<OutcomeKind> kinds;
  ASSERT_TRUE(
      target->deliver(window, [&](std::size_t, const Outcome& outcome) { kinds.push_back(outcome.kind); }).ok());
  EXPECT_EQ(kinds, (std::vector{OutcomeKind::delivered, OutcomeKind::rejected, OutcomeKind::delivered}));
}

TEST_P(SqlCosts, TableOf400Columns_TakesFullBatches) {
  EXPECT_LE(bytes_of_csv_row(400, 600), is_mariadb() ? 20'000U : 3400U);
}

TEST_P(PostgresCosts, CsvRow_CostsLittleMoreThanItsValuesAndOneKey) {
  EXPECT_LE(bytes_of_csv_row(5, 4000), 215U);
  EXPECT_LE(bytes_of_csv_row(40, 4000), 480U);
}

TEST_P(PostgresCosts, Upserts_TakeTwoRoundTripsForABatch_AndATriggerSeesEach) {
  const auto target = target_for_states();
  scene_->query(
      "CREATE TABLE @log (n integer); GRANT ALL ON @log TO box; CREATE FUNCTION @f() RETURNS trigger LANGUAGE plpgsql "
      "AS 'BEGIN INSERT INTO @log VALUES (NEW.n); RETURN NEW; END';"
      "CREATE TRIGGER log AFTER INSERT OR UPDATE ON @states FOR EACH ROW EXECUTE FUNCTION @f()");
  EXPECT_EQ(deliver(*target, states(1000)).count(OutcomeKind::delivered), 1000U);
  EXPECT_LE(calls_, 10);
  EXPECT_EQ(scene_->query("SELECT min(n), count(*) FROM @states"), "996|5\n");
  EXPECT_EQ(scene_->query("SELECT count(DISTINCT n), count(DISTINCT xmin::text) FROM @log"), "1000|4\n");
}

TEST_P(PostgresCosts, Upserts_ReachTheServerBeforeAnyResponse_ButTheirCommitDoesNot) {
  const auto target = target_for_states();
  ASSERT_EQ(deliver(*target, states(1)).count(OutcomeKind::delivered), 1U);
  scene_->query("ALTER TABLE @states ADD turn serial; GRANT ALL ON SEQUENCE @states_turn_seq TO box");
  relay_->hold_answer_to("BEGIN");
  Delivered lost;
  std::thread delivering([&] { lost = deliver(*target, states(100)); });
  EXPECT_TRUE(eventually([&] { return scene_->query("SELECT last_value FROM @states_turn_seq") == "101\n"; }));
  relay_->cut();
  delivering.join();
  EXPECT_TRUE(lost.kinds().empty());
  EXPECT_EQ(scene_->query("SELECT n FROM @states"), "1\n");
}

TEST_P(SqlCosts, RefusedUpsert_IsRejectedAlone) {
  const auto target = target_for_states();
  scene_->query("ALTER TABLE @states ADD CHECK (n <> 99)");
  const Delivered sent = deliver(*target, states(100));
  EXPECT_EQ(sent.count(OutcomeKind::delivered), 99U);
  EXPECT_EQ(sent.kinds().at(98), OutcomeKind::rejected);
  EXPECT_EQ(scene_->query("SELECT n FROM @states ORDER BY n"), "94\n96\n97\n98\n100\n");
}

TEST_P(MariadbCosts, Upserts_GoInBlocksOnASlowLink) {
  if (DatabaseServer::is_oracle_mysql()) GTEST_SKIP() << "not applicable: only MariaDB runs blocks";
  const auto distant = *FaultProxy::start(fmt::format("127.0.0.1:{}", relay_->port()), std::chrono::seconds(10));
  distant->set({FaultKind::delay, 1, std::chrono::milliseconds(5)});
  scene_->options.server.connect_to = distant->address();
  const auto target = target_for_states();
  scene_->query("ALTER TABLE @states ADD CHECK (n <> 1099)");
  const auto executed = [&] {
    return std::stoi(scene_->query(
        "SELECT variable_value FROM information_schema.global_status WHERE variable_name = 'COM_STMT_EXECUTE'"));
  };
  const int before = executed();
  EXPECT_EQ(deliver(*target, states(1000)).count(OutcomeKind::delivered), 1000U);
  EXPECT_LE(executed() - before, 45);  // of 203 statements
  EXPECT_EQ(scene_->query("SELECT min(n), count(*) FROM @states"), "996|5\n");
  const std::vector<DueRecord> more = states(1100);
  EXPECT_EQ(deliver(*target, {more.begin() + 1000, more.end()}).count(OutcomeKind::rejected), 1U);
  EXPECT_EQ(scene_->query("SELECT min(n), max(n) FROM @states"), "1094|1100\n");

  // A sum that is too high would hide that a version was ignored.
  const auto connection = *mysql_dialect().open(scene_->options.server)({});
  const std::vector<SqlValue> values{sql_text("1098")};
  const std::string update = "UPDATE " + scene_->name("states") + " SET n = n - 500 WHERE n >= ?";
  const std::vector<SqlCall> calls(16, {update, values});
  EXPECT_LE(std::get<SqlRows>(*connection->run_all("START TRANSACTION", calls)).affected, 2U);
}

TEST_P(PostgresCosts, RowsAsArrays_AreStoredLikeSingleRows) {
  const std::vector<std::pair<std::string, std::vector<std::string>>> columns{
      {"text", {R"("")", R"("NULL")", R"("a,\"b\\ {é} ")", "null", "1.10"}},
      {"varchar(4)", {R"("same")"}},
      {"char(3)", {"null", R"("a")"}},
      {"text", {"null"}},
      {"bytea", {R"("\\x00")", R"("")", "null"}},
      {"jsonb", {R"({"a":"\""})", R"("x")", "null", "[1]"}},
      {"json", {R"({"a": 1})"}},
      {"real", {"0.1", "7.038531e-26", R"("NaN")", R"("-0")", R"("1e-5")", "null"}},
      {"double precision", {"null"}},
      {"numeric(5,2)", {"1.5", "null", "null", "null", "null"}},
      {"smallint", {"-3", R"(" 4 ")"}},
      {"money", {"1.25"}},
      {"timestamptz(3)",
       {R"("2026-01-02T03:04:05.6789+02:00")", R"("2026-01-02 03:04 Europe/Berlin")", R"("infinity")"}},
      {"timestamp", {"1767225600"}},
      {"date", {R"("2026-01-02")"}},
      {"timetz", {R"("03:04+02:00")"}},
      {"boolean", {"true", R"(" no")", "null"}},
      {"uuid", {R"("{a0eebc99-9c0b-4ef8-bb6d-6bb9bd380a11}")"}}};
  const auto records = numbered_records(20, [&](int n) {
    std::string payload = fmt::format(R"({{"n":{})", n);
    for (std::size_t i = 0; i < columns.size(); ++i)
      payload +=
          fmt::format(R"(,"c{}":{})", i, columns[i].second[static_cast<std::size_t>(n) % columns[i].second.size()]);
    return payload + '}';
  });
  std::vector fields{typed_field("n", "integer")};
  for (const auto& column : columns) fields.push_back(typed_field(fmt::format("c{}", fields.size() - 1), column.first));
  std::string expected;
  int tables = 0;
  for (const SqlMode mode : {SqlMode::append, SqlMode::inbox, SqlMode::insert, SqlMode::insert_ignore}) {
    for (const std::size_t batch : {1U, 10U}) {
      scene_->options.batch = batch;
      const SqlTable table = scene_->table(fmt::format("same{}", ++tables), mode, fields);
      const auto target = target_for(table);
      ASSERT_EQ(deliver(*target, records).count(OutcomeKind::delivered), records.size());
      if (mode != SqlMode::append) {
        EXPECT_EQ(deliver(*target, records).count(OutcomeKind::duplicate), records.size());
      }
      const std::string rows = scene_->query("SELECT to_jsonb(t) - 'effect_key' - 'content_digest', c7 FROM " +
                                             table.name + " t ORDER BY n");
      if (expected.empty()) expected = rows;
      EXPECT_EQ(rows, expected) << table.name;
    }
  }
}

TEST_P(PostgresCosts, EqualRows_AndTypesWithoutArrays_AreAllStored) {
  const auto records = numbered_records(20, [](int) { return R"({"a":"x","b":[1]})"; });
  scene_->options.batch = 10;
  const auto equal = target_for(scene_->table("equal", SqlMode::append, {field_column("a"), field_column("b")}));
  EXPECT_EQ(deliver(*equal, records).count(OutcomeKind::delivered), 20U);
  const auto nested = target_for(scene_->table("nested", SqlMode::inbox, {typed_field("b", "integer[]")}));
  EXPECT_EQ(deliver(*nested, records).count(OutcomeKind::delivered), 20U);
  EXPECT_EQ(scene_->query("SELECT count(b) FROM @equal UNION ALL SELECT sum(b[1]) FROM @nested"), "20\n20\n");
}

TEST_P(PostgresCosts, AlteredColumn_GetsNoValueThroughItsOldType) {
  struct Case {
    const char *before, *after, *json, *stored;
  };
  scene_->query("CREATE DOMAIN @count AS integer; CREATE DOMAIN @few AS @count");
  const std::string domain = scene_->name("few");
  const std::vector<Case> cases{{"integer", "text", R"("007")", "007"},
                                {domain.c_str(), "text", R"("007")", "007"},
                                {"real", "numeric", "12345678.123456789012", "12345678.123456789012"},
                                {"double precision", "text", "1.10", "1.10"},
                                {"jsonb", "text", R"({"b":1,"a":2})", R"({"b":1,"a":2})"},
                                {"text", "integer", "7", "7"}};
  int tables = 0;
  for (const SqlMode mode : {SqlMode::append, SqlMode::inbox, SqlMode::insert, SqlMode::upsert}) {
    for (const int rows : {1, 10}) {
      for (const Case& one : cases) {
        scene_->options.batch = static_cast<std::size_t>(rows);
        const SqlTable table = scene_->table(fmt::format("altered{}", ++tables), mode,
                                             {typed_field("n", "integer"), typed_field("v", one.before)});
        const auto target = target_for(table);
        const auto records = numbered_records(
            4 * rows, [&](int n) { return fmt::format(R"({{"n":{},"v":{}}})", n, n <= 2 * rows ? "1" : one.json); });
        const auto middle = records.begin() + std::ssize(records) / 2;
        ASSERT_EQ(deliver(*target, {records.begin(), middle}).count(OutcomeKind::delivered), records.size() / 2);
        scene_->query(fmt::format("ALTER TABLE {} ALTER v TYPE {} USING NULL", table.name, one.after));
        EXPECT_EQ(deliver(*target, {middle, records.end()}).count(OutcomeKind::delivered), records.size() / 2);
        EXPECT_EQ(scene_->query("SELECT v, count(*) FROM " + table.name + " WHERE v IS NOT NULL GROUP BY v"),
                  fmt::format("{}|{}\n", one.stored, 2 * rows))
            << table.name << ' ' << one.before;
      }
    }
  }
}

TEST_P(PostgresCosts, OtherFields_HaveWhatATypeMayChange) {
  struct Case {
    const char *type, *json;
    bool is_held;
  };
  const std::vector<Case> cases{{"double precision", "12.50", true},
                                {"double precision", R"("-0.5")", true},
                                {"double precision", R"("NaN")", true},
                                {"double precision", R"("1.10")", false},
                                {"double precision", R"("1e3")", false},
                                {"numeric(5,2)", R"("1.10")", true},
                                {"numeric(5,3)", R"("1.10")", false},
                                {"bigint", "100", true},
                                {"bigint", R"("+491702")", false},
                                {"bigint", R"("-007")", false},
                                {"boolean", "true", true},
                                {"text[]", R"(["007"])", true},
                                {"real[]", "[0.123456789,16777217]", false},
                                {"integer[]", R"(["007"])", false},
                                {"jsonb[]", R"([{"a":1,"a":2}])", false},
                                {"timestamptz[]", R"(["2026-01-02T03:04:05.1234567Z"])", false},
                                {"interval", R"("1.1234567 seconds")", false}};
  for (const Case& one : cases) {
    SqlTable table = scene_->table(fmt::format("held{}", &one - cases.data()), SqlMode::append,
                                   {typed_field("v", one.type), column_of("rest", ColumnSource::payload_text)});
    table.columns.back().is_other_fields = true;
    const std::string payload = fmt::format(R"({{"v":{}}})", one.json);
    EXPECT_EQ(deliver(*target_for(table), {made_record(1, payload)}).count(OutcomeKind::delivered), 1U);
    EXPECT_EQ(scene_->query("SELECT coalesce(rest, '') FROM " + table.name), (one.is_held ? "" : payload) + '\n')
        << one.type << ' ' << one.json;
  }
}

TEST_P(PostgresCosts, RepeatedHour_GoesByTheReceipt_OnlyIfThatIsNear) {
  SqlColumn column = typed_field("at", "timestamptz");
  column.time_zone = *LocalZone::load("Europe/Berlin");
  const auto received_after = [](std::chrono::minutes change) {
    DueRecord record = made_record(static_cast<std::uint64_t>(change.count() + 1000), R"({"at":"2026-10-25 02:30"})");
    record.envelope.reading.is_marked = true;
    record.envelope.origin.timestamp_ns = Nanoseconds(std::chrono::seconds(1'792'890'000) + change).count();
    return record;
  };
  const DueRecord late = received_after(std::chrono::days(72));
  const std::vector records{received_after(std::chrono::minutes(-29)), received_after(std::chrono::hours(3)), late,
                            received_after(std::chrono::hours(-4))};
  using enum OutcomeKind;
  EXPECT_EQ(deliver(*target_for(scene_->table("strict", SqlMode::append, {column})), records).kinds(),
            (std::vector{delivered, delivered, rejected, rejected}));
  EXPECT_EQ(scene_->query("SELECT extract(epoch from at)::bigint FROM @strict ORDER BY 1"), "1792888200\n1792891800\n");
  column.allow_rounding = true;
  EXPECT_EQ(deliver(*target_for(scene_->table("lax", SqlMode::append, {column})), {late}).count(delivered), 1U);
  EXPECT_EQ(scene_->query("SELECT extract(epoch from at)::bigint FROM @lax"), "1792888200\n");
}

// A leading space keeps the parser from its shortcut.
TEST(SqlTimeShortcut, AgreesWithTheParser) {
  const SqlType type = parse_sql_type("timestamp with time zone");
  for (const char* day : {"2026-02-28T", "2026-02-29 ", "0000-01-01T", "2026-13-01T", "9999-12-31 "}) {
    for (const char* time : {"03:04:05", "23:59:60", "24:00:00", "25:00:00", "03:60:00", "03:04:61"}) {
      for (const char* rest : {"", "Z", ".", ".Z", ".120Z", ".000", ",5", "ZZ", "+01:00", " pm", ".1.2", "6"}) {
        const std::string text = std::string(day) + time + rest;
        EXPECT_EQ(sql_time_text(type, false, text), sql_time_text(type, false, ' ' + text)) << text;
      }
    }
  }
}

}  // namespace
}  // namespace holdfast
