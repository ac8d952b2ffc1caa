#include "appliance/intake/sources/mqtt/listener/listener_factory.h"

#include "appliance/intake/listener/listener_config.h"
#include "appliance/intake/sources/mqtt/common/mqtt_sending.h"
#include "appliance/intake/sources/mqtt/listener/listener_client.h"
#include "appliance/intake/sources/mqtt/listener/listener_sender.h"
#include "appliance/intake/state/source_state.h"
#include "forwarder/clients/mqtt/mqtt_source_origin.h"

namespace holdfast {
namespace {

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
