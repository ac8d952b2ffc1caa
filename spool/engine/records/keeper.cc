// How records get into the store. keeper_limits.cc decides when they leave it.
#include "spool/engine/records/keeper.h"

#include <algorithm>

#include "spool/engine/records/site_tags.h"
#include "spool/pack/pack_builder.h"
#include "spool/pack/pack_reader.h"

namespace holdfast {

void RemovedMembers::note(Sequence sequence, bool is_delivered) {
  constexpr std::size_t kMostDirectories = 512;  // 2 MiB; beyond that, the index answers
  Bits& bits = directories_[first_in_directory(sequence)];
  bits.removed.set(sequence % kDirectorySequences);
  if (is_delivered) bits.delivered.set(sequence % kDirectorySequences);
  if (directories_.size() > kMostDirectories) directories_.erase(directories_.begin());
}

Result<RemovedMembers::Delivered> RemovedMembers::was_delivered(Sequence sequence) {
  const auto noted = directories_.find(first_in_directory(sequence));
  if (noted != directories_.end() && noted->second.removed.test(sequence % kDirectorySequences))
    return noted->second.delivered.test(sequence % kDirectorySequences) ? Delivered::yes : Delivered::no;
  const auto index = catalog_.lock_index();
  const auto row = index->find(sequence);
  if (!row) return row.error();
  if (*row) return Delivered::no;
  const auto fate = index->fate_of(sequence);
  if (!fate) return fate.error();
  if (*fate == RecordFate::delivered) return Delivered::yes;
  // Above that sequence, `unknown` means that the record was requeued.
  const bool is_forgotten = *fate == RecordFate::unknown && sequence <= index->fates_unknown_until();
  const bool went_on = *fate == RecordFate::discarded && find_discard(sequence, std::nullopt);
  return is_forgotten || went_on ? Delivered::unknown : Delivered::no;
}

std::optional<Sequence> RemovedMembers::find_discard(Sequence sequence, std::optional<TargetNumber> target) const {
  const auto& all = reroutes_.all();
  const auto found = std::ranges::find_if(all, [&](const auto& entry) {
    return entry.to == TargetNumber{} && entry.from == target.value_or(entry.from) && sequence >= entry.first &&
           sequence <= entry.last;
  });
  return found == all.end() ? std::nullopt : std::optional(found->first);
}

RecordStamp stamp_of(const OpenedBody& opened) {
  const FrameHeader& header = opened.header;
  RecordStamp stamp{
      {header.sequence, header.accepted_wall_ns, header.clock_trusted}, header.boot, header.accepted_mono_ns};
  if (const auto& provenance = opened.body.envelope.provenance) {
    stamp.site = provenance->site;
    stamp.at_site = provenance->accepted;
  }
  return stamp;
}

std::optional<Nanoseconds> trusted_local_time(const Storage& storage, const RecordStamp& stamp) {
  WallTime accepted{Nanoseconds(stamp.local.wall_ns), stamp.local.clock_trusted};
  if (accepted.trusted) return accepted.since_1970;
  const RunTime at{stamp.boot, Nanoseconds(static_cast<std::int64_t>(stamp.mono_ns))};
  const auto time = storage.times ? storage.times->true_time(at) : std::nullopt;
  if (!time) return std::nullopt;
  Envelope none;
  correct_times(*time, accepted, none);
  return accepted.since_1970;
}

std::optional<Nanoseconds> trusted_first_time(const Storage& storage, const RecordStamp& stamp) {
  if (stamp.site.empty()) return trusted_local_time(storage, stamp);
  return stamp.at_site.clock_trusted ? std::optional(Nanoseconds(stamp.at_site.wall_ns)) : std::nullopt;
}

Result<bool> walk_pack(const Storage& storage, const PackContent& content, const SequenceRange& range,
                       const PackVisitor& visit) {
  bool is_whole = content.lost.none();
  const std::vector<ChunkHeader> headers = find_chunks(content);
  for (std::size_t i = 0; i < headers.size() && headers[i].first_sequence <= range.last; ++i) {
    if (i + 1 < headers.size() && headers[i + 1].first_sequence <= range.first) continue;
    const auto chunk = open_chunk(content, headers[i].offset, storage.keyring).chunk;
    is_whole = is_whole && chunk != nullptr;
    for (std::size_t member = 0; chunk && member < chunk->size(); ++member) {
      if (range.contains(chunk->sequence(member))) HOLDFAST_TRY(visit(*chunk, member));
    }
  }
  return is_whole;
}

OpenedBody open_member(const Storage& storage, const DecodedChunk& chunk, std::size_t member) {
  ChunkMember opened = chunk.member(member, storage.keyring.namer(), MemberDigests::none);
  return {opened.header, std::move(opened.body)};
}

Result<std::optional<OpenedBody>> if_readable(Result<BodyOrReason> read) {
  if (!read && is_spool_failure(read.error().kind)) return read.error();
  OpenedBody* opened = read ? std::get_if<OpenedBody>(&*read) : nullptr;
  return opened == nullptr ? std::nullopt : std::optional(std::move(*opened));
}

Result<std::optional<PackContent>> if_readable(Result<std::optional<PackContent>> read) {
  if (!read && !is_spool_failure(read.error().kind)) return std::optional<PackContent>();
  return read;
}

// Packs records, which come in order of sequence within each priority. Each thread has its own.
class Keeper::Writer {
 public:
  explicit Writer(Keeper& keeper) : keeper_(keeper) {}

