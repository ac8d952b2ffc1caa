#include "forwarder/targets/sql/mysql/mysql_connection.h"

#include <fmt/format.h>
#include <mysql.h>

#include <algorithm>
#include <list>
#include <mutex>
#include <utility>
#include <vector>

#include "crypto/text.h"
#include "forwarder/net/ca_file.h"
#include "forwarder/targets/sql/model/sql_dialect.h"
#include "forwarder/targets/sql/model/sql_idle_timeout.h"
#include "forwarder/targets/sql/model/sql_session.h"

namespace holdfast {
namespace {

constexpr std::size_t kMostPrepared = 16;       // of a session: a table's statements, for a full batch and what is left
constexpr std::size_t kPacketMargin = 4096;     // of a packet that is not the statement's own
constexpr std::size_t kLeastPacket = 1u << 20;  // of a server that does not tell
constexpr unsigned long kPreparesBlocks = 100602;  // MariaDB 10.6.2; Oracle MySQL has no such blocks in any version
// Several INSERTs as one statement spare three answers, and cost the server a copy of every value as text: a
// millisecond for a full batch.
constexpr auto kFar = std::chrono::milliseconds(1);
// Only so many equal statements form a block, so that its text stays prepared and does not cross the link again.
constexpr std::size_t kBlockCalls = 16;
// Errors of the library's own: the session is over.
constexpr unsigned kFirstOwnError = 2000, kLastOwnError = 2999;

std::int64_t seconds_of(Nanoseconds time) {
  return std::max<std::int64_t>(1, std::chrono::duration_cast<std::chrono::seconds>(time).count());
}

using Connection = std::unique_ptr<MYSQL, decltype(&::mysql_close)>;
struct CloseStatement {
  void operator()(MYSQL_STMT* statement) const { ::mysql_stmt_close(statement); }
};
using Statement = std::unique_ptr<MYSQL_STMT, CloseStatement>;
struct FreeResult {
  void operator()(MYSQL_RES* result) const { ::mysql_free_result(result); }
};
using ResultSet = std::unique_ptr<MYSQL_RES, FreeResult>;

SqlRefusal refusal_of(unsigned number, const char* state, const char* words) {
  SqlRefusal refusal;
  refusal.state = state;
  refusal.number = static_cast<int>(number);
  refusal.words = std::string(words).substr(0, kMostWords);
  return refusal;
}

bool can_be_block(std::span<const SqlCall> calls, std::size_t max_bytes) {
  std::size_t bytes = 0;
  for (const SqlCall& call : calls) {
    if (call.statement != calls[0].statement) return false;
    bytes += wire_bytes(call.statement, call.values);
  }
  return bytes <= max_bytes && calls[0].values.size() * calls.size() <= kMostValues;
}

SqlCall block_of(std::span<const SqlCall> calls, std::vector<SqlValue>& values) {
  std::string block = "BEGIN NOT ATOMIC ";
  for (const SqlCall& call : calls) {
    block.append(call.statement).append("; ");
    for (const SqlValue& value : call.values) values.push_back(sql_lent(value));
  }
  return {block + "END", values};
}

class MysqlConnection : public SqlConnection {
 public:
  MysqlConnection(Connection connection, const SqlServer& server)
      : connection_(std::move(connection)), watch_(::mysql_get_socket(connection_.get()), server) {}

