// `holdfast fleet` and a gateway's fleet view, with real devices.
#include <fmt/format.h>
#include <gtest/gtest.h>

#include <filesystem>
#include <fstream>

#include "appliance/gateway/fleet/fleet_entry.h"
#include "appliance/service/status/loss_file.h"
#include "forwarder/bundle/key_files.h"
#include "tests/support/appliance.h"
#include "tests/support/paths.h"
#include "tests/support/pattern.h"
#include "tests/support/servers/jetstream_client.h"
#include "tests/support/servers/nats_server.h"
#include "tests/support/web_client.h"

namespace holdfast {
namespace {

using namespace std::chrono_literals;

class FleetCommand : public testing::Test {
 protected:
  FleetCommand() {
    for (const char* name : {"office", "truck", "pump"})
      EXPECT_EQ(run_program({holdfast_binary(), "keygen", "--pair", directory / name}).code, 0);
    enrol({"truck", "pump"});
  }
  PublicKey key_of(const std::string& site) { return *read_public_key_file(directory / (site + ".pub")); }
  void enrol(const std::vector<std::string>& sites, const char* subjects = "edge.>") {
    std::ofstream out(directory / "devices");
    for (const std::string& site : sites) out << key_of(site).text() << ' ' << site << ' ' << subjects << '\n';
  }
  void configure(const std::string& url, const std::string& more = "", const std::string& keys = "'office'") {
    std::ofstream(directory / "gateway.toml") << fmt::format(
        "[gateway]\nurl = \"{}\"\nkey_files = [{}]\ndevices = \"devices\"\n{}\n[appliance]\ntrust_clock = true\n"
        "[web]\nlisten = \"127.0.0.1:{}\"\n\n{}",
        url, keys, more, web_port, nats_target("hub", url));
  }
  void start_gateway() {
    gateway.start({holdfast_binary(), "gateway", "-c", directory / "gateway.toml"},
                  {directory / "log", directory / "log"});
    ASSERT_TRUE(eventually([&] { return web_request(web_port, "/ready").status == 200; }))
        << file_text(directory / "log");
  }
  ApplianceSetup truck_setup(const std::string& url) {
    ApplianceSetup setup{nats_source(edge.url(), "EDGE") +
                         fmt::format("[[target]]\nname = \"office\"\ntype = \"gateway\"\nurl = \"{}\"\n"
                                     "gateway_key = \"{}\"\nkey_file = \"{}\"\n\n",
                                     url, directory / "office.pub", directory / "truck")};
    setup.site = "truck";
    JetStreamClient client(edge.url());
    client.make_stream("EDGE", {"edge.>"});
    client.publish_many("edge.reading", 1, 10);
    return setup;
  }
  ProgramAnswer fleet(std::vector<std::string> arguments = {}) {
    arguments.insert(arguments.begin(), {holdfast_binary(), "fleet", "-c", directory / "gateway.toml"});
    return run_program(arguments);
  }
  Json listed() { return parse_json(fleet({"--json"}).out).value_or(Json()); }
  Json row_of(const std::string& site) {
    const Json answer = listed();
    for (const Json& row : answer["devices"].list()) {
      if (row["site"].text() == site) return row;
    }
    return {};
  }
  bool serves(const std::string& path, const std::string& text) const {
    return eventually([&] { return web_request(web_port, path).body.find(text) != std::string::npos; }, kPatience,
                      50ms);
  }

