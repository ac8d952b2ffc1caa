// Describes for `status` what waits and why (D7). It does no I/O.
#pragma once

#include "forwarder/delivery/scheduler.h"

namespace holdfast {

// Everything but `fates`.
WindowStatus describe_window(Backlog& backlog, const Blame& blame, const Scheduler& scheduler, const LinkGate& link,
                             Nanoseconds now);
LinkStatus describe_link(Backlog& backlog, const LinkGate& link, const Plan& plan, Nanoseconds now);

}  // namespace holdfast
