// Directory sources beside real writers and mounts, on a simulated clock.
#include <fcntl.h>
#include <fmt/format.h>
#include <gtest/gtest.h>
#include <sys/fsuid.h>
#include <sys/stat.h>

#include <filesystem>
#include <fstream>

#include "appliance/intake/sources/directory/drop/directory_source.h"
#include "appliance/intake/sources/directory/follow/follow_source.h"
#include "spool/fs/path.h"
#include "spool/record/identity.h"
#include "tests/appliance/intake/sources/directory/memory_disk.h"
#include "tests/support/sim/simulated_clock.h"
#include "tests/support/sim/simulated_file_system.h"
#include "tests/support/temporary_directory.h"

namespace holdfast {
namespace {

using namespace std::chrono_literals;
using Payloads = std::vector<std::string>;

// A producer's open file.
class Upload {
 public:
  explicit Upload(const std::string& path, std::string_view text = "")
      : file_(::open(path.c_str(), O_WRONLY | O_CREAT | O_APPEND | O_NONBLOCK | O_CLOEXEC, 0644)) {
    write(text);
  }
  void write(std::string_view text) { EXPECT_EQ(::write(file_.get(), text.data(), text.size()), std::ssize(text)); }
  void close() { file_ = Descriptor(); }

 private:
  Descriptor file_;
};

class OpenFiles : public testing::Test {
 protected:
  void SetUp() override {
    ASSERT_TRUE(init_crypto());
    if (!reports_all_changes(**open_posix_file_system(directory.path()))) GTEST_SKIP() << "needs a local file system";
  }

  void start() {
    source.reset();
    const auto open = [this] { return open_posix_file_system(options.directory); };
    if (options.follows) {
      source = std::make_unique<FollowSource>(
          options, open, [this] { return open_posix_file_system(real_state.path()); }, LossNotice(state, "in"),
          LossNotice(state, "in+replaced"), clock);
    } else {
      source = std::make_unique<DirectorySource>(options, open, UnstoredClaims(state, "in"), clock, nullptr,
                                                 KeptFiles::open(options, {real_state.path(), "in"}, clock),
                                                 WatchedClaims({state, "in+watched", kWatchedClaimsKind}, boot));
    }
  }
  std::size_t step(std::size_t max = 256) {
    if (!source) start();
    std::vector<Incoming> batch = *source->pull(max, 0s);
    for (Incoming& message : batch) {
      const auto identity = identify(IdentityRule{Strategy::request}, "site", message.envelope);
      const bool is_new = keys.insert(std::get<Identity>(identity).key).second;
      message.verdict.kind = is_new ? VerdictKind::accepted : VerdictKind::duplicate;
      if (is_new) stored.emplace_back(as_text(message.envelope.payload));
    }
    reads += batch.size();
    EXPECT_TRUE(source->acknowledge(batch).ok());
    return batch.size();
  }
  // Lets the time pass in four parts, because a change must be seen before its quiet time can pass.
  void pass(Nanoseconds time) {
    for (int part = 0; part < 4; ++part) {
      clock.advance(time / 4);
      for (int idle = 0; idle < 2;) idle = step() == 0 ? idle + 1 : 0;
    }
  }
  // In the directory, with the claims.
  Payloads files() const {
    Payloads paths;
    for (const auto& entry : std::filesystem::recursive_directory_iterator(options.directory)) {
      if (entry.is_regular_file() && entry.path().filename() != "lock" && entry.path().extension() != ".tmp")
        paths.push_back(entry.path());
    }
    return paths;
  }
  std::string alerts() const {
    std::string text;
    for (const Alert& alert : source->status().alerts) text += fmt::format("{}: {}\n", alert.code, alert.text());
    return text;
  }
  bool alerts_with(const char* part) const { return alerts().find(part) != std::string::npos; }

