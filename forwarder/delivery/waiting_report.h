// Describes for `status` what waits and why (D7). It does no I/O.
#pragma once

#include "forwarder/delivery/scheduler.h"

namespace holdfast {

// Everything but `fates` and the start of each cause. `of_target` explains the last failure of the whole target.
WindowStatus describe_window(Backlog& backlog, const Blame& blame, const Scheduler& scheduler, const LinkGate& link,
                             const WaitCauses& of_target, Nanoseconds now);
// Takes the start of each cause that `before` has too. Evidence against a record or a lane takes minutes to gather, so
// what was known `before_reload` stands while the same records fail.
void continue_causes(WindowStatus& window, const WindowStatus& before, const WindowStatus& before_reload,
                     Nanoseconds now);
LinkStatus describe_link(Backlog& backlog, const LinkGate& link, const Plan& plan, Nanoseconds now);

}  // namespace holdfast
