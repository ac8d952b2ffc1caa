// B11 in appliance/gateway/balance/RULES.md, on a simulated disk.
#include "appliance/service/status/hub_scope.h"

#include <gtest/gtest.h>

#include "spool/record/drop_counter.h"
#include "tests/support/sim/spool_world.h"

namespace holdfast {
namespace {

using namespace std::chrono_literals;

// The target "shore" is local. Records 1 to 3 go only there, and 4 to 7 also to the hub. All expire after a minute.
struct ScopedSpool : SpoolWorld {
  ScopedSpool() {
    two_targets = true;
    EXPECT_TRUE(open()) << last_error;
    const RouteNumber local = *spool->route_number({{shore}}, 1min),
                      both = *spool->route_number({{hub}, {shore}}, 1min);
    spool->set_configured_routes({local, both});
    scope.local_routes = {local};
    route = local;
    EXPECT_TRUE(put(1, 3));
    route = both;
    EXPECT_TRUE(put(4, 4));
  }
  HubCounts counts() const { return count_for_hub(*spool, spool->status(), scope, false); }
  bool expire() { return pass(2min) && pass(2min); }
  bool drop_quarantine() const {
    RecordFilter all;
    all.everything = true;
    return spool->drop_quarantined(all, false).ok();
  }

  HubScope scope{.local_targets = {"shore"}};
};

TEST(HubScopeCounts, ExpiredRecords_CountOnlyIfTheHubLacksThem) {
  ScopedSpool world;
  ASSERT_EQ(world.deliver(world.hub, 3), 3);
  ASSERT_TRUE(world.expire());
  ASSERT_EQ(world.spool->status().totals.expired, 7U);
  EXPECT_EQ(world.counts().dropped, 1U);
  world.scope = {};
  EXPECT_EQ(world.counts().dropped, 7U) << "a target that is not known to be local may be the hub's";
  SiteCensus census;
  ASSERT_TRUE(world.spool->count_by_site(census).ok());
  EXPECT_EQ(census.unattributed, 7U);
}

TEST(HubScopeCounts, QuarantinedRecords_CountOnlyIfTheHubLacksThem_AlsoOnceDropped) {
  ScopedSpool world;
  ASSERT_EQ(world.deliver(world.hub, 3), 3);
  ASSERT_EQ(world.deliver(world.shore, 7, Fate::rejected), 7);
  ASSERT_EQ(world.deliver(world.hub, 1, Fate::rejected), 1);
  ASSERT_TRUE(world.settle_down());
  ASSERT_EQ(world.spool->status().quarantined, 7U);
  EXPECT_EQ(world.counts().quarantined, 1U);
  EXPECT_FALSE(world.counts().quarantine_has_only_messages);
  world.scope.local_routes.clear();
  EXPECT_EQ(world.counts().quarantined, 1U) << "the routes have changed";
  ASSERT_TRUE(world.drop_quarantine());
  EXPECT_EQ(world.counts().dropped, 1U);
}

TEST(HubScopeCounts, PowerLossAtEveryStep_EachRecordOfTheHubIsHeldOrCounted_AndNoOther) {
  for (const Loss loss : {Loss::drop_all, Loss::random}) {
    bool finished = false;
    for (std::uint64_t step = 1; !finished; ++step) {
      SCOPED_TRACE(step);
      ScopedSpool world;
      ASSERT_EQ(world.deliver(world.shore, 1, Fate::rejected), 1);
      ASSERT_TRUE(world.settle_down());
      world.fs.fail_at(world.fs.steps() + step, {});
      finished = world.drop_quarantine() && world.expire();
      world.forget();
      world.fs.clear_faults();
      world.fs.lose_power(loss);
      ASSERT_TRUE(world.open()) << world.last_error;
      ASSERT_EQ(world.due_count(world.hub) + world.counts().dropped, 4U);
      ASSERT_TRUE(!finished || world.spool->dropped_of(kDroppedForAnyTarget) == 7);
    }
  }
}

}  // namespace
}  // namespace holdfast
