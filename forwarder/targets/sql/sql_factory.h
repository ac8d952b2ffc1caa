// [[target]] of type "postgres" or "mysql" in the configuration file: the server, and [[target.table]], one for each
// table, with the rules between their values.
#pragma once

#include "appliance/config/config.h"
#include "forwarder/settings/config_table.h"

namespace holdfast {

SqlTargetConfig read_sql(ConfigTable& in, SqlDialect dialect);

// What would surprise, and is no error.
void check_sql(const SqlTargetConfig& sql, const KeyLines& lines, Findings& findings);

}  // namespace holdfast
