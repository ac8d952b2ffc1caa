// MariaDB and Oracle MySQL through the ODBC driver of either.
#include "crypto/text.h"
#include "forwarder/net/ca_file.h"
#include "forwarder/targets/sql/checks/sql_privileges.h"
#include "forwarder/targets/sql/model/sql_session.h"
#include "forwarder/targets/sql/mysql/mysql_connection.h"
#include "forwarder/targets/sql/odbc/odbc_profile.h"

namespace holdfast {
namespace {

constexpr OdbcTraits kMysqlOdbcTraits{
    .name = "mysql",
    .identifying_query = "SELECT @@max_allowed_packet",
    .driver_name = "mariadb",
    .driver_packages = "odbc-mariadb",
    // MariaDB's driver reports success for an array that failed with SQLSTATE 01000. Single rows then show the error.
    .needs_row_count = true,
};

class MysqlProfile final : public OdbcProfile {
 public:
  MysqlProfile() : OdbcProfile(mysql_dialect(), kMysqlOdbcTraits) {}

  // SSLMODE is for Oracle's MySQL driver, and FORCETLS and SSLVERIFY are for MariaDB's.
  OdbcAttributes attributes(const SqlServer& server, const OdbcOptions&) const override {
    OdbcAttributes all{{"CHARSET", "utf8mb4"}};
    if (!server.database.empty()) all.emplace_back("DATABASE", server.database);
    // A reconnect would lose strict mode. It can be refused over TCP, but not over a Unix socket.
    if (server.host.empty() || is_socket_path(server.host)) all.emplace_back("AUTO_RECONNECT", "0");
    if (server.host.empty()) return all;
    const SqlPlace place = place_of(server);
    if (is_socket_path(place.host)) {
      all.emplace_back("SOCKET", place.host);
    } else {
      all.insert(all.end(), {{"SERVER", place.host}, {"PORT", std::to_string(place.port)}});
    }
    if (server.tls == SqlTls::off) return all;
    all.insert(all.end(), {{"SSLCA", ca_file(server.tls_ca, kSystemCertificates)},
                           {"SSLMODE", "VERIFY_IDENTITY"},
                           {"FORCETLS", "1"},
                           {"SSLVERIFY", "1"}});
    if (!server.tls_cert.empty()) all.insert(all.end(), {{"SSLCERT", server.tls_cert}, {"SSLKEY", server.tls_key}});
    return all;
  }

  // Oracle MySQL has no protocol for arrays.
  Result<OdbcSessionFacts> start_session(SqlConnection& connection, const SqlServer& server) const override {
    const auto session = set_mysql_session(connection, server.statement_limit);
    if (!session.ok()) return session.error();
    HOLDFAST_TRY(run_or_fail(dialect(), connection, "COMMIT"));  // init_connect may have begun a transaction
    const auto row = first_row(connection, "SELECT @@max_allowed_packet, @@read_only, VERSION(), DATABASE()", 4);
    if (!row.ok()) return row.error();
    if (!server.database.empty() && row->at(3) != server.database) {  // or chosen another database
      HOLDFAST_TRY(run_or_fail(dialect(), connection, "USE " + enclosed('`', server.database)));
    }
    return OdbcSessionFacts{.read_only = row->at(1) != "0" && row->at(1) != "OFF",
                            .binds_arrays = mentions(row->at(2), "MariaDB"),
                            .max_statement = mysql_max_statement(parse_decimal<std::size_t>(row->at(0)).value_or(0)),
                            .idle_timeout = session->idle_timeout};
  }

  // MariaDB's driver takes a server error whose SQLSTATE is 01000, such as 1265, for a warning, although the statement
  // failed. It passes on no real warning of the server.
  bool is_error(const OdbcDiagnostic& diagnostic) const override {
    return OdbcProfile::is_error(diagnostic) || diagnostic.number != 0;
  }

  bool is_link_failure(const SqlRefusal& refusal) const override {
    constexpr int kFirstClientError = 2000, kLastClientError = 2999;
    return OdbcProfile::is_link_failure(refusal) ||
           (refusal.number >= kFirstClientError && refusal.number <= kLastClientError);
  }
};

}  // namespace

const OdbcProfile& mysql_odbc_profile() {
  // Never destroyed, because an abandoned driver call may return while the program exits.
  static const auto* const kProfile = new MysqlProfile;
  return *kProfile;
}

}  // namespace holdfast
