#include "spool/files/leaving_names.h"

#include <algorithm>

#include "spool/files/pack_remover.h"

namespace holdfast {
namespace {

constexpr std::size_t kRemoveTogether = 8;                    // names that one of the removers takes at once
constexpr Nanoseconds kLook = std::chrono::milliseconds(90);  // less than upkeep rests between two rounds

}  // namespace

Result<void> LeavingNames::remove(std::span<const LeavingFile> left) {
  std::vector<Result<bool>> removed(left.size(), false);
  // Removing a link frees no blocks, so it does not wait for the device, and more threads would only take turns.
  std::vector<std::size_t> unpacked;
  PackRemover packs(files_);
  for (std::size_t i = 0; i < left.size(); ++i) {
    if (!left[i].packed.is_packed()) {
      unpacked.push_back(i);
      continue;
    }
    removed[i] = packs.remove(left[i].id, left[i].sequence, left[i].packed);
    if (!removed[i] && removed[i].error().kind == ErrorKind::io) return removed[i].error();
  }
  removers_.share(unpacked.size(), kRemoveTogether, [&](std::size_t first, std::size_t last) {
    for (const std::size_t i : std::span(unpacked).subspan(first, last - first))
      removed[i] = files_.remove(left[i].id, left[i].sequence);
  });
  std::optional<Sequence> noted_directory;
  for (std::size_t i = 0; i < left.size(); ++i) {
    const auto& [id, sequence, bytes, packed] = left[i];
    if (!removed[i] && removed[i].error().kind == ErrorKind::io) return removed[i].error();
    // What is out of reach has its tombstone, and is the next start's (R82).
    const bool later = !removed[i] && removed[i].error().kind != ErrorKind::out_of_reach;
    if (later) {
      waiting_.push_back(left[i]);
      continue;
    }
    if (removed[i] && *removed[i] && noted_directory != first_in_directory(sequence)) {
      noted_directory = first_in_directory(sequence);
      lot_.name_went(sequence);
    }
    if (removed[i]) unsynced_.push_back(sequence);
    if (removed[i] && packed.is_packed()) ++unsynced_packed_;
    counted_bytes_ -= bytes;
    counted_files_ -= bytes > 0 ? 1u : 0u;
  }
  return {};
}

void LeavingNames::remove_later(const std::vector<LeavingFile>& left) {
  for (const LeavingFile& file : left) {
    if (file.packed.is_member()) {
      members.add_member({first_in_directory(file.sequence), file.packed.pack_id});
      continue;
    }
    counted_bytes_ += file.bytes;
    counted_files_ += file.bytes > 0 ? 1u : 0u;
    if (!file.packed.is_packed()) {
      waiting_.push_back(file);
      continue;
    }
    const bool continues = !runs_.empty() && runs_.back().packed.pack == file.packed.pack &&
                           runs_.back().first + runs_.back().count == file.sequence;
    if (!continues) runs_.push_back({.first = file.sequence, .packed = file.packed});
    ++runs_.back().count;
    runs_.back().bytes += static_cast<std::uint32_t>(file.bytes);
    ++in_runs_;
  }
  came_ += left.size();
}

Result<bool> LeavingNames::take_runs(std::size_t names, std::vector<LeavingFile>& into) {
  for (std::size_t taken = 0; taken < names && !runs_.empty(); runs_.pop_front()) {
    const PackedRun& run = runs_.front();
    auto found = tombstones_(run.first - 1, run.count);
    if (!found) return found.error().kind == ErrorKind::io ? Result<bool>(found.error()) : false;
    // Some are missing if the reconciler has removed their names meanwhile.
    std::erase_if(*found, [&](const auto& tombstone) { return tombstone.first >= run.first + run.count; });
    const std::uint64_t share = run.bytes / run.count;
    for (const auto& [sequence, id] : *found)
      into.push_back({id, sequence, share, sequence == run.first ? run.packed : PackPosition{run.packed.pack}});
    counted_bytes_ -= run.bytes - share * found->size();
    counted_files_ -= run.count - found->size();
    in_runs_ -= run.count;
    taken += run.count;
  }
  if (runs_.empty()) batch_due_at_.reset();
  return true;
}

bool LeavingNames::batch_is_due(Nanoseconds now, bool urgent) {
  if (runs_.empty()) return false;
  if (!batch_due_at_) batch_due_at_ = now + kUnlinkDelay;
  if (urgent || in_runs_ >= kUnlinkBatch || bytes() >= kNamesMayHold) batch_due_at_ = now;
  return now >= *batch_due_at_;
}

bool LeavingNames::may_wait(Nanoseconds now) {
  if (now - looked_ >= kLook) {
    many_come_ = static_cast<double>(came_) / static_cast<double>((now - looked_) / kLook) >= kUnlinksAtOnce;
    came_ = 0;
    looked_ = now;
  }
  return many_come_ && waiting_.size() + in_runs_ < kNamesMayWait && bytes() < kNamesMayHold;
}

Result<bool> LeavingNames::remove_some(Unlink which) {
  const auto end = waiting_.begin() + static_cast<std::ptrdiff_t>(std::min(waiting_.size(), kUnlinksAtOnce));
  std::vector<LeavingFile> some(waiting_.begin(), end);
  waiting_.erase(waiting_.begin(), end);
  const std::size_t others = waiting_.size();
  const auto readable = take_runs(which == Unlink::all ? kUnlinksAtOnce : 0, some);
  if (!readable) return readable.error();
  HOLDFAST_TRY(remove(some));
  const bool more = others > 0 || (which == Unlink::all && in_runs_ > 0);
  return *readable && more && waiting_.size() == others;
}

Result<bool> LeavingNames::remove_waiting(const RecordId& id) {
  std::vector<LeavingFile> packed;
  HOLDFAST_TRY(take_runs(in_runs_, packed));
  waiting_.insert(waiting_.end(), packed.begin(), packed.end());
  const auto at = std::ranges::find(waiting_, id, &LeavingFile::id);
  if (at == waiting_.end()) return false;
  const LeavingFile file = *at;
  waiting_.erase(at);
  const std::size_t others = waiting_.size();
  HOLDFAST_TRY(remove(std::span(&file, 1)));
  return waiting_.size() == others;
}

// They have left, whether or not their names can go now.
Result<void> LeavingNames::remove_quarantined(const std::vector<Quarantined>& left) {
  std::vector<Quarantined> gone;
  for (const Quarantined& name : left) {
    auto removed = files_.remove_quarantined(name.first, name.second);
    if (!removed && removed.error().kind == ErrorKind::io) return removed;
    (removed ? gone : waiting_quarantined_).push_back(name);
  }
  if (gone.empty()) return {};
  auto synced = files_.sync_quarantine();
  if (!synced && synced.error().kind == ErrorKind::io) return synced;
  for (const Quarantined& name : gone) {
    if (synced) {
      unsynced_.push_back(name.second);
    } else {
      waiting_quarantined_.push_back(name);
    }
  }
  return {};
}

}  // namespace holdfast
