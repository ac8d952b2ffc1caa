#include "spool/engine/records/record_reader.h"

#include <set>

#include "spool/pack/pack_reader.h"

namespace holdfast {

Result<ChunkOrReason> load_chunk(Storage& storage, ChunkCache& cache, Sequence sequence, const PackPosition& position) {
  if (SharedChunk cached = cache.find(chunk_key(position))) return ChunkOrReason(std::move(cached));
  const PackKey pack = pack_key(sequence, position);
  const auto file = storage.packs.open(pack);
  if (!file) return file.error();
  auto read = read_chunk(**file, pack.id, position.offset, storage.keyring);
  if (!read) return read.error();
  if (!read->chunk) return ChunkOrReason(read->failure);
  if (read->repaired) storage.repairs.note_repaired(pack);
  SharedChunk chunk = std::make_shared<const OpenChunk>(pack.id, std::move(read->chunk));
  cache.add(chunk);
  return ChunkOrReason(std::move(chunk));
}

BodyOrReason member_of(const Storage& storage, const ChunkOrReason& chunk, Sequence sequence,
                       const PackPosition& position) {
  if (const Reason* reason = std::get_if<Reason>(&chunk)) return *reason;
  const DecodedChunk& records = *std::get<SharedChunk>(chunk)->records;
  if (!records.has_member(position.member, sequence)) return Reason::damaged;
  ChunkMember member = records.member(position.member, storage.keyring.namer(), MemberDigests::id);
  return OpenedBody{member.header, std::move(member.body)};
}

Result<std::optional<OpenedBody>> read_from_journal(Storage& storage, Catalog& catalog, Sequence sequence) {
  const auto spot = catalog.lock_state()->custody.records().spot_of(sequence);
  if (!spot) return std::optional<OpenedBody>();
  Bytes frame;
  HOLDFAST_TRY(storage.journal->read(*spot, frame));
  auto opened = open_record(frame, storage.keyring);
  OpenedBody* whole = std::get_if<OpenedBody>(&opened);
  if (whole == nullptr || whole->header.sequence != sequence) return std::optional<OpenedBody>();
  return std::optional(std::move(*whole));
}

Result<BodyOrReason> read_member_elsewhere(Storage& storage, Catalog& catalog, Sequence sequence,
                                           const PackPosition& position, Result<BodyOrReason> failure) {
  if (!failure && failure.error().kind == ErrorKind::io) return failure;
  // The journal first: it lets go of a record only after the row has moved.
  auto journalled = read_from_journal(storage, catalog, sequence);
  if (!journalled) return journalled.error();
  if (std::optional<OpenedBody>& copy = *journalled) {
    if (failure || failure.error().kind == ErrorKind::not_found) {
      storage.repairs.request_rewrite(pack_key(sequence, position));
    }
    // The pack is read again before this copy is dropped (R221).
    const auto state = catalog.lock_state();
    if (JournalRecord* record = state->custody.records().find(sequence)) record->unproven = true;
    return BodyOrReason(std::move(*copy));
  }
  const auto found = catalog.lock_index()->find(sequence);
  if (!found) return storage.life.fail(found.error());
  const std::optional<IndexedRecord>& row = *found;
  if (!row) return Error{ErrorKind::not_found, "the record has been removed"};  // and its pack may be truncated
  if (row->packed.pack_id == position.pack_id) return failure;
  return read_member(storage, catalog, sequence, row->packed);
}

Result<BodyOrReason> read_member(Storage& storage, Catalog& catalog, Sequence sequence, const PackPosition& position) {
  const auto chunk = load_chunk(storage, storage.lookups, sequence, position);
  if (!chunk) return read_member_elsewhere(storage, catalog, sequence, position, chunk.error());
  BodyOrReason member = member_of(storage, *chunk, sequence, position);
  if (std::holds_alternative<OpenedBody>(member)) return member;
  return read_member_elsewhere(storage, catalog, sequence, position, std::move(member));
}

Result<BodyOrReason> read_queued_record(Storage& storage, Catalog& catalog, const RecordId& id, Sequence sequence,
                                        bool in_file) {
  const auto spot = [&]() -> std::optional<FrameSpot> {
    const auto state = catalog.lock_state();
    const JournalRecord* record = state->custody.records().find(sequence);
    if (record == nullptr || (in_file && !record->unproven)) return std::nullopt;  // (R42)
    return record->spot;
  }();
  Bytes frame;
  if (spot) {
    HOLDFAST_TRY(storage.journal->read(*spot, frame));
    if (is_frame_of(frame, sequence, storage.keyring)) return open_record(frame, storage.keyring);
  }
  const auto found = catalog.lock_index()->find(sequence);
  if (!found) return storage.life.fail(found.error());
  const std::optional<IndexedRecord>& row = *found;
  if (row && row->packed.is_member()) return read_member(storage, catalog, sequence, row->packed);
  HOLDFAST_TRY(storage.files.read(id, sequence, frame));
  return open_record(frame, storage.keyring);
}

Result<void> add_member_ids(Storage& storage, Catalog& catalog, std::span<IndexedRecord> rows) {
  std::map<ChunkKey, std::vector<RecordId>> ids;
  ChunkCache cache;  // not the shared one, which would hide later damage from a read
  for (IndexedRecord& row : rows) {
    if (!row.packed.is_member()) continue;
    if (const auto state = catalog.lock_state(); const auto* record = state->custody.records().find(row.sequence)) {
      row.id = record->id;
      continue;
    }
    const auto [known, is_new] = ids.try_emplace(chunk_key(row.packed));
    if (is_new) {
      const auto chunk = load_chunk(storage, cache, row.sequence, row.packed);
      if (!chunk && is_spool_failure(chunk.error().kind)) return chunk.error();
      if (const SharedChunk* open = chunk ? std::get_if<SharedChunk>(&*chunk) : nullptr)
        known->second = (*open)->ids(storage.keyring.namer());
    }
    if (row.packed.member < known->second.size()) row.id = known->second[row.packed.member];
  }
  return {};
}

Result<void> scrub_packs(Storage& storage, std::span<const IndexedRecord> rows) {
  storage.lookups.clear();
  std::set<PackKey> packs;
  for (const IndexedRecord& row : rows) {
    if (row.packed.is_member()) packs.insert(pack_key(row.sequence, row.packed));
  }
  for (const PackKey& pack : packs) {
    const auto read = storage.packs.read(pack);
    if (!read && is_spool_failure(read.error().kind)) return read.error();
    if (read && *read && (*read)->damaged_blocks > 0 && (*read)->lost.none()) storage.repairs.note_repaired(pack);
  }
  return {};
}

}  // namespace holdfast
