// How much more of the spool a refill's copies may take without displacing kept records (R280 in spool/INVARIANTS.md).
// The spool does not count their bytes, so this estimates them by their average size. Pure; times are monotonic.
#pragma once

#include <algorithm>
#include <cstdint>

#include "spool/base/clock.h"

namespace holdfast {

class CopySpace {
 public:
  void note_committed(std::uint64_t bytes) {
    ++committed_;
    committed_bytes_ += bytes;
  }
  // 0 before the first copy.
  std::uint64_t average_bytes() const { return committed_bytes_ / std::max<std::uint64_t>(committed_, 1); }
  void note_settled(Nanoseconds now) {
    if (now >= freed_at_) unfreed_ = 0;
    ++unfreed_;
    freed_at_ = now + kFreedWithin;
  }

  // In bytes. `unused` is the spool's free space, including that of the kept files. It is above 0 once all is freed and
  // at most one copy is queued, because that copy may need the next as proof of its rejection (D1).
  std::uint64_t left(std::uint64_t unused, std::uint64_t kept_bytes, std::uint64_t queued, Nanoseconds now) const {
    const std::uint64_t copies = queued + (now < freed_at_ ? unfreed_ : 0);
    const std::uint64_t used = copies * average_bytes();
    const std::uint64_t spare = unused / 2 - std::min(unused / 2, 2 * kept_bytes);
    const std::uint64_t allowed = std::max(spare, kept_bytes / 3);
    if (used < allowed) return allowed - used;
    return queued <= 1 && now >= freed_at_ ? 1 : 0;
  }

 private:
  // The spool frees settled records within this time. The count begins again only after such a pause.
  static constexpr Nanoseconds kFreedWithin = std::chrono::seconds(6);

  std::uint64_t committed_ = 0, committed_bytes_ = 0, unfreed_ = 0;
  Nanoseconds freed_at_{0};
};

}  // namespace holdfast
