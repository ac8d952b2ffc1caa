// The dialect of Oracle Database 12.2 and later, for a connection that binds arrays.
//
// An upsert is INSERT and UPDATE, not MERGE. A MERGE cannot select a long value from dual (ORA-01461), so it would
// have to send each payload twice, and it fails when two sessions insert the same key.
#include <fmt/format.h>

#include <algorithm>

#include "crypto/text.h"
#include "forwarder/targets/sql/checks/sql_privileges.h"
#include "forwarder/targets/sql/model/sql_dialect.h"
#include "forwarder/targets/sql/model/sql_name.h"
#include "forwarder/targets/sql/model/sql_number.h"
#include "forwarder/targets/sql/odbc/odbc_connection.h"
#include "spool/base/ascii.h"
#include "spool/base/check.h"

namespace holdfast {
namespace {

// ../RESPONSES.md says what the numbers mean.
std::vector<SqlRule> make_oracle_rules() {
  using enum SqlBlame;
  using enum OutcomeKind;
  std::vector<SqlRule> rules;
  const auto add = [&](SqlBlame blame, OutcomeKind kind, const char* code, std::initializer_list<int> numbers,
                       Reason reason = Reason::none) {
    for (const int number : numbers) rules.push_back({"", number, blame, kind, code, reason});
  };
  add(session, retry, "", {22,   28,   31,   45,   378,  602,   603,   609,   1012,  1041,  1043,  1089,  1092,
                           2396, 3113, 3114, 3122, 3135, 12153, 12537, 12547, 12570, 12583, 27146, 28511, 56600});
  add(session, retry, "", {25402, 25405, 25408, 3136, 3156, 12161});
  add(session, retry, "", {1033, 1034, 1109, 12170, 12541, 12543, 12545, 12262});
  add(session, retry, "no_database", {12154, 12505, 12514});
  add(session, retry, "no_resources", {18, 20, 2391, 12516, 12519, 12520});
  add(session, retry, "credentials_refused", {1005, 1017, 1045, 28000, 28001});
  add(session, retry, "certificate_refused", {29002, 29003, 29024});
  add(session, retry, "file_unusable", {28759});
  add(all, hold_target, "disk_full", {257, 1536, 1652, 1653, 1654, 1658, 1683, 1688, 1691, 1692, 12954, 65114});
  add(all, hold_target, "read_only", {372, 16000});
  add(all, retry, "no_resources", {4030, 4031, 30036});
  add(all, retry, "contended", {54, 60, 4061, 4068, 8177});
  add(one, retry, "contended", {1013});
  add(all, hold_lane, "no_table", {942});
  add(all, hold_lane, "no_column", {904});
  add(all, hold_lane, "no_privilege", {1031, 1950, 41900});
  add(all, hold_lane, "column_mismatch", {932, 32795, 54013});
  add(one, hold_lane, "column_mismatch", {1461});  // lengths are checked before, so the bind type is suspect
  add(all, hold_lane, "sequence_exhausted", {8004});
  add(all, hold_lane, "statement_refused", {957, 1502, 1732, 4098});
  add(one, retry, "parent_missing", {2291});
  add(one, retry, "no_partition", {14400});
  add(one, rejected, "", {1}, Reason::exists_otherwise);
  add(one, rejected, "", {1400, 1407, 1426, 1438, 1722, 1841, 2290, 12899, 14300, 40441}, Reason::rejected);
  rules.push_back({"45000", 0, one, retry, "raised"});
  rules.push_back({"22021", 0, one, hold_lane, "text_not_unicode"});
  rules.push_back({"HYT00", 0, one, retry, "contended"});
  return rules;
}

// A key is unique by a constraint or by an index. A constraint that is checked only at the commit arbitrates nothing.
constexpr const char* kAskOracle =
    "SELECT c.column_name,"
    " CASE WHEN c.data_type = 'VARCHAR2' AND c.char_length >= 200"
    " AND NVL(c.collation, 'BINARY') IN ('BINARY', 'USING_NLS_COMP') THEN 'y' ELSE 'n' END,"
    " CASE WHEN EXISTS (SELECT 1 FROM all_constraints k JOIN all_cons_columns p ON p.owner = k.owner"
    " AND p.constraint_name = k.constraint_name WHERE k.owner = c.owner AND k.table_name = c.table_name"
    " AND k.constraint_type IN ('P', 'U') AND k.status = 'ENABLED' AND k.deferred = 'IMMEDIATE'"
    " AND p.column_name = c.column_name AND NOT EXISTS (SELECT 1 FROM all_cons_columns q WHERE q.owner = k.owner"
    " AND q.constraint_name = k.constraint_name AND q.position > 1))"
    " OR EXISTS (SELECT 1 FROM all_indexes i JOIN all_ind_columns p ON p.index_owner = i.owner"
    " AND p.index_name = i.index_name WHERE i.table_owner = c.owner AND i.table_name = c.table_name"
    " AND i.uniqueness = 'UNIQUE' AND i.status <> 'UNUSABLE' AND p.column_name = c.column_name"
    " AND NOT EXISTS (SELECT 1 FROM all_ind_columns q WHERE q.index_owner = i.owner AND q.index_name = i.index_name"
    " AND q.column_position > 1)) THEN 'y' ELSE 'n' END,"
    " CASE WHEN EXISTS (SELECT 1 FROM all_tables t WHERE t.owner = c.owner AND t.table_name = c.table_name"
    " AND t.temporary = 'Y') THEN 'n' ELSE 'y' END,"
    " 'n', 'n', 'n',"
    " c.data_type || CASE WHEN c.data_type = 'NUMBER' AND c.data_scale IS NOT NULL"
    " THEN '(' || NVL(c.data_precision, 38) || ',' || c.data_scale || ')'"
    " WHEN c.data_type = 'RAW' THEN '(' || c.data_length || ')'"
    " WHEN c.char_length > 0 THEN '(' || c.char_length || CASE c.char_used WHEN 'C' THEN ' CHAR)' ELSE ' BYTE)' END END"
    " FROM all_tab_columns c"
    " WHERE c.owner = NVL(?, SYS_CONTEXT('USERENV', 'CURRENT_SCHEMA')) AND c.table_name = ?";

// A NUMBER keeps 38 digits, and turns what is below 1e-130 into zero.
bool fits_oracle_number(std::string_view text) {
  constexpr std::size_t kMaxDigits = 38;
  constexpr std::int64_t kMinExponent = -130;
  const auto number = parse_sql_number(text);
  if (!number || number->digits.size() > kMaxDigits) return false;
  return number->digits.empty() || whole_digits(*number) > kMinExponent;
}

// From the UTC text of fit_sql_value() to the session's format for the type.
bool fit_oracle_time(const SqlType& type, SqlValue& value) {
  constexpr std::string_view kToSeconds = "2026-01-02 03:04:05";
  std::string text(as_text(value.view()));
  if (text.size() < kToSeconds.size() || text.find_first_not_of("0123456789-:. ") != std::string::npos) return false;
  if (type.name == "date") {
    text.resize(kToSeconds.size());
  } else if (text.size() == kToSeconds.size()) {
    text += ".0";
  }
  if (type.declaration.ends_with("WITH TIME ZONE")) text += " +00:00";
  value = sql_text(std::move(text));
  return true;
}

class OracleDialect : public SqlDialect {
 public:
  explicit OracleDialect(std::span<const SqlRule> rules)
      : SqlDialect({.default_port = 1521,
                    .upper_case_names = true,
                    .columns_ignore_case = true,
                    .numeric_booleans = true,
                    .upsert_only_updates = true,
                    .reads_payload_as_is = true,
                    .has_if_not_exists = false,
                    .max_rows = 1000,  // of an IN list (ORA-01795)
                    .error_format = "ORA-{:05}",
                    .types = {.key = "VARCHAR2(200)",
                              .digest = "RAW(32)",
                              .bytes = "BLOB",
                              .text = "CLOB",
                              .bigint = "NUMBER(20)",
                              .timestamp = "TIMESTAMP(9) WITH TIME ZONE",
                              .smallint = "NUMBER(3)",
                              .subject = "VARCHAR2(1024)",
                              .label = "VARCHAR2(255)",
                              .inserted_at = "TIMESTAMP WITH TIME ZONE DEFAULT CURRENT_TIMESTAMP NOT NULL",
                              .field = "VARCHAR2(4000)"},
                    .rules = rules,
                    .probe_query = "SELECT 1 FROM dual",
                    .first_row = " FETCH FIRST 1 ROWS ONLY",
                    .grants_column_select = false}) {}

