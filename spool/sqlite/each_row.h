// Loops over the rows of a bound statement, and resets it afterwards.
#pragma once

#include "spool/sqlite/database.h"

namespace holdfast {

// Calls `read` for each row until it returns false.
template <typename Read>
Result<void> each_row_while(Statement& statement, Read read) {
  const ResetAtEnd reset(statement);
  for (;;) {
    const auto row = statement.step();
    if (!row.ok()) return row.error();
    if (!*row || !read()) return {};
  }
}

template <typename Read>
Result<void> each_row(Statement& statement, Read read) {
  return each_row_while(statement, [&] {
    read();
    return true;
  });
}

}  // namespace holdfast
