// The values of a configuration as they are written, to find out what an edit has changed. Pure; defined in
// config_table.cc, which wraps the parser.
#pragma once

#include <map>
#include <string>
#include <string_view>
#include <vector>

namespace holdfast {

// By "section.key", or "list.N" for the whole Nth table of a list, from 0. A value is only good for comparisons, which
// ignore comments, layout, the order of keys and `ignored_key` in such tables. Empty if the text is not valid TOML.
using ConfigValues = std::map<std::string, std::string>;
ConfigValues config_values(std::string_view text, std::string_view ignored_key = {});

struct TextSpan {
  std::size_t begin = 0, end = 0;  // in bytes
};
struct WrittenValue {
  std::string value;  // without blanks and comments, and with double quotes, so that two spellings compare equal
  TextSpan written_value;
  std::vector<TextSpan> strings;  // in the value, with their quotes
};
// The value of each `key = value` outside inline tables, by where it begins. Empty if the text is not valid TOML.
std::map<std::size_t, WrittenValue> written_values(std::string_view text);

}  // namespace holdfast
