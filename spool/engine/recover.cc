// What an earlier life left: manifest, journal, quarantine, index (INVARIANTS.md, rules of recovery).

#include <fmt/format.h>

#include <algorithm>
#include <set>

#include "spool/engine/parts.h"
#include "spool/files/older_files.h"
#include "spool/files/unread_file.h"
#include "spool/format/done_list.h"
#include "spool/fs/reserve.h"
#include "spool/journal/unread_starts.h"

namespace holdfast {
namespace {

constexpr std::uint32_t kSegments = 4;
constexpr std::uint32_t kNotForOthers = 0077;

std::array<std::uint8_t, 16> random_uuid() {
  const SecretKey random = SecretKey::random();
  std::array<std::uint8_t, 16> uuid{};
  std::copy_n(random.bytes().begin(), uuid.size(), uuid.begin());
  return uuid;
}

Result<void> check_directory(FileSystem& fs) {
  auto root = fs.inspect("");
  if (!root) return root.error();
  if (!root->ours)
    return Error{ErrorKind::invalid, "the spool directory belongs to another user than this process runs as"};
  if ((root->mode & kNotForOthers) != 0) {
    return Error{
        ErrorKind::invalid,
        fmt::format("the spool directory has mode {:04o}; others may reach it, and it must be 0700", root->mode)};
  }
  return {};
}

// A spool without a manifest is new only when nothing else is in it: keys are never made again while records exist
// (R3).
Result<Manifest> first_manifest(Spool::Parts& parts) {
  for (const char* used : {"journal", "records", "quarantine", "index.sqlite3"}) {
    auto there = parts.fs.inspect(used);
    if (there)
      return Error{
          ErrorKind::invalid,
          fmt::format("both copies of the manifest are gone, and {} is there: nothing can be opened without them",
                      used)};
    if (there.error().kind != ErrorKind::not_found) return there.error();
  }
  Manifest first;
  first.uuid = random_uuid();
  first.site = parts.options.site;
  first.sequence_floor = 1;
  parts.keyring = Keyring::make(first, parts.recipient);
  return first;
}

// Its syncs: those that cannot be believed (R22), and those that stand for the sync of each file (R21).
Result<void> trust_file_system(Spool::Parts& parts) {
  auto now = parts.fs.space();
  if (!now) return now.error();
  parts.unsafe_fs = !now->safe;
  if (parts.unsafe_fs && !parts.options.allow_unsafe_fs) {
    return Error{
        ErrorKind::invalid,
        fmt::format("the spool directory is on {}, whose syncs cannot be believed (allow_unsafe_fs)", now->type)};
  }
  parts.whole_sync = parts.options.sync == SyncMode::automatic && now->syncs_whole;
  return {};
}

Result<void> take_lock(Spool::Parts& parts) {
  auto locked = parts.fs.lock("LOCK");
  if (!locked && locked.error().kind == ErrorKind::unavailable) {
    return Error{ErrorKind::unavailable, "another process holds this spool (LOCK)"};
  }
  if (!locked) return locked.error();
  parts.lock_file = std::move(*locked);
  return {};
}

// The one that is there, or the first; with it the keys.
Result<Manifest> known_manifest(Spool::Parts& parts) {
  auto loaded = load_manifest(parts.fs);
  if (!loaded && loaded.error().kind == ErrorKind::not_found) return first_manifest(parts);
  if (!loaded) return loaded.error();
  parts.manifest_generation = loaded->generation;
  auto opened = Keyring::open(loaded->manifest, parts.recipient);
  if (!opened) return opened.error();
  parts.keyring = std::move(*opened);
  if (!manifest_is_signed(loaded->manifest, parts.keyring->namer())) {
    return Error{ErrorKind::invalid, "the manifest was altered by someone without the key"};
  }
  if (loaded->one_was_bad)
    parts.life.notice("one copy of the manifest was missing or damaged; it has been written again from the other");
  return std::move(loaded->manifest);
}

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
};

// Kept, counted, and said (R40).
Result<void> recover_damage(Spool::Parts& parts, const JournalDamage& damage, Found& found) {
  if (damage.bytes.empty()) {
    found.missing.push_back({found.last_put, damage.puts_missing, damage.acknowledged});
    parts.life.notice(
        fmt::format("{} acknowledged records are missing between segments of the journal", damage.puts_missing));
    return {};
  }
  const Sequence base = parts.custody.records().segments().back().base;
  found.missing.push_back({std::max(found.last_put, base), damage.puts_missing, damage.acknowledged});
  const auto name = parts.files->write_damaged(damage.bytes);
  if (!name && name.error().kind != ErrorKind::full) return name.error();
  const std::string where = name ? *name : "nowhere, for want of room";
  if (damage.acknowledged) {
    parts.life.notice(fmt::format("{} acknowledged records were in {} damaged bytes of the journal, kept in {}",
                                  damage.puts_missing, damage.bytes.size(), where));
  } else {
    parts.life.notice(fmt::format(
        "the last commit before the stop is damaged: {} bytes, kept in {}; it may never have been acknowledged",
        damage.bytes.size(), where));
  }
  return {};
}

Result<void> recover_frame(Spool::Parts& parts, const FrameHeader& header, ByteView bytes, FrameSpot spot,
                           Found& found) {
  if (header.kind == FrameKind::done) {
    const auto list = read_body(header, bytes, parts.keyring->namer());
    if (!list || !read_done_list(*list, found.done)) ++parts.bad_done_frames;  // (R27)
    return {};
  }
  if (header.kind != FrameKind::put) return {};
  // Sequences only go up; a frame out of line was not put there by us.
  if (header.sequence <= found.last_put)
    return recover_damage(parts, {Bytes(bytes.begin(), bytes.end()), true, 1}, found);
  found.last_put = header.sequence;
  LedgerEntry identity{header.id, {}, false, header.content};
  parts.places->note(bytes, identity);
  JournalRecord record = journal_record(header, spot, identity);
  record.waiting = all_bits(parts.custody.route(record.route));
  parts.custody.records().add(std::move(record));
  return {};
}

// A full disk must not keep the box from draining: this is what the reserve is for.
template <typename Work>
Result<void> with_the_reserve(FileSystem& fs, Work work) {
  const Result<void> done = work();
  if (done || done.error().kind != ErrorKind::full || !fs.remove(kReservePath)) return done;
  return work();
}

// The floor is above all that was ever given; a manifest that came from a backup is the exception (R48). Then this life
// begins with a directory of its own.
Result<void> start_above(Spool::Parts& parts, Sequence in_journal) {
  const auto in_index = parts.index->highest_sequence();
  if (!in_index) return in_index.error();
  std::uint64_t ignored = 0;
  const auto directories = parts.files->directories(ignored);
  if (!directories) return directories.error();
  const Sequence found =
      std::max({in_journal, *in_index, directories->empty() ? 0 : directories->back() + kDirectorySequences - 1});
  if (found < parts.first_sequence) return {};
  parts.first_sequence = first_in_directory(found) + kDirectorySequences;
  parts.next_sequence = parts.first_sequence;
  Manifest next = parts.manifest;
  next.sequence_floor = parts.first_sequence + kFloorStep;
  return with_the_reserve(parts.fs, [&] { return parts.save(next); });
}

Result<JournalRecovery> recover_journal(Spool::Parts& parts, Found& found) {
  Sequence highest = 0;
  JournalVisitor visitor;
  visitor.segment_begins = [&](std::uint64_t base) -> Result<void> {
    parts.custody.records().begin_segment(base);
    highest = std::max(highest, base);
    return {};
  };
  visitor.frame = [&](const FrameHeader& header, ByteView bytes, FrameSpot spot) -> Result<void> {
    highest = std::max(highest, header.sequence);
    return recover_frame(parts, header, bytes, spot, found);
  };
  visitor.damage = [&](const JournalDamage& damage) { return recover_damage(parts, damage, found); };
  auto recovery = parts.journal->recover(parts.index->retired_base(), visitor);
  if (!recovery) return recovery.error();
  const auto raised = start_above(parts, std::max(highest, parts.index->retired_base()));
  if (!raised) return raised.error();
  return recovery;
}

// A put in the journal outranks a file of the same sequence: the file is written again before the segment is reused
// (R42). Who waits for it, the row knows better.
Result<void> match_journal_with_index(Spool::Parts& parts) {
  if (parts.custody.records().segments().empty()) return {};
  Sequence after = parts.custody.records().segments().front().base - 1;
  for (;;) {
    auto rows = parts.index->list(after, kPage);
    if (!rows) return rows.error();
    for (const IndexedRecord& row : *rows) {
      after = row.sequence;
      JournalRecord* record = parts.custody.records().find(row.sequence);
      if (record == nullptr) continue;
      record->place = Place::filed;
      record->unproven = true;
    }
    if (rows->size() < kPage) break;
  }
  for (auto& segment : parts.custody.records().segments()) {
    for (JournalRecord& record : segment.records) {
      if (record.place != Place::journal) continue;
      auto left = parts.index->is_tombstone(record.sequence);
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
Result<Whereabouts> look_for(Spool::Parts& parts, Sequence sequence, const std::set<TargetNumber>& delivered_to) {
  const auto row = parts.index->find(sequence);
  if (!row) return row.error();
  if (*row) return (*row)->size <= parts.journal->largest_frame() ? Whereabouts::filed : Whereabouts::unknown;
  const auto left = parts.index->is_tombstone(sequence);
  if (!left) return left.error();
  if (*left) return Whereabouts::left;
  const bool delivered = !delivered_to.empty() && is_delivered(parts.manifest, delivered_to);
  return delivered ? Whereabouts::delivered : Whereabouts::unknown;
}

// Only what is nowhere else is lost (R66).
Result<void> look_for_missing(Spool::Parts& parts, const Found& found) {
  constexpr std::uint64_t kOthers = 64;  // sequences between them that went elsewhere, or to nobody
  if (found.missing.empty()) return {};
  std::map<Sequence, std::set<TargetNumber>> delivered_to;
  for (const TargetSettlement& word : found.done)
    if (!word.without) delivered_to[word.sequence].insert(word.target);
  Totals& damage = parts.recovered_damage;
  std::set<Sequence> counted;
  // The last hole first: what lies behind it is not what is missing in those before.
  for (auto hole = found.missing.rbegin(); hole != found.missing.rend(); ++hole) {
    const auto& [after, records, acknowledged] = *hole;
    std::uint64_t known = 0, looked_at = 0;
    for (Sequence sequence = after + 1; known < records && looked_at < records + kOthers; ++sequence) {
      if (parts.custody.records().find(sequence) != nullptr || counted.contains(sequence)) continue;
      ++looked_at;
      const auto where = look_for(parts, sequence, delivered_to[sequence]);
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
    parts.life.notice(fmt::format(
        "{} delivered records were in damaged bytes of the journal: one that its source sends again is taken for new",
        damage.delivered));
  if (damage.lost > 0)
    parts.life.notice(fmt::format("LOST: {} acknowledged records were in damaged bytes of the journal", damage.lost));
  return {};
}

// What a record in a file went without may have become required: its row has the route of now (R77).
Result<bool> still_holds(Spool::Parts& parts, const TargetSettlement& settlement) {
  if (!settlement.without) return true;
  const auto row = parts.index->find(settlement.sequence);
  if (!row) return row.error();
  return *row && is_optional(parts.custody.route((*row)->route), settlement.target);
}

// Of a record in a file the index may not have heard: it was settled in the journal while its row was being written
// (R60). Nor of one whose put is no longer there.
Result<void> settle_recovered(Spool::Parts& parts, const std::vector<TargetSettlement>& done) {
  for (const TargetSettlement& settlement : done) {
    JournalRecord* record = parts.custody.records().find(settlement.sequence);
    if (record == nullptr || record->place == Place::filed) {
      const auto holds = still_holds(parts, settlement);
      if (!holds) return holds.error();
      if (*holds) parts.unwritten.add_filed(settlement);
    } else if (record->place == Place::journal) {
      // What it goes without may have come after all: whichever is said first.
      const TargetBits bit = bit_of(parts.custody.route(record->route), settlement.target);
      record->without = settlement.without ? record->without | (record->waiting & bit) : record->without & ~bit;
      record->waiting &= ~bit;
    }
  }
  return {};
}

// What the required targets have, and an optional one has not, had waited for it (R68).
void look_at_released(Spool::Parts& parts) {
  const std::lock_guard lock(parts.state_mutex);
  for (auto& segment : parts.custody.records().segments()) {
    for (JournalRecord& record : segment.records) {
      if (!parts.custody.in_custody(record) || !parts.custody.released(record)) continue;
      parts.wait_or_let_go(record.sequence, record.spot.size, parts.custody.waiting_targets(record), true);
    }
  }
}

// Rows without a file in quarantine, and files without a row: both are put right, and counted.
Result<void> match_quarantine(Spool::Parts& parts) {
  std::map<Sequence, RecordId> names;
  HOLDFAST_TRY(parts.files->list_quarantine([&](const QuarantineName& name) { names.emplace(name.sequence, name.id); },
                                            parts.ignored_names));
  IndexChange change;
  for (Sequence after = 0;;) {
    auto rows = parts.index->list_quarantine(after, kPage);
    if (!rows) return rows.error();
    for (const QuarantinedRecord& row : *rows) {
      after = row.sequence;
      if (names.erase(row.sequence) != 0) continue;
      change.quarantine_dropped.emplace_back(row.id, row.sequence);
      ++change.add.lost;
      parts.life.notice(
          fmt::format("LOST: record {} is no longer in quarantine, and nothing says why", row.id.short_hex()));
    }
    if (rows->size() < kPage) break;
  }
  for (const auto& [sequence, id] : names) {
    auto held = parts.index->find(sequence);
    if (!held) return held.error();
    auto dropped = parts.index->is_tombstone(sequence);
    if (!dropped) return dropped.error();
    const JournalRecord* record = parts.custody.records().find(sequence);
    if (*held || *dropped || (record != nullptr && record->place == Place::journal)) {
      // Dropped or requeued, and only the unlink was missing; or a setting aside that did not come to its end: then the
      // record is where it was, and what is here may not even be on the medium.
      const auto undone = *held ? take_back(parts.fs, id, sequence) : parts.files->remove_quarantined(id, sequence);
      if (!undone && undone.error().kind != ErrorKind::out_of_reach) return undone;
      continue;
    }
    LedgerEntry identity{id, {}, false, {}};
    auto found = parts.describe_quarantined(id, sequence, identity);
    if (!found) return found.error();
    change.set_aside.push_back(*found);
    change.remember.push_back(identity);
    ++change.add.taken;
  }
  if (change.set_aside.empty() && change.quarantine_dropped.empty()) return {};
  return unless_full(parts.apply(change, Durability::durable));
}

// Where nothing tells how many records were lost, one stands for all of them: it is an alarm. How many of them files
// and quarantine have, the account tells (I3).
void count_untold(Spool::Parts& parts) {
  const Totals& totals = parts.index->totals();
  const JournalCustody::Counts& journal = parts.custody.counts();
  Totals& damage = parts.recovered_damage;
  ++damage.lost;
  const std::uint64_t taken = totals.taken + journal.taken + damage.taken;
  const std::uint64_t known = totals.delivered + totals.expired + totals.discarded + totals.lost + journal.delivered +
                              damage.delivered + damage.lost + parts.index->records() + journal.live +
                              parts.index->quarantined();
  damage.taken += known > taken ? known - taken : 0;
  parts.life.notice(
      "LOST: acknowledged records were where the journal cannot be read; nothing tells how many (1 counted)");
}

// Counted, and out of the ring: what cannot be read is not written over, and may be saved by who knows how (R81).
Result<void> give_up_unread(Spool::Parts& parts) {
  if (parts.journal->in_use().empty() && !(parts.recovered_damage == Totals{})) {
    IndexChange change;
    change.add = parts.recovered_damage;
    HOLDFAST_TRY(parts.apply(change, Durability::durable));
    parts.recovered_damage = {};
  }
  return parts.journal->give_up_unread([&](const std::string& path) -> Result<void> {
    const auto kept = parts.files->move_damaged(path);
    if (!kept) return kept.error();
    parts.life.notice(fmt::format("the medium does not give back much of {}; it is kept as {}", path, *kept));
    return {};
  });
}

}  // namespace

Result<void> Spool::Parts::take_manifest() {
  life_began = clock.monotonic();
  HOLDFAST_TRY(check_directory(fs));
  HOLDFAST_TRY(trust_file_system(*this));
  HOLDFAST_TRY(take_lock(*this));
  auto known = known_manifest(*this);
  if (!known) return known.error();
  Manifest next = std::move(*known);
  // A life that was cut may have sealed this much without writing it down.
  next.data_key_bytes += options.data_key_bytes / kDataKeySteps;
  if (next.data_key_bytes >= options.data_key_bytes) keyring->add_data_key(next, recipient);
  ++next.boot;
  // Durable before the first sequence is given (R5).
  first_sequence = next.sequence_floor;
  next.sequence_floor += kFloorStep;
  HOLDFAST_TRY(with_the_reserve(fs, [&] { return save(next); }));
  keyring->use_current(manifest);
  boot = manifest.boot;
  site = manifest.site;
  sealer.emplace(*keyring, clock, boot);
  places.emplace(*keyring, site);
  site_changed = manifest.site != options.site;
  next_sequence = first_sequence;
  return {};
}

Result<void> Spool::Parts::recover() {
  files = std::make_unique<RecordFiles>(fs, keyring->namer());
  direct.emplace(*files, whole_sync);
  lot.emplace(*files, whole_sync);
  leaving.emplace(*files, *lot, removers);
  HOLDFAST_TRY(files->prepare());
  HOLDFAST_TRY(unless_full(with_the_reserve(fs, [&] { return move_older_files(fs, *files, whole_sync); })));
  auto opened_index = Index::open(fs, manifest.uuid, fmt::format("since boot {}", boot));
  if (!opened_index) return opened_index.error();
  index = std::move(*opened_index);
  running_before = index->running_time();
  if (index->rebuilt() && boot > 1)
    life.notice("the index was missing or damaged; it is being built again from the record files");

  const auto unread = unread_starts(fs);
  if (!unread) return unread.error();
  const auto make_room = [this] {
    const std::lock_guard lock(index_mutex);
    index->give_reserve();
  };
  auto opened_journal = Journal::open(fs, keyring->namer(),
                                      {options.journal_bytes / kSegments / kBlock * kBlock, kSegments,
                                       /*give_up_unread=*/*unread >= kStartsToWait, make_room});
  if (!opened_journal) return opened_journal.error();
  journal = std::move(*opened_journal);
  frames.emplace(keyring->namer(), *journal, *files);
  Found found;
  const auto recovery = recover_journal(*this, found);
  if (!recovery && recovery.error().kind == ErrorKind::corrupt) {
    HOLDFAST_TRY(add_unread_start(fs, *unread));
    return Error{ErrorKind::io, recovery.error().text};
  }
  if (!recovery) return recovery.error();
  HOLDFAST_TRY(match_journal_with_index(*this));
  HOLDFAST_TRY(begin_reconcile());
  HOLDFAST_TRY(look_for_missing(*this, found));
  HOLDFAST_TRY(settle_recovered(*this, found.done));
  HOLDFAST_TRY(match_quarantine(*this));
  custody.count_recovered();
  if (recovery->untold) count_untold(*this);
  look_at_released(*this);
  for (std::size_t i = 0; i < manifest.targets.size(); ++i) {
    const auto target = static_cast<TargetNumber>(i + 1);
    custody.target(target).without_before = left_without(target);
  }

  // What was damaged is counted once, by giving its segment back; what cannot be read past the cache is written again
  // before it is believed (R37). A full disk puts both off, and stops nothing.
  HOLDFAST_TRY(update_pressure());
  const bool doubtful = !recovery->from_medium || recovery->unread || !(recovered_damage == Totals{});
  while (doubtful && !journal->in_use().empty()) {
    auto retired = retire_oldest();
    if (!retired && retired.error().kind == ErrorKind::full) break;
    HOLDFAST_TRY(retired);
  }
  if (recovery->unread) HOLDFAST_TRY(unless_full(give_up_unread(*this)));
  if (!recovery->unread && *unread > 0) HOLDFAST_TRY(forget_unread_starts(fs));
  journal_disk_bytes = journal->disk_bytes();
  return {};
}

}  // namespace holdfast
