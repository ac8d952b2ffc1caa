#include "appliance/fleet/contact_queue.h"

#include <utility>

namespace holdfast {

void ContactQueue::add(const std::string& fingerprint, FleetContact contact) {
  std::string key = fleet_key(fingerprint, contact);
  add({std::move(key), std::move(contact)});
}

void ContactQueue::add(BucketWrite write) {
  constexpr std::size_t kKeysPerDevice = 5;
  std::string key = write.key;
  const auto known = pending_.find(key);
  if (known == pending_.end() && pending_.size() >= kKeysPerDevice * kMostDevices) return;
  write.must_sync = write.must_sync || (known != pending_.end() && known->second.must_sync);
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
  if (pending_.contains(key)) return;
  pending_.emplace(key, std::move(write));
  order_.push_back(std::move(key));
}

}  // namespace holdfast
