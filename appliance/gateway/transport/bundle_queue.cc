#include "appliance/gateway/transport/bundle_queue.h"

#include <utility>

#include "appliance/base/progress.h"

namespace holdfast {

void BundleQueue::add(ReceivedBundle bundle) {
  {
    const std::lock_guard lock(mutex_);
    const auto [entry, is_new] = by_device_.try_emplace(bundle.device);
    if (is_new) turns_.emplace(Progress::now(), bundle.device);
    entry->second.push_back(std::move(bundle));
  }
  added_.notify_one();
}

std::optional<ReceivedBundle> BundleQueue::take() {
  std::unique_lock lock(mutex_);
  if (const auto previous = std::exchange(current_, std::nullopt)) {
    const Nanoseconds now = Progress::now();
    if (by_device_.at(*previous).empty()) {
      by_device_.erase(*previous);
    } else {
      turns_.emplace(now + (now - taken_at_), *previous);
    }
  }
  added_.wait(lock, [this] { return closed_ || !turns_.empty(); });
  if (turns_.empty()) return std::nullopt;
  const KeyId device = turns_.begin()->second;
  turns_.erase(turns_.begin());
  current_ = device;
  taken_at_ = Progress::now();
  std::list<ReceivedBundle>& waiting = by_device_.at(device);
  ReceivedBundle bundle = std::move(waiting.front());
  waiting.pop_front();
  return bundle;
}

void BundleQueue::close() {
  const std::lock_guard lock(mutex_);
  closed_ = true;
  added_.notify_all();
}

}  // namespace holdfast
