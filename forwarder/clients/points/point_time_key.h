// The key `point.time` of an HTTP target, which reads a point's time from its message. Threads: any.
#pragma once

#include <cstdint>
#include <optional>
#include <string_view>
#include <variant>

#include "forwarder/clients/points/series_times.h"
#include "forwarder/outcome.h"
#include "forwarder/reading/own_time.h"
#include "forwarder/reading/point_keys.h"
#include "spool/due.h"

namespace holdfast {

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
