#include "spool/engine/records/pack_check.h"

#include <fmt/format.h>

#include <algorithm>
#include <map>
#include <utility>

#include "spool/engine/records/record_reader.h"
#include "spool/pack/pack_reader.h"

namespace holdfast {
namespace {

ShortNames summarise_names(const auto& values) {
  std::uint64_t checksum = 0;
  for (const std::uint64_t value : values) checksum ^= value;
  return {values.size(), checksum};
}

bool agrees_with_index(const PackNames& names, const std::vector<IndexedPack>& packs, const ShortNames& expected) {
  const std::set<std::uint64_t> ids(names.packs.begin(), names.packs.end());
  return !names.has_temporary && summarise_names(names.members) == expected && ids.size() == packs.size() &&
         std::ranges::all_of(packs, [&](const IndexedPack& pack) { return ids.contains(pack.key.id); });
}

}  // namespace

// One pass over a directory whose names differ from the index.
class PackCheck::Examination {
 public:
  Examination(PackCheck& owner, Sequence first, PackDirectory directory, std::vector<Sequence> tombstones)
      : owner_(owner), first_(first), directory_(std::move(directory)), tombstones_(std::move(tombstones)) {}

  Result<void> run(const PackNames& names);
  bool may_have_file(std::uint64_t pack_id) const { return has_unreadable_name_ || files_.contains(pack_id); }
  std::uint64_t unexplained() const { return unexplained_; }

 private:
  struct PackFile {
    bool has_own_name = false;
    bool is_misplaced = false;  // a copy from another directory
    std::set<std::uint64_t> names;
  };

  Result<void> group_names(const PackNames& names);
  Result<void> examine(const PackKey& pack, PackFile& file);
  Result<void> examine_members(const PackKey& pack, PackFile& file, const std::string& source);
  Result<void> examine_rowless(const ChunkMember& member, const PackPosition& position, PackFile& file,
                               IndexChange& change);
  Result<bool> is_same_record(const IndexedRecord& row, const FrameHeader& header);
  Result<void> remove_unfinished_names(PackFile& file);
  Result<void> remove_name(std::uint64_t name, PackFile& file);
  Result<void> relink(const std::string& source, const std::string& name);
  Result<void> conclude(const PackKey& pack, const PackFile& file);

