#include "appliance/intake/rows/csv_line_type.h"

#include <algorithm>
#include <set>

#include "appliance/intake/rows/csv_options.h"
#include "appliance/intake/rows/csv_value.h"
#include "appliance/intake/rows/csv_words.h"
#include "spool/base/ascii.h"

namespace holdfast {
namespace {

bool is_csv_units_line(CsvCells cells, std::span<const std::string> header) {
  std::size_t others = 0, units = 0;
  for (const std::string_view cell : cells) {
    if (cell.empty() || std::ranges::find(header, cell) != header.end()) continue;
    ++others;
    if (is_csv_unit(cell)) ++units;
  }
  return units > 0 && 4 * units >= others && cells.size() <= header.size();
}

bool begins_like_csv_header(CsvCells cells, const CsvHeaders& headers) {
  const std::string_view cell = cells.front();
  return !cell.empty() &&
         (equal_ignoring_case(cell, headers.current.front()) || (!headers.has_labels && is_time_name(cell)));
}

// The last cell has only small letters, unlike the first, as in "Pump,switched,off".
bool is_spelled_as_sentence(const auto& cells) {
  const auto is_plain = [](std::string_view cell) {
    return cell.find_first_not_of("abcdefghijklmnopqrstuvwxyz ") == std::string_view::npos;
  };
  return !is_plain(cells.front()) && is_plain(cells.back());
}

}  // namespace

bool reads_as_csv_message(CsvCells cells, std::span<const std::string> header) {
  return begins_with_severity(cells.front()) || ends_with_outcome(cells.back()) ||
         (is_spelled_as_sentence(cells) && !is_spelled_as_sentence(header));
}

std::size_t CsvHeaders::count_names(CsvCells cells) const {
  std::set<std::string> known;
  for (const std::span<const std::string> names : {first, current}) {
    for (const std::string& name : names) known.insert(in_lower_case(name));
  }
  const std::set<std::string_view> different(cells.begin(), cells.end());
  return static_cast<std::size_t>(std::ranges::count_if(
      different, [&](std::string_view cell) { return !cell.empty() && known.contains(in_lower_case(cell)); }));
}

std::size_t count_filled_cells(CsvCells cells) {
  return cells.size() - static_cast<std::size_t>(std::ranges::count(cells, std::string_view()));
}

bool has_csv_value(CsvCells cells) {
  return std::any_of(cells.rbegin(), cells.rend(),
                     [](std::string_view cell) { return is_csv_measurement(cell) || is_csv_nan(cell); });
}

CsvLineType csv_line_type(const CsvRecord& line, const CsvHeaders& headers, bool is_below_header) {
  constexpr std::size_t kLongestRemark = 1024;  // more text than that is data
  const CsvCells cells = line.cells;
  const std::span<const std::string> header = headers.current;
  if (line.problem != nullptr) return CsvLineType::row;
  if (cells.front() == "TOA5") return CsvLineType::remark;  // it has a serial number, and changes with the program
  if (has_csv_value(cells) || cells.size() > kMaxCsvColumns) return CsvLineType::row;
  if (is_below_header && is_csv_units_line(cells, header)) return CsvLineType::units;
  if (count_filled_cells(cells) == 1)
    return line.width < header.size() && line.raw.size() <= kLongestRemark ? CsvLineType::remark : CsvLineType::row;

  if (cells.size() >= header.size() && std::ranges::equal(cells.first(header.size()), header))
    return CsvLineType::header;
  const std::size_t names = headers.count_names(cells);
  if (names >= 2 || begins_like_csv_header(cells, headers) || (names == 1 && cells.size() > header.size()))
    return CsvLineType::possible_header;

  // Too little links the line to the header, so it renames no column. "ID,Level,Error" may still be a new one.
  if (names == 1) return begins_with_severity(cells.front()) ? CsvLineType::row : CsvLineType::doubtful;
  const bool lacks_values = headers.has_labels || cells.back() == cells[cells.size() - 2];  // "Tea,none" or "-,-"
  if (lacks_values || reads_as_csv_message(cells, header)) return CsvLineType::row;
  if (cells.size() >= header.size()) return CsvLineType::doubtful;
  // A footer like "End of data, 20 rows" must not wait for a row.
  return cells.front().find(' ') != std::string_view::npos ? CsvLineType::row : CsvLineType::possible_header;
}

CsvLineType resolve_csv_header(const CsvRecord& line, const CsvRecord* row, const CsvHeaders& headers) {
  const CsvCells cells = line.cells;
  const auto fits = [row](std::size_t columns) {
    return row != nullptr && row->cells.size() <= columns && columns <= row->width;
  };
  const bool fits_line = fits(cells.size()), fits_header = fits(headers.current.size());
  const std::size_t names = headers.count_names(cells);
  if (names == 0 && (row == nullptr || row->cells.size() > cells.size())) return CsvLineType::row;
  if (fits_header && !fits_line) return CsvLineType::doubtful;

  const bool begins = begins_like_csv_header(cells, headers);
  const bool is_message = reads_as_csv_message(cells, headers.current);
  const bool changes_width = fits_line && !fits_header;
  // A torn row can be narrower by accident, but not wider.
  const bool widens = changes_width && cells.size() > headers.current.size();
  const bool keeps_names = names >= 2 && (begins || !is_message);
  const bool has_two_signs = begins ? keeps_names || changes_width : keeps_names && changes_width;
  if (has_two_signs || names == count_filled_cells(cells) || (widens && names > 0)) return CsvLineType::header;

  // Below "Time,Temp,Level", the former names still suit "Checked,Temp,Level", but not "No,Level,Temp".
  const bool moves_names =
      keeps_names && !std::ranges::equal(cells.subspan(1), headers.current.subspan(1), equal_ignoring_case);
  const bool applies = (begins || moves_names) && !is_message && line.width >= headers.current.size();
  return applies ? CsvLineType::doubtful_header : CsvLineType::doubtful;
}

}  // namespace holdfast
