#include "appliance/intake/sources/nats/listener/nats_listener_sender.h"

#include <fmt/format.h>

#include <algorithm>
#include <functional>
#include <utility>

#include "appliance/base/http/server_certificate.h"
#include "appliance/base/json.h"
#include "appliance/intake/listener/token_file.h"
#include "appliance/intake/sources/listener/listener_inbox.h"
#include "appliance/intake/sources/nats/listener/nats_publisher.h"
#include "appliance/intake/sources/nats/listener/stream_replies.h"
#include "forwarder/clients/nats/nats_connection.h"
#include "forwarder/clients/nats/nats_limits.h"
#include "forwarder/encoding/hex_escape.h"
#include "forwarder/settings/quantity.h"

namespace holdfast {
namespace {

class NatsListenerSender final : public Sender {
 public:
  NatsListenerSender(NatsListenerOptions source, NatsOptions client)
      : source_(std::move(source)), client_(std::move(client)) {}

  SendResults send_some(std::span<const OutgoingMessage> messages) override {
    if (const auto headers = headers_of(messages.front()); !headers) return {headers.error()};
    if (const Result<void> connected = connect(); !connected) return {failure(connected.error().text)};
    return publisher_.publish(*connection_, messages, std::bind_front(&NatsListenerSender::headers_of, this),
                              kReplyLimit, unacknowledged());
  }

 private:
  static constexpr Nanoseconds kReplyLimit = std::chrono::seconds(30);  // for a sync on slow flash

  Result<void> connect() {
    if (connection_ && connection_->alive()) return {};
    connection_.reset();
    NatsEvents events;
    events.lost = [this] { publisher_.fail(unacknowledged()); };
    auto connection = NatsConnection::connect(client_, std::move(events));
    if (!connection) return connection.error();
    HOLDFAST_TRY(publisher_.listen(**connection, [this](const NatsMessage& reply) { return receipt_of(reply); }));
    connection_ = *std::move(connection);
    return {};
  }

  Result<std::vector<Header>> headers_of(const OutgoingMessage& message) const {
    std::vector<Header> headers = message.headers;
    if (!message.id.empty()) headers.insert(headers.begin(), {"Nats-Msg-Id", message.id});
    headers.push_back({std::string(kListenerReportProperty), "1"});
    if (!subject_fits_wire(message.subject) || is_nats_service_subject(message.subject) ||
        !std::ranges::all_of(headers, header_fits_wire))
      return Error{ErrorKind::invalid, "the subject is too long or reserved, or a header cannot be sent over NATS"};
    if (message.payload.size() + header_bytes(headers) > source_.server.max_body_bytes)
      return Error{ErrorKind::invalid,
                   fmt::format("source {} accepts at most {}, including headers; raise its max_body_bytes",
                               source_.name, bytes_text(source_.server.max_body_bytes))};
    return headers;
  }

  Result<SendReceipt> receipt_of(const NatsMessage& reply) const {
    if (reply.status() != 0) return unacknowledged();
    const Json ack = parse_json(as_text(reply.payload())).value_or(Json());
    if (ack["error"]["code"].count() == 400)
      return Error{ErrorKind::invalid,
                   fmt::format("source {} refused the message; remove its Nats-Expected-* and Nats-Batch-* headers",
                               source_.name)};
    if (auto report = parse_listener_report(ack["holdfast"].text(), source_.name)) return *std::move(report);
    return failure("the server is not holdfast; change the source's `listen` address");
  }

  Error unacknowledged() const {
    return failure("it did not acknowledge the message; it may be stopping or its spool full, see `holdfast status`");
  }

  Error failure(std::string_view why) const {
    return {ErrorKind::unavailable,
            fmt::format("cannot send to source {} at {}: {}", source_.name, source_.server.listen.local_text(), why)};
  }

  const NatsListenerOptions source_;
  const NatsOptions client_;
  NatsPublisher publisher_;
  std::unique_ptr<NatsConnection> connection_;  // last, because its callbacks use the other members
};

}  // namespace

Result<std::unique_ptr<Sender>> make_nats_listener_sender(const NatsListenerOptions& options) {
  const ServerOptions& server = options.server;
  std::string login;
  if (!options.token_file.empty()) {
    const auto tokens = read_tokens(options.token_file);
    if (!tokens) return tokens.error();
    login = escaped_component(tokens->front().secret) + '@';
  }
  NatsOptions client;
  client.url = "nats://" + login + server.listen.local_text();
  if (!server.tls_cert.empty()) {
    // Trusts exactly the listener's certificate, under one of its own names.
    const auto host = certificate_host(server.tls_cert);
    if (!host) return host.error();
    client.url = fmt::format("tls://{}{}:{}", login, *host, server.listen.port);
    client.tls_ca = server.tls_cert;
    client.connect_to = server.listen.local_text();
  }
  return std::unique_ptr<Sender>(std::make_unique<NatsListenerSender>(options, std::move(client)));
}

}  // namespace holdfast
