// When a record's time tells the two passes of a repeated hour apart (T3 in forwarder/reading/RULES.md). Pure.
#pragma once

#include <chrono>

namespace holdfast {

// `pass` is the instant that is nearer to `received`. The margin allows for a sender whose clock is somewhat wrong.
inline bool is_near_enough_for_repeated_hour(std::chrono::seconds pass, std::chrono::seconds received) {
  return std::chrono::abs(pass - received) <= std::chrono::hours(3);
}

}  // namespace holdfast
