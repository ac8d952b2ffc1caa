// Checks the fields that version 3 added to positions (tests/fixtures/README.md).
#include <gtest/gtest.h>

#include <fstream>

#include "tests/integration/released/staged_fixture.h"

namespace holdfast {
namespace {

class ReleasedHeadings : public StagedFixture {
 protected:
  void SetUp() override {
    ASSERT_NO_FATAL_FAILURE(unpack("headings"));
    set_clock(std::chrono::minutes(10));
    box.configure(
        {"[[source]]\nname = 'gauge'\ntype = 'directory'\ndirectory = 'logs'\n"
         "follow = true\nsplit = 'csv'\nquiet = '100ms'\n" +
             api.target("api"),
         kFixtureJournal});
  }

  PayloadsByKey sync() {
    run_staged({"sync"});
    return api.take();
  }
  // Its key has the id with which the release sent the rows of that file.
  PayloadsByKey::value_type row(const std::string& name, const std::string& payload, int count) const {
    const std::string sent = file_text(path("received")), prefix = '/' + name + ':';
    return {row_key(name, sent.substr(sent.find(prefix) + prefix.size(), 24), payload, count), payload};
  }
};

TEST_P(ReleasedHeadings, RewriteWithTheSameTitle_SendsOnlyTheChangedRow) {
  std::ofstream(path("logs/sales.csv")) << "Sales of Monday\nitem,sold\nTea,4\nCake,3\n";
  EXPECT_EQ(sync(), PayloadsByKey{row("sales.csv", R"({"item":"Cake","sold":3})", 3)});
}

TEST_P(ReleasedHeadings, RewriteWithAnotherTitle_SendsEqualRows) {
  std::ofstream(path("logs/sales.csv")) << "Sales of Friday\nitem,sold\nTea,4\nCake,2\n";
  EXPECT_EQ(sync(), (PayloadsByKey{row("sales.csv", R"({"item":"Tea","sold":4})", 3),
                                   row("sales.csv", R"({"item":"Cake","sold":2})", 4)}));
}

TEST_P(ReleasedHeadings, RewriteWithAnotherTitle_IsAWarningOfSync) {
  std::ofstream(path("logs/sales.csv")) << "Sales of Friday\nitem,sold\nTea,4\nCake,2\n";
  const auto run = run_staged_as_text({"sync"});
  EXPECT_EQ(run.code, 0) << run.err;
  for (const char* part : {"warning (source_position_damaged)", "sales.csv", "rows_are_unique"})
    EXPECT_NE(run.out.find(part), std::string::npos) << run.out;
}

TEST_P(ReleasedHeadings, RewriteWithAnotherTitle_RepeatsNoRow_IfRowsAreUnique) {
  std::string config = file_text(box.config_file());
  std::ofstream(box.config_file()) << config.insert(config.find("follow = "), "rows_are_unique = true\n");
  std::ofstream(path("logs/sales.csv")) << "Sales until Friday\nitem,sold\nCake,2\nSoup,1\n";
  EXPECT_EQ(sync(), PayloadsByKey{row("sales.csv", R"({"item":"Soup","sold":1})", 3)});
}

// The first run records the new inode, so the second does not read the earlier row.
TEST_P(ReleasedHeadings, DecimalPoint_StillApplies) {
  EXPECT_TRUE(sync().empty());
  std::ofstream(path("logs/level.csv"), std::ios::app) << "2;1,500\n";
  EXPECT_EQ(sync(), PayloadsByKey{row("level.csv", R"({"row":2,"level":"1,500"})", 2)});
}

TEST_P(ReleasedHeadings, RowAfterACrashAndARewrite_SkipsTheKeysThatMayBeUsed) {
  std::ofstream(path("logs/crash.csv")) << "pump,state\n2,0\n";
  EXPECT_EQ(sync(), PayloadsByKey{row("crash.csv", R"({"pump":2,"state":0})", 8192 + 3)});
}

INSTANTIATE_TEST_SUITE_P(Releases, ReleasedHeadings, testing::Values(kRelease060));

}  // namespace
}  // namespace holdfast
