// Lets `types` use PostgreSQL's names for a MySQL target, and the reverse. Pure.
#pragma once

#include "forwarder/targets/sql/model/sql_dialect.h"

namespace holdfast {

// Replaces only names that the dialect's servers do not know. What follows a name, such as NOT NULL, stays.
void translate_column_types(const SqlDialect& dialect, SqlTable& table);

}  // namespace holdfast
