#include "forwarder/retention.h"

#include <gtest/gtest.h>

#include "tests/support/sim/simulated_clock.h"

namespace holdfast {
namespace {

class Retention : public testing::Test {
 protected:
  // The hold's code and detail, "send", or "error".
  std::string verify(const std::string& destination = "stream") {
    const auto hold = check.verify(destination, clock, [&]() -> Result<std::vector<RetentionFinding>> {
      ++questions;
      if (!connected) return Error{ErrorKind::unavailable, "no connection"};
      return answer;
    });
    if (!hold.ok()) return "error";
    return *hold ? (*hold)->state + (": " + (*hold)->detail) : "send";
  }

  SimulatedClock clock;
  RetentionCheck check;
  std::vector<RetentionFinding> answer;
  bool connected = true;
  int questions = 0;
};

TEST_F(Retention, Answer_IsReusedUntilTheIntervalEndsOrTheTargetReconnects) {
  verify();
  clock.advance(RetentionCheck::kInterval - Nanoseconds(1));
  verify();
  EXPECT_EQ(questions, 1);
  clock.advance(Nanoseconds(1));
  verify();
  EXPECT_EQ(questions, 2);
  check.expire();
  verify();
  EXPECT_EQ(questions, 3);
}

TEST_F(Retention, DiscardingDestination_IsHeldAloneUntilItIsFixed) {
  answer = {{Risk::discards, "code", "setting"}};
  EXPECT_EQ(verify(), "code: setting");
  answer.clear();
  EXPECT_EQ(verify("other"), "send");
  EXPECT_EQ(verify(), "code: setting");
  clock.advance(RetentionCheck::kHeldInterval);
  EXPECT_EQ(verify(), "send");
  EXPECT_TRUE(check.findings().empty());
}

TEST_F(Retention, AllowDiscard_TurnsTheHoldIntoAWarning) {
  answer = {{Risk::discards, "code", "setting"}};
  check.allow_discard(true);
  EXPECT_EQ(verify(), "send");
  EXPECT_EQ(check.findings().at(0).risk, Risk::weak);
}

TEST_F(Retention, OtherFindings_AreReportedOnceAndHoldNothing) {
  answer = {{Risk::note, "a", "x"}, {Risk::unverified, "b", "y"}, {Risk::weak, "c", "z"}};
  EXPECT_EQ(verify(), "send");
  EXPECT_EQ(verify("other"), "send");
  ASSERT_EQ(check.findings().size(), 3u);
  EXPECT_EQ(check.findings().front().risk, Risk::weak);
}

TEST_F(Retention, FailedQuestion_DoesNotCountAsAnAnswer) {
  connected = false;
  EXPECT_EQ(verify(), "error");
  connected = true;
  answer = {{Risk::discards, "code", "setting"}};
  EXPECT_EQ(verify(), "code: setting");
}

}  // namespace
}  // namespace holdfast
