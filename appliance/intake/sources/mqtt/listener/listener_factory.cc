#include "appliance/intake/sources/mqtt/listener/listener_factory.h"

#include <fmt/format.h>

#include <utility>

#include "appliance/base/http/server_certificate.h"
#include "appliance/intake/listener/listener_config.h"
#include "appliance/intake/listener/token_file.h"
#include "appliance/intake/sender.h"
#include "appliance/intake/sources/listener/listener_protocol.h"
#include "appliance/intake/sources/mqtt/common/mqtt_sending.h"
#include "appliance/intake/sources/mqtt/listener/listener_client.h"
#include "appliance/intake/sources/mqtt/listener/listener_options.h"
#include "appliance/intake/state/source_state.h"
#include "forwarder/certificate_fault.h"
#include "forwarder/clients/mqtt/mqtt_source_origin.h"
#include "forwarder/clients/mqtt/mqtt_writer.h"
#include "forwarder/settings/quantity.h"
#include "spool/base/error_code.h"

namespace holdfast {
namespace {

class ListenerSender final : public Sender {
 public:
  ListenerSender(MqttListenerOptions source, MqttClientOptions client)
      : source_(std::move(source)), connection_(std::move(client)) {}
  ~ListenerSender() override {
    if (connection_.is_open()) connection_.disconnect();
  }

  SendResults send_some(std::span<const OutgoingMessage> messages) override {
    std::uint16_t queued = 0;
    std::size_t bytes = 0;
    for (; queued < messages.size() && queued < kListenerReceiveMaximum; ++queued) {
      const Result<void> added = enqueue(messages[queued], static_cast<std::uint16_t>(queued + 1));
      if (!added && queued == 0) return {added.error()};
      if (!added) break;
      bytes += messages[queued].payload.size();
    }
    SendResults results;
    for (const Result<MqttAck>& ack : await_pubacks(connection_, 1, queued, bytes)) results.push_back(receipt_of(ack));
    return results;
  }

 private:
  Result<void> enqueue(const OutgoingMessage& message, std::uint16_t packet_id) {
    if (message.payload.size() > source_.server.max_body_bytes)
      return Error{ErrorKind::invalid, fmt::format("source {} accepts at most {}; raise its max_body_bytes",
                                                   source_.name, bytes_text(source_.server.max_body_bytes))};
    auto publish = publish_of(message, packet_id, MqttVersion::v5);
    if (!publish) return publish.error();
    publish->properties.user.push_back({std::string(kListenerReportProperty), "1"});
    // Input from a pipe may pause for longer than the keep-alive.
    if (packet_id == 1 && (!connection_.is_open() || connection_.is_stale())) {
      if (const auto connack = connection_.connect(); !connack) return connect_error(connack.error());
    }
    append_mqtt(connection_.output(), MqttVersion::v5, *publish, message.payload);
    return {};
  }

  Error failure(std::string_view why) const {
    return {ErrorKind::unavailable,
            fmt::format("cannot send to source {} at {}: {}", source_.name, source_.server.listen.local_text(), why)};
  }

  Error connect_error(const Error& error) const {
    if (has_code(error, kCertificateRefused)) return failure(detail_of(error));
    if (has_code(error, "credentials_refused")) return failure("it refused the token; run `holdfast reload`");
    return failure("it does not accept connections; check that the service is running (`holdfast run`)");
  }

  Result<SendReceipt> receipt_of(const Result<MqttAck>& ack) const {
    if (ack ? ack->reason_string == kListenerLargeProperties
            : connection_.disconnect_reason() == MqttReason::packet_too_large)
      return Error{ErrorKind::invalid, "source " + source_.name + " refused the message or its headers as too large"};
    if (!ack)
      return failure("it did not acknowledge the message; it may be stopping or its spool full, see `holdfast status`");
    if (auto report = parse_listener_report(ack->reason_string, source_.name)) return *std::move(report);
    return failure("the server is not holdfast; change the source's `listen` address");
  }

