// Recognises the further copies that an MQTT 5 broker sends of a message which matches several filters
// (Q6 in ../RULES.md). Threads: one.
#pragma once

#include <algorithm>
#include <cstddef>
#include <cstdint>
#include <functional>
#include <string>
#include <string_view>
#include <unordered_map>
#include <vector>

#include "crypto/digest.h"
#include "crypto/text.h"
#include "forwarder/clients/mqtt/mqtt_packet.h"

namespace holdfast {

class FilterCopies {
 public:
  // It does not depend on the filter's place in the list, because queued messages keep their identifier.
  static std::uint32_t subscription_id_of(std::string_view filter) {
    return 1 + (crc32c(as_bytes(filter)) % static_cast<std::uint32_t>(kMqttMaxRemaining));
  }

  // Whether its topic's previous message had the same payload, and came only through other subscriptions. A message
  // that `is_stored` already is no copy, so that every message keeps at least one.
  bool is_copy(const MqttPublish& publish, bool is_stored) {
    const std::vector<std::uint32_t>& ids = publish.properties.subscription_ids;
    if (ids.empty()) return false;
    if (latest_.size() >= kMostTopics) latest_.clear();
    const std::hash<std::string_view> hash;
    const std::size_t digest = hash(as_text(publish.payload)) + publish.payload_size;
    Latest& latest = latest_[publish.topic];
    const bool is_copy = !is_stored && !latest.ids.empty() && latest.digest == digest &&
                         std::ranges::find_first_of(ids, latest.ids) == ids.end();
    if (!is_copy) latest = {digest, {}};
    latest.ids.insert(latest.ids.end(), ids.begin(), ids.end());
    return is_copy;
  }
  void clear() { latest_.clear(); }

 private:
  static constexpr std::size_t kMostTopics = 4096;
  struct Latest {
    std::size_t digest = 0;
    std::vector<std::uint32_t> ids;
  };
  std::unordered_map<std::string, Latest> latest_;
};

}  // namespace holdfast
