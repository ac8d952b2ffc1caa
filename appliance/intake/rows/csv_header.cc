#include "appliance/intake/rows/csv_header.h"

#include <fmt/format.h>

#include <algorithm>
#include <functional>
#include <map>
#include <set>
#include <utility>

#include "appliance/intake/rows/csv_line_type.h"
#include "appliance/intake/rows/csv_value.h"
#include "appliance/intake/rows/csv_words.h"
#include "appliance/intake/rows/date_text.h"
#include "spool/base/ascii.h"

namespace holdfast {
namespace {

using MaybeCsvLayout = std::optional<CsvLayout>;

constexpr std::uint64_t kCsvHeaderSearchLines = 100;
constexpr std::uint64_t kToa5HeaderLine = 2, kToa5DataLine = 5;

// What the first cell is. The later values are more typical of rows than of titles.
enum class CsvLead : std::uint8_t { text, number, time };

Error header_error(const std::string& cause) {
  return {ErrorKind::invalid, cause +
                                  "; in the source's table `csv`, set `header_line`, which is 0 without a header, "
                                  "and if needed `names`, `data_line` or `delimiter`"};
}

bool is_csv_text(const CsvRecord& record) {
  const auto has_nul = [](std::string_view cell) { return cell.find('\0') != std::string_view::npos; };
  return !record.is_undecoded && (record.line > 1 || std::ranges::none_of(record.cells, has_nul));
}

// A record as one delimiter splits it. One with a problem has no cells.
struct CsvShape {
  char delimiter = ',';
  std::uint64_t line = 0, next_line = 0;
  std::size_t width = 0, delimited = 0;  // without and with the empty cells at the end
  std::size_t filled = 0, measurements = 0;
  CsvLead lead = CsvLead::text;
  std::vector<std::string> cells{};

  bool has_measurement() const { return measurements > 0; }
  bool is_padding() const {  // a tab only follows the real delimiter
    return delimiter == '\t' && width > 0 && (cells[0].ends_with(',') || cells[0].ends_with(';'));
  }
  bool is_metadata() const { return filled == 2 && is_metadata_name(cells[0]); }  // like "Version,2.4"
  bool may_be_header() const {
    const auto is_rule = [](const std::string& cell) { return cell.find_first_not_of("-=_*~") == std::string::npos; };
    return filled >= 2 && !has_measurement() && !is_padding() && !std::ranges::all_of(cells, is_rule);
  }
  bool is_like_row() const { return width >= 2 && lead != CsvLead::text; }
  bool is_reading() const { return is_like_row() && measurements >= 2; }  // unlike the titles in a list of channels
};

class CsvHeaderSearch {
 public:
  CsvHeaderSearch(const CsvOptions& options, const LineSplitter& lines, std::string_view text, bool ended,
                  std::optional<Error>* missing_header)
      : options_(options),
        lines_(lines),
        text_(text),
        ended_(ended),
        missing_header_(missing_header),
        delimiters_(options.delimiter ? std::string(1, *options.delimiter) : "\t;,"),
        data_line_(options.data_line.value_or(0)) {}

  Result<MaybeCsvLayout> run() {
    for (const char delimiter : delimiters_) {
      const auto first = shape_from(1, delimiter);
      if (!first) return MaybeCsvLayout();
      if (first->line == 1 && first->width > 0 && first->cells[0] == "TOA5")
        toa5_ = options_.header_line.value_or(kToa5HeaderLine) == kToa5HeaderLine;
    }
    if (toa5_ && data_line_ == 0) data_line_ = kToa5DataLine;
    if (toa5_) return with_header_at(kToa5HeaderLine);
    if (!options_.header_line) return detect();
    return *options_.header_line == 0 ? without_header() : with_header_at(*options_.header_line);
  }

 private:
  struct Cursor {
    CsvReader reader;
    char delimiter;
    std::string_view rest;
    bool ended;
    std::uint64_t line = 1;

