// Decides when a gateway target sends a health report (docs/reference/fleet-reference.md, "Reports").
//
// It tracks what the gateway knows: the last report that it confirmed, less the records that it has delivered since.
// The gateway subtracts those itself, so an ordinary delivery is no news. A site's `complete_until` advances only with
// these reports (B4 in appliance/gateway/balance/RULES.md).
//
// Pure; times are monotonic. Threads: one at a time.
#pragma once

#include <cstdint>
#include <optional>
#include <set>

#include "forwarder/device_health.h"
#include "spool/base/clock.h"

namespace holdfast {

class ReportSchedule {
 public:
  struct Intervals {
    Nanoseconds report;    // between regular reports
    Nanoseconds backlog;   // between checks whether the backlog has grown
    Nanoseconds transfer;  // from the start of a transfer in parts to its report
  };
  // `last_records`: no other record of the call waits.
  enum class Content : std::uint8_t { empty, records, last_records };
  enum class Need : std::uint8_t { none, if_backlog_grew, report };

  explicit ReportSchedule(Intervals intervals) : intervals_(intervals) {}

  // Before each call of the target. No bundle is in flight then.
  void begin_call() { call_ = {}; }
  // The next bundle carries a report. It counts exactly what is left only if no bundle is in flight.
  void make_due();

  // Whether a bundle that is made now carries a report.
  Need need_of(Content content, Nanoseconds now) const;
  // For `if_backlog_grew`. `arriving` records are on their way, and were not counted by the last report.
  bool misses_backlog(const DeviceHealth& health, std::uint64_t arriving) const;
  // `report_at` is when the bundle's report was made, if it has one.
  void note_sent(Need need, std::optional<Nanoseconds> report_at, Nanoseconds now);
  // That bundle has a response, or has failed.
  void note_ended(Nanoseconds report_at);
  // `delivered` records of its backlog were accepted with it. Returns false if a later report is already confirmed.
  bool note_confirmed(DeviceHealth report, Nanoseconds report_at, std::uint64_t delivered);
  void note_delivered(std::uint64_t sequence, Nanoseconds now);

  // Parts carry no report.
  void note_transfer_began(std::uint64_t sequence, Nanoseconds now);
  void note_transfer_delivered() { call_.has_delivered_parts = true; }
  void note_no_transfers() { call_.transfer_report_at.reset(); }
  // Whether to send an empty bundle between parts. Its report is then due.
  bool take_report_between_parts(bool has_bundles_in_flight, Nanoseconds now);

  // Whether a delivery must end with an empty bundle, because the gateway cannot tell what is left.
  bool needs_closing_report() const { return call_.report_is_inexact || awaits_closing(); }
  // Whether the last report may have lacked the space for a new mark. It proves no time then.
  bool may_lack_marks() const;
  // Between calls. If it returns true, a report is due.
  bool take_news(const DeviceHealth& health, bool waits_for_budget, Nanoseconds now);

  // As ReportingTarget::has_reported().
  bool has_reported(std::optional<Nanoseconds> since) const;
  // Whether the confirmed report's backlog included the record.
  bool counts(std::uint64_t sequence) const { return known_.stamp && sequence < known_.stamp->next_sequence; }

 private:
  struct Call {
    std::optional<Nanoseconds> first_sent_at, transfer_report_at;
    std::multiset<Nanoseconds> reports_in_flight;
    std::uint64_t newest_transfer = 0;
    bool report_is_inexact = false;  // it followed other bundles, so it counted records that had arrived
    bool has_delivered_parts = false;
  };

  bool is_due(Nanoseconds now) const;
  bool awaits_closing() const { return is_open_ && known_.backlog_records == 0; }
  bool is_outdated_by(const DeviceHealth& health, bool waits_for_budget) const;

  Intervals intervals_;
  Call call_;
  DeviceHealth known_;
  bool is_open_ = false;  // only another report can tell the hub that the backlog of that one has arrived
  std::optional<Nanoseconds> confirmed_at_;  // when that report was made; empty after make_due()
  std::optional<Nanoseconds> backlog_checked_at_;
  std::optional<Nanoseconds> delivered_later_at_;  // of the last record that it did not count
};

}  // namespace holdfast
