#include "appliance/cli/client/saved_alerts.h"

#include "appliance/service/status/target_alerts.h"
#include "forwarder/target_tables.h"

namespace holdfast {

std::vector<Alert> saved_target_alerts(const Config& config) {
  std::vector<Alert> alerts;
  for (const TargetConfig& target : config.targets) {
    const HasTables* tables = target.traits().tables;
    const std::string text = tables == nullptr ? "" : tables->unfilled_columns();
    if (!text.empty()) alerts.push_back(unfilled_columns_alert(target.name, text));
  }
  return alerts;
}

}  // namespace holdfast
