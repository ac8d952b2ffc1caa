#include "forwarder/clients/batches/plan_store.h"

#include <algorithm>
#include <utility>

#include "crypto/plain_digest.h"
#include "forwarder/target_state.h"

namespace holdfast {
namespace {

// Slots are whole blocks, so that a torn write cannot reach the other one.
constexpr std::size_t kPlanBlockBytes = 4096;
constexpr std::size_t kLargestPlanSlot = std::size_t{16} << 20;  // ten plans of the largest size

std::size_t reserved_plan_bytes(std::size_t batch) {
  return kPlanSlotHeaderBytes + 2 * (kPlanHeaderBytes + batch * kPlannedRecordBytes);
}

}  // namespace

PlanStore::PlanStore(const TargetStorage& access, const std::string& target, std::size_t batch)
    : access_(access), path_(plan_file_name(target)), batch_(batch) {
  if (access_.spool == nullptr) slot_bytes_ = reserved_plan_bytes(batch);
}

Result<void> PlanStore::checked(Result<void> result) {
  if (!result.ok() && is_failed_sync(result.error())) synced_ = result;
  return result;
}

Result<void> PlanStore::open() {
  if (access_.spool == nullptr || !synced_.ok()) return synced_;
  if (access_.state_files == nullptr) return Error{ErrorKind::invalid, "cannot open state_dir"};
  if (!is_loaded_) HOLDFAST_TRY(checked(load()));
  HOLDFAST_TRY(unless_full(enlarge(reserved_plan_bytes(batch_))));
  return enlarge(kPlanBlockBytes);
}

Result<void> PlanStore::load() {
  FileSystem& files = *access_.state_files;
  const auto info = files.inspect(path_);
  if (!info.ok() && info.error().kind != ErrorKind::not_found) return info.error();
  if (info.ok() && info->size > 0 && info->size % (2 * kPlanBlockBytes) == 0 && info->size <= 2 * kLargestPlanSlot) {
    slot_bytes_ = static_cast<std::size_t>(info->size / 2);
    SlotFile& file = file_.emplace(files, path_, slot_bytes_);
    const auto loaded = file.load([](ByteView slot) { return decode_plan_slot(slot).value_or(PlanSlot()).generation; });
    HOLDFAST_TRY(loaded.read);
    HOLDFAST_TRY(file.sync_loaded());
    PlanSlot newest = decode_plan_slot(loaded.slot).value_or(PlanSlot());
    generation_ = newest.generation;
    plans_ = std::move(newest.plans);
    // After a failed sync, a plan can be in the page cache only. A second sync would not write it.
    if (!std::ranges::all_of(plans_, &BatchPlan::is_confirmed)) HOLDFAST_TRY(save());
  }
  is_loaded_ = true;
  return {};
}

// Not with replace_file(): on btrfs, its file could not be overwritten on a full disk.
Result<void> PlanStore::enlarge(std::size_t slot_bytes) {
  if (slot_bytes <= slot_bytes_ || access_.spool == nullptr) return {};
  slot_bytes = static_cast<std::size_t>(allocated(slot_bytes));
  FileSystem& files = *access_.state_files;
  const std::string temporary = path_ + ".new";
  HOLDFAST_TRY(unless_missing(files.remove(temporary)));
  // A write that is bound to fail would take the last blocks from the spool meanwhile.
  if (const auto space = files.space(); file_ && space.ok() && space->free_bytes < 2 * std::uint64_t{slot_bytes})
    return Error{ErrorKind::full, "no space to enlarge " + path_};
  SlotFile larger(files, temporary, slot_bytes);
  Result<void> done = larger.save(encode_plan_slot(++generation_, plans_), FileSync::content);
  if (done.ok()) done = larger.rename(path_, Rename::replace);
  if (done.ok()) {
    file_ = std::move(larger);
    slot_bytes_ = slot_bytes;
  } else if (larger.path() == path_) {
    done = failed_sync(done.error());  // of the new name
  } else {
    (void)files.remove(temporary);
  }
  return checked(done);
}

PlanDigest PlanStore::digest(const DueRecord& record) const {
  if (access_.spool != nullptr) {
    // A refill's copy must not match the plan of its first delivery, whose object may be gone (K4).
    PlanDigest keyed = access_.spool->content_digest(record).bytes;
    store_le(keyed.data(), load_le<RefillId>(keyed.data()) ^ record.refill);
    return keyed;
  }
  Bytes names;
  ByteWriter out(names);
  out.prefixed(as_bytes(record.key));
  out.prefixed(as_bytes(record.envelope.subject));
  PlanDigest unkeyed{};
  std::copy_n(blake2b_256({names, record.envelope.payload}).begin(), unkeyed.size(), unkeyed.begin());
  return unkeyed;
}

std::size_t PlanStore::most_records() const {
  return std::min(batch_, (slot_bytes_ - kPlanSlotHeaderBytes - kPlanHeaderBytes) / kPlannedRecordBytes);
}

Result<void> PlanStore::drop_settled() {
  if (access_.spool == nullptr) return {};
  std::vector<std::size_t> settled;  // last first
  for (std::size_t index = plans_.size(); index-- > 0;) {
    std::vector<Sequence> sequences;
    for (const PlannedRecord& record : plans_[index].records) sequences.push_back(record.sequence);
    const auto gone = access_.spool->no_longer_due(access_.target, sequences);
    if (!gone.ok()) return gone.error();
    if (gone->size() == sequences.size()) settled.push_back(index);
  }
  if (settled.empty()) return {};
  HOLDFAST_TRY(access_.spool->sync_settlements());
  for (const std::size_t index : settled) drop(index);
  return {};
}

Result<void> PlanStore::make_space(std::size_t bytes) {
  const auto needed = [&] { return plan_slot_bytes(plans_) + bytes; };
  if (needed() <= slot_bytes_) return {};
  std::erase_if(plans_, [](const BatchPlan& plan) { return !plan.may_exist; });
  HOLDFAST_TRY(unless_full(enlarge(std::min(needed(), kLargestPlanSlot))));
  // A spool that can never drain would be worse than the risk of repeated rows.
  while (needed() > slot_bytes_) {
    const auto confirmed = std::ranges::find_if(plans_, &BatchPlan::is_confirmed);
    plans_.erase(confirmed == plans_.end() ? plans_.begin() : confirmed);
  }
  return {};
}

Result<void> PlanStore::save() {
  if (!file_) return {};
  return checked(file_->save(encode_plan_slot(++generation_, plans_), FileSync::content));
}

Result<void> PlanStore::add(BatchPlan plan) {
  CHECK(!plan.records.empty() && plan.records.size() <= most_records());
  HOLDFAST_TRY(unless_full(drop_settled()));
  HOLDFAST_TRY(make_space(kPlanHeaderBytes + plan.records.size() * kPlannedRecordBytes));
  plans_.push_back(std::move(plan));
  Result<void> saved = save();
  if (!saved.ok()) plans_.pop_back();
  return saved;
}

Result<void> PlanStore::confirm(std::size_t index) {
  plans_.at(index).is_confirmed = true;
  Result<void> saved = save();
  plans_.at(index).is_confirmed = saved.ok();
  return saved;
}

void PlanStore::drop(std::size_t index) {
  plans_.erase(plans_.begin() + static_cast<std::ptrdiff_t>(index));
}

}  // namespace holdfast
