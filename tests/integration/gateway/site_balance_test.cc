// The balance with real programs: the faults that used to leave `holdfast fleet` at "ok"
// (appliance/gateway/balance/RULES.md).
#include <fmt/format.h>
#include <gtest/gtest.h>

#include <filesystem>
#include <fstream>

#include "appliance/intake/state/source_state.h"
#include "forwarder/encoding/utc_time.h"
#include "tests/integration/gateway/balance_site.h"
#include "tests/integration/sync_device.h"
#include "tests/support/device_clock.h"
#include "tests/support/net/http_connection.h"

namespace holdfast {
namespace {

namespace fs = std::filesystem;

class Balance : public testing::TestWithParam<HubMode> {
 protected:
  void SetUp() override {
    site.gateway.start();
    site.box.start();
  }

  BalanceSite site{GetParam()};
};
INSTANTIATE_TEST_SUITE_P(BothModes, Balance, testing::Values(HubMode::stateless, HubMode::with_spool),
                         [](const auto& mode) { return mode.param == HubMode::stateless ? "Stateless" : "WithSpool"; });

TEST_P(Balance, MissingJournalOrSpool_ReachesTheHub) {
  std::uint64_t gone = 0;
  for (const char* directory : {"/journal", ""}) {
    site.deliver(1);
    site.box.kill9();
    fs::remove_all(site.box.spool() + directory);
    site.box.start();
    site.post(1);
    (void)site.box.command({"sync"});
    EXPECT_TRUE(eventually([&] { return site.row()["gone"].count() > gone; })) << pretty_json_text(site.row());
    gone = site.row()["gone"].count();
    EXPECT_EQ(site.complete("1h").code, 1);
  }
}

TEST_P(Balance, Complete_OnlyOnceTheTargetHasTheRecords) {
  site.deliver(5);
  EXPECT_TRUE(site.becomes_complete());
  EXPECT_EQ(site.warehouse.distinct(), 5U);
  site.warehouse.answer(503);
  site.post(30);
  const std::string after = BalanceSite::next_second();
  (void)site.box.command({"sync", "--timeout", "2s"});
  EXPECT_TRUE(GetParam() == HubMode::with_spool ? site.shows("hub_waiting", 30) : site.shows("backlog_records", 30));
  EXPECT_TRUE(exits_saying(site.complete(after), 1, "30 records"));
  site.warehouse.answer(HubEndpoint::kAccepts);
  if (GetParam() == HubMode::with_spool) {
    EXPECT_TRUE(exits_saying(site.command({"sync"}), 0, ""));
  }
  EXPECT_TRUE(eventually([&] { return site.box.command({"sync"}).code == 0; }));
  EXPECT_TRUE(site.becomes_complete(after));
  EXPECT_EQ(site.warehouse.distinct(), 35U);
  EXPECT_TRUE(exits_saying(site.complete("yesterday"), 2, "24h"));

  // In 2026, this zone skips 02:30 on March 29, and has it twice on October 25.
  const auto complete_in_zone = [&](const char* local_time) {
    return run_program({"env", "TZ=CET-1CEST,M3.5.0,M10.5.0/3", holdfast_binary(), "fleet", "--complete", local_time,
                        "--config", site.gateway.config_file()});
  };
  EXPECT_TRUE(exits_saying(complete_in_zone("2026-01-01 06:00"), 0, "until 2026-01-01 05:00:00Z"));
  EXPECT_TRUE(exits_saying(complete_in_zone("2026-03-29 01:30"), 0, "until 2026-03-29 00:30:00Z"));
  EXPECT_TRUE(exits_saying(complete_in_zone("2026-03-29 02:30"), 0, "until 2026-03-29 01:30:00Z"));
  EXPECT_TRUE(exits_saying(complete_in_zone("2026-03-29 03:30"), 0, "until 2026-03-29 01:30:00Z"));
  EXPECT_TRUE(exits_saying(complete_in_zone("2026-10-25 01:30"), 0, "until 2026-10-24 23:30:00Z"));
  EXPECT_TRUE(exits_saying(complete_in_zone("2026-10-25 02:30"), 0, "until 2026-10-25 01:30:00Z"));
  EXPECT_TRUE(exits_saying(complete_in_zone("2045-01-01"), 1, "until 2044-12-31 23:00:00Z"));
}

TEST_P(Balance, NewCard_ShowsTheBacklogOfTheFormerOne) {
  site.deliver(1);
  ASSERT_TRUE(exits_saying(site.box.command({"target", "hold", "office"}), 0, ""));
  site.post(37);
  // Only the report gets through.
  site.office.enroll(fmt::format("{} truck-9 other.>\n", site.identity.key.public_key().text()));
  ASSERT_TRUE(exits_saying(site.command({"reload"}), 0, ""));
  site.box.terminate();
  site.box.start();
  ASSERT_TRUE(site.shows("backlog_records", 37));
  site.box.terminate();
  fs::remove_all(site.box.state());
  site.box.start();
  EXPECT_TRUE(site.shows("gone", 37));
  ASSERT_TRUE(site.raises("code", "records_gone"));
  EXPECT_TRUE(has(site.alert("code", "records_gone")["text"].text(), "truck-9: 37 records on a former spool"));
}

TEST_P(Balance, EvictionsAndDiscards_StayAtTheHubUntilClearedThere) {
  site.deliver(1);
  ASSERT_TRUE(exits_saying(site.box.command({"target", "hold", "office"}), 0, ""));
  site.post(52);
  ASSERT_TRUE(exits_saying(site.box.command({"spool", "discard", "all", "--reason", "test", "--yes"}), 0, ""));
  site.box.terminate();
  site.box.start();
  ASSERT_TRUE(site.shows("gone", 52));
  site.gateway.program.kill();
  site.gateway.start();
  site.deliver(1);
  EXPECT_TRUE(exits_saying(site.complete("1h"), 1, "gone: 52 records"));
  EXPECT_TRUE(site.raises("code", "records_gone"));
  EXPECT_EQ(metric_value(site.gateway.get("/metrics").body, "holdfast_fleet_gone_records"), 52);
  EXPECT_TRUE(has(site.gateway.get("/").body, "Gone: 52 records"));

  EXPECT_TRUE(exits_saying(site.command({"alert", "clear", "--site", "truck-1"}), 2, "no device has the site"));
  EXPECT_TRUE(exits_saying(site.command({"alert", "clear", "--code", "times_untrusted"}), 0, "0 loss alerts"));
  EXPECT_TRUE(exits_saying(site.command({"alert", "clear", "--site", "truck-9"}), 0, "52 records"));
  EXPECT_TRUE(site.becomes_complete());
  EXPECT_TRUE(eventually([&] { return site.alert("code", "records_gone").is_null(); }));
}

TEST_P(Balance, KillsAndMoves_RaiseNoLoss) {
  for (int round = 0; round < 2; ++round) {
    site.deliver(10);
    site.post(10);
    site.gateway.program.kill();
    site.box.kill9();
    for (const std::string& state : {site.box.state(), site.hub_state}) {
      copy_tree(state, site.backup);
      copy_tree(site.backup, state);
    }
    site.gateway.start();
    site.box.start();
  }
  site.deliver(1);
  EXPECT_TRUE(eventually([&] { return site.warehouse.distinct() == 41; }));
  const Json row = site.row();
  EXPECT_EQ(row["gone"].count() + row["unaccounted"].count() + row["losses"].list().size(), 0U) << json_text(row);
}

TEST_P(Balance, IdleDevice_ReportsWithEachSync_ButOnABudgetOnlyWhenDue) {
  site.deliver(1);
  site.box.terminate();
  BalanceSite::next_second();
  EXPECT_TRUE(site.becomes_complete());
  site.configure_device(
      fmt::format("url = '{}'\nuplinks = ['cell']\n[[uplink]]\nname = 'cell'\nbudget = '10MB/day'", site.url));
  double bundles = site.gateway.metric("bundles_total");
  EXPECT_TRUE(exits_saying(site.box.command({"sync"}), 0, ""));
  EXPECT_EQ(site.gateway.metric("bundles_total"), bundles);
  const std::string time = BalanceSite::next_second();
  EXPECT_TRUE(exits_saying(site.box.command({"sync", "--report"}), 0, ""));
  EXPECT_TRUE(site.becomes_complete(time));
  bundles = site.gateway.metric("bundles_total");
  const DeviceClock next_boot;
  EXPECT_TRUE(
      exits_saying(run_program(next_boot.command({holdfast_binary(), "sync", "-c", site.box.config_file()})), 0, ""));
  EXPECT_GT(site.gateway.metric("bundles_total"), bundles);
}

TEST_P(Balance, CompleteAfterASyncWithoutTheService_OnlyIfItsSourcesWereRead) {
  site.deliver(1);
  site.box.terminate();
  const TemporaryDirectory logs;
  site.configure_device(
      fmt::format("url = '{}'\nuplinks = ['cell']\n[[uplink]]\nname = 'cell'\nbudget = '10MB/day'\n[[source]]\n"
                  "name = 'gauge'\ntype = 'directory'\ndirectory = '{}'\nfollow = true\nsplit = 'csv'",
                  site.url, logs.path()));
  std::ofstream(logs / "good.csv") << "n,level\n1,2.5\n";
  std::ofstream(logs / "headless.csv") << "7,1.5\n8,1.6\n";
  const std::string time = BalanceSite::next_second();
  EXPECT_TRUE(exits_saying(site.box.command({"sync", "--report", "--spool-only"}), 0, ""));
  EXPECT_TRUE(exits_saying(site.box.command({"sync", "--report"}), 75, "no CSV header"));
  EXPECT_TRUE(eventually([&] { return site.warehouse.distinct() == 2; }));
  ASSERT_TRUE(eventually([&] { return bool(exits_saying(site.complete(time), 1, "source_file_blocked")); }));

  std::ofstream(logs / "headless.csv") << "n,level\n7,1.5\n8,1.6\n";
  EXPECT_TRUE(site.becomes_complete());
  EXPECT_EQ(site.warehouse.distinct(), 4U);
}

TEST_P(Balance, Stick_CompletesASiteThatKnowsTheTime_WithoutARunningGateway) {
  ASSERT_EQ(site.stop(), 0);
  site.box.terminate();
  site.configure_device("", "trust_clock = true");
  site.box.start();
  site.post(20);
  const TemporaryDirectory stick;
  ASSERT_EQ(run_program({holdfast_binary(), "carry", "prepare", stick.path()}).code, 0);
  const std::string time = BalanceSite::next_second();
  ASSERT_TRUE(exits_saying(site.box.command({"carry", "load", stick.path()}), 0, ""));
  ASSERT_TRUE(exits_saying(site.command({"carry", "unload", stick.path()}), 0, ""));
  EXPECT_TRUE(exits_saying(site.complete(time), 0, ""));
  EXPECT_EQ(site.warehouse.distinct(), 20U);

  copy_tree(site.hub_state, site.backup);
  site.post(12);
  ASSERT_TRUE(exits_saying(site.box.command({"carry", "load", stick.path()}), 0, ""));
  ASSERT_TRUE(exits_saying(site.command({"carry", "unload", stick.path()}), 0, ""));
  copy_tree(site.backup, site.hub_state);
  ASSERT_TRUE(exits_saying(site.box.command({"carry", "load", stick.path()}), 0, ""));
  ASSERT_TRUE(exits_saying(site.command({"carry", "unload", stick.path()}), 0, ""));
  // The stateless gateway's backup had no report that the receipts for the first 20 records had reached the device.
  const std::string loss = fmt::format("unaccounted for: {} records", GetParam() == HubMode::stateless ? 32 : 12);
  EXPECT_TRUE(exits_saying(site.complete(BalanceSite::next_second()), 1, loss));
  EXPECT_TRUE(exits_saying(site.complete(time), 0, "lacks later data"));
}

TEST_P(Balance, RevertedHub_ShowsWhatItHadConfirmedSince) {
  site.post(10);
  ASSERT_TRUE(site.becomes_complete());
  ASSERT_EQ(site.stop(), 0);
  copy_tree(site.hub_state, site.backup);
  site.gateway.start();
  site.deliver(30);
  site.gateway.program.kill();
  copy_tree(site.backup, site.hub_state);
  site.gateway.start();
  ASSERT_TRUE(exits_saying(site.box.command({"sync", "--report"}), 0, ""));
  EXPECT_TRUE(site.shows("unaccounted", 30));
  if (GetParam() == HubMode::with_spool) return;
  ASSERT_EQ(site.stop(), 0);
  fs::remove_all(site.hub_state);
  site.gateway.start();
  EXPECT_TRUE(site.becomes_complete()) << "a stateless gateway may be replaced";
}

TEST(SiteGaps, RefusedInput_OutlastsARestart_UnlessItWasSentAgain) {
  BalanceSite site(HubMode::stateless);
  site.configure_device(fmt::format("url = '{}'", site.url), "", "max_records = 10");
  site.gateway.start();
  site.box.start();
  for (const bool retries : {true, false}) {
    const auto post = [&] {
      return HttpConnection(site.port).exchange(post_request("/reading", std::to_string(site.posted))).status;
    };
    ASSERT_TRUE(exits_saying(site.box.command({"target", "hold", "office"}), 0, ""));
    ASSERT_TRUE(eventually([&] { return ++site.posted > 0 && post() == 503; }));
    ASSERT_TRUE(exits_saying(site.box.command({"target", "resume", "office"}), 0, ""));
    if (!retries) ++site.posted;
    ASSERT_TRUE(eventually([&] { return post() == 201; }));
    site.box.terminate();
    site.box.start();
    if (retries) {
      EXPECT_TRUE(site.becomes_complete());
    }
  }
  EXPECT_TRUE(has(site.box.command({"status"}).out, "1 refused request"));
  EXPECT_TRUE(has(site.box.command({"status"}).out, "producers_retry"));
  EXPECT_TRUE(eventually([&] { return bool(exits_saying(site.complete("1h"), 1, "it refused input")); }));
}

TEST(SiteGaps, RefusedInput_WithProducersRetry_IsNoLossAfterARestart) {
  BalanceSite site(HubMode::stateless);
  site.source_keys = "producers_retry = true";
  site.configure_device(fmt::format("url = '{}'", site.url), "", "max_records = 10");
  site.gateway.start();
  site.box.start();
  const auto post = [&] {
    return HttpConnection(site.port).exchange(post_request("/reading", std::to_string(site.posted))).status;
  };
  ASSERT_TRUE(exits_saying(site.box.command({"target", "hold", "office"}), 0, ""));
  ASSERT_TRUE(eventually([&] { return ++site.posted > 0 && post() == 503; }));
  ASSERT_TRUE(exits_saying(site.box.command({"target", "resume", "office"}), 0, ""));
  site.box.terminate();
  site.box.start();
  ASSERT_TRUE(eventually([&] { return post() == 201; }));
  EXPECT_TRUE(site.becomes_complete());
  EXPECT_FALSE(has(json_text(site.box.status()["attention"]), "source_input_refused"));
}

TEST(SiteGaps, Silence_LeavesEarlierTimesComplete_AndItsClearOutlastsItsEnd) {
  BalanceSite site(HubMode::stateless);
  site.source_keys = "expect_every = '1h'";
  site.configure_device(fmt::format("url = '{}'", site.url));
  site.gateway.start();
  site.box.start();
  site.deliver(1);
  const std::string before = BalanceSite::next_second();
  ASSERT_TRUE(site.becomes_complete());
  site.box.terminate();
  // The source has run for two hours without a message.
  ASSERT_TRUE(SourceStateFile(site.box.state(), "in+silence", "silence").save({"7200000"}).ok());
  site.box.start();
  ASSERT_TRUE(eventually([&] { return !site.row()["losses"].list().empty(); }));
  EXPECT_TRUE(exits_saying(site.complete(before), 0, "1 of 1 device complete"));
  EXPECT_TRUE(exits_saying(site.complete(BalanceSite::next_second()), 1, "received no messages"));

  ASSERT_TRUE(exits_saying(site.command({"alert", "clear"}), 0, ""));
  site.post(1);
  ASSERT_TRUE(eventually([&] { return has(json_text(site.box.status()["attention"]), "source_was_silent"); }));
  BalanceSite::next_second();
  EXPECT_TRUE(site.becomes_complete());
  EXPECT_TRUE(has(json_text(site.row()["holds"]), "source_was_silent"));
}

TEST(SiteGaps, BlockedFile_KeepsTheFirstReportOfARunFromCompletingTheSite) {
  BalanceSite site(HubMode::stateless);
  const TemporaryDirectory drop;
  site.configure_device(fmt::format("url = '{}'\n[[source]]\nname = 'camera'\ntype = 'directory'\ndirectory = '{}'",
                                    site.url, drop.path()));
  std::ofstream(drop / "film.bin").put('x');
  fs::resize_file(drop / "film.bin", 300'000'000);
  site.gateway.start();
  site.box.start();
  ASSERT_TRUE(site.shows("backlog_records", 0));
  EXPECT_EQ(site.row()["verdict"].text(), "unknown");
}

TEST(SiteGaps, PlannedReplacement_RaisesNothing) {
  BalanceSite site(HubMode::stateless);
  const TestDevice successor{"truck-9"};
  site.gateway.start();
  site.box.start();
  ASSERT_TRUE(site.becomes_complete());
  site.box.terminate();
  ASSERT_EQ(site.stop(), 0);
  site.office.enroll(site.identity.line() + successor.line());
  ASSERT_TRUE(exits_saying(site.command({"gateway", "remove", site.identity.key.public_key().fingerprint()}), 0, ""));
  fs::remove_all(site.box.state());
  fs::remove(site.box.directory() + "/device.key");
  write_key_pair(site.box.directory() + "/device.key", successor.key);
  site.gateway.start();
  site.box.start();
  EXPECT_TRUE(site.becomes_complete());
  EXPECT_TRUE(exits_saying(site.command({"fleet", "--site", "lorry-*"}), 2, "matches no site"));
  EXPECT_TRUE(exits_saying(site.command({"fleet", "--complete", "1h", "--allow-late", "soon"}), 2, "such as 7d"));
}

TEST(HubBalance, RowsHaveWhatWaitsIsQuarantinedAndIsDroppedAtTheHub) {
  BalanceSite site;
  site.gateway.start();
  site.box.start();
  site.warehouse.answer(400);
  site.deliver(4);
  site.warehouse.answer(400, "none");
  site.deliver(1);
  EXPECT_TRUE(eventually([&] { return site.warehouse.distinct() + site.row()["hub_quarantined"].count() == 5; }));
  site.warehouse.answer(503);
  site.deliver(30);
  EXPECT_TRUE(site.shows("hub_waiting", 30));
  ASSERT_EQ(site.stop(), 0);
  ASSERT_TRUE(exits_saying(site.command({"spool", "discard", "all", "--reason", "test", "--yes"}), 0, "30"));
  EXPECT_EQ(site.complete(BalanceSite::next_second()).code, 1);
  site.gateway.start();
  EXPECT_TRUE(site.shows("gone", 30));
  EXPECT_TRUE(site.shows("hub_waiting", 0));
}

TEST(HubBalance, RecordsThatWaitUnderARemovedKey_KeepTheSiteIncomplete) {
  BalanceSite site;
  const TestDevice renewed{"truck-9"};
  site.office.enroll(site.identity.line() + renewed.line());
  site.warehouse.answer(503);
  site.gateway.start();
  site.box.start();
  site.deliver(3);
  const std::string after = BalanceSite::next_second();
  site.box.terminate();
  fs::remove(site.box.directory() + "/device.key");
  write_key_pair(site.box.directory() + "/device.key", renewed.key);
  site.box.start();
  const auto both_are_counted = [&] {
    const Json fleet = parse_json(site.command({"fleet", "--json"}).out).value_or(Json());
    return std::ranges::none_of(fleet["devices"].list(),
                                [](const Json& row) { return row["complete_until"].is_null(); });
  };
  ASSERT_TRUE(eventually(both_are_counted, kPatience, std::chrono::milliseconds(100)));
  site.gateway.program.kill();
  for (const TestDevice* remaining : {&site.identity, &renewed}) {
    site.office.enroll(remaining->line());
    EXPECT_EQ(site.complete(after).code, 1);
    EXPECT_LT(site.row()["complete_until"].text(), after);
  }

  site.office.enroll(fmt::format("{} truck-10 >\n", renewed.key.public_key().text()));
  site.gateway.start();
  EXPECT_TRUE(site.shows("hub_waiting", 3)) << "also after the site is renamed";
  EXPECT_EQ(site.complete(after).code, 1);
}

TEST(HubBalance, RenamedDevice_KeepsItsWaitingRecords_AlthoughAReplacedOneHadItsName) {
  BalanceSite site;
  TestDevice second{"truck-9"};
  while (second.key.public_key().fingerprint() < site.identity.key.public_key().fingerprint())
    second = {"truck-9"};  // the order of the keys must not decide
  const TestDevice third{"truck-9"};
  site.office.enroll(site.identity.line() + second.line() + third.line());
  site.gateway.start();
  site.box.start();
  site.deliver(1);
  ASSERT_TRUE(eventually([&] { return site.warehouse.distinct() == 1; }));
  const auto restart_with = [&](const TestDevice& device) {
    fs::remove(site.box.directory() + "/device.key");
    write_key_pair(site.box.directory() + "/device.key", device.key);
    site.box.start();
  };
  const auto rows_with = [&](const std::function<bool(const Json&)>& holds) {
    const Json fleet = parse_json(site.command({"fleet", "--json"}).out).value_or(Json());
    return std::ranges::count_if(fleet["devices"].list(), holds);
  };
  site.box.terminate();
  fs::remove_all(site.box.state());
  site.warehouse.answer(503);
  restart_with(second);
  site.deliver(3);
  site.box.terminate();
  restart_with(third);
  ASSERT_TRUE(
      eventually([&] { return rows_with([](const Json& row) { return !row["reported_at"].is_null(); }) == 3; }));

  site.office.enroll(fmt::format("{} truck-10 >\n", third.key.public_key().text()));
  ASSERT_TRUE(exits_saying(site.command({"reload"}), 0, ""));
  const auto has_them = [](const Json& row) {
    return row["site"].text() == "truck-10" && row["hub_waiting"].count() == 3;
  };
  ASSERT_EQ(site.stop(), 0);  // it counts its spool once more
  EXPECT_EQ(rows_with(has_them), 1) << site.command({"fleet"}).out;
}

TEST(HubBalance, CompleteAfterOneSync_EvenWithMoreNewMarksThanAReportHolds) {
  BalanceSite site;
  site.configure_device(
      fmt::format("url = '{}'\nuplinks = ['cell']\n[[uplink]]\nname = 'cell'\nbudget = '10MB/day'", site.url),
      "trust_clock = true");
  for (int hub = 0; hub < 3; ++hub) {
    site.box.start();
    site.post(1);
    site.box.terminate();
    fs::remove_all(site.hub_state);
    site.gateway.start();
    ASSERT_TRUE(exits_saying(site.box.command({"sync"}), 0, ""));
    ASSERT_TRUE(exits_saying(site.command({"sync"}), 0, ""));
    ASSERT_EQ(site.stop(), 0);
  }
  site.gateway.start();
  const std::string time = BalanceSite::next_second();
  ASSERT_TRUE(exits_saying(site.box.command({"sync", "--report"}), 0, ""));
  EXPECT_TRUE(eventually([&] { return site.row()["complete_until"].text() >= time; })) << pretty_json_text(site.row());
  EXPECT_TRUE(site.shows("unaccounted", 2));
}

TEST(HubBalance, HubWithoutTheTime_WarnsAndCountsTheUntrustedTimes) {
  BalanceSite site(HubMode::with_spool, false);
  DeviceClock hub_clock;
  hub_clock.set(Nanoseconds(0), DeviceClock::Kernel::unsynchronised);
  const DeviceClock truck_clock;
  site.gateway.launch(hub_clock.environment());
  ASSERT_TRUE(eventually([&] { return site.gateway.get("/ready").status == 200; }));
  site.box.launch(truck_clock.environment());
  site.deliver(20);
  EXPECT_TRUE(site.shows("untrusted_times", 20));
  EXPECT_TRUE(site.alert("code", "times_untrusted").is_null());
  EXPECT_TRUE(has(site.alert("code", "gateway_clock_untrusted")["text"].text(), "trust_clock"));
  hub_clock.synchronise();
  EXPECT_TRUE(eventually([&] { return site.alert("code", "gateway_clock_untrusted").is_null(); }));
  EXPECT_TRUE(site.raises("code", "times_untrusted"));
}

struct HubRestore : testing::Test {
  // The hub has delivered 10 records, and has been backed up. It has then confirmed 50 that its target lacks.
  void SetUp() override {
    site.gateway.start();
    site.box.start();
    site.deliver(10);
    ASSERT_TRUE(site.warehouse.gets(10));
    ASSERT_EQ(site.stop(), 0);
    copy_tree(site.hub_state, site.backup);
    site.warehouse.answer(503);
    site.gateway.start();
    site.deliver(50);
    ASSERT_TRUE(site.shows("hub_waiting", 50));
    site.gateway.program.kill();
    site.warehouse.answer(HubEndpoint::kAccepts);
  }
  void expect_unaccounted(std::uint64_t records) {
    site.gateway.start();
    site.deliver(70);
    EXPECT_TRUE(site.shows("unaccounted", records));
    ASSERT_TRUE(site.raises("code", "records_unaccounted"));
    EXPECT_TRUE(
        has(site.alert("code", "records_unaccounted")["text"].text(), fmt::format("truck-9: {} records", records)));
    EXPECT_EQ(site.command({"status"}).code, 1);
    ASSERT_EQ(site.stop(), 0);
    site.gateway.start();
    site.deliver(1);
    EXPECT_TRUE(exits_saying(site.complete("1h"), 1, fmt::format("unaccounted for: {} records", records)));
    EXPECT_TRUE(exits_saying(site.command({"alert", "clear"}), 0, "1 loss alert cleared"));
    EXPECT_TRUE(site.becomes_complete());
  }

