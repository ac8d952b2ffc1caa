// What a rebuild of the index finds when other parts of the spool are damaged too, and what it must not bring back.
#include <fmt/format.h>
#include <gtest/gtest.h>

#include <random>

#include "spool/format/inventory.h"
#include "spool/fs/path.h"
#include "tests/spool/engine/pack_world.h"
#include "tests/support/sim/sweep.h"

namespace holdfast {
namespace {

using namespace std::chrono_literals;

constexpr std::uint64_t kBlockBytes = 4096;

void damage_index(PackWorld& world) {
  world.fs.overwrite("index.sqlite3", 0, Bytes(4 * kBlockBytes, 0xa5));
  world.may_repeat = true;
}

RecordFilter every_seventh() {
  RecordFilter filter;
  filter.subject = fmt::format("telemetry.{}.0", kMarker);
  return filter;
}

PackWorld::Numbers without_every_seventh(std::uint64_t last) {
  PackWorld::Numbers rest = PackWorld::range(1, last);
  std::erase_if(rest, [](std::uint64_t number) { return number % 7 == 0; });
  return rest;
}

// Three runs have each left a directory: a pack of four chunks, a small pack, and a lone record.
class PairOfDamage : public testing::Test {
 protected:
  static constexpr std::uint64_t kInLargePack = 64, kRecords = 70;

  void SetUp() override {
    const std::uint64_t small_journal = std::exchange(world.options.journal_bytes, PackWorld::kLargeJournal);
    world.noise_bytes = 4000;
    ASSERT_TRUE(world.open() && world.put(1, kInLargePack) && world.restart() && world.put(65, 5) && world.restart());
    ASSERT_TRUE(world.put(70, 1) && world.restart());
    world.records = *world.spool->list(0, kRecords);
    ASSERT_TRUE(world.close());
    world.fs.erase("journal");
    world.options.journal_bytes = small_journal;
    ASSERT_EQ(world.packs().size(), 2U);
    large_pack = world.packs().front();
  }

  // Each record arrives or is counted, and it is counted once.
  static void expect_rebuild(PackWorld& damaged, std::uint64_t least_lost, std::uint64_t most_lost) {
    damage_index(damaged);
    ASSERT_TRUE(damaged.start()) << damaged.last_error;
    EXPECT_TRUE(damaged.spool->status().index_was_damaged);
    damaged.drain();
    const std::uint64_t lost = kRecords - damaged.delivered.size();
    EXPECT_GE(lost, least_lost);
    EXPECT_LE(lost, most_lost);
    EXPECT_EQ(damaged.has_notice("LOST"), lost > 0);
    ASSERT_TRUE(damaged.restart());
    EXPECT_FALSE(damaged.spool->status().index_was_damaged);
    damaged.expect_losses(lost);
  }