  PackCheck& owner_;
  Storage& storage_ = owner_.storage_;
  Catalog& catalog_ = owner_.catalog_;
  FileLot& lot_ = owner_.changes_.lot;
  const Sequence first_;
  PackDirectory directory_;
  const std::vector<Sequence> tombstones_;   // sorted
  std::map<std::uint64_t, PackFile> files_;  // by pack id; 0 for files that are no packs
  std::set<std::uint64_t> identified_;       // names of the current file that belong to a readable member
  std::uint64_t unexplained_ = 0;
  bool has_unreadable_name_ = false;  // it may lead to any pack (R223)
};

Result<void> PackCheck::Examination::run(const PackNames& names) {
  if (names.has_temporary) HOLDFAST_TRY(directory_.remove(kTemporaryLink));
  HOLDFAST_TRY(lot_.settle(first_));  // a name is durable before it gets a row (R86)
  HOLDFAST_TRY(group_names(names));
  for (auto& [id, file] : files_) HOLDFAST_TRY(examine({first_, id}, file));
  HOLDFAST_TRY(lot_.sync());  // (R202)
  for (const auto& [id, file] : files_) HOLDFAST_TRY(conclude({first_, id}, file));
  return {};
}

Result<void> PackCheck::Examination::group_names(const PackNames& names) {
  const auto skip_name = [&](const Error& error) -> Result<void> {
    if (error.kind != ErrorKind::out_of_reach) return unless_missing(error);
    if (!std::exchange(has_unreadable_name_, true)) storage_.life.notice(out_of_reach_text(record_directory(first_)));
    return {};
  };
  for (const std::uint64_t id : names.packs) {
    const auto recognised = directory_.recognise(id);
    if (!recognised) HOLDFAST_TRY(skip_name(recognised.error()));
    if (recognised) files_[id].has_own_name = true;
  }
  for (const std::uint64_t name : names.members) {
    const auto id = directory_.pack_of(short_name(name));
    if (!id) HOLDFAST_TRY(skip_name(id.error()));
    if (id) files_[*id].names.insert(name);
  }
  return {};
}

Result<void> PackCheck::Examination::examine(const PackKey& pack, PackFile& file) {
  identified_.clear();
  if (pack.id == 0) return remove_unfinished_names(file);
  const auto found = catalog_.lock_index()->find_pack(pack);
  if (!found) return found.error();
  const std::optional<IndexedPack>& known = *found;
  if (known && known->names == summarise_names(file.names)) return {};
  HOLDFAST_TRY(examine_members(pack, file, file.has_own_name ? pack_name(pack.id) : short_name(*file.names.begin())));
  if (file.is_misplaced) return {};
  HOLDFAST_TRY(remove_unfinished_names(file));
  if (!known && !std::ranges::includes(identified_, file.names)) {
    storage_.repairs.report(
        fmt::format("some records in {} cannot be read and are not in the index; their names are kept; check the disk",
                    pack_path(pack)));
  }
  return {};
}

Result<void> PackCheck::Examination::examine_members(const PackKey& pack, PackFile& file, const std::string& source) {
  const Namer& namer = storage_.keyring.namer();
  const auto opened = storage_.packs.open_durable(directory_.path(source));
  if (!opened) return opened.error();
  const auto size = (*opened)->size();
  if (!size) return size.error();
  const auto read = read_pack_content(**opened, namer, pack.id);
  if (!read) return read.error();
  const std::optional<PackContent>& content = *read;
  if (!content) return {};
  const auto live = catalog_.lock_index()->live_members(pack);
  if (!live) return live.error();

  const std::vector<ChunkHeader> chunks = find_chunks(*content);
  PackPosition position{.pack_bytes = static_cast<std::uint32_t>(*size), .pack_id = pack.id};
  for (const ChunkHeader& chunk : chunks) {
    position.pack_members = static_cast<std::uint16_t>(position.pack_members + chunk.count);
    file.is_misplaced = file.is_misplaced || first_in_directory(chunk.first_sequence) != first_;
  }
  if (file.is_misplaced) return {};

  IndexChange change;
  std::vector<std::uint64_t> missing;
  for (const ChunkHeader& header : chunks) {
    const auto chunk = open_chunk(*content, header.offset, storage_.keyring).chunk;
    position.offset = header.offset;
    for (std::size_t i = 0; chunk && i < chunk->size(); ++i) {
      position.member = static_cast<std::uint16_t>(i);
      const std::uint64_t name = storage_.packs.name_value(chunk->id(i, namer));
      identified_.insert(name);
      const bool has_row = std::ranges::binary_search(*live, chunk->sequence(i), {}, &IndexedRecord::sequence);
      if (has_row && !file.names.contains(name)) missing.push_back(name);
      if (!has_row && file.names.contains(name))
        HOLDFAST_TRY(examine_rowless(chunk->member(i, namer, MemberDigests::id_and_content), position, file, change));
    }
  }
  for (const std::uint64_t name : missing) HOLDFAST_TRY(relink(source, short_name(name)));
  if (!change.filed.empty()) {
    change.found = true;
    // A row that has moved lets its former pack go.
    const Durability durability = change.add.taken < change.filed.size() ? Durability::durable : Durability::lazy;
    HOLDFAST_TRY(
        catalog_.where_room_may_be(RoomFor::what_has_files, [&] { return catalog_.apply(change, durability); }));
    if (change.add.taken > 0) catalog_.lock_state()->custody.send_all_back();
  }
  if (content->damaged_blocks > 0 && content->lost.none() && !(live->empty() && change.filed.empty()))
    storage_.repairs.note_repaired(pack);
  return {};
}

// A member whose name leads to this pack, and whose row does not.
Result<void> PackCheck::Examination::examine_rowless(const ChunkMember& member, const PackPosition& position,
                                                     PackFile& file, IndexChange& change) {
  const FrameHeader& header = member.header;
  const std::uint64_t name = storage_.packs.name_value(header.id);
  if (std::ranges::binary_search(tombstones_, header.sequence)) return remove_name(name, file);  // (R44)
  auto found = catalog_.lock_index()->find(header.sequence);
  if (!found) return found.error();
  std::optional<IndexedRecord>& row = *found;
  if (!row) {
    const auto state = catalog_.lock_state();
    if (const JournalRecord* record = state->custody.records().find(header.sequence)) row = row_of(*record, {});
  }
  if (row) {
    const auto same = is_same_record(*row, header);
    if (!same) return same.error();
    if (!*same) {
      storage_.life.notice(
          fmt::format("record {} has the sequence ({}) of another record; its file is checked again at the next start",
                      header.id.short_hex(), header.sequence));
      return {};
    }
    if (!row->packed.is_member()) return remove_name(name, file);  // an interrupted flush (R52)
  } else {
    const Manifest& manifest = owner_.manifest_;
    const RouteNumber route =
        current_route(manifest, owner_.reroutes_.all(), header.sequence, RouteNumber{header.route});  // (R130)
    row = row_of(header, all_targets(route_of(manifest, route)));
    row->route = route;
    ++change.add.taken;
    change.remember.push_back({header.id, {}, false, header.content, header.sequence});
    storage_.places.note(member.body, change.remember.back());
  }
  row->id = storage_.packs.shortened(header.id);
  row->packed = position;
  change.filed.push_back(std::move(*row));
  return {};
}

// After a manifest was restored from a backup, two records can have one sequence.
Result<bool> PackCheck::Examination::is_same_record(const IndexedRecord& row, const FrameHeader& header) {
  if (!row.packed.is_member()) return row.id == header.id;
  const auto other = read_member(storage_, catalog_, row.sequence, row.packed);
  if (!other && is_spool_failure(other.error().kind)) return other.error();
  if (const OpenedBody* body = other ? std::get_if<OpenedBody>(&*other) : nullptr) return body->header.id == header.id;
  return row.accepted_wall_ns == header.accepted_wall_ns && row.size == kFrameHeaderSize + header.body_size;
}

// A power loss during a flush can leave names that lead to nothing readable. The journal has their records.
Result<void> PackCheck::Examination::remove_unfinished_names(PackFile& file) {
  if (std::ranges::includes(identified_, file.names)) return {};
  std::vector<std::uint64_t> unfinished;
  {
    const auto state = catalog_.lock_state();
    for (const JournalRecords::Segment& segment : state->custody.records().segments()) {
      for (const JournalRecord& record : segment.records) {
        if (record.place == Place::filed || first_in_directory(record.sequence) != first_) continue;
        const std::uint64_t name = storage_.packs.name_value(record.id);
        if (file.names.contains(name) && !identified_.contains(name)) unfinished.push_back(name);
      }
    }
  }
  for (const std::uint64_t name : unfinished) HOLDFAST_TRY(remove_name(name, file));
  return {};
}

Result<void> PackCheck::Examination::remove_name(std::uint64_t name, PackFile& file) {
  lot_.name_went(first_);
  file.names.erase(name);
  return directory_.remove(short_name(name));
}

// Delivery needs no particular name, so a full disk or a name that is taken stops nothing.
Result<void> PackCheck::Examination::relink(const std::string& source, const std::string& name) {
  const auto linked = directory_.link(source, name);
  if (!linked) return is_spool_failure(linked.error().kind) ? linked : Result<void>();
  lot_.name_added(first_);
  storage_.repairs.note_relinked(first_);
  return {};
}

// After all rows have moved.
Result<void> PackCheck::Examination::conclude(const PackKey& pack, const PackFile& file) {
  const auto found = catalog_.lock_index()->find_pack(pack);
  if (!found) return found.error();
  if (const std::optional<IndexedPack>& known = *found) {
    unexplained_ += file.names.size() - std::min<std::uint64_t>(file.names.size(), known->names.count);
    if (known->live == 0) return owner_.changes_.members.release(pack);
    if (file.has_own_name || file.names.empty()) return {};
    return relink(short_name(*file.names.begin()), pack_name(pack.id));
  }
  unexplained_ += file.names.size() + (file.is_misplaced && file.has_own_name ? 1U : 0U);  // (R49)
  if (!file.has_own_name || !file.names.empty() || file.is_misplaced || has_unreadable_name_) return {};
  lot_.name_went(first_);
  return directory_.remove(pack_name(pack.id));
}

Result<std::vector<Sequence>> PackCheck::finish_unlinks(Sequence directory) {
  std::vector<Sequence> tombstones;
  for (Sequence after = std::max<Sequence>(directory, 1) - 1;; after = tombstones.back()) {
    auto page = catalog_.lock_index()->members_to_unlink(after, kPage);
    if (!page) return page.error();
    std::erase_if(*page, [&](const DueRow& row) { return first_in_directory(row.sequence) != directory; });
    if (page->empty()) break;
    std::vector<LeavingFile> names;
    for (const DueRow& row : *page) {
      tombstones.push_back(row.sequence);
      names.push_back({row.id, row.sequence, 0, row.packed});
    }
    HOLDFAST_TRY(changes_.unlink(names));
  }
  if (!tombstones.empty()) HOLDFAST_TRY(unless_full(changes_.sync_files()));
  return tombstones;
}

Result<void> PackCheck::compare(Sequence directory, CheckedDirectory& checked) {
  auto tombstones = finish_unlinks(directory);
  if (!tombstones) return tombstones.error();
  auto packs = catalog_.lock_index()->packs_in(directory);
  if (!packs) return packs.error();
  const auto expected = catalog_.lock_index()->short_names(directory);
  if (!expected) return expected.error();
  for (const IndexedPack& pack : *packs) checked.members += pack.live;
  PackNames names;
  auto long_names = storage_.files.names(directory, names, checked.ignored);
  if (!long_names) return long_names.error();
  checked.long_names = *std::move(long_names);
  if (agrees_with_index(names, *packs, *expected)) return {};

  auto opened = storage_.packs.directory(directory);
  if (!opened && opened.error().kind != ErrorKind::not_found) return opened.error();
  if (opened) {
    Examination examination(*this, directory, *std::move(opened), *std::move(tombstones));
    HOLDFAST_TRY(examination.run(names));
    checked.unexplained = examination.unexplained();
    packs = catalog_.lock_index()->packs_in(directory);
    if (!packs) return packs.error();
    std::erase_if(*packs, [&](const IndexedPack& pack) { return examination.may_have_file(pack.key.id); });
  }
  std::erase_if(*packs, [](const IndexedPack& pack) { return pack.live == 0; });
  checked.missing = *std::move(packs);
  return unless_full(changes_.sync_files());
}

Result<CheckedDirectory> PackCheck::check(Sequence directory) {
  if (lacked_space_ && !catalog_.lock_state()->gauge.may_have_room(RoomFor::what_has_files, storage_.clock.monotonic()))
    return Error{ErrorKind::full, "no space left for the index at the last attempt"};  // (R75)
  CheckedDirectory checked;
  const auto compared = compare(directory, checked);
  lacked_space_ = !compared && compared.error().kind == ErrorKind::full;
  if (!compared) {
    if (compared.error().kind != ErrorKind::out_of_reach) return compared.error();
    storage_.life.notice(out_of_reach_text(record_directory(directory)));
    checked.readable = false;
  }
  distrusted_.erase(directory);
  return checked;
}

Result<void> PackCheck::ensure_checked(Sequence sequence) {
  const Sequence directory = first_in_directory(sequence);
  const bool is_unchecked = !catalog_.reconciled() && directory < first_in_directory(storage_.first_sequence()) &&
                            !checked_early_.contains(directory);
  if (is_unchecked || distrusted_.contains(directory)) HOLDFAST_TRY(check(directory));
  if (is_unchecked) checked_early_.insert(directory);
  return {};
}

Result<void> PackCheck::check_distrusted() {
  if (distrusted_.empty()) return {};
  return ensure_checked(*distrusted_.begin());
}

}  // namespace holdfast
