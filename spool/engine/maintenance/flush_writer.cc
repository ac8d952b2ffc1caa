#include "spool/engine/maintenance/flush_writer.h"

#include <algorithm>
#include <set>

namespace holdfast {
namespace {

// Smaller records take less time to compress than to link, so they are compressed even while a commit waits.
constexpr std::size_t kSlowToCompressBytes = 4096;

}  // namespace

void FlushWriter::write_all(std::span<const PlannedPack> packs, Crew& crew) {
  constexpr std::size_t kFileTogether = 32;  // records that a helper of the crew takes at once
  crew.share(packs.size(), 1, [&](std::size_t first, std::size_t last) {
    for (; first < last; ++first) write_packs(packs[first]);
  });
  std::vector<std::size_t> alone;
  for (std::size_t record = 0; record < records_.size(); ++record) {
    if (attempts_[record].filing == Filing::not_tried) alone.push_back(record);
  }
  crew.share(alone.size(), kFileTogether, [&](std::size_t first, std::size_t last) {
    for (; first < last && !stopped_; ++first) write_alone(alone[first]);
  });
}

void FlushWriter::write_alone(std::size_t record) {
  const JournalRecord& known = *records_[record];
  Bytes frame;
  if (!read_frame(record, frame)) return;
  if (known.place == Place::filed) {
    // Its row shows that the pack was synced. Writing it again could tear a neighbour (R97).
    const auto intact = storage_.files.is_intact_in_pack(known.id, known.sequence, frame);
    if (!intact) return note(record, intact.error());
    if (*intact) return note(record, {});
  }
  note(record, lot_.write(known.id, known.sequence, frame));
}

// A record that is left out stays `not_tried`, and becomes a lone record.
void FlushWriter::write_packs(const PlannedPack& plan) {
  PackBuilder builder(storage_.keyring);
  const bool is_slow = plan.bytes / plan.members.size() > kSlowToCompressBytes;
  std::vector<Member> members;
  std::set<std::uint64_t> names;
  Bytes frame, plain;
  for (const std::size_t record : plan.members) {
    if (stopped_ || lacks_hard_links_) return;
    const JournalRecord& known = *records_[record];
    if (auto read = storage_.journal->read(known.spot, frame); !read) return note(record, read);
    const auto opened = open_record(frame, storage_.keyring, plain);
    const OpenedBody* whole = std::get_if<OpenedBody>(&opened);
    if (whole == nullptr || whole->header.sequence != known.sequence) continue;
    if (!names.insert(storage_.packs.name_value(known.id)).second) continue;  // (R201)
    builder.set_compress(!is_slow || !storage_.commit_waits);
    members.push_back({record, builder.add(whole->header, whole->body)});
    if (!builder.full()) continue;
    write_pack(builder.finish(), members);
    members.clear();
  }
  if (members.size() > 1) write_pack(builder.finish(), members);
}

// The pack's own name comes first (R200).
void FlushWriter::write_pack(const BuiltPack& built, std::span<const Member> members) {
  storage_.sealer.count_encrypted(built.bytes.size());
  const PackKey pack{first_in_directory(records_[members.front().record]->sequence), built.id};
  Result<void> done = lot_.write_pack(pack, built.bytes);
  const auto is_named = [&](const Member& member) { return attempts_[member.record].filing == Filing::tried; };
  if (done) {
    done = link_members(built, members);
    if (std::ranges::none_of(members, is_named) && (done || done.error().kind != ErrorKind::io)) {
      if (auto removed = undone(storage_.fs.remove(pack_path(pack))); !removed) done = std::move(removed);
    }
  }
  if (!done && !concerns_one_name(done.error().kind)) note(members.back().record, done);
}

Result<void> FlushWriter::link_members(const BuiltPack& built, std::span<const Member> members) {
  const auto directory = storage_.files.open_directory(records_[members.front().record]->sequence);
  if (!directory) return directory.error();
  const std::string own_name = pack_name(built.id);
  const std::lock_guard lock(linking_);
  for (const auto& [record, place] : members) {
    auto linked = (*directory)->link(own_name, storage_.packs.name(records_[record]->id));
    if (!linked && concerns_one_name(linked.error().kind)) continue;  // the name stays with its owner (R201)
    if (!linked && linked.error().kind == ErrorKind::invalid) {
      // After the first link, it only means that this file can have no more.
      if (record == members.front().record) lacks_hard_links_ = true;
      return {};
    }
    if (!linked) return linked;
    note(record, {},
         {.offset = place.chunk_offset,
          .pack_bytes = static_cast<std::uint32_t>(built.bytes.size()),
          .pack_id = built.id,
          .member = static_cast<std::uint16_t>(place.member),
          .pack_members = static_cast<std::uint16_t>(members.size())});
  }
  return {};
}

// From the journal, or from the record's file if the journal's copy is corrupt. False: the attempt says why not.
bool FlushWriter::read_frame(std::size_t record, Bytes& frame) {
  const JournalRecord& known = *records_[record];
  Result<void> read = storage_.journal->read(known.spot, frame);
  if (read && is_frame_of(frame, known.sequence, storage_.keyring)) return true;
  if (read) {
    read = storage_.files.read(known.id, known.sequence, frame);
    if (read) return true;
    if (read.error().kind != ErrorKind::io && read.error().kind != ErrorKind::unavailable) {
      attempts_[record] = {Filing::damaged};
      return false;
    }
  }
  note(record, read);
  return false;
}

void FlushWriter::note(std::size_t record, const Result<void>& result, PackPosition packed) {
  if (!result && !concerns_one_name(result.error().kind)) stopped_ = true;
  attempts_[record] = {Filing::tried, result ? nullptr : std::make_unique<Error>(result.error()), packed};
}

}  // namespace holdfast
