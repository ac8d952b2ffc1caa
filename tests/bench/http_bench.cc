// The HTTP target: the real program with a backlog in files to a real nginx, against libcurl in a tight loop with the
// same requests in the same window; and what the number of requests at once is worth, near and far.
#include <fmt/format.h>

#include "forwarder/targets/http/http_target.h"
#include "spool/base/check.h"
#include "tests/bench/drain.h"
#include "tests/bench/plain_http.h"
#include "tests/support/servers/nginx_server.h"

namespace holdfast {
namespace {

constexpr std::size_t kUsual = 32;

std::string url_at(const std::string& at) {
  return fmt::format("http://{}/in", at);
}

// As the target sends them.
double limit(const std::string& at, std::uint64_t count, std::size_t in_flight) {
  const DueRecord record = bench_record();
  const Delivery delivery{&record, "seq:bench:EDGE:1:1"};
  HttpRequest request;
  request.method = "POST";
  request.url = url_at(at);
  request.headers = http_record_headers(delivery, kBenchSite, HttpBody::raw);
  request.headers.push_back({"Idempotency-Key", delivery.wire_key});
  request.headers.push_back({"Content-Type", "application/octet-stream"});
  request.body = record.envelope.payload;
  return plain_http_rate({&request, 1}, count, in_flight, 204);
}

// Records a second through the target alone, with so many requests at once.
double rate_of(const std::string& at, std::size_t in_flight, std::size_t count) {
  HttpTargetOptions options;
  options.site = kBenchSite;
  options.url = url_at(at);
  options.client.https_only = false;
  options.client.window = in_flight;
  HttpTarget target(options);
  std::vector<DueRecord> records(count);
  std::vector<Delivery> window;
  for (std::size_t i = 0; i < count; ++i) {
    records[i].sequence = i + 1;
    records[i].envelope.subject = "telemetry.a";
    records[i].envelope.payload = Bytes(kPayload, 'x');
    window.push_back({&records[i], fmt::format("msg:{}", i)});
  }
  const auto began = system_clock().monotonic();
  std::size_t delivered = 0;
  CHECK(target
            .deliver(window,
                     [&](std::size_t, const Outcome& outcome) { delivered += outcome.kind == OutcomeKind::delivered; })
            .ok());
  CHECK(delivered == count);
  return static_cast<double>(count) / seconds_since(began);
}

void measure_in_flight(const std::string& near) {
  const auto link = far_link(near);
  const std::string& far = link->address();
  const auto compare = [](const std::string& name, const auto& ours, const auto& against) {
    const Pair pair = alternate(3, ours, against);
    report(name, pair.ours, pair.limit, "records/s");
  };
  for (const std::size_t in_flight : {1, 4, 8, 16, 32, 64}) {
    const std::string name = fmt::format("http_in_flight_{}", in_flight);
    compare(
        name, [&] { return rate_of(near, in_flight, 10'000); }, [&] { return limit(near, 10'000, kUsual); });
    compare(
        name + "_100ms", [&] { return rate_of(far, in_flight, in_flight * 20); },
        [&] { return limit(far, in_flight * 20, in_flight); });
  }
}

}  // namespace

Upstream http_upstream(std::size_t in_flight) {
  NginxOptions options;
  options.logs = false;
  const auto nginx = std::make_shared<NginxServer>(options);
  Upstream upstream;
  upstream.address = fmt::format("127.0.0.1:{}", nginx->port());
  upstream.target = [in_flight](const std::string& at) {
    return fmt::format("type = \"http\"\nurl = \"{}\"\nin_flight = {}\n", url_at(at), in_flight);
  };
  upstream.limit = [in_flight](const std::string& at, std::uint64_t count) { return limit(at, count, in_flight); };
  upstream.stop = [nginx] { nginx->stop(); };
  upstream.start = [nginx] { nginx->start(); };
  return upstream;
}

void measure_http(const Scale& scale) {
  if (!why_no_nginx().empty()) return;
  const Upstream nginx = http_upstream(kUsual);
  Edge edge(scale.quick ? 6'000 : 30'000);
  const Pair pair = drain(edge, nginx, scale.quick ? 1 : 5);
  report("drain_http", pair.ours, pair.limit, "records/s");
  if (!scale.quick) measure_in_flight(nginx.address);
}

}  // namespace holdfast
