// The configuration of `type = "mqtt"` sources.

#include <fmt/format.h>

#include <algorithm>

#include "appliance/intake/listener/listener_config.h"
#include "appliance/intake/sources/mqtt/common/mqtt_sending.h"
#include "appliance/intake/sources/mqtt/common/qos0_losses.h"
#include "appliance/intake/sources/mqtt/common/waited_times.h"
#include "appliance/intake/sources/mqtt/listener/listener_factory.h"
#include "appliance/intake/sources/mqtt/listener/listener_options.h"
#include "appliance/intake/sources/mqtt/mqtt_own_output.h"
#include "appliance/intake/sources/mqtt/subscriber/subscriber.h"
#include "appliance/intake/sources/mqtt/subscriber/subscriber_health.h"
#include "appliance/intake/sources/mqtt/subscriber/subscriber_sender.h"
#include "forwarder/clients/mqtt/mqtt_source_origin.h"
#include "forwarder/clients/mqtt/mqtt_topic.h"

namespace holdfast {
namespace {

// "a/#" also matches "a". That is left out, or `check` would ask for a route beside the usual "a.>".
std::vector<std::string> subjects_of_filters(const std::vector<std::string>& filters) {
  std::vector<std::string> subjects;
  subjects.reserve(filters.size());
  for (const std::string& filter : filters) subjects.push_back(patterns_of_filter(filter).front());
  return subjects;
}

class SubscriberFactory final : public SourceFactory {
 public:
  SubscriberFactory(ConfigTable& in, SourceConfig& source) {
    options_.name = source.name;
    options_.is_default_id = !in.has("client_id");
    read_mqtt_client(in, "", source.name, options_.client);
    read_filters(in);
    options_.waited_time = read_waited_time(in);
    source.subjects = subjects_of_filters(options_.filters);
    if (std::ranges::count(source.subjects, ">") > 0) source.subjects.clear();
    const MqttClientOptions& client = options_.client;
    source.origin =
        MqttSourceOrigin{client.url, client.protocol, options_.is_default_id ? "" : client.client_id, options_.filters};
  }

  void validate(const SourceConfig& source, std::span<const AppliedIdentity> identities,
                std::span<const SourceConfig> earlier, Findings& findings) const override {
    const MqttClientOptions client = options().client;
    check_mqtt_client(client, source.lines, findings);
    refuse_stream_sequence("MQTT", source, identities, findings);
    for (const SourceConfig& other : earlier) {
      const auto* origin = std::any_cast<MqttSourceOrigin>(&other.origin);
      if (origin == nullptr || other.name == source.name || !is_same_broker(client.url, origin->url)) continue;
      if (client.client_id != origin->client_id_at(context().site, other.id)) continue;
      findings.error(source.lines, "client_id",
                     fmt::format("is also used by source \"{}\", so they would disconnect each other; give each its "
                                 "own{}",
                                 other.name, other.lines.elsewhere("client_id")));
    }
  }

  void check_environment(const KeyLines& lines, Findings& findings) const override {
    check_mqtt_files(options_.client, lines, findings);
  }

  std::unique_ptr<Source> create(const SourceConfig& source, SpoolGate& gate) const override {
    SubscriberOptions complete = options();
    complete.batch = source.batch;
    complete.time = source.time;
    return std::make_unique<MqttSubscriber>(std::move(complete), gate);
  }

  SourceInput input() const override {
    return SubscriberSession::input_of(
        {options_.client.url.text(), options_.client.client_id, options_.is_default_id, options_.filters});
  }

  std::optional<SourceInput> saved_input(const std::string& id) const override {
    return SubscriberSession({context().state_dir, id, kSubscriberStateKind}, {}).saved_input();
  }

  Dependencies dependencies(const std::string& /*site*/) const override {
    const MqttClientOptions& client = options_.client;
    return {.settings = std::to_string(context().max_record_bytes),
            .files = {client.password_file, client.tls_ca, client.tls_cert, client.tls_key, client.proxy_login_file},
            .uses_name = false};
  }

  Result<std::string> discover_subject() const override { return subjects_of_filters(options_.filters).front(); }
  Result<void> preview(OutgoingMessage&& message, SourcePreview& into) const override {
    return preview_publish(std::move(message), options_.client.protocol, into);
  }
  Result<std::unique_ptr<Sender>> create_sender() const override { return make_subscriber_sender(options()); }
  std::string address() const override { return options_.client.url.text(); }

 private:
  void read_filters(ConfigTable& in) {
    std::vector<std::string>& filters = options_.filters;
    if (!in.has("topics")) in.complain("topics", R"(is missing; list the topic filters, like ["sensors/#"])");
    in.texts("topics", filters, mqtt_filter_rule, R"(is empty; list the topic filters, like ["sensors/#"])");
    std::erase_if(filters, [](const std::string& filter) { return mqtt_filter_rule(filter) != nullptr; });
    for (auto filter = filters.begin(); filter != filters.end(); ++filter) {
      for (const std::string& other : std::span(filters.begin(), filter)) {
        if (!mqtt_filters_overlap(*filter, other)) continue;
        const std::string overlap =
            fmt::format(R"("{}" overlaps "{}", so the broker may deliver a message)", *filter, other);
        if (mqtt_filter_covers(*filter, other) || mqtt_filter_covers(other, *filter)) {
          in.complain("topics", overlap + " twice; remove or narrow one");
          break;
        }
        if (options_.client.protocol != MqttVersion::v5)
          in.warn("topics", overlap + R"( that matches both twice; narrow one, or use protocol = "5")");
      }
    }
  }

  SubscriberOptions options() const {
    SubscriberOptions options = options_;
    if (options.is_default_id) options.client.client_id = default_mqtt_client_id(context().site, context().id);
    options.max_payload_bytes = static_cast<std::size_t>(context().max_record_bytes);
    options.state_dir = context().state_dir;
    options.id = context().id;
    options.may_be_renamed = context().may_be_renamed;
    return options;
  }

  SubscriberOptions options_;  // without what options() adds
};

std::unique_ptr<SourceFactory> parse_mqtt_source(ConfigTable& in, SourceConfig& source) {
  if (in.has("listen")) return parse_mqtt_listener(in, source);
  if (!in.has("url"))
    in.complain("listen", "is missing; set url to subscribe to a broker, or listen to accept devices directly");
  return std::make_unique<SubscriberFactory>(in, source);
}

// NOLINTNEXTLINE(performance-unnecessary-value-param): SourceType sets the signature.
std::unique_ptr<OwnOutput> make_mqtt_own_output(std::vector<std::string> /*sites*/,
                                                std::span<const TargetConfig> targets) {
  const auto may_loop_back = [](const TargetConfig& target) { return target.traits().may_loop_back; };
  return std::ranges::any_of(targets, may_loop_back) ? std::make_unique<MqttOwnOutput>() : nullptr;
}

void report_stored_mqtt_losses(const std::string& state_dir, const std::string& id, SourceStatus& status) {
  SessionLosses(state_dir, id).report(status);
  for (const char* kind : {kSubscriberStateKind, kListenerStateKind})
    report_stop_loss(SourceStateFile(state_dir, id, kind), status);
}

}  // namespace

SourceType mqtt_source_type() {
  return {"mqtt", parse_mqtt_source, IdentityRule{Strategy::request}, make_mqtt_own_output, report_stored_mqtt_losses};
}

}  // namespace holdfast
