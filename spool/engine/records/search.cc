#include "spool/engine/records/search.h"

#include "spool/engine/records/name_lookup.h"

namespace holdfast {
namespace {

enum class Standing : std::uint8_t { left, has_row, unknown };

Result<Standing> standing_of(Catalog& catalog, Sequence sequence) {
  const auto index = catalog.lock_index();
  const auto left = index->is_tombstone(sequence);
  if (!left) return left.error();
  if (*left) return Standing::left;  // and its name has not gone yet
  const auto row = index->find(sequence);
  if (!row) return row.error();
  return *row ? Standing::has_row : Standing::unknown;
}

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
  auto header = find_member(storage, id, first);
  if (header) {
    const auto standing = standing_of(catalog, header->sequence);
    if (!standing) return standing.error();
    if (*standing == Standing::left || first_in_directory(header->sequence) != first) return none;
    if (*standing == Standing::unknown) {
      HOLDFAST_TRY(lot.settle(first));
      header = find_member(storage, id, header->sequence, ReadFrom::disk);
    }
  }
  if (!header && !is_no_record(header.error().kind)) return header.error();
  return header ? std::optional(*header) : none;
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
    const auto standing = standing_of(catalog, header->sequence);
    if (!standing) return standing.error();
    if (*standing == Standing::has_row) return std::optional(*header);
    const auto durable = *standing == Standing::left ? Result<bool>(false) : is_durable(lot, *located);
    if (!durable) return durable.error();
    if (*durable) return std::optional(*header);
  }
  return std::optional<FrameHeader>{};
}

}  // namespace holdfast
