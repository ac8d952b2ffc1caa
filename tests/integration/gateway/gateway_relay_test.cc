// A real gateway whose targets fail or change, and the commands that operate it.
#include <gtest/gtest.h>

#include <csignal>
#include <future>

#include "tests/integration/gateway/gateway_scene.h"
#include "tests/support/pattern.h"
#include "tests/support/servers/http_stub.h"

namespace holdfast {
namespace {

using namespace std::chrono_literals;

constexpr const char* kAlarm = "telemetry.alarm";
constexpr const char* kAlarmsFirst =
    "order = \"priority\"\n[[route]]\nsubjects = [\"telemetry.alarm\"]\ntargets = [\"office\"]\npriority = \"urgent\"\n"
    "[[route]]\nsubjects = [\">\"]\ntargets = [\"office\"]\n";

// An HTTP endpoint that counts what it stores. It never responds to the subject `stuck`.
class Receiver {
 public:
  std::string table(const std::string& name, const std::string& more = "") const {
    return fmt::format("[[target]]\nname = \"{}\"\ntype = \"http\"\nurl = \"{}\"\n{}\n", name, stub.url(), more);
  }
  std::size_t distinct() const {
    const std::lock_guard lock(mutex_);
    return std::set<std::string>(keys_.begin(), keys_.end()).size();
  }
  std::size_t stored() const {
    const std::lock_guard lock(mutex_);
    return keys_.size();
  }
  bool gets(std::size_t count, Nanoseconds limit = kPatience) const {
    return eventually([&] { return distinct() == count; }, limit);
  }

  std::atomic<bool> is_silent = false, is_failing = false, refuses_login = false;

 private:
  StubAnswer receive(const StubRequest& request) {
    if (is_silent || request.header("holdfast-subject") == "stuck") return {204, {}, "", {}, Manner::hang};
    if (refuses_login) return {401, {}, ""};
    if (is_failing) return {503, {}, ""};
    const std::lock_guard lock(mutex_);
    keys_.push_back(request.header("idempotency-key"));
    return {};
  }

  mutable std::mutex mutex_;
  std::vector<std::string> keys_;

