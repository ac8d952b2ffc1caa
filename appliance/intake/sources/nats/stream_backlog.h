// Asks a NATS server what waits for a source. Takes no message and creates no consumer.
#pragma once

#include "appliance/intake/source_type.h"
#include "appliance/intake/sources/nats/nats_source_options.h"

namespace holdfast {

Result<StreamInfo> ask_stream_info(NatsConnection& connection, const NatsSourceOptions& options);

// On a connection of its own. Returns soon after a stop request. The spool is not open, so the server's consumers tell
// which one it uses: the site's own, or else the one with the default name. Without a spool, that is another reader's.
Result<SourceBacklog> count_stream_backlog(const NatsSourceOptions& options, bool has_spool,
                                           const std::stop_token& stop);

}  // namespace holdfast
