// Followed files that are compressed, moved out of the directory, or removed.
#include <filesystem>
#include <fstream>

#include "forwarder/encoding/dropped_file.h"
#include "tests/appliance/intake/sources/directory/followed_logs.h"
#include "tests/support/patience.h"

namespace holdfast {
namespace {

using namespace std::chrono_literals;

class FollowRotation : public testing::Test, protected FollowedLogs {
 protected:
  FollowRotation() : FollowedLogs(true) {}

  // Each write is a second later than the one before.
  void log(const std::string& text) {
    append("log", text);
    time_ += 1'000'000'007;
    ASSERT_TRUE(times_of(*files).set_modified("log", time_).ok());
  }
  // As logrotate does it with `compress`.
  void rotate(const std::string& suffix = ".gz") {
    for (int n = rotations_++; n > 0; --n)
      rename(fmt::format("log.{}{}", n, suffix), fmt::format("log.{}{}", n + 1, suffix));
    rename("log", "log.1");
    if (!suffix.empty()) compress("log.1", "log.1" + suffix);
  }
  void move_away() const { std::filesystem::rename(full_path("log"), outside.path() + "/log"); }
  bool catch_up_finds_loss() {
    source->begin_catch_up();
    after();
    EXPECT_EQ(source->catch_up().state, CatchUp::State::done) << source->catch_up().text;
    std::string losses;
    for (const Alert& alert : source->status().alerts) losses += alert.is_loss() ? alert.problem : "";
    return std::exchange(reported_losses_, losses) != losses && !losses.empty();
  }
  void expect_rotations_to_lose_nothing(const std::string& suffix, bool stops) {
    int n = 0;
    const auto write_line = [&] { ++n, log(readings(n, n)); };
    log("");
    after();
    for (int round = 0; round < 12; ++round) {
      if (stops) source.reset();
      for (int rotation = 0; rotation <= round % 3; ++rotation) {
        write_line();
        rotate(suffix);
      }
      if (round % 4 != 0) log("");
      if (round % 4 > 1) write_line();
      after();
      EXPECT_FALSE(catch_up_finds_loss());
      ASSERT_EQ(stored, readings(1, n)) << round;
    }
    EXPECT_EQ(after(1min), "");
    EXPECT_EQ(alerts(), "");
  }

  TemporaryDirectory outside;

