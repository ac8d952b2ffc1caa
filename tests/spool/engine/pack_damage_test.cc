// Damaged packs and lost names: what parity and the index restore, and what is counted when they cannot.
#include <gtest/gtest.h>

#include <algorithm>

#include "spool/fs/path.h"
#include "tests/spool/engine/pack_world.h"

namespace holdfast {
namespace {

using namespace std::chrono_literals;

constexpr std::uint64_t kBlockBytes = 4096;
constexpr std::uint64_t kBlocksInAPage = 4;
constexpr std::uint64_t kRecords = 64;   // of 4 KiB, so they fill a pack
constexpr std::uint64_t kInAChunk = 16;  // at most

enum class Damage : std::uint8_t { zeros, garbage, read_error };
constexpr std::array kDamages{Damage::zeros, Damage::garbage, Damage::read_error};

void damage_block(PackWorld& world, const std::string& path, std::uint64_t block, Damage damage) {
  if (damage == Damage::read_error) return world.fs.set_bad_block(path, block * kBlockBytes);
  Envelope garbage;
  resize_with_noise(garbage, kBlockBytes);
  world.fs.overwrite(path, block * kBlockBytes, damage == Damage::zeros ? Bytes(kBlockBytes) : garbage.payload);
}

int count_failed_verifications(const PackWorld& world) {
  int failed = 0;
  EXPECT_TRUE(world.spool->verify(0, 1000, [&](const RecordSummary&, Reason) { ++failed; }).ok());
  return failed;
}

// Every record is readable, the repair is reported, and each name leads to one new pack.
void expect_repair(PackWorld& world, const std::string& damaged) {
  const PackWorld::Numbers all = PackWorld::range(1, world.records.size());
  ASSERT_TRUE(world.start()) << world.last_error;
  EXPECT_EQ(world.queued(), all);
  EXPECT_EQ(count_failed_verifications(world), 0);
  world.wait(2s);
  EXPECT_EQ(world.spool->status().repaired_packs, 1U);
  EXPECT_TRUE(world.has_notice("repaired"));
  EXPECT_FALSE(world.fs.there(damaged));
  EXPECT_EQ(world.names().size(), all.size());
  EXPECT_TRUE(world.fs.bytes(world.path(0)) == world.fs.bytes(world.packs().at(0)));
  EXPECT_EQ(world.queued(), all);
  world.expect_losses(0);
}

// `stopped` has one full pack, and no other copy of its records.
class PackDamage : public testing::Test {
 protected:
  void SetUp() override {
    const std::uint64_t small_journal = std::exchange(stopped.options.journal_bytes, PackWorld::kLargeJournal);
    stopped.noise_bytes = 4000;
    ASSERT_NO_FATAL_FAILURE(stopped.fill(kRecords));
    ASSERT_TRUE(stopped.pass(2s) && stopped.close());
    stopped.fs.erase("journal");
    stopped.options.journal_bytes = small_journal;
    ASSERT_EQ(stopped.packs().size(), 1U);
    pack = stopped.packs().front();
    blocks = stopped.pack_bytes() / kBlockBytes;
    ASSERT_GE(blocks, 64U);
  }

  void damage_each_page(Damage damage) const {
    for (std::uint64_t first = 0; first + kBlocksInAPage <= blocks && !HasFailure(); ++first) {
      SCOPED_TRACE(testing::Message() << "from block " << first << " of " << blocks);
      PackWorld world;
      world.copy_from(stopped);
      for (std::uint64_t i = 0; i < kBlocksInAPage; ++i) damage_block(world, pack, first + i, damage);
      if (first % kDamages.size() == static_cast<std::size_t>(damage)) world.erase_index();
      expect_repair(world, pack);
    }
  }

