// The overlay file system, and a spool that is read through it.
#include "spool/spool_view.h"

#include <gtest/gtest.h>

#include <algorithm>
#include <array>
#include <random>

#include "spool/fs/block_store.h"
#include "spool/fs/overlay_file_system.h"
#include "tests/support/sim/spool_world.h"

namespace holdfast {
namespace {

using namespace std::chrono_literals;

constexpr std::size_t kPageSize = BlockStore::kBlockSize;

// Every path beneath `directory`, with its content.
void collect_tree(FileSystem& fs, const std::string& directory, std::map<std::string, Bytes>& tree) {
  std::map<std::string, NameType> names;
  const std::string prefix = directory.empty() ? "" : directory + '/';
  const auto listed = fs.list(directory, [&](std::string_view name, NameType type) {
    EXPECT_TRUE(names.emplace(prefix + std::string(name), type).second) << name;
    return true;
  });
  ASSERT_TRUE(listed.ok());
  for (const auto& [path, type] : names) {
    tree[path] = type == NameType::file ? *read_file(fs, path, 1U << 20) : Bytes();
    if (type == NameType::directory) collect_tree(fs, path, tree);
  }
}

std::map<std::string, Bytes> tree_of(FileSystem& fs) {
  std::map<std::string, Bytes> tree;
  collect_tree(fs, "", tree);
  return tree;
}

Result<void> change_at_random(FileSystem& fs, std::uint32_t seed) {
  std::mt19937 random(seed);
  const std::string directory = random() % 2 == 0 ? "old" : "new";
  const std::string name(1, static_cast<char>('a' + random() % 3)), other(1, static_cast<char>('a' + random() % 3));
  const std::string path = directory + '/' + name;
  const std::size_t offset = random() % 4 * kPageSize + (random() % 2 == 0 ? 0 : random() % kPageSize);
  const auto action = random() % 10;
  if (action == 0) return random() % 2 == 0 ? fs.make_directory(directory) : fs.remove_directory(directory);
  if (action <= 2) return fs.remove(path);
  if (action == 3 && name != other)
    return fs.rename(path, "old/" + other, random() % 2 == 0 ? Rename::replace : Rename::no_replace);
  if (action == 4 && name != other) {
    const auto opened = fs.open_directory(directory);
    return opened ? (*opened)->link(name, "link") : opened.error();
  }
  if (action == 5) return fs.remove(directory + "/link");
  const auto file = fs.open(path, std::array{OpenMode::write, OpenMode::create, OpenMode::create_new}.at(random() % 3));
  if (!file) return file.error();
  if (action == 6) return (*file)->truncate(offset);
  return (*file)->write_at(offset, Bytes(1 + random() % (2 * kPageSize), static_cast<std::uint8_t>(seed)));
}

TEST(Overlay, RandomChanges_MatchAWritableCopy_AndNeverReachTheDisk) {
  for (std::uint32_t seed = 0; seed < 20 && !HasFailure(); ++seed) {
    SimulatedFileSystem disk;
    disk.plant("old/a", Bytes(3 * kPageSize + 100, 1));
    disk.plant("old/b", Bytes(10, 2));
    const auto copy = disk.copy();
    const auto overlay = make_overlay_file_system(disk, open_scratch_file(), {.memory_bytes = 2 * kPageSize});
    for (std::uint32_t step = seed * 1000; step < seed * 1000 + 60 && !HasFailure(); ++step) {
      const Result<void> got = change_at_random(*overlay, step), expected = change_at_random(*copy, step);
      EXPECT_EQ(got.ok(), expected.ok()) << "seed " << step;
      EXPECT_TRUE(tree_of(*overlay) == tree_of(*copy)) << "seed " << step;
    }
    EXPECT_EQ(disk.steps(), 0U);
  }
}

TEST(Overlay, BeyondItsLimits_FailsWithIo_AndReusesFreedBlocks) {
  SimulatedFileSystem disk;
  const auto overlay = make_overlay_file_system(disk, nullptr, {.memory_bytes = 2 * kPageSize, .names = 2});
  const auto fill = [&](const char* path, std::size_t bytes) {
    return (*overlay->open(path, OpenMode::create))->write_at(0, Bytes(bytes, 1));
  };
  ASSERT_TRUE(fill("a", 2 * kPageSize).ok());
  const Error refused = fill("b", 1).error();
  EXPECT_EQ(refused.kind, ErrorKind::io);
  EXPECT_NE(refused.text.find("TMPDIR"), std::string::npos);
  ASSERT_TRUE(overlay->remove("a").ok());
  EXPECT_TRUE(fill("b", 2 * kPageSize).ok());
  EXPECT_EQ(overlay->open("c", OpenMode::create).error().kind, ErrorKind::io);
}

// After a kill: messages 1 to 30 are in files with rows in the WAL, and 31 to 40 only in the journal.
class SpoolView : public testing::Test {
 protected:
  void SetUp() override {
    ASSERT_TRUE(world.open() && world.put(1, 20) && world.close() && world.open() && world.put(21, 10));
    world.clock.advance(2s);
    ASSERT_TRUE(world.settle_down() && world.put(31, 10));
    world.forget();
    world.fs.restart_without_power_loss();
    ASSERT_FALSE(world.fs.bytes("index.sqlite3-wal").empty());
  }
  void TearDown() override { world.forget(); }

