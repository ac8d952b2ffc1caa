// A fault at every step of keeping records, and of removing kept files.
#include "tests/spool/engine/kept_world.h"

namespace holdfast {
namespace {

using namespace std::chrono_literals;

// Leaves a pack with one expired member (1 to 4), a whole pack (5 to 7), a large and a small lone record (8, 9), and
// records in the journal (10 to 12).
void prepare_for_keeping(KeptWorld& world) {
  world.fs.set_capacity(std::uint64_t{13} << 20, 100'000);  // too small for a reserve, which is slow to copy
  world.fill(4);
  ASSERT_TRUE(world.put(5, 3) && world.restart() && world.put_sized(8, 20'000) && world.put(9, 1) && world.restart());
  ASSERT_TRUE(world.spool->expire(world.records[0].sequence).ok() && world.put(10, 3));
  world.lose_power(Loss::drop_all);
}

// Runs `work` on copies of the spool, with the fault at each step in turn. Then it cuts the power, and restarts.
void fault_each_keeping_step(const KeptWorld& stopped, FaultKind kind, const std::function<bool(KeptWorld&)>& work,
                             const std::function<void(KeptWorld&)>& check) {
  bool has_struck = true;
  for (std::uint64_t step = 1; has_struck && !testing::Test::HasFailure(); ++step) {
    SCOPED_TRACE(step);
    KeptWorld world;
    world.copy_from(stopped);
    world.fs.fail_at(world.fs.steps() + step, {kind});
    const bool finished = work(world);
    has_struck = world.fs.counts().struck > 0;
    ASSERT_TRUE(finished || has_struck) << world.last_error;
    ASSERT_EQ(world.fs.counts().syncs_after_failure, 0U);
    if (step % 2 == 0) world.lose_power(Loss::drop_all);
    if (step % 2 == 1) world.lose_power(step);
    ASSERT_TRUE(world.start()) << world.last_error;
    check(world);
  }
}

bool deliver_all_and_stop(KeptWorld& world) {
  return world.open() && world.deliver(world.hub) >= 0 && world.close();
}

TEST(KeptCrash, PowerLossAtEveryStep_EachDeliveredRecordIsKept) {
  for (const SyncMode sync : {SyncMode::automatic, SyncMode::files}) {
    KeptWorld stopped;
    stopped.options.sync = sync;
    prepare_for_keeping(stopped);
    fault_each_keeping_step(stopped, FaultKind::power_cut, deliver_all_and_stop, [](KeptWorld& world) {
      world.drain();
      EXPECT_EQ(world.complete(), world.range(2, 12));
      EXPECT_EQ(world.spool->kept().bytes, world.kept_bytes());
      world.expect_losses(0);
    });
  }
}

TEST(KeptCrash, FailureAtEveryStep_DeliveryGoesOn_AndNoGapIsSilent) {
  KeptWorld stopped;
  prepare_for_keeping(stopped);
  for (const FaultKind kind : {FaultKind::full, FaultKind::unavailable, FaultKind::io}) {
    SCOPED_TRACE(static_cast<int>(kind));
    fault_each_keeping_step(stopped, kind, deliver_all_and_stop, [kind](KeptWorld& world) {
      world.drain();
      const auto [numbers, has_gap] = world.refill();
      EXPECT_TRUE(has_gap ? kind == FaultKind::full : numbers == world.range(2, 12));
      EXPECT_EQ(world.delivered.size(), 11U);
      world.expect_losses(0);
    });
  }
  stopped.fs.set_out_of_reach("kept");
  ASSERT_TRUE(deliver_all_and_stop(stopped)) << stopped.last_error;
  stopped.fs.set_out_of_reach("kept", false);
  ASSERT_TRUE(stopped.start());
  EXPECT_TRUE(stopped.fs.files("records/").empty() && stopped.refill().has_gap);
}

TEST(KeptCrash, PowerLossWhileFilesAreRemoved_LeavesNoSilentGap) {
  KeptWorld stopped;
  prepare_for_keeping(stopped);
  ASSERT_TRUE(deliver_all_and_stop(stopped) && stopped.start() && stopped.pass(2h));
  ASSERT_TRUE(stopped.keep(13, 2) && stopped.close());
  stopped.options.keep_delivered = 1h;
  const auto remove_old = [](KeptWorld& world) {
    const bool started = world.start();
    world.options.keep_delivered = 24h;
    return started;
  };
  fault_each_keeping_step(stopped, FaultKind::power_cut, remove_old, [](KeptWorld& world) {
    const auto [numbers, has_gap] = world.refill();
    EXPECT_EQ(numbers, world.range(has_gap ? 13 : 2, 14));
    EXPECT_EQ(world.complete({.since = world.now()}), world.range(13, 14));
    EXPECT_EQ(world.spool->kept().bytes, world.kept_bytes());
  });
}

TEST(KeptCrash, DroppedAfterOneTargetConfirmed_IsAGapOnlyForThatTarget) {
  for (const bool is_rejected : {false, true}) {
    KeptWorld stopped;
    stopped.two_targets = true;
    stopped.fs.set_capacity(std::uint64_t{13} << 20, 100'000);
    stopped.fill(1);
    ASSERT_TRUE(stopped.deliver(stopped.hub) == 1 &&
                (!is_rejected || stopped.deliver(stopped.shore, 1, Fate::rejected) == 1));
    ASSERT_TRUE(stopped.pass(1h) && stopped.close());
    const auto drop = [is_rejected](KeptWorld& world) {
      if (!world.open()) return false;
      return is_rejected ? world.spool->drop_quarantined(world.everything(), false).ok()
                         : world.spool->expire(world.records[0].sequence).ok();
    };
    fault_each_keeping_step(stopped, FaultKind::power_cut, drop, [](KeptWorld& world) {
      EXPECT_TRUE(world.refill().has_gap || world.refill().numbers.size() == 1);
      EXPECT_TRUE(world.complete({.since = world.now() - 1min}).empty());
      EXPECT_TRUE(world.complete({.target = world.shore}).empty());
    });
  }
}

TEST(KeptCrash, FaultAtEveryStepOfARetarget_NoMarkHidesItsRecords) {
  KeptWorld stopped;
  stopped.fs.set_capacity(std::uint64_t{13} << 20, 100'000);
  ASSERT_TRUE(stopped.start() && stopped.spool->target_number("other").ok() && stopped.put(1, 3));
  const Sequence first = stopped.due_for(stopped.hub).at(0).sequence;
  const TargetNumber other = *stopped.spool->target_number("other");
  ASSERT_TRUE(stopped.pass(2s) && stopped.restart() && stopped.pass(2s));
  const Nanoseconds before = stopped.now();
  ASSERT_GT(stopped.spool->delivered_since(other, before).first, first);
  ASSERT_TRUE(stopped.close());
  for (const FaultKind kind : {FaultKind::power_cut, FaultKind::full}) {
    bool has_struck = true;
    for (std::uint64_t step = 1; has_struck && !HasFailure(); ++step) {
      SCOPED_TRACE(step);
      KeptWorld world;
      world.copy_from(stopped);
      ASSERT_TRUE(world.open());
      world.fs.fail_at(world.fs.steps() + step, {kind});
      (void)world.spool->retarget(world.hub, other);
      has_struck = world.fs.counts().struck > 0;
      world.lose_power(step);
      ASSERT_TRUE(world.open()) << world.last_error;
      if (world.due_for(other).empty()) continue;
      EXPECT_LE(world.spool->delivered_since(other, before).first, first);
    }
  }
}

}  // namespace
}  // namespace holdfast
