#include "appliance/cli/setup/add/remove_plan.h"

#include <fmt/format.h>

#include <algorithm>
#include <set>

#include "appliance/cli/setup/init_config.h"
#include "appliance/service/config/route_reach.h"
#include "spool/base/ascii.h"
#include "spool/record/subject.h"

namespace holdfast {
namespace {

Error removal_refused(std::string why) {
  return {ErrorKind::exists, std::move(why)};
}

Result<Removal> find_part(const RemoveOptions& options, const Config& config) {
  const auto source = std::ranges::find(config.sources, options.name, &SourceConfig::name);
  Removal part{source == config.sources.end() || options.is_target ? nullptr : &*source,
               options.is_source ? nullptr : find_target(config, options.name)};
  if (part.source != nullptr && part.target != nullptr)
    return Error{ErrorKind::invalid, "a source and a target have that name; add --source or --target"};
  if (part.source != nullptr || part.target != nullptr) return part;
  std::string parts;
  for (const SourceConfig& one : config.sources) parts += fmt::format("source {}, ", one.name);
  parts += join_each(config.targets, ", ", [](const TargetConfig& one) { return "target " + one.name; });
  return Error{ErrorKind::invalid, "there is nothing of that name to remove; the file has " + parts};
}

// The source, with no fewer subjects than those of its messages that match the route.
SourceConfig narrowed_to_route(SourceConfig source, const RouteConfig& route) {
  std::vector<std::string> produced = std::exchange(source.subjects, {});
  if (produced.empty()) produced = {">"};
  for (const std::string& own : produced) {
    for (const std::string& wanted : route.subjects) {
      if (patterns_overlap(own, wanted)) source.subjects.push_back(pattern_covers(wanted, own) ? own : wanted);
    }
  }
  return source;
}

class RemovalPlanner {
 public:
  RemovalPlanner(const Config& config, bool is_gateway, ConfigDocument& document, Removal part)
      : config_(config),
        document_(document),
        made_(std::move(part)),
        kind_(made_.source != nullptr ? "source" : "target"),
        name_(made_.source != nullptr ? made_.source->name : made_.target->name),
        inputs_(is_gateway ? std::vector<SourceConfig>(1) : config.sources) {}

  Result<Removal> run() {
    const auto sections = document_.sections(kind_);
    if (sections.size() != (made_.source != nullptr ? config_.sources.size() : config_.targets.size()) ||
        document_.sections("route").size() != config_.routes.size())
      return needs_edit();
    note(fmt::format("Removed {} {}.", kind_, name_));
    HOLDFAST_TRY(made_.source != nullptr ? check_source() : check_target());
    HOLDFAST_TRY(edit_routes());
    std::vector<std::string> others;
    for (const TargetConfig& target : config_.targets) {
      if (&target != made_.target) others.push_back(target.name);
    }
    made_.draining = document_.edited() + (config_.routes.empty() ? route_text({}, others) : "");
    const auto index =
        made_.source != nullptr ? made_.source - config_.sources.data() : made_.target - config_.targets.data();
    document_.remove(*sections.at(static_cast<std::size_t>(index)));
    made_.with_tables = document_.edited();
    // A refill would need the tables.
    if (made_.source != nullptr && config_.spool.keep_delivered == Nanoseconds(0)) remove_own_tables();
    return std::move(made_);
  }

 private:
  void note(const std::string& sentence) { made_.summary.append(sentence).append("\n"); }

  Error needs_edit() const {
    return removal_refused(fmt::format(
        "the file has inline arrays in place of [[{0}]] or [[route]] sections; remove {0} {1} by hand, and reload",
        kind_, name_));
  }

  const std::vector<std::string>& listed_in(const RouteConfig& route) const {
    return made_.source != nullptr ? route.sources : route.targets;
  }
  bool is_removed(const RouteConfig& route) const { return listed_in(route) == std::vector{name_}; }

  Result<void> edit_routes() {
    const auto sections = document_.sections("route");
    for (std::size_t i = 0; i < sections.size(); ++i) {
      const std::vector<std::string>& names = listed_in(config_.routes[i]);
      const auto at = static_cast<std::size_t>(std::ranges::find(names, name_) - names.begin());
      if (at == names.size()) continue;
      const ConfigDocument::Entry* entry = sections[i]->find(kind_ + 's');
      if (entry == nullptr || entry->strings.size() != names.size()) return needs_edit();
      names.size() == 1 ? document_.remove(*sections[i]) : document_.remove_from_list(*entry, at);
    }
    return {};
  }

