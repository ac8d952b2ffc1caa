// Wakeups and processor time of the whole program while it has nothing to do.
#include <fmt/format.h>

#include <deque>
#include <filesystem>
#include <fstream>

#include "tests/bench/figures.h"
#include "tests/bench/meter.h"
#include "tests/integration/scene.h"
#include "tests/support/net/http_connection.h"

namespace holdfast {
namespace {

using namespace std::chrono_literals;

constexpr int kDevices = 5;
constexpr std::uint64_t kReadings = 2000;
constexpr Nanoseconds kSettleTime = 45s;  // until the pauses have their full length

struct IdleCase {
  std::string suffix;
  bool has_backlog = false, has_nats_source = false;
  double wakeups_limit = 2, cpu_limit = 20;
};

// How often any thread of the process has gone to sleep.
double wakeups_of(pid_t pid) {
  double sum = 0;
  for (const auto& task : std::filesystem::directory_iterator(fmt::format("/proc/{}/task", pid))) {
    std::ifstream status(task.path() / "status");
    for (std::string word; status >> word;) {
      if (word == "voluntary_ctxt_switches:" && status >> word) sum += std::stod(word);
    }
  }
  return sum;
}

// It has accepted readings and served its page. Both clients keep their connections.
class IdleDevice {
 public:
  IdleDevice(const IdleCase& setup, const NatsServer& server, int number)
      : box_(holdfast_binary(), {tables(setup, server, number)}) {
    box_.start();
    HttpConnection& producer = clients_.emplace_back(source_port_);
    for (std::uint64_t sent = 0; sent < kReadings; ++sent)
      CHECK(producer.exchange(post_request("/telemetry/a", std::to_string(sent))).status == 201);
    CHECK(clients_.emplace_back(page_port_).exchange("GET / HTTP/1.1\r\nHost: 127.0.0.1\r\n\r\n").status == 200);
    CHECK(setup.has_backlog ? box_.status()["accounting"]["in_custody"].count() == kReadings
                            : delivered(box_, kReadings));
  }

  Appliance& box() { return box_; }

 private:
  std::string tables(const IdleCase& setup, const NatsServer& server, int number) const {
    std::string text = fmt::format("[web]\nlisten = '{}'\n[[source]]\nname = 'devices'\ntype = 'http'\nlisten = '{}'\n",
                                   page_port_, source_port_);
    if (setup.has_nats_source) text += nats_source(server.url(), kEdgeStream, fmt::format("consumer = 'c{}'", number));
    if (setup.has_backlog) text += "[[uplink]]\nname = 'modem'\ninterface = 'absent0'\nbudget = '10MB/day'\n";
    return text + nats_target("hub", server.url(), setup.has_backlog ? "uplinks = ['modem']" : "");
  }

  const int source_port_ = free_port(), page_port_ = free_port();
  Appliance box_;
  std::deque<HttpConnection> clients_;
};

void measure_idle_case(const Scale& scale, const IdleCase& setup) {
  const NatsServer server;
  JetStreamClient(server.url()).make_stream(kEdgeStream, {"sensors.>"});
  JetStreamClient(server.url()).make_stream(kHubStream, {"telemetry.>"});
  std::deque<IdleDevice> devices;
  for (int number = 0; number < kDevices; ++number) devices.emplace_back(setup, server, number);
  const auto run_for = [&](Nanoseconds time) {
    const auto has_ended = [](IdleDevice& device) { return !device.box().running(); };
    CHECK(!eventually([&] { return std::ranges::any_of(devices, has_ended); }, time, 5s));
  };
  run_for(kSettleTime);

  std::vector<double> wakeups, cpu;
  for (IdleDevice& device : devices) {
    wakeups.push_back(wakeups_of(device.box().pid()));
    cpu.push_back(processor_seconds(device.box().pid()));
  }
  const Nanoseconds began = system_clock().monotonic();
  run_for(scale.quick ? 20s : 60s);
  const double seconds = seconds_since(began);
  for (std::size_t index = 0; index < devices.size(); ++index) {
    wakeups[index] = (wakeups_of(devices[index].box().pid()) - wakeups[index]) / seconds;
    cpu[index] = (processor_seconds(devices[index].box().pid()) - cpu[index]) / seconds * 60'000;
  }
  report("idle_wakeups" + setup.suffix, median(wakeups), setup.wakeups_limit, "wakeups/s");
  report("idle_cpu" + setup.suffix, median(cpu), setup.cpu_limit, "ms/min");
}

}  // namespace

void measure_idle(const Scale& scale) {
  measure_idle_case(scale, {.suffix = ""});
  measure_idle_case(scale, {.suffix = "_backlog", .has_backlog = true});
  measure_idle_case(scale, {.suffix = "_nats", .has_nats_source = true, .wakeups_limit = 4, .cpu_limit = 30});
}

}  // namespace holdfast