  BalanceSite site;
};

TEST_F(HubRestore, WholeDirectory) {
  copy_tree(site.backup, site.hub_state);
  expect_unaccounted(50);
}

TEST_F(HubRestore, WithoutTheFleetView) {
  copy_tree(site.backup + "/custody", site.hub_state + "/custody");
  expect_unaccounted(50);
}

TEST_F(HubRestore, RebuiltWithItsFleetView) {
  fs::remove_all(site.hub_state + "/custody");
  expect_unaccounted(50);
}

TEST_F(HubRestore, RebuiltFromNothing) {
  fs::remove_all(site.hub_state);
  expect_unaccounted(60);
}

TEST_F(HubRestore, ReleasedDevice_GetsAReceiptWithoutAMark) {
  site.office.enroll(site.truck.line());
  site.gateway.start();
  const Bytes bundle = site.truck.seal(site.office.key, CustodyScene::readings(site.truck, 2));
  const Bytes reply = ask_gateway(site.url, site.truck.key.public_key().id(), bundle);
  const Channel channel(ChannelSide::device, site.truck.key, site.office.key.public_key());
  EXPECT_EQ(std::get<Bytes>(open_message(MessageKind::receipt, channel, reply)),
            encode_receipt({short_digest(bundle), {}, {accepted(), accepted()}}));
}

}  // namespace
}  // namespace holdfast