  const MqttListenerOptions source_;
  MqttConnection connection_;
};

// `holdfast send` for an MQTT listener: publishes to it on this device, with the first token of its token file.
Result<std::unique_ptr<Sender>> make_listener_sender(const MqttListenerOptions& options) {
  const ServerOptions& server = options.server;
  MqttClientOptions client;  // without a client id, so the listener assigns one
  std::string url = "mqtt://" + server.listen.local_text();
  if (!server.tls_cert.empty()) {
    // Trusts exactly the listener's certificate, under one of its own names.
    const auto host = certificate_host(server.tls_cert);
    if (!host) return host.error();
    url = fmt::format("mqtts://{}:{}", *host, server.listen.port);
    client.tls_ca = server.tls_cert;
    client.connect_to = server.listen.local_text();
  }
  const auto parsed = parse_mqtt_url(url);
  if (!parsed)
    return Error{ErrorKind::invalid, server.tls_cert + " names no usable host; issue it with a subjectAltName"};
  client.url = *parsed;
  if (!options.token_file.empty()) {
    const auto tokens = read_tokens(options.token_file);
    if (!tokens) return tokens.error();
    client.user = tokens->front().secret;
  }
  return std::unique_ptr<Sender>(std::make_unique<ListenerSender>(options, std::move(client)));
}

class ListenerFactory final : public SourceFactory {
 public:
  ListenerFactory(ConfigTable& in, SourceConfig& source) {
    options_.name = source.name;
    read_listener_keys(in, options_.server, options_.token_file);
    source.listen = options_.server.listen;
    in.flag("keep_wills", options_.keeps_wills);
    in.flag("producers_retry", options_.producers_retry);
    source.producers_retry = options_.producers_retry;
    options_.waited_time = read_waited_time(in);
    const ListenAddress& listen = options_.server.listen;
    source.origin = MqttListenerOrigin{{false, listen.is_wildcard() ? "127.0.0.1" : listen.host, listen.port}};
    for (const char* key : {"url", "topics"}) {
      if (in.has(key))
        in.complain(key, "is for subscribing to a broker, and conflicts with listen; keep one", "listen");
    }
  }

  void validate(const SourceConfig& source, std::span<const AppliedIdentity> identities,
                std::span<const SourceConfig> earlier, Findings& findings) const override {
    validate_listener(options_.server, source, earlier, findings);
    refuse_stream_sequence("MQTT", source, identities, findings);
  }

  void check_environment(const KeyLines& lines, Findings& findings) const override {
    check_listener_environment(options_.server, options_.token_file, lines, findings);
  }

  std::unique_ptr<Source> create(const SourceConfig& source, SpoolGate& gate) const override {
    MqttListenerOptions options = options_;
    options.state_dir = context().state_dir;
    options.id = context().id;
    options.on_conflict = source.on_conflict;
    options.time = source.time;
    return make_mqtt_listener(options, gate);
  }

  SourceInput input() const override { return listener_input(kListenerStateKind, options_.server); }
  Dependencies dependencies(const std::string& /*site*/) const override {
    Dependencies needs = listener_dependencies(options_.server, options_.token_file);
    needs.uses_name = false;
    return needs;
  }
  Result<std::string> discover_subject() const override { return std::string(">"); }
  Result<void> preview(OutgoingMessage&& message, SourcePreview& into) const override {
    return preview_publish(std::move(message), MqttVersion::v5, into);
  }
  Result<std::unique_ptr<Sender>> create_sender() const override { return make_listener_sender(options_); }
  std::string address() const override { return options_.server.listen.text(); }

 private:
  MqttListenerOptions options_;
};

}  // namespace

std::unique_ptr<SourceFactory> parse_mqtt_listener(ConfigTable& in, SourceConfig& source) {
  return std::make_unique<ListenerFactory>(in, source);
}

}  // namespace holdfast
