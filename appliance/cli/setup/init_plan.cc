#include "appliance/cli/setup/init_plan.h"

#include <arpa/inet.h>
#include <fmt/format.h>
#include <sys/un.h>
#include <unistd.h>

#include <algorithm>

#include "appliance/cli/setup/init_files.h"
#include "appliance/cli/setup/init_notify.h"
#include "appliance/service/config/writer_name.h"
#include "crypto/secret.h"
#include "crypto/text.h"
#include "forwarder/bundle/claim_files.h"
#include "forwarder/bundle/key_files.h"
#include "forwarder/clients/mqtt/mqtt_config.h"
#include "forwarder/clients/mqtt/mqtt_topic.h"
#include "forwarder/clients/mqtt/typed_pattern.h"
#include "forwarder/clients/nats/nats_config.h"
#include "forwarder/net/secret_file.h"
#include "forwarder/producer_request.h"
#include "forwarder/settings/quantity.h"
#include "forwarder/targets/registry.h"
#include "spool/base/ascii.h"
#include "spool/base/text_encoding.h"
#include "spool/fs/file_system.h"
#include "spool/record/subject.h"
#include "spool/sizing.h"

namespace holdfast {
namespace {

namespace fs = std::filesystem;

constexpr std::uint64_t kSmallestDisk = 40 * kMiB;  // the smallest spool and its min_free_bytes

Error bad_option(std::string_view option, std::string_view why) {
  return {ErrorKind::invalid, fmt::format("{} {}", option, why)};
}

// Options are repeated in the configuration, which is UTF-8, and on the terminal.
Result<void> check_text(std::string_view option, std::string_view text) {
  const bool has_control = std::ranges::any_of(text, [](unsigned char c) { return c < 0x20 || c == 0x7f; });
  if (has_control || !is_utf8(text)) return bad_option(option, "must be UTF-8 text without control characters");
  return {};
}

// Then --subjects chooses the table's messages.
bool names_only_a_table(const InitOptions& options) {
  return !options.table.empty() && options.to.empty() && options.gateway.empty() && options.from.empty() &&
         options.listen.empty();
}

Result<void> check_options(const InitOptions& options) {
  if (options.keep_delivered && !parse_duration(*options.keep_delivered))
    return bad_option("--keep-delivered", duration_problem(*options.keep_delivered));
  HOLDFAST_TRY(check_text("the directory", options.directory));
  HOLDFAST_TRY(check_text("--to", options.to));
  HOLDFAST_TRY(check_text("--from", options.from));
  HOLDFAST_TRY(check_text("--site", options.site));
  HOLDFAST_TRY(check_text("--table", options.table));
  for (const std::string& column : options.columns) HOLDFAST_TRY(check_text("--column", column));
  HOLDFAST_TRY(check_text("--rows", options.rows));
  HOLDFAST_TRY(check_text("--endpoint", options.endpoint));
  HOLDFAST_TRY(check_text("--region", options.region));
  HOLDFAST_TRY(check_text("--time-field", options.time_field));
  HOLDFAST_TRY(check_text("--time-zone", options.time_zone));
  for (const std::string& column : options.time_columns) HOLDFAST_TRY(check_text("--time-column", column));
  HOLDFAST_TRY(check_text("--time-format", options.time_format));
  HOLDFAST_TRY(check_text("--csv", options.sample.csv));
  HOLDFAST_TRY(check_text("--topic", options.topic));
  HOLDFAST_TRY(check_text("--add-time", options.add_time));
  HOLDFAST_TRY(check_text("--expect-every", options.expect_every));
  for (const std::string& pattern : options.ignore) HOLDFAST_TRY(check_text("--ignore", pattern));
  if (options.directory.empty()) return bad_option("the directory", "is empty; use . for the current directory");
  HOLDFAST_TRY(check_text("--gateway", options.gateway));
  if (options.gateway.empty() != options.gateway_key.empty())
    return bad_option(options.gateway.empty() ? "--gateway" : "--gateway-key", "is empty");
  if (!options.stream.empty() && !is_nats_url(options.listen) && (options.from.empty() || is_mqtt_url(options.from)))
    return bad_option("--stream",
                      "names the stream of a NATS source; add --from nats://HOST:PORT, or --listen nats://ADDRESS");
  if (const char* why = options.stream.empty() ? nullptr : nats_name_rule(options.stream))
    return bad_option("--stream", why);
  for (const std::string& pattern : options.subjects) {
    HOLDFAST_TRY(check_text("--subjects", pattern));
    if (names_only_a_table(options)) continue;
    if (pattern == ">" && options.stream.empty() && !options.gateway.empty()) continue;
    if (!valid_pattern(pattern) || pattern.starts_with('>') || pattern.starts_with('*') ||
        pattern.find_first_of("#+") != std::string::npos)
      return bad_option("--subjects", "must be NATS subjects that begin with a fixed word, like 'telemetry.>'");
  }
  for (const std::string& filter : options.topics) {
    if (const char* why = mqtt_filter_rule(filter)) return bad_option("--topics", why);
  }
  return {};
}

// Absolute, without symbolic links or a final slash.
Result<fs::path> resolve_directory(std::string_view option, const std::string& typed) {
  if (typed.starts_with('~')) return bad_option(option, "begins with ~, which the shell did not expand; write $HOME");
  std::error_code error;
  fs::path path = fs::absolute(typed, error);
  if (!error) path = fs::weakly_canonical(path, error);
  if (error) return bad_option(option, fmt::format("{} cannot be used: {}", typed, error.message()));
  if (!path.has_filename()) path = path.parent_path();
  if (fs::exists(path, error) && !fs::is_directory(path, error))
    return bad_option(option, typed + " exists and is not a directory");
  return path;
}

Result<ListenAddress> resolve_address(std::string_view option, const std::string& typed, const char* fallback) {
  if (auto address = parse_listen_address(typed.empty() ? fallback : typed)) return *std::move(address);
  return bad_option(option, listen_rule(typed));
}

// An IPv4 address, "localhost", or a name whose last label could be a top-level domain.
bool looks_like_host(const std::string& name) {
  if (in_addr ignored{}; name == "localhost" || ::inet_pton(AF_INET, name.c_str(), &ignored) == 1) return true;
  const std::size_t dot = name.rfind('.');
  if (dot == std::string::npos || name.starts_with('.')) return false;
  const std::string label = name.substr(dot + 1);
  return label.size() >= 2 && std::ranges::all_of(label, [](char c) { return c >= 'a' && c <= 'z'; });
}

// "hub:4222" and "api.example.com/ingest" are more likely servers without a scheme than new directories. "nats:/hub" is
// a mistyped URL, and "gateway" a type of target.
bool looks_like_server(const std::string& text) {
  const std::string first = text.substr(0, text.find('/'));
  if (std::error_code ignored; first.empty() || fs::is_directory(first, ignored)) return false;
  const std::string name = in_lower_case(first);
  if (const std::size_t colon = name.rfind(':'); colon != std::string::npos)
    return name.ends_with(':') || name.starts_with('[') || parse_decimal<std::uint16_t>(name.substr(colon + 1)) ||
           name.find('@') != std::string::npos || looks_like_host(name.substr(0, colon));
  const auto is_named = [&](const TargetType& type) { return type.name == name && name != "file"; };
  return looks_like_host(name) || (first == text && std::ranges::any_of(target_types(), is_named));
}

bool is_within(const fs::path& inner, const fs::path& outer) {
  return (inner / "").string().starts_with((outer / "").string());
}

Result<void> plan_target(const std::string& to, InitPlan& plan) {
  if (to.empty()) return bad_option("--to", "is empty; give a directory or a URL");
  if (to.find("://") != std::string::npos) {
    auto url = parse_server_url(to);
    if (!url) return bad_option("--to", url.error().text);
    plan.to = *std::move(url);
    return {};
  }
  if (looks_like_server(to))
    return bad_option("--to",
                      "needs a scheme, such as https://, nats:// or postgres://; for a directory, begin with ./; "
                      "for a gateway, give its URL and --gateway-key");
  const auto directory = resolve_directory("--to", to);
  if (!directory) return directory.error();
  HOLDFAST_TRY(check_text("the full path of --to", directory->string()));
  if (is_within(*directory, plan.directory / kInitStateDirectory))
    return bad_option("--to", "is inside the state directory, which is private; choose another directory");
  if (is_within(plan.directory, *directory))
    return bad_option("--to", "contains the key and the state; choose a separate directory, such as ./out");
  plan.out_directory = *directory;
  return {};
}

// Empty if `typed` is.
Result<std::string> resolve_file(std::string_view option, const std::string& typed) {
  if (typed.empty()) return typed;
  std::error_code error;
  const fs::path path = fs::absolute(typed, error).lexically_normal();
  HOLDFAST_TRY(check_text(option, path.string()));
  if (error || !fs::is_regular_file(path, error)) return bad_option(option, typed + " is not a file");
  return path.string();
}

Result<std::string> resolve_enrolment_token(const std::string& typed) {
  if (typed.empty()) return typed;
  if (const auto token = EnrolmentToken::parse(trim_blanks(typed))) return token->text();
  const auto read = read_enrolment_token(typed);
  if (!read) return bad_option("--enrolment-token", secret_problem(read.error()));
  if (const std::optional<EnrolmentToken>& token = *read) return token->text();
  return bad_option("--enrolment-token", "must be a token from `holdfast gateway token create`, or a file with one");
}

Result<void> plan_gateway_access(const InitOptions& options, InitPlan& plan) {
  GatewayAccess access;
  if (options.gateway != "stick") {
    const std::string typed = in_lower_case(trim_blanks(options.gateway));
    const bool is_http = typed.starts_with("http://") || typed.starts_with("https://");
    if (!is_http && !typed.starts_with("nats://") && !typed.starts_with("tls://"))
      return bad_option("--gateway", "must be a URL like https://hub.example:8443 or nats://hub.example, or `stick`");
    auto url = parse_server_url(options.gateway);
    if (is_http && options.gateway.find_first_of("@{?#") != std::string::npos)
      return bad_option("--gateway", "takes no login, query or template; the device's key identifies it");
    if (!url) return bad_option("--gateway", url.error().text);
    access.url = *std::move(url);
  }
  const auto key = public_key_argument(options.gateway_key, "--gateway-key");
  if (!key) return key.error();
  access.key = *key;
  const auto token = resolve_enrolment_token(options.enrolment_token);
  if (!token) return token.error();
  access.token = *token;
  plan.gateway = std::move(access);
  plan.key_pair = std::make_shared<const KeyPair>(KeyPair::random());
  return {};
}

// The configuration's reader judges the names, types and sources.
Result<void> plan_table(const InitOptions& options, InitPlan& plan) {
  plan.table = options.table.empty() ? "records" : options.table;
  plan.rows = options.rows;
  const char* default_source = plan.rows.empty() ? "field:" : "item:";
  plan.columns = {{"site", "site"}, {"subject", "subject"}, {"recorded_at", "timestamp"}};
  if (options.columns.empty())
    plan.columns.push_back({"payload", plan.inputs.has_whole_files ? "payload" : "payload:text"});
  for (const std::string& typed : options.columns) {
    const std::size_t sign = typed.find('=');
    const std::string declared = typed.substr(0, sign);
    const std::size_t colon = declared.find(':');
    PlannedColumn column;
    column.name = declared.substr(0, colon);
    if (colon != std::string::npos) column.type = declared.substr(colon + 1);
    column.source = sign == std::string::npos ? default_source + column.name : typed.substr(sign + 1);
    column.has_default_source = sign == std::string::npos;
    if (column.name.empty()) return bad_option("--column", "must be NAME[:TYPE][=SOURCE], like temp:real");
    std::erase_if(plan.columns, [&](const PlannedColumn& earlier) { return earlier.name == column.name; });
    plan.columns.push_back(std::move(column));
  }
  return {};
}

// The options that only some types of target have.
Result<void> plan_target_details(const InitOptions& options, InitPlan& plan) {
  const bool has_table = plan.delivers_to_database() || (!plan.has_target() && !options.table.empty());
  if (!has_table && (!options.table.empty() || !options.columns.empty()))
    return bad_option("--table and --column", "need a postgres:// or mysql:// URL in --to");
  if (!options.rows.empty() && !has_table) return bad_option("--rows", "needs a postgres:// or mysql:// URL in --to");
  if (!plan.delivers_to_s3() && (!options.endpoint.empty() || !options.region.empty()))
    return bad_option("--endpoint and --region", "need an s3:// URL in --to");
  if (!plan.to && !plan.gateway && !options.tls_ca.empty()) return bad_option("--tls-ca", "needs a URL in --to");
  const auto authority = resolve_file("--tls-ca", options.tls_ca);
  if (!authority) return authority.error();
  plan.tls_ca = *authority;
  if (!options.topic.empty() && !plan.delivers_to_mqtt())
    return bad_option("--topic", "names where to publish, so it needs an mqtt:// URL in --to; --topics subscribes");
  plan.topic = options.topic;
  // Otherwise devices with the same subject would share a topic, and replace each other's retained messages.
  if (plan.is_gateway && plan.delivers_to_mqtt() && plan.topic.empty() && options.preset.empty())
    plan.topic = "{site}/{topic}";
  const bool takes_json = plan.delivers_to_mqtt() || (plan.to && plan.to->protocol == ServerUrl::Protocol::http);
  if (!options.add_time.empty() && (!takes_json || !options.preset.empty()))
    return bad_option("--add-time",
                      "needs an HTTP or MQTT URL in --to, and no --preset; with a gateway, give it at the hub");
  plan.add_time = options.add_time;
  if (has_table) return plan_table(options, plan);
  if (!plan.delivers_to_s3()) return {};
  if (options.endpoint.empty()) return bad_option("--to", "needs --endpoint, the URL of the S3 server");
  if (options.endpoint.find('@') != std::string::npos)
    return bad_option("--endpoint", "takes no login; put it in --to, like s3://KEY_ID:SECRET@bucket");
  plan.endpoint = options.endpoint;
  plan.region = options.region;
  return {};
}

// `typed` is an address, or an mqtt:// or nats:// URL for that listener.
Result<void> plan_listener(std::string_view option, std::string typed, InitPlan& plan) {
  plan.listens_for_mqtt = is_mqtt_url(typed);
  plan.listens_for_nats = is_nats_url(typed);
  if (plan.listens_for_mqtt || plan.listens_for_nats) {
    const std::string plain = plan.listens_for_mqtt ? "mqtt://" : "nats://";
    if (!in_lower_case(trim_blanks(typed)).starts_with(plain))
      return bad_option(option,
                        "cannot set up TLS; use " + plain + ", then set tls_cert and tls_key in the configuration");
    typed.erase(0, typed.find("://") + 3);
    if (typed.ends_with('/')) typed.pop_back();
    if (typed.empty() || !parse_listen_address(typed)) typed += plan.listens_for_mqtt ? ":1883" : ":4222";
  }
  const auto listen = resolve_address(option, typed, "127.0.0.1:8080");
  if (!listen) return listen.error();
  if (listen->overlaps(plan.web)) return bad_option(option, "and --web use the same port; change one of them");
  plan.listen = *listen;
  return {};
}

// No broker is at mqtt://0.0.0.0 or mqtt://:1883, so these can only mean a listener.
bool names_every_address(const std::string& text) {
  if (!is_mqtt_url(text)) return false;
  std::string_view host = std::string_view(text).substr(text.find("://") + 3);
  host = host.substr(0, host.starts_with('[') ? host.find(']') : host.find_first_of(":/"));
  return text.find('@') == std::string::npos &&
         (host.empty() ? !text.ends_with("://") : host == "0.0.0.0" || host == "[::");
}

// Logs have lines without a header.
const char* likely_split(const InitPlan& plan) {
  const auto is_table = [](const fs::path& file) {
    const std::string name = in_lower_case(file.filename().string());
    return std::ranges::any_of(std::array{".csv", ".tsv", ".dat", ".txt"},
                               [&](const char* suffix) { return name.find(suffix) != std::string::npos; });
  };
  if (!plan.followed_name.empty()) return is_table(plan.followed_name) ? "csv" : "lines";
  bool has_log = false;
  std::error_code error;
  for (fs::directory_iterator entry(plan.drop_directory, error), end; !error && entry != end; entry.increment(error)) {
    if (is_table(entry->path())) return "csv";
    const std::string name = entry->path().filename();
    has_log =
        has_log || name.find("log") != std::string::npos || name.starts_with("messages") || name.ends_with("jsonl");
  }
  return has_log ? "lines" : "csv";
}

Result<void> plan_drop_directory(std::string typed, InitPlan& plan) {
  std::error_code error;
  const fs::path named = fs::absolute(typed, error).lexically_normal();
  if ((named.string().starts_with("/dev/") && !named.string().starts_with("/dev/shm")) ||
      fs::is_character_file(named, error))
    return bad_option("--from", typed +
                                    " names a device; leave out --from, and read a serial port with `holdfast send "
                                    "SUBJECT PORT --lines --baud RATE`, as in docs/guides/instruments.md");
  // The logger may not have begun its file yet.
  constexpr auto kSuffixes = std::to_array<std::string_view>({".csv", ".tsv", ".dat", ".txt", ".log", ".jsonl"});
  const bool will_be_file = plan.follows && !fs::exists(named, error) &&
                            std::ranges::count(kSuffixes, in_lower_case(named.extension().string())) > 0;
  if (will_be_file || fs::is_regular_file(named, error)) {
    if (!plan.follows)
      return bad_option("--from", typed + " exists and is not a directory; to send its new lines, add --follow");
    const fs::path file = fs::weakly_canonical(named, error);
    plan.followed_name = file.filename();
    HOLDFAST_TRY(check_text("--from", plan.followed_name));
    std::ranges::replace_if(plan.followed_name, [](char c) { return c == '*' || c == '[' || c == '\\'; }, '?');
    typed = file.parent_path();
  }
  if (looks_like_server(typed))
    return bad_option(
        "--from", "needs --stream NAME for a NATS server, or a scheme such as mqtt://; for a directory, begin with ./");
  const auto directory = resolve_directory("--from", typed);
  if (!directory) return directory.error();
  HOLDFAST_TRY(check_text("the full path of --from", directory->string()));
  plan.drop_directory = *directory;
  return {};
}

Result<void> plan_from(const InitOptions& options, InitPlan& plan) {
  if (names_every_address(options.from)) {
    if (!options.listen.empty()) return bad_option("--from", "and --listen both name a listener; give only one");
    return plan_listener("--from", options.from, plan);
  }
  if (options.from.find("://") == std::string::npos && (options.stream.empty() || is_nats_url(options.listen)))
    return plan_drop_directory(options.from, plan);
  auto url = parse_server_url(options.from);
  if (!url) return bad_option("--from", url.error().text);
  if (url->protocol != ServerUrl::Protocol::nats && url->protocol != ServerUrl::Protocol::mqtt)
    return bad_option("--from",
                      "must be a NATS server, an MQTT broker or a directory; to receive over HTTP, use --listen");
  plan.from = *std::move(url);
  if (plan.reads_nats() && options.stream.empty()) return bad_option("--from", "needs --stream NAME");
  plan.stream = options.stream;
  if (plan.reads_mqtt()) plan.topics = options.topics.empty() ? std::vector<std::string>{"#"} : options.topics;
  return {};
}

Result<void> plan_sources(const InitOptions& options, bool needs_source, InitPlan& plan) {
  plan.follows = options.follow;
  plan.keeps_files = options.keep_files;
  if (plan.follows && plan.keeps_files)
    return bad_option("--keep-files",
                      "sends whole files, and --follow new rows; both keep the files, so give only one");
  if (!options.from.empty()) HOLDFAST_TRY(plan_from(options, plan));
  if (plan.keeps_files && plan.drop_directory.empty())
    return bad_option("--keep-files", "applies to files; add --from DIRECTORY");
  plan.split = options.follow && options.split.empty() ? likely_split(plan) : options.split;
  if (!plan.split.empty() && plan.drop_directory.empty())
    return bad_option(options.follow ? "--follow" : "--split", "applies to files; add --from DIRECTORY");
  if (!plan.split.empty() && plan.split != "csv" && plan.split != "lines")
    return bad_option("--split", "must be csv or lines");
  plan.loggers = options.loggers.empty() && !plan.followed_name.empty() ? "one" : options.loggers;
  if (!plan.loggers.empty() && plan.drop_directory.empty())
    return bad_option("--loggers", "applies to files; add --from DIRECTORY");
  if (!plan.loggers.empty() && plan.loggers != "one" && plan.loggers != "several")
    return bad_option("--loggers", "must be one or several");
  if (!options.topics.empty() && !plan.reads_mqtt())
    return bad_option("--topics", "names what to subscribe to; add --from mqtt://BROKER");
  if (!options.listen.empty() || (options.from.empty() && needs_source))
    HOLDFAST_TRY(plan_listener("--listen", options.listen, plan));
  if (plan.listens_for_nats) {
    if (options.stream.empty())
      return bad_option("--listen", "needs --stream NAME for NATS: the name that the producers know, or any other");
    plan.stream = options.stream;
  }
  if (!plan.has_source()) return {};
  const bool has_whole_files = !plan.drop_directory.empty() && plan.split.empty();
  plan.inputs = {.has_http = plan.listens_for_http(),
                 .has_mqtt = plan.listens_for_mqtt || plan.reads_mqtt(),
                 .has_csv = plan.split == "csv",
                 .has_whole_files = has_whole_files,
                 .has_only_whole_files = has_whole_files && !plan.listen};
  return {};
}

// On the source's own broker, unchanged topics would return to the source.
Result<void> avoid_mqtt_loop(InitPlan& plan) {
  if (!plan.from || !plan.to || !plan.reads_mqtt() || !plan.delivers_to_mqtt() || !plan.topic.empty() ||
      !is_same_broker(*parse_mqtt_url(plan.from->address), *parse_mqtt_url(plan.to->address)))
    return {};
  plan.topic_prefix = "forwarded/";
  const auto returns = [&](const std::string& filter) { return mqtt_filters_overlap(filter, plan.topic_prefix + '#'); };
  if (std::ranges::none_of(plan.topics, returns)) return {};
  return bad_option("--to", "is the broker of --from, so records would return; narrow --topics, like 'sensors/#'");
}

// Only the device that accepts a message can give it a time for every target. Points and tables can also read one.
Result<void> plan_time_field_of_target(InitPlan& plan) {
  if (plan.writes_points) return {};
  const auto column = std::ranges::find(plan.columns, "timestamp", &PlannedColumn::source);
  if (column == plan.columns.end())
    return bad_option("--time-field", plan.is_gateway
                                          ? "applies here only to --preset influxdb or a table; give it to each "
                                            "device's init, and every target gets that time"
                                          : "needs a new source, --preset influxdb or a table; for a source that "
                                            R"(exists, set its key time = "field:NAME", and reload)");
  column->source = "field:" + plan.time_field;
  if (column->type.empty()) column->type = plan.delivers_to_mysql() ? "datetime(6)" : "timestamptz";
  return {};
}

// If the options name a time, the format is its own, and other columns may have other formats.
void plan_column_formats(InitPlan& plan) {
  const bool names_time = !plan.time_field.empty() || !plan.time_columns.empty();
  for (PlannedColumn& column : plan.columns) {
    const std::string field = column.source.substr(column.source.find(':') + 1);
    const bool is_named = field == plan.time_field || plan.time_columns == std::vector{field};
    if (column.holds_producer_time() && (is_named || !names_time)) column.time_format = plan.time_format;
  }
}

Result<void> plan_times(const InitOptions& options, InitPlan& plan) {
  if (!options.time_columns.empty() && plan.split != "csv")
    return bad_option("--time-column", "names columns of CSV files; add --from and --split csv");
  plan.time_field = options.time_field;
  plan.time_columns = options.time_columns;
  plan.time_format = options.time_format;
  plan.time_zone = options.time_zone;
  if (plan.split == "csv" && plan.time_columns.empty() && !plan.time_field.empty())
    plan.time_columns = {plan.time_field};
  if (!plan.time_field.empty() && !plan.has_source()) HOLDFAST_TRY(plan_time_field_of_target(plan));
  plan_column_formats(plan);
  plan.sample.options = options.sample;
  plan.sample.guesses_split = options.split.empty();
  plan.sample.has_typed_columns = !options.columns.empty();
  plan.sample.has_typed_zone = !options.time_zone.empty();
  return {};
}

Result<std::vector<std::string>> subject_patterns(std::string_view option, const std::vector<std::string>& typed) {
  std::vector<std::string> patterns;
  for (const std::string& text : typed) {
    const std::vector<std::string> more = patterns_of_typed(text);
    if (more.empty()) return bad_option(option, kTypedPatternRule);
    patterns.insert(patterns.end(), more.begin(), more.end());
  }
  return patterns;
}

// The URL's own path becomes a prefix, and its own query stays.
Result<void> plan_relay(InitPlan& plan) {
  plan.relays = true;
  // The target exists already, or is at the hub.
  if (plan.has_source() && plan.inputs.has_http && (!plan.has_target() || plan.gateway)) return {};
  const bool is_hubs_target = plan.is_gateway && plan.to && plan.to->protocol == ServerUrl::Protocol::http;
  if (!is_hubs_target && (!plan.to || !plan.has_http_at_both_ends()))
    return Error{ErrorKind::invalid,
                 "--relay passes on HTTP requests; it needs an http:// or https:// URL in --to, or a gateway, and on a "
                 "device an HTTP source"};
  std::string& url = plan.to->address;
  if (url.find("{query}") == std::string::npos) url += "{query}";
  if (url.find("{path}") == std::string::npos) url.insert(std::min(url.find('?'), url.find("{query}")), "{path}");
  return {};
}

// With a gateway, the device's preset writes the source, and the hub's the target.
Result<void> plan_preset(const InitOptions& options, InitPlan& plan) {
  plan.preset = find_preset(options.preset);
  if (plan.preset == nullptr)
    return bad_option("--preset",
                      "must be one of " + join_each(presets(), ", ", [](const Preset& one) { return one.name; }));
  if (options.relay && !plan.has_preset_clients()) return bad_option("--relay", "does not apply with this --preset");
  plan.passes_on_logins = options.relay;
  if (plan.gateway || !plan.has_target()) {
    if (plan.has_source() && plan.inputs.has_http && plan.has_preset_clients()) return {};
    return bad_option(
        "--preset",
        "needs its server's URL in --to, or an HTTP source for its clients; with a gateway, give the target's "
        "preset at the hub");
  }
  if (!plan.to || plan.to->protocol != plan.preset->protocol)
    return bad_option("--preset", plan.has_preset_clients() ? "needs an http:// or https:// URL in --to, or a gateway"
                                                            : "needs an mqtt:// or mqtts:// URL in --to");
  if (plan.to->address.find('{') != std::string::npos) return bad_option("--to", "takes no variables with --preset");
  return plan.preset->plan_server(plan);
}

// A stateless gateway leaves the order to its devices, and a stick has none.
bool protocol_keeps_order(const InitPlan& plan) {
  return (plan.relays || (plan.preset != nullptr && plan.preset->keeps_order)) && plan.target_server() != nullptr &&
         (!plan.is_gateway || plan.takes_custody);
}

// The options that concern both the sources and the target.
Result<void> plan_flow(const InitOptions& options, InitPlan& plan) {
  if (!options.preset.empty()) {
    HOLDFAST_TRY(plan_preset(options, plan));
  } else if (options.relay) {
    HOLDFAST_TRY(plan_relay(plan));
  } else if (plan.to && plan.to->protocol == ServerUrl::Protocol::http && plan.add_time.empty()) {
    plan.writes_points = is_influx_write_url(plan.to->address);  // as the target concludes without `body`
  }
  HOLDFAST_TRY(plan_times(options, plan));
  auto ignored = subject_patterns("--ignore", options.ignore);
  if (!ignored) return ignored.error();
  plan.ignored = *std::move(ignored);
  plan.expect_every = options.expect_every;
  const bool passes_on_topics = plan.inputs.has_mqtt || plan.takes_custody;
  plan.keeps_order = options.keep_order || protocol_keeps_order(plan) || (plan.delivers_to_mqtt() && passes_on_topics);
  // Otherwise subdirectories stay in reach, because rotated copies may be moved there.
  plan.skips_subdirectories = !plan.followed_name.empty() && (is_within(plan.directory, plan.drop_directory) ||
                                                              is_within(plan.out_directory, plan.drop_directory));
  return {};
}

// Once a device's sources and the type of its target are known.
Result<void> plan_connection(const InitOptions& options, InitPlan& plan) {
  HOLDFAST_TRY(plan_target_details(options, plan));
  if (!plan.reads_nats() && !plan.gateway && !plan.delivers_to_nats() && !options.subjects.empty() &&
      !names_only_a_table(options))
    return bad_option("--subjects", "applies to a NATS stream, but neither --from nor --to is a NATS server");
  // On the source's own server, unchanged subjects would return to the source stream.
  if (plan.reads_nats() && plan.to && plan.from->address == plan.to->address && plan.from->user == plan.to->user)
    plan.subject_prefix = "forwarded.";
  HOLDFAST_TRY(avoid_mqtt_loop(plan));
  return plan_flow(options, plan);
}

std::string random_digits(std::size_t bytes) {
  return to_hex(SecretKey::random().bytes().first(bytes));
}

// Devices made from one image share a host name, and two sites with one name can produce the same idempotency keys.
std::string unique_site(const KeyPair* key_pair) {
  constexpr std::size_t kLongestHostPart = 40;
  std::string site;
  for (const char c : in_lower_case(current_host_name())) {
    if (c == '.' || site.size() == kLongestHostPart) break;
    if ((c >= 'a' && c <= 'z') || (c >= '0' && c <= '9') || (c == '-' && !site.empty())) site += c;
  }
  if (site.empty()) site = "site";
  return key_pair == nullptr ? site + '-' + random_digits(4) : provisional_site(site, key_pair->public_key());
}

std::string choose_control_socket(const fs::path& directory) {
  constexpr const char* kName = "control.sock";
  if ((directory / kName).native().size() < sizeof(sockaddr_un::sun_path)) return kName;
  return fmt::format("/tmp/holdfast-{}/{}", random_digits(8), kName);
}

// The spool gets at most half of what is free, which leaves space for a directory target on the same disk.
Result<void> fit_to_disk(InitPlan& plan) {
  fs::path existing = plan.directory;
  for (std::error_code ignored; existing.has_relative_path() && !fs::is_directory(existing, ignored);)
    existing = existing.parent_path();
  const auto disk = open_posix_file_system(existing);
  if (!disk) return Error{ErrorKind::io, disk.error().text};
  const auto space = (*disk)->space();
  if (!space) return Error{ErrorKind::io, space.error().text};
  if (space->free_bytes < kSmallestDisk)
    return Error{ErrorKind::full,
                 fmt::format("{} has {} free, but a spool needs {}; choose another disk", existing.string(),
                             bytes_text(space->free_bytes), bytes_text(kSmallestDisk))};
  SpoolOptions spool;
  spool.limits.max_bytes = std::clamp(space->free_bytes / 2 / kMiB * kMiB, kSmallestSpool, spool.limits.max_bytes);
  // These limits are written down, so they are shares of what is free now.
  SpaceInfo unused = *space;
  unused.total_bytes = space->free_bytes;
  unused.total_inodes = space->free_inodes;
  scale_defaults(spool, {}, unused);
  plan.limits = spool.limits;
  plan.journal_bytes = spool.journal_bytes;
  SpoolLimits& limits = plan.limits;
  constexpr std::uint64_t kRecordsPerInode = 512;  // small records share files; for larger ones max_bytes comes first
  if (space->total_inodes != 0)
    limits.max_records = std::clamp<std::uint64_t>(space->free_inodes / 2 * kRecordsPerInode, 1, limits.max_records);
  if (!space->safe) plan.unsafe_file_system = space->type;
  return {};
}

Result<void> check_nothing_exists(const std::string& typed, const InitPlan& plan, std::vector<std::string> names) {
  std::ranges::move(access_file_names(plan, {.sources = true, .target = true}), std::back_inserter(names));
  for (const std::string& name : names) {
    if (name_exists(plan.directory / name))
      return Error{ErrorKind::exists, (fs::path(typed) / name).string() +
                                          " already exists and will not be overwritten; choose another directory"};
  }
  return {};
}

}  // namespace

bool PlannedColumn::holds_producer_time() const {
  const std::string word = in_lower_case(type);
  const bool is_from_message = source.find_first_of(":{") != std::string::npos && source != "payload:text";
  return is_from_message && (word.starts_with("timestamp") || word.starts_with("date"));
}

bool InitPlan::reads_instants() const {
  const auto is_instant = [](const PlannedColumn& column) {
    const std::string type = in_lower_case(column.type);
    return column.holds_producer_time() && (type.starts_with("timestamptz") || type.ends_with("with time zone"));
  };
  return !time_field.empty() || !time_columns.empty() || std::ranges::any_of(columns, is_instant);
}

bool InitPlan::may_show_secret() const {
  // The tokens in the paths of webhooks and the topics of cloud brokers are longer than the words there.
  const auto has_long_segment = [](std::string_view path) {
    constexpr std::size_t kShortestToken = 16;
    while (!path.empty()) {
      std::string_view segment = take_until(path, "/");
      if (take_until(segment, "{").size() >= kShortestToken) return true;
    }
    return false;
  };
  const auto shows_secret = [&](const std::optional<ServerUrl>& url) {
    if (!url) return false;
    if (url->protocol == ServerUrl::Protocol::mqtt) return !url->user.empty() && url->secret.empty();
    const std::string text = url->address + default_path;
    const std::size_t path = text.find_first_of("/?", text.find("://") + 3);
    return url->protocol == ServerUrl::Protocol::http && path != std::string::npos &&
           (text.find('?') != std::string::npos || has_long_segment(std::string_view(text).substr(path)));
  };
  return shows_secret(to) || shows_secret(from) || has_long_segment(topic);
}

std::vector<std::string> InitPlan::source_subjects() const {
  if (!drop_directory.empty()) return {"files." + source_name()};
  std::vector<std::string> patterns;
  for (const std::string& filter : topics) std::ranges::move(patterns_of_filter(filter), std::back_inserter(patterns));
  return patterns;
}

void InitPlan::name_files() {
  files = {};
  if (needs_token()) files.token = listener_name() + ".token";
  if (from) files.from_login = from->secret_file(source_name());
  if (const ServerUrl* server = target_server()) files.target_login = server->secret_file(target_name());
  if (!gateway) return;
  files.device_key = kInitDeviceKeyFile;
  files.gateway_key = std::string(kInitGatewayKeyFile) + ".pub";
}

Result<InitPlan> plan_extension(const InitOptions& options, InitPlan plan) {
  HOLDFAST_TRY(check_options(options));
  HOLDFAST_TRY(plan_notifications(options, plan));
  HOLDFAST_TRY(plan_sources(options, false, plan));
  if (!options.gateway.empty()) HOLDFAST_TRY(plan_gateway_access(options, plan));
  if (!options.to.empty()) HOLDFAST_TRY(plan_target(options.to, plan));
  if (options.keep_order && !plan.has_target()) return bad_option("--keep-order", "needs a new target");
  if (!options.expect_every.empty() && !plan.has_source()) return bad_option("--expect-every", "needs a new source");
  HOLDFAST_TRY(plan_connection(options, plan));
  if (!names_only_a_table(options)) return plan;
  if (options.subjects.empty()) return bad_option("--table", "needs a new source, or --subjects for its messages");
  auto subjects = subject_patterns("--subjects", options.subjects);
  if (!subjects) return subjects.error();
  plan.table_subjects = *std::move(subjects);
  return plan;
}

Result<InitPlan> plan_installation(const InitOptions& options) {
  HOLDFAST_TRY(check_options(options));
  InitPlan plan;
  plan.keep_delivered = options.keep_delivered.value_or("");
  const auto directory = resolve_directory("the directory", options.directory);
  if (!directory) return directory.error();
  plan.directory = *directory;
  const auto web = resolve_address("--web", options.web, "127.0.0.1:8480");
  if (!web) return web.error();
  plan.web = *web;
  HOLDFAST_TRY(plan_notifications(options, plan));
  HOLDFAST_TRY(plan_sources(options, true, plan));
  HOLDFAST_TRY(options.gateway.empty() ? plan_target(options.to, plan) : plan_gateway_access(options, plan));
  HOLDFAST_TRY(plan_connection(options, plan));
  plan.name_files();
  plan.site = options.site.empty() ? unique_site(plan.key_pair.get()) : options.site;
  plan.control_socket = choose_control_socket(plan.directory);
  HOLDFAST_TRY(check_nothing_exists(options.directory, plan, {kInitConfigFile, kInitKeyFile, kInitStateDirectory}));
  HOLDFAST_TRY(fit_to_disk(plan));
  return plan;
}

Result<InitPlan> plan_gateway(const InitOptions& options) {
  HOLDFAST_TRY(check_options(options));
  InitPlan plan;
  plan.keep_delivered = options.keep_delivered.value_or("");
  const auto directory = resolve_directory("the directory", options.directory);
  if (!directory) return directory.error();
  plan.directory = *directory;
  std::error_code ignored;
  plan.is_gateway = true;
  HOLDFAST_TRY(plan_notifications(options, plan));
  plan.is_service = plan.directory == fs::weakly_canonical(kServiceConfigDirectory, ignored);
  const auto web = resolve_address("--web", options.web, "127.0.0.1:8481");
  if (!web) return web.error();
  plan.web = *web;
  const auto listen = resolve_address("--listen", options.listen, "0.0.0.0:8443");
  if (!listen) return listen.error();
  if (listen->overlaps(plan.web)) return bad_option("--listen", "and --web use the same port; change one of them");
  plan.listen = *listen;
  const auto certificate = resolve_file("--tls-cert", options.tls_cert),
             key = resolve_file("--tls-key", options.tls_key);
  if (!certificate || !key) return certificate ? key.error() : certificate.error();
  plan.tls_cert = *certificate;
  plan.tls_key = *key;
  HOLDFAST_TRY(plan_target(options.to, plan));
  HOLDFAST_TRY(plan_target_details(options, plan));
  if (!plan.delivers_to_nats() && !options.subjects.empty())
    return bad_option("--subjects", "applies to a NATS stream, but --to is not a NATS server");
  plan.key_pair = std::make_shared<const KeyPair>(KeyPair::random());
  plan.name_files();
  HOLDFAST_TRY(check_nothing_exists(
      options.directory, plan,
      {kGatewayConfigFile, kInitGatewayKeyFile, std::string(kInitGatewayKeyFile) + ".pub", kInitDevicesFile}));
  // Only a spool can pace a backlog, which would overflow the queues of a broker's subscribers (D15).
  plan.takes_custody = options.spool || (plan.delivers_to_mqtt() && !options.no_spool);
  for (const auto& [option, is_given] :
       {std::pair("--keep-delivered", options.keep_delivered.has_value()),
        std::pair("--allow-unsafe-fs", options.allow_unsafe_fs), std::pair("--ignore", !options.ignore.empty())}) {
    if (is_given && !plan.takes_custody) return bad_option(option, "requires --spool");
  }
  HOLDFAST_TRY(plan_flow(options, plan));
  if (!plan.takes_custody) return plan;
  HOLDFAST_TRY(check_nothing_exists(options.directory, plan, {kGatewaySpoolKeyFile, kInitStateDirectory}));
  // The service's spool is elsewhere, and fits its default limits to that disk.
  if (!plan.is_service) HOLDFAST_TRY(fit_to_disk(plan));
  return plan;
}

}  // namespace holdfast
