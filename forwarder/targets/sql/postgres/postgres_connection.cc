#include "forwarder/targets/sql/postgres/postgres_connection.h"

#include <fmt/format.h>
#include <libpq-fe.h>
#include <poll.h>

#include <cerrno>
#include <map>
#include <utility>
#include <vector>

#include "crypto/plain_digest.h"
#include "crypto/text.h"
#include "forwarder/code.h"
#include "forwarder/net/bounded_call.h"
#include "forwarder/net/ca_file.h"
#include "forwarder/net/slowest_link.h"
#include "forwarder/targets/sql/model/sql_dialect.h"
#include "forwarder/targets/sql/model/sql_session.h"
#include "forwarder/targets/sql/postgres/postgres_arrays.h"
#include "spool/base/ascii.h"
#include "spool/base/error_code.h"

namespace holdfast {
namespace {

constexpr std::size_t kMostMessage = 1u << 30;  // of the protocol's: a signed 32-bit length, and some room
constexpr std::size_t kMostPrepared = 8;        // of a session: each is a megabyte there, for a full batch

std::int64_t milliseconds_of(Nanoseconds time) {
  return std::chrono::duration_cast<std::chrono::milliseconds>(time).count();
}

std::string field(const PGresult* result, int code) {
  const char* text = ::PQresultErrorField(result, code);
  return text == nullptr ? "" : text;
}

SqlRefusal refusal_of(const PGresult* result) {
  SqlRefusal refusal;
  refusal.state = field(result, PG_DIAG_SQLSTATE);
  refusal.column = field(result, PG_DIAG_COLUMN_NAME);
  refusal.constraint = field(result, PG_DIAG_CONSTRAINT_NAME);
  refusal.words = field(result, PG_DIAG_MESSAGE_PRIMARY).substr(0, kMostWords);
  // Parameters are parsed as their column's type. Outside a function, only a column's default is narrowed from bigint.
  const std::string source = field(result, PG_DIAG_SOURCE_FUNCTION);
  refusal.generated_overflow = (source == "int84" || source == "int82") && field(result, PG_DIAG_CONTEXT).empty();
  return refusal;
}

std::size_t affected_by(PGresult* result) {
  return parse_decimal<std::size_t>(::PQcmdTuples(result)).value_or(0);
}

SqlRows rows_of(const PGresult* result) {
  SqlRows rows;
  const int columns = ::PQnfields(result);
  rows.rows.resize(static_cast<std::size_t>(::PQntuples(result)));
  for (int row = 0; row < ::PQntuples(result); ++row) {
    auto& cells = rows.rows[static_cast<std::size_t>(row)];
    for (int column = 0; column < columns; ++column) {
      if (::PQgetisnull(result, row, column) != 0) {
        cells.emplace_back();
      } else {
        const auto size = static_cast<std::size_t>(::PQgetlength(result, row, column));
        cells.emplace_back(std::string(::PQgetvalue(result, row, column), size));
      }
    }
  }
  return rows;
}

// A query that applies the settings that a delivery depends on, to the session or to the current transaction only.
// synchronous_commit is set even if it is sufficient, so that a reload cannot lower it. client_min_messages lets the
// warning about an abandoned standby through. Sources: PostgreSQL, "Client Connection Defaults", "Write Ahead Log".
std::string settings_query(Nanoseconds limit, Nanoseconds transfer, bool local, const std::string& more) {
  return fmt::format(
      "SELECT count(set_config(n,v,{})) FROM (VALUES ('statement_timeout','{}'),('lock_timeout','{}'),"
      "('DateStyle','ISO,MDY'),('IntervalStyle','postgres'),('TimeZone','UTC'),('client_min_messages','warning'),"
      "('synchronous_commit',coalesce(substring(current_setting('synchronous_commit'),'remote.*'),'on')),{}) s(n,v)",
      local, milliseconds_of(limit + transfer), milliseconds_of(limit / 3), more);
}

// Another client of the pool may have left its search_path behind, so the user's default goes first. The session's
// path follows, because the pooler itself may have set it. NULL resets a setting.
constexpr const char* kPooledSearchPath = R"(('search_path',btrim(format('%2$s,%1$s',current_setting('search_path'),)"
                                          R"(set_config('search_path',NULL,true)),',')))";

// Values as libpq takes them.
struct Parameters {
  std::vector<const char*> texts;
  std::vector<int> sizes, forms;

