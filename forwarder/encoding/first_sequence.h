// A record's place in the order in which its device accepted messages. Pure.
#pragma once

#include <cstdint>

#include "spool/due.h"

namespace holdfast {

// It rises across restarts, and stays the same after a requeue, in a refill's copy and behind a gateway.
inline std::uint64_t first_sequence_of(const DueRecord& record) {
  const std::uint64_t before_requeue = record.envelope.reading.first_sequence;
  return before_requeue != 0 ? before_requeue : record.first_accepted().sequence;
}

}  // namespace holdfast
