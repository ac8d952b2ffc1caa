// The copies in a hub's spool, which a reload closes and opens again. Calls are `unavailable` while it is closed, and
// may wait for the disk. Threads: any.
#pragma once

#include <functional>
#include <map>
#include <mutex>
#include <optional>
#include <shared_mutex>
#include <span>
#include <string>
#include <vector>

#include "appliance/gateway/refill/site_requests.h"
#include "forwarder/delivery/state/forwarder_status.h"
#include "spool/spool.h"

namespace holdfast {

// By attempt: the copies that the hub's targets have reported as duplicates since they started.
using HubDuplicates = std::map<RefillId, DuplicateCopies>;

class HubCopies {
 public:
  // The spool stays open until detach().
  void attach(Spool& spool);
  void detach();
  // `ask` stays valid until detach().
  void follow_targets(std::function<HubDuplicates()> ask);
  // Empty until follow_targets().
  std::optional<HubDuplicates> duplicates();

  // These two are as of attach() or the last count(), and do not wait.
  HubHistory history() const;
  bool keeps_delivered() const;

  struct Routed {
    std::vector<std::optional<RouteNumber>> routes;  // of each record; empty if no target is left for it
    bool has_left_out_dropped = false;
  };
  // Gives each record to its `receivers`, except where the fate of its original forbids that (K15, K16). `ordered` are
  // the targets with keep_order.
  Result<Routed> route(std::span<const DueRecord> records, std::span<const std::vector<std::string>* const> receivers,
                       std::span<const std::string> ordered, bool includes_dropped);
  // Has an entry for each of the attempts. It decrypts all copies.
  Result<std::map<RefillId, CopiesAtHub>> count(std::span<const RefillId> attempts);
  Result<void> discard(RefillId attempt);
  Result<void> raise_horizon(Nanoseconds accepted);

 private:
  // These need spool_mutex_.
  void read_status();
  Result<std::vector<TargetNumber>> numbers_of(std::span<const std::string> targets);
  Result<RouteNumber> route_to(const std::vector<TargetNumber>& targets);

  std::shared_mutex spool_mutex_;  // guards the next two members
  Spool* spool_ = nullptr;
  std::function<HubDuplicates()> ask_targets_;

  mutable std::mutex mutex_;  // guards the rest
  HubHistory history_;
  bool keeps_delivered_ = false;
  std::map<std::string, TargetNumber> numbers_;
  std::map<std::vector<TargetNumber>, RouteNumber> routes_;
};

}  // namespace holdfast
