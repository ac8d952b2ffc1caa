// What cannot be delivered or opened is kept, counted and out of the way (I6).

#include <fmt/format.h>

#include <algorithm>

#include "spool/engine/parts.h"
#include "spool/files/unread_file.h"

namespace holdfast {
namespace {

constexpr std::size_t kMaxFileRead = std::size_t{kMaxFrameBody} + (64u << 10);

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

// It has left otherwise, after its file in quarantine was written and before the index knew: the file goes.
Result<void> remove_begun(Spool::Parts& parts, const Rejection& rejection) {
  if (!rejection.begun) return {};
  const auto rows = parts.catalog.lock_index()->list_quarantine(rejection.sequence - 1, 1);
  if (!rows) return rows.error();
  const bool there = std::ranges::any_of(*rows, [&](const QuarantinedRecord& row) {
    return row.sequence == rejection.sequence && row.id == rejection.id;
  });
  if (there) return {};
  return parts.leaving.remove_quarantined({{rejection.id, rejection.sequence}});
}

// What could not be read once can be read now: the memory's fault.
void back_into_line(Spool::Parts& parts, Sequence sequence) {
  const auto state = parts.catalog.lock_state();
  state->custody.send_all_back();
  state->unwritten.show(sequence);
}

// The bytes as they are, sound or not: from the journal while it holds the record, else from the file. Sound ones
// rather than others. `corrupt`: the medium does not give the file back.
Result<Bytes> frame_to_keep(Spool::Parts& parts, Sequence sequence, const RecordId& id, const Row& row) {
  std::optional<FrameSpot> spot;
  {
    const auto state = parts.catalog.lock_state();
    if (const JournalRecord* record = state->custody.records().find(sequence)) spot = record->spot;
  }
  Bytes frame;
  if (spot) {
    const auto read = parts.storage.journal->read(*spot, frame);
    if (read && (!row || parts.storage.frames.is_frame_of(frame, sequence))) return frame;
    if (!row) return read.error();
  }
  CHECK(row.has_value());
  auto file = read_file(parts.storage.fs, record_path(id, sequence), kMaxFileRead);
  // Nor does what the journal has made of it stand for a file that cannot be read just now (R79).
  if (!file && file.error().kind != ErrorKind::not_found && file.error().kind != ErrorKind::invalid) return file;
  if (spot && !frame.empty() && !(file && parts.storage.frames.is_frame_of(*file, sequence))) return frame;
  return file;
}

// Why, in the end. None: it is sound after all.
Reason reason_of(Spool::Parts& parts, const Rejection& rejection, ByteView frame) {
  const bool unreadable = rejection.target == TargetNumber{} && rejection.reason >= Reason::damaged &&
                          rejection.reason <= Reason::undecodable;
  const bool sound = unreadable && std::holds_alternative<OpenedBody>(open_record(frame, parts.storage.keyring));
  return sound ? Reason::none : rejection.reason;
}

// The file in quarantine is on the medium: the record's own place is given up, by one durable transaction.
Result<void> move_to_quarantine(Spool::Parts& parts, const QuarantinedRecord& record, bool has_row) {
  IndexChange change;
  change.set_aside.push_back(record);
  (has_row ? change.left : change.entombed).push_back(record.sequence);
  if (!has_row) {
    change.unlinked.push_back(record.sequence);
    const auto state = parts.catalog.lock_state();
    const JournalRecord* journalled = state->custody.records().find(record.sequence);
    if (journalled != nullptr && journalled->place == Place::journal)
      change.remember.push_back(ledger_entry(*journalled));
  }
  HOLDFAST_TRY(parts.catalog.apply(change, Durability::durable,
                                   [&](const StateLock& state) { give_up_place(state, record.sequence); }));
  if (!has_row) return {};
  return parts.unlink(std::vector{LeavingFile{record.id, record.sequence}});
}

// The medium does not give the file back.
Result<void> set_aside_file(Spool::Parts& parts, const Rejection& rejection, const IndexedRecord& row) {
  HOLDFAST_TRY(set_aside_unread(parts.storage.fs, row.id, row.sequence));
  auto moved = move_to_quarantine(parts,
                                  {row.sequence, row.id, rejection.reason, rejection.target, row.route, row.priority,
                                   row.size, row.accepted_wall_ns},
                                  true);
  if (!moved && moved.error().kind != ErrorKind::io)
    HOLDFAST_TRY(undone(take_back(parts.storage.fs, row.id, row.sequence)));
  return moved;
}

// Its file can be neither read nor moved: it stays in custody, and is due to nobody in this life (R82).
Result<void> stay(Spool::Parts& parts, Sequence sequence) {
  parts.storage.life.notice(out_of_reach_text(record_directory(sequence)));
  const auto state = parts.catalog.lock_state();
  if (JournalRecord* record = state->custody.records().find(sequence)) record->unproven = false;
  return {};
}

// Whether it was begun is noted in the rejection, for the next try.
Result<void> keep(Spool::Parts& parts, Rejection& rejection, const RecordId& id, const Row& row) {
  const Sequence sequence = rejection.sequence;
  const auto frame = frame_to_keep(parts, sequence, id, row);
  if (!frame && frame.error().kind == ErrorKind::not_found) return parts.declare_lost(sequence, id);
  if (!frame && frame.error().kind == ErrorKind::out_of_reach) return stay(parts, sequence);
  if (!frame && frame.error().kind == ErrorKind::corrupt && row) {
    const auto moved = set_aside_file(parts, rejection, *row);
    return !moved && moved.error().kind == ErrorKind::out_of_reach ? stay(parts, sequence) : moved;
  }
  if (!frame) return frame.error();
  const auto header = read_header(*frame, parts.storage.keyring.namer());
  const Reason reason = reason_of(parts, rejection, *frame);
  if (reason == Reason::none) {
    back_into_line(parts, sequence);
    return {};
  }

  FrameHeader note_header;
  note_header.sequence = sequence;
  note_header.id = id;
  if (header) note_header = *header;
  Bytes note;
  parts.storage.sealer.append_note(note_header, reason, rejection.target, rejection.words, note);
  rejection.id = id;
  rejection.begun = true;
  // On the medium before the record's own place is touched (R28).
  HOLDFAST_TRY(parts.storage.files.write_quarantined(id, sequence, *frame, note));
  return move_to_quarantine(parts,
                            {sequence, id, reason, rejection.target, static_cast<RouteNumber>(note_header.route),
                             note_header.priority, frame->size() + note.size(), note_header.accepted_wall_ns},
                            row.has_value());
}

Result<void> set_aside(Spool::Parts& parts, Rejection& rejection) {
  const Sequence sequence = rejection.sequence;
  const auto row = parts.catalog.lock_index()->find(sequence);
  if (!row) return row.error();
  std::optional<RecordId> id;
  {
    const auto state = parts.catalog.lock_state();
    JournalRecord* record = state->custody.records().find(sequence);
    if (*row) {
      id = (*row)->id;
    } else if (record != nullptr && state->custody.in_custody(*record)) {
      id = record->id;
    } else {
      state->unwritten.show(sequence);
    }
    if (id && goes_on(state, rejection, *row)) return {};
  }
  if (!id) return remove_begun(parts, rejection);
  // From its file to another is no more than there was; from the journal it is.
  const RoomFor room = *row ? RoomFor::what_has_files : RoomFor::files;
  return parts.catalog.where_room_may_be(room, [&] { return keep(parts, rejection, *id, *row); });
}

}  // namespace

Result<void> Spool::Parts::set_aside_rejected() {
  for (;;) {
    std::optional<Rejection> rejection;
    {
      const auto state = catalog.lock_state();
      state->unwritten.ask_for_forgotten();
      rejection = state->unwritten.take_rejection();
    }
    if (!rejection) return {};
    auto done = set_aside(*this, *rejection);
    if (done.ok()) continue;
    const auto state = catalog.lock_state();
    state->unwritten.put_back(std::move(*rejection));
    return done;
  }
}

// A row without a file, and nothing that explains it: the loss alarm (R45).
Result<void> Spool::Parts::declare_lost(Sequence sequence, const RecordId& id) {
  IndexChange change;
  change.left.push_back(sequence);
  change.unlinked.push_back(sequence);
  change.add.lost = 1;
  HOLDFAST_TRY(catalog.apply(change, Durability::durable));
  storage.life.notice(
      fmt::format("LOST: record {} (sequence {}) has no file and nothing says why", id.short_hex(), sequence));
  const auto state = catalog.lock_state();
  forget(state, sequence);
  state->unwritten.show(sequence);
  return {};
}

}  // namespace holdfast
