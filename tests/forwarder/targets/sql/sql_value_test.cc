// Against real databases: a value is stored correctly or refused, and versions compare by their meaning.
#include <fmt/format.h>
#include <gtest/gtest.h>

#include <tuple>

#include "forwarder/encoding/topic_subject.h"
#include "tests/forwarder/targets/sql/sql_scene.h"

namespace holdfast {
namespace {

using enum OutcomeKind;

const std::string kRefused = "(refused)";

class SqlValues : public SqlTest {
 protected:
  bool oracle() const { return !scene->postgres() && DatabaseServer::is_oracle_mysql(); }

  // The first cell of the response. Much faster than starting the server's client.
  std::string ask(const std::string& statement) {
    if (!reader_) reader_ = *dialect_of(GetParam()).open(scene->server().address())({});
    const SqlAnswer answer = *reader_->run(statement, {});
    if (const auto* refusal = std::get_if<SqlRefusal>(&answer)) {
      ADD_FAILURE() << statement << ": " << refusal->words;
      return "";
    }
    const auto& rows = std::get<SqlRows>(answer).rows;
    return rows.empty() ? kRefused : rows[0][0].value_or("NULL");
  }

  // One table with a column of `type`, and one subject for each source.
  void use(const std::string& type, const std::vector<ColumnSource>& sources, bool allow_rounding = false,
           std::optional<UnixTimeUnit> unit = std::nullopt) {
    scene->options.tables.clear();
    for (const ColumnSource source : sources) {
      SqlColumn column = field_column("v");
      column.source = source;
      column.header = "V";
      column.allow_rounding = allow_rounding;
      column.time_unit = unit;
      column.zones = zones;
      scene->options.tables.push_back(scene->table("v", SqlMode::append, {column}));
      scene->options.tables.back().subjects = {subject(source)};
    }
    ask("DROP TABLE IF EXISTS " + scene->name("v"));
    ask(fmt::format("CREATE TABLE {} (v {})", scene->name("v"), type));
    selected_ = type == "bytea" ? "convert_from(v, 'UTF8')" : type.starts_with("bit") ? "v + 0" : "v";
    scene->options.server.port = scene->server().address().port;  // the relay only adds latency
    target_ = scene->target();
  }

  // What the column holds after a record in which `source` yields `text`.
  std::string stored(ColumnSource source, const std::string& text) {
    std::string payload = text;
    if (source == ColumnSource::field) {
      payload = R"({"v":")";
      for (const char c : text) payload.append(c == '"' || c == '\\' ? "\\" : "").push_back(c);
      payload += "\"}";
    }
    return stored_from(source, payload, text);
  }

  std::string stored_json(const std::string& json) {
    return stored_from(ColumnSource::field, R"({"a":[{"v":"]"}],"v": )" + json + R"( ,"z":{}})", "");
  }
  const std::string& advice() const { return advice_; }

  std::string stored_from(ColumnSource source, const std::string& payload, const std::string& header) {
    DueRecord record = made_record(7, payload, subject(source));
    record.envelope.headers = {{"V", header}};
    record.envelope.source = "local";
    record.envelope.origin = {"TELEMETRY", 16777217, 1714564800750000000};
    record.accepted_wall_ns = record.envelope.origin.timestamp_ns;
    record.priority = 3;
    ask("DELETE FROM " + scene->name("v"));
    const Delivered one = deliver(*target_, {record});
    std::string found = ask("SELECT " + selected_ + " FROM " + scene->name("v"));
    EXPECT_EQ(one.kinds(), Kinds{found == kRefused ? rejected : delivered})
        << one.outcomes[0].value_or(Outcome()).detail;
    advice_ = one.outcomes[0].value_or(Outcome()).words;
    return found;
  }

  // Why a field with this text is refused.
  std::string advice_for(const std::string& text) {
    EXPECT_EQ(stored(ColumnSource::field, text), kRefused) << text;
    return advice_;
  }

  static std::string subject(ColumnSource source) { return fmt::format("s.{}", static_cast<int>(source)); }

  decltype(SqlColumn::zones) zones;  // for use()

 private:
  std::unique_ptr<SqlConnection> reader_;
  std::unique_ptr<SqlTarget> target_;
  std::string selected_, advice_;
};
HOLDFAST_BOTH_DATABASES(SqlValues);

struct TypeCase {
  std::string postgres, mysql;                              // empty: that database has no such type
  std::vector<std::pair<std::string, std::string>> stored;  // as sent, and as read back
  std::vector<std::string> refused;
};

