#include "forwarder/targets/sql/model/sql_number.h"

#include <fmt/format.h>

#include <algorithm>
#include <cstdlib>
#include <limits>
#include <utility>

#include "crypto/text.h"

namespace holdfast {
namespace {

template <typename Floating>
bool fits_floating(const SqlNumber& number) {
  using Limits = std::numeric_limits<Floating>;
  constexpr std::int64_t kSafeExponent = Limits::max_exponent10 - Limits::digits10 - 3;
  constexpr std::size_t kMaxDigits = 767;  // of the exact value of any double
  const std::size_t count = number.digits.size();
  if (count <= Limits::digits10 && std::abs(number.exponent) <= kSafeExponent) return true;
  if (count > kMaxDigits) return false;
  const auto nearest = parse_decimal<Floating>(fmt::format("{}e{}", number.digits, number.exponent));
  if (!nearest) return false;
  return parse_sql_number(fmt::format("{}", *nearest)) == number ||
         parse_sql_number(fmt::format("{:.{}e}", *nearest, count - 1)) == number;
}

}  // namespace

bool fits_double(const SqlNumber& number) {
  return fits_floating<double>(number);
}

bool fits_float(const SqlNumber& number) {
  return fits_floating<float>(number);
}

std::optional<SqlNumber> parse_sql_number(std::string_view text) {
  SqlNumber number;
  if (text.starts_with('-') || text.starts_with('+')) text.remove_prefix(1);
  // find_first_of() would make a call for each character.
  if (const std::size_t mark = std::min(text.find('e'), text.find('E')); mark != std::string_view::npos) {
    std::string_view rest = text.substr(mark + 1);
    if (rest.starts_with('+')) rest.remove_prefix(1);
    const auto exponent = parse_decimal<std::int32_t>(rest);
    if (!exponent) return std::nullopt;
    number.exponent = *exponent;
    text = text.substr(0, mark);
  }
  if (text.empty() || text == ".") return std::nullopt;
  bool in_fraction = false;
  for (const char c : text) {
    if (c == '.' && !in_fraction) {
      in_fraction = true;
      continue;
    }
    if (c < '0' || c > '9') return std::nullopt;
    if (in_fraction) --number.exponent;
    if (c != '0' || !number.digits.empty()) number.digits.push_back(c);
  }
  for (; number.digits.ends_with('0'); ++number.exponent) number.digits.pop_back();
  if (number.digits.empty()) number.exponent = 0;
  return number;
}

bool is_short_decimal(std::string_view text) {
  if (text.empty() || text.size() > std::numeric_limits<double>::digits10) return false;
  bool has_point = false, ends_in_digit = false;
  for (const char& c : text) {
    ends_in_digit = c >= '0' && c <= '9';
    if (!ends_in_digit && (c == '.' ? std::exchange(has_point, true) : c != '-' || &c != text.data())) return false;
  }
  return ends_in_digit;
}

std::int64_t whole_digits(const SqlNumber& number) {
  return static_cast<std::int64_t>(number.digits.size()) + number.exponent;
}

std::string truncated_digits(const SqlNumber& number, int shift) {
  const std::int64_t count = whole_digits(number) + shift;
  if (number.digits.empty() || count <= 0) return "0";
  std::string digits = number.digits;
  digits.resize(static_cast<std::size_t>(count), '0');
  return digits;
}

std::string rounded_digits(const SqlNumber& number) {
  std::string digits = truncated_digits(number);
  if (truncated_digits(number, 1).back() < '5') return digits;
  for (std::size_t at = digits.size(); at > 0; --at) {
    char& digit = digits[at - 1];
    if (digit != '9') {
      ++digit;
      return digits;
    }
    digit = '0';
  }
  return '1' + digits;
}

bool fits_scale(const SqlNumber& number, int scale) {
  return number.digits.empty() || -number.exponent <= scale;
}

bool json_numbers_fit(std::string_view json) {
  bool in_string = false;
  for (std::size_t at = 0; at < json.size(); ++at) {
    const char c = json[at];
    if (c == '"') in_string = !in_string;
    if (c == '\\') ++at;
    if (in_string || (c != '-' && (c < '0' || c > '9'))) continue;
    const std::size_t end = std::min(json.find_first_not_of("0123456789+-.eE", at), json.size());
    const std::string_view text = json.substr(at, end - at);
    at = end - 1;
    if (parse_decimal<std::int64_t>(text) || parse_decimal<std::uint64_t>(text)) continue;
    const auto number = parse_sql_number(text);
    if (number && !fits_double(*number)) return false;
  }
  return true;
}

}  // namespace holdfast
