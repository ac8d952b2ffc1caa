#include "spool/engine/maintenance/flush.h"

#include <algorithm>
#include <map>

#include "spool/engine/maintenance/flush_plan.h"
#include "spool/engine/maintenance/flush_writer.h"
#include "spool/fs/reserve.h"

namespace holdfast {
namespace {

void reject(const StateLock& state, const JournalRecord& record, Reason reason) {
  // Beyond the usual bound if need be, since the segment cannot be reused before this record is quarantined.
  if (!state->unwritten.is_rejected(record.sequence))
    state->unwritten.put_back({record.sequence, record.id, TargetNumber{}, reason, {}});
}

// From here on the index decides about the record; what was said since its row was written it still has to hear, and to
// count.
void became_filed(const StateLock& state, JournalRecord& record, TargetBits row_waiting) {
  record.unproven = false;
  if (record.place != Place::journal) return;
  const Route& route = state->custody.route(record.route);
  for_each_target(route, row_waiting & ~record.waiting, [&](TargetNumber target) {
    state->unwritten.add_filed({target, record.sequence, (record.without & bit_of(route, target)) != 0});
  });
  state->custody.leave(record, Place::filed);
}

}  // namespace

// In the journal, and when that has to let go of it in quarantine (R18, R82).
void Flusher::keep_without_file(JournalRecord& record, ErrorKind why) {
  if (why == ErrorKind::out_of_reach) storage_.life.notice(out_of_reach_text(record_directory(record.sequence)));
  if (record.unfiled) reject(catalog_.lock_state(), record, Reason::unfiled);
  record.unfiled = true;
}

// An interrupted flush may have given a record the other form of name, which would later be adopted (R208).
Result<void> Flusher::remove_earlier_attempts(const std::vector<JournalRecord*>& to_file) {
  if (catalog_.reconciled()) return {};
  const bool packing = catalog_.lock_state()->custody.packing();
  for (const JournalRecord* record : to_file) {
    if (record->this_life || record->place != Place::journal) continue;
    HOLDFAST_TRY(pack_check_.ensure_checked(record->sequence));
    if (!packing || record->spot.size > kLargestPackedFrame) continue;
    const auto file = storage_.fs.inspect(record_path(record->id, record->sequence));
    if (!file && is_spool_failure(file.error().kind)) return file.error();
    if (!file) continue;
    const auto intact = read_from_journal(storage_, catalog_, record->sequence);
    if (!intact) return intact.error();
    if (*intact) HOLDFAST_TRY(changes_.lot.remove(record->id, record->sequence));
  }
  return {};
}

// Rewrites the member's pack if its chunk is unreadable. False: the journal still has the only readable copy.
Result<bool> Flusher::restore_member(const IndexedRecord& row) {
  const auto chunk = load_chunk(storage_, storage_.lookups, row.sequence, row.packed);
  if (!chunk && is_spool_failure(chunk.error().kind)) return chunk.error();
  if (chunk && std::holds_alternative<SharedChunk>(*chunk)) return true;
  const auto copy = read_from_journal(storage_, catalog_, row.sequence);
  if (!copy) return copy.error();
  if (!*copy) return true;
  HOLDFAST_TRY(rewriter_.rewrite(pack_key(row.sequence, row.packed)));
  const auto now = catalog_.lock_index()->find(row.sequence);
  if (!now) return now.error();
  return !*now || (*now)->packed.pack_id != row.packed.pack_id;
}

// A pack that is in doubt is read before the journal drops its records (R221). False: the record is in no pack.
Result<bool> Flusher::verify_member(JournalRecord& record) {
  if (record.place != Place::filed) return false;
  HOLDFAST_TRY(pack_check_.ensure_checked(record.sequence));
  const auto row = catalog_.lock_index()->find(record.sequence);
  if (!row) return row.error();
  if (*row && !(*row)->packed.is_member()) return false;
  const auto restored = *row ? restore_member(**row) : true;
  if (!restored) return restored.error();
  const auto state = catalog_.lock_state();
  if (*restored) {
    record.unproven = false;
  } else if (!std::exchange(record.unfiled, true) || !state->unwritten.is_rejected(record.sequence)) {
    state->unwritten.put_back({record.sequence, record.id, TargetNumber{}, Reason::unfiled, {}});  // (R82)
  }
  return true;
}

Result<void> Flusher::write_files(const std::vector<JournalRecord*>& to_file, std::vector<Flushed>& written) {
  std::vector<PlannedPack> packs;
  if (catalog_.lock_state()->custody.packing()) packs = plan_packs(to_file);
  std::erase_if(packs, [](const PlannedPack& pack) { return pack.members.size() == 1; });
  HOLDFAST_TRY(remove_earlier_attempts(to_file));
  FlushWriter writer(storage_, changes_.lot, to_file);
  writer.write_all(packs, crew_);
  if (writer.lacks_hard_links()) {
    catalog_.lock_state()->custody.set_packing(false);
    storage_.life.notice("the file system has no hard links, so each record takes a file of its own");
  }
  Result<void> failed;
  written.reserve(to_file.size());
  for (std::size_t i = 0; i < to_file.size(); ++i) {
    JournalRecord& record = *to_file[i];
    const auto& [filing, error, packed] = writer.attempt(i);
    if (error && error->kind == ErrorKind::exists) {
      // The one that has the name may have left.
      HOLDFAST_TRY(changes_.inventory.before_removal(InventoryStore::Removal::frames));
      const auto went = changes_.leaving.remove_waiting(record.id);
      if (!went) return went.error();
      if (*went) writer.write_alone(i);
    }
    if (filing == Filing::not_tried) continue;
    if (filing == Filing::damaged) {
      reject(catalog_.lock_state(), record, Reason::damaged);
    } else if (!error) {
      written.push_back({&record, 0, packed});
    } else if (concerns_one_name(error->kind)) {
      keep_without_file(record, error->kind);
    } else if (failed || error->kind == ErrorKind::io) {
      failed = *error;
    }
  }
  return failed;
}

Result<void> Flusher::add_rows(std::span<Flushed> written, Durability durability) {
  IndexChange change;
  std::vector<LeavingFile> left;
  {
    const auto state = catalog_.lock_state();
    for (Flushed& file : written) {
      const JournalRecord& record = *file.record;
      file.waiting = record.waiting;
      for_each_target(state->custody.route(record.route), record.without,
                      [&](TargetNumber target) { ++change.add.without[target]; });
      if (record.place == Place::filed) continue;  // its row is there, only the file was in doubt
      change.filed.push_back(row_of(record, state->custody.waiting_targets(record)));
      change.filed.back().packed = file.packed;
      if (file.packed.is_member()) change.filed.back().id = storage_.packs.shortened(record.id);
      if (state->custody.in_custody(record)) continue;
      // Settled while it was written: it has a file now, so it leaves as those do, with a tombstone (R20).
      change.left.push_back(record.sequence);
      left.push_back({record.id, record.sequence, 0, file.packed});
      change.add.copies.delivered += state->custody.copies_in(record);
    }
  }
  HOLDFAST_TRY(changes_.leaving.before_delivery(left));
  change.add.delivered = left.size();
  HOLDFAST_TRY(
      catalog_.apply(change, left.empty() ? durability : Durability::durable, [&](const StateLock& state) {
        const PressureGauge::Used before{state->custody.bytes_to_flush(), state->custody.counts().live};
        for (const Flushed& file : written) became_filed(state, *file.record, file.waiting);
        state->gauge.note_flushed(
            {before.bytes - state->custody.bytes_to_flush(), before.records - state->custody.counts().live});
      }));
  return changes_.unlink(left);
}

// Those that have no row when this fails are Place::journal still.
Result<void> Flusher::sync_and_add_rows(std::span<Flushed> written) {
  HOLDFAST_TRY(changes_.sync_files());
  // Without its row, a member is no second copy of a frame that goes bad in the journal.
  const bool has_members = std::ranges::any_of(written, [](const Flushed& file) { return file.packed.is_member(); });
  // A pack gets all its rows in one transaction, because a member of a known pack that has no row is removed (R243).
  std::map<std::uint64_t, Sequence> firsts;  // by pack
  for (const Flushed& file : written) firsts.try_emplace(file.packed.pack_id, file.record->sequence);
  const auto order = [&](const Flushed& file) {
    return file.packed.is_member() ? firsts[file.packed.pack_id] : file.record->sequence;
  };
  if (!std::ranges::is_sorted(written, {}, order)) std::ranges::stable_sort(written, {}, order);
  const auto splits_pack = [&](std::size_t at) {
    return at < written.size() && written[at].packed.is_member() &&
           written[at].packed.pack_id == written[at - 1].packed.pack_id;
  };
  while (!written.empty()) {
    std::size_t some = std::min(written.size(), kPage);
    while (splits_pack(some)) ++some;
    const bool durable = has_members && some == written.size();
    HOLDFAST_TRY(add_rows(written.first(some), durable ? Durability::durable : Durability::lazy));
    written = written.subspan(some);
  }
  return {};
}

// Files that no row knows of, though the journal has or had their records: left there they would be adopted, as new
// (R52).
Result<void> Flusher::remove_without_row(const std::vector<const JournalRecord*>& of) {
  std::vector<std::pair<RecordId, Sequence>> names;
  {
    const auto state = catalog_.lock_state();
    for (const JournalRecord* record : of) {
      if (record->place != Place::filed) names.emplace_back(record->id, record->sequence);
    }
  }
  for (const auto& [id, sequence] : names) {
    HOLDFAST_TRY(changes_.lot.remove(id, sequence));
  }
  return {};
}

// The same for the packs that this flush has just written.
Result<void> Flusher::remove_members_without_row(std::span<const Flushed> written) {
  std::set<PackKey> packs;
  for (const auto& [record, waiting, packed] : written) {
    if (!packed.is_member() || record->place == Place::filed) continue;
    packs.insert(pack_key(record->sequence, packed));
    HOLDFAST_TRY(storage_.fs.remove(short_record_path(storage_.packs.shortened(record->id), record->sequence)));
  }
  for (const PackKey& pack : packs) {
    changes_.lot.name_went(pack.directory);
    const auto known = catalog_.lock_index()->find_pack(pack);
    if (!known) return known.error();
    if (!*known) HOLDFAST_TRY(unless_missing(storage_.fs.remove(pack_path(pack))));
  }
  return {};
}

// Files first, straight under their final names: the journal holds the records until the files are known to be durable.
// Then the rows (R17). `full`, `unavailable`: what could be written has both file and row, the rest has neither.
Result<void> Flusher::put_into_files(const std::vector<JournalRecord*>& records) {
  std::vector<Flushed> written;
  const auto all_written = write_files(records, written);
  if (!all_written && all_written.error().kind == ErrorKind::io) return all_written;
  if (written.empty()) return all_written;
  auto added = sync_and_add_rows(written);
  if (!added && added.error().kind != ErrorKind::io) {
    std::vector<const JournalRecord*> rowless;
    for (const Flushed& file : written) {
      if (!file.packed.is_member()) rowless.push_back(file.record);
    }
    HOLDFAST_TRY(undone(remove_members_without_row(written)));
    HOLDFAST_TRY(undone(remove_without_row(rowless)));
  }
  HOLDFAST_TRY(added);
  return all_written;
}

Result<void> Flusher::empty_segment(JournalRecords::Segment& segment) {
  for (;;) {
    auto live = live_records(catalog_.lock_state(), segment);
    if (live.empty()) break;
    for (JournalRecord*& record : live) {
      const auto is_member = verify_member(*record);
      if (!is_member) return is_member.error();
      if (*is_member) record = nullptr;
    }
    // A rewrite applies settlements, so others may have left by now (R53).
    std::erase_if(live, [&](const JournalRecord* record) {
      const auto state = catalog_.lock_state();
      return record == nullptr || (record->place != Place::journal && !record->unproven);
    });
    HOLDFAST_TRY(flush(live));
    HOLDFAST_TRY(quarantine_.set_aside_rejected());
  }
  // What a flush of an earlier life began, until names have been compared.
  if (catalog_.reconciled()) return {};
  std::vector<const JournalRecord*> earlier;
  for (const JournalRecord& record : segment.records) {
    if (record.this_life) continue;
    HOLDFAST_TRY(pack_check_.ensure_checked(record.sequence));
    earlier.push_back(&record);
  }
  return remove_without_row(earlier);
}

Result<bool> Flusher::flush_lingering() {
  FlushBatch lingering;
  bool crowded = false, paused = false;
  {
    const auto state = catalog_.lock_state();
    crowded = storage_.journal->free_segments() == 0;
    paused = state->gauge.pressure().paused();
    lingering = lingering_records(state);
  }
  // Entries stay where they are while the upkeep lock is held: only upkeep drops segments.
  HOLDFAST_TRY(flush(lingering.records));
  if (crowded) HOLDFAST_TRY(free_a_segment());
  // Before a commit needs it, and would wait for it.
  if (!paused) {
    HOLDFAST_TRY(
        unless_full(catalog_.where_room_may_be(RoomFor::segments, [this] { return storage_.journal->make_ahead(); })));
    const auto state = catalog_.lock_state();
    state->journal_disk_bytes = storage_.journal->disk_bytes();
  }
  if (!paused && oldest_segment_is_spent(catalog_.lock_state())) HOLDFAST_TRY(retire_oldest());
  return lingering.more;
}

Result<void> Flusher::flush(const std::vector<JournalRecord*>& to_file) {
  if (to_file.empty()) return {};
  const bool packs = catalog_.lock_state()->custody.packing();
  std::uint64_t bytes = 0;
  for (const JournalRecord* record : to_file)
    bytes += packs && record->spot.size <= kLargestPackedFrame ? record->spot.size : allocated(record->spot.size);
  HOLDFAST_TRY(check_space_for_settlements(storage_.fs, bytes));
  return catalog_.where_room_may_be(RoomFor::files, [&] { return put_into_files(to_file); });
}

// Frees the oldest `count` segments for reuse (R30). Before that, their live records are in synced files with rows
// (R31), their identities are in the ledger (R32), and their settlements are counted, with the unlinks synced (R33).
// The index records all of this in one durable transaction (R34).
Result<void> Flusher::retire_oldest(std::size_t count) {
  // The active segment may be the oldest: then nothing is appended while it goes.
  std::optional<CommitLock> commit_lock;
  if (storage_.journal->in_use().size() == count) commit_lock = storage_.lock_commit();
  for (std::size_t i = 0; i < count; ++i) {
    JournalRecords::Segment& segment = catalog_.lock_state()->custody.records().segments().at(i);
    HOLDFAST_TRY(empty_segment(segment));
  }
  HOLDFAST_TRY(changes_.keeper.keep_segments(count, crew_));  // (R270)
  if (recovered_damage_.delivered > 0) HOLDFAST_TRY(changes_.keeper.raise_horizon());
  HOLDFAST_TRY(changes_.sync_files());
  IndexChange change;
  change.add = recovered_damage_;
  std::vector<std::uint64_t> delivered(count);
  for (std::size_t i = 0; i < count; ++i) {
    const auto state = catalog_.lock_state();
    const JournalRecords::Segment& segment = state->custody.records().segments().at(i);
    change.remember.reserve_more(segment.records.size());
    for (const JournalRecord& record : segment.records) {
      delivered[i] += record.place == Place::journal ? 1u : 0u;
      change.add.copies.taken += state->custody.copies_in(record);
      if (record.place == Place::journal) change.add.copies.delivered += state->custody.copies_in(record);
      for_each_target(state->custody.route(record.route), record.without,
                      [&](TargetNumber target) { ++change.add.without[target]; });
      change.remember.push_back(ledger_entry(record, state->custody.records().position_of(record.sequence)));
    }
    change.add.taken += segment.records.size();
    change.add.delivered += delivered[i];
    // The next one's base is above all that it held: that tells which it was when its headers are gone (R80).
    change.retired_base = segment.records.empty() ? segment.base : segment.records.back().sequence;
  }
  const auto in_memory = [&](const StateLock& state) {
    recovered_damage_ = {};
    for (const std::uint64_t from_segment : delivered) {
      if (state->unsettled_segments > 0) --state->unsettled_segments;
      state->custody.drop_oldest_segment(from_segment);
      storage_.journal->retire_oldest();
    }
  };
  auto retired = catalog_.apply(change, Durability::durable, in_memory);
  const bool lacks_space = !retired && retired.error().kind == ErrorKind::full;
  if (!lacks_space || catalog_.lock_state()->unsettled_segments == 0) return retired;
  // Otherwise each run would deliver the journal's records again. Forgetting them risks fewer duplicates (R253).
  change.remember = {};
  return catalog_.apply(change, Durability::durable, in_memory);
}

// One is kept free ahead of the intake.
Result<void> Flusher::free_a_segment() {
  while (storage_.journal->free_segments() == 0) HOLDFAST_TRY(retire_oldest());
  return {};
}

Result<void> Flusher::count_damage() {
  if (recovered_damage_ == Totals{}) return {};
  IndexChange change;
  change.add = recovered_damage_;
  HOLDFAST_TRY(catalog_.apply(change, Durability::durable));
  recovered_damage_ = {};
  return {};
}

}  // namespace holdfast
