#include "appliance/cli/setup/init_config.h"

#include <fmt/format.h>
#include <fmt/ranges.h>

#include <algorithm>

#include "appliance/base/quoting.h"
#include "appliance/cli/setup/init_notify.h"
#include "appliance/intake/rows/logger_title.h"
#include "forwarder/bundle/claim.h"
#include "forwarder/settings/quantity.h"
#include "spool/base/ascii.h"

namespace holdfast {
namespace {

std::string size_value(std::uint64_t bytes) {
  return bytes % kGiB == 0 ? fmt::format("{}GiB", bytes / kGiB) : fmt::format("{}MiB", bytes / kMiB);
}

class ConfigWriter {
 public:
  void line(std::string_view text) { text_.append(text).push_back('\n'); }
  void append(std::string_view lines) { text_.append(lines); }
  // `assignment` is valid TOML, or a commented-out example.
  void entry(std::string_view assignment, std::string_view comment) {
    line(comment.empty() ? std::string(assignment) : fmt::format("{:<34}  # {}", assignment, comment));
  }
  void set(std::string_view key, std::string_view value, std::string_view comment = {}) {
    entry(fmt::format("{} = {}", key, config_string(value)), comment);
  }
  void begin(std::string_view table, std::string_view name, std::string_view type) {
    line(table);
    set("name", name);
    set("type", type);
  }
  // Removes the lines that have set these keys.
  void omit(const std::vector<std::string>& keys) {
    for (const std::string& key : keys) {
      const std::size_t at = text_.rfind('\n' + key + " = ");
      if (at != std::string::npos) text_.erase(at, text_.find('\n', at + 1) - at);
    }
  }
  const std::string& text() const { return text_; }

