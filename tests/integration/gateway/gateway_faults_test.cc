// Faults at a hub and in front of it: what the targets get, and what the gateway and a real device report.
#include <gtest/gtest.h>

#include <atomic>
#include <csignal>
#include <mutex>
#include <random>
#include <set>

#include "forwarder/targets/gateway/gateway_target.h"
#include "tests/forwarder/delivered.h"
#include "tests/integration/gateway/gateway_scene.h"
#include "tests/support/net/http_connection.h"
#include "tests/support/net/tcp_relay.h"
#include "tests/support/seed.h"
#include "tests/support/servers/http_stub.h"

namespace holdfast {
namespace {

using namespace std::chrono_literals;

constexpr const char* kEventSubject = "telemetry.event";

// An HTTP target of the hub.
class HubEndpoint {
 public:
  explicit HubEndpoint(std::string name) : name_(std::move(name)) {}

  std::string table(const std::string& more = "") const {
    return fmt::format("[[target]]\nname = '{}'\ntype = 'http'\nurl = '{}'\n{}\n", name_, stub.url(), more);
  }
  std::size_t stored() const {
    const std::lock_guard lock(mutex_);
    return keys_.size();
  }
  bool gets(std::size_t count) const {
    return eventually([&] { return stored() == count; });
  }
  bool catches_up_to(std::size_t count) const {
    // Limit: a backlog flows within a minute of the repair.
    return eventually([&] { return stored() == count; }, 1min);
  }

  std::atomic<int> status = 204;
  std::atomic<bool> fails_on_events = false;
  std::atomic<Nanoseconds> delay{0s};

 private:
  StubAnswer receive(const StubRequest& request) {
    const int code = fails_on_events && request.header("holdfast-subject") == kEventSubject ? 500 : status.load();
    const std::lock_guard lock(mutex_);
    if (code == 204) keys_.insert(request.header("idempotency-key"));
    return {code, {}, "", delay.load()};
  }

  const std::string name_;
  mutable std::mutex mutex_;
  std::set<std::string> keys_;

 public:
  HttpStub stub{[this](const StubRequest& request) { return receive(request); }};  // last, so that it stops first
};

class HubFaults : public testing::Test {
 protected:
  void start(const std::string& tables, const std::string& more_devices = "") {
    office.enroll(device.line() + more_devices);
    gateway = std::make_unique<GatewayProgram>(office, url, tables);
    gateway->start();
  }
  std::string both() const { return warehouse.table() + webhook.table(); }
  std::string routed() const { return both() + route({kEventSubject}, {"webhook"}) + route({">"}, {"warehouse"}); }

  std::string send(const TestDevice& sender, const std::vector<DueRecord>& records, BundleOrigin origin = {}) const {
    const Bytes bundle = sender.seal(office.key, records, std::move(origin));
    return sender.verdict(office.key, bundle, ask_gateway(url, sender.key.public_key().id(), bundle), records.size());
  }
  std::vector<DueRecord> readings(std::size_t count) {
    std::vector<DueRecord> records = device.records(std::vector<std::string>(count, kSubject));
    for (DueRecord& record : records) {
      record.accepted_wall_ns = system_clock().wall().since_1970.count();
      record.clock_trusted = true;
    }
    return records;
  }
  ProgramAnswer run(std::vector<std::string> words) const {
    words.insert(words.begin(), holdfast_binary());
    words.insert(words.end(), {"--config", gateway->config_file()});
    return run_program(words);
  }
  std::string page() const { return gateway->get("/").body; }
  bool page_shows(const std::string& text) const {
    return eventually([&] { return has(page(), text); }, kPatience, 100ms);
  }
  double webhook_up() const { return gateway->metric(R"(target_up{target="webhook"})"); }
  double webhook_records(const char* outcome) const {
    return gateway->metric(fmt::format(R"(target_records_total{{outcome="{}",target="webhook"}})", outcome));
  }
  double fleet_backlog() const {
    return metric_value(gateway->get("/metrics").body, "holdfast_fleet_backlog_records").value_or(-1);
  }

