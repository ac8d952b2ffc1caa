// Members of packs in the index: against a model with one entry for each record, and under faults.
#include <gtest/gtest.h>

#include <algorithm>
#include <iostream>
#include <map>
#include <tuple>

#include "spool/index/index.h"
#include "spool/index/member_row.h"
#include "tests/spool/index/index_records.h"
#include "tests/support/seed.h"

namespace holdfast {
namespace {

using namespace std::chrono_literals;

constexpr std::uint32_t kTestPackBytes = 25 * 4096;
constexpr std::uint16_t kTestPackMembers = 1024;

IndexedRecord member_of(Sequence sequence, std::uint64_t pack, std::uint64_t number) {
  IndexedRecord record = record_of(sequence, {kHub});
  record.size = 358 + sequence % 5;
  record.packed = {.offset = static_cast<std::uint32_t>(number / 256 * 5000),
                   .pack_bytes = kTestPackBytes,
                   .pack_id = pack,
                   .member = static_cast<std::uint16_t>(number % 256),
                   .pack_members = kTestPackMembers};
  return record;
}

IndexChange filing_of_pack(Sequence first, std::uint64_t pack) {
  IndexChange change;
  for (std::uint64_t i = 0; i < kTestPackMembers; ++i) change.filed.push_back(member_of(first + i, pack, i));
  return change;
}

IndexChange leaving_of(Sequence first, Sequence last, Nanoseconds now = 0s) {
  IndexChange change{.running_time = now};
  for (Sequence sequence = first; sequence <= last; ++sequence) change.left.push_back(sequence);
  return change;
}

bool same_with_position(const IndexedRecord& a, const IndexedRecord& b) {
  return same(a, b) && a.packed == b.packed;
}

class RecordModel {
 public:
  void apply(const IndexChange& change) {
    for (const IndexedRecord& record : change.filed) file(record);
    for (const auto& [target, sequence] : change.settled) {
      if (is(sequence, MemberState::live)) std::erase(entries_[sequence].record.waiting, target);
    }
    for (const Sequence sequence : change.left) leave(sequence, false);
    for (const Sequence sequence : change.entombed) leave(sequence, true);
    for (const Sequence sequence : change.unlinked) {
      if (frames_.contains(sequence)) frames_[sequence] = true;
    }
    for (const auto& [key, names] : change.pack_names) names_[key] = names;
    const auto is_old = [&](Sequence sequence) { return sequence < change.forget_tombstones_below; };
    std::erase_if(entries_,
                  [&](const auto& one) { return one.second.state != MemberState::live && is_old(one.first); });
    std::erase_if(frames_, [&](const auto& one) { return one.second && is_old(one.first); });
    for (const PackKey& key : change.packs_removed) {
      if (select([&](auto& record) { return key_of(record) == key; }).empty()) names_.erase(key);
    }
  }

  // Changes of every kind, in a range that spans two directories.
  IndexChange random_change(Dice& dice) const {
    IndexChange change;
    const auto some = [&](unsigned chance) {
      std::vector<Sequence> run(dice.percent(chance) ? dice.below(dice.percent(50) ? 8 : 200) : 0);
      const std::uint64_t step = std::array<std::uint64_t, 4>{1, 1, 3, kSpan - 7}.at(dice.below(4));
      std::uint64_t at = dice.below(kSpan);
      for (Sequence& sequence : run) sequence = kFirst + (at += step) % kSpan;
      return run;
    };
    for (const Sequence sequence : some(20)) {
      if (!is(sequence, MemberState::live)) continue;
      IndexedRecord& retargeted = change.filed.emplace_back(entries_.at(sequence).record);
      retargeted.route = RouteNumber{9};
      retargeted.waiting = {kFile, kHub};
    }
    for (Priority priority = 0; priority < 2; ++priority) {
      std::uint64_t number = 200;
      const std::uint64_t pack = dice.roll() | 1U;
      for (const Sequence sequence : some(40)) {
        IndexedRecord record = dice.percent(8) ? record_of(sequence, {kFile}) : member_of(sequence, pack, number++);
        record.priority = priority;
        if (dice.percent(30)) record.waiting = {kHub, kFile};
        if (dice.percent(10)) record.accepted_wall_ns = static_cast<std::int64_t>(dice.roll());
        change.filed.push_back(record);
      }
    }
    for (const Sequence sequence : some(50)) change.settled.emplace_back(dice.percent(80) ? kHub : kFile, sequence);
    change.left = some(60);
    change.entombed = some(10);
    change.unlinked = some(20);
    if (dice.percent(40)) change.forget_tombstones_below = kFirst + dice.below(kSpan);
    for (const auto& pack : names_) {
      if (dice.percent(20)) change.pack_names.emplace_back(pack.first, ShortNames{dice.below(99), dice.roll()});
      if (dice.percent(20)) change.packs_removed.push_back(pack.first);
    }
    return change;
  }

