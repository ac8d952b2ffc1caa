#include "forwarder/time/time_format.h"

#include <fmt/format.h>

#include <algorithm>
#include <array>
#include <chrono>
#include <cstdlib>
#include <ctime>

namespace holdfast {
namespace {

constexpr std::size_t kMaxTimeFormatBytes = 200;

bool is_numeric_conversion(char letter) {
  return std::string_view("YymdjHIMS").find(letter) != std::string_view::npos;
}

// What a conversion stands for. Empty if it is a basic one.
std::string_view expanded_conversion(char letter) {
  constexpr std::string_view kLetters = "FDxTXRrcekl";
  constexpr std::array<std::string_view, kLetters.size()> kMeanings{
      "%Y-%m-%d",    "%m/%d/%y",       "%m/%d/%y", "%H:%M:%S", "%H:%M:%S", "%H:%M",
      "%I:%M:%S %p", "%a %b %d %T %Y", "%d",       "%H",       "%I"};
  const std::size_t at = kLetters.find(letter);
  return at == std::string_view::npos ? "" : kMeanings.at(at);
}

// strptime accepts February 31, and takes 26 for a year.
std::optional<std::chrono::year_month_day> checked_day(const std::tm& fields, bool by_day_of_year) {
  const std::chrono::year year(fields.tm_year + 1900);
  std::chrono::year_month_day day = year / (fields.tm_mon + 1) / fields.tm_mday;
  if (by_day_of_year) day = std::chrono::sys_days(year / 1 / 1) + std::chrono::days(fields.tm_yday);
  return day.ok() && day.year() == year && static_cast<int>(year) >= 1000 ? std::optional(day) : std::nullopt;
}

// Some loggers end a day at 24:00, which strptime refuses. Returns whether it has replaced that hour with 00.
bool replace_hour_24(std::string& text, const std::string& format) {
  const std::size_t conversion = format.find("%H");
  if (conversion == std::string::npos || text.find("24") == std::string::npos) return false;
  std::tm unused{};
  const char* hour = ::strptime(text.c_str(), format.substr(0, conversion).c_str(), &unused);
  if (hour == nullptr || !std::string_view(hour).starts_with("24")) return false;
  text.replace(static_cast<std::size_t>(hour - text.c_str()), 2, "00");
  return true;
}

}  // namespace

Result<TimeFormat> TimeFormat::parse(std::string_view text) {
  if (text.size() > kMaxTimeFormatBytes || text.find('\0') != std::string_view::npos)
    return Error{ErrorKind::invalid, "must be text of at most 200 bytes"};
  TimeFormat format;
  format.text_ = text;
  HOLDFAST_TRY(format.append(text));
  const bool has_day = format.has_any_of("j") || (format.has_any_of("d") && format.has_any_of("mbBh"));
  if (!format.has_any_of("Yy") || !has_day)
    return Error{ErrorKind::invalid, R"(needs a year, and a month and day or %j, like "%d.%m.%Y %H:%M")"};
  if (format.has_any_of("I") != format.has_any_of("p"))
    return Error{ErrorKind::invalid, "needs both %I and %p for a 12-hour clock, or %H alone"};
  return format;
}

Result<void> TimeFormat::append(std::string_view text) {
  const auto take = [&](std::string_view prefix) {
    const bool found = text.starts_with(prefix);
    if (found) text.remove_prefix(prefix.size());
    return found;
  };
  while (!text.empty()) {
    const bool after_seconds = seconds_end_ != 0 && seconds_end_ == format_.size();
    if (after_seconds && (take(".%f") || take(",%f"))) continue;  // as Python writes a fraction
    if (!take("%")) {
      if (after_seconds && text.find_first_of(".,") == 0) seconds_end_ = 0;
      format_ += text.front();
      text.remove_prefix(1);
      continue;
    }
    for (const std::string_view modifier : {"-", ":", "E*", "E4", "E", "O"}) take(modifier);
    const char letter = text.empty() ? ' ' : text.front();
    take({&letter, 1});
    if (const std::string_view expanded = expanded_conversion(letter); !expanded.empty()) {
      HOLDFAST_TRY(append(expanded));
      continue;
    }
    const bool numeric = is_numeric_conversion(letter);
    if (!numeric && std::string_view("aAbBhpznt%").find(letter) == std::string_view::npos)
      return Error{ErrorKind::invalid, "has an unsupported conversion; use %Y %y %m %b %d %j %a %H %I %p %M %S and %z"};
    if (numeric && has_any_of({&letter, 1}))
      return Error{ErrorKind::invalid, fmt::format("has %{} twice; %m is the month, and %M the minute", letter)};
    const char last = letters_.empty() ? ' ' : letters_.back();
    if (numeric && is_numeric_conversion(last) && format_.ends_with(std::string{'%', last}))
      touching_.push_back({'%', last, '%', letter});
    format_ += {'%', letter};
    letters_ += letter;
    if (letter == 'S') seconds_end_ = format_.size();
  }
  return {};
}

// Removes the fraction of the seconds, which strptime does not know, and returns it with a point.
std::string TimeFormat::take_fraction(std::string& text) const {
  std::tm unused{};
  const char* mark =
      seconds_end_ == 0 ? nullptr : ::strptime(text.c_str(), format_.substr(0, seconds_end_).c_str(), &unused);
  if (mark == nullptr || (*mark != '.' && *mark != ',')) return {};
  const auto at = static_cast<std::size_t>(mark - text.c_str());
  const std::size_t size = std::min(text.find_first_not_of("0123456789", at + 1), text.size()) - at;
  if (size == 1) return {};
  std::string fraction = '.' + text.substr(at + 1, size - 1);
  text.erase(at, size);
  return fraction;
}

std::optional<std::string> TimeFormat::read(std::string_view text) const {
  std::string whole(text);
  const bool ends_day = replace_hour_24(whole, format_);
  const std::string fraction = take_fraction(whole);
  std::tm fields{};
  if (::strptime(whole.c_str(), format_.c_str(), &fields) != whole.c_str() + whole.size()) return std::nullopt;
  auto day = checked_day(fields, has_any_of("j"));
  const long offset_minutes = std::labs(fields.tm_gmtoff) / 60;
  if (!day || fields.tm_sec > 60 || offset_minutes / 60 > 23) return std::nullopt;
  if (ends_day) {
    if (fields.tm_min != 0 || fields.tm_sec != 0 || fraction.find_first_not_of(".0") != std::string::npos)
      return std::nullopt;
    *day = std::chrono::sys_days(*day) + std::chrono::days(1);
  }
  // Numbers that touch need their zeros: for "%H%M", 130 could be 1:30 or 13:00.
  for (const std::string& pair : touching_) {
    std::array<char, 16> digits{};
    const std::size_t size = std::strftime(digits.data(), digits.size(), pair.c_str(), &fields);
    if (whole.find(digits.data(), 0, size) == std::string::npos) return std::nullopt;
  }
  std::string iso = fmt::format("{}-{:02}-{:02}T{:02}:{:02}:{:02}{}", static_cast<int>(day->year()),
                                static_cast<unsigned>(day->month()), static_cast<unsigned>(day->day()), fields.tm_hour,
                                fields.tm_min, fields.tm_sec, fraction);
  if (has_any_of("z"))
    iso += fmt::format("{}{:02}:{:02}", fields.tm_gmtoff < 0 ? '-' : '+', offset_minutes / 60, offset_minutes % 60);
  return iso;
}

}  // namespace holdfast
