// What differs between the databases behind ODBC, apart from their SQL: session settings and the form of errors.
#pragma once

#include "forwarder/targets/sql/odbc/odbc_driver.h"
#include "forwarder/targets/sql/sql_dialect.h"

namespace holdfast {

const SqlDialect& odbc_dialect(OdbcDatabase database);

struct OdbcSessionFacts {
  bool read_only = false;
  bool binds_arrays = false;  // the driver sends an array in one round trip
  bool keeps_unicode = true;  // text outside ASCII arrives unchanged
  std::size_t max_statement = 1U << 30;
  std::size_t max_values = 32767;                // ODBC counts them in a signed 16-bit number
  const char* refused_commit_setting = nullptr;  // see SqlConnection
};
// Applies the settings that delivery depends on.
Result<OdbcSessionFacts> start_odbc_session(OdbcDatabase database, SqlConnection& connection, const SqlServer& server);

// Also true for an error that the driver passed off as a warning.
bool odbc_call_failed(OdbcDatabase database, const OdbcResult& result);
// Of a call that failed, as the dialect's rules expect it.
SqlRefusal odbc_refusal(OdbcDatabase database, const OdbcResult& result);
// Whether the driver, and not the server, reports that the connection failed.
bool is_link_failure(OdbcDatabase database, const SqlRefusal& refusal);
// Of a connect that failed. Its text quotes nothing from the driver.
Error odbc_connect_error(const OdbcOptions& options, const SqlServer& server, const OdbcResult& result);
// Of a call that succeeded: whether its warnings say that a commit may not have taken effect.
bool is_commit_in_doubt(OdbcDatabase database, const OdbcResult& result, bool was_commit);

}  // namespace holdfast