  void expect_in(Index& index, Dice& dice) const {
    for (Sequence sequence = kFirst - 1; sequence <= kFirst + kSpan; ++sequence) {
      const auto found = *index.find(sequence);
      ASSERT_EQ(found.has_value(), is(sequence, MemberState::live)) << sequence;
      ASSERT_TRUE(!found || same_with_position(*found, entries_.at(sequence).record)) << sequence;
      ASSERT_EQ(*index.is_tombstone(sequence), (!found && entries_.contains(sequence)) || frames_.contains(sequence))
          << sequence;
    }
    EXPECT_GE(*index.highest_sequence(), entries_.empty() ? 0 : entries_.rbegin()->first);
    expect_pages(index, 0, SIZE_MAX);
    expect_pages(index, kFirst + dice.below(kSpan), static_cast<std::size_t>(dice.below(90)));
    expect_waiting(index);
    expect_packs(index);
  }

 private:
  static constexpr Sequence kSpan = 400, kFirst = kDirectorySequences - kSpan / 2;
  struct Entry {
    IndexedRecord record;
    MemberState state = MemberState::live;
  };
  using Records = std::vector<IndexedRecord>;
  using Filter = std::function<bool(const IndexedRecord&)>;

  static PackKey key_of(const IndexedRecord& record) {
    return {first_in_directory(record.sequence), record.packed.pack_id};
  }
  static bool waits(const IndexedRecord& record, TargetNumber target) {
    return std::ranges::count(record.waiting, target) > 0;
  }
  static bool is_frame(const IndexedRecord& record) { return !record.packed.is_member(); }
  static bool equal(const Records& a, const Records& b) { return std::ranges::equal(a, b, same_with_position); }

  bool is(Sequence sequence, MemberState state) const {
    return entries_.contains(sequence) && entries_.at(sequence).state == state;
  }

  void file(IndexedRecord record) {
    std::ranges::sort(record.waiting);
    if (record.packed.is_member()) {
      const bool stays =
          entries_.contains(record.sequence) && key_of(entries_[record.sequence].record) == key_of(record);
      ShortNames& names = names_[key_of(record)];
      if (!stays && record.id != RecordId{}) names.add({1, short_name_value(record.id)});
      record.id = {};
      record.packed.pack_bytes = record.packed.pack_members = 0;
    }
    frames_.erase(record.sequence);
    entries_[record.sequence] = {record};
  }

  void leave(Sequence sequence, bool has_a_file) {
    const auto entry = entries_.find(sequence);
    const bool is_member = entry != entries_.end() && !is_frame(entry->second.record);
    if (is_member) entry->second.state = MemberState::removed;
    if (!is_member) entries_.erase(sequence);
    if (!is_member || has_a_file) frames_.try_emplace(sequence, false);
  }

  Records select(const Filter& filter, Sequence after = 0, std::size_t limit = SIZE_MAX) const {
    Records records;
    for (const auto& [sequence, entry] : entries_) {
      if (entry.state == MemberState::live && sequence > after && records.size() < limit && filter(entry.record))
        records.push_back(entry.record);
    }
    return records;
  }

  void expect_pages(Index& index, Sequence after, std::size_t limit) const {
    EXPECT_TRUE(equal(*index.list(after, limit), select([](auto&) { return true; }, after, limit)));
    EXPECT_TRUE(equal(*index.list_frames(after, limit), select(is_frame, after, limit)));
    const auto whole = [](const auto& row) { return std::tie(row.sequence, row.id, row.size, row.packed); };
    for (const TargetNumber target : {kHub, kFile}) {
      for (Priority priority = 0; priority < 2; ++priority) {
        const auto is_due = [&](auto& record) { return record.priority == priority && waits(record, target); };
        EXPECT_TRUE(std::ranges::equal(*index.due(target, priority, after, limit), select(is_due, after, limit), {},
                                       whole, whole));
      }
    }
    const auto waiting = std::ranges::count_if(frames_, [&](auto& one) { return one.first > after && !one.second; });
    EXPECT_EQ(index.tombstones_to_unlink(after, limit)->size(), std::min(static_cast<std::size_t>(waiting), limit));
  }

