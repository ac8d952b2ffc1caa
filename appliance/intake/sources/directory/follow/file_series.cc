#include "appliance/intake/sources/directory/follow/file_series.h"

#include <algorithm>
#include <array>
#include <chrono>
#include <string_view>

#include "appliance/intake/rows/date_text.h"
#include "spool/base/ascii.h"
#include "spool/base/clock.h"
#include "spool/fs/path.h"

namespace holdfast {
namespace {

constexpr int kDigitsOfASerialName = 3, kDigitsOfADayOfTheYear = 3, kDigitsOfADate = 4;

auto count_path_digits(std::string_view text) {
  return std::ranges::count_if(text, [](char c) { return c >= '0' && c <= '9'; });
}

// `word` is in lower case, and may be abbreviated.
bool is_calendar_word(const std::string& word) {
  constexpr std::string_view kWords =
      " day week month monday tuesday wednesday thursday friday saturday sunday"
      " montag dienstag mittwoch donnerstag freitag samstag sonntag lundi mardi mercredi jeudi vendredi samedi dimanche"
      " lunes martes miercoles miércoles jueves viernes sabado sábado domingo";
  return word.size() >= 2 &&
         (kWords.find(' ' + word) != std::string_view::npos || has_date_and_time("1 " + word + " 2026 10:00"));
}

// "Mar" or "week9".
bool is_calendar_name(std::string_view name) {
  return series_name_pattern(name).empty() && std::cmp_less(count_path_digits(name), name.size());
}

enum class DirectoryNumber : std::uint8_t { date, logger, undecided };

// What the names alone tell about the number in the last name of `directory`, which is above `path`.
DirectoryNumber classify_directory_number(const std::string& directory, const std::string& path) {
  using enum DirectoryNumber;
  const std::string name = last_name(directory);
  const auto digits = count_path_digits(name);
  if (digits == 0 || count_path_digits(directory) >= kDigitsOfADate || is_calendar_name(name)) return date;
  const std::string_view below = std::string_view(path).substr(directory.size() + 1);
  const auto next_digits = count_path_digits(below.substr(0, below.find('/')));
  const bool is_month_and_day = digits <= 2 && next_digits >= 1 && next_digits <= 2;  // "02/28.csv"
  if (series_name_pattern(name).empty()) {
    if (is_month_and_day || is_calendar_name(last_name(parent_path(directory)))) return date;
    return count_path_digits(path) == 1 ? logger : undecided;
  }
  // "station1/log" and "pump-01/0302.csv"
  if (digits == 1 || name.find_first_of("-_ ") == std::string::npos ||
      count_path_digits(last_name(path)) >= kDigitsOfADate)
    return logger;
  if (digits == kDigitsOfADayOfTheYear) return undecided;
  return is_month_and_day ? date : logger;
}

// Whether the number in the name is the day or the month on which the file was written. The logger may be in any time
// zone, and may upload a day's file on the next day.
bool names_time_of_writing(std::string_view name, const WritingPeriod& period) {
  using namespace std::chrono;
  constexpr auto kOffsets = std::to_array({hours(-36), hours(-12), hours(12)});
  constexpr days kLongestDailyFile(3);
  unsigned number = 0;
  for (const char c : name) number = c >= '0' && c <= '9' ? 10 * number + static_cast<unsigned>(c - '0') : number;
  const auto modified = floor<seconds>(Nanoseconds(period.modified_ns));
  const bool is_daily = modified - floor<seconds>(Nanoseconds(period.began_ns)) < kLongestDailyFile;
  return std::ranges::any_of(kOffsets, [&](hours offset) {
    const sys_days today(floor<days>(modified + offset));
    const year_month_day date(today);
    if (count_path_digits(name) == kDigitsOfADayOfTheYear)
      return is_daily && today + days(1) == sys_days(date.year() / January / 1) + days(number);
    return date.month() == month(number) || (is_daily && date.day() == day(number));
  });
}

std::string series_directory_pattern(const std::string& path) {
  std::string pattern;
  for (std::string directory = parent_path(path); !directory.empty(); directory = parent_path(directory)) {
    const std::string name = last_name(directory);
    const bool is_logger = classify_directory_number(directory, path) == DirectoryNumber::logger;
    if (const std::string part = is_logger ? name : series_name_pattern(name); !part.empty()) pattern += part + '/';
  }
  return pattern;
}

}  // namespace

std::string series_name_pattern(std::string_view name) {
  std::string pattern, word;
  const auto end_word = [&] {
    if (!is_calendar_word(word)) pattern += word;
    word.clear();
  };
  bool follows_lower = false;
  for (const char c : name) {
    const bool is_upper = c >= 'A' && c <= 'Z', is_lower = c >= 'a' && c <= 'z';
    const bool is_letter = is_upper || is_lower || static_cast<unsigned char>(c) > 127;
    if (!is_letter || (is_upper && follows_lower)) end_word();
    if (is_letter) word += ascii_lower(c);
    follows_lower = is_lower;
  }
  end_word();
  return pattern;
}

FileSeries::Member::Member(const std::string& path, const WritingPeriod& written) : period(written) {
  for (std::string directory = parent_path(path); !directory.empty(); directory = parent_path(directory)) {
    if (classify_directory_number(directory, path) != DirectoryNumber::undecided) continue;
    undecided_names += last_name(directory) + '/';
    are_dates = are_dates && names_time_of_writing(last_name(directory), period);
  }
}

FileSeries::ByName& FileSeries::neighbours_of(const std::string& path) {
  for (const auto& [other, written] : std::exchange(ungrouped_, {}))
    groups_[series_directory_pattern(other)][series_name_pattern(last_name(other))].emplace_back(other, written);
  return groups_[series_directory_pattern(path)];
}

bool FileSeries::has(const std::string& path) {
  return !neighbours_of(path)[series_name_pattern(last_name(path))].empty();
}

bool FileSeries::has_successor(const std::string& path, const WritingPeriod& period) {
  const Member file(path, period);
  const std::string own_name = series_name_pattern(last_name(path));
  for (const auto& [name, members] : neighbours_of(path)) {
    // Beside its date or number, a name may have a part that changes freely, such as a product.
    if (name != own_name && count_path_digits(path) < kDigitsOfASerialName) continue;
    std::vector<WritingPeriod> periods;
    for (const Member& other : members) {
      if (other.undecided_names == file.undecided_names || (other.are_dates && file.are_dates))
        periods.push_back(other.period);
    }
    if (is_finished(period, periods) && (name == own_name || !was_written_during(period, periods))) return true;
  }
  return false;
}

}  // namespace holdfast
