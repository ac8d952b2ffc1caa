#include "spool/journal/journal.h"

#include <algorithm>
#include <deque>
#include <map>
#include <mutex>

#include "spool/journal/segment_file.h"
#include "spool/journal/segment_image.h"
#include "spool/journal/segment_search.h"

namespace holdfast {
namespace {

constexpr std::uint64_t kMuchRoom = 8;  // rings

FrameSpot spot_of_frame(std::uint32_t segment, const FoundFrame& frame) {
  return {segment, static_cast<std::uint32_t>(frame.offset), static_cast<std::uint32_t>(frame.bytes.size())};
}

}  // namespace

struct Journal::Parts {
  struct Open {
    std::uint32_t number = 0;
    std::uint64_t base = 0;  // 0: free
    std::uint64_t size = 0;
    std::unique_ptr<File> file;
    bool unread = false;  // much of it, at the start
  };

  // The newest use of a segment.
  struct Use {
    std::uint64_t base = 0;  // 0: it has none
    std::uint32_t segment = 0;
    std::optional<std::uint64_t> puts_before;  // nothing: none of its headers is left
  };

  // Of a segment: a batch's frames, or a hole before one.
  struct Part {
    std::size_t offset = 0, size = 0;
    std::uint64_t puts = 0;     // records that were in it
    bool acknowledged = false;  // all of them
  };

  FileSystem& fs;
  const Namer& namer;
  JournalOptions options;
  std::mutex making;         // one segment at a time, before `mutex`
  mutable std::mutex mutex;  // the map and the order: read() and retire_oldest() come from other threads than append()
  std::map<std::uint32_t, Open> segments;
  std::deque<std::uint32_t> order;  // in use, oldest first
  Open* active = nullptr;           // the newest in `order`, when it is ours to append to
  bool no_room = false;             // for another segment: those that are there must do
  bool retired_known = false;       // else segments between those that are read may have been given back
  bool count_jumps = false;         // between two segments that were read
  std::uint64_t offset = 0;
  std::uint32_t next_batch = 0;
  std::uint64_t puts_so_far = 0;
  std::size_t untold = 0;  // places where records may have been, and no total tells how many

  Parts(FileSystem& fs_in, const Namer& namer_in, const JournalOptions& options_in)
      : fs(fs_in), namer(namer_in), options(options_in) {}

