// From the journal to files, and the segments' way back into the ring (INVARIANTS.md, rules of flush and reuse).
// Threads: one at a time (see Upkeep).
#pragma once

#include <span>
#include <vector>

#include "spool/engine/records/quarantine.h"

namespace holdfast {

class Flusher {
 public:
  Flusher(Storage& storage, Catalog& catalog, FileChanges& changes, PackCheck& pack_check, PackRewriter& rewriter,
          Quarantine& quarantine, Crew& crew)
      : storage_(storage),
        catalog_(catalog),
        changes_(changes),
        pack_check_(pack_check),
        rewriter_(rewriter),
        quarantine_(quarantine),
        crew_(crew) {}

  Result<bool> flush_lingering();  // true: there are more
  Result<void> flush(const std::vector<JournalRecord*>& to_file);
  Result<void> retire_oldest(std::size_t count = 1);  // in one transaction; may take the commit lock
  Result<void> free_a_segment();

  // Records that recovery missed in the journal are counted when the next segment is retired, or by count_damage().
  void set_damage(const Totals& damage) { recovered_damage_ = damage; }
  Result<void> count_damage();

 private:
  struct Flushed {
    JournalRecord* record = nullptr;
    TargetBits waiting = 0;  // as its row says
    PackPosition packed{};
  };
  void keep_without_file(JournalRecord& record, ErrorKind why);
  Result<void> write_files(const std::vector<JournalRecord*>& to_file, std::vector<Flushed>& written);
  Result<void> add_rows(std::span<Flushed> written, Durability durability);
  Result<void> sync_and_add_rows(std::span<Flushed> written);
  Result<void> remove_without_row(const std::vector<const JournalRecord*>& of);
  Result<void> remove_members_without_row(std::span<const Flushed> written);
  Result<void> remove_earlier_attempts(const std::vector<JournalRecord*>& to_file);
  Result<bool> restore_member(const IndexedRecord& row);
  Result<bool> verify_member(JournalRecord& record);
  Result<void> put_into_files(const std::vector<JournalRecord*>& records);
  Result<void> empty_segment(JournalRecords::Segment& segment);

  Storage& storage_;
  Catalog& catalog_;
  FileChanges& changes_;
  PackCheck& pack_check_;
  PackRewriter& rewriter_;
  Quarantine& quarantine_;
  Crew& crew_;
  Totals recovered_damage_;  // taken, delivered and lost
};

}  // namespace holdfast
