// A target whose server states the time in the Date header of its responses (D10).
//
// Threads: as for Target.
#pragma once

#include <functional>
#include <optional>

#include "forwarder/target.h"

namespace holdfast {

struct DateSource {
  bool is_verified = false;  // by TLS
  // May be empty. Takes the place of Target::contact(), and sends a request that stores nothing. Sets `date` to the
  // server's time since 1970 at the end of the call, if the response has shown it.
  std::function<Result<void>(std::optional<Nanoseconds>& date)> ask{};
};

class DateTellingTarget {
 public:
  virtual ~DateTellingTarget() = default;
  // The target outlives the result.
  virtual DateSource date_source() = 0;
};

inline DateSource date_source_of(Target& target) {
  auto* const telling = dynamic_cast<DateTellingTarget*>(&target);
  return telling == nullptr ? DateSource() : telling->date_source();
}

}  // namespace holdfast
