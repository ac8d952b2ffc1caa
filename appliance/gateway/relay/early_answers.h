// A thread that answers a bundle while a silent target still has its records, if other targets have them already or
// serve other routes (RelayJob::answer_if_only_silent_remain). A device sends little more until it has a receipt, so
// the working targets would otherwise wait for each timeout of the silent one.
//
// It also calls RelayJob::expect_repeat() for a bundle that takes a second, so quick ones cost no digests. Threads:
// any.
#pragma once

#include <condition_variable>
#include <memory>
#include <mutex>
#include <stop_token>
#include <thread>
#include <vector>

#include "spool/base/clock.h"

namespace holdfast {

class RelayJob;

class EarlyAnswers {
 public:
  EarlyAnswers();

  void watch(const std::shared_ptr<RelayJob>& job, bool may_be_repeated);

 private:
  struct Watched {
    std::weak_ptr<RelayJob> job;
    Nanoseconds from{0};
    bool may_be_repeated = false;
  };

  void run(const std::stop_token& stop);

  std::mutex mutex_;
  std::condition_variable_any changed_;
  std::vector<Watched> added_;
  std::jthread thread_;
};

}  // namespace holdfast
