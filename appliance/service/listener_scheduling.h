// The service's threads use SCHED_BATCH, so on a busy machine each wakeup waits for another program's time slice.
// A listener's producer would wait for several of them per message, so its threads get the normal policy.
#pragma once

#include <sched.h>

namespace holdfast {

// While it exists, the calling thread has the normal policy, and the threads that it starts keep it.
class ListenerScheduling {
 public:
  ListenerScheduling() : changed_(::sched_getscheduler(0) == SCHED_BATCH && set_policy(SCHED_OTHER)) {}
  ~ListenerScheduling() {
    if (changed_) set_policy(SCHED_BATCH);
  }
  ListenerScheduling(const ListenerScheduling&) = delete;
  ListenerScheduling& operator=(const ListenerScheduling&) = delete;

 private:
  static bool set_policy(int policy) {
    const sched_param none{};
    return ::sched_setscheduler(0, policy, &none) == 0;
  }

  const bool changed_;
};

}  // namespace holdfast
