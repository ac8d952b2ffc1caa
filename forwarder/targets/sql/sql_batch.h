// One transaction: the rows of one batch into their tables, and what became of each.
//
// The claim and the effect are in the same transaction, so that neither is there without the other. Outcomes are known
// only when the commit was answered: an error before that says that nothing is known, and the next try finds by the
// keys what was done.
//
// Far away it is answers that count. What one statement can do is a transaction of its own and costs one; that has no
// locks, either, while it is on its way. An inbox asks first which claims are new, and costs three; where all are
// expected to be, they go in one with their rows, and step by step if that was wrong. (Not where the connection says
// that steps are cheaper.)
#pragma once

#include <set>
#include <span>
#include <string>
#include <utility>
#include <variant>
#include <vector>

#include "forwarder/targets/sql/model/sql_connection.h"
#include "forwarder/targets/sql/model/sql_dialect.h"
#include "forwarder/targets/sql/model/sql_refusal.h"
#include "forwarder/targets/sql/model/sql_row.h"
#include "forwarder/targets/sql/model/sql_schema.h"

namespace holdfast {

class SqlRenameWatch;

// The tables, by name, whose search for the rows of a refill has timed out or was contended. The id 0 marks a table
// whose search has timed out, until its key column has an index.
using SqlFailedSearches = std::set<std::pair<std::string, RefillId>>;

struct SqlBatch {
  const SqlDialect& dialect;
  const SqlTable* table = nullptr;
  const SqlLayout* layout = nullptr;
  bool guard = false;         // see SqlDurability
  bool all_new = false;       // as far as anybody can expect; a mistake costs sending them twice
  std::span<const SqlRow> rows;
  // Output, if the table's version is the spool sequence: for each of the table_rows(), its version afterwards.
  // Left empty if the server's row count shows that every row was applied.
  std::vector<Sequence>* stored_sequences = nullptr;
  const SqlRenameWatch* renames = nullptr;  // of the table; it must not change during the call
  RefillId refill = 0;                      // not 0: every row is a copy of that refill
  SqlFailedSearches* failed_searches = nullptr;  // input and output; these are not tried again
  const SqlServer* server = nullptr;             // needed with SqlLayout::inbox_owner
};

// One outcome a row; or what the refusal of the whole means, which was rolled back.
using SqlCarried = std::variant<std::vector<Outcome>, SqlMeaning>;
Result<SqlCarried> carry(SqlConnection& connection, const SqlBatch& batch);
// The same for one or more tables in one transaction. The outcomes are in the order of the batches.
Result<SqlCarried> carry_together(SqlConnection& connection, std::span<const SqlBatch> batches);

}  // namespace holdfast
