#include "appliance/intake/sources/directory/sample/time_search.h"

#include <algorithm>
#include <array>
#include <ctime>
#include <functional>
#include <map>
#include <tuple>
#include <utility>

#include "appliance/intake/drop_directory.h"
#include "appliance/intake/rows/csv_words.h"
#include "appliance/intake/rows/date_text.h"
#include "appliance/intake/sources/directory/sample/sample_rows.h"
#include "crypto/text.h"
#include "forwarder/time/time_parser.h"
#include "spool/base/ascii.h"

namespace holdfast {
namespace {

constexpr std::size_t kMostTimeSearchRows = 100, kMostTimeSearchColumns = 4096, kLongestSoughtTime = 64;
constexpr std::size_t kMostTimeCandidates = 32;
constexpr std::int64_t kSoughtYear = std::int64_t{365} * 86'400 * std::nano::den;
constexpr std::int64_t kLastSoughtUnixTime = 70 * kSoughtYear;  // a larger number is more likely an id

constexpr std::int64_t kShortestSoughtDay = std::int64_t{23} * 3'600 * std::nano::den;

// It reads most dates that begin with the day too, so it needs a reason (keep_best_fits()).
constexpr const char* kRareSoughtDate = "%y.%m.%d";
// A day before its month comes first. With points, no country writes the month first.
constexpr auto kSoughtDates = std::to_array<const char*>(
    {"%d/%m/%Y", "%m/%d/%Y", "%d-%m-%Y", "%m-%d-%Y", "%d.%m.%Y", "%Y-%m-%d", "%Y/%m/%d",     "%Y.%m.%d",
     "%d/%m/%y", "%m/%d/%y", "%y/%m/%d", "%d-%m-%y", "%m-%d-%y", "%y-%m-%d", "%d.%m.%y",     "%d-%b-%y",
     "%d %b %y", "%d/%b/%y", "%d-%b-%Y", "%d %b %Y", "%Y%m%d",   "%Y%m%d%H", "%Y年%m月%d日", kRareSoughtDate});
constexpr auto kSoughtClocks =
    std::to_array<const char*>({"%H:%M:%S", "%H:%M", "%I:%M:%S %p", "%I:%M %p", "%H:%M:%S%z", "%H:%M%z",
                                "%I:%M:%S %p%z", "%H.%M.%S", "%H.%M", "%H-%M-%S", "%H%M%S", "%H%M"});

struct TimeColumn {
  std::string name, path;
  bool is_nested = false;
  std::vector<std::string> texts{};  // by row
  std::string example{};             // of the most usual shape, because some rows may be something else

  bool is_number() const { return example.find_first_not_of("0123456789.") == std::string::npos; }
  std::string_view key() const { return std::string_view(name).substr(is_nested ? name.rfind('.') + 1 : 0); }
  bool is_named_time() const { return is_time_name(key()) || equal_ignoring_case(key(), "ts"); }
  // Whether its name without a note in brackets is one of the words, which stand between spaces.
  bool is_called(std::string_view words) const {
    std::string word = in_lower_case(trim_blanks(key().substr(0, key().find_first_of("(["))));
    std::erase(word, '#');
    return words.find(' ' + word + ' ') != std::string_view::npos;
  }
  bool mentions(std::initializer_list<const char*> parts) const {
    const std::string lower = in_lower_case(key());
    return std::ranges::any_of(parts, [&](const char* part) { return lower.find(part) != std::string::npos; });
  }
};

// Whether a column belongs to the time.
enum class PartOfTime : std::uint8_t { no, doubtful, yes };

// What a column does from one row to the next, while the larger parts of the time stay the same.
struct PartSteps {
  std::size_t up = 0, down = 0, level = 0;

  // Fewer steps, or more of them against the others, happen to a measurement by chance.
  bool orders_rows() const { return std::max(up, down) >= std::max<std::size_t>(3, 10 * std::min(up, down)); }
};

using TimeParts = std::vector<const TimeColumn*>;

struct FormatFit {
  std::string format;
  std::size_t rows = 0;
  std::int64_t first = INT64_MAX, last = 0;
  bool is_local = false, is_historic = false;
  bool rises = false, falls = false, has_short_step = false;  // from one row to the next; short: below a day

