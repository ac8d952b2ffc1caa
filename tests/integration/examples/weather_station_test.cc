// Runs packaging/examples/weather-station, and compares the destinations with what the sensors produced.
#include <fmt/format.h>
#include <gtest/gtest.h>

#include <future>
#include <mutex>
#include <random>
#include <sstream>

#include "tests/integration/gateway/custody_scene.h"
#include "tests/integration/sync_device.h"
#include "tests/support/device_clock.h"
#include "tests/support/example_deployment.h"
#include "tests/support/net/certificates.h"
#include "tests/support/net/free_port.h"
#include "tests/support/net/http_connection.h"
#include "tests/support/net/tcp_relay.h"
#include "tests/support/pattern.h"
#include "tests/support/seed.h"
#include "tests/support/servers/database_server.h"
#include "tests/support/servers/http_stub.h"

namespace holdfast {
namespace {

double true_seconds() {
  return std::chrono::duration<double>(std::chrono::system_clock::now().time_since_epoch()).count();
}

struct StationReading {
  std::string row;
  double posted_at = 0, confirmed_at = 0;
  int wake_up = 0;
};

struct ExampleStation {
  ExampleStation() {
    database.query("CREATE USER station PASSWORD 'north wind';\n" + example.text("schema.sql"));
    example.write("/etc/holdfast/database.password", "north wind\n");
    example.write("/etc/holdfast/database-ca.pem", file_text(authority.ca()));
    example.write("/etc/holdfast/notify.url", owner.url("/station"));
    example.write("/etc/holdfast/heartbeat.url", owner.url("/heartbeat"));
    example.make_directory("/srv/camera");
    example.make_directory("/srv/photos");
  }

  // Cuts the power, boots in 1970 with the link down, and takes readings and photos.
  void wake() {
    box.kill9();
    modem.refuse(true);
    clock.boot();
    ++wake_ups;
    take_photo();
    box.launch(clock.environment());
    ASSERT_TRUE(eventually([this] {
      return !box.running() || HttpConnection(port).exchange("GET /ping HTTP/1.0\r\n\r\n").status == 204;
    }));
    for (int number = 0; number < 5; ++number) take_reading();
    take_photo();
  }