  TemporaryDirectory directory;
  NatsServer edge;
  const int web_port = free_port();
  Program gateway;
};

TEST_F(FleetCommand, ListsEnrolledDevices_AndExitsByWhetherOneIsLate) {
  NatsServer server;
  JetStreamClient hub(server.url());
  hub.make_stream("HUB", {"edge.>"});
  configure(server.url());
  const ProgramAnswer before = fleet();
  EXPECT_EQ(before.code, 0) << before.err;
  EXPECT_TRUE(before.out.starts_with("2 devices: 2 never seen\n")) << before.out;

  start_gateway();
  Appliance truck(holdfast_binary(), truck_setup(server.url()));
  truck.start();
  // Until a gateway has read its new bucket, it stores the contact and defers the report.
  ASSERT_TRUE(eventually([&] { return !row_of("truck")["version"].text().empty(); }, kPatience, 100ms)) << truck.log();
  EXPECT_EQ(listed()["totals"]["never_seen"].count(), 1U);
  const Json devices = listed()["devices"];
  const Json& entry = devices.list().at(devices.list().at(0)["site"].text() == "truck" ? 0 : 1);
  EXPECT_EQ(entry["fingerprint"].text(), key_of("truck").fingerprint());
  EXPECT_EQ(entry["version"].text(), truck.status()["version"].text());
  EXPECT_EQ(entry["next_contact_seconds"].count(), 25U * 3600 + 300);
  EXPECT_GT(entry["disk_free_bytes"].count(), 0U);
  EXPECT_EQ(fleet({"--late"}).code, 0);

  // What another gateway recorded two days ago.
  FleetContact old{"pump", system_clock().wall().since_1970 - 48h};
  old.health = DeviceHealth{"\x1b[2J<b>", 5, 500, 60s, 0, 0, 0, {}, {}, 25h, {"slow_disk"}};
  hub.publish("$KV.holdfast_fleet." + fleet_key(key_of("pump").fingerprint(), old), fleet_value(old));
  const ProgramAnswer late = fleet({"--late"});
  EXPECT_EQ(late.code, 1);
  EXPECT_NE(late.out.find("\npump  late by 23 h"), std::string::npos) << late.out;
  EXPECT_NE(late.out.find("?[2J<b>  slow_disk\n"), std::string::npos) << late.out;
  EXPECT_EQ(late.out.find("truck"), std::string::npos);
  const auto late_devices = [&] {
    return metric_value(web_request(web_port, "/metrics").body, "holdfast_fleet_devices{state=\"late\"}");
  };
  EXPECT_TRUE(eventually([&] { return late_devices() == 1; }));
  EXPECT_TRUE(eventually([&] { return web_request(web_port, "/").body.find("?[2J&lt;b&gt;") != std::string::npos; }));

  enrol({"truck"});
  EXPECT_EQ(fleet().code, 0);
  EXPECT_EQ(listed()["devices"].list().size(), 1U);
  EXPECT_TRUE(eventually([&] { return late_devices() == 0; }));

  EXPECT_EQ(run_program({holdfast_binary(), "fleet", "-c", truck.config_file()}).code, 2);
  server.stop();
  EXPECT_EQ(fleet().code, 75);
}

TEST_F(FleetCommand, EvictionDuringAnOutage_OutlastsAKill_AndReachesTheHubBySync) {
  NatsServer server;
  JetStreamClient(server.url()).make_stream("HUB", {"edge.>"});
  configure(server.url());
  ApplianceSetup setup = truck_setup(server.url());
  setup.spool = "max_records = 30\nevict = [\"normal\"]";
  Appliance truck(holdfast_binary(), setup);
  truck.start();
  JetStreamClient client(edge.url());
  for (std::uint64_t taken = 10; taken <= 50; taken += 10) {
    ASSERT_TRUE(eventually([&] { return truck.status()["accounting"]["taken"].count() == taken; }, kPatience));
    if (taken < 50) client.publish_many("edge.reading", taken + 1, 10);
  }
  const auto is_shown = [&] {
    return truck.command({"status", "--json"}).out.find("records_evicted") != std::string::npos;
  };
  ASSERT_EQ(truck.command({"reload"}).code, 0);
  EXPECT_TRUE(is_shown());
  truck.kill9();
  EXPECT_TRUE(is_shown());

  start_gateway();
  EXPECT_EQ(truck.command({"sync"}).code, 0);
  EXPECT_TRUE(serves("/", "records were dropped to make space"));
  EXPECT_EQ(row_of("truck")["holds"].list().at(0).text(), "records_evicted");
  EXPECT_EQ(LossFile(**open_posix_file_system(truck.state())).load().losses.at(0).confirmed_by.size(), 1U);
  EXPECT_EQ(truck.command({"alert", "clear", "--code", "quarantine"}).code, 2);
  EXPECT_TRUE(truck.command({"alert", "clear"}).out.starts_with("1 loss alert cleared\n"));
  EXPECT_EQ(truck.command({"sync"}).code, 0);
  EXPECT_TRUE(eventually([&] { return json_text(row_of("truck")["holds"]) == "[]"; }, kPatience));
  truck.start();
  EXPECT_FALSE(is_shown());
}

TEST_F(FleetCommand, ChangedSetting_IsOnThePageInTheMetricsAndInTheLog) {
  const NatsServer server;
  configure(server.url());
  start_gateway();
  configure(server.url(), "late_after = '2h'");
  for (const auto& [about, text] : {std::pair{"", "file differs"}, std::pair{"restart", "cannot apply"}}) {
    EXPECT_TRUE(eventually([&] { return file_text(directory / "log").find(text) != std::string::npos; }));
    EXPECT_TRUE(serves("/metrics", fmt::format(R"(about="{}",code="config_changed")", about)) && serves("/", text));
    gateway.signal(SIGHUP);
  }
}

TEST_F(FleetCommand, ForbiddenBucket_RaisesAnAlert_AndRecordsAreDelivered) {
  const NatsServer server({.extra = R"(authorization { users = [
    {user: u, password: p, permissions: {
      publish: {deny: ["$KV.>", "$JS.API.CONSUMER.CREATE.KV_holdfast_fleet"]}}}]})"});
  const std::string url = fmt::format("nats://u:p@127.0.0.1:{}", server.port());
  JetStreamClient hub(url);
  hub.make_stream("HUB", {"edge.>"});
  configure(url);
  start_gateway();
  Appliance truck(holdfast_binary(), truck_setup(url));
  truck.start();
  EXPECT_TRUE(eventually([&] { return hub.stream("HUB").messages == 10; })) << truck.log();
  EXPECT_TRUE(
      eventually([&] { return web_request(web_port, "/metrics").body.find("\"fleet_bucket\"") != std::string::npos; }));
  EXPECT_EQ(web_request(web_port, "/ready").status, 200);
  const ProgramAnswer answer = fleet();
  EXPECT_EQ(answer.code, 75);
  EXPECT_NE(answer.err.find("may not publish to $JS.API.CONSUMER.CREATE"), std::string::npos) << answer.err;
}

// The parameter is a further line of [gateway].
class FleetStores : public FleetCommand, public testing::WithParamInterface<const char*> {
 protected:
  FleetStores() {
    hub.make_stream("HUB", {"edge.>"});
    configure(server.url(), GetParam());
  }
  // Whether the truck gets this state and exactly this code from the gateway.
  bool becomes(Appliance& truck, const std::string& state, const std::string& code = "") {
    const auto matches = [&] {
      const Json row = row_of("truck");
      const Json::List& codes = row["refused"].list();
      if (row["state"].text() == state && (codes.empty() ? "" : codes[0].text()) == code) return true;
      (void)truck.ask("target kick", Json::Fields{{"target", "office"}});
      return false;
    };
    return eventually(matches, kPatience, 200ms);
  }
  void stop_gateway() {
    gateway.signal(SIGTERM);
    EXPECT_EQ(gateway.wait(30s), 0);
  }

