// What a database's refusal means: one table for each, by SQLSTATE or by MariaDB's number, sorted by what could make
// the record succeed later (../RESPONSES.md). What is in no table is tried again and says so; it is never a
// verdict on a record. Pure.
#pragma once

#include <span>
#include <string>
#include <vector>

#include "forwarder/outcome.h"
#include "forwarder/targets/sql/model/sql_connection.h"
#include "forwarder/targets/sql/model/sql_options.h"

namespace holdfast {

// Who is to blame, as far as the refusal tells.
enum class SqlBlame : std::uint8_t {
  session,  // nothing is known, and the session is over
  all,      // the refusal is every record's of the batch
  one,      // it may be one record's alone: found out by sending less
};

struct SqlRule {
  const char* state;  // the beginning of the SQLSTATE; the first rule that fits counts
  int number;         // compared instead of the SQLSTATE, unless 0
  SqlBlame blame;
  OutcomeKind kind;
  const char* code;  // of a session that is over: its Error's code, "" for "unreachable"
  Reason reason = Reason::none;
};

struct SqlMeaning {
  SqlBlame blame = SqlBlame::one;
  Outcome outcome;
};

// `written`: the columns that we give values. A column that must have a value and gets none from us is the table's
// trouble, not the record's. `last_serial`: see SqlLayout. The outcome's detail has the SQLSTATE or error number.
SqlMeaning meaning_of(const SqlDialect& dialect, const SqlRefusal& refusal, const std::vector<std::string>& written,
                      const std::string& last_serial = "");

// Of one with SqlBlame::session, and of any refusal where no record is at stake.
Error session_error(const SqlDialect& dialect, const SqlRefusal& refusal);

// For a statement that carries no record: a refusal is returned as an error.
Result<SqlRows> run_or_fail(const SqlDialect& dialect, SqlConnection& connection, const std::string& statement,
                            std::span<const SqlValue> values = {});

// A detail is shown in place of the code's text, so this sets both: "table x: <meaning and remedy>".
Outcome explained(Outcome outcome, std::string context);

}  // namespace holdfast
