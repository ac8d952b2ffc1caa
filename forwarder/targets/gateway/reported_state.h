// What the gateway knows of this device: the last report that it confirmed, less the records that it has delivered
// since. It subtracts those itself, so an ordinary delivery is no news. Pure.
#pragma once

#include <algorithm>
#include <cstdint>
#include <utility>

#include "forwarder/device_health.h"

namespace holdfast {

class ReportedState {
 public:
  void confirmed(DeviceHealth report) { known_ = std::move(report); }
  void delivered(std::uint64_t sequence) {
    if (counts(sequence) && known_.backlog_records > 0) --known_.backlog_records;
  }
  // Whether the report's backlog included the record.
  bool counts(std::uint64_t sequence) const { return known_.stamp && sequence < known_.stamp->next_sequence; }

  // Whether the gateway's count would still be too low after `arriving` records that the report did not count.
  bool misses_backlog(const DeviceHealth& now, std::uint64_t arriving) const {
    return now.backlog_records > known_.backlog_records + arriving;
  }

  // A backlog that only grows is no news, except once when it begins to wait for the budget.
  bool is_outdated_by(const DeviceHealth& now, bool waits_for_budget) const {
    if (!std::ranges::is_permutation(now.holds, known_.holds) || now.waiting != known_.waiting) return true;
    if (now.quarantined != known_.quarantined || now.backlog_records < known_.backlog_records) return true;
    if (!waits_for_budget || now.backlog_records == 0) return false;
    // Far more than a report costs.
    const std::uint64_t margin = std::max(kLeastBudgetChange, now.budget_bytes.value_or(0) / 20);
    return known_.backlog_records == 0 || now.budget_left.value_or(0) + margin < known_.budget_left.value_or(0);
  }

 private:
  static constexpr std::uint64_t kLeastBudgetChange = std::uint64_t{64} << 10;

  DeviceHealth known_;
};

}  // namespace holdfast