  NatsServer server;
  JetStreamClient hub{server.url()};
};

INSTANTIATE_TEST_SUITE_P(Both, FleetStores, testing::Values("", "fleet_file = 'state/fleet.db'"),
                         [](const auto& store) { return store.index == 0 ? "Bucket" : "File"; });

TEST_P(FleetStores, RefusedOrHeldDevice_IsNotOk_UntilThatEnds) {
  start_gateway();
  ApplianceSetup setup = truck_setup(server.url());
  Appliance truck(holdfast_binary(), setup);
  truck.start();
  ASSERT_TRUE(eventually([&] { return hub.stream("HUB").messages == 10; })) << truck.log();
  EXPECT_TRUE(becomes(truck, "ok"));
  EXPECT_TRUE(serves("/", "Nothing queued") && serves("/", "All is well"));

  enrol({"truck"}, "other.>");
  ASSERT_TRUE(serves("/metrics", "holdfast_gateway_enrolled_keys 1"));
  JetStreamClient(edge.url()).publish_many("edge.reading", 11, 3);
  EXPECT_TRUE(becomes(truck, "alert", "subject_forbidden")) << fleet().out;
  EXPECT_TRUE(serves("/", "Records of device truck are refused") && serves("/metrics", "\"devices_refused\""));
  stop_gateway();
  // The device's own alerts, such as lane_on_hold, follow the gateway's code if it has reported them by now.
  const std::string table = fleet().out;
  EXPECT_TRUE(table.find("  subject_forbidden\n") != std::string::npos ||
              table.find("  subject_forbidden, ") != std::string::npos)
      << table;
  EXPECT_EQ(json_text(row_of("truck")["refused"]), R"(["subject_forbidden"])");
  enrol({"truck"});
  start_gateway();
  EXPECT_TRUE(becomes(truck, "ok")) << fleet().out;
  EXPECT_EQ(row_of("truck")["backlog_records"].count(), 0U);

  // A rotation that is finished too early.
  const std::string old_key = key_of("office").fingerprint().substr(0, 16);
  configure(server.url(), GetParam(), "'office', 'pump'");
  const std::string both = fleet().out;
  EXPECT_TRUE(has_match(both, old_key + " +1  /.*office\n")) << both;
  EXPECT_TRUE(has_match(both, " +0  /.*pump\n")) << both;
  stop_gateway();
  configure(server.url(), GetParam(), "'pump'");
  start_gateway();
  JetStreamClient(edge.url()).publish_many("edge.reading", 14, 1);
  EXPECT_TRUE(becomes(truck, "alert", "gateway_key_unknown")) << fleet().out;
  std::filesystem::copy_file(directory / "pump.pub", directory / "office.pub",
                             std::filesystem::copy_options::overwrite_existing);
  EXPECT_EQ(truck.command({"reload"}).code, 0);
  EXPECT_TRUE(becomes(truck, "ok")) << fleet().out;
  EXPECT_EQ(row_of("truck")["gateway_key"].text(), key_of("pump").fingerprint().substr(0, 16));

  std::ofstream(directory / "devices") << key_of("truck").text() << " truck-mistyped >\n";
  ASSERT_TRUE(serves("/", "truck-mistyped"));
  JetStreamClient(edge.url()).publish_many("edge.reading", 15, 1);
  EXPECT_TRUE(serves("/metrics", "holdfast_fleet_device_problem{code=\"site_refused\""));
  enrol({});
  EXPECT_TRUE(serves("/metrics", "code=\"no_devices\"") && serves("/", "lists no device"));
  EXPECT_TRUE(eventually([&] { return file_text(directory / "log").find("no_devices") != std::string::npos; }));
}

TEST_P(FleetStores, OlderStick_DoesNotReplaceTheNewerReport) {
  ApplianceSetup setup = truck_setup(server.url());
  setup.tables = replace_matches(setup.tables, "url = .*\n(gateway_key)", "$1");
  Appliance truck(holdfast_binary(), setup);
  const auto load = [&](const char* stick, std::uint64_t queued) {
    truck.start();
    ASSERT_TRUE(eventually([&] { return truck.status()["accounting"]["in_custody"].count() == queued; }));
    std::filesystem::create_directory(directory / stick);
    EXPECT_EQ(run_program({holdfast_binary(), "carry", "prepare", directory / stick}).code, 0);
    EXPECT_EQ(truck.command({"carry", "load", directory / stick}).code, 0);
    EXPECT_EQ(truck.terminate(), 0);
  };
  load("older", 10);
  JetStreamClient(edge.url()).publish_many("edge.reading", 11, 5);
  load("newer", 15);
  for (const char* stick : {"newer", "older"}) {
    const ProgramAnswer unloaded =
        run_program({holdfast_binary(), "carry", "unload", directory / stick, "-c", directory / "gateway.toml"});
    EXPECT_EQ(unloaded.code, 0) << unloaded.out << unloaded.err;
    EXPECT_EQ(row_of("truck")["backlog_records"].count(), 15U) << stick;
  }
  EXPECT_EQ(row_of("truck")["unloaded_records"].count(), 15U);
  EXPECT_EQ(fleet().code, 0);
  configure(server.url(), std::string(GetParam()) + "\nstick_late_after = '1s'");
  EXPECT_TRUE(eventually([&] { return fleet().code == 1; }, kPatience, 200ms));
}

TEST_F(FleetCommand, RejectedRecords_AreLoggedWithTheirDevice_AndTheRulesUseServedMetrics) {
  NatsServer server;
  JetStreamClient hub(server.url());
  ASSERT_TRUE(hub.connection().request("$JS.API.STREAM.CREATE.HUB",
                                       R"({"name":"HUB","subjects":["edge.>"],"max_msg_size":2000})", 20s));
  configure(server.url());
  start_gateway();
  Appliance truck(holdfast_binary(), truck_setup(server.url()));
  JetStreamClient(edge.url()).publish("edge.reading", std::string(4000, 'x'));
  truck.start();
  const auto quarantines = [&, next = std::uint64_t{100}]() mutable {
    JetStreamClient(edge.url()).publish_many("edge.reading", next++, 1);
    return truck.status()["accounting"]["quarantined"].count() == 1;
  };
  ASSERT_TRUE(eventually(quarantines, kPatience, 200ms)) << truck.log();
  const std::string log = file_text(directory / "log");
  EXPECT_TRUE(has_match(log, "rejected a device's records.*oversize.*site=truck")) << log;
  EXPECT_TRUE(serves("/", "In quarantine: 1 (too large for a target)."));
  EXPECT_EQ(row_of("truck")["quarantine_reasons"]["oversize"].count(), 1U);
  EXPECT_NE(fleet().out.find("  1 (oversize)  "), std::string::npos) << fleet().out;

  // The age exists only while a device has a backlog.
  FleetContact waiting{"pump", system_clock().wall().since_1970,
                       DeviceHealth{"1", 5, 500, 60s, 0, 0, 0, {}, {}, 25h, {}}};
  hub.publish("$KV.holdfast_fleet." + fleet_key(key_of("pump").fingerprint(), waiting), fleet_value(waiting));
  // So do a device's losses.
  BalanceEntry balance;
  for (const LossKind kind : {LossKind::gone, LossKind::unaccounted, LossKind::untrusted_time})
    note_reading(balance.losses, {.kind = kind, .reading = 1, .until = waiting.at}, {});
  const BalanceValue losses = losses_value(key_of("pump").fingerprint(), balance);
  hub.publish("$KV.holdfast_fleet." + losses.key, losses.text);
  EXPECT_EQ(truck.command({"sync"}).code, 0);
  const std::string rules = source_dir() + "/packaging/prometheus/holdfast-gateway.rules";
  const std::string text = file_text(rules + ".yml");
  const std::string metric("holdfast_[a-z_]+");
  for (const PatternMatch& name : all_matches(text, metric))
    EXPECT_TRUE(serves("/metrics", "# TYPE " + name[0] + ' ')) << name[0];
  if (run_program({"sh", "-c", "command -v promtool"}).code != 0) GTEST_SKIP() << "promtool is not installed";
  std::ofstream(directory / "metrics") << web_request(web_port, "/metrics").body;
  for (const auto& command :
       std::vector<std::vector<std::string>>{{"sh", "-c", "promtool check metrics < \"$0\"", directory / "metrics"},
                                             {"promtool", "check", "rules", rules + ".yml"},
                                             {"promtool", "test", "rules", rules + ".test.yml"}}) {
    const ProgramAnswer answer = run_program(command);
    EXPECT_EQ(answer.code, 0) << answer.out << answer.err;
  }
}

}  // namespace
}  // namespace holdfast
