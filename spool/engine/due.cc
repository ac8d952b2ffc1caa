// What waits for a target, in order, from the journal and from files.

#include <algorithm>
#include <functional>

#include "spool/engine/parts.h"
#include "spool/engine/records/record_reader.h"
#include "spool/engine/records/true_times.h"
#include "spool/record/copy_key.h"

namespace holdfast {
namespace {

constexpr std::size_t kReadTogether = 16;          // records: what a helper of the crew takes at once
constexpr std::size_t kChunksTogether = 4;         // likewise
constexpr std::uint32_t kReadAtOnce = 256u << 10;  // bytes of the journal
constexpr std::uint64_t kCheapFrameBytes = 1024;   // about 2 µs to decrypt

struct DuePlace {
  Sequence sequence = 0;
  RecordId id;
  Priority priority = 0;
  std::uint64_t size = 0;         // of the frame
  std::optional<FrameSpot> spot;  // while the journal has its frame; else in a file alone
  bool surely_unsent = false;
  bool filed = false;
  PackPosition packed{};

  std::size_t offset() const { return spot ? spot->offset : packed.offset; }
};

// The reading of one record, which is built where the caller of due() gets it.
struct DueFrame {
  explicit DueFrame(DueRecord& into) : record(into) {}

  void set_opened(BodyOrReason&& opened) {
    if (const Reason* reason = std::get_if<Reason>(&opened)) {
      fault = *reason;
      return;
    }
    auto& [header, body] = std::get<OpenedBody>(opened);
    record.id_source = header.id;
    record.key = std::move(body.key);
    record.envelope = std::move(body.envelope);
    finish(header.route, {header.sequence, header.accepted_wall_ns, header.clock_trusted}, run_time_of(header));
  }

  void set_member(const DecodedChunk& chunk, std::size_t number, const Namer& namer) {
    record.id_source = &namer;
    chunk.expand(number, record.key, record.envelope);
    const RecordStamp stamp = chunk.stamp(number);
    finish(chunk.header().route, stamp.local, {stamp.boot, Nanoseconds(static_cast<std::int64_t>(stamp.mono_ns))});
  }

  DueRecord& record;
  Result<void> read;  // only `unavailable` and `io` are failures
  std::optional<Reason> fault = Reason::damaged;
  RouteNumber route{};

