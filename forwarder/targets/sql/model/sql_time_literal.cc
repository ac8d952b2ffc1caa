#include "forwarder/targets/sql/model/sql_time_literal.h"

#include <utility>

#include "spool/base/ascii.h"

namespace holdfast {
namespace {

std::optional<SqlType> time_bound_type(const SqlType& type) {
  if (type.name == "tstzrange" || type.name == "tstzmultirange") return parse_sql_type("timestamp with time zone");
  if (type.name == "tsrange" || type.name == "tsmultirange") return parse_sql_type("timestamp");
  if (type.name == "daterange" || type.name == "datemultirange") return parse_sql_type("date");
  return std::nullopt;
}

std::optional<SqlType> time_element_type(const SqlType& type) {
  if (!type.is_array()) return time_bound_type(type);
  SqlType element = parse_sql_type(type.declaration.substr(0, type.declaration.rfind('[')));
  if (!element.holds_time() && !time_bound_type(element)) return std::nullopt;
  return element;
}

// Consumes the text up to the next delimiter, and returns it without quotes and escapes. Nothing if a quote stays open.
std::optional<std::string> take_literal_element(std::string_view& rest, std::string_view delimiters) {
  std::string element;
  bool is_quoted = false;
  for (; !rest.empty() && (is_quoted || delimiters.find(rest.front()) == std::string_view::npos);
       rest.remove_prefix(1)) {
    if (rest.front() == '"') {
      is_quoted = !is_quoted;
      continue;
    }
    if (rest.front() == '\\' && rest.size() > 1) rest.remove_prefix(1);
    element += rest.front();
  }
  if (is_quoted) return std::nullopt;
  return element;
}

}  // namespace

std::optional<std::string> fit_time_literal(const SqlType& type, const FitSqlElement& fit, SqlValue& value) {
  const std::optional<SqlType> element_type = time_element_type(type);
  if (!element_type) return std::nullopt;
  std::string_view rest = as_text(value.view());
  // An array may begin with its dimensions, like "[0:1]=".
  std::string literal(rest.substr(0, type.is_array() ? rest.find('{') : 0));
  rest.remove_prefix(literal.size());
  while (!rest.empty()) {
    const std::string_view start = rest;
    std::optional<std::string> text = take_literal_element(rest, type.is_array() ? "{}," : "{}[](),");
    if (!text) return "a quote in the range or array is not closed; correct the producer";
    const std::string_view written = sql_trimmed(start.substr(0, start.size() - rest.size()));
    if (written.empty() || equal_ignoring_case(written, type.is_array() ? "null" : "empty")) {
      literal += written;
    } else {
      SqlValue element = sql_text(*std::move(text));
      if (const auto why = fit(*element_type, element)) return "for an element, " + *why;
      append_quoted_element(literal, element);
    }
    if (rest.empty()) break;
    literal += rest.front();
    rest.remove_prefix(1);
  }
  value = sql_text(std::move(literal));
  return std::nullopt;
}

}  // namespace holdfast
