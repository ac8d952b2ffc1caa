// The PostgreSQL dialect. Sources: PostgreSQL, "PostgreSQL Error Codes" and "System Catalogs".
#include <fmt/format.h>

#include <algorithm>
#include <array>
#include <set>

#include "crypto/text.h"
#include "forwarder/net/slowest_link.h"
#include "forwarder/targets/sql/checks/sql_privileges.h"
#include "forwarder/targets/sql/model/sql_dialect.h"
#include "forwarder/targets/sql/model/sql_name.h"
#include "forwarder/targets/sql/model/sql_version.h"
#include "forwarder/targets/sql/postgres/postgres_connection.h"
#include "spool/base/ascii.h"

namespace holdfast {
namespace {

std::span<const SqlRule> postgres_rules() {
  using enum SqlBlame;
  using enum OutcomeKind;
  static constexpr SqlRule kRules[] = {
      {"08", 0, session, retry, ""},
      {"57P01", 0, session, retry, ""},  // the administrator ends it
      {"57P02", 0, session, retry, ""},  // another session crashed
      {"57P03", 0, session, retry, ""},  // the server starts, stops or recovers
      {"57P05", 0, session, retry, ""},  // idle for too long
      {"25P03", 0, session, retry, ""},  // idle in a transaction for too long
      {"57P04", 0, session, retry, "no_database"},
      {"3D", 0, session, retry, "no_database"},
      {"28", 0, session, retry, "credentials_refused"},
      {"53100", 0, all, hold_target, "disk_full"},
      {"53300", 0, session, retry, "no_resources"},  // connections
      {"53", 0, all, retry, "no_resources"},
      {"58030", 0, all, hold_target, "disk_full"},  // its disk fails
      {"25006", 0, all, hold_target, "read_only"},
      {"40", 0, all, retry, "contended"},     // serialization, deadlock
      {"55P03", 0, all, retry, "contended"},  // a lock that is not given
      {"55006", 0, all, retry, "contended"},
      {"57014", 0, one, retry, "contended"},         // the statement took too long
      {"42501", 0, one, hold_lane, "no_privilege"},  // by a policy of rows, perhaps
      {"42P01", 0, all, hold_lane, "no_table"},
      {"3F", 0, all, hold_lane, "no_table"},  // its schema
      {"42703", 0, all, hold_lane, "no_column"},
      {"42P10", 0, all, hold_lane, "no_unique_key"},
      {"42804", 0, all, hold_lane, "column_mismatch"},
      {"428C9", 0, all, hold_lane, "column_mismatch"},  // the table makes the value itself
      {"42", 0, all, hold_lane, "statement_refused"},
      {"0A", 0, all, hold_lane, "statement_refused"},
      {"55000", 0, all, hold_lane, "statement_refused"},
      {"44", 0, one, rejected, "", Reason::rejected},  // WITH CHECK OPTION of a view
      {"2200H", 0, all, hold_lane, "sequence_exhausted"},
      {"2201W", 0, all, hold_lane, "column_mismatch"},  // see with_type_guard()
      {"22", 0, one, rejected, "", Reason::rejected},
      {"23502", 0, one, rejected, "", Reason::rejected},
      {"23503", 0, one, retry, "parent_missing"},
      {"23505", 0, one, rejected, "", Reason::exists_otherwise},
      {"23514", 0, one, rejected, "", Reason::rejected},
      {"23P01", 0, one, rejected, "", Reason::exists_otherwise},
      {"54", 0, one, rejected, "", Reason::oversize},
      {"P0", 0, one, retry, "raised"},
  };
  return kRules;
}

// Hardened servers hide pg_settings and pg_proc. PostgreSQL 17 gave pg_logical_emit_message a fourth, optional
// argument.
constexpr const char* kPostgresSettings =
    "SELECT n, current_setting(n) FROM unnest('{fsync,full_page_writes,synchronous_standby_names}'::text[]) n"
    " UNION ALL SELECT 'may_log', (has_function_privilege('pg_advisory_xact_lock(int,int)', 'EXECUTE')"
    " AND has_function_privilege('hashtext(text)', 'EXECUTE')"
    " AND has_function_privilege(coalesce(to_regprocedure('pg_logical_emit_message(bool,text,text)'),"
    " to_regprocedure('pg_logical_emit_message(bool,text,text,bool)')), 'EXECUTE'))::text";

// An index that is partial, on an expression, not valid, or checked only at the commit (deferrable) arbitrates
// nothing. A domain is reported as its base type.
constexpr const char* kAskPostgres =
    "{storage} SELECT a.attname,"
    " CASE WHEN (t.typname = 'text' OR (t.typname = 'varchar' AND (a.atttypmod = -1 OR a.atttypmod >= 204)))"
    " AND coalesce(l.collisdeterministic, true) THEN 'y' ELSE 'n' END,"
    " CASE WHEN EXISTS (SELECT FROM pg_catalog.pg_index i WHERE i.indrelid = c.oid AND i.indisunique AND i.indisvalid"
    " AND i.indimmediate AND i.indpred IS NULL AND i.indexprs IS NULL AND i.indnkeyatts = 1"
    " AND i.indkey[0] = a.attnum) THEN 'y' ELSE 'n' END,"
    " CASE WHEN c.relkind IN ('r', 'p', 'v') AND NOT EXISTS (SELECT FROM storage JOIN pg_catalog.pg_class ON oid = id"
    " WHERE relkind = 'f' OR (relkind = 'r' AND relpersistence <> 'p')) THEN 'y' ELSE 'n' END,"
    " 'n',"
    " {may_skip},"
    " 'n',"
    " (WITH RECURSIVE d(id, m, n) AS (SELECT a.atttypid, a.atttypmod, 0 UNION ALL SELECT typbasetype, typtypmod, n + 1"
    " FROM d JOIN pg_catalog.pg_type ON oid = id WHERE typtype = 'd')"
    " SELECT format_type(id, m) FROM d ORDER BY n DESC LIMIT 1),"
    " {privileges} CASE WHEN a.attnotnull OR a.atthasdef THEN 'managed' ELSE '' END"
    " FROM pg_catalog.pg_class c JOIN pg_catalog.pg_attribute a ON a.attrelid = c.oid"
    " JOIN pg_catalog.pg_type t ON t.oid = a.atttypid"
    " LEFT JOIN pg_catalog.pg_collation l ON l.oid = a.attcollation"
    " WHERE c.oid = to_regclass($1) AND a.attnum > 0 AND NOT a.attisdropped";

constexpr const char* kColumnPrivileges =
    "CASE WHEN has_column_privilege(c.oid, a.attnum, 'SELECT') THEN 'select,' ELSE '' END"
    " || CASE WHEN has_column_privilege(c.oid, a.attnum, 'INSERT') THEN 'insert,' ELSE '' END"
    " || CASE WHEN has_column_privilege(c.oid, a.attnum, 'UPDATE') THEN 'update,' ELSE '' END ||";

// The relations that can receive the table's rows: partitions, the children of a table with triggers, and the tables
// behind a view.
constexpr const char* kAllStorage =
    "WITH RECURSIVE storage(id) AS (SELECT to_regclass($1)::oid UNION SELECT n.id FROM storage s"
    " JOIN pg_catalog.pg_class p ON p.oid = s.id, LATERAL (SELECT inhrelid FROM pg_catalog.pg_inherits"
    " WHERE inhparent = p.oid AND (p.relkind = 'p' OR p.relhastriggers OR p.relhasrules)"
    " UNION SELECT refobjid FROM pg_catalog.pg_rewrite r JOIN pg_catalog.pg_depend ON objid = r.oid"
    " AND classid = r.tableoid AND refclassid = p.tableoid WHERE ev_class = p.oid AND p.relkind = 'v') n(id))";
constexpr const char* kOwnStorage = "WITH storage(id) AS (SELECT to_regclass($1)::oid)";

// A BEFORE or INSTEAD OF trigger on inserted rows can skip one unless it only ever returns NEW.
constexpr const char* kMaySkip =
    " CASE WHEN EXISTS (SELECT FROM storage JOIN pg_catalog.pg_trigger ON tgrelid = id"
    " WHERE tgenabled <> 'D' AND tgtype & 5 = 5 AND tgtype & 66 <> 0"
    " AND pg_get_functiondef(tgfoid) ~* '[[:<:]]return[[:>:]](?![[:space:]]+new[[:space:]]*;)')"
    " OR EXISTS (SELECT FROM storage JOIN pg_catalog.pg_rewrite ON ev_class = id WHERE ev_type = '3' AND is_instead)"
    " THEN 'y' ELSE 'n' END";

// Joins each column default `a` to the sequences `s` that it uses. An identity column has no default, and its sequence
// needs no grant.
constexpr const char* kDefaultSequences =
    "FROM pg_catalog.pg_attrdef a\n"
    "    JOIN pg_catalog.pg_depend d ON d.classid = a.tableoid AND d.objid = a.oid\n"
    "    JOIN pg_catalog.pg_class s ON s.tableoid = d.refclassid AND s.oid = d.refobjid AND s.relkind = 'S'";

// Only the server knows the names of the sequences, and an operator may add a serial column before running this.
constexpr const char* kGrantSequences =
    "-- The sequences of serial columns, if the tables have any.\n"
    "DO $holdfast$ DECLARE used regclass; BEGIN\n"
    "  FOR used IN SELECT s.oid {}\n"
    "    WHERE a.adrelid IN ({})\n"
    "  LOOP EXECUTE format('GRANT USAGE ON SEQUENCE %s TO %I', used, {}); END LOOP;\n"
    "END $holdfast$;\n";

std::string postgres_text_at_least(const std::string& sent, const std::string& held) {
  return fmt::format(
      "CASE WHEN {0} ~ {2} AND {1} ~ {2} THEN {0}::numeric >= {1}::numeric"
      " WHEN {0} ~ {3} AND {1} ~ {3} THEN ({0}::timestamptz, {0}) >= ({1}::timestamptz, {1}) ELSE {0} >= {1} END",
      sent, held, kNumberPattern, kTimePattern);
}

bool has_binary_version(const SqlTable& table, const SqlLayout& layout) {
  for (std::size_t i = 0; i < layout.types.size(); ++i) {
    if (table.columns[i].name == table.version_column) return layout.types[i].kind == SqlType::Kind::binary;
  }
  return false;
}

// PostgreSQL: only where what is there is not newer. NULL is older than everything.
std::string postgres_update(const SqlTable& table, const SqlLayout& layout) {
  const auto name = [](const std::string& column) { return quoted(postgres_dialect(), column); };
  std::string out = " ON CONFLICT (" + name(table.effect_column) + ") DO UPDATE SET ";
  const std::size_t start = out.size();
  for (const SqlColumn& column : table.columns) {
    if (!column.updated) continue;
    if (out.size() > start) out += ", ";
    out += name(column.name) + " = excluded." + name(column.name);
  }
  if (table.version_column.empty()) return out;
  const std::string version = name(table.version_column);
  if (is_versioned_by_arrival(table))
    return out + " WHERE held." + version + " IS NULL OR " +
           arrival_condition("excluded." + version, "held." + version);
  if (layout.text_version) {
    const auto text = [&](const char* row) {
      return has_binary_version(table, layout) ? fmt::format("encode({}.{}, 'escape')", row, version)
                                               : fmt::format("{}.{}::text", row, version);
    };
    return out +
           fmt::format(" WHERE held.{} IS NULL OR {}", version, postgres_text_at_least(text("excluded"), text("held")));
  }
  return out + fmt::format(" WHERE held.{0} IS NULL OR excluded.{0} >= held.{0}", version);
}

std::string unless_there(const std::string& key) {
  return fmt::format(" ON CONFLICT ({0}) DO NOTHING RETURNING {0}", quoted(postgres_dialect(), key));
}

// PostgreSQL waits only for a transaction that wrote to the WAL, and that wait covers all earlier commits. The second
// SELECT returns no row. Its lock, on the first key, keeps retries from leaving one waiting backend each.
std::string with_durable_duplicates(const std::string& insert_new, const char* first_key) {
  constexpr int kLockClass = 0x686f6c64;  // "hold"
  return fmt::format(
      "WITH written AS ({}) SELECT * FROM written UNION ALL SELECT NULL WHERE CASE WHEN NOT EXISTS (TABLE written)"
      " THEN pg_logical_emit_message(true, 'holdfast', pg_advisory_xact_lock({}, hashtext({}))::text) IS NULL END",
      insert_new, kLockClass, first_key);
}

// Integers and money have no such values, and numeric(p,s) has only NaN.
bool is_postgres_number_word(const SqlType& type, std::string_view text) {
  if (type.kind != SqlType::Kind::floating && type.name != "numeric") return false;
  if (text.find_first_of("+-") == 0) text.remove_prefix(1);
  return equal_ignoring_case(text, "nan") ||
         (!type.scale && (equal_ignoring_case(text, "inf") || equal_ignoring_case(text, "infinity")));
}

bool is_in_floating_range(const SqlType& type, std::string_view text) {
  if (text.starts_with('+')) text.remove_prefix(1);
  return type.name == "real" ? parse_decimal<float>(text).has_value() : parse_decimal<double>(text).has_value();
}

// The server also takes the beginning of each word.
bool is_postgres_boolean(std::string_view text) {
  const auto begins = [&](std::string_view word) { return equal_ignoring_case(word.substr(0, text.size()), text); };
  return !text.empty() && std::ranges::any_of(std::array{"true", "false", "yes", "no", "on", "off", "1", "0"}, begins);
}

bool may_be_uuid(std::string_view text) {
  constexpr std::ptrdiff_t kDigits = 32;
  return text.find_first_not_of("0123456789abcdefABCDEF-{}") == std::string_view::npos &&
         std::ranges::count_if(text, [](char c) { return c != '-' && c != '{' && c != '}'; }) == kDigits;
}

class PostgresDialect : public SqlDialect {
 public:
  PostgresDialect()
      : SqlDialect({.default_port = 5432,
                    .tls_through_proxy = true,
                    .returns_new_keys = true,
                    .casts_to_column_types = true,
                    .types = {.key = "text COLLATE \"C\"",
                              .digest = "bytea",
                              .bytes = "bytea",
                              .text = "text",
                              .bigint = "bigint",
                              .timestamp = "timestamptz",
                              .smallint = "smallint",
                              .subject = "text",
                              .label = "text",
                              .inserted_at = "timestamptz NOT NULL DEFAULT now()"},
                    .rules = postgres_rules(),
                    .settings_query = kPostgresSettings,
                    .essential_setting = "fsync",
                    .volatile_storage = "an UNLOGGED or foreign table, which a crash can empty; use logged tables",
                    .written_rows_query = "SELECT sum(n_tup_ins + n_tup_upd) FROM pg_catalog.pg_stat_xact_user_tables",
                    .written_rows_view = "pg_stat_xact_user_tables",
                    .lock_query = "SELECT pg_advisory_xact_lock(1752132709, hashtext($1))::text"}) {}

