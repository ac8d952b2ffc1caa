#include "appliance/intake/rows/csv_options.h"

#include <set>
#include <string_view>

#include "appliance/intake/rows/logger_title.h"
#include "crypto/text.h"
#include "forwarder/settings/config_table.h"
#include "spool/base/ascii.h"
#include "spool/base/text_encoding.h"

namespace holdfast {
namespace {

constexpr std::size_t kMaxCsvDataLine = 10'000;  // the lines before it are read again at each start

// TOML's single quotes keep the backslash of '\t'.
std::optional<char> parse_csv_delimiter(std::string_view text) {
  if (text == "\\t" || equal_ignoring_case(text, "tab")) return '\t';
  if (text.size() == 1 && text.find_first_of("\t ,;|:!#$%&*/=@^~\\") == 0) return text.front();
  return std::nullopt;
}

const char* csv_delimiter_rule(std::string_view value) {
  return parse_csv_delimiter(value) ? nullptr : R"(must be one separating character, like ",", ";", "|" or "\t")";
}

const char* csv_decimal_rule(std::string_view value) {
  return value == "." || value == "," ? nullptr : R"(must be "." or ",")";
}

const char* csv_name_rule(std::string_view value) {
  return !value.empty() && is_utf8(value) ? nullptr : "must be UTF-8 text that is not empty";
}

void read_csv_time_keys(ConfigTable& in, RowTimeOptions& time) {
  constexpr std::size_t kMostTimeColumns = 8;
  in.texts("time", time.columns, csv_name_rule, "is empty; name the columns with the time, or remove the key",
           kMostTimeColumns);
  time.syntax = read_time_syntax(in);
}

void read_csv_keys(ConfigTable& in, CsvOptions& options) {
  if (std::string text; in.text("delimiter", text, csv_delimiter_rule)) options.delimiter = parse_csv_delimiter(text);
  if (std::string text; in.text("decimal", text, csv_decimal_rule)) options.decimal = text == "," ? ',' : '.';
  const auto line = [&](const char* key, std::size_t least) {
    std::size_t number = kMaxCsvDataLine + 1;
    in.count(key, number, least, kMaxCsvDataLine);
    return number <= kMaxCsvDataLine ? std::optional(number) : std::nullopt;
  };
  options.header_line = line("header_line", 0);
  options.data_line = line("data_line", 1);
  in.texts("names", options.names, csv_name_rule, "is empty; list the columns, or remove the key", kMaxCsvColumns);
  in.texts("logger", options.logger, logger_pattern_rule, R"(is empty; if no title names the logger, write "")",
           kMostLoggerPatterns);
  in.texts("missing", options.missing, any_text_rule, nullptr);
  for (std::string& text : options.missing) text = std::string(trim_blanks(text));
}

void check_csv_keys(ConfigTable& in, const CsvOptions& options) {
  if (options.header_line == std::size_t{0} && !in.has("names"))
    in.complain("names", "is missing; with header_line = 0, it must list the columns");
  if (options.data_line && *options.data_line <= options.header_line.value_or(1))
    in.complain("data_line", "must be greater than header_line; for a file without a header, set header_line = 0");
  std::set<std::string_view> seen;
  for (const std::string& name : options.names) {
    if (!seen.insert(name).second) in.complain("names", "has \"" + name + "\" twice; give each column its own name");
  }
}

}  // namespace

CsvOptions read_csv_options(ConfigTable& source, bool splits_csv) {
  CsvOptions options;
  if (splits_csv) options.encoding = read_encoding_key(source, true);
  if (!source.has("csv")) return options;
  const auto read = [&](ConfigTable& in) {
    read_csv_keys(in, options);
    read_csv_time_keys(in, options.time);
    check_csv_keys(in, options);
  };
  if (!splits_csv) {
    source.complain("csv", R"(requires split = "csv")", "split");
  } else if (!source.inner("csv", read)) {
    source.complain("csv", R"(must be a table, like { delimiter = ";" })");
  }
  return options;
}

}  // namespace holdfast
