// Finds a record by its name. A short name never proves identity, so the full id is compared (R201).
// `near` selects the directory; if it is the record's sequence, the search is faster. If there is no such record, the
// error satisfies is_no_record(). Threads: any.
#pragma once

#include "spool/engine/state/storage.h"

namespace holdfast {

enum class ReadFrom : std::uint8_t { cache, disk };

struct NamedMember {
  FrameHeader header;
  std::uint64_t pack_id = 0;
};
// It may have been removed, because its name proves nothing (R243).
Result<NamedMember> find_member(Storage& storage, const RecordId& id, Sequence near, ReadFrom from = ReadFrom::cache);

enum class RowState : std::uint8_t { present, removed, unknown };
// Of a record in that pack, or with 0 in a file of frames. Takes the index lock.
Result<RowState> row_state_of(Catalog& catalog, Sequence sequence, std::uint64_t pack_id);

// Tries both forms of the name, and passes over a removed member. Takes the index lock.
Result<FrameHeader> find_by_name(Storage& storage, Catalog& catalog, const RecordId& id, Sequence near);

// The rows that may have an id with this short name: those of frames that do, and those of each pack that the name
// leads to. Decrypts nothing. Takes the index lock.
Result<std::vector<IndexedRecord>> rows_for_short_name(Storage& storage, Catalog& catalog, std::uint64_t name);

}  // namespace holdfast
