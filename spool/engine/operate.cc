// What an operator asks of the records in custody or in quarantine.

#include <fmt/format.h>

#include <algorithm>

#include "spool/engine/parts.h"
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

// From the journal if it is still there, whole: a segment may have been reused since its place was looked up, and
// what has rotted in the one place may be sound in the other. Else from its file; errors as RecordFiles::read.
Result<Bytes> frame_of(Storage& storage, Catalog& catalog, const RecordSummary& summary) {
  const auto spot = catalog.lock_state()->custody.records().spot_of(summary.sequence);
  const bool journal_outranks_file = [&] {  // (R42)
    const auto state = catalog.lock_state();
    const JournalRecord* record = state->custody.records().find(summary.sequence);
    return record != nullptr && record->unproven;
  }();
  Bytes frame;
  if (spot && (!summary.in_file || journal_outranks_file)) {
    HOLDFAST_TRY(storage.journal->read(*spot, frame));
    if (is_frame_of(frame, summary.sequence, storage.keyring)) return frame;
  }
  HOLDFAST_TRY(storage.files.read(summary.id, summary.sequence, frame));
  return frame;
}

Result<bool> matches(Storage& storage, Catalog& catalog, const RecordFilter& filter, const RecordSummary& summary) {
  if (!filter.may_match(summary)) return false;
  if (!filter.subject) return true;
  auto frame = frame_of(storage, catalog, summary);
  if (!frame && frame.error().kind == ErrorKind::io) return frame.error();
  if (!frame) return false;
  const auto opened = open_record(*frame, storage.keyring);
  const OpenedBody* whole = std::get_if<OpenedBody>(&opened);
  return whole != nullptr && subject_matches(*filter.subject, whole->body.envelope.subject);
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
  const bool listed = std::ranges::any_of(
      *still, [&](const auto& one) { return one.sequence == record.sequence && one.id == record.id; });
  return ReadRecord(listed ? ReadFailure::missing : ReadFailure::gone);
}

// Counted before it goes, by one durable transaction, as any record that leaves.
Result<bool> discard_one(Catalog& catalog, const UpkeepLock& upkeep, const RecordSummary& summary) {
  const auto row = catalog.lock_index()->find(summary.sequence);
  if (!row) return row.error();
  const bool has_row = row->has_value();
  {
    const auto state = catalog.lock_state();
    const JournalRecord* record = state->custody.records().find(summary.sequence);
    const bool in_journal = record != nullptr && state->custody.in_custody(*record);
    if (!has_row && !in_journal) return false;
  }
  IndexChange change;
  (has_row ? change.left : change.entombed).push_back(summary.sequence);
  if (!has_row) change.unlinked.push_back(summary.sequence);
  change.add.discarded = 1;
  HOLDFAST_TRY(catalog.apply(change, Durability::durable,
                             [&](const StateLock& state) { give_up_place(state, summary.sequence); }));
  if (has_row) HOLDFAST_TRY(upkeep->changes.unlink(std::vector{LeavingFile{summary.id, summary.sequence}}));
  return true;
}

// Of those that still wait for it. The row gets a route in which the new target stands where the old one stood,
// required or not.
Result<std::uint64_t> retarget_page(Catalog& catalog, const UpkeepLock& upkeep, const std::vector<Sequence>& page,
                                    TargetNumber from, TargetNumber to) {
  std::vector<JournalRecord*> to_file;
  {
    const auto state = catalog.lock_state();
    for (const Sequence sequence : page) {
      JournalRecord* record = state->custody.records().find(sequence);
      if (record != nullptr && state->custody.in_custody(*record)) to_file.push_back(record);
    }
  }
  // Only a row can say that a record goes another way than its frame says.
  HOLDFAST_TRY(upkeep->flusher.flush(to_file));
  HOLDFAST_TRY(apply_settled(catalog, upkeep->changes.leaving));
  IndexChange change;
  for (const Sequence sequence : page) {
    auto found = catalog.lock_index()->find(sequence);
    if (!found) return found.error();
    std::optional<IndexedRecord>& row = *found;
    if (!row || std::ranges::find(row->waiting, from) == row->waiting.end()) continue;
    Route ends = route_of(upkeep->manifest.current(), row->route);
    for (RouteTarget& end : ends) {
      if (end.target == from) end.target = to;
    }
    std::ranges::stable_sort(ends, {}, [](const RouteTarget& end) { return !end.required; });
    Route once;
    for (const RouteTarget& end : ends) {
      if (std::ranges::find(once, end.target, &RouteTarget::target) == once.end()) once.push_back(end);
    }
    auto number = upkeep->manifest.number_of_route(once, expiry_of(upkeep->manifest.current(), row->route));
    if (!number) return number.error();
    row->route = *number;
    std::erase(row->waiting, from);
    std::erase(row->waiting, to);
    row->waiting.push_back(to);
    const auto state = catalog.lock_state();
    state->lag.forget(sequence);
    change.filed.push_back(std::move(*row));
  }
  if (change.filed.empty()) return 0;
  HOLDFAST_TRY(catalog.apply(change, Durability::durable));
  return change.filed.size();
}

}  // namespace

