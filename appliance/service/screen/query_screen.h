// Holds a record whose request's query or method no required target of its route carries (O3 in
// forwarder/reading/RULES.md). It does not refer to the configuration. Immutable; any thread.
#pragma once

#include <optional>
#include <set>
#include <string>
#include <vector>

#include "appliance/service/config/config.h"

namespace holdfast {

class QueryScreen {
 public:
  QueryScreen() = default;
  explicit QueryScreen(const Config& config);

  // Removes the query if the record's source declares it unwanted.
  void remove_unwanted(DueRecord& record) const;
  // The outcome for the required targets, if the record must wait. It needs its payload and headers.
  std::optional<Outcome> hold(const Envelope& envelope) const;

 private:
  // Empty if a required target carries both. With `asks_only_http`, any other type of target does.
  std::string advice_for(const Envelope& envelope, bool asks_only_http = false) const;
  std::optional<Outcome> hold_request(const Envelope& envelope) const;

  Router router_{std::vector<RouteRule>()};
  std::vector<std::vector<TargetConfig>> required_;  // by route
  std::set<std::string> ignoring_sources_;           // by name and by id
  bool holds_queries_ = false, holds_posts_ = false;
};

}  // namespace holdfast
