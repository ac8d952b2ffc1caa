// Which removals and truncations of followed files are losses, on a disk whose times the test controls.
#include "forwarder/encoding/dropped_file.h"
#include "tests/appliance/intake/sources/directory/followed_logs.h"
#include "tests/appliance/intake/sources/directory/logger_disk.h"

namespace holdfast {
namespace {

using namespace std::chrono_literals;

struct TimedLogs : FollowedLogs {
  TimedLogs() {
    open_other_disk = [this] { return logger.open(); };
  }
  void log(const std::string& path, const std::string& text) {
    clock.advance(1h + 1ms);
    logger.append(path, text);
  }
  // Runs until no file waits for `quiet`, and stops. Returns the alerts.
  std::string sync() {
    for (const Nanoseconds pause : {1s, 31s, 31s}) after(pause);
    std::string found = alerts();
    source.reset();
    return found;
  }

  LoggerDisk logger{clock, "ext4"};
};

// Appends to the paths in turn, from the time `start` and with a `pause` after each. Removes the first during a stop.
bool is_removal_reported(const std::vector<std::string>& paths, std::optional<Nanoseconds> start = {},
                         Nanoseconds pause = {}) {
  TimedLogs logs;
  if (start) logs.clock.set_wall(*start);
  for (const std::string& path : paths) {
    logs.log(path, path + '\n');
    logs.clock.advance(pause);
  }
  EXPECT_EQ(logs.sync(), "");
  logs.logger.remove(paths.front());
  return !logs.sync().empty();
}

Nanoseconds midnight_of(std::chrono::month_day day) {
  return std::chrono::sys_days(2026y / day).time_since_epoch();
}

TEST(FollowRemoval, LaterFileOfAnotherLogger_DoesNotHideIt) {
  EXPECT_TRUE(is_removal_reported({"pump.log", "valve.log"}));
  EXPECT_TRUE(is_removal_reported({"pump.log", "2026-03-02.log"}));
  EXPECT_TRUE(is_removal_reported({"north/0302.csv", "south/0303.csv"}));
  EXPECT_TRUE(is_removal_reported({"station1/log", "station2/log"}));
  EXPECT_TRUE(is_removal_reported({"sensor101/log", "sensor102/log"}));
  EXPECT_TRUE(is_removal_reported({"sensor-101/log", "sensor-102/log"}));
  EXPECT_TRUE(is_removal_reported({"101/log", "102/log"}));
  EXPECT_TRUE(is_removal_reported({"01/0302.csv", "02/0303.csv"}));
  EXPECT_TRUE(is_removal_reported({"1/log", "2/log"}));
  EXPECT_TRUE(is_removal_reported({"pump-01/0302.csv", "pump-02/0303.csv"}));
  EXPECT_TRUE(is_removal_reported({"north-Mon", "south-Tue"}));
  EXPECT_TRUE(is_removal_reported({"north-0302", "south-0302", "north-0302", "south-0302", "south-0303"}));
}

TEST(FollowRemoval, LaterFileOfTheSameLogger_MakesItHousekeeping) {
  for (const auto& [first, next] : {std::pair("2026/Dec/31.csv", "2027/Jan/01.csv"),
                                    {"02/28.csv", "03/01.csv"},
                                    {"März/31", "April/01"},
                                    {"Okt.csv", "Dezember.csv"},
                                    {"RainMonday.csv", "RainTuesday.csv"},
                                    {"MO.CSV", "DI.CSV"},
                                    {"log.csv", "log1.csv"},
                                    {"week9/Sun", "week10/Mon"},
                                    {"export-0302/a", "export-0303/a"},
                                    {"rain-02/28", "rain-03/01"},
                                    {"2026/north-101/log", "2026/north-102/log"},
                                    {"Mar/01/log", "Mar/02/log"},
                                    {"02/28/1400.csv", "03/01/1400.csv"},
                                    {"0302-bolts", "0303-nuts"}})
    EXPECT_FALSE(is_removal_reported({first, next})) << first;
}

TEST(FollowRemoval, NumberOfADirectory_IsADate_OnlyIfItsFileWasWrittenThen) {
  using namespace std::chrono;
  const Nanoseconds day_101 = midnight_of(April / 11);
  for (const std::string prefix : {"", "north-"}) {
    const std::vector<std::string> paths{prefix + "101/log", prefix + "102/log"};
    for (const hours late : {-12h, 0h, 23h, 47h}) EXPECT_FALSE(is_removal_reported(paths, day_101 + late, 24h));
    for (const hours late : {-72h, 72h}) EXPECT_TRUE(is_removal_reported(paths, day_101 + late, 24h));
    EXPECT_TRUE(is_removal_reported(paths, day_101, days(7))) << "only the first number agrees";
    EXPECT_TRUE(is_removal_reported({paths[0], paths[0], paths[0], paths[0], paths[1]}, day_101 - 72h, 24h))
        << "the first was written for days";
  }
  EXPECT_FALSE(is_removal_reported({"north-365/log", "north-001/log"}, midnight_of(December / 31), 24h));
  EXPECT_FALSE(is_removal_reported({"28/log", "01/log"}, midnight_of(February / 28), 24h));
  EXPECT_FALSE(is_removal_reported({"03/2026-03-31.csv", "04/2026-04-01.csv"}, midnight_of(March / 31), 24h));
  EXPECT_FALSE(is_removal_reported({"sensor-101/1.csv", "sensor-101/2.csv"}, day_101, days(7))) << "one logger";
}

TEST(FollowRemoval, EmptyFileWhoseInodeIsReused_IsReported_UnlessItWasMoved) {
  for (const bool is_moved : {true, false}) {
    TimedLogs logs;
    LoggerDisk share(logs.clock, "nfs");
    logs.open_other_disk = [&] { return share.open(); };
    share.write("14/log", "");
    logs.sync();
    share.append("14/log", readings(1, 1));
    if (is_moved) {
      share.rename("14/log", "14/done/log");
    } else {
      share.remove("14/log");
      share.write("15/log", "");
    }
    EXPECT_EQ(logs.sync().empty(), is_moved);
    EXPECT_EQ(logs.stored, is_moved ? readings(1, 1) : "");
  }
}

TEST(FollowRemoval, CopyOfAnUndatedFile_IsNoLoss_AndContinuesItIfItsNameIsRelated) {
  for (const std::string copy : {"done/rain.csv", "rain-old.csv", "saved.csv"}) {
    for (const bool stops : {true, false}) {
      TimedLogs logs;
      logs.options.loggers = Loggers::one;
      logs.log("done/earlier.csv", "");
      logs.log("rain.csv", readings(1, 3));
      stops ? logs.sync() : logs.after();
      logs.log(copy, readings(1, 4));
      logs.logger.remove("rain.csv");
      EXPECT_EQ(logs.sync(), "") << copy;
      EXPECT_EQ(logs.stored, (copy == "saved.csv" ? readings(1, 3) : "") + readings(1, 4)) << copy;
    }
  }
}

TEST(FollowRemoval, NextFileOfASeriesWithEqualText_IsNoCopy) {
  for (const char* next : {"Tue.csv", "south/Tue.csv", "south/Mon.csv"}) {
    TimedLogs logs;
    if (next == std::string("south/Mon.csv")) logs.options.loggers = Loggers::several;  // placed like "done/Mon.csv"
    logs.log("south/Sun.csv", "");
    logs.log("south/Sun.csv", "00:00 5\n");
    logs.log("Mon.csv", readings(1, 3));
    logs.sync();
    logs.log(next, readings(1, 3));
    logs.logger.remove("Mon.csv");
    EXPECT_PRED_FORMAT2(testing::IsSubstring, "source_file_replaced", logs.sync()) << next;
    EXPECT_EQ(logs.stored, "00:00 5\n" + readings(1, 3) + readings(1, 3)) << next;
  }
}

TEST(FollowRemoval, FileThatSharesOnlyConstantValues_IsNoCopy) {
  const std::string dry = "00:00,0\n01:00,0\n02:00,0\n03:00,0\n";
  for (const char* next : {"0303-nuts.csv", "south/0302-bolts.csv"}) {
    TimedLogs logs;
    logs.log("0302-bolts.csv", dry);
    logs.sync();
    logs.log(next, dry);
    logs.logger.remove("0302-bolts.csv");
    EXPECT_PRED_FORMAT2(testing::IsSubstring, "source_file_replaced", logs.sync()) << next;
    EXPECT_EQ(logs.stored, dry + dry) << next;
  }
}

TEST(FollowRemoval, SecondCopytruncateAtEveryStepOfAScan_IsNoLoss) {
  for (const auto& [include, first] : {std::pair("log", 0), {"log", 2}, {"*", 0}, {"*", 2}}) {
    bool was_truncated = true;
    for (int step = 1; was_truncated; ++step) {
      SCOPED_TRACE(fmt::format("include {}, {} rows read, step {}", include, first, step));
      TimedLogs logs;
      logs.options.include = {include};
      logs.log("log", readings(1, first));
      logs.after();
      logs.log("log.2", readings(1, 3));
      logs.logger.write("log", "");
      logs.log("log", readings(4, 6));
      logs.log("log.1", readings(4, 6));
      int lookups = 0;
      logs.logger.before_lookup = [&] {
        if (++lookups == step) logs.logger.write("log", "");
      };
      logs.after();
      was_truncated = lookups >= step;
      EXPECT_EQ(logs.sync(), "");
      EXPECT_EQ(logs.stored.size(), readings(1, 6).size()) << logs.stored;
    }
  }
}

TEST(FollowRemoval, UnstoredLineBetweenTheCopyAndTheTruncation_IsReported) {
  TimedLogs logs;
  logs.log("log", readings(1, 2));
  logs.after();
  logs.log("log.1", readings(1, 2));
  logs.logger.append("log", readings(3, 3));
  logs.pause_for(1s);
  logs.logger.write("log", "");
  EXPECT_TRUE(logs.sync().starts_with("source_file_lost"));
  EXPECT_EQ(logs.stored, readings(1, 2));
}

std::string without_ending(std::string text) {
  text.pop_back();
  return text;
}

struct UploadCase {
  const char* disk;
  bool stops, renames;
};

// Each way in which a file is overwritten, while holdfast runs or between runs.
class FollowUpload : public testing::TestWithParam<UploadCase>, protected FollowedLogs {
 protected:
  FollowUpload() {
    open_other_disk = [this] { return logger.open(); };
    options.rows_are_unique = false;
  }
  void put(const std::string& path, const std::string& text) {
    clock.advance(10min + 1ms);
    logger.write(GetParam().renames ? "upload.part" : path, text);
    if (GetParam().renames) logger.rename("upload.part", path);
  }
  // Returns whether a file is reported as lost afterwards.
  bool settle() {
    for (const Nanoseconds pause : {1s, 31s, 31s}) after(pause);
    const bool is_lost = has_alert("source_file_lost");
    reported = alerts();
    if (GetParam().stops) source.reset();
    return is_lost;
  }
  bool upload(const std::string& text) {
    put("log", text);
    return settle();
  }

