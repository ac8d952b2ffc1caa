// Learns the size of batches that a firewall lets pass, if it refuses large bodies with 403 instead of 413. A batch's
// size is the sum of size_of() its records. Pure; times are monotonic.
#pragma once

#include <algorithm>
#include <cstddef>
#include <cstdint>

#include "spool/base/clock.h"

namespace holdfast {

class BatchSizeLimit {
 public:
  static std::size_t size_of(std::size_t payload_bytes) { return payload_bytes + kRecordOverhead; }

  // A single record may exceed it.
  std::size_t most() const { return forbidden_ / 2; }

  // Returns whether the records should be sent again in smaller batches.
  bool note_forbidden(std::size_t records, std::size_t size, Nanoseconds now) {
    if (records == 1 && size < forbidden_) {  // so size may not be the cause
      forbidden_ = SIZE_MAX;
      forbids_all_ = true;
    }
    if (records == 1 || forbids_all_) return false;
    forbidden_ = std::min(forbidden_, size);
    changed_at_ = now;
    return true;
  }
  void note_passed(Nanoseconds now) {
    forbids_all_ = false;
    if (forbidden_ > SIZE_MAX / 2 || now - changed_at_ < kDoublesAfter) return;
    forbidden_ *= 2;
    changed_at_ = now;
  }

 private:
  static constexpr std::size_t kRecordOverhead = 64;                   // so that empty records count
  static constexpr Nanoseconds kDoublesAfter = std::chrono::hours(1);  // the firewall may have been changed

  std::size_t forbidden_ = SIZE_MAX;  // the smallest such batch
  Nanoseconds changed_at_{0};
  bool forbids_all_ = false;  // a single record was forbidden, and nothing has passed since
};

}  // namespace holdfast
