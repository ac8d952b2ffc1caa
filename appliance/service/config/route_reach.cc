#include "appliance/service/config/route_reach.h"

#include <algorithm>
#include <optional>

#include "spool/record/subject.h"

namespace holdfast {
namespace {

std::ptrdiff_t dots(std::string_view pattern) {
  return std::ranges::count(pattern, '.');
}

// The pattern that matches what both match; nothing: no subject does.
std::optional<std::string> intersection(std::string_view a, std::string_view b) {
  if (a == ">") return std::string(b);
  if (b == ">") return std::string(a);
  const std::size_t end_a = a.find('.'), end_b = b.find('.');
  const std::string_view first_a = a.substr(0, end_a), first_b = b.substr(0, end_b);
  if (first_a != "*" && first_b != "*" && first_a != first_b) return std::nullopt;
  const std::string first(first_a == "*" ? first_b : first_a);
  if ((end_a == a.npos) != (end_b == b.npos)) return std::nullopt;
  if (end_a == a.npos) return first;
  const auto rest = intersection(a.substr(end_a + 1), b.substr(end_b + 1));
  return rest ? std::optional(first + '.' + *rest) : std::nullopt;
}

// Likewise for each pair of patterns.
std::vector<std::string> intersections(const std::vector<std::string>& some, const std::vector<std::string>& others) {
  std::vector<std::string> all;
  for (const std::string& one : some) {
    if (one.size() > kMaxSubject) continue;  // already reported; intersection() recurses once per token
    for (const std::string& other : others) {
      if (auto both = intersection(one, other)) all.push_back(*std::move(both));
    }
  }
  return all;
}

// A stored record may have the source's first name.
void add_source_names(const Config& config, const SourceConfig& source, std::vector<std::string>& names) {
  names.push_back(source.name);
  if (std::ranges::count(config.sources, source.id, &SourceConfig::name) == 0) names.push_back(source.id);
}

}  // namespace

const SourceConfig* find_hub_source(const Config& config) {
  const auto found = std::ranges::find_if(config.sources, &SourceConfig::is_from_hub);
  return found == config.sources.end() ? nullptr : &*found;
}

bool is_open_to(const RouteConfig& route, const SourceConfig& source) {
  return route.sources.empty() ? !source.is_from_hub() : std::ranges::count(route.sources, source.name) > 0;
}

SourceFilter source_filter(const Config& config, const RouteConfig& route) {
  SourceFilter filter{.excludes = route.sources.empty()};
  for (const SourceConfig& source : config.sources) {
    if (is_open_to(route, source) == filter.excludes) continue;
    add_source_names(config, source, filter.names);
    if (!source.stream.empty()) filter.streams.push_back(source.stream);
  }
  return filter;
}

Router router_by_position(const Config& config) {
  std::vector<RouteRule> rules;
  rules.reserve(config.routes.size());
  for (const RouteConfig& route : config.routes)
    rules.push_back({route.subjects, static_cast<RouteNumber>(rules.size() + 1), route.priority, route.identity, false,
                     source_filter(config, route)});
  if (rules.empty()) rules.push_back({{">"}, RouteNumber{1}});
  return Router(std::move(rules));
}

bool take_all(const std::vector<std::string>& patterns, std::string_view subject) {
  if (std::ranges::any_of(patterns, [&](const std::string& one) { return pattern_covers(one, subject); })) return true;
  if (subject != ">" && !subject.ends_with(".>")) return false;
  // One may have what ends there, another what goes on; beyond the longest of them nothing tells the two apart.
  const bool longer =
      std::ranges::none_of(patterns, [&](const std::string& one) { return dots(one) >= dots(subject); });
  if (longer) return false;
  const std::string one_more = std::string(subject.substr(0, subject.size() - 1)) + '*';
  return take_all(patterns, one_more) && take_all(patterns, one_more + ".>");
}

bool take_some(const std::vector<std::string>& patterns, std::string_view subject) {
  return std::ranges::any_of(patterns, [&](const std::string& one) { return patterns_overlap(one, subject); });
}

bool reaches(const Config& config, const SourceConfig& source, const RouteConfig& route) {
  if (!is_open_to(route, source)) return false;
  std::vector<std::string> earlier;
  for (const RouteConfig& one : config.routes) {
    if (&one == &route) break;
    if (is_open_to(one, source)) earlier.insert(earlier.end(), one.subjects.begin(), one.subjects.end());
  }
  for (const std::string& given : source.subjects.empty() ? std::vector<std::string>{">"} : source.subjects) {
    if (given.size() > kMaxSubject) continue;  // already reported; intersection() recurses once per token
    for (const std::string& wanted : route.subjects) {
      const auto both = intersection(given, wanted);
      if (both && !take_all(earlier, *both)) return true;
    }
  }
  return false;
}

bool reaches(const Config& config, const SourceConfig& source, const TargetConfig& target) {
  return config.routes.empty() || std::ranges::any_of(config.routes, [&](const RouteConfig& route) {
           return std::ranges::count(route.targets, target.name) > 0 && reaches(config, source, route);
         });
}

bool reaches_both(const Config& config, const TargetConfig& one, const TargetConfig& other, std::string_view first,
                  std::string_view second, const std::vector<std::string>& except) {
  const auto does_from = [&](const SourceConfig& source) {
    const std::vector<std::string> incoming =
        intersections(intersections({std::string(first)}, {std::string(second)}),
                      source.subjects.empty() ? std::vector<std::string>{">"} : source.subjects);
    std::vector<std::string> taken = except;
    const auto some_remain = [&](const std::vector<std::string>& patterns) {
      return std::ranges::any_of(patterns, [&](const std::string& pattern) { return !take_all(taken, pattern); });
    };
    for (const RouteConfig& route : config.routes) {
      if (!is_open_to(route, source)) continue;
      const bool to_both =
          std::ranges::count(route.targets, one.name) > 0 && std::ranges::count(route.targets, other.name) > 0;
      if (to_both && some_remain(intersections(incoming, route.subjects))) return true;
      taken.insert(taken.end(), route.subjects.begin(), route.subjects.end());
    }
    return config.routes.empty() && some_remain(incoming);
  };
  return config.sources.empty() ? does_from(SourceConfig()) : std::ranges::any_of(config.sources, does_from);
}

std::vector<const SourceTraits*> inputs_of(const Config& config, const TargetConfig& target) {
  std::vector<const SourceTraits*> inputs;
  for (const SourceConfig& source : config.sources) {
    if (reaches(config, source, target)) inputs.push_back(&source);
  }
  return inputs;
}

std::vector<AppliedIdentity> identities_of(const Config& config, const SourceConfig& source) {
  std::vector<AppliedIdentity> identities{{source.identity, source.lines}};
  for (const RouteConfig& route : config.routes) {
    if (route.identity && reaches(config, source, route)) identities.push_back({*route.identity, route.lines});
  }
  return identities;
}

}  // namespace holdfast
