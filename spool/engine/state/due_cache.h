// Index rows that were read ahead for each target and priority. With them, a drain continues while the index is locked
// for a sync or a checkpoint. The cache returns only what the index would return (R102).
// Threads: the spool holds its state lock. For store() and invalidate() it holds the index lock too.
#pragma once

#include <map>
#include <optional>
#include <span>
#include <utility>
#include <vector>

#include "spool/index/index.h"

namespace holdfast {

class DueCache {
 public:
  // About 25 ms of a fast drain, and 128 KiB.
  static constexpr std::size_t kReadAhead = 2048;

  // The result of Index::due for the same arguments, if it is known. Valid until the next change of the cache.
  std::optional<std::span<const DueRow>> find(TargetNumber target, Priority priority, Sequence after,
                                              std::size_t limit) const;
  // `rows` is the result of Index::due for the same arguments.
  void store(TargetNumber target, Priority priority, Sequence after, std::size_t limit, std::vector<DueRow> rows);
  // Call for every change that the index has applied.
  void invalidate(const IndexChange& change);

 private:
  struct Range {
    Sequence after = 0;  // the rows above this sequence are current
    std::vector<DueRow> rows;
    bool complete = false;  // the index has no further rows

    bool covers(Sequence sequence) const;  // a row of this sequence would be in it
    bool holds(Sequence sequence) const;
    void drop_through(Sequence sequence);
  };

  std::map<std::pair<TargetNumber, Priority>, Range> ranges_;
};

}  // namespace holdfast
