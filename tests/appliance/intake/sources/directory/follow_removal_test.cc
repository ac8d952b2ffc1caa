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

// Appends to the paths in turn, and removes the first during a stop.
bool is_removal_reported(const std::vector<std::string>& paths, Loggers loggers = Loggers::several) {
  TimedLogs logs;
  logs.options.loggers = loggers;
  for (const std::string& path : paths) logs.log(path, path + '\n');
  EXPECT_EQ(logs.sync(), "");
  logs.logger.remove(paths.front());
  return !logs.sync().empty();
}

Nanoseconds midnight_of(std::chrono::month_day day) {
  return std::chrono::sys_days(2026y / day).time_since_epoch();
}

TEST(FollowRemoval, LaterFile_MakesItHousekeeping_InItsDirectoryOrWithOneLogger) {
  for (const auto& [first, next] :
       {std::pair("north/0302.csv", "south/0303.csv"), {"101/log", "102/log"}, {"02/28.csv", "03/01.csv"}}) {
    EXPECT_TRUE(is_removal_reported({first, next})) << first;
    EXPECT_FALSE(is_removal_reported({first, next}, Loggers::one)) << first;
  }
  EXPECT_FALSE(is_removal_reported({"north/Mon.csv", "north/Tue.csv"}));
  EXPECT_TRUE(is_removal_reported({"pump.log", "valve.log", "pump.log", "valve.log"})) << "both were in use";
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

TEST(FollowRemoval, CopyOfAnUndatedFile_ContinuesItIfItsNameIsRelated) {
  for (const std::string copy : {"done/rain.csv", "rain-old.csv", "saved.csv"}) {
    for (const bool stops : {true, false}) {
      TimedLogs logs;
      logs.options.loggers = Loggers::one;
      logs.log("done/earlier.csv", "");
      logs.log("rain.csv", readings(1, 3));
      stops ? logs.sync() : logs.after();
      logs.log(copy, readings(1, 4));
      logs.logger.remove("rain.csv");
      EXPECT_EQ(logs.sync().empty(), copy != "saved.csv" || !stops) << copy;
      EXPECT_EQ(logs.stored, (copy == "saved.csv" ? readings(1, 3) : "") + readings(1, 4)) << copy;
    }
  }
}

TEST(FollowRemoval, NextFileOfASeriesWithEqualText_IsNoCopy) {
  for (const char* next : {"Tue.csv", "south/Tue.csv", "south/Mon.csv"}) {
    TimedLogs logs;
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

enum class NorthsFile : std::uint8_t { removed_earlier, removed, overwritten };

// South uploads a file that equals north's.
void upload_twins(TimedLogs& logs, const std::string& north, const std::string& south, NorthsFile change,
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
  logs.sync();
}

TEST(FollowRemoval, EqualFileOfAnotherLogger_IsSentUnderItsOwnPath) {
  for (const auto& [north, south] : {std::pair("north/0302.csv", "south/0302.csv"),
                                     {"north/rain.csv", "south/rain.csv"},
                                     {"gauge1.csv", "gauge2.csv"},
                                     {"north-0302.csv", "south-0302.csv"},
                                     {"north.csv", "south.csv"},
                                     {"rain.csv", "south/rain.csv"}}) {
    for (const NorthsFile change : {NorthsFile::removed_earlier, NorthsFile::removed, NorthsFile::overwritten}) {
      for (unsigned variant = 0; variant < 8; ++variant) {
        SCOPED_TRACE(fmt::format("{}, change {}, variant {}", north, static_cast<int>(change), variant));
        TimedLogs logs;
        upload_twins(logs, north, south, change, variant);
        const std::string rows = rain_rows((variant & 2U) != 0);
        EXPECT_EQ(logs.stored, rows + rows);
        EXPECT_EQ(find_header(logs.latest, kPathHeader), std::string("/") + south);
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
    logs.sync();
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
    for (unsigned variant = 0; variant < 8; ++variant) {
      SCOPED_TRACE(fmt::format("{} to {}, variant {}", log, copy, variant));
      const bool stops = (variant & 1U) != 0, truncates = (variant & 2U) != 0, is_dry = (variant & 4U) != 0;
      TimedLogs logs;
      logs.options.loggers = Loggers::one;
      const auto settle = [&] { return stops ? logs.sync() : (logs.after(), logs.after(31s), logs.alerts()); };
      std::string all = dated(1, 3);
      logs.log(fmt::format(fmt::runtime(copy), 0), all);  // from before the source began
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
    logs.options.loggers = Loggers::one;
    for (const int row : {1, 2}) logs.log("done/0301.csv", dated(row, row));
    logs.log("0302.csv", rain_rows(true));
    stops ? logs.sync() : logs.after();
    logs.log("done/0302.csv", rain_rows(true));
    if (!stops) logs.after();
    logs.logger.remove("0302.csv");
    EXPECT_EQ(logs.sync(), "");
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
    if (!has_several) logs.options.loggers = Loggers::one;
    logs.log("live/log", "0\n0\n");
    logs.sync();
    logs.log("archive/2026-03-02", "0\n0\n");
    logs.logger.write("live/log", "1\n");
    const std::string alerts = logs.sync();
    EXPECT_EQ(std::ranges::count(logs.stored, '0'), has_several ? 4 : 2);
    EXPECT_EQ(alerts.find("source_file_replaced") != std::string::npos, has_several) << alerts;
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
      const bool is_certain = is_stated || to == "current.csv.gz" || (renames && has_births);
      if (is_certain) {
        EXPECT_EQ(alerts, "");
        EXPECT_EQ(logs.stored, text);
      } else {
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
