// Large files that exist only as pieces, in the spool and at the targets, because their source has deleted them or lost
// their disk (P4 in forwarder/clients/pieces/RULES.md). Values.
#pragma once

#include <cstdint>
#include <string>
#include <vector>

#include "spool/record/types.h"

namespace holdfast {

struct ReleasedFile {
  std::string path;
  std::uint32_t piece_count = 0;  // without the closing piece
  std::vector<RecordId> pieces;   // those that may still be queued
  RecordId closing;
};

// A SourceFactory may also be one of these.
class ReleasesFiles {
 public:
  virtual ~ReleasesFiles() = default;
  // Those whose join is not confirmed. It reads only the state directory.
  virtual std::vector<ReleasedFile> released_files() const = 0;
};

}  // namespace holdfast
