// Runs packaging/examples/truck-fleet, and compares each of the hub's targets with what the trucks produced.
#include <fmt/format.h>
#include <gtest/gtest.h>

#include <filesystem>
#include <fstream>
#include <mutex>
#include <set>

#include "crypto/text.h"
#include "tests/integration/sync_device.h"
#include "tests/support/example_deployment.h"
#include "tests/support/net/certificates.h"
#include "tests/support/net/free_port.h"
#include "tests/support/net/http_connection.h"
#include "tests/support/pattern.h"
#include "tests/support/servers/database_server.h"
#include "tests/support/servers/http_stub.h"
#include "tests/support/web_client.h"

namespace holdfast {
namespace {

using FleetReadings = std::multiset<std::string>;  // each a site, a space and a payload

struct ExampleTruck : ExampleDeployment {
  ExampleTruck(std::string name, const std::string& hub_address, int own_port = free_port())
      : ExampleDeployment(
            "truck-fleet",
            {{"truck-01", name}, {":8080", fmt::format(":{}", own_port)}, {"hub.example:8443", hub_address}}),
        site(std::move(name)),
        port(own_port) {}

  const std::string site;
  const int port;
};

struct ExampleFleet {
  ExampleFleet() {
    database.query("CREATE USER hub PASSWORD 'long haul';\n" +
                   hub.text("schema.sql", {{"numeric(4,1)", "numeric(3,1)"}}));
    EXPECT_TRUE(exits_saying(run_program({holdfast_binary(), "gateway", "init", hub.path("/etc/holdfast"), "--spool",
                                          "--to", hub.path("/srv/archive"), "--notify", ntfy.url()}),
                             0, ""));
    hub.write("/etc/holdfast/database.password", "long haul\n");
    hub.write("/etc/holdfast/database-ca.pem", file_text(authority.ca()));
    hub.make_directory("/var/lib");
    configure_hub(2);
  }

  void configure_hub(int in_flight) const {
    const ExampleDeployment::Addresses addresses{
        {"0.0.0.0:8443", address},
        {":8481\"", fmt::format(":{}\"", web_port)},
        {"credential =", "allow_unsafe_fs = true\nkey_file ="},
        {"[web]", fmt::format("[appliance]\nstate_dir = '{}'\ntrust_clock = true\n[web]",
                              hub.path("/var/lib/holdfast-gateway"))},
        {"db.example", "127.0.0.1"},
        {"port = 5432", fmt::format("port = {}", database.port())},
        {"database = \"fleet\"", fmt::format("database = '{}'", DatabaseServer::kDatabase)},
        {"https://dispatch.example/readings", webhook.url()},
        {"notify.url\"", "notify.url\"\nafter = '1s'\noutage_after = '1s'"},
        {"in_flight = 2", fmt::format("in_flight = {}", in_flight)}};
    hub.write("/etc/holdfast/gateway.toml", hub.text("gateway.toml", addresses));
  }

  void start_hub() {
    const std::string log = hub.box().log_file();
    gateway.start({holdfast_binary(), "gateway", "--config", config}, {log, log});
    ASSERT_TRUE(eventually([&] { return web_request(web_port, "/ready").status == 200; }));
  }

  ProgramAnswer at_hub(std::vector<std::string> words) const {
    words.insert(words.begin(), holdfast_binary());
    words.insert(words.end(), {"--config", config});
    return run_program(words);
  }

  // The truck and its disk are gone afterwards.
  void drive(const std::string& site) {
    ExampleTruck truck(site, address);
    ASSERT_NO_FATAL_FAILURE(enrol(truck));
    drive(truck, 0);
  }

  void enrol(ExampleTruck& truck) const {
    truck.write("/etc/holdfast/gateway.key.pub", file_text(hub.path("/etc/holdfast/gateway.key.pub")));
    const std::string key = truck.path("/etc/holdfast/device.key");
    ASSERT_EQ(run_program({holdfast_binary(), "keygen", "--pair", key}).code, 0);
    ASSERT_TRUE(exits_saying(at_hub({"gateway", "add", key + ".pub", truck.site, "reading"}), 0, ""));
    truck.box().start();
  }

