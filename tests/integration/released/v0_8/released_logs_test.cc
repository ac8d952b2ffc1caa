// Continues the files for which a released directory source made `file:` keys (tests/fixtures/README.md).
#include <fmt/format.h>
#include <gtest/gtest.h>

#include <filesystem>
#include <fstream>
#include <map>
#include <set>

#include "tests/integration/released/staged_fixture.h"

namespace holdfast {
namespace {

class ReleasedLogs : public StagedFixture {
 protected:
  using Payloads = std::multiset<std::string>;

  void SetUp() override {
    ASSERT_NO_FATAL_FAILURE(unpack("logs"));
    set_clock(std::chrono::hours(2));
  }

  void use_directory(const std::string& name, const std::string& keys) {
    box.configure(
        {fmt::format("[[source]]\nname = 'gauge'\ntype = 'directory'\ndirectory = '{}'\nquiet = '100ms'\n{}\n{}", name,
                     keys, api.target("api")),
         kFixtureJournal, path("state-" + name)});
  }
  void append(const std::string& name, const std::string& text) const {
    std::ofstream(path(name), std::ios::app) << text;
  }
  PayloadsByKey sync() {
    run_staged({"sync"});
    return api.take();
  }
  static Payloads payloads(const PayloadsByKey& received) {
    Payloads all;
    for (const auto& [key, payload] : received) all.insert(payload);
    return all;
  }
  // Whether the release sent a key with the same file id.
  bool continues_file(const std::string& key) const {
    return key.starts_with("file:test:gauge:") &&
           file_text(path("received")).find(key.substr(0, key.find('-') + 1)) != std::string::npos;
  }
  static std::string day_rows(int first, int last) {
    std::string rows;
    for (int day = first; day <= last; ++day) rows += fmt::format("2026-02-{0},1\n2026-02-{0},2\n", day);
    return rows;
  }
  void use_claim_in_new_boot() {
    use_directory("drop", "split = 'lines'");
    std::ofstream(path("boot-id")) << "00000000-0000-4000-8000-000000000001\n";
  }
  // A position that cannot be read is replaced by one with another name, and its file's readings keep their keys.
  std::set<std::string> positions(const std::string& name) const {
    std::set<std::string> names;
    for (const auto& entry :
         std::filesystem::directory_iterator(path("state-" + name + "/source-gauge+positions.state"))) {
      if (entry.path().extension() == ".position") names.insert(entry.path().filename());
    }
    return names;
  }
  // Of notes.txt, or empty.
  std::string claim() const {
    for (const auto& entry : std::filesystem::recursive_directory_iterator(path("drop"))) {
      if (entry.path().filename() == "notes.txt") return entry.path();
    }
    return "";
  }

