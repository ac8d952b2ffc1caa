// Ports for the servers that tests start.
#pragma once

namespace holdfast {

// An unused port of 127.0.0.1, reserved until this process ends. No other test gets it, even while its server is
// stopped; otherwise a client that reconnects would deliver to another test's server.
int free_port();

}  // namespace holdfast
