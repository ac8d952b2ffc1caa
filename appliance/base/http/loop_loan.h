// Lets another thread run an event loop while the loop's own thread waits. No two handlers ever run at once.
//
// The own thread takes the loop back when the borrower stays away, as during a slow sync.
// Threads: one borrower. The loop's own thread must be running it during every call.
#pragma once

#include <condition_variable>
#include <functional>
#include <mutex>

#include "spool/base/clock.h"

namespace boost::asio {
class io_context;
}

namespace holdfast {

class LoopLoan {
 public:
  explicit LoopLoan(boost::asio::io_context& loop) : loop_(loop) {}

  // Runs handlers on the calling thread until one has made `done` true, or for `limit`.
  void run_until(const std::function<bool()>& done, Nanoseconds limit);
  // Gives the loop back now. Does nothing without a loan.
  void end();

 private:
  void stand_by();

  boost::asio::io_context& loop_;
  std::mutex mutex_;  // guards the rest
  std::condition_variable changed_;
  bool standing_by_ = false;  // the own thread is in stand_by()
  bool running_ = false;      // the borrower is in run_until()
  Nanoseconds lent_until_{0};
};

}  // namespace holdfast
