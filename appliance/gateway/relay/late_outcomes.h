// The outcomes of slow deliveries. Their device may have been told to retry, or a proxy may have ended its request,
// which the gateway cannot see. The repeated record waits for that delivery, or takes its acceptance or rejection.
// Otherwise a target that is always slower than a request may last would get it again and again, and never settle it.
//
// A temporary failure is not kept, because it may be outdated. Forgetting a record costs a duplicate.
// Threads: any.
#pragma once

#include <atomic>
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
  // The device was told to retry, so no receipt has brought it this outcome.
  void note_retry() { was_retried_ = true; }
  bool was_retried() const { return was_retried_; }

 private:
  mutable std::mutex mutex_;
  std::optional<Outcome> outcome_;
  std::vector<Listener> listeners_;
  std::atomic<bool> was_retried_{false};
};

class LateOutcomes {
 public:
  // The caller must set() the result.
  std::shared_ptr<LateOutcome> add(const AuthenticBundle& bundle, const DueRecord& record);
  // Null unless the record is still being delivered, or was accepted or rejected. That is given out once.
  std::shared_ptr<LateOutcome> find(const AuthenticBundle& bundle, const DueRecord& record);
  // The targets get further records of the device. That outdates the rejections which a receipt may have brought it:
  // after an acceptance, it would take the same rejection for a second one, and quarantine the record.
  void note_delivery(const KeyId& device);

 private:
  static constexpr std::size_t kRecords = 8192;  // twice as many take 5 MiB

  struct Entry {
    ShortDigest identity{};
    std::shared_ptr<LateOutcome> outcome;
    std::uint64_t deliveries_before = 0;
  };

  std::mutex mutex_;
  RecentMap<std::pair<KeyId, Sequence>, Entry> entries_{kRecords};  // so that other records need not be read
  std::uint64_t deliveries_ = 0;
  RecentMap<KeyId, std::uint64_t> last_deliveries_{kRecords};
};

}  // namespace holdfast
