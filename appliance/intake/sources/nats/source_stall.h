// Detects a consumer that has messages waiting and makes no progress, whatever the cause. Pure; the caller holds the
// lock.
#pragma once

#include <optional>

#include "forwarder/clients/nats/nats_messages.h"
#include "forwarder/net/bounded_call.h"

namespace holdfast {

class StallDetector {
 public:
  explicit StallDetector(Nanoseconds limit) : limit_(limit) {}

  // Takes the consumer's state as the server reports it.
  void observe(const ConsumerInfo& consumer, Moment now);
  // A new message arrived, or holdfast itself is applying back-pressure.
  void reset() { last_.reset(); }
  bool stalled() const { return last_ && waited_ >= allowed_; }

 private:
  struct Sample {
    Moment at;
    std::uint64_t floor = 0, unacknowledged = 0;
  };
  Nanoseconds limit_;
  std::optional<Sample> last_;
  Nanoseconds waited_{0}, allowed_{0};
};

}  // namespace holdfast
