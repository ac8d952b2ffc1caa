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
    : router_(router_by_position(config)), holds_queries_(!config.ignores_query), holds_posts_(config.holds_posts) {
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

std::string QueryScreen::advice_for(const Envelope& envelope, bool asks_only_http) const {
  const auto routed = router_.route(envelope);
  const Routed* way = std::get_if<Routed>(&routed);
  if (way == nullptr) return {};
  std::string advice;
  for (const TargetConfig& target : required_.at(static_cast<std::size_t>(way->route) - 1)) {
    const char* const own = target.factory->query_advice(envelope);
    if (own == nullptr || (asks_only_http && target.type != "http")) return {};
    if (advice.empty()) advice = fmt::format("for target {}, {}", target.name, own);
  }
  return advice;
}

std::optional<Outcome> QueryScreen::hold_request(const Envelope& envelope) const {
  const std::string_view method = kept_method(envelope);
  const bool is_post = holds_posts_ && is_relayed_post(envelope);
  if (method.empty() && !is_post) return std::nullopt;
  Envelope request = envelope;
  remove_reading_query(request);
  // An HTTP target that can take a PUT either relays, or wants only the reading.
  for (Header& header : request.headers) {
    if (is_post && header.name == kMethodHeader) header.value = "PUT";
  }
  const std::string advice = advice_for(request, is_post);
  if (advice.empty()) return std::nullopt;
  return with_detail(hold_for_query(advice),
                     is_post ? fmt::format("a relayed POST would lose its path or credentials; {}. If its body is "
                                           "enough, set hold_relayed_posts = false in [gateway]",
                                           advice)
                             : fmt::format("the request's method {} would be lost; {}", method, advice));
}

std::optional<Outcome> QueryScreen::hold(const Envelope& envelope) const {
  if (required_.empty()) return std::nullopt;
  if (auto held = hold_request(envelope)) return held;
  if (!holds_queries_ || !envelope.reading.is_marked || reading_query(envelope).empty()) return std::nullopt;
  const std::string advice = advice_for(envelope);
  return advice.empty() ? std::nullopt : std::optional(hold_for_query(advice));
}

}  // namespace holdfast
