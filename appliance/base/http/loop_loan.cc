#include "appliance/base/http/loop_loan.h"

#include <boost/asio/io_context.hpp>
#include <boost/asio/post.hpp>

#include "appliance/base/http/server_socket.h"
#include "appliance/base/progress.h"

namespace holdfast {
namespace {

constexpr Nanoseconds kLoanLasts = std::chrono::milliseconds(20);  // how long nobody may run the loop
// After `done`, so that other clients' requests join the same batch. A flood must not keep the borrower, though.
constexpr int kFurtherHandlers = 16;

}  // namespace

void LoopLoan::run_until(const std::function<bool()>& done, Nanoseconds limit) {
  std::unique_lock lock(mutex_);
  running_ = true;
  if (!standing_by_) {
    block_broken_pipe_signal();
    boost::asio::post(loop_, [this] { stand_by(); });
    changed_.wait(lock, [this] { return standing_by_; });
  }
  lock.unlock();
  const auto deadline = std::chrono::steady_clock::now() + limit;
  while (!done()) {
    if (loop_.run_one_until(deadline) == 0) break;
  }
  for (int left = kFurtherHandlers; left > 0 && loop_.poll_one() > 0;) --left;
  lock.lock();
  running_ = false;
  lent_until_ = Progress::now() + kLoanLasts;
}

void LoopLoan::end() {
  const std::lock_guard lock(mutex_);
  lent_until_ = Nanoseconds(0);
  changed_.notify_all();
}

void LoopLoan::stand_by() {
  std::unique_lock lock(mutex_);
  standing_by_ = true;
  changed_.notify_all();
  while (running_ || Progress::now() < lent_until_)
    changed_.wait_for(lock, running_ ? kLoanLasts : lent_until_ - Progress::now());
  standing_by_ = false;
}

}  // namespace holdfast