  Result<SqlAnswer> run(const std::string& statement, std::span<const SqlValue> values) override {
    idle_.note_statement(system_clock().monotonic());
    const auto call = watch_.call(wire_bytes(statement, values));
    return values.empty() ? ask(statement) : ask(statement, values);
  }
  // MariaDB runs a block of statements as one.
  Result<SqlAnswer> run_all(const std::string& begin, std::span<const SqlCall> calls) override {
    if (calls.size() < kBlockCalls || !combines()) return SqlConnection::run_all(begin, calls);
    std::vector<SqlCall> fewer;
    std::list<std::vector<SqlValue>> values;
    while (!calls.empty()) {
      const bool is_block = calls.size() >= kBlockCalls && can_be_block(calls.first(kBlockCalls), max_packet_);
      fewer.push_back(is_block ? block_of(calls.first(kBlockCalls), values.emplace_back()) : calls[0]);
      calls = calls.subspan(is_block ? kBlockCalls : 1);
    }
    return SqlConnection::run_all(begin, fewer);
  }
  bool alive() override { return !lost_ && !watch_.ended() && !idle_.is_near(system_clock().monotonic()); }
  void abort() override { watch_.abort(); }
  std::size_t max_statement() const override { return max_packet_; }
  bool combines() const override {
    return nearest_answer_ > kFar && ::mariadb_connection(connection_.get()) != 0 &&
           ::mysql_get_server_version(connection_.get()) >= kPreparesBlocks;
  }
  bool read_only() const override { return read_only_; }
  bool in_transaction() const override {
    unsigned status = 0;
    ::mariadb_get_infov(connection_.get(), MARIADB_CONNECTION_SERVER_STATUS, &status);
    return (status & SERVER_STATUS_IN_TRANS) != 0;
  }

  // Of a session that begins.
  Result<void> begin(const SqlServer& server);

 private:
  struct Prepared {
    std::string text;
    Statement statement;
  };

  Result<SqlAnswer> ask(const std::string& statement);
  Result<SqlAnswer> ask(const std::string& statement, std::span<const SqlValue> values);
  Result<SqlAnswer> read_rows(MYSQL_STMT* statement);
  Result<SqlAnswer> failed(unsigned number, const char* state, const char* words);
  Result<SqlAnswer> failed() {
    MYSQL* const at = connection_.get();
    return failed(::mysql_errno(at), ::mysql_sqlstate(at), ::mysql_error(at));
  }
  Result<SqlAnswer> failed(MYSQL_STMT* at) {
    return failed(::mysql_stmt_errno(at), ::mysql_stmt_sqlstate(at), ::mysql_stmt_error(at));
  }

