#include "appliance/intake/rows/csv_value.h"

#include <algorithm>
#include <array>
#include <cstring>

#include "appliance/intake/rows/date_text.h"
#include "crypto/text.h"
#include "forwarder/encoding/json_string.h"
#include "spool/base/ascii.h"
#include "spool/base/byte_scan.h"

namespace holdfast {
namespace {

using CsvNumberText = std::array<char, 128>;  // a longer cell is a string

constexpr std::size_t kMaxExactDigits = 15;  // of a double

// Most cells are numbers that JSON takes as they are, but for the mark. Returns its offset, or else the cell's size.
inline std::optional<std::size_t> find_mark_of_plain_number(std::string_view cell, char decimal) {
  const auto end_of_digits = [cell](std::size_t at) {
    while (at < cell.size() && cell[at] >= '0' && cell[at] <= '9') ++at;
    return at;
  };
  const std::size_t first = cell.starts_with('-') ? 1 : 0, mark = end_of_digits(first), digits = mark - first;
  if (digits == 0 || digits > kMaxExactDigits || (digits > 1 && cell[first] == '0')) return std::nullopt;
  if (mark == cell.size()) return mark;
  const bool has_fraction = cell[mark] == decimal && mark + 1 < cell.size() && end_of_digits(mark + 1) == cell.size();
  return has_fraction ? std::optional(mark) : std::nullopt;
}

// Each function consumes what it finds, and writes the part that JSON has.
struct NumberCopier {
  const char *in, *end;
  char* out;

