#include "appliance/intake/rows/csv_splitter.h"

#include <algorithm>
#include <utility>

#include "appliance/intake/rows/csv_words.h"
#include "appliance/intake/rows/date_text.h"
#include "appliance/intake/rows/undecoded_row.h"
#include "spool/base/ascii.h"

namespace holdfast {
namespace {

constexpr std::size_t kMostOtherCsvLines = 100, kOtherCsvLineBytes = 200, kMostCsvRemarkBytes = 1024;
// How far the row below a possible header is sought. Units and a few remarks may precede it.
constexpr int kCsvLookaheadLines = 8;
constexpr std::size_t kCsvLookaheadBytes = std::size_t{64} << 10;
// A control character takes six bytes of JSON, so a damaged row could grow beyond any record.
constexpr std::size_t kMostCsvRowGrowth = std::size_t{1} << 20;

constexpr const char* kMaySwapCsvColumns =
    "may be a new header that swaps columns. If it is one, move the lines from there on into a new file; otherwise set "
    "`names` in `csv`";
constexpr const char* kUndecodableCsvHeader = "is a new header that cannot be decoded; set the source's `encoding`";

bool grows_too_much(const CsvRecord& record) {
  constexpr std::size_t kEscapeBytes = 6;
  if (record.raw.size() * kEscapeBytes <= kMostCsvRowGrowth) return false;
  std::size_t size = 0;
  for (const std::string_view cell : record.cells) {
    for (const char c : cell) size += static_cast<unsigned char>(c) < ' ' ? kEscapeBytes : 1;
  }
  return size > record.raw.size() + kMostCsvRowGrowth;
}

bool has_date_in(CsvCells cells, std::size_t column) {
  const std::string_view cell = column < cells.size() ? cells[column] : std::string_view();
  return !cell.empty() && ((cell.front() >= '0' && cell.front() <= '9') || begins_with_date_or_time(cell));
}

// Beyond the last if there is none. Another column with a date may be optional, like "Shipped".
std::size_t date_column_of(CsvCells row, std::span<const std::string> header) {
  if (begins_with_date_or_time(row.front()) || (has_date_in(row, 0) && is_time_name(header.front()))) return 0;
  for (std::size_t column = 1; column < std::min(row.size(), header.size()); ++column) {
    if (begins_with_date_or_time(row[column]) && is_time_name(header[column])) return column;
  }
  return SIZE_MAX;
}

// As in "0001,00408,+00.0,000.0,0000,0000", where even unused inputs fill their width, so 00408 is no identifier.
bool has_fixed_width_numbers(CsvCells cells) {
  std::size_t padded = 0, fractions = 0, zeros = 0;
  for (const std::string_view cell : cells) {
    const auto number = parse_csv_number(cell, cell.find(',') == std::string_view::npos ? '.' : ',');
    if (!number || !number->has_leading_zero) continue;
    ++padded;
    if (number->has_mark) ++fractions;
    if (cell.size() > 2 && cell.find_first_not_of('0') == std::string_view::npos) ++zeros;
  }
  return fractions > 1 && zeros > 1 && 2 * padded > cells.size();
}

// The index of the name, or else of one that differs only in case, or else the number of names.
std::size_t csv_column_of(const auto& names, std::string_view name) {
  auto found = std::ranges::find(names, name);
  if (found == names.end())
    found = std::ranges::find_if(names, [name](std::string_view one) { return equal_ignoring_case(one, name); });
  return static_cast<std::size_t>(found - names.begin());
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

std::string csv_titles(const LineSplitter& lines, std::string_view text, std::uint64_t header_line) {
  constexpr std::size_t kMostTitleBytes = 1024;  // they travel in a header, of which servers take about 8 KiB
  std::string titles;
  for (std::uint64_t line = 1; line < header_line && titles.size() < kMostTitleBytes; ++line) {
    const auto title = lines.stored_payload(lines.take(text, true).value_or(""));
    if (title && !title->empty()) titles.append(titles.empty() ? "" : " | ").append(as_text(*title));
  }
  return titles.substr(0, kMostTitleBytes);
}

}  // namespace

void add_csv_remark(std::string& remarks, std::string_view more) {
  if (more.empty() || remarks.size() >= kMostCsvRemarkBytes) return;
  remarks.append(remarks.empty() ? "" : " | ").append(more.substr(0, kMostCsvRemarkBytes));
  remarks.resize(std::min(remarks.size(), kMostCsvRemarkBytes));
}

Result<std::optional<CsvSplitter>> CsvSplitter::open(const CsvOptions& options, std::string_view start, bool ended,
                                                     std::optional<Error>* missing_header, std::size_t sent_bytes) {
  ended = ended && start.size() <= kCsvStartBytes;
  start = start.substr(0, kCsvStartBytes);
  if (has_binary_signature(start))
    return Error{ErrorKind::invalid, "the file is not text; export it as CSV, or leave it out with `exclude`"};
  LineSplitter lines(options.encoding);
  std::string_view text = start;
  const auto begun = lines.begin(text, ended);
  if (!begun) return begun.error();
  if (!*begun) return std::optional<CsvSplitter>();
  lines.allow_carriage_return_endings(text, ended);
  auto found = find_csv_layout(options, lines, text, ended, missing_header);
  if (!found) return found.error();
  if (std::optional<CsvLayout>& layout = *found) {
    const std::string_view rows = text.substr(layout->data_offset);
    layout->data_offset = start.size() - rows.size();
    CsvSplitter splitter(options, lines, *std::move(layout));
    splitter.titles_ = csv_titles(lines, text, splitter.layout_.header_line);
    HOLDFAST_TRY(splitter.survey(rows, ended));
    HOLDFAST_TRY(splitter.check_rows(rows, ended, start.size() - std::min(start.size(), sent_bytes)));
    return std::optional(std::move(splitter));
  }
  if (ended || start.size() < kCsvStartBytes) return std::optional<CsvSplitter>();
  return Error{ErrorKind::invalid,
               "the first MiB has no CSV header with a whole row; check the file and `header_line`"};
}

CsvSplitter::CsvSplitter(CsvOptions options, const LineSplitter& lines, CsvLayout layout)
    : options_(std::move(options)), layout_(std::move(layout)), reader_(lines, layout_.delimiter) {
  state_.is_below_header = layout_.may_have_units;
  use_first_header();
}

Result<void> CsvSplitter::survey(std::string_view rest, bool ended) {
  constexpr std::uint64_t kSurveyedLines = 100;
  CsvReader reader = reader_;
  std::size_t rows = 0, dated = 0, blank = 0, column = 0;
  std::uint64_t unclear_line = 0;
  for (std::uint64_t line = layout_.data_line; line < layout_.data_line + kSurveyedLines;) {
    const auto record = reader.next(rest, line, ended);
    if (!record) break;
    const CsvCells cells = record->cells;
    if (cells.empty() || !has_csv_value(cells) || type_of(*record) != CsvLineType::row) continue;
    marks_.add(cells, header_);
    if (unclear_line == 0 && !marks_.mark(layout_.delimiter, options_.decimal)) unclear_line = record->line;
    if (rows++ == 0) {
      pads_numbers_ = has_fixed_width_numbers(cells);
      column = date_column_of(cells, header_);
    }
    if (has_date_in(cells, column)) ++dated;
    if (column >= cells.size() || cells[column].empty()) ++blank;
  }
  // Some tables have the date only in the first row of each day.
  if (column < header_.size() && 2 * dated >= rows && (blank == 0 || (blank == 1 && dated > 2)) &&
      time_columns_.empty())
    date_name_ = header_[date_column_ = column];
  const auto mark = marks_.mark(layout_.delimiter, options_.decimal);
  if (!mark) return Error{ErrorKind::invalid, "line " + std::to_string(unclear_line) + ' ' + mark.error().text};
  state_.has_decimal_comma = *mark == ',';
  state_.has_decimal_point = *mark == '.';
  return {};
}

// A wrong setting would otherwise quarantine every row, and the file would be deleted.
Result<void> CsvSplitter::check_rows(std::string_view rest, bool ended, std::size_t unsent_bytes) const {
  CsvSplitter trial = *this;
  std::optional<CsvRow> first;
  for (std::uint64_t line = layout_.data_line; const auto row = trial.next(rest, line, ended, SIZE_MAX);) {
    if (row->problem != nullptr) continue;
    if (row->time.problem.empty() && !row->is_undecoded) return {};
    if (!first && rest.size() < unsent_bytes) first = row;
  }
  if (!first) return {};
  if (first->is_undecoded) return undecodable_csv_line(reader_.lines(), first->line);
  return Error{ErrorKind::invalid, "no row has a valid time: that of line " + std::to_string(first->line) + ' ' +
                                       first->time.problem + " in the source's table `csv`"};
}

void CsvSplitter::use_names(std::vector<std::string> header, const std::vector<std::string>& names) {
  header_ = std::move(header);
  objects_.set_names(names);
  marks_ = DecimalMarkSearch(names.size());
  date_column_ = date_name_ ? csv_column_of(header_, *date_name_) : SIZE_MAX;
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
  remarks_.clear();
  const std::optional<char> surveyed = decimal();
  const std::uint64_t former_header = std::exchange(state_, state).header_offset;
  // More of the first lines may exist by now. They overrule the earlier rows' mark only if no fraction has it.
  const std::optional<char> earlier = decimal();
  const auto has_earlier = [&](const CsvColumn& one) { return earlier && one.signs(*earlier).has_fraction; };
  if (surveyed && surveyed != earlier && std::ranges::none_of(marks_.columns(), has_earlier)) {
    state_.has_decimal_comma = surveyed == ',';
    state_.has_decimal_point = surveyed == '.';
  }
  if (former_header == state.header_offset) return;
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
  row.remarks.swap(remarks_);
  if (type == CsvLineType::doubtful && options_.names.empty() && may_swap_csv_columns(record.cells, header_))
    row.blocks_file = kMaySwapCsvColumns;
  if (type == CsvLineType::header) row.blocks_file = kUndecodableCsvHeader;
  if (row.problem == nullptr && row.blocks_file == nullptr && !note_decimal_mark(record.cells))
    row.blocks_file = kUnclearDecimalMark;
  if (row.problem == nullptr) row.problem = row.blocks_file;
  if (row.problem != nullptr) {
    row.payload = reader_.text_of_bad_row(record.raw);
    return row;
  }
  if (!time_columns_.empty()) row.time = time_of(record.cells, state_.order);
  const CsvNumberStyle style{decimal().value_or('.'), pads_numbers_};
  row.payload = objects_.of(record.cells, style, options_.missing, marks_.columns());
  row.is_undecoded = record.is_undecoded;
  if (row.is_undecoded) row.payload = undecoded_row_payload(row.payload, record.raw, layout_.delimiter, style);
  return row;
}

// It teaches nothing about later rows. Its time tells it from a footer while it waits in a followed file.
CsvRow CsvSplitter::cut_row_of(const CsvRecord& record) {
  CsvRow row = row_of({record.raw, record.line, kMissingLineEnding}, CsvLineType::row);
  RowTimeOrder order = state_.order;
  if (RowTime time = time_columns_.empty() ? RowTime() : time_of(record.cells, order); time.is_known())
    row.time = std::move(time);
  return row;
}

// Like "Total,3702". A message without digits cannot pass for a reading.
bool CsvSplitter::lacks_date(const CsvRecord& record) const {
  if (date_column_ >= header_.size() || has_date_in(record.cells, date_column_)) return false;
  const auto has_digit = [](std::string_view cell) { return cell.find_first_of("0123456789") != cell.npos; };
  const auto has_time = [](std::string_view cell) { return begins_with_date_or_time(cell) || has_date_and_time(cell); };
  return std::ranges::any_of(record.cells, has_digit) && std::ranges::none_of(record.cells, has_time);
}

const char* CsvSplitter::problem_of(const CsvRecord& record, CsvLineType type) const {
  if (record.problem != nullptr) return record.problem;
  if (type == CsvLineType::doubtful)
    return "the line may be a new header, but the columns keep their names; if they have changed, start a new file";
  if (type == CsvLineType::doubtful_header)
    return "the line was taken for a new header, but may be a message; if it is one, set `names` in `csv`";
  // In Shift-JIS, a character's second byte can be the delimiter.
  if (record.cells.size() > objects_.columns() && !record.is_undecoded)
    return "the row has more values than the header has names";
  if (lacks_date(record)) return "the row lacks the date or time that the others have, like a total";
  return grows_too_much(record) ? "the row would grow by more than 1 MiB as JSON" : nullptr;
}

std::optional<CsvRow> CsvSplitter::next(std::string_view& rest, std::uint64_t& line, bool ended,
                                        std::uint64_t end_offset) {
  const char* const end = rest.data() + rest.size();
  waiting_bytes_ = 0;
  while (const auto record = reader_.next(rest, line, ended)) {
    if (options_.needs_line_ending && lacks_line_ending(record->raw, rest)) return cut_row_of(*record);
    CsvLineType type = type_of(*record);
    if (type == CsvLineType::possible_header) type = type_by_next_row(*record, rest, ended);
    if ((type == CsvLineType::doubtful_header && !options_.names.empty()) ||
        (type == CsvLineType::header && overrides_names(record->cells)))
      type = CsvLineType::doubtful;
    if (type == CsvLineType::row || type == CsvLineType::doubtful) return row_of(*record, type);
    const bool is_first_header = !layout_.heading.empty() && std::ranges::equal(layout_.heading.front(), record->cells);
    if (record->is_undecoded && !is_first_header &&
        (type == CsvLineType::header || type == CsvLineType::doubtful_header))
      return row_of(*record, CsvLineType::header);
    if (type == CsvLineType::possible_header) {
      rest = {record->raw.data(), end};
      line = record->line;
      break;
    }
    std::optional<CsvRow> quarantined;
    if (type == CsvLineType::doubtful_header) quarantined = row_of(*record, std::exchange(type, CsvLineType::header));
    if (other_lines_.size() < kMostOtherCsvLines)
      other_lines_.push_back({record->line, type, reader_.decoded_start(kOtherCsvLineBytes)});
    if (type != CsvLineType::header) {
      ++state_.skipped;
      const auto is_repeated = [&](const auto& cells) { return std::ranges::equal(cells, record->cells); };
      if (type == CsvLineType::remark && std::ranges::none_of(layout_.heading, is_repeated))
        add_csv_remark(remarks_, trim_blanks(reader_.decoded_start(kMostCsvRemarkBytes)));
    } else if (is_first_header) {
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

std::string CsvSplitter::last_remarks(std::string_view rest) const {
  CsvSplitter trial = *this;
  trial.remarks_.clear();
  std::uint64_t line = 1;
  return trial.next(rest, line, true, SIZE_MAX) ? std::string() : trial.remarks_;
}

RowTime CsvSplitter::time_of(CsvCells cells, RowTimeOrder& order) const {
  constexpr std::size_t kLongestTimeCell = 200;
  std::string text;
  for (const std::size_t column : time_columns_) {
    if (column >= cells.size() || cells[column].empty() || cells[column].size() > kLongestTimeCell)
      return {.facts = {.lacks_time = true}, .problem = "is missing; check the names of `time`"};
    if (time_columns_.size() == 1) return read_row_time(options_.time, cells[column], order);
    text.append(text.empty() ? "" : " ").append(cells[column]);
  }
  return read_row_time(options_.time, text, order);
}

std::optional<char> CsvSplitter::decimal() const {
  if (options_.decimal || state_.has_decimal_comma == state_.has_decimal_point) return options_.decimal;
  return state_.has_decimal_comma ? ',' : '.';
}

// If the first lines have no mark, the first later one holds.
bool CsvSplitter::note_decimal_mark(CsvCells cells) {
  std::optional<char> mark = decimal();
  if (!mark) {
    marks_.add(cells, header_);
    const auto found = marks_.mark(layout_.delimiter, std::nullopt);
    if (!found) return false;
    mark = *found;
  }
  state_.has_decimal_comma = mark == ',';
  state_.has_decimal_point = mark == '.';
  return true;
}

}  // namespace holdfast
