// One case for each row of the table of rule D3, in its order.
#include "forwarder/delivery/blame_table.h"

#include <gtest/gtest.h>

#include <string>

namespace holdfast {
namespace {

FailureEvidence first_attempt(FailureKind kind) {
  return {.kind = kind, .is_new = true, .is_untried = true};
}

FailureEvidence later_attempt(FailureKind kind) {
  return {.kind = kind, .has_failed_before = true};
}

FailureEvidence second_in_a_row(FailureKind kind) {
  FailureEvidence seen = first_attempt(kind);
  seen.first_failures = 1;
  return seen;
}

template <typename Value>
FailureEvidence with(FailureEvidence seen, Value FailureEvidence::* field, std::type_identity_t<Value> value) {
  seen.*field = value;
  return seen;
}

std::string charged(const FailureEvidence& seen) {
  const FailureCharge charge = decide_charge(seen);
  std::string names;
  for (const auto& [is_charged, name] : {std::pair{charge.record, "record"},
                                         {charge.strike, "strike"},
                                         {charge.subject, "subject"},
                                         {charge.lane, "lane"},
                                         {charge.partial_lane, "partial_lane"},
                                         {charge.site, "site"},
                                         {charge.target, "target"}}) {
    if (is_charged) names += (names.empty() ? "" : " ") + std::string(name);
  }
  return names;
}

using Seen = FailureEvidence;

TEST(BlameTable, LostConnection_IsTheTargets_AndOnlyALargeRecordsOrATests) {
  const Seen seen = first_attempt(FailureKind::of_target);
  EXPECT_EQ(charged(seen), "target");
  EXPECT_EQ(charged(with(seen, &Seen::is_large, true)), "record target");
  EXPECT_EQ(charged(with(seen, &Seen::is_test, true)), "record target");
}

TEST(BlameTable, RetryOrRejection_IsTheRecords) {
  EXPECT_EQ(charged(first_attempt(FailureKind::retry)), "record");
  EXPECT_EQ(charged(first_attempt(FailureKind::rejected)), "record");
}

TEST(BlameTable, CauseOfAWholeSubject_HoldsIt_AndNeverTheTarget) {
  Seen seen = second_in_a_row(FailureKind::of_subject);
  seen.is_metered = seen.other_lane_failed = true;
  EXPECT_EQ(charged(seen), "record subject");
}

TEST(BlameTable, HeldLane_IsBelievedAtAFirstAttemptOrATest) {
  EXPECT_EQ(charged(first_attempt(FailureKind::of_lane)), "record lane");
  EXPECT_EQ(charged(with(first_attempt(FailureKind::of_lane), &Seen::patience, 8)), "record");
  EXPECT_EQ(charged(later_attempt(FailureKind::of_lane)), "record");
  EXPECT_EQ(charged(with(later_attempt(FailureKind::of_lane), &Seen::tests_lane, true)), "record lane");
}

TEST(BlameTable, LargeRecordWithoutAResponseAgain_HoldsTheLaneOfItsSize) {
  Seen seen = later_attempt(FailureKind::retry);
  seen.is_large = seen.has_no_response = true;
  EXPECT_EQ(charged(seen), "record lane");
  EXPECT_EQ(charged(with(seen, &Seen::kind, FailureKind::of_target)), "record lane target");
  EXPECT_EQ(charged(with(seen, &Seen::has_failed_before, false)), "record");
  EXPECT_EQ(charged(with(seen, &Seen::is_of_one_route, true)), "record");
}

TEST(BlameTable, FirstAttemptsInARow_HoldTheirLane_AndTheTargetIfTheLanesDiffer) {
  EXPECT_EQ(charged(second_in_a_row(FailureKind::retry)), "record lane");
  Seen seen = with(second_in_a_row(FailureKind::retry), &Seen::other_lane_failed, true);
  EXPECT_EQ(charged(seen), "record lane target");
  EXPECT_EQ(charged(with(seen, &Seen::is_of_one_route, true)), "record lane");
  EXPECT_EQ(charged(with(seen, &Seen::kind, FailureKind::rejected)), "record");
  seen.is_metered = true;
  EXPECT_EQ(charged(with(seen, &Seen::kind, FailureKind::rejected)), "record lane target");
  seen.kind = FailureKind::of_lane;
  EXPECT_EQ(charged(seen), "record lane target");
  EXPECT_EQ(charged(with(seen, &Seen::reports_outage, true)), "record lane");
}

TEST(BlameTable, PartlyDeliveredRecord_JoinsALaneOfItsKind) {
  EXPECT_EQ(charged(with(second_in_a_row(FailureKind::partly_delivered), &Seen::other_lane_failed, true)),
            "record partial_lane");
}

TEST(BlameTable, FailureWhileOthersAreAccepted_IsAStrike) {
  const Seen seen = with(later_attempt(FailureKind::retry), &Seen::others_were_accepted, true);
  EXPECT_EQ(charged(seen), "record strike");
  EXPECT_EQ(charged(with(seen, &Seen::tests_lane, true)), "record");
  EXPECT_EQ(charged(with(seen, &Seen::kind, FailureKind::rejected)), "record");
}

TEST(BlameTable, AtAHub_OneSiteIsHeldInPlaceOfTheTarget_UntilASecondFails) {
  Seen seen = second_in_a_row(FailureKind::retry);
  seen.is_relayed = seen.other_lane_failed = true;
  seen.site_lanes = 2;
  EXPECT_EQ(charged(seen), "record lane site");
  EXPECT_EQ(charged(with(seen, &Seen::site_lanes, 17)), "record site");
  EXPECT_EQ(charged(with(seen, &Seen::other_site_failed, true)), "record lane site target");
}

}  // namespace
}  // namespace holdfast
