#include "appliance/gateway/refill/hub_copies.h"

#include "crypto/digest.h"

namespace holdfast {
namespace {

Error hub_spool_unavailable() {
  return {ErrorKind::unavailable, "the spool is closed, or its index is being rebuilt"};
}

}  // namespace

void HubCopies::attach(Spool& spool) {
  const std::lock_guard spool_lock(spool_mutex_);
  spool_ = &spool;
  read_status();
}

void HubCopies::detach() {
  const std::scoped_lock locks(spool_mutex_, mutex_);
  spool_ = nullptr;
  routes_.clear();
}

void HubCopies::read_status() {
  const SpoolStatus status = spool_->status();
  const Spool::Run run = spool_->run();
  const std::lock_guard lock(mutex_);
  history_ = {run.spool + crc32c(as_bytes(status.era)) + status.totals.lost, run.number};
  keeps_delivered_ = status.kept.enabled;
}

HubHistory HubCopies::history() const {
  const std::lock_guard lock(mutex_);
  return history_;
}

bool HubCopies::keeps_delivered() const {
  const std::lock_guard lock(mutex_);
  return keeps_delivered_;
}

Result<RouteNumber> HubCopies::route_to(const std::vector<std::string>& targets) {
  const std::shared_lock spool_lock(spool_mutex_);
  if (spool_ == nullptr) return hub_spool_unavailable();
  std::unique_lock lock(mutex_);
  if (const auto known = routes_.find(targets); known != routes_.end()) return known->second;
  lock.unlock();
  std::vector<TargetNumber> numbers;
  for (const std::string& name : targets) {
    const Result<TargetNumber> number = spool_->target_number(name);
    if (!number) return number.error();
    numbers.push_back(*number);
  }
  Result<RouteNumber> route = spool_->copy_route(numbers);
  lock.lock();
  if (route) routes_[targets] = *route;
  return route;
}

Result<std::map<RefillId, CopiesAtHub>> HubCopies::count(std::span<const RefillId> attempts) {
  const std::shared_lock spool_lock(spool_mutex_);
  if (spool_ == nullptr || spool_->status().rebuilding) return hub_spool_unavailable();
  auto held = spool_->held_copies();
  if (!held) return held.error();
  read_status();
  const HeldCopies unreadable = (*held)[0];  // they may belong to any attempt
  std::map<RefillId, CopiesAtHub> counts;
  for (const RefillId attempt : attempts) {
    const HeldCopies own = (*held)[attempt];
    counts[attempt] = {own.waiting + unreadable.waiting,
                       own.quarantined + unreadable.quarantined + spool_->dropped_copies(attempt), history()};
  }
  return counts;
}

Result<void> HubCopies::discard(RefillId attempt) {
  const std::shared_lock spool_lock(spool_mutex_);
  if (spool_ == nullptr) return hub_spool_unavailable();
  const auto discarded = spool_->discard_copies(attempt);
  return discarded ? Result<void>() : discarded.error();
}

Result<void> HubCopies::raise_horizon(Nanoseconds accepted) {
  const std::shared_lock spool_lock(spool_mutex_);
  if (spool_ == nullptr) return hub_spool_unavailable();
  return spool_->kept().horizon >= accepted ? Result<void>() : spool_->raise_horizon(accepted);
}

}  // namespace holdfast
