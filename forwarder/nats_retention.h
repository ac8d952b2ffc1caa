// Which settings of a JetStream stream put a confirmed record at risk (docs/targets/nats.md). Pure.
#pragma once

#include <optional>
#include <string_view>
#include <vector>

#include "forwarder/nats_settings.h"
#include "forwarder/retention.h"

namespace holdfast {

struct StreamRetention {
  StreamSettings settings;
  std::optional<std::vector<ConsumerInterest>> consumers;  // of an interest stream, if they could be listed

  bool by_interest() const { return settings.retention == "interest"; }
  // The risks that apply to every record. None of them is Risk::discards.
  std::vector<RetentionFinding> findings() const;
  // Why the stream would confirm this message and drop it at once. `bytes` is its stored_size().
  std::optional<RetentionFinding> discards(std::string_view subject, std::size_t bytes) const;
};

// Whether a mirror on this stream's server refuses messages that were stored with Nats-Expected-Stream.
bool rechecks_expected_stream(const StreamSettings& stream);

}  // namespace holdfast
