// Counts the index rows of each pack, so that a pack's blocks are counted until its last record is removed.
// The table is created with the first pack: until then the index is the same as in format version 1.
// Threads: as Index.
#pragma once

#include <cstdint>
#include <map>

#include "spool/index/pack_position.h"
#include "spool/sqlite/database.h"

namespace holdfast {

class PackCounts {
 public:
  void add(const PackPosition& position);
  void remove(const PackPosition& position);
  void clear() { changes_.clear(); }

  // Writes the changes since clear() in the caller's transaction, and adjusts `file_bytes` for new and emptied packs.
  Result<void> write(Database& database, std::uint64_t& file_bytes) const;

 private:
  struct Change {
    std::uint64_t added = 0, removed = 0;
    std::uint32_t bytes = 0;
  };
  std::map<Sequence, Change> changes_;
};

}  // namespace holdfast
