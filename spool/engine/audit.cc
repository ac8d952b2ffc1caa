// The proof of I3, from disk: what was taken is delivered, here, set aside, or was let go by someone who said so.

#include "spool/engine/comparison.h"

namespace holdfast {
namespace {

// Directory by directory, files against rows. None comes or goes there meanwhile: commits wait only for the newest
// ones.
Result<void> compare_files(Spool::Parts& parts, AuditReport& report) {
  // With the commit lock: no commit is still filling an older directory.
  const Sequence newest = [&] {
    const std::lock_guard commit_lock(parts.commit_mutex);
    return first_in_directory(parts.next_sequence);
  }();
  for (Sequence from = 0;;) {
    const std::lock_guard upkeep(parts.upkeep_mutex);
    const auto next = next_directory(parts, from);
    if (!next) return next.error();
    if (!*next) return {};
    const Sequence first = **next;
    std::unique_lock commit_lock(parts.commit_mutex, std::defer_lock);
    if (first >= newest) commit_lock.lock();
    const auto compared = compare_directory(parts, first);
    if (!compared) return compared.error();
    report.rows_without_file += compared->without_file.size();
    report.files_without_row += compared->without_row.size();
    from = first + kDirectorySequences;
  }
}

}  // namespace

Result<AuditReport> Spool::audit() {
  Parts& parts = *parts_;
  if (const auto error = parts.life.over()) return *error;
  // In steps, between which intake, targets and housekeeping go on: a million files take a while.
  while (parts.reconcile.load() != Parts::Reconcile::finished) {
    const std::lock_guard upkeep(parts.upkeep_mutex);
    auto compared = parts.reconcile_step();
    if (!compared) return parts.life.fail(compared.error());
  }
  AuditReport report;
  HOLDFAST_TRY(parts.life.checked(compare_files(parts, report)));

  // The sums, at one moment: what is on its way out, where the disk has room to write that down, has left.
  const std::lock_guard upkeep(parts.upkeep_mutex);
  for (const auto& done : {parts.set_aside_rejected(), parts.apply_settled()}) {
    if (!done && done.error().kind != ErrorKind::full) return parts.life.fail(done.error());
  }
  const std::lock_guard commit(parts.commit_mutex);
  std::uint64_t ignored = 0;
  HOLDFAST_TRY(
      parts.life.checked(parts.files->list_quarantine([&](const QuarantineName&) { ++report.quarantined; }, ignored)));
  report.quarantined -= parts.leaving->waiting_quarantined();
  const std::lock_guard lock(parts.index_mutex);
  const Totals& totals = parts.index->totals();
  report.era = parts.index->era();
  report.in_custody = parts.index->records() - report.rows_without_file;
  const std::lock_guard state_lock(parts.state_mutex);
  report.taken = totals.taken + parts.custody.counts().taken;
  report.delivered = totals.delivered + parts.custody.counts().delivered;
  report.discarded = totals.discarded;
  report.expired = totals.expired;
  report.lost = totals.lost;
  for (std::size_t i = 0; i < parts.manifest.targets.size(); ++i) {
    const std::uint64_t records = parts.left_without(static_cast<TargetNumber>(i + 1));
    if (records > 0) report.left_without.emplace(parts.manifest.targets[i], records);
  }
  for (auto& segment : parts.custody.records().segments()) {
    for (const JournalRecord& record : segment.records) {
      if (parts.custody.in_custody(record)) ++report.in_custody;
    }
  }
  return report;
}

}  // namespace holdfast
