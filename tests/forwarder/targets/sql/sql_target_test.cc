// Rows in real databases: what each mode makes of records, which of them are told apart, and what a bad one costs.
#include <gtest/gtest.h>

#include "forwarder/certification_mark.h"
#include "forwarder/targets/sql/sql_readback.h"
#include "tests/forwarder/targets/sql/sql_scene.h"
#include "tests/support/patience.h"

namespace holdfast {
namespace {

using enum OutcomeKind;
using namespace std::chrono_literals;

class SqlTargetTest : public SqlTest {
 protected:
  void use(SqlTable table) {
    scene->options.tables = {std::move(table)};
    scene->create();
  }
};
HOLDFAST_BOTH_DATABASES(SqlTargetTest);

std::vector<DueRecord> numbered(std::uint64_t from, std::uint64_t to) {
  std::vector<DueRecord> made;
  for (std::uint64_t n = from; n <= to; ++n) made.push_back(made_record(n, "{\"n\":" + std::to_string(n) + "}"));
  return made;
}

TEST_P(SqlTargetTest, Inbox_ClaimsAndWritesInOneTransaction_OnceForEachKey) {
  use(scene->table("effects", SqlMode::inbox, {field_column("n")}));
  const auto target = scene->target();
  const Delivered first = deliver(*target, numbered(1, 600));
  ASSERT_TRUE(first.result.ok()) << first.result.error().text;
  EXPECT_EQ(first.count(delivered), 600u);
  const Delivered again = deliver(*target, numbered(500, 700));
  EXPECT_EQ(again.count(duplicate), 101u);
  EXPECT_EQ(again.count(delivered), 100u);
  EXPECT_EQ(scene->query("SELECT count(*), count(DISTINCT n) FROM @effects"), "700|700\n");
  EXPECT_EQ(scene->query("SELECT count(*) FROM @inbox"), "700\n");
}

TEST_P(SqlTargetTest, InboxWithNothingButItsKey_ClaimsAllTheSame) {
  scene->options.tables = {scene->table("effects", SqlMode::inbox, {field_column("n")})};
  scene->query("CREATE TABLE @inbox (message_id " + std::string(scene->postgres() ? "text" : "varbinary(200)") +
               " PRIMARY KEY)");
  scene->query("CREATE TABLE @effects (n integer)");
  const auto target = scene->target();
  EXPECT_EQ(deliver(*target, numbered(1, 5)).count(delivered), 5u);
  EXPECT_EQ(deliver(*target, {made_record(1, "{\"n\":99}")}).count(duplicate), 1u);
  EXPECT_EQ(scene->query("SELECT count(*), max(n) FROM @effects"), "5|5\n");
}

TEST_P(SqlTargetTest, TheSameKeyTwiceInOneWindow_IsOneRow) {
  for (const SqlMode mode : {SqlMode::inbox, SqlMode::insert_ignore, SqlMode::insert}) {
    auto table = scene->table("same" + std::to_string(static_cast<int>(mode)), mode, {field_column("n")});
    table.inbox = table.name + "_inbox";
    use(table);
    const auto records = std::vector{made_record(1, "{\"n\":1}"), made_record(1, "{\"n\":1}"), made_record(2, "{}")};
    const Delivered both = deliver(*scene->target(), records);
    EXPECT_EQ(both.kinds(), (Kinds{delivered, duplicate, delivered}));
    EXPECT_EQ(scene->query("SELECT count(*) FROM " + table.name), "2\n");
  }
}

TEST_P(SqlTargetTest, OtherContentUnderAKeyInOneWindow_IsRejected) {
  use(scene->table("effects", SqlMode::inbox, {field_column("n")}));
  const Delivered both = deliver(*scene->target(), {made_record(1, "{\"n\":1}"), made_record(1, "{\"n\":2}")});
  EXPECT_EQ(both.kinds(), (Kinds{delivered, rejected}));
  EXPECT_EQ(both.outcomes[1]->reason, Reason::exists_otherwise);
  EXPECT_EQ(scene->query("SELECT n FROM @effects"), "1\n");
}

TEST_P(SqlTargetTest, InsertIgnore_LeavesWhatIsThere) {
  use(scene->table("rows", SqlMode::insert_ignore, {field_column("n")}));
  const auto target = scene->target();
  EXPECT_EQ(deliver(*target, numbered(1, 3)).count(delivered), 3u);
  EXPECT_EQ(deliver(*target, {made_record(2, "{\"n\":77}")}).kinds(), (Kinds{rejected}));
  EXPECT_EQ(scene->query("SELECT n FROM @rows ORDER BY n"), "1\n2\n3\n");
}

TEST_P(SqlTargetTest, InsertIgnore_ADuplicateIsHarmless_OnlyUnderAnEffectKeyOfItsOwn) {
  for (const bool own : {false, true}) {
    auto table = scene->table(own ? "own" : "plain", SqlMode::insert_ignore, {field_column("n")});
    if (own) table.effect_key = IdentityRule{.strategy = Strategy::payload_field, .field = field_column("id").field};
    use(table);
    const auto target = scene->target();
    EXPECT_EQ(deliver(*target, {made_record(1, R"({"id":7,"n":1})")}).kinds(), (Kinds{delivered}));
    const Delivered second = deliver(*target, {made_record(own ? 2 : 1, R"({"id":7,"n":1})")});
    EXPECT_EQ(second.kinds(), (Kinds{duplicate}));
    EXPECT_EQ(second.outcomes[0].value_or(accepted()).harmless, own);
  }
}

TEST_P(SqlTargetTest, Insert_TellsItsOwnRowFromAnother) {
  use(scene->table("rows", SqlMode::insert, {field_column("n")}));
  const auto target = scene->target();
  EXPECT_EQ(deliver(*target, numbered(1, 3)).count(delivered), 3u);
  const Delivered again =
      deliver(*target, {made_record(2, "{\"n\":2}"), made_record(3, "{\"n\":77}"), made_record(4, "{}")});
  EXPECT_EQ(again.kinds(), (Kinds{duplicate, rejected, delivered}));
  EXPECT_TRUE(again.outcomes[0].value_or(accepted()).harmless);
  EXPECT_EQ(again.outcomes[1]->reason, Reason::exists_otherwise);
}

TEST_P(SqlTargetTest, Append_IsARowEachTime) {
  use(scene->table("rows", SqlMode::append, {field_column("n")}));
  const auto target = scene->target();
  EXPECT_EQ(deliver(*target, numbered(1, 3)).count(delivered), 3u);
  EXPECT_EQ(deliver(*target, numbered(1, 3)).count(delivered), 3u);
  EXPECT_EQ(scene->query("SELECT count(*) FROM @rows"), "6\n");
}

TEST_P(SqlTargetTest, Upsert_ManyOfOneKeyInOneWindow_TheLastStands) {
  auto table = scene->table("state", SqlMode::upsert, {field_column("device"), field_column("level")});
  table.effect_key = field_key("device");
  use(table);
  std::vector<DueRecord> records;
  for (int n = 1; n <= 20; ++n)
    records.push_back(
        made_record(n, "{\"device\":\"d" + std::to_string(n % 3) + "\",\"level\":" + std::to_string(n) + "}"));
  EXPECT_EQ(deliver(*scene->target(), records).count(delivered), 20u);
  EXPECT_EQ(scene->query("SELECT device, level FROM @state ORDER BY device"), "d0|18\nd1|19\nd2|20\n");
}

TEST_P(SqlTargetTest, UpsertWithAVersion_AnOlderRecordChangesNothing) {
  SqlColumn version = column_of("spool_sequence", ColumnSource::spool_sequence);
  auto table = scene->table("state", SqlMode::upsert, {version, field_column("level")});
  table.effect_key = field_key("device");
  table.version_column = "spool_sequence";
  use(table);
  const auto target = scene->target();
  const auto at = [](std::uint64_t n) {
    return made_record(n, "{\"device\":\"d\",\"level\":\"at " + std::to_string(n) + "\"}");
  };
  EXPECT_EQ(deliver(*target, {at(2)}).count(delivered), 1u);
  EXPECT_EQ(deliver(*target, {at(10), at(9)}).count(delivered), 2u);
  EXPECT_EQ(deliver(*target, {at(3)}).count(delivered), 1u);
  EXPECT_EQ(scene->query("SELECT spool_sequence, level FROM @state"), "10|at 10\n");
  EXPECT_EQ(deliver(*target, {at(0)}).count(rejected), 1u) << "without a sequence, it would be ignored silently";
}

class SqlSequences : public SqlTargetTest {
 protected:
  void use_state(const std::string& name, const std::string& version_type) {
    SqlColumn version = column_of("version", ColumnSource::spool_sequence);
    version.type = version_type;
    auto table = scene->table(name, SqlMode::upsert, {version, field_column("level")});
    table.effect_key = field_key("device");
    table.version_column = "version";
    use(table);
  }
  // Accepted now.
  static DueRecord state(Sequence sequence, const std::string& device = "d") {
    DueRecord record = made_record(sequence, R"({"level":1,"device":")" + device + "\"}");
    record.accepted_wall_ns = system_clock().wall().since_1970.count();
    return record;
  }
  static void relay(Target& target, const DueRecord& record) {
    const DueRecord relayed = relayed_from("truck-09", record);
    const Delivery delivery{&relayed, wire_key(record.key)};
    const auto report = [](std::size_t, const Outcome& outcome) { EXPECT_EQ(outcome.kind, delivered); };
    EXPECT_TRUE(target.deliver({&delivery, 1}, report).ok());
  }
  static std::string alert(Target& target) {
    for (const RetentionFinding& finding : target.retention().findings()) {
      if (finding.risk == Risk::weak && std::string_view(finding.code) == "sequence_went_back") return finding.text;
    }
    return "";
  }

