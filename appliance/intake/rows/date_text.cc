#include "appliance/intake/rows/date_text.h"

#include <algorithm>
#include <array>
#include <cstdint>
#include <span>
#include <string>

#include "spool/base/ascii.h"

namespace holdfast {
namespace {

constexpr auto kDateTextMonths =
    std::to_array<std::string_view>({"january", "february", "march", "april", "may", "june", "july", "august",
                                     "september", "october", "november", "december"});
// German, French, Spanish, Italian, Portuguese and Dutch. A '?' is a letter outside ASCII, in any encoding.
constexpr std::string_view kDateTextOtherMonths =
    " j?nner m?rz mrz mai juni juli oktober dezember"
    " janvier f?vrier mars avril juin juillet ao?t septembre octobre novembre d?cembre"
    " enero febrero marzo abril mayo junio julio agosto septiembre octubre noviembre diciembre"
    " gennaio febbraio aprile maggio giugno luglio settembre ottobre dicembre"
    " janeiro fevereiro mar?o maio junho julho setembro outubro novembro dezembro"
    " januari februari maart mrt mei augustus";
constexpr auto kDateTextWeekdays =
    std::to_array<std::string_view>({"monday", "tuesday", "wednesday", "thursday", "friday", "saturday", "sunday"});

constexpr std::size_t kBytesSearchedForDates = 256;

enum class DateMatch : std::uint8_t { none, shape, valid };

struct DateDigits {
  std::string_view text;

  bool has_size(std::size_t least, std::size_t most) const { return text.size() >= least && text.size() <= most; }
  DateDigits part(std::size_t at, std::size_t size) const { return {text.substr(std::min(at, text.size()), size)}; }
  bool is_between(int least, int most) const {
    if (!has_size(1, 2)) return false;
    const int value = (text.size() == 2 ? 10 * (text.front() - '0') : 0) + (text.back() - '0');
    return value >= least && value <= most;
  }
  bool is_day() const { return is_between(1, 31); }
  bool is_month() const { return is_between(1, 12); }
  bool is_hour() const { return is_between(0, 24); }
  bool is_minute() const { return text.size() == 2 && is_between(0, 60); }
  // A clock that is not set begins in 1970 or 2000 after each power loss, and so repeats its times.
  bool is_year() const {
    return (text.size() == 2 || (text.size() == 4 && text.starts_with("20"))) && !text.ends_with("00");
  }
  bool is_compact_date() const {
    return text.size() == 8 && part(0, 4).is_year() && part(4, 2).is_month() && part(6, 2).is_day();
  }
  bool is_compact_time() const {
    return (text.size() == 4 || text.size() == 6) && part(0, 2).is_hour() && part(2, 2).is_minute();
  }
  // Seconds to nanoseconds. A wider range would include the barcodes that shops assign, which begin with 2.
  bool is_unix_time() const { return has_size(10, 19) && text.size() % 3 == 1 && part(0, 2).is_between(15, 19); }
};

// Each function consumes what it has examined, so a caller tries each alternative on a copy.
struct DateScanner {
  std::string_view rest;

  static bool is_digit(char c) { return c >= '0' && c <= '9'; }
  static bool is_letter(char c) { return ascii_lower(c) >= 'a' && ascii_lower(c) <= 'z'; }
  static bool is_one_of(char c, std::string_view set) { return std::ranges::find(set, c) != set.end(); }

  char peek(std::size_t at = 0) const { return at < rest.size() ? rest[at] : '\0'; }
  std::string_view run_of(auto belongs) {
    std::size_t size = 0;
    while (size < rest.size() && belongs(rest[size])) ++size;
    const std::string_view run = rest.substr(0, size);
    rest.remove_prefix(size);
    return run;
  }
  DateDigits digits() { return {run_of(is_digit)}; }
  // The character, or NUL.
  char take(std::string_view set) {
    const char c = peek();
    if (!is_one_of(c, set)) return '\0';
    rest.remove_prefix(1);
    return c;
  }
  bool skip(std::string_view set) {
    return !run_of([set](char c) { return is_one_of(c, set); }).empty();
  }
  bool name(std::span<const std::string_view> names) {
    const std::string_view word = run_of(is_letter);
    return word.size() >= 3 && std::ranges::any_of(names, [word](std::string_view one) {
             return equal_ignoring_case(one.substr(0, word.size()), word);
           });
  }

