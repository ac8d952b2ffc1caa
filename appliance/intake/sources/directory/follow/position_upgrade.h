// Completes the position of a CSV file from a release up to 0.5.0, as far as the file proves what it lacks: the digest
// of the heading, and the rows that the release skipped as remarks or headers. Without them, the first rewrite would
// repeat undated rows. Threads: one.
#pragma once

#include <cstdint>

#include "appliance/intake/sources/directory/files/row_reader.h"
#include "appliance/intake/sources/directory/follow/follow_context.h"

namespace holdfast {

class PositionUpgrade {
 public:
  // Keeps what a rewrite would erase from the position.
  explicit PositionUpgrade(const FilePosition& loaded);

  // Call it before each read until the position has a heading. Returns whether it has changed the position, which the
  // caller then saves. After an error, rows may repeat.
  bool apply(FollowContext& context, File& file, FilePosition& position) const;

 private:
  void add_skipped_rows(FollowContext& context, File& file, FilePosition& position,
                        std::uint64_t unchanged_bytes) const;

  FileAnchor head_, tail_;
  RowCursor end_;
  std::uint64_t run_start_, run_end_;
};

}  // namespace holdfast