  void take_photo() {
    std::string content(150'000, '\0');
    for (char& byte : content) byte = static_cast<char>(random());
    const std::string name = fmt::format("{:04}.jpg", photos.size());
    example.write("/srv/camera/" + name, content);
    photos["ridge-3/" + name] = content;
  }

  // The temperature rises, so it orders the rows.
  void take_reading() {
    const auto measure = [this] { return fmt::format("{}.{}", random() % 100, random() % 10); };
    const double temperature = static_cast<double>(readings.size()) - 10.5, began = true_seconds();
    const std::string humidity = measure(), wind = measure(), rain = readings.size() % 4 == 3 ? measure() : "";
    post(fmt::format(R"({{"temperature":{},"humidity":{},"wind":{{"speed":{}}}{}}})", temperature, humidity, wind,
                     rain.empty() ? "" : ",\"rain\":" + rain));
    readings.push_back({fmt::format("ridge-3|{}|{}|{}|{}\n", temperature, humidity, wind, rain.empty() ? "NULL" : rain),
                        began, true_seconds(), wake_ups});
  }

  void post(const std::string& json) const {
    EXPECT_EQ(HttpConnection(port).exchange(post_request("/weather", json)).status, 201);
  }

  ProgramAnswer run(std::vector<std::string> words) const {
    words.insert(words.begin(), box.program());
    words.insert(words.end(), {"--config", box.config_file()});
    return run_program(clock.command(words));
  }

  // The power is cut as soon as it ends, so the destinations show what it has left.
  Json sync(int code, const std::string& timeout = "2m") {
    const ProgramAnswer answer = run({"sync", "--json", "--timeout", timeout});
    box.kill9();
    EXPECT_TRUE(exits_saying(answer, code, "")) << "wake-up " << wake_ups;
    return parse_json(answer.out).value_or(Json());
  }

  Json connect_and_sync(int code) {
    clock.synchronise();
    modem.refuse(false);
    Json result = sync(code);
    expect_all_delivered();
    return result;
  }

  std::string select(const std::string& columns) const {
    return database.query("SELECT " + columns + " FROM readings ORDER BY temperature_c");
  }

  void expect_all_delivered() const {
    SCOPED_TRACE(fmt::format("wake-up {}", wake_ups));
    std::string rows;
    for (const StationReading& reading : readings) rows += reading.row;
    EXPECT_EQ(select("station, temperature_c, humidity_percent, wind_m_s, rain_mm"), rows);
    EXPECT_TRUE(example.files("/srv/photos") == photos);
    EXPECT_TRUE(example.files("/srv/camera").empty());
  }

  void expect_true_times(const std::set<int>& offline_wake_ups) const {
    std::istringstream rows(select("clock || ' ' || extract(epoch FROM received_at)"));
    for (const StationReading& reading : readings) {
      SCOPED_TRACE(fmt::format("wake-up {}", reading.wake_up));
      std::string mark;
      double stored = 0;
      ASSERT_TRUE(rows >> mark >> stored);
      ASSERT_EQ(mark, offline_wake_ups.contains(reading.wake_up) ? "untrusted" : "trusted");
      if (mark == "untrusted") continue;
      EXPECT_GE(stored, reading.posted_at - 2);
      EXPECT_LE(stored, reading.confirmed_at + 2);
    }
  }

  StubAnswer receive_notification(const StubRequest& request) {
    const std::lock_guard lock(mutex);
    notifications.push_back(request.method == "GET" ? "heartbeat" : request.body);
    return {};
  }

  std::vector<std::string> take_notifications() {
    const std::lock_guard lock(mutex);
    return std::exchange(notifications, {});
  }

  std::mutex mutex;  // guards the next member
  std::vector<std::string> notifications;
  HttpStub owner{[this](const StubRequest& request) { return receive_notification(request); }};
  CertificateAuthority authority;
  const CertificateAuthority::Pair tls = authority.issue("database", "IP:127.0.0.1");
  // Without syncs, its warning would withhold the heartbeat.
  DatabaseServer database{{.tls_cert = tls.certificate, .tls_key = tls.key, .syncs = true}};
  TcpRelay modem{database.port()};
  DeviceClock clock;
  const int port = free_port();
  ExampleDeployment example{"weather-station",
                            {{":8080", fmt::format(":{}", port)},
                             {"db.example", "127.0.0.1"},
                             {"port = 5432", fmt::format("port = {}", modem.port())},
                             {"database = \"weather\"", fmt::format("database = '{}'", DatabaseServer::kDatabase)}}};
  Appliance& box = example.box();
  std::mt19937_64 random{test_seed()};
  int wake_ups = 0;
  std::vector<StationReading> readings;
  std::map<std::string, std::string> photos;
};

TEST(WeatherStation, SevenWakeUps_DeliverEachGoodValueOnceWithItsTrueTime) {
  if (const std::string why = DatabaseServer::why_none(DatabaseKind::postgres); !why.empty()) GTEST_SKIP() << why;
  ExampleStation station;
  ASSERT_TRUE(exits_saying(station.run({"check"}), 0, "valid"));

  station.wake();
  const double usual_seconds = station.connect_and_sync(0)["elapsed_s"].number();

  // The last reading does not fit, so no later one proves that the table works.
  station.wake();
  station.post(R"({"temperature":3.0,"humidity":6553.5,"wind":{"speed":1.0}})");
  const Json blocked = station.connect_and_sync(75);
  EXPECT_EQ(blocked["outcome"].text(), "blocked");
  EXPECT_LE(blocked["elapsed_s"].number(), usual_seconds + 15);
  const std::string report = json_text(blocked);
  const PatternMatch id = first_match(report, "`holdfast spool show (\\w+)`");
  ASSERT_FALSE(id.empty()) << report;
  EXPECT_TRUE(exits_saying(station.run({"spool", "show", id[1]}), 0, "humidity_percent"));

  station.wake();
  EXPECT_EQ(station.sync(75, "1s")["outcome"].text(), "timeout");

  station.wake();
  EXPECT_LE(station.connect_and_sync(1)["elapsed_s"].number(), usual_seconds + 15);

  // NTP answers after the sync has begun, and so late that the time of sending would be more than 2 s wrong.
  station.wake();
  station.modem.refuse(false);
  auto syncing = std::async(std::launch::async, [&] { station.sync(0); });
  EXPECT_EQ(syncing.wait_for(std::chrono::seconds(3)), std::future_status::timeout);
  station.clock.synchronise();
  syncing.get();
  station.expect_all_delivered();

  station.wake();
  EXPECT_EQ(station.sync(75, "1s")["outcome"].text(), "timeout");

  station.wake();
  station.connect_and_sync(0);

  station.expect_true_times({3, 6});
  EXPECT_TRUE(exits_saying(station.run({"quarantine", "list"}), 0, "humidity_percent"));
  const Json status = parse_json(station.run({"status", "--json"}).out).value_or(Json());
  EXPECT_EQ(status["accounting"]["quarantined"].count(), 1U);
  const Json& budget = status["uplinks"].list().at(0)["budget"];
  EXPECT_EQ(budget["bytes"].count(), 5'000'000U) << json_text(budget);
  EXPECT_LT(station.modem.bytes(), 500'000U) << "all wake-ups together need less than a tenth of one day's budget";
}

TEST(WeatherStation, ChangedPassword_IsReportedOnce_AndSoIsItsRepair) {
  if (const std::string why = DatabaseServer::why_none(DatabaseKind::postgres); !why.empty()) GTEST_SKIP() << why;
  ExampleStation station;
  const auto wake_and_sync = [&](int code) {
    station.wake();
    station.clock.synchronise();
    station.modem.refuse(false);
    station.sync(code);
    return station.take_notifications();
  };
  station.example.write("/etc/holdfast/database.password", "south wind\n");
  EXPECT_EQ(wake_and_sync(75), std::vector<std::string>());
  const std::vector<std::string> told = wake_and_sync(75);
  ASSERT_EQ(told.size(), 1U);
  EXPECT_TRUE(told[0].starts_with("ridge-3 needs attention: target database")) << told[0];
  EXPECT_TRUE(has(told[0], "database.password") && !has(told[0], "wind")) << told[0];
  EXPECT_EQ(wake_and_sync(75), std::vector<std::string>());

  station.example.write("/etc/holdfast/database.password", "north wind\n");
  const std::vector<std::string> repaired = wake_and_sync(0);
  EXPECT_EQ(std::set(repaired.begin(), repaired.end()),
            (std::set<std::string>{"ridge-3: all is well again.", "heartbeat"}));
  station.expect_all_delivered();
}

TEST(WeatherStation, MessagesSentDuringItsSleep_ReachTheApplicationOnlyIfStillWanted) {
  if (const std::string why = DatabaseServer::why_none(DatabaseKind::postgres); !why.empty()) GTEST_SKIP() << why;
  ExampleStation station;
  const ExampleDeployment& example = station.example;
  const std::string listen = fmt::format("127.0.0.1:{}", free_port()),
                    hub_file = example.path("/etc/holdfast/gateway.toml");
  HubEndpoint application("application");
  std::ofstream(station.box.config_file(), std::ios::app) << example.text(
      "messages.toml", {{"hub.example:8443", listen}, {":8081", fmt::format(":{}", application.stub().port())}});
  example.write("/etc/holdfast/gateway.toml", example.text("gateway.toml", {{"0.0.0.0:8443", listen}}));
  example.write("/etc/holdfast/devices", "");
  example.make_directory("/srv/answers");
  DeviceClock hub_clock;
  hub_clock.synchronise();
  const auto at_hub = [&](const std::string& line) {
    const std::string script = fmt::format("cd '{}'; export HOLDFAST_CONFIG='{}'; holdfast() {{ '{}' \"$@\"; }}; {}",
                                           example.path("/etc/holdfast"), hub_file, holdfast_binary(), line);
    const ProgramAnswer answer = run_program(hub_clock.command({"sh", "-c", script}));
    EXPECT_EQ(answer.code, 0) << line << ": " << answer.err;
    return answer.out;
  };
  at_hub("holdfast keygen --pair gateway.key && holdfast keygen --pair device.key");
  at_hub("holdfast gateway add device.key.pub ridge-3 answer");
  ASSERT_TRUE(exits_saying(station.run({"check"}), 0, "valid"));

  // The messages are sent an hour before the wake-up.
  hub_clock.set(-std::chrono::hours(1), DeviceClock::Kernel::synchronised);
  std::istringstream readme(example.text("README.md"));
  for (std::string line; std::getline(readme, line);) {
    if (line.starts_with("    ") && has(line, "holdfast outbox")) at_hub(line);
  }
  hub_clock.synchronise();
  Program gateway;
  gateway.start({holdfast_binary(), "gateway", "--config", hub_file}, {hub_file + ".log", hub_file + ".log"},
                hub_clock.environment());
  ASSERT_TRUE(
      eventually([&] { return HttpConnection(port_of(listen)).exchange("GET / HTTP/1.0\r\n\r\n").status != 0; }));

  station.wake();
  station.modem.refuse(false);
  // Messages need no clock. The database's certificate does, so the readings wait for NTP.
  const ProgramAnswer in_1970 = station.run({"sync", "--timeout", "2m"});
  EXPECT_TRUE(exits_saying(in_1970, 75, "1 record to application"));
  EXPECT_TRUE(exits_saying(in_1970, 75, "certificate_refused"));
  EXPECT_FALSE(has(in_1970.out + in_1970.err, "source hub"));
  const std::vector<StubRequest> commands = application.stored();
  ASSERT_EQ(commands.size(), 1U);
  EXPECT_EQ(commands[0].body, "300\n");
  const std::string answer = fmt::format(R"({{"done":"{}"}})", commands[0].header("idempotency-key"));
  EXPECT_EQ(HttpConnection(station.port).exchange(post_request("/answer", answer)).status, 201);
  station.connect_and_sync(0);
  station.expect_true_times({});

  const Json listed = parse_json(at_hub("holdfast outbox list --json")).value_or(Json());
  std::string states;
  for (const Json& message : listed["messages"].list()) states += message["state"].text() + ' ';
  ASSERT_EQ(states, "cancelled received expired ");
  const auto answers = example.files("/srv/answers");
  ASSERT_EQ(answers.size(), 1U);
  EXPECT_EQ(answers.begin()->second, fmt::format(R"({{"done":"{}"}})", listed["messages"].list()[1]["key"].text()));
}

}  // namespace
}  // namespace holdfast