  OpenSql open(const SqlServer& server) const override { return open_odbc(server, {}); }

  // Only digests come here: see SqlTraits::reads_payload_as_is.
  std::string hexadecimal(const std::string& column, bool) const override { return "LOWER(RAWTOHEX(" + column + "))"; }

  std::string prefix(const std::string& column, bool text, std::size_t size) const override {
    return text ? fmt::format("TO_CHAR(SUBSTR({}, 1, {}))", column, size)
                : fmt::format("DBMS_LOB.SUBSTR({}, {}, 1)", column, size);
  }

  std::string claim_and_write_statement(const SqlInto&, const SqlInto&, std::size_t) const override {
    CHECK(false);  // no connection to Oracle combines()
    return "";
  }

  std::string upsert_statement(const SqlTable& table, std::size_t, const SqlLayout& layout) const override {
    return update_statement(*this, table, layout);
  }

  std::vector<SqlQuestion> table_questions(const std::string& table) const override {
    const SqlTableName name = split_table(catalog_name(*this, table));
    return {{kAskOracle, {name.schema.empty() ? sql_null() : sql_text(name.schema), sql_text(name.table)}}};
  }

  // A table without a schema is the user's own, and Oracle refuses a grant to the owner.
  std::string grantee(const std::string& user, const std::string& table) const override {
    const std::string schema = split_table(table).schema;
    return schema.empty() || equal_ignoring_case(schema, user) ? "" : enclosed('"', catalog_name(*this, user));
  }