    std::optional<CsvRecord> next() { return reader.next(rest, line, ended); }
    std::optional<CsvShape> next_shape() {
      const auto record = next();
      if (!record) return std::nullopt;
      const CsvCells cells = record->cells;
      CsvShape shape{delimiter, record->line, line, cells.size(), record->width, count_filled_cells(cells)};
      shape.measurements = static_cast<std::size_t>(std::ranges::count_if(cells, is_csv_measurement));
      if (!cells.empty() && is_csv_measurement(cells[0]))
        shape.lead = begins_with_date_or_time(cells[0]) ? CsvLead::time : CsvLead::number;
      shape.cells.assign(cells.begin(), cells.end());
      return shape;
    }
  };

  struct Candidate {
    CsvShape header{};
    bool is_widest = false;      // no earlier line has as many filled cells
    bool matches_row = false;    // the first row is exactly as wide
    bool follows_table = false;  // as the header, it would turn another header's rows into titles
    CsvShape row{};
  };

  Cursor cursor_at(std::uint64_t line, char delimiter) const {
    Cursor cursor{CsvReader(lines_, delimiter), delimiter, text_, ended_};
    while (cursor.line < line && lines_.take(cursor.rest, ended_)) ++cursor.line;
    return cursor;
  }
  std::optional<CsvShape> shape_from(std::uint64_t line, char delimiter) const {
    return cursor_at(line, delimiter).next_shape();
  }
  std::uint64_t data_line_after(const CsvShape& header) const { return std::max(data_line_, header.next_line); }
  // For a single column, in which any comma but a decimal one shows an extra value.
  char fallback_delimiter() const { return options_.delimiter.value_or(options_.decimal == ',' ? ';' : ','); }

  Result<MaybeCsvLayout> without_header() const {
    CsvShape none{fallback_delimiter(), 0, 1};
    for (const char delimiter : delimiters_) {
      const auto row = shape_from(data_line_, delimiter);
      if (!row || row->width < 2 || row->is_padding()) continue;
      const bool exact = row->width == options_.names.size();
      if (exact || none.width == 0) none = {delimiter, 0, 1, row->width};
      if (exact) break;
    }
    return layout_of(none);
  }

  Result<MaybeCsvLayout> with_header_at(std::uint64_t line) const {
    auto best = shape_from(line, fallback_delimiter());
    if (!best && !ended_) return MaybeCsvLayout();
    std::optional<Candidate> chosen;
    for (const char delimiter : delimiters_) {
      const auto header = shape_from(line, delimiter);
      if (!best || !header || header->width < 2 || header->is_padding()) continue;
      const CsvShape row = shape_from(data_line_after(*header), delimiter).value_or(CsvShape());
      const Candidate candidate{.header = *header, .matches_row = row.width == header->width, .row = row};
      if (!chosen || splits_better(candidate, *chosen)) chosen = candidate;
    }
    if (chosen) best = chosen->header;
    if (!best || best->line != line || best->width == 0)
      return header_error("line " + std::to_string(line) + " has no CSV header");
    if (data_line_ != 0) return layout_of(*best);  // the owner, or TOA5, has also said where the rows begin
    const auto below = shape_from(best->next_line, best->delimiter);
    const bool is_row = is_first_of_rows(*best, below);
    if (is_row || (below && is_title_of(*best, *below)))
      return Error{ErrorKind::invalid,
                   fmt::format("`header_line` is {}, but that line looks like a {}; if it is the header, add "
                               "`data_line = {}`. Files with other titles need a source each, or no `header_line`",
                               line, is_row ? "row" : "title", best->next_line)};
    return layout_of(*best);
  }

