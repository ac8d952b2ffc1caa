// Gives the messages of one source their facts as readings, in the order of their arrival
// (forwarder/reading/RULES.md). It remembers only recent messages, and nothing across a restart. Threads: one.
#pragma once

#include <cstdint>
#include <memory>
#include <string_view>
#include <utility>

#include "appliance/intake/source.h"
#include "forwarder/encoding/influx_lines.h"
#include "forwarder/reading/distinct_times.h"

namespace holdfast {

class SourceTime;

struct ReadingRules {
  std::shared_ptr<const SourceTime> time{};  // null: messages have no time of their own, unless the source sets one
  bool names_files = false;
};

class ReadingMarker {
 public:
  // A message that is marked already stays as it is.
  void mark(const ReadingRules& rules, std::string_view site, Incoming& message);

 private:
  void place_own_time(Incoming& message);
  void place_line(Envelope& envelope);
  std::uint64_t shift_in_burst(std::int64_t timestamp_ns);

  DistinctTimes own_times_;
  std::int64_t burst_began_ms_ = 0, last_taken_ms_ = -1;
  // For lines of line protocol without a time.
  SharedPointTime rows_;
  std::pair<std::uint64_t, std::int64_t> file_of_rows_;  // and its time
  std::int64_t next_row_ = 0;
};

}  // namespace holdfast
