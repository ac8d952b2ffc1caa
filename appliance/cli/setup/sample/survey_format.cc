// Reads the sampled files, and settles how they are split, decoded and chosen.

#include <fmt/format.h>

#include <algorithm>
#include <utility>

#include "appliance/cli/setup/sample/survey_steps.h"
#include "appliance/intake/drop_directory.h"
#include "appliance/intake/rows/line_splitter.h"
#include "appliance/service/terminal/terminal_text.h"
#include "forwarder/encoding/json_text.h"
#include "forwarder/settings/config_table.h"
#include "spool/base/ascii.h"
#include "spool/base/text_encoding.h"

namespace holdfast {
namespace {

Result<void> read_typed_format(InitPlan& plan) {
  SamplePlan& sample = plan.sample;
  const std::string& encoding = sample.options.encoding;
  if (const char* why = encoding.empty() ? nullptr : encoding_rule(encoding))
    return input_error(std::string("--encoding ") + why);
  if (!encoding.empty()) sample.format.encoding = Charset::named(encoding).value_or(Charset());
  if (sample.options.csv.empty()) return {};
  Findings findings;
  const auto read = [&](ConfigTable& in) { sample.format.csv = read_csv_options(in, true); };
  const std::optional<Finding> syntax = ConfigTable::parse("csv = { " + sample.options.csv + " }", findings, read);
  if (syntax) return input_error(R"(--csv must be keys in TOML, like 'header_line = 6, decimal = ","')");
  if (const auto errors = findings.errors(); !errors.empty())
    return input_error(fmt::format("--csv cannot be used: {} {}", errors.front().key, errors.front().text));
  if (!sample.format.csv.value_or(CsvOptions()).time.columns.empty())
    return input_error("--csv takes no time; use --time-column");
  sample.csv_keys = {sample.options.csv};
  return {};
}

void change_split(InitPlan& plan, const char* split) {
  plan.split = split;
  plan.inputs.has_csv = plan.split == "csv";
  plan.inputs.has_whole_files = plan.inputs.has_only_whole_files = false;
  if (plan.inputs.has_csv && plan.time_columns.empty() && !plan.time_field.empty())
    plan.time_columns = {plan.time_field};
  if (!plan.sample.has_typed_columns && !plan.columns.empty()) plan.columns.back().source = "payload:text";
}

// The content overrules the file's name, and a target that needs fields does not get whole tables.
void choose_format(InitPlan& plan, SampledFiles& files) {
  SampledFormat& format = plan.sample.format;
  const SampledFormat content =
      files.empty() ? SampledFormat() : format_of_content(files.front().start, format.encoding);
  const auto is_table = [&] {
    read_sampled_files(std::span(files).first(1), content, false);
    return files.front().has_rows() || needs_encoding(files.front(), content);
  };
  const bool has_sample = !plan.sample.options.file.empty();
  if (!plan.drop_directory.empty() && plan.sample.guesses_split && !files.empty() && plan.time_columns.empty()) {
    const bool may_split =
        has_sample || (uses_fields(plan) && (plan.follows || plan.table.empty() || plan.sample.has_typed_columns));
    const bool has_objects =
        content.splits_lines ||
        (plan.follows && !content.csv && as_text(files.front().start.bytes).find('{') != std::string_view::npos);
    if (has_objects && (may_split || plan.follows)) change_split(plan, "lines");
    if (content.csv && may_split && plan.split != "csv" && is_table()) change_split(plan, "csv");
  }
  const bool is_csv = plan.drop_directory.empty() ? content.csv.has_value() : plan.split == "csv";
  format.splits_lines = plan.drop_directory.empty() ? content.splits_lines : plan.split == "lines";
  if (!is_csv || !format.csv) format.csv = is_csv ? std::optional(CsvOptions()) : std::nullopt;
}

Result<void> settle_encoding(InitPlan& plan, SampledFiles& files, const Ask& ask) {
  SamplePlan& sample = plan.sample;
  if (!sample.options.encoding.empty() || !sample.format.encoding.is_utf8() || sample.keeps_layout) return {};
  if (!sample.format.csv && !uses_fields(plan)) return {};
  const auto foreign =
      std::ranges::find_if(files, [&](const SampledFile& file) { return needs_encoding(file, sample.format); });
  if (foreign == files.end()) return {};
  const std::string problem = foreign->start.path + " is not UTF-8";
  constexpr const char* kExamples = "like windows-1252 (Western Europe, America), windows-1250, cp932 or UTF-16LE";
  while (sample.options.encoding.empty()) {
    const std::optional<std::string> answer = ask(fmt::format("{}. Give its encoding, {}:", problem, kExamples));
    if (!answer) return input_error(fmt::format("--encoding is needed, because {}; give one {}", problem, kExamples));
    if (const std::optional<Charset> named = Charset::named(*answer)) {
      sample.options.encoding = *answer;
      sample.format.encoding = *named;
    }
  }
  read_sampled_files(files, sample.format, plan.follows);
  return {};
}

// The service reads every file without a byte order mark in the source's one encoding.
Result<void> check_one_encoding(const InitPlan& plan, const SampledFiles& files) {
  const SampledFormat& format = plan.sample.format;
  if (!format.csv && !format.splits_lines) return {};
  for (const SampledFile& file : files) {
    LineSplitter lines(format.encoding);
    std::string_view rest = as_text(file.start.bytes);
    if (!lines.begin(rest, true)) continue;
    lines.allow_carriage_return_endings(rest, true);
    while (const std::optional<std::string_view> line = lines.take(rest, file.start.is_whole)) {
      if (!lines.encoding().misreads_utf8(*line)) continue;
      return input_error(fmt::format(
          "{} has text in UTF-8, which would be misread as {}, because a source has one encoding. Convert the files to "
          "one encoding, or give those in UTF-8 a source of their own, without --encoding",
          file.start.path, format.encoding.name()));
    }
  }
  return {};
}

Result<void> settle_layout(InitPlan& plan, SampledFiles& files) {
  SamplePlan& sample = plan.sample;
  const CsvOptions given = sample.format.csv.value_or(CsvOptions());
  const auto has_comma = [](const SampledFile& file) { return file.rows.csv && file.rows.csv->decimal() == ','; };
  if (!sample.keeps_layout) {
    search_header(files, sample.format);
    if (has_uniform_files(plan) || std::ranges::any_of(files, has_comma))
      pin_layout(files, sample.format, !plan.followed_name.empty());
    // Another logger's "2,500" would stay a string.
    if (!given.decimal && !plan.drop_directory.empty() && plan.loggers != "one") unpin_decimal(files, sample.format);
    if (uses_fields(plan)) find_missing_words(files, sample.format);
    std::ranges::move(added_csv_keys(given, sample.format.csv.value_or(given)), std::back_inserter(sample.csv_keys));
  }
  const bool is_named = !plan.followed_name.empty() || !sample.options.file.empty();
  const auto blocked = std::ranges::find_if(files, [&](const SampledFile& file) {
    return !file.problem.empty() && (is_named || matches_any_pattern(include_patterns({}, {}), file.start.path));
  });
  if (blocked == files.end() || std::ranges::any_of(files, &SampledFile::has_rows) || sample.keeps_layout) return {};
  return input_error(
      fmt::format("{} cannot be read: {}. Give keys of `csv` with --csv 'KEY = VALUE, ...', or use --split lines",
                  blocked->start.path, blocked->problem));
}

// A power loss leaves NUL bytes in a log, and some instruments frame their lines with control characters.
bool is_binary_file(const SampledFile& file, const Charset& encoding) {
  const std::string_view text = as_text(file.start.bytes);
  if (has_binary_signature(text)) return true;
  if (encoding.is_utf16() || detect_encoding(text) != TextEncoding::utf8) return false;
  const auto zeros = std::ranges::count(text, '\0');
  const auto controls =
      std::ranges::count_if(text, [](char c) { return c == 1 || (c > 3 && c < '\t') || (c > '\r' && c < '\x1a'); });
  return zeros > 0 && 25 * controls > std::ssize(text) - zeros;
}

bool is_json_on_several_lines(const SampledFile& file) {
  const std::vector<std::string>& lines = file.rows.payloads;
  if (lines.size() < 2) return false;
  const std::string_view first = bare_json_text(lines.front()), text = bare_json_text(as_text(file.start.bytes));
  return first == "[" || first == "{" || first == "[{" || (!JsonView(text).error() && JsonView(first).error());
}

Result<void> check_files_have_lines(const InitPlan& plan, const SampledFiles& files) {
  if (plan.split != "lines" || plan.sample.keeps_layout || files.empty()) return {};
  const auto is_binary = [&](const SampledFile& file) { return is_binary_file(file, plan.sample.format.encoding); };
  if (std::ranges::all_of(files, is_binary))
    return input_error(files.front().start.path +
                       " is not text, so it has no lines. To send whole files, leave out --follow and --split. For the "
                       "rows of a SQLite database, see the example sqlite-outbox");
  if (plan.sample.guesses_split && is_json_on_several_lines(files.front()))
    return input_error(files.front().start.path +
                       " is one JSON value on several lines. Let its writer append one object per line, or give "
                       "--keep-files in place of --follow to send the whole file after each change");
  return {};
}

// As lines of text, such rows would have neither fields nor their time.
Result<void> check_lines_are_no_table(const InitPlan& plan, const SampledFiles& files) {
  if (plan.split != "lines" || !plan.sample.guesses_split || plan.sample.has_typed_columns || !uses_fields(plan))
    return {};
  for (const SampledFile& file : files) {
    const auto last = std::span(file.rows.payloads).last(std::min<std::size_t>(file.rows.payloads.size(), 10));
    if (2 * std::ranges::count_if(last, is_row_of_numbers) > std::ssize(last))
      return input_error(file.start.path +
                         R"( has rows of numbers, but no header was found. Give --split csv, if needed with keys like )"
                         R"(--csv 'header_line = 0, data_line = 9, delimiter = " ", names = ["date", "time", "level"]')"
                         ", or give --split lines to store each line as text");
  }
  return {};
}

}  // namespace

Result<SampledFiles> read_files(InitPlan& plan, PresentFiles& read, const Ask& ask) {
  SampledFiles files;
  const std::vector<std::string> archives{"*.gz", "*.zst"};  // the service reads those of a followed file
  for (FileStart& start : read_file_starts(read)) {
    if (!plan.follows || !matches_any_pattern(archives, start.path)) files.push_back({std::move(start)});
  }
  HOLDFAST_TRY(read_typed_format(plan));
  choose_format(plan, files);
  read_sampled_files(files, plan.sample.format, plan.follows);
  HOLDFAST_TRY(settle_encoding(plan, files, ask));
  HOLDFAST_TRY(check_one_encoding(plan, files));
  HOLDFAST_TRY(check_files_have_lines(plan, files));
  HOLDFAST_TRY(settle_layout(plan, files));
  HOLDFAST_TRY(check_lines_are_no_table(plan, files));
  read.format = plan.sample.format;
  for (const SampledFile& file : files)
    plan.sample.rows.insert(plan.sample.rows.end(), file.rows.payloads.begin(), file.rows.payloads.end());
  const auto has_fields = [](const std::string& row) { return row.find_first_of("{[") != std::string::npos; };
  if (!plan.sample.options.file.empty() && std::ranges::none_of(plan.sample.rows, has_fields))
    return input_error("--sample must have JSON objects or CSV rows in its first 128 KiB");
  return files;
}

void settle_patterns(InitPlan& plan, const PresentFiles& present, const SampledFiles& files, bool has_backups) {
  SamplePlan& sample = plan.sample;
  if (plan.split.empty() || !plan.followed_name.empty()) return;
  // `include` skips a later file of another type without an alert, so only a directory with other files gets one.
  const bool is_shared =
      has_backups || std::ranges::any_of(files, [](const auto& one) { return !one.problem.empty(); });
  if (plan.split == "csv" && !sample.rows.empty() && is_shared) sample.include = include_patterns(present.paths, files);
  if (sample.include.empty()) sample.exclude = backup_patterns();
  if (!sample.include.empty())
    sample.notes += fmt::format("\nOnly files named {} are read (`include`).\n", join_each(sample.include, ", "));
  for (const SampledFile& file : files) {
    if (file.problem.empty() || sample.rows.empty()) continue;
    const bool is_included = sample.include.empty() || matches_any_pattern(sample.include, file.start.path);
    sample.notes += fmt::format("\n{} {}: {}.", file.start.path, is_included ? "will wait" : "is left out by `include`",
                                escape_line(file.problem)) +
                    '\n';
  }
}

}  // namespace holdfast