  // Whether the configured header is like a row, as in a file with a title fewer. "Time,10,20" is not.
  bool is_first_of_rows(const CsvShape& line, const std::optional<CsvShape>& row) const {
    const bool begins_like_row = line.lead != CsvLead::text && (!row || row->lead == line.lead);
    if (!options_.names.empty())  // the setting may only skip a title
      return begins_like_row && line.lead == CsvLead::time && (!row || row->measurements == line.measurements);
    if (!row) return begins_like_row;
    for (std::size_t at = 0; at < std::min(line.width, row->width); ++at) {
      if (begins_with_date_or_time(line.cells[at]) && begins_with_date_or_time(row->cells[at])) return true;
    }
    return begins_like_row;
  }

  // Whether the real header follows the configured one, as in a file with a title more.
  bool is_title_of(const CsvShape& line, const CsvShape& below) const {
    if (!options_.names.empty() || !below.may_be_header()) return false;
    const std::string& name = below.cells.front();
    const auto row = shape_from(below.next_line, below.delimiter);
    return row && row->lead == CsvLead::time && is_time_name(name) && !is_csv_unit(name) &&
           (line.has_measurement() || line.width < below.width);
  }

  Result<MaybeCsvLayout> detect() {
    for (const char delimiter : delimiters_) try_delimiter(delimiter);
    const bool found = best_.header.filled > 0;
    if (names_without_rows_ > best_.header.filled && (found ? !ended_ : !saw_rows_)) return MaybeCsvLayout();
    if (found && names_without_rows_ > best_.header.filled && best_.row.lead == CsvLead::text)
      return header_error("the file may have only titles and a header");
    if (best_.follows_table)
      return header_error("a second CSV table begins at line " + std::to_string(best_.header.line));
    if (best_.is_widest) return layout_unless_title();
    const char* hint = options_.delimiter ? ". If the file has another delimiter than `delimiter`, remove that key and "
                                            "`decimal`, or give the file a source of its own"
                                          : "";
    return await_header(
        fmt::format("no CSV header with a name for each value was found in the first 100 lines{}", hint),
        ended_ || found || saw_rows_);
  }

  Result<MaybeCsvLayout> layout_unless_title() const {
    const std::vector<std::string>& names = best_.header.cells;
    const bool is_configured = data_line_ != 0 || !options_.names.empty() ||
                               std::ranges::find_first_of(names, options_.time.columns) != names.end();
    if (is_configured || best_.row.lead == CsvLead::time || best_.row.width < 2) return layout_of(best_.header);
    const bool is_metadata = is_metadata_name(names.front()) && best_.row.is_metadata();
    for (const char delimiter : delimiters_) {
      if (const auto other = header_of_other_table(delimiter, is_metadata))
        return header_error(fmt::format("line {} or {} may be the CSV header, and lines above it are not sent",
                                        best_.header.line, *other));
    }
    if (!is_metadata) return layout_of(best_.header);
    return await_header(fmt::format("line {} seems to be a title, but no CSV header follows", best_.header.line),
                        ended_);
  }

  // Unless the cause `is_final`, the file has only titles so far.
  Result<MaybeCsvLayout> await_header(const std::string& cause, bool is_final) const {
    if (is_final) return header_error(cause);
    if (missing_header_ != nullptr) *missing_header_ = header_error(cause);
    return MaybeCsvLayout();
  }

