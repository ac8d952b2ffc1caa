// Everything that differs between databases: syntax, types, catalog queries and error codes. To add a database,
// implement SqlDialect, and SqlConnection if it needs another client library.
//
// A dialect is immutable, lives as long as the program, and may be used from any thread.
#pragma once

#include <map>
#include <vector>

#include "forwarder/encoding/utc_time.h"
#include "forwarder/retention.h"
#include "forwarder/targets/sql/model/sql_connection.h"
#include "forwarder/targets/sql/model/sql_options.h"
#include "forwarder/targets/sql/model/sql_refusal.h"
#include "forwarder/targets/sql/model/sql_schema.h"
#include "forwarder/targets/sql/model/sql_statement.h"

namespace holdfast {

// Reads the server settings that decide whether a confirmed commit survives a crash or a failover.
//
// An error means that the connection failed. Nothing here needs a privilege that a new user lacks.
struct SqlDurability {
  std::vector<RetentionFinding> findings;
  // A transaction that writes nothing waits for no standby, so the dialect has to make its duplicates durable: in
  // insert_new_statement(), or by replicas_acknowledge().
  bool guard = false;
};

// Costs one round trip.
Result<SqlDurability> read_durability(const SqlDialect& dialect, SqlConnection& connection);

// Runs a query for names and values. Empty if the server refuses to answer.
using SqlSettings = std::map<std::string, std::string>;
Result<SqlSettings> read_settings(const SqlDialect& dialect, SqlConnection& connection, const char* statement);

RetentionFinding weak_setting(const char* name, std::string_view state, std::string_view remedy);

// The column types that sql_schema() prints.
struct SqlSchemaTypes {
  const char *key, *digest, *bytes, *text, *bigint, *timestamp, *smallint, *subject;
  const char* label;             // a short name, such as a site or a stream
  const char* inserted_at;       // a timestamp that defaults to the current time
  const char* field = nullptr;   // for fields and headers, if not `text`
  const char* row_id = nullptr;  // a generated primary key, if servers may refuse a table without one
};

// The differences that are plain data.
struct SqlTraits {
  std::uint16_t default_port = 0;
  bool tls_through_proxy = false;  // certificates are checked against SqlServer::host even with connect_to
  char quote = '"';                // around identifiers
  bool upper_case_names = false;   // identifiers are converted, as the database does with unquoted ones
  bool columns_ignore_case = false;
  bool numeric_booleans = false;         // true and false are sent as 1 and 0
  bool returns_new_keys = false;         // see insert_new_statement()
  bool combined_needs_rollback = false;  // a failed claim_and_write_statement() leaves its transaction open
  bool upsert_matches_any_key = false;   // an upsert acts on whichever unique constraint is violated first
  std::size_t affected_by_update = 1;    // what SqlRows::affected counts for a row that an upsert has changed
  // An upsert locks the rows that exist, inserts the others, and runs upsert_statement() for the locked ones.
  bool upsert_only_updates = false;
  bool reads_payload_as_is = false;       // hexadecimal() cannot take a payload column, and an empty one is NULL
  bool casts_to_column_types = false;     // a CAST to a column's type gives what the column would store
  bool has_if_not_exists = true;          // in CREATE TABLE
  bool has_short_float = false;           // FLOAT is a single, of which a query returns only 6 digits
  int default_second_digits = 6;          // of a time type that names no precision
  std::size_t max_rows = kMostValues;     // of a statement or a list of keys
  const char* error_format = "error {}";  // of an error number
  SqlSchemaTypes types = {};
  const char* table_options = "";  // at the end of CREATE TABLE
  std::span<const SqlRule> rules;
  const char* probe_query = "SELECT 1";
  const char* settings_query = nullptr;     // for judge_durability(); null: no setting can weaken a commit
  const char* essential_setting = nullptr;  // durability is unverified if the server hides this one
  // Describes the tables that are transactional but not durable, if there are any. allow_discard accepts them.
  const char* volatile_storage = nullptr;
  // Needed with SqlColumnFact::may_skip: counts the rows that the current transaction has written to any table.
  const char* written_rows_query = nullptr;
  const char* written_rows_view = nullptr;  // what that query needs access to
  const char* first_row = " LIMIT 1";       // at the end of a SELECT
  // Locks the name in its parameter until the transaction ends. Without it, SELECT FOR UPDATE is used.
  const char* lock_query = nullptr;
  bool grants_column_select = true;
};

// A privilege that the user needs, and on what.
struct SqlNeed {
  enum class Kind : std::uint8_t { insert, select, update, remove, sequences };  // the last: those of column defaults
  Kind kind = Kind::insert;
  SqlInto on;  // with `sequences`, the columns that are written, whose defaults are not used
};

class SqlDialect {
 public:
  explicit SqlDialect(const SqlTraits& traits) : traits_(traits) {}
  virtual ~SqlDialect() = default;

