// The slowest response of the status page and of the metrics with a large backlog: after a start, while the spool is
// being reconciled, and during `holdfast audit`, which reads the whole index and lists every file.
#include <fmt/format.h>

#include <algorithm>

#include "spool/base/check.h"
#include "tests/bench/bench_spool.h"
#include "tests/bench/figures.h"
#include "tests/support/appliance.h"
#include "tests/support/net/free_port.h"
#include "tests/support/paths.h"
#include "tests/support/patience.h"
#include "tests/support/remove_tree.h"
#include "tests/support/web_client.h"

namespace holdfast {
namespace {

constexpr std::size_t kWebReadingBytes = 64;
constexpr int kLeastRequests = 200;
constexpr double kLimitMs = 100;

void fill_spool(const Appliance& box, std::uint64_t records) {
  BenchSpool spool(box.spool(), box.key_file());
  spool.keep_house();
  for (std::uint64_t put = 0; put < records; put += kBatch)
    spool.put(spool.batch(std::min<std::uint64_t>(kBatch, records - put), kWebReadingBytes));
  spool.close();
}

// Includes connecting.
double response_ms(int port, const std::string& path) {
  const Nanoseconds began = system_clock().monotonic();
  CHECK(web_request(port, path).status == 200);
  return seconds_since(began) * 1000;
}

}  // namespace

void measure_web(const Scale& scale) {
  const std::uint64_t records = scale.quick ? 10'000 : 1'000'000;
  const int port = free_port();
  const std::string absent = fmt::format("nats://127.0.0.1:{}", free_port());
  Appliance box(holdfast_binary(), {nats_source(absent, "EDGE") + nats_target("hub", absent) +
                                        fmt::format("[web]\nlisten = \"127.0.0.1:{}\"\n\n", port),
                                    "max_bytes = \"100GiB\"", scale.directory + "/web"});
  fill_spool(box, records);
  box.start();
  CHECK(metric_value(web_request(port, "/metrics").body, "holdfast_backlog_records") == static_cast<double>(records));

  Program audit;
  const std::string output = box.directory() + "/audit.log";
  audit.start({holdfast_binary(), "audit", "--config", box.config_file()}, {output, output});
  double page = 0, metrics = 0;
  int requests = 0;
  const auto measured = [&] {
    page = std::max(page, response_ms(port, "/"));
    metrics = std::max(metrics, response_ms(port, "/metrics"));
    return ++requests >= kLeastRequests && !audit.running();
  };
  CHECK(eventually(measured, std::chrono::minutes(15)));
  CHECK(audit.wait(std::chrono::seconds(1)) == 0);

  const std::string suffix = scale.quick ? "10k" : "1m";
  report("web_page_" + suffix, page, kLimitMs, "ms");
  report("web_metrics_" + suffix, metrics, kLimitMs, "ms");
  box.kill9();
  remove_tree(box.state());
}

}  // namespace holdfast
