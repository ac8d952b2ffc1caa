// Places a record without a trusted time by the trusted times around it (R277). It reads a few nearby files and frames,
// and a neighbour that it misses can only make it answer "perhaps". Threads: one at a time (see Upkeep).
#pragma once

#include "spool/engine/records/keeper.h"
#include "spool/kept_records.h"

namespace holdfast {

// Empty if the file is missing or unreadable.
Result<std::optional<PackContent>> read_kept_pack(Storage& storage, const KeptFile& file);
Result<std::optional<OpenedBody>> read_kept_frame(Storage& storage, const KeptFile& file);

class KeptNeighbours {
 public:
  KeptNeighbours(Storage& storage, Catalog& catalog, KeptStore& store, const KeptQuery& query)
      : storage_(storage), catalog_(catalog), store_(store), query_(query) {}

  Result<bool> may_be_in_period(const RecordStamp& stamp);

 private:
  // A requeue gives an old record a new sequence, and a replaced device counts from the start again. So one record
  // precedes another only if this spool's order and its site's order agree.
  struct Position {
    Sequence here = 0;
    std::pair<std::uint64_t, std::uint64_t> at_site;
    bool precedes(const Position& other) const { return here < other.here && at_site <= other.at_site; }
  };
  static Position position_of(const RecordStamp& stamp);

  void add(const RecordStamp& stamp);
  Result<void> add_files(const KeptStore::Rank& rank);
  Result<void> add_held(Sequence around);

  Storage& storage_;
  Catalog& catalog_;
  KeptStore& store_;
  const KeptQuery& query_;
  std::optional<Sequence> stretch_;  // of sequences, for which the neighbours were read
  std::map<std::string, std::vector<std::pair<Position, Nanoseconds>>, std::less<>> by_site_;
};

}  // namespace holdfast
