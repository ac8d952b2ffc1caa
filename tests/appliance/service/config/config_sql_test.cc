// [[target]] of type postgres or mysql, and its tables.
#include <gtest/gtest.h>

#include "appliance/service/config/config_file.h"
#include "appliance/service/config/gateway_config.h"
#include "forwarder/targets/sql/model/sql_dialect.h"
#include "forwarder/targets/sql/sql_factory.h"
#include "tests/appliance/service/config/factory_of.h"

namespace holdfast {
namespace {

const std::string kGood = R"toml([appliance]
site = "truck-07"
[spool]
key_file = "/etc/holdfast/spool.key"
[[source]]
name = "local"
type = "nats"
url = "nats://127.0.0.1:4222"
stream = "PAYMENTS"
[[target]]
name = "ledger"
type = "postgres"
host = "db.example"
database = "ops"
user = "holdfast"
password_file = "/etc/holdfast/ledger.password"
batch = 100
[[target.table]]
subjects = ["payments.refund"]
table = "ledger.refunds"
effect_key = { payload_field = "refund.id" }
effect_column = "refund_id"
columns = { amount = "field:amount", trace = "header:Trace-Id", body = "payload:text" }
required = ["amount"]
types = { amount = "numeric(12,2)" }
[[target.table]]
subjects = ["state.>"]
table = "states"
mode = "upsert"
effect_key = "message_id"
version_column = "version"
columns = { version = "timestamp" }
)toml";

std::string replaced(std::string text, const std::string& from, const std::string& to) {
  const std::size_t place = text.find(from);
  EXPECT_NE(place, std::string::npos) << from;
  if (place != std::string::npos) text.replace(place, from.size(), to);
  return text;
}

std::string said(const std::vector<Finding>& findings) {
  std::string text;
  for (const Finding& finding : findings) text += finding_text("h.toml", finding) + '\n';
  return text;
}

SqlTargetOptions sql_of(const LoadedConfig& loaded) {
  return factory_of<SqlTargetFactory>(loaded.config.targets.at(0)).options();
}

const std::string kPostgres = "type = 'postgres'\nhost = 'localhost'\ndatabase = 'ops'\nuser = 'u'";

// A target whose table has the same name. `earlier` holds the tables before that one.
std::string sql_target(const std::string& name, const std::string& server = kPostgres, const std::string& keys = "",
                       const std::string& earlier = "") {
  return "[[target]]\nname = '" + name + "'\n" + server + '\n' + earlier + "[[target.table]]\ntable = '" + name +
         "'\ncolumns = { body = 'payload' }\n" + keys + '\n';
}

// Whether a device refuses a shared inbox. A gateway must agree.
bool refuses_inbox(const std::string& targets) {
  const LoadedConfig device = parse_config(kGood.substr(0, kGood.find("[[target]]")) + targets);
  const LoadedGatewayConfig gateway = parse_gateway_config("[gateway]\nkey_files = '/k'\ndevices = '/d'\n" + targets);
  for (const Finding& error : device.errors) EXPECT_EQ(error.key, "target.table.inbox") << targets;
  EXPECT_EQ(device.errors.size(), gateway.errors.size()) << targets;
  return !device.ok();
}

TEST(ConfigSql, SharedInbox_IsAnErrorWithItsRemedy) {
  const std::string head = kGood.substr(0, kGood.find("[[target]]"));
  const LoadedConfig loaded = parse_config(head + sql_target("one") + sql_target("two"));
  EXPECT_EQ(said(loaded.errors),
            "h.toml:26: target.table.inbox: \"inbox\" is shared with target \"one\", so a record for both could "
            "reach only one of the tables \"one\" and \"two\"; set inbox = \"two_inbox\" here, and create that table "
            "(target.table: line 16)\n");
  const std::string both = sql_target("one", kPostgres, "subjects = ['a.>', 'b.>']") +
                           sql_target("two", kPostgres, "subjects = ['b.>', 'c.>']");
  EXPECT_EQ(said(parse_config(head + "subjects = ['a.>', 'c.>']\n" + both).errors), "");
}

TEST(ConfigSql, SharedInbox_NeedsTheSameServerDatabaseAndInbox) {
  const auto beside_one = [](const std::string& from, const std::string& to, const std::string& keys = "") {
    return refuses_inbox(sql_target("one") + sql_target("two", replaced(kPostgres, from, to), keys));
  };
  EXPECT_TRUE(beside_one("'localhost'", "'127.0.0.1'\nport = 5432"));
  EXPECT_TRUE(beside_one("'localhost'", "'/run/postgresql'"));
  EXPECT_TRUE(beside_one("'postgres'", "'odbc'\ndialect = 'postgres'"));
  EXPECT_TRUE(beside_one("'u'", "'v'", "inbox = 'public.inbox'"));
  EXPECT_FALSE(beside_one("'localhost'", "'db.example'"));
  EXPECT_FALSE(beside_one("'localhost'", "'localhost'\nport = 5433"));
  EXPECT_FALSE(beside_one("'ops'", "'other'"));
  EXPECT_FALSE(beside_one("'u'", "'u'", "inbox = 'two_inbox'"));
  EXPECT_FALSE(beside_one("'u'", "'u'", "mode = 'insert'"));
  EXPECT_FALSE(refuses_inbox(sql_target("one") + replaced(sql_target("two"), "table = 'two'", "table = 'one'")));

  const auto pair = [](const std::string& first, const std::string& second, const std::string& keys = "") {
    return refuses_inbox(sql_target("one", first) + sql_target("two", second, keys));
  };
  const std::string mysql = replaced(kPostgres, "postgres", "mysql");
  EXPECT_TRUE(pair(mysql, replaced(mysql, "ops", "other"), "inbox = 'ops.inbox'"));
  EXPECT_FALSE(pair(mysql, replaced(mysql, "ops", "other")));
  const std::string plant = "type = 'odbc'\ndialect = 'postgres'\ndsn = 'plant'";
  EXPECT_TRUE(pair(plant, plant));
  EXPECT_FALSE(pair(plant, replaced(plant, "plant", "office")));
  const std::string oracle = "type = 'oracle'\ndsn = 'db/ops'\nuser = 'u'";
  EXPECT_TRUE(pair(oracle, oracle, "inbox = 'INBOX'"));
  EXPECT_FALSE(pair(oracle, replaced(oracle, "db/ops", "db/other")));
  EXPECT_FALSE(pair(oracle, replaced(oracle, "'u'", "'v'")));
}

TEST(ConfigSql, SharedInbox_NeedsARecordThatReachesBothTables) {
  const auto route = [](const std::string& subject, const std::string& targets) {
    return "[[route]]\nsubjects = '" + subject + "'\ntargets = [" + targets + "]\n";
  };
  const std::string one = sql_target("one", kPostgres, "subjects = 'a.>'"), both = one + sql_target("two");
  EXPECT_TRUE(refuses_inbox(one + sql_target("two", kPostgres, "subjects = '*.x'")));
  EXPECT_FALSE(refuses_inbox(one + sql_target("two", kPostgres, "subjects = 'b.>'")));
  const std::string first = "[[target.table]]\nsubjects = 'a.>'\ntable = 'a'\nmode = 'insert'\n";
  EXPECT_FALSE(refuses_inbox(one + sql_target("two", kPostgres, "", first)));
  EXPECT_TRUE(refuses_inbox(both + route("a.x", "'one'") + route(">", "'one', 'two'")));
  EXPECT_FALSE(refuses_inbox(both + route("a.>", "'one'") + route(">", "'one', 'two'")));
  EXPECT_FALSE(refuses_inbox(both + route("a.x", "'one'") + route(">", "'two'")));
}

TEST(ConfigSql, TheGoodFile_IsReadWhole) {
  const LoadedConfig loaded = parse_config(kGood);
  ASSERT_TRUE(loaded.ok()) << said(loaded.errors);
  EXPECT_EQ(said(loaded.warnings), "");
  const SqlTargetOptions sql = sql_of(loaded);
  EXPECT_EQ(&factory_of<SqlTargetFactory>(loaded.config.targets[0]).dialect(), &postgres_dialect());
  EXPECT_EQ(sql.server.host, "db.example");
  EXPECT_EQ(sql.server.port, 5432);
  EXPECT_EQ(sql.server.tls, SqlTls::verify_full);
  EXPECT_EQ(sql.batch, 100u);
  ASSERT_EQ(sql.tables.size(), 2u);
  const SqlTable& refunds = sql.tables[0];
  EXPECT_EQ(refunds.mode, SqlMode::inbox);
  EXPECT_EQ(refunds.inbox, "inbox");
  EXPECT_EQ(refunds.effect_column, "refund_id");
  ASSERT_TRUE(refunds.effect_key && *refunds.effect_key);
  EXPECT_EQ((*refunds.effect_key)->field.text, "refund.id");
  ASSERT_EQ(refunds.columns.size(), 3u);
  EXPECT_EQ(refunds.columns[0].name, "amount");
  EXPECT_EQ(refunds.columns[0].source, ColumnSource::field);
  EXPECT_EQ(refunds.columns[0].type, "numeric(12,2)");
  EXPECT_TRUE(refunds.columns[0].required);
  EXPECT_EQ(refunds.columns[1].source, ColumnSource::payload_text);
  EXPECT_EQ(refunds.columns[2].header, "Trace-Id");
  EXPECT_EQ((*sql.tables[1].effect_key)->strategy, Strategy::message_id);
  EXPECT_EQ(sql.tables[1].version_column, "version");
}

TEST(ConfigSql, Table_MayHaveAsManyColumnsAsPostgresAllows) {
  std::string names, table = "\n[[target.table]]\ntable = 'wide'\n[target.table.columns]\n";
  for (std::size_t i = 0; i < kMaxSqlColumns; ++i) {
    table += "c" + std::to_string(i) + " = 'field:a'\n";
    names += "'c" + std::to_string(i) + "',";
  }
  table = replaced(table, "'wide'\n", "'wide'\nrarely_filled = [" + names + "]\n");
  const LoadedConfig loaded = parse_config(kGood + table);
  ASSERT_EQ(said(loaded.errors), "");
  EXPECT_EQ(sql_of(loaded).tables.back().columns.size(), kMaxSqlColumns);
  EXPECT_NE(said(parse_config(kGood + table + "more = 'site'\n").errors).find("more than 1600"), std::string::npos);
}

TEST(ConfigSql, Timeouts_AreReadByEveryType) {
  using namespace std::chrono_literals;
  for (const char* type : {"'postgres'", "'mysql'", "'odbc'\ndialect = 'postgres'", "'oracle'"}) {
    SCOPED_TRACE(type);
    const auto with = [&](const std::string& keys) {
      return parse_config(replaced(kGood, "\"postgres\"", type + ('\n' + keys)));
    };
    EXPECT_EQ(sql_of(with("")).server.statement_limit, 30s);
    EXPECT_EQ(sql_of(with("")).server.connect_limit, 10s);
    const LoadedConfig loaded = with("timeout = '2m'\nconnect_timeout = '500ms'");
    EXPECT_EQ(said(loaded.errors), "");
    EXPECT_EQ(sql_of(loaded).server.statement_limit, 2min);
    EXPECT_EQ(sql_of(loaded).server.connect_limit, 500ms);
    for (const std::string wrong : {"timeout='999ms'", "timeout='6m'", "connect_timeout='0s'", "connect_timeout='6m'"})
      EXPECT_NE(said(with(wrong).errors).find("target." + wrong.substr(0, wrong.find('='))), std::string::npos);
  }
}

TEST(ConfigSql, SubjectTokenAndTimeUnit_AreRead) {
  const std::string text = replaced(kGood, "\"header:Trace-Id\"", "\"{2}\"");
  const LoadedConfig loaded =
      parse_config(replaced(text, "required = [\"amount\"]", "time_units = { trace = \"ms\" }"));
  EXPECT_EQ(said(loaded.warnings), "");
  const SqlColumn trace = sql_of(loaded).tables.at(0).columns.at(2);
  EXPECT_EQ(trace.source, ColumnSource::from_template);
  EXPECT_EQ(trace.time_unit, UnixTimeUnit::milliseconds);
}

TEST(ConfigSql, Zones_DefineOnlyAbbreviationsWithoutAFixedMeaning) {
  const auto with = [](const std::string& zone) {
    return parse_config(replaced(kGood, "required = [\"amount\"]", "zones = { " + zone + " }"));
  };
  const LoadedConfig loaded = with("PST = '-08:00'");
  ASSERT_EQ(said(loaded.errors), "");
  EXPECT_EQ(sql_of(loaded).tables.at(0).columns.at(2).zones.at(0).second, "-08:00");
  for (const char* wrong : {"UTC = '+01:00'", "PM = '+01:00'", "PST = '08:00'", "PST = '-25'", "PST = ''", "PST = 'Z'"})
    EXPECT_NE(said(with(wrong).errors).find("target.table.zones"), std::string::npos) << wrong;
}

TEST(ConfigSql, TokenThatNoSubjectHas_DrawsAWarning) {
  const std::string third = replaced(kGood, "\"header:Trace-Id\"", "\"{3}\"");
  EXPECT_EQ(said(parse_config(third).warnings),
            "h.toml:18: target.table.columns: \"trace\" names a token that none of `subjects` has, so it will always "
            "be NULL; the first token is {1}\n");
  for (const char* subjects : {"payments.>", "payments.*.*"})
    EXPECT_EQ(said(parse_config(replaced(third, "payments.refund", subjects)).warnings), "") << subjects;
}

TEST(ConfigSql, MergeWithUpdateColumns_IsAnUpsertOfThoseColumns) {
  const auto table_with = [](const std::string& list) {
    std::string text = replaced(kGood, "mode = \"upsert\"", "mode = \"merge\"");
    text = replaced(text, "version_column = \"version\"", "update_columns = " + list);
    return sql_of(parse_config(replaced(text, "{ version = ", "{ first = \"key\", version = "))).tables.at(1);
  };
  const SqlTable some = table_with("[\"version\"]");
  EXPECT_EQ(some.mode, SqlMode::upsert);
  EXPECT_FALSE(some.columns.at(0).updated);
  EXPECT_TRUE(some.columns.at(1).updated);
  EXPECT_EQ(table_with("[]").mode, SqlMode::insert_ignore);
}

TEST(ConfigSql, UpsertWithoutAVersion_GetsAnOptionalOne) {
  const std::string version = "version_column = \"version\"";
  const LoadedConfig loaded = parse_config(replaced(kGood, version, ""));
  EXPECT_TRUE(loaded.ok());
  EXPECT_EQ(said(loaded.warnings), "");
  EXPECT_EQ(sql_of(loaded).tables.at(1).optional_columns.at(0).name, "holdfast_version");
  EXPECT_TRUE(sql_of(parse_config(kGood)).tables.at(1).optional_columns.empty());
}

TEST(ConfigSql, Defaults_GoByTypeAndHost) {
  const std::string local =
      replaced(replaced(kGood, "type = \"postgres\"", "type = \"mysql\""), "db.example", "127.0.0.1");
  EXPECT_EQ(sql_of(parse_config(local)).server.port, 3306);
  EXPECT_EQ(sql_of(parse_config(local)).server.tls, SqlTls::off);
  const std::string socket = replaced(kGood, "db.example", "/run/postgresql");
  EXPECT_EQ(sql_of(parse_config(socket)).server.tls, SqlTls::off);
  const std::string keyed = replaced(kGood, "effect_key = \"message_id\"\n", "");
  EXPECT_TRUE(sql_of(parse_config(keyed)).tables[1].effect_key.has_value()) << "an upsert has a key in any case";
}

TEST(ConfigSql, WhatWouldSurprise_IsAWarning) {
  EXPECT_EQ(said(parse_config(replaced(kGood, "batch = 100", "tls = \"off\"")).warnings),
            "h.toml:17: target.tls: is off: traffic is unencrypted and the server unverified; use \"verify-full\"\n");
  EXPECT_EQ(said(parse_config(replaced(kGood, "[\"payments.refund\"]", "[\">\"]")).warnings),
            "h.toml:26: target.table.subjects: table is unreachable: earlier tables match first\n");
}

TEST(ConfigSql, SequenceAsTheVersion_IsAWarning_AlsoAtAGateway) {
  const std::string text = replaced(kGood, "\"timestamp\"", "\"spool_sequence\"");
  EXPECT_EQ(said(parse_config(text).warnings),
            "h.toml:26: target.table.version_column: \"spool_sequence\" goes back when the spool is replaced or "
            "restored, and the table then ignores new records; use \"timestamp_ns\", which fits the same column, or "
            "a field of the payload\n");
  const std::string gateway = "[gateway]\nkey_files = '/k'\ndevices = '/d'\n" + text.substr(text.find("[[target]]"));
  for (const auto& warnings :
       {parse_gateway_config(gateway).warnings, parse_config(replaced(text, "spool_seq", "stream_seq")).warnings})
    EXPECT_NE(said(warnings).find("_sequence\" goes back"), std::string::npos) << said(warnings);
  EXPECT_EQ(said(parse_config(replaced(text, "version_column = \"version\"", "")).warnings),
            said(parse_config(replaced(kGood, "version_column = \"version\"", "")).warnings));
}

TEST(ConfigSql, StreamColumnForASourceWithoutAStream_IsAWarning) {
  const std::string http = kGood.substr(0, kGood.find("type = \"nats\"")) + "type = 'http'\n";
  const auto warnings = [&](const std::string& head, const std::string& source, const std::string& keys = "") {
    return said(parse_config(head + replaced(sql_target("one", kPostgres, keys), "payload", source)).warnings);
  };
  EXPECT_NE(warnings(http, "stream").find("\"body\" will be NULL"), std::string::npos);
  EXPECT_NE(warnings(http, "stream_sequence", "required = ['body']").find("quarantined"), std::string::npos);
  EXPECT_EQ(warnings(http, "timestamp"), "");
  EXPECT_EQ(warnings(kGood.substr(0, kGood.find("[[target]]")), "stream"), "");
}

TEST(ConfigSql, Odbc_TakesEachKindOfAddress_AndRefusesWhatADriverWouldMisread) {
  const auto load = [](const std::string& keys) {
    return parse_config(replaced(kGood, "type = \"postgres\"\nhost = \"db.example\"\ndatabase = \"ops\"", keys));
  };
  const std::string oracle = "type = \"oracle\"\n", odbc = "type = \"odbc\"\ndialect = \"postgresql\"\n";
  const std::string host = "host = \"db.example\"\ndatabase = \"ops\"\n";
  for (const std::string& keys :
       {oracle + host + "wallet_location = \"/w\"", oracle + "dsn = \"db.example:1521/ops\"",
        oracle + "database = \"ops_high\"", odbc + "dsn = \"plant\"\nattributes = { SSLmode = \"require\" }",
        "type = \"odbc\"\ndialect = \"oracle\"\n" + host})
    EXPECT_EQ(said(load(keys).errors) + said(load(keys).warnings), "") << keys;
  EXPECT_EQ(sql_of(load(oracle + host)).server.port, 1521);
  EXPECT_EQ(sql_of(load(odbc + host)).server.tls, SqlTls::verify_full);
  const std::pair<std::string, std::string> refused[] = {
      {"type = \"odbc\"\n" + host, "target.dialect: is missing"},
      {oracle + host + "dialect = \"mysql\"", "target.dialect: \"mysql\" is invalid"},
      {odbc + "database = \"ops\"", "target.host: is missing; set host, or dsn"},
      {odbc + host + "dsn = \"plant\"", "target.dsn: cannot be combined with host"},
      {odbc + "dsn = \"plant\"\ntls = \"verify-full\"", "target.tls: requires host"},
      {odbc + "dsn = \"plant;UID=postgres\"", "target.dsn: must be"},
      {odbc + "host = \"h\"\ndatabase = \"ops;SSLmode=disable\"", "target.database: must be"},
      {odbc + host + "attributes = { PWD = \"x\" }", "use password_file"},
      {odbc + host + "attributes = { sslmode = \"disable\" }", "\"sslmode\" is already set"},
      {oracle + "host = \"h\"\ndatabase = \"ops?ssl_server_dn_match=off\"", "must be a service name"},
      {oracle + host + "tls_ca = \"/ca.pem\"", "set wallet_location"}};
  for (const auto& [keys, error] : refused) {
    const std::string errors = said(load(keys).errors);
    EXPECT_NE(errors.find(error), std::string::npos) << keys << '\n' << errors;
  }
  const std::string odd_user = replaced(replaced(kGood, "type = \"postgres\"", oracle), "\"holdfast\"", "\"a;DBQ=b\"");
  const std::string user = said(parse_config(odd_user).errors);
  EXPECT_NE(user.find("target.user: must be"), std::string::npos) << user;
}

struct BadFile {
  const char* name;
  const char* from;
  const char* to;
  const char* said;
};

const BadFile kBadFiles[] = {
    {"NoHost", "host = \"db.example\"\n", "", "h.toml:10: target.host: is missing; it has no default\n"},
    {"TwoHosts", "db.example", "a,b",
     "h.toml:13: target.host: must be a single host name, IP address or absolute socket path\n"},
    {"NoTable", "[[target.table]]\nsubjects = [\"payments.refund\"]\ntable", "[[target.table]]\nname",
     "h.toml:18: target.table.table: is missing; it has no default\n"
     "h.toml:19: target.table.name: unknown key in [target.table]; valid keys: allow_duplicates, allow_rounding, "
     "columns, effect_column, effect_key, inbox, may_differ, mode, optional_columns, rarely_filled, refill_restores, "
     "required, rows, subjects, table, time_formats, time_units, time_zone, types, update_columns, version_column, "
     "zones\n"},
    {"TableOfAttack", "\"ledger.refunds\"", "\"refunds; DROP TABLE x\"",
     "h.toml:20: target.table.table: must be a name of letters, digits and '_', at most 63, like \"refunds\" or "
     "\"ledger.refunds\"\n"},
    {"TypeOfAttack", "numeric(12,2)", "int); DROP TABLE x; --",
     "h.toml:25: target.table.types.amount: must be a SQL type, like \"numeric(12,2)\"\n"},
    {"Append", "mode = \"upsert\"\neffect_key = \"message_id\"\nversion_column = \"version\"", "mode = \"append\"",
     "h.toml:29: target.table.mode: \"append\" can store a retry twice; set allow_duplicates = true to accept that\n"},
    {"RefillRestores", "mode = \"upsert\"", "mode = \"upsert\"\nrefill_restores = false",
     "h.toml:30: target.table.refill_restores: requires mode \"inbox\" (mode: line 29)\n"},
    {"Mode", "mode = \"upsert\"", "mode = \"mingle\"",
     "h.toml:29: target.table.mode: \"mingle\" is invalid; must be one of \"inbox\", \"upsert\", \"insert_ignore\", "
     "\"insert\", \"append\"\n"
     "h.toml:31: target.table.version_column: requires mode \"upsert\" (mode: line 29)\n"},
    {"Source", "\"field:amount\"", "\"body:amount\"",
     "h.toml:23: target.table.columns.amount: must be \"payload\", \"payload:text\", \"field:PATH\", \"header:NAME\", "
     "\"key\", \"subject\", \"site\", \"source\", \"file\", \"query\", \"stream\", "
     "\"stream_sequence\", \"timestamp\", "
     "\"timestamp_ns\", \"spool_sequence\", \"accepted_at\", \"clock\", \"priority\", \"item\", \"item:PATH\", "
     "\"item_key\" "
     "or a subject token like \"{2}\"; a column also takes \"other_fields\"\n"},
    {"TokenZero", "\"field:amount\"", "\"{0}\"",
     "h.toml:23: target.table.columns.amount: has an unknown variable; use {1} to {99} for a subject token, {subject}, "
     "{site}, {stream} or {key}\n"},
    {"UnknownTimeUnit", "required = [\"amount\"]", "time_units = { amount = \"days\" }",
     "h.toml:24: target.table.time_units.amount: must be \"seconds\", \"milliseconds\", \"microseconds\" or "
     "\"nanoseconds\"\n"},
    {"TimeUnitOfOwnTime", "version_column = \"version\"", "time_units = { version = \"s\" }",
     "h.toml:31: target.table.time_units: \"version\" does not come from the payload, a header or a subject token; "
     "remove it (columns: line 32)\n"},
    {"RequiredOfNothing", "required = [\"amount\"]", "required = [\"sum\"]",
     "h.toml:24: target.table.required: \"sum\" is not listed in columns (columns: line 23)\n"},
    {"UnknownRareColumn", "required = [\"amount\"]", "rarely_filled = [\"sum\"]",
     "h.toml:24: target.table.rarely_filled: \"sum\" is not listed in columns (columns: line 23)\n"},
    {"RequiredRareColumn", "types =", "rarely_filled = [\"amount\"]\ntypes =",
     "h.toml:25: target.table.rarely_filled: \"amount\" is also required; remove it from one of the lists "
     "(required: line 24)\n"},
    {"RoundingOfUnknownColumn", "required = [\"amount\"]", "allow_rounding = [\"amount\", \"sum\"]",
     "h.toml:24: target.table.allow_rounding: \"sum\" is not listed in columns (columns: line 23)\n"},
    {"MayDifferOfUnknownColumn", "required = [\"amount\"]", "may_differ = [\"sum\"]",
     "h.toml:24: target.table.may_differ: \"sum\" is not listed in columns (columns: line 23)\n"},
    {"UpdateOfUnknownColumn", "version_column = \"version\"", "update_columns = [\"sum\"]",
     "h.toml:31: target.table.update_columns: \"sum\" is not listed in columns (columns: line 32)\n"},
    {"UpdateWithoutVersion", "effect_key = \"message_id\"", "update_columns = []",
     "h.toml:30: target.table.update_columns: must include \"version\", or an older record could update the row "
     "(version_column: line 31)\n"},
    {"UpdateWithoutUpsert", "required = [\"amount\"]", "update_columns = [\"amount\"]",
     "h.toml:24: target.table.update_columns: requires mode \"upsert\" or \"merge\"\n"},
    {"VersionOfNothing", "version_column = \"version\"", "version_column = \"newest\"",
     "h.toml:31: target.table.version_column: is not listed in columns (columns: line 32)\n"},
    {"EffectColumnTwice", "effect_column = \"refund_id\"", "effect_column = \"amount\"",
     "h.toml:23: target.table.columns: \"amount\" is reserved for the effect key; change effect_column (effect_column: "
     "line 22)\n"},
    {"InboxIsTheTable", "table = \"ledger.refunds\"", "table = \"inbox\"",
     "h.toml:18: target.table.inbox: must differ from table (table: line 20)\n"},
    {"CertificateAlone", "batch = 100", "tls_cert = \"/a\"",
     "h.toml:10: target.tls_key: is missing; set both tls_cert and tls_key (tls_cert: line 17)\n"},
};

class ConfigSqlRefusal : public ::testing::TestWithParam<BadFile> {};

TEST_P(ConfigSqlRefusal, NamesLineAndKey) {
  const LoadedConfig loaded = parse_config(replaced(kGood, GetParam().from, GetParam().to));
  EXPECT_FALSE(loaded.ok());
  EXPECT_EQ(said(loaded.errors), GetParam().said);
}
INSTANTIATE_TEST_SUITE_P(Files, ConfigSqlRefusal, ::testing::ValuesIn(kBadFiles),
                         [](const auto& file) { return std::string(file.param.name); });

}  // namespace
}  // namespace holdfast