  // Titles like "model,Probe" and "version,2.4" resemble a table. The real one differs in what its rows begin with,
  // whereas the rows around a warning are alike.
  std::optional<std::uint64_t> header_of_other_table(char delimiter, bool is_metadata) const {
    const std::vector<std::string>& names = best_.header.cells;
    std::vector<CsvShape> lines = shapes_of(delimiter);
    std::erase_if(lines, [&](const CsvShape& one) { return one.line <= best_.row.line || one.width < 2; });
    const auto differs = [&](const CsvShape& one) {
      return is_metadata ? one.has_measurement() && !one.is_metadata() : one.lead > best_.row.lead;
    };
    for (auto line = lines.begin(); line != lines.end() && line + 1 != lines.end(); ++line) {
      if (!line->may_be_header()) continue;
      const std::vector<std::string>& cells = line->cells;
      if (begins_with_severity(cells.front()) || ends_with_outcome(cells.back())) continue;
      if (!is_metadata && cells == names) continue;
      const auto known =
          std::ranges::count_if(cells, [&](const auto& cell) { return std::ranges::count(names, cell) > 0; });
      if (!is_metadata && (known >= 2 || cells.front() == names.front())) break;  // may be a later header
      const auto row = line + 1;
      if (!is_metadata && row->lead == CsvLead::number && row + 1 == lines.end()) break;  // may be a numbered label
      const auto is_alike = [&](const CsvShape& one) { return one.lead == row->lead && one.width == row->width; };
      if (differs(*row) && row->width <= line->width && (is_metadata || std::none_of(lines.begin(), line, is_alike)) &&
          2 * std::count_if(row, lines.end(), differs) >
              std::count_if(row, lines.end(), std::mem_fn(&CsvShape::has_measurement)))
        return line->line;
    }
    return std::nullopt;
  }

  std::vector<CsvShape> shapes_of(char delimiter) const {
    std::vector<CsvShape> shapes;
    for (Cursor cursor = cursor_at(1, delimiter); const auto shape = cursor.next_shape();) {
      shapes.push_back(*shape);
      if (shape->line > kCsvHeaderSearchLines && shape->line >= data_line_) break;
    }
    return shapes;
  }

  void try_delimiter(char delimiter) {
    std::vector<CsvShape> shapes = shapes_of(delimiter);
    std::size_t most_filled = 0;
    auto widest = shapes.begin();
    std::uint64_t heading_end = 0;
    for (auto header = shapes.begin(); header != shapes.end() && header->line <= kCsvHeaderSearchLines; ++header) {
      const bool is_wider = header->filled > std::exchange(most_filled, std::max(most_filled, header->filled));
      if (is_wider) widest = header;
      if (!header->may_be_header() || (data_line_ != 0 && header->line >= data_line_)) continue;
      // Columns may be numbered above their names.
      const bool is_widest = is_wider || (header->filled == most_filled && widest->lead == CsvLead::number &&
                                          widest + 1 == header && is_time_name(header->cells.front()));
      const bool has_earlier = best_.header.filled > 0 && best_.header.delimiter == delimiter && data_line_ == 0;
      if (has_earlier && header->line > best_.row.line &&
          renames(*header, best_.header, has_rows_of_best({shapes.begin(), header})))
        break;
      const bool follows_table =
          has_earlier && std::count_if(shapes.begin(), header, std::mem_fn(&CsvShape::is_reading)) >= 2;
      const std::uint64_t from = first_row_line(*header);
      if (shapes.back().line < from && is_widest && !follows_table && !lies_among_rows(*header))
        names_without_rows_ = std::max(names_without_rows_, header->filled);
      if (is_widest) heading_end = from;
      const auto is_row = [&](const CsvShape& one) { return one.line >= from && one.width > 0; };
      const auto row = std::find_if(header, shapes.end(), is_row);
      if (row == shapes.end() || !row->has_measurement() || have_other_delimiter({row, shapes.end()})) continue;
      // Below a line of text, a row that is mostly text makes a table of text.
      if (from > data_line_after(*header) && !row->is_like_row() && 2 * row->measurements <= row->filled &&
          (header + 1)->cells != header->cells)
        continue;
      const bool is_short = row->delimited < header->width;  // below a warning, or a header with an unused last column
      const bool is_below_titles = is_short && follows_titles(*header, {shapes.begin(), header});
      const bool continues_table =
          follows_table || (has_earlier && is_short && !is_below_titles && row->lead == best_.row.lead);
      if (continues_table && row->width <= best_.header.width) continue;  // a warning between two rows
      // A warning directly below the header, or a header above a short row.
      const bool is_unclear = is_short && header != shapes.begin() && (header - 1)->may_be_header() &&
                              (header - 1)->width == row->width && !(is_below_titles && (header - 1)->is_metadata());
      if (row->width <= std::max(header->width, options_.names.size()))
        consider({*header, is_widest && !is_unclear && !are_readings({shapes.begin(), header}),
                  row->width == header->width, follows_table, *row});
    }
    if (shapes.size() < 2 || shapes.back().line < data_line_) return;
    const CsvShape &last = shapes.back(), &before = shapes[shapes.size() - 2];
    const bool alike =
        (last.has_measurement() && before.has_measurement()) || (last.filled >= 2 && last.filled == before.filled);
    saw_rows_ = saw_rows_ || (alike && last.line >= heading_end) ||
                std::ranges::count_if(shapes, &CsvShape::is_like_row) >= 2 || last.line > kCsvHeaderSearchLines;
  }

