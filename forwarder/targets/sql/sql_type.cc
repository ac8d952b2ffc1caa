#include "forwarder/targets/sql/sql_type.h"

#include <algorithm>
#include <cctype>
#include <initializer_list>
#include <utility>

#include "crypto/text.h"
#include "forwarder/targets/sql/sql_number.h"
#include "forwarder/targets/sql/sql_time.h"

namespace holdfast {
namespace {

using Kind = SqlType::Kind;

constexpr std::string_view kSpace = " \t\n\v\f\r";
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

Kind kind_of(SqlDialect dialect, const Declaration& type) {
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
  if (dialect == SqlDialect::postgres) return Kind::other;
  if (type.is({"bit"})) return Kind::bits;
  if (type.is({"enum", "set"})) return Kind::choice;
  return type.is({"year"}) ? Kind::year : Kind::other;
}

std::optional<std::size_t> implied_bytes(SqlDialect dialect, const Declaration& type) {
  if (type.is({"\"char\""})) return 1;
  if (type.is({"name"})) return 63;
  if (type.is({"tinytext"})) return 0xff;
  if (type.is({"text"}) && dialect == SqlDialect::mysql) return 0xffff;
  if (type.is({"mediumtext"})) return 0xffffff;
  return std::nullopt;
}

std::string_view trimmed(std::string_view text) {
  text.remove_prefix(std::min(text.find_first_not_of(kSpace), text.size()));
  return text.substr(0, text.find_last_not_of(kSpace) + 1);
}

bool fits_text(const SqlType& type, std::string_view text) {
  if (!type.length || text.size() <= *type.length) return true;
  const auto starts_character = [](char c) { return (static_cast<unsigned char>(c) & 0xc0) != 0x80; };
  return !type.length_in_bytes && std::cmp_less_equal(std::ranges::count_if(text, starts_character), *type.length);
}

// Accepts the words that PostgreSQL does.
bool fit_boolean(SqlValue& value) {
  std::string word(trimmed(as_text(value.view())));
  for (char& c : word) c = static_cast<char>(std::tolower(static_cast<unsigned char>(c)));
  for (const auto& [yes, no] : {std::pair("true", "false"), {"t", "f"}, {"yes", "no"}, {"y", "n"}, {"on", "off"}}) {
    if (word != yes && word != no) continue;
    value = sql_text(word == yes ? "1" : "0");
    return true;
  }
  return false;
}

bool fit_number(SqlDialect dialect, const SqlType& type, bool allow_rounding, SqlValue& value) {
  const std::string_view text = trimmed(as_text(value.view()));
  const auto number = parse_sql_number(text);
  if (!number && type.declaration.starts_with("tinyint(1)")) return fit_boolean(value);  // MySQL's BOOLEAN
  // PostgreSQL knows NaN and Infinity, and refuses other words. Its money type reads almost any text as an amount.
  if (!number)
    return dialect == SqlDialect::postgres && type.declaration != "money" && text.find_first_of("0123456789") == npos;
  if (text.size() != value.view().size()) value = sql_text(std::string(text));
  return allow_rounding || !type.scale || fits_scale(*number, *type.scale);
}

// MySQL would store the character codes of the digits.
bool fit_bits(SqlValue& value) {
  const auto number = parse_decimal<std::uint64_t>(trimmed(as_text(value.view())));
  if (!number) return false;
  value = {SqlValue::Form::bytes, {}, {}};
  for (int shift = 56; shift >= 0; shift -= 8) value.own.push_back(static_cast<char>(*number >> shift));
  return true;
}

}  // namespace

SqlType parse_sql_type(SqlDialect dialect, const std::string& declaration) {
  SqlType type;
  type.declaration = declaration;
  if (declaration.ends_with("[]")) return type;
  const Declaration parts(declaration);
  type.kind = kind_of(dialect, parts);
  switch (type.kind) {
    case Kind::text:
    case Kind::binary:
      type.length = parts.first ? static_cast<std::size_t>(*parts.first) : implied_bytes(dialect, parts);
      type.length_in_bytes = !parts.first;
      type.padded = parts.is({"binary"});
      break;
    case Kind::decimal:
      if (declaration != "numeric") type.scale = parts.is({"money"}) ? 2 : parts.second.value_or(0);
      break;
    case Kind::timestamp:
    case Kind::time:
      type.zoned = declaration.ends_with("with time zone");
      break;
    default:
      break;
  }
  return type;
}

std::string largest_integer(const SqlType& type) {
  const int sign_bits = type.declaration.find("unsigned") == npos ? 1 : 0;
  for (const auto& [name, bits] :
       {std::pair("tinyint", 8), {"smallint", 16}, {"mediumint", 24}, {"int", 32}, {"bigint", 64}}) {
    if (Declaration(type.declaration).is({name})) return std::to_string(~std::uint64_t{0} >> (64 - bits + sign_bits));
  }
  return "";
}

bool fit_value(SqlDialect dialect, const SqlType& type, bool allow_rounding, SqlValue& value) {
  if (value.form == SqlValue::Form::null) return true;
  const std::string_view text = as_text(value.view());
  switch (type.kind) {
    case Kind::other:
      return true;
    case Kind::text:
      return fits_text(type, text);
    case Kind::binary:
      value.form = SqlValue::Form::bytes;  // in text, PostgreSQL would interpret backslashes
      return !type.padded || text.size() == type.length;
    case Kind::decimal:
    case Kind::floating:
      return fit_number(dialect, type, allow_rounding, value);
    case Kind::timestamp:
    case Kind::date:
    case Kind::time: {
      auto converted = sql_time_text(type, allow_rounding, trimmed(text));
      if (!converted) return false;
      value = sql_text(*std::move(converted));
      return true;
    }
    case Kind::json:
      return dialect == SqlDialect::postgres || allow_rounding || json_numbers_fit(text);
    case Kind::bits:
      return fit_bits(value) || (type.declaration == "bit(1)" && fit_boolean(value) && fit_bits(value));
    case Kind::choice:  // a number that is not a member would select one by its position
      return !parse_sql_number(trimmed(text)) || type.declaration.find('\'' + std::string(text) + '\'') != npos;
    case Kind::year:  // 26 would become 2026
      return text.size() == 4 && parse_decimal<unsigned>(text).value_or(0) >= 1000;
  }
  return false;
}

}  // namespace holdfast
