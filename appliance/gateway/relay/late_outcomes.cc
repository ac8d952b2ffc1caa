#include "appliance/gateway/relay/late_outcomes.h"

#include "spool/columns/varint.h"

namespace holdfast {

// The key is not enough: a restored spool or another device can use it for another record.
ShortDigest identity_of(const AuthenticBundle& bundle, const DueRecord& record) {
  VarintWriter identity;
  identity.raw(bundle.channel.device());
  identity.text(bundle.site());
  identity.text(record.key);
  identity.text(record.envelope.subject);
  identity.number(record.sequence);
  identity.number(record.refill);
  identity.number(static_cast<std::uint64_t>(record.accepted_wall_ns));
  identity.raw(short_digest(record.envelope.payload));
  return short_digest(identity.bytes());
}

void LateOutcome::set(const Outcome& outcome) {
  std::unique_lock lock(mutex_);
  outcome_ = outcome;
  const std::vector<Listener> listeners = std::exchange(listeners_, {});
  lock.unlock();
  for (const Listener& listener : listeners) listener(outcome);
}

void LateOutcome::listen(Listener listener) {
  std::unique_lock lock(mutex_);
  if (!outcome_) return listeners_.push_back(std::move(listener));
  const Outcome outcome = *outcome_;
  lock.unlock();
  listener(outcome);
}

std::optional<Outcome> LateOutcome::get() const {
  const std::lock_guard lock(mutex_);
  return outcome_;
}

std::shared_ptr<LateOutcome> LateOutcomes::add(const AuthenticBundle& bundle, const DueRecord& record) {
  Entry entry{identity_of(bundle, record), std::make_shared<LateOutcome>()};
  const std::lock_guard lock(mutex_);
  entry.deliveries_before = deliveries_;
  entries_.set({bundle.channel.device(), record.sequence}, entry);
  return entry.outcome;
}

std::shared_ptr<LateOutcome> LateOutcomes::find(const AuthenticBundle& bundle, const DueRecord& record) {
  const std::pair key(bundle.channel.device(), record.sequence);
  const std::lock_guard lock(mutex_);
  const Entry* entry = entries_.find(key);
  if (entry == nullptr || entry->identity != identity_of(bundle, record)) return nullptr;
  std::shared_ptr<LateOutcome> late = entry->outcome;
  const std::optional<Outcome> outcome = late->get();
  if (!outcome) return late;
  const std::uint64_t* last = last_deliveries_.find(key.first);
  const bool is_current = late->was_retried() || last == nullptr || *last <= entry->deliveries_before;
  entries_.erase(key);
  return is_accepted(outcome) || (outcome->kind == OutcomeKind::rejected && is_current) ? late : nullptr;
}

void LateOutcomes::note_delivery(const KeyId& device) {
  const std::lock_guard lock(mutex_);
  if (!entries_.empty()) last_deliveries_.set(device, ++deliveries_);
}

}  // namespace holdfast