std::vector<TypeCase> type_cases() {
  const std::string utc = "2026-01-02 03:04:05";
  return {
      {"text", "longtext", {{"ä🚚 ", "ä🚚 "}, {"", ""}, {"a\\x41", "a\\x41"}}, {}},
      {"text", "text", {{"1.10", "1.10"}, {"1.1", "1.1"}}, {}},
      {"varchar(3)", "varchar(3)", {{"äöü", "äöü"}}, {"abcd", "abc "}},
      {"char(3)", "char(3)", {{"abc", "abc"}}, {"abcd"}},
      {"char(3)", "", {{"ab ", "ab "}}, {}},
      {"", "char(3)", {{"ab ", "ab"}}, {}},
      {"name", "tinytext", {{"a", "a"}}, {std::string(255, 'x') + " "}},
      {"", "text character set utf8mb3", {{"ä", "ä"}}, {"🚚"}},
      {"", "text character set latin1", {{"ä", "ä"}}, {"🚚"}},
      {"bytea", "longblob", {{"\\x41", "\\x41"}, {"ä\\\\", "ä\\\\"}, {"", ""}}, {}},
      {"", "binary(4)", {{"abcd", "abcd"}}, {"ab", "abcde"}},
      {"smallint", "smallint", {{"-12", "-12"}}, {"70000", "1.5"}},
      {"integer",
       "int",
       {{"1013", "1013"}, {" 5 ", "5"}, {"40.0", "40"}, {"-4e1", "-40"}},
       {"21.5", "1e-1", "", "abcd", "0x10"}},
      {"bigint", "bigint", {{"9007199254740993", "9007199254740993"}}, {"9223372036854775808", "0.4"}},
      {"numeric(6,2)",
       "decimal(6,2)",
       {{"21.5", "21.50"}, {"1.2300", "1.23"}, {"1e2", "100.00"}},
       {"1.005", "1e-3", "10000"}},
      {"numeric", "", {{"1.00000000000000000001", "1.00000000000000000001"}, {"NaN", "NaN"}}, {"x"}},
      {"real",
       "float",
       {{"21.5", "21.5"}, {"21.1", "21.1"}, {"21.100000381469727", "21.1"}, {"0.30000000000000004", "0.3"}},
       {"1e50", "x"}},
      {"real", "float", {{"52.52", "52.52"}, {"52.5203", "52.5203"}}, {}},
      {"real", "", {{"21.123456789", "21.123457"}, {"21.12346", "21.12346"}}, {}},
      {"double precision",
       "double",
       {{"3.141592653589793", "3.141592653589793"},
        {"0.10000000000000001", "0.1"},
        {"0.1000000000000000000001", "0.1"}},
       {"1e400"}},
      {"", "double(6,2)", {{"1.25", "1.25"}, {"1.256", "1.26"}}, {"10000"}},
      {"boolean", "", {{"0", "f"}, {"true", "t"}}, {"2", "x"}},
      {"", "boolean", {{"0", "0"}, {"1", "1"}, {"true", "1"}, {"False", "0"}}, {"0.5", "x"}},
      {"", "bit(8)", {{"1", "1"}, {"255", "255"}}, {"256", "x"}},
      {"timestamp(0)",
       "datetime",
       {{"2026-01-02T03:04:05Z", utc},
        {"2026-01-02T05:04:05.000+02:00", utc},
        {"2026-01-01T23:34:05-0330", utc},
        {"2026-01-02T03:04:05.123456789Z", utc},
        {"2016-12-31T23:59:60Z", "2017-01-01 00:00:00"},
        {"1767323045", utc},
        {"1767323045000", utc},
        {"20260102030405", utc},
        {utc, utc}},
       {"01/02/03", "01/02/2026", "now", "260102", "0", "86400000", "-1767323045", "176732304500", "2026-02-30"}},
      {"timestamp", "datetime(6)", {{"2026-01-02T05:04:05.123456001+02:00", utc + ".123456"}}, {utc + " PST"}},
      {"timestamp(3)", "datetime(3)", {{utc + ".123456789", utc + ".123"}}, {"02 Jan 26 03:04:05 +0200"}},
      {"timestamp", "", {{"Fri, 02 Jan 2026 03:04:05 GMT", utc}, {"infinity", "infinity"}}, {}},
      {"", "datetime", {{"02 Jan 2026 03:04:05 GMT", utc}}, {"infinity"}},
      {"timestamptz(0)",
       "",
       {{"2026-01-02 04:04:05.1 Europe/Berlin", utc + "+00"}, {"02-Jan-2026 03:04:05", utc + "+00"}},
       {"02-Jan-26 03:04:05 -0500"}},
      {"", "timestamp null", {{"2026-01-02T03:04:05Z", utc}}, {"1960-01-02T03:04:05Z"}},
      {"timestamptz",
       "",
       {{utc, utc + "+00"}, {"2026-01-02T05:04:05+02:00", utc + "+00"}, {"Fri, 02 Jan 2026 03:04:05 GMT", utc + "+00"}},
       {"01/02/2026", "today"}},
      {"date",
       "date",
       {{"2026-01-02", "2026-01-02"},
        {"2026-01-02T00:00:00Z", "2026-01-02"},
        {"2026-01-02T00:00:00+02:00", "2026-01-02"}},
       {utc, "01-02-03", "2026-01-02+03:04:05"}},
      {"time(0)",
       "time",
       {{"03:04:05", "03:04:05"}, {"03:04:05.123456789", "03:04:05"}},
       {utc, "1013", "03:04:05+02:00"}},
      {"", "year", {{"2026", "2026"}}, {"26", "2026.5"}},
      {"", "enum('a','b','c')", {{"b", "b"}}, {"2", "d"}},
      {"jsonb", "json", {{R"({"a": "ä"})", R"({"a": "ä"})"}}, {}},
      {"uuid",
       "",
       {{"123e4567-e89b-12d3-a456-426614174000", "123e4567-e89b-12d3-a456-426614174000"}},
       {"0123456789abcdef"}},
  };
}