  PackWorld world;
  std::string large_pack;
};

TEST_F(PairOfDamage, Rebuild_ShowsInTheStatus_UntilEachRecordIsFoundOrLost_AlsoAfterARestart) {
  world.fs.erase(parent_path(large_pack));
  damage_index(world);
  ASSERT_TRUE(world.open());
  EXPECT_TRUE(world.spool->status().rebuilding);
  ASSERT_TRUE(world.close() && world.open());
  ASSERT_TRUE(world.spool->status().rebuilding);
  SiteCensus census;
  EXPECT_FALSE(world.spool->count_by_site(census).ok());
  for (int round = 0; round < 100 && world.spool->status().rebuilding; ++round) ASSERT_TRUE(world.maintain());
  EXPECT_EQ(world.spool->status().in_custody, kRecords - kInLargePack);
  EXPECT_EQ(world.spool->status().totals.lost, kInLargePack);
  EXPECT_TRUE(world.spool->count_by_site(census).ok());

  ASSERT_TRUE(world.close() && world.open());
  EXPECT_TRUE(world.spool->status().reconciling);
  EXPECT_FALSE(world.spool->status().rebuilding);
}

TEST_F(PairOfDamage, Rebuild_IsFinishedByACommand_WithoutMaintenance) {
  world.fs.erase(parent_path(large_pack));
  damage_index(world);
  ASSERT_TRUE(world.open() && world.spool->update_index(Spool::FileScan::after_rebuild).ok());
  ASSERT_TRUE(world.close() && world.open());
  EXPECT_FALSE(world.spool->status().rebuilding);
  EXPECT_EQ(world.spool->status().totals.lost, kInLargePack);
}

TEST_F(PairOfDamage, IndexAndShortNames_LoseNothing_AndTheNamesReturn) {
  const std::vector<std::string> before = world.fs.files("records/");
  for (std::size_t record = 20; record < 69; ++record) world.fs.erase(world.path(record));
  damage_index(world);
  ASSERT_TRUE(world.start() && world.close());
  EXPECT_EQ(world.fs.files("records/"), before);
  expect_rebuild(world, 0, 0);
}

TEST_F(PairOfDamage, IndexAndShortNames_OfAnEarlierRelease_AreReportedAndKept) {
  const Bytes pack = world.fs.bytes(large_pack);
  for (const std::uint64_t number : {3U, 20U, 41U}) world.fs.erase(world.path(number));
  world.fs.erase(kInventoryPath);
  damage_index(world);
  ASSERT_TRUE(world.start()) << world.last_error;
  world.drain();
  EXPECT_EQ(world.delivered.size(), kRecords - 3);
  EXPECT_TRUE(world.has_notice("3 records in quarantine/damaged-0.bin have no name"));
  ASSERT_TRUE(world.fs.there("quarantine/damaged-0.bin"));
  EXPECT_TRUE(world.fs.bytes("quarantine/damaged-0.bin") == pack);
}

TEST_F(PairOfDamage, IndexAndAPack_CountTheUnreadableRecords_WithoutAnInventoryToo) {
  for (const std::uint64_t blocks : {6U, 30U, 200U}) {
    for (const bool has_inventory : {true, false}) {
      SCOPED_TRACE(testing::Message() << blocks << " blocks, inventory " << has_inventory);
      PackWorld damaged;
      damaged.copy_from(world);
      const std::size_t size = std::min<std::size_t>(blocks * kBlockBytes, world.fs.bytes(large_pack).size());
      damaged.fs.overwrite(large_pack, 0, Bytes(size, 0x5a));
      const Bytes remains = damaged.fs.bytes(large_pack);
      if (!has_inventory) damaged.fs.erase(kInventoryPath);
      expect_rebuild(damaged, 1, blocks == 6 ? 16 : kInLargePack);
      ASSERT_TRUE(damaged.fs.there("quarantine/damaged-0.bin"));
      EXPECT_TRUE(damaged.fs.bytes("quarantine/damaged-0.bin") == remains);
    }
  }
}

TEST_F(PairOfDamage, IndexAndAnEmptiedPack_AreNotTakenForADeliveredPack) {
  world.fs.cut_to(large_pack, 0);
  world.fs.erase(kInventoryPath);
  expect_rebuild(world, kInLargePack, kInLargePack);
}

TEST_F(PairOfDamage, DeletedIndexAndDamagedInventory_AreReported_AlthoughNoLossCanBeCounted) {
  for (const char* file : {"index.sqlite3", "index.sqlite3-wal"}) world.fs.erase(file);
  world.fs.overwrite(kInventoryPath, 0, Bytes(2 * kInventorySlotBytes));
  world.fs.erase(parent_path(large_pack));
  ASSERT_TRUE(world.start()) << world.last_error;
  EXPECT_TRUE(world.spool->status().index_was_damaged);
  EXPECT_TRUE(world.has_notice("missing files cannot be counted"));
}

TEST_F(PairOfDamage, IndexAndWholeDirectoriesOrFiles_AreCountedFromTheInventory) {
  const std::vector<std::pair<std::string, std::uint64_t>> cases{
      {parent_path(large_pack), kInLargePack}, {parent_path(world.path(66)), 5}, {world.path(69), 1}, {"records", 70}};
  for (const auto& [path, lost] : cases) {
    SCOPED_TRACE(path);
    PackWorld damaged;
    damaged.copy_from(world);
    damaged.fs.erase(path);
    expect_rebuild(damaged, lost, lost);
  }
}

TEST_F(PairOfDamage, IndexAndAnUnreadableDirectory_CountItsRecords_WhichArriveIfItRecovers) {
  world.fs.set_out_of_reach(parent_path(large_pack));
  damage_index(world);
  ASSERT_TRUE(world.start()) << world.last_error;
  EXPECT_EQ(world.spool->status().totals.lost, kInLargePack);
  world.fs.set_out_of_reach(parent_path(large_pack), false);
  ASSERT_TRUE(world.restart());
  EXPECT_EQ(world.queued(), PackWorld::range(1, kRecords));
}

TEST_F(PairOfDamage, IndexAPackAndItsNames_AreStillCounted) {
  for (std::size_t record = 0; record < 10; ++record) world.fs.erase(world.path(record));
  world.fs.overwrite(large_pack, 0, Bytes(6 * kBlockBytes));
  expect_rebuild(world, 1, 16);
}

TEST_F(PairOfDamage, AfterADrainAndAKill_OnlyThePendingRecordsAreMissed) {
  ASSERT_TRUE(world.start() && world.deliver(world.hub, 66) == 66 && world.remove_names());
  world.lose_power(Loss::drop_all);
  world.fs.erase(world.path(69));
  damage_index(world);
  ASSERT_TRUE(world.start());
  EXPECT_EQ(world.queued(), PackWorld::range(65, 69)) << "a partly delivered pack is sent again";
  world.expect_losses(1);
}

TEST_F(PairOfDamage, DeliveredMembersOfAnotherPack_HideNoLoss) {
  ASSERT_TRUE(world.start() && world.deliver_if([](std::uint64_t number) { return number > 1 && number < 50; }));
  ASSERT_TRUE(world.close());
  world.fs.erase(parent_path(world.path(66)));
  damage_index(world);
  ASSERT_TRUE(world.start());
  world.expect_losses(5);
}

TEST_F(PairOfDamage, RecordsOfAnotherTargetThatTheJournalBringsBack_HideNoLoss) {
  ASSERT_TRUE(world.start());
  const TargetNumber other = *world.spool->target_number("other");
  const RouteNumber to_hub = std::exchange(world.route, *world.spool->route_number({{other, true}}));
  ASSERT_TRUE(world.put(71, 8) && world.pass(2s));
  world.route = to_hub;
  ASSERT_TRUE(world.put(79, 1) && world.restart() && world.deliver(other) == 8 && world.close());
  world.fs.erase(parent_path(world.path(66)));
  damage_index(world);
  ASSERT_TRUE(world.start());
  world.expect_losses(5);
}

TEST_F(PairOfDamage, PowerLossAtEveryStepOfTheRebuild_CountsTheLossOnce) {
  world.fs.overwrite(large_pack, 0, Bytes(world.fs.bytes(large_pack).size(), 0x5a));
  world.fs.erase(world.path(69));
  damage_index(world);
  for (std::uint64_t step = 1; !HasFailure(); step += sweep_stride()) {
    SCOPED_TRACE(step);
    PackWorld cut;
    cut.copy_from(world);
    cut.fs.fail_at(cut.fs.steps() + step, {});
    const bool finished = cut.start() && cut.close();
    cut.lose_power(step);
    ASSERT_TRUE(cut.start()) << cut.last_error << '\n' << cut.fs.trace();
    EXPECT_EQ(cut.queued(), PackWorld::range(65, 69));
    cut.expect_losses(kInLargePack + 1);
    if (finished) break;
  }
}

// Without the index, retired segments are read again, but those between them may have been overwritten.
class ReusedSegments : public testing::Test {
 protected:
  ReusedSegments() { world.options.journal_bytes = std::uint64_t{256} << 10; }

