// A connection for work on the fleet bucket, a JetStream key-value bucket (NATS ADR-8).
//
// Errors are `unavailable` unless stated otherwise. Threads: one at a time.
#pragma once

#include <functional>
#include <memory>
#include <optional>
#include <stop_token>
#include <string>

#include "forwarder/clients/nats/nats_api.h"

namespace holdfast {

class BucketSession {
 public:
  // A request to stop also ends later calls. `on_refused` is called, from any thread, for a forbidden publish.
  static Result<std::unique_ptr<BucketSession>> open(NatsOptions server, const std::string& bucket,
                                                     const std::stop_token& stop,
                                                     std::function<void(const std::string&)> on_refused = {});

  NatsConnection& connection() { return *connection_; }
  const std::string& stream() const { return stream_; }
  // The subject of a key is this, followed by the key.
  const std::string& key_prefix() const { return key_prefix_; }

  // Creates the bucket if it is missing, with three replicas if the server allows that.
  // `invalid` if the user may not look it up.
  Result<void> ensure_bucket();
  // Has the server send every value to `inbox`, and then every change. Returns whether the bucket may have values.
  // `not_found` if there is no bucket, and `out_of_reach` without a response. The consumer ends with the connection.
  Result<bool> subscribe_to_values(const std::string& inbox);

 private:
  explicit BucketSession(const std::string& bucket) : stream_("KV_" + bucket), key_prefix_("$KV." + bucket + '.') {}
  Result<NatsApi::Response> create_bucket(int replicas);

  const std::string stream_, key_prefix_;
  NatsApi api_;
  std::unique_ptr<NatsConnection> connection_;
  std::optional<std::stop_callback<std::function<void()>>> on_stop_;
};

}  // namespace holdfast