  bool is_own_table(const ConfigDocument::Section& table) const {
    const ConfigDocument::Entry* entry = table.find("subjects");
    const auto is_own = [&](const ConfigDocument::Span& span) {
      const std::string subject = document_.original().substr(span.begin + 1, span.end - span.begin - 2);
      const auto produces = [&](const SourceConfig& source) { return source.may_produce(subject); };
      return std::ranges::count(made_.source->subjects, subject) > 0 &&
             std::ranges::count_if(config_.sources, produces) == 1;
    };
    return entry != nullptr && !entry->strings.empty() && std::ranges::all_of(entry->strings, is_own);
  }

  // A target keeps its last table.
  void remove_own_tables() {
    for (const ConfigDocument::Section* target : document_.sections("target")) {
      std::vector<const ConfigDocument::Section*> tables = document_.children(*target);
      std::erase_if(tables, [](const auto* child) { return child->name != "target.table"; });
      if (std::erase_if(tables, [&](const auto* table) { return !is_own_table(*table); }) == 0) continue;
      for (const ConfigDocument::Section* table : tables) {
        document_.remove(*table);
        made_.targets_of_tables.push_back(target->text_of("name"));
        made_.tables_summary += fmt::format("Removed table {} from target {}. It stays in the database.\n",
                                            table->text_of("table"), target->text_of("name"));
      }
    }
  }

  Result<void> check_source() {
    const auto is_own = [&](const RouteConfig& route) { return is_removed(route); };
    if (config_.sources.size() > 1 && !config_.routes.empty() && std::ranges::all_of(config_.routes, is_own))
      return removal_refused("no route would remain, so the other sources would go to every target; give them a route");
    for (const TargetConfig& target : config_.targets) {
      const std::vector<const SourceTraits*> inputs = inputs_of(config_, target);
      if (inputs.size() == 1 && inputs.front() == made_.source) made_.idle_targets.push_back(target.name);
    }
    return {};
  }

  Result<void> check_target() {
    if (config_.targets.size() == 1)
      return removal_refused(
          fmt::format("{0} is the only target; exchange it with `holdfast add --replace {0} --to URL`", name_));
    for (const SourceConfig& source : inputs_) {
      if (source.is_from_hub() && source.gateway_target == name_)
        return removal_refused(
            fmt::format("source {} gets its messages through target {}; remove that source first", source.name, name_));
      for (const RouteConfig& route : config_.routes) {
        if (is_removed(route) && reaches(config_, source, route)) HOLDFAST_TRY(check_later_routes(source, route));
      }
    }
    return {};
  }

  // The messages of a route that is removed fall to the later ones, which must deliver all of them.
  Result<void> check_later_routes(const SourceConfig& source, const RouteConfig& removed) {
    Config after;
    std::size_t earlier = 0;
    for (const RouteConfig& route : config_.routes) {
      if (&route == &removed) earlier = after.routes.size();
      if (!is_removed(route)) after.routes.push_back(route);
    }
    RouteConfig& unrouted = after.routes.emplace_back();
    unrouted.subjects = {">"};
    unrouted.sources = {source.name};
    const SourceConfig probe = narrowed_to_route(source, removed);
    const std::string messages = fmt::format(
        "messages{} that match {}", source.name.empty() ? "" : " of " + source.name, join_each(removed.subjects, ", "));
    std::set<std::string> heirs;
    for (const RouteConfig& route : std::span(after.routes).subspan(earlier)) {
      if (!reaches(after, probe, route)) continue;
      if (route.targets.empty())
        return removal_refused(fmt::format(
            "some {} would have no target; first add one with `holdfast add --to URL`, or remove their source, or "
            "ignore them with `holdfast add --ignore`",
            messages));
      heirs.insert(route.targets.begin(), route.targets.end());
    }
    heirs.erase(name_);
    note(fmt::format("The {} now go to {}.", messages, join_each(heirs, ", ")));
    return {};
  }

  const Config& config_;
  ConfigDocument& document_;
  Removal made_;
  const std::string kind_, name_;
  const std::vector<SourceConfig> inputs_;  // a gateway has one that takes every subject
};

}  // namespace

Result<Removal> plan_removal(const RemoveOptions& options, const Config& config, bool is_gateway,
                             ConfigDocument& document) {
  auto part = find_part(options, config);
  if (!part) return part;
  return RemovalPlanner(config, is_gateway, document, *std::move(part)).run();
}

}  // namespace holdfast
