#include "appliance/intake/router.h"

#include <algorithm>

#include "spool/record/subject.h"

namespace holdfast {
namespace {

// Ours decides where both are there.
Priority priority_of(const Envelope& envelope, Priority otherwise) {
  for (const std::string_view name : {"Holdfast-Priority", "Nats-Sinks-Priority"}) {
    if (const auto word = find_header(envelope, name)) return priority_from_text(*word).value_or(kUnknownPriority);
  }
  return otherwise;
}

}  // namespace

bool Router::ignores(std::string_view subject) const {
  if (std::ranges::none_of(rules_, &RouteRule::ignore)) return false;  // saves matching each message twice
  const auto first =
      std::ranges::find_if(rules_, [&](const RouteRule& rule) { return any_pattern_matches(rule.subjects, subject); });
  return first != rules_.end() && first->ignore;
}

std::variant<Routed, Reason> Router::route(const Envelope& envelope) const {
  for (const RouteRule& rule : rules_) {
    if (!any_pattern_matches(rule.subjects, envelope.subject)) continue;
    if (rule.ignore) break;
    return Routed{rule.route, priority_of(envelope, rule.priority), rule.identity ? &*rule.identity : nullptr};
  }
  return Reason::no_route;
}

}  // namespace holdfast
