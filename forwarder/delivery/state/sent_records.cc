#include "forwarder/delivery/state/sent_records.h"

#include <algorithm>
#include <utility>

#include "crypto/digest.h"
#include "spool/fs/state_file.h"

namespace holdfast {
namespace {

constexpr std::size_t kSentFileBytes = 4096, kSentChecksumBytes = 4;
constexpr std::string_view kSentMagic = "HFS1";
constexpr Sequence kPositionsPerPriority = Sequence{1} << Mark::kSequenceBits;

// Records of one priority are sent in order, so their positions form few ranges.
std::uint64_t sent_position(Priority priority, Sequence sequence) {
  return Mark{sequence, priority}.position();
}

RangeSet::Range range_from(Mark record, Sequence count = 1) {
  const std::uint64_t position = sent_position(record.priority, record.sequence);
  return {position, position + count};
}

void write_ranges(RangeSet set, const RangeSet& reserved, ByteWriter& out) {
  for (const RangeSet::Range& range : reserved.ranges()) set.insert(range);
  set.write(out);
}

}  // namespace

void RangeSet::write(ByteWriter& out) const {
  out.u32(static_cast<std::uint32_t>(ranges_.size()));
  for (const Range& range : ranges_) {
    out.u64(range.first);
    out.u64(range.end);
  }
}

RangeSet RangeSet::read(ByteReader& in) {
  RangeSet set;
  for (std::uint32_t left = in.u32(); left > 0 && in.good(); --left) {
    const std::uint64_t first = in.u64();
    set.insert({first, in.u64()});
  }
  return set;
}

void RangeSet::insert(Range range) {
  if (range.first >= range.end) return;
  if (!ranges_.empty() && ranges_.back().end == range.first) {  // the usual case
    ranges_.back().end = range.end;
    return;
  }
  const auto first = std::ranges::lower_bound(ranges_, range.first, {}, &Range::end);
  const auto last = std::ranges::upper_bound(ranges_, range.end, {}, &Range::first);
  if (first == last) {
    ranges_.insert(first, range);
    return limit();
  }
  *first = {std::min(first->first, range.first), std::max(std::prev(last)->end, range.end)};
  ranges_.erase(std::next(first), last);
}

void RangeSet::erase(Range range) {
  std::vector<Range> rest;
  for (const Range& one : ranges_) {
    if (one.first < range.first) rest.push_back({one.first, std::min(one.end, range.first)});
    if (one.end > range.end) rest.push_back({std::max(one.first, range.end), one.end});
  }
  ranges_ = std::move(rest);
  limit();
}

bool RangeSet::contains(std::uint64_t number) const {
  const auto found = std::ranges::upper_bound(ranges_, number, {}, &Range::end);
  return found != ranges_.end() && found->first <= number;
}

void RangeSet::limit() {
  if (ranges_.size() <= kMostRanges) return;
  const auto gap_before = [](auto range) { return range->first - std::prev(range)->end; };
  auto closest = std::next(ranges_.begin());
  for (auto range = closest; range != ranges_.end(); ++range) {
    if (gap_before(range) < gap_before(closest)) closest = range;
  }
  std::prev(closest)->end = closest->end;
  ranges_.erase(closest);
}

SentRecords::SentRecords(FileSystem& files, const std::string& target, const Clock& clock,
                         std::function<Sequence()> next_sequence, bool may_be_a_copy)
    : files_(files),
      target_(target),
      path_("sent-" + target + ".state"),
      clock_(clock),
      next_sequence_(std::move(next_sequence)),
      first_of_run_(next_sequence_()),
      may_be_a_copy_(may_be_a_copy),
      narrowed_until_(clock.monotonic()) {}

std::unique_lock<std::mutex> SentRecords::lock_and_load() {
  std::unique_lock lock(mutex_);
  if (std::exchange(loaded_, true)) return lock;
  has_file_ = read();
  if (!has_file_ && !may_be_a_copy_) assume_sent(0, first_of_run_);
  // A spool that was replaced or restored assigns these sequences again.
  const RangeSet stored = once_;
  forget_from(first_of_run_);
  if (!has_file_ || once_ != stored) save();
  return lock;
}

bool SentRecords::read() {
  const auto bytes = read_file(files_, path_, kSentFileBytes);
  if (!bytes || bytes->size() != kSentFileBytes) return false;
  ByteReader in(*bytes);
  if (in.u32() != crc32c(ByteView(*bytes).subspan(kSentChecksumBytes))) return false;
  if (as_text(in.raw(kSentMagic.size())) != kSentMagic) return false;
  once_ = RangeSet::read(in);
  twice_ = RangeSet::read(in);
  return in.good();
}

void SentRecords::save() {
  if (failed_) return;
  Bytes block(kSentChecksumBytes);
  ByteWriter out(block);
  out.raw(as_bytes(kSentMagic));
  write_ranges(once_, reserved_, out);
  write_ranges(twice_, reserved_, out);
  CHECK(block.size() <= kSentFileBytes);
  block.resize(kSentFileBytes);
  store_le(block.data(), crc32c(ByteView(block).subspan(kSentChecksumBytes)));
  const FileSync sync = std::exchange(has_file_, true) ? FileSync::content : FileSync::content_and_name;
  const Result<void> written = overwrite_file(files_, path_, block, sync);
  failed_ = !written;
  if (failed_ && is_failed_sync(written.error())) synced_ = written;
  // The old content would make records that are sent from now on look unsent.
  if (failed_ && files_.remove(path_)) (void)files_.sync_directory("");
}

void SentRecords::save_without_reservations() {
  reserved_ = {};
  reserved_ahead_ = false;
  save();
}

void SentRecords::assume_sent(Sequence first, Sequence end) {
  for (Priority priority = 0; priority < kPriorities; ++priority) {
    for (RangeSet* set : {&once_, &twice_}) set->insert({sent_position(priority, first), sent_position(priority, end)});
  }
}

void SentRecords::forget_from(Sequence first) {
  for (Priority priority = 0; priority < kPriorities; ++priority) {
    for (RangeSet* set : {&once_, &twice_})
      set->erase({sent_position(priority, first), sent_position(priority, kPositionsPerPriority)});
  }
}

Result<void> SentRecords::open() {
  const auto lock = lock_and_load();
  // The kernel reports a failure of the disk only once, so the spool may not learn of it.
  return synced_;
}

void SentRecords::add(std::span<const Mark> records, Reserve reserve) {
  const auto lock = lock_and_load();
  bool is_covered = true;
  for (const Mark& record : records) {
    const RangeSet::Range own = range_from(record);
    (once_.contains(own.first) ? twice_ : once_).insert(own);
    if (reserved_.contains(own.first)) continue;
    is_covered = false;
    if (reserve != Reserve::none)
      reserved_.insert(reserve == Reserve::ahead ? range_from(record, kReservedAhead) : own);
  }
  if (is_covered) return;
  reserved_ahead_ = reserved_ahead_ || reserve == Reserve::ahead;
  save();
}

void SentRecords::withdraw(Mark record) {
  const auto lock = lock_and_load();
  const RangeSet::Range own = range_from(record);
  if (!twice_.contains(own.first)) once_.erase(own);
}

bool SentRecords::is_first(Mark record) {
  const auto lock = lock_and_load();
  return !twice_.contains(range_from(record).first);
}

void SentRecords::narrow() {
  const std::lock_guard lock(mutex_);
  const Nanoseconds now = clock_.monotonic();
  if (!reserved_ahead_ || narrowed_until_ - now >= kNarrowingBurst * kNarrowEvery) return;
  narrowed_until_ = std::max(narrowed_until_, now) + kNarrowEvery;
  save_without_reservations();
}

void SentRecords::close() {
  const std::lock_guard lock(mutex_);
  if (!reserved_.ranges().empty()) save_without_reservations();
}

void SentRecords::begin_requeue() {
  const auto lock = lock_and_load();
  ++requeues_;
  assume_sent(next_sequence_(), kPositionsPerPriority);
  save();
}

void SentRecords::note_next_unsent() {
  const auto lock = lock_and_load();
  const Sequence next = next_sequence_();
  for (Priority priority = 0; priority < kPriorities; ++priority) {
    for (RangeSet* set : {&once_, &twice_}) set->erase(range_from({next, priority}));
  }
}

void SentRecords::end_requeue() {
  const auto lock = lock_and_load();
  if (--requeues_ > 0) return;
  forget_from(next_sequence_());
  save();
}

}  // namespace holdfast