  void expect_waiting(Index& index) const {
    for (const TargetNumber target : {kHub, kFile}) {
      const Records records = select([&](auto& record) { return waits(record, target); });
      const auto count = std::ranges::find(index.waiting(), target, &WaitingCount::target);
      ASSERT_EQ(count == index.waiting().end(), records.empty());
      ASSERT_EQ(index.oldest_waiting(target)->has_value(), !records.empty());
      if (records.empty()) continue;
      std::uint64_t bytes = 0;
      for (const IndexedRecord& record : records) bytes += record.size;
      EXPECT_EQ(count->records, records.size());
      EXPECT_EQ(count->bytes, bytes);
      EXPECT_EQ(*index.oldest_waiting(target), records.front().accepted_wall_ns);
    }
  }

  void expect_packs(Index& index) const {
    PackTotals totals{.packs = names_.size()};
    for (const auto& pack : names_) {
      const Records live = select([&](auto& record) { return key_of(record) == pack.first; });
      EXPECT_TRUE(equal(*index.live_members(pack.first), live));
      const auto found = *index.find_pack(pack.first);
      ASSERT_TRUE(found);
      EXPECT_EQ(found->names, pack.second);
      totals.live_members += live.size();
      ++(live.empty() ? totals.leaving : totals.partly_removed);
    }
    totals.leaving_bytes = totals.leaving * kTestPackBytes;
    totals.adoptable_members = index.pack_totals().adoptable_members;
    EXPECT_GE(totals.adoptable_members, totals.live_members);
    EXPECT_EQ(index.pack_totals(), totals);
    std::uint64_t bytes = totals.partly_removed * kTestPackBytes;
    const Records frames = select(is_frame);
    for (const IndexedRecord& frame : frames) bytes += allocated(frame.size);
    EXPECT_EQ(index.file_bytes(), bytes);
    EXPECT_EQ(index.records(), frames.size() + totals.live_members);
    EXPECT_EQ(index.packs_in(0)->size() + index.packs_in(kDirectorySequences)->size(), totals.packs);
    for (const Sequence directory : {Sequence{0}, kDirectorySequences}) {
      const auto next = names_.lower_bound({directory, 0});
      EXPECT_EQ(*index.next_pack_directory(directory),
                next == names_.end() ? std::nullopt : std::optional(next->first.directory));
      const Records expected = select([&](auto& record) {
        return !is_frame(record) && key_of(record).directory == directory && record.waiting.size() < 2;
      });
      EXPECT_TRUE(
          equal(*index.members_where(directory, [](auto, auto& waiting) { return waiting.size() < 2; }), expected));
    }
  }

  std::map<Sequence, Entry> entries_;
  std::map<Sequence, bool> frames_;      // their tombstones: whether the unlink is durable
  std::map<PackKey, ShortNames> names_;  // of every known pack
};

TEST(IndexMembers, RandomChanges_MatchTheModel) {
  Dice dice(test_seed());
  for (int round = 0; round < 6; ++round) {
    SimulatedFileSystem fs;
    auto index = must_open(fs);
    RecordModel model;
    for (int step = 0; step < 50; ++step) {
      const IndexChange change = model.random_change(dice);
      const auto applied = index->apply(change, Durability::lazy);
      ASSERT_TRUE(applied.ok()) << applied.error().text;
      model.apply(change);
      if (dice.percent(5)) {
        index = nullptr;
        index = must_open(fs);
      }
      model.expect_in(*index, dice);
      ASSERT_FALSE(HasFailure()) << "round " << round << ", step " << step;
    }
  }
}

// The first change creates the tables. models[n] is the state after n changes, which totals().taken counts.
class IndexMemberFaults : public ::testing::Test {
 protected:
  IndexMemberFaults() {
    for (int i = 0; i < 4; ++i) {
      RecordModel model = models_.back();
      IndexChange& change = changes_.emplace_back(model.random_change(dice_));
      if (i == 0) change.filed.push_back(member_of(kDirectorySequences, 2, 0));
      change.add.taken = 1;
      model.apply(change);
      models_.push_back(model);
    }
  }