  OpenSql open(const SqlServer& server) const override { return open_postgres(server); }

  void append_place(std::string& out, std::size_t number) const override {
    out.append("$").append(std::to_string(number));
  }

  std::string hexadecimal(const std::string& column, bool text) const override {
    return "encode(" + (text ? "convert_to(" + column + ", 'UTF8')" : column) + ", 'hex')";
  }

  // PostgreSQL takes a session for idle while values are on their way to it.
  std::string begin_statement(std::size_t bytes) const override {
    const Nanoseconds way = time_on_slowest_link(bytes);
    return fmt::format("BEGIN ISOLATION LEVEL read committed; SET LOCAL idle_in_transaction_session_timeout = {}",
                       std::chrono::duration_cast<std::chrono::milliseconds>(kIdleInTransaction + way).count());
  }

  std::string insert_new_statement(const SqlInto& into, const std::string& key, std::size_t rows,
                                   bool guard) const override {
    std::string statement = insert_statement(*this, into, rows) + unless_there(key);
    return guard ? with_durable_duplicates(statement, into.packed.empty() ? "$1" : "($1::text[])[1]")
                 : std::move(statement);
  }

  // A key that is there is refused by its constraint; the division refuses what a trigger kept out of the inbox.
  std::string claim_and_write_statement(const SqlInto& inbox, const SqlInto& table, std::size_t rows) const override {
    return fmt::format("WITH claimed AS ({} RETURNING 1), written AS ({}) SELECT 1 / (count(*) = {})::int FROM claimed",
                       insert_statement(*this, inbox, rows),
                       insert_statement(*this, table, rows, "", rows * inbox.columns.size()), rows);
  }

