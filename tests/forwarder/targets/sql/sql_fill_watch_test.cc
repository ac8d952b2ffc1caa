// The counts behind column_never_filled: when they warn, and how often they are written.
#include "forwarder/targets/sql/checks/sql_fill_watch.h"

#include <gtest/gtest.h>

#include "tests/forwarder/targets/sql/sql_scene.h"

namespace holdfast {
namespace {

struct StateInMemory : TargetStateStore {
  mutable std::string text;
  mutable unsigned writes = 0;
  bool fails = false;

  std::string read() const override { return text; }
  Result<void> update(const Change& change) const override {
    ++writes;
    std::string changed = change(text);
    if (fails) return Error{ErrorKind::full, "no space"};
    text = std::move(changed);
    return {};
  }
};

// One run of a target whose table has the columns `id` and `temp`.
class WatchedTable {
 public:
  explicit WatchedTable(const std::shared_ptr<StateInMemory>& state, const std::string& path = "temp")
      : tables_{table_with(path)}, watch_(tables_, state, retention_) {}

  void add(int batches, std::string_view payload = R"({"id":1})", const Outcome& outcome = accepted()) {
    add_record(batches, made_record(1, payload), outcome);
  }

  void add_record(int batches, const DueRecord& record, const Outcome& outcome = accepted()) {
    const Delivery delivery{&record, "key"};
    const SqlRow row = std::get<SqlRow>(sql_row(postgres_dialect(), tables_[0], "site", delivery, 0));
    for (; batches > 0; --batches) watch_.note(0, {&row, 1}, {&outcome, 1}, {&delivery, 1});
  }

  std::string finding(std::string_view code = kColumnNeverFilled) const {
    for (const RetentionFinding& one : retention_.findings()) {
      if (one.code == code) return one.text;
    }
    return "";
  }

 private:
  static SqlTable table_with(const std::string& path) {
    SqlTable table;
    table.name = "readings";
    table.columns = {field_column("id"), field_column(path)};
    table.columns[1].name = "temp";
    table.columns[1].source_text = "field:" + path;
    return table;
  }