  Dice dice_{test_seed()};
  std::vector<IndexChange> changes_;
  std::vector<RecordModel> models_{1};
};

TEST_F(IndexMemberFaults, PowerLossAtEveryStep_LeavesWholeChanges) {
  for (std::uint64_t step = 1;; ++step) {
    SimulatedFileSystem fs(step);
    auto index = must_open(fs);
    fs.fail_at(fs.steps() + step, {FaultKind::power_cut});
    std::size_t done = 0;
    while (done < changes_.size() && index->apply(changes_[done], Durability::durable).ok()) ++done;
    if (done == changes_.size() && index->close().ok()) break;
    ASSERT_GT(fs.counts().struck, 0U);
    index = nullptr;
    fs.lose_power(dice_.roll());
    index = must_open(fs);
    ASSERT_FALSE(index->rebuilt());
    auto found = static_cast<std::size_t>(index->totals().taken);
    ASSERT_TRUE(found == done || found == done + 1);
    models_[found].expect_in(*index, dice_);
    for (; found < changes_.size(); ++found) ASSERT_TRUE(index->apply(changes_[found], Durability::lazy).ok());
    models_.back().expect_in(*index, dice_);
    ASSERT_FALSE(HasFailure()) << "step " << step;
  }
}

TEST_F(IndexMemberFaults, FullDiskAtEveryStep_ChangesNothing_AndTheRetrySucceeds) {
  for (std::uint64_t step = 1;; ++step) {
    SimulatedFileSystem fs(step);
    const auto index = must_open(fs);
    fs.fail_at(fs.steps() + step, {FaultKind::full, false, false});
    for (std::size_t done = 0; done < changes_.size(); ++done) {
      const auto applied = index->apply(changes_[done], Durability::durable);
      if (applied.ok()) continue;
      ASSERT_EQ(applied.error().kind, ErrorKind::full) << applied.error().text;
      models_[done].expect_in(*index, dice_);
      ASSERT_TRUE(index->apply(changes_[done], Durability::durable).ok());
    }
    models_.back().expect_in(*index, dice_);
    ASSERT_FALSE(HasFailure()) << "step " << step;
    if (fs.counts().struck == 0) break;
  }
}

TEST(IndexMembers, WithoutAPack_NoTableIsAdded) {
  SimulatedFileSystem fs;
  ASSERT_TRUE(must_open(fs)->apply({.filed = {record_of(1, {kHub})}}, Durability::durable).ok());
  const IndexChange drain{.left = {1}, .unlinked = {1}, .forget_tombstones_below = 2, .packs_removed = {{0, 7}}};
  ASSERT_TRUE(must_open(fs)->apply(drain, Durability::durable).ok());
  const auto has_tables = [&] {
    const auto database = *Database::open(fs, kPath);
    return *database->prepare("SELECT 1 FROM sqlite_schema WHERE name LIKE 'member%'")->step();
  };
  EXPECT_FALSE(has_tables());
  ASSERT_TRUE(must_open(fs)->apply(filing_of_pack(2, 7), Durability::durable).ok());
  EXPECT_TRUE(has_tables());
}

TEST(IndexMembers, Pack_IsCountedWhole_AndOutlastsItsNames) {
  SimulatedFileSystem fs;
  const auto index = must_open(fs);
  const auto apply = [&](const IndexChange& change) { return index->apply(change, Durability::lazy).ok(); };
  ASSERT_TRUE(apply(filing_of_pack(1, 7)) && apply(leaving_of(2, 1024)));
  EXPECT_EQ(index->file_bytes(), kTestPackBytes);
  ASSERT_TRUE(apply({.packs_removed = {{0, 7}}}));
  ASSERT_TRUE(apply({.left = {1}, .forget_tombstones_below = 500}));
  EXPECT_EQ(index->file_bytes(), 0U);
  EXPECT_EQ(index->pack_totals().leaving_bytes, kTestPackBytes);
  EXPECT_EQ(index->packs_in(0)->at(0).names.count, 1024U);
  EXPECT_FALSE(*index->is_tombstone(499));
  EXPECT_TRUE(*index->is_tombstone(500)) << "the journal has it";
  ASSERT_TRUE(apply({.packs_removed = {{0, 7}}}));
  EXPECT_EQ(index->pack_totals(), PackTotals{});
}

TEST(IndexMembers, Pack_WithAWithdrawnMember_StaysDueForARewrite) {
  SimulatedFileSystem fs;
  const auto index = must_open(fs);
  const auto apply = [&](const IndexChange& change) { return index->apply(change, Durability::lazy).ok(); };
  const auto due = [&] { return index->packs_to_rewrite({.withdrawn_settled_until = 1h}, 9)->size(); };
  ASSERT_TRUE(apply(filing_of_pack(1, 7)) && apply(leaving_of(1, 5)));
  EXPECT_EQ(due(), 0U);
  ASSERT_TRUE(apply({.left = {6}, .withdrawn = true}) && apply({.filed = {member_of(9, 7, 8)}, .left = {7}}));
  EXPECT_EQ(due(), 1U);
}

TEST(IndexMembers, PartlyRemovedPack_IsDueForARewrite_WhenIdleOrWhenThatFreesHalf) {
  SimulatedFileSystem fs;
  const auto index = must_open(fs);
  const auto apply = [&](const IndexChange& change) { return index->apply(change, Durability::lazy).ok(); };
  const auto due = [&](Nanoseconds until, bool is_short) {
    return index->packs_to_rewrite({.settled_until = until, .frees_half = is_short}, 9)->size();
  };
  ASSERT_TRUE(apply(filing_of_pack(1, 7)));
  EXPECT_EQ(due(99h, true), 0U);
  ASSERT_TRUE(apply(leaving_of(1, 550, 2h)));
  EXPECT_EQ(due(1h, true), 0U) << "the parity stays";
  EXPECT_EQ(due(2h, false), 1U);
  ASSERT_TRUE(apply({.settled = {{kHub, 600}}, .running_time = 3h}));
  EXPECT_EQ(due(2h, false), 0U);
  ASSERT_TRUE(apply(leaving_of(551, 700)));
  EXPECT_EQ(due(2h, false), 0U);
  EXPECT_EQ(due(2h, true), 1U);
  ASSERT_TRUE(apply({.filed = {member_of(2000, 8, 5)}}));  // all that a rebuild found of this pack
  EXPECT_EQ(due(2h, true), 2U);
}

TEST(IndexMembers, InvalidRow_IsCorruption) {
  SimulatedFileSystem fs;
  ASSERT_TRUE(must_open(fs)->apply(filing_of_pack(1, 7), Durability::durable).ok());
  ASSERT_TRUE((*Database::open(fs, kPath))->execute("UPDATE member_row SET members = substr(members, 1, 40)").ok());
  EXPECT_EQ(must_open(fs)->list(0, 1).error().kind, ErrorKind::corrupt);
  EXPECT_TRUE(fs.there(kBad));
}

// Readings from a stream, in commits of 100. With ids, the last of the four ledger runs causes a merge.
double closed_bytes_per_reading(bool with_ids) {
  constexpr Sequence kReadings = Sequence{48} * kTestPackMembers;
  constexpr std::int64_t kEpoch = 1'790'000'000'000'000'000;
  SimulatedFileSystem fs;
  const auto index = must_open(fs);
  std::vector<LedgerEntry> entries;
  for (Sequence done = 0; done < kReadings; done += kTestPackMembers) {
    IndexChange change = filing_of_pack(kDirectorySequences + done, Dice(done).roll());
    for (IndexedRecord& record : change.filed) {
      const auto number = static_cast<std::int64_t>(record.sequence);
      record.accepted_wall_ns = kEpoch + number / 100 * 5'000'000;
      entries.push_back(
          {record.id, StreamPosition{1, record.sequence, kEpoch + number * 50'000}, !with_ids, {}, record.sequence});
    }
    if (entries.size() == kReadings / 4) change.remember = LedgerBatch(std::exchange(entries, {}));
    EXPECT_TRUE(index->apply(change, Durability::lazy).ok());
  }
  EXPECT_TRUE(index->close().ok());
  EXPECT_LE(index->disk_bytes(), fs.bytes(kPath).size() + kSpareBytes);
  const double bytes = static_cast<double>(fs.bytes(kPath).size()) / kReadings;
  std::cout << bytes << " bytes per reading\n";
  return bytes;
}

TEST(IndexMembers, PendingReading_TakesFifteenBytes_AndItsIdThirtyMore) {
  EXPECT_LE(closed_bytes_per_reading(false), 15);
  EXPECT_LE(closed_bytes_per_reading(true), 45);
}

}  // namespace
}  // namespace holdfast
