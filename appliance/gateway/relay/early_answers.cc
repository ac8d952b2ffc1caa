#include "appliance/gateway/relay/early_answers.h"

#include <pthread.h>

#include <utility>

#include "appliance/base/progress.h"
#include "appliance/gateway/relay/relay_job.h"

namespace holdfast {
namespace {

// A target that is silent only about some records has this long to respond to a new one.
constexpr Nanoseconds kSilentTargetsChance = std::chrono::seconds(1);
constexpr Nanoseconds kEarlyAnswerInterval = std::chrono::milliseconds(200);

}  // namespace

EarlyAnswers::EarlyAnswers() : thread_([this](const std::stop_token& stop) { run(stop); }) {
  (void)::pthread_setname_np(thread_.native_handle(), "early answers");
}

void EarlyAnswers::watch(const std::shared_ptr<RelayJob>& job, bool may_be_repeated) {
  const std::lock_guard lock(mutex_);
  added_.push_back({job, Progress::now() + kSilentTargetsChance, may_be_repeated});
  if (added_.size() == 1) changed_.notify_one();
}

void EarlyAnswers::run(const std::stop_token& stop) {
  std::vector<Watched> watched;
  while (!stop.stop_requested()) {
    {
      std::unique_lock lock(mutex_);
      if (watched.empty()) changed_.wait(lock, stop, [this] { return !added_.empty(); });
      changed_.wait_for(lock, stop, kEarlyAnswerInterval, [] { return false; });
      watched.insert(watched.end(), added_.begin(), added_.end());
      added_.clear();
    }
    const Nanoseconds now = Progress::now();
    for (Watched& one : watched) {
      if (now < one.from || !std::exchange(one.may_be_repeated, false)) continue;
      if (const std::shared_ptr<RelayJob> job = one.job.lock()) job->expect_repeat();
    }
    std::erase_if(watched, [now](const Watched& one) {
      const std::shared_ptr<RelayJob> job = one.job.lock();
      return job == nullptr || (now >= one.from && job->answer_if_only_silent_remain(now));
    });
  }
}

}  // namespace holdfast