  std::string upsert_statement(const SqlTable& table, std::size_t rows, const SqlLayout& layout) const override {
    return insert_statement(*this, into_table(table), rows, " AS held") + postgres_update(table, layout);
  }

  std::vector<SqlQuestion> table_questions(const std::string& table) const override {
    const auto query = [](const char* storage, const char* may_skip, const char* privileges = "") {
      return fmt::format(fmt::runtime(kAskPostgres), fmt::arg("storage", storage), fmt::arg("may_skip", may_skip),
                         fmt::arg("privileges", privileges));
    };
    const std::vector<SqlValue> name{sql_text(quoted(*this, table))};
    return {{query(kAllStorage, kMaySkip, kColumnPrivileges), name},
            {query(kAllStorage, kMaySkip), name},
            {query(kAllStorage, "'n'"), name, "triggers", "pg_trigger and pg_get_functiondef"},
            {query(kOwnStorage, "'n'"), name, "partitions and triggers", "pg_inherits, pg_rewrite and pg_depend"}};
  }

  std::optional<SqlQuestion> privilege_question(const SqlNeed& need) const override {
    SqlQuestion question{"", {sql_text(quoted(*this, need.on.table))}, nullptr, "the privilege functions"};
    if (need.kind != SqlNeed::Kind::sequences) {
      const char* function = need.kind == SqlNeed::Kind::remove ? "has_table_privilege" : "has_any_column_privilege";
      question.statement =
          fmt::format("SELECT 1 WHERE NOT {}(to_regclass($1)::oid, '{}')", function, privilege_name(need.kind));
      return question;
    }
    std::string written;
    for (const std::string& column : need.on.columns) written.append(",").append(column);
    question.values.push_back(sql_text(written));
    // Without CASE, the planner may apply the function to a relation that is no sequence, which is an error.
    question.statement = fmt::format(
        "SELECT 1 {} JOIN pg_catalog.pg_attribute c ON c.attrelid = a.adrelid AND c.attnum = a.adnum"
        " WHERE a.adrelid = to_regclass($1) AND c.attname::text <> ALL (string_to_array($2, ','))"
        " AND CASE WHEN s.relkind = 'S' THEN NOT has_sequence_privilege(s.oid, 'USAGE, UPDATE') END",
        kDefaultSequences);
    return question;
  }

