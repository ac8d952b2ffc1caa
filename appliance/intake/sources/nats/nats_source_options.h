// The settings of a NatsSource.
#pragma once

#include <optional>
#include <string>
#include <vector>

#include "appliance/intake/sources/nats/consumer_fit.h"
#include "forwarder/clients/nats/nats_connection.h"

namespace holdfast {

struct NatsSourceOptions {
  std::string name;
  NatsOptions nats;
  std::string domain;  // of JetStream; none: the server's own
  std::string stream;
  ConsumerWish consumer;
  std::string site;        // not empty: the source may replace the default consumer name with one unique to this site
  bool bind_only = false;  // a consumer that is not there is waited for
  std::vector<std::string> former_sites{};  // newest first; a consumer that is named after one may be taken over
  // Waits until the server says that it has each acknowledgement.
  bool confirmed = false;
  std::size_t batch = 256;
  Nanoseconds check_every = std::chrono::minutes(1);   // whether the stream went back
  Nanoseconds look_every = std::chrono::seconds(5);    // between two requests for the consumer's state
  Nanoseconds stall_after = std::chrono::seconds(14);  // without progress, while messages are waiting
  Nanoseconds idle_after = std::chrono::seconds(8);    // without a message; the source then polls less often
  // See low_wear.h. Unset: off, and the status recommends it.
  std::optional<bool> low_wear{};
  Nanoseconds low_wear_delay = std::chrono::seconds(30);  // of an acknowledgement
  // Restores each record from its Holdfast-Provenance header.
  bool provenance = false;
  std::string state_dir{}, id{};  // for removal_watch.h; `id` is as in SourceConfig

  NatsCli cli() const { return {nats.url, domain}; }
};

}  // namespace holdfast