TEST_P(SqlValues, EverySourceIntoEveryType_IsStoredCorrectlyOrRefused) {
  using enum ColumnSource;
  const std::vector<ColumnSource> free_text{payload, payload_text, field, header};
  const std::vector<std::string> moment{
      "2024-05-01T12:00:00.750000000Z", "2024-05-01 12:00:00.750000", "2024-05-01 12:00:00.75",
      "2024-05-01 12:00:00.75+00",      "2024-05-01 12:00:00",        "2024-05-01",
      "2024-05-01 12:00:00.750",        "2024-05-01 12:00:01",        "2024-05-01 12:00:01+00"};
  // The other sources, each with the correct spellings of its value.
  const std::map<ColumnSource, std::vector<std::string>> fixed{
      {key, {"msg:7"}},
      {ColumnSource::subject, {SqlValues::subject(ColumnSource::subject)}},
      {site, {"truck-07"}},
      {source, {"local"}},
      {stream, {"TELEMETRY"}},
      {stream_sequence, {"16777217"}},
      {timestamp, moment},
      {timestamp_ns, {"1714564800750000000", "1.7145648007500001e+18", "1.71456480075e18"}},
      {spool_sequence, {"7", "7.00", "7  "}},
      {accepted_at, moment},
      {clock, {"untrusted"}},
      {priority, {"3", "3.00", "3  "}}};
  std::vector<ColumnSource> all = free_text;
  for (const auto& entry : fixed) all.push_back(entry.first);
  for (const TypeCase& one : type_cases()) {
    const std::string& type = scene->postgres() ? one.postgres : one.mysql;
    if (type.empty()) continue;
    use(type, all);
    for (const ColumnSource from : free_text) {
      SCOPED_TRACE(fmt::format("source {} into {}", static_cast<int>(from), type));
      for (const auto& [sent, expected] : one.stored) EXPECT_EQ(stored(from, sent), expected) << sent;
      for (const std::string& sent : one.refused) EXPECT_EQ(stored(from, sent), kRefused) << sent;
    }
    for (const auto& [from, spellings] : fixed) {
      SCOPED_TRACE(fmt::format("source {} into {}", static_cast<int>(from), type));
      const std::string found = stored(from, "");
      if (one.postgres == "real" && (from == stream_sequence || from == timestamp_ns)) {
        EXPECT_NEAR(std::stod(found) / std::stod(spellings[0]), 1, 1e-5);  // MySQL prints six digits
        continue;
      }
      const bool takes_everything = one.postgres == "text" || one.postgres == "bytea";
      EXPECT_TRUE(found == kRefused ? !takes_everything : std::ranges::count(spellings, found) == 1) << found;
    }
  }
}

// The server respells and rounds what it stores, which must not turn an equal message into a conflict.
TEST_P(SqlValues, EveryType_TellsAnEqualMessageFromAnother) {
  for (const TypeCase& one : type_cases()) {
    const std::string& type = scene->postgres() ? one.postgres : one.mysql;
    if (type.empty()) continue;
    SqlTable table = scene->table("same", SqlMode::insert_ignore, {column_of("v", ColumnSource::payload_text)});
    scene->options.tables = {table};
    ask("DROP TABLE IF EXISTS " + table.name);
    ask(fmt::format("CREATE TABLE {} (effect_key {} PRIMARY KEY, v {})", table.name,
                    dialect_of(GetParam()).traits().types.key, type));
    scene->options.server.port = scene->server().address().port;
    const auto target = scene->target();
    std::uint64_t key = 0;
    for (const auto& [first, stored_first] : one.stored) {
      ASSERT_EQ(deliver(*target, {made_record(++key, first)}).kinds(), Kinds{delivered}) << type << ' ' << first;
      for (const auto& [second, stored_second] : one.stored) {
        if (second != first && stored_second == stored_first) continue;
        EXPECT_EQ(deliver(*target, {made_record(key, second)}).kinds(), Kinds{second == first ? duplicate : rejected})
            << type << ": " << first << ", then " << second;
      }
    }
  }
}

TEST_P(SqlValues, NumberInATextColumn_KeepsItsSpelling) {
  use("text", {ColumnSource::field});
  for (const char* number : {"1.10", "2.0", "1e3", "-0", "007e0"}) {
    const bool is_json = number[0] != '0';
    EXPECT_EQ(stored_json(number), is_json ? number : kRefused);
  }
  if (!scene->postgres()) return;
  use("text[]", {ColumnSource::field});
  EXPECT_EQ(stored_json("[1.10, 2.0]"), "{1.10,2.0}");
}

TEST_P(SqlValues, AllowRounding_LetsTheColumnDropDigits) {
  use("decimal(6,2)", {ColumnSource::field}, true);
  EXPECT_EQ(stored(ColumnSource::field, "1.006"), "1.01");
  use("date", {ColumnSource::field}, true);
  EXPECT_EQ(stored(ColumnSource::field, "2026-01-02T03:04:05Z"), "2026-01-02");
}

