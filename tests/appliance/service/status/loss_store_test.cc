#include "appliance/service/status/loss_store.h"

#include <gtest/gtest.h>

#include "appliance/intake/sources/directory/files/lost_files.h"
#include "appliance/intake/sources/mqtt/common/qos0_losses.h"
#include "appliance/service/status/loss_alerts.h"
#include "appliance/service/status/watch.h"
#include "tests/support/seed.h"
#include "tests/support/sim/simulated_clock.h"
#include "tests/support/sim/simulated_file_system.h"

namespace holdfast {
namespace {

using namespace std::chrono_literals;

struct LossDevice {
  explicit LossDevice(std::vector<std::string> names = {}) : gateways(std::move(names)) {
    status.spool.targets.emplace_back().name = "hub";
    status.sources.emplace_back().status.name = "in";
    restart();
  }
  void restart() {
    store.reset();
    ++status.spool.boot;
    hub().duplicates_unexpected = 0;
    source().alerts.clear();
    store = std::make_unique<LossStore>(*files, clock, gateways, counted_losses(status), source_ids);
  }
  // The store gets no chance to save. With a seed, the power fails too.
  void kill(std::optional<std::uint64_t> seed = {}) {
    auto left = files->copy();
    store.reset();
    files = std::move(left);
    files->clear_faults();
    seed ? files->lose_power(*seed) : files->restart_without_power_loss();
    restart();
  }
  std::vector<Alert> alerts(Nanoseconds after = 0s) {
    clock.advance(after);
    return store->update(counted_losses(status), clock.monotonic());
  }
  DeviceHealth report() {
    DeviceHealth health;
    for (const Alert& alert : alerts()) health.holds.emplace_back(alert.code);
    health.stamp = ReportStamp{1, status.spool.boot, static_cast<std::uint64_t>(clock.monotonic() / 1ms)};
    return health;
  }
  TargetStatus& hub() { return status.spool.targets[0]; }
  SourceStatus& source() { return status.sources[0].status; }

