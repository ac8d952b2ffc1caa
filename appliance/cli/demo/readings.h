// Typical sensor readings, for the gateway demo and the benchmarks: JSON of about 73 bytes on 17 subjects.
#pragma once

#include <chrono>
#include <cstdint>
#include <random>
#include <string>

namespace holdfast {

struct DemoReading {
  std::string subject;  // below "telemetry."
  std::string payload;  // a counter, a timestamp, two random numbers and one of six states
};

// The same sequence on every machine.
class Readings {
 public:
  explicit Readings(std::chrono::milliseconds interval = std::chrono::milliseconds(1)) : interval_(interval) {}
  DemoReading next();

 private:
  std::chrono::milliseconds interval_;
  std::mt19937 random_{1};
  std::int64_t counter_ = 0;
};

}  // namespace holdfast
