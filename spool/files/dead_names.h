// The short names of removed pack members that are still on the disk, counted by directory. They prove nothing, so
// they are removed in batches (R194). Threads: one at a time; freed_bytes(): any.
#pragma once

#include <algorithm>
#include <atomic>
#include <map>
#include <optional>
#include <set>
#include <utility>

#include "spool/base/clock.h"
#include "spool/index/indexed_pack.h"

namespace holdfast {

class DeadNames {
 public:
  void add_member(const PackKey& pack) {
    ++directories_[pack.directory].names;
    ++count_;
    thinned_.insert(pack);
  }
  void add_directory(Sequence directory) { directories_.try_emplace(directory); }
  // A pack without a live member has been truncated.
  void note_freed(const PackKey& pack, std::uint64_t bytes) {
    directories_[pack.directory].freed_bytes += bytes;
    freed_bytes_ += bytes;
  }
  void forget(Sequence directory) {
    const auto found = directories_.find(directory);
    if (found == directories_.end()) return;
    count_ -= found->second.names;
    freed_bytes_ -= found->second.freed_bytes;
    directories_.erase(found);
    thinned_.erase(thinned_.lower_bound({directory, 0}), thinned_.lower_bound({directory + 1, 0}));
    if (directories_.empty()) end_batch();
  }

  bool empty() const { return directories_.empty(); }
  std::uint64_t count() const { return count_; }
  std::uint64_t freed_bytes() const { return freed_bytes_; }
  std::set<PackKey>& thinned_packs() { return thinned_; }  // that have lost a member, and are not truncated

  // How long the oldest name has waited. To be asked every round.
  Nanoseconds waited(Nanoseconds now) {
    if (!empty() && !since_) since_ = now;
    return now - since_.value_or(now);
  }

  // A batch takes each directory once, so one that cannot be cleaned holds up no other.
  bool is_in_batch() const { return next_.has_value(); }
  void restart_batch() { next_.reset(); }
  // Nothing if the batch has no directory left.
  std::optional<Sequence> take_directory() {
    const auto found = directories_.lower_bound(next_.value_or(0));
    next_ = found == directories_.end() ? 0 : found->first + 1;
    if (found == directories_.end() || std::next(found) == directories_.end()) end_batch();
    return found == directories_.end() ? std::nullopt : std::optional(found->first);
  }

 private:
  struct Counts {
    std::uint64_t names = 0, freed_bytes = 0;
  };

  void end_batch() {
    next_.reset();
    since_.reset();
  }

  std::map<Sequence, Counts> directories_;
  std::set<PackKey> thinned_;
  std::uint64_t count_ = 0;
  std::atomic<std::uint64_t> freed_bytes_{0};
  std::optional<Sequence> next_;
  std::optional<Nanoseconds> since_;
};

}  // namespace holdfast
