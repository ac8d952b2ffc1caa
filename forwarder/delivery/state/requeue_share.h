// What automatic requeues may take from a budget's share for retries (D4). Pure.
//
// The scheduler treats a requeued record as new, and charges only its third and later attempts. The earlier ones are
// therefore paid before the record leaves the quarantine.
#pragma once

#include "forwarder/delivery/state/past_rejections.h"
#include "forwarder/delivery/state/retry_wait.h"
#include "forwarder/uplink/uplink.h"

namespace holdfast {

// The records that are requeued together share their connections, which the first one pays.
inline std::int64_t requeue_cost(std::int64_t wire_bytes, bool is_first) {
  return static_cast<std::int64_t>(kQuickAttempts) * (wire_bytes + (is_first ? kConnectionBytes : 0));
}

inline std::int64_t paid_in_period(const RetryCharge& paid, const RetryShare& share) {
  return paid.period == share.period ? paid.bytes : 0;
}

// Half of the share is kept for other retries, which include those that return a record to the quarantine. Only the
// first requeue of a period may take more.
inline bool fits_requeue_share(std::int64_t cost, const RetryCharge& paid, const RetryShare& share) {
  return share.used + cost <= (paid_in_period(paid, share) == 0 ? share.bytes : share.bytes / 2);
}

}  // namespace holdfast
