// Gives points of InfluxDB's line protocol the time that they lack. A server would use the time of delivery, so that
// the points of an outage would be late, and would overwrite each other. Pure; accepts any bytes.
#pragma once

#include <cstdint>
#include <string>
#include <string_view>
#include <unordered_set>

#include "crypto/bytes.h"

namespace holdfast {

// The time in the unit that the URL's parameter `precision` names, or else in nanoseconds.
std::string influx_time(std::string_view url, std::int64_t ns_since_1970);

// Whether InfluxDB 1, 2 or 3 takes points at this path.
bool is_influx_write_path(std::string_view path);

// The size of the first point of `lines`, without its line ending. A field's string may contain line feeds.
std::size_t influx_point_size(std::string_view lines);

// The URL for points whose times are in nanoseconds.
std::string without_influx_precision(std::string_view url);

// Appends `lines` to `out`, with `time` after each point that has none. Returns whether there was such a point.
bool append_with_influx_times(std::string_view lines, std::string_view time, Bytes& out);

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
