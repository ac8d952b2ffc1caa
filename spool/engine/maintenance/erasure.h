// Removes every trace from which a rebuild could bring back a discarded or quarantined record: its copy in a pack
// (R244) and in the journal (R245). Threads: one.
#pragma once

#include <deque>

#include "spool/engine/maintenance/upkeep.h"

namespace holdfast {

class Erasure {
 public:
  // Handles one journal segment, pack or directory. False: it is complete and durable. If the disk is full, it does
  // what it can.
  Result<bool> step(const UpkeepLock& upkeep);

 private:
  enum class Stage : std::uint8_t { journal, packs, names };

  Result<bool> rewrite_next(const UpkeepLock& upkeep);

  Stage stage_ = Stage::journal;
  std::deque<IndexedPack> packs_;
};

}  // namespace holdfast
