// Which removals and truncations of followed files are losses, on a disk whose times the test controls.
#include "tests/appliance/sources/directory/followed_logs.h"
#include "tests/appliance/sources/directory/logger_disk.h"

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
    logs.log("south/Sun.csv", "");
    logs.log("south/Sun.csv", "00:00 5\n");
    logs.log("Mon.csv", readings(1, 3));
    logs.sync();
    logs.log(next, readings(1, 3));
    logs.logger.remove("Mon.csv");
    EXPECT_NE(logs.sync(), "") << next;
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
    EXPECT_NE(logs.sync(), "") << next;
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

}  // namespace
}  // namespace holdfast