  LoggerDisk logger{clock, GetParam().disk};
  std::string reported;
};

INSTANTIATE_TEST_SUITE_P(Ways, FollowUpload,
                         testing::Values(UploadCase{"ext4", false, false}, UploadCase{"ext4", false, true},
                                         UploadCase{"ext4", true, false}, UploadCase{"ext4", true, true},
                                         UploadCase{"nfs", false, false}, UploadCase{"nfs", false, true}));

TEST_P(FollowUpload, WaitingLineOfAFinishedFile_IsSent) {
  split_csv();
  put("1000.csv", "Time,V\n2026-03-02 10:00,1\n2026-03-02 10:05,2");
  put("1010.csv", "Time,V\n2026-03-02 10:10,3");
  put("1020.csv", "Time,V\n2026-03-02 10:20,4\nEND");
  put("1030.csv", "Time,V\n2026-03-02 10:30,5\n");
  EXPECT_FALSE(settle());
  for (const char* name : {"1000.csv", "1010.csv", "1020.csv"}) logger.remove(name);
  EXPECT_FALSE(settle());
  EXPECT_EQ(std::ranges::count(stored, '\n'), 5);
}

TEST_P(FollowUpload, WaitingLineOfARemovedFile_IsReported) {
  split_csv();
  put("east.csv", "Time,V\n2026-03-02 10:00,1\n2026-03-02 10:05,2");
  put("north.csv", "Time,V\n2026-03-02 10:10,3");
  put("south.csv", "Time,V\n2026-03-02 10:20,4\nEND");
  put("west.csv", "Time,V\n2026-03-02 10:30,5\n");
  EXPECT_FALSE(settle());
  for (const char* name : {"east.csv", "north.csv", "south.csv"}) logger.remove(name);
  EXPECT_TRUE(settle());
  EXPECT_TRUE(settle());
  EXPECT_TRUE(reported.starts_with("source_file_lost: north.csv, east.csv was") ||
              reported.starts_with("source_file_lost: east.csv, north.csv was"))
      << reported;
  EXPECT_EQ(std::ranges::count(stored, '\n'), 3);
}

TEST_P(FollowUpload, WaitingLineOfAReplacedFile_IsReported) {
  EXPECT_FALSE(upload(without_ending(dated(1, 5))));
  EXPECT_TRUE(upload(without_ending(dated(6, 8))));
  EXPECT_EQ(stored, dated(1, 4) + dated(6, 7));
}

TEST_P(FollowUpload, OnlyLineOfAReplacedFile_IsReported) {
  EXPECT_FALSE(upload("level 10.5"));
  EXPECT_FALSE(upload("level 9.5")) << "it may be the same upload, broken off earlier";
  EXPECT_TRUE(upload("level 9.6"));
}

TEST_P(FollowUpload, BrokenUploadThatIsRepeatedWhole_SendsNoFragment_AndReportsNothing) {
  const std::string whole = dated(1, 9);
  for (const std::size_t size : {std::size_t{7}, whole.size() - 30, whole.size() - 35, std::size_t{25}, whole.size()}) {
    upload(whole.substr(0, size));
    EXPECT_FALSE(reported.starts_with("source_file_lost")) << size;
  }
  EXPECT_EQ(stored, whole);
}

TEST_P(FollowUpload, BrokenUploadThatIsRemovedAndRepeated_LeavesNoAlert) {
  upload(dated(1, 3) + "2026-03-01 1");
  logger.remove("log");
  if (!GetParam().stops) after();
  logger.write("log", dated(1, 5) + "2026-03-01 1");
  EXPECT_FALSE(settle());
  logger.remove("log");
  EXPECT_TRUE(settle());
  upload(dated(1, 7));
  EXPECT_EQ(reported, "");
  EXPECT_EQ(stored, dated(1, 7));
}

TEST_P(FollowUpload, WaitingLineThatTheNextWindowHas_ArrivesWithoutAnAlert) {
  for (const auto& [first, last] : {std::pair(1, 5), {3, 6}, {5, 6}, {5, 12}, {11, 13}}) {
    upload(without_ending(dated(first, last)));
    EXPECT_EQ(reported, "") << first;
  }
  EXPECT_EQ(stored, dated(1, 12));
}

TEST_P(FollowUpload, StoredRowOrFooterWithoutAnEnding_IsNoLoss) {
  split_csv();
  const auto row = [](int n) { return fmt::format("\n2026-03-02 10:0{},{}", n, n); };
  EXPECT_FALSE(upload("Time,V" + row(2) + row(1) + "\nReceived 2 records"));
  EXPECT_FALSE(upload("Time,V" + row(3) + row(2) + row(1) + "\nReceived 3 records"));
  for (int n = 4; n < 8; ++n) EXPECT_FALSE(upload("Time,V" + row(n) + row(n - 1) + row(n - 2))) << n;
  EXPECT_EQ(std::ranges::count(stored, '\n'), 7);
}

TEST_P(FollowUpload, TotalBelowAGrowingExport_IsNoLoss) {
  for (const int rows : {3, 5, 6}) EXPECT_FALSE(upload(dated(1, rows) + fmt::format("Total,{}", rows))) << rows;
  EXPECT_FALSE(upload(dated(1, 8) + "\nTotal,8"));
  put("log", "");  // the export is seen while it is written
  after();
  EXPECT_FALSE(upload(dated(1, 9) + "\nTotal,9"));
  EXPECT_EQ(stored, dated(1, 9));
}

TEST_P(FollowUpload, WaitingRowThatAGrowingExportOmits_IsReported) {
  EXPECT_FALSE(upload(without_ending(dated(1, 4))));
  EXPECT_TRUE(upload(dated(1, 3) + without_ending(dated(5, 7))));
}

TEST_P(FollowUpload, UndatedWaitingRowOfAReplacedFile_IsReported) {
  EXPECT_FALSE(upload("Item,N\nTea,4\nJam,1\nCake,2"));
  EXPECT_TRUE(upload("Item,N\nTea,4\nJam,3\nMilk,1\nCake,5"));
}

TEST(FollowRemoval, WaitingLineInUtf16_IsFoundAgain) {
  const auto in_utf16 = [](const std::string& text) {
    std::string wide = "\xff\xfe";
    for (const char c : text) wide += {c, '\0'};
    return wide;
  };
  TimedLogs logs;
  for (const auto& [first, last] : {std::pair(1, 3), {1, 4}, {3, 6}, {9, 12}}) {
    logs.log("log", "");
    logs.logger.write("log", in_utf16(without_ending(dated(first, last))));
    EXPECT_EQ(logs.sync().starts_with("source_file_lost"), first == 9) << first << ' ' << last;
  }
}

TEST(FollowRemoval, PowerLossAtEveryStep_KeepsTheAlertOfAWaitingLine) {
  for (const bool is_replaced : {false, true}) {
    bool was_cut = true;
    for (std::uint64_t step = 1; was_cut && !HasFailure(); ++step) {
      TimedLogs logs;
      logs.log("log", without_ending(dated(1, 3)));
      logs.sync();
      logs.logger.remove("log");
      if (is_replaced) logs.log("log", dated(2, 2) + dated(4, 6));
      logs.state.fail_at(logs.state.steps() + step, {FaultKind::power_cut});
      logs.after();
      was_cut = logs.state.power_is_off();
      logs.kill();
      EXPECT_TRUE(logs.sync().starts_with("source_file_lost")) << is_replaced << ", step " << step;
    }
  }
}

// The file comes back unchanged, as when its card was absent, and is removed again.
TEST(FollowRemoval, PowerLossAtEveryStep_WithdrawsNoAlertOfAWaitingLineForGood) {
  bool was_cut = true;
  for (std::uint64_t step = 1; was_cut && !HasFailure(); ++step) {
    TimedLogs logs;
    logs.log("log", without_ending(dated(1, 3)));
    logs.sync();
    logs.logger.remove("log");
    logs.sync();
    logs.log("log", without_ending(dated(1, 3)));
    logs.state.fail_at(logs.state.steps() + step, {FaultKind::power_cut});
    logs.after();
    was_cut = logs.state.power_is_off();
    logs.kill();
    logs.logger.remove("log");
    EXPECT_TRUE(logs.sync().starts_with("source_file_lost")) << "step " << step;
  }
}

std::string rain_rows(bool is_dry) {
  std::string text;
  for (int hour = 10; hour < 16; ++hour) text += fmt::format("2026-03-02,{}:00:00,{}\n", hour, is_dry ? 0 : hour % 5);
  return text;
}

constexpr const char* kSentAgain = "may be another logger's file, so they are sent again";
constexpr const char* kNotSentAgain = "was taken for its copy, so they were not sent again";

enum class NorthsFile : std::uint8_t { removed_earlier, removed, overwritten };

// South uploads a file that equals north's. Returns the alerts.
std::string upload_twins(TimedLogs& logs, const std::string& north, const std::string& south, NorthsFile change,
                         unsigned variant) {
  const bool stops = (variant & 1U) != 0, is_dry = (variant & 2U) != 0, keeps_time = (variant & 4U) != 0;
  const auto upload = [&](const std::string& path) {
    logs.log(path, rain_rows(is_dry));
    if (keeps_time) logs.logger.stamp(path).modified_ns = Nanoseconds(midnight_of(std::chrono::March / 3)).count();
  };
  upload(north);
  stops ? logs.sync() : logs.after();
  change == NorthsFile::overwritten ? logs.logger.write(north, "") : logs.logger.remove(north);
  if (change == NorthsFile::removed_earlier) stops ? logs.sync() : logs.after();
  upload(south);
  return logs.sync();
}

TEST(FollowRemoval, EqualFileOfAnotherLogger_IsSentUnderItsOwnPath_OrNamedInAWarning) {
  // Without `loggers`, the layout of some is also that of an archive.
  enum class Skipped : std::uint8_t { never, if_overwritten, always };
  for (const auto& [north, south, skipped] : {std::tuple("north/0302.csv", "south/0302.csv", Skipped::never),
                                              {"north/rain.csv", "south/rain.csv", Skipped::never},
                                              {"gauge1.csv", "gauge2.csv", Skipped::never},
                                              {"north-0302.csv", "south-0302.csv", Skipped::if_overwritten},
                                              {"north.csv", "south.csv", Skipped::if_overwritten},
                                              {"rain.csv", "south/rain.csv", Skipped::always}}) {
    for (const NorthsFile change : {NorthsFile::removed_earlier, NorthsFile::removed, NorthsFile::overwritten}) {
      for (unsigned variant = 0; variant < 16; ++variant) {
        SCOPED_TRACE(fmt::format("{}, change {}, variant {}", north, static_cast<int>(change), variant));
        const bool is_stated = (variant & 8U) != 0;
        TimedLogs logs;
        if (is_stated) logs.options.loggers = Loggers::several;
        const std::string alerts = upload_twins(logs, north, south, change, variant);
        const std::string rows = rain_rows((variant & 2U) != 0);
        const bool passes_for_a_copy = (variant & 2U) == 0 && change != NorthsFile::removed_earlier;
        if (!is_stated && (passes_for_a_copy || skipped == Skipped::always ||
                           (skipped == Skipped::if_overwritten && change == NorthsFile::overwritten))) {
          EXPECT_EQ(logs.stored, rows);
          EXPECT_PRED_FORMAT2(testing::IsSubstring,
                              fmt::format("{} has the rows of {}, and {}", south, north, kNotSentAgain), alerts);
          continue;
        }
        EXPECT_EQ(logs.stored, rows + rows);
        EXPECT_EQ(find_header(logs.latest, kPathHeader), std::string("/") + south);
        EXPECT_EQ(alerts.find("`loggers = ") == std::string::npos, is_stated) << alerts;
      }
    }
  }
}

TEST(FollowRemoval, EqualFileUnderANameThatHadItsOwnRows_IsSent) {
  for (const bool was_removed : {false, true}) {
    TimedLogs logs;
    logs.log("south.csv", dated(1, 2));
    logs.log("north.csv", rain_rows(false));
    logs.sync();
    if (was_removed) logs.logger.remove("south.csv");
    logs.sync();
    logs.clock.advance(1h);
    logs.logger.write("south.csv", rain_rows(false));
    logs.logger.write("north.csv", "");
    EXPECT_PRED_FORMAT2(testing::IsSubstring, kSentAgain, logs.sync());
    EXPECT_EQ(logs.stored, dated(1, 2) + rain_rows(false) + rain_rows(false));
    EXPECT_EQ(find_header(logs.latest, kPathHeader), "/south.csv");
  }
}

TEST(FollowRemoval, FileThatOneLoggerArchivesByCopyingEachDay_RepeatsNothing) {
  for (const auto& [log, copy] : {std::pair("live/030{}.csv", "archive/030{}.csv"),
                                  {"live/log.csv", "archive/log.csv"},
                                  {"current.csv", "previous.csv"},
                                  {"current.csv", "2026-03-0{}.csv"},
                                  {"logger1.csv", "previous.csv"},
                                  {"CR1000_Table1.csv", "old_Table1.csv"}}) {
    for (unsigned variant = 0; variant < 12; ++variant) {
      SCOPED_TRACE(fmt::format("{} to {}, variant {}", log, copy, variant));
      const bool stops = (variant & 1U) != 0, truncates = (variant & 2U) != 0, is_dry = (variant & 4U) != 0;
      TimedLogs logs;
      const bool is_stated = variant < 8;  // varied values need no key
      if (is_stated) logs.options.loggers = Loggers::one;
      const auto settle = [&] {
        const std::string alerts = stops ? logs.sync() : (logs.after(), logs.after(31s), logs.alerts());
        const bool asks_for_the_key =
            std::ranges::count(alerts, '\n') == 1 && alerts.find(kNotSentAgain) != std::string::npos;
        return !is_stated && asks_for_the_key ? "" : alerts;
      };
      std::string all = is_stated ? dated(1, 3) : "";
      if (is_stated) logs.log(fmt::format(fmt::runtime(copy), 0), all);  // from before the source began
      for (int day = 1; day <= 3; ++day) {
        const std::string from = fmt::format(fmt::runtime(log), day);
        for (int hour = 10; hour < 16; ++hour) {
          const std::string row = fmt::format("2026-03-0{},{}:00:00,{}\n", day, hour, is_dry ? 0 : hour % 5);
          logs.log(from, row);
          all += row;
        }
        EXPECT_EQ(settle(), "");
        logs.clock.advance(1h);
        logs.logger.write(fmt::format(fmt::runtime(copy), day), logs.logger.text(from));
        truncates ? logs.logger.write(from, "") : logs.logger.remove(from);
        EXPECT_EQ(settle(), "");
      }
      EXPECT_EQ(logs.stored, all);
    }
  }
}

TEST(FollowRemoval, CopyIntoAnArchiveWithEarlierLogs_RepeatsNothing) {
  for (const bool stops : {false, true}) {
    TimedLogs logs;
    for (const int row : {1, 2}) logs.log("done/0301.csv", dated(row, row));
    logs.log("0302.csv", rain_rows(true));
    stops ? logs.sync() : logs.after();
    logs.log("done/0302.csv", rain_rows(true));
    if (!stops) logs.after();
    logs.logger.remove("0302.csv");
    EXPECT_PRED_FORMAT2(testing::IsSubstring, kNotSentAgain, logs.sync());
    EXPECT_EQ(logs.stored, dated(1, 2) + rain_rows(true));
  }
}

TEST(FollowRemoval, UndatedFileThatOneLoggerCopiesAndTruncates_RepeatsNothing) {
  for (const char* copy : {"archive/log", "live/previous"}) {
    TimedLogs logs;
    logs.options.loggers = Loggers::one;
    logs.log("live/log", "0\n0\n");
    logs.sync();
    logs.log(copy, "0\n0\n");
    logs.logger.write("live/log", "1\n");
    EXPECT_EQ(logs.sync(), "");
    EXPECT_EQ(logs.stored, "0\n0\n1\n");
  }
}

TEST(FollowRemoval, CopyInASiblingDirectory_ContinuesALogThatBeginsAgain_UnlessThereAreSeveralLoggers) {
  for (const bool has_several : {false, true}) {
    TimedLogs logs;
    if (has_several) logs.options.loggers = Loggers::several;
    logs.log("live/log", "0\n0\n");
    logs.sync();
    logs.log("archive/2026-03-02", "0\n0\n");
    logs.logger.write("live/log", "1\n");
    const std::string alerts = logs.sync();
    EXPECT_EQ(std::ranges::count(logs.stored, '0'), has_several ? 4 : 2);
    EXPECT_EQ(alerts.find(kNotSentAgain) == std::string::npos, has_several) << alerts;
    EXPECT_EQ(alerts.find("source_file_replaced") != std::string::npos, has_several) << alerts;
  }
}

TEST(FollowRemoval, UndatedFileThatIsCopiedToASiblingDirectory_IsRepeatedWithoutTheKeyOnlyIfConstant) {
  for (const bool varies : {true, false}) {
    const std::string rows = varies ? "a 1\nb 2\nc 3\n" : "a 0\nb 0\nc 0\n";
    TimedLogs logs;
    logs.log("live/log", rows);
    logs.sync();
    logs.log("archive/log", rows);
    logs.logger.write("live/log", "d 4\n");
    EXPECT_PRED_FORMAT2(testing::IsSubstring, varies ? kNotSentAgain : kSentAgain, logs.sync());
    EXPECT_EQ(std::ranges::count(logs.stored, '\n'), varies ? 4 : 7);
  }
}

TEST(FollowRemoval, DatedFileThatIsRenamedCompressedOrCopied_IsRepeatedOnlyIfNothingLinksIt) {
  for (const std::string to : {"done/current.csv", "done/0302.csv", "2026-03-02.csv", "rain-0302.csv", "current.csv.gz",
                               "done/0302.csv.gz", "current-old.csv"}) {
    for (unsigned variant = 0; variant < 64; ++variant) {
      SCOPED_TRACE(fmt::format("{}, variant {}", to, variant));
      const bool stops = (variant & 1U) != 0, is_dry = (variant & 2U) != 0,
                 renames = (variant & 4U) != 0 && !to.ends_with(".gz"), has_births = (variant & 8U) != 0,
                 is_stated = (variant & 16U) != 0, begins_again = (variant & 32U) != 0;
      TimedLogs logs;
      if (is_stated) logs.options.loggers = Loggers::one;
      LoggerDisk disk(logs.clock, has_births ? "ext4" : "nfs");
      logs.open_other_disk = [&] { return disk.open(); };
      const std::string text = rain_rows(is_dry) + "2026-03-02,16:00:00,0\n";
      disk.write("current.csv", rain_rows(is_dry));
      stops ? logs.sync() : logs.after();
      logs.clock.advance(1h);
      disk.write("current.csv", text);
      logs.clock.advance(1h);
      if (renames) {
        disk.rename("current.csv", to);
      } else {
        disk.write(to, to.ends_with(".gz") ? std::string(as_text(gzip(as_bytes(text), 1))) : text);
        disk.remove("current.csv");
      }
      if (begins_again) disk.write("current.csv", "");
      const std::string alerts = logs.sync();
      const bool is_certain = is_stated || to.starts_with("current") || (renames && has_births);
      if (is_certain) {
        EXPECT_EQ(alerts, "");
        EXPECT_EQ(logs.stored, text);
      } else if (!is_dry || renames || begins_again || to.starts_with("done/")) {
        EXPECT_PRED_FORMAT2(testing::IsSubstring, kNotSentAgain, alerts);
        EXPECT_EQ(logs.stored, text);
      } else {
        EXPECT_PRED_FORMAT2(testing::IsSubstring, kSentAgain, alerts);
        EXPECT_TRUE(logs.stored.ends_with(text) && logs.stored.starts_with(rain_rows(is_dry)) && logs.stored != text);
      }
    }
  }
}

TEST(FollowRemoval, FileOfOneOfSeveralLoggers_IsFoundByItsInodeItsTimeOrItsName) {
  enum class Link : std::uint8_t { inode, time, name, not_included };
  for (const Link link : {Link::inode, Link::time, Link::name, Link::not_included}) {
    SCOPED_TRACE(static_cast<int>(link));
    TimedLogs logs;
    logs.options.loggers = Loggers::several;
    logs.options.exclude = {"hidden"};
    logs.log("live/log", rain_rows(true));
    logs.sync();
    if (link != Link::time) logs.log("live/log", dated(1, 1));
    const std::string text = logs.logger.text("live/log"), to = link == Link::name           ? "live/log.1"
                                                                : link == Link::not_included ? "live/hidden"
                                                                                             : "old/a";
    link == Link::inode ? logs.logger.rename("live/log", to) : logs.log(to, text);
    if (link == Link::time) logs.logger.stamp(to).modified_ns = logs.logger.stamp("live/log").modified_ns;
    logs.logger.write("live/log", "");
    EXPECT_EQ(logs.sync(), "");
    EXPECT_EQ(logs.stored, text);
  }
}

}  // namespace
}  // namespace holdfast
