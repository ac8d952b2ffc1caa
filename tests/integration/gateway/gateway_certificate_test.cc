// Certificate dates between real devices and gateways: a device without the time, and a listener's expiry.
#include <gtest/gtest.h>

#include "tests/integration/gateway/gateway_scene.h"
#include "tests/support/device_clock.h"
#include "tests/support/net/http_connection.h"
#include "tests/support/servers/web_proxies.h"

namespace holdfast {
namespace {

using namespace std::chrono_literals;

std::string listener_keys(const CertificateAuthority::Pair& pair) {
  return fmt::format("tls_cert = '{}'\ntls_key = '{}'\n", pair.certificate, pair.key);
}

// The alerts with this code in a response to `status`.
Json::List alerts_with(const Json& status, const std::string& code) {
  Json::List alerts = status["attention"].list();
  std::erase_if(alerts, [&](const Json& alert) { return alert["code"].text() != code; });
  return alerts;
}

class GatewayCertificate : public testing::Test {
 protected:
  GatewayCertificate() {
    write_key_pair(office.directory / "device.key", device.key);
    office.enroll(device.line());
  }

  // The gateway knows the time. `more` continues [appliance].
  void start_gateway(const std::string& address, const std::string& keys, const std::string& more = "") {
    gateway = std::make_unique<GatewayProgram>(
        office, address,
        "[appliance]\ntrust_clock = true\n" + more + file_target("out", delivered.path(), "format = 'json'"), keys);
    gateway->start();
  }
  ProgramAnswer at_gateway(const std::vector<std::string>& words) const {
    std::vector<std::string> command{holdfast_binary()};
    command.insert(command.end(), words.begin(), words.end());
    command.insert(command.end(), {"--config", gateway->config_file()});
    return run_program(command);
  }
  Json gateway_status() const { return parse_json(at_gateway({"status", "--json"}).out).value_or(Json()); }

  // Restarts the device, and posts one reading.
  void start_device(const std::string& address, const std::string& keys = "", const std::string& source_keys = "") {
    box.kill9();
    box.configure({fmt::format("[[source]]\nname = 'in'\ntype = 'http'\nlisten = '127.0.0.1:{}'\n{}\n"
                               "[[target]]\nname = 'hub'\ntype = 'gateway'\nurl = '{}'\ngateway_key = '{}'\n"
                               "key_file = '{}'\ntls_ca = '{}'\n{}\n",
                               port, source_keys, address, office.directory / "office.key.pub",
                               office.directory / "device.key", authority.ca(), keys),
                   "journal_bytes = '4MiB'"});
    box.launch(clock.environment());
    ASSERT_TRUE(eventually([&] { return !box.status().is_null() && web_request(port, "/").status != 0; })) << box.log();
    post();
  }
  void post() const { ASSERT_EQ(HttpConnection(port).exchange(post_request("/reading", "21.5")).status, 201); }
  bool is_refused() {
    return eventually([&] { return has(pretty_json_text(box.status()["attention"]), "certificate_refused"); });
  }
  std::size_t readings_with_true_times() const {
    std::size_t count = 0;
    for (const auto& file : std::filesystem::directory_iterator(delivered.path())) {
      if (file.path().extension() != ".json") continue;
      const Json record = parse_json(file_text(file.path())).value_or(Json());
      const Nanoseconds age = system_clock().wall().since_1970 - Nanoseconds(record["timestamp_ns"].count());
      if (record["clock"].text() == "trusted" && std::chrono::abs(age) < 1h) ++count;
    }
    return count;
  }
  bool delivers(std::size_t readings) const {
    return eventually([&] { return readings_with_true_times() == readings; });
  }

