#include "forwarder/targets/sql/sql_factory.h"

namespace holdfast {
namespace {

constexpr Code kCodes[] = {
    {"no_database", "database not found; check `database`, or create it", CodeKind::of_error},
    {"read_only", "the database is read-only; connect to the primary, or make it writable"},
    {"no_table", "table not found or not accessible; create it, or grant access"},
    {"no_table_for_subject", "no table matches the subject; check `subjects` in each [[target.table]]"},
    {"no_column", "column not found; compare the table with `holdfast target schema`"},
    {"column_mismatch", "a column is generated, has the wrong type or needs a value; see `holdfast target schema`"},
    {"no_privilege", "permission denied on the table; grant the user the missing privilege"},
    {"no_unique_key", "the key column has no unique constraint of its own; add one", CodeKind::unfit},
    {"other_unique_key", "an upsert could match another unique constraint; drop it, or use another mode",
     CodeKind::unfit},
    {"key_not_exact", "the key column is too short or has an unsafe type or collation; see `holdfast target schema`",
     CodeKind::unfit},
    {"table_not_transactional", "the table is not transactional or not crash-safe; use InnoDB or a logged table",
     CodeKind::unfit},
    {"statement_refused", "the database cannot execute the statement; see the server's log"},
    {"contended", "lock conflict, deadlock or statement timeout; if it persists, look for long transactions"},
    {"parent_missing", "foreign key violation; add the referenced row"},
    {"no_partition", "no partition matches the row; create one"},
    {"sequence_exhausted", "a serial or AUTO_INCREMENT column has no numbers left; widen it"},
    {"row_discarded", "a trigger or rule discards the row; change it, or set allow_discard", CodeKind::unfit},
    {"replica_behind", "the row exists, but no semi-synchronous replica has acknowledged it; check the replicas"},
    {"raised", "a trigger or function raised an error for the row; check its conditions"},
};

}  // namespace

std::span<const Code> sql_codes() {
  return kCodes;
}

}  // namespace holdfast