  bool is_ordered() const { return !rises || !falls; }
  bool is_rare() const { return format.find(kRareSoughtDate) != std::string::npos; }
  std::int64_t span() const { return last - std::min(first, last); }
};

struct TimeCandidate {
  FoundTime time;
  std::vector<std::string> texts;
  bool varies = false, has_clock = false, is_named = false;

  auto rank() const { return std::tuple(varies, has_clock, is_named, !time.formats.empty()); }
};

// The middle one of those with the most usual shape. That of "31.05.2013" is "9.9.9", and that of "Pump 7" is "a 9".
std::string_view typical_text(const std::vector<std::string_view>& texts) {
  std::map<std::string, std::vector<std::string_view>> by_shape;
  for (const std::string_view text : texts) {
    std::string shape = in_lower_case(text);
    for (char& c : shape) c = c >= '0' && c <= '9' ? '9' : c >= 'a' && c <= 'z' ? 'a' : c;
    shape.erase(std::ranges::unique(shape).begin(), shape.end());
    by_shape[shape].push_back(text);
  }
  const auto usual = std::ranges::max_element(by_shape, {}, [](const auto& entry) { return entry.second.size(); });
  return usual->second[(usual->second.size() - 1) / 2];
}

// Those that most rows fill, in their order. Of many rows, evenly spaced ones count.
std::vector<TimeColumn> time_columns_of(std::span<const std::string> payloads) {
  const std::size_t count = std::min(payloads.size(), kMostTimeSearchRows);
  std::vector<TimeColumn> columns;
  std::map<std::string, std::size_t> by_path;
  std::size_t rows = 0;
  for (std::size_t n = 0; n < count; ++n) {
    auto values = sample_values(payloads[count == 1 ? 0 : n * (payloads.size() - 1) / (count - 1)]);
    if (!values) continue;
    ++rows;
    for (SampleValue& value : *values) {
      if (value.text.size() > kLongestSoughtTime || columns.size() == kMostTimeSearchColumns) continue;
      const auto [known, is_new] = by_path.emplace(value.path, columns.size());
      if (is_new) columns.push_back({value.name, value.path, value.is_nested});
      columns[known->second].texts.resize(rows);
      columns[known->second].texts.back() = std::move(value.text);
    }
  }
  for (TimeColumn& column : columns) {
    column.texts.resize(rows);
    std::vector<std::string_view> filled(column.texts.begin(), column.texts.end());
    std::erase(filled, "");
    if (2 * filled.size() > rows) column.example = typical_text(filled);
  }
  std::erase_if(columns, [](const TimeColumn& column) { return column.example.empty(); });
  return columns;
}

TimeSyntax syntax_of_format(const std::string& format) {
  auto parsed = TimeFormat::parse(format);
  return parsed ? TimeSyntax{.format = *std::move(parsed)} : TimeSyntax();
}

FormatFit fit_of_format(const std::string& format, const std::vector<std::string>& texts) {
  const TimeSyntax syntax = syntax_of_format(format);
  FormatFit fit{format};
  std::optional<std::int64_t> previous;
  for (const std::string& text : texts) {
    const Result<OwnTime> time = read_own_time(syntax, text, 0);
    if (!time || time->type == OwnTime::Type::implausible) continue;
    ++fit.rows;
    fit.is_historic = fit.is_historic || time->type == OwnTime::Type::historic;
    if (!time->has_clock()) continue;
    fit.is_local = fit.is_local || time->is_local;
    fit.first = std::min(fit.first, time->first_ns);
    fit.last = std::max(fit.last, time->first_ns);
    const std::int64_t step = time->first_ns - std::exchange(previous, time->first_ns).value_or(time->first_ns);
    fit.rises = fit.rises || step > 0;
    fit.falls = fit.falls || step < 0;
    fit.has_short_step = fit.has_short_step || (step != 0 && std::abs(step) < kShortestSoughtDay);
  }
  return fit;
}

// The first of the usual formats with that date which reads the example.
std::optional<std::string> format_with_date(const std::string& date, const std::string& example) {
  std::vector<std::string> formats;
  if (std::tm unused{}; ::strptime(example.c_str(), date.c_str(), &unused) != nullptr) {
    formats.push_back(date);
    for (const char* joint : {" ", "T", ", ", "_", " - ", "-", ":"}) {
      for (const char* clock : kSoughtClocks) formats.push_back(std::string(date).append(joint).append(clock));
    }
  } else if (example.find(':') <= 2) {
    for (const char* clock : std::span(kSoughtClocks).first(4)) formats.push_back(clock + (' ' + date));
  }
  const auto found = std::ranges::find_if(formats, [&](const std::string& text) {
    const Result<TimeFormat> format = TimeFormat::parse(text);
    return format.ok() && format->read(example).has_value();
  });
  return found == formats.end() ? std::nullopt : std::optional(*found);
}

// Whether the format has its day, month and year in the order of a name like "Date (MM/DD/YYYY)".
bool has_order_of_name(const std::string& format, const std::string& name) {
  const auto order = [](const std::string& text, const char* day, const char* month, const char* year) {
    return std::pair(text.find(day) < text.find(month), text.find(day) < in_lower_case(text).find(year));
  };
  return name.find("dd") != std::string::npos && name.find("mm") != std::string::npos &&
         order(name, "dd", "mm", "yy") == order(format, "%d", "%m", "%y");
}

void keep_best_fits(std::vector<FormatFit>& fits, const std::string& name, std::size_t filled) {
  std::size_t most = (filled / 2) + 1;
  for (const FormatFit& fit : fits) most = std::max(most, fit.rows);
  std::erase_if(fits, [&](const FormatFit& fit) { return fit.rows < most || fit.is_historic; });
  const auto is_stated = [&](const FormatFit& fit) { return has_order_of_name(fit.format, in_lower_case(name)); };
  const bool has_stated = std::ranges::any_of(fits, is_stated);
  if (has_stated) std::erase_if(fits, std::not_fn(is_stated));
  const auto is_short = [](const FormatFit& fit) { return fit.span() < kSoughtYear / 4; };
  const auto is_long = [](const FormatFit& fit) { return fit.span() >= kSoughtYear - (kSoughtYear / 100); };
  const bool has_long = std::ranges::any_of(fits, is_long);
  if (!has_stated)
    std::erase_if(fits, [&](const FormatFit& fit) { return fit.is_rare() && !(has_long && is_short(fit)); });
  // "25/03/26" and "26/03/26" are a day or a year apart. Yearly rows are in order, and no two of them share a day.
  const auto brief = std::ranges::find_if(fits, is_short);
  if (brief == fits.end()) return;
  std::erase_if(fits, [&, other = *brief](const FormatFit& fit) {
    return is_long(fit) && (other.has_short_step || (other.is_ordered() && !fit.is_ordered()));
  });
}

// `columns` has the same fields as `larger` and `part`, and may have other rows.
PartSteps steps_of_part(const std::vector<TimeColumn>& columns, const TimeParts& larger, const TimeColumn& part) {
  const auto text = [&](const TimeColumn* wanted, std::size_t row) {
    const auto column = std::ranges::find(columns, wanted->path, &TimeColumn::path);
    return column == columns.end() ? std::string_view() : std::string_view(column->texts[row]);
  };
  PartSteps steps;
  for (std::size_t row = 1; !columns.empty() && row < columns.front().texts.size(); ++row) {
    if (std::ranges::any_of(larger, [&](const TimeColumn* one) { return text(one, row) != text(one, row - 1); }))
      continue;
    const std::string_view before = text(&part, row - 1), now = text(&part, row);
    const auto order = std::pair(now.size(), now) <=> std::pair(before.size(), before);  // "9:50" precedes "10:00"
    ++(order > 0 ? steps.up : order < 0 ? steps.down : steps.level);
  }
  return steps;
}

// `date` and `clock` are the formats of parts that have a column each, or else empty.
TimeCandidate judge_time_parts(const TimeParts& parts, const std::string& date, const std::string& clock) {
  TimeCandidate made{{}, std::vector<std::string>(parts.front()->texts.size())};
  FoundTime& time = made.time;
  for (const TimeColumn* part : parts) {
    time.names.push_back(part->name);
    time.paths.push_back(part->path);
    time.example.append(time.example.empty() ? "" : " ").append(part->example);
    for (std::size_t row = 0; row < made.texts.size(); ++row)
      made.texts[row].append(made.texts[row].empty() ? "" : " ").append(part->texts[row]);
  }
  const std::size_t filled = made.texts.size() - static_cast<std::size_t>(std::ranges::count(made.texts, ""));
  std::vector<FormatFit> fits;
  if (date.empty() && clock.empty()) fits.push_back(fit_of_format("", made.texts));
  if (fits.empty() || 2 * fits.front().rows <= filled) {
    for (const char* one :
         date.empty() ? std::vector(kSoughtDates.begin(), kSoughtDates.end()) : std::vector{date.c_str()}) {
      const auto format = clock.empty() ? format_with_date(one, time.example) : one + clock;
      if (format && TimeFormat::parse(*format).ok()) fits.push_back(fit_of_format(*format, made.texts));
    }
  }
  keep_best_fits(fits, parts.front()->name, filled);
  for (const FormatFit& fit : fits) time.formats.push_back(fit.format);
  const FormatFit best = fits.empty() ? FormatFit() : fits.front();
  time.is_local = best.is_local || (fits.empty() && time.example.find('+') == std::string::npos);
  time.is_unix = parts.size() == 1 && parts.front()->is_number() && !time.is_local && best.last > 0;
  if (time.is_unix && best.last > kLastSoughtUnixTime) time.formats.clear();
  time.is_complete = best.rows == made.texts.size();
  made.varies =
      std::ranges::any_of(made.texts, [&](const auto& text) { return !text.empty() && text != time.example; });
  time.is_constant = !made.varies && filled > 1;
  made.has_clock = time.is_unix || time.example.find(':') != std::string::npos ||
                   best.format.find("%H") != std::string::npos ||
                   parse_written_time(time.example).value_or(WrittenTime()).time.has_value();
  made.is_named = !date.empty() || std::ranges::any_of(parts, &TimeColumn::is_named_time);
  return made;
}

class TimeSearch {
 public:
  TimeSearch(std::span<const std::string> payloads, std::span<const std::string> excluded)
      : columns_(time_columns_of(payloads)),
        first_rows_(time_columns_of(payloads.first(std::min(payloads.size(), kMostTimeSearchRows)))),
        excluded_(excluded) {}

