// A SqlConnection through an ODBC driver, which is not trusted to return or to honour a timeout.
//
// Each driver call runs on a thread of its own, with SIGPIPE blocked. When a call is late or aborted, the driver's TCP
// connections are shut down and the call is abandoned; it frees the session if it ever returns. The driver may connect
// only while the session is opened, so it cannot silently replace a session and lose its settings or its transaction.
#pragma once

#include "forwarder/targets/sql/model/sql_connection.h"
#include "forwarder/targets/sql/model/sql_options.h"
#include "forwarder/targets/sql/odbc/odbc_options.h"
#include "forwarder/targets/sql/odbc/odbc_profile.h"

namespace holdfast {

// Of one opener, abandoned ones included. Far below the limit of BoundedCall, which all targets share.
inline constexpr int kMaxOdbcSessions = 4;

// These start an ODBC session and interpret the driver's diagnostics, using the database's OdbcProfile.

// Applies the settings that delivery depends on. Fails with wrong_dialect if the server is another database.
Result<OdbcSessionFacts> start_odbc_session(OdbcDatabase database, SqlConnection& connection, const SqlServer& server);

// Of a call that failed, as the dialect's rules expect it.
SqlRefusal odbc_refusal(OdbcDatabase database, const OdbcResult& result);
// Of a connect that failed. Its text quotes nothing from the driver.
Error odbc_connect_error(const OdbcOptions& options, const SqlServer& server, const OdbcResult& result);

OpenSql open_odbc(SqlServer server, OdbcOptions options);

}  // namespace holdfast
