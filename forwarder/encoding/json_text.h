// Finds where a JSON value would lie in a payload, without parsing it. Pure.
#pragma once

#include <string_view>

#include "spool/base/text_encoding.h"

namespace holdfast {

// Without a byte order mark, the white space at both ends, and the NUL bytes that C programs append. The result points
// into `payload`.
inline std::string_view bare_json_text(std::string_view payload) {
  const auto is_blank = [](char c) { return c == ' ' || c == '\t' || c == '\r' || c == '\n'; };
  const char* begin = payload.data();
  const char* end = begin + payload.size();
  if (begin != end && *begin == kUtf8Bom.front() && payload.starts_with(kUtf8Bom)) begin += kUtf8Bom.size();
  while (begin != end && is_blank(*begin)) ++begin;
  while (begin != end && (is_blank(end[-1]) || end[-1] == '\0')) --end;
  return {begin, end};
}

// Whether bare text can be nothing but a JSON object or number. It may still be malformed.
inline bool has_shape_of_object_or_number(std::string_view text) {
  if (text.empty()) return false;
  const char first = text.front();
  if (first == '{') return text.back() == '}';
  return (first == '-' || (first >= '0' && first <= '9')) &&
         text.find_first_not_of("0123456789+-.eE") == std::string_view::npos;
}

}  // namespace holdfast
