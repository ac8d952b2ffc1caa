#include "appliance/intake/sources/nats/stream_backlog.h"

#include "appliance/intake/sources/nats/consumer_naming.h"

namespace holdfast {
namespace {

constexpr Nanoseconds kBacklogRequestLimit = std::chrono::seconds(4);

}  // namespace

Result<StreamInfo> ask_stream_info(NatsConnection& connection, const NatsSourceOptions& options) {
  const auto reply =
      connection.request(in_domain(stream_info_subject(options.stream), options.domain), "", kBacklogRequestLimit);
  if (!reply) return reply.error();
  const auto parsed = parse_stream_info(reply->payload);
  if (const auto* stream = std::get_if<StreamInfo>(&parsed)) return *stream;
  return Error{ErrorKind::not_found, "the server does not report the stream " + options.stream};
}

Result<SourceBacklog> count_stream_backlog(const NatsSourceOptions& options, bool has_spool,
                                           const std::stop_token& stop) {
  const auto connected = NatsConnection::connect(options.nats, {}, stop);
  if (!connected) return connected.error();
  NatsConnection& connection = **connected;
  const std::stop_callback abort(stop, [&] { connection.abort(); });
  const auto stream = ask_stream_info(connection, options);
  if (!stream) return stream.error();
  const SourceBacklog whole_stream{stream->messages, stream->messages > 0};
  if (stream->messages == 0) return whole_stream;
  for (const ReadThrough used : {ReadThrough::none, ReadThrough::default_name}) {
    ConsumerNaming naming(options, [] { return std::string(); });
    const auto name = naming.choose_consumer(connection, *stream, options.consumer.name, false, true, used);
    if (!name) break;
    const auto reply = connection.request(in_domain(consumer_info_subject(options.stream, *name), options.domain), "",
                                          kBacklogRequestLimit);
    if (!reply) break;
    const auto parsed = parse_consumer_info(reply->payload);
    // An unacknowledged message may be committed already.
    if (const auto* consumer = std::get_if<ConsumerInfo>(&parsed))
      return SourceBacklog{consumer->pending + consumer->unacknowledged, consumer->unacknowledged > 0};
    if (!has_spool) break;
  }
  return whole_stream;
}

}  // namespace holdfast
