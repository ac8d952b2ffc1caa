// What is settled, replaced and joined while a flight lasts.
#include <gtest/gtest.h>

#include <utility>

#include "tests/forwarder/delivery/window_model.h"

namespace holdfast {
namespace {

using std::chrono::seconds;
using Sequences = std::vector<Sequence>;

Outcome deliver(const DueRecord&) {
  return outcome(OutcomeKind::delivered);
}

TEST(Flight, SettlesBeforeTheFlightHasLanded) {
  WindowModel model;
  model.put("a");
  model.put("a");
  model.top_up();
  ASSERT_EQ(model.window.take(model.now).size(), 2U);
  model.window.report(1, outcome(OutcomeKind::delivered));
  EXPECT_EQ(model.window.unsettled(), 1U);
  const auto settlements = model.window.settlements();
  ASSERT_EQ(settlements.size(), 1U);
  EXPECT_EQ(settlements[0].sequence, 2U);
  EXPECT_EQ(model.window.unsettled(), 0U);
}

TEST(Flight, WhatIsSettledMakesRoom_WhileTheFlightGoesOn) {
  WindowModel model({.records = 4, .bytes = 1000});
  for (int n = 0; n < 4; ++n) model.put("a", 250);
  model.top_up();
  const auto flight = model.window.take(model.now);
  ASSERT_EQ(flight.size(), 4U);
  EXPECT_EQ(model.window.room().records, 0U);
  model.window.report(0, outcome(OutcomeKind::delivered));
  model.window.report(1, outcome(OutcomeKind::retry));
  model.settle();
  EXPECT_EQ(model.window.room().records, 1U);
  EXPECT_EQ(model.window.room().bytes, 250U);
  EXPECT_EQ(flight[0].record->sequence, 1U);  // a target may hold on to its window, payloads apart
  model.put("a", 250);
  model.top_up();
  EXPECT_EQ(model.window.room().records, 0U);
  for (std::size_t place = 2; place < 4; ++place) model.window.report(place, outcome(OutcomeKind::delivered));
  model.window.land({}, model.now);
  model.settle();
  EXPECT_EQ(model.round(deliver), (Sequences{5}));
  model.forward();
  EXPECT_EQ(model.round(deliver), (Sequences{2}));
}

TEST(Flight, AFlightGrows_ByWhatWasOfferedSince_AndItsViewStaysWhereItIs) {
  WindowModel model({.records = 4});
  for (int n = 0; n < 4; ++n) model.put("a");
  model.top_up();
  const auto flight = model.window.take(model.now);
  EXPECT_EQ(model.window.grow(model.now).size(), 4U);
  for (int n = 0; n < 20; ++n) {
    const auto place = static_cast<std::size_t>(n);
    model.window.report(place, outcome(OutcomeKind::delivered));
    model.settle();
    model.put("a");
    model.top_up();
    const auto grown = model.window.grow(model.now);
    ASSERT_EQ(grown.size(), place + 5);
    EXPECT_EQ(grown.data(), flight.data());
    EXPECT_EQ(grown.back().record->sequence, place + 5);
  }
  for (std::size_t place = 20; place < 24; ++place) model.window.report(place, outcome(OutcomeKind::delivered));
  model.window.land({}, model.now);
  model.settle();
  EXPECT_EQ(model.settled.size(), 24U);
  EXPECT_TRUE(model.waiting.empty());
}

// What waits for its landing: the next try, the lane, whoever reads the status.
TEST(Flight, AFlight_GrowsNoMoreWhenSomethingFailed_NorForLong_NorWithoutBound) {
  const auto grows = [](Outcome first, Nanoseconds later, int flown = 1) {
    WindowModel model({.records = 2});
    model.put("a");
    model.put("b");
    model.top_up();
    std::size_t size = model.window.take(model.now).size();
    model.window.report(0, first);
    for (int n = 0; n < flown; ++n) {
      model.settle();
      model.put("c");
      model.top_up();
      const std::size_t before = std::exchange(size, model.window.grow(model.now + later).size());
      if (size == before) return false;
      model.window.report(size - 1, outcome(OutcomeKind::delivered));
    }
    return true;
  };
  EXPECT_TRUE(grows(outcome(OutcomeKind::delivered), seconds(0)));
  EXPECT_TRUE(grows(outcome(OutcomeKind::duplicate), seconds(0)));
  EXPECT_FALSE(grows(outcome(OutcomeKind::delivered), seconds(1)));
  EXPECT_FALSE(grows(outcome(OutcomeKind::delivered), seconds(0), 20));
}

TEST(Flight, AFlightWithARefusal_LandsAsItIs) {
  using enum OutcomeKind;
  for (const OutcomeKind kind : {retry, hold_lane, hold_target, rejected}) {
    WindowModel model({.records = 4});
    for (int n = 0; n < 4; ++n) model.put("a");
    model.top_up();
    ASSERT_EQ(model.window.take(model.now).size(), 4U);
    model.window.report(0, outcome(OutcomeKind::delivered));
    model.window.report(1, outcome(kind));
    model.settle();
    model.put("a");
    model.top_up();
    EXPECT_EQ(model.window.grow(model.now).size(), 4U);
  }
}

}  // namespace
}  // namespace holdfast
