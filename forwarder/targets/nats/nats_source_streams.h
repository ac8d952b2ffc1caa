// The streams that this appliance reads from. Over a leaf connection they can receive and confirm a target's messages,
// so the target must be able to recognise them. Threads: one.
#pragma once

#include <optional>
#include <string>

#include "forwarder/clients/nats/nats_connection.h"
#include "forwarder/clients/nats/nats_settings.h"

namespace holdfast {

struct SourceStream {
  NatsOptions nats;
  StreamId configured;
  std::string consumer = {};
  // As last seen by refresh().
  std::string server_id = {};
  std::optional<StreamSettings> settings = {};

  // Asks the source's server over a short connection. If it does not respond, the earlier values stay.
  void refresh();
  // The target's uplinks do not apply to this connection.
  Result<std::unique_ptr<NatsConnection>> connect() const;
  bool takes(std::string_view subject) const { return settings && settings->takes(subject); }
  // Only leaf node deployments need JetStream domains.
  bool on_leaf() const { return settings && !settings->id.domain.empty(); }
};

}  // namespace holdfast