  Result<void> find_segments();
  Result<Use> use_of(Open& segment, bool& from_medium);
  Result<std::uint64_t> first_put(SegmentReader& reader, std::size_t from, std::size_t end) const;
  Result<SegmentReader> open_reader(const Open& segment, std::uint64_t limit, bool& from_medium);
  Result<void> visit(const Open& segment, SegmentReader& reader, const Use* next, const JournalVisitor& visitor);
  // Returns how many records of it are whole.
  Result<std::uint64_t> visit_part(const Open& segment, const Part& part, SegmentReader& reader,
                                   const JournalVisitor& visitor);
  // `puts` is the running count at `from`, and `puts_at_end` that at the end of the segment, if it is known.
  Result<void> visit_tail(const Open& segment, SegmentReader& reader, std::size_t from, std::uint64_t puts,
                          std::optional<std::uint64_t> puts_at_end, const JournalVisitor& visitor);
  Result<void> drop_misfit_segments();
};

Journal::Journal(std::unique_ptr<Parts> parts) : parts_(std::move(parts)) {}
Journal::~Journal() = default;

Result<std::unique_ptr<Journal>> Journal::open(FileSystem& fs, const Namer& namer, const JournalOptions& options) {
  CHECK(options.segments >= 2 && options.segment_bytes % kBlock == 0 && options.segment_bytes >= 16 * kBlock);
  auto parts = std::make_unique<Parts>(fs, namer, options);
  HOLDFAST_TRY(parts->find_segments());
  return std::unique_ptr<Journal>(new Journal(std::move(parts)));
}

Result<void> Journal::Parts::find_segments() {
  if (auto made = fs.make_directory(std::string(kJournalDirectory)); made.ok()) {
    HOLDFAST_TRY(fs.sync_directory(""));
  } else if (made.error().kind != ErrorKind::exists) {
    return made.error();
  }
  std::vector<std::uint32_t> numbers;
  std::vector<std::string> leftovers;
  HOLDFAST_TRY(fs.list(std::string(kJournalDirectory), [&](std::string_view name, NameType type) {
    if (type != NameType::file) return true;
    if (const auto number = segment_number(name, ".seg")) numbers.push_back(*number);
    if (const auto number = segment_number(name, ".tmp")) leftovers.push_back(temporary_segment_path(*number));
    return true;
  }));
  for (const auto& path : leftovers) HOLDFAST_TRY(fs.remove(path));  // (R50)
  for (const std::uint32_t number : numbers) {
    auto file = fs.open(segment_path(number), OpenMode::write);
    if (!file) return file.error();
    auto size = (*file)->size();
    if (!size) return size.error();
    segments.emplace(number, Open{number, 0, *size, std::move(*file)});
  }
  return {};
}

Result<SegmentReader> Journal::Parts::open_reader(const Open& segment, std::uint64_t limit, bool& from_medium) {
  const std::string path = segment_path(segment.number);
  auto file = fs.open(path, OpenMode::read_direct);
  if (!file && file.error().kind == ErrorKind::unavailable) {
    from_medium = false;
    file = fs.open(path, OpenMode::read);
  }
  if (!file) return file.error();
  return SegmentReader(std::move(*file), {path, segment.size, limit, options.give_up_unread});
}

// The first block tells, unless it has rotted.
Result<Journal::Parts::Use> Journal::Parts::use_of(Open& segment, bool& from_medium) {
  auto reader = open_reader(segment, kBlock, from_medium);
  if (!reader) return reader.error();
  const auto first = reader->view(0, reader->size());
  if (!first) return first.error();
  if (const auto header = read_batch_header(*first, namer))
    return Use{header->base, segment.number, header->puts_before};
  reader = open_reader(segment, segment.size, from_medium);
  if (!reader) return reader.error();
  const auto written = find_written_block(*reader);  // so that a segment that was never used is read only once
  if (!written) return written.error();
  const auto batch = find_batch_of_highest_base(*reader, namer, *written);
  if (!batch) return batch.error();
  // Whole records in front of every header that is left may be younger than what is behind it: then none of their own
  // headers is (R80).
  const std::size_t headless = *batch ? (*batch)->offset : reader->size();
  const auto in_front = first_put(*reader, *written, headless);
  if (!in_front) return in_front.error();
  const auto behind = first_put(*reader, headless, reader->size());
  if (!behind) return behind.error();
  segment.unread = reader->is_much_unreadable();
  if (*in_front > *behind) return Use{*in_front - 1, segment.number, {}};
  if (!*batch) return Use{};
  return Use{(*batch)->header.base, segment.number, (*batch)->header.puts_before};
}

// Its sequence; 0: no record there is whole.
Result<std::uint64_t> Journal::Parts::first_put(SegmentReader& reader, std::size_t from, std::size_t end) const {
  for (;;) {
    const auto frame = find_frame(reader, namer, 0, from, end);
    if (!frame) return frame.error();
    if (!*frame) return std::uint64_t{0};
    if ((*frame)->header.kind == FrameKind::put) return (*frame)->header.sequence;
    from = (*frame)->end();
  }
}

// Synced first, then read from the medium: what only the page cache has is not believed (R37).
Result<JournalRecovery> Journal::recover(std::uint64_t retired_base, const JournalVisitor& visitor,
                                         std::uint64_t erased_base) {
  bool from_medium = true;
  std::vector<Parts::Use> uses;
  for (auto& [number, segment] : parts_->segments) {
    HOLDFAST_TRY(segment.file->sync());
    auto use = parts_->use_of(segment, from_medium);
    if (!use) return use.error();
    if (use->base > std::max(retired_base, erased_base)) uses.push_back(*use);
    if (use->base == 0 && segment.unread) ++parts_->untold;
  }
  std::ranges::sort(uses, {}, &Parts::Use::base);
  // Segment 0 is reused first. While it is the oldest, no later use has been overwritten.
  const bool none_reused = !uses.empty() && uses.front().segment == 0 && uses.front().puts_before == 0;
  parts_->retired_known = retired_base > 0 || none_reused;
  for (std::size_t i = 0; i < uses.size(); ++i) {
    auto& segment = parts_->segments.at(uses[i].segment);
    segment.base = uses[i].base;
    auto reader = parts_->open_reader(segment, segment.size, from_medium);
    if (!reader) return reader.error();
    HOLDFAST_TRY(parts_->visit(segment, *reader, i + 1 < uses.size() ? &uses[i + 1] : nullptr, visitor));
    segment.unread = segment.unread || reader->is_much_unreadable();
    parts_->order.push_back(segment.number);
  }
  HOLDFAST_TRY(parts_->drop_misfit_segments());
  const bool unread = std::ranges::any_of(parts_->segments, [](const auto& entry) { return entry.second.unread; });
  return JournalRecovery{from_medium, unread, parts_->untold > 0, retired_base == 0 && parts_->count_jumps};
}

// A batch tells how many records lay before it: those that are missing were acknowledged, in whichever segment they
// were (R40, R67). A hole does not end the search.
Result<void> Journal::Parts::visit(const Open& segment, SegmentReader& reader, const Use* next,
                                   const JournalVisitor& visitor) {
  auto batch = find_batch(reader, namer, segment.base, 0);
  if (!batch) return batch.error();
  const bool has_batches = batch->has_value();
  HOLDFAST_TRY(visitor.segment_begins(segment.base));
  std::size_t expected = 0;
  std::uint64_t puts = puts_so_far;
  if (has_batches && !order.empty() && (*batch)->header.puts_before != puts) count_jumps = true;
  // Nothing is known of what lay before the oldest.
  if (order.empty() && !has_batches) retired_known = false;
  if (has_batches && (order.empty() || !retired_known)) puts = (*batch)->header.puts_before;
  const bool end_known = next != nullptr && next->puts_before && retired_known;
  const auto missing_before = [&](std::uint64_t total) { return total > puts ? total - puts : 0; };
  while (*batch) {
    const auto [at, header] = **batch;
    // Of a segment before this one, of which nothing else is left.
    if (expected == 0 && untold > 0 && missing_before(header.puts_before) > 0) --untold;
    HOLDFAST_TRY(
        visit_part(segment, {expected, at - expected, missing_before(header.puts_before), true}, reader, visitor));
    puts = header.puts_before;
    // With the next header in the same view, the search for it does not move the window past this batch.
    HOLDFAST_TRY(reader.view(at, std::min(header.extent() + kBlock, reader.size() - at)));
    // One that begins inside another is a block that the medium has put in the wrong place (R92).
    expected = (*batch)->end();
    batch = find_batch(reader, namer, segment.base, expected);
    if (!batch) return batch.error();
    // In the last batch it cannot be told whether the power went before the sync or the medium rotted after it; but
    // whoever began the next segment knew how many records were there.
    const bool last = !*batch;
    Part part{at + kBatchHeaderSize, header.bytes, header.puts, !last || end_known};
    if (last && end_known) part.puts = std::min(part.puts, missing_before(*next->puts_before));
    const auto whole = visit_part(segment, part, reader, visitor);
    if (!whole) return whole.error();
    puts += part.acknowledged ? part.puts : *whole;
  }
  puts_so_far = std::max(puts_so_far, puts);
  if (has_batches && !reader.is_unreadable(expected)) return {};
  return visit_tail(segment, reader, expected, puts, end_known ? next->puts_before : std::nullopt, visitor);
}

// The header of one more batch may have been here, and records behind it, which live.
Result<void> Journal::Parts::visit_tail(const Open& segment, SegmentReader& reader, std::size_t from,
                                        std::uint64_t puts, std::optional<std::uint64_t> puts_at_end,
                                        const JournalVisitor& visitor) {
  // The frames are copied, because a second read might not find those that were counted.
  struct Copy {
    FrameHeader header;
    Bytes bytes;
    FrameSpot spot;
  };
  std::vector<Copy> whole;
  for (;;) {
    const auto found = find_frame(reader, namer, segment.base, from, reader.size());
    if (!found) return found.error();
    if (!*found) break;
    const FoundFrame& frame = **found;
    whole.push_back({frame.header, {frame.bytes.begin(), frame.bytes.end()}, spot_of_frame(segment.number, frame)});
    puts += frame.header.kind == FrameKind::put ? 1u : 0u;
    from = frame.end();
  }
  if (!puts_at_end && (segment.unread || reader.is_much_unreadable())) ++untold;
  const std::uint64_t total = std::max(puts, puts_at_end.value_or(0));
  const std::uint64_t missing = puts_at_end ? total - puts : kBlock / kFrameHeaderSize;
  puts_so_far = std::max(puts_so_far, total);
  if (missing > 0) HOLDFAST_TRY(visitor.damage({Bytes(kBlock), puts_at_end.has_value(), missing}));
  for (const Copy& frame : whole) HOLDFAST_TRY(visitor.frame(frame.header, frame.bytes, frame.spot));
  return {};
}

// The damage first: who hears of it knows what came before.
Result<std::uint64_t> Journal::Parts::visit_part(const Open& segment, const Part& part, SegmentReader& reader,
                                                 const JournalVisitor& visitor) {
  // One view of the whole part keeps the views of its frames valid.
  const auto bytes = reader.view(part.offset, part.size);
  if (!bytes) return bytes.error();
  std::deque<FoundFrame> whole;
  std::uint64_t puts = 0;
  Bytes damaged;  // what lies between them
  for (std::size_t at = part.offset, end = at + part.size; at < end;) {
    const auto frame = find_frame(reader, namer, segment.base, at, end);
    if (!frame) return frame.error();
    const ByteView gap = bytes->subspan(at - part.offset, (*frame ? (*frame)->offset : end) - at);
    damaged.insert(damaged.end(), gap.begin(), gap.end());
    if (!*frame) break;
    whole.push_back(**frame);
    puts += whole.back().header.kind == FrameKind::put ? 1u : 0u;
    at = whole.back().end();
  }
  const std::uint64_t missing = part.puts > puts ? part.puts - puts : 0;
  if (missing > 0 || !damaged.empty()) HOLDFAST_TRY(visitor.damage({std::move(damaged), part.acknowledged, missing}));
  for (const FoundFrame& frame : whole)
    HOLDFAST_TRY(visitor.frame(frame.header, frame.bytes, spot_of_frame(segment.number, frame)));
  return puts;
}

// A journal_bytes that was changed takes effect as segments become free.
Result<void> Journal::Parts::drop_misfit_segments() {
  for (auto at = segments.begin(); at != segments.end();) {
    const Open& segment = at->second;
    const bool misfit = segment.size != options.segment_bytes || segment.number >= options.segments;
    if (segment.base != 0 || !misfit) {
      ++at;
      continue;
    }
    HOLDFAST_TRY(fs.remove(segment_path(segment.number)));
    at = segments.erase(at);
  }
  return {};
}

bool Journal::fits(std::size_t frame_bytes) const {
  const auto* active = parts_->active;
  return active != nullptr && parts_->offset + round_up_to_block(kBatchHeaderSize + frame_bytes) <= active->size;
}

std::size_t Journal::largest_frame() const {
  return static_cast<std::size_t>(parts_->options.segment_bytes / 4);
}

std::uint32_t Journal::free_segments() const {
  const std::lock_guard lock(parts_->mutex);
  const std::size_t used = parts_->order.size(), there = parts_->segments.size();
  const std::size_t ring = parts_->no_room && there > 0 ? there : parts_->options.segments;
  return used >= ring ? 0 : static_cast<std::uint32_t>(ring - used);
}

Result<void> Journal::make_ahead() {
  const auto& options = parts_->options;
  {
    const std::lock_guard lock(parts_->mutex);
    if (parts_->segments.size() >= options.segments) return {};
  }
  const auto space = parts_->fs.space();
  const bool much_room = space && space->free_bytes / kMuchRoom >= options.segment_bytes * options.segments;
  return make_segment(much_room ? Make::another : Make::when_none_is_free);
}

Result<void> Journal::make_segment(Make make) {
  auto& parts = *parts_;
  const std::lock_guard making(parts.making);
  std::uint32_t number = 0;
  {
    const std::lock_guard lock(parts.mutex);
    const bool one_is_free =
        std::ranges::any_of(parts.segments, [](const auto& entry) { return entry.second.base == 0; });
    const bool enough = make == Make::when_none_is_free && one_is_free && !parts.no_room;
    if (enough || parts.segments.size() >= parts.options.segments) return {};
    while (parts.segments.contains(number)) ++number;
  }
  auto file = make_segment_file(parts.fs, number, parts.options.segment_bytes);
  const std::lock_guard lock(parts.mutex);
  parts.no_room = !file && file.error().kind == ErrorKind::full;
  if (!file) return file.error();
  parts.segments.emplace(number, Parts::Open{number, 0, parts.options.segment_bytes, std::move(*file)});
  return {};
}

Result<void> Journal::start_segment(std::uint64_t base) {
  const auto is_free = [](const auto& entry) { return entry.second.base == 0; };
  const bool there = [&] {
    const std::lock_guard lock(parts_->mutex);
    return std::ranges::any_of(parts_->segments, is_free);
  }();
  // Else it would wait for one that is made ahead.
  if (!there) HOLDFAST_TRY(make_segment(Make::when_none_is_free));
  auto& parts = *parts_;
  {
    const std::lock_guard lock(parts.mutex);
    const auto free = std::ranges::find_if(parts.segments, is_free);
    CHECK(free != parts.segments.end() && base != 0);
    free->second.base = base;
    parts.order.push_back(free->first);
    parts.active = &free->second;
  }
  parts.offset = 0;
  parts.next_batch = 0;
  // From this sync on, whatever the segment held before is stale (R35).
  Bytes empty(kBatchHeaderSize);
  HOLDFAST_TRY(append(empty, 0, 0));
  return {};
}

Result<FrameSpot> Journal::append(Bytes& batch, std::uint32_t frames, std::uint32_t puts) {
  auto& parts = *parts_;
  CHECK(batch.size() >= kBatchHeaderSize && fits(batch.size() - kBatchHeaderSize));
  Parts::Open& segment = *parts.active;
  BatchHeader header{segment.base,
                     parts.next_batch,
                     frames,
                     static_cast<std::uint32_t>(batch.size() - kBatchHeaderSize),
                     parts.puts_so_far,
                     puts};
  write_batch_header(header, parts.namer, batch);
  batch.resize(header.extent());  // to the block's end, and no later batch begins in it (R10)
  auto written = segment.file->write_at(parts.offset, batch);
  if (!written && written.error().kind == ErrorKind::full && parts.options.make_room) {
    parts.options.make_room();
    written = segment.file->write_at(parts.offset, batch);  // nothing was synced: as good as if it were the first
  }
  // Whatever fails, and however it calls itself, the segment's state is unknown (R9).
  if (!written) return Error{ErrorKind::io, written.error().text};
  HOLDFAST_TRY(segment.file->sync());
  const FrameSpot first{segment.number, static_cast<std::uint32_t>(parts.offset + kBatchHeaderSize), 0};
  parts.offset += batch.size();
  parts.puts_so_far += puts;
  ++parts.next_batch;
  return first;
}

Result<void> Journal::read(FrameSpot spot, Bytes& out) {
  out.resize(spot.size);
  File* file = nullptr;
  {
    const std::lock_guard lock(parts_->mutex);
    file = parts_->segments.at(spot.segment).file.get();
  }
  std::set<std::size_t> unreadable;
  auto got = read_around_bad_blocks(*file, spot.offset, out, unreadable);
  if (!got) return got.error();
  if (*got != spot.size) return Error{ErrorKind::corrupt, segment_path(spot.segment) + " was truncated"};
  return {};
}

std::vector<Journal::Segment> Journal::in_use() const {
  const std::lock_guard lock(parts_->mutex);
  std::vector<Segment> segments;
  for (const std::uint32_t number : parts_->order) segments.push_back({number, parts_->segments.at(number).base});
  return segments;
}

void Journal::retire_oldest() {
  auto& parts = *parts_;
  const std::lock_guard lock(parts.mutex);
  CHECK(!parts.order.empty());
  parts.segments.at(parts.order.front()).base = 0;
  parts.order.pop_front();
  if (parts.order.empty()) parts.active = nullptr;
}

Result<void> Journal::give_up_unread(const std::function<Result<void>(const std::string& path)>& move) {
  auto& segments = parts_->segments;
  for (auto at = segments.begin(); at != segments.end();) {
    const bool given_up = at->second.unread && at->second.base == 0;
    if (given_up) HOLDFAST_TRY(move(segment_path(at->first)));
    at = given_up ? segments.erase(at) : std::next(at);
  }
  return {};
}

std::uint64_t Journal::disk_bytes() const {
  const std::lock_guard lock(parts_->mutex);
  std::uint64_t bytes = 0;
  for (const auto& [number, segment] : parts_->segments) bytes += segment.size;
  return bytes;
}

}  // namespace holdfast