  // Each takes one of a segment's 16 blocks.
  bool commit(std::uint64_t count) {
    for (; count > 0; --count) {
      if (!world.put(++last, 1) || !world.maintain()) return false;
    }
    return true;
  }
  // The second run overwrites segment 0, which the first has used between segments 3 and 1.
  void leave_a_gap() { ASSERT_TRUE(commit(80) && world.restart() && commit(1) && world.close()) << world.last_error; }

  PackWorld world;
  std::uint64_t last = 0;
};

TEST_F(ReusedSegments, AfterADiscard_AreNoLoss) {
  ASSERT_TRUE(world.start() && commit(1) && world.spool->discard(PackWorld::everything(), false).ok());
  leave_a_gap();
  damage_index(world);
  ASSERT_TRUE(world.start());
  EXPECT_EQ(world.queued(), PackWorld::range(2, last));
  world.expect_losses(0);
}

TEST_F(ReusedSegments, AfterARebuildAndAPowerLoss_AreNoLoss) {
  ASSERT_TRUE(world.start());
  leave_a_gap();
  damage_index(world);
  ASSERT_TRUE(world.start());
  world.lose_power(Loss::drop_all);
  ASSERT_TRUE(world.start());
  EXPECT_EQ(world.queued(), PackWorld::range(1, last));
  world.expect_losses(0);
}

TEST_F(ReusedSegments, InAView_StayInTheJournal_WithANotice) {
  ASSERT_TRUE(world.start());
  leave_a_gap();
  damage_index(world);
  world.options.removes_dead_names = false;
  ASSERT_TRUE(world.open());
  EXPECT_GT(world.spool->status().in_journal, 0U);
  EXPECT_TRUE(world.has_notice("cannot be checked"));
}

TEST_F(ReusedSegments, PowerLossAtEveryStepOfTheStart_IsNoLoss) {
  ASSERT_TRUE(world.start());
  leave_a_gap();
  damage_index(world);
  for (std::uint64_t step = 1; !HasFailure(); step += sweep_stride()) {
    SCOPED_TRACE(step);
    PackWorld cut;
    cut.copy_from(world);
    cut.fs.fail_at(cut.fs.steps() + step, {});
    const bool finished = cut.open();
    cut.lose_power(step);
    ASSERT_TRUE(cut.start()) << cut.last_error;
    EXPECT_EQ(cut.queued(), PackWorld::range(1, last));
    cut.expect_losses(0);
    if (finished) break;
  }
}

TEST_F(ReusedSegments, InManyRunsOfRandomLength_AreNoLoss) {
  ASSERT_TRUE(world.start());
  for (std::uint32_t seed = 1; seed <= 150 && !HasFailure(); ++seed) {
    SCOPED_TRACE(seed);
    std::mt19937 random(seed);
    const std::uint64_t most = random() % 2 == 0 ? 2 : 70;
    ASSERT_TRUE(commit(random() % most)) << world.last_error;
    if (random() % 2 == 0) world.drain();
    ASSERT_TRUE(random() % 2 == 0 || world.close());
    world.lose_power(Loss::drop_all);
    if (random() % 2 == 0) world.erase_index();
    ASSERT_TRUE(world.start()) << world.last_error;
    world.expect_losses(0);
  }
  world.drain();
  EXPECT_EQ(world.delivered.size(), last);
}

// The journal is large enough to keep every record in a segment that was retired, but not reused.
class Discarded : public testing::Test {
 protected:
  Discarded() { world.options.journal_bytes = PackWorld::kLargeJournal; }

