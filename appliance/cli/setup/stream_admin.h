// Looks up and creates JetStream streams for `holdfast init`. Every call returns within a few seconds.
#pragma once

#include <optional>
#include <string>
#include <vector>

#include "appliance/cli/setup/server_url.h"
#include "forwarder/clients/nats/nats_settings.h"
#include "forwarder/clients/nats/nats_stream.h"

namespace holdfast {

// Errors: `unavailable` if the server cannot be reached, `invalid` if it refuses. Each call makes its own connection,
// because the operator may take a long time to answer a question in between.

// Nothing if the stream does not exist.
Result<std::optional<StreamSettings>> find_stream(const ServerUrl& server, const std::string& name);
Result<std::vector<StreamSettings>> list_streams(const ServerUrl& server);
Result<void> create_stream(const ServerUrl& server, const StreamRequest& stream);

}  // namespace holdfast
