// What an operator asks of the records in custody or in quarantine.

#include <fmt/format.h>

#include <algorithm>

#include "spool/engine/maintenance/erasure.h"
#include "spool/engine/maintenance/rerouting.h"
#include "spool/engine/parts.h"
#include "spool/engine/records/hub_drops.h"
#include "spool/engine/records/name_lookup.h"
#include "spool/engine/records/record_reader.h"
#include "spool/engine/records/true_times.h"
#include "spool/format/route.h"
#include "spool/record/subject.h"

namespace holdfast {
namespace {

RecordSummary summary_of(const IndexedRecord& row, bool in_file) {
  return {row.sequence, row.id, row.route, row.priority, row.size, row.accepted_wall_ns, row.waiting, in_file};
}

// The only record whose id starts with the prefix. `list_page` returns the next kPage records above a sequence.
template <typename Record>
Result<Record> find_by_prefix(const std::string& id_prefix, const auto& list_page, const std::string& not_found) {
  std::optional<Record> found;
  for (Sequence after = 0;;) {
    const auto some = list_page(after);
    if (!some) return some.error();
    for (const Record& record : *some) {
      after = record.sequence;
      if (!record.id.hex().starts_with(id_prefix)) continue;
      if constexpr (std::is_same_v<Record, QuarantinedRecord>) {
        // A torn file is followed by the message's resend (R86).
        if (found && found->id == record.id && found->reason == Reason::damaged && record.reason != Reason::damaged)
          found.reset();
      }
      if (found && found->id == record.id)
        return Error{ErrorKind::invalid,
                     "several records have the id " + id_prefix + "; `export id=" + id_prefix + "` prints all of them"};
      if (found) return Error{ErrorKind::invalid, "more than one record matches " + id_prefix + "; use a longer id"};
      found = record;
    }
    if (some->size() < kPage) break;
  }
  if (!found || id_prefix.empty()) return Error{ErrorKind::not_found, not_found};
  return *found;
}

Result<BodyOrReason> open_listed(Storage& storage, Catalog& catalog, const RecordSummary& summary) {
  return read_queued_record(storage, catalog, summary.id, summary.sequence, summary.in_file);
}

Result<bool> matches(Storage& storage, Catalog& catalog, const RecordFilter& filter, const RecordSummary& summary) {
  if (!filter.may_match(summary)) return false;
  if (!filter.needs_body()) return true;
  const auto opened = open_listed(storage, catalog, summary);
  if (!opened && opened.error().kind == ErrorKind::io) return opened.error();
  if (!opened) return false;
  const OpenedBody* whole = std::get_if<OpenedBody>(&*opened);
  return whole != nullptr && filter.matches_body(whole->body.envelope.subject, first_site_of(storage, *whole));
}

ReadFailure failure_of(Reason reason) {
  if (reason == Reason::unopenable) return ReadFailure::unopenable;
  return reason == Reason::undecodable ? ReadFailure::undecodable : ReadFailure::damaged;
}

Reason reason_for(ReadFailure failure) {
  if (failure == ReadFailure::unopenable) return Reason::unopenable;
  return failure == ReadFailure::undecodable ? Reason::undecodable : Reason::damaged;
}

// What a failed read of a listed record means. `list_again` lists from the record's sequence on.
Result<ReadRecord> explain_failed_read(Storage& storage, const Error& error, const auto& record,
                                       const auto& list_again) {
  if (error.kind == ErrorKind::io) return storage.life.fail(error);
  if (error.kind == ErrorKind::unavailable) return error;
  if (error.kind != ErrorKind::not_found) return ReadRecord(ReadFailure::damaged);
  // Delivered while we looked, or lost: only the latter still has a place in the list.
  const auto still = list_again();
  if (!still) return still.error();
  const bool listed = std::ranges::any_of(*still, [&](const auto& one) {
    return one.sequence == record.sequence && (one.id == record.id || one.id == RecordId{});  // its pack is missing
  });
  return ReadRecord(listed ? ReadFailure::missing : ReadFailure::gone);
}

// The record as it is now, which may differ from an earlier list. Nothing if it has left.
Result<std::optional<PendingRecord>> find_queued(Catalog& catalog, const UpkeepLock&, Sequence sequence) {
  auto found = catalog.lock_index()->find(sequence);
  if (!found) return found.error();
  if (std::optional<IndexedRecord>& row = *found) return std::optional(PendingRecord{std::move(*row), true});
  const auto state = catalog.lock_state();
  const JournalRecord* record = state->custody.records().find(sequence);
  if (record == nullptr || !state->custody.in_custody(*record)) return std::optional<PendingRecord>();
  return std::optional(PendingRecord{row_of(*record, state->custody.waiting_targets(*record)), false});
}

enum class Discarding : std::uint8_t { unaffected, deleted, needed_by_others };

// With `target`, only if it waits for that target alone (R132). Adds the record to `chosen` if it is to be deleted.
Result<Discarding> choose_for_discard(Catalog& catalog, const UpkeepLock& upkeep, Sequence sequence,
                                      std::optional<TargetNumber> target, std::vector<PendingRecord>& chosen) {
  auto found = find_queued(catalog, upkeep, sequence);
  if (!found) return found.error();
  std::optional<PendingRecord>& record = *found;
  if (!record || (target && std::ranges::count(record->row.waiting, *target) == 0)) return Discarding::unaffected;
  if (target && record->row.waiting.size() > 1) return Discarding::needed_by_others;
  chosen.push_back(std::move(*record));
  return Discarding::deleted;
}

// One run of Spool::discard.
struct Discard {
  Spool::Parts& parts;
  const RecordFilter& filter;
  const bool dry_run;
  Rerouting rerouting{filter.target.value_or(TargetNumber{}), TargetNumber{}};
  std::uint64_t deleted = 0, kept = 0;
  Result<void> no_space{};  // why some waits could not be ended; deleting goes on, because it frees space

