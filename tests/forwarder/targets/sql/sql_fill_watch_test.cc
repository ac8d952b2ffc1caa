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
    const DueRecord record = made_record(1, payload);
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

}  // namespace
}  // namespace holdfast
