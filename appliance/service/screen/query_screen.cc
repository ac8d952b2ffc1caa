#include "appliance/service/screen/query_screen.h"

#include <fmt/format.h>

#include <algorithm>

#include "appliance/service/config/route_reach.h"
#include "forwarder/encoding/stored_method.h"
#include "forwarder/producer_request.h"
#include "forwarder/reading/origin.h"
#include "forwarder/reading/present_times.h"

namespace holdfast {

QueryScreen::QueryScreen(const Config& config)
    : router_(router_by_position(config)), holds_queries_(!config.ignores_query) {
  for (const SourceConfig& source : config.sources) {
    if (source.ignores_query) ignoring_sources_.insert({source.name, source.id});
  }
  required_.resize(std::max<std::size_t>(config.routes.size(), 1));
  for (std::size_t route = 0; route < required_.size(); ++route) {
    for (const TargetConfig& target : config.targets) {
      const bool is_routed = config.routes.empty() || std::ranges::count(config.routes[route].targets, target.name) > 0;
      if (is_routed && target.required) required_[route].push_back(target);
    }
  }
}

void QueryScreen::remove_unwanted(DueRecord& record) const {
  Envelope& envelope = record.envelope;
  if (ignoring_sources_.contains(envelope.source) && is_of_own_source(record)) remove_reading_query(envelope);
}

std::string QueryScreen::advice_for(const Envelope& envelope) const {
  const auto routed = router_.route(envelope);
  const Routed* way = std::get_if<Routed>(&routed);
  if (way == nullptr) return {};
  std::string advice;
  for (const TargetConfig& target : required_.at(static_cast<std::size_t>(way->route) - 1)) {
    const char* const own = target.factory->query_advice(envelope);
    if (own == nullptr) return {};
    if (advice.empty()) advice = fmt::format("for target {}, {}", target.name, own);
  }
  return advice;
}

std::optional<Outcome> QueryScreen::hold(const Envelope& envelope) const {
  if (required_.empty()) return std::nullopt;
  if (const std::string_view method = kept_method(envelope); !method.empty()) {
    Envelope without_query = envelope;
    remove_reading_query(without_query);
    if (const std::string advice = advice_for(without_query); !advice.empty())
      return with_detail(hold_for_query(advice),
                         fmt::format("the request's method {} would be lost; {}", method, advice));
  }
  if (!holds_queries_ || !envelope.reading.is_marked || reading_query(envelope).empty()) return std::nullopt;
  const std::string advice = advice_for(envelope);
  return advice.empty() ? std::nullopt : std::optional(hold_for_query(advice));
}

}  // namespace holdfast
