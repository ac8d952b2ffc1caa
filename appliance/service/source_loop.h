// One source at work: its intake on a thread, and on another the messages in hand being kept alive. The first
// thread also creates and destroys the source, because either can hang (rule S3).
//
// Threads: any, except that the owner makes it, stops it and lets it go.
#pragma once

#include <atomic>
#include <functional>
#include <memory>

#include "appliance/base/rate_meter.h"
#include "appliance/base/worker.h"
#include "appliance/intake/intake.h"
#include "appliance/service/status/appliance_status.h"

namespace holdfast {

// Told of an error that ends this life; from any thread.
using EndOfLife = std::function<void(const Error&)>;

class SourceLoop {
 public:
  struct Parts {
    std::unique_ptr<Source> source;
    std::unique_ptr<DeadLetters> dead_letters;
  };
  // Owns all that it uses. An error puts the source on hold, and the call is repeated.
  using Open = std::function<Result<Parts>(SpoolGate&)>;
  // Optional, and called before Open: whether the source's own input responds. Owns all that it uses, and may hang.
  using InputProbe = std::function<bool()>;
  // Stopped loops that use the same state. The source is opened when they have ended.
  using Predecessors = std::vector<std::shared_ptr<SourceLoop>>;

  SourceLoop(const std::string& name, Open open, SpoolGate::Access access, EndOfLife end,
             Predecessors predecessors = {}, InputProbe probe = {});

  SpoolGate& gate() { return gate_; }
  void set_name(const std::string& name);
  // Waits for the first attempt to open the source.
  void await_open(Nanoseconds deadline);

  // Pulls nothing more; what is in hand is committed and acknowledged first. Then the source is destroyed.
  void stop();
  bool ended_by(Nanoseconds deadline);

  bool overdue(Nanoseconds now) const { return progress_.overdue(now) || keeper_progress_.overdue(now); }
  // Overdue while it uses the spool, so it cannot be left behind.
  bool hangs_in_spool(Nanoseconds now) const;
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
  Nanoseconds try_open();
  Nanoseconds take();
  void close();
  StepPause keep_alive();
  SourceView open_view() const;  // needs mutex_

  Activity* const activity_;  // may be null
  const Open open_;
  const InputProbe probe_;
  std::atomic<bool> input_responds_ = false;
  Predecessors predecessors_;
  SpoolGate gate_;
  Progress progress_, keeper_progress_;

  mutable std::mutex mutex_;
  std::condition_variable opened_;
  // Guarded by mutex_. The loop's own threads read the first two without it, which are set while the source is open.
  std::unique_ptr<Source> source_;
  std::unique_ptr<DeadLetters> dead_letters_;
  SourceView closed_view_;
  bool was_tried_ = false, catch_up_began_ = false;

  std::unique_ptr<Intake> intake_;
  std::atomic<bool> has_intake_ = false;  // for the watchdog, which must not wait for mutex_
  std::atomic<bool> stopping_ = false;
  const EndOfLife end_;
  std::atomic<std::int64_t> took_at_;  // Progress::now() of the last batch
  std::atomic<Nanoseconds> received_at_{Nanoseconds::min()};  // the same by the status's clock, once there is one
  std::atomic<bool> paused_ = false;   // the last round was
  RateMeter meter_;
  std::atomic<double> per_second_{0};
  std::unique_ptr<Worker> keeper_;
  std::unique_ptr<Worker> worker_;
};

}  // namespace holdfast
