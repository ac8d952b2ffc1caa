// Bundles against direct delivery and a compressing leaf node: bytes on the wire, a thin link, and loopback speed.
// Also the bytes of compressed HTTP batches, for the same readings, and a gateway with a spool beside faulty targets.
#include <fmt/format.h>
#include <unistd.h>

#include <algorithm>
#include <atomic>
#include <cstdio>
#include <cstdlib>
#include <fstream>
#include <future>
#include <optional>
#include <utility>

#include "appliance/cli/demo/demo_stream.h"
#include "appliance/cli/demo/readings.h"
#include "forwarder/encoding/compression.h"
#include "tests/bench/bench_disk.h"
#include "tests/bench/drain.h"
#include "tests/bench/gateway_hub.h"
#include "tests/bench/hub_spool.h"
#include "tests/bench/meter.h"
#include "tests/bench/record_memory.h"
#include "tests/support/appliance.h"
#include "tests/support/net/http_connection.h"
#include "tests/support/net/network_link.h"
#include "tests/support/paths.h"
#include "tests/support/servers/http_stub.h"
#include "tests/support/servers/jetstream_client.h"
#include "tests/support/sim/simulated_clock.h"
#include "tests/support/uplink/remote_server.h"

namespace holdfast {
namespace {

using namespace std::chrono_literals;

constexpr std::uint64_t kReadings = 20'000;
constexpr Nanoseconds kDeliveryLimit = 5min;
constexpr const char* kLeafServer = "HOLDFAST_LEAF_NATS_SERVER";  // 2.10 or later; tests/bench/run.sh sets it

void publish_readings(const std::string& url, std::uint64_t count) {
  Readings readings;
  const auto edge = DemoStream::open(url, "EDGE", "telemetry.>");
  CHECK(edge.ok());
  const auto next = [&](std::uint64_t) { return readings.next(); };
  CHECK((*edge)->publish_each(count, next, [](std::uint64_t) { return true; }).ok());
}

std::unique_ptr<FaultProxy> counting_link(int port) {
  auto link = FaultProxy::start(fmt::format("127.0.0.1:{}", port), 5s);
  CHECK(link.ok());
  return *std::move(link);
}

double bytes_per_reading(const FaultProxy& link) {
  return static_cast<double>(link.counts().up + link.counts().down) / kReadings;
}

// Leaves `count` readings from the edge stream in the stopped device's spool.
void store_burst(Appliance& box, const NatsServer& edge, std::uint64_t count, const std::string& source_keys = "") {
  box.configure({nats_source(edge.url(), "EDGE", source_keys) + nats_target("hub", "nats://127.0.0.1:1")});
  box.start();
  CHECK(eventually([&] { return box.status()["accounting"]["taken"].count() == count; }, kDeliveryLimit));
  CHECK(box.terminate() == 0);
}

// Likewise, as if they had arrived a second apart: the stream's and the device's times vary by up to a millisecond.
void store_slowly(Appliance& box) {
  SimulatedClock clock;
  BenchSpool spool(box.spool(), box.key_file(), {.clock = &clock});
  Readings readings(1s);
  std::mt19937 jitter(2);
  for (std::uint64_t done = 0; done < kReadings; ++done) {
    std::vector<Arrival> arrivals = spool.batch(1);
    Envelope& envelope = arrivals[0].envelope;
    const DemoReading reading = readings.next();
    envelope.subject = reading.subject;
    envelope.payload.assign(reading.payload.begin(), reading.payload.end());
    clock.advance(999ms + Nanoseconds(jitter() % 1'000'000));
    envelope.origin.timestamp_ns = clock.wall().since_1970.count();
    clock.advance(Nanoseconds(jitter() % 1'000'000));
    arrivals[0].identity = std::get<Identity>(identify({Strategy::stream_sequence}, kBenchSite, envelope));
    spool.put(arrivals);
  }
  spool.close();
}

// Likewise through the HTTP source, with one request for each reading.
void store_posted(Appliance& box) {
  const int port = free_port();
  box.configure({fmt::format("[[source]]\nname = \"devices\"\ntype = \"http\"\nlisten = \"127.0.0.1:{}\"\n", port) +
                 nats_target("hub", "nats://127.0.0.1:1")});
  box.start();
  CHECK(eventually([&] { return HttpConnection(port).exchange("GET / HTTP/1.1\r\nHost: a\r\n\r\n").status != 0; }));
  HttpConnection producer(port);
  Readings readings;
  for (std::uint64_t done = 0; done < kReadings; ++done) {
    DemoReading reading = readings.next();
    std::ranges::replace(reading.subject, '.', '/');
    const std::string request =
        post_request('/' + reading.subject, reading.payload, "Content-Type: application/json\r\n");
    CHECK(producer.exchange(request).status == 201);
  }
  CHECK(box.terminate() == 0);
}

// To an endpoint that answers each batch with a bare 204.
double http_wire_bytes(const std::string& body, const std::function<void(Appliance&)>& store) {
  std::atomic<std::uint64_t> lines = 0;
  const HttpStub endpoint([&](const StubRequest& request) {
    const bool is_compressed = request.header("content-encoding") == "gzip";
    const Bytes plain =
        decompress(as_bytes(request.body), is_compressed ? Compression::gzip : Compression::none, std::size_t{64} << 20)
            .value_or(Bytes());
    CHECK(!plain.empty());
    lines += std::ranges::count(plain, '\n') + (plain.back() == '\n' ? 0 : 1);
    return StubAnswer();
  });
  const auto link = counting_link(endpoint.port());
  Appliance box(holdfast_binary(), {});
  store(box);
  box.configure(
      {fmt::format("[[target]]\nname = \"hub\"\ntype = \"http\"\nurl = \"http://{}/in\"\nbody = \"{}\"\nbatch = 1000\n"
                   "compression = \"gzip\"\n",
                   link->address(), body)});
  box.start();
  CHECK(eventually([&] { return box.target("hub")["delivered"].count() == kReadings; }, kDeliveryLimit));
  CHECK(lines == kReadings);
  return bytes_per_reading(*link);
}

double wire_bytes(bool bundles, const std::string& keys, const std::function<void(Appliance&)>& store,
                  const std::string& spool_disk = "") {
  GatewayHub hub(spool_disk);
  const auto link = counting_link(hub.port());
  Appliance box(holdfast_binary(), {});
  store(box);
  box.configure({hub.target(bundles, link->address(), keys)});
  box.start();
  CHECK(eventually([&] { return box.target("hub")["delivered"].count() == kReadings; }, kDeliveryLimit));
  CHECK(eventually([&] { return hub.stored() == kReadings; }, kDeliveryLimit));
  return bytes_per_reading(*link);
}

bool has_leaf_server() {
  const char* server = std::getenv(kLeafServer);
  return server != nullptr && *server != '\0';
}

// A server that can compress.
std::unique_ptr<NatsServer> start_leaf_server(const std::string& domain, const std::string& extra) {
  const char* usual = std::getenv("HOLDFAST_NATS_SERVER");
  const std::string restored = usual == nullptr ? "nats-server" : usual;
  ::setenv("HOLDFAST_NATS_SERVER", std::getenv(kLeafServer), 1);
  auto server = std::make_unique<NatsServer>(NatsServerOptions{.domain = domain, .extra = extra});
  ::setenv("HOLDFAST_NATS_SERVER", restored.c_str(), 1);
  return server;
}

// With their default time limits, these two never connect over a round trip of 600 ms.
std::unique_ptr<NatsServer> start_hub_of_leaf(const std::string& listen) {
  constexpr auto kConfig = R"(leafnodes {{ listen: "{}", compression: s2_best, authorization {{ timeout: 10 }} }})";
  return start_leaf_server("hub", fmt::format(kConfig, listen));
}

std::unique_ptr<NatsServer> start_leaf(const std::string& hub) {
  constexpr auto kConfig =
      R"(leafnodes {{ remotes: [{{ url: "nats://{}", compression: s2_best, first_info_timeout: "10s" }}] }})";
  return start_leaf_server("edge", fmt::format(kConfig, hub));
}

// The hub's stream sources the leaf's, as soon as the leaf is connected.
void source_from_leaf(JetStreamClient& hub) {
  const auto answers = [&](const std::string& subject, const std::string& request) {
    const auto reply = hub.connection().request(subject, request, 5s);
    return reply.ok() && reply->status == 0 && !parse_api_error(reply->payload);
  };
  CHECK(eventually([&] { return answers("$JS.edge.API.STREAM.INFO.EDGE", ""); }, kDeliveryLimit));
  CHECK(answers("$JS.API.STREAM.CREATE.HUB",
                R"({"name":"HUB","sources":[{"name":"EDGE","external":{"api":"$JS.edge.API"}}]})"));
}

// Empty without a server that can compress.
std::optional<double> leaf_bytes() {
  if (!has_leaf_server()) return std::nullopt;
  const int leaf_port = free_port();
  const auto hub = start_hub_of_leaf(fmt::format("127.0.0.1:{}", leaf_port));
  const auto link = counting_link(leaf_port);
  link->set({FaultKind::refuse});
  const auto leaf = start_leaf(link->address());
  publish_readings(leaf->url(), kReadings);
  link->set({});
  JetStreamClient client(hub->url());
  source_from_leaf(client);
  CHECK(eventually([&] { return client.stream("HUB").messages == kReadings; }, kDeliveryLimit));
  return bytes_per_reading(*link);
}

// 1 Mbit/s and a round trip of 600 ms. Its queue holds about one round trip, as a router's usually does.
struct SatelliteLink {
  static constexpr std::uint64_t kBacklog = 100'000;

