// What the intake must know of a target's table `point` to keep its points apart (P6 in RULES.md). Threads: any.
#pragma once

#include <cstdint>
#include <optional>
#include <string>
#include <string_view>

#include "spool/record/envelope.h"

namespace holdfast {

// A time that `point.time` reads, in nanoseconds since 1970. If its zone is missing, it is as if that were UTC.
struct PointKeyTime {
  std::int64_t ns = 0;
  bool is_exact = false;  // it has digits below the millisecond
  bool operator==(const PointKeyTime&) const = default;
};

class PointKeys {
 public:
  struct Values {
    std::string series{};  // empty unless a field or header names the measurement or a tag
    std::optional<PointKeyTime> time{};
    // If the subject is no tag: what remains of it in the series. Subjects with the same text share their series.
    std::optional<std::string> rest_of_subject{};
  };

  virtual ~PointKeys() = default;
  // All are empty if the message does not become a point. `site` accepts it.
  virtual Values values_of(const Envelope& message, std::string_view site) const = 0;
};

}  // namespace holdfast
