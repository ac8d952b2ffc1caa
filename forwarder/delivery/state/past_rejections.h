// What the scheduler is told about rejections in this run and earlier ones, so that neither a restart nor a sync renews
// the budget's share for retries (D4). Values.
#pragma once

#include <cstdint>
#include <functional>

#include "spool/spool.h"

namespace holdfast {

struct RetryCharge {
  std::int64_t period = -1;  // RetryShare::period; negative: none
  std::int64_t bytes = 0;
};

struct PastRejections {
  std::uint64_t count = 0;       // of this record
  std::int64_t retried_in = -1;  // the period of its last third or later rejection on a budget
  RetryCharge of_target{};       // what such rejections of all records have cost
};

// Must not wait, and must not use the payload.
using FindPastRejections = std::function<PastRejections(const DueRecord&)>;

}  // namespace holdfast