  SatelliteLink() { shore.ip(fmt::format("address add {}/32 dev lo", kHubAddress)); }
  // Records a second. It starts at the first one, so neither side is charged for connecting.
  static double drain_rate(const std::function<std::uint64_t()>& stored) {
    CHECK(eventually([&] { return stored() > 0; }, kDeliveryLimit, 50ms));
    const Nanoseconds began = system_clock().monotonic();
    CHECK(eventually([&] { return stored() == kBacklog; }, kDeliveryLimit, 50ms));
    return kBacklog / seconds_since(began);
  }

  const NetworkNamespace device, shore;
  const NetworkLink link{device, shore, 0, {.interface = "sat0", .shape = {125'000, 300ms, std::size_t{75'000}}}};
};

double satellite_leaf_rate() {
  const SatelliteLink net;
  std::unique_ptr<NatsServer> hub, leaf;
  std::optional<JetStreamClient> client;
  const std::string address = fmt::format("{}:{}", kHubAddress, free_port());
  {
    const NetworkNamespace::Scope inside(net.device);
    leaf = start_leaf(address);
    publish_readings(leaf->url(), SatelliteLink::kBacklog);
  }
  const NetworkNamespace::Scope inside(net.shore);
  hub = start_hub_of_leaf(address);
  source_from_leaf(client.emplace(hub->url()));
  return SatelliteLink::drain_rate([&] { return client->stream("HUB").messages; });
}

// The gateway is always this build's.
std::vector<Figure> satellite_drain(const std::string& program, double leaf_rate) {
  const SatelliteLink net;
  std::optional<GatewayHub> hub;
  std::optional<NatsServer> edge;
  {
    const NetworkNamespace::Scope inside(net.shore);
    hub.emplace();
  }
  {
    const NetworkNamespace::Scope inside(net.device);
    publish_readings(edge.emplace().url(), SatelliteLink::kBacklog);
  }
  Appliance box(net.device.launcher(program), {});
  store_burst(box, *edge, SatelliteLink::kBacklog);
  box.configure({hub->target(true, fmt::format("{}:{}", kHubAddress, hub->port()))});
  box.launch();
  const double rate = SatelliteLink::drain_rate([&] { return hub->stored(); });
  const double bytes = static_cast<double>(net.link.bytes()) / SatelliteLink::kBacklog;
  return {{"bundle_drain_satellite", rate, leaf_rate, "records/s"},
          {"bundle_drain_satellite_rss", peak_mebibytes_of(box.pid()), 0, "MiB"},
          {"bundle_drain_satellite_bytes", bytes, 0, "bytes/record"}};
}

// Records a second at the hub, from the device's start on.
double thin_drain(bool bundles, Nanoseconds time) {
  const NetworkNamespace device, shore;
  shore.ip(fmt::format("address add {}/32 dev lo", kHubAddress));
  const NetworkLink link(device, shore, 0, {.interface = "sat0", .shape = {.bytes_per_second = 8000, .delay = 300ms}});
  std::optional<GatewayHub> hub;
  std::optional<NatsServer> edge;
  {
    const NetworkNamespace::Scope inside(shore);
    hub.emplace();
  }
  {
    const NetworkNamespace::Scope inside(device);
    publish_readings(edge.emplace().url(), kReadings);
  }
  Appliance box(device.launcher(holdfast_binary()), {});
  store_burst(box, *edge, kReadings);
  box.configure({hub->target(bundles, fmt::format("{}:{}", kHubAddress, hub->port()))});
  box.launch();
  CHECK(eventually([&] { return link.bytes() > 0; }));
  const Nanoseconds began = system_clock().monotonic();
  CHECK(!eventually([&] { return !box.running(); }, time, 50ms));
  return static_cast<double>(hub->stored()) / seconds_since(began);
}

double loopback_drain(bool bundles, std::uint64_t count, const std::string& spool_disk = "") {
  const NatsServer edge;
  publish_readings(edge.url(), count);
  GatewayHub hub(spool_disk);
  Appliance box(holdfast_binary(), {});
  store_burst(box, edge, count);
  box.configure({hub.target(bundles, fmt::format("127.0.0.1:{}", hub.port()))});
  box.start();
  Meter meter(count);
  watch(meter, [&] { return hub.stored(); });
  return meter.rate();
}

enum class Webhook : std::uint8_t { absent, healthy, slow, hung, down };

// A further target of the hub.
class HubWebhook {
 public:
  explicit HubWebhook(Webhook state)
      : state_(state), stub_([state](const StubRequest&) {
          return StubAnswer{
              204, {}, "", state == Webhook::slow ? 5s : 0s, state == Webhook::hung ? Manner::hang : Manner::whole};
        }) {
    if (state == Webhook::down) stub_.stop();
  }
  std::string table() const {
    if (state_ == Webhook::absent) return "";
    return fmt::format("[[target]]\nname = 'webhook'\ntype = 'http'\nurl = '{}'\n", stub_.url());
  }

