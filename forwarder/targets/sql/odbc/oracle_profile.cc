// Oracle Database through the driver of Oracle Instant Client.
#include <fmt/format.h>

#include <algorithm>

#include "crypto/text.h"
#include "forwarder/targets/sql/model/sql_session.h"
#include "forwarder/targets/sql/odbc/odbc_profile.h"

namespace holdfast {
namespace {

constexpr OdbcTraits kOracleOdbcTraits{
    .name = "oracle",
    .identifying_query = "SELECT SYS_CONTEXT('USERENV', 'SID') FROM dual",
    .driver_name = "oracle",
    .driver_packages = "Oracle Instant Client's Basic and ODBC packages",
    .driver_registers_itself = false,
    .missing_dsn_hint = "; a TNS alias goes in `database`",
    .password_in_braces = false,
    .failed_logins_lock_account = true,  // after ten, by default
    .has_begin_statement = false,
    .server_times_statements = false,
    .max_array_value = 32767,  // a larger value is bound as a LOB or in pieces
};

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

// Source: Oracle, "Net Services Administrator's Guide", "Support for Easy Connect Plus".
std::string easy_connect(const SqlServer& server, const OdbcOptions& options) {
  const SqlPlace place = place_of(server);
  const bool tls = server.tls == SqlTls::verify_full;
  const bool bare_ipv6 = place.host.find(':') != std::string::npos && !place.host.starts_with('[');
  std::string address = fmt::format("{}//{}:{}/{}", tls ? "tcps:" : "", bare_ipv6 ? '[' + place.host + ']' : place.host,
                                    place.port, server.database);
  if (tls) address += "?ssl_server_dn_match=on";
  if (tls && !options.wallet_location.empty()) address += "&wallet_location=\"" + options.wallet_location + '"';
  return address;
}

// Older clients report a host name that does not resolve like an unknown alias, also if the address names no alias.
bool is_unresolved_oracle_host(const SqlServer& server, const OdbcOptions& options, const SqlRefusal& refusal) {
  constexpr int kUnknownIdentifier = 12154, kUnknownHost = 12262;
  const auto is_address = [](const auto& one) { return one.first == "DBQ" && is_oracle_address(one.second); };
  const bool names_host = !server.host.empty() || std::ranges::any_of(options.attributes, is_address);
  return refusal.number == kUnknownHost || (refusal.number == kUnknownIdentifier && names_host);
}

class OracleProfile final : public OdbcProfile {
 public:
  OracleProfile() : OdbcProfile(oracle_dialect(), kOracleOdbcTraits) {}

  OdbcAttributes attributes(const SqlServer& server, const OdbcOptions& options) const override {
    OdbcAttributes all{{"DBA", "W"}, {"APA", "T"}, {"QTO", "T"}, {"LOB", "T"}, {"FEN", "F"}};
    if (!server.database.empty())
      all.emplace_back("DBQ", server.host.empty() ? server.database : easy_connect(server, options));
    return all;
  }

  const char* password_problem(std::string_view password) const override {
    if (!mentions(password, ";") && !password.starts_with('{')) return nullptr;
    return "Oracle's driver cannot read a password that contains ';' or starts with '{'; change the password";
  }

  std::optional<Error> connect_failure(const SqlServer& server, const OdbcOptions& options,
                                       const SqlRefusal& refusal) const override {
    if (!is_unresolved_oracle_host(server, options, refusal)) return std::nullopt;
    return Error{ErrorKind::unavailable,
                 fmt::format("cannot resolve the host name (ORA-{}); check the address and DNS", refusal.number)};
  }

  // Oracle replaces a character that the client's or the database's character set lacks, and reports no error.
  Result<OdbcSessionFacts> start_session(SqlConnection& connection, const SqlServer&) const override {
    for (const char* statement : kOracleSession) HOLDFAST_TRY(run_or_fail(dialect(), connection, statement));
    const auto forced = connection.run(kOracleCommitWait, {});
    if (!forced.ok()) return forced.error();
    const auto* refusal = std::get_if<SqlRefusal>(&*forced);
    if (refusal != nullptr && meaning_of(dialect(), *refusal, {}).outcome.kind == OutcomeKind::retry)
      return session_error(dialect(), *refusal);
    const SqlValue sample = sql_text("\u00e4\u4e2d\U0001f69a");
    const auto row = first_row(connection, "SELECT ASCIISTR(CAST(? AS VARCHAR2(40))) FROM dual", 1, {&sample, 1});
    if (!row.ok()) return row.error();
    return OdbcSessionFacts{.binds_arrays = true,
                            .keeps_unicode = row->at(0) == R"(\00E4\4E2D\D83D\DE9A)",
                            .refused_commit_setting = refusal != nullptr ? "COMMIT_WAIT" : nullptr};
  }

  bool is_summary(const OdbcDiagnostic& diagnostic) const override {
    constexpr int kArrayFailed = 24381;
    return diagnostic.number == kArrayFailed;
  }

  void complete_refusal(SqlRefusal& refusal, std::string_view text) const override {
    constexpr int kRolledBack = 2091, kNullInserted = 1400, kFirstRaised = 20000, kLastRaised = 20999;
    if (refusal.number == kRolledBack)  // by a deferred constraint, whose error follows
      refusal.number = parse_decimal<int>(text_between(text, "ORA-", ":")).value_or(kRolledBack);
    if (refusal.number >= kFirstRaised && refusal.number <= kLastRaised) refusal.state = "45000";
    if (refusal.number != kNullInserted) return;
    refusal.state = "23502";
    refusal.column = text_between(text, "\".\"", "\"");
  }
};

}  // namespace

const OdbcProfile& oracle_odbc_profile() {
  // Never destroyed, because an abandoned driver call may return while the program exits.
  static const auto* const kProfile = new OracleProfile;
  return *kProfile;
}

}  // namespace holdfast