  // Twenty readings.
  void drive(ExampleTruck& truck, int first) {
    const int port = truck.port;
    const std::string& site = truck.site;
    ASSERT_TRUE(eventually([&] { return HttpConnection(port).exchange("GET /ping HTTP/1.0\r\n\r\n").status == 204; }));
    for (int odometer = first; odometer < first + 20; ++odometer) {
      const double speed = odometer == 4 ? 104.5 : 60.5 + odometer % 20;
      const std::string json = fmt::format(R"({{"odometer":{},"speed":{}}})", odometer, speed);
      ASSERT_EQ(HttpConnection(port).exchange(post_request("/reading", json)).status, 201);
      readings.insert(fmt::format("{} {}", site, json));
      const std::string row = fmt::format("{}|{}|{}\n", site, odometer, speed);
      all_rows += row;
      if (speed < 100) fitting_rows += row;
    }
    ASSERT_TRUE(exits_saying(truck.box().command({"sync"}), 0, ""));
  }

  std::string rows() const {
    return database.query("SELECT truck, odometer_km, speed_km_h FROM readings ORDER BY 1, 2");
  }

  FleetReadings archived() const {
    FleetReadings found;
    for (const auto& [name, content] : hub.files("/srv/archive")) {
      const Json record = parse_json(content).value_or(Json());
      const Bytes payload = from_base64(record["payload"].text()).value_or(Bytes());
      found.insert(fmt::format("{} {}", record["site"].text(), as_text(payload)));
    }
    return found;
  }

  FleetReadings dispatched() {
    const std::lock_guard lock(mutex);
    return at_webhook;
  }

  StubAnswer receive_slowly(const StubRequest& request) {
    const std::lock_guard lock(mutex);
    if (webhook_keys.insert(request.header("idempotency-key")).second)
      at_webhook.insert(fmt::format("{} {}", request.header("holdfast-site"), request.body));
    return {204, {}, "", std::chrono::seconds(1)};
  }

  StubAnswer receive_notification(const StubRequest& request) {
    const std::lock_guard lock(mutex);
    notifications += request.body + '\n';
    return {};
  }

  bool was_told(const std::string& text) {
    const std::lock_guard lock(mutex);
    return notifications.find(text) != std::string::npos;
  }