  explicit Parameters(std::span<const SqlValue> values) {
    for (const SqlValue& value : values) {
      const ByteView view = value.view();
      const bool null = value.form == SqlValue::Form::null;
      texts.push_back(null ? nullptr : reinterpret_cast<const char*>(view.data()));
      sizes.push_back(static_cast<int>(view.size()));
      forms.push_back(value.form == SqlValue::Form::bytes ? 1 : 0);
    }
  }
  int count() const { return static_cast<int>(texts.size()); }
};

using Connection = std::unique_ptr<PGconn, decltype(&::PQfinish)>;
using Answer = std::unique_ptr<PGresult, decltype(&::PQclear)>;

class PostgresConnection : public SqlConnection {
 public:
  PostgresConnection(Connection connection, const SqlServer& server)
      : connection_(std::move(connection)),
        watch_(::PQsocket(connection_.get()), server),
        limit_(server.statement_limit) {
    ::PQsetErrorVerbosity(connection_.get(), PQERRORS_DEFAULT);
    ::PQsetnonblocking(connection_.get(), 0);
    ::PQsetNoticeReceiver(connection_.get(), note, this);
  }

  // A pooler announces a process ID of its own. The session is changed only if it belongs to this connection.
  Result<void> begin() {
    const std::string direct = fmt::format("pg_backend_pid() = {}", ::PQbackendPID(connection_.get()));
    const auto answer = run_or_fail(
        postgres_dialect(), *this,
        fmt::format("{0} WHERE {1}; SELECT {1}, current_setting('transaction_read_only')",
                    postgres_session_query(limit_), direct));
    if (!answer.ok()) return answer.error();
    const auto& rows = answer->rows;
    if (rows.size() != 1 || rows[0].size() != 2) return lost();
    pooled_ = rows[0][0] != "t";
    read_only_ = rows[0][1] == "on";
    return {};
  }

  Result<SqlAnswer> run(const std::string& statement, std::span<const SqlValue> values) override {
    if (const SqlCall call{statement, values}; !values.empty()) return run_all("", {&call, 1});
    doubtful_ = false;
    const auto call = watch_.call(statement.size());
    const Answer answer = ask(statement);
    return result_of(answer, affected_by(answer.get()), statement == "COMMIT");
  }
  Result<SqlAnswer> run_all(const std::string& begin, std::span<const SqlCall> calls) override {
    if (calls.empty() || calls[0].values.empty()) return SqlConnection::run_all(begin, calls);
    doubtful_ = false;
    std::size_t bytes = 0, affected = 0;
    for (const SqlCall& one : calls) bytes += wire_bytes(one.statement, one.values);
    const auto call = watch_.call(bytes);
    // Behind a pooler, the settings need a transaction.
    const bool commits = pooled_ && begin.empty() && !in_transaction();
    const int syncs = send_pipeline(commits ? "BEGIN ISOLATION LEVEL read committed" : begin, calls, commits, bytes);
    const Answer answer = answer_before_sync(syncs, affected);
    if (!answer || ::PQexitPipelineMode(connection_.get()) != 1) return lost();
    // After a failed BEGIN, later statements have committed by themselves.
    if (!begin.empty() && !in_transaction()) return lost();
    const bool refused = ::PQresultStatus(answer.get()) == PGRES_FATAL_ERROR;
    if (refused) prepared_.clear();  // it may not be there, or no longer fit its table
    if (commits && in_transaction() && (!refused || ::PQresultStatus(ask("ROLLBACK").get()) != PGRES_COMMAND_OK))
      return lost();
    return result_of(answer, affected, false);
  }
  std::string pack_rows(std::span<const SqlType* const> types, std::span<const SqlValue> rows,
                        std::vector<SqlValue>& parameters) const override {
    return pack_postgres_rows(types, rows, parameters);
  }
  bool alive() override { return !lost_ && ::PQstatus(connection_.get()) == CONNECTION_OK && !watch_.ended(); }
  void abort() override { watch_.abort(); }
  std::size_t max_statement() const override { return kMostMessage; }
  void forget_prepared() override { prepared_.clear(); }
  bool combines() const override { return true; }
  bool read_only() const override { return read_only_; }
  bool in_transaction() const override { return ::PQtransactionStatus(connection_.get()) != PQTRANS_IDLE; }

