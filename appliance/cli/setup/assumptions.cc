#include "appliance/cli/setup/assumptions.h"

#include <algorithm>
#include <vector>

#include "appliance/cli/setup/init_input.h"

namespace holdfast {

std::string assumptions_text(const InitPlan& plan, WrittenParts written) {
  std::vector<const char*> lines;
  const auto assume = [&](bool holds, const char* line) {
    if (holds) lines.push_back(line);
  };
  const bool writes_table = !plan.table.empty() && (written.target || written.table);
  const bool reads_times = plan.reads_instants() || plan.sample.has_time_at_line_start ||
                           std::ranges::any_of(plan.columns, &PlannedColumn::holds_producer_time);
  const bool posts =
      plan.to && plan.to->protocol == ServerUrl::Protocol::http && plan.preset == nullptr && !plan.writes_points;
  assume(plan.reads_instants() && plan.time_zone.empty() && !plan.needs_no_zone,
         "Times have an offset, or are Unix times. Others wait until their zone is set (--time-zone).");
  const bool has_undated_rows = written.sources && !plan.split.empty() && !plan.sample.rows.empty() &&
                                dates_readings(plan) && !reads_times && !plan.sample.options.ignores_time;
  assume(has_undated_rows, plan.split == "csv"
                               ? "A row has the time of its file or its reading, not one of its own (--time-column)."
                               : "A line has the time of its file or its reading, not one of its own (--time-field).");
  // A broker's or a stream's messages keep their time when they wait.
  assume(written.sources && (writes_table || plan.writes_points) && !reads_times && plan.listen &&
             !plan.sample.options.ignores_time,
         "A reading has the time of its receipt, not one from its message (--time-field).");
  assume(writes_table && !plan.sample.has_typed_columns && plan.sample.rows.empty() && plan.kept_tables.empty(),
         "No row was seen, so the table keeps each message in one column, and not one for each field (--sample).");
  assume(plan.preset != nullptr && plan.delivers_to_mqtt() && plan.inputs.has_mqtt,
         "All topics are one device's telemetry, where fields with the same name form one series (--topics).");
  const bool sends_messages = written.target && (posts || (plan.delivers_to_mqtt() && plan.preset == nullptr));
  assume(sends_messages && plan.add_time.empty() && !plan.sends_batches && !plan.relays && plan.kept_form.empty(),
         "A message without a time of its own gets that of its delivery (--add-time or --preset).");
  std::string text = lines.empty() ? "" : "\nAssumed, with the option that changes it:\n";
  for (const char* line : lines) text.append("- ").append(line).append("\n");
  return text;
}

}  // namespace holdfast
