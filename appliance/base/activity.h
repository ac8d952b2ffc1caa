// Lets a service's periodic threads sleep longer while nothing happens, and wakes them as soon as something does.
//
// Threads: any.
#pragma once

#include <cstddef>
#include <functional>
#include <mutex>
#include <vector>

#include "spool/base/clock.h"

namespace holdfast {

// How late an idle service may notice a change that nobody announces, such as another program filling the disk.
inline constexpr Nanoseconds kIdlePause = std::chrono::seconds(5);

// The time between two steps of a thread, while the service is active and once it has been idle for long.
struct StepPause {
  StepPause(Nanoseconds fixed) : active(fixed), idle(fixed) {}
  StepPause(Nanoseconds when_active, Nanoseconds when_idle) : active(when_active), idle(when_idle) {}

  Nanoseconds active, idle;
};

class Activity {
 public:
  explicit Activity(const Clock& clock = system_clock()) : clock_(clock), active_at_(clock.monotonic()) {}

  // Something has happened.
  void note();
  // Work of unknown length begins or ends. Each beginning needs its end.
  void set_working(bool working);

  // One thread's pause. If it is longer than StepPause::active, the next activity calls `wake`, which must not use the
  // Activity. No call follows the destructor.
  class Sleep {
   public:
    Sleep(Activity& activity, StepPause pause, std::function<void()> wake);
    ~Sleep();
    Sleep(const Sleep&) = delete;
    Sleep& operator=(const Sleep&) = delete;

    Nanoseconds length() const { return length_; }

   private:
    Activity& activity_;
    const std::function<void()> wake_;
    Nanoseconds length_;
  };

 private:
  void note_locked();

  const Clock& clock_;
  std::mutex mutex_;  // guards the rest
  Nanoseconds active_at_;
  std::size_t working_ = 0;
  std::vector<const std::function<void()>*> sleepers_;
};

}  // namespace holdfast
