#include "appliance/service/config/config_rules.h"

#include <algorithm>
#include <map>
#include <set>
#include <string>

#include "appliance/service/config/feature_registry.h"
#include "appliance/service/config/route_reach.h"
#include "appliance/service/config/uplink_rules.h"
#include "forwarder/settings/rules.h"
#include "forwarder/settings/suggest.h"

namespace holdfast {
namespace {

std::string in_quotes(std::string_view word) {
  return '"' + std::string(word) + '"';
}

template <typename Named>
void check_names(const std::vector<Named>& all, const char* what, Findings& findings) {
  std::map<std::string_view, const KeyLines*> seen;
  for (const Named& one : all) {
    if (one.name.empty() || seen.emplace(one.name, &one.lines).second) continue;
    findings.error(one.lines, "name",
                   in_quotes(one.name) + " is used twice; give each " + what + " a unique name" +
                       seen.find(one.name)->second->elsewhere("name"));
  }
}

void check_route_targets(const Config& config, const RouteConfig& route, Findings& findings) {
  std::set<std::string_view> seen;
  bool required = route.targets.empty();  // the route ignores, or the empty list has been reported
  bool known = true;
  for (const std::string& name : route.targets) {
    if (!seen.insert(name).second)
      findings.error(route.lines, "targets", in_quotes(name) + " is listed twice; remove one");
    if (find_target(config, name) == nullptr) {
      known = false;
      std::vector<std::string_view> names;
      for (const TargetConfig& target : config.targets) names.push_back(target.name);
      const auto meant = closest_word(name, names);
      findings.error(
          route.lines, "targets",
          in_quotes(name) + " not found; " +
              (meant ? "did you mean " + in_quotes(*meant) + '?' : "correct the name or add that [[target]]"));
    }
    required = required || std::ranges::any_of(config.targets, [&](auto& t) { return t.name == name && t.required; });
  }
  if (!known || required) return;
  findings.error(route.lines, "targets",
                 "must include a target with required = true" +
                     find_target(config, route.targets.front())->lines.elsewhere("required"));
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

void check_hub_route(const Config& config, const RouteConfig& route, const SourceConfig& hub, Findings& findings) {
  if (std::ranges::any_of(route.sources, [&](const std::string& name) { return name != hub.name; }))
    findings.error(route.lines, "sources",
                   "names the gateway source and another one, which could then send commands; use a route for each");
  if (route.identity)
    findings.error(route.lines, "identity", "does not apply, because the hub gives each message its key; remove it");
  for (const std::string& name : route.targets) {
    const TargetConfig* target = find_target(config, name);
    if (target == nullptr) continue;
    if (target->traits().gateway) {
      findings.error(
          route.lines, "targets",
          "would send the hub's messages back to a gateway; remove \"" + name + "\", and name a local target");
    }
  }
}

void check_hub_source(const Config& config, const SourceConfig& hub, Findings& findings) {
  const TargetConfig* gateway = find_target(config, hub.gateway_target);
  if (gateway == nullptr || !gateway->traits().gateway || !gateway->traits().uses_network)
    findings.error(hub.lines, "target", "must be the name of a [[target]] with type = \"gateway\" and a url");
  bool is_named = false;
  for (const RouteConfig& route : config.routes) {
    if (!is_open_to(route, hub)) continue;
    is_named = true;
    check_hub_route(config, route, hub, findings);
  }
  if (!is_named)
    findings.error(hub.lines, "name",
                   "is in no route, so every message would be refused; add a [[route]] with sources = [\"" + hub.name +
                       "\"], and one for the other sources");
}

// The key `sources`, and rule M7 for messages from the hub.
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

std::vector<std::string> subjects_routed_for(std::span<const RouteConfig> routes, const SourceConfig& source) {
  std::vector<std::string> subjects;
  for (const RouteConfig& route : routes) {
    if (is_open_to(route, source)) subjects.insert(subjects.end(), route.subjects.begin(), route.subjects.end());
  }
  return subjects;
}

// An earlier route takes everything that this one could.
void warn_of_unreachable_routes(const Config& config, Findings& findings) {
  for (const RouteConfig& route : config.routes) {
    const auto is_hidden_for = [&](const SourceConfig& source) {
      const std::vector<std::string> earlier = subjects_routed_for({config.routes.data(), &route}, source);
      return !is_open_to(route, source) ||
             std::ranges::all_of(route.subjects, [&](const auto& s) { return take_all(earlier, s); });
    };
    // A gateway has no sources, and an unknown name has its own error.
    const auto is_open = [&](const SourceConfig& source) { return is_open_to(route, source); };
    const bool hidden = std::ranges::any_of(config.sources, is_open)
                            ? std::ranges::all_of(config.sources, is_hidden_for)
                            : route.sources.empty() && is_hidden_for(SourceConfig());
    if (hidden && !route.subjects.empty())
      findings.warning(route.lines, "subjects", "route is unreachable: earlier routes match all its subjects");
  }
}

void warn_of_idle_routes(const Config& config, Findings& findings) {
  for (const RouteConfig& route : config.routes) {
    std::vector<std::string> incoming;
    for (const SourceConfig& source : config.sources) {
      if (!is_open_to(route, source)) continue;
      if (source.subjects.empty()) incoming.emplace_back(">");  // takes whatever its stream has
      incoming.insert(incoming.end(), source.subjects.begin(), source.subjects.end());
    }
    for (const std::string& subject : route.subjects) {
      if (!incoming.empty() && !take_some(incoming, subject))
        findings.warning(route.lines, "subjects", "no source receives " + in_quotes(subject));
    }
  }
}

void warn_of_unrouted_subjects(const Config& config, Findings& findings) {
  if (config.routes.empty()) return;
  for (const SourceConfig& source : config.sources) {
    const std::vector<std::string> routed = subjects_routed_for(config.routes, source);
    for (const std::string& subject : source.subjects) {
      if (!take_some(routed, subject)) {
        findings.warning(source.lines, "subjects",
                         "no route can match " + in_quotes(subject) + "; its messages will be quarantined as no_route");
      } else if (!take_all(routed, subject)) {
        findings.warning(
            source.lines, "subjects",
            "routes match only part of " + in_quotes(subject) + "; the rest will be quarantined as no_route");
      }
    }
  }
}

// Whether some message of the source is named so, by its own rule or that of a route which it reaches.
bool has_strategy(const Config& config, const SourceConfig& source, std::initializer_list<Strategy> wanted) {
  return std::ranges::any_of(identities_of(config, source), [&](const AppliedIdentity& identity) {
    return std::ranges::find(wanted, identity.rule.strategy) != wanted.end();
  });
}

// A place in a stream is one message's, and a hash one content's: what these keys speak of never comes.
void warn_of_idle_policies(const Config& config, Findings& findings) {
  for (const SourceConfig& source : config.sources) {
    if (source.on_duplicate != OnDuplicate::skip &&
        !has_strategy(config, source, {Strategy::message_id, Strategy::payload_field, Strategy::payload_hash}))
      findings.warning(source.lines, "on_duplicate", "has no effect: \"stream_sequence\" identities are unique",
                       "identity");
    if (source.on_conflict != OnConflict::quarantine &&
        !has_strategy(config, source, {Strategy::message_id, Strategy::payload_field}))
      findings.warning(source.lines, "on_conflict",
                       "has no effect: \"stream_sequence\" and \"payload_hash\" identities cannot conflict",
                       "identity");
  }
}

// What can never be is an error; what leaves something out, or is so for some messages only, a warning.
void check_omitted_payloads(const Config& config, const SourceConfig& source, Findings& findings) {
  if (is_of_payload(source.identity))
    findings.error(source.lines, source.payload_omitted_by, "omits the payload, which the identity needs", "identity");
  if (has_strategy(config, source, {Strategy::message_id}))
    findings.warning(source.lines, source.payload_omitted_by,
                     "omits the payload, so message id conflicts are detected only by size", "identity");
}

void check_omitted_payloads(const Config& config, const RouteConfig& route, Findings& findings) {
  if (!route.identity || !is_of_payload(*route.identity)) return;
  std::vector<const SourceConfig*> reaching;
  for (const SourceConfig& source : config.sources) {
    if (reaches(config, source, route)) reaching.push_back(&source);
  }
  const bool some_give_it = std::ranges::any_of(reaching, [](auto* source) { return !source->omits_payload(); });
  for (const SourceConfig* source : reaching) {
    if (!source->omits_payload()) continue;
    const std::string where = source->lines.elsewhere(source->payload_omitted_by);
    if (some_give_it) {
      findings.warning(route.lines, "identity",
                       "needs the payload, which source \"" + source->name +
                           "\" omits; its messages on this route will be quarantined as payload_omitted" + where);
    } else {
      findings.error(route.lines, "identity", "needs the payload, which source \"" + source->name + "\" omits" + where);
    }
  }
}

void check_targets_of_pieces(const Config& config, const SourceConfig& source, Findings& findings) {
  for (const TargetConfig& target : config.targets) {
    if (!reaches(config, source, target)) continue;
    if (target.traits().takes_pieces) {
      if (target.required) continue;
      findings.warning(source.lines, "pieces_above",
                       "sends pieces to the optional target " + in_quotes(target.name) +
                           ", which gets no file if it misses one of them; make that target required");
      continue;
    }
    findings.error(source.lines, "pieces_above",
                   "would send pieces to target " + in_quotes(target.name) +
                       ", which cannot join them; route this source only to a gateway, or to file or s3 targets with "
                       "layout = \"path\" that store files unchanged, or remove the key");
  }
}

void check_spool(const Config& config, Findings& findings) {
  const SpoolOptions& spool = config.spool;
  if (spool.limits.quarantine_max_bytes > spool.limits.max_bytes)
    findings.warning(config.spool_lines, "quarantine_max_bytes", "is above max_bytes, which is reached first",
                     "max_bytes");
}

void warn_of_idle_eviction(const Config& config, Findings& findings) {
  const std::vector<Priority>& evict = config.spool.evict;
  const auto listed = [&](Priority priority) { return std::ranges::count(evict, priority) > 0; };
  const auto assigns = [&](const RouteConfig& route) { return !route.ignore && listed(route.priority); };
  const bool assigned = config.routes.empty() ? listed(kNormalPriority) : std::ranges::any_of(config.routes, assigns);
  if (evict.empty() || assigned) return;
  findings.warning(config.spool_lines, "evict",
                   "no route has one of these priorities, so only messages that set one in a Holdfast-Priority header "
                   "can be evicted");
}

// What waits for optional targets alone must not be what stops the intake. The journal's room is taken.
void check_optional_backlogs(const Config& config, Findings& findings) {
  const SpoolLimits& limits = config.spool.limits;
  const std::uint64_t room = limits.max_bytes - std::min(limits.max_bytes, config.spool.journal_bytes);
  LagLimit sum;
  for (const TargetConfig& target : config.targets) {
    if (target.required) continue;
    sum.records += target.backlog.records;
    sum.bytes += target.backlog.bytes;
    const bool many = sum.records > limits.max_records / 2;
    if (!many && sum.bytes <= room / 2) continue;
    findings.error(target.lines, many ? "backlog_records" : "backlog_bytes",
                   std::string("the total for optional targets must be at most half of ") +
                       (many ? "spool.max_records" : "(spool.max_bytes - spool.journal_bytes)") +
                       ", or their backlog could pause intake");
    return;
  }
}

// A stick has many records of a subject, and the hub delivers them in parallel.
void check_keep_order(const TargetConfig& target, Findings& findings) {
  if (!target.keep_order) return;
  if (target.fresh_share > 0)
    findings.error(target.lines, "keep_order",
                   "conflicts with fresh_share, which lets new records pass older ones; keep one of them",
                   "fresh_share");
  if (target.traits().gateway && !target.traits().uses_network) {
    findings.error(target.lines, "keep_order",
                   "requires url, because records on a stick can arrive in any order; set url or remove keep_order");
  }
}

void check_required_target(const Config& config, Findings& findings) {
  if (config.targets.empty()) {
    findings.error(0, "target", "is missing; add a [[target]]");
  } else if (config.routes.empty() && std::ranges::none_of(config.targets, &TargetConfig::required)) {
    findings.error(config.targets.front().lines, "required", "must be true for at least one target");
  } else if (!config.routes.empty() && std::ranges::all_of(config.routes, &RouteConfig::ignore)) {
    findings.warning(config.routes.back().lines, "ignore",
                     "is set on every route, so nothing is delivered; add a [[route]] with targets for the rest");
  }
}

void check_target_pairs(const Config& config, Findings& findings) {
  for (const TargetConfig& target : config.targets) {
    for (const TargetConfig& earlier : std::span(config.targets.data(), &target)) {
      const auto reach = [&](std::string_view first, std::string_view second, const std::vector<std::string>& except) {
        return reaches_both(config, target, earlier, first, second, except);
      };
      target.factory->validate_against(target, earlier, reach, findings);
    }
  }
}

}  // namespace

void check_gateway_rules(const Config& config, Findings& findings) {
  check_names(config.targets, "target", findings);
  for (const TargetConfig& target : config.targets) target.factory->validate(target, {}, findings);
  check_target_pairs(config, findings);
  for (const RouteConfig& route : config.routes) check_route_targets(config, route, findings);
  check_required_target(config, findings);
  warn_of_unreachable_routes(config, findings);
  if (!config.takes_custody) return;
  validate_features(config, findings);
  for (const TargetConfig& target : config.targets) check_keep_order(target, findings);
  check_spool(config, findings);
  check_optional_backlogs(config, findings);
}

void check_rules(const Config& config, Findings& findings) {
  check_names(config.sources, "source", findings);
  check_names(config.targets, "target", findings);
  check_names(config.uplinks, "uplink", findings);
  check_uplink_use(config, findings);
  for (const SourceConfig& source : config.sources) {
    const std::span earlier(config.sources.data(), &source);
    source.factory->validate(source, identities_of(config, source), earlier, findings);
    if (source.omits_payload()) check_omitted_payloads(config, source, findings);
    if (source.sends_pieces) check_targets_of_pieces(config, source, findings);
  }
  for (const RouteConfig& route : config.routes) check_omitted_payloads(config, route, findings);
  for (const TargetConfig& target : config.targets) {
    target.factory->validate(target, inputs_of(config, target), findings);
    check_keep_order(target, findings);
  }
  check_target_pairs(config, findings);
  for (const RouteConfig& route : config.routes) check_route_targets(config, route, findings);
  check_route_sources(config, findings);
  validate_features(config, findings);
  check_spool(config, findings);
  check_optional_backlogs(config, findings);

  check_required_target(config, findings);
  if (config.sources.empty()) findings.warning(0, "source", "is missing, so nothing is received; add a [[source]]");
  warn_of_idle_policies(config, findings);
  warn_of_idle_eviction(config, findings);
  warn_of_unreachable_routes(config, findings);
  warn_of_idle_routes(config, findings);
  warn_of_unrouted_subjects(config, findings);
}

}  // namespace holdfast