TEST_P(SqlValues, AllowRounding_RoundsIntoAnInteger) {
  use("bigint", {ColumnSource::field}, true);
  const char* const cases[][2] = {{"40.5", "41"},   {"40.49", "40"},
                                  {"-40.5", "-41"}, {"99.5", "100"},
                                  {"0.5", "1"},     {"-0.4", "0"},
                                  {"0.05", "0"},    {"1e-999999999", "0"},
                                  {"4.05e1", "41"}, {"9007199254740992.5", "9007199254740993"}};
  for (const auto& [sent, expected] : cases) EXPECT_EQ(stored(ColumnSource::field, sent), expected) << sent;
  for (const char* sent : {"9223372036854775807.5", "1e30"}) EXPECT_EQ(stored(ColumnSource::field, sent), kRefused);
}

TEST_P(SqlValues, UnixTime_IsStoredAsItsMomentInUtc) {
  const std::vector<std::string> types = scene->postgres()
                                             ? std::vector<std::string>{"timestamp(3)", "timestamptz(3)"}
                                             : std::vector<std::string>{"datetime(3)", "timestamp(3) null"};
  for (const std::string& type : types) {
    use(type, {ColumnSource::field});
    const std::string expected = type == "timestamptz(3)" ? "2026-12-26 12:00:00.125+00" : "2026-12-26 12:00:00.125";
    for (const char* sent : {"1798286400.125", "1798286400125", "1.798286400125e12", " 1798286400125 "})
      EXPECT_EQ(stored(ColumnSource::field, sent), expected) << type << ' ' << sent;
  }
}

TEST_P(SqlValues, TimeUnit_AdmitsAnyUnixTime) {
  using enum UnixTimeUnit;
  const std::tuple<UnixTimeUnit, std::string, std::string> cases[] = {
      {seconds, "0.125", "1970-01-01 00:00:00.125"},
      {seconds, "-0.875", "1969-12-31 23:59:59.125"},
      {seconds, "253402300799.125", "9999-12-31 23:59:59.125"},
      {seconds, "253402300800", kRefused},
      {seconds, "20260102030405", kRefused},
      {seconds, "1e999999999", kRefused},
      {seconds, "2026-01-02T03:04:05.125Z", "2026-01-02 03:04:05.125"},
      {milliseconds, "1798286401", "1970-01-21 19:31:26.401"},
      {microseconds, "1798286400125000", "2026-12-26 12:00:00.125"},
      {nanoseconds, "1798286400125000000", "2026-12-26 12:00:00.125"}};
  for (const auto& [unit, sent, expected] : cases) {
    use(scene->postgres() ? "timestamp(3)" : "datetime(3)", {ColumnSource::field}, false, unit);
    EXPECT_EQ(stored(ColumnSource::field, sent), expected) << sent;
  }
}

TEST_P(SqlValues, Advice_NamesOnlyASettingThatHelps) {
  struct Case {
    std::string type, sent, remedy;
    std::string with_remedy;  // empty: no setting helps
  };
  const std::string timestamp = scene->postgres() ? "timestamp(0)" : "datetime";
  const std::vector<Case> cases{{"integer", "40.5", "allow_rounding", "41"},
                                {"decimal(6,2)", "1.006", "allow_rounding", "1.01"},
                                {"date", "1798286400", "allow_rounding", "2026-12-26"},
                                {timestamp, "86400", "time_units", "1970-01-02 00:00:00"},
                                {timestamp, "01/02/2026", "ISO 8601", ""},
                                {"integer", "40 kg", "needs a number", ""},
                                {"varchar(3)", "abcd", "widen", ""},
                                {"time", "1013", "time of day", ""}};
  for (const Case& one : cases) {
    use(one.type, {ColumnSource::field});
    const std::string advice = advice_for(one.sent);
    EXPECT_NE(advice.find(one.remedy), std::string::npos) << advice;
    for (const char* key : {"allow_rounding", "time_units"})
      EXPECT_EQ(advice.find(key) != std::string::npos, one.remedy == key) << advice;
    if (one.with_remedy.empty()) continue;
    const bool rounds = one.remedy == "allow_rounding";
    use(one.type, {ColumnSource::field}, rounds, rounds ? std::nullopt : std::optional(UnixTimeUnit::seconds));
    EXPECT_EQ(stored(ColumnSource::field, one.sent), one.with_remedy) << advice;
  }
}

TEST_P(SqlValues, SubjectToken_FillsItsColumn_AndIsNullOrRejectedIfMissing) {
  const auto template_column = [](const std::string& name, const char* text) {
    SqlColumn column = column_of(name, ColumnSource::from_template);
    column.text_template = SubjectTemplate::parse(text).value_or(SubjectTemplate());
    return column;
  };
  SqlColumn pump = template_column("pump", "{2}");
  pump.type = "integer";
  pump.required = true;
  scene->options.tables = {scene->table("rows", SqlMode::append, {pump, template_column("sensor", "{site}/{3}")})};
  scene->create();
  const Delivered all = deliver(*scene->target(), {made_record(1, "", "pump.7.temp"), made_record(2, "", "pump.8"),
                                                   made_record(3, "", "pump"), made_record(4, "", "pump.x.temp")});
  EXPECT_EQ(all.kinds(), (Kinds{delivered, delivered, rejected, rejected}));
  EXPECT_EQ(ask("SELECT sensor FROM " + scene->name("rows") + " WHERE pump = 7"), "truck-07/temp");
  EXPECT_EQ(ask("SELECT sensor FROM " + scene->name("rows") + " WHERE pump = 8"), "NULL");
}

