#include "spool/engine/records/name_lookup.h"

#include <algorithm>

#include "spool/pack/pack_reader.h"

namespace holdfast {
namespace {

// Null if no readable chunk has the record.
Result<SharedChunk> search_pack(Storage& storage, File& file, const RecordId& id, Sequence near) {
  const Namer& namer = storage.keyring.namer();
  const auto read = read_pack_content(file, namer);
  if (!read) return read.error();
  const std::optional<PackContent>& content = *read;
  if (!content) return SharedChunk();
  std::vector<ChunkHeader> headers = find_chunks(*content);
  const auto later = std::ranges::upper_bound(headers, near, {}, &ChunkHeader::first_sequence);
  if (later != headers.begin()) std::rotate(headers.begin(), std::prev(later), headers.end());
  for (const ChunkHeader& header : headers) {
    ChunkRead opened = open_chunk(*content, header.offset, storage.keyring);
    if (!opened.chunk) continue;
    SharedChunk chunk = std::make_shared<const OpenChunk>(content->id, std::move(opened.chunk));
    if (!chunk->has_member(id, namer)) continue;
    storage.lookups.add(chunk);
    return chunk;
  }
  return SharedChunk();
}

}  // namespace

Result<NamedMember> find_member(Storage& storage, const RecordId& id, Sequence near, ReadFrom from) {
  const Namer& namer = storage.keyring.namer();
  const std::string path = short_record_path(storage.packs.shortened(id), near);
  const auto file = from == ReadFrom::disk ? storage.packs.open_durable(path) : storage.fs.open(path, OpenMode::read);
  if (!file && file.error().kind == ErrorKind::invalid) return Error{ErrorKind::not_found, file.error().text};
  if (!file) return file.error();
  Result<SharedChunk> chunk = SharedChunk();
  if (from == ReadFrom::cache) {
    const auto pack_id = read_pack_id(**file, namer);
    if (!pack_id) return pack_id.error();
    chunk = storage.lookups.find(pack_id->value_or(0), id, namer);
  }
  if (!*chunk) chunk = search_pack(storage, **file, id, near);
  if (!chunk) return chunk.error();
  if (!*chunk) return Error{ErrorKind::not_found, path + " does not hold that record"};
  const OpenChunk& open = **chunk;
  const std::vector<RecordId>& ids = open.ids(namer);
  const auto member = static_cast<std::size_t>(std::ranges::find(ids, id) - ids.begin());
  return NamedMember{open.records->member(member, namer, MemberDigests::id_and_content).header, open.key.first};
}

Result<RowState> row_state_of(Catalog& catalog, Sequence sequence, std::uint64_t pack_id) {
  const auto index = catalog.lock_index();
  const auto row = index->find(sequence);
  if (!row) return row.error();
  if (*row) return RowState::present;
  const auto is_removed = index->is_tombstone(sequence);
  if (!is_removed) return is_removed.error();
  const auto pack = index->find_pack({first_in_directory(sequence), pack_id});
  if (!pack) return pack.error();
  return *is_removed || *pack ? RowState::removed : RowState::unknown;
}

Result<FrameHeader> find_by_name(Storage& storage, Catalog& catalog, const RecordId& id, Sequence near) {
  auto lone = storage.files.peek(id, near);
  if (lone || !is_no_record(lone.error().kind)) return lone;
  const auto member = find_member(storage, id, near);
  if (!member) return member.error();
  const auto state = row_state_of(catalog, member->header.sequence, member->pack_id);
  if (!state) return storage.life.fail(state.error());
  if (*state == RowState::removed) return Error{ErrorKind::not_found, "the record has been removed"};
  return member->header;
}

Result<std::vector<IndexedRecord>> rows_for_short_name(Storage& storage, Catalog& catalog, std::uint64_t name) {
  std::vector<IndexedRecord> rows;
  HOLDFAST_TRY(catalog.each_listed(&Index::list_frames, 0, UINT64_MAX, [&](const IndexedRecord& row) {
    if (short_name_value(row.id) == name) rows.push_back(row);
  }));
  RecordId all_ones;
  all_ones.bytes.fill(UINT8_MAX);
  const std::string file_name = short_name(name & storage.packs.name_value(all_ones));
  const auto directories = storage.files.directories();
  if (!directories) return directories.error();
  for (const Sequence first : *directories) {
    auto directory = storage.packs.directory(first);
    const auto pack_id = directory ? directory->pack_of(file_name) : directory.error();
    if (!pack_id && !is_no_record(pack_id.error().kind)) return pack_id.error();
    if (!pack_id) continue;
    const auto members = catalog.lock_index()->live_members({first, *pack_id});
    if (!members) return members.error();
    rows.insert(rows.end(), members->begin(), members->end());
  }
  return rows;
}

}  // namespace holdfast
