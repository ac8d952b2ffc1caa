#include "forwarder/targets/sql/odbc/odbc_database.h"

#include <algorithm>

#include "crypto/text.h"
#include "forwarder/targets/sql/mysql/mysql_connection.h"
#include "forwarder/targets/sql/postgres/postgres_connection.h"
#include "forwarder/targets/sql/sql_session.h"
#include "spool/base/error_code.h"

namespace holdfast {
namespace {

// Numbers and times are bound as text, which Oracle reads by these settings. Some services of Autonomous Database
// enable parallel DML, after which a transaction cannot touch the same table again (ORA-12838).
constexpr const char* kOracleSession[] = {
    "ALTER SESSION SET NLS_NUMERIC_CHARACTERS = '.,' NLS_CALENDAR = 'GREGORIAN' NLS_COMP = BINARY NLS_SORT = BINARY"
    " NLS_DATE_FORMAT = 'YYYY-MM-DD HH24:MI:SS' NLS_TIMESTAMP_FORMAT = 'YYYY-MM-DD HH24:MI:SS.FF'"
    " NLS_TIMESTAMP_TZ_FORMAT = 'YYYY-MM-DD HH24:MI:SS.FF TZH:TZM'",
    "ALTER SESSION SET TIME_ZONE = '+00:00'", "ALTER SESSION SET ISOLATION_LEVEL = READ COMMITTED",
    "ALTER SESSION DISABLE PARALLEL DML"};
// Makes each commit wait for the redo log, whatever COMMIT_WAIT and COMMIT_LOGGING are for the instance. Source:
// Oracle, "Database Reference". Autonomous Database does not permit it.
constexpr const char* kOracleCommitWait = "ALTER SESSION SET COMMIT_WAIT = FORCE_WAIT";

bool mentions(std::string_view text, std::string_view words) {
  return text.find(words) != std::string_view::npos;
}

// The first row of a query, with empty text for NULL.
Result<std::vector<std::string>> first_row(const SqlDialect& dialect, SqlConnection& connection,
                                           const std::string& query, std::size_t cells,
                                           std::span<const SqlValue> values = {}) {
  const auto answer = run_or_fail(dialect, connection, query, values);
  if (!answer.ok()) return answer.error();
  if (answer->rows.empty() || answer->rows[0].size() != cells)
    return Error{ErrorKind::unavailable, "unexpected response from the server; check `dialect` and the driver"};
  std::vector<std::string> row;
  for (const SqlCell& cell : answer->rows[0]) row.push_back(cell.value_or(""));
  return row;
}

// Oracle replaces a character that the client's or the database's character set lacks, and reports no error.
Result<OdbcSessionFacts> start_oracle_session(SqlConnection& connection) {
  for (const char* statement : kOracleSession) HOLDFAST_TRY(run_or_fail(oracle_dialect(), connection, statement));
  const auto forced = connection.run(kOracleCommitWait, {});
  if (!forced.ok()) return forced.error();
  const auto* refusal = std::get_if<SqlRefusal>(&*forced);
  if (refusal != nullptr && meaning_of(oracle_dialect(), *refusal, {}).outcome.kind == OutcomeKind::retry)
    return session_error(oracle_dialect(), *refusal);
  const SqlValue sample = sql_text("\u00e4\u4e2d\U0001f69a");
  const auto row =
      first_row(oracle_dialect(), connection, "SELECT ASCIISTR(CAST(? AS VARCHAR2(40))) FROM dual", 1, {&sample, 1});
  if (!row.ok()) return row.error();
  return OdbcSessionFacts{.binds_arrays = true,
                          .keeps_unicode = row->at(0) == R"(\00E4\4E2D\D83D\DE9A)",
                          .refused_commit_setting = refusal != nullptr ? "COMMIT_WAIT" : nullptr};
}

// The driver would send an array as one statement per row, so the rows go into one statement as with libpq.
Result<OdbcSessionFacts> start_postgres_session(SqlConnection& connection, const SqlServer& server) {
  const std::string query = "SELECT current_setting('transaction_read_only') FROM (" +
                            postgres_session_query(server.statement_limit) + ") applied(settings) WHERE settings > 0";
  const auto row = first_row(postgres_dialect(), connection, query, 1);
  if (!row.ok()) return row.error();
  // The driver asks for the parameters' types, and libpq 15 drops the connection if those exceed 30,000 bytes.
  constexpr std::size_t kMaxDescribed = 7000;
  return OdbcSessionFacts{.read_only = row->at(0) == "on", .max_values = kMaxDescribed};
}

// Oracle MySQL has no protocol for arrays.
Result<OdbcSessionFacts> start_mysql_session(SqlConnection& connection, const SqlServer& server) {
  HOLDFAST_TRY(set_mysql_session(connection, server.statement_limit));
  HOLDFAST_TRY(run_or_fail(mysql_dialect(), connection, "COMMIT"));  // init_connect may have begun a transaction
  const auto row =
      first_row(mysql_dialect(), connection, "SELECT @@max_allowed_packet, @@read_only, VERSION(), DATABASE()", 4);
  if (!row.ok()) return row.error();
  if (!server.database.empty() && row->at(3) != server.database) {  // or chosen another database
    std::string use = "USE `";
    for (const char c : server.database) use.append(c == '`' ? 2 : 1, c);
    HOLDFAST_TRY(run_or_fail(mysql_dialect(), connection, use + '`'));
  }
  return OdbcSessionFacts{.read_only = row->at(1) != "0" && row->at(1) != "OFF",
                          .binds_arrays = mentions(row->at(2), "MariaDB"),
                          .max_statement = mysql_max_statement(parse_decimal<std::size_t>(row->at(0)).value_or(0))};
}

// Each query works on one database only.
std::optional<OdbcDatabase> identify_database(SqlConnection& connection) {
  constexpr std::pair<OdbcDatabase, const char*> kQueries[] = {
      {OdbcDatabase::postgres, "SELECT pg_backend_pid()"},
      {OdbcDatabase::mysql, "SELECT @@max_allowed_packet"},
      {OdbcDatabase::oracle, "SELECT SYS_CONTEXT('USERENV', 'SID') FROM dual"}};
  for (const auto& [database, query] : kQueries) {
    const auto answer = connection.run(query, {});
    if (!answer.ok()) break;
    if (std::holds_alternative<SqlRows>(*answer)) return database;
  }
  return std::nullopt;
}

std::string text_between(std::string_view text, std::string_view before, std::string_view ends) {
  const std::size_t at = text.rfind(before);
  if (at == std::string_view::npos) return "";
  text.remove_prefix(at + before.size());
  return std::string(text.substr(0, text.find_first_of(ends)));
}

void complete_oracle_refusal(SqlRefusal& refusal, std::string_view text) {
  constexpr int kRolledBack = 2091, kNullInserted = 1400, kFirstRaised = 20000, kLastRaised = 20999;
  if (refusal.number == kRolledBack)  // by a deferred constraint, whose error follows
    refusal.number = parse_decimal<int>(text_between(text, "ORA-", ":")).value_or(kRolledBack);
  if (refusal.number >= kFirstRaised && refusal.number <= kLastRaised) refusal.state = "45000";
  if (refusal.number != kNullInserted) return;
  refusal.state = "23502";
  refusal.column = text_between(text, "\".\"", "\"");
}

// The driver passes on only some of the server's fields. If the messages are not in English, a CHECK violation is
// retried like a missing partition.
void complete_postgres_refusal(SqlRefusal& refusal, std::string_view text) {
  refusal.number = 0;  // the driver's own
  refusal.column = text_between(text, "\nCOLUMN_NAME: ", ";\n");
  refusal.constraint = text_between(text.substr(0, text.find('\n')), "check constraint \"", "\"");
  refusal.generated_overflow =
      (text.starts_with("ERROR: integer out of range") || text.starts_with("ERROR: smallint out of range")) &&
      !mentions(text, "\nCONTEXT: ");
}

// MariaDB's driver takes a server error whose SQLSTATE is 01000, such as 1265, for a warning, although the statement
// failed. It passes on no real warning of the server.
bool is_error(OdbcDatabase database, const OdbcDiagnostic& diagnostic) {
  return diagnostic.state >= "03" || (database == OdbcDatabase::mysql && diagnostic.number != 0);
}

// Older clients report a host name that does not resolve like an unknown alias, also if the address names no alias.
bool is_unresolved_oracle_host(const SqlServer& server, const OdbcOptions& options, const SqlRefusal& refusal) {
  constexpr int kUnknownIdentifier = 12154, kUnknownHost = 12262;
  const auto is_address = [](const auto& one) { return one.first == "DBQ" && is_oracle_address(one.second); };
  const bool names_host = !server.host.empty() || std::ranges::any_of(options.attributes, is_address);
  return refusal.number == kUnknownHost || (refusal.number == kUnknownIdentifier && names_host);
}

// The driver reports one SQLSTATE for every failed connect.
const char* postgres_connect_state(std::string_view text) {
  if (mentions(text, "database \"") && mentions(text, "does not exist")) return "3D000";
  if (mentions(text, "too many") || mentions(text, "connection slots")) return "53300";
  for (const char* words :
       {"authentication failed", "no password", "pg_hba.conf", "permission denied for", "FATAL:  role "}) {
    if (mentions(text, words)) return "28000";
  }
  return nullptr;
}

}  // namespace

const SqlDialect& odbc_dialect(OdbcDatabase database) {
  if (database == OdbcDatabase::oracle) return oracle_dialect();
  return database == OdbcDatabase::postgres ? postgres_dialect() : mysql_dialect();
}

Result<OdbcSessionFacts> start_odbc_session(OdbcDatabase database, SqlConnection& connection, const SqlServer& server) {
  auto facts = database == OdbcDatabase::oracle     ? start_oracle_session(connection)
               : database == OdbcDatabase::postgres ? start_postgres_session(connection, server)
                                                    : start_mysql_session(connection, server);
  if (facts.ok()) return facts;
  const std::optional<OdbcDatabase> actual = identify_database(connection);
  if (!actual || *actual == database) return facts;
  const std::string name = *actual == OdbcDatabase::oracle  ? "oracle"
                           : *actual == OdbcDatabase::mysql ? "mysql"
                                                            : "postgres";
  return coded_error(ErrorKind::unavailable, "wrong_dialect", "the server needs dialect = \"" + name + '"');
}

// PostgreSQL's notices can have any SQLSTATE.
bool odbc_call_failed(OdbcDatabase database, const OdbcResult& result) {
  const auto fails = [&](const OdbcDiagnostic& one) { return is_error(database, one); };
  return !result.ok || (database != OdbcDatabase::postgres && std::ranges::any_of(result.diagnostics, fails));
}

SqlRefusal odbc_refusal(OdbcDatabase database, const OdbcResult& result) {
  const auto& all = result.diagnostics;
  constexpr int kOracleArrayFailed = 24381;  // the errors of the rows follow it
  auto cause = std::ranges::find_if(all, [&](const OdbcDiagnostic& one) {
    return is_error(database, one) && (database != OdbcDatabase::oracle || one.number != kOracleArrayFailed);
  });
  if (cause == all.end()) cause = all.begin();
  SqlRefusal refusal;
  if (cause == all.end()) return refusal;
  refusal.state = cause->state;
  refusal.number = cause->number;
  refusal.words = cause->text.substr(0, kMostWords);
  if (database == OdbcDatabase::oracle) complete_oracle_refusal(refusal, cause->text);
  if (database == OdbcDatabase::postgres) complete_postgres_refusal(refusal, cause->text);
  return refusal;
}

bool is_link_failure(OdbcDatabase database, const SqlRefusal& refusal) {
  constexpr int kFirstMysqlClientError = 2000, kLastMysqlClientError = 2999;
  if (refusal.number == 0) return refusal.state.starts_with("08");
  return database == OdbcDatabase::mysql && refusal.number >= kFirstMysqlClientError &&
         refusal.number <= kLastMysqlClientError;
}

Error odbc_connect_error(const OdbcOptions& options, const SqlServer& server, const OdbcResult& result) {
  const OdbcDatabase database = options.database;
  SqlRefusal refusal = odbc_refusal(database, result);
  if (refusal.state.starts_with("IM") || mentions(refusal.words, "Can't open lib")) {
    return coded_error(ErrorKind::unavailable, "driver_missing",
                       "the ODBC driver does not load or start (SQLSTATE " + refusal.state +
                           "); check its path in /etc/odbcinst.ini, or reinstall it");
  }
  if (database == OdbcDatabase::oracle && is_unresolved_oracle_host(server, options, refusal)) {
    return {ErrorKind::unavailable,
            "cannot resolve the host name (ORA-" + std::to_string(refusal.number) + "); check the address and DNS"};
  }
  const char* const state = database == OdbcDatabase::postgres ? postgres_connect_state(refusal.words) : nullptr;
  if (state != nullptr) refusal.state = state;
  if (state != nullptr || (refusal.number != 0 && !is_link_failure(database, refusal)))
    return session_error(odbc_dialect(database), refusal);
  return connect_error(server, refusal.words,
                       "cannot connect to the server (SQLSTATE " + refusal.state + "); check its address and `tls`");
}

// A trigger may warn of anything, so the warnings of other statements count only by their text.
bool is_commit_in_doubt(OdbcDatabase database, const OdbcResult& result, bool was_commit) {
  if (database != OdbcDatabase::postgres) return false;
  return std::ranges::any_of(result.diagnostics, [&](const OdbcDiagnostic& warning) {
    return mentions(warning.text, "synchronous replication") || (was_commit && !mentions(warning.text, "CONTEXT: "));
  });
}

}  // namespace holdfast
