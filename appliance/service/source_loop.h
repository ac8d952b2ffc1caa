// One source at work: its intake on a thread, and on another the messages in hand being kept alive.
//
// Threads: any, except that the owner makes it, stops it and lets it go.
#pragma once

#include <atomic>
#include <functional>
#include <memory>

#include "appliance/base/rate_meter.h"
#include "appliance/base/worker.h"
#include "appliance/intake/intake.h"
#include "appliance/status/appliance_status.h"

namespace holdfast {

// Told of an error that ends this life; from any thread.
using EndOfLife = std::function<void(const Error&)>;

class SourceLoop {
 public:
  // Spool and router outlive it.
  SourceLoop(std::unique_ptr<Source> source, std::unique_ptr<DeadLetters> dead_letters, Spool& spool,
             const Router& router, IntakeRules rules, EndOfLife end);

  // Pulls nothing more; what is in hand is committed and acknowledged first.
  void stop();
  bool ended_by(Nanoseconds deadline);

  bool overdue(Nanoseconds now) const { return progress_.overdue(now) || keeper_progress_.overdue(now); }
  // Took nothing for so long, and has nothing in hand but what there is no room for.
  bool idle_for(Nanoseconds time, Nanoseconds now) const;
  // Measures the rate; called by one thread, every second while the service is active.
  void look(Nanoseconds now);
  SourceView view() const;

  // As in Source, with what the intake knows. Empty before the first begin_catch_up().
  void begin_catch_up();
  std::optional<CatchUp> catch_up();

 private:
  std::optional<Nanoseconds> step();
  StepPause keep_alive();

  Activity* const activity_;  // may be null
  const std::unique_ptr<Source> source_;
  const std::unique_ptr<DeadLetters> dead_letters_;
  Progress progress_, keeper_progress_;
  Intake intake_;
  const EndOfLife end_;
  std::atomic<std::int64_t> took_at_;  // Progress::now() of the last batch
  std::atomic<Nanoseconds> received_at_{Nanoseconds::min()};  // the same by the status's clock, once there is one
  std::atomic<bool> paused_ = false;   // the last round was
  std::atomic<bool> catch_up_began_ = false;
  RateMeter meter_;
  std::atomic<double> per_second_{0};
  Worker keeper_;
  Worker worker_;
};

}  // namespace holdfast