  std::vector<std::string> gateways;
  std::map<std::string, std::string> source_ids;
  std::unique_ptr<SimulatedFileSystem> files = std::make_unique<SimulatedFileSystem>();
  SimulatedClock clock;
  ApplianceStatus status;
  std::unique_ptr<LossStore> store;
};

TEST(LossStore, UnreportedLossesOfAFormerIndex_AreMissingFromTheTotals) {
  LossDevice device({"hub", "other"});
  device.status.spool.totals.lost = 19;
  device.store->confirm("other", device.report());
  device.restart();
  EXPECT_EQ(device.store->missing_from_totals("hub"), 0U);
  device.status.spool.era = "since boot 3";
  for (const std::uint64_t lost_since : {0U, 5U, 5U}) {
    device.status.spool.totals.lost = lost_since;
    device.restart();
    EXPECT_EQ(device.store->missing_from_totals("hub"), 19U);
    EXPECT_EQ(device.store->missing_from_totals("other"), 0U);
  }
}

TEST(LossStore, EveryLossAlert_OutlastsAPowerLossOnAFullDisk_UntilItIsCleared) {
  for (const AlertType& type : kAlertTypes) {
    if (type.effect != DataEffect::loss) continue;
    SCOPED_TRACE(type.code);
    LossDevice device({"hub"});
    device.files->set_capacity(0, 0);
    Alert alert{AlertCode::find(type.code), "in", "cause", "remedy"};
    alert.tally = {7, 3};
    const std::string text = device.store->update({alert}, 0s).at(0).text();
    device.kill(test_seed());
    EXPECT_EQ(device.alerts(1000h).at(0).text(), text);
    EXPECT_EQ(device.alerts().at(0).age(device.clock.monotonic()), 1000h);
    EXPECT_EQ(device.store->clear(type.code)->size(), 1U);
    device.kill(test_seed());
    EXPECT_TRUE(device.alerts().empty());
  }
}

TEST(LossStore, Expiry_LastsTenMinutes_AndANewOneIsCountedFromZero) {
  LossDevice device;
  device.status.spool.totals.expired = 50;
  EXPECT_EQ(device.alerts().at(0).safety, "50 records are lost");
  EXPECT_EQ(device.alerts(9min).size(), 1U);
  device.kill();
  EXPECT_TRUE(device.alerts(1min).empty());
  device.restart();
  EXPECT_TRUE(device.alerts().empty());
  ++device.status.spool.totals.expired;
  EXPECT_EQ(device.alerts().at(0).safety, "1 record is lost");
}

TEST(LossStore, Time_RunsOnlyAfterEachGatewayHasConfirmedThisAlert) {
  LossDevice device({"hub", "other"});
  device.status.spool.totals.evicted = 1;
  const DeviceHealth outdated = device.report();
  device.store->confirm("hub", outdated);
  EXPECT_TRUE(device.store->clear("").ok());
  device.status.spool.totals.evicted = 2;
  EXPECT_EQ(device.alerts(1s).size(), 1U);
  device.store->confirm("hub", outdated);
  device.store->confirm("hub", DeviceHealth());
  device.store->confirm("other", device.report());
  device.store->note_carried(as_bytes("bundle"), device.report());
  device.kill();
  device.store->confirm_carried("hub", as_bytes("another bundle"));
  EXPECT_EQ(device.alerts(100h).size(), 1U);
  device.store->confirm_carried("hub", as_bytes("bundle"));
  device.status.spool.totals.evicted = 3;
  for (int look = 0; look < 2; ++look) EXPECT_EQ(device.alerts(9min).size(), 1U);
  EXPECT_TRUE(device.alerts(1min).empty());
}

TEST(LossStore, EndOfAnAlert_IsUnreported_UntilEachGatewayThatShowsItHasConfirmedIt) {
  LossDevice device({"hub", "other"});
  LossNotice notice(*device.files, "in");
  notice.add(".holdfast/1/a.jpg");
  ASSERT_TRUE(notice.sync().ok());
  report_lost_files(notice, device.source());
  const DeviceHealth with_alert = device.report();
  device.store->confirm("hub", with_alert);
  EXPECT_FALSE(device.store->has_unreported("hub"));
  EXPECT_EQ(device.store->clear("")->size(), 1U);
  device.kill(test_seed());
  device.store->confirm("hub", with_alert);
  EXPECT_TRUE(device.store->has_unreported("hub"));
  EXPECT_FALSE(device.store->has_unreported("other"));
  device.store->confirm("hub", device.report());
  device.restart();
  EXPECT_FALSE(device.store->has_unreported("hub"));
}

TEST(LossStore, WrongClock_EndsNothing_AndShortRunsAddUp) {
  LossDevice device;
  device.status.spool.totals.evicted = 1;
  int runs = 0;
  for (; !device.alerts(30s).empty() && runs < 100; ++runs) {
    device.store.reset();
    device.clock.reboot();
    device.clock.set_wall(std::chrono::years(runs % 2 == 0 ? 0 : 100), runs % 2 != 0);
    device.restart();
  }
  EXPECT_EQ(runs, 10) << "half a minute for each run, and one minute for each step forward";
}

TEST(LossStore, CountersThatStartAgainOrGoBack_HideNoLoss) {
  LossDevice device;
  for (const char* total : {"2 records may be lost", "4 records may be lost"}) {
    device.hub().duplicates_unexpected = 2;
    EXPECT_EQ(device.alerts().at(0).safety, total);
    device.kill();
  }
  std::uint64_t& evicted = device.status.spool.totals.evicted;
  evicted = 10;
  device.kill();
  EXPECT_EQ(device.store->clear("")->size(), 2U);
  evicted = 5;
  device.kill();
  EXPECT_TRUE(device.alerts().empty());
  evicted = 7;
  EXPECT_EQ(device.alerts().at(0).safety, "2 records are lost");
  device.status.spool.era = "rebuilt";
  evicted = 1;
  device.kill();
  EXPECT_EQ(device.alerts().at(0).safety, "3 records are lost");
}

TEST(LossStore, SourceNotice_IsShownWithoutItsSource_AndEndsWithItsFileOrTheCommand) {
  for (const std::string_view ending : {"delete", "clear", "clear on a full disk"}) {
    LossDevice device;
    const bool is_full = ending.ends_with("disk");
    if (is_full) device.files->set_capacity(0, 0);
    LossNotice notice(*device.files, "id");
    notice.add(".holdfast/1/a.jpg");
    EXPECT_EQ(notice.sync().ok(), !is_full);
    report_lost_files(notice, device.source());
    const SourceStatus running = device.source();
    device.store->note_source(running);
    device.restart();
    EXPECT_EQ(device.alerts(1000h).at(0).problem, "source in: a.jpg disappeared from .holdfast");
    if (ending == "delete") device.files->erase(loss_notice_name("id"));
    EXPECT_TRUE(device.store->clear(ending == "delete" ? "lost" : "").ok());
    device.source() = running;
    EXPECT_TRUE(device.alerts().empty()) << ending;
    EXPECT_FALSE(device.files->there(loss_notice_name("id")));
  }
}

TEST(LossStore, MessagesThatAStopDropped_AreShownBeforeTheNextStart) {
  LossDevice device;
  const SourceStateFile file(*device.files, "in", "kind");
  ASSERT_TRUE(file.save({"session", stop_loss_entry(3)}).ok());
  report_stop_loss(file, device.source());
  EXPECT_NE(device.alerts().at(0).problem.find("(3 so far)"), std::string::npos);
  EXPECT_TRUE(device.store->clear("").ok());
  device.restart();
  Qos0Losses started;
  started.note(Qos0Loss::last_stop, 3, 1s);
  started.report(device.source());
  EXPECT_TRUE(device.alerts().empty());
  device.restart();
  report_stop_loss(file, device.source());
  EXPECT_EQ(device.alerts().size(), 1U) << "another stop has dropped as many";
}

TEST(LossStore, SourcesThatSwapTheirNames_KeepTheirOwnLosses) {
  LossDevice device;
  Alert alert{"mqtt_messages_dropped", "", "first"};
  alert.tally = {1, 1};
  device.source().alerts = {alert};
  EXPECT_EQ(device.alerts().at(0).problem, "source in: first");
  device.source_ids = {{"in", "other"}, {"other", "in"}};
  device.restart();
  alert.problem = "second";
  device.source().alerts = {alert};
  EXPECT_EQ(device.alerts().size(), 2U);
  device.restart();
  EXPECT_EQ(device.alerts().at(0).problem, "source other: first");
  EXPECT_EQ(device.alerts().at(1).problem, "source in: second");
}

TEST(LossStore, ReadErrorAtTheStart_ErasesNothing) {
  LossDevice device;
  device.status.spool.totals.evicted = device.hub().duplicates_unexpected = 1;
  EXPECT_EQ(device.alerts().size(), 2U);
  device.store.reset();
  device.files->count_reads(true);
  device.files->fail_next({FaultKind::io});
  device.restart();
  EXPECT_NE(device.alerts().at(0).action.find("cannot be saved"), std::string::npos);
  device.kill();
  EXPECT_EQ(device.alerts().size(), 2U);
}

TEST(LossStore, FiftyAlertsWithLongTexts_AreAllKept) {
  LossDevice device;
  Alert alert{"mqtt_messages_dropped", "", std::string(9000, 'x')};
  alert.tally = {1, 1};
  for (int number = 0; number < 50; ++number) {
    alert.about = std::string(62, 'n') + std::to_string(number);
    device.store->update({alert}, 0s);
  }
  device.restart();
  EXPECT_EQ(device.alerts().at(49).problem, "source " + alert.about + ": QoS 0 messages were dropped");
}

TEST(LossStore, FaultAtAnyStep_KeepsEachAlertThatWasShownAsSaved) {
  const std::uint64_t seed = test_seed();
  for (const FaultKind kind : {FaultKind::power_cut, FaultKind::io, FaultKind::short_write}) {
    bool struck = true;
    for (std::uint64_t attempt = 0; struck; ++attempt) {
      LossDevice device;
      std::size_t saved = 0;
      const auto lose = [&](const char* target) {
        device.hub().name = target;
        ++device.hub().duplicates_unexpected;
        const std::vector<Alert> alerts = device.alerts();
        if (alerts.back().action.find("may forget") == std::string::npos) saved = alerts.size();
      };
      for (const char* target : {"a", "a"}) lose(target);
      device.kill();
      device.files->fail_at(device.files->steps() + 1 + attempt / 20, {kind});
      for (const char* target : {"a", "b", "b", "b", "c", "c"}) lose(target);
      struck = device.files->counts().struck > 0;
      EXPECT_EQ(device.files->counts().syncs_after_failure, 0U);
      device.kill(seed + attempt);
      ASSERT_GE(device.alerts().size(), struck ? saved : 3) << attempt;
    }
  }
}

// A power loss seldom damages both slots, so this takes many attempts.
TEST(LossStore, FaultAtAnyStepOfUnsyncedUpdates_KeepsTheSyncedAlert) {
  const std::uint64_t seed = test_seed();
  for (std::uint64_t attempt = 0; attempt < 1500; ++attempt) {
    LossDevice device;
    for (std::uint64_t update = 0; update < 3 + attempt % 2; ++update) {
      ++device.hub().duplicates_unexpected;
      device.alerts();
    }
    device.kill(seed + attempt);
    ASSERT_EQ(device.alerts().size(), 1U) << "attempt " << attempt;
  }
}

TEST(FaultList, Reload_KeepsEachStart_AndAlertsWhoseMeasurementsItDiscards) {
  ApplianceStatus status;
  status.monotonic = 1h;
  status.spool.slow_disk = true;
  status.spool.quarantined = 1;
  Watch watch(0s);
  EXPECT_EQ(watch.look(0s, attentions(status)).began.size(), 2U);
  status.earlier_alerts = watch.present();
  status.monotonic = 2h;
  status.spool.slow_disk = false;
  ASSERT_EQ(attentions(status).size(), 2U);
  for (const Alert& alert : attentions(status)) EXPECT_EQ(alert.age(2h), 1h);
  status.uptime = 1min;
  EXPECT_EQ(watch.look(1h, attentions(status)).ended.at(0).code, "slow_disk");
}

TEST(FaultList, TwoFaultsOfOneCodeAndSubject_AreBothLogged) {
  const std::vector<Alert> alerts{{"file_unusable", "", "a key"}, {"file_unusable", "", "the devices"}};
  Alert db{"lane_on_hold", "office", ""}, webhook = db;
  db.hub_target = "db";
  webhook.hub_target = "webhook";
  Watch watch(0s);
  watch.look(0s, {webhook});
  EXPECT_EQ(watch.look(1s, {db, webhook}).began.at(0).hub_target, "db");
  EXPECT_EQ(Watch(0s).look(0s, alerts).began.size(), 2U);
}

TEST(FaultList, FurtherReloads_NeitherRepeatNorProlongAnAlert) {
  ApplianceStatus status;
  status.clock.misdated = 1;
  const auto reload_after = [&](Nanoseconds time) {
    status.earlier_alerts = attentions(status);
    status.monotonic += time;
    return attentions(status).size();
  };
  EXPECT_EQ(reload_after(1h), 1U);
  status.clock.misdated = 0;
  EXPECT_EQ(reload_after(9min), 1U);
  EXPECT_EQ(reload_after(1min), 0U);
}

TEST(FaultList, SecondCauseOfOneTarget_IsLoggedAlthoughItIsListedFirst) {
  Alert earlier{"lane_on_hold", "hub", ""}, later = earlier;
  earlier.cause = "server_error";
  later.cause = "no_stream";
  Watch watch(0s);
  watch.look(0s, {earlier});
  EXPECT_EQ(watch.look(1s, {later, earlier}).began.at(0).cause, "no_stream");
  EXPECT_TRUE(watch.look(2s, {later, earlier}).began.empty());
}

}  // namespace
}  // namespace holdfast
