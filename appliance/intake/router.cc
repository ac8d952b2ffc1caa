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

bool SourceFilter::admits(const Envelope& envelope) const {
  const auto& provenance = envelope.provenance;
  const bool is_listed =
      std::ranges::count(provenance ? streams : names, provenance ? provenance->via.stream : envelope.source) > 0;
  return is_listed != excludes;  // (M7)
}

bool Router::ignores(std::string_view subject, const Envelope& envelope) const {
  if (std::ranges::none_of(rules_, &RouteRule::ignore)) return false;  // saves matching each message twice
  const auto first = std::ranges::find_if(rules_, [&](const RouteRule& rule) {
    return rule.sources.admits(envelope) && any_pattern_matches(rule.subjects, subject);
  });
  return first != rules_.end() && first->ignore;
}

std::variant<Routed, Reason> Router::route(const Envelope& envelope) const {
  for (const RouteRule& rule : rules_) {
    if (!rule.sources.admits(envelope) || !any_pattern_matches(rule.subjects, envelope.subject)) continue;
    if (rule.ignore) break;
    return Routed{rule.route, priority_of(envelope, rule.priority), rule.identity ? &*rule.identity : nullptr};
  }
  return Reason::no_route;
}

}  // namespace holdfast
