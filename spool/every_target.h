// The KeptQuery::target of an operator's search.
#pragma once

#include <cstdint>

#include "spool/record/types.h"

namespace holdfast {

// Spool::read_kept() then returns only records that no target waits for and that are not in the quarantine. They have
// an `id`, and the best known times in place of those of one target's delivery.
inline constexpr TargetNumber kEveryTarget{UINT32_MAX};

}  // namespace holdfast
