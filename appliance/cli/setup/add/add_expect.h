// `holdfast add --subjects ... --expect-every ...`: adds an [[expect]], or changes the time of one with these subjects.
#pragma once

#include "appliance/cli/setup/add/add_plan.h"

namespace holdfast {

// Beside a new source, the two options concern that source instead.
bool asks_for_expectation(const AddOptions& options);
// As plan_addition().
Result<Addition> add_expectation(const AddOptions& options, const ExistingConfig& existing, ConfigDocument& document);

}  // namespace holdfast
