// Reads queued records from the journal, from files and from packs. Content that cannot be used gives a Reason, and a
// file that cannot be read gives an Error. Threads: any; the caller holds neither the index nor the state.
#pragma once

#include <optional>
#include <variant>

#include "spool/engine/state/storage.h"

namespace holdfast {

using BodyOrReason = std::variant<OpenedBody, Reason>;
using ChunkOrReason = std::variant<SharedChunk, Reason>;

// Whether the error says nothing about the record that was being read.
constexpr bool is_spool_failure(ErrorKind kind) {
  return kind == ErrorKind::io || kind == ErrorKind::unavailable;
}

// The chunk of a member. A repair is noted.
Result<ChunkOrReason> load_chunk(Storage& storage, ChunkCache& cache, Sequence sequence, const PackPosition& position);
// Its header has no content digest.
BodyOrReason member_of(const Storage& storage, const ChunkOrReason& chunk, Sequence sequence,
                       const PackPosition& position);

// Nothing if the journal has no intact frame of the record.
Result<std::optional<OpenedBody>> read_from_journal(Storage& storage, Catalog& catalog, Sequence sequence);

// For a member that could not be read at `position`: the journal may have it, or a rewrite may have moved it (R207).
// Returns `failure` otherwise.
Result<BodyOrReason> read_member_elsewhere(Storage& storage, Catalog& catalog, Sequence sequence,
                                           const PackPosition& position, Result<BodyOrReason> failure);
Result<BodyOrReason> read_member(Storage& storage, Catalog& catalog, Sequence sequence, const PackPosition& position);

// With `in_file`, the file is preferred to the journal. A member of a pack needs no `id`.
Result<BodyOrReason> read_queued_record(Storage& storage, Catalog& catalog, const RecordId& id, Sequence sequence,
                                        bool in_file);

// Fills in the ids of members. An unreadable member keeps its zeros.
Result<void> add_member_ids(Storage& storage, Catalog& catalog, std::span<IndexedRecord> rows);

// Verifies every block of the packs of these rows, including parity, and notes what can be repaired.
Result<void> scrub_packs(Storage& storage, std::span<const IndexedRecord> rows);

}  // namespace holdfast