 private:
  const Webhook state_;
  HttpStub stub_;
};

// Both directions. The device runs four times, each with new readings, and stays connected for a while after them.
double uplink_bytes_beside(Webhook state, const Scale& scale) {
  const std::uint64_t per_run = scale.quick ? 1000 : 5000;
  const HubWebhook webhook(state);
  GatewayHub hub(scale.directory, webhook.table());
  const auto link = counting_link(hub.port());
  const NatsServer edge;
  const auto stream = DemoStream::open(edge.url(), "EDGE", "telemetry.>");
  CHECK(stream.ok());
  Readings readings;
  const auto next = [&](std::uint64_t) { return readings.next(); };
  Appliance box(holdfast_binary(), {});
  for (std::uint64_t total = per_run; total <= 4 * per_run; total += per_run) {
    CHECK((*stream)->publish_each(per_run, next, [](std::uint64_t) { return true; }).ok());
    store_burst(box, edge, total);
    box.configure({hub.target(true, link->address())});
    box.start();
    CHECK(eventually([&] { return hub.stored() == total; }, kDeliveryLimit));
    CHECK(!eventually([&] { return !box.running(); }, scale.quick ? 500ms : 6000ms, 50ms));
    CHECK(box.terminate() == 0);
  }
  return static_cast<double>(link->counts().up + link->counts().down);
}

// From the device's start until the hub's stream has every reading.
double seconds_beside(Webhook state, const Scale& scale) {
  const std::uint64_t count = scale.quick ? kReadings : 3 * kReadings;
  const NatsServer edge;
  publish_readings(edge.url(), count);
  const HubWebhook webhook(state);
  GatewayHub hub(scale.directory, webhook.table());
  Appliance box(holdfast_binary(), {});
  store_burst(box, edge, count);
  box.configure({hub.target(true, fmt::format("127.0.0.1:{}", hub.port()))});
  const Nanoseconds began = system_clock().monotonic();
  box.launch();
  CHECK(eventually([&] { return hub.stored() == count; }, kDeliveryLimit, 5ms));
  return seconds_since(began);
}

}  // namespace

