// `holdfast send` for an MQTT listener: publishes to it on this device, with the first token of its token file.
#pragma once

#include <memory>

#include "appliance/intake/sender.h"
#include "appliance/intake/sources/mqtt/listener/listener_options.h"

namespace holdfast {

Result<std::unique_ptr<Sender>> make_listener_sender(const MqttListenerOptions& options);

}  // namespace holdfast
