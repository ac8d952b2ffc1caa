// Which records and faults a site's verdict is about, with real programs (B11, B12 in
// appliance/gateway/balance/RULES.md).
#include <fmt/format.h>
#include <gtest/gtest.h>

#include <fstream>

#include "tests/integration/gateway/balance_site.h"
#include "tests/integration/gateway/receiving_device.h"

namespace holdfast {
namespace {

class SiteScope : public testing::TestWithParam<HubMode> {
 protected:
  // `tables` come between the target "office" and its route for everything else.
  void start(const std::string& tables, const std::string& link_keys = "") {
    site.configure_device(fmt::format("url = '{}'\n{}\n{}{}", site.url, link_keys, tables, route({">"}, {"office"})),
                          "trust_clock = true");
    site.gateway.start();
    site.box.start();
    site.deliver(1);
  }
  // A target without a url, for photos. It has its own copy of the gateway's key.
  std::string stick_target(const KeyPair* other_hub = nullptr) {
    const std::string key = site.box.directory() + "/copy.key";
    if (other_hub != nullptr) {
      write_key_pair(key, *other_hub);
    } else {
      std::filesystem::copy_file(site.office.directory / "office.key.pub", key + ".pub");
    }
    return fmt::format(
        "[[target]]\nname = 'stick'\ntype = 'gateway'\ngateway_key = '{}.pub'\nkey_file = 'device.key'\n{}", key,
        route({"photo"}, {"stick"}));
  }
  void post(const std::string& path, int records) {
    for (; records > 0; --records)
      ASSERT_EQ(HttpConnection(site.port).exchange(post_request(path, std::to_string(++site.posted))).status, 201);
  }
  // Returns a time after the records so far, and before the report.
  std::string report() {
    std::string time = BalanceSite::next_second();
    const std::string before = site.row()["reported_at"].text();
    EXPECT_TRUE(exits_saying(site.box.command({"sync", "--target", "office", "--report"}), 0, ""));
    EXPECT_TRUE(eventually([&] { return site.row()["reported_at"].text() != before; }));
    return time;
  }
  void load() {
    ASSERT_EQ(run_program({holdfast_binary(), "carry", "prepare", stick.path()}).code, 0);
    ASSERT_TRUE(exits_saying(site.box.command({"carry", "load", stick.path()}), 0, ""));
  }
  ProgramAnswer allow_late(const std::string& time) const {
    return site.command({"fleet", "--complete", time, "--allow-late", "7d"});
  }

