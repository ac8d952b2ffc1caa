#include "appliance/service/status/watch.h"

#include <gtest/gtest.h>

#include "appliance/base/progress.h"
#include "appliance/base/rate_meter.h"
#include "appliance/service/status/appliance_status.h"
#include "appliance/service/status/assessment.h"
#include "appliance/service/status/forecast.h"

namespace holdfast {
namespace {

using namespace std::chrono_literals;

const Alert kHub{"target_on_hold", "hub", "target hub takes nothing for 0 s"};
const Alert kShelf{"target_on_hold", "shelf", "target shelf takes nothing"};

TEST(Watch, WhatLasts_IsToldOnce_AndOnceWhenItIsOver) {
  Watch watch;
  EXPECT_TRUE(watch.look(10s, {kHub}).began.empty());
  EXPECT_TRUE(watch.look(12s, {kHub}).began.empty());
  const auto told = watch.look(13s, {kHub});
  ASSERT_EQ(told.began.size(), 1u);
  EXPECT_EQ(told.began[0].about, "hub");
  EXPECT_TRUE(watch.look(100s, {kHub}).began.empty());
  const auto over = watch.look(101s, {});
  EXPECT_TRUE(over.began.empty());
  ASSERT_EQ(over.ended.size(), 1u);
  EXPECT_TRUE(watch.look(102s, {}).ended.empty());
}

TEST(Watch, WhatPasses_IsNotWorthALine) {
  Watch watch;
  for (Nanoseconds now = 0s; now < 60s; now += 2s) {
    EXPECT_TRUE(watch.look(now, {kHub}).began.empty());
    const auto over = watch.look(now + 1s, {});
    EXPECT_TRUE(over.began.empty() && over.ended.empty());
  }
}

TEST(Watch, TheWords_AreThoseOfTheMoment) {
  Watch watch;
  (void)watch.look(0s, {kHub});
  Alert later = kHub;
  later.problem = "target hub takes nothing for 5 s";
  EXPECT_EQ(watch.look(5s, {later}).began.at(0).problem, later.problem);
}

TEST(Watch, TwoTargets_AreTwoThings) {
  Watch watch;
  (void)watch.look(0s, {kHub});
  (void)watch.look(2s, {kHub, kShelf});
  EXPECT_EQ(watch.look(3s, {kHub, kShelf}).began.size(), 1u);
  EXPECT_EQ(watch.look(5s, {kHub, kShelf}).began.at(0).about, "shelf");
  EXPECT_EQ(watch.look(6s, {kShelf}).ended.at(0).about, "hub");
}

TEST(Watch, AlertThatCannotBeChecked_IsNotResolved) {
  const Alert no_stream{"source_on_hold", "edge", ""}, offline{"source_not_connected", "edge", ""};
  const Alert lane{"lane_on_hold", "hub", ""}, held{"target_held", "hub", ""};
  Watch watch;
  (void)watch.look(0s, {no_stream, lane});
  EXPECT_EQ(watch.look(3s, {no_stream, lane}).began.size(), 2u);
  EXPECT_TRUE(watch.look(4s, {offline, held}).ended.empty());
  EXPECT_EQ(watch.look(8s, {offline, held}).began.size(), 2u);
  const auto back = watch.look(9s, {no_stream, lane});
  EXPECT_TRUE(back.began.empty());
  ASSERT_EQ(back.ended.size(), 2u);
  EXPECT_EQ(back.ended[0].code, offline.code);
  EXPECT_EQ(back.ended[1].code, held.code);
  EXPECT_EQ(watch.look(10s, {}).ended.size(), 2u);
}

TEST(Watch, OutageThatBecomesAFault_IsReportedAgain) {
  Alert outage = kHub;
  outage.severity = Health::waiting;
  Watch watch(0s);
  EXPECT_EQ(watch.look(0s, {outage}).began.size(), 1u);
  EXPECT_EQ(watch.look(1s, {kHub}).began.size(), 1u);
  EXPECT_TRUE(watch.look(2s, {outage}).began.empty());
  EXPECT_TRUE(watch.look(3s, {kHub}).began.empty());
  EXPECT_EQ(watch.look(4s, {}).ended.size(), 1u);
}

TEST(RateMeter, IsTheGrowthOfTheLastTenSeconds) {
  RateMeter meter;
  EXPECT_EQ(meter.note(0s, 0), 0);
  double rate = 0;
  for (int second = 1; second <= 60; ++second) rate = meter.note(second * 1s, static_cast<std::uint64_t>(second) * 100);
  EXPECT_DOUBLE_EQ(rate, 100);
  for (int second = 61; second <= 75; ++second) rate = meter.note(second * 1s, 6000);
  EXPECT_DOUBLE_EQ(rate, 0);
}

TEST(RateMeter, ACountThatBeganAnew_IsNoNegativeRate) {
  RateMeter meter;
  (void)meter.note(0s, 1000);
  EXPECT_EQ(meter.note(1s, 10), 0);
  EXPECT_DOUBLE_EQ(meter.note(2s, 20), 10);
  EXPECT_EQ(meter.note(2s, 30), 0);
}

TEST(Progress, IsOverdueOnlyWithinAStep) {
  Progress progress;
  EXPECT_FALSE(progress.overdue(Progress::now() + 1h));
  progress.begin(10s);
  EXPECT_FALSE(progress.overdue(Progress::now()));
  EXPECT_TRUE(progress.overdue(Progress::now() + 11s));
  progress.end();
  EXPECT_FALSE(progress.overdue(Progress::now() + 1h));
}

TEST(Attention, HeldSubject_IsExplainedOnceAndNotAsAFailingTarget) {
  ApplianceStatus status;
  ForwarderStatus& hub = status.targets.emplace_back().status;
  hub.target = "hub";
  hub.state = ForwarderState::holding;
  hub.detail = "cause; remedy";
  hub.window.code = "no_stream";
  hub.window.lanes_held = 1;
  hub.window.lane_records = 4;
  const auto alerts = attentions(status);
  ASSERT_EQ(alerts.size(), 1u);
  EXPECT_EQ(alerts[0].problem, "target hub: cause; remedy (no_stream). It refuses 1 subject");
  EXPECT_TRUE(alerts[0].safety.starts_with("4 records are safe")) << alerts[0].safety;
  hub.window.code = "parts_cache_full";
  EXPECT_NE(attentions(status).at(0).text().find("It refuses large records. 4 records"), std::string::npos);
}

TEST(Attention, Discard_IsNotAdvisedWhileTheWholeTargetFails) {
  ApplianceStatus status;
  ForwarderStatus& hub = status.targets.emplace_back().status;
  hub.target = "hub";
  hub.state = ForwarderState::holding;
  hub.window.code = "server_error";
  hub.window.stuck = 1;
  hub.window.costliest = FailingRecord{{}, "server_error", 272, 2, 112'000, 33s, false};
  const auto advises_discard = [&] { return attentions(status).at(0).text().find("discard") != std::string::npos; };
  EXPECT_TRUE(advises_discard());
  for (const StandingKind standing : {StandingKind::doubted, StandingKind::cut_off}) {
    hub.window.standing = standing;
    EXPECT_FALSE(advises_discard());
  }
}

TEST(DrainForecast, IsWithheldWhileRecordsAreHeldFailingOrCarried) {
  ApplianceStatus flowing;
  flowing.targets.emplace_back().status.target = flowing.spool.targets.emplace_back().name = "hub";
  flowing.spool.targets[0].waiting_records = 11;
  flowing.uplinks.emplace_back().targets = {"hub"};
  flowing.drained_in = flowing.uplinks[0].drained_in = 97s;
  const auto forecasts = [](ApplianceStatus status, const std::set<std::string>& on_sticks = {}) {
    withhold_drain_forecasts(status, on_sticks);
    return (status.drained_in ? 1 : 0) + (status.uplinks[0].drained_in ? 1 : 0);
  };
  using Change = void (*)(ForwarderStatus&);
  const std::vector<Change> changes{
      [](ForwarderStatus& hub) { hub.state = ForwarderState::holding; },
      [](ForwarderStatus& hub) { hub.state = ForwarderState::retrying; },
      [](ForwarderStatus& hub) { hub.state = ForwarderState::held_by_operator; },
      [](ForwarderStatus& hub) { hub.window.standing = StandingKind::doubted; },
      [](ForwarderStatus& hub) { hub.window.lanes_held = 1; },
      [](ForwarderStatus& hub) { hub.window.stuck = 1; },
      [](ForwarderStatus& hub) { hub.link.record_exceeds_budget = true; },
      [](ForwarderStatus& hub) { hub.link.wait = LinkWait::stick; },
  };
  for (std::size_t index = 0; index < changes.size(); ++index) {
    ApplianceStatus status = flowing;
    changes[index](status.targets[0].status);
    EXPECT_EQ(forecasts(status), 0) << index;
  }
  EXPECT_EQ(forecasts(flowing, {"hub"}), 2) << "a free link also sends what is on a stick";
  flowing.uplinks[0].budget = BudgetStatus();
  flowing.targets[0].status.link.wait = LinkWait::budget;
  EXPECT_EQ(forecasts(flowing), 2);
  EXPECT_EQ(forecasts(flowing, {"hub"}), 0);
}

ApplianceStatus waiting_for_cell(LinkWait wait) {
  ApplianceStatus status;
  ForwarderStatus& hub = status.targets.emplace_back().status;
  hub.target = status.spool.targets.emplace_back().name = "hub";
  hub.state = ForwarderState::waiting;
  hub.link.wait = wait;
  hub.link.uplinks = {"cell"};
  hub.link.uplink = status.uplinks.emplace_back().name = "cell";
  status.uplinks[0].targets = {"hub"};
  status.spool.targets[0].waiting_records = 11;
  return status;
}

TEST(DrainForecast, IsNotShorterThanTheTimeToGather) {
  ApplianceStatus status = waiting_for_cell(LinkWait::gathering);
  status.targets[0].status.link.waits_for = 59min;
  for (const auto& [sending, expected] : {std::pair{1min, 59min}, {600min, 600min}}) {
    status.uplinks[0].drained_in = sending;
    withhold_drain_forecasts(status, {});
    EXPECT_EQ(status.uplinks[0].drained_in, Nanoseconds(expected));
  }
}

TEST(LinkWaitAdvice, UplinkClosedByTheOperator_NeedsACommand) {
  ApplianceStatus status = waiting_for_cell(LinkWait::closed);
  status.uplinks[0].reason = UplinkReason::outside_hours;
  EXPECT_TRUE(assess(status).waits.at(0).action.starts_with("no action is needed"));
  status.uplinks[0].reason = UplinkReason::operator_closed;
  EXPECT_EQ(assess(status).waits.at(0).action, "run `holdfast uplink open cell` to resume delivery");
}

}  // namespace
}  // namespace holdfast
