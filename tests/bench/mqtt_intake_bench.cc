// The program's MQTT listener, against Mosquitto, which acknowledges at once and stores nothing.
#include <fmt/format.h>
#include <sys/epoll.h>

#include <array>
#include <deque>

#include "tests/bench/figures.h"
#include "tests/bench/meter.h"
#include "tests/support/appliance.h"
#include "tests/support/mosquitto.h"
#include "tests/support/net/free_port.h"
#include "tests/support/net/mqtt_socket.h"
#include "tests/support/paths.h"
#include "tests/support/patience.h"

namespace holdfast {
namespace {

struct MqttLoad {
  std::size_t publishers;
  std::size_t in_flight;  // of each
  std::size_t payload_bytes;
  std::uint64_t messages;  // as in intake_throughput, they fit in the journal
};
// Twenty in flight is the default of libmosquitto, paho and a Mosquitto bridge.
constexpr MqttLoad kMqttWindowed{64, 20, 256, 64'000}, kMqttSerial{64, 1, 256, 64'000},
    kMqttCrowd{500, 1, 1024, 32'000};
constexpr double kMqttMemoryLimit = 64;

struct MqttBenchPublisher {
  explicit MqttBenchPublisher(int port) : socket(port, MqttVersion::v3_1_1) {}
  MqttSocket socket;
  MqttPublish packet{.topic = "telemetry/a", .qos = 1};
};

// Messages a second, each sent with a write of its own, as clients do. `at_end` runs while all are still connected.
double publish_all(int port, const MqttLoad& load, const std::function<void()>& at_end = {}) {
  const std::string payload(load.payload_bytes, 'x');
  const Descriptor poller(::epoll_create1(EPOLL_CLOEXEC));
  std::deque<MqttBenchPublisher> publishers;
  while (publishers.size() < load.publishers) {
    MqttBenchPublisher& publisher = publishers.emplace_back(port);
    CHECK(publisher.socket.log_in().reason == MqttReason::success);
    epoll_event event{EPOLLIN, {.ptr = &publisher}};
    CHECK(::epoll_ctl(poller.get(), EPOLL_CTL_ADD, publisher.socket.descriptor(), &event) == 0);
  }
  std::uint64_t sent = 0;
  const auto publish = [&](MqttBenchPublisher& publisher) {
    if (sent == load.messages) return;
    ++sent;
    publisher.packet.packet_id = static_cast<std::uint16_t>(publisher.packet.packet_id % UINT16_MAX + 1);
    CHECK(publisher.socket.publish(publisher.packet, payload));
  };
  for (std::size_t i = 0; i < load.in_flight; ++i) {
    for (MqttBenchPublisher& publisher : publishers) publish(publisher);
  }
  Meter meter(load.messages);
  std::array<epoll_event, 256> events{};
  for (std::uint64_t acknowledged = 0; !meter.see(acknowledged);) {
    const int ready = ::epoll_wait(poller.get(), events.data(), events.size(), 60'000);
    CHECK(ready > 0);
    for (const epoll_event& event : std::span(events).first(static_cast<std::size_t>(ready))) {
      auto& publisher = *static_cast<MqttBenchPublisher*>(event.data.ptr);
      do {
        CHECK(publisher.socket.read_ack() != 0);
        ++acknowledged;
        publish(publisher);
      } while (publisher.socket.has_buffered_input());
    }
  }
  if (at_end) at_end();
  return meter.rate();
}

double listener_rate(const MqttLoad& load, double* memory = nullptr) {
  const int port = free_port();
  const std::string source = fmt::format("[[source]]\nname = \"devices\"\ntype = \"mqtt\"\nlisten = \"{}\"\n", port);
  Appliance box(holdfast_binary(), {source + nats_target("hub", "nats://127.0.0.1:1"), "linger = \"10m\""});
  box.start();
  CHECK(eventually([&] { return box.has_whole_journal(); }));
  const double rate = publish_all(port, load, [&] {
    if (memory != nullptr) *memory = mebibytes_of(box.pid());
  });
  CHECK(box.status()["accounting"]["taken"].count() == load.messages);
  box.kill9();
  return rate;
}

void compare_with_mosquitto(const std::string& name, const MqttLoad& load, int rounds) {
  const Pair pair =
      alternate(rounds, [&] { return listener_rate(load); }, [&] { return publish_all(Mosquitto().port(), load); });
  report(name, pair.ours, pair.limit, "messages/s");
}

}  // namespace

void measure_mqtt_intake(const Scale& scale) {
  const int rounds = scale.quick ? 3 : 5;
  compare_with_mosquitto("intake_mqtt", kMqttWindowed, rounds);
  compare_with_mosquitto("intake_mqtt_serial", kMqttSerial, rounds);
  double memory = 0;
  listener_rate(kMqttCrowd, &memory);
  report("intake_mqtt_rss", memory, kMqttMemoryLimit, "MiB");
}

}  // namespace holdfast
