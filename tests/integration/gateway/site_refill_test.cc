// A hub's requests to a real device, judged by what its targets receive (appliance/gateway/refill/RULES.md).
#include <fmt/format.h>
#include <gtest/gtest.h>

#include <filesystem>
#include <random>
#include <set>

#include "tests/integration/gateway/balance_site.h"
#include "tests/support/pattern.h"
#include "tests/support/servers/database_server.h"

namespace holdfast {
namespace {

constexpr const char* kIgnoresRepeats = "ignores_repeats = true";

// Readings go to both targets, and the subject "other" only to the webhook. Both programs are running.
struct RefilledSite : BalanceSite {
  explicit RefilledSite(HubMode own_mode = HubMode::with_spool, const char* webhook_keys = kIgnoresRepeats,
                        const std::string& spool = "")
      : BalanceSite(own_mode) {
    const std::string tables = fmt::format("[appliance]\ntrust_clock = true\nstate_dir = '{}'\n", hub_state) +
                               warehouse.table(kIgnoresRepeats) + webhook.table(webhook_keys) +
                               "[[route]]\nsubjects = ['other']\ntargets = ['webhook']\n"
                               "[[route]]\nsubjects = ['>']\ntargets = ['warehouse', 'webhook']\n";
    own_mode == HubMode::with_spool ? configure(tables, spool) : configure_stateless(tables);
    gateway.start();
    start_device("30d");
  }

  void start_device(const char* keep) {
    configure_device(fmt::format("url = '{}'", url), "trust_clock = true", fmt::format("keep_delivered = '{}'", keep));
    box.start();
  }
  void deliver_all(int records) {
    deliver(records);
    ASSERT_TRUE(warehouse.gets(static_cast<std::size_t>(posted)));
  }
  ProgramAnswer ask_for(const char* target, const char* sites = "truck-*", const char* option = "--json") const {
    return command({"refill", "start", "--site", sites, "--target", target, "--since", since, option});
  }
  Json::List refills() const {
    return parse_json(command({"refill", "list", "--json"}).out).value_or(Json())["refills"].list();
  }
  testing::AssertionResult reports() const { return exits_saying(box.command({"sync", "--report"}), 0, ""); }
  testing::AssertionResult reaches(const char* state) const {
    const auto has_it = [&] {
      const Json::List all = refills();
      return !all.empty() && all.back()["state"].text() == state;
    };
    if (eventually(has_it, kPatience, std::chrono::milliseconds(100))) return testing::AssertionSuccess();
    return testing::AssertionFailure() << pretty_json_text(refills());
  }
  // Returns when the warehouse has refused a copy.
  void begin_with_warehouse_down() {
    warehouse.answer(503);
    const int before = warehouse.stub().requests();
    ASSERT_TRUE(exits_saying(ask_for("warehouse"), 0, "waiting"));
    box.terminate();
    box.start();
    ASSERT_TRUE(eventually([&] { return warehouse.stub().requests() > before; }));
  }
  void back_up() {
    ASSERT_EQ(stop(), 0);
    copy_tree(hub_state, backup);
    gateway.start();
  }
  void restore(const std::string& part = "") {
    gateway.program.kill();
    copy_tree(backup + part, hub_state + part);
    gateway.start();
  }
  // The headers and the body of each request that the warehouse has accepted since the previous call.
  std::multiset<std::string> arrivals() {
    std::multiset<std::string> found;
    for (const std::vector<StubRequest> stored = warehouse.stored(); seen < stored.size(); ++seen) {
      std::string text = std::to_string(std::hash<std::string>()(stored[seen].body));
      for (const auto& [name, value] : stored[seen].headers) text += fmt::format(" {}={}", name, value);
      found.insert(text);
    }
    return found;
  }

  // Later requests then need nothing of the hub's own history.
  void begin_period() {
    post(0);
    since = next_second();
  }

