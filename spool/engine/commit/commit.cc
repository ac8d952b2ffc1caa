// From arrivals to verdicts: identity, duplicates, sequence, seal, one sync (INVARIANTS.md, rules of the commit).

#include <algorithm>
#include <limits>
#include <utility>

#include "spool/engine/commit/commit.h"
#include "spool/engine/records/name_lookup.h"
#include "spool/engine/records/quarantine.h"
#include "spool/engine/records/search.h"
#include "spool/engine/state/lost_segments.h"
#include "spool/fs/reserve.h"
#include "spool/record/compared_payload.h"
#include "spool/record/copy_key.h"
#include "spool/record/derived_key.h"
#include "spool/record/site_component.h"
#include "spool/record/file_key.h"

namespace holdfast {
namespace {

constexpr std::size_t kMaxBatchBytes = 4u << 20;  // one append; bounds memory and the time of one sync
constexpr std::size_t kSealTogether = 16;         // records: what a helper of the crew takes at most
constexpr Nanoseconds kSlowSync = std::chrono::seconds(1);
constexpr std::size_t kMaxSlowSyncs = 32;

bool same_content(const Arrival& a, const Arrival& b) {
  return a.envelope.subject == b.envelope.subject && a.envelope.payload == b.envelope.payload &&
         a.envelope.original_size == b.envelope.original_size;
}

// A record has one flag for whether its times are trusted, so both must come from the same setting of the clock.
void encode_arrival(const Prepared& prepared, const Accepted& accepted, Bytes& out) {
  constexpr Nanoseconds kSmallestStep = std::chrono::seconds(1);
  const Arrival& arrival = *prepared.arrival;
  const Nanoseconds received = accepted.wall.since_1970 - (accepted.monotonic - arrival.stamped_at);
  if (arrival.stamped_at == Nanoseconds(0) ||
      std::chrono::abs(received - Nanoseconds(arrival.envelope.origin.timestamp_ns)) < kSmallestStep)
    return encode_body(prepared.key(), arrival.envelope, out);
  Envelope corrected = arrival.envelope;
  // The nanoseconds keep the messages of one request apart.
  corrected.origin.timestamp_ns = received.count() + corrected.origin.timestamp_ns % 1'000'000;
  encode_body(prepared.key(), corrected, out);
}

// Returns the number of frames. The memo comes first, so a torn batch cannot keep the settlements without it (R240).
std::uint32_t append_settlements(Storage& storage, std::vector<TargetSettlement>& settlements, const Memo& memo,
                                 Bytes& out) {
  storage.sealer.append_memo(memo, out);
  storage.sealer.append_done(settlements, out);
  return memo.version == 0 ? 1 : 2;
}

Result<void> start_segment(Storage& storage, Catalog& catalog, const CommitLock& commit_lock) {
  const std::uint64_t base = storage.take_sequence(commit_lock);
  HOLDFAST_TRY(storage.journal->start_segment(base));
  {
    const auto state = catalog.lock_state();
    state->custody.records().begin_segment(base);
    state->journal_disk_bytes = storage.journal->disk_bytes();
  }
  IndexChange note = note_of_segments(*storage.journal);
  return unless_full(catalog.apply(note, Durability::durable));  // (R257)
}

}  // namespace

void Commit::expect(std::size_t arrivals) {
  in_group_.reserve(arrivals);
  batched_.reserve(arrivals);
  unsealed_.reserve(arrivals);
}

Result<void> Commit::take(CommitRequest& request) {
  const std::size_t earlier = witnesses_.size();
  auto taken = decide_all(request);
  if (taken || taken.error().kind != ErrorKind::io) {
    if (auto filed = file_refused(); !filed) taken = std::move(filed);
  }
  // Before the next request: what has no room is not taken, and only who sent it hears of that.
  if (taken) taken = file_direct();
  if (!taken) witnesses_.resize(earlier);  // what they repeat may not be here
  return taken;
}

// Most arrivals are new. They are told so together, under each lock once (R83).
Result<void> Commit::look_ahead(std::span<Prepared> all) {
  looked_ahead_ = catalog_.reconciled();
  if (!looked_ahead_) return {};
  {
    const auto state = catalog_.lock_state();
    const auto journalled = [&](const RecordId& id) { return state->custody.records().find(id) != nullptr; };
    for (Prepared& one : all) one.fresh = !journalled(one.id) && std::ranges::none_of(one.former_ids, journalled);
  }
  const auto index = catalog_.lock_index();
  const Ledger& ledger = index->ledger();
  // The oldest file matters only once an id has been forgotten. Too low a value costs a search, but misses nothing.
  oldest_filed_ = 0;
  if (ledger.may_have_forgotten(std::nullopt, oldest_filed_)) {
    const auto oldest = index->list(0, 1);
    if (!oldest) return oldest.error();
    oldest_filed_ = oldest->empty() ? std::numeric_limits<Sequence>::max() : oldest->front().sequence;
  }
  const auto maybe_seen = [&](const RecordId& id) { return ledger.maybe_seen(id, std::nullopt); };
  for (Prepared& one : all) {
    if (one.is_new()) continue;
    if (one.position) {
      StreamPosition other = *one.position;
      other.stream_tag = one.other_tag;
      one.fresh = one.fresh && !ledger.maybe_seen(one.id, one.position) && !ledger.maybe_seen(one.id, other);
    }
    one.fresh = one.fresh &&
                (one.positional || (!maybe_seen(one.id) && std::ranges::none_of(one.former_ids, maybe_seen))) &&
                !ledger.may_have_forgotten(one.looked_up_by(), oldest_filed_);
  }
  return {};
}

bool Commit::is_fresh(const Prepared& prepared) const {
  return looked_ahead_ && prepared.fresh && !in_group_.contains(prepared.id);
}

Result<void> Commit::decide_all(CommitRequest& request) {
  HOLDFAST_TRY(look_ahead(request.prepared));
  request.verdicts.reserve(request.prepared.size());
  for (Prepared& prepared : request.prepared) {
    auto verdict = decide(prepared);
    if (!verdict) return verdict.error();
    request.verdicts.push_back(*verdict);
  }
  return {};
}

Result<Verdict> Commit::decide(Prepared& prepared) {
  if (!is_fresh(prepared)) {
    auto found = look_up(prepared);
    if (!found) return found.error();
    if (is_file_key(prepared.key())) found->same_content = true;
    const auto repeated = decide_under_former_sites(prepared, *found);
    if (!repeated) return repeated.error();
    if (*repeated) return **repeated;
    if (found->where != SeenIn::nowhere) return decide_known(prepared, *found);
    const auto known = was_at_place(prepared);
    if (!known) return known.error();
    if (*known) return Verdict{VerdictKind::duplicate, SeenIn::ledger, Reason::none, prepared.id, 0};
  }
  const Reason refused = prepared.arrival->refused;
  if (refused != Reason::none) return quarantine(prepared, {VerdictKind::refused, SeenIn::nowhere, refused, {}, 0});
  if (is_too_large(prepared))
    return quarantine(prepared, {VerdictKind::refused, SeenIn::nowhere, Reason::too_large, {}, 0});
  if (!goes_to_file(prepared)) {
    const auto waited = make_room(prepared.frame_size);
    if (!waited) return waited.error();
    if (*waited) return decide(prepared);  // it may be known by now (R83)
  }
  return take_in(prepared, {VerdictKind::accepted, SeenIn::nowhere, Reason::none, {}, 0});
}

// The verdict for a message that was accepted before a rename (R104). `found` is the result for its current key.
// Other content under a former key is a new message: the spool may be a copy of another device's. It is a conflict only
// at the same stream position, and `found` then says so.
Result<std::optional<Verdict>> Commit::decide_under_former_sites(Prepared& prepared, Found& found) {
  if (found.where != SeenIn::nowhere && found.same_content) return std::optional<Verdict>();
  const Arrival& arrival = *prepared.arrival;
  for (std::size_t i = 0; i < prepared.former_ids.size(); ++i) {
    const std::string& site = storage_.run.sites.former()[i];
    const auto under_site = [&](Result<Verdict> verdict) -> Result<std::optional<Verdict>> {
      if (!verdict) return verdict.error();
      verdict->former_site = &site;
      return std::optional(*verdict);
    };
    Prepared former = prepared;
    former.id = prepared.former_ids[i];
    former.content = content_of(storage_.keyring.namer(), former.id, arrival.envelope);
    const auto earlier = look_up(former);
    if (!earlier) return earlier.error();
    if (earlier->where == SeenIn::nowhere) continue;
    if (earlier->same_content) {
      prepared = std::move(former);
      return under_site(decide_known(prepared, *earlier));
    }
    const auto again = rename(former, conflict_key(key_with_site(arrival.identity.key, site), arrival.envelope));
    if (!again) return again.error();
    if (*again != SeenIn::nowhere)
      return under_site(kept_before(former, {VerdictKind::duplicate, *again, Reason::conflict, {}, 0}));
    if (prepared.positional) found = *earlier;
  }
  return std::optional<Verdict>();
}

// Other content under a known identity is never dropped (R16); the same, when the source asks for it, kept once.
Result<Verdict> Commit::decide_known(Prepared& prepared, const Found& found) {
  const Arrival& arrival = *prepared.arrival;
  Verdict verdict{VerdictKind::duplicate, found.where, Reason::none, prepared.id, 0};
  std::string key;
  if (!found.same_content) {
    verdict.kind = VerdictKind::conflict;
    verdict.reason = Reason::conflict;
    key = conflict_key(arrival.identity.key, arrival.envelope);
  } else {
    const auto redelivery = is_redelivery(prepared);
    if (!redelivery) return redelivery.error();
    if (*redelivery) return verdict;
    if (arrival.on_duplicate == OnDuplicate::skip || arrival.refused != Reason::none) {
      if (prepared.position) witnesses_.push_back(prepared.witness());
      return verdict;
    }
    verdict.reason = Reason::duplicate;
    key = duplicate_key(arrival.identity.key, local_origin(arrival.envelope));
  }
  const auto again = rename(prepared, std::move(key));
  if (!again) return again.error();
  if (*again != SeenIn::nowhere) return kept_before(prepared, {VerdictKind::duplicate, *again, verdict.reason, {}, 0});
  const bool forward = verdict.kind == VerdictKind::conflict && arrival.on_conflict == OnConflict::forward &&
                       arrival.refused == Reason::none && !is_too_large(prepared);
  return forward ? take_in(prepared, verdict) : quarantine(prepared, verdict);
}

// What equals an earlier conflict is skipped; where it is not that very message, its place is remembered all the same.
Result<Verdict> Commit::kept_before(const Prepared& prepared, Verdict verdict) {
  const auto redelivery = is_redelivery(prepared);
  if (!redelivery) return redelivery.error();
  if (!*redelivery && prepared.position) witnesses_.push_back(prepared.witness());
  verdict.id = prepared.id;
  return verdict;
}

Result<SeenIn> Commit::rename(Prepared& prepared, std::string key) {
  const Arrival& arrival = *prepared.arrival;
  prepared.own_key = std::move(key);
  prepared.id = storage_.keyring.namer().record_id(prepared.own_key);
  prepared.content = content_of(storage_.keyring.namer(), prepared.id, arrival.envelope);
  prepared.positional = false;
  prepared.position = storage_.places.of_record(local_origin(arrival.envelope), false);
  prepared.frame_size = sealed_frame_size(encoded_size(prepared.own_key, arrival.envelope));
  const auto found = look_up(prepared);
  if (!found) return found.error();
  return found->where;
}

// The same message of the stream once more: by its place, which is remembered of every message that was taken.
Result<bool> Commit::is_redelivery(const Prepared& prepared) {
  if (prepared.positional) return true;
  if (!prepared.position) return false;
  if (const auto earlier = in_group_.find(prepared.id); earlier != in_group_.end())
    return local_origin((*earlier)->arrival->envelope) == local_origin(prepared.arrival->envelope);
  {
    const auto state = catalog_.lock_state();
    if (const JournalRecord* record = state->custody.records().find(prepared.id);
        record && state->custody.records().position_of(record->sequence) == prepared.position)
      return true;
  }
  const auto index = catalog_.lock_index();
  const auto seen = index->ledger().find(prepared.id, prepared.position);
  if (!seen) return seen.error();
  return seen->has_value();
}

// The very message was taken before, or published aside, whatever named it then: its key may be forgotten, or made in
// another way now. What the journal has is found by its key.
Result<bool> Commit::was_at_place(const Prepared& prepared) {
  if (!prepared.position) return false;
  const auto index = catalog_.lock_index();
  StreamPosition place = *prepared.position;
  for (const std::uint64_t tag : {place.stream_tag, prepared.other_tag}) {
    place.stream_tag = tag;
    if (!index->ledger().maybe_seen(prepared.id, place)) continue;
    const auto seen = index->ledger().find(prepared.id, place);
    if (!seen) return seen.error();
    if (seen->has_value()) return true;
  }
  return false;
}

// On the medium before they are acknowledged: the power that takes them may set the stream back, too.
Result<void> Commit::remember_witnesses() {
  if (witnesses_.empty()) return {};
  IndexChange change;
  change.remember = LedgerBatch(std::exchange(witnesses_, {}));
  return catalog_.apply(change, Durability::durable);
}

bool Commit::is_too_large(const Prepared& prepared) const {
  constexpr std::uint64_t kCopyOverhead = 1024;  // its key's prefix and its provenance
  const std::uint64_t limit =
      storage_.options.limits.max_record_bytes + (is_copy_key(prepared.key()) ? kCopyOverhead : 0);
  return prepared.frame_size > limit + kFrameHeaderSize + kFrameTagSize;
}

Result<Verdict> Commit::take_in(Prepared& prepared, Verdict verdict) {
  auto sequence = goes_to_file(prepared) ? add_to_files(prepared) : add_to_batch(prepared);
  if (!sequence && concerns_one_name(sequence.error().kind)) {
    // No file of that name can be made: what the journal is too small for goes to quarantine (R18, R82).
    if (prepared.frame_size > storage_.journal->largest_frame())
      return quarantine(prepared, {VerdictKind::refused, SeenIn::nowhere, Reason::unfiled, {}, 0});
    sequence = add_to_batch(prepared);
  }
  if (!sequence) return sequence.error();
  in_group_.insert(&prepared);
  verdict.id = prepared.id;
  verdict.sequence = *sequence;
  return verdict;
}

// What the journal is too small for goes to its file at once (R12).
bool Commit::goes_to_file(const Prepared& prepared) const {
  return storage_.options.linger.count() == 0 || prepared.frame_size > storage_.journal->largest_frame();
}

Result<Commit::Found> Commit::look_up(Prepared& prepared) {
  if (const auto earlier = in_group_.find(prepared.id); earlier != in_group_.end()) {
    return Found{SeenIn::batch, same_content(*(*earlier)->arrival, *prepared.arrival)};
  }
  std::optional<ContentDigest> content;
  bool left = false;
  {
    const auto state = catalog_.lock_state();
    if (const JournalRecord* record = state->custody.records().find(prepared.id)) {
      content = record->content;
      left = record->place != Place::filed && !state->custody.in_custody(*record);
    }
  }
  if (!content) return look_up_older(prepared);
  return Found{left ? SeenIn::ledger : SeenIn::custody, *content == prepared.content};
}

// What the ledger knows may still be in a file: only the file's absence says that it left (R47). So may what it does
// not know, until files and index have been compared (R46), or when it had to forget (R84).
Result<Commit::Found> Commit::look_up_older(Prepared& prepared) {
  if (prepared.is_new()) return Found{};
  std::optional<Seen> seen;
  bool may_be_filed = !catalog_.reconciled();
  {
    const auto index = catalog_.lock_index();
    Ledger& ledger = index->ledger();
    if (ledger.maybe_seen(prepared.id, prepared.looked_up_by())) {
      auto answer = ledger.find(prepared.id, prepared.looked_up_by());
      if (!answer) return answer.error();
      seen = *answer;
    }
    may_be_filed = may_be_filed || ledger.may_have_forgotten(prepared.looked_up_by(), oldest_filed_);
  }
  if (!seen && !may_be_filed) return Found{};
  if (!seen) {
    // A year's backlog has 2,000 directories, and none has a key that this device has just generated.
    if (is_generated_key(prepared.arrival->identity.key) && !prepared.arrival->envelope.provenance) return Found{};
    const auto header = search_files(storage_, catalog_, commit_lock_->direct, prepared.id);
    if (!header) return header.error();
    return *header ? Found{SeenIn::custody, (*header)->content == prepared.content} : Found{};
  }
  const auto header = find_by_name(storage_, catalog_, prepared.id, seen->record);
  if (header) return Found{SeenIn::custody, header->content == prepared.content};
  if (!is_no_record(header.error().kind)) return header.error();
  return Found{SeenIn::ledger, std::equal(seen->content.begin(), seen->content.end(), prepared.content.bytes.begin())};
}

FrameHeader Commit::header_of(const Prepared& prepared, Sequence sequence) const {
  const Arrival& arrival = *prepared.arrival;
  FrameHeader header = storage_.sealer.header(accepted_, sequence, prepared.id, arrival.route, arrival.priority);
  header.content = prepared.content;
  return header;
}

// Set aside before anything may be acknowledged (R13): take() ends with file_refused(). Without room its neighbours go
// on (R74).
Result<Verdict> Commit::quarantine(Prepared& prepared, Verdict verdict) {
  if (!quarantine_admits(storage_, catalog_, refused_.bytes() + prepared.frame_size, refused_.records().size() + 1))
    return Verdict{VerdictKind::not_taken, SeenIn::nowhere, verdict.reason, {}, 0};
  const Sequence sequence = storage_.take_sequence(commit_lock_);
  FrameHeader header = header_of(prepared, sequence);
  Bytes body, frame, note;
  encode_arrival(prepared, accepted_, body);
  storage_.sealer.seal(header, body, frame);
  storage_.sealer.append_note(header, verdict.reason, TargetNumber{}, "", note);
  HOLDFAST_TRY(refused_.write({sequence, prepared.id, verdict.reason, TargetNumber{}, prepared.arrival->route,
                               header.priority, frame.size() + note.size(), header.accepted_wall_ns},
                              frame, note));
  refused_identities_.push_back(prepared.ledger_entry());
  in_group_.insert(&prepared);
  if (refused_.is_full()) HOLDFAST_TRY(file_refused());
  verdict.id = prepared.id;
  verdict.sequence = sequence;
  return verdict;
}

// The rows need no sync, because a start finds the files.
Result<void> Commit::file_refused() {
  if (refused_.records().empty()) return {};
  Result<void> filed = refused_.sync();
  IndexChange change;
  change.set_aside = refused_.take();
  change.remember = std::exchange(refused_identities_, {});
  change.add.taken = change.set_aside.size();
  if (filed) filed = catalog_.apply(change, Durability::lazy);
  if (filed || filed.error().kind == ErrorKind::io) return filed;
  // A later request of this group must not take them for stored.
  for (const QuarantinedRecord& record : change.set_aside) {
    in_group_.erase(record.id);
    HOLDFAST_TRY(undone(storage_.files.remove_quarantined(record.id, record.sequence)));
  }
  HOLDFAST_TRY(undone(storage_.files.sync_quarantine()));
  return filed;
}

// Records become due in the order of their sequences, whichever way each goes: a reader's cursor that has passed one
// never looks back (R15).
Result<Sequence> Commit::add_to_batch(Prepared& prepared) {
  HOLDFAST_TRY(make_room(prepared.frame_size));
  if (frames_ == 0) add_done_frame(prepared.frame_size);

  // Only now: a segment's base is below every sequence in it.
  const Sequence sequence = storage_.take_sequence(commit_lock_);
  const FrameSpot spot{0, static_cast<std::uint32_t>(commit_lock_->batch.size() - kBatchHeaderSize),
                       static_cast<std::uint32_t>(prepared.frame_size)};
  // The body is encoded into its frame, and encrypted there.
  Bytes& batch = commit_lock_->batch;
  const std::size_t end = batch.size() + spot.size;
  batch.resize(batch.size() + kFrameHeaderSize);
  encode_arrival(prepared, accepted_, batch);
  CHECK(batch.size() + kFrameTagSize == end);
  batch.resize(end);
  JournalRecord& record =
      batched_.emplace_back(journal_record(header_of(prepared, sequence), spot, prepared.ledger_entry()));
  record.accepted = accepted_.monotonic;
  record.this_life = true;
  unsealed_.push_back(&prepared);
  ++frames_;
  return sequence;
}

// The frame of each into its place.
void Commit::seal_batch() {
  const std::size_t grain = grain_for(unsealed_.size(), commit_lock_->batch.size(), kSealTogether);
  crew_.share(unsealed_.size(), grain, [this](std::size_t first, std::size_t last) {
    for (std::size_t i = first; i < last; ++i) {
      const Prepared& prepared = *unsealed_[i];
      const JournalRecord& record = batched_[i];
      FrameHeader header = header_of(prepared, record.sequence);
      const std::span place =
          std::span(commit_lock_->batch).subspan(kBatchHeaderSize + record.spot.offset, record.spot.size);
      storage_.sealer.seal_at(place, header, place.subspan(kFrameHeaderSize, place.size() - sealed_frame_size(0)));
    }
  });
  unsealed_.clear();
}

// What was settled meanwhile rides on this sync; it must leave room for the first frame (R196).
void Commit::add_done_frame(std::size_t frame_size) {
  std::vector<TargetSettlement> settlements;
  Memo memo;
  {
    const auto state = catalog_.lock_state();
    const std::size_t waiting = state->unwritten.done(), size = kFrameHeaderSize + largest_done_list(waiting);
    if (waiting == 0 || !storage_.journal->fits(Sealer::memo_frame_size(state->memo) + size + frame_size)) return;
    settlements = state->unwritten.take_done();
    memo = state->memo;
  }
  frames_ += append_settlements(storage_, settlements, memo, commit_lock_->batch);
}

// True: the commit lock was let go meanwhile.
Result<bool> Commit::make_room(std::size_t frame_size) {
  HOLDFAST_TRY(file_direct());
  const std::size_t pending = commit_lock_->batch.size() - kBatchHeaderSize;
  if (storage_.journal->fits(pending + frame_size) && pending + frame_size <= kMaxBatchBytes) return false;
  HOLDFAST_TRY(file_refused());  // before the commit lock is released (R83)
  HOLDFAST_TRY(append());  // a batch never crosses a segment (R11)
  return find_segment_for(frame_size);
}

Result<bool> Commit::find_segment_for(std::size_t frame_size) {
  bool let_go = false;
  while (!storage_.journal->fits(frame_size)) {
    if (storage_.journal->free_segments() > 0) {
      HOLDFAST_TRY(start_segment(storage_, catalog_, commit_lock_));
      continue;
    }
    // The ring is full: the oldest segment goes to files first. Nobody else commits meanwhile: this one leads.
    looked_ahead_ = false;
    oldest_filed_ = 0;
    let_go = true;
    HOLDFAST_TRY(commit_lock_.unlocked(free_segment_));
  }
  return let_go;
}

Result<void> Commit::append() {
  if (frames_ == 0) return {};
  seal_batch();
  const auto puts = static_cast<std::uint32_t>(batched_.size());
  const Nanoseconds before = storage_.clock.monotonic();
  auto first = storage_.journal->append(commit_lock_->batch, frames_, puts);
  if (!first) return first.error();
  const Nanoseconds took = storage_.clock.monotonic() - before;
  take_custody(*first);
  if (frames_ > puts) catalog_.lock_state()->unwritten.done_lists_are_durable(1);
  frames_ = 0;
  commit_lock_->batch.assign(kBatchHeaderSize, 0);
  if (took >= kSlowSync) {
    const auto state = catalog_.lock_state();
    state->slow_syncs.emplace_back(before + took, took);
    if (state->slow_syncs.size() > kMaxSlowSyncs) state->slow_syncs.pop_front();
  }
  return {};
}

// The batch is on the medium: from here on its records are in custody.
void Commit::take_custody(FrameSpot first) {
  const auto state = catalog_.lock_state();
  for (NewJournalRecord& record : batched_) {
    record.spot.segment = first.segment;
    record.spot.offset += first.offset;
    state->custody.add(std::move(record));
  }
  batched_.clear();
}

Result<Sequence> Commit::add_to_files(Prepared& prepared) {
  HOLDFAST_TRY(append());
  const Sequence sequence = storage_.take_sequence(commit_lock_);
  FrameHeader header = header_of(prepared, sequence);
  // Encrypted in place, so that a large record is in memory only twice.
  Bytes frame(kFrameHeaderSize);
  frame.reserve(static_cast<std::size_t>(prepared.frame_size));
  encode_arrival(prepared, accepted_, frame);
  const std::size_t body_size = frame.size() - kFrameHeaderSize;
  frame.resize(frame.size() + kFrameTagSize);
  storage_.sealer.seal_at(frame, header, ByteView(frame).subspan(kFrameHeaderSize, body_size));
  // Whether or not the lot is synced at once, this file is: nothing else holds the record.
  const RoomFor room = frame.size() > storage_.journal->largest_frame() ? RoomFor::large_files : RoomFor::files;
  // The first file of an empty spool may take whatever space there is.
  if (const auto space = check_space_for_settlements(storage_.fs, frame.size()); !space) {
    if (space.error().kind != ErrorKind::full || !direct_.empty() || catalog_.lock_index()->records() > 0)
      return space.error();
  }
  HOLDFAST_TRY(
      catalog_.where_room_may_be(room, [&] { return commit_lock_->direct.write(prepared.id, sequence, frame); }));
  direct_.push_back(journal_record(header, {0, 0, static_cast<std::uint32_t>(frame.size())}, prepared.ledger_entry()));
  return sequence;
}

Result<void> Commit::file_direct() {
  if (direct_.empty()) return {};
  HOLDFAST_TRY(commit_lock_->direct.sync());
  IndexChange change;
  {
    const auto state = catalog_.lock_state();
    for (const NewJournalRecord& record : direct_) {
      change.filed.push_back(row_of(record, all_targets(state->custody.route(record.route))));
      change.remember.push_back(ledger_entry(record, record.position));
    }
  }
  change.add.taken = direct_.size();
  auto applied =
      catalog_.where_room_may_be(RoomFor::files, [&] { return catalog_.apply(change, Durability::durable); });
  if (!applied && applied.error().kind != ErrorKind::io) {
    // Not taken: nobody who sent the same in this group may be told that it is here.
    for (const JournalRecord& record : std::exchange(direct_, {})) {
      in_group_.erase(record.id);
      HOLDFAST_TRY(undone(storage_.files.remove(record.id, record.sequence)));
    }
  }
  HOLDFAST_TRY(applied);
  direct_.clear();
  return {};
}

// A duplicate's place is remembered only behind the record that it repeats (R58).
Result<void> Commit::finish() {
  HOLDFAST_TRY(append());
  HOLDFAST_TRY(file_direct());
  return remember_witnesses();
}

Result<void> write_done_frames(Storage& storage, Catalog& catalog) {
  const auto commit_lock = storage.lock_commit();
  auto settlements = catalog.lock_state()->unwritten.take_done();
  if (settlements.empty()) return {};
  Bytes done(kBatchHeaderSize);
  const Memo memo = catalog.lock_state()->memo;
  const std::uint32_t frames = append_settlements(storage, settlements, memo, done);
  const std::size_t size = done.size() - kBatchHeaderSize;
  if (!storage.journal->fits(size) && storage.journal->free_segments() > 0) {
    HOLDFAST_TRY(unless_full(start_segment(storage, catalog, commit_lock)));
  }
  // Without room there is no frame: a cut then costs a duplicate, and the settling goes on.
  if (!storage.journal->fits(size)) {
    catalog.lock_state()->unsettled_segments = storage.journal->in_use().size();
    return {};
  }
  HOLDFAST_TRY(storage.journal->append(done, frames, 0));
  catalog.lock_state()->unwritten.done_lists_are_durable(1);
  return {};
}

}  // namespace holdfast