  BalanceSite site{GetParam()};
  HubEndpoint display{"display"};
  TemporaryDirectory stick;
};
INSTANTIATE_TEST_SUITE_P(BothModes, SiteScope, testing::Values(HubMode::stateless, HubMode::with_spool),
                         [](const auto& mode) { return mode.param == HubMode::stateless ? "Stateless" : "WithSpool"; });

TEST_P(SiteScope, PhotosForAStick_MakeTheSiteLate_UntilItIsUnloaded) {
  start(stick_target());
  post("/photo", 4);
  const std::string time = report();
  EXPECT_TRUE(exits_saying(site.complete(time), 1, "waiting on the device: 4 records"));
  EXPECT_EQ(site.row()["verdict"].text(), "late");
  EXPECT_TRUE(exits_saying(allow_late(time), 0, "within --allow-late"));
  load();
  report();
  EXPECT_EQ(site.complete(time).code, 1);
  ASSERT_TRUE(exits_saying(site.command({"carry", "unload", stick.path()}), 0, ""));
  EXPECT_TRUE(site.becomes_complete(time));
  EXPECT_EQ(site.warehouse.distinct(), 5U);
  report();
  EXPECT_TRUE(site.becomes_complete(time)) << "the receipts have not returned";
  load();
  EXPECT_TRUE(site.becomes_complete(report()));
}

TEST_P(SiteScope, StickWithTheRecordsOfBothTargets_CompletesTheSite) {
  start(stick_target(), "gather = '1h'");
  post("/photo", 4);
  post("/reading", 2);
  const std::string time = BalanceSite::next_second();
  load();
  ASSERT_TRUE(exits_saying(site.command({"carry", "unload", stick.path()}), 0, ""));
  EXPECT_TRUE(site.becomes_complete(time));
  EXPECT_EQ(site.warehouse.distinct(), 7U);
}

TEST_P(SiteScope, PhotosForAStick_AreGoneIfDiscarded_ButNotIfTheLinkTakesThem) {
  start(stick_target());
  post("/photo", 2);
  ASSERT_TRUE(exits_saying(site.box.command({"spool", "retarget", "stick", "office"}), 0, ""));
  EXPECT_TRUE(site.becomes_complete(report()));
  post("/photo", 3);
  ASSERT_TRUE(exits_saying(site.box.command({"spool", "discard", "all", "--reason", "test", "--yes"}), 0, ""));
  report();
  EXPECT_TRUE(site.shows("gone", 3));
}

TEST_P(SiteScope, RecordsForAnotherHub_DoNotDelayThisOne) {
  const TestDevice other{"other"};
  start(stick_target(&other.key));
  post("/photo", 4);
  EXPECT_TRUE(site.becomes_complete(report()));
}

TEST_P(SiteScope, LocalRecord_ThatIsRejectedOrDiscarded_IsNotMissing) {
  start(display.table() + route({"cabin"}, {"display"}) + route({"both"}, {"display", "office"}));
  std::uint64_t rejected = 0;
  for (const auto& [subject, other] : {std::pair{"cabin", "/both"}, std::pair{"both", "/cabin"}}) {
    display.answer(422, subject);
    post(std::string("/") + subject, 1);
    ++rejected;
    // A rejection counts once the target has accepted another record.
    ASSERT_TRUE(eventually([&] {
      post(other, 1);
      return site.box.command({"sync"}).code == 0 && site.box.status()["quarantine"]["records"].count() == rejected;
    }));
  }
  ASSERT_TRUE(exits_saying(site.box.command({"target", "hold", "display"}), 0, ""));
  post("/cabin", 1);
  ASSERT_TRUE(exits_saying(site.box.command({"spool", "discard", "all", "--reason", "test", "--yes"}), 0, ""));
  EXPECT_TRUE(site.becomes_complete(report()));
  EXPECT_TRUE(has(json_text(site.row()["holds"]), "quarantine"));
  ASSERT_TRUE(exits_saying(site.box.command({"quarantine", "drop", "all", "--reason", "test", "--yes"}), 0, ""));
  const std::string time = BalanceSite::next_second();
  load();
  ASSERT_TRUE(exits_saying(site.command({"carry", "unload", stick.path()}), 0, ""));
  EXPECT_TRUE(site.becomes_complete(time));
}

TEST_P(SiteScope, AllowLate_DoesNotExcuseADeviceThatCannotCallBecauseTheGatewayIsStopped) {
  start(stick_target());
  post("/photo", 1);
  const std::string time = report();
  EXPECT_TRUE(exits_saying(allow_late(time), 0, "within --allow-late"));
  site.gateway.program.signal(SIGTERM);
  ASSERT_EQ(site.gateway.program.wait(), 0);
  EXPECT_TRUE(exits_saying(allow_late(time), 1, "while the gateway is stopped"));
  EXPECT_EQ(site.command({"fleet", "--complete", time, "--allow-late", "7d", "--allow-faults"}).code, 0);
}

TEST_P(SiteScope, AllowLate_DoesNotExcuseRecordsThatTheHubsTargetHolds) {
  start(stick_target());
  post("/photo", 1);
  const std::string before = report();
  site.warehouse.answer(503);
  site.post(5);
  const std::string after = BalanceSite::next_second();
  (void)site.box.command({"sync", "--target", "office", "--timeout", "2s"});
  EXPECT_TRUE(eventually([&] { return bool(exits_saying(allow_late(after), 1, "does not excuse")); }));
  EXPECT_TRUE(exits_saying(allow_late(before), 0, "within --allow-late"));
  const auto allow_faults = [&](const char* allowance) {
    return site.command({"fleet", "--complete", after, "--allow-late", allowance, "--allow-faults"});
  };
  EXPECT_TRUE(exits_saying(allow_faults("7d"), 0, "within --allow-late"));
  EXPECT_TRUE(exits_saying(allow_faults("1ms"), 1, "complete only until"));
  site.warehouse.answer(HubEndpoint::kAccepts);
  EXPECT_TRUE(eventually([&] {
    if (GetParam() == HubMode::with_spool) (void)site.command({"sync"});
    return site.box.command({"sync", "--target", "office"}).code == 0 && allow_late(after).code == 0;
  }));
}

TEST_P(SiteScope, RejectedMessage_EndsWithAClearAtTheHub) {
  site.gateway.start();
  ReceivingDevice truck(site, site.identity);
  truck.application.answer(422, "cmd.bad");
  truck.box.start();
  for (const char* payload : {"bad", "good"}) {
    std::ofstream(stick / "payload") << payload;
    ASSERT_TRUE(exits_saying(
        site.command({"outbox", "send", "truck-9", fmt::format("cmd.{}", payload), stick / "payload"}), 0, ""));
  }
  ASSERT_TRUE(eventually([&] {
    (void)truck.sync("5s");
    return truck.box.status()["quarantine"]["records"].count() == 1;
  }));
  ASSERT_TRUE(exits_saying(truck.box.command({"sync", "--report"}), 0, ""));
  ASSERT_TRUE(site.raises("code", "outbox_undelivered"));
  ASSERT_TRUE(exits_saying(site.command({"alert", "clear"}), 0, ""));
  EXPECT_TRUE(eventually([&] { return site.row()["state"].text() == "ok"; })) << pretty_json_text(site.row());

  if (GetParam() == HubMode::with_spool) return;  // it would quarantine the reading itself
  site.warehouse.answer(422, "reading");
  truck.post("/reading");
  EXPECT_TRUE(eventually([&] {
    (void)HttpConnection(truck.port).exchange(post_request("/other", std::to_string(++site.posted)));
    (void)truck.box.command({"sync", "--report", "--timeout", "5s"});
    return has(json_text(site.row()["holds"]), "quarantine") && site.row()["quarantined"].count() == 1;
  }));
}

}  // namespace
}  // namespace holdfast
