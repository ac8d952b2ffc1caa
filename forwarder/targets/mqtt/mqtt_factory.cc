// [[target]] of type "mqtt": status codes and configuration.
#include <algorithm>
#include <any>

#include "forwarder/clients/mqtt/mqtt_source_origin.h"
#include "forwarder/clients/mqtt/mqtt_topic.h"
#include "forwarder/target_type.h"
#include "forwarder/targets/mqtt/mqtt_certification.h"
#include "forwarder/targets/mqtt/mqtt_target.h"
#include "forwarder/targets/mqtt/mqtt_wire.h"

namespace holdfast {
namespace {

constexpr Code kMqttCodes[] = {
    {"broker_disconnects", "the broker closes the connection when it gets a record", "check the topic and permissions"},
    {"no_subscriber", "the topic has no subscriber",
     "add a subscriber, or a device route with ignore = true; set allow_discard if the broker consumes by rules",
     CodeKind::unfit, FailureScope::subject},
    {"qos_unsupported", "the broker allows only QoS 0, which has no acknowledgement", "allow QoS 1"},
    kMqttClientIdRefused,
    kMqttLoopsBack,
    kMqttProtocolRefused,
};

constexpr std::size_t kLeastMessageBytes = 1024;

const char* topic_template_rule(std::string_view value) {
  return value.size() <= kMaxSubject && TopicTemplate::parse(value)
             ? nullptr
             : "must be like \"{site}/{topic}\", without + or #; variables: {topic}, {site}, {key}, {subject}, "
               "{encoded_subject}, {stream}, {1} to {99}";
}

class MqttTargetFactory final : public TargetFactory {
 public:
  MqttTargetFactory(ConfigTable& in, const TargetContext& context) {
    options_.site = context.site;
    read_mqtt_client(in, context.site, context.name, options_.client);
    std::string topic;
    in.text("topic", topic, topic_template_rule);
    options_.topic = TopicTemplate::parse(topic).value_or(TopicTemplate());
    in.choice<bool>("body", options_.sends_envelope, {{"raw", false}, {"envelope", true}});
    options_.add_time = AddedTime::read(in);
    if (options_.add_time && options_.sends_envelope)
      in.complain("add_time", R"(requires body = "raw"; an envelope has a time already)", "body");
    in.choice<bool>("properties", options_.sends_all_properties, {{"all", true}, {"key", false}});
    in.bytes("max_message_bytes", options_.max_message_bytes, kLeastMessageBytes, kMqttMaxRemaining + 1);
    read_records_per_second(in, options_.records_per_second);
    in.flag("keep_retain", options_.keeps_retain);
    if (in.has("properties") && !options_.has_properties())
      in.warn("properties", "has no effect, because MQTT 3.1.1 has none; use {key} in topic, or body = \"envelope\"");
    refuse_client_ids_of_sources(in, context.sources);
    refuse_own_listeners(in, context.sources);
    traits_ = {
        .destination = options_.client, .may_loop_back = true, .paces_backlog = options_.records_per_second == 0};
  }

  void validate(const TargetConfig& target, SourceList inputs, Findings& findings) const override {
    check_mqtt_client(options_.client, target.lines, findings);
    if (!options_.sends_envelope) warn_of_empty_payloads(target, "body", inputs, findings);
    check_loops(target, inputs, findings);
    if (options_.keeps_retain) warn_of_sources_without_retain(target, inputs, findings);
  }

  void validate_against(const TargetConfig& target, const TargetConfig& earlier, const ReachesBoth& /*reaches_both*/,
                        Findings& findings) const override {
    const auto* other = std::any_cast<MqttClientOptions>(&earlier.traits().destination);
    if (other == nullptr || other->client_id != options_.client.client_id ||
        !is_same_broker(other->url, options_.client.url))
      return;
    findings.error(target.lines, "client_id",
                   "is also that of target \"" + earlier.name +
                       "\", so the broker would disconnect each in turn; choose another" +
                       earlier.lines.elsewhere("client_id"));
  }

