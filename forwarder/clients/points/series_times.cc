#include "forwarder/clients/points/series_times.h"

#include <functional>

#include "forwarder/encoding/dropped_file.h"
#include "forwarder/reading/point_time.h"

namespace holdfast {

// The intake has taken a subject's messages for one series, in which a repeat after another message is a new reading.
// Its step is the least one, because it keeps the order across a restart.
std::int64_t SeriesTimes::of_record(const DueRecord& record, std::string_view series) const {
  const Envelope& envelope = record.envelope;
  const ReadingFacts& facts = envelope.reading;
  const std::int64_t time_ns = point_time(record);
  const bool has_named_time = facts.has_own_time && facts.settings != 0;
  if (!divides_subjects_ || !has_named_time || find_header(envelope, kLineHeader)) return time_ns;
  return with_digits(envelope, time_ns - own_time_digits(facts, envelope.payload), facts.is_exact, series, facts.step);
}

std::int64_t SeriesTimes::with_digits(const Envelope& envelope, std::int64_t time_ns, bool is_exact,
                                      std::string_view series, std::uint64_t least_step) const {
  constexpr std::uint64_t kSpread = 0x9e37'79b9'7f4a'7c15;
  auto reading = DistinctTimes::reading_of(envelope, std::hash<std::string_view>()(series), time_ns);
  reading.least_step = least_step;
  ReadingFacts facts{.is_exact = is_exact};
  // The origin stays the same after a requeue, and in a refill's copy.
  const std::uint64_t id = (envelope.origin.sequence * kSpread) + reading.series +
                           static_cast<std::uint64_t>(time_ns + own_time_digits(facts, envelope.payload));
  const std::scoped_lock lock(mutex_);
  times_.place_once(id, reading, facts);
  return time_ns + own_time_digits(facts, envelope.payload);
}

}  // namespace holdfast
