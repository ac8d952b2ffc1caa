#include "appliance/intake/sources/nats/source_stall.h"

#include <algorithm>
#include <utility>

namespace holdfast {
namespace {

// Samples further apart than this span a disconnect or a suspension, which is not a stall.
constexpr Nanoseconds kLongestGap = std::chrono::seconds(7);
// How long new messages may wait behind redeliveries, however long ack_wait is.
constexpr Nanoseconds kLongestBlock = std::chrono::seconds(30);

// Messages that were delivered to a previous run only come again when their ack_wait has passed.
Nanoseconds redelivery_delay(const ConsumerInfo& consumer) {
  const ConsumerConfig& config = consumer.config;
  Nanoseconds delay = config.ack_wait;
  for (const Nanoseconds wait : config.backoff) delay = std::max(delay, wait);
  if (consumer.pending == 0) return delay;
  const bool full =
      config.max_ack_pending > 0 && std::cmp_greater_equal(consumer.unacknowledged, config.max_ack_pending);
  return full ? std::min(delay, kLongestBlock) : Nanoseconds(0);
}

}  // namespace

void StallDetector::observe(const ConsumerInfo& consumer, Moment now) {
  if (consumer.pending == 0 && consumer.unacknowledged == 0) return reset();
  const bool stuck =
      last_ && consumer.floor_sequence == last_->floor && consumer.unacknowledged >= last_->unacknowledged;
  waited_ = stuck ? waited_ + std::min<Nanoseconds>(now - last_->at, kLongestGap) : Nanoseconds(0);
  allowed_ = limit_ + redelivery_delay(consumer);
  last_ = Sample{now, consumer.floor_sequence, consumer.unacknowledged};
}

}  // namespace holdfast
