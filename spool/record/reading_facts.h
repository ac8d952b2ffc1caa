// What the accepting device knew about a record as a reading (forwarder/reading/RULES.md). It is stored with the record
// and travels with it to a hub. It is no part of a key, of a comparison of contents, or of max_record_bytes. A value.
#pragma once

#include <array>
#include <cstddef>
#include <cstdint>
#include <optional>

namespace holdfast {

struct ReadingFacts {
  // False if a release before 0.8.0 accepted the record, which then keeps the series and time that it had there.
  bool is_marked = false;
  bool has_own_time = false;
  bool is_exact = false;       // the own time has digits below the millisecond
  bool lacks_time = false;     // the source names a time that it could not read; `own_time_ns` is provisional
  bool is_later_hour = false;  // in an hour that the zone repeats, the order of the readings shows the second pass
  bool has_waited = false;     // at a broker, so that its time of receipt is late
  bool names_file = false;     // its source may have several loggers

  std::int64_t own_time_ns = 0;      // 0 if it has none, or if the origin's timestamp is that time
  std::uint64_t settings = 0;        // the checksum of the settings that its time was read with; 0 if there were none
  std::uint64_t step = 0;            // keeps it apart from other readings with the same time, below the millisecond
  std::uint64_t shift_ms = 0;        // the same for a receiver that keeps only milliseconds
  std::uint64_t first_sequence = 0;  // in the spool, if a requeue has given it another

  bool operator==(const ReadingFacts&) const = default;
};

// All facts except `is_marked`, as the formats store them (spool/FORMAT.md, "Reading facts"). Most are 0.
using FactNumbers = std::array<std::uint64_t, 6>;
inline constexpr unsigned kAllFactNumbers = 63;

FactNumbers fact_numbers(const ReadingFacts& facts);
// Has a bit for each number that is not 0, beginning with the lowest.
unsigned fact_mask(const FactNumbers& numbers);
// Nothing if a flag is unknown.
std::optional<ReadingFacts> facts_from_numbers(bool is_marked, const FactNumbers& numbers);

// Calls `write(index, number)` for each number that the mask has.
template <typename Write>
void write_fact_numbers(const FactNumbers& numbers, Write write) {
  for (std::size_t index = 0; index < numbers.size(); ++index) {
    if (numbers[index] != 0) write(index, numbers[index]);
  }
}

// Calls `read(index)` for each bit of the mask. Nothing unless this is the only encoding of valid facts.
template <typename Read>
std::optional<ReadingFacts> read_fact_numbers(bool is_marked, std::uint64_t mask, Read read) {
  FactNumbers numbers{};
  for (std::size_t index = 0; index < numbers.size(); ++index) {
    if (((mask >> index) & 1U) != 0) numbers[index] = read(index);
  }
  return mask != 0 && mask == fact_mask(numbers) ? facts_from_numbers(is_marked, numbers) : std::nullopt;
}

}  // namespace holdfast