  FleetReadings readings;
  std::string all_rows, fitting_rows;
  std::mutex mutex;  // guards the next three
  std::string notifications;
  std::set<std::string> webhook_keys;
  FleetReadings at_webhook;
  HttpStub webhook{[this](const StubRequest& request) { return receive_slowly(request); }};
  HttpStub ntfy{[this](const StubRequest& request) { return receive_notification(request); }};
  CertificateAuthority authority;
  const CertificateAuthority::Pair tls = authority.issue("database", "IP:127.0.0.1");
  DatabaseServer database{{.tls_cert = tls.certificate, .tls_key = tls.key}};
  const std::string address = fmt::format("127.0.0.1:{}", free_port());
  const int web_port = free_port();
  ExampleDeployment hub{"truck-fleet", {}};  // only for its files
  const std::string config = hub.path("/etc/holdfast/gateway.toml");
  Program gateway;
};

TEST(TruckFleet, ThreeFaultsAreRepairedAtTheHubWhileTheTrucksAreOff_AndEachTargetGetsEveryRecord) {
  if (const std::string why = DatabaseServer::why_none(DatabaseKind::postgres); !why.empty()) GTEST_SKIP() << why;
  ExampleFleet fleet;
  ASSERT_TRUE(exits_saying(fleet.at_hub({"check"}), 0, "with a spool"));
  fleet.database.stop();
  ASSERT_NO_FATAL_FAILURE(fleet.start_hub());
  for (const char* site : {"truck-01", "truck-02", "truck-03"}) ASSERT_NO_FATAL_FAILURE(fleet.drive(site));
  EXPECT_TRUE(exits_saying(fleet.at_hub({"sync", "--target", "archive"}), 0, ""));
  EXPECT_EQ(fleet.archived(), fleet.readings);
  EXPECT_TRUE(eventually([&] {
    const Json status = parse_json(fleet.at_hub({"status", "--json"}).out).value_or(Json());
    return std::ranges::any_of(status["attention"].list(),
                               [](const Json& alert) { return alert["about"].text() == "database"; });
  }));

  EXPECT_TRUE(eventually([&] { return fleet.was_told("needs attention: target database"); }));

  fleet.configure_hub(32);
  ASSERT_TRUE(exits_saying(fleet.at_hub({"reload"}), 0, "reloaded"));
  EXPECT_TRUE(eventually([&] { return fleet.dispatched() == fleet.readings; }));

  fleet.database.start();
  ASSERT_TRUE(exits_saying(fleet.at_hub({"target", "kick", "database"}), 0, ""));
  ASSERT_TRUE(eventually([&] { return fleet.rows() == fleet.fitting_rows; })) << fleet.rows();

  fleet.database.query("ALTER TABLE readings ALTER speed_km_h TYPE numeric(4,1)");
  const ProgramAnswer synced = fleet.at_hub({"sync"});  // the rejected rows may reach the quarantine only now
  EXPECT_TRUE(synced.code == 0 || exits_saying(synced, 1, "quarantine")) << synced.out << synced.err;
  EXPECT_TRUE(exits_saying(fleet.at_hub({"quarantine", "requeue", "all"}), 0, ""));
  EXPECT_TRUE(exits_saying(fleet.at_hub({"sync"}), 0, ""));

  EXPECT_EQ(fleet.rows(), fleet.all_rows);
  EXPECT_EQ(fleet.archived(), fleet.readings);
  EXPECT_EQ(fleet.dispatched(), fleet.readings);
  EXPECT_TRUE(exits_saying(fleet.at_hub({"audit"}), 0, ""));

  const std::string whole_rows = "SELECT * FROM readings ORDER BY effect_key",
                    before = fleet.database.query(whole_rows);
  fleet.database.query("DELETE FROM readings WHERE odometer_km >= 15");  // as after a restore from a backup
  EXPECT_TRUE(exits_saying(fleet.at_hub({"replay", fleet.hub.path("/srv/archive"), "--target", "database"}), 0,
                           "sent 15 records to database; 45 already there"));
  EXPECT_EQ(fleet.database.query(whole_rows), before);
}

// Runs the commands of docs/guides/fleet/recovery.md as they stand there, with the test's paths.
struct RecoveryGuide {
  ProgramAnswer run(const std::string& line) {
    EXPECT_NE(text.find(line), std::string::npos) << "the guide lacks " << line;
    if (line == "systemctl start holdfast-gateway") fleet.start_hub();
    if (line == "systemctl stop holdfast-gateway") {
      fleet.gateway.signal(SIGTERM);
      EXPECT_EQ(fleet.gateway.wait(), 0);
    }
    if (line.starts_with("systemctl")) return {};
    const std::string command = replace_matches(line, " /(?= |srv|var)", ' ' + fleet.hub.path("/"));
    const std::string bin = std::filesystem::path(holdfast_binary()).parent_path();
    return run_program({"env", "-C", fleet.hub.box().directory(), "PATH=" + bin + ":/usr/bin:/bin",
                        "HOLDFAST_CONFIG=" + fleet.config, "sh", "-c", command});
  }
  void run_all(std::initializer_list<const char*> lines) {
    for (const char* line : lines) {
      const ProgramAnswer answer = run(line);
      ASSERT_TRUE(std::string_view(line).starts_with("systemctl") || answer.code == 0) << line << '\n' << answer.err;
    }
  }
  // Whether the check of step 3, for a time an hour ago, comes to exit with that code and text.
  testing::AssertionResult check(int code, const std::string& words) const {
    const auto ask = [&] { return exits_saying(fleet.at_hub({"fleet", "--complete", "1h"}), code, words); };
    (void)eventually(ask, kPatience, std::chrono::milliseconds(100));
    return ask();
  }

