// The directory source on a simulated disk and clock, on real file systems, and its configuration.
#include "appliance/intake/sources/directory/drop/directory_source.h"

#include <fmt/format.h>
#include <gtest/gtest.h>
#include <sys/stat.h>

#include <filesystem>
#include <fstream>
#include <map>
#include <set>

#include "appliance/intake/drop_directory.h"
#include "appliance/intake/intake.h"
#include "appliance/intake/sources/directory/directory_sender.h"
#include "appliance/service/config/config_file.h"
#include "appliance/service/config/drop_rules.h"
#include "appliance/service/config/gateway_config.h"
#include "appliance/service/config/packaged_unit.h"
#include "appliance/service/status/loss_alerts.h"
#include "forwarder/encoding/dropped_file.h"
#include "forwarder/encoding/percent_decoding.h"
#include "forwarder/targets/file/file_factory.h"
#include "forwarder/targets/s3/s3_factory.h"
#include "spool/fs/path.h"
#include "tests/appliance/intake/sources/directory/memory_disk.h"
#include "tests/appliance/service/config/factory_of.h"
#include "tests/support/fat_stick.h"
#include "tests/support/saved_forms.h"
#include "tests/support/sim/spool_world.h"
#include "tests/support/sim/timed_disk.h"

namespace holdfast {
namespace {

using namespace std::chrono_literals;
namespace stdfs = std::filesystem;

using Texts = std::vector<std::string>;
using Files = std::multiset<std::pair<std::string, std::string>>;  // path and content

bool has(const std::string& text, const std::string& part) {
  return text.find(part) != std::string::npos;
}

std::string path_of(const Envelope& message) {
  return percent_decoded(find_header(message, kPathHeader).value_or("/").substr(1)).value_or("");
}

std::string key_of(const Envelope& message) {
  return std::get<Identity>(identify(IdentityRule{Strategy::request}, "site", message)).key;
}

// A source, and in place of the spool a ledger that every commit reaches at once.
class Drop {
 public:
  explicit Drop(Ready ready, std::uint64_t seed = 1) : disk(seed) {
    EXPECT_TRUE(init_crypto());
    options.ready = ready;
  }

  void start() {
    source.reset();
    source = std::make_unique<DirectorySource>(
        options, [this] { return open(); }, UnstoredClaims(state, options.name), clock);
  }
  // One batch. Returns its size.
  std::size_t step(std::size_t max = 256) {
    if (!source) start();
    std::vector<Incoming> batch = *source->pull(max, 0s);
    for (Incoming& message : batch) {
      const auto [known, is_new] = ledger.emplace(key_of(message.envelope), message.envelope);
      EXPECT_TRUE(known->second.payload == message.envelope.payload) << "one key for two contents: " << known->first;
      message.verdict.kind = is_new ? VerdictKind::accepted : VerdictKind::duplicate;
      if (is_new) order.push_back(path_of(message.envelope));
    }
    EXPECT_TRUE(source->acknowledge(batch).ok());
    return batch.size();
  }
  // Lets the time pass at once, then works until nothing comes.
  void after(Nanoseconds time) {
    clock.advance(time);
    for (int idle = 0; idle < 2;) idle = step() == 0 ? idle + 1 : 0;
  }

  void put(const std::string& path, const std::string& content) { disk.plant(path, as_bytes(content)); }
  void append(const std::string& path, const std::string& more) {
    disk.overwrite(path, disk.bytes(path).size(), as_bytes(more));
  }
  Files records() const {
    Files files;
    for (const auto& [key, message] : ledger) files.emplace(path_of(message), as_text(message.payload));
    return files;
  }
  Texts claims() const {
    Texts found = disk.files(".holdfast/");
    std::erase_if(found, [](const std::string& path) { return path == ".holdfast/lock" || path.ends_with(".tmp"); });
    return found;
  }
  Texts left() const {
    Texts found = disk.files();
    std::erase(found, ".holdfast/lock");
    return found;
  }
  std::uint64_t count(std::string_view counter) const { return source->status().counters.at(counter); }
  std::string alerts() const {
    std::string text;
    for (const Alert& alert : source->status().alerts) text += fmt::format("{}: {}\n", alert.code, alert.text());
    return text;
  }
  // Calls with this verb fail if their path ends so.
  void refuse(const std::string& verb, const std::string& ending, ErrorKind kind = ErrorKind::invalid) {
    gate = [=](std::string_view called, std::string_view path) -> std::optional<Error> {
      if (called != verb || !path.ends_with(ending)) return std::nullopt;
      return Error{kind, fmt::format("cannot {} {}: Refused", verb, path), "", "Refused"};
    };
  }

  SimulatedFileSystem disk;
  SimulatedFileSystem state;
  SimulatedFileSystem* mounted = &disk;  // null: the directory is missing
  std::string real_directory;            // if set, used instead
  Gate gate;
  SimulatedClock clock;
  DirectoryOptions options{.name = "camera", .directory = "/srv/drop", .subject = "files.camera", .site = "site"};
  std::map<std::string, Envelope> ledger;
  Texts order;
  std::unique_ptr<DirectorySource> source;

