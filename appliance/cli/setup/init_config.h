// The commented configuration files that `holdfast init` and `holdfast gateway init` write. Pure.
#pragma once

#include <string>
#include <vector>

#include "appliance/cli/setup/init_plan.h"

namespace holdfast {

// Contains no secret.
std::string initial_config(const InitPlan& plan);
std::string initial_gateway_config(const InitPlan& plan);

// Their parts, for `holdfast add`. Each begins with a blank line.
std::string sources_text(const InitPlan& plan);
std::string target_text(const InitPlan& plan);  // with its table
std::string table_text(const InitPlan& plan);
// Without `sources`, a route is open to all.
std::string ignoring_route_text(const std::vector<std::string>& subjects, const std::vector<std::string>& sources);
std::string route_text(const std::vector<std::string>& sources, const std::vector<std::string>& targets);

// The lines of a directory source that say where its readings have their time.
std::string file_time_keys(const InitPlan& plan);
// Its lines `encoding` and `own_time`, and the inside of its table `csv`. Each may be empty.
std::string file_fact_keys(const InitPlan& plan);
std::string csv_keys(const InitPlan& plan);

// A TOML array.
std::string string_list(const std::vector<std::string>& texts);

}  // namespace holdfast