  bool has_digit(std::ptrdiff_t at) const { return end - in > at && in[at] >= '0' && in[at] <= '9'; }
  bool skip(std::string_view text) {
    const bool found = in != end && *in == text.front() && std::string_view(in, end).starts_with(text);
    if (found) in += text.size();
    return found;
  }
  std::size_t digits() {
    const char* const first = in;
    while (has_digit(0)) *out++ = *in++;
    return static_cast<std::size_t>(in - first);
  }
};

// The groups after the first, which `in` has just copied. False if they are something other than thousands.
bool copy_digit_groups(NumberCopier& in, char decimal, CsvNumber& number) {
  const std::array<std::string_view, 6> separators{decimal == '.' ? "," : ".", "'", "’", "\u00a0", "\u202f", " "};
  const auto* const separator = std::ranges::find_if(separators, [&](std::string_view one) { return in.skip(one); });
  if (separator == separators.end()) return true;
  bool is_address = number.whole_digits < 3 || std::string_view(in.out - 3, 3) <= "255";  // like 192.168.178.100
  do {
    if (in.digits() != 3) return false;
    number.whole_digits += 3;
    is_address = is_address && std::string_view(in.out - 3, 3) <= "255";
  } while (in.skip(*separator));
  number.is_grouped = true;
  is_address = is_address && *separator == "." && (number.whole_digits + 2) / 3 == 4;
  return in.in != in.end || (*separator != " " && !is_address);  // "602 123 456" is a telephone number
}

// JSON allows none of +1, 07.5, .5 and 5.
std::optional<CsvNumber> copy_csv_number(std::string_view cell, char decimal, CsvNumberText& json) {
  constexpr unsigned kMaxExponent = 308;  // of a double; 12E4567 is a serial number
  if (cell.size() >= json.size()) return std::nullopt;
  NumberCopier in{cell.data(), cell.data() + cell.size(), json.data()};
  if (!in.has_digit(0) && !in.skip("+") && (in.skip("-") || in.skip("\u2212"))) *in.out++ = '-';
  CsvNumber number;
  for (; in.has_digit(1) && *in.in == '0'; ++in.in) number.has_leading_zero = true;
  const bool may_be_grouped = !number.has_leading_zero && in.has_digit(0) && *in.in != '0';
  number.whole_digits = in.digits();
  if (in.in != in.end && *in.in != decimal && may_be_grouped && number.whole_digits <= 3) {
    NumberCopier groups = in;  // so that `in` stays in registers
    if (!copy_digit_groups(groups, decimal, number)) return std::nullopt;
    in = groups;
  }
  number.has_mark = in.skip({&decimal, 1});
  if (number.has_mark && in.has_digit(0)) {
    if (number.whole_digits == 0) *in.out++ = '0';
    *in.out++ = '.';
    in.digits();
  } else if (number.whole_digits == 0) {
    return std::nullopt;
  }
  if (const std::string_view exponent(in.in, in.end); !exponent.empty()) {
    if (!in.skip("e") && !in.skip("E")) return std::nullopt;
    if (!in.skip("+")) in.skip("-");
    if (parse_decimal<unsigned>({in.in, in.end}).value_or(kMaxExponent + 1) > kMaxExponent) return std::nullopt;
    in.out = std::ranges::copy(exponent, in.out).out;
  }
  number.size = static_cast<std::size_t>(in.out - json.data());
  return number;
}

// As a number, it would lose its zeros, or its last digits in a reader that uses doubles. "09" is an hour or a month.
bool is_numeric_identifier(const CsvNumber& number, std::string_view cell, CsvNumberStyle style) {
  const bool keeps_zeros = number.has_leading_zero && !style.is_padded && cell.front() == '0' && cell.size() > 2;
  return !number.has_mark && (number.whole_digits > kMaxExactDigits || keeps_zeros);
}

// Like "64,128,255", given that it is a number with thousands.
bool may_be_colour(std::string_view cell) {
  const auto is_level = [](std::string_view group) { return group >= "100" && group <= "255"; };
  const std::size_t comma = cell.find(',');
  return comma <= 3 && cell.size() == comma + 8 && cell[comma + 4] == ',' &&
         parse_decimal<unsigned>(cell.substr(0, comma)).value_or(256) <= 255 && is_level(cell.substr(comma + 1, 3)) &&
         is_level(cell.substr(comma + 5));
}

// Like "0,0,0", given that it is no number.
bool is_list_of_integers(std::string_view cell) {
  return cell.find_first_not_of("0123456789,") == std::string_view::npos && cell.find(',') < cell.rfind(',');
}

// "101,102" may be a list, and 52.520 a latitude among decimal commas. Beside "21,5", "1,125" may be a fraction.
bool has_doubtful_groups(const CsvNumber& number, std::string_view cell, char decimal, CsvColumn& column,
                         std::span<const CsvColumn> all) {
  const char other = decimal == '.' ? ',' : '.';
  if (!number.is_grouped || cell.find(other) == std::string_view::npos) return false;
  column.add(cell);
  if (number.has_mark) return false;
  const auto has_decimal_comma = [](const CsvColumn& one) { return one.comma.has_fraction; };
  return !column.is_grouped_by(other) ||
         (other == ',' && !column.comma.has_groups && std::ranges::any_of(all, has_decimal_comma));
}

}  // namespace

std::optional<CsvNumber> parse_csv_number(std::string_view cell, char decimal) {
  CsvNumberText json;
  return copy_csv_number(cell, decimal, json);
}

bool is_csv_measurement(std::string_view cell) {
  return find_mark_of_plain_number(cell, '.') || parse_csv_number(cell, '.') ||
         (!cell.ends_with(',') && parse_csv_number(cell, ',')) || begins_with_date_or_time(cell);
}

bool is_csv_nan(std::string_view cell) {
  if (cell.starts_with('-')) cell.remove_prefix(1);
  return equal_ignoring_case(cell, "nan") || cell == "1.#QNAN" || cell == "1.#IND";
}

char CsvColumn::add(std::string_view cell) {
  const bool is_marked = any_byte(cell, [](std::uint8_t c) { return c == '.' || c == ','; });
  const auto by_point = parse_csv_number(cell, '.'), by_comma = is_marked ? parse_csv_number(cell, ',') : std::nullopt;
  if (is_marked && !by_point && is_list_of_integers(cell)) comma.has_fraction = true;
  if ((!by_point && !by_comma) || cell.ends_with('.') || cell.ends_with(',') || may_be_colour(cell)) return 0;
  const bool is_point = by_point && (by_point->has_mark || !by_comma);
  const CsvNumber number = (is_point ? by_point : by_comma).value_or(CsvNumber());
  Signs &own = is_point ? point : comma, &other = is_point ? comma : point;
  if (by_point && by_comma) {
    own.has_either = true;
    if (number.whole_digits == 1) own.has_low_either = true;
    return 0;
  }
  if (number.whole_digits == 3 && cell.front() > '0') has_hundreds = true;
  if (!is_marked) return 0;
  if (number.has_mark) own.has_fraction = true;
  if (cell.find(is_point ? ',' : '.') != std::string_view::npos && (number.has_mark || number.whole_digits % 3 != 0))
    other.has_groups = true;  // unlike the list 101,102,103
  return is_point ? '.' : ',';
}

bool CsvColumn::is_grouped_by(char mark) const {
  const Signs& seen = signs(mark);
  return !seen.has_fraction && (seen.has_groups || (has_hundreds && seen.has_low_either));
}

void CsvObjects::set_names(std::span<const std::string> names) {
  members_.clear();
  for (const std::string& name : names)
    members_.push_back((members_.empty() ? '{' : ',') + json_quoted(name, JsonEscapes::shortest) + ':');
}

Bytes CsvObjects::of(std::span<const std::string_view> cells, CsvNumberStyle style,
                     std::span<const std::string> missing, std::span<CsvColumn> seen) {
  std::size_t size = 0;
  const auto append = [&](std::string_view part) {  // inlined, unlike that of std::string
    if (size + part.size() > json_.size()) json_.resize(2 * (size + part.size()));
    std::memcpy(json_.data() + size, part.data(), part.size());
    size += part.size();
  };
  constexpr std::string_view kQuote = "\"";
  CsvNumberText text;
  const std::string_view* next = cells.data();
  CsvColumn* next_column = seen.data();
  for (const std::string& member : members_) {
    CsvColumn& column = *next_column++;
    append(member);
    const std::string_view cell = next == cells.data() + cells.size() ? std::string_view() : *next++;
    const bool is_missing = cell.empty() || (!missing.empty() && std::ranges::find(missing, cell) != missing.end());
    if (const auto mark = is_missing ? std::nullopt : find_mark_of_plain_number(cell, style.decimal)) {
      append(cell);
      if (*mark < cell.size()) json_[size - cell.size() + *mark] = '.';
      if (*mark == 3 && cell.front() != '-') column.has_hundreds = true;
    } else if (is_missing || is_csv_nan(cell)) {
      append("null");
    } else if (const auto number = copy_csv_number(cell, style.decimal, text);
               number && !is_numeric_identifier(*number, cell, style) &&
               !has_doubtful_groups(*number, cell, style.decimal, column, seen)) {
      append({text.data(), number->size});
    } else if (any_byte(cell, [](std::uint8_t c) { return c == '"' || c == '\\' || c < ' '; })) {
      append(json_quoted(cell, JsonEscapes::shortest));
    } else {
      // A fraction with the other mark ends the grouping.
      if (column.has_hundreds || cell.find(',') != std::string_view::npos) column.add(cell);
      for (const std::string_view part : {kQuote, cell, kQuote}) append(part);
    }
  }
  append("}");
  const ByteView bytes = as_bytes(json_).first(size);
  return {bytes.begin(), bytes.end()};
}

}  // namespace holdfast
