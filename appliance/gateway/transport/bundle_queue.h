// Received bundles that are still to be opened. Each device's bundles stay in order. After one of them, the device
// yields to the others for as long as that bundle took, so expensive bundles mostly delay their own sender.
//
// Threads: one calls take(), any the rest.
#pragma once

#include <condition_variable>
#include <cstdint>
#include <list>
#include <map>
#include <memory>
#include <mutex>
#include <optional>

#include "appliance/gateway/transport/memory_budget.h"
#include "spool/base/clock.h"

namespace holdfast {

struct ReceivedBundle {
  std::uint64_t request = 0;
  KeyId device{};  // as its header claims
  Bytes message;
  std::shared_ptr<MemoryBudget::Lease> memory;
};

class BundleQueue {
 public:
  void add(ReceivedBundle bundle);
  // Waits for a bundle. Empty once the queue is closed and has none left.
  std::optional<ReceivedBundle> take();
  void close();

 private:
  std::mutex mutex_;
  std::condition_variable added_;
  std::map<KeyId, std::list<ReceivedBundle>> by_device_;  // those in `turns_`, and `current_`
  std::multimap<Nanoseconds, KeyId> turns_;
  std::optional<KeyId> current_;
  Nanoseconds taken_at_{0};
  bool closed_ = false;
};

}  // namespace holdfast
