#include "appliance/intake/sources/nats/nats_sender.h"

#include <fmt/format.h>
#include <fmt/ranges.h>

#include <algorithm>

#include "appliance/intake/sources/nats/listener/nats_publisher.h"
#include "forwarder/clients/nats/nats_api.h"
#include "forwarder/clients/nats/nats_limits.h"
#include "forwarder/settings/quantity.h"
#include "spool/record/subject.h"

namespace holdfast {
namespace {

class NatsSender final : public Sender {
 public:
  explicit NatsSender(NatsSourceOptions source) : source_(std::move(source)) { source_.nats.client_name += "-send"; }

  SendResults send_some(std::span<const OutgoingMessage> messages) override {
    if (const Result<void> connected = connection_ ? Result<void>() : connect(); !connected) return {connected.error()};
    const auto make_headers = [this](const OutgoingMessage& message) -> Result<std::vector<Header>> {
      std::vector<Header> headers = message.headers;
      if (!message.id.empty()) headers.insert(headers.begin(), {"Nats-Msg-Id", message.id});
      HOLDFAST_TRY(check(message, headers));
      return headers;
    };
    // A full stream of that kind could refuse one message and take a shorter one behind it.
    if (stream_.discard_new) messages = messages.first(1);
    return publisher_.publish(
        *connection_, messages, make_headers, kConfirmationLimit,
        {ErrorKind::unavailable,
         fmt::format("stream {} did not confirm the message in time; it may have been stored", source_.stream)});
  }

 private:
  static constexpr Nanoseconds kConfirmationLimit = std::chrono::seconds(15);  // covers a leader election

  Result<void> connect() {
    NatsEvents events;
    events.lost = [this] {
      publisher_.fail({ErrorKind::unavailable, "connection lost; the message may have been stored"});
    };
    events.publish_refused = [this](const std::string& subject) {
      api_.refused(subject);
      publisher_.fail(
          {ErrorKind::invalid, "the source's NATS user may not publish to this subject; grant the permission"});
    };
    auto connection = NatsConnection::connect(source_.nats, std::move(events));
    if (!connection) return connection.error();
    HOLDFAST_TRY(api_.attach(**connection, [] { return kConfirmationLimit; }));
    HOLDFAST_TRY(read_stream());
    HOLDFAST_TRY(publisher_.listen(**connection, [this](const NatsMessage& reply) { return outcome_of(reply); }));
    connection_ = *std::move(connection);
    return {};
  }

  Result<void> read_stream() {
    const auto response = api_.request(in_domain(stream_info_subject(source_.stream), source_.domain));
    if (!response) return response.error();
    if (response->not_found)
      return Error{ErrorKind::unavailable, fmt::format("stream {} not found; create it", source_.stream)};
    auto stream = parse_stream_settings(response->json);
    if (!stream)
      return Error{response->denied ? ErrorKind::invalid : ErrorKind::unavailable,
                   fmt::format("cannot look up stream {}: {}", source_.stream,
                               response->failure.empty() ? "invalid response" : response->failure)};
    if (stream->retention == "interest" && stream->consumers == 0)
      return Error{ErrorKind::unavailable,
                   fmt::format("stream {} has retention: interest and no consumer, so it would discard the message; "
                               "start holdfast first",
                               source_.stream)};
    stream_ = *std::move(stream);
    return {};
  }

  Result<void> check(const OutgoingMessage& message, std::span<const Header> headers) const {
    const auto refuse = [](std::string text) { return Error{ErrorKind::invalid, std::move(text)}; };
    if (!subject_fits_wire(message.subject) || !std::ranges::all_of(headers, header_fits_wire))
      return refuse("the subject is too long, or a header cannot be sent over NATS");
    if (stream_.subjects.empty())
      return refuse(fmt::format("stream {} only copies other streams; publish to one of those", source_.stream));
    if (!stream_.takes(message.subject)) {
      std::vector<std::string> printable = stream_.subjects;
      std::erase_if(printable, [](const std::string& pattern) { return !valid_pattern(pattern); });
      return refuse(fmt::format("stream {} does not take this subject; use one that matches {}", source_.stream,
                                fmt::join(printable, " or ")));
    }
    // A subject transform changes what the consumer's filter sees.
    const std::vector<std::string>& filters = source_.consumer.subjects;
    if (!filters.empty() && stream_.transform_destination.empty() && !any_pattern_matches(filters, message.subject))
      return refuse(fmt::format("source \"{}\" does not read this subject; use one that matches {}", source_.name,
                                fmt::join(filters, " or ")));
    if (message.payload.size() + header_bytes(headers) > connection_->max_payload())
      return refuse(fmt::format("the message is larger than the server's max_payload, {}",
                                bytes_text(connection_->max_payload())));
    return {};
  }

  // Nothing if the reply is from someone else, such as a stream behind a leaf connection that takes the same subject.
  std::optional<Result<SendReceipt>> outcome_of(const NatsMessage& reply) const {
    if (reply.status() != 0)
      return Error{ErrorKind::unavailable, fmt::format("stream {} is not available; try again", source_.stream)};
    const std::string_view json = as_text(reply.payload());
    const StreamId responder = parse_responder(json);
    const auto parsed = parse_pub_ack(json);
    if (const auto* ack = std::get_if<PubAck>(&parsed)) {
      if (responder != stream_.id) return std::nullopt;
      return SendReceipt{ack->duplicate, fmt::format("message {} of stream {}", ack->sequence, source_.stream)};
    }
    const auto& error = std::get<ApiError>(parsed);
    if (error.err_code == 0 || (!responder.name.empty() && responder.name != source_.stream)) return std::nullopt;
    const bool too_large = error.is(ApiCode::too_large) || error.is(ApiCode::header_too_large);
    const char* cause = too_large                         ? "it exceeds the stream's size limit"
                        : error.is(ApiCode::store_failed) ? "the stream is full or its disk has failed"
                                                          : "see the server's log";
    return Error{too_large || error.code == 400 ? ErrorKind::invalid : ErrorKind::unavailable,
                 fmt::format("stream {} refused the message ({}): {}", source_.stream, error_name(error), cause)};
  }

  NatsSourceOptions source_;
  StreamSettings stream_;
  NatsPublisher publisher_;
  NatsApi api_;
  std::unique_ptr<NatsConnection> connection_;  // last, because its callbacks use the other members
};

}  // namespace

std::unique_ptr<Sender> make_nats_sender(const NatsSourceOptions& source) {
  return std::make_unique<NatsSender>(source);
}

}  // namespace holdfast
