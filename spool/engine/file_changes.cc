#include "spool/engine/file_changes.h"

namespace holdfast {

Result<void> FileChanges::sync_files() {
  // The last that was given: a commit may be writing just that one.
  HOLDFAST_TRY(lot.remove_empty(storage_.next_sequence() - 1));
  HOLDFAST_TRY(lot.sync());
  if (leaving.unsynced().empty()) return {};
  IndexChange change;
  change.unlinked = leaving.unsynced();
  const auto in_use = storage_.journal->in_use();
  change.forget_tombstones_below = in_use.empty() ? storage_.next_sequence() : in_use.front().base;
  HOLDFAST_TRY(catalog_.apply(change, Durability::lazy));
  leaving.synced();
  return {};
}

Result<void> FileChanges::sync_many_unlinks() {
  return leaving.sync_is_due() ? sync_files() : Result<void>();
}

// The records have tombstones on the medium.
Result<void> FileChanges::unlink(std::span<const LeavingFile> left) {
  HOLDFAST_TRY(leaving.remove(left));
  return sync_many_unlinks();
}

Result<bool> FileChanges::unlink_some(Unlink which) {
  auto more = leaving.remove_some(which);
  if (more) HOLDFAST_TRY(sync_many_unlinks());
  return more;
}

}  // namespace holdfast
