// One rate for all targets of an uplink. Targets that have to wait take turns. Pure; times are monotonic.
#pragma once

#include <algorithm>
#include <chrono>
#include <map>
#include <string>

#include "spool/base/clock.h"

namespace holdfast {

// Limits a rate. It starts empty, and may go into debt so that a large record passes. Pure; times are monotonic.
class TokenBucket {
 public:
  TokenBucket(double bytes_per_second, Nanoseconds now) : rate_(bytes_per_second), filled_at_(now) {}

  // Adds the tokens of the time that has passed, up to `depth` worth of them.
  void refill(Nanoseconds now, Nanoseconds depth) {
    tokens_ = std::max(tokens_, std::min(tokens_ + worth(now - filled_at_), worth(depth)));
    filled_at_ = now;
  }
  // A negative amount is a refund.
  void take(double bytes) { tokens_ -= bytes; }

  // How long until it holds `credit` worth of tokens; zero if it does.
  Nanoseconds time_until(Nanoseconds credit) const {
    const double seconds = std::clamp((worth(credit) - tokens_) / rate_, 0.0, kLongestSeconds);
    return std::chrono::ceil<Nanoseconds>(std::chrono::duration<double>(seconds));
  }

 private:
  static constexpr double kLongestSeconds = 1e9;

  double worth(Nanoseconds time) const { return rate_ * std::chrono::duration<double>(time).count(); }

  double rate_;
  Nanoseconds filled_at_;
  double tokens_ = 0;
};

class RateLimiter {
 public:
  RateLimiter(double bytes_per_second, Nanoseconds now) : bucket_(bytes_per_second, now) {}

  // Call before the other methods. `busy`: records have been in flight since the previous call.
  void advance(Nanoseconds now, bool busy);
  // How long the target must wait before it asks again; zero if it may send a record.
  Nanoseconds wait_for(const std::string& target, Nanoseconds now);
  // A negative amount is a refund.
  void charge(double bytes) { bucket_.take(bytes); }

 private:
  struct Turn {
    bool waiting = false;
    Nanoseconds since{0};
    Nanoseconds expires{0};  // a target that does not ask again holds up nobody
  };

  TokenBucket bucket_;
  std::map<std::string, Turn> turns_;
};

}  // namespace holdfast
