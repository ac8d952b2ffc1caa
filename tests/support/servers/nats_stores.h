// Lets a client find the JetStream store of a server that this process started. Thread-safe.
#pragma once

#include <optional>
#include <string>

namespace holdfast {

void register_nats_store(const std::string& store, const std::string& log_file);

// The store of the server whose log contains this id.
std::optional<std::string> find_nats_store(const std::string& server_id);

}  // namespace holdfast
