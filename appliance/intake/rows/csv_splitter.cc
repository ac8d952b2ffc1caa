#include "appliance/intake/rows/csv_splitter.h"

#include <algorithm>
#include <utility>

#include "appliance/intake/rows/csv_value.h"
#include "forwarder/encoding/json_string.h"

namespace holdfast {
namespace {

constexpr std::size_t kMostOtherCsvLines = 100, kOtherCsvLineBytes = 200;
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

}  // namespace

Result<std::optional<CsvSplitter>> CsvSplitter::open(const CsvOptions& options, std::string_view start, bool ended,
                                                     std::optional<Error>* missing_header) {
  ended = ended && start.size() <= kCsvStartBytes;
  start = start.substr(0, kCsvStartBytes);
  LineSplitter lines;
  std::string_view rest = start;
  if (const auto begun = lines.begin(rest, ended); begun.ok() && *begun)
    lines.allow_carriage_return_endings(rest, ended);
  const auto read = lines.next(rest, ended);
  if (!read) return read.error();
  if (const std::optional<std::string_view>& first = *read) {
    const auto mark = static_cast<std::size_t>(first->data() - start.data());
    auto found = find_csv_layout(options, lines, start.substr(mark), ended, missing_header);
    if (!found) return found.error();
    if (std::optional<CsvLayout>& layout = *found) {
      layout->data_offset += mark;
      return std::optional(CsvSplitter(options, lines, *std::move(layout)));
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

void CsvSplitter::use_names(std::vector<std::string> header, const std::vector<std::string>& names) {
  header_ = std::move(header);
  members_.clear();
  for (const std::string& name : names)
    members_.push_back((members_.empty() ? '{' : ',') + json_quoted(name, JsonEscapes::shortest) + ':');
  time_columns_.clear();
  for (const std::string& name : options_.time.columns)
    time_columns_.push_back(static_cast<std::size_t>(std::ranges::find(names, name) - names.begin()));
}

void CsvSplitter::use_first_header() {
  use_names(layout_.heading.empty() ? layout_.names : layout_.heading.front(), layout_.names);
}

// The setting `names` renames the columns of the first header, wherever they are now.
void CsvSplitter::use_later_header(CsvCells cells) {
  std::vector<std::string> names = unique_column_names(cells);
  if (!options_.names.empty() && !layout_.heading.empty()) {
    const std::vector<std::string>& heading = layout_.heading.front();
    const auto first = unique_column_names(std::vector<std::string_view>(heading.begin(), heading.end()));
    for (std::string& name : names) {
      const auto column = static_cast<std::size_t>(std::ranges::find(first, name) - first.begin());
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
  const CsvLineType type = csv_line_type(record, header_, state_.is_below_header);
  if (type == CsvLineType::row) return type;
  const auto is_value = [&](std::string_view cell) {
    return !cell.empty() && std::ranges::find(options_.missing, cell) != options_.missing.end();
  };
  return type != CsvLineType::units && std::ranges::any_of(record.cells, is_value) ? CsvLineType::row : type;
}

const char* CsvSplitter::problem_of(const CsvRecord& record) const {
  if (record.problem != nullptr) return record.problem;
  if (record.cells.size() > members_.size()) return "the row has more values than the header has names";
  return grows_too_much(record) ? "the row would grow by more than 1 MiB as JSON" : nullptr;
}

std::optional<CsvRow> CsvSplitter::next(std::string_view& rest, std::uint64_t& line, bool ended,
                                        std::uint64_t end_offset) {
  const char* const end = rest.data() + rest.size();
  while (const auto record = reader_.next(rest, line, ended)) {
    const CsvLineType type = type_of(*record);
    if (type == CsvLineType::row) {
      state_.is_below_header = false;
      CsvRow row{record->raw, record->line, problem_of(*record), {}};
      if (row.problem == nullptr && !time_columns_.empty()) {
        row.time_ns = time_of(record->cells);
        if (!row.time_ns)
          row.problem = "the row has no valid time; check `time`, `time_format` and `time_zone` in `csv`";
      }
      row.payload = row.problem == nullptr ? json_of(record->cells) : reader_.text_of_bad_row(record->raw);
      return row;
    }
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
  }
  return std::nullopt;
}

std::optional<std::int64_t> CsvSplitter::time_of(CsvCells cells) {
  constexpr std::size_t kLongestTimeCell = 200;
  std::string text;
  for (const std::size_t column : time_columns_) {
    if (column >= cells.size() || cells[column].empty() || cells[column].size() > kLongestTimeCell) return std::nullopt;
    text.append(text.empty() ? "" : " ").append(cells[column]);
  }
  return read_row_time(options_.time, text, state_.order);
}

Bytes CsvSplitter::json_of(CsvCells cells) {
  bool& comma = state_.has_decimal_comma;
  comma = options_.decimal ? *options_.decimal == ',' : comma || std::ranges::any_of(cells, has_decimal_comma);
  json_.clear();
  for (std::size_t column = 0; column < members_.size(); ++column) {
    json_ += members_[column];
    append_csv_value(json_, column < cells.size() ? cells[column] : "", comma ? ',' : '.', options_.missing);
  }
  json_ += '}';
  const ByteView bytes = as_bytes(json_);
  return {bytes.begin(), bytes.end()};
}

}  // namespace holdfast
