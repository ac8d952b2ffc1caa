#include "spool/ledger/id_ledger.h"

#include <algorithm>
#include <cstring>
#include <utility>

#include "spool/sqlite/each_row.h"

namespace holdfast {

namespace {

constexpr std::size_t kChunkEntries = 166;  // 3984 bytes: a row that fills one page and does not overflow it
constexpr unsigned kChunkBits = 13;         // of a chunk's number within its run
constexpr std::size_t kFewToMerge = 4;      // runs of one size
constexpr std::size_t kMostToMerge = 8;
constexpr std::size_t kChunksPerFilterPage = 4096 * 8 / kFilterBits / kChunkEntries;
constexpr int kBuckets = 16;  // of the window
static_assert(kLargestRun / kChunkEntries + 1 < (1U << kChunkBits));

constexpr const char* kTables =
    "CREATE TABLE IF NOT EXISTS id_run(run INTEGER PRIMARY KEY, newest INTEGER NOT NULL, record INTEGER NOT NULL,"
    " ids INTEGER NOT NULL, fences BLOB NOT NULL, filter BLOB NOT NULL);"
    "CREATE TABLE IF NOT EXISTS id_forgotten(one INTEGER PRIMARY KEY, record INTEGER NOT NULL);"
    "CREATE TABLE IF NOT EXISTS id_chunk(chunk INTEGER PRIMARY KEY, entries BLOB NOT NULL)";

// Of one id the latest record first.
bool before(const IdEntry& a, const IdEntry& b) {
  if (a.prefix[0] != b.prefix[0]) return a.prefix[0] < b.prefix[0];  // saves most calls of memcmp
  const auto order = a.prefix <=> b.prefix;
  return order < 0 || (order == 0 && a.record > b.record);
}
bool same(const IdEntry& a, const IdEntry& b) {
  return a.prefix == b.prefix;
}

// The first eight bytes of an id, in its order.
std::uint64_t fence_of(const IdPrefix& id) {
  std::uint64_t fence = 0;
  for (std::size_t i = 0; i < 8; ++i) fence = fence << 8 | id[i];
  return fence;
}

std::uint64_t chunk_number(std::uint64_t run, std::size_t chunk) {
  return run << kChunkBits | chunk;
}

// Runs of one tier hold within a factor of four as many ids.
int tier_of(std::uint64_t ids) {
  int tier = 0;
  for (; ids > 4; ids /= 4) ++tier;
  return tier;
}

ByteView as_blob(std::span<const IdEntry> entries) {
  return {reinterpret_cast<const std::uint8_t*>(entries.data()), entries.size_bytes()};
}

bool to_entries(ByteView blob, std::vector<IdEntry>& out) {
  if (blob.empty() || blob.size() % sizeof(IdEntry) != 0 || blob.size() > kChunkEntries * sizeof(IdEntry)) return false;
  out.resize(blob.size() / sizeof(IdEntry));
  std::memcpy(out.data(), blob.data(), blob.size());
  return true;
}

}  // namespace

struct IdLedger::Run {
  std::uint64_t number = 0;
  Nanoseconds newest{0};
  std::uint64_t record = 0;  // the greatest
  std::uint64_t ids = 0;
  std::vector<std::uint64_t> fences;  // one a chunk
  mutable std::optional<IdFilter> filter{};  // a cache of the row's
  mutable std::uint64_t questions = 0;       // in this kFilterPeriod

  bool needs_filter() const { return questions > fences.size() / kChunksPerFilterPage; }
  bool may_have(const IdPrefix& id) const {
    ++questions;
    return !filter || filter->maybe(id);
  }
};

// Writes one run, chunk by chunk, from entries in order.
class IdLedger::Writer {
 public:
  Writer(IdLedger& ledger, Nanoseconds newest, std::uint64_t expected)
      : ledger_(ledger),
        run_(std::make_shared<Run>(Run{ledger.next_number_++, newest, 0, 0, {}})),
        filter_(static_cast<std::size_t>(expected)) {}

  Result<void> add(const IdEntry& entry) {
    if (entry.prefix == last_ && run_->ids > 0) return {};  // an earlier record of it
    last_ = entry.prefix;
    run_->record = std::max(run_->record, entry.record);
    filter_.add(entry.prefix);
    ++run_->ids;
    chunk_.push_back(entry);
    return chunk_.size() == kChunkEntries ? flush() : Result<void>{};
  }

