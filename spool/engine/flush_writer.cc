#include "spool/engine/flush_writer.h"

namespace holdfast {

void FlushWriter::write_all(std::span<const PlannedPack> packs, Crew& crew) {
  constexpr std::size_t kFileTogether = 32;  // records that a helper of the crew takes at once
  // Links in one directory take turns in the kernel, so a second thread would only spin.
  for (const PlannedPack& pack : packs) {
    if (!stopped_ && !lacks_hard_links_) write_pack(pack);
  }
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

void FlushWriter::write_pack(const PlannedPack& plan) {
  std::vector<PackMember> members;
  std::vector<std::pair<std::size_t, std::uint32_t>> offsets;  // of each member's record
  Bytes pack, frame;
  pack.reserve(plan.bytes);
  for (const std::size_t record : plan.members) {
    if (!read_frame(record, frame)) continue;
    members.push_back({records_[record]->id, records_[record]->sequence});
    offsets.emplace_back(record, static_cast<std::uint32_t>(pack.size()));
    pack.insert(pack.end(), frame.begin(), frame.end());
  }
  if (stopped_ || members.size() < 2) return;
  const auto results = lot_.write_pack(members, pack);
  if (!results && results.error().kind == ErrorKind::invalid) {
    lacks_hard_links_ = true;
    return;
  }
  if (!results) return note(offsets.front().first, results.error());
  for (std::size_t i = 0; i < results->size(); ++i) {
    const auto [record, offset] = offsets[i];
    note(record, (*results)[i], {members.front().sequence, offset, static_cast<std::uint32_t>(pack.size())});
  }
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

void FlushWriter::note(std::size_t record, Result<void> result, PackPosition packed) {
  if (!result && !concerns_one_name(result.error().kind)) stopped_ = true;
  attempts_[record] = {Filing::tried, std::move(result), packed};
}

}  // namespace holdfast
