#include "spool/engine/maintenance/rerouting.h"

#include <algorithm>
#include <utility>

#include "spool/engine/records/settle.h"

namespace holdfast {
namespace {

// Only a row can say that a record has another route than its frame names.
Result<void> give_rows(Catalog& catalog, const UpkeepLock& upkeep, std::span<const Sequence> sequences) {
  std::vector<JournalRecord*> to_file;
  {
    const auto state = catalog.lock_state();
    for (const Sequence sequence : sequences) {
      JournalRecord* record = state->custody.records().find(sequence);
      if (record != nullptr && state->custody.in_custody(*record)) to_file.push_back(record);
    }
  }
  HOLDFAST_TRY(upkeep->flusher.flush(to_file));
  return apply_settled(catalog, upkeep->changes.leaving);
}

// 0 while a record file may lack its row.
Result<Sequence> oldest_queued(Catalog& catalog) {
  if (!catalog.reconciled()) return 0;
  const auto rows = catalog.lock_index()->list(0, 1);
  if (!rows) return rows.error();
  const Sequence in_files = rows->empty() ? 0 : rows->front().sequence;
  const auto state = catalog.lock_state();
  const auto& segments = state->custody.records().segments();
  return segments.empty() ? in_files : std::min(in_files, segments.front().base);
}

}  // namespace

Result<std::vector<Sequence>> Rerouting::apply(Catalog& catalog, const UpkeepLock& upkeep,
                                               std::span<const RecordSummary> page,
                                               std::span<const Sequence> selected) {
  // An error ends the run, because the records of this page stay as they are.
  const Sequence run_first = std::exchange(run_.first, 0);
  const TargetNumber from = run_.from, to = run_.to;
  HOLDFAST_TRY(give_rows(catalog, upkeep, selected));
  IndexChange change;
  std::vector<Sequence> changed;
  for (const Sequence sequence : selected) {
    auto found = catalog.lock_index()->find(sequence);
    if (!found) return found.error();
    std::optional<IndexedRecord>& row = *found;
    if (!row || std::erase(row->waiting, from) == 0) continue;
    if (to != TargetNumber{} && is_copy_route(upkeep->manifest.current(), row->route)) continue;  // (R278)
    if (to != TargetNumber{} && std::ranges::count(row->waiting, to) == 0) row->waiting.push_back(to);
    if (row->waiting.empty()) continue;
    const Manifest& manifest = upkeep->manifest.current();
    const bool was_required = std::ranges::any_of(route_of(manifest, row->route),
                                                  [&](const auto& one) { return one.target == from && one.required; });
    const auto number = upkeep->manifest.number_of_route(replace_target(route_of(manifest, row->route), from, to),
                                                         expiry_of(manifest, row->route));
    if (!number) return number.error();
    if (was_required && to == TargetNumber{}) change.given_up.push_back(sequence);
    row->route = *number;
    changed.push_back(sequence);
    change.filed.push_back(std::move(*row));
  }
  if (to != TargetNumber{} && !changed.empty()) HOLDFAST_TRY(upkeep->keeper.note_retarget(to, changed.front()));
  run_.first = run_first;
  // First, because a repeated command would no longer find the records whose rows have changed (R130).
  Result<void> done = remember(catalog, upkeep, page, changed);
  if (done && !changed.empty()) {
    done = catalog.apply(change, Durability::durable, [&](const StateLock& state) {
      for (const IndexedRecord& row : change.filed) {
        state->lag.forget(row.sequence);
        if (to == TargetNumber{}) wait_has_ended(state, row);
      }
    });
  }
  if (done) return changed;
  run_.first = 0;
  return done.error();
}

Result<void> Rerouting::remember(Catalog& catalog, const UpkeepLock& upkeep, std::span<const RecordSummary> page,
                                 std::span<const Sequence> changed) {
  std::vector<Reroute> runs;
  for (const RecordSummary& record : page) {
    if (std::ranges::binary_search(changed, record.sequence)) {
      if (run_.first == 0) run_.first = record.sequence;
      run_.last = record.sequence;
      if (!runs.empty() && runs.back().first == run_.first) runs.pop_back();
      runs.push_back(run_);
    } else if (bit_of(route_of(upkeep->manifest.current(), record.route), run_.from) != 0) {
      run_.first = 0;
    }
  }
  if (runs.empty()) return {};
  const auto oldest = oldest_queued(catalog);
  if (!oldest) return oldest.error();
  return upkeep->reroutes.add(runs, *oldest);
}

Result<void> restore_reroutes(Catalog& catalog, const UpkeepLock& upkeep) {
  if (upkeep->reroutes.all().empty()) return {};
  const Manifest& manifest = upkeep->manifest.current();
  std::vector<Sequence> sequences;
  std::vector<std::pair<RouteNumber, RouteNumber>> routes;  // of each: the frame's, and the current one
  {
    const auto state = catalog.lock_state();
    for (const JournalRecords::Segment& segment : state->custody.records().segments()) {
      for (const JournalRecord& record : segment.records) {
        const RouteNumber current = current_route(manifest, upkeep->reroutes.all(), record.sequence, record.route);
        if (current == record.route) continue;
        sequences.push_back(record.sequence);
        routes.emplace_back(record.route, current);
      }
    }
  }
  if (sequences.empty()) return {};
  HOLDFAST_TRY(give_rows(catalog, upkeep, sequences));
  for (std::size_t next = 0; next < sequences.size();) {
    IndexChange change;
    for (; next < sequences.size() && change.filed.size() < kPage; ++next) {
      auto found = catalog.lock_index()->find(sequences[next]);
      if (!found) return found.error();
      std::optional<IndexedRecord>& row = *found;
      if (!row || row->route != routes[next].first) continue;
      row->route = routes[next].second;
      row->waiting = all_targets(route_of(manifest, row->route));
      catalog.lock_state()->lag.forget(row->sequence);
      change.filed.push_back(std::move(*row));
    }
    if (!change.filed.empty()) HOLDFAST_TRY(catalog.apply(change, Durability::durable));
  }
  return {};
}

}  // namespace holdfast
