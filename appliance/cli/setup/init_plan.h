// Turns the options of `holdfast init` or `holdfast gateway init` into the settings of a new installation. Looks at the
// disk but changes nothing.
#pragma once

#include <filesystem>
#include <memory>
#include <optional>
#include <string>
#include <vector>

#include "appliance/base/http/listen_address.h"
#include "appliance/cli/setup/presets.h"
#include "appliance/cli/setup/sample_plan.h"
#include "appliance/cli/setup/server_url.h"
#include "appliance/service/config/any_config.h"
#include "crypto/key_pair.h"
#include "spool/spool_options.h"

namespace holdfast {

// Names in the new directory.
inline constexpr const char* kInitKeyFile = "spool.key";
inline constexpr const char* kInitStateDirectory = "state";
inline constexpr const char* kInitDeviceKeyFile = "device.key";
inline constexpr const char* kInitGatewayKeyFile = "gateway.key";  // a device gets only its .pub file
inline constexpr const char* kGatewaySpoolKeyFile = "gateway-spool.key";
inline constexpr const char* kInitDevicesFile = "devices";
// Where the packaged units look for their configurations.
inline constexpr const char* kServiceConfigDirectory = "/etc/holdfast";
// Names in the new configuration.
inline constexpr const char* kInitGatewayTarget = "office";
inline constexpr const char* kInitHttpSource = "devices";
inline constexpr const char* kInitNatsSource = "local";
inline constexpr const char* kInitMqttSource = "broker";
inline constexpr const char* kInitDropSource = "drop";

// As typed. An empty value selects the default.
// NOLINTNEXTLINE(clang-analyzer-optin.performance.Padding): a command has one, and the fields are grouped by topic.
struct InitOptions {
  std::string directory;
  std::string to;
  std::string from;
  std::string stream;
  std::vector<std::string> subjects;
  std::string listen;
  std::string web;
  std::string site;
  bool create_stream = false;
  bool create_table = false;
  std::optional<std::size_t> batch{};  // records in each; 0: the target's default
  bool allow_unsafe_fs = false;
  std::string gateway{}, gateway_key{}, enrolment_token{};  // of a device that delivers to a gateway
  std::string tls_ca{};                                     // of the target
  std::string tls_cert{}, tls_key{};                        // of a gateway
  bool spool = false, no_spool = false;                     // of a gateway
  std::vector<std::string> topics{};
  std::string table{};                 // of a database target
  std::vector<std::string> columns{};  // each NAME[:TYPE][=SOURCE]
  std::string rows{};                  // the path of an array whose elements become rows
  std::string endpoint{}, region{};    // of an S3 target
  bool follow = false;                 // of a directory source
  bool keep_files = false;             // likewise
  std::string split{}, loggers{};
  bool relay = false;  // pass HTTP requests on as they came
  std::optional<std::string> keep_delivered{};
  std::string time_zone{};
  std::vector<std::string> time_columns{};  // of CSV rows; each is a name, or a list with commas
  std::string time_format{};
  std::string time_field{};  // of JSON messages
  SampleOptions sample{};
  bool keep_order = false;
  std::string topic{};  // of an MQTT target
  std::string expect_every{};
  std::vector<std::string> ignore{};  // subject patterns or MQTT filters
  std::string preset{};
  std::string add_time{};                            // a JSON field
  std::optional<std::string> notify{}, heartbeat{};  // secrets
  std::string mail_from{};
  std::vector<std::string> mail_to{};
};

// A URL is a secret, and goes into its file. It is empty if it was not given.
struct PlannedNotify {
  std::string url, url_file, format, from;
  std::vector<std::string> to;
  std::string heartbeat_url, heartbeat_file;
};

struct PlannedColumn {
  std::string name, source;
  std::string type{};  // empty: the default for the source
  std::string time_format{};
  bool is_rarely_filled = false, has_default_source = false;

  // Whether its type is a date or a timestamp, and the producer writes its value.
  bool holds_producer_time() const;
};

// How a device reaches its gateway.
struct GatewayAccess {
  std::optional<ServerUrl> url;  // none: by stick only
  PublicKey key;
  std::string token{};  // a secret; empty if there is none
};

// What the sources that reach the target are like.
struct TargetInputs {
  bool has_http = false, has_mqtt = false, has_csv = false;
  bool has_whole_files = false, has_only_whole_files = false;
  bool names_files = false;                         // a directory may have several loggers
  std::vector<std::string> only_source_subjects{};  // patterns, if `add` finds exactly one source
};

// In the configuration's directory. A name is empty if the plan needs no such file, except for those of logins.
struct InitFileNames {
  std::string token;  // of the listener
  std::string from_login, target_login;
  std::string device_key, gateway_key;
};

// The parts of a plan that a command writes.
struct WrittenParts {
  bool sources = false;
  bool target = false;
  bool table = false;  // without the target of the plan's `to`
};

// NOLINTNEXTLINE(clang-analyzer-optin.performance.Padding): as for InitOptions.
struct InitPlan {
  std::filesystem::path directory;  // absolute
  std::string site;
  std::string control_socket;
  SpoolLimits limits;
  std::uint64_t journal_bytes = 0;
  std::string keep_delivered;      // a valid duration, or empty
  std::string unsafe_file_system;  // its type, if it can lose synced data

