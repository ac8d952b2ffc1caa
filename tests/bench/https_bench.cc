// A gateway over HTTPS: bytes on the wire through real proxies, and 1,000 devices of which 50 upload slowly.
#include <fmt/format.h>
#include <sys/resource.h>

#include <deque>
#include <future>
#include <random>

#include "appliance/demo/demo_stream.h"
#include "appliance/demo/readings.h"
#include "tests/bench/figures.h"
#include "tests/integration/gateway_scene.h"
#include "tests/support/net/tcp_relay.h"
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
    CHECK(response.ok() && identity.verdict(office_.key, bundle, as_bytes(response->body), records) ==
                               words_of(std::vector<Outcome>(records)));
    return seconds;
  }

  TestDevice identity;

 private:
  const Office& office_;
  HttpClient client_;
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
  constexpr std::size_t kDevices = 1000, kSlow = 50, kUploadBytes = 950U << 10, kSlowRate = 32U << 10;
  rlimit files{};
  CHECK(::getrlimit(RLIMIT_NOFILE, &files) == 0);
  files.rlim_cur = files.rlim_max;
  CHECK(::setrlimit(RLIMIT_NOFILE, &files) == 0);
  CertificateAuthority authority;
  const Office office;
  HttpClientOptions options;
  options.tls_ca = authority.ca();
  std::deque<HttpsDevice> devices;
  std::string lines;
  while (devices.size() < kDevices) lines += devices.emplace_back(devices.size(), office, options).identity.line();
  office.enroll(lines);
  const HttpsHub hub(office, authority.issue("hub", "IP:127.0.0.1"));
  const int port = port_of(hub.url);
  std::mt19937_64 random(std::random_device{}());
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

  std::deque<TcpRelay> links;
  std::vector<std::future<double>> uploads;
  uploads.reserve(kSlow);
  for (std::size_t at = 0; at < kSlow; ++at) {
    TcpRelay& link = links.emplace_back(port);
    link.buffer_deeply(kSlowRate);
    uploads.push_back(
        std::async(std::launch::async, [&, at, to = link.port()] { return devices[at].send(to, 1, photo); }));
  }
  // The round runs when the gateway holds more than half of each upload.
  CHECK(uploads.front().wait_for(std::chrono::seconds(kUploadBytes / kSlowRate / 2 + 2)) ==
        std::future_status::timeout);
  const std::vector<double> beside = round();
  for (auto& upload : uploads) upload.get();

  report("https_fleet_median", median(beside), median(alone), "ms");
  report("https_fleet_slowest", beside.back(), alone.back(), "ms");
  const std::string status = file_text(fmt::format("/proc/{}/status", hub.gateway.program.pid()));
  report("https_fleet_memory", std::stod(status.substr(status.find("VmHWM:") + 6)) / 1024, 128, "MiB");
}

}  // namespace holdfast
