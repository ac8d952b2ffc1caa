// What a device remembers about its reports to each gateway target: the marks of the hubs' receipts, and the last
// report that was confirmed (appliance/gateway/balance/RULES.md). It is the spool's memo, so it costs no write of its
// own, and a mark is durable as soon as the removal of the records that it confirms (B7).
//
// The memo has, for each target, the numbers of Target below and then its marks, each followed by `reports`. They are
// `number`s of forwarder/bundle/FORMAT.md, after the version, 1. A memo that cannot be read counts as empty.
// A target's ConfirmedCount follows as an entry of the same layout under the inverted key.
// Its numbers are the records, the series, two zeros and `syncing`; its marks are the checkpoints.
//
// Threads: any.
#pragma once

#include <cstdint>
#include <map>
#include <mutex>
#include <optional>
#include <span>
#include <string_view>
#include <vector>

#include "appliance/service/status/hub_scope.h"
#include "forwarder/device_health.h"
#include "forwarder/outcome.h"
#include "spool/spool.h"

namespace holdfast {

class ReportMemo {
 public:
  // An idle device on a budget that runs `sync` at least daily then never leaves a gap of more than a day.
  static constexpr Nanoseconds kReportEvery = std::chrono::hours(12);

  // `spool` outlives this. `targets` are the names of the gateway targets; what is stored about others is dropped.
  ReportMemo(Spool& spool, const std::vector<std::string>& targets, std::map<std::string, HubScope> scopes = {});

  const HubScope& scope_of(std::string_view target) const;
  bool share_hub(const std::string& one, const std::string& other) const;

  enum class Path : std::uint8_t { link, stick };
  // Keeps the receipt's mark, if it has one. Its `records` then include those that the hub has confirmed and forgotten.
  void note_receipt(std::string_view target, std::span<const Outcome> outcomes, Path path);
  // Before a report that will be sent: makes the counts of confirmed records durable, unless that was done too often
  // lately. `now` is monotonic.
  void sync_counts(Nanoseconds now);
  // Adds the spool's id, the marks, and the confirmed and withheld records to the report's totals.
  void complete(std::string_view target, DeviceHealth& report) const;
  // The gateway has confirmed the report, or it is on a stick.
  void note_reported(std::string_view target, const DeviceHealth& report);
  // An operator has taken records from this target that stay for others, so the spool's totals omit them.
  Result<void> note_withheld(std::string_view target, std::uint64_t records);
  // The reports add at least so many records to the spool's total of those that are gone (B1).
  void carry_over(std::string_view target, std::uint64_t records);
  // `now` is a report that has just been made. `times` may be null.
  bool is_due(std::string_view target, const DeviceHealth& now, const TimeSource* times) const;

 private:
  struct KeptMark {
    HubMark mark;
    std::uint64_t reports = 0;  // that have had it
  };
  struct Count {
    std::uint64_t records = 0, series = 0, durable = 0;
    std::uint64_t syncing = 0;            // `records` at the last attempt to sync
    std::vector<KeptMark> checkpoints{};  // one for each run of a gateway; the last to arrive comes last

    void note_checkpoint(const HubMark& mark);
    void note_reported(const ConfirmedCount& reported);
  };
  struct Target {
    std::uint64_t withheld = 0;
    // Of the last report. `run` is 0 without one, and `seconds` unless the device knew the time.
    std::uint64_t run = 0, monotonic_ms = 0, seconds = 0, gone = 0;
    std::vector<KeptMark> marks;  // the last to arrive comes last
    bool was_partial = false;     // the last report of this run; not saved
    Count count{};
  };

  static void keep_mark(std::vector<KeptMark>& marks, HubMark mark, std::uint64_t added, Path path);
  void save();

  Spool& spool_;
  const std::map<std::string, HubScope> scopes_;
  mutable std::mutex mutex_;                 // guards the next members
  std::map<std::uint32_t, Target> targets_;  // by the checksum of the name
  Nanoseconds syncs_spent_until_{0};
};

}  // namespace holdfast
