// What can get where, by subjects alone: from a source to a route, and to a target. Pure.
#pragma once

#include <string>
#include <string_view>
#include <vector>

#include "appliance/service/config/config.h"
#include "appliance/intake/router.h"

namespace holdfast {

// Null if the device takes no messages from a hub.
const SourceConfig* find_hub_source(const Config& config);

// By the key `sources`, whatever the subject (M7).
bool is_open_to(const RouteConfig& route, const SourceConfig& source);
// The same for a router.
SourceFilter source_filter(const Config& config, const RouteConfig& route);
// Numbers the routes from 1. One that ignores is found like any other.
Router router_by_position(const Config& config);

// Every subject that matches `subject` matches one of the patterns: several may share it between them.
bool take_all(const std::vector<std::string>& patterns, std::string_view subject);
// Some subject matches both `subject` and one of them.
bool take_some(const std::vector<std::string>& patterns, std::string_view subject);

// Some message that the source may hand out is taken by the route, which is one of the configuration's, and by none
// before it.
bool reaches(const Config& config, const SourceConfig& source, const RouteConfig& route);
// Likewise for some route that leads to the target, or without routes.
bool reaches(const Config& config, const SourceConfig& source, const TargetConfig& target);
// Some record is routed to both targets with a subject that matches `first`, `second` and none of `except`. Without
// sources, as at a gateway, any subject can arrive.
bool reaches_both(const Config& config, const TargetConfig& one, const TargetConfig& other, std::string_view first,
                  std::string_view second, const std::vector<std::string>& except);

// The sources that reach the target.
std::vector<const SourceTraits*> inputs_of(const Config& config, const TargetConfig& target);
// The source's own identity rule, then those of the routes that it reaches.
std::vector<AppliedIdentity> identities_of(const Config& config, const SourceConfig& source);

}  // namespace holdfast
