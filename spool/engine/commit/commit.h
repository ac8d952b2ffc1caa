// One group of arrivals on its way to the disk, from verdicts to one sync (INVARIANTS.md, rules of the commit). Private
// to this room.
#pragma once

#include <algorithm>
#include <functional>
#include <optional>
#include <vector>

#include "spool/arrival.h"
#include "spool/base/crew.h"
#include "spool/engine/state/storage.h"
#include "spool/files/quarantine_page.h"

namespace holdfast {

// An arrival with what can be computed of it without a lock.
struct Prepared {
  const Arrival* arrival = nullptr;
  RecordId id;
  ContentDigest content;
  std::optional<StreamPosition> position;
  bool positional = false;      // as LedgerEntry
  std::uint64_t other_tag = 0;  // that the place would have if it were the identity, or were not
  std::size_t frame_size = 0;
  bool fresh = false;   // unknown to custody and ledger when its request was looked at
  std::string own_key;  // not the arrival's: of a conflict, of a duplicate that is kept
  // Its id under each of SiteHistory::former(). Empty if the key has no site, or cannot be repeated.
  std::vector<RecordId> former_ids;

  const std::string& key() const { return own_key.empty() ? arrival->identity.key : own_key; }
  bool is_new() const { return arrival->is_new && own_key.empty() && !position; }  // (R236)
  std::optional<StreamPosition> looked_up_by() const { return positional ? position : std::nullopt; }
  LedgerEntry ledger_entry() const { return {id, position, positional, content}; }
  // Of a message that is no record: where it stood, and nothing of what it was.
  LedgerEntry witness() const { return {RecordId{}, position, true, ContentDigest{}}; }
};

// How many of `records`, which have `bytes` in all, a thread of the pool takes at once: `most`, or fewer large ones.
inline std::size_t grain_for(std::size_t records, std::size_t bytes, std::size_t most) {
  constexpr std::size_t kGrainBytes = 64u << 10;
  return std::clamp<std::size_t>(records / (bytes / kGrainBytes + 1), 1, most);
}

struct CommitRequest {
  std::vector<Prepared> prepared;
  std::vector<Verdict> verdicts;
  std::optional<Error> error;
  bool done = false;
};

// Makes a journal segment free when the ring is full. Called with no lock held.
using FreeSegment = std::function<Result<void>()>;

// Holds the commit lock from construction to destruction, except while it calls FreeSegment.
class Commit {
 public:
  Commit(Storage& storage, Catalog& catalog, Crew& crew, const FreeSegment& free_segment)
      : storage_(storage), catalog_(catalog), crew_(crew), free_segment_(free_segment) {
    commit_lock_->batch.assign(kBatchHeaderSize, 0);
  }

  // Of so many arrivals at most.
  void expect(std::size_t arrivals);
  // Verdicts are filled in; they count only when finish() has returned well.
  Result<void> take(CommitRequest& request);
  Result<void> finish();

 private:
  struct Found {
    SeenIn where = SeenIn::nowhere;
    bool same_content = true;
  };
  Result<Found> look_up(Prepared& prepared);
  Result<Found> look_up_older(Prepared& prepared);
  Result<void> decide_all(CommitRequest& request);
  Result<void> look_ahead(std::span<Prepared> all);
  bool is_fresh(const Prepared& prepared) const;
  Result<Verdict> decide(Prepared& prepared);
  Result<std::optional<Verdict>> decide_under_former_sites(Prepared& prepared, Found& found);
  Result<Verdict> decide_known(Prepared& prepared, const Found& found);
  Result<Verdict> kept_before(const Prepared& prepared, Verdict verdict);
  // Known by another key from here on. Returns where that is known from.
  Result<SeenIn> rename(Prepared& prepared, std::string key);
  Result<bool> is_redelivery(const Prepared& prepared);
  Result<bool> was_at_place(const Prepared& prepared);
  Result<void> remember_witnesses();
  bool is_too_large(const Prepared& prepared) const;
  Result<Verdict> take_in(Prepared& prepared, Verdict verdict);
  Result<Verdict> quarantine(Prepared& prepared, Verdict verdict);
  Result<void> file_refused();
  Result<Sequence> add_to_batch(Prepared& prepared);
  bool goes_to_file(const Prepared& prepared) const;
  Result<Sequence> add_to_files(Prepared& prepared);
  FrameHeader header_of(const Prepared& prepared, Sequence sequence) const;
  Result<bool> make_room(std::size_t frame_size);
  Result<bool> find_segment_for(std::size_t frame_size);
  void seal_batch();
  Result<void> append();
  Result<void> file_direct();
  void add_done_frame(std::size_t frame_size);
  void take_custody(FrameSpot first);

  Storage& storage_;
  Catalog& catalog_;
  Crew& crew_;
  const FreeSegment& free_segment_;
  CommitLock commit_lock_ = storage_.lock_commit();
  const Accepted accepted_ = storage_.sealer.now();
  boost::unordered_flat_set<const Prepared*, IdHash, SameId> in_group_;
  std::vector<NewJournalRecord> batched_;  // in the batch, not appended yet; spots are relative to its first frame
  std::vector<Prepared*> unsealed_;     // one for each of these, until all is there
  std::vector<NewJournalRecord> direct_;   // in files, not synced yet
  QuarantinePage refused_{storage_.files, storage_.run.whole_sync};
  LedgerBatch refused_identities_;
  std::vector<LedgerEntry> witnesses_;  // of duplicates: they answer for the stream, too
  std::uint32_t frames_ = 0;
  bool looked_ahead_ = false;  // and nobody else has put anything since
  Sequence oldest_filed_ = 0;  // no file has an older record; 0: not known
};

// What nothing has carried along goes in a batch of its own. Takes the commit lock.
Result<void> write_done_frames(Storage& storage, Catalog& catalog);

}  // namespace holdfast
