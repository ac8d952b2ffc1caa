// The dialect of MariaDB and Oracle MySQL. Sources: MariaDB, "MariaDB Error Codes" and "Information Schema Tables".
#include <fmt/format.h>

#include <algorithm>

#include "crypto/text.h"
#include "forwarder/encoding/utc_time.h"
#include "forwarder/targets/sql/checks/sql_privileges.h"
#include "forwarder/targets/sql/model/sql_dialect.h"
#include "forwarder/targets/sql/model/sql_name.h"
#include "forwarder/targets/sql/model/sql_number.h"
#include "forwarder/targets/sql/model/sql_version.h"
#include "forwarder/targets/sql/mysql/mysql_connection.h"
#include "spool/base/ascii.h"

namespace holdfast {
namespace {

std::span<const SqlRule> mysql_rules() {
  using enum SqlBlame;
  using enum OutcomeKind;
  static constexpr SqlRule kRules[] = {
      {"", 1053, session, retry, ""},  // it shuts down
      {"", 1927, session, retry, ""},  // the connection was killed
      {"", 1047, session, retry, ""},  // a cluster's node that is not ready
      {"", 1152, session, retry, ""},  // the connection was given up
      {"", 1158, session, retry, ""},
      {"", 1159, session, retry, ""},
      {"", 1160, session, retry, ""},
      {"", 1161, session, retry, ""},
      {"", 4031, session, retry, ""},              // idle for too long
      {"", 1040, session, retry, "no_resources"},  // connections
      {"", 1203, session, retry, "no_resources"},
      {"", 1226, session, retry, "no_resources"},
      {"", 1044, session, retry, "credentials_refused"},
      {"", 1045, session, retry, "credentials_refused"},
      {"", 1129, session, retry, "credentials_refused"},  // the host is blocked
      {"", 1130, session, retry, "credentials_refused"},
      {"", 1698, session, retry, "credentials_refused"},
      {"", 1820, session, retry, "credentials_refused"},  // the password has expired
      {"", 1862, session, retry, "credentials_refused"},
      {"", 3118, session, retry, "credentials_refused"},  // the account is locked
      {"", 4151, session, retry, "credentials_refused"},
      {"", 1049, session, retry, "no_database"},
      {"", 3159, session, retry, "tls_required"},  // require_secure_transport
      {"", 1021, all, hold_target, "disk_full"},
      {"", 1114, all, hold_target, "disk_full"},
      {"", 1026, all, hold_target, "disk_full"},  // an error when writing
      {"", 1037, all, retry, "no_resources"},
      {"", 1041, all, retry, "no_resources"},
      {"", 1135, all, retry, "no_resources"},
      {"", 1206, all, retry, "no_resources"},  // locks
      {"", 1461, all, retry, "no_resources"},  // prepared statements
      {"", 1290, all, hold_target, "read_only"},
      {"", 1792, all, hold_target, "read_only"},
      {"", 1836, all, hold_target, "read_only"},
      {"", 1874, all, hold_target, "read_only"},  // innodb_read_only
      {"", 1020, all, retry, "contended"},
      {"", 1205, all, retry, "contended"},  // a lock that is not given
      {"", 1213, all, retry, "contended"},  // deadlock
      {"", 1317, one, retry, "contended"},  // somebody killed the statement
      {"", 1615, all, retry, "contended"},  // the table changed meanwhile
      {"", 1637, all, retry, "contended"},
      {"", 1969, one, retry, "contended"},  // the statement took too long
      {"", 3024, one, retry, "contended"},
      {"", 1142, all, hold_lane, "no_privilege"},
      {"", 1143, all, hold_lane, "no_privilege"},
      {"", 1227, all, hold_lane, "no_privilege"},
      {"", 1146, all, hold_lane, "no_table"},
      {"", 1054, all, hold_lane, "no_column"},
      {"", 1364, all, hold_lane, "column_mismatch"},  // a column without a default, which gets no value from us
      {"", 1423, all, hold_lane, "column_mismatch"},
      {"", 1906, all, hold_lane, "column_mismatch"},  // the table makes the value itself
      {"", 3105, all, hold_lane, "column_mismatch"},  // the same in Oracle MySQL
      {"", 167, all, hold_lane, "sequence_exhausted"},
      {"", 1467, all, hold_lane, "sequence_exhausted"},
      {"", 4084, all, hold_lane, "sequence_exhausted"},
      {"", 1665, all, hold_lane, "statement_refused"},  // binlog_format = STATEMENT
      {"", 1064, all, hold_lane, "statement_refused"},
      {"", 1136, all, hold_lane, "statement_refused"},
      {"", 1235, all, hold_lane, "statement_refused"},
      {"", 1295, all, hold_lane, "statement_refused"},
      {"", 1471, all, hold_lane, "statement_refused"},  // the table takes no INSERT
      {"", 1048, one, rejected, "", Reason::rejected},  // NULL
      {"", 1264, one, rejected, "", Reason::rejected},  // out of range
      {"", 1265, one, rejected, "", Reason::rejected},
      {"", 1292, one, rejected, "", Reason::rejected},
      {"", 1300, one, rejected, "", Reason::rejected},  // not UTF-8
      {"", 1366, one, rejected, "", Reason::rejected},
      {"", 1367, one, rejected, "", Reason::rejected},
      {"", 1369, one, rejected, "", Reason::rejected},  // WITH CHECK OPTION of a view
      {"", 1406, one, rejected, "", Reason::rejected},  // too long for the column
      {"", 1411, one, rejected, "", Reason::rejected},
      {"", 1416, one, rejected, "", Reason::rejected},
      {"", 1526, one, retry, "no_partition"},  // one may still be made
      {"", 1690, one, rejected, "", Reason::rejected},
      {"", 3140, one, rejected, "", Reason::rejected},  // not JSON
      {"", 3141, one, rejected, "", Reason::rejected},  // not JSON, in a generated column
      {"", 3151, one, rejected, "", Reason::rejected},  // a JSON key is too long
      {"", 3156, one, rejected, "", Reason::rejected},  // a JSON value cannot be cast
      {"", 3157, one, rejected, "", Reason::rejected},  // JSON is nested too deeply
      {"", 3751, one, rejected, "", Reason::rejected},  // does not fit a functional index
      {"", 3752, one, rejected, "", Reason::rejected},  // out of range for one
      {"", 3903, one, rejected, "", Reason::rejected},  // a JSON value cannot be cast for one
      {"", 3904, one, rejected, "", Reason::rejected},  // a JSON value is out of range for one
      {"", 3907, one, rejected, "", Reason::rejected},  // too long for one
      {"", 3854, one, rejected, "", Reason::rejected},  // not in the column's character set
      {"", 1977, one, rejected, "", Reason::rejected},  // the same in MariaDB
      {"", 3988, one, rejected, "", Reason::rejected},  // the same, for a parameter
      {"", 1365, one, rejected, "", Reason::rejected},  // division by zero in a generated column
      {"", 3819, one, rejected, "", Reason::rejected},  // CHECK
      {"", 4025, one, rejected, "", Reason::rejected},
      {"", 1062, one, rejected, "", Reason::exists_otherwise},
      {"", 1586, one, rejected, "", Reason::exists_otherwise},
      {"", 1216, one, retry, "parent_missing"},
      {"", 1452, one, retry, "parent_missing"},
      {"", 1644, one, retry, "raised"},
      {"", 1118, one, rejected, "", Reason::oversize},
      {"", 3150, one, rejected, "", Reason::oversize},  // a JSON value
      {"", 1139, one, rejected, "", Reason::rejected},
      {"", 1301, one, rejected, "", Reason::oversize},  // a result above max_allowed_packet
  };
  return kRules;
}

constexpr const char* kMysqlSettings =
    "SHOW GLOBAL VARIABLES WHERE Variable_name IN ('innodb_flush_log_at_trx_commit', 'innodb_flush_method',"
    " 'innodb_doublewrite', 'log_bin', 'sync_binlog', 'rpl_semi_sync_master_enabled', 'rpl_semi_sync_source_enabled')";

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
    " 'n', IF(c.EXTRA LIKE '%auto_increment%', 'y', 'n'), c.COLUMN_TYPE,"
    " CONCAT(c.PRIVILEGES, IF(c.IS_NULLABLE = 'NO' OR c.EXTRA LIKE '%GENERATED%'"
    " OR COALESCE(c.COLUMN_DEFAULT, 'NULL') <> 'NULL', ',managed', ''))"
    " FROM information_schema.COLUMNS c JOIN information_schema.TABLES t"
    " ON t.TABLE_SCHEMA = COALESCE(?, DATABASE()) AND t.TABLE_NAME = ?"
    " LEFT JOIN information_schema.ENGINES e ON e.ENGINE = t.ENGINE"
    " WHERE c.TABLE_SCHEMA = COALESCE(?, DATABASE()) AND c.TABLE_NAME = ?";

std::string mysql_text_at_least(const std::string& sent, const std::string& held) {
  const auto both_match = [&](const char* pattern) {
    return fmt::format("CONVERT({0} USING utf8mb4) REGEXP {2} AND CONVERT({1} USING utf8mb4) REGEXP {2}", sent, held,
                       pattern);
  };
  const auto utc = [](const std::string& text) {
    return fmt::format(
        "CAST(LEFT({0}, LEAST(26, CHAR_LENGTH({0}) - IF({0} LIKE '%Z', 1, 6))) AS DATETIME(6))"
        " - INTERVAL IF({0} LIKE '%Z', '0:0', RIGHT({0}, 6)) HOUR_MINUTE",
        text);
  };
  return fmt::format(
      "CASE WHEN {2} THEN CAST({0} AS DECIMAL(65,30)) >= CAST({1} AS DECIMAL(65,30))"
      " WHEN {3} THEN ({4}, {0}) >= ({5}, {1}) ELSE {0} >= {1} END",
      sent, held, both_match(kNumberPattern), both_match(kTimePattern), utc(sent), utc(held));
}

// MariaDB assigns from left to right, and later assignments see the earlier: the version goes last.
std::string mysql_assignments(const SqlTable& table, bool text_version) {
  const auto name = [](const std::string& column) { return quoted(mysql_dialect(), column); };
  const std::string version = table.version_column.empty() ? "" : name(table.version_column);
  const std::string sent = "VALUES(" + version + ")";
  std::string wins = text_version ? mysql_text_at_least(sent, version) : sent + " >= " + version;
  if (is_versioned_by_arrival(table)) wins = arrival_condition(sent, version);
  std::string out, last;
  for (const SqlColumn& column : table.columns) {
    if (!column.updated) continue;
    const std::string it = name(column.name);
    std::string value = "VALUES(" + it + ")";
    if (!version.empty()) value = fmt::format("IF({} IS NULL OR {}, {}, {})", version, wins, value, it);
    std::string& where = column.name == table.version_column ? last : out;
    where += fmt::format("{}{} = {}", out.empty() && &where == &out ? "" : ", ", it, value);
  }
  if (out.empty() && !last.empty()) last.erase(0, 2);
  return out + last;
}

std::string mysql_update(const SqlTable& table, const SqlLayout& layout) {
  std::string out = " ON DUPLICATE KEY UPDATE ";
  // Oracle MySQL repeats the last number of an exhausted AUTO_INCREMENT, and would update the row that has it. If the
  // row belongs to another key, the subquery fails with error 1242.
  if (!layout.last_serial.empty())
    out += fmt::format("{0} = IF({0} = VALUES({0}), {0}, (SELECT 1 UNION SELECT 2)), ",
                       quoted(mysql_dialect(), table.effect_column));
  return out + mysql_assignments(table, layout.text_version);
}

// Accepts the words that PostgreSQL does.
bool fit_boolean(SqlValue& value) {
  const std::string word = in_lower_case(sql_trimmed(as_text(value.view())));
  for (const auto& [yes, no] : {std::pair("true", "false"), {"t", "f"}, {"yes", "no"}, {"y", "n"}, {"on", "off"}}) {
    if (word != yes && word != no) continue;
    value = sql_text(word == yes ? "1" : "0");
    return true;
  }
  return false;
}

// MySQL would store the character codes of the digits.
bool fit_bits(SqlValue& value) {
  const auto number = parse_decimal<std::uint64_t>(sql_trimmed(as_text(value.view())));
  if (!number) return false;
  value = {SqlValue::Form::bytes, {}, {}};
  for (int shift = 56; shift >= 0; shift -= 8) value.own.push_back(static_cast<char>(*number >> shift));
  return true;
}

class MysqlDialect : public SqlDialect {
 public:
  MysqlDialect()
      : SqlDialect({.default_port = 3306,
                    .quote = '`',
                    .columns_ignore_case = true,
                    .numeric_booleans = true,
                    .combined_needs_rollback = true,
                    .upsert_matches_any_key = true,
                    .affected_by_update = 2,
                    .has_short_float = true,
                    .default_second_digits = 0,
                    .types = {.key = "VARCHAR(200) CHARACTER SET ascii COLLATE ascii_bin",
                              .digest = "BINARY(32)",
                              .bytes = "LONGBLOB",
                              .text = "LONGTEXT",
                              .bigint = "BIGINT",
                              .timestamp = "DATETIME(6)",
                              .smallint = "SMALLINT",
                              .subject = "VARCHAR(1024)",
                              .label = "VARCHAR(255)",
                              .inserted_at = "TIMESTAMP(6) NOT NULL DEFAULT NOW(6)",
                              .row_id = "BIGINT NOT NULL AUTO_INCREMENT PRIMARY KEY"},
                    .table_options = " ENGINE = InnoDB DEFAULT CHARACTER SET utf8mb4",
                    .rules = mysql_rules(),
                    .settings_query = kMysqlSettings,
                    .essential_setting = "innodb_flush_log_at_trx_commit"}) {}