  const std::vector<SqlTable> tables_;
  RetentionCheck retention_;
  SqlFillWatch watch_;
};

class SqlFillCounts : public testing::Test {
 protected:
  const std::shared_ptr<StateInMemory> state = std::make_shared<StateInMemory>();
  WatchedTable table{state};
};

TEST_F(SqlFillCounts, HundredthNewRow_Warns_AndTheFirstValueEndsThatForGood) {
  table.add(50);
  table.add(1, R"({"id":1,"Temp":2})");
  table.add(48);
  table.add(5, R"({"id":1})", accepted(OutcomeKind::duplicate));
  table.add(5, R"({"temp":1})", rejected(Reason::exists_otherwise));
  EXPECT_EQ(table.finding(), "");
  table.add(1);
  EXPECT_EQ(table.finding(),
            "column temp of table readings has had no value from `field:temp` in 100 rows or more (the payload has no "
            "field `temp`; found `Temp`); correct `columns`, or list the column in `rarely_filled`");
  EXPECT_EQ(WatchedTable(state).finding(), table.finding());
  EXPECT_EQ(WatchedTable(state, "Temp").finding(), "");
  table.add(500);
  table.add(1, R"({"temp":1})");
  EXPECT_EQ(table.finding(), "");
  WatchedTable restarted(state);
  restarted.add(500);
  EXPECT_EQ(restarted.finding(), "");
  EXPECT_EQ(state->writes, 101U);
}

TEST_F(SqlFillCounts, CorrectMapping_IsWrittenOnce) {
  for (int run = 0; run < 3; ++run) WatchedTable(state).add(200, R"({"id":1,"temp":2})");
  EXPECT_EQ(state->writes, 1U);
}

TEST_F(SqlFillCounts, TwoProcesses_ShareCountsAndValues) {
  WatchedTable other(state);
  other.add(50);
  table.add(50);
  EXPECT_NE(table.finding(), "");
  other.add(1, R"({"temp":1})");
  table.add(1);
  EXPECT_EQ(table.finding(), "");
}

TEST_F(SqlFillCounts, FailedSave_IsReported_AndLosesNoCount) {
  state->fails = true;
  table.add(99);
  EXPECT_EQ(table.finding(), "");
  EXPECT_TRUE(table.finding("column_counts_unsaved").ends_with("no space"));
  state->fails = false;
  table.add(1);
  EXPECT_EQ(table.finding("column_counts_unsaved"), "");
  EXPECT_NE(WatchedTable(state).finding(), "");
}

TEST_F(SqlFillCounts, StoredFormat_IsRead_BesideDamagedLines) {
  state->text = "\xff\t\n\nreadings\tid\t\t4000000000\t\nreadings\ttemp\tfield:temp\t100\ta cause\nread";
  const std::string warning = WatchedTable(state).finding();
  EXPECT_TRUE(warning.starts_with("column temp ")) << warning;
  EXPECT_NE(warning.find("(a cause)"), std::string::npos) << warning;
}

constexpr const char* kBeforeRename = R"({"id":1,"temp":21,"by":"a"})";
constexpr const char* kAfterRename = R"({"id":1,"celsius":21,"by":"a"})";
constexpr const char* kWithoutTemp = R"({"id":1,"by":"a"})";

TEST_F(SqlFillCounts, RenamedField_Warns_UntilItReturnsOrTheMappingChanges) {
  table.add(450, kBeforeRename);
  table.add(50, R"({"id":1,"temp":21,"celsius":21})");
  table.add(50, kAfterRename);
  table.add(3, kWithoutTemp);
  table.add(46, kAfterRename);
  EXPECT_EQ(table.finding(), "");
  table.add(1, kAfterRename);
  EXPECT_TRUE(
      table.finding().starts_with("column temp of table readings has had no value from `field:temp` in the last"));
  table.add(500, kWithoutTemp);
  EXPECT_NE(WatchedTable(state).finding(), "");
  EXPECT_EQ(WatchedTable(state, "celsius").finding(), "");
  table.add(1, kBeforeRename);
  EXPECT_EQ(table.finding() + WatchedTable(state).finding(), "");
}

TEST_F(SqlFillCounts, RenamedField_IsFoundAcrossShortRuns) {
  for (int run = 0; run < 30; ++run) WatchedTable(state).add(5, run < 10 ? kBeforeRename : kAfterRename);
  EXPECT_NE(WatchedTable(state).finding(), "");
}

TEST_F(SqlFillCounts, RenamedField_IsFoundAtOneSiteOfMany) {
  for (int row = 0; row < 150; ++row) {
    table.add_record(1, relayed_from("a", made_record(1, kBeforeRename)));
    table.add_record(1, relayed_from("b", made_record(1, R"({"id":1,"other":1})")));
    table.add_record(1, relayed_from("c", made_record(1, row < 50 ? kBeforeRename : kAfterRename)));
  }
  EXPECT_NE(WatchedTable(state).finding().find("of site c"), std::string::npos);
}

TEST_F(SqlFillCounts, SparseOrPausingField_DoesNotWarn) {
  using Runs = std::vector<std::pair<int, const char*>>;
  for (const Runs& runs : {Runs{{450, kBeforeRename}, {500, kWithoutTemp}, {500, kAfterRename}},
                           Runs{{450, kBeforeRename}, {1, kAfterRename}, {500, kWithoutTemp}},
                           Runs{{450, kBeforeRename}, {500, R"({"id":1,"temp":NaN,"error":1})"}},
                           Runs{{5, kAfterRename}, {450, kBeforeRename}, {500, kAfterRename}},
                           Runs{{3, kBeforeRename}, {500, kAfterRename}}}) {
    WatchedTable fresh(std::make_shared<StateInMemory>());
    for (const auto& [rows, payload] : runs) fresh.add(rows, payload);
    EXPECT_EQ(fresh.finding(), "") << runs[1].first << runs[1].second;
  }
}

TEST_F(SqlFillCounts, FieldThatHasComeBack_IsOptional_AlsoAfterARestart) {
  for (const std::string site : {"", "other"}) {
    for (const int first_absence : {20, 150}) {
      const auto kept = std::make_shared<StateInMemory>();
      const auto run = [&](int absence, const char* without) {
        WatchedTable one(kept);
        for (const auto& [rows, payload] : {std::pair(50, kBeforeRename), {absence, without}, {1, kBeforeRename}}) {
          const DueRecord record = made_record(1, payload);
          one.add_record(rows, site.empty() ? record : relayed_from(site, record));
          EXPECT_TRUE(rows == first_absence || one.finding().empty()) << site << first_absence << payload;
        }
      };
      run(first_absence, R"({"id":1,"error":"no fix"})");
      run(500, R"({"id":1,"error":"no fix"})");
      run(500, R"({"id":1,"warning":7})");
    }
  }
}

TEST_F(SqlFillCounts, StoredHistory_TellsARegularFieldFromAnOptionalOne) {
  for (const std::string word : {"0", "?"}) {
    state->text = "readings\ttemp\tfield:temp\tfilled\t\n#fields\t2056556060\t\t0 " + word + " \n";
    WatchedTable restarted(state);
    restarted.add(100, kAfterRename);
    EXPECT_EQ(restarted.finding().empty(), word == "?");
  }
}

TEST_F(SqlFillCounts, FieldThatOnlyPausedOrSkippedAHeartbeat_CanStillBeRenamed) {
  for (const auto& [rows, payload] : {std::pair(500, kWithoutTemp), {3, R"({"id":1,"uptime":7})"}}) {
    WatchedTable fresh(std::make_shared<StateInMemory>());
    fresh.add(50, kBeforeRename);
    fresh.add(rows, payload);
    fresh.add(50, kBeforeRename);
    fresh.add(100, kAfterRename);
    EXPECT_NE(fresh.finding(), "") << payload;
  }
}

TEST_F(SqlFillCounts, AlternatingFields_CauseFewWrites) {
  for (int row = 0; row < 2000; ++row) table.add(1, row % 2 == 0 ? kBeforeRename : kAfterRename);
  EXPECT_EQ(table.finding(), "");
  EXPECT_LE(state->writes, 135U);
}

}  // namespace
}  // namespace holdfast
