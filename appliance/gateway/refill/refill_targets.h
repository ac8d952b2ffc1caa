// Which of a gateway's targets a refill may name, and which of them get a copy. A value, made from the configuration.
#pragma once

#include <span>
#include <string>
#include <string_view>
#include <vector>

#include "appliance/gateway/refill/site_requests.h"
#include "appliance/service/config/config.h"

namespace holdfast {

class RefillTargets {
 public:
  explicit RefillTargets(const Config& config);

  // `invalid` unless each of them may get copies. At a stateless gateway, so must all that share a route with one.
  Result<void> check(std::span<const std::string> names, bool allows_repeats) const;
  // Likewise, and --replace must reach only the requested targets.
  Result<void> check(const SiteRequest& request) const;
  // Those of `names` to which the routes give the subject (K6).
  std::vector<std::string> receivers(std::string_view subject, std::span<const std::string> names) const;
  bool has_route(std::string_view subject) const { return route_of(subject) != nullptr; }
  // Those of `names` with keep_order.
  std::vector<std::string> ordered(std::span<const std::string> names) const;
  // The required targets that ignore repeats, and apart from them the optional ones, whose outage must not keep a loss
  // from ending. This and the next leave out a target that no route uses.
  std::vector<std::vector<std::string>> ignoring_repeats() const;
  std::vector<std::string> required() const;

 private:
  const RouteConfig* route_of(std::string_view subject) const;
  bool is_routed(const std::string& name) const;

  std::vector<TargetConfig> targets_;
  std::vector<RouteConfig> routes_;
  bool has_spool_;
};

}  // namespace holdfast
