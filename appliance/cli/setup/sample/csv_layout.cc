#include "appliance/cli/setup/sample/csv_layout.h"

#include <algorithm>
#include <array>
#include <map>
#include <set>
#include <utility>

#include "appliance/base/quoting.h"
#include "appliance/intake/rows/csv_value.h"
#include "appliance/intake/rows/csv_words.h"
#include "appliance/intake/rows/date_text.h"
#include "crypto/text.h"
#include "forwarder/encoding/hex_escape.h"
#include "forwarder/encoding/json_text.h"
#include "spool/base/ascii.h"
#include "spool/fs/path.h"

namespace holdfast {
namespace {

constexpr std::uint64_t kHeaderSearchLines = 300;

// What a line begins with. The rows around a remark agree in that, unlike titles and the rows below them.
enum class FirstCell : std::uint8_t { text, rule, metadata, time_name, number, time };

FirstCell first_cell_of(CsvCells cells) {
  const std::string_view cell = cells.front();
  const auto is_rule = [](std::string_view one) { return one.find_first_not_of("-=_*~") == std::string_view::npos; };
  if (std::ranges::all_of(cells, is_rule)) return FirstCell::rule;
  if (is_csv_measurement(cell)) return begins_with_date_or_time(cell) ? FirstCell::time : FirstCell::number;
  if (is_time_name(cell) && !is_csv_unit(cell)) return FirstCell::time_name;
  return is_metadata_name(cell) ? FirstCell::metadata : FirstCell::text;
}

bool is_value_cell(FirstCell cell) {
  return cell == FirstCell::number || cell == FirstCell::time;
}

struct TableStart {
  char delimiter = ',';
  std::uint64_t header_line = 0, last_text_line = 0;  // the latter may have units
  std::size_t width = 0, rows = 0;
  FirstCell header = FirstCell::text, first_row = FirstCell::text;
  bool is_unclear = false;
};

// The last lines of text above the last rows, if all are equally wide. Nothing if the first rows may be titles.
TableStart table_start_of(const FileStart& start, const SampledFormat& format, char delimiter) {
  LineSplitter lines(format.encoding);
  std::string_view rest = as_text(start.bytes);
  if (const Result<bool> begun = lines.begin(rest, start.is_whole); !begun || !*begun) return {};
  lines.allow_carriage_return_endings(rest, start.is_whole);
  CsvReader reader(lines, delimiter);
  TableStart table, later;  // the latter begins at a further line of text that fits the table
  for (std::uint64_t line = 1; line < kHeaderSearchLines;) {
    const std::optional<CsvRecord> record = reader.next(rest, line, start.is_whole);
    if (!record) break;
    const std::size_t width = record->cells.size();
    if (width == 1 && delimiter == ' ' && is_row_of_numbers(record->cells.front())) table = {};  // that was a title
    if (width < 2) continue;
    const bool fits = width <= table.width && table.width <= record->width;
    const FirstCell first = first_cell_of(record->cells);
    const TableStart here{delimiter, record->line, record->line, width, 0, first};
    if (std::ranges::any_of(record->cells, is_csv_measurement)) {
      // Titles begin with their names. Rows that begin with a value are none.
      if (later.width > 0 && is_value_cell(first) && !is_value_cell(table.first_row)) {
        const bool names_time = later.header == FirstCell::time_name && table.header != later.header;
        names_time&& later.width == table.width ? void(table = later) : void(table.is_unclear |= table.rows > 0);
      }
      later = {};
      if (table.rows++ == 0) table.first_row = first;
      if (!fits) table = {};
    } else if (fits) {
      if (table.rows == 0) table.last_text_line = record->line;
      later.header == FirstCell::time_name ? void(later.last_text_line = record->line) : void(later = here);
    } else if (first != FirstCell::rule && (table.rows == 0 || width > table.width)) {
      table = here;
      later = {};
    }
  }
  return table.rows > 0 && !table.is_unclear ? table : TableStart();
}

// Nothing unless the files that have such a value all have the same.
template <typename ValueOf>
auto agreed_value(std::span<const SampledFile> files, ValueOf value_of) {
  decltype(value_of(std::declval<const CsvSplitter&>())) agreed;
  for (const SampledFile& file : files) {
    const auto value = file.rows.csv ? value_of(*file.rows.csv) : std::nullopt;
    if (value && std::exchange(agreed, value).value_or(*value) != *value) return decltype(agreed)();
  }
  return agreed;
}

// The word or offset that begins the text.
std::string zone_at(std::string_view text) {
  text = text.substr(std::min(text.find_first_not_of(" \t:;,=\"("), text.size()));
  const std::string name(text.substr(0, text.find_first_of(" \t;,\")]|")));
  // "UTC -05:00" is not UTC.
  const std::string_view rest = trim_blanks(text.substr(name.size()));
  const std::string whole =
      rest.find_first_of("+-") == 0 ? name + std::string(rest.substr(0, rest.find_first_of(" \t;,\")]|"))) : name;
  return LocalZone::load(whole).ok() ? whole : "";
}

// Whether the rows have something like "1,004", where that mark may separate thousands.
bool has_digit_group(const SampledFile& file, char mark) {
  if (!file.rows.csv) return false;
  const std::string_view text = as_text(file.start.bytes);
  std::string shape(text.substr(std::min<std::size_t>(file.rows.csv->layout().data_offset, text.size())));
  std::erase(shape, '\0');  // of UTF-16
  std::ranges::replace_if(shape, [](char c) { return c >= '0' && c <= '9'; }, '9');
  const std::string group = std::string{'9', mark} + "999";
  for (std::size_t at = shape.find(group); at != std::string::npos; at = shape.find(group, at + 1)) {
    if (shape[at + group.size()] != '9') return true;
  }
  return false;
}

std::string lower_extension(const std::string& path) {
  const std::string name = in_lower_case(last_name(path));
  return name.find('.') == std::string::npos ? "" : name.substr(name.rfind('.') + 1);
}

}  // namespace

bool is_row_of_numbers(std::string_view line) {
  line = trim_blanks(line);
  return line.find_first_not_of("0123456789+-.:/TZeE\" \t,;|") == std::string_view::npos &&
         line.find_first_of("0123456789") < line.find_last_of(" \t,;|") &&
         line.find_first_of(" \t,;|") != std::string_view::npos;
}

void read_sampled_files(std::span<SampledFile> files, const SampledFormat& format, bool may_grow) {
  for (SampledFile& file : files) {
    const std::string_view text = as_text(file.start.bytes);
    auto rows = read_sample_rows(format, text, file.start.is_whole);
    if (!rows && may_grow) rows = read_sample_rows(format, text, false);
    file.problem = rows ? "" : rows.error().text;
    file.rows = rows ? *std::move(rows) : SampleRows();
  }
}

bool needs_encoding(const SampledFile& file, SampledFormat format) {
  if (file.problem.empty()) return file.rows.has_foreign_text;
  return std::ranges::any_of(std::array{"ISO-8859-1", "UTF-16LE", "UTF-16BE"}, [&](const char* name) {
    format.encoding = Charset::named(name).value_or(Charset());
    const auto rows = read_sample_rows(format, as_text(file.start.bytes), file.start.is_whole, 1);
    return rows.ok() && !rows->payloads.empty() && (format.csv || sample_values(rows->payloads.front()));
  });
}

SampledFormat format_of_content(const FileStart& start, const Charset& encoding) {
  const auto is_object = [](const std::string& payload) { return sample_values(payload).has_value(); };
  const std::string_view text = as_text(start.bytes);
  SampledFormat format{.splits_lines = true, .encoding = encoding};
  if (start.is_whole && !JsonView(bare_json_text(text)).error()) return {.encoding = encoding};
  const auto rows = read_sample_rows(format, text, start.is_whole, kHeaderSearchLines);
  const bool has_objects = rows.ok() && (rows->has_foreign_text || std::ranges::any_of(rows->payloads, is_object));
  return has_objects ? format : SampledFormat{.csv = CsvOptions(), .encoding = encoding};
}

void search_header(std::span<SampledFile> files, SampledFormat& format) {
  if (!format.csv || format.csv->header_line || format.csv->data_line) return;
  for (const SampledFile& file : files) {
    if (std::ranges::any_of(files, &SampledFile::has_rows)) return;
    TableStart best;
    for (const char delimiter : format.csv->delimiter ? std::string(1, *format.csv->delimiter) : "\t;,| ") {
      const TableStart table = table_start_of(file.start, format, delimiter);
      if (table.width > best.width && (delimiter != ' ' || best.width == 0)) best = table;
    }
    if (best.width == 0 || file.problem.empty()) continue;
    CsvOptions csv = *format.csv;
    csv.delimiter = best.delimiter;
    csv.header_line = best.header_line;
    if (best.last_text_line > best.header_line) csv.data_line = best.last_text_line + 1;
    SampledFormat tried = format;
    tried.csv = std::move(csv);
    const auto rows = read_sample_rows(tried, as_text(file.start.bytes), file.start.is_whole);
    if (!rows || rows->payloads.empty()) continue;
    format = std::move(tried);
    return read_sampled_files(files, format, false);
  }
}

void pin_layout(std::span<SampledFile> files, SampledFormat& format, bool pins_header) {
  if (!format.csv) return;
  CsvOptions& csv = *format.csv;
  const auto delimiter =
      agreed_value(files, [](const CsvSplitter& one) { return std::optional(one.layout().delimiter); });
  if (!delimiter) return;
  csv.delimiter = delimiter;
  if (!csv.decimal) csv.decimal = agreed_value(files, [](const CsvSplitter& one) { return one.decimal(); });
  if (csv.decimal && files.size() > 1)
    read_sampled_files(files, format, false);  // one file's mark may settle another's
  if (!pins_header || csv.header_line || !files.front().rows.csv) return;
  csv.header_line = files.front().rows.csv->layout().header_line;
  // A line of units would need `data_line`, with which a later file without units would lose its first row.
  const auto rows = read_sample_rows(format, as_text(files.front().start.bytes), files.front().start.is_whole, 1);
  if (!rows || rows->has_foreign_text || rows->payloads.empty() || !files.front().has_rows() ||
      rows->payloads.front() != files.front().rows.payloads.front())
    csv.header_line.reset();
}

void unpin_decimal(std::span<const SampledFile> files, SampledFormat& format) {
  if (!format.csv || !format.csv->decimal || format.csv->delimiter.value_or(',') == ',') return;
  const bool is_comma = format.csv->decimal == ',';
  if (is_comma && format.csv->delimiter != ';') return;  // a file with only numbers like "2,500" would be blocked
  SampledFormat open = format;
  open.csv->decimal.reset();
  const auto needs_mark = [&](const SampledFile& file) {
    if (has_digit_group(file, is_comma ? '.' : ',')) return true;
    const auto rows = read_sample_rows(open, as_text(file.start.bytes), file.start.is_whole);
    return file.has_rows() && (!rows || rows->payloads != file.rows.payloads);
  };
  if (std::ranges::none_of(files, needs_mark)) format = std::move(open);
}

void find_missing_words(std::span<SampledFile> files, SampledFormat& format) {
  constexpr std::string_view kWords = " na n/a #n/a #nv #-1 null nil none nodata - -- --- ---- ? ";
  if (!format.csv || !format.csv->missing.empty()) return;
  struct Column {
    std::set<std::string> words;
    bool has_number = false, has_text = false;
  };
  std::map<std::string, Column> columns;
  for (const SampledFile& file : files) {
    for (const std::string& payload : file.rows.payloads) {
      for (const SampleValue& value : sample_values(payload).value_or(std::vector<SampleValue>())) {
        Column& column = columns[value.path];
        column.has_number = column.has_number || value.type == JsonType::number;
        if (value.type != JsonType::string) continue;
        const bool is_word = kWords.find(' ' + in_lower_case(value.text) + ' ') != std::string_view::npos;
        is_word ? void(column.words.insert(value.text)) : void(column.has_text = true);
      }
    }
  }
  std::set<std::string> words;
  for (const auto& [path, column] : columns) {
    if (column.has_number && !column.has_text) words.insert(column.words.begin(), column.words.end());
  }
  for (const auto& entry : columns) {
    const Column& column = entry.second;
    if (column.has_text) std::erase_if(words, [&](const std::string& word) { return column.words.contains(word); });
  }
  format.csv->missing.assign(words.begin(), words.end());
  if (!words.empty()) read_sampled_files(files, format, false);
}

std::vector<std::string> added_csv_keys(const CsvOptions& given, const CsvOptions& found) {
  const auto character = [](char c) { return c == '\t' ? R"("\t")" : config_string({&c, 1}); };
  std::vector<std::string> keys;
  if (found.header_line && !given.header_line) keys.push_back("header_line = " + std::to_string(*found.header_line));
  if (found.data_line && !given.data_line) keys.push_back("data_line = " + std::to_string(*found.data_line));
  if (found.delimiter && !given.delimiter) keys.push_back("delimiter = " + character(*found.delimiter));
  if (found.decimal && !given.decimal) keys.push_back("decimal = " + character(*found.decimal));
  if (found.missing != given.missing)
    keys.push_back("missing = [" + join_each(found.missing, ", ", config_string) + ']');
  return keys;
}

std::string stated_zone(const SampledFile& file, std::span<const std::string> time_names) {
  for (const std::string& name : time_names) {
    const std::string lower = in_lower_case(name);
    const std::size_t at = std::min(lower.find("utc"), lower.find("gmt"));
    if (at == std::string::npos || lower.find("local") != std::string::npos) continue;
    if (std::string zone = zone_at(std::string_view(name).substr(at)); !zone.empty()) return zone;
  }
  const std::string titles = file.rows.csv ? file.rows.csv->titles() : "", lower = in_lower_case(titles);
  for (const std::string_view label : {"timezone", "time zone", "time_zone"}) {
    if (const std::size_t at = lower.find(label); at != std::string::npos)
      return zone_at(std::string_view(titles).substr(at + label.size()));
  }
  return "";
}

std::vector<std::string> include_patterns(std::span<const std::string> paths, std::span<const SampledFile> files) {
  std::set<std::string> extensions{"csv", "dat", "log", "tsv", "txt"};
  for (const std::string& path : paths) extensions.insert(lower_extension(path));
  for (const SampledFile& file : files) {
    if (!file.problem.empty()) extensions.erase(lower_extension(file.start.path));
  }
  for (const SampledFile& file : files) {
    if (file.problem.empty()) extensions.insert(lower_extension(file.start.path));
  }
  std::vector<std::string> patterns;
  for (const std::string& extension : extensions) {
    if (extension.empty() || !is_alphanumeric_or(extension, "_-")) return {};
    if (extension.back() < '0' || extension.back() > '9') patterns.push_back("*." + extension);
  }
  patterns.emplace_back("*[0-9]");  // "level.csv.1" and "DATA.002"
  return patterns;
}

std::vector<std::string> backup_patterns() {
  return {"*.bak", "*.orig", "*.swp", "*~"};
}

}  // namespace holdfast
