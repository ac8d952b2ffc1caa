// The quarantine, as an operator sees it: list, show, requeue, drop.

#include <fmt/format.h>

#include "spool/engine/parts.h"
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
Result<Requeued> for_each_quarantined(Spool::Parts& parts, const RecordFilter& filter,
                                      const std::function<Result<bool>(const QuarantinedRecord&)>& act) {
  Requeued acted;
  for (Sequence after = 0;;) {
    const auto some = parts.catalog.lock_index()->list_quarantine(after, kPage);
    if (!some) return some.error();
    for (const QuarantinedRecord& record : *some) {
      after = record.sequence;
      bool wanted = filter.may_match(record.sequence, record.id);
      wanted = wanted && (!filter.target || *filter.target == record.target);
      wanted = wanted && (!filter.reason || *filter.reason == record.reason);
      if (wanted && filter.subject) {
        auto bytes = parts.storage.files.read_quarantined(record.id, record.sequence);
        if (!bytes && !is_no_record(bytes.error().kind)) return bytes.error();
        const Opened opened = bytes ? open_quarantined(*bytes, parts.storage.keyring) : Opened{};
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

// The tombstone stays until the unlink is on the medium: a file that comes back after a cut meets it.
Result<void> drop_from_quarantine(Spool::Parts& parts, const QuarantinedRecord& record, IndexChange change) {
  change.quarantine_dropped.emplace_back(record.id, record.sequence);
  change.entombed.push_back(record.sequence);
  HOLDFAST_TRY(parts.catalog.apply(change, Durability::durable));
  return parts.leaving.remove_quarantined({{record.id, record.sequence}});
}

// Whether another record of this identity is here; of one that was renamed: or ever was (R62). With the commit lock:
// none comes meanwhile.
Result<bool> is_taken(Spool::Parts& parts, const LedgerEntry& identity, bool renamed) {
  {
    const auto state = parts.catalog.lock_state();
    const JournalRecord* record = state->custody.records().find(identity.id);
    if (record != nullptr && (renamed || state->custody.in_custody(*record))) return true;
  }
  const auto found =
      parts.catalog.lock_index()->ledger().find(identity.id, identity.positional ? identity.position : std::nullopt);
  if (!found) return found.error();
  const std::optional<Seen>& seen = *found;
  if (seen && renamed) return true;
  if (!seen) {
    const auto header = search_files(parts, parts.lot, identity.id);
    return header ? Result<bool>(header->has_value()) : header.error();
  }
  const auto header = parts.storage.files.peek(identity.id, seen->record);
  if (!header && !is_no_record(header.error().kind)) return header.error();
  return header.ok();
}

// What it is known by in custody. What was refused is named anew, for targets and ledger; what was not keeps the name
// that it may have been sent by.
LedgerEntry name_anew(Spool::Parts& parts, const RecordId& id, const std::optional<Identity>& identity,
                      OpenedBody& opened) {
  LedgerEntry entry{id, {}, false, opened.header.content};
  RecordBody& body = opened.body;
  if (identity && is_refused_key(body.key)) {
    body.key = identity->key;
    entry.id = parts.storage.keyring.namer().record_id(body.key);
    entry.content = content_of(parts.storage.keyring.namer(), entry.id, body.envelope);
  }
  parts.storage.places.note(body, entry);
  return entry;
}

// Sealed again under a sequence of its own, into a file that is on the medium before the quarantine loses it.
Result<bool> requeue_one(Spool::Parts& parts, const QuarantinedRecord& record, const Spool::Reroute& reroute) {
  auto bytes = parts.storage.files.read_quarantined(record.id, record.sequence);
  if (!bytes && is_no_record(bytes.error().kind)) return false;
  if (!bytes) return bytes.error();
  Opened opened = open_quarantined(*bytes, parts.storage.keyring);
  if (!opened.record) return false;
  RecordBody& body = opened.record->body;
  const auto way = reroute(body.envelope);
  if (!way) return false;
  LedgerEntry identity = name_anew(parts, record.id, way->identity, *opened.record);
  if (encoded_size(body.key, body.envelope) > kMaxFrameBody) return false;

  // With the commit lock: records become due in the order of their sequences.
  const auto commit_lock = parts.storage.lock_commit();
  const bool renamed = identity.id != record.id;
  const auto taken = is_taken(parts, identity, renamed);
  if (!taken) return taken.error();
  if (*taken) return false;
  FrameHeader header = parts.storage.sealer.header(parts.storage.sealer.now(), parts.storage.take_sequence(commit_lock),
                                                   identity.id, way->route, record.priority);
  header.content = identity.content;
  identity.record = header.sequence;
  Bytes plain, frame;
  encode_body(body.key, body.envelope, plain);
  parts.storage.sealer.seal(header, plain, frame);
  auto written = parts.lot.write_synced(identity.id, header.sequence, frame);
  if (!written && (written.error().kind == ErrorKind::exists || is_no_record(written.error().kind))) return false;
  HOLDFAST_TRY(written);
  const auto move = [&]() -> Result<void> {
    HOLDFAST_TRY(parts.sync_files());
    IndexChange change;
    change.filed.push_back(row_of(header, all_targets(route_of(parts.manifest, way->route))));
    change.remember.push_back(identity);
    return drop_from_quarantine(parts, record, std::move(change));
  };
  auto moved = move();
  if (!moved && moved.error().kind != ErrorKind::io)
    HOLDFAST_TRY(undone(parts.lot.remove(identity.id, header.sequence)));
  HOLDFAST_TRY(moved);
  return true;
}

}  // namespace

Result<std::vector<QuarantinedRecord>> Spool::list_quarantine(Sequence after, std::size_t limit) {
  if (const auto error = parts_->storage.life.over()) return *error;
  const auto index = parts_->catalog.lock_index();
  auto rows = index->list_quarantine(after, limit);
  if (!rows) return parts_->storage.life.fail(rows.error());
  return rows;
}

Result<OpenedRecord> Spool::show_quarantined(const std::string& id_prefix) {
  std::optional<QuarantinedRecord> found;
  for (Sequence after = 0;;) {
    auto some = list_quarantine(after, kPage);
    if (!some) return some.error();
    for (const QuarantinedRecord& record : *some) {
      after = record.sequence;
      if (!record.id.hex().starts_with(id_prefix)) continue;
      if (found) return Error{ErrorKind::invalid, "more than one quarantined record's id begins with " + id_prefix};
      found = record;
    }
    if (some->size() < kPage) break;
  }
  if (!found || id_prefix.empty())
    return Error{ErrorKind::not_found, "no record in quarantine has an id that begins with " + id_prefix};
  auto bytes = parts_->storage.files.read_quarantined(found->id, found->sequence);
  if (!bytes) return bytes.error();
  Opened opened = open_quarantined(*bytes, parts_->storage.keyring);
  OpenedRecord shown;
  shown.summary = {found->sequence,         found->id, found->route, found->priority, found->size,
                   found->accepted_wall_ns, {},        true};
  if (opened.record) shown.body = std::move(opened.record->body);
  shown.reason = found->reason;
  shown.words = std::move(opened.note.words);
  return shown;
}

Result<Requeued> Spool::requeue(const RecordFilter& filter, const Reroute& reroute) {
  Parts& parts = *parts_;
  if (const auto error = parts.storage.life.over()) return *error;
  auto requeued = [&] {
    const std::lock_guard upkeep(parts.upkeep_mutex);
    return for_each_quarantined(parts, filter,
                                [&](const QuarantinedRecord& record) { return requeue_one(parts, record, reroute); });
  }();
  if (!requeued) return parts.storage.life.fail(requeued.error());
  parts.catalog.notify();
  return requeued;
}

Result<std::uint64_t> Spool::drop_quarantined(const RecordFilter& filter, bool dry_run) {
  Parts& parts = *parts_;
  if (const auto error = parts.storage.life.over()) return *error;
  const std::lock_guard upkeep(parts.upkeep_mutex);
  auto dropped = for_each_quarantined(parts, filter, [&](const QuarantinedRecord& record) -> Result<bool> {
    if (dry_run) return true;
    IndexChange change;
    change.add.discarded = 1;
    HOLDFAST_TRY(drop_from_quarantine(parts, record, std::move(change)));
    return true;
  });
  if (!dropped) return parts.storage.life.fail(dropped.error());
  return dropped->changed;
}

Result<QuarantinedRecord> Spool::Parts::describe_quarantined(const RecordId& id, Sequence sequence,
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
