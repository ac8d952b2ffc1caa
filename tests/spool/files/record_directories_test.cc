// The directories of record files: which there are, what belongs there, when they go.
#include <gtest/gtest.h>

#include "spool/files/record_files.h"
#include "spool/fs/path.h"
#include "tests/support/sim/faulty_file_system.h"
#include "tests/support/sim/spool_world.h"

namespace holdfast {
namespace {

std::size_t count_directories(SpoolWorld& world) {
  std::size_t count = 0;
  EXPECT_TRUE(world.fs
                  .list("records",
                        [&](std::string_view, NameType) {
                          ++count;
                          return true;
                        })
                  .ok());
  return count;
}

// Some records of three lives, each in a directory of its own.
void fill_three(SpoolWorld& world) {
  for (std::uint64_t life = 0; life < 3; ++life) {
    ASSERT_TRUE(world.open());
    ASSERT_TRUE(world.put(life * 10 + 1, 10));
    ASSERT_TRUE(world.close());
  }
  ASSERT_EQ(count_directories(world), 3u);
}

TEST(RecordDirectories, GoWithTheirLastRecord_AndStayGone) {
  for (const SyncMode sync : {SyncMode::automatic, SyncMode::files}) {
    SpoolWorld world;
    world.options.sync = sync;
    fill_three(world);
    ASSERT_TRUE(world.open());
    ASSERT_TRUE(world.settle_down());
    ASSERT_EQ(world.deliver(world.hub, 15), 15);
    ASSERT_TRUE(world.close());
    EXPECT_EQ(count_directories(world), 2u);
    ASSERT_TRUE(world.open());
    ASSERT_EQ(world.deliver(world.hub), 15);
    ASSERT_TRUE(world.close());
    EXPECT_EQ(count_directories(world), 0u);
    world.fs.lose_power(Loss::drop_all);
    EXPECT_EQ(count_directories(world), 0u);
    ASSERT_TRUE(world.open());
    world.expect_promises("without directories");
  }
}

// A commit may be about to put its next file there.
TEST(RecordDirectories, TheNewest_StaysWhileItsLifeLasts) {
  SpoolWorld world;
  world.options.linger = Nanoseconds(0);
  ASSERT_TRUE(world.open());
  ASSERT_TRUE(world.put(1, 10));
  ASSERT_EQ(world.deliver(world.hub), 10);
  ASSERT_TRUE(world.close());
  EXPECT_EQ(world.fs.files("records/").size(), 0u);
  EXPECT_EQ(count_directories(world), 1u);
}

// A flush has made the directory, and not synced its name yet; a commit puts a large record there.
TEST(RecordDirectories, MadeByAFlush_IsOnTheMediumBeforeACommitIntoItIsAcknowledged) {
  SpoolWorld world;
  world.options.sync = SyncMode::files;
  ASSERT_TRUE(world.open());
  ASSERT_TRUE(world.settle_down());
  ASSERT_TRUE(world.put(1, 3));
  world.clock.advance(std::chrono::seconds(2));
  bool taken = false;
  world.fs.observe([&](std::uint64_t, std::string_view verb, std::string_view path) {
    if (taken || verb != "sync" || !path.starts_with("records/")) return;
    taken = true;
    Arrival large = world.message(4);
    large.envelope.payload.resize(100'000, 'y');
    EXPECT_TRUE(world.spool->put_batch(std::vector<Arrival>{large}).ok());
    world.fs.fail_next({FaultKind::power_cut, true, false});
  });
  EXPECT_FALSE(world.settle_down());
  EXPECT_TRUE(taken);
  world.fs.observe({});
  world.forget();
  world.fs.clear_faults();
  world.fs.lose_power(Loss::drop_all);
  ASSERT_TRUE(world.open()) << world.last_error;
  ASSERT_TRUE(world.settle_down());
  EXPECT_EQ(world.due_count(world.hub), 4u);
}

// A cut leaves one that has been emptied, or made and not filled.
TEST(RecordDirectories, ThatAreEmptyAtTheStart_Go) {
  SpoolWorld world;
  fill_three(world);
  world.fs.plant_directory(record_directory(kDirectorySequences));
  ASSERT_TRUE(world.open());
  ASSERT_TRUE(world.settle_down());
  ASSERT_TRUE(world.close());
  EXPECT_EQ(count_directories(world), 3u);
}

// rmdir(2) is not trusted with that: an ext4 of before 2022 removes it with all that is behind the bad block.
TEST(RecordDirectories, OneThatCannotBeRead_IsNeverRemoved) {
  SpoolWorld world;
  fill_three(world);
  const std::string bad = parent_path(world.names().front());
  bool unreadable = false;
  int removed = 0;
  FaultyFileSystem faulty(world.fs, [&](std::string_view verb, std::string_view path) -> std::optional<Error> {
    removed += verb == "remove_directory" && path == bad ? 1 : 0;
    if (!unreadable || verb != "list" || path != bad) return std::nullopt;
    return Error{ErrorKind::out_of_reach, "Input/output error"};
  });
  world.seam = &faulty;
  ASSERT_TRUE(world.open());
  ASSERT_TRUE(world.settle_down());
  unreadable = true;
  ASSERT_EQ(world.deliver(world.hub), 30);
  ASSERT_TRUE(world.close());
  EXPECT_EQ(removed, 0);
  EXPECT_TRUE(world.fs.there(bad));
  EXPECT_EQ(count_directories(world), 1u);
  world.forget();
}

// It was being set aside, and its directory has gone meanwhile: the start puts it back, and does not fail for ever.
TEST(RecordDirectories, ThatIsMissing_IsMadeForWhatComesBack) {
  SpoolWorld world;
  ASSERT_TRUE(world.open());
  ASSERT_TRUE(world.put(1, 1));
  ASSERT_TRUE(world.close());
  ASSERT_TRUE(world.open());
  const RecordSummary record = world.spool->list(0, 1)->front();
  ASSERT_TRUE(world.close());
  world.fs.plant(quarantine_path(record.id, record.sequence), world.fs.bytes(record_path(record.id, record.sequence)));
  world.fs.erase("records");
  ASSERT_TRUE(world.open()) << world.last_error;
  world.expect_promises("a directory that was missing");
}

TEST(RecordDirectories, ACopyInAnothersDirectory_IsNobodysRecord_AndStays) {
  SpoolWorld world;
  fill_three(world);
  const auto files = world.names();
  const std::string copy = parent_path(files.back()) + "/" + last_name(files.front());
  world.fs.plant(copy, world.fs.bytes(files.front()));
  ASSERT_TRUE(world.open());
  ASSERT_TRUE(world.settle_down());
  EXPECT_EQ(world.due_count(world.hub), 30u);
  EXPECT_EQ(world.spool->status().ignored_names, 1u);
  EXPECT_EQ(world.deliver(world.hub), 30);
  ASSERT_TRUE(world.close());
  EXPECT_TRUE(world.fs.there(copy));
}

// Files and index have not been compared yet: the files are asked, and that one is no answer.
TEST(RecordDirectories, ACopyInAnothersDirectory_StandsForNoRecordThatIsGone) {
  SpoolWorld world;
  ASSERT_TRUE(world.open());
  ASSERT_TRUE(world.put(1, 1));
  ASSERT_TRUE(world.close());
  const std::string path = world.names().front();
  const Bytes frame = world.fs.bytes(path);
  for (const char* gone : {"index.sqlite3", "journal", "records"}) world.fs.erase(gone);
  world.fs.plant(record_directory(kDirectorySequences) + "/" + last_name(path), frame);
  ASSERT_TRUE(world.open());
  const auto verdicts = world.spool->put_batch(std::vector<Arrival>{world.message(1)});
  ASSERT_TRUE(verdicts.ok());
  EXPECT_EQ(verdicts->front().kind, VerdictKind::accepted);
}

}  // namespace
}  // namespace holdfast
