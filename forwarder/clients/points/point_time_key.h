// The key `point.time` of an HTTP target, which reads a point's time from its message. Threads: any.
#pragma once

#include <cstdint>
#include <mutex>
#include <optional>
#include <string_view>
#include <unordered_map>
#include <utility>
#include <variant>

#include "forwarder/outcome.h"
#include "forwarder/reading/own_time.h"
#include "forwarder/reading/point_keys.h"
#include "spool/due.h"

namespace holdfast {

// The digits of points whose time or series a target's table `point` decides (P6 in forwarder/reading/RULES.md). They
// are the record's own, unless its intake did not know that table. Such a record is placed as release 0.8.0 did, from
// a memory of the last 4,096 records that is not saved. Threads: any.
//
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

class PointTimeKey {
 public:
  explicit PointTimeKey(TimeSyntax syntax);

  // The point's time in nanoseconds since 1970, or why the record has none. `text` is the key's value in the record,
  // and `series` the point's measurement and tags.
  std::variant<std::int64_t, Outcome> read(const DueRecord& record, std::string_view text, std::string_view series,
                                           const SeriesTimes& times) const;
  // The time under which the intake places a message. Nothing if the text states none.
  std::optional<PointKeyTime> read_at_intake(const Envelope& message, std::string_view text) const;

 private:
  const TimeSyntax syntax_;
  TimeSyntax unmarked_syntax_;
};

}  // namespace holdfast
