#include "spool/engine/records/file_changes.h"

namespace holdfast {
namespace {

// A sync rewrites most blocks of a directory, so it should cover most of its names.
constexpr std::size_t kMemberUnlinksBeforeSync = kDirectorySequences;

}  // namespace

Result<void> FileChanges::sync_files() {
  // The last that was given: a commit may be writing just that one.
  HOLDFAST_TRY(lot.remove_empty(storage_.next_sequence() - 1));
  HOLDFAST_TRY(lot.sync());
  IndexChange change;
  change.unlinked = leaving.unsynced();
  HOLDFAST_TRY(members.remove_empty_packs(change));
  if (!change.packs_removed.empty()) {
    HOLDFAST_TRY(lot.remove_empty(storage_.next_sequence() - 1));
    HOLDFAST_TRY(lot.sync());
  } else if (change.unlinked.empty() && change.unlinked_names.empty()) {
    return {};
  }
  const auto in_use = storage_.journal->in_use();
  change.forget_tombstones_below = in_use.empty() ? storage_.next_sequence() : in_use.front().base;
  HOLDFAST_TRY(catalog_.apply(change, Durability::lazy));
  leaving.synced();
  members.recorded();
  return {};
}

Result<void> FileChanges::sync_many_unlinks() {
  return leaving.sync_is_due() || members.unsynced() >= kMemberUnlinksBeforeSync ? sync_files() : Result<void>();
}

// The records have tombstones on the medium.
Result<void> FileChanges::unlink(std::span<const LeavingFile> left) {
  std::vector<LeavingFile> frames, packed;
  std::vector<DueRow> rows;
  for (const LeavingFile& file : left) {
    (file.packed.is_member() ? packed : frames).push_back(file);
    if (file.packed.is_member()) rows.push_back({file.sequence, file.id, 0, file.packed});
  }
  HOLDFAST_TRY(leaving.remove(frames));
  if (const auto unlinked = members.unlink(std::move(rows)); !unlinked) {
    if (unlinked.error().kind == ErrorKind::io) return unlinked.error();
    leaving.remove_later(packed);
  }
  if (packed.empty() || !members.sync_frees_a_pack()) return sync_many_unlinks();
  // The records have left in any case, and unlink_some() tries again.
  auto synced = storage_.life.checked(sync_files());
  return synced || synced.error().kind == ErrorKind::io ? synced : Result<void>();
}

Result<bool> FileChanges::unlink_some_members() {
  const std::optional<Sequence> first = leaving.first_member();
  if (!first) return false;
  auto page = catalog_.lock_index()->members_to_unlink(*first - 1, kUnlinksAtOnce);
  if (!page) return page.error();
  const auto next = page->size() < kUnlinksAtOnce ? std::nullopt : std::optional(page->back().sequence + 1);
  const auto unlinked = members.unlink(*std::move(page));
  if (!unlinked) return unlinked.error().kind == ErrorKind::io ? Result<bool>(unlinked.error()) : false;
  leaving.members_went(*unlinked, next);
  return next.has_value();
}

Result<bool> FileChanges::unlink_some(Unlink which) {
  const auto more_frames = leaving.remove_some(which);
  if (!more_frames) return more_frames.error();
  const auto more_members = which == Unlink::all ? unlink_some_members() : false;
  if (!more_members) return more_members.error();
  const bool frees_packs =
      !*more_members && (members.sync_frees_a_pack() || catalog_.lock_index()->pack_totals().unnamed > 0);
  HOLDFAST_TRY(frees_packs ? sync_files() : sync_many_unlinks());
  return *more_frames || *more_members;
}

}  // namespace holdfast
