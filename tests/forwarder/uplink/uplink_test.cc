// One uplink on a simulated clock, disk and network.
#include "forwarder/uplink/uplink.h"

#include <gtest/gtest.h>

#include <array>
#include <cstdlib>
#include <ctime>
#include <memory>

#include "forwarder/encoding/utc_time.h"
#include "forwarder/uplink/uplinks.h"
#include "tests/forwarder/uplink/fake_network.h"
#include "tests/support/sim/simulated_clock.h"
#include "tests/support/sim/simulated_file_system.h"

namespace holdfast {
namespace {

using namespace std::chrono_literals;

constexpr std::int64_t kBudget = 1'000'000, kRecord = 10'000;
constexpr Nanoseconds kDay = 24h;

Nanoseconds utc(const std::string& text) {
  return Nanoseconds(parse_time(text + ":00Z").value_or(0));
}

void set_zone(const char* zone) {
  ::setenv("TZ", zone, 1);
  ::tzset();
}

class UplinkTest : public testing::Test {
 protected:
  UplinkTest() {
    set_zone("UTC0");
    config.name = "satellite";
    clock.set_wall(utc("2027-01-15T12:00"));
  }

  void with_budget(BudgetPeriod period = {}, double keep_for_urgent = 0) {
    config.budget = Budget{kBudget, period, keep_for_urgent, 1h};
  }
  void with_hours(const std::string& entry) { config.hours = *Schedule::parse(std::array{entry}); }
  void start() {
    uplink.reset();
    uplink = std::make_unique<Uplink>(config, UplinkEnvironment{files, clock, network});
  }
  // The process dies without saving.
  void kill() {
    files.fail_next({FaultKind::power_cut});
    uplink.reset();
    files.clear_faults();
    files.lose_power(++losses);
  }
  void cut_power_and_boot() {
    kill();
    clock.reboot();
    ++network.boot;
    start();
  }

  bool send(bool urgent = false, std::int64_t bytes = kRecord) {
    if (uplink->admit("hub", {bytes, urgent}, false) != Nanoseconds(0)) return false;
    if (!config.interface.empty()) network.interfaces[config.interface].counter.bytes += bytes;
    uplink->settle(bytes, bytes);
    sent += bytes;
    return true;
  }
  std::int64_t send_all(bool urgent = false) {
    const std::int64_t before = sent;
    (void)uplink->status();
    while (sent - before < 10 * kBudget && send(urgent)) {
    }
    return sent - before;
  }
  // Sends all it may, again and again. Returns how many budgets that took.
  int budgets_in(Nanoseconds time, Nanoseconds step = 20min) {
    int budgets = 0;
    for (Nanoseconds passed{0}; passed < time; passed += step) {
      clock.advance(step);
      if (send_all() > kBudget / 2) ++budgets;
    }
    return budgets;
  }
  UplinkReason reason() { return uplink->status().reason; }
  bool is_open() { return uplink->status().state == UplinkState::open; }
  std::uint64_t spent() { return uplink->status().budget.value_or(BudgetStatus{}).spent; }

