#include "appliance/service/config/gateway_config.h"

#include <fmt/format.h>

#include <algorithm>
#include <filesystem>
#include <initializer_list>
#include <utility>

#include "appliance/service/config/any_config.h"
#include "appliance/service/config/config_rules.h"
#include "appliance/service/config/config_sections.h"
#include "appliance/service/config/disk_limits.h"
#include "appliance/service/config/feature_registry.h"
#include "appliance/service/config/installation.h"
#include "appliance/service/config/writer_name.h"
#include "crypto/key_pair.h"
#include "crypto/text.h"
#include "forwarder/clients/nats/nats_config.h"
#include "forwarder/settings/quantity.h"

namespace holdfast {
namespace {

constexpr std::size_t kMostGatewayKeys = 8;  // each takes locked memory; a rotation needs two
// One device gets at most half of the window, which is then what it has in direct delivery.
constexpr std::size_t kGatewayWindow = 2048;
constexpr std::uint64_t kGatewayBacklogBytes = std::uint64_t{16} << 20;  // an optional target's backlog is in memory

constexpr std::uint64_t kGatewayRecordBytes = std::uint64_t{128} << 20;  // the most that a device can be set to accept

const char* fleet_bucket_rule(std::string_view value) {
  constexpr std::size_t kLongestBucket = 200;
  constexpr std::string_view kAllowed = "abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ0123456789-_";
  const bool right =
      !value.empty() && value.size() <= kLongestBucket && value.find_first_not_of(kAllowed) == std::string_view::npos;
  return right ? nullptr : "must be the name of a bucket: 1 to 200 letters, digits, '-' or '_'";
}

// Unlike ConfigTable::has(), it does not put the keys on the list of valid ones.
void refuse_keys(ConfigTable& in, std::initializer_list<const char*> keys, const std::string& why) {
  for (const char* key : keys) {
    if (in.lines().keys.contains(key) && in.has(key)) in.complain(key, why);
  }
}

void refuse_device_keys(ConfigTable& in, std::initializer_list<const char*> keys, const char* because) {
  refuse_keys(in, keys, std::string("does not apply to a gateway, ") + because + "; remove it");
}

// The packaged unit provides the first.
std::string default_gateway_state_dir(const std::string& config_directory) {
  const std::string within = config_directory + '/';
  const bool is_installed = config_directory.empty() || within.starts_with("/etc/") || within.starts_with("/usr/");
  return is_installed ? "/var/lib/holdfast-gateway" : within + "gateway-state";
}

void read_parts_keys(ConfigTable& in, PartsConfig& parts) {
  constexpr std::uint64_t kLeast = std::uint64_t{1} << 20, kMost = std::uint64_t{1} << 40;
  in.text("parts_dir", parts.directory, path_rule);
  in.bytes("parts_max_bytes", parts.max_bytes, kLeast, kMost);
  in.bytes("parts_device_bytes", parts.device_bytes, kLeast, kMost);
  in.duration("parts_keep", parts.keep, std::chrono::minutes(1), std::chrono::days(365));
}

// With `listen`, tls_cert and tls_key are the listener's, and a client certificate for NATS has keys of its own.
void read_gateway_listener(ConfigTable& in, GatewayConfig& config) {
  if (!in.has("listen") || !config.nats) refuse_keys(in, {"nats_tls_cert", "nats_tls_key"}, "requires url and listen");
  if (!in.has("listen")) {
    if (!config.nats) refuse_keys(in, {"tls_cert", "tls_key"}, "requires url or listen");
    return refuse_keys(in, {"answer_within"}, "requires listen");
  }
  GatewayListener& listener = config.listener.emplace();
  std::string listen;
  in.text("listen", listen, listen_rule);
  listener.address = parse_listen_address(listen).value_or(ListenAddress());
  in.duration("answer_within", listener.answer_within, std::chrono::seconds(1), std::chrono::minutes(10));
  if (listener.answer_within >= std::chrono::seconds(60))
    in.warn("answer_within", "is not below 60s, when proxies and devices give up by default; raise their timeouts too");
  if (!config.nats) {
    in.text("tls_cert", listener.tls_cert, path_rule);
    in.text("tls_key", listener.tls_key, path_rule);
    return;
  }
  listener.tls_cert = std::exchange(config.nats->tls_cert, {});
  listener.tls_key = std::exchange(config.nats->tls_key, {});
  in.text("nats_tls_cert", config.nats->tls_cert, path_rule);
  in.text("nats_tls_key", config.nats->tls_key, path_rule);
  if (in.has("nats_tls_cert") == in.has("nats_tls_key")) return;
  in.complain(in.has("nats_tls_key") ? "nats_tls_cert" : "nats_tls_key",
              "is missing; set both nats_tls_cert and nats_tls_key");
  config.nats->tls_cert = config.nats->tls_key = "";
}

void check_gateway_listener(const GatewayListener& listener, const GatewayConfig& config, Findings& findings) {
  check_tls_pair(config.lines, listener.tls_cert, listener.tls_key, findings);
  if (config.web.listen && config.web.listen->overlaps(listener.address))
    findings.error(config.lines, "listen", "is also used by [web]; choose another port");
}

constexpr Nanoseconds kLeastLateAfter = std::chrono::seconds(1), kMostLateAfter = std::chrono::days(3650);

const char* late_after_rule(std::string_view value) {
  const auto silence = parse_duration(value);
  const bool right = silence && *silence >= kLeastLateAfter && *silence <= kMostLateAfter;
  return right ? nullptr : "must be a time from 1s to 3650d, like \"10m\"";
}

void read_fleet_keys(ConfigTable& in, FleetConfig& fleet) {
  if (in.text("fleet_file", fleet.file, path_rule))
    refuse_keys(in, {"fleet_bucket"}, "cannot be combined with fleet_file; remove one of them");
  if (in.has("late_after")) in.duration("late_after", fleet.late_after.emplace(), kLeastLateAfter, kMostLateAfter);
  fleet.stick_late_after = fleet.late_after;
  if (in.has("stick_late_after"))
    in.duration("stick_late_after", fleet.stick_late_after.emplace(), kLeastLateAfter, kMostLateAfter);
  ConfigTable::Pairs by_site;
  in.pairs("late_after_by_site", by_site, any_text_rule, late_after_rule);
  for (const auto& [pattern, text] : by_site) {
    if (const auto silence = parse_duration(text)) fleet.late_after_by_site.emplace_back(pattern, *silence);
  }
}

void read_gateway_section(ConfigTable& in, GatewayConfig& config) {
  config.lines = in.lines();
  if (in.has("url")) {
    config.nats = read_address(in, "gateway");
  } else {
    refuse_keys(in, {"user", "password_file", "token_file", "creds_file", "nkey_file", "inbox_prefix", "tls_ca"},
                "requires url");
  }
  read_gateway_listener(in, config);
  if (!in.has("key_files"))
    in.complain("key_files", "is missing; list the gateway's private key, from `holdfast keygen --pair`");
  in.texts("key_files", config.key_files, path_rule, "is empty; list the gateway's private key");
  if (config.key_files.size() > kMostGatewayKeys)
    in.complain("key_files", "has more than 8 entries; remove the keys that no device uses");
  if (!in.has("devices"))
    in.complain("devices", "is missing; name the file with a line per device: PUBLIC_KEY SITE SUBJECT...");
  in.text("devices", config.devices, path_rule);
  in.text("subject", config.subject, subject_rule);
  in.text("fleet_bucket", config.fleet_bucket, fleet_bucket_rule);
  in.flag("ignore_query", config.ignores_query);
  in.flag("hold_relayed_posts", config.holds_posts);
  read_fleet_keys(in, config.fleet);
  read_parts_keys(in, config.parts);
}

void read_gateway_appliance(ConfigTable& in, GatewayConfig& config) {
  ApplianceConfig& appliance = config.appliance;
  appliance.lines = in.lines();
  if (config.takes_custody) {
    read_gateway_site(in, appliance);
    in.duration("clock_wait", appliance.clock_wait, Nanoseconds(0), std::chrono::hours(24));
  } else {
    in.text("site", appliance.site, site_rule);
  }
  read_logging(in, appliance);
  in.flag("trust_clock", appliance.trust_clock);
  in.text("state_dir", config.state_dir, path_rule);
}

void read_gateway_spool(ConfigTable& top, GatewayConfig& config, Findings& findings) {
  config.appliance.state_dir = custody_directory(config);
  check_gateway_installation(top, config.appliance, findings);
  config.spool.site = config.appliance.site;
  config.spool.limits.max_record_bytes = kGatewayRecordBytes;
  // During a burst, writing files for a slow target would take processor time from the others.
  config.spool.linger = std::chrono::seconds(10);
  top.section("spool", true, [&](ConfigTable& in) { read_spool(in, config); });
}

// The spool's path makes client ids unique. Only the process that delivers claims a writer's name (deliveries.cc).
TargetConfig read_custody_target(ConfigTable& in, const GatewayConfig& config) {
  Config context;
  context.appliance.state_dir = config.appliance.state_dir;
  context.appliance.site =
      fmt::format("{}-{:.8}", config.appliance.site, to_hex(short_digest(as_bytes(config.appliance.state_dir))));
  TargetConfig target = read_target(in, context);
  if (!in.has("order")) target.order = Drain::priority;  // C6
  target.has_fast_link = true;
  return target;
}

TargetConfig read_relay_target(ConfigTable& in, GatewayConfig& config, const ClaimWriter& claim) {
  refuse_device_keys(in, {"order", "fresh_share"}, "unless it has a [spool]");
  refuse_keys(in, {"keep_order"},
              "does not apply to a gateway without [spool], which cannot hold a record back; set it in each "
              "device's target of type gateway instead");
  refuse_keys(in, {"gather"}, "needs a [spool] in which records can wait; add one, or remove this key");
  const auto writer = claim ? claim(config.appliance.site, in.written("name")) : nullptr;
  Config context;
  context.appliance.site = writer ? writer->text() : config.appliance.site;
  context.appliance.state_dir = config.state_dir;
  TargetConfig target = read_target(in, context);
  if (target.traits().records_per_object > 0)
    in.complain("format", "\"batches\" needs a [spool] in which records can gather; add one, or use another format");
  if (!in.has("window")) target.window = kGatewayWindow;
  if (!in.has("backlog_bytes")) target.backlog.bytes = kGatewayBacklogBytes;
  config.writers.push_back(writer);
  return target;
}

void read_gateway_target(ConfigTable& in, GatewayConfig& config, const ClaimWriter& claim, Findings& findings) {
  refuse_device_keys(in, {"uplinks"}, "where each device decides what to send and when");
  TargetConfig target = config.takes_custody ? read_custody_target(in, config) : read_relay_target(in, config, claim);
  if (target.traits().gateway)
    in.complain("type", "a gateway cannot deliver to another gateway; name the final destination");
  // An archive skips its indexes by their range of spool sequences, and the ranges of devices overlap.
  if (target.type == "file" && in.written("format") == "ndjson")
    findings.warning(target.lines, "format",
                     "at a gateway, an archive searches nearly all its .keys files for each record; move closed "
                     "segments and their .keys files away regularly, or use another format");
  config.targets.push_back(std::move(target));
}

void read_gateway_file(ConfigTable& top, GatewayConfig& config, const ClaimWriter& claim, Findings& findings) {
  config.appliance.site = default_gateway_name();
  config.takes_custody = top.has("spool");
  refuse_device_keys(top, {"source", "uplink"}, "which only passes on what devices send");
  top.section("appliance", false, [&](ConfigTable& in) { read_gateway_appliance(in, config); });
  if (config.takes_custody) read_gateway_spool(top, config, findings);
  top.section("gateway", true, [&](ConfigTable& in) { read_gateway_section(in, config); });
  if (config.fleet.file.empty() && !config.nats) config.fleet.file = config.state_dir + "/fleet.db";
  if (config.parts.directory.empty()) config.parts.directory = config.state_dir + "/parts";
  config.control.socket.clear();
  top.section("control", false, [&](ConfigTable& in) { read_control(in, config.control); });
  top.section("web", false, [&](ConfigTable& in) { read_web(in, config.web); });
  read_feature_sections(top, config);
  top.each("target", [&](ConfigTable& in) { read_gateway_target(in, config, claim, findings); });
  top.each("route", [&](ConfigTable& in) {
    refuse_device_keys(in, {"priority", "identity"}, "because the device's routes decide it");
    refuse_device_keys(in, {"sources"}, "because it has no [[source]]");
    if (!config.takes_custody) refuse_device_keys(in, {"expire_after"}, "unless it has a [spool]");
    config.routes.push_back(read_route(in));
    if (config.routes.back().ignore && !config.takes_custody)
      in.complain("ignore", "needs a gateway with a [spool]; add one, or ignore the subject in each device's routes");
  });
}

LoadedGatewayConfig load_gateway_settings(const ConfigText& file, const std::string& path) {
  LoadedGatewayConfig loaded = parse_gateway_config(file.text, file.directory);
  GatewayConfig& config = loaded.config;
  if (config.takes_custody && config.control.socket.empty()) config.control.socket = default_gateway_socket(path);
  if (config.takes_custody && loaded.ok()) fit_limits_to_disk(config);
  return loaded;
}

}  // namespace

std::shared_ptr<const WriterName> claim_writer_name(const std::string& site, const std::string& target) {
  return std::make_shared<const WriterName>(site, target);
}

LoadedGatewayConfig parse_gateway_config(std::string_view text, const std::string& directory,
                                         const ClaimWriter& claim) {
  if (text.size() > kMaxConfigBytes) return LoadedGatewayConfig::failed(1, kConfigTooLarge);
  LoadedGatewayConfig loaded;
  loaded.config.state_dir = default_gateway_state_dir(directory);
  Findings findings;
  bool is_of_device = false;
  const auto read = [&](ConfigTable& top) {
    const auto& keys = top.lines().keys;
    is_of_device = !keys.contains("gateway") && (keys.contains("spool") || keys.contains("source"));
    read_gateway_file(top, loaded.config, claim, findings);
    loaded.config.paths.assign(top.paths().begin(), top.paths().end());
  };
  if (const auto fault = ConfigTable::parse(text, findings, read, directory))
    return LoadedGatewayConfig::failed(fault->line, fault->text);
  if (is_of_device)
    return LoadedGatewayConfig::failed(
        1,
        "is a device's configuration, for `holdfast run`; this command needs a gateway's, "
        "which has a [gateway] section");
  if (loaded.config.nats) check_address(*loaded.config.nats, loaded.config.lines, findings);
  if (loaded.config.listener) check_gateway_listener(*loaded.config.listener, loaded.config, findings);
  check_gateway_rules(loaded.config, findings);
  loaded.set_findings(findings);
  return loaded;
}

LoadedGatewayConfig load_gateway_config(const std::string& path) {
  const auto file = read_config_text(path);
  return file ? load_gateway_settings(*file, path) : LoadedGatewayConfig::failed(1, file.error().text);
}

LoadedConfig common_part(const LoadedGatewayConfig& loaded) {
  const Config& shared = loaded.config;
  return {shared, loaded.errors, loaded.warnings, loaded.errors_left_out};
}

AnyConfig load_gateway_text(const ConfigText& text, const std::string& path) {
  const LoadedGatewayConfig loaded = load_gateway_settings(text, path);
  const GatewayConfig& config = loaded.config;
  return {common_part(loaded), std::make_shared<GatewayConfig>(config),
          config.listener ? std::optional(config.listener->address) : std::nullopt, config.lines};
}

std::vector<ConfiguredPath> read_gateway_paths(const ConfigText& text) {
  return parse_gateway_config(text.text, text.directory, {}).config.paths;
}

std::string custody_directory(const GatewayConfig& config) {
  return std::filesystem::path(config.state_dir) / "custody";
}

std::string default_gateway_socket(const std::string& config_file) {
  // The file itself may be a link that is replaced while the gateway runs.
  std::error_code ignored;
  const std::filesystem::path absolute = std::filesystem::absolute(config_file, ignored);
  const std::string file = std::filesystem::weakly_canonical(absolute.parent_path(), ignored) / absolute.filename();
  if (!file.starts_with("/etc/") && !file.starts_with("/usr/")) return file + ".sock";
  if (file == "/etc/holdfast/gateway.toml") return "/run/holdfast-gateway/control.sock";
  return fmt::format("/run/holdfast-gateway/control-{:.16}.sock", to_hex(short_digest(as_bytes(file))));
}

}  // namespace holdfast
