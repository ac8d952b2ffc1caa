// Loggers that begin a file each day, and lines that could give later rows the wrong meaning.
#include <filesystem>
#include <fstream>

#include "appliance/intake/sources/directory/files/file_messages.h"
#include "appliance/intake/sources/directory/follow/rotated_names.h"
#include "tests/appliance/intake/sources/directory/followed_logs.h"
#include "tests/support/patience.h"

namespace holdfast {
namespace {

using namespace std::chrono_literals;

class FollowDaily : public testing::Test, protected FollowedLogs {
 protected:
  FollowDaily() : FollowedLogs(true) {}

  // With the time of the simulated clock, a minute after the previous file.
  void begin(const std::string& path, const std::string& text) {
    clock.advance(1min);
    write(path, text);
    ASSERT_TRUE(times_of(*files).set_modified(path, clock.wall().since_1970.count()).ok());
  }
};

TEST_F(FollowDaily, DayThatBeginsLikeTheLastOne_IsSentWhole) {
  for (const char* day : {"00:00,0\n06:00,0\n12:00,4\n18:00,1\n", "00:00,0\n06:00,0\n12:00,7\n18:00,1\n",
                          "00:00,0\n06:00,2\n12:00,7\n18:00,3\n"}) {
    std::filesystem::remove(full_path("today.csv"));
    write("today.csv", day);
    EXPECT_EQ(run_again(), day);
  }
}

TEST_F(FollowDaily, GrowingUploadWithAFooterOrAnUpdatedLastRow_RepeatsNothing) {
  write("today.csv", "00:00,0\n06:00,1\nTotal,1\n");
  after();
  write("today.csv", "00:00,0\n06:00,1\n12:00,2\n");
  EXPECT_EQ(after(), "12:00,2\n");
  write("today.csv", "00:00,0\n06:00,1\n12:00,25\n");
  EXPECT_EQ(after(), "12:00,25\n");
}

TEST_F(FollowDaily, ExportWithTwoFootersOrEmptyHours_RepeatsNoReading) {
  write("sums", "00:00,0\nTotal,0\nMax,0\n");
  write("table", "00:00,5\n06:00,\n12:00,\n");
  after();
  write("sums", "00:00,0\n06:00,1\nTotal,1\nMax,1\n");
  EXPECT_EQ(after(), "06:00,1\nTotal,1\nMax,1\n");
  write("table", "00:00,5\n06:00,7\n12:00,\n");
  EXPECT_EQ(after(), "06:00,7\n12:00,\n");
}

TEST_F(FollowDaily, LoggerWithAWordInItsName_IsNoCopyOfAnother) {
  begin("rain.csv", dated(1, 3));
  run_again();
  begin("rain-south.csv", dated(1, 5));
  write("rain.csv", dated(7, 8));
  start();
  std::string added = after();
  added += after(1min);
  added += after(1min);
  EXPECT_EQ(added.size(), (dated(1, 5) + dated(7, 8)).size()) << added;
}

TEST(RotatedName, HasASuffixOrANumber_OrAnyWordIfThereIsOneLogger) {
  for (const char* name : {"rain.csv.1", "rain.csv.bak", "rain-0301.csv.gz", "rain_02-Mar-2026.csv",
                           "rain-20260302T1000Z.csv", "rain_0302_10h30.csv"})
    EXPECT_TRUE(is_named_after(name, "rain.csv", Loggers::several)) << name;
  for (const char* name : {"rain-south.csv", "rain_b.csv", "rain-well2.csv", "rain.north.csv", "rain - Copy.csv"}) {
    EXPECT_FALSE(is_named_after(name, "rain.csv", Loggers::several)) << name;
    EXPECT_TRUE(is_named_after(name, "rain.csv", Loggers::one)) << name;
  }
}

TEST_F(FollowDaily, FullLastRowWithoutAnEnding_IsSentOnceTheNextFileHasBegun) {
  split_csv();
  begin("0301.csv", "n,v\n1,10\n2,20");
  EXPECT_EQ(after(), "{\"n\":1,\"v\":10}\n");
  EXPECT_EQ(after(1h), "");
  begin("0302.csv", "n,v\n3,30\n4,");
  std::string added = after();
  added += after(1min);
  EXPECT_TRUE(added == "{\"n\":2,\"v\":20}\n{\"n\":3,\"v\":30}\n" ||
              added == "{\"n\":3,\"v\":30}\n{\"n\":2,\"v\":20}\n")
      << added;
  remove("0301.csv");
  begin("0303.csv", "n,v\n");
  after();
  EXPECT_EQ(after(1min), "");
  EXPECT_EQ(alerts(), "");
}

TEST_F(FollowDaily, LastRowOfAFinishedFile_IsSentByACatchUp) {
  begin("0301.log", "one\ntwo");
  run_again();
  begin("0302.log", "three\nfour");
  start();
  source->begin_catch_up();
  EXPECT_EQ(after(), "three\n");
  EXPECT_EQ(source->catch_up().state, CatchUp::State::not_ready);
  EXPECT_EQ(after(1min), "two\n");
  EXPECT_EQ(source->catch_up().state, CatchUp::State::done);
  EXPECT_EQ(run_again(), "");
}

TEST_F(FollowDaily, CutUploads_WaitForTheirRest_AlthoughTheNextFileHasBegun) {
  split_csv();
  options.csv->needs_line_ending = true;
  begin("2026-03-02.csv", "n,v\n1,100.25\n2,10");
  after();
  begin("2026-03-03.csv", "n,v\n3,7");
  EXPECT_EQ(after(), "");
  EXPECT_EQ(after(1h), "");
  append("2026-03-03.csv", "0\n");
  EXPECT_EQ(after(), "{\"n\":3,\"v\":70}\n");
  EXPECT_EQ(after(1h), "");
  begin("2026-03-02.csv", "n,v\n1,100.25\n2,101.25\n");
  EXPECT_EQ(after(), "{\"n\":2,\"v\":101.25}\n");
  EXPECT_EQ(alerts(), "");
}

TEST_F(FollowDaily, CutLines_Wait_AndOneOfARotatedFileIsQuarantined) {
  options.needs_line_ending = true;
  begin("0302.log", "one\ntw");
  begin("0303.log", "thr");
  EXPECT_EQ(after(), "one\n");
  EXPECT_EQ(after(1h), "");
  rename("0302.log", "0302.log.1");
  after();
  clock.advance(1min);
  std::vector<Incoming> batch;
  for (int pulls = 0; pulls < 3 && batch.empty(); ++pulls) batch = *source->pull(256, {});
  ASSERT_EQ(batch.size(), 1U);
  EXPECT_EQ(as_text(batch.front().envelope.payload), "tw");
  EXPECT_EQ(batch.front().unreadable, Reason::bad_row);
}

// Each row's payload, with '!' before a bad one.
std::string rows_of_dropped_file(const DirectoryOptions& options, std::string_view text) {
  std::string rows;
  for (auto messages = *FileMessages::of(options, {"log"}, Bytes(text.begin(), text.end())); messages.left() > 0;) {
    const Incoming row = messages.next();
    rows.append(row.unreadable == Reason::bad_row ? "!" : "").append(as_text(row.envelope.payload)) += '\n';
  }
  return rows;
}

TEST_F(FollowDaily, DroppedFileThatIsCutAnywhereInALine_HasABadRow_OnlyWithTheKey) {
  const std::string first = "t,v\r\n10:00,1\r\n", last = "10:03,101.25";
  EXPECT_EQ(rows_of_dropped_file(options, "a\nb"), "a\nb\n");
  options.needs_line_ending = true;
  EXPECT_EQ(rows_of_dropped_file(options, "a\nb"), "a\n!b\n");
  EXPECT_EQ(rows_of_dropped_file(options, "a\r\nb\r"), "a\nb\n");
  split_csv();
  const std::string whole = rows_of_dropped_file(options, first + last);
  EXPECT_TRUE(whole.ends_with("101.25}\n"));
  options.csv->needs_line_ending = true;
  for (std::size_t size = 1; size <= last.size(); ++size) {
    const std::string cut = last.substr(0, size);
    EXPECT_EQ(rows_of_dropped_file(options, first + cut), fmt::format("{{\"t\":\"10:00\",\"v\":1}}\n!{}\n", cut));
  }
  for (const char* ending : {"\r", "\r\n", "\r\n\x1a"})
    EXPECT_EQ(rows_of_dropped_file(options, fmt::format("{}{}{}", first, last, ending)), whole);
}

TEST_F(FollowDaily, DatabaseAmongLogs_IsBlocked) {
  write("weewx.sdb", "SQLite format 3\nfragment\n");
  write("log", "one\n");
  EXPECT_EQ(after(), "one\n");
  EXPECT_TRUE(has_alert("not text")) << alerts();
}

TEST_F(FollowDaily, CorrectedSetting_BlocksOnlyAFileWithUnsentRows) {
  split_csv();
  options.csv->time.columns = {"time"};
  write("plain", "time,v\n1772359200,1\n");
  write("with-footer", "time,v\n1772359201,2\nEND\n\n");
  run_again();
  options.csv->time.columns = {"timestamp"};
  write("new", "timestamp,v\n1772359202,3\n");
  start();
  source->begin_catch_up();
  EXPECT_EQ(after(), "{\"timestamp\":1772359202,\"v\":3}\n");
  EXPECT_EQ(alerts(), "");
  EXPECT_EQ(source->catch_up().state, CatchUp::State::done);
  for (const char* path : {"plain", "with-footer"}) {
    append(path, "1772359203,4\n");
    EXPECT_EQ(after(), "");
  }
  EXPECT_TRUE(has_alert("no row has a valid time")) << alerts();
}

TEST_F(FollowDaily, LoggerThatOmitsItsLastEnding_LosesNoDay_AcrossRestarts) {
  for (const std::string day : {"0301", "0302", "0303", "0304"}) {
    begin(day + ".log", day);
    start();
    after();
    after(1min);
    source.reset();
  }
  EXPECT_EQ(stored, "0301\n0302\n0303\n");
}

TEST_F(FollowDaily, SentRowThatContinues_IsSentWhole_AndOneThatOnlyEndsIsNot) {
  begin("0301.log", "a,1\nb,10");
  begin("0302.log", "c,20");
  begin("0303.log", "d,30");
  begin("0304.log", "e,40");
  after();
  EXPECT_EQ(after(1min), "b,10\nc,20\nd,30\n");
  append("0301.log", "1.25\nf,5\n");
  EXPECT_EQ(after(), "b,101.25\nf,5\n");
  append("0302.log", "\r\ng,6\n");
  EXPECT_EQ(after(), "g,6\n");
  source.reset();
  append("0303.log", "7\n");
  EXPECT_EQ(run_again(), "d,307\n");
  EXPECT_EQ(run_again(), "");
}

TEST_F(FollowDaily, BufferedLineOfANumberedLogger_StillWaits) {
  begin("well1.log", "10:00,15");
  after();
  begin("well2.log", "10:01,7\n");
  EXPECT_EQ(after(), "10:01,7\n");
  EXPECT_EQ(after(1h), "");
  append("well1.log", "31\n");
  EXPECT_EQ(after(), "10:00,1531\n");
}

TEST_F(FollowDaily, LastRowOfAFileThatIsStillOpen_WaitsForItsClose) {
  options.directory = full_path("");  // for inotify
  after();
  std::ofstream upload(full_path("0301.log"));
  upload << "10:00,15" << std::flush;
  ASSERT_TRUE(times_of(*files).set_modified("0301.log", clock.wall().since_1970.count()).ok());
  after();
  begin("0302.log", "10:01,7\n10:02,8");
  EXPECT_TRUE(stays([&] { return after(1min), stored == "10:01,7\n"; }, 200ms)) << stored;
  upload.close();
  EXPECT_TRUE(eventually([&] { return after(1min), stored == "10:01,7\n10:00,15\n"; })) << stored;
}

TEST(RotatedName, OfTheNextFile_DiffersOnlyInADate) {
  EXPECT_TRUE(differ_only_in_date("2026/02/28.csv", "2026/03/01.csv"));
  EXPECT_TRUE(differ_only_in_date("pump1-20260301.csv", "pump1-20260302.csv"));
  EXPECT_FALSE(differ_only_in_date("pump1-20260301.csv", "pump2-20260301.csv"));
  EXPECT_FALSE(differ_only_in_date("well01.csv", "well02.csv"));
}

TEST_F(FollowDaily, DecimalMarkOfEarlierRows_HoldsAfterARestart_UnlessItWasUncertain) {
  split_csv();
  write("certain", "t;r\n21.5;1\n");
  write("uncertain", "t;wh\n21;1.004\n");
  run_again();
  append("certain", "21;1,2\n22;1,2\n21.7;1,2\n");
  EXPECT_EQ(run_again(), "{\"t\":21,\"r\":\"1,2\"}\n{\"t\":22,\"r\":\"1,2\"}\n{\"t\":21.7,\"r\":\"1,2\"}\n");
  append("uncertain", "21,5;998\n");
  EXPECT_EQ(run_again(), "{\"t\":21.5,\"wh\":998}\n");
}

TEST_F(FollowDaily, DoubtfulHeaderThatSwapsColumns_BlocksTheFile_UnlikeAMessage) {
  split_csv();
  write("log", "Time,Temp,Level\n1,20,5\nLow,Level,Alert\n2,21,6\nNo,level,temp\n3,7,22\n");
  EXPECT_EQ(after(), "{\"Time\":1,\"Temp\":20,\"Level\":5}\nLow,Level,Alert\n{\"Time\":2,\"Temp\":21,\"Level\":6}\n");
  EXPECT_TRUE(has_alert("line 5 may be a new header")) << alerts();
  options.csv->names = {"Time", "Temp", "Level"};
  start();
  EXPECT_EQ(after(), "No,level,temp\n{\"Time\":3,\"Temp\":7,\"Level\":22}\n");
}

TEST_F(FollowDaily, TitlesOfADroppedFile_TravelWithItsFirstRow) {
  split_csv();
  write("log", "Gauge 100%\r\nSerial: 4711\r\nn,v,w\r\n1,10,0\r\n2,20,0\r\n");
  const auto file = *files->open("log", OpenMode::read);
  FileMessages messages = *FileMessages::of(options, {"log"}, {});
  messages.add_rows(RowReader(options).read(*file, {}, 10, true)->rows);
  const Envelope first = messages.next().envelope, second = messages.next().envelope;
  EXPECT_EQ(find_header(first, "Holdfast-Titles"), "Gauge 100%25 | Serial: 4711");
  EXPECT_FALSE(find_header(second, "Holdfast-Titles"));
}

TEST_F(FollowDaily, RemarksOfADroppedFile_TravelWithTheNextOrLastRow_InPartsOfAnySize) {
  split_csv();
  write("log", "Gauge\nn,v\n1,10\nSENSOR FAULT\nGauge\nat 100%\n2,20\n3,30\nEND\n");
  const auto file = *files->open("log", OpenMode::read);
  for (const std::size_t part : {1U, 2U, 3U, 4U}) {
    RowReader reader(options);
    FileMessages messages = *FileMessages::of(options, {"log"}, {});
    std::string remarks;
    for (RowChunk chunk = *reader.read(*file, {}, part, true); !chunk.rows.empty();
         chunk = *reader.read(*file, chunk.rows.back().end, part, true)) {
      for (messages.add_rows(chunk.rows); messages.left() > 0;) {
        const Envelope row = messages.next().envelope;
        remarks.append(find_header(row, "Holdfast-Remarks").value_or("-")) += '\n';
      }
    }
    EXPECT_EQ(remarks, "-\nSENSOR FAULT | at 100%25\nEND\n") << part;
  }
}

TEST_F(FollowDaily, RemarkOfAFollowedFile_WaitsForTheNextRow_AcrossARestart) {
  split_csv();
  write("log", "n,v\n1,10\nSENSOR FAULT\n");
  EXPECT_EQ(run_again(), "{\"n\":1,\"v\":10}\n");
  start();
  after();
  append("log", "2,20\n");
  EXPECT_EQ(after(), "{\"n\":2,\"v\":20}\n");
  EXPECT_EQ(find_header(latest, "Holdfast-Remarks"), "SENSOR FAULT");
  append("log", "3,30\n");
  after();
  EXPECT_FALSE(find_header(latest, "Holdfast-Remarks"));
  EXPECT_EQ(alerts(), "");
}

}  // namespace
}  // namespace holdfast
