#include "forwarder/reading/point_time.h"

#include <algorithm>

#include "crypto/digest.h"
#include "forwarder/encoding/dropped_file.h"
#include "forwarder/encoding/first_sequence.h"
#include "forwarder/reading/distinct_times.h"
#include "forwarder/reading/own_time.h"

namespace holdfast {
namespace {

std::int64_t time_in_point_range(const Envelope& envelope) {
  constexpr std::int64_t kLast = (kLastOwnSecond + 1) * std::nano::den;
  return std::clamp(timestamp_of(envelope), -kLast, kLast);
}

std::int64_t millisecond_with_digits(const Envelope& envelope, std::uint64_t number) {
  return (time_in_point_range(envelope) / kMillisecondInNs * kMillisecondInNs) +
         static_cast<std::int64_t>(number % kMillisecondInNs);
}

}  // namespace

std::int64_t point_time(const DueRecord& record) {
  const Envelope& envelope = record.envelope;
  const ReadingFacts& facts = envelope.reading;
  if (facts.has_own_time) return time_in_point_range(envelope) + own_time_digits(facts, envelope.payload);
  // Each run counts from a multiple of 2^32 (R5). The golden ratio keeps the numbers of neighbouring runs far apart.
  constexpr std::uint64_t kBetweenRuns = 618'034;
  const std::uint64_t sequence = first_sequence_of(record);
  return millisecond_with_digits(envelope, ((sequence >> 32U) * kBetweenRuns) + (sequence & UINT32_MAX));
}

std::int64_t line_time(const DueRecord& record, std::string_view site) {
  const Envelope& envelope = record.envelope;
  const ReadingFacts& facts = envelope.reading;
  if (facts.has_own_time) return point_time(record);
  if (find_header(envelope, kLineHeader) || find_header(envelope, kModifiedHeader))
    return facts.step != 0 ? millisecond_with_digits(envelope, facts.step) : point_time(record);
  if (!envelope.origin.stream.empty()) return time_in_point_range(envelope);
  // Each source counts the messages of a millisecond from 0, and a line need not name its site.
  constexpr std::uint32_t kSourceRange = 900'000;
  return time_in_point_range(envelope) +
         (((3 * crc32c(as_bytes(site))) + crc32c(as_bytes(envelope.source))) % kSourceRange);
}

}  // namespace holdfast
