// The quarantine, as an operator sees it: show, requeue, drop.

#include "spool/engine/quarantine.h"

#include "spool/engine/search.h"
#include "spool/format/note.h"
#include "spool/record/compared_payload.h"
#include "spool/record/subject.h"

namespace holdfast {
namespace {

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

// Calls `act` for each quarantined record that the filter matches; counts how many times it said true, and false.
Result<Requeued> for_each_quarantined(Storage& storage, Catalog& catalog, const RecordFilter& filter,
                                      const std::function<Result<bool>(const QuarantinedRecord&)>& act) {
  Requeued acted;
  for (Sequence after = 0;;) {
    const auto some = catalog.lock_index()->list_quarantine(after, kPage);
    if (!some) return some.error();
    for (const QuarantinedRecord& record : *some) {
      after = record.sequence;
      bool wanted = filter.may_match(record.sequence, record.id);
      wanted = wanted && (!filter.target || *filter.target == record.target);
      wanted = wanted && (!filter.reason || *filter.reason == record.reason);
      if (wanted && filter.subject) {
        auto bytes = storage.files.read_quarantined(record.id, record.sequence);
        if (!bytes && !is_no_record(bytes.error().kind)) return bytes.error();
        const Opened opened = bytes ? open_quarantined(*bytes, storage.keyring) : Opened{};
        wanted = opened.record && subject_matches(*filter.subject, opened.record->body.envelope.subject);
      }
      if (!wanted) continue;
      auto done = act(record);
      if (!done) return done.error();
      ++(*done ? acted.changed : acted.stayed);
    }
    if (some->size() < kPage) return acted;
  }
}

// What it is known by in custody. What was refused is named anew, for targets and ledger; what was not keeps the name
// that it may have been sent by.
LedgerEntry name_anew(const Storage& storage, const RecordId& id, const std::optional<Identity>& identity,
                      OpenedBody& opened) {
  LedgerEntry entry{id, {}, false, opened.header.content};
  RecordBody& body = opened.body;
  if (identity && is_refused_key(body.key)) {
    body.key = identity->key;
    entry.id = storage.keyring.namer().record_id(body.key);
    entry.content = content_of(storage.keyring.namer(), entry.id, body.envelope);
  }
  storage.places.note(body, entry);
  return entry;
}

}  // namespace

// The tombstone stays until the unlink is on the medium: a file that comes back after a cut meets it.
Result<void> Quarantine::drop_from_quarantine(const QuarantinedRecord& record, IndexChange change) {
  change.quarantine_dropped.emplace_back(record.id, record.sequence);
  change.entombed.push_back(record.sequence);
  HOLDFAST_TRY(catalog_.apply(change, Durability::durable));
  return changes_.leaving.remove_quarantined({{record.id, record.sequence}});
}

// Whether another record of this identity is here; of one that was renamed: or ever was (R62). With the commit lock:
// none comes meanwhile.
Result<bool> Quarantine::is_taken(const CommitLock&, const LedgerEntry& identity, bool renamed) {
  {
    const auto state = catalog_.lock_state();
    const JournalRecord* record = state->custody.records().find(identity.id);
    if (record != nullptr && (renamed || state->custody.in_custody(*record))) return true;
  }
  const auto found =
      catalog_.lock_index()->ledger().find(identity.id, identity.positional ? identity.position : std::nullopt);
  if (!found) return found.error();
  const std::optional<Seen>& seen = *found;
  if (seen && renamed) return true;
  if (!seen) {
    const auto header = search_files(storage_.files, catalog_, changes_.lot, identity.id);
    return header ? Result<bool>(header->has_value()) : header.error();
  }
  const auto header = storage_.files.peek(identity.id, seen->record);
  if (!header && !is_no_record(header.error().kind)) return header.error();
  return header.ok();
}

// Sealed again under a sequence of its own, into a file that is on the medium before the quarantine loses it.
Result<bool> Quarantine::requeue_one(const QuarantinedRecord& record, const Spool::Reroute& reroute) {
  auto bytes = storage_.files.read_quarantined(record.id, record.sequence);
  if (!bytes && is_no_record(bytes.error().kind)) return false;
  if (!bytes) return bytes.error();
  Opened opened = open_quarantined(*bytes, storage_.keyring);
  if (!opened.record) return false;
  RecordBody& body = opened.record->body;
  const auto way = reroute(body.envelope);
  if (!way) return false;
  LedgerEntry identity = name_anew(storage_, record.id, way->identity, *opened.record);
  if (encoded_size(body.key, body.envelope) > kMaxFrameBody) return false;

  // With the commit lock: records become due in the order of their sequences.
  const auto commit_lock = storage_.lock_commit();
  const bool renamed = identity.id != record.id;
  const auto taken = is_taken(commit_lock, identity, renamed);
  if (!taken) return taken.error();
  if (*taken) return false;
  FrameHeader header = storage_.sealer.header(storage_.sealer.now(), storage_.take_sequence(commit_lock), identity.id,
                                              way->route, record.priority);
  header.content = identity.content;
  identity.record = header.sequence;
  Bytes plain, frame;
  encode_body(body.key, body.envelope, plain);
  storage_.sealer.seal(header, plain, frame);
  auto written = changes_.lot.write_synced(identity.id, header.sequence, frame);
  if (!written && (written.error().kind == ErrorKind::exists || is_no_record(written.error().kind))) return false;
  HOLDFAST_TRY(written);
  const auto move = [&]() -> Result<void> {
    HOLDFAST_TRY(changes_.sync_files());
    IndexChange change;
    change.filed.push_back(row_of(header, all_targets(route_of(manifest_, way->route))));
    change.remember.push_back(identity);
    return drop_from_quarantine(record, std::move(change));
  };
  auto moved = move();
  if (!moved && moved.error().kind != ErrorKind::io)
    HOLDFAST_TRY(undone(changes_.lot.remove(identity.id, header.sequence)));
  HOLDFAST_TRY(moved);
  return true;
}

Result<Requeued> Quarantine::requeue(const RecordFilter& filter, const Spool::Reroute& reroute) {
  return for_each_quarantined(storage_, catalog_, filter,
                              [&](const QuarantinedRecord& record) { return requeue_one(record, reroute); });
}

Result<Requeued> Quarantine::drop(const RecordFilter& filter, bool dry_run) {
  return for_each_quarantined(storage_, catalog_, filter, [&](const QuarantinedRecord& record) -> Result<bool> {
    if (dry_run) return true;
    IndexChange change;
    change.add.discarded = 1;
    HOLDFAST_TRY(drop_from_quarantine(record, std::move(change)));
    return true;
  });
}

Result<OpenedRecord> read_quarantined(Storage& storage, const QuarantinedRecord& row) {
  auto bytes = storage.files.read_quarantined(row.id, row.sequence);
  if (!bytes) return bytes.error();
  Opened opened = open_quarantined(*bytes, storage.keyring);
  OpenedRecord shown;
  shown.summary = {row.sequence, row.id, row.route, row.priority, row.size, row.accepted_wall_ns, {}, true};
  if (opened.record) shown.body = std::move(opened.record->body);
  shown.reason = row.reason;
  shown.words = std::move(opened.note.words);
  return shown;
}

Result<QuarantinedRecord> describe_quarantined(Storage& storage, const RecordId& id, Sequence sequence,
                                               LedgerEntry& identity) {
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
    identity.content = header->content;
  }
  if (opened.record) storage.places.note(opened.record->body, identity);
  return record;
}

}  // namespace holdfast
