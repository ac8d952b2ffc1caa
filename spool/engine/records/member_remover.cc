#include "spool/engine/records/member_remover.h"

#include <algorithm>

#include "spool/engine/records/name_lookup.h"
#include "spool/engine/records/record_reader.h"

namespace holdfast {

Result<std::size_t> MemberRemover::unlink(std::vector<DueRow> members) {
  const auto pack_of = [](const DueRow& row) { return pack_key(row.sequence, row.packed); };
  std::ranges::sort(members, {}, [](const DueRow& row) { return std::pair(row.packed.pack_id, row.sequence); });
  const std::size_t before = unsynced_;
  for (auto first = members.begin(), last = first; first != members.end(); first = last) {
    while (last != members.end() && pack_of(*last) == pack_of(*first)) ++last;
    const auto done = unlink_in_pack(pack_of(*first), {first, last});
    if (!done && done.error().kind != ErrorKind::out_of_reach) return done.error();
  }
  return unsynced_ - before;
}

Result<void> MemberRemover::unlink_in_pack(const PackKey& pack, std::span<const DueRow> members) {
  auto opened = storage_.packs.directory(pack.directory);
  if (!opened && opened.error().kind != ErrorKind::not_found) return opened.error();
  PackDirectory* directory = opened ? &*opened : nullptr;
  auto recognised = directory != nullptr ? directory->recognise(pack.id) : Result<void>();
  if (!recognised && recognised.error().kind != ErrorKind::out_of_reach) return recognised;
  lot_.name_went(pack.directory);
  HOLDFAST_TRY(unlink_names(directory, pack, members));

  const auto found = catalog_.lock_index()->find_pack(pack);
  if (!found) return storage_.life.fail(found.error());
  const std::optional<IndexedPack>& known = *found;
  if (!known || known->live > 0) return {};
  HOLDFAST_TRY(unlink_unreadable(directory, pack));
  const Unlinked& unlinked = unlinked_[pack];
  if (unlinked.names.size() + unlinked.unreadable.size() == known->names.count) emptied_.insert(pack);
  return {};
}

Result<void> MemberRemover::unlink_names(PackDirectory* directory, const PackKey& pack,
                                         std::span<const DueRow> members) {
  Unlinked& unlinked = unlinked_[pack];
  ChunkKey loaded;
  SharedChunk chunk;
  for (const DueRow& member : members) {
    const auto place = std::ranges::lower_bound(unlinked.names, std::pair(member.sequence, std::uint64_t{0}));
    if (place != unlinked.names.end() && place->first == member.sequence) continue;
    if (unlinked.unreadable.contains(member.sequence)) continue;
    std::optional<std::uint64_t> name = storage_.short_names.find(member.packed);
    if (!name && loaded != chunk_key(member.packed)) {
      auto read = chunk_of(member);
      if (!read) return read.error();
      chunk = *std::move(read);
      loaded = chunk_key(member.packed);
    }
    if (!name && chunk) name = storage_.packs.name_value(chunk->ids.at(member.packed.member));
    if (!name) {
      unreadable_[pack].insert(member.sequence);
      continue;
    }
    const auto removed = directory != nullptr ? unlink_name(*directory, member, short_name(*name)) : Result<void>();
    if (!removed && removed.error().kind == ErrorKind::out_of_reach) continue;  // its tombstone stays (R223)
    if (!removed) return removed.error();
    if (const auto waiting = unreadable_.find(pack); waiting != unreadable_.end())
      waiting->second.erase(member.sequence);
    unlinked.names.emplace(place, member.sequence, *name);
    ++unsynced_;
  }
  return {};
}

// The name may belong to another record by now (R25), or lead to the copy that an interrupted rewrite made (R206).
Result<void> MemberRemover::unlink_name(PackDirectory& directory, const DueRow& member, const std::string& name) {
  const auto pack_id = directory.pack_of(name);
  if (!pack_id) return unless_missing(pack_id.error());
  if (*pack_id == member.packed.pack_id) return directory.remove(name);
  const auto chunk = chunk_of(member);
  if (!chunk) return chunk.error();
  if (!*chunk) return {};
  const auto other = find_member(storage_, (*chunk)->ids.at(member.packed.member), member.sequence);
  if (!other && !is_no_record(other.error().kind)) return other.error();
  return other && other->sequence == member.sequence ? directory.remove(name) : Result<void>();
}

Result<void> MemberRemover::unlink_unreadable(PackDirectory* directory, const PackKey& pack) {
  const auto waiting = unreadable_.find(pack);
  if (waiting == unreadable_.end()) return {};
  if (directory != nullptr) {
    const auto names = directory->names_of(pack.id);
    if (!names) return names.error();
    for (const std::string& name : *names) HOLDFAST_TRY(directory->remove(name));
  }
  unsynced_ += waiting->second.size();
  unlinked_[pack].unreadable.merge(waiting->second);
  unreadable_.erase(waiting);
  return {};
}

Result<SharedChunk> MemberRemover::chunk_of(const DueRow& member) {
  const auto read = load_chunk(storage_, storage_.lookups, member.sequence, member.packed);
  if (!read && is_spool_failure(read.error().kind)) return read.error();
  const SharedChunk* chunk = read ? std::get_if<SharedChunk>(&*read) : nullptr;
  if (chunk == nullptr || (*chunk)->records->find(member.sequence) != member.packed.member) return SharedChunk();
  return *chunk;
}

// Before the index is told, because on a full disk it may need their space.
Result<void> MemberRemover::remove_empty_packs(IndexChange& change) {
  const auto unnamed = catalog_.lock_index()->unnamed_packs(kPage);
  if (!unnamed) return unnamed.error();
  for (const IndexedPack& pack : *unnamed) emptied_.insert(pack.key);
  for (const PackKey& pack : emptied_) {
    // A comparison may have adopted a member since.
    const auto known = catalog_.lock_index()->find_pack(pack);
    if (!known) return known.error();
    if (*known && (*known)->live > 0) continue;
    const auto removed = storage_.fs.remove(pack_path(pack));
    if (!removed && removed.error().kind == ErrorKind::io) return removed.error();
    // An unreadable name is left to a later start (R208), or each round would try it again.
    if (!removed && !is_no_record(removed.error().kind)) continue;
    if (removed) lot_.name_went(pack.directory);
    storage_.short_names.forget(pack.id);
    change.packs_removed.push_back(pack);
  }
  change.unlinked_names.reserve(unsynced_);
  for (const auto& [pack, unlinked] : unlinked_) {
    change.unlinked_names.insert(change.unlinked_names.end(), unlinked.names.begin(), unlinked.names.end());
    change.unlinked.insert(change.unlinked.end(), unlinked.unreadable.begin(), unlinked.unreadable.end());
  }
  return {};
}

void MemberRemover::recorded() {
  unlinked_.clear();
  emptied_.clear();
  unsynced_ = 0;
}

}  // namespace holdfast
