#include "spool/engine/maintenance/reclaim.h"

#include <algorithm>
#include <map>
#include <string>

#include "spool/fs/reserve.h"
#include "spool/sizing.h"

namespace holdfast {
namespace {

// The ledger always has space for this many ids, and as many positions of each stream: several batches that a producer
// or a server may send again.
constexpr std::uint64_t kLeastLedgerEntries = 8192;
// Ids are forgotten by the run, and a merge needs the space of its runs twice.
constexpr std::uint64_t kRunsInBudget = 8;
constexpr std::uint64_t kIdlePagesShare = 8;  // of the record space: more free pages are returned without a shortage

struct LedgerBounds {
  Ledger::IdLimits ids;
  std::map<std::uint64_t, PositionFloor> floors;  // by stream tag
  std::uint64_t budget = 0;
  std::uint64_t records = 0;  // in custody

  // The entries that count towards the budget: those of pending records do not (R235).
  std::uint64_t charged(std::uint64_t entries) const { return entries - std::min(entries, records); }
};

// What may come again is remembered, whatever its age (R57), and so is what is still here (R61).
Result<LedgerBounds> ledger_bounds(const Storage& storage, Catalog& catalog, const IndexLock& index) {
  LedgerBounds bounds;
  bounds.ids.window = storage.options.ledger_window;
  const auto oldest = index->list(0, 1);
  if (!oldest) return oldest.error();
  if (!oldest->empty()) bounds.ids.oldest_record = oldest->front().sequence;
  std::map<std::string, PositionFloor> floors;
  {
    const auto state = catalog.lock_state();
    floors = state->told_floors.positions();
    bounds.ids.needed_since = state->told_floors.ids_since();
    bounds.budget = ledger_budget(storage.options, state->gauge.space());
    bounds.records = index->records() + state->custody.counts().live;
  }
  bounds.ids.max_ids = ledger_entry_limit(storage.options, bounds.records);
  bounds.ids.largest_run = std::max(bounds.budget / kBytesPerLedgerId, kLeastLedgerEntries) / kRunsInBudget;
  for (const auto& [stream, floor] : floors) {
    for (const bool positional : {true, false}) bounds.floors.emplace(storage.places.tag(stream, positional), floor);
  }
  return bounds;
}

std::uint64_t ledger_bytes(const Ledger& ledger, const LedgerBounds& bounds) {
  std::uint64_t bytes = bounds.charged(ledger.ids()) * kBytesPerLedgerId;
  for (const auto& [tag, floor] : bounds.floors)
    bytes += bounds.charged(ledger.positions(tag)) * kBytesPerLedgerPosition;
  return bytes;
}

// Forgets the oldest entries, but keeps as many as there are records, and some more. False: there were none to forget.
Result<bool> shorten_ledger(const Storage& storage, Catalog& catalog, const IndexLock& index, std::uint64_t bytes) {
  auto bounds = ledger_bounds(storage, catalog, index);
  if (!bounds) return bounds.error();
  Ledger& ledger = index->ledger();
  const Nanoseconds now = catalog.running_time();
  const std::uint64_t before = ledger_bytes(ledger, *bounds), least = bounds->records + kLeastLedgerEntries;
  bounds->ids.enough_ids = least;
  HOLDFAST_TRY(ledger.prune(now, bounds->ids));
  for (const auto& [tag, floor] : bounds->floors) {
    const std::uint64_t known = ledger.positions(tag);
    if (known <= least || ledger_bytes(ledger, *bounds) < before) continue;
    const std::uint64_t kept = known - std::min(known - least, bytes / kBytesPerLedgerPosition + 1);
    HOLDFAST_TRY(ledger.prune_positions(tag, floor, now, {storage.options.ledger_window, kept}));
  }
  return ledger_bytes(ledger, *bounds) < before;
}

Result<bool> reclaim_step(const Storage& storage, Catalog& catalog, std::uint64_t leaving_bytes) {
  const auto index = catalog.lock_index();
  std::uint64_t shortage = 0, idle_limit = 0;
  bool useless = false;
  {
    const auto state = catalog.lock_state();
    const PressureGauge& gauge = state->gauge;
    const PressureKind kind = gauge.pressure().kind;
    shortage = gauge.bytes_missing(0);
    // The intake resumes only well below a limit, and a quota does not show in the figures.
    if (kind == PressureKind::max_bytes || kind == PressureKind::disk_bytes || kind == PressureKind::disk_full)
      shortage = std::max(shortage, kLeastReturnedBytes);
    shortage -= std::min(shortage, leaving_bytes);
    idle_limit = std::max(record_space(storage.options, gauge.space()) / kIdlePagesShare, kLeastReturnedBytes);
    const std::uint64_t used = gauge.on_disk().bytes;
    const std::uint64_t fixed =
        storage.options.journal_bytes + kSpareBytes + (gauge.on_disk().reserve_spent ? 0 : kReserveBytes);
    useless = gauge.space().free_bytes + used - std::min(used, fixed) < storage.options.limits.min_free_bytes ||
              (!gauge.pressure().paused() && !gauge.has_backlog());
  }
  if (shortage > 0) {
    auto removed = index->remove_leftovers();
    if (!removed || *removed) return removed;
  }
  auto returned = index->return_free_pages(shortage > 0 ? kLeastReturnedBytes : idle_limit, storage.clock.monotonic());
  if (!returned || *returned) return returned;
  // Forgetting costs duplicates. It gains nothing if other programs have filled the disk, or no record needs the space.
  if (shortage == 0 || useless) return false;
  auto shortened = shorten_ledger(storage, catalog, index, shortage);
  // Even a deletion needs space. Without records, nothing else has a use for the reserve.
  if (!shortened && shortened.error().kind == ErrorKind::full && index->records() == 0) index->give_reserve();
  return shortened;
}

}  // namespace

Result<void> prune_ledger(const Storage& storage, Catalog& catalog, const IndexLock& index) {
  auto bounds = ledger_bounds(storage, catalog, index);
  if (!bounds) return bounds.error();
  Ledger& ledger = index->ledger();
  const Nanoseconds now = catalog.running_time();
  // Above the budget, the ids and each stream's positions shrink by the same factor.
  const std::uint64_t bytes = ledger_bytes(ledger, *bounds);
  const auto fitting = [&](std::uint64_t entries) {
    if (bytes <= bounds->budget) return UINT64_MAX;
    const double share = static_cast<double>(bounds->budget) / static_cast<double>(bytes);
    const std::uint64_t charged = bounds->charged(entries);
    const auto kept = static_cast<std::uint64_t>(share * static_cast<double>(charged));
    return entries - charged + std::max(kept, kLeastLedgerEntries);
  };
  for (const auto& [tag, floor] : bounds->floors) {
    const std::uint64_t most = std::min(bounds->ids.max_ids, fitting(ledger.positions(tag)));
    HOLDFAST_TRY(ledger.prune_positions(tag, floor, now, {storage.options.ledger_window, most}));
  }
  bounds->ids.fitting_ids = fitting(ledger.ids());
  for (std::uint64_t run = 0; run < kRunsInBudget; ++run) {
    HOLDFAST_TRY(ledger.prune(now, bounds->ids));
    if (ledger.ids() <= bounds->ids.fitting_ids) break;
  }
  return {};
}

Result<bool> reclaim_space(const Storage& storage, Catalog& catalog, std::uint64_t leaving_bytes) {
  auto reclaimed = reclaim_step(storage, catalog, leaving_bytes);
  if (!reclaimed && reclaimed.error().kind == ErrorKind::full) return false;
  return reclaimed;
}

}  // namespace holdfast