  std::optional<FoundTime> of_names(std::span<const std::string> names) const {
    TimeParts parts;
    for (const std::string& name : names) {
      const auto column = std::ranges::find_if(
          columns_, [&](const TimeColumn& one) { return equal_ignoring_case(one.name, name) || one.path == name; });
      if (column == columns_.end()) return std::nullopt;
      parts.push_back(&*column);
    }
    return judge_time_parts(parts, "", "").time;
  }

  std::optional<FoundTime> best() {
    for (const TimeColumn& column : columns_) {
      if (candidates_.size() < kMostTimeCandidates && !is_excluded(column)) consider(column);
    }
    consider_named_parts();
    if (candidates_.empty()) return std::nullopt;
    const TimeCandidate& chosen = *std::ranges::max_element(candidates_, {}, &TimeCandidate::rank);
    const auto instant =
        std::ranges::find_if(candidates_, [&](const TimeCandidate& one) { return is_instant_of(one, chosen); });
    return instant != candidates_.end() ? instant->time : chosen.time;
  }

 private:
  // Whether one is the other in every row, apart from a zone's offset. It then saves the question for the zone.
  static bool is_instant_of(const TimeCandidate& instant, const TimeCandidate& local) {
    constexpr std::int64_t kZoneStep = 900, kLargestOffset = 56 * kZoneStep;
    if (instant.time.is_local || !local.time.is_local || instant.time.formats.size() != 1) return false;
    const TimeSyntax own = syntax_of_format(instant.time.formats.front());
    return std::ranges::any_of(local.time.formats, [&](const std::string& format) {
      const TimeSyntax other = syntax_of_format(format);
      return std::ranges::equal(instant.texts, local.texts, [&](const std::string& one, const std::string& two) {
        const Result<OwnTime> utc = read_own_time(own, one, 0), shown = read_own_time(other, two, 0);
        if (!utc || !shown) return !shown;
        const std::int64_t offset = (shown->first_ns / std::nano::den) - (utc->first_ns / std::nano::den);
        return offset % kZoneStep == 0 && std::abs(offset) <= kLargestOffset;
      });
    });
  }

