// Remembers why a target holds single subjects, so that the gateway can raise an alert for each cause.
//
// Threads: one calls note(); any may call causes().
#pragma once

#include <map>
#include <mutex>
#include <set>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include "appliance/gateway/transport/sink_status.h"
#include "crypto/key_pair.h"
#include "forwarder/outcome.h"

namespace holdfast {

class HeldSubjects {
 public:
  // A failure of the whole target changes nothing.
  void note(const KeyId& device, std::string_view subject, const Outcome& outcome, Nanoseconds now);
  // A cause ends when each of its subjects has had another outcome, or when it has not recurred for ten minutes.
  // While the target has accepted a record since, a cause counts only if it is known to concern single subjects: by its
  // code, or because a subject has failed both before and after an acceptance.
  std::vector<HoldCause> causes(Nanoseconds now) const;

 private:
  struct Hold {
    HoldCause cause;
    Nanoseconds ends{0};
    // By the device and the subject's hash: accepted_ at its first failure.
    std::map<std::pair<KeyId, std::size_t>, std::uint64_t> subjects;
    std::set<std::pair<KeyId, std::size_t>> singled_out;  // among those
    std::uint64_t accepted_before = 0;                    // its last failure
  };

  mutable std::mutex mutex_;
  std::map<std::string_view, Hold> holds_;  // by code
  std::uint64_t accepted_ = 0;              // records, while there were holds
};

}  // namespace holdfast
