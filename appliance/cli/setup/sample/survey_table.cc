// Gives the plan's table the columns of the sampled rows.

#include <fmt/format.h>

#include <algorithm>

#include "appliance/cli/setup/sample/sample_columns.h"
#include "appliance/cli/setup/sample/survey_steps.h"
#include "spool/base/ascii.h"
#include "spool/base/text_encoding.h"

namespace holdfast {
namespace {

// Of a column that reads the field or the element's field with its own name.
std::string default_source_of(const InitPlan& plan, const std::string& path) {
  return (plan.rows.empty() ? "field:" : "item:") + path;
}

std::vector<SampleField> fields_of_rows(const InitPlan& plan) {
  return sample_fields(plan.rows.empty() ? plan.sample.rows : sample_items(plan.sample.rows, plan.rows));
}

// Whether the sampled rows stand for all messages that the table gets.
bool has_whole_sample(const InitPlan& plan) {
  return !plan.sample.options.file.empty() || (!plan.listen && !plan.sample.has_unread_sources);
}

}  // namespace

Result<void> match_typed_columns(InitPlan& plan) {
  const SamplePlan& sample = plan.sample;
  const auto is_array = [](const std::string& row) { return trim_blanks(row).starts_with('['); };
  if (!plan.table.empty() && !sample.has_typed_columns && plan.rows.empty() &&
      std::ranges::all_of(sample.rows, is_array) && !sample_fields(sample_items(sample.rows, ".")).empty())
    plan.rows = ".";
  const std::vector<SampleField> fields = fields_of_rows(plan);
  for (PlannedColumn& column : plan.columns) {
    if (fields.empty() || !column.has_default_source) continue;
    const SampleField* field = field_named(fields, column.name);
    const auto is_inside = [&](const SampleField& one) { return one.path.starts_with(column.name + '.'); };
    if (field != nullptr) column.source = default_source_of(plan, field->path);
    if (field != nullptr || column.name == "payload" || std::ranges::any_of(fields, is_inside) ||
        !has_whole_sample(plan))
      continue;
    constexpr std::size_t kListedFields = 20;
    return input_error(fmt::format(
        "--column {0} fits no field of the rows, which have {1}; if later rows have it, write --column {0}={2}",
        column.name,
        join_each(std::span(fields).first(std::min(fields.size(), kListedFields)), ", ", &SampleField::name),
        column.source));
  }
  return {};
}

Result<void> add_sample_columns(InitPlan& plan) {
  if (plan.table.empty() || plan.sample.has_typed_columns) return {};
  const std::vector<SampleField> fields = has_whole_sample(plan) ? fields_of_rows(plan) : std::vector<SampleField>();
  if (fields.empty() && !plan.rows.empty())
    return input_error("--rows needs a --column for each field of an element, or a --sample with such an array");
  if (fields.empty()) return {};
  // A line of text has no fields, and needs the column `payload`.
  const auto is_json = [](const std::string& row) { return row.find_first_of("{[") <= kUtf8Bom.size(); };
  if (std::ranges::all_of(plan.sample.rows, is_json)) plan.columns.pop_back();
  std::vector<std::string> taken;
  taken.reserve(plan.columns.size());
  for (const PlannedColumn& column : plan.columns) taken.push_back(column.name);
  const auto columns = sample_columns(fields, plan.delivers_to_mysql() || plan.sample.has_mysql, taken);
  for (const SampleColumn& column : columns)
    plan.columns.push_back(
        {column.name, default_source_of(plan, column.path), column.type, "", column.is_rarely_filled});
  plan.sample.makes_columns = true;
  if (columns.size() < fields.size())
    plan.sample.notes += fmt::format("\nA row has space for {} of the {} fields. The others are kept as JSON.\n",
                                     columns.size(), fields.size());
  return {};
}

}  // namespace holdfast
