#include "forwarder/reading/distinct_times.h"

#include <algorithm>
#include <functional>
#include <string_view>

#include "crypto/digest.h"
#include "forwarder/encoding/dropped_file.h"
#include "spool/record/identity.h"

namespace holdfast {
namespace {

constexpr std::size_t kRecentReadings = 4096;

// The last tenth of the millisecond is left for the readings that follow with the same time.
constexpr std::uint32_t kChecksumRange = 900'000;

std::uint64_t first_own_digits(bool is_exact, ByteView payload) {
  return is_exact ? 0 : crc32c(payload) % kChecksumRange;
}

}  // namespace

std::int64_t own_time_digits(const ReadingFacts& facts, ByteView payload) {
  return static_cast<std::int64_t>((first_own_digits(facts.is_exact, payload) + facts.step) % kMillisecondInNs);
}

template <typename Value>
std::pair<Value&, bool> DistinctTimes::RecentMap<Value>::find_or_add(std::uint64_t key) {
  if (const auto found = newer_.find(key); found != newer_.end()) return {found->second, true};
  auto node = older_.extract(key);
  if (newer_.size() >= kRecentReadings) {
    older_.swap(newer_);
    newer_.clear();
  }
  if (node.empty()) return {newer_[key], false};
  return {newer_.insert(std::move(node)).position->second, true};
}

// An equal row of another file is the same reading in another export. One of the same file is another reading.
std::uint64_t DistinctTimes::take(RecentMap<Owner>& places, std::uint64_t first, std::uint64_t least,
                                  const Owner& owner) {
  const auto is_own = [&](const Owner& other) {
    return other.content == owner.content &&
           (owner.file == 0 || other.file != owner.file || other.number == owner.number);
  };
  const auto [start, is_taken] = places.find_or_add(first + least);
  if (!is_taken || is_own(start)) {
    start = owner;
    return least;
  }
  // Without this shortcut, the work for readings with one time would grow with the square of their number.
  const bool continues = start.file == owner.file && owner.number > start.number;
  std::uint64_t distance = (continues ? start.furthest : 0) + 1;
  for (;; ++distance) {
    const auto [other, is_known] = places.find_or_add(first + least + distance);
    if (is_known && !is_own(other)) continue;
    other = owner;
    break;
  }
  if (const auto [again, is_known] = places.find_or_add(first + least); is_known && again.file == owner.file)
    again.furthest = std::max(again.furthest, distance);
  return least + distance;
}

DistinctTimes::Reading DistinctTimes::reading_of(const Envelope& envelope, std::uint64_t series, std::int64_t time_ns) {
  Reading reading{
      .series = series, .time_ns = time_ns, .payload = envelope.payload, .number = envelope.origin.sequence};
  if (find_header(envelope, kLineHeader)) {
    // A row's id begins with that of its file.
    const std::string_view id = find_header(envelope, kIdempotencyKeyHeader).value_or("");
    reading.file = std::hash<std::string_view>()(id.substr(0, id.find('-'))) | 1U;
  }
  return reading;
}

void DistinctTimes::place_once(std::uint64_t record, const Reading& reading, ReadingFacts& facts) {
  const auto [step, is_known] = steps_.find_or_add(record);
  if (!is_known) {
    // A refill repeats a series from an earlier message on, which must not follow its own successors.
    Previous& previous = previous_.find_or_add(reading.file != 0 ? reading.file : reading.series).first;
    if (reading.number < previous.number) previous = {};
    place(reading, facts);
    step = facts.step;
  }
  facts.step = step;
}

void DistinctTimes::place(const Reading& reading, ReadingFacts& facts) {
  constexpr std::uint64_t kSpread = 0x9e37'79b9'7f4a'7c15;  // keeps the places of different series far apart
  const bool is_row = reading.file != 0;
  const std::uint64_t content = std::hash<std::string_view>()(as_text(reading.payload)) + reading.series;
  const Owner owner{reading.is_event ? content + (reading.number * kSpread) : content, reading.file, reading.number};
  const auto [previous, is_known] = previous_.find_or_add(is_row ? reading.file : reading.series);
  const bool has_same_time = is_known && previous.time_ns == reading.time_ns;
  if (has_same_time && !is_row && previous.content == owner.content) {
    facts.step = previous.step;
    facts.shift_ms = previous.shift_ms;
    return;
  }
  const std::uint64_t first = first_own_digits(facts.is_exact, reading.payload);
  const std::uint64_t unseen_rows = has_same_time ? previous.unseen_rows : reading.earlier_rows;
  const bool follows = has_same_time && !is_row;
  const auto time = static_cast<std::uint64_t>(reading.time_ns);
  std::uint64_t least = follows ? std::max(first, previous.digits + 1) : first;
  // Rows count on from the checksum of the first, so that two groups with one time seldom meet. If an earlier run has
  // read that row, any checksum is possible.
  if (is_row && has_same_time) {
    least = previous.digits + 1;
  } else if (unseen_rows > 0) {
    least = (facts.is_exact ? 0 : kChecksumRange) + unseen_rows;
  }
  const std::uint64_t digits = take(points_, (reading.series * kSpread) + time, least, owner);
  facts.step = (digits + kMillisecondInNs - first) % kMillisecondInNs;
  facts.shift_ms = take(milliseconds_, time / kMillisecondInNs, follows ? previous.shift_ms + 1 : unseen_rows, owner);
  previous = {reading.time_ns, owner.content, facts.step, facts.shift_ms, digits, unseen_rows, reading.number};
}

}  // namespace holdfast
