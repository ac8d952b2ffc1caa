// A `type = "mqtt"` source that has `listen`: its configuration, and `holdfast send` for it.
#pragma once

#include <memory>

#include "appliance/intake/source_type.h"

namespace holdfast {

// As SourceType::parse.
std::unique_ptr<SourceFactory> parse_mqtt_listener(ConfigTable& in, SourceConfig& source);

}  // namespace holdfast
