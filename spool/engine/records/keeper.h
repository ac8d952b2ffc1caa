// Keeps delivered records before the spool frees them, and removes them when they are old or in the way (I10). When a
// keep_ call has succeeded, its records are durably kept or behind the horizon. Without `keep_delivered`, and in a
// view, those calls do nothing.
//
// Errors are those of KeptStore, and a call can be repeated after any but `io`.
// Threads: one at a time (see Upkeep); the caller holds neither the index nor the state.
#pragma once

#include <bitset>
#include <functional>
#include <map>
#include <mutex>
#include <set>

#include "spool/engine/records/record_reader.h"
#include "spool/engine/records/reroute_store.h"
#include "spool/files/leaving_names.h"
#include "spool/kept/delivery_marks.h"
#include "spool/kept/kept_store.h"

namespace holdfast {

// Tells whether a member of a pack was delivered (R275). The index forgets scattered drops, so the removals of this run
// are also noted here, until their packs are gone. Threads: one at a time (see Upkeep).
class RemovedMembers {
 public:
  RemovedMembers(Catalog& catalog, const RerouteStore& reroutes) : catalog_(catalog), reroutes_(reroutes) {}

  void note(Sequence sequence, bool is_delivered);
  void forget(Sequence directory) { directories_.erase(directory); }

  enum class Delivered : std::uint8_t { no, yes, unknown };
  Result<Delivered> was_delivered(Sequence sequence);
  // Whether an operator may have discarded the record for that target, or for any, while it waited for another.
  // Returns the first record of that discard.
  std::optional<Sequence> find_discard(Sequence sequence, std::optional<TargetNumber> target) const;

 private:
  struct Bits {
    std::bitset<kDirectorySequences> removed, delivered;
  };

  Catalog& catalog_;
  const RerouteStore& reroutes_;
  std::map<Sequence, Bits> directories_;
};

// Keeping and reading share a record's trusted time, and the walk through a pack. Threads: any.

// It points into `opened`.
RecordStamp stamp_of(const OpenedBody& opened);
// When this spool accepted the record, and when its first site did. Empty if no trusted clock tells.
std::optional<Nanoseconds> trusted_local_time(const Storage& storage, const RecordStamp& stamp);
std::optional<Nanoseconds> trusted_first_time(const Storage& storage, const RecordStamp& stamp);

struct SequenceRange {
  Sequence first = 0, last = UINT64_MAX;
  bool contains(Sequence sequence) const { return sequence >= first && sequence <= last; }
};

// Visits the members in `range`, which the visitor may shorten. False: some of them may be unreadable.
using PackVisitor = std::function<Result<void>(const DecodedChunk&, std::size_t member)>;
Result<bool> walk_pack(const Storage& storage, const PackContent& content, const SequenceRange& range,
                       const PackVisitor& visit);
OpenedBody open_member(const Storage& storage, const DecodedChunk& chunk, std::size_t member);

// Both are empty if the content is missing or damaged. Errors are those of is_spool_failure().
Result<std::optional<OpenedBody>> if_readable(Result<BodyOrReason> read);
Result<std::optional<PackContent>> if_readable(Result<std::optional<PackContent>> read);

class Keeper {
 public:
  Keeper(Storage& storage, Catalog& catalog, const Manifest& manifest, const RerouteStore& reroutes);

  // Before recovery, which may retire segments.
  Result<void> open(bool replaces_another_spool);
  bool is_enabled() const { return storage_.options.keep_delivered.count() > 0; }
  bool is_erasing() const { return is_erasing_; }  // the key was removed, and kept files are left
  bool keeps() const { return is_enabled() && storage_.options.removes_dead_names; }

