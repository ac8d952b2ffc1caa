#include "appliance/config/route_reach.h"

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

}  // namespace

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
  std::vector<std::string> earlier;
  for (const RouteConfig& one : config.routes) {
    if (&one == &route) break;
    earlier.insert(earlier.end(), one.subjects.begin(), one.subjects.end());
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
