#include "spool/engine/maintenance/eviction.h"

#include <algorithm>
#include <map>
#include <set>
#include <utility>

#include "spool/engine/records/settle.h"
#include "spool/fs/reserve.h"
#include "spool/pack/chunk_records.h"
#include "spool/sizing.h"

namespace holdfast {
namespace {

// Eviction starts one margin before a limit, so that commits continue meanwhile. It then frees up to a second margin,
// so that one transaction serves many commits.
constexpr std::uint64_t kMarginShare = 100;
// A disk that is full although it shows free space is retried about once a second.
constexpr Nanoseconds kConfirmAfter = std::chrono::seconds(2);
constexpr Nanoseconds kLongestGapInFailures = std::chrono::seconds(3);
constexpr std::uint64_t kLargestCommitRecords = 4096;
// A page of compressed records frees little more than its transaction adds to the index's log.
constexpr std::size_t kMostEvictedMembers = 8 * kPage;
constexpr std::uint64_t kNameAndRowBytes = 50;  // of a packed record

constexpr Nanoseconds kShortestGrantPause = std::chrono::seconds(5);  // some file systems return space this late
constexpr Nanoseconds kLongestGrantPause = std::chrono::hours(1);
constexpr int kGrantPauseFactor = 4;
constexpr std::uint64_t kShareForOthers = 4;

std::uint64_t excess_over(std::uint64_t value, std::uint64_t limit) {
  return value - std::min(value, limit);
}

// `value` must not exceed `limit`, and is about to grow by `coming`.
Shortage shortage_of(std::uint64_t value, std::uint64_t limit, std::uint64_t margin, std::uint64_t coming = 0) {
  const std::uint64_t over = excess_over(value + coming + margin, limit);
  return {excess_over(value, limit), over > 0 ? over + margin : 0};
}

std::uint64_t inodes_to_flush(const StateLock& state) {
  const std::uint64_t records = state->custody.counts().live;
  return state->custody.packing() ? std::min(records, state->custody.bytes_to_flush() / kLargestPackedFrame) : records;
}

// What the journal's records will take if they compress as the filed ones did.
std::uint64_t expected_flush_bytes(const IndexLock& index, const StateLock& state) {
  const std::uint64_t most = state->custody.bytes_to_flush(), stored = stored_record_bytes(index);
  std::uint64_t bytes = 0, records = 0;
  for (const WaitingCount& waiting : index->waiting()) {
    bytes += waiting.bytes;
    records += waiting.records;
  }
  if (!state->custody.packing() || stored == 0 || stored * records >= bytes || records == 0) return most;
  return most * stored / (bytes / records);
}

}  // namespace

void EvictionBudget::observe(Shortage shortage, std::uint64_t used, std::uint64_t free) {
  capacity_ = used + free;
  if (first_ && capacity_ > first_->capacity + smallest_step_) first_.reset();
  growth_ += used - std::min(used, used_.value_or(used));
  used_ = used;
  shortage_ = shortage;
  if (shortage.wanted > 0) return;
  growth_ = granted_ = 0;
  if (last_) last_->shortage_ended = true;
}

std::uint64_t EvictionBudget::available() const {
  const bool worthwhile = granted_ > 0 || growth_ >= (shortage_.to_resume > 0 ? shortage_.to_resume : smallest_step_);
  return worthwhile ? std::min(shortage_.wanted, std::max(granted_ + growth_, smallest_step_)) : 0;
}

// Whether new records, and not another program, took most of what was freed.
bool EvictionBudget::used_by_the_spool(const Grant& last) const {
  return last.shortage_ended && used_.value_or(0) + last.spent / 2 >= last.used;
}

// Grants that follow for this reason add up to less than the first.
bool EvictionBudget::nearly_sufficed(const Grant& last) const {
  return !last.shortage_ended && shortage_.wanted <= last.shortage.wanted / 2;
}

bool EvictionBudget::may_grant(Nanoseconds now) const {
  if (shortage_.wanted == 0 || available() > 0) return false;
  if (first_ && capacity_ + first_->used / kShareForOthers < first_->capacity) return false;
  if (!last_ || used_by_the_spool(*last_) || nearly_sufficed(*last_)) return true;
  const bool helped = last_->shortage_ended || shortage_.wanted + last_->spent / 2 <= last_->shortage.wanted;
  return now - last_->at >= (helped ? last_->pause : kLongestGrantPause);
}

void EvictionBudget::grant(Nanoseconds now) {
  Nanoseconds pause = kShortestGrantPause;
  if (last_ && nearly_sufficed(*last_)) {
    pause = last_->pause;
  } else if (last_ && shortage_.to_resume > 0 && !used_by_the_spool(*last_) && now - last_->at < 2 * last_->pause) {
    pause = std::min(kGrantPauseFactor * last_->pause, kLongestGrantPause);
  }
  if (!first_) first_ = FirstGrant{capacity_, used_.value_or(0)};
  last_ = Grant{now, pause, shortage_, used_.value_or(0)};
  granted_ = shortage_.wanted;
  growth_ = 0;
}

void EvictionBudget::spend(std::uint64_t freed, std::uint64_t used) {
  const std::uint64_t for_growth = std::min(growth_, freed);
  growth_ -= for_growth;
  granted_ -= std::min(granted_, freed - for_growth);
  used_ = used;
  if (last_) last_->spent += freed;
}

std::uint64_t stored_record_bytes(const IndexLock& index) {
  return index->pack_totals().live_members == 0 ? 0 : index->file_bytes() / index->records() + kNameAndRowBytes;
}

class Eviction::Yield {
 public:
  explicit Yield(bool packing, Amount start = Amount{0, 0, 0, 0}, std::set<std::uint64_t> counted_packs = {})
      : packing_(packing), sum_(start), packs_(std::move(counted_packs)) {}

