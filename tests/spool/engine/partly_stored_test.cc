// The limit on quarantined copies of records that a target has stored in part (R281).
#include <gtest/gtest.h>

#include "tests/spool/engine/pack_world.h"

namespace holdfast {
namespace {

constexpr std::uint64_t kCopyBytes = 4096, kCopiesInLimit = 8;

class PartlyStored : public testing::Test {
 protected:
  PartlyStored() { world.options.limits.quarantine_max_bytes = kCopiesInLimit * kCopyBytes; }

  static bool reject(PackWorld& in, TargetNumber target, Reason reason, std::size_t most = 1000) {
    std::vector<Settlement> settlements;
    for (const DueRecord& record : in.due_for(target)) {
      if (settlements.size() < most) settlements.push_back({record.sequence, Fate::rejected, reason, "1 refused"});
    }
    return in.spool->settle(target, settlements).ok() && in.pass(std::chrono::seconds(5));
  }
  // Pending, quarantined and evicted records.
  static PackWorld::Numbers counts(const PackWorld& in) {
    const auto audit = in.spool->audit();
    EXPECT_TRUE(audit.ok() && audit->balanced() && audit->lost == 0);
    const SpoolStatus status = in.spool->status();
    return {status.in_custody, status.quarantined, status.totals.evicted};
  }

  void lose_power_at_every_step() {
    world.fill(8);
    ASSERT_TRUE(world.pass(std::chrono::seconds(2)) && world.close());
    world.fs.erase("journal");  // its copies could hide a loss
    ASSERT_TRUE(world.start() && world.close());
    for (const Loss loss : {Loss::drop_all, Loss::keep_names, Loss::keep_names_and_sizes, Loss::keep_all}) {
      bool struck = true;
      for (std::uint64_t step = 1; struck && !HasFailure(); ++step) {
        SCOPED_TRACE(step);
        PackWorld copy;
        copy.copy_from(world);
        ASSERT_TRUE(copy.start() && copy.put(9, 3));
        copy.fs.fail_at(copy.fs.steps() + step, {});
        (void)(reject(copy, copy.hub, Reason::partly_stored) && copy.remove_names() && copy.close());
        struck = copy.fs.counts().struck > 0;
        copy.lose_power(loss);
        ASSERT_TRUE(copy.start() && reject(copy, copy.hub, Reason::partly_stored)) << copy.last_error;
        EXPECT_EQ(counts(copy), PackWorld::Numbers({0, 4, 7}));
      }
    }
  }

  PackWorld world;
};

TEST_F(PartlyStored, CopiesBeyondHalfOfTheQuarantine_AreEvictedAndCounted) {
  world.fill(40);
  ASSERT_TRUE(world.put(41, 10));  // these stay in the journal
  ASSERT_TRUE(reject(world, world.hub, Reason::partly_stored));
  EXPECT_EQ(counts(world), PackWorld::Numbers({0, 4, 46}));
  ASSERT_TRUE(world.restart());
  EXPECT_EQ(counts(world), PackWorld::Numbers({0, 4, 46}));
}

TEST_F(PartlyStored, RecordsThatAreStoredNowhere_GetTheOtherHalf_AndAreNeverEvicted) {
  world.fill(20);
  ASSERT_TRUE(reject(world, world.hub, Reason::partly_stored, 10) && reject(world, world.hub, Reason::rejected));
  EXPECT_EQ(counts(world), PackWorld::Numbers({6, 8, 6}));
}

TEST_F(PartlyStored, FirstCopy_IsKeptWheneverItFits) {
  world.fill(8);
  ASSERT_TRUE(reject(world, world.hub, Reason::rejected, 6) && reject(world, world.hub, Reason::partly_stored));
  EXPECT_EQ(counts(world), PackWorld::Numbers({0, 7, 1}));
}

TEST_F(PartlyStored, OtherTarget_GetsTheRecordFirst_AndItsRejectionKeepsIt) {
  world.two_targets = true;
  world.fill(12);
  ASSERT_TRUE(reject(world, world.hub, Reason::partly_stored));
  EXPECT_EQ(counts(world), PackWorld::Numbers({12, 0, 0}));
  ASSERT_TRUE(world.deliver(world.shore, 9) == 9 && world.pass(std::chrono::seconds(5)));
  EXPECT_EQ(counts(world), PackWorld::Numbers({3, 4, 5}));
  ASSERT_TRUE(reject(world, world.shore, Reason::rejected));
  EXPECT_EQ(counts(world), PackWorld::Numbers({0, 7, 5}));
}

TEST_F(PartlyStored, OtherTarget_HasRejectedItEarlier_SoItIsNotEvicted) {
  world.two_targets = true;
  world.fill(12);
  ASSERT_TRUE(reject(world, world.shore, Reason::rejected) && reject(world, world.hub, Reason::partly_stored));
  EXPECT_EQ(counts(world), PackWorld::Numbers({4, 8, 0}));
}

TEST_F(PartlyStored, FullSpool_KeepsAFewWaiting_ButNotWhenNothingElseCanFreeIt) {
  world.options.limits.quarantine_max_bytes = std::uint64_t{1} << 20;
  world.fill(30);
  world.options.limits.min_free_is_default = false;
  world.options.limits.min_free_bytes = std::uint64_t{1} << 60;
  ASSERT_TRUE(world.restart() && world.spool->pressure().paused());
  ASSERT_TRUE(reject(world, world.hub, Reason::partly_stored, 3));
  EXPECT_EQ(counts(world), PackWorld::Numbers({30, 0, 0}));
  ASSERT_TRUE(reject(world, world.hub, Reason::partly_stored));
  EXPECT_EQ(counts(world), PackWorld::Numbers({0, 1, 29}));
}

TEST_F(PartlyStored, PowerLossAtEveryStep_AccountsForEachRecordOnce) {
  lose_power_at_every_step();
}

TEST_F(PartlyStored, PowerLossAtEveryStep_WithOneFileForEachRecord) {
  world.options.pack = false;
  lose_power_at_every_step();
}

}  // namespace
}  // namespace holdfast
