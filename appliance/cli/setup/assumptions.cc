#include "appliance/cli/setup/assumptions.h"

#include <algorithm>
#include <vector>

#include "spool/base/ascii.h"

namespace holdfast {
namespace {

constexpr std::size_t kMostAssumptions = 5;  // a longer list is not read

// A column without a type counts, because an existing table can give it any.
bool may_hold_producer_time(const PlannedColumn& column) {
  const std::string type = in_lower_case(column.type);
  const bool is_from_message =
      column.source.find_first_of(":{") != std::string::npos && column.source != "payload:text";
  return is_from_message && (type.empty() || type.starts_with("timestamp") || type.starts_with("datetime"));
}

}  // namespace

std::string assumptions_text(const InitPlan& plan, WrittenParts written) {
  std::vector<const char*> lines;
  const auto assume = [&](bool holds, const char* line) {
    if (holds && lines.size() < kMostAssumptions) lines.push_back(line);
  };
  const bool has_time_column = std::ranges::any_of(plan.columns, may_hold_producer_time);
  const bool writes_table = !plan.table.empty() && (written.target || written.table);
  const bool reads_times = (writes_table && has_time_column) || !plan.time_columns.empty() || !plan.time_field.empty();
  const bool posts = plan.to && plan.to->protocol == ServerUrl::Protocol::http && plan.preset == nullptr;
  assume(reads_times && plan.time_zone.empty(), "Times without an offset are UTC (--time-zone).");
  assume(plan.split == "csv" && !reads_times,
         "A record has the time of its file or reading, not its row's (--time-column).");
  assume(writes_table && !reads_times && plan.split != "csv",
         "A row has the time of receipt, not one from its message (--column NAME:timestamptz=field:NAME).");
  assume(written.target && plan.writes_points && !reads_times && plan.split != "csv",
         "A point from JSON has the time at which holdfast read it, not one from its message (--time-field).");
  assume(plan.preset != nullptr && plan.delivers_to_mqtt() && plan.inputs.has_mqtt,
         "All topics are one device's telemetry, where fields with the same name form one series (--topics).");
  assume(plan.deletes_files(), "Sent files are deleted (--keep-files or --follow).");
  const bool sends_messages = written.target && (posts || (plan.delivers_to_mqtt() && plan.preset == nullptr));
  assume(sends_messages && plan.add_time.empty(),
         "A message without a time of its own gets that of its delivery (--add-time or --preset).");
  assume(sends_messages && !plan.keeps_order, "Messages may arrive in any order (--keep-order).");
  assume(written.sources && plan.expect_every.empty(), "A source that falls silent raises no alert (--expect-every).");
  assume(written.spool && plan.keep_delivered.empty(), "Delivered records are not kept (--keep-delivered).");
  std::string text = lines.empty() ? "" : "\nAssumed, with the option that changes it:\n";
  for (const char* line : lines) text.append("- ").append(line).append("\n");
  return text;
}

}  // namespace holdfast