  OpenSql open(const SqlServer& server) const override { return open_mysql(server); }

  std::string hexadecimal(const std::string& column, bool text) const override {
    return "LOWER(HEX(" + (text ? "CONVERT(" + column + " USING utf8mb4)" : column) + "))";
  }

  std::string claim_and_write_statement(const SqlInto& inbox, const SqlInto& table, std::size_t rows) const override {
    return fmt::format("BEGIN NOT ATOMIC START TRANSACTION; {}; {}; COMMIT; END", insert_statement(*this, inbox, rows),
                       insert_statement(*this, table, rows, "", rows * inbox.columns.size()));
  }

  std::string upsert_statement(const SqlTable& table, std::size_t rows, const SqlLayout& layout) const override {
    return insert_statement(*this, into_table(table), rows) + mysql_update(table, layout);
  }

  std::vector<SqlQuestion> table_questions(const std::string& table) const override {
    const SqlTableName name = split_table(table);
    SqlQuestion question{kAskMysql, {}};
    for (auto pairs = std::ranges::count(question.statement, '?') / 2; pairs > 0; --pairs) {
      question.values.push_back(name.schema.empty() ? sql_null() : sql_text(name.schema));
      question.values.push_back(sql_text(name.table));
    }
    return {question};
  }

  // The server checks privileges when it prepares a statement. Its catalog would not show those of roles.
  std::optional<SqlQuestion> privilege_question(const SqlNeed& need) const override {
    const auto for_each_column = [&](const char* pattern) {
      return join_each(need.on.columns, ", ", [&](const std::string& column) {
        return fmt::format(fmt::runtime(pattern), quoted(*this, column));
      });
    };
    const auto prepare = [](const std::string& statement) {
      return SqlQuestion{"PREPARE holdfast FROM " + enclosed('\'', statement), {}};
    };
    const std::string table = quoted(*this, need.on.table);
    switch (need.kind) {
      case SqlNeed::Kind::insert:
        return prepare(fmt::format("INSERT INTO {} SET {}", table, for_each_column("{} = NULL")));
      case SqlNeed::Kind::select:
        return prepare(fmt::format("SELECT {} FROM {}", for_each_column("{}"), table));
      case SqlNeed::Kind::update:
        return prepare(fmt::format("UPDATE {} SET {}", table, for_each_column("{} = NULL")));
      case SqlNeed::Kind::remove:
        return prepare("DELETE FROM " + table);
      case SqlNeed::Kind::sequences:
        break;
    }
    return std::nullopt;
  }

