// Reads a server's JSON with Boost.JSON. What is missing or of another type reads as null or empty. Pure.
#pragma once

#include <boost/json.hpp>
#include <string_view>

namespace holdfast {

// Null if `text` is not JSON or is nested too deeply. `malformed` tells that apart from the document "null".
inline boost::json::value parse_json_document(std::string_view text, std::size_t max_depth = 32,
                                              bool* malformed = nullptr) {
  boost::json::parse_options options;
  options.max_depth = max_depth;
  boost::system::error_code error;
  boost::json::value document = boost::json::parse({text.data(), text.size()}, error, {}, options);
  if (malformed != nullptr) *malformed = error.failed();
  return document;
}

// Null if there is no such member.
inline const boost::json::value& json_member(const boost::json::value& object, const char* name) {
  static const boost::json::value kNull;
  const boost::json::value* found = object.is_object() ? object.get_object().if_contains(name) : nullptr;
  return found == nullptr ? kNull : *found;
}

// The result points into `value`.
inline std::string_view json_string_view(const boost::json::value& value) {
  if (!value.is_string()) return {};
  return {value.get_string().data(), value.get_string().size()};
}

}  // namespace holdfast
