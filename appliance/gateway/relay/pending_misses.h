// Decides which failures of optional targets in one bundle are losses. A record that the required targets do not accept
// stays on its device, and the optional ones get another attempt when it is resent. Threads: any.
#pragma once

#include <cstddef>
#include <functional>
#include <mutex>
#include <span>
#include <utility>
#include <vector>

#include "forwarder/outcome.h"

namespace holdfast {

class PendingMisses {
 public:
  // Calls `count`, now or in conclude(), if the record with this index in the job is confirmed.
  void add(std::size_t index, std::function<void()> count) {
    const std::lock_guard lock(mutex_);
    if (confirmed_.empty()) {
      undecided_.emplace_back(index, std::move(count));
    } else if (confirmed_.at(index)) {
      count();
    }
  }
  void conclude(std::span<const Outcome> receipt) {
    const std::lock_guard lock(mutex_);
    for (const Outcome& outcome : receipt) confirmed_.push_back(is_accepted(outcome));
    for (const auto& [index, count] : std::exchange(undecided_, {})) {
      if (confirmed_.at(index)) count();
    }
  }

 private:
  std::mutex mutex_;
  std::vector<bool> confirmed_;  // empty until conclude()
  std::vector<std::pair<std::size_t, std::function<void()>>> undecided_;
};

}  // namespace holdfast