 private:
  // Without a receiver of ours the library writes them to standard error. A trigger may warn of anything; of a commit
  // it counts that it did not wait for its standby, or that there was no transaction.
  static void note(void* self, const PGresult* notice) {
    const bool no_standby = field(notice, PG_DIAG_SOURCE_FUNCTION) == "SyncRepWaitForLSN";
    if (no_standby || field(notice, PG_DIAG_SQLSTATE) == "25P01")
      static_cast<PostgresConnection*>(self)->doubtful_ = true;
  }

  Answer ask(const std::string& statement) { return {::PQexec(connection_.get(), statement.c_str()), &::PQclear}; }

  Result<SqlAnswer> result_of(const Answer& answer, std::size_t affected, bool is_commit) {
    const ExecStatusType status = ::PQresultStatus(answer.get());
    if (!answer || ::PQstatus(connection_.get()) != CONNECTION_OK) return lost();
    if (status == PGRES_FATAL_ERROR) return SqlAnswer(refusal_of(answer.get()));
    if (status != PGRES_COMMAND_OK && status != PGRES_TUPLES_OK) return lost();
    SqlRows rows = rows_of(answer.get());
    rows.affected = affected;
    const std::string_view tag = ::PQcmdStatus(answer.get());  // "ROLLBACK" for the COMMIT of a failed transaction
    rows.in_doubt = doubtful_ || tag.empty() || (is_commit && tag != "COMMIT");
    return SqlAnswer(std::move(rows));
  }

  // Returns the number of syncs, or 0 after a failure. Each call has its own, because only a sync starts the server's
  // clock for an idle transaction, which frees the locks if the link fails before the next call.
  //
  // Behind a pooler, the next transaction may run in another session, so statements are unnamed and the settings are
  // local. A statement's timeout then includes the transfer of its values. Otherwise statements are kept prepared.
  int send_pipeline(std::string_view begin, std::span<const SqlCall> calls, bool commits, std::size_t bytes) {
    PGconn* const at = connection_.get();
    bool sent = ::PQenterPipelineMode(at) == 1;
    int syncs = 0;
    for (const SqlCall& call : calls) {
      if (!pooled_ && !prepared_.contains(call.statement)) {
        sent = sent && prepare(call.statement);
        ++syncs;
      }
      while (sent && !begin.empty()) sent = send(std::string(take_until(begin, ";")));
      if (pooled_ && &call == calls.data())
        sent = sent && send(settings_query(limit_, time_on_slowest_link(bytes), true, kPooledSearchPath));
      sent = sent && send(call.statement, Parameters(call.values)) && (!commits || send("COMMIT")) &&
             ::PQpipelineSync(at) == 1;
      ++syncs;
    }
    return sent ? syncs : 0;
  }

  bool send(const std::string& statement, const Parameters& values) {
    PGconn* const at = connection_.get();
    return (pooled_ ? ::PQsendQueryParams(at, statement.c_str(), values.count(), nullptr, values.texts.data(),
                                          values.sizes.data(), values.forms.data(), 0)
                    : ::PQsendQueryPrepared(at, prepared_.at(statement).c_str(), values.count(), values.texts.data(),
                                            values.sizes.data(), values.forms.data(), 0)) == 1;
  }

