// CPU time and peak memory of the whole program while it drains small records in batches to an HTTP server.
#include <fmt/format.h>

#include <algorithm>
#include <deque>

#include "appliance/cli/demo/readings.h"
#include "spool/base/check.h"
#include "tests/bench/bench_disk.h"
#include "tests/bench/figures.h"
#include "tests/bench/meter.h"
#include "tests/bench/record_memory.h"
#include "tests/support/appliance.h"
#include "tests/support/net/http_connection.h"
#include "tests/support/patience.h"
#include "tests/support/servers/nats_server.h"
#include "tests/support/servers/nginx_server.h"

namespace holdfast {
namespace {

using namespace std::chrono_literals;

constexpr std::uint64_t kProducers = 50;
// The small backlog fits into one journal segment. The large one has gone round the whole journal.
constexpr std::uint64_t kSmallBacklog = 20'000, kLargeBacklog = 200'000;
constexpr double kCpuLimitMicroseconds = 25;
constexpr double kSmallMemoryLimitMiB = 33 * 1.05, kLargeMemoryLimitMiB = 47 * 1.05;  // a twentieth above the measured

void post_readings(int port, std::uint64_t count) {
  std::deque<HttpConnection> producers;
  while (producers.size() < kProducers) producers.emplace_back(port);
  Readings readings;
  for (std::uint64_t posted = 0; posted < count; posted += kProducers) {
    for (HttpConnection& producer : producers) {
      DemoReading reading = readings.next();
      std::ranges::replace(reading.subject, '.', '/');
      CHECK(producer.send(post_request('/' + reading.subject, reading.payload, "Content-Type: application/json\r\n")));
    }
    for (HttpConnection& producer : producers) CHECK(producer.read().status == 201);
  }
}

// CPU time counts from the end of the outage until the last file is removed. The peak includes the intake.
std::vector<Figure> drain_once(const std::string& program, NginxServer& nginx, std::uint64_t count,
                               const std::string& suffix) {
  const int port = free_port();
  nginx.stop();
  const std::string tables = fmt::format(
      "[[source]]\nname = \"devices\"\ntype = \"http\"\nlisten = \"{}\"\n"
      "[[target]]\nname = \"up\"\ntype = \"http\"\nurl = \"{}\"\nbody = \"envelope\"\nbatch = 1000\n",
      port, nginx.url());
  Appliance box(program, {tables, "linger = \"1s\""});
  box.start();
  CHECK(eventually([&] { return box.has_whole_journal(); }));
  post_readings(port, count);
  CHECK(eventually([&] { return box.status()["backlog"]["in_files"].count() == count; }, 5min, 100ms));

  const double before = processor_seconds(box.pid());
  nginx.start();
  (void)box.ask("target kick", Json(Json::Fields{{"target", "up"}}));
  // Asking for the status would add to the program's CPU time.
  CHECK(eventually([&] { return !has_record_files(box.spool()); }, 5min, 100ms));
  const double microseconds = (processor_seconds(box.pid()) - before) * 1e6 / static_cast<double>(count);
  const double peak = peak_mebibytes_of(box.pid());
  CHECK(box.target("up")["delivered"].count() == count);
  return {{"drain_cpu" + suffix, microseconds, kCpuLimitMicroseconds, "us/record"},
          {"drain_rss" + suffix, peak, count == kSmallBacklog ? kSmallMemoryLimitMiB : kLargeMemoryLimitMiB, "MiB"}};
}

}  // namespace

void measure_drain_cpu(const Scale& scale) {
  if (!why_no_nginx().empty()) return;
  NginxServer nginx({.logs = false});
  const auto measure = [&](const std::string& suffix, std::uint64_t count) {
    report_rounds(scale, 5, [&](const std::string& program) { return drain_once(program, nginx, count, suffix); });
  };
  measure("", kSmallBacklog);
  if (!scale.quick) measure("_200k", kLargeBacklog);
}

}  // namespace holdfast
