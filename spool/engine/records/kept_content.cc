#include "spool/engine/records/kept_content.h"

#include "spool/pack/pack_reader.h"

namespace holdfast {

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

}  // namespace holdfast
