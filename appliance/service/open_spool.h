// An open spool at work: its maintenance, its status, what its commands run on, and the order in which it is closed.
// The service and every command that opens the spool use this class, and add only their sources and targets.
//
// Threads: status() and premises() from any; maintain() from one, and tick() from one; close() after those have ended.
#pragma once

#include <functional>
#include <optional>
#include <vector>

#include "appliance/base/log.h"
#include "appliance/service/control/commands.h"
#include "appliance/service/custody.h"
#include "appliance/service/periodic_requeue.h"

namespace holdfast {

// Logs expired and evicted records: one line for each cause, route and priority, with count and time range.
// While records keep being dropped, the time between lines grows to a minute. Threads: one at a time.
class DropLog {
 public:
  // All three outlive it.
  DropLog(const Config& config, const Custody& custody, Log& log) : config_(config), custody_(custody), log_(log) {}

  // Call about once a second.
  void tick(Nanoseconds now);
  // Logs the records that have not been logged yet, and returns whether there were any.
  bool flush();

 private:
  std::string subjects_of(const DroppedRecords& dropped) const;

  const Config& config_;
  const Custody& custody_;
  Log& log_;
  Nanoseconds pause_{0};
  Nanoseconds next_{0};
};

class OpenSpool {
 public:
  // For a command that delivers nothing. `config` outlives it.
  OpenSpool(const Config& config, Custody custody);
  // With targets: it also requeues rejected records, and logs dropped ones. `log` outlives it.
  OpenSpool(const Config& config, Custody custody, Log& log, PeriodicRequeue::UplinkOf uplink_of);
  OpenSpool(const OpenSpool&) = delete;
  OpenSpool& operator=(const OpenSpool&) = delete;

  const Custody& custody() const { return custody_; }
  Spool& spool() const { return *custody_.spool; }

  // One round. Returns the pause until the next. `io`: the spool has failed.
  Result<Nanoseconds> maintain();
  // Logs dropped records and saves rejections. Call about once a second while targets run.
  void tick(Nanoseconds now);

  // With the sources and targets that run. It stores new losses, and counts the sources' silence.
  ApplianceStatus status(std::vector<SourceView> sources = {}, std::vector<TargetView> targets = {}) const;
  // For run_command().
  Premises premises(decltype(Premises::status) status, decltype(Premises::order) order) const;

  // As Feature::stop(). Call it before close().
  bool stop_features(Nanoseconds deadline);

  struct Closing {
    Nanoseconds flush_time{0};  // the rest stays in the journal
    std::vector<SourceView> sources{};
    bool tick_has_ended = true;                // if not, what tick() and status() use is left alone
    std::function<void()> with_saved_state{};  // runs last before the spool is closed
  };
  // `io`: the state or the spool could not be written.
  Result<void> close(Closing closing);

 private:
  const Config& config_;
  const Custody custody_;
  const PeriodicRequeue::UplinkOf uplink_of_;
  std::optional<PeriodicRequeue> requeue_;
  std::optional<DropLog> drop_log_;
};

// Without a status, orders or sources that catch up.
Premises premises_of(const Config& config, const Custody& custody);

}  // namespace holdfast
