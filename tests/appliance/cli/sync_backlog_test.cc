#include "appliance/cli/sync/sync_backlog.h"

#include <gtest/gtest.h>

#include "appliance/service/control/commands.h"
#include "appliance/service/status/status_answer.h"
#include "tests/support/sim/spool_world.h"

namespace holdfast {
namespace {

TEST(SyncBacklogParser, ResponseOfTheCommand_GivesTheSpoolsValues) {
  SpoolWorld world;
  ASSERT_TRUE(world.open() && world.put(1, 7));
  ASSERT_EQ(world.deliver(world.hub, 2), 2);
  const auto status = [&] {
    ApplianceStatus now;
    now.running = true;
    now.wall = {std::chrono::years(56), true};
    now.spool = world.spool->status();
    ForwarderStatus& hub = now.targets.emplace_back().status;
    hub.target = "hub";
    hub.state = ForwarderState::held_by_operator;
    hub.sends_reports = true;
    hub.fault.code = "login_refused";
    hub.fault.failed_tests = 3;
    return now;
  };
  const Router router({});
  const std::vector<SourceConfig> sources;
  const auto response = run_command({*world.spool, router, sources, status, {}}, "backlog", Json());
  ASSERT_TRUE(response.ok());
  const SyncBacklog backlog = parse_sync_backlog(parse_json(json_text(*response)).value_or(Json()), "");
  EXPECT_EQ(backlog.run, world.spool->run().number);
  EXPECT_EQ(backlog.next_sequence, world.spool->next_sequence());
  EXPECT_EQ(backlog.records, 5U);
  EXPECT_TRUE(backlog.has_service && backlog.knows_time);
  EXPECT_FALSE(backlog.clock_is_unset || backlog.is_local || backlog.is_rebuilding);
  const auto hub = std::ranges::find(backlog.targets, "hub", &SyncTarget::name);
  ASSERT_NE(hub, backlog.targets.end());
  EXPECT_TRUE(hub->is_required && hub->is_paused && hub->sends_reports);
  EXPECT_EQ(hub->oldest_sequence, backlog.next_sequence - 5);
  EXPECT_EQ(hub->waiting, 5U);
  EXPECT_EQ(hub->delivered, 2U);
  EXPECT_EQ(hub->fault.value_or(SyncFault()).failed_tests, 3U);
}

TEST(SyncBacklogParser, EachLinkWait_KeepsItsValue) {
  ApplianceStatus status;
  status.spool.targets.emplace_back().name = "hub";
  ForwarderStatus& hub = status.targets.emplace_back().status;
  hub.target = "hub";
  hub.link.uplinks = {"cell"};
  for (const LinkWait wait : {LinkWait::none, LinkWait::closed, LinkWait::no_route, LinkWait::gathering,
                              LinkWait::budget, LinkWait::stick, LinkWait::clock, LinkWait::hub_clock}) {
    hub.link.wait = wait;
    EXPECT_EQ(parse_sync_backlog(Json::Fields{{"status", status_answer(status)}}, "").targets.at(0).wait, wait);
  }
}

}  // namespace
}  // namespace holdfast
