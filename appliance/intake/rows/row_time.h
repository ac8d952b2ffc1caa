// A CSV row's own time (docs/reference/sources/csv.md). Formats and zones are those of a SQL table. Pure.
#pragma once

#include <cstdint>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "forwarder/time/local_time.h"
#include "forwarder/time/time_format.h"

namespace holdfast {

struct RowTimeOptions {
  std::vector<std::string> columns;  // joined with a space; empty if rows have no time
  std::optional<TimeFormat> format;
  LocalZone zone;
};

// The times of the latest rows, which decide in the hour that a zone repeats. In nanoseconds since 1970.
struct RowTimeOrder {
  std::uint64_t latest = 0, earlier = 0;  // two different times; 0 if there is none
  std::uint64_t latest_rows = 0, earlier_rows = 0;
};

// Nanoseconds since 1970, which are added to `order`. Nothing if the text is not a time of the years 1970 to 2261, or
// the zone skips it.
std::optional<std::int64_t> read_row_time(const RowTimeOptions& options, std::string_view text, RowTimeOrder& order);

}  // namespace holdfast
