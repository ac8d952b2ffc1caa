// A disk on which the spool can never allocate another block, and directories that give their space back.
#include <gtest/gtest.h>

#include "spool/format/manifest.h"
#include "spool/fs/path.h"
#include "tests/spool/engine/pack_world.h"
#include "tests/support/sim/sweep.h"

namespace holdfast {
namespace {

using namespace std::chrono_literals;

// Whatever the spool frees, the other program takes.
void take_every_block(PackWorld& world) {
  world.fs.set_capacity(0, 1'000'000);
}

void expect_settled(PackWorld& world, std::uint64_t records) {
  for (int turn = 0; turn < 1000 && world.deliver(world.hub, 2000) > 0; ++turn) world.wait(kSettlementsWritten);
  EXPECT_EQ(world.delivered.size(), records);
  ASSERT_TRUE(world.remove_names()) << world.last_error;
  world.lose_power(Loss::drop_all);
  ASSERT_TRUE(world.start()) << world.last_error;
  EXPECT_EQ(world.spool->status().in_custody, 0U);
  EXPECT_TRUE(world.fs.files("records/").empty());
  world.expect_losses(0);
}

TEST(TakenDisk, AfterAStopOrAKill_TheSpoolStartsAndSettles) {
  for (const bool packs : {true, false}) {
    for (const bool killed : {false, true}) {
      SCOPED_TRACE(testing::Message() << "packs " << packs << ", killed " << killed);
      PackWorld world;
      world.options.pack = packs;
      world.options.journal_bytes = PackWorld::kLargeJournal;
      ASSERT_TRUE(world.open() && world.put(1, 1500) && world.pass(2s) && world.put(1501, 20));
      ASSERT_TRUE(killed || world.close());
      world.forget();
      world.fs.restart_without_power_loss();
      take_every_block(world);
      ASSERT_TRUE(world.start() && world.restart()) << world.last_error;
      expect_settled(world, 1520);
    }
  }
}

TEST(TakenDisk, ManySettlements_ReuseTheLog) {
  PackWorld world;
  world.fill(100);
  take_every_block(world);
  for (std::uint64_t left = 100; left > 0; --left) {
    ASSERT_TRUE(world.deliver(world.hub, 1) == 1 && world.pass(kSettlementsWritten) && world.pass(1s));
    ASSERT_EQ(world.spool->list(0, 100)->size(), left - 1);
  }
  expect_settled(world, 100);
}

TEST(TakenDisk, ScatteredSettlements_AreWrittenInSmallBatches) {
  PackWorld world;
  world.options.pack = false;
  world.options.journal_bytes = PackWorld::kLargeJournal;
  world.fill(9000);
  take_every_block(world);
  ASSERT_TRUE(world.deliver_if([](std::uint64_t number) { return number % 10 == 0; }) && world.remove_names());
  EXPECT_EQ(world.names().size(), 8100U);
}

// Each run takes a segment for its settlements, and the ledger has no space for the ids of the first.
TEST(TakenDisk, ManyShortRuns_SettleTheJournal) {
  PackWorld world;
  world.streamless = true;
  world.options.journal_bytes = std::uint64_t{64} << 20;
  world.options.linger = 1h;
  ASSERT_TRUE(world.open() && world.pass(2s) && world.maintain(4));
  for (std::uint64_t first = 1; first < 22'000; first += 2000) ASSERT_TRUE(world.put(first, 2000));
  take_every_block(world);
  for (std::uint64_t left = 22'000; left > 0; left -= 2750) {
    ASSERT_TRUE(world.restart()) << world.last_error;
    ASSERT_EQ(world.deliver(world.hub, 2750), 2750);
  }
  ASSERT_TRUE(world.restart());
  expect_settled(world, 22'000);
}

TEST(TakenDisk, StopRightAfterTheLastDelivery_SettlesTheJournal) {
  PackWorld world;
  world.streamless = true;
  world.options.journal_bytes = std::uint64_t{64} << 20;
  world.options.linger = 1h;
  ASSERT_TRUE(world.open() && world.pass(2s) && world.maintain(4));
  for (std::uint64_t first = 1; first < 22'000; first += 2000) ASSERT_TRUE(world.put(first, 2000));
  take_every_block(world);
  ASSERT_EQ(world.deliver(world.hub, 21'900), 21'900);
  // Each of these runs takes a segment for its settlement, until none is free.
  for (int run = 0; run < 6; ++run) ASSERT_TRUE(world.restart() && world.deliver(world.hub, 1) == 1);
  ASSERT_TRUE(world.restart() && world.deliver(world.hub, 100) > 0 && world.restart()) << world.last_error;
  EXPECT_EQ(world.spool->status().in_custody, 0U);
  expect_settled(world, 22'000);
}

TEST(TakenDisk, FaultAtEveryStepOfAStartAndADrain_LosesNothing) {
  PackWorld stopped;
  ASSERT_TRUE(stopped.open() && stopped.put(1, 6) && stopped.pass(2s) && stopped.put(7, 2));
  stopped.forget();
  stopped.fs.restart_without_power_loss();
  take_every_block(stopped);
  const auto run = [](PackWorld& world) {
    return world.start() && world.deliver(world.hub, 3) >= 0 && world.remove_names() && world.close();
  };
  for (const Fault fault : {Fault{}, Fault{FaultKind::io}, Fault{FaultKind::short_write}}) {
    for (std::uint64_t step = 1; !HasFailure(); step += sweep_stride()) {
      SCOPED_TRACE(testing::Message() << "step " << step << ", fault " << static_cast<int>(fault.kind));
      PackWorld world;
      world.copy_from(stopped);
      world.fs.fail_at(world.fs.steps() + step, fault);
      run(world);
      if (world.fs.counts().struck == 0) break;
      // After a failed call, the next run sees bytes that are only in the page cache, and then loses power.
      for (std::uint64_t second = 1; second <= (fault.kind == FaultKind::power_cut || step > 12 ? 1 : 12); ++second) {
        PackWorld next;
        next.copy_from(world);
        next.fs.clear_faults();
        if (fault.kind != FaultKind::power_cut) {
          next.fs.fail_at(next.fs.steps() + (step > 12 ? 12 + step % 30 : second), {});
          run(next);
        }
        next.lose_power(step * 100 + second);
        ASSERT_TRUE(next.start()) << next.last_error;
        EXPECT_EQ(next.spool->status().totals.taken, 8U) << "the index was rebuilt";
        EXPECT_FALSE(next.spool->status().index_was_damaged);
        expect_settled(next, 8);
      }
    }
  }
}

// The first copy is torn on the disk, and looks like the newest in the page cache.
TEST(TakenDisk, ManifestThatIsOnlyInTheCache_IsOverwrittenFirst) {
  PackWorld world;
  world.fill(2);
  ASSERT_TRUE(world.close());
  const auto loaded = load_manifest(world.fs);
  ASSERT_TRUE(loaded.ok());
  world.fs.flip("manifest.0", 40);
  {
    const auto file = world.fs.open("manifest.0", OpenMode::write);
    ASSERT_TRUE((*file)->write_at(0, encode_manifest(loaded->manifest, loaded->generation + 1)).ok());
    world.fs.fail_next({FaultKind::io});
    ASSERT_FALSE((*file)->sync().ok());
  }
  world.fs.restart_without_power_loss();
  take_every_block(world);
  std::vector<std::string> written;
  world.fs.observe([&](std::uint64_t, std::string_view verb, std::string_view path) {
    if (verb == "write" && path.starts_with("manifest.") && path != "manifest.tmp") written.emplace_back(path);
  });
  ASSERT_TRUE(world.open()) << world.last_error;
  world.fs.observe({});
  EXPECT_EQ(written, (std::vector<std::string>{"manifest.0", "manifest.1"}));
}

// Two records are left in a directory that had 600 names.
class ThinnedDirectory : public testing::Test {
 protected:
  static constexpr std::uint64_t kLargeDirectory = 16 << 10;

  void SetUp() override {
    world.fs.set_bytes_per_name(34);
    world.options.journal_bytes = PackWorld::kLargeJournal;
    world.fill(600);
    ASSERT_TRUE(world.deliver_if([](std::uint64_t number) { return number % 300 != 0; }) && world.idle_for_a_day());
    ASSERT_TRUE(world.close());
    world.fs.erase("journal");
    world.options.journal_bytes = std::uint64_t{256} << 10;
    ASSERT_TRUE(world.start() && world.pass(2s) && world.close());
    directory = parent_path(world.path(299));
    ASSERT_GT(world.fs.inspect(directory)->allocated, kLargeDirectory) << "it stays while there is space";
    world.options.limits.max_bytes = 1;
  }

  PackWorld world;
  std::string directory;
};

TEST_F(ThinnedDirectory, WhenSpaceIsShort_Shrinks_AndKeepsItsNames) {
  const std::vector<std::string> names = world.fs.files("records/");
  ASSERT_TRUE(world.open());
  const std::uint64_t before = world.spool->status().disk_bytes;
  ASSERT_TRUE(world.settle_down());
  EXPECT_EQ(world.fs.inspect(directory)->allocated, 4096U);
  EXPECT_EQ(before - world.spool->status().disk_bytes, kLargeDirectory);
  EXPECT_EQ(world.fs.files("records/"), names);
}

TEST_F(ThinnedDirectory, WithAForeignFile_StaysAsItIs) {
  world.fs.plant(directory + "/notes.txt", {});
  ASSERT_TRUE(world.start());
  EXPECT_GT(world.fs.inspect(directory)->allocated, kLargeDirectory);
  EXPECT_TRUE(world.fs.there(directory + "/notes.txt"));
}

TEST_F(ThinnedDirectory, FaultAtEveryStep_KeepsEachName) {
  const std::vector<std::string> names = world.fs.files("records/");
  world.fs.set_type("older", true, false);
  for (const Fault fault : {Fault{}, Fault{FaultKind::full}}) {
    for (std::uint64_t step = 1; !HasFailure(); step += sweep_stride()) {
      PackWorld cut;
      cut.copy_from(world);
      ASSERT_TRUE(cut.open());
      cut.fs.fail_at(cut.fs.steps() + step, fault);
      cut.settle_down();
      if (cut.fs.counts().struck == 0) break;
      for (std::uint64_t seed = 0; seed < 8; ++seed) {
        SCOPED_TRACE(testing::Message() << "step " << step << ", seed " << seed << '\n' << cut.fs.trace());
        PackWorld after;
        after.copy_from(cut);
        after.lose_power(step * 100 + seed);
        ASSERT_TRUE(after.start()) << after.last_error;
        EXPECT_EQ(after.fs.files("records/"), names);
        EXPECT_EQ(after.spool->status().relinked_names, 0U);
        EXPECT_EQ(after.queued(), (PackWorld::Numbers{300, 600}));
      }
    }
  }
}

TEST(ManyRuns, Start_ListsTheDirectoriesAFewTimes_NotOnceForEach) {
  PackWorld world;
  for (std::uint64_t run = 1; run <= 30; ++run) ASSERT_TRUE(world.open() && world.put(run, 1) && world.close());
  int listings = 0;
  world.fs.count_reads(true);
  world.fs.observe([&](std::uint64_t, std::string_view verb, std::string_view path) {
    listings += verb == "list" && path == "records" ? 1 : 0;
  });
  ASSERT_TRUE(world.start() && world.spool->audit()->balanced());
  world.fs.observe({});
  EXPECT_LT(listings, 10);
}

}  // namespace
}  // namespace holdfast
