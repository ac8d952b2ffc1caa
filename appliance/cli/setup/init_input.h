// Completes a plan with what the source's present files and the operator say about its readings: the names of the time
// columns, the zone, and the number of loggers. Changes nothing on the disk.
#pragma once

#include <functional>
#include <optional>
#include <string>

#include "appliance/cli/setup/init_plan.h"

namespace holdfast {

// Shows the operator a question, and returns the answer without blanks around it. Nothing if there is no terminal.
using Ask = std::function<std::optional<std::string>(const std::string& question)>;

// An empty answer means `usual`. False if there is no terminal.
bool ask_yes_or_no(const Ask& ask, const std::string& question, bool usual);

// `invalid`: the time options fit no row of the present files, or a zone is known to be needed and was not given.
Result<void> survey_input(InitPlan& plan, const Ask& ask);

}  // namespace holdfast
