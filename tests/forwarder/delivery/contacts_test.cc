// Each reason to contact a target without a record, and its opposite. No target is involved.
#include "forwarder/delivery/contacts.h"

#include <gtest/gtest.h>

namespace holdfast {
namespace {

using namespace std::chrono_literals;

struct FakeReporter : ReportingTarget {
  bool has_news(bool /*waits_for_budget*/) override { return news; }
  bool has_reported(std::optional<Nanoseconds> since) const override { return reported_at >= since.value_or(0s); }
  void make_report_due() override { is_report_due = true; }

  bool news = false, is_report_due = false;
  Nanoseconds reported_at = 1s;
};

class ContactReasons : public testing::Test {
 protected:
  static constexpr ContactLink kMetered{.is_metered = true}, kSpent{.is_metered = true, .has_budget = false};

  ContactReason due_at(Nanoseconds now, const ContactLink& link = {}) {
    contacts.look_for_news(plan, link, false, now);
    const Contact next = contacts.next(plan, link);
    return next.at <= now ? next.reason : ContactReason::none;
  }
  void kick(Nanoseconds now) {
    contacts.count_order();
    contacts.see_orders();
    contacts.order_report();
    contacts.note_kick(now);
  }
  bool precedes_records(ContactReason reason, const ContactLink& link, const ContactNeeds& needs) const {
    return std::ranges::count(Contacts::before_records(plan, link, needs, 10s), reason) == 1;
  }

  FakeReporter reporter;
  Contacts contacts{{.at_start = true, .heartbeat = 1h, .is_report_due = [] { return false; }}, &reporter, 0s};
  Plan plan;
  TrackedRecord record;
};

TEST_F(ContactReasons, FirstContact_NeedsAFreeLinkWithoutAttempts) {
  EXPECT_EQ(due_at(0s), ContactReason::first_contact);
  EXPECT_EQ(due_at(0s, kMetered), ContactReason::none);
  EXPECT_EQ(due_at(0s, {.is_open = false}), ContactReason::none);
  plan.first = &record;
  EXPECT_EQ(due_at(0s), ContactReason::none);
}

TEST_F(ContactReasons, Heartbeat_FollowsASilence_AndBacksOffAfterAFailure) {
  contacts.note_success(1s);
  EXPECT_EQ(due_at(1h), ContactReason::none);
  EXPECT_EQ(due_at(1h + 1s), ContactReason::heartbeat);
  contacts.note_failure("unreachable", true, 0, 2h);
  EXPECT_EQ(due_at(2h + 14min, kMetered), ContactReason::none);
  EXPECT_EQ(due_at(3h, kMetered), ContactReason::heartbeat);
}

TEST_F(ContactReasons, Kick_OrdersAReport_OnABudgetOnlyIfOneIsAskedFor) {
  contacts.note_success(1s);
  kick(5s);
  EXPECT_TRUE(contacts.may_report_soon());
  EXPECT_EQ(due_at(5s, kMetered), ContactReason::none);
  EXPECT_FALSE(contacts.may_report_soon() || reporter.is_report_due);
  contacts.ask_for_report(6s);
  kick(6s);
  EXPECT_EQ(due_at(6s, kMetered), ContactReason::report);
  EXPECT_TRUE(contacts.may_report_soon() && reporter.is_report_due);
  contacts.note_success(reporter.reported_at = 7s);
  EXPECT_FALSE(contacts.may_report_soon());
  kick(8s);
  EXPECT_EQ(due_at(8s), ContactReason::report);
}

TEST_F(ContactReasons, News_IsReported_ButNotWhileRecordsGatherOrTheTargetIsDown) {
  contacts.note_success(1s);
  reporter.news = true;
  EXPECT_EQ(due_at(2s, {.down_until = 1min}), ContactReason::none);
  plan.reason = LinkWait::gathering;
  EXPECT_EQ(due_at(2s), ContactReason::none);
  plan = {};
  EXPECT_EQ(due_at(2s), ContactReason::news);
}

TEST_F(ContactReasons, Kick_FindsNewsAtOnce_ButKeepsThePauseAfterNews) {
  contacts.note_success(1s);
  EXPECT_EQ(due_at(2s, kMetered), ContactReason::none);
  reporter.news = true;
  EXPECT_EQ(due_at(3s, kMetered), ContactReason::none);
  kick(3s);
  EXPECT_EQ(due_at(3s, kMetered), ContactReason::news);
  EXPECT_TRUE(contacts.may_report_soon());
  contacts.note_success(4s);
  kick(5s);
  EXPECT_EQ(due_at(5s, kMetered), ContactReason::none);
  EXPECT_FALSE(contacts.may_report_soon());
}

TEST_F(ContactReasons, TimeOnCredit_NeedsSomethingThatWaitsForTheBudget) {
  EXPECT_TRUE(precedes_records(ContactReason::time_on_credit, kSpent, {.has_records = true, .wants_time = true}));
  EXPECT_FALSE(precedes_records(ContactReason::time_on_credit, kSpent, {.wants_time = true}));
  EXPECT_FALSE(precedes_records(ContactReason::time_on_credit, kSpent, {.has_records = true}));
  EXPECT_FALSE(precedes_records(ContactReason::time_on_credit, kMetered, {.has_records = true, .wants_time = true}));
}

TEST_F(ContactReasons, Download_GivesWayToANewAlarm) {
  EXPECT_TRUE(precedes_records(ContactReason::download, {}, {.download_at = 10s}));
  EXPECT_FALSE(precedes_records(ContactReason::download, {}, {.download_at = 11s}));
  record.record.priority = kUrgentPriority;
  plan.first = &record;
  EXPECT_TRUE(precedes_records(ContactReason::download_by_alarm, {}, {.download_at = 10s}));
  record.failures.attempts = 1;
  EXPECT_TRUE(precedes_records(ContactReason::download, {}, {.download_at = 10s}));
}

TEST_F(ContactReasons, Time_IsAskedForWhileRecordsWait_AfterTheTargetsBackoff) {
  EXPECT_TRUE(precedes_records(ContactReason::time, {}, {.first_needs_time = true}));
  EXPECT_FALSE(precedes_records(ContactReason::time, {}, {.seeks_time = true}));
  plan.reason = LinkWait::clock;
  EXPECT_TRUE(precedes_records(ContactReason::time, {.down_until = 10s}, {.seeks_time = true}));
  EXPECT_FALSE(precedes_records(ContactReason::time, {.down_until = 11s}, {.seeks_time = true}));
  EXPECT_FALSE(precedes_records(ContactReason::time, kSpent, {.seeks_time = true}));
}

}  // namespace
}  // namespace holdfast
