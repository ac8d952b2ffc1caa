// The route that a subject takes, for callers that need nothing else from the router. Pure.
#pragma once

#include <optional>
#include <string_view>
#include <variant>

#include "appliance/intake/router.h"

namespace holdfast {

// For a message from the same source as `like`. Nothing if no rule matches.
inline std::optional<RouteNumber> route_of_subject(const Router& router, std::string_view subject,
                                                   const Envelope& like) {
  Envelope envelope;
  envelope.subject = subject;
  envelope.source = like.source;
  envelope.provenance = like.provenance;
  const auto routed = router.route(envelope);
  const Routed* way = std::get_if<Routed>(&routed);
  return way == nullptr ? std::nullopt : std::optional(way->route);
}

}  // namespace holdfast
