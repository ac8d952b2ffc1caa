// The keys `rows`, `time_formats` and `time_zone`, and lists of sources: their rules, and what real databases store.
#include <fmt/format.h>
#include <gtest/gtest.h>

#include "forwarder/certification_mark.h"
#include "forwarder/readback/keyed_readback.h"
#include "forwarder/targets/sql/sql_factory.h"
#include "forwarder/targets/sql/sql_readback.h"
#include "tests/forwarder/targets/sql/sql_scene.h"

namespace holdfast {
namespace {

using enum OutcomeKind;

const std::string kItems =
    "rows = 'r'\ncolumns = { k = 'item_key', v = 'item:v', id = 'field:id', rec = 'key' }\n"
    "types = { v = 'integer CHECK (v < 100)' }\n";
const std::string kById = "\neffect_key = { payload_field = 'id' }";
const std::string kAppend = "mode = 'append'\nallow_duplicates = true";
const std::vector<std::string> kModes{"",     kById, "mode = 'upsert'", "mode = 'insert_ignore'", "mode = 'insert'",
                                      kAppend};

struct Configured {
  explicit Configured(const std::string& keys, const SqlDialect& dialect = postgres_dialect()) {
    const auto read = [&](ConfigTable& in) {
      factory = std::make_unique<SqlTargetFactory>(in, TargetContext{"s", "db", {}}, dialect);
    };
    const std::string start = "host = '127.0.0.1'\ndatabase = 'd'\nuser = 'u'\n[[table]]\ntable = 't'\n";
    CHECK(!ConfigTable::parse(start + keys, findings, read));
  }

  // The values of the rows, or the reason for the rejection.
  std::string rows(const std::string& payload) const {
    if (!findings.errors().empty()) return findings.errors().front().key;
    const DueRecord record = made_record(1, payload);
    const TargetPreview preview = factory->preview({&record, record.key});
    if (preview.failure) return std::string(reason_text(preview.failure->reason));
    std::string text;
    for (const PreviewRow& row : preview.rows.value_or(std::vector<PreviewRow>())) {
      for (const PreviewCell& cell : row) text.append(text.empty() ? "" : "|").append(cell.value.value_or("NULL"));
    }
    return text;
  }

