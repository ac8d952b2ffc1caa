// What cannot be delivered or opened is kept, counted and out of the way (I6), until an operator requeues or drops it.
// Threads: one at a time (see Upkeep).
#pragma once

#include <map>
#include <optional>

#include "spool/engine/records/drop.h"
#include "spool/engine/records/file_changes.h"
#include "spool/engine/records/pack_rewriter.h"
#include "spool/spool.h"

namespace holdfast {

class Quarantine {
 public:
  Quarantine(Storage& storage, Catalog& catalog, FileChanges& changes, PackRewriter& rewriter, const Manifest& manifest)
      : storage_(storage), catalog_(catalog), changes_(changes), rewriter_(rewriter), manifest_(manifest) {}

  Result<void> set_aside_rejected();
  Result<void> declare_lost(Sequence sequence, const RecordId& id);
  Result<Requeued> requeue(const RecordFilter& filter, const Spool::Reroute& reroute, const OnProgress& progress,
                           const Spool::AdmitRequeue& admit);
  Result<Requeued> drop(const RecordFilter& filter, bool dry_run, const OnProgress& progress);
  Result<void> drop_one(const QuarantinedRecord& record);

 private:
  Result<void> remove_begun(const Rejection& rejection);
  Result<void> move_to_quarantine(const QuarantinedRecord& record, const std::optional<IndexedRecord>& row);
  Result<void> set_aside_file(const Rejection& rejection, const IndexedRecord& row);
  Result<void> declare_destroyed(const IndexedRecord& row, ByteView remains);
  Result<void> keep(Rejection& rejection, const RecordId& id, const std::optional<IndexedRecord>& row);
  Result<void> keep_member(Rejection& rejection, const IndexedRecord& row);
  Result<void> keep_frame(Rejection& rejection, const RecordId& id, const std::optional<IndexedRecord>& row,
                          ByteView frame);
  bool may_copy_from_pack(bool only_rejected_remain);
  bool has_space_for_partly_stored(std::uint64_t size, bool is_spool_full);
  Result<bool> set_aside(Rejection& rejection, bool only_rejected_remain);  // false: it has to wait for space
  Result<void> set_aside_each();
  Result<void> drop_from_quarantine(const QuarantinedRecord& record, IndexChange change);
  Result<bool> is_taken(const CommitLock&, const LedgerEntry& identity, bool renamed);
  Result<bool> is_taken_at_other_site(const CommitLock& commit_lock, LedgerEntry identity, const std::string& key);
  Result<bool> requeue_one(const QuarantinedRecord& record, const Spool::Reroute& reroute,
                           const Spool::AdmitRequeue& admit, std::map<RequeueFailure, std::uint64_t>& failures);
  Result<void> entomb_in_advance(const IndexedRecord& row);

  Storage& storage_;
  Catalog& catalog_;
  FileChanges& changes_;
  PackRewriter& rewriter_;
  const Manifest& manifest_;
  std::map<Sequence, std::pair<Rejection, PendingRecord>> unkept_;  // until set_aside_rejected() evicts them together
};

// Whether a refused message of this size may be stored. It gets no space that records are about to need (R162).
// Takes the index and state locks.
bool quarantine_admits(const Storage& storage, Catalog& catalog, std::uint64_t frame_size);
// Decrypts as much of a quarantine file as is readable. Needs no lock. The summary lists as waiting those of `targets`
// that lack the record.
Result<OpenedRecord> read_quarantined(Storage& storage, const QuarantinedRecord& row,
                                      std::vector<TargetNumber> targets = {});
// The same for a refill. Empty if the target is known not to have got the record.
Result<std::optional<BodyOrReason>> read_quarantined_for(Storage& storage, const QuarantinedRecord& row,
                                                         TargetNumber target);
// Rebuilds the index row of a quarantine file that has none. Adds its identity to `remember` only if the record is
// intact, because a torn file must not make the resend a duplicate (R86).
Result<QuarantinedRecord> describe_quarantined(Storage& storage, const RecordId& id, Sequence sequence,
                                               LedgerBatch& remember);

}  // namespace holdfast
