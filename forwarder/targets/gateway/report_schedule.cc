#include "forwarder/targets/gateway/report_schedule.h"

#include <algorithm>
#include <utility>

#include "forwarder/partial_report.h"

namespace holdfast {
namespace {

constexpr std::uint64_t kLeastBudgetChange = std::uint64_t{64} << 10;  // far more than a report costs
// After so long, no further bundle is expected to bring the report.
constexpr Nanoseconds kReportAfterQuiet = std::chrono::seconds(90);

}  // namespace

void ReportSchedule::make_due() {
  confirmed_at_.reset();
  call_.first_sent_at.reset();
}

// A report that was lost or refused does not count: the next bundle may be a day away. One that follows other bundles
// is inexact, so it waits for the next call unless this one lasts too long.
bool ReportSchedule::is_due(Nanoseconds now) const {
  const auto is_recent = [&](std::optional<Nanoseconds> at) { return at && now - *at < intervals_.report; };
  return !is_recent(confirmed_at_) && !is_recent(call_.first_sent_at) &&
         std::ranges::none_of(call_.reports_in_flight, is_recent);
}

ReportSchedule::Need ReportSchedule::need_of(Content content, Nanoseconds now) const {
  // That costs less than a bundle of its own afterwards.
  const bool closes = is_open_ && content == Content::last_records && !call_.first_sent_at;
  if (closes || is_due(now)) return Need::report;
  const bool was_checked = backlog_checked_at_ && now - *backlog_checked_at_ < intervals_.backlog;
  return content == Content::empty || was_checked ? Need::none : Need::if_backlog_grew;
}

bool ReportSchedule::misses_backlog(const DeviceHealth& health, std::uint64_t arriving) const {
  return health.backlog_records > known_.backlog_records + arriving;
}

void ReportSchedule::note_sent(Need need, std::optional<Nanoseconds> report_at, Nanoseconds now) {
  if (report_at) {
    call_.report_is_inexact = call_.first_sent_at.has_value();
    call_.reports_in_flight.insert(*report_at);
  }
  if (need != Need::none) backlog_checked_at_ = now;
  if (!call_.first_sent_at) call_.first_sent_at = now;
}

void ReportSchedule::note_ended(Nanoseconds report_at) {
  (void)call_.reports_in_flight.extract(report_at);
}

bool ReportSchedule::note_confirmed(DeviceHealth report, Nanoseconds report_at, std::uint64_t delivered) {
  if (report_at < confirmed_at_) return false;
  confirmed_at_ = report_at;
  known_ = std::move(report);
  is_open_ = known_.totals && delivered < known_.backlog_records;
  delivered_later_at_.reset();
  return true;
}

void ReportSchedule::note_delivered(std::uint64_t sequence, Nanoseconds now) {
  if (!counts(sequence)) delivered_later_at_ = now;
  if (counts(sequence) && known_.backlog_records > 0) --known_.backlog_records;
}

void ReportSchedule::note_transfer_began(std::uint64_t sequence, Nanoseconds now) {
  call_.newest_transfer = std::max(call_.newest_transfer, sequence);
  if (!call_.transfer_report_at) call_.transfer_report_at = now + intervals_.transfer;
}

bool ReportSchedule::take_report_between_parts(bool has_bundles_in_flight, Nanoseconds now) {
  // Each delivery postpones the heartbeat.
  const bool is_regular = std::exchange(call_.has_delivered_parts, false) && is_due(now);
  if (!call_.transfer_report_at || now < *call_.transfer_report_at || has_bundles_in_flight) return is_regular;
  call_.transfer_report_at.reset();
  if (counts(call_.newest_transfer)) return is_regular;
  // Otherwise the fleet view would show an empty backlog for as long as the transfer takes.
  make_due();
  return true;
}

bool ReportSchedule::may_lack_marks() const {
  return known_.totals && omits_undated_input(*known_.totals) && known_.totals->marks.size() == SpoolTotals::kMostMarks;
}

// A backlog that only grows is no news, except once when it begins to wait for the budget.
bool ReportSchedule::is_outdated_by(const DeviceHealth& health, bool waits_for_budget) const {
  if (!std::ranges::is_permutation(health.holds, known_.holds) || health.waiting != known_.waiting) return true;
  if (health.quarantined != known_.quarantined || health.backlog_records < known_.backlog_records) return true;
  if (health.totals && known_.totals) {
    const SpoolTotals &totals = *health.totals, &known = *known_.totals;
    if (totals.gone != known.gone || totals.loss_digest != known.loss_digest) return true;
    if (omits_undated_input(known) && !omits_undated_input(totals)) return true;
  }
  if (!waits_for_budget || health.backlog_records == 0) return false;
  const std::uint64_t margin = std::max(kLeastBudgetChange, health.budget_bytes.value_or(0) / 20);
  return known_.backlog_records == 0 || health.budget_left.value_or(0) + margin < known_.budget_left.value_or(0);
}

bool ReportSchedule::take_news(const DeviceHealth& health, bool waits_for_budget, Nanoseconds now) {
  const bool lags =
      health.totals && !health.budget_bytes && delivered_later_at_ && now - *delivered_later_at_ >= kReportAfterQuiet;
  if (!lags && !is_outdated_by(health, waits_for_budget)) return false;
  make_due();
  return true;
}

bool ReportSchedule::has_reported(std::optional<Nanoseconds> since) const {
  if (awaits_closing() || delivered_later_at_) return false;
  return !since || (known_.stamp && Nanoseconds(std::chrono::milliseconds(known_.stamp->monotonic_ms)) >= *since);
}

}  // namespace holdfast
