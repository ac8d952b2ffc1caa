#include "appliance/service/web/metric_set.h"

#include <prometheus/client_metric.h>
#include <prometheus/metric_family.h>
#include <prometheus/text_serializer.h>

#include <algorithm>
#include <sstream>

namespace holdfast {

std::string MetricSet::text() const {
  std::vector<prometheus::MetricFamily> families;
  for (const Sample& sample : samples_) {
    auto family = std::ranges::find(families, sample.name, &prometheus::MetricFamily::name);
    if (family == families.end()) {
      const auto type =
          sample.name.ends_with("_total") ? prometheus::MetricType::Counter : prometheus::MetricType::Gauge;
      family = families.insert(family, prometheus::MetricFamily{sample.name, sample.help, type, {}});
    }
    prometheus::ClientMetric& metric = family->metric.emplace_back();
    for (const MetricLabel& label : sample.labels) metric.label.push_back({label.name, label.value});
    metric.counter.value = metric.gauge.value = sample.value;
  }
  std::ostringstream out;
  prometheus::TextSerializer().Serialize(out, families);
  return out.str();
}

}  // namespace holdfast
