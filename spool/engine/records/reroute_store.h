// Owns the file `reroutes`. A frame names the route that its record was accepted with, so a rebuilt index needs this
// file to know what `spool retarget` and `spool discard target=` have changed since (R130).
// Threads: one at a time (see Upkeep).
#pragma once

#include <span>
#include <vector>

#include "spool/engine/state/storage.h"
#include "spool/format/reroute.h"

namespace holdfast {

class RerouteStore {
 public:
  RerouteStore(Storage& storage, Catalog& catalog) : storage_(storage), catalog_(catalog) {}

  // A file that is missing or corrupt counts as empty.
  Result<void> load();
  std::span<const Reroute> all() const { return reroutes_; }
  Sequence highest_sequence() const;
  // Durable when it returns. An entry that begins like the newest one extends it. Entries that end below `oldest` are
  // dropped. Beyond kMaxReroutes an entry is not stored, and a notice says so.
  Result<void> add(std::span<const Reroute> added, Sequence oldest);

 private:
  Storage& storage_;
  Catalog& catalog_;
  std::vector<Reroute> reroutes_;
};

}  // namespace holdfast