Result<std::vector<RecordSummary>> Spool::list(Sequence after, std::size_t limit) {
  Parts& parts = *parts_;
  if (const auto error = parts.storage.life.over()) return *error;
  const auto upkeep = parts.upkeep.lock();
  std::vector<RecordSummary> found;
  {
    const auto index = parts.catalog.lock_index();
    auto rows = index->list(after, limit);
    if (!rows) return parts.storage.life.fail(rows.error());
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
  const auto page = [this](Sequence after) { return list(after, kPage); };
  const auto found = find_by_prefix<RecordSummary>(
      id_prefix, page, "record " + id_prefix + " not found in the queue; it may have been delivered");
  if (!found) return found.error();
  auto frame = frame_of(parts_->storage, parts_->catalog, *found);
  if (!frame) return frame.error();
  auto opened = open_record(*frame, parts_->storage.keyring);
  if (const Reason* bad = std::get_if<Reason>(&opened)) {
    return Error{ErrorKind::corrupt,
                 fmt::format("cannot read record {}: {}", found->id.short_hex(), reason_text(*bad))};
  }
  return OpenedRecord{*found, std::move(std::get<OpenedBody>(opened).body), Reason::none, {}};
}

Result<ReadRecord> Spool::read(const RecordSummary& record) {
  const auto frame = frame_of(parts_->storage, parts_->catalog, record);
  if (!frame)
    return explain_failed_read(parts_->storage, frame.error(), record, [&] { return list(record.sequence - 1, 1); });
  auto opened = open_record(*frame, parts_->storage.keyring);
  if (const Reason* bad = std::get_if<Reason>(&opened)) return ReadRecord(failure_of(*bad));
  return ReadRecord(OpenedRecord{record, std::move(std::get<OpenedBody>(opened).body), Reason::none, {}});
}

Result<ReadRecord> Spool::read(const QuarantinedRecord& record) {
  auto opened = read_quarantined(parts_->storage, record);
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

bool RecordFilter::may_match(const RecordSummary& record) const {
  return may_match(record.sequence, record.id) && (!target || std::ranges::count(record.waiting, *target) > 0);
}

bool RecordFilter::may_match(const QuarantinedRecord& record) const {
  return may_match(record.sequence, record.id) && (!target || *target == record.target) &&
         (!reason || *reason == record.reason);
}

Result<std::uint64_t> Spool::discard(const RecordFilter& filter, bool dry_run, const OnProgress& progress) {
  std::uint64_t discarded = 0;
  for (Sequence after = 0;;) {
    auto some = list(after, kPage);
    if (!some) return some.error();
    const auto upkeep = parts_->upkeep.lock();
    for (const RecordSummary& summary : *some) {
      after = summary.sequence;
      if (progress) progress(1);
      auto matching = matches(parts_->storage, parts_->catalog, filter, summary);
      if (!matching) return parts_->storage.life.fail(matching.error());
      if (!*matching) continue;
      auto gone = dry_run ? Result<bool>(true) : discard_one(parts_->catalog, upkeep, summary);
      if (!gone) return parts_->storage.life.fail(gone.error());
      discarded += *gone ? 1u : 0u;
    }
    if (some->size() < kPage || (filter.through && after >= *filter.through)) return discarded;
  }
}

Result<std::uint64_t> Spool::retarget(TargetNumber from, TargetNumber to) {
  Parts& parts = *parts_;
  if (from == to) return Error{ErrorKind::invalid, "cannot retarget: the old and the new target are the same"};
  std::uint64_t changed = 0;
  Result<void> done;
  for (Sequence after = 0;;) {
    auto some = list(after, kPage);
    if (!some) done = some.error();
    if (!some) break;
    std::vector<Sequence> page;
    for (const RecordSummary& summary : *some) {
      after = summary.sequence;
      if (std::ranges::find(summary.waiting, from) != summary.waiting.end()) page.push_back(summary.sequence);
    }
    auto count = retarget_page(parts.catalog, parts.upkeep.lock(), page, from, to);
    if (!count) done = parts.storage.life.fail(count.error());
    if (!count) break;
    changed += *count;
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

Result<Requeued> Spool::requeue(const RecordFilter& filter, const Reroute& reroute, const OnProgress& progress) {
  if (const auto error = parts_->storage.life.over()) return *error;
  auto requeued = parts_->upkeep.lock()->quarantine.requeue(filter, reroute, progress);
  if (!requeued) return parts_->storage.life.fail(requeued.error());
  parts_->catalog.notify();
  return requeued;
}

Result<std::uint64_t> Spool::drop_quarantined(const RecordFilter& filter, bool dry_run, const OnProgress& progress) {
  if (const auto error = parts_->storage.life.over()) return *error;
  const auto upkeep = parts_->upkeep.lock();
  if (filter.at_most && !dry_run) {
    // A rejected record keeps its sequence, so `through` does not exclude it.
    const auto matching = upkeep->quarantine.drop(filter, true, progress);
    if (!matching) return parts_->storage.life.fail(matching.error());
    if (matching->changed > *filter.at_most)
      return Error{ErrorKind::unavailable,
                   "nothing was deleted, because more records were quarantined after the count; run the command again"};
  }
  const auto dropped = upkeep->quarantine.drop(filter, dry_run, progress);
  if (!dropped) return parts_->storage.life.fail(dropped.error());
  return dropped->changed;
}

}  // namespace holdfast
