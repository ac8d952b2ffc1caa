// Simulated time. Each forwarder runs as a coroutine, so that a target can block in deliver(). Time advances only
// while all of them wait, and the scenario's events happen in between. Threads: one.
#pragma once

#include <ucontext.h>

#include <functional>
#include <memory>

#include "tests/delivery_sim/scenario.h"

namespace holdfast::sim {

class Timeline : public Clock {
 public:
  Timeline(const Scenario& scenario, std::function<void(const Event&)> apply);

  Nanoseconds now() const { return now_; }
  Nanoseconds monotonic() const override { return now_ + 100s; }
  WallTime wall() const override { return {wall_at_start_ + now_, trusted_}; }
  void step_wall(Nanoseconds by) { wall_at_start_ += by; }
  void set_trusted(bool trusted) { trusted_ = trusted; }

  // Runs `body` once for each target, interleaved, until all have returned.
  void run(const std::function<void(std::size_t)>& body);
  // Outside of run().
  void pass(Nanoseconds time);
  // Inside of run(). Returns early if wake() asks for it.
  void wait_until(Nanoseconds time);
  // The target's current wait ends at `time` at the latest.
  void wake(std::size_t target, Nanoseconds time);

 private:
  struct Task {
    ucontext_t context{};
    Nanoseconds wakes_at = kNever;
  };

  static void enter();
  bool apply_event_by(Nanoseconds time);

  const std::vector<Event>& events_;
  const std::function<void(const Event&)> apply_;
  std::size_t next_event_ = 0;
  Nanoseconds now_{0}, wall_at_start_;
  bool trusted_ = true;
  std::vector<Task> tasks_;
  std::size_t current_ = 0;
  ucontext_t caller_{};
  const std::function<void(std::size_t)>* body_ = nullptr;
};

}  // namespace holdfast::sim
