// Starts an ODBC session and interprets the driver's diagnostics, using the database's OdbcProfile.
#pragma once

#include "forwarder/targets/sql/odbc/odbc_profile.h"

namespace holdfast {

// Applies the settings that delivery depends on. Fails with wrong_dialect if the server is another database.
Result<OdbcSessionFacts> start_odbc_session(OdbcDatabase database, SqlConnection& connection, const SqlServer& server);

// Also true for an error that the driver passed off as a warning.
bool odbc_call_failed(OdbcDatabase database, const OdbcResult& result);
// Of a call that failed, as the dialect's rules expect it.
SqlRefusal odbc_refusal(OdbcDatabase database, const OdbcResult& result);
// Of a connect that failed. Its text quotes nothing from the driver.
Error odbc_connect_error(const OdbcOptions& options, const SqlServer& server, const OdbcResult& result);

}  // namespace holdfast
