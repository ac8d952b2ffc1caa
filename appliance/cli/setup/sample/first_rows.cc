// The first rows of a sample as they will be stored, with which `init` and `add` end.

#include <fmt/format.h>
#include <sys/mman.h>
#include <unistd.h>

#include <algorithm>
#include <utility>
#include <vector>

#include "appliance/cli/setup/preview.h"
#include "appliance/cli/setup/sample/survey_steps.h"
#include "appliance/intake/sources/directory/sample/time_search.h"
#include "appliance/service/config/gateway_config.h"
#include "appliance/service/terminal/terminal_text.h"
#include "spool/base/text_encoding.h"
#include "spool/fs/path.h"
#include "spool/fs/posix_file.h"

namespace holdfast {
namespace {

constexpr std::size_t kShownFirstRows = 3, kShownColumns = 40, kShownCellBytes = 32, kShownLineBytes = 400;
constexpr std::size_t kPreviewedRows = 100;  // the first few may be titles

std::string shown_start(std::string_view text, std::size_t most) {
  text = trim_blanks(text);
  if (text.size() <= most) return std::string(text);
  while (most > 0 && (static_cast<unsigned char>(text[most]) & 0xc0U) == 0x80) --most;
  return std::string(text.substr(0, most)) + "...";
}

// A line for each column, because a table is often wider than a terminal.
std::string shown_table(const std::vector<Json>& rows) {
  std::vector<TableLine> lines;
  Json::Fields columns = rows.front().fields();
  std::ranges::stable_partition(columns, [](const auto& column) { return column.first == "recorded_at"; });
  for (std::size_t n = 0; n < std::min(columns.size(), kShownColumns); ++n) {
    TableLine& line = lines.emplace_back(TableLine{"  " + columns[n].first});
    for (const Json& row : rows) {
      const Json& value = row[columns[n].first];
      line.push_back(value.is_null() ? "NULL" : shown_start(value.text(), kShownCellBytes));
    }
  }
  return aligned_table(lines) +
         (columns.size() > kShownColumns ? fmt::format("  and {} more columns\n", columns.size() - kShownColumns) : "");
}

// Empty if it has none.
std::string problem_of_message(const Json& message) {
  for (const Json& target : message["targets"].list()) {
    if (!target["detail"].is_null()) return target["detail"].text();
  }
  return message["detail"].is_null() ? message["reason"].text() : message["detail"].text();
}

std::string first_rows_text(const Json& report, const std::string& file) {
  std::vector<Json> rows;
  std::string lines;
  const auto add = [&](const std::string& line) {
    lines += "  " + escape_line(shown_start(line, kShownLineBytes)) + '\n';
  };
  std::size_t stored = 0, refused = 0;
  for (const Json& message : report["messages"].list()) {
    if (stored == kShownFirstRows) break;
    const Json::List& targets = message["targets"].list();
    const Json target = targets.empty() ? Json() : targets.back();  // `add` puts its target last
    if (const std::string problem = problem_of_message(message); !problem.empty()) {
      if (refused++ < kShownFirstRows) add("not stored: " + problem);
      continue;
    }
    ++stored;
    if (target["rows"].is_list()) {
      rows.insert(rows.end(), target["rows"].list().begin(), target["rows"].list().end());
    } else if (const Json& body = target["request"]["body"]; !body.is_null()) {
      add(body.text());
    } else if (!target.is_null()) {
      add(message["time"].text() + "  " + message["payload_text"].text());
    }
  }
  rows.resize(std::min(rows.size(), kShownFirstRows));
  if (!report["blocked"].is_null()) add("not stored: " + report["blocked"].text());
  if (!rows.empty()) lines.insert(0, shown_table(rows));
  return lines.empty() ? "" : fmt::format("\nThe first rows of {}, as they will be stored:\n{}", file, lines);
}

// Only for what the command adds: a directory, typed columns, or a target with a sample.
Result<void> check_some_row_fits(const InitPlan& plan, const Json& report) {
  const SamplePlan& sample = plan.sample;
  const Json::List& messages = report["messages"].list();
  if (sample.rows.empty() && messages.empty()) return {};  // a file of another type, before the logger's first
  if (report["problems"].count() < report["total"].count()) return {};
  if (messages.size() == 1 && sample.has_cut_line) return {};  // that row only waits for its ending
  const Json first = messages.empty() ? Json() : messages.front();
  const std::string why = messages.empty() ? report["blocked"].text() : problem_of_message(first);
  bool is_of_table = false, is_of_new_target = false;
  for (const Json& target : first["targets"].list()) {
    if (target["detail"].is_null()) continue;
    is_of_table = is_of_table || !target["table"].is_null();
    is_of_new_target = is_of_new_target || (plan.has_target() && target["name"].text() == plan.target_name());
  }
  if (is_of_table && sample.has_typed_columns)
    return input_error(fmt::format("--column fits no row of {}: {}", sample.shown.file, why));
  if (why.empty() || (plan.drop_directory.empty() && (sample.options.file.empty() || !is_of_new_target))) return {};
  return input_error(fmt::format("no row of {} would be stored: {}. {}", sample.shown.file, why,
                                 is_of_table && plan.table.empty()
                                     ? "Give the source a table of its own with --table NAME"
                                     : "Change --split, --csv or --time-format, or show other rows with --sample"));
}

// The first that the plan's table, topics or directory allow.
std::string subject_of_sample(const InitPlan& plan) {
  const std::vector<std::string> patterns = plan.table_subjects.empty() ? plan.source_subjects() : plan.table_subjects;
  std::string subject = patterns.empty() ? "sample" : patterns.front();
  std::ranges::replace_if(subject, [](char c) { return c == '*' || c == '>'; }, 'x');
  return subject;
}

}  // namespace

void choose_shown_sample(InitPlan& plan, const SampledFiles& files) {
  constexpr std::size_t kShownBytes = std::size_t{16} << 10;
  const auto has_time = [&](const auto& one) {
    return find_row_time(one.rows.payloads, plan.time_columns).has_value();
  };
  auto file = std::ranges::find_if(files, has_time);
  if (file == files.end()) file = std::ranges::find_if(files, &SampledFile::has_rows);
  if (file == files.end())
    file = std::ranges::find_if(files, [](const auto& one) { return one.rows.csv || !one.problem.empty(); });
  if (file == files.end()) return;
  const std::vector<std::string>& rows = file->rows.payloads;
  ShownSample& shown = plan.sample.shown;
  shown.file = last_name(file->start.path);
  if (plan.drop_directory.empty()) {
    for (std::string row : std::span(rows).first(std::min<std::size_t>(rows.size(), kShownFirstRows))) {
      std::ranges::replace_if(row, [](char c) { return c == '\n' || c == '\r'; }, ' ');
      shown.text.append(row).append("\n");
    }
  } else if (!plan.split.empty() || (file->has_rows() && uses_fields(plan) && rows.front().find_first_of("{[") == 0)) {
    const std::size_t start = file->rows.csv ? file->rows.csv->layout().data_offset : 0;
    const std::size_t size =
        plan.split.empty() ? SIZE_MAX : start + kShownBytes + (rows.empty() ? 0 : 4 * rows.front().size());
    shown.text = as_text(file->start.bytes).substr(0, size);
  }
}

Result<std::string> show_first_rows(const InitPlan& plan, const std::string& config_text) {
  const ShownSample& shown = plan.sample.shown;
  if (shown.text.empty()) return plan.sample.notes;
  const LoadedConfig loaded = plan.is_gateway ? common_part(parse_gateway_config(config_text, plan.directory, {}))
                                              : parse_config(config_text, plan.directory);
  // A preview reads its input by name, and must not read all of a large file.
  const Descriptor input(::memfd_create("sample", MFD_CLOEXEC));
  if (!loaded.ok() || !input ||
      std::cmp_not_equal(::write(input.get(), shown.text.data(), shown.text.size()), shown.text.size()))
    return plan.sample.notes;
  SendOptions options;
  options.subject = shown.subject.empty() ? subject_of_sample(plan) : shown.subject;
  options.file = fmt::format("/dev/fd/{}", input.get());
  options.source = plan.has_source() ? plan.source_name() : shown.source;
  options.lines = plan.drop_directory.empty() && shown.source.empty();
  if (!options.lines) options.headers = {"Holdfast-Path: " + shown.file};
  const Result<Json> report = preview_messages(loaded.config, options, kPreviewedRows, [](const std::string&) {});
  if (!report) return plan.sample.notes;
  HOLDFAST_TRY(check_some_row_fits(plan, *report));
  return plan.sample.notes + first_rows_text(*report, shown.file);
}

}  // namespace holdfast
