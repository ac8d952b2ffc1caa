#include "forwarder/clients/points/point_time_key.h"

#include <utility>

#include "forwarder/reading/origin.h"
#include "forwarder/reading/point_time.h"
#include "forwarder/reading/present_times.h"
#include "forwarder/time/repeated_hour.h"

namespace holdfast {

// Release 0.7.0 may have stored an unmarked record already, so it gets that release's time.
PointTimeKey::PointTimeKey(TimeSyntax syntax) : syntax_(std::move(syntax)), unmarked_syntax_(syntax_) {
  if (!syntax_.zone) unmarked_syntax_.zone = LocalZone::utc();
  unmarked_syntax_.first_second = 0;
}

std::variant<std::int64_t, Outcome> PointTimeKey::read(const DueRecord& record, std::string_view text,
                                                       std::string_view series, const SeriesTimes& times) const {
  const Envelope& envelope = record.envelope;
  const ReadingFacts& facts = envelope.reading;
  const std::int64_t timestamp = timestamp_of(envelope);
  const Result<OwnTime> time = read_own_time(facts.is_marked ? syntax_ : unmarked_syntax_, text, timestamp);
  if (!time) return rejected(Reason::rejected, "the value of point.time " + time.error().text);
  if (!time->has_clock()) return point_time(record);
  const bool lacks_zone = time->type == OwnTime::Type::lacks_zone;
  if (facts.has_own_time && (lacks_zone || time->nearest_to(timestamp) == timestamp))
    return times.of_record(record, series);
  if (lacks_zone)
    return hold_for_time_zone("the values of point.time have no offset; set point.time_zone to their zone");
  if (time->first_ns != time->second_ns && (facts.has_waited || file_of(envelope)))
    return rejected(Reason::rejected,
                    "the value of point.time occurs twice in its zone; name it in the source's `time` or `csv.time`, "
                    "which goes by the order of the readings");
  if (time->first_ns != time->second_ns && facts.is_marked &&
      !is_near_enough_for_repeated_hour(std::chrono::seconds(time->nearest_to(timestamp) / std::nano::den),
                                        std::chrono::seconds(timestamp / std::nano::den)))
    return rejected(Reason::rejected,
                    "the value of point.time occurs twice in its zone, and is too far from the record's time to tell "
                    "which is meant; requeue the record while point.time_zone is set to its offset");
  const std::int64_t time_ns = time->nearest_to(timestamp);
  return facts.is_marked ? times.with_digits(record, time_ns, time->is_exact, series) : time_ns;
}

std::optional<PointKeyTime> PointTimeKey::read_at_intake(const Envelope& message, std::string_view text) const {
  const std::int64_t timestamp = timestamp_of(message);
  const Result<OwnTime> time = read_own_time(syntax_, text, timestamp);
  if (!time || !time->has_clock()) return std::nullopt;
  return PointKeyTime{time->nearest_to(timestamp), time->is_exact};
}

}  // namespace holdfast
