// Reads the server settings that decide whether a confirmed commit survives a crash or a failover.
//
// An error means that the connection failed. Nothing here needs a privilege that a new user lacks.
#pragma once

#include <vector>

#include "forwarder/retention.h"
#include "forwarder/targets/sql/sql_connection.h"
#include "forwarder/targets/sql/sql_options.h"

namespace holdfast {

// A transaction that writes nothing waits for no standby. This is how its duplicates are made durable all the same.
enum class DuplicateGuard : std::uint8_t {
  none,
  log_message,     // PostgreSQL: write a message to the WAL, so that the commit waits like any other
  replica_status,  // MySQL with semi-synchronous replication: see replicas_acknowledge()
};

struct SqlDurability {
  std::vector<RetentionFinding> findings;
  DuplicateGuard guard = DuplicateGuard::none;
};

// Costs one round trip.
Result<SqlDurability> read_durability(SqlDialect dialect, SqlConnection& connection);

// MySQL: false while a new commit would be stuck waiting for a semi-synchronous replica.
Result<bool> replicas_acknowledge(SqlConnection& connection);

}  // namespace holdfast
