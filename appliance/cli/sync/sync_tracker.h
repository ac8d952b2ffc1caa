// The decisions of `holdfast sync`: which targets to kick, when to stop waiting, and what to report. It is fed with
// responses to the control command `backlog`. Times count from the start of the sync. Pure.
#pragma once

#include <cstdint>
#include <map>
#include <optional>
#include <string>
#include <vector>

#include "appliance/base/json.h"
#include "appliance/cli/sync/sync_sources.h"
#include "appliance/cli/sync/sync_text.h"
#include "spool/base/clock.h"

namespace holdfast {

class SyncTracker {
 public:
  // `only_target` is empty for all targets.
  SyncTracker(std::string only_target, Nanoseconds timeout, bool spool_only = false)
      : only_target_(std::move(only_target)), timeout_(timeout), spool_only_(spool_only) {}

  // The backlog grows until the sources have committed what was waiting. Returns the targets to kick now.
  std::vector<std::string> note(const SyncBacklog& backlog, Nanoseconds now);
  // Whether such a kick follows an earlier one. Only the first may skip the waits of failed records (rule D4).
  bool is_repeated_kick(const std::string& target) const { return targets_.at(target).kicks > 1; }
  SyncSources& sources() { return sources_; }
  // For a last response after the deliveries were stopped: updates the counts, but not the reasons.
  void note_counts(const SyncBacklog& backlog, Nanoseconds now);
  // The alerts of the latest response about data that is lost, missing, misdated, or at risk at a source or target.
  const Json::List& warnings() const { return warnings_; }

  // True when further waiting is of no use.
  bool finished() const { return finished_; }
  // After that: whether a gateway may yet confirm a report. The result does not depend on it.
  bool awaits_report(Nanoseconds now) const { return now < reports_due_by_; }
  // For a progress bar. A record counts once for each of its targets.
  std::uint64_t total() const;
  std::uint64_t done() const;
  // The bar's line in bytes, once the backlog has had large records. Otherwise empty.
  std::string byte_progress_text() const;

  // What `sync --json` prints. `error` says why there is no current response, if there is none.
  Json result(Nanoseconds now, bool interrupted, const std::string& error) const;

 private:
  // A number that is watched for increases.
  struct Growth {
    std::uint64_t last = 0;
    std::uint64_t sum = 0;
    void note(std::uint64_t value, bool counts);
  };
  struct Obstacle {
    SyncObstacle code = SyncObstacle::none;
    std::string text = sync_obstacle_text(SyncObstacle::none, {});
    bool lasting = false;  // it will not go away before the timeout
    bool failing = false;  // a kick may help
  };
  struct TrackedTarget {
    bool needed = true;  // for the exit code
    bool pending = false;
    bool is_gateway = false;
    bool at_limit = false;   // records are left, but --max-records excludes them
    bool is_listed = false;  // it has had a part of the backlog
    std::uint64_t to_deliver = 0;
    std::uint64_t queued = 0;
    std::uint64_t oldest = 0;  // sequence
    Growth delivered, rejected, dropped, skipped;
    Nanoseconds progress_at{0};
    Obstacle obstacle;
    std::optional<Nanoseconds> lasting_since;
    std::optional<Nanoseconds> kicked_at;  // in this run of the service
    Nanoseconds kick_interval{0};
    std::uint64_t kicks = 0;
    std::optional<Nanoseconds> fault_since;      // first seen for the current oldest record
    std::optional<std::uint64_t> earlier_tests;  // those that had failed when the backlog last grew
    bool awaits_test = false;
    std::optional<Nanoseconds> report_asked_at;
    bool has_asked_at_end = false;
    std::uint64_t kicked_end = 0;  // the end of the backlog at the last kick
  };

  void note_clock(const SyncBacklog& backlog);
  void note_totals(const SyncBacklog& backlog, bool first);
  Obstacle obstacle_of(const SyncTarget& target, const SyncBacklog& backlog, Nanoseconds time_left) const;
  void note_targets(const SyncBacklog& backlog, Nanoseconds now, bool grows);
  static void note_refill(TrackedTarget& target, const SyncRefill& refill);
  void note_fault(TrackedTarget& target, const SyncTarget& listed, Nanoseconds now) const;
  bool take_kick(TrackedTarget& target, const SyncTarget& listed, Nanoseconds now) const;
  void ask_for_reports(const SyncBacklog& backlog, Nanoseconds now, std::vector<std::string>& kicks);
  bool awaits_uplink_for_messages(const SyncBacklog& backlog, Nanoseconds now) const;
  bool waits_for_needed() const;
  bool all_at_limit() const;
  bool worth_waiting_for(const TrackedTarget& target, Nanoseconds now) const;

  const std::string only_target_;
  const Nanoseconds timeout_;
  const bool spool_only_;
  SyncSources sources_;
  ByteProgress bytes_;
  bool has_large_records_ = false;
  std::pair<std::uint64_t, std::uint64_t> spool_state_;  // the next sequence, and the number of records
  Nanoseconds spool_changed_at_{0};
  std::optional<std::uint64_t> backlog_end_;  // the first sequence that is not part of it
  Nanoseconds grown_at_{0};
  Nanoseconds reports_due_by_{0};
  std::uint64_t run_ = 0;
  std::map<std::string, TrackedTarget> targets_;
  Json::List warnings_;
  Growth quarantined_, dropped_, lost_;
  bool missed_ = false;  // records that a needed target waited for were dropped or lost
  bool has_incomplete_refill_ = false;
  bool clock_is_unset_ = false, clock_is_trusted_ = false, time_is_known_ = false;
  bool finished_ = false;
  bool is_rebuilding_ = false;  // the spool's index, so the backlog is not yet known
};

}  // namespace holdfast
