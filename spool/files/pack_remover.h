// Removes the names of packed records, for one batch. RecordFiles::remove opens the file to check whose it is (R25).
// This does so once per pack, and for the other names checks only that they lead to the same file.
// Threads: one at a time.
#pragma once

#include <map>
#include <memory>

#include "spool/files/record_files.h"

namespace holdfast {

class PackRemover {
 public:
  explicit PackRemover(RecordFiles& files) : files_(files) {}

  // As RecordFiles::remove.
  Result<bool> remove(const RecordId& id, Sequence sequence, const PackPosition& position);

 private:
  RecordFiles& files_;
  std::unique_ptr<Directory> directory_;
  Sequence directory_first_ = 0;
  std::map<Sequence, std::uint64_t> file_numbers_;  // of the packs that were checked
};

}  // namespace holdfast