  // Before the oldest segments are retired. They have no record in custody.
  Result<void> keep_segments(std::size_t count, Crew& crew);
  // Before these records lose their rows by delivery. Members stay in their packs for now.
  Result<void> keep_files(std::span<const LeavingFile> delivered);
  // Before the directory's packs without a live member lose their names.
  Result<void> keep_emptied_packs(Sequence directory);
  Result<void> keep_record(OpenedBody record);
  // Before a record that these targets have confirmed is dropped. refresh() makes it durable (R279).
  Result<void> note_dropped(Result<BodyOrReason> read, std::span<const TargetNumber> confirmed);
  void note_removed(std::span<const LeavingFile> members);  // for whatever reason
  void note_removed(std::span<const PackKey> packs);        // the index no longer has them
  // With a time, for records that were never kept; the maximum stands for the present. Without one, for unknown losses.
  Result<void> raise_horizon(std::optional<Nanoseconds> accepted = std::nullopt);

  // Removes what exceeds the share of kept files, given that the spool has or is about to have `used` bytes, of which
  // `unwritten` are not on the disk yet. Then adds the files to the free `space` (R274).
  Result<void> give_way(SpaceInfo& space, std::uint64_t used, std::uint64_t unwritten);
  // Copies are about to be committed. They must not displace the records that they come from (R280).
  void expect_copies();
  // Removes files that are old, or all of them without the key. True: there is more to do.
  Result<bool> step();
  // Takes losses and a newly trusted clock into account, commits, and updates the status.
  Result<void> refresh();

  // When the targets confirmed their records (R290). A hub records it too, because its devices may keep them. Without
  // space for the file, these succeed.
  using OldestDue = std::function<Result<std::optional<Sequence>>(TargetNumber)>;
  Result<void> mark_deliveries(const OldestDue& oldest_due, bool is_closing);
  // Before records from `first` on are given to another target, and before a quarantined one gets a new sequence.
  Result<void> note_retarget(TargetNumber to, Sequence first);
  Result<void> note_requeue(Sequence sequence);
  DeliveryStart delivered_since(TargetNumber target, Nanoseconds time);

  // For readers: whether the pack's delivered members are in the store, and whether they were if it is missing.
  bool has_kept(const PackKey& pack) const { return kept_packs_.contains(pack); }
  bool may_be_gone(const IndexedPack& pack) const {
    return pack.live == 0 && pack.key.directory == freed_before_start_ && !catalog_.reconciled();
  }

  KeptStore store;
  RemovedMembers removed;
  bool holds_old_files = false;  // for a refill

 private:
  class Writer;

  std::optional<Nanoseconds> true_now() const;
  KeptHorizon present() const;
  KeptFile describe(const KeptSpan& span, std::uint64_t size, bool is_pack) const;
  Result<void> write(const KeptSpan& span, ByteView content, bool is_pack);
  Result<void> link(const KeptFile& file, const std::string& name);
  Result<void> keep_journal_records(std::span<const JournalRecord* const> records);
  Result<void> keep_file(const LeavingFile& file, Writer& writer);
  Result<void> keep_pack(const IndexedPack& pack);
  bool makes_space_for_copies();
  Result<void> shrink_to(std::uint64_t bytes, std::uint64_t files);
  bool marks_deliveries() const;
  DeliveryMarks& marks();
  Result<void> save_marks(bool replaces_wrong_ones);

  Storage& storage_;
  Catalog& catalog_;
  const Manifest& manifest_;
  std::mutex writing_;                // guards the store and the next member while the crew works
  std::uint64_t writable_bytes_ = 0;  // until the disk is measured again
  bool is_erasing_ = false;
  Sequence freed_before_start_ = UINT64_MAX;                              // see KeptState::freed_directory
  Nanoseconds next_age_check_{0}, next_halving_{0}, copies_freed_at_{0};  // monotonic
  // What has been kept, but perhaps not freed yet. On a full disk, the caller tries again and again.
  Sequence journal_kept_through_ = 0;
  std::set<Sequence> kept_files_;
  std::set<PackKey> kept_packs_;
  std::optional<DeliveryMarks> marks_;  // empty until they are needed
  std::size_t unsaved_marks_ = 0;
  Nanoseconds next_mark_{0}, first_unsaved_mark_{0};  // monotonic
};

}  // namespace holdfast
