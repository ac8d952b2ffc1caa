// The assessment of appliance/service/status/assessment.h, arranged for the page, the metrics and /ready. Pure.
#pragma once

#include <cstdint>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "appliance/service/status/assessment.h"

namespace holdfast {

struct SourceHealthEntry {
  SourceView view;
  EndpointHealth condition;
  VerdictCounts verdicts{};  // of all identity strategies

  bool accepting() const { return condition.health == Health::ok || condition.only_silent; }
};

struct TargetHealthEntry {
  TargetStatus queue;
  std::optional<TargetView> view;  // none if the target is no longer configured
  EndpointHealth condition;
  std::optional<Nanoseconds> oldest_age;
  bool waits_for_uplink = false;  // which is not a failure
};

struct HealthReport {
  Health health = Health::ok;
  std::vector<Alert> issues;  // the alerts, the waits and `status_stale`; the worst first
  std::vector<SourceHealthEntry> sources;
  std::vector<TargetHealthEntry> targets;
  std::vector<std::string> not_ready;  // why the intake does not accept messages; empty if it does

  std::uint64_t backlog_bytes = 0;        // of the target with the largest backlog
  std::optional<Nanoseconds> oldest_age;  // zero without a backlog; none if the clock makes it implausible
  double fill = 0;                        // from 0 to 1, of the limit that is nearest to pausing the intake
  Nanoseconds status_age{0};
};

// `status_age`: how long ago the status was read.
HealthReport health_report(const ApplianceStatus& status, Nanoseconds status_age);

}  // namespace holdfast