  Connection connection_;
  SqlWatch watch_;
  SqlIdleTimeout idle_;
  std::list<Prepared> prepared_;  // the one that was used last in front; goes before the connection
  std::size_t max_packet_ = kLeastPacket;
  Nanoseconds nearest_answer_ = Nanoseconds::max();  // that one took, of those to begin()
  bool lost_ = false;
  bool read_only_ = false;
};

Result<SqlAnswer> MysqlConnection::failed(unsigned number, const char* state, const char* words) {
  if (number == 0 || (number >= kFirstOwnError && number <= kLastOwnError)) {
    lost_ = true;
    return Error{ErrorKind::unavailable, fmt::format("the connection was lost (client error {})", number)};
  }
  return SqlAnswer(refusal_of(number, state, words));
}

Result<SqlAnswer> MysqlConnection::ask(const std::string& statement) {
  if (::mysql_real_query(connection_.get(), statement.data(), statement.size()) != 0) return failed();
  const ResultSet result(::mysql_store_result(connection_.get()));
  if (!result) return ::mysql_field_count(connection_.get()) == 0 ? Result<SqlAnswer>(SqlAnswer(SqlRows())) : failed();
  SqlRows rows;
  const unsigned columns = ::mysql_num_fields(result.get());
  while (MYSQL_ROW row = ::mysql_fetch_row(result.get())) {
    const unsigned long* const sizes = ::mysql_fetch_lengths(result.get());
    auto& cells = rows.rows.emplace_back();
    for (unsigned i = 0; i < columns; ++i)
      cells.push_back(row[i] == nullptr ? SqlCell() : SqlCell(std::string(row[i], sizes[i])));
  }
  return SqlAnswer(std::move(rows));
}

Result<SqlAnswer> MysqlConnection::ask(const std::string& text, std::span<const SqlValue> values) {
  const auto known =
      std::find_if(prepared_.begin(), prepared_.end(), [&](const auto& one) { return one.text == text; });
  if (known != prepared_.end()) {
    prepared_.splice(prepared_.begin(), prepared_, known);
  } else {
    Statement made(::mysql_stmt_init(connection_.get()));
    if (!made) return failed();
    if (::mysql_stmt_prepare(made.get(), text.data(), text.size()) != 0) return failed(made.get());
    prepared_.push_front({text, std::move(made)});
    if (prepared_.size() > kMostPrepared) prepared_.pop_back();
  }
  MYSQL_STMT* const statement = prepared_.front().statement.get();
  std::vector<MYSQL_BIND> binds(values.size());
  for (std::size_t i = 0; i < values.size(); ++i) {
    const ByteView view = values[i].view();
    MYSQL_BIND& bind = binds[i];
    bind.buffer_type = values[i].form == SqlValue::Form::null    ? MYSQL_TYPE_NULL
                       : values[i].form == SqlValue::Form::bytes ? MYSQL_TYPE_BLOB
                                                                 : MYSQL_TYPE_STRING;
    bind.buffer = const_cast<std::uint8_t*>(view.data());
    bind.buffer_length = static_cast<unsigned long>(view.size());
    bind.length_value = bind.buffer_length;
    bind.length = &bind.length_value;
  }
  if (::mysql_stmt_bind_param(statement, binds.data()) != 0) return failed(statement);
  if (::mysql_stmt_execute(statement) != 0) return failed(statement);
  if (::mysql_stmt_field_count(statement) != 0) return read_rows(statement);
  SqlRows done;
  done.affected = static_cast<std::size_t>(::mysql_stmt_affected_rows(statement));
  return SqlAnswer(std::move(done));
}

// All of them, as text, each cell as long as the longest of its column.
Result<SqlAnswer> MysqlConnection::read_rows(MYSQL_STMT* statement) {
  const my_bool wanted = 1;
  ::mysql_stmt_attr_set(statement, STMT_ATTR_UPDATE_MAX_LENGTH, &wanted);
  if (::mysql_stmt_store_result(statement) != 0) return failed(statement);
  const ResultSet about(::mysql_stmt_result_metadata(statement));
  const unsigned columns = about ? ::mysql_num_fields(about.get()) : 0;
  std::vector<MYSQL_BIND> binds(columns);
  std::vector<std::string> buffers(columns);
  for (unsigned i = 0; i < columns; ++i) {
    buffers[i].resize(::mysql_fetch_field_direct(about.get(), i)->max_length + 1);
    binds[i].buffer_type = MYSQL_TYPE_STRING;
    binds[i].buffer = buffers[i].data();
    binds[i].buffer_length = static_cast<unsigned long>(buffers[i].size());
    binds[i].length = &binds[i].length_value;
    binds[i].is_null = &binds[i].is_null_value;
  }
  if (columns == 0 || ::mysql_stmt_bind_result(statement, binds.data()) != 0) return failed(statement);
  SqlRows rows;
  int fetched = 0;
  while ((fetched = ::mysql_stmt_fetch(statement)) == 0) {
    auto& cells = rows.rows.emplace_back();
    for (unsigned i = 0; i < columns; ++i)
      cells.push_back(binds[i].is_null_value != 0 ? SqlCell() : SqlCell(buffers[i].substr(0, binds[i].length_value)));
  }
  Result<SqlAnswer> answer =
      fetched == MYSQL_NO_DATA ? Result<SqlAnswer>(SqlAnswer(std::move(rows))) : failed(statement);
  ::mysql_stmt_free_result(statement);
  return answer;
}

Result<void> MysqlConnection::begin(const SqlServer& server) {
  const auto session = set_mysql_session(*this, server.statement_limit);
  if (!session.ok()) return session.error();
  nearest_answer_ = session->shortest_round_trip;
  idle_.set(session->idle_timeout);
  if (in_transaction()) HOLDFAST_TRY(run("COMMIT", {}));  // left open by init_connect
  const auto answer = run("SELECT @@max_allowed_packet, @@read_only, DATABASE()", {});
  if (!answer.ok()) return answer.error();
  const auto* rows = std::get_if<SqlRows>(&*answer);
  if (rows == nullptr || rows->rows.empty() || rows->rows[0].size() != 3 || !rows->rows[0][0]) return {};
  read_only_ = rows->rows[0][1] != "0" && rows->rows[0][1] != "OFF";
  if (rows->rows[0][2] != server.database) {
    const auto call = watch_.call(0);
    if (::mysql_select_db(connection_.get(), server.database.c_str()) != 0)
      return session_error(mysql_dialect(), refusal_of(::mysql_errno(connection_.get()), "", ""));
  }
  const auto told = parse_decimal<std::size_t>(*rows->rows[0][0]);
  max_packet_ = mysql_max_statement(told.value_or(0));
  return {};
}

// The library gets no read or write timeout: it could not tell a slow link from a dead one, which SqlWatch does.
void set_options(MYSQL* connection, const SqlServer& server, Nanoseconds time_left) {
  const bool tls = server.tls == SqlTls::verify_full;
  const auto set = [&](mysql_option option, const void* value) { ::mysql_options(connection, option, value); };
  // Half of the limit, so that a second address gets its turn.
  const auto connect_seconds = static_cast<unsigned>(seconds_of(std::min(time_left, server.connect_limit / 2)));
  const my_bool verify = tls ? 1 : 0;
  const unsigned local_files = 0;
  const unsigned protocol = is_socket_path(place_of(server).host) ? MYSQL_PROTOCOL_SOCKET : MYSQL_PROTOCOL_TCP;
  set(MYSQL_OPT_CONNECT_TIMEOUT, &connect_seconds);
  set(MYSQL_OPT_LOCAL_INFILE, &local_files);
  set(MYSQL_OPT_PROTOCOL, &protocol);
  set(MYSQL_SET_CHARSET_NAME, "utf8mb4");
  set(MYSQL_OPT_SSL_ENFORCE, &verify);
  set(MYSQL_OPT_SSL_VERIFY_SERVER_CERT, &verify);
  if (tls) set(MYSQL_OPT_SSL_CA, ca_file(server.tls_ca, kSystemCertificates).c_str());
  if (tls && !server.tls_cert.empty()) set(MYSQL_OPT_SSL_CERT, server.tls_cert.c_str());
  if (tls && !server.tls_key.empty()) set(MYSQL_OPT_SSL_KEY, server.tls_key.c_str());
  ::mysql_options4(connection, MYSQL_OPT_CONNECT_ATTR_ADD, "program_name", server.client_name.c_str());
}

Error why_not_connected(MYSQL* connection, const SqlServer& server) {
  const unsigned number = ::mysql_errno(connection);
  if (number >= kFirstOwnError && number <= kLastOwnError)
    return connect_error(
        server, ::mysql_error(connection),
        fmt::format("cannot connect to the server (client error {}); check `host`, `port` and `tls`", number));
  Error error = session_error(mysql_dialect(), refusal_of(number, "", ""));
  constexpr unsigned kAccessDenied = 1045;
  if (number == kAccessDenied && server.tls == SqlTls::off && !is_socket_path(server.host))
    error.text += "; if the server or the account requires TLS, check `tls`";
  return error;
}

Result<std::unique_ptr<SqlConnection>> connect_to(const SqlServer& server, const std::string& host,
                                                  const SqlPassword& password, Moment deadline) {
  Connection connection(::mysql_init(nullptr), &::mysql_close);
  if (!connection) return Error{ErrorKind::unavailable, "cannot connect: out of memory"};
  set_options(connection.get(), server, deadline - std::chrono::steady_clock::now());
  const SqlPlace place = place_of(server);
  const bool by_path = is_socket_path(place.host);
  const auto* made = ::mysql_real_connect(connection.get(), by_path ? nullptr : host.c_str(), server.user.c_str(),
                                          password.c_str(), server.database.c_str(), by_path ? 0 : place.port,
                                          by_path ? place.host.c_str() : nullptr, 0);
  if (made == nullptr) return why_not_connected(connection.get(), server);
  auto session = std::make_unique<MysqlConnection>(std::move(connection), server);
  HOLDFAST_TRY(session->begin(server));
  return std::unique_ptr<SqlConnection>(std::move(session));
}

}  // namespace

// Sources: MariaDB, "SQL_MODE", "Server System Variables". Global defaults and init_connect can preset any of these,
// including the character set that the login asked for. MariaDB's ODBC driver refuses SET NAMES.
Result<MysqlSession> set_mysql_session(SqlConnection& connection, Nanoseconds statement_limit) {
  MysqlSession session;
  Nanoseconds& nearest = session.shortest_round_trip;
  const auto limit = seconds_of(statement_limit);
  const std::string needed = fmt::format(
      "SET SESSION character_set_client = utf8mb4, character_set_connection = utf8mb4, character_set_results = utf8mb4,"
      " sql_mode = 'STRICT_ALL_TABLES,STRICT_TRANS_TABLES,NO_ZERO_IN_DATE,NO_ZERO_DATE,"
      "ERROR_FOR_DIVISION_BY_ZERO,NO_ENGINE_SUBSTITUTION,NO_AUTO_VALUE_ON_ZERO', time_zone = '+00:00', autocommit = 1,"
      " completion_type = 'NO_CHAIN', unique_checks = 1, sql_select_limit = 18446744073709551615, sql_big_selects = 1,"
      " sql_safe_updates = 0, innodb_lock_wait_timeout = {0}, lock_wait_timeout = {0}, net_read_timeout = {1}",
      std::max<std::int64_t>(1, limit / 3), seconds_of(kIdleInTransaction));
  // Oracle MySQL has neither.
  const std::string optional = fmt::format("SET SESSION max_statement_time = {}, idle_transaction_timeout = {}", limit,
                                           seconds_of(kIdleInTransaction));
  for (const std::string& set :
       {needed, std::string("SET SESSION TRANSACTION ISOLATION LEVEL READ COMMITTED"), optional}) {
    constexpr int kUnknownVariable = 1193;
    const auto asked = std::chrono::steady_clock::now();
    const auto answer = connection.run(set, {});
    if (!answer.ok()) return answer.error();
    nearest = std::min<Nanoseconds>(nearest, std::chrono::steady_clock::now() - asked);
    const auto* refusal = std::get_if<SqlRefusal>(&*answer);
    if (refusal == nullptr) continue;
    if (set != optional || refusal->number != kUnknownVariable) return session_error(mysql_dialect(), *refusal);
    // Otherwise a transaction whose link has died would keep its locks for 8 hours.
    session.idle_timeout = kIdleInTransaction;
    HOLDFAST_TRY(run_or_fail(mysql_dialect(), connection,
                             fmt::format("SET SESSION wait_timeout = {}", seconds_of(session.idle_timeout))));
  }
  return session;
}

std::size_t mysql_max_statement(std::size_t max_allowed_packet) {
  return max_allowed_packet > 2 * kPacketMargin ? max_allowed_packet - kPacketMargin : kLeastPacket;
}

OpenSql open_mysql(SqlServer server) {
  static std::once_flag once;  // not for threads, says its manual
  std::call_once(once, [] { ::mysql_server_init(0, nullptr, nullptr); });
  // The library checks the certificate against the host that it is given, so with TLS it has to pick the address.
  const bool resolve_host = server.tls == SqlTls::off;
  return session_opener(std::move(server), connect_to, resolve_host);
}

}  // namespace holdfast