  std::size_t seen = 0;
  std::string since = "1970-01-01T00:00:00Z";
};

class SiteRefill : public testing::TestWithParam<HubMode> {
 protected:
  static bool has_spool() { return GetParam() == HubMode::with_spool; }
};
INSTANTIATE_TEST_SUITE_P(BothModes, SiteRefill, testing::Values(HubMode::stateless, HubMode::with_spool),
                         [](const auto& mode) { return mode.param == HubMode::stateless ? "Stateless" : "WithSpool"; });

TEST_P(SiteRefill, Copies_EqualTheFirstDelivery_AndFollowTheRoutes) {
  RefilledSite site(GetParam());
  std::string photo(900'000, 'x');  // travels in parts
  std::ranges::generate(photo, [random = std::minstd_rand()]() mutable { return static_cast<char>(random()); });
  site.post(1, photo);
  ASSERT_EQ(HttpConnection(site.port).exchange(post_request("/other", "x")).status, 201);
  site.deliver_all(20);
  ASSERT_TRUE(site.webhook.gets(22));
  const auto first = site.arrivals();
  EXPECT_FALSE(std::filesystem::exists(site.hub_state + "/refills"));
  for (const std::size_t round : {1U, 2U}) {
    site.box.terminate();
    ASSERT_TRUE(exits_saying(site.ask_for("warehouse"), 0, "waiting"));
    EXPECT_TRUE(exits_saying(site.complete("1h"), 1, "refill for target warehouse: waiting"));
    EXPECT_TRUE(eventually([&] { return has(site.gateway.get("/").body, "Refill for target warehouse: waiting"); }));
    EXPECT_TRUE(has(site.command({"status"}).out, site.refills().back()["id"].text()));
    ASSERT_TRUE(site.reports());  // one `sync` without the service does it all
    ASSERT_TRUE(site.reaches("done"));
    EXPECT_EQ(site.arrivals(), first);
    EXPECT_EQ(site.webhook.stored().size(), has_spool() ? 22 : 22 + 21 * round);
    EXPECT_EQ(site.refills().back()["sent"].count(), 21U);
    EXPECT_EQ(site.refills().back()["total"].count(), 21U);
    site.box.start();
  }
  EXPECT_TRUE(site.becomes_complete());
  EXPECT_FALSE(site.row()["kept_since"].is_null());
  EXPECT_TRUE(has(site.gateway.get("/").body, "can refill the last"));
  EXPECT_EQ(site.row()["health"].text(), "ok") << pretty_json_text(site.row());
}

TEST_P(SiteRefill, BadRequest_StoresNothing) {
  const RefilledSite site(GetParam(), "");
  EXPECT_TRUE(exits_saying(site.ask_for("nowhere"), 1, "not found"));
  EXPECT_TRUE(exits_saying(site.ask_for("webhook"), 1, "--allow-repeats"));
  EXPECT_TRUE(exits_saying(site.ask_for("webhook", "van-*", "--allow-repeats"), 1, "matches no enrolled site"));
  EXPECT_TRUE(site.refills().empty());
  EXPECT_TRUE(has_spool() ? exits_saying(site.ask_for("warehouse"), 0, "truck-9")
                          : exits_saying(site.ask_for("warehouse"), 1, "\"webhook\""));
}

TEST_P(SiteRefill, ForgedCopies_AreRefused) {
  RefilledSite site(GetParam());
  std::vector<DueRecord> records = CustodyScene::readings(site.truck, 1);
  records[0].key = "k";
  const Bytes bundle = site.identity.seal(site.office.key, records, {.site = "", .key_site = "", .refill = 7});
  const Bytes reply = ask_gateway(site.url, site.identity.key.public_key().id(), bundle);
  EXPECT_EQ(site.identity.verdict(site.office.key, bundle, reply, 1), "refill_unknown");
  records[0].key = "refill:0000000000000007:5:1:k";
  EXPECT_EQ(site.send(site.identity, records), "bundle_malformed");
  site.deliver_all(1);
  EXPECT_EQ(site.arrivals().size(), 1U);
}

TEST_P(SiteRefill, DeviceWithoutTheKey_IsIncompleteUntilCleared) {
  RefilledSite site(GetParam());
  site.deliver_all(3);
  site.box.terminate();
  ASSERT_TRUE(exits_saying(site.ask_for("warehouse"), 0, "waiting"));
  site.start_device("0s");
  ASSERT_TRUE(site.reaches("incomplete"));
  EXPECT_TRUE(site.raises("code", "refill_incomplete"));
  EXPECT_TRUE(exits_saying(site.complete("1h"), 1, "keeps no delivered records"));
  EXPECT_TRUE(exits_saying(site.command({"alert", "clear", "--site", "truck-9"}), 0, ""));
  EXPECT_TRUE(site.becomes_complete());
  EXPECT_TRUE(eventually([&] { return site.alert("code", "refill_incomplete").is_null(); }));
}

TEST_P(SiteRefill, NewCard_IsIncomplete_EvenAfterItsAlertWasCleared) {
  RefilledSite site(GetParam());
  site.deliver_all(3);
  site.box.terminate();
  std::filesystem::remove_all(site.box.state());
  site.box.start();
  site.deliver_all(2);
  ASSERT_TRUE(eventually([&] { return has(site.command({"alert", "clear"}).out, "spool"); }));
  site.arrivals();
  ASSERT_TRUE(exits_saying(site.ask_for("warehouse"), 0, ""));
  ASSERT_TRUE(site.reports());
  EXPECT_TRUE(site.reaches("incomplete"));
  EXPECT_EQ(site.arrivals().size(), 2U);
}

TEST_P(SiteRefill, Cancel_DropsTheCopiesWhereverTheyWait_WithoutALoss) {
  RefilledSite site(GetParam());
  site.deliver_all(10);
  site.arrivals();
  ASSERT_NO_FATAL_FAILURE(site.begin_with_warehouse_down());
  ASSERT_EQ(site.stop(), 0);
  ASSERT_TRUE(exits_saying(site.command({"refill", "cancel", site.refills().at(0)["id"].text()}), 0, "Cancelled"));
  site.warehouse.answer(HubEndpoint::kAccepts);
  site.gateway.start();
  site.deliver_all(1);
  EXPECT_TRUE(site.becomes_complete());
  EXPECT_EQ(site.arrivals().size(), 1U);
}

TEST_P(SiteRefill, KillOfBothSides_DoesNotBeginAgain) {
  RefilledSite site(GetParam());
  site.deliver_all(10);
  const auto first = site.arrivals();
  ASSERT_NO_FATAL_FAILURE(site.begin_with_warehouse_down());
  site.box.kill9();
  site.gateway.program.kill();
  site.warehouse.answer(HubEndpoint::kAccepts);
  site.gateway.start();
  ASSERT_TRUE(site.reports());
  ASSERT_TRUE(site.reaches("done"));
  const auto again = site.arrivals();
  EXPECT_TRUE(std::ranges::includes(again, first));
  const Json on_device = parse_json(site.box.command({"refill", "list", "--json"}).out).value_or(Json());
  EXPECT_EQ(on_device["refills"].list().size(), 1U);
}

TEST_P(SiteRefill, RestoredHub_BeginsAnOpenRequestAgain) {
  RefilledSite site(GetParam());
  site.deliver_all(10);
  site.box.terminate();
  ASSERT_TRUE(exits_saying(site.ask_for("warehouse"), 0, ""));
  site.back_up();
  const auto first = site.arrivals();
  for (int round = 0; round < 2; ++round) {
    site.restore();
    ASSERT_TRUE(site.reports());
    ASSERT_TRUE(site.reaches("done"));
    EXPECT_TRUE(std::ranges::includes(site.arrivals(), first));
  }
}

TEST_P(SiteRefill, RestoredHub_FillsItsGapWithoutACommand) {
  RefilledSite site(GetParam());
  site.deliver_all(5);
  site.back_up();
  site.arrivals();
  site.deliver_all(10);
  site.box.terminate();
  const auto forgotten = site.arrivals();
  site.restore();
  ASSERT_TRUE(site.reports());
  ASSERT_TRUE(site.reaches("done"));
  EXPECT_TRUE(std::ranges::includes(site.arrivals(), forgotten));
  EXPECT_TRUE(site.becomes_complete());
  EXPECT_EQ(site.refills().size(), 1U);
}

TEST(HubRefill, RebuiltHub_KeepsItsLossUntilEveryRequiredTargetIsRefilled) {
  RefilledSite site(HubMode::with_spool, "", "keep_delivered = '30d'");
  site.deliver_all(10);
  ASSERT_TRUE(site.webhook.gets(10));
  const auto first = site.arrivals();
  site.gateway.program.kill();
  std::filesystem::remove_all(site.hub_state);
  site.warehouse.answer(503);
  site.gateway.start();
  ASSERT_TRUE(site.reports());
  ASSERT_TRUE(site.reaches("sending"));
  EXPECT_TRUE(site.shows("unaccounted", 10));
  site.warehouse.answer(HubEndpoint::kAccepts);
  ASSERT_TRUE(exits_saying(site.command({"sync"}), 0, ""));
  ASSERT_TRUE(site.reaches("done"));
  EXPECT_EQ(site.arrivals(), first);
  EXPECT_EQ(site.webhook.stored().size(), 10U);
  EXPECT_TRUE(exits_saying(site.complete("1h"), 1, "may be missing at target webhook:"));
  ASSERT_TRUE(exits_saying(site.ask_for("webhook", "*", "--allow-repeats"), 0, ""));
  ASSERT_TRUE(site.reports());
  EXPECT_TRUE(site.becomes_complete());
  EXPECT_EQ(site.webhook.stored().size(), 20U);

  // The hub itself has not kept that period.
  const std::vector<std::string> own{"refill", "start", "--target", "warehouse", "--since", "1h"};
  ASSERT_TRUE(exits_saying(site.command(own), 0, "begins before the kept records"));
  ASSERT_TRUE(site.reaches("incomplete"));
  EXPECT_TRUE(site.becomes_complete());

  // A copy that is discarded is a known loss.
  site.deliver(1);
  ASSERT_TRUE(exits_saying(site.command({"sync"}), 0, ""));
  site.warehouse.answer(503);
  const int requests = site.warehouse.stub().requests();
  ASSERT_TRUE(exits_saying(site.command(own), 0, "1 record"));
  ASSERT_TRUE(eventually([&] { return site.warehouse.stub().requests() > requests; }));
  ASSERT_TRUE(exits_saying(site.command({"spool", "discard", "all", "--reason", "test", "--yes"}), 0, ""));
  site.warehouse.answer(HubEndpoint::kAccepts);
  ASSERT_TRUE(site.raises("code", "refill_incomplete"));
  EXPECT_TRUE(exits_saying(site.complete("1h"), 1, "incomplete"));
  ASSERT_TRUE(exits_saying(site.command({"alert", "clear"}), 0, ""));
  EXPECT_TRUE(site.becomes_complete());
}

TEST(HubRefill, RestoredSpoolAlone_GetsItsWaitingCopiesAgain) {
  RefilledSite site;
  site.deliver_all(10);
  site.back_up();
  const auto first = site.arrivals();
  ASSERT_NO_FATAL_FAILURE(site.begin_with_warehouse_down());
  ASSERT_TRUE(site.reports());
  site.restore("/custody");
  site.warehouse.answer(HubEndpoint::kAccepts);
  ASSERT_TRUE(site.reports());
  ASSERT_TRUE(site.reaches("done"));
  EXPECT_TRUE(std::ranges::includes(site.arrivals(), first));
}

TEST(HubRefill, RestoredSpoolUnderALaterFleetView_GetsAllSinceItsBackup) {
  RefilledSite site;
  const auto deliver_and_report = [&](int records) {
    site.deliver_all(records);
    BalanceSite::next_second();
    EXPECT_TRUE(site.becomes_complete());
  };
  deliver_and_report(3);
  site.back_up();
  site.back_up();  // the start in between has saved the time
  site.arrivals();
  deliver_and_report(10);
  const auto forgotten = site.arrivals();
  site.restore("/custody");
  ASSERT_TRUE(site.reports());
  ASSERT_TRUE(site.reaches("done"));
  EXPECT_EQ(site.arrivals(), forgotten);
  EXPECT_TRUE(site.becomes_complete());
}

TEST(HubRefill, RebuiltHubWithoutTheRoute_KeepsItsLoss) {
  RefilledSite site;
  site.deliver_all(3);
  site.gateway.program.kill();
  std::filesystem::remove_all(site.hub_state);
  replace_file(site.gateway.config_file(), replace_matches(file_text(site.gateway.config_file()), "'>'", "'photo'"));
  site.gateway.start();
  ASSERT_TRUE(site.reports());
  ASSERT_TRUE(site.reaches("incomplete"));
  EXPECT_TRUE(exits_saying(site.complete("1h"), 1, "match no route"));
  EXPECT_TRUE(site.shows("unaccounted", 3));
}

TEST(HubRefill, SiteThatIsRemovedMeanwhile_IsIncompleteUntilCleared) {
  RefilledSite site(HubMode::stateless);
  site.deliver_all(1);
  ASSERT_EQ(site.stop(), 0);
  site.office.enroll(site.identity.line() + site.other.line());
  ASSERT_TRUE(exits_saying(site.ask_for("warehouse", "truck-2"), 0, "waiting"));
  site.office.enroll(site.identity.line());
  site.gateway.start();
  ASSERT_TRUE(site.reaches("incomplete"));
  EXPECT_TRUE(exits_saying(site.complete("1h"), 1, "renamed or removed"));
  EXPECT_TRUE(exits_saying(site.command({"alert", "clear", "--site", "truck-2"}), 0, ""));
  EXPECT_TRUE(site.becomes_complete());
}

TEST(HubRefill, RecordsOnAStick_AreRefilledOnceItsReceiptIsBack) {
  RefilledSite site;
  const TemporaryDirectory stick;
  site.deliver_all(2);
  ASSERT_TRUE(exits_saying(site.box.command({"target", "hold", "office"}), 0, ""));
  site.post(3);
  for (const char* step : {"prepare", "load"}) ASSERT_EQ(site.box.command({"carry", step, stick.path()}).code, 0);
  ASSERT_TRUE(exits_saying(site.command({"carry", "unload", stick.path()}), 0, ""));
  ASSERT_TRUE(site.warehouse.gets(5));
  const auto first = site.arrivals();
  ASSERT_TRUE(exits_saying(site.ask_for("warehouse"), 0, ""));
  ASSERT_TRUE(exits_saying(site.box.command({"target", "resume", "office"}), 0, ""));
  (void)site.box.command({"sync", "--report", "--timeout", "1s"});
  ASSERT_EQ(site.box.command({"carry", "load", stick.path()}).code, 0);
  ASSERT_TRUE(site.reports());
  ASSERT_TRUE(site.reaches("done"));
  EXPECT_EQ(site.arrivals(), first);
}

TEST(HubRefill, CopiesForATargetThatIsDown_LeaveSpaceForNewRecords) {
  RefilledSite site(HubMode::with_spool, kIgnoresRepeats, "max_records = 64");
  for (int round = 0; round < 5; ++round) {
    site.deliver_all(20);
    ASSERT_TRUE(exits_saying(site.command({"sync"}), 0, ""));
  }
  const auto first = site.arrivals();
  ASSERT_NO_FATAL_FAILURE(site.begin_with_warehouse_down());
  ASSERT_TRUE(eventually([&] { return has(site.box.command({"status"}).out, "refills have used their share"); }));
  EXPECT_LE(parse_json(site.command({"status", "--json"}).out).value_or(Json())["backlog"]["records"].count(), 9U);
  ASSERT_EQ(HttpConnection(site.port).exchange(post_request("/other", "x")).status, 201);
  EXPECT_TRUE(site.webhook.gets(101));
  EXPECT_TRUE(site.alert("code", "site_over_share").is_null());

  site.warehouse.answer(HubEndpoint::kAccepts);
  const auto has_all = [&] {
    (void)site.command({"sync"});
    (void)site.box.command({"sync", "--report"});
    return site.refills().back()["state"].text() == "done";
  };
  ASSERT_TRUE(eventually(has_all));
  EXPECT_EQ(site.arrivals(), first);
}

TEST(HubRefill, DiscardedCopies_MakeItIncomplete) {
  RefilledSite site;
  site.deliver_all(4);
  ASSERT_TRUE(exits_saying(site.command({"sync"}), 0, ""));
  ASSERT_NO_FATAL_FAILURE(site.begin_with_warehouse_down());
  ASSERT_TRUE(site.reports());
  ASSERT_TRUE(exits_saying(site.command({"spool", "discard", "all", "--reason", "test", "--yes"}), 0, ""));
  ASSERT_TRUE(site.reaches("incomplete"));
  EXPECT_TRUE(exits_saying(site.complete("1h"), 1, "dropped 4 of the copies"));
  EXPECT_TRUE(site.shows("gone", 0));
}

TEST(HubRefill, DroppedRecords_ReturnOnlyWithTheOption_AndAreThenMissingFromTheHubsOwnRefill) {
  RefilledSite site(HubMode::with_spool, kIgnoresRepeats, "keep_delivered = '30d'");
  const auto hub_does = [&](std::vector<std::string> words) {
    words.insert(words.end(), {"--reason", "test", "--yes"});
    return exits_saying(site.command(words), 0, "");
  };
  const auto refills = [&](const char* target, const char* option = "--json") {
    EXPECT_TRUE(exits_saying(site.ask_for(target, "*", option), 0, ""));
    EXPECT_TRUE(site.reports());
    EXPECT_TRUE(site.reaches("done"));
    return site.refills().back()["sent"].count();
  };
  site.begin_period();
  site.deliver_all(3);
  ASSERT_TRUE(exits_saying(site.command({"sync"}), 0, ""));
  // The webhook gets three records that are discarded for the warehouse. One of them travels in parts.
  ASSERT_TRUE(exits_saying(site.command({"target", "hold", "warehouse"}), 0, ""));
  std::string photo(900'000, 'x');
  std::ranges::generate(photo, [random = std::minstd_rand()]() mutable { return static_cast<char>(random()); });
  site.post(1, photo);
  site.deliver(2);
  ASSERT_TRUE(site.webhook.gets(6));
  ASSERT_TRUE(hub_does({"spool", "discard", "target=warehouse"}));
  ASSERT_TRUE(exits_saying(site.command({"target", "resume", "warehouse"}), 0, ""));
  site.warehouse.answer(400, "bad");
  const int requests = site.warehouse.stub().requests();
  ASSERT_EQ(HttpConnection(site.port).exchange(post_request("/bad", "x")).status, 201);
  // Only a record that is accepted after the rejection is evidence against it (D3). The retry shows that it was noted.
  site.deliver(0);
  ASSERT_TRUE(eventually([&] { return site.warehouse.stub().requests() >= requests + 2; }));
  site.deliver(1);
  ASSERT_TRUE(eventually([&] { return site.count("quarantined") == 1; }));
  ASSERT_TRUE(hub_does({"quarantine", "drop", "all"}));
  ASSERT_EQ(site.command({"alert", "clear"}).code, 0);
  const std::string dropped_at = BalanceSite::next_second();
  ASSERT_TRUE(site.reports());
  ASSERT_TRUE(eventually([&] { return site.complete(dropped_at).code == 0; }));
  const auto first = site.arrivals();

  EXPECT_EQ(refills("warehouse"), 4U);
  EXPECT_EQ(site.arrivals(), first);
  EXPECT_TRUE(has(site.refills().back()["detail"].text(), "--include-dropped"));
  EXPECT_EQ(refills("webhook"), 8U);
  EXPECT_EQ(site.refills().back()["detail"].text(), "");
  EXPECT_TRUE(site.becomes_complete());

  site.warehouse.answer(HubEndpoint::kAccepts);
  EXPECT_EQ(refills("warehouse", "--include-dropped"), 8U);
  EXPECT_EQ(refills("warehouse"), 8U);
  std::vector<std::string> own{"refill", "start", "--target", "warehouse", "--since", "1h"};
  ASSERT_TRUE(exits_saying(site.command(own), 0, "--site"));
  EXPECT_TRUE(site.reaches("incomplete"));
  own.emplace_back("--include-dropped");
  EXPECT_TRUE(exits_saying(site.command(own), 2, "--include-dropped needs --site"));
}

TEST(HubRefill, ClearStraightAfterADiscard_EndsThatLoss_ButNotALaterOne) {
  RefilledSite site;
  ASSERT_TRUE(exits_saying(site.command({"target", "hold", "warehouse"}), 0, ""));
  for (const bool clears : {true, true, true, false}) {
    site.deliver(2);
    ASSERT_TRUE(site.webhook.gets(static_cast<std::size_t>(site.posted)));
    ASSERT_EQ(site.command({"spool", "discard", "target=warehouse", "--reason", "test", "--yes"}).code, 0);
    if (clears) {
      ASSERT_TRUE(exits_saying(site.command({"alert", "clear", "--site", "truck-9"}), 0, "1 loss alert cleared"));
    }
    EXPECT_EQ(site.row()["gone"].count(), clears ? 0U : 2U);
    const std::string discarded_at = BalanceSite::next_second();
    ASSERT_TRUE(site.reports());
    EXPECT_TRUE(eventually([&] { return site.complete(discarded_at).code == (clears ? 0 : 1); }));
  }
}

TEST(HubRefill, CopiesOfRecordsThatTheHubKeeps_LeaveItsOwnRefillDone) {
  RefilledSite site(HubMode::with_spool, kIgnoresRepeats, "keep_delivered = '30d'");
  site.begin_period();
  site.deliver_all(3);
  ASSERT_TRUE(exits_saying(site.ask_for("warehouse"), 0, ""));
  ASSERT_EQ(site.refills().size(), 1U);
  ASSERT_TRUE(site.reports());
  ASSERT_TRUE(site.reaches("done"));
  ASSERT_EQ(site.command({"refill", "start", "--target", "warehouse", "--since", "1h"}).code, 0);
  EXPECT_TRUE(site.reaches("done"));
  EXPECT_EQ(site.warehouse.stored().size(), 9U);
}

TEST(HubRefill, CopyThatFailsAtAnOrderedTarget_HoldsUpNoNewRecord) {
  RefilledSite site(HubMode::with_spool, "ignores_repeats = true\nkeep_order = true\norder = 'fifo'");
  site.deliver_all(3);
  ASSERT_TRUE(exits_saying(site.command({"sync"}), 0, ""));
  site.webhook.answer_repeats(500);
  const int before = site.webhook.stub().requests();
  ASSERT_TRUE(exits_saying(site.ask_for("webhook"), 0, ""));
  ASSERT_TRUE(site.reports());
  ASSERT_TRUE(eventually([&] { return site.webhook.stub().requests() > before; }));
  site.deliver(2);
  EXPECT_TRUE(site.webhook.gets(5));
  site.webhook.answer_repeats(HubEndpoint::kAccepts);
  ASSERT_TRUE(exits_saying(site.command({"sync"}), 0, ""));
  ASSERT_TRUE(site.reaches("done"));
  std::string order;
  for (const StubRequest& request : site.webhook.stored()) order += request.body;
  EXPECT_EQ(order, "12345123");
}

TEST_P(SiteRefill, PeriodByDelivery_HasTheBacklogThatArrivedLate) {
  RefilledSite site(GetParam());
  site.warehouse.answer(503);
  site.post(5);
  ASSERT_TRUE(eventually([&] { return site.warehouse.stub().requests() > 0; }));
  const std::string since = BalanceSite::next_second();
  site.warehouse.answer(HubEndpoint::kAccepts);
  ASSERT_TRUE(eventually([&] { return site.box.command({"sync"}).code == 0; }) && site.warehouse.gets(5));
  const auto first = site.arrivals();
  for (const std::string option : {"--since", "--delivered-since"}) {
    ASSERT_EQ(site.command({"refill", "start", "--site", "*", "--target", "warehouse", option, since}).code, 0);
    ASSERT_TRUE(site.reports());
    ASSERT_TRUE(site.reaches("done"));
    EXPECT_EQ(site.arrivals(), option == "--since" ? std::multiset<std::string>() : first);
  }
}

TEST_P(SiteRefill, RecordOnAForbiddenSubject_DoesNotBlockIt) {
  RefilledSite site(GetParam());
  ASSERT_EQ(site.stop(), 0);
  site.office.enroll(site.identity.line("reading"));
  site.gateway.start();
  site.deliver_all(4);
  const auto first = site.arrivals();
  ASSERT_EQ(HttpConnection(site.port).exchange(post_request("/test", "x")).status, 201);
  ASSERT_TRUE(eventually([&] { return has(site.box.command({"status", "--json"}).out, "subject_forbidden"); }));
  ASSERT_TRUE(exits_saying(site.ask_for("warehouse"), 0, ""));
  site.box.terminate();
  site.box.start();
  ASSERT_TRUE(site.reaches("done"));
  EXPECT_EQ(site.arrivals(), first);
}

TEST(HubRefill, SharedRouteOfAStatelessGateway_RestoresNoRowInAnotherTarget) {
  if (const std::string why = DatabaseServer::why_none(DatabaseKind::postgres); !why.empty()) GTEST_SKIP() << why;
  const DatabaseServer database({DatabaseKind::postgres});
  RefilledSite site(HubMode::stateless);
  const auto route_to = [&](const char* targets) {
    std::string tables = fmt::format("[appliance]\ntrust_clock = true\nstate_dir = '{}'\n", site.hub_state) +
                         site.warehouse.table(kIgnoresRepeats);
    for (const char* name : {"readings", "jobs"})
      tables += fmt::format(
          "[[target]]\nname = '{0}'\ntype = 'postgres'\nhost = '127.0.0.1'\nport = {1}\ndatabase = '{2}'\n"
          "user = '{3}'\npassword_file = '{4}'\n[[target.table]]\ntable = '{0}'\ninbox = '{0}_inbox'\n"
          "columns = {{ record_key = 'key', body = 'payload' }}\n",
          name, database.port(), DatabaseServer::kDatabase, DatabaseServer::kUser, database.password_file());
    ASSERT_EQ(site.stop(), 0);
    site.configure_stateless(tables + "[[route]]\nsubjects = ['other']\ntargets = ['jobs']\n" +
                             fmt::format("[[route]]\nsubjects = ['>']\ntargets = ['warehouse', {}]\n", targets));
    site.gateway.start();
  };
  const auto rows_after_refill = [&](const char* state) {
    site.box.terminate();
    EXPECT_TRUE(exits_saying(site.ask_for("readings"), 0, "waiting"));
    site.box.start();
    EXPECT_TRUE(site.reaches(state));
    return database.query("SELECT (SELECT count(*) FROM readings), (SELECT count(*) FROM jobs)");
  };
  for (const char* name : {"readings", "jobs"})
    database.query(
        fmt::format("CREATE TABLE {0} (record_key text, body bytea); CREATE TABLE {0}_inbox (message_id "
                    "text PRIMARY KEY, content_digest bytea); GRANT ALL ON {0}, {0}_inbox TO {1}",
                    name, DatabaseServer::kUser));
  route_to("'readings', 'jobs'");
  site.deliver_all(3);
  database.query("TRUNCATE readings, jobs");
  EXPECT_EQ(rows_after_refill("incomplete"), "0|0\n");
  EXPECT_TRUE(site.refills().back()["unchecked"].flag());
  EXPECT_TRUE(exits_saying(site.complete("1h"), 1, "may still be missing"));
  route_to("'readings'");
  EXPECT_EQ(rows_after_refill("done"), "3|0\n");
}

std::string readings_target(const DatabaseServer& database) {
  database.query(
      "CREATE TABLE readings (record_key text, body bytea); CREATE TABLE inbox (message_id text PRIMARY KEY, "
      "content_digest bytea)");
  return fmt::format(
      "[[target]]\nname = 'db'\ntype = 'postgres'\nhost = '127.0.0.1'\nport = {}\ndatabase = '{}'\nuser = '{}'\n"
      "password_file = '{}'\n[[target.table]]\nsubjects = ['reading']\ntable = 'readings'\n"
      "columns = {{ record_key = 'key', body = 'payload' }}\n",
      database.port(), DatabaseServer::kDatabase, DatabaseServer::kUser, database.password_file());
}

struct DatabaseSite : RefilledSite {
  explicit DatabaseSite(HubMode own_mode) : RefilledSite(own_mode) {
    const std::string tables =
        fmt::format("[appliance]\ntrust_clock = true\nstate_dir = '{}'\n", hub_state) + readings_target(database);
    EXPECT_EQ(stop(), 0);
    own_mode == HubMode::with_spool ? configure(tables) : configure_stateless(tables);
    gateway.start();
  }
  bool has_rows(const char* count) const {
    return eventually([&] { return database.query("SELECT count(*) FROM readings") == count; });
  }

  const DatabaseServer database{{DatabaseKind::postgres}};
};

TEST_P(SiteRefill, RowsThatCannotBeChecked_MakeItIncomplete) {
  if (const std::string why = DatabaseServer::why_none(DatabaseKind::postgres); !why.empty()) GTEST_SKIP() << why;
  DatabaseSite site(GetParam());
  site.deliver(3);
  ASSERT_TRUE(site.has_rows("3\n"));
  site.database.query("DELETE FROM readings; INSERT INTO readings (body) VALUES ('older')");
  ASSERT_TRUE(exits_saying(site.ask_for("db"), 0, "waiting"));
  ASSERT_TRUE(site.reports());
  ASSERT_TRUE(site.reaches("incomplete"));
  EXPECT_TRUE(exits_saying(site.complete("1h"), 1, "may still be missing"));
}

TEST(HubRefill, RecordThatNoTableTakes_DoesNotStopAnAutomaticRefill) {
  if (const std::string why = DatabaseServer::why_none(DatabaseKind::postgres); !why.empty()) GTEST_SKIP() << why;
  DatabaseSite site(HubMode::stateless);
  site.deliver(20);
  ASSERT_TRUE(site.becomes_complete());
  site.back_up();
  site.database.query("CREATE TABLE saved AS SELECT * FROM inbox");
  site.deliver(30);
  ASSERT_EQ(HttpConnection(site.port).exchange(post_request("/stray", "x")).status, 201);
  site.database.query(
      "DELETE FROM readings WHERE record_key NOT IN (SELECT message_id FROM saved);"
      "DELETE FROM inbox WHERE message_id NOT IN (SELECT message_id FROM saved)");
  site.restore();
  ASSERT_TRUE(eventually([&] {
    (void)site.box.command({"sync", "--report", "--timeout", "1s"});
    const Json::List all = site.refills();
    return !all.empty() && all.back()["state"].text() == "done";
  })) << pretty_json_text(site.refills());
  EXPECT_TRUE(site.has_rows("50\n"));
}

TEST(HubRefill, SharedRouteOfAStatelessGateway_RefusesToReplaceAnotherTargetsFiles) {
  RefilledSite site(HubMode::stateless);
  const TemporaryDirectory first, second;
  const auto replace_beside = [&](const char* keys) {
    site.configure_stateless(fmt::format("[appliance]\nstate_dir = '{}'\n", site.hub_state) +
                             file_target("first", first.path()) + file_target("second", second.path(), keys));
    return site.ask_for("first", "truck-*", "--replace");
  };
  EXPECT_TRUE(exits_saying(replace_beside(""), 1, "would also change target second"));
  EXPECT_TRUE(exits_saying(replace_beside("format = 'ndjson'"), 0, "waiting"));
}

TEST(HubRefill, StopRightAfterTheLastCopy_KeepsWhatTheTargetTookAsAlreadyThere) {
  RefilledSite site;
  const TemporaryDirectory archive;
  ASSERT_EQ(site.stop(), 0);
  site.start(fmt::format("[appliance]\ntrust_clock = true\nstate_dir = '{}'\n", site.hub_state) +
             site.warehouse.table(kIgnoresRepeats) + file_target("archive", archive.path(), "format = 'ndjson'"));
  site.deliver_all(3);
  for (const bool is_archive : {true, false}) {
    ASSERT_TRUE(exits_saying(site.command({"sync"}), 0, ""));
    ASSERT_TRUE(exits_saying(site.ask_for(is_archive ? "archive" : "warehouse"), 0, ""));
    ASSERT_TRUE(eventually([&] { return site.reports() && site.refills().back()["total"].count() == 3; }));
    ASSERT_TRUE(site.reaches("done"));
    ASSERT_EQ(site.stop(), 0);
    EXPECT_FALSE(site.refills().back()["unchecked"].flag());
    EXPECT_EQ(site.refills().back()["already_there"].count(), is_archive ? 3U : 0U);
    site.gateway.start();
  }
}

TEST(HubRefill, DeviceThatKeepsLessThanTheHub_IsRefilledFromBoth) {
  RefilledSite site(HubMode::with_spool, kIgnoresRepeats, "keep_delivered = '30d'");
  site.box.terminate();
  site.start_device("0s");
  site.deliver_all(4);
  site.box.terminate();
  BalanceSite::next_second();
  site.start_device("30d");
  site.post(0);
  for (int second = 0; second < 2; ++second) BalanceSite::next_second();  // reports round the device's time up
  site.deliver_all(2);
  ASSERT_TRUE(site.reports());
  ASSERT_TRUE(eventually([&] { return !site.row()["kept_since"].is_null(); }));
  ASSERT_TRUE(exits_saying(site.command({"sync"}), 0, ""));
  const auto first = site.arrivals();
  ASSERT_TRUE(exits_saying(site.ask_for("warehouse", "*"), 0, ""));
  ASSERT_TRUE(site.reports());
  ASSERT_TRUE(eventually([&] { return site.refills().at(0)["state"].text() == "incomplete"; }));
  ASSERT_TRUE(site.reaches("done"));
  EXPECT_EQ(site.refills().back()["sent"].count(), 4U);
  EXPECT_TRUE(std::ranges::includes(site.arrivals(), first));
  EXPECT_TRUE(site.becomes_complete());
}

TEST(HubRefill, DeviceThatKeepsNothing_IsRefilledFromTheHubsSpool) {
  RefilledSite site(HubMode::with_spool, kIgnoresRepeats, "keep_delivered = '30d'");
  site.box.terminate();
  site.start_device("0s");
  site.deliver_all(4);
  ASSERT_TRUE(site.reports());
  ASSERT_TRUE(eventually([&] { return json_text(site.row()["keeps_delivered"]) == "false"; }));
  ASSERT_TRUE(exits_saying(site.command({"sync"}), 0, ""));
  const auto first = site.arrivals();
  ASSERT_TRUE(exits_saying(site.ask_for("warehouse", "*"), 0, ""));
  ASSERT_TRUE(site.reaches("done"));
  EXPECT_EQ(site.refills().size(), 1U);
  EXPECT_EQ(site.arrivals(), first);
  EXPECT_TRUE(site.becomes_complete());
}

}  // namespace
}  // namespace holdfast