TEST_P(SqlValues, WidenedColumn_TakesTheValueAtOnce) {
  if (scene->postgres()) scene->query("CREATE DOMAIN @cents AS numeric(6,2); CREATE DOMAIN @price AS @cents");
  use(scene->postgres() ? scene->name("price") : "decimal(6,2)", {ColumnSource::field});
  EXPECT_EQ(stored(ColumnSource::field, "1.006"), kRefused);
  scene->query(scene->postgres() ? "ALTER TABLE @v ALTER v TYPE numeric(6,3)" : "ALTER TABLE @v MODIFY v decimal(6,3)");
  EXPECT_EQ(stored(ColumnSource::field, "1.006"), "1.006");
}

TEST_P(SqlValues, JsonColumn_KeepsValuesOrRefusesThem) {
  use(scene->postgres() ? "jsonb" : "json", {ColumnSource::payload, ColumnSource::field});
  const std::string precise = "[0.12345678901234567890123]", deep = std::string(101, '[') + std::string(101, ']');
  EXPECT_EQ(stored(ColumnSource::payload, precise), oracle() ? kRefused : precise);
  EXPECT_EQ(stored(ColumnSource::payload, deep), scene->postgres() ? deep : kRefused);
  EXPECT_EQ(stored(ColumnSource::payload, "\"\xff\""), kRefused);
  EXPECT_EQ(stored(ColumnSource::field, "123"), "\"123\"");
}

TEST_P(SqlValues, EverySourceOfBrokenJson_IsRefused_ButAStringFieldStaysAString) {
  using enum ColumnSource;
  use(scene->postgres() ? "jsonb" : "json", {payload, payload_text, header, field});
  for (const ColumnSource from : {payload, payload_text, header}) EXPECT_EQ(stored(from, "{"), kRefused);
  for (const std::string text : {"{", "[WARN] low battery", "[1] and more", "low", "true", "null", ""})
    EXPECT_EQ(stored(field, text), '"' + text + '"');
  EXPECT_EQ(stored_json("true"), "true");
  EXPECT_EQ(stored_json("null"), "NULL");
}

TEST_P(SqlValues, JsonColumnOfAWideTable_IsRecognisedByAUserWhoMayOnlyInsert) {
  if (scene->postgres()) GTEST_SKIP() << "not applicable: PostgreSQL's catalog names the type";
  const std::string user = scene->name("user"), table = scene->name("wide");
  std::string others;
  for (int n = 0; n < 400; ++n) others += fmt::format("other{} int, ", n);
  scene->query(
      fmt::format("CREATE TABLE {0} ({3}t longtext, V json); CREATE USER {1} IDENTIFIED BY '{2}';"
                  "GRANT INSERT ON {0} TO {1}",
                  table, user, DatabaseServer::kPassword, others));
  scene->options.server.user = user;
  scene->options.tables = {scene->table("wide", SqlMode::append, {field_column("t"), field_column("v")})};
  EXPECT_EQ(deliver(*scene->target(), {made_record(1, R"({"t":"low","v":"low"})")}).kinds(), Kinds{delivered});
  EXPECT_EQ(scene->query("SELECT t, v FROM @wide"), "low|\"low\"\n");
}

TEST_P(SqlValues, JsonColumnThatPrivilegesHide_IsReportedUntilItsTypeIsDeclared) {
  if (scene->postgres() || oracle()) GTEST_SKIP() << "not applicable: the catalog names the type";
  scene->options.server.user = scene->name("user");
  scene->query(
      fmt::format("CREATE TABLE {0} (v json); CREATE USER {1} IDENTIFIED BY '{2}'; GRANT INSERT (v) ON {0} TO {1}",
                  scene->name("hidden"), scene->name("user"), DatabaseServer::kPassword));
  scene->options.tables = {scene->table("hidden", SqlMode::append, {field_column("v")})};
  for (const std::string type : {"", "JSON"}) {
    scene->options.tables[0].columns[0].type = type;
    const auto target = scene->target();
    EXPECT_EQ(deliver(*target, {made_record(1, R"({"v":"21.5"})")}).kinds(), Kinds{delivered});
    const auto is_advice = [](const RetentionFinding& one) { return one.text.find("`types`") != std::string::npos; };
    EXPECT_EQ(std::ranges::any_of(target->retention().findings(), is_advice), type.empty());
  }
  EXPECT_EQ(scene->query("SELECT v FROM @hidden"), "21.5\n\"21.5\"\n");
}

TEST_P(SqlValues, BooleanOrLongWholeNumber_IsNoQuantity) {
  for (const char* type : {"decimal(6,2)", "double precision"}) {
    use(type, {ColumnSource::field});
    EXPECT_EQ(stored_json("false"), kRefused) << type;
  }
  EXPECT_EQ(stored_json("8944501234567890123"), kRefused);
  EXPECT_NE(advice().find("allow_rounding"), std::string::npos) << advice();
  EXPECT_EQ(std::stod(stored_json("6.02214076e23")), 6.02214076e23);
  use("boolean", {ColumnSource::field});
  EXPECT_EQ(stored_json("false"), scene->postgres() ? "f" : "0");
}

