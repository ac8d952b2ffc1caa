// What the rest of a configuration means for the tables of its SQL targets. Pure.
#pragma once

#include "appliance/service/config/config.h"
#include "forwarder/target_tables.h"

namespace holdfast {

// A gateway does not know its devices' rules for keys.
inline SchemaRequest schema_request(const Config& config, const std::string& table) {
  const auto is_global = [](const std::optional<IdentityRule>& rule) {
    return rule &&
           (is_of_payload(*rule) || (rule->strategy == Strategy::message_id && rule->scope == MessageIdScope::global));
  };
  return {table,
          std::ranges::any_of(config.sources, is_global, &SourceConfig::identity) ||
              std::ranges::any_of(config.routes, is_global, &RouteConfig::identity),
          config.spool.keep_delivered > Nanoseconds(0)};
}

}  // namespace holdfast
