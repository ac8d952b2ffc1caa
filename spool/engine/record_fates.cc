// What has become of a record, and which records are the newest. For a fate, both locks are held, so that a record that
// is being moved is found in one place.
#include <algorithm>

#include "crypto/text.h"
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

Result<std::optional<RecordFate>> find_fate(Spool::Parts& parts, const auto& in_journal, const auto& in_ledger) {
  if (const auto error = parts.storage.life.over()) return *error;
  const auto index = parts.catalog.lock_index();
  std::optional<Sequence> sequence;
  {
    const auto state = parts.catalog.lock_state();
    if (const JournalRecord* record = in_journal(state->custody.records())) {
      if (record->place == Place::journal)
        return std::optional(state->custody.in_custody(*record) ? RecordFate::queued : RecordFate::delivered);
      sequence = record->sequence;
    }
  }
  // A requeued record has a later sequence than the journal knows.
  const Result<std::optional<Seen>> seen = in_ledger(index->ledger());
  if (!seen) return parts.storage.life.fail(seen.error());
  if (const std::optional<Seen>& known = *seen) sequence = std::max(sequence.value_or(0), known->record);
  if (!sequence) return std::optional<RecordFate>();
  const Result<RecordFate> fate = index->fate_of(*sequence);
  if (!fate) return parts.storage.life.fail(fate.error());
  return std::optional(*fate);
}

}  // namespace

bool Spool::has_recent(Sequence first, std::size_t most) {
  const bool uses_journal = parts_->storage.options.linger.count() > 0;
  const bool was_retired = parts_->catalog.lock_index()->retired_base() >= first;
  return uses_journal && !was_retired && journalled_since(parts_->catalog, first).size() <= most;
}

// Reads the newest records of the journal, which keeps a record's frame after its delivery.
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

Result<std::optional<RecordFate>> Spool::fate(const RecordId& id) {
  return find_fate(
      *parts_, [&](JournalRecords& records) { return records.find(id); },
      [&](Ledger& ledger) { return ledger.find(id, std::nullopt); });
}

Result<std::optional<RecordFate>> Spool::fate(const std::string& id_prefix) {
  RecordId id;
  constexpr std::size_t kShortBytes = sizeof(std::uint64_t);
  const auto start = std::span(id.bytes).first(kShortBytes);
  if (!read_hex(std::string_view(id_prefix).substr(0, 2 * kShortBytes), start)) return std::optional<RecordFate>();
  const auto in_journal = [&](JournalRecords& records) {
    const JournalRecord* latest = nullptr;
    for (const auto& segment : records.segments()) {
      for (const JournalRecord& record : segment.records) {
        if (std::equal(start.begin(), start.end(), record.id.bytes.begin())) latest = &record;
      }
    }
    return latest;
  };
  return find_fate(*parts_, in_journal, [&](Ledger& ledger) { return ledger.find_by_start(id); });
}

}  // namespace holdfast