void measure_wire_bytes(const Scale& scale) {
  const auto burst = [](Appliance& box) {
    const NatsServer edge;
    publish_readings(edge.url(), kReadings);
    store_burst(box, edge, kReadings);
  };
  const double ours = wire_bytes(true, "", burst);
  report("wire_bytes", ours, 24, "bytes/record");
  if (const auto leaf = leaf_bytes()) {
    report("wire_bytes_leaf", ours, *leaf, "bytes/record");
  } else {
    std::fprintf(stderr, "wire_bytes_leaf is skipped: %s does not name a nats-server 2.10 or later\n", kLeafServer);
  }
  report("wire_bytes_direct", ours, wire_bytes(false, "", burst), "bytes/record");
  report("wire_bytes_small", wire_bytes(true, "window = 20", burst), 60, "bytes/record");
  report("wire_bytes_spool", wire_bytes(true, "", burst, scale.directory), 24, "bytes/record");
  report("wire_bytes_small_spool", wire_bytes(true, "window = 20", burst, scale.directory), 60, "bytes/record");
  report("wire_bytes_slow", wire_bytes(true, "", store_slowly), ours, "bytes/record");
  report("wire_bytes_http_source", wire_bytes(true, "", store_posted), 20, "bytes/record");
  report("wire_bytes_http_lines", http_wire_bytes("lines", burst), 18, "bytes/record");
  report("wire_bytes_http_envelope", http_wire_bytes("envelope", burst), 45, "bytes/record");
}

