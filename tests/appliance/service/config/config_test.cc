#include <gtest/gtest.h>

#include <filesystem>
#include <fstream>

#include "appliance/service/config/config_file.h"
#include "appliance/service/config/config_rules.h"
#include "appliance/intake/sources/nats/nats_source_factory.h"
#include "forwarder/targets/file/file_factory.h"
#include "forwarder/targets/nats/nats_factory.h"
#include "spool/record/subject.h"
#include "tests/appliance/service/config/factory_of.h"

namespace holdfast {
namespace {

using namespace std::chrono_literals;

// Every line of it is one that a case below replaces, or adds to.
const std::string kGood = R"([appliance]
site = "truck-07"

[spool]
key_file = "/etc/holdfast/spool.key"

[[source]]
name = "local"
type = "nats"
url = "nats://127.0.0.1:4222"
stream = "TELEMETRY"
consumer = "holdfast"
subjects = ["telemetry.>"]
identity = "stream_sequence"

[[target]]
name = "hub"
type = "nats"
url = "nats://hub.example:4222"

[[target]]
name = "shelf"
type = "file"
directory = "/media/shelf"
required = false

[[route]]
subjects = ["telemetry.>"]
targets = ["hub", "shelf"]
priority = "normal"

[control]
socket = "/run/holdfast/control.sock"
)";

std::string replaced(std::string text, const std::string& from, const std::string& to) {
  const std::size_t place = text.find(from);
  EXPECT_NE(place, std::string::npos) << from;
  if (place != std::string::npos) text.replace(place, from.size(), to);
  return text;
}

std::string all_errors(const LoadedConfig& loaded) {
  std::string text;
  for (const Finding& finding : loaded.errors) text += finding_text("h.toml", finding) + '\n';
  return text;
}

std::string all_warnings(const LoadedConfig& loaded) {
  std::string text;
  for (const Finding& finding : loaded.warnings) text += finding_text("h.toml", finding) + '\n';
  return text;
}

TEST(Config, TheGoodFile_IsReadWhole) {
  const LoadedConfig loaded = parse_config(kGood);
  ASSERT_TRUE(loaded.ok()) << all_errors(loaded);
  EXPECT_TRUE(loaded.warnings.empty()) << all_warnings(loaded);
  const Config& config = loaded.config;
  EXPECT_EQ(config.appliance.site, "truck-07");
  EXPECT_EQ(config.spool.site, "truck-07");
  EXPECT_EQ(config.key.file, "/etc/holdfast/spool.key");
  ASSERT_EQ(config.sources.size(), 1u);
  EXPECT_EQ(config.sources[0].subjects, std::vector<std::string>{"telemetry.>"});
  EXPECT_EQ(config.sources[0].lines.line, 7);
  ASSERT_EQ(config.targets.size(), 2u);
  EXPECT_EQ(factory_of<FileTargetFactory>(config.targets[1]).directory(), "/media/shelf");
  EXPECT_FALSE(config.targets[1].required);
  ASSERT_EQ(config.routes.size(), 1u);
  EXPECT_EQ(config.routes[0].priority, kNormalPriority);
}

TEST(Config, Defaults_AreTheDocumentedOnes) {
  const Config config = parse_config(kGood).config;
  EXPECT_EQ(config.appliance.state_dir, "/var/lib/holdfast");
  EXPECT_EQ(spool_directory(config), "/var/lib/holdfast/spool");
  EXPECT_EQ(config.appliance.log_level, LogLevel::info);
  EXPECT_EQ(config.spool.limits.max_bytes, 10ull << 30);
  EXPECT_EQ(config.spool.limits.max_records, 100'000'000u);
  EXPECT_EQ(config.spool.limits.min_free_bytes, 256ull << 20);
  EXPECT_EQ(config.spool.limits.min_free_inodes_percent, 1.0);
  EXPECT_EQ(config.spool.limits.quarantine_max_bytes, 1ull << 30);
  EXPECT_EQ(config.spool.linger, 1s);
  EXPECT_EQ(config.spool.journal_bytes, 64ull << 20);
  EXPECT_EQ(config.spool.sync, SyncMode::automatic);
  EXPECT_FALSE(config.spool.allow_unsafe_fs);
  EXPECT_EQ(config.spool.ledger_window, 168h);
  EXPECT_EQ(config.sources[0].batch, 256u);
  EXPECT_EQ(config.sources[0].identity.strategy, Strategy::stream_sequence);
  EXPECT_EQ(config.targets[0].window, 1024u);
  EXPECT_EQ(config.targets[0].window_bytes, 16u << 20);
  EXPECT_EQ(config.targets[0].backlog.records, 8192u);
  EXPECT_EQ(config.targets[0].backlog.bytes, 64u << 20);
  EXPECT_TRUE(config.targets[0].required);
  EXPECT_EQ(config.targets[0].order, Drain::fifo);
  EXPECT_EQ(config.control.socket, "/run/holdfast/control.sock");
}

TEST(Config, EveryKeyThatIsWritten_IsUsed) {
  std::string text =
      replaced(kGood, "site = \"truck-07\"",
               "site = \"truck-07\"\nstate_dir = \"/data\"\nlog_level = \"debug\"\nlog_format = \"json\"");
  text = replaced(
      text, "key_file = \"/etc/holdfast/spool.key\"",
      "credential = \"spool.key\"\nmax_bytes = \"20GiB\"\nmax_records = 5_000\nmax_record_bytes = \"8MiB\"\n"
      "min_free_bytes = \"1GiB\"\nmin_free_inodes = \"2.5%\"\nquarantine_max_bytes = \"2GiB\"\nlinger = \"0s\"\n"
      "journal_bytes = \"128MiB\"\nsync = \"files\"\nallow_unsafe_fs = true\nledger_window = \"30d\"\nledger_max = "
      "2_000");
  text = replaced(
      text, "identity = \"stream_sequence\"",
      "identity = \"message_id\"\nmessage_id_scope = \"site\"\nbatch = 64\nack_wait = \"10s\"\ncreds_file = \"/c\"\n"
      "domain = \"edge\"\nconsumer_mode = \"bind\"\ndeliver_policy = \"by_start_time\"\nstart_time = "
      "\"2026-01-31T12:00:00Z\"\nheaders_only = true\nmax_ack_pending = 500\nmax_deliver = 7\nbackoff = [\"1s\", "
      "\"30s\"]\nack = \"confirmed\"\ndead_letter = \"dead.telemetry\"\non_conflict = \"forward\"\non_duplicate = "
      "\"quarantine\"\n"
      "tls_ca = \"/ca\"\ntls_cert = \"/cert\"\ntls_key = \"/key\"");
  text = replaced(text, "url = \"nats://hub.example:4222\"",
                  "url = \"tls://[2001:db8::1]:4222\"\nnkey_file = \"/n\"\nwindow = 10\nwindow_bytes = \"1MiB\"\norder "
                  "= \"priority\"");
  text = replaced(text, "directory = \"/media/shelf\"",
                  "directory = \"/media/shelf\"\nformat = \"raw\"\nbacklog_records = 2_500\nbacklog_bytes = \"1MiB\"");
  text = replaced(text, "priority = \"normal\"", "priority = \"flash\"");
  text = replaced(text, "socket = \"/run/holdfast/control.sock\"", "socket = \"/tmp/c.sock\"");
  const LoadedConfig loaded = parse_config(text);
  ASSERT_TRUE(loaded.ok()) << all_errors(loaded);
  const Config& config = loaded.config;
  EXPECT_EQ(config.appliance.state_dir, "/data");
  EXPECT_EQ(config.appliance.log_level, LogLevel::debug);
  EXPECT_EQ(config.appliance.log_format, LogFormat::json);
  EXPECT_EQ(config.key.credential, "spool.key");
  EXPECT_EQ(config.spool.limits.max_bytes, 20ull << 30);
  EXPECT_EQ(config.spool.limits.max_records, 5000u);
  EXPECT_EQ(config.targets[1].backlog.records, 2500u) << "half of max_records";
  EXPECT_EQ(config.targets[1].backlog.bytes, 1u << 20);
  EXPECT_EQ(config.spool.limits.max_record_bytes, 8u << 20);
  EXPECT_EQ(config.spool.limits.min_free_bytes, 1ull << 30);
  EXPECT_EQ(config.spool.limits.min_free_inodes_percent, 2.5);
  EXPECT_EQ(config.spool.limits.quarantine_max_bytes, 2ull << 30);
  EXPECT_EQ(config.spool.linger, 0s);
  EXPECT_EQ(config.spool.journal_bytes, 128ull << 20);
  EXPECT_EQ(config.spool.sync, SyncMode::files);
  EXPECT_TRUE(config.spool.allow_unsafe_fs);
  EXPECT_EQ(config.spool.ledger_window, 720h);
  EXPECT_EQ(config.spool.ledger_max, 2000u);
  EXPECT_EQ(config.sources[0].identity.strategy, Strategy::message_id);
  EXPECT_EQ(config.sources[0].identity.scope, MessageIdScope::site);
  EXPECT_EQ(config.sources[0].batch, 64u);
  const auto factory = factory_of<NatsSourceFactory>(config.sources[0]);
  const NatsSourceOptions& source = factory.options();
  EXPECT_EQ(source.consumer.ack_wait, 10s);
  EXPECT_EQ(source.domain, "edge");
  EXPECT_TRUE(source.bind_only);
  EXPECT_EQ(source.consumer.deliver_policy, "by_start_time");
  EXPECT_EQ(source.consumer.start_time, "2026-01-31T12:00:00Z");
  EXPECT_TRUE(source.consumer.headers_only);
  EXPECT_EQ(source.consumer.max_ack_pending, 500);
  EXPECT_TRUE(source.consumer.is_max_ack_pending_set);
  EXPECT_EQ(source.consumer.max_deliver, 7);
  EXPECT_EQ(source.consumer.backoff, (std::vector<Nanoseconds>{1s, 30s}));
  EXPECT_TRUE(source.confirmed);
  EXPECT_EQ(factory.dead_letter(), "dead.telemetry");
  EXPECT_EQ(config.sources[0].on_conflict, OnConflict::forward);
  EXPECT_EQ(config.sources[0].on_duplicate, OnDuplicate::quarantine);
  EXPECT_EQ(source.nats.creds_file, "/c");
  EXPECT_EQ(source.nats.tls_ca, "/ca");
  EXPECT_EQ(source.nats.tls_cert, "/cert");
  EXPECT_EQ(source.nats.tls_key, "/key");
  const auto hub = factory_of<NatsTargetFactory>(config.targets[0]);
  EXPECT_EQ(hub.options().nats.url, "tls://[2001:db8::1]:4222");
  EXPECT_EQ(hub.options().nats.nkey_file, "/n");
  EXPECT_EQ(config.targets[0].window, 10u);
  EXPECT_EQ(config.targets[0].window_bytes, 1u << 20);
  EXPECT_EQ(config.targets[0].order, Drain::priority);
  EXPECT_EQ(factory_of<FileTargetFactory>(config.targets[1]).options().format, FileFormat::raw);
  EXPECT_EQ(config.routes[0].priority, 0);
  EXPECT_EQ(config.control.socket, "/tmp/c.sock");
}

TEST(Config, IdentityOfThePayload_IsRead) {
  LoadedConfig loaded = parse_config(replaced(kGood, "identity = \"stream_sequence\"", "identity = \"payload_hash\""));
  ASSERT_TRUE(loaded.ok()) << all_errors(loaded);
  EXPECT_EQ(loaded.config.sources[0].identity.strategy, Strategy::payload_hash);
  for (const char* written :
       {"identity = { payload_field = 'order\\.no.id' }", "identity.payload_field = 'order\\.no.id'",
        "[source.identity]\npayload_field = 'order\\.no.id'"}) {
    loaded = parse_config(replaced(kGood, "identity = \"stream_sequence\"", written));
    ASSERT_TRUE(loaded.ok()) << all_errors(loaded);
    EXPECT_EQ(loaded.config.sources[0].identity.strategy, Strategy::payload_field);
    EXPECT_EQ(loaded.config.sources[0].identity.field.text, "order\\.no.id");
    EXPECT_EQ(loaded.config.sources[0].identity.field.keys, (std::vector<std::string>{"order.no", "id"}));
  }
}

TEST(Config, ARoute_HasAnIdentityOfItsOwnOrNone) {
  EXPECT_EQ(parse_config(kGood).config.routes[0].identity, std::nullopt);
  LoadedConfig loaded = parse_config(replaced(kGood, "priority = \"normal\"", "identity = \"stream_sequence\""));
  ASSERT_TRUE(loaded.ok()) << all_errors(loaded);
  EXPECT_EQ(loaded.config.routes[0].identity, IdentityRule());
  loaded = parse_config(
      replaced(kGood, "priority = \"normal\"", "identity = \"message_id\"\nmessage_id_scope = \"stream\""));
  ASSERT_TRUE(loaded.ok()) << all_errors(loaded);
  EXPECT_EQ(loaded.config.routes[0].identity, (IdentityRule{Strategy::message_id, MessageIdScope::stream}));
  loaded = parse_config(replaced(kGood, "priority = \"normal\"", "identity = { payload_field = \"id\" }"));
  ASSERT_TRUE(loaded.ok()) << all_errors(loaded);
  EXPECT_EQ(loaded.config.routes[0].identity->field.text, "id");
}

// One change of the good file, and what must be said of it: all of it, so that nothing else is said either.
struct BadFile {
  const char* name;
  const char* from;
  const char* to;
  const char* said;
};

constexpr const char* kSiteLine = "site = \"truck-07\"";
constexpr const char* kKeyLine = "key_file = \"/etc/holdfast/spool.key\"";

const BadFile kBadFiles[] = {
    {"UnknownTable", "[control]", "[controls]",
     "h.toml:32: controls: unknown key in this file; did you mean `control`?\n"},
    {"UnknownKey", kSiteLine, "site = \"truck-07\"\nsiet = 1",
     "h.toml:3: appliance.siet: unknown key in [appliance]; did you mean `site`?\n"},
    {"KeyAtTheTop", "[appliance]", "verbose = true\n[appliance]",
     "h.toml:1: verbose: unknown key in this file; valid keys: appliance, control, expect, notify, route, source, "
     "spool, target, uplink, web\n"},
    {"KeyOfAnotherType", "directory = \"/media/shelf\"", "directory = \"/media/shelf\"\nurl = \"nats://h\"",
     "h.toml:25: target.url: unknown key in [target]; valid keys: allow_discard, backlog_bytes, backlog_records, "
     "batch, compression, directory, format, fresh_share, gather, "
     "group, ignores_repeats, keep_case, keep_file_names, keep_order, keep_origin, keep_query, layout, mode, name, "
     "on_existing, order, required, rotate_after, rotate_bytes, type, "
     "uplinks, window, window_bytes\n"},
    {"NoSite", kSiteLine, "", "h.toml:1: appliance.site: is missing; it has no default\n"},
    {"EmptySite", kSiteLine, "site = \"\"",
     "h.toml:2: appliance.site: must be 1 to 64 printable ASCII characters without a space or '/', like "
     "\"truck-07\"\n"},
    {"SiteWithSpace", kSiteLine, "site = \"truck 7\"",
     "h.toml:2: appliance.site: must be 1 to 64 printable ASCII characters without a space or '/', like "
     "\"truck-07\"\n"},
    {"SiteIsNumber", kSiteLine, "site = 7",
     "h.toml:2: appliance.site: is an integer; must be a string, so put it in quotes\n"},
    {"LogLevel", kSiteLine, "site = \"a\"\nlog_level = \"loud\"",
     "h.toml:3: appliance.log_level: \"loud\" is invalid; must be one of \"debug\", \"info\", \"warning\", "
     "\"error\"\n"},
    {"NoKey", kKeyLine, "",
     "h.toml:4: spool.key_file: is missing; set it to a file from `holdfast keygen`, or set credential\n"},
    {"KeyTwice", kKeyLine, "key_file = \"/k\"\ncredential = \"k\"",
     "h.toml:6: spool.credential: conflicts with key_file; keep one of them (key_file: line 5)\n"},
    {"CredentialIsPath", kKeyLine, "credential = \"../k\"",
     "h.toml:5: spool.credential: must be the name of a systemd credential, like \"spool.key\", not a path\n"},
    {"CredentialIsDots", kKeyLine, "credential = \"..\"",
     "h.toml:5: spool.credential: must be the name of a systemd credential, like \"spool.key\", not a path\n"},
    {"SizeWithoutUnit", kKeyLine, "key_file = \"/k\"\nmax_bytes = \"10\"",
     "h.toml:6: spool.max_bytes: must be from 32.0 MiB to 1024 TiB; it includes journal_bytes and at least 16 MiB for "
     "records\n"},
    {"SizeIsNumber", kKeyLine, "key_file = \"/k\"\nmax_bytes = 10",
     "h.toml:6: spool.max_bytes: must be from 32.0 MiB to 1024 TiB; it includes journal_bytes and at least 16 MiB for "
     "records\n"},
    {"SizeThatWraps", kKeyLine, "key_file = \"/k\"\nmax_bytes = \"16777216TiB\"",
     "h.toml:6: spool.max_bytes: \"16777216TiB\" is not a size like \"64MiB\" or \"1.5 GB\"\n"},
    {"SizeTooSmall", kKeyLine, "key_file = \"/k\"\nmax_bytes = \"1KiB\"",
     "h.toml:6: spool.max_bytes: must be from 32.0 MiB to 1024 TiB; it includes journal_bytes and at least 16 MiB for "
     "records\n"},
    {"NoRoomBesideJournal", kKeyLine, "key_file = \"/k\"\nmax_bytes = \"64MiB\"\njournal_bytes = \"64MiB\"",
     "h.toml:6: spool.max_bytes: must be from 80.0 MiB to 1024 TiB; it includes journal_bytes and at least 16 MiB for "
     "records\n"},
    {"JournalTiny", kKeyLine, "key_file = \"/k\"\njournal_bytes = \"16KiB\"",
     "h.toml:6: spool.journal_bytes: must be from 4.0 MiB to 4.0 GiB\n"},
    {"NoRecords", kKeyLine, "key_file = \"/k\"\nmax_records = 0",
     "h.toml:6: spool.max_records: must be from 1 to 1,000,000,000\n"},
    {"NegativeRecords", kKeyLine, "key_file = \"/k\"\nmax_records = -1",
     "h.toml:6: spool.max_records: must be from 1 to 1,000,000,000\n"},
    {"FloatingRecords", kKeyLine, "key_file = \"/k\"\nmax_records = 1.5",
     "h.toml:6: spool.max_records: is a floating-point number; must be an integer\n"},
    {"Inodes", kKeyLine, "key_file = \"/k\"\nmin_free_inodes = \"101%\"",
     "h.toml:6: spool.min_free_inodes: \"101%\" is not a percentage like \"1%\"\n"},
    {"InodesIsNumber", kKeyLine, "key_file = \"/k\"\nmin_free_inodes = 1",
     "h.toml:6: spool.min_free_inodes: 1 is not a percentage like \"1%\"\n"},
    {"LingerTooLong", kKeyLine, "key_file = \"/k\"\nlinger = \"2h\"",
     "h.toml:6: spool.linger: must be from 0 s to 1 h\n"},
    {"Sync", kKeyLine, "key_file = \"/k\"\nsync = \"never\"",
     "h.toml:6: spool.sync: \"never\" is invalid; must be one of \"auto\", \"files\"\n"},
    {"UnsafeIsWord", kKeyLine, "key_file = \"/k\"\nallow_unsafe_fs = \"yes\"",
     "h.toml:6: spool.allow_unsafe_fs: is a string; must be true or false\n"},
    {"NoSourceName", "name = \"local\"", "", "h.toml:7: source.name: is missing; it has no default\n"},
    {"SourceName", "name = \"local\"", "name = \"lo cal\"",
     "h.toml:8: source.name: must be 1 to 64 letters, digits, '-', '_' or '.'\n"},
    {"NoSourceType", "type = \"nats\"", "",
     "h.toml:7: source.type: is missing; must be one of \"nats\", \"http\", \"mqtt\", \"directory\", "
     "\"gateway\"\n"},
    {"SourceType", "type = \"nats\"", "type = \"kafka\"",
     "h.toml:9: source.type: \"kafka\" is invalid; must be one of \"nats\", \"http\", \"mqtt\", \"directory\", "
     "\"gateway\"\n"},
    {"NoUrl", "url = \"nats://127.0.0.1:4222\"", "", "h.toml:7: source.url: is missing; it has no default\n"},
    {"UrlScheme", "url = \"nats://127.0.0.1:4222\"", "url = \"http://127.0.0.1\"",
     "h.toml:10: source.url: has an unsupported scheme; must be like \"nats://host:4222\" or \"tls://host:4222\"\n"},
    {"UrlPort", "url = \"nats://127.0.0.1:4222\"", "url = \"nats://127.0.0.1:70000\"",
     "h.toml:10: source.url: has an invalid port; must be like \"nats://host:4222\" or \"tls://host:4222\"\n"},
    {"UrlNoHost", "url = \"nats://127.0.0.1:4222\"", "url = \"nats://:4222\"",
     "h.toml:10: source.url: has no host; must be like \"nats://host:4222\" or \"tls://host:4222\"\n"},
    {"UrlPath", "url = \"nats://127.0.0.1:4222\"", "url = \"nats://127.0.0.1:4222/x\"",
     "h.toml:10: source.url: has a path; must be like \"nats://host:4222\" or \"tls://host:4222\"\n"},
    {"UrlTwoServersOneBad", "url = \"nats://127.0.0.1:4222\"", "url = \"nats://a:1,http://b:2\"",
     "h.toml:10: source.url: has an unsupported scheme; must be like \"nats://host:4222\" or \"tls://host:4222\"\n"},
    {"NoStream", "stream = \"TELEMETRY\"", "", "h.toml:7: source.stream: is missing; it has no default\n"},
    {"StreamWithDot", "stream = \"TELEMETRY\"", "stream = \"TELE.METRY\"",
     "h.toml:11: source.stream: must be a JetStream name: printable ASCII without spaces, '.', '*', '>', '/' or "
     "'\\'\n"},
    {"EmptyConsumer", "consumer = \"holdfast\"", "consumer = \"\"",
     "h.toml:12: source.consumer: must be a JetStream name: printable ASCII without spaces, '.', '*', '>', '/' or "
     "'\\'\n"},
    {"SubjectsEmpty", "subjects = [\"telemetry.>\"]\nidentity", "subjects = []\nidentity",
     "h.toml:13: source.subjects: is empty; add an entry or remove the key\n"},
    {"SubjectsMixed", "subjects = [\"telemetry.>\"]\nidentity", "subjects = [\"telemetry.>\", 7]\nidentity",
     "h.toml:13: source.subjects: has an integer in it; must be an array of strings\n"},
    {"SubjectBad", "subjects = [\"telemetry.>\"]\nidentity", "subjects = [\"telemetry.>.x\"]\nidentity",
     "h.toml:13: source.subjects: \"telemetry.>.x\" must be a pattern like \"telemetry.>\" ('*': one token; a final "
     "'>': the rest)\n"},
    {"Identity", "identity = \"stream_sequence\"", "identity = \"random\"",
     "h.toml:14: source.identity: \"random\" is invalid; must be one of \"stream_sequence\", \"message_id\", "
     "\"payload_field\", \"payload_hash\"\n"},
    {"FieldBlank", "identity = \"stream_sequence\"", "identity = { payload_field = \" \" }",
     "h.toml:14: source.identity.payload_field: is blank; must name a field, like \"order.id\"\n"},
    {"FieldEmptyKey", "identity = \"stream_sequence\"", "identity = { payload_field = \"a..b\" }",
     "h.toml:14: source.identity.payload_field: has an empty key; dots separate keys, so write \\. for a dot in "
     "a key\n"},
    {"FieldControl", "identity = \"stream_sequence\"", "identity = { payload_field = \"a\\tb\" }",
     "h.toml:14: source.identity.payload_field: contains a control character\n"},
    {"FieldEscape", "identity = \"stream_sequence\"", "identity = { payload_field = 'a\\b' }",
     "h.toml:14: source.identity.payload_field: has an invalid escape; write \\. for a dot in a key and \\\\ for a "
     "backslash\n"},
    {"FieldDeep", "identity = \"stream_sequence\"",
     "identity = { payload_field = \"a.a.a.a.a.a.a.a.a.a.a.a.a.a.a.a.a\" }",
     "h.toml:14: source.identity.payload_field: has more than 16 keys\n"},
    {"FieldIsNumber", "identity = \"stream_sequence\"", "identity = { payload_field = 7 }",
     "h.toml:14: source.identity.payload_field: is an integer; must be a string, so put it in quotes\n"},
    {"FieldMissing", "identity = \"stream_sequence\"", "identity = {}",
     "h.toml:14: source.identity.payload_field: is missing; must name a field, like \"order.id\"\n"},
    {"FieldAndMore", "identity = \"stream_sequence\"", "identity = { payload_field = \"id\", scope = \"site\" }",
     "h.toml:14: source.identity.scope: unknown key in [source.identity]; valid keys: payload_field\n"},
    {"FieldWithoutName", "identity = \"stream_sequence\"", "identity = \"payload_field\"",
     "h.toml:14: source.identity: names no field; must be like { payload_field = \"order.id\" }\n"},
    {"FieldWithScope", "identity = \"stream_sequence\"",
     "identity = { payload_field = \"id\" }\nmessage_id_scope = \"site\"",
     "h.toml:15: source.message_id_scope: requires identity = \"message_id\" (identity: line 14)\n"},
    {"RouteIdentity", "priority = \"normal\"", "identity = \"random\"",
     "h.toml:30: route.identity: \"random\" is invalid; must be one of \"stream_sequence\", \"message_id\", "
     "\"payload_field\", \"payload_hash\"\n"},
    {"RouteField", "priority = \"normal\"", "identity = { payload_field = \"a.\" }",
     "h.toml:30: route.identity.payload_field: has an empty key; dots separate keys, so write \\. for a dot in "
     "a key\n"},
    {"RouteScopeAlone", "priority = \"normal\"", "message_id_scope = \"site\"",
     "h.toml:30: route.message_id_scope: requires identity = \"message_id\"\n"},
    {"ScopeWithoutMessageId", "identity = \"stream_sequence\"", "message_id_scope = \"site\"",
     "h.toml:14: source.message_id_scope: requires identity = \"message_id\"\n"},
    {"BatchZero", "identity = \"stream_sequence\"", "batch = 0", "h.toml:14: source.batch: must be from 1 to 4,096\n"},
    {"AckWait", "identity = \"stream_sequence\"", "ack_wait = \"10ms\"",
     "h.toml:14: source.ack_wait: must be from 1 s to 1 h\n"},
    {"DeadLetterPattern", "identity = \"stream_sequence\"", "dead_letter = \"dlq.>\"",
     "h.toml:14: source.dead_letter: must be a subject without wildcards or a leading '$', like \"dead.telemetry\"\n"},
    {"DeadLetterToTheServer", "identity = \"stream_sequence\"", "dead_letter = \"$JS.API.STREAM.DELETE.TELEMETRY\"",
     "h.toml:14: source.dead_letter: must be a subject without wildcards or a leading '$', like \"dead.telemetry\"\n"},
    {"DeadLetterOfItsOwn", "identity = \"stream_sequence\"", "dead_letter = \"telemetry.dead\"",
     "h.toml:14: source.dead_letter: would loop; choose a subject that the source does not read (subjects: line 13)\n"},
    {"DeliverPolicy", "identity = \"stream_sequence\"", "deliver_policy = \"oldest\"",
     "h.toml:14: source.deliver_policy: \"oldest\" is invalid; must be one of \"all\", \"new\", \"last\", "
     "\"by_start_sequence\", \"by_start_time\"\n"},
    {"StartWithoutPolicy", "identity = \"stream_sequence\"", "start_sequence = 5",
     "h.toml:14: source.start_sequence: requires deliver_policy = \"by_start_sequence\"\n"},
    {"PolicyWithoutStart", "identity = \"stream_sequence\"", "deliver_policy = \"by_start_time\"",
     "h.toml:7: source.start_time: is missing; deliver_policy \"by_start_time\" needs it (deliver_policy: line 14)\n"},
    {"StartTime", "identity = \"stream_sequence\"", "deliver_policy = \"by_start_time\"\nstart_time = \"yesterday\"",
     "h.toml:15: source.start_time: must be a time like \"2026-01-31T12:00:00Z\"\n"},
    {"Backoff", "identity = \"stream_sequence\"", "backoff = [\"1s\", \"10ms\"]",
     "h.toml:14: source.backoff: \"10ms\" must be a duration from 1s to 24h\n"},
    {"BackoffTooLong", "identity = \"stream_sequence\"", "backoff = [\"1s\", \"2s\"]\nmax_deliver = 1",
     "h.toml:14: source.backoff: must have fewer entries than max_deliver (max_deliver: line 15)\n"},
    {"HeadersOnlyWithoutPayload", "identity = \"stream_sequence\"", "identity = \"payload_hash\"\nheaders_only = true",
     "h.toml:15: source.headers_only: omits the payload, which the identity needs (identity: line 14)\n"},
    {"OneStreamOnTwoServers", "[[target]]\nname = \"hub\"",
     "[[source]]\nname = \"far\"\ntype = \"nats\"\nurl = \"nats://far:4222\"\nstream = \"TELEMETRY\"\n[[target]]\nname "
     "= "
     "\"hub\"",
     "h.toml:20: source.stream: \"TELEMETRY\" is also read by source \"local\" from another server or domain, so their "
     "keys could collide; use distinct stream names (source.stream: line 11)\n"},
    {"ConsumerOfTwo", "[[target]]\nname = \"hub\"",
     "[[source]]\nname = \"too\"\ntype = \"nats\"\nurl = \"nats://127.0.0.1:4222\"\nstream = "
     "\"TELEMETRY\"\n[[target]]\n"
     "name = \"hub\"",
     "h.toml:16: source.consumer: \"holdfast\" is also used by source \"local\", so they would split its messages; "
     "give each its own consumer (source.consumer: line 12)\n"},
    {"TwoCredentials", "identity = \"stream_sequence\"", "creds_file = \"/a\"\nnkey_file = \"/b\"",
     "h.toml:15: source.nkey_file: conflicts with creds_file; keep one of them (creds_file: line 14)\n"},
    {"CertWithoutKey", "identity = \"stream_sequence\"", "tls_ca = \"/ca\"\ntls_cert = \"/a\"",
     "h.toml:7: source.tls_key: is missing; set both tls_cert and tls_key (tls_cert: line 15)\n"},
    {"KeyWithoutCert", "identity = \"stream_sequence\"", "tls_ca = \"/ca\"\ntls_key = \"/a\"",
     "h.toml:7: source.tls_cert: is missing; set both tls_cert and tls_key (tls_key: line 15)\n"},
    {"TargetNameTwice", "name = \"shelf\"", "name = \"hub\"",
     "h.toml:22: target.name: \"hub\" is used twice; give each target a unique name (target.name: line 17)\n"
     "h.toml:29: route.targets: \"shelf\" not found; correct the name or add that [[target]]\n"},
    {"TargetType", "type = \"file\"\ndirectory = \"/media/shelf\"", "type = \"smtp\"\nurl = \"nats://h\"",
     "h.toml:23: target.type: \"smtp\" is invalid; must be one of \"nats\", \"file\", \"http\", \"s3\", \"postgres\", "
     "\"mysql\", \"gateway\", \"oracle_nosql\", \"coherence\", \"odbc\", \"oracle\", \"mqtt\"\n"},
    {"NoDirectory", "directory = \"/media/shelf\"", "", "h.toml:21: target.directory: is missing; it has no default\n"},
    {"Format", "directory = \"/media/shelf\"", "directory = \"/media/shelf\"\nformat = \"xml\"",
     "h.toml:25: target.format: \"xml\" is invalid; must be one of \"json\", \"raw\", \"ndjson\", \"batches\"\n"},
    {"Window", "url = \"nats://hub.example:4222\"", "url = \"nats://hub.example:4222\"\nwindow = 0",
     "h.toml:20: target.window: must be from 1 to 65,536\n"},
    {"WindowBytes", "url = \"nats://hub.example:4222\"", "url = \"nats://hub.example:4222\"\nwindow_bytes = \"1B\"",
     "h.toml:20: target.window_bytes: must be from 64.0 KiB to 1.0 GiB\n"},
    {"BacklogOfARequiredTarget", "url = \"nats://hub.example:4222\"",
     "url = \"nats://hub.example:4222\"\nbacklog_records = 10",
     "h.toml:20: target.backlog_records: applies only with required = false\n"},
    {"BacklogRecords", "required = false", "required = false\nbacklog_records = 65537",
     "h.toml:26: target.backlog_records: must be from 0 to 65,536\n"},
    {"BacklogAboveTheSpool", "required = false", "required = false\nbacklog_bytes = \"6GiB\"",
     "h.toml:26: target.backlog_bytes: the total for optional targets must be at most half of (spool.max_bytes - "
     "spool.journal_bytes), or their backlog could pause intake\n"},
    {"BacklogAboveWhatTheJournalLeaves", kKeyLine, "key_file = \"/k\"\nmax_bytes = \"128MiB\"",
     "h.toml:22: target.backlog_bytes: the total for optional targets must be at most half of (spool.max_bytes - "
     "spool.journal_bytes), or their backlog could pause intake\n"},
    {"BacklogRecordsAboveTheSpool", "key_file = \"/etc/holdfast/spool.key\"",
     "key_file = \"/etc/holdfast/spool.key\"\nmax_records = 16000",
     "h.toml:22: target.backlog_records: the total for optional targets must be at most half of spool.max_records, or "
     "their backlog could pause intake\n"},
    {"Order", "url = \"nats://hub.example:4222\"", "url = \"nats://hub.example:4222\"\norder = \"lifo\"",
     "h.toml:20: target.order: \"lifo\" is invalid; must be one of \"fifo\", \"priority\"; did you mean \"fifo\"?\n"},
    {"RequiredIsNumber", "required = false", "required = 0",
     "h.toml:25: target.required: is an integer; must be true or false\n"},
    {"UnknownTarget", "targets = [\"hub\", \"shelf\"]", "targets = [\"hub\", \"self\"]",
     "h.toml:29: route.targets: \"self\" not found; did you mean \"shelf\"?\n"},
    {"TargetTwiceInRoute", "targets = [\"hub\", \"shelf\"]", "targets = [\"hub\", \"hub\"]",
     "h.toml:29: route.targets: \"hub\" is listed twice; remove one\n"},
    {"NoRequiredTarget", "targets = [\"hub\", \"shelf\"]", "targets = [\"shelf\"]",
     "h.toml:29: route.targets: must include a target with required = true (target.required: line 25)\n"},
    {"NoRouteTargets", "targets = [\"hub\", \"shelf\"]", "",
     "h.toml:27: route.targets: is missing; list the targets to deliver to\n"},
    {"NoRouteSubjects", "subjects = [\"telemetry.>\"]\ntargets", "targets",
     "h.toml:27: route.subjects: is missing; list the subjects to match, or \">\" for all\n"},
    {"Priority", "priority = \"normal\"", "priority = \"asap\"",
     "h.toml:30: route.priority: \"asap\" is invalid; must be one of \"flash\", \"immediate\", \"urgent\", \"high\", "
     "\"normal\", \"none\", \"low\", \"deferred\"\n"},
    {"SingleBrackets", "[[route]]", "[route]", "h.toml:27: route: is a table; must be written as [[route]]\n"},
    {"DoubleBrackets", "[control]", "[[control]]", "h.toml:32: control: is an array; must be a table, [control]\n"},
    {"Syntax", kSiteLine, "site = \"truck-07", nullptr},
    {"KeyWrittenTwice", kSiteLine, "site = \"a\"\nsite = \"b\"", nullptr},
    {"TableWrittenTwice", "[control]", "[appliance]\n[control]", nullptr},
    {"NotUtf8", kSiteLine, "site = \"\xff\"", nullptr},
};

class ConfigRefusal : public ::testing::TestWithParam<BadFile> {};

TEST_P(ConfigRefusal, NamesLineAndKey) {
  const BadFile& bad = GetParam();
  const LoadedConfig loaded = parse_config(replaced(kGood, bad.from, bad.to));
  EXPECT_FALSE(loaded.ok());
  if (bad.said == nullptr) {
    ASSERT_EQ(loaded.errors.size(), 1u) << all_errors(loaded);
    EXPECT_GT(loaded.errors[0].line, 0);
    EXPECT_FALSE(loaded.errors[0].text.empty());
    EXPECT_EQ(loaded.errors[0].text.find('\n'), std::string::npos);
  } else {
    EXPECT_EQ(all_errors(loaded), bad.said);
  }
}

INSTANTIATE_TEST_SUITE_P(Files, ConfigRefusal, ::testing::ValuesIn(kBadFiles),
                         [](const auto& file) { return std::string(file.param.name); });

// Its keys could not be told from those of conflicts (spool/IDENTITY.md, "What keys tell apart").
TEST(Config, AStreamCalledConflict_CannotBeAMessageIdsScope) {
  const std::string text = replaced(kGood, "stream = \"TELEMETRY\"", "stream = \"conflict\"");
  const auto errors_with = [&](const char* scope, const std::string& in_place_of) {
    const std::string rule = "identity = \"message_id\"\nmessage_id_scope = ";
    return all_errors(parse_config(replaced(text, in_place_of, rule + scope)));
  };
  const std::string why =
      "message_id_scope: cannot be \"stream\" for a stream named \"conflict\": its keys would look like conflict keys; "
      "use \"site\" (source.stream: line 11)\n";
  EXPECT_EQ(errors_with("\"stream\"", "identity = \"stream_sequence\""), "h.toml:15: source." + why);
  EXPECT_EQ(errors_with("\"stream\"", "priority = \"normal\""), "h.toml:31: route." + why);
  EXPECT_EQ(errors_with("\"site\"", "identity = \"stream_sequence\""), "");
  EXPECT_EQ(all_errors(parse_config(text)), "");
}

TEST(Config, AllErrors_AreFoundInOneReading) {
  std::string text = replaced(kGood, kSiteLine, "site = \"\"");
  text = replaced(text, "stream = \"TELEMETRY\"", "stream = 1");
  text = replaced(text, "required = false", "required = \"no\"");
  text = replaced(text, "priority = \"normal\"", "prority = \"normal\"");
  EXPECT_EQ(
      all_errors(parse_config(text)),
      "h.toml:30: route.prority: unknown key in [route]; did you mean `priority`?\n"
      "h.toml:2: appliance.site: must be 1 to 64 printable ASCII characters without a space or '/', like \"truck-07\"\n"
      "h.toml:11: source.stream: is an integer; must be a string, so put it in quotes\n"
      "h.toml:25: target.required: is a string; must be true or false\n");
}

TEST(Config, AnEmptyFile_NamesEverythingThatIsMissing) {
  EXPECT_EQ(all_errors(parse_config("")),
            "h.toml:1: appliance.site: is missing; it has no default\n"
            "h.toml:1: spool.key_file: is missing; set it to a file from `holdfast keygen`, or set credential\n"
            "h.toml:1: target: is missing; add a [[target]]\n");
}

TEST(Config, AFileOfErrors_IsReportedUpToABound) {
  std::string text = kGood;
  for (int n = 0; n < 100; ++n) text = "k" + std::to_string(n) + " = 1\n" + text;
  const LoadedConfig loaded = parse_config(text);
  EXPECT_EQ(loaded.errors.size(), Findings::kMost);
  EXPECT_EQ(loaded.errors_left_out, 80u);
}

TEST(Config, WithoutRoutes_OneTargetMustBeRequired) {
  std::string text = kGood.substr(0, kGood.find("[[route]]"));
  EXPECT_TRUE(parse_config(text).ok()) << all_errors(parse_config(text));
  text = replaced(text, "url = \"nats://hub.example:4222\"", "url = \"nats://hub.example:4222\"\nrequired = false");
  EXPECT_EQ(all_errors(parse_config(text)), "h.toml:20: target.required: must be true for at least one target\n");
}

TEST(Config, WhatWouldSurprise_IsWarnedOf) {
  std::string text = replaced(kGood, "subjects = [\"telemetry.>\"]\nidentity",
                              "subjects = [\"telemetry.>\", \"alarm.*\", \"log\"]\nidentity");
  text +=
      "\n[[route]]\nsubjects = [\"telemetry.engine\"]\ntargets = [\"hub\"]\n\n[[route]]\nsubjects = [\"alarm.fire\", "
      "\"video.>\"]\ntargets = [\"hub\"]\n";
  const LoadedConfig loaded = parse_config(text);
  EXPECT_TRUE(loaded.ok()) << all_errors(loaded);
  EXPECT_EQ(
      all_warnings(loaded),
      "h.toml:13: source.subjects: routes match only part of \"alarm.*\"; the rest will be quarantined as no_route\n"
      "h.toml:13: source.subjects: no route can match \"log\"; its messages will be quarantined as no_route\n"
      "h.toml:36: route.subjects: route is unreachable: earlier routes match all its subjects\n"
      "h.toml:40: route.subjects: no source receives \"video.>\"\n");
}

TEST(Config, ALoginInAUrl_IsTakenAndWarnedOf) {
  const LoadedConfig loaded =
      parse_config(replaced(kGood, "nats://127.0.0.1:4222", "nats://user:secret@a:1,nats://b:2"));
  EXPECT_TRUE(loaded.ok()) << all_errors(loaded);
  EXPECT_EQ(all_warnings(loaded),
            "h.toml:10: source.url: exposes credentials to anyone who can read this file; use user and password_file, "
            "or token_file\n");
}

TEST(Config, WithoutASource_ThereIsAWarning) {
  std::string text = kGood;
  const std::size_t from = text.find("[[source]]");
  text.erase(from, text.find("[[target]]") - from);
  const LoadedConfig loaded = parse_config(text);
  EXPECT_TRUE(loaded.ok()) << all_errors(loaded);
  EXPECT_EQ(all_warnings(loaded), "h.toml:1: source: is missing, so nothing is received; add a [[source]]\n");
}

TEST(Config, PatternCovers_IsInclusionOfSubjects) {
  EXPECT_TRUE(pattern_covers(">", "a"));
  EXPECT_TRUE(pattern_covers(">", "a.*.>"));
  EXPECT_TRUE(pattern_covers("a.>", "a.b"));
  EXPECT_TRUE(pattern_covers("a.>", "a.>"));
  EXPECT_TRUE(pattern_covers("a.*", "a.b"));
  EXPECT_TRUE(pattern_covers("*.*", "a.*"));
  EXPECT_FALSE(pattern_covers("a.>", "a"));
  EXPECT_FALSE(pattern_covers("a.*", "a.>"));
  EXPECT_FALSE(pattern_covers("a.*", "a.b.c"));
  EXPECT_FALSE(pattern_covers("a.b", "a.*"));
  EXPECT_FALSE(pattern_covers("a.b.c", "a.b"));
  EXPECT_FALSE(pattern_covers("*", ">"));
}

class ConfigOnDisk : public ::testing::Test {
 protected:
  void SetUp() override {
    std::string name = (std::filesystem::temp_directory_path() / "holdfast-config-XXXXXX").string();
    ASSERT_NE(::mkdtemp(name.data()), nullptr);
    directory_ = name;
  }
  void TearDown() override { std::filesystem::remove_all(directory_); }
  std::filesystem::path directory_;
};

TEST_F(ConfigOnDisk, AFile_IsRead) {
  const auto path = directory_ / "holdfast.toml";
  std::ofstream(path) << kGood;
  EXPECT_TRUE(load_config(path.string()).ok());
}

TEST_F(ConfigOnDisk, WhatIsNoFile_IsRefused) {
  EXPECT_EQ(load_config((directory_ / "absent").string()).errors.at(0).text,
            "cannot be read: No such file or directory");
  EXPECT_EQ(load_config(directory_.string()).errors.at(0).text, "is not a regular file");
  EXPECT_EQ(load_config("/dev/zero").errors.at(0).text, "is not a regular file");
}

TEST_F(ConfigOnDisk, AHugeFile_IsRefusedWithoutReadingIt) {
  const auto path = directory_ / "huge";
  std::ofstream(path) << "x";
  std::filesystem::resize_file(path, 1ull << 33);
  EXPECT_EQ(load_config(path.string()).errors.at(0).text, "exceeds the 1 MiB limit for a configuration file");
}

// toml++ has undefined behaviour for some of these characters, which the sanitizers would report.
TEST(Config, CharactersBeyondAscii_AreForStringsAndComments) {
  const auto is_syntax_error = [](const char* text) { return parse_config(text).errors.at(0).key.empty(); };
  for (const char* text :
       {"\u01e0?", "\u01fcber = 1", "a = \u01e0", "[\u0100]", "a = 'x' \u01e0", "a = \"\\\"\" \u01e0",
        "a = 0\"^\ufebf\"", "a\"\u01e0\" = 1", "a=9[b{\"\u01e0\"", "a = 9=\"\u01e0\"", "a = 9.\"\u01e0\"",
        "a =\"\"\"\"]\" [ '\"\"\"\ufebf'", "a = 1979-05-27 0\"\u01e0\""})
    EXPECT_TRUE(is_syntax_error(text)) << text;
  EXPECT_EQ(parse_config("# \u01e0\na = \"\n\n\u01e0").errors.at(0).line, 4) << "a string ends with its line";
  for (const char* text :
       {"# \u01e0\n", "\ufeff# after a byte order mark\n", "a = \"\u01e0\"", "a = '\u01e0'", "a=\"\u01e0\"",
        "a = [\"\u01e0\",'\u01e0']", "a = {'\u01e0' = 1} # \u01e0", "a ={b=\"\u01e0\",c='\u01e0'}", "a=[['\u01e0']]",
        "a = \"\"\"\nx \\\n \u01e0\"\"\"", "a = \"\"\" \"x \\\n\u01e0\"\"\"", "a = '''\u01e0'''", "a.'\u01e0' = 1"})
    EXPECT_FALSE(is_syntax_error(text)) << text;
}

TEST(Config, ExpiryAndEviction_AreOptional_AndChecked) {
  const auto with = [](const std::string& spool, const std::string& route) {
    return parse_config(replaced(replaced(kGood, "[spool]", "[spool]\n" + spool), "priority = \"normal\"", route));
  };
  EXPECT_TRUE(with("", "").config.spool.evict.empty());
  EXPECT_EQ(with("", "").config.routes.at(0).expire_after, 0s);
  const LoadedConfig both = with(R"(evict = ["deferred", "LOW", "low"])", "priority = 'low'\nexpire_after = '30d'");
  EXPECT_EQ(all_errors(both) + all_warnings(both), "");
  EXPECT_EQ(both.config.spool.evict, (std::vector<Priority>{9, 7}));
  EXPECT_EQ(both.config.routes.at(0).expire_after, 30 * 24h);
  EXPECT_EQ(all_errors(with("evict = 'normal'", "expire_after = 'never'")), "");
  EXPECT_EQ(all_errors(with("evict = []", "")), "");
  EXPECT_NE(all_warnings(with("evict = ['low']", "")).find("no route has one of these"), std::string::npos);
  for (const char* bad : {"evict = ['lowest']", "evict = [7]", "evict = true"})
    EXPECT_NE(all_errors(with(bad, "")).find("evict"), std::string::npos) << bad;
  for (const std::string bad : {"0", "30", "'0s'", "'-1d'", "'11y'", "'6M'", "'soon'", "true"})
    EXPECT_NE(all_errors(with("", "expire_after = " + bad)).find("expire_after"), std::string::npos) << bad;
}

TEST(Config, DeepNesting_IsRefused) {
  EXPECT_FALSE(parse_config("a = " + std::string(100000, '[')).ok());
}

}  // namespace
}  // namespace holdfast
