#include "forwarder/targets/mqtt/suspect_records.h"

#include <utility>

namespace holdfast {

std::string SuspectRecords::lane_of(const Delivery& delivery) {
  return delivery.record->site("") + ' ' + delivery.record->envelope.subject;
}

bool SuspectRecords::contains(const Delivery& delivery) const {
  return (!keys_.empty() && keys_.contains(delivery.wire_key)) ||
         (!lanes_.empty() && lanes_.contains(lane_of(delivery)));
}

void SuspectRecords::connection_lost(std::span<const Delivery* const> unanswered) {
  if (keys_.size() >= kMaxRemembered) keys_.clear();
  std::unordered_set<std::string> others;
  for (std::size_t index = 0; index < unanswered.size() && index < kMaxRemembered; ++index) {
    const std::string& key = unanswered[index]->wire_key;
    (index < kFirstSuspects || lost_once_.contains(key) ? keys_ : others).insert(key);
  }
  if (!others.empty()) lost_once_ = std::move(others);
}

bool SuspectRecords::blame(const Delivery& delivery) {
  if (lanes_.size() >= kMaxRemembered) lanes_.clear();
  const std::string earlier = std::exchange(lanes_[lane_of(delivery)], delivery.wire_key);
  return !earlier.empty() && earlier != delivery.wire_key;
}

void SuspectRecords::answered(const Delivery& delivery) {
  if (!keys_.empty()) keys_.erase(delivery.wire_key);
  if (!lanes_.empty()) lanes_.erase(lane_of(delivery));
}

}  // namespace holdfast
