// The sequences of the records that were removed without being delivered, so that no other is taken for delivered
// (R242). The first write creates the table, so an index of an earlier release needs no migration.
// Writes are part of the caller's transaction. Threads: as Index.
#pragma once

#include <cstdint>
#include <optional>
#include <span>
#include <vector>

#include "spool/index/index.h"
#include "spool/record/record_fate.h"

namespace holdfast {

class UndeliveredRows {
 public:
  // `highest` is at least the sequence of any record that `totals` count as undelivered.
  static Result<UndeliveredRows> read(Database& database, const Totals& totals, Sequence highest);
  // Returns the state after the transaction's commit. `totals` include the change.
  Result<UndeliveredRows> write(Database& database, const IndexChange& change, const Totals& totals) const;
  // As if the record were neither queued nor quarantined.
  Result<RecordFate> fate_of(Database& database, Sequence sequence) const;
  Sequence unknown_until() const { return unknown_until_; }
  Result<std::vector<Sequence>> lost_between(Database& database, Sequence first, Sequence last) const;
  Result<void> forget_losses(Database& database, std::span<const Sequence> found) const;  // `found` is sorted

 private:
  bool has_table_ = false, is_unsaved_ = false;
  Sequence unknown_until_ = 0;  // the rows may lack records up to this one
};

}  // namespace holdfast
