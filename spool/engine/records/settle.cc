#include "spool/engine/records/settle.h"

#include <algorithm>
#include <tuple>

namespace holdfast {
namespace {

constexpr std::size_t kRowsTogether = 256;  // read at once, for neighbours settled together
// However they are scattered, their pages fit into the blocks that the WAL keeps (R251).
constexpr std::size_t kSettlementsOnAFullDisk = 32;

// Whether a record that every required target has, as it had `before` or since just now, waits for this optional one.
// For one that the configuration has lost it waits on (it can be retargeted), but does not begin to. What waited in an
// earlier life has its place again: who took it while a start was looking is younger (R70).
bool waits_on(const StateLock& state, TargetNumber target, Sequence sequence, std::uint64_t size, bool before) {
  if (state->unwritten.hides(sequence, target)) return true;  // its word is on its way
  if (!state->lag.has_limit(target)) return before;
  while (!state->lag.wait(target, sequence, size)) {
    const Sequence youngest = state->lag.youngest(target);
    if (!before || youngest < sequence) return false;
    go_without(state, target, youngest);
  }
  return true;
}

// A record that a required target has rejected leaves for the quarantine once every other has had it: when these are
// all that it waits for.
const Rejection* last_word(const StateLock& state, Sequence sequence, const std::vector<TargetNumber>& required) {
  const bool last = !required.empty() && state->unwritten.all_reject(sequence, required);
  return last ? state->unwritten.remembered(sequence, required.front()) : nullptr;
}

// Rows by sequence, going up: as many at once as neighbours are asked for, and one alone where there are none.
class RowsInOrder {
 public:
  explicit RowsInOrder(Catalog& catalog) : catalog_(catalog) {}

  // `last`: of the neighbours that will be asked for. Null: there is none.
  Result<const IndexedRecord*> find(Sequence sequence, Sequence last) {
    while (next_ < rows_.size() && rows_[next_].sequence < sequence) ++next_;
    if (next_ == rows_.size()) {
      const auto count = static_cast<std::size_t>(last - sequence + 1);
      auto some = catalog_.lock_index()->list(std::max<Sequence>(sequence, 1) - 1, count, std::exchange(rows_, {}));
      next_ = 0;
      if (!some) return some.error();
      rows_ = std::move(*some);
    }
    const bool there = next_ < rows_.size() && rows_[next_].sequence == sequence;
    return there ? &rows_[next_] : nullptr;
  }

