#include "appliance/intake/rows/csv_decimal.h"

#include <algorithm>

#include "appliance/intake/rows/csv_words.h"

namespace holdfast {

void DecimalMarkSearch::add(CsvCells row, std::span<const std::string> header) {
  bool has_point = false, has_comma = false;
  for (std::size_t at = 0; at < std::min({row.size(), header.size(), columns_.size()}); ++at) {
    const std::string_view cell = row[at];
    const char mark = columns_[at].add(cell);
    has_comma = has_comma || mark == ',';
    if (mark != '.' || has_point) continue;
    // A point means nothing in 10.00 o'clock, or in version 2.4.
    const bool is_time = cell.size() <= 5 && cell.find('.') + 3 == cell.size() && is_time_name(header[at]);
    has_point = !is_time && !is_metadata_name(header[at]) && (at == 0 || !is_metadata_name(row[at - 1]));
  }
  if (has_comma && comma_rows_++ == 0) is_comma_first_ = point_rows_ == 0;
  if (has_point) ++point_rows_;
}

Result<std::optional<char>> DecimalMarkSearch::mark(char delimiter, std::optional<char> setting) const {
  const auto is_certain = [&](char mark) { return (mark == '.' ? point_rows_ : comma_rows_) > 0; };
  const auto has_either = [&](char mark, auto&& in_column) {
    return std::ranges::any_of(columns_,
                               [&](const CsvColumn& one) { return one.signs(mark).has_either && in_column(one); });
  };
  const auto anywhere = [](const CsvColumn&) { return true; };
  const bool is_open = !is_certain('.') && !is_certain(',') && delimiter != ',';
  const bool prefers_comma = is_open ? has_either(',', anywhere) : is_comma_first_ || comma_rows_ > point_rows_;
  const char mark = setting.value_or(prefers_comma && delimiter != ',' ? ',' : '.'), other = mark == '.' ? ',' : '.';
  const bool may_group = has_either(mark, [&](const CsvColumn& one) { return one.is_grouped_by(mark); });
  if (setting) {
    if (is_certain(mark) || !is_certain(other) || other == delimiter) return setting;
    if (!may_group && !has_either(other, [&](const CsvColumn& one) { return one.signs(other).has_fraction; }))
      return setting;
    return Error{ErrorKind::invalid,
                 "has a number with another decimal mark than `decimal` in the source's table `csv`; correct or remove "
                 "that key"};
  }
  if (is_open && mark == ',' ? delimiter != ';' || has_either('.', anywhere)
                             : may_group && (is_open || is_certain(other)))
    return Error{ErrorKind::invalid, kUnclearDecimalMark};
  return is_open && !has_either(mark, anywhere) ? std::nullopt : std::optional(mark);
}

}  // namespace holdfast