  static constexpr Sequence kSecondRun = (Sequence{1} << 32) + 1;
};
HOLDFAST_BOTH_DATABASES(SqlSequences);

TEST_P(SqlSequences, UpsertBelowAVersionThatTheSpoolNeverAssigned_RaisesAnAlert) {
  int tables = 0;
  for (const char* type : {"", "numeric(22,2)", "char(20)"}) {
    use_state("state" + std::to_string(++tables), type);
    Sequence next = kSecondRun + 1;
    const auto target = scene->target();
    target->set_device({.health = {}, .next_sequence = [&] { return next; }});
    EXPECT_EQ(deliver(*target, {state(kSecondRun), state(2)}).count(delivered), 2u);
    EXPECT_EQ(deliver(*target, {state(1), state(kSecondRun)}).count(delivered), 2u);
    EXPECT_EQ(alert(*target), "") << "retried and overtaken records are expected";
    next = 4;
    EXPECT_EQ(deliver(*target, {state(1, "new")}).count(delivered), 1u);
    EXPECT_EQ(alert(*target), "") << "nothing was ignored";
    EXPECT_EQ(deliver(*target, {state(2, "newer"), state(3)}).count(delivered), 2u);
    target->disconnect();
    EXPECT_EQ(deliver(*target, {state(3, "new")}).count(delivered), 1u);
    EXPECT_NE(alert(*target).find("ignored new records of truck-07"), std::string::npos) << type;
  }
}

TEST_P(SqlSequences, UpsertAtAGateway_RaisesAnAlertOnlyForARecordThatIsNewerThanTheRow) {
  use_state("state", "");
  const auto target = scene->target();
  const DueRecord first = state(1), overtaken = state(2);
  for (const DueRecord& record : {first, state(kSecondRun), overtaken, first}) relay(*target, record);
  const auto other_gateway = scene->target();
  for (const DueRecord& record : {first, overtaken}) relay(*other_gateway, record);
  EXPECT_EQ(alert(*target) + alert(*other_gateway), "");
  relay(*target, state(1));
  EXPECT_NE(alert(*target).find("ignored new records of truck-09"), std::string::npos);
}

TEST(SqlSequenceWatch, AtAGateway_WrongClocksRaiseNoAlert_AndARestartOnlyDelaysIt) {
  constexpr Nanoseconds kNow = 500'000h;
  const std::string site = "truck-09";
  SqlSequenceWatch watch;
  const auto went_back = [&](Sequence sequence, Nanoseconds accepted, Sequence stored, Nanoseconds now) {
    DueRecord record = made_record(sequence, "");
    record.accepted_wall_ns = accepted.count();
    record = relayed_from(site, record);
    return watch.went_back("state", "d", {&record, ""}, stored, now);
  };
  EXPECT_FALSE(went_back(9, 5s, 0, kNow));
  EXPECT_FALSE(went_back(8, kNow - 1h, 9, kNow + 1s)) << "the device restarted in 1970";
  EXPECT_FALSE(went_back(7, kNow + 24h, 9, kNow + 1s)) << "its clock was ahead";
  watch = {};
  EXPECT_FALSE(went_back(1, kNow, 9, kNow));
  EXPECT_FALSE(went_back(2, kNow + 1s, 9, kNow + 1min));
  EXPECT_TRUE(went_back(3, kNow + 1min, 9, kNow + 1min));
}

TEST_P(SqlTargetTest, UpsertWithUpdateColumns_KeepsTheFirstValueOfTheOthers) {
  for (const bool versioned : {false, true}) {
    const std::string name = versioned ? "versioned" : "plain";
    SqlColumn first = field_column("first");
    first.updated = false;
    const SqlColumn version = column_of("spool_sequence", ColumnSource::spool_sequence);
    auto table = scene->table(name, SqlMode::upsert, {first, version, field_column("level")});
    table.effect_key = field_key("device");
    if (versioned) table.version_column = "spool_sequence";
    use(table);
    const auto at = [](std::uint64_t n) {
      const std::string number = std::to_string(n);
      return made_record(n, R"({"device":"d","first":)" + number + R"(,"level":)" + number + '}');
    };
    EXPECT_EQ(deliver(*scene->target(), {at(2), at(4)}).count(delivered), 2u);
    EXPECT_EQ(deliver(*scene->target(), {at(3)}).count(delivered), 1u);
    EXPECT_EQ(scene->query("SELECT first, level FROM @" + name), versioned ? "2|4\n" : "2|3\n");
  }
}

TEST_P(SqlTargetTest, ColumnsOfEveryKind_HoldWhatTheRecordSays) {
  std::vector<SqlColumn> columns{column_of("body", ColumnSource::payload),
                                 column_of("body_text", ColumnSource::payload_text),
                                 field_column("amount"),
                                 field_column("paid"),
                                 field_column("nothing"),
                                 column_of("wire_key", ColumnSource::key),
                                 column_of("subject", ColumnSource::subject),
                                 column_of("site", ColumnSource::site),
                                 column_of("source", ColumnSource::source),
                                 column_of("stream", ColumnSource::stream),
                                 column_of("stream_sequence", ColumnSource::stream_sequence),
                                 column_of("at", ColumnSource::timestamp),
                                 column_of("at_ns", ColumnSource::timestamp_ns),
                                 column_of("spool_sequence", ColumnSource::spool_sequence),
                                 column_of("taken", ColumnSource::accepted_at),
                                 column_of("clock", ColumnSource::clock),
                                 column_of("priority", ColumnSource::priority)};
  columns[2].type = scene->postgres() ? "numeric" : "DECIMAL(30,10)";
  columns[3].type = "boolean";
  SqlColumn trace = column_of("trace", ColumnSource::header);
  trace.header = "trace-id";
  columns.push_back(trace);
  use(scene->table("all", SqlMode::inbox, columns));
  DueRecord record =
      made_record(7, "{\"amount\":9007199254740993.25,\"paid\":true,\"x\":\"\xc3\xa4\xf0\x9f\x9a\x9a\"}");
  record.envelope.headers = {{"Trace-Id", "a'b\"c\\d"}};
  record.envelope.source = "local";
  record.envelope.origin = {"TELEMETRY", 18446744073709u, 1714564800123456789};
  record.accepted_wall_ns = 1714564801000000000;
  record.priority = 3;
  // The first goes step by step, the next in one.
  const auto target = scene->target();
  for (const std::uint64_t n : {6, 7}) {
    scene->query("DELETE FROM @all");
    record.key = made_record(n, "").key;
    const Delivered one = deliver(*target, {record});
    ASSERT_TRUE(one.result.ok()) << one.result.error().text;
    ASSERT_EQ(one.kinds(), (Kinds{delivered})) << one.outcomes[0]->state << one.outcomes[0]->words;
  }
  const std::string same =
      "body_text = '{\"amount\":9007199254740993.25,\"paid\":true,\"x\":\"\xc3\xa4\xf0\x9f\x9a\x9a\"}'";
  EXPECT_EQ(scene->query("SELECT count(*) FROM @all WHERE " + same + " AND paid AND nothing IS NULL"), "1\n");
  const std::string hex = scene->postgres() ? "encode(body,'hex')" : "lower(hex(body))";
  EXPECT_EQ(scene->query("SELECT " + hex + " FROM @all"), to_hex(record.envelope.payload) + "\n");
  EXPECT_EQ(scene->query("SELECT amount, wire_key, subject, site, source, stream, stream_sequence, at_ns FROM @all"),
            std::string(scene->postgres() ? "9007199254740993.25" : "9007199254740993.2500000000") +
                "|msg:7|telemetry.a|truck-07|local|TELEMETRY|18446744073709|1714564800123456789\n");
  EXPECT_EQ(scene->query("SELECT at, taken, spool_sequence, clock, priority FROM @all"),
            std::string(scene->postgres() ? "2024-05-01 12:00:00.123457+00|2024-05-01 12:00:01+00"
                                          : "2024-05-01 12:00:00.123456|2024-05-01 12:00:01.000000") +
                "|7|untrusted|3\n");
  EXPECT_EQ(scene->query("SELECT count(*) FROM @all WHERE trace = 'a''b\"c" +
                         std::string(scene->postgres() ? "\\d'" : "\\\\d'")),
            "1\n");
}

// --- Bad records

// One of a thousand does not fit its column; the others are there, and nothing of it.
TEST_P(SqlTargetTest, APoisonAmongAThousand_IsRejectedAlone) {
  auto number = field_column("n");
  number.type = "smallint";
  use(scene->table("effects", SqlMode::inbox, {number}));
  auto records = numbered(1, 1000);
  records[617] = made_record(618, "{\"n\":70000}");
  const Delivered all = deliver(*scene->target(), records);
  ASSERT_TRUE(all.result.ok()) << all.result.error().text;
  EXPECT_EQ(all.count(delivered), 999u);
  ASSERT_EQ(all.outcomes[617]->kind, rejected);
  EXPECT_EQ(all.outcomes[617]->reason, Reason::rejected);
  EXPECT_NE(all.outcomes[617]->words, "");
  EXPECT_EQ(scene->query("SELECT count(*) FROM @effects"), "999\n");
  EXPECT_EQ(scene->query("SELECT count(*) FROM @inbox"), "999\n");
}

// What MariaDB would cut off or set to zero where it is not told to be strict, or where the statement says IGNORE.
TEST_P(SqlTargetTest, AValueThatDoesNotFit_IsNeverCutOff) {
  for (const SqlMode mode :
       {SqlMode::inbox, SqlMode::upsert, SqlMode::insert_ignore, SqlMode::insert, SqlMode::append}) {
    auto name = field_column("name"), when = field_column("when"), count = field_column("count");
    name.type = "varchar(3)";
    when.type = "date";
    count.type = "integer";
    auto table = scene->table("strict" + std::to_string(static_cast<int>(mode)), mode, {name, when, count});
    table.inbox = table.name + "_inbox";
    use(table);
    const auto target = scene->target();
    const Delivered all =
        deliver(*target, {made_record(1, "{\"name\":\"abc\",\"when\":\"2024-02-29\",\"count\":1}"),
                          made_record(2, "{\"name\":\"abcd\"}"), made_record(3, "{\"when\":\"2023-02-29\"}"),
                          made_record(4, "{\"count\":\"many\"}"), made_record(5, "{\"count\":\"12 or so\"}"),
                          made_record(6, "{\"count\":99999999999}"), made_record(7, "{}")});
    ASSERT_TRUE(all.result.ok()) << all.result.error().text;
    EXPECT_EQ(all.kinds(), (Kinds{delivered, rejected, rejected, rejected, rejected, rejected, delivered}));
    // Likewise where it is expected to be new, for the one before was.
    EXPECT_EQ(deliver(*target, {made_record(8, "{}")}).kinds(), (Kinds{delivered}));
    EXPECT_EQ(deliver(*target, {made_record(9, "{\"name\":\"abcd\"}")}).kinds(), (Kinds{rejected}));
    EXPECT_EQ(scene->query("SELECT count(*) FROM " + table.name), "3\n");
  }
}

// MariaDB ends the connection over a packet that is too large: with it everything would go that is behind the record.
TEST_P(SqlTargetTest, AtTheServersLimit_ARecordIsThereOrRejected_AndNothingElseSuffers) {
  if (scene->postgres()) return;  // 1 GiB, above any record
  constexpr int kLimit = 1 << 20;
  const std::string before = scene->server().query("SELECT @@global.max_allowed_packet");
  scene->query("SET GLOBAL max_allowed_packet = " + std::to_string(kLimit));
  use(scene->table("effects", SqlMode::inbox, {column_of("body", ColumnSource::payload)}));
  const auto target = scene->target();
  std::uint64_t number = 0;
  for (const int beyond : {-5'000, -4'200, -4'100, -4'000, -1, 0, 1}) {
    std::vector<DueRecord> records;
    for (const std::size_t size : {std::size_t{10}, static_cast<std::size_t>(kLimit + beyond), std::size_t{10}})
      records.push_back(made_record(++number, std::string(size, 'x')));
    const Delivered all = deliver(*target, records);
    ASSERT_TRUE(all.result.ok()) << beyond << ' ' << all.result.error().text;
    EXPECT_EQ(all.outcomes[0]->kind, delivered);
    EXPECT_EQ(all.outcomes[2]->kind, delivered);
    const bool there = all.outcomes[1]->kind == delivered;
    EXPECT_TRUE(there || all.outcomes[1]->reason == Reason::oversize) << beyond;
    EXPECT_TRUE(there ? beyond < 0 : beyond > -5'000) << beyond;
  }
  scene->query("SET GLOBAL max_allowed_packet = " + before);
}

TEST_P(SqlTargetTest, ARequiredFieldThatIsMissing_IsThatRecordsFault) {
  SqlColumn number = field_column("n", true);
  number.type = "integer";
  use(scene->table("effects", SqlMode::inbox, {number}));
  const Delivered all = deliver(*scene->target(), {made_record(1, "{\"n\":1}"), made_record(2, "{}"),
                                                   made_record(3, "not JSON"), made_record(4, "{\"n\":[1]}")});
  EXPECT_EQ(all.kinds(), (Kinds{delivered, rejected, rejected, rejected}));
  EXPECT_EQ(all.outcomes[1]->reason, Reason::field_missing);
  EXPECT_EQ(all.outcomes[3]->reason, Reason::field_array);
}

TEST_P(SqlTargetTest, PayloadThatMatchesNoColumn_IsRejectedInEveryMode) {
  using enum SqlMode;
  std::vector<DueRecord> records;
  for (const char* payload : {"21.5", R"([{"temp":21.4},{"temp":21.3}])", R"({"Temp":21.5})", R"({"data":{"temp":1}})",
                              "[]", R"({"hum":40})", R"({"temp":null,"x":1})", " { } "})
    records.push_back(made_record(records.size(), payload));
  records[0].envelope.headers = {{kCertificationHeader, "0f1e"}};
  records.push_back(made_record(8, certification_mark("0f1e", 8) + R"("check":"repeat"})"));
  records[8].envelope.headers = records[0].envelope.headers;
  for (const SqlMode mode : {inbox, upsert, insert_ignore, insert, append}) {
    const std::string name = "mode" + std::to_string(static_cast<int>(mode));
    std::vector columns{column_of("device", ColumnSource::subject), field_column("temp"), field_column("hum")};
    use(scene->table(name, mode, columns));
    const Delivered all = deliver(*scene->target(), records);
    EXPECT_EQ(all.kinds(),
              (Kinds{rejected, rejected, rejected, rejected, rejected, delivered, delivered, delivered, delivered}));
    const Outcome misspelt = all.outcomes[2].value_or(accepted());
    EXPECT_EQ(misspelt.reason, Reason::field_missing);
    EXPECT_NE(misspelt.words.find("Temp"), std::string::npos) << misspelt.words;
    EXPECT_EQ(scene->query("SELECT count(*) FROM @" + name), "4\n");

    columns.push_back(column_of("body", ColumnSource::payload));
    SqlTable keeping = scene->table(name + "_body", mode, columns);
    keeping.inbox += "_body";
    use(keeping);
    EXPECT_EQ(deliver(*scene->target(), records).count(delivered), records.size());
  }
}

TEST_P(SqlTargetTest, RecordWithoutAStream_HasTheTimeOfReceiptAsItsTimestamp) {
  using enum ColumnSource;
  use(scene->table("times", SqlMode::inbox,
                   {column_of("at", timestamp), column_of("at_ns", timestamp_ns), column_of("stream", stream),
                    column_of("number", stream_sequence)}));
  DueRecord record = made_record(1, "21.5");
  record.envelope.origin = {"", 77, 1714564800000000001};
  EXPECT_EQ(deliver(*scene->target(), {record}).kinds(), Kinds{delivered});
  EXPECT_EQ(scene->query("SELECT at_ns FROM @times WHERE at = '2024-05-01 12:00:00' AND stream IS NULL"
                         " AND number IS NULL"),
            "1714564800000000001\n");
}

TEST_P(SqlTargetTest, TextThatIsNone_IsRejectedAndNotAltered) {
  use(scene->table("effects", SqlMode::inbox, {column_of("body", ColumnSource::payload_text)}));
  const Delivered all = deliver(
      *scene->target(), {made_record(1, "\xff\xfe"), made_record(2, std::string("a\0b", 3)), made_record(3, "fine")});
  EXPECT_EQ(all.kinds(), (Kinds{rejected, rejected, delivered}));
  EXPECT_EQ(all.outcomes[0]->reason, Reason::unencodable);
}

TEST_P(SqlTargetTest, ARowWithoutItsParent_WaitsAlone_AndGoesWhenTheParentIsThere) {
  use(scene->table("child", SqlMode::insert_ignore, {[&] {
                     auto parent = field_column("parent");
                     parent.type = "integer";
                     return parent;
                   }()}));
  scene->query("CREATE TABLE @parent (id integer PRIMARY KEY)");
  scene->query("INSERT INTO @parent VALUES (1)");
  scene->query("ALTER TABLE @child ADD FOREIGN KEY (parent) REFERENCES @parent (id)");
  const auto target = scene->target();
  const std::vector records{made_record(1, "{\"parent\":1}"), made_record(2, "{\"parent\":2}"),
                            made_record(3, "{\"parent\":1}")};
  const Delivered early = deliver(*target, records);
  EXPECT_EQ(early.kinds(), (Kinds{delivered, retry, delivered}));
  EXPECT_STREQ(early.outcomes[1]->state, "parent_missing");
  scene->query("INSERT INTO @parent VALUES (2)");
  EXPECT_EQ(deliver(*target, {records[1]}).kinds(), (Kinds{delivered}));
}

TEST_P(SqlTargetTest, AnotherUniqueConstraint_RejectsTheRowAndSwallowsNothing) {
  for (const SqlMode mode : {SqlMode::inbox, SqlMode::insert_ignore, SqlMode::insert}) {
    auto plate = field_column("plate");
    plate.type = "varchar(20)";
    auto table = scene->table("cars" + std::to_string(static_cast<int>(mode)), mode, {plate});
    table.inbox = table.name + "_inbox";
    use(table);
    scene->query("ALTER TABLE " + table.name + " ADD UNIQUE (plate)");
    const Delivered all =
        deliver(*scene->target(), {made_record(1, "{\"plate\":\"A\"}"), made_record(2, "{\"plate\":\"A\"}"),
                                   made_record(3, "{\"plate\":\"B\"}")});
    EXPECT_EQ(all.kinds(), (Kinds{delivered, rejected, delivered}));
    EXPECT_EQ(all.outcomes[1]->reason, Reason::exists_otherwise);
  }
}

// For a reason that nobody here knows: never a verdict, and no reason for others to wait.
TEST_P(SqlTargetTest, WhatATriggerRefuses_IsTriedAgain_AloneAndForEver) {
  use(scene->table("effects", SqlMode::inbox, {field_column("n")}));
  if (scene->postgres()) {
    scene->query(
        "CREATE FUNCTION @refuse() RETURNS trigger LANGUAGE plpgsql AS 'BEGIN IF NEW.n = ''3'' THEN RAISE EXCEPTION "
        "''no''; END IF; RETURN NEW; END';"
        "CREATE TRIGGER t BEFORE INSERT ON @effects FOR EACH ROW EXECUTE FUNCTION @refuse()");
  } else {
    scene->query(
        "CREATE TRIGGER @t BEFORE INSERT ON @effects FOR EACH ROW IF NEW.n = '3' THEN SIGNAL SQLSTATE '45000'; END IF");
  }
  const Delivered all = deliver(*scene->target(), numbered(1, 5));
  EXPECT_EQ(all.kinds(), (Kinds{delivered, delivered, retry, delivered, delivered}));
  EXPECT_STREQ(all.outcomes[2]->state, "raised");
}

// A trigger may say what it likes, and it may know better than the table which messages were there.
TEST_P(SqlTargetTest, WhatATriggerKeepsOutOfTheInbox_HasNoEffect_AndItsWarningsCountForNothing) {
  if (!scene->postgres()) return;  // MariaDB's can only refuse
  use(scene->table("effects", SqlMode::inbox, {field_column("n")}));
  scene->query(
      "CREATE FUNCTION @known() RETURNS trigger LANGUAGE plpgsql AS 'BEGIN RAISE WARNING ''%'', NEW.message_id; "
      "IF NEW.message_id = ''msg:4'' THEN RETURN NULL; END IF; RETURN NEW; END';"
      "CREATE TRIGGER t BEFORE INSERT ON @inbox FOR EACH ROW EXECUTE FUNCTION @known()");
  const auto target = scene->target();
  EXPECT_EQ(deliver(*target, numbered(1, 2)).kinds(), (Kinds{delivered, delivered}));
  EXPECT_EQ(deliver(*target, numbered(3, 5)).kinds(), (Kinds{delivered, retry, delivered}));
  EXPECT_EQ(scene->query("SELECT n FROM @effects ORDER BY n"), "1\n2\n3\n5\n");
}

// --- What is there, for certification

TEST_P(SqlTargetTest, Readback_FindsRowsAndTheirContent_AndRemovesThem) {
  for (const bool keyed : {false, true}) {
    auto table = scene->table(keyed ? "keyed" : "plain", SqlMode::inbox, {column_of("body", ColumnSource::payload)});
    table.inbox = table.name + "_inbox";
    if (keyed) table.effect_key = EffectKey();
    use(table);
    const auto readback = make_sql_readback(dialect_of(GetParam()), scene->options);
    const std::vector records{made_record(1, "one"), made_record(2, "two")};
    ASSERT_EQ(deliver(*scene->target(), {records[0]}).count(delivered), 1u);
    const auto held = [&](const std::vector<DueRecord>& of) {
      std::vector<Delivery> asked;
      for (const DueRecord& record : of) asked.push_back({&record, wire_key(record.key)});
      return *readback->look(asked);
    };
    EXPECT_EQ(held(records)[0].copies, 1u);
    EXPECT_TRUE(held(records)[0].as_sent);
    EXPECT_EQ(held(records)[1].copies, 0u);
    EXPECT_FALSE(held({made_record(1, "other")})[0].as_sent);
    const std::vector<Delivery> one{{&records[0], wire_key(records[0].key)}};
    EXPECT_EQ(readback->remove(one).ok(), keyed) << "without a key nothing tells which row it is";
    ASSERT_TRUE(readback->remove(one).ok()) << "what is not there is no failure";
    EXPECT_EQ(held(records)[0].copies, 0u);
    EXPECT_EQ(scene->query("SELECT count(*) FROM " + table.inbox), "0\n");
  }
}

// One row of certification, by its mark; and what cannot be compared is not.
TEST_P(SqlTargetTest, Readback_FindsRowsOfACertification_WhereTheyHaveNoKey) {
  const char* kinds[] = {"payload", "text", "other"};
  for (const std::string kind : kinds) {
    const bool bytes = kind == "payload";
    SqlColumn body = column_of("body", bytes ? ColumnSource::payload : ColumnSource::payload_text);
    if (kind == "other") body.type = scene->postgres() ? "jsonb" : "json";
    auto table = scene->table("marked_" + kind, SqlMode::inbox, {body});
    table.inbox = table.name + "_inbox";
    use(table);
    const auto readback = make_sql_readback(dialect_of(GetParam()), scene->options);
    std::vector<DueRecord> records;
    for (std::uint64_t n = 1; n <= 2; ++n) {
      DueRecord record = made_record(n, certification_mark("0f1e", n) + "\"check\":\"repeat\"}");
      record.envelope.headers = {{kCertificationHeader, "0f1e"}};
      record.envelope.origin = {"holdfast-certification", n, 0};
      records.push_back(record);
    }
    std::vector<Delivery> both;
    for (const DueRecord& record : records) both.push_back({&record, wire_key(record.key)});
    const auto look = [&] { return *readback->look(both); };
    const auto run = [&](const std::string& statement) { return scene->query(statement + table.name); };
    ASSERT_EQ(deliver(*scene->target(), {records[0]}).count(delivered), 1u);
    EXPECT_EQ(look()[0].copies, 1u) << kind;
    EXPECT_TRUE(look()[0].as_sent) << kind;
    EXPECT_EQ(look()[1].copies, 0u) << kind;
    if (kind != "other" || (!scene->postgres() && !DatabaseServer::is_oracle_mysql())) {
      if (!scene->postgres()) scene->query("ALTER TABLE " + table.name + " DROP holdfast_row_id");
      scene->query("INSERT INTO " + table.name + " SELECT * FROM " + table.name);
      EXPECT_EQ(look()[0].copies, 2u) << "rows count, and not the claim";
      if (bytes) {
        scene->query("UPDATE " + table.name +
                     " SET body = " + (scene->postgres() ? "body || '!'::bytea" : "CONCAT(body, '!')"));
        EXPECT_FALSE(look()[0].as_sent);
      }
      EXPECT_TRUE(readback->remove(both).ok());
      EXPECT_EQ(run("SELECT count(*) FROM "), "0\n");
    } else {
      EXPECT_FALSE(readback->remove(both).ok()) << "the row stays, and that is said";
      EXPECT_EQ(run("SELECT count(*) FROM "), "1\n");
    }
    EXPECT_EQ(scene->query("SELECT count(*) FROM " + table.inbox), "0\n");
    if (kind != "text") continue;
    ASSERT_EQ(deliver(*scene->target(), {records[0]}).count(delivered), 1u);
    scene->query("UPDATE " + table.name + " SET body = '{}'");
    EXPECT_EQ(look()[0].copies, 0u) << "it is not known whose it is";
    EXPECT_FALSE(readback->remove(both).ok()) << "the claim says that there is a row";
  }
}

// The forwarder settles and reads in a report: a database that waited for that would do nothing half of the time.
TEST_P(SqlTargetTest, WhileABatchIsReported_TheNextIsOnItsWay) {
  scene->options.batch = 2;
  use(scene->table("effects", SqlMode::inbox, {field_column("n")}));
  const auto records = numbered(1, 6);
  std::vector<Delivery> window;
  for (const DueRecord& record : records) window.push_back({&record, wire_key(record.key)});
  std::vector<std::size_t> reported;
  const auto done = scene->target()->deliver(window, [&](std::size_t place, const Outcome& outcome) {
    EXPECT_EQ(outcome.kind, delivered);
    const std::string and_the_next = std::to_string(std::min<std::size_t>(place / 2 * 2 + 4, 6)) + "\n";
    EXPECT_TRUE(eventually([&] { return scene->query("SELECT count(*) FROM @effects") == and_the_next; }));
    reported.push_back(place);
  });
  EXPECT_TRUE(done.ok());
  EXPECT_EQ(reported, (std::vector<std::size_t>{0, 1, 2, 3, 4, 5}));
}

// Statements are kept prepared, some of them.
TEST_P(SqlTargetTest, BatchesOfEverySize_AreCarried) {
  use(scene->table("effects", SqlMode::inbox, {field_column("n")}));
  const auto target = scene->target();
  std::uint64_t last = 0;
  for (int turn = 0; turn < 2; ++turn) {
    for (std::uint64_t size = 1; size <= 20; ++size, last += size - 1)
      EXPECT_EQ(deliver(*target, numbered(last + 1, last + size)).count(delivered), size);
  }
  EXPECT_EQ(scene->query("SELECT count(*) FROM @effects"), "420\n");
}

TEST_P(SqlTargetTest, ATableThatIsAlteredMeanwhile_TakesWhatItCouldNot) {
  auto number = field_column("n");
  number.type = "smallint";
  use(scene->table("effects", SqlMode::inbox, {number}));
  const auto target = scene->target();
  ASSERT_EQ(deliver(*target, numbered(1, 1)).count(delivered), 1u);
  EXPECT_EQ(deliver(*target, {made_record(2, "{\"n\":70000}")}).count(rejected), 1u);
  for (const std::uint64_t n : {3, 4}) ASSERT_EQ(deliver(*target, numbered(n, n)).count(delivered), 1u);
  scene->query(scene->postgres() ? "ALTER TABLE @effects ALTER n TYPE bigint" : "ALTER TABLE @effects MODIFY n bigint");
  EXPECT_EQ(deliver(*target, {made_record(2, "{\"n\":70000}")}).count(delivered), 1u);
}

TEST_P(SqlTargetTest, AlteredColumn_TakesLargerValues_InEveryMode) {
  auto number = field_column("n");
  number.type = "smallint";
  for (const SqlMode mode : {SqlMode::upsert, SqlMode::insert_ignore, SqlMode::insert, SqlMode::append}) {
    const std::string name = "widened" + std::to_string(static_cast<int>(mode));
    use(scene->table(name, mode, {number}));
    const auto target = scene->target();
    ASSERT_EQ(deliver(*target, numbered(1, 1)).count(delivered), 1u);
    scene->query("ALTER TABLE @" + name + (scene->postgres() ? " ALTER n TYPE bigint" : " MODIFY n bigint"));
    EXPECT_EQ(deliver(*target, {made_record(2, "{\"n\":70000}")}).count(delivered), 1u) << name;
  }
}

TEST_P(SqlTargetTest, AlteredColumn_GetsItsNewPrecision_OnceItIsInspected) {
  auto number = field_column("n");
  number.type = scene->postgres() ? "real" : "float";
  use(scene->table("precise", SqlMode::append, {number}));
  const auto target = scene->target();
  target->retention().set_interval(Nanoseconds(0));
  ASSERT_EQ(deliver(*target, numbered(1, 1)).count(delivered), 1u);
  scene->query(scene->postgres() ? "ALTER TABLE @precise ALTER n TYPE float8" : "ALTER TABLE @precise MODIFY n double");
  ASSERT_EQ(deliver(*target, {made_record(2, R"({"n":16777217})")}).count(delivered), 1u);
  EXPECT_EQ(scene->query("SELECT max(n) FROM @precise"), "16777217\n");
}

// --- Tables by subject

TEST_P(SqlTargetTest, EachSubjectGoesToItsOwnTable_WithItsOwnMode) {
  auto refunds = scene->table("refunds", SqlMode::inbox, {field_column("n")});
  refunds.subjects = {"pay.refund.*"};
  auto states = scene->table("states", SqlMode::upsert, {field_column("n")});
  states.subjects = {"pay.>"};
  states.effect_key = field_key("device");
  scene->options.tables = {refunds, states};
  scene->create();
  const Delivered all =
      deliver(*scene->target(),
              {made_record(1, "{\"n\":1}", "pay.refund.x"), made_record(2, "{\"n\":2,\"device\":\"d\"}", "pay.state"),
               made_record(3, "{\"n\":3}", "other"), made_record(4, "{\"n\":4,\"device\":\"d\"}", "pay.state")});
  EXPECT_EQ(all.kinds(), (Kinds{delivered, delivered, hold_lane, delivered}));
  EXPECT_STREQ(all.outcomes[2]->state, "no_table_for_subject");
  EXPECT_EQ(scene->query("SELECT n FROM @refunds"), "1\n");
  EXPECT_EQ(scene->query("SELECT n FROM @states"), "4\n");
}

TEST_P(SqlTargetTest, ABatchBeyondThePlacesOfAStatement_IsCarriedAllTheSame) {
  std::vector<SqlColumn> columns;
  for (int i = 0; i < 60; ++i) {
    SqlColumn column = column_of("c" + std::to_string(i), ColumnSource::priority);
    columns.push_back(column);
  }
  use(scene->table("wide", SqlMode::inbox, columns));
  scene->options.batch = 2000;
  EXPECT_EQ(deliver(*scene->target(), numbered(1, 2000)).count(delivered), 2000u);
  EXPECT_EQ(scene->query("SELECT count(*) FROM @wide"), "2000\n");
}

}  // namespace
}  // namespace holdfast
