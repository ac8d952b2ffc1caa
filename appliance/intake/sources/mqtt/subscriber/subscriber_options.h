// The settings of an MQTT subscriber.
#pragma once

#include <cstddef>
#include <memory>
#include <string>
#include <vector>

#include "appliance/intake/sources/mqtt/subscriber/subscriber_session.h"
#include "forwarder/clients/mqtt/mqtt_config.h"
#include "spool/record/field_path.h"

namespace holdfast {

class SourceTime;

struct SubscriberOptions {
  std::string name;
  MqttClientOptions client;
  bool is_default_id = false;
  std::vector<std::string> filters;  // none contains another
  std::size_t batch = 256;
  std::size_t max_payload_bytes = 0;
  std::string state_dir;
  std::string id;  // these two as in SourceContext
  bool may_be_renamed = false;
  std::shared_ptr<const SourceTime> time;  // as in SourceTraits
  std::vector<FieldPath> waited_time;

  SubscriberSession load_session() const {
    return {SourceStateFile(state_dir, id, kSubscriberStateKind),
            {client.url.text(), client.client_id, is_default_id, filters, client.protocol == MqttVersion::v5}};
  }
};

}  // namespace holdfast
