// Since when each bridge may have queued messages for a listener (T5 in forwarder/reading/RULES.md).
//
// A BrokerAbsence carries the earliest of these times across a restart. It applies to each bridge until that has caught
// up in this run.
//
// Threads: one at a time. Times are wall times.
#pragma once

#include <cstdint>
#include <string>
#include <unordered_map>

#include "appliance/intake/sources/mqtt/common/broker_absence.h"

namespace holdfast {

class BridgeAbsences {
 public:
  // Reads the file.
  BridgeAbsences(std::string state_dir, const std::string& source_id);

  // `client` is as for RecentMessages.
  Nanoseconds since(std::uint64_t client) const;
  // The bridge has nothing queued.
  void note_caught_up(std::uint64_t client, Nanoseconds now);
  void note_message() { ++messages_; }
  void save(bool is_stopping) { saved_.save(is_stopping); }

 private:
  BrokerAbsence saved_;
  const Nanoseconds at_start_;
  std::unordered_map<std::uint64_t, Nanoseconds> caught_up_at_;
  std::uint64_t messages_ = 0;
};

}  // namespace holdfast