void measure_gateway_wear(const Scale& scale) {
  if (::geteuid() != 0) {
    std::fprintf(stderr, "wear_gateway is skipped because it needs a loop disk; run it as root\n");
    return;
  }
  const LoopDisk disk(scale.directory + "/wear_gateway.image", 2048, 0);
  CHECK(disk.mounted());
  GatewayHub hub(scale.directory);
  const int port = free_port();
  Appliance box(holdfast_binary(),
                {fmt::format("[[source]]\nname = 'in'\ntype = 'http'\nlisten = '127.0.0.1:{}'\n", port) +
                     hub.target(true, fmt::format("127.0.0.1:{}", hub.port())),
                 "", disk.path() + "/state"});
  box.start();
  CHECK(eventually([&] { return HttpConnection(port).exchange("GET / HTTP/1.0\r\n\r\n").status != 0; }));
  const auto post_each_second = [&](int count) {
    const Nanoseconds began = system_clock().monotonic();
    for (int i = 1; i <= count; ++i) {
      const std::string reading = fmt::format(R"({{"at":{},"celsius":21.5}})", system_clock().monotonic().count());
      CHECK(HttpConnection(port).exchange(post_request("/telemetry/temperature", reading)).status == 201);
      eventually([&] { return system_clock().monotonic() >= began + std::chrono::seconds(i); });
    }
  };
  const int first = 5, count = scale.quick ? 25 : 120;  // the first readings create state files
  post_each_second(first);
  const double before = bytes_written_to_device_of(disk.path());
  post_each_second(count);
  const double written = bytes_written_to_device_of(disk.path()) - before;
  CHECK(eventually([&] { return std::cmp_equal(hub.stored(), first + count); }));
  report("wear_gateway", written / count, 6'800, "bytes/record");
}

void measure_bundle_drain_thin(const Scale& scale) {
  if (const std::string why = why_no_namespaces(); !why.empty()) {
    std::fprintf(stderr, "bundle_drain_thin is skipped: %s\n", why.c_str());
    return;
  }
  // The rounds mostly wait, so they run in parallel.
  std::vector<std::future<double>> runs(scale.quick ? 2 : 10);
  for (std::size_t run = 0; run < runs.size(); ++run)
    runs[run] = std::async(std::launch::async, thin_drain, run % 2 == 0, 30s);
  std::vector<double> bundled, direct;
  for (std::size_t run = 0; run < runs.size(); ++run) (run % 2 == 0 ? bundled : direct).push_back(runs[run].get());
  report("bundle_drain_thin", median(bundled), median(direct), "records/s");
}

void measure_bundle_drain_satellite(const Scale& scale) {
  const std::string why = has_leaf_server() ? why_no_namespaces() : fmt::format("{} is not set", kLeafServer);
  if (!why.empty()) {
    std::fprintf(stderr, "bundle_drain_satellite is skipped: %s\n", why.c_str());
    return;
  }
  const double leaf_rate = satellite_leaf_rate();
  report_rounds(scale, 1, [&](const std::string& program) { return satellite_drain(program, leaf_rate); });
}

void measure_gateway_throughput(const Scale& scale) {
  const std::uint64_t count = scale.quick ? kReadings : 3 * kReadings;
  const Pair pair = alternate(
      scale.quick ? 3 : 5, [&] { return loopback_drain(true, count); }, [&] { return loopback_drain(false, count); });
  report("gateway_throughput", pair.ours, pair.limit, "records/s");
  const Pair modes = alternate(
      scale.quick ? 3 : 5, [&] { return loopback_drain(true, count, scale.directory); },
      [&] { return loopback_drain(true, count); });
  report("gateway_throughput_spool", modes.ours, modes.limit, "records/s");
}

// The device's CPU time, from its start until the last name is removed.
void measure_gateway_drain_cpu(const Scale& scale) {
  const std::uint64_t count = scale.quick ? 50'000 : 100'000;
  const NatsServer edge;
  publish_readings(edge.url(), count);
  int round = 0;
  report_rounds(scale, scale.quick ? 1 : 5, [&](const std::string& program) -> std::vector<Figure> {
    GatewayHub hub;
    Appliance box(program, {});
    store_burst(box, edge, count, fmt::format("consumer = 'round-{}'", ++round));
    box.configure({hub.target(true, fmt::format("127.0.0.1:{}", hub.port()))});
    box.launch();
    CHECK(eventually([&] { return !has_record_files(box.spool()); }, kDeliveryLimit, 100ms));
    const double seconds = processor_seconds(box.pid());
    CHECK(hub.stored() == count);
    return {{"drain_gateway_cpu", seconds * 1e6 / static_cast<double>(count), 0, "us/record"}};
  });
}

void measure_hub_fault_bytes(const Scale& scale) {
  const double healthy = uplink_bytes_beside(Webhook::healthy, scale);
  report("hub_fault_bytes_slow", uplink_bytes_beside(Webhook::slow, scale), healthy, "bytes");
  report("hub_fault_bytes_hung", uplink_bytes_beside(Webhook::hung, scale), healthy, "bytes");
  report("hub_fault_bytes_down", uplink_bytes_beside(Webhook::down, scale), healthy, "bytes");
}

void measure_hub_slow_target(const Scale& scale) {
  const Pair pair = alternate(
      scale.quick ? 3 : 5, [&] { return seconds_beside(Webhook::slow, scale); },
      [&] { return seconds_beside(Webhook::absent, scale); });
  report("hub_slow_target", pair.ours, pair.limit, "s");
}

}  // namespace holdfast
