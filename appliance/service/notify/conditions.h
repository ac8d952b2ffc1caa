// Turns the alerts of one status into the conditions that the owner is told about (RULES.md, "Conditions"). Pure.
#pragma once

#include <cstdint>
#include <map>
#include <set>
#include <string>
#include <vector>

#include "appliance/service/status/appliance_status.h"

namespace holdfast {

enum class ConditionKind : std::uint8_t { outage, fault, loss };

struct NotifyCondition {
  std::string scope;  // what must have been examined for its absence to count, like "target db"
  ConditionKind kind = ConditionKind::fault;
  std::size_t alert = 0;    // in Observation::alerts
  std::string site{};       // of a device at a hub, or the id of a subject
  std::string told_with{};  // it is no news if the owner has been told of the condition with this key
  bool is_sequel = false;   // it only reports the end of that condition
  Nanoseconds age{0};       // in this run
};

struct Observation {
  std::vector<Alert> alerts;
  std::map<std::string, NotifyCondition> conditions;  // by a key that survives a restart
  std::set<std::string> unexamined;                   // scopes, or a first word for all that begin with it
  std::set<std::string> examined;                     // exceptions to the latter

  bool has_examined(const std::string& scope) const;
};

Observation observe(const std::vector<Alert>& alerts, const ApplianceStatus& status);

}  // namespace holdfast
