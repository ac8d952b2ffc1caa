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

// A day before its month comes first. With points, no country writes the month first.
constexpr auto kSoughtDates = std::to_array<const char*>(
    {"%d/%m/%Y", "%m/%d/%Y", "%d-%m-%Y", "%m-%d-%Y", "%d.%m.%Y", "%Y-%m-%d", "%Y/%m/%d",    "%Y.%m.%d",
     "%d/%m/%y", "%m/%d/%y", "%y/%m/%d", "%d-%m-%y", "%m-%d-%y", "%y-%m-%d", "%d.%m.%y",    "%d-%b-%y",
     "%d %b %y", "%d/%b/%y", "%d-%b-%Y", "%d %b %Y", "%Y%m%d",   "%Y%m%d%H", "%Y年%m月%d日"});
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
};

using TimeParts = std::vector<const TimeColumn*>;

struct FormatFit {
  std::string format;
  std::size_t rows = 0;
  std::int64_t first = INT64_MAX, last = 0;
  bool is_local = false, is_historic = false;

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
  for (const std::string& text : texts) {
    const Result<OwnTime> time = read_own_time(syntax, text, 0);
    if (!time || time->type == OwnTime::Type::implausible) continue;
    ++fit.rows;
    fit.is_historic = fit.is_historic || time->type == OwnTime::Type::historic;
    if (!time->has_clock()) continue;
    fit.is_local = fit.is_local || time->is_local;
    fit.first = std::min(fit.first, time->first_ns);
    fit.last = std::max(fit.last, time->first_ns);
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
  if (std::ranges::any_of(fits, is_stated)) std::erase_if(fits, std::not_fn(is_stated));
  // With the year first, "25/03/26" and "26/03/26" would be a year apart.
  if (std::ranges::any_of(fits, [](const FormatFit& fit) { return fit.span() < kSoughtYear / 4; }))
    std::erase_if(fits, [](const FormatFit& fit) { return fit.span() >= kSoughtYear - (kSoughtYear / 100); });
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
  made.has_clock = time.is_unix || time.example.find(':') != std::string::npos ||
                   best.format.find("%H") != std::string::npos ||
                   parse_written_time(time.example).value_or(WrittenTime()).time.has_value();
  made.is_named = !date.empty() || std::ranges::any_of(parts, &TimeColumn::is_named_time);
  return made;
}

class TimeSearch {
 public:
  explicit TimeSearch(std::span<const std::string> payloads) : columns_(time_columns_of(payloads)) {}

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
      if (candidates_.size() < kMostTimeCandidates) consider(column);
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
    const std::string key = in_lower_case(column.key());
    const auto has = [&](const char* word) { return key.find(word) != std::string::npos; };
    if (std::ranges::any_of(std::array{"uptime", "runtime", "elapsed", "duration", "total"}, has)) return false;
    return suggests_time(column.key()) || key == "tst" || key == "column_1" || has("seen");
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
    const bool is_sequence = whole.has_clock && (whole.varies || whole.texts.size() == 1);
    if (whole.is_named || is_first || is_sequence || whole.time.is_unix ||
        (whole.has_clock && suggests_time(column.name)))
      candidates_.push_back(std::move(whole));
  }

  // The first column that is not yet a part, and whose name without a note in brackets is one of the words.
  bool add_named_part(TimeParts& parts, std::string_view words) const {
    const auto found = std::ranges::find_if(columns_, [&](const TimeColumn& column) {
      std::string name = in_lower_case(trim_blanks(column.key().substr(0, column.key().find_first_of("(["))));
      std::erase(name, '#');
      return column.is_number() && words.find(' ' + name + ' ') != std::string_view::npos &&
             std::ranges::count(parts, &column) == 0;
    });
    if (found != columns_.end()) parts.push_back(&*found);
    return found != columns_.end();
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

  // A column that is named like a time belongs to the date even if no format fits, or the rows would get midnight.
  TimeCandidate with_clock(TimeParts parts, const std::string& date) const {
    const auto is_clock = [&](const TimeColumn& one) {
      const WrittenTime written = parse_written_time(one.example).value_or(WrittenTime());
      return written.time && !written.date && (one.is_named_time() || std::abs(&one - parts.back()) == 1);
    };
    const auto is_named = [&](const TimeColumn& one) { return one.is_named_time() && &one != parts.back(); };
    auto clock = std::ranges::find_if(columns_, is_clock);
    if (clock == columns_.end() && add_named_part(parts, " hour hours hh hr stunde ")) {
      std::string format = " %H";
      if (add_named_part(parts, " minute minutes min mm mn mi ")) format += " %M";
      if (format != " %H" && add_named_part(parts, " second seconds sec ss sekunde ")) format += " %S";
      return judge_time_parts(parts, date, format);
    }
    if (clock == columns_.end()) clock = std::ranges::find_if(columns_, is_named);
    if (clock == columns_.end()) return judge_time_parts(parts, date, "");
    parts.push_back(&*clock);
    if (++clock != columns_.end() &&
        (equal_ignoring_case(clock->example, "am") || equal_ignoring_case(clock->example, "pm")))
      parts.push_back(&*clock);
    return judge_time_parts(parts, date, "");
  }

  const std::vector<TimeColumn> columns_;
  std::vector<TimeCandidate> candidates_;
};

}  // namespace

std::optional<FoundTime> find_row_time(std::span<const std::string> payloads, std::span<const std::string> names) {
  TimeSearch search(payloads);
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
