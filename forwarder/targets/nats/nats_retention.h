// Which settings of a JetStream stream put a confirmed record at risk (docs/reference/targets/nats.md). Pure.
#pragma once

#include <optional>
#include <string_view>
#include <vector>

#include "forwarder/clients/nats/nats_settings.h"
#include "forwarder/retention.h"

namespace holdfast {

struct StreamRetention {
  StreamSettings settings;
  std::optional<std::vector<DatedConsumer>> consumers;  // of an interest stream, if they could be listed
  StreamHistory history = {};
  std::uint64_t counted_at = 0;  // the last sequence when the target first saw this number of consumers

  bool by_interest() const { return settings.retention == "interest"; }
  // The risks that apply to every record. None of them is Risk::discards.
  std::vector<RetentionFinding> findings() const;
  // Why the stream would confirm this message and drop it at once. `bytes` is its stored_size().
  std::optional<RetentionFinding> discards(std::string_view subject, std::size_t bytes) const;
  // Sets seen_at and counted_at, given the previous reading of the stream.
  void follow(const std::optional<StreamRetention>& earlier);
  // Whether there is evidence that the stream kept the message that a duplicate refers to. `sent_unchecked`: the
  // target's first records after a start are sent before it can read the consumers' filters.
  bool kept(std::string_view subject, std::uint64_t sequence, bool sent_unchecked) const;
};

// Whether a mirror on this stream's server refuses messages that were stored with Nats-Expected-Stream.
bool rechecks_expected_stream(const StreamSettings& stream);

}  // namespace holdfast
