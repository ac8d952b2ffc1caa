// Settlements and unlinks are written in batches (R190 to R196), as are flushes and evictions (R210 to R212):
// what that saves, and what must not wait.
#include <gtest/gtest.h>

#include <algorithm>

#include "tests/support/sim/faulty_file_system.h"
#include "tests/support/sim/spool_world.h"

namespace holdfast {
namespace {

using namespace std::chrono_literals;

class WearWorld : public SpoolWorld {
 public:
  WearWorld() {
    options.pack = true;
    options.journal_bytes = std::uint64_t{1} << 20;
  }

  // Leaves so many records in files, and no other work.
  bool fill(std::uint64_t records) {
    return open() && put(1, records) && close() && open() && settle_down() && wait(2s);
  }
  bool wait(Nanoseconds time) {
    clock.advance(time);
    return settle_down();
  }
  bool delivers(TargetNumber target, int records) {
    return deliver(target, static_cast<std::size_t>(records)) == records && settle_down();
  }
  // Sixteen records a second.
  bool drains_slowly(int records) {
    for (int record = 0; record < records; ++record) {
      if (deliver(hub, 1) != 1 || !wait(62'500us)) return false;
    }
    return true;
  }
  bool survives_power_loss() {
    fs.lose_power(Loss::drop_all);
    forget();
    return open() && settle_down();
  }
  std::uint64_t syncs() const {
    const StepCounts counts = fs.counts();
    return counts.file_syncs + counts.directory_syncs + counts.whole_syncs;
  }
  std::ptrdiff_t name_count() const {
    return std::ranges::count_if(fs.files("records/"),
                                 [](const std::string& path) { return !path.ends_with(".pack"); });
  }
};

TEST(SpoolWear, SlowDrain_SyncsEveryFourSeconds) {
  WearWorld world;
  ASSERT_TRUE(world.fill(1100));
  const std::uint64_t syncs = world.syncs(), bytes = world.fs.counts().bytes_written;
  ASSERT_TRUE(world.drains_slowly(1099));
  EXPECT_GE(world.syncs() - syncs, 17U);
  EXPECT_LE(world.syncs() - syncs, 20U);
  ASSERT_TRUE(world.drains_slowly(1) && world.close());
  EXPECT_LE((world.fs.counts().bytes_written - bytes) / 1100, 2000U);
}

// Sixty commits nearly fill a segment.
TEST(SpoolWear, OneMessageASecond_CostsOneBlockAndOneSyncEach) {
  WearWorld world;
  ASSERT_TRUE(world.open() && world.put(1, 1) && world.delivers(world.hub, 1) && world.wait(1s));
  std::uint64_t steps = 0;
  world.fs.observe([&steps](std::uint64_t, std::string_view, std::string_view path) {
    if (path.starts_with("journal/0.") || path.starts_with("index") || path.starts_with("records")) ++steps;
  });
  for (std::uint64_t number = 2; number <= 61; ++number) {
    const std::uint64_t bytes = world.fs.counts().bytes_written;
    EXPECT_TRUE(world.put(number, 1));
    EXPECT_EQ(world.fs.counts().bytes_written - bytes, 4096U);
    EXPECT_TRUE(world.delivers(world.hub, 1) && world.wait(500ms) && world.wait(500ms));
  }
  world.fs.observe({});
  EXPECT_EQ(steps, 2U * 60U);
}

TEST(SpoolWear, WhileABatchWaits_NothingIsWritten_AndRoundsAreNoMoreFrequent) {
  WearWorld world;
  ASSERT_TRUE(world.fill(20));
  const Nanoseconds pause = *world.spool->maintain();
  const std::uint64_t before = world.fs.steps();
  ASSERT_TRUE(world.delivers(world.hub, 5) && world.wait(3999ms));
  EXPECT_EQ(*world.spool->maintain(), pause);
  EXPECT_EQ(world.fs.steps(), before);
  ASSERT_TRUE(world.wait(1ms));
  const std::uint64_t written = world.fs.steps();
  EXPECT_GT(written, before);
  ASSERT_TRUE(world.wait(1min));
  EXPECT_EQ(*world.spool->maintain(), pause);
  EXPECT_EQ(world.fs.steps(), written);
}

TEST(SpoolWear, FullBatchOfSettlements_IsWrittenAtOnce) {
  WearWorld world;
  ASSERT_TRUE(world.fill(1100));
  const std::uint64_t steps = world.fs.steps();
  ASSERT_TRUE(world.delivers(world.hub, 1023));
  EXPECT_EQ(world.fs.steps(), steps);
  ASSERT_TRUE(world.delivers(world.hub, 1) && world.survives_power_loss());
  EXPECT_EQ(world.due_count(world.hub), 76U);
}

void expect_few_repeats_after_power_loss(WearWorld& world, int delivered) {
  ASSERT_TRUE(world.drains_slowly(delivered) && world.survives_power_loss()) << world.last_error;
  const int repeats = static_cast<int>(world.due_count(world.hub)) - (200 - delivered);
  EXPECT_GE(repeats, 0);
  EXPECT_LE(repeats, 4 * 16) << "the fifth second is for a late round";
  world.expect_promises("after " + std::to_string(delivered));
}

TEST(SpoolWear, PowerLoss_RepeatsAtMostFiveSeconds_AndLosesNothing) {
  for (const int delivered : {63, 65, 127, 199}) {
    WearWorld in_files, in_journal;
    ASSERT_TRUE(in_files.fill(200));
    expect_few_repeats_after_power_loss(in_files, delivered);
    in_journal.options.linger = 1h;
    ASSERT_TRUE(in_journal.open() && in_journal.put(1, 200));
    expect_few_repeats_after_power_loss(in_journal, delivered);
  }
}

TEST(SpoolWear, PowerLossWhileAnotherTargetIsDown_RepeatsAtMostFiveSeconds) {
  WearWorld slow, fast;
  slow.two_targets = fast.two_targets = true;
  ASSERT_TRUE(slow.fill(200));
  expect_few_repeats_after_power_loss(slow, 150);
  ASSERT_TRUE(fast.fill(20) && fast.delivers(fast.hub, 20) && fast.wait(4s) && fast.survives_power_loss());
  EXPECT_EQ(fast.due_count(fast.hub), 0U);
  EXPECT_EQ(fast.due_count(fast.shore), 20U);
}

TEST(SpoolWear, EndOfTheBacklog_IsWrittenAndUnlinkedAtOnce) {
  WearWorld world;
  ASSERT_TRUE(world.fill(20) && world.delivers(world.hub, 20));
  EXPECT_EQ(world.name_count(), 0);
  ASSERT_TRUE(world.survives_power_loss());
  EXPECT_EQ(world.due_count(world.hub), 0U);
}

TEST(SpoolWear, Stop_WritesAndUnlinksWhatWaits) {
  WearWorld world;
  ASSERT_TRUE(world.fill(20) && world.delivers(world.hub, 5) && world.close());
  EXPECT_EQ(world.name_count(), 15);
  ASSERT_TRUE(world.survives_power_loss());
  EXPECT_EQ(world.due_count(world.hub), 15U);
}

TEST(SpoolWear, Rejection_DoesNotWaitForTheBatchOfAnotherTarget) {
  WearWorld world;
  world.two_targets = true;
  ASSERT_TRUE(world.fill(20));
  const auto rejects = [&] { return world.deliver(world.hub, 1, Fate::rejected) == 1 && world.settle_down(); };
  ASSERT_TRUE(rejects() && world.delivers(world.shore, 1));
  EXPECT_EQ(world.spool->status().quarantined, 1U);
  ASSERT_TRUE(world.delivers(world.shore, 1) && rejects());
  EXPECT_EQ(world.spool->status().quarantined, 2U);
}

TEST(SpoolWear, NearALimit_NothingWaits) {
  WearWorld records, bytes;
  records.options.limits.max_records = 100;
  ASSERT_TRUE(records.fill(20) && bytes.fill(20));
  bytes.fs.set_capacity(bytes.spool->status().disk_bytes + (std::uint64_t{2} << 20), 100'000);
  for (WearWorld* world : {&records, &bytes}) {
    ASSERT_TRUE(world->delivers(world->hub, 5));
    EXPECT_FALSE(world->spool->pressure().paused());
    EXPECT_EQ(world->name_count(), 15);
  }
}

TEST(SpoolWear, Names_WaitTenMinutes) {
  WearWorld world;
  ASSERT_TRUE(world.fill(20));
  for (const int before : {20, 15}) {
    ASSERT_TRUE(world.delivers(world.hub, 3) && world.wait(4s));
    ASSERT_TRUE(world.delivers(world.hub, 2) && world.wait(599s));
    EXPECT_EQ(world.name_count(), before);
    ASSERT_TRUE(world.wait(1s));
    EXPECT_EQ(world.name_count(), before - 5);
  }
}

TEST(SpoolWear, Names_GoWhenABatchIsFull) {
  WearWorld world;
  world.options.journal_bytes = std::uint64_t{16} << 20;  // one flush, so that no record is left without neighbours
  ASSERT_TRUE(world.fill(4200) && world.delivers(world.hub, 4095) && world.wait(4s));
  EXPECT_EQ(world.name_count(), 4200);
  ASSERT_TRUE(world.delivers(world.hub, 1) && world.wait(4s));
  EXPECT_EQ(world.name_count(), 104);
}

TEST(SpoolWear, LoneRecord_IsUnlinkedWithItsSettlement) {
  WearWorld world;
  world.options.pack = false;
  ASSERT_TRUE(world.fill(20) && world.delivers(world.hub, 5) && world.wait(4s));
  EXPECT_EQ(world.name_count(), 15);
}

TEST(SpoolWear, Status_CountsWaitingSettlements_WithoutWriting) {
  WearWorld world;
  world.two_targets = true;
  ASSERT_TRUE(world.fill(30));
  DueCursor cursor;
  const auto due = world.spool->due(world.shore, Drain::fifo, cursor, 30, std::size_t{1} << 20);
  ASSERT_TRUE(due.ok());
  std::vector<Settlement> scattered;
  for (const std::size_t place : {25U, 2U, 0U, 2U, 9U})
    scattered.push_back({due->at(place).sequence, Fate::delivered, Reason::none, {}});
  const std::uint64_t steps = world.fs.steps();
  ASSERT_TRUE(world.spool->settle(world.shore, scattered).ok() && world.delivers(world.hub, 10));
  const SpoolStatus waiting = world.spool->status();
  EXPECT_EQ(*world.spool->oldest_due(world.hub), due->at(10).sequence);
  EXPECT_EQ(world.fs.steps(), steps);
  ASSERT_TRUE(world.wait(4s));
  const SpoolStatus written = world.spool->status();
  for (const SpoolStatus& status : {waiting, written}) {
    EXPECT_EQ(status.totals.delivered, 3U);
    EXPECT_EQ(status.in_custody, 27U);
    EXPECT_EQ(status.in_files, 27U);
    EXPECT_EQ(status.targets.at(0).waiting_records, 20U);
    EXPECT_EQ(status.targets.at(1).waiting_records, 26U);
    EXPECT_EQ(status.targets.at(1).settling_records, 0U);
  }
  EXPECT_EQ(waiting.targets.at(1).waiting_bytes, written.targets.at(1).waiting_bytes);
}

TEST(SpoolWear, OperatorCommands_SeeWaitingSettlements) {
  WearWorld world;
  ASSERT_TRUE(world.fill(20) && world.delivers(world.hub, 5));
  EXPECT_EQ(world.spool->list(0, 100)->size(), 15U);
  ASSERT_TRUE(world.delivers(world.hub, 5));
  const auto audit = world.spool->audit();
  ASSERT_TRUE(audit.ok() && audit->balanced());
  EXPECT_EQ(audit->delivered, 10U);
  ASSERT_TRUE(world.delivers(world.hub, 5));
  RecordFilter all;
  all.everything = true;
  EXPECT_EQ(*world.spool->discard(all, false), 5U);
  EXPECT_EQ(world.spool->status().totals.delivered, 15U);
}

TEST(SpoolWear, AuditAndSync_MakeSettlementsDurable) {
  for (const bool by_audit : {true, false}) {
    WearWorld world;
    ASSERT_TRUE(world.open() && world.put(1, 20) && world.delivers(world.hub, 5));
    ASSERT_TRUE(by_audit ? world.spool->audit().ok() : world.spool->sync_settlements().ok());
    ASSERT_TRUE(world.survives_power_loss());
    EXPECT_EQ(world.due_count(world.hub), 15U);
  }
}

TEST(FlushTiming, SlowTarget_LeavesNoRecordWithoutANameForTenMinutes) {
  WearWorld world;
  world.options.pack_wait = SpoolOptions().pack_wait;
  world.options.linger = 20s;
  ASSERT_TRUE(world.open() && world.put(1, 100));
  for (int second = 0; second < 600; second += 10) {
    ASSERT_EQ(world.name_count(), 0) << second;
    ASSERT_TRUE(second != 300 || world.put(101, 10));
    ASSERT_TRUE(world.delivers(world.hub, 1) && world.wait(10s));
  }
  EXPECT_EQ(world.name_count(), 50);
  EXPECT_EQ(world.spool->status().in_journal, 0U);
  world.expect_promises("flushed by age");
}

TEST(FlushTiming, NearALimit_RecordsDoNotWaitForAFullPack) {
  WearWorld world;
  world.options.pack_wait = SpoolOptions().pack_wait;
  ASSERT_TRUE(world.open() && world.put(1, 500) && world.wait(5s) && world.maintain(4));
  EXPECT_EQ(world.name_count(), 0);
  world.fs.set_capacity(world.spool->status().disk_bytes + (std::uint64_t{2} << 20), 100'000);
  ASSERT_TRUE(world.wait(1s));
  EXPECT_EQ(world.name_count(), 500);
}

// Ten pairs of interleaved packs, each with 20 records of 10 KB that compress well.
void fill_with_interleaved_packs(WearWorld& world) {
  world.options.journal_bytes = std::uint64_t{4} << 20;
  world.options.evict = {2, 3};
  world.fs.set_capacity(std::uint64_t{1} << 30, 100'000);
  ASSERT_TRUE(world.open());
  for (std::uint64_t first = 0; first < 400; first += 40) {
    std::vector<Arrival> arrivals;
    for (std::uint64_t number = first; number < first + 40; ++number) {
      Arrival& arrival = arrivals.emplace_back(world.message(number + 1));
      arrival.envelope.payload.resize(10'000, 'x');
      arrival.priority = world.options.evict.at(number % 2);
    }
    ASSERT_TRUE(world.spool->put_batch(arrivals).ok() && world.wait(2s));
  }
}

TEST(PackEviction, ForSpace_TakesWholePacks_OldestFirst) {
  WearWorld world;
  world.options.limits.min_free_inodes_percent = 50;
  fill_with_interleaved_packs(world);
  const SpaceInfo space = *world.fs.space();
  // One inode is missing, and eviction adds two margins of one.
  world.fs.set_capacity(std::uint64_t{1} << 30, 2 * (space.total_inodes - space.free_inodes - 1));
  ASSERT_TRUE(world.wait(1s) && world.wait(1s));
  EXPECT_FALSE(world.spool->pressure().paused());
  EXPECT_EQ(world.spool->status().totals.evicted, 60U);
  ASSERT_EQ(world.deliver(world.hub), 340);
  for (std::uint64_t number = 1; number <= 80; ++number)
    EXPECT_EQ(world.delivered.contains(number), number > 40 && number % 2 == 0) << number;
}

TEST(PackEviction, ShortageBeyondTheStoredSize_CostsNoRecord) {
  WearWorld world;
  world.options.limits.min_free_bytes = std::uint64_t{20} << 20;
  fill_with_interleaved_packs(world);
  EXPECT_NEAR(static_cast<double>(world.spool->status().stored_record_bytes), 1100, 300);
  world.fs.set_capacity(world.spool->status().disk_bytes + (std::uint64_t{18} << 20), 100'000);
  ASSERT_TRUE(world.wait(1s) && world.wait(1s));
  EXPECT_EQ(world.spool->pressure().kind, PressureKind::disk_bytes);
  EXPECT_EQ(world.spool->status().totals.evicted, 0U);
}

constexpr std::uint64_t kLargeDirectoryBytes = std::uint64_t{8} << 20;

// Each run has a directory of its own.
TEST(PackEviction, LoweredLimit_CountsOnTheDirectories_WhichEmptyOrShrink) {
  for (const bool each_is_kept : {false, true}) {
    WearWorld world;
    world.fs.set_bytes_per_name(kLargeDirectoryBytes / 20);
    for (std::uint64_t first = 1; first < 400; first += 100) {
      ASSERT_TRUE(world.open() && world.put(first, 20) && world.wait(2s));
      Arrival kept = world.message(first + 20);
      kept.priority = 0;
      ASSERT_TRUE(!each_is_kept || world.spool->put_batch({&kept, 1}).ok());
      ASSERT_TRUE(world.close());
    }
    ASSERT_TRUE(world.open() && world.wait(2s));
    world.options.limits.max_bytes = world.spool->status().disk_bytes - kLargeDirectoryBytes / 2;
    world.options.evict = {kNormalPriority};
    ASSERT_TRUE(world.close() && world.open() && world.wait(2s) && world.wait(2s));
    EXPECT_FALSE(world.spool->pressure().paused());
    EXPECT_GT(world.spool->status().totals.evicted, 0U);
    EXPECT_GE(world.spool->status().in_custody, each_is_kept ? 4U : 0U);
  }
}

}  // namespace
}  // namespace holdfast