  // Whether another delimiter finds a row below the line, or two readings above it. It then awaits no rows of its own.
  bool lies_among_rows(const CsvShape& line) const {
    return std::ranges::any_of(delimiters_, [&](char delimiter) {
      if (delimiter == line.delimiter) return false;
      const std::vector<CsvShape> shapes = shapes_of(delimiter);
      const auto is_below = [&](const CsvShape& one) { return one.line > line.line && one.has_measurement(); };
      return std::ranges::any_of(shapes, [&](const CsvShape& one) { return is_below(one) && one.width >= 2; }) ||
             std::ranges::count_if(shapes, &CsvShape::is_reading) >= 2;
    });
  }

  // Whether most of the rows with which `lines` begin are not split, or are split inside a value as "10:00;1,5" is by
  // the comma. The line above them is then a remark or a title. A row with only a time shows nothing.
  bool have_other_delimiter(std::span<const CsvShape> lines) const {
    int excess = 0;
    for (const CsvShape& row : lines) {
      if (!row.has_measurement()) break;
      const std::string_view first = row.cells.front();
      if (row.delimited >= 2) {
        const bool has_rival = best_.header.filled > 0 && best_.header.delimiter != row.delimiter;
        excess += has_rival && first.find(best_.header.delimiter) != std::string_view::npos ? 1 : -1;
      } else if (const std::size_t last = first.find_last_of("\t;,| "); last != std::string_view::npos) {
        const bool has_only_spaces = first.find_first_of("\t;,|") == std::string_view::npos;
        if (!has_only_spaces || parse_csv_number(first.substr(last + 1), '.')) ++excess;
      }
    }
    return excess > 0;
  }

  // "Station,Mill" and "Range,50" have the shape of a table. Titles are not sent, so each line that may be a row must
  // be outweighed by one with a metadata word. One such line alone may be the header.
  bool follows_titles(const CsvShape& line, std::span<const CsvShape> above) const {
    const auto titles = std::ranges::count_if(above, [&](const CsvShape& one) {
      return one.is_metadata() &&
             (one.line <= best_.header.line || one.line >= best_.row.line);  // not a repeated header
    });
    const auto rows = std::ranges::count_if(above, [&](const CsvShape& one) {
      return !one.is_metadata() && (one.has_measurement() || (best_.is_widest && one.filled >= 2));
    });
    if (rows > titles || rows + titles < 2 || best_.row.lead != CsvLead::text) return false;
    return !reads_as_csv_message(std::vector<std::string_view>(line.cells.begin(), line.cells.end()), above[0].cells);
  }

  // As in a file that was begun without a header. They must not be taken for titles.
  static bool are_readings(std::span<const CsvShape> lines) {
    return lines.size() >= 2 && std::ranges::all_of(lines, [&](const CsvShape& one) {
             return one.is_reading() && one.width == lines.front().width;
           });
  }

