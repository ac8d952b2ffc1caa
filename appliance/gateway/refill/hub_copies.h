// The copies in a hub's spool, which a reload closes and opens again. Calls are `unavailable` while it is closed, and
// may wait for the disk. Threads: any.
#pragma once

#include <map>
#include <mutex>
#include <shared_mutex>
#include <span>
#include <string>
#include <vector>

#include "appliance/gateway/refill/site_requests.h"
#include "spool/spool.h"

namespace holdfast {

class HubCopies {
 public:
  // The spool stays open until detach().
  void attach(Spool& spool);
  void detach();

  // These two are as of attach() or the last count(), and do not wait.
  HubHistory history() const;
  bool keeps_delivered() const;

  Result<RouteNumber> route_to(const std::vector<std::string>& targets);
  // Has an entry for each of the attempts. It decrypts all copies.
  Result<std::map<RefillId, CopiesAtHub>> count(std::span<const RefillId> attempts);
  Result<void> discard(RefillId attempt);
  Result<void> raise_horizon(Nanoseconds accepted);

 private:
  void read_status();  // needs spool_mutex_

  std::shared_mutex spool_mutex_;  // guards the next member
  Spool* spool_ = nullptr;

  mutable std::mutex mutex_;  // guards the rest
  HubHistory history_;
  bool keeps_delivered_ = false;
  std::map<std::vector<std::string>, RouteNumber> routes_;
};

}  // namespace holdfast