  Result<void> add(OpenedBody record) {
    auto& [header, body] = record;
    if (is_copy_route(keeper_.manifest_, RouteNumber{header.route}) || is_hub_message(body)) return {};
    const auto accepted = trusted_first_time(storage_, stamp_of(record));
    if (sealed_frame_size(encoded_size(body.key, body.envelope)) > kLargestPackedFrame) {
      Bytes plain, frame;
      encode_body(body.key, body.envelope, plain);
      storage_.sealer.seal(header, plain, frame);
      KeptSpan span;
      span.add(header.sequence, accepted);
      return keeper_.write(span, frame, false);
    }
    OpenPack& pack = packs_.try_emplace(header.priority, storage_, header.route).first->second;
    if (header.sequence <= pack.span.last) HOLDFAST_TRY(close(pack));
    header.route = pack.route;  // a refill uses the present routes, so all can share a pack
    pack.builder.add(header, body);
    pack.span.add(header.sequence, accepted);
    return pack.builder.full() ? close(pack) : Result<void>();
  }

  Result<void> finish() {
    for (auto& [priority, pack] : packs_) HOLDFAST_TRY(close(pack));
    return {};
  }

 private:
  struct OpenPack {
    OpenPack(const Storage& storage, std::uint32_t first_route)
        : builder(storage.keyring, storage.options.pack), route(first_route) {}

    PackBuilder builder;
    std::uint32_t route;
    KeptSpan span;
  };

  Result<void> close(OpenPack& pack) {
    if (pack.builder.records() == 0) return {};
    const BuiltPack built = pack.builder.finish();
    storage_.sealer.count_encrypted(built.bytes.size());
    return keeper_.write(std::exchange(pack.span, {}), built.bytes, true);
  }