 private:
  Result<std::unique_ptr<FileSystem>> open() {
    if (!real_directory.empty()) return open_posix_file_system(real_directory);
    if (mounted == nullptr) return Error{ErrorKind::not_found, "cannot open /srv/drop: No such file or directory"};
    const Gate current = [this](std::string_view verb, std::string_view path) {
      return gate ? gate(verb, path) : std::nullopt;
    };
    return std::unique_ptr<FileSystem>(std::make_unique<TimedDisk>(*mounted, current));
  }
};

// --- Which files are taken, and when

TEST(DirectorySource, File_IsOneRecordWithItsPathAndTime_AndIsDeletedOnlyAfterItsAcknowledgement) {
  Drop drop(Ready::renamed);
  drop.put("north/a b.jpg", "photo");
  drop.start();
  const std::vector<Incoming> batch = *drop.source->pull(10, 0s);
  ASSERT_EQ(batch.size(), 1U);
  const Envelope& message = batch[0].envelope;
  EXPECT_EQ(message.subject, "files.camera");
  EXPECT_EQ(as_text(message.payload), "photo");
  EXPECT_EQ(find_header(message, kPathHeader), "/north/a%20b.jpg");
  EXPECT_EQ(find_header(message, kModifiedHeader), "2001-09-09T01:46:40.123456789Z");
  EXPECT_FALSE(drop.disk.there("north/a b.jpg")) << "the producer may use the name again";

  drop.after(24h);
  EXPECT_EQ(drop.claims().size(), 1U);
  EXPECT_EQ(drop.source->status().pending, 1U);
  ASSERT_TRUE(drop.source->acknowledge(batch).ok());
  EXPECT_EQ(drop.left(), Texts{});
  EXPECT_EQ(drop.source->status().pending, 0U);
  EXPECT_TRUE(drop.disk.there("north")) << "a producer may be about to write there";
  EXPECT_FALSE(*ClaimStore::has_claims(drop.disk));
}

TEST(DirectorySource, TemporaryAndExcludedNames_AreSkippedAndCounted) {
  Drop drop(Ready::renamed);
  drop.options.include = {"*.jpg*", "logs/*.csv"};
  const Texts skipped{".a.jpg", ".hidden/a.jpg", "a.jpg.TMP",       "a.jpg.filepart",   "a.jpg.part",
                      "a.txt",  "b.csv",         "logs/live/c.csv", "lost+found/a.jpg", "new.part/a.jpg"};
  for (const std::string& path : skipped) drop.put(path, "x");
  for (const char* path : {"a.jpg", "DCIM/100/IMG_1.JPG", "logs/a.csv"}) drop.put(path, "x");
  drop.after(0s);
  EXPECT_EQ(drop.records(), (Files{{"a.jpg", "x"}, {"DCIM/100/IMG_1.JPG", "x"}, {"logs/a.csv", "x"}}));
  EXPECT_EQ(drop.left(), skipped);
  EXPECT_EQ(drop.source->status().labels.at("waiting"), "7 skipped by name or type");
}

TEST(DirectorySource, UnfinishedUploadsOfRcloneAndChrome_AreSkipped) {
  Drop drop(Ready::renamed);
  for (const char* path : {"a.jpg.0f3a9c1e.partial", "Unconfirmed 7.crdownload", "partial"}) drop.put(path, "x");
  drop.after(0s);
  EXPECT_EQ(drop.records(), (Files{{"partial", "x"}}));
}

TEST(DirectorySource, IncludeThatNamesPartialFiles_TakesThem) {
  Drop drop(Ready::renamed);
  drop.options.include = {"*.partial"};
  drop.put("sums.partial", "x");
  drop.after(0s);
  EXPECT_EQ(drop.records(), (Files{{"sums.partial", "x"}}));
}

TEST(DirectorySource, FoldersOfANas_AndWhatExcludeMatches_StayInPlace) {
  Drop drop(Ready::renamed);
  drop.options.include = {"*.jpg"};
  drop.options.exclude = {"thumbs", "*-small.jpg", "north/old"};
  const Texts skipped{"#recycle/a.jpg",     "$Recycle.Bin/a.jpg", "@Recycle/a.jpg", "day/@eaDir/a.jpg/b.jpg",
                      "day/Thumbs/1/a.jpg", "day/a-SMALL.jpg",    "north/old/a.jpg"};
  for (const std::string& path : skipped) drop.put(path, "x");
  const Files taken{{"day/a.jpg", "x"}, {"recycle/a.jpg", "x"}, {"south/old/a.jpg", "x"}};
  for (const auto& [path, content] : taken) drop.put(path, content);
  drop.after(0s);
  EXPECT_EQ(drop.records(), taken);
  EXPECT_EQ(drop.left(), skipped);
}

TEST(DirectorySource, EmptyFilesAndOddNames_AreRecords) {
  Drop drop(Ready::renamed);
  const Files files{{"empty", ""}, {"two\nlines", "a"}, {"caf\xe9/\xff", "b"}, {"50%?#.jpg", "c"}, {"-", "d"}};
  for (const auto& [path, content] : files) drop.put(path, content);
  drop.after(0s);
  EXPECT_EQ(drop.records(), files);
  for (const auto& [key, message] : drop.ledger)
    EXPECT_TRUE(is_printable_word(find_header(message, kPathHeader).value_or(""), 100, "?#")) << key;
}

TEST(DirectorySource, IdleSource_WritesNothing) {
  Drop drop(Ready::quiet);
  drop.disk.plant_directory("empty/too");
  drop.after(1h);
  drop.after(1h);
  EXPECT_EQ(drop.disk.steps(), 0U) << "the directory may be the mount point of a disk that is absent";
}

TEST(DirectorySource, QuietTime_CountsFromOurOwnObservation_WhateverTheClocksSay) {
  Drop drop(Ready::quiet);
  drop.put("old.jpg", "copied with a time of 2001");
  drop.after(0s);
  drop.clock.set_wall(std::chrono::years(100));
  drop.after(29s);
  EXPECT_EQ(drop.records(), Files{});
  EXPECT_EQ(drop.source->status().labels.at("waiting"), "1 not yet quiet");
  EXPECT_EQ(drop.source->status().pending, 1U);
  drop.clock.set_wall(0s, false);
  drop.after(1s);
  EXPECT_EQ(drop.records().size(), 1U);
}

TEST(DirectorySource, FileThatKeepsChanging_IsNotTaken_EvenIfSizeAndTimeStay) {
  Drop drop(Ready::quiet);
  for (char line = 'a'; line <= 'z'; ++line) {
    drop.put("log", std::string(1, line));
    drop.after(20s);
  }
  EXPECT_EQ(drop.records(), Files{});
  drop.after(30s);
  EXPECT_EQ(drop.records(), (Files{{"log", "z"}}));
}

TEST(DirectorySource, FileThatChangesWhileTheSpoolIsFull_MustBeQuietAgain) {
  Drop drop(Ready::quiet);
  drop.put("a", "first");
  drop.after(0s);
  drop.clock.advance(30s);
  drop.source->pause(true);
  EXPECT_EQ(drop.count("files_ready"), 1U);
  drop.append("a", " and second");
  drop.after(1h);
  EXPECT_EQ(drop.left(), Texts{"a"});
  drop.after(30s);
  EXPECT_EQ(drop.records(), (Files{{"a", "first and second"}}));
}

TEST(DirectorySource, FilesWithTheSameNameSizeAndTime_AreSeparateRecords) {
  Drop drop(Ready::renamed);
  for (const char* content : {"one", "two", "two"}) {
    drop.put("snapshot.jpg", content);
    drop.after(1s);
  }
  EXPECT_EQ(drop.records(), (Files{{"snapshot.jpg", "one"}, {"snapshot.jpg", "two"}, {"snapshot.jpg", "two"}}));
}

TEST(DirectorySource, EqualFilesOfOneBatch_HaveDifferentIds) {
  Drop drop(Ready::renamed);
  drop.put("a", "same");
  drop.put("b", "same");
  drop.after(0s);
  const Envelope &first = drop.ledger.begin()->second, &second = drop.ledger.rbegin()->second;
  EXPECT_NE(find_header(first, kIdempotencyKeyHeader), find_header(second, kIdempotencyKeyHeader));
  EXPECT_NE(first.origin.sequence, second.origin.sequence);
}

TEST(DirectorySource, Marker_ReleasesItsFileOnce_AndIsNeverSent) {
  Drop drop(Ready::marker);
  drop.put("in/a.csv", "complete");
  drop.after(1h);
  EXPECT_EQ(drop.source->status().labels.at("waiting"), "1 without a marker");
  drop.put("in/a.csv.done", "");
  drop.put("b.done", "");
  drop.after(1s);
  drop.put("in/a.csv", "incomp");
  drop.after(1h);
  EXPECT_EQ(drop.records(), (Files{{"in/a.csv", "complete"}}));
  EXPECT_EQ(drop.left(), (Texts{"b.done", "in/a.csv"}));
}

TEST(DirectorySource, MarkerOfAFileThatCannotBeMoved_IsPutBack) {
  Drop drop(Ready::marker);
  drop.put("a", "x");
  drop.put("a.done", "");
  int renames = 0;
  drop.gate = [&](std::string_view verb, std::string_view) -> std::optional<Error> {
    if (verb != "rename" || ++renames != 2) return std::nullopt;
    return Error{ErrorKind::invalid, "cannot rename: Operation not permitted", "", "Operation not permitted"};
  };
  drop.after(0s);
  EXPECT_EQ(drop.left(), (Texts{"a", "a.done"}));
  EXPECT_TRUE(has(drop.alerts(), "source_file_blocked: cannot move a: Operation not permitted")) << drop.alerts();
  drop.after(30s);
  EXPECT_EQ(drop.records(), (Files{{"a", "x"}}));
  EXPECT_EQ(drop.alerts(), "");
}

// --- Claims that change

TEST(DirectorySource, QuietClaim_IsKeptForTenMinutes) {
  Drop drop(Ready::quiet);
  drop.put("a", "x");
  drop.after(0s);
  drop.after(30s);
  drop.after(10min - 1s);
  EXPECT_EQ(drop.claims().size(), 1U);
  EXPECT_EQ(drop.count("files_kept"), 1U);
  EXPECT_EQ(drop.source->status().pending, 0U);
  drop.after(1s);
  EXPECT_EQ(drop.left(), Texts{});
  EXPECT_EQ(drop.records().size(), 1U);
}

TEST(DirectorySource, WriteToAClaim_IsSentAnew_AndRestartsTheTenMinutes) {
  Drop drop(Ready::quiet);
  drop.put("a", "half");
  drop.after(0s);
  drop.after(30s);
  drop.after(10min - 1ms);
  drop.append(drop.claims().at(0), " and the rest");
  drop.after(1ms);
  EXPECT_EQ(drop.count("files_not_quiet"), 1U);
  drop.after(30s);
  EXPECT_EQ(drop.records(), (Files{{"a", "half"}, {"a", "half and the rest"}}));
  drop.start();
  drop.after(9min);
  EXPECT_EQ(drop.claims().size(), 1U);
  drop.after(1min);
  EXPECT_EQ(drop.left(), Texts{});
  EXPECT_EQ(drop.records().size(), 2U);
}

TEST(DirectorySource, RenamedFileThatChangesDuringItsCommit_IsNotDeleted) {
  Drop drop(Ready::renamed);
  drop.put("a", "half");
  drop.start();
  const std::vector<Incoming> batch = *drop.source->pull(10, 0s);
  drop.append(drop.claims().at(0), " and the rest");
  ASSERT_TRUE(drop.source->acknowledge(batch).ok());
  drop.after(30s);
  EXPECT_EQ(drop.records(), (Files{{"a", "half and the rest"}}));
  EXPECT_EQ(drop.count("files_kept"), 1U);
}

TEST(DirectorySource, FileThatChangesWhileItIsRead_IsNotSentTorn) {
  Drop drop(Ready::renamed);
  drop.put("a", "half");
  bool written = false;
  drop.gate = [&](std::string_view verb, std::string_view path) {
    if (verb == "read" && path.starts_with(".holdfast") && !std::exchange(written, true))
      drop.append(std::string(path), " and the rest");
    return std::optional<Error>();
  };
  drop.after(0s);
  drop.after(30s);
  EXPECT_EQ(drop.records(), (Files{{"a", "half and the rest"}}));
}

TEST(DirectorySource, ClaimThatChangedWhileTheServiceWasDown_GetsANewKey) {
  Drop drop(Ready::quiet);
  drop.put("a", "half");
  drop.after(0s);
  drop.after(30s);
  drop.source.reset();
  drop.append(drop.claims().at(0), " and the rest");
  drop.after(1h);
  EXPECT_EQ(drop.records(), (Files{{"a", "half"}, {"a", "half and the rest"}}));
  EXPECT_EQ(drop.claims().size(), 1U);
}

TEST(DirectorySource, FrequentReloadsAndShortUptimes_DoNotKeepClaimsForEver) {
  for (const bool reboots : {false, true}) {
    Drop drop(Ready::quiet);
    drop.put("a", "x");
    drop.after(0s);
    drop.after(2min);
    for (int restarts = 0; restarts < (reboots ? 1 : 3); ++restarts) {
      EXPECT_EQ(drop.claims().size(), 1U);
      if (reboots) drop.clock.reboot();
      drop.start();
      drop.after(0s);
      drop.after(reboots ? 0min : 4min);
    }
    EXPECT_EQ(drop.left(), Texts{}) << reboots;
    EXPECT_EQ(drop.records().size(), 1U);
  }
}

TEST(DirectorySource, ClaimThatOutlivesTheLedger_IsSentAgainAsTheSameMessage) {
  Drop drop(Ready::renamed);
  drop.put("a", "x");
  drop.refuse("remove", "/a");
  drop.after(0s);
  drop.after(24h * 8);
  EXPECT_TRUE(has(drop.alerts(), "source_file_blocked: cannot delete .holdfast/")) << drop.alerts();
  EXPECT_EQ(drop.source->status().pulled, 1U) << "a run sends a claim once";
  const auto first = std::exchange(drop.ledger, {});
  drop.gate = nullptr;
  drop.start();
  drop.after(0s);
  EXPECT_TRUE(drop.ledger == first);
  EXPECT_EQ(drop.left(), Texts{});
}

// --- Claims that another program removes

void remove_claims(const TemporaryDirectory& directory) {
  stdfs::remove_all(directory / ".holdfast");
}

// Leaves the waiting files claimed and not stored, and stops the source.
void claim_and_stop(Drop& drop, std::size_t messages) {
  drop.start();
  ASSERT_EQ(drop.source->pull(256, 0s)->size(), messages);
  drop.source.reset();
}

TEST(DirectoryLoss, ClaimsRemovedWhileTheSpoolIsFull_AreNamedUntilTheAlertIsCleared_AndLaterFilesPass) {
  const TemporaryDirectory directory;
  Drop drop(Ready::renamed);
  drop.real_directory = directory.path();
  drop.options.split_lines = true;
  for (const char* name : {"a", "b"}) std::ofstream(directory / name) << "1\n2\n";
  claim_and_stop(drop, 4);
  drop.start();
  const std::vector<Incoming> batch = *drop.source->pull(2, 0s);  // "a" is in memory, and "b" is unread
  ASSERT_EQ(batch.size(), 2U);
  remove_claims(directory);
  drop.clock.advance(2s);
  drop.source->pause(true);
  const std::string alert = drop.alerts();
  EXPECT_TRUE(has(alert, "source_file_lost: b disappeared from .holdfast")) << alert;
  EXPECT_TRUE(has(alert, "drop each file again") && has(alert, "delete source-camera+loss.state")) << alert;
  EXPECT_TRUE(drop.source->status().alerts.at(0).on_hold);
  EXPECT_FALSE(stops_intake(drop.source->status().alerts.at(0)));

  ASSERT_TRUE(drop.source->acknowledge(batch).ok());
  std::ofstream(directory / "c") << "3\n";
  drop.after(24h * 30);
  EXPECT_EQ(drop.records(), (Files{{"c", "3"}}));
  EXPECT_EQ(drop.alerts(), alert);
  drop.state.lose_power(Loss::drop_all);
  drop.start();
  drop.after(1s);
  EXPECT_EQ(drop.alerts(), alert);

  drop.state.erase("source-camera+loss.state");
  drop.after(1s);
  EXPECT_EQ(drop.alerts(), "");
  drop.start();
  drop.after(1s);
  EXPECT_EQ(drop.alerts(), "");
}

TEST(DirectoryLoss, ClaimRemovedAfterItWasRead_IsStoredWhole_AndRaisesNoAlert) {
  const TemporaryDirectory directory;
  Drop drop(Ready::renamed);
  drop.real_directory = directory.path();
  drop.options.split_lines = true;
  std::ofstream(directory / "a") << "1\n2\n3\n";
  drop.start();
  const std::vector<Incoming> first = *drop.source->pull(1, 0s);
  ASSERT_EQ(first.size(), 1U);
  remove_claims(directory);
  drop.clock.advance(2s);
  drop.source->pause(true);
  EXPECT_EQ(drop.alerts(), "");

  ASSERT_TRUE(drop.source->acknowledge(first).ok());
  drop.after(1s);
  EXPECT_EQ(drop.records(), (Files{{"a", "2"}, {"a", "3"}}));
  EXPECT_EQ(drop.alerts(), "");
  drop.start();
  drop.after(1s);
  EXPECT_EQ(drop.alerts(), "");
}

TEST(DirectoryLoss, FileInMemoryWhenItsDirectoryIsRemoved_IsLostOnlyIfItsCommitNeverComes) {
  for (const bool is_committed : {true, false}) {
    Drop drop(Ready::renamed);
    drop.put("a", "x");
    drop.start();
    const std::vector<Incoming> batch = *drop.source->pull(10, 0s);
    ASSERT_EQ(batch.size(), 1U);
    drop.disk.erase(".holdfast");
    drop.mounted = nullptr;
    drop.after(1s);
    drop.mounted = &drop.disk;
    drop.after(1s);
    EXPECT_EQ(drop.alerts(), "");
    if (is_committed) {
      ASSERT_TRUE(drop.source->acknowledge(batch).ok());
    }
    drop.start();
    drop.after(0s);
    EXPECT_EQ(has(drop.alerts(), "source_file_lost: a disappeared"), !is_committed) << drop.alerts();
  }
}

TEST(DirectoryLoss, ClaimsRemovedWhileHoldfastIsStopped_AreNamedIfTheyWereNotStored) {
  for (const Ready ready : {Ready::renamed, Ready::quiet}) {
    Drop drop(ready);
    drop.options.split_lines = true;
    drop.put("a", "1\n");
    drop.put("day/b", "1\n2\n");
    drop.start();
    drop.source->pause(true);
    drop.clock.advance(30s);
    ASSERT_EQ(drop.step(2), 2U);  // all of "a", and half of "day/b"
    drop.state.lose_power(Loss::drop_all);
    drop.source.reset();
    drop.disk.erase(".holdfast");
    drop.start();
    drop.source->pause(true);
    EXPECT_TRUE(has(drop.alerts(), "source_file_lost: day/b disappeared")) << drop.alerts();
  }
}

TEST(DirectoryLoss, StoredClaimRemovedAfterARestart_IsALossOnlyIfItHadChanged) {
  for (const bool changes : {false, true}) {
    Drop drop(Ready::quiet);
    drop.put("a", "x");
    drop.after(0s);
    drop.after(30s);
    if (changes) drop.append(drop.claims().at(0), "more");
    drop.after(2s);
    drop.start();
    drop.source->pause(true);  // recovers the claim, and does not read it
    drop.disk.erase(".holdfast");
    drop.clock.advance(2s);
    drop.source->pause(true);
    EXPECT_EQ(has(drop.alerts(), "source_file_lost: a disappeared"), changes) << drop.alerts();
  }
}

TEST(DirectoryLoss, StoredClaimThatGrewTooLargeDuringAStop_IsALossIfItIsRemoved) {
  Drop drop(Ready::quiet);
  drop.options.max_record_bytes = 4096;
  drop.put("a", "x");
  drop.after(0s);
  drop.after(30s);
  drop.source.reset();
  drop.append(drop.claims().at(0), std::string(5000, 'x'));
  drop.after(2s);
  ASSERT_TRUE(has(drop.alerts(), "source_file_too_large")) << drop.alerts();
  drop.disk.erase(".holdfast");
  drop.after(2s);
  EXPECT_TRUE(has(drop.alerts(), "source_file_lost: a disappeared")) << drop.alerts();
}

TEST(DirectoryLoss, ClaimOnADiskThatWasAbsent_EndsItsAlertWhenItReturns) {
  SimulatedFileSystem mount_point;
  Drop drop(Ready::renamed);
  drop.put("a", "x");
  claim_and_stop(drop, 1);
  drop.mounted = &mount_point;
  drop.after(0s);
  EXPECT_TRUE(has(drop.alerts(), "source_file_lost: a disappeared") && has(drop.alerts(), "mount it again"));
  drop.mounted = &drop.disk;
  drop.after(1s);
  EXPECT_EQ(drop.records(), (Files{{"a", "x"}}));
  EXPECT_EQ(drop.alerts(), "");
  drop.start();
  EXPECT_EQ(drop.alerts(), "");
}

TEST(DirectoryLoss, UnwritableOrDamagedList_IsReported_AndFilesStillPass) {
  Drop drop(Ready::renamed);
  drop.state.plant(source_state_name("camera"), as_bytes("damaged"));
  drop.state.set_read_only(true);
  drop.put("a", "x");
  drop.after(0s);
  EXPECT_EQ(drop.records(), (Files{{"a", "x"}}));
  EXPECT_TRUE(has(drop.source->status().last_find, "damaged"));
  EXPECT_TRUE(has(drop.alerts(), "source_state_unsaved")) << drop.alerts();
  drop.state.set_read_only(false);
  drop.after(1s);
  EXPECT_EQ(drop.alerts(), "");
}

TEST(DirectoryLoss, CommittedClaimsThatAreRemoved_AreNoLoss_AndTheNextClaimNeedsNoRetry) {
  const TemporaryDirectory directory;
  Drop drop(Ready::quiet);
  drop.real_directory = directory.path();
  drop.options.quiet = 100ms;
  std::ofstream(directory / "a") << "x";
  drop.after(0s);
  std::ofstream(directory / "b") << "y";
  drop.after(500ms);
  ASSERT_EQ(drop.count("files_kept"), 1U);
  remove_claims(directory);
  drop.after(500ms);  // before the claim of "a" is checked
  EXPECT_EQ(drop.records(), (Files{{"a", "x"}, {"b", "y"}}));
  EXPECT_EQ(drop.source->status().why, "");
  drop.after(2s);
  EXPECT_EQ(drop.count("files_kept"), 1U);
  EXPECT_EQ(drop.alerts(), "");
}

TEST(DirectoryLoss, WholeDirectoryRemoved_NamesTenFiles_AndALaterLossFirst) {
  const TemporaryDirectory directory;
  Drop drop(Ready::renamed);
  drop.real_directory = directory / "drop";
  stdfs::create_directory(drop.real_directory);
  for (int n = 0; n < 12; ++n) std::ofstream(fmt::format("{}/{}.jpg", drop.real_directory, n)) << "x";
  claim_and_stop(drop, 12);
  drop.start();
  drop.source->pause(true);
  stdfs::remove_all(drop.real_directory);
  drop.after(1s);
  EXPECT_TRUE(has(drop.alerts(), ".jpg (and 2 more) disappeared from .holdfast")) << drop.alerts();

  stdfs::create_directory(drop.real_directory);
  std::ofstream(drop.real_directory + "/later.jpg") << "x";
  claim_and_stop(drop, 1);
  stdfs::remove_all(drop.real_directory + "/.holdfast");
  drop.after(1s);
  EXPECT_TRUE(has(drop.alerts(), "source_file_lost: later.jpg, ") && has(drop.alerts(), "(and 3 more)"))
      << drop.alerts();
}

TEST(DirectoryLoss, ClaimsRemovedBeforeAnyCall_LoseNoFileSilently) {
  for (const Ready ready : {Ready::renamed, Ready::quiet, Ready::marker}) {
    int calls = 0;
    for (int call = 1; calls >= call - 1; ++call) {
      SCOPED_TRACE(fmt::format("ready {}, call {}", static_cast<int>(ready), call));
      Drop drop(ready);
      for (const std::string path : {"one.jpg", "day/two.jpg"}) {
        drop.put(path, "x");
        if (ready == Ready::marker) drop.put(path + ".done", "");
      }
      calls = 0;
      drop.gate = [&](std::string_view, std::string_view) {
        if (++calls == call) drop.disk.erase(".holdfast");
        return std::optional<Error>();
      };
      for (const Nanoseconds time : {0s, 30s, 30s, 30s}) drop.after(time);
      drop.gate = nullptr;
      for (const std::string path : {"one.jpg", "day/two.jpg"}) {
        const bool waits = ready == Ready::marker && drop.disk.there(path);
        EXPECT_TRUE(drop.records().contains({path, "x"}) || waits || has(drop.alerts(), path)) << path;
      }
      EXPECT_EQ(drop.source->status().why, "");
    }
  }
}

// --- Files and directories that cannot be taken

TEST(DirectorySource, OversizedFile_StaysAndRaisesAnAlert_UntilItIsRemoved) {
  Drop drop(Ready::renamed);
  drop.options.max_record_bytes = 4096;
  drop.put("big\x1b[2J", std::string(5000, 'x'));
  drop.put("small", "x");
  drop.after(0s);
  EXPECT_EQ(drop.left(), Texts{"big\x1b[2J"});
  EXPECT_TRUE(has(drop.alerts(), "source_file_too_large: big%1B[2J stays")) << drop.alerts();
  EXPECT_FALSE(has(drop.alerts(), "source_file_lost")) << drop.alerts();
  EXPECT_TRUE(drop.source->status().alerts.at(0).on_hold);
  EXPECT_EQ(drop.source->status().labels.at("waiting"), "1 blocked");
  drop.disk.erase("big\x1b[2J");
  drop.after(1s);
  EXPECT_EQ(drop.alerts(), "");
}

TEST(DirectorySource, SizeLimit_IsExactlyThatOfTheSpool) {
  Drop drop(Ready::renamed);
  drop.options.max_record_bytes = 1024;
  for (std::size_t size = 700; size < 800; ++size) drop.put(std::to_string(size), std::string(size, 'x'));
  drop.after(0s);
  std::size_t largest = 0;
  for (const auto& [key, message] : drop.ledger) largest = std::max(largest, encoded_size(key, message));
  EXPECT_EQ(largest, 1024U);
  EXPECT_FALSE(drop.left().empty());
}

TEST(DirectorySource, ClaimThatGrowsBeyondTheLimit_IsKept) {
  Drop drop(Ready::quiet);
  drop.options.max_record_bytes = 4096;
  drop.put("a", "start");
  drop.after(0s);
  drop.after(30s);
  drop.append(drop.claims().at(0), std::string(5000, 'x'));
  for (int hour = 0; hour < 3; ++hour) drop.after(1h);
  EXPECT_TRUE(has(drop.alerts(), "source_file_too_large: " + drop.claims().at(0))) << drop.alerts();
  drop.options.max_record_bytes = 8192;
  drop.start();
  drop.after(0s);
  EXPECT_EQ(drop.records().size(), 2U);
}

TEST(DirectorySource, OversizedClaim_AdviceAnnouncesTheNoticeThatItsRemovalRaises) {
  Drop drop(Ready::quiet);
  drop.options.max_record_bytes = 4096;
  drop.put("a", "start");
  drop.after(0s);
  drop.after(30s);
  drop.append(drop.claims().at(0), std::string(5000, 'x'));
  for (int hour = 0; hour < 3; ++hour) drop.after(1h);
  EXPECT_TRUE(has(drop.alerts(), "removing it raises source_file_lost. `holdfast alert clear` ends that"))
      << drop.alerts();
  drop.disk.erase(drop.claims().at(0));
  drop.after(2s);
  EXPECT_FALSE(has(drop.alerts(), "source_file_too_large")) << drop.alerts();
  EXPECT_TRUE(has(drop.alerts(), "source_file_lost: a disappeared")) << drop.alerts();
  EXPECT_TRUE(has(drop.alerts(), "To clear this alert, run `holdfast alert clear` or delete")) << drop.alerts();
}

TEST(DirectorySource, UnreadableFileOrDirectory_StaysAndRaisesAnAlert_WhileOthersPass) {
  for (const auto& [verb, path, alert] :
       {std::tuple("open", "in/a",
                   "cannot read in/a: Refused. It is left in place, and other files pass. Let the service"),
        {"inspect", "in/a", "cannot inspect in/a: Refused"},
        {"list", "in", "cannot enter in: Refused"}}) {
    Drop drop(Ready::renamed);
    drop.put("in/a", "x");
    drop.put("b", "y");
    drop.refuse(verb, path);
    drop.after(0s);
    drop.after(1min);
    EXPECT_EQ(drop.left(), Texts{"in/a"});
    EXPECT_TRUE(has(drop.alerts(), alert)) << drop.alerts();
    EXPECT_EQ(drop.source->status().state, SourceState::flowing);
    drop.gate = nullptr;
    drop.after(30s);
    EXPECT_EQ(drop.records(), (Files{{"in/a", "x"}, {"b", "y"}}));
    EXPECT_EQ(drop.alerts(), "");
  }
}

TEST(DirectorySource, DirectoryWithWrongPermissions_BlocksACatchUp) {
  Drop drop(Ready::renamed);
  drop.refuse("list", "");
  drop.start();
  drop.source->begin_catch_up();
  drop.step();
  EXPECT_EQ(drop.source->catch_up().state, CatchUp::State::blocked);
}

TEST(DirectorySource, EachClaim_KeepsItsFirstSubject_AlsoAfterAPowerLoss) {
  SimulatedFileSystem state;
  const SourceStateFile file(state, "camera", kClaimSubjectsKind);
  Texts claims{"a"};  // each is named after its subject; this one is of a release without the file
  for (const char* subject : {"b", "c", "a", "d"}) {
    ClaimSubjects subjects(file, subject, "a");
    for (const std::string& claim : claims) subjects.note_recovered(claim);
    subjects.begin_claim();
    claims.emplace_back(subject);
    for (const std::string& claim : claims) EXPECT_EQ(subjects.of(claim), claim);
    state.lose_power(1);
  }
}

TEST(DirectorySource, FileWithABadBlock_IsNeitherSentNorDeleted) {
  Drop drop(Ready::renamed);
  drop.put("a", std::string(9000, 'x'));
  drop.disk.set_bad_block("a", 5000);
  drop.after(0s);
  drop.after(1h);
  EXPECT_EQ(drop.records(), Files{});
  EXPECT_TRUE(has(drop.alerts(), "cannot read " + drop.claims().at(0))) << drop.alerts();
}

TEST(DirectorySource, MissingDirectory_HoldsTheSource_UntilItsDiskIsBack) {
  Drop drop(Ready::quiet);
  drop.put("a", "x");
  drop.mounted = nullptr;
  drop.start();
  EXPECT_EQ(drop.source->status().state, SourceState::held);
  EXPECT_TRUE(has(drop.source->status().why, "create the directory or mount its disk"));
  drop.mounted = &drop.disk;
  drop.after(1s);
  drop.after(30s);
  EXPECT_EQ(drop.source->status().state, SourceState::flowing);

  // The card is swapped while it has a claim, and comes back.
  SimulatedFileSystem other;
  other.plant("b", as_bytes("y"));
  drop.mounted = &other;
  for (const Nanoseconds time : {1s, 30s, 600s}) drop.after(time);
  EXPECT_EQ(other.files(), Texts{".holdfast/lock"});
  drop.mounted = &drop.disk;
  drop.after(1s);
  EXPECT_EQ(drop.left(), Texts{});
  EXPECT_EQ(drop.records(), (Files{{"a", "x"}, {"b", "y"}}));
}

TEST(DirectorySource, ReadOnlyDirectory_HoldsTheSource_AndCountsItsFiles) {
  Drop drop(Ready::renamed);
  drop.put("a", "x");
  drop.disk.set_read_only(true);
  drop.after(0s);
  drop.after(1min);
  EXPECT_TRUE(has(drop.source->status().why, "ReadWritePaths")) << drop.source->status().why;
  EXPECT_EQ(drop.source->status().pending, 1U);
  drop.disk.set_read_only(false);
  drop.after(5s);
  EXPECT_EQ(drop.records().size(), 1U);
  EXPECT_EQ(drop.source->status().why, "");
}

TEST(DirectorySource, SecondSourceOnOneDirectory_LeavesTheClaimsOfTheFirstAlone) {
  Drop first(Ready::quiet), second(Ready::renamed);
  first.put("a", "x");
  first.after(0s);
  first.after(30s);
  second.mounted = &first.disk;
  second.after(0s);
  EXPECT_EQ(second.records(), Files{});
  EXPECT_TRUE(has(second.source->status().why, "only one source or process")) << second.source->status().why;
  EXPECT_EQ(first.claims().size(), 1U);
}

// --- Lines

Texts payloads_by_line(const Drop& drop) {
  std::map<std::uint64_t, std::string> lines;
  for (const auto& [key, message] : drop.ledger) lines.emplace(message.origin.sequence, as_text(message.payload));
  Texts payloads;
  payloads.reserve(lines.size());
  for (const auto& [sequence, payload] : lines) payloads.push_back(payload);
  return payloads;
}

TEST(DirectoryLines, FileAsEditorsSaveIt_GivesTheSameRecords) {
  const std::string crlf = "a,1\r\n\r\nb,2\r\na,1\r\n";
  for (const std::string& text : {std::string("a,1\nb,2\na,1"), crlf, "\xef\xbb\xbf" + crlf,
                                  "\xff\xfe" + ascii_as_utf16(crlf), "\xfe\xff" + ascii_as_utf16(crlf, false)}) {
    Drop drop(Ready::renamed);
    drop.options.split_lines = true;
    drop.put("log.csv", text);
    drop.put("blank.csv", "\r\n\n");
    drop.after(0s);
    EXPECT_EQ(payloads_by_line(drop), (Texts{"a,1", "b,2", "a,1"}));
    for (const auto& [key, message] : drop.ledger) EXPECT_TRUE(find_header(message, "Holdfast-Line").has_value());
    EXPECT_EQ(drop.left(), Texts{});
    EXPECT_EQ(drop.alerts(), "");
  }
}

TEST(DirectoryLines, File_IsDeletedAfterItsLastLine_AndARestartRepeatsNone) {
  Drop drop(Ready::renamed);
  drop.options.split_lines = true;
  drop.put("log", "1\n2\n3\n4\n5\n");
  EXPECT_EQ(drop.step(2) + drop.step(2), 4U);
  EXPECT_EQ(drop.claims().size(), 1U);
  drop.start();
  drop.after(0s);
  EXPECT_EQ(payloads_by_line(drop), (Texts{"1", "2", "3", "4", "5"}));
  EXPECT_EQ(drop.left(), Texts{});
}

TEST(DirectoryLines, FilesBeyondOneBatch_AreNotClaimed) {
  Drop drop(Ready::renamed);
  drop.options.split_lines = true;
  for (const char* name : {"a", "b", "c", "d"}) drop.put(name, "1\n2\n");
  EXPECT_EQ(drop.step(4), 4U);
  EXPECT_EQ(drop.left(), (Texts{"c", "d"}));
}

TEST(DirectoryLines, ClaimThatGrows_AddsOnlyItsNewAndCompletedLines) {
  Drop drop(Ready::quiet);
  drop.options.split_lines = true;
  drop.put("log", "one\ntw");
  drop.after(0s);
  drop.after(30s);
  drop.append(drop.claims().at(0), "o\nthree\n");
  drop.after(2s);
  drop.after(30s);
  EXPECT_EQ(drop.records(), (Files{{"log", "one"}, {"log", "tw"}, {"log", "two"}, {"log", "three"}}));
}

TEST(DirectoryLines, FileThatIsNotText_Stays_AndCarriageReturnsRaiseAWarning) {
  Drop drop(Ready::renamed);
  drop.options.split_lines = true;
  drop.put("log.gz", "\x1f\x8b\x08 compressed");
  drop.put("mac.txt", "a\rb\r");
  drop.after(0s);
  EXPECT_EQ(drop.left(), Texts{"log.gz"});
  EXPECT_TRUE(has(drop.alerts(), "cannot split log.gz: the text is compressed")) << drop.alerts();
  EXPECT_TRUE(has(drop.alerts(), "source_line_endings")) << drop.alerts();
}

// --- Bounds

TEST(DirectoryCsv, Rows_BecomeJson_ABadOneIsMarked_AndAFileWithoutAHeaderStays) {
  Drop drop(Ready::renamed);
  drop.options.csv.emplace();
  drop.put("a.csv", "Title\nn;level\n1;2,5\n2;3;4\n3;");
  drop.put("header.csv", "n;level\n");
  drop.put("numbers.csv", "1;2\n3;4\n");
  drop.start();
  const std::vector<Incoming> batch = *drop.source->pull(10, 0s);
  ASSERT_EQ(batch.size(), 3U);
  EXPECT_EQ(batch[1].unreadable, Reason::bad_row);
  EXPECT_EQ(batch[2].unreadable, Reason::none);
  EXPECT_EQ(find_header(batch[2].envelope, kLineHeader), "5");
  drop.start();
  drop.after(1s);
  EXPECT_TRUE(drop.ledger.contains(key_of(batch[0].envelope)));
  EXPECT_EQ(drop.records(),
            (Files{{"a.csv", R"({"n":1,"level":2.5})"}, {"a.csv", "2;3;4"}, {"a.csv", R"({"n":3,"level":null})"}}));
  EXPECT_EQ(drop.left(), Texts{"numbers.csv"});
  EXPECT_TRUE(has(drop.alerts(), "header_line")) << drop.alerts();
}

std::string csv_of_rows(int count) {
  std::string text = "n,note\n";
  for (int n = 0; n < count; ++n) text += fmt::format("{},{:x<1000}\n", n, "");
  return text;
}

TEST(DirectoryCsv, FileBeyondTheRecordLimit_IsReadInParts_AndKeptUntilItsLastRow) {
  for (const std::string_view event : {"restart", "read error", "append"}) {
    SCOPED_TRACE(event);
    Drop drop(Ready::renamed);
    drop.options.csv.emplace();
    drop.options.max_record_bytes = 4096;
    drop.put("a.csv", csv_of_rows(1100));
    ASSERT_EQ(drop.step(), 256U);
    if (event == "restart") drop.start();
    if (event == "append") drop.append(drop.claims().at(0), "1100,ha");
    if (event == "read error") drop.refuse("read", "", ErrorKind::io);
    drop.after(0s);
    EXPECT_EQ(drop.claims().empty(), event == "restart");
    EXPECT_EQ(has(drop.alerts(), "source_file_blocked"), event == "read error") << drop.alerts();
    if (event == "append") drop.append(drop.claims().at(0), "lf\n");
    drop.gate = nullptr;
    for (int round = 0; round < 3; ++round) drop.after(11min);
    EXPECT_EQ(drop.ledger.size(), event == "append" ? 1101U : 1100U);
    EXPECT_EQ(drop.left(), Texts{});
    EXPECT_EQ(drop.alerts(), "");
  }
}

TEST(DirectoryCsv, RowBeyondTheRecordLimit_KeepsItsFile) {
  Drop drop(Ready::renamed);
  drop.options.csv.emplace();
  drop.options.max_record_bytes = 4096;
  drop.put("a.csv", csv_of_rows(2) + std::string(5000, 'x') + "\n3,4\n");
  drop.after(0s);
  drop.after(1h);
  EXPECT_EQ(drop.ledger.size(), 2U);
  EXPECT_TRUE(has(drop.alerts(), "source_file_too_large")) << drop.alerts();
  drop.options.max_record_bytes = 8192;
  drop.start();
  drop.after(0s);
  EXPECT_EQ(drop.ledger.size(), 4U);
}

TEST(DirectorySource, Batch_EndsWithTheFileThatReaches8MiB) {
  const TemporaryDirectory directory;
  Drop drop(Ready::renamed);
  drop.real_directory = directory.path();
  for (const char* name : {"a", "b", "c"}) {
    std::ofstream(directory / name).close();
    stdfs::resize_file(directory / name, std::uint64_t{5} << 20);
  }
  EXPECT_EQ(drop.step(), 2U);
  EXPECT_EQ(drop.step(), 1U);
}

TEST(DirectorySource, WaitingFiles_CostABoundedNumberOfCallsASecond) {
  constexpr int kFiles = 4000, kSeconds = 20;
  Drop drop(Ready::quiet);
  drop.options.quiet = 1h;
  for (int n = 0; n < kFiles; ++n) drop.put(std::to_string(n), "");
  drop.after(0s);
  int stamps = 0, listings = 0;
  drop.gate = [&](std::string_view verb, std::string_view path) {
    stamps += verb == "inspect" ? 1 : 0;
    listings += verb == "list" && path.empty() ? 1 : 0;
    return std::optional<Error>();
  };
  for (int tenth = 0; tenth < 10 * kSeconds; ++tenth) drop.after(100ms);
  EXPECT_GT(listings, 0);
  EXPECT_LE(listings * kFiles, 2000 * kSeconds);
  EXPECT_LE(stamps, 500 * kSeconds);
  EXPECT_EQ(drop.count("files_not_quiet"), std::uint64_t{kFiles});
}

TEST(DirectorySource, SnapshotThatIsAlwaysOverwritten_IsNamedWithinTenQuietPeriods) {
  Drop drop(Ready::quiet);
  for (int picture = 0; picture < 30; ++picture) {
    drop.put("snapshot.jpg", std::to_string(picture));
    drop.after(10s);
    EXPECT_TRUE(picture > 10 || drop.alerts().empty());
  }
  for (const char* part : {"source_file_changing: snapshot.jpg", "shorter `quiet`", "ready = \"renamed\""})
    EXPECT_TRUE(has(drop.alerts(), part)) << drop.alerts();
  drop.after(30s);
  EXPECT_EQ(drop.records(), (Files{{"snapshot.jpg", "29"}}));
  EXPECT_EQ(drop.alerts(), "");
}

TEST(DirectorySource, EmptyDirectoriesWithoutInotify_DelayAFileByAtMostFiveSeconds) {
  Drop drop(Ready::quiet);
  drop.options.quiet = 2s;
  for (int n = 0; n < 2000; ++n) drop.disk.plant_directory(fmt::format("{}/{}", n / 50, n % 50));
  drop.put("3/3/.index", "skipped");
  drop.after(0s);
  Files expected;
  for (const char* path : {"7/7/a.jpg", "39/new/b.jpg", "c.jpg"}) {
    drop.put(path, "x");
    expected.emplace(path, "x");
    for (int half_seconds = 0; half_seconds < 14; ++half_seconds) drop.after(500ms);
    EXPECT_EQ(drop.records(), expected);
    EXPECT_EQ(drop.count("files_skipped"), 1U);
  }
  drop.put("8/8/d.jpg", "x");
  drop.source->begin_catch_up();
  drop.after(0s);
  EXPECT_EQ(drop.count("files_not_quiet"), 1U) << "a catch-up lists every directory";
}

TEST(DirectorySource, WatchedDirectories_ShowAFileInTheNextScan_AlsoAfterTheyAreReplaced) {
  const TemporaryDirectory directory, elsewhere;
  if (!reports_all_changes(**open_posix_file_system(directory.path()))) GTEST_SKIP() << "needs a local file system";
  Drop drop(Ready::renamed);
  drop.real_directory = drop.options.directory = directory.path();
  for (int n = 0; n < 200; ++n) stdfs::create_directories(directory / fmt::format("{}/{}", n / 10, n % 10));
  drop.after(0s);
  drop.after(1s);
  stdfs::rename(directory / "1", elsewhere / "1");
  stdfs::remove_all(directory / "2");
  for (const std::string path : {"0/0", "1/1", "2/2", "3/new/deep", "1/1", "2/2"}) {
    stdfs::create_directories(directory / path);
    std::ofstream(directory / (path + "/a.jpg")) << "x";
    drop.order.clear();
    drop.after(1s);
    EXPECT_EQ(drop.order, Texts{path + "/a.jpg"});
  }
}

// --- With a real spool

class DirectoryIntake : public testing::Test {
 protected:
  void begin(const std::string& routed = ">") {
    intake_.reset();
    if (!world_.spool) {
      ASSERT_TRUE(world_.open()) << world_.last_error;
    }
    drop_.start();
    router_ = std::make_unique<Router>(std::vector<RouteRule>{{{routed}, world_.route}});
    intake_ = std::make_unique<Intake>(*drop_.source, *world_.spool, *router_, dead_letters_,
                                       IntakeRules{"truck-07", IdentityRule{Strategy::request}, 2}, progress_);
  }
  void after(Nanoseconds time) {
    drop_.clock.advance(time);
    for (int round = 0; round < 6; ++round) {
      ASSERT_TRUE(intake_->step(drop_.clock.monotonic(), 0s).ok());
      ASSERT_TRUE(world_.maintain());
    }
  }

