// How many of a refill's copies may join a target's backlog now (K5 in appliance/service/refill/RULES.md).
#pragma once

#include "forwarder/delivery/blame.h"
#include "forwarder/refill.h"

namespace holdfast {

// Between batches, after the backlog has been read. The result refers to `link`.
CopyAllowance copy_allowance(Backlog& backlog, const Blame& blame, const LinkGate& link);

}  // namespace holdfast
