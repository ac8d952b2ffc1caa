// A target that tells its upstream about the device's health. The forwarder contacts it when there is news.
//
// Threads: as for Target.
#pragma once

#include "forwarder/outcome.h"

namespace holdfast {

class ReportingTarget {
 public:
  virtual ~ReportingTarget() = default;
  // Whether what the upstream knows of the device is no longer true. The next call then carries a report.
  // Called between calls. It reads the device's status, so it is not cheap.
  virtual bool has_news(bool waits_for_budget) = 0;
  // After a failed call: the hold from an earlier receipt, if the upstream has refused the call because it still lasts.
  virtual const Outcome* lasting_hold() const { return nullptr; }
};

}  // namespace holdfast
