#include "appliance/gateway/refill/hub_copies.h"

#include "crypto/digest.h"
#include "spool/offered_copies.h"

namespace holdfast {
namespace {

Error hub_spool_unavailable() {
  return {ErrorKind::unavailable, "the spool is closed, or its index is being rebuilt"};
}

// `ask` may wait for the spool's housekeeping, so it runs without the lock.
template <typename Key, typename Value>
Result<Value> ask_spool_once(std::mutex& mutex, std::map<Key, Value>& cache, const Key& key, const auto& ask) {
  std::unique_lock lock(mutex);
  if (const auto known = cache.find(key); known != cache.end()) return known->second;
  lock.unlock();
  Result<Value> value = ask();
  lock.lock();
  if (value) cache[key] = *value;
  return value;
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
  ask_targets_ = nullptr;
  numbers_.clear();
  routes_.clear();
}

void HubCopies::follow_targets(std::function<HubDuplicates()> ask) {
  const std::lock_guard spool_lock(spool_mutex_);
  ask_targets_ = std::move(ask);
}

std::optional<HubDuplicates> HubCopies::duplicates() {
  const std::shared_lock spool_lock(spool_mutex_);
  return ask_targets_ ? std::optional(ask_targets_()) : std::nullopt;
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

Result<std::vector<TargetNumber>> HubCopies::numbers_of(std::span<const std::string> targets) {
  std::vector<TargetNumber> numbers;
  for (const std::string& name : targets) {
    const auto number = ask_spool_once(mutex_, numbers_, name, [&] { return spool_->target_number(name); });
    if (!number) return number.error();
    numbers.push_back(*number);
  }
  return numbers;
}

Result<RouteNumber> HubCopies::route_to(const std::vector<TargetNumber>& targets) {
  return ask_spool_once(mutex_, routes_, targets, [&] { return spool_->copy_route(targets); });
}

Result<HubCopies::Routed> HubCopies::route(std::span<const DueRecord> records,
                                           std::span<const std::vector<std::string>* const> receivers,
                                           std::span<const std::string> ordered, bool includes_dropped) {
  const std::shared_lock spool_lock(spool_mutex_);
  if (spool_ == nullptr) return hub_spool_unavailable();
  const auto in_order = numbers_of(ordered);
  if (!in_order) return in_order.error();
  OfferedCopies offered{.ordered = {in_order->begin(), in_order->end()}, .includes_dropped = includes_dropped};
  for (std::size_t place = 0; place < records.size(); ++place) {
    auto targets = numbers_of(*receivers[place]);
    if (!targets) return targets.error();
    offered.copies.push_back({records[place].key, records[place].first_accepted(), *std::move(targets)});
  }
  HOLDFAST_TRY(spool_->screen_copies(offered));
  Routed routed{{}, offered.has_left_out_dropped};
  for (const OfferedCopy& copy : offered.copies) {
    std::optional<RouteNumber>& own = routed.routes.emplace_back();
    if (copy.targets.empty()) continue;
    const Result<RouteNumber> number = route_to(copy.targets);
    if (!number) return number.error();
    own = *number;
  }
  return routed;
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
