// Refills that nobody has asked of every table that gets their copies (K13 in appliance/service/refill/RULES.md). Pure.
#pragma once

#include "forwarder/refill.h"

namespace holdfast {

// Like that of --replace, this prefix of the id reaches the target with each copy.
inline constexpr RefillId kClaimKeepingIdPrefix = 0xc1a135'0000000000;

// Whether an inbox's claim counts even if its row is gone.
inline bool keeps_claims(RefillId id) {
  return (id & kReplacingIdMask) == kClaimKeepingIdPrefix;
}

inline RefillId keeping_claims(RefillId id) {
  return kClaimKeepingIdPrefix | (id & ~kReplacingIdMask);
}

}  // namespace holdfast
