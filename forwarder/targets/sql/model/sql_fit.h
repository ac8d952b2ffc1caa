// Converts a value for its column, or says why the column cannot store it and which change would help. Pure.
#pragma once

#include <chrono>
#include <optional>
#include <string>

#include "forwarder/targets/sql/model/sql_options.h"
#include "forwarder/targets/sql/model/sql_type.h"

namespace holdfast {

// Whether the producer chooses the column's values, so that a number may be a Unix time. A sequence number never is.
bool takes_unix_times(const SqlColumn& column);

// What a record adds to a column's rules for times without an offset (T2 and T3 in forwarder/reading/RULES.md). The
// defaults are for a record that release 0.7.0 accepted, and may have stored already: without a zone, it has UTC.
struct SqlLocalTimes {
  bool needs_zone = false;                   // for an instant
  const LocalZone* source_zone = nullptr;    // for an instant, if the table has none
  std::optional<std::chrono::seconds> near;  // decides in an hour that the zone repeats
  bool lacks_zone = false;                   // a result: that is why the value does not fit
};

// Rewrites `value`, which is not NULL. Returns nothing if it fits, or else the cause and the remedy, without the value.
std::optional<std::string> fit_to_column(const SqlDialect& dialect, const SqlColumn& column, const SqlType& type,
                                         SqlValue& value, SqlLocalTimes& times);

}  // namespace holdfast
