// The identities that one transaction adds to the ledger. A journal segment brings tens of thousands, so the batch
// keeps only the parts that the ledger stores. A value; no thread rule.
#pragma once

#include <cstdint>
#include <deque>
#include <map>
#include <optional>
#include <span>
#include <vector>

#include "spool/ledger/id_ledger.h"
#include "spool/ledger/position_ledger.h"

namespace holdfast {

struct LedgerEntry {
  RecordId id;
  std::optional<StreamPosition> position;  // nothing: it could not be read
  bool positional = false;                 // the position is the identity; else the id is
  ContentDigest content;
  std::uint64_t record = 0;  // its sequence in the spool; 0: there is none
};

class LedgerBatch {
 public:
  LedgerBatch() = default;
  explicit LedgerBatch(std::span<const LedgerEntry> entries);

  void reserve_more(std::size_t entries) { ids_.reserve(ids_.size() + entries); }
  void push_back(const LedgerEntry& entry);
  bool empty() const { return ids_.empty() && positions_.empty(); }

  // Both are in the order added. The positions are grouped by stream tag.
  const std::vector<IdEntry>& ids() const { return ids_; }
  const std::map<std::uint64_t, std::deque<PositionEntry>>& positions() const { return positions_; }

 private:
  std::vector<IdEntry> ids_;
  std::map<std::uint64_t, std::deque<PositionEntry>> positions_;
};

}  // namespace holdfast
