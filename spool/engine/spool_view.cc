#include "spool/spool_view.h"

#include "spool/engine/parts.h"
#include "spool/journal/unread_starts.h"

namespace holdfast {

Result<void> skip_unreadable_journal(FileSystem& overlay) {
  return unless_missing(add_unread_start(overlay, kStartsToWait));
}

bool index_needs_rebuild(FileSystem& overlay) {
  const auto index = overlay.inspect("index.sqlite3");
  return !index && index.error().kind == ErrorKind::not_found;
}

Result<void> Spool::update_index(FileScan scan) {
  Parts& parts = *parts_;
  if (const auto error = parts.storage.life.over()) return *error;
  while (scan == FileScan::after_rebuild && parts.catalog.rebuilding())
    HOLDFAST_TRY(parts.storage.life.checked(parts.upkeep.lock()->reconciler.reconcile_step()));
  const auto upkeep = parts.upkeep.lock();
  if (scan == FileScan::always) HOLDFAST_TRY(parts.storage.life.checked(upkeep->reconciler.adopt_all()));
  HOLDFAST_TRY(parts.storage.life.checked(unless_full(upkeep->quarantine.set_aside_rejected())));
  return parts.storage.life.checked(apply_settled(parts.catalog, upkeep->changes.leaving));
}

}  // namespace holdfast
