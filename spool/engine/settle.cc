// What became of records: from the forwarder's word to the unlink (INVARIANTS.md, rules of settling).

#include <fmt/format.h>

#include <algorithm>
#include <map>

#include "spool/engine/parts.h"

namespace holdfast {
namespace {

constexpr std::size_t kSettleBacklog = 65536;  // settlements that may wait for housekeeping
constexpr std::size_t kRowsTogether = 64;      // read at once, for neighbours settled together

// Whether a record that every required target has, as it had `before` or since just now, waits for this optional one.
// For one that the configuration has lost it waits on (it can be retargeted), but does not begin to. What waited in an
// earlier life has its place again: who took it while a start was looking is younger (R70). state_mutex held.
bool waits_on(Spool::Parts& parts, TargetNumber target, Sequence sequence, std::uint64_t size, bool before) {
  if (parts.unwritten.hides(sequence, target)) return true;  // its word is on its way
  if (!parts.lag.has_limit(target)) return before;
  while (!parts.lag.wait(target, sequence, size)) {
    const Sequence youngest = parts.lag.youngest(target);
    if (!before || youngest < sequence) return false;
    parts.go_without(target, youngest);
  }
  return true;
}

// A record that a required target has rejected leaves for the quarantine once every other has had it: when these are
// all that it waits for. state_mutex held.
const Rejection* last_word(Spool::Parts& parts, Sequence sequence, const std::vector<TargetNumber>& required) {
  const bool last = !required.empty() && parts.unwritten.all_reject(sequence, required);
  return last ? parts.unwritten.remembered(sequence, required.front()) : nullptr;
}

// state_mutex held.
void settle_one(Spool::Parts& parts, TargetNumber target, const Settlement& settlement) {
  TargetState& state = parts.custody.target(target);
  if (settlement.fate == Fate::rejected) {
    ++state.rejected;
    parts.unwritten.reject({settlement.sequence, {}, target, settlement.reason, settlement.words}, target);
    return;
  }
  ++state.delivered;
  if (settlement.fate != Fate::delivered) ++state.duplicates;
  if (settlement.fate == Fate::duplicate_unexpected) ++state.duplicates_unexpected;

  const TargetSettlement settled{target, settlement.sequence};
  JournalRecord* record = parts.custody.records().find(settlement.sequence);
  if (record == nullptr || record->place == Place::filed) return parts.unwritten.add_filed(settled);
  const bool before = parts.custody.released(*record);
  if (!parts.custody.settle(*record, target)) return;
  parts.unwritten.add_done(settled, parts.clock.monotonic());
  parts.lag.end(target, record->sequence);
  if (!parts.custody.released(*record)) {
    const Route& route = parts.custody.route(record->route);
    const auto waiting = targets_of(route, record->waiting & required_bits(route));
    if (const auto rejection = last_word(parts, record->sequence, waiting)) parts.unwritten.add_waited(*rejection);
    return;
  }
  if (record->waiting == 0) return parts.forget(record->sequence);
  parts.wait_or_let_go(record->sequence, record->spot.size, parts.custody.waiting_targets(*record), before);
}

// Rows by sequence, going up: as many at once as neighbours are asked for, and one alone where there are none.
class RowsInOrder {
 public:
  explicit RowsInOrder(Spool::Parts& parts) : parts_(parts) {}

  // `last`: of the neighbours that will be asked for. Null: there is none.
  Result<const IndexedRecord*> find(Sequence sequence, Sequence last) {
    while (next_ < rows_.size() && rows_[next_].sequence < sequence) ++next_;
    if (next_ == rows_.size()) {
      const std::lock_guard lock(parts_.index_mutex);
      auto some = parts_.index->list(std::max<Sequence>(sequence, 1) - 1, last - sequence + 1);
      if (!some) return some.error();
      rows_ = std::move(*some);
      next_ = 0;
    }
    const bool there = next_ < rows_.size() && rows_[next_].sequence == sequence;
    return there ? &rows_[next_] : nullptr;
  }