 public:
  HttpStub stub{[this](const StubRequest& request) { return receive(request); }};  // last, so that it stops first
};

std::string send_records(const Office& office, const std::string& url, const TestDevice& device,
                         const std::vector<DueRecord>& records) {
  const Bytes bundle = device.seal(office.key, records);
  return device.verdict(office.key, bundle, ask_gateway(url, device.key.public_key().id(), bundle), records.size());
}

using GatewayRelay = GatewayFixture;
HOLDFAST_OVER_BOTH_TRANSPORTS(GatewayRelay);

TEST_P(GatewayRelay, WithOneOfTwoRequiredTargetsDown_TheOtherGetsEachRecordOnce_AndNothingIsSettled) {
  Receiver healthy, down;
  down.stub.stop();
  GatewayProgram both(office, url, healthy.table("healthy") + down.table("down"));
  Truck truck(office, url, "truck-1", kAlarmsFirst);
  office.enroll(truck.identity.line());
  both.start();
  truck.publish(1, 200);
  truck.box.start();
  ASSERT_TRUE(healthy.gets(200, 30s)) << healthy.distinct() << pretty_json_text(truck.box.status());
  for (std::uint64_t round = 1; round <= 4; ++round) {
    truck.publish(1000 + round, 1);
    truck.publish(2000 + round, 1, kAlarm);
    ASSERT_TRUE(healthy.gets(200 + 2 * round, 10s)) << round;
  }
  EXPECT_EQ(truck.count("in_custody"), 208u);
  EXPECT_LE(both.metric("records_total"), 208 + 10) << "a few tests, and no second upload of the rest";
  const auto status = [&] { return pretty_json_text(truck.box.status()); };
  EXPECT_TRUE(eventually([&] { return has(status(), "partly delivered; waiting for down"); })) << status();

  down.stub.start();
  ASSERT_TRUE(truck.drains());
  EXPECT_EQ(down.distinct(), 208u);
  EXPECT_EQ(healthy.stored(), 208u);
}

TEST_P(GatewayRelay, ServerErrorsOfOneRoutesTarget_HoldOnlyItsSubjects_AndTheDeviceNamesIt) {
  Receiver photos, api;
  api.is_failing = true;
  GatewayProgram split(
      office, url,
      photos.table("photos") + api.table("api") + route({"telemetry.photo"}, {"photos"}) + route({">"}, {"api"}));
  Truck truck(office, url, "truck-1", kAlarmsFirst);
  office.enroll(truck.identity.line());
  split.start();
  truck.box.start();
  std::uint64_t readings = 0;
  const auto status = [&] { return pretty_json_text(truck.box.status()); };
  for (std::size_t round = 1; round <= 3; ++round) {
    for (const char* subject : {"telemetry.a", "telemetry.b", "telemetry.c", kAlarm})
      truck.publish(++readings, 1, subject);
    JetStreamClient(truck.edge.url()).publish("telemetry.photo", std::string(30'000, 'x'));
    ASSERT_TRUE(photos.gets(round, 30s)) << status();
  }
  EXPECT_TRUE(eventually([&] { return has(status(), "at the gateway's target api: HTTP 503"); }, kPatience))
      << status();

  api.is_failing = false;
  ASSERT_TRUE(truck.drains());
  EXPECT_EQ(api.distinct(), readings);
}

TEST_P(GatewayRelay, UrgentRecord_PassesUnansweredRecordsOfOtherDevices_EvenIfTheyFillTheWindow) {
  Receiver receiver;
  GatewayProgram narrow(office, url, receiver.table("api", "window = 2"));
  TestDevice first{"first"}, second{"second"}, alarmed{"alarmed"};
  office.enroll(first.line() + second.line() + alarmed.line());
  narrow.start();
  std::vector<std::future<std::string>> stuck;
  stuck.reserve(2);
  for (TestDevice* device : {&first, &second}) {
    std::vector<DueRecord> records = device->records({"stuck"});
    records[0].priority = kNormalPriority;
    stuck.push_back(
        std::async(std::launch::async, [&, device, records] { return send_records(office, url, *device, records); }));
  }
  EXPECT_TRUE(eventually([&] { return receiver.stub.requests() == 2; }, kPatience));
  EXPECT_EQ(send_records(office, url, alarmed, alarmed.records({kAlarm})), "delivered");
  for (const auto& open : stuck) EXPECT_EQ(open.wait_for(0s), std::future_status::timeout);
  receiver.stub.stop();
}

TEST_P(GatewayRelay, WhileTheTargetIsDown_ADeviceOnlyProbes_AndShowsTheCause) {
  Receiver receiver;
  receiver.stub.stop();
  GatewayProgram single(office, url, receiver.table("api"));
  Truck truck(office, url, "truck-1");
  const TestDevice idle{"idle"};
  office.enroll(truck.identity.line() + idle.line());
  single.start();
  JetStreamClient(truck.edge.url()).publish(kSubject, std::string(3000, 'x'));
  truck.box.start();
  ASSERT_TRUE(single.reaches(R"(target_records_total{outcome="held",target="api"})", 1));
  for (std::uint64_t failures = 2; failures < 8; ++failures) {
    const auto has_failed_again = [&] {
      truck.box.ask("target kick", Json::Fields{{"target", "office"}});
      return truck.box.target("office")["failed_tries"].count() >= failures;
    };
    // Limit: the retry must come within it.
    ASSERT_TRUE(eventually(has_failed_again, 30s, 50ms)) << pretty_json_text(truck.box.target("office"));
  }
  EXPECT_LE(single.metric("records_total"), 2) << "the first kick may precede the gateway's own probe";
  const std::string shown = pretty_json_text(truck.box.status());
  EXPECT_TRUE(has(shown, "at the gateway's target api") && !has(shown, "gateway_busy")) << shown;
  EXPECT_EQ(send_records(office, url, idle, {}), "") << "the heartbeat of a device that has nothing to send";

  receiver.stub.start();
  EXPECT_TRUE(truck.drains());
}

// The alert that contains the text; null if there is none.
Json alert_with(const Json& status, const std::string& text) {
  for (const Json& alert : status["attention"].list()) {
    if (has(alert["text"].text(), text)) return alert;
  }
  return {};
}

using GatewayWithTwoFaults = testing::TestWithParam<std::string>;
INSTANTIATE_TEST_SUITE_P(Targets, GatewayWithTwoFaults, testing::Values("routed", "unrouted", "beside_a_working_one"),
                         [](const auto& one) { return one.param; });

TEST_P(GatewayWithTwoFaults, DeviceNamesEachTargetWithItsCauseAndBacklog_ThroughRetriesAndReloads) {
  const Office office;
  const std::string url = new_gateway_url();
  const bool is_routed = GetParam() == "routed";
  Receiver warehouse, webhook, archive;
  warehouse.stub.stop();
  webhook.refuses_login = true;
  std::string tables = warehouse.table("warehouse") + webhook.table("webhook");
  if (is_routed) tables += route({"telemetry.event"}, {"webhook"}) + route({">"}, {"warehouse"});
  if (GetParam() == "beside_a_working_one") tables += archive.table("archive");
  GatewayProgram gateway(office, url, tables);
  Truck truck(office, url, "truck-1");
  office.enroll(truck.identity.line());
  gateway.start();
  truck.publish(1, 20);
  truck.publish(21, 5, "telemetry.event");
  truck.box.start();

  Json status;
  const auto names = [&](const std::string& cause, int records, const std::string& severity) {
    const Json alert = alert_with(status, cause);
    return alert["text"].text().starts_with("target office: the fault is at the hub, and nothing needs doing") &&
           has(alert["text"].text(), fmt::format(". {} records are safe", records)) &&
           alert["severity"].text() == severity;
  };
  const auto names_warehouse = [&] {
    status = truck.box.status();
    return names("target warehouse fails: connection failed or lost (unreachable)", is_routed ? 20 : 25, "waiting");
  };
  const auto names_both = [&] {
    return names_warehouse() &&
           names("target webhook fails: HTTP 401, authentication failed", is_routed ? 5 : 25, "attention") &&
           status["targets"].list().at(0)["code"].text() == "credentials_refused";
  };
  const auto kick = [&] { truck.box.ask("target kick", Json::Fields{{"target", "office"}}); };
  ASSERT_TRUE(eventually(names_both)) << pretty_json_text(status);
  for (int round = 1; round <= 30; ++round) {
    kick();
    if (round % 10 == 5) truck.box.ask("reload");
    ASSERT_TRUE(names_both()) << round << pretty_json_text(status);
  }

  webhook.refuses_login = false;
  const auto names_only_warehouse = [&] {
    kick();
    return names_warehouse() && alert_with(status, "webhook").is_null();
  };
  EXPECT_TRUE(eventually(names_only_warehouse, kPatience, 100ms)) << pretty_json_text(status);
  warehouse.stub.start();
  EXPECT_TRUE(truck.drains());
}

TEST(GatewayFaultAndReload, UnchangedTargetKeepsItsFailureAndItsStart_OnTheDeviceAndAtTheGateway) {
  const Office office;
  const std::string url = new_gateway_url();
  Receiver api;
  api.is_failing = true;
  GatewayProgram gateway(office, url, api.table("api"));
  Truck truck(office, url, "truck-1");
  office.enroll(truck.identity.line());
  gateway.start();
  truck.publish(1, 20);
  truck.box.start();
  const auto failing_for = [&] {
    const Json target = truck.box.target("office");
    if (target["code"].text() != "server_error") return 0.0;
    return std::min(target["state_for_s"].number(), target["causes"].list().at(0)["for_s"].number());
  };
  ASSERT_TRUE(eventually([&] { return failing_for() >= 2; }));
  for (int round = 0; round < 3; ++round) {
    const double before = failing_for();
    const auto requests = api.stub.requests();
    truck.box.ask("reload");
    ASSERT_TRUE(eventually([&] { return failing_for() < before || api.stub.requests() > requests; }));
    ASSERT_GE(failing_for(), before) << pretty_json_text(truck.box.status());
  }

  // A paused device makes no attempt that could raise the gateway's alert again.
  truck.box.ask("target hold", Json::Fields{{"target", "office"}});
  const std::string counter = R"(target_records_total{outcome="held",target="api"})";
  const double held = gateway.metric(counter);
  ASSERT_GT(held, 0);
  ASSERT_EQ(run_program({holdfast_binary(), "reload", "--config", gateway.config_file()}).code, 0);
  EXPECT_TRUE(has(gateway.get("/").body, "HTTP 503"));
  EXPECT_GE(gateway.metric(counter), held);

  truck.box.ask("reload");
  EXPECT_EQ(truck.box.target("office")["code"].text(), "server_error");
  truck.box.configure(truck.setup(url, "truck-1", "window = 7"));
  truck.box.ask("reload");
  EXPECT_EQ(truck.box.target("office")["code"].text(), "") << "a changed target starts anew";
}

TEST(GatewaySilentTarget, DoesNotKeepReadingsFromTheOtherRequiredTarget) {
  const Office office;
  const std::string url = new_gateway_url();
  Receiver healthy, silent;
  silent.is_silent = true;
  GatewayProgram both(office, url, healthy.table("healthy") + silent.table("silent", "timeout = \"2m\""));
  Truck truck(office, url, "truck-1", "compress = false");
  office.enroll(truck.identity.line());
  both.start();
  truck.publish(1, 100);
  truck.box.start();
  ASSERT_TRUE(healthy.gets(100, 50s)) << healthy.distinct();
  EXPECT_EQ(truck.count("delivered"), 0u);

  silent.is_silent = false;
  silent.stub.stop();
  silent.stub.start();
  ASSERT_TRUE(truck.drains());
  EXPECT_EQ(silent.distinct(), 100u);
  EXPECT_EQ(healthy.stored(), 100u);
}

class GatewayControlTest : public testing::Test {
 protected:
  void SetUp() override { office.enroll(device.line()); }

  static ProgramAnswer run(const GatewayProgram& gateway, std::vector<std::string> words) {
    words.insert(words.begin(), holdfast_binary());
    words.insert(words.end(), {"--config", gateway.config_file()});
    return run_program(words);
  }
  static Json status_of(const GatewayProgram& gateway) {
    return parse_json(run(gateway, {"status", "--json"}).out).value_or(Json());
  }
  static void edit(const GatewayProgram& gateway, const std::string& pattern, const std::string& replacement) {
    const std::string text = file_text(gateway.config_file());
    replace_file(gateway.config_file(), replace_matches(text, pattern, replacement));
  }
  std::string send(const std::string& subject) {
    std::vector<DueRecord> records = device.records({subject});
    records[0].accepted_wall_ns = system_clock().wall().since_1970.count();
    records[0].clock_trusted = true;
    return send_records(office, url, device, records);
  }

  const Office office;
  const std::string url = new_gateway_url();
  TestDevice device{"truck-07"};
};

TEST_F(GatewayControlTest, StatusAndTargetList_HaveTheExitCodesOfADevice) {
  Receiver receiver;
  GatewayProgram gateway(office, url, receiver.table("api"));
  ProgramAnswer answer = run(gateway, {"status"});
  EXPECT_EQ(answer.code, 75);
  EXPECT_TRUE(has(answer.out, "NOT RUNNING")) << answer.out << answer.err;
  EXPECT_TRUE(has(run(gateway, {"target", "list"}).out, "stopped"));
  EXPECT_EQ(run(gateway, {"reload"}).code, 75);

  gateway.start();
  ASSERT_EQ(send("a"), "delivered");
  answer = run(gateway, {"status"});
  EXPECT_EQ(answer.code, 0);
  EXPECT_TRUE(has(answer.out, ": OK\n") && has(answer.out, "delivered 1")) << answer.out << answer.err;
  answer = run(gateway, {"target", "list"});
  EXPECT_TRUE(has_match(answer.out, "api +http +yes +idle +0")) << answer.out << answer.err;

  receiver.stub.stop();
  ASSERT_NE(send("b"), "delivered");
  ASSERT_NE(send("c"), "delivered");
  EXPECT_TRUE(eventually([&] { return run(gateway, {"status"}).code == 1; }));
  const Json status = status_of(gateway);
  EXPECT_TRUE(status["on_hold"].flag());
  EXPECT_EQ(status["targets"].list().at(0)["health"].text(), "waiting");
  EXPECT_TRUE(has(status["attention"].list().at(0)["text"].text(), "target api: ")) << pretty_json_text(status);

  gateway.program.signal(SIGTERM);
  EXPECT_EQ(gateway.program.wait(kPatience), 0);
  EXPECT_FALSE(std::filesystem::exists(gateway.config_file() + ".sock"));
}

TEST_F(GatewayControlTest, RefusedLoginAtATarget_NamesItsFile) {
  Receiver receiver;
  receiver.refuses_login = true;
  const std::string file = office.directory / "api.token";
  replace_file(file, "hush-hush\n");
  GatewayProgram gateway(office, url, receiver.table("api", "bearer_file = \"api.token\""));
  gateway.start();
  ASSERT_NE(send("a"), "delivered");
  EXPECT_TRUE(eventually([&] { return !alert_with(status_of(gateway), "(the login is in " + file + ')').is_null(); }))
      << pretty_json_text(status_of(gateway));
  EXPECT_FALSE(has(pretty_json_text(status_of(gateway)) + gateway.log(), "hush-hush"));
}

TEST_F(GatewayControlTest, RefusedLoginAtItsNatsServer_NamesItsFile) {
  const NatsServer closed({.extra = "authorization { token: other }"});
  const std::string file = office.directory / "nats.token";
  replace_file(file, "hush-hush\n");
  const Receiver receiver;
  GatewayProgram gateway(office, closed.url(), receiver.table("api"), "token_file = \"nats.token\"\n");
  gateway.launch();
  EXPECT_TRUE(eventually([&] { return has(pretty_json_text(status_of(gateway)), "(the login is in " + file + ')'); }))
      << pretty_json_text(status_of(gateway));
}

TEST_F(GatewayControlTest, Reload_AppliesTargetsAndRoutes_KeepsTheOldOnesAfterAnError_AndNamesWhatNeedsARestart) {
  Receiver first, second;
  GatewayProgram gateway(office, url, first.table("first") + route({"a"}, {"first"}));
  gateway.start();
  ASSERT_EQ(send("a"), "delivered");
  ASSERT_EQ(send("b"), "hold_lane:gateway_no_route");

  const std::string before = file_text(gateway.config_file());
  const std::string after = before + second.table("second") + route({"b"}, {"second"});
  for (const std::string& broken : {after + route({"c"}, {"typo"}), after + "site = \"unclosed\n", std::string(),
                                    replace_matches(after, "office.key", "absent.key")}) {
    replace_file(gateway.config_file(), broken);
    const ProgramAnswer refused = run(gateway, {"reload"});
    EXPECT_EQ(refused.code, 2) << broken;
    EXPECT_TRUE(has(refused.err, "keeps its previous configuration")) << refused.err;
    EXPECT_TRUE(has(pretty_json_text(status_of(gateway)), "config_changed"));
    EXPECT_EQ(send("b"), "hold_lane:gateway_no_route");
  }

  replace_file(gateway.config_file(), after);
  EXPECT_EQ(run(gateway, {"reload"}).out, gateway.config_file() + ": reloaded\n");
  EXPECT_EQ(send("b"), "delivered");
  EXPECT_EQ(second.stored(), 1u);
  EXPECT_EQ(status_of(gateway)["targets"].list().at(0)["delivered"].count(), 1u) << "it was not restarted";
  EXPECT_FALSE(has(pretty_json_text(status_of(gateway)), "config_changed"));

  edit(gateway, first.stub.url(), second.stub.url());
  edit(gateway, "devices = ", "answer_within = \"20s\"\ndevices = ");
  gateway.program.signal(SIGHUP);
  ASSERT_TRUE(eventually([&] { return has(pretty_json_text(status_of(gateway)), "a reload cannot apply"); }))
      << gateway.log();
  EXPECT_EQ(send("a"), "delivered");
  EXPECT_EQ(first.stored(), 1u);
  EXPECT_EQ(second.stored(), 2u);
  const ProgramAnswer again = run(gateway, {"reload"});
  EXPECT_EQ(again.code, 0);
  EXPECT_TRUE(has(again.out, "restart the gateway to apply gateway.answer_within\n")) << again.out;
}

TEST_F(GatewayControlTest, Reload_ContinuesTheSameArchive_WhoseLinesHaveTheDevicesSite) {
  const TemporaryDirectory out;
  GatewayProgram gateway(office, url, file_target("out", out.path(), "format = \"ndjson\"\nrotate_after = \"1h\""));
  gateway.start();
  const std::vector<DueRecord> records = device.records({"a"});
  ASSERT_EQ(send_records(office, url, device, records), "delivered");
  edit(gateway, "\"1h\"", "\"2h\"");
  ASSERT_EQ(run(gateway, {"reload"}).code, 0);
  ASSERT_EQ(send_records(office, url, device, records), "delivered");
  ASSERT_EQ(send("a"), "delivered");
  std::string lines;
  for (const auto& entry : std::filesystem::directory_iterator(out.path())) {
    if (entry.path().extension() == ".ndjson") lines += file_text(entry.path());
  }
  EXPECT_EQ(std::ranges::count(lines, '\n'), 2) << lines;
  EXPECT_TRUE(has(lines, R"(,"site":"truck-07","spool_sequence":1,)")) << lines;
}

TEST_F(GatewayControlTest, GatewaysOnOneHost_HaveTheirOwnSockets_AndOneWhoseSocketIsTakenStillWorks) {
  const Receiver receiver;
  const std::string shared = fmt::format("[control]\nsocket = \"{}\"\n", office.directory / "shared.sock");
  GatewayProgram plain(office, new_gateway_url(), receiver.table("plain"));
  GatewayProgram owner(office, new_gateway_url(), receiver.table("owner") + shared);
  GatewayProgram late(office, url, receiver.table("late") + shared);
  for (GatewayProgram* gateway : {&plain, &owner, &late}) gateway->start();
  const auto answerer = [](const GatewayProgram& gateway) {
    const Json status = status_of(gateway);
    return status["running"].flag() ? status["targets"].list().at(0)["name"].text() : "nobody";
  };
  EXPECT_EQ(answerer(plain), "plain");
  EXPECT_EQ(answerer(owner), "owner");
  EXPECT_EQ(send("a"), "delivered");
  EXPECT_TRUE(has(late.log(), "no control socket")) << late.log();
  owner.program.kill();
  EXPECT_TRUE(eventually([&] { return answerer(late) == "late"; }));
}

}  // namespace
}  // namespace holdfast
