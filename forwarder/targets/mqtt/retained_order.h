// Remembers the newest retained record that each site has published to each topic, so that a retry of an older one does
// not replace it at the broker. In memory only. Pure.
#pragma once

#include <cstddef>
#include <functional>
#include <string>
#include <unordered_map>

#include "forwarder/target.h"

namespace holdfast {

class RetainedOrder {
 public:
  static constexpr std::size_t kMaxTopics = 65'536;  // about 4 MiB; further topics are not tracked

  // Notes a record that is being published. False if a newer one has certainly been published before it.
  bool advance(const std::string& topic, const std::string& site, const DueRecord& record) {
    const std::size_t key = std::hash<std::string>()(site + '\0' + topic);
    const Acceptance accepted = record.first_accepted();
    const auto found = newest_.find(key);
    if (found == newest_.end()) {
      if (newest_.size() < kMaxTopics) newest_.emplace(key, accepted);
      return true;
    }
    Acceptance& newest = found->second;
    // Another device's sequences restart with a new spool, and only a trusted clock tells that from a retry.
    const bool is_comparable = !record.from_other_device() || (accepted.clock_trusted && newest.clock_trusted);
    if (is_comparable && accepted.sequence < newest.sequence && accepted.wall_ns <= newest.wall_ns) return false;
    newest = accepted;
    return true;
  }

 private:
  std::unordered_map<std::size_t, Acceptance> newest_;
};

}  // namespace holdfast