  SqlType parse_type(const std::string& declaration) const override {
    using enum SqlType::Kind;
    SqlType type;
    type.declaration = declaration;
    type.name = in_lower_case(declaration.substr(0, declaration.find_first_of(" (")));
    const auto is = [&](std::initializer_list<std::string_view> names) {
      return std::ranges::count(names, type.name) > 0;
    };
    const auto number_after = [&](char mark) {
      const std::size_t at = declaration.find(mark) + 1;
      return parse_decimal<int>(std::string_view(declaration).substr(at, declaration.find_first_of(" ,)", at) - at));
    };
    if (is({"varchar2", "nvarchar2", "char", "nchar", "clob", "nclob", "long"})) type.kind = text;
    if (is({"raw", "blob"}) || declaration == "LONG RAW") type.kind = binary;
    if (is({"number"})) type.kind = decimal;
    if (is({"float", "binary_float", "binary_double"})) type.kind = floating;
    if (is({"timestamp", "date"})) type.kind = timestamp;  // a DATE has a time of day
    type.is_instant = type.kind == timestamp && declaration.ends_with("TIME ZONE");
    if (is({"json"})) type.kind = json;
    type.bound_last = is({"blob", "clob", "nclob", "long", "json"});
    if (type.kind == decimal) type.scale = number_after(',');
    if (const auto length = number_after('('); length && (type.kind == text || type.kind == binary))
      type.length = static_cast<std::size_t>(*length);
    type.length_in_bytes = !declaration.ends_with("CHAR)");
    return type;
  }

  bool fit_value(const SqlType& type, bool allow_rounding, SqlValue& value) const override {
    if (!fit_sql_value(type, allow_rounding, value)) return false;
    if (type.kind == SqlType::Kind::timestamp) return fit_oracle_time(type, value);
    if (type.kind == SqlType::Kind::decimal) return allow_rounding || fits_oracle_number(as_text(value.view()));
    return true;
  }

  bool is_exhausted_serial(const SqlRefusal&, const std::string&) const override { return false; }

  // The session forces each commit to wait for the redo log, or reports that it may not.
  SqlDurability judge_durability(SqlSettings) const override { return {}; }
};

}  // namespace

const SqlDialect& oracle_dialect() {
  static const auto* const rules = new std::vector(make_oracle_rules());  // an abandoned call may outlive main()
  static const OracleDialect dialect(*rules);
  return dialect;
}

}  // namespace holdfast
