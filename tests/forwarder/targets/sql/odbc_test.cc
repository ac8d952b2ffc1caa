// The oracle dialect on H2, and what is specific to ODBC. The suites of the postgres and mysql targets also run through
// ODBC: see tests/odbc/CMakeLists.txt.
#include <fmt/format.h>
#include <gtest/gtest.h>

#include <deque>
#include <future>

#include "forwarder/certification_mark.h"
#include "forwarder/code.h"
#include "forwarder/net/socket_set.h"
#include "forwarder/targets/sql/odbc/odbc_connection.h"
#include "forwarder/targets/sql/sql_readback.h"
#include "tests/forwarder/targets/documented_answers.h"
#include "tests/forwarder/targets/sql/oracle_scene.h"
#include "tests/support/pattern.h"

#ifdef __SANITIZE_ADDRESS__
// psqlODBC 13 loses a result object of its own inside SQLExecute. Freeing the statement does not release it.
extern "C" const char* __lsan_default_suppressions() {
  return "leak:psqlodbcw.so\n";
}
#endif

namespace holdfast {
namespace {

using enum OutcomeKind;
using namespace std::chrono_literals;

std::vector<DueRecord> numbered(std::uint64_t from, std::uint64_t to) {
  std::vector<DueRecord> made;
  for (std::uint64_t n = from; n <= to; ++n) made.push_back(made_record(n, fmt::format(R"({{"n":{}}})", n)));
  return made;
}

SqlColumn typed_field(const std::string& name, const std::string& type) {
  SqlColumn column = field_column(name);
  column.type = type;
  return column;
}

Outcome outcome_at(const Delivered& all, std::size_t place) {
  return all.outcomes.at(place).value_or(holdfast::retry("unreported"));
}

std::string failure_of(const Delivered& all) {
  return all.result.ok() ? "no error" : code_of(all.result.error());
}

// --- The Oracle statements

class Oracle : public testing::Test {
 protected:
  void SetUp() override {
    if (const std::string why = H2Server::why_none(); !why.empty()) GTEST_SKIP() << why;
    scene = std::make_unique<OracleScene>();
  }
  std::unique_ptr<OracleScene> scene;
};

// The driver writes the new rows of an array that also has duplicates. They must not be taken for duplicates.
TEST_F(Oracle, EachMode_WritesNewRecordsBetweenRepeatedOnes) {
  using enum SqlMode;
  for (const SqlMode mode : {inbox, upsert, insert_ignore, insert, append}) {
    const std::string name = fmt::format("mode{}", static_cast<int>(mode));
    scene->use(name, mode, {field_column("n")});
    scene->create();
    const auto target = scene->target();
    EXPECT_EQ(deliver(*target, numbered(3, 5)).count(delivered), 3U) << name;
    const Delivered again = deliver(*target, numbered(1, 8));
    const bool claims = mode != upsert && mode != append;
    EXPECT_EQ(again.count(duplicate), claims ? 3U : 0U) << name;
    EXPECT_EQ(again.count(delivered), claims ? 5U : 8U) << name;
    EXPECT_EQ(scene->query("SELECT count(*), count(DISTINCT n) FROM @" + name), mode == append ? "11|8\n" : "8|8\n");
    const OutcomeKind other = claims ? rejected : delivered;
    EXPECT_EQ(deliver(*target, {made_record(4, R"({"n":77})")}).kinds(), Kinds{other}) << name;
    EXPECT_EQ(scene->query("SELECT count(*) FROM @" + name + " WHERE n = '77'"), claims ? "0\n" : "1\n");
    EXPECT_TRUE(target->probe().ok());
  }
  EXPECT_NE(scene->query("SELECT entry FROM session_log").find("COMMIT_WAIT = FORCE_WAIT"), std::string::npos);
}

TEST_F(Oracle, AutonomousDatabase_DeliversWithoutParallelDml_AndDurabilityIsNotVerified) {
  scene->use("state", SqlMode::upsert, {field_column("n")}).effect_key = field_key("device");
  scene->create();
  const auto usual = scene->target();
  ASSERT_TRUE(usual->probe().ok());
  EXPECT_TRUE(usual->retention().findings().empty());
  scene->options.server.user = "autonomous";
  const auto target = scene->target();
  const std::vector records{made_record(1, R"({"device":"d","n":1})"), made_record(2, R"({"device":"d","n":2})")};
  EXPECT_EQ(deliver(*target, records).kinds(), (Kinds{delivered, delivered}));
  EXPECT_EQ(scene->query("SELECT n FROM @state"), "2\n");
  const auto findings = target->retention().findings();
  ASSERT_EQ(findings.size(), 1U);
  EXPECT_EQ(findings[0].risk, Risk::unverified);
  EXPECT_NE(findings[0].text.find("COMMIT_WAIT"), std::string::npos);
  // Halving a refused batch would hide ORA-12838.
  const auto session = *scene->opener()({});
  for (const char* statement :
       {"START TRANSACTION", R"(UPDATE "PUBLIC".@state SET n = '3')", R"(UPDATE "PUBLIC".@state SET n = '4')"})
    EXPECT_TRUE(run_or_fail(oracle_dialect(), *session, scene->expand(statement)).ok()) << statement;
}

TEST_F(Oracle, MergeThatLosesContent_IsRejectedOrRaisesAnAlert) {
  SqlTable& table =
      scene->use("state", SqlMode::upsert, {field_column("n"), column_of("v", ColumnSource::spool_sequence)});
  table.effect_key = field_key("device");
  table.version_column = "v";
  scene->create();
  Sequence next = 10;
  const auto target = scene->target();
  target->set_device({.health = {}, .next_sequence = [&] { return next; }});
  const auto state = [](Sequence n) { return made_record(n, R"({"device":"d","n":1})"); };
  EXPECT_EQ(deliver(*target, {state(9), state(1), made_record(2, R"({"device":"d","N":1})")}).kinds(),
            (Kinds{delivered, delivered, rejected}));
  EXPECT_TRUE(target->retention().findings().empty());
  next = 2;
  EXPECT_EQ(deliver(*target, {state(1)}).kinds(), Kinds{delivered});
  ASSERT_EQ(target->retention().findings().size(), 1U);
  EXPECT_STREQ(target->retention().findings()[0].code, "sequence_went_back");
}

TEST_F(Oracle, Routes_HaveTheirOwnIdentity_AndARefusedRowLeavesNoClaim) {
  SqlTable refunds = scene->use("refunds", SqlMode::inbox, {typed_field("amount", "NUMBER(6,2) CHECK (amount > 0)")});
  refunds.subjects = {"pay.refund"};
  refunds.effect_key = field_key("id");
  SqlTable states = scene->use("states", SqlMode::upsert, {field_column("level")});
  states.effect_key = field_key("device");
  states.name = "plant." + states.name;
  scene->options.tables = {refunds, states};
  scene->query("CREATE SCHEMA plant");
  scene->create();
  const auto refund = [](std::uint64_t n, const char* id, const char* amount) {
    return made_record(n, fmt::format(R"({{"id":"{}","amount":{}}})", id, amount), "pay.refund");
  };
  const auto target = scene->target();
  ASSERT_EQ(deliver(*target, {refund(1, "R1", "10")}).kinds(), Kinds{delivered});
  EXPECT_EQ(deliver(*target, {refund(2, "R2", "2.5"), refund(3, "R1", "10.0"), refund(9, "R1", "99")}).kinds(),
            (Kinds{delivered, duplicate, rejected}));
  const Delivered all =
      deliver(*target, {refund(4, "R3", "3"), refund(5, "R4", "-1"), made_record(6, R"({"device":"d","level":1})"),
                        made_record(7, R"({"device":"d","level":2})")});
  EXPECT_EQ(all.kinds(), (Kinds{delivered, rejected, delivered, delivered}));
  EXPECT_EQ(outcome_at(all, 1).detail, "ORA-02290");
  EXPECT_EQ(scene->query("SELECT amount FROM @refunds ORDER BY 1"), "2.5\n3\n10\n");
  EXPECT_EQ(scene->query("SELECT message_id FROM @refunds_inbox ORDER BY 1"), "msg:1\nmsg:2\nmsg:3\nmsg:4\n");
  EXPECT_EQ(scene->query("SELECT \"LEVEL\" FROM plant.@states"), "2\n");
}

TEST_F(Oracle, Merge_UpdatesOnlyItsColumns_AndNeverToAnOlderVersion) {
  using Versions = std::vector<std::string>;
  const std::vector<std::pair<std::string, Versions>> ascending{
      {"NUMBER(20)", {"null", "-2", "9", "10"}},
      {"TIMESTAMP", {R"("2026-01-02T05:00:00+02:00")", R"("2026-01-02T03:04:05.5Z")"}},
      {"", {"null", "-10", "-2", "0", "0.05", "9", "9.5", "10", R"("1e2")", "101", "9007199254740993"}},
      {"",
       {R"("2026-01-02T05:00:00+02:00")", R"("2026-01-02T03:04:05Z")", R"("2026-01-02T03:04:05.500000001Z")",
        R"("2026-01-02T02:40:00-00:30")"}},
      {"", {R"("a")", R"("ab")", R"("b🚚")"}}};
  int tables = 0;
  for (const auto& [type, versions] : ascending) {
    SqlColumn first = field_column("first");
    first.updated = false;
    const std::string name = fmt::format("state{}", ++tables);
    SqlTable& table =
        scene->use(name, SqlMode::upsert,
                   {column_of("body", ColumnSource::payload), first, typed_field("v", type), field_column("n")});
    table.effect_key = field_key("device");
    table.version_column = "v";
    scene->create();
    const auto target = scene->target();
    std::vector<DueRecord> newest_first;
    for (std::size_t n = 0; n < versions.size(); ++n) {
      for (const char* device : {"d", "e"}) {
        const auto payload = fmt::format(R"({{"device":"{0}","n":{1},"first":{1},"v":{2}}})", device, n, versions[n]);
        newest_first.insert(newest_first.begin(), made_record(newest_first.size(), payload));
      }
      ASSERT_EQ(deliver(*target, newest_first).count(delivered), newest_first.size()) << versions[n];
      EXPECT_EQ(scene->query("SELECT \"FIRST\", n FROM @" + name), fmt::format("0|{0}\n0|{0}\n", n)) << versions[n];
    }
  }
}

TEST_F(Oracle, Merge_UpdatesARowThatAnotherSessionInsertsMeanwhile) {
  scene->use("state", SqlMode::upsert, {field_column("n")});
  scene->create();
  const auto target = scene->target();
  ASSERT_EQ(deliver(*target, numbered(9, 9)).count(delivered), 1U);
  const auto other = *scene->opener()({});
  for (const char* statement : {"START TRANSACTION", "INSERT INTO @state VALUES ('msg:2', 'other')"})
    ASSERT_TRUE(run_or_fail(oracle_dialect(), *other, scene->expand(statement)).ok());
  auto merging = std::async(std::launch::async, [&] { return deliver(*target, numbered(1, 3)); });
  EXPECT_TRUE(eventually([&] {
    return scene->query("SELECT count(*) FROM information_schema.sessions WHERE executing_statement LIKE 'INSERT%'") ==
           "1\n";
  }));
  ASSERT_TRUE(run_or_fail(oracle_dialect(), *other, "COMMIT").ok());
  EXPECT_EQ(merging.get().count(delivered), 3U);
  EXPECT_EQ(scene->query("SELECT n FROM @state ORDER BY 1"), "1\n2\n3\n9\n");
}

TEST_F(Oracle, BatchAboveAThousandKeys_IsLookedUpInParts) {
  scene->options.batch = 1100;
  scene->use("many", SqlMode::insert, {field_column("n")});
  scene->create();
  const auto target = scene->target();
  EXPECT_EQ(deliver(*target, numbered(1100, 1100)).count(delivered), 1U);
  EXPECT_EQ(deliver(*target, numbered(1, 1100)).count(delivered), 1099U);
  EXPECT_EQ(scene->query("SELECT count(*) FROM @many"), "1100\n");
}

// The payload is configured first, and must still be bound after the long header.
TEST_F(Oracle, LargePayloads_AreInsertedUpdatedAndReadBack) {
  for (const ColumnSource source : {ColumnSource::payload, ColumnSource::payload_text}) {
    SqlColumn note = column_of("note", ColumnSource::header);
    note.header = "Note";
    const std::string name = fmt::format("large{}", static_cast<int>(source));
    scene->use(name, SqlMode::upsert, {column_of("body", source), note});
    scene->create();
    for (const char* unit : {"x", "ä🚚"}) {
      std::vector<DueRecord> records;
      for (const std::size_t size : {0, 1, 2000, 2001, 4001, 32768, 10, 600'000}) {
        std::string payload;
        while (payload.size() < size) payload += unit;
        records.push_back(made_record(records.size(), payload));
        records.back().envelope.headers = {{"Note", std::string(3000, 'n')}};
      }
      ASSERT_EQ(deliver(*scene->target(), records).count(delivered), records.size());
      const auto rows = scene->server.rows(scene->expand("SELECT body FROM @" + name + " ORDER BY effect_key"));
      std::vector<Delivery> window;
      for (const DueRecord& record : records) {
        EXPECT_TRUE(rows.at(window.size())[0].value_or("") == as_text(record.envelope.payload)) << window.size();
        window.push_back({&record, wire_key(record.key)});
      }
      const auto readback = make_sql_readback(oracle_dialect(), scene->options, scene->opener());
      records[1].envelope.payload.clear();
      const std::vector<Held> held = *readback->look(window);
      for (std::size_t i = 0; i < held.size(); ++i) EXPECT_EQ(held[i].copies == 1 && held[i].as_sent, i != 1) << i;
    }
  }
}

TEST_F(Oracle, Readback_FindsAndRemovesRowsWithoutAKey) {
  for (const ColumnSource source : {ColumnSource::payload, ColumnSource::payload_text}) {
    const std::string name = fmt::format("marked{}", static_cast<int>(source));
    scene->use(name, SqlMode::inbox, {column_of("body", source)});
    scene->create();
    DueRecord record = made_record(1, certification_mark("0f1e", 1) + "\"check\":\"repeat\"}");
    record.envelope.headers = {{kCertificationHeader, "0f1e"}};
    ASSERT_EQ(deliver(*scene->target(), {record, made_record(2, "stays")}).count(delivered), 2U);
    const auto readback = make_sql_readback(oracle_dialect(), scene->options, scene->opener());
    const std::vector<Delivery> one{{&record, wire_key(record.key)}};
    const auto held = readback->look(one);
    ASSERT_TRUE(held.ok()) << held.error().text;
    EXPECT_TRUE(held->at(0).copies == 1 && held->at(0).as_sent);
    EXPECT_TRUE(readback->remove(one).ok());
    EXPECT_EQ(scene->query(fmt::format("SELECT body, message_id FROM @{0}, @{0}_inbox", name)), "stays|msg:2\n");
  }
}

TEST_F(Oracle, PrintedSchema_HoldsEverySource) {
  using enum ColumnSource;
  std::vector<SqlColumn> columns{field_column("paid")};
  for (const ColumnSource from : {key, subject, site, source, stream, stream_sequence, timestamp, timestamp_ns,
                                  spool_sequence, accepted_at, clock, priority})
    columns.push_back(column_of(fmt::format("c{}", columns.size()), from));
  scene->use("all", SqlMode::inbox, columns);
  scene->create();
  DueRecord record = made_record(7, R"({"paid":true})");
  record.envelope.source = "local";
  record.envelope.origin = {"TELEMETRY", 18446744073709551615U, 1714564800123456789};
  record.accepted_wall_ns = 1714564801000000000;
  record.priority = 3;
  ASSERT_EQ(deliver(*scene->target(), {record}).kinds(), Kinds{delivered});
  EXPECT_EQ(scene->query("SELECT * FROM @all"),
            "1|msg:7|telemetry.a|truck-07|local|TELEMETRY|18446744073709551615|2024-05-01 12:00:00.123456789+00|"
            "1714564800123456789|7|2024-05-01 12:00:01+00|untrusted|3\n");
}

TEST_F(Oracle, Values_AreStoredCorrectlyOrRejected) {
  struct Case {
    std::string type, sent, stored;  // nothing stored: rejected
  };
  const Case cases[] = {{"VARCHAR2(6)", "ä🚚", "ä🚚"},
                        {"VARCHAR2(6)", "äöüä", ""},
                        {"VARCHAR2(6)", "", "NULL"},
                        {"VARCHAR2(6) NOT NULL", "", ""},
                        {"VARCHAR2(20)", "'); --?$1", "'); --?$1"},
                        {"VARCHAR2(6)", R"(a\u0000b)", ""},
                        {"RAW(4)", "ä", "ä"},
                        {"NUMBER(6,2)", " 1.5 ", "1.5"},
                        {"NUMBER(6,2)", "1.005", ""},
                        {"NUMBER(6,2)", "1,5", ""},
                        {"NUMBER(6,2)", "10000", ""},
                        {"NUMBER", "1.25", "1.25"},
                        {"NUMBER", "1." + std::string(38, '1'), ""},
                        {"NUMBER", "1e-131", ""},
                        {"DATE", "2026-01-02T05:04:05.9+02:00", "2026-01-02 03:04:05"},
                        {"DATE", "2026-01-02", "2026-01-02 00:00:00"},
                        {"TIMESTAMP", "2026-01-02T03:04:05.25Z", "2026-01-02 03:04:05.25"},
                        {"TIMESTAMP", "02 Jan 2026 03:04:05 GMT", "2026-01-02 03:04:05"},
                        {"TIMESTAMP WITH TIME ZONE", "2026-06-01 12:00:00 GMT+02:00", "2026-06-01 10:00:00+00"},
                        {"TIMESTAMP WITH TIME ZONE", "2026-06-01 12:00:00 IST", ""},
                        {"TIMESTAMP WITH TIME ZONE", "infinity", ""}};
  int tables = 0;
  for (const Case& one : cases) {
    const std::string name = fmt::format("v{}", ++tables);
    scene->use(name, SqlMode::append, {typed_field("v", one.type)});
    scene->create();
    const Delivered all = deliver(*scene->target(), {made_record(1, R"({"v":")" + one.sent + "\"}")});
    EXPECT_EQ(all.kinds(), Kinds{one.stored.empty() ? rejected : delivered}) << one.type << ' ' << one.sent;
    EXPECT_EQ(scene->query("SELECT v FROM @" + name), one.stored.empty() ? "" : one.stored + '\n') << one.type;
  }
}

TEST_F(Oracle, ObjectAndArray_AreStoredAsText) {
  scene->use("nested", SqlMode::append, {typed_field("a", "CLOB"), field_column("b")});
  scene->create();
  EXPECT_EQ(deliver(*scene->target(), {made_record(1, R"({"a":{"x":true},"b":[1, 2]})")}).kinds(), Kinds{delivered});
  EXPECT_EQ(scene->query("SELECT a, b FROM @nested"), "{\"x\":true}|[1, 2]\n");
}

TEST_F(Oracle, DatabaseThatIsNotUnicode_HoldsOnlyTextThatItWouldAlter) {
  scene->options.server.user = "latin1";
  scene->use("names", SqlMode::insert_ignore, {field_column("n")});
  scene->create();
  const std::vector records{made_record(1, R"({"n":"🚚"})"), made_record(2, R"({"n":"van"})")};
  const Delivered all = deliver(*scene->target(), records);
  EXPECT_EQ(all.kinds(), (Kinds{hold_lane, delivered}));
  EXPECT_STREQ(outcome_at(all, 0).state, "text_not_unicode");
  EXPECT_EQ(scene->query("SELECT n FROM @names"), "van\n");
}

TEST_F(Oracle, UnsuitableTable_HoldsTheLane) {
  const std::pair<const char*, const char*> cases[] = {
      {"SELECT 1 FROM dual", "no_table"},
      {"CREATE TABLE @t (effect_key VARCHAR2(200) PRIMARY KEY)", "no_column"},
      {"CREATE TABLE @t (effect_key VARCHAR2(200), n NUMBER, UNIQUE (effect_key, n))", "no_unique_key"},
      {"CREATE TABLE @t (effect_key VARCHAR2(199) PRIMARY KEY, n NUMBER)", "key_not_exact"},
      {"CREATE GLOBAL TEMPORARY TABLE @t (effect_key VARCHAR2(200) UNIQUE, n NUMBER)", "table_not_transactional"},
      {"CREATE TABLE @t (effect_key VARCHAR2(200) UNIQUE, n NUMBER, must NUMBER NOT NULL)", "column_mismatch"},
      {"CREATE TABLE @t (effect_key VARCHAR2(200), n NUMBER);\nCREATE UNIQUE INDEX @u ON @t (effect_key)", ""}};
  scene->use("t", SqlMode::insert_ignore, {field_column("n")});
  for (const auto& [create, code] : cases) {
    scene->query(std::string("DROP TABLE IF EXISTS @t;\n") + create);
    EXPECT_STREQ(outcome_at(deliver(*scene->target(), numbered(1, 1)), 0).state, code) << create;
  }
}

// --- Drivers that misbehave

TEST_F(Oracle, WrongPassword_IsNotTriedAgainUntilTheFileChanges) {
  const TemporaryDirectory directory;
  scene->options.server.user = "careful";
  scene->options.server.password_file = directory / "password";
  scene->use("t", SqlMode::append, {field_column("n")});
  scene->create();
  const auto target = scene->target();
  std::ofstream(directory / "password") << "x;DBQ=elsewhere";
  EXPECT_EQ(failure_of(deliver(*target, numbered(1, 1))), "file_unusable");
  std::ofstream(directory / "password") << "wrong";
  for (int attempt = 0; attempt < 12; ++attempt)
    EXPECT_EQ(failure_of(deliver(*target, numbered(1, 1))), "credentials_refused");
  EXPECT_EQ(scene->query("SELECT count(*) FROM session_log WHERE entry = 'LOGIN careful'"), "1\n");
  std::ofstream(directory / "password") << DatabaseServer::kPassword;
  EXPECT_EQ(deliver(*target, numbered(1, 1)).kinds(), Kinds{delivered});
}

TEST_F(Oracle, BrokenConnection_RaisesNoSigpipe_AndClosingCommitsNothing) {
  scene->use("t", SqlMode::append, {field_column("n")});
  scene->create();
  for (const bool broken : {false, true}) {
    const auto connection = *scene->opener()({});
    for (const char* statement : {"START TRANSACTION", "INSERT INTO @t VALUES ('open')"})
      ASSERT_TRUE(run_or_fail(oracle_dialect(), *connection, scene->expand(statement)).ok());
    if (!broken) continue;
    scene->relay.cut();
    ASSERT_TRUE(eventually([&] { return !connection->alive(); }));
    const auto commit = run_or_fail(oracle_dialect(), *connection, "COMMIT");
    ASSERT_FALSE(commit.ok());
    EXPECT_EQ(commit.error().text, "the server returned ORA-03113");
  }
  EXPECT_EQ(scene->query("SELECT count(*) FROM @t"), "0\n");
}

TEST_F(Oracle, HungDriver_IsAbandoned_AndBlocksNoOtherTarget) {
  scene->use("healthy", SqlMode::append, {field_column("n")});
  scene->create();
  const auto healthy = scene->target();
  scene->query("CREATE TABLE hang (n NUMBER)");
  scene->options.tables[0].name = "hang";
  const auto in_statement = scene->target();
  auto stuck = std::async(std::launch::async, [&] { return deliver(*in_statement, numbered(1, 1)); });
  EXPECT_EQ(deliver(*healthy, numbered(1, 2)).count(delivered), 2U);
  EXPECT_EQ(stuck.wait_for(500ms), std::future_status::timeout);
  in_statement->interrupt();
  EXPECT_EQ(failure_of(stuck.get()), "unreachable");
  in_statement->disconnect();

  scene->options.server.statement_limit = 1s;
  const Delivered late = deliver(*scene->target(), numbered(1, 1));
  ASSERT_FALSE(late.result.ok());
  EXPECT_NE(late.result.error().text.find("did not return in time"), std::string::npos);

  // Without a limit for each target, these would use up the threads that all targets connect with.
  scene->options.server.user = "hang";
  scene->options.server.connect_limit = 200ms;
  const auto in_login = scene->target();
  for (int attempt = 0; attempt < 70; ++attempt) EXPECT_FALSE(in_login->probe().ok());
  EXPECT_TRUE(eventually([&] { return failure_of(deliver(*in_login, numbered(1, 1))) == "driver_hung"; }));
  healthy->disconnect();
  EXPECT_EQ(deliver(*healthy, numbered(3, 4)).count(delivered), 2U);
}

// --- ORA codes

SqlMeaning meaning_of_ora(int number, const std::string& text = "") {
  const OdbcResult failed{false, {{"01000", 0, "a warning"}, {"HY000", number, text}}};
  return meaning_of(oracle_dialect(), odbc_refusal(OdbcDatabase::oracle, failed), {"amount"});
}

std::string words_of(const SqlMeaning& meaning) {
  if (meaning.blame != SqlBlame::session)
    return outcome_words(meaning.outcome) + (meaning.blame == SqlBlame::one ? ", that record alone" : "");
  return fmt::format("outcome unknown `{}`", code_of(coded_error(ErrorKind::unavailable, meaning.outcome.state, "")));
}

TEST(OracleErrors, MatchTheDocumentedTable) {
  const std::string code("ORA-([0-9]{5})");
  std::set<int> documented;
  for (const DocumentedSqlRow& row : documented_sql_rows()) {
    for (const PatternMatch& one : all_matches(row.oracle, code)) {
      const int number = std::stoi(one[1]);
      EXPECT_TRUE(documented.insert(number).second) << number;
      EXPECT_EQ(words_of(meaning_of_ora(number)), row.outcome) << number;
    }
  }
  for (const SqlRule& rule : oracle_dialect().traits().rules)
    EXPECT_TRUE(rule.number == 0 || documented.contains(rule.number)) << rule.number;
}

TEST(OracleErrors, SomeDependOnTheirText) {
  EXPECT_EQ(words_of(meaning_of_ora(600)), "hold the lane `unknown_error`, that record alone");
  EXPECT_TRUE(meaning_of_ora(600).outcome.detail.starts_with("ORA-00600"));
  EXPECT_STREQ(meaning_of_ora(2091, "ORA-02091: a\nORA-02291: b").outcome.state, "parent_missing");
  EXPECT_EQ(meaning_of_ora(1400, R"(ORA-01400: ("S"."T"."AMOUNT"))").outcome.kind, rejected);
  EXPECT_STREQ(meaning_of_ora(1400, R"(ORA-01400: ("S"."T"."OTHER"))").outcome.state, "column_mismatch");
}

TEST(OracleErrors, LackOfSpace_HoldsTheTarget) {
  for (const int number : {1658, 1683, 12954, 65114})
    EXPECT_EQ(words_of(meaning_of_ora(number)), "hold the target `disk_full`") << number;
}

TEST(OracleErrors, HostThatDoesNotResolve_IsUnreachable_AndAnUnknownAliasIsNot) {
  const auto code = [](int number, const char* host, const OdbcAttributes& attributes = {}) {
    SqlServer server;
    server.host = host;
    server.database = "ops_high";
    OdbcOptions options;
    options.attributes = attributes;
    return code_of(odbc_connect_error(options, server, {false, {{"HY000", number, ""}}}));
  };
  for (const int number : {12154, 12262}) {
    EXPECT_STREQ(code(number, "db.example"), "unreachable");
    EXPECT_STREQ(code(number, "", {{"DBQ", "tcps://db.example:2484/ops"}}), "unreachable");
  }
  EXPECT_STREQ(code(12154, ""), "no_database");
  EXPECT_STREQ(code(12514, "db.example"), "no_database");
}

TEST(OracleErrors, OfAnArray_AreThoseOfItsRows) {
  OdbcResult failed{false, {{"HY000", 24381, ""}}};
  EXPECT_EQ(odbc_refusal(OdbcDatabase::oracle, failed).number, 24381);
  failed.diagnostics.push_back({"23000", 1, ""});
  EXPECT_EQ(odbc_refusal(OdbcDatabase::oracle, failed).number, 1);
}

// --- Parameters and the connection string

TEST(OdbcParameters, OneLargeValue_DoesNotPadTheOthers) {
  std::vector<SqlValue> values(255, sql_text("small"));
  values.insert(values.begin() + 100, sql_text(std::string(3'000'000, 'x')));
  std::size_t bytes = 0, rows = 0;
  const OdbcStatement statement = odbc_statement("?", values, values.size(), SIZE_MAX);
  for (const OdbcArray& array : statement.arrays) {
    bytes += array.parameters.at(0).buffer.size();
    rows += array.rows;
  }
  EXPECT_EQ(rows, 256U);
  EXPECT_EQ(statement.arrays.size(), 3U);
  EXPECT_LT(bytes, 6'100'000U);
}

TEST(OdbcConnectionString, ForOracle_IsEasyConnect) {
  SqlServer server;
  server.host = "2001:db8::1";
  server.port = 2484;
  server.database = "ops";
  server.user = "box";
  EXPECT_EQ(odbc_connection_string(server, {.wallet_location = "/etc/wallet"}, {"Oracle 23", ""}, "a@b}"),
            "DRIVER={Oracle 23};DBA=W;APA=T;QTO=T;LOB=T;FEN=F;DBQ=tcps://[2001:db8::1]:2484/ops"
            "?ssl_server_dn_match=on&wallet_location=\"/etc/wallet\";UID=box;PWD=a@b};");
}

// --- Debian's drivers

class Odbc : public testing::TestWithParam<DatabaseKind> {
 protected:
  void SetUp() override {
    if (const std::string why = why_no_odbc(GetParam()); !why.empty()) GTEST_SKIP() << why;
    scene = std::make_unique<SqlScene>(GetParam(), true);
    scene->options.tables = {scene->table("rows", SqlMode::insert, {column_of("body", ColumnSource::payload)})};
    scene->create();
  }
  std::unique_ptr<SqlScene> scene;
};
HOLDFAST_BOTH_DATABASES(Odbc);

TEST_P(Odbc, Password_IsNeverReadAsAttributes) {
  const TemporaryDirectory directory;
  const std::string user = scene->postgres() ? "odd" : "'odd'@'%'";
  scene->server().query("CREATE USER " + user);
  if (!scene->postgres()) scene->server().query("GRANT SELECT ON upstream.* TO " + user);
  scene->options.server.user = "odd";
  scene->options.server.password_file = directory / "password";
  for (const char* password : {"a;UID=box;PWD=stay afloat", "{a};Port=1;{", "a}};b}", "a;", "%41+ b=\"", "pä🚚"}) {
    scene->server().query(
        fmt::format("ALTER USER {} {} '{}'", user, scene->postgres() ? "PASSWORD" : "IDENTIFIED BY", password));
    std::ofstream(directory / "password") << password;
    const auto connection = open_odbc(scene->options.server, odbc_options_for(GetParam()))({});
    ASSERT_TRUE(connection.ok()) << password << ": " << connection.error().text;
    const auto who = run_or_fail(dialect_of(GetParam()), **connection, "SELECT current_user");
    EXPECT_TRUE(who->rows.at(0).at(0).value_or("").starts_with("odd")) << password;
  }
}

TEST_P(Odbc, PayloadsOfMixedSizes_ArriveUnchanged) {
  std::vector<DueRecord> records;
  std::vector<Delivery> window;
  for (const std::size_t size : {0, 5, 2001, 3'000'000, 1, 70'000, 0, 7}) {
    std::string payload(size, '\0');
    for (std::size_t at = 0; at < size; ++at) payload[at] = static_cast<char>(at * 7);
    records.push_back(made_record(records.size(), payload));
  }
  ASSERT_EQ(deliver(*scene->target(), records).count(delivered), records.size());
  window.reserve(records.size());
  for (const DueRecord& record : records) window.push_back({&record, wire_key(record.key)});
  const std::vector<Held> found = *make_sql_readback(dialect_of(GetParam()), scene->options)->look(window);
  for (const Held& held : found) EXPECT_TRUE(held.copies == 1 && held.as_sent);
}

// MariaDB's driver reports this error as a warning for one row, and as success for an array.
TEST_P(Odbc, RefusedRow_IsNeverReportedAsDelivered) {
  if (scene->postgres()) scene->query("CREATE TYPE @kind AS ENUM ('a')");
  const SqlColumn kind = typed_field("kind", scene->postgres() ? scene->name("kind") : "ENUM('a')");
  const auto of_kind = [](std::uint64_t n, char k) { return made_record(n, fmt::format(R"({{"kind":"{}"}})", k)); };
  for (const SqlMode mode : {SqlMode::inbox, SqlMode::upsert, SqlMode::insert, SqlMode::append}) {
    SqlTable table = scene->table(fmt::format("kinds{}", static_cast<int>(mode)), mode, {kind});
    scene->options.tables = {table};
    scene->create();
    const auto target = scene->target();
    EXPECT_EQ(deliver(*target, {of_kind(1, 'a'), of_kind(2, 'a'), of_kind(3, 'a')}).count(delivered), 3U);
    EXPECT_EQ(deliver(*target, {of_kind(4, 'a'), of_kind(5, 'b'), of_kind(6, 'a')}).kinds(),
              (Kinds{delivered, rejected, delivered}));
    EXPECT_EQ(scene->query("SELECT count(*) FROM " + table.name), "5\n") << table.name;
  }
  EXPECT_EQ(scene->query("SELECT count(*) FROM @inbox"), "5\n");
}

TEST_P(Odbc, BatchForSeveralTables_IsOneTransaction_UnlessOneRefusesIt) {
  SqlTable events = scene->table("events", SqlMode::inbox, {typed_field("n", "integer CHECK (n <> 13)")});
  SqlTable states = scene->table("states", SqlMode::upsert, {field_column("n")});
  SqlTable once = scene->table("once", SqlMode::insert_ignore, {field_column("n")});
  events.subjects = {"t0"};
  states.subjects = {"t1"};
  states.effect_key = field_key("device");
  once.subjects = {"t2"};
  scene->options.tables = {states, events, once};
  scene->options.batch = 9;
  scene->create();
  const auto spread = [](std::uint64_t from, std::uint64_t to) {
    std::vector<DueRecord> made;
    for (std::uint64_t n = from; n <= to; ++n)
      made.push_back(made_record(n, fmt::format(R"({{"device":"d","n":{}}})", n), fmt::format("t{}", (n + 2) % 3)));
    return made;
  };
  const auto stored = [&] {
    return scene->query("SELECT (SELECT count(*) FROM @events), (SELECT count(*) FROM @once), n FROM @states");
  };
  const auto target = scene->target();
  ASSERT_EQ(deliver(*target, spread(1, 3)).count(delivered), 3U);

  // Once the first COMMIT has reached the server, every table has its rows.
  scene->relay().hold_answer_to("COMMIT");
  auto lost = std::async(std::launch::async, [&] { return deliver(*target, spread(4, 9)); });
  EXPECT_TRUE(eventually([&] { return scene->relay().holding(); }));
  EXPECT_EQ(stored(), "3|3|8\n");
  scene->relay().cut();
  EXPECT_EQ(lost.get().count(delivered), 0U);

  // Repeats in the later tables must not undo the rows of the first.
  const Delivered mixed = deliver(*target, spread(7, 12));
  EXPECT_EQ(mixed.kinds(), (Kinds{duplicate, delivered, duplicate, delivered, delivered, delivered}));
  EXPECT_EQ(stored(), "4|4|11\n");

  const Delivered refused = deliver(*target, spread(13, 60));
  EXPECT_EQ(outcome_at(refused, 0).kind, rejected);
  EXPECT_EQ(refused.count(delivered), 47U);
  EXPECT_EQ(stored(), "19|20|59\n");

  scene->query("DROP TABLE @states");
  EXPECT_EQ(deliver(*target, spread(61, 63)).kinds(), (Kinds{delivered, OutcomeKind::hold_lane, delivered}));
}

// As behind a pooler, which may hand each transaction another session.
TEST_P(Odbc, Commit_IsSynchronous_EvenIfTheSessionLostItsSettings) {
  if (!scene->postgres()) GTEST_SKIP() << "not applicable: only PostgreSQL has this setting per session";
  scene->query("ALTER TABLE @rows ADD seen text DEFAULT current_setting('synchronous_commit')");
  SqlTarget target(postgres_dialect(), scene->options, [&](const std::stop_token& stop) {
    auto opened = open_odbc(scene->options.server, odbc_options_for(GetParam()))(stop);
    EXPECT_TRUE(run_or_fail(postgres_dialect(), **opened, "SET synchronous_commit = off").ok());
    return opened;
  });
  EXPECT_EQ(deliver(target, numbered(1, 1)).kinds(), Kinds{delivered});
  EXPECT_EQ(scene->query("SELECT seen FROM @rows"), "on\n");
}

TEST_P(Odbc, DataSourceOfAnotherDatabase_IsNamedAsTheWrongDialect) {
  const auto connection = *open_odbc(scene->options.server, odbc_options_for(GetParam()))({});
  for (const OdbcDatabase other :
       {OdbcDatabase::oracle, scene->postgres() ? OdbcDatabase::mysql : OdbcDatabase::postgres}) {
    const auto started = start_odbc_session(other, *connection, scene->options.server);
    ASSERT_FALSE(started.ok());
    EXPECT_STREQ(code_of(started.error()), "wrong_dialect") << started.error().text;
  }
}

TEST_P(Odbc, CheckViolation_IsRejected_AndAMissingPartitionIsRetried) {
  scene->query(scene->postgres() ? "CREATE TABLE @parts (n int CHECK (n <> 2)) PARTITION BY RANGE (n);"
                                   "CREATE TABLE @low PARTITION OF @parts FOR VALUES FROM (0) TO (3)"
                                 : "CREATE TABLE @parts (n int CHECK (n <> 2))"
                                   " PARTITION BY RANGE (n) (PARTITION low VALUES LESS THAN (3))");
  scene->options.tables = {scene->table("parts", SqlMode::append, {field_column("n")})};
  const Delivered all = deliver(*scene->target(), numbered(1, 3));
  EXPECT_EQ(all.kinds(), (Kinds{delivered, rejected, retry}));
  EXPECT_STREQ(outcome_at(all, 2).state, "no_partition");
}

class CountingUplink : public ConnectObserver {
 public:
  bool admit_connection(int fd, const PeerAddress&) override {
    if (open) sockets.emplace_back().add(fd);
    return open;
  }
  bool is_metered() const override { return true; }

  bool open = false;
  std::deque<SocketSet> sockets;
};

TEST_P(Odbc, Uplink_SeesRefusesAndClosesTheDriversConnections) {
  const auto uplink = std::make_shared<CountingUplink>();
  const ConnectScope scope(uplink);
  const auto target = scene->target();
  EXPECT_EQ(failure_of(deliver(*target, numbered(1, 1))), "unreachable");
  uplink->open = true;
  EXPECT_EQ(deliver(*target, numbered(1, 1)).kinds(), Kinds{delivered});
  ASSERT_EQ(uplink->sockets.size(), 1U);
  EXPECT_FALSE(uplink->sockets[0].ended());
  target->disconnect();
  EXPECT_TRUE(uplink->sockets[0].ended());
}

// A session that the driver replaced by itself would have neither the settings nor the transaction.
TEST_P(Odbc, Driver_CannotReconnectByItself) {
  if (scene->postgres()) GTEST_SKIP() << "not applicable: only MariaDB's driver has that option";
  OdbcOptions options = odbc_options_for(GetParam());
  options.attributes = {{"AUTO_RECONNECT", "1"}};
  const auto connection = *open_odbc(scene->options.server, options)({});
  scene->relay().cut();
  ASSERT_TRUE(eventually([&] { return !connection->alive(); }));
  EXPECT_FALSE(connection->run("SET @a = 1", {}).ok());
}

TEST_P(Odbc, Driver_CannotReconnectOverAUnixSocket) {
  if (scene->postgres()) GTEST_SKIP() << "not applicable: only MariaDB's driver has that option";
  SqlServer server = scene->options.server;
  server.host = scene->server().socket();
  OdbcOptions options = odbc_options_for(GetParam());
  for (const auto& attribute : OdbcAttributes{{"AUTO_RECONNECT", "1"}, {"OPTION", "4194304"}}) {
    options.attributes = {attribute};
    const auto connection = *open_odbc(server, options)({});
    const auto id = run_or_fail(mysql_dialect(), *connection, "SELECT CONNECTION_ID()")->rows.at(0).at(0).value_or("");
    scene->server().query("KILL " + id);
    ASSERT_TRUE(eventually([&] {
      return scene->server().query("SELECT count(*) FROM information_schema.processlist WHERE id = " + id) == "0\n";
    }));
    EXPECT_FALSE(connection->run("START TRANSACTION", {}).ok()) << attribute.first;
  }
}

}  // namespace
}  // namespace holdfast