  // A row without ids: what has this number is to be removed if the next life finds it so.
  Result<void> announce() { return write_run(0, {}, {}); }

  Result<std::shared_ptr<const Run>> finish() {
    if (!chunk_.empty()) HOLDFAST_TRY(flush());
    Bytes fences;
    ByteWriter writer(fences);
    for (const std::uint64_t fence : run_->fences) writer.u64(fence);
    HOLDFAST_TRY(write_run(run_->ids, fences, filter_.bytes()));
    return std::shared_ptr<const Run>(std::move(run_));
  }

  std::uint64_t number() const { return run_->number; }

 private:
  Result<void> write_run(std::uint64_t ids, ByteView fences, ByteView filter) {
    Statement& write = ledger_.write_run_;
    write.bind(1, run_->number).bind(2, static_cast<std::uint64_t>(run_->newest.count())).bind(3, run_->record);
    return write.bind(4, ids).bind(5, fences).bind(6, filter).run();
  }
  Result<void> flush() {
    ledger_.write_chunk_.bind(1, chunk_number(run_->number, run_->fences.size())).bind(2, as_blob(chunk_));
    run_->fences.push_back(fence_of(chunk_.front().prefix));
    auto written = ledger_.write_chunk_.run();
    chunk_.clear();
    return written;
  }

  IdLedger& ledger_;
  std::shared_ptr<Run> run_;
  IdFilter filter_;
  std::vector<IdEntry> chunk_;
  IdPrefix last_{};
};

// Reads one run from its first id to its last, a chunk at a time.
class IdLedger::Reader {
 public:
  Reader(IdLedger& ledger, const Run& run) : ledger_(&ledger), run_(&run) {}

  const IdEntry& front() const { return entries_[at_]; }
  bool done() const { return at_ == entries_.size(); }
  // To be called once before the first front().
  Result<void> next() {
    if (at_ + 1 < entries_.size()) {
      ++at_;
      return {};
    }
    at_ = 0;
    entries_.clear();
    if (chunk_ == run_->fences.size()) return {};
    return ledger_->read(*run_, chunk_++, entries_);
  }