  static constexpr const char* kFollowed = "follow = true\nsplit = 'csv'";
  static constexpr const char* kDropped = "ready = 'renamed'\nsplit = 'csv'";
};

// The new rows are read before the zone is known, so only the positions tell in which hour they lie.
TEST_P(ReleasedLogs, RepeatedHour_ContinuesInBothDirections) {
  const std::set<std::string> released = positions("autumn");
  use_directory("autumn", std::string(kFollowed) + "\ncsv = { time = 'time' }");
  EXPECT_TRUE(sync().empty());  // records the new inodes, which avoids a new pass
  append("autumn/rising.csv", "2025-10-26 02:30,5\n");
  append("autumn/falling.csv", "2025-10-26 02:30,15\n");
  EXPECT_TRUE(sync().empty());
  EXPECT_EQ(staged({"audit"})["taken"].count(), 12U);

  use_directory("autumn", std::string(kFollowed) + "\ncsv = { time = 'time', time_zone = 'Europe/Berlin' }");
  std::map<std::uint64_t, std::string> times;
  for (const auto& [key, payload] : sync())
    times[parse_json(payload).value_or(Json())["n"].count()] = api.minute_of(key).substr(11);
  const std::map<std::uint64_t, std::string> expected{{1, "00:40"},  {2, "00:50"},  {3, "01:10"},  {4, "01:20"},
                                                      {5, "01:30"},  {9, "04:00"},  {10, "03:00"}, {11, "01:20"},
                                                      {12, "01:10"}, {13, "00:50"}, {14, "00:40"}, {15, "00:30"}};
  EXPECT_EQ(times, expected);
  EXPECT_EQ(positions("autumn"), released);
}

TEST_P(ReleasedLogs, UndatedRow_IsSentUnderTheFilesId) {
  use_directory("logs", kFollowed);
  append("logs/undated.csv", "3,on\n");
  const PayloadsByKey received = sync();
  ASSERT_EQ(payloads(received), Payloads{R"({"pump":3,"state":"on"})"});
  EXPECT_TRUE(continues_file(received.begin()->first)) << received.begin()->first;
}

TEST_P(ReleasedLogs, Readings_KeepTheirKeysWithoutThePositions) {
  std::filesystem::remove_all(path("state-logs/source-gauge+positions.state"));
  use_directory("logs", kFollowed);
  EXPECT_EQ(payloads(sync()), (Payloads{R"({"pump":1,"state":"on"})", R"({"pump":2,"state":"off"})"}));
}

// Without its series, the position would give the appended rows keys that no later pass makes again.
TEST_P(ReleasedLogs, RowsWithOnlyADate_ContinueTheirSeries) {
  use_directory("logs", std::string(kFollowed) + "\ninclude = ['days.csv']");
  const std::set<std::string> released = positions("logs");
  EXPECT_TRUE(sync().empty());
  append("logs/days.csv", day_rows(14, 14));
  EXPECT_EQ(sync().size(), 2U);
  EXPECT_EQ(positions("logs"), released);
  std::filesystem::remove_all(path("state-logs/source-gauge+positions.state"));
  EXPECT_EQ(payloads(sync()), Payloads{});
}

// The last row of moved.csv was not sent as a reading, so only its position keeps it from being repeated.
TEST_P(ReleasedLogs, PositionFromTheMiddleOfAFile_ContinuesWhenTheFileReturns) {
  use_directory("logs", kFollowed);
  append("moved.csv", "2026-03-01 10:03:00,4\n");
  replace("logs/moved.csv.1", "moved.csv");
  EXPECT_EQ(payloads(sync()), Payloads{R"({"time":"2026-03-01 10:03:00","flow":4})"});
}

TEST_P(ReleasedLogs, LaterExport_AddsOnlyItsNewDays) {
  use_directory("exports", kDropped);
  append("exports/days.csv", "day,litres\n" + day_rows(12, 14));
  EXPECT_EQ(payloads(sync()), (Payloads{R"({"day":"2026-02-14","litres":1})", R"({"day":"2026-02-14","litres":2})"}));
}

TEST_P(ReleasedLogs, LaterExport_IsRepeatedWithoutTheListOfDays) {
  std::filesystem::remove(path("state-exports/source-gauge+days.state"));
  use_directory("exports", kDropped);
  append("exports/days.csv", "day,litres\n" + day_rows(12, 14));
  EXPECT_EQ(sync().size(), 6U);
}

TEST_P(ReleasedLogs, UndecodedRow_IsDecodedAfterARequeue) {
  use_directory("exports", std::string(kDropped) + "\nencoding = 'windows-1252'");
  staged({"quarantine", "requeue", "reason=unencodable"});
  EXPECT_EQ(payloads(sync()), Payloads{R"({"n":2,"place":"Köln"})"});
}

TEST_P(ReleasedLogs, ClaimThatGrows_KeepsItsId) {
  use_directory("drop", "split = 'lines'");
  std::ofstream(claim(), std::ios::app) << "three\n";
  const PayloadsByKey received = sync();
  ASSERT_EQ(payloads(received), Payloads{"three"});
  EXPECT_TRUE(continues_file(received.begin()->first)) << received.begin()->first;
}

// The new boot has run for longer than the old one, so only the list shows the reboot.
TEST_P(ReleasedLogs, WatchedClaim_IsDeletedAfterAReboot) {
  use_claim_in_new_boot();
  EXPECT_TRUE(sync().empty());
  EXPECT_EQ(claim(), "");
}

TEST_P(ReleasedLogs, WatchedClaim_StaysWithoutTheList) {
  std::filesystem::remove(path("state-drop/source-gauge+watched.state"));
  use_claim_in_new_boot();
  EXPECT_TRUE(sync().empty());
  EXPECT_NE(claim(), "");
}

TEST_P(ReleasedLogs, KeptFileThatWasGrowing_AddsOnlyItsLaterLines) {
  use_directory("card", "keep_files = true\nsplit = 'lines'");
  append("card/open.txt", "ee\nfour\n");
  EXPECT_EQ(payloads(sync()), (Payloads{"three", "four"}));
}

INSTANTIATE_TEST_SUITE_P(Releases, ReleasedLogs, testing::Values("0.8.0"));

}  // namespace
}  // namespace holdfast