  std::optional<SqlQuestion> index_question(const std::string& table, const std::string& column) const override {
    return SqlQuestion{
        "SELECT 1 FROM pg_catalog.pg_index i JOIN pg_catalog.pg_attribute a ON a.attrelid = i.indrelid AND a.attnum = "
        "i.indkey[0] WHERE i.indrelid = to_regclass($1) AND i.indisvalid AND a.attname::text = $2",
        {sql_text(quoted(*this, table)), sql_text(column)}};
  }

  std::string grantee(const std::string& user, const std::string&) const override { return enclosed('"', user); }

  std::string further_grants(const std::string& user, const std::vector<std::string>& tables) const override {
    std::set<std::string> schemas;
    std::string out, relations;
    for (const std::string& table : tables) {
      const std::string schema = split_table(table).schema;
      if (!schema.empty() && schemas.insert(schema).second)
        out += fmt::format("GRANT USAGE ON SCHEMA {} TO {};\n", quoted(*this, schema), grantee(user, table));
      relations += fmt::format("{}'{}'::regclass", relations.empty() ? "" : ", ", quoted(*this, table));
    }
    return out + fmt::format(fmt::runtime(kGrantSequences), kDefaultSequences, relations, enclosed('\'', user));
  }

  SqlType parse_type(const std::string& declaration) const override {
    SqlType type = parse_sql_type(declaration);
    if (type.name == "smallint") type.largest = std::to_string(INT16_MAX);
    if (type.name == "integer" || type.name == "int") type.largest = std::to_string(INT32_MAX);
    if (type.name == "bigint") type.largest = std::to_string(INT64_MAX);
    return type;
  }

