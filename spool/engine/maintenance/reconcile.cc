#include "spool/engine/maintenance/reconcile.h"

#include <fmt/format.h>

#include <algorithm>
#include <set>

#include "spool/engine/records/settle.h"

namespace holdfast {
namespace {

bool is_released(const Route& route, const std::vector<TargetNumber>& waiting) {
  const auto optional = [&](TargetNumber target) { return is_optional(route, target); };
  return required_bits(route) != 0 && std::ranges::all_of(waiting, optional);
}

// What waits for optional targets alone counts for how far they lag; above the limit it leaves without them.
void look_at_released(const StateLock& state, const IndexedRecord& row) {
  wait_or_let_go(state, row.sequence, row.size, row.waiting, true);
}

// Who has a sequence that a file without a row names. Another record: behind a manifest from a backup it was once given
// twice.
enum class Holder : std::uint8_t { nobody, journal, another };

Result<Holder> holder_of(Catalog& catalog, Sequence sequence, const RecordId& id) {
  const auto row = catalog.lock_index()->find(sequence);
  if (!row) return row.error();
  if (*row) return Holder::another;
  const auto state = catalog.lock_state();
  const JournalRecord* record = state->custody.records().find(sequence);
  if (record == nullptr) return Holder::nobody;
  return record->id == id ? Holder::journal : Holder::another;
}

// Takes the lost records whose files are intact again out of `left`. Without a pending unlink they are adopted (R256).
Result<void> keep_restored_files(Storage& storage, Catalog& catalog, std::vector<LeavingFile>& left) {
  IndexChange change;
  for (const LeavingFile& file : left) {
    const auto lost = catalog.lock_index()->lost_between(file.sequence, file.sequence);
    if (!lost) return lost.error();
    if (lost->empty()) continue;
    Bytes frame;
    const auto read = storage.files.read(file.id, file.sequence, frame);
    if (!read && is_spool_failure(read.error().kind)) return read.error();
    if (read) change.unlinked.push_back(file.sequence);
  }
  std::erase_if(left,
                [&](const LeavingFile& file) { return std::ranges::binary_search(change.unlinked, file.sequence); });
  return change.unlinked.empty() ? Result<void>() : catalog.apply(change, Durability::lazy);
}

}  // namespace

// A file with a tombstone has left; a cut undid the unlink (R44).
Result<void> Reconciler::finish_unlinks() {
  std::vector<LeavingFile> left;
  bool more = false;
  {
    const auto index = catalog_.lock_index();
    auto found = index->tombstones_to_unlink(unlinks_finished_, kUnlinksBeforeSync);
    if (!found) return found.error();
    for (const auto& [sequence, id] : *found) {
      // What has left in this life is unlinked by it.
      if (sequence >= storage_.first_sequence()) break;
      left.push_back({id, sequence});
      unlinks_finished_ = sequence;  // or waits with the names of this life, if it cannot go now
    }
    more = left.size() == kUnlinksBeforeSync;
  }
  HOLDFAST_TRY(keep_restored_files(storage_, catalog_, left));
  HOLDFAST_TRY(changes_.unlink(left));
  HOLDFAST_TRY(changes_.sync_files());
  tombstones_done_ = !more;
  return {};
}

Result<void> Reconciler::declare_lost_unless_in_journal(const IndexedRecord& row) {
  if (catalog_.lock_state()->custody.records().find(row.sequence) != nullptr) return {};
  return quarantine_.declare_lost(row.sequence, row.id);
}

// Files that no row knows of.
struct Reconciler::Rowless {
  IndexChange change;            // gives them rows
  std::set<Sequence> sequences;  // of change.filed
  std::vector<RecordId> unreadable;
  std::uint64_t ignored = 0;  // not ours to judge
};

// Our own unfinished flush, a record whose row was lost (R43), or bytes that are not ours.
Result<void> Reconciler::judge(Sequence first, const RecordId& id, Rowless& files) {
  const auto located = storage_.files.locate(id, first);
  if (!located && located.error().kind == ErrorKind::not_found) return {};
  if (!located && !is_no_record(located.error().kind)) return located.error();
  if (!located) {
    files.unreadable.push_back(id);
    return {};
  }
  const FrameHeader* header = &located->header;
  const Sequence sequence = header->sequence;
  if (first_in_directory(sequence) != first) {
    ++files.ignored;  // a copy, put where it does not belong
    return {};
  }
  changes_.inventory.note_found(sequence);
  const auto holder = holder_of(catalog_, sequence, id);
  if (!holder) return holder.error();
  if (*holder == Holder::another || files.sequences.contains(sequence)) {
    storage_.life.notice(
        fmt::format("record {} has the sequence ({}) of another record; its file is checked again at the next start",
                    id.short_hex(), sequence));
    return {};
  }
  if (*holder == Holder::journal) {  // an unfinished flush
    const auto removed = changes_.lot.remove(id, sequence);
    return removed ? Result<void>() : removed.error();
  }
  Bytes frame;
  const auto read = changes_.lot.read_durable(*located, frame);
  if (!read && !is_no_record(read.error().kind)) return read;
  if (!read && !frame.empty() && !read_header(frame, storage_.keyring.namer())) {
    // Only the page cache has it: the life that wrote it ended with a sync that failed, and told nobody (R86).
    files.unreadable.push_back(id);
    return {};
  }
  // A put's row is durable before its acknowledgement. If a torn one were adopted, its resend would be acknowledged as
  // a duplicate (R86).
  const bool is_torn = !read && read.error().kind == ErrorKind::corrupt && !frame.empty();
  if (is_torn && !located->packed.is_packed() && !catalog_.lock_index()->rebuilt()) {
    storage_.life.notice(
        fmt::format("removing the incomplete file of record {}, which is not in the index", id.short_hex()));
    const auto removed = changes_.lot.remove(id, sequence);
    return removed ? Result<void>() : removed.error();
  }
  files.sequences.insert(sequence);
  const RouteNumber route = current_route(manifest_, reroutes_.all(), sequence, RouteNumber{header->route});  // (R130)
  files.change.filed.push_back(row_of(*header, all_targets(route_of(manifest_, route))));
  files.change.filed.back().route = route;
  files.change.filed.back().packed = located->packed;
  LedgerEntry identity{id, {}, false, header->content, sequence};
  if (read) storage_.places.note(frame, identity);
  files.change.remember.push_back(identity);
  return {};
}

// What a cut left of a flush goes if the journal has the record, or knows that it left. What it left of a record that
// was on its way into its file, and was never acknowledged, is blank and has no row: that would have been durable
// before the acknowledgement. All else is not ours to judge (R49), nor is what an index that was made anew had of rows.
Result<void> Reconciler::judge_unreadable(Sequence first, Rowless& files) {
  const bool rows_are_known = !catalog_.lock_index()->rebuilt();
  for (const RecordId& id : files.unreadable) {
    const bool in_journal = [&] {
      const auto state = catalog_.lock_state();
      const JournalRecord* record = state->custody.records().find(id);
      return record != nullptr && first_in_directory(record->sequence) == first;
    }();
    Result<bool> removed = false;
    if (in_journal) {
      removed = changes_.lot.remove(id, first);
    } else if (rows_are_known) {
      removed = changes_.lot.remove_if_blank(id, first);
    }
    if (!removed) return removed.error();
    files.ignored += *removed ? 0u : 1u;
  }
  return {};
}

// Records get rows, as due for every target of their route. Returns how many names are not ours.
Result<std::uint64_t> Reconciler::adopt(Sequence first, std::span<const RecordId> ids) {
  HOLDFAST_TRY(changes_.lot.settle(first));
  Rowless files;
  for (const RecordId& id : ids) HOLDFAST_TRY(judge(first, id, files));
  if (!files.change.filed.empty()) {
    files.change.found = true;
    files.change.add.taken = files.change.filed.size();
    HOLDFAST_TRY(catalog_.apply(files.change, Durability::lazy));
    const auto state = catalog_.lock_state();
    // They may lie behind where the targets' readers are.
    state->custody.send_all_back();
  }
  HOLDFAST_TRY(judge_unreadable(first, files));
  return files.ignored;
}

Result<void> Reconciler::adopt_in_pages(Sequence first, std::span<const RecordId> ids, std::uint64_t& ignored) {
  for (std::span<const RecordId> rest = ids; !rest.empty();) {
    const auto some = rest.first(std::min(rest.size(), kPage));
    rest = rest.subspan(some.size());
    HOLDFAST_TRY(catalog_.where_room_may_be(RoomFor::what_has_files, [&]() -> Result<void> {
      const auto strange = adopt(first, some);
      if (!strange) return strange.error();
      ignored += *strange;
      return {};
    }));
  }
  return {};
}

Result<void> Reconciler::adopt_all() {
  std::uint64_t ignored = 0;  // compare_next() reports these
  for (Sequence from = compared_below_; !all_adopted_ && !catalog_.reconciled();) {
    const auto next = walk_.next(from);
    if (!next) return next.error();
    if (!*next || **next >= first_in_directory(storage_.first_sequence())) break;
    const auto compared = compare_directory(pack_check_, catalog_, **next);
    if (!compared) return compared.error();
    HOLDFAST_TRY(adopt_in_pages(**next, compared->without_row, ignored));
    from = **next + kDirectorySequences;
  }
  all_adopted_ = true;
  return {};
}

// Where there is no room for the rows of what is found, it is looked at again.
Result<void> Reconciler::compare(Sequence first, std::uint64_t& ignored) {
  std::vector<IndexedRecord> released;
  const auto compared = compare_directory(pack_check_, catalog_, first, [&](const IndexedRecord& row) {
    if (is_released(route_of(manifest_, row.route), row.waiting)) released.push_back(row);
  });
  if (!compared) return compared.error();
  ignored = compared->ignored + compared->unexplained;
  const auto members = catalog_.lock_index()->members_where(
      first, [&](RouteNumber route, const auto& waiting) { return is_released(route_of(manifest_, route), waiting); });
  if (!members) return members.error();
  released.insert(released.end(), members->begin(), members->end());
  std::ranges::sort(released, {}, &IndexedRecord::sequence);
  HOLDFAST_TRY(adopt_in_pages(first, compared->without_row, ignored));
  for (const IndexedRecord& row : released) look_at_released(catalog_.lock_state(), row);
  for (const IndexedRecord& row : compared->without_file) HOLDFAST_TRY(declare_lost_unless_in_journal(row));
  for (const IndexedPack& pack : compared->missing_packs) HOLDFAST_TRY(rewriter_.count_losses(pack.key));
  if (compared->rows == compared->without_file.size()) changes_.lot.note_thinned(first);
  if (storage_.files.directory_bytes(first) >= kLeastShrunkDirectoryBytes) changes_.lot.shrinkable().insert(first);
  return {};
}

Result<void> Reconciler::compare_next() {
  const auto next = walk_.next(compared_below_);
  if (!next) return next.error();
  std::uint64_t ignored = 0;
  // What this life has filed got its rows with its files, and lies in directories of its own.
  if (!*next || **next >= first_in_directory(storage_.first_sequence())) {
    const auto others = storage_.files.directories(&ignored);  // the names beside them, once
    if (!others) return others.error();
    HOLDFAST_TRY(changes_.inventory.finish_comparing());
    catalog_.mark_reconciled();
  } else {
    HOLDFAST_TRY(compare(**next, ignored));
    compared_below_ = **next + kDirectorySequences;
  }
  const auto state = catalog_.lock_state();
  state->ignored_names += ignored;
  return {};
}

// Until it is finished each arrival is looked for in the files (R46).
Result<void> Reconciler::begin_reconcile() {
  const auto first = walk_.next(0);
  if (!first) return first.error();
  const auto leaving_names = catalog_.lock_index()->tombstones_to_unlink(0, 1);
  if (!leaving_names) return leaving_names.error();
  return *first || !leaving_names->empty() || changes_.inventory.is_comparing() ? Result<void>() : compare_next();
}

Result<bool> Reconciler::reconcile_step() {
  if (catalog_.reconciled()) return false;
  HOLDFAST_TRY(tombstones_done_ ? compare_next() : finish_unlinks());
  return true;
}

}  // namespace holdfast
