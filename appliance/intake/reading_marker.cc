#include "appliance/intake/reading_marker.h"

#include <functional>
#include <utility>

#include "forwarder/encoding/dropped_file.h"
#include "forwarder/encoding/file_piece.h"
#include "forwarder/reading/source_time.h"
#include "spool/record/identity.h"

namespace holdfast {

void ReadingMarker::mark(const ReadingRules& rules, std::string_view site, Incoming& message) {
  Envelope& envelope = message.envelope;
  ReadingFacts& facts = envelope.reading;
  if (std::exchange(facts.is_marked, true) || message.unreadable != Reason::none) return;
  if (is_piece(envelope)) return;
  facts.names_file = rules.names_files;
  if (rules.time != nullptr && rules.time->has_columns()) {
    facts.settings = rules.time->checksum();
  } else if (rules.time != nullptr) {
    (void)rules.time->apply(envelope, site);  // a failure is reported when the record is due
  }
  if (facts.has_own_time || facts.lacks_time) {
    place_own_time(message);
  } else if (may_be_influx_point(as_text(envelope.payload)) && find_header(envelope, kLineHeader)) {
    place_line(envelope);
  }
  if (!facts.has_own_time && facts.own_time_ns == 0) facts.shift_ms = shift_in_burst(envelope.origin.timestamp_ns);
}

// A provisional time counts too, so that the readings stay apart once it can be read.
void ReadingMarker::place_own_time(Incoming& message) {
  const std::hash<std::string_view> hash;
  Envelope& envelope = message.envelope;
  ReadingFacts& facts = envelope.reading;
  std::uint64_t series = hash(envelope.subject);
  if (facts.names_file) series += 3 * hash(find_header(envelope, kPathHeader).value_or(""));
  auto reading =
      DistinctTimes::reading_of(envelope, series, facts.lacks_time ? facts.own_time_ns : timestamp_of(envelope));
  reading.earlier_rows = message.earlier_rows;
  // Its time is from `waited_time`, and it would have been a point of its own if it had not waited.
  reading.is_event = facts.has_waited && facts.settings == 0 && !message.is_replay;
  own_times_.place(reading, facts);
}

// P5. The count continues through all files, because several can have one time. It starts at the first line's sequence,
// which differs for each file, and lies beyond the numbers of an earlier run that began with this file.
void ReadingMarker::place_line(Envelope& envelope) {
  const std::string_view line = as_text(envelope.payload);
  if (!lacks_influx_time(line)) return;
  const std::pair file(DistinctTimes::reading_of(envelope, 0, 0).file, envelope.origin.timestamp_ns);
  if (std::exchange(file_of_rows_, file) != file) rows_ = {};
  if (next_row_ == 0) next_row_ = 1 + static_cast<std::int64_t>(envelope.origin.sequence % (kMillisecondInNs / 2));
  const std::int64_t row = rows_.time_of(line, next_row_);
  if (row == next_row_) next_row_ = 1 + (next_row_ % (kMillisecondInNs - 1));
  envelope.reading.step = static_cast<std::uint64_t>(row);
}

// Each message gets the first millisecond that no earlier one has.
std::uint64_t ReadingMarker::shift_in_burst(std::int64_t timestamp_ns) {
  const std::int64_t own_ms = timestamp_ns / kMillisecondInNs;
  if (own_ms >= burst_began_ms_ && own_ms <= last_taken_ms_)
    return static_cast<std::uint64_t>(++last_taken_ms_ - own_ms);
  burst_began_ms_ = last_taken_ms_ = own_ms;
  return 0;
}

}  // namespace holdfast
