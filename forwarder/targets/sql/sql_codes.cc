#include "forwarder/code.h"

namespace holdfast {
namespace {

constexpr Code kCodes[] = {
    {"no_database", "there is no such database", CodeKind::of_error},
    {"read_only", "the database takes no writes; connect to the primary, or make it writable"},
    {"no_table", "the table is not there, or hidden from the user; create it, or grant access"},
    {"no_table_for_subject", "no table of the target takes the subject; check the tables' subjects"},
    {"no_column", "a column is not there; compare with `holdfast target schema`"},
    {"column_mismatch", "a column cannot be given what it needs; compare with `holdfast target schema`"},
    {"no_privilege", "the user may not write the table; grant the privilege"},
    {"no_unique_key", "no unique constraint of its own on the key's column; add one", CodeKind::unfit},
    {"other_unique_key", "a further unique constraint, which an upsert could meet; drop it, or use another mode",
     CodeKind::unfit},
    {"key_not_exact", "the key's column is too short, or takes two keys for one; compare with `holdfast target schema`",
     CodeKind::unfit},
    {"table_not_transactional", "the table has no transactions, or does not survive a crash; use InnoDB",
     CodeKind::unfit},
    {"statement_refused", "the database cannot carry out the statement; see the server's log"},
    {"contended", "others had the rows, or it took too long; if it persists, look for long transactions"},
    {"parent_missing", "a row that it refers to is not there; add that row"},
    {"no_partition", "no partition takes the row; create one"},
    {"sequence_exhausted", "a serial or AUTO_INCREMENT column has no numbers left; widen it"},
    {"row_discarded", "a trigger or rule discards the row; change it, or set allow_discard", CodeKind::unfit},
    {"replica_behind", "the row exists, but no semi-synchronous replica has acknowledged it; check the replicas"},
    {"raised", "a trigger or function there refuses the row; check its conditions"},
};

}  // namespace

std::span<const Code> sql_codes() {
  return kCodes;
}

}  // namespace holdfast
