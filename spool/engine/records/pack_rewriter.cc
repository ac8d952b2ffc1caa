#include "spool/engine/records/pack_rewriter.h"

#include <fmt/format.h>

#include <algorithm>
#include <utility>

#include "spool/engine/records/pack_directory_work.h"
#include "spool/engine/records/settle.h"
#include "spool/fs/reserve.h"
#include "spool/pack/pack_reader.h"

namespace holdfast {
namespace {

// How long the ciphertext of a removed record may outlast the last settlement in its pack.
constexpr Nanoseconds kRewriteAfter = std::chrono::hours(24);
// A search may read the row of every pack.
constexpr Nanoseconds kPackSearchPause = std::chrono::minutes(1), kUrgentPackSearchPause = std::chrono::seconds(1);
constexpr std::size_t kPacksPerSearch = 256;

}  // namespace

Result<bool> PackRewriter::repair_step() {
  const std::optional<PackKey> pack = storage_.repairs.take_rewrite();
  if (!pack) return false;
  const auto rewritten = rewrite(*pack);
  if (!rewritten) storage_.repairs.request_rewrite(*pack);
  HOLDFAST_TRY(unless_full(rewritten));
  return rewritten.ok();
}

Result<bool> PackRewriter::compact_step() {
  if (!catalog_.reconciled()) return false;
  if (to_compact_.empty()) {
    if (catalog_.lock_index()->pack_totals().partly_removed == 0) return false;
    const bool urgent = catalog_.lock_state()->gauge.lacks_bytes();
    const Nanoseconds now = catalog_.running_time();
    if (searched_at_ && now - *searched_at_ < (urgent ? kUrgentPackSearchPause : kPackSearchPause)) return false;
    searched_at_ = now;
    auto found =
        catalog_.lock_index()->packs_to_rewrite({now - kRewriteAfter, now - kUnlinkDelay, urgent}, kPacksPerSearch);
    if (!found) return found.error();
    to_compact_ = *std::move(found);
    if (to_compact_.empty()) return false;
  }
  const auto rewritten = rewrite(to_compact_.back().key);
  to_compact_.pop_back();
  if (!rewritten) to_compact_.clear();
  HOLDFAST_TRY(unless_full(rewritten));
  return !to_compact_.empty();
}

Result<void> PackRewriter::count_losses(const PackKey& pack) {
  const auto survey = remove_lost(pack);
  if (!survey) return survey.error();
  if (survey->is_damaged) storage_.repairs.request_rewrite(pack);
  return {};
}

Result<void> PackRewriter::rewrite(const PackKey& pack) {
  HOLDFAST_TRY(move_members(pack));
  const auto checked = check_.check(pack.directory);
  return checked ? Result<void>() : checked.error();
}

Result<std::vector<IndexedPack>> PackRewriter::packs_with_withdrawn_members() {
  return catalog_.lock_index()->packs_to_rewrite({.withdrawn_settled_until = Nanoseconds::max()}, SIZE_MAX);
}

Result<void> PackRewriter::move_members(const PackKey& pack) {
  if (unreachable_.contains(pack)) return {};
  HOLDFAST_TRY(check_space_for_settlements(storage_.fs, kMaxPackBlocks * kPackBlockSize));
  auto copied = catalog_.where_room_may_be(RoomFor::files, [&] { return copy_survivors(pack); });
  if (copied || (copied.error().kind != ErrorKind::out_of_reach && copied.error().kind != ErrorKind::invalid))
    return copied;
  unreachable_.insert(pack);
  storage_.life.notice(out_of_reach_text(record_directory(pack.directory)));
  return {};
}

// In a copy of the spool without hard links, a member's name may lead to a better file than the pack's own name.
Result<std::optional<PackContent>> PackRewriter::read_best_copy(const PackKey& pack) {
  const auto is_whole = [](const std::optional<PackContent>& content) { return content && content->lost.none(); };
  auto own = storage_.packs.read(pack);
  if (!own || is_whole(*own)) return own;
  auto directory = storage_.packs.directory(pack.directory);
  if (!directory && directory.error().kind == ErrorKind::not_found) return own;
  if (!directory) return directory.error();
  const auto names = directory->names_of(pack.id);
  if (!names) return names.error();
  if (names->empty()) return own;
  const auto file = storage_.fs.open(directory->path(names->front()), OpenMode::read);
  if (!file) return file.error();
  auto other = read_pack_content(**file, storage_.keyring.namer(), pack.id);
  if (!other) return other;
  if (!is_whole(*other)) return own;
  changes_.lot.name_added(pack.directory);
  HOLDFAST_TRY(directory->remove(pack_name(pack.id)));
  HOLDFAST_TRY(directory->link(names->front(), pack_name(pack.id)));
  storage_.repairs.note_repaired(pack);
  return other;
}

// Each member comes from the pack, or else from the journal.
Result<void> PackRewriter::visit_members(const std::optional<PackContent>& content, std::span<const IndexedRecord> rows,
                                         const MemberVisitor& visit) {
  ChunkKey loaded;
  ChunkOrReason chunk = Reason::damaged;
  for (const IndexedRecord& row : rows) {
    if (content && loaded != chunk_key(row.packed)) {
      loaded = chunk_key(row.packed);
      const ChunkRead read = open_chunk(*content, row.packed.offset, storage_.keyring);
      chunk = read.failure;
      if (read.chunk) chunk = std::make_shared<const OpenChunk>(content->id, read.chunk);
    }
    BodyOrReason member = member_of(storage_, chunk, row.sequence, row.packed);
    if (std::holds_alternative<Reason>(member)) {
      auto journalled = read_from_journal(storage_, catalog_, row.sequence);
      if (!journalled) return journalled.error();
      if (std::optional<OpenedBody>& copy = *journalled) member = std::move(*copy);
    }
    HOLDFAST_TRY(visit(row, member));
  }
  return {};
}

Result<PackRewriter::Survey> PackRewriter::remove_lost(const PackKey& pack) {
  // A record is not lost if an interrupted rewrite has copied it, or if it was delivered a moment ago.
  HOLDFAST_TRY(check_.ensure_checked(pack.directory));
  HOLDFAST_TRY(apply_settled(catalog_, changes_.leaving));
  const auto rows = catalog_.lock_index()->live_members(pack);
  if (!rows) return rows.error();
  Survey survey;
  if (rows->empty()) return survey;
  auto content = read_best_copy(pack);
  if (!content) return content.error();
  survey.content = *std::move(content);
  survey.is_damaged = !survey.content || survey.content->damaged_blocks > 0;
  HOLDFAST_TRY(visit_members(survey.content, *rows, [&](const IndexedRecord& row, const BodyOrReason& member) {
    const Reason* failure = std::get_if<Reason>(&member);
    if (failure == nullptr) {
      survey.readable.push_back(row);
    } else if (*failure == Reason::damaged) {
      survey.lost.push_back(leaving_file(row));
    }
    return Result<void>();
  }));
  if (!survey.lost.empty()) {
    HOLDFAST_TRY(declare_lost(pack, survey.lost));
  } else if (survey.is_damaged) {
    storage_.repairs.note_repaired(pack);
  }
  return survey;
}

Result<void> PackRewriter::declare_lost(const PackKey& pack, const std::vector<LeavingFile>& lost) {
  const auto kept = keep_in_quarantine(storage_, pack);
  if (!kept && kept.error().kind != ErrorKind::not_found) return kept.error();
  IndexChange change;
  for (const LeavingFile& member : lost) change.left.push_back(member.sequence);
  change.add.lost = lost.size();
  if (!kept) change.packs_removed.push_back(pack);  // there is no unlink to finish (R256)
  const auto applied = catalog_.apply(change, Durability::durable, [&](const StateLock& state) {
    for (const LeavingFile& member : lost) give_up_place(state, member.sequence);
  });
  if (!applied && applied.error().kind == ErrorKind::full && kept) HOLDFAST_TRY(undone(storage_.fs.remove(*kept)));
  if (!applied) return applied.error();
  storage_.repairs.note_beyond_repair(pack);
  storage_.life.notice(
      kept ? damaged_pack_text(lost.size(), *kept)
           : fmt::format("LOST: {} records were in {}, which is missing; if it is in lost+found, move it back",
                         lost.size(), pack_path(pack)));
  return changes_.unlink(lost);
}

Result<void> PackRewriter::copy_survivors(const PackKey& pack) {
  const auto survey = remove_lost(pack);
  if (!survey) return survey.error();
  if (survey->readable.empty()) return {};
  PackBuilder builder(storage_.keyring, storage_.options.pack);
  std::vector<IndexedRecord> moved;
  const auto finish_pack = [&] { return install(pack, builder.finish(), std::exchange(moved, {})); };
  const auto copy = [&](const IndexedRecord& row, const BodyOrReason& member) -> Result<void> {
    const OpenedBody* record = std::get_if<OpenedBody>(&member);
    if (record == nullptr) return {};
    const PlaceInPack place = builder.add(record->header, record->body);
    moved.push_back(row);
    moved.back().packed = {.offset = place.chunk_offset, .member = static_cast<std::uint16_t>(place.member)};
    return builder.full() ? finish_pack() : Result<void>();
  };
  HOLDFAST_TRY(visit_members(survey->content, survey->readable, copy));
  return moved.empty() ? Result<void>() : finish_pack();
}

// The rows move to a durable copy. The names follow when the directory is checked, which removes the old pack (R206).
Result<void> PackRewriter::install(const PackKey& old, const BuiltPack& built, std::vector<IndexedRecord> rows) {
  const PackKey pack{old.directory, built.id};
  storage_.sealer.count_encrypted(built.bytes.size());
  HOLDFAST_TRY(changes_.lot.write_pack(pack, built.bytes));
  for (IndexedRecord& row : rows) {
    row.packed.pack_id = built.id;
    row.packed.pack_bytes = static_cast<std::uint32_t>(built.bytes.size());
    row.packed.pack_members = static_cast<std::uint16_t>(rows.size());
  }
  IndexChange change;
  change.filed = std::move(rows);
  auto moved = changes_.lot.sync();
  if (moved) moved = catalog_.apply(change, Durability::durable);
  changes_.inventory.note_rewrite();
  if (moved) changes_.leaving.members.add_directory(pack.directory);
  if (moved || moved.error().kind == ErrorKind::io) return moved;
  // Without rows it would be adopted, even after its records are gone.
  HOLDFAST_TRY(undone(storage_.fs.remove(pack_path(pack))));
  HOLDFAST_TRY(undone(changes_.lot.settle(pack.directory)));
  return moved;
}

}  // namespace holdfast
