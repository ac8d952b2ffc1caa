// What the gateway knows of this device: the last report that it confirmed, less the records that it has delivered
// since. It subtracts those itself, so an ordinary delivery is no news. Pure.
#pragma once

#include <algorithm>
#include <cstdint>
#include <optional>
#include <utility>

#include "forwarder/device_health.h"
#include "spool/base/clock.h"

namespace holdfast {

class ReportedState {
 public:
  // `delivered` is how many records of its backlog were in the same bundle, and were accepted. If that is all of them,
  // the hub knows that the site is complete until `made_at` (B4). Times are monotonic.
  void confirmed(DeviceHealth report, std::uint64_t delivered, Nanoseconds made_at) {
    known_ = std::move(report);
    is_open_ = known_.totals && delivered < known_.backlog_records;
    made_at_ = made_at;
    delivered_later_at_.reset();
  }
  void delivered(std::uint64_t sequence, Nanoseconds now) {
    if (!counts(sequence)) delivered_later_at_ = now;
    if (counts(sequence) && known_.backlog_records > 0) --known_.backlog_records;
  }
  // Whether only another report can tell the hub that the backlog of this one has arrived.
  bool is_open() const { return is_open_; }
  bool awaits_closing() const { return is_open_ && known_.backlog_records == 0; }
  bool may_lack_marks() const {
    return known_.totals && known_.totals->is_partial && known_.totals->marks.size() == SpoolTotals::kMostMarks;
  }
  // Whether the hub knows of all that has happened up to this time.
  bool covers(Nanoseconds time) const { return made_at_ && made_at_ >= time && !lags(); }
  bool lags() const { return awaits_closing() || delivered_later_at_; }
  // After so long, no further bundle is expected to bring the report.
  bool has_lagged_long(Nanoseconds now) const {
    return delivered_later_at_ && now - *delivered_later_at_ >= kQuietTime;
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
    if (now.totals && known_.totals &&
        (now.totals->gone != known_.totals->gone || now.totals->loss_digest != known_.totals->loss_digest))
      return true;
    if (!waits_for_budget || now.backlog_records == 0) return false;
    // Far more than a report costs.
    const std::uint64_t margin = std::max(kLeastBudgetChange, now.budget_bytes.value_or(0) / 20);
    return known_.backlog_records == 0 || now.budget_left.value_or(0) + margin < known_.budget_left.value_or(0);
  }

 private:
  static constexpr std::uint64_t kLeastBudgetChange = std::uint64_t{64} << 10;

  static constexpr Nanoseconds kQuietTime = std::chrono::seconds(90);

  DeviceHealth known_;
  bool is_open_ = false;
  std::optional<Nanoseconds> made_at_, delivered_later_at_;
};

}  // namespace holdfast
