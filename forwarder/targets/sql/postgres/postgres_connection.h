// The door to PostgreSQL (libpq, which postgres_connection.cc alone knows).
//
// A session writes through to the disk of the server before a commit is answered (synchronous_commit at least "on"),
// and a server that loses us in the middle of a transaction ends it soon. A commit that the server warns of (it gave up
// waiting for its standby) is not believed: SqlRows::in_doubt is set. Statements that are run together cost one
// round trip, however large; one with values is kept prepared. Behind a pooler nothing is kept in the session: each
// statement with values brings its text and its settings.
#pragma once

#include "forwarder/targets/sql/model/sql_connection.h"
#include "forwarder/targets/sql/model/sql_options.h"

namespace holdfast {

OpenSql open_postgres(SqlServer server);

// A query that applies the settings of such a session.
std::string postgres_session_query(Nanoseconds statement_limit);

}  // namespace holdfast
