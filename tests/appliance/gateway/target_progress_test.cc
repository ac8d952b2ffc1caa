// What a gateway concludes from its targets' responses over time, and the advice that follows.
#include "appliance/gateway/relay/target_progress.h"

#include <gtest/gtest.h>

#include "appliance/gateway/relay/held_subjects.h"
#include "appliance/gateway/status/gateway_assessment.h"
#include "appliance/gateway/status/gateway_losses.h"
#include "tests/support/sim/simulated_clock.h"
#include "tests/support/temporary_directory.h"

namespace holdfast {
namespace {

using namespace std::chrono_literals;

class HubTargetProgress : public testing::Test {
 protected:
  void receipt_after(Nanoseconds delay, const Outcome& outcome = accepted(), std::uint64_t sequence = 1) {
    progress.begin_wait(now);
    now += delay;
    progress.note({}, sequence, outcome, now);
    progress.end_wait(now - delay, now);
  }
  bool advises_spool(const char* code = "") const {
    GatewayStatus status;
    status.targets.push_back({"webhook", true, code});
    status.targets[0].progress = progress.report(now);
    return std::ranges::any_of(assess_gateway(status, {}).alerts, [](const Alert& alert) {
      return alert.about == "webhook" && alert.action.find("[spool]") != std::string::npos && !alert.on_hold;
    });
  }

  TargetProgress progress;
  Nanoseconds now = 1h;
};

TEST_F(HubTargetProgress, ReceiptsThatAreSlowForAMinute_BringTheAdvice_UntilAQuickOne) {
  for (int round = 0; round < 100; ++round) receipt_after(1s);
  for (int round = 0; round < 12; ++round) {
    EXPECT_FALSE(advises_spool()) << round;
    receipt_after(5s);
  }
  EXPECT_TRUE(advises_spool());
  progress.begin_wait(now);
  const Nanoseconds began = std::exchange(now, now + 3s);
  receipt_after(0s);
  EXPECT_TRUE(advises_spool()) << "an urgent record has passed the slow ones";
  progress.end_wait(began, now);
  receipt_after(0s);
  EXPECT_FALSE(advises_spool());
}

TEST_F(HubTargetProgress, ReceiptThatCausesASecondUpload_BringsTheAdviceAtOnce_ForAMinute) {
  receipt_after(12s);
  EXPECT_TRUE(advises_spool());
  now += 1min;
  EXPECT_FALSE(advises_spool());
}

TEST_F(HubTargetProgress, FailureOfAMinute_BringsTheAdvice) {
  receipt_after(0s, hold_target("unreachable"));
  now += 59s;
  EXPECT_FALSE(advises_spool("unreachable"));
  now += 1s;
  EXPECT_TRUE(advises_spool("unreachable"));
  EXPECT_FALSE(advises_spool()) << "a contact has ended the failure";
}

TEST_F(HubTargetProgress, LoneFailure_CountsAgainstTheTarget_UnlessItIsAProvenRejection) {
  for (const Outcome& outcome : {retry("server_error"), hold_lane("forbidden"), rejected(Reason::rejected)}) {
    receipt_after(0s);
    receipt_after(0s, outcome);
    EXPECT_FALSE(progress.report(now + 9s).refuses_all.has_value());
    EXPECT_EQ(progress.report(now + 10s).refuses_all.has_value(), outcome.kind != OutcomeKind::rejected);
  }
}

TEST_F(HubTargetProgress, LackingRecords_AreCountedOnce) {
  for (const std::uint64_t sequence : {1U, 2U, 3U, 1U, 2U}) receipt_after(0s, retry("server_error"), sequence);
  receipt_after(0s, accepted(), 2);
  EXPECT_EQ(progress.report(now).lacking.at({}), 2U);
  EXPECT_TRUE(progress.report(now + 2h).lacking.empty());
}

TEST(HubMissedRecords, AddUpAcrossRestarts_UntilTenMinutesAfterTheLast) {
  const TemporaryDirectory state;
  SimulatedClock clock;
  EXPECT_EQ(GatewayLosses(state.path(), "a.toml", clock).update({{"copy", 2}, {"other", 0}}, 0s).size(), 1U);
  GatewayLosses losses(state.path(), "a.toml", clock);
  EXPECT_EQ(losses.update({}, 0s).size(), 1U) << "even if the target is gone";
  EXPECT_TRUE(GatewayLosses(state.path(), "b.toml", clock).update({{"copy", 0}}, 0s).empty());
  for (const Nanoseconds uptime : {9min, 18min}) {
    clock.advance(9min);
    const Alert alert = losses.update({{"copy", 1}}, uptime).at(0);
    EXPECT_EQ(alert.text(), records_dropped_alert("copy", 3).text());
    EXPECT_EQ(alert.age(uptime), uptime);
  }
  clock.advance(1min);
  EXPECT_TRUE(losses.update({{"copy", 1}}, 19min).empty());
  EXPECT_EQ(losses.update({{"copy", 2}}, 19min).at(0).safety, "1 record will not be sent to it again");
}

TEST(HubMissedRecords, AreShown_EvenIfTheyCannotBeSaved) {
  const TemporaryDirectory state;
  GatewayLosses losses(state / std::string(300, 'x'), "a.toml");
  EXPECT_NE(losses.update({{"copy", 1}}, 0s).at(0).action.find("cannot be saved"), std::string::npos);
}

TEST(HubHeldSubjects, Acceptance_EndsACause_UnlessItsSubjectFailsAgain) {
  HeldSubjects held;
  for (const std::size_t causes : {0U, 1U}) {
    held.note(KeyId{1}, "event", retry("server_error"), 0s);
    EXPECT_EQ(held.causes(0s).size(), 1U);
    held.note(KeyId{2}, "reading", accepted(), 0s);
    EXPECT_EQ(held.causes(0s).size(), causes);
  }
}

}  // namespace
}  // namespace holdfast
