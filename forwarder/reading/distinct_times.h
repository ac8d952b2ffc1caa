// Keeps readings apart that state the same time (P2 to P4 in RULES.md). It remembers at least the last 4,096 readings,
// in about 2 MiB. Threads: one.
#pragma once

#include <cstdint>
#include <unordered_map>
#include <utility>

#include "crypto/bytes.h"
#include "spool/record/envelope.h"

namespace holdfast {

inline constexpr std::int64_t kMillisecondInNs = 1'000'000;

// The nanoseconds that a point adds to a reading's own time. They are less than a millisecond.
std::int64_t own_time_digits(const ReadingFacts& facts, ByteView payload);

class DistinctTimes {
 public:
  struct Reading {
    std::uint64_t series = 0;  // a hash of what sets its points apart from others, such as its subject
    std::int64_t time_ns = 0;
    ByteView payload;
    std::uint64_t file = 0;          // for a row: a hash that differs for each file and each export, and is never 0
    std::uint64_t number = 0;        // rises in the file or the source, and stays the same if a reading comes again
    std::uint64_t earlier_rows = 0;  // with this time, directly before it in its file
    bool is_event = false;           // a message that is another reading, even if it equals an earlier one
  };

  // Lacks only `earlier_rows` and `is_event`.
  static Reading reading_of(const Envelope& envelope, std::uint64_t series, std::int64_t time_ns);

  // Sets `step` and `shift_ms`, and needs `is_exact`.
  void place(const Reading& reading, ReadingFacts& facts);
  // For a record that may come again after others. `record` is a hash that identifies it. Sets only `step`.
  void place_once(std::uint64_t record, const Reading& reading, ReadingFacts& facts);

 private:
  // Forgets the older half of its entries when it is full.
  template <typename Value>
  class RecentMap {
   public:
    // The entry stays valid during the next 4,096 calls.
    std::pair<Value&, bool> find_or_add(std::uint64_t key);

   private:
    std::unordered_map<std::uint64_t, Value> newer_, older_;
  };

  struct Owner {
    std::uint64_t content = 0, file = 0, number = 0;
    std::uint64_t furthest = 0;  // of the places after this one, the last that its file has taken
  };
  struct Previous {
    std::int64_t time_ns = 0;
    std::uint64_t content = 0, step = 0, shift_ms = 0;
    std::uint64_t digits = 0;
    std::uint64_t unseen_rows = 0;  // with that time, which an earlier run has read
    std::uint64_t number = 0;
  };

  // Returns the distance from `first` to a place that is free or the reading's own, at least `least`.
  static std::uint64_t take(RecentMap<Owner>& places, std::uint64_t first, std::uint64_t least, const Owner& owner);

  RecentMap<Owner> points_, milliseconds_;
  RecentMap<Previous> previous_;
  RecentMap<std::uint64_t> steps_;  // by record
};

}  // namespace holdfast
