// Removes the rejected copies of earlier refills once a later one has delivered their records (RULES.md).
#pragma once

#include <span>

#include "appliance/service/refill/refill_file.h"
#include "spool/spool.h"

namespace holdfast {

// `done` is one of `refills`, and has that state. Call it on its target's thread.
// Errors are the spool's, and the call can be repeated.
Result<void> drop_superseded_copies(Spool& spool, const StoredRefill& done, std::span<const StoredRefill> refills);

}  // namespace holdfast