  PackWorld stopped;
  std::string pack;
  std::uint64_t blocks = 0;
};

TEST_F(PackDamage, PageOfZerosAnywhere_LosesNothing_AndIsRepaired) {
  damage_each_page(Damage::zeros);
}

TEST_F(PackDamage, PageOfGarbageAnywhere_LosesNothing_AndIsRepaired) {
  damage_each_page(Damage::garbage);
}

TEST_F(PackDamage, UnreadablePageAnywhere_LosesNothing_AndIsRepaired) {
  damage_each_page(Damage::read_error);
}

TEST_F(PackDamage, ReadThatNeedsParity_StartsTheRepair) {
  damage_block(stopped, pack, 0, Damage::zeros);
  ASSERT_TRUE(stopped.start() && stopped.deliver(stopped.hub, 1) == 1 && stopped.remove_names());
  EXPECT_EQ(stopped.spool->status().repaired_packs, 1U);
  EXPECT_FALSE(stopped.fs.there(pack));
  stopped.lose_index();
  EXPECT_EQ(stopped.queued(), PackWorld::range(2, kRecords));
}

TEST_F(PackDamage, FlippedBitInEachFieldOfABlock_IsRepaired) {
  for (const std::uint64_t offset : {0U, 4U, 5U, 6U, 7U, 8U, 16U, 32U, 4095U}) {
    SCOPED_TRACE(offset);
    PackWorld world;
    world.copy_from(stopped);
    world.fs.flip(pack, offset);
    expect_repair(world, pack);
  }
}

TEST_F(PackDamage, BlocksWrittenToTheWrongAddress_AreRepaired) {
  const Bytes content = stopped.fs.bytes(pack);
  stopped.fs.overwrite(pack, 0, ByteView(content).subspan(8 * kBlockBytes, kBlocksInAPage * kBlockBytes));
  expect_repair(stopped, pack);
}

TEST_F(PackDamage, BlocksOfAnotherPack_AreRepaired) {
  PackWorld other;
  other.copy_from(stopped);
  ASSERT_TRUE(other.start() && other.deliver(other.hub, 1) == 1 && other.idle_for_a_day());
  const Bytes foreign = other.fs.bytes(other.packs().at(0));
  for (const bool rebuilt : {false, true}) {
    PackWorld world;
    world.copy_from(stopped);
    world.fs.overwrite(pack, 0, ByteView(foreign).first(kBlocksInAPage * kBlockBytes));
    if (rebuilt) world.erase_index();
    expect_repair(world, pack);
  }
}

TEST_F(PackDamage, OnAFullDisk_TheRecordsAreDeliveredWithoutARewrite) {
  damage_block(stopped, pack, 0, Damage::read_error);
  stopped.fill_disk();
  ASSERT_TRUE(stopped.start());
  while (stopped.deliver(stopped.hub, 10) > 0) stopped.wait(kSettlementsWritten);
  EXPECT_EQ(stopped.delivered.size(), kRecords);
  stopped.expect_losses(0);
  EXPECT_TRUE(stopped.close() && stopped.fs.files("records/").empty());
}

// Returns how many records were lost.
std::uint64_t drain_and_expect_alert(PackWorld& world) {
  EXPECT_TRUE(world.start()) << world.last_error;
  const std::uint64_t lost = kRecords - world.queued().size();
  world.wait(2s);
  world.drain();
  EXPECT_EQ(world.delivered.size(), kRecords - lost);
  EXPECT_TRUE(world.has_notice("LOST"));
  EXPECT_TRUE(world.restart());
  world.expect_losses(lost);
  EXPECT_EQ(world.spool->audit()->taken, kRecords);
  EXPECT_EQ(world.fs.files("records/"), std::vector<std::string>());
  return lost;
}

// Two blocks of one stripe lie in at most two chunks.
TEST_F(PackDamage, BeyondRepair_LosesOnlyTheChunksThatWereHit_AndThePackIsKept) {
  for (std::uint64_t first = 0; first + kBlocksInAPage < blocks && !HasFailure(); first += 5) {
    SCOPED_TRACE(first);
    PackWorld world;
    world.copy_from(stopped);
    for (const std::uint64_t block : {first, first + kBlocksInAPage})
      damage_block(world, pack, block, kDamages.at(first % kDamages.size()));
    const Bytes damaged = world.fs.bytes(pack);
    const std::uint64_t lost = drain_and_expect_alert(world);
    EXPECT_GT(lost, 0U);
    EXPECT_LE(lost, first < 10 ? kInAChunk : 2 * kInAChunk);
    const std::vector<std::string> kept = world.fs.files("quarantine/");
    ASSERT_EQ(kept.size(), 1U);
    EXPECT_TRUE(world.fs.bytes(kept.front()) == damaged);
  }
}

TEST_F(PackDamage, BeyondRepair_HidesNoLaterChunkFromARebuild) {
  for (const std::uint64_t block : {0U, 4U}) damage_block(stopped, pack, block, Damage::zeros);
  const Bytes damaged = stopped.fs.bytes(pack);
  stopped.erase_index();
  ASSERT_TRUE(stopped.start());
  EXPECT_GE(stopped.queued().size(), kRecords - kInAChunk);
  stopped.drain();
  EXPECT_TRUE(stopped.spool->audit()->balanced());
  const auto is_kept = [&](const std::string& path) { return stopped.fs.bytes(path) == damaged; };
  EXPECT_TRUE(std::ranges::any_of(stopped.fs.files(), is_kept));
}

TEST_F(PackDamage, BeyondRepair_IsFoundByVerify_AndCostsNoDeliveredRecord) {
  ASSERT_TRUE(stopped.start() && stopped.deliver(stopped.hub, 5) == 5 && stopped.pass(kSettlementsWritten));
  stopped.lose_power(Loss::keep_all);
  for (const std::uint64_t block : {1U, 5U}) damage_block(stopped, pack, block, Damage::garbage);
  ASSERT_TRUE(stopped.open());
  const int failed = count_failed_verifications(stopped);
  EXPECT_GT(failed, 0);
  stopped.drain();
  stopped.expect_losses(failed);
  EXPECT_EQ(stopped.delivered.size(), kRecords - failed);
  EXPECT_TRUE(stopped.close() && stopped.fs.files("records/").empty());
}

TEST_F(PackDamage, Truncated_LosesOnlyTheChunksThatAreCut) {
  for (const std::uint64_t size : {0U, 100U, 100'000U, 200'000U}) {
    SCOPED_TRACE(size);
    PackWorld world;
    world.copy_from(stopped);
    world.fs.cut_to(pack, size);
    EXPECT_LE(drain_and_expect_alert(world), kRecords - size / 4100 + kInAChunk);
  }
}

TEST_F(PackDamage, LostWithAllItsNames_IsALossAlert) {
  stopped.fs.erase(parent_path(pack));
  EXPECT_EQ(drain_and_expect_alert(stopped), kRecords);
}

TEST_F(PackDamage, LostNames_AreLinkedAgain_WhileAnyNameIsLeft) {
  const std::vector<std::string> all = stopped.fs.files("records/");
  std::vector<std::string> all_but_one = all;
  std::erase(all_but_one, stopped.path(40));
  for (const auto& lost : {std::vector{stopped.path(0)}, std::vector{pack}, stopped.names(), all_but_one}) {
    for (const bool read_first : {false, true}) {
      SCOPED_TRACE(testing::Message() << lost.size() << " names from " << lost.front() << ", read " << read_first);
      PackWorld world;
      world.copy_from(stopped);
      for (const std::string& path : lost) world.fs.erase(path);
      ASSERT_TRUE(world.open());
      if (read_first) world.queued();
      world.wait(2s);
      EXPECT_EQ(world.fs.files("records/"), all);
      EXPECT_TRUE(world.has_notice("linked again"));
      EXPECT_EQ(world.spool->status().relinked_names, lost.size());
      world.expect_losses(0);
      world.lose_index();
      EXPECT_EQ(world.queued(), PackWorld::range(1, kRecords));
    }
  }
}

TEST_F(PackDamage, NamesLostInService_LoseNothing) {
  ASSERT_TRUE(stopped.start());
  for (const std::string& path : {pack, stopped.path(0), stopped.path(30)}) stopped.fs.erase(path);
  stopped.drain();
  stopped.expect_promises("names were deleted");
}

// The number of names stays the same.
TEST_F(PackDamage, ChangedName_IsLinkedAgain) {
  ASSERT_TRUE(stopped.fs.rename(stopped.path(3), parent_path(pack) + "/0123456789abcdef", Rename::no_replace).ok());
  ASSERT_TRUE(stopped.start());
  EXPECT_TRUE(stopped.fs.there(stopped.path(3)));
  EXPECT_EQ(stopped.queued(), PackWorld::range(1, kRecords));
}

TEST_F(PackDamage, PackNameAndIndexLost_TheRecordNamesSuffice) {
  stopped.fs.erase(pack);
  stopped.erase_index();
  ASSERT_TRUE(stopped.start());
  EXPECT_EQ(stopped.queued(), PackWorld::range(1, kRecords));
  stopped.expect_promises("only record names");
  EXPECT_TRUE(stopped.fs.files("records/").empty());
}

TEST_F(PackDamage, UnreadableName_DoesNotRepeatARewrite) {
  ASSERT_TRUE(stopped.start() && stopped.deliver(stopped.hub, 1) == 1 && stopped.remove_names());
  const std::string name = stopped.path(1);
  stopped.fs.set_out_of_reach(name);
  ASSERT_TRUE(stopped.idle_for_a_day()) << stopped.last_error;
  const std::vector<std::string> after_one_attempt = stopped.packs();
  stopped.wait(2min);
  EXPECT_EQ(stopped.packs(), after_one_attempt);
  EXPECT_EQ(stopped.queued(), PackWorld::range(2, kRecords));

  stopped.fs.set_out_of_reach(name, false);
  ASSERT_TRUE(stopped.restart() && stopped.idle_for_a_day()) << stopped.last_error;
  EXPECT_EQ(stopped.packs().size(), 1U);
  EXPECT_FALSE(stopped.fs.there(pack));
  EXPECT_EQ(stopped.queued(), PackWorld::range(2, kRecords));
}

TEST_F(PackDamage, UnreadableName_HidesNoRecordFromARebuild_AndBringsNoneBack) {
  const std::string name = stopped.path(0);
  stopped.erase_index();
  stopped.fs.set_out_of_reach(name);
  ASSERT_TRUE(stopped.start()) << stopped.last_error;
  EXPECT_EQ(stopped.queued(), PackWorld::range(1, kRecords));
  EXPECT_TRUE(stopped.has_notice("cannot be read completely"));
  stopped.drain();

  stopped.fs.set_out_of_reach(name, false);
  ASSERT_TRUE(stopped.restart()) << stopped.last_error;
  EXPECT_TRUE(stopped.queued().empty());
  EXPECT_TRUE(stopped.fs.files("records/").empty());
}

TEST_F(PackDamage, UnreadableName_StopsNoDelivery_AndNoOtherUnlink) {
  for (const std::string& name : {pack, stopped.path(0)}) {
    SCOPED_TRACE(name);
    PackWorld world;
    world.copy_from(stopped);
    world.fs.set_out_of_reach(name);
    ASSERT_TRUE(world.start()) << world.last_error;
    world.drain();
    EXPECT_EQ(world.delivered.size(), kRecords);
    EXPECT_EQ(world.names().size(), name == pack ? 0U : 1U);

    world.fs.set_out_of_reach(name, false);
    ASSERT_TRUE(world.restart()) << world.last_error;
    EXPECT_EQ(world.fs.files("records/"), std::vector<std::string>());
    world.expect_losses(0);
  }
}

TEST_F(PackDamage, UnreadableInode_IsNoLoss) {
  stopped.fs.erase(stopped.path(0));  // so that the start examines the directory
  const std::vector<std::string> all = stopped.fs.files("records/");
  for (const std::string& name : all) stopped.fs.set_out_of_reach(name);
  ASSERT_TRUE(stopped.start()) << stopped.last_error;
  EXPECT_TRUE(stopped.queued().empty());
  stopped.wait(2s);
  EXPECT_TRUE(stopped.has_notice("cannot be read"));
  EXPECT_EQ(stopped.spool->status().in_custody, kRecords);
  stopped.expect_losses(0);

  for (const std::string& name : all) stopped.fs.set_out_of_reach(name, false);
  ASSERT_TRUE(stopped.restart()) << stopped.last_error;
  EXPECT_EQ(stopped.queued(), PackWorld::range(1, kRecords));
}

TEST(SmallPackDamage, OneDataBlock_SurvivesInAnyOfItsCopies) {
  for (std::uint64_t spared = 0; spared <= kBlocksInAPage; ++spared) {
    SCOPED_TRACE(spared);
    PackWorld world;
    world.fill(40);
    ASSERT_TRUE(world.close());
    ASSERT_EQ(world.pack_bytes(), (kBlocksInAPage + 1) * kBlockBytes);
    const std::string pack = world.packs().at(0);
    for (std::uint64_t block = 0; block <= kBlocksInAPage; ++block) {
      if (block != spared) damage_block(world, pack, block, kDamages.at(block % kDamages.size()));
    }
    expect_repair(world, pack);
  }
}

TEST(SmallPackDamage, WhileTheJournalHasItsRecords_LosesNothing) {
  for (const bool killed : {false, true}) {
    SCOPED_TRACE(killed);
    PackWorld world;
    ASSERT_TRUE(world.open() && world.put(1, 4) && world.pass(2s));
    world.fs.cut_to(world.packs().at(0), 0);
    if (killed) {
      world.forget();
      ASSERT_TRUE(world.start() && world.restart());
    }
    EXPECT_EQ(world.queued(), PackWorld::range(1, 4));
    world.expect_promises("an empty pack");
  }
}

// Commits release segments themselves, between two rounds of maintenance.
TEST(SmallPackDamage, FoundByARead_IsRepairedBeforeTheJournalDropsItsCopy) {
  PackWorld world;
  ASSERT_TRUE(world.open() && world.put(1, 4) && world.pass(2s));
  world.fs.cut_to(world.packs().at(0), 0);
  EXPECT_EQ(world.queued(), PackWorld::range(1, 4));
  ASSERT_TRUE(world.put(5, 500));
  world.expect_promises("the journal turned over");
}

TEST(SmallPackDamage, InAnUnreadableDirectory_TheJournalsCopyIsNotDropped) {
  PackWorld world;
  ASSERT_TRUE(world.open() && world.put(1, 4) && world.pass(2s));
  world.lose_power(Loss::keep_all);
  world.fs.set_out_of_reach(parent_path(world.packs().at(0)));
  ASSERT_TRUE(world.start() && world.restart() && world.requeue_all().ok()) << world.last_error;
  EXPECT_EQ(world.queued(), PackWorld::range(1, 4));
}

}  // namespace
}  // namespace holdfast
