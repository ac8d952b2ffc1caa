// Reads `site`, `site_file` and `state_dir` in the light of the spool that already exists. An earlier release took
// `${NAME}` literally, and an operator's shell lacks the service's variables; neither may cost a device its spool or
// its name.
#pragma once

#include "appliance/service/config/config.h"
#include "forwarder/settings/config_table.h"

namespace holdfast {

// Must be called before any other key is read: if the spool exists, unset variables in the rest of the file are only
// warnings. Looks at the disk and changes nothing.
void read_installation(ConfigTable& in, ApplianceConfig& appliance, TextRule site_rule);

// The same for a gateway with a spool, whose name is optional and appears in no record.
void read_gateway_site(ConfigTable& in, ApplianceConfig& appliance);
void check_gateway_installation(ConfigTable& top, const ApplianceConfig& appliance, Findings& findings);

// The absolute path that `site_file` names, whether or not that file exists. Empty if the key is not set or unusable.
std::string site_file_of(const std::string& config_file);

}  // namespace holdfast
