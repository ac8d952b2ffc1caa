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
  if (facts.has_own_time || facts.lacks_time) place_own_time(message);
  if (!facts.has_own_time && facts.own_time_ns == 0) facts.shift_ms = shift_in_burst(envelope.origin.timestamp_ns);
}

// Readings whose time is unreadable count as having the same, so that they stay apart once it can be read.
void ReadingMarker::place_own_time(Incoming& message) {
  const std::hash<std::string_view> hash;
  Envelope& envelope = message.envelope;
  ReadingFacts& facts = envelope.reading;
  DistinctTimes::Reading reading{hash(envelope.subject), facts.lacks_time ? facts.own_time_ns : timestamp_of(envelope),
                                 envelope.payload};
  reading.number = envelope.origin.sequence;
  if (facts.names_file) reading.series += 3 * hash(find_header(envelope, kPathHeader).value_or(""));
  if (find_header(envelope, kLineHeader)) {
    // A row's id begins with that of its file.
    const std::string_view id = find_header(envelope, kIdempotencyKeyHeader).value_or("");
    reading.file = hash(id.substr(0, id.find('-'))) | 1U;
    reading.earlier_rows = message.earlier_rows;
  }
  own_times_.place(reading, facts);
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