  const SqlTraits& traits() const { return traits_; }
  // With the database's own client library, or through ODBC if there is none.
  virtual OpenSql open(const SqlServer& server) const = 0;

  // Appends the placeholder of a parameter. The first has the number 1.
  virtual void append_place(std::string& out, std::size_t /*number*/) const { out.push_back('?'); }
  // An expression for the bytes of a quoted column, or for its text as UTF-8, in lower-case hexadecimal.
  virtual std::string hexadecimal(const std::string& column, bool text) const = 0;
  // An expression for the first bytes or characters of a quoted column.
  virtual std::string prefix(const std::string& column, bool /*text*/, std::size_t size) const {
    return "substr(" + column + ", 1, " + std::to_string(size) + ")";
  }
  // Starts a transaction that will send about this many bytes. Several statements are separated by "; ". Never sent to
  // Oracle: the connection turns autocommit off instead.
  virtual std::string begin_statement(std::size_t /*bytes*/) const { return "START TRANSACTION"; }
  // With returns_new_keys, skips the rows whose `key` exists and returns the keys of the others. Otherwise fails as a
  // whole if one exists, and the caller looks them up. `guard`: see SqlDurability.
  // MySQL's INSERT IGNORE would hide every other error of the row as a warning, a cut-off string included.
  virtual std::string insert_new_statement(const SqlInto& into, const std::string& /*key*/, std::size_t rows,
                                           bool /*guard*/) const {
    return insert_statement(*this, into, rows);
  }
  // Claims the rows in the inbox, writes them to the table, and commits; fails unless every key is new. Its values
  // are those of the claims, then those of the table. Used only if SqlConnection::combines().
  virtual std::string claim_and_write_statement(const SqlInto& inbox, const SqlInto& table, std::size_t rows) const = 0;
  // No two of the rows may have the same key.
  virtual std::string upsert_statement(const SqlTable& table, std::size_t rows, const SqlLayout& layout) const = 0;

  // The catalog query for table_facts(), followed by any fallbacks that need fewer privileges.
  virtual std::vector<SqlQuestion> table_questions(const std::string& table) const = 0;
  // A statement that changes nothing. If the user lacks the privilege, it returns a row if it sets `needed`, and is
  // refused otherwise. Nothing if the database cannot be asked.
  virtual std::optional<SqlQuestion> privilege_question(const SqlNeed&) const { return std::nullopt; }
  // Returns a row if an index of the table begins with the column. Nothing if the database cannot be asked.
  virtual std::optional<SqlQuestion> index_question(const std::string& /*table*/, const std::string& /*column*/) const {
    return std::nullopt;
  }
  // The user as GRANT names it. Empty if the user needs no grant on this table.
  virtual std::string grantee(const std::string& user, const std::string& table) const = 0;
  // What the user needs besides the privileges on these tables themselves, as statements.
  virtual std::string further_grants(const std::string& /*user*/, const std::vector<std::string>& /*tables*/) const {
    return {};
  }
  // Adds what table_questions() cannot tell to the types of the table's mapped columns, and reports what stays unknown.
  virtual Result<void> complete_types(SqlConnection&, const SqlTable&, std::span<SqlType>,
                                      std::vector<RetentionFinding>&) const {
    return {};
  }
  // These two add the database's own cases to parse_sql_type() and fit_sql_value().
  virtual SqlType parse_type(const std::string& declaration) const { return parse_sql_type(declaration); }
  virtual bool fit_value(const SqlType& type, bool allow_rounding, SqlValue& value) const = 0;
  virtual std::string timestamp_text(std::int64_t ns_since_1970) const { return format_time(ns_since_1970); }

  // Whether an error that seems to blame a row is caused by a serial column that has run out of numbers.
  virtual bool is_exhausted_serial(const SqlRefusal& refusal, const std::string& last_serial) const = 0;
  virtual SqlDurability judge_durability(SqlSettings settings) const = 0;
  // Asked after a guarded batch that wrote nothing. False while a new commit would be stuck waiting for a replica.
  virtual Result<bool> replicas_acknowledge(SqlConnection&) const { return true; }

 private:
  const SqlTraits traits_;
};

const SqlDialect& postgres_dialect();
const SqlDialect& mysql_dialect();   // MariaDB and Oracle MySQL
const SqlDialect& oracle_dialect();  // Oracle Database

}  // namespace holdfast
