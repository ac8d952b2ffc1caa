// Decides whether a numeric column keeps all digits of a number that is given as text. Pure.
#pragma once

#include <cstdint>
#include <optional>
#include <string>
#include <string_view>

namespace holdfast {

// The magnitude of a number: digits * 10^exponent. `digits` has no leading or trailing zero, and is empty for 0.
struct SqlNumber {
  std::string digits;
  std::int64_t exponent = 0;
  bool operator==(const SqlNumber&) const = default;
};

// Accepts a sign, a decimal point and an exponent, but no white space.
std::optional<SqlNumber> parse_sql_number(std::string_view text);

// Whether the text is a plain decimal like "-21.5" of at most 15 characters, all of whose digits a double keeps.
bool is_short_decimal(std::string_view text);

// The number of digits before the point; zero or less for a magnitude below 1.
std::int64_t whole_digits(const SqlNumber& number);
// The digits of the magnitude times 10^shift, without its fraction. The caller bounds whole_digits().
std::string truncated_digits(const SqlNumber& number, int shift = 0);
// The digits of the nearest integer; a half is rounded up. The caller bounds whole_digits().
std::string rounded_digits(const SqlNumber& number);

bool fits_scale(const SqlNumber& number, int scale);
// True if the nearest double prints as the same digits.
bool fits_double(const SqlNumber& number);
bool fits_float(const SqlNumber& number);
// True if every number of a JSON text is a 64-bit integer or fits a double, which is how Oracle MySQL stores them.
bool json_numbers_fit(std::string_view json);

}  // namespace holdfast
