// Checks the fields that version 2 added to the positions of followed files (tests/fixtures/README.md).
#include <gtest/gtest.h>

#include <filesystem>
#include <fstream>
#include <set>

#include "tests/integration/released/staged_fixture.h"

namespace holdfast {
namespace {

class ReleasedPositions : public StagedFixture {
 protected:
  void SetUp() override {
    ASSERT_NO_FATAL_FAILURE(unpack("positions"));
    set_clock(std::chrono::minutes(10));
    box.configure(
        {"[[source]]\nname = 'gauge'\ntype = 'directory'\ndirectory = 'logs'\ninclude = ['*.csv']\n"
         "follow = true\nsplit = 'csv'\nquiet = '100ms'\n"
         "[[source]]\nname = 'timed'\ntype = 'directory'\ndirectory = 'timed'\nfollow = true\nsplit = 'csv'\n"
         "csv = { time = 'time', time_zone = 'Europe/Berlin' }\n" +
             api.target("api"),
         kFixtureJournal});
  }

  void append(const std::string& name, const std::string& text) const {
    std::ofstream(path(name), std::ios::app) << text;
  }
  // Runs holdfast, which must send exactly one row. Returns its key.
  std::string expect_only_row(const std::string& payload) {
    EXPECT_TRUE(staged({"sync"})["delivered"].flag());
    const PayloadsByKey received = api.take();
    EXPECT_EQ(received.size(), 1U) << testing::PrintToString(received);
    if (received.empty()) return "";
    EXPECT_EQ(received.begin()->second, payload);
    return received.begin()->first;
  }
  // The key must also have the id with which the release first sent rows of that file.
  void expect_next_row(const std::string& name, const std::string& payload, int count) {
    const std::string sent = file_text(path("received")), prefix = '/' + name + ':';
    const std::string id = sent.substr(sent.find(prefix) + prefix.size(), 24);
    EXPECT_EQ(expect_only_row(payload), row_key(name, id, payload, count));
  }
};

TEST_P(ReleasedPositions, LaterHeaderAndDecimalComma_StillApply) {
  append("logs/level.csv", "3;1.234;3\n");
  expect_next_row("level.csv", R"({"row":3,"flow":"1.234","level":3})", 3);
}

// A file with both a new inode and a new time is read from its start. Here the first run records the inodes, so the
// header, the decimal mark and the earlier times can only come from the positions.
TEST_P(ReleasedPositions, StoredCsvState_AppliesWithoutANewPass) {
  EXPECT_TRUE(staged({"sync"})["delivered"].flag());
  append("logs/level.csv", "3;1.234;3\n");
  expect_next_row("level.csv", R"({"row":3,"flow":"1.234","level":3})", 3);
  append("timed/autumn.csv", "2025-10-26 02:40,4\n");
  const std::string key = expect_only_row(R"({"time":"2025-10-26 02:40","level":4})");
  EXPECT_EQ(api.header_of(key, "holdfast-header-holdfast-modified"), "2025-10-26T01:40:00.000000000Z");
}

TEST_P(ReleasedPositions, LineBelowAHeader_IsSkippedAsUnits) {
  append("logs/units.csv", "m,km/h,km/h\n2,10,20\n");
  expect_next_row("units.csv", R"({"row":2,"wind":10,"gust":20})", 2);
}

TEST_P(ReleasedPositions, FileThatHadEqualRows_RepeatsAKnownRowAfterARewrite) {
  std::ofstream(path("logs/equal.csv")) << "pump,state\n1,0\n3,0\n2,0\n";
  EXPECT_TRUE(staged({"sync"})["delivered"].flag());
  std::multiset<std::string> payloads;
  for (const auto& [key, payload] : api.take()) payloads.insert(payload);
  EXPECT_EQ(payloads, (std::multiset<std::string>{R"({"pump":2,"state":0})", R"({"pump":3,"state":0})"}));
}

TEST_P(ReleasedPositions, RowInTheRepeatedHour_FollowsTheEarlierRows) {
  append("timed/autumn.csv", "2025-10-26 02:40,4\n");
  const std::string key = expect_only_row(R"({"time":"2025-10-26 02:40","level":4})");
  EXPECT_EQ(api.header_of(key, "holdfast-header-holdfast-modified"), "2025-10-26T01:40:00.000000000Z");
}

// A baseline that was determined again would exclude both copies.
TEST_P(ReleasedPositions, Baseline_AdmitsOnlyTheLaterRotatedCopy) {
  append("logs/old.csv", "row,snow\n");
  append("logs/new.csv", "row,hail\n");
  append("logs/new.csv.1", "row,hail\n1,10\n");
  std::filesystem::last_write_time(path("logs/new.csv.1"),
                                   std::filesystem::last_write_time(path("logs/old.csv.1")) + std::chrono::hours(24));
  expect_only_row(R"({"row":1,"hail":10})");
}

TEST_P(ReleasedPositions, RemovedFile_IsReportedUntilItReturns) {
  const auto alert = [&] { return alert_text(run_staged({"status"}), "source_file_replaced"); };
  EXPECT_NE(alert().find(" removed.csv was removed"), std::string::npos) << alert();
  append("logs/removed.csv", "row,rain\n1,10\n2,10\n");
  expect_next_row("removed.csv", R"({"row":2,"rain":10})", 2);
  EXPECT_EQ(alert(), "");
}

INSTANTIATE_TEST_SUITE_P(Releases, ReleasedPositions, testing::Values(kRelease050));

}  // namespace
}  // namespace holdfast
