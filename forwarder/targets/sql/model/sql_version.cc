#include "forwarder/targets/sql/model/sql_version.h"

#include <tuple>

#include "forwarder/targets/sql/model/sql_number.h"
#include "forwarder/targets/sql/model/sql_time.h"

namespace holdfast {
namespace {

// Ordered by the position of the first digit, then by the digits.
auto magnitude_of(const SqlNumber& number) {
  return std::tuple(!number.digits.empty(), whole_digits(number), std::string_view(number.digits));
}

std::optional<bool> number_at_least(std::string_view sent, std::string_view held) {
  const auto a = parse_sql_number(sent), b = parse_sql_number(held);
  if (!a || !b) return std::nullopt;
  const bool a_negative = sent.starts_with('-') && !a->digits.empty();
  const bool b_negative = held.starts_with('-') && !b->digits.empty();
  if (a_negative != b_negative) return b_negative;
  return a_negative ? magnitude_of(*a) <= magnitude_of(*b) : magnitude_of(*a) >= magnitude_of(*b);
}

// In UTC, as text that sorts by time.
std::optional<std::string> sortable_time(std::string_view text) {
  constexpr std::string_view kShortest = "2026-01-02T03:04:05Z";
  if (text.size() < kShortest.size() || text[kShortest.find('T')] != 'T') return std::nullopt;
  SqlType type;
  type.kind = SqlType::Kind::timestamp;
  return sql_time_text(type, false, text);
}

}  // namespace

bool version_at_least(const SqlValue& sent, std::string_view held) {
  if (sent.form == SqlValue::Form::null) return false;
  const std::string_view text = as_text(sent.view());
  if (const auto by_number = number_at_least(text, held)) return *by_number;
  const auto a = sortable_time(text), b = sortable_time(held);
  return a && b && *a != *b ? *a > *b : text >= held;
}

}  // namespace holdfast
