// The SourceTraits::origin of an MQTT subscriber, so that a target can avoid publishing into it. A value.
#pragma once

#include <string>
#include <vector>

#include "forwarder/clients/mqtt/mqtt_config.h"

namespace holdfast {

struct MqttSourceOrigin {
  MqttUrl url;
  MqttVersion protocol = MqttVersion::v5;
  std::string client_id;  // empty: the default for the site and the source's name
  std::vector<std::string> filters;

  std::string client_id_at(const std::string& site, const std::string& source_id) const {
    return client_id.empty() ? default_mqtt_client_id(site, source_id) : client_id;
  }
};

// That of a listener.
struct MqttListenerOrigin {
  MqttUrl url;  // where a client on this device connects
};

}  // namespace holdfast
