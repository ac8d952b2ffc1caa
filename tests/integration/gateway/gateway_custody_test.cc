// The rules of appliance/gateway/custody/RULES.md with real processes, and what a spool does for failing targets.
#include <gtest/gtest.h>

#include <algorithm>
#include <filesystem>
#include <future>
#include <sstream>

#include "forwarder/bundle/part.h"
#include "tests/integration/gateway/custody_scene.h"

namespace holdfast {
namespace {

class GatewayCustody : public testing::TestWithParam<Transport>, public CustodyScene {
 protected:
  GatewayCustody() : CustodyScene(GetParam()) {}

  PartAnswer exchange(const SplitRecord& record, const Bytes& message) const {
    const Bytes reply = ask_gateway(url, truck.key.public_key().id(), message);
    return std::get<PartAnswer>(
        answer_of_reply(truck.channel(office.key), reply, short_digest(message), record.offer()));
  }
};
HOLDFAST_OVER_BOTH_TRANSPORTS(GatewayCustody);

// For what does not depend on the transport.
class CustodyHub : public testing::Test, public CustodyScene {
 protected:
  std::string routed() const {
    return warehouse.table() + webhook.table() + route({"event.>"}, {"webhook"}) + route({">"}, {"warehouse"});
  }
};

TEST_P(GatewayCustody, RecordsWithAReceipt_SurviveKills) {
  warehouse.stub().stop();
  configure(warehouse.table());
  for (int round = 0; round < 10; ++round) {
    gateway.start();
    ASSERT_TRUE(takes(truck, 5)) << gateway.log();
    gateway.program.kill();
  }
  warehouse.stub().start();
  gateway.start();
  EXPECT_TRUE(warehouse.gets(50)) << warehouse.distinct();
  EXPECT_EQ(command({"audit"}).code, 0);
  EXPECT_EQ(stop(), 0);
}

TEST_P(GatewayCustody, UnroutedRecordIsQuarantinedAtTheHub_AndAForbiddenOneStaysOnItsDevice) {
  office.enroll(truck.line("telemetry.> event.>"));
  start(warehouse.table() + route({"telemetry.>"}, {"warehouse"}));
  const std::vector<DueRecord> records = truck.records({kSubject, "event.door", "secret"});
  for (int attempt = 0; attempt < 2; ++attempt)
    EXPECT_EQ(send(truck, records), "delivered delivered hold_lane:subject_forbidden");
  EXPECT_EQ(count("taken"), 2u);
  EXPECT_EQ(status()["quarantine"]["by_reason"]["no_route"].count(), 1u);

  configure(warehouse.table());
  ASSERT_EQ(command({"reload"}).code, 0) << gateway.log();
  ASSERT_EQ(command({"quarantine", "requeue", "site=truck-1"}).code, 0);
  ASSERT_TRUE(warehouse.gets(2));
  for (const StubRequest& request : warehouse.stored()) {
    const DueRecord& sent = records.at(request.header("holdfast-subject") == kSubject ? 0 : 1);
    EXPECT_TRUE(has(request.header("idempotency-key"), sent.key));
    EXPECT_EQ(request.header("holdfast-spool-sequence"), std::to_string(sent.sequence));
  }
}

TEST_P(GatewayCustody, SiteIsTheEnrolledOne_WhateverARecordClaims) {
  start(warehouse.table());
  std::vector<DueRecord> records = readings(truck, 1);
  records[0].envelope.headers = {{"Holdfast-Site", other.site}};
  const Bytes forged = truck.seal(office.key, records, {other.site, other.site});
  EXPECT_EQ(truck.verdict(office.key, forged, ask_gateway(url, truck.key.public_key().id(), forged), 1),
            "site_refused");
  EXPECT_EQ(count("taken"), 0u);
  EXPECT_EQ(send(truck, records), "delivered");
  ASSERT_TRUE(warehouse.gets(1));
  EXPECT_EQ(warehouse.stored()[0].header("holdfast-site"), truck.site);
}

TEST_P(GatewayCustody, ResendIsDropped_EqualStreamPositionsAreNot_AndAClonesContentIsAConflict) {
  start(warehouse.table());
  std::vector<DueRecord> records = readings(truck, 1);
  records[0].key = "seq:image:EDGE:1:7";
  EXPECT_EQ(send(truck, records), "delivered");
  EXPECT_TRUE(takes(other, 1));
  ASSERT_TRUE(eventually([&] { return count("delivered") == 2; }));
  ASSERT_EQ(stop(), 0);
  gateway.start();
  EXPECT_EQ(send(truck, records), "delivered");
  EXPECT_EQ(count("taken"), 2u);

  records[0].envelope.payload.push_back('!');
  EXPECT_EQ(send(other, records), "delivered");
  EXPECT_EQ(status()["quarantine"]["by_reason"]["conflict"].count(), 1u);
  EXPECT_EQ(warehouse.stored().size(), 2u);
}

TEST_P(GatewayCustody, Flood_LeavesSpaceForAnotherSite_AndNothingIsLost) {
  Truck flood(office, url, "flood");
  office.enroll(flood.identity.line() + other.line());
  start(warehouse.table(), "max_records = 200");
  ASSERT_EQ(command({"target", "hold", "warehouse"}).code, 0);
  flood.publish(1, 300);
  flood.box.start();
  ASSERT_TRUE(raises("code", "site_over_share")) << pretty_json_text(status());
  EXPECT_TRUE(has(alert("code", "site_over_share")["text"].text(), "flood"));
  EXPECT_TRUE(flood.shows("gateway_busy"));
  EXPECT_TRUE(takes(other, 10));
  EXPECT_EQ(gateway.get("/ready").status, 200);

  ASSERT_EQ(command({"target", "resume", "warehouse"}).code, 0);
  ASSERT_TRUE(eventually([&] { return flood.count("taken") == 300; }));
  ASSERT_TRUE(flood.drains());
  EXPECT_TRUE(warehouse.gets(310)) << warehouse.distinct();
  EXPECT_TRUE(eventually([&] { return alert("code", "site_over_share").is_null(); }));
}

TEST_P(GatewayCustody, FloodingSite_StillPassesProbesAndAFewUrgentRecords) {
  start(warehouse.table(), "max_records = 200");
  ASSERT_EQ(command({"target", "hold", "warehouse"}).code, 0);
  ASSERT_FALSE(takes(truck, 200));
  const auto send_one = [&](Priority priority) {
    std::vector<DueRecord> records = truck.records({kSubject}, std::string(2000, 'x'));
    records[0].priority = priority;
    return send(truck, records);
  };
  EXPECT_EQ(send_one(kNormalPriority), "hold_target:gateway_busy");
  EXPECT_EQ(send(truck, {}), "");
  for (int alarm = 0; alarm < 7; ++alarm) EXPECT_EQ(send_one(0), "delivered") << alarm;  // 1/32 of the spool
  EXPECT_EQ(send_one(0), "hold_target:gateway_busy");
  EXPECT_EQ(send(truck, {}), "gateway_busy");
  EXPECT_TRUE(takes(other, 1));
}

TEST_P(GatewayCustody, FullSpool_HoldsDevices_AndRefusesTheirProbesUntilItHasSpace) {
  start(warehouse.table());
  ASSERT_EQ(command({"target", "hold", "warehouse"}).code, 0);
  ASSERT_TRUE(takes(other, 30));
  configure(warehouse.table(), "max_records = 20");
  ASSERT_EQ(command({"reload"}).code, 0);
  ASSERT_TRUE(raises("code", "intake_paused"));
  EXPECT_TRUE(gateway.reaches("ready", 0));
  EXPECT_EQ(gateway.get("/ready").status, 503);
  const std::vector<DueRecord> large = truck.records({kSubject}, std::string(2000, 'x'));
  for (int attempt = 0; attempt < 2; ++attempt) EXPECT_EQ(send(truck, large), "hold_target:gateway_busy");
  EXPECT_EQ(send(truck, {}), "gateway_busy");

  ASSERT_EQ(command({"target", "resume", "warehouse"}).code, 0);
  ASSERT_TRUE(eventually([&] { return send(truck, {}).empty(); }));
  EXPECT_EQ(send(truck, large), "delivered");
  EXPECT_TRUE(warehouse.gets(31));
}

TEST_P(GatewayCustody, PartsSurviveAKill_UntilTheWholeRecordIsCommitted) {
  warehouse.stub().stop();
  start(warehouse.table());
  const std::string photo(100'000, 'p');
  const std::vector<DueRecord> records = truck.records({kSubject}, photo);
  const SplitRecord split({truck.site, truck.site}, records[0]);
  const Channel channel = truck.channel(office.key);
  EXPECT_FALSE(exchange(split, split.seal_offer(channel)).missing.empty());
  for (const ByteRange range : {ByteRange{0, 8 * kPartUnit}, ByteRange{8 * kPartUnit, split.offer().size}}) {
    EXPECT_FALSE(exchange(split, split.seal_part(channel, range, false)).outcome.has_value());
    gateway.program.kill();
    gateway.start();
  }
  EXPECT_EQ(count("taken"), 0u);
  ASSERT_TRUE(eventually([&] { return is_accepted(exchange(split, split.seal_offer(channel)).outcome); }));
  (void)exchange(split, split.seal_offer(channel, true));
  gateway.program.kill();
  warehouse.stub().start();
  gateway.start();
  ASSERT_TRUE(warehouse.gets(1));
  EXPECT_TRUE(warehouse.stored()[0].body == photo);
  EXPECT_EQ(warehouse.stored()[0].header("holdfast-site"), truck.site);
}

TEST_P(GatewayCustody, Reloads_RefuseNoBundle_AndNameWhatNeedsARestart) {
  start(warehouse.table());
  auto reloads = std::async(std::launch::async, [&] {
    for (int round = 0; round < 3; ++round) EXPECT_TRUE(ask("reload").ok());
  });
  do {
    EXPECT_TRUE(takes(truck, 1));
  } while (reloads.wait_for(Nanoseconds(0)) != std::future_status::ready);
  EXPECT_TRUE(warehouse.gets(truck.sequence));
  EXPECT_EQ(status()["records"].count(), truck.sequence);

  configure(warehouse.table() + webhook.table());
  std::string text = file_text(gateway.config_file());
  replace_file(gateway.config_file(), text.insert(text.find('\n') + 1, "answer_me = 1\n"));
  EXPECT_EQ(command({"reload"}).code, 2);
  EXPECT_EQ(command({"spool", "list"}).code, 0) << "a file with errors still leads to the socket";
  replace_file(gateway.config_file(), text.replace(text.find("answer_me = 1"), 13, "parts_keep = \"1d\""));
  EXPECT_TRUE(has(command({"reload"}).out, "restart the gateway to apply gateway.parts_keep"));
  EXPECT_TRUE(gateway.reaches(R"(alert{about="restart",code="config_changed"})", 1));
  EXPECT_TRUE(takes(truck, 1));
  EXPECT_TRUE(webhook.gets(1));
}

TEST_P(GatewayCustody, SwitchingEachWay_NeedsARestart_AndLosesNothing) {
  Truck device(office, url, "truck-3");
  office.enroll(device.identity.line());
  warehouse.answer(503);
  configure_stateless(warehouse.table());
  gateway.start();
  device.publish(1, 40);
  device.box.start();
  ASSERT_TRUE(eventually(
      [&] { return warehouse.stub().requests() > 0 && device.count("taken") == 40 && !status().is_null(); }));
  configure(warehouse.table());
  EXPECT_TRUE(has(command({"reload"}).err, "restart the gateway"));
  ASSERT_EQ(stop(), 0);
  gateway.start();
  ASSERT_TRUE(device.drains());

  configure_stateless(warehouse.table());
  EXPECT_TRUE(has(command({"reload"}).err, "restart the gateway"));
  ASSERT_EQ(stop(), 0);
  device.publish(41, 40);
  for (const char* name : {"gateway", "check"}) {
    const ProgramAnswer refused = command({name});
    EXPECT_EQ(refused.code, 2);
    EXPECT_TRUE(has(refused.err, "gateway-state/custody")) << refused.err;
  }
  configure(warehouse.table());
  warehouse.answer(HubEndpoint::kAccepts);
  ASSERT_EQ(command({"sync"}).code, 0);
  EXPECT_EQ(warehouse.distinct(), 40u);
  std::filesystem::remove_all(office.directory / "gateway-state/custody");
  configure_stateless(warehouse.table());
  gateway.start();
  ASSERT_TRUE(eventually([&] { return device.count("taken") == 80; }));
  ASSERT_TRUE(device.drains());
  EXPECT_EQ(warehouse.distinct(), 80u);
}

TEST_P(GatewayCustody, BesideAHungTarget_EachRecordCrossesTheUplinkOnce_AndTheOtherTargetGetsAll) {
  Truck device(office, url, "truck-3");
  office.enroll(device.identity.line());
  webhook.answer(HubEndpoint::kHangs);
  start(warehouse.table() + webhook.table("timeout = \"8m\""));
  for (std::uint64_t round = 1; round <= 3; ++round) {
    device.publish(100 * round, 100);
    device.box.start();
    ASSERT_TRUE(eventually([&] { return device.count("delivered") == 100 * round; }));
    ASSERT_EQ(device.box.terminate(), 0);
  }
  EXPECT_TRUE(warehouse.gets(300));
  EXPECT_EQ(status()["records"].count(), 300u);
  EXPECT_EQ(count("in_custody"), 300u);
}

TEST_F(CustodyHub, SlowTarget_GetsAllItsRequestsAtOnce) {
  webhook.answer(HubEndpoint::kHangs);
  start(webhook.table("timeout = \"8m\"\nin_flight = 16"));
  std::vector<DueRecord> photos = readings(truck, 20);
  for (DueRecord& photo : photos) photo.envelope.payload.resize(30'000);
  EXPECT_EQ(send(truck, photos), words_of(std::vector<Outcome>(20, accepted())));
  EXPECT_TRUE(eventually([&] { return webhook.stub().requests() >= 16; })) << webhook.stub().requests();
}

TEST_F(CustodyHub, ViewsHaveEveryFieldAndMetricOfAStatelessGateway) {
  configure_stateless(warehouse.table());
  gateway.start();
  ASSERT_TRUE(eventually([&] { return !status().is_null(); }));
  const Json stateless = status();
  std::istringstream metrics(gateway.get("/metrics").body);
  EXPECT_EQ(json_text(stateless["custody"]), "false");
  ASSERT_EQ(stop(), 0);

  start(warehouse.table());
  ASSERT_TRUE(takes(truck, 3));
  ASSERT_TRUE(gateway.reaches(R"(target_records_total{outcome="delivered",target="warehouse"})", 3));
  ASSERT_TRUE(eventually([&] { return !status()["targets"].list().at(0)["last_delivery_s"].is_null(); }));
  const Json now = status();
  EXPECT_TRUE(now["custody"].flag() && now["gateway"].flag());
  for (const auto& [name, value] : stateless.fields()) EXPECT_FALSE(now[name].is_null()) << name;
  for (const auto& [name, value] : stateless["targets"].list().at(0).fields())
    EXPECT_FALSE(now["targets"].list().at(0)[name].is_null()) << name;
  const std::string own = gateway.get("/metrics").body;
  for (std::string line; std::getline(metrics, line);)
    EXPECT_TRUE(!line.starts_with("# TYPE holdfast_gateway") || has(line, "_alert ") || has(own, line)) << line;
  EXPECT_EQ(metric_value(own, R"(holdfast_target_up{target="warehouse"})"), 1);
  for (const char* part : {"warehouse", "truck-1", "Bundles received", "Gateway clock"})
    EXPECT_TRUE(has(gateway.get("/").body, part)) << part;
  const std::string text = command({"status"}).out;
  for (const char* part : {"holdfast gateway", "2 keys enrolled", "in bundles", "quarantine"})
    EXPECT_TRUE(has(text, part)) << text;
}

TEST_F(CustodyHub, CheckKeyRotationAndSync_UseTheGatewaysSpool) {
  start(warehouse.table());
  ASSERT_TRUE(takes(truck, 2));
  EXPECT_EQ(command({"sync"}).code, 0);
  EXPECT_EQ(warehouse.distinct(), 2u);
  ASSERT_EQ(command({"target", "hold", "warehouse"}).code, 0);
  ASSERT_TRUE(takes(truck, 2));
  ASSERT_EQ(stop(), 0);
  const Json stopped = parse_json(command({"status", "--json"}).out).value_or(Json());
  EXPECT_TRUE(stopped["custody"].flag());
  EXPECT_EQ(stopped["targets"].list().at(0)["type"].text(), "http");
  EXPECT_EQ(command({"key", "rotate"}).code, 0);
  EXPECT_TRUE(has(command({"check"}).out, "with a spool"));
  EXPECT_EQ(command({"sync"}).code, 0);
  EXPECT_EQ(warehouse.distinct(), 4u);

  std::filesystem::remove(office.directory / "gateway-spool.key");
  EXPECT_TRUE(has(command({"check"}).err, "spool.key_file"));
  configure_stateless(warehouse.table());
  for (const ProgramAnswer& answer : {command({"sync"}), command({"key", "rotate"})})
    EXPECT_TRUE(answer.code == 2 && has(answer.err, "[spool]")) << answer.err;
}

TEST_F(CustodyHub, Sync_BeforeTheFirstStart_SucceedsAndCreatesNothing) {
  configure(warehouse.table());
  const ProgramAnswer answer = command({"sync"});
  EXPECT_EQ(answer.code, 0) << answer.err;
  EXPECT_FALSE(std::filesystem::exists(office.directory / "gateway-state"));
}

TEST_F(CustodyHub, Archive_ContinuesItsSegmentWithoutRepeats_AfterASwitchAReloadAndAMove) {
  const std::string directory = office.directory / "archive";
  std::filesystem::create_directory(directory);
  // Gateways of other tests must not compete for the writer's name.
  const std::string tables = fmt::format(
      "[[target]]\nname = 'archive'\ntype = 'file'\nformat = 'ndjson'\ndirectory = 'archive'\n"
      "[appliance]\nsite = 'hub-{}'\n",
      warehouse.stub().port());
  const std::vector<DueRecord> resent = readings(truck, 1);
  configure_stateless(tables);
  gateway.start();
  ASSERT_EQ(send(truck, resent), "delivered");
  ASSERT_EQ(stop(), 0);

  start(tables);
  ASSERT_TRUE(ask("reload").ok());
  ASSERT_EQ(send(truck, resent), "delivered");
  ASSERT_EQ(command({"sync"}).code, 0);
  ASSERT_EQ(command({"target", "hold", "archive"}).code, 0);
  ASSERT_TRUE(takes(truck, 1));
  ASSERT_EQ(stop(), 0);

  std::filesystem::rename(office.directory / "gateway-state", office.directory / "moved");
  configure(tables + "state_dir = 'moved'\n");
  ASSERT_EQ(command({"sync"}).code, 0);
  std::vector<std::ptrdiff_t> lines;
  for (const auto& entry : std::filesystem::directory_iterator(directory)) {
    if (entry.path().extension() == ".ndjson") lines.push_back(std::ranges::count(file_text(entry.path()), '\n'));
  }
  EXPECT_EQ(lines, std::vector<std::ptrdiff_t>{2});
}

TEST_F(CustodyHub, RepairedTarget_DoesNotWaitForABrokenOne) {
  warehouse.stub().stop();
  webhook.stub().stop();
  start(warehouse.table() + webhook.table());
  ASSERT_TRUE(takes(truck, 200));
  ASSERT_TRUE(gateway.reaches(R"(target_up{target="warehouse"})", 0));
  warehouse.stub().start();
  EXPECT_TRUE(warehouse.gets(200)) << warehouse.distinct();
  EXPECT_TRUE(gateway.reaches(R"(target_queued_records{target="webhook"})", 200));
}

TEST_F(CustodyHub, OneBadKindOfRecord_DoesNotBlockTheBacklogOfAnOutage) {
  webhook.stub().stop();
  start(warehouse.table() + webhook.table());
  ASSERT_TRUE(takes(truck, 20, "event.door"));
  ASSERT_TRUE(takes(truck, 100));
  webhook.answer(500, "event.door");
  webhook.stub().start();
  EXPECT_TRUE(webhook.gets(100)) << webhook.distinct();
}

TEST_F(CustodyHub, OptionalTarget_IsRetried) {
  webhook.answer(503);
  start(warehouse.table() + webhook.table("required = false"));
  ASSERT_TRUE(takes(truck, 20));
  ASSERT_TRUE(warehouse.gets(20));
  ASSERT_TRUE(
      eventually([&] { return gateway.metric(R"(target_records_total{outcome="held",target="webhook"})") > 0; }));
  webhook.answer(HubEndpoint::kAccepts);
  EXPECT_TRUE(webhook.gets(20));
  EXPECT_EQ(gateway.metric(R"(target_records_total{outcome="dropped",target="webhook"})"), 0);
}

TEST_F(CustodyHub, RecordIsNotBlamed_BecauseAnotherTargetAcceptsOthers) {
  webhook.answer(503);
  start(routed());
  ASSERT_TRUE(takes(truck, 1, "event.door"));
  for (int attempts = 1; attempts <= 6; ++attempts) {
    ASSERT_TRUE(takes(truck, 1));
    ASSERT_TRUE(eventually([&] {
      return ask("target kick", Json::Fields{{"target", "webhook"}}).ok() && webhook.stub().requests() > attempts;
    }));
    const std::string alerts = json_text(status()["attention"]);
    EXPECT_FALSE(has(alerts, "accepts others") || has(alerts, "spool discard")) << alerts;
  }
  EXPECT_TRUE(warehouse.gets(6));
}

TEST_F(CustodyHub, TwoFaults_HaveTheirOwnAlerts_WhichOutlastAReload) {
  warehouse.stub().stop();
  webhook.answer(401);
  start(routed());
  ASSERT_TRUE(takes(truck, 3) && takes(truck, 2, "event.door"));
  ASSERT_TRUE(raises("cause", "unreachable"));
  ASSERT_TRUE(eventually([&] { return has(alert("about", "webhook")["text"].text(), "401"); }));
  EXPECT_EQ(alert("cause", "unreachable")["about"].text(), "warehouse");
  const double age = alert("about", "webhook")["age_s"].number();
  ASSERT_TRUE(ask("reload").ok());
  const Json after = alert("about", "webhook");
  EXPECT_TRUE(has(after["text"].text(), "401")) << json_text(after);
  EXPECT_GE(after["age_s"].number(), age);
}

TEST_F(CustodyHub, TargetsThatHangOrRejectEverything_AreNamed_AndNoDeviceIsBlamed) {
  warehouse.answer(HubEndpoint::kHangs);
  webhook.answer(400);
  start(warehouse.table("timeout = \"1s\"") + webhook.table());
  ASSERT_TRUE(takes(truck, 5));
  ASSERT_TRUE(raises("cause", "rejected_unproven"));
  ASSERT_TRUE(eventually([&] { return alert("about", "warehouse")["on_hold"].flag(); }));
  EXPECT_TRUE(gateway.reaches(R"(target_up{target="warehouse"})", 0));
  EXPECT_TRUE(gateway.reaches(R"(target_up{target="webhook"})", 0));
  EXPECT_TRUE(alert("code", "devices_held").is_null());
  EXPECT_EQ(count("in_custody"), 5u);
}

}  // namespace
}  // namespace holdfast
