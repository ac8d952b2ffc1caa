// The program with a NATS listener and a real hub. tests/interop/nats has the real clients.
#include <fmt/format.h>
#include <gtest/gtest.h>

#include <fstream>

#include "tests/integration/gateway/gateway_scene.h"
#include "tests/integration/scene.h"
#include "tests/support/net/certificates.h"
#include "tests/support/net/nats_socket.h"
#include "tests/support/pattern.h"

namespace holdfast {
namespace {

std::string nats_listener(int port, const std::string& more = "") {
  return fmt::format("[[source]]\nname = \"devices\"\ntype = \"nats\"\nlisten = \"127.0.0.1:{}\"\nstream = \"T\"\n{}\n",
                     port, more);
}

TEST(NatsListener, FullSpool_RefusesRequests_AndLosesNoPlainMessage_AlsoThroughAReload) {
  constexpr std::uint64_t kTotal = 3000;
  NatsServer hub;
  JetStreamClient(hub.url()).make_stream(kHubStream, {"telemetry.>"});
  hub.stop();
  const int port = free_port();
  Appliance box(holdfast_binary(), {nats_listener(port) + nats_target("hub", hub.url()), "max_records = 1000"});
  box.start();
  NatsSocket plain(port), awaiting(port);
  ASSERT_EQ(plain.log_in(), "PONG");
  ASSERT_EQ(awaiting.log_in(), "PONG");
  std::string flood;
  for (std::uint64_t number = 1; number < kTotal; ++number)
    flood += nats_publish("telemetry.a", "", std::to_string(number));
  plain.send(flood + "PING\r\n");
  ASSERT_TRUE(eventually([&] { return needs_attention(box, "intake_paused"); }));
  EXPECT_EQ(awaiting.request("telemetry.a", std::to_string(kTotal)), "NATS/1.0 503\r\n\r\n");
  EXPECT_FALSE(plain.has_input());

  box.configure({nats_listener(port) + nats_target("hub", hub.url()), "max_records = 1100"});
  EXPECT_EQ(box.command({"reload"}).code, 0);
  hub.start();
  EXPECT_EQ(plain.read(), "PONG");
  EXPECT_TRUE(
      eventually([&] { return awaiting.request("telemetry.a", std::to_string(kTotal)).starts_with(R"({"stream")"); }));
  EXPECT_TRUE(delivered(box, kTotal));
  EXPECT_EQ(arrivals(hub, kHubStream, kTotal), kEachOnce);
  EXPECT_EQ(box.status()["sources"].list().at(0)["plain_publishes"].count(), kTotal - 1);
  EXPECT_FALSE(needs_attention(box, "source_input_refused"));
}

TEST(NatsListener, PlainMessages_ThatAStopDiscards_RaiseALossAlertAtTheNextStart) {
  const int port = free_port();
  const std::string hub = fmt::format("nats://127.0.0.1:{}", free_port());
  Appliance box(holdfast_binary(), {nats_listener(port) + nats_target("hub", hub), "max_records = 1000"});
  box.start();
  NatsSocket plain(port);
  ASSERT_EQ(plain.log_in(), "PONG");
  std::string flood;
  for (int i = 0; i < 3000; ++i) flood += nats_publish("a", "", "1");
  plain.send(flood + "PING\r\n");
  ASSERT_TRUE(eventually([&] { return needs_attention(box, "intake_paused"); }));
  EXPECT_EQ(box.terminate(), 0);
  EXPECT_EQ(plain.read(), "closed");
  box.start();
  EXPECT_TRUE(eventually([&] { return needs_attention(box, "source_input_refused"); }));
  const Json status = box.status();
  EXPECT_EQ(status["sources"].list().at(0)["plain_dropped"].count() + status["accounting"]["taken"].count(), 3000U);
}

TEST(NatsSites, ThatForwardToEachOther_StoreEachMessageOnce) {
  const NatsServer north_server, south_server;
  const auto setup = [](const NatsServer& own, const NatsServer& other, const char* site) {
    JetStreamClient(own.url()).make_stream(kEdgeStream, {"telemetry.>"});
    return ApplianceSetup{.tables = nats_source(own.url(), kEdgeStream) + nats_target("other", other.url()),
                          .site = site};
  };
  Appliance north(holdfast_binary(), setup(north_server, south_server, "north"));
  Appliance south(holdfast_binary(), setup(south_server, north_server, "south"));
  for (Appliance* site : {&north, &south}) site->start();
  for (int repeat = 0; repeat < 2; ++repeat) JetStreamClient(north_server.url()).publish(kSubject, "ON", {});
  ASSERT_TRUE(eventually([&] { return north.status()["sources"].list().at(0)["own_output"].count() == 2; }));
  for (Appliance* site : {&north, &south}) EXPECT_EQ(site->status()["accounting"]["taken"].count(), 2U);
  EXPECT_TRUE(needs_attention(north, "source_loop"));
}

TEST(NatsListener, Reload_OnlyWarnsOfACertificateThatExpiresSoon_ButRefusesAnUnreadableKey) {
  CertificateAuthority authority;
  const auto pair = authority.issue("soon", "IP:127.0.0.1", 13);
  const int port = free_port();
  const std::string hub = nats_target("hub", fmt::format("nats://127.0.0.1:{}", free_port()));
  const auto with_key = [&](const std::string& key) {
    return nats_listener(port, fmt::format("tls_cert = '{}'\ntls_key = '{}'", pair.certificate, key)) + hub;
  };
  Appliance box(holdfast_binary(), {nats_listener(port) + hub});
  box.start();
  box.configure({with_key(pair.key + ".missing")});
  EXPECT_EQ(box.command({"reload"}).code, 2);
  EXPECT_FALSE(has(NatsSocket(port).greeting(), "tls_required"));
  box.configure({with_key(pair.key)});
  const auto reload = box.command({"reload"});
  EXPECT_EQ(reload.code, 0);
  EXPECT_TRUE(has(reload.out + reload.err, "expires at"));
  EXPECT_TRUE(eventually([&] { return has(NatsSocket(port).greeting(), R"("tls_required":true)"); }));
}

TEST(NatsListener, Send_OverTlsWithAToken_ReportsTheKey_ARepeat_AndEachRefusal) {
  CertificateAuthority authority;
  const auto pair = authority.issue("device", "DNS:device.example");
  const TemporaryDirectory files;
  std::ofstream(files / "tokens") << "pump s@cr:t/%41,\"\\\n";
  std::ofstream(files / "small") << "1\n2\n";
  std::ofstream(files / "large") << std::string(2000, 'x');
  const std::string keys =
      fmt::format("max_body_bytes = 1024\ntls_cert = \"{}\"\ntls_key = \"{}\"\ntoken_file = \"{}\"", pair.certificate,
                  pair.key, files / "tokens");
  Appliance box(holdfast_binary(),
                {nats_listener(free_port(), keys) + file_target("out", files.path()) + route({"pump.>"}, {"out"})});
  const auto expect = [&](const std::string& subject, const char* file, const std::string& option,
                          const char* pattern) {
    const ProgramAnswer answer = box.command({"send", subject, files / file, option});
    const std::string text = fmt::format("{} {}{}", answer.code == 0 ? "ok" : "failed", answer.out, answer.err);
    EXPECT_TRUE(has_match(text, pattern)) << text;
  };
  expect("pump.7", "small", "--id=1", "^failed .*not running");
  box.start();
  expect("pump.7", "small", "--id=1", "^ok .*req:test:devices:pump::1");
  expect("pump.7", "small", "--id=1", "^ok .*([Dd]uplicate|[Aa]lready)");
  expect("pump.7", "small", "--lines", "^ok .*2 ");
  expect("valve.1", "small", "--id=2", "^failed .*no_route");
  expect("pump.7", "large", "--id=3", "^failed .*max_body_bytes");
  EXPECT_TRUE(delivered(box, 3));
}

}  // namespace
}  // namespace holdfast
