#include "forwarder/targets/sql/sql_schema.h"

#include <fmt/format.h>

#include <algorithm>
#include <set>

#include "forwarder/targets/sql/sql_name.h"
#include "forwarder/targets/sql/sql_row.h"
#include "spool/base/ascii.h"

namespace holdfast {
namespace {

// Sources: PostgreSQL, "System Catalogs"; MariaDB, "Information Schema Tables". An index that is partial, on an
// expression, not valid, or checked only at the commit (deferrable) arbitrates nothing.
// A domain is reported as its base type.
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
    " SELECT format_type(id, m) FROM d ORDER BY n DESC LIMIT 1)"
    " FROM pg_catalog.pg_class c JOIN pg_catalog.pg_attribute a ON a.attrelid = c.oid"
    " JOIN pg_catalog.pg_type t ON t.oid = a.atttypid"
    " LEFT JOIN pg_catalog.pg_collation l ON l.oid = a.attcollation"
    " WHERE c.oid = to_regclass($1) AND a.attnum > 0 AND NOT a.attisdropped";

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

// An index on the beginning of a column (SUB_PART) takes two keys for one. A number that the table gives itself
// conflicts with nothing that is sent. MariaDB opens every table of the server unless each catalog table is
// restricted by constants, so the schema and the name are repeated.
constexpr const char* kAskMysql =
    "SELECT c.COLUMN_NAME,"
    " IF(c.CHARACTER_MAXIMUM_LENGTH >= 200 AND (c.DATA_TYPE = 'varbinary'"
    " OR (c.DATA_TYPE IN ('varchar', 'char') AND c.COLLATION_NAME LIKE '%\\_bin')), 'y', 'n'),"
    " IF(EXISTS (SELECT 1 FROM information_schema.STATISTICS s WHERE s.TABLE_SCHEMA = COALESCE(?, DATABASE())"
    " AND s.TABLE_NAME = ? AND s.NON_UNIQUE = 0 GROUP BY s.INDEX_NAME HAVING COUNT(*) = 1"
    " AND MAX(s.COLUMN_NAME) = c.COLUMN_NAME AND MAX(s.SUB_PART) IS NULL), 'y', 'n'),"
    " IF(e.TRANSACTIONS = 'YES', 'y', 'n'),"
    " IF(EXISTS (SELECT 1 FROM information_schema.STATISTICS s JOIN information_schema.COLUMNS o"
    " ON o.TABLE_SCHEMA = COALESCE(?, DATABASE()) AND o.TABLE_NAME = ? AND o.COLUMN_NAME = s.COLUMN_NAME"
    " WHERE s.TABLE_SCHEMA = COALESCE(?, DATABASE()) AND s.TABLE_NAME = ? AND s.NON_UNIQUE = 0"
    " GROUP BY s.INDEX_NAME HAVING SUM(s.COLUMN_NAME = c.COLUMN_NAME) = 0"
    " AND SUM(o.EXTRA LIKE '%auto_increment%') = 0), 'y', 'n'),"
    " 'n', IF(c.EXTRA LIKE '%auto_increment%', 'y', 'n'), c.COLUMN_TYPE"
    " FROM information_schema.COLUMNS c JOIN information_schema.TABLES t"
    " ON t.TABLE_SCHEMA = COALESCE(?, DATABASE()) AND t.TABLE_NAME = ?"
    " LEFT JOIN information_schema.ENGINES e ON e.ENGINE = t.ENGINE"
    " WHERE c.TABLE_SCHEMA = COALESCE(?, DATABASE()) AND c.TABLE_NAME = ?";

std::string key_type(SqlDialect dialect) {
  return dialect == SqlDialect::postgres ? "text COLLATE \"C\"" : "VARCHAR(200) CHARACTER SET ascii COLLATE ascii_bin";
}

std::string digest_type(SqlDialect dialect) {
  return dialect == SqlDialect::postgres ? "bytea" : "BINARY(32)";
}

std::string column_type(SqlDialect dialect, const SqlColumn& column) {
  if (!column.type.empty()) return column.type;
  const bool postgres = dialect == SqlDialect::postgres;
  switch (column.source) {
    case ColumnSource::payload:
      return postgres ? "bytea" : "LONGBLOB";
    case ColumnSource::payload_text:
    case ColumnSource::field:
    case ColumnSource::header:
      return postgres ? "text" : "LONGTEXT";
    case ColumnSource::key:
      return key_type(dialect);
    case ColumnSource::stream_sequence:
    case ColumnSource::spool_sequence:
    case ColumnSource::timestamp_ns:
      return postgres ? "bigint" : "BIGINT";
    case ColumnSource::timestamp:
    case ColumnSource::accepted_at:
      return postgres ? "timestamptz" : "DATETIME(6)";
    case ColumnSource::priority:
      return postgres ? "smallint" : "SMALLINT";
    case ColumnSource::subject:
      return postgres ? "text" : "VARCHAR(1024)";
    case ColumnSource::site:
    case ColumnSource::source:
    case ColumnSource::stream:
    case ColumnSource::clock:
      return postgres ? "text" : "VARCHAR(255)";
  }
  return "";
}

std::string end_of_table(SqlDialect dialect) {
  return dialect == SqlDialect::postgres ? "\n);\n" : "\n) ENGINE = InnoDB DEFAULT CHARACTER SET utf8mb4;\n";
}

std::string inbox_schema(SqlDialect dialect, const std::string& inbox) {
  const bool postgres = dialect == SqlDialect::postgres;
  const auto name = [&](const char* column) { return quoted(dialect, column); };
  return fmt::format("CREATE TABLE {} (\n  {} {} NOT NULL PRIMARY KEY,\n  {} {},\n  {} {}{}", quoted(dialect, inbox),
                     name(kInboxKey), key_type(dialect), name(kDigestColumn), digest_type(dialect), name("taken_at"),
                     postgres ? "timestamptz NOT NULL DEFAULT now()" : "TIMESTAMP(6) NOT NULL DEFAULT NOW(6)",
                     end_of_table(dialect));
}

std::string table_schema(SqlDialect dialect, const SqlTable& table) {
  std::string out = "CREATE TABLE " + quoted(dialect, table.name) + " (";
  const char* comma = "\n  ";
  const auto add = [&](const std::string& name, const std::string& type, const char* rest) {
    out.append(comma).append(quoted(dialect, name)).append(" ").append(type).append(rest);
    comma = ",\n  ";
  };
  if (table.effect_key) add(table.effect_column, key_type(dialect), " NOT NULL PRIMARY KEY");
  if (table.mode == SqlMode::insert) add(kDigestColumn, digest_type(dialect), " NOT NULL");
  for (const SqlColumn& column : table.columns)
    add(column.name, column_type(dialect, column), column.required ? " NOT NULL" : "");
  return out + end_of_table(dialect);
}

bool same_name(SqlDialect dialect, const std::string& a, const std::string& b) {
  return dialect == SqlDialect::mysql ? equal_ignoring_case(a, b) : a == b;
}

}  // namespace

const SqlColumnFact* find_fact(SqlDialect dialect, const std::vector<SqlColumnFact>& facts, const std::string& name) {
  const auto found = std::ranges::find_if(facts, [&](const auto& fact) { return same_name(dialect, fact.name, name); });
  return found == facts.end() ? nullptr : &*found;
}

std::string sql_schema(SqlDialect dialect, const std::vector<SqlTable>& tables) {
  std::set<std::string> made;
  std::string out;
  const auto add = [&](const std::string& name, const std::string& text) {
    if (made.insert(name).second) out += (out.empty() ? "" : "\n") + text;
  };
  for (const SqlTable& table : tables) {
    if (table.mode == SqlMode::inbox) add(table.inbox, inbox_schema(dialect, table.inbox));
    add(table.name, table_schema(dialect, table));
  }
  return out;
}

SqlQuestion table_question(SqlDialect dialect, const std::string& table, SqlScope scope) {
  SqlQuestion question;
  if (dialect == SqlDialect::postgres) {
    question.statement = fmt::format(fmt::runtime(kAskPostgres),
                                     fmt::arg("storage", scope == SqlScope::columns ? kOwnStorage : kAllStorage),
                                     fmt::arg("may_skip", scope == SqlScope::triggers ? kMaySkip : "'n'"));
    question.values.push_back(sql_text(quoted(dialect, table)));
    return question;
  }
  const SqlTableName name = split_table(table);
  question.statement = kAskMysql;
  for (auto pairs = std::ranges::count(question.statement, '?') / 2; pairs > 0; --pairs) {
    question.values.push_back(name.schema.empty() ? sql_null() : sql_text(name.schema));
    question.values.push_back(sql_text(name.table));
  }
  return question;
}

std::vector<SqlColumnFact> table_facts(SqlDialect dialect, const SqlRows& answer) {
  constexpr std::size_t kCells = 8;
  std::vector<SqlColumnFact> facts;
  for (const auto& row : answer.rows) {
    if (row.size() != kCells || !row[0]) continue;
    const auto yes = [&row](std::size_t cell) { return row[cell] == "y"; };
    facts.push_back(
        {*row[0], yes(1), yes(2), yes(3), yes(4), yes(5), yes(6), parse_sql_type(dialect, row[7].value_or(""))});
  }
  return facts;
}

std::optional<Outcome> table_trouble(SqlDialect dialect, const std::vector<SqlColumnFact>& facts,
                                     const std::vector<std::string>& written, const std::string& key, bool only_key) {
  if (facts.empty()) return hold_lane("no_table");
  if (!facts.front().durable) return hold_lane("table_not_transactional");
  for (const std::string& name : written) {
    if (!has_column(dialect, facts, name)) return hold_lane("no_column");
  }
  if (key.empty()) return std::nullopt;
  const SqlColumnFact* fact = find_fact(dialect, facts, key);
  if (fact == nullptr) return hold_lane("no_column");
  if (!fact->unique) return hold_lane("no_unique_key");
  if (!fact->exact) return hold_lane("key_not_exact");
  if (only_key && fact->other_unique) return hold_lane("other_unique_key");
  return std::nullopt;
}

bool has_column(SqlDialect dialect, const std::vector<SqlColumnFact>& facts, const std::string& name) {
  return find_fact(dialect, facts, name) != nullptr;
}

}  // namespace holdfast