  void add(const Candidate& candidate) {
    const DueRow& row = candidate.row;
    ++sum_.records;
    if (row.packed.is_member()) {
      if (packs_.insert(row.packed.pack_id).second) add_space(row.packed.pack_bytes, true);
      return;
    }
    const bool packed = candidate.in_file ? row.packed.is_packed() : packing_ && row.size <= kLargestPackedFrame;
    add_space(packed ? row.size : allocated(row.size),
              !packed || (candidate.in_file && packs_.insert(row.packed.pack).second));
  }
  void add_records(std::uint64_t records) { sum_.records += records; }
  bool has_pack(std::uint64_t id) const { return packs_.contains(id); }
  const Amount& sum() const { return sum_; }
  bool covers(const Amount& wanted) const {
    return sum_.records >= wanted.records && sum_.bytes >= wanted.bytes && sum_.disk_bytes >= wanted.disk_bytes &&
           sum_.inodes >= wanted.inodes;
  }

 private:
  void add_space(std::uint64_t bytes, bool with_inode) {
    sum_.bytes += bytes;
    sum_.disk_bytes += bytes;
    if (with_inode) ++sum_.inodes;
  }

  bool packing_;
  Amount sum_;
  std::set<std::uint64_t> packs_;  // by id, or a pack of frames by its first sequence
};

// Names that wait to be unlinked count as freed. Records in the journal count as files already, because one flush can
// be much larger than a margin.
Eviction::Reading Eviction::read() const {
  const SpoolLimits& limits = storage_.options.limits;
  const LeavingNames& leaving = changes_.leaving;
  Reading reading;
  const auto index = catalog_.lock_index();
  const auto state = catalog_.lock_state();
  const PressureGauge& gauge = state->gauge;
  const SpaceInfo& space = gauge.space();
  reading.paused = gauge.pressure().paused();
  reading.filed_records = index->records();
  const std::uint64_t unflushed_bytes = state->custody.bytes_to_flush();
  const std::uint64_t unflushed_inodes = inodes_to_flush(state);
  // The budget must not take bytes that compression will save for the spool's growth (R115).
  const std::uint64_t expected_bytes = expected_flush_bytes(index, state);
  reading.used_bytes = excess_over(gauge.on_disk().bytes, leaving.bytes()) + expected_bytes;
  // The index counts no files other than packs of chunks, so these are upper bounds.
  const PackTotals packs = index->pack_totals();
  reading.used_inodes = packs.packs - packs.leaving + unflushed_inodes +
                        std::min(reading.filed_records - packs.live_members, index->file_bytes() / allocated(1));
  const std::uint64_t leaving_inodes =
      packs.leaving + std::min(leaving.files(), excess_over(leaving.bytes(), packs.leaving_bytes) / allocated(1));
  reading.free_bytes = excess_over(space.free_bytes + leaving.bytes(), expected_bytes);
  reading.free_inodes = excess_over(space.free_inodes, unflushed_inodes);

  const std::uint64_t records = reading.filed_records + state->custody.counts().live;
  const std::uint64_t bytes = excess_over(gauge.bytes_against_limit(), leaving.bytes());
  const auto record_margin = std::clamp<std::uint64_t>(limits.max_records / kMarginShare, 1, kPage);
  reading.records = shortage_of(records, limits.max_records, record_margin);
  const std::uint64_t in_margin = std::min(gauge.on_disk().quarantine_bytes, gauge.quarantine_allowance());
  reading.bytes = shortage_of(bytes, limits.max_bytes, max_bytes_margin(limits) - in_margin);

  const bool reserve_spent = gauge.on_disk().reserve_spent;
  std::uint64_t needed = std::max(limits.min_free_bytes, reserve_spent ? kReserveBytes : 0);
  // A quota, or a commit larger than the free space, does not show in the file system's figures.
  reading.unexplained = gauge.pressure().kind == PressureKind::disk_full && space.free_bytes >= needed &&
                        (!reserve_spent || space.free_bytes > 2 * kReserveBytes);
  if (reading.unexplained && is_confirmed(storage_.clock.monotonic()))
    needed = space.free_bytes + (reserve_spent ? kReserveBytes : std::max(refused_bytes_, allocated(1)));
  reading.disk_bytes =
      shortage_of(needed, space.free_bytes + leaving.bytes(), disk_margin(space) - in_margin, unflushed_bytes);
  if (space.total_inodes != 0) {
    reading.inodes = shortage_of(min_free_inodes(limits, space), space.free_inodes + leaving_inodes,
                                 inode_margin(space), unflushed_inodes);
  }
  return reading;
}

// One failed write proves little, and the reserve is remade up to a second after space was freed.
bool Eviction::is_confirmed(Nanoseconds now) const {
  return unexplained_ && now - unexplained_->last <= kLongestGapInFailures &&
         now - unexplained_->first >= kConfirmAfter;
}

Result<void> Eviction::add_pack_sizes(const IndexLock& index, std::span<Candidate> candidates) {
  std::map<PackKey, std::uint32_t> sizes;
  for (Candidate& candidate : candidates) {
    if (!candidate.row.packed.is_member()) continue;
    const auto [size, is_new] = sizes.try_emplace(pack_key(candidate.row.sequence, candidate.row.packed), 0);
    if (is_new) {
      const auto pack = index->find_pack(size->first);
      if (!pack) return pack.error();
      size->second = static_cast<std::uint32_t>(pack->value_or(IndexedPack{}).bytes);
    }
    candidate.row.packed.pack_bytes = size->second;
  }
  return {};
}

// The oldest evictable records between the two sequences. Records of other priorities are not read.
Result<std::vector<Eviction::Candidate>> Eviction::list(Sequence after, Sequence below, std::size_t limit) {
  std::vector<Candidate> found;
  if (after + 1 >= below) return found;
  const auto index = catalog_.lock_index();
  for (const Priority priority : storage_.options.evict) {
    for (const WaitingCount& waiting : index->waiting()) {
      const auto rows = index->due(waiting.target, priority, after, limit);
      if (!rows) return rows.error();
      for (const DueRow& row : *rows) found.push_back({row, true});
      if (rows->size() == limit) below = std::min(below, rows->back().sequence + 1);
    }
  }
  HOLDFAST_TRY(add_pack_sizes(index, found));
  const auto state = catalog_.lock_state();
  for (const Priority priority : storage_.options.evict) {
    std::size_t listed = 0;
    state->custody.records().for_each_above(priority, after, [&](const JournalRecord& record) {
      if (record.sequence >= below) return false;
      if (!state->custody.in_custody(record)) return true;
      found.push_back({{record.sequence, record.id, record.spot.size}, false});
      return ++listed < limit;
    });
  }
  std::erase_if(found, [&](const Candidate& one) { return one.row.sequence >= below; });
  std::ranges::sort(found, {}, [](const Candidate& one) { return one.row.sequence; });
  const auto same = [](const Candidate& a, const Candidate& b) { return a.row.sequence == b.row.sequence; };
  found.erase(std::unique(found.begin(), found.end(), same), found.end());
  found.resize(std::min(found.size(), limit));
  return found;
}

Result<void> Eviction::look_for_evictable() {
  const Sequence below = committed_below(storage_);
  const auto first = list(after_, below, 1);
  if (!first) return first.error();
  after_ = (first->empty() ? below : first->front().row.sequence) - 1;
  catalog_.lock_state()->gauge.set_can_evict(!first->empty());
  return {};
}

Result<bool> Eviction::step(const Measure& measure) {
  if (storage_.options.evict.empty()) return false;
  const std::uint64_t rescans = rescan_count(catalog_.lock_state());
  if (std::exchange(rescans_, rescans) != rescans) after_ = 0;
  if (catalog_.lock_state()->gauge.pressure().paused()) {
    HOLDFAST_TRY(look_for_evictable());
    HOLDFAST_TRY(apply_settled(catalog_, changes_.leaving));
    HOLDFAST_TRY(measure());
  }
  const Reading reading = read();
  if (const Nanoseconds now = storage_.clock.monotonic(); reading.unexplained) {
    const bool continues = unexplained_ && now - unexplained_->last <= kLongestGapInFailures;
    unexplained_ = Period{continues ? unexplained_->first : now, now};
  }
  disk_bytes_.observe(reading.disk_bytes, reading.used_bytes, reading.free_bytes);
  inodes_.observe(reading.inodes, reading.used_inodes, reading.free_inodes);
  const auto surveying = consider_grants(reading);
  if (!surveying) return surveying.error();
  const auto limits = consider_limits(reading);
  if (!limits) return limits.error();
  Amount wanted{reading.records.wanted, reading.bytes.wanted, disk_bytes_.available(), inodes_.available()};
  if (*limits != Outlook::enough) wanted.records = wanted.bytes = 0;
  const auto evicted = wanted == Amount() ? Result<bool>(false) : evict(wanted, reading, measure);
  if (!evicted) return evicted.error();
  if (*evicted || *surveying || *limits == Outlook::counting) return true;
  if (!reading.paused || changes_.leaving.files() + changes_.leaving.bytes() == 0) return false;
  auto more_names = changes_.unlink_some();
  HOLDFAST_TRY(measure());
  return more_names;
}

// Counts one more page of evictable records.
Result<Eviction::Outlook> Eviction::count_towards(const Amount& needed, const Reading& reading, Survey& survey) {
  if (survey.finished_with_records) {
    // Until further records are filed, the result is an upper bound.
    const bool valid = reading.filed_records <= *survey.finished_with_records;
    if (valid && !Yield(false, survey.found).covers(needed)) return Outlook::too_little;
    survey = {};
  }
  Yield yield(catalog_.lock_state()->custody.packing(), survey.found, survey.packs);
  if (yield.covers(needed)) return Outlook::enough;
  const auto page = list(std::max(survey.after, after_), committed_below(storage_), kPage);
  if (!page) return page.error();
  if (page->empty() && !std::exchange(survey.has_directories, true)) {
    // Names free their space when their directory shrinks or goes, which the newest does not.
    const std::uint64_t bytes =
        excess_over(storage_.files.directory_bytes(), storage_.files.directory_bytes(storage_.next_sequence())) /
        std::max<std::uint64_t>(reading.filed_records, 1) * std::min(survey.records, reading.filed_records);
    survey.found.bytes += bytes;
    survey.found.disk_bytes += bytes;
    if (Yield(false, survey.found).covers(needed)) return Outlook::enough;
  }
  if (page->empty()) {
    survey.finished_with_records = reading.filed_records;
    return Outlook::too_little;
  }
  const bool for_disk = needed.disk_bytes + needed.inodes > 0;  // the journal keeps its size
  for (const Candidate& candidate : *page) {
    if (candidate.in_file || !for_disk) yield.add(candidate);
    if (first_in_directory(candidate.row.sequence) != first_in_directory(survey.after)) survey.packs.clear();
    if (candidate.row.packed.is_member()) survey.packs.insert(candidate.row.packed.pack_id);
    survey.after = candidate.row.sequence;
  }
  survey.records += page->size();
  survey.found = yield.sum();
  return yield.covers(needed) ? Outlook::enough : Outlook::counting;
}

// Whether eviction can bring the spool back under its own limits, which may have been lowered. One commit's excess of
// records is not questioned.
Result<Eviction::Outlook> Eviction::consider_limits(const Reading& reading) {
  const Amount needed{excess_over(reading.records.to_resume, kLargestCommitRecords), reading.bytes.to_resume, 0, 0};
  if (needed == Amount()) limits_survey_ = {};
  return count_towards(needed, reading, limits_survey_);
}

// Grants only what would let the intake continue (R115). True: the evictable records are still being counted.
Result<bool> Eviction::consider_grants(const Reading& reading) {
  const Nanoseconds now = storage_.clock.monotonic();
  if (!disk_bytes_.may_grant(now) && !inodes_.may_grant(now)) {
    disk_survey_ = {};
    return false;
  }
  const Amount needed{0, 0, reading.disk_bytes.to_resume, reading.inodes.to_resume};
  const auto outlook = count_towards(needed, reading, disk_survey_);
  if (!outlook) return outlook.error();
  if (*outlook != Outlook::enough) return *outlook == Outlook::counting;
  for (EvictionBudget* budget : {&disk_bytes_, &inodes_}) {
    if (budget->may_grant(now)) budget->grant(now);
  }
  disk_survey_ = {};
  return false;
}

// Adds records from the front of the page until they cover what is wanted, and returns how many it has passed. A pack's
// space returns only with its last record, so it goes whole unless only max_records is near (R211).
Result<std::size_t> Eviction::choose(const Amount& wanted, std::span<const Candidate> page, Yield& yield,
                                     std::vector<PendingRecord>& chosen) {
  const bool for_space = wanted.bytes + wanted.disk_bytes + wanted.inodes > 0;
  std::size_t count = 0;
  for (; count < page.size() && chosen.size() < kMostEvictedMembers; ++count) {
    const PackPosition& position = page[count].row.packed;
    const bool whole_pack = for_space && position.is_member();
    if (whole_pack && yield.has_pack(position.pack_id)) continue;
    const bool finishes_pack =
        for_space && count > 0 && position.is_packed() && position.pack == page[count - 1].row.packed.pack;
    if (yield.covers(wanted) && !finishes_pack) break;
    const std::size_t before = chosen.size();
    HOLDFAST_TRY(load(page[count].row, whole_pack, chosen));
    yield.add(page[count]);
    yield.add_records(excess_over(chosen.size() - before, 1));
  }
  return count;
}

// True: the oldest evictable record is now a later one.
Result<bool> Eviction::evict(const Amount& wanted, const Reading& before, const Measure& measure) {
  const Sequence below = committed_below(storage_);
  Yield yield(catalog_.lock_state()->custody.packing());
  std::vector<PendingRecord> chosen;
  Sequence passed = after_;
  for (bool more = true; more;) {
    const auto page = list(passed, below, kPage);
    if (!page) return page.error();
    if (page->empty()) passed = below - 1;
    const auto count = choose(wanted, *page, yield, chosen);
    if (!count) return count.error();
    if (*count > 0) passed = (*page)[*count - 1].row.sequence;
    more = *count == kPage && page->back().row.packed.is_member() && !yield.covers(wanted);
  }
  std::ranges::sort(chosen, {}, [](const PendingRecord& one) { return one.row.sequence; });
  HOLDFAST_TRY(drop_records(storage_, catalog_, changes_, DropCause::evicted, chosen));
  after_ = passed;
  if (yield.sum().records == 0) return false;

  HOLDFAST_TRY(measure());
  const Reading after = read();
  // Net of the index, whose log grows with each transaction.
  disk_bytes_.spend(excess_over(before.used_bytes, after.used_bytes), after.used_bytes);
  inodes_.spend(std::min(yield.sum().inodes, excess_over(before.used_inodes, after.used_inodes)), after.used_inodes);
  return true;
}

Result<void> Eviction::load(const DueRow& candidate, bool whole_pack, std::vector<PendingRecord>& records) {
  const auto index = catalog_.lock_index();
  if (whole_pack) {
    auto members = index->live_members(pack_key(candidate.sequence, candidate.packed));
    if (!members) return members.error();
    for (IndexedRecord& member : *members) records.push_back({std::move(member), true});
    return {};
  }
  auto found = index->find(candidate.sequence);
  if (!found) return found.error();
  if (std::optional<IndexedRecord>& row = *found) {
    records.push_back({std::move(*row), true});
    return {};
  }
  const auto state = catalog_.lock_state();
  if (const JournalRecord* record = state->custody.records().find(candidate.sequence))
    records.push_back({row_of(*record, {}), false});
  return {};
}

// Eviction starts one margin before the limit, and the ledger and the quarantine give way at three.
void report_disk_floor(const SpoolLimits& limits, const StateLock& state, SpoolStatus& status) {
  const SpaceInfo& space = state->gauge.space();
  const std::uint64_t unflushed = state->custody.bytes_to_flush();
  status.keep_free_bytes = std::max(limits.min_free_bytes, state->gauge.on_disk().reserve_spent ? kReserveBytes : 0) +
                           unflushed + 3 * disk_margin(space);
  if (space.total_inodes == 0) return;
  status.keep_free_inodes = min_free_inodes(limits, space) + inode_margin(space) + inodes_to_flush(state);
}

}  // namespace holdfast
