// Reads the files of the sources that a configuration has already, and gives them the keys for their rows' time
// (appliance/cli/setup/sample/RULES.md). Edits only the document.
#pragma once

#include <string>

#include "appliance/cli/setup/add/add_plan.h"

namespace holdfast {

// Call it before survey_input(). Tells the plan what the configuration's targets do with a time. Without a new source,
// it also completes the sources whose rows the plan's target or table would date, and notes that in the summary.
Result<void> survey_existing_sources(const AddOptions& options, const Config& config, ConfigDocument& document,
                                     Addition& made, const Ask& ask);

// `holdfast add --complete`. The plan has only the installation's own settings.
Result<Addition> plan_completion(const AddOptions& options, const Config& config, ConfigDocument& document,
                                 InitPlan plan, const Ask& ask);

}  // namespace holdfast
