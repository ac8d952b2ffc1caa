#include "appliance/intake/sources/nats/listener/nats_listener_factory.h"

#include <fmt/format.h>

#include <algorithm>
#include <functional>
#include <utility>

#include "appliance/base/http/server_certificate.h"
#include "appliance/base/json.h"
#include "appliance/intake/listener/listener_config.h"
#include "appliance/intake/listener/token_file.h"
#include "appliance/intake/sender.h"
#include "appliance/intake/sources/listener/listener_inbox.h"
#include "appliance/intake/sources/nats/listener/nats_listener_options.h"
#include "appliance/intake/sources/nats/listener/nats_peer.h"
#include "appliance/intake/sources/nats/listener/nats_publisher.h"
#include "appliance/intake/sources/nats/listener/stream_replies.h"
#include "appliance/intake/state/source_state.h"
#include "forwarder/clients/nats/nats_config.h"
#include "forwarder/clients/nats/nats_connection.h"
#include "forwarder/clients/nats/nats_limits.h"
#include "forwarder/clients/nats/nats_listener_origin.h"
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

// `holdfast send` for a NATS listener on this host.
// Does not connect. It logs in with the first token of the file.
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

class NatsListenerFactory final : public SourceFactory {
 public:
  NatsListenerFactory(ConfigTable& in, SourceConfig& source) {
    options_.name = source.name;
    read_listener_keys(in, options_.server, options_.token_file);
    source.listen = options_.server.listen;
    in.required_text("stream", options_.stream, nats_name_rule);
    in.texts("inbox_prefixes", options_.inbox_prefixes, subject_rule, "is empty; add an entry or remove the key");
    in.flag("producers_retry", options_.producers_retry);
    source.producers_retry = options_.producers_retry;
    const ListenAddress& listen = options_.server.listen;
    source.origin = NatsListenerOrigin{listen.is_wildcard() ? "127.0.0.1" : listen.host, listen.port};
    if (in.has("url"))
      in.complain("url", "is for reading a server's stream, and conflicts with listen; keep one", "listen");
  }

  void validate(const SourceConfig& source, std::span<const AppliedIdentity> identities,
                std::span<const SourceConfig> earlier, Findings& findings) const override {
    validate_listener(options_.server, source, earlier, findings);
    refuse_stream_sequence("the listening NATS", source, identities, findings);
  }

  void check_environment(const KeyLines& lines, Findings& findings) const override {
    check_listener_environment(options_.server, options_.token_file, lines, findings);
  }

  std::unique_ptr<Source> create(const SourceConfig& source, SpoolGate& /*gate*/) const override {
    NatsListenerOptions options = options_;
    options.state_dir = context().state_dir;
    options.id = context().id;
    options.on_conflict = source.on_conflict;
    return make_nats_listener(options);
  }

  SourceInput input() const override { return listener_input(kNatsListenerKind, options_.server); }
  Dependencies dependencies(const std::string& /*site*/) const override {
    Dependencies needs = listener_dependencies(options_.server, options_.token_file);
    needs.uses_name = false;
    return needs;
  }
  Result<std::string> discover_subject() const override { return std::string(">"); }
  Result<void> preview(OutgoingMessage&& message, SourcePreview& into) const override {
    if (!message.id.empty()) message.headers.insert(message.headers.begin(), {"Nats-Msg-Id", message.id});
    Envelope envelope{options_.name, message.subject, std::move(message.headers), std::move(message.payload), {}};
    into.take(nats_listener_message(std::move(envelope), "", into.origins), "");
    return {};
  }
  Result<std::unique_ptr<Sender>> create_sender() const override { return make_nats_listener_sender(options_); }
  std::string address() const override { return options_.server.listen.text(); }

 private:
  NatsListenerOptions options_;
};

}  // namespace

std::unique_ptr<SourceFactory> parse_nats_listener(ConfigTable& in, SourceConfig& source) {
  return std::make_unique<NatsListenerFactory>(in, source);
}

}  // namespace holdfast