  std::optional<SqlQuestion> index_question(const std::string& table, const std::string& column) const override {
    const SqlTableName name = split_table(table);
    return SqlQuestion{
        "SELECT 1 FROM information_schema.STATISTICS WHERE TABLE_SCHEMA = COALESCE(?, DATABASE()) AND TABLE_NAME = ? "
        "AND COLUMN_NAME = ? AND SEQ_IN_INDEX = 1",
        {name.schema.empty() ? sql_null() : sql_text(name.schema), sql_text(name.table), sql_text(column)}};
  }

  std::string grantee(const std::string& user, const std::string&) const override {
    return enclosed('`', user) + "@`%`";
  }

  std::string further_grants(const std::string&, const std::vector<std::string>&) const override {
    return "-- If the account has another host than %, such as localhost, use that above.\n";
  }

  // MariaDB's JSON is LONGTEXT with a constraint, which the catalog hides from a user who has only table privileges.
  // A view or column privileges hide it entirely, so the key `types` decides then.
  Result<void> complete_types(SqlConnection& connection, const SqlTable& table, std::span<SqlType> types,
                              std::vector<RetentionFinding>& findings) const override {
    std::optional<std::string> definition;  // empty if it is hidden
    for (std::size_t i = 0; i < types.size(); ++i) {
      if (!table.columns[i].needs_payload() || types[i].name != "longtext") continue;
      if (!definition) {
        const auto answer = connection.run("SHOW CREATE TABLE " + quoted(*this, table.name), {});
        if (!answer.ok()) return answer.error();
        const auto* refusal = std::get_if<SqlRefusal>(&*answer);
        if (refusal != nullptr && meaning_of(*this, *refusal, {}).outcome.kind == OutcomeKind::retry)
          return session_error(*this, *refusal);
        const auto* shown = std::get_if<SqlRows>(&*answer);
        const bool is_table = shown != nullptr && !shown->rows.empty() && shown->rows[0].size() == 2;
        definition = is_table ? in_lower_case(shown->rows[0][1].value_or("")) : "";
        std::erase(*definition, '`');
      }
      const SqlColumn& column = table.columns[i];
      const std::string check = "check (json_valid(" + in_lower_case(column.name) + "))";
      types[i].checks_json =
          definition->empty() ? in_lower_case(column.type) == "json" : definition->find(check) != std::string::npos;
      if (definition->empty() && column.type.empty() && column.reads_json())
        findings.push_back({Risk::unverified, "table_definition",
                            "the server hides whether column " + column.name + " of table " + table.name +
                                R"( is JSON, so it counts as text; list it in `types` as "json" or "longtext")"});
    }
    return {};
  }

