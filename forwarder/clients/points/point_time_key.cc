#include "forwarder/clients/points/point_time_key.h"

#include <algorithm>
#include <functional>

#include "forwarder/encoding/dropped_file.h"
#include "forwarder/encoding/first_sequence.h"
#include "forwarder/reading/distinct_times.h"
#include "forwarder/reading/origin.h"
#include "forwarder/reading/point_time.h"
#include "forwarder/reading/present_times.h"
#include "forwarder/time/repeated_hour.h"
#include "spool/record/identity.h"

namespace holdfast {
namespace {

constexpr std::size_t kRecentSeriesPoints = 4096;
// Taking the higher of its checksum and the next digits drives every large group into the same range. That is kept for
// a device's own records, which release 0.8.0 has accepted. A hub still gets new ones.
constexpr std::uint64_t kMostJumpsAtHub = 8;

// 0 for a message. A row's id begins with that of its file.
std::uint64_t file_of_point(const Envelope& envelope) {
  if (!find_header(envelope, kLineHeader)) return 0;
  const std::string_view id = find_header(envelope, kIdempotencyKeyHeader).value_or("");
  return std::hash<std::string_view>()(id.substr(0, id.find('-'))) | 1U;
}

}  // namespace

std::int64_t SeriesTimes::of_record(const DueRecord& record, std::string_view series) const {
  const Envelope& envelope = record.envelope;
  const ReadingFacts& facts = envelope.reading;
  const std::int64_t time_ns = point_time(record);
  // A replay has no `settings`.
  const bool has_named_time = facts.has_own_time && (facts.settings != 0 || !facts.has_waited);
  if (!divides_subjects_ || !has_named_time || find_header(envelope, kLineHeader)) return time_ns;
  const bool is_final = facts.step >= kFinalStep;
  if (is_final && is_of_own_source(record)) return time_ns;
  // Another device cannot tell this target's sensors apart, so it has taken their repeats for new readings.
  const std::int64_t digits = own_time_digits(facts, envelope.payload);
  return place(record, time_ns - digits, facts.is_exact, series,
               is_final || facts.step == 0 ? std::optional(static_cast<std::uint64_t>(digits)) : std::nullopt);
}

std::int64_t SeriesTimes::with_digits(const DueRecord& record, std::int64_t time_ns, bool is_exact,
                                      std::string_view series) const {
  const Envelope& envelope = record.envelope;
  const ReadingFacts& facts = envelope.reading;
  if (facts.has_own_time || facts.step < kFinalStep) return place(record, time_ns, is_exact, series, std::nullopt);
  return time_ns + own_time_digits({.is_exact = is_exact, .step = facts.step}, envelope.payload);
}

template <typename Value>
std::pair<Value&, bool> SeriesTimes::RecentMap<Value>::find_or_add(std::uint64_t key) {
  if (const auto found = newer_.find(key); found != newer_.end()) return {found->second, true};
  auto node = older_.extract(key);
  if (newer_.size() >= kRecentSeriesPoints) {
    older_.swap(newer_);
    newer_.clear();
  }
  if (node.empty()) return {newer_[key], false};
  return {newer_.insert(std::move(node)).position->second, true};
}

std::int64_t SeriesTimes::place(const DueRecord& record, std::int64_t time_ns, bool is_exact, std::string_view series,
                                std::optional<std::uint64_t> stored) const {
  constexpr std::uint64_t kSpread = 0x9e37'79b9'7f4a'7c15;  // keeps the places of different series far apart
  const std::hash<std::string_view> hash;
  const Envelope& envelope = record.envelope;
  const std::uint64_t in_series = hash(series), start = (in_series * kSpread) + static_cast<std::uint64_t>(time_ns);
  const Owner owner{hash(as_text(envelope.payload)) + in_series, file_of_point(envelope), first_sequence_of(record)};
  const auto first = static_cast<std::uint64_t>(own_time_digits({.is_exact = is_exact}, envelope.payload));
  const std::scoped_lock lock(mutex_);
  const auto [digits, is_retry] = digits_.find_or_add(((owner.number + start) * kSpread) + owner.content);
  if (!is_retry) {
    const auto [previous, is_known] = previous_.find_or_add(owner.file != 0 ? owner.file : in_series);
    // A refill repeats a series from an earlier message on, which must not follow its own successors.
    const bool follows = is_known && previous.time_ns == time_ns && owner.number >= previous.number;
    if (follows && owner.file == 0 && previous.content == owner.content) {
      digits = previous.digits;
    } else {
      const bool jumps = owner.file == 0 && (previous.count + 1 < kMostJumpsAtHub || is_of_own_source(record));
      const std::uint64_t least = follows ? std::max(jumps ? first : 0, previous.digits + 1) : first;
      digits = stored ? *stored : least + take(start + least, owner);
      previous = {time_ns, owner.content, owner.number, digits, follows ? previous.count + 1 : 0};
    }
  }
  return time_ns + static_cast<std::int64_t>(digits % kMillisecondInNs);
}

// An equal row of another file is the same reading in another export. One of the same file is another reading.
std::uint64_t SeriesTimes::take(std::uint64_t wanted, const Owner& owner) const {
  const auto is_own = [&](const Owner& other) {
    return other.content == owner.content &&
           (owner.file == 0 || other.file != owner.file || other.number == owner.number);
  };
  const auto [start, is_taken] = points_.find_or_add(wanted);
  if (!is_taken || is_own(start)) {
    start = owner;
    return 0;
  }
  // Without this shortcut, the work for readings with one time would grow with the square of their number.
  const bool continues = start.file == owner.file && owner.number > start.number;
  std::uint64_t distance = (continues ? start.furthest : 0) + 1;
  for (;; ++distance) {
    const auto [other, is_known] = points_.find_or_add(wanted + distance);
    if (is_known && !is_own(other)) continue;
    other = owner;
    break;
  }
  if (const auto [again, is_known] = points_.find_or_add(wanted); is_known && again.file == owner.file)
    again.furthest = std::max(again.furthest, distance);
  return distance;
}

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
