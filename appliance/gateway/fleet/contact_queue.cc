#include "appliance/gateway/fleet/contact_queue.h"

#include <utility>

namespace holdfast {
namespace {

constexpr std::size_t kMostLossChanges = 16;  // bounds a key's memory during an outage; further ones join the last

void absorb_older_write(BucketWrite& newer, BucketWrite older) {
  newer.must_sync = newer.must_sync || older.must_sync;
  if (!newer.changes || !older.changes) return;
  std::vector<LossChange> changes = std::move(*older.changes);
  std::vector<LossChange>& later = *newer.changes;
  for (const LossChange& change : later) {
    if (changes.size() < kMostLossChanges) {
      changes.push_back(change);
    } else {
      merge_losses(changes.back().after, change, change.cleared);
    }
  }
  later = std::move(changes);
}

}  // namespace

void ContactQueue::add(const std::string& fingerprint, FleetContact contact) {
  std::string key = fleet_key(fingerprint, contact);
  add({std::move(key), std::move(contact)});
}

void ContactQueue::add(BucketWrite write) {
  constexpr std::size_t kKeysPerDevice = 5;
  std::string key = write.key;
  const auto known = pending_.find(key);
  if (known == pending_.end() && pending_.size() >= kKeysPerDevice * kMostDevices) return;
  if (known != pending_.end()) absorb_older_write(write, std::move(known->second));
  if (pending_.insert_or_assign(key, std::move(write)).second) order_.push_back(std::move(key));
}

std::vector<BucketWrite> ContactQueue::take(std::size_t most) {
  std::vector<BucketWrite> writes;
  for (; !order_.empty() && writes.size() < most; order_.pop_front()) {
    writes.push_back(std::move(pending_.extract(order_.front()).mapped()));
  }
  return writes;
}

void ContactQueue::put_back(BucketWrite write) {
  std::string key = write.key;
  if (const auto newer = pending_.find(key); newer != pending_.end()) {
    absorb_older_write(newer->second, std::move(write));
    return;
  }
  pending_.emplace(key, std::move(write));
  order_.push_back(std::move(key));
}

}  // namespace holdfast
