// Unlinks the names of pack members that have durable tombstones, and then the packs that have no member left (R202).
// A call that failed can be repeated. Threads: one at a time (see Upkeep).
#pragma once

#include <map>
#include <set>
#include <span>
#include <vector>

#include "spool/engine/state/storage.h"

namespace holdfast {

class MemberRemover {
 public:
  MemberRemover(Storage& storage, Catalog& catalog, FileLot& lot) : storage_(storage), catalog_(catalog), lot_(lot) {}

  // Returns how many of them were new to it. In an unreadable directory they stay, for the next start (R82).
  Result<std::size_t> unlink(std::vector<DueRow> members);
  // A rewrite has moved the pack's live members.
  Result<void> release(const PackKey& pack) { return unlink_in_pack(pack, {}); }

  std::size_t unsynced() const { return unsynced_; }
  bool sync_frees_a_pack() const { return !emptied_.empty(); }

  // Call after the lot was synced. Removes the empty packs, and adds to `change` what the index must learn after one
  // more sync. Call recorded() once it has.
  Result<void> remove_empty_packs(IndexChange& change);
  void recorded();

 private:
  // What the index does not know yet.
  struct Unlinked {
    std::vector<std::pair<Sequence, std::uint64_t>> names;  // sorted
    std::set<Sequence> unreadable;
  };

  Result<void> unlink_in_pack(const PackKey& pack, std::span<const DueRow> members);
  Result<void> unlink_names(PackDirectory* directory, const PackKey& pack, std::span<const DueRow> members);
  Result<void> unlink_name(PackDirectory& directory, const DueRow& member, const std::string& name);
  Result<void> unlink_unreadable(PackDirectory* directory, const PackKey& pack);
  Result<SharedChunk> chunk_of(const DueRow& member);  // null if it is unreadable

  Storage& storage_;
  Catalog& catalog_;
  FileLot& lot_;
  std::map<PackKey, Unlinked> unlinked_;
  // Members of unreadable chunks. Their names are unknown, so they stay until the pack has no live member.
  std::map<PackKey, std::set<Sequence>> unreadable_;
  std::set<PackKey> emptied_;
  std::size_t unsynced_ = 0;
};

}  // namespace holdfast
