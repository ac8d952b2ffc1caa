#include "appliance/intake/refused_requests.h"

#include <fmt/format.h>

namespace holdfast {

std::string RefusedRequests::cause_text() const {
  return status == 0 ? std::string(problem) : fmt::format("{} ({})", problem, status);
}

std::string producers_text(std::span<const RefusedProducer> producers) {
  std::string text;
  for (const RefusedProducer& producer : producers) {
    if (!text.empty()) text += ", ";
    text += producer.name.empty() ? producer.address : fmt::format("{} ({})", producer.name, producer.address);
  }
  return text;
}

}  // namespace holdfast