  SqlType parse_type(const std::string& declaration) const override {
    SqlType type = parse_sql_type(declaration);
    if (type.name == "text" && !type.length) type.length = 0xffff;
    type.is_instant = type.name == "timestamp";
    const int sign_bits = declaration.find("unsigned") == std::string::npos ? 1 : 0;
    for (const auto& [name, bits] :
         {std::pair("tinyint", 8), {"smallint", 16}, {"mediumint", 24}, {"int", 32}, {"bigint", 64}}) {
      if (type.name == name) type.largest = std::to_string(~std::uint64_t{0} >> (64 - bits + sign_bits));
    }
    return type;
  }

  bool fit_value(const SqlType& type, bool allow_rounding, SqlValue& value) const override {
    if (!fit_sql_value(type, allow_rounding, value))
      return type.declaration.starts_with("tinyint(1)") && fit_boolean(value);  // MySQL's BOOLEAN
    const std::string_view text = as_text(value.view());
    if (type.kind == SqlType::Kind::json) return allow_rounding || json_numbers_fit(text);
    if (type.kind != SqlType::Kind::other) return true;
    if (type.name == "bit")
      return fit_bits(value) || (type.declaration == "bit(1)" && fit_boolean(value) && fit_bits(value));
    if (type.name == "enum" || type.name == "set")  // a number that is not a member would select one by its position
      return !parse_sql_number(sql_trimmed(text)) ||
             type.declaration.find('\'' + std::string(text) + '\'') != std::string::npos;
    if (type.name == "year")  // 26 would become 2026
      return text.size() == 4 && parse_decimal<unsigned>(text).value_or(0) >= 1000;
    return true;
  }

