#include "tests/support/uplink/remote_server.h"

#include <fmt/format.h>

#include <algorithm>
#include <array>
#include <fstream>
#include <map>
#include <mutex>
#include <set>

#include "spool/base/check.h"
#include "tests/support/appliance.h"
#include "tests/support/net/certificates.h"
#include "tests/support/servers/database_server.h"
#include "tests/support/servers/jetstream_client.h"
#include "tests/support/servers/nats_server.h"
#include "tests/support/servers/nginx_server.h"
#include "tests/support/servers/s3_stub.h"

namespace holdfast {
namespace {

struct HubCertificate {
  CertificateAuthority authority;
  // libnats compares an address with the DNS names.
  CertificateAuthority::Pair pair = authority.issue("hub", fmt::format("IP:{0},DNS:{0},DNS:localhost", kHubAddress));

  std::string tls_ca_line() const { return fmt::format("tls_ca = \"{}\"\n", authority.ca()); }
  NginxOptions proxy_to(const HttpStub& stub) const {
    return {.certificate = pair.certificate,
            .key = pair.key,
            .answer = fmt::format("proxy_pass {}; proxy_set_header Host $http_host;", stub.url("")),
            .logs = false};
  }
};

// One stream for each subject.
class RemoteNats final : public RemoteServer {
 public:
  explicit RemoteNats(bool tls) : tls_(tls), server_(server_options()), client_(client_options()) {
    for (const char* subject : {kBulk, kFresh, kUrgent})
      client_.make_stream({.name = subject, .subjects = {subject}, .duplicate_window = std::chrono::hours(1)});
  }

  std::string target_keys() const override {
    return fmt::format("type = \"nats\"\nurl = \"{}\"\n{}", url(kHubAddress), tls_ ? certificate_.tls_ca_line() : "");
  }
  std::uint64_t count(const std::string& subject) override { return client_.stream(subject).messages; }

 private:
  std::string url(const std::string& host) const {
    return fmt::format("{}://{}:{}", tls_ ? "tls" : "nats", host, server_.port());
  }
  NatsServerOptions server_options() const {
    if (!tls_) return {};
    // The handshake timeout that docs/reference/targets/nats.md recommends for slow links.
    return {.extra = fmt::format(R"(tls {{ cert_file: "{}", key_file: "{}", timeout: 10 }})",
                                 certificate_.pair.certificate, certificate_.pair.key)};
  }
  NatsOptions client_options() const {
    NatsOptions options;
    options.url = url(tls_ ? "localhost" : "127.0.0.1");
    if (tls_) options.tls_ca = certificate_.authority.ca();
    return options;
  }

  const bool tls_;
  HubCertificate certificate_;
  NatsServer server_;
  JetStreamClient client_;
};

class RemoteHttp final : public RemoteServer {
 public:
  std::string target_keys() const override {
    return fmt::format("type = \"http\"\nurl = \"{}\"\n{}", proxy_.url(kHubAddress), certificate_.tls_ca_line());
  }
  std::uint64_t count(const std::string& subject) override {
    const std::lock_guard lock(mutex_);
    return keys_[subject].size();
  }

 private:
  std::mutex mutex_;
  std::map<std::string, std::set<std::string>> keys_;  // by subject
  HubCertificate certificate_;
  HttpStub stub_{[this](const StubRequest& request) {
    const std::lock_guard lock(mutex_);
    keys_[request.header("holdfast-subject")].insert(request.header("idempotency-key"));
    return StubAnswer();
  }};
  NginxServer proxy_{certificate_.proxy_to(stub_)};
};

class RemoteS3 final : public RemoteServer {
 public:
  RemoteS3() {
    std::ofstream(directory_ / "credentials")
        << "[default]\naws_access_key_id = " << S3Stub::Manners().access_key << "\naws_secret_access_key = secret\n";
  }

  std::string target_keys() const override {
    return fmt::format("type = \"s3\"\nendpoint = \"https://{}:{}\"\nbucket = \"{}\"\ncredentials_file = \"{}\"\n{}",
                       kHubAddress, proxy_.port(), store_.bucket(), directory_ / "credentials",
                       certificate_.tls_ca_line());
  }
  std::uint64_t count(const std::string& subject) override {
    return static_cast<std::uint64_t>(std::ranges::count_if(store_.objects(), [&](const auto& entry) {
      return entry.second.metadata.at("x-amz-meta-holdfast-subject") == subject;
    }));
  }

 private:
  TemporaryDirectory directory_;
  HubCertificate certificate_;
  S3Stub store_;
  NginxServer proxy_{certificate_.proxy_to(store_.stub())};
};

class RemoteDatabase final : public RemoteServer {
 public:
  explicit RemoteDatabase(DatabaseKind kind) : postgres_(kind == DatabaseKind::postgres), server_(options(kind)) {}

  std::string target_keys() const override {
    return fmt::format(
        "type = \"{}\"\nhost = \"{}\"\nport = {}\ndatabase = \"{}\"\nuser = \"{}\"\npassword_file = \"{}\"\n{}"
        "[[target.table]]\ntable = \"readings\"\ncolumns = {{ topic = \"subject\", body = \"payload\" }}\n",
        postgres_ ? "postgres" : "mysql", kHubAddress, server_.port(), DatabaseServer::kDatabase, DatabaseServer::kUser,
        server_.password_file(),
        postgres_ ? "tls = \"verify-full\"\n" + certificate_.tls_ca_line() : "tls = \"off\"\n");
  }
  void prepare(const Appliance& box, const std::string& target) override {
    const ProgramAnswer schema = box.command({"target", "schema", target});
    if (schema.code != 0) std::fprintf(stderr, "%s\n", schema.err.c_str());
    CHECK(schema.code == 0);
    server_.query(schema.out);
  }
  std::uint64_t count(const std::string& subject) override {
    return std::stoull(server_.query(fmt::format("SELECT count(*) FROM readings WHERE topic = '{}'", subject)));
  }

 private:
  DatabaseServerOptions options(DatabaseKind kind) const {
    if (!postgres_) return {.dialect = kind};
    return {.dialect = kind, .tls_cert = certificate_.pair.certificate, .tls_key = certificate_.pair.key};
  }

  const bool postgres_;
  HubCertificate certificate_;
  DatabaseServer server_;
};

}  // namespace

std::string remote_type_name(RemoteType type) {
  constexpr std::array kNames{"nats", "nats_tls", "http", "s3", "postgres", "mysql"};
  return kNames.at(static_cast<std::size_t>(type));
}

std::string why_no_remote(RemoteType type) {
  if (type == RemoteType::http || type == RemoteType::s3) return why_no_nginx();
  if (type == RemoteType::postgres) return DatabaseServer::why_none(DatabaseKind::postgres);
  if (type == RemoteType::mysql) return DatabaseServer::why_none(DatabaseKind::mysql);
  return "";
}

std::unique_ptr<RemoteServer> RemoteServer::start(RemoteType type, const NetworkNamespace& hub) {
  const NetworkNamespace::Scope inside(hub);
  if (type == RemoteType::http) return std::make_unique<RemoteHttp>();
  if (type == RemoteType::s3) return std::make_unique<RemoteS3>();
  if (type == RemoteType::postgres) return std::make_unique<RemoteDatabase>(DatabaseKind::postgres);
  if (type == RemoteType::mysql) return std::make_unique<RemoteDatabase>(DatabaseKind::mysql);
  return std::make_unique<RemoteNats>(type == RemoteType::nats_tls);
}

}  // namespace holdfast