  Result<void> page(std::span<const RecordSummary> listed, const OnProgress& progress);
  Result<void> remove(const UpkeepLock& upkeep, std::span<const PendingRecord> chosen);
  Result<void> end_waits(const UpkeepLock& upkeep, std::span<const RecordSummary> remaining,
                         std::span<const Sequence> shared, TargetNumber target);
};

Result<void> Discard::remove(const UpkeepLock& upkeep, std::span<const PendingRecord> chosen) {
  const auto removed =
      dry_run ? std::uint64_t{chosen.size()} : discard_records(parts.storage, parts.catalog, upkeep->changes, chosen);
  if (!removed) return removed.error();
  deleted += *removed;
  return {};
}

Result<void> Discard::page(std::span<const RecordSummary> listed, const OnProgress& progress) {
  const auto upkeep = parts.upkeep.lock();
  HOLDFAST_TRY(unless_full(apply_settled(parts.catalog, upkeep->changes.leaving)));
  std::vector<RecordSummary> remaining;
  std::vector<Sequence> shared;
  std::vector<PendingRecord> chosen;
  for (const RecordSummary& summary : listed) {
    if (progress) progress(1);
    const auto matching = matches(parts.storage, parts.catalog, filter, summary);
    if (!matching) return matching.error();
    const auto outcome = *matching ? choose_for_discard(parts.catalog, upkeep, summary.sequence, filter.target, chosen)
                                   : Result<Discarding>(Discarding::unaffected);
    if (!outcome) return outcome.error();
    if (*outcome == Discarding::needed_by_others) shared.push_back(summary.sequence);
    if (*outcome != Discarding::deleted) remaining.push_back(summary);
  }
  HOLDFAST_TRY(remove(upkeep, chosen));
  if (!dry_run && filter.target) return end_waits(upkeep, remaining, shared, *filter.target);
  kept += shared.size();
  return {};
}

Result<void> Discard::end_waits(const UpkeepLock& upkeep, std::span<const RecordSummary> remaining,
                                std::span<const Sequence> shared, TargetNumber target) {
  const auto changed = rerouting.apply(parts.catalog, upkeep, remaining, shared);
  if (!changed) {
    no_space = changed.error();
    return unless_full(changed);
  }
  kept += changed->size();
  parts.catalog.lock_state()->custody.target(target).dropped += changed->size();
  if (!changed->empty()) parts.catalog.note_removal();
  HubDrops hub_drops(parts.storage, parts.catalog);
  for (const RecordSummary& record : remaining) {
    if (std::ranges::binary_search(*changed, record.sequence)) hub_drops.add(record, true, {&target, 1}, false);
  }
  HOLDFAST_TRY(hub_drops.save());
  std::vector<PendingRecord> chosen;
  for (const Sequence sequence : shared) {
    if (std::ranges::binary_search(*changed, sequence)) continue;
    // The other targets may have confirmed it meanwhile.
    HOLDFAST_TRY(choose_for_discard(parts.catalog, upkeep, sequence, target, chosen));
  }
  return remove(upkeep, chosen);
}

// The queued records whose ids begin with a short name. Decrypts only the packs that it leads to.
Result<std::vector<RecordSummary>> list_by_short_name(Spool::Parts& parts, std::uint64_t name) {
  if (const auto error = parts.storage.life.over()) return *error;
  const auto upkeep = parts.upkeep.lock();
  HOLDFAST_TRY(unless_full(apply_settled(parts.catalog, upkeep->changes.leaving)));
  auto rows = rows_for_short_name(parts.storage, parts.catalog, name);
  if (!rows) return rows.error();
  HOLDFAST_TRY(add_member_ids(parts.storage, parts.catalog, *rows));
  std::vector<RecordSummary> found;
  for (const IndexedRecord& row : *rows) {
    if (short_name_value(row.id) == name) found.push_back(summary_of(row, /*in_file=*/true));
  }
  const auto state = parts.catalog.lock_state();
  for (const auto& segment : state->custody.records().segments()) {
    for (const JournalRecord& record : segment.records) {
      if (short_name_value(record.id) != name || !state->custody.in_custody(record)) continue;
      found.push_back(summary_of(row_of(record, state->custody.waiting_targets(record)), /*in_file=*/false));
    }
  }
  return found;
}

// While the index is being rebuilt, a list misses the records that have no row yet.
Result<void> finish_reconciling(Spool::Parts& parts) {
  if (const auto error = parts.storage.life.over()) return *error;
  while (!parts.catalog.reconciled()) {
    const auto step = parts.upkeep.lock()->reconciler.reconcile_step();
    if (!step) return parts.storage.life.checked(unless_full(step));
  }
  return {};
}

// Deleted records must not return with a rebuild (R244). What finds no space now is done in the background.
Result<void> finish_deleting(Spool::Parts& parts, const OnProgress& progress) {
  HOLDFAST_TRY(finish_reconciling(parts));
  Erasure erasure;
  for (;;) {
    const auto more = erasure.step(parts.upkeep.lock());
    if (!more || !*more) return parts.storage.life.checked(unless_full(more));
    if (progress) progress(0);
  }
}

// Calls `act` with each page of the matching records, and releases the upkeep lock between pages. It leaves out newer
// sequences, or a record that its target keeps rejecting would be requeued without end.
Result<void> each_quarantine_page(Spool::Parts& parts, RecordFilter filter, const OnProgress& progress,
                                  const std::function<Result<void>(Quarantine&, Quarantine::Page)>& act) {
  const Sequence end = std::min(filter.through.value_or(UINT64_MAX), parts.storage.next_sequence() - 1);
  filter.through = end;
  const auto step = [&](const UpkeepLock& upkeep) -> Result<void> {
    if (const auto error = parts.storage.life.over()) return *error;
    const auto page = upkeep->quarantine.next_page(filter, progress);
    if (!page) return page.error();
    if (page->empty()) return {};
    auto done = act(upkeep->quarantine, *page);
    if (done || done.error().kind != ErrorKind::full || page->size() == 1) return done;
    for (const QuarantinedRecord& record : *page) HOLDFAST_TRY(act(upkeep->quarantine, {&record, 1}));  // (R293)
    return {};
  };
  do {
    HOLDFAST_TRY(parts.storage.life.checked(step(parts.upkeep.lock())));
  } while (filter.after < end);
  return {};
}

}  // namespace

Result<std::vector<RecordSummary>> Spool::list(Sequence after, std::size_t limit) {
  Parts& parts = *parts_;
  if (const auto error = parts.storage.life.over()) return *error;
  const auto upkeep = parts.upkeep.lock();
  HOLDFAST_TRY(parts.storage.life.checked(unless_full(apply_settled(parts.catalog, upkeep->changes.leaving))));  // R195
  std::vector<RecordSummary> found;
  {
    auto rows = parts.catalog.lock_index()->list(after, limit);
    if (!rows) return parts.storage.life.fail(rows.error());
    HOLDFAST_TRY(parts.storage.life.checked(add_member_ids(parts.storage, parts.catalog, *rows)));
    for (const IndexedRecord& row : *rows) found.push_back(summary_of(row, /*in_file=*/true));
  }
  {
    const auto state = parts.catalog.lock_state();
    std::size_t added = 0;
    for (const auto& segment : state->custody.records().segments()) {
      for (const JournalRecord& record : segment.records) {
        if (added >= limit) break;
        if (record.sequence <= after || !state->custody.in_custody(record)) continue;
        found.push_back(summary_of(row_of(record, state->custody.waiting_targets(record)), /*in_file=*/false));
        ++added;
      }
    }
  }
  std::ranges::sort(found, {}, &RecordSummary::sequence);
  if (found.size() > limit) found.resize(limit);
  return found;
}

Result<OpenedRecord> Spool::show(const std::string& id_prefix) {
  PackNames names;
  names.add(id_prefix.substr(0, 2 * sizeof(std::uint64_t)));
  const auto page = [&](Sequence after) {
    if (after > 0 || names.members.empty()) return list(after, kPage);
    auto named = parts_->storage.life.checked(list_by_short_name(*parts_, names.members.front()));
    // Until names and rows have been compared, a record may lack its name.
    return named && named->empty() && !parts_->catalog.reconciled() ? list(after, kPage) : named;
  };
  const auto found = find_by_prefix<RecordSummary>(
      id_prefix, page, "record " + id_prefix + " not found in the queue");
  if (!found) return found.error();
  auto opened = open_listed(parts_->storage, parts_->catalog, *found);
  if (!opened) return opened.error();
  if (const Reason* bad = std::get_if<Reason>(&*opened)) {
    return Error{ErrorKind::corrupt,
                 fmt::format("cannot read record {}: {}", found->id.short_hex(), reason_text(*bad))};
  }
  OpenedRecord shown{*found, {}, Reason::none, {}};
  show_opened(parts_->storage, std::get<OpenedBody>(*std::move(opened)), shown);
  return shown;
}

Result<ReadRecord> Spool::read(const RecordSummary& record) {
  auto opened = open_listed(parts_->storage, parts_->catalog, record);
  if (!opened)
    return explain_failed_read(parts_->storage, opened.error(), record, [&] { return list(record.sequence - 1, 1); });
  if (const Reason* bad = std::get_if<Reason>(&*opened)) return ReadRecord(failure_of(*bad));
  OpenedRecord shown{record, {}, Reason::none, {}};
  show_opened(parts_->storage, std::get<OpenedBody>(*std::move(opened)), shown);
  return ReadRecord(std::move(shown));
}

Result<ReadRecord> Spool::read(const QuarantinedRecord& record) {
  const std::vector<TargetNumber> targets = all_targets(route_of(parts_->catalog.lock_state()->manifest, record.route));
  auto opened = read_quarantined(parts_->storage, record, targets);
  if (!opened)
    return explain_failed_read(parts_->storage, opened.error(), record,
                               [&] { return list_quarantine(record.sequence - 1, 1); });
  if (!opened->readable) return ReadRecord(failure_of(record.reason));
  return ReadRecord(std::move(*opened));
}

Result<Sequence> Spool::verify(Sequence after, std::size_t limit,
                               const std::function<void(const RecordSummary&, Reason)>& bad,
                               const OnProgress& progress) {
  auto some = list(after, limit);
  if (!some) return some.error();
  const auto rows = parts_->catalog.lock_index()->list(after, limit);
  HOLDFAST_TRY(parts_->storage.life.checked(rows ? scrub_packs(parts_->storage, *rows) : rows.error()));
  for (const RecordSummary& summary : *some) {
    const auto outcome = read(summary);
    if (!outcome) return outcome.error();
    const ReadFailure* failure = std::get_if<ReadFailure>(&*outcome);
    if (failure != nullptr && *failure != ReadFailure::gone) bad(summary, reason_for(*failure));
    if (progress) progress(1);
  }
  return some->size() < limit ? 0 : some->back().sequence;
}

bool RecordFilter::may_match(Sequence of_sequence, const RecordId& id) const {
  if (through && of_sequence > *through) return false;
  if (!is_narrow()) return everything;
  if (sequence && *sequence != of_sequence) return false;
  return !id_prefix || (!id_prefix->empty() && id.hex().starts_with(*id_prefix));
}

bool RecordFilter::matches_body(std::string_view of_subject, std::string_view of_site) const {
  return (!subject || subject_matches(*subject, of_subject)) && (!site || *site == of_site);
}

bool RecordFilter::may_match(const RecordSummary& record) const {
  return may_match(record.sequence, record.id) && (!target || std::ranges::count(record.waiting, *target) > 0);
}

bool RecordFilter::may_match(const QuarantinedRecord& record) const {
  const bool is_retriable = record.reason == Reason::no_route || record.reason == Reason::rejected ||
                            record.reason == Reason::oversize || record.reason == Reason::unencodable;
  if (record.sequence <= after || (only_retriable && !is_retriable)) return false;
  return may_match(record.sequence, record.id) && (!target || *target == record.target) &&
         (!reason || *reason == record.reason);
}

Result<std::uint64_t> Spool::discard(const RecordFilter& filter, bool dry_run, const OnProgress& progress,
                                     std::uint64_t* kept) {
  HOLDFAST_TRY(finish_reconciling(*parts_));
  Discard discard{*parts_, filter, dry_run};
  for (Sequence after = 0;;) {
    const auto some = list(after, kPage);
    if (!some) return some.error();
    HOLDFAST_TRY(parts_->storage.life.checked(discard.page(*some, progress)));
    if (some->size() < kPage) break;
    after = some->back().sequence;
    if (filter.through && after >= *filter.through) break;
  }
  if (!dry_run && discard.deleted > 0) HOLDFAST_TRY(finish_deleting(*parts_, progress));
  if (!discard.no_space) {
    return Error{discard.no_space.error().kind,
                 std::to_string(discard.deleted) + " records were discarded, but others still wait for that target: " +
                     discard.no_space.error().text + "; repeat the command when there is space"};
  }
  if (kept != nullptr) *kept = discard.kept;
  return discard.deleted + discard.kept;
}

Result<void> Spool::expire(Sequence sequence) {
  Parts& parts = *parts_;
  if (const auto error = parts.storage.life.over()) return *error;
  const auto drop = [&]() -> Result<void> {
    const auto upkeep = parts.upkeep.lock();
    const auto found = find_queued(parts.catalog, upkeep, sequence);
    if (!found) return found.error();
    std::optional<PendingRecord> record = *found;
    if (!record) return {};
    record->is_from_hub = true;  // no other record has a deadline
    return drop_records(parts.storage, parts.catalog, upkeep->changes, DropCause::expired, {&*record, 1});
  };
  return parts.storage.life.checked(drop());
}

Result<std::uint64_t> Spool::retarget(TargetNumber from, TargetNumber to) {
  Parts& parts = *parts_;
  if (from == to) return Error{ErrorKind::invalid, "cannot retarget: the old and the new target are the same"};
  HOLDFAST_TRY(finish_reconciling(parts));
  if (parts.storage.times) HOLDFAST_TRY(parts.storage.times->note_retarget(from, to));
  Rerouting rerouting(from, to);
  std::uint64_t changed = 0;
  Result<void> done;
  for (Sequence after = 0;;) {
    auto some = list(after, kPage);
    if (!some) done = some.error();
    if (!some) break;
    std::vector<Sequence> page;
    std::vector<RecordId> ids;
    for (const RecordSummary& summary : *some) {
      after = summary.sequence;
      if (std::ranges::find(summary.waiting, from) == summary.waiting.end()) continue;
      page.push_back(summary.sequence);
      ids.push_back(summary.id);
    }
    const auto upkeep = parts.upkeep.lock();
    const Result<void> forgotten = HubDrops(parts.storage, parts.catalog).forget(ids, {&to, 1});  // (R291)
    const auto moved = forgotten ? rerouting.apply(parts.catalog, upkeep, *some, page) : forgotten.error();
    if (!moved) done = parts.storage.life.fail(moved.error());
    if (!moved) break;
    changed += moved->size();
    if (some->size() < kPage) break;
  }
  // Also when it came to no end: what it has changed may lie behind where its reader is.
  {
    const auto state = parts.catalog.lock_state();
    state->custody.send_back(state->custody.target(to));
  }
  parts.catalog.note_removal();
  parts.catalog.call_sent_back();
  HOLDFAST_TRY(done);
  return changed;
}

Result<std::vector<QuarantinedRecord>> Spool::list_quarantine(Sequence after, std::size_t limit) {
  if (const auto error = parts_->storage.life.over()) return *error;
  return parts_->storage.life.checked(parts_->catalog.lock_index()->list_quarantine(after, limit));
}

Result<OpenedRecord> Spool::show_quarantined(const std::string& id_prefix) {
  const auto page = [this](Sequence after) { return list_quarantine(after, kPage); };
  const auto found =
      find_by_prefix<QuarantinedRecord>(id_prefix, page, "record " + id_prefix + " not found in quarantine");
  if (!found) return found.error();
  return read_quarantined(parts_->storage, *found);
}

Result<Requeued> Spool::requeue(const RecordFilter& filter, const Reroute& reroute, const OnProgress& progress,
                                const AdmitRequeue& admit) {
  Requeued counts;
  auto done = each_quarantine_page(*parts_, filter, progress, [&](Quarantine& quarantine, Quarantine::Page page) {
    return quarantine.requeue(page, reroute, admit, counts);
  });
  parts_->catalog.notify();
  if (!done) return done.error();
  return counts;
}

Result<std::uint64_t> Spool::drop_quarantined(const RecordFilter& filter, bool dry_run, const OnProgress& progress) {
  // A rejected record keeps its sequence, so `through` does not exclude one that comes during or after the count.
  std::vector<Sequence> counted;
  if (filter.at_most || dry_run) {
    HOLDFAST_TRY(each_quarantine_page(*parts_, filter, progress, [&](Quarantine&, Quarantine::Page page) {
      for (const QuarantinedRecord& record : page) counted.push_back(record.sequence);
      return Result<void>();
    }));
  }
  if (dry_run) return counted.size();
  if (counted.size() > filter.at_most.value_or(UINT64_MAX))
    return Error{ErrorKind::unavailable,
                 "nothing was deleted, because more records were quarantined after the count; run the command again"};
  std::uint64_t dropped = 0;
  HOLDFAST_TRY(each_quarantine_page(*parts_, filter, progress, [&](Quarantine& quarantine, Quarantine::Page page) {
    std::vector<QuarantinedRecord> chosen;
    for (const QuarantinedRecord& record : page) {
      if (!filter.at_most || std::ranges::binary_search(counted, record.sequence)) chosen.push_back(record);
    }
    auto done = quarantine.drop(chosen);
    dropped += done ? chosen.size() : 0;
    return done;
  }));
  if (dropped > 0) HOLDFAST_TRY(finish_deleting(*parts_, progress));
  return dropped;
}

}  // namespace holdfast