  // A count of seconds or milliseconds passes the size of a Unix time too.
  static bool may_name_unix_time(const TimeColumn& column) {
    return !names_duration(column) &&
           (suggests_time(column.key()) || column.is_called(" tst column_1 ") || column.mentions({"seen"}));
  }

  static bool names_duration(const TimeColumn& column) {
    return column.mentions({"uptime", "runtime", "elapsed", "duration", "total"});
  }

  bool is_excluded(const TimeColumn& column) const {
    return std::ranges::any_of(excluded_, [&](const auto& name) { return equal_ignoring_case(name, column.name); });
  }

  bool orders_rows(const TimeParts& larger, const TimeColumn& part) const {
    return steps_of_part(first_rows_, larger, part).orders_rows() ||
           steps_of_part(columns_, larger, part).orders_rows();
  }

  // Whether the larger parts alone give each of several rows a time of its own.
  bool is_spare(const TimeParts& larger, const TimeColumn& part) const {
    const PartSteps steps = steps_of_part(first_rows_, larger, part);
    return part.texts.size() > 1 && steps.up + steps.down + steps.level == 0;
  }

  // A spreadsheet's count of days, for the years 2009 to 2050. No format reads it.
  static bool is_serial_date(const TimeColumn& column) {
    const double days = parse_decimal<double>(column.example).value_or(0);
    return column.is_named_time() && days > 40'000 && days < 55'000 && column.name.find('(') == std::string::npos &&
           (column.example.find('.') != std::string::npos || in_lower_case(column.name).starts_with("dat"));
  }

