// Gives the messages of one source their facts as readings, in the order of their arrival
// (forwarder/reading/RULES.md). Only its memory of own times outlasts a restart (saved_times.h). Threads: one.
#pragma once

#include <cstdint>
#include <memory>
#include <span>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include "appliance/intake/source.h"
#include "crypto/digest.h"
#include "forwarder/encoding/influx_lines.h"
#include "forwarder/reading/point_keys.h"

namespace holdfast {

class SourceTime;

struct ReadingRules {
  std::shared_ptr<const SourceTime> time{};  // null: messages have no time of their own, unless the source sets one
  bool names_files = false;
  std::vector<std::shared_ptr<const PointKeys>> point_keys{};  // of the targets that the source reaches
  std::string state_dir{}, state_name{};                       // of the saved times; empty: they are not saved
  ShortDigestKey secret{};                                     // as in DistinctTimes::Memory
};

class ReadingMarker {
 public:
  ReadingMarker();
  ~ReadingMarker();

  // A message that is marked already stays as it is. `later` are the unmarked ones that follow it in its batch.
  void mark(const ReadingRules& rules, std::string_view site, Incoming& message, std::span<const Incoming> later = {});
  // As in SavedTimes. Both may wait for the disk.
  void save_before_commit();
  void close();

 private:
  struct OwnTimes;

  void place_line(Envelope& envelope);
  std::uint64_t shift_in_burst(std::int64_t timestamp_ns);

  std::unique_ptr<OwnTimes> own_times_;  // null until a message has one
  std::int64_t burst_began_ms_ = 0, last_taken_ms_ = -1;
  // For lines of line protocol without a time.
  SharedPointTime rows_;
  std::pair<std::string, std::int64_t> file_of_rows_;  // and its time
  std::int64_t next_row_ = 0;
};

}  // namespace holdfast
