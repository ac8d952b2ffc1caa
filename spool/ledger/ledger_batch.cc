#include "spool/ledger/ledger_batch.h"

#include <algorithm>

namespace holdfast {

LedgerBatch::LedgerBatch(std::span<const LedgerEntry> entries) {
  for (const LedgerEntry& entry : entries) push_back(entry);
}

void LedgerBatch::push_back(const LedgerEntry& entry) {
  decltype(IdEntry::content) content{};
  std::copy_n(entry.content.bytes.begin(), content.size(), content.begin());
  if (const auto& position = entry.position)
    positions_[position->stream_tag].push_back({position->sequence, position->timestamp_ns, content, entry.record});
  if (!entry.positional) ids_.push_back({prefix_of(entry.id), content, entry.record});
}

}  // namespace holdfast
