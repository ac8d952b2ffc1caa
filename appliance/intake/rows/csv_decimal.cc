#include "appliance/intake/rows/csv_decimal.h"

#include <algorithm>

#include "appliance/intake/rows/csv_value.h"
#include "appliance/intake/rows/csv_words.h"

namespace holdfast {

void DecimalMarkSearch::add(CsvCells row, std::span<const std::string> header) {
  columns_.resize(std::max(columns_.size(), row.size()));
  for (std::size_t at = 0; at < std::min(row.size(), header.size()); ++at) {
    const std::string_view cell = row[at];
    const auto point = parse_csv_number(cell, '.');
    const bool is_whole = point && !point->has_mark && !point->is_grouped;
    columns_[at].has_whole = columns_[at].has_whole || (is_whole && cell != "0");
    const auto comma = is_whole ? std::nullopt : parse_csv_number(cell, ',');
    if (is_whole || cell.ends_with('.') || cell.ends_with(',')) continue;
    if (point && comma) {
      point_.is_possible = point_.is_possible || point->has_mark;
      comma_.is_possible = comma_.is_possible || comma->has_mark;
      columns_[at].has_possible_point = columns_[at].has_possible_point || point->has_mark;
    } else if (comma) {
      comma_.is_certain = true;
    } else if (point && !point_.is_certain) {
      const bool is_time = cell.size() <= 5 && cell.find('.') + 3 == cell.size() && is_time_name(header[at]);
      point_.is_certain = !is_time && !is_metadata_name(header[at]);  // unlike 10.00 o'clock, or version 2.4
    }
  }
}

Result<std::optional<char>> DecimalMarkSearch::mark(char delimiter) const {
  const Error unclear{ErrorKind::invalid, kUnclearDecimalMark};
  if (delimiter == ',' && (point_.is_certain || !comma_.is_certain)) return std::optional('.');
  if (comma_.is_certain && (point_.is_certain || (delimiter == ',' && point_.is_possible))) return unclear;
  if (point_.is_certain || comma_.is_certain) return std::optional(point_.is_certain ? '.' : ',');
  if (comma_.is_possible && (delimiter != ';' || point_.is_possible)) return unclear;
  if (std::ranges::any_of(columns_, [](Column one) { return one.has_whole && one.has_possible_point; })) return unclear;
  if (!point_.is_possible && !comma_.is_possible) return std::optional<char>();
  return std::optional(point_.is_possible ? '.' : ',');
}

}  // namespace holdfast
