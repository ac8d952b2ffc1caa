// The outcomes of records whose device was told to retry while the targets still had them. The repeated record waits
// for that delivery, or takes its acceptance or rejection. Otherwise a target that is always slower than
// `answer_within` would get it again and again, and never settle it.
//
// A temporary failure is not kept, because it may be outdated. Forgetting a record costs a duplicate.
// Threads: any.
#pragma once

#include <functional>
#include <memory>
#include <mutex>
#include <optional>
#include <utility>
#include <vector>

#include "appliance/base/recent_map.h"
#include "appliance/gateway/devices/authenticator.h"

namespace holdfast {

// Tells a record from any other, also from one with the same key. It reads the payload.
ShortDigest identity_of(const AuthenticBundle& bundle, const DueRecord& record);

class LateOutcome {
 public:
  using Listener = std::function<void(const Outcome&)>;

  // Once.
  void set(const Outcome& outcome);
  // `listener` is called once: now, or by set().
  void listen(Listener listener);
  std::optional<Outcome> get() const;

 private:
  mutable std::mutex mutex_;
  std::optional<Outcome> outcome_;
  std::vector<Listener> listeners_;
};

class LateOutcomes {
 public:
  // The caller must set() the result.
  std::shared_ptr<LateOutcome> add(const AuthenticBundle& bundle, const DueRecord& record);
  // Null unless the record is still being delivered, or was accepted or rejected. That is given out once.
  std::shared_ptr<LateOutcome> find(const AuthenticBundle& bundle, const DueRecord& record);

 private:
  static constexpr std::size_t kRecords = 8192;  // twice as many take 5 MiB

  struct Entry {
    ShortDigest identity{};
    std::shared_ptr<LateOutcome> outcome;
  };

  std::mutex mutex_;
  RecentMap<std::pair<KeyId, Sequence>, Entry> entries_{kRecords};  // so that other records need not be read
};

}  // namespace holdfast
