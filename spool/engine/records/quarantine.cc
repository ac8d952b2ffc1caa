#include "spool/engine/records/quarantine.h"

#include <fmt/format.h>

#include <algorithm>
#include <set>

#include "spool/engine/records/hub_drops.h"
#include "spool/engine/records/name_lookup.h"
#include "spool/engine/records/search.h"
#include "spool/engine/records/settle.h"
#include "spool/engine/records/site_tags.h"
#include "spool/engine/records/true_times.h"
#include "spool/files/unread_file.h"
#include "spool/format/note.h"
#include "spool/fs/reserve.h"
#include "spool/record/compared_payload.h"
#include "spool/record/site_component.h"
#include "spool/sizing.h"

namespace holdfast {
namespace {

using Row = std::optional<IndexedRecord>;  // nothing: the journal alone has the record

// An optional target's word is not for the quarantine: the record goes without it from then on (R69). That of a
// required one waits until the others have said theirs: they shall have the record first. It is in custody.
bool goes_on(const StateLock& state, const Rejection& rejection, const Row& row) {
  if (rejection.target == TargetNumber{}) return false;
  const JournalRecord* record = row ? nullptr : state->custody.records().find(rejection.sequence);
  const Route& route = state->custody.route(row ? row->route : record->route);
  if (is_optional(route, rejection.target) && required_bits(route) != 0) {
    go_without(state, rejection.target, rejection.sequence);
    return true;
  }
  auto others = required_of(route, row ? row->waiting : state->custody.waiting_targets(*record));
  std::erase(others, rejection.target);
  if (state->unwritten.all_reject(rejection.sequence, others)) return false;
  state->unwritten.remember(rejection);
  return true;
}

// Whether each required target that lacks the record has stored a part of it. All of them have rejected it.
bool is_partly_stored(const StateLock& state, const Rejection& rejection, const IndexedRecord& row) {
  const auto has_part = [&](TargetNumber target) {
    const Rejection* own = target == rejection.target ? &rejection : state->unwritten.remembered(row.sequence, target);
    return own != nullptr && own->reason == Reason::partly_stored;
  };
  return rejection.reason == Reason::partly_stored &&
         std::ranges::all_of(required_of(state->custody.route(row.route), row.waiting), has_part);
}

// The targets that have the record, and the optional ones whose rejection is final (R69).
std::vector<TargetNumber> finished_targets(const StateLock& state, const Rejection& rejection, const Row& row) {
  const JournalRecord* record = row ? nullptr : state->custody.records().find(rejection.sequence);
  if (!row && record == nullptr) return {};
  const Route& route = state->custody.route(row ? row->route : record->route);
  const std::vector<TargetNumber> waiting = row ? row->waiting : state->custody.waiting_targets(*record);
  std::vector<TargetNumber> finished = all_targets(route);
  std::erase_if(finished, [&](TargetNumber target) {
    // A rejection does not wait until an optional target's settlement has reached the row.
    const bool has_settled = rejection.target != TargetNumber{} && is_optional(route, target) &&
                             state->unwritten.hides(rejection.sequence, target);
    return target == rejection.target || (std::ranges::count(waiting, target) > 0 && !has_settled);
  });
  return finished;
}

// What could not be read once can be read now: the memory's fault.
void back_into_line(const StateLock& state, const Rejection& rejection) {
  state->custody.send_all_back();
  state->unwritten.show_unreadable(rejection.sequence);
  state->unwritten.show(rejection.sequence, rejection.target);
}

// The bytes as they are, sound or not: from the journal while it holds the record, else from the file. Sound ones
// rather than others. `corrupt`: the medium does not give the file back.
Result<Bytes> frame_to_keep(Storage& storage, Catalog& catalog, Sequence sequence, const Row& row) {
  const auto spot = catalog.lock_state()->custody.records().spot_of(sequence);
  Bytes frame;
  if (spot) {
    const auto read = storage.journal->read(*spot, frame);
    if (read && (!row || is_frame_of(frame, sequence, storage.keyring))) return frame;
    if (!row) return read.error();
  }
  CHECK(row.has_value());
  auto file = storage.files.read_as_found(*row);
  // Nor does what the journal has made of it stand for a file that cannot be read just now (R79).
  if (!file && file.error().kind != ErrorKind::not_found && file.error().kind != ErrorKind::invalid) return file;
  if (spot && !frame.empty() && !(file && is_frame_of(*file, sequence, storage.keyring))) return frame;
  return file;
}

// A pack that is cut to the size of one frame looks like a file of one record, and yields its first frame.
bool belongs_to_neighbour(const Keyring& keyring, const IndexedRecord& row, ByteView frame) {
  const auto header = read_header(frame, keyring.namer());
  return row.packed.is_packed() && header && header->id != row.id;
}

// Part of the frame is not on the disk at all, so nothing can decrypt it.
bool is_destroyed(const Keyring& keyring, const IndexedRecord& row, ByteView frame) {
  return frame.size() < row.size || all_zero(frame) || belongs_to_neighbour(keyring, row, frame);
}

// Why, in the end. None: it is sound after all.
Reason reason_of(const Keyring& keyring, const Rejection& rejection, ByteView frame) {
  const bool unreadable = rejection.target == TargetNumber{} && rejection.reason >= Reason::damaged &&
                          rejection.reason <= Reason::undecodable;
  const bool sound = unreadable && is_frame_of(frame, rejection.sequence, keyring) &&
                     std::holds_alternative<OpenedBody>(open_record(frame, keyring));
  return sound ? Reason::none : rejection.reason;
}

// Its file can be neither read nor moved: it stays in custody, and is due to nobody in this life (R82).
Result<void> stay(Storage& storage, Catalog& catalog, const Rejection& rejection) {
  const Sequence sequence = rejection.sequence;
  storage.life.notice(out_of_reach_text(record_directory(sequence)));
  const auto state = catalog.lock_state();
  if (JournalRecord* record = state->custody.records().find(sequence)) record->unproven = false;
  state->unwritten.note_unreadable(sequence, rejection.target);
  return {};
}

struct Opened {
  std::optional<OpenedBody> record;
  Note note;
};

// A quarantine file: the record's frame as it was found, and the note behind it. Either may be unreadable.
Opened open_quarantined(ByteView bytes, const Keyring& keyring) {
  Opened opened;
  opened.note.reason = Reason::damaged;
  const auto header = read_header(bytes, keyring.namer());
  if (!header || kFrameHeaderSize + header->body_size > bytes.size()) return opened;
  const std::size_t size = kFrameHeaderSize + header->body_size;
  auto record = open_record(bytes.first(size), keyring);
  if (OpenedBody* whole = std::get_if<OpenedBody>(&record)) opened.record = std::move(*whole);
  const ByteView behind = bytes.subspan(size);
  const auto note_header = read_header(behind, keyring.namer());
  if (!note_header || note_header->kind != FrameKind::note) return opened;
  const SecretKey* key = keyring.data_key(note_header->data_key_id);
  if (key == nullptr) return opened;
  const auto note_body = open_frame(*note_header, behind, *key, keyring.namer());
  if (!note_body) return opened;
  if (auto note = decode_note(*note_body)) opened.note = std::move(*note);
  return opened;
}

Result<bool> matches_quarantined(Storage& storage, const RecordFilter& filter, const QuarantinedRecord& record) {
  if (!filter.may_match(record)) return false;
  if (!filter.needs_body()) return true;
  auto bytes = storage.files.read_quarantined(record.id, record.sequence);
  if (!bytes && !is_no_record(bytes.error().kind)) return bytes.error();
  const Opened opened = bytes ? open_quarantined(*bytes, storage.keyring) : Opened{};
  return opened.record &&
         filter.matches_body(opened.record->body.envelope.subject, first_site_of(storage, *opened.record));
}

// What it is known by in custody. What was refused is named anew, for targets and ledger; what was not keeps the name
// that it may have been sent by.
LedgerEntry name_anew(const Storage& storage, const RecordId& id, const std::optional<Identity>& identity,
                      OpenedBody& opened) {
  LedgerEntry entry{id, {}, false, opened.header.content};
  RecordBody& body = opened.body;
  if (identity && !body.envelope.provenance && is_refused_key(body.key)) {
    const std::string* former_site = storage.run.sites.former_site_of(opened.header.sequence, body.key);
    body.key = former_site == nullptr ? identity->key : key_with_site(identity->key, *former_site);
    entry.id = storage.keyring.namer().record_id(body.key);
    entry.content = content_of(storage.keyring.namer(), entry.id, body.envelope);
  }
  storage.places.note(body, entry);
  return entry;
}

// A point's time counts with the sequence, which must therefore outlast a requeue. It also shows the requeue.
void keep_first_sequence(Sequence sequence, RecordBody& body) {
  std::uint64_t& first = body.envelope.reading.first_sequence;
  if (first != 0) return;
  first = body.envelope.provenance ? body.envelope.provenance->accepted.sequence : sequence;
  if (encoded_size(body.key, body.envelope) > kMaxFrameBody) first = 0;
}

}  // namespace

// A page's records are on the disk twice until it is done. Where that might not fit, each record is a page (R293).
bool Quarantine::has_space_for_page() {
  const auto space = storage_.fs.space();
  return space && space->free_bytes >= kReserveBytes + 2 * kQuarantinePageBytes &&
         (space->total_inodes == 0 || space->free_inodes >= 2 * quarantine_page_records(true));
}

Result<bool> Quarantine::has_row(const Rejection& rejection) {
  const auto rows = catalog_.lock_index()->list_quarantine(rejection.sequence - 1, 1);
  if (!rows) return rows.error();
  return std::ranges::any_of(*rows, [&](const QuarantinedRecord& row) {
    return row.sequence == rejection.sequence && row.id == rejection.id;
  });
}

// It has left otherwise, after its file in quarantine was written and before the index knew: the file goes.
Result<void> Quarantine::remove_begun(const Rejection& rejection) {
  if (!rejection.begun) return {};
  const auto there = has_row(rejection);
  if (!there) return there.error();
  if (*there) return {};
  return changes_.leaving.remove_quarantined({{rejection.id, rejection.sequence}});
}

// The files in quarantine are on the medium: the records' own places are given up, by one durable transaction.
Result<void> Quarantine::move_to_quarantine(std::vector<QuarantinedRecord> records,
                                            std::span<const Entering> entering) {
  IndexChange change;
  change.set_aside = std::move(records);
  change.withdrawn = true;
  std::vector<LeavingFile> left;
  for (const auto& [rejection, row] : entering) {
    const Sequence sequence = rejection.sequence;
    (row ? change.left : change.entombed).push_back(sequence);
    if (row) {
      left.push_back({rejection.id, sequence, 0, row->packed});
      continue;
    }
    change.unlinked.push_back(sequence);
    const auto state = catalog_.lock_state();
    const JournalRecord* journalled = state->custody.records().find(sequence);
    if (journalled != nullptr && journalled->place == Place::journal)
      change.remember.push_back(ledger_entry(*journalled, state->custody.records().position_of(sequence)));
  }
  for (auto* sequences : {&change.left, &change.entombed, &change.unlinked}) std::ranges::sort(*sequences);
  HOLDFAST_TRY(catalog_.apply(change, Durability::durable, [&](const StateLock& state) {
    for (const QuarantinedRecord& record : change.set_aside) give_up_place(state, record.sequence);
  }));
  return left.empty() ? Result<void>() : changes_.unlink(left);
}

// The files are on the medium before the records' own places are touched (R28).
Result<void> Quarantine::move_page(std::span<const Entering> entering) {
  const Result<void> synced = page_.sync();
  std::vector<QuarantinedRecord> records = page_.take();
  HOLDFAST_TRY(synced);
  return move_to_quarantine(std::move(records), entering);
}

// After a failure the rejections wait again, without files that would take the space for the next attempt.
Result<void> Quarantine::finish_page() {
  if (entering_.empty()) return {};
  const std::vector<Entering> entering = std::exchange(entering_, {});
  Result<void> moved = move_page(entering);
  if (moved || moved.error().kind == ErrorKind::io) return moved;
  page_lacked_space_ = page_lacked_space_ || moved.error().kind == ErrorKind::full;
  for (const Entering& one : entering) catalog_.lock_state()->unwritten.put_back(one.rejection);
  for (const Entering& one : entering) {
    const auto there = has_row(one.rejection);
    if (!there) return there.error();
    if (!*there) HOLDFAST_TRY(storage_.files.remove_quarantined(one.rejection.id, one.rejection.sequence));
  }
  return moved;
}

// The medium does not give the file back.
Result<void> Quarantine::set_aside_file(const Rejection& rejection, const IndexedRecord& row) {
  HOLDFAST_TRY(set_aside_unread(storage_.fs, row.id, row.sequence));
  Entering entering{rejection, row};
  entering.rejection.id = row.id;
  auto moved = move_to_quarantine({{row.sequence, row.id, rejection.reason, rejection.target, row.route, row.priority,
                                    row.size, row.accepted_wall_ns}},
                                  {&entering, 1});
  if (!moved && moved.error().kind != ErrorKind::io) HOLDFAST_TRY(undone(take_back(storage_.fs, row.id, row.sequence)));
  return moved;
}

// Counts the record as lost and saves what is left of it. The tombstone stays until the unlink is synced (R150).
Result<void> Quarantine::declare_destroyed(const IndexedRecord& row, ByteView remains) {
  if (!all_zero(remains) && !belongs_to_neighbour(storage_.keyring, row, remains))
    HOLDFAST_TRY(storage_.files.write_damaged(remains));
  IndexChange change;
  change.left.push_back(row.sequence);
  change.add.lost = 1;
  HOLDFAST_TRY(catalog_.apply(change, Durability::durable,
                              [&](const StateLock& state) { give_up_place(state, row.sequence); }));
  storage_.life.notice(
      fmt::format("LOST: a file in {} was truncated or zeroed; check the disk", record_directory(row.sequence)));
  // unlink() leaves a file without a header that it knows. Here the row has shown whose file it is.
  const auto header = storage_.files.peek(row.id, row.sequence);
  if (!header && header.error().kind == ErrorKind::io) return header.error();
  if (!header && header.error().kind == ErrorKind::corrupt) {
    const auto removed = storage_.fs.remove(record_path(row.id, row.sequence));
    if (!removed && removed.error().kind == ErrorKind::io) return removed;
  }
  return changes_.unlink(std::vector{LeavingFile{row.id, row.sequence}});
}

// Whether it was begun is noted in the rejection, for the next try.
Result<void> Quarantine::keep(Rejection& rejection, const RecordId& id, const Row& row) {
  if (row && row->packed.is_member()) return keep_member(rejection, *row);
  const Sequence sequence = rejection.sequence;
  auto frame = frame_to_keep(storage_, catalog_, sequence, row);
  if (!frame && frame.error().kind == ErrorKind::not_found) return declare_lost(sequence, id);
  if (!frame && frame.error().kind == ErrorKind::out_of_reach) return stay(storage_, catalog_, rejection);
  if (!frame && frame.error().kind == ErrorKind::corrupt && row) {
    const auto moved = set_aside_file(rejection, *row);
    return !moved && moved.error().kind == ErrorKind::out_of_reach ? stay(storage_, catalog_, rejection) : moved;
  }
  if (!frame) return frame.error();
  if (row && is_destroyed(storage_.keyring, *row, *frame)) {
    Bytes elsewhere;  // the row's offset is only a cache
    const auto found = storage_.files.read(id, sequence, elsewhere);
    if (!found) return is_no_record(found.error().kind) ? declare_destroyed(*row, *frame) : found;
    *frame = std::move(elsewhere);
  }
  return keep_frame(rejection, id, row, *frame);
}

// A member is copied out as a frame. An unreadable one has no bytes of its own to keep.
Result<void> Quarantine::keep_member(Rejection& rejection, const IndexedRecord& row) {
  auto member = read_member(storage_, catalog_, row.sequence, row.packed);
  if (!member && is_spool_failure(member.error().kind)) return member.error();
  if (!member && member.error().kind != ErrorKind::not_found) return stay(storage_, catalog_, rejection);
  if (OpenedBody* whole = member ? std::get_if<OpenedBody>(&*member) : nullptr) {
    FrameHeader& header = whole->header;
    header.content = content_of(storage_.keyring.namer(), header.id, whole->body.envelope);
    return keep_frame(rejection, header.id, row, storage_.sealer.reseal(header, whole->body));
  }
  if (member && std::get<Reason>(*member) != Reason::damaged) {  // (R220)
    storage_.life.notice(
        fmt::format("records in {} stay queued, because they are {}; they need the latest manifest and the release "
                    "that wrote them",
                    record_directory(row.sequence), reason_text(std::get<Reason>(*member))));
    return {};
  }
  HOLDFAST_TRY(finish_page());  // a rewrite changes the rows of its records
  const auto counted = rewriter_.count_losses(pack_key(row.sequence, row.packed));
  if (!counted && counted.error().kind == ErrorKind::out_of_reach) return stay(storage_, catalog_, rejection);
  HOLDFAST_TRY(counted);
  const auto remaining = catalog_.lock_index()->find(row.sequence);
  if (!remaining) return remaining.error();
  if (*remaining) back_into_line(catalog_.lock_state(), rejection);
  return remove_begun(rejection);
}

Result<void> Quarantine::keep_frame(Rejection& rejection, const RecordId& id, const Row& row, ByteView frame) {
  const Sequence sequence = rejection.sequence;
  const auto header = read_header(frame, storage_.keyring.namer());
  const Reason reason = reason_of(storage_.keyring, rejection, frame);
  if (reason == Reason::none) {
    back_into_line(catalog_.lock_state(), rejection);
    return {};
  }

  FrameHeader note_header;
  note_header.sequence = sequence;
  note_header.id = id;
  if (header) note_header = *header;
  const std::vector<TargetNumber> finished = finished_targets(catalog_.lock_state(), rejection, row);
  Bytes note;
  storage_.sealer.append_note(note_header, reason, rejection.target, rejection.words, note, finished);
  rejection.id = id;
  rejection.begun = true;
  HOLDFAST_TRY(page_.write({sequence, id, reason, rejection.target, static_cast<RouteNumber>(note_header.route),
                            note_header.priority, frame.size() + note.size(), note_header.accepted_wall_ns},
                           frame, note));
  Entering entering{rejection, row};
  if (entering_.empty() && (page_lacked_space_ || !has_space_for_page())) return move_page({&entering, 1});
  entering_.push_back(std::move(entering));
  return {};
}

// A copy takes a block and an inode, ten times what the record took in its pack. A target may reject a whole backlog.
bool Quarantine::may_copy_from_pack(bool only_rejected_remain) {
  const std::uint64_t bytes = catalog_.lock_index()->quarantine_bytes() + page_.bytes();
  if (bytes >= storage_.options.limits.quarantine_max_bytes) return false;
  const PressureKind pressure = catalog_.lock_state()->gauge.pressure().kind;
  return pressure == PressureKind::none || pressure == PressureKind::max_records ||
         (pressure == PressureKind::disk_full && only_rejected_remain);
}

// R281. Half of the quarantine stays free for records that are stored nowhere.
bool Quarantine::has_space_for_partly_stored(std::uint64_t size, bool is_spool_full) {
  constexpr std::uint64_t kLongestNote = 2048;
  const auto index = catalog_.lock_index();
  const std::uint64_t bytes = index->quarantine_bytes() + page_.bytes() + allocated(size + kLongestNote);
  const std::uint64_t limit = std::min(storage_.options.limits.quarantine_max_bytes,
                                       quarantine_ceiling(storage_.options, catalog_.lock_state()->gauge.space()));
  const bool is_first = !index->quarantined_by_reason().contains(Reason::partly_stored) &&
                        std::ranges::count(page_.records(), Reason::partly_stored, &QuarantinedRecord::reason) == 0;
  if (is_first) return bytes <= limit;
  return bytes <= limit / 2 && !is_spool_full;
}

Result<bool> Quarantine::set_aside(Rejection& rejection, bool only_rejected_remain) {
  constexpr std::size_t kMostWaitingForSpace = 64;  // rejections; more could keep the spool full by themselves
  const Sequence sequence = rejection.sequence;
  if (std::ranges::count(page_.records(), sequence, &QuarantinedRecord::sequence) > 0) HOLDFAST_TRY(finish_page());
  const auto row = catalog_.lock_index()->find(sequence);
  if (!row) return row.error();
  Row found = *row;
  bool is_partial = false, cannot_wait = false;
  {
    const auto state = catalog_.lock_state();
    const JournalRecord* record = found ? nullptr : state->custody.records().find(sequence);
    if (record != nullptr && state->custody.in_custody(*record))
      found = row_of(*record, state->custody.waiting_targets(*record));
    if (!found) state->unwritten.show(sequence);
    if (found && goes_on(state, rejection, *row)) return true;
    is_partial = found && !rejection.begun && is_partly_stored(state, rejection, *found);
    cannot_wait = is_partial && (only_rejected_remain || state->unwritten.rejections() >= kMostWaitingForSpace);
  }
  if (!found) {
    HOLDFAST_TRY(remove_begun(rejection));
    return true;
  }
  // An unreadable member is not copied, so it needs no space.
  const bool is_readable = rejection.target != TargetNumber{} || rejection.reason == Reason::unfiled;
  const bool packed = *row && ((*row)->packed.is_packed() || ((*row)->packed.is_member() && is_readable));
  rejection.packed = packed && rejection.target != TargetNumber{};
  const bool lacks_space = rejection.packed && !may_copy_from_pack(only_rejected_remain);
  if (is_partial && !has_space_for_partly_stored(found->size, lacks_space && cannot_wait)) {
    unkept_.try_emplace(sequence, rejection, PendingRecord{*found, row->has_value()});
    return true;
  }
  if (lacks_space && !cannot_wait) return false;
  // From its own file to another is no more than there was; from the journal or out of a pack it is. The reserve is
  // for settlements, as long as there can be any (R100).
  const RoomFor room = *row && (!packed || only_rejected_remain) ? RoomFor::what_has_files : RoomFor::files;
  auto kept = room == RoomFor::files ? check_space_for_settlements(storage_.fs, 0) : Result<void>();
  if (kept) kept = catalog_.where_room_may_be(room, [&] { return keep(rejection, found->id, *row); });
  if (!kept && kept.error().kind == ErrorKind::full && rejection.packed) return false;
  HOLDFAST_TRY(kept);
  return true;
}

Result<void> Quarantine::set_aside_rejected() {
  Result<void> kept = set_aside_each();
  if (kept || kept.error().kind != ErrorKind::io) {
    if (auto finished = finish_page(); !finished) kept = std::move(finished);
  }
  auto unkept = std::exchange(unkept_, {});
  if (unkept.empty() || (!kept && kept.error().kind == ErrorKind::io)) return kept;
  std::vector<const PendingRecord*> records;
  for (const auto& [sequence, entry] : unkept) records.push_back(&entry.second);
  const Result<void> evicted = evict_rejected(storage_, catalog_, changes_, records);
  if (evicted) return kept;
  for (auto& [sequence, entry] : unkept) catalog_.lock_state()->unwritten.put_back(std::move(entry.first));
  return evicted;
}

// Records that wait in their packs are no failure: nothing else has to wait for them.
Result<void> Quarantine::set_aside_each() {
  std::size_t left = 0;
  std::uint64_t in_custody = catalog_.lock_index()->records();
  {
    const auto state = catalog_.lock_state();
    state->unwritten.ask_for_forgotten();
    left = state->unwritten.rejections();
    in_custody += state->custody.counts().live;
  }
  const bool only_rejected_remain = in_custody <= left;
  if (left == 0) page_lacked_space_ = false;
  for (bool packs_wait = false; left > 0; --left) {
    if (page_.is_full()) HOLDFAST_TRY(finish_page());
    std::optional<Rejection> rejection = catalog_.lock_state()->unwritten.take_rejection();
    if (!rejection) break;
    if (unkept_.contains(rejection->sequence)) continue;
    const bool waits = packs_wait && rejection->packed && rejection->reason != Reason::partly_stored;
    const auto done = waits ? Result<bool>(false) : set_aside(*rejection, only_rejected_remain);
    if (done && *done) continue;
    catalog_.lock_state()->unwritten.put_back(std::move(*rejection));
    if (!done) return done.error();
    if (!std::exchange(packs_wait, true))
      storage_.life.notice(
          "rejected records stay queued, because the quarantine or the spool is full; requeue or drop quarantined "
          "records, or free some space");
  }
  catalog_.lock_state()->unwritten.ask_for_forgotten();
  return {};
}

// A row without a file, and nothing that explains it: the loss alarm (R45).
Result<void> Quarantine::declare_lost(Sequence sequence, const RecordId& id) {
  IndexChange change;
  change.left.push_back(sequence);
  change.unlinked.push_back(sequence);
  change.add.lost = 1;
  HOLDFAST_TRY(catalog_.apply(change, Durability::durable));
  storage_.life.notice(fmt::format("LOST: the file of record {} (sequence {}) is missing", id.short_hex(), sequence));
  const auto state = catalog_.lock_state();
  forget(state, sequence);
  state->unwritten.show(sequence);
  return {};
}

Result<std::vector<QuarantinedRecord>> Quarantine::next_page(RecordFilter& filter, const OnProgress& progress) {
  const std::size_t listed = quarantine_page_records(storage_.run.whole_sync), most = has_space_for_page() ? listed : 1;
  auto rows = catalog_.lock_index()->list_quarantine(filter.after, listed);
  if (!rows) return rows;
  const Sequence end = filter.through.value_or(0);
  std::vector<QuarantinedRecord> page;
  std::uint64_t bytes = 0;
  Sequence last = rows->size() < listed ? end : rows->back().sequence;
  for (const QuarantinedRecord& record : *rows) {
    if (record.sequence > end) break;
    if ((page.size() >= most || bytes >= kQuarantinePageBytes) && record.sequence != page.back().sequence) {
      last = page.back().sequence;
      break;
    }
    if (progress) progress(1);
    const auto wanted = matches_quarantined(storage_, filter, record);
    if (!wanted) return wanted.error();
    if (*wanted) page.push_back(record);
    bytes += *wanted ? record.size : 0;
  }
  filter.after = last;
  return page;
}

// The tombstones stay until the unlinks are on the medium: a file that comes back after a cut meets its own.
Result<void> Quarantine::remove_rows(Page page, IndexChange& change) {
  for (const QuarantinedRecord& record : page) {
    change.quarantine_dropped.emplace_back(record.id, record.sequence);
    change.entombed.push_back(record.sequence);
  }
  return page.empty() ? Result<void>() : catalog_.apply(change, Durability::durable);
}

// A record on its way back into custody.
struct Quarantine::Leaving {
  const QuarantinedRecord* record;
  OpenedBody opened;
  LedgerEntry identity;
  RouteNumber route;
  std::vector<TargetNumber> waiting;
  bool is_partial;
  IndexedRecord row{};
  Bytes frame{};  // empty if it stays
};

struct Quarantine::RequeuedPage {
  std::vector<Leaving> leaving;
  std::set<RecordId> ids;                 // of those that have been sealed again
  std::vector<QuarantinedRecord> moved;  // into custody, or counted as delivered
  IndexChange change;
  std::map<RequeueFailure, std::uint64_t> failures;

