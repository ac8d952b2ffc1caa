// The rules of appliance/gateway/balance/RULES.md, without processes.
#include <gtest/gtest.h>

#include <random>

#include "appliance/gateway/balance/site_balance.h"
#include "appliance/gateway/custody/site_accounts.h"
#include "appliance/gateway/fleet/balance_text.h"
#include "appliance/gateway/fleet/fleet_text.h"
#include "appliance/gateway/fleet/fleet_updater.h"
#include "appliance/gateway/fleet/fleet_web.h"
#include "appliance/intake/listener/listener_gate.h"
#include "appliance/service/status/report_memo.h"
#include "appliance/service/web/page_summary.h"
#include "forwarder/bundle/health_report.h"
#include "forwarder/bundle/part.h"
#include "forwarder/bundle/receipt.h"
#include "forwarder/partial_report.h"
#include "tests/support/sim/spool_world.h"

namespace holdfast {
namespace {

using namespace std::chrono_literals;

// One device, and a gateway's store in which every value passes through its JSON.
struct BalancedSite {
  explicit BalancedSite(bool by_stick = false) : updater(std::make_unique<FleetUpdater>(by_stick, 1min)) {}

  // A report that is made now.
  DeviceHealth make(std::uint64_t backlog = 0) {
    now += 1h;
    DeviceHealth health;
    health.version = "0.5.0";
    health.backlog_records = backlog;
    const auto seconds = std::chrono::floor<std::chrono::seconds>(now);
    health.stamp =
        ReportStamp{totals.spool, run, static_cast<std::uint64_t>(now / 1ms), next_sequence += backlog, seconds};
    health.totals = totals;
    health.totals->made_at = seconds;
    return health;
  }
  FleetEvent event() {
    return {fingerprint, "truck", now, entries[fingerprint], entries[std::string(kWholeHub)].balance.hubs};
  }
  void store(const BalanceValue& value) { apply_fleet_value(entries, value.key, value.text); }
  void store(const FleetUpdater::Values& values) {
    if (const auto losses = updater->take_losses()) store({losses->key, losses->balance});
    for (const FleetContact& value : values) store({fleet_key(fingerprint, value), fleet_value(value)});
  }
  void report(const DeviceHealth& health) { store(updater->contact(event(), health, "")); }
  // The last `records` before next_sequence are delivered.
  void deliver(std::uint64_t records, const std::optional<ReportStamp>& stamp = {}, std::optional<HubMark> mark = {}) {
    std::vector<FleetOutcome> outcomes;
    for (; records > 0; --records)
      outcomes.push_back({.subject = "a", .sequence = next_sequence - records, .mark = mark});
    store(updater->outcomes(event(), outcomes, stamp));
  }
  void clear() {
    ClearedAt cleared = entries[fingerprint].balance.cleared;
    for (const SiteLoss& loss : balance().losses) {
      Nanoseconds& at = cleared.at(static_cast<std::size_t>(loss.group()));
      at = std::max(at, loss.noticed);
    }
    store(cleared_value(fingerprint, cleared));
  }
  FleetView view() const { return make_fleet_view({&member, 1}, entries, now); }
  SiteBalance balance() const { return view().rows.at(0).balance; }
  bool is_complete() const { return view().rows.at(0).is_complete(now); }

