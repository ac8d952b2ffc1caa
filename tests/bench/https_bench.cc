// A gateway over HTTPS: bytes on the wire through real proxies, and 1,000 devices of which 50 upload slowly.
#include <fmt/format.h>
#include <openssl/ssl.h>
#include <sys/resource.h>

#include <deque>
#include <future>
#include <random>

#include "appliance/cli/demo/demo_stream.h"
#include "appliance/cli/demo/readings.h"
#include "tests/bench/figures.h"
#include "tests/integration/gateway/gateway_scene.h"
#include "tests/support/net/http_connection.h"
#include "tests/support/net/tcp_relay.h"
#include "tests/support/seed.h"
#include "tests/support/servers/web_proxies.h"

namespace holdfast {
namespace {

using namespace std::chrono_literals;

constexpr std::uint64_t kProxiedReadings = 20'000;

// Delivers to a stream, and serves TLS if it is given a certificate.
struct HttpsHub {
  HttpsHub(const Office& office, const CertificateAuthority::Pair& tls)
      : gateway(office, url, nats_target("hub", server.url()),
                tls.key.empty() ? "" : fmt::format("tls_cert = '{}'\ntls_key = '{}'\n", tls.certificate, tls.key)) {
    JetStreamClient(server.url()).make_stream(kHubStream, {"telemetry.>"});
    gateway.start();
  }

  const NatsServer server;
  const std::string url = new_gateway_url();
  GatewayProgram gateway;
};

// The device's bytes in both directions, TLS handshakes included, as in wire_bytes. Then those of an idle period.
void measure_through(bool nginx, Nanoseconds idle) {
  CertificateAuthority authority;
  const CertificateAuthority::Pair tls = authority.issue("hub", "IP:127.0.0.1");
  const Office office;
  const HttpsHub hub(office, nginx ? CertificateAuthority::Pair() : tls);
  const auto reverse = nginx ? std::make_unique<ReverseProxy>(std::vector{port_of(hub.url)}, "", tls) : nullptr;
  const auto forward = nginx ? nullptr : std::make_unique<ForwardProxy>();
  const TcpRelay link(nginx ? reverse->port() : forward->port());

  Truck truck(office, new_gateway_url(), "truck-07");
  office.enroll(truck.identity.line());
  JetStreamClient(truck.edge.url()).delete_stream(kEdgeStream);  // DemoStream has other settings
  Readings readings;
  const auto edge = DemoStream::open(truck.edge.url(), kEdgeStream, "telemetry.>");
  CHECK(edge.ok());
  const auto next = [&](std::uint64_t) { return readings.next(); };
  CHECK((*edge)->publish_each(kProxiedReadings, next, [](std::uint64_t) { return true; }).ok());
  truck.box.start();
  CHECK(taken(truck.box, kProxiedReadings));
  CHECK(truck.box.terminate() == 0);

  std::string keys = fmt::format("tls_ca = '{}'\n", authority.ca());
  if (!nginx)
    keys += fmt::format("proxy = '127.0.0.1:{}'\nproxy_login_file = '{}'\n", link.port(), forward->login_file());
  const std::string url = fmt::format("https://127.0.0.1:{}/holdfast", nginx ? link.port() : port_of(hub.url));
  truck.box.configure(truck.setup(url, "truck-07", keys));
  truck.box.start();
  CHECK(eventually([&] { return truck.count("in_custody") == 0; }, kPatience, 100ms));
  CHECK(JetStreamClient(hub.server.url()).stream(kHubStream).messages == kProxiedReadings);
  const std::size_t bytes = link.bytes();
  const std::string name = nginx ? "https_wire_bytes_nginx" : "https_wire_bytes_tinyproxy";
  report(name, static_cast<double>(bytes) / kProxiedReadings, 20, "bytes/record");
  (void)eventually([&] { return link.bytes() != bytes; }, idle, 100ms);
  report(name + "_idle", static_cast<double>(link.bytes() - bytes), 0, "bytes");
}

// Keeps its TLS connection open.
class HttpsDevice {
 public:
  HttpsDevice(std::size_t number, const Office& office, const HttpClientOptions& options)
      : identity{fmt::format("truck-{}", number)}, office_(office), client_(options) {}

  // Returns the seconds until the receipt, which must confirm the records.
  double send(int port, std::size_t records, const std::string& payload) {
    const Bytes bundle =
        identity.seal(office_.key, identity.records(std::vector<std::string>(records, kSubject), payload));
    const std::string url = fmt::format("https://127.0.0.1:{}{}", port, bundle_path(identity.key.public_key().id()));
    const Nanoseconds began = system_clock().monotonic();
    const auto response = client_.exchange({0, "POST", url, {}, bundle});
    const double seconds = seconds_since(began);
    CHECK(response.ok());
    const std::string verdict = identity.verdict(office_.key, bundle, as_bytes(response->body), records);
    const bool confirmed = verdict == words_of(std::vector<Outcome>(records));
    if (!confirmed) fmt::print(stderr, "{}: {}; {}\n", identity.site, verdict, http_fault_text(response->fault));
    CHECK(confirmed);
    return seconds;
  }

