#include "appliance/intake/rows/csv_splitter.h"

#include <algorithm>
#include <array>
#include <utility>

#include "appliance/intake/rows/csv_value.h"
#include "appliance/intake/rows/csv_words.h"
#include "forwarder/encoding/json_string.h"
#include "spool/base/ascii.h"

namespace holdfast {
namespace {

constexpr std::size_t kMostOtherCsvLines = 100, kOtherCsvLineBytes = 200;
// How far the row below a possible header is sought. Units and a few remarks may precede it.
constexpr int kCsvLookaheadLines = 8;
constexpr std::size_t kCsvLookaheadBytes = std::size_t{64} << 10;
// A control character takes six bytes of JSON, so a damaged row could grow beyond any record.
constexpr std::size_t kMostCsvRowGrowth = std::size_t{1} << 20;

bool grows_too_much(const CsvRecord& record) {
  constexpr std::size_t kEscapeBytes = 6;
  if (record.raw.size() * kEscapeBytes <= kMostCsvRowGrowth) return false;
  std::size_t size = 0;
  for (const std::string_view cell : record.cells) {
    for (const char c : cell) size += static_cast<unsigned char>(c) < ' ' ? kEscapeBytes : 1;
  }
  return size > record.raw.size() + kMostCsvRowGrowth;
}

// Whether the point of this number cannot separate thousands, unlike that of "1.234".
bool has_certain_decimal_point(std::string_view cell) {
  cell.remove_prefix(cell.find_first_of("0123456789."));
  const std::size_t point = cell.find('.');
  return point == 0 || point > 3 || cell.front() == '0' || cell.size() != point + 4;
}

// "10.00" by its column's name. A version also by the cell before it, as in "10:00;Firmware;2.4".
bool is_csv_time_or_version(CsvCells cells, std::size_t column, std::string_view name) {
  const bool has_minutes = cells[column].size() <= 5 && cells[column].find('.') + 3 == cells[column].size();
  return (has_minutes && is_time_name(name)) || is_metadata_name(name) ||
         (column > 0 && is_metadata_name(cells[column - 1]));
}

// The index of the name, or else of one that differs only in case, or else the number of names.
std::size_t csv_column_of(const auto& names, std::string_view name) {
  auto found = std::ranges::find(names, name);
  if (found == names.end())
    found = std::ranges::find_if(names, [name](std::string_view one) { return equal_ignoring_case(one, name); });
  return static_cast<std::size_t>(found - names.begin());
}

// PNG, JPEG, GIF, PDF, an old Excel workbook, or an SQLite database.
bool has_binary_signature(std::string_view start) {
  constexpr auto kSignatures = std::to_array<std::string_view>(
      {"\x89PNG", "\xff\xd8\xff", "GIF87a", "GIF89a", "%PDF-", "\xd0\xcf\x11\xe0", "SQLite format 3"});
  return std::ranges::any_of(kSignatures, [start](std::string_view one) { return start.starts_with(one); });
}

// Only a hint, because a damaged text file has them too. Instruments frame their text with a few control characters, so
// only different ones count. Not for UTF-16.
bool has_many_control_bytes(std::string_view start) {
  constexpr std::size_t kSearchedBytes = 4096;
  constexpr int kMostInText = 8;
  std::array<bool, ' '> seen{};
  for (const char c : start.substr(0, kSearchedBytes)) {
    if (const auto byte = static_cast<unsigned char>(c); byte < seen.size()) seen.at(byte) = true;
  }
  return std::ranges::count(seen, true) > kMostInText;
}

// Whether the line could be a header in which two known columns have other positions. A message may name one.
bool may_swap_csv_columns(CsvCells cells, std::span<const std::string> header) {
  if (cells.size() != header.size() || begins_with_severity(cells.front()) || ends_with_outcome(cells.back()))
    return false;
  std::size_t moved = 0;
  for (std::size_t column = 0; column < cells.size(); ++column) {
    const bool is_known = !cells[column].empty() && csv_column_of(header, cells[column]) < header.size();
    if (is_known && !equal_ignoring_case(cells[column], header[column])) ++moved;
  }
  return moved > 1;
}

std::string csv_titles(LineSplitter lines, std::string_view text, std::uint64_t header_line) {
  constexpr std::size_t kMostTitleBytes = 1024;  // they travel in a header, of which servers take about 8 KiB
  std::string titles;
  for (std::uint64_t line = 1; line < header_line && titles.size() < kMostTitleBytes; ++line) {
    const auto next = lines.next(text, true);
    const auto title = next && next->has_value() ? lines.payload(next->value_or("")) : Bytes();
    if (title && !title->empty()) titles.append(titles.empty() ? "" : " | ").append(as_text(*title));
  }
  return titles.substr(0, kMostTitleBytes);
}

Error not_text_error() {
  return {ErrorKind::invalid, "the file is not text; export it as CSV, or leave it out with the source's `exclude`"};
}

}  // namespace

Result<std::optional<CsvSplitter>> CsvSplitter::open(const CsvOptions& options, std::string_view start, bool ended,
                                                     std::optional<Error>* missing_header) {
  ended = ended && start.size() <= kCsvStartBytes;
  start = start.substr(0, kCsvStartBytes);
  if (has_binary_signature(start)) return not_text_error();
  LineSplitter lines;
  std::string_view rest = start;
  if (const auto begun = lines.begin(rest, ended); begun.ok() && *begun)
    lines.allow_carriage_return_endings(rest, ended);
  const auto read = lines.next(rest, ended);
  if (!read) return read.error();
  if (const std::optional<std::string_view>& first = *read) {
    const auto mark = static_cast<std::size_t>(first->data() - start.data());
    auto found = find_csv_layout(options, lines, start.substr(mark), ended, missing_header);
    const bool lacks_header = !found || (missing_header != nullptr && missing_header->has_value());
    if (lacks_header && !lines.converts() && has_many_control_bytes(start)) return not_text_error();
    if (!found) return found.error();
    if (std::optional<CsvLayout>& layout = *found) {
      layout->data_offset += mark;
      CsvSplitter splitter(options, lines, *std::move(layout));
      splitter.titles_ = csv_titles(lines, start.substr(mark), splitter.layout_.header_line);
      HOLDFAST_TRY(splitter.check_times(start, ended));
      return std::optional(std::move(splitter));
    }
  }
  if (ended || start.size() < kCsvStartBytes) return std::optional<CsvSplitter>();
  return Error{ErrorKind::invalid,
               "the first MiB has no CSV header with a whole row; check the file and `header_line`"};
}

CsvSplitter::CsvSplitter(CsvOptions options, const LineSplitter& lines, CsvLayout layout)
    : options_(std::move(options)), layout_(std::move(layout)), reader_(lines, layout_.delimiter) {
  if (!options_.decimal && layout_.delimiter == ',') options_.decimal = '.';
  state_.is_below_header = layout_.may_have_units;
  use_first_header();
}

// A wrong setting would otherwise quarantine every row, and the file would be deleted.
Result<void> CsvSplitter::check_times(std::string_view start, bool ended) const {
  if (time_columns_.empty()) return {};
  CsvSplitter trial = *this;
  std::string_view rest = start.substr(layout_.data_offset);
  std::uint64_t line = layout_.data_line;
  std::optional<CsvRow> first;
  while (std::optional<CsvRow> row = trial.next(rest, line, ended, start.size())) {
    if (row->problem != nullptr) continue;
    if (row->time.problem.empty()) return {};
    if (!first) first = std::move(row);
  }
  if (!first) return {};
  return Error{ErrorKind::invalid, "no row has a valid time: that of line " + std::to_string(first->line) + ' ' +
                                       first->time.problem + " in the source's table `csv`"};
}

void CsvSplitter::use_names(std::vector<std::string> header, const std::vector<std::string>& names) {
  header_ = std::move(header);
  members_.clear();
  for (const std::string& name : names)
    members_.push_back((members_.empty() ? '{' : ',') + json_quoted(name, JsonEscapes::shortest) + ':');
  time_columns_.clear();
  for (const std::string& name : options_.time.columns) time_columns_.push_back(csv_column_of(names, name));
}

void CsvSplitter::use_first_header() {
  use_names(layout_.heading.empty() ? layout_.names : layout_.heading.front(), layout_.names);
}

// The setting `names` renames the columns of the first header, wherever they are now.
void CsvSplitter::use_later_header(CsvCells cells) {
  std::vector<std::string> names = unique_column_names(cells);
  if (!options_.names.empty()) {
    const std::span<const std::string> heading = headers().first;
    const auto first = unique_column_names(std::vector<std::string_view>(heading.begin(), heading.end()));
    for (std::string& name : names) {
      const std::size_t column = csv_column_of(first, name);
      if (column < first.size() && name != first[column] && std::ranges::count(cells, first[column]) > 0)
        continue;  // "T" is added beside "t"
      if (column < std::min(first.size(), options_.names.size())) name = options_.names[column];
    }
    names = unique_column_names(std::vector<std::string_view>(names.begin(), names.end()));
  }
  use_names({cells.begin(), cells.end()}, names);
}

void CsvSplitter::resume(const CsvState& state, std::string_view header) {
  if (std::exchange(state_, state).header_offset == state.header_offset) return;
  std::uint64_t line = 1;
  const auto record = state.header_offset == 0 ? std::nullopt : reader_.next(header, line, true);
  if (!record || record->cells.empty()) return use_first_header();
  use_later_header(record->cells);
}

CsvLineType CsvSplitter::type_of(const CsvRecord& record) const {
  if (record.problem != nullptr) return CsvLineType::row;
  const auto repeated =
      std::ranges::find_if(layout_.heading, [&](const auto& cells) { return std::ranges::equal(cells, record.cells); });
  if (repeated != layout_.heading.end())
    return repeated == layout_.heading.begin() ? CsvLineType::header : CsvLineType::remark;
  if (!layout_.has_measurements) return CsvLineType::row;
  const CsvLineType type = csv_line_type(record, headers(), state_.is_below_header);
  return type == CsvLineType::row || is_row_by_settings(record.cells, type) ? CsvLineType::row : type;
}

CsvHeaders CsvSplitter::headers() const {
  return {layout_.heading.empty() ? layout_.names : layout_.heading.front(), header_, layout_.has_labels};
}

bool CsvSplitter::is_row_by_settings(CsvCells cells, CsvLineType guess) const {
  const auto is_missing = [&](std::string_view cell) {
    return !cell.empty() && std::ranges::find(options_.missing, cell) != options_.missing.end();
  };
  // "-" is also a unit, so only another one makes a line of units. A label like "A" does not.
  const auto is_other_unit = [&](std::string_view cell) { return is_csv_unit(cell) && !is_missing(cell); };
  if (std::ranges::any_of(cells, is_missing) &&
      (guess != CsvLineType::units || std::ranges::none_of(cells.subspan(layout_.has_labels ? 1 : 0), is_other_unit)))
    return true;
  RowTimeOrder order = state_.order;
  return !time_columns_.empty() && time_of(cells, order).is_known();
}

// Whether a new name would take the place of a configured one. Moving, adding or removing a column does not do that.
bool CsvSplitter::overrides_names(CsvCells cells) const {
  if (options_.names.empty()) return false;
  if (layout_.heading.empty()) return headers().count_names(cells) < cells.size();
  const std::vector<std::string>& first = layout_.heading.front();
  if (cells.size() != first.size()) return false;
  for (std::size_t column = 0; column < cells.size(); ++column) {
    if (csv_column_of(first, cells[column]) == first.size() && csv_column_of(cells, first[column]) == cells.size())
      return true;
  }
  return false;
}

CsvLineType CsvSplitter::type_by_next_row(const CsvRecord& record, std::string_view rest, bool ended) {
  const auto own_bytes = static_cast<std::size_t>(rest.data() - record.raw.data());
  const bool is_all = own_bytes + rest.size() < kCsvLookaheadBytes;
  rest = rest.substr(0, kCsvLookaheadBytes - std::min(own_bytes, kCsvLookaheadBytes));
  CsvReader reader = reader_;  // the record's cells point into the original
  std::uint64_t line = 0;
  for (int count = 0; count < kCsvLookaheadLines; ++count) {
    const auto row = reader.next(rest, line, ended && is_all);
    if (!row && (ended || !is_all)) break;
    if (!row) {
      waiting_bytes_ = static_cast<std::size_t>(rest.data() - record.raw.data());
      return CsvLineType::possible_header;
    }
    if (has_csv_value(row->cells) || is_row_by_settings(row->cells, CsvLineType::row))
      return resolve_csv_header(record, &*row, headers());
  }
  return resolve_csv_header(record, nullptr, headers());
}

CsvRow CsvSplitter::row_of(const CsvRecord& record, CsvLineType type) {
  state_.is_below_header = false;
  CsvRow row{record.raw, record.line, problem_of(record, type), {}};
  row.blocks_file =
      type == CsvLineType::doubtful && options_.names.empty() && may_swap_csv_columns(record.cells, header_);
  if (row.problem == nullptr && !time_columns_.empty()) row.time = time_of(record.cells, state_.order);
  row.payload =
      row.problem == nullptr ? json_of(record.cells, decimal_mark_of(record)) : reader_.text_of_bad_row(record.raw);
  return row;
}

const char* CsvSplitter::problem_of(const CsvRecord& record, CsvLineType type) const {
  if (record.problem != nullptr) return record.problem;
  if (type == CsvLineType::doubtful)
    return "the line may be a new header, but the columns keep their names; if they have changed, start a new file";
  if (type == CsvLineType::doubtful_header)
    return "the line was taken for a new header, but may be a message; if it is one, set `names` in `csv`";
  if (record.cells.size() > members_.size()) return "the row has more values than the header has names";
  return grows_too_much(record) ? "the row would grow by more than 1 MiB as JSON" : nullptr;
}

std::optional<CsvRow> CsvSplitter::next(std::string_view& rest, std::uint64_t& line, bool ended,
                                        std::uint64_t end_offset) {
  const char* const end = rest.data() + rest.size();
  waiting_bytes_ = 0;
  while (const auto record = reader_.next(rest, line, ended)) {
    CsvLineType type = type_of(*record);
    if (type == CsvLineType::possible_header) type = type_by_next_row(*record, rest, ended);
    if ((type == CsvLineType::doubtful_header && !options_.names.empty()) ||
        (type == CsvLineType::header && overrides_names(record->cells)))
      type = CsvLineType::doubtful;
    if (type == CsvLineType::row || type == CsvLineType::doubtful) return row_of(*record, type);
    if (type == CsvLineType::possible_header) {
      rest = {record->raw.data(), end};
      line = record->line;
      break;
    }
    std::optional<CsvRow> quarantined;
    if (type == CsvLineType::doubtful_header) quarantined = row_of(*record, std::exchange(type, CsvLineType::header));
    if (other_lines_.size() < kMostOtherCsvLines)
      other_lines_.push_back({record->line, type, std::string(reader_.decoded_start(kOtherCsvLineBytes))});
    if (type != CsvLineType::header) {
      ++state_.skipped;
    } else if (!layout_.heading.empty() && std::ranges::equal(layout_.heading.front(), record->cells)) {
      if (std::exchange(state_.header_offset, 0) != 0) use_first_header();
    } else {
      state_.header_offset = end_offset - static_cast<std::uint64_t>(end - record->raw.data());
      use_later_header(record->cells);
    }
    if (type == CsvLineType::header) state_.is_below_header = layout_.has_measurements;
    if (quarantined) return quarantined;
  }
  return std::nullopt;
}

RowTime CsvSplitter::time_of(CsvCells cells, RowTimeOrder& order) const {
  constexpr std::size_t kLongestTimeCell = 200;
  std::string text;
  for (const std::size_t column : time_columns_) {
    if (column >= cells.size() || cells[column].empty() || cells[column].size() > kLongestTimeCell)
      return {.facts = {.lacks_time = true}, .problem = "is missing; check the names of `time`"};
    text.append(text.empty() ? "" : " ").append(cells[column]);
  }
  return read_row_time(options_.time, text, order);
}

// The first certain mark holds. Until then, each row is read by itself.
char CsvSplitter::decimal_mark_of(const CsvRecord& record) {
  const auto decide = [this](char mark) {
    state_.has_decimal_comma = mark == ',';
    state_.has_decimal_point = mark == '.' && !options_.decimal;
    return mark;
  };
  if (options_.decimal) return decide(*options_.decimal);
  if (state_.has_decimal_comma != state_.has_decimal_point) return state_.has_decimal_comma ? ',' : '.';
  const auto has = [&record](char mark) {
    return record.raw.find(mark) != std::string_view::npos &&
           std::ranges::any_of(record.cells, [mark](std::string_view cell) { return has_decimal_mark(cell, mark); });
  };
  const bool has_point = has('.');
  if (has(',')) return has_point && state_.has_decimal_point ? ',' : decide(',');
  for (std::size_t column = 0; has_point && column < record.cells.size(); ++column) {
    const std::string_view name = column < header_.size() ? header_[column] : std::string_view();
    if (!has_decimal_mark(record.cells[column], '.') || is_csv_time_or_version(record.cells, column, name)) continue;
    if (has_certain_decimal_point(record.cells[column])) return decide('.');
    state_.has_decimal_comma = state_.has_decimal_point = true;
  }
  return '.';
}

Bytes CsvSplitter::json_of(CsvCells cells, char decimal) {
  json_.clear();
  for (std::size_t column = 0; column < members_.size(); ++column) {
    json_ += members_[column];
    append_csv_value(json_, column < cells.size() ? cells[column] : "", decimal, options_.missing);
  }
  json_ += '}';
  const ByteView bytes = as_bytes(json_);
  return {bytes.begin(), bytes.end()};
}

}  // namespace holdfast