  SimulatedFileSystem files;
  SimulatedClock clock;
  FakeNetwork network;
  UplinkConfig config;
  std::unique_ptr<Uplink> uplink;
  std::int64_t sent = 0;
  std::uint64_t losses = 0;
};

TEST_F(UplinkTest, Budget_KeepsItsReserveForUrgentRecords) {
  with_budget({}, 0.2);
  start();
  EXPECT_EQ(send_all(), 790'000);
  EXPECT_EQ(uplink->fit({kRecord, false}), BudgetFit::not_now);
  ASSERT_TRUE(send(true));
  EXPECT_EQ(uplink->status().state, UplinkState::urgent_only);
  EXPECT_EQ(send_all(true), 190'000);
  EXPECT_EQ(uplink->fit({900'000, false}), BudgetFit::never);
  EXPECT_EQ(uplink->fit({900'000, true}), BudgetFit::not_now);
  ASSERT_TRUE(send(true, 1000));
  EXPECT_EQ(uplink->status().state, UplinkState::closed);
  EXPECT_EQ(uplink->status().changes_in, utc("2027-02-01T00:00") - clock.wall().since_1970);
}

TEST_F(UplinkTest, BudgetDay31_RenewsOnceInEveryMonth) {
  with_budget({BudgetPeriod::Unit::month, 31});
  start();
  send_all();
  for (const char* day : {"01-31", "02-28", "03-31", "04-30", "05-31"}) {
    const Nanoseconds renewal = utc(std::string("2027-") + day + "T00:00");
    EXPECT_EQ(budgets_in(renewal - clock.wall().since_1970 - 1h, 1h), 0) << "before " << day;
    EXPECT_EQ(budgets_in(1h, 1h), 1) << day;
  }
}

TEST_F(UplinkTest, ChangedBudgetDay_GrantsNoExtraBudget) {
  with_budget();
  start();
  send_all();
  EXPECT_EQ(budgets_in(15 * kDay, 6h), 0);
  with_budget({BudgetPeriod::Unit::month, 28});
  start();
  EXPECT_EQ(budgets_in(40 * kDay, 6h), 1);
}

TEST_F(UplinkTest, DaylightSaving_GrantsOneBudgetADay_AndKeepsLocalHours) {
  set_zone("CET-1CEST,M3.5.0,M10.5.0/3");
  with_budget({BudgetPeriod::Unit::day});
  with_hours("00:00-04:00");
  for (const char* evening : {"2027-03-25T20:00", "2027-10-28T20:00"}) {
    clock.set_wall(utc(evening));
    start();
    ASSERT_TRUE(uplink->set_spent(kBudget).ok());
    EXPECT_EQ(budgets_in(7 * kDay), 7) << evening;
  }
  clock.set_wall(utc("2027-12-01T02:30"));
  EXPECT_TRUE(is_open());
  clock.set_wall(utc("2028-06-01T02:30"));
  EXPECT_EQ(reason(), UplinkReason::outside_hours);
}

TEST_F(UplinkTest, ClockThatJumpsBackAndForth_RenewsOnce) {
  with_budget();
  start();
  send_all();
  int budgets = 0;
  for (int round = 0; round < 5; ++round) {
    for (const char* time : {"2027-02-10T12:00", "2027-01-15T12:00", "2026-11-01T12:00", "1970-01-01T00:00"}) {
      clock.set_wall(utc(time));
      if (round % 2 == 1) cut_power_and_boot();
      budgets += budgets_in(1h);
    }
  }
  EXPECT_EQ(budgets, 1);
  clock.set_wall(utc("2027-01-31T12:00"));
  EXPECT_EQ(budgets_in(20 * kDay, 6h), 0) << "February has had its budget";
  EXPECT_EQ(budgets_in(15 * kDay, 6h), 1);
}

TEST_F(UplinkTest, ClockThatWasFarAhead_DoesNotStopLaterRenewals) {
  with_budget();
  start();
  clock.set_wall(utc("2036-07-01T12:00"));
  send_all();
  clock.set_wall(utc("2027-01-30T12:00"));
  EXPECT_EQ(budgets_in(kDay), 0);
  EXPECT_EQ(budgets_in(kDay), 1);
}

TEST_F(UplinkTest, ClockAt1970_RenewsByRunningTime_AlsoInShortRuns) {
  with_budget({BudgetPeriod::Unit::day});
  config.trust_clock = true;
  clock.set_wall(0s, false);
  start();
  send_all();
  int budgets = 0;
  for (int run = 0; run < 288 * 2; ++run) {  // two days, in runs of five minutes
    budgets += budgets_in(5min, 10s);
    cut_power_and_boot();
    clock.set_wall(0s, false);
  }
  EXPECT_EQ(budgets, 1) << "a power cut loses some running time, and never adds any";
}

TEST_F(UplinkTest, RenewalByRunningTime_IsNotRepeatedWhenTheDateIsKnownAgain) {
  with_budget();
  start();
  send_all();
  clock.set_wall(0s, false);
  EXPECT_EQ(budgets_in(32 * kDay, 6h), 1);
  clock.set_wall(utc("2027-02-16T12:00"));
  EXPECT_EQ(budgets_in(12 * kDay, 6h), 0);
  EXPECT_EQ(budgets_in(kDay, 6h), 1);
}

TEST_F(UplinkTest, TimeBetweenRunsOfOneBoot_CountsAsRunningTime) {
  with_budget({BudgetPeriod::Unit::day});
  clock.set_trusted(false);
  start();
  send_all();
  uplink.reset();
  clock.advance(25h);
  start();
  EXPECT_GT(send_all(), kBudget / 2);
}

TEST_F(UplinkTest, Trust_OutlastsTheKernelFlagAndARestart_ButNotAStepOrAReboot) {
  with_hours("22:00-06:00");
  for (const bool reboot : {false, true}) {
    clock.set_trusted(true);
    start();
    clock.set_trusted(false);
    clock.advance(kDay);
    kill();
    start();
    EXPECT_FALSE(uplink->status().needs_clock);
    if (reboot) cut_power_and_boot();
    if (!reboot) clock.set_wall(clock.wall().since_1970 - 1h, false);
    EXPECT_TRUE(uplink->status().needs_clock) << reboot;
  }
  config.trust_clock = true;
  start();
  EXPECT_FALSE(uplink->status().needs_clock);
}

TEST_F(UplinkTest, UntrustedClock_AllowsALittleEverySixHours_WithDebt) {
  with_hours("22:00-06:00");
  clock.set_wall(0s, false);
  start();
  EXPECT_EQ(send_all(), 70'000);
  cut_power_and_boot();
  EXPECT_EQ(send_all(), 0) << "a restart grants nothing";
  clock.advance(6h);
  ASSERT_TRUE(send(false, 150'000));
  EXPECT_TRUE(uplink->access().may_finish);
  EXPECT_EQ(uplink->status().changes_in, 12h);
  clock.advance(6h);
  EXPECT_EQ(send_all(), 0);
  clock.advance(6h);
  EXPECT_EQ(send_all(), 50'000);
}

class UntrustedUplink : public UplinkTest {
 protected:
  static constexpr std::int64_t kPhoto = 5'000'000, kAllowance = UplinkAccount::kAllowance;

  UntrustedUplink() {
    with_hours("22:00-06:00");
    clock.set_wall(0s, false);
    start();
  }

  // As a target does it. The record costs `measured` bytes instead of its estimate.
  bool deliver(RecordCost estimate, std::int64_t measured) {
    if (uplink->admit("hub", estimate, false) != Nanoseconds(0)) return false;
    uplink->begin_flight();
    uplink->reserve_connection();
    uplink->settle(measured, estimate.bytes);
    uplink->end_flight(measured, 1s);
    uplink->disconnected();
    sent += measured;
    return true;
  }
};

TEST_F(UntrustedUplink, LargeOrdinaryRecord_DelaysNoUrgentOne) {
  ASSERT_TRUE(deliver({kRecord, false}, kPhoto));
  const UplinkStatus status = uplink->status();
  EXPECT_EQ(status.state, UplinkState::urgent_only);
  EXPECT_EQ(status.reason, UplinkReason::clock_untrusted);
  EXPECT_EQ(status.changes_in, 19 * kDay);
  EXPECT_TRUE(uplink->access().open);
  EXPECT_EQ(uplink->fit({100, false}), BudgetFit::not_now);
  EXPECT_EQ(uplink->fit({100, true}), BudgetFit::fits);
  EXPECT_EQ(send_all(true), 70'000);
  EXPECT_EQ(uplink->status().state, UplinkState::closed);
  EXPECT_EQ(uplink->status().changes_in, 6h);
  clock.advance(6h);
  EXPECT_EQ(send_all(false), 0);
  EXPECT_EQ(send_all(true), 70'000);
}

TEST_F(UntrustedUplink, PowerCut_GrantsNothing_AndDelaysUrgentRecordsByOneAllowanceAtMost) {
  ASSERT_TRUE(send(false, kPhoto));
  cut_power_and_boot();
  EXPECT_EQ(send_all(false), 0);
  ASSERT_TRUE(send(true));
  cut_power_and_boot();
  EXPECT_EQ(send_all(true), 0);
  clock.advance(6h);
  ASSERT_TRUE(deliver({kRecord, true}, kRecord));
  cut_power_and_boot();
  EXPECT_EQ(send_all(true), 60'000) << "a disconnect saves the exact figure";
}

TEST_F(UntrustedUplink, UrgentRecordsAndProbes_PayForWhatIsMeasured) {
  ASSERT_TRUE(deliver({kPhoto, false}, kPhoto));
  ASSERT_TRUE(deliver({100, true}, 2 * kAllowance + 1));
  EXPECT_EQ(uplink->status().changes_in, 12h);
  for (int grant = 0; grant < 2; ++grant) {
    EXPECT_FALSE(uplink->access().open);
    clock.advance(6h);
  }
  ASSERT_TRUE(uplink->access().open);
  uplink->reserve_connection();
  uplink->settle(kAllowance, 0);
  EXPECT_FALSE(uplink->access().open);
}

TEST_F(UntrustedUplink, PhotosAndAlarms_AllGo_WithinTheAllowancesAndOnePhoto) {
  int photos = 0;
  for (std::int64_t period = 1; period <= 400; ++period, clock.advance(6h)) {
    if (deliver({kPhoto, false}, kPhoto)) ++photos;
    ASSERT_TRUE(deliver({1000, true}, kRecord)) << period;
    ASSERT_LE(sent, (period + 1) * kAllowance + kPhoto) << period;
  }
  EXPECT_EQ(photos, 5);
}

TEST_F(UntrustedUplink, WithASpentBudget_OrdinaryRecordsWaitForTheLaterRenewal) {
  with_budget({BudgetPeriod::Unit::day, 1}, 0.2);
  start();
  ASSERT_TRUE(send(false, 100'000));
  ASSERT_TRUE(uplink->set_spent(900'000).ok());
  EXPECT_EQ(uplink->status().state, UplinkState::urgent_only);
  EXPECT_EQ(uplink->status().changes_in, kDay);
  clock.advance(kDay);
  ASSERT_TRUE(send(false, 790'000));
  ASSERT_TRUE(send(true));
  EXPECT_EQ(uplink->status().state, UplinkState::urgent_only);
  EXPECT_EQ(uplink->status().changes_in, 3 * kDay);
  EXPECT_EQ(uplink->fit({900'000, false}), BudgetFit::never);
}

TEST_F(UplinkTest, Window_AdmitsNothingInItsLastSeconds) {
  with_hours("12:00-13:00");
  start();
  EXPECT_EQ(uplink->status().changes_in, 1h);
  clock.advance(1h - 5s);
  EXPECT_FALSE(send());
  EXPECT_TRUE(uplink->access().may_finish);
  EXPECT_EQ(uplink->status().changes_in, 23h + 5s);
  clock.advance(5s);
  EXPECT_FALSE(uplink->access().may_finish);
}

TEST_F(UplinkTest, PowerCutAtEveryStep_NeverForgetsSpending_AndWastesLittle) {
  with_budget();
  for (std::uint64_t step = 1; step <= 24; ++step) {
    files.erase("uplink-satellite.state");
    std::int64_t on_the_wire = 0;
    files.fail_at(files.steps() + step, {FaultKind::power_cut});
    start();
    while (!files.power_is_off() && uplink->admit("hub", {kRecord, false}, false) && !files.power_is_off()) {
      on_the_wire += kRecord;
      uplink->settle(kRecord, kRecord);
    }
    ASSERT_TRUE(files.power_is_off());
    cut_power_and_boot();
    EXPECT_EQ(uplink->status().state_error, "") << step;
    EXPECT_GE(spent(), on_the_wire) << step;
    EXPECT_LE(spent(), on_the_wire + 40'000) << step;
    uplink.reset();
  }
}

TEST_F(UplinkTest, PowerCutWhileDisconnected_WastesNothing) {
  with_budget();
  start();
  ASSERT_TRUE(send());
  uplink->disconnected();
  cut_power_and_boot();
  EXPECT_EQ(spent(), kRecord);
}

TEST_F(UplinkTest, FullDisk_StillSavesSpending) {
  with_budget();
  start();
  files.set_capacity(0, 0);
  EXPECT_EQ(send_all(), 990'000);
  EXPECT_EQ(uplink->status().state_error, "");
}

TEST_F(UplinkTest, CostOfFailedAttempts_SurvivesKills_UntilTheBudgetRenews) {
  const auto wasted = [&] { return uplink->status().budget.value_or(BudgetStatus{}).wasted; };
  with_budget({BudgetPeriod::Unit::day});
  start();
  ASSERT_TRUE(send(false, 200'000));
  uplink->disconnected();
  uplink->note_waste(50'000, 0);
  uplink->disconnected();
  cut_power_and_boot();
  EXPECT_EQ(wasted(), 50'000U);

  // In a long run, regular saves are rare. The target stays connected.
  for (int step = 0; step < 20; ++step, clock.advance(10min)) ASSERT_EQ(wasted(), 50'000U);
  uplink->note_waste(20'000, 0);
  clock.advance(30s);
  EXPECT_EQ(wasted(), 70'000U);
  kill();
  start();
  EXPECT_EQ(wasted(), 70'000U);

  clock.advance(kDay);
  ASSERT_TRUE(send(false, 200'000));
  EXPECT_EQ(wasted(), 0U);
  cut_power_and_boot();
  EXPECT_EQ(wasted(), 0U);
}

TEST_F(UplinkTest, DamagedState_IsReportedUntilTheSpendingIsSet) {
  with_budget();
  files.plant("uplink-satellite.state", as_bytes("damaged"));
  start();
  EXPECT_NE(uplink->status().state_error.find("set-spent satellite"), std::string::npos);
  ASSERT_TRUE(uplink->set_spent(400'000).ok());
  EXPECT_EQ(uplink->status().state_error, "");
  cut_power_and_boot();
  EXPECT_EQ(spent(), 400'000U);
}

TEST_F(UplinkTest, InterfaceCounter_IncludesOtherPrograms_AndSurvivesKillsAndAReturningModem) {
  with_budget();
  config.interface = "wwan0";
  network.interfaces["wwan0"].counter = {7, 5'000'000};
  start();
  ASSERT_TRUE(send());
  kill();
  network.interfaces["wwan0"].counter.bytes += 3000;
  start();
  EXPECT_EQ(spent(), 13'000U);
  network.interfaces.clear();
  EXPECT_EQ(reason(), UplinkReason::link_down);
  network.interfaces["wwan0"].counter = {8, 500};
  EXPECT_EQ(spent(), 13'500U);
  network.interfaces["wwan0"].counter.bytes = 100;
  EXPECT_EQ(spent(), 13'600U);
}

TEST_F(UplinkTest, SharedInterface_IsChargedToTheUplinkWithinItsHours) {
  config.interface = "wwan0";
  network.interfaces["wwan0"] = {};
  UplinkConfig free_nights = config;
  free_nights.name = "night";
  free_nights.hours = *Schedule::parse(std::array<std::string, 1>{"00:00-06:00"});
  with_budget();
  start();
  Uplink night(free_nights, {files, clock, network});
  for (Uplink* one : {&night, uplink.get()}) one->share_interface({&night, uplink.get()});
  const auto carry = [&](std::uint64_t bytes) {
    (void)night.status();
    network.interfaces["wwan0"].counter.bytes += bytes;
    return spent();
  };
  EXPECT_EQ(carry(1000), 1000U);
  clock.advance(13h);
  EXPECT_EQ(carry(50'000), 1000U);
  night.attach();
  uplink->attach();
  ASSERT_TRUE(send());
  EXPECT_EQ(carry(50'000), 11'000U) << "while both have connections, each counts its own";
}

TEST_F(UplinkTest, Operator_OpensForATimeOrASize_AndClosesUntilFurtherNotice) {
  with_budget();
  with_hours("22:00-06:00");
  start();
  ASSERT_TRUE(uplink->open(30min, std::nullopt).ok());
  EXPECT_EQ(uplink->access().gather, 0s);
  EXPECT_EQ(send_all(), 990'000) << "the budget still applies";
  ASSERT_TRUE(uplink->open(std::nullopt, 100'000).ok());
  start();
  EXPECT_EQ(send_all(), 90'000);
  clock.advance(kDay + 1min);
  EXPECT_FALSE(is_open());

  ASSERT_TRUE(uplink->set_spent(0).ok());
  ASSERT_TRUE(uplink->open(1h, std::nullopt).ok());
  cut_power_and_boot();
  EXPECT_EQ(reason(), UplinkReason::outside_hours);
  ASSERT_TRUE(uplink->close().ok());
  clock.advance(11h);
  cut_power_and_boot();
  EXPECT_EQ(reason(), UplinkReason::operator_closed);
  ASSERT_TRUE(uplink->open(1min, std::nullopt).ok());
  clock.advance(1h);
  EXPECT_EQ(reason(), UplinkReason::scheduled);
}

TEST_F(UplinkTest, OpeningWithOnlyTheReserveLeft_ReportsItsOwnEnd) {
  with_budget({}, 0.1);
  start();
  ASSERT_TRUE(uplink->set_spent(950'000).ok());
  ASSERT_TRUE(uplink->open(5s, 100'000).ok());
  EXPECT_EQ(reason(), UplinkReason::operator_opened);
  EXPECT_EQ(uplink->status(0).changes_in, 5s);
  clock.advance(5s);
  EXPECT_EQ(uplink->status(0).state, UplinkState::urgent_only);
}

TEST_F(UplinkTest, Rate_StartsEmpty_IsSharedInTurns_AndLetsALargeRecordPass) {
  config.rate = 8192;
  start();
  EXPECT_FALSE(send());
  const std::array<std::int64_t, 2> sizes{300, 20'000};
  std::array<std::int64_t, 2> carried{};
  for (int tick = 0; tick < 60'000; ++tick) {
    clock.advance(10ms);
    for (std::size_t target = 0; target < sizes.size(); ++target) {
      const std::int64_t size = sizes.at(target);
      for (; uplink->admit(std::to_string(target), {size, false}, false) == 0s; carried.at(target) += size)
        uplink->settle(size, size);
    }
  }
  EXPECT_NEAR(static_cast<double>(carried[0] + carried[1]), 600 * 8192, 20'000);
  EXPECT_GT(carried[0], 400'000);
  EXPECT_GT(carried[1], 400'000);
  clock.advance(1h);
  sent = 0;
  while (send(false, 100)) {
  }
  EXPECT_EQ(sent, 8200) << "one second deep";
}

TEST_F(UplinkTest, DrainEstimate_FollowsHoursAndBudget) {
  config.rate = 100;
  with_hours("22:00-06:00");
  start();
  EXPECT_EQ(uplink->status(360'000).drained_in, 11h);
  EXPECT_EQ(uplink->status(std::int64_t{9} * 360'000).drained_in, 35h);
  with_budget();
  start();
  EXPECT_EQ(uplink->status(kBudget + 360'000).drained_in, utc("2027-02-01T01:00") - clock.wall().since_1970);
  EXPECT_EQ(uplink->status(20 * kBudget).drained_in, std::nullopt);
}

TEST_F(UplinkTest, BudgetThatIsRemovedAndPutBack_KeepsTheSpendingOfItsPeriod) {
  start();
  ASSERT_TRUE(send());
  with_budget();
  start();
  EXPECT_EQ(spent(), 0U) << "a first budget";
  ASSERT_TRUE(send());
  for (const Nanoseconds pause : {kDay, 31 * kDay}) {
    config.budget.reset();
    start();
    clock.advance(pause);
    ASSERT_TRUE(send());
    with_budget();
    start();
    EXPECT_EQ(spent(), pause == kDay ? 2 * kRecord : kRecord);
  }
}

class RenamedUplink : public UplinkTest {
 protected:
  using Names = std::vector<std::pair<std::string, std::string>>;  // with their interfaces

  void configure(const Names& names) {
    uplinks.reset();
    with_budget();
    std::vector<UplinkConfig> configs(names.size(), config);
    for (std::size_t place = 0; place < names.size(); ++place)
      std::tie(configs[place].name, configs[place].interface) = names[place];
    uplinks =
        std::make_unique<Uplinks>(configs, std::span<const TargetConfig>(), UplinkEnvironment{files, clock, network});
  }
  void close_and_spend(const std::string& name) {
    ASSERT_TRUE(uplinks->find(name)->close().ok() && uplinks->find(name)->set_spent(kRecord).ok());
  }
  bool has_that_state(const std::string& name) {
    const UplinkStatus status = uplinks->find(name)->status();
    const bool closed = status.reason == UplinkReason::operator_closed;
    EXPECT_EQ(status.budget.value_or(BudgetStatus{}).spent, closed ? kRecord : 0) << name;
    return closed;
  }

  std::unique_ptr<Uplinks> uplinks;
};

TEST_F(RenamedUplink, StaysClosed_AndKeepsItsSpending) {
  configure({{"port", "wlan0"}, {"sat", ""}, {"radio", ""}});
  close_and_spend("radio");
  configure({{"port", "wlan0"}, {"x", ""}, {"y", ""}});
  EXPECT_FALSE(has_that_state("x"));
  EXPECT_TRUE(has_that_state("y"));
  configure({{"radio", "ppp0"}, {"x", ""}, {"harbour", "wlan0"}});
  EXPECT_TRUE(has_that_state("radio"));
  EXPECT_FALSE(has_that_state("harbour"));
  EXPECT_EQ(uplinks->renamed(), (std::map<std::string, std::string>{{"radio", "y"}, {"harbour", "port"}}));
}

TEST_F(RenamedUplink, IsNotMistakenForAnotherLink) {
  configure({{"sat", "ppp0"}});
  close_and_spend("sat");
  configure({{"mobile", "wwan0"}});
  EXPECT_FALSE(has_that_state("mobile"));
  configure({{"mobile", "wwan0"}, {"spare", ""}});
  EXPECT_FALSE(has_that_state("spare")) << "sat was removed earlier";
  configure({{"sat", "ppp0"}});
  EXPECT_TRUE(has_that_state("sat"));
}

TEST_F(RenamedUplink, FailureOrPowerCutAtEveryStep_KeepsTheState) {
  configure({{"0", ""}});
  close_and_spend("0");
  for (std::uint64_t step = 1; step <= 12; ++step) {
    for (const FaultKind kind : {FaultKind::power_cut, FaultKind::full}) {
      const std::string name = std::to_string(++losses);
      uplinks.reset();
      files.fail_at(files.steps() + step, {kind, true});
      configure({{name, ""}});
      uplinks.reset();
      files.clear_faults();
      files.lose_power(losses);
      configure({{name, ""}});
      EXPECT_TRUE(has_that_state(name)) << step;
    }
  }
}

}  // namespace
}  // namespace holdfast