 private:
  Catalog& catalog_;
  std::vector<IndexedRecord> rows_;
  std::size_t next_ = 0;
};

struct Settling {
  IndexChange change;
  std::vector<LeavingFile> left;
  std::vector<Rejection> rejected;     // that waited for one of these words
  std::vector<TargetNumber> required;  // of the current record; a member, so that its memory is reused
};

// The settlements of one record, by target. Where a target has two, the one that delivered it comes first.
using Words = std::span<const TargetSettlement>;

// A record leaves with the word of its last required target, and those of optional ones that may lag; with a rejection
// among the required ones, for the quarantine.
void settle_row(const StateLock& state, const IndexedRecord& row, Words said, Settling& settling) {
  const auto word_of = [&](TargetNumber target) { return std::ranges::find(said, target, &TargetSettlement::target); };
  for (const TargetSettlement& word : said) state->lag.end(word.target, row.sequence);
  const Route& route = state->custody.route(row.route);
  std::vector<TargetNumber>& required = settling.required;
  required = row.waiting;
  required = required_of(route, std::move(required));
  const bool before = required.empty();
  std::erase_if(required, [&](TargetNumber target) { return word_of(target) != said.end(); });
  if (const auto rejection = last_word(state, row.sequence, required)) settling.rejected.push_back(*rejection);
  const bool released = required.empty() && required_bits(route) != 0;  // (R23)
  bool stays = !released;
  const std::size_t settled_before = settling.change.settled.size();
  for (const TargetNumber target : row.waiting) {
    const auto word = word_of(target);
    if (word == said.end() && (!released || waits_on(state, target, row.sequence, row.size, before))) {
      stays = true;
      continue;
    }
    settling.change.settled.emplace_back(target, row.sequence);
    if (word == said.end() || word->without) ++settling.change.add.without[target];
  }
  if (stays) return;
  settling.change.settled.resize(settled_before);
  settling.change.left.push_back(row.sequence);
  settling.left.push_back(leaving_file(row));
  if (is_copy_route(state->manifest, row.route)) ++settling.change.add.copies.delivered;
}

// One durable transaction, and the unlinks after it: a file that is gone always has a tombstone (R24).
Result<void> settle_filed(Catalog& catalog, LeavingNames& leaving, const std::vector<TargetSettlement>& settlements) {
  std::vector<TargetSettlement> sorted = settlements;
  const auto order = [](const auto& one) { return std::tuple(one.sequence, one.target, one.without); };
  if (!std::ranges::is_sorted(sorted, {}, order)) std::ranges::sort(sorted, {}, order);
  Settling settling;
  settling.left.reserve(sorted.size());
  RowsInOrder rows(catalog);
  auto beyond = sorted.begin();  // the neighbours of the current record
  for (auto first = sorted.begin(), next = first; first != sorted.end(); first = next) {
    const Sequence sequence = first->sequence;
    while (next != sorted.end() && next->sequence == sequence) ++next;
    while (beyond != sorted.end() && beyond->sequence < sequence + kRowsTogether) ++beyond;
    const auto row = rows.find(sequence, std::prev(beyond)->sequence);
    if (!row) return row.error();
    if (*row != nullptr) settle_row(catalog.lock_state(), **row, {first, next}, settling);
  }
  HOLDFAST_TRY(leaving.before_delivery(settling.left));
  settling.change.add.delivered = settling.left.size();
  const bool durable = !settling.left.empty() || catalog.lock_state()->unwritten.index_sync_is_due();
  HOLDFAST_TRY(catalog.apply(settling.change, durable ? Durability::durable : Durability::lazy));
  leaving.remove_later(settling.left);
  // Only now: without room for the change all of this is asked again.
  const auto state = catalog.lock_state();
  if (durable) state->unwritten.index_is_synced();
  for (const Sequence sequence : settling.change.left) forget(state, sequence);
  for (const Rejection& rejection : settling.rejected) state->unwritten.add_waited(rejection);
  return {};
}

// In batches, so that the index is never busy for long and a full disk has to find space for little at once. Writing
// does not wait for the unlinks, which take long on some media (R56).
Result<void> write_settlement_batch(Catalog& catalog, LeavingNames& leaving, std::size_t limit = kSettlementBatch) {
  const auto settlements = catalog.lock_state()->unwritten.take_filed(limit);
  auto settled = settle_filed(catalog, leaving, settlements);
  if (!settled && settled.error().kind == ErrorKind::full && settlements.size() > kSettlementsOnAFullDisk) {
    catalog.lock_state()->unwritten.put_back_filed(settlements);
    for (std::size_t done = 0; done < settlements.size(); done += kSettlementsOnAFullDisk)
      HOLDFAST_TRY(write_settlement_batch(catalog, leaving, kSettlementsOnAFullDisk));
    return {};
  }
  const auto state = catalog.lock_state();
  if (settled) {
    state->unwritten.filed_is_written(settlements);
  } else {
    state->unwritten.put_back_filed(settlements);
  }
  return settled;
}

// An empty batch syncs the ones before it.
bool settlement_batch_is_due(Catalog& catalog) {
  const auto state = catalog.lock_state();
  return state->unwritten.filed_is_due() || state->unwritten.index_sync_is_due();
}

// Such a target adds nothing more to the batch, so waiting would save no sync (R192).
bool a_target_has_drained(Catalog& catalog) {
  if (catalog.lock_state()->unwritten.filed() == 0) return false;
  const auto index = catalog.lock_index();
  const auto state = catalog.lock_state();
  return index->waiting().empty() || std::ranges::any_of(index->waiting(), [&](const WaitingCount& waiting) {
           return state->unwritten.filed_for(waiting.target) >= waiting.records;
         });
}

}  // namespace

void settle_one(const StateLock& state, TargetNumber target, const Settlement& settlement) {
  TargetState& counts = state->custody.target(target);
  if (settlement.fate == Fate::rejected) {
    ++counts.rejected;
    state->unwritten.reject({settlement.sequence, {}, target, settlement.reason, settlement.words}, target);
    return;
  }
  ++counts.delivered;
  if (settlement.fate != Fate::delivered) ++counts.duplicates;
  if (settlement.fate == Fate::duplicate_unexpected) ++counts.duplicates_unexpected;

  const TargetSettlement settled{target, settlement.sequence};
  JournalRecord* record = state->custody.records().find(settlement.sequence);
  state->lag.end(target, settlement.sequence);
  if (record == nullptr || record->place == Place::filed) return state->unwritten.add_filed(settled);
  const bool before = state->custody.released(*record);
  if (!state->custody.settle(*record, target)) return;
  state->unwritten.add_done(settled, state->clock.monotonic());
  if (!state->custody.released(*record)) {
    const Route& route = state->custody.route(record->route);
    const auto waiting = targets_of(route, record->waiting & required_bits(route));
    if (const auto rejection = last_word(state, record->sequence, waiting)) state->unwritten.add_waited(*rejection);
    return;
  }
  if (record->waiting == 0) return forget(state, record->sequence);
  wait_or_let_go(state, record->sequence, record->spot.size, state->custody.waiting_targets(*record), before);
}

void wait_or_let_go(const StateLock& state, Sequence sequence, std::uint64_t size,
                    std::span<const TargetNumber> optional, bool before) {
  for (const TargetNumber target : optional) {
    if (!waits_on(state, target, sequence, size, before)) go_without(state, target, sequence);
  }
}

// The journal says so, too: what has left does not wait again after a cut (R68).
void go_without(const StateLock& state, TargetNumber target, Sequence sequence) {
  const TargetSettlement word{target, sequence, true};
  state->lag.end(target, sequence);
  JournalRecord* record = state->custody.records().find(sequence);
  if (record == nullptr || record->place == Place::filed) return state->unwritten.add_filed(word);
  state->unwritten.show(sequence, target);
  if (state->custody.let_go(*record, target)) state->unwritten.add_done(word, state->clock.monotonic());
  if (record->waiting == 0) forget(state, sequence);
}

void wait_has_ended(const StateLock& state, const IndexedRecord& row) {
  const Route& route = state->custody.route(row.route);
  const std::vector<TargetNumber> required = required_of(route, row.waiting);
  if (const auto rejection = last_word(state, row.sequence, required)) state->unwritten.add_waited(*rejection);
  if (required.empty() && required_bits(route) != 0) wait_or_let_go(state, row.sequence, row.size, row.waiting, true);
}

void forget(const StateLock& state, Sequence sequence) {
  state->unwritten.forget(sequence);
  state->lag.forget(sequence);
}

Result<void> apply_settled(Catalog& catalog, LeavingNames& leaving) {
  while (catalog.lock_state()->unwritten.filed() > 0) HOLDFAST_TRY(write_settlement_batch(catalog, leaving));
  return {};
}

Result<void> apply_settled_if_due(Catalog& catalog, LeavingNames& leaving) {
  while (settlement_batch_is_due(catalog)) HOLDFAST_TRY(write_settlement_batch(catalog, leaving));
  return a_target_has_drained(catalog) ? apply_settled(catalog, leaving) : Result<void>();
}

void give_up_place(const StateLock& state, Sequence sequence) {
  forget(state, sequence);
  state->unwritten.show(sequence);
  if (JournalRecord* record = state->custody.records().find(sequence)) state->custody.leave(*record, Place::left);
}

}  // namespace holdfast
