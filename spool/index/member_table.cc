#include "spool/index/member_table.h"

#include <algorithm>
#include <bitset>
#include <utility>

#include "spool/sqlite/each_row.h"

namespace holdfast {
namespace {

// The key of the row in memory that takes the members above all stored rows.
constexpr Sequence kTailRowKey = UINT64_MAX;

std::uint64_t state_list(MemberState state) {
  return static_cast<std::uint64_t>(state);
}

std::uint64_t waiting_list(TargetNumber target, Priority priority) {
  return (static_cast<std::uint64_t>(target) + 1) << 8U | priority;
}

std::set<std::uint64_t> lists_of_row(const MemberRow& row) {
  std::set<std::uint64_t> lists;
  for (const MemberRow::Group& group : row.groups) {
    lists.insert(state_list(group.state));
    for (const TargetNumber target : group.waiting) lists.insert(waiting_list(target, group.priority));
  }
  return lists;
}

PackKey member_pack_key(const MemberRow::Member& member, const MemberRow::Group& group) {
  return {first_in_directory(member.sequence), group.pack_id};
}

PackPosition indexed_position(const MemberRow::Member& member, const MemberRow::Group& group) {
  return {.offset = group.chunk, .pack_id = group.pack_id, .member = member.number};
}

void describe_member(const MemberRow::Member& member, const MemberRow::Group& group, DueRow& into) {
  into = {member.sequence, {}, member.size, indexed_position(member, group)};
}

void describe_member(const MemberRow::Member& member, const MemberRow::Group& group, IndexedRecord& into) {
  into.sequence = member.sequence;
  into.id = {};
  into.route = group.route;
  into.priority = group.priority;
  into.size = member.size;
  into.accepted_wall_ns = member.accepted_wall_ns;
  into.waiting = group.waiting;
  into.packed = indexed_position(member, group);
}

}  // namespace

Result<void> MemberTable::open() {
  Database& db = database_;
  Statement schema;
  HOLDFAST_TRY(db.prepare(schema, "SELECT 1 FROM sqlite_schema WHERE name = 'member_row'"));
  bool found = false;
  HOLDFAST_TRY(each_row(schema, [&] { found = true; }));
  if (!found) return {};
  HOLDFAST_TRY(db.prepare(load_, "SELECT last, members FROM member_row WHERE last >= ? ORDER BY last LIMIT 1"));
  HOLDFAST_TRY(db.prepare(store_, "REPLACE INTO member_row VALUES(?, ?)"));
  HOLDFAST_TRY(db.prepare(delete_, "DELETE FROM member_row WHERE last = ?"));
  HOLDFAST_TRY(db.prepare(select_,
                          "SELECT members FROM member_list CROSS JOIN member_row USING(last)"
                          " WHERE list = ? AND member_list.last > ? ORDER BY member_list.last"));
  HOLDFAST_TRY(db.prepare(listed_, "SELECT last FROM member_list WHERE list = ? ORDER BY last"));
  HOLDFAST_TRY(db.prepare(enlist_, "INSERT OR IGNORE INTO member_list VALUES(?, ?)"));
  HOLDFAST_TRY(db.prepare(delist_, "DELETE FROM member_list WHERE list = ? AND last = ?"));
  HOLDFAST_TRY(packs_.open());
  exists_ = true;
  return {};
}

Result<void> MemberTable::create() {
  HOLDFAST_TRY(database_.begin(Durability::lazy));
  auto created = database_.execute(
      "CREATE TABLE IF NOT EXISTS member_row(last INTEGER PRIMARY KEY, members BLOB NOT NULL);"
      "CREATE TABLE IF NOT EXISTS member_list(list INTEGER, last INTEGER, PRIMARY KEY(list, last)) WITHOUT ROWID");
  if (created) created = packs_.create();
  HOLDFAST_TRY(database_.commit_or_roll_back(created));
  return open();
}

// --- Rows

Result<MemberTable::Loaded> MemberTable::load(Sequence sequence) {
  if (!exists_) return Loaded{0, kTailRowKey};
  const ResetAtEnd reset(load_);
  const auto found = load_.bind(1, std::min<Sequence>(sequence, INT64_MAX)).step();
  if (!found) return found.error();
  if (!*found) return Loaded{sequence, kTailRowKey};
  auto row = decode_member_row(load_.blob(1));
  if (!row || row->members.back().sequence > load_.u64(0)) return database_.damaged("invalid member row");
  const Sequence from = std::min(sequence, row->members.front().sequence);
  return Loaded{from, load_.u64(0), *std::move(row)};
}

Result<MemberRow*> MemberTable::read(Sequence sequence) {
  if (!last_read_ || sequence < last_read_->from || sequence > last_read_->key) {
    auto loaded = load(sequence);
    if (!loaded) return loaded.error();
    last_read_ = *std::move(loaded);
  }
  return &last_read_->row;
}

Result<MemberTable::Loaded*> MemberTable::edit(Sequence sequence) {
  const auto known = edits_.lower_bound(sequence);
  if (known != edits_.end() && known->second.from <= sequence) return &known->second;
  auto loaded = load(sequence);
  if (!loaded) return loaded.error();
  loaded->stored_lists = lists_of_row(loaded->row);
  const Sequence key = loaded->key;
  Loaded& edited = edits_.try_emplace(key, *std::move(loaded)).first->second;
  edited.from = std::min(edited.from, sequence);
  return &edited;
}

Result<void> MemberTable::store(Sequence key, const MemberRow& row, const Lists& stored_lists) {
  const Lists lists = lists_of_row(row);
  for (const std::uint64_t number : stored_lists) {
    if (!lists.contains(number)) HOLDFAST_TRY(delist_.bind(1, number).bind(2, key).run());
  }
  for (const std::uint64_t number : lists) {
    if (!stored_lists.contains(number)) HOLDFAST_TRY(enlist_.bind(1, number).bind(2, key).run());
  }
  if (row.members.empty()) return delete_.bind(1, key).run();
  const Bytes bytes = encode_member_row(row);
  return store_.bind(1, key).bind(2, bytes).run();
}

// A row that has grown too large is split evenly. The last part keeps the key.
Result<void> MemberTable::write(const Loaded& loaded) {
  const std::size_t members = loaded.row.members.size();
  const bool is_stored = loaded.key != kTailRowKey;
  if (members == 0 && is_stored) return store(loaded.key, {}, loaded.stored_lists);
  std::size_t done = 0;
  for (std::size_t parts = (members + kMembersInRow - 1) / kMembersInRow; parts > 0; --parts) {
    const MemberRow part = loaded.row.slice(done, (members - done) / parts);
    done += part.members.size();
    if (parts == 1 && is_stored) return store(loaded.key, part, loaded.stored_lists);
    HOLDFAST_TRY(store(part.members.back().sequence, part, {}));
  }
  return {};
}

// A tombstone outlasts the journal's copy (R230).
Result<void> MemberTable::write_edits(Sequence forget_below) {
  for (auto& entry : edits_) {
    Loaded& loaded = entry.second;
    const std::size_t forgotten = std::erase_if(loaded.row.members, [&](const MemberRow::Member& member) {
      return member.sequence < forget_below && loaded.row.groups[member.group].state != MemberState::live;
    });
    if (loaded.changed || forgotten > 0) HOLDFAST_TRY(write(loaded));
  }
  edits_.clear();
  return {};
}

// --- Changes

void MemberTable::begin(Nanoseconds running_time) {
  running_time_ = running_time;
  last_read_.reset();
  edits_.clear();
  packs_.discard();
}

Result<void> MemberTable::finish(Sequence forget_below, Tally& tally) {
  HOLDFAST_TRY(packs_.write(tally));
  HOLDFAST_TRY(write_edits(forget_below));
  if (!exists_ || forget_below == 0) return {};
  std::vector<Sequence> keys;
  for (const MemberState state : {MemberState::named, MemberState::removed}) {
    HOLDFAST_TRY(each_row_while(listed_.bind(1, state_list(state)),
                                [&] { return keys.emplace_back(listed_.u64(0)) < forget_below; }));
  }
  for (const Sequence key : keys) {
    HOLDFAST_TRY(edit(key));
    HOLDFAST_TRY(write_edits(forget_below));
  }
  return {};
}

// `change` gets the member and a copy of its group, and may alter both.
template <typename Change>
Result<bool> MemberTable::change_member(Sequence sequence, Change change) {
  const auto loaded = edit(sequence);
  if (!loaded) return loaded.error();
  MemberRow& row = (*loaded)->row;
  MemberRow::Member* member = row.find(sequence);
  if (member == nullptr) return false;
  const MemberRow::Member former = *member;
  scratch_ = row.groups[member->group];
  HOLDFAST_TRY(change(*member, scratch_));
  member->group = row.intern(scratch_);
  if (*member != former) (*loaded)->changed = true;
  return true;
}

Result<void> MemberTable::end_wait(TargetNumber target, std::uint64_t size, Tally& tally) {
  WaitingCount& count = count_of(tally, target);
  if (count.records == 0 || count.bytes < size) return database_.damaged("inconsistent count of waiting members");
  --count.records;
  count.bytes -= size;
  return {};
}

Result<void> MemberTable::end_custody(const MemberRow::Member& member, const MemberRow::Group& group, bool withdrawn,
                                      Tally& tally) {
  for (const TargetNumber target : group.waiting) HOLDFAST_TRY(end_wait(target, member.size, tally));
  const auto pack = packs_.edit(member_pack_key(member, group));
  if (!pack) return pack.error();
  if (tally.records == 0 || !(*pack)->remove_live(member.size, withdrawn))
    return database_.damaged("inconsistent count of live members");
  --tally.records;
  (*pack)->last_settled = running_time_;
  return {};
}

Result<void> MemberTable::file(const IndexedRecord& record, Tally& tally) {
  const auto loaded = edit(record.sequence);
  if (!loaded) return loaded.error();
  MemberRow& row = (*loaded)->row;
  bool adds_name = record.id != RecordId{};
  auto place = row.at_or_above(record.sequence);
  if (place != row.members.end() && place->sequence == record.sequence) {
    const MemberRow::Group& former = row.groups[place->group];
    adds_name = adds_name && former.pack_id != record.packed.pack_id;
    if (former.state == MemberState::live) HOLDFAST_TRY(end_custody(*place, former, false, tally));
    place = row.members.erase(place);
    (*loaded)->changed = true;
  }
  if (!record.packed.is_member()) return {};

  std::vector<TargetNumber> waiting = std::move(scratch_.waiting);
  waiting = record.waiting;
  std::ranges::sort(waiting);
  waiting.erase(std::unique(waiting.begin(), waiting.end()), waiting.end());
  const PackPosition& at = record.packed;
  scratch_ = {at.pack_id, at.offset, MemberState::live, record.route, record.priority, std::move(waiting)};
  const MemberRow::Member member{record.sequence, row.intern(scratch_), at.member, record.size,
                                 record.accepted_wall_ns};
  row.members.insert(place, member);
  (*loaded)->changed = true;
  ++tally.records;
  for (const TargetNumber target : scratch_.waiting) {
    WaitingCount& count = count_of(tally, target);
    ++count.records;
    count.bytes += record.size;
  }
  const auto pack = packs_.edit(member_pack_key(member, scratch_));
  if (!pack) return pack.error();
  (*pack)->add_live(record);
  if (adds_name) (*pack)->names.add({1, short_name_value(record.id)});
  (*pack)->last_settled = running_time_;
  return {};
}

Result<bool> MemberTable::settle(TargetNumber target, Sequence sequence, Tally& tally) {
  return change_member(sequence, [&](const MemberRow::Member& member, MemberRow::Group& group) -> Result<void> {
    if (std::erase(group.waiting, target) == 0) return {};
    const auto pack = packs_.edit(member_pack_key(member, group));
    if (!pack) return pack.error();
    (*pack)->last_settled = running_time_;
    return end_wait(target, member.size, tally);
  });
}

// A tombstone keeps only its position, so that a drain shrinks the rows.
Result<bool> MemberTable::leave(Sequence sequence, bool withdrawn, Tally& tally) {
  return change_member(sequence, [&](MemberRow::Member& member, MemberRow::Group& group) -> Result<void> {
    if (group.state != MemberState::live) return {};
    HOLDFAST_TRY(end_custody(member, group, withdrawn, tally));
    member = {.sequence = sequence, .number = member.number};
    group.state = MemberState::removed;
    group.waiting.clear();
    return {};
  });
}

Result<void> MemberTable::set_names(const PackKey& key, const ShortNames& names) {
  const auto pack = packs_.edit(key);
  if (!pack) return pack.error();
  (*pack)->names = names;
  (*pack)->members = std::max<std::uint64_t>((*pack)->members, 1);
  return {};
}

// --- Queries

// It overwrites `answers`, whose elements keep their memory.
template <typename Answer, typename Wanted>
Result<std::vector<Answer>> MemberTable::select(const Query& query, Wanted wanted, std::vector<Answer> answers) {
  if (!exists_ || query.limit == 0 || query.after >= INT64_MAX) return std::vector<Answer>();
  std::size_t count = 0;
  bool valid = true;
  HOLDFAST_TRY(each_row_while(select_.bind(1, query.list).bind(2, query.after), [&] {
    const auto row = decode_member_row(select_.blob(0));
    valid = row.has_value();
    if (!valid) return false;
    std::bitset<kMembersInRow> groups;
    for (std::size_t i = 0; i < row->groups.size(); ++i) groups[i] = wanted(row->groups[i]);
    for (const MemberRow::Member& member : row->members) {
      if (member.sequence > query.last) return false;
      if (member.sequence <= query.after || !groups[member.group]) continue;
      describe_member(member, row->groups[member.group],
                      count < answers.size() ? answers[count] : answers.emplace_back());
      if (++count == query.limit) return false;
    }
    return true;
  }));
  if (!valid) return database_.damaged("invalid member row");
  answers.resize(count);
  return answers;
}

Result<std::optional<IndexedRecord>> MemberTable::find(Sequence sequence) {
  const auto row = read(sequence);
  if (!row) return row.error();
  std::optional<IndexedRecord> record;
  const MemberRow::Member* member = (*row)->find(sequence);
  if (member == nullptr) return record;
  const MemberRow::Group& group = (*row)->groups[member->group];
  if (group.state == MemberState::live) describe_member(*member, group, record.emplace());
  return record;
}

Result<bool> MemberTable::is_tombstone(Sequence sequence) {
  const auto row = read(sequence);
  if (!row) return row.error();
  const MemberRow::Member* member = (*row)->find(sequence);
  return member != nullptr && (*row)->groups[member->group].state != MemberState::live;
}

Result<std::vector<DueRow>> MemberTable::due(TargetNumber target, Priority priority, Sequence after,
                                             std::size_t limit) {
  const Query query{.list = waiting_list(target, priority), .after = after, .limit = limit};
  return select<DueRow>(query, [&](const MemberRow::Group& group) {
    return group.priority == priority && std::ranges::count(group.waiting, target) > 0;
  });
}

Result<std::vector<IndexedRecord>> MemberTable::list(Sequence after, std::size_t limit,
                                                     std::vector<IndexedRecord> reused) {
  const Query query{.list = state_list(MemberState::live), .after = after, .limit = limit};
  return select<IndexedRecord>(
      query, [](const MemberRow::Group& group) { return group.state == MemberState::live; }, std::move(reused));
}

Result<std::vector<IndexedRecord>> MemberTable::members_where(Sequence directory, const Index::MemberFilter& filter) {
  const Query query{state_list(MemberState::live), std::max<Sequence>(directory, 1) - 1,
                    directory + kDirectorySequences - 1};
  return select<IndexedRecord>(query, [&](const MemberRow::Group& group) {
    return group.state == MemberState::live && filter(group.route, group.waiting);
  });
}

Result<std::vector<IndexedRecord>> MemberTable::live_members(const PackKey& pack) {
  const auto row = packs_.find(pack);
  if (!row) return row.error();
  if (!*row) return std::vector<IndexedRecord>();
  const Query query{state_list(MemberState::live), (*row)->first - 1, (*row)->last};
  return select<IndexedRecord>(query, [&](const MemberRow::Group& group) {
    return group.state == MemberState::live && group.pack_id == pack.id;
  });
}

Result<Sequence> MemberTable::highest_sequence() {
  if (!exists_) return Sequence{0};
  return database_.ask_number("SELECT ifnull(max(last), 0) FROM member_row");
}

}  // namespace holdfast