  bool send(const std::string& statement) {
    return ::PQsendQueryParams(connection_.get(), statement.c_str(), 0, nullptr, nullptr, nullptr, nullptr, 0) == 1;
  }

  // The server's clock for a statement runs from its text to its answer, and again from when all values are there: so
  // there is a sync between the two, and a slow link costs no statement its time. Nobody waits for the answer to it.
  bool prepare(const std::string& statement) {
    PGconn* const at = connection_.get();
    if (prepared_.size() >= kMostPrepared) prepared_.clear();
    const bool afresh = !prepared_.empty() || send("DEALLOCATE ALL");
    // Named after its text: even in a session that is shared unnoticed, a name never means another statement.
    const std::string name = to_hex(blake2b_256({as_bytes(statement)})).substr(0, 16);
    prepared_.emplace(statement, name);
    return afresh && ::PQsendPrepare(at, name.c_str(), statement.c_str(), 0, nullptr) == 1 && ::PQpipelineSync(at) == 1;
  }

  // What was said last before so many syncs, or the first refusal: one may come as late as with the commit. Nothing:
  // the connection is gone.
  Answer answer_before_sync(int syncs, std::size_t& affected) {
    Answer answer = nothing();
    for (bool silent = false; syncs > 0;) {
      Answer next(::PQgetResult(connection_.get()), &::PQclear);
      if (!next && silent) return next;
      silent = !next;  // once behind each answer
      if (::PQresultStatus(next.get()) == PGRES_PIPELINE_SYNC) {
        --syncs;
        affected += affected_by(answer.get());
      } else if (next && (!answer || ::PQresultStatus(answer.get()) != PGRES_FATAL_ERROR)) {
        const bool is_commit = std::string_view(::PQcmdStatus(next.get())) == "COMMIT";  // see run_all()
        if (!is_commit) answer = std::move(next);
      }
    }
    return answer;
  }
  static Answer nothing() { return {nullptr, &::PQclear}; }

  Error lost() {
    lost_ = true;
    return {ErrorKind::unavailable, "the connection was lost"};
  }

