// Chooses the keys of a source's table `csv`, and its `include`, from the start of its files (RULES.md). Pure.
#pragma once

#include <optional>
#include <span>
#include <string>
#include <vector>

#include "appliance/intake/sources/directory/sample/sample_rows.h"

namespace holdfast {

struct SampledFile {
  FileStart start;
  SampleRows rows{};
  std::string problem{};  // why the file would be blocked

  bool has_rows() const { return !rows.payloads.empty(); }
};

// Whether the line has several numbers, dates or times, and no word.
bool is_row_of_numbers(std::string_view line);

// Reads each file's rows again. A file that `may_grow` can have its titles, and no header yet.
void read_sampled_files(std::span<SampledFile> files, const SampledFormat& format, bool may_grow);

// Whether the file, which was read with that format, is text in another encoding.
bool needs_encoding(const SampledFile& file, SampledFormat format);
// One JSON value, lines with JSON objects, or else CSV.
SampledFormat format_of_content(const FileStart& start, const Charset& encoding);

// The functions below complete the format's `csv`, and leave a key that it has. They expect files that were read with
// that format, and so leave them.

// If no file can be read, tries more delimiters and lines than the service does.
void search_header(std::span<SampledFile> files, SampledFormat& format);
// The delimiter and the decimal mark on which the files agree. With `pins_header`, also the header's line.
void pin_layout(std::span<SampledFile> files, SampledFormat& format, bool pins_header);
// Takes back that decimal mark, if the files' own logger does not need it: the service then finds each file's own.
void unpin_decimal(std::span<const SampledFile> files, SampledFormat& format);
// Words like "NA" that stand only among numbers.
void find_missing_words(std::span<SampledFile> files, SampledFormat& format);

// TOML assignments for the keys that `found` has and `given` lacks.
std::vector<std::string> added_csv_keys(const CsvOptions& given, const CsvOptions& found);

// The zone that the names of the time's columns or the file's titles state. Empty if they state none.
std::string stated_zone(const SampledFile& file, std::span<const std::string> time_names);

// Patterns for these files and their successors, without backups and the types that could not be read. Empty if
// extensions cannot describe them.
std::vector<std::string> include_patterns(std::span<const std::string> paths, std::span<const SampledFile> files);
// For a source without `include`.
std::vector<std::string> backup_patterns();

}  // namespace holdfast
