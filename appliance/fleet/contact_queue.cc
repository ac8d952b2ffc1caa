#include "appliance/fleet/contact_queue.h"

#include <utility>

namespace holdfast {

void ContactQueue::add(const std::string& fingerprint, FleetContact contact) {
  std::string key = fleet_key(fingerprint, contact);
  if (pending_.size() >= 3 * kMostDevices && !pending_.contains(key)) return;
  if (pending_.insert_or_assign(key, std::move(contact)).second) order_.push_back(std::move(key));
}

std::vector<BucketWrite> ContactQueue::take(std::size_t most) {
  std::vector<BucketWrite> writes;
  for (; !order_.empty() && writes.size() < most; order_.pop_front()) {
    auto node = pending_.extract(order_.front());
    writes.push_back({std::move(node.key()), std::move(node.mapped())});
  }
  return writes;
}

void ContactQueue::put_back(BucketWrite write) {
  if (pending_.try_emplace(write.key, std::move(write.contact)).second) order_.push_back(std::move(write.key));
}

}  // namespace holdfast