  void consider(const TimeColumn& column) {
    const bool is_first = &column == columns_.data() && !is_metadata_name(column.name);
    if (column.is_nested && !column.is_named_time()) return;
    if (column.is_number() && !may_name_unix_time(column) && !column.is_named_time()) return;
    if (column.example.find_first_of("0123456789") == std::string::npos) return;
    TimeCandidate alone = judge_time_parts({&column}, "", "");
    const bool is_date = !alone.time.formats.empty() || is_serial_date(column) ||
                         (!column.is_number() && has_date_and_time(column.example + " 12:00") &&
                          (column.is_named_time() || begins_with_date_or_time(column.example)));
    if (!is_date || (column.is_number() && !alone.time.is_unix && !column.is_named_time())) return;
    TimeCandidate whole = alone.has_clock ? std::move(alone) : with_clock({&column}, "");
    if (!whole.is_named && column.mentions({"boot", "calibrat"})) return;
    // The rows of one poll share their time, but so do those that repeat a device's setting.
    if (!whole.is_named && whole.time.is_constant) whole.time.doubtful = column.name;
    const bool is_sequence = whole.has_clock && (whole.varies || whole.texts.size() == 1);
    if (whole.is_named || is_first || is_sequence || whole.time.is_unix ||
        (whole.has_clock && suggests_time(column.name)))
      candidates_.push_back(std::move(whole));
  }

