// Finishes the work that a release left in the positions of followed files (tests/fixtures/README.md).
#include <fmt/format.h>
#include <gtest/gtest.h>

#include <fstream>
#include <set>

#include "tests/integration/released/staged_fixture.h"

namespace holdfast {
namespace {

class ReleasedPositionFlags : public StagedFixture {
 protected:
  void SetUp() override {
    ASSERT_NO_FATAL_FAILURE(unpack("position-flags"));
    set_clock(std::chrono::hours(1));
    box.configure(
        {"[[source]]\nname = 'gauge'\ntype = 'directory'\ndirectory = 'logs'\ninclude = ['*.csv']\n"
         "follow = true\nsplit = 'csv'\nquiet = '100ms'\n" +
             api.target("api"),
         kFixtureJournal});
  }
};

TEST_P(ReleasedPositionFlags, EachNewRow_IsSentOnce_AndTheReplacementIsReported) {
  std::ofstream(path("logs/moved.csv")) << "pump,state\n1,0\n2,1\n";
  EXPECT_EQ(run_staged({"sync"}).code, 1);
  // Only now, because a file with both a new inode and a new time is read from its start, whatever its flags.
  std::ofstream(path("logs/level.csv"), std::ios::app) << "4;1.234;d;\r\n";
  EXPECT_TRUE(staged({"sync"})["delivered"].flag());

  const std::multiset<std::string> expected{
      "1",  // the queued message
      fmt::format(R"({{"time":"2026-03-01 10:30:00","note":"{}","level":99}})", std::string(150, 'x')),  // edited
      R"({"time":"2026-03-01 11:00:00","note":"last","level":10})",  // appended before the edit
      R"({"time":"2026-03-01 11:00:00","level":2})",                 // of the replacement
      R"({"pump":1,"state":0})",  // the file that moved away also began with this row
      R"({"pump":2,"state":1})",
      R"({"Row":4,"Level":"1.234","column_3":"d","Level_2":null})",  // because earlier rows have a decimal comma
  };
  std::multiset<std::string> payloads;
  for (const auto& [key, payload] : api.take()) payloads.insert(payload);
  EXPECT_EQ(payloads, expected);
  const std::string alert = alert_text(run_staged({"status"}), "source_file_replaced");
  EXPECT_NE(alert.find("replaced.csv"), std::string::npos) << alert;
}

INSTANTIATE_TEST_SUITE_P(Releases, ReleasedPositionFlags, testing::Values(kRelease050));

}  // namespace
}  // namespace holdfast
