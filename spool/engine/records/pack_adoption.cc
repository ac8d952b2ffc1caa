#include <fmt/format.h>

#include <algorithm>

#include "spool/engine/records/pack_directory_work.h"
#include "spool/engine/records/record_reader.h"
#include "spool/pack/pack_reader.h"

namespace holdfast {
namespace {

class PackAdoption {
 public:
  PackAdoption(PackDirectoryWork& work, std::span<const RecordId> long_names, const Manifest& manifest,
               const RerouteStore& reroutes)
      : work_(work), long_names_(long_names), manifest_(manifest), reroutes_(reroutes) {}

  Result<void> run();

 private:
  enum class Outcome : std::uint8_t { done, postponed, left_alone };
  enum class Member : std::uint8_t { adopted, unnamed, elsewhere, conflict };
  struct Reading {
    IndexChange change;
    std::vector<std::uint64_t> adopted_names;
    std::uint64_t foreign_members = 0;  // intact, but for another key or release
    std::uint64_t unnamed_members = 0;  // that an earlier release may have removed
    bool has_readable_chunk = false, has_conflict = false;
  };

  Result<void> list_quarantined();
  bool has_lost_between(Sequence first, Sequence last) const {
    const auto lost = std::ranges::lower_bound(lost_, first);
    return lost != lost_.end() && *lost <= last;
  }
  Result<Outcome> adopt(const PackKey& pack, const GroupedNames::Pack& file, bool is_last_try);
  Result<Reading> read_members(const PackContent& content, std::span<const ChunkHeader> chunks, std::uint64_t bytes);
  Result<Member> judge(const ChunkMember& member, const PackPosition& position, IndexChange& change);
  Result<Member> judge_known(IndexedRecord row, const FrameHeader& header, const PackPosition& position,
                             IndexChange& change);
  Result<bool> has_lone_file(const FrameHeader& header);
  Result<void> record(const PackKey& pack, const GroupedNames::Pack& file, Reading reading);