  // The first column of numbers that is not yet a part, and is called one of the words. Null if there is none.
  const TimeColumn* named_part(const TimeParts& parts, std::string_view words) const {
    const auto found = std::ranges::find_if(columns_, [&](const TimeColumn& column) {
      return column.is_number() && column.is_called(words) && std::ranges::count(parts, &column) == 0 &&
             !is_excluded(column);
    });
    return found == columns_.end() ? nullptr : &*found;
  }

  bool add_named_part(TimeParts& parts, std::string_view words) const {
    const TimeColumn* part = named_part(parts, words);
    if (part != nullptr) parts.push_back(part);
    return part != nullptr;
  }

  void consider_named_parts() {
    TimeParts parts;
    if (!add_named_part(parts, " year yyyy yy yr jahr ")) return;
    const std::string year = parts.front()->example.size() > 2 ? "%Y" : "%y";
    if (add_named_part(parts, " doy jday julian_day day_of_year ")) {
      candidates_.push_back(with_clock(parts, year + " %j"));
    } else if (add_named_part(parts, " month mm mo mon monat ") && add_named_part(parts, " day dd dy tag ")) {
      candidates_.push_back(with_clock(parts, year + " %m %d"));
    }
  }

  // "Hours" may be a duration.
  PartOfTime judge_hour(const TimeParts& date, const TimeColumn& hour) const {
    if (!hour.is_called(" hours ") || named_part(date, " minute minutes ") != nullptr || orders_rows(date, hour))
      return PartOfTime::yes;
    return is_spare(date, hour) ? PartOfTime::no : PartOfTime::doubtful;
  }

  // "mm" may be rainfall, and "Min" a minimum. `larger` ends with the hour.
  PartOfTime judge_minute(const TimeParts& larger, const TimeColumn& minute) const {
    const bool is_mm = minute.is_called(" mm ");
    if (!minute.is_called(" mm min ") || (is_mm && larger.back()->is_called(" hh "))) return PartOfTime::yes;
    if (const TimeColumn* second = named_part(larger, kSecondNames); second == &minute + 1) return PartOfTime::yes;
    const auto value_of = [](const std::string& text) { return parse_decimal<double>(text).value_or(0); };
    if (!parse_decimal<unsigned>(minute.example) || value_of(minute.example) > 59) return PartOfTime::no;
    if (orders_rows(larger, minute)) return PartOfTime::yes;
    const bool has_maximum = std::ranges::any_of(columns_, [](const auto& one) { return one.is_called(" max "); });
    if (!is_mm && !has_maximum && &minute == larger.back() + 1) return PartOfTime::yes;
    const bool is_zero = std::ranges::all_of(minute.texts, [&](const auto& text) { return value_of(text) == 0; });
    return is_spare(larger, minute) && (is_zero || (!is_mm && has_maximum)) ? PartOfTime::no : PartOfTime::doubtful;
  }

  // A neighbour of the date may have a name in any language, or be the time of something else.
  PartOfTime judge_clock(const TimeParts& date, const TimeColumn& one) const {
    const WrittenTime written = parse_written_time(one.example).value_or(WrittenTime());
    if (!written.time || written.date || is_excluded(one)) return PartOfTime::no;
    if (one.is_named_time()) return PartOfTime::yes;
    if (std::abs(&one - date.back()) != 1 || names_duration(one) || one.mentions({"sunrise", "sunset"}))
      return PartOfTime::no;
    const bool is_hinted = (suggests_time(one.key()) && !one.mentions({"max", "min", "peak", "run"})) ||
                           one.is_called(" hour hr ") || one.mentions({"hh:mm", "column_"});
    return is_hinted || orders_rows(date, one) ? PartOfTime::yes : PartOfTime::doubtful;
  }

