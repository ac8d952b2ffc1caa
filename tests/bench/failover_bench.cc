// How fast a fleet drains through two gateways of which one is broken, against one healthy gateway alone.
#include <cstdio>
#include <list>

#include "appliance/cli/demo/readings.h"
#include "tests/bench/figures.h"
#include "tests/integration/gateway/gateway_pair.h"
#include "tests/support/net/http_connection.h"
#include "tests/support/servers/nginx_server.h"

namespace holdfast {
namespace {

using namespace std::chrono_literals;

constexpr std::size_t kTrucks = 6;
constexpr std::uint64_t kLinesPerPost = 1000;

enum class Second : std::uint8_t { absent, frozen, without_target, old_devices_file, freezes_midway };

void store_readings(Appliance& truck, int port, std::uint64_t count) {
  truck.start();
  CHECK(eventually([&] { return web_request(port, "/").status != 0; }));
  HttpConnection producer(port);
  Readings readings;
  for (std::uint64_t done = 0; done < count; done += kLinesPerPost) {
    std::string lines;
    for (std::uint64_t line = 0; line < kLinesPerPost; ++line) lines.append(readings.next().payload).append("\n");
    CHECK(producer.exchange(post_request("/telemetry/a", lines)).status == 201);
  }
  CHECK(truck.terminate() == 0);
}

// Records a second, from the start of the trucks until the stream has them all.
double fleet_drain(Balancer balancer, Second second, std::uint64_t per_truck) {
  GatewayPair pair(balancer, kTrucks);
  std::list<Appliance> trucks;
  for (const TestDevice& device : pair.devices()) {
    const int port = free_port();
    ApplianceSetup offline = pair.device_setup(device, port);
    const std::size_t url = offline.tables.find("url =");
    offline.tables.erase(url, offline.tables.find('\n', url) - url);
    store_readings(trucks.emplace_back(holdfast_binary(), offline), port, per_truck);
    trucks.back().configure(pair.device_setup(device, port));
  }
  pair.start(0);
  if (second == Second::old_devices_file) pair[1].write_devices("");
  if (second == Second::without_target) {
    pair.start_without_target(1);
  } else if (second != Second::absent) {
    pair.start(1);
  }
  if (second == Second::frozen) pair[1].freeze();

  const std::uint64_t total = kTrucks * per_truck;
  const auto reaches = [&](std::uint64_t count) {
    return eventually([&] { return pair.stored() >= count; }, 10min, 20ms);
  };
  const Nanoseconds began = system_clock().monotonic();
  for (Appliance& truck : trucks) truck.launch();
  if (second == Second::freezes_midway) {
    CHECK(reaches(total / 4));
    pair[pair[0].metric("records_total") > pair[1].metric("records_total") ? 0 : 1].freeze();
  }
  CHECK(reaches(total));
  return static_cast<double>(total) / seconds_since(began);
}

}  // namespace

void measure_gateway_failover(const Scale& scale) {
  const std::uint64_t per_truck = scale.quick ? 2'000 : 100'000;
  for (const Balancer balancer : {Balancer::nats, Balancer::nginx_round_robin, Balancer::nginx_hash}) {
    if (balancer != Balancer::nats && !why_no_nginx().empty()) {
      std::fprintf(stderr, "gateway_failover over HTTP is skipped: %s\n", why_no_nginx().c_str());
      return;
    }
    const double healthy = fleet_drain(balancer, Second::absent, per_truck);
    const auto measure = [&](const char* name, Second second) {
      report(fmt::format("failover_{}_{}", balancer_name(balancer), name), fleet_drain(balancer, second, per_truck),
             healthy, "records/s");
    };
    measure("frozen", Second::frozen);
    measure("no_target", Second::without_target);
    measure("old_devices", Second::old_devices_file);
    // Over HTTP this would measure nginx's timeout.
    if (balancer == Balancer::nats) measure("freezes_midway", Second::freezes_midway);
  }
}

}  // namespace holdfast
