#include "appliance/intake/sources/nats/listener/nats_listener_factory.h"

#include <utility>

#include "appliance/intake/listener/listener_config.h"
#include "appliance/intake/sources/nats/listener/nats_listener_sender.h"
#include "appliance/intake/sources/nats/listener/nats_peer.h"
#include "appliance/intake/state/source_state.h"
#include "forwarder/clients/nats/nats_config.h"
#include "forwarder/clients/nats/nats_listener_origin.h"

namespace holdfast {
namespace {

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