  // Whether these lines have readings of the best header so far. Rows with fewer values count only at the end, where at
  // most a remark follows them, because a list of notes among the titles looks the same.
  bool has_rows_of_best(std::span<const CsvShape> lines) const {
    const CsvShape& header = best_.header;
    const auto is_reading = [&](const CsvShape& one) { return one.line > header.line && one.is_reading(); };
    const auto is_row = [&](const CsvShape& one) {
      return one.line > header.line && one.has_measurement() && one.width == header.width;
    };
    return std::ranges::any_of(lines, is_reading) ||
           std::ranges::any_of(lines.last(std::min<std::size_t>(lines.size(), 2)), is_row);
  }

  // Whether `later` is the next header of the table that begins at `earlier`, rather than the real one below a title.
  bool renames(const CsvShape& later, const CsvShape& earlier, bool follows_reading) const {
    const std::vector<std::string>&names = later.cells, &former = earlier.cells;
    const auto is_kept = [&](const std::string& name) {
      return std::ranges::any_of(names, [&](const std::string& one) { return equal_ignoring_case(one, name); });
    };
    return std::ranges::all_of(former, is_kept) ||
           (follows_reading && std::ranges::any_of(former, [&](auto& name) { return !name.empty() && is_kept(name); }));
  }

  // The line from which the first row is sought: after units, a remark, or a header that a restart has written.
  std::uint64_t first_row_line(const CsvShape& header) const {
    constexpr int kMostLinesBelowHeader = 4;
    const std::vector<std::string>& names = header.cells;
    Cursor cursor = cursor_at(data_line_after(header), header.delimiter);
    std::uint64_t line = cursor.line;
    for (int n = 0; n < kMostLinesBelowHeader; ++n, line = cursor.line) {
      const auto record = cursor.next();
      if (!record) break;
      const CsvLineType type = csv_line_type(*record, {names, names}, true);
      const bool is_own = (type == CsvLineType::header || type == CsvLineType::possible_header) &&
                          record->cells.front() == names.front();
      const bool is_remark = type == CsvLineType::remark && record->cells.size() == 1;
      if (!is_own && !is_remark && (type != CsvLineType::units || data_line_ != 0)) break;
    }
    return line;
  }

  // For one header under two delimiters. Commas would cut "Level, m;Temp, C" and "1,5;2,5" into more cells than the
  // semicolon does, but they leave it inside a value.
  bool splits_better(const Candidate& later, const Candidate& earlier) const {
    constexpr int kMostComparedRows = 8;  // the first ones may have only a time
    const auto joins_values = [&](const std::string& cell) {
      return cell.find_first_of("0123456789") == 0 && cell.find(earlier.header.delimiter) != std::string::npos;
    };
    const std::uint64_t first = std::max({later.row.line, earlier.row.line, later.header.next_line});
    Cursor by_later = cursor_at(first, later.header.delimiter), by_earlier = cursor_at(first, earlier.header.delimiter);
    for (int n = 0; n < kMostComparedRows; ++n) {
      const auto row = by_later.next_shape(), other = by_earlier.next_shape();
      if (!row || !other) break;
      if (std::ranges::any_of(row->cells, joins_values)) {
        if (other->measurements >= 2) return false;
      } else if (row->measurements != other->measurements) {
        return row->measurements > other->measurements;
      }
    }
    if (earlier.matches_row || earlier.row.delimited >= std::max<std::size_t>(later.row.delimited, 2)) return false;
    return later.matches_row || later.header.filled > earlier.header.filled;
  }

  void consider(const Candidate& candidate) {
    const bool is_same_line = candidate.header.line == best_.header.line;
    if (is_same_line ? splits_better(candidate, best_) : candidate.header.filled > best_.header.filled)
      best_ = candidate;
  }

