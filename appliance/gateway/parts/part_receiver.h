// What a gateway does with an authentic offer or part, by link or from a stick: store it, join the whole record for the
// relay, and make the answers. It delivers nothing itself.
//
// Calls wait for the disk. Threads: any.
#pragma once

#include <memory>
#include <span>
#include <utility>

#include "appliance/gateway/devices/authenticator.h"
#include "appliance/gateway/parts/part_cache.h"

namespace holdfast {

// Nothing is missing and nothing stands in the way, so the record can be joined.
inline bool is_complete(const PartAnswer& answer) {
  return answer.missing.empty() && !answer.outcome;
}

// The device then needs none of its concluded records in the cache.
inline bool reports_empty_backlog(const AuthenticBundle& bundle) {
  const std::optional<DeviceHealth>& health = bundle.content.origin.health;
  return health && health->backlog_records == 0;
}

inline Bytes seal_answer(const AuthenticPart& request, const PartAnswer& answer) {
  return seal_part_answer(request.sender.channel, answer);
}

class PartReceiver {
 public:
  struct Joined {
    // Null if parts were lost or damaged, or if the cache failed. `answer` then says so.
    std::shared_ptr<AuthenticBundle> bundle;
    PartAnswer answer;
    bool is_repeat = false;
  };

  explicit PartReceiver(PartsConfig config) : cache_(std::move(config)) {}

  // `request` was opened from `message`. The outcome, if any, is a hold: a forbidden subject, or a cache that is full
  // or unusable. With `hold`, that is the outcome, and nothing is stored or reserved.
  PartAnswer receive(const AuthenticPart& request, ByteView message, PartsBy by,
                     std::optional<Outcome> hold = {}) const;
  // A bundle of the one record. It takes the record's size in memory.
  Joined join(const AuthenticPart& request) const;
  // The answer that settles or holds the record, from what the relay said about the bundle of `joined`. The parts stay,
  // so a delivery can be repeated.
  PartAnswer conclude(const AuthenticPart& request, const Joined& joined, Outcome outcome) const;
  // Removes the parts of the records that a whole bundle has settled. It reads their payloads.
  void note_bundle(const AuthenticBundle& bundle, std::span<const Outcome> outcomes) const;

  const PartCache& cache() const { return cache_; }

 private:
  PartCache cache_;
};

}  // namespace holdfast
