#include "appliance/gateway/balance/spool_history.h"

namespace holdfast {
namespace {

bool is_same_epoch(const DeviceHealth& one, const DeviceHealth& other) {
  return one.totals && other.totals && one.totals->spool == other.totals->spool &&
         one.totals->epoch == other.totals->epoch;
}

bool has_lower_total(const SpoolTotals& totals, const SpoolTotals& other) {
  const std::optional<ConfirmedCount>&count = totals.confirmed, &other_count = other.confirmed;
  return totals.taken < other.taken ||
         (count && other_count && count->series == other_count->series && count->records < other_count->durable);
}

}  // namespace

bool is_behind(const DeviceHealth& report, const DeviceHealth& other) {
  const ReportStamp own = report.stamp.value_or(ReportStamp()), theirs = other.stamp.value_or(ReportStamp());
  const bool has_stamps = own.spool != 0 && theirs.spool != 0;
  if (has_stamps && own.next_sequence < theirs.next_sequence) return true;
  if (!report.totals || !other.totals || !is_same_epoch(report, other)) return false;
  return (has_stamps && own.run < theirs.run) || has_lower_total(*report.totals, *other.totals);
}

bool has_diverged(const DeviceHealth& one, const DeviceHealth& other) {
  if (!one.stamp || !other.stamp || !is_same_epoch(one, other)) return false;
  // One run has one directory.
  if (one.stamp->run == other.stamp->run && one.stamp->spool != other.stamp->spool) return true;
  return is_behind(one, other) && is_behind(other, one);
}

}  // namespace holdfast
