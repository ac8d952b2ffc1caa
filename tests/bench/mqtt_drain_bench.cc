// The MQTT target without its pace, draining a backlog into Mosquitto, against `mosquitto_pub -l -q 1` with
// the same payloads. The topic has no subscriber, which would compete with both for a processor.
#include <fmt/format.h>

#include "tests/bench/drain.h"
#include "tests/support/mosquitto.h"

namespace holdfast {
namespace {

double seconds_to_publish(int port, std::uint64_t count) {
  const std::string line = std::string(kPayload, 'x') + '\n';
  std::string lines;
  lines.reserve(line.size() * count);
  for (std::uint64_t n = 0; n < count; ++n) lines += line;
  const Nanoseconds began = system_clock().monotonic();
  CHECK(mosquitto_pub(port, {"-l", "-q", "1", "-t", "telemetry/a"}, lines) == 0);
  return seconds_since(began);
}

}  // namespace

void measure_mqtt_drain(const Scale& scale) {
  Mosquitto broker;
  Upstream upstream;
  upstream.address = fmt::format("127.0.0.1:{}", broker.port());
  upstream.target = [](const std::string& at) {
    return fmt::format("type = \"mqtt\"\nurl = \"mqtt://{}\"\nallow_discard = true\nrecords_per_second = 1000000", at);
  };
  // Without the time that the program needs to start and to end, which the other side is not charged either.
  upstream.limit = [&](const std::string& /*at*/, std::uint64_t count) {
    const double fixed = seconds_to_publish(broker.port(), 1);
    return static_cast<double>(count) / (seconds_to_publish(broker.port(), count) - fixed);
  };
  upstream.stop = [&] { broker.kill(); };
  upstream.start = [&] { broker.start(); };
  // With more lines than there are packet ids, mosquitto_pub can take an earlier message for its last.
  Edge edge(scale.quick ? 30'000 : 60'000);
  const Pair pair = drain(edge, upstream, scale.quick ? 1 : 5);
  report("drain_mqtt", pair.ours, pair.limit, "records/s");
}

}  // namespace holdfast
