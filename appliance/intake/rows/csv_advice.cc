#include "appliance/intake/rows/csv_advice.h"

#include <fmt/format.h>

#include <algorithm>
#include <cstdint>
#include <vector>

#include "appliance/intake/rows/csv_header.h"
#include "appliance/intake/rows/csv_reader.h"
#include "appliance/intake/rows/csv_value.h"
#include "forwarder/encoding/json_string.h"

namespace holdfast {
namespace {

constexpr std::uint64_t kCsvAdviceLines = 2000;
constexpr std::size_t kMostSuggestedNames = 256, kLongestSuggestedName = 100;  // an alert is one line of the log

struct CsvTextLine {
  std::uint64_t line = 0;
  std::size_t width = 0;
};

// Lines with measurements in a row, and the two lines of text above them.
struct CsvRun {
  char delimiter = ',';
  CsvTextLine above{}, second_above{};
  std::uint64_t line = 0;
  std::size_t width = 0, cells = 0;
  bool begins_with_text = false;  // only its first line does, which may be a header like "Time,10,20"

  bool is_wider_than_header() const {
    return above.width >= 2 && delimiter != ' ' && above.width < width && !begins_with_text;
  }
};

CsvRun largest_csv_run(const LineSplitter& lines, std::string_view text, char delimiter, std::uint64_t from_line) {
  CsvReader reader(lines, delimiter);
  CsvRun largest{delimiter}, run{delimiter};
  for (std::uint64_t line = 1; line < kCsvAdviceLines;) {
    const auto record = reader.next(text, line, true);
    if (!record) break;
    if (std::ranges::none_of(record->cells, is_csv_measurement)) {
      run = {delimiter, {record->line, record->cells.size()}, run.cells == 0 ? run.above : CsvTextLine()};
      continue;
    }
    if (run.cells == 0) {
      run.line = record->line;
      run.begins_with_text = !is_csv_measurement(record->cells.front());
    } else if (!is_csv_measurement(record->cells.front())) {
      run.begins_with_text = false;
    }
    run.width = std::max(run.width, record->cells.size());
    run.cells += record->cells.size();
    if (run.line >= from_line && run.cells > largest.cells) largest = run;
  }
  return largest;
}

CsvRun best_csv_run(const CsvOptions& options, const LineSplitter& lines, std::string_view text,
                    std::uint64_t from_line) {
  CsvRun best;
  for (const char delimiter : options.delimiter ? std::string(1, *options.delimiter) : "\t;|, ") {
    const CsvRun run = largest_csv_run(lines, text, delimiter, from_line);
    if (best.width < 2 && run.width > best.width) best = run;
  }
  return best;
}

// A name for each column of the run, in TOML. Those of the line above it come first, if it has any.
std::string suggest_csv_names(const LineSplitter& lines, std::string_view text, const CsvRun& run) {
  CsvReader reader(lines, run.delimiter);
  std::vector<std::string_view> cells;
  for (std::uint64_t line = 1; run.is_wider_than_header() && line <= run.above.line;) {
    const CsvCells read = reader.next(text, line, true).value_or(CsvRecord()).cells;
    cells.assign(read.begin(), read.end());
  }
  cells.resize(std::min(run.width, kMostSuggestedNames));
  for (std::string_view& cell : cells) cell = cell.size() > kLongestSuggestedName ? "" : cell;
  std::string list;
  for (const std::string& name : unique_column_names(cells))
    list.append(list.empty() ? "" : ", ").append(json_quoted(name, JsonEscapes::shortest));
  return fmt::format("names = [{}{}]", list, run.width > kMostSuggestedNames ? ", ..." : "");
}

}  // namespace

std::string explain_missing_csv_header(const CsvOptions& options, const LineSplitter& lines, std::string_view text) {
  const CsvRun run = best_csv_run(options, lines, text, 1);
  if (!run.is_wider_than_header()) return "no CSV header was found in the first 100 lines";
  return fmt::format("the rows are wider than line {}: they have up to {} values, and it has {} names", run.above.line,
                     run.width, run.above.width);
}

std::string suggest_csv_settings(const CsvOptions& options, const LineSplitter& lines, std::string_view text,
                                 std::uint64_t from_line) {
  const CsvRun best = best_csv_run(options, lines, text, from_line);
  const bool is_detected = !options.delimiter && best.delimiter != '|' && best.delimiter != ' ';
  const std::string delimiter = best.delimiter == '\t' ? "\\t" : std::string(1, best.delimiter);
  const std::string start = is_detected ? "`csv = { " : fmt::format("`csv = {{ delimiter = '{}', ", delimiter);
  if (best.cells == 0) return "`csv = { header_line = 1 }`";
  if (best.is_wider_than_header())
    return fmt::format("{}header_line = {}, {} }}`", start, best.above.line, suggest_csv_names(lines, text, best));
  if (best.above.width < best.width)
    return fmt::format(
        "{0}header_line = {1} }}` if line {1} has the names, or else {0}header_line = 0, data_line = {1}, {2} }}`",
        start, best.line, suggest_csv_names(lines, text, best));
  std::string advice = fmt::format("{}header_line = {} }}`", start, best.above.line);
  if (best.second_above.width >= best.width)
    advice += fmt::format(", or {}header_line = {}, data_line = {} }}` if line {} has units", start,
                          best.second_above.line, best.line, best.above.line);
  return advice;
}

}  // namespace holdfast