 private:
  void finish(std::uint32_t route_number, const Acceptance& accepted, RunTime accepted_in) {
    fault.reset();
    route = RouteNumber{route_number};
    record.accepted_wall_ns = accepted.wall_ns;
    record.clock_trusted = accepted.clock_trusted;
    record.accepted_in = accepted_in;
  }
};

struct Buffers {
  Bytes run, file, plain;
};

// The journal first: a record that is flushed between the two looks is then seen twice, not missed.
void add_journalled(const StateLock& state, TargetNumber target, const DueCursor& cursor, Sequence horizon,
                    std::size_t limit, std::vector<DuePlace>& places) {
  JournalCustody& custody = state->custody;
  // Most of a long backlog has its frames in the journal still, and is read from files.
  if (custody.target(target).journal_records == 0) return;
  for (Priority priority = 0; priority < kPriorities; ++priority) {
    std::size_t found = 0;
    custody.records().for_each_above(priority, cursor.after[priority], [&](const JournalRecord& record) {
      if (record.sequence >= horizon) return false;  // it could carry the cursor past rows that add_rows() leaves out
      const TargetBits bit = bit_of(custody.route(record.route), target);
      if (record.place != Place::journal || (record.waiting & bit) == 0) return true;
      if (state->unwritten.hides(record.sequence, target)) return true;
      const bool unsent = record.this_life && (record.handed_out & bit) == 0;
      places.push_back({record.sequence, record.id, priority, record.spot.size, record.spot, unsent, false});
      return ++found < limit;
    });
  }
}

using UseRows = std::function<void(const StateLock&, std::span<const DueRow>)>;
// Passes the result of Index::due for a priority and a sequence to `use`. Returns false if it does not have them.
using RowSource = std::function<Result<bool>(Priority, Sequence after, const UseRows& use)>;

// What is hidden counts for nothing: a page of it, and later records of the journal behind it, would carry the cursor
// past the rows in between. Likewise what was taken at or after `horizon`.
Result<bool> add_rows(const RowSource& source, TargetNumber target, const DueCursor& cursor, Sequence horizon,
                      std::size_t limit, std::vector<DuePlace>& places) {
  Priority priority = 0;
  std::size_t found = 0;
  Sequence after = 0;
  bool more = true;
  const UseRows add = [&](const StateLock& state, std::span<const DueRow> rows) {
    more = rows.size() == limit;
    for (const DueRow& row : rows) {
      after = row.sequence;
      if (row.sequence >= horizon || state->unwritten.hides(row.sequence, target)) continue;
      // While its segment is there, one read of the journal is cheaper than opening a file for one record.
      const auto spot = row.packed.is_member() ? std::nullopt : state->custody.records().spot_of(row.sequence);
      places.push_back({row.sequence, row.id, priority, row.size, spot, false, true, row.packed});
      ++found;
    }
    // A batch of settlements may be waiting, and a small limit would take a query for each.
    while (more && found < limit && state->unwritten.hides(after + 1, target)) ++after;
  };
  for (; priority < kPriorities; ++priority) {
    for (found = 0, after = cursor.after[priority], more = true; more && found < limit;) {
      const auto known = source(priority, after, add);
      if (!known || !*known) return known;
    }
  }
  return true;
}

// All priorities are read under one lock, so that they show the index at one moment and keep their order.
Result<void> add_filed(Catalog& catalog, TargetNumber target, const DueCursor& cursor, Sequence horizon,
                       std::size_t limit, std::vector<DuePlace>& places) {
  const auto from_cache = [&](const StateLock& state, Priority priority, Sequence after, const UseRows& use) {
    const auto rows = state->due_cache.find(target, priority, after, limit);
    if (rows) use(state, *rows);
    return rows.has_value();
  };
  const std::size_t journalled = places.size();
  {
    const auto state = catalog.lock_state();
    const RowSource cache = [&](Priority priority, Sequence after, const UseRows& use) {
      return from_cache(state, priority, after, use);
    };
    if (*add_rows(cache, target, cursor, horizon, limit, places)) return {};
  }
  places.resize(journalled);
  const auto index = catalog.lock_index();
  const bool any = std::ranges::any_of(
      index->waiting(), [&](const WaitingCount& count) { return count.target == target && count.records > 0; });
  // A single record is usually a retry, far from the cursor. It must not displace the rows that the cursor needs next.
  const std::size_t wanted = limit == 1 ? limit : std::max(limit, DueCache::kReadAhead);
  const RowSource cache_or_index = [&](Priority priority, Sequence after, const UseRows& use) -> Result<bool> {
    if (from_cache(catalog.lock_state(), priority, after, use)) return true;
    auto rows = any ? index->due(target, priority, after, wanted) : std::vector<DueRow>();
    if (!rows) return rows.error();
    const auto state = catalog.lock_state();
    use(state, std::span<const DueRow>(*rows).first(std::min(limit, rows->size())));
    if (limit > 1) state->due_cache.store(target, priority, after, wanted, *std::move(rows));
    return true;
  };
  HOLDFAST_TRY(add_rows(cache_or_index, target, cursor, horizon, limit, places));
  return {};
}

// The places of the next records: both the journal's and the files', merged. Nothing is read from the records
// themselves.
Result<std::vector<DuePlace>> due_places(const Storage& storage, Catalog& catalog, TargetNumber target, Drain drain,
                                         const DueCursor& cursor, std::size_t limit) {
  std::vector<DuePlace> places;
  // What is taken after this moment waits for the next look: a file that is committed between the two would carry the
  // cursor past a record of the journal before it.
  const Sequence horizon = storage.next_sequence();
  add_journalled(catalog.lock_state(), target, cursor, horizon, limit, places);
  HOLDFAST_TRY(add_filed(catalog, target, cursor, horizon, limit, places));
  const auto precedes = [&](const DuePlace& a, const DuePlace& b) {
    if (drain == Drain::priority && a.priority != b.priority) return a.priority < b.priority;
    return a.sequence < b.sequence;
  };
  if (!std::ranges::is_sorted(places, precedes)) std::ranges::sort(places, precedes);
  // Not std::ranges::unique, whose subrange clang 14 cannot read with this library.
  const auto same = [](const DuePlace& a, const DuePlace& b) { return a.sequence == b.sequence; };
  places.erase(std::unique(places.begin(), places.end(), same), places.end());
  if (places.size() > limit) places.resize(limit);
  return places;
}

// Only as many as there is room for, and one whatever its size.
void keep_within(std::size_t max_bytes, std::vector<DuePlace>& places) {
  std::size_t count = 0;
  for (std::uint64_t bytes = 0; count < places.size(); ++count) {
    bytes += places[count].size;
    if (count > 0 && bytes > max_bytes) break;
  }
  places.resize(count);
}

// How many, from the first on, one read of the journal can bring: neighbours in one segment, in its order.
std::size_t neighbours(std::span<const DuePlace> places) {
  const auto& first = places.front().spot;
  std::size_t count = 1;
  for (; first && count < places.size(); ++count) {
    const auto& before = places[count - 1].spot;
    const auto& spot = places[count].spot;
    if (!spot || spot->segment != first->segment || spot->offset < before->offset + before->size) break;
    if (spot->offset + spot->size - first->offset > kReadAtOnce) break;
  }
  return count;
}

// How many, from the first on, lie in one pack, in its order.
std::size_t neighbours_in_pack(std::span<const DuePlace> places) {
  const Sequence pack = places.front().packed.pack;
  std::size_t count = 1;
  while (pack != 0 && count < places.size() && !places[count].spot && places[count].packed.pack == pack &&
         places[count].offset() > places[count - 1].offset())
    ++count;
  return count;
}

// From the journal or from a pack; nothing for a record that has a file of its own.
Result<void> read_neighbours(Storage& storage, std::span<const DuePlace> places, Bytes& run) {
  const DuePlace& first = places.front();
  const auto size = static_cast<std::uint32_t>(places.back().offset() + places.back().size - first.offset());
  run.clear();
  if (first.spot) return storage.journal->read({first.spot->segment, first.spot->offset, size}, run);
  if (!first.packed.is_packed()) return {};
  return read_range(storage.fs, record_path(first.id, first.sequence), first.offset(), size, run);
}

void open_neighbours(Storage& storage, std::span<const DuePlace> places, std::span<DueFrame> frames, Buffers& buffers) {
  const Result<void> together = read_neighbours(storage, places, buffers.run);
  for (std::size_t i = 0; i < places.size(); ++i) {
    Result<void> read = together;
    ByteView frame;
    const std::size_t offset = places[i].offset() - places.front().offset();
    if (read && offset + places[i].size <= buffers.run.size()) {
      frame = ByteView(buffers.run).subspan(offset, static_cast<std::size_t>(places[i].size));
      frames[i].record.bytes = frame.size();
      auto opened = open_record(frame, storage.keyring, buffers.plain);
      const auto* whole = std::get_if<OpenedBody>(&opened);
      if (whole != nullptr && whole->header.sequence == places[i].sequence) {
        frames[i].set_opened(std::move(opened));
        continue;
      }
    }
    if (read ? !is_frame_of(frame, places[i].sequence, storage.keyring) : places[i].filed) {
      read = storage.files.read(places[i].id, places[i].sequence, buffers.file);
      frame = buffers.file;
    }
    if (!read && (read.error().kind == ErrorKind::unavailable || read.error().kind == ErrorKind::io))
      frames[i].read = read;
    if (!read) continue;
    frames[i].record.bytes = frame.size();
    const bool is_large_file = frame.size() > kReadAtOnce && frame.data() == buffers.file.data();
    frames[i].set_opened(is_large_file ? open_and_free_record(buffers.file, storage.keyring)
                                       : open_record(frame, storage.keyring, buffers.plain));
  }
}

// Small records that are read together decrypt faster than a helper can be woken and hand them back.
std::size_t records_per_helper(std::span<const DuePlace> places, bool reconciled) {
  const auto is_cheap = [&](const DuePlace& place) {
    if (place.packed.is_member()) return true;  // open_members() reads it
    return place.size <= kCheapFrameBytes && (place.spot || (reconciled && place.packed.is_packed()));
  };
  return std::ranges::all_of(places, is_cheap) ? std::max(places.size(), kReadTogether) : kReadTogether;
}

// Until names and rows have been compared, a row may have lost its name. Each record is then read by its own (R101).
void open_frames(Storage& storage, Crew& crew, std::span<const DuePlace> places, std::span<DueFrame> frames,
                 bool reconciled) {
  crew.share(places.size(), records_per_helper(places, reconciled), [&](std::size_t first, std::size_t last) {
    Buffers buffers;
    for (std::size_t count = 0; first < last; first += count) {
      const auto rest = places.subspan(first, last - first);
      count = !rest.front().spot && reconciled ? neighbours_in_pack(rest) : neighbours(rest);
      if (rest.front().packed.is_member()) continue;
      open_neighbours(storage, rest.first(count), frames.subspan(first, count), buffers);
    }
  });
}

// `members` are the positions of places in one chunk.
void open_chunk_members(Spool::Parts& parts, ChunkCache& cache, std::span<const DuePlace> places,
                        std::span<const std::size_t> members, std::span<DueFrame> frames) {
  Storage& storage = parts.storage;
  const DuePlace& first = places[members.front()];
  const auto chunk = load_chunk(storage, cache, first.sequence, first.packed);
  const SharedChunk* open = chunk ? std::get_if<SharedChunk>(&*chunk) : nullptr;
  const Reason fault = chunk && open == nullptr ? std::get<Reason>(*chunk) : Reason::damaged;
  // The quarantine must see the same damage.
  if (open == nullptr) storage.lookups.clear();
  for (const std::size_t i : members) {
    const DuePlace& place = places[i];
    DueFrame& frame = frames[i];
    frame.record.bytes = static_cast<std::size_t>(place.size);
    if (open != nullptr && (*open)->records->has_member(place.packed.member, place.sequence)) {
      frame.set_member(*(*open)->records, place.packed.member, storage.keyring.namer());
      continue;
    }
    frame.fault = fault;
    auto other = read_member_elsewhere(storage, parts.catalog, place.sequence, place.packed,
                                       chunk ? Result<BodyOrReason>(fault) : chunk.error());
    if (other) {
      frame.set_opened(*std::move(other));
    } else if (is_spool_failure(other.error().kind)) {
      frame.read = other.error();
    }
  }
}

// Each chunk is decoded once, however its members interleave with others.
void open_members(Spool::Parts& parts, ChunkCache& cache, std::span<const DuePlace> places,
                  std::span<DueFrame> frames) {
  std::vector<std::vector<std::size_t>> chunks;
  std::map<ChunkKey, std::size_t> numbers;
  for (std::size_t i = 0; i < places.size(); ++i) {
    if (!places[i].packed.is_member()) continue;
    const auto [number, is_new] = numbers.try_emplace(chunk_key(places[i].packed), chunks.size());
    if (is_new) chunks.emplace_back();
    chunks[number->second].push_back(i);
  }
  parts.crew.share(chunks.size(), kChunksTogether, [&](std::size_t first, std::size_t last) {
    for (; first < last; ++first) open_chunk_members(parts, cache, places, chunks[first], frames);
  });
}

// Only its route makes a record a copy (R278).
void restore_first_key(Catalog& catalog, RouteNumber route, DueRecord& record) {
  const auto copy = parse_copy_key(record.key);
  if (!copy || !is_copy_route(catalog.lock_state()->manifest, route)) return;
  record.refill = copy->refill;
  record.copied_priority = copy->priority;
  record.surely_unsent = false;
  record.id_source = record.id();  // of the stored key
  record.key.erase(0, record.key.size() - copy->key.size());
}

}  // namespace

Result<std::optional<Sequence>> Spool::oldest_due(TargetNumber target) {
  Parts& parts = *parts_;
  if (const auto error = parts.storage.life.over()) return *error;
  // A limit of one leaves the forwarder's cached rows in place.
  const auto places = due_places(parts.storage, parts.catalog, target, Drain::fifo, DueCursor{}, 1);
  if (!places) return parts.storage.life.fail(places.error());
  return places->empty() ? std::nullopt : std::optional(places->front().sequence);
}

std::optional<std::pair<Sequence, RecordId>> find_oldest_due(const Storage& storage, Catalog& catalog,
                                                             TargetNumber target) {
  if (storage.life.over()) return std::nullopt;
  const auto places = due_places(storage, catalog, target, Drain::fifo, DueCursor{}, 1);
  if (!places || places->empty()) return std::nullopt;
  return std::pair(places->front().sequence, places->front().id);
}

Sequence Spool::next_sequence() const {
  return parts_->storage.next_sequence();
}

Result<std::vector<DueRecord>> Spool::due(TargetNumber target, Drain drain, DueCursor& cursor, std::size_t max_records,
                                          std::size_t max_bytes) {
  Parts& parts = *parts_;
  if (const auto error = parts.storage.life.over()) return *error;
  const std::uint64_t generation = parts.catalog.lock_state()->custody.target(target).generation;
  if (cursor.generation < generation) cursor = DueCursor{{}, generation};
  auto places = due_places(parts.storage, parts.catalog, target, drain, cursor, max_records);
  if (!places) return parts.storage.life.fail(places.error());
  const std::size_t listed = places->size();
  keep_within(max_bytes, *places);
  std::vector<DueRecord> due(places->size());
  std::vector<DueFrame> frames(due.begin(), due.end());
  open_frames(parts.storage, parts.crew, *places, frames, parts.catalog.reconciled());
  ChunkCache& cache = parts.catalog.lock_state()->chunk_caches[target];
  open_members(parts, cache, *places, frames);
  if (places->size() == listed && listed < max_records) cache.clear();  // the end of the backlog
  std::size_t count = 0;
  for (std::size_t i = 0; i < places->size(); ++i) {
    const DuePlace& place = (*places)[i];
    const Result<void>& read = frames[i].read;
    if (!read && read.error().kind == ErrorKind::unavailable) {
      if (count == 0) return read.error();
      break;
    }
    if (!read) return parts.storage.life.fail(read.error());
    cursor.after[place.priority] = place.sequence;
    if (const std::optional<Reason> bad = frames[i].fault) {
      // One record that cannot be opened is never in the way of the others (I6): housekeeping looks at it again, and
      // sets it aside.
      const auto state = parts.catalog.lock_state();
      state->unwritten.reject({place.sequence, place.id, TargetNumber{}, *bad, {}}, target);
      state->unwritten.note_unreadable(place.sequence, target);
      continue;
    }
    DueRecord& record = due[count];
    if (count++ != i) record = std::move(due[i]);
    record.sequence = place.sequence;
    record.priority = place.priority;
    record.surely_unsent = place.surely_unsent;
    if (!record.from_other_device())
      record.former_site = parts.storage.run.sites.former_site_of(place.sequence, record.key);
    restore_first_key(parts.catalog, frames[i].route, record);
  }
  due.resize(count);
  const auto state = parts.catalog.lock_state();
  for (const DueRecord& record : due) {
    JournalRecord* known = state->custody.records().find(record.sequence);
    if (known != nullptr) known->handed_out |= bit_of(state->custody.route(known->route), target);
  }
  return due;
}

}  // namespace holdfast
