// What cannot be delivered or opened is kept, counted and out of the way (I6), until an operator requeues or drops it.
// Threads: one at a time (see Upkeep).
#pragma once

#include <map>
#include <optional>
#include <span>
#include <vector>

#include "spool/engine/records/drop.h"
#include "spool/engine/records/file_changes.h"
#include "spool/engine/records/pack_rewriter.h"
#include "spool/files/quarantine_page.h"
#include "spool/spool.h"

namespace holdfast {

class Quarantine {
 public:
  Quarantine(Storage& storage, Catalog& catalog, FileChanges& changes, PackRewriter& rewriter, const Manifest& manifest)
      : storage_(storage), catalog_(catalog), changes_(changes), rewriter_(rewriter), manifest_(manifest) {}

  Result<void> set_aside_rejected();
  Result<void> declare_lost(Sequence sequence, const RecordId& id);

  // Records leave the quarantine in pages (R293). The upkeep lock is held from next_page() until the page is done.
  using Page = std::span<const QuarantinedRecord>;
  // The next records that match, of those that it has looked at; these may be none. It raises `filter.after`, which
  // reaches `filter.through` at the end. That must be set.
  Result<std::vector<QuarantinedRecord>> next_page(RecordFilter& filter, const OnProgress& progress);
  // Both change all of the page or nothing. requeue() adds its outcome to `counts`.
  Result<void> requeue(Page records, const Spool::Reroute& reroute, const Spool::AdmitRequeue& admit, Requeued& counts);
  Result<void> drop(Page page);

 private:
  struct Entering {
    Rejection rejection;
    std::optional<IndexedRecord> row;
  };
  struct Leaving;
  struct RequeuedPage;

  bool has_space_for_page();
  Result<bool> has_row(const Rejection& rejection);
  Result<void> remove_begun(const Rejection& rejection);
  Result<void> move_to_quarantine(std::vector<QuarantinedRecord> records, std::span<const Entering> entering);
  Result<void> move_page(std::span<const Entering> entering);
  Result<void> finish_page();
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
  Result<void> remove_rows(Page page, IndexChange& change);
  Result<bool> is_taken(const CommitLock&, const RequeuedPage& page, const LedgerEntry& identity, bool renamed);
  Result<bool> is_taken_at_other_site(const CommitLock& commit_lock, const RequeuedPage& page, LedgerEntry identity,
                                      const std::string& key);
  Result<void> open_for_requeue(const QuarantinedRecord& record, const Spool::Reroute& reroute,
                                const Spool::AdmitRequeue& admit, RequeuedPage& page);
  Result<void> seal_again(const CommitLock& commit_lock, Leaving& leaving, const Spool::AdmitRequeue& admit,
                          RequeuedPage& page);
  Result<void> move_to_custody(const CommitLock&, RequeuedPage& page);

  Storage& storage_;
  Catalog& catalog_;
  FileChanges& changes_;
  PackRewriter& rewriter_;
  const Manifest& manifest_;
  std::map<Sequence, std::pair<Rejection, PendingRecord>> unkept_;  // until set_aside_rejected() evicts them together
  QuarantinePage page_{storage_.files, storage_.run.whole_sync};
  std::vector<Entering> entering_;  // one for each record of page_
  bool page_lacked_space_ = false;  // until no rejection waits
};

// Whether refused messages of this total size may be stored. They get no space that records are about to need (R162).
// Takes the index and state locks.
bool quarantine_admits(const Storage& storage, Catalog& catalog, std::uint64_t size, std::uint64_t messages);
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
