// Certificates that are renewed on the disk while a target runs: what is there counts from the next connection on,
// without a restart. Of HTTP and databases, http_tls_test and sql_fault_test say it.
#include <gtest/gtest.h>

#include <filesystem>

#include "forwarder/targets/nats/nats_target.h"
#include "tests/forwarder/delivered.h"
#include "tests/forwarder/targets/s3/worlds_s3.h"
#include "tests/support/net/certificates.h"
#include "tests/support/patience.h"
#include "tests/support/servers/jetstream_client.h"
#include "tests/support/servers/nats_server.h"
#include "tests/support/servers/nginx_server.h"

namespace holdfast {
namespace {

using namespace std::chrono_literals;

class RenewedCertificates : public ::testing::Test {
 protected:
  // In place of what was there, as a renewal does it.
  void renew(const CertificateAuthority::Pair& pair) const {
    put(pair.certificate, cert);
    put(pair.key, key);
  }
  static void put(const std::string& from, const std::string& to) {
    std::filesystem::copy_file(from, to + ".new", std::filesystem::copy_options::overwrite_existing);
    std::filesystem::rename(to + ".new", to);
  }
  static bool takes(Target& target, std::uint64_t number) {
    const Delivered one = deliver(target, {made_record(number, "x")});
    EXPECT_EQ(one.count(OutcomeKind::rejected), 0u);
    return one.result.ok() && is_accepted(one.outcomes[0]);
  }

  CertificateAuthority ours, theirs;
  const CertificateAuthority::Pair server = ours.issue("server", "DNS:localhost,IP:127.0.0.1");
  const CertificateAuthority::Pair box = ours.issue("box", "DNS:truck-07.example");
  const CertificateAuthority::Pair stranger = theirs.issue("stranger", "DNS:truck-07.example");
  const TemporaryDirectory directory;
  const std::string ca = directory / "ca.pem", cert = directory / "box.pem", key = directory / "box.key";
};

TEST_F(RenewedCertificates, OfANatsTarget) {
  NatsServer hub({.tls_cert = server.certificate, .tls_key = server.key, .tls_ca = ours.ca()});
  NatsOptions known;
  known.url = hub.url();
  known.tls_ca = ours.ca();
  known.tls_cert = box.certificate;
  known.tls_key = box.key;
  std::make_unique<JetStreamClient>(known)->make_stream("HUB", {"telemetry.>"});
  NatsTargetOptions options;
  options.site = "truck-07";
  options.nats = known;
  options.nats.tls_ca = ca;
  options.nats.tls_cert = cert;
  options.nats.tls_key = key;
  options.nats.connect_limit = 5s;
  NatsTarget target(options);
  put(theirs.ca(), ca);
  renew(stranger);
  EXPECT_FALSE(takes(target, 1)) << "the hub is nobody's that is trusted";
  put(ours.ca(), ca);
  EXPECT_FALSE(takes(target, 1)) << "the hub does not know the box";
  renew(box);
  EXPECT_TRUE(takes(target, 1));
  // The hub's own is renewed, by another authority.
  hub.stop();
  const auto renewed = theirs.issue("renewed", "DNS:localhost");
  hub.options().tls_cert = renewed.certificate;
  hub.options().tls_key = renewed.key;
  hub.start();
  EXPECT_FALSE(takes(target, 2));
  put(theirs.ca(), ca);
  EXPECT_TRUE(eventually([&] { return takes(target, 2); }));
}

TEST_F(RenewedCertificates, OfAnS3Target) {
  if (!why_no_nginx().empty()) GTEST_SKIP() << why_no_nginx();
  S3Stub store;
  NginxOptions front{.certificate = server.certificate, .key = server.key, .client_ca = ours.ca()};
  front.answer = "proxy_pass " + store.url() + "; proxy_http_version 1.1; proxy_set_header Host $http_host;";
  NginxServer nginx(front);
  write_s3_credentials(directory / "credentials", "AKIDEXAMPLE", "secret");
  S3TargetOptions options = s3_options("https://localhost:" + std::to_string(nginx.port()), directory / "credentials");
  options.client.https_only = true;
  options.client.tls_ca = ca;
  options.client.tls_cert = cert;
  options.client.tls_key = key;
  S3Target target(options);
  put(theirs.ca(), ca);
  renew(stranger);
  EXPECT_FALSE(takes(target, 1)) << "the store is nobody's that is trusted";
  put(ours.ca(), ca);
  EXPECT_FALSE(takes(target, 1)) << "the store does not know the box";
  renew(box);
  EXPECT_TRUE(takes(target, 1));
  renew(stranger);
  EXPECT_FALSE(takes(target, 2)) << "no connection outlives what it was made with";
  renew(box);
  EXPECT_TRUE(takes(target, 2));
  EXPECT_EQ(store.objects().size(), 2u);
}

}  // namespace
}  // namespace holdfast