  Keeper& keeper_;
  Storage& storage_ = keeper_.storage_;
  std::map<Priority, OpenPack> packs_;
};

Keeper::Keeper(Storage& storage, Catalog& catalog, const Manifest& manifest, const RerouteStore& reroutes)
    : store(storage.fs, storage.keyring.namer(), storage.run.whole_sync, [this] { return present(); }),
      removed(catalog, reroutes),
      storage_(storage),
      catalog_(catalog),
      manifest_(manifest) {}

KeptFile Keeper::describe(const KeptSpan& span, std::uint64_t size, bool is_pack) const {
  return {0, span, allocated(size), catalog_.running_time(), true_now().value_or(Nanoseconds(0)), is_pack};
}

Result<void> Keeper::write(const KeptSpan& span, ByteView content, bool is_pack) {
  const std::lock_guard lock(writing_);
  if (const auto error = storage_.life.over()) return *error;  // another thread's sync may have failed (I4)
  const KeptFile file = describe(span, content.size(), is_pack);
  if (file.bytes > writable_bytes_) {
    store.note_missing(file);  // (R274)
    return {};
  }
  writable_bytes_ -= file.bytes;
  return storage_.life.checked(store.write(file, content));
}

Result<void> Keeper::link(const KeptFile& file, const std::string& name) {
  auto directory = storage_.packs.directory(first_in_directory(file.span.first));
  if (directory) return store.link(file, *directory, name);
  if (is_spool_failure(directory.error().kind)) return directory.error();
  store.note_missing(file);
  return {};
}

Result<void> Keeper::keep_record(OpenedBody record) {
  if (!keeps()) return {};
  Writer writer(*this);
  HOLDFAST_TRY(writer.add(std::move(record)));
  HOLDFAST_TRY(writer.finish());
  return refresh();
}

Result<void> Keeper::keep_journal_records(std::span<const JournalRecord* const> records) {
  constexpr std::uint32_t kLargestRead = 64U << 10;  // neighbours are read together
  Writer writer(*this);
  Bytes frames, plain;
  for (std::size_t first = 0, end = 0; first < records.size(); first = end) {
    FrameSpot spot = records[first]->spot;
    for (end = first + 1; end < records.size() && spot.size < kLargestRead; ++end) {
      const FrameSpot next = records[end]->spot;
      if (next.segment != spot.segment || next.offset != spot.offset + spot.size) break;
      spot.size += next.size;
    }
    const auto read = storage_.journal->read(spot, frames);
    if (!read && is_spool_failure(read.error().kind)) return read.error();
    for (const JournalRecord* record : records.subspan(first, end - first)) {
      const ByteView frame = ByteView(frames).subspan(record->spot.offset - spot.offset, record->spot.size);
      auto opened = open_record(frame, storage_.keyring, plain);
      if (OpenedBody* whole = std::get_if<OpenedBody>(&opened); whole && whole->header.sequence == record->sequence) {
        HOLDFAST_TRY(writer.add(std::move(*whole)));
      } else {
        const std::lock_guard lock(writing_);
        store.note_missing();
      }
    }
  }
  return writer.finish();
}

Result<void> Keeper::keep_segments(std::size_t count, Crew& crew) {
  if (!keeps()) return {};
  std::array<std::vector<const JournalRecord*>, kPriorities> delivered;
  Sequence last = journal_kept_through_;
  for (std::size_t i = 0; i < count; ++i) {
    const auto state = catalog_.lock_state();
    for (const JournalRecord& record : state->custody.records().segments().at(i).records) {
      if (record.place != Place::journal || record.sequence <= last || is_copy_route(manifest_, record.route)) continue;
      delivered.at(record.priority).push_back(&record);
      last = record.sequence;
    }
  }
  std::vector<std::span<const JournalRecord* const>> slices;
  for (const auto& records : delivered) {
    for (std::size_t at = 0; at < records.size(); at += kMaxPackRecords)
      slices.push_back(std::span(records).subspan(at, std::min(kMaxPackRecords, records.size() - at)));
  }
  std::vector<Result<void>> results(slices.size());
  crew.share(slices.size(), 1, [&](std::size_t first, std::size_t end) {
    for (; first < end; ++first) results[first] = keep_journal_records(slices[first]);
  });
  for (const Result<void>& result : results) {
    if (!result) return storage_.life.over().value_or(result.error());
  }
  journal_kept_through_ = last;
  return refresh();
}

// Records of one block share a pack, and larger ones are linked.
Result<void> Keeper::keep_file(const LeavingFile& file, Writer& writer) {
  const bool is_linked = !file.packed.is_packed() && file.bytes > allocated(1);
  const auto read = [&]() -> Result<BodyOrReason> {
    // Without a provenance, the header has the time.
    if (!is_linked || manifest_.has_provenance)
      return read_queued_record(storage_, catalog_, file.id, file.sequence, true);
    const auto header = storage_.files.peek(file.id, file.sequence);
    if (!header) return header.error();
    return BodyOrReason(OpenedBody{*header, {}});
  };
  auto opened = if_readable(read());
  if (!opened) return opened.error();
  std::optional<OpenedBody>& record = *opened;
  if (!record || record->header.sequence != file.sequence) {
    store.note_missing();
    return {};
  }
  if (!is_linked) return writer.add(*std::move(record));
  if (is_copy_route(manifest_, RouteNumber{record->header.route})) return {};
  KeptSpan span;
  span.add(file.sequence, trusted_first_time(storage_, stamp_of(*record)));
  return link(describe(span, file.bytes, false), record_name(file.id));
}

Result<void> Keeper::keep_files(std::span<const LeavingFile> delivered) {
  if (!keeps()) return {};
  Writer writer(*this);
  std::vector<Sequence> added;
  for (const LeavingFile& file : delivered) {
    if (file.packed.is_member()) {
      removed.note(file.sequence, true);
    } else if (!kept_files_.contains(file.sequence)) {
      HOLDFAST_TRY(keep_file(file, writer));
      added.push_back(file.sequence);
    }
  }
  HOLDFAST_TRY(writer.finish());
  if (kept_files_.size() + added.size() > 2 * kSettlementBatch) kept_files_.clear();
  kept_files_.insert(added.begin(), added.end());
  return refresh();
}

// A pack is linked if it is intact and wholly delivered. Otherwise its delivered members get a new one (R275).
Result<void> Keeper::keep_pack(const IndexedPack& pack) {
  using Delivered = RemovedMembers::Delivered;
  const auto read = if_readable(storage_.packs.read(pack.key));
  if (!read) return read.error();
  const std::optional<PackContent>& content = *read;
  if (!content) {
    if (!may_be_gone(pack)) store.note_missing();
    return {};
  }
  KeptSpan span, doubtful;
  std::vector<Sequence> delivered;
  std::size_t members = 0;
  const auto is_whole = walk_pack(storage_, *content, {}, [&](const DecodedChunk& chunk, std::size_t member) {
    ++members;
    if (is_copy_route(manifest_, RouteNumber{chunk.header().route})) return Result<void>();
    const Sequence sequence = chunk.sequence(member);
    const auto fate = removed.was_delivered(sequence);
    if (!fate) return Result<void>(fate.error());
    if (*fate == Delivered::no) return Result<void>();
    if (*fate == Delivered::yes) delivered.push_back(sequence);
    (*fate == Delivered::yes ? span : doubtful).add(sequence, trusted_first_time(storage_, chunk.stamp(member)));
    return Result<void>();
  });
  if (!is_whole) return is_whole.error();
  if (!*is_whole) store.note_missing();
  if (doubtful.records > 0) store.note_missing(describe(doubtful, 0, true));
  if (delivered.empty()) return {};
  if (*is_whole && content->damaged_blocks == 0 && delivered.size() == members) {
    const auto own_name = storage_.fs.inspect(pack_path(pack.key));
    if (own_name) return link(describe(span, own_name->size, true), pack_name(pack.key.id));
  }
  Writer writer(*this);
  HOLDFAST_TRY(walk_pack(storage_, *content, {}, [&](const DecodedChunk& chunk, std::size_t member) {
    const bool is_delivered = std::ranges::binary_search(delivered, chunk.sequence(member));
    return is_delivered ? writer.add(open_member(storage_, chunk, member)) : Result<void>();
  }));
  return writer.finish();
}

Result<void> Keeper::keep_emptied_packs(Sequence directory) {
  if (!keeps()) return {};
  auto packs = catalog_.lock_index()->packs_in(directory);
  if (!packs) return packs.error();
  std::ranges::sort(*packs, {}, &IndexedPack::first);
  for (const IndexedPack& pack : *packs) {
    if (pack.live > 0 || pack.members == 0 || has_kept(pack.key)) continue;
    HOLDFAST_TRY(keep_pack(pack));
    kept_packs_.insert(pack.key);
  }
  const auto emptied = std::ranges::count(*packs, 0U, &IndexedPack::live);
  if (emptied > 0 && store.state().freed_directory != directory) store.change().freed_directory = directory;
  if (emptied == std::ssize(*packs)) removed.forget(directory);
  return refresh();
}

Result<void> Keeper::note_dropped(Result<BodyOrReason> read, std::span<const TargetNumber> confirmed) {
  const auto opened = if_readable(std::move(read));
  if (!opened) return opened.error();
  const std::optional<OpenedBody>& record = *opened;
  if (record && (is_hub_message(record->body) || is_copy_route(manifest_, RouteNumber{record->header.route})))
    return {};
  KeptSpan span;
  if (record) span.add(record->header.sequence, trusted_first_time(storage_, stamp_of(*record)));
  store.change().dropped.raise(record ? store.horizon_of(describe(span, 0, true)) : present());
  for (const TargetNumber target : confirmed) store.change().dropped_targets |= kept_target_bit(target);
  return {};
}

void Keeper::note_removed(std::span<const LeavingFile> members) {
  if (!keeps()) return;
  for (const LeavingFile& member : members) removed.note(member.sequence, false);
}

void Keeper::note_removed(std::span<const PackKey> packs) {
  for (const PackKey& pack : packs) kept_packs_.erase(pack);
}

}  // namespace holdfast