TEST_P(SqlValues, WideRow_WithDottedKeysAndATopicsWord_IsStored) {
  constexpr int kColumns = 400;
  SqlColumn tank = column_of("tank", ColumnSource::from_template);
  tank.text_template = SubjectTemplate::parse("{2}").value_or(SubjectTemplate());
  std::vector<SqlColumn> columns{tank};
  std::string payload;
  for (int i = 0; i < kColumns; ++i) {
    columns.push_back(field_column(fmt::format("Max. {}", i)));
    columns.back().name = fmt::format("c{}", i);
    columns.back().type = "integer";
    payload += fmt::format(R"({}"Max. {}":{})", i == 0 ? '{' : ',', i, 2 * i);
  }
  scene->options.tables = {scene->table("rows", SqlMode::append, columns)};
  scene->create();
  DueRecord record = made_record(1, payload + '}', subject_of_topic("home/Tank 1.2"));
  record.envelope.headers.push_back({std::string(kFromTopicHeader), "1"});
  EXPECT_EQ(deliver(*scene->target(), {record}).kinds(), Kinds{delivered});
  EXPECT_EQ(ask("SELECT tank FROM " + scene->name("rows") + " WHERE c1 = 2 AND c399 = 798"), "Tank 1.2");
}

TEST_P(SqlValues, ObjectOrArray_FitsJsonAndText_AndIsExplainedElsewhere) {
  for (const char* type : {"text", "json", scene->postgres() ? "jsonb" : "blob"}) {
    use(type, {ColumnSource::field});
    const char* nested = R"([{"ä": "\"]}\\"}, [true]])";
    for (const char* json : {R"({"lat": 52.1, "lon": 4.3})", "[52.1, 4.3]", "{}", "[]", nested})
      EXPECT_EQ(stored_json(json), json) << type;
  }
  use("varchar(14)", {ColumnSource::field});
  EXPECT_EQ(stored_json("[ 1.50,\n1e2 ]"), "[ 1.50,\n1e2 ]");
  EXPECT_EQ(stored_json("[1,2,3,4,5,6,7]"), kRefused);
  use("double precision", {ColumnSource::field});
  EXPECT_EQ(stored_json("1e-200"), "1e-200");
  EXPECT_EQ(stored_json("{}"), kRefused);
  EXPECT_EQ(stored_json("[1]"), kRefused);
  EXPECT_NE(advice().find("`v.0`"), std::string::npos) << advice();
}

TEST_P(SqlValues, JsonArray_BecomesAnArrayWhoseElementsFitTheirType) {
  if (!scene->postgres()) GTEST_SKIP() << "not applicable: MySQL has no array types";
  const std::string cases[][3] = {
      {"real[]", "[1.5,2]", "{1.5,2}"},
      {"real[]", "[ ]", "{}"},
      {"real[]", R"("{1,2}")", "{1,2}"},
      {"real[]", R"("[1,2]")", "{1,2}"},
      {"real[]", "{}", kRefused},
      {"real[]", "[{}]", kRefused},
      {"real[]", R"([1,"x"])", kRefused},
      {"integer[]", "[[0, null], [-3.0, 4e1]]", "{{0,NULL},{-3,40}}"},
      {"integer[]", "[[1,2],[3]]", kRefused},
      {"integer[]", "[[1],[[2]]]", kRefused},
      {"integer[]", "[[]]", kRefused},
      {"integer[]", "[[[[[[1]]]]]]", "{{{{{{1}}}}}}"},
      {"integer[]", "[[[[[[[1]]]]]]]", kRefused},
      {"numeric(4,1)[]", "[40.25]", kRefused},
      {"varchar(2)[]", R"(["ab "])", kRefused},
      {"boolean[]", "[true,false]", "{t,f}"},
      {"text[]", R"(["a,b","\"\\","NULL",null,""," \u00e4",{}])", R"({"a,b","\"\\","NULL",NULL,""," ä","{}"})"},
      {"text[]", R"(["\u0000"])", kRefused},
      {"bytea[]", R"(["\\x"])", R"({"\\x5c78"})"},
      {"jsonb[]", R"([[1],"a",{"b":2}])", R"({[1],"\"a\"","{\"b\": 2}"})"},
      {"timestamptz[]", R"(["2026-06-01 12:00 GMT+2"])", R"({"2026-06-01 10:00:00+00"})"},
      {"timestamp[]", "[1767323045]", R"({"2026-01-02 03:04:05"})"}};
  for (const auto& [type, json, expected] : cases) {
    use(type, {ColumnSource::field});
    EXPECT_EQ(stored_json(json), expected) << type << ' ' << json << ' ' << advice();
  }
  use("integer[]", {ColumnSource::payload}, true);
  EXPECT_EQ(stored(ColumnSource::payload, " [1.5, 2]\n"), "{2,2}");
}

