// Converts a value for its column, or says why the column cannot store it and which change would help. Pure.
#pragma once

#include <optional>
#include <string>

#include "forwarder/targets/sql/model/sql_options.h"
#include "forwarder/targets/sql/model/sql_type.h"

namespace holdfast {

// Whether the producer chooses the column's values, so that a number may be a Unix time. A sequence number never is.
bool takes_unix_times(const SqlColumn& column);

// Rewrites `value`, which is not NULL. Returns nothing if it fits, or else the cause and the remedy, without the value.
std::optional<std::string> fit_to_column(const SqlDialect& dialect, const SqlColumn& column, const SqlType& type,
                                         SqlValue& value);

}  // namespace holdfast
