// The steps of survey_input() (RULES.md), in their order. An error is `invalid`, and names the option to give or
// change.
#pragma once

#include <string>
#include <vector>

#include "appliance/cli/setup/init_input.h"
#include "appliance/cli/setup/sample/csv_layout.h"

namespace holdfast {

using SampledFiles = std::vector<SampledFile>;

// Also sets the format of `read`, and may change the plan's `split`.
Result<SampledFiles> read_files(InitPlan& plan, PresentFiles& read, const Ask& ask);
// Finds the fields of --column. Without that option, an array of objects becomes `rows`.
Result<void> match_typed_columns(InitPlan& plan);
Result<void> settle_time_and_zone(InitPlan& plan, const SampledFiles& files, const PresentFiles& read, const Ask& ask);
void choose_shown_sample(InitPlan& plan, const SampledFiles& files);
Result<void> add_sample_columns(InitPlan& plan);
// Adds `csv.logger` for a source that may have several loggers.
void settle_logger_title(InitPlan& plan, const SampledFiles& files, const Ask& ask);
void settle_patterns(InitPlan& plan, const PresentFiles& present, const SampledFiles& files, bool has_backups);

// The text may quote a file, so it is escaped for a terminal.
Error input_error(const std::string& text);
bool names_time(const InitPlan& plan);
// Whether the target takes a message apart.
bool uses_fields(const InitPlan& plan);
// Files that are dropped for a target that does not look at them need not be alike.
bool has_uniform_files(const InitPlan& plan);

}  // namespace holdfast
