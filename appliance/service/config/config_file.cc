#include "appliance/service/config/config_file.h"

#include <fcntl.h>
#include <sys/stat.h>
#include <unistd.h>

#include <algorithm>
#include <cerrno>
#include <cstring>
#include <filesystem>

#include "appliance/intake/sources/registry.h"
#include "appliance/intake/state/source_ids.h"
#include "appliance/service/config/any_config.h"
#include "appliance/service/config/config_rules.h"
#include "appliance/service/config/config_sections.h"
#include "appliance/service/config/disk_limits.h"
#include "appliance/service/config/drop_rules.h"
#include "appliance/service/config/feature_registry.h"
#include "appliance/service/config/installation.h"
#include "appliance/service/config/target_state_file.h"
#include "forwarder/encoding/hex_escape.h"
#include "forwarder/reading/source_time.h"
#include "forwarder/settings/environment.h"
#include "forwarder/settings/login_files.h"
#include "forwarder/settings/quantity.h"
#include "forwarder/targets/registry.h"
#include "spool/base/ascii.h"
#include "spool/fs/posix_file.h"

namespace holdfast {
namespace {

using namespace std::chrono_literals;

constexpr Nanoseconds kYear = std::chrono::hours(24 * 365);
constexpr std::size_t kMaxName = 64;         // fits a line of status
constexpr std::size_t kMaxSocketPath = 107;  // sockaddr_un

const char* name_rule(std::string_view value) {
  const bool right = !value.empty() && value.size() <= kMaxName && is_alphanumeric_or(value, "-_.");
  return right ? nullptr : "must be 1 to 64 letters, digits, '-', '_' or '.'";
}

const char* credential_rule(std::string_view value) {
  return name_rule(value) == nullptr && value != "." && value != ".."
             ? nullptr
             : "must be the name of a systemd credential, like \"spool.key\", not a path";
}

const char* priority_rule(std::string_view value) {
  return priority_from_text(value)
             ? nullptr
             : "is not a priority; use deferred, low, none, normal, high, urgent, immediate or flash";
}

void read_evict(ConfigTable& in, std::vector<Priority>& evict) {
  ConfigTable::Texts names;
  in.texts("evict", names, priority_rule, nullptr);
  for (const std::string& name : names) {
    const auto priority = priority_from_text(name);
    if (priority && std::ranges::count(evict, *priority) == 0) evict.push_back(*priority);
  }
}

void read_appliance(ConfigTable& in, Config& config) {
  ApplianceConfig& appliance = config.appliance;
  appliance.lines = in.lines();
  read_installation(in, appliance, site_rule);
  read_logging(in, appliance);
  in.flag("trust_clock", appliance.trust_clock);
  in.duration("clock_wait", appliance.clock_wait, Nanoseconds(0), std::chrono::hours(24));
  config.spool.site = appliance.site;
}

// Of a source, or of a route in its place; `identity` is the default.
IdentityRule read_identity(ConfigTable& in, IdentityRule identity) {
  if (in.inner("identity", [&](ConfigTable& table) { table.field_path("payload_field", identity.field); })) {
    identity.strategy = Strategy::payload_field;
  } else {
    in.choice<Strategy>("identity", identity.strategy,
                        {{"stream_sequence", Strategy::stream_sequence},
                         {"message_id", Strategy::message_id},
                         {"payload_field", Strategy::payload_field},
                         {"payload_hash", Strategy::payload_hash}});
    if (identity.strategy == Strategy::payload_field)
      in.complain("identity", "names no field; must be like { payload_field = \"order.id\" }");
  }
  in.choice<MessageIdScope>(
      "message_id_scope", identity.scope,
      {{"global", MessageIdScope::global}, {"site", MessageIdScope::site}, {"stream", MessageIdScope::stream}});
  if (in.has("message_id_scope") && identity.strategy != Strategy::message_id)
    in.complain("message_id_scope", "requires identity = \"message_id\"", "identity");
  return identity;
}

// Null, and an error, if the type is missing or unknown.
template <typename Type>
const Type* read_type(ConfigTable& in, std::span<const Type> types, std::string_view missing_feature) {
  if (!missing_feature.empty()) {
    in.complain("type", missing_feature_text(missing_feature));
    return nullptr;
  }
  std::vector<std::string_view> names(types.size());
  std::ranges::transform(types, names.begin(), &Type::name);
  const auto index = in.required_choice("type", names);
  return index ? &types[*index] : nullptr;
}

// Without a type, its keys cannot be checked. They are skipped, and `read` builds a placeholder from an empty table.
void read_type_keys(ConfigTable& in, bool has_type, const ConfigTable::Read& read) {
  if (has_type) return read(in);
  for (const auto& [key, line] : in.lines().keys) in.has(key);
  Findings ignored;
  ConfigTable::parse("", ignored, read);
}

SourceConfig read_source(ConfigTable& in, const Config& config) {
  SourceConfig source;
  source.lines = in.lines();
  in.required_text("name", source.name, name_rule);
  source.id = source.name;
  const SourceType* const named = read_type(in, source_types(), missing_feature_of_source(in.written("type")));
  const SourceType& type = named != nullptr ? *named : source_types().front();
  source.type = &type;
  read_type_keys(in, named != nullptr, [&](ConfigTable& keys) {
    std::unique_ptr<SourceFactory> factory = type.parse(keys, source);
    factory->set_context({config.appliance.site, config.appliance.state_dir, config.spool.limits.max_record_bytes,
                          source.id, false, config.spool.ledger_window, config.spool.limits.max_bytes,
                          config.spool.limits.max_records, !config.spool.evict.empty()});
    source.factory = std::move(factory);
  });
  const bool listens = source.listen.has_value();  // so its messages have no stream position
  source.identity = read_identity(in, listens ? IdentityRule{Strategy::request} : type.default_identity);
  in.count("batch", source.batch, 1, kLargestSourceBatch);
  in.choice<OnConflict>("on_conflict", source.on_conflict,
                        {{"quarantine", OnConflict::quarantine}, {"forward", OnConflict::forward}});
  in.choice<OnDuplicate>("on_duplicate", source.on_duplicate,
                         {{"skip", OnDuplicate::skip}, {"quarantine", OnDuplicate::quarantine}});
  if (auto time = source.is_from_hub() ? nullptr : SourceTime::read(in)) source.time = std::move(time);
  in.flag("ignore_query", source.ignores_query);
  in.duration("expect_every", source.expect_every, std::chrono::seconds(1), std::chrono::days(365));
  source.unset_variable = in.unset_variable();
  return source;
}

UplinkConfig read_named_uplink(ConfigTable& in) {
  UplinkConfig uplink = read_uplink(in);
  in.required_text("name", uplink.name, name_rule);
  return uplink;
}

void read_device_and_sources(ConfigTable& top, Config& config) {
  top.section("appliance", true, [&](ConfigTable& in) { read_appliance(in, config); });
  top.section("spool", true, [&](ConfigTable& in) { read_spool(in, config); });
  top.section("control", false, [&](ConfigTable& in) { read_control(in, config.control); });
  top.section("web", false, [&](ConfigTable& in) { read_web(in, config.web); });
  top.each("source", [&](ConfigTable& in) { config.sources.push_back(read_source(in, config)); });
}

void read_delivery_tables(ConfigTable& top, Config& config) {
  top.each("uplink", [&](ConfigTable& in) { config.uplinks.push_back(read_named_uplink(in)); });
  top.each("target", [&](ConfigTable& in) { config.targets.push_back(read_target(in, config)); });
  top.each("route", [&](ConfigTable& in) {
    config.routes.push_back(read_route(in));
    // Its messages would take a later route, and a record keeps its route.
    const std::vector<std::string>& named = config.routes.back().sources;
    const bool is_for_any = named.empty() || std::ranges::any_of(named, mentions_variable);
    for (SourceConfig& source : config.sources) {
      if (source.unset_variable.empty() && (is_for_any || std::ranges::count(named, source.name) > 0))
        source.unset_variable = in.unset_variable();
    }
  });
  read_feature_sections(top, config);
}

// `file` holds the text; it may be empty.
LoadedConfig parse_device_config(std::string_view text, const std::string& directory, const std::string& file) {
  if (text.size() > kMaxConfigBytes) return LoadedConfig::failed(1, kConfigTooLarge);
  LoadedConfig loaded;
  Findings findings;
  std::optional<int> gateway_line;
  const auto read = [&](ConfigTable& top) {
    if (top.lines().keys.contains("gateway")) gateway_line = top.lines().of("gateway");
    read_device_and_sources(top, loaded.config);
    // The checks of sources and targets compare client ids, which are made from these.
    if (!file.empty() && findings.errors().empty())
      assign_source_ids(loaded.config.appliance.state_dir, loaded.config.sources);
    read_delivery_tables(top, loaded.config);
    loaded.config.paths.assign(top.paths().begin(), top.paths().end());
  };
  if (const auto fault = ConfigTable::parse(text, findings, read, directory))
    return LoadedConfig::failed(fault->line, fault->text);
  if (gateway_line)
    return LoadedConfig::failed(*gateway_line,
                                "[gateway] makes this a gateway's configuration, but this command needs a device's; "
                                "start a gateway with `holdfast gateway --config FILE`");
  check_rules(loaded.config, findings);
  check_drop_directories(loaded.config, {directory, file, loaded.config.paths}, findings);
  loaded.set_findings(findings);
  return loaded;
}

}  // namespace

const char* site_rule(std::string_view value) {
  const bool right = is_printable_word(value, kMaxName, "/");  // it is in names of files
  return right ? nullptr : "must be 1 to 64 printable ASCII characters without a space or '/', like \"truck-07\"";
}

void read_logging(ConfigTable& in, ApplianceConfig& appliance) {
  in.choice<LogLevel>("log_level", appliance.log_level,
                      {{"debug", LogLevel::debug},
                       {"info", LogLevel::info},
                       {"warning", LogLevel::warning},
                       {"error", LogLevel::error}});
  in.choice<LogFormat>("log_format", appliance.log_format,
                       {{"auto", LogFormat::automatic}, {"text", LogFormat::text}, {"json", LogFormat::json}});
}

void read_spool(ConfigTable& in, Config& config) {
  SpoolOptions& spool = config.spool;
  config.spool_lines = in.lines();
  in.text("key_file", config.key.file, path_rule);
  in.text("credential", config.key.credential, credential_rule);
  if (!in.has("key_file") && !in.has("credential"))
    in.complain("key_file", "is missing; set it to a file from `holdfast keygen`, or set credential");
  if (in.has("key_file") && in.has("credential"))
    in.complain("credential", "conflicts with key_file; keep one of them", "key_file");

  in.bytes("journal_bytes", spool.journal_bytes, kSmallestJournal, 4 * kGiB);
  spool.journal_bytes -= spool.journal_bytes % (16 * kKiB);  // four segments of whole 4 KiB blocks
  const std::uint64_t least_journal = in.has("journal_bytes") ? spool.journal_bytes : kSmallestJournal;
  in.bytes("max_bytes", spool.limits.max_bytes, std::max(kSmallestSpool, least_journal + kSpaceBesideJournal),
           1024 * kTiB,
           "it includes journal_bytes and at least 16 MiB for records");
  in.count("max_records", spool.limits.max_records, 1, 1'000'000'000);
  in.bytes("max_record_bytes", spool.limits.max_record_bytes, kKiB, 128 * kMiB);
  in.bytes("min_free_bytes", spool.limits.min_free_bytes, 0, 1024 * kTiB);
  in.percent("min_free_inodes", spool.limits.min_free_inodes_percent);
  in.bytes("quarantine_max_bytes", spool.limits.quarantine_max_bytes, kMiB, 1024 * kTiB);
  in.duration("linger", spool.linger, 0ns, 1h);
  if (in.has("linger")) spool.pack_wait = 0ns;
  in.flag("pack", spool.pack);
  in.choice<SyncMode>("sync", spool.sync, {{"auto", SyncMode::automatic}, {"files", SyncMode::files}});
  read_evict(in, spool.evict);
  in.flag("allow_unsafe_fs", spool.allow_unsafe_fs);
  in.duration("keep_delivered", spool.keep_delivered, 0ns, 10 * kYear);
  in.duration("ledger_window", spool.ledger_window, 1s, 10 * kYear);
  if (!equal_ignoring_case(in.written("requeue_every"), "never"))
    in.duration("requeue_every", config.requeue_every, 1s, 10 * kYear);
  in.count("ledger_max", spool.ledger_max, 1000, 1'000'000'000);
  scale_defaults(spool, explicit_limits(config), {});
}

void read_control(ConfigTable& in, ControlConfig& control) {
  control.lines = in.lines();
  if (!in.text("socket", control.socket, path_rule)) return;
  if (control.socket.ends_with('/')) in.complain("socket", "must name a file, not a directory");
  if (control.socket.size() > kMaxSocketPath)
    in.complain("socket", "is " + std::to_string(control.socket.size()) +
                              " bytes long as an absolute path, but a socket's path can have at most 107 bytes; choose "
                              "a shorter one");
}

TargetConfig read_target(ConfigTable& in, const Config& config) {
  TargetConfig target;
  target.lines = in.lines();
  in.required_text("name", target.name, name_rule);
  const TargetType* const named = read_type(in, target_types(), missing_feature_of_target(in.written("type")));
  const TargetType& type = named != nullptr ? *named : target_types().front();
  target.type = type.name;
  in.flag("required", target.required);
  in.flag("allow_discard", target.allow_discard);
  in.flag("ignores_repeats", target.ignores_repeats);
  in.count("window", target.window, 1, 65536);
  in.bytes("window_bytes", target.window_bytes, 64 * kKiB, kGiB);
  in.texts("uplinks", target.uplinks, name_rule, "is empty; list an uplink, or remove the key to send without limits");
  if (!target.uplinks.empty()) target.order = Drain::priority;
  in.share("fresh_share", target.fresh_share);
  in.choice<Drain>("order", target.order, {{"fifo", Drain::fifo}, {"priority", Drain::priority}});
  in.flag("keep_order", target.keep_order);
  in.duration("gather", target.gather, Nanoseconds(0), std::chrono::days(7));
  in.count("backlog_records", target.backlog.records, 0, 65536);
  in.bytes("backlog_bytes", target.backlog.bytes, 0, 16 * kGiB);
  for (const char* key : {"backlog_records", "backlog_bytes"}) {
    if (target.required && in.has(key)) in.complain(key, "applies only with required = false");
  }
  std::vector<const SourceTraits*> sources;
  for (const SourceConfig& source : config.sources) sources.push_back(&source);
  target.takes_messages =
      !target.name.empty() && std::ranges::count(config.sources, target.name, &SourceConfig::gateway_target) > 0;
  const TargetContext context{config.appliance.site, target.name, sources,
                              target_state_file(config.appliance.state_dir, target.name)};
  read_type_keys(in, named != nullptr, [&](ConfigTable& keys) {
    target.factory = type.parse(keys, context);
    target.login_files = login_files_among(keys.paths());
  });
  if (!in.has("window")) target.window = target.traits().defaults.window;
  // An alarm must not wait behind a paced backlog.
  if (!in.has("order") && target.traits().paces_backlog) target.order = Drain::priority;
  if (!in.has("gather")) target.gather = target.traits().defaults.gather;
  if (!in.has("ignores_repeats")) target.ignores_repeats = target.traits().ignores_repeats;
  if (in.has("ignores_repeats") && target.traits().gateway)
    in.complain("ignores_repeats", "does not apply to a gateway; set it on the hub's targets", "type");
  // Several bundles must be in flight, each large enough to compress well. 5,120 readings fill 1 Mbit/s at a round trip
  // of 600 ms. An uplink may charge for those that are sent again after a cut.
  if (target.traits().gateway && !in.has("window")) target.window = target.uplinks.empty() ? 5120 : 4096;
  if (!target.uplinks.empty() && !target.traits().uses_network)
    in.complain("uplinks", "does not apply, because this type of target does not use the network; remove it", "type");
  target.unset_variable = in.unset_variable();
  return target;
}

RouteConfig read_route(ConfigTable& in) {
  RouteConfig route;
  route.lines = in.lines();
  if (!in.has("subjects")) in.complain("subjects", "is missing; list the subjects to match, or \">\" for all");
  in.texts("subjects", route.subjects, pattern_rule, "is empty; add an entry");
  in.texts("sources", route.sources, name_rule, "is empty; list a source, or remove the key to match all");
  in.flag("ignore", route.ignore);
  for (const char* key : {"targets", "priority", "expire_after", "identity"}) {
    if (route.ignore && in.has(key))
      in.complain(key, "conflicts with ignore = true, which stores nothing; keep one of them", "ignore");
  }
  if (!route.ignore && !in.has("targets")) in.complain("targets", "is missing; list the targets to deliver to");
  in.texts("targets", route.targets, name_rule, "is empty; add an entry");
  std::string word = "normal";
  in.choice<std::string>("priority", word,
                         {{"flash", "flash"},
                          {"immediate", "immediate"},
                          {"urgent", "urgent"},
                          {"high", "high"},
                          {"normal", "normal"},
                          {"none", "none"},
                          {"low", "low"},
                          {"deferred", "deferred"}});
  route.priority = priority_from_text(word).value_or(kNormalPriority);
  if (!equal_ignoring_case(in.written("expire_after"), "never"))
    in.duration("expire_after", route.expire_after, 1s, 10 * kYear);
  IdentityRule identity = read_identity(in, {});
  if (in.has("identity")) route.identity = std::move(identity);
  return route;
}

Result<ConfigText> read_config_text(const std::string& path) {
  const auto unusable = [](std::string why) { return Error{ErrorKind::invalid, std::move(why)}; };
  const Descriptor file(::open(path.c_str(), O_RDONLY | O_CLOEXEC | O_NONBLOCK));
  if (!file) return unusable(std::string("cannot be read: ") + std::strerror(errno));
  struct stat facts {};
  if (::fstat(file.get(), &facts) != 0 || !S_ISREG(facts.st_mode)) return unusable("is not a regular file");
  std::string text(kMaxConfigBytes + 1, '\0');
  std::size_t filled = 0;
  ssize_t got = 0;
  while (filled < text.size() && (got = ::read(file.get(), text.data() + filled, text.size() - filled)) > 0)
    filled += static_cast<std::size_t>(got);
  if (got < 0) return unusable(std::string("cannot be read: ") + std::strerror(errno));
  text.resize(filled);
  // Every way of naming the directory gives the same paths. A link to the file itself is not followed.
  std::error_code error;
  const auto directory = std::filesystem::canonical(std::filesystem::absolute(path, error).parent_path(), error);
  if (error) return unusable("its directory cannot be resolved: " + error.message());
  return ConfigText{std::move(text), directory.string()};
}

LoadedConfig parse_config(std::string_view text, const std::string& directory) {
  LoadedConfig loaded = parse_device_config(text, directory, "");
  check_drop_links(loaded);
  return loaded;
}

Config read_device_keys(const ConfigText& file) {
  return parse_device_config(file.text, file.directory, "").config;
}

LoadedConfig load_config(const std::string& path) {
  const auto file = read_config_text(path);
  return file ? load_device_text(*file, path) : LoadedConfig::failed(1, file.error().text);
}

LoadedConfig load_device_text(const ConfigText& file, const std::string& path) {
  const std::filesystem::path absolute = file.directory / std::filesystem::path(path).filename();
  LoadedConfig loaded = parse_device_config(file.text, file.directory, absolute.string());
  if (loaded.ok()) fit_limits_to_disk(loaded.config);
  return loaded;
}

}  // namespace holdfast
