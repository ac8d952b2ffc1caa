// After a start: do the files and the index tell the same? Done in small steps while everything else goes on.
//
// First every tombstone's file goes, then names and rows are compared, directory by directory; only of a name without
// a row is the header read. So a start costs a look at the names, and not at a million files.

#include <fmt/format.h>

#include <algorithm>
#include <set>

#include "spool/engine/comparison.h"

namespace holdfast {
namespace {

// A file with a tombstone has left; a cut undid the unlink (R44).
Result<void> finish_unlinks(Spool::Parts& parts) {
  std::vector<LeavingFile> left;
  bool more = false;
  {
    const auto index = parts.catalog.lock_index();
    auto found = index->tombstones_to_unlink(parts.unlinks_finished, kUnlinksBeforeSync);
    if (!found) return found.error();
    for (const auto& [sequence, id] : *found) {
      // What has left in this life is unlinked by it.
      if (sequence >= parts.storage.first_sequence()) break;
      left.push_back({id, sequence});
      parts.unlinks_finished = sequence;  // or waits with the names of this life, if it cannot go now
    }
    more = left.size() == kUnlinksBeforeSync;
  }
  HOLDFAST_TRY(parts.unlink(left));
  HOLDFAST_TRY(parts.sync_files());
  parts.tombstones_done = !more;
  return {};
}

// What waits for optional targets alone counts for how far they lag; above the limit it leaves without them.
void look_at_released(Spool::Parts& parts, const IndexedRecord& row) {
  const auto state = parts.catalog.lock_state();
  const Route& route = state->custody.route(row.route);
  const auto optional = [&](TargetNumber target) { return is_optional(route, target); };
  if (required_bits(route) == 0 || !std::ranges::all_of(row.waiting, optional)) return;
  wait_or_let_go(state, row.sequence, row.size, row.waiting, true);
}

Result<void> declare_lost_unless_in_journal(Spool::Parts& parts, const IndexedRecord& row) {
  if (parts.catalog.lock_state()->custody.records().find(row.sequence) != nullptr) return {};
  return parts.declare_lost(row.sequence, row.id);
}

// Who has a sequence that a file without a row names. Another record: behind a manifest from a backup it was once given
// twice.
enum class Holder : std::uint8_t { nobody, journal, another };

Result<Holder> holder_of(Spool::Parts& parts, Sequence sequence, const RecordId& id) {
  const auto row = parts.catalog.lock_index()->find(sequence);
  if (!row) return row.error();
  if (*row) return Holder::another;
  const auto state = parts.catalog.lock_state();
  const JournalRecord* record = state->custody.records().find(sequence);
  if (record == nullptr) return Holder::nobody;
  return record->id == id ? Holder::journal : Holder::another;
}

// Files that no row knows of.
struct Rowless {
  IndexChange change;            // gives them rows
  std::set<Sequence> sequences;  // of change.filed
  std::vector<RecordId> unreadable;
  std::uint64_t ignored = 0;  // not ours to judge
};

// Our own unfinished flush, a record whose row was lost (R43), or bytes that are not ours.
Result<void> judge(Spool::Parts& parts, Sequence first, const RecordId& id, Rowless& files) {
  const auto header = parts.storage.files.peek(id, first);
  if (!header && header.error().kind == ErrorKind::not_found) return {};
  if (!header && !is_no_record(header.error().kind)) return header.error();
  if (!header) {
    files.unreadable.push_back(id);
    return {};
  }
  const Sequence sequence = header->sequence;
  if (first_in_directory(sequence) != first) {
    ++files.ignored;  // a copy, put where it does not belong
    return {};
  }
  const auto holder = holder_of(parts, sequence, id);
  if (!holder) return holder.error();
  if (*holder == Holder::another || files.sequences.contains(sequence)) {
    parts.storage.life.notice(
        fmt::format("record {} is in a file under a sequence ({}) that another has: it waits for a later start",
                    id.short_hex(), sequence));
    return {};
  }
  if (*holder == Holder::journal) {  // an unfinished flush
    const auto removed = parts.lot.remove(id, sequence);
    return removed ? Result<void>() : removed.error();
  }
  Bytes frame;
  const auto read = parts.lot.read_durable(id, sequence, frame);
  if (!read && !is_no_record(read.error().kind)) return read;
  if (!read && !frame.empty() && !read_header(frame, parts.storage.keyring.namer())) {
    // Only the page cache has it: the life that wrote it ended with a sync that failed, and told nobody (R86).
    files.unreadable.push_back(id);
    return {};
  }
  files.sequences.insert(sequence);
  files.change.filed.push_back(row_of(*header, all_targets(route_of(parts.manifest, RouteNumber{header->route}))));
  files.change.remember.push_back({id, {}, false, header->content, sequence});
  if (read) parts.storage.places.note(frame, files.change.remember.back());
  return {};
}

// What a cut left of a flush goes if the journal has the record, or knows that it left. What it left of a record that
// was on its way into its file, and was never acknowledged, is blank and has no row: that would have been durable
// before the acknowledgement. All else is not ours to judge (R49), nor is what an index that was made anew had of rows.
Result<void> judge_unreadable(Spool::Parts& parts, Sequence first, Rowless& files) {
  const bool rows_are_known = !parts.catalog.lock_index()->rebuilt();
  for (const RecordId& id : files.unreadable) {
    const bool in_journal = [&] {
      const auto state = parts.catalog.lock_state();
      const JournalRecord* record = state->custody.records().find(id);
      return record != nullptr && first_in_directory(record->sequence) == first;
    }();
    Result<bool> removed = false;
    if (in_journal || rows_are_known) removed = parts.lot.remove(id, first);
    if (!removed) return removed.error();
    files.ignored += *removed ? 0u : 1u;
  }
  return {};
}

// Records get rows, as due for every target of their route. Returns how many names are not ours.
Result<std::uint64_t> adopt(Spool::Parts& parts, Sequence first, std::span<const RecordId> ids) {
  HOLDFAST_TRY(parts.lot.settle(first));
  Rowless files;
  for (const RecordId& id : ids) HOLDFAST_TRY(judge(parts, first, id, files));
  if (!files.change.filed.empty()) {
    files.change.found = true;
    files.change.add.taken = files.change.filed.size();
    HOLDFAST_TRY(parts.catalog.apply(files.change, Durability::lazy));
    const auto state = parts.catalog.lock_state();
    // They may lie behind where the targets' readers are.
    state->custody.send_all_back();
  }
  HOLDFAST_TRY(judge_unreadable(parts, first, files));
  return files.ignored;
}

// Where there is no room for the rows of what is found, it is looked at again.
Result<void> compare(Spool::Parts& parts, Sequence first, std::uint64_t& ignored) {
  const auto compared = compare_directory(parts, first);
  if (!compared) return compared.error();
  ignored = compared->ignored;
  for (std::span<const RecordId> rest(compared->without_row); !rest.empty();) {
    const auto some = rest.first(std::min(rest.size(), kPage));
    rest = rest.subspan(some.size());
    HOLDFAST_TRY(parts.catalog.where_room_may_be(RoomFor::what_has_files, [&]() -> Result<void> {
      const auto strange = adopt(parts, first, some);
      if (!strange) return strange.error();
      ignored += *strange;
      return {};
    }));
  }
  for (const IndexedRecord& row : compared->rows) look_at_released(parts, row);
  for (const IndexedRecord& row : compared->without_file) HOLDFAST_TRY(declare_lost_unless_in_journal(parts, row));
  if (compared->rows.size() == compared->without_file.size()) parts.lot.note_thinned(first);
  return {};
}

Result<void> compare_next(Spool::Parts& parts) {
  const auto next = next_directory(parts, parts.compared_below);
  if (!next) return next.error();
  std::uint64_t ignored = 0;
  // What this life has filed got its rows with its files, and lies in directories of its own.
  if (!*next || **next >= first_in_directory(parts.storage.first_sequence())) {
    const auto others = parts.storage.files.directories(ignored);  // the names beside them, once
    if (!others) return others.error();
    parts.catalog.mark_reconciled();
  } else {
    HOLDFAST_TRY(compare(parts, **next, ignored));
    parts.compared_below = **next + kDirectorySequences;
  }
  const auto state = parts.catalog.lock_state();
  state->ignored_names += ignored;
  return {};
}

}  // namespace

// Until it is finished each arrival is looked for in the files (R46).
Result<void> Spool::Parts::begin_reconcile() {
  const auto first = next_directory(*this, 0);
  if (!first) return first.error();
  const auto leaving_names = catalog.lock_index()->tombstones_to_unlink(0, 1);
  if (!leaving_names) return leaving_names.error();
  return *first || !leaving_names->empty() ? Result<void>() : compare_next(*this);
}

Result<bool> Spool::Parts::reconcile_step() {
  if (catalog.reconciled()) return false;
  HOLDFAST_TRY(tombstones_done ? compare_next(*this) : finish_unlinks(*this));
  return true;
}

}  // namespace holdfast
