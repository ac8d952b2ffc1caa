// Creates a target's missing tables for `--create-table`, and compares the others with the configuration. Only the
// set-up commands call this; the service runs no DDL.
#pragma once

#include "forwarder/target_tables.h"
#include "forwarder/targets/sql/model/sql_dialect.h"

namespace holdfast {

// See HasTables::create_tables(). It leaves TableReport::statements to the caller.
TableReport create_sql_tables(const SqlDialect& dialect, const SqlTargetOptions& options, const OpenSql& open,
                              const SchemaRequest& request, const ConfirmTables& confirm);

}  // namespace holdfast
