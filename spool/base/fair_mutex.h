// A mutex that whoever waits for it gets next. A thread that gives a std::mutex back and takes it again at once has it
// nearly always, and everybody else waits until that thread rests.
#pragma once

#include <mutex>

namespace holdfast {

class FairMutex {
 public:
  void lock() {
    const std::lock_guard next(next_);  // held by the one who waits
    mutex_.lock();
  }
  void unlock() { mutex_.unlock(); }

 private:
  std::mutex next_, mutex_;
};

}  // namespace holdfast
