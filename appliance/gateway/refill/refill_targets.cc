#include "appliance/gateway/refill/refill_targets.h"

#include <algorithm>

#include "appliance/service/refill/refill_rules.h"
#include "spool/record/subject.h"

namespace holdfast {
namespace {

bool route_has_target(const RouteConfig& route, const std::string& name) {
  return std::ranges::count(route.targets, name) > 0;
}

}  // namespace

RefillTargets::RefillTargets(const Config& config)
    : targets_(config.targets), routes_(config.routes), has_spool_(config.takes_custody) {
  if (!routes_.empty()) return;
  RouteConfig& all = routes_.emplace_back();
  all.subjects = {">"};
  for (const TargetConfig& target : targets_) all.targets.push_back(target.name);
}

Result<void> RefillTargets::check(std::span<const std::string> names, bool allows_repeats) const {
  for (const std::string& name : names) {
    HOLDFAST_TRY(check_refill_target(targets_, name, allows_repeats));
    if (!has_spool_ && std::ranges::count(required(), name) == 0)
      return Error{ErrorKind::invalid, "a gateway without a spool cannot confirm copies for target " + name +
                                           ", which is optional or has no route; make it required, or add [spool]"};
    for (const RouteConfig& route : routes_) {
      if (has_spool_ || !route_has_target(route, name)) continue;
      for (const std::string& other : route.targets) {
        if (const auto checked = check_refill_target(targets_, other, allows_repeats); !checked)
          return Error{
              ErrorKind::invalid,
              "a gateway without a spool sends copies to every target of their route, and " + checked.error().text};
      }
    }
  }
  return {};
}

Result<void> RefillTargets::check(const SiteRequest& request) const {
  HOLDFAST_TRY(check(request.targets, request.allows_repeats));
  if (!is_replacing(request.id)) return {};
  for (const TargetConfig& target : targets_) {
    const bool is_named = std::ranges::count(request.targets, target.name) > 0;
    if (is_named) HOLDFAST_TRY(replaced_in(target));
    const auto is_shared = [&](const RouteConfig& route) {
      return route_has_target(route, target.name) && route_has_target(route, request.targets.at(0));
    };
    const bool may_overwrite = target.factory->schema() || replaced_in(target);
    if (!is_named && !has_spool_ && may_overwrite && std::ranges::any_of(routes_, is_shared))
      return Error{ErrorKind::invalid,
                   "a gateway without a spool sends copies to every target of their route, so --replace would also "
                   "change target " +
                       target.name + "; add [spool]"};
  }
  return {};
}

const RouteConfig* RefillTargets::route_of(std::string_view subject) const {
  const auto route =
      std::ranges::find_if(routes_, [&](const RouteConfig& one) { return any_pattern_matches(one.subjects, subject); });
  return route == routes_.end() ? nullptr : &*route;
}

std::vector<std::string> RefillTargets::receivers(std::string_view subject, std::span<const std::string> names) const {
  const RouteConfig* route = route_of(subject);
  std::vector<std::string> found;
  for (const std::string& name : names) {
    if (route != nullptr && route_has_target(*route, name)) found.push_back(name);
  }
  return found;
}

std::vector<std::string> RefillTargets::ordered(std::span<const std::string> names) const {
  std::vector<std::string> found;
  for (const TargetConfig& target : targets_) {
    if (target.keep_order && std::ranges::count(names, target.name) > 0) found.push_back(target.name);
  }
  return found;
}

bool RefillTargets::is_routed(const std::string& name) const {
  return std::ranges::any_of(routes_, [&](const RouteConfig& route) { return route_has_target(route, name); });
}

std::vector<std::vector<std::string>> RefillTargets::ignoring_repeats() const {
  std::vector<std::vector<std::string>> names(2);
  for (const TargetConfig& target : targets_) {
    if (is_routed(target.name) && check({&target.name, 1}, false))
      names[target.required ? 0 : 1].push_back(target.name);
  }
  return names;
}

std::vector<std::string> RefillTargets::required() const {
  std::vector<std::string> names;
  for (const TargetConfig& target : targets_) {
    if (target.required && is_routed(target.name)) names.push_back(target.name);
  }
  return names;
}

}  // namespace holdfast
