// Tells the records that wait for an operator from those that can still move by themselves (D7). Changes nothing.
#pragma once

#include "forwarder/delivery/scheduler.h"

namespace holdfast {

// Between batches, with the current plan.
FaultStatus describe_fault(Backlog& backlog, const Blame& blame, const Scheduler& scheduler, const LinkGate& link,
                           const Plan& plan, Nanoseconds now);

// A rejection in holdfast's own words: the server's error number if the target gives one, or else the reason.
std::string rejection_error(const Outcome& outcome);
// For status and the log, which must not have the server's text (I7).
std::string rejection_text(const std::string& record_id, const std::string& error);

}  // namespace holdfast