  const FleetMember member{{}, "truck"};
  const std::string fingerprint = member.key.fingerprint();
  std::unique_ptr<FleetUpdater> updater;
  FleetEntries entries;
  Nanoseconds now = 1'800'000'000s;
  SpoolTotals totals{.spool = 1, .knows_time = true, .knows_oldest_age = true};
  std::uint64_t run = 5, next_sequence = 5000;
};

TEST(BalanceRules, Totals_AreRightAfterLostLateAndRepeatedReports_AndANewEpoch) {
  BalancedSite site;
  site.totals.gone = 20;
  const DeviceHealth late = site.make();
  site.totals.gone = 520;
  const DeviceHealth newer = site.make();
  for (const DeviceHealth& health : {newer, late, newer}) site.report(health);
  site.now += 24h * 7;
  site.report(site.make());
  EXPECT_EQ(site.balance().gone, 520U);
  EXPECT_FALSE(site.is_complete());
  EXPECT_EQ(site.view().rows[0].state, FleetState::alert);
  EXPECT_NE(fleet_alerts(site.view()).at(0).problem.find("truck: 520 records"), std::string::npos);

  site.totals.epoch = 2;
  site.totals.gone = 3;
  site.report(site.make());
  EXPECT_EQ(site.balance().gone, 523U);
}

TEST(BalanceRules, Clear_HidesOnlyWhatWasNoticed_AlsoIfTheClockGoesBack) {
  BalancedSite site;
  site.totals.gone = 520;
  site.report(site.make());
  site.clear();
  site.report(site.make());
  EXPECT_TRUE(site.is_complete());
  EXPECT_EQ(site.balance().gone, 0U);
  site.totals.gone = 527;
  const DeviceHealth next = site.make();
  site.now -= 48h;
  site.report(next);
  EXPECT_EQ(site.balance().gone, 7U);
}

TEST(BalanceRules, Totals_OfManyEpochs_AreMergedIntoAValueThatCanBeStored) {
  BalancedSite site;
  site.totals.gone = std::uint64_t{1} << 40;
  for (site.totals.epoch = 0; site.totals.epoch < 50; ++site.totals.epoch) site.report(site.make());
  EXPECT_EQ(site.balance().gone, 50 * site.totals.gone);
}

TEST(BalanceRules, DeviceAlert_StaysUntilCleared_AndReturnsWithAFurtherLoss) {
  BalancedSite site;
  const auto report_with = [&](std::vector<std::string> codes, std::uint16_t digest) {
    site.totals.loss_digest = digest;
    DeviceHealth health = site.make();
    health.holds = std::move(codes);
    site.report(health);
    return site.balance().loss_codes();
  };
  const std::vector<std::string> lost{"source_file_lost"};
  EXPECT_TRUE(report_with({"slow_disk", "records_evicted"}, 0).empty()) << "evictions have a number";
  EXPECT_EQ(report_with(lost, 1), lost);
  EXPECT_FALSE(site.is_complete());
  site.clear();
  EXPECT_TRUE(report_with(lost, 1).empty());
  EXPECT_EQ(report_with(lost, 3), lost);
  EXPECT_EQ(report_with({}, 0), lost);
}

TEST(BalanceRules, NewCard_LeavesTheLastBacklogGone_UntilTheFormerReturns) {
  BalancedSite site;
  site.report(site.make(400));
  site.deliver(23);
  site.totals.spool = 2;
  site.report(site.make());
  EXPECT_EQ(site.balance().gone, 377U);
  EXPECT_EQ(site.balance().loss_codes(), std::vector<std::string>{kSpoolReplaced});
  site.totals.spool = 1;
  site.report(site.make(377));
  EXPECT_EQ(site.balance().gone, 0U);
  EXPECT_FALSE(site.balance().complete_until) << "its old records wait again";
  site.report(site.make(0));
  EXPECT_FALSE(site.is_complete()) << "the second card may hold records that it never reported";
}

TEST(BalanceRules, NewCard_FromAnImageOfTheSameSpool_IsNoticedByItsSequence) {
  BalancedSite site;
  site.report(site.make(9));
  site.next_sequence = 100;
  site.run = 2;
  site.report(site.make());
  site.report(site.make());
  EXPECT_EQ(site.balance().gone, 9U);

  site.totals.taken = 50;
  site.report(site.make(4));
  site.totals.taken = 40;
  site.report(site.make());
  EXPECT_EQ(site.balance().gone, 13U) << "restarts can raise the sequence before the first report";
}

TEST(BalanceRules, NewCard_WithANewKey_KeepsTheLossesOfTheSite_AndRepeatsNoClearedOne) {
  BalancedSite site;
  site.totals.gone = 500;
  site.report(site.make());
  site.clear();
  site.totals.gone = 520;
  site.report(site.make(377));
  site.entries[std::string(32, 'a')] = std::exchange(site.entries[site.fingerprint], {});
  site.updater = std::make_unique<FleetUpdater>(false, 1min);
  site.report(site.make());
  EXPECT_EQ(site.balance().gone, 20U) << "only the key has changed";
  site.entries[site.fingerprint] = {};
  site.updater = std::make_unique<FleetUpdater>(false, 1min);
  site.totals = {.spool = 2, .knows_time = true};
  site.report(site.make());
  EXPECT_EQ(site.balance().gone, 397U);
  site.clear();
  EXPECT_TRUE(site.is_complete());
}

TEST(BalanceRules, NewCard_WithANewKey_IsReportedAlsoWithoutAKnownBacklog) {
  BalancedSite site;
  site.report(site.make());
  site.entries[std::string(32, 'a')] = std::exchange(site.entries[site.fingerprint], {});
  site.updater = std::make_unique<FleetUpdater>(false, 1min);
  site.totals.spool = 2;
  site.report(site.make());
  EXPECT_EQ(site.balance().loss_codes(), std::vector<std::string>{"spool_replaced"});
  site.clear();
  EXPECT_TRUE(site.is_complete());
}

TEST(BalanceRules, RenamedSite_WithANewKey_KeepsItsLosses) {
  BalancedSite site;
  site.report(site.make(377));
  site.totals = {.spool = 2, .knows_time = true};
  site.report(site.make());
  FleetEntry& former = site.entries[std::string(32, 'a')] = std::exchange(site.entries[site.fingerprint], {});
  if (former.report) former.report->site = "former-name";
  site.updater = std::make_unique<FleetUpdater>(false, 1min);
  site.report(site.make());
  EXPECT_EQ(site.balance().gone, 377U);
}

TEST(BalanceRules, Totals_ThatFall_HideNoLaterLoss) {
  BalancedSite site;
  for (const std::uint64_t gone : {500U, 0U, 7U}) {
    site.clear();
    site.totals.gone = gone;
    site.report(site.make());
  }
  EXPECT_EQ(site.balance().gone, 7U);
}

TEST(BalanceRules, CompleteUntil_StaysWhileAReportOmitsRecordsOrAnUncountedMark) {
  BalancedSite site;
  site.store(hub_value(kWholeHub, {.hub = 7, .at = site.now + 9h, .place = 1}));
  site.report(site.make());
  const Nanoseconds first = site.now;
  site.totals.is_partial = true;
  site.totals.marks = {{7, 1, 3, 3}};
  site.report(site.make());
  EXPECT_EQ(site.balance().complete_until, first);
  site.totals = {.spool = 1, .knows_time = true};
  site.report(site.make());
  EXPECT_EQ(site.balance().complete_until, first);
  site.store(hub_value(site.fingerprint, {7, site.now, {}, {{7, 1, 3, 3}}}));
  EXPECT_TRUE(site.is_complete());
}

TEST(BalanceRules, CompleteUntil_IgnoresDeliveriesThatMayBeRepeats) {
  BalancedSite site;
  DeviceHealth health = site.make(4);
  health.oldest_age = 600s;
  site.report(health);
  site.deliver(2, health.stamp);
  site.deliver(2);
  EXPECT_EQ(site.view().rows[0].health->backlog_records, 0U);
  EXPECT_EQ(site.balance().complete_until, site.now - 601s);
  health = site.make(2);
  site.report(health);
  site.deliver(2, health.stamp);
  EXPECT_TRUE(site.is_complete());
}

TEST(BalanceRules, CompleteUntil_WaitsForTheHubToCountWhatItHasConfirmed) {
  BalancedSite site;
  site.store(hub_value(kWholeHub, {.hub = 7, .at = site.now + 2h, .place = 1}));
  site.report(site.make());
  const Nanoseconds first = site.now;
  const DeviceHealth health = site.make(3);
  const HubMark mark{7, 1, 3, 3};
  site.report(health);
  site.deliver(3, health.stamp, mark);
  EXPECT_EQ(site.balance().complete_until, first);
  site.store(hub_value(site.fingerprint, {7, site.now, {3, 0, first + 20min}, {mark}}));
  EXPECT_EQ(site.balance().complete_until, first + 20min);
  EXPECT_EQ(site.balance().hub_waiting, 3U);
  site.store(hub_value(site.fingerprint, {7, site.now, {0, 1}, {mark}}));
  EXPECT_EQ(site.balance().complete_until, site.now);
  EXPECT_FALSE(site.is_complete()) << "one is quarantined";
}

TEST(BalanceRules, CompleteUntil_IsUnknownWhileRequeuedRecordsMayWait) {
  BalancedSite site;
  DeviceHealth health = site.make();
  health.quarantined = 2;
  site.report(health);
  for (const std::chrono::seconds age : {10s, 3700s}) {
    health = site.make(5);
    health.oldest_age = age;
    site.report(health);
    EXPECT_FALSE(site.balance().complete_until);
  }
  site.report(site.make());
  EXPECT_TRUE(site.is_complete());
}

TEST(BalanceRules, RestOfALargeFile_IsSettledByNoRepeat_AndLetsTheTimeAdvance) {
  for (const bool by_stick : {false, true}) {
    BalancedSite site(by_stick);
    site.totals.confirmed.emplace();
    for (const bool has_rest : {true, true, false}) {
      site.totals.is_partial = has_rest;
      DeviceHealth health = site.make(4);
      health.oldest_age = 10s;
      site.report(health);
      EXPECT_EQ(site.balance().complete_until, site.now - 11s);
      site.deliver(3, health.stamp);
      site.deliver(1, health.stamp);
      const FleetRow row = site.view().rows.at(0);
      EXPECT_EQ(row.health.value_or(DeviceHealth()).backlog_records - row.unloaded, has_rest ? 1U : 0U);
      EXPECT_EQ(row.verdict(), has_rest ? SiteVerdict::late : SiteVerdict::complete);
      EXPECT_FALSE(has_rest && site.is_complete());
    }
  }
}

TEST(BalanceRules, RestOfALargeFile_ProvesNoTime_BesideOrDirectlyAfterUndatedInput) {
  BalancedSite site;
  site.totals.confirmed.emplace();
  site.report(site.make());
  const Nanoseconds first = site.now;
  note_undated_input(site.totals);
  for (int report = 0; report < 2; ++report) {
    DeviceHealth health = site.make(4);
    health.oldest_age = 10s;
    site.report(health);
    EXPECT_EQ(site.balance().complete_until, first);
    site.totals.knows_oldest_age = true;
  }
}

// Reports unread input, and an hour later only a large file that began at that time.
Nanoseconds run_briefly(BalancedSite& site, Nanoseconds file_began, std::uint64_t quarantined = 0) {
  site.totals.confirmed.emplace();
  note_undated_input(site.totals);
  for (int report = 0; report < 2; ++report) {
    DeviceHealth health = site.make(4);
    health.oldest_age = std::chrono::floor<std::chrono::seconds>(site.now - std::min(site.now, file_began));
    health.quarantined = quarantined;
    site.report(health);
    site.totals.knows_oldest_age = true;
  }
  return site.now;
}

TEST(BalanceRules, CompleteUntil_AdvancesThroughShortRuns_OnceTheFilesOfAnEarlierRunHaveGone) {
  for (const bool by_stick : {false, true}) {
    BalancedSite site(by_stick);
    const Nanoseconds first = run_briefly(site, site.now + 90min);
    for (const Nanoseconds began : {first - 30min, first - 1s}) run_briefly(site, began);
    EXPECT_FALSE(site.balance().complete_until) << "a file that the first run found may be of any age";
    const Nanoseconds fourth = run_briefly(site, first + 3h);
    EXPECT_EQ(site.balance().complete_until, first) << "what the later runs found may be older than that file";
    run_briefly(site, fourth - 1s);
    EXPECT_EQ(site.balance().complete_until, first);
    run_briefly(site, fourth + 1h);
    EXPECT_EQ(site.balance().complete_until, fourth);
  }
}

TEST(BalanceRules, CompleteUntil_ForgetsAnEarlierRun_AfterARequeueOrWithAnotherCard) {
  for (const bool requeues : {false, true}) {
    BalancedSite site;
    const Nanoseconds first = run_briefly(site, site.now + 90min, requeues ? 2 : 0);
    if (!requeues) ++site.totals.spool;
    const Nanoseconds second = run_briefly(site, first + 30min);
    EXPECT_FALSE(site.balance().complete_until);
    run_briefly(site, second + 30min);
    EXPECT_EQ(site.balance().complete_until, second);
  }
}

TEST(BalanceRules, CompleteUntil_StaysWhileASourceCannotReadItsInput_AndUntilThatHasArrived) {
  BalancedSite site;
  site.report(site.make());
  const Nanoseconds first = site.now;
  site.totals.is_partial = true;
  for (const std::uint64_t backlog : {0U, 3U}) {
    DeviceHealth health = site.make(backlog);
    health.oldest_age = 1s;
    health.holds = {"source_file_blocked"};
    site.report(health);
    site.deliver(backlog, health.stamp);
    EXPECT_EQ(site.balance().complete_until, first);
  }
  EXPECT_TRUE(site.view().rows.at(0).is_complete(first));
  EXPECT_TRUE(incomplete_clauses(site.view().rows.at(0), site.now).at(1).ends_with("source_file_blocked"));

  // The source has read its old rows, which have new times of receipt.
  site.totals.is_partial = false;
  for (const std::chrono::seconds age : {10s, 3605s}) {
    DeviceHealth health = site.make(85);
    health.oldest_age = age;
    site.report(health);
    EXPECT_EQ(site.balance().complete_until, first);
  }
  DeviceHealth health = site.make(2);
  health.oldest_age = 10s;
  site.report(health);
  EXPECT_EQ(site.balance().complete_until, site.now - 11s);
}

TEST(BalanceRules, Totals_OfADroppedQuarantine_HaveAPeriodWithoutAStart) {
  BalancedSite site;
  DeviceHealth health = site.make();
  health.quarantined = 2;
  site.report(health);
  site.totals.gone = 2;
  site.report(site.make());
  EXPECT_TRUE(loss_clauses(site.balance()).at(0).starts_with("gone: 2 records, accepted before "));
}

TEST(BalanceRules, CompleteUntil_NeverFollowsAWrongClockIntoTheFuture) {
  for (const bool by_stick : {false, true}) {
    for (const bool knows_time : {false, true}) {
      BalancedSite site(by_stick);
      site.totals.knows_time = knows_time;
      DeviceHealth health = site.make();
      health.totals->made_at += 24h;
      site.report(health);
      const std::optional<Nanoseconds> untrusted = by_stick ? std::nullopt : std::optional(site.now - 10min);
      EXPECT_EQ(site.balance().complete_until, knows_time ? site.now : untrusted);
    }
  }
}

TEST(BalanceRules, AbsentHub_CountsWhatItHadNotDelivered_UntilItReturns) {
  BalancedSite site;
  site.store(hub_value(kWholeHub, {.hub = 7, .at = site.now, .place = 1}));
  site.store(hub_value(site.fingerprint, {7, site.now, {30, 0, site.now}, {{7, 1, 100, 100}}}));
  site.totals.marks = {{7, 1, 120, 120}};
  site.now += 1h;
  site.report(site.make());
  EXPECT_EQ(site.balance().unaccounted, 50U);
  EXPECT_EQ(site.balance().hub_waiting, 0U);
  site.store(hub_value(kWholeHub, {.hub = 7, .at = site.now + 1s, .place = 1}));
  EXPECT_EQ(site.balance().unaccounted, 0U);
  EXPECT_EQ(site.balance().hub_waiting, 30U);
}

TEST(BalanceRules, AbsentHub_ThatTheViewNeverKnew_IsReportedOnce) {
  BalancedSite site;
  site.totals.marks = {{7, 1, 500, 120}};
  site.report(site.make());
  EXPECT_EQ(site.balance().unaccounted, 120U);
  site.clear();
  site.totals.marks = {{7, 1, 600, 130}};
  site.report(site.make());
  EXPECT_TRUE(site.is_complete());
}

TEST(BalanceRules, ReleasedDevice_HasNullsAndIsUnknown_ButItsAlertsAreKept) {
  BalancedSite site;
  DeviceHealth health = site.make();
  health.totals.reset();
  site.report(health);
  const Json row = fleet_answer(site.view())["devices"].list().at(0);
  for (const char* field : {"complete_until", "gone", "unaccounted"}) EXPECT_TRUE(row[field].is_null()) << field;
  EXPECT_EQ(row["state"].text(), "ok");
  EXPECT_TRUE(incomplete_clauses(site.view().rows[0], site.now - 24h).at(0).starts_with("unknown"));
  health = site.make();
  health.totals.reset();
  health.holds = {"records_evicted"};
  site.report(health);
  site.report(site.make());
  EXPECT_EQ(site.balance().loss_codes(), std::vector<std::string>{"records_evicted"});
}

TEST(BalanceRules, RevertedSpool_IsNoticedHoweverOftenItHasRun_ButAPowerCutIsNot) {
  for (const std::uint64_t run : {4U, 5U, 9U}) {
    for (const std::uint64_t durable : {10U, 30U}) {
      BalancedSite site;
      site.totals.taken = 30;
      site.totals.confirmed = ConfirmedCount{1, 30, durable};
      site.report(site.make());
      site.now -= 1h - 1s;
      site.run = run;
      site.totals.taken = 35;
      site.totals.confirmed = ConfirmedCount{1, 10, 10};
      site.report(site.make(25));
      EXPECT_EQ(site.view().rows.at(0).has_loss(), run == 4 || durable == 30) << run << ' ' << durable;
    }
  }
}

TEST(BalanceRules, RevertedSpool_IsNotSuspectedAfterALateReportOrARenamedTarget) {
  BalancedSite site;
  site.totals.confirmed = ConfirmedCount{1, 10, 10};
  const DeviceHealth late = site.make();
  ++site.run;
  site.totals.confirmed = ConfirmedCount{1, 30, 30};
  site.report(site.make());
  site.report(late);
  site.totals.confirmed = ConfirmedCount{2};
  site.report(site.make());
  EXPECT_TRUE(site.is_complete());
}

TEST(BalanceRules, RevertedSpool_IsNotReportedAgainByAStickFromBeforeThat) {
  BalancedSite site(true);
  const DeviceHealth old_stick = site.make();
  site.run = 2;
  site.totals.taken = 100;
  site.report(site.make());
  site.report(old_stick);
  EXPECT_TRUE(site.is_complete());
}

// Each call is a run of a stateless gateway.
HubEntry next_checkpoint(BalancedSite& site, std::uint32_t run) {
  return CheckpointRun(run).begin(site.entries[std::string(kWholeHub)].balance.hubs, site.now += 1s, 0s);
}

TEST(BalanceRules, Checkpoint_ThatTheViewLacks_GivesTheDifferenceOfTheCounts_Once) {
  BalancedSite site;
  site.store(hub_value(kWholeHub, next_checkpoint(site, 1)));
  site.totals.confirmed = ConfirmedCount{1, 4, 4};
  site.report(site.make());
  site.deliver(6);
  site.deliver(6);  // the receipt was lost
  const HubEntry lost = next_checkpoint(site, 2);
  site.store(hub_value(kWholeHub, next_checkpoint(site, 3)));
  for (const std::uint64_t records : {40U, 45U}) {
    site.totals.confirmed = ConfirmedCount{1, records, records, lost.marks};
    site.report(site.make());
    EXPECT_EQ(site.balance().unaccounted, 30U);
  }
  site.store(hub_value(kWholeHub, lost));
  EXPECT_TRUE(site.is_complete()) << "it was another gateway's, and had not been read yet";
}

TEST(BalanceRules, Checkpoint_ThatTheViewLacks_IsNotUnderstatedAfterLostReceipts) {
  BalancedSite site;
  site.store(hub_value(kWholeHub, next_checkpoint(site, 1)));
  site.totals.confirmed = ConfirmedCount{1, 2, 2};
  site.report(site.make());
  site.deliver(7);
  const HubEntry lost = next_checkpoint(site, 2);
  site.store(hub_value(kWholeHub, next_checkpoint(site, 3)));
  site.totals.confirmed = ConfirmedCount{1, 13, 13, lost.marks};
  site.report(site.make(7));
  EXPECT_EQ(site.balance().unaccounted, 11U);
}

TEST(BalanceRules, Checkpoint_AfterTheDeviceLostItsIndex_CoversAllThatItHasDeliveredSince) {
  BalancedSite site;
  site.store(hub_value(kWholeHub, next_checkpoint(site, 1)));
  site.totals.confirmed = ConfirmedCount{1, 44, 44};
  site.report(site.make());
  const HubEntry lost = next_checkpoint(site, 2);
  site.store(hub_value(kWholeHub, next_checkpoint(site, 3)));
  ++site.totals.epoch;
  site.totals.taken = 4;
  site.totals.confirmed = ConfirmedCount{1, 30, 30, lost.marks};
  site.report(site.make());
  EXPECT_EQ(site.balance().unaccounted, 4U);
}

TEST(BalanceRules, Checkpoint_OfAnotherViewOrAForgottenRun_IsNoLoss) {
  BalancedSite site, other;
  const HubEntry first = next_checkpoint(site, 1);
  site.store(hub_value(kWholeHub, first));
  for (std::uint32_t run = 2; run < 100; ++run) site.store(hub_value(kWholeHub, next_checkpoint(site, run)));
  other.now += 1h;
  site.totals.confirmed = ConfirmedCount{1, 9, 9, {first.marks.at(0), next_checkpoint(other, 500).marks.at(0)}};
  site.report(site.make());
  EXPECT_TRUE(site.is_complete());
}

TEST(BalanceRules, Checkpoint_IsGivenOnlyOnceStored_AndDelaysNoBusyGateway) {
  CheckpointRun run(7);
  const HubMark first = run.begin({}, 0s, 10s).marks.at(0);
  EXPECT_TRUE(first.is_checkpoint());
  EXPECT_GT(run.wait(10s), 0s);
  EXPECT_EQ(run.wait(12s), 0s) << "the store fails";
  EXPECT_FALSE(run.give(12s));
  run.note_stored();
  EXPECT_EQ(run.give(13s), first);
  EXPECT_GT(run.begin({}, 0s, 13s).marks.at(0).position, first.position);
  EXPECT_EQ(run.wait(13s), 0s);
  EXPECT_EQ(run.give(13s), first);
}

TEST(BalanceRules, Verdict_OnMonday_SurvivesFridaysQuarantineRequeueAndLoss) {
  BalancedSite site;
  site.report(site.make());
  const Nanoseconds monday = site.now;
  const auto expect_friday = [&](const DeviceHealth& health, SiteVerdict verdict) {
    site.report(health);
    EXPECT_EQ(site.view().rows.at(0).verdict(monday), SiteVerdict::complete);
    EXPECT_EQ(site.view().rows.at(0).verdict(monday + 1s), verdict);
  };
  for (int report = 0; report < 2; ++report) {
    DeviceHealth health = site.make();
    health.quarantined = 1;
    expect_friday(health, SiteVerdict::missing);
  }
  expect_friday(site.make(1), SiteVerdict::late);
  site.totals.gone = 1;
  expect_friday(site.make(), SiteVerdict::missing);
}

// A site that was complete until `friday`.
struct SilentSite : BalancedSite {
  SilentSite() {
    for (int day = 0; day < 2; ++day) report_after(24h, {});
    friday = now;
  }
  void report_after(Nanoseconds time, std::vector<std::string> alerts, std::uint16_t digest = 0) {
    now += time - 1h;
    totals.loss_digest = digest;
    DeviceHealth health = make();
    health.holds = std::move(alerts);
    report(health);
  }
  SiteVerdict verdict(Nanoseconds until) const { return view().rows.at(0).verdict(until); }

