#include "forwarder/targets/http/influx_lines.h"

#include <algorithm>
#include <array>
#include <chrono>
#include <utility>

#include "spool/base/ascii.h"
#include "spool/base/clock.h"

namespace holdfast {
namespace {

struct InfluxLine {
  std::size_t size = 0;         // with its line feed
  std::size_t content_end = 0;  // before the trailing blanks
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
    if (std::exchange(is_between, false)) ++sections;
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

}  // namespace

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
