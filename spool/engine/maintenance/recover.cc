// What an earlier life left: journal, quarantine, index (INVARIANTS.md, rules of recovery).

#include <fmt/format.h>

#include <algorithm>
#include <set>

#include "spool/engine/maintenance/rerouting.h"
#include "spool/engine/records/settle.h"
#include "spool/engine/maintenance/upkeep.h"
#include "spool/engine/state/lost_segments.h"
#include "spool/files/unread_file.h"
#include "spool/format/done_list.h"
#include "spool/journal/unread_starts.h"

namespace holdfast {
namespace {

// Records in damaged bytes of the journal.
struct Missing {
  Sequence after = 0;
  std::uint64_t records = 0;  // or, of what may never have been acknowledged, at most so many
  bool acknowledged = false;
};

// What the frames of the journal tell, while they are read.
struct Found {
  std::vector<TargetSettlement> done;
  Sequence last_put = 0;
  std::vector<Missing> missing;
  Totals damage;  // how many of the missing were taken, delivered and lost
};

// Kept, counted, and said (R40).
Result<void> recover_damage(Storage& storage, Catalog& catalog, const JournalDamage& damage, Found& found) {
  if (damage.bytes.empty()) {
    found.missing.push_back({found.last_put, damage.puts_missing, damage.acknowledged});
    storage.life.notice(
        fmt::format("{} acknowledged records are missing between segments of the journal", damage.puts_missing));
    return {};
  }
  const Sequence base = catalog.lock_state()->custody.records().segments().back().base;
  found.missing.push_back({std::max(found.last_put, base), damage.puts_missing, damage.acknowledged});
  const auto name = storage.files.write_damaged(damage.bytes);
  if (!name && name.error().kind != ErrorKind::full) return name.error();
  const std::string where = name ? "saved in " + *name : "not saved (disk full)";
  if (damage.acknowledged) {
    storage.life.notice(fmt::format("{} acknowledged records were in {} corrupt bytes of the journal, {}",
                                    damage.puts_missing, damage.bytes.size(), where));
  } else {
    storage.life.notice(
        fmt::format("the last commit before the stop is corrupt: {} bytes, {}; it may never have been acknowledged",
                    damage.bytes.size(), where));
  }
  return {};
}

void recover_memo(const Storage& storage, Catalog& catalog, const FrameHeader& header, ByteView bytes) {
  const SecretKey* key = storage.keyring.data_key(header.data_key_id);
  if (key == nullptr) return;
  const auto body = open_frame(header, bytes, *key, storage.keyring.namer());
  if (!body || body->size() < sizeof(Memo::version)) return;
  Memo memo{load_le<std::uint64_t>(body->data()), Bytes(body->begin() + sizeof(Memo::version), body->end())};
  const auto state = catalog.lock_state();
  if (memo.version > state->memo.version) state->memo = std::move(memo);
}

Result<void> recover_frame(Storage& storage, Catalog& catalog, const FrameHeader& header, ByteView bytes,
                           FrameSpot spot, Found& found) {
  if (header.kind == FrameKind::done) {
    const auto list = read_body(header, bytes, storage.keyring.namer());
    if (!list || !read_done_list(*list, found.done)) ++catalog.lock_state()->bad_done_frames;  // (R27)
    return {};
  }
  if (header.kind == FrameKind::note) recover_memo(storage, catalog, header, bytes);
  if (header.kind != FrameKind::put) return {};
  // Sequences only go up; a frame out of line was not put there by us.
  if (header.sequence <= found.last_put)
    return recover_damage(storage, catalog, {Bytes(bytes.begin(), bytes.end()), true, 1}, found);
  found.last_put = header.sequence;
  LedgerEntry identity{header.id, {}, false, header.content};
  storage.places.note(bytes, identity);
  NewJournalRecord record = journal_record(header, spot, identity);
  const auto state = catalog.lock_state();
  record.waiting = all_bits(state->custody.route(record.route));
  state->custody.records().add(record);
  return {};
}

// The floor is above all that was ever given; a manifest that came from a backup is the exception (R48). Then this life
// begins with a directory of its own.
Result<void> start_above(Storage& storage, Catalog& catalog, ManifestStore& manifest, Sequence in_journal) {
  const auto in_index = catalog.lock_index()->highest_sequence();
  if (!in_index) return in_index.error();
  const auto directories = storage.files.directories();
  if (!directories) return directories.error();
  const Sequence found =
      std::max({in_journal, *in_index, directories->empty() ? 0 : directories->back() + kDirectorySequences - 1});
  if (found < storage.first_sequence()) return {};
  storage.start_at(first_in_directory(found) + kDirectorySequences);
  Manifest next = manifest.current();
  next.sequence_floor = storage.first_sequence() + kFloorStep;
  return with_the_reserve(storage.fs, [&] { return manifest.save(next); });
}

Result<JournalRecovery> recover_journal(Storage& storage, Catalog& catalog, ManifestStore& manifest, Sequence highest,
                                        const InventoryStore& inventory, Found& found) {
  JournalVisitor visitor;
  visitor.segment_begins = [&](std::uint64_t base) -> Result<void> {
    catalog.lock_state()->custody.records().begin_segment(base);
    highest = std::max(highest, base);
    return {};
  };
  visitor.frame = [&](const FrameHeader& header, ByteView bytes, FrameSpot spot) -> Result<void> {
    highest = std::max(highest, header.sequence);
    return recover_frame(storage, catalog, header, bytes, spot, found);
  };
  visitor.damage = [&](const JournalDamage& damage) { return recover_damage(storage, catalog, damage, found); };
  const std::uint64_t retired_base = catalog.lock_index()->retired_base();
  auto recovery = storage.journal->recover(retired_base, visitor, inventory.retired_base());  // R245
  if (!recovery) return recovery.error();
  HOLDFAST_TRY(start_above(storage, catalog, manifest, std::max({highest, retired_base, inventory.retired_base()})));
  return recovery;
}

// A put in the journal outranks a file of the same sequence: the file is written again before the segment is reused
// (R42). Who waits for it, the row knows better.
Result<void> match_journal_with_index(Catalog& catalog) {
  const auto index = catalog.lock_index();
  const auto state = catalog.lock_state();
  if (state->custody.records().segments().empty()) return {};
  Sequence after = state->custody.records().segments().front().base - 1;
  for (;;) {
    auto rows = index->list(after, kPage);
    if (!rows) return rows.error();
    for (const IndexedRecord& row : *rows) {
      after = row.sequence;
      JournalRecord* record = state->custody.records().find(row.sequence);
      if (record == nullptr) continue;
      record->place = Place::filed;
      record->unproven = true;
    }
    if (rows->size() < kPage) break;
  }
  for (auto& segment : state->custody.records().segments()) {
    for (JournalRecord& record : segment.records) {
      if (record.place != Place::journal) continue;
      auto left = index->is_tombstone(record.sequence);
      if (!left) return left.error();
      if (*left) record.place = Place::left;
    }
  }
  return {};
}

// By which route it went is not known any more: every required target of any has to have said it.
bool is_delivered(const Manifest& manifest, const std::set<TargetNumber>& to) {
  return std::ranges::all_of(manifest.routes, [&](const Route& route) {
    return std::ranges::all_of(route, [&](const RouteTarget& end) { return !end.required || to.contains(end.target); });
  });
}

enum class Whereabouts : std::uint8_t { unknown, filed, left, delivered };

// What was in damaged bytes of the journal may be in a file as well, or have left: the index knows. Or it was delivered
// from the journal: `done` frames say so. (What is too large for the journal was never there.)
Result<Whereabouts> look_for(Storage& storage, Catalog& catalog, Sequence sequence,
                             const std::set<TargetNumber>& delivered_to) {
  const auto row = catalog.lock_index()->find(sequence);
  if (!row) return row.error();
  if (*row) return (*row)->size <= storage.journal->largest_frame() ? Whereabouts::filed : Whereabouts::unknown;
  const auto left = catalog.lock_index()->is_tombstone(sequence);
  if (!left) return left.error();
  if (*left) return Whereabouts::left;
  const bool delivered = !delivered_to.empty() && is_delivered(catalog.lock_state()->manifest, delivered_to);
  return delivered ? Whereabouts::delivered : Whereabouts::unknown;
}

// Only what is nowhere else is lost (R66).
Result<void> look_for_missing(Storage& storage, Catalog& catalog, Found& found) {
  constexpr std::uint64_t kOthers = 64;  // sequences between them that went elsewhere, or to nobody
  if (found.missing.empty()) return {};
  std::map<Sequence, std::set<TargetNumber>> delivered_to;
  for (const TargetSettlement& word : found.done)
    if (!word.without) delivered_to[word.sequence].insert(word.target);
  Totals& damage = found.damage;
  std::set<Sequence> counted;
  // The last hole first: what lies behind it is not what is missing in those before.
  for (auto hole = found.missing.rbegin(); hole != found.missing.rend(); ++hole) {
    const auto& [after, records, acknowledged] = *hole;
    std::uint64_t known = 0, looked_at = 0;
    for (Sequence sequence = after + 1; known < records && looked_at < records + kOthers; ++sequence) {
      if (catalog.lock_state()->custody.records().find(sequence) != nullptr || counted.contains(sequence)) continue;
      ++looked_at;
      const auto where = look_for(storage, catalog, sequence, delivered_to[sequence]);
      if (!where) return where.error();
      // What left may have been no record of the journal's: no proof that there was one.
      if (*where == Whereabouts::unknown || (*where == Whereabouts::left && !acknowledged)) continue;
      ++known;
      counted.insert(sequence);
      damage.delivered += *where == Whereabouts::delivered ? 1u : 0u;
    }
    damage.taken += acknowledged ? records : known;
    damage.lost += acknowledged ? records - known : 0;
  }
  if (damage.delivered > 0)
    storage.life.notice(fmt::format(
        "{} delivered records were in corrupt bytes of the journal; if resent, they will be delivered again",
        damage.delivered));
  if (damage.lost > 0)
    storage.life.notice(fmt::format("LOST: {} acknowledged records were in corrupt bytes of the journal", damage.lost));
  return {};
}

// What a record in a file went without may have become required: its row has the route of now (R77).
Result<bool> still_holds(const IndexLock& index, const StateLock& state, const TargetSettlement& settlement) {
  if (!settlement.without) return true;
  const auto row = index->find(settlement.sequence);
  if (!row) return row.error();
  return *row && is_optional(state->custody.route((*row)->route), settlement.target);
}

// Of a record in a file the index may not have heard: it was settled in the journal while its row was being written
// (R60). Nor of one whose put is no longer there.
Result<void> settle_recovered(Catalog& catalog, const std::vector<TargetSettlement>& done) {
  const auto index = catalog.lock_index();
  const auto state = catalog.lock_state();
  for (const TargetSettlement& settlement : done) {
    JournalRecord* record = state->custody.records().find(settlement.sequence);
    if (record == nullptr || record->place == Place::filed) {
      const auto holds = still_holds(index, state, settlement);
      if (!holds) return holds.error();
      if (*holds) state->unwritten.add_filed(settlement);
    } else if (record->place == Place::journal) {
      // What it goes without may have come after all: whichever is said first.
      const TargetBits bit = bit_of(state->custody.route(record->route), settlement.target);
      record->without = settlement.without ? record->without | (record->waiting & bit) : record->without & ~bit;
      record->waiting &= ~bit;
    }
  }
  return {};
}

// What the required targets have, and an optional one has not, had waited for it (R68).
void look_at_released(Catalog& catalog) {
  const auto state = catalog.lock_state();
  for (auto& segment : state->custody.records().segments()) {
    for (JournalRecord& record : segment.records) {
      if (!state->custody.in_custody(record) || !state->custody.released(record)) continue;
      wait_or_let_go(state, record.sequence, record.spot.size, state->custody.waiting_targets(record), true);
    }
  }
}

// Rows without a file in quarantine, and files without a row: both are put right, and counted.
Result<void> match_quarantine(Storage& storage, Catalog& catalog) {
  std::map<Sequence, RecordId> names;
  std::uint64_t ignored = 0;
  HOLDFAST_TRY(storage.files.list_quarantine([&](const QuarantineName& name) { names.emplace(name.sequence, name.id); },
                                             ignored));
  catalog.lock_state()->ignored_names += ignored;
  IndexChange change;
  HOLDFAST_TRY(catalog.each_listed(&Index::list_quarantine, 0, UINT64_MAX, [&](const QuarantinedRecord& row) {
    if (names.erase(row.sequence) != 0) return;
    change.quarantine_dropped.emplace_back(row.id, row.sequence);
    ++change.add.lost;
    storage.life.notice(fmt::format("LOST: the file of quarantined record {} is missing", row.id.short_hex()));
  }));
  for (const auto& [sequence, id] : names) {
    auto held = catalog.lock_index()->find(sequence);
    if (!held) return held.error();
    auto dropped = catalog.lock_index()->is_removed(sequence);
    if (!dropped) return dropped.error();
    const JournalRecord* record = catalog.lock_state()->custody.records().find(sequence);
    if (*held || *dropped || (record != nullptr && record->place == Place::journal)) {
      // Dropped or requeued, and only the unlink was missing; or a setting aside that did not come to its end: then the
      // record is where it was, and what is here may not even be on the medium.
      const bool moved = *held && !(*held)->packed.is_member();
      auto undone = moved ? take_back(storage.fs, id, sequence) : storage.files.remove_quarantined(id, sequence);
      if (undone && !moved) undone = storage.files.sync_quarantine();
      if (!undone && undone.error().kind != ErrorKind::out_of_reach) return undone;
      continue;
    }
    auto found = describe_quarantined(storage, id, sequence, change.remember);
    if (!found) return found.error();
    change.set_aside.push_back(*found);
    ++change.add.taken;
  }
  if (change.set_aside.empty() && change.quarantine_dropped.empty()) return {};
  return unless_full(catalog.apply(change, Durability::durable));
}

Result<void> note_found_outside_record_files(Catalog& catalog, const UpkeepLock& upkeep) {
  InventoryStore& inventory = upkeep->changes.inventory;
  const Manifest& manifest = upkeep->manifest.current();
  if (!inventory.is_comparing()) return {};
  HOLDFAST_TRY(catalog.each_listed(&Index::list_quarantine, 0, UINT64_MAX,
                                   [&](const QuarantinedRecord& row) { inventory.note_found(row.sequence); }));
  const auto state = catalog.lock_state();
  for (const auto& segment : state->custody.records().segments()) {
    for (const JournalRecord& record : segment.records) {
      if (!state->custody.in_custody(record)) continue;
      inventory.note_found_in_journal(record.sequence, state->custody.route(record.route));
      // The inventory may be from after a retarget, which the journal does not know.
      const RouteNumber now = current_route(manifest, upkeep->reroutes.all(), record.sequence, record.route);
      if (now != record.route) inventory.note_found_in_journal(record.sequence, route_of(manifest, now));
    }
  }
  return {};
}

// Where nothing tells how many records were lost, one stands for all of them: it is an alarm. How many of them files
// and quarantine have, the account tells (I3).
void count_untold(Catalog& catalog, Totals& damage) {
  const auto index = catalog.lock_index();
  const auto state = catalog.lock_state();
  const Totals& totals = index->totals();
  const JournalCustody::Counts& journal = state->custody.counts();
  ++damage.lost;
  const std::uint64_t taken = totals.taken + journal.taken + damage.taken;
  const std::uint64_t known = totals.delivered + totals.expired + totals.discarded + totals.lost + journal.delivered +
                              damage.delivered + damage.lost + index->records() + journal.live + index->quarantined();
  damage.taken += known > taken ? known - taken : 0;
}

// A missing segment is counted in the transaction that deletes its note, and so only once (R257).
Result<void> count_unknown_losses(Storage& storage, Catalog& catalog, const JournalRecovery& recovery,
                                  std::uint64_t erased_base, Totals& damage) {
  const auto missing = find_missing_segments(catalog, *storage.journal, erased_base);
  if (!missing) return missing.error();
  IndexChange change = note_of_segments(*storage.journal);
  change.lost_segments = missing->bases;
  if (recovery.untold) {
    count_untold(catalog, damage);
    storage.life.notice(
        "LOST: an unknown number of acknowledged records were in unreadable journal blocks (counted as 1)");
  } else if (missing->are_uncounted) {
    Totals all = damage;
    count_untold(catalog, all);
    change.add.taken = all.taken - damage.taken;
    change.add.lost = 1;
    storage.life.notice(
        "LOST: an unknown number of acknowledged records were in journal segments that are missing or empty (counted "
        "as 1); check the disk, and look for them in lost+found");
  }
  if (missing->bases.empty()) return {};
  const auto applied = catalog.apply(change, Durability::durable);
  if (applied) return {};
  damage.taken += change.add.taken;
  damage.lost += change.add.lost;
  return unless_full(applied);
}

// Counted, and out of the ring: what cannot be read is not written over, and may be saved by who knows how (R81).
Result<void> give_up_unread(Storage& storage, Flusher& flusher) {
  if (storage.journal->in_use().empty()) HOLDFAST_TRY(flusher.count_damage());
  return storage.journal->give_up_unread([&](const std::string& path) -> Result<void> {
    const auto kept = storage.files.move_damaged(path);
    if (!kept) return kept.error();
    storage.life.notice(fmt::format("much of {} is unreadable; it was moved to {}; check the disk", path, *kept));
    return {};
  });
}

// Otherwise the next start would take the jump for a loss (R255).
Result<void> retire_after_jump(Storage& storage, Flusher& flusher) {
  storage.life.notice(
      "without the index, gaps between journal segments cannot be checked; if the disk is damaged, compare the "
      "destination with the sources");
  const bool is_view = !storage.options.removes_dead_names;  // it has no next start, and little space
  if (is_view) return {};
  return unless_full(flusher.retire_oldest(storage.journal->in_use().size()));
}

}  // namespace

Result<void> recover(Storage& storage, Catalog& catalog, const UpkeepLock& upkeep, std::uint64_t unread) {
  Found found;
  const Memo indexed = catalog.lock_index()->memo();
  catalog.lock_state()->memo = indexed;
  HOLDFAST_TRY(upkeep->reroutes.load());
  InventoryStore& inventory = upkeep->changes.inventory;
  HOLDFAST_TRY(inventory.load());
  if (catalog.lock_index()->rebuilt() || inventory.is_comparing()) catalog.note_lost_index();
  const auto recovery =
      recover_journal(storage, catalog, upkeep->manifest, upkeep->reroutes.highest_sequence(), inventory, found);
  if (!recovery && recovery.error().kind == ErrorKind::corrupt) {
    HOLDFAST_TRY(add_unread_start(storage.fs, unread));
    return Error{ErrorKind::io, recovery.error().text};
  }
  if (!recovery) return recovery.error();
  HOLDFAST_TRY(match_journal_with_index(catalog));
  HOLDFAST_TRY(upkeep->reconciler.begin_reconcile());
  HOLDFAST_TRY(look_for_missing(storage, catalog, found));
  HOLDFAST_TRY(settle_recovered(catalog, found.done));
  HOLDFAST_TRY(match_quarantine(storage, catalog));
  catalog.lock_state()->custody.count_recovered();
  HOLDFAST_TRY(count_unknown_losses(storage, catalog, *recovery, inventory.retired_base(), found.damage));
  HOLDFAST_TRY(note_found_outside_record_files(catalog, upkeep));
  look_at_released(catalog);
  for (std::size_t i = 0; i < upkeep->manifest.current().targets.size(); ++i) {
    const auto target = static_cast<TargetNumber>(i + 1);
    const auto index = catalog.lock_index();
    const auto state = catalog.lock_state();
    state->custody.target(target).without_before = left_without(index, state, target);
  }

  // What was damaged is counted once, by giving its segment back; what cannot be read past the cache is written again
  // before it is believed (R37). A full disk puts both off, and stops nothing.
  upkeep->flusher.set_damage(found.damage);
  HOLDFAST_TRY(update_pressure(storage, catalog, upkeep));
  HOLDFAST_TRY(unless_full(restore_reroutes(catalog, upkeep)));
  if (recovery->count_jumps) HOLDFAST_TRY(retire_after_jump(storage, upkeep->flusher));
  const bool doubtful = !recovery->from_medium || recovery->unread || !(found.damage == Totals{});
  while (doubtful && !storage.journal->in_use().empty()) {
    auto retired = upkeep->flusher.retire_oldest();
    if (!retired && retired.error().kind == ErrorKind::full) break;
    HOLDFAST_TRY(retired);
  }
  if (recovery->unread) HOLDFAST_TRY(unless_full(give_up_unread(storage, upkeep->flusher)));
  if (!recovery->unread && unread > 0) HOLDFAST_TRY(forget_unread_starts(storage.fs));
  catalog.lock_state()->journal_disk_bytes = storage.journal->disk_bytes();
  return {};
}

}  // namespace holdfast
