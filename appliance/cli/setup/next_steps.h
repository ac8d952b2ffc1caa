// What `init` and `add` print when they have finished. Commands are indented, and can be pasted into a shell. Pure.
#pragma once

#include <string>
#include <vector>

#include "appliance/cli/setup/init_plan.h"
#include "appliance/cli/setup/init_streams.h"
#include "forwarder/settings/config_finding.h"
#include "forwarder/target_tables.h"

namespace holdfast {

struct Installation {
  const InitOptions& options;
  const InitPlan& plan;
  const StreamSurvey& streams;  // those marked `create` have been created
  const std::string& key_id;
  const std::vector<Finding>& warnings;  // about the new configuration
  const std::string& program;
  std::string config_name;  // in the options' directory
  TableReport tables{};
};

// The text may quote a server.
std::string warning_line(std::string_view text);
// The tables that were created, and those that do not fit.
std::string tables_text(const TableReport& report);

// Contains no secret.
std::string next_steps(const Installation& made);
// After `holdfast gateway init`. Devices reach a listener on all addresses as `host`.
std::string next_gateway_steps(const Installation& made, const std::string& host);
// After `holdfast add`: only what the new parts need.
std::string added_steps(const Installation& made, WrittenParts written);

}  // namespace holdfast
