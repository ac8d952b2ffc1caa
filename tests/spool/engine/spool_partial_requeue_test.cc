// A requeue of a record that some of its targets already have (R180, R181).
#include <fmt/format.h>
#include <gtest/gtest.h>

#include "spool/format/note.h"
#include "tests/support/sim/spool_world.h"

namespace holdfast {
namespace {

struct TwoTargetSpool : SpoolWorld {
  TwoTargetSpool() {
    two_targets = true;
    CHECK(open() && put(1, 1));
    all.everything = true;
  }
  bool reject_at_shore() { return deliver(shore, 1, Fate::rejected) == 1 && settle_down(); }
  bool quarantine() { return deliver(hub) == 1 && reject_at_shore() && spool->status().quarantined == 1; }
  Result<Requeued> requeue(const Spool::AdmitRequeue& admit = {}) {
    return spool->requeue(all, [this](const Envelope&) { return NewWay(route); }, {}, admit);
  }
  std::int64_t accepted() const { return spool->list(0, 1)->at(0).accepted_wall_ns; }

  RecordFilter all;
};

TEST(PartialRequeue, TargetThatHasIt_IsLeftOutInEveryRound) {
  TwoTargetSpool world;
  const std::int64_t accepted = world.accepted();
  ASSERT_TRUE(world.quarantine());
  for (int round = 0; round < 3; ++round) {
    world.clock.advance(std::chrono::hours(1));
    ASSERT_EQ(world.requeue()->changed, 1u);
    if (round == 1) {
      ASSERT_TRUE(world.close());
      world.forget();
      ASSERT_TRUE(world.open() && world.settle_down());
    }
    EXPECT_EQ(world.accepted(), accepted);
    EXPECT_EQ(world.due_count(world.hub), 0u);
    ASSERT_TRUE(world.reject_at_shore());
  }
  EXPECT_TRUE(world.spool->audit()->balanced());
}

TEST(PartialRequeue, TargetsThatBothRejectedIt_BothGetIt) {
  TwoTargetSpool world;
  ASSERT_EQ(world.deliver(world.hub, 1, Fate::rejected), 1);
  ASSERT_TRUE(world.reject_at_shore());
  ASSERT_EQ(world.requeue()->changed, 1u);
  EXPECT_EQ(world.due_count(world.hub), 1u);
  EXPECT_EQ(world.due_count(world.shore), 1u);
}

TEST(PartialRequeue, OptionalTarget_IsLeftOutOnceItHasIt) {
  TwoTargetSpool world;
  ASSERT_TRUE(world.quarantine());
  const TargetNumber spare = *world.spool->target_number("spare");
  world.route = *world.spool->route_number({{world.shore, true}, {spare, false}});
  ASSERT_TRUE(world.requeue().ok() && world.reject_at_shore());
  ASSERT_EQ(world.requeue()->changed, 1u);
  ASSERT_EQ(world.deliver(spare), 1);
  ASSERT_TRUE(world.reject_at_shore());
  ASSERT_EQ(world.requeue()->changed, 1u);
  EXPECT_EQ(world.spool->list(0, 1)->at(0).waiting, std::vector{world.shore});
}

TEST(PartialRequeue, TargetThatIsNewOnTheRoute_GetsIt) {
  TwoTargetSpool world;
  ASSERT_TRUE(world.quarantine());
  const TargetNumber third = *world.spool->target_number("third");
  world.route = *world.spool->route_number({{world.hub, true}, {third, true}});
  ASSERT_EQ(world.requeue()->changed, 1u);
  EXPECT_EQ(world.spool->list(0, 1)->at(0).waiting, std::vector{third});
}

TEST(PartialRequeue, RouteWhoseTargetsAllHaveIt_CountsItAsDelivered) {
  TwoTargetSpool world;
  ASSERT_TRUE(world.quarantine());
  world.route = *world.spool->route_number({{world.hub, true}});
  ASSERT_EQ(world.requeue()->changed, 1u);
  EXPECT_EQ(world.due_count(world.hub), 0u);
  EXPECT_EQ(world.spool->status().totals.delivered, 1u);
  EXPECT_TRUE(world.spool->audit()->balanced());
}

TEST(PartialRequeue, RecordThatIsNotAdmitted_Stays) {
  TwoTargetSpool world;
  ASSERT_TRUE(world.quarantine());
  std::vector<TargetNumber> asked;
  const auto refuse = [&](const QuarantinedRecord&, std::span<const TargetNumber> targets) {
    asked.assign(targets.begin(), targets.end());
    return false;
  };
  EXPECT_EQ(world.requeue(refuse)->stayed, 1u);
  EXPECT_EQ(asked, std::vector{world.shore});
  EXPECT_EQ(world.spool->status().quarantined, 1u);
}

TEST(PartialRequeue, TimeInQuarantine_DoesNotExpireIt) {
  TwoTargetSpool world;
  world.route = *world.spool->route_number({{world.hub, true}, {world.shore, true}}, std::chrono::hours(1));
  world.spool->set_configured_routes({world.route});
  ASSERT_TRUE(world.quarantine());
  world.clock.advance(std::chrono::hours(2));
  ASSERT_TRUE(world.requeue().ok() && world.settle_down());
  EXPECT_EQ(world.due_count(world.shore), 1u);
  world.clock.advance(std::chrono::hours(2));
  ASSERT_TRUE(world.settle_down());
  EXPECT_EQ(world.spool->status().totals.expired, 1u);
}

TEST(PartialRequeue, NoteOfAnEarlierRelease_ListsNoTarget) {
  const Bytes released{1, 40, 0, 2, 0, 0, 0, 2, 0, 0, 0, 'n', 'o'};
  const Note note = decode_note(released).value_or(Note());
  EXPECT_EQ(note.words, "no");
  EXPECT_TRUE(note.finished.empty());
}

void expect_only_the_shore_gets_it(TwoTargetSpool& world) {
  ASSERT_TRUE(world.open() && world.settle_down()) << world.last_error;
  ASSERT_EQ(world.spool->status().quarantined + world.due_count(world.shore), 1u);
  ASSERT_TRUE(world.requeue().ok());
  ASSERT_EQ(world.due_count(world.hub), 0u);
  ASSERT_EQ(world.deliver(world.shore), 1);
  ASSERT_TRUE(world.settle_down());
  EXPECT_EQ(world.spool->status().totals.delivered, 1u);
  EXPECT_TRUE(world.spool->audit()->balanced());
}

TEST(PartialRequeue, PowerLossAtEveryStep_OnlyTheRejectingTargetGetsItOnce) {
  for (const Loss loss : {Loss::drop_all, Loss::keep_names, Loss::random}) {
    bool finished = false;
    for (std::uint64_t step = 1; !finished; ++step) {
      SCOPED_TRACE(fmt::format("step {}, loss {}", step, static_cast<int>(loss)));
      TwoTargetSpool world;
      ASSERT_TRUE(world.quarantine());
      world.fs.fail_at(world.fs.steps() + step, {});
      finished = world.requeue().ok() && !world.fs.power_is_off();
      world.forget();
      world.fs.clear_faults();
      world.fs.lose_power(loss);
      ASSERT_NO_FATAL_FAILURE(expect_only_the_shore_gets_it(world));
    }
  }
}

}  // namespace
}  // namespace holdfast
