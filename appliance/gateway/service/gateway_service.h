// The process of `holdfast gateway` without [spool]: signals, the service manager, the control socket and reloads.
#pragma once

#include <string>

namespace holdfast {

// Runs until SIGTERM or SIGINT, and returns the exit code. Call it before any thread is started, after init_crypto().
int run_gateway(const std::string& config_file);

}  // namespace holdfast
