// Followed files on a real disk, and on a simulated one without inodes or times. State and clock are always simulated.
#include "appliance/intake/sources/directory/follow/follow_source.h"

#include <fmt/format.h>
#include <gtest/gtest.h>

#include <map>
#include <set>

#include "appliance/intake/intake.h"
#include "appliance/intake/sources/directory/files/lost_files.h"
#include "forwarder/encoding/dropped_file.h"
#include "spool/record_time.h"
#include "tests/appliance/intake/sources/directory/followed_logs.h"
#include "tests/support/seed.h"
#include "tests/support/sim/spool_world.h"

namespace holdfast {
namespace {

using namespace std::chrono_literals;

class Follow : public testing::TestWithParam<bool>, protected FollowedLogs {
 protected:
  Follow() : FollowedLogs(GetParam()) {}
};
INSTANTIATE_TEST_SUITE_P(RealDisk, Follow, testing::Bool());

TEST_P(Follow, Line_WaitsForItsEnd_AndKeepsItsKeyAfterAKill) {
  append("log", "one\n\n12");
  EXPECT_EQ(after(), "one\n");
  EXPECT_EQ(after(1h), "");
  append("log", ".5\r\n12.5\n");
  EXPECT_EQ(after(), "12.5\n12.5\n");
  EXPECT_EQ(find_header(latest, kLineHeader), "4");
  EXPECT_EQ(find_header(latest, kPathHeader), "/log");
  kill();
  EXPECT_EQ(after(), "");
  EXPECT_EQ(source->status().pulled, 2U);
  EXPECT_EQ(source->status().pending, 0U);
  EXPECT_EQ(alerts(), "");
}

TEST_P(Follow, NewSubject_MakesNoConflictOfLinesThatAreReadAgain) {
  for (const int n : {1, 4}) {
    append("log", readings(n, n + 2));
    after();
  }
  kill();
  options.subject = "second";
  append("log", readings(7, 8));
  EXPECT_EQ(after(), readings(7, 8));
  EXPECT_EQ(latest.subject, "second");
  options.subject = "third";
  append("log", readings(9, 9));
  start();
  EXPECT_EQ(after(), readings(9, 9));
  EXPECT_EQ(latest.subject, "third");
}

TEST_P(Follow, Timestamp_IsTheTimeOfReading_AndCanBeCorrected) {
  append("log", "one\n");
  after();
  WallTime accepted{clock.wall().since_1970, false};
  correct_times(accepted.since_1970 + 1h, accepted, latest);
  EXPECT_EQ(Nanoseconds(latest.origin.timestamp_ns), clock.wall().since_1970 + 1h);
}

TEST_P(Follow, RotatedFile_IsReadToItsEnd_AndItsOldNameStartsAnew) {
  for (unsigned variant = 0; variant < 8; ++variant) {
    SCOPED_TRACE(variant);
    const bool copies = (variant & 1U) != 0, is_killed = (variant & 2U) != 0;
    FollowedLogs logs(GetParam());
    if ((variant & 4U) != 0) logs.options.include = {"log"};
    logs.append("log", readings(1, 2));
    logs.after();
    for (int n = 3; n < 12; n += 3) {
      if (is_killed) logs.kill();
      logs.append("log", readings(n, n) + "torn");
      if (n > 3) logs.rename("log.1", "log.2");
      copies ? logs.copy("log", "log.1") : logs.rename("log", "log.1");
      logs.write("log", readings(n + 1, n + 2));
      EXPECT_EQ(logs.after(), readings(n, n + 2));
      EXPECT_EQ(logs.after(30s), "torn\n");
      EXPECT_EQ(find_header(logs.latest, kPathHeader), "/log");
      EXPECT_EQ(logs.after(1min), "");
    }
    EXPECT_EQ(logs.alerts(), "");
  }
}

TEST_P(Follow, Copy_WaitsForTheTruncation_EvenIfTheOriginalGrowsMeanwhile) {
  for (const int n : {1, 11}) {  // the second copy overwrites the first
    append("log", readings(n, n + 4));
    EXPECT_EQ(after(), readings(n, n + 4));
    copy("log", "log.1");
    append("log", readings(n + 5, n + 5));
    EXPECT_EQ(after(), readings(n + 5, n + 5));
    write("log", "");
    EXPECT_EQ(after(), "");
    EXPECT_EQ(after(1min), "");
  }
  EXPECT_EQ(alerts(), "");
}

TEST_P(Follow, FilesThatBeginAlike_AreAllRead) {
  append("a", "title\n1\n");
  after();
  append("b", "title\n2\n");
  append("c", "title\n1\n");
  EXPECT_EQ(after(), "title\n2\n");
  source->begin_catch_up();
  after();
  EXPECT_EQ(source->catch_up().state, CatchUp::State::not_ready);
  EXPECT_EQ(after(30s), "title\n1\n");
  EXPECT_EQ(source->catch_up().state, CatchUp::State::done);
}

TEST_P(Follow, Rewrite_SkipsTheKnownRun_AndACutUploadForgetsNothing) {
  const auto upload = [this](const std::string& text) {
    write("log", text);
    return after();
  };
  upload(dated(1, 1200));
  EXPECT_EQ(upload(dated(1, 1201)), dated(1201, 1201));
  EXPECT_EQ(upload(dated(1, 300) + "read"), "");
  start();
  after();
  EXPECT_EQ(upload(""), "");
  EXPECT_EQ(upload(dated(1, 1202)), dated(1202, 1202));
  EXPECT_EQ(upload(dated(600, 1203)), dated(1203, 1203));
  EXPECT_EQ(upload(dated(1204, 1205)), dated(1204, 1205));
  EXPECT_EQ(upload(dated(1, 1205)), "");
  const std::string edited = "edited\n" + dated(1201, 1205);
  EXPECT_EQ(upload(dated(1, 1199) + edited), "edited\n");
  upload("");
  EXPECT_EQ(upload(dated(1, 1199) + edited + "more\n"), "more\n");
  EXPECT_EQ(alerts(), "");
}

TEST_P(Follow, UploadThroughAnotherName_RepeatsNothing) {
  append("log", readings(1, 3));
  after();
  int last = 3;
  for (const char* temporary : {"log.part", "log.upload"}) {
    write(temporary, readings(1, ++last));
    EXPECT_EQ(after(), "");
    rename(temporary, "log");
    EXPECT_EQ(after(), readings(last, last));
    EXPECT_EQ(after(1min), "");
  }
  EXPECT_EQ(alerts(), "");
}

TEST_P(Follow, DeletedFile_IsRememberedForTheLedgersWindow) {
  append("log", dated(1, 3));
  after();
  remove("log");
  after();
  source.reset();
  after(options.ledger_window - 1h);
  append("log", dated(2, 4));
  EXPECT_EQ(after(), dated(4, 4));
  remove("log");
  after();
  after(1min);
  after(options.ledger_window);
  EXPECT_EQ(state.files("source-gauge+positions"), std::vector<std::string>{"source-gauge+positions.state/baseline"});
  EXPECT_EQ(alerts(), "");
}

TEST_P(Follow, LinesThatVanishWhileTheSpoolIsFull_AreReported_ButARotationOrUploadIsNot) {
  options.exclude = {"*.1"};
  start();
  for (const std::string name : {"deleted", "emptied", "rotated", "uploaded"}) append(name, name + '\n');
  pause_for(1s);
  copy("rotated", "rotated.1");
  for (const char* name : {"rotated", "uploaded"}) write(name, "");
  pause_for(1s);
  write("uploaded", "uploaded\n");
  pause_for(1s);
  EXPECT_EQ(alerts(), "");
  remove("deleted");
  write("emptied", "");
  pause_for(1s);
  pause_for(30s);
  kill();
  EXPECT_EQ(after(), "rotated\nuploaded\n");
  // A real file stays open, so its line is lost only by the kill.
  EXPECT_TRUE(
      has_alert(GetParam() ? "source_file_lost: deleted, emptied was" : "source_file_lost: emptied, deleted was"))
      << alerts();
}

TEST_P(Follow, RewriteDuringACommit_RepeatsNothing) {
  append("log", dated(1, 3));
  start();
  const std::vector<Incoming> held = *source->pull(10, 0s);
  write("log", dated(2, 5));
  pause_for(1s);
  commit(held);
  after();
  EXPECT_EQ(stored, dated(1, 5));
  EXPECT_EQ(alerts(), "");
}

TEST_P(Follow, ZerosBeforeALine_AreSkipped_HoweverMany) {
  options.max_record_bytes = 1024;
  const std::string zeros(300'001, '\0');
  append("log", zeros + "one\n" + zeros);
  EXPECT_EQ(after(), "one\n");
  append("log", "two\n");
  EXPECT_EQ(after(), "two\n");
  EXPECT_EQ(alerts(), "");
}

TEST_P(Follow, CompressedFileOrLongLine_BlocksOnlyThatFile) {
  options.max_record_bytes = 200'000;
  const std::string fits = std::string(190'000, 'x') + '\n';
  append("long", fits + std::string(200'001, 'y') + "\nlater\n");
  append("old.gz", "\x1f\x8b\x08 and\nmore\n");
  start();
  source->begin_catch_up();
  EXPECT_TRUE(after() == fits);
  EXPECT_EQ(source->catch_up().state, CatchUp::State::blocked);
  EXPECT_TRUE(has_alert("source_file_too_large: long") && has_alert("source_file_blocked: cannot split old.gz"))
      << alerts();
  append("log", "one\n");
  remove("old.gz");
  EXPECT_EQ(after(), "one\n");
  options.max_record_bytes = 300'000;
  start();
  EXPECT_TRUE(after().ends_with("y\nlater\n"));
  EXPECT_EQ(alerts(), "");
}

TEST_P(Follow, DamagedPositionOrHistory_RereadsTheFileWithAnAlert) {
  append("log", readings(1, 600));
  after();
  for (const char* suffix : {".position", ".history"}) {
    source.reset();
    for (const std::string& path : state.files()) {
      if (path.ends_with(suffix)) state.flip(path, 40);
    }
    write("log", "");
    after();
    write("log", readings(1, 600));
    EXPECT_EQ(after(), readings(1, 600)) << suffix;
    EXPECT_TRUE(has_alert("source_position_damaged")) << suffix;
  }
}

TEST_P(Follow, CsvHeader_IsNeverARow_AndIsReadAgainAfterATruncation) {
  split_csv();
  append("a.csv", "n;level\n");
  EXPECT_EQ(after(), "");
  EXPECT_EQ(alerts(), "");
  append("a.csv", "1;2,5\n");
  EXPECT_EQ(after(), "{\"n\":1,\"level\":2.5}\n");
  source.reset();
  append("a.csv", "n;level\n2;\"two\n");
  EXPECT_EQ(after(), "");
  append("a.csv", "lines\"\n");
  EXPECT_EQ(after(), "{\"n\":2,\"level\":\"two\\nlines\"}\n");
  write("a.csv", "Exported again\nn;depth\n1;2,5\n3;4\n");
  EXPECT_EQ(after(), "{\"n\":1,\"depth\":2.5}\n{\"n\":3,\"depth\":4}\n");
  EXPECT_EQ(find_header(latest, kLineHeader), "4");
}

TEST(FollowSource, CsvLinesThatNoHeaderFollows_BlockTheFile_UntilASettingReadsThem) {
  for (const auto& [text, rows] : {std::pair("level\n1.5\n", 2), std::pair("level\n1.5\n2", 2),
                                   std::pair("2026-03-01 06:00,1.5\n", 1), std::pair("open\nclosed\nopen\n", 3)}) {
    SCOPED_TRACE(text);
    FollowedLogs logs;
    logs.split_csv();
    logs.write("a.csv", "");
    logs.after();
    logs.append("a.csv", text);
    logs.source->begin_catch_up();
    EXPECT_EQ(logs.after(), "");
    EXPECT_EQ(logs.alerts(), "");
    EXPECT_EQ(logs.source->catch_up().state, CatchUp::State::not_ready);
    EXPECT_EQ(logs.after(30s), "");
    EXPECT_TRUE(logs.has_alert("source_file_blocked: cannot split a.csv: no CSV header")) << logs.alerts();
    EXPECT_EQ(logs.source->catch_up().state, CatchUp::State::blocked);

    CsvOptions csv;
    csv.header_line = 0;
    csv.names = {"a", "b"};
    logs.options.csv = csv;
    logs.start();
    EXPECT_EQ(std::ranges::count(logs.after(), '\n'), rows);
    EXPECT_EQ(logs.alerts(), "");
  }
}

TEST_P(Follow, OverwrittenCsvRowWithoutAHeader_BlocksTheFile) {
  split_csv();
  for (int n = 0; n < 5; ++n) {
    write("latest.csv", fmt::format("2026-03-01 06:00:{}0,1.5\n", n));
    EXPECT_EQ(after(10s), "");
  }
  EXPECT_TRUE(has_alert("source_file_blocked"));
}

TEST_P(Follow, CsvFileWithoutAHeader_IsLostIfDeleted_ButNotIfAnEditorRepairsIt) {
  split_csv();
  for (const auto& [name, text] : {std::pair("a.csv", "1,2.5\n"), std::pair("b.csv", "2,2.6\n3,2.7\n4,2.8\n")}) {
    write(name, text);
    after();
    after(30s);
    EXPECT_TRUE(has_alert("source_file_blocked"));
    write("edited", std::string("n,level\n") + text);
    rename("edited", name);
    after();
    after(1min);
    EXPECT_EQ(alerts(), "");
  }
  EXPECT_EQ(std::ranges::count(stored, '\n'), 4);
  for (const auto& [name, text] : {std::pair("c.csv", "5,2.5\n"), std::pair("d.csv", "6,2.6\n7,2.7\n8,2.8\n")}) {
    write(name, text);
    after();
    remove(name);
    after();
    after(1min);
    EXPECT_TRUE(has_alert("source_file_lost") && has_alert(name)) << alerts();
    EXPECT_FALSE(has_alert("source_file_blocked")) << alerts();
  }
}

TEST_P(Follow, LateCsvHeader_EndsTheAlert_AndMayWaitForItsFirstRow) {
  split_csv();
  append("a.csv", "Gauge at the mill\n");
  after();
  after(30s);
  EXPECT_TRUE(has_alert("source_file_blocked"));
  append("a.csv", "n,level\n");
  after();
  after(1h);
  EXPECT_EQ(alerts(), "");
  append("a.csv", "1,2.5\n");
  EXPECT_EQ(after(), "{\"n\":1,\"level\":2.5}\n");
}

TEST(FollowSource, Utf16ThatGrowsByteByByte_GivesWholeRows_AcrossRestarts) {
  for (const bool is_csv : {false, true}) {
    FollowedLogs logs;
    if (is_csv) logs.split_csv();
    std::string text = "\xfe\xff";
    for (const char c : std::string_view("a,b\r\n1,2\r\n3,4\r\n")) text += {'\0', c};
    for (const char byte : text) {
      logs.append("log", {byte});
      logs.start();
      logs.after();
    }
    EXPECT_EQ(logs.stored, is_csv ? "{\"a\":1,\"b\":2}\n{\"a\":3,\"b\":4}\n" : "a,b\n1,2\n3,4\n");
  }
}

TEST(FollowSource, EmptyFileThatIsFilledAndRotatedDuringAStop_IsFound) {
  for (const bool copies : {false, true}) {
    FollowedLogs logs(true);
    logs.options.include = {"log"};
    logs.write("log", "");
    ASSERT_TRUE(times_of(*logs.files).set_modified("log", 1).ok());
    logs.after();
    logs.kill();
    logs.append("log", "one\n");
    copies ? logs.copy("log", "log.1") : logs.rename("log", "log.1");
    logs.write("log", "two\n");
    EXPECT_EQ(logs.after(), "one\ntwo\n") << copies;
  }
}

// Reads the first line of "a.log", and stops. The logger then adds a second one.
void stop_before_rotations(FollowedLogs& logs) {
  logs.options.include = {"a.log"};
  logs.write("a.log.9", "archived\n");
  logs.write("a.log", readings(1, 1));
  for (const char* path : {"a.log.9", "a.log"}) EXPECT_TRUE(times_of(*logs.files).set_modified(path, 1).ok());
  logs.after();
  logs.source.reset();
  logs.append("a.log", readings(2, 2));
  EXPECT_TRUE(times_of(*logs.files).set_modified("a.log", 2).ok());
}

TEST(FollowSource, FileThatRotatesTwiceDuringAStop_IsReadWholeAndInOrder) {
  for (const auto& [older, middle] : {std::pair("a.log.2", "a.log.1"), {"a-0301.log", "a-0302.log"}}) {
    FollowedLogs logs(true);
    stop_before_rotations(logs);
    logs.rename("a.log", older);
    logs.write(middle, readings(3, 4));
    logs.write("a.log", readings(5, 6));
    logs.copy("a.log", "a.log.0");
    for (const char* path : {"a2.log.1", "a2-0302.log", "a.log.lock"}) logs.write(path, "unrelated\n");
    logs.start();
    logs.pause_for(1s);
    logs.kill();
    EXPECT_EQ(logs.after(), readings(2, 6)) << middle;
    EXPECT_EQ(logs.after(1min), "");
    EXPECT_EQ(logs.alerts(), "");
  }
}

TEST(FollowSource, LinesInAnArchiveThatCannotBeRead_AreReported) {
  FollowedLogs logs(true);
  stop_before_rotations(logs);
  logs.write("a.log.2.xz", "\xfd\x37zXZ");
  logs.write("a.log.1", readings(3, 4));
  logs.write("a.log", readings(5, 6));
  EXPECT_EQ(logs.after(), readings(3, 6));
  EXPECT_TRUE(logs.has_alert("another file replaced a.log.")) << logs.alerts();
}

TEST(FollowSource, FileThatLeavesTheDirectoryDuringAStop_IsReported) {
  for (const std::string& successor : {readings(3, 4), std::string()}) {
    FollowedLogs logs(true);
    stop_before_rotations(logs);
    logs.remove("a.log.9");
    logs.remove("a.log");
    logs.write("a.log", successor);
    EXPECT_EQ(logs.after(), successor);
    EXPECT_TRUE(logs.has_alert("source_file_replaced: another file replaced a.log.")) << logs.alerts();
    logs.kill();
    logs.after(48h);
    EXPECT_TRUE(logs.has_alert("source_file_replaced")) << logs.alerts();
    logs.state.erase(loss_notice_name(replaced_files_notice("gauge")));
    logs.after();
    EXPECT_EQ(logs.alerts(), "");
  }
}

TEST(FollowSource, UnchangedFileThatIsCompressedDuringAStop_IsNotReported) {
  for (const char* archive : {"a.log.1.xz", "old/a.log.1.xz"}) {
    FollowedLogs logs(true);
    stop_before_rotations(logs);
    ASSERT_TRUE(logs.files->make_directory("old").ok());
    logs.rename("a.log.9", archive);  // it has the time at which the log was last read
    logs.write("a.log", readings(3, 4));
    EXPECT_EQ(logs.after(), readings(3, 4));
    EXPECT_EQ(logs.alerts(), "") << archive;
  }
}

// holdfast reads each content in a run of its own.
void replace_between_runs(FollowedLogs& logs, const std::vector<std::string>& contents) {
  for (const std::string& content : contents) {
    logs.source.reset();
    logs.write("log", content);
    logs.after();
  }
}

TEST_P(Follow, OverlappingUploadDuringAStop_IsNotReported) {
  replace_between_runs(*this, {dated(1, 5), dated(3, 8), dated(8, 9)});
  EXPECT_EQ(stored, dated(1, 9));
  EXPECT_EQ(alerts(), "");
  kill();
  after();
  EXPECT_EQ(alerts(), "");
}

TEST_P(Follow, CsvUploadThatOverlapsByOneRow_IsNotReported) {
  options.rows_are_unique = false;
  split_csv();
  replace_between_runs(*this, {"n,m\n1,0\n2,0\n", "n,m\n2,0\n3,0\n"});
  EXPECT_EQ(stored, "{\"n\":1,\"m\":0}\n{\"n\":2,\"m\":0}\n{\"n\":2,\"m\":0}\n{\"n\":3,\"m\":0}\n");
  EXPECT_EQ(alerts(), "");
}

TEST(FollowSource, UploadThatIsUnfinishedAtAStop_IsReportedOnlyIfItShowsNoKnownReading) {
  for (const std::string& unfinished : {std::string(), dated(3, 4)}) {
    FollowedLogs logs;
    replace_between_runs(logs, {dated(1, 5), unfinished});
    logs.kill();
    replace_between_runs(logs, {dated(3, 8)});
    EXPECT_EQ(logs.stored, dated(1, 8));
    EXPECT_EQ(logs.has_alert("another file replaced log. "), unfinished.empty()) << logs.alerts();
  }
}

TEST(FollowSource, UploadsThatEndInAFooter_AreReportedOnlyAfterAGap) {
  for (const bool is_csv : {false, true}) {
    FollowedLogs logs;
    if (is_csv) logs.split_csv();
    if (!is_csv) logs.options.rows_are_unique = false;  // the footer is a line, and is sent again
    const auto upload = [](int first, int last) {
      std::string text = "n,level\n";
      for (int n = first; n <= last; ++n) text += fmt::format("2026-03-01 10:{:02},5\n", n);
      return text + "END OF DATA\n";
    };
    replace_between_runs(logs, {upload(1, 3), upload(1, 5), upload(4, 8)});
    EXPECT_EQ(std::ranges::count(logs.stored, '\n'), is_csv ? 8 : 12) << logs.stored;
    EXPECT_EQ(logs.alerts(), "");
    replace_between_runs(logs, {upload(11, 12)});
    EXPECT_TRUE(logs.has_alert("source_file_replaced"));
  }
}

TEST(FollowSource, ReplacementWithTheSameTitleLines_IsReported) {
  for (const std::string titles : {"time level\n", "time level\ns m\n", "station 7\ntime level\ns m\n"}) {
    for (const std::string& rows : {readings(7, 8), std::string()}) {
      FollowedLogs logs;
      replace_between_runs(logs, {titles + readings(1, 3), titles + rows});
      logs.append("log", readings(9, 9));
      logs.after();
      EXPECT_TRUE(logs.stored.ends_with(rows + readings(9, 9))) << logs.stored;
      EXPECT_TRUE(logs.has_alert("another file replaced log. ")) << titles << rows << logs.alerts();
    }
  }
}

TEST(FollowSource, OverlappingUpload_KeepsTheAlertsOfEarlierReplacements) {
  FollowedLogs logs;
  replace_between_runs(logs, {readings(1, 3), readings(5, 7), readings(11, 15), readings(13, 600), readings(13, 600),
                              readings(590, 600), readings(590, 601)});
  EXPECT_TRUE(logs.has_alert("another file replaced log (2 times). ")) << logs.alerts();
}

TEST(FollowSource, LineWithoutAnEnding_IsReportedAfterADay) {
  FollowedLogs logs;
  logs.append("monday", "one\ntwo");
  logs.after();
  logs.after(23h);
  EXPECT_EQ(logs.alerts(), "");
  EXPECT_EQ(logs.after(1h), "");
  EXPECT_TRUE(logs.has_alert("source_line_unfinished: the last line of monday")) << logs.alerts();
  logs.append("monday", "\n");
  EXPECT_EQ(logs.after(), "two\n");
  EXPECT_EQ(logs.alerts(), "");
}

TEST(FollowSource, OldLineWithoutAnEnding_IsReportedAtTheStart) {
  FollowedLogs logs(true);
  logs.append("monday", "one\ntwo");
  EXPECT_TRUE(times_of(*logs.files).set_modified("monday", (logs.clock.wall().since_1970 - 25h).count()).ok());
  EXPECT_EQ(logs.after(), "one\n");
  EXPECT_TRUE(logs.has_alert("source_line_unfinished: the last line of monday")) << logs.alerts();
  logs.append("monday", "\nthr");  // by a writer whose clock is behind
  EXPECT_TRUE(times_of(*logs.files).set_modified("monday", (logs.clock.wall().since_1970 - 25h).count()).ok());
  EXPECT_EQ(logs.after(), "two\n");
  EXPECT_EQ(logs.alerts(), "");
}

TEST(FollowSource, RewriteBeforeAnyRead_YieldsNoPartOfALine) {
  for (int reads = 1; reads <= 4; ++reads) {
    FollowedLogs logs;
    logs.append("log", "one\n");
    logs.after();
    logs.append("log", "two\n");
    logs.gate = [&logs, left = reads](std::string_view verb, std::string_view) mutable {
      if (verb == "read" && --left == 0) logs.disk.overwrite("log", 0, as_bytes("another\n"));
      return std::optional<Error>();
    };
    EXPECT_EQ(logs.after(), "another\n") << reads;
  }
}

TEST(FollowSource, IdleFiles_AreNeitherReadNorSaved_AlsoNotSavedAfterARestart) {
  FollowedLogs logs;
  logs.append("empty", "");
  logs.append("log", readings(1, 3) + "torn");
  logs.after();
  logs.after(1min);
  const std::uint64_t while_running = logs.state.steps();
  logs.after(1h);
  EXPECT_EQ(logs.state.steps(), while_running);
  logs.start();
  const std::uint64_t steps = logs.state.steps() + logs.disk.steps();
  logs.after();
  logs.after();
  logs.gate = [](std::string_view verb, std::string_view) {
    EXPECT_NE(verb, "read");
    return std::optional<Error>();
  };
  logs.after(1h);
  logs.source.reset();
  EXPECT_EQ(logs.state.steps() + logs.disk.steps(), steps);
}

TEST(FollowSource, Position_IsSavedWithinAMinuteOr4096Lines_AtACostThatDoesNotGrow) {
  FollowedLogs logs;
  logs.append("log", readings(1, 1));
  logs.after();
  logs.append("log", readings(2, 4107));
  logs.start();
  for (int batch = 0; batch < 16; ++batch) logs.commit(*logs.source->pull(256, 0s));
  logs.kill();
  logs.after();
  EXPECT_EQ(logs.source->status().pulled, 10U);
  const std::uint64_t written = logs.state.counts().bytes_written;
  logs.append("log", "last\n");
  logs.after();
  logs.after(1min);
  EXPECT_LT(logs.state.counts().bytes_written - written, 1024U);
  logs.kill();
  logs.after();
  EXPECT_EQ(logs.source->status().pulled, 0U);
}

TEST(FollowSource, Rows_AreDeclaredNew_OnlyBeyondThoseThatACrashedRunMayHaveStored) {
  FollowedLogs logs;
  logs.append("log", readings(1, 1));
  EXPECT_EQ(logs.after(), readings(1, 1));
  logs.after(1min);  // saves the position
  logs.append("log", readings(2, 1000));
  EXPECT_EQ(logs.after(), readings(2, 1000));
  EXPECT_EQ(std::exchange(logs.declared_new, 0), 999U);
  logs.kill();
  std::erase_if(logs.ledger, [](const auto& entry) { return as_text(entry.second.payload) == "reading 2"; });
  logs.append("log", readings(1001, 8193));
  EXPECT_EQ(logs.after(), readings(2, 2) + readings(1001, 8193));
  EXPECT_EQ(logs.declared_new, 0U);
  logs.append("log", readings(8194, 8195));
  EXPECT_EQ(logs.after(), readings(8194, 8195));
  EXPECT_EQ(logs.declared_new, 2U);
}

TEST(FollowSource, UnwritableState_HoldsBackANewFile_UntilItIsRepaired) {
  FollowedLogs logs;
  logs.append("log", "one\n");
  logs.state.set_read_only(true);
  EXPECT_EQ(logs.after(), "");
  EXPECT_TRUE(logs.has_alert("source_state_unsaved"));
  logs.state.set_read_only(false);
  EXPECT_EQ(logs.after(5s), "one\n");
  EXPECT_EQ(logs.alerts(), "");
}

TEST(FollowSource, BadRow_IsQuarantinedOnceDespiteAKill_AndCannotBeRequeued) {
  FollowedLogs logs;
  logs.split_csv();
  logs.append("a.csv", "a,b\n1,2\n");
  logs.after();
  logs.append("a.csv", "3,4\n5,6\n7,8,9\n");
  SpoolWorld world;
  ASSERT_TRUE(world.open()) << world.last_error;
  const Router router(std::vector<RouteRule>{{{">"}, world.route}});
  DeadLetters dead_letters{nullptr, ""};
  Progress progress;
  for (int run = 0; run < 2; ++run) {
    logs.clock.advance(1s);
    {
      Intake intake(*logs.source, *world.spool, router, dead_letters,
                    IntakeRules{"truck-07", IdentityRule{Strategy::request}, 9}, progress);
      const std::uint64_t before = logs.source->status().acknowledged;
      ASSERT_TRUE(intake.step(logs.clock.monotonic(), 0s).ok());
      EXPECT_EQ(logs.source->status().acknowledged - before, 3U);
    }
    ASSERT_TRUE(world.maintain());
    logs.kill();
    logs.start();
  }
  RecordFilter all;
  all.everything = true;
  const auto requeued = world.spool->requeue(all, [](auto&&...) { return std::nullopt; });
  ASSERT_TRUE(requeued.ok());
  EXPECT_EQ(requeued->stayed_by_cause, (std::map<RequeueFailure, std::uint64_t>{{RequeueFailure::bad_row, 1}}));
}

TEST(FollowHistory, RowsLongBeforeTheCurrentContent_AreForgotten) {
  FollowedLogs logs;
  PositionStore store(logs.state, "gauge");
  FilePosition position = new_file_position("log", 0);
  position.recent.resize(1'140'000);
  position.run_start = position.recent.size();
  ASSERT_TRUE(store.save(position).ok());
  const StoredPositions stored = *store.load();
  EXPECT_EQ(stored.positions.at(0).first, 140'000U);
  EXPECT_TRUE(stored.leftovers.empty());
  EXPECT_FALSE(store.read_block(position, 0).ok());
  EXPECT_TRUE(store.read_block(position, position.first / kDigestsInBlock).ok());
}

// The change that follows a power loss happens while holdfast is stopped. Returns the number of steps.
std::uint64_t follow_with_fault(std::uint64_t step, FaultKind kind,
                                const std::function<void(SimulatedFileSystem&)>& reboot) {
  FollowedLogs logs;
  logs.state.fail_at(step, {kind});
  const auto work = [&] {
    logs.after();
    if (!logs.state.power_is_off()) logs.after(1min);
    if (!logs.state.power_is_off()) {
      EXPECT_FALSE(logs.has_alert("source_position_damaged")) << "step " << step;
      return;
    }
    logs.source.reset();
    reboot(logs.state);
    logs.state.clear_faults();
  };
  logs.append("log", dated(1, 3));
  work();
  logs.append("log", dated(4, 520));
  work();
  logs.write("log", dated(1, 10) + "read");
  work();
  logs.write("log", dated(1, 522));
  work();
  work();  // rows that a crash has left unsaved keep their keys only in the same order
  logs.write("log", dated(1, 2) + dated(531, 531) + dated(4, 520) + dated(532, 532) + dated(521, 522));
  work();
  work();  // a file that is both edited and renamed during one stop is a new file
  logs.rename("log", "log.1");
  logs.append("log", dated(523, 525));
  work();
  logs.append("log.1", dated(533, 534));
  logs.compress("log.1", "log.1.gz");
  work();
  logs.append("log", dated(526, 527));
  logs.copy("log", "log.2");
  logs.write("log", dated(528, 530));
  work();
  work();
  work();
  std::set<std::string> distinct;
  for (const auto& [key, message] : logs.ledger) distinct.emplace(as_text(message.payload));
  EXPECT_EQ(distinct.size(), 534U) << "step " << step;
  EXPECT_EQ(logs.stored.size(), dated(1, 534).size()) << "step " << step;
  return logs.state.steps();
}

TEST(FollowCrash, PowerLossAtEveryStep_GivesEachLineOneKey) {
  const std::uint64_t steps = follow_with_fault(UINT64_MAX, FaultKind::power_cut, {}), seed = test_seed();
  for (std::uint64_t step = 1; step <= steps && !HasFailure(); ++step) {
    follow_with_fault(step, FaultKind::power_cut, [](auto& state) { state.lose_power(Loss::drop_all); });
    follow_with_fault(step, FaultKind::power_cut, [&](auto& state) { state.lose_power(seed + step); });
  }
}

// The second upload overlaps, but that does not make up for the gap before the first.
TEST(FollowCrash, PowerLossAtEveryStep_KeepsTheAlertOfAReplacement) {
  const std::vector<std::string> uploads{dated(7, 9), dated(8, 12)};
  for (std::size_t interrupted = 0; interrupted < uploads.size(); ++interrupted) {
    bool was_cut = true;
    for (std::uint64_t step = 1; was_cut && !HasFailure(); ++step) {
      FollowedLogs logs;
      replace_between_runs(logs, {dated(1, 5)});
      for (std::size_t n = 0; n < uploads.size(); ++n) {
        logs.source.reset();
        logs.write("log", uploads[n]);
        if (n == interrupted) {
          logs.state.fail_at(logs.state.steps() + step, {FaultKind::power_cut});
          logs.after();
          was_cut = logs.state.power_is_off();
          logs.kill();
        }
        logs.after();
      }
      EXPECT_EQ(logs.stored, dated(1, 5) + dated(7, 12)) << step;
      EXPECT_TRUE(logs.has_alert("source_file_replaced")) << interrupted << ", step " << step;
    }
  }
}

TEST(FollowCrash, PowerLossAtEveryStep_KeepsTheAlertOfARemoval) {
  bool was_cut = true;
  for (std::uint64_t step = 1; was_cut && !HasFailure(); ++step) {
    FollowedLogs logs;
    replace_between_runs(logs, {readings(1, 5)});
    logs.source.reset();
    logs.remove("log");
    logs.state.fail_at(logs.state.steps() + step, {FaultKind::power_cut});
    logs.after();
    was_cut = logs.state.power_is_off();
    logs.kill();
    logs.after();
    EXPECT_TRUE(logs.has_alert("log was removed") || logs.has_alert("log (2 times) was removed")) << "step " << step;
  }
}

// Equal rows are told apart only by their order, which the history must keep through each rewrite.
TEST(FollowCrash, PowerLossAtEveryStep_KeepsTheOrderOfEqualRows) {
  bool was_cut = true;
  for (std::uint64_t step = 1; was_cut && !HasFailure(); ++step) {
    FollowedLogs logs;
    replace_between_runs(logs, {"on\non\noff\n"});
    logs.source.reset();
    logs.write("log", "on\non\non\noff\n");
    logs.state.fail_at(logs.state.steps() + step, {FaultKind::power_cut});
    logs.after();
    was_cut = logs.state.power_is_off();
    logs.kill();
    logs.after();
    replace_between_runs(logs, {"on\n", "on\non\non\noff\noff\n"});
    EXPECT_EQ(logs.stored, "on\non\noff\non\noff\noff\n") << "step " << step;
  }
}

TEST(FollowCrash, PowerLossAtEveryStep_GivesNoRowOfTheNextReportAUsedKey) {
  bool was_cut = true;
  for (std::uint64_t step = 1; was_cut && !HasFailure(); ++step) {
    FollowedLogs logs;
    logs.write("log", "Monday\n");
    logs.after();
    logs.append("log", "Tea 4\n");
    logs.after();
    logs.kill();
    logs.write("log", "Tea 4\nTea 4\n");
    logs.state.fail_at(logs.state.steps() + step, {FaultKind::power_cut});
    logs.after();
    was_cut = logs.state.power_is_off();
    logs.kill();
    logs.after();
    EXPECT_EQ(logs.stored, "Monday\nTea 4\nTea 4\nTea 4\n") << "step " << step;
  }
}

TEST(FollowCrash, FailedCallAtEveryStep_IsOvercomeWithoutARestart) {
  const std::uint64_t steps = follow_with_fault(UINT64_MAX, FaultKind::io, {});
  for (std::uint64_t step = 1; step <= steps && !HasFailure(); ++step) follow_with_fault(step, FaultKind::io, {});
}

}  // namespace
}  // namespace holdfast
