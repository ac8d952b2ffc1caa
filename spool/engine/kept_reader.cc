// Reads delivered records again, in order of sequence. One may be in a kept file, the journal, a pack that is not freed
// yet, a file that waits for another target, or the quarantine. A page holds the upkeep lock, so none moves meanwhile.
#include <algorithm>

#include "spool/engine/parts.h"
#include "spool/engine/records/kept_neighbours.h"
#include "spool/engine/records/site_tags.h"
#include "spool/engine/records/true_times.h"
#include "spool/every_target.h"

namespace holdfast {
namespace {

// These bound the work of a page, for each place that records can be in.
constexpr std::size_t kKeptFilesPerPage = 32, kHeldRecordsPerPage = 4096;
constexpr std::uint64_t kKeptBytesPerPage = std::uint64_t{8} << 20;

// Each place adds what it has in the range. The range shrinks when the page is full or a place has done enough work.
class KeptPageReader {
 public:
  KeptPageReader(Spool::Parts& parts, const UpkeepLock& upkeep, const KeptQuery& query, const KeptCursor& cursor,
                 std::size_t max_records, std::size_t max_bytes)
      : storage_(parts.storage),
        catalog_(parts.catalog),
        keeper_(upkeep->keeper),
        manifest_(upkeep->manifest.current()),
        query_(query),
        max_records_(max_records),
        max_bytes_(max_bytes),
        last_(std::max<Sequence>(std::min(query.below, storage_.next_sequence()), 1) - 1),
        range_{cursor.after + 1, last_} {}

  Result<KeptPage> read(KeptCursor& cursor);

 private:
  Result<void> add_kept_files();
  Result<void> add_journal();
  Result<void> add_rows();
  Result<void> add_packs();
  Result<void> add_quarantine();
  Result<void> add_held(std::span<const IndexedRecord> rows);
  Result<void> add_members(Result<std::optional<PackContent>> content, bool checks_fates);
  Result<void> add_if_wanted(Result<std::optional<OpenedBody>> record);
  Result<bool> is_wanted(const RecordStamp& stamp);
  Result<void> add(OpenedBody opened);
  bool is_search() const { return query_.target == kEveryTarget; }
  void end_at(Sequence last) { range_.last = std::min(range_.last, std::max(last, range_.first)); }