  PackDirectoryWork& work_;
  Storage& storage_ = work_.storage;
  Catalog& catalog_ = work_.catalog;
  const std::span<const RecordId> long_names_;
  const Manifest& manifest_;
  const RerouteStore& reroutes_;
  std::map<Sequence, RecordId> quarantined_;
  std::set<std::uint64_t> identified_;  // the names of all readable members so far
  std::vector<Sequence> lost_;          // sorted
  std::set<std::uint64_t> known_;       // packs that are read only for their lost members
};

// Damaged packs go last, because an interrupted rewrite may have copied their members.
Result<void> PackAdoption::run() {
  auto lost = catalog_.lock_index()->lost_between(work_.first, work_.first + kDirectorySequences - 1);
  if (!lost) return lost.error();
  lost_ = *std::move(lost);
  std::vector<std::uint64_t> to_read;
  for (const auto& [id, file] : work_.groups.packs) {
    const auto known = catalog_.lock_index()->find_pack({work_.first, id});
    if (!known) return known.error();
    // Only after a start, so that a disk whose reads come and go does not lose and find a record for ever.
    if (const std::optional<IndexedPack>& row = *known;
        row && !catalog_.reconciled() && row->live < row->members && has_lost_between(row->first, row->last))
      known_.insert(id);
    if (!*known || known_.contains(id)) to_read.push_back(id);
  }
  if (to_read.empty()) return {};
  HOLDFAST_TRY(work_.changes.lot.settle(work_.first));  // a name is durable before it gets a row (R86)
  HOLDFAST_TRY(list_quarantined());
  const std::size_t first_tries = to_read.size();
  for (std::size_t i = 0; i < to_read.size(); ++i) {
    const std::uint64_t id = to_read[i];
    GroupedNames::Pack& file = work_.groups.packs.at(id);
    const auto outcome = adopt({work_.first, id}, file, i >= first_tries);
    if (!outcome && outcome.error().kind != ErrorKind::out_of_reach) return outcome.error();
    if (!outcome) work_.groups.has_unreadable_name = true;
    if (outcome && *outcome == Outcome::postponed) to_read.push_back(id);
    file.is_left_alone = !outcome || *outcome == Outcome::left_alone;
  }
  return {};
}

Result<void> PackAdoption::list_quarantined() {
  return catalog_.each_listed(&Index::list_quarantine, std::max<Sequence>(work_.first, 1) - 1,
                              work_.first + kDirectorySequences,
                              [&](const QuarantinedRecord& row) { quarantined_.emplace(row.sequence, row.id); });
}

Result<PackAdoption::Outcome> PackAdoption::adopt(const PackKey& pack, const GroupedNames::Pack& file,
                                                  bool is_last_try) {
  const std::string name = file.has_own_name ? pack_name(pack.id) : short_name(file.names.front());
  const auto opened = storage_.packs.open_durable(work_.directory.path(name));
  if (!opened) return opened.error();
  const auto size = (*opened)->size();
  if (!size) return size.error();
  const auto read = read_pack_content(**opened, storage_.keyring.namer(), pack.id);
  if (!read) return read.error();
  const std::optional<PackContent>& content = *read;
  if (!is_last_try && (!content || content->lost.any())) return Outcome::postponed;

  Result<Reading> reading = Reading();
  if (content) {
    const std::vector<ChunkHeader> chunks = find_chunks(*content);
    const auto belongs = [&](const ChunkHeader& chunk) {
      return first_in_directory(chunk.first_sequence) == pack.directory;
    };
    if (!std::ranges::all_of(chunks, belongs)) return Outcome::left_alone;  // a copy from another directory (R49)
    reading = read_members(*content, chunks, *size);
  }
  if (!reading) return reading.error();
  if (reading->has_conflict) return Outcome::left_alone;
  if (reading->foreign_members > 0 && !reading->has_readable_chunk) {  // (R220)
    work_.changes.inventory.note_unreadable(reading->foreign_members);
    storage_.repairs.report(
        fmt::format("the records in {} are not queued; they need the latest manifest and the release that wrote them",
                    pack_path(pack)));
    return Outcome::left_alone;
  }
  const bool is_repaired = content && content->damaged_blocks > 0 && content->lost.none();
  const bool has_rows = !reading->change.filed.empty();
  HOLDFAST_TRY(record(pack, file, *std::move(reading)));
  if (is_repaired && has_rows) storage_.repairs.note_repaired(pack);
  return Outcome::done;
}

Result<PackAdoption::Reading> PackAdoption::read_members(const PackContent& content,
                                                         std::span<const ChunkHeader> chunks, std::uint64_t bytes) {
  const Namer& namer = storage_.keyring.namer();
  PackPosition position{.pack_bytes = static_cast<std::uint32_t>(bytes), .pack_id = content.id};
  for (const ChunkHeader& chunk : chunks)
    position.pack_members = static_cast<std::uint16_t>(position.pack_members + chunk.count);
  Reading reading;
  for (const ChunkHeader& header : chunks) {
    const ChunkRead read = open_chunk(content, header.offset, storage_.keyring);
    if (read.chunk) reading.has_readable_chunk = true;
    if (!read.chunk && read.failure != Reason::damaged) reading.foreign_members += header.count;
    position.offset = header.offset;
    for (std::size_t i = 0; read.chunk && i < read.chunk->size(); ++i) {
      position.member = static_cast<std::uint16_t>(i);
      const ChunkMember member = read.chunk->member(i, namer, MemberDigests::id_and_content);
      const std::uint64_t name = storage_.packs.name_value(member.header.id);
      identified_.insert(name);
      work_.changes.inventory.note_found(member.header.sequence);
      const auto judged = judge(member, position, reading.change);
      if (!judged) return judged.error();
      if (*judged == Member::adopted) reading.adopted_names.push_back(name);
      if (*judged == Member::unnamed) ++reading.unnamed_members;
      if (*judged != Member::conflict) continue;
      reading.has_conflict = true;
      storage_.repairs.report(
          fmt::format("record {} has the sequence ({}) of another record; its file is checked again at the next start",
                      member.header.id.short_hex(), member.header.sequence));
    }
  }
  return reading;
}

Result<PackAdoption::Member> PackAdoption::judge(const ChunkMember& member, const PackPosition& position,
                                                 IndexChange& change) {
  const FrameHeader& header = member.header;
  const bool was_lost = has_lost_between(header.sequence, header.sequence);  // (R256)
  if (!was_lost && known_.contains(position.pack_id)) return Member::elsewhere;
  auto found = catalog_.lock_index()->find(header.sequence);
  if (!found) return found.error();
  if (std::optional<IndexedRecord>& row = *found) return judge_known(std::move(*row), header, position, change);
  if (const auto state = catalog_.lock_state(); const auto* record = state->custody.records().find(header.sequence))
    return record->id == header.id && !was_lost ? Member::elsewhere : Member::conflict;  // an interrupted flush (R52)
  const auto is_removed = was_lost ? false : catalog_.lock_index()->is_tombstone(header.sequence);  // (R44)
  if (!is_removed) return is_removed.error();
  const auto is_lone = has_lone_file(header);
  if (!is_lone) return is_lone.error();
  const auto quarantined = quarantined_.find(header.sequence);
  if (*is_removed || *is_lone || (quarantined != quarantined_.end() && quarantined->second == header.id))
    return Member::elsewhere;
  if (work_.changes.inventory.needs_names() &&
      !std::ranges::binary_search(work_.groups.packs.at(position.pack_id).names, storage_.packs.name_value(header.id)))
    return Member::unnamed;  // (R254)

  const RouteNumber route = current_route(manifest_, reroutes_.all(), header.sequence, RouteNumber{header.route});
  IndexedRecord& row = change.filed.emplace_back(row_of(header, all_targets(route_of(manifest_, route))));
  row.route = route;  // (R130)
  row.id = {};
  row.packed = position;
  ++change.add.taken;
  LedgerEntry identity{header.id, {}, false, header.content, header.sequence};
  storage_.places.note(member.body, identity);
  change.remember.push_back(identity);
  return Member::adopted;
}

// After a manifest was restored from a backup, two records can have one sequence. Otherwise this is the copy of an
// interrupted rewrite, which is needed only if the original is unreadable (R206).
Result<PackAdoption::Member> PackAdoption::judge_known(IndexedRecord row, const FrameHeader& header,
                                                       const PackPosition& position, IndexChange& change) {
  if (!row.packed.is_member()) return row.id == header.id ? Member::elsewhere : Member::conflict;
  const auto chunk = load_chunk(storage_, storage_.lookups, row.sequence, row.packed);
  if (!chunk && is_spool_failure(chunk.error().kind)) return chunk.error();
  const BodyOrReason other = chunk ? member_of(storage_, *chunk, row.sequence, row.packed) : Reason::damaged;
  if (const OpenedBody* body = std::get_if<OpenedBody>(&other))
    return body->header.id == header.id ? Member::elsewhere : Member::conflict;
  if (row.accepted_wall_ns != header.accepted_wall_ns || row.size != kFrameHeaderSize + header.body_size)
    return Member::conflict;
  row.packed = position;
  change.filed.push_back(std::move(row));
  return Member::adopted;
}

// Its short name was taken when the pack was written (R201).
Result<bool> PackAdoption::has_lone_file(const FrameHeader& header) {
  if (!std::ranges::binary_search(long_names_, header.id)) return false;
  Bytes frame;
  const auto read = storage_.files.read(header.id, header.sequence, frame);
  if (!read && !is_no_record(read.error().kind)) return read.error();
  return read.ok();
}

// Each name that belongs to no readable record stands for a lost one. A pack without its own name was being truncated.
Result<void> PackAdoption::record(const PackKey& pack, const GroupedNames::Pack& file, Reading reading) {
  IndexChange& change = reading.change;
  const auto is_lost = [&](std::uint64_t name) {
    return file.has_own_name && !identified_.contains(name) && !work_.unflushed_names.contains(name);
  };
  auto lost = static_cast<std::uint64_t>(std::ranges::count_if(file.names, is_lost));
  if (known_.contains(pack.id)) lost = 0;  // its rows count them
  const bool must_keep = lost > 0 || reading.unnamed_members > 0;
  if (!must_keep && change.filed.empty()) return {};
  const auto kept = must_keep ? keep_in_quarantine(storage_, pack) : std::string();
  if (!kept) return kept.error();
  change.found = true;
  change.add.taken += lost;
  change.add.lost = lost;
  // Without any names in the index, those that are linked later do not count as restored.
  std::ranges::sort(reading.adopted_names);
  change.pack_names.emplace_back(pack,
                                 reading.adopted_names == file.names ? summarise_names(file.names) : ShortNames());
  // A row that has moved lets its former pack go.
  const bool is_final = lost > 0 || change.add.taken < change.filed.size();
  const Durability durability = is_final ? Durability::durable : Durability::lazy;
  auto applied =
      catalog_.where_room_may_be(RoomFor::what_has_files, [&] { return catalog_.apply(change, durability); });
  if (!applied && applied.error().kind == ErrorKind::full && must_keep) HOLDFAST_TRY(undone(storage_.fs.remove(*kept)));
  if (!applied) return applied.error();
  catalog_.lock_state()->custody.send_all_back();
  const auto found = std::ranges::count_if(
      change.filed, [&](const IndexedRecord& row) { return has_lost_between(row.sequence, row.sequence); });
  if (found > 0)
    storage_.life.notice(fmt::format("{} lost records were found in {}, and are queued again", found, pack_path(pack)));
  if (reading.unnamed_members > 0)
    storage_.life.notice(
        fmt::format("{} records in {} have no name, and are not sent; an earlier release has delivered or discarded "
                    "them, unless their directory is damaged too",
                    reading.unnamed_members, *kept));
  if (lost == 0) return {};
  work_.changes.inventory.note_unreadable(lost);
  storage_.repairs.note_beyond_repair(pack);
  storage_.life.notice(damaged_pack_text(lost, *kept));
  return {};
}

}  // namespace

Result<void> adopt_packs(PackDirectoryWork& work, std::span<const RecordId> long_names, const Manifest& manifest,
                         const RerouteStore& reroutes) {
  return PackAdoption(work, long_names, manifest, reroutes).run();
}

// A link, because blocks that the disk cannot read today cannot be copied (R65).
Result<std::string> keep_in_quarantine(Storage& storage, const PackKey& pack) {
  auto directory = storage.packs.directory(pack.directory);
  if (!directory) return directory.error();
  HOLDFAST_TRY(directory->remove(kTemporaryLink));
  auto linked = directory->link(pack_name(pack.id), kTemporaryLink);
  if (!linked && linked.error().kind == ErrorKind::not_found) {
    const auto names = directory->names_of(pack.id);
    if (!names) return names.error();
    if (!names->empty()) linked = directory->link(names->front(), kTemporaryLink);
  }
  if (!linked) return linked.error();
  return storage.files.move_damaged(directory->path(kTemporaryLink));
}

std::string damaged_pack_text(std::uint64_t lost, const std::string& kept_as) {
  return fmt::format("LOST: {} records were in a pack that is damaged beyond repair; it is kept as {}; check the disk",
                     lost, kept_as);
}

}  // namespace holdfast
