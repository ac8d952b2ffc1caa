#include "forwarder/clients/points/series_times.h"

#include <functional>

#include "forwarder/encoding/dropped_file.h"
#include "forwarder/encoding/first_sequence.h"
#include "forwarder/reading/point_time.h"

namespace holdfast {

// The intake has taken a subject's messages for one series, in which a repeat after another message is a new reading.
std::int64_t SeriesTimes::of_record(const DueRecord& record, std::string_view series) const {
  const Envelope& envelope = record.envelope;
  const ReadingFacts& facts = envelope.reading;
  const std::int64_t time_ns = point_time(record);
  const bool has_named_time = facts.has_own_time && facts.settings != 0;
  if (!divides_subjects_ || !has_named_time || find_header(envelope, kLineHeader)) return time_ns;
  return with_digits(record, time_ns - own_time_digits(facts, envelope.payload), facts.is_exact, series);
}

std::int64_t SeriesTimes::with_digits(const DueRecord& record, std::int64_t time_ns, bool is_exact,
                                      std::string_view series) const {
  const Envelope& envelope = record.envelope;
  constexpr std::uint64_t kSpread = 0x9e37'79b9'7f4a'7c15;
  auto reading = DistinctTimes::reading_of(envelope, std::hash<std::string_view>()(series), time_ns);
  reading.number = first_sequence_of(record);
  ReadingFacts facts{.is_exact = is_exact};
  const std::uint64_t id = (reading.number * kSpread) + reading.series +
                           static_cast<std::uint64_t>(time_ns + own_time_digits(facts, envelope.payload));
  const std::scoped_lock lock(mutex_);
  times_.place_once(id, reading, facts);
  return time_ns + own_time_digits(facts, envelope.payload);
}

}  // namespace holdfast
