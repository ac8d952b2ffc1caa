// A CSV row's own time, which in the hour that a zone repeats depends on the rows before it
// (forwarder/reading/RULES.md). Pure.
#pragma once

#include <cstdint>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "forwarder/reading/own_time.h"
#include "spool/record/envelope.h"

namespace holdfast {

struct RowTimeOptions {
  std::vector<std::string> columns;  // joined with a space; empty if rows have no time
  TimeSyntax syntax;
};

// The times of the latest rows, which decide in the hour that a zone repeats. In nanoseconds since 1970.
struct RowTimeOrder {
  std::uint64_t latest = 0, earlier = 0;  // two different times; 0 if there is none
  std::uint64_t latest_rows = 0, earlier_rows = 0;
  // After the times have stepped back as if an hour was repeated: where they had been, and in which direction they
  // went.
  std::uint64_t repeats_until = 0;
  bool repeat_descends = false;
};

struct RowTime {
  ReadingFacts facts{};            // about its own time
  std::uint64_t earlier_rows = 0;  // directly before it, with the same time
  std::string problem{};           // unless it has a date: the rest of a sentence about the time

  // Even if the zone is missing.
  bool is_known() const { return facts.own_time_ns != 0 && problem.empty(); }
};

// A time that is known is added to `order`.
RowTime read_row_time(const RowTimeOptions& options, std::string_view text, RowTimeOrder& order);
// Gives the row's message those facts. An own time becomes the origin's timestamp.
void set_row_time(const RowTime& time, Envelope& message);

}  // namespace holdfast
