// The real program between real servers, against a bare client that does the same over the wire and keeps nothing.
#include <fmt/format.h>
#include <unistd.h>

#include <algorithm>
#include <fstream>
#include <sstream>

#include "appliance/intake/sources/nats/consumer_fit.h"
#include "forwarder/clients/nats/nats_headers.h"
#include "forwarder/targets/nats/nats_wire.h"
#include "tests/bench/drain.h"
#include "tests/bench/meter.h"
#include "tests/bench/plain_nats.h"
#include "tests/support/appliance.h"
#include "tests/support/paths.h"
#include "tests/support/patience.h"
#include "tests/support/servers/jetstream_client.h"
#include "tests/support/servers/nats_server.h"

namespace holdfast {
namespace {

constexpr std::size_t kWindow = 1024;  // records, or as many as hold
constexpr std::size_t kWindowBytes = 16u << 20;
// What fits into the journal's three quarters: beyond that it is not the intake alone that is measured.
constexpr std::uint64_t kJournalled = 40u << 20;

std::uint64_t messages_of(std::size_t size, bool quick) {
  const std::uint64_t most = quick ? 20'000 : 60'000;
  return std::min<std::uint64_t>(most, kJournalled / (size + 256));
}

// Microseconds of processor time that a process has had (proc(5): fields 14 and 15 of stat, in clock ticks).
double processor_time_of(pid_t pid) {
  std::ifstream file(fmt::format("/proc/{}/stat", pid));
  std::string text;
  std::getline(file, text);
  std::istringstream fields(text.substr(std::min(text.rfind(')') + 1, text.size())));
  std::string skipped;
  for (int field = 3; field < 14; ++field) fields >> skipped;
  double user = 0, system = 0;
  fields >> user >> system;
  return (user + system) / static_cast<double>(::sysconf(_SC_CLK_TCK)) * 1e6;
}

// Of one side of the intake.
struct Taken {
  std::vector<double> processor_time;  // microseconds a record, of each round
  void note(pid_t pid, double before, std::uint64_t count) {
    processor_time.push_back((processor_time_of(pid) - before) / static_cast<double>(count));
  }
};

// Messages a second that the program takes in; there is no uplink, and all of it stays in the journal.
double intake(Edge& edge, Taken& taken, const std::string& program = holdfast_binary()) {
  const std::string hub = nats_target("hub", "nats://127.0.0.1:1"), lingers = "linger = \"10m\"";
  // The journal is made once, in the first second of a box.
  Appliance box(program, {nats_source(edge.url(), "NONE") + hub, lingers});
  box.start();
  CHECK(eventually([&] { return box.has_whole_journal(); }));
  box.terminate();
  box.configure({edge.source() + hub, lingers});
  box.start();
  Meter meter(edge.count());
  const double before = processor_time_of(box.pid());
  watch(meter, [&] { return box.status()["accounting"]["taken"].count(); });
  taken.note(box.pid(), before, edge.count());
  box.kill9();
  return meter.rate();
}

// From a consumer like the program's.
double plain_intake(Edge& edge, Taken& taken) {
  const std::string consumer = edge.new_consumer();
  JetStreamClient(edge.url()).make_consumer("EDGE", asked_consumer({.name = consumer}));
  const double before = processor_time_of(::getpid());
  const double rate = plain_pull_rate(edge.url(), "EDGE", consumer, edge.count(), kBatch);
  taken.note(::getpid(), before, edge.count());
  return rate;
}

void measure_intake(Edge& edge, const std::string& suffix, int rounds, const std::string& against) {
  Taken ours, plain;
  const Pair pair = alternate(
      rounds, [&] { return intake(edge, ours); }, [&] { return plain_intake(edge, plain); });
  report("intake_throughput" + suffix, pair.ours, pair.limit, "records/s");
  report("intake_cpu" + suffix, median(ours.processor_time), median(plain.processor_time), "us/record");
  if (against.empty()) return;
  Taken unused;
  const Pair programs = alternate(
      rounds, [&] { return intake(edge, unused); }, [&] { return intake(edge, unused, against); });
  report("intake_throughput" + suffix + "_against", programs.ours, programs.limit, "records/s");
}

// The headers and payload of the target.
double plain_publishes(const std::string& at, std::uint64_t count, std::size_t size, std::size_t window) {
  DueRecord record = bench_record();
  record.envelope.payload = Bytes(size, 'x');
  const Delivery delivery{&record, "seq:test:EDGE:1:1"};
  const auto wire = wire_for(delivery, {}, kBenchSite);
  HeaderBlock headers;
  wire_headers(delivery, kBenchSite, *wire, headers);
  return plain_publish_rate("nats://" + at, wire->subject, parse_nats_head(headers.text())->headers,
                            record.envelope.payload, count, std::min(window, kWindowBytes / size));
}

}  // namespace

Upstream nats_upstream(std::size_t window, std::size_t size) {
  const auto hub = std::make_shared<NatsServer>();
  const auto make_stream = [hub] { JetStreamClient(hub->url()).make_stream("HUB", {"telemetry.>"}); };
  make_stream();
  Upstream upstream;
  upstream.address = fmt::format("127.0.0.1:{}", hub->port());
  upstream.target = [window](const std::string& at) {
    return fmt::format("type = \"nats\"\nurl = \"nats://{}\"\nwindow = {}\n", at, window);
  };
  upstream.limit = [=](const std::string& at, std::uint64_t count) { return plain_publishes(at, count, size, window); };
  upstream.empty = [=] {
    JetStreamClient(hub->url()).delete_stream("HUB");
    make_stream();
  };
  upstream.stop = [hub] { hub->kill(); };
  upstream.start = [hub] { hub->start(); };
  return upstream;
}

void measure_servers(const Scale& scale) {
  std::vector<std::size_t> sizes{kPayload};
  if (!scale.quick) sizes.insert(sizes.end(), {128, 65536});
  for (const std::size_t size : sizes) {
    const std::string suffix = size == kPayload ? "" : "_" + std::to_string(size);
    Edge edge(messages_of(size, scale.quick), size);
    measure_intake(edge, suffix, scale.quick ? 3 : 9, scale.against);
    const Pair pair = drain(edge, nats_upstream(kWindow, size), scale.quick ? 3 : 7);
    report("drain_throughput" + suffix, pair.ours, pair.limit, "records/s");
  }
  if (scale.quick) return;
  Edge random(messages_of(kPayload, false), kPayload, true);
  const Pair pair = drain(random, nats_upstream(kWindow), 7);
  report("drain_throughput_random", pair.ours, pair.limit, "records/s");
}

}  // namespace holdfast
