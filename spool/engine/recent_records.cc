// Reads the newest records of the journal, which keeps a record's frame after its delivery.

#include <algorithm>

#include "spool/engine/parts.h"
#include "spool/engine/records/record_reader.h"

namespace holdfast {
namespace {

std::vector<Sequence> journalled_since(Catalog& catalog, Sequence first) {
  std::vector<Sequence> sequences;
  const auto state = catalog.lock_state();
  for (const auto& segment : state->custody.records().segments()) {
    for (const JournalRecord& record : segment.records) {
      if (record.sequence >= first) sequences.push_back(record.sequence);
    }
  }
  return sequences;
}

}  // namespace

bool Spool::has_recent(Sequence first, std::size_t most) {
  const bool uses_journal = parts_->storage.options.linger.count() > 0;
  const bool was_retired = parts_->catalog.lock_index()->retired_base() >= first;
  return uses_journal && !was_retired && journalled_since(parts_->catalog, first).size() <= most;
}

Result<void> Spool::read_recent(Sequence first, std::size_t most, const std::function<void(const Envelope&)>& visit) {
  const std::vector<Sequence> sequences = journalled_since(parts_->catalog, first);
  for (const Sequence sequence : std::span(sequences).last(std::min(most, sequences.size()))) {
    const auto opened = read_from_journal(parts_->storage, parts_->catalog, sequence);
    if (!opened) return opened.error();
    if (!*opened) return Error{ErrorKind::not_found, "a record has left the journal, or is damaged"};
    visit((*opened)->body.envelope);
  }
  return {};
}

}  // namespace holdfast
