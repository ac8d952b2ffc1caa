// One target at work: its forwarder on a thread of its own, so that what hangs there hangs alone.
//
// Threads: any, except that the owner makes it, stops it and lets it go.
#pragma once

#include <atomic>
#include <memory>

#include "appliance/base/progress.h"
#include "appliance/base/rate_meter.h"
#include "appliance/base/worker.h"
#include "appliance/service/control/commands.h"
#include "appliance/service/source_loop.h"
#include "appliance/service/status/appliance_status.h"
#include "forwarder/delivery/forwarder.h"

namespace holdfast {

// Whether a step that is under way gets nowhere: nothing was settled for ten minutes, and for as long as what it
// carries may take on a slow link. `now` is the status's own clock.
bool hangs(const ForwarderStatus& status, Nanoseconds now);

class TargetLoop {
 public:
  // The spool and `activity`, which may be null, outlive it.
  // With `held`, it delivers nothing until it is resumed.
  TargetLoop(std::unique_ptr<Target> target, Spool& spool, ForwarderOptions options, bool held, EndOfLife end,
             Activity* activity);

  const std::string& name() const { return name_; }
  void records_are_due() {
    if (forwarder_.wants_records()) worker_->wake();
  }
  void network_changed() { worker_->wake(); }
  void order(TargetOrder order);
  void finish_within(Nanoseconds time) { forwarder_.finish_within(time); }

  void stop() {  // a delivery under way is finished
    forwarder_.finish();
    worker_->stop();
  }
  void interrupt() { forwarder_.interrupt(); }  // or not
  bool ended_by(Nanoseconds deadline) { return worker_->ended_by(deadline); }

  // By a clock that stands still while the machine is suspended, too.
  bool hung(Nanoseconds now) const;
  void look(Nanoseconds now);
  TargetView view() const;

 private:
  std::optional<StepPause> step();

  const std::string name_;
  const std::unique_ptr<Target> target_;
  Forwarder forwarder_;
  Progress progress_;
  const EndOfLife end_;
  RateMeter meter_;
  std::atomic<double> per_second_{0};
  std::unique_ptr<Worker> worker_;  // made last: its first step finds everything in place
};

}  // namespace holdfast
