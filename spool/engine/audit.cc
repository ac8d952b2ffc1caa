// The proof of I3, from disk: what was taken is delivered, here, set aside, or was let go by someone who said so.

#include "spool/engine/maintenance/comparison.h"
#include "spool/engine/records/drop.h"
#include "spool/engine/parts.h"

namespace holdfast {
namespace {

// Directory by directory, files against rows. None comes or goes there meanwhile: commits wait only for the newest
// ones.
Result<void> compare_files(Spool::Parts& parts, AuditReport& report, const OnProgress& progress) {
  // With the commit lock: no commit is still filling an older directory.
  const Sequence newest = first_in_directory(committed_below(parts.storage));
  DirectoryWalk walk(parts.storage, parts.catalog);
  for (Sequence from = 0;;) {
    const auto upkeep = parts.upkeep.lock();
    const auto next = walk.next(from);
    if (!next) return next.error();
    if (!*next) return {};
    const Sequence first = **next;
    std::optional<CommitLock> commit_lock;
    if (first >= newest) commit_lock = parts.storage.lock_commit();
    const auto compared = compare_directory(upkeep->pack_check, parts.catalog, first);
    if (!compared) return compared.error();
    report.rows_without_file += compared->without_file.size();
    report.files_without_row += compared->without_row.size() + compared->unexplained;
    for (const IndexedPack& pack : compared->missing_packs) report.rows_without_file += pack.live;
    if (progress) progress(compared->rows);
    from = first + kDirectorySequences;
  }
}

}  // namespace

Result<AuditReport> Spool::audit(const OnProgress& progress) {
  Parts& parts = *parts_;
  if (const auto error = parts.storage.life.over()) return *error;
  // In steps, between which intake, targets and housekeeping go on: a million files take a while.
  while (!parts.catalog.reconciled())
    HOLDFAST_TRY(parts.storage.life.checked(parts.upkeep.lock()->reconciler.reconcile_step()));
  AuditReport report;
  HOLDFAST_TRY(parts.storage.life.checked(compare_files(parts, report, progress)));

  // The sums, at one moment: what is on its way out, where the disk has room to write that down, has left.
  const auto upkeep = parts.upkeep.lock();
  for (const auto& done :
       {upkeep->quarantine.set_aside_rejected(), apply_settled(parts.catalog, upkeep->changes.leaving)}) {
    if (!done && done.error().kind != ErrorKind::full) return parts.storage.life.fail(done.error());
  }
  HOLDFAST_TRY(parts.storage.life.checked(unless_full(write_done_frames(parts.storage, parts.catalog))));
  const auto commit_lock = parts.storage.lock_commit();
  std::uint64_t ignored = 0;
  HOLDFAST_TRY(parts.storage.life.checked(
      parts.storage.files.list_quarantine([&](const QuarantineName&) { ++report.quarantined; }, ignored)));
  report.quarantined -= upkeep->changes.leaving.waiting_quarantined();
  const auto index = parts.catalog.lock_index();
  const Totals& totals = index->totals();
  // The stored totals never fall, so they count such a record as lost once and as taken twice (R256).
  const auto found = parts.storage.life.checked(index->found_again());
  if (!found) return found.error();
  report.era = index->era();
  report.in_custody = index->records() - report.rows_without_file;
  const auto state = parts.catalog.lock_state();
  report.taken = totals.taken + state->custody.counts().taken - *found;
  report.delivered = totals.delivered + state->custody.counts().delivered;
  report.copies = totals.copies;
  report.copies.add(state->custody.counts().copies);
  report.discarded = totals.discarded;
  report.evicted = totals.evicted;
  report.expired = totals.expired;
  report.lost = totals.lost - *found;
  for (std::size_t i = 0; i < state->manifest.targets.size(); ++i) {
    const std::uint64_t records = left_without(index, state, static_cast<TargetNumber>(i + 1));
    if (records > 0) report.left_without.emplace(state->manifest.targets[i], records);
  }
  for (auto& segment : state->custody.records().segments()) {
    for (const JournalRecord& record : segment.records) {
      if (state->custody.in_custody(record)) ++report.in_custody;
    }
  }
  return report;
}

}  // namespace holdfast
