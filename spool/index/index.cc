#include "spool/index/index.h"

#include <algorithm>

#include "spool/fs/reserve.h"
#include "spool/index/index_rows.h"
#include "spool/index/lost_rows.h"
#include "spool/index/retention_rows.h"
#include "spool/index/undelivered_rows.h"
#include "spool/ledger/id_ledger.h"
#include "spool/ledger/position_ledger.h"

namespace holdfast {

namespace {

constexpr const char* kPath = "index.sqlite3";
constexpr const char* kWalPath = "index.sqlite3-wal";
constexpr const char* kJournalPath = "index.sqlite3-journal";
constexpr const char* kBadPath = "index.bad";
constexpr const char* kBadWalPath = "index.bad-wal";

constexpr std::uint64_t kApplication = 0x686f6c64;  // "hold", in the database's header
constexpr std::uint64_t kSchema = 4;
constexpr std::uint64_t kLargestRewriteBytes = 32 << 20;  // a rewrite holds the whole index in memory
constexpr int kShrinkStepsAtClose = 8;                    // of up to 4 MiB each: the largest merge of the ledger
// Refused messages stay within the blocks that the WAL keeps anyway, or a spool near its limit would evict for them.
constexpr std::uint64_t kQuarantineWalBytes = 384 << 10;

using Uuid = std::array<std::uint8_t, 16>;

// The database first: a WAL without its database is set aside at the next open, a database without its WAL would be
// believed.
Result<void> set_aside(FileSystem& fs) {
  HOLDFAST_TRY(unless_missing(fs.remove(kBadWalPath)));
  // An interrupted rename may have left one file under both names, and renaming would then do nothing.
  if (fs.inspect(kPath).ok()) HOLDFAST_TRY(unless_missing(fs.remove(kBadPath)));
  HOLDFAST_TRY(unless_missing(fs.rename(kPath, kBadPath, Rename::replace)));
  HOLDFAST_TRY(unless_missing(fs.rename(kWalPath, kBadWalPath, Rename::replace)));
  HOLDFAST_TRY(unless_missing(fs.remove(kJournalPath)));
  return fs.sync_directory("");
}

// False: there was none. It is only kept for diagnosis, so a name that cannot be removed is no error.
Result<bool> remove_bad_index(FileSystem& fs) {
  bool removed = false;
  for (const char* path : {kBadWalPath, kBadPath}) {
    const auto info = fs.inspect(path);
    const auto gone = info.ok() ? fs.remove(path) : Result<void>(info.error());
    if (!gone.ok() && gone.error().kind == ErrorKind::io) return gone.error();
    removed = removed || gone.ok();
  }
  return removed;
}

// What an interrupted set_aside() left.
Result<void> finish_setting_aside(FileSystem& fs) {
  const auto database = fs.inspect(kPath);
  if (database.ok()) return {};
  if (database.error().kind != ErrorKind::not_found) return database.error();
  const auto wal = fs.inspect(kWalPath);
  if (!wal.ok() && wal.error().kind == ErrorKind::not_found) return {};
  HOLDFAST_TRY(unless_missing(fs.rename(kWalPath, kBadWalPath, Rename::replace)));
  return fs.sync_directory("");
}

}  // namespace

struct Index::Parts {
  Parts(FileSystem& file_system) : fs(file_system), reserve(file_system, kReservePath) {}

  Result<void> open(const Uuid& uuid, const std::string& era);
  Result<void> make(const Uuid& uuid, const std::string& new_era);
  Result<void> read_owner(const Uuid& uuid);
  Result<void> apply(const IndexChange& change, Durability durability);
  // The same again when it was `full` and the reserve could be given back.
  template <typename Work>
  Result<void> with_reserve(Work work);

