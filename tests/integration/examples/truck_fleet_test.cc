// Runs packaging/examples/truck-fleet, and compares each of the hub's targets with what the trucks produced.
#include <fmt/format.h>
#include <gtest/gtest.h>

#include <mutex>
#include <set>

#include "crypto/text.h"
#include "tests/integration/sync_device.h"
#include "tests/support/example_deployment.h"
#include "tests/support/net/certificates.h"
#include "tests/support/net/free_port.h"
#include "tests/support/net/http_connection.h"
#include "tests/support/servers/database_server.h"
#include "tests/support/servers/http_stub.h"
#include "tests/support/web_client.h"

namespace holdfast {
namespace {

using FleetReadings = std::multiset<std::string>;  // each a site, a space and a payload

struct ExampleFleet {
  ExampleFleet() {
    database.query("CREATE USER hub PASSWORD 'long haul';\n" +
                   hub.text("schema.sql", {{"numeric(4,1)", "numeric(3,1)"}}));
    EXPECT_TRUE(exits_saying(run_program({holdfast_binary(), "gateway", "init", hub.path("/etc/holdfast"), "--spool",
                                          "--to", hub.path("/srv/archive")}),
                             0, ""));
    hub.write("/etc/holdfast/database.password", "long haul\n");
    hub.write("/etc/holdfast/database-ca.pem", file_text(authority.ca()));
    configure_hub(2);
  }

  void configure_hub(int in_flight) const {
    const ExampleDeployment::Addresses addresses{
        {"0.0.0.0:8443", address},
        {":8481\"", fmt::format(":{}\"", web_port)},
        {"credential =", "allow_unsafe_fs = true\nkey_file ="},
        {"db.example", "127.0.0.1"},
        {"port = 5432", fmt::format("port = {}", database.port())},
        {"database = \"fleet\"", fmt::format("database = '{}'", DatabaseServer::kDatabase)},
        {"https://dispatch.example/readings", webhook.url()},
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
    const int port = free_port();
    ExampleDeployment truck("truck-fleet",
                            {{"truck-01", site}, {":8080", fmt::format(":{}", port)}, {"hub.example:8443", address}});
    truck.write("/etc/holdfast/gateway.key.pub", file_text(hub.path("/etc/holdfast/gateway.key.pub")));
    const std::string key = truck.path("/etc/holdfast/device.key");
    ASSERT_EQ(run_program({holdfast_binary(), "keygen", "--pair", key}).code, 0);
    ASSERT_TRUE(exits_saying(at_hub({"gateway", "add", key + ".pub", site, "reading"}), 0, ""));
    truck.box().start();
    ASSERT_TRUE(eventually([&] { return HttpConnection(port).exchange("GET /ping HTTP/1.0\r\n\r\n").status == 204; }));
    for (int odometer = 0; odometer < 20; ++odometer) {
      const double speed = odometer == 4 ? 104.5 : 60.5 + odometer;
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

  FleetReadings readings;
  std::string all_rows, fitting_rows;
  std::mutex mutex;  // guards the next two
  std::set<std::string> webhook_keys;
  FleetReadings at_webhook;
  HttpStub webhook{[this](const StubRequest& request) { return receive_slowly(request); }};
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

  fleet.configure_hub(32);
  ASSERT_TRUE(exits_saying(fleet.at_hub({"reload"}), 0, "reloaded"));
  EXPECT_TRUE(eventually([&] { return fleet.dispatched() == fleet.readings; }));

  fleet.database.start();
  ASSERT_TRUE(exits_saying(fleet.at_hub({"target", "kick", "database"}), 0, ""));
  ASSERT_TRUE(eventually([&] { return fleet.rows() == fleet.fitting_rows; })) << fleet.rows();

  fleet.database.query("ALTER TABLE readings ALTER speed_km_h TYPE numeric(4,1)");
  EXPECT_TRUE(exits_saying(fleet.at_hub({"sync"}), 0, ""));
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

}  // namespace
}  // namespace holdfast
