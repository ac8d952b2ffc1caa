// What the spool tells of itself, at one moment.

#include <algorithm>

#include "spool/engine/parts.h"
#include "spool/engine/records/true_times.h"

namespace holdfast {
namespace {

constexpr Sequence kRowsSkippedInARead = 4;  // beyond such a gap, another query is cheaper

using Counts = std::map<TargetNumber, WaitingCount>;
using Oldest = std::map<TargetNumber, std::int64_t>;

void tell_of_files(const IndexLock& index, SpoolStatus& status, Counts& counts, Oldest& oldest) {
  status.era = index->era();
  status.totals = index->totals();
  status.in_files = index->records();
  status.stored_record_bytes = stored_record_bytes(index);
  status.quarantined = index->quarantined();
  status.quarantined_by_reason = index->quarantined_by_reason();
  status.quarantine_bytes = index->quarantine_bytes();
  status.disk_bytes = index->file_bytes() + status.quarantine_bytes + index->disk_bytes();
  for (const WaitingCount& count : index->waiting()) {
    counts[count.target] = count;
    if (auto accepted = index->oldest_waiting(count.target); accepted && *accepted) oldest[count.target] = **accepted;
  }
}

void tell_of_targets(const IndexLock& index, const StateLock& state, SpoolStatus& status, Counts& in_files,
                     Oldest& oldest) {
  // A large record is in a file at once, while older small ones are still in the journal.
  Oldest in_journal;
  state->custody.add_oldest(in_journal);
  for (const auto& [target, accepted] : in_journal)
    oldest[target] = oldest.contains(target) ? std::min(oldest[target], accepted) : accepted;
  for (std::size_t i = 0; i < state->manifest.targets.size(); ++i) {
    const auto number = static_cast<TargetNumber>(i + 1);
    const TargetState& known = state->custody.target(number);
    const WaitingCount& filed = in_files[number];
    TargetStatus target;
    target.number = number;
    target.name = state->manifest.targets[i];
    target.active = known.active;
    target.optional = state->lag.has_limit(number);
    target.waiting_records = filed.records + known.journal_records;
    target.settling_records = state->unwritten.filed_for(number);
    target.unreadable_records = std::min(state->unwritten.unreadable(number), target.waiting_records);
    target.waiting_bytes = filed.bytes + known.journal_bytes;
    target.lagging_records = state->lag.used(number).records;
    target.may_lag = state->lag.limit(number).records;
    target.left_without = left_without(index, state, number);
    target.left_without_now = target.left_without - std::min(target.left_without, known.without_before);
    target.delivered = known.delivered;
    target.duplicates = known.duplicates;
    target.duplicates_unexpected = known.duplicates_unexpected;
    target.rejected = known.rejected;
    target.dropped = known.dropped;
    if (oldest.contains(number)) target.oldest_accepted_wall_ns = oldest[number];
    status.targets.push_back(std::move(target));
  }
}

// `settlements` are sorted, and a delivery comes before a skip of the same record and target.
void count_settled_row(const StateLock& state, const IndexedRecord& row, std::span<const TargetSettlement> settlements,
                       SpoolStatus& status) {
  const auto first = std::ranges::lower_bound(settlements, row.sequence, {}, &TargetSettlement::sequence);
  const auto last = std::ranges::upper_bound(settlements, row.sequence, {}, &TargetSettlement::sequence);
  std::size_t settled = 0;
  for (TargetStatus& target : status.targets) {
    const auto settlement = std::ranges::find(first, last, target.number, &TargetSettlement::target);
    if (settlement == last || std::ranges::count(row.waiting, target.number) == 0) continue;
    ++settled;
    target.waiting_bytes -= row.size;
    if (--target.waiting_records == 0) target.oldest_accepted_wall_ns.reset();
    if (!settlement->without) continue;
    ++target.left_without;
    ++target.left_without_now;
  }
  if (settled == 0 || settled < row.waiting.size() || required_bits(state->custody.route(row.route)) == 0) return;
  --status.in_files;
  --status.in_custody;
  ++status.totals.delivered;
  if (is_copy_route(state->manifest, row.route)) ++status.totals.copies.delivered;
}

// Settlements count before the index has them (R195). One batch is enough: the next round writes a full one.
void count_waiting_settlements(const IndexLock& index, Catalog& catalog, std::vector<TargetSettlement> settlements,
                               SpoolStatus& status) {
  std::ranges::sort(settlements, {}, [](const auto& one) { return std::pair(one.sequence, one.without); });
  for (auto first = settlements.begin(), next = first; first != settlements.end(); first = next) {
    Sequence last = first->sequence;
    for (; next != settlements.end() && next->sequence <= last + kRowsSkippedInARead; ++next) last = next->sequence;
    const auto count = static_cast<std::size_t>(last - first->sequence + 1);
    const auto rows = index->list(std::max<Sequence>(first->sequence, 1) - 1, count);
    if (!rows) break;
    const auto state = catalog.lock_state();
    for (const IndexedRecord& row : *rows) count_settled_row(state, row, {first, next}, status);
  }
  for (TargetStatus& target : status.targets) {
    const auto counted = std::ranges::count(settlements, target.number, &TargetSettlement::target);
    target.settling_records =
        std::min(target.waiting_records, target.settling_records - static_cast<std::uint64_t>(counted));
  }
}

// The lowest sequence in custody, from `first` up to but excluding `end`. Returns `end` if there is none.
Sequence lowest_in_custody(const IndexLock& index, const StateLock& state, Sequence first, Sequence end) {
  const auto filed = index->list(std::max<Sequence>(first, 1) - 1, 1);
  if (filed && !filed->empty()) end = std::min(end, filed->front().sequence);
  for (Priority priority = 0; priority < kPriorities; ++priority) {
    state->custody.records().for_each_above(priority, std::max<Sequence>(first, 1) - 1, [&](const JournalRecord& one) {
      if (one.sequence < end && state->custody.in_custody(one)) end = one.sequence;
      return one.sequence < end;
    });
  }
  return end;
}

bool holds_records_of_former_site(const IndexLock& index, const StateLock& state, const SiteHistory& sites) {
  const std::vector<SitePeriod>& periods = sites.periods();
  const Sequence end = periods.back().first_sequence;
  for (Sequence first = 0; first < end;) {
    const Sequence lowest = lowest_in_custody(index, state, first, end);
    if (lowest == end) return false;
    if (sites.former_site_of(lowest, "") != nullptr) return true;
    first = std::ranges::upper_bound(periods, lowest, {}, &SitePeriod::first_sequence)->first_sequence;
  }
  return false;
}

SpoolStatus status_as_stored(Spool::Parts& parts, const IndexLock& index, std::vector<TargetSettlement>& waiting) {
  SpoolStatus status;
  status.notices = parts.storage.life.notices();
  Counts in_files;
  Oldest oldest;
  // Both at once: what goes from the journal into the index is counted in one of them.
  tell_of_files(index, status, in_files, oldest);
  const auto state = parts.catalog.lock_state();
  const JournalCustody::Counts& journal = state->custody.counts();
  status.totals.taken += journal.taken;
  status.totals.delivered += journal.delivered;
  status.totals.copies.add(journal.copies);
  status.kept = state->kept;
  status.in_journal = journal.live;
  status.in_custody = status.in_files + status.in_journal;
  status.disk_bytes += state->journal_disk_bytes + parts.leaving_bytes() + parts.storage.files.directory_bytes();
  status.disk_bytes += state->reroute_disk_bytes + state->inventory_disk_bytes;
  const Nanoseconds now = parts.storage.clock.monotonic();
  status.free_bytes = state->gauge.space().free_bytes;
  status.free_inodes = state->gauge.space().free_inodes;
  status.total_inodes = state->gauge.space().total_inodes;
  report_disk_floor(parts.storage.options.limits, state, status);
  status.packing = state->custody.packing();
  status.pressure = state->gauge.pressure();
  status.quarantine_lacks_space = state->quarantine_lacks_space;
  if (const auto until = index->ledger().forgotten_until()) {
    const Nanoseconds known = parts.catalog.running_time() - *until;
    if (known < parts.storage.options.ledger_window) status.ledger_shortened_to = known;
  }
  status.index_was_damaged = index->replaced_a_damaged_one() || state->rebuilt_without_inventory;
  status.repaired_packs = parts.storage.repairs.repaired_packs();
  status.relinked_names = parts.storage.repairs.relinked_names();
  status.ignored_names = state->ignored_names;
  status.bad_done_frames = state->bad_done_frames;
  status.verdicts = state->verdicts;
  status.site_changed = holds_records_of_former_site(index, state, parts.storage.run.sites);
  status.unsafe_file_system = parts.storage.run.unsafe_fs;
  status.reconciling = !parts.catalog.reconciled();
  status.rebuilding = parts.catalog.rebuilding();
  status.boot = parts.storage.run.boot;
  status.next_sequence = parts.storage.next_sequence();
  for (const auto& [when, took] : state->slow_syncs) {
    if (now - when > std::chrono::minutes(1)) continue;
    status.slow_disk = true;
    status.slowest_sync = std::max(status.slowest_sync, took);
  }
  tell_of_targets(index, state, status, in_files, oldest);
  waiting = state->unwritten.peek_filed(kSettlementBatch);
  return status;
}

SpoolStatus status_as_settled(Spool::Parts& parts) {
  const auto index = parts.catalog.lock_index();
  std::vector<TargetSettlement> waiting;
  SpoolStatus status = status_as_stored(parts, index, waiting);
  count_waiting_settlements(index, parts.catalog, std::move(waiting), status);
  return status;
}

}  // namespace

SpoolStatus Spool::status() const {
  SpoolStatus status = status_as_settled(*parts_);
  for (TargetStatus& target : status.targets) correct_oldest(parts_->storage, parts_->catalog, target);
  return status;
}

}  // namespace holdfast
