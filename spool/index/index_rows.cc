#include "spool/index/index_rows.h"

#include <algorithm>
#include <iterator>
#include <limits>
#include <set>

#include "spool/sqlite/each_row.h"

namespace holdfast {

namespace {

// waiting and tombstone are read in the order of their keys, whatever the backlog: due() is one range scan.
constexpr const char* kTables =
    "CREATE TABLE record(sequence INTEGER PRIMARY KEY, id BLOB NOT NULL, route INTEGER NOT NULL, priority INTEGER NOT "
    "NULL,"
    " size INTEGER NOT NULL, accepted INTEGER NOT NULL);"
    "CREATE TABLE waiting(target INTEGER NOT NULL, priority INTEGER NOT NULL, sequence INTEGER NOT NULL,"
    " PRIMARY KEY(target, priority, sequence)) WITHOUT ROWID;"
    "CREATE TABLE tombstone(unlinked INTEGER NOT NULL, sequence INTEGER NOT NULL, id BLOB NOT NULL,"
    " PRIMARY KEY(unlinked, sequence)) WITHOUT ROWID;"
    "CREATE TABLE quarantine(sequence INTEGER NOT NULL, id BLOB NOT NULL, reason INTEGER NOT NULL, target INTEGER NOT "
    "NULL,"
    " route INTEGER NOT NULL, priority INTEGER NOT NULL, size INTEGER NOT NULL, accepted INTEGER NOT NULL,"
    " PRIMARY KEY(sequence, id)) WITHOUT ROWID;"
    "CREATE TABLE waiting_count(target INTEGER PRIMARY KEY, records INTEGER NOT NULL, bytes INTEGER NOT NULL);"
    "CREATE TABLE left_without(target INTEGER PRIMARY KEY, records INTEGER NOT NULL);"
    "CREATE TABLE state(one INTEGER PRIMARY KEY, taken INTEGER NOT NULL, delivered INTEGER NOT NULL,"
    " discarded INTEGER NOT NULL, expired INTEGER NOT NULL, lost INTEGER NOT NULL, retired_base INTEGER NOT NULL,"
    " running_time INTEGER NOT NULL, records INTEGER NOT NULL, file_bytes INTEGER NOT NULL,"
    " quarantined INTEGER NOT NULL, quarantine_bytes INTEGER NOT NULL);"
    "INSERT INTO state VALUES(1, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0)";

// An enum or a signed integer, as Statement::bind takes it.
std::uint64_t number(auto value) {
  return static_cast<std::uint64_t>(value);
}

TargetNumber target_at(const Statement& row, int column) {
  return static_cast<TargetNumber>(static_cast<std::uint32_t>(row.u64(column)));
}
RouteNumber route_at(const Statement& row, int column) {
  return static_cast<RouteNumber>(static_cast<std::uint32_t>(row.u64(column)));
}
// All zeros where none was known.
RecordId id_at(const Statement& row, int column) {
  RecordId id;
  const ByteView bytes = row.blob(column);
  if (bytes.size() == id.bytes.size()) std::copy(bytes.begin(), bytes.end(), id.bytes.begin());
  return id;
}

// The column `size` also holds a packed record's position, so that the table is the same in every format version:
// 32 bits of size, 15 of offset, and above them 1 + the distance from the pack's first sequence, or 0 without a pack.
constexpr int kOffsetShift = 32, kPackShift = 47;
static_assert(kPackBytes <= std::uint64_t{1} << (kPackShift - kOffsetShift));

std::uint64_t size_column(const IndexedRecord& record) {
  if (!record.packed.is_packed()) return record.size;
  return record.size | std::uint64_t{record.packed.offset} << kOffsetShift |
         (record.sequence - record.packed.pack + 1) << kPackShift;
}
std::uint64_t size_at(const Statement& row, int column) {
  return static_cast<std::uint32_t>(row.u64(column));
}
PackPosition packed_at(const Statement& row, int column, Sequence sequence) {
  const std::uint64_t value = row.u64(column), distance = value >> kPackShift;
  if (distance == 0) return {};
  return {sequence + 1 - distance, static_cast<std::uint32_t>((value >> kOffsetShift) % kPackBytes)};
}

// The columns of record, in their order; what it waits for stays empty.
IndexedRecord record_at(const Statement& row) {
  return {row.u64(0),
          id_at(row, 1),
          route_at(row, 2),
          static_cast<Priority>(row.u64(3)),
          size_at(row, 4),
          static_cast<std::int64_t>(row.u64(5)),
          {},
          packed_at(row, 4, row.u64(0))};
}

// A limit that SQLite can hold; -1 would be none.
std::uint64_t bounded(std::size_t limit) {
  return std::min<std::uint64_t>(limit, std::numeric_limits<std::int32_t>::max());
}

// Neighbours among sequences. A backlog leaves in their order, and what is said once of neighbours costs a fraction of
// saying it of each.
// First and last of each run; a sequence that is named twice counts once.
std::vector<std::pair<std::uint64_t, std::uint64_t>> runs_of(std::vector<std::uint64_t> sequences) {
  std::ranges::sort(sequences);
  std::vector<std::pair<std::uint64_t, std::uint64_t>> runs;
  for (const std::uint64_t sequence : sequences) {
    if (!runs.empty() && sequence <= runs.back().second + 1) {
      runs.back().second = sequence;
    } else {
      runs.emplace_back(sequence, sequence);
    }
  }
  return runs;
}

// Frames above this sequence cannot be among the first `limit` records.
template <typename Row>
Sequence last_that_fits(const std::vector<Row>& members, std::size_t limit) {
  return !members.empty() && members.size() == limit ? members.back().sequence : std::numeric_limits<Sequence>::max();
}

template <typename Row>
std::vector<Row> merge_by_sequence(std::vector<Row> members, std::vector<Row> frames, std::size_t limit) {
  if (members.empty()) return frames;
  const auto middle =
      members.insert(members.end(), std::move_iterator(frames.begin()), std::move_iterator(frames.end()));
  std::inplace_merge(members.begin(), middle, members.end(), [](auto& a, auto& b) { return a.sequence < b.sequence; });
  members.resize(std::min(members.size(), limit));
  return members;
}

void add(Totals& totals, const Totals& more) {
  totals.taken += more.taken;
  totals.delivered += more.delivered;
  totals.discarded += more.discarded;
  totals.expired += more.expired;
  totals.lost += more.lost;
  for (const auto& [target, records] : more.without) totals.without[target] += records;
}

}  // namespace

Result<void> IndexRows::make_tables(Database& database) {
  return database.execute(kTables);
}

Result<std::unique_ptr<IndexRows>> IndexRows::open(Database& database) {
  std::unique_ptr<IndexRows> rows(new IndexRows(database));
  HOLDFAST_TRY(rows->prepare_changes());
  HOLDFAST_TRY(rows->prepare_questions());
  HOLDFAST_TRY(rows->members_.open());
  Statement top;
  HOLDFAST_TRY(database.prepare(top,
                                "SELECT max((SELECT ifnull(max(sequence), 0) FROM tombstone WHERE unlinked = 0),"
                                " (SELECT ifnull(max(sequence), 0) FROM tombstone WHERE unlinked = 1))"));
  HOLDFAST_TRY(each_row(top, [&] { rows->tombstone_top_ = top.u64(0); }));
  return rows;
}

Result<void> IndexRows::prepare_changes() {
  Database& db = database_;
  HOLDFAST_TRY(db.prepare(insert_record_, "INSERT OR IGNORE INTO record VALUES(?, ?, ?, ?, ?, ?)"));
  HOLDFAST_TRY(db.prepare(insert_waiting_, "INSERT OR IGNORE INTO waiting VALUES(?, ?, ?)"));
  HOLDFAST_TRY(db.prepare(insert_tombstone_, "INSERT INTO tombstone VALUES(0, ?, ?)"));
  HOLDFAST_TRY(db.prepare(delete_tombstone_, "DELETE FROM tombstone WHERE unlinked IN (0, 1) AND sequence = ?"));
  // OR FAIL needs no statement journal. Any failure rolls back the whole transaction.
  HOLDFAST_TRY(db.prepare(mark_unlinked_,
                          "INSERT OR FAIL INTO tombstone SELECT 1, sequence, x'' FROM tombstone"
                          " WHERE unlinked = 0 AND sequence BETWEEN ? AND ?"));
  HOLDFAST_TRY(db.prepare(delete_linked_, "DELETE FROM tombstone WHERE unlinked = 0 AND sequence BETWEEN ? AND ?"));
  HOLDFAST_TRY(db.prepare(delete_records_, "DELETE FROM record WHERE sequence BETWEEN ? AND ?"));
  HOLDFAST_TRY(db.prepare(delete_waiting_,
                          "DELETE FROM waiting WHERE target = ? AND priority = ? AND sequence BETWEEN ? AND ?"));
  HOLDFAST_TRY(db.prepare(entomb_records_,
                          "INSERT OR FAIL INTO tombstone SELECT 0, sequence, id FROM record"
                          " WHERE sequence BETWEEN ? AND ?"));
  HOLDFAST_TRY(db.prepare(forget_tombstones_, "DELETE FROM tombstone WHERE unlinked = 1 AND sequence < ?"));
  HOLDFAST_TRY(db.prepare(insert_quarantined_, "INSERT INTO quarantine VALUES(?, ?, ?, ?, ?, ?, ?, ?)"));
  HOLDFAST_TRY(db.prepare(delete_quarantined_, "DELETE FROM quarantine WHERE sequence = ? AND id = ?"));
  HOLDFAST_TRY(db.prepare(write_state_,
                          "UPDATE state SET taken = ?, delivered = ?, discarded = ?, expired = ?, lost = ?,"
                          " retired_base = ?, running_time = ?, records = ?, file_bytes = ?,"
                          " quarantined = ?, quarantine_bytes = ?"));
  HOLDFAST_TRY(db.prepare(write_count_, "INSERT OR REPLACE INTO waiting_count VALUES(?, ?, ?)"));
  HOLDFAST_TRY(db.prepare(write_without_, "INSERT OR REPLACE INTO left_without VALUES(?, ?)"));
  return db.prepare(delete_count_, "DELETE FROM waiting_count WHERE target = ?");
}

Result<void> IndexRows::apply(const IndexChange& change, Tally& tally) {
  packs_.clear();
  members_.begin(std::max(tally.running_time, change.running_time));
  HOLDFAST_TRY(file_all(change.filed, tally));
  HOLDFAST_TRY(settle_all(change, tally));
  HOLDFAST_TRY(packs_.write(database_, tally.file_bytes));
  HOLDFAST_TRY(mark_all_unlinked(change));
  if (change.withdraws_all) HOLDFAST_TRY(members_.packs().withdraw_removed_members());
  for (const auto& [pack, names] : change.pack_names) HOLDFAST_TRY(members_.set_names(pack, names));
  HOLDFAST_TRY(members_.finish(change.forget_tombstones_below.value_or(0), tally));
  for (const PackKey& pack : change.packs_removed) HOLDFAST_TRY(members_.packs().remove(pack, tally));
  if (const auto& below = change.forget_tombstones_below) HOLDFAST_TRY(forget_tombstones_.bind(1, *below).run());
  for (const auto& record : change.set_aside) HOLDFAST_TRY(set_aside(record, tally));
  for (const auto& [id, sequence] : change.quarantine_dropped) HOLDFAST_TRY(drop_quarantined(id, sequence, tally));
  add(tally.totals, change.add);
  if (change.retired_base) tally.retired_base = std::max(tally.retired_base, *change.retired_base);
  tally.running_time = std::max(tally.running_time, change.running_time);
  std::erase_if(tally.waiting, [](const WaitingCount& count) { return count.records == 0; });
  return {};
}

Result<void> IndexRows::file_all(const std::vector<IndexedRecord>& records, Tally& tally) {
  Sequence clear_from = 0, clear_below = 0;  // no frame has a row or a tombstone in between
  for (const IndexedRecord& record : records) {
    HOLDFAST_TRY(members_.file(record, tally));
    if (!record.packed.is_member()) {
      HOLDFAST_TRY(file(record, tally));
      clear_below = 0;
    } else if (record.sequence < clear_from || record.sequence >= clear_below) {
      const auto next = remove_frame(record.sequence, tally);
      if (!next.ok()) return next.error();
      clear_from = record.sequence;
      clear_below = *next;
    }
  }
  return {};
}

// Removes a frame's row or tombstone. Returns the next sequence that may have one.
Result<Sequence> IndexRows::remove_frame(Sequence sequence, Tally& tally) {
  Sequence next = std::numeric_limits<Sequence>::max();
  HOLDFAST_TRY(each_row(next_frame_.bind(1, sequence), [&] {
    if (next_frame_.u64(0) != 0) next = std::min(next, next_frame_.u64(0));
  }));
  if (next != sequence) return next;
  const auto record = find(sequence);
  if (!record.ok()) return record.error();
  HOLDFAST_TRY(*record ? remove_record(**record, tally) : delete_tombstone_.bind(1, sequence).run());
  return sequence + 1;
}

Result<void> IndexRows::settle_all(const IndexChange& change, Tally& tally) {
  for (const auto& [target, sequence] : change.settled) {
    const auto is_member = members_.settle(target, sequence, tally);
    if (!is_member.ok()) return is_member.error();
    if (!*is_member) HOLDFAST_TRY(settle(target, sequence, tally));
  }
  std::vector<Sequence> frames;
  for (const Sequence sequence : change.left) {
    const auto is_member = members_.leave(sequence, change.withdrawn, tally);
    if (!is_member.ok()) return is_member.error();
    if (!*is_member) frames.push_back(sequence);
  }
  // A member's tombstone would not wait for the unlink of its file in quarantine.
  for (const Sequence sequence : change.entombed) {
    HOLDFAST_TRY(members_.leave(sequence, change.withdrawn, tally));
    frames.push_back(sequence);
  }
  for (const auto& [first, last] : runs_of(std::move(frames))) HOLDFAST_TRY(leave_together(first, last, tally));
  return {};
}

Result<void> IndexRows::mark_all_unlinked(const IndexChange& change) {
  for (const auto& [first, last] : runs_of(change.unlinked))
    HOLDFAST_TRY(mark_unlinked(first, last, change.forget_tombstones_below.value_or(0)));
  return {};
}

// Updating the key would cost three times as much. The copy has no id, which is only needed to find the file.
Result<void> IndexRows::mark_unlinked(Sequence first, Sequence last, Sequence kept_from) {
  if (last >= kept_from) HOLDFAST_TRY(mark_unlinked_.bind(1, std::max(first, kept_from)).bind(2, last).run());
  return delete_linked_.bind(1, first).bind(2, last).run();
}

// --- Records

Result<void> IndexRows::file(const IndexedRecord& record, Tally& tally) {
  const auto insert = [&]() -> Result<std::uint64_t> {
    insert_record_.bind(1, record.sequence).bind(2, record.id.bytes).bind(3, number(record.route));
    insert_record_.bind(4, record.priority).bind(5, size_column(record)).bind(6, number(record.accepted_wall_ns));
    HOLDFAST_TRY(insert_record_.run());
    return database_.changes();
  };
  auto inserted = insert();
  if (!inserted.ok()) return inserted.error();
  if (*inserted == 0) {
    const auto known = find(record.sequence);
    if (!known.ok()) return known.error();
    if (!*known) return database_.damaged("inconsistent record row");
    HOLDFAST_TRY(remove_record(**known, tally));
    inserted = insert();
    if (!inserted.ok()) return inserted.error();
  }
  ++tally.records;
  if (record.packed.is_packed()) {
    packs_.add(record.packed);
  } else {
    tally.file_bytes += allocated(record.size);
  }
  for (const TargetNumber target : record.waiting) HOLDFAST_TRY(add_waiting(target, record, tally));
  if (record.sequence > tombstone_top_) return {};
  return delete_tombstone_.bind(1, record.sequence).run();
}

Result<void> IndexRows::settle(TargetNumber target, Sequence sequence, Tally& tally) {
  const auto record = find(sequence);
  if (!record.ok()) return record.error();
  return *record ? remove_waiting(target, **record, tally) : Result<void>{};
}

Result<void> IndexRows::leave(Sequence sequence, Tally& tally) {
  const auto record = find(sequence);
  if (!record.ok()) return record.error();
  if (*record) {
    HOLDFAST_TRY(remove_record(**record, tally));
  } else {
    const auto known = is_frame_tombstone(sequence);
    if (!known.ok()) return known.error();
    if (*known) return {};
  }
  tombstone_top_ = std::max(tombstone_top_, sequence);
  return insert_tombstone_.bind(1, sequence).bind(2, *record ? ByteView((*record)->id.bytes) : ByteView()).run();
}

// The same for all of a run that has a row for each; one by one otherwise.
Result<void> IndexRows::leave_together(Sequence first, Sequence last, Tally& tally) {
  if (first == last) return leave(first, tally);
  std::uint64_t records = 0, bytes = 0;
  std::map<Priority, WaitingCount> priorities;
  std::vector<PackPosition> packed;
  measure_records_.bind(1, first).bind(2, last);
  HOLDFAST_TRY(each_row(measure_records_, [&] {
    ++records;
    WaitingCount& all = priorities[static_cast<Priority>(measure_records_.u64(0))];
    ++all.records;
    all.bytes += size_at(measure_records_, 1);
    if (const PackPosition position = packed_at(measure_records_, 1, measure_records_.u64(2)); position.is_packed()) {
      packed.push_back(position);
    } else {
      bytes += allocated(size_at(measure_records_, 1));
    }
  }));
  if (records != last - first + 1) {
    for (Sequence sequence = first; sequence <= last; ++sequence) HOLDFAST_TRY(leave(sequence, tally));
    return {};
  }
  for (WaitingCount& count : tally.waiting) {
    for (const auto& [priority, all] : priorities) HOLDFAST_TRY(remove_waiting_run(count, priority, first, last, all));
  }
  for (const PackPosition& position : packed) packs_.remove(position);
  tombstone_top_ = std::max(tombstone_top_, last);
  HOLDFAST_TRY(entomb_records_.bind(1, first).bind(2, last).run());
  HOLDFAST_TRY(delete_records_.bind(1, first).bind(2, last).run());
  HOLDFAST_TRY(subtract(tally.records, records));
  return subtract(tally.file_bytes, bytes);
}

// `all` counts the run's records of this priority. Usually the target waits for all of them or for none.
Result<void> IndexRows::remove_waiting_run(WaitingCount& count, Priority priority, Sequence first, Sequence last,
                                           const WaitingCount& all) {
  std::uint64_t records = 0, bytes = all.bytes;
  count_waiting_.bind(1, number(count.target)).bind(2, priority).bind(3, first).bind(4, last);
  HOLDFAST_TRY(each_row(count_waiting_, [&] { records = count_waiting_.u64(0); }));
  if (records == 0) return {};
  if (records != all.records) {
    bytes = 0;
    measure_waiting_.bind(1, number(count.target)).bind(2, priority).bind(3, first).bind(4, last);
    HOLDFAST_TRY(each_row(measure_waiting_, [&] { bytes += size_at(measure_waiting_, 0); }));
  }
  delete_waiting_.bind(1, number(count.target)).bind(2, priority).bind(3, first).bind(4, last);
  HOLDFAST_TRY(delete_waiting_.run());
  HOLDFAST_TRY(subtract(count.records, records));
  return subtract(count.bytes, bytes);
}

Result<std::optional<IndexedRecord>> IndexRows::find(Sequence sequence) {
  std::optional<IndexedRecord> record;
  list_records_.bind(1, std::max<Sequence>(sequence, 1) - 1).bind(2, 1);
  HOLDFAST_TRY(each_row(list_records_, [&] {
    if (list_records_.u64(0) == sequence) record = record_at(list_records_);
  }));
  return record;
}

Result<void> IndexRows::add_waiting(TargetNumber target, const IndexedRecord& record, Tally& tally) {
  HOLDFAST_TRY(insert_waiting_.bind(1, number(target)).bind(2, record.priority).bind(3, record.sequence).run());
  if (database_.changes() == 0) return {};
  WaitingCount& count = count_of(tally, target);
  ++count.records;
  count.bytes += record.size;
  return {};
}

Result<void> IndexRows::remove_waiting(TargetNumber target, const IndexedRecord& record, Tally& tally) {
  const Sequence sequence = record.sequence;
  delete_waiting_.bind(1, number(target)).bind(2, record.priority).bind(3, sequence).bind(4, sequence);
  HOLDFAST_TRY(delete_waiting_.run());
  if (database_.changes() == 0) return {};
  WaitingCount& count = count_of(tally, target);
  HOLDFAST_TRY(subtract(count.records, 1));
  return subtract(count.bytes, record.size);
}

Result<void> IndexRows::remove_record(const IndexedRecord& record, Tally& tally) {
  std::vector<TargetNumber> targets;
  for (const WaitingCount& count : tally.waiting) targets.push_back(count.target);
  for (const TargetNumber target : targets) HOLDFAST_TRY(remove_waiting(target, record, tally));
  HOLDFAST_TRY(delete_records_.bind(1, record.sequence).bind(2, record.sequence).run());
  HOLDFAST_TRY(subtract(tally.records, 1));
  if (!record.packed.is_packed()) return subtract(tally.file_bytes, allocated(record.size));
  packs_.remove(record.packed);
  return {};
}

Result<void> IndexRows::subtract(std::uint64_t& from, std::uint64_t count) {
  if (from < count) return database_.damaged("inconsistent row count");
  from -= count;
  return {};
}

// --- Quarantine

Result<void> IndexRows::set_aside(const QuarantinedRecord& record, Tally& tally) {
  HOLDFAST_TRY(drop_quarantined(record.id, record.sequence, tally));
  Statement& insert = insert_quarantined_;
  insert.bind(1, record.sequence)
      .bind(2, record.id.bytes)
      .bind(3, number(record.reason))
      .bind(4, number(record.target));
  insert.bind(5, number(record.route)).bind(6, record.priority).bind(7, record.size);
  HOLDFAST_TRY(insert.bind(8, number(record.accepted_wall_ns)).run());
  ++tally.quarantined;
  ++tally.quarantined_by_reason[record.reason];
  tally.quarantine_bytes += allocated(record.size);
  return {};
}

Result<void> IndexRows::drop_quarantined(const RecordId& id, Sequence sequence, Tally& tally) {
  std::optional<std::uint64_t> size;
  Reason reason = Reason::none;
  find_quarantined_.bind(1, sequence).bind(2, id.bytes);
  HOLDFAST_TRY(each_row(find_quarantined_, [&] {
    size = find_quarantined_.u64(0);
    reason = static_cast<Reason>(find_quarantined_.u64(1));
  }));
  if (!size) return {};
  HOLDFAST_TRY(delete_quarantined_.bind(1, sequence).bind(2, id.bytes).run());
  HOLDFAST_TRY(subtract(tally.quarantined, 1));
  HOLDFAST_TRY(subtract(tally.quarantined_by_reason[reason], 1));
  if (tally.quarantined_by_reason[reason] == 0) tally.quarantined_by_reason.erase(reason);
  return subtract(tally.quarantine_bytes, allocated(*size));
}

// --- The tally

Result<Tally> IndexRows::read_tally() {
  Statement state, counts, without, reasons;
  HOLDFAST_TRY(database_.prepare(state,
                                 "SELECT taken, delivered, discarded, expired, lost, retired_base, running_time,"
                                 " records, file_bytes, quarantined, quarantine_bytes FROM state"));
  HOLDFAST_TRY(database_.prepare(counts, "SELECT target, records, bytes FROM waiting_count ORDER BY target"));
  HOLDFAST_TRY(database_.prepare(without, "SELECT target, records FROM left_without"));
  std::optional<Tally> tally;
  HOLDFAST_TRY(each_row(state, [&] {
    const Totals totals{state.u64(0), state.u64(1), state.u64(2), state.u64(3), state.u64(4), {}};
    tally = Tally{totals,
                  state.u64(5),
                  Nanoseconds(static_cast<std::int64_t>(state.u64(6))),
                  state.u64(7),
                  state.u64(8),
                  state.u64(9),
                  state.u64(10),
                  {}};
  }));
  if (!tally) return database_.damaged("missing state row");
  HOLDFAST_TRY(each_row(counts, [&] {
    tally->waiting.push_back({target_at(counts, 0), counts.u64(1), counts.u64(2)});
  }));
  HOLDFAST_TRY(each_row(without, [&] { tally->totals.without[target_at(without, 0)] = without.u64(1); }));
  if (tally->quarantined > 0) {
    // GROUP BY would sort the rows in memory.
    HOLDFAST_TRY(database_.prepare(reasons, "SELECT reason FROM quarantine"));
    HOLDFAST_TRY(each_row(reasons, [&] { ++tally->quarantined_by_reason[static_cast<Reason>(reasons.u64(0))]; }));
  }
  const auto packs = members_.packs().count();
  if (!packs.ok()) return packs.error();
  tally->packs = *packs;
  return *std::move(tally);
}

Result<void> IndexRows::write_tally(const Tally& before, const Tally& tally) {
  const Totals& totals = tally.totals;
  Statement& state = write_state_;
  state.bind(1, totals.taken).bind(2, totals.delivered).bind(3, totals.discarded).bind(4, totals.expired);
  state.bind(5, totals.lost).bind(6, tally.retired_base).bind(7, number(tally.running_time.count()));
  state.bind(8, tally.records).bind(9, tally.file_bytes).bind(10, tally.quarantined).bind(11, tally.quarantine_bytes);
  HOLDFAST_TRY(state.run());
  for (const WaitingCount& count : before.waiting) {
    const auto stays = [&](const WaitingCount& other) { return other.target == count.target; };
    if (std::any_of(tally.waiting.begin(), tally.waiting.end(), stays)) continue;
    HOLDFAST_TRY(delete_count_.bind(1, number(count.target)).run());
  }
  for (const WaitingCount& count : tally.waiting) {
    HOLDFAST_TRY(write_count_.bind(1, number(count.target)).bind(2, count.records).bind(3, count.bytes).run());
  }
  for (const auto& [target, records] : totals.without) {
    const auto known = before.totals.without.find(target);
    if (known != before.totals.without.end() && known->second == records) continue;
    HOLDFAST_TRY(write_without_.bind(1, number(target)).bind(2, records).run());
  }
  return {};
}

Result<void> IndexRows::prepare_questions() {
  Database& db = database_;
  HOLDFAST_TRY(
      db.prepare(measure_records_, "SELECT priority, size, sequence FROM record WHERE sequence BETWEEN ? AND ?"));
  HOLDFAST_TRY(db.prepare(
      count_waiting_, "SELECT count(*) FROM waiting WHERE target = ? AND priority = ? AND sequence BETWEEN ? AND ?"));
  HOLDFAST_TRY(db.prepare(measure_waiting_,
                          "SELECT size FROM waiting CROSS JOIN record USING(sequence)"
                          " WHERE target = ? AND waiting.priority = ? AND waiting.sequence BETWEEN ? AND ?"));
  HOLDFAST_TRY(db.prepare(list_records_,
                          "SELECT sequence, id, route, priority, size, accepted FROM record"
                          " WHERE sequence > ? ORDER BY sequence LIMIT ?"));
  HOLDFAST_TRY(db.prepare(list_waiting_,
                          "SELECT sequence FROM waiting WHERE target = ? AND priority = ? AND sequence BETWEEN ? AND ?"
                          " ORDER BY sequence"));
  HOLDFAST_TRY(db.prepare(due_,
                          "SELECT waiting.sequence, id, size FROM waiting CROSS JOIN record USING(sequence)"
                          " WHERE target = ? AND waiting.priority = ? AND waiting.sequence > ?"
                          " ORDER BY waiting.sequence LIMIT ?"));
  HOLDFAST_TRY(db.prepare(first_waiting_,
                          "SELECT waiting.sequence, accepted FROM waiting CROSS JOIN record USING(sequence)"
                          " WHERE target = ? AND waiting.priority = ? ORDER BY waiting.sequence LIMIT 1"));
  HOLDFAST_TRY(db.prepare(next_frame_,
                          "SELECT min(sequence) FROM record WHERE sequence >= ?1"
                          " UNION ALL SELECT min(sequence) FROM tombstone WHERE unlinked = 0 AND sequence >= ?1"
                          " UNION ALL SELECT min(sequence) FROM tombstone WHERE unlinked = 1 AND sequence >= ?1"));
  HOLDFAST_TRY(db.prepare(find_tombstone_, "SELECT 1 FROM tombstone WHERE unlinked IN (0, 1) AND sequence = ?"));
  HOLDFAST_TRY(db.prepare(to_unlink_,
                          "SELECT sequence, id FROM tombstone WHERE unlinked = 0 AND sequence > ?"
                          " ORDER BY sequence LIMIT ?"));
  HOLDFAST_TRY(db.prepare(find_quarantined_, "SELECT size, reason FROM quarantine WHERE sequence = ? AND id = ?"));
  return db.prepare(list_quarantined_,
                    "SELECT sequence, id, reason, target, route, priority, size, accepted"
                    " FROM quarantine WHERE sequence > ? ORDER BY sequence, id");
}

Result<std::vector<DueRow>> IndexRows::due(TargetNumber target, Priority priority, Sequence after, std::size_t limit) {
  auto members = members_.due(target, priority, after, limit);
  if (!members.ok()) return members;
  const Sequence last = last_that_fits(*members, limit);
  std::vector<DueRow> rows;
  due_.bind(1, number(target)).bind(2, priority).bind(3, after).bind(4, bounded(limit));
  HOLDFAST_TRY(each_row_while(due_, [&] {
    if (due_.u64(0) > last) return false;
    rows.push_back({due_.u64(0), id_at(due_, 1), size_at(due_, 2), packed_at(due_, 2, due_.u64(0))});
    return true;
  }));
  return merge_by_sequence(*std::move(members), std::move(rows), limit);
}

Result<std::vector<IndexedRecord>> IndexRows::list(Sequence after, std::size_t limit, const Tally& tally,
                                                   std::vector<IndexedRecord> reused) {
  auto members = members_.list(after, limit, std::move(reused));
  if (!members.ok()) return members;
  auto frames = list_frames(after, last_that_fits(*members, limit), limit, tally);
  if (!frames.ok()) return frames;
  return merge_by_sequence(*std::move(members), *std::move(frames), limit);
}

Result<std::vector<IndexedRecord>> IndexRows::list_frames(Sequence after, Sequence last, std::size_t limit,
                                                          const Tally& tally) {
  std::vector<IndexedRecord> records;
  list_records_.bind(1, after).bind(2, bounded(limit));
  HOLDFAST_TRY(each_row_while(list_records_, [&] {
    if (list_records_.u64(0) > last) return false;
    records.push_back(record_at(list_records_));
    return true;
  }));
  if (records.empty()) return records;
  std::set<Priority> priorities;
  for (const IndexedRecord& record : records) priorities.insert(record.priority);
  for (const WaitingCount& count : tally.waiting) {
    for (const Priority priority : priorities) HOLDFAST_TRY(read_waiting(count.target, priority, records));
  }
  return records;
}

// Both are in the order of their sequences, and the records are all that there are between the first and the last.
Result<void> IndexRows::read_waiting(TargetNumber target, Priority priority, std::vector<IndexedRecord>& records) {
  list_waiting_.bind(1, number(target)).bind(2, priority);
  list_waiting_.bind(3, records.front().sequence).bind(4, records.back().sequence);
  auto record = records.begin();
  return each_row(list_waiting_, [&] {
    while (record != records.end() && record->sequence < list_waiting_.u64(0)) ++record;
    if (record != records.end() && record->sequence == list_waiting_.u64(0)) record->waiting.push_back(target);
  });
}

Result<std::vector<QuarantinedRecord>> IndexRows::list_quarantine(Sequence after, std::size_t limit) {
  std::vector<QuarantinedRecord> records;
  Statement& row = list_quarantined_;
  row.bind(1, after);
  HOLDFAST_TRY(each_row_while(row, [&] {
    // Those of one sequence come together, or the next page would miss some.
    if (records.size() >= limit && (records.empty() || records.back().sequence != row.u64(0))) return false;
    records.push_back({row.u64(0), id_at(row, 1), static_cast<Reason>(row.u64(2)), target_at(row, 3), route_at(row, 4),
                       static_cast<Priority>(row.u64(5)), row.u64(6), static_cast<std::int64_t>(row.u64(7))});
    return true;
  }));
  return records;
}

Result<bool> IndexRows::is_tombstone(Sequence sequence) {
  auto of_member = members_.is_tombstone(sequence);
  if (!of_member.ok() || *of_member) return of_member;
  return is_frame_tombstone(sequence);
}

Result<bool> IndexRows::is_frame_tombstone(Sequence sequence) {
  bool found = false;
  if (sequence > tombstone_top_) return found;
  find_tombstone_.bind(1, sequence);
  HOLDFAST_TRY(each_row(find_tombstone_, [&] { found = true; }));
  return found;
}

Result<std::vector<std::pair<Sequence, RecordId>>> IndexRows::tombstones_to_unlink(Sequence after, std::size_t limit) {
  std::vector<std::pair<Sequence, RecordId>> tombstones;
  to_unlink_.bind(1, after).bind(2, bounded(limit));
  HOLDFAST_TRY(each_row(to_unlink_, [&] { tombstones.emplace_back(to_unlink_.u64(0), id_at(to_unlink_, 1)); }));
  return tombstones;
}

// The record and quarantine tables are in the order of their sequences: each max is one step.
Result<Sequence> IndexRows::highest_sequence() {
  const auto of_members = members_.highest_sequence();
  if (!of_members.ok()) return of_members.error();
  const auto top = database_.ask_number(
      "SELECT max((SELECT ifnull(max(sequence), 0) FROM record), (SELECT ifnull(max(sequence), 0) FROM quarantine))");
  if (!top.ok()) return top.error();
  return std::max({tombstone_top_, *of_members, *top});
}

Result<std::optional<std::int64_t>> IndexRows::oldest_waiting(TargetNumber target) {
  Sequence oldest = std::numeric_limits<Sequence>::max();
  std::optional<std::int64_t> accepted;
  for (Priority priority = 0; priority < kPriorities; ++priority) {
    first_waiting_.bind(1, number(target)).bind(2, priority);
    HOLDFAST_TRY(each_row(first_waiting_, [&] {
      if (first_waiting_.u64(0) >= oldest) return;
      oldest = first_waiting_.u64(0);
      accepted = static_cast<std::int64_t>(first_waiting_.u64(1));
    }));
    const auto members = members_.due(target, priority, 0, 1);
    if (!members.ok()) return members.error();
    if (members->empty() || members->front().sequence >= oldest) continue;
    oldest = members->front().sequence;
    const auto member = members_.find(oldest);
    if (!member.ok()) return member.error();
    if (*member) accepted = (*member)->accepted_wall_ns;
  }
  return accepted;
}

}  // namespace holdfast
