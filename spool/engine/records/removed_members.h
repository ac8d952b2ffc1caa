// Tells whether a member of a pack was delivered (R275). The index forgets scattered drops, so the removals of this run
// are also noted here, until their packs are gone. Threads: one at a time (see Upkeep).
#pragma once

#include <bitset>
#include <map>

#include "spool/engine/records/reroute_store.h"

namespace holdfast {

class RemovedMembers {
 public:
  RemovedMembers(Catalog& catalog, const RerouteStore& reroutes) : catalog_(catalog), reroutes_(reroutes) {}

  void note(Sequence sequence, bool is_delivered);
  void forget(Sequence directory) { directories_.erase(directory); }

  enum class Delivered : std::uint8_t { no, yes, unknown };
  Result<Delivered> was_delivered(Sequence sequence);
  // Whether an operator may have discarded the record for that target, or for any, while it waited for another.
  // Returns the first record of that discard.
  std::optional<Sequence> find_discard(Sequence sequence, std::optional<TargetNumber> target) const;

 private:
  struct Bits {
    std::bitset<kDirectorySequences> removed, delivered;
  };

  Catalog& catalog_;
  const RerouteStore& reroutes_;
  std::map<Sequence, Bits> directories_;
};

}  // namespace holdfast