  // Nothing unless a column has the hour.
  std::optional<TimeCandidate> with_hour(TimeParts parts, const std::string& date) const {
    std::string doubtful;
    const auto add = [&](std::string_view words, auto judge) {
      const TimeColumn* part = named_part(parts, words);
      const PartOfTime verdict = part == nullptr ? PartOfTime::no : (this->*judge)(parts, *part);
      if (verdict == PartOfTime::doubtful && doubtful.empty()) doubtful = part->name;
      if (verdict != PartOfTime::no) parts.push_back(part);
      return verdict != PartOfTime::no;
    };
    if (!add(" hour hh hr stunde ", &TimeSearch::judge_hour) && !add(" hours ", &TimeSearch::judge_hour))
      return std::nullopt;
    std::string format = " %H";
    if (add(" minute minutes ", &TimeSearch::judge_minute) || add(" min mm mn mi ", &TimeSearch::judge_minute))
      format += add_named_part(parts, kSecondNames) ? " %M %S" : " %M";
    TimeCandidate made = judge_time_parts(parts, date, format);
    made.time.doubtful = std::move(doubtful);
    return made;
  }

  // A column that is named like a time belongs to the date even if no format fits, or the rows would get midnight.
  TimeCandidate with_clock(TimeParts parts, const std::string& date) const {
    const auto is_clock = [&](const TimeColumn& one) { return judge_clock(parts, one) != PartOfTime::no; };
    const auto is_named = [&](const TimeColumn& one) { return one.is_named_time() && &one != parts.back(); };
    auto clock = std::ranges::find_if(columns_, is_clock);
    if (clock == columns_.end()) {
      if (std::optional<TimeCandidate> made = with_hour(parts, date)) return *std::move(made);
      clock = std::ranges::find_if(columns_, is_named);
    }
    if (clock == columns_.end()) return judge_time_parts(parts, date, "");
    const std::string doubtful = judge_clock(parts, *clock) == PartOfTime::doubtful ? clock->name : "";
    parts.push_back(&*clock);
    if (++clock != columns_.end() &&
        (equal_ignoring_case(clock->example, "am") || equal_ignoring_case(clock->example, "pm")))
      parts.push_back(&*clock);
    TimeCandidate made = judge_time_parts(parts, date, "");
    made.time.doubtful = doubtful;
    return made;
  }

  static constexpr std::string_view kSecondNames = " second seconds sec ss sekunde ";

  const std::vector<TimeColumn> columns_;
  const std::vector<TimeColumn> first_rows_;  // the same fields, in rows that follow each other
  const std::span<const std::string> excluded_;
  std::vector<TimeCandidate> candidates_;
};

}  // namespace

std::optional<FoundTime> find_row_time(std::span<const std::string> payloads, std::span<const std::string> names,
                                       std::span<const std::string> excluded) {
  TimeSearch search(payloads, excluded);
  return names.empty() ? search.best() : search.of_names(names);
}

std::optional<UnreadTime> find_unread_time(const SampledFormat& format, std::string_view text, bool ended) {
  constexpr std::size_t kBytes = std::size_t{160} << 10;  // all that read_file_starts() gives `init`
  const Result<SampleRows> rows = read_sample_rows(format, text.substr(0, kBytes), ended && text.size() <= kBytes);
  const std::optional<FoundTime> time = rows ? find_row_time(rows->payloads) : std::nullopt;
  if (!time) return std::nullopt;
  return UnreadTime{join_each(time->names, " and ", printable_path), rows->payloads.back()};
}

std::optional<UnreadTime> find_unread_time(const PresentFiles& files) {
  for (const FileStart& start : read_file_starts(files)) {
    std::optional<UnreadTime> time = find_unread_time(files.format, as_text(start.bytes), start.is_whole);
    if (!time) continue;
    time->path = start.path;
    return time;
  }
  return std::nullopt;
}

Result<void> refuse_unread_time(const SampledFormat& format, const std::string& source, std::string_view text,
                                bool ended) {
  const std::optional<UnreadTime> time = find_unread_time(format, text, ended);
  if (!time) return {};
  return Error{ErrorKind::invalid,
               "its rows have a time in " + time->fields +
                   ", and the source was set up before it had a file; run `holdfast add --complete " + source + '`'};
}

}  // namespace holdfast
