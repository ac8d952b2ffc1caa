// The target numbers that an operator's search uses.
#pragma once

#include <cstdint>

#include "spool/record/types.h"

namespace holdfast {

// Spool::read_kept() then returns only records that no target waits for and that are not in the quarantine. They have
// an `id`, and the best known times in place of those of one target's delivery.
inline constexpr TargetNumber kEveryTarget{UINT32_MAX};

// The delivery marks that an untrusted clock has timed are under this number, where no refill looks (R290).
constexpr TargetNumber by_untrusted_clock(TargetNumber target) {
  return TargetNumber{static_cast<std::uint32_t>(target) | 0x8000'0000U};
}

}  // namespace holdfast
