// `--notify` and `--heartbeat` of `init`, `gateway init` and `add`: the secret files, and the keys of [notify]. Pure.
#pragma once

#include <string>
#include <utility>
#include <vector>

#include "appliance/cli/setup/init_plan.h"

namespace holdfast {

// Checks the options, and sets `plan.notify`. No error repeats a URL.
Result<void> plan_notifications(const InitOptions& options, InitPlan& plan);

// Keys with their values in TOML.
using NotifyKeys = std::vector<std::pair<std::string, std::string>>;
NotifyKeys notify_keys(const PlannedNotify& planned);
// The whole section, after a blank line. Empty without keys.
std::string notify_text(const NotifyKeys& keys);
// A line for each secret file that `init` has created.
std::string created_for_notify_text(const InitOptions& options, const InitPlan& plan);

}  // namespace holdfast
