// Publishes messages to a NATS source's stream, for `holdfast send`.
//
// A message counts as stored only when that stream confirms it. One that the source would never read is refused before
// it is published.
#pragma once

#include <memory>

#include "appliance/intake/sender.h"
#include "appliance/intake/sources/nats/nats_source_options.h"

namespace holdfast {

// Connects when the first message is sent.
std::unique_ptr<Sender> make_nats_sender(const NatsSourceOptions& source);

}  // namespace holdfast
