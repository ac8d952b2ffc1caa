// The values that wait to be written to the fleet's store: the latest for each key. Pure.
#pragma once

#include <cstddef>
#include <deque>
#include <functional>
#include <optional>
#include <string>
#include <unordered_map>
#include <vector>

#include "appliance/gateway/fleet/fleet_entry.h"

namespace holdfast {

struct BucketWrite {
  std::string key;
  FleetContact contact;
  std::string balance{};   // the value, in place of `contact`
  bool must_sync = false;  // a power cut must not undo it (B2)
  // Only for a device's losses: the changes that the fleet file has yet to merge, oldest first.
  std::optional<std::vector<LossChange>> changes{};
  Nanoseconds changed_at{0};
  // Somebody waits for this write, so it starts at once. Called on the store's thread, without its locks.
  std::function<void()> on_stored{};

  std::string value() const { return balance.empty() ? fleet_value(contact) : balance; }
};

class ContactQueue {
 public:
  // More than a devices file can hold. It bounds the memory while keys come and go during an outage.
  static constexpr std::size_t kMostDevices = 100'000;

  void add(const std::string& fingerprint, FleetContact contact);
  void add(BucketWrite write);
  // The keys that have waited longest.
  std::vector<BucketWrite> take(std::size_t most);
  // For a write that failed. A newer value of its key is kept, with the changes of both.
  void put_back(BucketWrite write);
  std::size_t size() const { return pending_.size(); }

 private:
  std::unordered_map<std::string, BucketWrite> pending_;  // by key
  std::deque<std::string> order_;
};

}  // namespace holdfast