  // A value that the server refuses costs the whole batch, and many round trips to find it.
  bool fit_value(const SqlType& type, bool allow_rounding, SqlValue& value) const override {
    const bool fits = fit_sql_value(type, allow_rounding, value);
    if (type.kind != SqlType::Kind::other && !type.is_number()) return fits;
    const std::string_view text = sql_trimmed(as_text(value.view()));
    if (!fits) return is_postgres_number_word(type, text);
    if (type.kind == SqlType::Kind::floating) return is_in_floating_range(type, text);
    if (type.name == "boolean") return is_postgres_boolean(text);
    return type.name != "uuid" || may_be_uuid(text);
  }

  bool is_exhausted_serial(const SqlRefusal& refusal, const std::string&) const override {
    return refusal.generated_overflow;
  }

  SqlDurability judge_durability(SqlSettings settings) const override {
    SqlDurability durability;
    for (const char* name : {"fsync", "full_page_writes"}) {
      if (settings[name] == "off") durability.findings.push_back(weak_setting(name, "off", "on"));
    }
    if (settings["may_log"] == "true") {
      durability.guard = true;
    } else if (!settings["synchronous_standby_names"].empty()) {
      durability.findings.push_back(
          {Risk::weak, "duplicate_durability",
           "duplicates cannot wait for the synchronous standby, so a failover can lose them; "
           "grant the user EXECUTE on pg_logical_emit_message, pg_advisory_xact_lock and hashtext"});
    }
    return durability;
  }
};

}  // namespace

const SqlDialect& postgres_dialect() {
  static const PostgresDialect dialect;
  return dialect;
}

}  // namespace holdfast
