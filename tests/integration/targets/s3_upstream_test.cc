// The program from an edge server to the bucket of a real object store, behind a real server with TLS: its certificate
// expires, nothing arrives any more, the box is restarted in each of these troubles; in the end everything is there,
// once, and the last recovery of each needs no restart.
#include <gtest/gtest.h>

#include <fmt/format.h>

#include "tests/forwarder/targets/s3/worlds_s3.h"
#include "tests/integration/scene.h"
#include "tests/support/net/certificates.h"
#include "tests/support/net/tcp_relay.h"
#include "tests/support/paths.h"
#include "tests/support/polled_value.h"
#include "tests/support/servers/nginx_server.h"

namespace holdfast {
namespace {

constexpr std::uint64_t kEach = 40;

class S3Upstream : public testing::Test {
 protected:
  void SetUp() override {
    for (const std::string& why : {why_no_swift(), why_no_nginx()}) {
      if (!why.empty()) GTEST_SKIP() << why;
    }
    JetStreamClient(edge.url()).make_stream(kEdgeStream, {"telemetry.>"});
    store = std::make_unique<SwiftWorld>();
    show("valid", 30);
    tls = std::make_unique<NginxServer>(certified);
    relay = std::make_unique<TcpRelay>(tls->port());
    box =
        std::make_unique<Appliance>(holdfast_binary(), ApplianceSetup{nats_source(edge.url(), kEdgeStream) + target()});
  }

  // What the server in front of the store shows from its next start on: good for so many days, or expired.
  void show(const std::string& name, int days) {
    const auto pair = authority.issue(name, "DNS:localhost", days);
    NginxOptions& options = tls ? tls->options() : certified;
    options.certificate = pair.certificate;
    options.key = pair.key;
    // Signatures are of the name that the box has called it.
    options.answer = fmt::format("proxy_pass {}; proxy_set_header Host $http_host;", SwiftWorld::server().url());
    if (!tls) return;
    tls->stop();
    tls->start();
  }
  std::string target() const {
    return fmt::format(
        "[[target]]\nname = \"store\"\ntype = \"s3\"\nendpoint = \"https://localhost:{}\"\nbucket = \"{}\"\n"
        "credentials_file = \"{}\"\nconditional = \"if_supported\"\ntls_ca = \"{}\"\ntimeout = \"2s\"\n"
        "connect_timeout = \"1s\"\n",
        relay->port(), store->options().place.bucket, store->credentials_file(), authority.ca());
  }
  void publish() {
    JetStreamClient(edge.url()).publish_many(kSubject, sent + 1, kEach, 200);
    sent += kEach;
  }
  void restart() {
    EXPECT_EQ(box->terminate(), 0);
    box->start();
  }
  // The status names the target's trouble, and what a person is to look at.
  bool troubled_by(const std::string& code) {
    return eventually([&] { return box->target("store")["code"].text() == code; }, kPatience) &&
           needs_attention(*box, "target_on_hold");
  }
  void expect_each_once() {
    ASSERT_TRUE(delivered(*box, sent)) << pretty_json_text(box->status());
    EXPECT_TRUE(eventually([&] { return !needs_attention(*box, "target_on_hold"); }, kPatience));
    EXPECT_TRUE(eventually_equals([&] { return box->target("store")["code"].text(); }, ""));
    std::multiset<std::uint64_t> numbers;
    for (const auto& [key, payload] : store->upstream()) numbers.insert(std::stoull(payload));
    EXPECT_EQ(numbers.size(), sent);
    EXPECT_EQ(std::set(numbers.begin(), numbers.end()).size(), sent);
  }

  NatsServer edge;
  CertificateAuthority authority;
  NginxOptions certified;
  std::unique_ptr<SwiftWorld> store;
  std::unique_ptr<NginxServer> tls;
  std::unique_ptr<TcpRelay> relay;
  std::unique_ptr<Appliance> box;
  std::uint64_t sent = 0;
};

TEST_F(S3Upstream, ACertificateThatExpires_AndAStoreThatFallsSilent_WithRestartsInBetween_LoseNothing) {
  publish();
  box->start();
  expect_each_once();

  show("expired", -1);
  publish();
  ASSERT_TRUE(taken(*box, sent));
  EXPECT_TRUE(troubled_by("certificate_refused")) << pretty_json_text(box->status());
  restart();
  EXPECT_TRUE(troubled_by("certificate_refused")) << pretty_json_text(box->status());
  EXPECT_TRUE(eventually_equals([&] { return box->target("store")["waiting_records"].count(); }, kEach));
  show("renewed", 30);
  expect_each_once();

  ASSERT_TRUE(box->audit()["balanced"].flag());  // writes the settlements, so that the kill repeats none
  relay->swallow(true);
  publish();
  ASSERT_TRUE(taken(*box, sent));
  EXPECT_TRUE(troubled_by("unreachable")) << pretty_json_text(box->status());
  box->kill9();
  box->start();
  EXPECT_TRUE(troubled_by("unreachable")) << pretty_json_text(box->status());
  EXPECT_TRUE(eventually_equals([&] { return box->target("store")["waiting_records"].count(); }, kEach));
  relay->swallow(false);
  relay->cut();
  expect_each_once();

  const Json audit = box->audit();
  EXPECT_TRUE(audit["balanced"].flag()) << pretty_json_text(audit);
  EXPECT_EQ(audit["quarantined"].count(), 0u);
  EXPECT_EQ(audit["lost"].count(), 0u);
  EXPECT_EQ(box->log().find(SwiftWorld::server().secret()), std::string::npos);
}

}  // namespace
}  // namespace holdfast