 private:
  std::int64_t time_ = clock.wall().since_1970.count() - 3'600'000'000'000;
  int rotations_ = 0;
  std::string reported_losses_;
};

TEST_F(FollowRotation, CompressedWhileRunning_LosesNothing) {
  options.include = {"log"};
  expect_rotations_to_lose_nothing(".gz", false);
}

TEST_F(FollowRotation, CompressedDuringStops_LosesNothing) {
  options.include = {"log"};
  expect_rotations_to_lose_nothing(".zst", true);
}

TEST_F(FollowRotation, IncludedArchives_RepeatNothing) {
  expect_rotations_to_lose_nothing(".gz", true);
}

TEST_F(FollowRotation, RenamedWithoutANewFile_LosesNothing) {
  options.include = {"log"};
  expect_rotations_to_lose_nothing("", true);
}

TEST_F(FollowRotation, NameThatWasNeverSeen_HasOnlyItsNewCopiesRead) {
  options.include = {"log"};
  log("archived\n");
  rotate();
  EXPECT_EQ(run_again(), "");
  log(readings(1, 2));
  rotate();
  log(readings(3, 4));
  EXPECT_EQ(run_again(), readings(1, 4));
}

TEST_F(FollowRotation, UnfinishedArchive_WaitsWithoutAnAlert_AndIsReportedIfItStaysSo) {
  const std::string archive(as_text(gzip(as_bytes(readings(1, 3) + "last"), 1)));
  start();
  after();
  for (const char* name : {"a.gz", "b.gz"}) write(name, archive.substr(0, archive.size() - 4));
  EXPECT_EQ(after(), "");
  EXPECT_EQ(alerts(), "");
  append("a.gz", archive.substr(archive.size() - 4));
  EXPECT_EQ(after(), readings(1, 3) + "last\n");
  after(1min);
  EXPECT_TRUE(has_alert("b.gz: the archive is incomplete")) << alerts();
}

TEST_F(FollowRotation, LargeArchive_ContinuesAfterAKill) {
  log(readings(1, 60'000));
  rotate();
  start();
  for (int batch = 0; batch < 200; ++batch) commit(*source->pull(256, 0s));
  kill();
  after();
  EXPECT_TRUE(stored == readings(1, 60'000));
}

TEST_F(FollowRotation, ArchiveBeyondTheLimit_IsRefused_AndOtherFilesPass) {
  const std::string frame(as_text(zstd_compress(Bytes(std::size_t{1} << 20U, '\n'), 1)));
  std::string bomb;
  for (int n = 0; n < 10'000; ++n) bomb += frame;
  write("bomb.zst", bomb);
  log("one\n");
  EXPECT_EQ(after(), "one\n");
  EXPECT_TRUE(has_alert("source_file_blocked: cannot split bomb.zst: the archive expands to more")) << alerts();
}

TEST_F(FollowRotation, FileThatLeavesTheDirectory_IsReadToItsEnd_AndItsSuccessorWhole) {
  for (int round = 0; round < 3; ++round) {
    log("started\n");
    EXPECT_EQ(after(), "started\n");
    log(readings(round, round));
    move_away();
    if (round != 1) log("");
    EXPECT_EQ(after(), readings(round, round));
    std::ofstream(outside.path() + "/log", std::ios::app) << "late\ntorn";
    EXPECT_EQ(after(), "late\n");
    EXPECT_EQ(after(1min), "torn\n");
  }
  EXPECT_EQ(alerts(), "");
}

TEST_F(FollowRotation, FileThatComesAndLeavesBetweenTwoScans_IsRead) {
  const auto open_files = [] { return std::distance(std::filesystem::directory_iterator("/proc/self/fd"), {}); };
  options.directory = full_path("");
  log(readings(1, 1));
  after();
  for (int n = 2; n <= 4; ++n) {
    move_away();
    const auto before = open_files();
    log(readings(n, n));
    ASSERT_TRUE(eventually([&] { return open_files() >= before + 2; }));
  }
  EXPECT_EQ(after(), readings(2, 4));
  EXPECT_EQ(alerts(), "");
}

TEST_F(FollowRotation, LineThatIsWrittenAfterTheCompression_Arrives) {
  options.include = {"log"};
  log("one\n");
  after();
  std::ofstream writer(full_path("log"), std::ios::app);
  rotate();
  writer << "two\n" << std::flush;
  EXPECT_EQ(after(), "two\n");
  after(1min);
  rename("log.1.gz", "log.2.gz");
  EXPECT_EQ(run_again(), "");
}

// logrotate gives an archive the time that the file had before its scripts ran.
TEST_F(FollowRotation, ArchiveWithAnOlderTimeThanItsOriginal_RepeatsNothing) {
  options.include = {"log"};
  log("");
  after();
  for (int n = 1; n <= 2; ++n) {
    const std::int64_t before = times_of(*files).stamp("log")->modified_ns;
    for (int line = 0; line < 4; ++line) log(readings(10 * n + line, 10 * n + line));
    after();
    rotate();
    ASSERT_TRUE(times_of(*files).set_modified("log.1.gz", before).ok());
    log("");
    EXPECT_EQ(after(), "");
    EXPECT_EQ(after(1min), "");
  }
  EXPECT_EQ(stored, readings(10, 13) + readings(20, 23));
  EXPECT_EQ(alerts(), "");
}

TEST_F(FollowRotation, FileThatIsRemovedWhileOpen_LosesNothing) {
  log("one\n");
  after();
  log("two\n");
  remove("log");
  EXPECT_EQ(after(), "two\n");
  after(1min);
  start();
  EXPECT_FALSE(catch_up_finds_loss());
}

TEST_F(FollowRotation, EmptyFileThatLeavesDuringAStop_FailsOneCatchUp) {
  log("");
  run_again();
  log("one\n");
  move_away();
  log("two\n");
  start();
  EXPECT_TRUE(catch_up_finds_loss());
  EXPECT_FALSE(catch_up_finds_loss());
  EXPECT_TRUE(source->status().alerts.at(0).on_hold);
}

TEST_F(FollowRotation, RemovalDuringAStop_IsReportedOnlyForTheNewestFile) {
  log("monday\n");
  rename("log", "day-0302");
  log("tuesday\n");
  run_again();
  remove("day-0302");
  start();
  EXPECT_FALSE(catch_up_finds_loss());
  source.reset();
  move_away();
  start();
  EXPECT_TRUE(catch_up_finds_loss());
  EXPECT_TRUE(has_alert("log was removed")) << alerts();
  std::filesystem::rename(outside.path() + "/log", full_path("log"));
  EXPECT_EQ(after(), "");
  EXPECT_EQ(alerts(), "");
}

TEST_F(FollowRotation, RemovalDuringAStop_IsReportedBesideTheNewerFileOfAnotherWriter) {
  for (const auto& [name, ahead] : {std::pair("log", 10s), std::pair("valve", 20s)}) {
    append(name, std::string(name) + '\n');
    const std::int64_t now = times_of(*files).stamp(name)->modified_ns;
    ASSERT_TRUE(times_of(*files).set_modified(name, now + Nanoseconds(ahead).count()).ok());
  }
  run_again();
  move_away();
  start();
  EXPECT_TRUE(catch_up_finds_loss());
}

TEST_F(FollowRotation, RemovalDuringAStop_IsReportedIfTheNumberedFileBesideItWasWrittenAtTheSameTime) {
  for (const auto& [name, ahead] : {std::pair("sensor101", 1h), std::pair("sensor102", 2h)}) {
    append(name, std::string(name) + '\n');
    const PathStamp stamp = *times_of(*files).stamp(name);
    if (stamp.born_ns == 0) GTEST_SKIP() << "the file system has no birth times";
    ASSERT_TRUE(times_of(*files).set_modified(name, stamp.born_ns + Nanoseconds(ahead).count()).ok());
  }
  run_again();
  remove("sensor101");
  start();
  EXPECT_TRUE(catch_up_finds_loss());
}

TEST_F(FollowRotation, EmptyFileThatIsCreatedAnewDuringAStop_IsReported_EvenWithItsInode) {
  log("");
  const std::int64_t born = times_of(*files).stamp("log")->born_ns;
  if (born == 0) GTEST_SKIP() << "the file system has no birth times";
  run_again();
  log("one\n");
  ASSERT_TRUE(eventually([&] {  // file times advance in steps
    remove("log");
    log("two\n");
    return times_of(*files).stamp("log")->born_ns != born;
  }));
  start();
  EXPECT_TRUE(catch_up_finds_loss());
  EXPECT_EQ(stored, "two\n");
}

TEST_F(FollowRotation, GrowthAndTruncationBetweenScans_IsReported_UnlessTheFileKeepsTheRows) {
  options.directory = full_path("");
  log(dated(1, 9));
  after();
  int last = 9;
  // A step is repeated until the kernel's event for it has been handled before the next one.
  const auto grow_then = [&](const std::function<bool()>& truncate) {
    bool has_grown = false;
    return eventually(
        [&] {
          has_grown = !has_grown;
          if (has_grown) ++last, log(dated(last, last));
          return !has_grown && truncate();
        },
        kPatience, 50ms);
  };
  EXPECT_TRUE(grow_then([&] {
    write("log", dated(last - 4, last));
    return after() == dated(last, last);
  }));
  EXPECT_EQ(alerts(), "");
  EXPECT_TRUE(grow_then([&] {
    write("log", "");
    after();
    ++last, log(dated(last, last));
    after();
    return has_alert("source_file_replaced");
  }));
}

TEST_F(FollowRotation, GrowthAndTruncationOfAnEmptyFile_IsReported_UnlessACopyIsBesideIt) {
  options.directory = full_path("");
  log("");
  after();
  // The pause lets the kernel's event for each step be handled before the next one.
  int step = 0, last = 0;
  const auto copy_and_truncate = [&](bool copies) {
    if (++step % 3 == 1) ++last, log(readings(last, last));
    if (step % 3 == 2 && copies) write("log." + std::to_string(last), readings(last, last));
    if (step % 3 == 2) write("log", "");
    if (step % 3 == 0) after();
    return step % 3 == 0;
  };
  EXPECT_TRUE(eventually([&] { return copy_and_truncate(true) && last == 3; }, kPatience, 50ms));
  after(1min);
  EXPECT_EQ(stored, readings(1, 3));
  EXPECT_EQ(alerts(), "");
  EXPECT_TRUE(eventually([&] { return copy_and_truncate(false) && (after(1min), has_alert("source_file_replaced")); },
                         kPatience, 50ms));
}

TEST_F(FollowRotation, RemovalDuringAStop_IsReportedForANumberedFileWhoseSuccessorWasNotKnown) {
  append("data_001", "one\n");
  run_again();
  append("data_001", "two\n");
  append("data_002", "three\n");
  remove("data_001");
  start();
  EXPECT_TRUE(catch_up_finds_loss());
}

TEST_F(FollowRotation, RemovalOfAFinishedFile_IsNoLoss_WhateverItsName) {
  options.loggers = Loggers::one;
  for (const char* directory : {"Feb", "Mar"}) ASSERT_TRUE(files->make_directory(directory).ok());
  std::string former;
  for (const std::string name : {"Feb/28.csv", "Mar/01.csv", "Mon.csv", "Tue.csv"}) {
    log(name + '\n');
    rename("log", name);
    EXPECT_EQ(run_again(), name + '\n');
    if (!former.empty()) remove(former);
    former = name;
  }
  after();
  EXPECT_EQ(alerts(), "");
}

TEST_F(FollowRotation, DailyFileThatBeginsLikeARemovedOne_IsReadWhole) {
  const std::string day = "00:00,0\n01:00,0\n02:00,0\n";
  split_csv();
  for (int n = 1; n <= 5; ++n) {
    const std::string name = fmt::format("2026-03-0{}.csv", n);
    if (n > 2) remove(fmt::format("2026-03-0{}.csv", n - 2));
    const std::size_t at_first = n % 2 == 0 ? day.size() : day.find('\n') + 1;
    log("Time,Rain\n" + day.substr(0, at_first));
    rename("log", name);
    after();
    append(name, day.substr(at_first));
    after(1min);
    EXPECT_EQ(std::ranges::count(stored, '\n'), 3 * n);
    EXPECT_EQ(find_header(latest, kPathHeader), '/' + name);
  }
  EXPECT_EQ(alerts(), "");
}

TEST_F(FollowRotation, DailyFileWhoseNameReturns_IsReadWhole) {
  options.rows_are_unique = false;
  const std::array names{"Mon", "Tue", "Wed", "Thu"};
  for (std::size_t n = 0; n < 8; ++n) {
    if (n >= 2) remove(names.at((n - 2) % names.size()));
    const std::string day = fmt::format("00:00 0\n01:00 {}\n", n / 6);
    log(day);
    rename("log", names.at(n % names.size()));
    std::string sent;
    for (int wait = 0; wait < 3; ++wait) sent += after(1min);
    EXPECT_EQ(sent, day) << n;
    EXPECT_EQ(alerts(), "");
    source.reset();
  }
}

TEST_F(FollowRotation, UnreadArchiveThatIsRenumbered_IsNoLoss) {
  log(readings(1, 50));
  after();
  const std::string archive(as_text(gzip(as_bytes(readings(1, 50)), 1)));
  write("log.1.gz", archive);
  write("other", "two\nlines\n");
  ASSERT_TRUE(times_of(*files).set_modified("other", 1).ok());
  clock.advance(3s);
  commit(*source->pull(1, 0s));  // the batch is full before the archive's turn
  remove("log");
  rename("log.1.gz", "log.2.gz");
  write("log.1.gz", std::string(as_text(gzip(as_bytes(readings(51, 51)), 1))));
  after();
  after(1min);
  EXPECT_EQ(stored, readings(1, 50) + "two\nlines\n" + readings(51, 51));
  EXPECT_EQ(alerts(), "");
}

TEST_F(FollowRotation, CopyUnderAnUnrelatedName_ContinuesAFileThatStartsAnew) {
  options.loggers = Loggers::one;
  log(readings(1, 2));
  run_again();
  log(readings(3, 3));
  copy("log", "2026-03-02");
  write("log", readings(4, 4));
  EXPECT_EQ(after(), readings(3, 4));
  EXPECT_EQ(alerts(), "");
}

TEST_F(FollowRotation, OverwrittenFilesThatSwapTheirText_AreBothSent) {
  write("front", "shut\n");
  write("back", "open\n");
  for (const char* name : {"front", "back"}) ASSERT_TRUE(times_of(*files).set_modified(name, 1).ok());
  after();
  write("front", "open\n");
  write("back", "shut\n");
  EXPECT_EQ(std::ranges::count(after(), '\n'), 2);
}

TEST_F(FollowRotation, RotatedFileWithALateLine_ContinuesInItsRenumberedArchive) {
  log(readings(1, 2));
  run_again();
  rotate("");
  log(readings(4, 4));
  run_again();
  append("log.1", readings(3, 3));
  compress("log.1", "log.2.gz");
  rename("log", "log.1");
  EXPECT_EQ(after(), readings(3, 3));
  EXPECT_EQ(alerts(), "");
}

// The archive is first seen while it is empty, and next when a smaller one has its name.
TEST_F(FollowRotation, SmallerArchiveUnderTheSameName_IsNoTruncation) {
  options.directory = full_path("");
  log(readings(1, 50));
  write("log.1.gz", "");
  after();
  append("log.1.gz", std::string(as_text(gzip(as_bytes(readings(1, 50)), 1))));
  remove("log");
  // Events are handled in order. So once the new log is caught, any for the archive has been handled.
  const auto open_files = [] { return std::distance(std::filesystem::directory_iterator("/proc/self/fd"), {}); };
  const auto before = open_files();
  log("");
  ASSERT_TRUE(eventually([&] { return open_files() >= before + 2; }));
  rename("log.1.gz", "log.2.gz");
  write("log.1.gz", "");
  after();
  after(1min);
  EXPECT_EQ(stored, readings(1, 50));
  EXPECT_EQ(alerts(), "");
}

TEST_F(FollowRotation, LateLineOfACaughtFile_RepeatsNothingIfItsArchiveIsRenumberedDuringTheScan) {
  options.include = {"log"};
  options.directory = full_path("");
  bool rotates_at_save = false;
  const auto open_state = [&]() -> std::unique_ptr<FileSystem> {
    return std::make_unique<FaultyFileSystem>(state, [&](auto, auto) {
      if (std::exchange(rotates_at_save, false)) rotate();
      return std::optional<Error>();
    });
  };
  source = std::make_unique<FollowSource>(
      options, [this] { return open_posix_file_system(options.directory); }, open_state,
      LossNotice(state, options.name), LossNotice(state, replaced_files_notice(options.name)), clock);
  log(readings(1, 1));
  after();
  after(1min);
  rotate();
  const auto open_files = [] { return std::distance(std::filesystem::directory_iterator("/proc/self/fd"), {}); };
  const auto before = open_files();
  append("log", readings(2, 3));
  EXPECT_TRUE(eventually([&] { return open_files() >= before + 2; }));
  std::ofstream writer(full_path("log"), std::ios::app);
  rotate();
  writer << readings(4, 4) << std::flush;
  append("log", "");
  rotates_at_save = true;
  after();
  EXPECT_FALSE(rotates_at_save);
  after();
  after(1min);
  EXPECT_EQ(stored, readings(1, 4));
  source.reset();
}

// The parameter is `include`.
class FollowBackup : public FollowRotation, public testing::WithParamInterface<const char*> {
 protected:
  static constexpr const char* kBackup = "log-2026030110.backup";

  FollowBackup() { options.include = {GetParam()}; }
  // The writer creates the log between logrotate's rename and its `create`.
  void write_before_create(const std::string& text) {
    log(text);
    rename("log", kBackup);
    log("");
  }
  // A file that begins like another waits for `quiet`.
  void settle() {
    after();
    after(1min);
  }
};

INSTANTIATE_TEST_SUITE_P(Include, FollowBackup, testing::Values("log", "*"));

TEST_P(FollowBackup, EachBackupOfAnHour_IsRead) {
  log("");
  after();
  for (int n = 1; n < 18; n += 3) {
    if (n > 9) source.reset();
    log(readings(n, n));
    n > 9 ? rotate() : move_away();
    write_before_create(readings(n + 1, n + 1));
    log(readings(n + 2, n + 2));
    EXPECT_EQ(after(), readings(n, n + 2));
    EXPECT_EQ(alerts(), "");
  }
  EXPECT_EQ(run_again(), "");
}

TEST_P(FollowBackup, BackupWithEqualRows_DoesNotContinueTheOpenFile) {
  log("ok\n");
  std::string written = after();
  for (int round = 0; round < 3; ++round) {
    log("ok\nok\n");
    if (round == 1) after();
    move_away();
    write_before_create("ok\n");
    log("ok\n");
    written += "ok\nok\nok\nok\n";
    settle();
    ASSERT_EQ(stored, written) << round;
  }
  EXPECT_EQ(alerts(), "");
}

TEST_P(FollowBackup, UnreadFileThatLeftDuringAStop_IsStillReported) {
  log("");
  run_again();
  log(readings(1, 1));
  move_away();
  write_before_create(readings(2, 2));
  log(readings(3, 3));
  settle();
  EXPECT_EQ(stored, readings(2, 3));
  EXPECT_TRUE(has_alert("source_file_replaced")) << alerts();
}

TEST_P(FollowBackup, CaughtFileThatIsWrittenAfterItsRename_IsReadOnce) {
  options.directory = full_path("");
  log(readings(1, 1));
  after();
  move_away();
  const auto open_files = [] { return std::distance(std::filesystem::directory_iterator("/proc/self/fd"), {}); };
  const auto before = open_files();
  log("");
  ASSERT_TRUE(eventually([&] { return open_files() >= before + 2; }));
  write_before_create("");
  after();
  append(kBackup, readings(2, 2));
  after(1s);
  settle();
  run_again();
  EXPECT_EQ(stored, readings(1, 2));
}

TEST_P(FollowBackup, LogThatIsCopiedToSuchANameAndTruncated_RepeatsNothing) {
  log(readings(1, 2));
  after();
  log(readings(3, 3));
  copy("log", kBackup);
  write("log", "");
  settle();
  EXPECT_EQ(stored, readings(1, 3));
}

TEST_F(FollowRotation, BackupsByAUser_RepeatNothing) {
  options.include = {"log"};
  log("before the first start\n");
  rename("log", "log-2026030108.backup");
  log(dated(1, 2));
  after();
  for (const char* name : {"log.backup", "log-20260301.backup", "log-2026030110.backup", "log.1-2026030110.backup"})
    copy("log", name);
  append("log", dated(3, 3));
  EXPECT_FALSE(catch_up_finds_loss());
  rotate();
  append("log", dated(4, 4));
  run_again();
  after();
  after(1min);
  EXPECT_EQ(stored, dated(1, 4));
}

TEST_F(FollowRotation, SymbolicLink_IsNamedInAnAlert) {
  options.include = {"*.csv"};
  std::filesystem::create_symlink(outside.path() + "/level.csv", full_path("level.csv"));
  after();
  EXPECT_TRUE(has_alert("source_file_blocked: level.csv is not followed")) << alerts();
  source->begin_catch_up();
  after();
  EXPECT_EQ(source->catch_up().state, CatchUp::State::blocked);
  remove("level.csv");
  after();
  EXPECT_EQ(alerts(), "");
}

}  // namespace
}  // namespace holdfast
