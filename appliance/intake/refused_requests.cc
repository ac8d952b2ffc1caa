#include "appliance/intake/refused_requests.h"

#include <fmt/format.h>

#include "spool/base/ascii.h"

namespace holdfast {

std::string RefusedRequests::cause_text() const {
  return status == 0 ? std::string(problem) : fmt::format("{} ({})", problem, status);
}

std::string producers_text(std::span<const RefusedProducer> producers) {
  return join_each(producers, ", ", [](const RefusedProducer& producer) {
    return producer.name.empty() ? producer.address : fmt::format("{} ({})", producer.name, producer.address);
  });
}

}  // namespace holdfast
