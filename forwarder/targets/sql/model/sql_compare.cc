#include "forwarder/targets/sql/model/sql_compare.h"

#include <arpa/inet.h>
#include <fmt/format.h>

#include <algorithm>
#include <array>
#include <charconv>
#include <cmath>
#include <limits>
#include <map>
#include <set>
#include <utility>

#include "crypto/text.h"
#include "forwarder/targets/sql/model/sql_dialect.h"
#include "forwarder/targets/sql/model/sql_json.h"
#include "forwarder/targets/sql/model/sql_name.h"
#include "forwarder/targets/sql/model/sql_number.h"
#include "forwarder/time/time_parser.h"
#include "spool/base/ascii.h"
#include "spool/record/payload_field.h"

namespace holdfast {
namespace {

bool is_same_decimal(std::string_view sent, std::string_view stored, std::optional<int> scale) {
  constexpr std::int64_t kMostDigits = 2000;
  auto ours = parse_sql_number(sent), theirs = parse_sql_number(stored);
  if (!ours || !theirs || (!theirs->digits.empty() && sent.starts_with('-') != stored.starts_with('-'))) return false;
  if (!scale) return ours == theirs;
  ours->exponent += *scale;
  theirs->exponent += *scale;
  return std::max(whole_digits(*ours), whole_digits(*theirs)) <= kMostDigits &&
         rounded_digits(*ours) == rounded_digits(*theirs);
}

std::optional<double> parse_sql_double(std::string_view text) {
  if (text.starts_with('+')) text.remove_prefix(1);
  double value = 0;
  const char* const end = text.data() + text.size();
  const auto parsed = std::from_chars(text.data(), end, value);
  return parsed.ec == std::errc() && parsed.ptr == end ? std::optional(value) : std::nullopt;
}

bool is_single_float(const SqlDialect& dialect, const SqlType& type) {
  const std::string_view name = type.name;
  return name == "real" || name == "binary_float" || (name == "float" && dialect.traits().has_short_float);
}

// Of the fraction of a second.
int second_digits(const SqlDialect& dialect, const SqlType& type) {
  const int usual = type.name == "date" ? 0 : dialect.traits().default_second_digits;
  const std::size_t open = type.declaration.find('(');
  if (open == std::string::npos) return usual;
  return parse_decimal<int>(std::string_view(type.declaration).substr(open + 1, 1)).value_or(usual);
}

// Whether the column would show the number as it is written. "+491702", "007" and "1.10" may be names. Only a string
// can have such a form, because a JSON number arrives as a plain decimal.
bool keeps_number_form(const SqlType& type, std::string_view given) {
  const bool is_negative = given.starts_with('-');
  given.remove_prefix(is_negative ? 1 : 0);
  const auto is_plain = [](char c) { return c == '.' || (c >= '0' && c <= '9'); };
  if (given.empty() || given.front() == '.' || given.back() == '.' || !std::ranges::all_of(given, is_plain))
    return false;
  if (given.front() == '0' && (given.size() > 1 ? given[1] != '.' : is_negative)) return false;
  const std::size_t point = given.back() == '0' ? given.find('.') : std::string_view::npos;
  if (point == std::string_view::npos) return true;
  const int decimals = static_cast<int>(given.size() - point - 1);
  return (type.name == "numeric" || type.name == "decimal") && type.scale.value_or(decimals) == decimals;
}

bool keeps_whole_number(const SqlDialect& dialect, const SqlType& type, std::string_view given) {
  if (!keeps_number_form(type, given)) return !parse_sql_number(sql_trimmed(given));  // NaN or Infinity
  const std::string_view declaration = type.declaration;
  if ((declaration == "double precision" || declaration == "double") && is_short_decimal(given)) return true;
  const auto number = parse_sql_number(given);
  if (!number) return false;
  if (type.kind == SqlType::Kind::decimal) return !type.scale || fits_scale(*number, *type.scale);
  if (declaration.find(',') != std::string::npos && number->exponent < 0) return false;  // MySQL's DOUBLE(6,2)
  return is_single_float(dialect, type) ? fits_float(*number) : fits_double(*number);
}

// A driver may print only 15 digits of a double.
bool is_same_floating(const SqlDialect& dialect, const SqlType& type, std::string_view sent, std::string_view stored) {
  const auto ours = parse_sql_double(sent), theirs = parse_sql_double(stored);
  if (!ours || !theirs) return false;
  if (const std::size_t comma = type.declaration.find(','); comma != std::string::npos) {  // MySQL's DOUBLE(6,2)
    std::string_view rest = std::string_view(type.declaration).substr(comma + 1);
    const int scale = parse_decimal<int>(take_until(rest, ")")).value_or(0);
    if (std::abs(*ours - *theirs) <= 0.5001 * std::pow(10.0, -scale)) return true;
  }
  if (!is_single_float(dialect, type))
    return *ours == *theirs || parse_sql_double(fmt::format("{:.15g}", *ours)) == theirs;
  if (std::max(std::abs(*ours), std::abs(*theirs)) > std::numeric_limits<float>::max()) return false;
  return static_cast<float>(*ours) == static_cast<float>(*theirs);
}

// A server rounds or cuts the fraction of a second to the column's precision.
bool is_same_time(const SqlDialect& dialect, const SqlType& type, std::string_view sent, std::string_view stored) {
  constexpr std::size_t kFractionDigits = 9;
  const auto ours = parse_written_time(sent), theirs = parse_written_time(stored);
  if (!ours || !theirs || !ours->zone.empty() || ours->before_christ != theirs->before_christ) return false;
  const auto split = [](const WrittenTime& written) {
    const WrittenTimeOfDay time = written.time.value_or(WrittenTimeOfDay());
    std::string fraction(time.fraction);
    fraction.resize(kFractionDigits, '0');
    return std::pair(written.date.value_or(std::chrono::sys_days()) + time.seconds -
                         written.offset.value_or(std::chrono::seconds(0)),
                     Nanoseconds(parse_decimal<std::int64_t>(fraction).value_or(0)));
  };
  const auto [our_second, our_fraction] = split(*ours);
  const auto [their_second, their_fraction] = split(*theirs);
  if (std::chrono::abs(our_second - their_second) > std::chrono::seconds(1)) return false;
  Nanoseconds step = std::chrono::seconds(1);
  for (int digits = second_digits(dialect, type); digits > 0; --digits) step /= 10;
  return std::chrono::abs(our_second - their_second + our_fraction - their_fraction) < step;
}

// The members by their names, or the elements by their indexes.
std::map<std::string, std::string_view> json_members(const JsonValue& value) {
  std::map<std::string, std::string_view> members;
  const std::vector<std::string_view> parts = json_elements(value.text);
  for (std::size_t at = 0; at < parts.size(); ++at) {
    const auto name = value.type == JsonType::object ? read_json_value(parts[at++]) : Reason::none;
    const auto* text = std::get_if<JsonValue>(&name);
    members.insert_or_assign(text != nullptr ? text->text : std::to_string(at), parts.at(at));
  }
  return members;
}

bool is_same_json(std::string_view sent, std::string_view stored) {
  if (sent == stored) return true;
  const auto one = read_json_value(sent), other = read_json_value(stored);
  const auto *ours = std::get_if<JsonValue>(&one), *theirs = std::get_if<JsonValue>(&other);
  if (ours == nullptr || theirs == nullptr || ours->type != theirs->type) return false;
  if (ours->type != JsonType::object && ours->type != JsonType::array) return ours->text == theirs->text;
  return std::ranges::equal(json_members(*ours), json_members(*theirs), [](const auto& a, const auto& b) {
    return a.first == b.first && is_same_json(a.second, b.second);
  });
}

bool is_same_text(const SqlType& type, std::string_view sent, std::string_view stored) {
  const bool is_padded = type.name == "char" || type.name == "nchar" || type.name == "bpchar" ||
                         (type.name == "character" && type.declaration.find("varying") == std::string::npos);
  return is_padded && trim_ends(sent, " ") == trim_ends(stored, " ");
}

// MySQL returns the bytes of the column's width.
std::string_view without_leading_nuls(std::string_view bytes) {
  return bytes.substr(std::min(bytes.find_first_not_of('\0'), bytes.size()));
}

// One spelling for each value of MariaDB's ENUM, SET, UUID and INET6.
std::string canonical_spelling(const SqlType& type, std::string_view written) {
  std::string text = in_lower_case(written.substr(0, written.find_last_not_of(' ') + 1));
  if (type.name == "uuid") std::erase(text, '-');
  std::array<std::uint8_t, sizeof(in6_addr)> address{};
  if (type.name == "inet6" && ::inet_pton(AF_INET6, text.c_str(), address.data()) == 1) return to_hex(address);
  if (type.name != "set") return text;
  std::set<std::string> members;
  for (std::string_view rest = text; !rest.empty();) members.emplace(take_until(rest, ","));
  return join_each(members, ",");
}

}  // namespace

bool is_part_of_effect_key(const SqlTable& table, const SqlColumn& column) {
  if (column.source != ColumnSource::field) return false;
  const EffectKey rule = table.effect_key.value_or(EffectKey());
  return (rule && rule->field == column.field) || std::ranges::any_of(table.effect_parts, [&](const SqlColumn& part) {
           return part.source == ColumnSource::field && part.field == column.field;
         });
}

std::string compared_expression(const SqlDialect& dialect, const SqlColumn& column, const SqlType& type) {
  std::string name = quoted(dialect, column.name);
  if (type.name == "float" && dialect.traits().has_short_float) return name + " + 0e0";  // a double, with all digits
  if (type.kind != SqlType::Kind::binary || type.bound_last) return name;
  return dialect.hexadecimal(name, false);
}

bool is_stored_as(const SqlDialect& dialect, const SqlType& type, const SqlValue& sent, const SqlCell& stored) {
  const std::string_view text = as_text(sent.view());
  if (!stored) return sent.form == SqlValue::Form::null || (text.empty() && dialect.traits().reads_payload_as_is);
  if (sent.form == SqlValue::Form::null) return false;
  if (type.kind == SqlType::Kind::binary && !type.bound_last) return *stored == to_hex(sent.view());
  if (text == *stored) return true;
  if (type.holds_json()) return is_same_json(text, *stored);
  if (type.holds_time()) return is_same_time(dialect, type, text, *stored);
  if (type.kind == SqlType::Kind::decimal) return is_same_decimal(text, *stored, type.scale);
  if (type.kind == SqlType::Kind::floating) return is_same_floating(dialect, type, text, *stored);
  if (type.kind == SqlType::Kind::text) return is_same_text(type, text, *stored);
  if (sent.form == SqlValue::Form::bytes) return without_leading_nuls(text) == without_leading_nuls(*stored);
  return !dialect.traits().casts_to_column_types && canonical_spelling(type, text) == canonical_spelling(type, *stored);
}

bool keeps_whole_value(const SqlDialect& dialect, const SqlColumn& column, const SqlType& type, std::string_view given,
                       std::string_view sent) {
  using enum SqlType::Kind;
  if (type.kind == decimal || type.kind == floating) return keeps_whole_number(dialect, type, given);
  if (type.kind == text || type.kind == binary) return !sent.empty() || !dialect.traits().reads_payload_as_is;
  // Other types may round, like `interval` and `real[]`.
  if (type.kind == other) return type.name == "boolean" || type.name == "uuid" || type.declaration == "text[]";
  if (type.kind != timestamp && type.kind != time)
    return !column.allow_rounding && (type.kind != json || !has_repeated_key(sent));
  const std::size_t point = sent.find('.');
  if (point == std::string_view::npos) return true;
  const std::string_view fraction = sent.substr(point + 1, sent.find_first_not_of("0123456789", point + 1) - point - 1);
  return std::cmp_less_equal(fraction.find_last_not_of('0') + 1, second_digits(dialect, type));
}

}  // namespace holdfast
