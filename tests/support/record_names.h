// Tells the names under records/ apart (spool/FORMAT.md). It does not use the product's parser, so tests check that
// too.
#pragma once

#include <string_view>

namespace holdfast {

// The name that a pack has beside those of its records.
inline bool is_pack_name(std::string_view path) {
  return path.ends_with(".pack");
}

// A packed record's name. The directories have names of the same form, so this needs the path from records/ on.
inline bool is_short_record_name(std::string_view path) {
  constexpr std::string_view kForm = "records/0123456789abcdef/0123456789abcdef";
  if (path.size() < kForm.size()) return false;
  path.remove_prefix(path.size() - kForm.size());
  return path.starts_with("records/") && path.find_last_not_of("0123456789abcdef") == kForm.rfind('/');
}

// Each record in a file has exactly one such name.
inline bool is_record_name(std::string_view path) {
  return path.ends_with(".rec") || is_short_record_name(path);
}

}  // namespace holdfast
