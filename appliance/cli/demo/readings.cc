#include "appliance/cli/demo/readings.h"

#include <fmt/format.h>

#include <array>

namespace holdfast {

DemoReading Readings::next() {
  constexpr std::array kStates{"idle", "running", "warmup", "standby", "service", "fault"};
  constexpr unsigned kSensors = 17;
  constexpr std::int64_t kFirstMilliseconds = 1'790'000'000'000;
  ++counter_;
  const auto sensor = random_() % kSensors, temperature = 10000 + random_() % 80000, speed = 8000 + random_() % 24000;
  const char* state = kStates.at(random_() % kStates.size());
  return {fmt::format("telemetry.sensor{}", sensor),
          fmt::format(R"({{"n":{},"ts":{},"temp":{}.{:03},"rpm":{}.{},"state":"{}"}})", counter_,
                      kFirstMilliseconds + counter_ * interval_.count(), temperature / 1000, temperature % 1000,
                      speed / 10, speed % 10, state)};
}

}  // namespace holdfast
