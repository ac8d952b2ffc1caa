// PostgreSQL through psqlODBC.
#include <algorithm>

#include "forwarder/net/ca_file.h"
#include "forwarder/targets/sql/model/sql_session.h"
#include "forwarder/targets/sql/odbc/odbc_profile.h"
#include "forwarder/targets/sql/postgres/postgres_connection.h"

namespace holdfast {
namespace {

constexpr OdbcTraits kPostgresOdbcTraits{
    .name = "postgres",
    .identifying_query = "SELECT pg_backend_pid()",
    .driver_name = "postgresql unicode",
    .driver_packages = "odbc-postgresql",
    // ODBC does not reveal a pooler, behind which each transaction may run in another session.
    .after_begin =
        "; SELECT set_config('synchronous_commit', 'on', true)"
        " WHERE current_setting('synchronous_commit') IN ('off', 'local')",
    .combines = true,
    .notices_have_any_state = true,
};

// A value in libpq's own connection string.
std::string libpq_value(std::string_view text) {
  std::string out = "'";
  for (const char c : text) out.append(c == '\'' || c == '\\' ? "\\" : "").push_back(c);
  return out + '\'';
}

class PostgresProfile final : public OdbcProfile {
 public:
  PostgresProfile() : OdbcProfile(postgres_dialect(), kPostgresOdbcTraits) {}

  // Debian turns CommLog on, which writes the password and every value to a file in /tmp. "7.4-0" leaves rolling back
  // to the caller, and saves a savepoint for each statement.
  OdbcAttributes attributes(const SqlServer& server, const OdbcOptions&) const override {
    OdbcAttributes all{{"CommLog", "0"},
                       {"Debug", "0"},
                       {"Protocol", "7.4-0"},
                       {"ReadOnly", "0"},
                       {"BoolsAsChar", "0"},
                       {"LFConversion", "0"},
                       {"UseDeclareFetch", "0"},
                       {"OptionalErrors", "1"},
                       {"UseServerSidePrepare", "1"},
                       {"ByteaAsLongVarBinary", "1"}};
    if (!server.database.empty()) all.emplace_back("Database", server.database);
    if (server.host.empty()) return all;
    const SqlPlace place = place_of(server);
    const bool tls = server.tls == SqlTls::verify_full;
    std::string more = "gssencmode=disable application_name=" + libpq_value(server.client_name);
    if (tls) more += " sslrootcert=" + libpq_value(ca_file(server.tls_ca, kSystemCertificates));
    // Without these, libpq looks in the user's home directory, and fails if the service may not enter it.
    const auto file = [](const std::string& path) { return libpq_value(path.empty() ? "/nonexistent" : path); };
    if (tls) more += " sslcert=" + file(server.tls_cert) + " sslkey=" + file(server.tls_key);
    if (tls && place.host != server.host) more += " hostaddr=" + libpq_value(place.host);
    all.insert(all.end(), {{"Servername", tls ? server.host : place.host},
                           {"Port", std::to_string(place.port)},
                           {"SSLmode", tls ? "verify-full" : "disable"},
                           {"pqopt", '{' + more + '}'}});
    return all;
  }

  std::optional<Error> connect_failure(const SqlServer&, const OdbcOptions&, const SqlRefusal& refusal) const override {
    const char* const state = connect_state(refusal.words);
    if (state == nullptr) return std::nullopt;
    SqlRefusal corrected = refusal;
    corrected.state = state;
    return session_error(dialect(), corrected);
  }

  // The driver would send an array as one statement per row, so the rows go into one statement as with libpq.
  Result<OdbcSessionFacts> start_session(SqlConnection& connection, const SqlServer& server) const override {
    const std::string query = "SELECT current_setting('transaction_read_only') FROM (" +
                              postgres_session_query(server.statement_limit) + ") applied(settings) WHERE settings > 0";
    const auto row = first_row(connection, query, 1);
    if (!row.ok()) return row.error();
    // The driver asks for the parameters' types, and libpq 15 drops the connection if those exceed 30,000 bytes.
    constexpr std::size_t kMaxDescribed = 7000;
    return OdbcSessionFacts{.read_only = row->at(0) == "on", .max_values = kMaxDescribed};
  }

  // The driver passes on only some of the server's fields. If the messages are not in English, a CHECK violation is
  // retried like a missing partition.
  void complete_refusal(SqlRefusal& refusal, std::string_view text) const override {
    refusal.number = 0;  // the driver's own
    refusal.column = text_between(text, "\nCOLUMN_NAME: ", ";\n");
    refusal.constraint = text_between(text.substr(0, text.find('\n')), "check constraint \"", "\"");
    refusal.generated_overflow =
        (text.starts_with("ERROR: integer out of range") || text.starts_with("ERROR: smallint out of range")) &&
        !mentions(text, "\nCONTEXT: ");
  }

  void complete_result(OdbcResult& result, bool was_commit) const override {
    result.rows.affected += result.rows.rows.size();  // as libpq counts RETURNING
    // A trigger may warn of anything, so the warnings of other statements count only by their text.
    result.rows.in_doubt = std::ranges::any_of(result.diagnostics, [&](const OdbcDiagnostic& warning) {
      return mentions(warning.text, "synchronous replication") || (was_commit && !mentions(warning.text, "CONTEXT: "));
    });
  }

 private:
  // The driver reports one SQLSTATE for every failed connect.
  static const char* connect_state(std::string_view text) {
    if (mentions(text, "database \"") && mentions(text, "does not exist")) return "3D000";
    if (mentions(text, "too many") || mentions(text, "connection slots")) return "53300";
    for (const char* words :
         {"authentication failed", "no password", "pg_hba.conf", "permission denied for", "FATAL:  role "}) {
      if (mentions(text, words)) return "28000";
    }
    return nullptr;
  }
};

}  // namespace

const OdbcProfile& postgres_odbc_profile() {
  // Never destroyed, because an abandoned driver call may return while the program exits.
  static const auto* const kProfile = new PostgresProfile;
  return *kProfile;
}

}  // namespace holdfast
