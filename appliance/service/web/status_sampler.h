// Reads the appliance's status on a thread of its own, so that a request never waits for the spool's locks or the disk.
// It also records the backlog's history and saves it.
//
// Threads: latest() and offer() may be called from any.
#pragma once

#include <condition_variable>
#include <functional>
#include <memory>
#include <mutex>
#include <optional>
#include <string>

#include "appliance/base/log.h"
#include "appliance/base/worker.h"
#include "appliance/service/status/appliance_status.h"
#include "appliance/service/web/backlog_history.h"
#include "spool/base/result.h"

namespace holdfast {

// The backlog's history outlasts restarts in a file of one block. It is overwritten in place and never synced, so it
// costs the flash little and can still be written on a full disk. A torn or missing file only empties the chart.
//
// Empty if the file is missing or damaged.
BacklogHistory load_history(const std::string& path);
Result<void> save_history(const std::string& path, const BacklogHistory& history);

struct StatusSample {
  ApplianceStatus status;
  BacklogHistory history;
  Nanoseconds taken_at{0};  // by Progress::now()
};

class StatusSampler {
 public:
  // Takes the first sample before it returns. `read` may block. `activity` is as for Worker.
  StatusSampler(std::function<ApplianceStatus()> read, std::string history_path, Log& log, Activity* activity);
  // Waits for a sample in progress, and saves the history.
  ~StatusSampler();

  // A new sample if one can be taken within a few milliseconds, otherwise the previous one.
  std::shared_ptr<const StatusSample> latest();
  // See WebService::offer().
  void offer(ApplianceStatus status, Nanoseconds taken_at);

 private:
  StepPause step();
  void sample();
  void publish(ApplianceStatus status, Nanoseconds taken_at);
  void save();

  const std::function<ApplianceStatus()> read_;
  const std::string history_path_;
  Log& log_;

  // Used by the sampling thread.
  const Nanoseconds started_at_;
  Nanoseconds save_at_;
  bool save_failed_ = false;

  std::mutex mutex_;  // guards the following
  std::condition_variable changed_;
  BacklogHistory history_;
  Nanoseconds recorded_at_;
  std::shared_ptr<const StatusSample> latest_;
  bool was_asked_ = false, was_offered_ = false;  // since the last step
  std::optional<Nanoseconds> busy_since_;

  std::unique_ptr<Worker> worker_;
};

}  // namespace holdfast
