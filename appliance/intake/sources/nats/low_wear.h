// The `low_wear` option, which reduces the disk writes of a server that has `sync_interval: always`.
//
// Such a server syncs a message, the consumer's state, and the message's removal. A work queue itself records what is
// unacknowledged, so its consumer can live in memory and be recreated after a server restart. Removals are combined by
// delaying acknowledgements and purging those messages first. The acknowledgements follow anyway, so a purge
// that is skipped or fails costs only writes.
//
// Threads: the source's own. Each request to the server takes a few seconds at most.
#pragma once

#include <string>

#include "appliance/intake/sources/nats/delayed_acks.h"
#include "appliance/intake/sources/nats/nats_source_options.h"

namespace holdfast {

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