  // Reads every listed record. A memory limit of eight blocks makes the overlay use its scratch file.
  void read_view() {
    world.fs.set_read_only(true);
    const std::uint64_t steps = world.fs.steps();
    overlay = make_overlay_file_system(world.fs, open_scratch_file(), {.memory_bytes = 8 * kPageSize});
    world.seam = overlay.get();
    ASSERT_TRUE(skip_unreadable_journal(*overlay).ok());
    ASSERT_TRUE(world.open()) << world.last_error;
    ASSERT_TRUE(world.spool->update_index(Spool::FileScan::always).ok());
    for (const RecordSummary& record : *world.spool->list(0, 100)) {
      const ReadRecord read = *world.spool->read(record);
      if (const auto* opened = std::get_if<OpenedRecord>(&read)) {
        numbers.push_back(message_number(opened->body.envelope));
      } else {
        failures.push_back(std::get<ReadFailure>(read));
      }
    }
    audit = *world.spool->audit();
    EXPECT_EQ(world.fs.steps(), steps) << world.fs.trace();
  }

  void expect_every_record() {
    ASSERT_NO_FATAL_FAILURE(read_view());
    ASSERT_EQ(numbers.size(), 40U);
    for (std::size_t i = 0; i < numbers.size(); ++i) EXPECT_EQ(numbers[i], i + 1);
  }

  SpoolWorld world;
  std::unique_ptr<FileSystem> overlay;
  std::vector<std::uint64_t> numbers;
  std::vector<ReadFailure> failures;
  AuditReport audit;
};

TEST_F(SpoolView, AfterAKill_HasEveryRecord) {
  expect_every_record();
  EXPECT_TRUE(audit.balanced());
}

TEST_F(SpoolView, WithoutAnIndex_HasEveryRecord) {
  world.fs.erase("index.sqlite3");
  expect_every_record();
  EXPECT_TRUE(audit.balanced());
}

TEST_F(SpoolView, AfterAnInterruptedRebuild_HasEveryRecord) {
  for (const char* path : {"index.sqlite3", "index.sqlite3-wal", "journal"}) world.fs.erase(path);
  ASSERT_TRUE(world.open() && world.put(31, 10));
  world.forget();
  expect_every_record();
}

TEST_F(SpoolView, BeyondItsLimits_EvictsNothing) {
  world.options.limits.max_records = 5;
  world.options.evict = {kNormalPriority};
  expect_every_record();
}

TEST_F(SpoolView, DeletedFiles_AreReportedAsMissing_UnlessTheJournalHasThem) {
  for (const std::string& path : world.fs.files("records/")) world.fs.erase(path);
  read_view();
  EXPECT_EQ(numbers.size(), 20U);
  EXPECT_EQ(failures, std::vector(20, ReadFailure::missing));
}

TEST_F(SpoolView, UnreadableJournal_DoesNotHideTheRecordFiles) {
  for (const std::string& path : world.fs.files("journal/")) {
    const std::size_t size = world.fs.bytes(path).size();
    for (std::size_t offset = 0; offset < size; offset += kPageSize) world.fs.set_bad_block(path, offset);
  }
  read_view();
  EXPECT_EQ(numbers.size(), 30U);
  EXPECT_GT(audit.lost, 0U);
}

}  // namespace
}  // namespace holdfast
