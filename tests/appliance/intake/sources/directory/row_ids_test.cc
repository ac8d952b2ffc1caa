// Which rows keep their keys when they are read again, and which equal rows stay apart.
#include <algorithm>

#include "appliance/intake/sources/directory/drop/directory_source.h"
#include "tests/appliance/intake/sources/directory/followed_logs.h"

namespace holdfast {
namespace {

using namespace std::chrono_literals;

enum class SourceMode : std::uint8_t { dropped, kept, followed };

// One real directory, read in any of the three ways. Each run is a new process.
class AnyDirectory : public FollowedLogs {
 public:
  explicit AnyDirectory(SourceMode mode) : FollowedLogs(true) {
    options.follows = mode == SourceMode::followed;
    options.keeps_files = mode == SourceMode::kept;
    split_csv();
  }

  // `second` counts from a day in 2026, and by default is new.
  void put(const std::string& path, const std::string& text, int second = 0) {
    write(path, text);
    const Nanoseconds time = 1'772'359'200s + std::chrono::seconds(second != 0 ? second : ++writes_) + 1ns;
    EXPECT_TRUE(times_of(*files).set_modified(path, time.count()).ok());
  }
  void start_drop() {
    drop.reset();
    drop = std::make_unique<DirectorySource>(
        options, [this] { return open_posix_file_system(full_path("")); }, UnstoredClaims(state, options.name), clock,
        nullptr, KeptFiles::open(options, KeptList(state, options.name), clock));
  }
  void work(Nanoseconds after) {
    clock.advance(after);
    for (int idle = 0; idle < 2 && !state.power_is_off();) {
      std::vector<Incoming> batch = *drop->pull(256, {});
      for (Incoming& one : batch) {
        const auto identity = identify(IdentityRule{Strategy::request}, "site", one.envelope);
        const bool is_new = ledger.emplace(std::get<Identity>(identity).key, one.envelope).second;
        one.verdict.kind = is_new ? VerdictKind::accepted : VerdictKind::duplicate;
        if (is_new) stored.append(as_text(one.envelope.payload)).push_back('\n');
      }
      handed_out += batch.size();
      EXPECT_TRUE(drop->acknowledge(batch).ok());
      idle = batch.empty() ? idle + 1 : 0;
    }
  }
  // Returns the number of new keys.
  std::size_t sync() {
    const std::size_t before = ledger.size();
    options.follows ? start() : start_drop();
    for (const Nanoseconds pause : {1s, 31s, 31s}) options.follows ? void(after(pause)) : work(pause);
    source.reset();
    drop.reset();
    return ledger.size() - before;
  }
  std::size_t send(const std::string& path, const std::string& text) {
    put(path, text);
    return sync();
  }
  // Only the destination remembers the keys.
  void replace_device() {
    for (const std::string& path : state.files()) state.erase(path);
  }

  std::unique_ptr<DirectorySource> drop;
  std::size_t handed_out = 0;