 private:
  Spool::Parts& parts_;
  std::vector<IndexedRecord> rows_;
  std::size_t next_ = 0;
};

struct Settling {
  IndexChange change;
  std::vector<LeavingFile> left;
  std::vector<Rejection> rejected;  // that waited for one of these words
};

// By target; true: the record goes without it.
using Words = std::map<TargetNumber, bool>;

// A record leaves with the word of its last required target, and those of optional ones that may lag; with a rejection
// among the required ones, for the quarantine.
void settle_row(Spool::Parts& parts, const IndexedRecord& row, const Words& said, Settling& settling) {
  const std::lock_guard lock(parts.state_mutex);
  for (const auto& [target, without] : said) parts.lag.end(target, row.sequence);
  const Route& route = parts.custody.route(row.route);
  std::vector<TargetNumber> required = required_of(route, row.waiting);
  const bool before = required.empty();
  std::erase_if(required, [&](TargetNumber target) { return said.contains(target); });
  if (const auto rejection = last_word(parts, row.sequence, required)) settling.rejected.push_back(*rejection);
  const bool released = required.empty() && required_bits(route) != 0;  // (R23)
  bool stays = !released;
  std::vector<TargetNumber> over;  // waited for no longer
  for (const TargetNumber target : row.waiting) {
    const auto word = said.find(target);
    if (word == said.end() && (!released || waits_on(parts, target, row.sequence, row.size, before))) {
      stays = true;
      continue;
    }
    over.push_back(target);
    if (word == said.end() || word->second) ++settling.change.add.without[target];
  }
  if (stays) {
    for (const TargetNumber target : over) settling.change.settled.emplace_back(target, row.sequence);
    return;
  }
  settling.change.left.push_back(row.sequence);
  settling.left.push_back({row.id, row.sequence, allocated(row.size)});
}

// One durable transaction, and the unlinks after it: a file that is gone always has a tombstone (R24).
Result<void> settle_filed(Spool::Parts& parts, const std::vector<TargetSettlement>& settlements) {
  std::map<Sequence, Words> by_record;
  for (const auto& [target, sequence, without] : settlements) {
    bool& goes_without = by_record[sequence].emplace(target, without).first->second;
    goes_without = goes_without && without;
  }
  Settling settling;
  RowsInOrder rows(parts);
  for (const auto& [sequence, said] : by_record) {
    const auto row = rows.find(sequence, std::prev(by_record.lower_bound(sequence + kRowsTogether))->first);
    if (!row) return row.error();
    if (*row != nullptr) settle_row(parts, **row, said, settling);
  }
  settling.change.add.delivered = settling.left.size();
  HOLDFAST_TRY(parts.apply(settling.change, settling.left.empty() ? Durability::lazy : Durability::durable));
  parts.leaving->remove_later(settling.left);
  // Only now: without room for the change all of this is asked again.
  const std::lock_guard lock(parts.state_mutex);
  for (const Sequence sequence : settling.change.left) parts.forget(sequence);
  for (const Rejection& rejection : settling.rejected) parts.unwritten.add_waited(rejection);
  return {};
}

Result<void> sync_many_unlinks(Spool::Parts& parts) {
  return parts.leaving->unsynced().size() < kUnlinksBeforeSync ? Result<void>() : parts.sync_files();
}

}  // namespace

Result<void> Spool::settle(TargetNumber target, std::span<const Settlement> settlements) {
  Parts& parts = *parts_;
  if (const auto error = parts.life.over()) return *error;
  bool crowded = false;
  {
    const std::lock_guard lock(parts.state_mutex);
    for (const Settlement& settlement : settlements) settle_one(parts, target, settlement);
    if (!settlements.empty()) parts.custody.target(target).progress = parts.clock.monotonic();
    crowded = parts.unwritten.settlements() > kSettleBacklog || parts.leaving->files() > kUnlinkBacklog;
  }
  if (!crowded) return {};
  // Whoever settles faster than housekeeping writes, and names go, does some of it.
  const std::lock_guard upkeep(parts.upkeep_mutex);
  HOLDFAST_TRY(parts.life.checked(parts.write_done_frames()));
  HOLDFAST_TRY(parts.life.checked(parts.apply_settled()));
  const auto went = parts.unlink_some();
  return parts.life.checked(went ? Result<void>() : Result<void>(went.error()));
}

void Spool::Parts::wait_or_let_go(Sequence sequence, std::uint64_t size, std::span<const TargetNumber> optional,
                                  bool before) {
  for (const TargetNumber target : optional) {
    if (!waits_on(*this, target, sequence, size, before)) go_without(target, sequence);
  }
}

// The journal says so, too: what has left does not wait again after a cut (R68).
void Spool::Parts::go_without(TargetNumber target, Sequence sequence) {
  const TargetSettlement word{target, sequence, true};
  lag.end(target, sequence);
  JournalRecord* record = custody.records().find(sequence);
  if (record == nullptr || record->place == Place::filed) return unwritten.add_filed(word);
  unwritten.show(sequence, target);
  if (custody.let_go(*record, target)) unwritten.add_done(word, clock.monotonic());
  if (record->waiting == 0) forget(sequence);
}

void Spool::Parts::forget(Sequence sequence) {
  unwritten.forget(sequence);
  lag.forget(sequence);
}

// In lots, so that the index is never busy for long and a full disk has to find room for little at once. What is
// written down does not wait for the names to go, which takes long on some media (R56).
Result<void> Spool::Parts::apply_settled() {
  for (;;) {
    std::vector<TargetSettlement> settlements;
    {
      const std::lock_guard lock(state_mutex);
      settlements = unwritten.take_filed(kPage);
    }
    if (settlements.empty()) return {};
    auto settled = settle_filed(*this, settlements);
    const std::lock_guard lock(state_mutex);
    if (!settled) {
      unwritten.put_back_filed(settlements);
      return settled;
    }
    unwritten.filed_is_written(settlements);
  }
}

// The records have tombstones on the medium.
Result<void> Spool::Parts::unlink(std::span<const LeavingFile> left) {
  HOLDFAST_TRY(leaving->remove(left));
  return sync_many_unlinks(*this);
}

Result<bool> Spool::Parts::unlink_some() {
  auto more = leaving->remove_some();
  if (more) HOLDFAST_TRY(sync_many_unlinks(*this));
  return more;
}

}  // namespace holdfast