  Result<void> stays(RequeueFailure cause) {
    ++failures[cause];
    return {};
  }
};

// Whether another record of this identity is here; of one that was renamed: or ever was (R62). With the commit lock:
// none comes meanwhile.
Result<bool> Quarantine::is_taken(const CommitLock&, const RequeuedPage& page, const LedgerEntry& identity,
                                  bool renamed) {
  if (page.ids.contains(identity.id)) return true;
  bool may_be_filed = !catalog_.reconciled();
  {
    const auto state = catalog_.lock_state();
    const JournalRecord* record = state->custody.records().find(identity.id);
    if (record != nullptr && (renamed || state->custody.in_custody(*record))) return true;
    may_be_filed = may_be_filed || record != nullptr;
  }
  const auto position = identity.positional ? identity.position : std::nullopt;
  const auto found = catalog_.lock_index()->ledger().find(identity.id, position);
  if (!found) return found.error();
  const std::optional<Seen>& seen = *found;
  if (seen && renamed) return true;
  if (!seen) {
    if (!may_be_filed && !catalog_.lock_index()->ledger().may_have_forgotten(position, 0)) return false;  // (R46, R84)
    const auto header = search_files(storage_, catalog_, changes_.lot, identity.id);
    return header ? Result<bool>(header->has_value()) : header.error();
  }
  const auto header = find_by_name(storage_, catalog_, identity.id, seen->record);
  if (!header && !is_no_record(header.error().kind)) return header.error();
  return header.ok();
}

// Whether the same message has, or had, a record under another name of this device (R104).
Result<bool> Quarantine::is_taken_at_other_site(const CommitLock& commit_lock, const RequeuedPage& page,
                                                LedgerEntry identity, const std::string& key) {
  std::vector<std::string> sites = storage_.run.sites.former();
  sites.push_back(storage_.run.sites.current());
  for (const std::string& site : sites) {
    const std::string other = key_with_site(key, site);
    if (other == key) continue;
    identity.id = storage_.keyring.namer().record_id(other);
    auto taken = is_taken(commit_lock, page, identity, /*renamed=*/true);
    if (!taken || *taken) return taken;
  }
  return false;
}

// The part that needs no commit lock.
Result<void> Quarantine::open_for_requeue(const QuarantinedRecord& record, const Spool::Reroute& reroute,
                                          const Spool::AdmitRequeue& admit, RequeuedPage& page) {
  if (record.reason == Reason::bad_row) return page.stays(RequeueFailure::bad_row);
  auto bytes = storage_.files.read_quarantined(record.id, record.sequence);
  if (!bytes && is_no_record(bytes.error().kind)) return page.stays(RequeueFailure::unreadable);
  if (!bytes) return bytes.error();
  Opened opened = open_quarantined(*bytes, storage_.keyring);
  if (!opened.record) return page.stays(RequeueFailure::unreadable);
  RecordBody& body = opened.record->body;
  const bool is_copy = is_copy_route(manifest_, record.route);
  const auto way = is_copy ? NewWay(record.route) : reroute(body.envelope);  // (R278)
  if (!way) return page.stays(RequeueFailure::no_route);
  std::vector<TargetNumber> waiting = all_targets(route_of(manifest_, way->route));
  const auto is_finished = [&](TargetNumber target) { return std::ranges::count(opened.note.finished, target) > 0; };
  const bool is_partial = std::erase_if(waiting, is_finished) > 0;  // (R180)
  if (is_partial && waiting.empty()) {
    if (admit && !admit(record, waiting)) return {};
    ++page.change.add.delivered;
    page.change.add.copies.delivered += is_copy ? 1 : 0;
    page.moved.push_back(record);
    return changes_.keeper.keep_record(*std::move(opened.record));
  }
  const LedgerEntry identity = name_anew(storage_, record.id, way->identity, *opened.record);
  if (encoded_size(body.key, body.envelope) > kMaxFrameBody) return page.stays(RequeueFailure::too_large);
  keep_first_sequence(record.sequence, body);

  if (!is_copy) HOLDFAST_TRY(changes_.keeper.note_requeue(record.sequence));  // (R290)
  HOLDFAST_TRY(HubDrops(storage_, catalog_).forget({&record.id, 1}, waiting));  // (R291)
  page.leaving.push_back({&record, *std::move(opened.record), identity, way->route, std::move(waiting), is_partial});
  return {};
}

// Gives it a sequence of its own, unless it has to stay.
Result<void> Quarantine::seal_again(const CommitLock& commit_lock, Leaving& leaving, const Spool::AdmitRequeue& admit,
                                    RequeuedPage& page) {
  const QuarantinedRecord& record = *leaving.record;
  const RecordBody body = std::move(leaving.opened.body);
  LedgerEntry& identity = leaving.identity;
  const bool renamed = identity.id != record.id;
  auto taken = is_taken(commit_lock, page, identity, renamed);
  if (taken && !*taken && renamed) taken = is_taken_at_other_site(commit_lock, page, identity, body.key);
  if (!taken) return taken.error();
  if (*taken) return page.stays(RequeueFailure::duplicate_identity);
  if (admit && !admit(record, leaving.waiting)) return {};
  const FrameHeader& first = leaving.opened.header;
  const RunTime accepted = run_time_of(first);
  FrameHeader header =
      storage_.sealer.header({{Nanoseconds(first.accepted_wall_ns), first.clock_trusted}, accepted.boot_clock},
                             storage_.take_sequence(commit_lock), identity.id, leaving.route, record.priority);
  header.boot = accepted.run;
  if (storage_.times)
    HOLDFAST_TRY(storage_.times->note_requeue(accepted, record.priority, record.sequence, header.sequence));
  header.content = identity.content;
  identity.record = header.sequence;
  Bytes plain;
  encode_body(body.key, body.envelope, plain);
  storage_.sealer.seal(header, plain, leaving.frame);
  leaving.row = row_of(header, leaving.waiting);
  page.ids.insert(identity.id);
  return {};
}

// The new files are on the medium before the quarantine loses their records.
Result<void> Quarantine::move_to_custody(const CommitLock&, RequeuedPage& page) {
  // Until the rows replace these tombstones, recovery removes the files instead of adopting them (R181).
  IndexChange tombstones;
  for (const Leaving& one : page.leaving) {
    tombstones.filed.push_back(one.row);  // gives the tombstone its id
    tombstones.left.push_back(one.row.sequence);
  }
  if (!page.leaving.empty()) HOLDFAST_TRY(catalog_.apply(tombstones, Durability::durable));
  for (const Leaving& one : page.leaving) {
    auto written = changes_.lot.write(one.row.id, one.row.sequence, one.frame);
    if (written) {
      page.change.filed.push_back(one.row);
      page.change.remember.push_back(one.identity);
      page.moved.push_back(*one.record);
      continue;
    }
    const bool exists = written.error().kind == ErrorKind::exists;
    if (!exists && !is_no_record(written.error().kind)) return written;
    ++page.failures[exists ? RequeueFailure::duplicate_identity : RequeueFailure::not_writable];
  }
  if (!page.change.filed.empty()) HOLDFAST_TRY(changes_.sync_files());
  return remove_rows(page.moved, page.change);
}

Result<void> Quarantine::requeue(Page records, const Spool::Reroute& reroute, const Spool::AdmitRequeue& admit,
                                 Requeued& counts) {
  RequeuedPage page;
  for (const QuarantinedRecord& record : records) HOLDFAST_TRY(open_for_requeue(record, reroute, admit, page));
  {
    // With the commit lock: records become due in the order of their sequences.
    const auto commit_lock = storage_.lock_commit();
    for (Leaving& one : page.leaving) HOLDFAST_TRY(seal_again(commit_lock, one, admit, page));
    std::erase_if(page.leaving, [](const Leaving& one) { return one.frame.empty(); });
    auto moved = move_to_custody(commit_lock, page);
    if (!moved && moved.error().kind != ErrorKind::io) {
      for (const IndexedRecord& row : page.change.filed)
        HOLDFAST_TRY(undone(changes_.lot.remove(row.id, row.sequence)));
    }
    HOLDFAST_TRY(moved);
  }
  for (const Leaving& one : page.leaving) {
    // Only optional targets may be left.
    if (one.is_partial && std::ranges::binary_search(page.change.filed, one.row.sequence, {}, &IndexedRecord::sequence))
      wait_has_ended(catalog_.lock_state(), one.row);
  }
  counts.changed += page.moved.size();
  counts.stayed += records.size() - page.moved.size();
  for (const auto& [cause, count] : page.failures) counts.stayed_by_cause[cause] += count;
  return changes_.leaving.remove_quarantined(page.change.quarantine_dropped);
}

Result<void> Quarantine::drop(Page page) {
  Keeper& keeper = changes_.keeper;
  IndexChange change;
  HubDrops hub_drops(storage_, catalog_);
  bool has_noted = false;
  for (const QuarantinedRecord& record : page) {
    const std::vector<TargetNumber> targets = all_targets(route_of(manifest_, record.route));
    if (keeper.keeps() && targets.size() > 1) {
      for (const TargetNumber target : targets) {
        auto read = read_quarantined_for(storage_, record, target);
        if (!read) HOLDFAST_TRY(keeper.note_dropped(read.error(), {&target, 1}));
        if (read && *read) HOLDFAST_TRY(keeper.note_dropped(std::move(**read), {&target, 1}));
      }
      has_noted = true;
    }
    const bool is_copy = is_copy_route(manifest_, record.route);
    ++change.add.discarded;
    change.add.copies.discarded += is_copy ? 1 : 0;
    const auto opened = read_quarantined(storage_, record, targets);
    if (!opened) continue;
    const std::vector<TargetNumber>& lacking = opened->summary.waiting;
    if (!count_against_site(storage_, opened->body, is_copy, change) && opened->readable)
      count_against_targets(storage_, catalog_, lacking, 1, change);
    if (!is_copy) hub_drops.add(opened->body, lacking, lacking.size() == targets.size());
  }
  if (has_noted) HOLDFAST_TRY(keeper.refresh());  // (R279)
  HOLDFAST_TRY(remove_rows(page, change));
  HOLDFAST_TRY(changes_.leaving.remove_quarantined(change.quarantine_dropped));
  for (const QuarantinedRecord& record : page) changes_.inventory.note_discarded(record.sequence);
  return hub_drops.save();
}

bool quarantine_admits(const Storage& storage, Catalog& catalog, std::uint64_t size, std::uint64_t messages) {
  const SpoolOptions& options = storage.options;
  const auto index = catalog.lock_index();
  const auto state = catalog.lock_state();
  const PressureGauge& gauge = state->gauge;
  const std::uint64_t bytes = index->quarantine_bytes() + size, files = index->quarantined() + messages;
  state->quarantine_lacks_space = false;
  if (bytes > options.limits.quarantine_max_bytes) return false;
  // The gauge has not seen what came since its last reading, nor what these messages add to the index's log.
  const std::uint64_t new_bytes = bytes - std::min(bytes, gauge.on_disk().quarantine_bytes);
  const std::uint64_t new_files = files - std::min(files, gauge.on_disk().quarantined);
  const SpaceInfo& space = gauge.space();
  const bool fits = gauge.fits_in_allowance(bytes, new_bytes) ||
                    gauge.bytes_missing(new_bytes + wal_budget(options.limits, space)) == 0;
  state->quarantine_lacks_space = bytes > quarantine_ceiling(options, space) || !fits ||
                                  !gauge.can_spare_inodes(new_files) ||
                                  (space.total_inodes != 0 && files > space.total_inodes / 2);
  return !state->quarantine_lacks_space;
}

Result<OpenedRecord> read_quarantined(Storage& storage, const QuarantinedRecord& row,
                                      std::vector<TargetNumber> targets) {
  auto bytes = storage.files.read_quarantined(row.id, row.sequence);
  if (!bytes) return bytes.error();
  Opened opened = open_quarantined(*bytes, storage.keyring);
  OpenedRecord shown;
  std::erase_if(targets, [&](TargetNumber target) { return std::ranges::count(opened.note.finished, target) > 0; });
  shown.summary = {row.sequence, row.id, row.route, row.priority, row.size, row.accepted_wall_ns, targets, true};
  if (opened.record) show_opened(storage, std::move(*opened.record), shown);
  shown.readable = opened.record.has_value();
  shown.reason = row.reason;
  shown.words = std::move(opened.note.words);
  return shown;
}

Result<std::optional<BodyOrReason>> read_quarantined_for(Storage& storage, const QuarantinedRecord& row,
                                                         TargetNumber target) {
  const auto bytes = storage.files.read_quarantined(row.id, row.sequence);
  if (!bytes) return bytes.error();
  Opened opened = open_quarantined(*bytes, storage.keyring);
  if (!opened.record) return std::optional<BodyOrReason>(Reason::damaged);
  if (std::ranges::count(opened.note.finished, target) == 0) return std::optional<BodyOrReason>();
  return std::optional<BodyOrReason>(*std::move(opened.record));
}

Result<QuarantinedRecord> describe_quarantined(Storage& storage, const RecordId& id, Sequence sequence,
                                               LedgerBatch& remember) {
  const auto about = storage.fs.inspect(quarantine_path(id, sequence));
  if (!about) return about.error();
  const auto bytes = storage.files.read_quarantined_durable(id, sequence);
  if (!bytes) return bytes.error();
  QuarantinedRecord record;
  record.sequence = sequence;
  record.id = id;
  record.size = about->size;
  const Opened opened = open_quarantined(*bytes, storage.keyring);
  record.reason = opened.note.reason;
  record.target = opened.note.target;
  if (const auto header = read_header(*bytes, storage.keyring.namer())) {
    record.route = static_cast<RouteNumber>(header->route);
    record.priority = header->priority;
    record.accepted_wall_ns = header->accepted_wall_ns;
  }
  if (opened.record) {
    LedgerEntry identity{id, {}, false, opened.record->header.content};
    storage.places.note(opened.record->body, identity);
    remember.push_back(identity);
  }
  return record;
}

}  // namespace holdfast
