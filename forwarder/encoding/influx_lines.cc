#include "forwarder/encoding/influx_lines.h"

#include <algorithm>
#include <array>
#include <chrono>
#include <utility>
#include <vector>

#include "spool/base/ascii.h"
#include "spool/base/clock.h"

namespace holdfast {
namespace {

struct InfluxLine {
  std::size_t size = 0;         // with its line feed
  std::size_t content_end = 0;  // before the trailing blanks
  std::size_t fields_begin = 0;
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
    if (std::exchange(is_between, false) && ++sections == 2) line.fields_begin = at;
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
  if (text.starts_with('{') || text.find('=') == std::string_view::npos) return {};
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

std::string influx_time(std::string_view url, std::int64_t ns_since_1970) {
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
                                                      {"h", 1h}});
  take_until(url, "?");
  while (!url.empty()) {
    std::string_view value = take_until(url, "&");
    if (take_until(value, "=") != "precision") continue;
    const auto* const unit = std::ranges::find(kUnits, value, &Unit::first);
    return std::to_string(unit == kUnits.end() ? ns_since_1970 : ns_since_1970 / unit->second.count());
  }
  return std::to_string(ns_since_1970);
}

bool is_influx_write_path(std::string_view path) {
  return path.ends_with("/write") || path.ends_with("/write_lp");
}

std::size_t influx_point_size(std::string_view lines) {
  std::string_view point = lines.substr(0, scan_influx_line(lines).size);
  if (point.ends_with('\n')) point.remove_suffix(point.ends_with("\r\n") ? 2 : 1);
  return point.size();
}

std::string without_influx_precision(std::string_view url) {
  std::string kept(take_until(url, "?"));
  for (char joint = '?'; !url.empty();) {
    const std::string_view parameter = take_until(url, "&");
    if (!parameter.starts_with("precision=")) kept.append(1, std::exchange(joint, '&')).append(parameter);
  }
  return kept;
}

bool append_with_influx_times(std::string_view lines, std::string_view time, Bytes& out) {
  bool has_added = false;
  ByteWriter writer(out);
  while (!lines.empty()) {
    const InfluxLine line = scan_influx_line(lines);
    if (line.lacks_time) {
      writer.raw(as_bytes(lines.substr(0, line.content_end)));
      out.push_back(' ');
      writer.raw(as_bytes(time));
      if (lines[line.size - 1] == '\n') out.push_back('\n');
      has_added = true;
    } else {
      writer.raw(as_bytes(lines.substr(0, line.size)));
    }
    lines.remove_prefix(line.size);
  }
  return has_added;
}

}  // namespace holdfast