TEST_P(SqlValues, TimeZone_HasOneMeaningInEveryTimestampType) {
  for (const std::string type : {scene->postgres() ? "timestamptz" : "datetime", "timestamp null"}) {
    use(type, {ColumnSource::field});
    const bool zoned = type == "timestamptz";
    const std::string expected = zoned ? "2026-06-01 10:00:00+00" : "2026-06-01 10:00:00";
    for (const char* text : {"2026-06-01 12:00:00 GMT+02:00",
                             "2026-06-01 12:00:00 UTC+2",
                             "2026-06-01T05:00utc-5",
                             "2026-06-01 15:30 GMT +530",
                             "Mon Jun 01 12:00:00 GMT+02:00 2026",
                             "Mon Jun  1 12:00:00 CEST 2026",
                             "Mon, 01 Jun 2026 10:00:00 GMT",
                             "01 Jun 2026 12:00:00 +0200",
                             "June 1, 2026 at 7:00 PM JST",
                             "Jun. 1, 2026 12:00 AM HST",
                             "Mon Jun 01 2026 18:00:00 GMT+0800 (China Standard Time)",
                             "2026-06-01 18:00:00 +0800 CST",
                             "2026-06-01T12:00+02:00[Europe/Berlin]",
                             "01/Jun/2026:06:00:00 -0400",
                             "2026-06-01 08:00 Etc/GMT+2",
                             "2026-6-1 10:0:0",
                             "2026-06-01/10:00",
                             "2026-06-01 | 10:00",
                             "2026-Jun-01 19:00 JST-9",
                             "20260601T1000Z",
                             "2026-05-31T23:00:00,000-11",
                             "2026-06-01 10:19:32+00:19:32"})
      EXPECT_EQ(stored(ColumnSource::field, text), expected) << type << ' ' << text;
    for (const char* text :
         {"2026-06-01 12:00 Europe/Berlin", "Jun 1 06:00 America/Port-au-Prince 2026", "2026-06-01 13:00 MSK",
          "2026-06-01 06:00 EST5EDT", "2026-06-01 19:00 Japan", "2026-06-01 16:00 ALMT", "2026-06-01 09:00 EGT",
          "2026-06-01 10:00 EGST", "2026-06-01 07:00 WGT", "2026-06-01 08:00 WGST"})
      EXPECT_EQ(stored(ColumnSource::field, text), zoned ? expected : kRefused) << type << ' ' << text;
    for (const std::string zone : {"CST", "ist", "(CST)", "BST", "PST", "CET+1", "UTC2", "ABC+2", "Europe/Berlin+2"})
      EXPECT_NE(advice_for("Mon Jun 01 12:00:00 " + zone + " 2026").find("ambiguous"), std::string::npos) << zone;
    for (const std::string rest :
         {" 12:00 IST", " 12:00 +02 EST", " 12:00 GMT+5.5", " 12:00 GMT+24", " 13:00 PM", "-12:00", "+12:07", "+15:00",
          "+12:00:00", " 12:00 Mars/Olympus", " 12:00 CET DST", " epoch", " infinity"})
      EXPECT_EQ(stored(ColumnSource::field, "2026-06-01" + rest), kRefused) << type << rest;
    EXPECT_EQ(stored(ColumnSource::field, "2026-06-01+02:00"), zoned ? "2026-05-31 22:00:00+00" : kRefused);
  }
  use(scene->postgres() ? "timetz" : "time", {ColumnSource::field});
  EXPECT_EQ(stored(ColumnSource::field, "12:00 GMT+2"), scene->postgres() ? "12:00:00+02" : kRefused);
  EXPECT_EQ(stored(ColumnSource::field, "12:00 CST"), kRefused);
}

TEST_P(SqlValues, NumberTooLargeForADecimal_IsExplainedWithItsColumn) {
  use("decimal(4,1)", {ColumnSource::field});
  EXPECT_EQ(stored(ColumnSource::field, "-0999.9"), "-999.9");
  for (const char* text : {"1000", "-1e3", "6553.55"}) {
    EXPECT_NE(advice_for(text).find("v: type"), std::string::npos) << advice();
    EXPECT_NE(advice().find("too small"), std::string::npos) << advice();
  }
}

TEST_P(SqlValues, ConfiguredAbbreviation_HasItsOffset) {
  zones = {{"PST", "-08:00"}, {"BST", "+01:00"}, {"CST", "-06:00"}};
  for (const std::string type : {scene->postgres() ? "timestamptz" : "datetime", "timestamp null"}) {
    use(type, {ColumnSource::field});
    for (const char* text :
         {"2026-06-01 PST", "Mon Jun 01 09:00:00 bst 2026", "2026-06-01 02:00 (CST)", "2026-06-01 16:00 +0800 CST"})
      EXPECT_EQ(stored(ColumnSource::field, text).substr(0, 19), "2026-06-01 08:00:00") << type << ' ' << text;
    EXPECT_NE(advice_for("2026-06-01 12:00 CDT").find("`zones`"), std::string::npos);
  }
}