  // MariaDB does not read RFC 3339, and keeps at most six decimals.
  std::string timestamp_text(std::int64_t ns_since_1970) const override {
    constexpr std::size_t kToMicroseconds = 26;
    std::string text = format_time(ns_since_1970);
    text[text.find('T')] = ' ';
    text.resize(kToMicroseconds);
    return text;
  }

  // Oracle MySQL reports an exhausted AUTO_INCREMENT as a duplicate of its last number. For an upsert, see
  // mysql_update().
  bool is_exhausted_serial(const SqlRefusal& refusal, const std::string& last_serial) const override {
    constexpr int kMysqlDuplicate = 1062, kSubqueryHasSeveralRows = 1242;
    if (last_serial.empty()) return false;
    if (refusal.number == kSubqueryHasSeveralRows) return true;
    return refusal.number == kMysqlDuplicate && refusal.words.find("'" + last_serial + "'") != std::string::npos;
  }

  SqlDurability judge_durability(SqlSettings settings) const override {
    SqlDurability durability;
    auto& findings = durability.findings;
    if (const std::string& flush = settings["innodb_flush_log_at_trx_commit"]; flush == "0" || flush == "2")
      findings.push_back(weak_setting("innodb_flush_log_at_trx_commit", flush, "1"));
    if (settings["innodb_flush_method"] == "nosync")
      findings.push_back(weak_setting("innodb_flush_method", "nosync", "O_DIRECT or fsync"));
    if (settings["innodb_doublewrite"] == "OFF") findings.push_back(weak_setting("innodb_doublewrite", "OFF", "ON"));
    if (settings["log_bin"] != "ON") return durability;
    if (settings["sync_binlog"] != "1") findings.push_back(weak_setting("sync_binlog", "not 1", "1"));
    if (settings["rpl_semi_sync_master_enabled"] == "ON" || settings["rpl_semi_sync_source_enabled"] == "ON") {
      durability.guard = true;
      findings.push_back(
          {Risk::note, "semi_synchronous",
           "semi-synchronous replication confirms commits without a replica after its timeout; a failover "
           "can then lose them"});
    }
    return durability;
  }

  // Some session is always waiting on a busy server, so acknowledgements that keep arriving count as well.
  Result<bool> replicas_acknowledge(SqlConnection& connection) const override {
    std::string acknowledged;
    for (const bool again : {false, true}) {
      auto status = read_settings(*this, connection, "SHOW GLOBAL STATUS LIKE 'Rpl_semi_sync_%'");
      if (!status.ok()) return status.error();
      const std::string prefix =
          status->contains("Rpl_semi_sync_source_status") ? "Rpl_semi_sync_source_" : "Rpl_semi_sync_master_";
      const auto value = [&](const char* name) { return (*status)[prefix + name]; };
      if (value("status") != "ON") return true;  // a new commit would not wait either
      if (value("clients") == "0") return false;
      if (value("wait_sessions") == "0" || (again && value("yes_tx") != acknowledged)) return true;
      acknowledged = value("yes_tx");
    }
    return false;
  }
};

}  // namespace

const SqlDialect& mysql_dialect() {
  static const MysqlDialect dialect;
  return dialect;
}

}  // namespace holdfast
