// Replaces packs that are damaged (R204) or partly removed (R209), and counts the records that are beyond repair
// (R205). Delivery never waits for a rewrite. Threads: one at a time (see Upkeep).
#pragma once

#include <functional>
#include <optional>
#include <set>
#include <vector>

#include "spool/engine/records/pack_check.h"
#include "spool/engine/records/record_reader.h"
#include "spool/pack/pack_builder.h"

namespace holdfast {

class PackRewriter {
 public:
  PackRewriter(Storage& storage, Catalog& catalog, FileChanges& changes, PackCheck& check)
      : storage_(storage), catalog_(catalog), changes_(changes), check_(check) {}

  // Each handles at most one pack. True: there may be more. A full disk is no error.
  Result<bool> repair_step();
  Result<bool> compact_step();

  // Counts the live members that neither the pack nor the journal can give back, and requests a rewrite of the others.
  Result<void> count_losses(const PackKey& pack);
  // Gives up on the pack until the next start if it or its directory cannot be read (R222).
  Result<void> rewrite(const PackKey& pack);
  // The first half of that. Many packs can then share one PackCheck::remove_dead_names().
  Result<void> move_members(const PackKey& pack);
  Result<std::vector<IndexedPack>> packs_with_withdrawn_members();  // (R244)

 private:
  struct Survey {
    std::optional<PackContent> content;
    std::vector<IndexedRecord> readable;
    std::vector<LeavingFile> lost;
    bool is_damaged = false;
  };
  using MemberVisitor = std::function<Result<void>(const IndexedRecord&, const BodyOrReason&)>;

  Result<Survey> remove_lost(const PackKey& pack);
  Result<std::optional<PackContent>> read_best_copy(const PackKey& pack);
  Result<void> visit_members(const std::optional<PackContent>& content, std::span<const IndexedRecord> rows,
                             const MemberVisitor& visit);
  Result<void> declare_lost(const PackKey& pack, const std::vector<LeavingFile>& lost);
  Result<void> copy_survivors(const PackKey& pack);
  Result<void> install(const PackKey& old, const BuiltPack& built, std::vector<IndexedRecord> rows);

  Storage& storage_;
  Catalog& catalog_;
  FileChanges& changes_;
  PackCheck& check_;
  std::set<PackKey> unreachable_;
  std::vector<IndexedPack> to_compact_;
  std::optional<Nanoseconds> searched_at_;
};

}  // namespace holdfast
