// A target that tells its upstream about the device's health. The forwarder contacts it when there is news.
//
// Threads: as for Target.
#pragma once

namespace holdfast {

class ReportingTarget {
 public:
  virtual ~ReportingTarget() = default;
  // Whether what the upstream knows of the device is no longer true. The next call then carries a report.
  // Called between calls. It reads the device's status, so it is not cheap.
  virtual bool has_news(bool waits_for_budget) = 0;
};

}  // namespace holdfast
