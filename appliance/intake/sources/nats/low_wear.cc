#include "appliance/intake/sources/nats/low_wear.h"

#include <fmt/format.h>

#include "forwarder/clients/nats/nats_storage.h"
#include "forwarder/net/nats_url.h"

namespace holdfast {
namespace {

constexpr auto kWearRequestLimit = std::chrono::seconds(4);
// A purge cannot name the stream's incarnation, so it is sent only directly after the stream was checked.
constexpr auto kCheckLifetime = std::chrono::seconds(1);
// A filtered purge reads the whole stream and blocks publishers meanwhile.
constexpr std::uint64_t kLargestPurgedStream = std::uint64_t{8} << 20;
// Limits of which a batch takes only a few per cent.
constexpr std::uint64_t kAmpleMessages = 10'000;
constexpr std::uint64_t kAmpleBytes = std::uint64_t{64} << 20;

Result<std::string> request_json(NatsConnection& connection, const NatsSourceOptions& options,
                                 const std::string& subject, std::string_view request = {}) {
  auto reply = connection.request(in_domain(subject, options.domain), request, kWearRequestLimit);
  if (!reply) return reply.error();
  if (reply->status != 0) return Error{ErrorKind::unavailable, "JetStream is not available"};
  return std::move(reply->payload);
}

bool is_clustered(const StreamInfo& stream) {
  return !stream.cluster.empty() && stream.cluster != stream.server;
}

bool is_on_this_host(const NatsSourceOptions& options) {
  const auto endpoints = parse_nats_url(options.nats.url);
  return endpoints && std::ranges::all_of(*endpoints, [](const NatsEndpoint& server) {
           return server.host == "localhost" || server.host == "::1" || server.host.starts_with("127.");
         });
}

WearPlan advise_on_wear(std::string_view action) {
  return {false, fmt::format("{} (less flash wear)", action)};
}

// Committed messages must not take the space that producers need, nor displace older ones.
WearPlan plan_within_limits(const StreamSettings& stream) {
  const auto is_below = [](std::uint64_t limit, std::uint64_t ample) { return limit > 0 && limit < ample; };
  const bool tight = is_below(stream.max_messages, kAmpleMessages) || is_below(stream.max_bytes, kAmpleBytes) ||
                     is_below(stream.max_messages_per_subject, kAmpleMessages);
  if (!tight) return {true, ""};
  return advise_on_wear(fmt::format("raise the limits of stream {} to {} messages and {} MiB, then restart holdfast",
                                    stream.id.name, kAmpleMessages, kAmpleBytes >> 20));
}

// The request for the committed messages at the start of the stream; empty if there are none. Nothing if their
// sequences now belong to other messages.
//
// It always has a filter other than ">". Otherwise nats-server 2.10 may rewrite a block in place without a sync, and a
// power cut would lose the newer messages in it. The last committed message is left to its acknowledgement, because the
// server moves consumers to the first message that still matches the filter.
std::optional<std::string> checked_purge(NatsConnection& connection, const NatsSourceOptions& options,
                                         const StreamInfo& stream, const AckBatch& committed) {
  if (!stream.work_queue || stream.bytes > kLargestPurgedStream || !committed.contains(stream.first_sequence))
    return "";
  std::uint64_t last = stream.first_sequence;
  while (committed.contains(last + 1)) ++last;
  if (last == stream.first_sequence || last < 2) return "";

  // After a rollback or a recreation, these sequences belong to other messages.
  const auto json = request_json(connection, options, get_message_subject(options.stream), get_message_request(last));
  if (!json) return "";
  const auto parsed = parse_stored_message(*json);
  const auto* stored = std::get_if<StoredMessage>(&parsed);
  const auto ack = parse_ack_subject(committed.at(last));
  if (stored == nullptr || !ack) return "";
  if (stored->timestamp_ns != ack->timestamp_ns) return std::nullopt;
  return purge_request(last, stored->subject.find('.') == std::string::npos ? "*" : "*.>");
}

}  // namespace

bool wants_memory_consumer(const NatsSourceOptions& options, const StreamInfo& stream) {
  return options.low_wear.value_or(false) && stream.work_queue && !is_clustered(stream) && !options.bind_only;
}

Result<bool> consumer_is_in_memory(NatsConnection& connection, const NatsSourceOptions& options,
                                   const std::string& consumer) {
  const auto json = request_json(connection, options, consumer_info_subject(options.stream, consumer));
  if (!json) return json.error();
  return is_memory_consumer(*json);
}

Result<WearPlan> plan_wear(NatsConnection& connection, const NatsSourceOptions& options, const StreamInfo& stream,
                           const std::string& consumer) {
  const bool relevant = options.low_wear.value_or(stream.work_queue || is_on_this_host(options));
  // A reader's stream must keep its messages, so that a replacement can read them again.
  const bool needs_history = options.provenance && !stream.work_queue;
  if (!relevant || needs_history || is_clustered(stream)) return WearPlan();
  const auto json = request_json(connection, options, stream_info_subject(options.stream));
  if (!json) return json.error();
  const auto settings = parse_stream_settings(*json);
  if (!settings || settings->in_memory) return WearPlan();
  if (!stream.work_queue) return advise_on_wear("use a work queue stream with low_wear = true");
  if (!options.low_wear.has_value()) return advise_on_wear("add low_wear = true to this source");

  const auto in_memory = consumer_is_in_memory(connection, options, consumer);
  if (!in_memory) return in_memory.error();
  if (!*in_memory) {
    return advise_on_wear(fmt::format("let holdfast create the consumer: {}run {}",
                                      options.bind_only ? "remove consumer_mode, restart, and " : "",
                                      options.cli().command({"consumer", "rm", options.stream, consumer})));
  }
  // nats-server 2.9 does not sync removals, and a purge makes it forget which messages are unacknowledged.
  if (!is_from_2_10(*json)) return WearPlan();
  if (options.confirmed) return advise_on_wear("remove ack = \"confirmed\"");
  return plan_within_limits(*settings);
}

WearPlan purge_committed(NatsConnection& connection, const NatsSourceOptions& options, const AckBatch& committed) {
  const Moment deadline = std::chrono::steady_clock::now() + kCheckLifetime;
  const auto json = request_json(connection, options, stream_info_subject(options.stream));
  if (!json) return {true, ""};
  const auto parsed = parse_stream_info(*json);
  const auto* stream = std::get_if<StreamInfo>(&parsed);
  const auto settings = parse_stream_settings(*json);
  if (stream == nullptr || !settings) return {true, ""};

  const auto purge = checked_purge(connection, options, *stream, committed);
  if (!purge) return {.batch_acks = true, .advice = "", .stream_changed = true};
  if (!purge->empty() && std::chrono::steady_clock::now() < deadline) {
    const auto reply = request_json(connection, options, purge_subject(options.stream), *purge);
    if (reply && parse_api_error(*reply)) return purge_refused(options);
  }
  return plan_within_limits(*settings);
}

WearPlan purge_refused(const NatsSourceOptions& options) {
  return advise_on_wear(fmt::format("permit {} and use a stream without deny_purge, then restart holdfast",
                                    in_domain(purge_subject(options.stream), options.domain)));
}

}  // namespace holdfast
