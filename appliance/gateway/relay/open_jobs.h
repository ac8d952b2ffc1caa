// The jobs in progress, so that a record which is resent at once can join its delivery. Threads: any.
#pragma once

#include <map>
#include <memory>
#include <mutex>

#include "appliance/gateway/devices/authenticator.h"

namespace holdfast {

class RelayJob;

class OpenJobs {
 public:
  void add(const AuthenticBundle& bundle, const std::shared_ptr<RelayJob>& job);
  // Calls RelayJob::expect_repeat() of the device's jobs whose range of sequences has one of this bundle's.
  void prepare_for(const AuthenticBundle& bundle);

 private:
  static constexpr std::size_t kSpareEntries = 64;

  struct Entry {
    std::weak_ptr<RelayJob> job;
    Sequence first = 0, last = 0;
  };

  std::mutex mutex_;
  std::multimap<KeyId, Entry> entries_;
  std::size_t sweep_at_ = kSpareEntries;  // entries; those of ended jobs are then removed
};

}  // namespace holdfast
