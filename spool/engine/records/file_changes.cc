#include "spool/engine/records/file_changes.h"

#include "spool/pack/pack_builder.h"

namespace holdfast {

Result<void> FileChanges::sync_files() {
  // The last that was given: a commit may be writing just that one.
  HOLDFAST_TRY(lot.remove_empty(storage_.next_sequence() - 1));
  HOLDFAST_TRY(lot.sync());
  if (leaving.unsynced().empty()) return {};
  IndexChange change;
  change.unlinked = leaving.unsynced();
  HOLDFAST_TRY(catalog_.apply(change, Durability::lazy));
  leaving.synced();
  return {};
}

Result<void> FileChanges::sync_many_unlinks() {
  return leaving.sync_is_due() ? sync_files() : Result<void>();
}

// The records have tombstones on the medium.
Result<void> FileChanges::unlink(std::span<const LeavingFile> left) {
  std::vector<LeavingFile> frames, members;
  for (const LeavingFile& file : left) (file.packed.is_member() ? members : frames).push_back(file);
  leaving.remove_later(members);
  keeper.note_removed(members);
  if (!frames.empty()) HOLDFAST_TRY(inventory.before_removal(InventoryStore::Removal::frames));
  HOLDFAST_TRY(leaving.remove(frames));
  return sync_many_unlinks();
}

Result<bool> FileChanges::unlink_some(Unlink which) {
  if (leaving.files() > 0) HOLDFAST_TRY(inventory.before_removal(InventoryStore::Removal::frames));
  auto more = leaving.remove_some(which);
  if (more) HOLDFAST_TRY(sync_many_unlinks());
  return more;
}

// Nothing if the pack has a link that the index does not know, such as one in the quarantine or in a backup.
Result<std::unique_ptr<File>> FileChanges::take_pack(const IndexedPack& pack) {
  const std::string path = pack_path(pack.key);
  const auto about = storage_.fs.inspect(path);
  if (!about) return about.error();
  if (about->links != pack.names.count + 1) return std::unique_ptr<File>();
  auto file = storage_.fs.open(path, OpenMode::write);
  if (file) HOLDFAST_TRY(storage_.fs.remove(path));
  return file;
}

// The pack's own name goes first, so that a rebuild does not take the empty file for damage (R249).
Result<void> FileChanges::truncate(std::span<const IndexedPack> packs) {
  HOLDFAST_TRY(inventory.before_removal(InventoryStore::Removal::packs));
  std::vector<std::pair<const IndexedPack*, std::unique_ptr<File>>> files;
  std::set<Sequence> directories;
  for (const IndexedPack& pack : packs) {
    leaving.members.thinned_packs().erase(pack.key);
    auto file = take_pack(pack);
    if (!file && file.error().kind == ErrorKind::io) return file.error();
    if (!file || !*file) continue;
    files.emplace_back(&pack, *std::move(file));
    directories.insert(pack.key.directory);
  }
  for (const Sequence directory : directories) HOLDFAST_TRY(storage_.fs.sync_directory(record_directory(directory)));
  for (const auto& [pack, file] : files) {
    const auto truncated = file->truncate(0);
    if (!truncated && truncated.error().kind == ErrorKind::io) return truncated.error();
    if (truncated) leaving.members.note_freed(pack->key, allocated(pack->bytes));
  }
  return {};
}

Result<bool> FileChanges::truncate_emptied_packs() {
  constexpr std::size_t kMostOpenPacks = 64;
  if (keeper.is_enabled()) return false;  // they are kept when their names go
  // A few small packs wait for their names to go, which saves a sync.
  if (leaving.members.count() < kMaxPackRecords || catalog_.removed_rows() == removed_at_last_search_) return false;
  std::vector<IndexedPack> emptied;
  std::uint64_t members = 0;
  for (const PackKey& key : leaving.members.thinned_packs()) {
    const auto found = catalog_.lock_index()->find_pack(key);
    if (!found) return found.error();
    const std::optional<IndexedPack>& pack = *found;
    if (!pack || pack->live > 0) continue;
    emptied.push_back(*pack);
    members += pack->members;
    if (emptied.size() == kMostOpenPacks) break;
  }
  const bool has_more = emptied.size() == kMostOpenPacks;
  if (!has_more) removed_at_last_search_ = catalog_.removed_rows();
  if (has_more || members >= kMaxPackRecords) HOLDFAST_TRY(truncate(emptied));
  return has_more;
}

}  // namespace holdfast
