#include "appliance/cli/sync/sync_tracker.h"

#include <gtest/gtest.h>

#include "appliance/service/status/status_answer.h"

namespace holdfast {
namespace {

using namespace std::chrono_literals;
using Names = std::vector<std::string>;

// A service with 100 records queued for the target hub.
class Sync : public testing::Test {
 protected:
  Sync() {
    add_target("hub");
    status.wall.since_1970 = std::chrono::years(56);
  }

  void add_target(const std::string& name) {
    status.targets.emplace_back().status.target = name;
    TargetStatus& queue = status.spool.targets.emplace_back();
    queue.name = name;
    queue.active = true;
    queue.waiting_records = 100;
    oldest[name] = 1;
  }

  UplinkStatus& add_closed_uplink(const std::string& name, UplinkReason reason, std::optional<Nanoseconds> opens_in) {
    hub().state = ForwarderState::waiting;
    hub().link.wait = LinkWait::closed;
    hub().link.uplinks.push_back(name);
    UplinkStatus& uplink = status.uplinks.emplace_back();
    uplink.name = name;
    uplink.state = UplinkState::closed;
    uplink.reason = reason;
    uplink.changes_in = opens_in;
    return uplink;
  }

  void deliver(std::size_t target, std::uint64_t records) {
    TargetStatus& queue = status.spool.targets.at(target);
    queue.delivered += records;
    queue.waiting_records -= records;
    oldest[queue.name] += records;
    if (queue.waiting_records == 0) oldest.erase(queue.name);
  }

  Names note(Nanoseconds at) {
    now = at;
    const Json backlog = Json::Fields{{"next_sequence", next_sequence},
                                      {"oldest_sequences", Json::Fields(oldest.begin(), oldest.end())},
                                      {"dropped_in_this_run", dropped},
                                      {"targets_on_sticks", json_list(on_sticks)},
                                      {"sources", sources},
                                      {"faults", faults},
                                      {"unreadable", unreadable},
                                      {"rebuilding", status.spool.rebuilding},
                                      {"unreported_losses", Json::Fields{{"hub", has_unreported_loss}}},
                                      {"status", status_answer(status)}};
    return tracker->note(parse_sync_backlog(backlog, ""), at);
  }

  // Whether a new sync stops waiting within seconds.
  bool gives_up(const std::string& target = "") {
    tracker.emplace(target, 10min);
    note(0s);
    note(3s);
    return tracker->finished();
  }

  void note_source(const char* state, Nanoseconds at) {
    sources = {Json::Fields{{"name", "in"}, {"state", state}}};
    note(at);
  }

  ForwarderStatus& hub() { return status.targets[0].status; }
  bool delivered() { return tracker->result(now, false, "")["delivered"].flag(); }
  std::string text() { return sync_report_text(tracker->result(now, false, "")); }

