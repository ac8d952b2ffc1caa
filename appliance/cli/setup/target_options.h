// The options `--batch` and `--create-table` of `init`, `add` and `gateway init`.
#pragma once

#include <string>

#include "appliance/cli/setup/init_input.h"
#include "appliance/service/config/config.h"
#include "forwarder/target_tables.h"

namespace holdfast {

// Gives the planned target the keys for batches. `invalid` if one of the two options does not apply to that target.
Result<void> plan_target_options(const InitOptions& options, InitPlan& plan);

bool can_create_tables(const TargetConfig& target);
// Creates the target's missing tables, or only `table` and its inbox. Without `--create-table` it asks first, and
// without a terminal it then makes no connection.
TableReport set_up_tables(const InitOptions& options, const Config& config, const std::string& target,
                          const std::string& table, const Ask& ask);
// The same for the configuration that `init` has written.
TableReport set_up_first_tables(const InitOptions& options, const InitPlan& plan, const Ask& ask);

}  // namespace holdfast
