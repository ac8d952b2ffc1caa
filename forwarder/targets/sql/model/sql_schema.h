// The tables that a target needs: how they are made, and what is asked of those that are there. Pure.
//
// What a table must have (docs/reference/targets/sql.md): a transactional engine that survives a crash; the columns
// that are written; and, for each key that arbitrates, a unique constraint of exactly that column, whose type compares
// byte by byte and holds 200 of them. Keys are ASCII without spaces.
#pragma once

#include <string>
#include <vector>

#include "forwarder/targets/sql/model/sql_connection.h"
#include "forwarder/targets/sql/model/sql_options.h"
#include "forwarder/targets/sql/model/sql_type.h"

namespace holdfast {

inline constexpr const char* kInboxKey = "message_id";

// CREATE TABLE statements for everything that the tables name, each once. For an operator to read, change and run.
// The statement of a table that exists fails, except for an inbox with `reuses_inbox`.
std::string sql_schema(const SqlDialect& dialect, const std::vector<SqlTable>& tables, bool reuses_inbox = false);
std::string inbox_schema(const SqlDialect& dialect, const std::string& inbox, bool reuses);
// The type that it prints for a column.
std::string sql_column_type(const SqlDialect& dialect, const SqlColumn& column);

// A question about a table, and its values.
struct SqlQuestion {
  std::string statement;
  std::vector<SqlValue> values;
  const char* omitted = nullptr;  // what a fallback query leaves unverified, such as "triggers"
  const char* needed = nullptr;   // the parts of the catalog that would show it
};

// What the answer says of one column: one row, with a cell per member in this order, and 'y' for true.
struct SqlColumnFact {
  std::string name;
  bool exact = false;         // compares byte by byte and holds a key
  bool unique = false;        // by a constraint that is its own
  bool durable = false;       // the table's engine
  bool other_unique = false;  // the table has another unique constraint, which does not hold this column
  bool may_skip = false;      // PostgreSQL: a trigger or rule of the table may skip a row without an error
  bool serial = false;        // MySQL: AUTO_INCREMENT
  SqlType type = {};
  // These come from an optional last cell, which has words like "select,insert,update,managed".
  bool readable = true, writable = true, updatable = true;
  bool managed = false;  // it is NOT NULL or generated, or has a default
};
std::vector<SqlColumnFact> table_facts(const SqlDialect& dialect, const SqlRows& answer);
// Null if there is no such column.
const SqlColumnFact* find_fact(const SqlDialect& dialect, const std::vector<SqlColumnFact>& facts,
                               const std::string& name);

// What rows and statements need to know about the tables as they exist on the server.
struct SqlLayout {
  std::vector<SqlType> types;  // one per column of with_optional_columns()
  bool inbox_digest = false;   // the inbox has the digest column
  bool text_version = false;   // the version column would compare as text
  bool count_rows = false;     // verify that no trigger or rule discarded a row
  std::string last_serial;     // MySQL: the largest value of an AUTO_INCREMENT column that the table fills itself
  bool may_discard = false;    // a trigger or rule may discard a row, and rows are not counted
  std::vector<std::size_t> unreadable = {};  // the columns that the user may not select
  std::vector<std::size_t> optional = {};    // those of SqlTable::optional_columns that can be written
  bool has_exact_key_column = false;         // key_column() is there, and compares byte by byte
  bool inbox_owner = false;                  // the inbox has the digest column, and kOwnerColumn; an upsert needs both
};

// The index of the first of `columns` that gets the record's key.
std::optional<std::size_t> key_column(std::span<const SqlColumn> columns);

// The table as rows and statements see it: the layout's optional columns follow the others in `columns`.
SqlTable with_optional_columns(SqlTable table, const SqlLayout& layout);

}  // namespace holdfast
