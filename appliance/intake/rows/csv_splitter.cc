#include "appliance/intake/rows/csv_splitter.h"

#include <algorithm>
#include <utility>

#include "appliance/intake/rows/csv_value.h"
#include "forwarder/encoding/json_string.h"

namespace holdfast {

Result<std::optional<CsvSplitter>> CsvSplitter::open(const CsvOptions& options, std::string_view start, bool ended) {
  ended = ended && start.size() <= kCsvStartBytes;
  start = start.substr(0, kCsvStartBytes);
  LineSplitter lines;
  std::string_view rest = start;
  const auto read = lines.next(rest, ended);
  if (!read) return read.error();
  if (const std::optional<std::string_view>& first = *read) {
    // Such a file would pass for a header without rows.
    if (ended && rest.empty() && lines.saw_carriage_return())
      return Error{ErrorKind::invalid, std::string(kCarriageReturnProblem) + "; " + std::string(kCarriageReturnRemedy)};
    const auto mark = static_cast<std::size_t>(first->data() - start.data());
    auto found = find_csv_layout(options, lines, start.substr(mark), ended);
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

CsvSplitter::CsvSplitter(const CsvOptions& options, const LineSplitter& lines, CsvLayout layout)
    : layout_(std::move(layout)),
      reader_(lines, layout_.delimiter),
      decimal_(options.decimal),
      missing_(options.missing) {
  if (!decimal_ && layout_.delimiter == ',') decimal_ = '.';
  for (const std::string& name : layout_.names)
    members_.push_back((members_.empty() ? '{' : ',') + json_quoted(name, JsonEscapes::shortest) + ':');
}

std::optional<CsvRow> CsvSplitter::next(std::string_view& rest, std::uint64_t& line, bool ended) {
  while (const auto record = reader_.next(rest, line, ended)) {
    const auto repeats = [&](const std::vector<std::string>& cells) {
      return std::ranges::equal(cells, record->cells);
    };
    const char* problem = record->problem;
    if (problem == nullptr && std::ranges::any_of(layout_.heading, repeats)) continue;
    if (record->cells.size() > members_.size()) problem = "the row has more values than the header has names";
    return CsvRow{record->raw, record->line, problem,
                  problem == nullptr ? json_of(record->cells) : reader_.unchanged(record->raw)};
  }
  return std::nullopt;
}

Bytes CsvSplitter::json_of(CsvCells cells) {
  const bool comma = decimal_ ? *decimal_ == ',' : std::ranges::any_of(cells, has_decimal_comma);
  saw_decimal_comma_ = saw_decimal_comma_ || comma;
  json_.clear();
  for (std::size_t column = 0; column < members_.size(); ++column) {
    json_ += members_[column];
    append_csv_value(json_, column < cells.size() ? cells[column] : "", comma ? ',' : '.', missing_);
  }
  json_ += '}';
  const ByteView bytes = as_bytes(json_);
  return {bytes.begin(), bytes.end()};
}

}  // namespace holdfast
