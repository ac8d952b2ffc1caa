// Collects samples in any order, and writes them in the Prometheus text format. Pure.
#pragma once

#include <cstdint>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "spool/base/clock.h"

namespace holdfast {

struct MetricLabel {
  std::string name;
  std::string value;
};
using MetricLabels = std::vector<MetricLabel>;

// Each name gets the prefix "holdfast_". One that ends in "_total" is a counter, and any other is a gauge.
class MetricSet {
 public:
  void add(std::string_view name, const char* help, double value, const MetricLabels& labels = {}) {
    samples_.push_back({"holdfast_" + std::string(name), help, value, labels});
  }
  void add(std::string_view name, const char* help, std::uint64_t value, const MetricLabels& labels = {}) {
    add(name, help, static_cast<double>(value), labels);
  }
  void add(std::string_view name, const char* help, bool value, const MetricLabels& labels = {}) {
    add(name, help, value ? 1.0 : 0.0, labels);
  }
  // An unknown duration has no sample.
  void add(std::string_view name, const char* help, std::optional<Nanoseconds> value, const MetricLabels& labels = {}) {
    if (value) add(name, help, std::chrono::duration<double>(*value).count(), labels);
  }

  std::string text() const;

 private:
  struct Sample {
    std::string name;
    const char* help;
    double value;
    MetricLabels labels;
  };
  std::vector<Sample> samples_;
};

}  // namespace holdfast
