#include "spool/engine/records/pack_check.h"

#include <algorithm>

#include "spool/engine/records/pack_directory_work.h"

namespace holdfast {
namespace {

// Whether the short names are those that the index expects, and each pack is known.
bool has_only_known_names(const PackNames& names, std::span<const IndexedPack> packs) {
  ShortNames expected;
  for (const IndexedPack& pack : packs) expected.add(pack.names);
  const auto is_known = [&](std::uint64_t id) {
    return std::ranges::any_of(packs, [id](const IndexedPack& pack) { return pack.key.id == id; });
  };
  return !names.has_temporary && summarise_names(names.members) == expected &&
         std::ranges::all_of(names.packs, is_known);
}

}  // namespace

std::set<std::uint64_t> PackCheck::unflushed_names(Sequence directory) {
  std::set<std::uint64_t> names;
  if (catalog_.reconciled()) return names;
  const auto state = catalog_.lock_state();
  for (const JournalRecords::Segment& segment : state->custody.records().segments()) {
    for (const JournalRecord& record : segment.records) {
      if (record.place != Place::filed && first_in_directory(record.sequence) == directory)
        names.insert(storage_.packs.name_value(record.id));
    }
  }
  return names;
}

// If the disk is full, the directory keeps waiting.
Result<void> PackCheck::record(Sequence directory, NameRepair& repair) {
  IndexChange& change = repair.change;
  changes_.leaving.members.add_directory(directory);
  auto recorded = repair.needs_sync ? changes_.sync_files() : Result<void>();  // (R231)
  // Keeping can tell a removed pack from a lost one only in the directory that it handled last.
  const bool was_kept = changes_.keeper.keeps() && !change.packs_removed.empty();
  const Durability durability = was_kept ? Durability::durable : Durability::lazy;
  if (recorded && !(change.pack_names.empty() && change.packs_removed.empty()))
    recorded = catalog_.where_room_may_be(RoomFor::name_counts, [&] { return catalog_.apply(change, durability); });
  if (recorded) changes_.keeper.note_removed(change.packs_removed);
  if (recorded) unrecorded_.erase(directory);
  if (!recorded) unrecorded_.insert(directory);
  if (recorded && !repair.is_unfinished) changes_.leaving.members.forget(directory);
  return unless_full(recorded);
}

// The end of a drain: no name needs a look at its file. False: one of them cannot be removed.
Result<bool> PackCheck::remove_all(Sequence directory, const PackNames& names, std::span<const IndexedPack> packs) {
  auto opened = storage_.packs.directory(directory);
  if (!opened) return opened.error().kind == ErrorKind::not_found ? Result<bool>(false) : opened.error();
  HOLDFAST_TRY(changes_.keeper.keep_emptied_packs(directory));
  HOLDFAST_TRY(changes_.inventory.before_removal(InventoryStore::Removal::packs));
  changes_.lot.name_went(directory);
  Result<void> removed;
  std::string buffer;
  for (const std::uint64_t name : names.members) {
    if (removed) removed = opened->remove(short_name(name, buffer));
  }
  NameRepair repair;
  repair.needs_sync = true;
  for (const IndexedPack& pack : packs) {
    if (removed) removed = opened->remove(pack_name(pack.key.id));
    repair.change.packs_removed.push_back(pack.key);
  }
  if (!removed) return concerns_one_unlink(removed.error().kind) ? Result<bool>(false) : removed.error();
  HOLDFAST_TRY(record(directory, repair));
  return true;
}

Result<void> PackCheck::examine(Sequence directory, const PackNames& names, CheckedDirectory& checked) {
  auto opened = storage_.packs.directory(directory);
  if (!opened && opened.error().kind != ErrorKind::not_found) return opened.error();
  NameRepair repair;
  if (opened) {
    if (names.has_temporary) HOLDFAST_TRY(opened->remove(kTemporaryLink));
    auto groups = opened->group(names);
    if (!groups) return groups.error();
    PackDirectoryWork work{
        storage_, catalog_, changes_, directory, *std::move(opened), *std::move(groups), unflushed_names(directory)};
    HOLDFAST_TRY(adopt_packs(work, checked.long_names, manifest_, reroutes_));
    if (work.groups.has_unreadable_name) storage_.life.notice(out_of_reach_text(record_directory(directory)));
    HOLDFAST_TRY(changes_.keeper.keep_emptied_packs(directory));
    auto repaired = repair_names(work);
    if (!repaired) return repaired.error();
    repair = *std::move(repaired);
  } else {
    HOLDFAST_TRY(changes_.keeper.keep_emptied_packs(directory));
    const auto packs = catalog_.lock_index()->packs_in(directory);
    if (!packs) return packs.error();
    for (const IndexedPack& pack : *packs) {
      if (pack.live > 0) repair.missing.push_back(pack);
      if (pack.live == 0) repair.change.packs_removed.push_back(pack.key);
    }
    HOLDFAST_TRY(changes_.lot.settle(directory));
  }
  checked.missing = std::move(repair.missing);
  checked.unexplained = repair.unexplained;
  return record(directory, repair);
}

Result<void> PackCheck::compare(Sequence directory, CheckedDirectory& checked) {
  const auto packs = catalog_.lock_index()->packs_in(directory);
  if (!packs) return packs.error();
  for (const IndexedPack& pack : *packs) checked.members += pack.live;
  PackNames names;
  auto long_names = storage_.files.names(directory, names, checked.ignored);
  if (!long_names) return long_names.error();
  checked.long_names = *std::move(long_names);
  if (!has_only_known_names(names, *packs)) return examine(directory, names, checked);
  if (!catalog_.reconciled() && !packs->empty()) {  // a damaged pack may have been restored (R256)
    const auto lost = catalog_.lock_index()->lost_between(directory, directory + kDirectorySequences - 1);
    if (!lost) return lost.error();
    if (!lost->empty()) return examine(directory, names, checked);
  }
  const auto is_tidy = [](const IndexedPack& pack) { return pack.live > 0 && pack.names.count == pack.live; };
  if (names.packs.size() == packs->size() && std::ranges::all_of(*packs, is_tidy)) {
    changes_.leaving.members.forget(directory);
    return {};
  }
  const auto removed =
      checked.members == 0 && storage_.options.removes_dead_names ? remove_all(directory, names, *packs) : false;
  if (!removed) return removed.error();
  return *removed ? Result<void>() : examine(directory, names, checked);
}

Result<CheckedDirectory> PackCheck::check(Sequence directory) {
  if (lacked_space_ && !catalog_.lock_state()->gauge.may_have_room(RoomFor::what_has_files, storage_.clock.monotonic()))
    return Error{ErrorKind::full, "no space left for the index at the last attempt"};  // (R75)
  CheckedDirectory checked;
  const auto compared = compare(directory, checked);
  lacked_space_ = !compared && compared.error().kind == ErrorKind::full;
  if (!compared) {
    if (compared.error().kind != ErrorKind::out_of_reach) return compared.error();
    storage_.life.notice(out_of_reach_text(record_directory(directory)));
    checked.readable = false;
    changes_.leaving.members.forget(directory);  // until the next start (R82)
  }
  return checked;
}

Result<void> PackCheck::ensure_checked(Sequence sequence) {
  const Sequence directory = first_in_directory(sequence);
  if (catalog_.reconciled() || directory >= first_in_directory(storage_.first_sequence()) ||
      checked_early_.contains(directory))
    return {};
  HOLDFAST_TRY(check(directory));
  checked_early_.insert(directory);
  return {};
}

Result<bool> PackCheck::remove_dead_names() {
  const std::optional<Sequence> directory = changes_.leaving.members.take_directory();
  if (!directory) return false;
  // Its names are gone, and only the index has to learn that (R75).
  if (unrecorded_.contains(*directory) &&
      !catalog_.lock_state()->gauge.may_have_room(RoomFor::name_counts, storage_.clock.monotonic()))
    return changes_.leaving.members.is_in_batch();
  const auto checked = check(*directory);
  // They have left in any case, and the next batch tries again.
  if (!checked && checked.error().kind != ErrorKind::full && checked.error().kind != ErrorKind::unavailable)
    return checked.error();
  return changes_.leaving.members.is_in_batch();
}

}  // namespace holdfast
