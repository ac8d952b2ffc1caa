#include "forwarder/encoding/influx_lines.h"

#include <algorithm>
#include <array>
#include <chrono>
#include <utility>
#include <vector>

#include "crypto/text.h"
#include "spool/base/ascii.h"
#include "spool/base/clock.h"

namespace holdfast {
namespace {

struct InfluxLine {
  std::size_t size = 0;         // with its line feed
  std::size_t content_end = 0;  // before the trailing blanks
  std::size_t fields_begin = 0;
  std::size_t time_begin = 0;  // 0 if it has none
  bool lacks_time = false;
};

// A point has two or three sections between spaces: the series, the fields and the time. A backslash escapes the next
// character, and a field's string may have spaces and line feeds.
InfluxLine scan_influx_line(std::string_view text) {
  InfluxLine line;
  int sections = 0;
  bool is_between = true, is_in_string = false, follows_equals = false, ends_in_escape = false;
  std::size_t at = 0;
  for (; at < text.size() && (text[at] != '\n' || is_in_string); ++at) {
    const char c = text[at];
    if (!is_in_string && (c == ' ' || (is_between && c == '\t') || c == '\r')) {
      is_between = is_between || c == ' ';
      continue;
    }
    if (sections == 0 && c == '#') return {std::min(text.find('\n'), text.size() - 1) + 1};
    if (is_between) {
      is_between = false;
      if (++sections == 2) line.fields_begin = at;
      if (sections == 3) line.time_begin = at;
    }
    if (c == '"') is_in_string = !is_in_string && sections == 2 && follows_equals;
    follows_equals = c == '=';
    ends_in_escape = c == '\\' && (at + 1 == text.size() || text[at + 1] == '\n');
    if (c == '\\' && !ends_in_escape) ++at;
    line.content_end = at + 1;
  }
  line.size = std::min(at + 1, text.size());
  line.lacks_time = sections == 2 && !is_in_string && !ends_in_escape;
  return line;
}

// Empty unless the line is a point without a time. The order of tags does not matter. A comma or equals sign that is
// quoted or escaped can make different fields look equal, but never the reverse.
std::vector<std::size_t> influx_field_hashes(std::string_view text) {
  if (!may_be_influx_point(text)) return {};
  const InfluxLine line = scan_influx_line(text);
  std::string_view fields = text.substr(line.fields_begin);
  if (!line.lacks_time || fields.find('=') == std::string_view::npos) return {};
  const std::hash<std::string_view> hash;
  std::size_t series = 0;
  for (std::string_view tags = trim_ends(text.substr(0, line.fields_begin), " \t"); !tags.empty();)
    series += hash(take_until(tags, ","));
  std::vector<std::size_t> hashes;
  while (!fields.empty()) {
    std::string_view field = take_until(fields, ",");
    hashes.push_back((3 * series) + hash(take_until(field, "=")));
  }
  return hashes;
}

// A time that is out of range stays so.
// By the limits that InfluxDB 3 documents.
std::int64_t guessed_influx_unit(std::int64_t time) {
  std::int64_t unit = std::nano::den;
  for (std::int64_t limit = 5 * unit; unit > 1 && time / limit != 0; limit *= 1000) unit /= 1000;
  return unit;
}

// Only InfluxDB 3's own API guesses by default, and only it knows the name "nanosecond".
bool guesses_influx_unit(std::string_view path) {
  return path.ends_with("/write_lp");
}

std::optional<std::int64_t> scaled_influx_time(std::string_view text, std::int64_t unit) {
  const std::optional<std::int64_t> time = parse_decimal<std::int64_t>(text);
  if (!time) return std::nullopt;
  if (unit == kGuessedInfluxUnit) unit = guessed_influx_unit(*time);
  return *time > INT64_MAX / unit || *time < INT64_MIN / unit ? INT64_MAX : *time * unit;
}

}  // namespace

std::int64_t SharedPointTime::time_of(std::string_view line, std::int64_t own_ns) {
  constexpr std::size_t kMostSharedFields = 100'000;  // about 4 MB
  constexpr std::size_t kLongestSharedPoint = std::size_t{64} << 10;
  if (line.size() > kLongestSharedPoint) {
    fields_.clear();  // a later value must not get an earlier time
    return own_ns;
  }
  const std::vector<std::size_t> hashes = influx_field_hashes(line);
  if (hashes.empty()) return own_ns;
  const bool overwrites = std::ranges::any_of(hashes, [this](std::size_t one) { return fields_.contains(one); });
  if (overwrites || fields_.size() > kMostSharedFields) fields_ = std::unordered_set<std::size_t>();
  if (fields_.empty()) shared_ns_ = own_ns;
  fields_.insert(hashes.begin(), hashes.end());
  return shared_ns_;
}

std::optional<std::int64_t> influx_precision(std::string_view query) {
  using namespace std::chrono_literals;
  using Unit = std::pair<std::string_view, Nanoseconds>;
  // Of versions 1, 2 and 3.
  static constexpr auto kUnits = std::to_array<Unit>({{"u", 1us},
                                                      {"us", 1us},
                                                      {"microsecond", 1us},
                                                      {"ms", 1ms},
                                                      {"millisecond", 1ms},
                                                      {"s", 1s},
                                                      {"second", 1s},
                                                      {"m", 1min},
                                                      {"h", 1h},
                                                      {"auto", Nanoseconds(kGuessedInfluxUnit)}});
  while (!query.empty()) {
    std::string_view value = take_until(query, "&");
    if (take_until(value, "=") != "precision") continue;
    const auto* const unit = std::ranges::find(kUnits, value, &Unit::first);
    return unit == kUnits.end() ? 1 : unit->second.count();
  }
  return std::nullopt;
}

std::int64_t influx_unit_of_url(std::string_view url) {
  const bool guesses = guesses_influx_unit(take_until(url, "?"));
  return influx_precision(url).value_or(guesses ? kGuessedInfluxUnit : 1);
}

bool is_influx_point(std::string_view lines) {
  constexpr auto kBooleans = std::to_array<std::string_view>({"t", "f", "true", "false"});
  if (!may_be_influx_point(lines)) return false;
  const InfluxLine line = scan_influx_line(lines);
  if (!line.lacks_time && line.time_begin == 0) return false;
  const std::string_view content = lines.substr(0, line.content_end);
  if (!line.lacks_time && content.find_first_not_of("-0123456789", line.time_begin) != std::string_view::npos)
    return false;
  std::size_t equals = content.find('=', line.fields_begin);
  while (equals != std::string_view::npos && content[equals - 1] == '\\') equals = content.find('=', equals + 1);
  if (equals == std::string_view::npos) return false;
  std::string_view value = content.substr(equals + 1);
  if (value.starts_with('"')) return true;
  value = value.substr(0, value.find_first_of(", "));
  return (value.find_first_of("+-.0123456789") == 0 &&
          value.find_first_not_of("+-.0123456789eEiu") == std::string_view::npos) ||
         std::ranges::count(kBooleans, in_lower_case(value)) > 0;
}

bool lacks_influx_time(std::string_view lines) {
  while (!lines.empty()) {
    const InfluxLine line = scan_influx_line(lines);
    if (line.lacks_time) return true;
    lines.remove_prefix(line.size);
  }
  return false;
}

std::size_t influx_point_size(std::string_view lines) {
  std::string_view point = lines.substr(0, scan_influx_line(lines).size);
  if (point.ends_with('\n')) point.remove_suffix(point.ends_with("\r\n") ? 2 : 1);
  return point.size();
}

std::string influx_url_for_nanoseconds(std::string_view url) {
  std::string kept(take_until(url, "?"));
  const bool guesses = guesses_influx_unit(kept);
  char joint = '?';
  while (!url.empty()) {
    const std::string_view parameter = take_until(url, "&");
    if (!parameter.starts_with("precision=")) kept.append(1, std::exchange(joint, '&')).append(parameter);
  }
  if (guesses) kept.append(1, joint).append("precision=nanosecond");
  return kept;
}

bool append_with_influx_times(std::string_view lines, const InfluxTimes& times, Bytes& out) {
  // The records of a burst are a nanosecond apart, so a record's rows need a wider step.
  constexpr std::int64_t kBetweenRows = 1009;
  const std::size_t whole_size = lines.size();
  bool has_changed = false;
  ByteWriter writer(out);
  SharedPointTime rows;
  for (std::int64_t next_row = times.added; !lines.empty();) {
    const InfluxLine line = scan_influx_line(lines);
    const std::string_view content = lines.substr(0, line.content_end);
    std::optional<std::int64_t> time;
    if (line.lacks_time) {
      const bool may_overwrite = times.keeps_apart && line.size < whole_size;
      time = may_overwrite ? rows.time_of(content, next_row) : next_row;
      if (may_overwrite && time == next_row) next_row += kBetweenRows;
    } else if (times.own_unit != 1 && line.time_begin != 0) {
      time = scaled_influx_time(content.substr(line.time_begin), times.own_unit);
    }
    if (time) {
      writer.raw(as_bytes(line.lacks_time ? content : content.substr(0, line.time_begin - 1)));
      out.push_back(' ');
      writer.raw(as_bytes(std::to_string(*time)));
      if (lines[line.size - 1] == '\n') out.push_back('\n');
      has_changed = true;
    } else {
      writer.raw(as_bytes(lines.substr(0, line.size)));
    }
    lines.remove_prefix(line.size);
  }
  return has_changed;
}

}  // namespace holdfast