  void expect_after_rebuild(const PackWorld::Numbers& pending) {
    world.lose_power(Loss::drop_all);
    damage_index(world);
    ASSERT_TRUE(world.start()) << world.last_error;
    EXPECT_EQ(world.queued(), pending);
    world.expect_losses(0);
  }

  PackWorld world;
};

TEST_F(Discarded, FromPacksAndTheJournal_DoesNotReturn) {
  world.fill(30);
  ASSERT_TRUE(world.put(31, 10) && world.pass(2s) && world.put(41, 10));
  ASSERT_EQ(*world.spool->discard(every_seventh(), false), 7U);
  EXPECT_EQ(world.names().size(), 43U);
  expect_after_rebuild(without_every_seventh(50));
}

TEST_F(Discarded, WithItsWholePack_DoesNotReturn) {
  world.fill(30);
  ASSERT_EQ(*world.spool->discard(PackWorld::everything(), false), 30U);
  expect_after_rebuild({});
}

TEST_F(Discarded, FromTheQuarantine_DoesNotReturn) {
  world.fill(30);
  ASSERT_TRUE(world.deliver(world.hub, 3, Fate::rejected) == 3 && world.settle_down());
  ASSERT_EQ(*world.spool->drop_quarantined(PackWorld::everything(), false), 3U);
  expect_after_rebuild(PackWorld::range(4, 30));
}

TEST_F(Discarded, OnAFullDisk_IsErasedWhenThereIsSpace) {
  world.fill(30);
  world.wait(2s);
  world.fs.set_capacity(0, 1000);
  ASSERT_EQ(*world.spool->discard(every_seventh(), false), 4U);
  world.fs.set_capacity(std::uint64_t{1} << 30, 1000);
  ASSERT_TRUE(world.pass(2s) && world.pass(11min) && world.pass(2s));
  expect_after_rebuild(without_every_seventh(30));
}

// That release removed only the name, as for a delivered record, and kept no inventory.
TEST_F(Discarded, ByTheFormerRelease_DoesNotReturnAfterTheFirstStop) {
  world.fill(30);
  ASSERT_TRUE(world.deliver_if([](std::uint64_t number) { return number % 7 == 0; }) && world.close());
  world.fs.erase(kInventoryPath);
  world.fs.erase("journal");
  ASSERT_TRUE(world.start() && world.close());
  expect_after_rebuild(without_every_seventh(30));
}

TEST_F(Discarded, QuarantinedMember_IsNotQueuedAsWell) {
  world.fill(30);
  ASSERT_TRUE(world.deliver(world.hub, 3, Fate::rejected) == 3 && world.settle_down());
  world.lose_power(Loss::keep_all);
  world.fs.erase("journal");
  damage_index(world);
  ASSERT_TRUE(world.start());
  EXPECT_EQ(world.queued(), PackWorld::range(4, 30));
  EXPECT_EQ(world.spool->audit()->quarantined, 3U);
  EXPECT_TRUE(world.spool->audit()->balanced());
}

TEST_F(Discarded, PowerLossAtEveryStep_KeepsAllOthers_AndAFinishedCommandOutlastsTheIndex) {
  world.options.journal_bytes = std::uint64_t{256} << 10;
  world.fill(15);
  ASSERT_TRUE(world.pass(2s) && world.close());
  for (std::uint64_t step = 1; !HasFailure(); step += sweep_stride()) {
    SCOPED_TRACE(step);
    PackWorld cut;
    cut.copy_from(world);
    ASSERT_TRUE(cut.start() && cut.put(16, 7));
    cut.fs.fail_at(cut.fs.steps() + step, {});
    const bool finished = cut.spool->discard(every_seventh(), false).ok();
    cut.lose_power(step);
    if (finished || step % 2 == 0) damage_index(cut);
    ASSERT_TRUE(cut.start()) << cut.last_error;
    cut.expect_losses(0);
    if (!finished) {
      ASSERT_TRUE(cut.spool->discard(every_seventh(), false).ok());
    }
    EXPECT_EQ(cut.queued(), without_every_seventh(22));
    if (finished) break;
  }
}

// The rewrite of a pack is interrupted after its copy is durable. The next run delivers before it has seen the copy.
TEST_F(Discarded, CopyOfAnInterruptedRewrite_BringsNoDeliveredRecordBack) {
  world.fill(10);
  ASSERT_TRUE(world.deliver(world.hub, 5) == 5 && world.remove_names());
  bool has_copy = false;
  world.fs.observe([&](std::uint64_t step, std::string_view verb, std::string_view path) {
    has_copy = has_copy || (verb == "write" && is_pack_name(path));
    if (has_copy && verb == "sync_all") world.fs.fail_at(step, {});
  });
  ASSERT_FALSE(world.idle_for_a_day());
  world.fs.observe({});
  world.lose_power(Loss::keep_all);
  ASSERT_EQ(world.packs().size(), 2U);
  ASSERT_TRUE(world.open() && world.deliver(world.hub, 2) == 2 && world.spool->list(0, 1).ok() && world.settle_down());
  EXPECT_EQ(world.queued(), PackWorld::range(8, 10));
  EXPECT_EQ(world.packs().size(), 1U);
}

TEST_F(Discarded, Thousands_AreWrittenInBatches) {
  world.fill(3000);
  const StepCounts before = world.fs.counts();
  ASSERT_EQ(*world.spool->discard(PackWorld::everything(), false), 3000U);
  EXPECT_LT(world.fs.counts().bytes_written - before.bytes_written, 3000U * 100);
  EXPECT_TRUE(world.fs.files("records/").empty());
}

// A full pack and a small one.
class EmptiedPack : public testing::Test {
 protected:
  void SetUp() override {
    world.options.journal_bytes = std::uint64_t{8} << 20;
    world.fill(1100);
    ASSERT_TRUE(world.pass(2s) && world.close());
    world.fs.erase("journal");
    world.options.journal_bytes = std::uint64_t{256} << 10;
    ASSERT_TRUE(world.open() && world.pass(2s) && world.close());
  }
  static bool deliver_first_pack(PackWorld& open) { return open.deliver(open.hub, 1024) == 1024 && open.pass(100ms); }

