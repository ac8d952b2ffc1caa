// Limits the tests of thousands of held subjects that nobody reads (D3). Pure; times are monotonic.
#pragma once

#include <algorithm>
#include <functional>
#include <string>

#include "forwarder/delivery/backlog/backlog.h"
#include "forwarder/delivery/backlog/subject_hold.h"

namespace holdfast {

// Whether the subject counts as quiet while it receives no records. On a budget, D4's tenth limits the tests instead.
inline bool may_be_quiet(const Lane& lane, Backlog& backlog, const LinkGate& link) {
  constexpr std::uint32_t kTestsBeforeQuiet = 16;  // more than ten minutes
  return lane.refuses_subject() && lane.rank() > 0 && lane.pause().failures() >= kTestsBeforeQuiet &&
         !link.is_metered() && backlog.lanes().size() + backlog.dormant().size() > backlog.window().held;
}

// As until_subject_test(), but only some quiet subjects have their turn at each of the shared moments.
inline Nanoseconds until_quiet_test(const BackoffOptions& options, const std::string& name, Nanoseconds phase) {
  constexpr int kTurns = 60;
  const Nanoseconds period = std::max(until_subject_test(options, kTurns, Nanoseconds(0)), Nanoseconds(1));
  const auto turn = static_cast<int>(std::hash<std::string>()(name) % kTurns);
  return kTurns * period - (phase + turn * period) % (kTurns * period);
}

}  // namespace holdfast
