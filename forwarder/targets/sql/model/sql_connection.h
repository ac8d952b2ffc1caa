// The seam to a database: a session, and one statement after the other. What PostgreSQL and MariaDB have in common;
// what a statement says is not this one's business, nor what an answer means for a record (sql_refusal.h).
//
// Every call returns within the limits of its SqlServer, and soon after abort(). An error is `unavailable` and says
// that nothing is known: the statement may have been carried out. It is the session's end; alive() is false from then
// on. The texts of errors are ours, and begin with their code where they have one (code.h).
//
// Threads: one at a time; abort() and max_statement() from any, at any time.
#pragma once

#include <chrono>
#include <functional>
#include <memory>
#include <optional>
#include <span>
#include <stop_token>
#include <string>
#include <variant>
#include <vector>

#include "crypto/bytes.h"
#include "spool/base/result.h"

namespace holdfast {

// A parameter. Text is UTF-8 without a NUL and converted by the server to the column's type; bytes are taken as they
// are. Text that is borrowed has a NUL behind it.
struct SqlValue {
  enum class Form : std::uint8_t { null, text, bytes };
  Form form = Form::null;
  std::string own;    // what it holds, unless
  ByteView borrowed;  // it is somebody else's, who outlives the statement

  ByteView view() const { return borrowed.data() != nullptr ? borrowed : as_bytes(own); }
};

inline SqlValue sql_null() {
  return {};
}
inline SqlValue sql_text(std::string text) {
  return {SqlValue::Form::text, std::move(text), {}};
}
inline SqlValue sql_bytes(ByteView borrowed) {
  return {SqlValue::Form::bytes, {}, borrowed};
}
// The same value, borrowed from one that outlives it.
inline SqlValue sql_lent(const SqlValue& value) {
  return {value.form, {}, value.view()};
}

// The server's refusal of a statement.
struct SqlRefusal {
  std::string state;   // SQLSTATE
  int number = 0;      // the database's own error number; 0 if it has none
  std::string column;  // that it names, if it does; and a constraint, likewise
  std::string constraint;
  std::string words;  // its own, at most 1 KiB: only for Outcome::words
  // PostgreSQL: a number that the table generated itself does not fit its column.
  bool generated_overflow = false;
};

using SqlCell = std::optional<std::string>;
struct SqlRows {
  std::vector<std::vector<SqlCell>> rows;
  bool in_doubt = false;  // the server reported success, but may not have committed
  // Rows that an INSERT wrote or changed.
  std::size_t affected = 0;
};

using SqlAnswer = std::variant<SqlRows, SqlRefusal>;

// No statement has more (the protocols count them in 16 bits).
inline constexpr std::size_t kMostValues = 65535;

struct SqlCall {
  std::string statement;
  std::span<const SqlValue> values;
};

struct SqlType;

class SqlConnection {
 public:
  virtual ~SqlConnection() = default;
  virtual Result<SqlAnswer> run(const std::string& statement, std::span<const SqlValue> values) = 0;
  // False also when the peer has ended it since the last statement.
  virtual bool alive() = 0;
  virtual void abort() = 0;
  // Of one statement with its values; what is longer would end the session.
  virtual std::size_t max_statement() const = 0;
  // It takes several INSERTs as one statement, and that is worth while: it is far away, or it costs nothing.
  virtual bool combines() const = 0;
  // The server was read-only when the connection was made.
  virtual bool read_only() const = 0;
  // According to the server's last response.
  virtual bool in_transaction() const = 0;

  // Runs `begin`, unless it is empty, and then the calls, in as few round trips as it can. Several calls must be within
  // a transaction. Returns the first refusal, or else the last answer with the sum of all `affected`.
  virtual Result<SqlAnswer> run_all(const std::string& begin, std::span<const SqlCall> calls) {
    Result<SqlAnswer> answer = begin.empty() ? SqlAnswer() : run(begin, {});
    std::size_t affected = 0;
    const auto rows = [&] { return answer.ok() ? std::get_if<SqlRows>(&*answer) : nullptr; };
    for (const SqlCall& call : calls) {
      if (rows() == nullptr || rows()->in_doubt) break;
      answer = run(call.statement, call.values);
      if (rows() != nullptr) rows()->affected = affected += rows()->affected;
    }
    return answer;
  }
  // Returns a query that an INSERT can have in place of its VALUES, and appends that query's parameters. `rows` holds
  // one row after the other, with a value for each type. Returns nothing, and appends nothing, if VALUES is better.
  virtual std::string pack_rows(std::span<const SqlType* const> /*types*/, std::span<const SqlValue> /*rows*/,
                                std::vector<SqlValue>& /*parameters*/) const {
    return {};
  }
  virtual std::size_t max_values() const { return kMostValues; }
  // The setting that would make each commit durable, if the server did not let the session change it.
  virtual const char* refused_commit_setting() const { return nullptr; }
  // Call it when a column's type has changed: PostgreSQL keeps a prepared statement's parameter types.
  virtual void forget_prepared() {}
  // If true, every batch is an explicit transaction, and may hold rows of several tables.
  virtual bool always_begins() const { return false; }
  // If true, rows can be sent with run_array() instead of as one statement with many rows.
  virtual bool binds_arrays() const { return false; }
  // Runs a statement for one row `rows` times; `values` holds one row after the other. Call it within a transaction:
  // after a refusal, any of the rows may have been written.
  virtual Result<SqlAnswer> run_array(const std::string&, std::span<const SqlValue>, std::size_t /*rows*/) {
    return Error{ErrorKind::unavailable, "this connection cannot bind arrays"};
  }
};

// After that PostgreSQL ends a session that holds locks and says nothing.
inline constexpr auto kIdleInTransaction = std::chrono::seconds(60);

// Opens a session, with its limits set; sooner over when a stop is requested.
using OpenSql = std::function<Result<std::unique_ptr<SqlConnection>>(const std::stop_token& stop)>;

}  // namespace holdfast