  PackWorld world;
};

TEST_F(EmptiedPack, IsTruncatedAtOnce_AndItsNamesGoLater) {
  ASSERT_TRUE(world.start());
  const std::uint64_t used = world.used_bytes(), reported = world.spool->status().disk_bytes;
  ASSERT_TRUE(deliver_first_pack(world));
  EXPECT_EQ(world.names().size(), 1100U);
  EXPECT_TRUE(world.fs.bytes(world.path(0)).empty());
  EXPECT_LT(world.used_bytes(), used);
  EXPECT_EQ(used - world.used_bytes(), reported - world.spool->status().disk_bytes);
  EXPECT_EQ(std::get<ReadFailure>(*world.spool->read(world.records[0])), ReadFailure::gone);
  world.wait(kNamesRemoved);
  EXPECT_EQ(world.names().size(), 76U);
}

TEST_F(EmptiedPack, WithALinkInABackup_IsNotTruncated) {
  const std::string directory = parent_path(world.path(0));
  ASSERT_TRUE((*world.fs.open_directory(directory))->link(last_name(world.path(0)), "copy").ok());
  ASSERT_TRUE(world.fs.rename(directory + "/copy", "backup", Rename::replace).ok());
  const Bytes content = world.fs.bytes("backup");
  ASSERT_TRUE(world.start() && deliver_first_pack(world) && world.remove_names());
  EXPECT_TRUE(world.fs.bytes("backup") == content);
  EXPECT_EQ(world.names().size(), 76U);
}

TEST_F(EmptiedPack, PowerLossAtEveryStep_WithTheIndex_IsNoLoss) {
  for (std::uint64_t step = 1; !HasFailure(); step += sweep_stride()) {
    PackWorld cut;
    cut.copy_from(world);
    ASSERT_TRUE(cut.start());
    cut.fs.fail_at(cut.fs.steps() + step, {});
    const bool finished = deliver_first_pack(cut);
    for (const Loss loss : {Loss::keep_bytes, Loss::keep_names}) {
      SCOPED_TRACE(testing::Message() << "step " << step << ", loss " << static_cast<int>(loss));
      PackWorld after;
      after.copy_from(cut);
      after.lose_power(loss);
      after.erase_index();
      ASSERT_TRUE(after.start()) << after.last_error;
      EXPECT_EQ(after.spool->status().totals.lost, 0U);
      EXPECT_GE(after.spool->status().in_custody, 76U);
      EXPECT_EQ(after.names().size(), after.spool->status().in_custody);
    }
    if (finished) break;
  }
}

TEST(InventoryFormat, EachChangedByte_IsRefused) {
  ASSERT_TRUE(init_crypto());
  const Namer namer(SecretKey::random());
  const Inventory inventory{1, 2, 3, 4, 5, 6, 7};
  const Bytes bytes = encode_inventory(inventory, namer);
  EXPECT_EQ(decode_inventory(bytes, namer), inventory);
  EXPECT_FALSE(decode_inventory(bytes, Namer(SecretKey::random())));
  for (std::size_t at = 0; at < bytes.size(); ++at) {
    Bytes changed = bytes;
    changed[at] ^= 1;
    EXPECT_FALSE(decode_inventory(changed, namer) || decode_inventory(ByteView(bytes).first(at), namer)) << at;
  }
}

}  // namespace
}  // namespace holdfast