TEST_P(SqlValues, TimesInRangeAndArrayLiterals_FollowTheRulesOfSingleTimes) {
  if (!scene->postgres()) GTEST_SKIP() << "not applicable: MySQL has no such types";
  const std::string cases[][3] = {
      {"tstzrange", R"(("2026-06-01 12:00 GMT+2", 2026-06-01 12:00 UTC-1])",
       R"(("2026-06-01 10:00:00+00","2026-06-01 13:00:00+00"])"},
      {"tstzrange", R"( ["Mon, 01 Jun 2026 12:00 G"MT\+2,) )", "[\"2026-06-01 10:00:00+00\",)"},
      {"tstzrange", "(,infinity]", "(,infinity]"},
      {"tstzrange", "Empty", "empty"},
      {"tstzrange", "[2026-06-01 12:00 CST,)", kRefused},
      {"tstzrange", "[\"2026-06-01,)", kRefused},
      {"tstzrange", "[2026-06-01", kRefused},
      {"tsrange", "[2026-06-01 12:00+02,)", "[\"2026-06-01 10:00:00\",)"},
      {"daterange", "[2026-06-01,2026-06-03)", "[2026-06-01,2026-06-03)"},
      {"tstzmultirange", "{(,2026-06-01 12:00 GMT+2), empty}", "{(,\"2026-06-01 10:00:00+00\")}"},
      {"timestamptz[]", R"({{"2026-06-01 12:00 GMT+2"}, {null}})", R"({{"2026-06-01 10:00:00+00"},{NULL}})"},
      {"timestamptz(0)[]", "[0:0]={2026-06-01 12:00 UTC+2}", R"([0:0]={"2026-06-01 10:00:00+00"})"},
      {"timestamptz[]", "{}", "{}"},
      {"timetz[]", "{12:00 GMT+2}", "{12:00:00+02}"},
      {"tstzrange[]", R"({"(,\"2026-06-01 12:00 GMT+2\"]"})", R"({"(,\"2026-06-01 10:00:00+00\"]"})"},
      {"text[]", "{GMT+2}", "{GMT+2}"}};
  for (const auto& [type, text, expected] : cases) {
    use(type, {ColumnSource::field});
    EXPECT_EQ(stored(ColumnSource::field, text), expected) << type << ' ' << text << ' ' << advice();
  }
}

TEST_P(SqlValues, PayloadThatIsNotJson_IsRejectedUnlessAColumnKeepsIt) {
  const std::vector records{made_record(1, R"({"n":1}x)"), made_record(2, "{\"n\":1,\"u\":\"\xb0\"}"),
                            made_record(3, R"({"n":1)")};
  scene->options.tables = {
      scene->table("rows", SqlMode::append, {field_column("n"), column_of("body", ColumnSource::payload)})};
  scene->create();
  EXPECT_EQ(deliver(*scene->target(), records).count(delivered), 3u);
  scene->options.tables[0].columns.pop_back();
  const Delivered all = deliver(*scene->target(), records);
  ASSERT_EQ(all.count(rejected), 3u);
  for (const auto& outcome : all.outcomes) EXPECT_EQ(outcome->reason, Reason::not_json);
  EXPECT_EQ(all.outcomes[0].value_or(Outcome()).words,
            "cannot read the payload's fields: more data follows the JSON value at byte 7");
}

TEST_P(SqlValues, VersionsInATextColumn_CompareByValue) {
  const std::vector<std::vector<std::string>> ascending{
      {"null", "-10", "-2", "2", "9", "9.5", "10", "25", R"("1e2")", "101", R"("1.5E+09")", "9007199254740992",
       "9007199254740993"},
      {R"("2026-01-02T05:00:00+02:00")", R"("2026-01-02T03:04:05Z")", R"("2026-01-02T03:04:05.500000001Z")",
       R"("2026-01-02T03:04:05.500000002Z")", R"("2026-01-02T02:40:00-00:30")"},
      {R"("2000-00-00T00:00:00Z")", R"("2026-02-29T00:00:00Z")", R"("2026-04-31T00:00:00Z")",
       R"("2028-02-29T05:00:00+02:00")", R"("2028-02-29T04:00:00Z")"},
      {R"("a")", R"("ab")", R"("b🚚")"}};
  // The first is the type that `target schema` prints.
  for (const std::string type : {"", "varchar(40)", scene->postgres() ? "bytea" : "varbinary(40)"}) {
    SqlTable table = scene->table("state", SqlMode::upsert, {field_column("n"), field_column("version")});
    table.columns[1].type = type;
    table.effect_key = field_key("device");
    table.version_column = "version";
    scene->options.tables = {table};
    scene->query("DROP TABLE IF EXISTS @state");
    scene->create();
    const auto target = scene->target();
    for (const auto& versions : ascending) {
      ask("DELETE FROM " + table.name);
      std::vector<DueRecord> newest_first;
      for (std::size_t n = 0; n < versions.size(); ++n) {
        newest_first.insert(newest_first.begin(),
                            made_record(n, fmt::format(R"({{"device":"d","n":{},"version":{}}})", n, versions[n])));
        const Delivered all = deliver(*target, newest_first);
        ASSERT_EQ(all.count(delivered), n + 1) << versions[n] << all.outcomes[0].value_or(Outcome()).detail;
        EXPECT_EQ(ask("SELECT n FROM " + table.name), std::to_string(n)) << type << ' ' << versions[n];
        std::string newest = n == 0 && versions[n] == "null" ? "NULL" : versions[n];
        std::erase(newest, '"');
        const char* const version = type == "bytea" ? "convert_from(version, 'UTF8')" : "version";
        EXPECT_EQ(ask(fmt::format("SELECT {} FROM {}", version, table.name)), newest) << type;
      }
    }
  }
}

}  // namespace
}  // namespace holdfast
