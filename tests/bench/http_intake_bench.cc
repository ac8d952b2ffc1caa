// The program's HTTP source, against the same server answering at once and storing nothing.
#include <fmt/format.h>
#include <sys/epoll.h>

#include <algorithm>
#include <array>
#include <deque>

#include "appliance/intake/sources/http/http_source_options.h"
#include "spool/fs/posix_file.h"
#include "tests/bench/figures.h"
#include "tests/bench/meter.h"
#include "tests/support/appliance.h"
#include "tests/support/net/http_connection.h"
#include "tests/support/paths.h"
#include "tests/support/patience.h"
#include "tests/support/servers/nats_server.h"

namespace holdfast {
namespace {

constexpr std::size_t kConnections = 256, kBodyBytes = 1024;
// As in intake_throughput, everything fits in the journal.
constexpr std::uint64_t kRequests = 32'000;
constexpr double kMemoryLimit = 64;

// Requests a second, with one outstanding on each connection.
double post_all(int port) {
  const std::string request = post_request("/telemetry/a", std::string(kBodyBytes, 'x'));
  const Descriptor poller(::epoll_create1(EPOLL_CLOEXEC));
  std::deque<HttpConnection> clients;
  while (clients.size() < kConnections) {
    epoll_event event{EPOLLIN, {.ptr = &clients.emplace_back(port)}};
    CHECK(::epoll_ctl(poller.get(), EPOLL_CTL_ADD, clients.back().descriptor(), &event) == 0);
    CHECK(clients.back().send(request));
  }
  Meter meter(kRequests);
  std::array<epoll_event, kConnections> events{};
  for (std::uint64_t answered = 0; !meter.see(answered);) {
    const int ready = ::epoll_wait(poller.get(), events.data(), events.size(), 60'000);
    CHECK(ready > 0);
    for (const epoll_event& event : std::span(events).first(static_cast<std::size_t>(ready))) {
      auto& client = *static_cast<HttpConnection*>(event.data.ptr);
      CHECK(client.read().status == 201);
      if (++answered + kConnections <= kRequests) CHECK(client.send(request));
    }
  }
  return meter.rate();
}

double stored_rate(std::vector<double>& memory) {
  const int port = free_port();
  const std::string source = fmt::format("[[source]]\nname = \"devices\"\ntype = \"http\"\nlisten = \"{}\"\n", port);
  Appliance box(holdfast_binary(), {source + nats_target("hub", "nats://127.0.0.1:1"), "linger = \"10m\""});
  box.start();
  CHECK(eventually([&] { return box.has_whole_journal(); }));
  const double rate = post_all(port);
  CHECK(box.status()["accounting"]["taken"].count() == kRequests);
  memory.push_back(mebibytes_of(box.pid()));
  box.kill9();
  return rate;
}

double unstored_rate() {
  ServerOptions options = HttpSourceOptions().server;
  options.listen.port = 0;
  const auto answer = [](const ServerRequest&, const Respond& respond) { respond({201, "application/json", "{}\n"}); };
  const auto server = HttpServer::start(options, {answer});
  return post_all((*server)->port());
}

}  // namespace

void measure_http_intake(const Scale& scale) {
  std::vector<double> memory;
  const Pair pair = alternate(scale.quick ? 3 : 5, [&] { return stored_rate(memory); }, unstored_rate);
  report("intake_http", pair.ours, pair.limit, "requests/s");
  report("intake_http_rss", median(memory), kMemoryLimit, "MiB");
}

}  // namespace holdfast
