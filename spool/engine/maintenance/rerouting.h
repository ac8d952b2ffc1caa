// Changes which targets queued records wait for. The caller holds the upkeep lock.
#pragma once

#include <span>
#include <vector>

#include "spool/engine/maintenance/upkeep.h"
#include "spool/record_list.h"

namespace holdfast {

// One command's change, applied to the spool's records page by page, in order of sequence.
class Rerouting {
 public:
  // See replace_target(). `to` may be 0.
  Rerouting(TargetNumber from, TargetNumber to) : run_{from, to} {}

  // Durably changes those of `selected` that still wait for the old target, and returns their sequences. A record that
  // would then wait for no target is left alone. `page` lists all queued records of this range, `selected` is sorted.
  Result<std::vector<Sequence>> apply(Catalog& catalog, const UpkeepLock& upkeep, std::span<const RecordSummary> page,
                                      std::span<const Sequence> selected);

 private:
  Result<void> remember(Catalog& catalog, const UpkeepLock& upkeep, std::span<const RecordSummary> page,
                        std::span<const Sequence> changed);

  Reroute run_;  // the latest changed records with no unchanged one of the old target between them; `first` 0: none
};

// During recovery: gives the records of the journal the routes that they had before their rows were lost (R130).
Result<void> restore_reroutes(Catalog& catalog, const UpkeepLock& upkeep);

}  // namespace holdfast
