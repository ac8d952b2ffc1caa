// The program with a coherence target: its configuration, certification, and a server that is killed.
#include <fmt/format.h>
#include <gtest/gtest.h>

#include <set>

#include "crypto/text.h"
#include "tests/integration/certify/certify_scene.h"
#include "tests/integration/scene.h"
#include "tests/support/net/certificates.h"
#include "tests/support/servers/coherence_server.h"
#include "tests/support/uplink/uplink_rig.h"

namespace holdfast {
namespace {

using Names = std::vector<std::string>;

constexpr const char* kActive = "persistence = \"active\"\n";

std::string grid(const std::string& address, const std::string& more) {
  return fmt::format("[[target]]\nname = \"grid\"\ntype = \"coherence\"\naddress = \"{}\"\ncache = \"readings\"\n{}\n",
                     address, more);
}

TEST(CoherenceConfig, Check_ExplainsEachMistake) {
  struct Case {
    std::string address, keys;
    bool valid;
    std::string message;
  };
  const std::string active = kActive;
  const std::vector<Case> cases{
      {"grid.example", active + "on_existing = \"skip_existing\"\nttl = \"7d\"\nscope = \"\"", true, ""},
      {"[::1]:1408", "persistence = \"active-backup\"\non_existing = \"overwrite\"\nkey_prefix = \"a:\"", true, ""},
      {"grid.example:1408", "required = false", true, ""},
      {"grid.example", "", false, "-Dcoherence.distributed.persistence.mode=active"},
      {"grid.example", "persistence = \"active-async\"", false, "for a required target"},
      {"grid.example", "persistence = \"on-demand\"\nallow_discard = true", false, "for a required target"},
      {"grpc://grid.example", active, false, "without a scheme"},
      {"grid.example:99999", active, false, "host:1408"},
      {"grid.example", active + "tls = \"off\"", true, "unencrypted"},
      {"grid.example", active + "tls = \"off\"\ntls_ca = \"/etc/ca.pem\"", false, "no effect"},
      {"grid.example", active + "proxy = \"https://proxy:3128\"", false, "use http:// or socks5h://"},
      {"grid.example", active + "key_prefix = \"a b\"", false, "without spaces"}};
  Appliance box(holdfast_binary(), {nats_source("nats://127.0.0.1:4222", "EDGE") + grid("localhost", kActive)});
  for (const Case& one : cases) {
    box.configure({nats_source("nats://127.0.0.1:4222", "EDGE") + grid(one.address, one.keys) +
                   file_target("archive", box.directory())});
    const ProgramAnswer answer = box.command({"check"});
    const std::string output = answer.out + answer.err;
    EXPECT_EQ(answer.code == 0, one.valid) << one.keys << '\n' << output;
    EXPECT_NE(output.find(one.message), std::string::npos) << one.keys << '\n' << output;
  }
}

class CoherenceProgram : public testing::Test {
 protected:
  void SetUp() override {
    if (const std::string why = why_no_coherence(); !why.empty()) GTEST_SKIP() << why;
  }

  static void expect_certified(const CoherenceServer& server, const std::string& keys) {
    const std::string limits = coherence_is_real() ? "timeout = \"5s\"\n" : "timeout = \"2s\"\n";
    const Certified certified = Configuration(grid(server.address(), kActive + limits + keys) + route({">"}, {"grid"}))
                                    .certify({"--target", "grid"});
    EXPECT_EQ(certified.code, 0) << certified;
    EXPECT_EQ(certified.with("passed"),
              (Names{"delivery", "content", "repeat", "concurrent", "batch", "lost_answer", "unreachable",
                     "slow_answer", "silence", "in_the_end", "other_content", "removal"}))
        << certified;
    EXPECT_EQ(certified.with("conditional"), Names{"persistence"}) << certified;
  }
};

TEST_F(CoherenceProgram, Certify_PassesAndLeavesNothing) {
  const CoherenceServer server;
  expect_certified(server, "connect_timeout = \"2s\"");
  EXPECT_EQ(server.entries("readings").size(), 0U);
}

TEST_F(CoherenceProgram, Certify_PassesWithTlsAndAClientCertificate) {
  if (!coherence_is_real()) GTEST_SKIP() << "needs the real server; run tests/interop/run.sh coherence";
  CertificateAuthority authority;
  const auto pair = authority.issue("server", "IP:127.0.0.1"), device = authority.issue("device", "DNS:device");
  const CoherenceServer server({pair.certificate, pair.key, authority.ca(), true});
  expect_certified(server, fmt::format("connect_timeout = \"5s\"\ntls_ca = \"{}\"\ntls_cert = \"{}\"\ntls_key = \"{}\"",
                                       authority.ca(), device.certificate, device.key));
}

TEST_F(CoherenceProgram, ServerKilledTwiceDuringADrain_HasEveryRecord) {
  constexpr std::uint64_t kRecords = 8000;
  NatsServer edge;
  JetStreamClient(edge.url()).make_stream(kEdgeStream, {"telemetry.>"});
  JetStreamClient(edge.url()).publish_many(kSubject, 1, kRecords, 64);
  CoherenceServer server;
  Appliance box(holdfast_binary(), {nats_source(edge.url(), kEdgeStream) + uplink_table("sat", closed_hours()) +
                                    grid(server.address(), std::string(kActive) + "uplinks = [\"sat\"]\nwindow = 64")});
  box.start();
  ASSERT_TRUE(taken(box, kRecords));
  const auto settled = [&] { return box.status()["accounting"]["delivered"].count(); };
  EXPECT_EQ(settled(), 0U) << "the uplink is closed";
  ASSERT_EQ(box.command({"uplink", "open", "sat"}).code, 0);

  for (int kills = 0; kills < 2; ++kills) {
    const std::uint64_t before = settled();
    ASSERT_TRUE(eventually([&] { return settled() > before + 200; }, kPatience)) << box.log();
    server.kill();
    ASSERT_LT(settled(), kRecords) << "the kill came too late";
    server.start();
    ASSERT_EQ(box.command({"target", "kick", "grid"}).code, 0);
  }
  ASSERT_TRUE(delivered(box, kRecords)) << box.log();
  EXPECT_EQ(quarantine_reasons(box), Names{});

  const auto entries = server.entries("readings");
  std::set<std::uint64_t> numbers;
  for (const auto& [key, text] : entries) {
    const Json value = parse_json(text).value_or(Json());
    const std::uint64_t number =
        std::stoull(std::string(as_text(from_base64(value["payload"].text()).value_or(Bytes()))));
    ASSERT_EQ(value["key"].text(), key);
    ASSERT_EQ(value["subject"].text(), kSubject);
    ASSERT_EQ(value["sequence"].count(), number);
    numbers.insert(number);
  }
  EXPECT_EQ(entries.size(), kRecords);
  EXPECT_EQ(numbers.size(), kRecords);
}

TEST_F(CoherenceProgram, OptionalTargetWithoutPersistence_RaisesAWarning) {
  const CoherenceServer server;
  Scene scene;
  scene.box.configure({nats_source(scene.edge.url(), kEdgeStream) + nats_target("hub", scene.hub.url()) +
                       grid(server.address(), "required = false")});
  scene.box.start();
  scene.publish(1, 5);
  ASSERT_TRUE(eventually([&] { return scene.box.target("grid")["delivered"].count() == 5; }, kPatience));
  EXPECT_TRUE(eventually([&] { return needs_attention(scene.box, "target_at_risk"); }));
}

}  // namespace
}  // namespace holdfast
