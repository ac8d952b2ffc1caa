// The rows that a record would become in tables that `holdfast target schema` has created. Pure.
#pragma once

#include "forwarder/target.h"
#include "forwarder/target_type.h"
#include "forwarder/targets/sql/model/sql_options.h"

namespace holdfast {

TargetPreview preview_sql(const SqlDialect& dialect, const SqlTargetOptions& options, const Delivery& delivery);

}  // namespace holdfast
