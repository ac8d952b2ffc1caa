// Makes a table's columns from the fields of sampled messages (RULES.md). Pure.
#pragma once

#include <cstddef>
#include <span>
#include <string>
#include <string_view>
#include <vector>

namespace holdfast {

struct SampleField {
  std::string name, path;  // as in SampleValue
  bool has_number = false, has_fraction = false, has_long_number = false;
  bool has_text = false, has_boolean = false, has_array = false;
  bool is_sometimes_absent = false;
  std::size_t longest = 0;  // of its values, in bytes
};

// In the order in which they first occur, without those that no FieldPath can name.
std::vector<SampleField> sample_fields(std::span<const std::string> payloads);

struct SampleColumn {
  std::string name, path;
  std::string type;  // empty: text
  bool is_rarely_filled = false;
};

// For as many of the first fields as a row of that database holds. No name is in `taken`, or one of holdfast's.
std::vector<SampleColumn> sample_columns(std::span<const SampleField> fields, bool is_mysql,
                                         std::span<const std::string> taken);

// The field that a column of this name means, whatever its case and punctuation. Null if there is none, or several.
const SampleField* field_named(std::span<const SampleField> fields, std::string_view name);

// The elements of the messages' arrays at `path`, or with "." of the messages themselves.
std::vector<std::string> sample_items(std::span<const std::string> payloads, const std::string& path);

}  // namespace holdfast
