// Gives the readings of one source that state the same time different digits (P2 to P4 in RULES.md). A *group* is the
// readings of one series and time. appliance/intake/saved_times.h carries the memory across restarts. Threads: one.
#pragma once

#include <cstddef>
#include <cstdint>
#include <functional>
#include <optional>
#include <vector>

#include "crypto/digest.h"
#include "spool/record/reading_facts.h"

namespace holdfast {

inline constexpr std::int64_t kMillisecondInNs = 1'000'000;
// Added to a `step` that no target may replace (P6). It does not change the digits, also not in release 0.8.0.
inline constexpr std::uint64_t kFinalStep = kMillisecondInNs;

// appliance/intake/state/FILES.md says what the numbers mean for each type of entry.
struct TimeEntry {
  std::uint64_t key = 0;  // a digest; never 0
  std::uint64_t owner = 0;
  std::uint32_t digits = 0, extra = 0;
};

// The memory of DistinctTimes: a hash table that forgets its older half when it is full, and tells which entries have
// changed. It takes at most 3.5 MiB. Threads: one.
class TimeTable {
 public:
  static constexpr std::size_t kLeastRemembered = 49'152;  // of the entries that were put last

  std::optional<TimeEntry> find(std::uint64_t key) const;
  void put(const TimeEntry& entry);

  // The older ones come first. A key may occur twice, and its later entry counts.
  std::vector<TimeEntry> entries() const;
  bool has_changes() const { return !changed_.empty(); }
  // The entries that were put since forget_changes(). Nothing if they are too many to list.
  std::optional<std::vector<TimeEntry>> changes() const;
  void forget_changes() { changed_.clear(); }

 private:
  std::vector<TimeEntry> newer_, older_;  // open addressing; each size is 0 or a power of two
  std::size_t newer_count_ = 0;
  std::vector<std::uint64_t> changed_;
};

// The nanoseconds that a point adds to a reading's own time. They are less than a millisecond.
std::int64_t own_time_digits(const ReadingFacts& facts, ByteView payload);

// A hash that is the same in every run and release, so that it can be saved.
std::uint64_t reading_digest(std::uint64_t seed, ByteView bytes);

// For Reading::row.
inline std::uint64_t file_of_row_number(std::uint64_t row) {
  return row >> 32U;
}

class DistinctTimes {
 public:
  // After a crash, each group leaves out so many digits. Fewer may be in use without being on the disk.
  static constexpr std::uint32_t kDigitsSkippedAfterCrash = 1024;

  struct Reading {
    std::uint64_t series = 0;  // a digest of what sets its points apart at every target, such as its subject
    std::uint64_t sensor = 0;  // a digest of what tells the senders of one series apart
    std::int64_t time_ns = 0;
    bool is_exact = false;
    ByteView payload{};
    std::optional<std::uint64_t> row{};  // its origin's sequence, whose upper half differs for each file and export
    std::uint64_t earlier_rows = 0;      // with this time, directly before it in its file
    bool continues_file = false;         // it has grown, so its rows are no copies of earlier ones
    bool is_event = false;               // a message that is another reading, even if it equals the previous one
    // The row that follows it in its file with so many between them, if that has been read. May be empty.
    std::function<std::optional<Reading>(std::size_t)> row_below{};
  };
  struct Place {
    std::uint64_t step = 0, shift_ms = 0;  // as in ReadingFacts, but without kFinalStep
    bool operator==(const Place&) const = default;
  };
  struct Memory {
    TimeTable table;
    ShortDigestKey secret{};  // keys its digests, which would otherwise reveal short payloads and times
    std::uint32_t crashes = 0;
    // For the caller that saves it, and resets these.
    std::uint64_t unsynced_digits = 0;  // by which the groups have advanced, in all
    bool has_equal_times = false;       // a group has advanced
    std::vector<TimeEntry> last_row;    // the entries of the latest row, whose group the next row may continue

    std::uint64_t digest(std::uint8_t type, std::uint64_t first, std::uint64_t second) const;  // never 0
  };

  Place place(const Reading& reading);
  Memory& memory() { return memory_; }

 private:
  // The reading's entry, if it has come before. Otherwise only the key and owner of a new one.
  struct Match {
    TimeEntry entry;
    bool is_known = false;
    std::uint64_t key_after_gap = 0;  // finds a new row whose digits do not directly follow those above it
  };
  std::uint64_t group_key(const Reading& reading, std::uint32_t later_ns = 0) const;
  std::uint64_t content_key(const Reading& reading) const;
  bool begins_copy(const Reading& reading, std::uint32_t digits, const TimeEntry& group) const;
  Match match_message(const Reading& reading, const TimeEntry& group);
  Match match_row(const Reading& reading, std::uint64_t row, const std::optional<TimeEntry>& above,
                  TimeEntry& group) const;
  std::uint32_t next_digits(const Reading& reading, const TimeEntry& group);
  std::uint32_t take_millisecond(const Reading& reading);

  Memory memory_;
  std::int64_t taken_from_ms_ = 0, taken_until_ms_ = -1;  // none between these is free
  std::optional<std::uint64_t> copying_file_;             // of the previous row, if that had come before
};

}  // namespace holdfast
