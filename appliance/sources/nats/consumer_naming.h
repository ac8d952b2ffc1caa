// Chooses the consumer's name when the configuration gives none (docs/sources/nats.md).
//
// An acknowledgement subject has no JetStream domain and crosses leaf node connections, so in a leaf node network each
// site needs its own name. The choice depends only on the site and on what the server has: it survives a lost spool.
//
// Threads: one; leaf_network may be called from any.
#pragma once

#include <atomic>
#include <functional>
#include <optional>
#include <string>
#include <utility>

#include "appliance/sources/nats/nats_source_options.h"

namespace holdfast {

class ConsumerNaming {
 public:
  // `options` must outlive it. `take_denied_request` is as in SourceHealth.
  ConsumerNaming(const NatsSourceOptions& options, std::function<std::string()> take_denied_request)
      : options_(options), take_denied_request_(std::move(take_denied_request)) {}

  // The name to bind to. `shared`: another site is known to use the `current` name.
  Result<std::string> choose_consumer(NatsConnection& connection, const StreamInfo& stream, const std::string& current,
                                      bool shared);
  // Not empty: the chosen consumer must be renamed to this.
  const std::string& rename_to() const { return rename_to_; }
  std::string replacement_name(const std::string& current) const;  // empty: the name must not change
  std::string rename_advice(const StreamInfo& stream, const std::string& current) const;
  bool leaf_network() const { return leaf_network_; }

 private:
  bool detect_leaf_network(NatsConnection& connection, const StreamInfo& stream);
  // The response; nothing if the user may not send this request.
  Result<std::optional<std::string>> ask_if_permitted(NatsConnection& connection, const std::string& subject);

  const NatsSourceOptions& options_;
  const std::function<std::string()> take_denied_request_;
  std::atomic<bool> leaf_network_ = false;  // the server is, or has, a leaf node
  std::string rename_to_;
  bool may_list_consumers_ = false, unique_name_denied_ = false;
};

}  // namespace holdfast