  Findings findings;
  std::unique_ptr<SqlTargetFactory> factory;
};

std::string with_elements(std::size_t count) {
  std::string json = R"({"id":"a","r":[{"v":1})";
  while (--count > 0) json += R"(,{"v":1})";
  return json + "]}";
}

TEST(SqlItemRules, Members_HaveTheirNamesInTheEffectKey) {
  const Configured table("rows = '.'\nmode = 'upsert'\ncolumns = { k = 'item_key', v = 'item' }");
  EXPECT_EQ(table.rows(R"({"a":[1, 2],"#\u00e4 ":null})"), "msg:1#a|a|[1, 2]|msg:1#%23%C3%A4%20|#ä |NULL");
  EXPECT_EQ(table.rows("\xef\xbb\xbf [\"x\"]\r\n"), "msg:1#0|0|x");
  EXPECT_EQ(table.rows(R"({"a":1,"a":2})"), "field_repeated");
  EXPECT_EQ(table.rows("[1,"), "not_json");
}

TEST(SqlItemRules, MissingOrExcessiveElements_AreRejected) {
  const Configured table("rows = 'r'\ncolumns = { v = 'item:v' }");
  for (const char* payload : {"{}", R"({"r":null})", R"({"r":"[1]"})", R"({"r":[{"V":1}]})"})
    EXPECT_EQ(table.rows(payload), "field_missing") << payload;
  EXPECT_EQ(table.rows(R"({"r":[{"v":1},7]})"), "1|NULL");
  EXPECT_EQ(table.rows(with_elements(kMaxSqlItems + 1)), "oversize");
  EXPECT_EQ(Configured("rows = 'r'\ncolumns = { p = 'payload' }").rows(with_elements(kMaxSqlItems)), "oversize");
}

TEST(SqlEffectKey, ListOfSources_IsUnambiguous_AndNeedsEachValue) {
  const Configured table("effect_key = ['site', 'field:a', 'field:b']\ncolumns = { a = 'field:a' }");
  EXPECT_EQ(table.rows(R"({"a":"x:y","b":7})"), "list:s:x%3Ay:7|x:y");
  EXPECT_EQ(table.rows(R"({"a":"x","b":"y:7"})"), "list:s:x:y%3A7|x");
  EXPECT_EQ(table.rows(R"({"a":"x"})"), "field_missing");
  EXPECT_EQ(Configured("effect_key = ['header:Id']\ncolumns = { k = 'key' }").rows("{}"), "no_identity");
  for (const std::string list : {"[]", "['nonsense']", "['item']"})
    EXPECT_EQ(Configured("columns = { k = 'key' }\neffect_key = " + list).rows("{}"), "table.effect_key") << list;
}

TEST(SqlItemRules, WrongSetting_IsRefusedByItsName) {
  const auto fault = [](const std::string& keys) { return Configured(keys).rows(""); };
  const std::string at = "columns = { at = 'field:at', own = 'timestamp' }\n";
  EXPECT_EQ(fault("columns = { v = ['key', 'item'] }"), "table.columns");
  EXPECT_EQ(fault("columns = { k = 'key', v = [] }"), "table.columns.v");
  EXPECT_EQ(fault(at + "rows = 'a..b'"), "table.rows");
  for (const char* zone : {"Europe/Atlantis", "", "localtime", "Europe", "+25:00"})
    EXPECT_EQ(fault(at + "time_zone = '" + zone + "'"), "table.time_zone") << zone;
  for (const char* entry : {"at = '%H:%M'", "at = '%d.%m.'", "at = '%F %I:%M'", "at = '%F %H:%m'", "at = '%F %Z'",
                            "at = '%F %'", "own = '%F'", "other = '%F'"})
    EXPECT_EQ(fault(at + "time_formats = { " + entry + " }"), "table.time_formats") << entry;
}

TEST(SqlItemRules, TimeFormat_GivesTheExactTimeOrNone) {
  const auto time = [](const std::string& format, const std::string& text) {
    return Configured("columns = { at = 'payload:text' }\ntime_formats = { at = '" + format + "' }").rows(text);
  };
  EXPECT_EQ(time("%d.%m.%Y %H:%M", "9.7.2026 0:05"), "2026-07-09 00:05:00Z");
  EXPECT_EQ(time("%D %I:%M:%S %p", "01/28/26 12:25:04,5 AM"), "2026-01-28 00:25:04.5Z");
  EXPECT_EQ(time("%d-%b-%Y %T.%f%z", "1-MAR-2040 10:00:00.25-04:00"), "2040-03-01 10:00:00.25-04:00");
  EXPECT_EQ(time("%Y %j %H%M", "2024 366 0130"), "2024-12-31 01:30:00Z");
  EXPECT_EQ(time("%y%m%d%H%M", "2603011000"), "2026-03-01 10:00:00Z");
  EXPECT_EQ(time("%Y %j %H%M", "2024 366 2400"), "2025-01-01 00:00:00Z");
  EXPECT_EQ(time("%T %F", "24:00:00 2024-02-28"), "2024-02-29 00:00:00Z");
  EXPECT_EQ(time("%F %T", "2024-02-24 2:24:24"), "2024-02-24 02:24:24Z");
  EXPECT_EQ(time("%Y %j %H%M", "2026 1 240"), "rejected");
  for (const std::string late : {"24:01:00", "24:00:01", "24:00:00.5"})
    EXPECT_EQ(time("%F %T", "2026-03-01 " + late), "rejected") << late;
  for (const char* text : {"2026 366 0130", "2026 1 130"}) EXPECT_EQ(time("%Y %j %H%M", text), "rejected") << text;
  for (const char* text : {"9.7.26", "30.2.2026", "9.7.2026 1:00", "1772359200", " "})
    EXPECT_EQ(time("%d.%m.%Y", text), "rejected") << text;
}

TEST(SqlItemRules, TimeZone_AppliesOnlyToLocalText) {
  const auto time = [](const char* zone, const char* type, const char* text, const char* more = "") {
    const std::string keys = fmt::format("time_zone = '{}'\ntypes = {{ at = '{}' }}\n{}", zone, type, more);
    return Configured("columns = { at = 'payload:text' }\n" + keys).rows(text);
  };
  const char *berlin = "Europe/Berlin", *rounding = "allow_rounding = ['at']";
  EXPECT_EQ(time("-04:00", "TIMESTAMPTZ(3) NOT NULL", "2026-07-01T11:11:33,591"), "2026-07-01 15:11:33.591Z");
  EXPECT_EQ(time(berlin, "timestamp", "2050-07-01 12:00"), "2050-07-01 10:00:00");
  EXPECT_EQ(time(berlin, "timestamp", "2026-07-01 12:00Z"), "2026-07-01 12:00:00");
  EXPECT_EQ(time(berlin, "timestamp", "1772359200"), "2026-03-01 10:00:00");
  EXPECT_EQ(time(berlin, "date", "2026-07-01"), "2026-07-01");
  EXPECT_EQ(time(berlin, "time", "11:11:33,591"), "11:11:33.591");
  EXPECT_EQ(time(berlin, "timestamp", "2026-03-29 02:30", rounding), "rejected");
  EXPECT_EQ(time(berlin, "timestamp", "2026-10-25 02:30"), "rejected");
  EXPECT_EQ(time(berlin, "timestamp", "2026-10-25 02:30", rounding), "2026-10-25 00:30:00");
}

class SqlItemRows : public SqlTest {
 protected:
  void use(const std::string& keys) {
    const Configured configured(keys, dialect_of(GetParam()));
    EXPECT_TRUE(configured.findings.errors().empty()) << keys;
    target_.reset();
    scene = std::make_unique<SqlScene>(GetParam());
    SqlTable& table = scene->options.tables.emplace_back(configured.factory->options().tables.at(0));
    table.name = scene->name("t");
    table.inbox = scene->name("inbox");
    scene->create();
    target_ = scene->target();
  }

  Kinds send(const std::vector<DueRecord>& records) { return deliver(*target_, records).kinds(); }
  std::string stored() const { return scene->query("SELECT id, k, v FROM @t ORDER BY id, k"); }

 private:
  std::unique_ptr<SqlTarget> target_;
};
HOLDFAST_BOTH_DATABASES(SqlItemRows);

TEST_P(SqlItemRows, EveryMode_WritesAllRowsOfARecordOrNone) {
  const DueRecord good = made_record(1, R"({"id":"a","r":[{"v":1},{"v":2}]})");
  for (const std::string& mode : kModes) {
    SCOPED_TRACE(mode);
    use(kItems + mode);
    EXPECT_EQ(send({made_record(2, R"({"id":"empty","r":[]})")}), Kinds{delivered});
    EXPECT_EQ(send({good, made_record(3, R"({"id":"type","r":[{"v":1},{"v":1.5}]})"),
                    made_record(4, R"({"id":"check","r":[{"v":1},{"v":100}]})"),
                    made_record(5, R"({"id":"b","r":{"x":{"v":3}}})")}),
              (Kinds{delivered, rejected, rejected, delivered}));
    const SqlMode chosen = scene->options.tables[0].mode;
    if (chosen != SqlMode::append) {
      EXPECT_EQ(send({good}), Kinds{chosen == SqlMode::upsert ? delivered : duplicate});
    }
    EXPECT_EQ(stored(), "a|0|1\na|1|2\nb|x|3\n");
    if (chosen == SqlMode::inbox) {
      EXPECT_EQ(scene->query("SELECT count(*) FROM @inbox"), "3\n");
    }
  }
}

TEST_P(SqlItemRows, Conflict_LeavesNoFurtherRow) {
  use(kItems + "mode = 'insert'" + kById);
  EXPECT_EQ(send({made_record(1, with_elements(1)), made_record(2, with_elements(2))}), (Kinds{delivered, rejected}));
  EXPECT_EQ(stored(), "a|0|1\n");
}

TEST_P(SqlItemRows, Upsert_ComparesTheVersionOfEachMember) {
  use("rows = 'r'\nmode = 'upsert'\nversion_column = 'n'\n"
      "columns = { k = 'item_key', v = 'item', id = 'field:id', n = 'spool_sequence' }" +
      kById);
  EXPECT_EQ(send({made_record(2, R"({"id":"a","r":{"x":2,"y":2}})"), made_record(3, R"({"id":"a","r":{"y":3}})"),
                  made_record(1, R"({"id":"a","r":{"x":1,"z":1}})")}),
            Kinds(3, delivered));
  EXPECT_EQ(stored(), "a|x|2\na|y|3\na|z|1\n");
}

TEST_P(SqlItemRows, LargestRecords_SpanSeveralStatements) {
  use(kItems);
  const std::string payload = with_elements(kMaxSqlItems);
  EXPECT_EQ(send({made_record(1, payload), made_record(2, payload)}), Kinds(2, delivered));
  EXPECT_EQ(scene->query("SELECT count(*), count(DISTINCT k) FROM @t"), "20000|10000\n");
}

TEST_P(SqlItemRows, JoinedLocalTime_IsStoredInUtc_AndOwnTimesStay) {
  use("columns = { taken = ['field:d', 'field:t'], own = 'timestamp', d = 'field:d' }\n"
      "time_formats = { taken = '%d.%m.%Y %H:%M' }\ntime_zone = 'Europe/Berlin'");
  EXPECT_EQ(send({made_record(1, R"({"d":"9.7.2026","t":"0:11"})"), made_record(2, R"({"d":"9.7.2026"})")}),
            Kinds(2, delivered));
  const char* utc = scene->postgres() ? "Z" : "";
  EXPECT_EQ(scene->query(fmt::format("SELECT count(*), count(taken) FROM @t WHERE own = '1970-01-01 00:00:00{0}' AND "
                                     "(taken IS NULL OR taken = '2026-07-08 22:11:00{0}')",
                                     utc)),
            "2|1\n");
}

TEST_P(SqlItemRows, ReadBack_CountsARecordOnce_AndRemovesOnlyItsRows) {
  for (const std::string& mode : kModes) {
    SCOPED_TRACE(mode);
    use(kItems + mode);
    const auto readback =
        make_sql_readback(dialect_of(GetParam()), scene->options, opener_for(GetParam(), scene->options.server));
    DueRecord test = made_record(1, certification_mark("run", 1) + R"("check":"rows"})");
    test.envelope.headers = {{kCertificationHeader, "run"}};
    ASSERT_TRUE(dynamic_cast<KeyedReadback&>(*readback).make_unique_key(test, "run").ok());
    ASSERT_EQ(send({test, made_record(10, with_elements(1))}), Kinds(2, delivered));
    const std::vector<Delivery> sent{{&test, test.key}};
    const auto held = readback->look(sent);
    ASSERT_TRUE(held.ok()) << held.error().text;
    EXPECT_EQ(held->at(0).copies, 1U);
    EXPECT_TRUE(held->at(0).as_sent);
    EXPECT_TRUE(readback->remove(sent).ok());
    EXPECT_EQ(stored(), "a|0|1\n");
  }
}

// Two tills number their receipts from 1.
class SqlTills : public SqlTest {
 protected:
  void create(const std::string& name, const std::string& keys) {
    const Configured configured(keys, dialect_of(GetParam()));
    ASSERT_TRUE(configured.findings.errors().empty()) << configured.findings.errors().front().key;
    SqlTable table = configured.factory->options().tables.at(0);
    table.name = scene->name(name);
    table.inbox = table.name + "_inbox";
    scene->options.tables = {table};
    scene->create();
  }
  Delivered sell(std::size_t till, const std::vector<std::string>& sales) {
    scene->options.site = fmt::format("till{}", till);
    std::vector<DueRecord> records;
    records.reserve(sales.size());
    for (const std::string& sale : sales) records.push_back(made_record(100 * till + records.size(), sale));
    return deliver(*scene->target(), records);
  }

  const std::vector<std::string> modes_{"inbox", "insert_ignore"};
  const std::string columns_ =
      "columns = { till = 'site', sum = 'field:sum', note = 'field:note' }\ntypes = { sum = 'decimal(6,2)' }\n";
};
HOLDFAST_BOTH_DATABASES(SqlTills);

TEST_P(SqlTills, KnownKeyWithOtherValues_IsRejected_AndArrivesOnceTheKeyHasTheSite) {
  for (const std::string& mode : modes_) {
    create(mode, fmt::format("{}mode = '{}'{}", columns_, mode, kById));
    ASSERT_EQ(sell(1, {R"({"id":1,"sum":5})", R"({"id":2,"sum":6})", R"({"id":3,"note":"a"})"}).count(delivered), 3U);
    const std::vector<std::string> sales{R"({"id":1,"sum":7})", R"({"id":2,"sum":6.00})",
                                         R"({"id":3,"note":"a","sum":1})", R"({"id":4,"sum":8})",
                                         R"({"id":4,"sum":9})"};
    const Delivered first = sell(2, sales);
    EXPECT_EQ(first.kinds(), (Kinds{rejected, duplicate, rejected, delivered, rejected})) << mode;
    const Outcome conflict = first.outcomes[0].value_or(accepted());
    EXPECT_EQ(conflict.reason, Reason::exists_otherwise);
    EXPECT_NE((conflict.detail + conflict.words).find("column sum"), std::string::npos);
    EXPECT_TRUE(first.outcomes[1].value_or(accepted()).harmless);
    EXPECT_EQ(sell(2, sales).kinds(), (Kinds{rejected, duplicate, rejected, duplicate, rejected})) << mode;
    EXPECT_EQ(scene->query("SELECT sum(sum) FROM @" + mode), "19.00\n");

    SqlTable& table = scene->options.tables[0];
    table.effect_key = EffectKey();
    table.effect_parts = {column_of("effect_key", ColumnSource::site), field_column("id")};
    EXPECT_EQ(sell(2, {sales[0]}).kinds(), Kinds{delivered}) << mode;
    EXPECT_EQ(scene->query("SELECT effect_key FROM @" + mode + " WHERE sum = 7"), "list:till2:1\n");
  }
}

TEST_P(SqlTills, SiteInTheKey_KeepsEqualSalesOfTwoTillsApart) {
  for (const std::string& mode : modes_) {
    create(mode, fmt::format("{}effect_key = ['site', 'field:id']\nmode = '{}'", columns_, mode));
    for (const std::size_t till : {1U, 2U})
      EXPECT_EQ(sell(till, {R"({"id":1,"sum":5})", R"({"id":1,"sum":5})"}).kinds(), (Kinds{delivered, duplicate}));
    EXPECT_EQ(scene->query("SELECT till, sum FROM @" + mode + " ORDER BY 1"), "till1|5.00\ntill2|5.00\n");
  }
}

TEST_P(SqlTills, MayDiffer_ExemptsItsColumns) {
  for (const bool all : {false, true}) {
    create(all ? "all" : "one", columns_ + (all ? "may_differ = ['*']" : "may_differ = ['note']") + kById);
    ASSERT_EQ(sell(1, {R"({"id":1,"sum":5,"note":"a"})"}).kinds(), Kinds{delivered});
    EXPECT_EQ(sell(2, {R"({"id":1,"sum":5,"note":"b"})", R"({"id":1,"sum":6,"note":"a"})"}).count(rejected), !all);
  }
}

TEST_P(SqlTills, TableWithoutFields_ComparesThePayload) {
  create("whole", "columns = { id = 'field:id', body = 'payload' }" + kById);
  ASSERT_EQ(sell(1, {R"({"id":1,"sum":5})"}).kinds(), Kinds{delivered});
  EXPECT_EQ(sell(2, {R"({"id":1,"sum":5})", R"({"id":1,"sum":6})"}).kinds(), (Kinds{duplicate, rejected}));
  create("ids", "columns = { id = 'field:id' }" + kById);
  EXPECT_EQ(sell(1, {R"({"id":1.1})", R"({"id":1.10})"}).kinds(), (Kinds{delivered, rejected}));
}

TEST_P(SqlTills, ConflictInOneElement_WritesNoneOfTheRecord) {
  for (const std::string& mode : modes_) {
    create(mode, fmt::format("{}mode = '{}'{}", kItems, mode, kById));
    ASSERT_EQ(sell(1, {R"({"id":1,"r":[{"v":1}]})"}).kinds(), Kinds{delivered});
    EXPECT_EQ(sell(2, {R"({"id":1,"r":[{"v":2},{"v":3}]})", R"({"id":1,"r":[{"v":1}]})"}).kinds(),
              (Kinds{rejected, duplicate}));
    EXPECT_EQ(scene->query("SELECT v FROM @" + mode), "1\n");
  }
}

}  // namespace
}  // namespace holdfast
