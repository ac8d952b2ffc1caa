// Finds the copies in the spool by their routes, and their refills by their keys (R278).
#include <algorithm>

#include "spool/engine/parts.h"
#include "spool/engine/records/drop.h"
#include "spool/engine/records/site_tags.h"

namespace holdfast {
namespace {

RefillId refill_of_key(std::string_view key) {
  return parse_copy_key(key).value_or(CopyKey()).refill;
}

// Examines one page of the records above `after`, which moves on, and is 0 after the last.
Result<std::multimap<RefillId, PendingRecord>> next_copies(Spool::Parts& parts, const UpkeepLock& upkeep,
                                                           Sequence& after) {
  if (const auto error = parts.storage.life.over()) return *error;
  HOLDFAST_TRY(unless_full(apply_settled(parts.catalog, upkeep->changes.leaving)));
  const Manifest& manifest = upkeep->manifest.current();
  auto rows = parts.catalog.lock_index()->list(after, kPage);
  if (!rows) return rows.error();
  Sequence last = rows->size() < kPage ? UINT64_MAX : rows->back().sequence;
  std::vector<PendingRecord> pending;
  {
    const auto state = parts.catalog.lock_state();
    for (const auto& [base, records, positions] : state->custody.records().segments()) {
      auto record = std::ranges::upper_bound(records, after, {}, &JournalRecord::sequence);
      for (; record != records.end() && record->sequence <= last; ++record) {
        if (!is_copy_route(manifest, record->route) || !state->custody.in_custody(*record)) continue;
        pending.push_back({row_of(*record, {}), false});
        if (pending.size() == kPage) last = record->sequence;
      }
    }
  }
  for (IndexedRecord& row : *rows) {
    if (row.sequence <= last && is_copy_route(manifest, row.route)) pending.push_back({std::move(row), true});
  }
  std::multimap<RefillId, PendingRecord> copies;
  for (PendingRecord& copy : pending) {
    const auto read =
        if_readable(read_queued_record(parts.storage, parts.catalog, copy.row.id, copy.row.sequence, copy.in_file));
    if (!read) return read.error();
    copies.emplace(*read ? refill_of_key((*read)->body.key) : 0, std::move(copy));
  }
  after = last == UINT64_MAX ? 0 : last;
  return copies;
}

// `unavailable` while a copy may be in a file without a row.
Result<bool> may_hold_copies(Spool::Parts& parts) {
  if (std::ranges::count(parts.catalog.lock_state()->manifest.expiries, kCopyRouteMark) == 0) return false;
  if (parts.catalog.rebuilding()) return Error{ErrorKind::unavailable, "the index is being rebuilt"};
  return true;
}

Result<void> each_quarantined_copy(Spool::Parts& parts, const UpkeepLock& upkeep,
                                   const std::function<Result<void>(RefillId, const QuarantinedRecord&)>& visit) {
  Result<void> result;
  HOLDFAST_TRY(parts.catalog.each_listed(&Index::list_quarantine, 0, UINT64_MAX, [&](const QuarantinedRecord& row) {
    if (!result || !is_copy_route(upkeep->manifest.current(), row.route)) return;
    const auto opened = read_quarantined(parts.storage, row);
    if (!opened && is_spool_failure(opened.error().kind)) result = opened.error();
    if (result) result = visit(opened ? refill_of_key(opened->body.key) : 0, row);
  }));
  return result;
}

}  // namespace

Result<RouteNumber> Spool::copy_route(const std::vector<TargetNumber>& targets) {
  parts_->upkeep.lock()->keeper.expect_copies();
  Route route;
  for (const TargetNumber target : std::set(targets.begin(), targets.end())) route.push_back({target, true});
  return route_number(route, kCopyRouteMark);
}

Result<std::map<RefillId, HeldCopies>> Spool::held_copies() {
  Parts& parts = *parts_;
  std::map<RefillId, HeldCopies> held;
  const auto may_hold = may_hold_copies(parts);
  if (!may_hold) return may_hold.error();
  if (!*may_hold) return held;
  for (Sequence after = 0;;) {
    const auto upkeep = parts.upkeep.lock();
    const auto copies = next_copies(parts, upkeep, after);
    if (!copies) return parts.storage.life.fail(copies.error());
    for (const auto& [refill, copy] : *copies) ++held[refill].waiting;
    if (after != 0) continue;
    // Under the same lock, so that a copy that is being requeued is not missed.
    const auto count = [&](RefillId refill, const QuarantinedRecord&) {
      ++held[refill].quarantined;
      return Result<void>();
    };
    HOLDFAST_TRY(parts.storage.life.checked(each_quarantined_copy(parts, upkeep, count)));
    return held;
  }
}

std::uint64_t Spool::dropped_copies(RefillId refill) const {
  return dropped_of(site_of_copies(refill));
}

Result<std::uint64_t> Spool::discard_copies(RefillId refill) {
  Parts& parts = *parts_;
  std::uint64_t count = 0;
  const auto may_hold = may_hold_copies(parts);
  if (!may_hold) return may_hold.error();
  Sequence after = 0;
  for (bool more = *may_hold; more; more = after != 0) {
    const auto upkeep = parts.upkeep.lock();
    auto copies = parts.storage.life.checked(next_copies(parts, upkeep, after));
    if (!copies) return copies.error();
    std::vector<PendingRecord> chosen;
    for (auto& [id, copy] : *copies) {
      if (id == refill) chosen.push_back(std::move(copy));
    }
    // They are erased at the next stop. Until then, a lost index can bring them back as harmless duplicates.
    const auto discarded =
        parts.storage.life.checked(discard_records(parts.storage, parts.catalog, upkeep->changes, chosen));
    if (!discarded) return discarded.error();
    count += *discarded;
    if (after != 0) continue;
    // Or a requeue would send them.
    const auto drop = [&](RefillId id, const QuarantinedRecord& row) {
      count += id == refill ? 1U : 0U;
      return id == refill ? upkeep->quarantine.drop({&row, 1}) : Result<void>();
    };
    HOLDFAST_TRY(parts.storage.life.checked(each_quarantined_copy(parts, upkeep, drop)));
  }
  parts.catalog.call_sent_back();
  return count;
}

}  // namespace holdfast
