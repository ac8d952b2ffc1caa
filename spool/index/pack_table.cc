#include "spool/index/pack_table.h"

#include "spool/sqlite/each_row.h"

namespace holdfast {
namespace {

PackRow read_pack_row(const Statement& from) {
  PackRow row;
  row.key = {from.u64(0), from.u64(1)};
  row.bytes = from.u64(2);
  row.members = from.u64(3);
  row.live = from.u64(4);
  row.names = {from.u64(5), from.u64(6) != 0 ? std::optional(from.u64(7)) : std::nullopt};
  row.last_settled = Nanoseconds(static_cast<std::int64_t>(from.u64(8)));
  row.first = from.u64(9);
  row.last = from.u64(10);
  row.live_size = from.u64(11);
  row.peak_live = from.u64(12);
  row.peak_size = from.u64(13);
  return row;
}

Result<void> write_pack_row(const PackRow& row, Statement& to) {
  to.bind(1, row.key.directory).bind(2, row.key.id).bind(3, row.bytes).bind(4, row.members).bind(5, row.live);
  to.bind(6, row.names.count).bind(7, row.names.checksum ? 1U : 0U).bind(8, row.names.checksum.value_or(0));
  to.bind(9, static_cast<std::uint64_t>(row.last_settled.count())).bind(10, row.first).bind(11, row.last);
  return to.bind(12, row.live_size).bind(13, row.peak_live).bind(14, row.peak_size).run();
}

// `combine` is std::plus or std::minus. A pack counts whole, however few of its members are left (R233).
template <typename Combine>
void tally_pack(const PackRow& row, Tally& tally, Combine combine) {
  const auto count = [&](std::uint64_t& sum, std::uint64_t amount) { sum = combine(sum, amount); };
  count(tally.packs.packs, 1);
  count(tally.packs.live_members, row.live);
  if (row.live > 0) count(tally.packs.adoptable_members, row.peak_live);
  if (row.is_partly_removed()) count(tally.packs.partly_removed, 1);
  if (row.live == 0) count(tally.packs.leaving, 1);
  count(row.live > 0 ? tally.file_bytes : tally.packs.leaving_bytes, allocated(row.bytes));
}

// Assumes that all members compress alike, and that those which were withdrawn had the average size.
std::uint64_t estimated_rewrite_bytes(const PackRow& row) {
  const std::uint64_t block = allocated(1), parity = 4 * block;
  const std::uint64_t data = std::max(row.bytes, parity + block) - parity;
  const std::uint64_t kept =
      data * row.live_size / std::max<std::uint64_t>(row.peak_size, 1) * row.peak_live / row.members;
  return kept > block ? allocated(kept) + parity : std::min(allocated(row.live_size), block + parity);
}

}  // namespace

void PackRow::add_live(const IndexedRecord& member) {
  first = first == 0 ? member.sequence : std::min(first, member.sequence);
  last = std::max(last, member.sequence);
  ++live;
  live_size += member.size;
  peak_live = std::max(peak_live, live);
  peak_size = std::max(peak_size, live_size);
  bytes = std::max<std::uint64_t>(bytes, member.packed.pack_bytes);
  members = std::max({members, live, std::uint64_t{member.packed.pack_members}});
}

bool PackRow::remove_live(std::uint64_t size, bool withdrawn) {
  if (live == 0 || live_size < size) return false;
  --live;
  live_size -= size;
  if (!withdrawn) return true;
  --peak_live;
  peak_size -= size;
  return true;
}

Result<void> PackTable::create() {
  return database_.execute(
      "CREATE TABLE IF NOT EXISTS member_pack(directory INTEGER, id INTEGER, bytes INTEGER, members INTEGER,"
      " live INTEGER, named INTEGER, has_checksum INTEGER, checksum INTEGER, last_settled INTEGER, first INTEGER,"
      " last INTEGER, live_size INTEGER, peak_live INTEGER, peak_size INTEGER, PRIMARY KEY(directory, id))"
      " WITHOUT ROWID");
}

Result<void> PackTable::open() {
  Database& db = database_;
  HOLDFAST_TRY(db.prepare(find_, "SELECT * FROM member_pack WHERE directory = ? AND id = ?"));
  HOLDFAST_TRY(db.prepare(scan_, "SELECT * FROM member_pack WHERE directory >= ? ORDER BY directory"));
  HOLDFAST_TRY(
      db.prepare(partly_removed_, "SELECT * FROM member_pack WHERE live > 0 AND live < members ORDER BY directory"));
  HOLDFAST_TRY(db.prepare(store_, "REPLACE INTO member_pack VALUES(?, ?, ?, ?, ?, ?, ?, ?, ?, ?, ?, ?, ?, ?)"));
  HOLDFAST_TRY(db.prepare(delete_, "DELETE FROM member_pack WHERE directory = ? AND id = ?"));
  is_open_ = true;
  return {};
}

Result<void> PackTable::scan(Sequence from_directory, const std::function<bool(const PackRow&)>& go_on) {
  if (!is_open_) return {};
  return each_row_while(scan_.bind(1, from_directory), [&] { return go_on(read_pack_row(scan_)); });
}

Result<PackTotals> PackTable::count() {
  Tally tally;
  HOLDFAST_TRY(scan(0, [&](const PackRow& row) {
    tally_pack(row, tally, std::plus());
    return true;
  }));
  return tally.packs;
}

Result<PackRow*> PackTable::edit(const PackKey& key) {
  if (const auto known = edits_.find(key); known != edits_.end()) return &known->second.row;
  const auto stored = find(key);
  if (!stored) return stored.error();
  Edit& added = edits_[key] = {*stored, stored->value_or(PackRow())};
  added.row.key = key;
  return &added.row;
}

Result<void> PackTable::withdraw_removed_members() {
  std::vector<PackKey> packs;
  HOLDFAST_TRY(scan(0, [&](const PackRow& row) {
    if (row.is_partly_removed()) packs.push_back(row.key);
    return true;
  }));
  for (const PackKey& key : packs) {
    const auto row = edit(key);
    if (!row) return row.error();
    (*row)->peak_live = (*row)->live;
    (*row)->peak_size = (*row)->live_size;
  }
  return {};
}

Result<void> PackTable::write(Tally& tally) {
  for (const auto& [key, change] : edits_) {
    if (change.row.members == 0) return database_.damaged("member without a pack row");
    if (change.stored) tally_pack(*change.stored, tally, std::minus());
    tally_pack(change.row, tally, std::plus());
    HOLDFAST_TRY(write_pack_row(change.row, store_));
  }
  discard();
  return {};
}

Result<void> PackTable::remove(const PackKey& key, Tally& tally) {
  const auto row = find(key);
  if (!row) return row.error();
  if (!*row || (*row)->live > 0) return {};
  tally_pack(**row, tally, std::minus());
  return delete_.bind(1, key.directory).bind(2, key.id).run();
}

Result<std::optional<PackRow>> PackTable::find(const PackKey& key) {
  std::optional<PackRow> row;
  if (!is_open_) return row;
  HOLDFAST_TRY(each_row(find_.bind(1, key.directory).bind(2, key.id), [&] { row = read_pack_row(find_); }));
  return row;
}

Result<std::vector<IndexedPack>> PackTable::in_directory(Sequence directory) {
  std::vector<IndexedPack> packs;
  HOLDFAST_TRY(scan(directory, [&](const PackRow& row) {
    if (row.key.directory != directory) return false;
    packs.push_back(row);
    return true;
  }));
  return packs;
}

Result<std::optional<Sequence>> PackTable::next_directory(Sequence from) {
  std::optional<Sequence> next;
  HOLDFAST_TRY(scan(from, [&](const PackRow& row) {
    next = row.key.directory;
    return false;
  }));
  return next;
}

Result<std::vector<IndexedPack>> PackTable::to_rewrite(const PackTotals& totals, const RewriteCriteria& criteria,
                                                       std::size_t limit) {
  std::vector<IndexedPack> packs;
  std::uint64_t unseen = totals.partly_removed;
  if (unseen == 0 || limit == 0) return packs;
  HOLDFAST_TRY(each_row_while(partly_removed_, [&] {
    const PackRow row = read_pack_row(partly_removed_);
    if (row.last_settled <= criteria.settled_until ||
        (row.has_withdrawn_member() && row.last_settled <= criteria.withdrawn_settled_until) ||
        (criteria.frees_half && estimated_rewrite_bytes(row) <= row.bytes / 2))
      packs.push_back(row);
    return --unseen > 0 && packs.size() < limit;
  }));
  return packs;
}

}  // namespace holdfast
