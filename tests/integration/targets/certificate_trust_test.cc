// With tls_ca, no source or target trusts the system's CAs. The test's own CA stands in for them, in a mount namespace.
#include <fmt/format.h>
#include <gtest/gtest.h>

#include <filesystem>
#include <list>
#include <set>

#include "tests/forwarder/targets/s3/worlds_s3.h"
#include "tests/integration/scene.h"
#include "tests/support/mosquitto.h"
#include "tests/support/net/certificates.h"
#include "tests/support/servers/database_server.h"
#include "tests/support/servers/nginx_server.h"

namespace holdfast {
namespace {

class CertificateTrust : public testing::Test {
 protected:
  void SetUp() override {
    if (run_program({"unshare", "-m", "true"}).code != 0) GTEST_SKIP() << "a mount namespace takes root";
    std::filesystem::copy_file(public_.ca(), store_ / "ca-certificates.crt");
    ASSERT_EQ(run_program({"openssl", "rehash", store_.path()}).code, 0);
  }

  // tls_ca goes between `keys` and `rest`.
  void add(const std::string& table, const std::string& type, const std::string& keys, const std::string& rest = "") {
    const std::string name = fmt::format("{}-{}", type, names_.size());
    names_.insert(name);
    if (table == "target") targets_.push_back(name);
    tables_ += fmt::format("[[{}]]\nname = '{}'\ntype = '{}'\n{}\n{{0}}\n{}\n", table, name, type, keys, rest);
  }

  // Runs the service until its status satisfies `is_done`.
  void expect_status(const std::string& trust, const std::function<bool(const Json&)>& is_done) const {
    Appliance box(holdfast_binary(), {fmt::format(fmt::runtime(tables_), trust) + route({">"}, targets_)});
    Program service;
    service.start({"unshare", "-m", "sh", "-c",
                   R"(unset SSL_CERT_FILE SSL_CERT_DIR; mount --bind "$0" /etc/ssl/certs && exec "$@")", store_.path(),
                   holdfast_binary(), "run", "-c", box.config_file()},
                  {files_ / "log", files_ / "log"});
    EXPECT_TRUE(eventually([&] { return !service.running() || is_done(box.status()); }) && service.running())
        << trust << file_text(files_ / "log");
  }

  void expect_that_all_refuse_the_public_ca() const {
    expect_status(fmt::format("tls_ca = '{}'", private_.ca()), [&](const Json& status) {
      std::set<std::string> refusing;
      for (const Json& alert : status["attention"].list()) {
        if (alert["text"].text().find("certificate is untrusted") != std::string::npos)
          refusing.insert(alert["about"].text());
      }
      return refusing == names_;
    });
  }

  const TemporaryDirectory store_, files_;
  CertificateAuthority public_, private_;
  const CertificateAuthority::Pair pair_ = public_.issue("server", "DNS:localhost,IP:127.0.0.1");
  const NatsServer nats_{{.tls_cert = pair_.certificate, .tls_key = pair_.key}};
  const Mosquitto broker_{{.tls_cert = pair_.certificate, .tls_key = pair_.key}};
  std::string tables_;
  std::set<std::string> names_;
  std::vector<std::string> targets_;
};

TEST_F(CertificateTrust, WithoutTlsCa_TheSystemsCasAreTrusted) {
  NatsOptions client;
  client.url = nats_.url();
  client.tls_ca = public_.ca();
  JetStreamClient(client).make_stream("EDGE", {"telemetry.>"});
  add("source", "nats", fmt::format("url = '{}'\nstream = 'EDGE'", nats_.url()));
  add("source", "mqtt", fmt::format("url = '{}'\ntopics = ['in']", broker_.url()));
  add("target", "mqtt", fmt::format("url = '{}'\ntopic = 'out'", broker_.url()));
  expect_status("", [](const Json& status) {
    const auto flows = [](const Json& source) { return source["state"].text() == "flowing"; };
    return std::ranges::count_if(status["sources"].list(), flows) == 2;
  });
}

TEST_F(CertificateTrust, WithTlsCa_NoSourceOrTargetTrustsTheSystemsCas) {
  if (!why_no_nginx().empty()) GTEST_SKIP() << why_no_nginx();
  // The handshake fails before any protocol is spoken, so nginx stands in for every server that is reached by HTTP.
  const NginxServer nginx({.certificate = pair_.certificate, .key = pair_.key});
  const std::string address = fmt::format("localhost:{}", nginx.port());
  write_s3_credentials(files_ / "s3", "AKIDEXAMPLE", "secret");
  for (const char* key : {"device.key", "hub.key"})
    ASSERT_EQ(run_program({holdfast_binary(), "keygen", "--pair", files_ / key}).code, 0);

  add("source", "nats", fmt::format("url = '{}'\nstream = 'EDGE'", nats_.url()));
  add("source", "mqtt", fmt::format("url = '{}'\ntopics = ['in']", broker_.url()));
  add("target", "mqtt", fmt::format("url = '{}'\ntopic = 'out'", broker_.url()));
  for (const char* scheme : {"tls", "nats"})
    add("target", "nats", fmt::format("url = '{0}://localhost:{1}'\nsubject = 'hub.{0}'", scheme, nats_.port()));
  for (const std::string& url : {nats_.url(), "https://" + address})
    add("target", "gateway",
        fmt::format("url = '{}'\ngateway_key = '{}'\nkey_file = '{}'", url, files_ / "hub.key.pub",
                    files_ / "device.key"));
  add("target", "http", fmt::format("url = 'https://{}/in'", address));
  add("target", "s3",
      fmt::format("endpoint = 'https://{}'\nbucket = 'records'\ncredentials_file = '{}'", address, files_ / "s3"));
  add("target", "oracle_nosql", fmt::format("endpoint = 'https://{}'\ntable = 'records'", address));
  add("target", "coherence", fmt::format("address = '{}'\ncache = 'records'\npersistence = 'active'", address));
  expect_that_all_refuse_the_public_ca();
}

TEST_F(CertificateTrust, WithTlsCa_NoSqlTargetTrustsTheSystemsCas) {
  add("source", "mqtt", fmt::format("url = '{}'\ntopics = ['in']", broker_.url()));
  std::list<DatabaseServer> servers;
  for (const DatabaseKind kind : {DatabaseKind::postgres, DatabaseKind::mysql}) {
    if (const std::string why = DatabaseServer::why_none(kind); !why.empty()) GTEST_SKIP() << why;
    servers.emplace_back(DatabaseServerOptions{.dialect = kind, .tls_cert = pair_.certificate, .tls_key = pair_.key});
    add("target", kind == DatabaseKind::postgres ? "postgres" : "mysql",
        fmt::format("host = 'localhost'\nport = {}\ntls = 'verify-full'\ndatabase = 'd'\nuser = 'u'",
                    servers.back().port()),
        "[[target.table]]\ntable = 'readings'\n[target.table.columns]\nbody = 'payload'");
  }
  expect_that_all_refuse_the_public_ca();
}

}  // namespace
}  // namespace holdfast
