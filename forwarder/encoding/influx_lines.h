// Gives points of InfluxDB's line protocol the time that they lack. A server would use the time of delivery, so that
// the points of an outage would be late, and would overwrite each other. Pure; accepts any bytes.
#pragma once

#include <cstdint>
#include <optional>
#include <string>
#include <string_view>
#include <unordered_set>

#include "crypto/bytes.h"

namespace holdfast {

// In place of a unit: InfluxDB 3's `auto`, with which each timestamp's size decides.
inline constexpr std::int64_t kGuessedInfluxUnit = 0;

// The nanoseconds in the unit that the query's parameter `precision` names. Nothing if it has none.
std::optional<std::int64_t> influx_precision(std::string_view query);

// The unit in which the server reads the timestamps that are sent to this URL.
std::int64_t influx_unit_of_url(std::string_view url);

// A quick test that rules out JSON objects, numbers and words.
inline bool may_be_influx_point(std::string_view text) {
  return !text.starts_with('{') && text.find('=') != std::string_view::npos;
}
// Whether the first line has a series, a first field with a valid value, and at most a timestamp after its fields.
bool is_influx_point(std::string_view lines);
// Whether one of the points has no time.
bool lacks_influx_time(std::string_view lines);

// The size of the first point of `lines`, without its line ending. A field's string may contain line feeds.
std::size_t influx_point_size(std::string_view lines);

// The URL for points whose times are in nanoseconds.
std::string influx_url_for_nanoseconds(std::string_view url);

struct InfluxTimes {
  std::int64_t added = 0;     // to the first point that has none, and to those that share its row
  bool keeps_apart = false;   // a point that would overwrite a field begins a later row; `added` is in nanoseconds
  std::int64_t own_unit = 1;  // by which the points' own times are multiplied
};

// Appends `lines` to `out`, with a time after each point. Returns whether that has changed them.
bool append_with_influx_times(std::string_view lines, const InfluxTimes& times, Bytes& out);

// Chooses the times of one request's lines, which have become separate records. A server gives all the points of a
// request one time, so that "m a=1" and "m b=2" form one row.
class SharedPointTime {
 public:
  // Call it for each line in order. Returns `own_ns` unless the line is a point without a time that can take the time
  // of the points before it. One that would overwrite a field of theirs cannot, and later points take its time.
  std::int64_t time_of(std::string_view line, std::int64_t own_ns);

 private:
  std::int64_t shared_ns_ = 0;
  std::unordered_set<std::size_t> fields_;  // hashes of the series and names that have a value at that time
};

}  // namespace holdfast
