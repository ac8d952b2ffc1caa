#include "spool/engine/records/inventory_store.h"

#include <fmt/format.h>

#include <algorithm>

#include "spool/engine/records/record_reader.h"
#include "spool/fs/path.h"

namespace holdfast {
namespace {

// Younger records are still in the journal, which a rebuild reads as well.
constexpr Nanoseconds kInventoryPause = std::chrono::minutes(1);
constexpr std::uint64_t kMostUncountedRecords = kDirectorySequences;
constexpr std::uint64_t kFramesAllowance = 256;

std::uint64_t epoch_number(const Storage& storage, const IndexLock& index) {
  // No canonical key has this prefix.
  return load_le<std::uint64_t>(storage.keyring.namer().record_id("epoch " + index->era()).bytes.data());
}

std::uint64_t inventory_bit(TargetNumber target) {
  return std::uint64_t{1} << (static_cast<std::uint32_t>(target) % 64);
}

// With the delivered members of packs that stay. A rebuild finds them too, and they must not hide missing records.
std::uint64_t adoptable_records(const IndexLock& index) {
  const PackTotals packs = index->pack_totals();
  return index->records() - packs.live_members + packs.adoptable_members;
}

}  // namespace

Result<void> InventoryStore::load() {
  const Namer& namer = storage_.keyring.namer();
  const auto loaded = file_.load([&](ByteView slot) {
    // Both slots count, because a torn write can leave the newer one valid but without its memo.
    Memo memo = decode_inventory_memo(slot, namer);
    if (const auto state = catalog_.lock_state(); memo.version > state->memo.version) state->memo = std::move(memo);
    return decode_inventory(slot, namer).value_or(Inventory()).generation;
  });
  if (!loaded.read && is_spool_failure(loaded.read.error().kind)) return loaded.read;
  saved_ = decode_inventory(loaded.slot, namer).value_or(Inventory());
  if (file_.has_valid_slot()) catalog_.lock_state()->inventory_disk_bytes = 2 * kInventorySlotBytes;
  // Release 0.4.0 kept no inventory, and did not note which removed members were discarded (R244).
  if (!file_.has_valid_slot() && catalog_.lock_index()->pack_totals().partly_removed > 0) {
    IndexChange change{.withdraws_all = true};
    HOLDFAST_TRY(unless_full(catalog_.apply(change, Durability::lazy)));
  }
  if (!file_.has_valid_slot() && catalog_.lock_index()->rebuilt()) HOLDFAST_TRY(report_missing());
  const auto now = count();
  if (!now) return now.error();
  is_comparing_ = saved_.records > 0 && saved_.epoch != now->epoch;
  if (*now == saved_) valid_until_ = 0;
  return {};
}

// A spool that has never had record files has no inventory either.
Result<void> InventoryStore::report_missing() {
  const auto directories = storage_.files.directories();
  if (!directories) return directories.error();
  needs_names_ = !storage_.fs.inspect(kInventoryPath).ok();
  if (directories->empty() && needs_names_) return {};
  catalog_.lock_state()->rebuilt_without_inventory = true;
  storage_.life.notice(
      "the index was lost, and the inventory is missing or damaged, so missing files cannot be counted; "
      "compare the destination with the sources");
  return {};
}

void InventoryStore::note_found(Sequence sequence) {
  if (!is_comparing_ || sequence < saved_.first || sequence >= saved_.end) return;
  std::vector<bool>& found = found_in_[first_in_directory(sequence)];
  const auto position = static_cast<std::size_t>(sequence - first_in_directory(sequence));
  if (position >= found.size()) found.resize(position + 1);
  if (!found[position]) ++found_;
  found[position] = true;
}

// Retired segments also bring back records that were delivered from files, and those must not hide missing ones.
void InventoryStore::note_found_in_journal(Sequence sequence, const Route& route) {
  const auto had_backlog = [&](const RouteTarget& end) { return (saved_.targets & inventory_bit(end.target)) != 0; };
  if (std::ranges::any_of(route, had_backlog)) note_found(sequence);
}

Result<void> InventoryStore::finish_comparing() {
  if (!is_comparing_) return {};
  std::uint64_t found = found_;
  // An earlier run began the rebuild. Only its totals are left, which also count new records.
  if (const auto index = catalog_.lock_index(); !index->rebuilt())
    found = index->totals().taken + catalog_.lock_state()->custody.counts().taken;
  if (found < saved_.records) {
    IndexChange change;
    change.add.taken = change.add.lost = saved_.records - found;
    HOLDFAST_TRY(catalog_.apply(change, Durability::durable));
    storage_.life.notice(
        fmt::format("LOST: {} records were in the spool before its index was lost, and cannot be found; check the disk",
                    change.add.lost));
  }
  is_comparing_ = false;
  found_in_.clear();
  return {};
}

Result<Inventory> InventoryStore::count() {
  const auto index = catalog_.lock_index();
  Inventory now{saved_.generation, epoch_number(storage_, index), 0, 0, adoptable_records(index), saved_.retired_base};
  if (discarded_ > 0 && !journal_has_discarded()) now.retired_base = std::max(now.retired_base, index->retired_base());
  const auto oldest = index->list(0, 1);
  if (!oldest) return oldest.error();
  if (oldest->empty()) return now;
  const auto highest = index->highest_sequence();
  if (!highest) return highest.error();
  now.first = oldest->front().sequence;
  now.end = *highest + 1;
  const auto packs = index->packs_in(first_in_directory(now.first));
  if (!packs) return packs.error();
  for (const IndexedPack& pack : *packs) {
    if (pack.live > 0) now.first = std::min(now.first, pack.first);
  }
  for (const WaitingCount& waiting : index->waiting()) now.targets |= inventory_bit(waiting.target);
  return now;
}

bool InventoryStore::journal_has_discarded() const {
  const auto in_use = storage_.journal->in_use();
  return !in_use.empty() && in_use.front().base <= discarded_;
}

Result<void> InventoryStore::save(Inventory next, std::uint64_t allowance) {
  const bool former_is_valid = valid_until_ >= catalog_.removed_rows();
  next.records -= std::min(next.records, allowance);
  ++next.generation;
  current_at_.reset();
  saved_at_ = storage_.clock.monotonic();
  const Memo memo = catalog_.lock_state()->memo;  // R240
  auto saved = file_.save(encode_inventory(next, storage_.keyring.namer(), memo), FileSync::content);
  if (saved) {
    saved_ = next;
    valid_until_ = catalog_.removed_rows() + allowance;
    if (!journal_has_discarded()) discarded_ = 0;
  } else if (saved.error().kind != ErrorKind::io && (!former_is_valid || !file_.has_valid_slot())) {
    // No inventory is better than one that is too high.
    saved = unless_missing(file_.remove());
    if (saved) saved_.records = 0;
  }
  catalog_.lock_state()->inventory_disk_bytes = file_.has_valid_slot() ? 2 * kInventorySlotBytes : 0;
  return saved || saved.error().kind == ErrorKind::io ? saved : Result<void>();
}

Result<void> InventoryStore::before_removal(Removal what) {
  if (is_comparing_ || saved_.records == 0 || valid_until_ >= catalog_.removed_rows()) return {};
  const auto now = count();
  if (!now) return now.error();
  return save(*now, what == Removal::frames ? kFramesAllowance : 0);
}

Result<void> InventoryStore::refresh(Refresh when) {
  if (is_comparing_) return {};
  const std::uint64_t changes = catalog_.changes();
  if (when == Refresh::when_due && current_at_ == changes && valid_until_ && discarded_ == 0) return {};
  const bool has_paused = !saved_at_ || storage_.clock.monotonic() >= *saved_at_ + kInventoryPause;
  const bool has_grown = adoptable_records(catalog_.lock_index()) >= saved_.records + kMostUncountedRecords;
  if (when == Refresh::when_due && !has_paused && !(has_grown && file_.has_valid_slot())) return {};
  const auto now = count();
  if (!now) return now.error();
  // While records only leave, before_removal() keeps up.
  const bool adds_records = now->records > 0 && (now->end > saved_.end || now->records > saved_.records);
  const bool is_doubtful = saved_.records > 0 && (!valid_until_ || now->epoch != saved_.epoch);
  if (adds_records || is_doubtful || now->retired_base != saved_.retired_base) return save(*now, 0);
  current_at_ = changes;
  return {};
}

}  // namespace holdfast
