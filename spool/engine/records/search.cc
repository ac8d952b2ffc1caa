#include "spool/engine/records/search.h"

#include "spool/engine/records/name_lookup.h"

namespace holdfast {
namespace {

// What is there may have been written by a life whose sync failed.
Result<bool> is_durable(FileLot& lot, const LocatedFrame& located) {
  HOLDFAST_TRY(lot.settle(located.header.sequence));
  Bytes frame;
  const auto read = lot.read_durable(located, frame);
  if (!read && !is_no_record(read.error().kind)) return read.error();
  return read.ok();
}

Result<std::optional<FrameHeader>> search_packs(Storage& storage, Catalog& catalog, FileLot& lot, const RecordId& id,
                                                Sequence first) {
  const std::optional<FrameHeader> none;
  auto member = find_member(storage, id, first);
  if (member) {
    const auto standing = row_state_of(catalog, member->header.sequence, member->pack_id);
    if (!standing) return standing.error();
    if (*standing == RowState::removed || first_in_directory(member->header.sequence) != first) return none;
    if (*standing == RowState::unknown) {
      HOLDFAST_TRY(lot.settle(first));
      member = find_member(storage, id, member->header.sequence, ReadFrom::disk);
    }
  }
  if (!member && !is_no_record(member.error().kind)) return member.error();
  return member ? std::optional(member->header) : none;
}

}  // namespace

Result<std::optional<FrameHeader>> search_files(Storage& storage, Catalog& catalog, FileLot& lot, const RecordId& id) {
  RecordFiles& files = storage.files;
  const auto directories = files.directories();
  if (!directories) return directories.error();
  for (const Sequence first : *directories) {
    auto member = search_packs(storage, catalog, lot, id, first);
    if (!member || *member) return member;
    const auto located = files.locate(id, first);
    if (!located && !is_no_record(located.error().kind)) return located.error();
    if (!located || first_in_directory(located->header.sequence) != first) continue;
    const FrameHeader* header = &located->header;
    const auto standing = row_state_of(catalog, header->sequence, 0);
    if (!standing) return standing.error();
    if (*standing == RowState::present) return std::optional(*header);
    const auto durable = *standing == RowState::removed ? Result<bool>(false) : is_durable(lot, *located);
    if (!durable) return durable.error();
    if (*durable) return std::optional(*header);
  }
  return std::optional<FrameHeader>{};
}

}  // namespace holdfast