  Nanoseconds friday{0};
};

TEST(BalanceRules, Silence_IsOneLoss_ThatLeavesEarlierDaysComplete) {
  for (const bool reports_meanwhile : {true, false}) {
    SilentSite site;
    const auto expect_one_dated_loss = [&] {
      EXPECT_EQ(site.verdict(site.friday - 24h), SiteVerdict::complete);
      EXPECT_EQ(site.verdict(site.friday), SiteVerdict::complete);
      EXPECT_EQ(site.verdict(site.friday + 1s), SiteVerdict::missing);
      EXPECT_EQ(site.balance().loss_codes(), std::vector<std::string>{"source_was_silent"});
    };
    for (int day = 0; reports_meanwhile && day < 2; ++day) {
      site.report_after(24h, {"source_silent"});
      expect_one_dated_loss();
    }
    site.report_after(24h, {"source_was_silent"}, 1);
    expect_one_dated_loss();
    EXPECT_EQ(site.balance().losses.at(0).until, site.now);
    site.report_after(24h, {});
    expect_one_dated_loss();
    site.clear();
    EXPECT_TRUE(site.is_complete());
  }
}

TEST(BalanceRules, Silence_StaysCleared_ButTheSiteIsLateWhileItLasts) {
  SilentSite site;
  for (int day = 0; day < 2; ++day) site.report_after(24h, {"source_silent"});
  const Nanoseconds sunday = site.now;
  site.clear();
  EXPECT_TRUE(site.is_complete());
  site.report_after(24h, {"source_silent"});
  EXPECT_EQ(site.verdict(sunday), SiteVerdict::complete);
  EXPECT_EQ(site.verdict(site.now), SiteVerdict::late);
  EXPECT_EQ(incomplete_clauses(site.view().rows.at(0), site.now).back(), "a source receives no messages");

  // Two instruments return, one after the other.
  site.report_after(1h, {"source_was_silent", "source_silent"}, 1);
  for (int report = 0; report < 2; ++report) {
    site.report_after(1h, {"source_was_silent"}, 2);
    EXPECT_TRUE(site.is_complete());
    EXPECT_TRUE(site.balance().losses.empty());
  }
}

TEST(BalanceRules, Silence_AfterAClearedOne_IsAFurtherLoss) {
  for (const char* alert : {"source_silent", "source_was_silent"}) {
    SilentSite site;
    site.report_after(24h, {"source_silent"});
    site.clear();
    site.report_after(24h, {"source_was_silent"}, 1);
    const Nanoseconds returned = site.now;
    site.report_after(24h, {alert}, 2);
    EXPECT_EQ(site.verdict(returned), SiteVerdict::complete) << alert;
    EXPECT_EQ(site.verdict(returned + 1s), SiteVerdict::missing) << alert;
  }
}

TEST(BalanceRules, RemovedSite_KeepsARowOnlyForWhatItsSpoolHeldLast) {
  BalancedSite site;
  site.report(site.make(377));
  site.entries[std::string(32, 'a')] = site.entries[site.fingerprint];  // a key that was rotated
  site.report(site.make());
  EXPECT_TRUE(make_fleet_view({}, site.entries, site.now).rows.empty());
  DeviceHealth health = site.make();
  health.quarantined = 30;
  site.report(health);
  const FleetView view = make_fleet_view({}, site.entries, site.now);
  EXPECT_EQ(view.rows.at(0).label(), "truck (removed)");
  EXPECT_EQ(view.totals.gone, 30U);
  EXPECT_EQ(view.totals.devices, 0U);
}

TEST(BalanceRules, LossAtADevice_GivesOneAlert_ButItsOtherFaultsAreNamed) {
  BalancedSite site;
  const auto alerts_with = [&](std::vector<std::string> codes) {
    DeviceHealth health = site.make();
    health.holds = std::move(codes);
    site.report(health);
    return fleet_alerts(site.view());
  };
  site.totals.loss_digest = 1;
  const std::vector<Alert> one = alerts_with({"mqtt_session_lost"});
  ASSERT_EQ(one.size(), 1U);
  EXPECT_TRUE(one[0].code == "devices_lost_data");
  EXPECT_EQ(alerts_with({"mqtt_session_lost", "slow_disk"}).at(1).problem,
            "device truck reports a fault (its disk is slow)");
}

TEST(BalanceRules, Loss_ComesBeforeLateDevices) {
  ASSERT_TRUE(init_crypto());
  BalancedSite site;
  DeviceHealth health = site.make();
  health.next_contact_in = 1s;
  site.report(health);
  std::vector<FleetMember> members{site.member};
  for (int truck = 0; truck < 45; ++truck) {
    members.push_back({KeyPair::random().public_key(), "parked"});
    site.entries[members.back().key.fingerprint()] = site.entries[site.fingerprint];
  }
  site.totals.gone = 62;
  site.report(site.make());
  const FleetView view = make_fleet_view(members, site.entries, site.now);
  EXPECT_EQ(view.totals.late, 45U);
  EXPECT_EQ(view.rows.at(0).site, "truck");
  const std::string page = fleet_section(view).source();
  EXPECT_LT(page.find("<b>truck"), page.find("<b>parked"));
}

TEST(BalanceRules, Page_SaysUntilWhenRecordsAreDelivered_AndAdmitsGaps) {
  BalancedSite site;
  const auto page_has = [&](const char* text) {
    site.report(site.make());
    site.now += 437s;
    return fleet_section(site.view()).source().find(text) != std::string::npos;
  };
  EXPECT_TRUE(page_has("All records older than 7 min 17 s have been delivered.<"));
  EXPECT_TRUE(page_has("Complete until 7 min 17 s ago"));
  site.totals.gone = 2;
  EXPECT_TRUE(page_has("older than 7 min 17 s have been delivered, except where a site shows gaps. Gone: 2 records."));
  EXPECT_TRUE(page_has("Delivered until 7 min 17 s ago, with gaps"));
}

TEST(BalanceRules, Page_GivesCompleteUntilBeforeAnyProblem_AndNoAlarmForUntrustedTimesAlone) {
  BalancedSite site;
  site.report(site.make());
  site.updater->count_untrusted(site.event(), 6);
  site.store(FleetUpdater::Values());
  EXPECT_EQ(site.view().totals.ok, 1U);
  std::string page = fleet_section(site.view()).source();
  EXPECT_NE(page.find(R"(badge waiting">untrusted times<)"), std::string::npos) << page;
  EXPECT_EQ(page.find("attention<"), std::string::npos) << page;
  site.totals.gone = 2;
  site.report(site.make());
  page = fleet_section(site.view()).source();
  EXPECT_NE(page.find(R"(badge attention">needs attention<)"), std::string::npos) << page;
  EXPECT_NE(page.find("with gaps</span><span>Gone: 2 records"), std::string::npos) << page;
}

// Its last report, four days ago, had five records that were an hour old.
struct ParkedSite : BalancedSite {
  explicit ParkedSite(std::vector<std::string> alerts = {}, bool omits_input = false) {
    report(make());
    DeviceHealth health = make(5);
    health.oldest_age = 1h;
    health.holds = std::move(alerts);
    if (omits_input) note_undated_input(*health.totals);
    report(health);
    now += 4 * 24h;
  }
  void hold(Nanoseconds accepted, bool clock_trusted = true) {
    const FleetOutcome held{
        .subject = "a", .sequence = 1, .code = "unreachable", .accepted_at = accepted, .clock_trusted = clock_trusted};
    store(updater->outcomes(event(), {&held, 1}));
  }
  bool is_excused() const { return view().rows.at(0).is_excused(now - 48h, 7 * 24h); }
};

TEST(BalanceRules, Excuse_CoversAParkedDevice_AlsoWithABacklogOrAnUnrelatedAlert) {
  EXPECT_TRUE(ParkedSite().is_excused());
  for (const char* code : {"slow_disk", "target_on_hold", "source_not_connected", "target_held"})
    EXPECT_TRUE(ParkedSite({code}).is_excused()) << code;
  ParkedSite site;
  site.now += 6 * 24h;
  EXPECT_FALSE(site.is_excused());
}

TEST(BalanceRules, Excuse_DoesNotCoverWhatAFaultOfTheDeviceHoldsBack) {
  EXPECT_FALSE(ParkedSite({"record_exceeds_budget"}).is_excused());
  for (const char* code : {"source_file_blocked", "source_not_connected", "target_gone"})
    EXPECT_FALSE(ParkedSite({code}, true).is_excused()) << code;
  EXPECT_TRUE(ParkedSite({}, true).is_excused()) << "its sources were still reading";
}

TEST(BalanceRules, Excuse_DependsOnTheOldestHeldRecord) {
  ParkedSite site;
  site.hold(site.now - 1h);
  EXPECT_TRUE(site.is_excused());
  site.hold(site.now - 3 * 24h);
  EXPECT_FALSE(site.is_excused());
  site.now += 5min;
  site.hold(site.now);
  site.now += 20h;
  EXPECT_FALSE(site.is_excused()) << "the device has not tried again";
  site.deliver(1);
  EXPECT_TRUE(site.is_excused());
  site.hold(site.now, false);
  EXPECT_FALSE(site.is_excused());

  ParkedSite refused;
  refused.store(refused.updater->refusal(refused.event(), "site_refused", true));
  EXPECT_FALSE(refused.is_excused());
}

TEST(BalanceRules, Excuse_DependsOnTheOldestRecordAtTheHub) {
  ParkedSite site;
  for (const Nanoseconds age : {47h, 49h}) {
    site.store(hub_value(site.fingerprint, {.hub = 1, .at = site.now, .holdings = {50, 0, site.now - age}}));
    EXPECT_EQ(site.is_excused(), age < 48h);
  }
}

TEST(BalanceRules, Excuse_CoversRecordsAtAHub_OnlyWhileItIsKnownToDeliver) {
  ParkedSite site;
  site.store(hub_value(site.fingerprint, {.hub = 1, .at = site.now, .holdings = {50, 0, site.now - 49h}}));
  site.store(hub_value(kWholeHub, {.hub = 2, .at = site.now, .delivers = true}));
  for (const bool delivers : {false, true}) {
    site.now += 1s;
    site.store(hub_value(kWholeHub, {.hub = 1, .at = site.now, .delivers = delivers}));
    EXPECT_EQ(site.is_excused(), delivers);
  }
  site.now += 21min;
  EXPECT_FALSE(site.is_excused());
}

// Four photos wait for a stick, and the link reports them before and after it is loaded.
struct SiteWithPhotos : BalancedSite {
  SiteWithPhotos() {
    report(make());
    next_sequence += 4;
    taken_at = now;
    report(with_photos());
    on_stick = with_photos();
    loaded_at = now;
    report(with_photos());
  }
  DeviceHealth with_photos() {
    DeviceHealth health = make();
    health.version = "0.7.0";
    health.backlog_records = 4;
    health.oldest_age = std::chrono::floor<std::chrono::seconds>(now - taken_at);
    return health;
  }
  // Each number is a target's share of the file, which begins with a report.
  void unload(std::initializer_list<std::uint64_t> shares) {
    std::unique_ptr<FleetUpdater> gateway = std::exchange(updater, std::make_unique<FleetUpdater>(true, 1min));
    for (const std::uint64_t records : shares) {
      ++on_stick.stamp->monotonic_ms;
      report(on_stick);
      deliver(records);
    }
    updater = std::move(gateway);
  }

  DeviceHealth on_stick;
  Nanoseconds taken_at{0}, loaded_at{0};
};

TEST(BalanceRules, CompleteUntil_FollowsAnUnloadedStick_WhileItsReceiptsAreUnderWay) {
  SiteWithPhotos site;
  site.unload({3});
  EXPECT_LE(site.balance().complete_until, site.taken_at);
  site.unload({1, 3});
  EXPECT_EQ(site.balance().complete_until, site.loaded_at);
  for (int day = 0; day < 2; ++day) site.report(site.with_photos());
  EXPECT_EQ(site.balance().complete_until, site.loaded_at);
}

TEST(BalanceRules, CompleteUntil_IgnoresAnEarlierStick_ThatMayOmitRecords) {
  const std::vector<std::function<void(DeviceHealth&)>> changes{
      [](DeviceHealth& report) { report.version = "0.6.0"; }, [](DeviceHealth& report) { report.quarantined = 1; },
      [](DeviceHealth& report) { report.totals->is_partial = true; },
      [](DeviceHealth& report) { report.totals->knows_time = false; },
      [](DeviceHealth& report) { ++report.totals->epoch; }};
  for (const auto& change : changes) {
    SiteWithPhotos site;
    change(site.on_stick);
    site.unload({4});
    EXPECT_LE(site.balance().complete_until, site.taken_at);
  }
}

TEST(RefusedInput, RepeatedRequest_IsNoGap_AlsoAcrossAStop) {
  InputGaps gaps;
  for (Nanoseconds now = 0s; now < 1h; now += 1min) {
    for (std::uint32_t producer = 0; producer < 64; ++producer) gaps.note_deferred(producer, now);
    EXPECT_TRUE(gaps.assess(now + 5s).awaits_retry);
  }
  EXPECT_EQ(gaps.assess(90min).requests, 0U) << "the backoff has grown";
  gaps.give_up(90min);
  for (std::uint32_t producer = 0; producer < 64; ++producer) gaps.note_accepted(producer);
  EXPECT_FALSE(gaps.awaits_retry());
  EXPECT_EQ(gaps.assess(2h).requests, 0U);
}

TEST(RefusedInput, RequestWithoutARetry_IsMissed_AndManyAreSooner) {
  InputGaps gaps;
  gaps.note_deferred(1, 0s);
  EXPECT_EQ(gaps.assess(4min).requests, 0U);
  EXPECT_EQ(gaps.assess(5min).requests, 1U);
  for (std::uint32_t reading = 0; reading < 5000; ++reading) gaps.note_deferred(reading, 1h);
  EXPECT_EQ(gaps.assess(1h + 10s).requests, 5001U);
}

// A hub's spool with its accounts, as far as a copy of its directory has them.
struct ModelHub {
  void start(std::uint16_t run) {
    accounts = SiteAccounts::decode(saved).value_or(SiteAccounts());
    accounts.begin_run({9, epoch, taken}, run);
    save();
  }
  void save() { saved = accounts.encode(); }
  HubMark take(const std::string& device, std::uint64_t records) {
    accounts.note_taken(taken += records);
    accounts.devices[device].note_stored(device, records);
    return accounts.give_mark(accounts.devices[device]);
  }
  std::uint64_t unaccounted(const std::string& device, const std::vector<HubMark>& marks) {
    accounts.check_report(accounts.devices[device], marks);
    std::uint64_t sum = 0;
    for (const auto& [parting, records] : accounts.devices[device].unaccounted) sum += records;
    return sum;
  }

  std::uint64_t taken = 0;
  std::uint32_t epoch = 1;
  Bytes saved;
  SiteAccounts accounts;
};

TEST(SiteAccounts, Restore_GivesEachDevicesNumber_EvenAfterMoreRecordsThanWereLost) {
  ModelHub hub;
  hub.start(1);
  EXPECT_EQ(hub.unaccounted("a", {hub.take("a", 100)}), 0U);
  hub.take("b", 10);
  hub.save();
  const ModelHub backup = hub;
  const HubMark a_first = hub.take("a", 20), b = hub.take("b", 7);
  hub.save();
  hub.start(2);
  const HubMark a_second = hub.take("a", 30);

  hub = backup;
  hub.start(3);
  const HubMark later = hub.take("a", 200);
  hub.save();
  hub.start(4);
  EXPECT_EQ(hub.unaccounted("a", {a_first, later}), 20U);
  EXPECT_EQ(hub.unaccounted("b", {b}), 7U);
  EXPECT_EQ(hub.unaccounted("b", {b}), 7U);
  hub = backup;
  hub.start(5);
  hub.take("a", 200);
  EXPECT_EQ(hub.unaccounted("a", {a_first, a_second}), 50U);
}

TEST(SiteAccounts, SecondRestoreOfOneBackup_StillShowsTheFirstLoss) {
  ModelHub hub;
  hub.start(1);
  EXPECT_EQ(hub.unaccounted("pump", {hub.take("pump", 13)}), 0U);
  hub.save();
  const ModelHub backup = hub;
  hub.start(2);
  const HubMark first = hub.take("pump", 7);
  hub = backup;
  hub.start(3);
  EXPECT_EQ(hub.unaccounted("pump", {first}), 7U);
  const HubMark second = hub.take("pump", 1);
  hub = backup;
  hub.start(4);
  EXPECT_EQ(hub.unaccounted("pump", {second}), 8U);
}

TEST(SiteAccounts, SpoolRestoredAlone_IsFoundAtTheStart) {
  ModelHub hub;
  hub.start(1);
  hub.take("a", 100);
  hub.save();
  hub.start(2);
  hub.take("a", 50);
  hub.save();
  hub.taken = 100;
  hub.start(3);
  EXPECT_EQ(hub.unaccounted("a", {}), 50U);
}

TEST(SiteAccounts, NewIndexAfterACleanStop_IsNoLoss) {
  ModelHub hub;
  hub.start(1);
  const HubMark mark = hub.take("a", 100);
  hub.accounts.devices.clear();
  hub.save();
  hub.epoch = 2;
  hub.taken = 0;
  hub.start(2);
  EXPECT_EQ(hub.unaccounted("a", {mark}), 0U);
  EXPECT_EQ(hub.take("a", 1).position, 101U);
}

TEST(SiteAccounts, RandomCrashesRaiseNothing_AndARestoreIsNeverUnderstated) {
  for (unsigned seed = 1; seed <= 300; ++seed) {
    SCOPED_TRACE(seed);
    std::mt19937 random(seed);
    ModelHub hub, backup;
    std::uint16_t run = 0;
    hub.start(++run);
    std::map<std::string, HubMark> marks;
    std::map<std::string, std::uint64_t> since_backup;
    const unsigned backup_at = random() % 40;
    for (unsigned step = 0; step < 40; ++step) {
      const std::string device(1, static_cast<char>('a' + random() % 3));
      if (step == backup_at) {
        backup = hub;
        since_backup.clear();
      }
      if (random() % 6 == 0) hub.save();
      if (random() % 6 == 0) hub.start(++run);
      // A device reports when it connects.
      ASSERT_EQ(marks.contains(device) ? hub.unaccounted(device, {marks[device]}) : 0, 0U);
      const std::uint64_t records = random() % 5;
      marks[device] = hub.take(device, records);
      since_backup[device] += records;
    }
    hub = backup;
    hub.start(++run);
    for (const auto& [device, mark] : marks) {
      hub.take(device, random() % 50);
      const std::uint64_t found = hub.unaccounted(device, {mark});
      ASSERT_GE(found, since_backup[device]) << device;
      ASSERT_TRUE(since_backup.contains(device) || found == 0);
    }
  }
}

struct ModelDevice {
  ModelDevice() {
    EXPECT_TRUE(world.open());
    memo.emplace(*world.spool, std::vector<std::string>{"hub"});
  }
  void receive(const HubMark& mark, std::size_t records, ReportMemo::Path path = ReportMemo::Path::link) {
    Outcome outcome = accepted();
    outcome.mark = mark;
    memo.value().note_receipt("hub", std::vector(records, outcome), path);
  }
  void deliver(ModelHub& hub, std::size_t records) { receive(hub.take("pump", records), records); }
  SpoolTotals report() {
    DeviceHealth health;
    health.stamp.emplace();
    health.totals.emplace();
    memo.value().complete("hub", health);
    memo.value().note_reported("hub", health);
    return health.totals.value_or(SpoolTotals());
  }

  SpoolWorld world;
  std::optional<ReportMemo> memo;
};

TEST(ReportedMarks, MarkThatARestoredHubHasForgotten_ComesBeforeThoseOfItsLaterRuns) {
  ModelDevice device;
  const HubMark lost{9, 1, 109, 76};
  device.receive(lost, 76);
  device.report();
  device.receive({9, 2, 13, 11}, 1);
  device.receive({9, 3, 218, 211}, 200);
  const SpoolTotals totals = device.report();
  EXPECT_EQ(totals.marks, (std::vector<HubMark>{lost, {9, 2, 13, 77}}));
  EXPECT_TRUE(totals.is_partial);
}

TEST(ReportedMarks, MarkOfAFormerHub_ComesBeforeThoseOfARebuiltOne) {
  ModelDevice device;
  const HubMark lost{9, 1, 110, 76};
  device.receive(lost, 76);
  device.report();
  device.report();
  device.receive({5, 1, 4, 4}, 4);
  device.receive({5, 2, 8, 7}, 3);
  const SpoolTotals totals = device.report();
  EXPECT_EQ(totals.marks, (std::vector<HubMark>{lost, {5, 1, 4, 4}}));
  EXPECT_TRUE(totals.is_partial);
}

TEST(ReportedMarks, ReceiptsOutOfOrder_AddNothing) {
  ModelDevice device;
  device.receive({9, 2, 40, 30}, 10);
  device.receive({9, 2, 40, 40}, 10);  // of the same commit
  device.receive({9, 2, 20, 20}, 10);
  device.receive({9, 1, 10, 10}, 10, ReportMemo::Path::stick);
  EXPECT_EQ(device.report().marks, (std::vector<HubMark>{{9, 2, 40, 40}, {9, 1, 10, 10}}));
}

TEST(ReportedMarks, SeveralRestoresOfOneBackup_GiveTheSumOfTheLosses_WithOrWithoutReportsBetween) {
  for (unsigned seed = 1; seed <= 100; ++seed) {
    SCOPED_TRACE(seed);
    std::mt19937 random(seed);
    ModelDevice device;
    ModelHub hub;
    std::uint16_t run = 0;
    hub.start(++run);
    device.deliver(hub, 13);
    ASSERT_EQ(hub.unaccounted("pump", device.report().marks), 0U);
    hub.save();
    const ModelHub backup = hub;
    std::uint64_t missing = 0;
    for (int step = 0; step < 5; ++step) {
      if (random() % 2 == 0) hub = backup;
      hub.start(++run);
      if (random() % 3 == 0) hub.unaccounted("pump", device.report().marks);
      const std::size_t records = 1 + random() % 9;
      device.deliver(hub, records);
      missing += records;
    }
    hub = backup;
    hub.start(++run);
    for (int report = 0; report < 2; ++report) hub.unaccounted("pump", device.report().marks);
    ASSERT_EQ(hub.unaccounted("pump", device.report().marks), missing);
  }
}

TEST(ReportedMarks, Checkpoint_IsReportedTwiceAfterThatOfALaterRun) {
  ModelDevice device;
  const HubMark lost{9, 1, HubMark::kFirstCheckpoint}, later{9, 2, HubMark::kFirstCheckpoint + 1};
  const auto reported = [&] { return device.report().confirmed.value_or(ConfirmedCount()).checkpoints; };
  device.receive(lost, 30);
  for (int report = 0; report < 3; ++report) EXPECT_EQ(reported(), std::vector{lost});
  device.receive(later, 1);
  for (int report = 0; report < 2; ++report) EXPECT_EQ(reported(), (std::vector{lost, later}));
  EXPECT_EQ(reported(), std::vector{later});
  EXPECT_TRUE(device.report().marks.empty()) << "an earlier gateway would miss that hub";
}

TEST(ReportedMarks, DurableCount_SurvivesAPowerCut_AndIsSyncedOnlyNowAndThen) {
  for (std::uint64_t receipts = 1; receipts <= 8; ++receipts) {
    ModelDevice device;
    for (std::uint64_t receipt = 0; receipt < receipts; ++receipt) {
      device.receive({9, 1, HubMark::kFirstCheckpoint}, 1);
      device.memo.value().sync_counts(1h);
    }
    const ConfirmedCount before = device.report().confirmed.value_or(ConfirmedCount());
    EXPECT_EQ(before.durable, std::min<std::uint64_t>(receipts, 6));
    device.world.forget();
    device.world.fs.lose_power(Loss::drop_all);
    ASSERT_TRUE(device.world.open());
    device.memo.emplace(*device.world.spool, std::vector<std::string>{"hub"});
    const ConfirmedCount after = device.report().confirmed.value_or(ConfirmedCount());
    EXPECT_EQ(after.series, before.series);
    EXPECT_GE(after.records, before.durable);
    EXPECT_EQ(after.checkpoints, before.checkpoints);
  }
}

TEST(BalanceWire, ConfirmedCount_IsReadBack_AndACutOneSpoilsNothingElse) {
  for (const bool takes_messages : {false, true}) {
    DeviceHealth plain;
    plain.takes_messages = takes_messages;
    plain.totals.emplace();
    DeviceHealth health = plain;
    health.totals = SpoolTotals{.confirmed = ConfirmedCount{7, (1U << 28U) - 1, 0, {{1, 1, 18'000'000'000}}}};
    Bytes encoded = encode_health(health);
    EXPECT_LE(encoded.size(), encode_health(plain).size() + 13 + 12);
    EXPECT_EQ(decode_health(encoded), health);
    while (encoded.size() > encode_health(plain).size()) {
      encoded.pop_back();
      EXPECT_EQ(decode_health(encoded), plain);
    }
  }
}

TEST(BalanceWire, StaysWithinItsBytes_AndIsReadBack) {
  const HubMark mark{UINT32_MAX, UINT16_MAX, (1U << 28U) - 1, (1U << 28U) - 1};
  DeviceHealth health;
  health.version = "0.5.0";
  health.stamp = ReportStamp{1, 1, 1, 1};
  const std::size_t plain_report = encode_health(health).size();
  health.totals = {UINT32_MAX, 3, 5, mark.records, 1'800'000'000s, true, true, true, {mark, mark}, mark.records};
  EXPECT_LE(encode_health(health).size(), plain_report + 48);
  EXPECT_EQ(decode_health(encode_health(health)), health);

  Receipt receipt{{}, {}, {accepted(), hold_lane("no_stream"), accepted()}};
  const std::size_t plain_receipt = encode_receipt(receipt).size();
  receipt.outcomes[2].mark = mark;
  receipt.outcomes[2].is_repeat_at_hub = true;
  EXPECT_LE(encode_receipt(receipt).size(), plain_receipt + 16);
  const std::vector<Outcome> read = std::get<Receipt>(decode_receipt(encode_receipt(receipt))).outcomes;
  EXPECT_TRUE(read.at(0).mark == mark && !read.at(1).mark && read.at(2).mark == mark);
  EXPECT_EQ(std::ranges::count_if(read, &Outcome::is_repeat_at_hub), 1);

  const PartAnswer answer{.outcome = receipt.outcomes[2]};
  const std::optional<Outcome> whole = std::get<PartAnswer>(decode_part_answer(encode_part_answer(answer))).outcome;
  EXPECT_TRUE(whole && whole->mark == mark && whole->is_repeat_at_hub);
}

}  // namespace
}  // namespace holdfast
