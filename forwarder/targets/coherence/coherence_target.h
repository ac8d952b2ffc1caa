// Stores each record as an entry of an Oracle Coherence cache, through the cluster's gRPC proxy.
//
// A record is one atomic call, putIfAbsent or put, which returns what the key held before. `delivered` means that the
// call succeeded; whether that is durable depends on the cluster's persistence (docs/reference/targets/coherence.md).
//
// Errors are `unavailable`. Threads: as Target.
#pragma once

#include <memory>

#include "forwarder/clients/http/request_loop.h"
#include "forwarder/net/secret_file.h"
#include "forwarder/readback.h"
#include "forwarder/targets/coherence/coherence_protocol.h"
#include "forwarder/targets/coherence/http2_client.h"

namespace holdfast {

class CoherenceTarget final : public RequestTarget {
 public:
  explicit CoherenceTarget(CoherenceOptions options);

  Result<void> deliver(std::span<const Delivery> window, const Report& report) override;
  // Looks up a key, which checks the scope, the cache and the JSON format.
  Result<void> contact() override;
  std::size_t wire_bytes(const DueRecord& record) const override { return record.bytes + record.bytes / 3; }  // base64
  void interrupt() override { client_.interrupt(); }
  void disconnect() override { client_.disconnect(); }

  // One call without a value. Returns the JSON that the key held, if any.
  Result<std::optional<std::string>> call(CoherenceMethod method, std::string_view wire_key);

 private:
  class Round;  // one deliver

  const CoherenceOptions options_;
  SecretFile proxy_login_;
  Http2Client client_;
};

std::unique_ptr<Readback> make_coherence_readback(CoherenceOptions options);

}  // namespace holdfast