 private:
  IdLedger* ledger_;
  const Run* run_;
  std::size_t chunk_ = 0;
  std::size_t at_ = 0;
  std::vector<IdEntry> entries_;
};

struct IdLedger::Merge {
  Runs from;
  std::vector<Reader> readers;
  Writer writer;
};

IdLedger::IdLedger(Database& database) : database_(database) {}
IdLedger::~IdLedger() = default;

Result<void> IdLedger::make_tables(Database& database) {
  return database.execute(kTables);
}

Result<std::unique_ptr<IdLedger>> IdLedger::open(Database& database) {
  HOLDFAST_TRY(make_tables(database));
  std::unique_ptr<IdLedger> ledger(new IdLedger(database));
  HOLDFAST_TRY(ledger->prepare());
  HOLDFAST_TRY(ledger->load());
  return ledger;
}

Result<void> IdLedger::prepare() {
  HOLDFAST_TRY(database_.prepare(read_filter_, "SELECT filter FROM id_run WHERE run = ?"));
  HOLDFAST_TRY(database_.prepare(read_chunk_, "SELECT entries FROM id_chunk WHERE chunk = ?"));
  HOLDFAST_TRY(database_.prepare(write_chunk_, "INSERT INTO id_chunk(chunk, entries) VALUES(?, ?)"));
  HOLDFAST_TRY(database_.prepare(remove_chunks_, "DELETE FROM id_chunk WHERE chunk BETWEEN ? AND ?"));
  HOLDFAST_TRY(database_.prepare(
      write_run_, "INSERT OR REPLACE INTO id_run(run, newest, record, ids, fences, filter) VALUES(?, ?, ?, ?, ?, ?)"));
  HOLDFAST_TRY(database_.prepare(write_forgotten_, "INSERT OR REPLACE INTO id_forgotten VALUES(1, ?)"));
  return database_.prepare(remove_run_, "DELETE FROM id_run WHERE run = ?");
}

Result<void> IdLedger::load() {
  Statement rows;
  HOLDFAST_TRY(database_.prepare(rows, "SELECT run, newest, record, ids, fences FROM id_run"));
  for (;;) {
    const auto row = rows.step();
    if (!row.ok()) return row.error();
    if (!*row) break;
    next_number_ = std::max(next_number_, rows.u64(0) + 1);
    if (rows.u64(3) == 0) {  // a merge that did not come to its end
      doomed_.push_back(rows.u64(0));
      continue;
    }
    auto run = read_run(rows);
    if (!run) return database_.damaged("invalid id run");
    adopt(std::move(run));
  }
  const auto forgotten = database_.ask_number("SELECT ifnull(max(record), 0) FROM id_forgotten");
  if (!forgotten.ok()) return forgotten.error();
  forgotten_ = *forgotten;
  keep();
  return {};
}

std::shared_ptr<const IdLedger::Run> IdLedger::read_run(const Statement& row) {
  const Nanoseconds newest(static_cast<std::int64_t>(row.u64(1)));
  auto run = std::make_shared<Run>(Run{row.u64(0), newest, row.u64(2), row.u64(3), {}});
  ByteReader fences(row.blob(4));
  while (fences.remaining() >= 8) run->fences.push_back(fences.u64());
  const bool whole = fences.done() && run->fences.size() == (run->ids + kChunkEntries - 1) / kChunkEntries;
  return whole ? run : nullptr;
}

Result<void> IdLedger::read(const Run& run, std::size_t chunk, std::vector<IdEntry>& out) {
  read_chunk_.bind(1, chunk_number(run.number, chunk));
  bool valid = false;
  HOLDFAST_TRY(each_row(read_chunk_, [&] { valid = to_entries(read_chunk_.blob(0), out); }));
  if (!valid) return database_.damaged("invalid id chunk");
  return {};
}

Result<void> IdLedger::read_filter(const Run& run) {
  read_filter_.bind(1, run.number);
  HOLDFAST_TRY(each_row(read_filter_, [&] { run.filter = IdFilter::from_bytes(read_filter_.blob(0)); }));
  if (!run.filter) return database_.damaged("invalid id filter");
  return {};
}

void IdLedger::free_idle_filters(Nanoseconds now) {
  if (now - filters_checked_at_ < kFilterPeriod) return;
  filters_checked_at_ = now;
  for (const auto& run : runs_) {
    if (!run->needs_filter()) run->filter.reset();
    run->questions = 0;
  }
}

bool IdLedger::maybe_seen(const IdPrefix& id) const {
  return std::any_of(runs_.rbegin(), runs_.rend(), [&](const auto& run) { return !run->filter || run->may_have(id); });
}

Result<std::optional<IdEntry>> IdLedger::find(const IdPrefix& id, std::uint64_t least_record) {
  std::optional<IdEntry> latest;
  for (const auto& run : runs_) {
    if (run->record < least_record) continue;
    if (!run->filter && run->needs_filter()) HOLDFAST_TRY(read_filter(*run));
    if (!run->may_have(id)) continue;
    const auto found = find_in(*run, id);
    if (!found.ok()) return found;
    if (*found && (!latest || latest->record < (*found)->record)) latest = *found;
  }
  return latest;
}

Result<std::optional<IdEntry>> IdLedger::find_by_start(const IdPrefix& id) {
  std::optional<IdEntry> latest;
  std::vector<IdEntry> entries;
  for (const auto& run : runs_) {
    const auto above = std::upper_bound(run->fences.begin(), run->fences.end(), fence_of(id));
    if (above == run->fences.begin()) continue;
    HOLDFAST_TRY(read(*run, static_cast<std::size_t>(above - run->fences.begin()) - 1, entries));
    for (const IdEntry& entry : entries) {
      if (fence_of(entry.prefix) == fence_of(id) && (!latest || latest->record < entry.record)) latest = entry;
    }
  }
  return latest;
}

std::uint64_t IdLedger::highest_record() const {
  std::uint64_t highest = 0;
  for (const auto& run : runs_) highest = std::max(highest, run->record);
  return highest;
}

Result<std::optional<IdEntry>> IdLedger::find_in(const Run& run, const IdPrefix& id) {
  const std::uint64_t fence = fence_of(id);
  const auto above = std::upper_bound(run.fences.begin(), run.fences.end(), fence);
  // The chunk that begins at or below it; and where that begins with the same eight bytes, the one before, too.
  for (auto chunk = static_cast<std::size_t>(above - run.fences.begin()); chunk > 0; --chunk) {
    std::vector<IdEntry> entries;
    HOLDFAST_TRY(read(run, chunk - 1, entries));
    const auto at = std::ranges::lower_bound(entries, id, {}, &IdEntry::prefix);
    if (at != entries.end() && at->prefix == id) return std::optional(*at);
    if (run.fences[chunk - 1] != fence) break;
  }
  return std::optional<IdEntry>{};
}

Result<std::vector<IdEntry>> IdLedger::only_new(std::vector<IdEntry> entries) {
  std::stable_sort(entries.begin(), entries.end(), before);
  entries.erase(std::unique(entries.begin(), entries.end(), same), entries.end());
  std::size_t fresh = 0;
  for (const IdEntry& entry : entries) {
    const auto found = find(entry.prefix, entry.record);
    if (!found.ok()) return found.error();
    if (!*found || (*found)->record < entry.record) entries[fresh++] = entry;
  }
  entries.resize(fresh);
  return entries;
}

Result<void> IdLedger::remember(std::vector<IdEntry> entries, Nanoseconds now) {
  auto fresh = only_new(std::move(entries));
  if (!fresh.ok()) return fresh.error();
  for (std::span<const IdEntry> rest(*fresh); !rest.empty();) {
    const auto part = rest.first(std::min<std::size_t>(rest.size(), static_cast<std::size_t>(largest_run_)));
    rest = rest.subspan(part.size());
    Writer writer(*this, now, part.size());
    for (const IdEntry& entry : part) HOLDFAST_TRY(writer.add(entry));
    auto run = writer.finish();
    if (!run.ok()) return run.error();
    adopt(*std::move(run));
  }
  const std::uint64_t piece = kMergePiece + 2 * fresh->size();
  *fresh = std::vector<IdEntry>();  // the merge's pages can use its memory
  HOLDFAST_TRY(remove_doomed());
  if (!merge_) {
    Runs candidates = merge_candidates(now);
    if (candidates.size() < 2) return {};
    HOLDFAST_TRY(begin_merge(std::move(candidates)));
  }
  return merge_piece(piece);
}

void IdLedger::adopt(std::shared_ptr<const Run> run) {
  const auto later = [](const auto& a, const auto& b) { return a->newest < b->newest; };
  runs_.insert(std::upper_bound(runs_.begin(), runs_.end(), run, later), run);
}

// Of the bucket that is being filled: a tier that has become full. Of an older bucket: what is left in it.
IdLedger::Runs IdLedger::merge_candidates(Nanoseconds now) const {
  const Nanoseconds width = std::max(window_ / kBuckets, Nanoseconds(1));
  const auto bucket = [&](Nanoseconds age) { return age / width; };
  for (std::size_t begin = 0, end = 0; begin < runs_.size(); begin = end) {
    while (end < runs_.size() && bucket(runs_[end]->newest) == bucket(runs_[begin]->newest)) ++end;
    const bool filling = bucket(runs_[begin]->newest) == bucket(now);
    const std::span<const std::shared_ptr<const Run>> members(runs_.data() + begin, end - begin);
    Runs found = filling ? full_tier(members) : leftovers(members);
    if (found.size() > 1) return found;
  }
  return {};
}

// The smallest runs that together make no more than one.
IdLedger::Runs IdLedger::leftovers(std::span<const std::shared_ptr<const Run>> bucket) const {
  Runs found(bucket.begin(), bucket.end());
  std::sort(found.begin(), found.end(), [](const auto& a, const auto& b) { return a->ids < b->ids; });
  std::uint64_t total = 0;
  std::size_t count = 0;
  while (count < found.size() && count < kMostToMerge && total + found[count]->ids <= largest_run_)
    total += found[count++]->ids;
  found.resize(count);
  return found;
}

IdLedger::Runs IdLedger::full_tier(std::span<const std::shared_ptr<const Run>> bucket) const {
  for (int tier = 0; tier <= tier_of(largest_run_ / kFewToMerge); ++tier) {
    Runs found;
    std::copy_if(bucket.begin(), bucket.end(), std::back_inserter(found),
                 [&](const auto& run) { return tier_of(run->ids) == tier; });
    if (found.size() >= kFewToMerge) return leftovers(found);
  }
  return {};
}

Result<void> IdLedger::begin_merge(Runs from) {
  Nanoseconds newest{0};
  std::uint64_t expected = 0;
  for (const auto& run : from) {
    newest = std::max(newest, run->newest);
    expected += run->ids;
  }
  merge_ = std::make_unique<Merge>(Merge{std::move(from), {}, Writer(*this, newest, expected)});
  touched_ = merge_->writer.number();
  HOLDFAST_TRY(merge_->writer.announce());
  for (const auto& run : merge_->from) {
    merge_->readers.emplace_back(*this, *run);
    HOLDFAST_TRY(merge_->readers.back().next());
  }
  return {};
}

Result<void> IdLedger::merge_piece(std::uint64_t ids) {
  touched_ = merge_->writer.number();
  std::vector<Reader>& readers = merge_->readers;
  const auto lesser = [](const Reader& a, const Reader& b) { return before(a.front(), b.front()); };
  for (; !readers.empty() && ids > 0; --ids) {
    const auto least = std::min_element(readers.begin(), readers.end(), lesser);
    HOLDFAST_TRY(merge_->writer.add(least->front()));
    HOLDFAST_TRY(least->next());
    if (least->done()) readers.erase(least);
  }
  return readers.empty() ? end_merge() : Result<void>{};
}

Result<void> IdLedger::end_merge() {
  auto merged = merge_->writer.finish();
  if (!merged.ok()) return merged.error();
  for (const auto& run : merge_->from) HOLDFAST_TRY(remove(run->number));
  merge_ = nullptr;
  adopt(*std::move(merged));
  return {};
}

void IdLedger::abandon_merge() {
  if (!merge_) return;
  doomed_.push_back(merge_->writer.number());
  merge_ = nullptr;
}

Result<void> IdLedger::remove_doomed() {
  for (const std::uint64_t number : doomed_) HOLDFAST_TRY(remove(number));
  doomed_removed_ = true;
  return {};
}

Result<void> IdLedger::remove(std::uint64_t number) {
  remove_chunks_.bind(1, chunk_number(number, 0)).bind(2, chunk_number(number + 1, 0) - 1);
  HOLDFAST_TRY(remove_chunks_.run());
  HOLDFAST_TRY(remove_run_.bind(1, number).run());
  std::erase_if(runs_, [&](const auto& run) { return run->number == number; });
  return {};
}

void IdLedger::keep() {
  kept_ = runs_;
  kept_forgotten_ = forgotten_;
  touched_.reset();
  if (std::exchange(doomed_removed_, false)) doomed_.clear();
}

// Of a merge that this transaction has added to, the rows of earlier ones stay: they go with the next.
void IdLedger::undo() {
  runs_ = kept_;
  forgotten_ = kept_forgotten_;
  doomed_removed_ = false;
  if (!touched_) return;
  doomed_.push_back(*touched_);
  touched_.reset();
  merge_ = nullptr;
}

bool IdLedger::has_old(const Limits& limits) const {
  if (runs_.empty()) return false;
  const Run& oldest = *runs_.front();
  const bool old = oldest.newest < limits.oldest && oldest.record < limits.oldest_record;
  if (ids() > limits.fitting_ids && runs_.size() > 1) return true;
  return old || ids() - oldest.ids >= std::max<std::uint64_t>(limits.max_ids, 1);
}

Result<bool> IdLedger::forget_oldest(const Limits& limits) {
  if (!has_old(limits)) return false;
  const std::uint64_t number = runs_.front()->number;
  forgotten_ = std::max(forgotten_, runs_.front()->record);
  HOLDFAST_TRY(write_forgotten_.bind(1, forgotten_).run());
  const auto is_oldest = [&](const auto& run) { return run->number == number; };
  if (merge_ && std::any_of(merge_->from.begin(), merge_->from.end(), is_oldest)) abandon_merge();
  HOLDFAST_TRY(remove(number));
  HOLDFAST_TRY(remove_doomed());  // a paused intake brings no remember() that would
  return true;
}

std::optional<IdLedger::OldestRun> IdLedger::oldest_run() const {
  if (runs_.empty()) return std::nullopt;
  return OldestRun{runs_.front()->newest, runs_.front()->ids};
}

std::uint64_t IdLedger::ids() const {
  std::uint64_t sum = 0;
  for (const auto& run : runs_) sum += run->ids;
  return sum;
}

std::size_t IdLedger::memory_bytes() const {
  std::size_t sum = 0;
  for (const auto& run : runs_)
    sum += (run->filter ? run->filter->bytes().size() : 0) + run->fences.size() * sizeof(std::uint64_t);
  return sum;
}

}  // namespace holdfast