  FileSystem& fs;
  Reserve reserve;
  std::unique_ptr<Database> database;
  std::unique_ptr<IndexRows> rows;
  std::unique_ptr<Ledger> ledger;
  Tally tally;
  std::vector<AgeMark> age_marks;
  Memo memo;
  DroppedBySite dropped_by_site;
  UndeliveredRows undelivered;
  std::string era;
  bool rebuilt = false, replaced_a_damaged_one = false;
  std::uint64_t wal_limit = kLargestWalBytes;
  std::uint64_t kept_wal = kKeptWalBytes;
  NoRoom no_room_to_shrink;
  std::map<TargetNumber, std::optional<std::int64_t>> oldest_waiting;  // cached until the next apply()
};

Index::Index(std::unique_ptr<Parts> parts) : parts_(std::move(parts)) {}
Index::~Index() = default;

template <typename Work>
Result<void> Index::Parts::with_reserve(Work work) {
  auto done = work();
  if (done.ok() || done.error().kind != ErrorKind::full) return done;
  const auto removed = remove_bad_index(fs);
  if (!removed.ok()) return removed.error();
  if (*removed) return with_reserve(work);
  const auto room = reserve.give_back();
  if (!room.ok()) return room.error();
  if (*room) done = work();
  // Another program may take every block that is freed. After a checkpoint the WAL reuses its own (R251).
  if (done.ok() || done.error().kind != ErrorKind::full || !rows || database->wal_bytes() == 0) return done;
  HOLDFAST_TRY(database->checkpoint());
  return work();
}

// --- Open

Result<std::unique_ptr<Index>> Index::open(FileSystem& fs, const Uuid& uuid, const std::string& era) {
  HOLDFAST_TRY(finish_setting_aside(fs));
  std::unique_ptr<Parts> parts;
  const auto attempt = [&]() -> Result<void> {
    parts = nullptr;  // the database is let go of first
    parts = std::make_unique<Parts>(fs);
    return parts->with_reserve([&] { return parts->open(uuid, era); });
  };
  auto opened = attempt();
  const auto hopeless = [](ErrorKind kind) { return kind == ErrorKind::corrupt || kind == ErrorKind::invalid; };
  const bool is_damaged = !opened.ok() && hopeless(opened.error().kind);
  if (is_damaged) {
    HOLDFAST_TRY(set_aside(fs));
    opened = attempt();
  }
  if (!opened.ok()) return opened.error();
  parts->replaced_a_damaged_one = parts->rebuilt && (is_damaged || fs.inspect(kBadPath).ok());
  parts->database->on_corrupt([&fs] { (void)set_aside(fs); });
  parts->database->on_no_room([&reserve = parts->reserve] { return reserve.give_back(); });
  HOLDFAST_TRY(unless_full(parts->reserve.trim()));
  HOLDFAST_TRY(unless_full(parts->database->keep_spare_blocks()));
  if (const auto looked = parts->reserve.look(); !looked.ok()) return looked.error();
  return std::unique_ptr<Index>(new Index(std::move(parts)));
}

Result<void> Index::Parts::open(const Uuid& uuid, const std::string& new_era) {
  ledger = nullptr;
  rows = nullptr;
  database = nullptr;
  auto opened = Database::open(fs, kPath);
  if (!opened.ok()) return opened.error();
  database = *std::move(opened);
  const auto tables = database->ask_number("SELECT count(*) FROM sqlite_schema");
  if (!tables.ok()) return tables.error();
  rebuilt = *tables == 0;
  if (rebuilt) HOLDFAST_TRY(make(uuid, new_era));
  HOLDFAST_TRY(read_owner(uuid));

  auto opened_rows = IndexRows::open(*database);
  if (!opened_rows.ok()) return opened_rows.error();
  rows = *std::move(opened_rows);
  auto opened_ledger = Ledger::open(*database);
  if (!opened_ledger.ok()) return opened_ledger.error();
  ledger = *std::move(opened_ledger);
  auto read = rows->read_tally();
  if (!read.ok()) return read.error();
  tally = *std::move(read);
  const auto evicted = read_evicted_count(*database);
  if (!evicted.ok()) return evicted.error();
  tally.totals.evicted = *evicted;
  HOLDFAST_TRY(read_copy_totals(*database, tally.totals.copies));
  auto marks = read_age_marks(*database);
  if (!marks.ok()) return marks.error();
  age_marks = *std::move(marks);
  auto stored_memo = read_memo(*database);
  if (!stored_memo.ok()) return stored_memo.error();
  memo = *std::move(stored_memo);
  auto dropped = read_dropped_by_site(*database);
  if (!dropped.ok()) return dropped.error();
  dropped_by_site = *std::move(dropped);
  const auto highest = rows->highest_sequence();
  if (!highest.ok()) return highest.error();
  const auto removed = UndeliveredRows::read(*database, tally.totals, std::max(*highest, ledger->highest_record()));
  if (!removed.ok()) return removed.error();
  undelivered = *removed;
  return {};
}

Result<void> Index::Parts::make(const Uuid& uuid, const std::string& new_era) {
  HOLDFAST_TRY(database->rewrite());  // so that it can return free pages
  HOLDFAST_TRY(database->begin(Durability::durable));
  const auto fill = [&]() -> Result<void> {
    HOLDFAST_TRY(database->execute("PRAGMA application_id=" + std::to_string(kApplication)));
    HOLDFAST_TRY(database->execute("PRAGMA user_version=" + std::to_string(kSchema)));
    HOLDFAST_TRY(database->execute("CREATE TABLE owner(uuid BLOB NOT NULL, era TEXT NOT NULL)"));
    HOLDFAST_TRY(IndexRows::make_tables(*database));
    // Outside this transaction, each table of the ledger would cost a sync.
    HOLDFAST_TRY(PositionLedger::make_tables(*database));
    HOLDFAST_TRY(IdLedger::make_tables(*database));
    Statement insert;
    HOLDFAST_TRY(database->prepare(insert, "INSERT INTO owner VALUES(?, ?)"));
    return insert.bind(1, uuid).bind_text(2, new_era).run();
  };
  return database->commit_or_roll_back(fill());
}

Result<void> Index::Parts::read_owner(const Uuid& uuid) {
  const Error foreign{ErrorKind::corrupt,
                      std::string(kPath) + ": the index belongs to another spool or has an unsupported version"};
  const auto application = database->ask_number("PRAGMA application_id");
  if (!application.ok()) return application.error();
  const auto schema = database->ask_number("PRAGMA user_version");
  if (!schema.ok()) return schema.error();
  if (*application != kApplication || *schema != kSchema) return foreign;
  Statement owner;
  HOLDFAST_TRY(database->prepare(owner, "SELECT uuid, era FROM owner"));
  const auto row = owner.step();
  if (!row.ok()) return row.error();
  const ByteView theirs = *row ? owner.blob(0) : ByteView();
  if (!std::equal(theirs.begin(), theirs.end(), uuid.begin(), uuid.end())) return foreign;
  era = owner.text(1);
  return {};
}

// --- Changes

Result<void> Index::apply(const IndexChange& change, Durability durability) {
  // The reserve is for what makes room: a change that takes some leaves it alone, unless it cannot even be undone.
  if (!change.filed.empty() && !change.found) return parts_->apply(change, durability);
  if (change.segments && change.lost_segments.empty()) return parts_->apply(change, durability);
  return parts_->with_reserve([&] { return parts_->apply(change, durability); });
}

bool Index::reserve_spent() const {
  return parts_->reserve.spent();
}

void Index::give_reserve() {
  (void)parts_->reserve.give_back();
}

Result<void> Index::Parts::apply(const IndexChange& change, Durability durability) {
  if (database->wal_bytes() > (change.set_aside.empty() ? wal_limit : std::min(wal_limit, kQuarantineWalBytes)))
    HOLDFAST_TRY(database->checkpoint());
  const auto is_member = [](const IndexedRecord& record) { return record.packed.is_member(); };
  if (!rows->members().exists() && (!change.pack_names.empty() || std::ranges::any_of(change.filed, is_member)))
    HOLDFAST_TRY(rows->members().create());
  oldest_waiting.clear();
  Tally next = tally;
  Result<UndeliveredRows> next_undelivered = undelivered;
  const bool adds_rows = !change.filed.empty() || !change.remember.empty();
  HOLDFAST_TRY(database->begin(durability, adds_rows ? SpareBlocks::keep : SpareBlocks::use));
  const auto write = [&]() -> Result<void> {
    HOLDFAST_TRY(rows->apply(change, next));
    HOLDFAST_TRY(rows->write_tally(tally, next));
    next.totals.evicted += change.add.evicted;
    if (change.add.evicted > 0) HOLDFAST_TRY(write_evicted_count(*database, next.totals.evicted));
    HOLDFAST_TRY(add_copy_totals(*database, change.add.copies, next.totals.copies));
    if (change.age_marks) HOLDFAST_TRY(write_age_marks(*database, *change.age_marks));
    if (change.memo) HOLDFAST_TRY(write_memo(*database, *change.memo, memo.version == 0));
    HOLDFAST_TRY(add_dropped_by_site(*database, change.dropped_by_site));
    if (change.segments) HOLDFAST_TRY(write_segments_in_use(*database, *change.segments));
    HOLDFAST_TRY(add_lost_segments(*database, change.lost_segments));
    if (next.totals.lost > 0) HOLDFAST_TRY(write_lost_and_found(*database, undelivered, change));
    next_undelivered = undelivered.write(*database, change, next.totals);
    if (!next_undelivered.ok()) return next_undelivered.error();
    return ledger->remember(change.remember, next.running_time);
  };
  auto written = database->commit_or_roll_back(write());
  if (!written.ok()) {
    ledger->undo();
    return written;
  }
  ledger->keep();
  tally = std::move(next);
  undelivered = *next_undelivered;
  if (change.age_marks) age_marks = *change.age_marks;
  if (change.memo) memo = *change.memo;
  for (const auto& [site, records] : change.dropped_by_site) dropped_by_site[site] += records;
  return {};
}

Result<void> Index::tidy(Nanoseconds now) {
  if (parts_->database->wal_bytes() > parts_->kept_wal) {
    HOLDFAST_TRY(parts_->with_reserve([&] { return parts_->database->checkpoint(); }));
  }
  HOLDFAST_TRY(unless_full(parts_->database->keep_spare_blocks()));
  return parts_->reserve.make(now);
}

Result<void> Index::limit_wal(std::uint64_t bytes) {
  parts_->wal_limit = bytes;
  parts_->kept_wal = std::min(bytes / 2, kKeptWalBytes);
  return parts_->database->keep_wal_bytes(parts_->kept_wal);
}

Result<bool> Index::remove_leftovers() {
  auto removed = remove_bad_index(parts_->fs);
  if (!removed.ok() || *removed) return removed;
  const auto wal = parts_->fs.inspect(kWalPath);
  if (!wal.ok() || wal->size <= parts_->wal_limit) return false;
  HOLDFAST_TRY(parts_->database->close());
  return true;
}

Result<bool> Index::return_free_pages(std::uint64_t least_bytes, Nanoseconds now) {
  Database& database = *parts_->database;
  const auto pages = database.pages();
  if (!pages.ok()) return pages.error();
  if (pages->free_bytes < least_bytes || (!pages->movable && pages->used_bytes > kLargestRewriteBytes)) return false;
  const auto space = parts_->fs.space();
  if (!space.ok()) return space.error();
  // Pages move through the WAL. The reserve is for settlements, as long as there can be any (R75).
  const std::uint64_t moved = pages->movable ? std::min(pages->free_bytes, parts_->kept_wal) : pages->used_bytes;
  const bool may_take_reserve = records() == 0;
  if (space->free_bytes + (may_take_reserve ? kReserveBytes : 0) < moved + moved / 8) return false;
  if (parts_->no_room_to_shrink.still(*space, now)) return false;
  const auto shrink = [&]() -> Result<void> {
    HOLDFAST_TRY(database.checkpoint());
    HOLDFAST_TRY(pages->movable ? database.release_pages(moved) : database.rewrite());
    HOLDFAST_TRY(database.close());
    return unless_full(database.keep_spare_blocks());
  };
  const auto shrunk = may_take_reserve ? parts_->with_reserve(shrink) : shrink();
  if (shrunk.ok()) return true;
  if (shrunk.error().kind != ErrorKind::full) return shrunk.error();
  parts_->no_room_to_shrink.found(*space, now);
  return false;
}

Result<void> Index::close() {
  // A merge of the ledger leaves as many pages free as it has filled, which is much beside packed records.
  for (int step = 0; step < kShrinkStepsAtClose && pack_totals().live_members > 0; ++step) {
    const auto returned = return_free_pages(kLeastReturnedBytes, Nanoseconds(0));
    if (!returned.ok()) return returned.error();
    if (!*returned) break;
  }
  return parts_->with_reserve([&] { return parts_->database->close(); });
}

// --- Questions

bool Index::rebuilt() const {
  return parts_->rebuilt;
}
bool Index::replaced_a_damaged_one() const {
  return parts_->replaced_a_damaged_one;
}
const std::string& Index::era() const {
  return parts_->era;
}
const Totals& Index::totals() const {
  return parts_->tally.totals;
}
std::uint64_t Index::retired_base() const {
  return parts_->tally.retired_base;
}
Nanoseconds Index::running_time() const {
  return parts_->tally.running_time;
}
const std::vector<AgeMark>& Index::age_marks() const {
  return parts_->age_marks;
}
const Memo& Index::memo() const {
  return parts_->memo;
}
const DroppedBySite& Index::dropped_by_site() const {
  return parts_->dropped_by_site;
}
std::uint64_t Index::records() const {
  return parts_->tally.records;
}
std::uint64_t Index::file_bytes() const {
  return parts_->tally.file_bytes;
}
std::uint64_t Index::quarantined() const {
  return parts_->tally.quarantined;
}
std::uint64_t Index::quarantine_bytes() const {
  return parts_->tally.quarantine_bytes;
}
const std::map<Reason, std::uint64_t>& Index::quarantined_by_reason() const {
  return parts_->tally.quarantined_by_reason;
}
const std::vector<WaitingCount>& Index::waiting() const {
  return parts_->tally.waiting;
}
Ledger& Index::ledger() {
  return *parts_->ledger;
}

std::uint64_t Index::disk_bytes() const {
  std::uint64_t sum = 0;
  for (const char* path : {kPath, kWalPath, kReservePath, kBadPath, kBadWalPath}) {
    if (const auto info = parts_->fs.inspect(path); info.ok()) sum += info->allocated;
  }
  return sum;
}

Result<std::vector<DueRow>> Index::due(TargetNumber target, Priority priority, Sequence after, std::size_t limit) {
  return parts_->rows->due(target, priority, after, limit);
}

Result<std::optional<IndexedRecord>> Index::find(Sequence sequence) {
  if (sequence == 0) return std::optional<IndexedRecord>{};
  if (auto member = parts_->rows->members().find(sequence); !member.ok() || *member) return member;
  auto next = parts_->rows->list_frames(sequence - 1, sequence, 1, parts_->tally);
  if (!next.ok()) return next.error();
  if (next->empty()) return std::optional<IndexedRecord>{};
  return std::optional(std::move(next->front()));
}

Result<std::vector<IndexedRecord>> Index::list(Sequence after, std::size_t limit, std::vector<IndexedRecord> reused) {
  return parts_->rows->list(after, limit, parts_->tally, std::move(reused));
}

Result<std::vector<QuarantinedRecord>> Index::list_quarantine(Sequence after, std::size_t limit) {
  return parts_->rows->list_quarantine(after, limit);
}

Result<bool> Index::is_tombstone(Sequence sequence) {
  return parts_->rows->is_tombstone(sequence);
}

Result<std::vector<Sequence>> Index::lost_between(Sequence first, Sequence last) {
  if (totals().lost == 0) return std::vector<Sequence>();
  return read_lost_between(*parts_->database, parts_->undelivered, first, last);
}

Result<bool> Index::is_removed(Sequence sequence) {
  auto has_tombstone = is_tombstone(sequence);
  if (!has_tombstone.ok() || !*has_tombstone) return has_tombstone;
  const auto lost = lost_between(sequence, sequence);
  if (!lost.ok()) return lost.error();
  return lost->empty();
}

Result<std::uint64_t> Index::found_again() {
  if (totals().lost == 0) return std::uint64_t{0};
  return read_found_count(*parts_->database);
}

Result<std::vector<std::pair<Sequence, RecordId>>> Index::tombstones_to_unlink(Sequence after, std::size_t limit) {
  return parts_->rows->tombstones_to_unlink(after, limit);
}

Result<RecordFate> Index::fate_of(Sequence sequence) {
  if (sequence == 0) return RecordFate::unknown;
  auto noted = parts_->undelivered.fate_of(*parts_->database, sequence);
  if (!noted.ok()) return noted;
  const auto row = find(sequence);
  if (!row.ok()) return row.error();
  if (row->has_value()) return *noted == RecordFate::discarded ? *noted : RecordFate::queued;
  const auto quarantined = list_quarantine(sequence - 1, 1);
  if (!quarantined.ok()) return quarantined.error();
  if (!quarantined->empty() && quarantined->front().sequence == sequence) return RecordFate::quarantined;
  return noted;
}

Sequence Index::fates_unknown_until() const {
  return parts_->undelivered.unknown_until();
}

Result<Sequence> Index::highest_sequence() {
  auto highest = parts_->rows->highest_sequence();
  if (!highest.ok() || parts_->age_marks.empty()) return highest;
  return std::max(*highest, parts_->age_marks.back().below - 1);  // a new record must not fall under an old mark (R110)
}

Result<std::optional<std::int64_t>> Index::oldest_waiting(TargetNumber target) {
  auto& cached = parts_->oldest_waiting;
  if (const auto known = cached.find(target); known != cached.end()) return known->second;
  auto oldest = parts_->rows->oldest_waiting(target);
  if (oldest.ok()) cached.emplace(target, *oldest);
  return oldest;
}

Result<SegmentBases> Index::segments() {
  return read_segments_in_use(*parts_->database);
}

Result<BaseRanges> Index::lost_segments() {
  return read_lost_segments(*parts_->database);
}

// --- Packs

PackTotals Index::pack_totals() const {
  return parts_->tally.packs;
}

Result<std::vector<IndexedRecord>> Index::list_frames(Sequence after, std::size_t limit) {
  return parts_->rows->list_frames(after, UINT64_MAX, limit, parts_->tally);
}

Result<std::vector<IndexedRecord>> Index::members_where(Sequence directory, const MemberFilter& filter) {
  return parts_->rows->members().members_where(directory, filter);
}

Result<std::vector<IndexedRecord>> Index::live_members(const PackKey& pack) {
  return parts_->rows->members().live_members(pack);
}

Result<std::optional<IndexedPack>> Index::find_pack(const PackKey& pack) {
  const auto row = parts_->rows->members().packs().find(pack);
  if (!row.ok()) return row.error();
  return std::optional<IndexedPack>(*row);
}

Result<std::vector<IndexedPack>> Index::packs_in(Sequence directory) {
  return parts_->rows->members().packs().in_directory(directory);
}

Result<std::optional<Sequence>> Index::next_pack_directory(Sequence from) {
  return parts_->rows->members().packs().next_directory(from);
}

Result<std::vector<IndexedPack>> Index::packs_to_rewrite(const RewriteCriteria& criteria, std::size_t limit) {
  return parts_->rows->members().packs().to_rewrite(pack_totals(), criteria, limit);
}

}  // namespace holdfast
