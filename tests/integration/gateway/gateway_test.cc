// Devices and gateways as real processes, over both transports.
#include <gtest/gtest.h>

#include <atomic>
#include <deque>
#include <iostream>
#include <random>

#include "forwarder/targets/nats/nats_target.h"
#include "tests/integration/gateway/gateway_scene.h"
#include "tests/support/net/http_connection.h"
#include "tests/support/notify_socket.h"
#include "tests/support/seed.h"
#include "tests/support/servers/database_server.h"
#include "tests/support/servers/http_stub.h"
#include "tests/support/servers/nats_cluster.h"
#include "tests/support/servers/web_proxies.h"

namespace holdfast {
namespace {

using namespace std::chrono_literals;

using GatewayTest = GatewayFixture;
HOLDFAST_OVER_BOTH_TRANSPORTS(GatewayTest);

TEST_P(GatewayTest, UpsertThatIgnoresAReplacedSpool_RaisesAnAlert_OnTheDeviceAndAtTheGateway) {
  if (const std::string why = DatabaseServer::why_none(DatabaseKind::postgres); !why.empty()) GTEST_SKIP() << why;
  const DatabaseServer database({});
  const auto upsert_into = [&](const std::string& table) {
    database.query("CREATE TABLE " + table + " (effect_key text PRIMARY KEY, level int, version bigint)");
    return fmt::format(
        "[[target]]\nname = 'rows'\ntype = 'postgres'\nhost = '127.0.0.1'\nport = {}\ndatabase = '{}'\nuser = '{}'\n"
        "password_file = '{}'\n[[target.table]]\ntable = '{}'\nmode = 'upsert'\nversion_column = 'version'\n"
        "effect_key = {{ payload_field = 'device' }}\n"
        "columns = {{ level = 'field:level', version = 'spool_sequence' }}",
        database.port(), DatabaseServer::kDatabase, DatabaseServer::kUser, database.password_file(), table);
  };
  Truck truck(office, url, "truck-07", upsert_into("direct"));
  office.enroll(truck.identity.line());
  GatewayProgram relay(office, url, upsert_into("relayed"));
  relay.start();
  JetStreamClient edge(truck.edge.url());
  const auto run_and_send = [&](int level, std::uint64_t in_this_spool) {
    truck.box.start();
    edge.publish(kSubject, fmt::format(R"({{"device":"pump","level":{}}})", level));
    EXPECT_TRUE(delivered(truck.box, in_this_spool)) << truck.box.log();
  };
  run_and_send(1, 1);
  ASSERT_EQ(truck.box.terminate(), 0);
  run_and_send(2, 2);
  EXPECT_FALSE(has(pretty_json_text(truck.box.status()) + relay.log(), "sequence_went_back"));
  ASSERT_EQ(truck.box.terminate(), 0);
  std::filesystem::remove_all(truck.box.state());
  edge.delete_stream(kEdgeStream);
  edge.make_stream(kEdgeStream, {"telemetry.>"});
  run_and_send(3, 1);
  EXPECT_EQ(database.query("SELECT direct.level, relayed.level FROM direct, relayed"), "2|2\n");
  const auto is_raised = [&] { return has(pretty_json_text(truck.box.status()["attention"]), "sequence went back"); };
  EXPECT_TRUE(eventually(is_raised, kPatience));
  EXPECT_TRUE(relay.reaches(R"(alert{about="rows",code="sequence_went_back"})", 1)) << relay.get("/metrics").body;
}

TEST_P(GatewayTest, RejectedRecord_IsQuarantinedAloneOnItsDevice_WithTheReason) {
  const auto limited = client.connection().request(
      "$JS.API.STREAM.UPDATE.HUB", R"({"name":"HUB","subjects":["telemetry.>"],"max_msg_size":2000})", kPatience);
  ASSERT_TRUE(limited.ok() && !has(limited->payload, "error"));
  Truck truck(office, url, "truck-1");
  office.enroll(truck.identity.line("telemetry.>"));
  gateway.start();
  truck.publish(1, 50);
  JetStreamClient(truck.edge.url()).publish(kSubject, std::string(3000, 'x'));
  truck.publish(51, 50);
  truck.box.start();
  ASSERT_TRUE(delivered(truck.box, 100)) << pretty_json_text(truck.box.status()) << gateway.log();
  EXPECT_EQ(quarantine_reasons(truck.box), std::vector<std::string>{"oversize"});
  EXPECT_EQ(arrivals(hub, kHubStream, 100), kEachOnce);
  EXPECT_EQ(client.read_all(kHubStream).at(0).header("Holdfast-Site"), "truck-1");
}

TEST_P(GatewayTest, WrongRotatedOrRevokedKeys_ForeignSites_AndForbiddenSubjects_HoldOnlyThatDevice) {
  Truck truck(office, url, "truck-1");
  TestDevice other{"truck-2"};
  const std::string others = other.line();
  office.enroll(others);
  gateway.start();
  truck.box.start();
  std::uint64_t published = 0, others_sent = 0;
  const auto expect_hold = [&](const std::string& code) {
    truck.publish(published + 1, 5);
    published += 5;
    ASSERT_TRUE(taken(truck.box, published));
    ASSERT_TRUE(truck.shows(code)) << code << pretty_json_text(truck.box.status()) << gateway.log();
    EXPECT_EQ(truck.count("in_custody"), 5u) << code;
    EXPECT_EQ(send(other, other.seal(office.key, other.records({kSubject}))), "delivered") << code;
    EXPECT_EQ(client.read_all(kHubStream).size(), published - 5 + ++others_sent) << code;
    EXPECT_TRUE(has(gateway.log(), code));
  };
  // Each change adds a bad line, so that the metrics show when it has been read.
  double bad_lines = 0;
  std::string typos;
  const auto enroll = [&](const std::string& line) {
    typos += "typo\n";
    office.enroll(typos + others + line);
    ASSERT_TRUE(gateway.reaches("bad_device_lines", ++bad_lines));
  };
  const auto repair = [&] {
    enroll(truck.identity.line());
    ASSERT_TRUE(truck.drains());
  };

  expect_hold("device_unknown");
  repair();
  enroll(truck.identity.key.public_key().text() + " truck-2 >\n");
  expect_hold("site_refused");
  EXPECT_TRUE(has(gateway.log(), "site=truck-2 bundle_site=truck-1")) << gateway.log();
  repair();
  enroll(truck.identity.line("alarm.>"));
  expect_hold("subject_forbidden");
  repair();
  enroll("");
  expect_hold("device_unknown");
  repair();
  EXPECT_FALSE(has(gateway.log(), kSubject));

  // The device has the gateway's next key before the gateway does. Then the gateway drops the first one.
  const KeyPair next = new_key_pair();
  truck.box.terminate();
  truck.trust(next);
  truck.box.start();
  expect_hold("gateway_key_unknown");
  write_key_pair(office.directory / "next.key", next);
  gateway.use_keys(R"("office.key", "next.key")");
  gateway.program.signal(SIGHUP);
  ASSERT_TRUE(truck.drains());
  EXPECT_EQ(send(other, other.seal(office.key, {}), 0), "");
  gateway.use_keys("\"next.key\"");
  gateway.program.signal(SIGHUP);
  EXPECT_TRUE(eventually([&] { return send(other, other.seal(office.key, {}), 0) == "gateway_key_unknown"; }));

  EXPECT_EQ(arrivals(hub, kHubStream, published), (Arrivals{.foreign = others_sent}));
  EXPECT_EQ(truck.count("delivered"), published);
}

TEST_P(GatewayTest, RenamedTruck_DeliversNewRecords_AndItsOldOnesOnceTheirSiteIsGranted) {
  Truck truck(office, url, "truck-07", "window = 16");
  truck.publish(1, 100);
  truck.box.start();
  ASSERT_TRUE(taken(truck.box, 100));
  ASSERT_EQ(truck.box.terminate(), 0);
  truck.identity.site = "truck-12";
  const std::string lines = truck.identity.line() + TestDevice{"truck-07"}.line();
  office.enroll(lines);
  gateway.start();
  ApplianceSetup renamed = truck.setup(url, "truck-12", "window = 16");
  renamed.tables.insert(renamed.tables.find("[[target]]"), "identity = \"payload_hash\"\n");  // keys without a site
  truck.box.configure(renamed);
  truck.box.start();
  truck.publish(101, 20);
  ASSERT_TRUE(eventually([&] { return truck.count("delivered") == 20; })) << pretty_json_text(truck.box.status());
  const std::string remedy = "add the line `truck-12 formerly truck-07` to the gateway's devices file";
  EXPECT_TRUE(eventually([&] { return has(pretty_json_text(truck.box.status()["attention"]), remedy); }));
  EXPECT_TRUE(has(gateway.log(), remedy)) << gateway.log();

  office.enroll(lines + "truck-12 formerly truck-07\n");
  ASSERT_TRUE(truck.drains());
  EXPECT_EQ(arrivals(hub, kHubStream, 120), kEachOnce);
  for (const SeenMessage& message : client.read_all(kHubStream))
    EXPECT_EQ(message.header("Holdfast-Site"), std::stoi(message.payload) <= 100 ? "truck-07" : "truck-12");
}

TEST_P(GatewayTest, RecordWhoseQueryWouldBeLost_WaitsOnItsDevice) {
  const TemporaryDirectory out;
  Truck truck(office, url, "truck-07");
  office.enroll(truck.identity.line());
  GatewayProgram relay(office, url, file_target("raw", out / ".", "format = 'raw'"));
  relay.start();
  truck.box.start();
  JetStreamClient(truck.edge.url()).publish(kSubject, "21.5", {{"Holdfast-Path", "/reading?sensor=7"}});
  const auto names_the_key = [&] { return has(pretty_json_text(truck.box.status()["attention"]), "ignore_query"); };
  ASSERT_TRUE(eventually(names_the_key, kPatience)) << pretty_json_text(truck.box.status());
  EXPECT_EQ(truck.count("delivered"), 0U);
}

TEST_P(GatewayTest, TrucksThatSendTheKeysOfOneImage_RaiseAnAlert) {
  const TestDevice one{"truck-01"}, two{"truck-02"};
  office.enroll(one.line() + two.line());
  gateway.start();
  const auto records = TestDevice{"image"}.records({kSubject});
  EXPECT_EQ(send(one, one.seal(office.key, records, {"truck-01", "image"})), "delivered");
  EXPECT_EQ(send(two, two.seal(office.key, records, {"truck-02", "image"})), "duplicate");
  EXPECT_TRUE(gateway.reaches(R"(alert{about="",code="shared_key_site"})", 1));
  EXPECT_TRUE(eventually([&] { return has(gateway.log(), "truck-01 and truck-02"); })) << gateway.log();
}

TEST_P(GatewayTest, RecordsThatTheHubDiscards_RaiseAnAlertAfterARestart_ByGatewayAndDirectly) {
  gateway.start();
  for (const bool direct : {false, true}) {
    if (direct && !over_nats()) continue;
    Truck truck(office, url, direct ? "direct" : "relayed");
    office.enroll(truck.identity.line());
    ApplianceSetup setup = truck.setup(url, truck.identity.site);
    if (direct) setup.tables = nats_source(truck.edge.url(), kEdgeStream) + nats_target("office", hub.url());
    ApplianceSetup offline = setup;
    const std::string used = direct ? hub.url() : url;
    offline.tables.replace(offline.tables.find(used), used.size(),
                           fmt::format("{}://127.0.0.1:{}", used.substr(0, used.find(':')), free_port()));
    truck.box.configure(offline);
    truck.publish(1, 20);
    truck.box.start();
    ASSERT_TRUE(taken(truck.box, 20));
    ASSERT_EQ(truck.box.terminate(), 0);
    // A twin has used the same keys.
    const TemporaryDirectory twin;
    std::filesystem::copy(truck.box.state(), twin / "state", std::filesystem::copy_options::recursive);
    for (const std::uint64_t discarded : {0U, 20U}) {
      if (discarded > 0 && !direct) {
        // After a slow delivery, the gateway would take the identical records for a resend.
        gateway.program.kill();
        gateway.start();
      }
      setup.state_dir = discarded == 0 ? twin / "state" : "";
      truck.box.configure(setup);
      truck.box.start();
      ASSERT_TRUE(truck.drains());
      EXPECT_EQ(truck.box.target("office")["duplicates_unexpected"].count(), discarded) << direct;
      EXPECT_EQ(needs_attention(truck.box, "duplicate_unexpected"), discarded > 0);
      ASSERT_EQ(truck.box.terminate(), 0);
    }
  }
}

TEST_P(GatewayTest, AlteredTruncatedAndBombBundles_AreRefused_WhileAnotherDeviceDelivers) {
  Truck truck(office, url, "truck-1");
  TestDevice bad{"truck-2"};
  office.enroll(truck.identity.line() + bad.line());
  gateway.start();
  const Bytes good = bad.seal(office.key, bad.records({kSubject}));
  Bytes altered = good;
  altered.back() ^= 1;
  const Bytes bomb = bad.bomb(office.key, 10 << 20), huge = bad.bomb(office.key, std::uint64_t{1} << 40);
  truck.publish(1, 2000);
  truck.box.start();
  double rounds = 0;
  ASSERT_TRUE(eventually(
      [&] {
        EXPECT_EQ(send(bad, altered), "bundle_altered");
        EXPECT_EQ(send(bad, ByteView(good).first(good.size() - 1)), "bundle_truncated");
        EXPECT_EQ(send(bad, bomb), "bundle_too_large");
        EXPECT_EQ(send(bad, huge), "bundle_too_large");
        EXPECT_EQ(send(bad, as_bytes("{}")), "not_a_bundle");
        return ++rounds >= 10 && truck.count("delivered") == 2000;
      },
      kPatience));
  EXPECT_EQ(gateway.metric("refusals_total{code=\"bundle_altered\"}"), rounds);
  EXPECT_EQ(gateway.metric("refusals_total{code=\"gateway_busy\"}"), 0);

  if (over_nats()) {
    // A reply to this subject would be stored in the stream.
    ASSERT_TRUE(client.connection().publish(kGatewaySubject, kSubject, {}, good).ok());
    EXPECT_TRUE(gateway.reaches("ignored_messages_total", 1));
  }
  EXPECT_EQ(arrivals(hub, kHubStream, 2000), kEachOnce);
  EXPECT_TRUE(gateway.reaches("memory_bytes", 0));
}

TEST_P(GatewayTest, SlowTarget_GetsHeartbeats_AndOneDeviceCannotTakeAllMemory) {
  NatsServer slow;
  JetStreamClient(slow.url()).make_stream("SLOW", {"slow.>"});
  GatewayProgram routed(office, url,
                        nats_target("hub", hub.url()) + nats_target("slow", slow.url()) + route({"slow.>"}, {"slow"}) +
                            route({">"}, {"hub"}));
  TestDevice greedy{"greedy"}, other{"other"};
  office.enroll(greedy.line() + other.line());
  routed.start();
  ASSERT_EQ(send(greedy, greedy.seal(office.key, greedy.records({"slow.a"}))), "delivered");
  slow.freeze();
  const auto heartbeats = std::make_shared<std::atomic<int>>(0);
  const std::string inbox = client.connection().new_inbox();
  const auto count = [heartbeats](const NatsMessage& message) { *heartbeats += message.payload().empty() ? 1 : 0; };
  ASSERT_TRUE(client.connection().subscribe(inbox, count).ok());
  std::deque<HttpConnection> posts;
  for (int bundle = 0; bundle < 60; ++bundle) {
    const Bytes sealed = greedy.seal(office.key, greedy.records({"slow.a", "slow.a"}, std::string(500'000, '.')));
    ASSERT_TRUE(over_nats() ? client.connection().publish(kGatewaySubject, inbox, {}, sealed).ok()
                            : posts.emplace_back(port_of(url))
                                  .send(post_request(bundle_path(greedy.key.public_key().id()), as_text(sealed))));
  }
  EXPECT_TRUE(routed.reaches("refusals_total{code=\"gateway_busy\"}", 40));
  EXPECT_LE(routed.metric("memory_bytes"), 20 << 20);
  EXPECT_EQ(send(other, other.seal(office.key, other.records({kSubject}))), "delivered");
  EXPECT_EQ(send(greedy, greedy.seal(office.key, greedy.records({kSubject}))), "delivered") << "its own alarm";
  EXPECT_TRUE(eventually([&] { return *heartbeats > 0 || !over_nats(); }, kPatience));
  slow.thaw();
  EXPECT_TRUE(routed.reaches("memory_bytes", 0));
}

TEST_P(GatewayTest, LargestBundles_AndAFullOptionalBacklog_FitIn128MiB) {
#if defined(__SANITIZE_ADDRESS__) || defined(__SANITIZE_THREAD__)
  GTEST_SKIP() << "not applicable: a sanitizer's memory is not the program's";
#endif
  const HttpStub hung([](const StubRequest&) { return StubAnswer{204, {}, "", 1h}; });
  const std::string copy = fmt::format(
      "[[target]]\nname = 'copy'\ntype = 'http'\nurl = '{}'\nrequired = false\ntimeout = '9m'\n", hung.url());
  GatewayProgram loaded(office, url, nats_target("hub", hub.url()) + copy);
  TestDevice device{"truck"};
  office.enroll(device.line());
  loaded.start();
  for (const std::size_t megabytes : {16, 33, 33}) {
    const std::vector<std::string> subjects(megabytes, kSubject);
    const Bytes bundle = device.seal(office.key, device.records(subjects, std::string(1'000'000, '.')));
    EXPECT_EQ(send(device, bundle, subjects.size()), words_of(std::vector<Outcome>(subjects.size())));
    ASSERT_TRUE(loaded.reaches("memory_bytes", 0));
  }
  EXPECT_EQ(loaded.metric(R"(target_records_total{outcome="dropped",target="copy"})"), 66);
  EXPECT_EQ(loaded.metric(R"(target_queued_records{target="copy"})"), 16);
  const std::string status = file_text(fmt::format("/proc/{}/status", loaded.program.pid()));
  const auto peak_kib = std::stoul(status.substr(status.find("VmHWM:") + 6));
  EXPECT_LE(peak_kib, 128u << 10);
  std::cout << "peak memory: " << peak_kib << " KiB\n";
}

TEST_P(GatewayTest, ClonedAndRestoredSpools_LoseNothing) {
  namespace fs = std::filesystem;
  Truck truck(office, url, "truck-1"), clone(office, url, "truck-1");
  office.enroll(truck.identity.line());
  truck.publish(1, 100);
  truck.box.start();
  ASSERT_TRUE(taken(truck.box, 100));
  truck.box.terminate();
  const auto copy_state = [](const std::string& from, const std::string& to) {
    fs::remove_all(to);
    ASSERT_EQ(run_program({"/bin/cp", "-a", from, to}).code, 0);
  };
  const std::string backup = office.directory / "backup";
  copy_state(truck.box.state(), backup);
  copy_state(backup, clone.box.state());
  fs::copy_file(truck.box.key_file(), clone.box.key_file(), fs::copy_options::overwrite_existing);
  write_key_pair(clone.keys / "device.key", truck.identity.key);

  // Both, and then the restored spool, give the same sequence numbers to different records.
  gateway.start();
  truck.publish(101, 100);
  clone.publish(201, 100);
  truck.box.start();
  clone.box.start();
  for (Truck* one : {&truck, &clone}) ASSERT_TRUE(taken(one->box, 200) && one->drains());
  truck.box.terminate();
  copy_state(backup, truck.box.state());
  truck.publish(301, 100);
  truck.box.start();
  ASSERT_TRUE(taken(truck.box, 200) && truck.drains());
  EXPECT_TRUE(eventually([&] { return arrivals(hub, kHubStream, 400) == kEachOnce; }))
      << arrivals(hub, kHubStream, 400);
}

TEST_P(GatewayTest, Service_Notifies_SurvivesItsServerAndItsFiles_AndStopsCleanly) {
  TestDevice device{"<b>truck"};
  office.enroll(device.line() + "typo\n");
  const auto run = [&](const char* command) {
    return run_program({holdfast_binary(), command, "--config", gateway.config_file()});
  };
  const ProgramAnswer checked = run("check"), as_device = run("run");
  EXPECT_EQ(checked.code, 0);
  EXPECT_TRUE(has(checked.out, "valid gateway; devices 1, targets 1")) << checked.out;
  EXPECT_TRUE(has(checked.err, "devices:2: line skipped")) << checked.err;
  EXPECT_EQ(as_device.code, 2);
  EXPECT_TRUE(has(as_device.err, "holdfast gateway --config")) << as_device.err;

  // Over HTTP, another gateway has the port.
  GatewayProgram rival(office, url, nats_target("hub", hub.url()));
  over_nats() ? hub.kill() : rival.start();
  NotifySocket manager;
  gateway.launch({manager.environment()});
  ASSERT_TRUE(manager.hears("READY=1", kPatience)) << gateway.log();
  EXPECT_TRUE(manager.hears("WATCHDOG=1", kPatience));
  EXPECT_EQ(gateway.get("/live").status, 200);
  EXPECT_EQ(gateway.get("/ready").status, 503);
  EXPECT_EQ(
      gateway.metric(fmt::format(R"(alert{{about="",code="{}"}})", over_nats() ? "not_subscribed" : "not_listening")),
      1);
  std::filesystem::remove(office.directory / "devices");
  EXPECT_TRUE(gateway.reaches(R"(alert{about="",code="file_unusable"})", 1));
  EXPECT_EQ(run("check").code, 2);
  EXPECT_EQ(run("gateway").code, 2);

  over_nats() ? hub.start() : rival.program.kill();
  ASSERT_TRUE(gateway.reaches("ready", 1));
  EXPECT_EQ(send(device, device.seal(office.key, {}), 0), "");
  EXPECT_TRUE(eventually([&] { return has(gateway.get("/").body, "&lt;b&gt;truck"); })) << gateway.get("/").body;
  gateway.program.signal(SIGTERM);
  EXPECT_TRUE(manager.hears("STOPPING=1", kPatience));
  EXPECT_EQ(gateway.program.wait(kPatience), 0) << gateway.log();
}

TEST_P(GatewayTest, TargetsThatRejectEverythingOrAreDown_QuarantineNothing_AndDoNotHoldOtherRoutes) {
  const auto limited = client.connection().request(
      "$JS.API.STREAM.CREATE.TINY", R"({"name":"TINY","subjects":["tiny.>"],"max_msg_size":8})", kPatience);
  ASSERT_TRUE(limited.ok() && !has(limited->payload, "error"));
  GatewayProgram routed(office, url,
                        nats_target("hub", hub.url()) + nats_target("tiny", hub.url(), "subject = \"tiny.{subject}\"") +
                            file_target("down", office.directory / "missing") + route({"telemetry.alarm"}, {"tiny"}) +
                            route({"telemetry.log"}, {"down"}) + route({">"}, {"hub"}));
  Truck truck(office, url, "truck-1");
  office.enroll(truck.identity.line());
  routed.start();
  truck.publish(1001, 5, "telemetry.alarm");
  truck.publish(2001, 5, "telemetry.log");
  truck.box.start();
  const auto alarm_attempts = [&] { return routed.metric(R"(target_records_total{outcome="held",target="tiny"})"); };
  for (std::uint64_t sent = 0; sent < 30; sent += 10) {
    const double before = alarm_attempts();
    truck.publish(sent + 1, 10);
    ASSERT_TRUE(eventually([&] { return truck.count("delivered") == sent + 10; }, kPatience))
        << pretty_json_text(truck.box.status());
    ASSERT_TRUE(eventually([&] { return alarm_attempts() > before; }, kPatience));
  }
  EXPECT_EQ(quarantine_reasons(truck.box), std::vector<std::string>{});
  EXPECT_EQ(truck.count("in_custody"), 10u);
}

TEST_P(GatewayTest, MissingStream_IsAnAlertUntilItExists_AndTheDeviceSaysWhere) {
  GatewayProgram moved(office, url, nats_target("hub", hub.url(), "subject = \"new.{subject}\""));
  Truck truck(office, url, "truck-1");
  office.enroll(truck.identity.line());
  moved.start();
  truck.publish(1, 7);
  truck.box.start();
  const std::string alert = R"(alert{about="hub",code="no_stream"})";
  ASSERT_TRUE(moved.reaches(alert, 1)) << moved.log();
  EXPECT_TRUE(has(moved.get("/").body, "hub</b><span class=\"badge attention\">needs attention"));
  EXPECT_TRUE(eventually([&] { return has(moved.log(), "alert raised code=no_stream"); })) << moved.log();
  const auto status = [&] { return pretty_json_text(truck.box.status()); };
  EXPECT_TRUE(eventually([&] { return has(status(), " fails: no stream"); })) << status();

  client.make_stream("NEW", {"new.>"});
  ASSERT_TRUE(truck.drains());
  EXPECT_EQ(moved.metric(alert), -1);
  EXPECT_TRUE(eventually([&] { return has(moved.log(), "alert cleared code=no_stream"); })) << moved.log();
}

TEST_P(GatewayTest, StoppedGateway_IsAnOutageOnTheDevice) {
  Truck truck(office, url, "truck-1");
  const int port = free_port();
  truck.box.configure(truck.setup(url, "truck-1", fmt::format("[web]\nlisten = \"127.0.0.1:{}\"\n", port)));
  truck.publish(1, 1);
  truck.box.start();
  ASSERT_TRUE(eventually([&] { return truck.count("in_custody") == 1; }));
  ASSERT_TRUE(truck.shows(over_nats() ? "no_gateway" : "unreachable"));
  std::string status;
  ASSERT_TRUE(eventually([&] {
    status = truck.box.command({"status"}).out;
    return !has(status, "the disk is slow");  // on a busy machine, that warning would determine the headline
  }));
  EXPECT_TRUE(has(status, "truck-1: WAITING")) << status;
  EXPECT_TRUE(eventually([&] { return has(web_request(port, "/").body, "Waiting for office</h1>"); }));
  EXPECT_EQ(metric_value(web_request(port, "/metrics").body, R"(holdfast_target_blocked{target="office"})"), 0);
}

TEST_P(GatewayTest, MissingDirectoryAtTheHub_IsNotShownAsTheDevicesOwn) {
  GatewayProgram files(office, url, file_target("out", office.directory / "missing"));
  Truck truck(office, url, "truck-1");
  office.enroll(truck.identity.line());
  files.start();
  truck.publish(1, 1);
  truck.box.start();
  const auto status = [&] { return pretty_json_text(truck.box.status()); };
  EXPECT_TRUE(eventually([&] { return has(status(), " fails: directory not found"); })) << status();
}

TEST_P(GatewayTest, Check_NamesMistakesInTheDevicesFile) {
  office.enroll(TestDevice{"telemetry.>"}.line("alarm.*") + TestDevice{"a"}.line("telemetry.>, alarm.*") +
                TestDevice{"b"}.line("gps,alarm") + TestDevice{"c,"}.line() + office.key.public_key().text() +
                " d >\n" + TestDevice{"truck.north"}.line("telemetry.> # one, two"));
  const ProgramAnswer checked = run_program({holdfast_binary(), "check", "--config", gateway.config_file()});
  for (const char* text : {"devices:1: line skipped: has a subject in place of the site", "devices:2: has a comma",
                           "devices:3: has a comma", "devices:4: has a comma", "devices:5: has the gateway's own"})
    EXPECT_TRUE(has(checked.err, text)) << text << '\n' << checked.err;
  EXPECT_FALSE(has(checked.err, "devices:6")) << checked.err;
}

TEST(GatewayCommands, ReadGatewayTomlUnlessAnotherFileIsNamed) {
  if (std::filesystem::exists("/etc/holdfast/gateway.toml")) GTEST_SKIP() << "this host has a gateway";
  const TemporaryDirectory directory;
  const std::string absent = directory / "absent.toml", binary = holdfast_binary();
  for (const char* command : {"gateway", "fleet"}) {
    const auto error = [&](const std::string& variable, std::vector<std::string> words) {
      words.insert(words.begin(), {"/usr/bin/env", "HOLDFAST_CONFIG=" + variable, binary});
      return run_program(words).err;
    };
    EXPECT_TRUE(has(error("", {command}), "/etc/holdfast/gateway.toml")) << command;
    EXPECT_TRUE(has(error(absent, {command}), absent)) << command;
    EXPECT_TRUE(has(error("", {command, "-c", absent}), absent)) << command;
    EXPECT_TRUE(has(error("", {"-c", absent, command}), absent)) << command;
  }
}

TEST(GatewayLeafNodes, StreamOfADevice_NeverConfirmsARelayedRecord) {
  for (const auto& [hub_domain, leaf_domain] : {std::pair{"hub", "truck"}, {"", "truck"}, {"hub", ""}, {"", ""}}) {
    SCOPED_TRACE(fmt::format("domains '{}' and '{}'", hub_domain, leaf_domain));
    const int port = free_port();
    NatsServerOptions hub_options = leaf_hub_options(port), edge_options = leaf_options("truck", port);
    hub_options.domain = hub_domain;
    edge_options.domain = leaf_domain;
    const NatsServer hub(hub_options), edge(edge_options);
    JetStreamClient at_hub(hub.url());
    JetStreamClient(edge.url()).make_stream("EDGE", {"telemetry.>"});
    ASSERT_TRUE(eventually([&] { return at_hub.connection().request(kSubject, "", kPatience).ok(); }, kPatience));
    TestDevice device{"truck"};
    const auto relay = [&](const char* origin, const char* stream, const char* domain) {
      NatsTargetOptions options;
      options.nats.url = hub.url();
      options.to.stream = stream;
      options.to.domain = domain;
      options.progress_limit = 300ms;
      DueRecord record = device.records({kSubject}).at(0);
      record.envelope.origin.stream = origin;
      record.envelope.provenance = Provenance{device.site, record.first_accepted()};
      const std::vector<Delivery> window{{&record, record.key}};
      std::vector<Outcome> outcomes;
      // The short limit can expire on a busy machine.
      const auto answers = [&] {
        outcomes.clear();
        const auto report = [&](std::size_t, Outcome outcome) { outcomes.push_back(std::move(outcome)); };
        return NatsTarget(options).deliver(window, report).ok() && !has(words_of(outcomes), "no_answer");
      };
      EXPECT_TRUE(eventually(answers, kPatience));
      return words_of(outcomes);
    };
    EXPECT_EQ(relay("EDGE", "", ""), "hold_lane:wrong_stream");
    EXPECT_EQ(relay("EDGE", "EDGE", ""), "hold_lane:wrong_stream");
    EXPECT_EQ(relay("OTHER", "", ""), "hold_lane:wrong_stream");
    const auto is_accepted_by = [&](const char* domain) { return relay("EDGE", "", domain).starts_with('d'); };
    EXPECT_TRUE(*leaf_domain == '\0' || is_accepted_by(leaf_domain));
    at_hub.make_stream(kHubStream, {"telemetry.>"});
    EXPECT_TRUE(eventually([&] { return is_accepted_by(""); }, kPatience));
    EXPECT_FALSE(at_hub.read_all(kHubStream).empty());
  }
}

TEST(GatewayPermissions, DeniedSubscription_IsReported) {
  NatsServerOptions options;
  options.extra = R"(authorization { users = [{user: g, password: p, permissions: {subscribe: ["_INBOX.>"]}}] })";
  const NatsServer hub(options);
  const Office office;
  GatewayProgram gateway(office, fmt::format("nats://g:p@127.0.0.1:{}", hub.port()),
                         file_target("out", office.directory.path()));
  gateway.launch();
  EXPECT_TRUE(eventually([&] { return has(gateway.get("/ready").body, "subscribe to holdfast.gateway"); }))
      << gateway.log();
}

using GatewayCluster = testing::TestWithParam<Transport>;
HOLDFAST_OVER_BOTH_TRANSPORTS(GatewayCluster);

TEST_P(GatewayCluster, KillingGatewaysHubNodesAndTheDevice_LosesNothing) {
  const bool over_nats = GetParam() == Transport::nats;
  if (!over_nats && !why_no_nginx().empty()) GTEST_SKIP() << why_no_nginx();
  std::mt19937_64 random(test_seed());
  NatsCluster hub;
  StreamRequest stream;
  stream.name = kHubStream;
  stream.subjects = {"telemetry.>"};
  stream.duplicate_window = 10min;
  hub.make_stream(stream);
  const Office office;
  const std::vector<std::string> urls{over_nats ? hub.url() : new_gateway_url(),
                                      over_nats ? hub.url() : new_gateway_url()};
  const auto balancer =
      over_nats ? nullptr : std::make_unique<ReverseProxy>(std::vector{port_of(urls[0]), port_of(urls[1])});
  Truck truck(office, balancer ? balancer->url() : hub.url(), "truck-1", "window = 64");
  office.enroll(truck.identity.line());
  const std::string target = nats_target("hub", hub.url(), "stream = \"HUB\"");
  GatewayProgram first(office, urls[0], target), second(office, urls[1], target);
  first.start();
  second.start();
  truck.box.start();

  constexpr std::uint64_t kPerRound = 1000;
  // A lost request costs the device 15 seconds, so the short run kills the gateways and a node in the same round.
  constexpr unsigned kDevice = 1, kFirst = 2, kSecond = 4, kNode = 8;
  std::vector<unsigned> rounds{kDevice, kDevice, kFirst | kSecond | kNode};
  if (const char* is_long = std::getenv("HOLDFAST_LONG_TESTS"); is_long != nullptr && is_long == std::string("1")) {
    for (unsigned victims = 1; victims < 2 * kNode; ++victims) rounds.push_back(victims);
  }
  std::ranges::shuffle(rounds, random);
  std::uint64_t published = 0;
  for (const unsigned victims : rounds) {
    const Json name = Json::Fields{{"target", "office"}};
    truck.box.ask("target hold", name);
    truck.publish(published + 1, kPerRound);
    published += kPerRound;
    ASSERT_TRUE(taken(truck.box, published));
    const std::uint64_t kill_at = kPerRound - random() % (kPerRound / 2);
    truck.box.ask("target resume", name);
    ASSERT_TRUE(eventually([&] { return truck.count("in_custody") < kill_at; }, kPatience, 1ms));
    NatsServer& node = hub.member(random() % NatsCluster::kMembers);
    if ((victims & kFirst) != 0) first.program.kill();
    if ((victims & kSecond) != 0) second.program.kill();
    if ((victims & kNode) != 0) node.kill();
    if ((victims & kDevice) != 0) truck.box.kill9();
    if ((victims & kNode) != 0) node.start();
    if ((victims & kFirst) != 0) first.start();
    if ((victims & kSecond) != 0) second.start();
    if ((victims & kDevice) != 0) truck.box.start();
    ASSERT_TRUE(truck.drains()) << pretty_json_text(truck.box.status()) << first.log() << second.log();
  }
  EXPECT_EQ(arrivals(hub.member(0), kHubStream, published), kEachOnce);
  EXPECT_EQ(quarantine_reasons(truck.box), std::vector<std::string>{});
  EXPECT_TRUE(truck.box.audit()["balanced"].flag());
}

}  // namespace
}  // namespace holdfast
