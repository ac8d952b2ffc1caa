#include "appliance/config/route_sources.h"

#include <algorithm>
#include <set>

#include "forwarder/settings/suggest.h"

namespace holdfast {
namespace {

// A stored record may have the source's first name.
void add_source_names(const Config& config, const SourceConfig& source, std::vector<std::string>& names) {
  names.push_back(source.name);
  if (std::ranges::count(config.sources, source.id, &SourceConfig::name) == 0) names.push_back(source.id);
}

void check_source_names(const Config& config, const RouteConfig& route, Findings& findings) {
  std::vector<std::string_view> names(config.sources.size());
  std::ranges::transform(config.sources, names.begin(), &SourceConfig::name);
  for (const std::string& name : route.sources) {
    if (std::ranges::count(names, name) > 0) continue;
    const auto meant = closest_word(name, names);
    findings.error(
        route.lines, "sources",
        '"' + name + "\" not found; " + (meant ? "did you mean \"" + std::string(*meant) + "\"?" : "correct the name"));
  }
}

// Adds the route's targets that need a warning to `unordered`.
void check_hub_route(const Config& config, const RouteConfig& route, const SourceConfig& hub,
                     std::set<const TargetConfig*>& unordered, Findings& findings) {
  if (std::ranges::any_of(route.sources, [&](const std::string& name) { return name != hub.name; }))
    findings.error(route.lines, "sources",
                   "names the gateway source and another one, which could then send commands; use a route for each");
  if (route.identity)
    findings.error(route.lines, "identity", "does not apply, because the hub gives each message its key; remove it");
  for (const std::string& name : route.targets) {
    const TargetConfig* target = find_target(config, name);
    if (target == nullptr) continue;
    if (target->factory->bundle_settings() != nullptr) {
      findings.error(
          route.lines, "targets",
          "would send the hub's messages back to a gateway; remove \"" + name + "\", and name a local target");
    } else if (!target->keep_order) {
      unordered.insert(target);
    }
  }
}

void check_hub_source(const Config& config, const SourceConfig& hub, Findings& findings) {
  const TargetConfig* gateway = find_target(config, hub.gateway_target);
  if (gateway == nullptr || gateway->factory->bundle_settings() == nullptr || !gateway->factory->uses_network())
    findings.error(hub.lines, "target", "must be the name of a [[target]] with type = \"gateway\" and a url");
  std::set<const TargetConfig*> unordered;
  bool is_named = false;
  for (const RouteConfig& route : config.routes) {
    if (!is_open_to(route, hub)) continue;
    is_named = true;
    check_hub_route(config, route, hub, unordered, findings);
  }
  if (!is_named)
    findings.error(hub.lines, "name",
                   "is in no route, so every message would be refused; add a [[route]] with sources = [\"" + hub.name +
                       "\"], and one for the other sources");
  for (const TargetConfig* target : unordered)
    findings.warning(
        target->lines, "keep_order",
        "is not set, so a retry can deliver an older message from the hub after a newer one; set it to true");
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

void check_route_sources(const Config& config, Findings& findings) {
  for (const RouteConfig& route : config.routes) check_source_names(config, route, findings);
  const SourceConfig* hub = find_hub_source(config);
  if (hub != nullptr) check_hub_source(config, *hub, findings);
  for (const SourceConfig& source : config.sources) {
    if (source.is_from_hub() && &source != hub)
      findings.error(source.lines, "type",
                     "is \"gateway\" for a second source, but deadlines can follow only one hub's clock; remove one");
    const auto is_open = [&](const RouteConfig& route) { return is_open_to(route, source); };
    // A source with subjects gets a warning for each of them.
    if (!source.is_from_hub() && source.subjects.empty() && !config.routes.empty() &&
        std::ranges::none_of(config.routes, is_open))
      findings.warning(source.lines, "name",
                       "can take no route, so its messages will be quarantined as no_route; add a [[route]] for it");
  }
}

}  // namespace holdfast
