// Finds two targets that would claim a record in the same inbox table. Unless the inbox names its tables
// (sql_repeat.h), which a configuration does not show, the second one would take the first one's claim for a duplicate.
// Pure.
#pragma once

#include <string_view>

#include "forwarder/target_type.h"
#include "forwarder/targets/sql/model/sql_options.h"

namespace holdfast {

struct SqlInboxUser {
  std::string_view name;  // of the target
  const SqlDialect& dialect;
  const SqlTargetOptions& options;
  std::string_view data_source;  // identifies the server if there is no host
};

// Reports an error at each table of `target` that could lose rows to a table of `earlier`, or take them from it.
void refuse_shared_inboxes(const SqlInboxUser& target, const SqlInboxUser& earlier, const ReachesBoth& reaches_both,
                           Findings& findings);

}  // namespace holdfast
