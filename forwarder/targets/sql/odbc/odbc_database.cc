#include "forwarder/targets/sql/odbc/odbc_database.h"

#include <algorithm>

#include "forwarder/targets/sql/model/sql_session.h"
#include "spool/base/error_code.h"

namespace holdfast {
namespace {

const OdbcProfile* identify_database(SqlConnection& connection) {
  for (const OdbcProfile* profile : odbc_profiles()) {
    const auto answer = connection.run(profile->traits().identifying_query, {});
    if (!answer.ok()) break;
    if (std::holds_alternative<SqlRows>(*answer)) return profile;
  }
  return nullptr;
}

}  // namespace

Result<OdbcSessionFacts> start_odbc_session(OdbcDatabase database, SqlConnection& connection, const SqlServer& server) {
  const OdbcProfile& profile = odbc_profile(database);
  auto facts = profile.start_session(connection, server);
  if (facts.ok()) return facts;
  const OdbcProfile* const actual = identify_database(connection);
  if (actual == nullptr || actual == &profile) return facts;
  const std::string name = actual->traits().name;
  return coded_error(ErrorKind::unavailable, "wrong_dialect", "the server needs dialect = \"" + name + '"');
}

bool odbc_call_failed(OdbcDatabase database, const OdbcResult& result) {
  const OdbcProfile& profile = odbc_profile(database);
  const auto fails = [&](const OdbcDiagnostic& one) { return profile.is_error(one); };
  return !result.ok || (!profile.traits().notices_have_any_state && std::ranges::any_of(result.diagnostics, fails));
}

SqlRefusal odbc_refusal(OdbcDatabase database, const OdbcResult& result) {
  const auto& all = result.diagnostics;
  const OdbcProfile& profile = odbc_profile(database);
  auto cause = std::ranges::find_if(
      all, [&](const OdbcDiagnostic& one) { return profile.is_error(one) && !profile.is_summary(one); });
  if (cause == all.end()) cause = all.begin();
  SqlRefusal refusal;
  if (cause == all.end()) return refusal;
  refusal.state = cause->state;
  refusal.number = cause->number;
  refusal.words = cause->text.substr(0, kMostWords);
  profile.complete_refusal(refusal, cause->text);
  return refusal;
}

Error odbc_connect_error(const OdbcOptions& options, const SqlServer& server, const OdbcResult& result) {
  const OdbcProfile& profile = odbc_profile(options.database);
  const SqlRefusal refusal = odbc_refusal(options.database, result);
  if (refusal.state.starts_with("IM") || refusal.words.find("Can't open lib") != std::string::npos) {
    return coded_error(ErrorKind::unavailable, "driver_missing",
                       "the ODBC driver does not load or start (SQLSTATE " + refusal.state +
                           "); check its path in /etc/odbcinst.ini, or reinstall it");
  }
  if (auto error = profile.connect_failure(server, options, refusal)) return *std::move(error);
  if (refusal.number != 0 && !profile.is_link_failure(refusal)) return session_error(profile.dialect(), refusal);
  return connect_error(server, refusal.words,
                       "cannot connect to the server (SQLSTATE " + refusal.state + "); check its address and `tls`");
}

}  // namespace holdfast
