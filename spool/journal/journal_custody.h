// Which records the journal alone holds in custody, who waits for them, and how far each target is. What is counted
// follows each change. Threads: the spool holds its state lock; the tables of the manifest change under it, too.
#pragma once

#include <cstdint>
#include <map>
#include <vector>

#include "spool/base/clock.h"
#include "spool/format/route.h"
#include "spool/journal/journal_records.h"

namespace holdfast {

// What is known of a target besides its records in files.
struct TargetState {
  bool active = false;
  std::uint64_t journal_records = 0;  // that wait for it, in the journal only
  std::uint64_t journal_bytes = 0;
  std::uint64_t delivered = 0, duplicates = 0, duplicates_unexpected = 0, rejected = 0;
  std::uint64_t dropped = 0;         // see TargetStatus
  std::uint64_t without = 0;         // records that left, or will leave, without it, and the index has not counted
  std::uint64_t without_before = 0;  // such records of earlier lives, all of them
  std::uint64_t generation = 1;      // cursors of an earlier one are rewound
  Nanoseconds progress{0};           // when it last settled something, or began to have something to settle
};

class JournalCustody {
 public:
  JournalCustody(const Manifest& tables, const Clock& clock) : tables_(tables), clock_(clock) {}

  struct Counts {
    std::uint64_t live = 0;        // records in the journal only, still in custody
    std::uint64_t live_bytes = 0;  // what they will take on the disk in files
    std::uint64_t packed_bytes = 0;  // the same, if the small ones are packed and do not compress
    std::uint64_t delivered = 0;   // from the journal, not yet counted in the index
    std::uint64_t taken = 0;       // committed by segments that are not retired
    CopyTotals copies;             // their share of the last two
  };
  const Counts& counts() const { return counts_; }
  // Whether small records will be packed.
  bool packing() const { return packing_; }
  void set_packing(bool packing) { packing_ = packing; }
  std::uint64_t bytes_to_flush() const { return packing_ ? counts_.packed_bytes : counts_.live_bytes; }
  Nanoseconds opened_at() const { return opened_at_; }  // monotonic
  JournalRecords& records() { return records_; }

  const Route& route(RouteNumber number) const { return route_of(tables_, number); }
  // 1 for a copy, otherwise 0.
  std::uint64_t copies_in(const JournalRecord& record) const { return is_copy_route(tables_, record.route) ? 1 : 0; }
  // Every required target has it; it may wait for optional ones.
  bool released(const JournalRecord& record) const { return has_every_required(route(record.route), record.waiting); }
  bool in_custody(const JournalRecord& record) const { return record.place == Place::journal && !delivered(record); }
  std::vector<TargetNumber> waiting_targets(const JournalRecord& record) const {
    return targets_of(route(record.route), record.waiting);
  }

  // It is on the medium: from here on it is in custody, and waits for every target of its route.
  void add(NewJournalRecord record);
  // All that recovery has put into records().
  void count_recovered();
  // The target has it, though it may have been let go. False: that is known, or not ours to know. When it waits for
  // none any more it is delivered.
  bool settle(JournalRecord& record, TargetNumber target);
  // It waits for this optional target no longer, and is counted as without it. False: it did not, or not here.
  bool let_go(JournalRecord& record, TargetNumber optional);
  // Those that keep it in the journal: while a required one waits, optional ones do not.
  TargetBits waited_for(const JournalRecord& record) const;
  // Something else holds it from now on, or nothing; whoever it is counts what it goes without.
  void leave(JournalRecord& record, Place to);
  // Its records are counted in the index now, so many of them as delivered.
  void drop_oldest_segment(std::uint64_t delivered);

  // Adds when the oldest record of each target was accepted, where none is known that is older.
  void add_oldest(std::map<TargetNumber, std::int64_t>& oldest);

  TargetState& target(TargetNumber number);
  std::vector<TargetState>& targets() { return targets_; }  // by number - 1
  // Its readers begin again with the oldest: something lies behind where they are.
  void send_back(TargetState& state);
  void send_all_back();
  // Whether readers were sent back since this was asked last: they are to be called.
  bool take_sent_back();

 private:
  bool delivered(const JournalRecord& record) const { return record.waiting == 0 && released(record); }
  void stop_waiting(JournalRecord& record, TargetBits bits);
  void forget_without(JournalRecord& record, TargetBits optional);
  void count_live(const JournalRecord& record, bool add);
  void count_waiting(const JournalRecord& record, TargetBits bits, bool add);

  const Manifest& tables_;
  const Clock& clock_;
  const Nanoseconds opened_at_ = clock_.monotonic();
  JournalRecords records_;
  Counts counts_;
  std::vector<TargetState> targets_;
  bool sent_back_ = false;
  bool packing_ = false;
};

}  // namespace holdfast
