// The HTTP source's rate while `holdfast tail` prints, and while it is stopped, against the rate without it.
#include <fmt/format.h>

#include <deque>

#include "appliance/cli/demo/readings.h"
#include "spool/base/check.h"
#include "tests/bench/figures.h"
#include "tests/support/appliance.h"
#include "tests/support/net/free_port.h"
#include "tests/support/net/http_connection.h"
#include "tests/support/paths.h"
#include "tests/support/patience.h"

namespace holdfast {
namespace {

constexpr std::size_t kTailProducers = 50;

enum class Watcher : std::uint8_t { none, printing, stopped };

double watched_rate(Watcher watcher, std::size_t requests) {
  const int port = free_port();
  const std::string source = fmt::format("[[source]]\nname = 'in'\ntype = 'http'\nlisten = '{}'\n", port);
  Appliance box(holdfast_binary(), {source + nats_target("hub", fmt::format("nats://127.0.0.1:{}", free_port()))});
  box.start();
  CHECK(eventually([&] { return box.has_whole_journal(); }));
  Program tail;
  if (watcher != Watcher::none) {
    const std::string notes = box.directory() + "/tail.log";
    tail.start({holdfast_binary(), "tail", "-c", box.config_file()}, {"/dev/null", notes});
    CHECK(eventually([&] { return !file_text(notes).empty(); }) && tail.running());
  }
  if (watcher == Watcher::stopped) tail.freeze();
  std::deque<HttpConnection> producers;
  while (producers.size() < kTailProducers) producers.emplace_back(port);
  const std::string request = post_request("/telemetry/sensor", Readings(std::chrono::seconds(1)).next().payload);
  const Nanoseconds began = system_clock().monotonic();
  for (std::size_t posted = 0; posted < requests; posted += kTailProducers) {
    for (HttpConnection& producer : producers) CHECK(producer.send(request));
    for (HttpConnection& producer : producers) CHECK(producer.read().status == 201);
  }
  return static_cast<double>(requests) / seconds_since(began);
}

}  // namespace

void measure_tail(const Scale& scale) {
  const std::size_t requests = scale.quick ? 30'000 : 100'000;
  for (const Watcher watcher : {Watcher::printing, Watcher::stopped}) {
    const Pair pair = alternate(
        scale.quick ? 3 : 5, [&] { return watched_rate(watcher, requests); },
        [&] { return watched_rate(Watcher::none, requests); });
    report(watcher == Watcher::printing ? "intake_tail" : "intake_tail_stopped", pair.ours, pair.limit, "requests/s");
  }
}

}  // namespace holdfast
