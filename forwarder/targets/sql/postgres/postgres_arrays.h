// Sends the rows of an INSERT as one array for each column. The statement is then the same for any number of rows, a
// value needs little framing, and a text that all rows share is sent once. Pure.
// Source: PostgreSQL, "Array Input and Output Syntax", and array_recv() for the binary form.
#pragma once

#include <span>
#include <string>
#include <vector>

#include "forwarder/targets/sql/model/sql_type.h"

namespace holdfast {

// See SqlConnection::pack_rows().
std::string pack_postgres_rows(std::span<const SqlType* const> types, std::span<const SqlValue> rows,
                               std::vector<SqlValue>& parameters);

}  // namespace holdfast