  const Office office;
  const std::string url = new_gateway_url();
  TestDevice device{"truck-01"};
  HubEndpoint warehouse{"warehouse"}, webhook{"webhook"};
  std::unique_ptr<GatewayProgram> gateway;
};

TEST_F(HubFaults, RepairedTarget_GetsItsBacklog_WhileAnotherIsStillDown) {
  const HubEndpoint archive("archive");
  warehouse.stub.stop();
  webhook.stub.stop();
  Truck truck(office, url, "truck-02");
  start(both() + archive.table(), truck.identity.line());
  truck.publish(1, 200);
  truck.box.start();
  ASSERT_TRUE(archive.gets(200));
  warehouse.stub.start();
  EXPECT_TRUE(warehouse.catches_up_to(200)) << warehouse.stored();
  EXPECT_EQ(truck.count("in_custody"), 200U);
  EXPECT_TRUE(page_shows("1 device waits for target webhook")) << page();
  EXPECT_FALSE(has(page(), "has not taken records")) << "the target's alert has the cause";
  EXPECT_TRUE(page_shows("lacks at least 200 records")) << page();
  const std::string status = run({"status"}).out;
  EXPECT_TRUE(has(status, "lacks at least 200 records")) << status;
}

TEST_F(HubFaults, SubjectThatKeepsFailing_DoesNotBlockTheBacklogOfAnOutage_AndRaisesAnAlert) {
  webhook.stub.stop();
  Truck truck(office, url, "truck-02");
  start(both(), truck.identity.line());
  truck.publish(1, 20, kEventSubject);
  truck.publish(21, 100);
  truck.box.start();
  ASSERT_TRUE(warehouse.gets(120));
  webhook.fails_on_events = true;
  webhook.stub.start();
  EXPECT_TRUE(webhook.catches_up_to(100)) << webhook.stored();
  EXPECT_TRUE(gateway->reaches(R"(alert{about="webhook",code="server_error"})", 1));
}

TEST_F(HubFaults, OptionalTargetThatFails_CountsItsRecordsAsDropped_AndIsNamedAfterItsRepair) {
  webhook.status = 503;
  start(warehouse.table() + webhook.table("required = false"));
  EXPECT_EQ(send(device, readings(20)), words_of(std::vector<Outcome>(20)));
  ASSERT_TRUE(eventually([&] { return webhook_records("dropped") == 20; }));
  EXPECT_EQ(webhook_records("held"), 0);
  EXPECT_FALSE(has(page(), "keep their records")) << page();

  webhook.status = 204;
  replace_file(gateway->config_file(), file_text(gateway->config_file()) + "window = 7\n");
  ASSERT_EQ(run({"reload"}).code, 0);
  send(device, readings(1));
  ASSERT_TRUE(webhook.gets(1));
  EXPECT_TRUE(has(page(), "The optional target webhook has missed records")) << page();
  gateway->program.kill();
  gateway->start();
  EXPECT_TRUE(has(page(), "20 records will not be sent to it again")) << page();
}

TEST_F(HubFaults, BacklogOfAnOptionalTarget_ThatAStopDrops_IsReportedWithoutTheService) {
  webhook.delay = 1h;
  start(warehouse.table() + webhook.table("required = false\ntimeout = '9m'"));
  EXPECT_EQ(send(device, readings(3)), words_of(std::vector<Outcome>(3)));
  gateway->program.signal(SIGTERM);
  ASSERT_EQ(gateway->program.wait(kPatience), 0);
  const std::string status = run({"status", "--json"}).out;
  EXPECT_TRUE(has(status, "3 records will not be sent to it again")) << status;
}

TEST_F(HubFaults, LoneRecordOfAFailingTarget_IsNotBlamed_WhileAnotherTargetAcceptsRecords) {
  webhook.status = 503;
  Truck truck(office, url, "truck-02");
  start(routed(), truck.identity.line());
  truck.publish(1, 1, kEventSubject);
  truck.box.start();
  for (std::uint64_t round = 1; round <= 10; ++round) {
    const int attempts = webhook.stub.requests();
    truck.publish(1 + round, 1);
    ASSERT_TRUE(warehouse.gets(round));
    const auto has_retried = [&] {
      truck.box.ask("target kick", Json::Fields{{"target", "office"}});
      return webhook.stub.requests() > attempts;
    };
    ASSERT_TRUE(eventually(has_retried, kPatience, 100ms));
    const std::string status = pretty_json_text(truck.box.status());
    ASSERT_FALSE(has(status, "spool discard") || has(status, "accepts others")) << status;
  }
  EXPECT_EQ(webhook_up(), 0);
}

TEST_F(HubFaults, HungTarget_IsNamedBeforeItsTimeout) {
  webhook.delay = 1h;
  start(warehouse.table() + webhook.table("timeout = '9m'"));
  EXPECT_EQ(send(device, readings(1)), "retry:no_answer");
  ASSERT_TRUE(page_shows("1 device waits for target webhook")) << page();
  EXPECT_TRUE(has(page(), "Target webhook: no response") && !has(page(), "has not taken records")) << page();
  const ProgramAnswer status = run({"status"});
  EXPECT_EQ(status.code, 1);
  EXPECT_TRUE(has(status.out, "webhook: no response") && !has(status.out, "kick")) << status.out;
}

TEST_F(HubFaults, TargetsThatRejectOrForbidEverything_AreNamedAndDown_UntilTheyAcceptARecord) {
  webhook.status = 400;
  warehouse.status = 403;
  start(both());
  send(device, readings(3));
  ASSERT_TRUE(gateway->reaches(R"(target_up{target="webhook"})", 0));
  ASSERT_TRUE(gateway->reaches(R"(target_up{target="warehouse"})", 0));
  EXPECT_TRUE(has(page(), "Target webhook: a record was rejected and none accepted since (HTTP 400)")) << page();
  webhook.status = warehouse.status = 204;
  EXPECT_EQ(send(device, readings(1)), "delivered");
  EXPECT_EQ(webhook_up(), 1);
  EXPECT_EQ(run({"status"}).code, 0);
}

TEST_F(HubFaults, RepairedTarget_IsHealthy_AlthoughTheDeviceThatSawItFailIsGone) {
  TestDevice retired{"retired"};
  webhook.status = 503;
  start(both(), retired.line());
  send(retired, retired.records({"own.a", "own.b"}));
  EXPECT_EQ(run({"status"}).code, 1);
  webhook.status = 204;
  ASSERT_EQ(run({"gateway", "remove", "retired"}).code, 0);
  EXPECT_EQ(send(device, readings(1)), "delivered");
  EXPECT_EQ(run({"status"}).code, 0);
  EXPECT_TRUE(page_shows("All is well")) << page();
}

TEST_F(HubFaults, FleetView_ShowsABacklogThatFollowsAReport_AndEndsAtZero) {
  TcpRelay link(port_of(url));
  link.slow_down(16'000);  // so the backlog takes about ten seconds
  Truck truck(office, fmt::format("http://127.0.0.1:{}", link.port()), "truck-02", "compress = false\nwindow = 64");
  start(warehouse.table(), truck.identity.line());
  truck.publish(1, 1);
  truck.box.start();
  ASSERT_TRUE(warehouse.gets(1));
  truck.publish(2, 2000);
  ASSERT_TRUE(eventually([&] { return fleet_backlog() > 100 || warehouse.stored() == 2001; }, kPatience, 50ms));
  EXPECT_LT(warehouse.stored(), 2001U) << "the backlog was never shown";
  ASSERT_TRUE(warehouse.gets(2001));
  // Limit: the count is at most so old.
  EXPECT_TRUE(eventually([&] { return fleet_backlog() == 0; }, 15s, 50ms)) << fleet_backlog();
}

TEST_F(HubFaults, Remove_TellsTheKeysOfASiteApart_AndPrintsWhatIsStrandedAndHowToUndoIt) {
  const TestDevice replacement{device.site};
  start(both(), replacement.line());
  BundleOrigin origin;
  DeviceHealth& health = origin.health.emplace();
  health.backlog_records = 20;
  health.quarantined = 3;
  send(device, {}, origin);
  ASSERT_TRUE(eventually([&] { return fleet_backlog() == 20; }));
  const std::string old_key = device.key.public_key().fingerprint().substr(0, 16);
  for (const std::string& view : {page(), run({"fleet"}).out})
    EXPECT_TRUE(has(view, "truck-01 (" + old_key + ')')) << view;

  const ProgramAnswer removed = run({"gateway", "remove", old_key});
  ASSERT_TRUE(has(removed.out, "20 queued and 3 quarantined")) << removed.out << removed.err;
  EXPECT_FALSE(has(run({"fleet"}).out, "truck-01 ("));
  EXPECT_TRUE(gateway->reaches("enrolled_keys", 1));
  const std::string arguments = removed.out.substr(removed.out.find(" gateway add "));
  EXPECT_EQ(run_program({"sh", "-c", "\"$0\"" + arguments, holdfast_binary()}).code, 0) << arguments;
  EXPECT_TRUE(gateway->reaches("enrolled_keys", 2));
}

TEST_F(HubFaults, RemovedKey_IsMarkedAmongTheClaims_AlsoWithoutAToken) {
  Truck truck(office, url, "truck-02");
  start(both(), truck.identity.line());
  EXPECT_TRUE(has(run({"gateway", "remove", "truck-02"}).out, "not known whether it still holds records"));
  ASSERT_TRUE(gateway->reaches("enrolled_keys", 1));
  truck.box.start();
  ASSERT_TRUE(page_shows("1 device asks"));
  EXPECT_TRUE(has(run({"gateway", "pending"}).out, "removed earlier"));
}

TEST_F(HubFaults, FaultOfTheFleetStore_IsLoggedOnce) {
  replace_file(office.directory / "other", "not a fleet file\n");
  GatewayProgram broken(office, url, both(), "fleet_file = 'other'\n");
  broken.start();
  ASSERT_TRUE(eventually([&] { return has(broken.log(), "alert raised code=fleet_file"); }));
  const std::string log = broken.log();
  EXPECT_EQ(log.find("code=fleet_file"), log.rfind("code=fleet_file")) << log;
}

// The parameter says whether the gateway has a spool.
class HubInEachMode : public HubFaults, public testing::WithParamInterface<bool> {
 protected:
  HubInEachMode() { EXPECT_EQ(run_program({holdfast_binary(), "keygen", office.directory / "spool.key"}).code, 0); }

  std::string mode_tables() const {
    if (!GetParam()) return "";
    return fmt::format(
        "[appliance]\nstate_dir = '{}'\n[spool]\nkey_file = '{}'\nallow_unsafe_fs = true\n"
        "min_free_bytes = '1MiB'\nmin_free_inodes = '0%'\n",
        office.directory / "state", office.directory / "spool.key");
  }
  std::vector<DueRecord> incompressible(std::size_t count, std::size_t bytes) {
    std::vector<DueRecord> records = readings(count);
    for (DueRecord& record : records) {
      record.priority = kNormalPriority;
      record.envelope.payload.resize(bytes);
      std::ranges::generate(record.envelope.payload, [this] { return static_cast<std::uint8_t>(random_()); });
    }
    return records;
  }

 private:
  std::mt19937_64 random_{test_seed()};
};
INSTANTIATE_TEST_SUITE_P(Modes, HubInEachMode, testing::Bool(),
                         [](const auto& mode) { return mode.param ? "Spool" : "Stateless"; });

TEST_P(HubInEachMode, Check_AdvisesASpool_OnlyForSeveralRequiredTargetsWithoutOne) {
  for (const bool is_required : {true, false}) {
    gateway = std::make_unique<GatewayProgram>(
        office, url, warehouse.table() + webhook.table(is_required ? "" : "required = false") + mode_tables());
    const ProgramAnswer checked = run({"check"});
    EXPECT_EQ(checked.code, 0) << checked.err;
    EXPECT_EQ(has(checked.err, "add [spool]"), is_required && !GetParam()) << checked.err;
  }
}

TEST_P(HubInEachMode, RecordWhoseRequestAProxyEnded_IsDeliveredOnce) {
  webhook.delay = 4s;
  start(webhook.table() + mode_tables());
  const std::vector<DueRecord> early = readings(1), late = readings(1);
  {
    const HttpConnection abandoned(port_of(url));
    const Bytes bundle = device.seal(office.key, {early[0], late[0]});
    ASSERT_TRUE(abandoned.send(post_request(bundle_path(device.key.public_key().id()), as_text(bundle))));
    ASSERT_TRUE(eventually([&] { return webhook.stored() > 0; }));
  }
  EXPECT_EQ(send(device, early), "delivered") << "it joins the delivery";
  ASSERT_TRUE(eventually([&] { return webhook_records("delivered") >= 2; }));
  EXPECT_EQ(send(device, late), "delivered") << "it takes the outcome";
  EXPECT_EQ(webhook.stub.requests(), 2);
}

TEST_P(HubInEachMode, FirewallThatForbidsLargeBodies_GetsSmallerBundlesAndParts) {
  start(warehouse.table() + mode_tables());
  std::atomic<int> forbidden = 0;
  const HttpStub firewall([&](const StubRequest& request) -> StubAnswer {
    if (request.body.size() <= 8192)
      return {200, {}, HttpConnection(port_of(url)).exchange(post_request(request.path, request.body)).body};
    ++forbidden;
    return {403, {}, "blocked"};
  });
  write_key_pair(office.directory / "device.key", device.key);
  GatewayTargetOptions options;
  options.site = device.site;
  options.http = HttpGatewayOptions{firewall.url("")};
  options.bundles.key_file = office.directory / "device.key";
  options.bundles.gateway_key = office.directory / "office.key.pub";

  // Half of the second size is less than a part.
  for (const std::size_t bytes : {12'000U, 8'200U}) {
    GatewayTarget fresh(options);
    EXPECT_EQ(deliver(fresh, incompressible(1, bytes)).count(OutcomeKind::delivered), 1U) << bytes;
  }
  GatewayTarget target(options);
  EXPECT_EQ(deliver(target, incompressible(300, 300)).count(OutcomeKind::delivered), 300U);
  EXPECT_LE(forbidden, 10);
  EXPECT_TRUE(warehouse.gets(302));
}

}  // namespace
}  // namespace holdfast
