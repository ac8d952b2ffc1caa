#include "forwarder/targets/sql/model/sql_type.h"

#include <algorithm>
#include <initializer_list>
#include <utility>

#include "crypto/text.h"
#include "forwarder/targets/sql/model/sql_number.h"
#include "forwarder/targets/sql/model/sql_time.h"
#include "spool/base/ascii.h"

namespace holdfast {
namespace {

using Kind = SqlType::Kind;

constexpr auto npos = std::string_view::npos;

// "numeric(12,2)" has the name "numeric", and the arguments 12 and 2.
struct Declaration {
  std::string_view name;
  std::optional<int> first, second;

  explicit Declaration(std::string_view text) : name(text.substr(0, text.find_first_of(" ("))) {
    const std::size_t open = text.find('(');
    if (open == npos) return;
    const std::string_view arguments = text.substr(open + 1, text.find(')') - open - 1);
    const std::size_t comma = arguments.find(',');
    first = parse_decimal<int>(arguments.substr(0, comma));
    if (comma != npos) second = parse_decimal<int>(arguments.substr(comma + 1));
  }
  bool is(std::initializer_list<std::string_view> names) const { return std::ranges::find(names, name) != names.end(); }
};

Kind kind_of(const Declaration& type) {
  if (type.is({"text", "character", "bpchar", "citext", "name", "\"char\"", "char", "varchar", "tinytext", "mediumtext",
               "longtext"}))
    return Kind::text;
  if (type.is({"bytea", "binary", "varbinary", "tinyblob", "blob", "mediumblob", "longblob"})) return Kind::binary;
  if (type.is({"tinyint", "smallint", "mediumint", "int", "integer", "bigint", "numeric", "decimal", "money"}))
    return Kind::decimal;
  if (type.is({"real", "float", "double"})) return Kind::floating;
  if (type.is({"timestamp", "datetime"})) return Kind::timestamp;
  if (type.is({"date"})) return Kind::date;
  if (type.is({"time"})) return Kind::time;
  if (type.is({"json", "jsonb"})) return Kind::json;
  return Kind::other;
}

std::optional<std::size_t> implied_bytes(const Declaration& type) {
  if (type.is({"\"char\""})) return 1;
  if (type.is({"name"})) return 63;
  if (type.is({"tinytext"})) return 0xff;
  if (type.is({"mediumtext"})) return 0xffffff;
  return std::nullopt;
}

bool fits_text(const SqlType& type, std::string_view text) {
  if (!type.length || text.size() <= *type.length) return true;
  const auto starts_character = [](char c) { return (static_cast<unsigned char>(c) & 0xc0) != 0x80; };
  return !type.length_in_bytes && std::cmp_less_equal(std::ranges::count_if(text, starts_character), *type.length);
}

bool fit_number(const SqlType& type, bool allow_rounding, SqlValue& value) {
  const std::string_view text = sql_trimmed(as_text(value.view()));
  const auto number = parse_sql_number(text);
  if (!number) return false;
  if (!allow_rounding && type.scale && !fits_scale(*number, *type.scale)) return false;
  // A whole number with that many digits names something, such as a SIM card.
  if (!allow_rounding && type.kind == Kind::floating && number->exponent >= 0 && !fits_double(*number)) return false;
  // PostgreSQL's integers take neither a point nor an exponent. Servers round decimals in the same way.
  constexpr std::int64_t kMaxIntegerDigits = 20;  // of 64 bits; a longer number is left to the server
  if (type.scale == 0 && text.find_first_of(".eE") != npos && whole_digits(*number) <= kMaxIntegerDigits) {
    const std::string digits = rounded_digits(*number);
    value = sql_text(text.starts_with('-') && digits != "0" ? '-' + digits : digits);
  } else if (text.size() != value.view().size()) {
    value = sql_text(std::string(text));
  }
  return true;
}

}  // namespace

SqlType parse_sql_type(const std::string& declaration) {
  SqlType type;
  type.declaration = declaration;
  if (type.is_array()) return type;
  const Declaration parts(declaration);
  type.name = parts.name;
  type.kind = kind_of(parts);
  switch (type.kind) {
    case Kind::text:
    case Kind::binary:
      type.length = parts.first ? static_cast<std::size_t>(*parts.first) : implied_bytes(parts);
      type.length_in_bytes = !parts.first;
      type.padded = parts.is({"binary"});
      break;
    case Kind::decimal:
      if (declaration != "numeric") type.scale = parts.is({"money"}) ? 2 : parts.second.value_or(0);
      if (parts.first && parts.is({"numeric", "decimal"})) type.whole_digits = *parts.first - parts.second.value_or(0);
      break;
    case Kind::timestamp:
    case Kind::time:
      type.zoned = declaration.ends_with("with time zone");
      type.is_instant = type.zoned && type.kind == Kind::timestamp;
      break;
    default:
      break;
  }
  return type;
}

std::string_view sql_trimmed(std::string_view text) {
  return trim_ends(text, " \t\n\v\f\r");
}

bool fit_sql_value(const SqlType& type, bool allow_rounding, SqlValue& value) {
  const std::string_view text = as_text(value.view());
  switch (type.kind) {
    case Kind::other:
    case Kind::json:
      return true;
    case Kind::text:
      return fits_text(type, text);
    case Kind::binary:
      value.form = SqlValue::Form::bytes;  // in text, PostgreSQL would interpret backslashes
      return !type.padded || text.size() == type.length;
    case Kind::decimal:
    case Kind::floating:
      return fit_number(type, allow_rounding, value);
    case Kind::timestamp:
    case Kind::date:
    case Kind::time: {
      auto converted = sql_time_text(type, allow_rounding, sql_trimmed(text));
      if (!converted) return false;
      value = sql_text(*std::move(converted));
      return true;
    }
  }
  return false;
}

}  // namespace holdfast