  std::optional<ListenAddress> listen;  // of the HTTP source, or the MQTT or NATS listener
  bool listens_for_mqtt = false, listens_for_nats = false;
  bool relays = false;            // from the HTTP source to `to`
  std::optional<ServerUrl> from;  // a NATS server with `stream`, or an MQTT broker with `topics`
  std::string stream;             // also of the NATS listener
  std::vector<std::string> topics;
  std::filesystem::path drop_directory;  // empty: there is no such source
  bool follows = false, keeps_files = false;
  std::string followed_name;  // of the one file there that is followed; empty: all are
  std::string loggers;        // empty: not stated
  bool skips_subdirectories = false;
  std::string split;                      // empty: whole files
  std::vector<std::string> time_columns;  // of CSV rows
  std::string time_field;                 // of other messages; without a new source, the target reads it
  std::string time_format, time_zone;     // of those, and of a table's columns; empty: not stated
  bool needs_no_zone = false;             // the times are known to have offsets
  SamplePlan sample;
  std::string expect_every;
  std::vector<std::string> ignored;  // subject patterns
  ListenAddress web;

  std::optional<ServerUrl> to;  // none: the target is `gateway` or `out_directory`
  std::optional<GatewayAccess> gateway;
  std::filesystem::path out_directory;
  std::string subject_prefix;  // such as "out."; a NATS target adds it to every subject
  std::string topic_prefix;    // likewise for an MQTT target
  std::string topic;           // a template, instead of that prefix
  bool keeps_order = false;
  bool sends_batches = false;
  std::string tls_ca;     // of `to` or `gateway`
  bool low_wear = false;  // for the NATS source
  std::string table;      // of a database, with `columns`
  std::vector<PlannedColumn> columns;
  std::string rows;              // empty for one row per message
  std::string endpoint, region;  // of an object store

  std::shared_ptr<const KeyPair> key_pair;  // of a gateway, or of a device that has one
  // Of a gateway, whose `listen` is for devices.
  std::string tls_cert, tls_key;
  bool is_service = false;  // the packaged unit will run it
  bool takes_custody = false;

  bool is_gateway = false;

  const Preset* preset = nullptr;  // for the HTTP source and the target
  std::string default_path;
  bool writes_points = false;
  std::string add_time;           // the field
  bool passes_on_logins = false;  // of the preset's clients

  PlannedNotify notify;
  TargetInputs inputs;
  InitFileNames files;

  // Only for `holdfast add`. An empty name selects the usual one.
  std::string chosen_source_name, chosen_target_name;
  std::string further_target_lines;  // TOML
  std::vector<std::string> omitted_target_keys;
  std::string kept_form;    // TOML: keys of the replaced target, and then their sections
  std::string kept_tables;  // TOML, in place of `table`
  std::string inbox;
  std::vector<std::string> table_subjects;  // empty: all
  bool extends_target = false;              // the table joins others

  bool has_source() const { return !is_gateway && (listen || from || !drop_directory.empty()); }
  bool has_preset_clients() const { return preset != nullptr && preset->source_comment != nullptr; }
  bool has_target() const { return to || gateway || writes_files(); }
  bool writes_files() const { return !out_directory.empty(); }
  // Null unless the target is a server or a gateway with a URL.
  const ServerUrl* target_server() const { return to ? &*to : gateway && gateway->url ? &*gateway->url : nullptr; }
  bool listens_for_http() const { return listen && !listens_for_mqtt && !listens_for_nats; }
  bool needs_token() const { return !is_gateway && listen && !listen->is_loopback(); }
  bool delivers_to_nats() const { return to && to->protocol == ServerUrl::Protocol::nats; }
  bool delivers_to_mqtt() const { return to && to->protocol == ServerUrl::Protocol::mqtt; }
  bool delivers_to_database() const { return to && to->is_database(); }
  bool delivers_to_mysql() const { return to && to->protocol == ServerUrl::Protocol::mysql; }
  bool delivers_to_s3() const { return to && to->protocol == ServerUrl::Protocol::s3; }
  bool has_http_at_both_ends() const { return inputs.has_http && to && to->protocol == ServerUrl::Protocol::http; }
  bool reads_nats() const { return from && from->protocol == ServerUrl::Protocol::nats; }
  bool reads_mqtt() const { return from && from->protocol == ServerUrl::Protocol::mqtt; }
  bool deletes_files() const { return !drop_directory.empty() && !follows && !keeps_files; }
  bool has_only_files() const { return !drop_directory.empty() && !listen; }
  bool has_only_whole_files() const { return inputs.has_only_whole_files; }
  std::string listener_name() const { return chosen_source_name.empty() ? kInitHttpSource : chosen_source_name; }
  // Of the source that --from names, or else of the listener.
  std::string source_name() const {
    if (!chosen_source_name.empty()) return chosen_source_name;
    if (from) return reads_mqtt() ? kInitMqttSource : kInitNatsSource;
    return drop_directory.empty() ? kInitHttpSource : kInitDropSource;
  }
  std::string target_name() const {
    if (!chosen_target_name.empty()) return chosen_target_name;
    if (gateway) return kInitGatewayTarget;
    if (delivers_to_database()) return "db";
    if (delivers_to_s3()) return "store";
    return !to ? "out" : delivers_to_nats() ? "hub" : delivers_to_mqtt() ? "cloud" : "api";
  }
  // Whether a source, a point or a column turns a producer's time into an instant, which may need a zone.
  bool reads_instants() const;
  // Whether the configuration's text may hold a secret, in a URL's query or path, a topic or a user name.
  bool may_show_secret() const;
  // Patterns for all that an MQTT subscriber or a drop directory produces; empty for the other sources.
  std::vector<std::string> source_subjects() const;
  // Sets `files` from the names of the sources and the target.
  void name_files();
};

// Errors: `invalid` names the option that is wrong, `exists` a file that would be overwritten, and `full` a disk that
// is too small.
Result<InitPlan> plan_installation(const InitOptions& options);
Result<InitPlan> plan_gateway(const InitOptions& options);
// For `holdfast add`: completes `plan`, which describes an existing installation, with the parts that the options name.
Result<InitPlan> plan_extension(const InitOptions& options, InitPlan plan);

}  // namespace holdfast
