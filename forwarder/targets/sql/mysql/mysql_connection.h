// The door to MariaDB (libmariadb, which mysql_connection.cc alone knows).
//
// Statements with values are prepared, and kept prepared: its text protocol has a third of the speed, and would have us
// escape. A session is strict (a value that does not fit is an error, on every engine), in UTC, and reads what is
// committed. With TLS the certificate is compared with the name that is connected to.
#pragma once

#include "forwarder/targets/sql/model/sql_connection.h"
#include "forwarder/targets/sql/model/sql_options.h"

namespace holdfast {

OpenSql open_mysql(SqlServer server);

struct MysqlSession {
  Nanoseconds shortest_round_trip = Nanoseconds::max();
  Nanoseconds idle_timeout = Nanoseconds::max();  // if holdfast has set one
};

// Applies the settings of such a session.
Result<MysqlSession> set_mysql_session(SqlConnection& connection, Nanoseconds statement_limit);
// For SqlConnection::max_statement().
std::size_t mysql_max_statement(std::size_t max_allowed_packet);

}  // namespace holdfast
