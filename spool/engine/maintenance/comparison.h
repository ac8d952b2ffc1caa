// Files and rows side by side, a directory at a time. Under the upkeep lock: none comes or goes meanwhile, but for what
// a commit puts into the newest directories.
#pragma once

#include <functional>
#include <optional>
#include <vector>

#include "spool/engine/records/pack_check.h"

namespace holdfast {

// The record files of one directory, and the rows of the same sequences.
struct Comparison {
  std::size_t rows = 0;
  std::vector<IndexedRecord> without_file;  // of these
  std::vector<RecordId> without_row;
  std::uint64_t ignored = 0;  // names that are not ours
  std::vector<IndexedPack> missing_packs;
  std::uint64_t unexplained = 0;  // see CheckedDirectory
};
// A directory that cannot be read is told (R82); its rows are then counted and visited, but not compared.
// Members of packs are left to `packs`, which repairs what it can.
// Each other row is passed to `visit`, with neither the index nor the state locked.
using RowVisitor = std::function<void(const IndexedRecord&)>;
Result<Comparison> compare_directory(PackCheck& packs, Catalog& catalog, Sequence first, const RowVisitor& visit = {});

// Goes through the record directories. It lists them once, and finds later ones by their rows.
class DirectoryWalk {
 public:
  DirectoryWalk(Storage& storage, Catalog& catalog) : storage_(storage), catalog_(catalog) {}

  // The first directory from there on that has files, or should.
  Result<std::optional<Sequence>> next(Sequence from);

 private:
  Storage& storage_;
  Catalog& catalog_;
  std::optional<std::vector<Sequence>> directories_;
};

}  // namespace holdfast
