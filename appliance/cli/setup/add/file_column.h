// Gives a table that is configured already the column with each row's file (O1 in forwarder/reading/RULES.md). Pure.
#pragma once

#include <string>

#include "appliance/cli/setup/add/config_document.h"

namespace holdfast {

// `table` is a [[target.table]] of `document`. Returns the new column's name. That is empty if the table has such a
// column, or lists no columns.
std::string add_file_column(ConfigDocument& document, const ConfigDocument::Section& table);

}  // namespace holdfast
