// nats-server saves a consumer's position in the background and rewrites the file in place. Even an orderly exit can
// leave that file stale or empty. NatsServer::stop() prevents both with these functions.
#pragma once

#include <map>
#include <string>

namespace holdfast {

using NatsConsumerStates = std::map<std::string, std::string>;  // file contents by path

// Waits until the files hold at least the positions that the server reports now. Aborts the test if they never do.
// Returns nothing for a cluster member, which recovers positions from its replication log.
NatsConsumerStates await_consumer_states(int monitor_port, const std::string& store);

// Refills the files that the server left empty when it exited.
void restore_consumer_states(const NatsConsumerStates& states);

}  // namespace holdfast
