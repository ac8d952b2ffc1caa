// The settings of a coherence target (docs/reference/targets/coherence.md).
#pragma once

#include <cstddef>
#include <cstdint>
#include <string>

#include "forwarder/clients/http/http_client.h"
#include "forwarder/clients/on_existing.h"

namespace holdfast {

// The cluster's persistence mode, as the operator states it. The proxy does not reveal it.
enum class CoherencePersistence : std::uint8_t { on_demand, active_async, active };

struct CoherenceOptions {
  std::string url;    // of the gRPC proxy, like "https://host:1408"; "http" means no TLS
  std::string scope;  // empty: the default scope
  std::string cache;
  std::string key_prefix;
  Nanoseconds ttl{0};  // 0: the cache's own expiry
  OnExisting on_existing = OnExisting::fail;
  CoherencePersistence persistence = CoherencePersistence::on_demand;
  std::size_t max_message_bytes = 4U << 20U;  // the proxy's default limit for a request
  std::string proxy_login_file;
  HttpClientOptions client;
};

}  // namespace holdfast
