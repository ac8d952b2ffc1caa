// Optional targets: a record waits for its required ones, and for an optional one only as far as that may lag. What
// leaves without it is counted.
#include <gtest/gtest.h>

#include <array>
#include <random>

#include "tests/support/sim/spool_world.h"
#include "tests/support/sim/sweep.h"

namespace holdfast {
namespace {

constexpr std::uint64_t kPlenty = 1u << 30;

struct OptionalWorld : SpoolWorld {
  explicit OptionalWorld(std::uint64_t may_lag, std::uint64_t seed = 1) : SpoolWorld(seed) {
    options.optional_targets["archive"] = {may_lag, kPlenty};
  }

  // The hub is required, the archive is not.
  bool start() {
    if (!open()) return false;
    const auto number = spool->target_number("archive");
    if (!number) return false;
    archive = *number;
    const auto both = spool->route_number({{hub, true}, {archive, false}});
    if (!both) return false;
    route = *both;
    spool->set_active_targets({hub, archive});
    return true;
  }
  bool restart() { return close() && start() && settle_down(); }
  bool lose_power() {
    forget();
    fs.lose_power(Loss::drop_all);
    return start() && settle_down();
  }

  TargetStatus status_of(TargetNumber target) {
    for (const TargetStatus& one : spool->status().targets) {
      if (one.number == target) return one;
    }
    ADD_FAILURE() << "no such target";
    return {};
  }
  std::uint64_t lagging() { return status_of(archive).lagging_records; }
  std::uint64_t left_without() { return status_of(archive).left_without; }
  std::uint64_t in_custody() { return spool->status().in_custody; }
  void expect_balanced() {
    const auto audit = spool->audit();
    ASSERT_TRUE(audit.ok()) << audit.error().text;
    EXPECT_TRUE(audit->balanced());
    const auto without = audit->left_without.find("archive");
    EXPECT_EQ(without == audit->left_without.end() ? 0 : without->second, left_without());
  }
  // What the archive is given when it begins anew.
  std::vector<std::uint64_t> due_at_archive() {
    DueCursor cursor;
    std::vector<std::uint64_t> numbers;
    const auto due = spool->due(archive, Drain::fifo, cursor, 10'000, kPlenty);
    EXPECT_TRUE(due.ok());
    for (const DueRecord& record : *due) numbers.push_back(message_number(record.envelope));
    return numbers;
  }
  bool all_in_files() {
    clock.advance(std::chrono::seconds(2));
    return settle_down() && spool->status().in_journal == 0;
  }

  TargetNumber archive{};
};

using Numbers = std::vector<std::uint64_t>;

// In the journal, and in files.
class OptionalTarget : public testing::TestWithParam<bool> {
 protected:
  static bool in_files(OptionalWorld& world) { return !GetParam() || world.all_in_files(); }
};
INSTANTIATE_TEST_SUITE_P(Places, OptionalTarget, testing::Bool(),
                         [](const auto& place) { return place.param ? "InFiles" : "InTheJournal"; });

TEST_P(OptionalTarget, ThatMayNotLag_IsLeftWithout_AndEachIsCounted) {
  OptionalWorld world(0);
  ASSERT_TRUE(world.start());
  ASSERT_TRUE(world.put(1, 10));
  ASSERT_TRUE(in_files(world));
  ASSERT_EQ(world.deliver(world.archive, 4), 4);
  ASSERT_EQ(world.deliver(world.hub), 10);
  ASSERT_TRUE(world.settle_down());
  EXPECT_EQ(world.in_custody(), 0u);
  EXPECT_EQ(world.left_without(), 6u);
  EXPECT_EQ(world.status_of(world.archive).left_without_now, 6u);
  EXPECT_EQ(world.status_of(world.archive).waiting_records, 0u);
  EXPECT_EQ(world.status_of(world.hub).left_without, 0u);
  world.expect_balanced();
  EXPECT_EQ(world.spool->audit()->delivered, 10u) << "as without it they are delivered";
  ASSERT_TRUE(world.restart());
  EXPECT_EQ(world.left_without(), 6u);
  EXPECT_EQ(world.status_of(world.archive).left_without_now, 0u);
  world.expect_balanced();
}

TEST_P(OptionalTarget, WithNoWordInTheOptions_MayNotLag) {
  OptionalWorld world(7);
  world.options.optional_targets.clear();
  ASSERT_TRUE(world.start());
  ASSERT_TRUE(world.put(1, 3));
  ASSERT_TRUE(in_files(world));
  ASSERT_EQ(world.deliver(world.hub), 3);
  ASSERT_TRUE(world.settle_down());
  EXPECT_EQ(world.in_custody(), 0u);
  EXPECT_EQ(world.left_without(), 3u);
}

TEST_P(OptionalTarget, MayLagToItsLimit_AndNotOneFurther) {
  OptionalWorld world(5);
  ASSERT_TRUE(world.start());
  ASSERT_TRUE(world.put(1, 5));
  ASSERT_TRUE(in_files(world));
  ASSERT_EQ(world.deliver(world.hub), 5);
  ASSERT_TRUE(world.settle_down());
  EXPECT_EQ(world.in_custody(), 5u);
  EXPECT_EQ(world.left_without(), 0u) << "at the limit";
  ASSERT_TRUE(world.put(6, 3));
  ASSERT_TRUE(in_files(world));
  EXPECT_EQ(world.lagging(), 5u) << "what waits for the hub as well is no lag";
  ASSERT_EQ(world.deliver(world.hub), 3);
  ASSERT_TRUE(world.settle_down());
  EXPECT_EQ(world.left_without(), 3u) << "above it";
  EXPECT_EQ(world.due_at_archive(), (Numbers{1, 2, 3, 4, 5}));
  world.expect_balanced();

  ASSERT_EQ(world.deliver(world.archive, 2), 2);
  ASSERT_TRUE(world.settle_down());
  EXPECT_EQ(world.lagging(), 3u);
  ASSERT_TRUE(world.put(9, 3));
  ASSERT_TRUE(in_files(world));
  ASSERT_EQ(world.deliver(world.hub), 3);
  ASSERT_TRUE(world.settle_down());
  EXPECT_EQ(world.due_at_archive(), (Numbers{3, 4, 5, 9, 10})) << "it has room for two again";
  EXPECT_EQ(world.left_without(), 4u);
  EXPECT_EQ(world.deliver(world.archive), 5);
  ASSERT_TRUE(world.settle_down());
  EXPECT_EQ(world.in_custody(), 0u);
  EXPECT_EQ(world.lagging(), 0u);
  world.expect_balanced();
}

// Small records take more of the disk than they have bytes, and it is the disk that must not be full.
TEST_P(OptionalTarget, MayLagByWhatItsFilesTakeOnTheDisk) {
  constexpr std::uint64_t kMayTake = 64u << 10, kBlock = 4096;
  OptionalWorld world(1000);
  world.options.optional_targets["archive"].bytes = kMayTake;
  ASSERT_TRUE(world.start());
  ASSERT_TRUE(world.put(1, 100));
  ASSERT_TRUE(in_files(world));
  ASSERT_EQ(world.deliver(world.hub), 100);
  ASSERT_TRUE(world.all_in_files() && world.remove_names());
  EXPECT_EQ(world.names().size() * kBlock, kMayTake);
  EXPECT_EQ(world.lagging(), kMayTake / kBlock);
  EXPECT_EQ(world.left_without(), 100 - kMayTake / kBlock);
}

TEST_P(OptionalTarget, AfterARestart_ItsLagCountsAsBefore) {
  for (const bool power_lost : {false, true}) {
    SCOPED_TRACE(power_lost ? "power lost" : "clean stop");
    OptionalWorld world(5);
    ASSERT_TRUE(world.start());
    ASSERT_TRUE(world.put(1, 8));
    ASSERT_TRUE(in_files(world));
    ASSERT_EQ(world.deliver(world.hub), 8);
    ASSERT_TRUE(world.settle_down());
    ASSERT_TRUE(world.write_settlements());
    ASSERT_TRUE(world.put(9, 1)) << "what was settled is on the medium with its sync";
    const auto again = power_lost ? world.lose_power() : world.restart();
    ASSERT_TRUE(again) << world.last_error;
    ASSERT_GE(world.deliver(world.hub), 1);
    ASSERT_TRUE(world.settle_down());
    EXPECT_EQ(world.lagging(), 5u);
    EXPECT_EQ(world.in_custody(), 5u);
    EXPECT_EQ(world.left_without(), 4u);
    EXPECT_EQ(world.due_at_archive(), (Numbers{1, 2, 3, 4, 5}));
    world.expect_balanced();
  }
}

TEST_P(OptionalTarget, WhoseLimitWasLowered_IsLeftWithoutWhatIsAboveIt) {
  OptionalWorld world(5);
  ASSERT_TRUE(world.start());
  ASSERT_TRUE(world.put(1, 5));
  ASSERT_TRUE(in_files(world));
  ASSERT_EQ(world.deliver(world.hub), 5);
  world.options.optional_targets["archive"].records = 2;
  ASSERT_TRUE(world.restart());
  EXPECT_EQ(world.in_custody(), 2u);
  EXPECT_EQ(world.left_without(), 3u);
  EXPECT_EQ(world.due_at_archive(), (Numbers{1, 2}));
  world.expect_balanced();
}

// Renamed or removed: what waited for it is kept, and can be sent elsewhere; nothing more begins to wait.
TEST_P(OptionalTarget, ThatIsGone_KeepsWhatWaitsForItAlone_AndNothingNew) {
  for (const bool power_lost : {false, true}) {
    SCOPED_TRACE(power_lost ? "power lost" : "clean stop");
    OptionalWorld world(5);
    ASSERT_TRUE(world.start());
    ASSERT_TRUE(world.put(1, 3));
    ASSERT_TRUE(in_files(world));
    ASSERT_EQ(world.deliver(world.hub), 3);
    ASSERT_TRUE(world.settle_down());
    ASSERT_TRUE(world.put(4, 2));
    const Arrival elsewhere = world.message(99);
    ASSERT_TRUE(world.spool->remember_places(std::vector{&elsewhere}).ok())
        << "with it the hub's words are on the medium";
    world.options.optional_targets.clear();
    ASSERT_TRUE(power_lost ? world.lose_power() : world.restart());
    const TargetNumber shelf = *world.spool->target_number("shelf");
    world.spool->set_active_targets({world.hub, shelf});
    ASSERT_GE(world.deliver(world.hub), 2);
    ASSERT_TRUE(world.settle_down());
    EXPECT_EQ(world.due_at_archive(), (Numbers{1, 2, 3}));
    EXPECT_EQ(world.status_of(world.archive).waiting_records, 3u);
    EXPECT_EQ(world.left_without(), 2u);
    world.expect_balanced();
    const auto moved = world.spool->retarget(world.archive, shelf);
    ASSERT_TRUE(moved.ok());
    EXPECT_EQ(*moved, 3u);
    EXPECT_EQ(world.deliver(shelf), 3);
    ASSERT_TRUE(world.settle_down());
    EXPECT_EQ(world.in_custody(), 0u);
    world.expect_balanced();
  }
}

TEST_P(OptionalTarget, ThatRejects_IsLeftWithout_AndTheRecordIsDelivered) {
  for (const bool first : {false, true}) {
    SCOPED_TRACE(first ? "before the required one has it" : "after");
    OptionalWorld world(5);
    ASSERT_TRUE(world.start());
    ASSERT_TRUE(world.put(1, 3));
    ASSERT_TRUE(in_files(world));
    if (!first) {
      ASSERT_EQ(world.deliver(world.hub), 3);
    }
    ASSERT_EQ(world.deliver(world.archive, 3, Fate::rejected), 3);
    ASSERT_TRUE(world.settle_down() && world.settle_down()) << "a round sets it aside, the next one looks again";
    EXPECT_EQ(world.in_custody(), first ? 3u : 0u);
    if (first) {
      ASSERT_EQ(world.deliver(world.hub), 3);
    }
    ASSERT_TRUE(world.settle_down());
    EXPECT_EQ(world.in_custody(), 0u);
    EXPECT_EQ(world.spool->status().quarantined, 0u);
    EXPECT_EQ(world.left_without(), 3u);
    EXPECT_EQ(world.lagging(), 0u);
    world.expect_balanced();
  }
}

TEST_P(OptionalTarget, ThatKeepsPace_GetsEveryRecordOfABacklog) {
  OptionalWorld world(100);
  ASSERT_TRUE(world.start());
  for (std::uint64_t first = 1; first < 2000; first += 100) {
    ASSERT_TRUE(world.put(first, 100));
    ASSERT_TRUE(in_files(world));
    if (GetParam()) continue;
    ASSERT_EQ(world.deliver(world.hub, 100), 100);
    ASSERT_EQ(world.deliver(world.archive, 100), 100);
  }
  while (world.deliver(world.hub, 100) > 0) {
    ASSERT_TRUE(world.maintain());
    ASSERT_EQ(world.deliver(world.archive, 100), 100);
    ASSERT_TRUE(world.maintain());
  }
  ASSERT_TRUE(world.settle_down());
  EXPECT_EQ(world.left_without(), 0u);
  EXPECT_EQ(world.in_custody(), 0u);
  EXPECT_EQ(world.status_of(world.archive).delivered, 2000u);
  world.expect_balanced();
}

TEST_P(OptionalTarget, SeveralOfARoute_AndRoutesThatShareOne_AreEachWaitedForAsTheRouteSays) {
  OptionalWorld world(2);
  world.options.optional_targets["shelf"] = {1, kPlenty};
  ASSERT_TRUE(world.start());
  const TargetNumber shore = *world.spool->target_number("shore"), shelf = *world.spool->target_number("shelf");
  world.spool->set_active_targets({world.hub, world.archive, shore, shelf});
  world.route = *world.spool->route_number({{world.archive, false}, {world.hub, true}, {shelf, false}, {shore, true}});
  ASSERT_TRUE(world.put(1, 4));
  world.route = *world.spool->route_number({{world.hub, true}, {shelf, false}});
  ASSERT_TRUE(world.put(5, 2));
  ASSERT_TRUE(in_files(world));
  ASSERT_EQ(world.deliver(world.hub), 6);
  ASSERT_TRUE(world.settle_down());
  EXPECT_EQ(world.in_custody(), 5u) << "of 5 and 6 one may wait for the shelf; 1 to 4 wait for the shore";
  EXPECT_EQ(world.status_of(shelf).lagging_records, 1u);
  EXPECT_EQ(world.status_of(shelf).left_without, 1u);
  EXPECT_EQ(world.lagging(), 0u);
  ASSERT_EQ(world.deliver(shore), 4);
  ASSERT_TRUE(world.settle_down());
  EXPECT_EQ(world.due_at_archive(), (Numbers{1, 2}));
  EXPECT_EQ(world.left_without(), 2u);
  EXPECT_EQ(world.status_of(shelf).left_without, 5u);
  EXPECT_EQ(world.in_custody(), 3u);
  ASSERT_EQ(world.deliver(shelf), 1);
  ASSERT_EQ(world.deliver(world.archive), 2);
  ASSERT_TRUE(world.settle_down());
  EXPECT_EQ(world.in_custody(), 0u);
  EXPECT_EQ(world.status_of(shelf).left_without, 5u);
  world.expect_balanced();
}

TEST_P(OptionalTarget, WhatItHasGotOrRejects_MakesRoom_ThoughTheRecordWaitsForAnother) {
  for (const Fate fate : {Fate::delivered, Fate::rejected}) {
    OptionalWorld world(2);
    world.options.optional_targets["shelf"] = {10, kPlenty};
    ASSERT_TRUE(world.start());
    const TargetNumber shelf = *world.spool->target_number("shelf");
    world.route = *world.spool->route_number({{world.hub, true}, {world.archive, false}, {shelf, false}});
    for (const std::uint64_t first : {1, 3}) {
      ASSERT_TRUE(world.put(first, 2));
      ASSERT_TRUE(in_files(world));
      ASSERT_EQ(world.deliver(world.hub), 2);
      ASSERT_TRUE(world.settle_down());
      EXPECT_EQ(world.lagging(), 2u);
      ASSERT_EQ(world.deliver(world.archive, 2, fate), 2);
      ASSERT_TRUE(world.settle_down() && world.settle_down());
      EXPECT_EQ(world.lagging(), 0u);
    }
    EXPECT_EQ(world.status_of(shelf).lagging_records, 4u);
    ASSERT_EQ(world.deliver(shelf), 4);
    ASSERT_TRUE(world.settle_down());
    EXPECT_EQ(world.in_custody(), 0u);
    EXPECT_EQ(world.left_without(), fate == Fate::rejected ? 4u : 0u);
    world.expect_balanced();
  }
}

// What one said of many records is not kept in place of what another says of the next.
TEST(OptionalTargetDown, WhatAnotherRejects_DoesNotKeepRecordsFromTheQuarantine) {
  OptionalWorld world(10);
  world.options.optional_targets["shelf"] = {10'000, kPlenty};
  ASSERT_TRUE(world.start());
  const TargetNumber shelf = *world.spool->target_number("shelf"), shore = *world.spool->target_number("shore");
  world.spool->set_active_targets({world.hub, world.archive, shore});
  world.route = *world.spool->route_number({{world.hub, true}, {world.archive, false}, {shelf, false}});
  for (std::uint64_t first = 1; first <= 5000; first += 100) {
    ASSERT_TRUE(world.put(first, 100));
    ASSERT_EQ(world.deliver(world.archive, 100, Fate::rejected), 100);
    ASSERT_EQ(world.deliver(world.hub, 100), 100);
    ASSERT_TRUE(world.settle_down());
  }
  EXPECT_EQ(world.in_custody(), 5000u) << "the shelf may lag";
  world.route = *world.spool->route_number({{world.hub, true}, {shore, true}});
  ASSERT_TRUE(world.put(5001, 1));
  ASSERT_EQ(world.deliver(shore, 1, Fate::rejected), 1);
  ASSERT_TRUE(world.settle_down());
  ASSERT_EQ(world.deliver(world.hub, 1), 1);
  ASSERT_TRUE(world.settle_down() && world.settle_down());
  EXPECT_EQ(world.spool->status().quarantined, 1u);
  EXPECT_EQ(world.in_custody(), 5000u);
}

TEST(OptionalTargetDown, ALongStreamFlowsPast_AndTheDiskHoldsItsLimit) {
  OptionalWorld world(5);
  ASSERT_TRUE(world.start());
  for (std::uint64_t first = 1; first <= 3000; first += 50) {
    ASSERT_TRUE(world.put(first, 50));
    ASSERT_EQ(world.deliver(world.hub), 50);
    world.clock.advance(std::chrono::milliseconds(300));
    ASSERT_TRUE(world.settle_down());
  }
  EXPECT_EQ(world.in_custody(), 5u);
  EXPECT_EQ(world.left_without(), 2995u);
  EXPECT_EQ(world.names().size(), 5u);
  world.expect_balanced();
  ASSERT_TRUE(world.lose_power());
  EXPECT_LE(world.in_custody(), 5u + 50u) << "and what the hub's last words were about, if the cut took them";
  world.cursors.clear();
  ASSERT_GE(world.deliver(world.hub), 0);
  ASSERT_TRUE(world.settle_down());
  EXPECT_EQ(world.in_custody(), 5u);
  EXPECT_EQ(world.left_without(), 2995u);
  world.expect_balanced();
}

// A required target behind a slow link moves, and takes longer than `linger`.
TEST(OptionalTargetDown, SendsNothingToFilesThatARequiredTargetIsAboutToTake) {
  OptionalWorld world(0);
  ASSERT_TRUE(world.start());
  ASSERT_TRUE(world.put(1, 20));
  for (int i = 0; i < 20; ++i) {
    world.clock.advance(std::chrono::milliseconds(900));
    ASSERT_EQ(world.deliver(world.hub, 1), 1);
    ASSERT_TRUE(world.settle_down());
    ASSERT_TRUE(world.fs.files("records/").empty()) << i;
  }
}

TEST(OptionalTargetDown, WhatWasOnItsWayWhenItWasLetGo_IsNotCountedOnceItHasCome) {
  OptionalWorld world(0);
  ASSERT_TRUE(world.start());
  ASSERT_TRUE(world.put(1, 2));
  DueCursor cursor;
  const auto due = world.spool->due(world.archive, Drain::fifo, cursor, 10, kPlenty);
  ASSERT_EQ(due->size(), 2u);
  ASSERT_EQ(world.deliver(world.hub), 2);
  EXPECT_EQ(world.left_without(), 2u);
  const std::vector<Settlement> one{{due->front().sequence, Fate::delivered, Reason::none, {}}};
  ASSERT_TRUE(world.spool->settle(world.archive, one).ok());
  ASSERT_TRUE(world.spool->settle(world.archive, one).ok());
  EXPECT_EQ(world.left_without(), 1u);
  ASSERT_TRUE(world.restart());
  EXPECT_EQ(world.left_without(), 1u);
  world.expect_balanced();
}

// Settled before and while its row is written: its row says that it waits.
TEST(OptionalTargetUnderCuts, WhatLeavesWithoutItWhileItGoesToAFile_StaysCounted) {
  OptionalWorld world(0);
  ASSERT_TRUE(world.start());
  ASSERT_TRUE(world.put(1, 3));
  DueCursor cursor;
  const auto due = world.spool->due(world.hub, Drain::fifo, cursor, 10, kPlenty);
  ASSERT_TRUE(due.ok() && due->size() == 3);
  std::vector<Settlement> settlements;
  for (const DueRecord& record : *due) settlements.push_back({record.sequence, Fate::delivered, Reason::none, {}});
  bool files_synced = false, settled = false;
  world.fs.observe([&](std::uint64_t, std::string_view verb, std::string_view path) {
    files_synced = files_synced || verb == "sync_all";
    if (!files_synced || settled || !path.starts_with("index.sqlite3")) return;
    settled = true;
    EXPECT_TRUE(world.spool->settle(world.hub, settlements).ok());
  });
  ASSERT_TRUE(world.all_in_files());
  world.fs.observe({});
  ASSERT_TRUE(settled && world.settle_down());
  EXPECT_EQ(world.in_custody(), 0u);
  EXPECT_EQ(world.left_without(), 3u);
  ASSERT_TRUE(world.lose_power());
  EXPECT_EQ(world.left_without(), 3u);
  world.expect_balanced();
}

TEST(OptionalTargetUnderCuts, ThatIsGone_KeepsWhatHadWaited_AndNothingThatHadLeft) {
  OptionalWorld world(5);
  ASSERT_TRUE(world.start());
  ASSERT_TRUE(world.put(1, 50));
  ASSERT_EQ(world.deliver(world.hub), 50);
  ASSERT_TRUE(world.write_settlements());
  ASSERT_EQ(world.left_without(), 45u);
  world.options.optional_targets.clear();
  ASSERT_TRUE(world.lose_power());
  EXPECT_EQ(world.in_custody(), 5u);
  EXPECT_EQ(world.left_without(), 45u);
  EXPECT_EQ(world.due_at_archive(), (Numbers{1, 2, 3, 4, 5}));
  world.expect_balanced();
}

// The archive had rejected them, and is required now: its word of then lets nothing leave.
TEST(OptionalTargetUnderCuts, ThatBecameRequired_GetsWhatItWasLeftWithout) {
  OptionalWorld world(10);
  ASSERT_TRUE(world.start());
  ASSERT_TRUE(world.put(1, 3));
  ASSERT_EQ(world.deliver(world.archive, 3, Fate::rejected), 3);
  ASSERT_TRUE(world.settle_down());
  ASSERT_TRUE(world.write_settlements()) << "the journal says it";
  const auto moved = world.spool->retarget(world.hub, world.archive);
  ASSERT_TRUE(moved.ok()) << moved.error().text;
  ASSERT_TRUE(world.lose_power());
  EXPECT_EQ(world.due_at_archive(), (Numbers{1, 2, 3}));
  EXPECT_EQ(world.in_custody(), 3u);
  world.expect_balanced();
}

TEST(OptionalTargetUnderCuts, KeepsTheOldest_NotWhatHadLeftWithoutIt) {
  OptionalWorld world(5);
  ASSERT_TRUE(world.start());
  ASSERT_TRUE(world.put(1, 5));
  ASSERT_EQ(world.deliver(world.hub), 5);
  ASSERT_TRUE(world.all_in_files());
  const Arrival elsewhere = world.message(99);
  ASSERT_TRUE(world.spool->remember_places(std::vector{&elsewhere}).ok()) << "with it the rows are on the medium";
  ASSERT_TRUE(world.put(6, 20));
  ASSERT_EQ(world.deliver(world.hub), 20);
  ASSERT_TRUE(world.write_settlements());
  ASSERT_TRUE(world.lose_power());
  EXPECT_EQ(world.due_at_archive(), (Numbers{1, 2, 3, 4, 5}));
  EXPECT_EQ(world.left_without(), 20u);
  world.expect_balanced();
}

// A start finds them again while it is at work already.
TEST_P(OptionalTarget, AfterARestart_TheOldestKeepTheirPlaces_WhateverComesMeanwhile) {
  OptionalWorld world(5);
  ASSERT_TRUE(world.start());
  ASSERT_TRUE(world.put(1, 5));
  ASSERT_EQ(world.deliver(world.hub), 5);
  ASSERT_TRUE(world.settle_down());
  ASSERT_TRUE(world.close() && world.start());
  ASSERT_TRUE(world.put(6, 7));
  if (GetParam()) {
    world.clock.advance(std::chrono::seconds(2));
    ASSERT_TRUE(world.maintain());
  }
  ASSERT_EQ(world.deliver(world.hub), 7);
  ASSERT_TRUE(world.settle_down());
  EXPECT_EQ(world.due_at_archive(), (Numbers{1, 2, 3, 4, 5}));
  EXPECT_EQ(world.left_without(), 7u);
  EXPECT_EQ(world.in_custody(), 5u);
  world.expect_balanced();
}

// What could not be written down is said again, not forgotten.
TEST(OptionalTargetOnAFullDisk, WhatItRejected_LeavesOnceThereIsRoom) {
  OptionalWorld world(5);
  ASSERT_TRUE(world.start());
  ASSERT_TRUE(world.put(1, 3));
  ASSERT_TRUE(world.all_in_files());
  ASSERT_EQ(world.deliver(world.archive, 3, Fate::rejected), 3);
  ASSERT_TRUE(world.settle_down());
  ASSERT_EQ(world.deliver(world.hub), 3);
  const std::uint64_t struck = world.fs.counts().struck;
  world.fs.fail_next({FaultKind::full, true, false});
  ASSERT_TRUE(world.maintain(2)) << world.last_error;
  EXPECT_GT(world.fs.counts().struck, struck);
  world.fs.clear_faults();
  ASSERT_TRUE(world.settle_down());
  EXPECT_EQ(world.in_custody(), 0u);
  EXPECT_EQ(world.left_without(), 3u);
  world.expect_balanced();
}

// What the archive has not got in the end was counted, the hub has all, and the disk holds no more for the archive than
// it may lag.
void expect_accounted_for(OptionalWorld& world, std::uint64_t may_lag) {
  ASSERT_TRUE(world.settle_down());
  world.cursors.clear();
  while (world.deliver(world.hub, 100) > 0) ASSERT_TRUE(world.settle_down());
  ASSERT_TRUE(world.settle_down());
  EXPECT_LE(world.in_custody(), may_lag);
  EXPECT_EQ(world.in_custody(), world.lagging());
  world.cursors.clear();
  while (world.deliver(world.archive, 100) > 0) ASSERT_TRUE(world.settle_down());
  ASSERT_TRUE(world.settle_down());
  EXPECT_EQ(world.in_custody(), 0u);
  EXPECT_EQ(world.lagging(), 0u);
  std::uint64_t missing = 0;
  for (const std::uint64_t number : world.acknowledged) {
    EXPECT_TRUE(world.delivered[number].contains(world.hub)) << number;
    missing += world.delivered[number].contains(world.archive) ? 0u : 1u;
  }
  EXPECT_LE(missing, world.left_without());
  EXPECT_EQ(world.spool->status().quarantined, 0u);
  world.expect_balanced();
  ASSERT_TRUE(world.restart());
  EXPECT_EQ(world.in_custody(), 0u);
  EXPECT_LE(missing, world.left_without());
}

TEST(OptionalTargetUnderCuts, WhatItDoesNotGet_IsCounted) {
  for (std::uint64_t seed = 1; seed <= 60; ++seed) {
    SCOPED_TRACE("seed " + std::to_string(seed));
    std::mt19937_64 random(seed);
    OptionalWorld world(20, seed);
    ASSERT_TRUE(world.start());
    std::uint64_t next = 1;
    for (int turn = 0; turn < 60; ++turn) {
      switch (random() % 8) {
        case 0:
        case 1: {
          const std::uint64_t count = 1 + random() % 60;
          ASSERT_TRUE(world.put(next, count)) << world.last_error;
          next += count;
          break;
        }
        case 2:
        case 3:
          ASSERT_GE(world.deliver(world.hub, random() % 80), 0);
          break;
        case 4:
          ASSERT_GE(world.deliver(world.archive, random() % 30), 0);
          break;
        case 5:
          world.clock.advance(std::chrono::milliseconds(random() % 2 == 0 ? random() % 1500 : random() % 6000));
          ASSERT_TRUE(world.maintain(1 + static_cast<int>(random() % 4)));
          break;
        case 6:
          ASSERT_GE(world.deliver(world.archive, random() % 4, Fate::rejected), 0);
          break;
        default:
          if (random() % 3 != 0) break;
          world.forget();
          world.fs.lose_power(random() % 2 == 0 ? Loss::drop_all : Loss::random);
          ASSERT_TRUE(world.start()) << world.last_error;
      }
    }
    expect_accounted_for(world, 20);
    if (testing::Test::HasFailure()) return;
  }
}

// The archive may lag by three: records wait for it in the journal, go to files, leave, and come back into its window.
void lags(OptionalWorld& world) {
  if (!world.start() || !world.put(1, 6)) return;
  if (world.deliver(world.hub, 5) < 0 || world.deliver(world.archive, 1) < 0) return;
  world.clock.advance(std::chrono::seconds(2));
  if (!world.maintain(3) || !world.put(7, 4) || world.deliver(world.hub, 4) < 0) return;
  if (world.deliver(world.archive, 1, Fate::rejected) < 0 || !world.maintain(3)) return;
  world.clock.advance(std::chrono::seconds(2));
  if (!world.maintain(2) || world.deliver(world.hub, 2) < 0 || !world.maintain(2)) return;
  if (!world.put(11, 4) || world.deliver(world.hub) < 0 || !world.close()) return;
  if (!world.start() || !world.maintain(4) || world.deliver(world.archive, 2) < 0) return;
  if (!world.put(15, 3) || world.deliver(world.hub) < 0) return;
  world.remove_names();
}

TEST(OptionalTargetUnderCuts, PowerGoesAtEveryStep_WhatItDoesNotGetIsCounted) {
  OptionalWorld whole(3);
  lags(whole);
  ASSERT_EQ(whole.acknowledged.size(), 17u) << whole.last_error;
  for (std::uint64_t step = 1; step <= whole.fs.steps(); step += sweep_stride()) {
    const Loss loss = std::array{Loss::drop_all, Loss::keep_all, Loss::random}[step % 3];
    SCOPED_TRACE("cut at step " + std::to_string(step) + ", loss " + std::to_string(static_cast<int>(loss)));
    OptionalWorld world(3, step);
    world.fs.fail_at(step, {FaultKind::power_cut, true, false});
    lags(world);
    world.forget();
    world.fs.clear_faults();
    world.fs.lose_power(loss);
    ASSERT_TRUE(world.start()) << world.last_error;
    expect_accounted_for(world, 3);
    if (testing::Test::HasFailure()) return;
  }
}

}  // namespace
}  // namespace holdfast