  Result<MaybeCsvLayout> layout_of(const CsvShape& header) const {
    if (header.width > kMaxCsvColumns)
      return Error{ErrorKind::invalid, R"(the CSV file has more than 4096 columns; use `split = "lines"`)"};
    Cursor data = cursor_at(data_line_after(header), header.delimiter);
    CsvLayout layout{header.delimiter, header.line, data.line, text_.size() - data.rest.size(), options_.names, {}};
    const auto first = data.next_shape();
    if (!first) return MaybeCsvLayout();
    const bool is_detected = !toa5_ && !options_.header_line;
    layout.has_measurements = is_detected || toa5_ || first->has_measurement();
    layout.has_labels = (is_detected ? best_.row.lead : first->lead) == CsvLead::text;
    layout.may_have_units = is_detected && data_line_ == 0;
    if (header.line == 0) return MaybeCsvLayout(std::move(layout));
    Cursor at_header = cursor_at(header.line, header.delimiter);
    const CsvRecord names_record = at_header.next().value_or(CsvRecord());
    if (layout.names.empty() && !is_csv_text(names_record)) return undecodable_csv_line(lines_, header.line);
    const CsvCells names = names_record.cells;
    if (layout.names.empty()) layout.names = unique_column_names(names);
    layout.heading.emplace_back(names.begin(), names.end());
    for (Cursor cursor = cursor_at(1, header.delimiter); const auto record = cursor.next();) {
      if (record->line >= layout.data_line || layout.heading.size() > kCsvHeaderSearchLines) break;
      const CsvCells cells = record->cells;
      const auto is_name = [&](std::string_view cell) { return std::ranges::count(layout.heading.front(), cell) > 0; };
      // An earlier header without rows. If it returns, it renames the columns.
      if (record->line < header.line && count_filled_cells(cells) >= 2 && std::ranges::all_of(cells, is_name)) continue;
      const bool is_title = record->line < header.line && count_filled_cells(cells) < header.filled;
      if (record->line != header.line &&
          (is_title || is_toa5_heading(*record) || std::ranges::none_of(cells, is_csv_measurement)))
        layout.heading.emplace_back(cells.begin(), cells.end());
    }
    return MaybeCsvLayout(std::move(layout));
  }

  bool is_toa5_heading(const CsvRecord& record) const { return toa5_ && record.line < kToa5DataLine; }

  const CsvOptions& options_;
  const LineSplitter& lines_;
  const std::string_view text_;
  const bool ended_;
  std::optional<Error>* const missing_header_;
  const std::string delimiters_;
  std::uint64_t data_line_;  // 0: after the header
  bool toa5_ = false;
  Candidate best_;
  std::size_t names_without_rows_ = 0;  // of a line that becomes the header if a row follows
  bool saw_rows_ = false;               // the text has more than titles and a header
};

}  // namespace

Error undecodable_csv_line(const LineSplitter& lines, std::uint64_t line) {
  return {ErrorKind::invalid,
          fmt::format("line {} {}, or leave the file out with `exclude`", line, lines.encoding().problem())};
}

// A name that is written once is never taken by a generated one.
std::vector<std::string> unique_column_names(CsvCells cells) {
  std::set<std::string> taken(cells.begin(), cells.end());
  std::map<std::string, std::size_t> uses;
  std::set<std::string_view> seen;
  std::vector<std::string> names;
  for (const std::string_view cell : cells) {
    const std::string base = cell.empty() ? "column_" + std::to_string(names.size() + 1) : std::string(cell);
    std::string& name = names.emplace_back(base);
    if (!cell.empty() && seen.insert(cell).second) continue;
    while (!taken.insert(name).second) name = base + '_' + std::to_string(++uses[base] + 1);
  }
  return names;
}

Result<std::optional<CsvLayout>> find_csv_layout(const CsvOptions& options, const LineSplitter& lines,
                                                 std::string_view text, bool ended,
                                                 std::optional<Error>* missing_header) {
  auto layout = CsvHeaderSearch(options, lines, text, ended, missing_header).run();
  CsvReader reader(lines, ',');
  for (std::uint64_t line = 1; !layout && line <= kCsvHeaderSearchLines;) {
    const auto record = reader.next(text, line, ended);
    if (!record) break;
    if (!is_csv_text(*record)) return undecodable_csv_line(lines, record->line);
  }
  return layout;
}

}  // namespace holdfast