  Storage& storage_;
  Catalog& catalog_;
  Keeper& keeper_;
  const Manifest& manifest_;
  const KeptQuery& query_;
  const std::size_t max_records_, max_bytes_;
  const Sequence last_;
  SequenceRange range_;
  KeptNeighbours neighbours_{storage_, catalog_, keeper_.store, query_};
  std::map<Sequence, DueRecord> records_;
  std::size_t bytes_ = 0;
  bool has_gap_ = false;
};

Result<bool> KeptPageReader::is_wanted(const RecordStamp& stamp) {
  const Sequence sequence = stamp.local.sequence;
  // After a crash, a record may have been kept twice.
  const bool follows_all = records_.empty() || sequence > records_.rbegin()->first;
  if (!range_.contains(sequence) || (!follows_all && records_.contains(sequence))) return false;
  auto in_period = neighbours_.may_be_in_period(stamp);
  const auto discard = keeper_.removed.find_discard(sequence, query_.target);
  if (!in_period || !*in_period || !discard) return in_period;
  // The range of a discard can include records that had been delivered. The index tells them apart, unless the target
  // was optional or the index is newer. It then takes the first discarded record for delivered too (R275).
  const auto first = catalog_.lock_index()->fate_of(*discard);
  if (!first) return first.error();
  if (*first != RecordFate::discarded) {
    has_gap_ = true;
    return false;
  }
  const auto fate = catalog_.lock_index()->fate_of(sequence);
  if (!fate) return fate.error();
  has_gap_ = has_gap_ || *fate == RecordFate::unknown;
  return *fate == RecordFate::delivered;
}

Result<void> KeptPageReader::add(OpenedBody opened) {
  auto& [header, body] = opened;
  if (is_hub_message(body)) return {};  // (R275)
  const bool is_own = !body.envelope.provenance;
  WallTime accepted{Nanoseconds(header.accepted_wall_ns), header.clock_trusted};
  const bool is_doubtful = is_own && storage_.times && has_doubtful_times(accepted, body.envelope);
  if (is_doubtful && is_search()) {
    storage_.times->correct(run_time_of(header), accepted, body.envelope);
  } else if (is_doubtful) {
    HOLDFAST_TRY(storage_.times->correct_as_sent(query_.target, run_time_of(header), header.priority, header.sequence,
                                                 accepted, body.envelope));
  }
  const std::string* former_site = is_own ? storage_.run.sites.former_site_of(header.sequence, body.key) : nullptr;
  DueRecord record{.sequence = header.sequence,
                   .id_source = {},
                   .priority = header.priority,
                   .key = std::move(body.key),
                   .envelope = std::move(body.envelope),
                   .accepted_wall_ns = accepted.since_1970.count(),
                   .clock_trusted = accepted.trusted,
                   .bytes = kFrameHeaderSize + header.body_size,
                   .former_site = former_site,
                   .accepted_in = run_time_of(header)};
  if (is_search()) record.id_source = &storage_.keyring.namer();
  if (query_.accepts && !query_.accepts(record)) return {};
  bytes_ += record.bytes;
  records_.emplace_hint(records_.end(), header.sequence, std::move(record));
  while (records_.size() > 1 && (records_.size() > max_records_ || bytes_ > max_bytes_)) {
    const auto highest = std::prev(records_.end());
    end_at(highest->first - 1);
    bytes_ -= highest->second.bytes;
    records_.erase(highest);
  }
  if (records_.size() >= max_records_ || bytes_ >= max_bytes_) end_at(records_.rbegin()->first);
  return {};
}

Result<void> KeptPageReader::add_if_wanted(Result<std::optional<OpenedBody>> record) {
  if (!record) return record.error();
  has_gap_ = has_gap_ || !*record;
  const auto wanted = *record ? is_wanted(stamp_of(**record)) : false;
  if (!wanted) return wanted.error();
  return *wanted ? add(std::move(**record)) : Result<void>();
}

Result<void> KeptPageReader::add_members(Result<std::optional<PackContent>> content, bool checks_fates) {
  using Delivered = RemovedMembers::Delivered;
  if (!content) return content.error();
  const auto visit = [&](const DecodedChunk& chunk, std::size_t member) -> Result<void> {
    if (is_copy_route(manifest_, RouteNumber{chunk.header().route})) return {};
    const auto wanted = is_wanted(chunk.stamp(member));
    if (!wanted) return wanted.error();
    if (!*wanted) return {};
    const auto fate = checks_fates ? keeper_.removed.was_delivered(chunk.sequence(member)) : Delivered::yes;
    if (!fate) return fate.error();
    has_gap_ = has_gap_ || *fate == Delivered::unknown;
    return *fate == Delivered::yes ? add(open_member(storage_, chunk, member)) : Result<void>();
  };
  const auto is_whole = *content ? walk_pack(storage_, **content, range_, visit) : false;
  if (!is_whole) return is_whole.error();
  has_gap_ = has_gap_ || !*is_whole;
  return {};
}

Result<void> KeptPageReader::add_kept_files() {
  const auto overlaps = [this](const KeptSpan& span) {
    return span.undated < span.records && span.earliest <= query_.until && span.latest >= query_.since;
  };
  const auto rank = [&](const KeptSpan& span) -> std::optional<Sequence> {
    if (span.last < range_.first || (span.undated == 0 && !overlaps(span))) return std::nullopt;
    return std::max(span.first, range_.first);
  };
  const auto files = keeper_.store.find(rank, kKeptFilesPerPage);
  if (!files) return files.error();
  if (files->size() >= kKeptFilesPerPage) end_at(files->rbegin()->first);
  std::uint64_t bytes = 0;
  for (const auto& [first, file] : *files) {
    if (first > range_.last) break;
    // Undated records were accepted before they were kept.
    if (!overlaps(file.span) && file.true_time.count() > 0 && file.true_time < query_.since) continue;
    HOLDFAST_TRY(file.is_pack ? add_members(read_kept_pack(storage_, file), false)
                              : add_if_wanted(read_kept_frame(storage_, file)));
    bytes += file.bytes;
    if (bytes >= kKeptBytesPerPage) end_at(file.span.last);
  }
  return {};
}

// `rows` are in order. If they are a full page, there may be more.
Result<void> KeptPageReader::add_held(std::span<const IndexedRecord> rows) {
  if (rows.size() >= kHeldRecordsPerPage) end_at(rows.back().sequence);
  std::uint64_t bytes = 0;
  for (const IndexedRecord& row : rows) {
    if (row.sequence > range_.last) break;
    if (is_copy_route(manifest_, row.route) || std::ranges::count(row.waiting, query_.target) > 0) continue;
    if (is_search() && !row.waiting.empty()) continue;
    HOLDFAST_TRY(add_if_wanted(if_readable(read_queued_record(storage_, catalog_, row.id, row.sequence, false))));
    bytes += row.size;
    if (bytes >= kKeptBytesPerPage) end_at(row.sequence);
  }
  return {};
}

Result<void> KeptPageReader::add_journal() {
  std::vector<IndexedRecord> rows;
  {
    const auto state = catalog_.lock_state();
    for (const auto& [base, records, positions] : state->custody.records().segments()) {
      auto record = std::ranges::lower_bound(records, range_.first, {}, &JournalRecord::sequence);
      for (; record != records.end() && record->sequence <= range_.last && rows.size() < kHeldRecordsPerPage;
           ++record) {
        if (record->place == Place::journal) rows.push_back(row_of(*record, state->custody.waiting_targets(*record)));
      }
    }
  }
  return add_held(rows);
}

Result<void> KeptPageReader::add_rows() {
  const auto most = static_cast<std::size_t>(std::min<Sequence>(kHeldRecordsPerPage, range_.last - range_.first + 1));
  const auto rows = catalog_.lock_index()->list(range_.first - 1, most);
  return rows ? add_held(*rows) : rows.error();
}

Result<void> KeptPageReader::add_packs() {
  std::size_t opened = 0;
  for (Sequence from = first_in_directory(range_.first);; from += kDirectorySequences) {
    const auto directory = catalog_.lock_index()->next_pack_directory(from);
    if (!directory) return directory.error();
    if (!*directory || **directory > range_.last) return {};
    from = **directory;
    auto packs = catalog_.lock_index()->packs_in(from);
    if (!packs) return packs.error();
    std::ranges::sort(*packs, {}, &IndexedPack::first);
    for (const IndexedPack& pack : *packs) {
      if (pack.first > range_.last) break;
      if (pack.last < range_.first || pack.live == pack.members || keeper_.has_kept(pack.key)) continue;
      auto content = if_readable(storage_.packs.read(pack.key));
      if (content && !*content && keeper_.may_be_gone(pack)) continue;
      HOLDFAST_TRY(add_members(std::move(content), true));
      if (++opened == kKeptFilesPerPage) end_at(pack.last);
    }
  }
}

// Another target has rejected them, and a requeue would leave this one out (R180).
Result<void> KeptPageReader::add_quarantine() {
  if (is_search()) return {};
  const auto rows = catalog_.lock_index()->list_quarantine(range_.first - 1, kPage);
  if (!rows) return rows.error();
  if (rows->size() >= kPage) end_at(rows->back().sequence);
  std::uint64_t bytes = 0;
  for (const QuarantinedRecord& row : *rows) {
    if (row.sequence > range_.last) break;
    if (row.target == query_.target || is_copy_route(manifest_, row.route) || route_of(manifest_, row.route).size() < 2)
      continue;
    auto read = read_quarantined_for(storage_, row, query_.target);
    if (read && !*read) continue;
    HOLDFAST_TRY(add_if_wanted(if_readable(read ? Result<BodyOrReason>(std::move(**read)) : read.error())));
    bytes += row.size;
    if (bytes >= kKeptBytesPerPage) end_at(row.sequence);
  }
  return {};
}

Result<KeptPage> KeptPageReader::read(KeptCursor& cursor) {
  if (range_.first <= range_.last) {
    HOLDFAST_TRY(add_kept_files());
    HOLDFAST_TRY(add_packs());
    HOLDFAST_TRY(add_rows());
    HOLDFAST_TRY(add_journal());
    HOLDFAST_TRY(add_quarantine());
  }
  HOLDFAST_TRY(unless_full(keeper_.refresh()));
  const KeptState& state = keeper_.store.state();
  const auto meets = [&](KeptHorizon horizon) {
    if ((state.dropped_targets & kept_target_bit(query_.target)) != 0) horizon.raise(state.dropped);
    return horizon.sequence > cursor.after && horizon.latest() >= query_.since;
  };
  const bool meets_horizon = meets(state.horizon);
  // Since the request, the horizon may have risen for records that it never had. That removes none (R292).
  const bool is_gap = state.horizon.sequence < query_.below ? meets_horizon : meets(keeper_.store.removals());
  cursor.has_gap = cursor.has_gap || has_gap_ || (is_gap && query_.horizon_is_gap);
  cursor.after = std::max(cursor.after, range_.last);
  KeptPage page{{}, range_.last == last_, meets_horizon};
  page.records.reserve(records_.size());
  for (auto& [sequence, record] : records_) {
    if (sequence <= range_.last) page.records.push_back(std::move(record));
  }
  return page;
}

}  // namespace

Result<KeptPage> Spool::read_kept(const KeptQuery& query, KeptCursor& cursor, std::size_t max_records,
                                  std::size_t max_bytes) {
  Parts& parts = *parts_;
  if (const auto error = parts.storage.life.over()) return *error;
  const auto upkeep = parts.upkeep.lock();
  if (!upkeep->keeper.is_enabled()) {
    cursor.has_gap = true;
    return KeptPage{{}, true};
  }
  if (parts.catalog.rebuilding()) return Error{ErrorKind::unavailable, "the index is being rebuilt"};
  // Until then, a row shows a confirmed record as waiting.
  const auto settled = parts.storage.life.checked(apply_settled(parts.catalog, upkeep->changes.leaving));
  if (!settled && settled.error().kind == ErrorKind::full) return Error{ErrorKind::unavailable, settled.error().text};
  if (!settled) return settled.error();
  return parts.storage.life.checked(KeptPageReader(parts, upkeep, query, cursor, max_records, max_bytes).read(cursor));
}

Result<KeptCount> Spool::count_kept(const KeptQuery& query, const std::stop_token& stop) {
  KeptQuery bounded = query;
  bounded.below = std::min(query.below, next_sequence());
  KeptCount total;
  for (KeptCursor cursor; !stop.stop_requested();) {
    const auto page = read_kept(bounded, cursor, kHeldRecordsPerPage, kKeptBytesPerPage);
    if (!page) return page.error();
    total.records += page->records.size();
    for (const DueRecord& record : page->records) total.bytes += record.bytes;
    total.has_gap = total.has_gap || cursor.has_gap || (page->meets_horizon && query.horizon_is_gap);
    if (page->is_last) return total;
  }
  return Error{ErrorKind::unavailable, "interrupted"};
}

KeptStatus Spool::kept() const {
  return parts_->catalog.lock_state()->kept;
}

void Spool::hold_kept(bool holds) {
  parts_->upkeep.lock()->keeper.holds_old_files = holds;
}

DeliveryStart Spool::delivered_since(TargetNumber target, Nanoseconds time) {
  return parts_->upkeep.lock()->keeper.delivered_since(target, time);
}

Result<void> Spool::raise_horizon(Nanoseconds accepted) {
  const auto upkeep = parts_->upkeep.lock();
  if (const auto error = parts_->storage.life.over()) return *error;
  return parts_->storage.life.checked(upkeep->keeper.raise_horizon(accepted));
}

}  // namespace holdfast
