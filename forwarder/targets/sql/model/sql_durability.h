// Reads the server settings that decide whether a confirmed commit survives a crash or a failover.
//
// An error means that the connection failed. Nothing here needs a privilege that a new user lacks.
#pragma once

#include <map>
#include <vector>

#include "forwarder/retention.h"
#include "forwarder/targets/sql/model/sql_connection.h"
#include "forwarder/targets/sql/model/sql_options.h"

namespace holdfast {

struct SqlDurability {
  std::vector<RetentionFinding> findings;
  // A transaction that writes nothing waits for no standby, so the dialect has to make its duplicates durable: in
  // insert_new_statement(), or by replicas_acknowledge().
  bool guard = false;
};

// Costs one round trip.
Result<SqlDurability> read_durability(const SqlDialect& dialect, SqlConnection& connection);

// Runs a query for names and values. Empty if the server refuses to answer.
using SqlSettings = std::map<std::string, std::string>;
Result<SqlSettings> read_settings(const SqlDialect& dialect, SqlConnection& connection, const char* statement);

RetentionFinding weak_setting(const char* name, std::string_view state, std::string_view remedy);

}  // namespace holdfast