  SpoolWorld world_;
  Drop drop_{Ready::quiet};
  DeadLetters dead_letters_{nullptr, ""};
  Progress progress_;
  std::unique_ptr<Router> router_;
  std::unique_ptr<Intake> intake_;
};

TEST_F(DirectoryIntake, FullSpool_LeavesFilesWhereTheyAre_AndStillDeletesCommittedOnes) {
  world_.options.limits.max_records = 2;
  for (const char* name : {"a", "b", "c", "d"}) drop_.put(name, name);
  begin();
  after(0s);
  after(30s);
  ASSERT_TRUE(world_.spool->pressure().paused());
  drop_.put("e", "e");
  after(10min);
  EXPECT_EQ(drop_.left(), (Texts{"c", "d", "e"}));
  EXPECT_EQ(drop_.source->status().labels.at("waiting"), "2 ready, 1 not yet quiet");
  EXPECT_EQ(drop_.source->status().pending, 3U);
}

TEST_F(DirectoryIntake, QuarantinedFile_IsInTheQuarantineOnce_AndThenDeleted) {
  drop_.put("a", "no route takes this");
  begin("other");
  after(0s);
  after(30s);
  begin("other");
  after(10min);
  EXPECT_EQ(world_.spool->status().quarantined, 1U);
  EXPECT_EQ(drop_.left(), Texts{});
}

TEST_F(DirectoryIntake, FileThatAFullQuarantineRefuses_IsKept_UntilARouteTakesIt) {
  world_.options.limits.quarantine_max_bytes = 1;
  for (const char* name : {"a", "b"}) drop_.put(name, name);
  begin("other");
  for (int hour = 0; hour < 4; ++hour) after(1h);
  const std::size_t refused = intake_->shut_out();
  EXPECT_GE(refused, 1U);
  EXPECT_EQ(drop_.claims().size(), refused);
  EXPECT_EQ(world_.spool->status().quarantined + refused, 2U);
  begin();
  after(0s);
  after(10min);
  EXPECT_EQ(world_.spool->status().in_custody, refused);
  EXPECT_EQ(drop_.left(), Texts{});
}

// --- Crashes

const Files kDropped{{"a.jpg", std::string(5000, 'a')}, {"day/1/b.jpg", "b"}, {"day/1/c.jpg", ""}};
constexpr const char* kUnsynced = "unsynced.jpg";  // its producer has not synced its content

void drop_files(Drop& drop) {
  for (const auto& [path, content] : kDropped) drop.put(path, content);
  drop.put(kUnsynced, "");
  ASSERT_TRUE((*drop.disk.open(kUnsynced, OpenMode::write))->write_at(0, as_bytes("in the cache")).ok());
  if (drop.options.ready != Ready::marker) return;
  for (const std::string& path : drop.left()) drop.put(path + ".done", "");
}

// In batches of two, so that there are several claims. Stops at a power cut, or after `batches` that were not empty.
void work(Drop& drop, int batches = 100) {
  for (const Nanoseconds time : {0s, 30s, 30s, 30s, 600s, 30s, 600s}) {
    drop.clock.advance(time);
    for (int round = 0; round < 3; ++round) {
      if (drop.step(2) > 0) --batches;
      if (drop.disk.power_is_off() || batches == 0) return;
    }
  }
}

// The simulated disk, unlike a real one, can leave a file under both names of a rename that was not synced.
std::set<std::string> uncommitted_under_two_names(const Drop& drop) {
  std::set<std::string> paths;
  for (const std::string& claim : drop.claims()) {
    const std::string path = claim.substr(claim.find('/', std::string_view(".holdfast/").size()) + 1);
    if (drop.disk.there(path) && std::ranges::count(drop.order, path) == 0) paths.insert(path);
  }
  return paths;
}

// Restarts after the power loss, and expects each file exactly once.
void expect_recovery(Drop& drop) {
  const std::set<std::string> twice = uncommitted_under_two_names(drop);
  const bool was_committed = std::ranges::count(drop.order, kUnsynced) > 0;
  drop.start();
  work(drop);
  const Files records = drop.records();
  for (const auto& file : kDropped) {
    EXPECT_GE(records.count(file), 1U) << "lost: " << file.first;
    EXPECT_LE(std::ranges::count(drop.order, file.first), twice.contains(file.first) ? 2 : 1) << file.first;
  }
  if (was_committed) {
    EXPECT_EQ(std::ranges::count(drop.order, kUnsynced), 1) << "a committed file came back with other content";
  }
  for (const std::string& path : drop.left()) EXPECT_TRUE(twice.contains(path)) << "left behind: " << path;
  EXPECT_EQ(drop.source->status().why + drop.alerts(), "");
}

using DirectoryCrash = testing::TestWithParam<Ready>;
INSTANTIATE_TEST_SUITE_P(Modes, DirectoryCrash, testing::Values(Ready::quiet, Ready::renamed, Ready::marker));

// Calls `after_fault` for each step at which the fault can strike.
void at_every_step(Ready ready, FaultKind kind, std::uint64_t seed, const std::function<void(Drop&)>& after_fault) {
  for (std::uint64_t step = 1; !testing::Test::HasFailure(); ++step) {
    SCOPED_TRACE(fmt::format("step {}, seed {}", step, seed));
    Drop drop(ready, seed);
    drop_files(drop);
    drop.disk.fail_at(drop.disk.steps() + step, {.kind = kind});
    work(drop);
    const bool struck = drop.disk.counts().struck > 0 || drop.disk.power_is_off();
    drop.disk.clear_faults();
    after_fault(drop);
    if (struck) continue;
    EXPECT_GT(step, 15U);
    return;
  }
}

TEST_P(DirectoryCrash, PowerLossAtEveryStep_LosesAndRepeatsNothing) {
  for (const Loss loss : {Loss::drop_all, Loss::keep_names, Loss::keep_bytes}) {
    at_every_step(GetParam(), FaultKind::power_cut, 1, [&](Drop& drop) {
      drop.disk.lose_power(loss);
      expect_recovery(drop);
    });
  }
  for (std::uint64_t seed = 1; seed <= 2; ++seed) {
    at_every_step(GetParam(), FaultKind::power_cut, seed, [&](Drop& drop) {
      drop.disk.lose_power(seed * 1000 + drop.disk.steps());
      expect_recovery(drop);
    });
  }
}

TEST_P(DirectoryCrash, PowerLossAtEveryStepOfTheClaimList_RaisesNoAlert) {
  bool struck = true;
  for (std::uint64_t step = 1; struck && !HasFailure(); ++step) {
    SCOPED_TRACE(step);
    Drop drop(GetParam());
    drop_files(drop);
    drop.state.fail_at(drop.state.steps() + step, {.kind = FaultKind::power_cut});
    drop.gate = [&](std::string_view, std::string_view) {
      return drop.state.power_is_off() ? std::optional(Error{ErrorKind::io, "no power"}) : std::nullopt;
    };
    work(drop);
    struck = drop.state.power_is_off();
    EXPECT_TRUE(struck || step > 8);
    drop.source.reset();
    drop.gate = nullptr;
    drop.state.clear_faults();
    drop.state.lose_power(Loss::drop_all);
    drop.disk.restart_without_power_loss();  // the worst case: every deletion lasts
    expect_recovery(drop);
  }
}

TEST(DirectoryCrashAfterLoss, PowerLossAtEveryStepOfTheNotice_KeepsTheAlert) {
  bool struck = true;
  for (std::uint64_t step = 1; struck && !HasFailure(); ++step) {
    SCOPED_TRACE(step);
    Drop drop(Ready::renamed);
    drop.put("a", "x");
    claim_and_stop(drop, 1);
    drop.disk.erase(".holdfast");
    drop.state.fail_at(drop.state.steps() + step, {.kind = FaultKind::power_cut});
    drop.after(1s);
    struck = drop.state.power_is_off();
    EXPECT_TRUE(struck || step > 8);
    drop.source.reset();
    drop.state.clear_faults();
    drop.state.lose_power(Loss::drop_all);
    drop.after(1s);
    EXPECT_TRUE(has(drop.alerts(), "source_file_lost: a disappeared")) << drop.alerts();
  }
}

TEST_P(DirectoryCrash, KillAtEveryStep_ThenPowerLossAfterTheNextCommit_LosesAndRepeatsNothing) {
  bool killed = true;
  for (std::uint64_t step = 1; killed && !HasFailure(); ++step) {
    SCOPED_TRACE(step);
    Drop drop(GetParam());
    drop_files(drop);
    const std::uint64_t last = drop.disk.steps() + step;
    drop.gate = [&](std::string_view, std::string_view) {
      return drop.disk.steps() < last ? std::nullopt : std::optional(Error{ErrorKind::io, "killed"});
    };
    work(drop);
    killed = drop.disk.steps() == last;
    EXPECT_TRUE(killed || step > 15);
    drop.gate = nullptr;
    drop.disk.restart_without_power_loss();
    drop.start();
    work(drop, 1);
    drop.disk.lose_power(Loss::drop_all);
    expect_recovery(drop);
  }
}

TEST_P(DirectoryCrash, FailedCallAtEveryStep_IsOvercomeWithoutARestart) {
  for (const FaultKind kind : {FaultKind::io, FaultKind::full}) {
    at_every_step(GetParam(), kind, 1, [](Drop& drop) {
      work(drop);
      Files expected = kDropped;
      expected.emplace(kUnsynced, "in the cache");
      EXPECT_TRUE(drop.records() == expected);
      EXPECT_EQ(drop.left(), Texts{});
      EXPECT_EQ(drop.source->status().why + drop.alerts(), "");
    });
  }
}

// --- Real file systems

void write_file(const std::string& path, const std::string& content) {
  stdfs::create_directories(parent_path(path));
  std::ofstream(path, std::ios::binary) << content;
}

TEST(DirectoryOnDisk, LinksAndPipes_AreNeitherFollowedNorDeleted) {
  const TemporaryDirectory directory;
  write_file(directory / "private/secret", "secret");
  write_file(directory / "drop/a", "x");
  stdfs::create_symlink(directory / "private/secret", directory / "drop/file-link");
  stdfs::create_directory_symlink(directory / "private", directory / "drop/directory-link");
  ASSERT_EQ(::mkfifo((directory / "drop/pipe").c_str(), 0600), 0);
  Drop drop(Ready::renamed);
  drop.real_directory = directory / "drop";
  drop.after(0s);
  EXPECT_EQ(drop.records(), (Files{{"a", "x"}}));
  EXPECT_EQ(drop.count("files_skipped"), 3U);

  stdfs::remove_all(directory / "drop/.holdfast");
  stdfs::create_directory_symlink(directory / "private", directory / "drop/.holdfast");
  write_file(directory / "drop/b", "y");
  drop.after(1s);
  EXPECT_EQ(drop.source->status().state, SourceState::held);
  EXPECT_EQ(std::distance(stdfs::directory_iterator(directory / "private"), {}), 1);
}

TEST(DirectoryOnDisk, OldestFileGoesFirst_WithItsOwnTime) {
  const TemporaryDirectory directory;
  const auto fs = open_posix_file_system(directory.path());
  for (const auto& [name, time] : {std::pair("a", 3'000'000'001LL), {"b", -1'500'000'000LL}, {"c", 2'000'000'000LL}}) {
    write_file(directory / name, name);
    ASSERT_TRUE(times_of(**fs).set_modified(name, time).ok());
  }
  Drop drop(Ready::renamed);
  drop.real_directory = directory.path();
  drop.after(0s);
  EXPECT_EQ(drop.order, (Texts{"b", "c", "a"}));
  Files times;
  for (const auto& [key, message] : drop.ledger)
    times.emplace(path_of(message), find_header(message, kModifiedHeader).value_or(""));
  EXPECT_EQ(times, (Files{{"a", "1970-01-01T00:00:03.000000001Z"},
                          {"b", "1969-12-31T23:59:58.500000000Z"},
                          {"c", "1970-01-01T00:00:02.000000000Z"}}));
}

TEST(DirectoryOnDisk, OtherMountBelow_IsReportedAndNotEntered) {
  const TemporaryDirectory directory;
  if (!mount_memory(directory / "card", "size=1m")) GTEST_SKIP() << "mounting needs root";
  write_file(directory / "card/a", "x");
  Drop drop(Ready::renamed);
  drop.real_directory = directory.path();
  drop.after(0s);
  EXPECT_EQ(drop.records(), Files{});
  EXPECT_TRUE(has(drop.alerts(), "cannot enter card") && has(drop.alerts(), "Another mount")) << drop.alerts();
  EXPECT_TRUE(has(why_files_cannot_be_taken(directory.path()).value_or(""), "another mount"));
  EXPECT_EQ(::umount((directory / "card").c_str()), 0);
}

TEST(DirectoryOnDisk, DiskWithoutClaims_CanBeUnmounted) {
  const TemporaryDirectory directory;
  if (!mount_memory(directory / "card", "size=1m")) GTEST_SKIP() << "mounting needs root";
  write_file(directory / "card/drop/a", "x");
  Drop drop(Ready::renamed);
  drop.real_directory = directory / "card/drop";
  drop.after(0s);
  EXPECT_EQ(drop.records().size(), 1U);
  EXPECT_EQ(::umount((directory / "card").c_str()), 0);
  drop.after(1s);
  EXPECT_EQ(drop.source->status().state, SourceState::held);
}

using DirectoryOnFat = testing::TestWithParam<bool>;
INSTANTIATE_TEST_SUITE_P(ExFat, DirectoryOnFat, testing::Bool());

TEST_P(DirectoryOnFat, Card_IsEmptied_AndStaysSound) {
  FatStick stick(GetParam());
  if (!stick.trouble.empty()) GTEST_SKIP() << stick.trouble;
  write_file(stick.path() + "/DCIM/100/IMG_1.JPG", "one");
  write_file(stick.path() + "/DCIM/100/IMG_2.JPG", "two");
  Drop drop(Ready::quiet);
  drop.real_directory = stick.path();
  drop.after(0s);
  drop.after(30s);
  drop.source.reset();
  ASSERT_TRUE(stick.travel());
  drop.after(10min);
  EXPECT_EQ(drop.source->status().why + drop.alerts(), "");
  EXPECT_EQ(drop.records(), (Files{{"DCIM/100/IMG_1.JPG", "one"}, {"DCIM/100/IMG_2.JPG", "two"}}));
  EXPECT_TRUE(stdfs::is_empty(stick.path() + "/DCIM/100"));
  EXPECT_FALSE(*ClaimStore::has_claims(**open_posix_file_system(stick.path())));
  drop.source.reset();
  EXPECT_TRUE(stick.travel());
}

TEST(DirectoryOnDisk, FullCard_IsEmptiedWithTheReserve) {
  const FatStick stick(true);
  if (!stick.trouble.empty()) GTEST_SKIP() << stick.trouble;
  Drop drop(Ready::renamed);
  drop.real_directory = stick.path();
  write_file(stick.path() + "/day/first", "x");
  drop.after(0s);
  write_file(stick.path() + "/day/fills-the-card", std::string(std::size_t{4} << 20, 'x'));
  for (int n = 0; ::mkdir(fmt::format("{}/.filler-{}", stick.path(), n).c_str(), 0700) == 0; ++n) ASSERT_LT(n, 1000);
  drop.after(1s);
  EXPECT_EQ(drop.order, (Texts{"day/first", "day/fills-the-card"})) << drop.source->status().why << drop.alerts();
  EXPECT_TRUE(stdfs::is_empty(stick.path() + "/day"));
}

// --- `holdfast send`

TEST(DirectorySender, Message_BecomesAFileThatTheSourceTakes) {
  for (const Ready ready : {Ready::renamed, Ready::marker}) {
    const TemporaryDirectory directory;
    Drop drop(ready);
    drop.options.directory = drop.real_directory = directory.path();
    drop.options.include = {"north/*.png", "*.jpg"};
    const auto sender = make_directory_sender(drop.options);
    const mode_t mask = ::umask(077);
    const auto sent = sender->send({"files.camera", "", {}, {'1'}});
    ::umask(mask);
    ASSERT_TRUE(sent.ok()) << sent.error().text;
    EXPECT_NE(stdfs::status(sent->reference).permissions() & stdfs::perms::others_read, stdfs::perms::none);
    const OutgoingMessage named{"files.camera", "", {{"holdfast-path", "a.jpg"}}, {'2'}};
    EXPECT_TRUE(sender->send(named).ok());
    EXPECT_FALSE(sender->send(named).ok()) << "it would replace a file that has not been taken";
    drop.after(0s);
    EXPECT_EQ(drop.records(), (Files{{last_name(sent->reference), "1"}, {"a.jpg", "2"}}));
    EXPECT_EQ(std::distance(stdfs::directory_iterator(directory.path()), {}), 1);
  }
}

TEST(DirectorySender, MessageThatAFileCannotCarry_IsRefused) {
  const TemporaryDirectory directory;
  Drop drop(Ready::renamed);
  drop.options.directory = directory.path();
  drop.options.max_record_bytes = 1024;
  const auto sender = make_directory_sender(drop.options);
  const std::vector<OutgoingMessage> messages{{"other", "", {}, {}},
                                              {"files.camera", "id", {}, {}},
                                              {"files.camera", "", {{"X-Camera", "north"}}, {}},
                                              {"files.camera", "", {{"Holdfast-Path", "../a"}}, {}},
                                              {"files.camera", "", {{"Holdfast-Path", "a.tmp"}}, {}},
                                              {"files.camera", "", {}, Bytes(1024)}};
  for (const OutgoingMessage& message : messages) {
    const auto sent = sender->send(message);
    EXPECT_TRUE(!sent.ok() && sent.error().kind == ErrorKind::invalid);
  }
  EXPECT_TRUE(stdfs::is_empty(directory.path()));
}

// --- Configuration

std::string config_with(const std::string& directory, const std::string& more = "") {
  return fmt::format(
      "[appliance]\nsite = \"truck-07\"\nstate_dir = \"/srv/state/holdfast\"\n[spool]\ncredential = \"spool.key\"\n"
      "[[target]]\nname = \"out\"\ntype = \"file\"\ndirectory = \"/srv/out\"\nlayout = \"path\"\n"
      "[[source]]\nname = \"camera\"\ntype = \"directory\"\ndirectory = \"{}\"\n{}\n",
      directory, more);
}

std::string text_of(const std::vector<Finding>& findings) {
  std::string text;
  for (const Finding& finding : findings) text += finding.key + ' ' + finding.text + '\n';
  return text;
}

std::string errors_with(const std::string& directory, const std::string& more = "") {
  return text_of(parse_config(config_with(directory, more), "/srv/settings").errors);
}

TEST(DirectoryConfig, Defaults_AreTheDocumentedOnes) {
  const LoadedConfig loaded = parse_config(config_with("/srv/drop/"));
  ASSERT_EQ(text_of(loaded.errors) + text_of(loaded.warnings), "");
  const SourceConfig& source = loaded.config.sources.at(0);
  EXPECT_EQ(source.subjects, Texts{"files.camera"});
  EXPECT_EQ(source.identity.strategy, Strategy::request);
  EXPECT_EQ(source.factory->address(), "/srv/drop");
}

TEST(DirectoryConfig, InvalidKeys_AreNamed) {
  for (const std::string line :
       {"ready = \"closed\"", "follow = true", "ready = 'quiet'\nfollow = true\nsplit = 'csv'",
        "csv = { delimiter = ';' }", "quiet = 0", "include = []", "include = \".jpg\"", "include = \"**/*.jpg\"",
        "include = \"/srv/*\"", "include = \"*.tmp\"", "subject = \"a.*\"", "identity = \"stream_sequence\"",
        "on_duplicate = \"quarantine\""})
    EXPECT_TRUE(errors_with("/srv/drop", line).starts_with("source." + line.substr(0, line.find(' ')))) << line;
}

TEST(DirectoryConfig, DirectoryThatHoldsOtherFilesOfTheConfiguration_IsRefused) {
  for (const auto& [directory, what] : {std::pair("/srv/out", "target \"out\""),
                                        {"/srv/out/in", "target \"out\""},
                                        {"/srv/state", "state_dir"},
                                        {"/srv/state/holdfast/spool/records", "state_dir"},
                                        {".", "configuration file"},
                                        {"/", "state_dir"}})
    EXPECT_TRUE(has(errors_with(directory), what)) << directory << ": " << errors_with(directory);
  for (const char* directory : {"/srv/out-of-camera", "/srv/state/holdfast/drop", "drop"})
    EXPECT_EQ(errors_with(directory), "") << directory;
}

TEST(DirectoryConfig, AnyFileThatAKeyNames_IsRefusedInTheDirectory) {
  const std::string http = "[[target]]\nname = 'web'\ntype = 'http'\nurl = 'https://hub.example/'\n";
  const std::string nats = "[[target]]\nname = 'hub'\ntype = 'nats'\nurl = 'nats://hub.example'\n";
  const std::string listener = "[[source]]\nname = 'in'\ntype = 'http'\nlisten = '127.0.0.1:8080'\n";
  for (const auto& [keys, key] : std::vector<std::pair<std::string, std::string>>{
           {http + "tls_cert = '/etc/cert'\ntls_key = '/srv/drop/key'", "target.tls_key"},
           {http + "bearer_file = '../drop/below/token'", "target.bearer_file"},
           {http + "header_files = { X-Key = '/srv/drop/key' }", "target.header_files.X-Key"},
           {nats + "user = 'u'\npassword_file = '/srv/drop/password'", "target.password_file"},
           {listener + "token_file = '/srv/drop/tokens'", "source.token_file"}}) {
    const std::string errors = errors_with("/srv/drop", keys);
    EXPECT_TRUE(has(errors, "source.directory contains " + key + " (line ")) << keys << '\n' << errors;
    EXPECT_EQ(errors_with("/srv/dro", keys), "") << keys;
  }
}

TEST(DirectoryConfig, LinksToOrFromTheDirectory_AreRefused_AlsoForTheConfigurationFile) {
  const TemporaryDirectory directory;
  const std::string drop = directory / "drop";
  write_file(drop + "/token", "secret");
  write_file(directory / "etc/token", "secret");
  stdfs::create_directory_symlink(drop, directory / "etc/directory");
  stdfs::create_symlink("../drop/token", directory / "etc/file");
  stdfs::create_symlink("../drop/later", directory / "etc/dangling");
  stdfs::create_symlink("../etc/token", drop + "/outward");
  const auto errors = [&](const std::string& path) {
    return errors_with(
        drop, fmt::format("[[target]]\nname = 'web'\ntype = 'http'\nurl = 'https://hub.example/'\nbearer_file = '{}'",
                          directory / path));
  };
  for (const char* path : {"etc/directory/token", "etc/file", "etc/dangling", "drop/outward"})
    EXPECT_TRUE(has(errors(path), "contains target.bearer_file")) << path;
  EXPECT_EQ(errors("etc/token"), "");

  write_file(drop + "/holdfast.toml", config_with(drop));
  stdfs::create_symlink(drop + "/holdfast.toml", directory / "etc/holdfast.toml");
  LoadedConfig linked = load_config(directory / "etc/holdfast.toml");
  check_drop_links(linked);
  EXPECT_TRUE(has(text_of(linked.errors), "configuration file"));
}

TEST(DirectoryConfig, TextThatOnlyLooksLikeAPath_IsRefusedIfThatFileExists) {
  const TemporaryDirectory directory;
  const std::string keys = fmt::format(
      "[[target]]\nname = 'web'\ntype = 'http'\nurl = 'https://hub.example/'\nheaders = {{ X-From = '{}' }}",
      directory / "a");
  EXPECT_EQ(errors_with(directory.path(), keys), "");
  write_file(directory / "a", "x");
  EXPECT_TRUE(has(errors_with(directory.path(), keys), "contains target.headers.X-From"));
}

TEST(DirectoryConfig, TwoSourcesOnOneDirectory_AreRefused_AlsoThroughALink) {
  const TemporaryDirectory directory;
  stdfs::create_directories(directory / "real/drop");
  stdfs::create_directory_symlink(directory / "real", directory / "link");
  for (const char* second : {"real/drop", "real/drop/below", "real", "link/drop"}) {
    const std::string table =
        fmt::format("[[source]]\nname = \"second\"\ntype = \"directory\"\ndirectory = \"{}\"", directory / second);
    EXPECT_TRUE(has(errors_with(directory / "real/drop", table), "source \"camera\"")) << second;
  }
}

TEST(DirectoryConfig, PathLayout_KeepsBothFilesAsTheyWere_UnlessKeysSayOtherwise) {
  const auto with = [](const std::string& keys) {
    return parse_config(config_with("/srv/drop", "[[target]]\nname = \"second\"\nlayout = \"path\"\n" + keys));
  };
  const std::string file = "type = \"file\"\ndirectory = \"/srv/second\"\n";
  const auto file_options = [&](const std::string& keys) {
    return factory_of<FileTargetFactory>(with(file + keys).config.targets.at(1)).options();
  };
  EXPECT_TRUE(file_options("").keeps_both);
  EXPECT_EQ(file_options("").format, FileFormat::raw);
  EXPECT_FALSE(file_options("on_existing = \"replace\"\nkeep_order = true").keeps_both);
  EXPECT_EQ(file_options("format = \"json\"").format, FileFormat::json);
  const std::string s3 =
      "type = \"s3\"\nendpoint = \"https://s3.example\"\nbucket = \"photos\"\ncredentials_file = \"/etc/s3\"\n";
  EXPECT_TRUE(factory_of<S3TargetFactory>(with(s3).config.targets.at(1)).options().naming.keeps_both);
  EXPECT_TRUE(has(text_of(with(s3 + "compare = false").errors), "would be dropped"));
  EXPECT_EQ(text_of(with(s3 + "compare = false\non_existing = \"replace\"\nkeep_order = true").errors), "");
}

TEST(DirectoryConfig, PathLayoutThatReplaces_RequiresKeepOrder_AndIsRefusedAtAGateway) {
  for (const std::string type : {"type = 'file'\ndirectory = '/srv/second'\n",
                                 "type = 's3'\nendpoint = 'https://s3.example'\nbucket = 'photos'\n"
                                 "credentials_file = '/etc/s3'\n"}) {
    const std::string flat = "[[target]]\nname = 'second'\non_existing = 'replace'\n" + type;
    const std::string by_path = flat + "layout = 'path'\n";
    EXPECT_EQ(errors_with("/srv/drop", flat), "");
    EXPECT_EQ(errors_with("/srv/drop", by_path + "keep_order = true"), "");
    EXPECT_TRUE(has(errors_with("/srv/drop", by_path), "an older file could replace a newer one")) << type;
    const std::string gateway = "[gateway]\nlisten = '127.0.0.1:8443'\nkey_files = '/k'\ndevices = '/d'\n";
    EXPECT_TRUE(has(text_of(parse_gateway_config(gateway + by_path).errors), "an older file")) << type;
  }
}

TEST(DirectoryCheck, MissingDirectory_IsAWarning_AndALinkIsAnError) {
  const TemporaryDirectory directory;
  stdfs::create_directory_symlink(directory.path(), directory / "link");
  const auto check = [](const std::string& path) {
    const SourceConfig source = parse_config(config_with(path)).config.sources.at(0);
    Findings findings;
    source.factory->check_environment(source.lines, findings);
    return text_of(findings.errors()) + '|' + text_of(findings.warnings());
  };
  EXPECT_EQ(check(directory.path()), "|");
  EXPECT_TRUE(check(directory / "missing").starts_with("|source.directory"));
  EXPECT_TRUE(has(check(directory / "link"), "symbolic link; name the directory itself\n|"));
}

TEST(DirectoryCheck, DirectoryThatThePackagedUnitCannotWrite_IsAWarning) {
  const TemporaryDirectory directory;
  const auto warnings = [&](const std::string& drop) {
    write_file(directory / "holdfast.toml", config_with(drop));
    Findings findings;
    check_against_packaged_unit(directory / "holdfast.toml", findings);
    return text_of(findings.warnings());
  };
  EXPECT_TRUE(has(warnings("/var/ftp/camera"), "the packaged unit cannot rename files in /var/ftp/camera"));
  EXPECT_EQ(warnings("/media/no-such-card/DCIM"), "");
}

TEST(BlockedFiles, DeniedAccess_NamesTheMaskThatRsyncLowers) {
  BlockedFiles blocked;
  blocked.note_error("a.jpg", "claim", {ErrorKind::invalid, "Permission denied"});
  const std::string alert = BlockedFiles::alerts({&blocked}, DirectoryOptions()).at(0).text();
  EXPECT_TRUE(has(alert, "mask") && has(alert, "--chmod")) << alert;
}

TEST(DirectoryCheck, ServiceUser_IsTriedInEachSubdirectory) {
  if (::geteuid() != 0) GTEST_SKIP() << "acting as another user takes root";
  const TemporaryDirectory directory;
  const std::string day = directory / "day";
  stdfs::create_directory(day);
  const auto why = [&](mode_t top, mode_t below) {
    EXPECT_EQ(::chmod(directory.path().c_str(), top), 0);
    EXPECT_EQ(::chmod(day.c_str(), below), 0);
    return why_user_cannot_take_files(directory.path(), "nobody").value_or("");
  };
  if (has(why(0777, 0777), directory.path() + ": Permission")) GTEST_SKIP() << "only root can reach $TMPDIR";
  EXPECT_EQ(why(0777, 0777), "");
  EXPECT_TRUE(has(why(0755, 0777), "cannot rename files in " + directory.path() + ": Permission denied"));
  EXPECT_TRUE(has(why(0755, 0777), "`setfacl -R -m u:holdfast:rwX -m d:u:holdfast:rwX " + directory.path() + '`'));
  EXPECT_TRUE(has(why(0777, 0755), "cannot rename files in " + day + ": Permission denied"));
  const TemporaryDirectory etc;
  std::ofstream(etc / "holdfast.toml") << "[[source]]\ntype = 'directory'\ndirectory = '/drop/'\nexclude = ['day/']\n";
  const Texts exclude = configured_paths(etc / "holdfast.toml").at(0).exclude;
  EXPECT_EQ(why_user_cannot_take_files(directory.path(), "nobody", exclude).value_or(""), "");
  EXPECT_TRUE(has(why(0755, 0777), "mask"));
  EXPECT_TRUE(has(why(01777, 0777), "sticky bit"));
}

TEST(DirectoryCheck, UnreadableFollowedDirectory_GetsACommandWithItsQuotedName) {
  if (::geteuid() != 0) GTEST_SKIP() << "acting as another user takes root";
  const TemporaryDirectory parent;
  const auto why = [&](const std::string& name) {
    const std::string directory = parent / name;
    EXPECT_EQ(::mkdir(directory.c_str(), 0700), 0);
    return why_user_cannot_take_files(directory, "nobody", {}, true).value_or("");
  };
  EXPECT_TRUE(has(why("my logs"), "-m u:holdfast:rX -m d:u:holdfast:rX '" + parent.path() + "/my logs'`"));
  EXPECT_TRUE(has(why("\x1b[2J"), "d:u:holdfast:rX DIRECTORY`"));
}

}  // namespace
}  // namespace holdfast