  CertificateAuthority authority;
  Office office;
  TestDevice device{"test"};
  TemporaryDirectory delivered;
  const std::string url = new_gateway_url(), secure_url = fmt::format("https://127.0.0.1:{}", port_of(url));
  std::unique_ptr<GatewayProgram> gateway;
  const int port = free_port();
  DeviceClock clock;
  Appliance box{holdfast_binary(), {}};
};

TEST_F(GatewayCertificate, DeviceIn1970OrWithAResumedClock_DeliversTrueTimesThroughNginx) {
  if (!why_no_nginx().empty()) GTEST_SKIP() << why_no_nginx();
  start_gateway(url, "");
  const ReverseProxy nginx({port_of(url)}, "", authority.issue("renewed", "IP:127.0.0.1"));
  start_device(nginx.url());
  EXPECT_TRUE(delivers(1)) << box.log();
  ASSERT_EQ(box.terminate(), 0);
  clock.boot();
  clock.set(-std::chrono::days(60), DeviceClock::Kernel::unsynchronised);
  start_device(nginx.url());
  EXPECT_TRUE(delivers(2)) << box.log();
}

TEST_F(GatewayCertificate, DeviceWithoutTheTime_StillChecksTheNameAndTheChain) {
  CertificateAuthority other;
  for (const auto& pair : {authority.issue("name", "DNS:hub.example"), other.issue("chain", "IP:127.0.0.1")}) {
    start_gateway(url, listener_keys(pair));
    start_device(secure_url);
    EXPECT_TRUE(is_refused()) << pair.certificate;
    const NatsServer nats({.tls_cert = pair.certificate, .tls_key = pair.key});
    start_device(fmt::format("tls://127.0.0.1:{}", nats.port()));
    EXPECT_TRUE(is_refused()) << pair.certificate;
  }
  EXPECT_TRUE(std::filesystem::is_empty(delivered.path()));
}

TEST_F(GatewayCertificate, ExpiredCertificate_IsRefusedOnceTheClockIsSynchronised) {
  start_gateway(url, listener_keys(authority.issue("expired", "IP:127.0.0.1", -1)));
  start_device(secure_url);
  ASSERT_TRUE(delivers(1)) << box.log();
  clock.synchronise();
  // A reading can still join the delivery that was under way.
  ASSERT_TRUE(eventually([&] {
    if (box.target("hub")["waiting_records"].count() == 0) post();
    return has(pretty_json_text(box.status()["attention"]), "certificate has expired");
  }));
  EXPECT_GT(box.target("hub")["waiting_records"].count(), 0U);
}

TEST_F(GatewayCertificate, OverNats_DatesAreIgnoredOnlyWithoutASecretLogin) {
  const auto pair = authority.issue("nats", "DNS:localhost");
  const NatsServer nats({.tls_cert = pair.certificate, .tls_key = pair.key});
  start_gateway(nats.url(), fmt::format("tls_ca = '{}'\n", authority.ca()));
  const std::string secret = office.directory / "secret";
  replace_file(secret, "long haul\n");
  for (const char* keys : {"token_file", "user = 'truck'\npassword_file"}) {
    start_device(nats.url(), fmt::format("{} = '{}'", keys, secret));
    EXPECT_TRUE(is_refused()) << keys;
  }
  start_device(fmt::format("tls://truck:secret@localhost:{}", nats.port()));
  EXPECT_TRUE(is_refused());
  start_device(nats.url());
  EXPECT_TRUE(delivers(4)) << box.log();
}

TEST_F(GatewayCertificate, GatewayInEitherMode_WarnsTwoWeeksBeforeExpiry_UntilTheFilesAreRenewed) {
  ASSERT_EQ(run_program({holdfast_binary(), "keygen", office.directory / "spool.key"}).code, 0);
  const std::string spool = fmt::format("state_dir = '{}'\n[spool]\nkey_file = 'spool.key'\nallow_unsafe_fs = true\n",
                                        office.directory / "state");
  for (const std::string& mode : {std::string(), spool}) {
    SCOPED_TRACE(mode);
    const auto pair = authority.issue("hub", "IP:127.0.0.1", 13);
    ASSERT_NO_FATAL_FAILURE(start_gateway(url, listener_keys(pair), mode));
    EXPECT_TRUE(has(at_gateway({"check"}).err, pair.certificate + " expires at"));
    EXPECT_EQ(alerts_with(gateway_status(), "certificate_expires").size(), 1U);
    EXPECT_EQ(at_gateway({"status"}).code, 0);
    authority.issue("hub", "IP:127.0.0.1", -1);
    EXPECT_TRUE(eventually([&] { return has(at_gateway({"status"}).out, "expired at 2021-01-01"); }));
    EXPECT_EQ(at_gateway({"status"}).code, 1);
    EXPECT_TRUE(eventually([&] { return has(gateway->log(), "certificate_expires"); }));
    authority.issue("hub", "IP:127.0.0.1", 15);
    EXPECT_TRUE(eventually([&] { return !has(at_gateway({"status"}).out, pair.certificate); }));
    EXPECT_EQ(at_gateway({"status"}).code, 0);
  }
}

TEST_F(GatewayCertificate, HttpAndMqttListeners_WarnToo_AndStayReady) {
  const std::string keys = listener_keys(authority.issue("soon", "IP:127.0.0.1", 13));
  std::string tables = fmt::format("[web]\nlisten = '127.0.0.1:{}'\n", port) + file_target("out", delivered.path());
  for (const char* type : {"http", "mqtt"})
    tables +=
        fmt::format("\n[[source]]\nname = '{0}'\ntype = '{0}'\nlisten = '127.0.0.1:{1}'\n{2}", type, free_port(), keys);
  box.configure({tables});
  box.start();
  EXPECT_TRUE(eventually([&] { return alerts_with(box.status(), "certificate_expires").size() == 2; }));
  EXPECT_EQ(box.command({"status"}).code, 0);
  ASSERT_EQ(box.terminate(), 0);
  authority.issue("soon", "IP:127.0.0.1", -1);
  box.start();
  ASSERT_TRUE(eventually([&] { return has(web_request(port, "/").body, "expired at 2021-01-01"); }));
  EXPECT_EQ(box.command({"status"}).code, 1);
  EXPECT_TRUE(eventually([&] { return web_request(port, "/ready").status == 200; }));
}

}  // namespace
}  // namespace holdfast
