// `holdfast send` for an MQTT subscriber: publishes to its broker at QoS 1, under a client id of its own.
#pragma once

#include <memory>

#include "appliance/intake/sender.h"
#include "appliance/intake/sources/mqtt/subscriber/subscriber_options.h"

namespace holdfast {

// Does not connect.
std::unique_ptr<Sender> make_subscriber_sender(SubscriberOptions options);

}  // namespace holdfast
