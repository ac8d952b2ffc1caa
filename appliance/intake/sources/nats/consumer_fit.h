// The consumer that we ask for, and whether the one that is there will do. Pure.
#pragma once

#include <optional>
#include <string>
#include <vector>

#include "appliance/base/alert.h"
#include "appliance/intake/sources/nats/nats_cli.h"
#include "forwarder/clients/nats/nats_messages.h"

namespace holdfast {

inline constexpr std::int64_t kMaxAckPending = 20'000;  // far above what is ever in hand

inline constexpr const char* kDefaultConsumer = "holdfast";
// Marks a consumer that has the default name although none was configured.
inline constexpr const char* kRenamableDescription = "made by holdfast; renamed if the server becomes a leaf node";
// Followed by a site. Marks a consumer that a renamed device has kept, so that no other device uses it.
inline constexpr const char* kKeptByDescription = "made by holdfast; kept after a rename by site ";

struct ConsumerWish {
  std::string name = kDefaultConsumer;
  std::vector<std::string> subjects{};  // none: all that the stream has
  Nanoseconds ack_wait = std::chrono::seconds(30);
  // As JetStream calls them; where it begins when it is made for the first time.
  std::string deliver_policy = "all";
  std::uint64_t start_sequence = 0;
  std::string start_time{};
  bool headers_only = false;
  std::int64_t max_ack_pending = kMaxAckPending;
  std::int64_t max_deliver = -1;  // for ever
  std::vector<Nanoseconds> backoff{};
  bool is_max_ack_pending_set = false;  // by the operator
};

ConsumerConfig asked_consumer(const ConsumerWish& wish);
// What fit_of() compares an existing consumer with. Its max_ack_pending is 0, meaning any, unless that was set.
ConsumerConfig required_consumer(const ConsumerWish& wish);
// Made by us, so that we may delete it and make it again; anybody else's is the operator's.
bool is_ours(const ConsumerConfig& made);
// Stands beside one that is made again in a stream that keeps by interest: it waits for everything, nobody reads it.
ConsumerConfig spare_consumer(const std::string& name);
// For texts, before the advice to remove a consumer or to make it again: what must come first, or what waits for it is
// lost. Empty for most streams.
std::string precaution(const StreamInfo& stream, const NatsCli& cli);

struct ConsumerFit {
  std::string hold;   // not empty: it must not be pulled from; why, and what cures it
  std::string drift;  // not empty: it is used; what is not as it was asked for, and what cures it
};
ConsumerFit fit_of(const ConsumerConfig& asked, const ConsumerConfig& made, const StreamInfo& stream,
                   const NatsCli& cli);

// A warning if the server deletes the consumer when it is idle.
std::optional<Alert> expiry_warning(const ConsumerConfig& made, const StreamInfo& stream, const NatsCli& cli);
// The cause and remedy of an error in creating a consumer.
std::string creation_advice(const ApiError& error, const std::string& stream, const std::string& consumer,
                            const NatsCli& cli);

}  // namespace holdfast