  ApplianceStatus status;
  std::map<std::string, std::uint64_t> oldest;
  Names on_sticks;
  Json::List sources;
  Json faults, unreadable;
  bool has_unreported_loss = false;
  Json dropped;  // null, as from a service of an earlier release
  std::uint64_t next_sequence = 101;
  Nanoseconds now{0};
  std::optional<SyncTracker> tracker{std::in_place, "", 10min};
};

TEST_F(Sync, UnreadableRecords_AreNotDelivered) {
  oldest.clear();
  unreadable.set("hub", true);
  EXPECT_FALSE(gives_up());
  note(9s);
  EXPECT_TRUE(tracker->finished());
  EXPECT_FALSE(delivered());
  EXPECT_NE(text().find("100 records left: the spool cannot read them"), std::string::npos) << text();
}

TEST_F(Sync, LossesAndWrongDates_AreWarnings) {
  status.spool.totals.evicted = status.clock.misdated = 1;
  status.spool.slow_disk = true;
  note(0s);
  note(1s);
  Names codes;
  for (const Json& warning : tracker->warnings()) codes.push_back(warning["code"].text());
  EXPECT_EQ(codes, (Names{"records_evicted", "clock_unset"}));
}

TEST_F(Sync, UnreportedLoss_GetsOneKickAndABoundedWait) {
  deliver(0, 100);
  has_unreported_loss = true;
  EXPECT_EQ(note(0s), Names{"hub"});
  EXPECT_EQ(note(1s), Names{});
  EXPECT_TRUE(tracker->awaits_report(9s));
  EXPECT_FALSE(tracker->awaits_report(10s));
  EXPECT_TRUE(delivered());
  has_unreported_loss = false;
  note(2s);
  EXPECT_FALSE(tracker->awaits_report(2s));
}

TEST_F(Sync, UnreportedLoss_DoesNotWaitForAPausedTarget) {
  deliver(0, 100);
  has_unreported_loss = true;
  hub().state = ForwarderState::held_by_operator;
  EXPECT_EQ(note(0s), Names{});
  EXPECT_FALSE(tracker->awaits_report(0s));
}

TEST_F(Sync, RecordsThatArriveLater_AreNotWaitedFor) {
  EXPECT_EQ(note(0s), Names{"hub"});
  status.spool.targets[0].waiting_records += 50;
  next_sequence += 50;
  deliver(0, 99);
  EXPECT_EQ(note(20s), Names{});
  EXPECT_FALSE(tracker->finished());
  EXPECT_EQ(tracker->done(), 99u);
  deliver(0, 1);
  note(21s);
  EXPECT_TRUE(tracker->finished());
  EXPECT_EQ(text(), "backlog delivered in 21 s; sent 100 records to hub\n");
}

TEST_F(Sync, RecordWhoseCommitWasUnderWay_DoesNotUndoTheResult) {
  deliver(0, 100);
  ASSERT_TRUE(gives_up());
  const Json response =
      Json::Fields{{"oldest_sequences", Json::Fields{{"hub", 100}}}, {"status", status_answer(status)}};
  tracker->note_counts(parse_sync_backlog(response, ""), now);
  EXPECT_TRUE(delivered());
}

TEST_F(Sync, AnswerToAnEarlierSync_IsIgnored_AndARestartedSourceIsAskedAgain) {
  deliver(0, 100);
  note_source("done", 0s);
  EXPECT_TRUE(tracker->sources().must_ask() && !tracker->finished());
  tracker->sources().note_asked();
  note_source("reading", 1s);
  EXPECT_FALSE(tracker->sources().must_ask());
  note_source("not_asked", 2s);
  EXPECT_TRUE(tracker->sources().must_ask());
  oldest["hub"] = next_sequence++;
  note_source("done", 3s);
  EXPECT_FALSE(tracker->finished());
  oldest["hub"] = next_sequence++;
  note_source("done", 4s);
  EXPECT_TRUE(tracker->finished() && delivered());
}

TEST_F(Sync, AbsentDirectory_FailsItOnlyIfItWasLostMeanwhile) {
  deliver(0, 100);
  tracker->sources().note_asked();
  note_source("unreachable", 0s);
  EXPECT_FALSE(tracker->finished() || delivered());
  note_source("unreachable", 5s);
  EXPECT_TRUE(tracker->finished() && !delivered()) << "it hangs";
  sources = {Json::Fields{{"name", "in"}, {"state", "unreachable"}, {"text", "no such directory"}}};
  note(5s);
  EXPECT_TRUE(tracker->finished() && delivered());
  note_source("reading", 6s);
  note_source("unreachable", 7s);
  note_source("unreachable", 36s);
  EXPECT_FALSE(tracker->finished());
  note_source("unreachable", 37s);
  EXPECT_TRUE(tracker->finished());
  EXPECT_EQ(text(), "backlog not delivered\n  source in cannot be reached: it does not respond\n");
}

TEST_F(Sync, ErrorFromBeforeTheSync_DoesNotExcuseASourceAtOnce) {
  deliver(0, 100);
  tracker->sources().note_asked();
  sources = {Json::Fields{{"name", "in"}, {"state", "unreachable"}, {"text", "connection refused"}}};
  note(0s);
  note(4s);
  EXPECT_EQ(tracker->result(now, true, "")["outcome"].text(), "interrupted");
  EXPECT_EQ(tracker->result(now, false, "")["outcome"].text(), "timeout");
  note(5s);
  EXPECT_TRUE(delivered());
}

TEST_F(Sync, SlowHandshake_IsWaitedFor_AndItsFailureEndsTheSync) {
  deliver(0, 100);
  tracker->sources().note_asked();
  note_source("handshake", 1s);
  note_source("handshake", 9s);
  EXPECT_FALSE(tracker->finished() || delivered());
  sources = {Json::Fields{{"name", "in"}, {"state", "unreachable"}, {"text", "timed out"}, {"is_server", true}}};
  note(10s);
  EXPECT_TRUE(tracker->finished());
  EXPECT_EQ(text(), "backlog not delivered\n  source in cannot be reached: timed out\n");
}

TEST_F(Sync, SourceThatRespondsButIsNeverRead_FailsItAfterHalfAMinute) {
  deliver(0, 100);
  for (const char* state : {"connecting", "blocked"}) {
    tracker.emplace("", 10min).sources().note_asked();
    for (const auto at : {0s, 10s, 20s, 30s}) {
      note_source(state, at);
      note_source("unreachable", at + 1s);
      note_source("unreachable", at + 9s);
      EXPECT_EQ(tracker->finished(), at == 30s) << state;
      EXPECT_FALSE(delivered()) << state;
    }
  }
}

TEST_F(Sync, RecordThatASourceAddsAfterSixFailedTests_GetsSixMore) {
  const auto note_tests = [this](std::uint64_t failed, Nanoseconds at) {
    faults.set("hub", Json::Fields{{"code", kRejectedUnproven},
                                   {"before_sequence", next_sequence},
                                   {"needs_tests", true},
                                   {"failed_tests", failed}});
    return note(at);
  };
  tracker->sources().note_asked();
  note_source("not_ready", 0s);
  EXPECT_EQ(note_tests(0, 1s), Names{"hub"});
  EXPECT_EQ(note_tests(6, 20s), Names{});
  ++next_sequence;
  note_source("done", 30s);
  EXPECT_EQ(note_tests(6, 31s), Names{"hub"});
  EXPECT_EQ(note_tests(11, 40s), Names{"hub"});
  EXPECT_FALSE(tracker->finished());
  note_tests(12, 41s);
  EXPECT_TRUE(tracker->finished());
}

TEST_F(Sync, CertificateRefusedIn1970_WaitsAMinuteForTheClock_AndIsRetriedOnceItIsSet) {
  status.wall.since_1970 = 0s;
  faults.set("hub", Json::Fields{{"code", "certificate_refused"}, {"before_sequence", next_sequence}});
  for (const auto at : {0s, 1s, 60s}) note(at);
  EXPECT_FALSE(tracker->finished());
  note(61s);
  EXPECT_TRUE(tracker->finished());
  status.wall.since_1970 = std::chrono::years(56);
  EXPECT_EQ(note(62s), Names{"hub"});
  EXPECT_FALSE(tracker->finished());
  note(67s);
  EXPECT_TRUE(tracker->finished());
}

TEST_F(Sync, Fault_CountsOnlyAfterTheWaitForTheClock) {
  faults.set("hub", Json::Fields{{"code", "certificate_refused"}, {"before_sequence", next_sequence}});
  for (const auto at : {0s, 1s}) note(at);
  hub().link.wait = LinkWait::clock;
  note(30s);
  EXPECT_FALSE(tracker->finished());
  hub().link.wait = LinkWait::none;
  note(60s);
  EXPECT_FALSE(tracker->finished());
  note(65s);
  EXPECT_TRUE(tracker->finished());
}

TEST_F(Sync, Stick_IsNotWaitedForWhileNewRecordsGather) {
  hub().link.uplinks = {"cell"};
  hub().link.wait = LinkWait::gathering;
  EXPECT_FALSE(gives_up());
  on_sticks = {"hub"};
  EXPECT_TRUE(gives_up());
  EXPECT_NE(text().find("waits for the receipts from a stick"), std::string::npos) << text();
  hub().step_entered = 0s;
  EXPECT_FALSE(gives_up()) << "the gathered records may be on a slow link";
  hub().step_entered.reset();
  hub().window.code = "refused";
  EXPECT_FALSE(gives_up()) << "a retry may succeed";
}

TEST_F(Sync, Stick_IsNotWaitedForWhileNewRecordsAreSent) {
  hub().link.wait = LinkWait::stick;
  note(0s);
  EXPECT_FALSE(tracker->finished());
  hub().link.wait = LinkWait::none;
  note(1s);
  EXPECT_FALSE(tracker->finished());
  hub().link.wait = LinkWait::stick;
  note(1100ms);
  EXPECT_TRUE(tracker->finished());
}

TEST_F(Sync, FailingTarget_IsKickedAtGrowingIntervals) {
  hub().state = ForwarderState::holding;
  hub().window.code = "unreachable";
  std::vector<std::int64_t> kicks;
  for (auto at = 0s; at <= 200s; ++at) {
    if (!note(at).empty()) kicks.push_back(at.count());
  }
  EXPECT_EQ(kicks, (std::vector<std::int64_t>{0, 5, 15, 35, 75, 135, 195}));
  EXPECT_FALSE(tracker->finished());
  EXPECT_TRUE(
      text().starts_with("backlog not delivered within 3 min 20 s\n"
                         "  target hub has 100 records left: delivery is failing (unreachable): "))
      << text();
}

TEST_F(Sync, EachFailingTargetOfAGateway_IsNamedWithItsCause) {
  hub().state = ForwarderState::holding;
  hub().window.causes = {{.code = "credentials_refused", .detail = "HTTP 401", .hub_target = "api", .records = 5},
                         {.code = "unreachable", .hub_target = "db", .records = 95}};
  note(0s);
  EXPECT_NE(text().find("The gateway's target api fails for 5 records (credentials_refused): HTTP 401. "
                        "The gateway's target db fails for 95 records (unreachable): connection failed"),
            std::string::npos)
      << text();
}

TEST_F(Sync, Restart_RepeatsTheKick_AndKeepsTheCounts) {
  deliver(0, 10);
  note(0s);
  deliver(0, 40);
  note(1s);
  ++status.spool.boot;
  status.spool.targets[0].delivered = 0;
  deliver(0, 45);
  EXPECT_EQ(note(2s), Names{"hub"});
  deliver(0, 5);
  status.spool.quarantined = 2;
  status.spool.totals.expired = 1;
  note(3s);
  EXPECT_EQ(text(),
            "backlog not delivered; sent 90 records to hub\n"
            "  2 records quarantined meanwhile; see `holdfast quarantine list`\n"
            "  1 record expired, discarded or lost meanwhile; see `holdfast audit`\n");
}

TEST_F(Sync, BacklogThatExpiresOrIsEvictedOrLost_IsNotDelivered) {
  for (std::uint64_t* total :
       {&status.spool.totals.expired, &status.spool.totals.discarded, &status.spool.totals.lost}) {
    tracker.emplace("", 10min);
    oldest["hub"] = 1;
    note(0s);
    *total = 100;
    oldest.clear();
    note(8s);
    EXPECT_TRUE(tracker->finished());
    EXPECT_FALSE(delivered());
    EXPECT_EQ(tracker->result(now, false, "")["outcome"].text(), "dropped");
    EXPECT_EQ(text(),
              "backlog not delivered\n  100 records expired, discarded or lost meanwhile; see `holdfast audit`\n");
  }
}

TEST_F(Sync, NamedTarget_CountsOnlyTheRecordsThatItMissed) {
  status.running = true;
  add_target("archive");
  for (const std::string_view missed_by : {"archive", "hub", "optional hub"}) {
    tracker.emplace("hub", 10min);
    oldest["hub"] = 1;
    dropped = Json::Fields{{"hub", 7}, {"archive", 7}};
    note(0s);
    ++status.spool.totals.expired;
    dropped.set(std::string(missed_by), 8);
    if (missed_by == "optional hub") ++status.spool.targets[0].left_without;
    oldest.erase("hub");
    note(1s);
    EXPECT_EQ(delivered(), missed_by == "archive") << missed_by;
  }
}

TEST_F(Sync, RecordsThatExpireAsItOpensTheSpool_AreNotDelivered) {
  oldest.clear();
  dropped = Json::Fields{{"hub", 100}};
  for (const bool running : {true, false}) {
    status.running = running;
    EXPECT_TRUE(gives_up());
    EXPECT_EQ(delivered(), running) << "a service dropped them before the sync began";
  }
}

TEST_F(Sync, ClosedUplink_IsWaitedForOnlyIfItCanOpenInTime) {
  add_closed_uplink("sat", UplinkReason::outside_hours, 9min);
  EXPECT_FALSE(gives_up());
  status.uplinks[0].changes_in = 2h;
  EXPECT_TRUE(gives_up());
  EXPECT_EQ(text(),
            "backlog not delivered\n  target hub has 100 records left: uplink sat is closed for 2 h 0 min: outside its "
            "hours; run `holdfast uplink open sat`\n");
  add_closed_uplink("depot", UplinkReason::operator_closed, std::nullopt);
  EXPECT_TRUE(gives_up());
  status.uplinks[1].reason = UplinkReason::link_down;
  EXPECT_FALSE(gives_up());
  status.uplinks[1].state = UplinkState::open;
  hub().link.wait = LinkWait::no_route;
  EXPECT_FALSE(gives_up());
}

TEST_F(Sync, SpentBudget_IsNotWaitedFor_WhileUrgentRecordsAre) {
  UplinkStatus& uplink = add_closed_uplink("sat", UplinkReason::budget_spent, 48h);
  uplink.budget = BudgetStatus{1000, 900, 100, 200, {}, 48h};
  hub().link.uplink = "sat";
  for (const UplinkState state : {UplinkState::closed, UplinkState::urgent_only, UplinkState::open}) {
    uplink.state = state;
    hub().link.wait = LinkWait::budget;
    EXPECT_TRUE(gives_up());
    EXPECT_TRUE(text().ends_with("run `holdfast uplink open sat --bytes SIZE`\n")) << text();
    hub().link.wait = LinkWait::none;
    EXPECT_EQ(gives_up(), state == UplinkState::closed);
  }
}

TEST_F(Sync, SpentBudgetIn1970_WaitsTenSecondsForTheTime) {
  status.wall.since_1970 = 0s;
  add_closed_uplink("sat", UplinkReason::budget_spent, 48h);
  EXPECT_FALSE(gives_up());
  note(14s);
  EXPECT_TRUE(tracker->finished());
}

TEST_F(Sync, AllowanceOfAnUntrustedClock_IsWaitedForIfItComesInTime) {
  UplinkStatus& uplink = add_closed_uplink("sat", UplinkReason::clock_untrusted, 48h);
  uplink.state = UplinkState::urgent_only;
  hub().link.uplink = "sat";
  hub().link.wait = LinkWait::budget;
  EXPECT_TRUE(gives_up());
  EXPECT_TRUE(text().ends_with("run `holdfast uplink open sat`\n")) << text();
  uplink.changes_in = 1s;
  EXPECT_FALSE(gives_up());
}

TEST_F(Sync, SpentBudgetUnderAResumedClock_WaitsForTheTimeOfAGateway) {
  add_closed_uplink("sat", UplinkReason::budget_spent, 23h);
  EXPECT_TRUE(gives_up()) << "no other target tells the time";
  status.targets.at(0).type = "gateway";
  EXPECT_FALSE(gives_up());
  note(10s);
  EXPECT_TRUE(tracker->finished());

  EXPECT_FALSE(gives_up());
  status.clock.true_time = status.wall.since_1970;
  note(4s);
  EXPECT_FALSE(tracker->finished()) << "the budget may be about to renew";
  note(5s);
  EXPECT_TRUE(tracker->finished());
}

TEST_F(Sync, PausedTarget_DoesNotEndTheWaitForOthers) {
  add_target("archive");
  hub().state = ForwarderState::held_by_operator;
  EXPECT_EQ(note(0s), Names{"archive"});
  note(5s);
  EXPECT_FALSE(tracker->finished());
  deliver(1, 100);
  note(6s);
  EXPECT_TRUE(tracker->finished());
  EXPECT_FALSE(delivered());
  EXPECT_TRUE(text().ends_with("run `holdfast target resume hub`\n")) << text();
  EXPECT_TRUE(gives_up("archive") && delivered());
}

TEST_F(Sync, OptionalTarget_IsWaitedForWhileItProgresses_OrIfItIsNamed) {
  status.spool.targets[0].optional = true;
  note(0s);
  deliver(0, 1);
  note(25s);
  note(50s);
  EXPECT_FALSE(tracker->finished());
  note(55s);
  EXPECT_TRUE(tracker->finished() && delivered());
  hub().state = ForwarderState::holding;
  EXPECT_TRUE(gives_up() && delivered());
  EXPECT_NE(text().find("optional target hub has 99 records left"), std::string::npos) << text();
  EXPECT_FALSE(gives_up("hub") || delivered());
}

TEST_F(Sync, RecordsOfARemovedTarget_AreNotDelivered) {
  status.targets.clear();
  status.spool.targets[0].active = false;
  EXPECT_EQ(note(0s), Names{});
  EXPECT_TRUE(gives_up());
  EXPECT_FALSE(delivered());
  EXPECT_TRUE(text().ends_with("`holdfast spool retarget hub NEW`\n")) << text();
}

TEST_F(Sync, TimeoutWhileTheIndexIsRebuilt_IsNoSuccess) {
  deliver(0, 100);
  status.spool.rebuilding = true;
  EXPECT_FALSE(gives_up());
  EXPECT_FALSE(delivered());
  EXPECT_NE(text().find("still being rebuilt"), std::string::npos) << text();
  status.spool.rebuilding = false;
  note(4s);
  EXPECT_TRUE(delivered());
}

TEST_F(Sync, LossThatARebuildFinds_IsNoSuccess_AndTheRepairIsAWarning) {
  deliver(0, 100);
  status.spool.rebuilding = status.spool.index_was_damaged = true;
  note(0s);
  status.spool.rebuilding = false;
  status.spool.totals.lost = 5;
  note(1s);
  EXPECT_EQ(tracker->result(now, false, "")["outcome"].text(), "dropped");
  EXPECT_NE(json_text(tracker->warnings()).find("spool_repaired"), std::string::npos);
}

TEST_F(Sync, WithoutAResponseOrBeforeTheStartupCheck_ItIsNotFinished) {
  EXPECT_FALSE(delivered());
  deliver(0, 100);
  status.spool.reconciling = true;
  EXPECT_FALSE(gives_up());
  status.spool.reconciling = false;
  EXPECT_TRUE(gives_up());
  EXPECT_EQ(text(), "nothing to deliver\n");
}

}  // namespace
}  // namespace holdfast