  // "10:00" or "10:00:00", but no valid one in a MAC address.
  DateMatch time() {
    const DateDigits hour = digits();
    if (!hour.has_size(1, 2) || !take(":")) return DateMatch::none;
    const DateDigits minute = digits();
    if (!minute.has_size(2, 2)) return DateMatch::none;
    const bool is_address = peek() == ':' && peek(3) == ':' && peek(6) == ':';
    return hour.is_hour() && minute.is_minute() && !is_address ? DateMatch::valid : DateMatch::shape;
  }

  // Directly after a date, also "T1000", "_100000", " 10.00.00" and ":10:00".
  bool attached_time() {
    const char joint = take("T_ -:");
    if (joint == '\0') return false;
    if (DateScanner(*this).time() == DateMatch::valid) return true;
    const DateDigits first = digits();
    if (first.is_compact_time()) return joint != ' ' || first.has_size(6, 6);
    return first.is_hour() && take(".-") && digits().is_minute() && take(".-") && digits().is_minute();
  }

  // "Mar 2, 2026", "Mar-02-2026", or "Mar  2" before a time, as syslog writes it.
  DateMatch date_from_month() {
    if (!name(kDateTextMonths)) return DateMatch::none;
    const bool has_space = skip(" ");
    if (!has_space && !take("-/")) return DateMatch::none;
    const DateDigits day = digits();
    if (!day.has_size(1, 2) || rest.empty()) return DateMatch::none;
    skip(has_space ? ", " : "-/");
    if (day.is_day() && (DateScanner(*this).time() == DateMatch::valid || digits().is_year())) return DateMatch::valid;
    return has_space ? DateMatch::shape : DateMatch::none;
  }

  // Three parts in any usual order. Versions like "1.2.10", IP addresses and values like "1 2 30" are not valid.
  DateMatch date() {
    if (!is_digit(peek())) return date_from_month();
    const DateDigits first = digits();
    if (first.is_compact_date() && peek() != '.') return DateMatch::valid;
    const char mark = take("-/. ");
    if (!first.has_size(1, 4) || mark == '\0') return DateMatch::none;
    const DateDigits second = digits();
    const bool is_named = second.text.empty() && name(kDateTextMonths);
    if ((!is_named && !second.has_size(1, 2)) || !take({&mark, 1})) return DateMatch::none;
    const DateDigits third = digits();
    if (!third.has_size(1, 4)) return DateMatch::none;
    const bool has_century = first.has_size(4, 4) || third.has_size(4, 4);
    const bool is_padded = first.has_size(2, 2) && second.has_size(2, 2) && peek() != mark;
    if (!is_named && (mark == ' ' || (mark != '/' && !has_century && !is_padded))) return DateMatch::shape;
    const bool has_month = is_named || second.is_month();
    const bool is_valid = (first.is_year() && has_month && third.is_day()) ||
                          (third.is_year() && ((first.is_day() && has_month) || (first.is_month() && second.is_day())));
    return is_valid ? DateMatch::valid : DateMatch::shape;
  }

  bool month_in_any_language() {
    const std::string_view word = run_of([](char c) { return is_letter(c) || static_cast<unsigned char>(c) > 0x7f; });
    if (word.size() < 3) return false;
    std::string folded = " ";
    for (const char c : word) {
      if (is_letter(c) || folded.back() != '?') folded += is_letter(c) ? ascii_lower(c) : '?';
    }
    return DateScanner{word}.name(kDateTextMonths) ||
           (folded.size() > 3 && kDateTextOtherMonths.find(folded) != std::string_view::npos);
  }
  bool take_either(std::string_view one, std::string_view other) {
    if (!rest.starts_with(one) && !rest.starts_with(other)) return false;
    rest.remove_prefix(rest.starts_with(one) ? one.size() : other.size());
    return true;
  }

