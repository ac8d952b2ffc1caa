// Tells input that a listener has missed from input that was only delayed (B9 in appliance/gateway/balance/RULES.md).
//
// A request that is refused for now is remembered by its digest. It is missed unless the producer repeats it in time.
//
// Times are monotonic. Threads: one at a time.
#pragma once

#include <cstddef>
#include <cstdint>
#include <string_view>
#include <unordered_map>

#include "appliance/intake/refused_requests.h"

namespace holdfast {

class InputGaps {
 public:
  static constexpr Nanoseconds kRetryWithin = std::chrono::minutes(5);
  // So many requests show a producer that moves on. It gets only twice the time of Retry-After, because a power cut
  // erases what is still awaited.
  static constexpr std::size_t kManyRequests = 32;
  static constexpr Nanoseconds kManyRetryWithin = std::chrono::seconds(10);
  static constexpr std::size_t kMostAwaited = 4096;  // further requests are missed at once

  // For requests whose data will not arrive. `problem` is a string literal.
  void note_missed(std::uint64_t requests, std::string_view problem, Nanoseconds now);
  void note_deferred(std::uint32_t digest, Nanoseconds now);
  void note_accepted(std::uint32_t digest) { awaited_.erase(digest); }
  // The listener stops, so it will see no retry.
  void give_up(Nanoseconds now);
  bool awaits_retry() const { return !awaited_.empty(); }
  // Also counts the requests that are overdue.
  MissedInput assess(Nanoseconds now);

 private:
  struct Awaited {
    Nanoseconds refused_at{0};
    bool was_repeated = false;
  };

  std::unordered_map<std::uint32_t, Awaited> awaited_;
  MissedInput missed_;
};

}  // namespace holdfast
