#include "appliance/cli/setup/presets.h"

#include <algorithm>

#include "appliance/cli/setup/init_plan.h"
#include "spool/base/ascii.h"

namespace holdfast {
namespace {

Error bad_server(const char* why) {
  return {ErrorKind::invalid, std::string("--to ") + why};
}

// A URL without its query, and without a final slash or one of the protocol's own paths.
std::string base_url(std::string_view url, std::initializer_list<std::string_view> own_paths) {
  url = url.substr(0, url.find('?'));
  if (url.ends_with('/')) url.remove_suffix(1);
  const auto* const own = std::ranges::find_if(own_paths, [&](std::string_view path) { return url.ends_with(path); });
  return std::string(url.substr(0, url.size() - (own == own_paths.end() ? 0 : own->size())));
}

std::string path_in(const std::string& url) {
  return url.substr(std::min(url.find('/', url.find("://") + 3), url.size()));
}

// With its question mark.
std::string query_in(const std::string& url) {
  return url.substr(std::min(url.find('?'), url.size()));
}

bool has_parameter(const std::string& query, const std::string& name) {
  return query.starts_with('?' + name + '=') || query.find('&' + name + '=') != std::string::npos;
}

// A client's own request keeps its path and query, which name its database and its precision.
Result<void> plan_influxdb(InitPlan& plan) {
  ServerUrl& server = *plan.to;
  const std::string base =
                        base_url(server.address, {"/api/v3/write_lp", "/api/v2/write", "/write", "/api/v2", "/api/v3"}),
                    query = query_in(server.address);
  if (has_parameter(query, "p"))
    return bad_server("has a password in its query; write it like https://USER:PASSWORD@host");
  const bool has_bucket = has_parameter(query, "bucket");
  const bool has_only_clients = plan.is_gateway || (plan.inputs.has_http && !plan.from && plan.drop_directory.empty());
  if (!has_bucket && !has_parameter(query, "db") && (!query.empty() || !has_only_clients))
    return bad_server("names no database; end it with ?db=NAME, or for InfluxDB 2 with ?org=NAME&bucket=NAME");
  const char* path = base_url(server.address, {}).ends_with("/write_lp") ? "/api/v3/write_lp" : "/write";
  plan.default_path = path_in(base) + (has_bucket ? "/api/v2/write" : path) + query;
  plan.writes_points = true;
  server.address = base + "{path}{query}";
  if (server.secret.empty()) {
    plan.passes_on_logins = true;
    return {};
  }
  const std::size_t colon = server.secret.find(':');
  server.has_header_login = colon + 1 == server.secret.size();
  if (server.has_header_login) server.secret = "Token " + server.secret.substr(0, colon);
  return {};
}

Result<void> plan_prometheus(InitPlan& plan) {
  if (path_in(base_url(plan.to->address, {})).empty())
    return bad_server("must be the whole remote write URL, like https://host:9090/api/v1/write");
  if (plan.to->address.find("query}") == std::string::npos) plan.to->address += "{reading_query}";
  return {};
}

Result<void> plan_otlp(InitPlan& plan) {
  std::string& url = plan.to->address;
  url = base_url(url, {"/v1/metrics", "/v1/logs", "/v1/traces"}) + "{path}" + query_in(url) + "{reading_query}";
  return {};
}

// A login with a password is the device's "MQTT Basic" credentials.
Result<void> plan_thingsboard(InitPlan& plan) {
  ServerUrl& server = *plan.to;
  if (server.user.empty()) return bad_server("has no access token; write it like mqtts://TOKEN@host");
  if (!plan.topic.empty())
    return Error{ErrorKind::invalid, "--topic does not apply, because ThingsBoard has a fixed one"};
  plan.topic_prefix.clear();
  server.has_secret_user = server.secret.empty();
  if (server.has_secret_user) server.secret.swap(server.user);
  return {};
}

}  // namespace

std::span<const Preset> presets() {
  constexpr PresetKey kProducersRetry{"producers_retry = true", "clients repeat a refused request, so it is no loss"};
  static const std::vector<Preset> kPresets{
      {.name = "influxdb",
       .source_comment = "Takes the write requests of InfluxDB's clients. Each point becomes one message.",
       .source_keys = {{"success_status = 204", "what the clients expect"},
                       {R"(split = "influx")", "one message per point or JSON object"},
                       {R"(max_body_bytes = "32MiB")", ""}},
       .token_parameter = "p",
       .clients_step =
           "Give InfluxDB's clients the URL {}. They keep their database and precision, but can only write.",
       .target_comment = "Writes points to InfluxDB.",
       .target_keys = {{R"(body = "influx")", "a point without a time gets its time of receipt"},
                       {"batch = 1000", ""},
                       {"in_flight = 1", ""},
                       {R"(compression = "gzip")", ""}},
       .keeps_order = false,
       .server_step = "The databases or buckets must exist at the server.",
       .plan_server = plan_influxdb},
      {.name = "otlp",
       .source_comment = "Takes OpenTelemetry's metrics, logs and traces over HTTP.",
       .source_keys = {{"success_status = 200", "what the clients expect"},
                       {R"(max_body_bytes = "16MiB")", ""},
                       kProducersRetry},
       .token_parameter = nullptr,
       .clients_step = "Give the SDKs OTEL_EXPORTER_OTLP_ENDPOINT={} and OTEL_EXPORTER_OTLP_PROTOCOL=http/protobuf.",
       .target_comment = "Passes each request on to the OTLP receiver, with its path.",
       .target_keys = {{R"(keep_headers = ["Content-Type"])", ""}},
       .keeps_order = true,
       .server_step = "The receiver must take OTLP over HTTP; gRPC does not work.",
       .plan_server = plan_otlp},
      {.name = "prometheus",
       .source_comment = "Takes Prometheus remote write requests.",
       .source_keys = {{"success_status = 204", "what the senders expect"},
                       {R"(max_body_bytes = "16MiB")", ""},
                       kProducersRetry},
       .token_parameter = nullptr,
       .clients_step = "Set the sender's remote_write url to {}/api/v1/write.",
       .target_comment = "Passes each remote write request on to the server.",
       .target_keys = {{R"(keep_headers = ["Content-Type", "X-Prometheus-*"])", ""}},
       .keeps_order = true,
       .server_step = "Start a Prometheus server with --web.enable-remote-write-receiver, and set its\n"
                      "storage.tsdb.out_of_order_time_window to your longest outage, or it refuses late samples.",
       .plan_server = plan_prometheus},
      {.name = "thingsboard",
       .protocol = ServerUrl::Protocol::mqtt,
       .source_comment = nullptr,
       .source_keys = {},
       .token_parameter = nullptr,
       .clients_step = nullptr,
       .target_comment = "Publishes each message as telemetry of one ThingsBoard device, with its record's time.",
       .target_keys = {{R"(topic = "v1/devices/me/telemetry")", ""},
                       {R"(add_time = { field = "ts", format = "unix_ms", wrap = "values" })", "",
                        R"(add_time = { field = "ts", format = "unix_ms", wrap = "values", site_prefix = true })"},
                       {R"(properties = "key")", ""},
                       {R"(max_message_bytes = "64KiB")", "ThingsBoard's default limit"},
                       {"#records_per_second = 1", "keeps a backlog within the device's rate limits"}},
       .keeps_order = false,
       .server_step = "If ThingsBoard limits the device's rate, set records_per_second on the target, for backlogs.",
       .plan_server = plan_thingsboard},
  };
  return kPresets;
}

const Preset* find_preset(std::string_view name) {
  const std::span<const Preset> all = presets();
  const auto found = std::ranges::find_if(all, [&](const Preset& one) { return equal_ignoring_case(one.name, name); });
  return found == all.end() ? nullptr : &*found;
}

}  // namespace holdfast