  // "02. Mär 2026", "02MAR2026" or "2026年3月2日". The year has four digits, unlike in "2 set 12".
  bool date_with_words() {
    const DateDigits first = digits();
    if (first.is_year() && take_either("年", "년")) {
      skip(" ");
      if (!digits().is_month() || !take_either("月", "월")) return false;
      skip(" ");
      return digits().is_day() && take_either("日", "일");
    }
    skip("-/. ");
    if (!first.is_day() || !month_in_any_language()) return false;
    skip("-/. ");
    const DateDigits year = digits();
    return year.has_size(4, 4) && year.is_year();
  }

  bool valid_date() {
    const std::string_view start = rest;
    if (date() == DateMatch::valid) return true;
    rest = start;
    return date_with_words();
  }

  // The digits of "20260302100000" or of a Unix time. Empty for an identifier like "1772359200-A".
  DateDigits long_number() {
    const DateDigits all = digits();
    return all.has_size(10, 19) && !is_letter(peek()) && peek() != '-' ? all : DateDigits();
  }
};

}  // namespace

DateText find_date_text(std::string_view row_text) {
  const auto time_at = [](DateScanner in) {
    in.take("T_ ");
    return in.run_of([](char c) { return DateScanner::is_digit(c) || c == ':' || c == '.' || c == '-'; });
  };
  DateText found;
  for (DateScanner in{row_text}; !in.rest.empty() && row_text.size() - in.rest.size() < kBytesSearchedForDates;) {
    const DateDigits number = DateScanner(in).long_number();
    if (number.part(0, 8).is_compact_date() && number.part(8, 6).is_compact_time())
      return {number.text.substr(0, 8), number.text.substr(8), {}};
    if (found.number.empty() && number.is_unix_time()) found.number = number.text;
    if (DateScanner end = in; end.valid_date()) {
      const bool has_time = DateScanner(end).attached_time();
      if (has_time || found.date.empty()) found.date = in.rest.substr(0, in.rest.size() - end.rest.size());
      if (has_time) found.time = time_at(end);
    }
    if (found.time.empty() && DateScanner(in).time() == DateMatch::valid) found.time = time_at(in);
    if (!found.date.empty() && !found.time.empty()) break;
    // Nothing is sought inside a field like "SN-1772359200", "0.1772359200" or "GMT+01:00".
    const auto is_in_field = [](char c) {
      return DateScanner::is_digit(c) || DateScanner::is_letter(c) || DateScanner::is_one_of(c, ".:+-/_");
    };
    in.run_of(is_in_field);
    in.run_of([&](char c) { return c == ':' || !is_in_field(c); });
  }
  found.lacks_year =
      !found.date.empty() && DateScanner::is_letter(found.date.front()) && !DateScanner::is_digit(found.date.back());
  return found;
}

bool has_date_and_time(std::string_view row_text) {
  const DateText found = find_date_text(row_text);
  return !found.date.empty() && !found.time.empty();
}

bool may_have_time_of_day(std::string_view row_text) {
  constexpr int kDigitsOfADate = 8;
  int digits = 0;
  for (const char c : row_text.substr(0, kBytesSearchedForDates)) {
    if (c == ':' && digits > 0) return true;
    digits = DateScanner::is_digit(c) ? digits + 1 : 0;
    if (digits == kDigitsOfADate) return true;
  }
  return false;
}

bool begins_with_date_or_time(std::string_view cell) {
  const auto begins = [](DateScanner in) {
    return DateScanner(in).time() != DateMatch::none || in.date() != DateMatch::none;
  };
  DateScanner in{cell};
  // "20260302_level" is a name.
  if (DateScanner name = in; name.digits().has_size(8, 8))
    return DateScanner(name).attached_time() || (name.take("T ") && name.digits().has_size(2, 6));
  if (begins(in)) return true;
  const bool has_prefix = in.take("[#") || (in.name(kDateTextWeekdays) && in.skip(", "));
  return has_prefix && begins(in) && has_date_and_time(cell);
}

}  // namespace holdfast
