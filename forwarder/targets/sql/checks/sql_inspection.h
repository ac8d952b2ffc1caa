// Reads the definition of a configured table and its inbox from the server, and decides whether records may go there.
//
// Costs one round trip per table. An error means that the connection failed.
#pragma once

#include <optional>
#include <vector>

#include "forwarder/retention.h"
#include "forwarder/targets/sql/model/sql_schema.h"

namespace holdfast {

struct SqlInspection {
  std::optional<Outcome> hold;  // why no record may be sent; `layout` is incomplete then
  SqlLayout layout;
  std::vector<RetentionFinding> findings;  // the risks that allow_discard accepts
};

Result<SqlInspection> inspect_table(const SqlDialect& dialect, SqlConnection& connection, const SqlTable& table,
                                    bool allow_discard);

}  // namespace holdfast
