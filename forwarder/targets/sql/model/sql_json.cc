#include "forwarder/targets/sql/model/sql_json.h"

#include <algorithm>
#include <set>
#include <span>
#include <utility>
#include <vector>

#include "forwarder/encoding/json_string.h"
#include "forwarder/targets/sql/model/sql_dialect.h"
#include "spool/base/ascii.h"

namespace holdfast {
namespace {

constexpr std::size_t kMaxArrayDimensions = 6;  // PostgreSQL's limit
constexpr const char* kIrregularArray = "nested arrays must have equal lengths, and at most 6 levels; use a JSON type";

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

// A string that holds a serialized object or array is that document. Any other string stays a string, also "123".
std::string json_column_text(JsonValue value) {
  if (value.type != JsonType::string) return std::move(value.text);
  const bool may_be_document = value.text.starts_with('{') || value.text.starts_with('[');
  if (may_be_document && std::holds_alternative<JsonValue>(read_json_value(value.text))) return std::move(value.text);
  return json_quoted(value.text, JsonEscapes::numeric);
}

// The append functions return why they could not.
struct SqlArrayWriter {
  const SqlDialect& dialect;
  const SqlType element_type;
  const FitSqlElement& fit;
  std::string literal = {};

  bool is_dimension(std::string_view json) const { return json.starts_with('[') && !element_type.holds_json(); }

  // The length of each dimension, according to the first elements.
  std::vector<std::size_t> shape_of(std::string_view array) const {
    std::vector<std::size_t> shape;
    do {
      const std::vector<std::string_view> elements = json_elements(array);
      if (elements.empty()) break;
      shape.push_back(elements.size());
      array = elements.front();
    } while (is_dimension(array) && shape.size() < kMaxArrayDimensions);
    return shape;
  }

  std::optional<std::string> append_array(std::string_view array, std::span<const std::size_t> shape) {
    const std::vector<std::string_view> elements = json_elements(array);
    if (elements.size() != (shape.empty() ? 0 : shape.front())) return kIrregularArray;
    const bool nested = shape.size() > 1;
    literal += '{';
    for (const std::string_view element : elements) {
      if (is_dimension(element) != nested) return kIrregularArray;
      if (literal.back() != '{') literal += ',';
      if (auto why = nested ? append_array(element, shape.subspan(1)) : append_element(element)) return why;
    }
    literal += '}';
    return std::nullopt;
  }

  std::optional<std::string> append_element(std::string_view json) {
    auto read = read_json_value(json);
    auto* element = std::get_if<JsonValue>(&read);
    if (element == nullptr) return "an element is longer than 1 MiB; use a JSON or text type";
    if (element->type == JsonType::number && keeps_spelling(&element_type)) element->text = json;
    auto converted = sql_value_of_json(dialect, &element_type, std::move(*element));
    auto* value = std::get_if<SqlValue>(&converted);
    if (value == nullptr) return "an element is an object, or text with a NUL; use a JSON or text type";
    if (value->form == SqlValue::Form::null) {
      literal += "NULL";
      return std::nullopt;
    }
    if (const auto why = fit(element_type, *value)) return "for an element, " + *why;
    if (value->form == SqlValue::Form::bytes) *value = sql_text("\\x" + to_hex(value->view()));
    append_quoted_element(literal, *value);
    return std::nullopt;
  }
};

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

std::optional<SqlValue> without_infinity(const SqlValue& value) {
  std::string text(as_text(value.view()));
  for (const std::string_view word : {R"("Infinity")", R"("-Infinity")"}) {
    if (text == word || text == word.substr(1, word.size() - 2)) return sql_null();
    std::string rest;
    std::size_t copied = 0;
    for (std::size_t at = text.find(word, 1); at != std::string::npos; at = text.find(word, at + word.size())) {
      if (text[at - 1] == '\\') continue;
      rest.append(text, copied, at - copied).append("null");
      copied = at + word.size();
    }
    text = rest.append(text, copied);
  }
  if (text.size() == value.view().size()) return std::nullopt;
  return SqlValue{value.form, std::move(text), {}};
}

std::string json_without(const JsonView& json, const JsonField& field, std::span<const char* const> held) {
  if (held.empty()) return std::string(field.text);
  std::string rest;
  if (held.front() == field.text.data()) return rest;
  std::size_t index = 0;
  json.for_each_member(field, [&](const JsonField& member) {
    const char* const end = member.text.data() + member.text.size();
    std::size_t inside = 0;
    while (inside < held.size() && held[inside] < end) ++inside;
    if (const std::string value = json_without(json, member, held.first(inside)); !value.empty()) {
      rest += rest.empty() ? '{' : ',';
      rest.append(member.name.empty() ? '"' + std::to_string(index) + '"' : member.name).append(":").append(value);
    }
    held = held.subspan(inside);
    ++index;
    return true;
  });
  return rest.empty() ? rest : rest + '}';
}

bool has_repeated_key(std::string_view json) {
  const JsonView view(json);
  if (view.error()) return false;
  std::vector<std::set<std::string>> names;  // of each open object or array
  std::string buffer;
  bool is_repeated = false;
  view.for_each([&](const JsonField& field) {
    names.resize(field.depth);
    is_repeated = !field.name.empty() && !names.back().emplace(field.decoded_name(buffer)).second;
    return !is_repeated;
  });
  return is_repeated;
}

void append_quoted_element(std::string& literal, const SqlValue& value) {
  literal += '"';
  for (const char c : as_text(value.view())) literal.append(c == '"' || c == '\\' ? "\\" : "").push_back(c);
  literal += '"';
}

std::variant<SqlValue, Reason> sql_value_of_json(const SqlDialect& dialect, const SqlType* type, JsonValue value) {
  if (value.type == JsonType::null) return sql_null();
  if (type != nullptr && type->holds_json()) return sql_text(json_column_text(std::move(value)));
  if (type != nullptr && type->kind != SqlType::Kind::text && type->kind != SqlType::Kind::binary) {
    if (value.type == JsonType::object) return Reason::field_object;
    if (value.type == JsonType::array && !type->is_array()) return Reason::field_array;
  }
  // A column with a fraction holds a quantity, for which `false` means that the sensor has failed, and not 0.
  const bool is_quantity = type != nullptr && (type->kind == SqlType::Kind::floating || type->scale.value_or(0) > 0);
  if (value.type == JsonType::boolean && dialect.traits().numeric_booleans && !is_quantity)
    return sql_text(value.text == "true" ? "1" : "0");
  if (value.text.find('\0') != std::string::npos) return Reason::unencodable;
  return sql_text(std::move(value.text));
}

std::optional<std::string> fit_sql_array(const SqlDialect& dialect, const SqlType& type, const FitSqlElement& fit,
                                         SqlValue& value) {
  const auto read = read_json_value(as_text(value.view()));
  const auto* array = std::get_if<JsonValue>(&read);
  if (array == nullptr || array->type != JsonType::array) return fit_time_literal(type, fit, value);
  SqlArrayWriter writer{dialect, dialect.parse_type(type.declaration.substr(0, type.declaration.rfind('['))), fit};
  if (auto why = writer.append_array(array->text, writer.shape_of(array->text))) return why;
  value = sql_text(std::move(writer.literal));
  return std::nullopt;
}

}  // namespace holdfast
