// `holdfast send` for a NATS listener on this host.
#pragma once

#include <memory>

#include "appliance/intake/sender.h"
#include "appliance/intake/sources/nats/listener/nats_listener_options.h"

namespace holdfast {

// Does not connect. It logs in with the first token of the file.
Result<std::unique_ptr<Sender>> make_nats_listener_sender(const NatsListenerOptions& options);

}  // namespace holdfast
