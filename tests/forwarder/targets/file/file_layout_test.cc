// Directories and compression of a file target: names, what is in the files, and what a power cut leaves.
#include <gtest/gtest.h>
#include <sys/stat.h>
#include <unistd.h>

#include <filesystem>

#include "forwarder/encoding/compression.h"
#include "forwarder/targets/file/file_readback.h"
#include "spool/fs/path.h"
#include "tests/forwarder/targets/dropped_record.h"
#include "tests/forwarder/targets/file/simulated_directory.h"
#include "tests/support/fat_stick.h"
#include "tests/support/sim/mutation.h"
#include "tests/support/temporary_directory.h"

namespace holdfast {
namespace {

// --- Directories

Envelope envelope(std::string subject, std::int64_t timestamp_ns = 0) {
  Envelope made;
  made.subject = std::move(subject);
  made.origin.timestamp_ns = timestamp_ns;
  return made;
}

std::string by_subject(const std::string& subject) {
  return record_directory(FileLayout::subject, envelope(subject));
}

TEST(FileLayout, Date_IsThatOfTheMessageInItsStream) {
  const auto by_date = [](std::int64_t at) { return record_directory(FileLayout::date, envelope("a", at)); };
  EXPECT_EQ(by_date(1'700'000'000'000'000'000), "2023-11-14");
  EXPECT_EQ(by_date(0), "1970-01-01");
  EXPECT_EQ(by_date(-1), "1969-12-31");
  EXPECT_EQ(by_date(std::numeric_limits<std::int64_t>::max()), "2262-04-11");
  EXPECT_EQ(by_date(std::numeric_limits<std::int64_t>::min()), "1677-09-21");
  EXPECT_EQ(record_directory(FileLayout::flat, envelope("a.b")), "");
}

TEST(FileLayout, Subject_IsADirectoryForEachToken) {
  EXPECT_EQ(by_subject("telemetry.engine.1"), "telemetry/engine/1");
  EXPECT_EQ(by_subject("A.b:c"), "=41/b=3ac");
  EXPECT_EQ(by_subject("a.msg:1"), "a/msg=3a1") << "a record's name is msg%3a1";
  EXPECT_EQ(by_subject("a/../b"), "a=2f/=/=2fb");
  EXPECT_EQ(by_subject("..=.a"), "=/=/=3d/a");
  EXPECT_EQ(by_subject("1.2.3.4.5.6.7.8.9.10"), "1/2/3/4/5/6/7/8.9.10");
  EXPECT_EQ(by_subject(std::string(201, 'a')).size(), 4 + 64u);
}

TEST(FileLayout, TwoSubjects_NeverShareADirectory_AndNoneLeavesTheTargets) {
  Dice dice(5);
  std::set<std::string> subjects, directories;
  for (int n = 0; n < 20'000; ++n) {
    std::string subject(1 + dice.below(n % 10 == 0 ? 24 : 5), ' ');
    constexpr std::string_view kLikely = "ab.=/A%\xc3";
    for (char& c : subject) c = kLikely[dice.below(kLikely.size())];
    subjects.insert(subject);
    const std::string directory = by_subject(subject);
    directories.insert(directory);
    EXPECT_TRUE(is_inner_path(directory)) << directory;
    EXPECT_EQ(directory.find('%'), std::string::npos);
    EXPECT_LE(std::count(directory.begin(), directory.end(), '/'), 7);
  }
  EXPECT_EQ(subjects.size(), directories.size());
  EXPECT_LT(by_subject(std::string(3900, ':')).size() + 255, 4096u);
}

// --- Compression

TEST(Compression, GivesBackWhatWasPutIn_AndTheSameBytesEachTime) {
  Dice dice(3);
  for (const Compression compression : {Compression::none, Compression::gzip, Compression::zstd}) {
    for (const std::size_t size : {0u, 1u, 100u, 65'536u, 300'000u}) {
      Bytes bytes(size);
      for (auto& byte : bytes) byte = static_cast<std::uint8_t>(dice.below(size % 2 == 0 ? 4 : 256));
      const Bytes small = compress(bytes, compression);
      EXPECT_EQ(small, compress(bytes, compression));
      EXPECT_EQ(decompress(small, compression, size), bytes);
      EXPECT_EQ(size > 0 && decompress(small, compression, size - 1).has_value(), false) << "the limit";
    }
  }
}

TEST(Compression, ABomb_IsOpenedToTheLimitAndNoFurther) {
  const Bytes zeros(50u << 20);
  for (const Compression compression : {Compression::gzip, Compression::zstd})
    EXPECT_EQ(decompress(compress(zeros, compression), compression, 1u << 20), std::nullopt);
}

TEST(Compression, WhatIsCutShort_Altered_OrLonger_IsNone) {
  Bytes bytes(5000);
  Dice dice(9);
  for (auto& byte : bytes) byte = static_cast<std::uint8_t>(dice.below(32));
  for (const Compression compression : {Compression::gzip, Compression::zstd}) {
    const Bytes small = compress(bytes, compression);
    for (std::size_t size = 0; size < small.size(); size += 7)
      EXPECT_EQ(decompress(ByteView(small).first(size), compression, 10'000), std::nullopt) << size;
    Bytes longer = small;
    longer.push_back('x');
    EXPECT_EQ(decompress(longer, compression, 10'000), std::nullopt);
    for (std::size_t at = 0; at < small.size(); ++at) {
      Bytes altered = small;
      altered[at] ^= 0x10;
      (void)decompress(altered, compression, 10'000);  // whatever it says, it returns
    }
  }
}

// --- A directory on a disk that forgets

std::vector<DueRecord> of_subjects(std::uint64_t count) {
  std::vector<DueRecord> records = some_records(count);
  for (DueRecord& record : records) {
    record.envelope.subject = "telemetry." + std::to_string(record.sequence % 3) + (record.sequence % 2 ? ".x.y" : "");
    record.envelope.origin.timestamp_ns = static_cast<std::int64_t>(record.sequence % 2) * 86'400'000'000'000;
  }
  return records;
}

TEST(FileLayout, PowerCutAtEveryStep_TheDirectoriesAreThereToo) {
  cut_at_every_step(of_subjects(3), {FileFormat::raw, "w", FileLayout::subject, Compression::none});
  cut_at_every_step(of_subjects(3), {FileFormat::json, "w", FileLayout::date, Compression::gzip});
  cut_at_every_step(of_subjects(17), {FileFormat::raw, "w", FileLayout::subject, Compression::zstd});
}

// A directory that an earlier life made and did not sync is there for who looks, and gone after a power cut.
TEST(FileLayout, DirectoriesThatSomebodyElseMade_AreSyncedToo) {
  SimulatedDirectory disk;
  ASSERT_TRUE(disk.fs.make_directory("telemetry").ok());
  ASSERT_TRUE(disk.fs.make_directory("telemetry/a").ok());
  const FileTargetOptions options{FileFormat::raw, "w", FileLayout::subject, Compression::none};
  FileTarget files = disk.target(options);
  ASSERT_EQ(deliver(files, {made_record(1, "one")}).kinds(), (Kinds{OutcomeKind::delivered}));
  disk.fs.lose_power(Loss::drop_all);
  EXPECT_TRUE(disk.fs.there("telemetry/a/msg%3a1"));
}

TEST(FileLayout, EveryCallFailsOnce_ThenAllIsDeliveredForGood) {
  const std::vector<DueRecord> records = of_subjects(4);
  const FileTargetOptions options{FileFormat::raw, "w", FileLayout::subject, Compression::gzip};
  for (const FaultKind kind : {FaultKind::io, FaultKind::full, FaultKind::unavailable, FaultKind::short_write}) {
    for (std::uint64_t step = 1; step < 200; ++step) {
      SCOPED_TRACE("step " + std::to_string(step) + ", fault " + std::to_string(static_cast<int>(kind)));
      SimulatedDirectory disk(step);
      FileTarget files = disk.target(options);
      disk.fs.fail_at(step, {.kind = kind, .partly = step % 2 == 0});
      std::set<std::uint64_t> reported;
      for (int round = 0; round < 3; ++round) {
        const Delivered delivered = deliver(files, records);
        for (std::size_t place = 0; place < records.size(); ++place) {
          const auto& outcome = delivered.outcomes[place];
          if (is_accepted(outcome)) reported.insert(records[place].sequence);
          if (outcome && outcome->kind == OutcomeKind::rejected) ADD_FAILURE() << "a record of ours was rejected";
        }
      }
      EXPECT_EQ(reported.size(), records.size());
      disk.fs.lose_power(Loss::drop_all);
      expect_sound(disk.fs, records, reported, options);
      if (disk.fs.counts().struck == 0) break;
    }
  }
}

TEST(FileLayout, ManyDirectories_AreOneSync_WhereTheFileSystemCanBeBelieved) {
  SimulatedDirectory disk;
  FileTarget files = disk.target({FileFormat::raw, "w", FileLayout::subject, Compression::none});
  std::vector<DueRecord> records = some_records(100);
  for (DueRecord& record : records) record.envelope.subject = "lane." + std::to_string(record.sequence);
  ASSERT_EQ(deliver(files, records).count(OutcomeKind::delivered), 100u);
  EXPECT_EQ(disk.fs.counts().whole_syncs, 2u);
  EXPECT_EQ(disk.fs.counts().directory_syncs, 0u);
}

// --- A real directory

class RealLayout : public ::testing::Test {
 protected:
  FileTarget target(FileLayout layout, Compression compression) {
    return {[this] { return open_posix_file_system(directory_ / ""); }, {FileFormat::raw, "w", layout, compression}};
  }
  TemporaryDirectory directory_;
};

TEST_F(RealLayout, SomethingElseInADirectorysPlace_HoldsThatLaneAlone) {
  auto fs = open_posix_file_system(directory_ / "");
  ASSERT_TRUE((*fs)->open("taken", OpenMode::create_new).ok());
  ASSERT_EQ(::symlink("/tmp", (directory_ / "link").c_str()), 0);
  FileTarget files = target(FileLayout::subject, Compression::none);
  const Delivered delivered =
      deliver(files, {made_record(1, "a", "taken.x"), made_record(2, "b", "link"), made_record(3, "c", "free.x")});
  ASSERT_EQ(delivered.kinds(), (Kinds{OutcomeKind::hold_lane, OutcomeKind::hold_lane, OutcomeKind::delivered}));
  EXPECT_STREQ(delivered.outcomes[0]->state, "directory_taken");
  EXPECT_TRUE((*fs)->inspect("free/x/msg%3a3").ok());
}

TEST_F(RealLayout, WhatIsCompressed_IsComparedByWhatIsInIt) {
  for (const Compression compression : {Compression::gzip, Compression::zstd}) {
    auto fs = open_posix_file_system(directory_ / "");
    FileTarget files = target(FileLayout::flat, compression);
    const std::string name = std::string("msg%3a1") + compression_suffix(compression);
    ASSERT_EQ(deliver(files, {made_record(1, "payload")}).kinds(), (Kinds{OutcomeKind::delivered}));
    EXPECT_EQ(decompress(*read_file(**fs, name, 1000), compression, 1000), Bytes({'p', 'a', 'y', 'l', 'o', 'a', 'd'}));
    EXPECT_EQ(deliver(files, {made_record(1, "payload")}).kinds(), (Kinds{OutcomeKind::duplicate}));
    EXPECT_EQ(deliver(files, {made_record(1, "another")}).kinds(), (Kinds{OutcomeKind::rejected}));
    {
      const auto file = (*fs)->open(name, OpenMode::write);
      ASSERT_TRUE((*file)->truncate(5).ok());
    }
    const Delivered cut = deliver(files, {made_record(1, "payload")});
    ASSERT_EQ(cut.kinds(), (Kinds{OutcomeKind::rejected}));
    EXPECT_EQ(cut.outcomes[0]->reason, Reason::exists_otherwise);
  }
}

// --- Capitals

FileTargetOptions keeping_case() {
  return {.writer = "w", .layout = FileLayout::subject, .keep_case = true};
}

// One key for both, so only the directories keep them apart.
std::vector<DueRecord> differing_in_case() {
  std::vector<DueRecord> records{made_record(1, "upper", "tele.Pump1"), made_record(2, "lower", "tele.pump1")};
  records[1].key = records[0].key;
  return records;
}

std::set<std::string> files_below(const std::string& directory) {
  std::set<std::string> files;
  for (const auto& entry : std::filesystem::recursive_directory_iterator(directory)) {
    if (entry.is_regular_file()) files.insert(entry.path().lexically_relative(directory));
  }
  return files;
}

void deliver_repeat_and_read_back(const OpenDirectory& open, const std::string& directory,
                                  const std::set<std::string>& expected) {
  const std::vector<DueRecord> records = differing_in_case();
  FileTarget files(open, keeping_case());
  for (const OutcomeKind kind : {OutcomeKind::delivered, OutcomeKind::duplicate}) {
    for (const DueRecord& record : records) EXPECT_EQ(deliver(files, {record}).kinds(), Kinds{kind});
    EXPECT_EQ(files_below(directory), expected);
  }

  const auto readback = make_file_readback(open, keeping_case());
  const std::string key = wire_key(records[0].key);
  const std::vector<Delivery> window{{&records[0], key}, {&records[1], key}};
  const auto held = readback->look(window);
  ASSERT_TRUE(held.ok()) << held.error().text;
  for (const Held& one : *held) EXPECT_TRUE(one.copies == 1 && one.as_sent);
  ASSERT_TRUE(readback->remove(window).ok());
  EXPECT_TRUE(files_below(directory).empty());
}

TEST(KeepCase, ChangesOnlyCapitals) {
  EXPECT_EQ(record_directory(FileLayout::subject, envelope("cam.IMG_001.A:/="), true), "cam/IMG_001/A=3a=2f=3d");
}

TEST(KeepCase, OnACaseSensitiveFileSystem_LeavesCapitalsReadable) {
  const TemporaryDirectory directory;
  deliver_repeat_and_read_back(directory_at(directory.path()), directory.path(),
                               {"tele/Pump1/msg%3a1", "tele/pump1/msg%3a1"});
}

// The FUSE driver has neither RENAME_NOREPLACE nor hard links.
TEST(KeepCase, OnExFat_StillKeepsSubjectsApart) {
  const FatStick stick(true);
  if (!stick.trouble.empty()) GTEST_SKIP() << stick.trouble;
  deliver_repeat_and_read_back(directory_at(stick.path()), stick.path(),
                               {"tele/=50ump1/msg%3a1", "tele/pump1/msg%3a1"});
}

TEST(KeepCase, PowerCutAtEveryStep_LosesNothing) {
  cut_at_every_step({made_record(1, "upper", "tele.Pump1"), made_record(2, "lower", "tele.pump1")}, keeping_case());
}

TEST(KeepCase, AFailedCall_NeverChangesTheDirectory) {
  const std::vector<DueRecord> records{made_record(1, "upper", "tele.Pump1")};
  for (const FaultKind kind : {FaultKind::io, FaultKind::full, FaultKind::unavailable}) {
    for (std::uint64_t step = 1;; ++step) {
      SCOPED_TRACE("step " + std::to_string(step) + ", fault " + std::to_string(static_cast<int>(kind)));
      SimulatedDirectory disk(step);
      FileTarget files = disk.target(keeping_case());
      disk.fs.fail_at(step, {.kind = kind});
      const bool at_once = is_accepted(deliver(files, records).outcomes[0]);
      EXPECT_TRUE(at_once || is_accepted(deliver(files, records).outcomes[0]));
      expect_sound(disk.fs, records, {1}, keeping_case());
      if (disk.fs.counts().struck == 0) break;
    }
  }
}

// --- layout = "path"

using Contents = std::map<std::string, std::string>;
using Records = std::vector<DueRecord>;

FileTargetOptions by_path(const std::string& site = "truck-07") {
  FileTargetOptions options;
  options.layout = FileLayout::path;
  options.keeps_both = true;
  options.site = site;
  return options;
}

Contents contents_of(const std::string& root) {
  Contents contents;
  for (const auto& entry : std::filesystem::recursive_directory_iterator(root)) {
    if (entry.is_regular_file()) contents[entry.path().string().substr(root.size() + 1)] = file_text(entry.path());
  }
  return contents;
}

std::string tag_of(std::uint64_t number) {
  return '~' + to_hex(sha256(as_bytes("msg:" + std::to_string(number)))).substr(0, 16);
}

TEST(PathLayout, File_HasItsSitePathContentAndTime) {
  const TemporaryDirectory out;
  FileTarget files(directory_at(out.path()), by_path());
  const std::string odd = "caf\xe9 50%/two\nlines?.", longest(255, 'n');
  const Records records{dropped_record(1, "DCIM/IMG_1.JPG", "photo"), dropped_record(2, odd, "", -1'500'000'000),
                        dropped_record(3, longest, "long"), made_record(4, "no file")};
  EXPECT_EQ(deliver(files, records).count(OutcomeKind::delivered), 4u);
  EXPECT_EQ(deliver(files, records).count(OutcomeKind::duplicate), 4u);
  EXPECT_EQ(contents_of(out.path()), (Contents{{"truck-07/DCIM/IMG_1.JPG", "photo"},
                                               {"truck-07/" + odd, ""},
                                               {"truck-07/" + longest, "long"},
                                               {"truck-07/msg%3a4", "no file"}}));
  const auto fs = open_posix_file_system(out.path());
  EXPECT_EQ(times_of(**fs).stamp("truck-07/DCIM/IMG_1.JPG")->modified_ns, TimedDisk::kModifiedNs);
  EXPECT_EQ(times_of(**fs).stamp("truck-07/" + odd)->modified_ns, -1'500'000'000);
}

TEST(PathLayout, LaterFileOfTheSameName_GetsASuffix_AndARepeatIsADuplicate) {
  const Records records{dropped_record(1, "snapshot.jpg", "one"), dropped_record(2, "snapshot.jpg", "two"),
                        dropped_record(3, "snapshot.jpg", "one", TimedDisk::kModifiedNs + 1)};
  for (const bool together : {true, false}) {
    const TemporaryDirectory out;
    FileTarget files(directory_at(out.path()), by_path());
    if (together) {
      EXPECT_EQ(deliver(files, records).count(OutcomeKind::delivered), 3u);
    } else {
      for (const DueRecord& one : records) EXPECT_EQ(deliver(files, {one}).kinds(), Kinds{OutcomeKind::delivered});
    }
    EXPECT_EQ(deliver(files, {records[2], records[1], records[0]}).count(OutcomeKind::duplicate), 3u);
    EXPECT_EQ(contents_of(out / "truck-07"), (Contents{{"snapshot.jpg", "one"},
                                                       {"snapshot" + tag_of(2) + ".jpg", "two"},
                                                       {"snapshot" + tag_of(3) + ".jpg", "one"}}));
    std::filesystem::remove(out / "truck-07/snapshot.jpg");
    EXPECT_EQ(deliver(files, {records[1]}).kinds(), Kinds{OutcomeKind::duplicate}) << "a reader took the first";
  }
}

TEST(PathLayout, EqualLinesOfOneFile_AreAllKept) {
  const TemporaryDirectory out;
  FileTarget files(directory_at(out.path()), by_path());
  for (const std::uint64_t number : {1U, 2U}) {
    DueRecord line = dropped_record(number, "door.log", "open");
    line.envelope.headers.push_back({std::string(kLineHeader), std::to_string(number)});
    EXPECT_EQ(deliver(files, {line}).kinds(), Kinds{OutcomeKind::delivered});
    EXPECT_EQ(deliver(files, {line}).kinds(), Kinds{OutcomeKind::duplicate});
  }
  EXPECT_EQ(contents_of(out / "truck-07"),
            (Contents{{"door" + tag_of(1) + ".log", "open"}, {"door" + tag_of(2) + ".log", "open"}}));
}

TEST(PathLayout, OnExisting_ReplacesTheSuffix) {
  const TemporaryDirectory out;
  FileTargetOptions options = by_path();
  options.keeps_both = false;
  options.on_existing = OnExisting::replace;
  FileTarget files(directory_at(out.path()), options);
  deliver(files, {dropped_record(1, "a", "one")});
  EXPECT_EQ(deliver(files, {dropped_record(2, "a", "two")}).kinds(), Kinds{OutcomeKind::delivered});
  EXPECT_EQ(contents_of(out.path()), (Contents{{"truck-07/a", "two"}}));
}

std::string directory_tag_of(const std::string& name) {
  return '~' + to_hex(sha256(as_bytes(name))).substr(0, 16);
}

// Delivers the records in one window or singly, with and without on_existing, and then again in reverse.
void expect_tree(const Records& records, const Contents& expected) {
  for (const int variant : {0, 1, 2, 3}) {
    SCOPED_TRACE(variant);
    const TemporaryDirectory out;
    FileTargetOptions options = by_path();
    options.keeps_both = variant < 2;
    FileTarget files(directory_at(out.path()), options);
    if (variant % 2 == 0) {
      EXPECT_EQ(deliver(files, records).count(OutcomeKind::delivered), records.size());
    } else {
      for (const DueRecord& one : records) EXPECT_EQ(deliver(files, {one}).kinds(), Kinds{OutcomeKind::delivered});
    }
    EXPECT_EQ(deliver(files, Records(records.rbegin(), records.rend())).count(OutcomeKind::duplicate), records.size());
    EXPECT_EQ(contents_of(out / "truck-07"), expected);
  }
}

TEST(PathLayout, DirectoryWithTheNameOfAnEarlierFile_GetsASuffix) {
  const std::string tagged = "in/log" + directory_tag_of("log");
  expect_tree({dropped_record(1, "in/log", "one"), dropped_record(2, "in/log/a", "two"),
               dropped_record(3, "in/log/day/b", "three")},
              {{"in/log", "one"}, {tagged + "/a", "two"}, {tagged + "/day/b", "three"}});
}

TEST(PathLayout, FileWithTheNameOfAnEarlierDirectory_GetsASuffix) {
  expect_tree({dropped_record(1, "log/a", "one"), dropped_record(2, "log", "two"), dropped_record(3, "log/b", "three")},
              {{"log/a", "one"}, {"log" + tag_of(2), "two"}, {"log/b", "three"}});
}

TEST(PathLayout, DirectoryWhoseSecondNameIsAFileToo_GetsAnotherSuffix) {
  const std::string tagged = "log" + directory_tag_of("log");
  expect_tree({dropped_record(1, "log", "one"), dropped_record(2, tagged, "two"), dropped_record(3, "log/a", "three")},
              {{"log", "one"}, {tagged, "two"}, {tagged + directory_tag_of(tagged) + "/a", "three"}});
}

TEST(PathLayout, RepeatInASuffixedDirectory_IsADuplicate_AfterAReaderTookTheFile) {
  const TemporaryDirectory out;
  FileTarget files(directory_at(out.path()), by_path());
  const Records records{dropped_record(1, "log", "one"), dropped_record(2, "log/a", "two")};
  ASSERT_EQ(deliver(files, records).count(OutcomeKind::delivered), 2u);
  std::filesystem::remove(out / "truck-07/log");
  EXPECT_EQ(deliver(files, {records[1]}).kinds(), Kinds{OutcomeKind::duplicate});
}

TEST(PathLayout, PathThatLeavesTheSiteOrCannotExist_IsRejected) {
  const TemporaryDirectory out;
  FileTarget files(directory_at(out.path()), by_path(".."));
  std::string deep;
  while (deep.size() < 5000) deep += "/directory";
  const std::vector<std::string> paths{"/../a",     "../a",   "/a/../../b", "/%2e%2e/a", "/a/..", "//etc/a",
                                       "/%2Fetc/a", "/a/./b", "/a%00b",     "/a%zz",     deep,
                                       '/' + std::string(256, 'd') + "/a"};
  for (const std::string& path : paths) {
    DueRecord record = made_record(1, "x");
    record.envelope.headers = {{"Holdfast-Path", path}};
    EXPECT_EQ(deliver(files, {record}).outcomes[0].value().reason, Reason::unencodable) << path;
  }
  deliver(files, {dropped_record(1, "a", "x")});
  EXPECT_EQ(contents_of(out.path()), (Contents{{"%2E./a", "x"}}));
}

TEST(PathLayout, LinkInTheTargetsDirectory_IsNotFollowed) {
  const TemporaryDirectory out, outside;
  std::ofstream(outside / "file") << "untouched";
  std::filesystem::create_directory(out / "truck-07");
  std::filesystem::create_directory_symlink(outside.path(), out / "truck-07/in");
  std::filesystem::create_symlink(outside / "file", out / "truck-07/a");
  FileTarget files(directory_at(out.path()), by_path());
  EXPECT_EQ(deliver(files, {dropped_record(1, "in/file", "x"), dropped_record(2, "a", "y")}).kinds(),
            (Kinds{OutcomeKind::hold_lane, OutcomeKind::delivered}));
  EXPECT_EQ(contents_of(outside.path()), (Contents{{"file", "untouched"}}));
  EXPECT_EQ(file_text(out / ("truck-07/a" + tag_of(2))), "y");
}

// Calls with the verb `refused` fail.
OpenDirectory with_times(SimulatedFileSystem& disk, std::string_view refused = "") {
  const Gate gate = [refused](std::string_view verb, std::string_view) {
    return verb == refused ? std::optional(Error{ErrorKind::invalid, "not permitted"}) : std::nullopt;
  };
  return [&disk, gate]() -> Result<std::unique_ptr<FileSystem>> {
    return std::unique_ptr<FileSystem>(std::make_unique<TimedDisk>(disk, gate));
  };
}

TEST(PathLayout, FileSystemThatRefusesTimes_GetsTheFile_AndRaisesAWarning) {
  SimulatedFileSystem disk;
  FileTarget files(with_times(disk, "set_modified"), by_path());
  EXPECT_EQ(deliver(files, {dropped_record(1, "a", "x", 5)}).kinds(), Kinds{OutcomeKind::delivered});
  EXPECT_EQ(deliver(files, {dropped_record(1, "a", "x", 5)}).kinds(), Kinds{OutcomeKind::duplicate});
  EXPECT_STREQ(files.retention().findings().at(0).code, "file_times");
}

TEST(PathLayout, OnExFat_NamesAreEscaped_AndRoundedTimesMakeNoSecondFile) {
  const FatStick stick(true);
  if (!stick.trouble.empty()) GTEST_SKIP() << stick.trouble;
  FileTarget files(directory_at(stick.path()), by_path());
  const Records records{dropped_record(1, "caf\xc3\xa9/12:00\xff.jpg", "one"), dropped_record(2, "a.jpg", "two")};
  EXPECT_EQ(deliver(files, records).count(OutcomeKind::delivered), 2u);
  EXPECT_EQ(deliver(files, records).count(OutcomeKind::duplicate), 2u);
  EXPECT_EQ(deliver(files, {dropped_record(3, "A.JPG", "three")}).kinds(), Kinds{OutcomeKind::delivered});
  EXPECT_EQ(contents_of(stick.path() + "/truck-07"),
            (Contents{{"caf\xc3\xa9/12%3A00%FF.jpg", "one"}, {"a.jpg", "two"}, {"A" + tag_of(3) + ".JPG", "three"}}));
}

TEST(PathLayout, PowerCutAtEveryStep_LeavesEachFileOnce) {
  const Records records{dropped_record(1, "day/a.jpg", "one"), dropped_record(2, "day/a.jpg", "two"),
                        dropped_record(3, "b.jpg", "three")};
  const auto stored = [](const SimulatedFileSystem& disk) {
    std::multiset<std::string> contents;
    for (const std::string& path : disk.files("truck-07/")) contents.emplace(as_text(disk.bytes(path)));
    return contents;
  };
  for (std::uint64_t run = 0;; ++run) {
    SCOPED_TRACE(run);
    SimulatedFileSystem disk(run);
    disk.fail_at(1 + run / 4, {.kind = FaultKind::power_cut});
    FileTarget before(with_times(disk), by_path()), after(with_times(disk), by_path());
    const Delivered first = deliver(before, records);
    if (!disk.power_is_off()) break;
    EXPECT_EQ(first.count(OutcomeKind::delivered), 0u);
    disk.lose_power(run);
    ASSERT_TRUE(deliver(after, {records[2], records[1], records[0]}).result.ok());
    disk.lose_power(Loss::drop_all);
    EXPECT_EQ(stored(disk), (std::multiset<std::string>{"one", "three", "two"}));
  }
}

}  // namespace
}  // namespace holdfast
