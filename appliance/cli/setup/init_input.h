// Completes a plan with what the source's present files, a sample and the operator say about its readings: the layout
// of the files, the time, a table's columns and the number of loggers (sample/RULES.md).
// The folder sample/ defines these functions. They change nothing on the disk.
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

// `invalid`: an option fits no row, or one is needed and was not given.
Result<void> survey_input(InitPlan& plan, const Ask& ask);
// Only the layout and the time, for the files of an existing source that the plan describes.
Result<void> survey_files(InitPlan& plan, const PresentFiles& present, const Ask& ask);

// Whether the plan's target shows a record's time as that of its reading.
bool dates_readings(const InitPlan& plan);

// The end of the command's output, by the configuration's new text. `invalid`: the plan's table takes no sampled row.
Result<std::string> show_first_rows(const InitPlan& plan, const std::string& config_text);

}  // namespace holdfast
