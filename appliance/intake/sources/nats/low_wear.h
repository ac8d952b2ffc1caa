// The `low_wear` option, which reduces the disk writes of a server that has `sync_interval: always`.
//
// Such a server syncs a message, the consumer's state, and the message's removal. A work queue itself records what is
// unacknowledged, so its consumer can live in memory and be recreated after a server restart. Removals are combined by
// delaying acknowledgements and purging those messages first. The acknowledgements follow anyway, so a purge
// that is skipped or fails costs only writes.
//
// Threads: the source's own. Each request to the server takes a few seconds at most.
#pragma once

#include <algorithm>
#include <cstdint>
#include <map>
#include <string>
#include <string_view>

#include "appliance/intake/sources/nats/nats_source_options.h"
#include "forwarder/net/bounded_call.h"

namespace holdfast {

// Acknowledgement subjects by stream sequence.
using AckBatch = std::map<std::uint64_t, std::string>;

// Messages that the spool has committed and that are acknowledged later, together. Losing them only causes
// redeliveries. Pure; the caller holds the lock.
class DelayedAcks {
 public:
  void add(std::uint64_t sequence, std::string_view reply, Moment deadline) {
    deadline_ = batch_.empty() ? deadline : std::min(deadline_, deadline);
    batch_[sequence] = reply;
  }
  void remove(std::uint64_t sequence) { batch_.erase(sequence); }
  void clear() { batch_.clear(); }

  const AckBatch& batch() const { return batch_; }
  bool due(Moment now, std::uint64_t full_size) const {
    return !batch_.empty() && (now >= deadline_ || batch_.size() >= full_size);
  }

 private:
  AckBatch batch_;
  Moment deadline_;
};

struct WearPlan {
  bool batch_acks = false;
  std::string advice;           // how the operator can reduce the writes; may be empty
  bool stream_changed = false;  // the batch's sequences belong to other messages, and must not be acknowledged
};

bool wants_memory_consumer(const NatsSourceOptions& options, const StreamInfo& stream);
Result<bool> consumer_is_in_memory(NatsConnection& connection, const NatsSourceOptions& options,
                                   const std::string& consumer);

// For a new binding. Errors are `unavailable`.
Result<WearPlan> plan_wear(NatsConnection& connection, const NatsSourceOptions& options, const StreamInfo& stream,
                           const std::string& consumer);

// Purges the stream's oldest messages, as far as they are all in `committed`. Returns the plan for later batches.
WearPlan purge_committed(NatsConnection& connection, const NatsSourceOptions& options, const AckBatch& committed);

// The plan once the server has refused a purge.
WearPlan purge_refused(const NatsSourceOptions& options);

}  // namespace holdfast
