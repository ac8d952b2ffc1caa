#include "appliance/cli/setup/next_steps.h"

#include <fmt/format.h>
#include <fmt/ranges.h>

#include <algorithm>
#include <tuple>

#include "appliance/base/quoting.h"
#include "appliance/cli/setup/init_input.h"
#include "appliance/service/terminal/terminal_text.h"
#include "forwarder/bundle/claim.h"
#include "forwarder/clients/mqtt/mqtt_config.h"
#include "forwarder/clients/mqtt/mqtt_topic.h"
#include "spool/base/ascii.h"

namespace holdfast {
namespace {

// The closing list of a set-up command: what it has assumed, and the option that changes each assumption.
// Only what can give readings a wrong time or series. Empty if there is nothing of that kind.
std::string assumptions_text(const InitPlan& plan, WrittenParts written) {
  std::vector<const char*> lines;
  const auto assume = [&](bool holds, const char* line) {
    if (holds) lines.push_back(line);
  };
  const bool writes_table = !plan.table.empty() && (written.target || written.table);
  const bool reads_times = plan.reads_instants() || plan.sample.has_time_at_line_start ||
                           std::ranges::any_of(plan.columns, &PlannedColumn::holds_producer_time);
  const bool posts =
      plan.to && plan.to->protocol == ServerUrl::Protocol::http && plan.preset == nullptr && !plan.writes_points;
  assume(plan.reads_instants() && plan.time_zone.empty() && !plan.needs_no_zone,
         "Times have an offset, or are Unix times. Others wait until their zone is set (--time-zone).");
  const bool has_undated_rows = written.sources && !plan.split.empty() && !plan.sample.rows.empty() &&
                                dates_readings(plan) && !reads_times && !plan.sample.options.ignores_time;
  assume(has_undated_rows, plan.split == "csv"
                               ? "A row has the time of its file or its reading, not one of its own (--time-column)."
                               : "A line has the time of its file or its reading, not one of its own (--time-field).");
  // A broker's or a stream's messages keep their time when they wait.
  assume(written.sources && (writes_table || plan.writes_points) && !reads_times && plan.listen &&
             !plan.sample.options.ignores_time,
         "A reading has the time of its receipt, not one from its message (--time-field).");
  assume(writes_table && !plan.sample.has_typed_columns && plan.sample.rows.empty() && plan.kept_tables.empty(),
         "No row was seen, so the table keeps each message in one column, and not one for each field (--sample).");
  assume(plan.preset != nullptr && plan.delivers_to_mqtt() && plan.inputs.has_mqtt,
         "All topics are one device's telemetry, where fields with the same name form one series (--topics).");
  const bool sends_messages = written.target && (posts || (plan.delivers_to_mqtt() && plan.preset == nullptr));
  assume(sends_messages && plan.add_time.empty() && !plan.sends_batches && !plan.relays && plan.kept_form.empty(),
         "A message without a time of its own gets that of its delivery (--add-time or --preset).");
  std::string text = lines.empty() ? "" : "\nAssumed, with the option that changes it:\n";
  for (const char* line : lines) text.append("- ").append(line).append("\n");
  return text;
}

// A path as the operator typed it, in a form that no command takes for an option.
std::string as_argument(const std::filesystem::path& path) {
  return shell_word((path.native().starts_with('-') ? "./" : "") + path.string());
}

std::string file_in_directory(const Installation& made, const std::string& name) {
  return as_argument(std::filesystem::path(made.options.directory) / name);
}

std::string holdfast_command(const Installation& made, std::string_view arguments) {
  return fmt::format("{} {} -c {}", shell_word(made.program), arguments, file_in_directory(made, made.config_name));
}

std::string step(std::string_view purpose, std::string_view command) {
  return fmt::format("\n{}:\n    {}\n", purpose, command);
}

std::string created_for_target_text(const Installation& made) {
  const InitPlan& plan = made.plan;
  std::string text = tables_text(made.tables);
  for (const MissingStream& stream : made.streams.missing) {
    if (stream.create)
      text += fmt::format("Created stream {} for {} on {}, with one replica.\n", stream.request.name,
                          fmt::join(stream.request.subjects, ", "), stream.server.address);
  }
  if (!plan.subject_prefix.empty())
    text += fmt::format("The target publishes {0} as {1}{0}.\n", made.streams.example_subject, plan.subject_prefix);
  if (!plan.topic_prefix.empty())
    text += fmt::format("The target publishes {0} as {1}{0}.\n", topic_of_subject(made.streams.example_subject),
                        plan.topic_prefix);
  return text;
}

// nats-server acknowledges an MQTT message even if no stream takes it.
std::string source_topics_text(const Installation& made) {
  const std::vector<std::string>& subjects = made.streams.source_subjects;
  if (subjects.empty()) return "";
  std::string filters = fmt::format("{}", fmt::join(subjects, ", "));
  for (char& c : filters) c = c == '.' ? '/' : c == '*' ? '+' : c == '>' ? '#' : c;
  return fmt::format(
      "Stream {} takes only {}, which in MQTT is {}.{}\n", made.plan.stream, fmt::join(subjects, ", "), filters,
      made.streams.source_has_mqtt_clients ? " The server drops other topics, even after a PUBACK." : "");
}

std::string single_url_text(const InitPlan& plan) {
  if (!plan.to || !plan.has_http_at_both_ends() || plan.preset != nullptr || plan.sends_batches ||
      plan.to->address.find('{') != std::string::npos)
    return "";
  return "Every request goes to that one URL. For an existing API, use --relay instead.\n";
}

// Empty unless the listener is for a protocol's own clients.
std::string clients_step(const Installation& made) {
  const InitPlan& plan = made.plan;
  if (!plan.listen || !plan.listens_for_http()) return "";
  if (plan.relays)
    return fmt::format("\nSend your clients' writes to http://{}. Their reads must still go to the API itself.\n{}",
                       plan.listen->local_text(),
                       plan.gateway ? "The hub needs a target from `gateway init --relay` or `add --relay`.\n" : "");
  if (!plan.has_preset_clients()) return "";
  std::string text =
      '\n' + fmt::format(fmt::runtime(plan.preset->clients_step), "http://" + plan.listen->local_text()) + '\n';
  if (plan.listen->is_wildcard()) text += "On other hosts, use this host's address in that URL.\n";
  return text;
}

std::string created_for_sources_text(const Installation& made) {
  const InitPlan& plan = made.plan;
  std::string text;
  if (plan.needs_token()) {
    text += fmt::format("Created {}. Devices must send it as {}.\n", file_in_directory(made, plan.files.token),
                        plan.listens_for_mqtt       ? "their password"
                        : plan.listens_for_nats     ? "their token or password"
                        : plan.has_preset_clients() ? "their password or token"
                                                    : "a bearer token");
  }
  return text + source_topics_text(made);
}

std::string created_text(const Installation& made) {
  const InitPlan& plan = made.plan;
  std::string text = fmt::format("Created {} for site {}.\n", file_in_directory(made, made.config_name), plan.site);
  text += fmt::format("Created {} (key id {}). Back it up: queued records cannot be read without it.\n",
                      file_in_directory(made, kInitKeyFile), made.key_id);
  text += created_for_sources_text(made);
  if (plan.gateway)
    text += fmt::format("Created {} with fingerprint {}.\n", file_in_directory(made, plan.files.device_key),
                        plan.key_pair->public_key().fingerprint());
  return text + created_for_target_text(made) + single_url_text(plan);
}

std::string warnings_text(const Installation& made) {
  std::string text;
  if (!made.plan.unsafe_file_system.empty())
    text += fmt::format("\nWarning: this directory is on {}, where a power cut or a reboot can lose records.\n",
                        made.plan.unsafe_file_system);
  if (made.plan.to && made.plan.to->is_plain_http)
    text += "\nWarning: http:// sends records unencrypted. Use https:// unless the network is trusted.\n";
  if (made.plan.deletes_files())
    text += fmt::format("\nWarning: the service deletes every file below {} once it has stored it (--keep-files).\n",
                        as_argument(made.options.from));
  for (const Finding& finding : made.warnings)
    text += fmt::format("\nWarning: {}\n", finding_text(file_in_directory(made, made.config_name), finding));
  return text;
}

std::string stream_step(const MissingStream& stream) {
  const StreamRequest& request = stream.request;
  const std::string subjects = fmt::format("{}", fmt::join(request.subjects, ","));
  const std::string purpose =
      stream.doubt.empty()
          ? fmt::format("{} has no stream for {}. Create one with the NATS client", stream.server.address, subjects)
          : fmt::format("Stream {} could not be checked: {}.\nIf it is missing, create it with the NATS client",
                        request.name, stream.doubt);
  return step(purpose, fmt::format("nats --server {} stream add {} --subjects {} {} --defaults",
                                   shell_word(stream.server.address), shell_word(request.name), shell_word(subjects),
                                   request.retention == "workqueue" ? "--retention work" : "--dupe-window 24h"));
}

// Where the target publishes the example message.
std::string published_filter(const Installation& made) {
  const InitPlan& plan = made.plan;
  const std::string topic = topic_of_subject(made.streams.example_subject);
  if (plan.topic.empty()) return plan.topic_prefix + topic;
  std::string filter = plan.topic;
  for (const auto& [name, value] : {std::pair{std::string_view("{topic}"), topic}, {"{site}", plan.site}}) {
    if (const std::size_t at = filter.find(name); at != std::string::npos) filter.replace(at, name.size(), value);
  }
  const std::size_t variable = filter.find('{');
  return variable == std::string::npos ? filter : filter.substr(0, filter.rfind('/', variable) + 1) + '#';
}

constexpr const char* kMosquittoSettings =
    "For Mosquitto, add these lines to its configuration, and restart it:\n"
    "  persistence true\n  autosave_interval 60\n  max_queued_messages 1000000\n";

std::string broker_step(const InitPlan& plan) {
  if (!plan.reads_mqtt()) return "";
  return fmt::format(
      "\nWhile holdfast is stopped, a broker drops messages at QoS 0, and any beyond its queue limit.\n"
      "{}  upgrade_outgoing_qos true\n",
      kMosquittoSettings);
}

std::string mqtt_read_command(const Installation& made, const ServerUrl& broker) {
  const MqttUrl url = *parse_mqtt_url(broker.address);
  std::string command = fmt::format("mosquitto_sub -h {} -p {}", shell_word(url.host), url.port);
  if (url.tls)
    command += made.plan.tls_ca.empty() ? " --capath /etc/ssl/certs" : " --cafile " + shell_word(made.plan.tls_ca);
  if (!broker.user.empty()) command += " -u " + shell_word(broker.user);
  if (!broker.secret.empty())
    command += fmt::format(" -P \"$(cat {})\"", file_in_directory(made, made.plan.files.target_login));
  return command + " -q 1 -v -C 1 -t " + shell_word(published_filter(made));
}

// The client's command for an administrator. On this machine, Debian's servers know one by the system user.
std::string database_client(const ServerUrl& url) {
  const bool is_local = url.host == "localhost" || url.host == "127.0.0.1" || url.host == "::1";
  const std::string host = shell_word(url.host), database = shell_word(url.database);
  if (url.protocol == ServerUrl::Protocol::postgres) {
    const std::string port = url.port == 0 ? std::string() : fmt::format(" -p {}", url.port);
    return is_local ? fmt::format("sudo -u postgres psql{} -d {}", port, database)
                    : fmt::format("psql -h {}{} -U postgres -d {}", host, port, database);
  }
  if (is_local && url.port == 0) return "sudo mysql -D " + database;
  return fmt::format("mysql -h {}{} -u root -p -D {}", host,
                     url.port == 0 ? std::string() : fmt::format(" -P {}", url.port), database);
}

// `add` knows no client for a database behind ODBC.
std::string schema_step(const Installation& made) {
  const InitPlan& plan = made.plan;
  const std::string command =
      holdfast_command(made, "target schema " + shell_word(plan.target_name()) +
                                 (plan.extends_target ? " --table " + shell_word(plan.table) : ""));
  const TableReport& tables = made.tables;
  if (tables.all_exist) return "";
  std::string text = tables.failure.empty() ? "" : warning_line("cannot create the tables: " + tables.failure);
  if (!tables.statements.empty()) text += '\n' + tables.statements;
  if (!plan.to) return text + step("As the database's administrator, run the statements from", command);
  return text + step(fmt::format("Create the tables with `{}`, or as the database's administrator",
                                 holdfast_command(made, "add --create-table")),
                     command + " | " + database_client(*plan.to));
}

// What a server needs before the first record.
std::string target_steps(const Installation& made) {
  const InitPlan& plan = made.plan;
  if (!plan.table.empty()) return schema_step(made);
  if (!plan.to) return "";
  const ServerUrl& url = *plan.to;
  if (plan.preset != nullptr) return fmt::format("\n{}\n", plan.preset->server_step);
  if (plan.delivers_to_mqtt())
    return fmt::format(
        "\nThe target's broker drops what exceeds a subscriber's queue, and holdfast cannot see that.\n{}",
        kMosquittoSettings);
  if (!plan.delivers_to_s3()) return "";
  std::string text =
      fmt::format("\nBucket {} must exist, and the key needs s3:PutObject and s3:GetObject.\n", url.bucket);
  if (plan.has_only_whole_files() || plan.is_gateway)
    text += "For files above 64 MiB, it also needs s3:ListBucket, s3:DeleteObject and s3:AbortMultipartUpload.\n";
  if (url.secret.empty())
    text += step("Provide the key, in a file with the profile [default]",
                 "install -m 0600 ~/.aws/credentials " + file_in_directory(made, plan.files.target_login));
  return text;
}

std::string json_at_path(std::string_view path, std::string_view value) {
  std::string opening = "{\"", closing = "}";
  for (const char c : path) {
    opening += c == '.' ? std::string("\":{\"") : std::string(1, c);
    if (c == '.') closing += '}';
  }
  return fmt::format("{}\":{}{}", opening, value, closing);
}

// A table with fields would quarantine a bare number. A time comes last, because its format is the owner's.
std::string example_row(const InitPlan& plan, std::string_view prefix) {
  std::vector<PlannedColumn> columns = plan.columns;
  std::erase_if(columns, [&](const PlannedColumn& column) { return !column.source.starts_with(prefix); });
  std::ranges::stable_sort(columns, {}, [&](const PlannedColumn& column) {
    const auto is_its_time = [&](const PlannedColumn& one) {
      return one.source == column.source && one.holds_producer_time();
    };
    const bool needs_escapes = column.source.find_first_of("\\\"") != std::string::npos;
    return std::tuple(needs_escapes, std::ranges::any_of(plan.columns, is_its_time), !column.holds_producer_time());
  });
  if (columns.empty()) return plan.writes_points ? R"({"test":21.5})" : "21.5";
  const PlannedColumn& column = columns.front();
  const char* value = in_lower_case(column.type).starts_with("bool") ? "true"
                      : column.holds_producer_time()                 ? R"("2026-01-02T00:00:00Z")"
                                                                     : "21";
  std::string_view path = std::string_view(column.source).substr(prefix.size());
  return json_at_path(take_until(path, "|"), value);
}

// An invented message belongs neither in an existing API nor in a protocol's own requests. An object would need a time
// in the owner's format.
bool takes_example(const InitPlan& plan) {
  const bool names_database = plan.writes_points && plan.default_path.find('?') != std::string::npos;
  if (plan.relays || (plan.has_preset_clients() && !names_database)) return false;
  const auto reads_json = [](const PlannedColumn& one) {
    return one.source.starts_with("field:") || one.source.starts_with("item:");
  };
  return plan.time_field.empty() || (!plan.writes_points && std::ranges::none_of(plan.columns, reads_json));
}

std::string example_payload(const InitPlan& plan) {
  if (plan.rows.empty()) return shell_word(example_row(plan, "field:"));
  const std::string array = '[' + example_row(plan, "item:") + ']';
  return shell_word(plan.rows == "." ? array : json_at_path(plan.rows, array));
}

std::string mqtt_publish_command(const Installation& made, const ListenAddress& listen) {
  const MqttUrl url = *parse_mqtt_url(listen.local_text());
  const std::string login = fmt::format(" -u device -P \"$(cat {})\"", file_in_directory(made, made.plan.files.token));
  return fmt::format("mosquitto_pub -h {} -p {}{} -q 1 -t {} -m {}", url.host, url.port,
                     made.plan.needs_token() ? login : "", shell_word(topic_of_subject(made.streams.example_subject)),
                     example_payload(made.plan));
}

std::string submit_command(const Installation& made) {
  const std::string payload = example_payload(made.plan);
  if (made.plan.has_only_files())
    return fmt::format("echo {} > {}", payload, as_argument(std::filesystem::path(made.options.from) / "reading.txt"));
  std::string path = made.streams.example_subject;
  const std::optional<ListenAddress>& listen = made.plan.listen;
  if (!listen || made.plan.listens_for_nats)
    return fmt::format("echo {} | {}", payload, holdfast_command(made, "send --lines " + shell_word(path)));
  if (made.plan.listens_for_mqtt) return mqtt_publish_command(made, *listen);
  std::ranges::replace(path, '.', '/');
  std::string command = fmt::format("curl -d {} ", payload);
  if (made.plan.needs_token())
    command += fmt::format("-H \"Authorization: Bearer $(cat {})\" ", file_in_directory(made, made.plan.files.token));
  return command + shell_word(fmt::format("http://{}/{}", listen->local_text(), path));
}

std::string arrival_step(const Installation& made) {
  const InitPlan& plan = made.plan;
  if (plan.writes_files() && plan.sends_batches)
    return step("A batch is written after 10 minutes, or at once with", holdfast_command(made, "sync"));
  if (plan.writes_files()) return step("Read it", "grep -r '' " + as_argument(made.options.to));
  if (plan.to && plan.delivers_to_mqtt() && plan.preset == nullptr)
    return step("Read it", mqtt_read_command(made, *plan.to));
  if (!plan.delivers_to_nats()) return "";
  return step("Read it with the NATS client",
              fmt::format("nats --server {} stream get {} --last-for {}", shell_word(plan.to->address),
                          shell_word(made.streams.target_stream),
                          shell_word(plan.subject_prefix + made.streams.example_subject)));
}

std::string service_hint(const Installation& made) {
  if (made.plan.is_service) return "";
  return fmt::format("\nTo make it a service that starts at boot, stop it and run `sudo holdfast install {}`.\n",
                     as_argument(made.options.directory));
}

std::string stream_steps(const Installation& made) {
  std::string text;
  for (const MissingStream& stream : made.streams.missing) {
    if (!stream.create) text += stream_step(stream);
  }
  return text;
}

std::string enrolment_step(const Installation& made, const GatewayAccess& gateway) {
  const std::string subjects =
      made.options.subjects.empty() ? "'>'" : join_each(made.options.subjects, " ", shell_word);
  if (!gateway.token.empty())
    return step("At the hub, enrol this device once it has run",
                "holdfast gateway accept --all --subjects " + subjects);
  const std::string& site = made.plan.site;
  const PublicKey& key = made.plan.key_pair->public_key();
  return step(is_provisional_site(site, key) ? "At the hub, enrol this device under this or any other site"
                                             : "At the hub, enrol this device",
              fmt::format("holdfast gateway add {}{} {} {}", site.starts_with('-') ? "-- " : "", key.text(),
                          shell_word(site), subjects));
}

std::string gateway_steps(const Installation& made) {
  if (!made.plan.gateway) return "";
  std::string text;
  if (!made.plan.drop_directory.empty() && made.plan.split.empty())
    text =
        "\nFiles above 64 MiB travel in pieces. To join them, the hub needs a file or s3 target with\n"
        "layout = \"path\".\n";
  return text + enrolment_step(made, *made.plan.gateway);
}

// Only the hub knows what its target takes, so `gateway init` prints the message for its devices.
std::string test_message_step(const Installation& made) {
  const InitPlan& plan = made.plan;
  const bool has_owners_files = plan.has_only_files() && (!plan.split.empty() || plan.keeps_files);
  if (plan.gateway && plan.listens_for_http() && !plan.relays && !plan.has_preset_clients())
    return fmt::format("\nPost messages to http://{}/SUBJECT.\n", plan.listen->local_text());
  if (plan.gateway || has_owners_files || !takes_example(plan)) return "";
  return step(plan.has_only_files() ? "In another terminal, drop a file. It is taken once it has not changed for 30 s"
                                    : "In another terminal, send a message",
              submit_command(made));
}

}  // namespace

std::string warning_line(std::string_view text) {
  return fmt::format("\nWarning: {}\n", escape_line(text));
}

std::string tables_text(const TableReport& report) {
  std::string text;
  for (const std::string& name : report.created) text += fmt::format("Created table {}.\n", name);
  for (const std::string& problem : report.problems) text += warning_line(problem);
  return text;
}

std::string added_steps(const Installation& made, WrittenParts written) {
  const InitPlan& plan = made.plan;
  std::string text = written.sources ? created_for_sources_text(made) : "";
  if (written.target && plan.gateway)
    text += fmt::format("This device's key is {}, with fingerprint {}.\n",
                        file_in_directory(made, plan.files.device_key), plan.key_pair->public_key().fingerprint());
  if (written.target || written.table) text += created_for_target_text(made);
  text += warnings_text(made) + stream_steps(made);
  if (written.sources) text += broker_step(plan);
  if (written.target || written.table) text += target_steps(made);
  if (written.target) text += gateway_steps(made);
  if (written.sources) text += clients_step(made);
  return text + assumptions_text(plan, written);
}

std::string next_gateway_steps(const Installation& made, const std::string& host) {
  const InitPlan& plan = made.plan;
  const std::string config = file_in_directory(made, kGatewayConfigFile), key = plan.key_pair->public_key().text();
  std::string text =
      fmt::format("Created {}, and {} for the enrolled devices.\n", config, file_in_directory(made, kInitDevicesFile));
  text += fmt::format("Created {}. Back it up: a new key must be given to every device.\n",
                      file_in_directory(made, kInitGatewayKeyFile));
  if (plan.takes_custody)
    text += fmt::format("Created {}. Back it up: the hub has the only copy of its queued records.\n",
                        file_in_directory(made, kGatewaySpoolKeyFile));
  text += created_for_target_text(made) + warnings_text(made) + stream_steps(made) + target_steps(made);
  text +=
      step("Start the gateway", plan.is_service ? "systemctl enable --now holdfast-gateway"
                                                : fmt::format("{} gateway -c {}", shell_word(made.program), config));
  const ListenAddress listen = plan.listen.value_or(ListenAddress());
  const bool by_name = listen.is_wildcard() || (!plan.tls_cert.empty() && !listen.is_loopback());
  const std::string url = fmt::format("{}://{}", plan.tls_cert.empty() ? "http" : "https",
                                      by_name ? fmt::format("{}:{}", host, listen.port) : listen.text());
  text += step("On each device, with the address under which it reaches this host",
               fmt::format("holdfast init box --gateway {} --gateway-key {}{}", shell_word(url), key,
                           plan.relays                 ? " --relay"
                           : plan.has_preset_clients() ? fmt::format(" --preset {}", plan.preset->name)
                                                       : ""));
  if (takes_example(plan)) {
    std::string path =
        made.options.subjects.empty() && !plan.delivers_to_nats() ? "telemetry.pump.7" : made.streams.example_subject;
    std::ranges::replace(path, '.', '/');
    text += step("Enrol the device as that command says, start it, and send a message there",
                 fmt::format("curl -d {} {}", example_payload(plan), shell_word("http://127.0.0.1:8080/" + path)));
  }
  return text + fmt::format("\nSee the fleet at http://{}/\n", plan.web.local_text()) + service_hint(made) +
         assumptions_text(plan, {.target = true});
}

std::string next_steps(const Installation& made) {
  std::string text = created_text(made) + warnings_text(made) + stream_steps(made);
  text += broker_step(made.plan) + target_steps(made);
  text += gateway_steps(made) + step("Start the service", holdfast_command(made, "run"));
  text += clients_step(made) + test_message_step(made) + arrival_step(made);
  return text +
         step(fmt::format("See the status at http://{}/ or with", made.plan.web.local_text()),
              holdfast_command(made, "status")) +
         service_hint(made) + assumptions_text(made.plan, {.sources = true, .target = true});
}

}  // namespace holdfast