  ExampleFleet& fleet;
  const std::string text = file_text(source_dir() + "/docs/guides/fleet/recovery.md");
};

TEST(TruckFleet, RecoveryGuide_LeadsFromARestoredHubAndDatabase_ToEveryRow) {
  if (const std::string why = DatabaseServer::why_none(DatabaseKind::postgres); !why.empty()) GTEST_SKIP() << why;
  ExampleFleet fleet;
  RecoveryGuide guide{fleet};
  fleet.database.query("ALTER TABLE readings ALTER speed_km_h TYPE numeric(4,1)");
  fleet.configure_hub(32);
  ASSERT_NO_FATAL_FAILURE(fleet.start_hub());
  ExampleTruck truck("truck-01", fleet.address), stolen("truck-03", fleet.address);
  for (ExampleTruck* one : {&truck, &stolen}) ASSERT_NO_FATAL_FAILURE(fleet.enrol(*one));
  fleet.drive(truck, 0);
  ASSERT_TRUE(exits_saying(fleet.at_hub({"sync", "--target", "database"}), 0, ""));
  guide.run_all({"systemctl stop holdfast-gateway", "tar -C / -cf hub.tar etc/holdfast var/lib/holdfast-gateway",
                 "systemctl start holdfast-gateway"});

  // Twenty readings reach only the hub's archive, and twenty no target.
  guide.run_all({"holdfast gateway remove truck-03"});
  ASSERT_TRUE(exits_saying(fleet.at_hub({"target", "hold", "database"}), 0, ""));
  fleet.drive(truck, 20);
  ASSERT_TRUE(exits_saying(fleet.at_hub({"sync", "--target", "archive"}), 0, ""));
  ASSERT_TRUE(exits_saying(fleet.at_hub({"target", "hold", "archive"}), 0, ""));
  fleet.drive(truck, 40);

  guide.run_all({"systemctl stop holdfast-gateway", "mv /var/lib/holdfast-gateway /var/lib/holdfast-gateway.old",
                 "tar -C / -xf hub.tar"});
  EXPECT_TRUE(exits_saying(guide.run("holdfast gateway list"), 0, "truck-03"));
  guide.run_all({"holdfast gateway remove truck-03", "systemctl start holdfast-gateway"});
  ASSERT_EQ(HttpConnection(stolen.port).exchange(post_request("/reading", "{}")).status, 201);
  EXPECT_TRUE(exits_saying(stolen.box().command({"sync", "--timeout", "1s"}), 75, "device_unknown"));
  const auto report = [](ExampleTruck& one) { return exits_saying(one.box().command({"sync", "--report"}), 0, ""); };
  ASSERT_TRUE(exits_saying(fleet.at_hub({"target", "hold", "database"}), 0, ""));
  ASSERT_TRUE(report(truck));
  EXPECT_TRUE(guide.check(1, "unaccounted for: 40 records"));
  ASSERT_TRUE(exits_saying(fleet.at_hub({"target", "resume", "database"}), 0, ""));
  ASSERT_TRUE(guide.check(0, "1 of 1 device complete"));
  EXPECT_EQ(fleet.rows(), fleet.all_rows);
  EXPECT_EQ(fleet.archived(), fleet.readings);
  EXPECT_EQ(fleet.dispatched(), fleet.readings);

  // The database is restored. A second truck has kept nothing, so its rows must come from the archive.
  ExampleTruck plain("truck-02", fleet.address);
  const std::string without_key = replace_matches(file_text(plain.box().config_file()), "keep_delivered", "#");
  std::ofstream(plain.box().config_file()) << without_key;
  const std::string first_trucks_rows = fleet.all_rows;
  ASSERT_NO_FATAL_FAILURE(fleet.enrol(plain));
  fleet.drive(plain, 100);
  ASSERT_TRUE(exits_saying(fleet.at_hub({"sync"}), 0, ""));
  const std::string whole_rows = "SELECT * FROM readings ORDER BY effect_key",
                    before = fleet.database.query(whole_rows);
  fleet.database.query("DELETE FROM readings WHERE odometer_km >= 15");
  guide.run_all({"holdfast refill start --site '*' --target database --delivered-since 1d"});
  EXPECT_TRUE(guide.check(1, "0 of 2 devices complete"));
  ASSERT_TRUE(report(truck));
  ASSERT_TRUE(guide.check(1, "1 of 2 devices complete"));
  EXPECT_EQ(fleet.rows(), first_trucks_rows);
  EXPECT_TRUE(eventually(
      [&] { return exits_saying(guide.run("holdfast refill list"), 0, "60 of 60 sent, 15 already there"); }));
  const ProgramAnswer replayed = guide.run("holdfast replay /srv/archive --target database");
  EXPECT_TRUE(exits_saying(replayed, 0, "sent 20 records"));
  EXPECT_EQ(fleet.database.query(whole_rows), before);
  guide.run_all({"holdfast alert clear --site truck-02"});
  EXPECT_TRUE(guide.check(0, "2 of 2 devices complete"));
}

TEST(TruckFleet, ReplayOnATruck_SaysWhichRecordsTheHubKnew) {
  if (const std::string why = DatabaseServer::why_none(DatabaseKind::postgres); !why.empty()) GTEST_SKIP() << why;
  ExampleFleet fleet;
  ASSERT_NO_FATAL_FAILURE(fleet.start_hub());
  ExampleTruck truck("truck-01", fleet.address);
  ASSERT_NO_FATAL_FAILURE(fleet.enrol(truck));
  fleet.drive(truck, 0);
  ASSERT_TRUE(exits_saying(fleet.at_hub({"sync", "--target", "archive"}), 0, ""));
  const ProgramAnswer replayed = truck.box().command({"replay", fleet.hub.path("/srv/archive"), "--target", "hub"});
  EXPECT_TRUE(exits_saying(replayed, 1, "20 already there"));
  EXPECT_TRUE(exits_saying(replayed, 1, "at the hub"));
}

}  // namespace
}  // namespace holdfast