  const TemporaryDirectory directory, real_state;
  SimulatedFileSystem state;
  SimulatedClock clock;
  std::string boot = "first";
  DirectoryOptions options{.name = "in", .directory = directory.path(), .subject = "files.in", .site = "site"};
  std::set<std::string> keys;
  Payloads stored;
  std::size_t reads = 0;
  std::unique_ptr<Source> source;
};

TEST_F(OpenFiles, StalledUpload_WaitsWithAnAlert_AndArrivesWholeAfterItsClose) {
  for (const auto& [ready, keeps] : {std::pair(Ready::quiet, false), {Ready::renamed, false}, {Ready::quiet, true}}) {
    options.ready = ready;
    options.keeps_files = keeps;
    stored.clear();
    start();
    pass(4s);
    Upload upload(directory / "a");
    pass(3min);
    upload.write("15");
    pass(1h);
    EXPECT_EQ(stored, Payloads{});
    EXPECT_TRUE(alerts_with("source_file_changing: a waits") && alerts_with("follow = true")) << alerts();
    upload.write("31");
    upload.close();
    pass(2h);
    EXPECT_EQ(stored, Payloads{"1531"});
    EXPECT_EQ(files().size(), keeps ? 1U : 0U);
    EXPECT_EQ(alerts(), "");
  }
}

TEST_F(OpenFiles, FileOfAnotherUser_IsSeenOpen) {
  if (::geteuid() != 0) GTEST_SKIP() << "acting as another user needs root";
  constexpr uid_t kNobody = 65534;
  ASSERT_EQ(::chmod(directory.path().c_str(), 0777), 0);
  ASSERT_EQ(::chmod(real_state.path().c_str(), 0777), 0);
  const auto pass_as_nobody = [&] {
    ::setfsuid(kNobody);
    pass(1h);
    ::setfsuid(0);
  };
  pass_as_nobody();
  Upload upload(directory / "a", "15");
  ASSERT_EQ(::chmod((directory / "a").c_str(), 0644), 0);
  pass_as_nobody();
  upload.write("31");
  upload.close();
  pass_as_nobody();
  EXPECT_EQ(stored, Payloads{"1531"});
  EXPECT_EQ(files(), Payloads{});
}

TEST_F(OpenFiles, UploadInARenamedSubdirectory_Waits) {
  std::filesystem::create_directories(directory / "new/day");
  pass(4s);
  Upload upload(directory / "new/day/a", "15");
  std::filesystem::rename(directory / "new", directory / "old");
  std::filesystem::rename(directory / "old/day/a", directory / "old/b");
  pass(1h);
  upload.write("31");
  upload.close();
  pass(1h);
  EXPECT_EQ(stored, Payloads{"1531"});
  EXPECT_EQ(files(), Payloads{});
}

TEST_F(OpenFiles, SecondWriter_KeepsTheFile_AfterTheFirstHasClosedIt) {
  pass(4s);
  Upload first(directory / "a"), second(directory / "a");
  first.write("1");
  first.close();
  pass(4s);
  second.write("5");
  pass(1h);
  second.write("31");
  second.close();
  pass(1h);
  EXPECT_EQ(stored, Payloads{"1531"});
}

TEST_F(OpenFiles, ReadersLinksAndNewTimes_HoldNoFile) {
  pass(4s);
  for (const char* name : {"read", "dated", "shortened", "linked.tmp"}) Upload(directory / name, "xy").close();
  const std::ifstream reader(directory / "read");
  const std::array<timespec, 2> times{timespec{0, UTIME_OMIT}, timespec{1'500'000'000, 0}};
  ASSERT_EQ(::utimensat(AT_FDCWD, (directory / "dated").c_str(), times.data(), 0), 0);
  ASSERT_EQ(::truncate((directory / "shortened").c_str(), 1), 0);
  std::filesystem::create_hard_link(directory / "linked.tmp", directory / "linked");
  pass(2min);
  EXPECT_EQ(stored.size(), 4U);
}

TEST_F(OpenFiles, WriterOfAReplacedFile_DoesNotHoldItsSuccessor) {
  pass(4s);
  Upload stale(directory / "a", "old");
  pass(1min);
  Upload(directory / "a.tmp", "new").close();
  std::filesystem::rename(directory / "a.tmp", directory / "a");
  stale.write("er");
  pass(1h);
  EXPECT_EQ(stored, Payloads{"new"});
  EXPECT_EQ(files(), Payloads{});
}

TEST_F(OpenFiles, RenameOrMarker_ReleasesAnOpenFile_WhichIsDeletedOnlyAfterItsClose) {
  for (const Ready ready : {Ready::quiet, Ready::renamed, Ready::marker}) {
    options.ready = ready;
    stored.clear();
    start();
    pass(4s);
    Upload upload(directory / (ready == Ready::marker ? "a" : "a.part"), "whole");
    if (ready == Ready::marker) {
      Upload(directory / "a.done").close();
    } else {
      std::filesystem::rename(directory / "a.part", directory / "a");
    }
    pass(24h * 30);
    EXPECT_EQ(stored, Payloads{"whole"});
    EXPECT_EQ(files().size(), 1U);
    upload.close();
    pass(1min);
    EXPECT_EQ(files(), Payloads{});
  }
}

TEST_F(OpenFiles, WriterThatOpensAClaim_KeepsIt) {
  pass(4s);
  Upload(directory / "a", "first").close();
  pass(2min);
  ASSERT_EQ(files().size(), 1U);
  Upload late(files()[0]);
  pass(1h);
  late.write(" 15");
  pass(24h * 30);
  late.write("31");
  late.close();
  pass(1h);
  EXPECT_EQ(stored, (Payloads{"first", "first 1531"}));
  EXPECT_EQ(files(), Payloads{});
}

TEST_F(OpenFiles, UploadFromBeforeTheStart_WaitsOnceItHasGrown) {
  Upload upload(directory / "a", "1");
  pass(4s);
  upload.write("5");
  pass(1h);
  upload.write("31");
  upload.close();
  pass(1h);
  EXPECT_EQ(stored, Payloads{"1531"});
  EXPECT_EQ(files(), Payloads{});
}

TEST_F(OpenFiles, LoggerFromBeforeTheStart_LosesNoLine_AndNoneIsCut) {
  options.split_lines = true;
  Upload logger(directory / "log", "1\n");
  pass(24h);
  logger.write("2\n");
  pass(24h * 30);
  EXPECT_EQ(stored, (Payloads{"1", "2"}));
  EXPECT_TRUE(alerts_with("follow = true")) << alerts();
  logger.write("15");
  pass(1h);
  logger.write("31");
  logger.close();
  pass(1h);
  EXPECT_EQ(stored, (Payloads{"1", "2", "1531"}));
  EXPECT_EQ(files(), Payloads{});
}

TEST_F(OpenFiles, FileFromBeforeTheStart_IsNotReadAgain_AndGoesAfterAWeekOrAReboot) {
  for (const bool reboots : {false, true}) {
    Upload(directory / "a", "x").close();
    reads = 0;
    start();
    pass(24h);
    start();
    pass(24h);
    EXPECT_EQ(files().size(), 1U);
    if (reboots) boot = "second";
    start();
    pass(reboots ? 4s : 24h * 6);
    EXPECT_EQ(files(), Payloads{});
    EXPECT_EQ(reads, 1U);
  }
}

TEST_F(OpenFiles, OverflowOfEvents_KeepsAnOpenFile_AndMissesNoClose) {
  Upload ending(directory / "b", "whole"), one(directory / "one.tmp"), other(directory / "other.tmp");
  std::size_t queue = 0;
  std::ifstream("/proc/sys/fs/inotify/max_queued_events") >> queue;

  // The watch asks the clock while it excludes its thread, so the events pile up during that call.
  struct FloodingClock final : Clock {
    Nanoseconds monotonic() const override {
      if (const auto once = std::exchange(flood, nullptr)) once();
      return {};
    }
    WallTime wall() const override { return {}; }
    mutable std::function<void()> flood;
  } flooding;
  WriterWatch watch(options.directory, flooding);
  const auto fs = open_posix_file_system(directory.path());
  watch.begin_scan(**fs, {});
  watch.watch("");
  const auto writer_of = [&](const char* name) { return watch.writer_of(name, {}, *times_of(**fs).stamp(name)); };
  Upload stalled(directory / "a", "3");
  ending.write(" file");
  ASSERT_EQ(writer_of("a"), Writer::active);
  ASSERT_EQ(writer_of("b"), Writer::active);
  flooding.flood = [&] {
    for (std::size_t event = 0; event <= queue; ++event) (event % 2 == 0 ? one : other).write("x");
    ending.close();
    Upload(directory / "c", "unseen").close();
  };
  EXPECT_TRUE(watch.alert(0s).has_value());
  EXPECT_EQ(writer_of("a"), Writer::active);
  EXPECT_EQ(writer_of("b"), Writer::possible);
  EXPECT_EQ(writer_of("c"), Writer::possible);
  stalled.close();
  EXPECT_EQ(writer_of("a"), Writer::none);
}

TEST_F(OpenFiles, CatchUp_NamesAnOpenFileAsIncomplete) {
  pass(4s);
  const Upload upload(directory / "a", "15");
  source->begin_catch_up();
  step();
  EXPECT_EQ(source->catch_up().state, CatchUp::State::done);
  EXPECT_NE(source->catch_up().text.find("1 still changing"), std::string::npos) << source->catch_up().text;
}

using OpenFilesCrash = OpenFiles;

// The logger is older than every start, so only its claim's list and the rule for unseen writers protect it.
TEST_F(OpenFilesCrash, KillBetweenAnyTwoSteps_LosesNoLineOfALogger) {
  options.split_lines = true;
  constexpr int kLines = 3, kStepsForALine = 4;
  for (int kill = 0; kill < kLines * kStepsForALine; ++kill) {
    SCOPED_TRACE(kill);
    stored.clear();
    Upload logger(directory / "log");
    start();
    for (int at = 0; at < kLines * kStepsForALine; ++at) {
      if (at % kStepsForALine == 0) logger.write(fmt::format("{}\n", at / kStepsForALine));
      if (at == kill) {
        clock.advance(11min);
        (void)source->pull(256, 0s);
        start();
      }
      clock.advance(11min);
      step();
    }
    logger.close();
    pass(1h);
    EXPECT_EQ(stored, (Payloads{"0", "1", "2"}));
    EXPECT_EQ(files(), Payloads{});
  }
}

TEST_F(OpenFilesCrash, PowerLossAtEveryStepOfTheState_LosesAndRepeatsNothing) {
  options.split_lines = true;
  for (std::uint64_t fault = 1; !HasFailure(); ++fault) {
    SCOPED_TRACE(fault);
    stored.clear();
    Upload logger(directory / "log", "1\n");
    start();
    state.fail_at(state.steps() + fault, {.kind = FaultKind::power_cut});
    pass(1h);
    source.reset();
    logger.write("2\n");
    logger.close();
    const bool has_struck = state.power_is_off();
    state.clear_faults();
    state.lose_power(Loss::drop_all);
    boot += '+';
    pass(24h * 30);
    EXPECT_EQ(stored, (Payloads{"1", "2"}));
    EXPECT_EQ(files(), Payloads{});
    if (has_struck) continue;
    EXPECT_GT(fault, 8U);
    break;
  }
}

TEST(WatchedClaims, Limits_ReleaseTheOldestAndTheLargest) {
  WatchedClaims watched;
  const SpaceInfo roomy{.free_bytes = 500 << 20, .total_bytes = 1000 << 20, .type = "ext4"};
  const SpaceInfo tight{.free_bytes = 100 << 20, .total_bytes = 1000 << 20, .type = "ext4"};
  const auto keeps = [&](std::size_t time, std::uint64_t size, const SpaceInfo& space) {
    return watched.keep(std::to_string(time), {NameType::file, size, static_cast<std::int64_t>(time)}, space, {});
  };
  for (std::size_t time = 1; time <= kMostWatchedClaims + 1; ++time) EXPECT_TRUE(keeps(time, 1, roomy));
  EXPECT_FALSE(keeps(1, 1, roomy));
  EXPECT_TRUE(keeps(2, 1 << 20, roomy));
  EXPECT_FALSE(keeps(2, 1 << 20, tight));
  EXPECT_TRUE(keeps(3, 1000, tight));
  EXPECT_FALSE(watched.keep("4", {NameType::file, 1 << 20, 4}, roomy, 600 << 20));
}

// --- Disks that come and go

class Card : public OpenFiles {
 protected:
  Card() { options.directory = directory / "card"; }
  void TearDown() override { (void)remove(); }

  bool insert() const {
    if (!mount_memory(options.directory, "size=1m")) return false;
    for (int n = 0; n < 30; ++n) Upload(fmt::format("{}/{}.log", options.directory, n), fmt::format("{}\n", n)).close();
    return true;
  }
  bool remove() const { return ::umount2(options.directory.c_str(), MNT_DETACH) == 0; }
  CatchUp finish_catch_up() {
    pass(4min);
    return source->catch_up();
  }
};

TEST_F(Card, ThatLeavesDuringACatchUp_BlocksIt_ButNotTheNext) {
  options.ready = Ready::renamed;
  options.split_lines = true;
  for (const auto& [keeps, follows] : {std::pair(false, false), {true, false}, {false, true}}) {
    SCOPED_TRACE(fmt::format("keep_files {}, follow {}", keeps, follows));
    options.keeps_files = keeps;
    options.follows = follows;
    if (!insert()) GTEST_SKIP() << "mounting needs root";
    start();
    source->begin_catch_up();
    step(5);
    ASSERT_TRUE(remove());
    const CatchUp answer = finish_catch_up();
    EXPECT_EQ(answer.state, CatchUp::State::blocked);
    EXPECT_NE(answer.text.find("removed before all files were read"), std::string::npos) << answer.text;
    source->begin_catch_up();
    EXPECT_EQ(finish_catch_up().state, CatchUp::State::done);
  }
}

TEST_F(Card, WhoseProducerDeletesFilesDuringACatchUp_DoesNotBlockIt) {
  if (!insert()) GTEST_SKIP() << "mounting needs root";
  start();
  source->begin_catch_up();
  step();
  for (const std::string& path : files()) std::filesystem::remove(path);
  EXPECT_EQ(finish_catch_up().state, CatchUp::State::done);
}

TEST_F(Card, ThatIsMountedLater_IsEmptiedAfterTenMinutes) {
  if (!insert() || !remove()) GTEST_SKIP() << "mounting needs root";
  pass(4s);
  ASSERT_TRUE(insert());
  pass(24min);
  EXPECT_EQ(stored.size(), 30U);
  EXPECT_EQ(files(), Payloads{});
  EXPECT_EQ(::umount(options.directory.c_str()), 0);
}

using DirectoryDepth = OpenFiles;

TEST_F(DirectoryDepth, BeyondTheLimit_RaisesAnAlert_AndOtherFilesPass) {
  options.split_lines = true;
  for (const bool follows : {false, true}) {
    options.follows = follows;
    std::string path = directory.path();
    for (int level = 0; level < kMostDirectoryDepth; ++level) path += "/d";
    std::filesystem::create_directories(path + "/deeper");
    Upload(path + "/a", "within\n").close();
    Upload(path + "/deeper/a", "beyond\n").close();
    stored.clear();
    start();
    pass(4min);
    EXPECT_EQ(stored, Payloads{"within"});
    EXPECT_TRUE(alerts_with("source_file_blocked") && alerts_with("deeper: it is more than 100 levels")) << alerts();
  }
}

}  // namespace
}  // namespace holdfast
