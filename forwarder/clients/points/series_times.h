// The digits of points whose time or series a target's table `point` decides (P6 in forwarder/reading/RULES.md). They
// are the record's own, unless its intake did not know that table. Such a record is placed as release 0.8.0 did, from
// a memory of the last 4,096 records that is not saved. Threads: any.
#pragma once

#include <cstdint>
#include <mutex>
#include <optional>
#include <string_view>
#include <unordered_map>
#include <utility>

#include "spool/due.h"

namespace holdfast {

// Times are nanoseconds since 1970, and `series` is a point's measurement and tags.
class SeriesTimes {
 public:
  // Before any other call: the payload or a header chooses among several series of one subject.
  void note_divided_subjects() { divides_subjects_ = true; }
  bool divides_subjects() const { return divides_subjects_; }

  std::int64_t of_record(const DueRecord& record, std::string_view series) const;
  // For a time that `point.time` has read, and that is not the record's own.
  std::int64_t with_digits(const DueRecord& record, std::int64_t time_ns, bool is_exact, std::string_view series) const;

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
    std::uint64_t content = 0, number = 0, digits = 0;
    std::uint64_t count = 0;  // of the readings before it with that time
  };

  // With `stored` digits, it only recognises a repeat.
  std::int64_t place(const DueRecord& record, std::int64_t time_ns, bool is_exact, std::string_view series,
                     std::optional<std::uint64_t> stored) const;
  // The distance from `wanted` to a place that is free or the owner's.
  std::uint64_t take(std::uint64_t wanted, const Owner& owner) const;

  bool divides_subjects_ = false;
  mutable std::mutex mutex_;  // guards the rest
  mutable RecentMap<Owner> points_;
  mutable RecentMap<Previous> previous_;
  mutable RecentMap<std::uint64_t> digits_;  // by record, for a retry
};

}  // namespace holdfast