  TestDevice identity;

 private:
  const Office& office_;
  HttpClient client_;
};

// One request over TLS, of which the caller decides when each piece leaves.
class PacedUpload {
 public:
  PacedUpload(int port, std::string request) : socket_(port), rest_(std::move(request)) {
    CHECK(SSL_set_fd(session_.get(), socket_.descriptor()) == 1 && SSL_connect(session_.get()) == 1);
  }

  void send(std::size_t most) {
    std::size_t sent = 0;
    CHECK(rest_.empty() || SSL_write_ex(session_.get(), rest_.data(), std::min(most, rest_.size()), &sent) == 1);
    rest_.erase(0, sent);
  }
  // Returns the response's body. The gateway writes a short response as one TLS record.
  std::string finish() {
    send(rest_.size());
    std::string response(4096, '\0');
    std::size_t size = 0;
    CHECK(SSL_read_ex(session_.get(), response.data(), response.size(), &size) == 1);
    response.resize(size);
    return response.substr(response.find("\r\n\r\n") + 4);
  }

 private:
  HttpConnection socket_;
  std::string rest_;
  std::unique_ptr<SSL_CTX, decltype(&SSL_CTX_free)> context_{SSL_CTX_new(TLS_client_method()), &SSL_CTX_free};
  std::unique_ptr<SSL, decltype(&SSL_free)> session_{SSL_new(context_.get()), &SSL_free};
};

}  // namespace

void measure_https_wire_bytes(const Scale& scale) {
  for (const bool nginx : {true, false}) {
    if (const std::string why = nginx ? why_no_nginx() : why_no_tinyproxy(); !why.empty()) {
      fmt::print(stderr, "part of https_wire_bytes is skipped: {}\n", why);
      continue;
    }
    measure_through(nginx, scale.quick ? 5s : 45s);
  }
}

void measure_https_fleet(const Scale& /*scale*/) {
  constexpr std::size_t kDevices = 1000, kSlow = 50, kUploadBytes = 950U << 10;
  rlimit files{};
  CHECK(::getrlimit(RLIMIT_NOFILE, &files) == 0);
  files.rlim_cur = files.rlim_max;
  CHECK(::setrlimit(RLIMIT_NOFILE, &files) == 0);
  CertificateAuthority authority;
  const Office office;
  HttpClientOptions options;
  options.tls_ca = authority.ca();
  options.connect_limit = kPatience;
  std::deque<HttpsDevice> devices;
  std::string lines;
  while (devices.size() < kDevices) lines += devices.emplace_back(devices.size(), office, options).identity.line();
  office.enroll(lines);
  const HttpsHub hub(office, authority.issue("hub", "IP:127.0.0.1"));
  const int port = port_of(hub.url);
  std::mt19937_64 random(test_seed());
  std::string photo(kUploadBytes, '\0');
  std::ranges::generate(photo, [&] { return static_cast<char>(random()); });

  // Each other device sends one bundle. Every tenth is large enough to compete for the uploads' memory.
  const auto round = [&] {
    std::vector<double> times;
    times.reserve(kDevices);
    for (std::size_t at = kSlow; at < kDevices; ++at)
      times.push_back(1000 * (at % 10 == 0 ? devices[at].send(port, 1, photo.substr(0, 200'000))
                                           : devices[at].send(port, 5, "reading")));
    std::ranges::sort(times);
    return times;
  };
  round();  // opens the connections
  const std::vector<double> alone = round();

  // The gateway holds most of each upload during the round, and more arrives at 1 KiB/s.
  std::deque<PacedUpload> uploads;
  std::vector<Bytes> bundles(kSlow);
  for (std::size_t at = 0; at < kSlow; ++at) {
    TestDevice& device = devices[at].identity;
    bundles[at] = device.seal(office.key, device.records({kSubject}, photo));
    uploads.emplace_back(port, post_request(bundle_path(device.key.public_key().id()), as_text(bundles[at])))
        .send(kUploadBytes * 3 / 4);
  }
  auto running = std::async(std::launch::async, round);
  while (running.wait_for(1s) == std::future_status::timeout) {
    for (PacedUpload& upload : uploads) upload.send(1024);
  }
  const std::vector<double> beside = running.get();
  for (std::size_t at = 0; at < kSlow; ++at)
    CHECK(devices[at].identity.verdict(office.key, bundles[at], as_bytes(uploads[at].finish()), 1) == "delivered");

  report("https_fleet_median", median(beside), median(alone), "ms");
  report("https_fleet_slowest", beside.back(), alone.back(), "ms");
  const std::string status = file_text(fmt::format("/proc/{}/status", hub.gateway.program.pid()));
  report("https_fleet_memory", std::stod(status.substr(status.find("VmHWM:") + 6)) / 1024, 128, "MiB");
}

}  // namespace holdfast