  void check_environment(const KeyLines& lines, Findings& findings) const override {
    check_mqtt_files(options_.client, lines, findings);
  }

  std::unique_ptr<Target> create() const override { return std::make_unique<MqttTarget>(options_); }
  CertifiedTarget for_certification(const std::string& subject) const override {
    return certified_mqtt_target(options_, subject);
  }
  std::string address() const override { return options_.client.url.text(); }
  TargetPreview preview(const Delivery& delivery) const override { return preview_mqtt(options_, delivery); }
  const char* query_advice(const Envelope& envelope) const override {
    if (options_.sends_envelope || (options_.has_properties() && options_.sends_all_properties)) return nullptr;
    if (!options_.add_time) return R"(set body = "envelope")";
    return options_.add_time->carries_origin(envelope, envelope.payload) ? nullptr
                                                                         : R"(set properties = "all" under MQTT 5)";
  }
  bool dates(ByteView payload) const override {
    return options_.add_time && options_.add_time->carries_origin(Envelope(), payload);
  }

 private:
  static void warn_of_sources_without_retain(const TargetConfig& target, SourceList inputs, Findings& findings) {
    for (const SourceTraits* source : inputs) {
      const auto* origin = std::any_cast<MqttSourceOrigin>(&source->origin);
      if (origin == nullptr || origin->protocol == MqttVersion::v5) continue;
      findings.warning(target.lines, "keep_retain",
                       "has no effect on source \"" + source->name +
                           "\", because an MQTT 3.1.1 broker removes the flag; use protocol = \"5\" there" +
                           source->lines.elsewhere("protocol"));
    }
  }

  // Null unless the source subscribes to this target's broker.
  const MqttSourceOrigin* origin_on_same_broker(const SourceTraits& source) const {
    const auto* origin = std::any_cast<MqttSourceOrigin>(&source.origin);
    return origin != nullptr && is_same_broker(origin->url, options_.client.url) ? origin : nullptr;
  }

  // The target's clean session would also discard the messages that the broker has queued for the source.
  void refuse_client_ids_of_sources(ConfigTable& in, SourceList sources) const {
    for (const SourceTraits* source : sources) {
      const MqttSourceOrigin* origin = origin_on_same_broker(*source);
      if (origin == nullptr) continue;
      if (origin->client_id_at(options_.site, source->id) == options_.client.client_id)
        in.complain("client_id", "is also that of source \"" + source->name +
                                     "\", whose session and queued messages the broker would discard; set another");
    }
  }

  void refuse_own_listeners(ConfigTable& in, SourceList sources) const {
    for (const SourceTraits* source : sources) {
      const auto* listener = std::any_cast<MqttListenerOrigin>(&source->origin);
      if (listener != nullptr && is_same_broker(listener->url, options_.client.url))
        in.complain("url", "is the address of source \"" + source->name +
                               "\", so no record would leave this device; give the broker's address and port");
    }
  }

  // A source recognises this appliance's records by their key, which only MQTT 5 carries.
  void check_loops(const TargetConfig& target, SourceList inputs, Findings& findings) const {
    const std::string published = options_.topic.filter_for_any_record(options_.site);
    const auto overlaps = [&](const std::string& filter) { return mqtt_filters_overlap(filter, published); };
    for (const SourceTraits* source : inputs) {
      const MqttSourceOrigin* origin = origin_on_same_broker(*source);
      if (origin == nullptr || std::ranges::none_of(origin->filters, overlaps)) continue;
      const std::string text = "can give topics that source \"" + source->name +
                               "\" subscribes to on the same broker, so records would come back; use a prefix outside "
                               "its topics, like \"out/{topic}\"" +
                               source->lines.elsewhere("topics");
      if (options_.has_properties() && origin->protocol == MqttVersion::v5) {
        findings.warning(target.lines, "topic", text);
      } else {
        findings.error(target.lines, "topic", text);
      }
    }
  }

  MqttTargetOptions options_;
};

}  // namespace

TargetType mqtt_target_type() {
  return {"mqtt", parse_target<MqttTargetFactory>, kMqttCodes};
}

}  // namespace holdfast
