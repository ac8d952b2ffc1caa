// What remains of the files that were in a drop directory when a catch-up began. Values.
#pragma once

#include <cstdint>

#include "spool/base/clock.h"

namespace holdfast {

struct MarkedFiles {
  bool has_unread = false;  // then the counts are incomplete
  std::uint64_t not_quiet = 0;
  std::uint64_t blocked = 0;
  std::uint64_t in_pieces = 0;                      // and not wholly committed
  std::uint64_t changing = 0;                       // since the catch-up began, so it does not wait for them
  Nanoseconds first_quiet_at = Nanoseconds::max();  // monotonic
};

}  // namespace holdfast