 private:
  std::string text_;
};

void write_appliance(const InitPlan& plan, ConfigWriter& out) {
  out.line("\n[appliance]");
  out.line("# This device's name in idempotency keys. It must be unique in a fleet.");
  if (plan.key_pair && is_provisional_site(plan.site, plan.key_pair->public_key()))
    out.line("# While it ends in the start of the device's fingerprint, the hub may enrol the device under any name.");
  out.set("site", plan.site);
  out.set("state_dir", kInitStateDirectory, "holds the spool, the encrypted queue");
  out.entry(R"(#log_level = "info")", "debug, info, warning, error");
}

void write_spool(const InitPlan& plan, ConfigWriter& out) {
  out.line("\n[spool]");
  out.set(plan.is_service ? "credential" : "key_file", plan.takes_custody ? kGatewaySpoolKeyFile : kInitKeyFile,
          "back it up: queued records cannot be read without it");
  const bool keeps = !plan.keep_delivered.empty();
  out.set(keeps ? "keep_delivered" : "#keep_delivered", keeps ? plan.keep_delivered : "30d",
          "keep delivered records in spare space, for `holdfast refill`");
  if (plan.is_service) return;
  out.line("# These limits were chosen for this disk. When the spool is full, intake pauses and nothing is dropped.");
  out.set("max_bytes", size_value(plan.limits.max_bytes), "including the journal and the quarantine");
  out.entry(fmt::format("max_records = {}", plan.limits.max_records), "");
  out.set("min_free_bytes", size_value(plan.limits.min_free_bytes), "space to leave free on the file system");
  out.set("journal_bytes", size_value(plan.journal_bytes));
  out.set("quarantine_max_bytes", size_value(plan.limits.quarantine_max_bytes), "for records that cannot be delivered");
  if (plan.unsafe_file_system.empty()) return;
  out.line(fmt::format("# FOR TRIALS ONLY: this directory is on {}, where a power cut or a reboot can lose records.",
                       plan.unsafe_file_system));
  out.line("# Move state_dir to ext4, xfs, btrfs, f2fs or UBIFS, and remove this key.");
  out.line("allow_unsafe_fs = true");
}

void write_authority(const std::string& tls_ca, ConfigWriter& out) {
  out.set(tls_ca.empty() ? "#tls_ca" : "tls_ca", tls_ca.empty() ? "ca.pem" : tls_ca,
          "if the server's certificate is from a private CA");
}

// A source or a target that connects to a server.
struct ServerClient {
  const ServerUrl& url;
  std::string owner, login_file, tls_ca;
};

ServerClient source_client(const InitPlan& plan, const ServerUrl& url) {
  return {url, plan.source_name(), plan.files.from_login, ""};
}

ServerClient target_client(const InitPlan& plan, const ServerUrl& url) {
  return {url, plan.target_name(), plan.files.target_login, plan.tls_ca};
}

void write_server(const ServerClient& client, ConfigWriter& out) {
  const auto& [url, owner, login_file, tls_ca] = client;
  out.set("url", url.address);
  if (url.is_plain_http) out.entry("allow_plain_http = true", "records travel unencrypted");
  if (!url.user.empty()) out.set("user", url.user);
  if (url.has_header_login) {
    out.line(fmt::format("header_files = {{ Authorization = {} }}", config_string(login_file)));
  } else if (!url.secret.empty()) {
    out.set(url.secret_key(), login_file);
  } else if (url.protocol == ServerUrl::Protocol::nats) {
    out.set("#creds_file", owner + ".creds", "or user and password_file, token_file, nkey_file");
  } else if (url.protocol == ServerUrl::Protocol::mqtt) {
    out.set("#password_file", owner + ".password", "with user");
  } else {
    out.set("#bearer_file", owner + ".token", "or basic_file, which contains user:password");
  }
  write_authority(tls_ca, out);
}

void write_broker(const ServerClient& client, ConfigWriter& out) {
  write_server(client, out);
  out.set("#tls_cert", "client.pem", "with tls_key, if the broker asks for a certificate");
  out.set("#tls_key", "client.key");
  out.set("#protocol", "3.1.1", R"(for a broker without MQTT 5; default: "5")");
}

void write_waited_time(const InitPlan& plan, std::string_view which, ConfigWriter& out) {
  if (!plan.time_field.empty()) return;
  out.line(fmt::format("# A message that {} keeps the time in one of these fields.", which));
  out.line(R"(waited_time = ["time", "Time", "timestamp", "Timestamp", "ts", "tst", "last_seen", "received_at"])");
}

void write_mqtt_subscriber(const ServerUrl& from, const InitPlan& plan, ConfigWriter& out) {
  out.line(
      "\n# Subscribes at QoS 1, and acknowledges each message after the sync to disk. pump/7 becomes the subject "
      "pump.7.");
  out.line(
      "# While holdfast is stopped, the broker drops messages at QoS 0, and any beyond its queue limit. For "
      "Mosquitto,");
  out.line("# set upgrade_outgoing_qos, max_queued_messages, persistence and autosave_interval.");
  out.begin("[[source]]", plan.source_name(), "mqtt");
  out.entry("topics = " + string_list(plan.topics), "filters; none may contain another");
  write_waited_time(plan, "was retained, or has waited at the broker,", out);
  write_broker(source_client(plan, from), out);
}

void write_token_file(const InitPlan& plan, std::string_view comment, ConfigWriter& out) {
  if (plan.needs_token()) return out.set("token_file", plan.files.token, comment);
  out.set("#token_file", plan.listener_name() + ".token", comment);
}

void write_mqtt_listener(const ListenAddress& listen, const InitPlan& plan, ConfigWriter& out) {
  out.line("\n# A PUBLISH to pump/7 becomes a message with the subject pump.7. PUBACK is sent after the sync to disk.");
  out.begin("[[source]]", plan.listener_name(), "mqtt");
  out.set("listen", listen.text());
  out.entry("keep_wills = true", "store a client's will when its connection is lost");
  write_waited_time(plan, "a bridge has queued", out);
  write_token_file(plan, "passwords, one per line; required unless listen is loopback", out);
  out.set("#tls_cert", "server.pem", "with tls_key: accept only TLS");
  out.set("#tls_key", "server.key");
}

void write_nats_listener(const ListenAddress& listen, const InitPlan& plan, ConfigWriter& out) {
  out.line(
      "\n# NATS clients publish here, without a server. A JetStream publish is acknowledged after the sync to disk.");
  out.begin("[[source]]", plan.listener_name(), "nats");
  out.set("listen", listen.text());
  out.set("stream", plan.stream, "the name that clients see");
  write_token_file(plan, "tokens, one per line; required unless listen is loopback", out);
  out.set("#tls_cert", "server.pem", "with tls_key: accept only TLS");
  out.set("#tls_key", "server.key");
}

// Continues an inline table.
std::string time_syntax(const InitPlan& plan) {
  std::string keys;
  if (!plan.time_format.empty()) keys += ", time_format = " + config_string(plan.time_format);
  if (!plan.time_zone.empty()) keys += ", time_zone = " + config_string(plan.time_zone);
  return keys;
}

void write_csv_keys(const InitPlan& plan, ConfigWriter& out) {
  const std::string keys = csv_keys(plan);
  if (keys.empty()) return out.entry(R"(#csv = { missing = ["-9999"] })", "the header and the delimiter are detected");
  out.line(fmt::format("csv = {{ {} }}", keys));
}

void write_message_time(const InitPlan& plan, ConfigWriter& out) {
  if (plan.sample.has_time_at_line_start) out.set("time", "line_start", "a line's own time, if it begins with one");
  if (plan.time_field.empty()) return;
  std::vector<std::string> fields{"field:" + plan.time_field};
  for (const std::string& field : plan.sample.more_time_fields) fields.push_back("field:" + field);
  out.entry("time = " + (fields.size() == 1 ? config_string(fields.front()) : string_list(fields)),
            "the message's own time, for every target");
  if (plan.sample.is_time_optional) out.entry("time_optional = true", "a message without it keeps its time of receipt");
  if (!plan.time_format.empty()) out.set("time_format", plan.time_format);
  if (!plan.time_zone.empty()) out.set("time_zone", plan.time_zone, "of times without an offset");
}

constexpr const char* kLineEndingComment = "true: a last line without an ending may be cut, and is not sent";

void write_file_facts(const InitPlan& plan, ConfigWriter& out) {
  if (!plan.sample.options.encoding.empty()) out.set("encoding", plan.sample.options.encoding);
  if (const std::optional<bool> needs = plan.sample.needs_line_ending; needs.has_value())
    out.entry(fmt::format("needs_line_ending = {}", *needs), kLineEndingComment);
  if (plan.sample.own_time == OwnTimeKey::ignored) out.set("own_time", "ignored", "rows get the time of their reading");
  if (plan.sample.own_time != OwnTimeKey::unchecked) return;
  out.set("own_time", "unchecked", "no file was seen; one whose rows have a time waits for `holdfast add --complete`");
  if (!plan.time_zone.empty()) out.set("#time_zone", plan.time_zone, "for that command");
}

void write_file_time(const InitPlan& plan, ConfigWriter& out) {
  plan.split == "csv" ? write_csv_keys(plan, out) : write_message_time(plan, out);
}

void write_drop_source(const InitPlan& plan, ConfigWriter& out) {
  if (plan.follows) {
    out.line("\n# Each new line becomes one message. The files are only read.");
  } else if (plan.keeps_files) {
    out.line("\n# Each file is sent once, and again if it changes. The files are only read.");
  } else if (plan.split.empty()) {
    out.line("\n# Each file becomes one message, and is deleted after the sync to disk.");
  } else {
    out.line("\n# Each line becomes one message. The file is deleted after the sync to disk.");
  }
  out.begin("[[source]]", plan.source_name(), "directory");
  out.set("directory", plan.drop_directory.string());
  if (!plan.sample.include.empty()) {
    out.entry("include = " + string_list(plan.sample.include), "other files, such as backups, are left alone");
  } else if (!plan.sample.exclude.empty()) {
    out.entry("exclude = " + string_list(plan.sample.exclude), "backups would repeat rows");
  } else if (plan.followed_name.empty()) {
    out.entry(plan.split.empty() ? R"(#include = ["*.jpg"])" : R"(#include = ["*.csv", "*.log"])",
              "default: all but dot files and temporary files");
  } else {
    out.set("include", "./" + plan.followed_name, "its rotated copies are read too");
    if (plan.skips_subdirectories) out.entry("subdirectories = false", "holdfast's own files are below this directory");
  }
  if (plan.follows) {
    out.entry("follow = true", "without it, files are deleted once they are stored");
  } else {
    if (plan.keeps_files) out.entry("keep_files = true", "without it, files are deleted once they are stored");
    out.set("#ready", "renamed", "at once, for writers that rename; default: after 30 s unchanged");
  }
  if (!plan.loggers.empty() || !plan.split.empty())
    out.set("loggers", plan.loggers.empty() ? "several" : plan.loggers,
            "unless it is one, each reading names its file");
  const bool joins_pieces = plan.has_only_whole_files() && (plan.writes_files() || plan.delivers_to_s3());
  if (plan.split.empty() && (plan.gateway || joins_pieces))
    out.set("pieces_above", "64MiB", "a larger file travels in pieces, and survives a broken link");
  if (!plan.split.empty()) out.set("split", plan.split, "`holdfast preview` shows the result");
  if (!plan.split.empty() && !plan.sample.needs_line_ending.has_value())
    out.entry("#needs_line_ending = true", kLineEndingComment);
  write_file_facts(plan, out);
  write_file_time(plan, out);
}

void write_preset_intake(const Preset& preset, const InitPlan& plan, ConfigWriter& out) {
  if (preset.token_parameter != nullptr)
    out.set(plan.needs_token() ? "token_parameter" : "#token_parameter", preset.token_parameter,
            "with token_file: for a login in the query");
  for (const PresetKey& key : preset.source_keys) out.entry(key.assignment, key.comment);
  if (plan.passes_on_logins) out.entry("relay = true", "store the client's login, for the server");
}

void write_point_keys(const InitPlan& plan, ConfigWriter& out) {
  // `add` names its source, and its target may get the messages of others.
  const auto is_rooted = [](const std::string& filter) { return filter.starts_with('/'); };
  if (plan.writes_points && plan.reads_mqtt() && !plan.listen && plan.chosen_source_name.empty() &&
      !plan.topics.empty() && std::ranges::all_of(plan.topics, is_rooted))
    out.entry(R"(point = { measurement = "{2}" })", "the topics' first level is empty");
  if (plan.time_field.empty() || plan.has_source()) return;
  out.entry(fmt::format("point = {{ time = {}{} }}", config_string("field:" + plan.time_field), time_syntax(plan)),
            "a JSON message's own time");
}

// The source's only subject, or else that of ThingsBoard's own clients.
std::string plain_subject(const InitPlan& plan) {
  const std::vector<std::string> subjects =
      plan.has_source() ? plan.source_subjects() : plan.inputs.only_source_subjects;
  const bool has_one = subjects.size() == 1 && subjects.front().find_first_of("*>") == std::string::npos;
  return has_one ? subjects.front() : "v1.devices.me.telemetry";
}

void write_preset_target(const Preset& preset, const InitPlan& plan, const ServerUrl& url, ConfigWriter& out) {
  out.line(fmt::format("\n# {}", preset.target_comment));
  out.begin("[[target]]", plan.target_name(), plan.delivers_to_mqtt() ? "mqtt" : "http");
  write_server(target_client(plan, url), out);
  if (!plan.default_path.empty()) out.set("default_path", plan.default_path, "for all but the clients' own writes");
  for (const PresetKey& key : preset.target_keys) {
    std::string assignment = plan.is_gateway && key.at_gateway != nullptr ? key.at_gateway : key.assignment;
    if (assignment.starts_with("add_time = ")) {
      out.line("# Except on plain_subject, a value is named after its topic, like barn/climate/temp.");
      assignment.insert(assignment.rfind(" }"), ", plain_subject = " + config_string(plain_subject(plan)));
    }
    out.entry(assignment, key.comment);
  }
  write_point_keys(plan, out);
  if (plan.passes_on_logins) out.entry("relay = true", "send the client's login, unless one is set here");
}

void write_http_source(const ListenAddress& listen, const InitPlan& plan, ConfigWriter& out) {
  const Preset* preset = plan.has_preset_clients() ? plan.preset : nullptr;
  out.line(fmt::format(
      "\n# {} The response is sent after the sync to disk.",
      preset != nullptr ? preset->source_comment : "POST /pump/7 becomes a message with the subject pump.7."));
  out.begin("[[source]]", plan.listener_name(), "http");
  out.set("listen", listen.text());
  write_token_file(plan, "bearer tokens, one per line; required unless listen is loopback", out);
  if (preset != nullptr) {
    write_preset_intake(*preset, plan, out);
  } else {
    out.set("#split", "lines", "one message per line of the body");
  }
  out.set("#tls_cert", "server.pem", "with tls_key: accept HTTPS instead of HTTP");
  out.set("#tls_key", "server.key");
}

// Continues the table of the HTTP source.
void write_relay_intake(ConfigWriter& out) {
  out.entry("relay = true", "accept any path, PATCH and DELETE; store methods and credentials");
  out.entry("success_status = 200", "what most clients expect; InfluxDB's expect 204");
  out.set("max_body_bytes", "32MiB");
}

void write_relay_target(const InitPlan& plan, const ServerUrl& url, ConfigWriter& out) {
  out.line("\n# Repeats each request until the server accepts it. A login that is set here replaces the client's.");
  out.begin("[[target]]", plan.target_name(), "http");
  write_server(target_client(plan, url), out);
  out.entry(R"(keep_headers = ["*"])", "the producer's headers to send unchanged");
  out.entry("relay = true", "send the producer's method, credentials and Idempotency-Key");
  out.set("content_type", "", "add none if the producer sent none");
  out.set("response_bytes", "32MiB", "the response to a bulk request lists every item");
}

void write_nats_source(const ServerUrl& from, const InitPlan& plan, ConfigWriter& out) {
  out.line("\n# Pulls from a JetStream stream, and acknowledges each message after the sync to disk.");
  out.begin("[[source]]", plan.source_name(), "nats");
  write_server(source_client(plan, from), out);
  out.set("stream", plan.stream);
  if (plan.low_wear) {
    out.line("# With low_wear, stop holdfast before you recreate the stream, or a purge can delete its new messages.");
    out.entry("#low_wear = true", "the server writes less to its disk");
  }
  out.entry(R"(#subjects = ["telemetry.>"])", "default: every subject of the stream");
}

void write_sources(const InitPlan& plan, ConfigWriter& out) {
  const auto end_source = [&] {
    if (!plan.expect_every.empty()) out.set("expect_every", plan.expect_every, "a longer silence raises an alert");
  };
  if (plan.listen) {
    if (plan.listens_for_http()) write_http_source(*plan.listen, plan, out);
    if (plan.listens_for_mqtt) write_mqtt_listener(*plan.listen, plan, out);
    if (plan.listens_for_nats) write_nats_listener(*plan.listen, plan, out);
    if (plan.relays) write_relay_intake(out);
    write_message_time(plan, out);
    end_source();
  }
  if (plan.from && plan.reads_nats()) write_nats_source(*plan.from, plan, out);
  if (plan.from && plan.reads_mqtt()) write_mqtt_subscriber(*plan.from, plan, out);
  if (plan.from) write_message_time(plan, out);
  if (!plan.drop_directory.empty()) write_drop_source(plan, out);
  if (plan.from || !plan.drop_directory.empty()) end_source();
}

void write_gateway_target(const GatewayAccess& gateway, const InitPlan& plan, ConfigWriter& out) {
  out.line("\n# Sends encrypted bundles. A record stays queued until the gateway has confirmed it.");
  out.line("# A gateway with a spool confirms once it has stored the record; others wait for their targets.");
  out.begin("[[target]]", plan.target_name(), "gateway");
  if (const std::optional<ServerUrl>& url = gateway.url) {
    out.set("url", url->address);
    if (!url->user.empty()) out.set("user", url->user);
    if (!url->secret.empty()) out.set(url->secret_key(), plan.files.target_login);
  } else {
    out.set("#url", "https://hub.example:8443", "without it, records travel only by `holdfast carry`");
  }
  write_authority(plan.tls_ca, out);
  out.set("gateway_key", plan.files.gateway_key);
  out.set("key_file", plan.files.device_key, "it never leaves this device");
}

// An inline table of the columns for which `value_of` gives something.
template <typename ValueOf>
std::string column_table(const std::vector<PlannedColumn>& columns, ValueOf value_of) {
  constexpr std::string_view kBareKey = "abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ0123456789_";
  std::string text;
  for (const PlannedColumn& column : columns) {
    const std::optional<std::string> value = value_of(column);
    if (!value) continue;
    const bool is_bare = column.name.find_first_not_of(kBareKey) == std::string::npos;
    text += fmt::format("{} {} = {}", text.empty() ? "{" : ",", is_bare ? column.name : config_string(column.name),
                        config_string(*value));
  }
  return text.empty() ? text : text + " }";
}

std::string source_table(const std::vector<PlannedColumn>& columns) {
  return column_table(columns, [](const PlannedColumn& column) { return column.source; });
}

bool has_planned_column(const InitPlan& plan, std::string PlannedColumn::* part, std::string_view text) {
  return std::ranges::any_of(plan.columns,
                             [&](const PlannedColumn& one) { return equal_ignoring_case(one.*part, text); });
}

// Unless one of the plan's columns has that source.
void add_own_column(const InitPlan& plan, const std::string& name, const char* source,
                    std::vector<PlannedColumn>& into) {
  if (!has_planned_column(plan, &PlannedColumn::source, source))
    into.push_back({has_planned_column(plan, &PlannedColumn::name, name) ? "holdfast_" + name : name, source});
}

// The file is not optional, because without it two loggers would become one.
std::vector<PlannedColumn> columns_with_origin(const InitPlan& plan) {
  std::vector<PlannedColumn> columns = plan.columns;
  if (plan.inputs.names_files) add_own_column(plan, "file", "file", columns);
  if (const std::optional<CsvOptions>& csv = plan.sample.format.csv;
      plan.inputs.names_files && csv && !csv->logger.empty() && !ignores_titles(csv->logger))
    add_own_column(plan, "logger", "header:Holdfast-Logger", columns);
  return columns;
}

// The payload, key and query, unless a column has them. They are optional because the table may exist without them.
std::vector<PlannedColumn> columns_for_repairs(const InitPlan& plan) {
  std::vector<PlannedColumn> columns;
  if (!has_planned_column(plan, &PlannedColumn::source, "payload"))
    plan.sample.makes_columns && !has_planned_column(plan, &PlannedColumn::source, "payload:text")
        ? add_own_column(plan, "other_fields", "other_fields", columns)
        : add_own_column(plan, "payload", "payload:text", columns);
  // Beside the whole payload, it has only the remarks.
  if (plan.inputs.has_csv && columns.empty()) add_own_column(plan, "other_fields", "other_fields", columns);
  add_own_column(plan, "record_key", "key", columns);
  add_own_column(plan, "query", "query", columns);
  if (plan.is_gateway) add_own_column(plan, "file", "file", columns);  // a hub does not know its devices' sources
  return columns;
}

void write_database_target(const InitPlan& plan, const ServerUrl& url, ConfigWriter& out) {
  const std::string name = plan.target_name();
  out.line("\n# Writes one row per message. An inbox table of keys prevents duplicates.");
  out.begin("[[target]]", name, url.protocol == ServerUrl::Protocol::postgres ? "postgres" : "mysql");
  out.set("host", url.host);
  if (url.port != 0) out.entry(fmt::format("port = {}", url.port), "");
  out.set("database", url.database);
  out.set("user", url.user);
  out.set(url.secret.empty() ? "#password_file" : "password_file", plan.files.target_login);
  out.set(url.tls.empty() ? "#tls" : "tls", url.tls.empty() ? "off" : url.tls,
          R"(default: "verify-full", or "off" on this machine)");
  write_authority(plan.tls_ca, out);
}

void write_table(const InitPlan& plan, ConfigWriter& out) {
  out.line(fmt::format("\n# `holdfast target schema {}` prints these tables and their grants.", plan.target_name()));
  out.line("[[target.table]]");
  out.set("table", plan.table);
  if (!plan.table_subjects.empty())
    out.entry("subjects = " + string_list(plan.table_subjects), "a record goes to the first table that matches");
  if (!plan.inbox.empty()) out.set("inbox", plan.inbox, "the keys of this target's records");
  if (!plan.rows.empty()) out.set("rows", plan.rows, R"(one row per element, whose fields "item:a.b" reads)");
  out.line(R"(# "field:a.b" reads a JSON payload, and "payload" keeps all of it.)");
  out.line("columns = " + source_table(columns_with_origin(plan)));
  const std::string types = column_table(plan.columns, [](const PlannedColumn& column) {
    return column.type.empty() ? std::nullopt : std::optional(column.type);
  });
  if (!types.empty()) out.line("types = " + types);
  const std::string formats = column_table(plan.columns, [](const PlannedColumn& column) {
    return column.time_format.empty() ? std::nullopt : std::optional(column.time_format);
  });
  if (!formats.empty()) out.line("time_formats = " + formats);
  std::vector<std::string> rare;
  for (const PlannedColumn& column : plan.columns) {
    if (column.is_rarely_filled) rare.push_back(column.name);
  }
  if (!rare.empty()) out.line("rarely_filled = " + string_list(rare));
  out.set(plan.time_zone.empty() ? "#time_zone" : "time_zone",
          plan.time_zone.empty() ? "Europe/Berlin" : plan.time_zone, "of times without an offset");
  if (const std::string optional = source_table(columns_for_repairs(plan)); !optional.empty()) {
    out.line("# Filled if the table has them, so that rows can be traced and repaired.");
    out.line("optional_columns = " + optional);
  }
}

void write_keep_file_names(ConfigWriter& out) {
  out.entry("keep_file_names = true", R"(files go to SITE/PATH, large ones joined; remove it for "json")");
}

void write_bucket_target(const InitPlan& plan, const ServerUrl& url, ConfigWriter& out) {
  const std::string name = plan.target_name();
  out.line(
      fmt::format("\n# Stores one object per {}, and never overwrites one.", plan.sends_batches ? "batch" : "message"));
  out.begin("[[target]]", name, "s3");
  out.set("endpoint", plan.endpoint);
  out.set(plan.region.empty() ? "#region" : "region", plan.region.empty() ? "us-east-1" : plan.region);
  out.set("bucket", url.bucket);
  if (!url.prefix.empty()) out.set("prefix", url.prefix);
  out.set(url.secret_key(), plan.files.target_login, "in the format of AWS's tools");
  write_authority(plan.tls_ca, out);
  if (plan.has_only_whole_files()) {
    out.set("layout", "path", "objects keep the files' names");
  } else {
    out.set("#format", "json", R"(adds the subject and headers; default: "raw")");
    if (plan.is_gateway) {
      write_keep_file_names(out);
    } else {
      out.set("#layout", "path", "for dropped files: keeps their names, and joins large ones");
    }
  }
}

void write_keep_order(const InitPlan& plan, ConfigWriter& out) {
  if (plan.relays && plan.keeps_order) {
    out.line("# One request at a time, so a backlog drains at one request per round trip.");
    out.entry("keep_order = true", "remove it if the server takes requests in any order");
  } else if (plan.keeps_order) {
    out.entry("keep_order = true", "no old value replaces a new one; one record per subject and round trip");
  }
}

void write_target(const InitPlan& plan, ConfigWriter& out) {
  const std::string name = plan.target_name();
  if (plan.gateway) {
    write_gateway_target(*plan.gateway, plan, out);
  } else if (!plan.to && plan.has_only_whole_files()) {
    out.line("\n# Writes each file to SITE/PATH, with its modification time.");
    out.begin("[[target]]", name, "file");
    out.set("directory", plan.out_directory.string());
    out.set("layout", "path");
  } else if (!plan.to) {
    out.line(plan.sends_batches ? "\n# Writes many messages into each file." : "\n# Writes one file per message.");
    out.begin("[[target]]", name, "file");
    out.set("directory", plan.out_directory.string());
    out.set("format", "raw", R"(only the payload; "json" adds the subject and headers)");
    out.set("layout", "subject", R"(pump.7 goes to pump/7/; or "flat", "date", "path" (original file names))");
    out.entry("keep_case = true", "Pump.7 goes to Pump/7/, unless the file system ignores case");
    if (plan.inputs.has_http || plan.is_gateway) out.entry("keep_query = true", "POST /pump?id=7 goes to pump/id=7/");
    out.entry("keep_origin = true", "with several loggers, the rows of north.csv go to file=north.csv/");
    if (plan.is_gateway) write_keep_file_names(out);
  } else if (plan.preset != nullptr) {
    write_preset_target(*plan.preset, plan, *plan.to, out);
  } else if (plan.delivers_to_database()) {
    write_database_target(plan, *plan.to, out);
  } else if (plan.delivers_to_s3()) {
    write_bucket_target(plan, *plan.to, out);
  } else if (plan.delivers_to_nats()) {
    out.line("\n# Publishes to JetStream. A record stays queued until a stream on this server has confirmed it.");
    out.begin("[[target]]", name, "nats");
    write_server(target_client(plan, *plan.to), out);
    out.set(plan.subject_prefix.empty() ? "#subject" : "subject", plan.subject_prefix + "{subject}",
            "the subject on this server; may also use {site}");
  } else if (plan.delivers_to_mqtt()) {
    out.line("\n# Publishes at QoS 1. A record stays queued until the broker has acknowledged it.");
    out.begin("[[target]]", name, "mqtt");
    write_broker(target_client(plan, *plan.to), out);
    if (!plan.topic.empty()) {
      out.set("topic", plan.topic, "{topic} is the message's own topic, and {site} the device's name");
    } else if (plan.topic_prefix.empty()) {
      out.set("#topic", "{site}/{topic}", R"(default: "{topic}")");
    } else {
      out.set("topic", plan.topic_prefix + "{topic}", "the source must not subscribe to these topics");
    }
    out.entry("keep_retain = true", "pass on the retain flag; remove it if the broker refuses that");
    out.entry("#records_per_second = 50", "if a subscriber is slower than a backlog's default pace of 100");
  } else if (plan.relays) {
    write_relay_target(plan, *plan.to, out);
  } else {
    out.line(plan.sends_batches
                 ? "\n# Sends one POST per batch, and retries until it is accepted."
                 : "\n# Sends one POST per message, with an Idempotency-Key header, and retries until it is accepted.");
    out.line(
        "# {reading_query} passes on the producer's query without credentials. Put {path} before it for the path.");
    out.begin("[[target]]", name, "http");
    ServerUrl url = *plan.to;
    if ((plan.inputs.has_http || plan.is_gateway) && url.address.find("query}") == std::string::npos)
      url.address += "{reading_query}";
    write_server(target_client(plan, url), out);
    out.entry(R"(keep_headers = ["Content-Type"])", "the producer's headers to send unchanged");
    if (plan.writes_points) write_point_keys(plan, out);
    if (plan.inputs.has_csv && !plan.writes_points)
      out.set("content_type", "application/json", "CSV rows become JSON; remove this if you set body");
    out.set("#body", "envelope", R"(JSON with the subject and headers; or "lines"; default: "raw")");
    out.set("#compression", "gzip", R"(or "zstd", if the endpoint accepts it)");
  }
  if (!plan.add_time.empty())
    out.entry(fmt::format("add_time = {{ field = {} }}", config_string(plan.add_time)),
              "a JSON message gains its record's time");
  write_keep_order(plan, out);
  out.omit(plan.omitted_target_keys);
  out.append(plan.further_target_lines);
  out.append(plan.kept_form);
  out.append(plan.kept_tables);
  if (plan.delivers_to_database() && plan.kept_tables.empty()) write_table(plan, out);
}

void write_routes(const InitPlan& plan, ConfigWriter& out) {
  if (plan.ignored.empty()) return;
  out.append(ignoring_route_text(plan.ignored, {}) + route_text({}, {plan.target_name()}));
}

std::string text_from(void (*write)(const InitPlan&, ConfigWriter&), const InitPlan& plan) {
  ConfigWriter out;
  write(plan, out);
  return out.text();
}

std::string sources_line(const std::vector<std::string>& sources) {
  return sources.empty() ? "" : "sources = " + string_list(sources) + '\n';
}

}  // namespace

std::string string_list(const std::vector<std::string>& texts) {
  return '[' + join_each(texts, ", ", config_string) + ']';
}

std::string sources_text(const InitPlan& plan) {
  return text_from(write_sources, plan);
}

std::string csv_keys(const InitPlan& plan) {
  std::vector<std::string> keys = plan.sample.csv_keys;
  if (!plan.time_columns.empty()) keys.push_back("time = " + string_list(plan.time_columns) + time_syntax(plan));
  return join_each(keys, ", ");
}

std::string file_fact_keys(const InitPlan& plan) {
  return text_from(write_file_facts, plan);
}

std::string file_time_keys(const InitPlan& plan) {
  return text_from(write_file_time, plan);
}

std::string target_text(const InitPlan& plan) {
  return text_from(write_target, plan);
}

std::string table_text(const InitPlan& plan) {
  return text_from(write_table, plan);
}

std::string ignoring_route_text(const std::vector<std::string>& subjects, const std::vector<std::string>& sources) {
  return fmt::format(
      "\n# These messages are acknowledged and counted, but not stored.\n[[route]]\n{}subjects = {}\nignore = true\n",
      sources_line(sources), string_list(subjects));
}

std::string route_text(const std::vector<std::string>& sources, const std::vector<std::string>& targets) {
  return fmt::format("\n# {}\n[[route]]\n{}subjects = [\">\"]\ntargets = {}\n",
                     sources.empty() ? "All other messages. A message takes the first route that matches."
                                     : "This source's messages go only to these targets.",
                     sources_line(sources), string_list(targets));
}

std::string initial_config(const InitPlan& plan) {
  ConfigWriter out;
  out.line("# holdfast configuration. `man holdfast.toml` describes every key.");
  out.line("# Relative paths start at this file's directory. After an edit, run `holdfast check -c FILE`.");
  write_appliance(plan, out);
  write_spool(plan, out);
  write_sources(plan, out);
  write_target(plan, out);
  write_routes(plan, out);
  out.append(notify_text(notify_keys(plan.notify)));
  out.line("\n# The read-only status page, /metrics, /live and /ready.\n[web]");
  out.set("listen", plan.web.text());
  out.line("\n# `holdfast status` and the other commands reach the service through this socket.\n[control]");
  if (plan.control_socket.starts_with('/'))
    out.line("# It is not in this directory because a socket's path is limited to 107 bytes.");
  out.set("socket", plan.control_socket);
  return out.text();
}

std::string initial_gateway_config(const InitPlan& plan) {
  ConfigWriter out;
  out.line("# holdfast gateway configuration. `man holdfast.toml` describes every key.");
  out.line("# Relative paths start at this file's directory. After an edit, run `holdfast check -c FILE`.");
  out.line("\n[gateway]");
  if (plan.listen) out.set("listen", plan.listen->text(), "devices send their bundles here");
  const bool has_tls = !plan.tls_cert.empty();
  out.set(has_tls ? "tls_cert" : "#tls_cert", has_tls ? plan.tls_cert : "hub.pem",
          "with tls_key: HTTPS instead of HTTP");
  out.set(has_tls ? "tls_key" : "#tls_key", has_tls ? plan.tls_key : "hub.key");
  out.set("#url", "nats://127.0.0.1:4222", "also receive bundles through this NATS server");
  out.entry(fmt::format("key_files = [{}]", config_string(kInitGatewayKeyFile)),
            "back it up: devices trust only this key");
  out.set("devices", kInitDevicesFile, "changed by `holdfast gateway add`, `accept` and `remove`");
  out.entry("hold_relayed_posts = true", "a relay's POST waits if an HTTP target would drop its path and login");
  if (!plan.is_service) {
    out.line("\n[appliance]");
    out.set("state_dir", kInitStateDirectory,
            plan.takes_custody ? "holds the spool, which has the only copy of undelivered records"
                               : "holds parts of large records, pending claims and tokens");
  }
  if (plan.takes_custody) write_spool(plan, out);
  write_target(plan, out);
  write_routes(plan, out);
  out.append(notify_text(notify_keys(plan.notify)));
  out.line("\n# The read-only page with the fleet, /metrics, /live and /ready.\n[web]");
  out.set("listen", plan.web.text());
  return out.text();
}

}  // namespace holdfast
