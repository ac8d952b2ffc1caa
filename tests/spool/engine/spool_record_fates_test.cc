// What the spool says has become of a record, on the simulated disk.
#include <gtest/gtest.h>

#include "tests/support/sim/spool_world.h"

namespace holdfast {
namespace {

using namespace std::chrono_literals;

RecordFilter all_records() {
  RecordFilter filter;
  filter.everything = true;
  return filter;
}

RecordFilter one_record(const RecordId& id, std::optional<TargetNumber> target = {}) {
  RecordFilter filter;
  filter.target = target;
  filter.id_prefix = id.hex();
  return filter;
}

struct FateWorld : SpoolWorld {
  FateWorld() {
    streamless = true;
    EXPECT_TRUE(open()) << last_error;
  }

  // Records 1 to 3 stay, and 4 and 5 expire after an hour.
  void store_five() {
    const RouteNumber expiring = *spool->route_number({{hub}}, 1h);
    spool->set_configured_routes({route, expiring});
    for (std::uint64_t number = 1; number <= 5; ++number) {
      Arrival arrival = message(number);
      if (number > 3) arrival.route = expiring;
      ids.push_back(spool->put_batch({&arrival, 1})->front().id);
    }
  }
  bool discard(std::size_t number) { return spool->discard(one_record(ids.at(number - 1)), false).ok(); }
  std::string fates() {
    std::string names;
    for (const RecordId& id : ids) {
      const std::optional<RecordFate> fate = *spool->fate(id);
      EXPECT_EQ(*spool->fate(id.short_hex()), fate);
      names.append(names.empty() ? "" : " ").append(fate ? fate_name(*fate) : "none");
    }
    return names;
  }

  std::vector<RecordId> ids;
};

TEST(RecordFates, FollowEachRecord_InTheJournalAndInFiles_AndAfterARestart) {
  for (const Nanoseconds waited : {Nanoseconds(0), Nanoseconds(20min)}) {
    FateWorld world;
    world.store_five();
    ASSERT_TRUE(world.pass(waited));
    EXPECT_EQ(world.fates(), "queued queued queued queued queued");
    ASSERT_TRUE(world.deliver(world.hub, 1) == 1 && world.deliver(world.hub, 1, Fate::rejected) == 1);
    ASSERT_TRUE(world.settle_down() && world.discard(3));
    EXPECT_EQ(world.fates(), "delivered quarantined discarded queued queued");
    ASSERT_TRUE(world.spool->drop_quarantined(all_records(), false).ok() && world.pass(2h) && world.pass(1min));
    EXPECT_EQ(world.fates(), "delivered discarded discarded expired expired");
    ASSERT_TRUE(world.close() && world.open());
    EXPECT_EQ(world.fates(), "delivered discarded discarded expired expired");
    EXPECT_EQ(*world.spool->fate(RecordId()), std::nullopt);
  }
}

TEST(RecordFates, RequeuedRecord_IsQueuedAndThenDelivered) {
  FateWorld world;
  world.store_five();
  ASSERT_TRUE(world.deliver(world.hub, 1, Fate::rejected) == 1 && world.settle_down());
  const auto same_way = [&](const Envelope&) { return NewWay(world.route, world.message(1).identity); };
  ASSERT_TRUE(world.spool->requeue(all_records(), same_way).ok());
  EXPECT_EQ(world.fates(), "queued queued queued queued queued");
  ASSERT_TRUE(world.deliver(world.hub) == 5 && world.pass(20min));
  EXPECT_EQ(world.fates(), "delivered delivered delivered delivered delivered");
}

TEST(RecordFates, DiscardForOneRequiredTarget_IsNeverCalledDelivered) {
  FateWorld world;
  world.two_targets = true;
  ASSERT_TRUE(world.close() && world.open());
  world.store_five();
  const auto discard_for_shore = [&](std::size_t index) {
    return world.spool->discard(one_record(world.ids[index], world.shore), false).ok();
  };
  ASSERT_TRUE(discard_for_shore(0) && discard_for_shore(1));
  EXPECT_EQ(world.fates(), "discarded discarded queued queued queued");
  ASSERT_TRUE(world.discard(2) && world.deliver(world.hub) == 4 && world.deliver(world.shore) == 1 &&
              world.pass(20min));
  EXPECT_EQ(world.fates(), "discarded discarded delivered delivered delivered");
}

TEST(RecordFates, PowerLossAtEveryStep_NoRemovedRecordCountsAsDelivered) {
  for (const Loss loss : {Loss::drop_all, Loss::random}) {
    bool finished = false;
    for (std::uint64_t step = 1; !finished; ++step) {
      SCOPED_TRACE(step);
      FateWorld world;
      world.store_five();
      ASSERT_TRUE(world.deliver(world.hub, 1, Fate::rejected) == 1 && world.settle_down());
      world.fs.fail_at(world.fs.steps() + step, {});
      finished = world.spool->drop_quarantined(all_records(), false).ok() && world.discard(2) && world.pass(2h) &&
                 world.pass(1min);
      world.forget();
      world.fs.clear_faults();
      world.fs.lose_power(loss);
      ASSERT_TRUE(world.open()) << world.last_error;
      for (int look = 0; look < 2; ++look) {
        ASSERT_EQ(world.fates().find("delivered"), std::string::npos) << world.fates();
        ASSERT_TRUE(world.settle_down());
      }
      ASSERT_TRUE(!finished || world.fates().starts_with("discarded discarded queued")) << world.fates();
    }
  }
}

}  // namespace
}  // namespace holdfast
