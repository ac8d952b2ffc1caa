// The form in which a target sends records: its body, path, topic, columns or file format. A target that replaces
// another must send the backlog in the same form, because a server may confirm a request that it has misread. Pure.
#pragma once

#include <string>
#include <vector>

#include "appliance/cli/setup/add/config_document.h"
#include "appliance/cli/setup/init_plan.h"

namespace holdfast {

// Gives the plan the keys that shape the records of `old`, if both have one type. Keys from options take precedence.
void keep_form(const ConfigDocument& document, const ConfigDocument::Section& old, InitPlan& plan);

// The parts of the form of `old` that the plan lacks, each with the option that writes it, if there is one.
std::vector<std::string> lost_form(const ConfigDocument& document, const ConfigDocument::Section& old,
                                   const InitPlan& plan);

}  // namespace holdfast