  Connection connection_;
  SqlWatch watch_;
  const Nanoseconds limit_;
  bool pooled_ = true;
  bool read_only_ = false;
  std::map<std::string, std::string> prepared_;  // names by text; empty: none that counts
  bool doubtful_ = false;                        // what the last statement committed
  bool lost_ = false;
};

// Everything that would otherwise come from the environment, or from a file in somebody's home.
std::vector<std::pair<const char*, std::string>> parameters(const SqlServer& server) {
  const bool tls = server.tls == SqlTls::verify_full;
  return {
      {"host", server.host},
      {"port", std::to_string(place_of(server).port)},
      {"dbname", server.database},
      {"user", server.user},
      {"passfile", "/nonexistent"},  // of /dev/null the library would complain on the standard error
      {"sslmode", tls ? "verify-full" : "disable"},
      {"sslrootcert", ca_file(server.tls_ca, kSystemCertificates)},
      {"sslcert", server.tls_cert.empty() ? "/nonexistent" : server.tls_cert},
      {"sslkey", server.tls_key.empty() ? "/nonexistent" : server.tls_key},
      {"gssencmode", "disable"},
      {"target_session_attrs", "any"},
      {"client_encoding", "UTF8"},
      {"application_name", server.client_name},
      {"keepalives", "1"},
      {"keepalives_idle", "30"},
      {"keepalives_interval", "10"},
      {"keepalives_count", "3"},
  };
}

Connection start(const SqlServer& server, const std::string& address, const SqlPassword& password) {
  const auto named = parameters(server);
  std::vector<const char*> names, texts;
  const auto add = [&](const char* name, const char* text) {
    names.push_back(name);
    texts.push_back(text);
  };
  for (const auto& [name, text] : named) add(name, text.c_str());
  if (!address.empty()) add("hostaddr", address.c_str());
  if (!password.empty()) add("password", password.c_str());
  names.push_back(nullptr);
  texts.push_back(nullptr);
  return {::PQconnectStartParams(names.data(), texts.data(), 0), &::PQfinish};
}

// False: not within its time, or refused. Each step of the handshake gets that time anew.
bool see_through(PGconn* connection, Moment deadline) {
  const auto patience = deadline - std::chrono::steady_clock::now();
  PostgresPollingStatusType wants = PGRES_POLLING_WRITING;
  while (wants == PGRES_POLLING_READING || wants == PGRES_POLLING_WRITING) {
    const short events = wants == PGRES_POLLING_READING ? POLLIN : POLLOUT;
    pollfd look{::PQsocket(connection), events, 0};
    const auto left =
        std::chrono::duration_cast<std::chrono::milliseconds>(deadline - std::chrono::steady_clock::now());
    if (look.fd < 0 || left.count() <= 0) return false;
    const int ready = ::poll(&look, 1, static_cast<int>(left.count()));
    if (ready < 0 && errno != EINTR) return false;
    if (ready <= 0) continue;
    wants = ::PQconnectPoll(connection);
    deadline = std::chrono::steady_clock::now() + patience;
  }
  return wants == PGRES_POLLING_OK;
}

// The library tells no SQLSTATE of a connect, but puts it behind the severity when it is told to be verbose.
Error why_not_connected(PGconn* connection, const SqlServer& server) {
  const std::string words = ::PQerrorMessage(connection);
  if (::PQconnectionNeedsPassword(connection) != 0)
    return coded_error(ErrorKind::unavailable, "credentials_refused",
                       "the server requires a password; set `password_file`");
  constexpr std::size_t kStateSize = 5;
  for (std::size_t at = 0; (at = words.find(":  ", at)) != std::string::npos;) {
    at += 3;
    if (words.find_first_not_of("0123456789ABCDEFGHIJKLMNOPQRSTUVWXYZ", at) != at + kStateSize) continue;
    SqlRefusal refusal;
    refusal.state = words.substr(at, kStateSize);
    if (refusal.state == "42501") refusal.state = "28000";  // may not CONNECT to the database
    // PgBouncer uses one SQLSTATE for all of its errors.
    if (refusal.state == "08P01" && words.find("authentication failed") != std::string::npos) refusal.state = "28000";
    if (refusal.state == "08P01" && words.find("no such database") != std::string::npos) refusal.state = "3D000";
    if (refusal.state == "08P01" && words.find("SSL required") != std::string::npos)
      return coded_error(ErrorKind::unavailable, "tls_required", code_text("tls_required"));
    if (server.tls == SqlTls::off && words.find("pg_hba.conf") != std::string::npos)
      return coded_error(ErrorKind::unavailable, "credentials_refused",
                         "pg_hba.conf does not allow this user and host without TLS; check that file and `tls`");
    return session_error(postgres_dialect(), refusal);
  }
  return connect_error(server, words, "cannot connect to the server; check `host`, `port` and `tls`");
}

Result<std::unique_ptr<SqlConnection>> connect_to(const SqlServer& server, const std::string& address,
                                                  const SqlPassword& password, Moment deadline) {
  Connection connection = start(server, address, password);
  if (!connection) return Error{ErrorKind::unavailable, "cannot connect: out of memory"};
  ::PQsetErrorVerbosity(connection.get(), PQERRORS_VERBOSE);
  if (!see_through(connection.get(), deadline)) return why_not_connected(connection.get(), server);
  auto session = std::make_unique<PostgresConnection>(std::move(connection), server);
  HOLDFAST_TRY(session->begin());
  return std::unique_ptr<SqlConnection>(std::move(session));
}

}  // namespace

std::string postgres_session_query(Nanoseconds statement_limit) {
  return settings_query(statement_limit, Nanoseconds(0), false, "('default_transaction_isolation','read committed')");
}

OpenSql open_postgres(SqlServer server) {
  return session_opener(std::move(server), connect_to, true);
}

}  // namespace holdfast
