// Compares versions that are stored in a text column, for a database that does not do so in its upsert. Pure.
#pragma once

#include <string_view>

#include "forwarder/targets/sql/model/sql_connection.h"

namespace holdfast {

// Two numbers compare as numbers, two RFC 3339 times as times, and anything else as text. NULL is older than any text.
bool version_at_least(const SqlValue& sent, std::string_view held);

}  // namespace holdfast