 private:
  int writes_ = 0;
};

// Each letter is a row, and stands for its minute.
std::string minutes_table(std::string_view letters, const std::string& header = "Time,Rain") {
  std::string text = header + '\n';
  for (const char letter : letters) text += fmt::format("2026-03-02 10:{:02},0\n", letter - 'a');
  return text;
}

std::string days_table(int first, int last) {
  std::string text = "Date,Temp\n";
  for (int day = first; day <= last; ++day) text += fmt::format("2026-03-{:02},17.2\n", day);
  return text;
}

class RowIds : public testing::TestWithParam<SourceMode> {
 protected:
  // Without `csv.time`, and with it.
  static void for_both_timings(const std::string& column, const std::function<void(AnyDirectory&)>& scenario) {
    for (const bool names_time : {false, true}) {
      SCOPED_TRACE(names_time ? "with csv.time" : "without csv.time");
      AnyDirectory directory(GetParam());
      if (names_time) directory.options.csv->time = {{column}, {.zone = LocalZone::utc()}};
      scenario(directory);
    }
  }
};
INSTANTIATE_TEST_SUITE_P(Modes, RowIds, testing::Values(SourceMode::dropped, SourceMode::kept, SourceMode::followed));

TEST_P(RowIds, OverlappingExports_GiveEachReadingOneKey_InAnyOrder) {
  for_both_timings("Time", [](AnyDirectory& directory) {
    EXPECT_EQ(directory.send("a.csv", minutes_table("abbc")), 4U);
    EXPECT_EQ(directory.send("a.csv", minutes_table("abbc")), 0U);
    EXPECT_EQ(directory.send("a.csv", minutes_table("abbcdb")), 2U) << "a third copy, far from the others";
    EXPECT_EQ(directory.send("a.csv", minutes_table("eddcbb")), 2U);
  });
}

TEST_P(RowIds, EqualReadings_OfTwoLoggersOrTables_StayApart) {
  for_both_timings("Time", [](AnyDirectory& directory) {
    EXPECT_EQ(directory.send("north.csv", minutes_table("abc")), 3U);
    EXPECT_EQ(directory.send("south.csv", minutes_table("abc")), 3U);
  });
  for_both_timings("Time", [](AnyDirectory& directory) {
    directory.options.loggers = Loggers::one;
    EXPECT_EQ(directory.send("rain.csv", minutes_table("xy")), 2U);
    EXPECT_EQ(directory.send("wind.csv", minutes_table("xy", "Time,Wind")), 2U);
    EXPECT_EQ(directory.send("rain.csv.bak", minutes_table("xy")), 0U);
    EXPECT_EQ(directory.send("export.csv", minutes_table("yz")), 1U);
  });
}

TEST_P(RowIds, ReplacedDevice_GivesDatedRowsTheirKeysAgain_EvenWithOtherSettings) {
  for_both_timings("Time", [](AnyDirectory& directory) {
    directory.send("a.csv", minutes_table("abb"));
    directory.send("a.csv", minutes_table("abbcb"));
    directory.replace_device();
    directory.options.csv->missing = {"0"};
    EXPECT_EQ(directory.send("a.csv", minutes_table("abbcbde")), 2U);
  });
  for_both_timings("Date", [](AnyDirectory& directory) {
    directory.send("a.csv", days_table(1, 10));
    directory.replace_device();
    EXPECT_EQ(directory.send("a.csv", days_table(1, 12)), 2U);
  });
}

TEST_P(RowIds, WindowOfDays_GivesEachDayOneKey) {
  for_both_timings("Date", [](AnyDirectory& directory) {
    for (int first = 1; first <= 4; ++first) {
      directory.put("a.csv", days_table(first, first + 13));
      if (directory.options.follows) {
        directory.sync();
        continue;
      }
      if (!directory.drop) directory.start_drop();  // this source keeps its series in memory
      for (const Nanoseconds pause : {11min, 1min, 1min}) directory.work(pause);
    }
    EXPECT_EQ(directory.ledger.size(), 17U);
  });
}

TEST_P(RowIds, EqualSalesOfOneDay_AllArrive_AlsoInTwoFilesOfOneName) {
  for_both_timings("Date", [](AnyDirectory& directory) {
    const std::string header = "Date,Item\n", tea = "2026-03-02,Tea\n";
    EXPECT_EQ(directory.send("a.csv", header + "2026-03-01,Jam\n" + tea + tea), 3U);
    EXPECT_EQ(directory.send("a.csv", header + "2026-03-02,Cake\n" + tea), 2U);
    EXPECT_EQ(directory.send("a.csv", header + tea + "2026-03-03,Jam\n"), 2U);
    EXPECT_EQ(directory.send("a.csv", header + "2026-03-01,Milk\n" + tea), 2U);
  });
}

TEST_P(RowIds, EqualSalesOfTwoDays_InTwoFilesOfOneName_AllArrive) {
  for_both_timings("Date", [](AnyDirectory& directory) {
    const std::string shared = "2026-03-01,Tea\n2026-03-02,Tea\n2026-03-02,Tea\n";
    EXPECT_EQ(directory.send("a.csv", "Date,Item\n2026-03-01,Jam\n" + shared), 4U);
    EXPECT_EQ(directory.send("a.csv", "Date,Item\n" + shared + "2026-03-02,Cake\n"), 4U);
  });
}

TEST_P(RowIds, BestBeforeDate_IdentifiesNoRow) {
  for_both_timings("Until", [](AnyDirectory& directory) {
    directory.options.loggers = Loggers::one;
    for (int report = 1; report <= 2; ++report) {
      std::string text = fmt::format("Stock {}\nItem,Until,N\n", report);
      for (const int day : {3, 5, 4, 9, 7}) text += fmt::format("Tea,2026-04-{:02},4\n", day);
      EXPECT_EQ(directory.send("r.csv", text + fmt::format("Jam,2026-05-02,{}\n", report)), 6U);
    }
  });
}

TEST_P(RowIds, ExportsWhoseTitlesHaveADateAndACount_GiveEachReadingOneKey) {
  for (const Loggers loggers : {Loggers::several, Loggers::one}) {
    AnyDirectory directory(GetParam());
    directory.options.loggers = loggers;
    const auto send = [&](const char* date, std::string_view letters) {
      const auto titles = fmt::format("Logger 111 at {}\nRows: {}\n", date, letters.size());
      return directory.send("a.csv", titles + minutes_table(letters));
    };
    EXPECT_EQ(send("2026-03-02 10:05:00", "abc"), 3U);
    EXPECT_EQ(send("2026-03-03 9:15:00", "bcde"), 2U);
  }
}

class WholeFileRowIds : public RowIds {};
INSTANTIATE_TEST_SUITE_P(Modes, WholeFileRowIds, testing::Values(SourceMode::dropped, SourceMode::kept));

TEST_P(WholeFileRowIds, SerialNumberThatResemblesADate_TellsLoggersApart_UnlikeATimestamp) {
  AnyDirectory directory(GetParam());
  const auto send = [&](const std::string& title) {
    return directory.send("a.csv", title + '\n' + minutes_table("ab"));
  };
  EXPECT_EQ(send("Plot Title: 20451120"), 2U);
  EXPECT_EQ(send("Plot Title: 20451121"), 2U);
  EXPECT_EQ(send("Logger 20451120 on 2026-03-02"), 2U);
  EXPECT_EQ(send("Logger 20451120 on 2026-03-03"), 0U);
  EXPECT_EQ(send("Export 20260302_100500"), 2U);
  EXPECT_EQ(send("Export 20260303_091500"), 0U);
}

TEST_P(WholeFileRowIds, EqualReadingsBelowAnotherSerialNumber_StayApart_UnlessThereIsOneLogger) {
  for (const Loggers loggers : {Loggers::several, Loggers::one}) {
    AnyDirectory directory(GetParam());
    directory.options.loggers = loggers;
    const auto card = [](int serial, const char* last) {
      return fmt::format("Serial {} read 2026-03-02\n", serial) + minutes_table(std::string("abc") + last);
    };
    EXPECT_EQ(directory.send("LOG.CSV", card(111, "d")), 4U);
    EXPECT_EQ(directory.send("LOG.CSV", card(222, "e")), loggers == Loggers::one ? 1U : 4U);
  }
}

TEST_P(WholeFileRowIds, FilesThatBeginInARepeatedHour_StayApart) {
  AnyDirectory directory(GetParam());
  directory.options.csv->time = {{"at"}, {.zone = *LocalZone::load("Europe/Berlin")}};
  const std::string hour = "2026-10-25 02:00,0\n2026-10-25 02:30,0\n", before = "at,v\n2026-10-25 01:30,0\n";
  EXPECT_EQ(directory.send("a.csv", "at,v\n" + hour + "2026-10-25 02:45,1\n"), 3U);
  EXPECT_EQ(directory.send("a.csv", "at,v\n" + hour), 2U);
  EXPECT_EQ(directory.send("b.csv", before + hour), 3U);
  EXPECT_EQ(directory.send("b.csv", before + "2026-10-25 01:45,0\n" + hour + hour), 3U);
}

TEST_P(WholeFileRowIds, ClockThatIsResetInBothFiles_IdentifiesNoRow) {
  for (const std::string date : {"2015-01-01", "2015-01-15", "2026-01-01"}) {
    for_both_timings("Time", [&](AnyDirectory& directory) {
      const std::string rows = fmt::format("{0} 00:00:00,0\n{0} 00:10:00,0\n", date);
      EXPECT_EQ(directory.send("a.csv", minutes_table("a") + rows), 3U);
      EXPECT_EQ(directory.send("a.csv", minutes_table("b") + rows), date == "2015-01-01" ? 3U : 1U) << date;
    });
  }
}

TEST_P(RowIds, TimeThatRecurs_IdentifiesNoRowOfAnotherFile) {
  for (const char* row : {"Mar  2 03:00:00,0\n", "2000-01-01 00:00:10,0\n", "1712345678,0\n"}) {
    AnyDirectory directory(GetParam());
    directory.options.loggers = Loggers::one;
    if (row[0] == '2') directory.options.csv->time = {{"Time"}, {.zone = LocalZone::utc()}};
    for (const char* name : {"a.csv", "b.csv"})
      EXPECT_EQ(directory.send(name, fmt::format("Time,V\n{}{}", row, row)), 2U) << row;
  }
}

TEST(DaySeriesState, WindowAfterARestart_KeepsItsSeries_AndALostStateMergesNothing) {
  AnyDirectory directory(SourceMode::dropped);
  const auto series_of = [&](int first, int last) {
    directory.put("a.csv", days_table(first, last));
    const RowChunk chunk =
        *RowReader(directory.options).read(**directory.files->open("a.csv", OpenMode::read), {}, 99, true);
    return DaySeries({directory.state, "gauge", ""}).of(directory.options, "a.csv", chunk.rows);
  };
  const std::uint64_t series = series_of(1, 14);
  EXPECT_EQ(series_of(11, 20), series);
  EXPECT_NE(series_of(18, 25), series) << "three shared rows are not enough";
  EXPECT_EQ(series_of(7, 7), 0U);
  directory.replace_device();
  EXPECT_NE(series_of(11, 20), series);
}

TEST(DroppedIds, UndatedFile_KeepsItsKeys_OnlyWithItsContentAndTime) {
  for (const bool splits : {false, true}) {
    AnyDirectory directory(SourceMode::dropped);
    if (!splits) directory.options.csv.reset();
    const auto drop = [&](const std::string& rows, int second) {
      directory.put("a.csv", "Item,N\n" + rows, second);
      return directory.sync();
    };
    EXPECT_EQ(drop("Tea,4\n", 100), 1U);
    EXPECT_EQ(drop("Tea,4\n", 100), 0U);
    EXPECT_EQ(drop("Tea,4\n", 200), 1U);
    EXPECT_EQ(drop("Tea,4\nJam,1\n", 300), splits ? 2U : 1U);
    EXPECT_EQ(drop("Tea,4\nJam,2\n", 300), splits ? 2U : 1U) << "the writer's clock stands still";
  }
}

TEST(DroppedIds, UniqueRows_NeedNoDate) {
  AnyDirectory directory(SourceMode::dropped);
  directory.options.rows_are_unique = true;
  EXPECT_EQ(directory.send("a.csv", "n,v\n1,0\n2,0\n"), 2U);
  EXPECT_EQ(directory.send("a.csv", "n,v\n2,0\n3,0\n"), 1U);
}

TEST(KeptRows, FileThatGrows_SendsOnlyItsNewRows_AndItsLastLineOnceQuiet) {
  for (const bool is_csv : {false, true}) {
    AnyDirectory card(SourceMode::kept);
    card.options.split_lines = !is_csv;
    if (!is_csv) card.options.csv.reset();
    std::string text = "n,v\r\n";
    for (int n = 0; n < 3000; ++n) text += "1,0\r\n";
    card.send("LOG.CSV", text += "2,15");
    card.handed_out = 0;
    EXPECT_EQ(card.send("LOG.CSV", text += "\r\n1,0\r\n3,15"), 2U);
    EXPECT_EQ(card.send("LOG.CSV", text += "31\r\n"), 1U);
    EXPECT_TRUE(card.stored.ends_with(is_csv ? "\"v\":1531}\n" : "\n3,1531\n"));
    EXPECT_EQ(card.send("LOG.CSV", "n,v\n7,7\n"), is_csv ? 1U : 2U) << "another card";
    EXPECT_EQ(card.send("LOG.CSV", text += "1,0\r\n"), 1U);
    EXPECT_EQ(card.send("LOG.CSV.1", text += "1,0\r\n"), 1U);
    EXPECT_EQ(card.handed_out, is_csv ? 6U : 7U);
  }
}

TEST(KeptRows, ReportThatBeginsLikeAnEarlierOne_IsSentWhole) {
  AnyDirectory card(SourceMode::kept);
  card.send("a.csv", "Item,N\nTea,4\n");
  card.send("a.csv", "Item,N\nJam,1\n");
  EXPECT_EQ(card.send("a.csv", "Item,N\nTea,4\nCake,2\n"), 2U);
}

TEST(KeptRows, FileThatIsNeverQuiet_SendsItsWholeLines) {
  AnyDirectory card(SourceMode::kept);
  card.start_drop();
  std::string text = "n,v\n0,", expected;
  for (int n = 0; n < 40; ++n) {
    card.put("a.csv", text += fmt::format("10\n{},", n + 1));
    expected += fmt::format("{{\"n\":{},\"v\":10}}\n", n);
    card.work(10s);
  }
  EXPECT_TRUE(expected.starts_with(card.stored) && card.ledger.size() >= 35) << card.stored;
  EXPECT_TRUE(card.drop->status().alerts.empty());
  card.send("a.csv", text + "7");
  EXPECT_EQ(card.stored, expected + "{\"n\":40,\"v\":7}\n");
  EXPECT_EQ(card.handed_out, 41U);
}

TEST(KeptRows, PowerLossAtEveryStep_ThenMoreRows_GivesEachRowOneKey) {
  bool was_cut = true;
  for (std::uint64_t step = 1; was_cut && !HasFailure(); ++step) {
    AnyDirectory card(SourceMode::kept);
    card.send("a.csv", "n,v\n1,0\n");
    card.state.fail_at(card.state.steps() + step, {FaultKind::power_cut});
    card.send("a.csv", "n,v\n1,0\n1,0\n");
    was_cut = card.state.power_is_off();
    card.kill();
    card.send("a.csv", "n,v\n1,0\n1,0\n1,0\n");
    EXPECT_EQ(card.ledger.size(), 3U) << "step " << step;
  }
}

TEST(FollowedIds, EqualLinesOfOneSecond_AllArrive_AcrossARotation) {
  const std::string line = "2026-03-02 10:00:00 retry\n";
  for (const bool stops : {false, true}) {
    FollowedLogs logs(true);
    logs.append("log", dated(1, 1) + line);
    stops ? logs.run_again() : logs.after();
    logs.append("log", line);
    logs.rename("log", "log.1");
    logs.append("log", line);
    logs.after();
    logs.after(1min);
    logs.kill();
    logs.append("log", line);
    logs.after();
    EXPECT_EQ(logs.ledger.size(), 5U) << logs.stored;
  }
}

TEST(FollowedIds, ReplacedDevice_KnowsTheRowsOfARotatedFile) {
  AnyDirectory directory(SourceMode::followed);
  directory.send("a.csv", minutes_table("abc"));
  directory.rename("a.csv", "a.csv.1");
  directory.replace_device();
  EXPECT_EQ(directory.send("a.csv", minutes_table("de")), 2U);
}

TEST(FollowedIds, EqualRows_OfFilesThatWereRotatedEarlier_OrOfNumberedLoggers_AllArrive) {
  AnyDirectory directory(SourceMode::followed);
  directory.put("a.csv.1", minutes_table("ab"), 100);
  directory.put("a.csv", minutes_table("bc"), 100);
  directory.put("room.rh.1", minutes_table("wy"));
  directory.put("room.rh.2", minutes_table("xyz"));
  EXPECT_EQ(directory.sync(), 9U);
}

TEST(FollowedIds, BackupThatIsLeftOut_DoesNotTakeThePlaceOfTheRotatedFile) {
  AnyDirectory directory(SourceMode::followed);
  directory.options.include = {"*.csv"};
  directory.send("a.csv", "n,v\n1,0\n");
  directory.put("a.csv.bak", "n,v\n1,0\n");
  directory.put("a.csv", "n,v\n1,0\n2,0\n");
  directory.compress("a.csv", "a.csv.2.gz");
  EXPECT_EQ(directory.send("a.csv", "n,v\n3,0\n"), 2U);
}

TEST(FollowedIds, EqualRowsOfARepeatedHour_AllArrive_AcrossARotation) {
  FollowedLogs logs(true);
  logs.split_csv();
  logs.options.include = {"log"};
  logs.options.csv->time = {{"at"}, {.zone = *LocalZone::load("Europe/Berlin")}};
  logs.append("log", "at,v\n2026-10-25 02:15,0\n2026-10-25 02:45,0\n");
  logs.run_again();
  logs.rename("log", "log.1");
  logs.append("log", "at,v\n2026-10-25 02:15,0\n2026-10-25 02:45,1\n");
  logs.after();
  EXPECT_EQ(logs.ledger.size(), 4U);
}

TEST(FollowedIds, EqualRowsOfAFileThatIsReadAfterItsRemoval_AllArrive) {
  FollowedLogs logs(true);
  logs.append("log", dated(1, 1));
  logs.after();
  logs.append("log", dated(1, 1));
  logs.remove("log");
  logs.append("log", "other\n");
  logs.after();
  logs.after(1min);
  EXPECT_EQ(logs.ledger.size(), 3U) << logs.stored;
}

TEST(FollowedIds, EqualRowsBeyondTheCountedOnes_AllArrive) {
  constexpr int kRows = 131'075;
  FollowedLogs logs(true);
  std::string text = dated(1, 1);
  for (int n = 4; n < kRows; ++n) text += "x\n";
  logs.append("log", text + dated(1, 1) + dated(1, 1));
  logs.run_again();
  logs.append("log", dated(1, 1));
  EXPECT_EQ(logs.after(), dated(1, 1));
  EXPECT_EQ(logs.ledger.size(), std::size_t{kRows});
}

// The first copy lies in a full block of the history.
TEST(FollowedIds, PowerLossAtEveryStep_GivesEachEqualRowItsOwnKey) {
  bool was_cut = true;
  for (std::uint64_t step = 1; was_cut && !HasFailure(); ++step) {
    FollowedLogs logs;
    logs.append("log", dated(1, 520));
    logs.run_again();
    logs.state.fail_at(logs.state.steps() + step, {FaultKind::power_cut});
    for (int copy = 0; copy < 2; ++copy) {
      logs.append("log", dated(1, 1));
      if (!logs.state.power_is_off()) logs.after(1min);
    }
    was_cut = logs.state.power_is_off();
    logs.kill();
    logs.append("log", dated(1, 1));
    logs.after();
    EXPECT_EQ(logs.ledger.size(), 523U) << "step " << step;
  }
}

// The value was computed from spool/IDENTITY.md.
TEST(FileKey, OfAReading_IsAsSpecified) {
  FollowedLogs logs;
  logs.append("log", dated(1, 1));
  logs.after();
  EXPECT_EQ(logs.ledger.begin()->first, "file:site:gauge:a5c7c213-7ff2f6df095f50080912#1");
}

}  // namespace
}  // namespace holdfast
